/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In mode fs, a gateway responds before the store has the record (wire/objects.h). If the content changes meanwhile, the record lapses,
 * but the upload still *owes* its headers to the store. Once the store has them, later uploads inherit from the object, since other
 * programs may change that. The writeback row distinguishes these two cases.
 */
#pragma once

#include "meta/writeback/writeback_item.h"

/* `headers` of a writeback row. 0: none are owed. */
enum writeback_headers {
    HEADERS_OWED = 1,
    HEADERS_IN_STEP, /* the headers are owed until the step that began last is done */
};

/* Will this draft owe headers once it has a name? 1 or 0. */
int writeback_record_draft_read(struct run *u, const struct meta_inode *draft);
/* A queued file has got a record. Read its writeback row first, and reserve one. */
void writeback_record_owe(struct run *u, const struct meta_inode *i);

/*
 * Appends the headers that a task carries in place of a record that describes other content. Appends nothing if no
 * headers are owed.
 */
int writeback_record_headers_read(const struct writeback_item *t, struct buf *out);
/*
 * Notes the start of a step in the item, and puts no row. With `lasts`, the file's later objects will inherit from the
 * one that this step writes.
 */
void writeback_record_step_begin(struct writeback_item *t, bool lasts);
void writeback_record_step_done(struct writeback_item *t);

/*
 * Must a predecessor pass its headers to its successor (writeback_overwrite.h)? Headers that the successor owes itself
 * are newer.
 */
static inline bool writeback_record_must_pass(const struct writeback_item *from, const struct writeback_item *to)
{
    return from->row.headers && !to->row.headers;
}
/* Gives the successor the record, marked as describing other content. Without `put`, this only has the rows fetched. */
int writeback_record_pass(const struct writeback_item *from, struct writeback_item *to, bool put);
