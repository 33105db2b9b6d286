/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the daemon to its supervisor (rpc/rpc_supervisor.h), with a thread that sends heartbeats and executes
 * orders. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "conf/daemon.h"
#include "fuse/cvfs.h"
#include "fuse/cvfs_mount.h"

struct cvfs_link {
    int fd;
    struct daemon *daemon;
    struct cvfs_mount *mount;
    struct curvine *client;
    struct cvfs *fs;
    int (*healthy)(void *arg);

    _Atomic bool ending; /* the whole mount is ending, not just this daemon */

    pthread_mutex_t lock; /* initialised by the owner. Held while the daemon tries to leave; guards `stopping` */

    /* The fields below are private to cvfs_link.c. */
    pthread_t thread;
    bool started, stopping;
    _Atomic bool over;
};

/* Opens a socket through which the supervisor writes our notifications to the kernel. Returns the daemon's end.
 * Errors: errno. */
int cvfs_link_relay(const struct cvfs_link *l);

/* Starts the link's thread. Call when the fields above are set and the mount is served. Errors: errno. */
int cvfs_link_start(struct cvfs_link *l);

/* Commits, and ends the process for a successor. Returns only with an error, and the daemon then keeps serving. */
int cvfs_link_leave(struct cvfs_link *l);

/* Reports that the mount ends. From here on the thread only sends heartbeats. */
void cvfs_link_stopping(struct cvfs_link *l);
void cvfs_link_stop(struct cvfs_link *l);
