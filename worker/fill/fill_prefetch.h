/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetches the files that programs will probably read next. Such a speculative prefetch is called a *guess*. Each
 * worker watches which of its own files are read, asks the master for the next files of their directory, and fetches
 * those that it owns. So every kind of client gains, and the workers need not agree on anything.
 *
 *      in order    a reader misses one of the next files: a window opens, and grows with each guess that is read
 *      a walk      two directories in a row were read in order: the window goes on into the next ones
 *      any order   a sixteenth of a directory was read: the rest follows, if it fits into the empty or cold space
 *
 * A budget (*credit*) limits the guesses. A file that is read for the first time adds its bytes and one request to it.
 * A guess that is read also refunds its cost. So a program causes at most twice the traffic that it would cause without
 * prefetching.
 *
 * Of a *large* file, which has several chunks, only the first block is guessed: its reader fetches ahead from there. We
 * do not see how much of a cached file is read. So a large file counts only when its reader has requested most of that
 * block, and the credit from guessed large files is *pending* until a reader does so with the next uncached one. So a
 * program that starts to read only headers soon has no credit.
 *
 * Owner: the background loop, unless noted.
 */
#pragma once

#include "worker/fill/worker_fill.h"
#include "worker/fill/worker_origin.h"

struct fill_prefetch;

struct fill_prefetch_options {
    struct loop *loop;
    struct worker_fill_options worker;
    struct worker_fill *fill;
    void (*want)(struct worker_fill *fill, struct fill_wait *w);
    /* Called during the stop, whenever fill_prefetch_is_quiet() may have become true. */
    void (*ended)(struct worker_fill *fill);
};

int fill_prefetch_new(const struct fill_prefetch_options *o, struct fill_prefetch **ret); /* Errors: -ENOMEM */
void fill_prefetch_stop(struct fill_prefetch *p);
bool fill_prefetch_is_quiet(const struct fill_prefetch *p);
struct fill_prefetch *fill_prefetch_free(struct fill_prefetch *p);

/* Note that a reader waits for this block from the under file system. */
void fill_prefetch_missed(struct fill_prefetch *p, const struct rec_block *b, const struct origin *origin);
/* Note that a reader requests these uncached chunks. The call may come before or after fill_prefetch_missed(). */
void fill_prefetch_wanted(struct fill_prefetch *p, const struct rec_block *b, uint64_t chunks);
/* For a client's speculative prefetch (BLOCK_GUESS). fill_prefetch_admits() returns whether the cache has space for it.
 * fill_prefetch_guessed() counts the bytes that it has fetched. Any thread. */
bool fill_prefetch_admits(const struct fill_prefetch *p, const struct rec_block *b);
void fill_prefetch_guessed(struct fill_prefetch *p, const struct rec_block *b, uint32_t bytes);
/* Note that a reader requests this block, which counts as a hit if it was prefetched. Any thread, without a lock. */
void fill_prefetch_used(struct fill_prefetch *p, const struct rec_block *b);

/* Clients count the bytes that were fetched from a bucket for them. A speculative prefetch has no client, so these
 * functions charge its bytes to its first reader. Any thread. */
void fill_prefetch_charge(struct fill_prefetch *p, const struct rec_block *b); /* call when the prefetch's GET begins */
bool fill_prefetch_has_charge(const struct fill_prefetch *p, const struct rec_block *b);
/* Returns the block's prefetched bytes to the first reader that calls it, and 0 to all others. */
uint32_t fill_prefetch_take_charge(struct fill_prefetch *p, const struct rec_block *b);
