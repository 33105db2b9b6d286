/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Estimates how many reads would miss with a quarter to eight times this worker's cache. The policy of block_evict.h
 * runs on a sample of the chunks, once for each size: a miniature simulation (Waldspurger et al., USENIX ATC 2017). A
 * sampled chunk weighs as much as all those that it stands for. When the table is full, every other one leaves the
 * sample, so the memory stays below 8 MiB.
 *
 * A read counts as its whole chunk, and opening a block on this host as a read of all that is cached of it. Any thread.
 */
#pragma once

#include "worker/block/state/block_sample.h"

#define BLOCK_CURVE_SIZES 8
extern const uint8_t block_curve_quarters[BLOCK_CURVE_SIZES]; /* the simulated sizes, in quarters of the capacity */

struct block_curve; /* opaque */

int block_curve_new(struct block_curve **ret); /* Errors: -ENOMEM */
struct block_curve *block_curve_free(struct block_curve *c);

/* Give the simulation the store's capacity and the time, once a second. written_bytes cannot be evicted. The figures
 * begin again when the capacity changes much. */
void block_curve_tick(struct block_curve *c, uint64_t capacity, uint64_t written_bytes, uint64_t now_ns);

/* Returns the mask that selects the sample: a chunk is sampled if these bits of its hash are 0. The mask only gains
 * bits, so the sample only shrinks. */
uint64_t block_curve_mask(struct block_curve *c);
void block_curve_feed(struct block_curve *c, const struct block_samples *samples);

/* The simulation's results. Old reads fade: those of a day ago count half. */
struct block_curve_figures {
    uint64_t capacity, read_bytes, samples;
    uint64_t missed_bytes[BLOCK_CURVE_SIZES]; /* for each simulated size: the part of read_bytes that would miss */
    uint64_t fetched_bytes; /* the part of read_bytes that the worker has really fetched, by the sample */
};
struct block_curve_figures block_curve_figures(struct block_curve *c);

/* Returns the figures that users see. The simulation treats each chunk as a block, and so can have more hits than the
 * real store. Therefore the present size gets the real misses, and the hits of smaller sizes shrink in the same
 * proportion. No larger size misses more than the present one. */
struct block_curve_figures block_curve_calibrated(struct block_curve *c);
