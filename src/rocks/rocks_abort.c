/* SPDX-License-Identifier: Apache-2.0 */
/* The SIGABRT handler that explains an abort inside RocksDB (rocks_abort.h). */
#include "rocks/rocks_abort.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/os/crash.h"

#define FRAMES_MAX 16

static char explanation[1024]; /* written before the handler is set */

/* Returns whether this is a thread of RocksDB, or one of ours that is inside a call to it. dladdr() is not
 * async-signal-safe, but it allocates nothing. */
static bool is_inside_rocksdb(void)
{
    char thread[16] = "";
    void *frames[FRAMES_MAX];
    Dl_info place;
    (void)prctl(PR_GET_NAME, thread);
    if (strncmp(thread, "rocksdb:", strlen("rocksdb:")) == 0)
        return true;
    for (int n = backtrace(frames, FRAMES_MAX); n-- > 0;)
        if (dladdr(frames[n], &place) && strstr(place.dli_fname, "librocksdb"))
            return true;
    return false;
}

static void on_abort(int number, siginfo_t *info, void *context)
{
    if (is_inside_rocksdb()) {
        ssize_t written = write(STDERR_FILENO, explanation, strlen(explanation));
        (void)written;
    } else {
        crash_report(info);
    }
    raise(number); /* raise it again, since a signal from systemd's watchdog does not repeat by itself */
}

void rocks_abort_explain(const char *database, const char *dir, const char *advice)
{
    snprintf(explanation, sizeof(explanation),
             "error: RocksDB ended the process, in a thread that writes %s in %.300s: most likely its "
             "disk fails, or is full (dmesg, df); %s\n",
             database, dir, advice);
    void *frame;
    (void)backtrace(&frame, 1); /* load backtrace()'s library now, since a signal handler must not do that */
    struct sigaction a = {.sa_sigaction = on_abort, .sa_flags = SA_SIGINFO | SA_RESETHAND};
    (void)sigaction(SIGABRT, &a, NULL);
}
