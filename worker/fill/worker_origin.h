/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the object that has the clean content of an inode: its origin. The master knows it. This module caches the most
 * recently used responses, and sends one request however many callers wait. Owner: the background loop.
 */
#pragma once

#include "ufs/ufs.h"
#include "wire/data_flags.h"
#include "worker/core/worker_master.h"

struct worker_origins;

struct origin {
    uint64_t inode, version, parent;
    uint64_t base_bytes;
    uint32_t attachment;
    struct ufs_identity identity;
    char object_version[UFS_VERSION_SIZE]; /* the store's version id of the object, for ufs_op.version */
    struct rec_twin twins[TWINS_MAX];
    uint32_t twin_count;
    char *key; /* zero-terminated; a callback only borrows it */
};

/* A caller's wait to learn which object of the store has an inode's clean content (its origin). */
struct origin_wait {
    /* Runs once, perhaps from inside worker_origins_get(). Errors: -ENOENT; -ENODATA; -CV_STALE_EPOCH the master has
     * another version; -CV_DEADLINE; -CV_STOPPING. */
    void (*done)(struct origin_wait *w, int result, const struct origin *o);
    /* The following fields are private to the implementation. */
    struct list link;
    uint64_t version;
};

int worker_origins_new(struct worker_master *master, struct worker_metrics *metrics, struct worker_origins **ret);
struct worker_origins *worker_origins_free(struct worker_origins *o); /* no request may be under way */

void worker_origins_get(struct worker_origins *o, uint64_t inode, uint64_t version, uint64_t deadline_ns,
                        struct origin_wait *w);

/* worker_origins_changed() forgets an origin whose object has changed, and has the master check its name again. done()
 * runs when the master has done so, or after 10 s. Only then may the reader get the error, so that the next lookup
 * finds the new object. */
struct origin_notice {
    void (*done)(struct origin_notice *t);
    /* For the reader: -CV_STALE_IDENTITY; -CV_BUSY write-back has only moved the content; -CV_STALE_EPOCH the file was
     * truncated and uploaded after the reader got its layout. */
    int result;
    uint64_t end; /* the offset in the object at which the requested bytes end; the caller sets it */
    /* The following fields are private to the implementation. */
    struct worker_call call;
    struct worker_origins *all;
};
void worker_origins_changed(struct worker_origins *o, const struct origin *was, struct origin_notice *t);
