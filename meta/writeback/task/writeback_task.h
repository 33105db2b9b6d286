/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the queue of write-back into tasks for workers. writeback_item.h lists the files. */
#pragma once

#include "meta/writeback/writeback_item.h"

/* --- writeback_round.c --- */
/* Begin, continue or end the round. Returns 1 if no step may begin now, or 0. */
int writeback_round_advance(struct run *u, uint32_t attachment);

/* --- writeback_spread.c --- */
int writeback_spread(struct run *u, uint32_t attachment);

/* --- writeback_tree.c --- */
struct writeback_tree {
    bool locked;    /* before the rename: a name below it has an intent */
    bool lags;      /* during it: some object is not at its wanted key alone */
    uint32_t error; /* of a name that lags */
    uint64_t progress;
};
int writeback_tree_see(const struct writeback_item *directory, struct writeback_tree *ret);

/* --- writeback_early.c --- */
/* In place of writeback_decide(), for a worker that knows early steps. may_send: it has a slot for one. */
int writeback_early_decide(struct writeback_item *t, const struct writeback_order *order, bool may_send,
                           struct writeback_plan *ret);
bool writeback_early_is_wasted(const struct writeback_item *t);
void writeback_early_adopt(struct writeback_item *t); /* puts no row */

/* --- writeback_rules.c --- */
/* Changes nothing. */
int writeback_decide(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *ret);
bool writeback_waits_for_close(const struct writeback_item *t);
/* Can it be uploaded to its staging key now? Its object would become its spare. */
bool writeback_may_stage(struct writeback_item *t);
/* Is it open for writing, or the file that has replaced it? 1 or 0. */
int writeback_is_open(const struct writeback_item *t);
/* Has the store done all that its intent asks for? This does not look below a directory. */
bool writeback_intent_is_met(struct writeback_item *t);

/* --- writeback_content.c --- */
/* Complete a task with content and attributes, and append it to the list. Changes nothing.
 * Returns how many changes of extended attributes it leaves out. */
int writeback_task_append(struct writeback_item *t, struct rec_writeback_task *task, struct buf *list);
/* The worker that has the start of a large file; 0: anybody will do. */
int writeback_content_home(struct writeback_item *t, uint64_t *ret);
/* May a session that has not told this leader its open files be writing it? 1 or 0. */
int writeback_content_has_unseen_writer(struct writeback_item *t);
/* The store has all of the file. See appends a saved_block for each extent row and returns how many; put removes these rows. */
int writeback_clean_see(struct writeback_item *t, struct buf *list);
void writeback_clean_put(struct writeback_item *t, struct wire_list blocks);

/* A page of deep keys can need more rows than a request may read. So after half of those, only the first inode of the page reads on. */
static inline bool writeback_may_read_ahead(const struct run *u)
{
    return u->q->need_count < META_NEEDS_MAX / 2;
}

/* --- writeback_reindex.c --- */
/* See the rows of the next page. With `put`, enter its claims into the index. */
int writeback_reindex(struct run *u, uint32_t attachment, bool put);
