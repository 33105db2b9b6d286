/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What workers are to delete. The master does not know who caches what, so all are told the same: one ring holds the latest drops, and
 * each worker has its place in it. The owner does the locking.
 */
#pragma once

#include "base/text.h"
#include "wire/message.h"

#define MASTER_DROPS_PER_RESPONSE 8192       /* in one response */
#define MASTER_DROPS_PER_ROUND    (1u << 20) /* in one response to each worker, together */

struct master_drops {
    struct rec_worker_drop *ring; /* a drop lies at its sequence modulo capacity */
    uint64_t capacity;
    uint64_t last; /* sequence of the newest */
    uint64_t last_fence;
};

/* A worker's place. Begin with `done` at master_drops.last. */
struct master_drops_place {
    uint64_t done; /* it has carried out all up to this sequence, or has missed them */
    bool forgot;   /* it has missed some; for the owner to clear */
};

/* Errors: -ENOMEM. */
int master_drops_init(struct master_drops *d);
void master_drops_fini(struct master_drops *d);

void master_drops_push(struct master_drops *d, struct rec_worker_drop drop);

/* Move the place past what the ring holds no more. Returns how many that were. */
uint64_t master_drops_skip_lost(const struct master_drops *d, struct master_drops_place *p);

/* The worker has carried out all up to `dropped`. Numbers of another leader, or of long ago, say nothing. */
void master_drops_acknowledge(const struct master_drops *d, struct master_drops_place *p, uint64_t dropped);

/* The next ones after a place that has skipped what is lost. So many workers share MASTER_DROPS_PER_ROUND, but a fence does not wait
 * for that budget. *ret borrows from texts. Errors: -ENOMEM. */
int master_drops_next(const struct master_drops *d, const struct master_drops_place *p, uint32_t workers,
                      struct buf *texts, struct wire_list *ret);
