/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports this worker's requests to stores (ufs/ufs_meter.h) to the leader. Owner: the background loop.
 */
#pragma once

#include "worker/core/worker_master.h"

/* The state of the reports. Initialize it with zeros. */
struct worker_usage {
    struct worker_call call;
    struct buf stores, directories; /* the two lists of the usage report that the leader has not acknowledged yet */
    uint32_t count, directory_count;
    uint64_t id;
    bool sending;
};

/* Call it every second. It sends nothing while no store gets requests. */
void worker_usage_report(struct worker_usage *u, struct worker_master *master);
/* Call it after the link to the master has stopped. */
void worker_usage_fini(struct worker_usage *u);
