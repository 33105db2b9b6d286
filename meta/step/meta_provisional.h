/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets the leader acknowledge changes before they commit (docs/reference/semantics.md). It executes such a provisional
 * change like any other, and responds before the journal has it. If the change is undone, its client sends it again
 * (meta_op_replay.c), and other sessions wait for that.
 *
 * An extra slot of the session has the state, which is committed and undone with the changes:
 *
 *      sequence            the number of the last provisional change
 *      ids_from, ids_to    the ids of its next files. So a replay can name no other inode than one of these
 *      other               how many ids that range had
 *      inode               the number of the last change that a replay could not execute
 *      uid                 who may replay
 */
#pragma once

#include "meta/meta_core.h"

/* Returns the session's state of provisional changes, including uncommitted ones. ids_to is 0 if the session has never
 * requested a provisional response. */
struct meta_slot_row provisional_state(struct run *u, const struct session *s);
void provisional_put_state(struct run *u, const struct session *s, const struct meta_slot_row *state);

/* Must the request wait for a replay? s: its session, or NULL. Errors: -CV_REPLAY_FIRST its own session must replay;
 * -CV_REPLAYS_AWAITED other sessions must. */
int provisional_admit(struct run *u, const struct session *s);

/* Call these around the real run of a request that takes a slot, provisional_end() only on success. Errors: -ENOMEM. */
int provisional_begin(struct run *u, struct session *s);
void provisional_end(struct run *u, const struct session *s);

/* After a read: clear q->depends if the response shows only committed changes and provisional ones of its session. */
void provisional_read(struct run *u);

/* Could the change in u->q->message be executed again with the same effect? Returns 1 or 0. *ret_inode gets its inode,
 * unless it creates one. Errors: those of read_inode(). */
int provisional_fits(struct run *u, uint16_t type, uint64_t *ret_inode);

/* May a change in this attachment be acknowledged before a majority has it? */
bool attachment_allows_early(const struct run *u, uint32_t attachment);

/* Is the file a *newborn*: created with its first epoch already marked as used, and without a commit or upload since?
 * Its first grant may keep that epoch, so no order to the workers may cover the epoch. */
bool is_newborn(const struct run *u, const struct meta_inode *i);
