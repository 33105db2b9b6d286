/* SPDX-License-Identifier: Apache-2.0 */
/* What the parts of one worker share. Set up before any thread runs; fields are read-only but for the atomic ones. */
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
    uint64_t life; /* random: another one after each start */
    struct worker_jobs *jobs;
    struct rdma_service *rdma; /* may be NULL */
    struct loop *background;
    struct worker_master *master;     /* background loop */
    struct worker_volumes *volumes;   /* any thread */
    struct worker_exports *exports;   /* any thread */
    struct worker_history *history;   /* any thread */
    struct worker_fences *fences;     /* any thread */
    struct worker_lost lost;          /* any thread */
    struct worker_fill *fill;         /* worker_fill_want(): any thread */
    struct worker_outcomes *outcomes; /* background loop */
    struct fill_peers *peers;         /* background loop */
    struct host_copies *host_copies;  /* any thread */
    struct reader_trees *trees;       /* any thread */
    struct saved_blocks *saved;       /* any thread */
    _Atomic uint64_t served_bytes;    /* any thread */
    _Atomic uint64_t written_bytes;   /* any thread */
    _Atomic uint64_t filled_bytes;    /* any thread */
    _Atomic uint64_t misses;          /* requests of readers that waited for a fetch; any thread */
    _Atomic uint64_t repaired_blocks, repair_bytes, repair_failures, scrubbed_bytes; /* any thread */
    _Atomic uint32_t works;       /* requests on disk threads now; any thread */
    _Atomic uint32_t registered;  /* 1: known to the master that leads; any thread */
    _Atomic uint32_t incarnation; /* of the master last registered with; 0: none yet; any thread */
    /* The cluster's time at the last heartbeat; 0: the leader does not say. The same, less what is in doubt; since when. Any thread */
    _Atomic uint64_t date_ns, sure_date_ns, doubt_age_ns;
    _Atomic bool expires; /* this worker deletes expired files; any thread */
    _Atomic bool forgets; /* the masters have too many names; any thread */
    _Atomic bool
        drops_missed; /* the master has forgotten some, or a volume has, since the last heartbeat; any thread */
    uint32_t checked; /* incarnation in which all that is here was asked about; background loop */
};

/* Count in a block of metrics that may be missing. */
#define WORKER_COUNT(metrics, field, n)                                                                                \
    do {                                                                                                               \
        struct worker_metrics *worker_count_ = (metrics);                                                              \
        if (worker_count_)                                                                                             \
            counter_add(&worker_count_->field, (n));                                                                   \
    } while (0)
