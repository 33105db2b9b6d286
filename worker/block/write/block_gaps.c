/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the ranges of a block that were never written, so that a lost write there is not mistaken for a hole. */
#include "worker/block/write/block_gaps.h"

#include "worker/block/state/block_core.h"
#include "worker/block/write/block_change.h"

/* Record a range that was never written. If all slots are in use, forget the lowest gap, which is the oldest of a
 * sequential writer. If a power cut loses a write there, readers get the content of the last sync instead of an
 * error. */
static void add_gap(struct block *b, uint32_t from, uint32_t to)
{
    if (!block_stretches_add(&b->gaps, from, to)) {
        (void)block_stretches_sub(&b->gaps, 0, b->gaps.at[0].to);
        (void)block_stretches_add(&b->gaps, from, to);
    }
}

static struct block_stretches unfilled(const struct block *b)
{
    struct block_stretches gaps = b->gaps;
    for (int i = 0; i < BLOCK_STRETCHES; i++)
        (void)block_stretches_sub(&gaps, b->filled.at[i].from, b->filled.at[i].to);
    return gaps;
}

bool block_gaps_note(struct block *b, uint32_t from, uint32_t to)
{
    struct block_stretch gap;
    const uint64_t chunks = block_chunks_of(from, to);
    /* Record the newly opened chunks as never written (gaps) again, since other writes may have pushed them out of the
     * short list of gaps. */
    block_gaps_opened(b, b->blank & chunks);
    if (from < b->durable && block_stretches_any(&b->gaps)) {
        struct block_stretches gaps = unfilled(b);
        if (block_stretches_find(&gaps, from, min(to, b->durable), &gap))
            return false;
    }
    b->blank &= ~chunks;
    if (from > b->length)
        add_gap(b, b->length, from);
    if (block_stretches_any(&b->gaps))
        (void)block_stretches_sub(&b->gaps, from, to);
    return true;
}

/* Each never-written range (gap) that the write touches is recorded up to its end or the end of its chunk, so that
 * sequential writes do not each need an index write. */
bool block_gaps_fill(const struct block *b, uint32_t from, uint32_t to, struct block_stretches *filled)
{
    bool fits = true, none = !block_stretches_any(&b->filled);
    struct block_stretches gaps = unfilled(b);
    struct block_stretch gap;
    for (uint32_t c = from / BLOCK_CHUNK_BYTES; c * BLOCK_CHUNK_BYTES < min(to, b->durable); c++)
        if (!(b->present >> c & 1))
            (void)block_stretches_add(&gaps, c * BLOCK_CHUNK_BYTES, (c + 1) * BLOCK_CHUNK_BYTES);
    while (fits && block_stretches_find(&gaps, from, min(to, b->durable), &gap)) {
        uint32_t end = min((gap.to + BLOCK_CHUNK_BYTES - 1) / BLOCK_CHUNK_BYTES * BLOCK_CHUNK_BYTES, b->durable);
        (void)block_stretches_find(&gaps, gap.from, end, &gap);
        if (none)
            /* A merge is safe: the bytes between two ranges are written as well. */
            block_stretches_force(filled, gap.from, gap.to);
        else
            fits = block_stretches_add(filled, gap.from, gap.to);
        (void)block_stretches_sub(&gaps, gap.from, gap.to);
    }
    return fits;
}

void block_gaps_opened(struct block *b, uint64_t chunks)
{
    for (; chunks; chunks &= chunks - 1) {
        uint32_t start = (uint32_t)__builtin_ctzll(chunks) * BLOCK_CHUNK_BYTES;
        if (start < b->durable)
            add_gap(b, start, min(start + BLOCK_CHUNK_BYTES, b->durable));
    }
}
