/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The main function of cv-master, the daemon that keeps the namespace, and the commands that format and restore its
 * directory. Its threads:
 *
 *      cv-master    main: signals, watchdog, starting and stopping
 *      net0..       network loops: requests in, responses out, reads, preparing mutations
 *      scribe       the apply thread, which changes the namespace: executes, proposes, commits, applies
 *      writer       brings committed rows to the metadata database
 *      ufs          queries under file systems: preflights, listings
 *      top          keeps the live view of the cluster for cv top
 *      lost         keeps the list of files that have lost data
 *      watch        checks for things that expire or fill up, and starts backups
 *      supervisor   restarts the master on a state that came from another one, or when its disk has space again
 *      health       notifies the journal every 100 ms that this process runs
 *      audit        writes the audit log
 *      opener       opens the metadata database's files after the start
 *      probe        measures the latency of the database's disk
 *      history      keeps the history for cv log
 *      repair       finds blocks that lack replicas, and gives them to workers
 *      sync         monitors write-back, and keeps sync.db
 *      check-in     gets the cluster's settings from the leader
 *      file threads of the loops (rows from disk), RocksDB's (flush, compaction), one of the HTTP port
 */
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "base/os/crash.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/os/heap.h"
#include "base/printable.h"
#include "base/uuid.h"
#include "bin/healthy.h"
#include "bin/keys.h"
#include "bin/sections.h"
#include "conf/daemon.h"
#include "conf/data_dirs.h"
#include "conf/dir_lock.h"
#include "master/db/master_check.h"
#include "master/db/master_dir.h"
#include "master/master_supervisor.h"
#include "meta/format/meta_format.h"
#include "rocks/rocks_abort.h"
#include "settings/check_in.h"
#include "ufs/ufs.h"

#define READY_WAIT_MS 3000 /* the start waits this long for the master to serve, before it reports READY */

static int is_ready(void *arg, char *why, size_t why_size)
{
    return master_supervisor_ready(arg, why, why_size);
}

static int status_page(void *arg, struct buf *out)
{
    return master_supervisor_status_page(arg, out);
}

static void has_failed(void *arg, int error)
{
    daemon_fail(arg);
}

static const struct option_section *const own_sections[] = {&cluster_section, &master_section, &log_section, NULL};

static const char *commands(void)
{
    return "  cv-master format --cluster UUID|new [--dir DIR] [--open]\n"
           "      format an empty directory; new: for a new cluster, and print its id; --open: start without a key\n"
           "  cv-master whose [--dir DIR]\n"
           "      print the id of the cluster it belongs to; the master may run\n"
           "  cv-master restore --cluster UUID --from BACKUP [--dir DIR] [--revoke KEYS] [--access MODE]\n"
           "      the same, with the metadata of a backup (cv restore does this for master and journal)\n"
           "  cv-master describe BACKUP\n"
           "      print its keys as JSON, and the cluster keys that it needs\n"
           "  cv-master check [--dir DIR]\n"
           "      read and decode every row; the master must not run\n"
           "  cv-master rejoin [--yes UUID] [--dir DIR]\n"
           "      delete its state; the journal on this host, a new member, brings another\n";
}

static const struct daemon_program program = {
    .name = "cv-master",
    .summary = "the namespace of a Curvine cluster",
    .sections = curvine_sections,
    .own = own_sections,
    .healthy = loops_are_running,
    .arguments = "[COMMAND ...]",
    .commands = commands,
    .ready = is_ready,
    .status = status_page,
};

static int usage(void)
{
    fprintf(stderr, "usage: cv-master [options] [COMMAND ...], where there are\n%s", commands());
    return DAEMON_USAGE;
}

/* restore --cluster UUID --from BACKUP [--dir DIR]: makes a data directory with the namespace of a backup. Prints the
 * log index after which the journal continues. */
static int restore(const struct config *config, int count, char **arguments)
{
    const struct master_options *o = config_options(config, master);
    static const struct option names[] = {
        {"cluster", required_argument, NULL, 'C'}, {"from", required_argument, NULL, 'f'},
        {"revoke", required_argument, NULL, 'r'},  {"access", required_argument, NULL, 'a'},
        {"dir", required_argument, NULL, 'd'},     {}};
    const char *dir = o->dir, *id = NULL, *from = NULL, *keys = "", *mode = "";
    optind = 0; /* restart getopt, which daemon_new() has used */
    for (int c; (c = getopt_long(count, arguments, "d:", names, NULL)) != -1;) {
        if (c == '?')
            return usage();
        *(c == 'd' ? &dir : c == 'f' ? &from : c == 'r' ? &keys : c == 'a' ? &mode : &id) = optarg;
    }
    struct uuid cluster;
    if (arguments[optind] || !id || !from || (*mode && !access_mode_of(text_of(mode))) || uuid_parse(id, &cluster) < 0)
        return usage();
    struct buf why cleanup(buf_fini) = {};
    uint64_t index = 0;
    int r = data_dirs_check(config, dir, cluster, &why);
    if (r == 0)
        r = master_dir_restore(dir, cluster, from, &(struct master_exclusion){keys, access_mode_of(text_of(mode))},
                               &why, &index);
    if (r < 0) {
        print_text(stderr, "cv-master: cannot restore '%s' from '%s': %.*s%s (%s)\n", dir, from, (int)why.n,
                   why.n ? (const char *)why.p : "", cv_error_text(r), cv_error_name(r));
        return DAEMON_FAILED;
    }
    printf("%llu\n", (unsigned long long)index);
    return DAEMON_OK;
}

static int describe(const struct config *config, int count, char **arguments)
{
    json_t *all = NULL;
    if (count != 2)
        return usage();
    int r = master_backup_describe(arguments[1], &all);
    if (r < 0)
        print_text(stderr, "cv-master: cannot read '%s': %s (%s)\n", arguments[1], cv_error_text(r), cv_error_name(r));
    else if ((r = json_dumpf(all, stdout, 0)) == 0)
        putchar('\n');
    json_decref(all);
    return r < 0 ? DAEMON_FAILED : DAEMON_OK;
}

static int check(const struct config *config, int count, char **arguments)
{
    static const struct option names[] = {{"dir", required_argument, NULL, 'd'}, {}};
    const char *dir = config_options(config, master)->dir;
    uint64_t rows = 0;
    optind = 0;
    for (int c; (c = getopt_long(count, arguments, "d:", names, NULL)) != -1; dir = optarg)
        if (c == '?')
            return usage();
    if (arguments[optind])
        return usage();
    int r = master_check(dir, &rows);
    if (r < 0)
        print_text(stderr, "cv-master: cannot read '%s': %s (%s)\n", dir, cv_error_text(r), cv_error_name(r));
    else
        printf("%llu rows are sound\n", (unsigned long long)rows);
    return r < 0 ? DAEMON_FAILED : DAEMON_OK;
}

/* Make a data directory; "new" begins a cluster. Prints the cluster's id, for the other members. */
static int format(const struct config *config, int count, char **arguments)
{
    const struct master_options *o = config_options(config, master);
    const char *dir = o->dir, *id;
    bool open;
    if (daemon_format_arguments(count, arguments, &id, &dir, &open) < 0)
        return usage();
    struct uuid cluster = uuid_new(), there;
    struct buf why cleanup(buf_fini) = {};
    char text[UUID_STRING];
    if (!id)
        return data_dir_whose(master_dir_cluster(dir, &there), there);
    if (strcmp(id, "new") != 0 && uuid_parse(id, &cluster) < 0) {
        print_text(stderr, "cv-master: '%s' is not a cluster id such as %s\n", id, uuid_format(cluster, text));
        return DAEMON_USAGE;
    }
    int r = data_dirs_check(config, dir, cluster, &why);
    if (r == 0)
        r = master_dir_format(dir, cluster) ?: data_dir_set_first_access(dir, open);
    if (r == -CV_WRONG_CLUSTER)
        (void)buf_printf(&why, DATA_DIRS_HINT);
    if (r == -CV_ALREADY_FORMATTED && master_dir_cluster(dir, &there) == 0)
        (void)buf_printf(&why, "it belongs to cluster %s", uuid_format(there, text));
    if (r < 0) {
        print_text(stderr, "cv-master: cannot format '%s': %s (%s)%s%.*s\n", dir, cv_error_text(r), cv_error_name(r),
                   r == -CV_LOCKED ? ": stop it first (systemctl stop cv-master)"
                   : why.n         ? ": "
                                   : "",
                   (int)why.n, why.n ? (const char *)why.p : "");
        return DAEMON_FAILED;
    }
    printf("%s\n", uuid_format(cluster, text));
    return DAEMON_OK;
}

static bool confirmed(struct uuid cluster, const char *yes)
{
    char id[UUID_STRING], typed[128] = "";
    struct uuid u;
    uuid_format(cluster, id);
    if (!yes) {
        print_text(stderr, "Type the id of the cluster to continue (%s): ", id);
        yes = fgets(typed, sizeof(typed), stdin) ? typed : "";
        typed[strcspn(typed, "\r\n")] = '\0';
    }
    if (uuid_parse(yes, &u) == 0 && uuid_equal(u, cluster))
        return true;
    print_text(stderr, "\ncv-master: not confirmed, nothing was changed. Without a terminal: --yes %s\n", id);
    return false;
}

/* Discard this master's state. The master gets a new state through its journal, which joins as a new member. */
static int rejoin(const struct config *config, int count, char **arguments)
{
    const struct master_options *o = config_options(config, master);
    static const struct option names[] = {
        {"yes", required_argument, NULL, 'y'}, {"dir", required_argument, NULL, 'd'}, {}};
    const char *dir = o->dir, *yes = NULL;
    int lock_fd cleanup(closep) = -1;
    pid_t holder = 0;
    struct uuid cluster;
    optind = 0;
    for (int c; (c = getopt_long(count, arguments, "d:y:", names, NULL)) != -1;) {
        if (c == '?')
            return usage();
        *(c == 'd' ? &dir : &yes) = optarg;
    }
    if (arguments[optind])
        return usage();
    if (dir_lock(dir, &lock_fd, &holder) == -CV_LOCKED) {
        print_text(stderr, "cv-master: process %d works in %s: stop it first (systemctl stop cv-master)\n", (int)holder,
                   dir);
        return DAEMON_FAILED;
    }
    closep(&lock_fd); /* release the directory's lock, because the rejoin takes that lock itself */
    int r = master_dir_cluster(dir, &cluster);
    if (r == 0) {
        print_text(
            stderr,
            "%s: this deletes the namespace in it. The other masters have all of it if a majority of them runs (cv "
            "raft "
            "status shows it);\notherwise it is LOST.\n",
            dir);
        if (!confirmed(cluster, yes))
            return DAEMON_FAILED;
        r = master_dir_rejoin(dir);
    }
    if (r < 0) {
        print_text(stderr, "cv-master: cannot rejoin with '%s': %s (%s)%s\n", dir, cv_error_text(r), cv_error_name(r),
                   r == -CV_LOCKED ? ": stop it first (systemctl stop cv-master)" : "");
        return DAEMON_FAILED;
    }
    print_text(stdout,
               "%s: empty; the journal beside it fills it when that journal is a member (cv raft add, replace)\n", dir);
    return DAEMON_OK;
}

int main(int argc, char **argv)
{
    crash_report_init("cv-master");
    descriptors_raise_limit(DESCRIPTORS_OF_MASTER);
    heap_limit_arenas();
    struct daemon *d cleanup(daemon_free_p) = NULL;
    int status = daemon_new(&program, argc, argv, &d);
    if (!d)
        return status;
    const struct master_options *o = config_options(daemon_config(d), master);
    char **arguments = daemon_arguments(d);
    rocks_abort_explain("the metadata database", o->dir,
                        arguments[0] ? "run the command again after the repair"
                                     : "the journal has what is missing, start again after the repair");
    if (arguments[0])
        return (strcmp(arguments[0], "restore") == 0    ? restore
                : strcmp(arguments[0], "describe") == 0 ? describe
                : strcmp(arguments[0], "check") == 0    ? check
                : strcmp(arguments[0], "rejoin") == 0
                    ? rejoin
                    : format)(daemon_config(d), (int)(argv + argc - arguments), arguments);

    struct master_config config = {
        .options = o,
        .cluster = config_options(daemon_config(d), cluster),
        .metrics = daemon_metrics(d),
        .failed = has_failed,
        .arg = d,
    };
    if ((status = daemon_open_keys(d, o->dir)) != DAEMON_OK)
        return status;
    ufs_confine_files(config.cluster->file_stores.items, config.cluster->file_stores.n);
    struct master_supervisor *m cleanup(master_supervisor_free_p) = NULL;
    int r = master_supervisor_new(&config, &m);
    if (r < 0)
        return daemon_status_of(r);
    daemon_set_arg(d, m);
    if (master_supervisor_start(m) < 0 || daemon_http(d, o->http_listen, o->http_port) < 0)
        return DAEMON_FAILED;
    master_supervisor_wait_ready(m, READY_WAIT_MS);
    struct check_in_options self = {
        .role = RPC_MASTER, .feature_level = META_FEATURE_LEVEL, .run_dir = config.cluster->run_dir};
    (void)master_dir_cluster(o->dir, &self.cluster);
    status = check_in_run(d, &self);
    master_supervisor_stop(m);
    return status;
}
