/* SPDX-License-Identifier: Apache-2.0 */
/* Does a worker have what a request names? Pure, so that tests/unit/meta/test_replica_sim.c runs the same rule. */
#pragma once

#include "wire/message.h"
#include "wire/replica.h"

/* What a worker has of a block. Zeros: nothing. */
struct worker_held {
    uint64_t version, epoch;
    uint32_t length;
    bool written; /* and not uploaded */
};

enum worker_verdict {
    HELD_CONTENT, /* the held version has the bytes, even if later grants have not reached this worker */
    HELD_BASE,    /* the block was granted and never written */
    HELD_NEWER,   /* the request is outdated */
    HELD_LESS,    /* written bytes are missing */
};

/* Bytes after the base, and writes under min_epoch, were acknowledged by each replica. */
static inline bool worker_was_written(const struct rec_block *b)
{
    return b->valid_length > b->base_length || (b->min_epoch && b->valid_length);
}

/* b has an epoch, and its first `needed` bytes matter. */
static inline enum worker_verdict worker_compare(const struct worker_held *h, const struct rec_block *b,
                                                 uint32_t needed)
{
    if (h->written ? h->version > b->version || h->epoch > b->epoch : h->version >= b->version)
        return HELD_NEWER;
    if (!h->written || !b->valid_length)
        return worker_was_written(b) ? HELD_LESS : HELD_BASE;
    if (h->version < b->min_epoch)
        return HELD_LESS;
    return h->length < needed ? HELD_LESS : HELD_CONTENT;
}
