/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies one block from another volume into a store. Between workers, worker/repair/copy_block.h does that.
 *
 *      source                        target
 *      block_copy_describe() ──plan──► block_copy_begin()
 *      block_copy_read()  ────bytes──► block_copy_write() ...
 *                                      block_copy_finish(), block_copy_free()
 *                                      block_copy_sync()           once for many copies
 *
 * A written block appears in the target whole or not at all, whenever the process or the host dies. Until it is
 * finished the target holds an empty block of version 0. Holes stay holes. All functions are BLOCKING; one thread at a
 * time for each copy.
 */
#pragma once

#include "worker/block/block_store.h"

struct block_copy;

struct block_copy_plan {
    /* place.length is the block's length. The block is written data if key.version differs from base_version. */
    struct block_grant grant;
    uint64_t chunks;  /* chunks to copy, each up to its own end or the block's */
    uint64_t written; /* the copied chunks that the under file system lacks */
    bool pinned;
    bool bundled; /* a small written file that may go into a bundle; only if the cluster allows bundles */
};

static inline bool block_copy_is_written(const struct block_copy_plan *p)
{
    return p->grant.key.version != p->grant.base_version;
}

/* Make the plan for what the store has of a block. Errors: -ENODATA it has nothing; -CV_BUSY it is being filled or
 * written; -CV_DATA_DAMAGED written bytes of it are lost. */
int block_copy_describe(struct block_store *s, uint64_t inode, uint32_t index, struct block_copy_plan *ret);

/* Read and verify one chunk of the plan; p has BLOCK_CHUNK_BYTES. It does not count as a use. Returns its length.
 * Errors: as block_read(). */
int block_copy_read(struct block_store *s, const struct block_copy_plan *plan, uint32_t chunk, void *p);

/* Reserve the space, evicting if need be. Clean data that the target has of the block is dropped.
 * Errors: -EEXIST it has written data of the block; -CV_STALE_EPOCH it has seen a higher epoch; -CV_BUSY; -CV_NO_SPACE;
 * -EINVAL. */
int block_copy_begin(struct block_store *s, const struct block_copy_plan *plan, struct block_copy **ret);

/* Write bytes of the copy, with the rules of block_fill_write(). */
int block_copy_write(struct block_copy *c, uint32_t offset, const void *p, uint32_t n);

/* Call it when all bytes are written. The block is then readable. Errors: -EAGAIN bytes are missing. */
int block_copy_finish(struct block_copy *c);

/* Free the copy. An unfinished copy of a written block leaves nothing behind. NULL is fine. */
struct block_copy *block_copy_free(struct block_copy *c);
DEFINE_CLEANUP(struct block_copy *, block_copy_free)

/* All finished copies survive a power cut when this returns 0. */
[[nodiscard]] int block_copy_sync(struct block_store *s);

/* A small file that another worker is about to copy. */
struct block_renewal {
    struct block_grant grant;
    uint64_t min_version; /* an older copy has missed writes */
    bool done;
};

/* Give small files a new epoch. This acts as block_write_begin() and block_write_sync() for each, with one sync of the
 * index for all; at most BLOCK_WHOLES_MAX. It handles only bundled files whose content stays the same. The caller uses
 * those two functions for the others, and after any error. */
void block_copy_renew(struct block_store *s, struct block_renewal *files, unsigned count);

/* Make a whole copy, with another store as the source. */
int block_copy_between(struct block_store *from, struct block_store *to, const struct block_copy_plan *plan);

bool block_copy_plans_equal(const struct block_copy_plan *a, const struct block_copy_plan *b);
