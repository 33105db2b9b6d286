/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, stops and inspects other processes of this host (process.h). */
#include "cli/host/process.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/file.h"
#include "base/old_glibc.h"
#include "base/printable.h"
#include "conf/program.h"

#define ENVIRONMENT_MAX (4u << 20)
#define LOG_TAIL_LINES  12
#define CMDLINE_BYTES   (8u << 20) /* more than the arguments that execve(2) accepts */

int process_run(const char *const *argv)
{
    char path[4096], output[2048];
    int out[2];
    program_path(argv[0], path, sizeof(path));
    if (pipe2(out, O_CLOEXEC) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid == 0) {
        dup2(out[1], STDOUT_FILENO);
        dup2(out[1], STDERR_FILENO);
        descriptors_restore_limit();
        execvp(path, (char *const *)(uintptr_t)argv);
        print_text(stderr, "%s: %s\n", path, strerror(errno));
        _exit(127);
    }
    close(out[1]);
    size_t n = 0;
    for (ssize_t got; pid > 0 && (got = read(out[0], output + n, sizeof(output) - n)) > 0;)
        n += (size_t)got == sizeof(output) - n ? 0 : (size_t)got; /* only the start of the output is kept */
    close(out[0]);
    int status;
    if (pid < 0 || waitpid(pid, &status, 0) < 0)
        return -ECHILD;
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
        return 0;
    fwrite(output, 1, n, stderr); /* raw: the tool has escaped its own message */
    return -ECHILD;
}

/* Opens an abstract socket for the child's sd_notify(3) messages. */
static int notify_open(char name[64])
{
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    int n = snprintf(name, 64, "@curvine-local-%d-%llx", (int)getpid(), (unsigned long long)clock_ns());
    memcpy(a.sun_path + 1, name + 1, (size_t)n - 1);
    if (fd >= 0 && bind(fd, (struct sockaddr *)&a, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + (size_t)n)) < 0)
        fd = close_fd(fd);
    return fd;
}

static pid_t launch(const char *const *argv, const char *log, bool new_session, const char *notify)
{
    char path[4096];
    program_path(argv[0], path, sizeof(path));
    pid_t pid = fork();
    if (pid != 0)
        return pid;
    if (new_session)
        setsid();
    if (getenv(PROGRAM_OWNER))
        prctl(PR_SET_PDEATHSIG, SIGTERM);
    int null = open("/dev/null", O_RDONLY), out = open(log, O_WRONLY | O_CREAT | O_APPEND, 0600);
    dup2(null, STDIN_FILENO);
    dup2(out, STDOUT_FILENO);
    dup2(out, STDERR_FILENO);
    closefrom(3);
    setenv("NOTIFY_SOCKET", notify, 1);
    unsetenv("JOURNAL_STREAM");
    signal(SIGPIPE, SIG_DFL);
    descriptors_restore_limit();
    if (chdir("/") == 0)
        execvp(path, (char *const *)(uintptr_t)argv);
    print_text(stderr, "%s: %s\n", path, strerror(errno));
    _exit(127);
}

static off_t log_size(const char *log)
{
    int fd cleanup(closep) = open(log, O_RDONLY | O_CLOEXEC);
    return fd < 0 ? 0 : lseek(fd, 0, SEEK_END);
}

/* Prints the last lines of a log after `from`, indented, on stderr. */
static void show_log(const char *log, off_t from)
{
    char text[8192];
    int fd cleanup(closep) = open(log, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    from = max(from, lseek(fd, 0, SEEK_END) - (off_t)sizeof(text) + 1);
    ssize_t n = pread(fd, text, sizeof(text) - 1, from);
    if (n <= 0)
        return;
    text[n] = '\0';
    const char *p = text + n - 1;
    for (int lines = 0; p > text && lines < LOG_TAIL_LINES; p--)
        lines += p[-1] == '\n';
    print_text(stderr, "%s:\n", log);
    for (char *rest = (char *)(uintptr_t)(p > text ? p + 1 : p), *line; (line = strsep(&rest, "\n")) && *line;)
        print_text(stderr, "    %s\n", line);
}

void process_show_log(const char *log)
{
    show_log(log, 0);
}

/* Returns 1 if the daemon is ready, 0 if not yet, or a negative code if it has ended. */
static int poll_ready(int notify_fd, pid_t pid)
{
    char message[1024];
    struct pollfd p = {.fd = notify_fd, .events = POLLIN};
    poll(&p, 1, 20);
    for (ssize_t n; (n = recv(notify_fd, message, sizeof(message) - 1, MSG_DONTWAIT)) > 0;) {
        message[n] = '\0';
        if (strncmp(message, "READY=1", 7) == 0 || strstr(message, "\nREADY=1"))
            return 1;
    }
    int status;
    return waitpid(pid, &status, WNOHANG) == pid ? -ECHILD : 0;
}

int process_start(const char *const *argv, const char *log, bool new_session, uint64_t deadline_ns, pid_t *ret)
{
    char name[64];
    int fd cleanup(closep) = notify_open(name);
    off_t from = log_size(log);
    pid_t pid = fd < 0 ? -1 : launch(argv, log, new_session, name);
    if (pid < 0)
        return -errno;
    int r = 0;
    while (r == 0 && clock_ns() < deadline_ns)
        r = poll_ready(fd, pid);
    if (r != 1)
        show_log(log, from);
    else
        *ret = pid;
    return r == 1 ? 0 : r ? r : -CV_DEADLINE;
}

/* Polls /proc/PID/exe until the process has ended. That link is gone even for a zombie. This is the fallback where a
 * seccomp filter refuses pidfd_open(). */
static int poll_for_end(pid_t pid, uint64_t deadline_ns)
{
    char path[64], program[1];
    snprintf(path, sizeof(path), "/proc/%d/exe", (int)pid);
    while (readlink(path, program, sizeof(program)) >= 0 || errno != ENOENT) {
        if (clock_ns() >= deadline_ns)
            return -CV_DEADLINE;
        usleep(10000);
    }
    waitpid(pid, NULL, 0);
    return 0;
}

/* Waits on a pidfd, and reaps a child of ours so that it does not stay a zombie. */
int process_wait(pid_t pid, uint64_t deadline_ns)
{
    int fd cleanup(closep) = (int)syscall(SYS_pidfd_open, pid, 0);
    if (fd < 0)
        return errno == ESRCH ? 0 : poll_for_end(pid, deadline_ns);
    struct pollfd p = {.fd = fd, .events = POLLIN};
    uint64_t now = clock_ns();
    int timeout = deadline_ns > now ? (int)((deadline_ns - now) / NS_PER_MS) : 0;
    int n = poll(&p, 1, timeout);
    if (n > 0)
        waitpid(pid, NULL, WNOHANG);
    return n < 0 ? -errno : n == 0 ? -CV_DEADLINE : 0;
}

int process_stop(pid_t pid, uint64_t deadline_ns)
{
    if (kill(pid, SIGTERM) < 0)
        return errno == ESRCH ? 0 : -errno;
    return process_wait(pid, deadline_ns);
}

/* Returns a numeric field of /proc/PID/stat, or 0. */
static uint64_t stat_field(pid_t pid, int number)
{
    char path[64], text[1024];
    unsigned long long value = 0;
    snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, text, sizeof(text) - 1);
    text[max(n, (ssize_t)0)] = '\0';
    const char *p = strrchr(text, ')'); /* skip the name (field 2 of 52), which may contain blanks */
    for (int field = 2; p && field < number; field++)
        p = strchr(p + 1, ' ');
    return p && sscanf(p, "%llu", &value) == 1 ? value : 0;
}

bool process_is_program(pid_t pid, const char *program)
{
    char path[64], name[64] = "";
    snprintf(path, sizeof(path), "/proc/%d/comm", (int)pid);
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    if (pid <= 0 || fd < 0 || read(fd, name, sizeof(name) - 1) <= 0)
        return false;
    name[strcspn(name, "\n")] = '\0';
    return strcmp(name, program) == 0;
}

uint64_t process_started(pid_t pid)
{
    return stat_field(pid, 22);
}

static int each_of (pid_t pid, int (*each)(pid_t, const char *const *, void *), void *arg)
{
    char path[64];
    struct buf text cleanup(buf_fini) = {};
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
    if (file_read_whole(path, CMDLINE_BYTES, &text) < 0 || !text.n)
        return true; /* the process is gone, or is a thread of the kernel */
    const char **argv cleanup(freep) = calloc(text.n + 1, sizeof(*argv));
    for (size_t at = 0, n = 0; argv && at < text.n; at += strlen(argv[n++]) + 1)
        argv[n] = (const char *)text.p + at;
    return !argv || each(pid, argv, arg);
}

/* Checks the flag PF_FORKNOEXEC first, and then reads the arguments, even if the caller has read them before. The
 * kernel clears that flag only after exec has replaced the parent's arguments. */
bool process_has_executed(pid_t pid, const char *argv0)
{
    const uint64_t forked_without_exec = 0x40; /* PF_FORKNOEXEC */
    char path[64];
    struct buf text cleanup(buf_fini) = {};
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
    return !(stat_field(pid, 9) & forked_without_exec) && file_read_whole(path, CMDLINE_BYTES, &text) >= 0 && text.n &&
           strcmp((const char *)text.p, argv0) == 0;
}

void process_each(int (*each)(pid_t pid, const char *const *argv, void *arg), void *arg)
{
    DIR *d = opendir("/proc");
    bool more = d != NULL;
    for (struct dirent *e; more && (e = readdir(d));)
        if (isdigit((unsigned char)e->d_name[0]))
            more = each_of ((pid_t)strtol(e->d_name, NULL, 10), each, arg);
    if (d)
        closedir(d);
}

bool process_shares_variables(pid_t pid, const char *const *names)
{
    struct buf all cleanup(buf_fini) = {};
    char path[64];
    snprintf(path, sizeof(path), "/proc/%d/environ", (int)pid);
    if (file_read_whole(path, ENVIRONMENT_MAX, &all) < 0)
        return false;
    for (; *names; names++) {
        const size_t n = strlen(*names);
        const char *value = "";
        for (const char *p = (const char *)all.p; p < (const char *)all.p + all.n; p += strlen(p) + 1)
            if (strncmp(p, *names, n) == 0 && p[n] == '=')
                value = p + n + 1;
        if (strcmp(value, getenv(*names) ?: "") != 0)
            return false;
    }
    return true;
}
