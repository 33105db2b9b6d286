/* SPDX-License-Identifier: Apache-2.0 */
/* cv restore --drill tests a backup by restoring it into a temporary directory (restore_drill.h). */
#include "cli/backup/restore_drill.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/host/process.h"
#include "cli/rpc/records.h"
#include "wire/operate.h"

#define SPARE_BYTES (1ull << 30) /* free space that a drill leaves, since a master or a worker may share the disk */

/* The backup schedule whose backup the drill restores. All zero: the drill belongs to no schedule. */
struct schedule {
    struct curvine *cv;
    uint64_t revision;
    uint64_t began_ns; /* when the drill began, by the cluster's clock, since the leader computes its age */
    char like[BACKUP_NAME_SIZE];
};

static void schedule_fini(struct schedule *s)
{
    curvine_closep(&s->cv);
}

static int query_schedule(struct restore *x, struct schedule *s)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_cluster_status_response a = {};
    int status = cli_connect(x->cli, &s->cv) ?: backup_place_of_schedule(x->cli, s->cv, &x->place, &s->revision);
    if (status != CLI_OK)
        return status;
    int r = cli_query(s->cv, MSG_cluster_status, &(struct msg_cluster_status){}, &body, &a);
    if (r < 0 || a.cluster.n != UUID_SIZE)
        return cli_fail(x->cli, r ?: -CV_BAD_MESSAGE, NULL, "ask the leader");
    s->began_ns = a.wall_ns;
    backup_name(uuid_from_bytes(a.cluster), 0, s->like);
    x->like = s->like;
    return CLI_OK;
}

static int record_success(struct cli *cli, const struct schedule *s)
{
    struct buf value cleanup(buf_fini) = {};
    int r = rec_backup_made_encode(&(struct rec_backup_made){.began_ns = s->began_ns, .plan_revision = s->revision},
                                   &value);
    r = r
            ?: cli_record_put(s->cv,
                              (struct msg_record_put){.kind = RECORD_BACKUP,
                                                      .key = TEXT(BACKUP_DRILL_KEY),
                                                      .value = {(const char *)value.p, (uint32_t)value.n}},
                              NULL);
    return r < 0 ? cli_fail(cli, r, NULL, "tell the leader that the drill has succeeded") : CLI_OK;
}

/* Creates the temporary directory and checks its free space, before the download. If the manifest cannot be read, the
 * check is skipped, and the caller's next step reports the error. */
static int make_space(struct restore *x)
{
    struct manifest m cleanup(manifest_fini) = {};
    struct statvfs fs;
    int r = backup_scratch_init(&x->place.scratch);
    if (r < 0)
        return cli_fail(x->cli, r, "name another one in TMPDIR", "make a directory in '%s'", backup_scratch_parent());
    if (backup_place_manifest(&x->place, x->name, &m) < 0 || statvfs(x->place.scratch.path, &fs) < 0)
        return CLI_OK;
    const uint64_t needed = manifest_bytes(&m) * (backup_place_is_store(&x->place) ? 2 : 1) + SPARE_BYTES;
    if ((uint64_t)fs.f_bavail * fs.f_frsize >= needed)
        return CLI_OK;
    return cli_fail(x->cli, -ENOSPC, "make room there, or name another directory in TMPDIR",
                    "a drill needs %llu MiB in '%s'", (unsigned long long)(needed >> 20), backup_scratch_parent());
}

static int restore_and_check(struct restore *x, const char *backup)
{
    const char *scratch = x->place.scratch.path;
    snprintf(x->dirs.master, sizeof(x->dirs.master), "%.4080s/master", scratch);
    snprintf(x->dirs.journal, sizeof(x->dirs.journal), "%.4080s/journal", scratch);
    x->id = (struct identity){.incarnation = max(x->manifest.incarnation, 1u), .cluster = uuid_new()};
    /* Give the tools an empty configuration, so that they do not inspect this host's data directories. */
    char config[PATH_MAX + 16];
    snprintf(config, sizeof(config), "%s/empty.yaml", scratch);
    int fd cleanup(closep) = open(config, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || setenv("CURVINE_CONFIG", config, 1) < 0)
        return cli_fail(x->cli, -errno, NULL, "make '%s'", config);
    int r = restore_found_node(x) ?: process_run((const char *[]){"cv-master", "check", "--dir", x->dirs.master, NULL});
    if (r < 0)
        cli_say(x->cli, "cv restore: the tool above cannot restore '%s'\n  try: another one of cv backup --list\n",
                backup);
    return r < 0 ? CLI_FAILED : CLI_OK;
}

static struct out *describe(const struct restore *x, const char *backup, uint64_t took_ms)
{
    static const struct out_column columns[] = {{"backup", OUT_TEXT}, {"of_cluster", OUT_TEXT}, {"made", OUT_TIME},
                                                {"bytes", OUT_SIZE},  {"inodes", OUT_NUMBER},   {"took", OUT_DURATION},
                                                {"result", OUT_TEXT}};
    char cluster[UUID_STRING];
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, backup);
    out_text(o, uuid_format(x->manifest.cluster, cluster));
    out_number(o, x->manifest.created_ns);
    out_number(o, manifest_bytes(&x->manifest));
    out_number(o, x->facts.inodes);
    out_number(o, took_ms);
    out_text(o, "it can be restored");
    return o;
}

int restore_drill(struct restore *x, const char *argument)
{
    struct schedule s cleanup(schedule_fini) = {};
    const uint64_t began_ms = clock_ms();
    const struct config *config;
    char backup[BACKUP_PATH_SIZE];
    if (cli_config(x->cli, &config) < 0)
        return CLI_USAGE;
    int status = argument ? backup_place_read(x->cli, &x->place, argument) : query_schedule(x, &s);
    status = status ?: restore_find(x);
    x->like = NULL;
    status = status ?: make_space(x);
    status = status ?: restore_read(x);
    status = status ?: restore_check_cluster_keys(x, config);
    status = status ?: restore_and_check(x, backup_place_path(&x->place, x->name, backup));
    if (status == CLI_OK && s.cv && !x->without_keys)
        status = record_success(x->cli, &s);
    return status ?: cli_print(x->cli, describe(x, backup, clock_ms() - began_ms));
}
