/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Questions that a worker asks the master now and then: which sessions with descriptors of ours have ended, and which
 * blocks nothing refers to (a sweep over all stored blocks, at the pace that the leader grants: wire/sweep.h). Owner: the background loop.
 */
#pragma once

#include "worker/core/worker_core.h"
#include "worker/core/worker_master.h"

struct worker_periodic;

int worker_periodic_new(struct loop *loop, struct worker_core *core, struct worker_master *master,
                        struct worker_metrics *metrics, struct worker_periodic **ret);

/* Registered, perhaps with a master of a later incarnation: then ask about all stored blocks at once, page after page. */
void worker_periodic_registered(struct worker_periodic *c);
/* Adds the request for pages to a heartbeat. */
void worker_periodic_describe(struct worker_periodic *c, struct msg_worker_heartbeat *h);
/* A heartbeat was answered. */
void worker_periodic_beat(struct worker_periodic *c, const struct msg_worker_heartbeat_response *a);

/* The master is stopped already. stopped() runs, perhaps from in here, when nothing is under way. */
void worker_periodic_stop(struct worker_periodic *c, void (*stopped)(void *arg), void *arg);
struct worker_periodic *worker_periodic_free(struct worker_periodic *c);
