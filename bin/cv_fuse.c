/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The main function of cv-fuse, which mounts a directory of the namespace. `cv-fuse :/PATH MOUNTPOINT` is the
 * supervisor of a mount (fuse/supervisor/cvfs_supervisor.h). It runs this program again as the daemon, under the name
 * cv-mountd. In two containers they are `cv-fuse supervise SOCKET` and `cv-fuse serve SOCKET :/PATH MOUNTPOINT`.
 *
 * The daemon's threads:
 *
 *      main         signals, mounting and unmounting
 *      fuse0..      each reads requests of the kernel and serves those that need no wait
 *      curvine      the client library's loop: everything that calls the cluster; responses leave from there too
 *      cv-data      the library's loops that move file data
 *      forget-names, forget-pages   make the kernel drop what others have changed
 *      held         tells the leader which directories the kernel holds
 *      probe        has the kernel refresh the sizes of files
 *      mlock        has cv-mlock lock the files for passthrough
 *      unpin        ends the pins of retried calls
 *      atimes       sends access times to the leader
 *      interrupts   ends requests whose caller was killed
 *      link         receives the supervisor's messages
 *      check-in     gets the cluster's settings from the leader
 *      report       serves cv stats and cv profile
 *      file threads of the loop, one of the HTTP port
 */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>

#include "attachment/attachment_writeback.h"
#include "auth/auth_rights.h"
#include "auth/auth_ring.h"
#include "base/clock.h"
#include "base/os/crash.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/os/heap.h"
#include "base/log.h"
#include "base/disk/page_cache.h"
#include "base/printable.h"
#include "bin/healthy.h"
#include "bin/sections.h"
#include "client/cache/client_stamp.h"
#include "client/rpc/client_query.h"
#include "client/session/client_resume.h"
#include "conf/daemon.h"
#include "fuse/coherence/cvfs_probe.h"
#include "fuse/cvfs.h"
#include "fuse/cvfs_mount.h"
#include "fuse/daemon/cvfs_finish.h"
#include "fuse/daemon/cvfs_link.h"
#include "fuse/daemon/cvfs_report.h"
#include "fuse/mlock/cvfs_mlock.h"
#include "fuse/supervisor/cvfs_supervisor.h"
#include "meta/format/meta_format.h"
#include "rpc/rpc_supervisor.h"
#include "settings/check_in.h"

#define CONNECT_WAIT_MS 10000
#define RESUME_WAIT_MS  3000
#define UNSAVED_WAIT_MS 500

static const struct option_section *const own_sections[] = {&cluster_section, &cvfs_section, &client_section,
                                                            &log_section, NULL};

static const struct daemon_program program = {
    .name = "cv-fuse",
    .summary = "a directory of the namespace mounted on this host",
    .sections = curvine_sections,
    .own = own_sections,
    .healthy = loops_are_running,
    .arguments = ":/PATH MOUNTPOINT | supervise SOCKET | serve SOCKET :/PATH MOUNTPOINT",
};

/* One daemon of a mount. */
struct serving {
    struct daemon *d;
    const struct cvfs_options *o;
    const char *path, *point;
    bool is_child; /* this daemon is a child process of its supervisor */
    int report_fd;
    struct buf masters;
    struct cvfs_state *state;
    int state_fd;          /* set with `state` */
    struct cvfs_link link; /* the link to the supervisor; it holds mount, client and fs */
};

/* Checks the arguments. A path with a leading colon, such as ":/data", is in the namespace; a path without one is
 * local. */
static int check_arguments(char **arguments)
{
    if (!arguments[0] || !arguments[1] || arguments[2]) {
        fprintf(stderr, "usage: cv-fuse [OPTIONS] :/PATH MOUNTPOINT\n");
        return DAEMON_USAGE;
    }
    if (strncmp(arguments[0], ":/", 2) != 0) {
        print_text(stderr, "cv-fuse: paths of the namespace begin with a colon and a slash: ':/data', not '%s'\n",
                   arguments[0]);
        return DAEMON_USAGE;
    }
    if (arguments[1][0] == ':') {
        print_text(stderr, "cv-fuse: the mount point is a local directory, without a colon: '%s'\n", arguments[1]);
        return DAEMON_USAGE;
    }
    return DAEMON_OK;
}

/* ---- the cluster ---- */

/* Joins the masters' addresses into the one string that the library takes. */
static int join_masters(const struct option_list *masters, struct buf *out)
{
    int r = 0;
    for (uint32_t i = 0; r == 0 && i < masters->n; i++)
        r = buf_printf(out, "%s%s", i ? "," : "", masters->items[i]);
    return r < 0 ? r : buf_append(out, "", 1);
}

/* Puts the key file's path into the environment. If the mount dies, a later process commits its last changes, and needs
 * the same key. It finds the key through the environment, or beside the configuration file. */
static int name_key_file(const struct daemon *d)
{
    const char *named = config_options(daemon_config(d), cluster)->key_file;
    crash_dump_no_memory();
    return *named && setenv("CURVINE_KEY_FILE", named, 0) < 0 ? log_error(-errno, "start") : 0;
}

static int open_keys(const struct daemon *d)
{
    return auth_process_open(
        &(struct auth_ring_options){.config = daemon_config(d), .config_path = daemon_config_path(d)});
}

/* Returns the memory budget of the client library, from the options memory_bytes of the mount and of the client. The
 * default of one does not override an explicit value of the other. */
static uint64_t library_bytes(const struct serving *s)
{
    const struct config *config = daemon_config(s->d);
    uint64_t share = cvfs_budget(s->o).library_bytes, chosen = client_tune(config);
    if (!s->o->memory_bytes)
        return chosen;
    /* The mount's memory budget is a hard limit, so the client library must not grow its memory. */
    client_tuning.default_memory_bytes = 0;
    if (!config_is_set(config, &client_section, "memory_bytes"))
        return share;
    return config_is_set(config, &cvfs_section, "memory_bytes") ? min(chosen, share) : chosen;
}

static struct curvine_options library_options(const struct serving *s)
{
    /* A timeout of 0 means that the master is queried each time. */
    bool caches = s->o->entry_timeout_ms && s->o->attr_timeout_ms;
    bool gathers = s->o->gather_writes && !cvfs_option_sync(s->o);
    return (struct curvine_options){
        .masters = (const char *)s->masters.p,
        .timeout_ms = CONNECT_WAIT_MS,
        .program = "cv-fuse",
        .mount_point = s->point,
        .memory_bytes = library_bytes(s),
        .features = (caches ? CURVINE_CACHE_NAMES : 0) | (gathers ? CURVINE_GATHER_WRITES : 0),
    };
}

static int connect_cluster(struct serving *s)
{
    const struct curvine_options o = library_options(s);
    const char *config = daemon_config_path(s->d);
    snprintf(s->state->masters, sizeof(s->state->masters), "%s", o.masters);
    snprintf(s->state->config, sizeof(s->state->config), "%s", config ? config : "/");
    int r = client_open_resumable(&o, &s->state->session, cvfs_state_log(s->state), &s->link.client);
    if (r < 0)
        return log_error(r, "%s at %s", rpc_hello_is_refusal(r) ? "connect to the master" : "no master answers",
                         o.masters);
    const struct cvfs_budget budget = cvfs_budget(s->o);
    client_allow_help(s->link.client);
    client_limit_memory(s->link.client, budget.write_bytes, budget.mapped_bytes);
    return 0;
}

static int find_root(struct curvine *cv, const char *path, uint64_t *ret)
{
    struct curvine_attr attr;
    int r = curvine_resolve(cv, path, CURVINE_FOLLOW, ret, &attr);
    if (r == 0 && !S_ISDIR(attr.mode))
        r = -ENOTDIR;
    return r < 0 ? log_error(r, "':%s'", path) : 0;
}

/* Logs the changes that are not uploaded yet. The log is the only way to say so, because umount(8) and systemctl cannot
 * show such a message. */
static void say_unsaved(struct curvine *cv, const char *path)
{
    const struct msg_writeback_status m = {.head = {.uid = geteuid(), .gid = getegid()}};
    struct buf body cleanup(buf_fini) = {};
    struct msg_writeback_status_response a;
    if (client_query(cv, MSG_writeback_status, msg_writeback_status_desc(), &m, UNSAVED_WAIT_MS, &body) < 0 ||
        msg_writeback_status_response_decode(body.p, body.n, &a) < 0)
        return;
    rec_for_each (writeback_attachment, one, &a.attachments)
        if (attachment_has_unsaved(&one, text_of(path)))
            log_warn(0,
                     "unsaved changes in :" TEXT_FMT
                     ": %llu. The cluster goes on saving; to wait for that: cv sync flush",
                     TEXT_ARG(one.path), (unsigned long long)one.pending);
}

/* ---- beginning ---- */

static void has_ended(void *arg, int error)
{
    struct serving *s = arg;
    if (atomic_exchange(&s->link.ending, true))
        return;
    if (error < 0) {
        log_error(error, "the mount is broken");
        daemon_fail(s->d);
    } else {
        log_info("unmounted");
        daemon_stop(s->d);
    }
}

static int make_file_system(struct serving *s)
{
    struct cvfs_config config = {.options = s->o,
                                 .metrics = daemon_metrics(s->d),
                                 .state = s->state,
                                 .state_fd = s->state_fd,
                                 .client = s->link.client,
                                 .mount = s->link.mount,
                                 .fd = cvfs_mount_fd(s->link.mount),
                                 .ended = has_ended,
                                 .arg = s};
    int r = 0;
    for (size_t i = 0; r >= 0 && i < array_size(config.relay_fds); i++)
        r = config.relay_fds[i] = cvfs_link_relay(&s->link);
    r = r < 0 ? r : cvfs_new(&config, &s->link.fs);
    return r < 0 ? log_error(r, "start") : 0;
}

/* Makes a new mount. It takes over given_fd (see cvfs_mount_given_fd()). */
static int mount_anew(struct serving *s, int given_fd)
{
    const struct cvfs_mount_options mount = {.path = s->path,
                                             .point = s->point,
                                             .allow_other = s->o->allow_other,
                                             .read_only = s->o->read_only,
                                             .nonempty = s->o->nonempty,
                                             .options = &s->o->mount_options};
    int r = given_fd < 0 ? cvfs_mount_check(&mount) : cvfs_mount_adopt(s->point, given_fd, -1, &s->link.mount);
    if (r < 0)
        return r;
    r = cvfs_state_new(s->o, &s->state_fd, &s->state);
    if (r < 0)
        return log_error(r, "make the state file");
    s->state->session.pid = (uint32_t)(s->is_child ? getppid() : getpid());
    if ((r = connect_cluster(s)) < 0 || (r = find_root(s->link.client, s->path, &s->state->root)) < 0 ||
        (given_fd < 0 && (r = cvfs_mount_new(&mount, &s->link.mount)) < 0))
        return r;
    snprintf(s->state->point, sizeof(s->state->point), "%s", cvfs_mount_point(s->link.mount));
    const int fds[] = {s->state_fd, cvfs_mount_fd(s->link.mount), cvfs_mount_abort_fd(s->link.mount)};
    r = supervisor_send(s->link.fd, SUPERVISOR_MOUNTED, 0, NULL, fds, array_size(fds));
    if (r < 0)
        return log_error(r, "hand the mount to the supervisor");
    r = make_file_system(s);
    r = r < 0 ? r : cvfs_start(s->link.fs);
    if (r == 0)
        cvfs_mount_read_ahead(s->link.mount, min(s->state->write_max, CVFS_READ_AHEAD_BYTES));
    return r;
}

/* Takes over the mount of an earlier daemon. A failure here must leave session and mount to the next daemon, so the
 * process ends as if it had crashed. */
static void resume(struct serving *s, struct supervisor_message *m)
{
    s->state_fd = take_fd(m->fds[SUPERVISOR_STATE]);
    int r = cvfs_state_open(s->state_fd, &s->state);
    if (r == 0)
        r = cvfs_mount_adopt(s->state->point, take_fd(m->fds[SUPERVISOR_DEVICE]), take_fd(m->fds[SUPERVISOR_ABORT]),
                             &s->link.mount);
    if (r < 0)
        log_error(r, "read the state of the mount");
    if (r < 0 || connect_cluster(s) < 0 || make_file_system(s) < 0 ||
        cvfs_resume(s->link.fs, m->value == SUPERVISOR_FAULT) < 0)
        _exit(DAEMON_FAILED);
}

/* Checks whether this program could take over from the daemon that serves now. */
static int check(const struct serving *s, int state_fd)
{
    const struct curvine_options o = library_options(s);
    struct cvfs_state *state cleanup(cvfs_state_free_p) = NULL;
    const char *why = "this version of cv-fuse cannot continue the mount: unmount it and mount it again";
    char text[PATH_MAX];
    int r = cvfs_state_open(state_fd, &state);
    if (r == 0 && (r = client_can_resume(&o, &state->session)) < 0) {
        snprintf(text, sizeof(text), "the new daemon cannot use the masters at %s: %s", o.masters, cv_error_text(r));
        why = text;
    }
    (void)supervisor_send(s->link.fd, SUPERVISOR_CHECKED, r, r < 0 ? why : NULL, NULL, 0);
    return r < 0 ? log_error(r, "%s", why) : 0;
}

static int finish(int state_fd)
{
    struct cvfs_state *state cleanup(cvfs_state_free_p) = NULL;
    int r = cvfs_state_open(state_fd, &state);
    r = r < 0 ? log_error(r, "read the state of the mount") : cvfs_finish(state);
    return r < 0 ? DAEMON_FAILED : DAEMON_OK;
}

/* ---- serving, and the end ---- */

static void wait_for_leader(const struct serving *s)
{
    for (uint64_t until_ms = clock_ms() + RESUME_WAIT_MS; client_is_resuming(s->link.client) && clock_ms() < until_ms;)
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}

/* Serves the mount until it ends or is handed over. A daemon that has taken over a mount keeps serving even if it
 * cannot open its HTTP port. */
static int run(struct serving *s, bool resumed)
{
    int r = cvfs_link_start(&s->link);
    if (r < 0 && resumed)
        log_fatal(r, "start a thread");
    if (r < 0 || (daemon_http(s->d, s->o->http_listen, s->o->http_port) < 0 && !resumed))
        return DAEMON_FAILED;
    wait_for_leader(s);
    (void)supervisor_send(s->link.fd, SUPERVISOR_READY, 0, NULL, NULL, 0);
    log_info("curvine:%s is mounted at '%s'", s->path, s->point);
    int status = check_in_run(s->d, &(struct check_in_options){.role = RPC_FUSE,
                                                               .name = s->point,
                                                               .pid = s->state->session.pid,
                                                               .feature_level = META_FEATURE_LEVEL});
    /* A container is stopped so that another can take over its mount. So commit what was written and exit without
     * unmounting; retry if the commit fails. */
    while (!s->is_child && status == DAEMON_OK && (r = cvfs_link_leave(&s->link)) != -CV_STOPPING)
        log_warn(r, "commit what was written, retrying");
    return status;
}

static void end_mount(struct serving *s, struct cvfs_report *report)
{
    cvfs_link_stopping(&s->link);
    if (s->link.mount)
        cvfs_mount_detach(s->link.mount);
    if (s->link.fs) {
        cvfs_stop(s->link.fs);
        cvfs_report_stop(report);
        say_unsaved(s->link.client, s->path);
    }
    cvfs_link_stop(&s->link);
    cvfs_free(s->link.fs);
    cvfs_mount_free(s->link.mount);
    curvine_close(s->link.client);
}

static int serve(struct serving *s, struct supervisor_message *m)
{
    struct cvfs_report *report = NULL;
    bool resumed = m->type == SUPERVISOR_RESUME;
    int status = DAEMON_FAILED;
    if (resumed)
        resume(s, m);
    if (resumed || mount_anew(s, take_fd(m->fds[0])) == 0) {
        report = cvfs_report_start(s->link.fs, s->link.client, daemon_metrics(s->d), s->path,
                                   s->report_fd >= 0 ? s->report_fd : cvfs_report_listen());
        status = run(s, resumed);
    }
    end_mount(s, report);
    return status;
}

/* After the unmount, keeps retrying the last changes that no master has accepted. That may take a day, so the
 * supervisor is told to exit now. */
static void linger(const struct serving *s, int status)
{
    log_warn(0, "no master took the last changes: process %d keeps trying", (int)getpid());
    if (s->is_child) {
        (void)supervisor_send(s->link.fd, SUPERVISOR_LINGERS, status, NULL, NULL, 0);
        (void)setsid();
    }
    cvfs_finish(s->state);
}

/* Does what the supervisor's first message m requests. */
static int work(struct serving *s, struct supervisor_message *m, char **arguments)
{
    s->o = config_options(daemon_config(s->d), cvfs);
    cvfs_options_follow_host(daemon_config(s->d));
    s->path = arguments[0] + 1;
    s->point = arguments[1];
    s->link.daemon = s->d;
    int r = join_masters(&config_options(daemon_config(s->d), cluster)->masters, &s->masters);
    if (r == 0)
        r = open_keys(s->d);
    if (r == 0 && m->type == SUPERVISOR_CHECK) {
        r = check(s, m->fds[SUPERVISOR_STATE]);
        supervisor_message_fini(m);
        if (r == 0 && (r = supervisor_receive(s->link.fd, m)) < 0)
            log_error(0, "the daemon that serves the mount has not handed it over");
    }
    bool has_work = r == 0 && (m->type == SUPERVISOR_MOUNT || m->type == SUPERVISOR_RESUME);
    int status = has_work ? serve(s, m) : DAEMON_FAILED;
    daemon_free(take(s->d)); /* frees the daemon's HTTP port */
    if (s->state && (change_log_used(cvfs_state_log(s->state)) || change_log_used(cvfs_state_provisional(s->state))))
        linger(s, status);
    if (s->state)
        close_fd(s->state_fd);
    cvfs_state_free(s->state);
    buf_fini(&s->masters);
    return status;
}

static struct serving serving_by(int link_fd)
{
    return (struct serving){.report_fd = -1,
                            .link = {.fd = link_fd, .healthy = loops_are_running, .lock = PTHREAD_MUTEX_INITIALIZER}};
}

/* The main function of the daemon that the supervisor starts. A terminal or a service manager may signal both
 * processes, so the daemon ignores SIGTERM and SIGINT. The first signal still stops the daemon, since a blocked signal
 * stays pending even if it is ignored. Only the supervisor acts on a second signal. */
static int child_main(int argc, char **argv)
{
    struct serving s = serving_by(SUPERVISOR_LINK_FD);
    struct supervisor_message m cleanup(supervisor_message_fini);
    s.is_child = true;
    s.report_fd = fcntl(SUPERVISOR_REPORT_FD, F_SETFD, FD_CLOEXEC) < 0 ? -1 : SUPERVISOR_REPORT_FD;
    (void)fcntl(SUPERVISOR_LINK_FD, F_SETFD, FD_CLOEXEC);
    prctl(PR_SET_NAME, SUPERVISOR_DAEMON);
    log_set_name(program.name);
    signal(SIGTERM, SIG_IGN);
    signal(SIGINT, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);
    if (supervisor_receive(s.link.fd, &m) < 0) {
        log_error(0, SUPERVISOR_DAEMON " is started by cv-fuse");
        return DAEMON_USAGE;
    }
    /* Committing a dead mount's last changes must work even if the configuration is broken now. */
    if (m.type == SUPERVISOR_FINISH) {
        (void)setsid();
        return finish(m.fds[SUPERVISOR_STATE]);
    }
    int status = daemon_new(&program, argc, argv, &s.d);
    if (s.d)
        return work(&s, &m, daemon_arguments(s.d));
    if (m.type == SUPERVISOR_CHECK)
        (void)supervisor_send(s.link.fd, SUPERVISOR_CHECKED, -CV_CONFIG_BAD,
                              "the new daemon does not accept the configuration; see the mount's log", NULL, 0);
    return status;
}

/* Connects to the supervisor's socket, and retries. Containers of a pod start in any order. */
static int connect_supervisor(const char *socket)
{
    for (uint64_t until_ms = clock_ms() + CONNECT_WAIT_MS;;) {
        int fd = supervisor_connect(socket);
        if ((fd != -ENOENT && fd != -ECONNREFUSED) || clock_ms() > until_ms)
            return fd;
        nanosleep(&(struct timespec){.tv_nsec = 20 * NS_PER_MS}, NULL);
    }
}

/* The main function of `cv-fuse serve SOCKET`. Takes over *d. If the supervisor has a dead mount, this first commits
 * that mount's last changes, and then mounts anew. */
static int visitor_main(struct daemon **d, const char *socket, char **arguments)
{
    for (;;) {
        struct supervisor_message m cleanup(supervisor_message_fini) = {.fds = {-1, -1, -1}};
        int fd cleanup(closep) = connect_supervisor(socket);
        int r = fd < 0 ? fd : supervisor_send(fd, SUPERVISOR_HELLO, 0, NULL, NULL, 0);
        if (r == 0)
            r = supervisor_receive(fd, &m);
        if (r == 0 && m.type == SUPERVISOR_RESTARTED)
            r = m.value;
        if (r < 0) {
            log_error(r, fd < 0 ? "no supervisor answers at '%s'" : "the supervisor at '%s' takes no daemon now",
                      socket);
            return DAEMON_FAILED;
        }
        if (m.type != SUPERVISOR_FINISH) {
            struct serving s = serving_by(fd);
            s.d = take(*d);
            return work(&s, &m, arguments);
        }
        finish(m.fds[SUPERVISOR_STATE]);
    }
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[0], CVFS_PROBE_PROGRAM) == 0)
        _exit(cvfs_probe_main(argv[1]));
    if (argc == 1 && strcmp(argv[0], CVFS_MLOCK_PROGRAM) == 0)
        _exit(cvfs_mlock_main());
    crash_report_init("cv-fuse");
    descriptors_raise_limit(DESCRIPTORS_OF_MOUNT);
    page_cache_query_under_filter();
    heap_limit_arenas();
    heap_keep_free(4u << 20); /* keep freed memory, so that the buffers of small reads need no new pages */
    if (argc > 0 && strcmp(argv[0], SUPERVISOR_DAEMON) == 0)
        return child_main(argc, argv);
    if (argc > 2 && strcmp(argv[argc - 1], "-f") == 0 && cvfs_mount_given_fd(argv[argc - 2]) >= 0)
        argv[--argc] = NULL; /* ignore -f ("stay in the foreground"), which Apptainer passes to programs of libfuse */
    struct daemon *d cleanup(daemon_free_p) = NULL;
    int status = daemon_new(&program, argc, argv, &d);
    if (!d)
        return status;
    cvfs_options_follow_host(daemon_config(d));
    char **arguments = daemon_arguments(d);
    struct cvfs_supervisor_options o = {
        .options = config_options(daemon_config(d), cvfs), .argv = argv, .given_fd = -1};
    bool has_socket = arguments[0] && arguments[1];
    if (has_socket && strcmp(arguments[0], "supervise") == 0 && !arguments[2]) {
        o.socket = arguments[1];
        return cvfs_supervise(&o);
    }
    bool serves = has_socket && strcmp(arguments[0], "serve") == 0;
    status = check_arguments(serves ? arguments + 2 : arguments);
    if (status != DAEMON_OK)
        return status;
    o.given_fd = cvfs_mount_given_fd(arguments[serves ? 3 : 1]);
    if (o.given_fd >= 0 && serves) {
        fprintf(stderr, "cv-fuse: serve takes a directory; for /dev/fd/N leave out serve and its socket\n");
        return DAEMON_USAGE;
    }
    if (o.given_fd >= 0 &&
        (cvfs_mount_check_given(o.given_fd, o.options) < 0 || fcntl(o.given_fd, F_SETFD, FD_CLOEXEC) < 0))
        return DAEMON_USAGE;
    if (name_key_file(d) < 0 || (serves && open_keys(d) < 0))
        return DAEMON_FAILED;
    return serves ? visitor_main(&d, arguments[1], arguments + 2) : cvfs_supervise(&o);
}
