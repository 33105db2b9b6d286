/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cluster's history, for cv log: slow operations, events, warnings in logs, and removals. The leader stores it as
 * records (wire/record.h), so it survives failovers and restarts. It only observes: no request waits for it, and what
 * cannot be stored is dropped. A leader that dies loses about its last second.
 *
 *      check-ins, cv top --> inbox --.
 *                                     thread "history": find paths --> limit rates --> pages --> records, each second
 *      the applier --------> notes --'
 *
 * Any thread may call the functions.
 */
#pragma once

#include "master/apply/master_applier.h"
#include "wire/membership.h"

struct master_history;

/* Starts the history's thread. Call it before the applier starts. options is borrowed, for history_ms. loop is as for
 * master_records_init(). Errors: -ENOMEM; those of thread_start(). */
int master_history_start(struct master_core *core, const struct master_options *options, struct master_applier *applier,
                         struct loop *loop, struct master_history **ret);
/* Saves the pages once more. Call it before the applier stops. */
void master_history_stop(struct master_history *h);
struct master_history *master_history_free(struct master_history *h);

/* Queues a copy of the entry, without taking the namespace's lock. */
void master_history_add(struct master_history *h, enum history_stream stream, const struct rec_history_entry *e);

/* Serves a query of the history. The response includes all entries up to now, and points into texts. The call may
 * block. Errors: -EINVAL; -CV_NOT_LEADER; -ENOMEM. */
int master_history_read(struct master_history *h, const struct msg_slow_log *m, struct buf *texts,
                        struct msg_slow_log_response *ret);
