/* SPDX-License-Identifier: Apache-2.0 */
/* Lists or deletes a page of staging keys in an attachment's store. It does not know who owns them. On the thread ufs. */
#pragma once

#include "master/attachments/master_ufs.h"

/* Zero it, and set the first three. */
struct master_staged {
    struct master_ufs *ufs;
    uint32_t attachment;
    void (*done)(struct master_staged *s); /* perhaps before the call returns */
    uint64_t deadline_ns;                  /* of the user who waits; 0: nobody does */

    int result;
    struct msg_writeback_strays_response page; /* what was listed or deleted; until the next call */

    /* Private. */
    struct ufs_op op;
    struct ufs_cursor cursor; /* with one, a store that has an order of its own is sorted for us */
    struct text directory, after;
    struct buf keys, last;
    struct staged_deletion *deletions;
    uint32_t running;
    bool full;
};

/* The texts stay until done. */
void master_staged_list(struct master_staged *s, struct text directory, struct text after);
/* keys: rec_listed_object, which stay until done. One that has changed is left out. */
void master_staged_delete(struct master_staged *s, const struct wire_list *keys);
void master_staged_fini(struct master_staged *s); /* any thread */
