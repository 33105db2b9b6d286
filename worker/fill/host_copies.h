/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages a worker's host copies. A *host copy* is a clean block of another worker that this one keeps for the readers
 * of its own host. In the store it is cached data like any other. This module decides which blocks are worth a copy,
 * and limits all copies to worker.host_copy_percent, so that they do not push out what the cluster has only here.
 * Beyond that share, they use only free space, and give it back when other data is fetched. The list of copies is only
 * in memory: after a restart, older copies are left to eviction. Any thread.
 */
#pragma once

#include "worker/core/worker_core.h"

struct host_copies;

int host_copies_new(const struct worker_core *core, struct host_copies **ret); /* Errors: -ENOMEM */
struct host_copies *host_copies_free(struct host_copies *c);

/* Count bytes that a client has read from other hosts without sending block_keep. */
void host_copies_skip(struct host_copies *c, uint64_t bytes);
/* Decides whether this worker keeps a copy of another host's block for a local client (MSG block_keep): now, only if
 * many hosts read the block from its owner, or not at all. here: the first bytes that the reader needs are already
 * cached. */
enum block_keep host_copies_judge(struct host_copies *c, const struct msg_block_keep *m, bool here);

/* Count these chunks as a host copy before they are fetched. Drops the least recently used copies if they need the
 * space. BLOCKING. Errors: -CV_NO_SPACE. */
int host_copies_admit(struct host_copies *c, const struct rec_block *b, uint64_t chunks);

/* Returns whether the host copies take more than worker.host_copy_percent of the cache. It takes no lock. */
bool host_copies_exceed_share(const struct host_copies *c);

/* Call it before other data is fetched. It drops host copies beyond their share, if the cache has no free space for
 * them. BLOCKING. */
void host_copies_trim(struct host_copies *c);

/* A job has requested the block here, so stop counting it as a copy. */
void host_copies_forget(struct host_copies *c, const struct block_key *key);

uint64_t host_copies_bytes(struct host_copies *c);
