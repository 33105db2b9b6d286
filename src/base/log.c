/* SPDX-License-Identifier: Apache-2.0 */
/* Writes log lines to stderr, journald or a sink (log.h). */
#include "base/log.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/printable.h"

static _Atomic int current_level = LOG_LEVEL_INFO; /* any thread may change the level */
static const char *program_name = "cv";
static void (*_Atomic current_tap)(enum log_level level, int r, const char *text, size_t n);
static void (*_Atomic current_sink)(enum log_level level, const char *line);

static const struct {
    const char *name, *colour;
    int priority; /* syslog number, read by journald */
} levels[] = {
    [LOG_LEVEL_ERROR] = {"error", "\033[31m", 3},
    [LOG_LEVEL_WARN] = {"warn", "\033[33m", 4},
    [LOG_LEVEL_INFO] = {"info", "", 6},
    [LOG_LEVEL_DEBUG] = {"debug", "\033[2m", 7},
};

void log_set_level(enum log_level level)
{
    atomic_store_explicit(&current_level, level, memory_order_relaxed);
}

enum log_level log_get_level(void)
{
    return (enum log_level)atomic_load_explicit(&current_level, memory_order_relaxed);
}

void log_set_name(const char *name)
{
    program_name = name;
}

void log_set_tap(void (*tap)(enum log_level level, int r, const char *text, size_t n))
{
    current_tap = tap;
}

void log_set_sink(void (*sink)(enum log_level level, const char *line))
{
    current_sink = sink;
}

enum style { STYLE_UNKNOWN = -1, STYLE_PLAIN, STYLE_TERMINAL, STYLE_JOURNALD };

/* Returns whether stderr goes to journald. JOURNAL_STREAM names the stream by device and inode. These are compared,
 * because a child whose stderr is a file inherits the variable too. */
static bool stderr_is_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    unsigned long long device, inode;
    struct stat st;
    return stream && sscanf(stream, "%llu:%llu", &device, &inode) == 2 && fstat(STDERR_FILENO, &st) == 0 &&
           st.st_dev == device && st.st_ino == inode;
}

/* Returns the style of log lines, which is determined only once, because the stderr of a daemon does not change. */
static enum style line_style(void)
{
    static _Atomic int style = STYLE_UNKNOWN;
    int s = atomic_load_explicit(&style, memory_order_relaxed);
    if (s == STYLE_UNKNOWN) {
        s = stderr_is_journal()                            ? STYLE_JOURNALD
            : isatty(STDERR_FILENO) && !getenv("NO_COLOR") ? STYLE_TERMINAL
                                                           : STYLE_PLAIN;
        atomic_store_explicit(&style, s, memory_order_relaxed);
    }
    return (enum style)s;
}

/* Sends a line to journald with searchable fields (journalctl CURVINE_ERROR=CV_LOCKED), by its native protocol
 * (systemd.io/JOURNAL_NATIVE_PROTOCOL). Returns false if that fails, and the caller then uses stderr. */
static bool send_to_journal(enum log_level level, int r, const char *line, size_t n)
{
    static _Atomic int fd = -1;
    int s = atomic_load(&fd);
    if (s < 0) {
        s = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        int none = -1;
        if (s >= 0 && !atomic_compare_exchange_strong(&fd, &none, s)) {
            close(s); /* another thread has opened the socket first */
            s = none;
        }
    }
    char fields[256], thread[16] = "";
    (void)prctl(PR_GET_NAME, thread);
    int m = snprintf(fields, sizeof(fields),
                     "PRIORITY=%d\nSYSLOG_IDENTIFIER=%s\nTID=%ld\nCURVINE_THREAD=%s\n%s%s%sMESSAGE=",
                     levels[level].priority, program_name, (long)syscall(SYS_gettid), thread, r ? "CURVINE_ERROR=" : "",
                     r ? cv_error_name(r) : "", r ? "\n" : "");
    struct sockaddr_un to = {.sun_family = AF_UNIX, .sun_path = "/run/systemd/journal/socket"};
    struct iovec parts[] = {{fields, (size_t)m}, {(void *)(uintptr_t)line, n}};
    struct msghdr message = {.msg_name = &to, .msg_namelen = sizeof(to), .msg_iov = parts, .msg_iovlen = 2};
    return s >= 0 && m < (int)sizeof(fields) && sendmsg(s, &message, MSG_NOSIGNAL) >= 0;
}

static int line_prefix(char *line, size_t size, enum log_level level, enum style s)
{
    if (s == STYLE_JOURNALD)
        return snprintf(line, size, "<%d>", levels[level].priority);

    struct timespec now;
    struct tm tm;
    clock_gettime(CLOCK_REALTIME, &now);
    localtime_r(&now.tv_sec, &tm);
    char when[32];
    strftime(when, sizeof(when), "%F %T", &tm);
    return snprintf(line, size, "%s.%06ld %s[%ld] %s%s%s: ", when, now.tv_nsec / 1000, program_name,
                    (long)syscall(SYS_gettid), s == STYLE_TERMINAL ? levels[level].colour : "", levels[level].name,
                    s == STYLE_TERMINAL && *levels[level].colour ? "\033[0m" : "");
}

static void emit(enum log_level level, int r, const char *format, va_list args)
{
    char line[2048], raw[sizeof(line)];
    size_t size = sizeof(line) - 1; /* leave a byte for the newline */
    int saved_errno = errno;
    enum style s = line_style();
    const size_t prefix = (size_t)line_prefix(line, size, level, s);
    int m = vsnprintf(raw, size, format, args);
    size_t n = min((size_t)max(m, 0), size - 1);
    if (r) {
        m = snprintf(raw + n, size - n, ": %s (%s)", cv_error_text(r), cv_error_name(r));
        n = min(n + (size_t)max(m, 0), size - 1);
    }
    for (size_t i = 0; i < n; i++) /* replace control characters, so that a file's name cannot split the line */
        if (raw[i] == '\n')
            raw[i] = ' ';
    n = prefix + printable_copy((struct text){raw, (uint32_t)n}, line + prefix, size - prefix);
    if (level <= LOG_LEVEL_WARN && current_tap)
        (*current_tap)(level, r, line + prefix, n - prefix);
    void (*sink)(enum log_level, const char *) = current_sink;
    if (sink) {
        sink(level, line + prefix);
        errno = saved_errno;
        return;
    }
    line[n++] = '\n';
    if (s == STYLE_JOURNALD && send_to_journal(level, r, line + prefix, n - prefix)) {
        errno = saved_errno;
        return;
    }
    ssize_t written = write(STDERR_FILENO, line, n); /* a single write, so that the lines of threads do not mix */
    (void)written;
    errno = saved_errno;
}

int log_line(enum log_level level, int r, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    emit(level, r, format, args);
    va_end(args);
    return r;
}

_Noreturn void log_fatal(int r, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    emit(LOG_LEVEL_ERROR, r, format, args);
    va_end(args);
    if (r == -EIO || r == -ENOSPC || r == -EROFS || r == -EDQUOT)
        signal(SIGABRT,
               SIG_DFL); /* a failed disk is no crash: skip the report of crash.h, so that our error is the last line */
    abort();
}
