/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the leader's open queries about which inodes the mounts' kernels still reference (meta_mounted.h). */
#include "meta/table/meta_mounted.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/hash.h"

/* The limit on open queries times mounts, so that more mounts do not cost the leader more. */
#define RESPONSES_MAX (1u << 22)

void mounted_fini(struct mounted *t)
{
    free(t->queries);
    *t = (struct mounted){};
}

static struct mounted_slot *slot_of(const struct mounted *t, uint64_t inode)
{
    return &t->queries[hash_u64(inode) % MOUNTED_QUERIES];
}

bool mounted_query(struct mounted *t, uint64_t inode)
{
    if (!t->mounts)
        return true;
    if (!t->queries && !(t->queries = calloc(MOUNTED_QUERIES, sizeof(*t->queries))))
        return false;
    struct mounted_slot *q = slot_of(t, inode);
    const bool has_responses = q->stamp <= t->responded;
    if (q->inode == inode)
        return has_responses;
    if ((has_responses || !q->inode) && (t->stamp - t->responded) * t->mounts < RESPONSES_MAX) {
        q->inode = inode;
        q->stamp = ++t->stamp;
    }
    return false;
}

bool mounted_cancel(const struct mounted *t, uint64_t inode)
{
    struct mounted_slot *q = t->queries ? slot_of(t, inode) : NULL;
    if (!q || !inode || q->inode != inode)
        return false;
    q->inode = 0;
    return true;
}

int mounted_list(const struct mounted *t, uint64_t after, struct buf *to)
{
    int r = 0;
    for (uint32_t k = 0; r == 0 && t->queries && after < t->stamp && k < MOUNTED_QUERIES; k++) {
        const uint64_t inode = t->queries[k].inode;
        uint8_t bytes[sizeof(inode)];
        put_le64(bytes, inode);
        if (inode && t->queries[k].stamp > after)
            r = buf_append(to, bytes, sizeof(bytes));
    }
    return r;
}
