/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts the bytes and inodes that each quota's tree uses. Every master has all quota rows in memory, with and without
 * uncommitted changes.
 *
 * An inode row names the innermost quota that it counts in, and a quota row the next one above it. A quota's sums
 * include those of the quotas below it. An id that names no quota any more means none, and no id is used twice. So
 * removing a quota changes one row.
 *
 * No operation keeps count itself: put_inode() books the difference between the old row and the new one. The changed
 * quota rows join the batch when the operation ends (meta_quota.h). Owner: the apply thread; readers hold the shared
 * lock.
 */
#pragma once

#include "base/data/link_table.h"
#include "base/list.h"
#include "meta/format/meta_format.h"
#include "wire/quota.h"

struct meta;
struct row;

struct quota {
    struct link link;                     /* the key is the quota's id */
    struct list changed;                  /* links the quota into quotas.changed while its row needs a put */
    struct meta_quota_row now, committed; /* the row with and without uncommitted changes; directory 0: no such row */
    uint32_t batch;                       /* the low bits of the batch that wrote `now` */
};

struct quotas {
    struct link_table all;
    struct list changed; /* the quotas that the running operation has changed */
    /* An array of u64: the directories whose quota the running operation has changed. Their children still need the new
     * quota. */
    struct buf queued;
    bool walking; /* the table quota_walk may have rows */
    /* Alternates, so that the background walk of quotas and the purge of orphans share the apply thread. */
    bool purge_first;
    uint64_t walk_from;
};

int quotas_init(struct quotas *t); /* Errors: -ENOMEM */
void quotas_fini(struct quotas *t);

/* Finds a quota, including uncommitted changes. Returns NULL if it does not exist. */
struct quota *quota_find(const struct meta *m, uint64_t id);
/* The quota that is set on this very directory, or NULL. */
struct quota *quota_on(const struct meta *m, const struct meta_inode *dir);
static inline uint64_t quota_id(const struct quota *q)
{
    return q ? q->link.key : 0;
}
#define quota_for_each_up(q, m, id) for (struct quota *q = quota_find(m, id); q; q = quota_find(m, q->now.parent))

/* Returns how many inodes count against the quota. The quota's own directory does not count. */
static inline uint64_t quota_files_used(const struct quota *q)
{
    return q->now.inodes - (q->now.inodes > 0);
}
struct quota_headroom quota_local_headroom(const struct quota *q);
/* Returns the least headroom of this quota and all above it. */
struct quota_headroom quota_headroom(const struct meta *m, uint64_t quota);

/* Returns the bytes that an inode adds to its quota: the size of a regular file, or more if more is allocated. */
uint64_t usage_bytes(const struct meta_inode *i);
struct meta_charge usage_charge(const struct meta_inode *i);

/*
 * Books an inode's change in its quota. put_inode() and put_no_inode() call this if the inode has or had a quota. It
 * may change the row's quota fields.
 */
void usage_book(struct meta *m, struct meta_inode *i, bool removed);

/* These functions need put_reserve() first. If memory runs out they stop the node, because rows have changed
 * already. */
struct quota *quota_add(struct meta *m, uint64_t id, const struct meta_quota_row *row);
void quota_changed(struct meta *m, struct quota *q);
void quota_move(struct meta *m, struct quota *q, uint64_t parent);
void quota_remove(struct meta *m, struct quota *q);
void quota_settle(struct meta *m, struct quota *q); /* frees q if its row is gone, and that is committed */
/* Give an inode another quota. The caller puts its row. The background walk then updates the inodes below it. */
void quota_assign(struct meta *m, struct meta_inode *i, uint64_t quota);

/* These two update the quotas in memory from a row of the table quota: when the row is executed or undone, and when it
 * is committed. */
void quota_row_now(struct meta *m, const struct row *r, const struct row *top);
void quota_row_committed(struct meta *m, const struct row *r);
