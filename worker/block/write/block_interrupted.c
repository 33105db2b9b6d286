/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the blocks that were being written at a power cut, until the leader knows of them. Their keys are sorted, and
 * are listed and removed from the last one on, so none has to move.
 */
#include "worker/block/write/block_interrupted.h"

#include <stdlib.h>

#include "base/data/search.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_state.h"

int block_interrupted_add(struct block_store *s, uint64_t inode, uint32_t index)
{
    size_t n = s->interrupted_count;
    if ((n & (n - 1)) == 0) {
        struct block_key *more = reallocarray(s->interrupted, n ? 2 * n : 1, sizeof(*more));
        if (!more)
            return -ENOMEM;
        s->interrupted = more;
    }
    s->interrupted[s->interrupted_count++] = (struct block_key){.inode = inode, .index = index};
    return 0;
}

bool block_interrupted_has(struct block_store *s, uint64_t inode)
{
    const size_t count = s->interrupted_count; /* no lock is needed: only the count changes, never the sorted keys */
    const size_t at = search_first(i, count, s->interrupted[i].inode >= inode);
    return at < count && s->interrupted[at].inode == inode;
}

uint32_t block_interrupted_list(struct block_store *s, struct block_key *out, uint32_t max)
{
    uint32_t n = 0;
    for (size_t left = s->interrupted_count; left && n < max;)
        out[n++] = s->interrupted[--left];
    return n;
}

/* Delete the row that marks the block as being written in an earlier boot. If the block is being written again, the row
 * is of this boot, and stays. No sync is needed: a row that a power cut brings back is only reported again. */
static int delete_row(struct block_store *s, const struct block_key *key)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    struct block *b;
    int r = batch ? block_take(s, key->inode, key->index, &b) : -ENOMEM;
    if (r < 0)
        return r;
    block_put_writing_end(batch, b);
    r = b->watched ? 0 : block_store_commit(s, batch, false);
    block_give_back(s, b);
    return r;
}

int block_interrupted_end(struct block_store *s, const struct block_key *keys, uint32_t count)
{
    for (const struct block_key *k = keys; k < keys + count && s->interrupted_count; k++) {
        const struct block_key *last = &s->interrupted[s->interrupted_count - 1];
        if (last->inode != k->inode || last->index != k->index)
            continue;
        int r = delete_row(s, k);
        if (r < 0 && r != -CV_STOPPING) /* a failed directory keeps its rows */
            return r;
        s->interrupted_count--;
    }
    return 0;
}
