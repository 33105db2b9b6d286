/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the removed files of an attachment in its trash for a while, so that users can restore them
 * (docs/guides/checkpoints.md). An inode that loses its last name there becomes an orphan that is not purged: it has
 * trashed_ns, and a row in the table trash instead of one in the table orphan. For clients it is gone, like any orphan.
 *
 * The table is sorted by attachment and time. An entry that may have blocks stands there a second time, under
 * attachment 0, so that a full cache finds the oldest of all attachments without reading past small files.
 *
 * With --rw, the trash has only the files that have lost a write conflict (rw_conflict.c). No user has removed those,
 * so neither time nor a lack of space releases them.
 *
 *      meta_op_trash.c  listing, restoring, purging, expiry
 *      meta_trash.c     the rows
 */
#pragma once

#include "meta/meta_core.h"

#define TRASH_WITH_BLOCKS      0 /* stands in a key in place of an attachment, for entries that may have blocks */
#define TRASH_KEY_BYTES        13
#define TRASH_ATTACHMENT_BYTES 5     /* the bytes of a key before the time */
#define TRASH_SCAN_ROWS        1024u /* Rows fetched at a time. The database may still have many that were purged. */
#define TRASH_ROWS             2
#define TRASH_BYTES            (TRASH_ROWS * (TRASH_KEY_BYTES + META_TRASH_MAX))

struct text trash_key(uint32_t attachment, uint64_t removed_ns, uint8_t key[TRASH_KEY_BYTES]);

/* How long the attachment keeps its entries. 0 if it is gone; except with --rw, also while the master's disk is
 * full. */
uint64_t trash_keep_ns(const struct run *u, uint32_t attachment);
/* Schedule a pass over the trash for when this entry expires. */
void trash_expect(struct run *u, uint32_t attachment, uint64_t removed_ns);

/* drop_link() for a name that a user removes. Reserve: that of drop_link(), TRASH_ROWS and TRASH_BYTES. */
int trash_drop_link(struct run *u, struct meta_inode *i, uint64_t parent, struct text name);
/* Like trash_drop_link(), for a file that has lost a write conflict. */
void trash_keep_conflicted(struct run *u, struct meta_inode *i, uint64_t parent, struct text name);

/* Returns the space that a file of the trash takes on the workers. */
uint64_t trash_bytes_of(const struct run *u, const struct meta_inode *i);
/* Add an entry with blocks to meta_trash_bytes(). Entries must come in the order of their removal. */
void trash_count(struct run *u, const struct meta_inode *i);

/* Take an inode out of the trash. The caller puts its row. */
void trash_take_out(struct run *u, struct meta_inode *i, bool has_blocks);

/* Has the attachment any entry? 1 or 0. */
int trash_has_entries(struct run *u, uint32_t attachment);

/* As trash_drop_link(), for a file that another one replaces. */
int trash_drop_replaced(struct run *u, struct meta_inode *i, uint64_t parent, struct text name);
