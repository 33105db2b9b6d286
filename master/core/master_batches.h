/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The applier's queue of batches: one open batch, and those in flight, oldest first. Each batch holds the requests
 * whose responses wait for it. It gets a sequence number when it is proposed, and then a log index from the journal.
 * Digests are queued between the batches.
 *
 *      fill --close--> to propose --proposed--> in flight --indexed--> --durable--> --committed--> gone
 *
 * Owner: the applier. It has no I/O and no clock, so a unit test can drive it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "master/core/master_request.h"
#include "meta/meta.h"
#include "wire/link.h"

#define MASTER_SMALL_MAX 32

/* The requests that wait for one batch, and records of those that were acknowledged without waiting. */
struct master_batch_waits {
    struct master_chain mode;   /* requests that wait as the ack mode requires */
    struct master_chain strict; /* requests that wait for the commit in every mode */
    struct buf acked;           /* records of the early acknowledgements (master/core/master_ack.h) */
};

struct master_batch_entry {
    uint8_t type;      /* enum link_entry_type: a batch, or a digest */
    uint64_t number;   /* the core's batch number; a digest has that of the previous batch */
    uint64_t sequence; /* the proposal's number on the link; 0: not proposed yet */
    uint64_t term;     /* the term in which the entry was proposed */
    uint64_t index;    /* the entry's log index; 0: not known yet */
    uint32_t bytes, op_count, crc;
    struct meta_payload *payload; /* a reference to the batch's bytes, kept until the batch is proposed */
    uint8_t small[MASTER_SMALL_MAX];
    struct master_batch_waits waits;
    uint64_t opened_ns, proposed_ns; /* when the batch's first operation was executed, and when it was proposed */
};

struct master_batches {
    struct master_batch_entry *ring; /* the closed batches: `count` of them from ring[head] on, oldest first */
    uint32_t size, head, count;
    uint32_t unproposed;               /* the number of entries at the end that are not proposed yet */
    uint64_t bytes;                    /* the total size of the closed batches */
    struct master_batch_waits filling; /* the requests that wait for the open batch */
    uint64_t credit_bytes;             /* the journal's limit on `bytes` */
    uint32_t credit_entries;
};

/* Initializes a queue for at most in_flight_max closed batches. Errors: -ENOMEM. */
int master_batches_init(struct master_batches *b, uint32_t in_flight_max);
void master_batches_fini(struct master_batches *b); /* the queue must be empty */

static inline struct master_batch_entry *master_batches_at(const struct master_batches *b, uint32_t position)
{
    return &b->ring[(b->head + position) % b->size];
}

/* Returns whether a batch of this size may be closed, within the journal's limits on bytes and entries in flight. If no
 * batch is in flight, it may exceed the limit on bytes, unless that is 0. */
bool master_batches_may_close(const struct master_batches *b, uint32_t bytes);

/* Closes the open batch, and queues it for proposal with its requests. Takes over the reference to payload. */
struct master_batch_entry *master_batches_close(struct master_batches *b, struct meta_payload *payload);

/* Queues a small entry after the last batch. master_batches_may_close() must have confirmed a free slot. */
struct master_batch_entry *master_batches_add(struct master_batches *b, enum link_entry_type type, const void *bytes,
                                              uint32_t n);

/* Returns the next entry to propose, or NULL. Call master_batches_proposed() after proposing it. */
struct master_batch_entry *master_batches_next(struct master_batches *b);
void master_batches_proposed(struct master_batches *b, struct master_batch_entry *e, uint64_t term, uint64_t sequence,
                             uint64_t now_ns);

/* Returns the waiting requests of batch `number`, which is in flight or is the open batch. */
struct master_batch_waits *master_batches_waits(struct master_batches *b, uint64_t number);

/* Records the log indexes that the journal has assigned to `count` proposals. */
void master_batches_indexed(struct master_batches *b, uint64_t first_sequence, uint64_t first_index, uint32_t count);

/* Moves the requests whose wait is over to ret. Entries up to `index` are as safe as the mode requires, and those up to
 * `commit` are committed. Uncommitted changes are recorded as early acknowledgements. Returns the number of the last
 * safe batch, and sets
 * *ret_committed to that of the last committed one. Both are 0 if there is none. */
uint64_t master_batches_release(struct master_batches *b, uint64_t index, uint64_t commit, struct master_chain *ret,
                                uint64_t *ret_committed);

/* Returns the oldest entry if it is committed at `index`, or NULL. Drop it before the next call. */
const struct master_batch_entry *master_batches_committed(const struct master_batches *b, uint64_t index);
void master_batches_drop(struct master_batches *b);

/* Removes the entries from this position on, and moves their requests and those of the open batch to ret. Returns the
 * number of the first removed batch, or 0 if there is none. The caller must have consumed their records of early
 * acknowledgements. */
uint64_t master_batches_undo(struct master_batches *b, uint32_t position, struct master_chain *ret);
