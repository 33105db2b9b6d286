/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state that the parts of one worker share. Set up before any thread runs; fields are read-only but for the atomic
 * ones.
 */
#pragma once

#include <stdint.h>

#include "base/uuid.h"
#include "worker/core/worker_fences.h"
#include "worker/core/worker_lost.h"
#include "worker/core/worker_outcomes.h"
#include "worker/conf/worker_metrics.h"
#include "worker/conf/worker_options.h"
#include "worker/volume/worker_volumes.h"

struct worker_core {
    const struct worker_options *options;
    struct metrics *metrics; /* may be NULL */
    struct uuid cluster;
    uint64_t worker;
    uint64_t life; /* a random id that differs after each start */
    struct worker_jobs *jobs;
    struct rdma_service *rdma; /* may be NULL */
    struct loop *background;
    struct worker_master *master;     /* the connection to the leader; background loop only */
    struct worker_volumes *volumes;   /* the block stores of all directories; any thread */
    struct worker_exports *exports;   /* which sessions hold descriptors of which files; any thread */
    struct worker_history *history;   /* why each block was last fetched, for cv why; any thread */
    struct worker_fences *fences;     /* the epochs under which writes are refused; any thread */
    struct worker_lost lost;          /* unreadable written blocks, to report to the leader; any thread */
    struct worker_fill *fill;         /* fetches missing content; any thread may call worker_fill_want() */
    struct worker_outcomes *outcomes; /* results of requests to stores and peers; background loop only */
    struct fill_peers *peers;         /* the other workers, as sources of cached data; background loop only */
    struct host_copies *host_copies;  /* other workers' blocks that are cached for this host; any thread */
    struct reader_trees *trees;       /* trees of workers that distribute popular blocks; any thread */
    struct saved_blocks *saved;       /* which workers have the recently uploaded blocks; any thread */
    _Atomic uint64_t served_bytes;
    _Atomic uint64_t written_bytes;
    _Atomic uint64_t filled_bytes;
    _Atomic uint64_t misses; /* read requests that waited for a fetch */
    _Atomic uint64_t repaired_blocks, repair_bytes, repair_failures, scrubbed_bytes;
    _Atomic uint32_t works;       /* requests that are on disk threads now */
    _Atomic uint32_t registered;  /* 1: the worker is registered with the leader */
    _Atomic uint32_t incarnation; /* the masters' incarnation at the last registration; 0: none yet */
    /* From the last heartbeat: date_ns is the cluster's time (0: the leader sends none). sure_date_ns is that time
     * without an unconfirmed jump of the leader's clock, and doubt_age_ns is the age of that jump. */
    _Atomic uint64_t date_ns, sure_date_ns, doubt_age_ns;
    _Atomic bool expires; /* the leader has chosen this worker to delete expired files */
    /* The masters have too many imported names, so this worker may ask them to forget some. */
    _Atomic bool forgets;
    _Atomic bool drops_missed; /* the master or a volume has missed removals since the last heartbeat */
    /* The masters' incarnation, which rises with each recovery, in which all stored blocks were last checked with the
     * leader; background loop only. */
    uint32_t checked;
};

/* Add n to a counter in `metrics`, which may be NULL. */
#define WORKER_COUNT(metrics, field, n)                                                                                \
    do {                                                                                                               \
        struct worker_metrics *worker_count_ = (metrics);                                                              \
        if (worker_count_)                                                                                             \
            counter_add(&worker_count_->field, (n));                                                                   \
    } while (0)
