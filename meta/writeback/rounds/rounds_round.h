/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In mode fs the store advances in rounds. A round takes the attachment as it is at one moment, the *cut*. Each closed inode that the
 * store lacks then is a *member*. When all members have arrived, the keys that were removed before the cut may be deleted.
 *
 *      1. A member goes to its key of the cut, even if it is removed or renamed afterwards. So a round ends, however fast a job is.
 *      2. A small marker goes with its bytes of the cut. A larger one that is overwritten in place waits under its staging key. Any
 *         other marker that changes afterwards is stuck.
 *      3. A key is deleted only after a whole round that was cut after its removal. Removed markers go first, within that round.
 *         Staging keys, and keys that are in another file's way, need no round.
 *      4. A round with a stuck member sends the others, and allows no removal. The same holds if a marker was missing or half written
 *         at the cut: the store still has its older version, which names older files.
 *      5. A file that was never closed is no member, but the leader waits a second for a close that is on its way.
 *      6. A cut counts only if no mount has an own directory in the attachment, since the leader has not seen all changes there.
 *      7. Later changes need no round, but they leave a member's key alone until it has arrived.
 *      8. A marker is *doubtful* if an unsaved file was removed from its scope after it was written. It may describe a checkpoint that
 *         the job is deleting. So it goes only in a round, after the other markers. So does a rename in a store that really renames,
 *         which loses the old key at once. Such renames, and the markers that wait for them, go before the doubtful markers.
 *      9. Such a store copies instead, if the old key is a marker's, or may be named by a marker that a late one is to replace.
 *
 *      IDLE --> CUTTING --> SENDING --> ENDING --> IDLE
 *
 * CUTTING searches the queue for members, and ENDING deletes the round's rows. Both take a request for each page, and no step begins
 * meanwhile. Users go on: an inode that leaves its name during CUTTING records that name first.
 */
#pragma once

#include "meta/writeback/writeback_rounds.h"

#define WRITEBACK_BLOCKER_ATTEMPTS                                                                                     \
    5 /* an upload that failed so often holds back only markers, and what was renamed with it */

enum round_state { ROUND_IDLE, ROUND_CUTOFF, ROUND_SENDING, ROUND_ENDING };

/* The round is at the lowest stage that has a member. A member that waits for one of a later stage joins that stage. */
enum round_stage {
    STAGE_NONE,   /* no member */
    STAGE_FILES,  /* data and markers, in the order of rounds_order.c */
    STAGE_LATE,   /* rule 8 */
    STAGE_STUCK,  /* rule 4: the round ends when it gets here */
    STAGE_UNMARK, /* removed markers */
};
#define STAGE_SHIFT    60 /* in a place of KEYSPACE_MEMBER */
#define DOUBTFUL_SHIFT 59 /* this bit puts a member at the end of its stage */

/* --- rounds_member.c --- */
bool writeback_has_rounds(const struct run *u, uint32_t attachment);
/* Ask for a cut at this time or soon after. Puts the counter row. */
void writeback_round_want(struct run *u, uint32_t attachment, uint64_t at_ns);
/* Rule 4: the running round allows no removal. Puts the counter row. */
void writeback_round_spoil(struct run *u, uint32_t attachment);
bool writeback_round_has_reached(const struct writeback_item *t, enum round_stage stage);
/* May this member do what rule 8 puts off? */
bool writeback_round_admits_late(const struct writeback_item *t);

/* The stage that the item's state calls for. writeback_item_put() moves it there. */
enum round_stage writeback_member_stage(const struct writeback_item *t);
/* Is it a member whose path is no longer that of the cut? */
bool writeback_member_has_moved(const struct writeback_item *t);
/* Is it a member that is a marker, and has changed since the cut? */
bool writeback_member_is_outdated(const struct writeback_item *t);
/* Rule 2: does it upload its bytes of the cut, and not those that it has now? */
bool writeback_member_sends_copy(const struct writeback_item *t);
bool writeback_member_sends_staged(const struct writeback_item *t); /* the same for a larger marker */
int writeback_member_copy_read(const struct writeback_item *t, struct text *ret);
void writeback_member_copy_put(struct writeback_item *t, struct text bytes);
/* Rule 7. *ret: the member that the item has to wait for, or 0. */
int writeback_member_read_rival(const struct writeback_item *t, uint64_t *ret);

/* Is it unlikely that another attempt helps soon? */
bool writeback_is_stuck(const struct meta_writeback_row *row);
/* Is it open for writing, without an earlier closed state that the store lacks? */
bool writeback_is_unfinished(const struct run *u, const struct meta_inode *i);
/* Rule 9. */
bool writeback_keeps_old_key(const struct writeback_item *t);
/* Would its next step rename its object in the store? */
bool writeback_moves_object(const struct writeback_item *t);

/* --- rounds_past.c --- */
/* *ret: the directory that is the scope of this marker; 0 if it is no marker. */
int writeback_scope_read(struct run *u, const struct meta_inode *i, uint64_t *ret);
/* Have the directories above it fetched, for the next call. */
int writeback_past_prepare(struct run *u, const struct meta_inode *i);
/* The inode is about to lose its name. removed: it gets no other one. */
void writeback_past_note(struct run *u, const struct meta_inode *i, bool removed);
/* During CUTTING: give the inode its name, directory and times of the cut. The name lasts until the next read_*. */
int writeback_past_read(struct run *u, struct meta_inode *i);
/* Rule 8, for a marker that joins a round. 1 or 0. */
int writeback_past_read_doubt(struct run *u, uint32_t attachment, uint64_t scope, uint64_t written_ns);
/* The same without a look at rows. A new leader doubts all older markers. */
bool writeback_past_is_doubtful(const struct run *u, uint64_t scope, uint64_t written_ns);
/* When a marker of this name and directory was last removed, at the latest. */
uint64_t writeback_past_removed_ns(const struct run *u, const struct meta_inode *i);
