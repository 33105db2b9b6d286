/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes the kernel forget what other hosts have changed. Attributes go at once, on the library's thread. For a name the kernel takes
 * the directory's lock, and for content the lock of each page. Requests in flight hold those, so a thread that serves none does it.
 * That thread has the supervisor write them (cvfs_relay.h).
 */
#pragma once

#include <pthread.h>

#include "base/list.h"
#include "client/client_listen.h"

#define CVFS_SHOWN 262144u

struct cvfs;
struct cvfs_request;

struct cvfs_notify {
    struct client_listener listener;
    pthread_t thread;
    pthread_mutex_t lock; /* guards the next four lines */
    pthread_cond_t changed;
    struct list queue;
    uint64_t queued; /* so far */
    bool stopping;
    bool started;
    uint64_t all_shown_until_ms; /* the kernel may have any name from a predecessor */
    _Atomic uint32_t
        shown[CVFS_SHOWN]; /* by hash of directory and name: the second from which the kernel has it no more */
};

int cvfs_notify_start(struct cvfs *fs);
void cvfs_notify_stop(struct cvfs *fs); /* while the channel still serves: the thread may wait for a request */
void cvfs_notify_fini(struct cvfs *fs);

/* The kernel gets this name. Call it before you check that the name is current, or on the library's thread.
 * Any thread, like the next. */
void cvfs_notify_shown(struct cvfs *fs, uint64_t directory, struct curvine_text name);

/* Close-to-open must hold without a lease, too: if the file has just changed, the kernel may have an old size. */
void cvfs_notify_opened(struct cvfs *fs, const struct curvine_attr *attr);

/* Drop the kernel's pages of the request's inode from this offset on; then(r) follows. r must hold no page. */
void cvfs_notify_drop(struct cvfs_request *r, uint64_t offset, void (*then)(struct cvfs_request *r));

/* Notices about this file may have been missed. */
void cvfs_notify_missed(struct cvfs *fs, uint64_t inode);
