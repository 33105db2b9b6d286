/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Read-ahead across files. Each worker watches which of its own files are read, asks the master for the next files of their
 * directory, and fetches those that it owns. So every kind of client gains, and the workers need not agree on anything.
 *
 *      in order    a reader misses one of the next files: a window opens, and grows with each guess that is read
 *      a walk      two directories in a row were read in order: the window goes on into the next ones
 *      any order   a sixteenth of a directory was read: the rest follows, if it fits into the empty or cold space
 *
 * Guesses are paid with credit. A file that is read for the first time earns its bytes and its request, and a guess that is read
 * also returns its price. So a program causes at most twice what it would cause alone.
 *
 * Of a *large* file, which has several chunks, only the first block is guessed: its reader fetches ahead from there. We do not see how much
 * of a cached file is read. So a large file counts only when its reader has requested most of that block, and what
 * guessed ones earn is *pending* until that happens to the next missed one. A program that turns to reading headers
 * soon has no credit.
 *
 * Owner: the background loop, except for fill_prefetch_used().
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
    void (*ended)(struct worker_fill *fill); /* after the stop: it may be quiet now */
};

int fill_prefetch_new(const struct fill_prefetch_options *o, struct fill_prefetch **ret); /* Errors: -ENOMEM */
void fill_prefetch_stop(struct fill_prefetch *p);
bool fill_prefetch_is_quiet(const struct fill_prefetch *p);
struct fill_prefetch *fill_prefetch_free(struct fill_prefetch *p);

/* Note that a reader waits for this block from the under file system. */
void fill_prefetch_missed(struct fill_prefetch *p, const struct rec_block *b, const struct origin *origin);
/* Note that a reader requests these missing chunks, before or after fill_prefetch_missed(). */
void fill_prefetch_wanted(struct fill_prefetch *p, const struct rec_block *b, uint64_t chunks);
/* Any thread. The first returns whether a client's guess (BLOCK_GUESS) may be fetched. The second counts the bytes
 * fetched for it. */
bool fill_prefetch_admits(const struct fill_prefetch *p, const struct rec_block *b);
void fill_prefetch_guessed(struct fill_prefetch *p, const struct rec_block *b, uint32_t bytes);
/* Note that a reader requests this block. Any thread, without a lock. */
void fill_prefetch_used(struct fill_prefetch *p, const struct rec_block *b);

/* Clients count the bytes that came from a bucket for them. A guess has no client, so its first reader is charged. Any thread. */
void fill_prefetch_charge(struct fill_prefetch *p, const struct rec_block *b); /* when the guess's GET begins */
bool fill_prefetch_has_charge(const struct fill_prefetch *p, const struct rec_block *b);
uint32_t fill_prefetch_take_charge(struct fill_prefetch *p, const struct rec_block *b); /* bytes */
