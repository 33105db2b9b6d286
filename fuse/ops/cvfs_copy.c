/* SPDX-License-Identifier: Apache-2.0 */
/* Copies pieces of a worker's files, and turns SIGBUS into an error: see cvfs_copy.h. */
#include "fuse/ops/cvfs_copy.h"

#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "base/os/crash.h"
#include "base/disk/hole.h"

/* Where this thread continues after a SIGBUS; NULL: it is reading no mapping. */
static _Thread_local sigjmp_buf *volatile way_out;

static void on_bus(int number, siginfo_t *info, void *context)
{
    if (way_out)
        siglongjmp(*way_out, 1);
    crash_report(info);
    signal(number, SIG_DFL); /* the same instruction runs again, and ends the process */
}

int cvfs_copy_start(void)
{
    /* SA_NODEFER: the jump need not restore a mask. */
    struct sigaction action = {.sa_sigaction = on_bus, .sa_flags = SA_SIGINFO | SA_NODEFER};
    return sigaction(SIGBUS, &action, NULL) < 0 ? -errno : 0;
}

int cvfs_copy(void *to, const struct curvine_piece *p)
{
    if (p->fd >= 0)
        return pread(p->fd, to, p->n, (off_t)p->fd_offset) == (ssize_t)p->n &&
                       !hole_was_read(p->fd, p->fd_offset, to, p->n)
                   ? 0
                   : -EIO;
    if (p->p)
        memcpy(to, p->p, p->n);
    else
        memset(to, 0, p->n);
    return 0;
}

bool cvfs_copy_finds_hole(const struct curvine_piece *p)
{
    sigjmp_buf here;
    if (sigsetjmp(here, 0)) {
        way_out = NULL;
        return true;
    }
    way_out = &here;
    bool found = hole_was_read(p->fd, p->fd_offset, p->p, p->n);
    way_out = NULL;
    return found;
}
