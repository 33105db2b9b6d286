/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For the planner of --rw, which has no ledger and goes through the queue of inodes.
 *
 * An inode owns up to three keys of the store: that of its object (ufs_at), that of an *obsolete object* whose content nobody needs, and
 * the key of its running step. It *claims* each of them unless the key simply is its path. Nobody else writes or deletes a claimed key.
 */
#pragma once

#include "meta/writeback/task/writeback_task.h"

#define WRITEBACK_WAIT_MIN_NS        (50 * WRITEBACK_MS)
#define WRITEBACK_EMPTYING_NS        (60000 * WRITEBACK_MS) /* a directory's old key waits so long for the keys below it */
#define WRITEBACK_NOT_EMPTY_NS       (200 * WRITEBACK_MS)
#define WRITEBACK_NOT_EMPTY_ATTEMPTS 25u /* then the directory holds files of another program, and stays */

/* --- writeback_pass.c --- */
enum { VISIT_HANDLED, VISIT_PASSED, VISIT_FULL }; /* after the last two, the inode keeps its place in the queue */

struct writeback_pass {
    struct writeback_offer offer;
    uint64_t left_ns; /* no inode that stays in the queue is due before this */
    bool is_sweep;    /* all workers share its cursor, so it leaves no file to another one */
    int (*visit)(struct writeback_pass *, uint64_t inode);
};
/* Visit each inode that is due, and respond to the worker. */
int writeback_pass_run(struct writeback_pass *p);
/* The store lacks nothing of the item. Its blocks become cache, and it may leave the queue. Returns as a visit does. */
int writeback_pass_finish(struct writeback_pass *p, struct writeback_item *t, bool leaves);
/* After a restore, in any mode: scan the next page of the queue, and make clean the files that the store has. Gives no task. */
int writeback_pass_sweep(struct run *u);
/* An attempt of the item's step, in this order. needed: writeback_hold_begin(). */
void writeback_pass_lease(struct writeback_pass *p, struct writeback_item *t, bool takes_state, bool needed);
struct rec_writeback_task writeback_pass_task(struct writeback_item *t);
void writeback_put_leased(struct writeback_item *t);

uint64_t writeback_recheck_ns(const struct writeback_item *t);
int writeback_expects_late_request(struct run *u, const struct meta_inode *i); /* 1 or 0 */
void writeback_put_fenced(struct writeback_item *t);                           /* the worker's lease is over */
void writeback_put_saved(struct writeback_item *t);                            /* it only waits for the last close */
void writeback_put_blocked(struct writeback_item *t, uint32_t error);
typedef int writeback_describe_fn(void *arg, struct writeback_item *t, struct rec_writeback_entry *ret);
int writeback_list_queue(struct run *u, writeback_describe_fn *describe, void *arg); /* handles writeback_list */

/* --- writeback_outcome.c: for the report that is being run. Those with a time return when the inode is due --- */
typedef uint64_t writeback_outcome_fn(struct writeback_item *t, const struct msg_writeback_report *msg,
                                      struct meta_writeback_counters *counters);
int writeback_outcome_read(struct writeback_item *t, struct run *u); /* -ESTALE: it is about another attempt */
/* Record it, and put the item. ended() deals with a step that is known to be done or not done. */
int writeback_outcome_put(struct writeback_item *t, writeback_outcome_fn *ended);
bool writeback_step_is_cancelled(const struct writeback_item *t);
void writeback_step_end(struct writeback_item *t);
/* A step that is done is counted, has one of the two effects, and ends. */
void writeback_outcome_count(const struct writeback_item *t, const struct msg_writeback_report *msg,
                             struct meta_writeback_counters *counters);
void writeback_obsolete_gone(struct writeback_item *t);
void writeback_object_written(struct writeback_item *t, struct rec_writeback_object object);
uint64_t writeback_step_done(struct writeback_item *t);
/* Returns whether the next step may begin at once, without an error. */
bool writeback_not_written(struct writeback_item *t, const struct msg_writeback_report *msg);
