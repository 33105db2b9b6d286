/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports to the leader what is wrong with this worker's replicas (MSG replica_report). A thread of its own reports:
 *
 *      interrupted   blocks that were being written at a power cut. Until the leader has that, unsettled ones are refused
 *      damaged       blocks in which a reader or the scrub found damage
 *      missing       the audit: blocks whose rows name this worker, and that its index lacks. It runs after the start, after a
 *                    volume has left service, and on request
 */
#pragma once

#include "worker/repair/copy_thread.h"

struct worker_audit;

/* All arguments are borrowed. Errors: -ENOMEM. */
int worker_audit_new(struct loop *background, struct worker_master *master, struct worker_core *core,
                     struct worker_audit **ret);
int worker_audit_start(struct worker_audit *a);
/* Returns the thread, which the caller stops, joins, and wakes after each heartbeat. */
struct copy_thread *worker_audit_thread(struct worker_audit *a);
struct worker_audit *worker_audit_free(struct worker_audit *a);

/* Request an audit. Any thread may call this. */
void worker_audit_request(struct worker_audit *a);
