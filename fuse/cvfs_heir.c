/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/client_ask.h"
#include "fuse/cvfs_heir.h"

#define AGAIN_MS     100 /* before another shell is started */
#define AGAIN_MAX_MS 10000
#define TRY_MS       1000
#define DAY_MS       (24ull * 3600 * 1000)

/* The shell's descriptors. It has this program open, since an upgrade may replace the file. */
enum { LOG_FD = 3, PROGRAM_FD = 4, FREE_FD = 5 };
#define SCRIPT "read line || exec /proc/self/fd/4 " CVFS_HEIR_OPTION " \"$@\""

/* ---- in cv-fuse ---- */

/* A service manager sends SIGTERM to all that a dead service leaves, and waits for it. */
static void become_shell(int pipe_fd, int log_fd, const char *masters, const char *config)
{
    int from[] = {pipe_fd, open("/dev/null", O_WRONLY), log_fd, open("/proc/self/exe", O_RDONLY)};
    const int to[] = {STDIN_FILENO, STDOUT_FILENO, LOG_FD, PROGRAM_FD};
    signal(SIGTERM, SIG_IGN);
    setsid();
    for (size_t i = 0; i < array_size(from); i++)
        from[i] = fcntl(from[i], F_DUPFD, FREE_FD);
    for (size_t i = 0; i < array_size(from); i++)
        if (dup2(from[i], to[i]) < 0)
            _exit(1);
    closefrom(FREE_FD);
    execl("/bin/sh", "curvine-heir", "-c", SCRIPT, "curvine-heir", masters, config, NULL);
    _exit(1);
}

static int start_shell(struct cvfs_heir *h)
{
    int ends[2];
    if (access("/bin/sh", X_OK) < 0 || access("/proc/self/exe", R_OK) < 0 || pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    int reading cleanup(closep) = ends[0], writing cleanup(closep) = ends[1];
    pid_t pid = fork();
    if (pid == 0)
        become_shell(reading, h->log_fd, h->masters, h->config);
    if (pid < 0)
        return -errno;
    h->pid = pid;
    h->pipe_fd = take_fd(writing);
    return 0;
}

/* Returns false when the heir is being stopped. The pipe reports an error once its reader is gone. */
static bool wait_for_end(const struct cvfs_heir *h, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = h->stop_fd, .events = POLLIN}, {.fd = h->pipe_fd}};
    while (poll(fds, array_size(fds), timeout_ms) < 0 && errno == EINTR)
        ;
    return !fds[0].revents;
}

/* Shells that fail, or end at once, are started less and less often. */
static void *replace_the_dead(void *arg)
{
    struct cvfs_heir *h = arg;
    int pause_ms = AGAIN_MS;
    for (uint64_t since_ms = clock_ms(); wait_for_end(h, -1); since_ms = clock_ms()) {
        log_warn(0, "curvine-heir has ended: starting another one");
        h->pipe_fd = close_fd(h->pipe_fd);
        waitpid(h->pid, NULL, 0);
        if (clock_ms() > since_ms + AGAIN_MAX_MS)
            pause_ms = AGAIN_MS;
        for (; h->pipe_fd < 0; pause_ms = min(2 * pause_ms, AGAIN_MAX_MS)) {
            if (!wait_for_end(h, pause_ms))
                return NULL;
            int r = start_shell(h);
            if (r < 0)
                log_warn(r, "start curvine-heir, retrying");
        }
    }
    return NULL;
}

static int map_log(struct cvfs_heir *h)
{
    h->log_fd = memfd_create("cv-fuse-log", MFD_CLOEXEC);
    if (h->log_fd < 0 || ftruncate(h->log_fd, (off_t)own_log_size()) < 0)
        return -errno;
    struct own_log *log = mmap(NULL, own_log_size(), PROT_READ | PROT_WRITE, MAP_SHARED, h->log_fd, 0);
    if (log == MAP_FAILED)
        return -errno;
    own_log_init(h->log = log);
    return 0;
}

static void dismiss(struct cvfs_heir *h)
{
    if (h->pipe_fd >= 0 && write(h->pipe_fd, "\n", 1) == 1)
        waitpid(h->pid, NULL, 0);
}

static void heir_fini(struct cvfs_heir *h)
{
    close_fd(h->pipe_fd);
    close_fd(h->stop_fd);
    close_fd(h->log_fd);
    if (h->log)
        munmap(take(h->log), own_log_size());
    free(h->masters);
}

int cvfs_heir_start(struct cvfs_heir *h, const char *masters, const char *config)
{
    *h = (struct cvfs_heir){.masters = strdup(masters), .config = config ? config : "/", .pipe_fd = -1, .log_fd = -1};
    h->stop_fd = eventfd(0, EFD_CLOEXEC);
    int r = h->stop_fd < 0 ? -errno : h->masters ? map_log(h) : -ENOMEM;
    if (r == 0)
        r = start_shell(h);
    if (r == 0)
        r = -pthread_create(&h->thread, NULL, replace_the_dead, h);
    if (r == 0) {
        pthread_setname_np(h->thread, "heir");
        return 0;
    }
    dismiss(h);
    heir_fini(h);
    return r;
}

void cvfs_heir_stop(struct cvfs_heir *h)
{
    if (!h->log)
        return;
    eventfd_write(h->stop_fd, 1);
    pthread_join(h->thread, NULL);
    if (!own_log_used(h->log))
        dismiss(h);
    else if (h->pipe_fd >= 0 || start_shell(h) == 0)
        log_warn(0, "no master took the last changes: process %d keeps trying", h->pid);
    else
        log_error(-CV_CHANGES_LOST, "no master took the last changes, and no heir can be started");
    heir_fini(h);
}

/* ---- the heir ---- */

/* Returns 1 when the session has ended. */
static int tell_some(struct curvine *cv, struct own_log *log, uint64_t *told)
{
    struct buf list cleanup(buf_fini) = {0}, body cleanup(buf_fini) = {0};
    struct msg_changes m = {
        .head = {.uid = geteuid(), .gid = getegid()}, .session = log->session, .last = !own_log_used(log)};
    struct msg_changes_answer a;
    int r = own_log_oldest(log, &list, &m.changes);
    if (r == 0)
        r = client_ask(cv, MSG_changes, msg_changes_desc(), &m, 0, &body);
    if (r == 0)
        r = msg_changes_answer_decode(body.p, body.n, &a);
    if (r < 0)
        return r;
    *told += own_log_drop(log, a.done);
    return a.ended != 0;
}

/* Without changes to tell, one try is enough: the session also ends by itself. */
static uint64_t tell_all(struct own_log *log, const char *masters, const char *config)
{
    const struct curvine_options options = {
        .masters = masters, .timeout_ms = TRY_MS, .program = "cv-fuse heir", .config = config};
    struct curvine *cv = NULL;
    uint64_t told = 0, until_ms = clock_ms() + DAY_MS;
    for (int r = 0; r != 1;) {
        r = cv ? tell_some(cv, log, &told) : curvine_open(&options, &cv);
        if (r < 0 && (!own_log_used(log) || clock_ms() > until_ms || access(config, F_OK) < 0))
            break;
        if (r < 0 && r != -CV_DEADLINE && r != -CV_UNREACHABLE)
            sleep(1);
    }
    curvine_close(cv);
    return told;
}

int cvfs_heir_main(const char *masters, const char *config)
{
    struct stat st;
    prctl(PR_SET_NAME, "curvine-heir");
    bool sized = fstat(LOG_FD, &st) == 0 && (size_t)st.st_size == own_log_size();
    struct own_log *log =
        sized ? mmap(NULL, own_log_size(), PROT_READ | PROT_WRITE, MAP_SHARED, LOG_FD, 0) : MAP_FAILED;
    if (log == MAP_FAILED) {
        log_error(-EINVAL, CVFS_HEIR_OPTION " is for cv-fuse itself");
        return EXIT_FAILURE;
    }
    uint64_t told = log->session ? tell_all(log, masters, config) : 0, lost = own_log_drop(log, UINT64_MAX);
    if (lost)
        log_error(-CV_CHANGES_LOST, "cv-fuse has left %llu changes", (unsigned long long)lost);
    else if (told)
        log_info("cv-fuse has left %llu changes: the cluster has them now", (unsigned long long)told);
    return lost ? EXIT_FAILURE : EXIT_SUCCESS;
}
