/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv-fuse :/PATH MOUNTPOINT. Its threads:
 *
 *      cv-fuse      main: signals, watchdog, mounting and unmounting
 *      fuse0..      each reads requests of the kernel and answers what can be answered at once
 *      curvine      the client library's loop: everything that asks the cluster; answers leave from there too
 *      interrupts   ends requests whose caller was killed
 *      heir         replaces curvine-heir if that is killed
 *      check-in     gets the cluster's settings from the leader
 *      report       answers cv stats and cv profile
 *      file threads of the loop, one of the HTTP port
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "auth/auth_rights.h"
#include "auth/auth_ring.h"
#include "base/crash.h"
#include "base/error.h"
#include "base/log.h"
#include "base/page_cache.h"
#include "bin/healthy.h"
#include "bin/sections.h"
#include "client/client_ask.h"
#include "conf/daemon.h"
#include "live/check_in.h"
#include "meta/meta_format.h"
#include "fuse/cvfs.h"
#include "fuse/cvfs_heir.h"
#include "fuse/cvfs_mount.h"
#include "fuse/cvfs_report.h"
#include "wire/attachment_writeback.h"

#define CONNECT_WAIT_MS 10000
#define UNSAVED_WAIT_MS 500

static void has_ended(void *arg, int error)
{
    if (error < 0) {
        log_error(error, "the mount is broken");
        daemon_fail(arg);
    } else {
        log_info("unmounted");
        daemon_stop(arg);
    }
}

static const struct option_section *const own_sections[] = {&cluster_section, &cvfs_section, &client_section,
                                                            &log_section, NULL};

static const struct daemon_program program = {
    .name = "cv-fuse",
    .summary = "a directory of the namespace mounted on this host",
    .sections = curvine_sections,
    .own = own_sections,
    .healthy = loops_turn,
    .arguments = ":/PATH MOUNTPOINT",
};

/* ":/data" is the namespace's, what has no colon in front is local. */
static int check_arguments(char **arguments)
{
    if (!arguments[0] || !arguments[1] || arguments[2]) {
        fprintf(stderr, "usage: cv-fuse [OPTIONS] :/PATH MOUNTPOINT\n");
        return DAEMON_USAGE;
    }
    if (strncmp(arguments[0], ":/", 2) != 0) {
        fprintf(stderr, "cv-fuse: paths of the namespace begin with a colon and a slash: ':/data', not '%s'\n",
                arguments[0]);
        return DAEMON_USAGE;
    }
    if (arguments[1][0] == ':') {
        fprintf(stderr, "cv-fuse: the mount point is a local directory, without a colon: '%s'\n", arguments[1]);
        return DAEMON_USAGE;
    }
    return DAEMON_OK;
}

/* Cluster addresses as the library wants them: one text. */
static int join_masters(const struct option_list *masters, struct buf *out)
{
    int r = 0;
    for (uint32_t i = 0; r == 0 && i < masters->n; i++)
        r = buf_printf(out, "%s%s", i ? "," : "", masters->items[i]);
    return r < 0 ? r : buf_append(out, "", 1);
}

/* The heir finds the same key: by the environment, or beside the configuration. */
static int open_keys(const struct daemon *d)
{
    const struct config *config = daemon_config(d);
    const struct option_ref masters = {&cluster_section, option_find(&cluster_section, TEXT("masters"))};
    const char *named = config_options(config, cluster)->key_file;
    char *whole cleanup(freep) = *named ? realpath(named, NULL) : NULL;
    if (whole && setenv("CURVINE_KEY_FILE", whole, 0) < 0)
        return log_error(-errno, "start");
    crash_dump_no_memory();
    return auth_process_open(
        &(struct auth_ring_options){.config = config,
                                    .config_path = daemon_config_path(d),
                                    .elsewhere = strcmp(config_origin(config, masters), "--set") == 0});
}

static int connect_cluster(const struct config *config, const char *point, struct curvine **ret)
{
    struct buf masters cleanup(buf_fini) = {0};
    int r = join_masters(&config_options(config, cluster)->masters, &masters);
    if (r < 0)
        return log_error(r, "connect to the cluster");
    const struct cvfs_options *fuse = config_options(config, cvfs);
    bool caches =
        fuse->entry_timeout_ms && fuse->attr_timeout_ms; /* a timeout of 0 asks for the master's word each time */
    bool gathers = fuse->gather_writes && !cvfs_option_sync(fuse);
    struct curvine_options o = {
        .masters = (const char *)masters.p,
        .timeout_ms = CONNECT_WAIT_MS,
        .program = "cv-fuse",
        .mount_point = point,
        .memory_bytes = config_options(config, client)->memory_bytes,
        .features = (caches ? CURVINE_CACHE_NAMES : 0) | (gathers ? CURVINE_GATHER_WRITES : 0),
    };
    r = curvine_open(&o, ret);
    return r < 0
               ? log_error(r, "%s at %s", auth_is_refusal(r) ? "connect to the master" : "no master answers", o.masters)
               : 0;
}

/* Without an heir, a kill could lose what was answered. So the mount then answers nothing early. */
static void start_heir(const struct daemon *d, struct cvfs_heir *heir)
{
    struct buf masters cleanup(buf_fini) = {0};
    int r = join_masters(&config_options(daemon_config(d), cluster)->masters, &masters);
    if (r == 0)
        r = cvfs_heir_start(heir, (const char *)masters.p, daemon_config_path(d));
    if (r < 0)
        log_warn(r, "cannot start curvine-heir: every change will wait for the cluster");
}

static int find_root(struct curvine *cv, const char *path, uint64_t *ret)
{
    struct curvine_attr attr;
    int r = curvine_resolve(cv, path, CURVINE_FOLLOW, ret, &attr);
    if (r == 0 && !S_ISDIR(attr.mode))
        r = -ENOTDIR;
    return r < 0 ? log_error(r, "':%s'", path) : 0;
}

/* umount(8) and systemctl cannot pass this on, so it goes to the log. */
static void say_unsaved(struct curvine *cv, const char *path)
{
    const struct msg_writeback_status m = {.head = {.uid = geteuid(), .gid = getegid()}};
    struct buf body cleanup(buf_fini) = {0};
    struct msg_writeback_status_answer a;
    if (client_ask(cv, MSG_writeback_status, msg_writeback_status_desc(), &m, UNSAVED_WAIT_MS, &body) < 0 ||
        msg_writeback_status_answer_decode(body.p, body.n, &a) < 0)
        return;
    rec_for_each (writeback_attachment, one, &a.attachments)
        if (attachment_has_unsaved(&one, text_of(path)))
            log_warn(0,
                     "unsaved changes in :" TEXT_FMT
                     ": %llu. The cluster goes on saving; to wait for that: cv sync flush",
                     TEXT_ARG(one.path), (unsigned long long)one.pending);
}

static void close_client(struct curvine **cv)
{
    curvine_close(*cv);
}

int main(int argc, char **argv)
{
    crash_report_init("cv-fuse");
    page_cache_ask_under_filter();
    if (argc == 4 && strcmp(argv[1], CVFS_HEIR_OPTION) == 0)
        return cvfs_heir_main(argv[2], argv[3]);
    struct daemon *d cleanup(daemon_free_p) = NULL;
    int status = daemon_new(&program, argc, argv, &d);
    if (!d)
        return status;
    char **arguments = daemon_arguments(d);
    status = check_arguments(arguments);
    if (status != DAEMON_OK)
        return status;
    const struct cvfs_options *o = config_options(daemon_config(d), cvfs);
    const char *path = arguments[0] + 1, *point = arguments[1];
    struct cvfs_mount_options mount = {.path = path,
                                       .point = point,
                                       .allow_other = o->allow_other,
                                       .read_only = o->read_only,
                                       .nonempty = o->nonempty,
                                       .options = &o->mount_options};
    struct cvfs_heir heir cleanup(cvfs_heir_stop) = {0};
    struct curvine *cv cleanup(close_client) = NULL;
    struct cvfs_mount *m cleanup(cvfs_mount_free_p) = NULL;
    struct cvfs *fs cleanup(cvfs_free_p) = NULL;
    struct cvfs_config config = {.options = o, .metrics = daemon_metrics(d), .ended = has_ended, .arg = d};
    if (cvfs_mount_check(&mount) < 0 || open_keys(d) < 0 || connect_cluster(daemon_config(d), point, &cv) < 0 ||
        find_root(cv, path, &config.root) < 0 || cvfs_mount_new(&mount, &m) < 0)
        return DAEMON_FAILED;
    if (cvfs_option_own(o))
        start_heir(d, &heir);
    config.log = heir.log;
    config.client = cv;
    config.fd = cvfs_mount_fd(m);
    int r = cvfs_new(&config, &fs);
    if (r < 0) {
        log_error(r, "start");
        return DAEMON_FAILED;
    }
    struct cvfs_report *report = cvfs_report_start(fs, cv, config.metrics, path);
    if (cvfs_start(fs) == 0 && daemon_http(d, o->http_listen, o->http_port) == 0) {
        log_info("curvine:%s is mounted at '%s'", path, point);
        status = check_in_run(
            d, &(struct check_in_options){.role = RPC_FUSE, .name = point, .feature_level = META_FEATURE_LEVEL});
    } else {
        status = DAEMON_FAILED;
    }
    cvfs_mount_detach(m);
    cvfs_stop(fs);
    cvfs_report_stop(report);
    say_unsaved(cv, path);
    return status;
}
