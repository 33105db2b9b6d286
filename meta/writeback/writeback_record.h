/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes sure that the headers of a PUT reach the store, even if the file changes before its upload.
 *
 * In mode fs, a gateway responds before the store has the object's record of headers (wire/objects.h). A change of the
 * content invalidates that record, but the upload still *owes* its headers to the store. Once the store has the
 * headers, later uploads inherit them from the object, since other programs may change them there. The writeback row
 * says whether headers are owed.
 */
#pragma once

#include "meta/writeback/writeback_item.h"

/* The values of `headers` in a writeback row: does the store still lack the headers of a PUT? 0: it does not. */
enum writeback_headers {
    HEADERS_OWED = 1,
    HEADERS_IN_STEP, /* the headers are owed until the step that began last is done */
};

/* Has this unpublished file headers that must be sent to the store once the file has a name? Returns 1 or 0. */
int writeback_record_draft_read(struct run *u, const struct meta_inode *draft);
/* Notes that a queued file has a new object record, whose headers the store lacks. Read its writeback row first, and
 * reserve one. */
void writeback_record_owe(struct run *u, const struct meta_inode *i);

/*
 * Appends the headers that the store still lacks, if any. A task carries them when the file's object record describes
 * other content.
 */
int writeback_record_headers_read(const struct writeback_item *t, struct buf *out);
/*
 * Notes the start of a step in the item, and puts no row. With `lasts`, the file's later objects will inherit from the
 * one that this step writes.
 */
void writeback_record_step_begin(struct writeback_item *t, bool lasts);
void writeback_record_step_done(struct writeback_item *t);

/*
 * Must an overwritten file pass its unsent headers to the file that replaced it (writeback_overwrite.h)? Not if that
 * file has unsent headers of its own, which are newer.
 */
static inline bool writeback_record_must_pass(const struct writeback_item *from, const struct writeback_item *to)
{
    return from->row.headers && !to->row.headers;
}
/* Copies the object record of an overwritten file to its successor, marked as describing other content. Without `put`,
 * this only requests the rows. */
int writeback_record_pass(const struct writeback_item *from, struct writeback_item *to, bool put);
