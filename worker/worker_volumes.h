/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The volumes of a worker. A volume is one data directory with a block store of its own.
 *
 *            requests, fills, jobs, write-back
 *                           |
 *                     worker_volumes          block -> volume; space; a failed disk
 *                    /      |      \
 *          block_store block_store block_store
 *
 * Work on one block takes its *route*, calls the block store that the route names, and releases the route. The block stays in that
 * store meanwhile. Work on an inode, or on everything, goes through the functions below, which reach every volume.
 *
 * Any thread. BLOCKING as in block_store.h.
 */
#pragma once

#include "base/uuid.h"
#include "wire/message.h"
#include "worker/block/block_store.h"
#include "worker/worker_dir.h"

struct worker_volumes;
struct worker_route;

/* Open the directories of worker.dirs. Logs. BLOCKING. */
int worker_volumes_open(const struct worker_options *o, struct worker_volumes **ret);
struct worker_volumes *worker_volumes_free(struct worker_volumes *v); /* all routes are released; NULL is fine */

struct uuid worker_volumes_cluster(const struct worker_volumes *v);
uint64_t worker_volumes_worker(const struct worker_volumes *v);

/* The directory with the worker's own small files. */
const struct worker_dir *worker_volumes_home(const struct worker_volumes *v);

/* Live options have changed. */
void worker_volumes_reload(struct worker_volumes *v);

/* ---- one block ---- */

enum route_use {
    ROUTE_LOOK,  /* only what is here already; of the block only inode and index count */
    ROUTE_READ,  /* read or fetch it; first contact if it is a written block */
    ROUTE_WRITE, /* change its bytes */
};

/* Find the volume that has the block, or choose one for it. BLOCKING if may_block.
 * Errors: -CV_NOT_PREPARED call it with may_block; -CV_BUSY the block is moving: ask again soon. */
int worker_route_take(struct worker_volumes *v, const struct rec_block *b, enum route_use use, bool may_block,
                      struct worker_route **ret);
struct block_store *worker_route_store(const struct worker_route *r);
struct worker_route *worker_route_release(struct worker_route *r); /* NULL is fine, and returned */
DEFINE_CLEANUP(struct worker_route *, worker_route_release)

/* ---- an inode, or a block wherever it is: as the functions of block_store.h with these names; all BLOCKING ---- */

int worker_volumes_write_sync(struct worker_volumes *v, uint64_t inode);
int worker_volumes_remove(struct worker_volumes *v, uint64_t inode, enum block_remove_what what);
int worker_volumes_truncate(struct worker_volumes *v, uint64_t inode, uint64_t size, uint64_t epoch);
int worker_volumes_outdate(struct worker_volumes *v, uint64_t inode, uint64_t base_version);
int worker_volumes_pin(struct worker_volumes *v, uint64_t inode, bool pinned);
int worker_volumes_forget(struct worker_volumes *v, const struct block_key *key, uint64_t epoch);
int worker_volumes_give_up(struct worker_volumes *v, const struct block_key *key, uint64_t epoch);

/* Stands for the memory that holds the inode's unsynced writes: it changes when they may be lost. Not 0. Fast. */
uint64_t worker_volumes_boot(struct worker_volumes *v, uint64_t inode);

/* ---- everything ---- */

int worker_volumes_list(struct worker_volumes *v, struct block_cursor *cursor, struct block_info *out, int max);
int worker_volumes_sync_index(struct worker_volumes *v);
int worker_volumes_export_release(struct worker_volumes *v, uint64_t file_id);
int worker_volumes_export_left(struct worker_volumes *v, uint64_t after, uint64_t *out, int max);

/* The sums of all volumes. failed: none of them accepts data. Fast. */
void worker_volumes_status(struct worker_volumes *v, struct block_store_status *ret);

/* The store of the only volume, for its maintenance. */
struct block_store *worker_volumes_only(struct worker_volumes *v);
