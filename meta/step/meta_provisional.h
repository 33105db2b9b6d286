/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Provisional changes, as the leader sees them (docs/reference/semantics.md). It executes such a change like any other, and answers
 * before the journal has it. If the change is undone, its client sends it again (meta_op_replay.c), and other sessions wait for that.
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

/* The state, as executed. ids_to 0: the session has never asked for a provisional answer. */
struct meta_slot_row provisional_state(struct run *u, const struct session *s);
void provisional_put_state(struct run *u, const struct session *s, const struct meta_slot_row *state);

/* Does the request have to wait for a replay? s: its session, or NULL. Errors: -CV_REPLAY_FIRST for its own; -CV_REPLAYS_AWAITED. */
int provisional_admit(struct run *u, const struct session *s);

/* Before and after the operation of a request that takes a slot, not dry. begin: errors: -ENOMEM. end: the operation has succeeded. */
int provisional_begin(struct run *u, struct session *s);
void provisional_end(struct run *u, const struct session *s);

/* After a read. It need not wait for the journal if it shows only committed changes and provisional ones of its own session. */
void provisional_read(struct run *u);

/* Is the change of this type, in u->q->message, one that can be executed again to the same effect? 1 or 0, and its inode, unless it makes
 * one. Errors: those of read_inode(). */
int provisional_fits(struct run *u, uint16_t type, uint64_t *ret_inode);

/* May a change below this attachment be answered before a majority has it? */
bool attachment_allows_early(const struct run *u, uint32_t attachment);

/* It was made with its first epoch as used, and nothing was committed to it or uploaded since.
 * Its first grant may keep that epoch, so no order to the workers may cover it. */
bool is_newborn(const struct run *u, const struct meta_inode *i);
