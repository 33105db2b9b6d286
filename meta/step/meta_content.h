/* SPDX-License-Identifier: Apache-2.0 */
/* Functions with which operations read and change where a file's content is: its layout, its extent rows, its inline
 * data and its size. */
#pragma once

#include "meta/meta_core.h"

/* How many bytes of the block are *base* content, which comes from the under file system. */
uint32_t base_length_of(const struct meta_inode *i, uint32_t block);
/* Fill in a layout, except for its extents and inline data. writer: the caller will write with it. */
void layout_head(const struct run *u, const struct meta_inode *i, bool writer, struct rec_layout *ret);
/* Read the layout from block `first` on, with at most `most` extents. Errors: -CV_NOT_PREPARED, as for any read. */
int layout_read(struct run *u, const struct meta_inode *i, uint32_t first, uint32_t most, bool writer,
                struct rec_layout *ret);
/* An unnamed file that will replace another may exceed its quotas by that file's bytes. content_credit() returns these
 * bytes, and content_space_on_credit() how much the file may still grow with them. */
uint64_t content_credit(const struct meta *m, const struct meta_inode *i);
uint64_t content_space_on_credit(const struct meta *m, const struct meta_inode *i);
uint64_t content_size_limit(const struct meta *m, const struct meta_inode *i); /* the value for layout.size_limit */
/* Maintain i->allocated: begin counting before the first extent row, and adjust it when a row changes. */
void content_count(struct meta_inode *i);
void content_recount(struct meta_inode *i, const struct meta_extent *before, const struct meta_extent *after);
int extent_read(struct run *u, uint64_t inode, uint32_t block, struct meta_extent *ret); /* Errors: -ENOENT */
void extent_put(struct run *u, uint64_t inode, uint32_t block, const struct meta_extent *e);
/* Append the extent to the response's data. */
int extent_append(struct run *u, uint32_t block, const struct meta_extent *e, uint64_t before);
/* Call each() for up to `most` extent rows from *at on, of all files or only of at->inode. *at then has the start of
 * the next page, or inode 0 at the end. It continues after -CV_NOT_PREPARED from each(), so that all missing rows are
 * fetched at once. */
int extents_page(struct run *u, struct rec_block_id *at, bool one_file, uint32_t most,
                 int (*each)(struct run *u, uint64_t inode, uint32_t index, const struct meta_extent *row, void *arg),
                 void *arg);
/* Describe the block for a message to workers. */
struct rec_block extent_block(const struct meta *m, const struct meta_inode *i, uint32_t block,
                              const struct meta_extent *e);
/* The inline row's bytes; empty when there are none. */
int inline_read(struct run *u, const struct meta_inode *i, struct text *ret);
void inline_drop(struct run *u, struct meta_inode *i);
/* Update the inode after a change of content: version, times, set-id bits and INODE_DIRTY. */
void content_changed(struct run *u, struct meta_inode *i);
/* The caller's handle on the inode that may write, or NULL. */
struct handle *write_handle(const struct run *u, uint64_t handle, uint64_t inode);
void close_handle(struct run *u, struct handle *h);
void put_finalized(struct run *u, struct meta_inode *i); /* Puts an inode whose only change is its finalization. */
/* Describe the owner of h for a message. h NULL: a handle that this leader does not know yet. Errors: -ENOMEM. */
int writer_describe(const struct meta *m, const struct handle *h, const struct meta_extent *row, struct buf *out);
#define EXTENT_BYTES (META_EXTENT_MAX + 32) /* the bytes to reserve for an extent row */

/* A change of a file's size. Call truncation_read(), _reserve() and _put(), and then put the inode. */
struct truncation {
    uint64_t size;
    uint32_t rows, boundary; /* extent rows after the new end; the block that has the new end */
    bool capability, has_boundary;
    struct meta_extent extent; /* the row of the block `boundary`, if has_boundary */
    uint64_t allocated;        /* bytes of the rows that are removed */
    struct text inlined;
};
#define TRUNCATE_ROWS_MAX 65536u
/* Reads the rows that a change of the size affects. Errors: -EFBIG it would remove too many rows; those of
 * writeback_admit_truncation(). */
int truncation_read(struct run *u, struct meta_inode *i, uint64_t size, struct truncation *ret);
int truncation_reserve(struct run *u, const struct truncation *c, uint32_t rows, uint64_t bytes);
void truncation_put(struct run *u, struct meta_inode *i, struct truncation *c, uint64_t handle); /* handle 0: by path */
