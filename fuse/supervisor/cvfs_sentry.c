/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the watchdog process (sentry) that aborts the kernel's connection if a killed supervisor cannot end:
 * see cvfs_sentry.h. */
#include "fuse/supervisor/cvfs_sentry.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/old_glibc.h"

#define NAME      "cv-sentry"
#define ENDING_MS 1000 /* the time that the supervisor's other threads get to end */

enum { PIPE_FD, ABORT_FD, FREE_FD }; /* the descriptor numbers in the sentry process */

/* The state that the supervisor and its sentry process share in memory. */
struct cvfs_sentry {
    pthread_mutex_t alive;
    int pipe_fd; /* the supervisor's end of the pipe, which closes with its last thread */
};

static _Noreturn void watch(struct cvfs_sentry *s)
{
    struct pollfd ended = {.fd = PIPE_FD};
    char locked;
    if (TEMP_FAILURE_RETRY(read(PIPE_FD, &locked, 1)) != 1)
        _exit(0);
    const bool hangs = pthread_mutex_lock(&s->alive) == EOWNERDEAD && poll(&ended, 1, ENDING_MS) != 1;
    _exit(hangs && write(ABORT_FD, "1", 1) < 0 ? errno : 0);
}

/* Overwrites the sentry's command line, since cv and scripts find the supervisor by that. The words of argv lie one
 * after the other. */
static void change_name(char **argv)
{
    size_t n = 0;
    for (char **word = argv; *word; word++)
        n += strlen(*word) + 1;
    memset(program_invocation_name, 0, n);
    memcpy(program_invocation_name, NAME, min(strlen(NAME), n - 1));
    prctl(PR_SET_NAME, NAME);
}

/* Starts the sentry in a session of its own, by a second fork. This runs after fork(2) in a process with threads, and
 * exits with an errno. */
static _Noreturn void detach(struct cvfs_sentry *s, int pipe_fd, int abort_fd, char **argv)
{
    change_name(argv);
    abort_fd = fcntl(abort_fd, F_DUPFD, FREE_FD);
    if (dup2(pipe_fd, PIPE_FD) < 0 || dup2(abort_fd, ABORT_FD) < 0 || setsid() < 0 || chdir("/") < 0)
        _exit(errno);
    closefrom(FREE_FD);
    const pid_t pid = fork();
    if (pid == 0)
        watch(s);
    _exit(pid < 0 ? errno : 0);
}

/* Forks the sentry, the watchdog process that waits for the mutex s->alive. We lock that mutex after the fork, or the
 * thread sanitizer would take the sentry for its owner. Then a byte on the pipe tells the sentry to begin. */
static int start(struct cvfs_sentry *s, int abort_fd, char **argv)
{
    int ends[2], status;
    if (pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    int theirs cleanup(closep) = ends[0];
    s->pipe_fd = ends[1];
    const pid_t pid = fork();
    if (pid == 0)
        detach(s, theirs, abort_fd, argv);
    if (pid < 0 || TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0)
        return -errno;
    if (status)
        return WIFEXITED(status) ? -WEXITSTATUS(status) : -ECHILD;
    const int r = pthread_mutex_lock(&s->alive);
    return r ? -r : write(s->pipe_fd, "", 1) < 0 ? -errno : 0;
}

static int init_robust(pthread_mutex_t *mutex)
{
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    int r = pthread_mutex_init(mutex, &kind);
    pthread_mutexattr_destroy(&kind);
    return -r;
}

int cvfs_sentry_new(int abort_fd, char **argv, struct cvfs_sentry **ret)
{
    struct cvfs_sentry *s = mmap(NULL, sizeof(*s), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (s == MAP_FAILED)
        return -errno;
    s->pipe_fd = -1;
    int r = init_robust(&s->alive);
    if (r < 0) {
        munmap(s, sizeof(*s));
        return r;
    }
    r = start(s, abort_fd, argv);
    if (r < 0)
        cvfs_sentry_free(s);
    else
        *ret = s;
    return r;
}

struct cvfs_sentry *cvfs_sentry_free(struct cvfs_sentry *s)
{
    if (!s)
        return NULL;
    close_fd(s->pipe_fd);
    (void)pthread_mutex_unlock(&s->alive); /* fails harmlessly with EPERM if the sentry never started */
    munmap(s, sizeof(*s));
    return NULL;
}
