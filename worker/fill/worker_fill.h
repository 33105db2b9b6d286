/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetches missing content from other workers or the under file system: each chunk once, however many wait for it, in
 * parallel ranges. Each waiting request continues as soon as its chunks are readable. worker/fill/worker_flight.h shows
 * the steps.
 *
 * Owner: the background loop; worker_fill_want() from any thread.
 */
#pragma once

#include "wire/message.h"
#include "worker/core/worker_core.h"
#include "worker/core/worker_attachments.h"

struct worker_fill;

/* A request that waits for chunks to be fetched. Zero it before its first use. */
struct fill_wait {
    struct rec_block block;
    struct rec_block written; /* the written block of which `block` is a host copy, or zeros */
    uint64_t chunks;          /* the wanted chunks: bit c stands for chunk c */
    bool ahead;               /* read-ahead: the chunks are fetched after those that readers need */
    /* A speculative prefetch of a file that nobody has requested; it ends at once if the block is being fetched. */
    bool guess;
    bool random;           /* a small random read, which need not wait for its whole chunk (BLOCK_RANDOM) */
    uint32_t range_chunks; /* with `ahead`: the most chunks in one range; 0: no limit */
    bool pin;              /* pin the fetched chunks */
    bool load;             /* a job's fetch, which waits while other fetches take half of the cache */
    bool host_copy;        /* fetch a copy of another worker's block for this host (BLOCK_HOST_COPY) */
    bool as_owner;         /* the requester is a worker that regards this one as the block's owner */
    bool check_only;       /* an open that only needs the store's object checked (BLOCK_CHECK_ONLY) */
    bool patient;          /* the requester accepts -CV_STORE_WORKS during a long fetch, and retries (BLOCK_PATIENT) */
    bool takes_copy;       /* the request reads a whole clean block, and accepts its bytes in `copy` */
    uint32_t purpose;      /* BLOCK_LOAD or BLOCK_PIN, which is passed on to a peer. Its reader comes later */
    uint8_t tiers;         /* the set of tiers that a load wants */
    uint64_t deadline_ns;  /* the request's deadline */
    uint64_t since_ns;     /* not 0: only check whether a fetch of the block has advanced since then */
    /* If `into` is set, nothing is cached. Only n bytes of the block, from `offset` on, are fetched into this
     * buffer. */
    uint8_t *into;
    uint32_t offset, n;
    bool is_silent; /* with `into`: do not notify the master if the object has changed */
    /* Fetch nothing: test that we may list and read the store of block.attachment; `into` gets the error's text. */
    bool check;
    bool check_writing; /* with `check`: also check that we may write to the store */
    bool or_peers;      /* with `into`: other workers may supply the bytes. After -EAGAIN, retry without `random` */

    struct loop *home;
    /* Runs once, on the loop `home`. Results: 0 the chunks were readable; -CV_NO_SPACE they cannot be cached: retry
     * with into; -EAGAIN (random) a retry with into is faster, or cheaper; -CV_STORE_WORKS (patient, since_ns) the
     * fetch advances; -EINPROGRESS (check_only) the chunks are arriving; -CV_STALE_IDENTITY the object has changed;
     * -CV_STALE_EPOCH the layout is out of date; errors of the under file system or the master. */
    void (*done)(struct fill_wait *w);
    int result;
    struct hops *hops; /* timings of the waiting request; may be NULL */
    uint64_t fetched;  /* bytes that this worker fetched from the under file system for the request */
    /* Bytes that any worker fetched from the under file system for this request; a byte counts for only one request. */
    uint64_t missed;
    uint64_t peer; /* a worker that supplied some chunks; 0: none */
    /* If not NULL: a copy of the block, which is not readable from the store yet. The caller frees it with
     * rpc_buffer_free(). */
    uint8_t *copy;

    /* The following fields are private to the implementation. */
    struct loop_job job;
    struct worker_fill *fill;
    struct list link;
    struct loop_timer poll_timer; /* with `patient`: polls for progress in the second half of the request's time */
    uint64_t left, began_ns;
    uint32_t parts; /* with `into`: the uncached fetches that are still running */
};

struct worker_fill_options {
    struct worker_core *core;
    struct worker_master *master;
    struct worker_attachments *attachments;
    struct worker_metrics *metrics;
};

/* Errors: -ENOMEM. */
int worker_fill_new(struct loop *loop, const struct worker_fill_options *o, struct worker_fill **ret);

/* All waiting requests end with -CV_STOPPING, and stopped() runs when nothing is under way. Running gets end when the
 * under file systems are closed (worker_attachments_stop). Do not call worker_fill_want() any more. */
void worker_fill_stop(struct worker_fill *f, void (*stopped)(void *arg), void *arg);
struct worker_fill *worker_fill_free(struct worker_fill *f);

/* Fetch the chunks that w names, then call w->done(). Any thread may call this. */
void worker_fill_want(struct worker_fill *f, struct fill_wait *w);
struct fill_prefetch *worker_fill_prefetch(const struct worker_fill *f);
