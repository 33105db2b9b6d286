/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The main function of cv-worker, the daemon that stores and serves file data, and the commands that prepare its
 * directories. Its threads:
 *
 *      cv-worker    main: signals, watchdog, starting and stopping
 *      net0..       network loops: requests in, responses out, what is in memory and page cache
 *      back         the master's connection; decides about fetches and uploads
 *      store0..     move the bytes of fetches and uploads: libcurl, TLS, other workers
 *      disk, disks  the queues of the volumes: what may block in a block store
 *      maintenance  housekeeping of the block store, each second
 *      flow         sends large writes to the disk at a steady pace
 *      probe        finds out whether a volume's disk has failed
 *      repair       copies blocks that lack replicas
 *      audit        reports interrupted, damaged and missing replicas
 *      scrub        verifies all chunks against their checksums
 *      volumes      closes and retries failed volumes, moves blocks between volumes, enforces shares and TTLs
 *      expiry       deletes scratch files that are older than their TTL
 *      eviction     deletes the least recently used files of scratch attachments that evict
 *      forgetting   finds the imported names that the leader can forget
 *      check-in     gets the cluster's settings from the leader
 *      while there are jobs: their drivers and copies (worker/job)
 *      file threads of the loops, RocksDB's (flush, compaction), one of the HTTP port
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/os/crash.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/log.h"
#include "base/printable.h"
#include "base/uuid.h"
#include "bin/healthy.h"
#include "bin/keys.h"
#include "bin/sections.h"
#include "client/rpc/client_query.h"
#include "conf/daemon.h"
#include "conf/data_dirs.h"
#include "meta/format/meta_format.h"
#include "rocks/rocks_abort.h"
#include "settings/check_in.h"
#include "ufs/ufs.h"
#include "worker/conf/worker_clone.h"
#include "worker/conf/worker_dir.h"
#include "worker/core/worker_core.h"
#include "worker/job/job_session.h"
#include "worker/worker_daemon.h"

static int is_ready(void *arg, char *why, size_t why_size)
{
    return worker_ready(arg, why, why_size);
}

static int status_page(void *arg, struct buf *out)
{
    return worker_status_page(arg, out);
}

static void reload(void *arg, const struct config *config)
{
    worker_reload(arg);
}

static int take_dirs(void *arg, const struct option_list *dirs, const char *origin)
{
    return worker_volumes_set_dirs(worker_core_of(arg)->volumes, dirs, origin);
}

static void home_of(void *arg, char *out, size_t size)
{
    char home[WORKER_PATH_MAX];
    worker_volumes_home(worker_core_of(arg)->volumes, home);
    snprintf(out, size, "%s", home);
}

static int replace_at_home(void *arg, const char *name, const void *p, size_t n)
{
    return worker_volumes_write_home(worker_core_of(arg)->volumes, name, p, n);
}

static int fits(void *arg, const struct config *config, char *why, size_t why_size)
{
    return worker_options_fit(arg, config_options(config, worker), why, why_size);
}

static int is_healthy(void *arg)
{
    return worker_volumes_stalled(worker_core_of(arg)->volumes) ? -ETIMEDOUT : loops_are_running(arg);
}

static const struct option_section *const own_sections[] = {&cluster_section, &worker_section, &log_section, NULL};

static const struct daemon_program program = {
    .name = "cv-worker",
    .summary = "the data cached on this host",
    .sections = curvine_sections,
    .own = own_sections,
    .healthy = is_healthy,
    .arguments = "[format --cluster UUID [--dir DIR] [--open] | whose [--dir DIR] | rejoin [--force] | adopt]",
    .ready = is_ready,
    .status = status_page,
    .reload = reload,
    .dynamic_list = "worker.dirs",
    .take_list = take_dirs,
};

static int usage(void)
{
    fprintf(stderr,
            "usage: cv-worker [OPTIONS] [format --cluster UUID [--dir [KIND:SIZE]DIR] [--open] | whose [--dir DIR] | "
            "rejoin [--force] | adopt]\n");
    return DAEMON_USAGE;
}

/* Gets the cluster that a data directory belongs to. */
static int whose(const char *path, struct uuid *ret)
{
    struct block_identity_options identity;
    int r = block_store_identity(path, &identity);
    if (r == 0)
        memcpy(ret->b, identity.cluster, UUID_SIZE);
    return r == -CV_NOT_FORMATTED && data_dir_is_empty(path) != 1 ? -ENOTEMPTY : r;
}

/* Make a data directory of a worker of this cluster. Prints the worker's id. */
static int format(const struct config *config, int count, char **arguments)
{
    const struct worker_options *o = config_options(config, worker);
    const char *dir = NULL, *id;
    bool open;
    if (daemon_format_arguments(count, arguments, &id, &dir, &open) < 0)
        return usage();
    struct buf why cleanup(buf_fini) = {};
    struct uuid cluster, there;
    struct worker_dir d;
    uint64_t worker;
    char text[UUID_STRING];
    if (!id)
        return worker_dir_choose(o, dir, &d) < 0 ? DAEMON_FAILED : data_dir_whose(whose(d.path, &there), there);
    if (uuid_parse(id, &cluster) < 0) {
        print_text(stderr, "cv-worker: '%s' is not a cluster id\n", id);
        return DAEMON_USAGE;
    }
    if (worker_dir_choose(o, dir, &d) < 0)
        return DAEMON_FAILED;
    int r = data_dirs_check(config, d.path, cluster, &why);
    if (r == 0)
        r = worker_dir_format(&d, cluster, &worker) ?: data_dir_set_first_access(d.path, open);
    if (r == -CV_WRONG_CLUSTER)
        (void)buf_printf(&why, DATA_DIRS_HINT);
    if (r == -CV_ALREADY_FORMATTED && whose(d.path, &there) == 0)
        (void)buf_printf(&why, "it belongs to cluster %s", uuid_format(there, text));
    if (r < 0) {
        print_text(stderr, "cv-worker: cannot format '%s': %s (%s)%s%.*s\n", d.path, cv_error_text(r), cv_error_name(r),
                   why.n ? ": " : "", (int)why.n, why.n ? (const char *)why.p : "");
        return DAEMON_FAILED;
    }
    printf("%016llx\n", (unsigned long long)worker);
    return DAEMON_OK;
}

/* Opens a session with the masters, and retries for 30 s, since they may boot after this host. After a failure systemd
 * starts us again, unless we fail ten times in a minute. */
static int await_masters(const char *masters, struct curvine **ret)
{
    const uint64_t end_ns = clock_ns() + 30 * NS_PER_S;
    sigset_t stops;
    sigemptyset(&stops);
    sigaddset(&stops, SIGTERM);
    sigaddset(&stops, SIGINT);
    for (;;) {
        const int r = job_session_open(masters, ret);
        if (r == 0 || clock_ns() >= end_ns)
            return r;
        log_warn(r, "cannot ask the masters for the cluster's id, retrying");
        if (sigtimedwait(&stops, NULL, &(struct timespec){.tv_sec = 1}) > 0)
            return r;
    }
}

/* With worker.temporary, creates a new worker if all disks are empty. This formats one directory; the others are
 * formatted when they are opened. The masters supply the cluster's id. Returns an exit status. */
static int format_temporary(struct daemon *d, const struct worker_options *o)
{
    struct buf masters cleanup(buf_fini) = {};
    struct curvine *cv = NULL;
    struct worker_dir dir;
    struct uuid cluster;
    uint64_t worker = 0;
    if (!o->temporary || worker_dir_choose(o, NULL, &dir) < 0 || whose(dir.path, &cluster) != -CV_NOT_FORMATTED)
        return DAEMON_OK;
    if (daemon_open_keys(d, dir.path) != DAEMON_OK)
        return DAEMON_USAGE;
    int r = job_session_masters(config_options(daemon_config(d), cluster), &masters);
    r = r ?: await_masters((const char *)masters.p, &cv);
    if (r < 0) {
        log_error(r, "ask the masters for the cluster's id, to format the temporary directory '%s'", dir.path);
        return DAEMON_FAILED;
    }
    r = worker_dir_format(&dir, client_cluster(cv), &worker);
    curvine_close(cv);
    if (r < 0)
        log_error(r, "format the temporary directory '%s', which must belong to the worker's user", dir.path);
    else
        log_info("the temporary directory '%s' was empty: this is the new worker %016llx", dir.path,
                 (unsigned long long)worker);
    return r < 0 ? DAEMON_FAILED : DAEMON_OK;
}

/* Runs the command rejoin or adopt. Prints the id that the worker has then. */
static int settle_identity(const struct worker_options *o, char **arguments)
{
    const bool rejoins = strcmp(arguments[0], "rejoin") == 0;
    const bool force = rejoins && arguments[1] && strcmp(arguments[1], "--force") == 0;
    uint64_t worker = 0;
    if (arguments[1 + force])
        return usage();
    int r = rejoins ? worker_clone_rejoin(o, force, &worker) : worker_clone_adopt(o, &worker);
    if (r == 0)
        printf("%016llx\n", (unsigned long long)worker);
    else
        print_text(stderr, "cv-worker: cannot %s: %s\n", arguments[0],
                   r == -EPERM ? "no leader has heard another worker with this id, so its data may be the only copy"
                   : r == -CV_CONFLICT
                       ? "these disks have served on a host with this name, so they may be the original; "
                         "if they are, stop the copy and run cv-worker adopt here; if not, add --force"
                   : r == -CV_LOCKED ? "it runs; stop it first (systemctl stop cv-worker)"
                                     : cv_error_text(r));
    return r < 0 ? DAEMON_FAILED : DAEMON_OK;
}

static int run(struct daemon *d, struct worker *w)
{
    const struct worker_core *core = worker_core_of(w);
    const struct worker_options *o = core->options;
    struct settings settings cleanup(settings_fini);
    settings_init(&settings, d);
    settings.dir = home_of;
    settings.replace = replace_at_home;
    settings.fits = fits;
    settings.arg = w;
    /* Load the saved cluster settings first. Otherwise a cache that they have enlarged would evict down to the size in
     * the configuration file. */
    settings_load(&settings);
    char home[WORKER_PATH_MAX];
    home_of(w, home, sizeof(home));
    if (daemon_open_keys(d, home) != DAEMON_OK)
        return DAEMON_USAGE;
    if (worker_start(w) < 0 || daemon_http(d, o->http_listen, o->http_port) < 0)
        return DAEMON_FAILED;
    if (o->feature_level_max && o->feature_level_max < META_LEVEL_MIN)
        log_warn(0, "worker.feature_level_max is %u and counts as %u, the lowest level at which a cluster works",
                 o->feature_level_max, META_LEVEL_MIN);
    const struct check_in_options self = {
        .role = RPC_WORKER,
        .name = worker_address(w),
        .id = core->worker,
        .feature_level = meta_level_max(o->feature_level_max),
        .cluster = core->cluster,
        .settings = &settings,
    };
    return check_in_run(d, &self);
}

int main(int argc, char **argv)
{
    crash_report_init("cv-worker");
    descriptors_raise_limit(DESCRIPTORS_OF_WORKER);
    signal(SIGXFSZ, SIG_IGN); /* a write beyond RLIMIT_FSIZE gives EFBIG */
    struct daemon *d cleanup(daemon_free_p) = NULL;
    int status = daemon_new(&program, argc, argv, &d);
    if (!d)
        return status;
    const struct worker_options *o = config_options(daemon_config(d), worker);
    char **arguments = daemon_arguments(d);
    rocks_abort_explain("the index of blocks", "a directory of worker.dirs", "start again after the repair");
    if (arguments[0] && (strcmp(arguments[0], "rejoin") == 0 || strcmp(arguments[0], "adopt") == 0))
        return settle_identity(o, arguments);
    if (arguments[0])
        return format(daemon_config(d), (int)(argv + argc - arguments), arguments);

    const struct option_ref dirs = {&worker_section, option_find(&worker_section, TEXT("dirs"))};
    struct worker_config config = {
        .options = o,
        .cluster = config_options(daemon_config(d), cluster),
        .metrics = daemon_metrics(d),
        .dirs_origin = config_origin(daemon_config(d), dirs),
    };
    ufs_confine_files(config.cluster->file_stores.items, config.cluster->file_stores.n);
    if ((status = format_temporary(d, o)) != DAEMON_OK)
        return status;
    struct worker *w cleanup(worker_free_p) = NULL;
    int r = worker_new(&config, &w);
    if (r < 0)
        return r == -CV_CONFIG_BAD || r == -CV_WRONG_CLUSTER ? DAEMON_USAGE : daemon_status_of(r);
    daemon_set_arg(d, w);
    status = run(d, w);
    worker_stop(w);
    return status;
}
