/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Receives the notices of other hosts' changes, and decides what the kernel must forget.
 *
 * The kernel ignores attributes that an invalidation has overtaken, and then checks the caller against the permissions
 * that it had before. So a directory is uncached while the kernel may lack its permissions: responses forbid caching
 * its attributes, and changes of its times need no invalidation. That begins with a NOTICE_INODE that has the name ".".
 * It also holds for the root of a new mount.
 */
#pragma once

#include "fuse/coherence/cvfs_access.h"
#include "fuse/coherence/cvfs_forget.h"
#include "fuse/coherence/cvfs_held.h"
#include "fuse/cvfs.h"

struct cvfs_notify {
    struct client_listener listener;
    struct cvfs_forget_queue queues[LISTEN_QUEUES];
    struct cvfs_forget_thread threads[CVFS_RELAYS];
    struct cvfs_held held;
    bool started;
    _Atomic enum cvfs_access access;
    /* No program has entered the mount's root yet, so the kernel may still have mode 0 for it. */
    atomic_bool root_is_new;
    _Atomic uint64_t notified_ns; /* when we received the last change of any inode */
};

int cvfs_notify_start(struct cvfs *fs);
void cvfs_notify_stop(struct cvfs *fs); /* call while the channel still serves: the thread may wait for a request */
void cvfs_notify_fini(struct cvfs *fs);

/* Returns whether a file that is being opened has just changed, so that the kernel may have an old size. Close-to-open
 * must hold without a lease, too. Any thread, like all below. */
bool cvfs_notify_opened(struct cvfs *fs, const struct curvine_attr *attr);

/* May a notice of another host's change of this inode have come since since_ns? */
bool cvfs_notify_received_since(struct cvfs *fs, uint64_t inode, uint64_t since_ns);

/* May the kernel cache these attributes, which were requested at requested_ns? */
bool cvfs_notify_may_cache(struct cvfs *fs, const struct curvine_attr *attr, uint64_t requested_ns);
