/* SPDX-License-Identifier: Apache-2.0 */
/* The signal handlers that report a crash (crash.h). */
#include "base/os/crash.h"

#include <execinfo.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/cleanup.h"

#define FRAMES_MAX 32

static const char *program_name, *test_log;

static struct {
    int number;
    const char *said;
    struct sigaction before; /* the previous handler: the default, or a sanitizer's */
} signals[] = {
    {SIGSEGV, " crashed: SIGSEGV\n"}, {SIGBUS, " crashed: SIGBUS\n"}, {SIGABRT, " crashed: SIGABRT\n"},
    {SIGILL, " crashed: SIGILL\n"},   {SIGFPE, " crashed: SIGFPE\n"}, {SIGTRAP, " crashed: SIGTRAP\n"},
};

static size_t index_of(int number)
{
    size_t i = 0;
    while (i + 1 < array_size(signals) && signals[i].number != number)
        i++;
    return i;
}

static void write_crash_line(int fd, const char *said)
{
    const struct iovec line[] = {{(void *)program_name, strlen(program_name)}, {(void *)said, strlen(said)}};
    ssize_t written = writev(fd, line, array_size(line));
    (void)written;
}

static bool was_sent(const siginfo_t *info)
{
    return info->si_code <= SI_USER;
}

void crash_report(const siginfo_t *info)
{
    if (!program_name || (was_sent(info) && info->si_pid != getpid()))
        return;
    const char *said = signals[index_of(info->si_signo)].said;
    int fd = test_log ? open(test_log, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (fd >= 0) {
        write_crash_line(fd, said);
        close(fd);
    }
    void *frames[FRAMES_MAX];
    write_crash_line(STDERR_FILENO, said);
    backtrace_symbols_fd(frames, backtrace(frames, FRAMES_MAX), STDERR_FILENO);
}

/* Restores the previous handler, and reports the crash. On return the faulting instruction runs again, so that handler
 * and the core dump see the real place of the fault. */
static void on_signal(int number, siginfo_t *info, void *context)
{
    (void)sigaction(number, &signals[index_of(number)].before, NULL);
    crash_report(info);
    if (was_sent(info) || number == SIGTRAP)
        raise(number);
}

void crash_report_init(const char *program)
{
    if (program_name)
        return;
    program_name = program;
    test_log = secure_getenv("CV_TEST_CRASH_LOG");
    void *frame;
    (void)backtrace(&frame, 1); /* load backtrace()'s library now, since a signal handler must not do that */
    const struct sigaction action = {.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    for (size_t i = 0; i < array_size(signals); i++)
        (void)sigaction(signals[i].number, &action, &signals[i].before);
}

void crash_dump_no_memory(void)
{
    const char *wanted = getenv("CURVINE_CORE_DUMPS");
    int fd = wanted && strcmp(wanted, "full") == 0 ? -1 : open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    ssize_t n = write(fd, "0", 1);
    (void)n; /* ignore a failure to set the filter, since our systemd units allow no core dumps at all */
    close(fd);
}
