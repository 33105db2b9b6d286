/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The loop over the upload queue for the planner of --rw, which has no ledger, and the functions that record the
 * outcomes of its steps.
 *
 * An inode owns up to three keys of the store: that of its object (ufs_at), that of an *obsolete object* whose content
 * nobody needs, and the key of its running step. The inode *claims* (reserves) each of these keys, unless the key
 * simply is its path. No other inode writes or deletes a claimed key.
 */
#pragma once

#include "meta/writeback/task/writeback_task.h"

#define WRITEBACK_WAIT_MIN_NS (50 * WRITEBACK_MS)
/* The deletion of a directory's old key waits this long for the keys below it to go. */
#define WRITEBACK_EMPTYING_NS  (60000 * WRITEBACK_MS)
#define WRITEBACK_NOT_EMPTY_NS (200 * WRITEBACK_MS)
/* After this many refused deletions, a directory is assumed to hold files of another program, and stays. */
#define WRITEBACK_NOT_EMPTY_ATTEMPTS 25u

/* --- writeback_pass.c --- */
enum { VISIT_HANDLED, VISIT_PASSED, VISIT_FULL }; /* After PASSED and FULL, the inode keeps its place in the queue. */

struct writeback_pass {
    struct writeback_offer offer;
    uint64_t left_ns; /* no inode that stays in the queue is due before this */
    /* True in writeback_pass_sweep(). All workers share that scan's cursor, so no file is left to another worker. */
    bool is_sweep;
    int (*visit)(struct writeback_pass *, uint64_t inode);
};
/* Visit each inode that is due, and respond to the worker. */
int writeback_pass_run(struct writeback_pass *p);
/* Finishes an item whose changes are all in the store: its written blocks become cached data. With `leaves`, the item
 * leaves the queue. Returns a VISIT_* value or an error. */
int writeback_pass_finish(struct writeback_pass *p, struct writeback_item *t, bool leaves);
/* Scans the next page of the queue while a restored cluster is paused, in any mode. Files that the store already has
 * become clean. The worker gets no task. */
int writeback_pass_sweep(struct run *u);
/* Call the next three in this order to start an attempt of the item's step. With takes_state, the attempt reads the
 * file. With `needed`, writers must preserve what it reads (writeback_hold_begin()). */
void writeback_pass_lease(struct writeback_pass *p, struct writeback_item *t, bool takes_state, bool needed);
struct rec_writeback_task writeback_pass_task(struct writeback_item *t);
void writeback_put_leased(struct writeback_item *t);

uint64_t writeback_recheck_ns(const struct writeback_item *t);
/* May an earlier request for the inode still reach the store? 1 or 0. */
int writeback_expects_late_request(struct run *u, const struct meta_inode *i);
void writeback_put_fenced(struct writeback_item *t); /* for a step whose worker's lease is over */
void writeback_put_saved(struct writeback_item *t);  /* for a saved file that only waits for its last close */
void writeback_put_blocked(struct writeback_item *t, uint32_t error);
typedef int writeback_describe_fn(void *arg, struct writeback_item *t, struct rec_writeback_entry *ret);
int writeback_list_queue(struct run *u, writeback_describe_fn *describe, void *arg); /* handles writeback_list */

/* --- writeback_outcome.c: these record a worker's report. A returned time says when the inode is due again --- */
typedef uint64_t writeback_outcome_fn(struct writeback_item *t, const struct msg_writeback_report *msg,
                                      struct meta_writeback_counters *counters);
/* Reads the reported item. -ESTALE: the report is about another attempt. */
int writeback_outcome_read(struct writeback_item *t, struct run *u);
/* Records the worker's report, and writes the item. ended() is called if the step is known to have succeeded or to have
 * had no effect. */
int writeback_outcome_put(struct writeback_item *t, writeback_outcome_fn *ended);
bool writeback_step_is_cancelled(const struct writeback_item *t);
void writeback_step_end(struct writeback_item *t);
/* For a successful step, call writeback_outcome_count(), then one of the next two, then writeback_step_done(). */
void writeback_outcome_count(const struct writeback_item *t, const struct msg_writeback_report *msg,
                             struct meta_writeback_counters *counters);
void writeback_obsolete_gone(struct writeback_item *t);
void writeback_object_written(struct writeback_item *t, struct rec_writeback_object object);
uint64_t writeback_step_done(struct writeback_item *t);
/* Records a step that the store has not carried out. Returns whether the next step may begin at once, without an
 * error. */
bool writeback_not_written(struct writeback_item *t, const struct msg_writeback_report *msg);
