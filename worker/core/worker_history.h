/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Why the worker last fetched each block, for cv why. A table of fixed size in memory: a block takes the place of
 * another with the same hash, and a restart forgets all. Any thread. Only a fetch takes its lock, never a read from the
 * cache.
 */
#pragma once

#include "wire/check.h"
#include "worker/block/block_store.h"

#define HISTORY_CLIENT_MAX 63

struct history_entry {
    struct block_key key;
    uint64_t at_ns; /* clock_ns() at the fetch */
    uint64_t peer;  /* the worker that sent the block; 0: the under file system */
    uint8_t cause;  /* enum fetch_cause; 0: nothing is known */
    char client[HISTORY_CLIENT_MAX];
};

struct worker_history;

int worker_history_new(struct worker_history **ret); /* Errors: -ENOMEM */
struct worker_history *worker_history_free(struct worker_history *h);

void worker_history_note(struct worker_history *h, const struct block_key *key, enum fetch_cause cause,
                         const char *client, uint64_t peer);
struct history_entry worker_history_find(struct worker_history *h, const struct block_key *key);
