/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the worker's list of attachments as the leading master describes them, and opens each one's under file system
 * when it is first needed. Owner: the background loop.
 */
#pragma once

#include "ufs/ufs.h"
#include "worker/core/worker_master.h"

struct worker_attachments;

int worker_attachments_new(struct loop *loop, struct worker_master *master, struct worker_metrics *metrics,
                           struct worker_attachments **ret);
/* Close all under file systems; stopped() runs when that is done. */
void worker_attachments_stop(struct worker_attachments *m, void (*stopped)(void *arg), void *arg);
struct worker_attachments *worker_attachments_free(struct worker_attachments *m);

/* Fetch the attachments from the master. Call it when they have changed, or a request names an unknown one. */
void worker_attachments_refresh(struct worker_attachments *m);

/* seen() runs for each attachment that writes back, whenever the master has listed the attachments. */
void worker_attachments_on_writeback(struct worker_attachments *m, void (*seen)(void *arg, uint32_t attachment),
                                     void *arg);

/* listed() gets all attachments (REC attachment) whenever the master has listed them. */
void worker_attachments_on_list(struct worker_attachments *m,
                                void (*listed)(void *arg, const struct wire_list *attachments), void *arg);

/* A caller's wait for an attachment's under file system. */
struct attachment_wait {
    /* Runs once, perhaps from inside worker_attachments_get(). With result 0, u is valid until this returns and while
     * operations run on it. early: this store rejects a read of a changed object before it sends any byte. Errors:
     * -ENOENT no such attachment; -CV_STOPPING; those of ufs_open() and the master. */
    void (*done)(struct attachment_wait *w, int result, struct ufs *u, bool early);
    /* The following fields are private to the implementation. */
    struct list link;
    uint32_t attachment;
};
void worker_attachments_get(struct worker_attachments *m, uint32_t attachment, struct attachment_wait *w);

/* Returns the attachment's under file system, or NULL if that is not open. */
const struct ufs *worker_attachments_peek(struct worker_attachments *m, uint32_t attachment);

bool worker_attachments_is_frozen(struct worker_attachments *m, uint32_t attachment);
