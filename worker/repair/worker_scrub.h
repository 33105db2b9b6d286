/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The scrub reads all that this worker stores and checks it against its checksums, within worker.scrub_rate. It drops a
 * damaged chunk that a bucket has too, so the next reader fetches it again. It reports damaged written data
 * (worker_audit.h): the repair mends that from another replica, or the file is listed as lost.
 *
 * A pass begins worker.scrub_interval_ms after the last one, or by cv scrub start. The file "scrub" in the worker's
 * first directory keeps its place over restarts. That is one line of numbers: the format (1), the fields of
 * scrub_state, the inode and the block.
 */
#pragma once

#include "worker/repair/worker_audit.h"

struct worker_scrub;

/* All arguments are borrowed. Errors: -ENOMEM. */
int worker_scrub_new(struct worker_core *core, struct worker_audit *audit, struct worker_scrub **ret);
int worker_scrub_start(struct worker_scrub *s);
/* Returns the thread, which the caller stops and joins. */
struct copy_thread *worker_scrub_thread(struct worker_scrub *s);
struct worker_scrub *worker_scrub_free(struct worker_scrub *s);

/* Pass on the leader's order for the scrub. Any thread. The scrub does nothing before the leader's first order. */
void worker_scrub_order(struct worker_scrub *s, const struct rec_scrub_order *order);
struct rec_scrub_state worker_scrub_state(struct worker_scrub *s);
