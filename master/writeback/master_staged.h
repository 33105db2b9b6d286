/* SPDX-License-Identifier: Apache-2.0 */
/* Lists or deletes a page of staging keys in an attachment's store, without knowing which files own them. It runs on
 * the thread ufs. */
#pragma once

#include "master/attachments/master_ufs.h"

/* Zero the struct, and set its first three fields. */
struct master_staged {
    struct master_ufs *ufs;
    uint32_t attachment;
    void (*done)(struct master_staged *s); /* may run before the starting call returns */
    uint64_t deadline_ns;                  /* the deadline of the waiting user, or 0 */

    int result;
    struct msg_writeback_strays_response page; /* the listed or deleted keys; valid until the next call */

    /* The following fields are private to the implementation. */
    struct ufs_op op;
    struct ufs_cursor cursor; /* with a cursor, even an unsorted store's keys arrive sorted */
    struct text directory, after;
    struct buf keys, last;
    struct staged_deletion *deletions;
    uint32_t running;
    bool full;
};

/* Lists one page of staging keys. The strings must stay valid until done(). */
void master_staged_list(struct master_staged *s, struct text directory, struct text after);
/* keys is a list of rec_listed_object, which must stay valid until done(). A key that has changed is skipped. */
void master_staged_delete(struct master_staged *s, const struct wire_list *keys);
void master_staged_fini(struct master_staged *s); /* any thread may call this */
