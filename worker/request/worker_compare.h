/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether a worker has the content that a request names. It does no I/O, so that
 * tests/unit/meta/test_replica_sim.c runs the same rule.
 */
#pragma once

#include "wire/message.h"
#include "wire/replica.h"

/* What a worker has of a block. Zeros: nothing. */
struct worker_held {
    uint64_t version, epoch;
    uint32_t length;
    bool written; /* the block has written data that is not uploaded */
};

enum worker_verdict {
    HELD_CONTENT, /* the held version has the bytes, even if later grants have not reached this worker */
    HELD_BASE,    /* the worker has no written data, and needs none: the block was granted but never written */
    HELD_NEWER,   /* the request is outdated: the worker has a newer version or epoch, or this version as clean data */
    HELD_LESS,    /* the worker lacks written bytes that the request needs */
};

/* Returns whether each replica must have written data of the block. That is so if the block is longer than its content
 * in the store (the base), or is not empty and has acknowledged writes under min_epoch. */
static inline bool worker_was_written(const struct rec_block *b)
{
    return b->valid_length > b->base_length || (b->min_epoch && b->valid_length);
}

/* Compare the held block with the requested one. b has an epoch, and only its first `needed` bytes matter. */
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
