/* SPDX-License-Identifier: Apache-2.0 */
/* The content of files: layouts, extents and sizes. */
#pragma once

#include "meta/meta_core.h"

/* Bytes of the block that are base content. */
uint32_t base_length_of(const struct meta_inode *i, uint32_t block);
/* All of a layout but extents and inline data. writer: it goes to the caller's session for writing. */
void layout_head(const struct run *u, const struct meta_inode *i, bool writer, struct rec_layout *ret);
/* The layout from a block on, with at most `most` extents; looks at rows, so it may be -CV_NOT_PREPARED. */
int layout_read(struct run *u, const struct meta_inode *i, uint32_t first, uint32_t most, bool writer,
                struct rec_layout *ret);
/* An unnamed file that will replace another may exceed its quotas by that one's bytes. The second: how much it may still grow then. */
uint64_t content_credit(const struct meta *m, const struct meta_inode *i);
uint64_t content_space_on_credit(const struct meta *m, const struct meta_inode *i);
uint64_t content_size_limit(const struct meta *m, const struct meta_inode *i); /* layout.size_limit */
/* The inode gets its first extent row; one of its rows takes more or less space. */
void content_count(const struct run *u, struct meta_inode *i);
void content_recount(struct meta_inode *i, const struct meta_extent *before, const struct meta_extent *after);
int extent_read(struct run *u, uint64_t inode, uint32_t block, struct meta_extent *ret); /* -ENOENT */
void extent_put(struct run *u, uint64_t inode, uint32_t block, const struct meta_extent *e);
/* Into the response's data. */
int extent_append(struct run *u, uint32_t block, const struct meta_extent *e, uint64_t before);
/* Call each() for up to `most` extent rows from *at on: of all files, or of that one. Then *at is where the next page begins; inode 0:
 * there is none. Where each() says -CV_NOT_PREPARED it goes on, so that all that is missing is fetched at once. */
int extents_page(struct run *u, struct rec_block_id *at, bool one_file, uint32_t most,
                 int (*each)(struct run *u, uint64_t inode, uint32_t index, const struct meta_extent *row, void *arg),
                 void *arg);
/* As messages to workers name it. */
struct rec_block extent_block(const struct meta *m, const struct meta_inode *i, uint32_t block,
                              const struct meta_extent *e);
/* The inline row's bytes; empty when there are none. */
int inline_read(struct run *u, const struct meta_inode *i, struct text *ret);
void inline_drop(struct run *u, struct meta_inode *i);
/* Content is not what the under file system has; the version counts up, set-id bits go, times are set. */
void content_changed(struct run *u, struct meta_inode *i);
/* The caller's handle on the inode that may write, or NULL. */
struct handle *write_handle(const struct run *u, uint64_t handle, uint64_t inode);
void close_handle(struct run *u, struct handle *h);
/* Is it the last handle for writing, and of a client that does not seal? */
bool release_finalizes(const struct run *u, const struct handle *h);
void put_finalized(struct run *u, struct meta_inode *i); /* only a seal has changed it */
/* Whose handle it is, in words. NULL: one that this leader does not know yet. Errors: -ENOMEM. */
int writer_describe(const struct meta *m, const struct handle *h, const struct meta_extent *row, struct buf *out);
#define EXTENT_BYTES (META_EXTENT_MAX + 32) /* to reserve for an extent row */

/* Setting the size. First see what it takes away, then reserve for it, then put (all but the inode's row). */
struct truncation {
    uint64_t size;
    uint32_t rows, boundary; /* extent rows after the new end; the block it lies in */
    bool capability, has_boundary;
    struct meta_extent extent; /* has_boundary: its row */
    uint64_t allocated;        /* by the rows that go */
    struct text inlined;
};
#define TRUNCATE_ROWS_MAX 65536u
/* Errors: -EFBIG too many rows go; those of writeback_admit_truncation(). */
int truncation_read(struct run *u, struct meta_inode *i, uint64_t size, struct truncation *ret);
int truncation_reserve(struct run *u, const struct truncation *c, uint32_t rows, uint64_t bytes);
void truncation_put(struct run *u, struct meta_inode *i, struct truncation *c, uint64_t handle); /* handle 0: by path */
