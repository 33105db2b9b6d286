/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread "top": the leader's live view of the cluster, for cv top.
 *
 *      clients, workers --reports--> network loops --copy--> inbox --once a second--> aggregates --rows--> cv top
 *
 * Network loops only copy a report. Everything else happens on this thread, in bounded memory. Only events are stored,
 * in the history. A new leader begins empty, and has the whole picture after one report from everybody.
 */
#pragma once

#include "conf/metrics.h"
#include "report/rows.h"

struct top;
struct loop;
struct master_status;
struct rpc_request;

/* Creates the state of the thread "top". status is borrowed, and must be complete by top_start(). metrics may be NULL.
 * Errors: those of loop_new(). */
int top_new(struct master_status *status, struct metrics *metrics, uint32_t io_backend, struct top **ret);
struct top *top_free(struct top *t); /* call it after the network loops have ended */

int top_start(struct top *t);
/* Stops querying the applier, and refuses requests. Call it before the applier stops. */
void top_stop(struct top *t);

/* Any thread. Queues the report of a ROW_WORKER, or of a ROW_CLIENT with its session as id. `last` means that the
 * session is closing. */
void top_post(struct top *t, enum row_kind kind, uint64_t id, struct text report, bool last);

/* Takes MSG top or top_report on a network loop, which later sends the response. */
void top_request(struct top *t, struct loop *home, struct rpc_request *rpc,
                 int administrator); /* 1, 0, or the error that refuses the request */
