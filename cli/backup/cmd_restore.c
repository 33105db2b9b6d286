/* SPDX-License-Identifier: Apache-2.0 */
/* cv restore creates a cluster from a backup. The result is either a new cluster, or the next incarnation of the old
 * one, to which the old workers and mounts then switch. */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/backup/restore_drill.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/connect.h"
#include "conf/common_options.h"
#include "conf/data_dirs.h"
#include "manifest/manifest.h"
#include "rpc/rpc_incarnation.h"
#include "base/syntax/address.h"

static int check_dirs(struct restore *x, const struct config *config)
{
    struct cli *cli = x->cli;
    struct node_dirs *d = &x->dirs;
    int r = config_text(config, "master", "dir", d->master, sizeof(d->master))
                ?: config_text(config, "journal", "dir", d->journal, sizeof(d->journal));
    if (r < 0)
        return cli_fail(cli, r, NULL, "read master.dir and journal.dir");
    const char *const dirs[] = {d->master, d->journal};
    for (size_t i = 0; i < array_size(dirs); i++) {
        r = data_dir_is_empty(dirs[i]);
        x->in_use |= r <= 0;
        if (r <= 0 && !x->dry_run)
            return cli_fail(cli, r < 0 ? r : -ENOTEMPTY,
                            "restore needs empty directories: move these away, or name others "
                            "(--set master.dir=..., --set journal.dir=...)",
                            "restore into '%s'", dirs[i]);
    }
    return CLI_OK;
}

/* Returns the latest incarnation of the backup's cluster that this host knows of. */
static uint32_t known_incarnation(const struct config *config, const struct manifest *m)
{
    struct data_dir dirs[DATA_DIRS];
    uint32_t latest = max(m->incarnation, 1u);
    for (size_t i = 0, n = data_dirs_find(config, dirs) == 0 ? DATA_DIRS : 0; i < n; i++) {
        const struct rpc_incarnation latest_known = rpc_incarnation_read(dirs[i].path);
        if (rpc_incarnation_is_left(&latest_known, m->cluster, latest))
            latest = latest_known.incarnation;
    }
    return latest;
}

/* Checks whether masters of the backup's cluster still run. If so, a restore under the same id is refused, because the
 * new incarnation would take their workers away. For a restore under a new id, their leader supplies the latest state
 * of the keys. */
static int search_for_survivors(struct restore *x)
{
    struct cluster_view view cleanup(cluster_view_fini) = {};
    struct curvine *cv cleanup(curvine_closep) = NULL;
    int status = cluster_view_glance(x->cli, &view);
    for (const struct master_says *s = view.list; status == CLI_OK && s < view.list + view.count; s++) {
        /* A master that is too old to query may belong to this cluster, so refuse as if it did. */
        if (s->error == -CV_DAEMON_TOO_OLD && x->id.same && !x->dry_run)
            return cli_fail(x->cli, s->error, "to restore all the same, stop all masters and journals first",
                            "restore under the same id while the master %s runs", s->address);
        if (s->error || s->response.cluster.n != UUID_SIZE ||
            !uuid_equal(uuid_from_bytes(s->response.cluster), x->manifest.cluster))
            continue;
        x->in_use |= x->id.same;
        if (x->id.same && !x->dry_run)
            status = cli_fail(x->cli, -EBUSY,
                              "a master that survived has newer names than the backup: see 'Quorum is gone' in "
                              "operations.md. To go back all the same, stop all masters and journals first",
                              "restore under the same id while the master %s runs", s->address);
        else if (s == view.leader && cli_connect(x->cli, &cv) == CLI_OK && backup_facts_query(cv, &x->later) == 0)
            x->later_name = "the running cluster";
    }
    return status;
}

/* Reads the keys of the newest backup, to learn which were revoked after the chosen backup. A failure only prints a
 * warning, because damage to the newest backup is a reason to restore an older one. */
static void check_newest(struct restore *x)
{
    char dir[BACKUP_PATH_SIZE];
    if (x->later.said || !*x->newest || strcmp(x->newest, x->name) == 0)
        return;
    int r = backup_place_fetch(&x->place, x->newest, dir) ?: backup_facts_read(dir, &x->later);
    if (r == 0)
        x->later_name = x->newest;
    else
        cli_say(x->cli, "cv restore: the newest backup, %s, cannot be read: %s\n", x->newest, cv_error_text(r));
}

/* Divides the backup's client keys into those that stay valid and those that the restore revokes. */
static int settle_keys(struct restore *x)
{
    char *list cleanup(freep) = strdup(
        x->revoke && (strcmp(x->revoke, "none") != 0 || json_object_get(x->facts.keys, "none")) ? x->revoke : "");
    const char *name;
    json_t *id;
    int r = list ? 0 : -ENOMEM;
    const bool all = list && strcmp(list, "all") == 0;
    for (char *rest = list; !all && (name = strsep(&rest, ","));)
        if (*name &&
            (!json_object_get(x->facts.keys, name) || json_object_set_new(x->facts.keys, name, json_null()) < 0))
            return cli_usage(x->cli, "--revoke: the backup has no key '%s'", name);
    json_object_foreach (x->facts.keys, name, id) {
        const bool ends = all || json_is_null(id) || backup_facts_key_ended(&x->facts, &x->later, name);
        struct buf *names = ends ? &x->ended : &x->valid;
        r = r ?: buf_printf(names, "%s%s", names->n ? "," : "", name);
        if (ends)
            json_object_set_new(x->facts.keys, name, json_null());
    }
    x->access = x->later.access > ACCESS_OPEN ? max(x->facts.access, x->later.access) : x->facts.access;
    return r < 0 ? cli_fail(x->cli, r, NULL, "list the keys") : CLI_OK;
}

static void say_what_is_undone(const struct restore *x)
{
    const uint64_t now_ns = max(clock_wall_ns(), x->manifest.created_ns);
    char age[32];
    cli_say(x->cli, "A restore undoes all changes of the last %s.\n",
            out_format_duration((now_ns - x->manifest.created_ns) / NS_PER_MS, age, sizeof(age)));
    if (x->later_name)
        cli_say(x->cli,
                "The backup has %" PRIu64 " files and directories; %s has %" PRIu64 ", and is %" PRIu64
                " log entries ahead.\n",
                x->facts.inodes, x->later_name, x->later.inodes, x->later.entry - min(x->facts.entry, x->later.entry));
    if (x->ended.n)
        cli_say(x->cli, "These keys were revoked or rotated since, and stay out: %s\n", words_of(&x->ended));
}

/* Prompts the user to confirm the keys that stay valid. Only the user can know of a revocation after the last
 * backup. Returns whether to continue. */
static bool confirm_valid_keys(const struct restore *x)
{
    if (x->valid.n)
        cli_say(x->cli,
                "These keys will be valid, even if you have revoked one lately (--revoke NAME leaves it out): %s\n",
                words_of(&x->valid));
    if (x->access <= ACCESS_OPEN)
        cli_say(x->cli, "The cluster was open then. If you have closed it since, run cv auth close again.\n");
    if (!x->valid.n || x->revoke || x->dry_run || !isatty(STDIN_FILENO) || !isatty(STDERR_FILENO))
        return true;
    cli_say(x->cli, "Restore with these keys? [y/N] ");
    return cli_reads_yes();
}

/* Chooses the restored cluster's id and incarnation. If this host has a worker of the backup's cluster, the backup's id
 * is kept, because a host serves only one cluster. */
static int choose_identity(struct restore *x)
{
    struct cli *cli = x->cli;
    const struct node_dirs *d = &x->dirs;
    const struct manifest *m = &x->manifest;
    struct identity *id = &x->id;
    const struct config *config;
    struct buf why cleanup(buf_fini) = {};
    if (cli_config(cli, &config) < 0)
        return CLI_USAGE;
    id->cluster = uuid_new();
    if (!id->same && data_dirs_check(config, d->master, id->cluster, &why) == 0) {
        id->incarnation = max(m->incarnation, 1u);
        return CLI_OK;
    }
    why.n = 0;
    int r = data_dirs_check(config, d->master, m->cluster, &why);
    if (r < 0)
        return cli_fail(cli, r, "move it away: it is not of the cluster that made this backup", "restore here: %.*s",
                        (int)why.n, (const char *)why.p);
    uint32_t known = max(known_incarnation(config, m), x->series_incarnation);
    *id = (struct identity){true, id->incarnation ? id->incarnation : known + 1, m->cluster};
    if (!rpc_incarnation_is_later(id->incarnation, known))
        return cli_usage(cli,
                         "--incarnation: expected %" PRIu32 " to %" PRIu32 ", since the cluster has reached %" PRIu32,
                         known + 1, known + INCARNATIONS_AHEAD_MAX, known);
    return CLI_OK;
}

static const char *next_steps(const struct restore *x)
{
    char dir[PATH_MAX];
    if (x->in_use)
        return "the backup is good; to restore it, first stop all masters and move these directories away";
    if (x->dry_run)
        return "nothing was changed; without --dry-run it would be";
    return cli_typed(x->cli, cli_is_local(x->cli, dir, sizeof(dir))
                                 ? "cv local up; cv fsck --quick"
                                 : "cv cluster init; start the daemons; cv fsck --quick; then cv raft add the others");
}

static struct out *describe_restored(const struct restore *x)
{
    const struct manifest *m = &x->manifest;
    const struct identity *id = &x->id;
    char path[BACKUP_PATH_SIZE];
    static const struct out_column columns[] = {
        {"cluster", OUT_TEXT},    {"incarnation", OUT_NUMBER}, {"entry", OUT_NUMBER},    {"bytes", OUT_SIZE},
        {"of_cluster", OUT_TEXT}, {"made", OUT_TIME},          {"master_dir", OUT_TEXT}, {"journal_dir", OUT_TEXT},
        {"workers", OUT_TEXT},    {"backup", OUT_TEXT},        {"valid_keys", OUT_TEXT}, {"ended_keys", OUT_TEXT},
        {"next", OUT_TEXT}};
    char cluster[UUID_STRING], old[UUID_STRING];
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, x->dry_run && !id->same ? NULL : uuid_format(id->cluster, cluster));
    out_number(o, id->incarnation);
    out_number(o, m->index);
    out_number(o, manifest_bytes(m));
    out_text(o, uuid_format(m->cluster, old));
    out_number(o, m->created_ns);
    out_text(o, x->dirs.master);
    out_text(o, x->dirs.journal);
    out_text(o, id->same ? "they keep the data of the backup's files, and delete that of younger ones"
                         : "they must begin empty; --keep-id keeps what the old ones hold");
    out_text(o, backup_place_path(&x->place, x->name, path));
    out_text(o, words_of(&x->valid));
    out_text(o, words_of(&x->ended));
    out_text(o, next_steps(x));
    return o;
}

/* Runs all the checks that are possible before anything is changed. */
static int prepare(struct restore *x)
{
    const struct config *config;
    if (cli_config(x->cli, &config) < 0)
        return CLI_USAGE;
    int status = restore_find(x) ?: restore_read(x);
    status = status ?: check_dirs(x, config);
    status = status ?: choose_identity(x);
    if (status != CLI_OK || (status = search_for_survivors(x)) != CLI_OK)
        return status;
    check_newest(x);
    return settle_keys(x) ?: restore_check_cluster_keys(x, config);
}

int cmd_restore(struct cli *cli, int argc, char **argv)
{
    struct restore x cleanup(restore_fini) = {
        .cli = cli,
        .dry_run = cli_flag(cli, "dry-run"),
        .drill = cli_flag(cli, "drill"),
        .without_keys = cli_flag(cli, "without-keys"),
        .self = cli_value(cli, "self"),
        .revoke = cli_value(cli, "revoke"),
        .id = {.same = cli_flag(cli, "keep-id incarnation"),
               .incarnation = (uint32_t)cli_number(cli, "incarnation", 0)},
    };
    if (cli_next_flag(cli, "revoke", NULL) != cli_flag(cli, "revoke"))
        return cli_usage(cli, "give --revoke once, with commas between the names");
    if (x.drill && (x.dry_run || x.self || x.id.same || x.revoke))
        return cli_usage(cli, "--drill goes only with --param, --param-file and --without-keys");
    if (x.drill && argc <= 1)
        return restore_drill(&x, argv[0]);
    if (argc != 1)
        return cli_usage(cli, "name the directory of a backup");
    if (x.self && !address_is_complete(x.self))
        return cli_usage(cli, "--self '%s': expected host:port, where others will reach this host's journal", x.self);
    int status = backup_place_read(cli, &x.place, argv[0]) ?: prepare(&x);
    if (status != CLI_OK)
        return status;
    if (cli->form < OUT_AS_JSON)
        say_what_is_undone(&x);
    if (cli->form < OUT_AS_JSON && !x.id.same)
        cli_say(cli, "A new cluster makes no backups until it gets its own schedule: cv backup --every 1h PLACE\n"
                     "It has none of the old cluster's workers. cv fsck --quick lists the files that lack their data.\n"
                     "An old gateway joins if you start it with the new masters. Otherwise: cv node remove NODE\n");
    if ((cli->form < OUT_AS_JSON || !x.dry_run) && !confirm_valid_keys(&x))
        return cli_fail(cli, -ECANCELED, "--revoke NAMES leaves keys out; nothing was changed", "restore");
    int r = x.dry_run ? 0 : restore_found_node(&x);
    if (r == -ECHILD) {
        print_text(stderr,
                   "cv restore: the tool above failed, and '%s' and '%s' hold no complete cluster\n"
                   "  try: fix the cause, remove both directories, and repeat this command\n",
                   x.dirs.master, x.dirs.journal);
        return CLI_FAILED;
    }
    if (r < 0)
        return cli_fail(cli, r, "empty both directories and try again", "restore into '%s' and '%s'", x.dirs.master,
                        x.dirs.journal);
    if (cli->form < OUT_AS_JSON && !x.dry_run)
        cli_say(cli, "Write-back is paused. When the cluster runs, look for outdated files in cv sync status --files.\n"
                     "Then run cv sync resume, unless the old cluster still writes to the same prefixes.\n");
    return cli_print(cli, describe_restored(&x));
}
