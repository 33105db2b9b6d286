/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects the outcomes of this worker's requests to stores and to other workers, for its next report
 * (report/outcomes.h). A get counts as slow while somebody waits for it and its first byte is overdue, so a store that
 * hangs shows before any request has ended. Owner: the background loop.
 */
#pragma once

#include "base/list.h"
#include "report/outcomes.h"

/* The outcomes since the last report. Initialize the struct with zeros. */
struct worker_outcomes {
    struct buf sources; /* private */
    struct list gets;
};

/* One get from a store. The caller embeds it in its own state. */
struct store_get {
    struct list link;
    uint64_t sent_ns, waited_ns; /* when the request was sent, and how long its first byte took; 0: it has not come */
    uint32_t attachment;
    bool urgent;
};

void worker_outcomes_fini(struct worker_outcomes *o);

/* Start timing a GET. urgent: a reader waits for it. Every get that has begun must end. */
void store_get_begin(struct worker_outcomes *o, struct store_get *g, uint32_t attachment, bool urgent);
void store_get_receives(struct store_get *g);
void store_get_end(struct worker_outcomes *o, struct store_get *g, int result);

/* Note that a store could not be opened. */
void worker_outcomes_no_store(struct worker_outcomes *o, uint32_t attachment, int error);
/* Note that a call has not reached another worker. */
void worker_outcomes_no_peer(struct worker_outcomes *o, uint64_t worker, int error);
/* Note how long a copy from another worker's cache took. The worker has no baseline for that time, so a report of
 * "slow" only supports a client's complaint about the same worker. */
void worker_outcomes_copied(struct worker_outcomes *o, uint64_t worker, uint32_t bytes, uint64_t ns);

void worker_outcomes_report(struct worker_outcomes *o, struct rows *rows);
