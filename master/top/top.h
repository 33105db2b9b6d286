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

struct top; /* opaque: top_internal.h */
struct loop;
struct master_status;
struct rpc_request;

/* status is borrowed, and complete by top_start(); metrics may be NULL. Errors: those of loop_new(). */
int top_new(struct master_status *status, struct metrics *metrics, uint32_t io_backend, struct top **ret);
struct top *top_free(struct top *t); /* after the network loops have ended */

int top_start(struct top *t);
/* Before the apply thread stops: ask it nothing more, and refuse requests. */
void top_stop(struct top *t);

/* Any thread: a report of a ROW_CLIENT (id: its session) or a ROW_WORKER. last: the session closes. */
void top_post(struct top *t, enum row_kind kind, uint64_t id, struct text report, bool last);

/* On a network loop: MSG top or top_report; answered there later. */
void top_request(struct top *t, struct loop *home, struct rpc_request *rpc,
                 int administrator); /* 1, 0, or why it is refused */
