/* SPDX-License-Identifier: Apache-2.0 */
/* Turns SIGBUS into an error: see cvfs_mapped.h. */
#include "fuse/cvfs_mapped.h"

#include <errno.h>
#include <setjmp.h>
#include <signal.h>

#include "base/os/crash.h"

/* Where this thread continues after a SIGBUS; NULL: it is reading no mapping. */
static _Thread_local sigjmp_buf *volatile way_out;

static void on_bus(int number, siginfo_t *info, void *context)
{
    if (way_out)
        siglongjmp(*way_out, 1);
    crash_report(info);
    signal(number, SIG_DFL); /* the same instruction runs again, and ends the process */
}

int cvfs_mapped_start(void)
{
    /* SA_NODEFER: the jump need not restore a mask. */
    struct sigaction action = {.sa_sigaction = on_bus, .sa_flags = SA_SIGINFO | SA_NODEFER};
    return sigaction(SIGBUS, &action, NULL) < 0 ? -errno : 0;
}

int cvfs_mapped_try(int (*read)(const void *arg), const void *arg)
{
    sigjmp_buf here;
    if (sigsetjmp(here, 0)) {
        way_out = NULL;
        return -EIO;
    }
    way_out = &here;
    const int r = read(arg);
    way_out = NULL;
    return r;
}
