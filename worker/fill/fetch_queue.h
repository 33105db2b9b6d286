/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Schedules a worker's fetches, of which only a limited number (*slots*) run at once: first those that readers wait
 * for, then read-ahead, then loads. The last two leave the queue only shortly before their store has a connection for
 * them. So a slow store holds neither the slots nor the space that others need.
 *
 * Fetches from peers take no slot, since a peer may need one of ours to respond. Owner: the background loop.
 */
#pragma once

#include "base/data/rate.h"
#include "worker/core/worker_attachments.h"

/* Under the option fill_rate, one range or burst has at most 1/FETCH_RATE_PARTS of a second's bytes. */
#define FETCH_RATE_PARTS 4

/* One fetch. The caller embeds it in its own state. */
struct fetch {
    void (*start)(struct fetch *fetch); /* the fetch may end inside this call */
    enum ufs_priority priority;
    uint32_t attachment, bytes;
    bool from_peer;
    uint32_t *of_block; /* counts the started fetches of the same block; NULL: the data is not cached */

    /* The following fields are private to the implementation. */
    struct list link;
    struct fetch_source *source;
    bool started, takes_share;
};

/* The waiting fetches for one store, or for all other workers together. */
struct fetch_source {
    struct list link, waiting[UFS_PRIORITIES];
    uint32_t attachment;
    uint32_t fetches; /* the fetches that are waiting or started */
    uint32_t share;   /* started fetches that were not urgent, and still need a connection */
};

struct fetch_queue {
    struct loop *loop;
    const struct worker_core *core;
    struct worker_attachments *attachments;
    struct list stores;
    struct fetch_source peers;
    uint32_t active, started; /* the slots in use, and the fetches that have got a slot so far */
    uint64_t active_bytes;    /* bytes of the active fetches that will be cached */
    struct rate rate;         /* the bandwidth limit; a range counts when it starts */
    struct loop_timer pace;
    bool starting, stopping;
};

void fetch_queue_init(struct fetch_queue *q, struct loop *loop, const struct worker_core *core,
                      struct worker_attachments *attachments);
/* From now on every fetch starts at once. */
void fetch_queue_stop(struct fetch_queue *q);

/* Start all fetches that may start now. Call it after the functions below, which start nothing themselves. */
void fetch_queue_run(struct fetch_queue *q);

int fetch_queue_add(struct fetch_queue *q, struct fetch *f); /* Errors: -ENOMEM */
void fetch_queue_hurry(struct fetch *f, enum ufs_priority priority);
void fetch_queue_received(struct fetch *f); /* the fetch no longer needs its connection */
void fetch_queue_end(struct fetch_queue *q, struct fetch *f);

/* Returns whether two more requests to this store would start at once. Queued fetches of cv load are ignored. */
bool fetch_queue_has_capacity(struct fetch_queue *q, uint32_t attachment);
