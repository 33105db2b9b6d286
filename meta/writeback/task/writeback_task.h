/* SPDX-License-Identifier: Apache-2.0 */
/* The functions that both planners of write-back (ledger/ and rw/) use to turn queued inodes into tasks for workers,
 * and to record the workers' reports. */
#pragma once

#include "meta/meta_branches.h"
#include "meta/writeback/writeback_item.h"

static inline void writeback_count(const struct run *u, enum writeback_branch branch)
{
    u->q->branches |= (uint64_t)!u->dry << branch;
}

/* --- writeback_spread.c --- */
int writeback_spread(struct run *u, uint32_t attachment);
/* Queues the next page of children of one renamed directory. With a ledger, the directory is listed in the store before
 * this is called. */
int writeback_spread_page(struct run *u, uint32_t attachment, uint64_t directory);
int writeback_carry(struct run *u, uint64_t inode); /* queues one inode of a renamed directory */

/* --- writeback_tree.c --- */
struct writeback_tree {
    bool locked;    /* before the rename: a name below the directory has an intent */
    bool lags;      /* during the rename: some object has not moved yet, or its old key still exists */
    uint32_t error; /* the error of a name whose object has not moved */
    uint64_t progress;
};
int writeback_tree_read(const struct writeback_item *directory, struct writeback_tree *ret);

/* --- writeback_early.c --- */
bool writeback_seems_temporary(struct text name);
/* Do the file's size, name and store allow an upload before the close? */
bool writeback_early_is_suited(const struct run *u, const struct meta_inode *i);
bool writeback_early_only_grows(const struct writeback_item *t);
int writeback_early_may_begin(const struct writeback_item *t);    /* 1 or 0 */
bool writeback_early_has_grown(const struct writeback_item *t);   /* Has the file grown enough for another attempt? */
bool writeback_was_only_appended(const struct writeback_item *t); /* since the step began; false if not known */
bool writeback_early_is_wasted(const struct writeback_item *t);
void writeback_early_adopt(struct writeback_item *t); /* Turns the early step into an ordinary upload. Puts no row. */

/* --- writeback_space.c --- */
/*
 * Is this a large, closed file that is incomplete? Such a file is *stranded*: no ordinary upload will free its blocks.
 */
bool writeback_is_stranded(const struct run *u, const struct meta_inode *i);
/* Has a closed, incomplete file been uploaded whole to a staging key? Then its blocks can become clean. */
bool writeback_has_spilled_all(struct writeback_item *t);

/* --- writeback_commands.c --- */
/* Describes an item for cv sync status. The result has the key and the error message, even if the requester may not see
 * them. */
struct rec_writeback_entry writeback_item_shown(const struct writeback_item *t, bool open);
struct text writeback_key_to_show(const struct writeback_item *t);
bool writeback_is_callers(const struct writeback_item *t);
int writeback_control(struct run *u);

/* --- writeback_step.c: these change the item, and put nothing --- */
/* Starts a step in the item. With `same`, the step writes the same data and attributes that the inode's object has. */
void writeback_step_begin(struct writeback_item *t, enum writeback_step step, struct text key, bool same);
void writeback_step_undo(struct writeback_item *t); /* for an upload or copy that has not happened */
struct rec_writeback_task writeback_task_of(const struct writeback_item *t);
/* Blocks the item with an error that the leader has found itself, and adds advice for the user. */
void writeback_block(struct writeback_item *t, uint32_t error);
uint64_t writeback_retry_ns(const struct run *u, uint32_t attempts);
/* The writeback_report_*() functions record a worker's report. A returned time says when the inode is due again. */
void writeback_report_progress(struct writeback_item *t, struct meta_writeback_counters *counters);
/* Counts a successful step. */
void writeback_report_count(const struct writeback_item *t, struct meta_writeback_counters *counters);
uint64_t writeback_report_error(struct writeback_item *t);
/*
 * Records a failed attempt. The step stays in the row: the next attempt finds out what happened. A request of this
 * attempt may still reach the store until late_until_ns; 0: none can.
 */
uint64_t writeback_report_failure(struct writeback_item *t, uint64_t late_until_ns);

/* What a step writes. */
struct writeback_version {
    uint64_t size;
    const struct text *bytes; /* the content to write; NULL: the file's content */
    bool is_outdated;         /* the file's record describes newer content */
    bool may_move;
};

/* --- writeback_offer.c --- */
/*
 * The response that is being built for a worker's poll for tasks. The tasks are appended to the request's data buffer.
 */
struct writeback_offer {
    struct run *u;
    const struct msg_writeback_take *msg;
    bool put; /* false: this pass only fetches rows, and changes nothing */
    uint32_t tasks, large, saved_count;
    uint32_t kept, kept_large; /* slots that are kept free for uploads whose writers are about to pause */
    struct buf saved;
};
bool writeback_offer_is_full(const struct writeback_offer *o); /* Has the response reached its limit of bytes? */
bool writeback_offer_takes_early(const struct writeback_offer *o);
/*
 * Did this worker finish the last attempt of this early upload? Then the next attempt is sent without WRITEBACK_AGAIN.
 */
bool writeback_early_continues(const struct writeback_offer *o, const struct writeback_item *t);
/* Is the item better left to the worker that has the data? 1 or 0. */
int writeback_offer_is_anothers(const struct writeback_offer *o, struct writeback_item *t);
/*
 * Should this worker skip a large item? It should if it has no slot for large files, or if another worker has the data.
 */
int writeback_offer_passes_large(const struct writeback_offer *o, struct writeback_item *t);
/* Pauses the item's writers. Returns false if they will not yield soon, so the caller postpones the item. */
bool writeback_offer_awaits_writers(struct writeback_offer *o, const struct writeback_item *t,
                                    enum writeback_writers writers, bool large);
/*
 * Call the next three in this order to start an attempt of the item's step. With takes_state, the attempt reads the
 * file. With `needed`, writers must preserve what it reads (writeback_hold_begin()).
 */
void writeback_offer_lease(const struct writeback_offer *o, struct writeback_item *t, bool takes_state, bool needed);
int writeback_offer_append(const struct writeback_offer *o, struct writeback_item *t, struct rec_writeback_task *task,
                           const struct writeback_version *version);
void writeback_offer_given(struct writeback_offer *o, const struct writeback_item *t, bool large, bool takes_state);
/* Calls writeback_clean_put(), and notifies the worker. */
void writeback_offer_clean(struct writeback_offer *o, struct writeback_item *t, const struct buf *blocks,
                           uint32_t count);
void writeback_offer_respond(struct writeback_offer *o);
int writeback_release_lost(struct run *u);
bool writeback_has_open_needs(const struct run *u); /* Has the apply thread requested rows that are not fetched yet? */

/* --- writeback_content.c --- */
/* Complete a task with content and attributes, and append it to the list. Changes nothing.
 * Returns how many changes of extended attributes it leaves out. */
int writeback_task_append(struct writeback_item *t, struct rec_writeback_task *task,
                          const struct writeback_version *version, struct buf *list);
/* Does this attempt copy the beginning of the file from its existing object, even if the cache has those bytes? Only a
 * first attempt does. */
bool writeback_extends_object(const struct writeback_item *t);
/* May a session that has not reported its open files to this leader be writing the file? Returns 1 or 0. */
int writeback_content_has_unreported_writer(struct writeback_item *t);
/* Is the file open for writing, or may an unreported session write it? */
int writeback_may_be_written(struct writeback_item *t);
/*
 * These two make a file clean once the store has all of it. writeback_clean_read() appends a saved_block for each
 * extent row, and returns how many. writeback_clean_put() removes these rows.
 */
int writeback_clean_read(struct writeback_item *t, struct buf *list);
void writeback_clean_put(struct writeback_item *t, struct wire_list blocks);

/*
 * May the request ask for more rows in advance? A page of deep keys can need more rows than a request may read. So once
 * half of that limit is used, only the first inode of the page asks for more.
 */
static inline bool writeback_may_read_ahead(const struct run *u)
{
    return u->q->need_count < META_NEEDS_MAX / 2;
}
