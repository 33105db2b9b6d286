/* SPDX-License-Identifier: Apache-2.0 */
/* cv backup copies the namespace of a running cluster into files with checksums. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/file.h"
#include "base/os/this_cluster.h"
#include "base/random.h"
#include "cli/backup/backup_list.h"
#include "cli/backup/backup_schedule.h"
#include "cli/progress/interrupt.h"
#include "cli/progress/progress.h"
#include "cli/release.h"
#include "cli/rpc/cluster_view.h"
#include "cli/units.h"

#define CATCH_UP_MS  5000 /* how long to retry a master that has not yet applied all acknowledged changes */
#define AGAIN_US     50000
#define BACKUP_MS    (10u * 60 * 1000)
#define KEEP_DEFAULT 12
#define EVERY_MAX_MS (365 * 24ull * 3600 * 1000)
#define SCHEDULED_ID 2 /* scheduled backups share one checkpoint id, so a new one replaces that of a killed run */

static struct out *describe(const char *dir, const struct manifest *m, const char *master)
{
    static const struct out_column columns[] = {{"directory", OUT_TEXT}, {"cluster", OUT_TEXT}, {"entry", OUT_NUMBER},
                                                {"made", OUT_TIME},      {"files", OUT_NUMBER}, {"bytes", OUT_SIZE},
                                                {"master", OUT_TEXT}};
    char cluster[UUID_STRING];
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, dir);
    out_text(o, uuid_format(m->cluster, cluster));
    out_number(o, m->index);
    out_number(o, m->created_ns);
    out_number(o, m->file_count);
    out_number(o, manifest_bytes(m));
    out_text(o, master);
    return o;
}

/* ---- backup ----------------------------------------------------------------------------------------------------- */

/* A checkpoint that a master on this host made for us. */
struct checkpoint {
    struct cluster_view view;
    uint32_t master;
    uint64_t id;
    char host[256], directory[4300];
};

static int send_to_journal(struct checkpoint *c, const char *command, struct buf *text)
{
    struct msg_raft_admin m = {.head = cli_head(),
                               .command = text_of(command),
                               .node = c->id,
                               .address = text_of(c->host),
                               .to = c->view.voters.leader ? c->view.voters.commit : 0};
    return cluster_view_query_journal(&c->view, c->master, &m, clock_ns() + BACKUP_MS * NS_PER_MS, text);
}

static void checkpoint_end(struct checkpoint *c)
{
    struct buf text cleanup(buf_fini) = {};
    if (c->directory[0])
        (void)send_to_journal(c, "backup-end", &text);
    cluster_view_fini(&c->view);
}

/* Requests the checkpoint from one master. A failure also appends its reason to `why`. */
static int try_master(struct checkpoint *c, uint32_t master, struct buf *why)
{
    struct buf text cleanup(buf_fini) = {};
    c->master = master;
    int r = send_to_journal(c, "backup", &text);
    for (uint64_t until_ms = clock_ms() + CATCH_UP_MS; r == -EAGAIN && clock_ms() < until_ms;) {
        usleep(AGAIN_US);
        text.n = 0;
        r = send_to_journal(c, "backup", &text);
    }
    json_t *said = r == 0 ? json_loads((const char *)text.p, 0, NULL) : NULL;
    const char *directory = json_string_value(json_object_get(said, "directory"));
    if (directory)
        snprintf(c->directory, sizeof(c->directory), "%s", directory);
    else
        (void)buf_printf(why, "%s%s: %s", why->n ? "; " : "", c->view.list[master].address,
                         r == -EXDEV || !text.n || text.p[0] == 0 ? cv_error_text(r < 0 ? r : -CV_BAD_MESSAGE)
                                                                  : (const char *)text.p);
    json_decref(said);
    return r < 0 ? r : directory ? 0 : -CV_BAD_MESSAGE;
}

/* Finds a master that makes the checkpoint. Tries the followers first, because they have less load. */
static int find_master(struct checkpoint *c, struct buf *why)
{
    int r = cluster_view_poll_voters(&c->view, clock_ns() + 5000 * NS_PER_MS),
        worst = r < 0 && r != -CV_DEADLINE ? r : -CV_UNREACHABLE;
    for (int leads = 0; leads < 2; leads++) {
        for (uint32_t i = 0; i < c->view.known; i++) {
            bool is_leader = c->view.voters.leader && i == c->view.voters.leader_master;
            if (is_leader != (leads == 1))
                continue;
            r = try_master(c, i, why);
            if (r == 0)
                return 0;
            if (r != -CV_UNREACHABLE)
                worst = r;
        }
    }
    return worst;
}

/* Tells the leader that from now on each overwrite needs a new version of its block, so that a restore notices later
 * changes of files that are open now. If there is no leader, nothing needs to be done, because the next leader knows no
 * write grants. */
static void renew_grants(struct cli *cli, struct cluster_view *view)
{
    struct buf body cleanup(buf_fini) = {};
    if (cluster_view_poll(cli, MASTERS_ABSENT_MS, view) != CLI_OK)
        return;
    int r = cluster_view_query(view, MSG_grants_renew, &(struct msg_grants_renew){cli_head()}, &body);
    if (r < 0 && r != -CV_NOT_LEADER)
        fprintf(stderr,
                "cv backup: the leader did not hear of this backup: %s\n"
                "A restore may not notice later changes of files that are open now; back up again.\n",
                cv_error_text(r));
}

static int on_copied(void *arg, uint64_t bytes)
{
    progress_add(arg, 0, bytes);
    return interrupted() ? -ECANCELED : 0;
}

/* Removes the files of an incomplete backup. */
static void remove_copies(const char *to, const struct manifest *m)
{
    int dir cleanup(closep) = open(to, O_DIRECTORY | O_CLOEXEC);
    for (uint32_t i = 0; dir >= 0 && i < m->file_count; i++)
        (void)unlinkat(dir, m->files[i].name, 0);
}

static int copy(struct cli *cli, const char *from, struct backup_place *place, const char *name,
                const struct manifest *m)
{
    const bool to_store = backup_place_is_store(place);
    char to[BACKUP_PATH_SIZE];
    struct progress p;
    const char *bad = "";
    progress_start(&p, cli, "copied", stderr);
    p.leaves = "the directory does not hold a complete backup: remove it";
    progress_expect(&p, m->file_count, manifest_bytes(m));
    progress_counted(&p);
    int r = to_store ? backup_place_upload(place, name, from, m, on_copied, &p)
                     : manifest_copy(from, backup_place_path(place, name, to), m, on_copied, &p, &bad);
    if (r < 0)
        progress_fail(&p, r, bad, NULL);
    else
        progress_add(&p, m->file_count, 0);
    if (r < 0 && r != -EEXIST && !to_store) /* with -EEXIST, the files belong to another backup */
        remove_copies(to, m);
    (void)progress_end(&p);
    return r;
}

static int prune_series(struct backup_place *place, const char *newest)
{
    struct backup_series s cleanup(backup_series_fini) = {};
    int r = backup_place_is_store(place) ? 0 : file_sync_dir(place->where);
    r = r ?: backup_place_list(place, &s);
    backup_series_thin(&s, newest, place->keep, place->every_ms);
    for (uint32_t i = 0; r == 0 && i < s.count; i++)
        r = s.all[i].kept ? 0 : backup_place_remove(place, s.all[i].name);
    return r;
}

/* Makes one backup. In the directory or store of a schedule, it becomes one of the series of scheduled backups. */
static int back_up(struct cli *cli, struct backup_place *place, bool dry_run)
{
    const bool scheduled = place->keep;
    struct checkpoint c cleanup(checkpoint_end) = {.id = scheduled ? SCHEDULED_ID : random_u64() | 1};
    struct manifest m cleanup(manifest_fini) = {.id = 0};
    struct buf why cleanup(buf_fini) = {};
    char name[BACKUP_NAME_SIZE] = "", to[BACKUP_PATH_SIZE];
    int r = scheduled ? 0 : backup_place_check_empty(place);
    if (r < 0)
        return backup_place_fail(cli, place, r, "back up to");
    (void)gethostname(c.host, sizeof(c.host) - 1);
    int status = cluster_view_open(cli, &c.view);
    if (status != CLI_OK)
        return status;
    if ((r = find_master(&c, &why)) < 0)
        return cli_fail(
            cli, r,
            release_find(cli, NULL)
                ? "let the leader do it: cv backup --every 1h URI; or run it in a master's pod, with kubectl exec"
                : "run it on the host of a master, as root or the user the master runs as",
            "back up: no master made a checkpoint here (%.*s)", (int)why.n, (const char *)why.p);
    if ((r = manifest_read(c.directory, &m)) < 0)
        return cli_fail(cli, r, NULL, "back up '%s'", c.directory);
    this_cluster_set(m.cluster);
    if (!backup_place_is_store(place) && this_cluster_has_path(place->where))
        return backup_place_fail(cli, place, -CV_OWN_STORE, "back up to");
    if (scheduled)
        backup_name(m.cluster, m.created_ns, name);
    backup_place_path(place, name, to);
    if (dry_run)
        return cli_print(cli, describe(to, &m, c.view.list[c.master].address));

    renew_grants(cli, &c.view);
    if (!backup_place_is_store(place) && mkdir(to, 0700) < 0 && errno != EEXIST)
        return cli_fail(cli, -errno, "make its parent directory first: mkdir -p", "make '%s'", to);
    if ((r = copy(cli, c.directory, place, name, &m)) < 0)
        return backup_place_fail(cli, place, r, "back up to");
    if (scheduled && (r = prune_series(place, name)) < 0)
        return backup_place_fail(cli, place, r, "delete old backups in");
    return cli_print(cli, describe(to, &m, c.view.list[c.master].address));
}

/* Reads the backup schedule from the cluster. The session is closed before the backup begins, so that the backup does
 * not contain that session. */
static int read_schedule(struct cli *cli, struct backup_place *place)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    return cli_connect(cli, &cv) ?: backup_place_of_schedule(cli, cv, place, NULL);
}

int cmd_backup(struct cli *cli, int argc, char **argv)
{
    struct backup_place place cleanup(backup_place_fini) = {};
    const struct flag *mode = cli_flag(cli, "every list scheduled status");
    const bool dry_run = cli_flag(cli, "dry-run"), lists = flag_is(mode, "list");
    uint64_t every_ms = 0, keep = cli_number(cli, "keep", 0);
    for_each_flag (f, cli, "every")
        if (strcmp(f->value, "never") != 0 &&
            (parse_typed_ms(f->value, &every_ms) < 0 || every_ms < 1000 || every_ms > EVERY_MAX_MS))
            return cli_expected(cli, f, "a duration such as 1h, or never");
    const bool takes_place = !mode || every_ms || (lists && argc);
    if ((keep && !every_ms) || (dry_run && flag_is(mode, "every")))
        return cli_usage(cli, "--keep needs --every, and --dry-run does not go with that");
    if (argc != takes_place)
        return cli_usage(cli, takes_place ? "name the local directory for the backup, or a URI"
                                          : "this takes no destination");
    int status = takes_place ? backup_place_read(cli, &place, argv[0]) : CLI_OK;
    if (status == CLI_OK && (flag_is(mode, "scheduled") || (lists && !takes_place)))
        status = read_schedule(cli, &place);
    if (status != CLI_OK)
        return status;
    if (lists)
        return backup_list(cli, &place);
    if (flag_is(mode, "every"))
        return backup_schedule_set(cli, &place, every_ms, (uint32_t)keep ?: KEEP_DEFAULT);
    return flag_is(mode, "status") ? backup_schedule_show(cli) : back_up(cli, &place, dry_run);
}
