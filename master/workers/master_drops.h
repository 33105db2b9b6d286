/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's queue of the deletions that workers must carry out, the *drops*. The master does not know which worker
 * caches what, so all get the same drops. One ring holds the latest ones, and each worker has a position in it. The
 * owner does the locking.
 */
#pragma once

#include "base/text.h"
#include "wire/message.h"

#define MASTER_DROPS_PER_RESPONSE 8192 /* the most deletions in one heartbeat response */
/* The most deletions in one round of heartbeat responses, summed over all workers. */
#define MASTER_DROPS_PER_ROUND (1u << 20)

struct master_drops {
    struct rec_worker_drop *ring; /* indexed by sequence modulo capacity */
    uint64_t capacity;
    uint64_t last; /* the sequence number of the newest entry */
    uint64_t last_fence;
};

/* A worker's position in the queue of deletions. Initialize `done` to master_drops.last. */
struct master_drops_place {
    uint64_t done; /* the worker has executed or missed all deletions up to this sequence number */
    bool forgot;   /* the worker has missed some deletions; the caller clears this */
};

/* Allocates the ring of deletions. Errors: -ENOMEM. */
int master_drops_init(struct master_drops *d);
void master_drops_fini(struct master_drops *d);

void master_drops_push(struct master_drops *d, struct rec_worker_drop drop);

/* Moves a worker's position past the deletions that the ring has overwritten. Returns their number. */
uint64_t master_drops_skip_lost(const struct master_drops *d, struct master_drops_place *p);

/* Records that the worker has executed all deletions up to `dropped`. Stale numbers and those of another leader are
 * ignored. */
void master_drops_acknowledge(const struct master_drops *d, struct master_drops_place *p, uint64_t dropped);

/* Lists a worker's next deletions, after master_drops_skip_lost(). All `workers` share MASTER_DROPS_PER_ROUND, but an
 * order to reject outdated writes does not wait for that budget. *ret borrows from texts. Errors: -ENOMEM. */
int master_drops_next(const struct master_drops *d, const struct master_drops_place *p, uint32_t workers,
                      struct buf *texts, struct wire_list *ret);
