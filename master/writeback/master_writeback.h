/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The thread "sync" watches write-back (meta/writeback). Once a second it reads the write-back rows, writes them to
 * sync.db, and keeps a summary for health and metrics. Write-back does not depend on it. All functions: any thread.
 */
#pragma once

#include "master/core/master_core.h"
#include "wire/writeback_flags.h"

struct master_ufs;
struct master_writeback;

/* sync.db is created in dir once an attachment writes back. Errors: -ENOMEM; those of thread_start(). */
int master_writeback_start(struct master_core *core, struct master_ufs *ufs, const char *dir,
                           struct master_writeback **ret);
void master_writeback_stop(struct master_writeback *m); /* call it before the thread "ufs" ends; accepts NULL */
/* Call this after the thread "ufs" has ended. */
struct master_writeback *master_writeback_free(struct master_writeback *m);

/* Triggers a new count of orphaned keys, after an attachment was added or such keys were deleted. */
void master_writeback_recount(struct master_writeback *m);

/* Queues a committed report for sync.db. */
void master_writeback_note(struct master_writeback *m, const struct msg_writeback_report *report);

/* Calls each() for the attachments that write back, as of the last second. age_ms is the age of the oldest change that
 * the store lacks. */
void master_writeback_each(struct master_writeback *m,
                           void (*each)(void *arg, const struct rec_writeback_attachment *attachment, uint64_t age_ms),
                           void *arg);

/* Appends write-back's problems as nodes of the role "problem". Returns how many. */
uint32_t master_writeback_problems(struct master_writeback *m, bool paths, struct buf *list);

struct master_gauges;
void master_writeback_gauges(struct master_writeback *m, struct master_gauges *g);
