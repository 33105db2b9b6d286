/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A *host copy* is a clean block of another worker that this one keeps for the readers of its own host. In the store it
 * is cached data like any other. This module decides which blocks are worth a copy, and limits all copies to
 * worker.host_copy_percent, so that they do not push out what the cluster has only here. Beyond that share, they use
 * only free space, and give it back when other data is fetched. The account is in memory: after a restart, older copies
 * are left to eviction. Any thread.
 */
#pragma once

#include "worker/core/worker_core.h"

struct host_copies;

int host_copies_new(const struct worker_core *core, struct host_copies **ret); /* Errors: -ENOMEM */
struct host_copies *host_copies_free(struct host_copies *c);

/* Count bytes that a client has read from other hosts without sending block_keep. */
void host_copies_skip(struct host_copies *c, uint64_t bytes);
/* Decide a block_keep request. here: the store has the data that the reader begins with. */
enum block_keep host_copies_judge(struct host_copies *c, const struct msg_block_keep *m, bool here);

/* These chunks are about to be copied: drop the least recently used copies for them. BLOCKING. Errors: -CV_NO_SPACE. */
int host_copies_admit(struct host_copies *c, const struct rec_block *b, uint64_t chunks);

/* Do the copies use free space beyond their share? It takes no lock. */
bool host_copies_exceed_share(const struct host_copies *c);

/* Other data is about to be fetched: drop the copies that exceed their share and the free space. BLOCKING. */
void host_copies_trim(struct host_copies *c);

/* A job has requested the block here, so stop counting it as a copy. */
void host_copies_forget(struct host_copies *c, const struct block_key *key);

uint64_t host_copies_bytes(struct host_copies *c);
