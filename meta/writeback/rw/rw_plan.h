/* SPDX-License-Identifier: Apache-2.0 */
/* The plan that says what write-back does next for one inode with --rw. rw_rules.c chooses the plan, rw_take.c carries
 * it out, and rw_report.c records the outcome. */
#pragma once

#include "meta/writeback/rw/rw.h"
#include "meta/writeback/task/writeback_pass.h"

enum rw_action {
    RW_WAIT,     /* wait until due_ns */
    RW_BEGIN,    /* begin the plan's step at the plan's key */
    RW_REPEAT,   /* repeat the step in the inode's row */
    RW_CHECK,    /* check whether the step in the row took effect */
    RW_FENCE,    /* the worker's lease is over: wait until none of its requests can arrive */
    RW_DROP,     /* forget the unfinished delete in the row */
    RW_WITHDRAW, /* withdraw an intent that has expired or was refused */
    RW_BLOCK,    /* block the inode with the plan's error */
    RW_SAVED,    /* wait for the last close */
    /* The inode has no name, but somebody reads its object. It leaves the queue, and keeps its key reserved. */
    RW_KEEP,
    RW_CLEAN, /* an unpublished file was uploaded to free the cache: make its written blocks clean */
    RW_FINISH,
};

struct rw_plan {
    enum rw_action action;
    uint8_t step; /* enum writeback_step */
    struct text key;
    uint64_t due_ns;
    uint32_t error;
    struct meta_inode holder; /* the inode that has reserved the wanted key; id 0: none */
    bool inherit; /* we take over the holder's object as our obsolete object. Otherwise the holder must leave the key */
    bool early, adopts; /* early: the attempt precedes the close. adopts: an early step becomes an ordinary upload. */
};

/* Chooses the next action for the item, and changes nothing. */
int rw_decide(struct writeback_item *t, const struct writeback_offer *o, struct rw_plan *ret);

/* --- rw_conflict.c --- */
/* Returns when a file with a conflict is dropped in favour of the other program's object. UINT64_MAX: never. */
uint64_t rw_conflict_expiry_ns(const struct writeback_item *t);
int rw_conflict_has_expired(struct writeback_item *t, struct meta_inode *ret_parent); /* 1 or 0 */
int rw_conflict_drop(struct writeback_item *t, struct meta_inode *parent);
