/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the pages of passthrough files in memory. The kernel reads such a file without us, so a page that came from the
 * disk again would reach the program unchecked. A file is therefore passed through only if the worker has verified all
 * its pages in the page cache, and they are locked there (mlock(2)) for as long as a program can read them.
 *
 * Neither a dead worker nor a restart of the daemon may end a lock. So a process of its own, cv-mlock, holds the locks.
 * Each daemon starts one when it first needs it. The process ends when its daemon has gone and no file is in use.
 *
 *      cvfs_mlock.c          the daemon's side: starts the process, and sends it files
 *      cvfs_mlock_process.c  the process: locks and unlocks
 *      cvfs_mlock_users.c    which files do programs still use?
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/thread_pool.h"

#define CVFS_MLOCK_PROGRAM "cv-mlock"
/* A file stays locked for at least this long after a call, even if no handle uses it. */
#define CVFS_MLOCK_HOLD_MS 4000

enum { CVFS_MLOCK_SOCKET, CVFS_MLOCK_STATE, CVFS_MLOCK_FDS }; /* the descriptors that the process begins with */

/* The packet that requests a lock. The worker's file comes with it. */
struct cvfs_mlock_order {
    uint64_t inode, bytes;
    uint64_t opener;       /* the thread that opens the file; 0: it is outside our pid namespace */
    uint64_t device;       /* the mount's st_dev */
    uint64_t worker_bytes; /* the memory of the worker, to whose cgroup the pages are charged */
};

struct cvfs_mlock_response {
    int64_t result; /* see cvfs_mlock_call */
    uint64_t took_ns;
};

struct cvfs_mlock {
    struct thread_pool pool; /* one thread, which owns `fd` */
    int state_fd;            /* the mount's state file; borrowed */
    int fd;                  /* the socket to the process; -1: none runs */
    bool has_pool;
    _Atomic bool has_logged; /* the log has named one file that could not be locked */
};

struct cvfs_mlock_call {
    struct cvfs_mlock_order order;
    int fd; /* the worker's file; borrowed */
    /* Runs on the pool's thread. Results: 1 the file is now locked; 0 it was already; -ENODATA a page has left the page
     * cache; -ENOSPC too much memory is locked; -EACCES we could not see the opener's mappings; -ETIMEDOUT; errno. */
    void (*done)(struct cvfs_mlock_call *call, int result);
    uint64_t until_ns; /* after a success: a handle must be in the state file by this time */

    /* The following fields are private to the implementation. */
    struct thread_task task;
    struct cvfs_mlock *mlock;
    uint64_t posted_ns;
};

int cvfs_mlock_start(struct cvfs_mlock *m, int state_fd);                 /* Errors: errno */
void cvfs_mlock_stop(struct cvfs_mlock *m);                               /* waits for the calls; m may be all zeros */
void cvfs_mlock_call(struct cvfs_mlock *m, struct cvfs_mlock_call *call); /* any thread */

int cvfs_mlock_main(void);
