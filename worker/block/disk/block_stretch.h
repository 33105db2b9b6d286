/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A small set of byte ranges ("stretches") of one block. They are sorted and do not touch; empty ones come last. The
 * disk has the same layout as memory. No I/O.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define BLOCK_STRETCHES 4

struct block_stretch {
    uint32_t from, to; /* the range [from, to); empty if both are equal */
};

struct block_stretches {
    struct block_stretch at[BLOCK_STRETCHES];
};

static inline bool block_stretches_any(const struct block_stretches *s)
{
    return s->at[0].to > 0;
}

/* Add [from, to). Returns false, and changes nothing, if all slots are in use. */
bool block_stretches_add(struct block_stretches *s, uint32_t from, uint32_t to);

/* Add [from, to). If all slots are in use, the two closest ranges are merged. */
void block_stretches_force(struct block_stretches *s, uint32_t from, uint32_t to);

/* Remove [from, to). If that leaves one stretch too many, the lowest is dropped. Returns whether anything changed. */
bool block_stretches_sub(struct block_stretches *s, uint32_t from, uint32_t to);

/* Find the first stretch that overlaps [from, to), clipped to that range. false: none. */
bool block_stretches_find(const struct block_stretches *s, uint32_t from, uint32_t to, struct block_stretch *ret);

/* Returns whether one stretch reaches beyond [from, to) on both sides. */
bool block_stretches_surround(const struct block_stretches *s, uint32_t from, uint32_t to);

/* Returns the mask of the chunks that the stretches touch. */
uint64_t block_stretches_chunks(const struct block_stretches *s);
