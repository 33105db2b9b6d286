/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Spreads a worker's blocks over its volumes, and handles disks that fail. A volume is one data directory with a block
 * store of its own.
 *
 *            requests, fills, jobs, write-back
 *                           |
 *                     worker_volumes          block -> volume; space; a failed disk
 *                    /      |      \
 *          block_store block_store block_store
 *
 * Work on one block takes its *route*, calls the block store that the route names, and releases the route. The block
 * stays in that store meanwhile. Work on an inode, or on everything, goes through the functions below, which reach
 * every volume.
 *
 * Any thread. BLOCKING as in block_store.h.
 */
#pragma once

#include "base/uuid.h"
#include "wire/message.h"
#include "worker/block/block_store.h"
#include "worker/conf/worker_dir.h"

#define WORKER_VOLUMES_MAX 128 /* the volumes of worker.dirs, and as many that are leaving */

struct worker_volumes;
struct worker_route;

struct worker_volumes_options {
    const struct worker_options *options; /* borrowed */
    const char *origin;                   /* where worker.dirs was set, for messages; may be NULL */
    /* Both callbacks may be NULL, and run only between start and stop. changed() runs on a thread of this module when a
     * volume has come or gone. unknown() runs on any thread when a request names an attachment for which
     * worker_volumes_set_policies() gave no policy. */
    void (*changed)(void *arg);
    void (*unknown)(void *arg);
    void *arg;
    /* The callback of block_store_options; it must work from open to free. */
    bool (*is_held)(void *arg, uint64_t file_id);
};

/* Open the directories of worker.dirs, and format those that are new. It is enough that one opens. Logs. BLOCKING.
 * Errors: -CV_CONFIG_BAD, -CV_WRONG_CLUSTER a directory cannot be this worker's; else as block_store_open(). */
int worker_volumes_open(const struct worker_volumes_options *o, struct worker_volumes **ret);
struct worker_volumes *worker_volumes_free(struct worker_volumes *v); /* all routes are released; NULL is fine */

/* Start the threads that maintain each volume, move blocks and change the set of volumes. */
int worker_volumes_start(struct worker_volumes *v);
void worker_volumes_stop(struct worker_volumes *v);

/* Apply a new value of worker.dirs. Soon after this returns, new directories join, those no longer named are emptied
 * and leave, and failed ones are retried. Logs. BLOCKING. Errors: as worker_volumes_open(); then nothing changes. */
int worker_volumes_set_dirs(struct worker_volumes *v, const struct option_list *dirs, const char *origin);

struct volume_policy {
    uint32_t attachment;
    bool scratch;
    struct attachment_cache cache;
    uint8_t replicas; /* 0: the cluster's default */
};
/* Set the policies of all attachments. The function copies them. */
int worker_volumes_set_policies(struct worker_volumes *v, const struct volume_policy *policies, uint32_t count);
/* Set the fraction of the cluster's cached blocks that this worker gets. */
void worker_volumes_set_fraction(struct worker_volumes *v, double fraction);

struct uuid worker_volumes_cluster(const struct worker_volumes *v);
uint64_t worker_volumes_worker(const struct worker_volumes *v);
/* The miss ratio curve of all volumes together. */
struct block_curve *worker_volumes_curve(const struct worker_volumes *v);

/* The directory with the worker's own small files. It changes when its volume leaves service. */
void worker_volumes_home(struct worker_volumes *v, char out[WORKER_PATH_MAX]);

/* Apply the dynamic options, which have changed. */
void worker_volumes_reload(struct worker_volumes *v);

/* Could the volumes have this worker.cache_bytes? Returns 0, or -CV_CONFIG_BAD with the reason in why. */
int worker_volumes_fit(struct worker_volumes *v, uint64_t cache_bytes, char *why, size_t why_size);

/* ---- for threads that serve all volumes, which a hung disk must not block ---- */

/* Run work on a disk thread, with a copy of the size bytes at arg, and copy them back. If a volume leaves service and
 * the work does not end, it runs again from the start, while the first run may go on at any time. So it must bear
 * repeating, and must not reach the caller's memory through a pointer. With one volume in service this is a plain call.
 * BLOCKING. Errors: those of work; -ENOMEM. */
int worker_volumes_work(struct worker_volumes *v, int (*work)(struct worker_volumes *v, void *arg), void *arg,
                        size_t size);

/* Run worker_volumes_list() through worker_volumes_work(). */
int worker_volumes_walk(struct worker_volumes *v, struct block_cursor *cursor, struct block_info *out, int max);

/* Replace a small file in the directory of the worker's own files (the home), on a disk thread. name is a string
 * literal. BLOCKING. Errors: -CV_STOPPING that volume has left service. */
int worker_volumes_write_home(struct worker_volumes *v, const char *name, const void *p, size_t n);

/* Run work on a disk thread, once. It may use only the directory of the worker's own files (the home). arg must live
 * until worker_volumes_stop(). BLOCKING. Errors: those of work; -CV_STOPPING that volume has left service, and the work
 * may go on at any time. */
int worker_volumes_work_at_home(struct worker_volumes *v, int (*work)(void *arg), void *arg);

/* Does a disk hang that cannot leave service, because no other one responds? Fast. */
bool worker_volumes_stalled(const struct worker_volumes *v);
/* How long the slowest disk in service takes to read and write a page. */
uint64_t worker_volumes_wait_ms(struct worker_volumes *v);

/* Is only one volume in service? Fast. */
bool worker_volumes_lone(const struct worker_volumes *v);

/* ---- one block ---- */

enum route_use {
    ROUTE_LOOKUP, /* find only stored data; only the block's inode and index are used */
    ROUTE_READ,   /* read or fetch the block */
    ROUTE_WRITE,  /* change the block's bytes */
    ROUTE_COPY,   /* write all of the block from a peer; a failed volume's copy of it does not matter */
};

/* Find the volume that has the block, or choose one for it. BLOCKING if may_block. Errors: -CV_NOT_PREPARED call it
 * with may_block; -CV_BUSY the block is moving: retry soon; -CV_DATA_DAMAGED its written bytes may be in a volume that
 * has failed; -CV_NO_SPACE no volume takes writes; -CV_STOPPING none takes a block that is only read. */
int worker_route_take(struct worker_volumes *v, const struct rec_block *b, enum route_use use, bool may_block,
                      struct worker_route **ret);
/* As worker_route_take(), but a clean block that is not here yet goes to one of these tiers, if the worker has one. */
int worker_route_take_in(struct worker_volumes *v, const struct rec_block *b, enum route_use use, unsigned tiers,
                         bool may_block, struct worker_route **ret);
/* worker_route_take() for a caller that cannot retry: it waits some seconds for a move to end. BLOCKING. */
int worker_route_wait(struct worker_volumes *v, const struct rec_block *b, enum route_use use, unsigned tiers,
                      struct worker_route **ret);
struct block_store *worker_route_store(const struct worker_route *r);
enum tier worker_route_tier(const struct worker_route *r);
uint64_t worker_route_free_space(const struct worker_route *r); /* the volume's empty and evictable space */

/* The first returns whether the route leads to memory, although the attachment's written data belongs on a disk. The
 * second returns how much written data is misplaced in that way. */
bool worker_route_misplaces(const struct worker_route *r, uint32_t attachment);
uint64_t worker_volumes_misplaced_bytes(struct worker_volumes *v);

/* Returns whether the route's volume has left service. Then the same work may succeed on a new route. */
bool worker_route_failed(const struct worker_route *r);

/* Returns whether the block may move to another volume. If so, only clients that can follow a move may get a descriptor
 * of a written block. */
bool worker_route_may_move(const struct worker_route *r);

/* Note that a write has found its volume full, so that new blocks go elsewhere for a moment. Next, release the route
 * and call worker_volumes_spill(). */
void worker_route_full(struct worker_route *r);

/* Count bytes that were written or allocated. Returns worker_volumes_boot() as of these bytes. */
uint64_t worker_route_wrote(struct worker_route *r, uint64_t bytes);

/* Call it before fetching so many bytes into the cache. It evicts what is needed to keep the attachment within its
 * share of the cache. BLOCKING. Errors: -CV_NO_SPACE the bytes must not be cached. */
int worker_route_admit(struct worker_route *r, uint32_t attachment, uint64_t bytes);
bool worker_route_admits_all(const struct worker_route *r); /* true: worker_route_admit() is not needed. Fast */
/* Call it before writing so many bytes. It keeps scratch space with --evict from displacing other data. BLOCKING.
 * Errors: -CV_BUSY wait until files have been deleted. */
int worker_route_admit_write(struct worker_route *r, uint32_t attachment, uint64_t bytes);

struct worker_route *worker_route_release(struct worker_route *r); /* NULL is fine, and returned */
DEFINE_CLEANUP(struct worker_route *, worker_route_release)

/* After a write has found the block's volume full, move a written block to a volume with free space, or check that a
 * new block can go to one. The caller holds no route. BLOCKING. Errors: -CV_NO_SPACE there is no such volume;
 * -CV_BUSY. */
int worker_volumes_spill(struct worker_volumes *v, const struct rec_block *b, uint32_t bytes);

/* Move the block to one of these tiers, unless it is there or the worker has none. The caller holds no route. BLOCKING.
 * Errors: -CV_BUSY; -CV_NO_SPACE. */
int worker_volumes_bring(struct worker_volumes *v, const struct rec_block *b, unsigned tiers);

/* Move all blocks of a cached file into the volume of this first block, in the background. Fast. */
void worker_volumes_gather(struct worker_volumes *v, const struct rec_block *first);

/* ---- an inode, or a block wherever it is: as the functions of block_store.h with these names; all BLOCKING ---- */

[[nodiscard]] int worker_volumes_write_sync(struct worker_volumes *v, uint64_t inode);
/* Sync the inode in all volumes, and check that none of its writes were lost. boot: the boot id of the first write, or
 * 0. Errors: -CV_WRITES_LOST the boot id has changed. */
int worker_volumes_confirm(struct worker_volumes *v, uint64_t inode, uint64_t boot);
int worker_volumes_remove(struct worker_volumes *v, uint64_t inode, enum block_remove_what what);
int worker_volumes_truncate(struct worker_volumes *v, uint64_t inode, uint64_t size, uint64_t epoch);
int worker_volumes_outdate(struct worker_volumes *v, uint64_t inode, uint64_t base_version);
int worker_volumes_pin(struct worker_volumes *v, uint64_t inode, bool pinned);
int worker_volumes_forget(struct worker_volumes *v, const struct block_key *key, uint64_t epoch);
int worker_volumes_give_up(struct worker_volumes *v, const struct block_key *key, uint64_t epoch);

/* Returns an id of the memory that holds the inode's unsynced writes: it changes when they may be lost. Not 0. Fast. */
uint64_t worker_volumes_boot(struct worker_volumes *v, uint64_t inode);

/* Returns the length that the block had, under this epoch, when its volume failed; 0: not known. The volume may return
 * with fewer bytes. Fast. */
uint32_t worker_volumes_length_at_failure(struct worker_volumes *v, const struct rec_block *b);

/* ---- everything ---- */

int worker_volumes_list(struct worker_volumes *v, struct block_cursor *cursor, struct block_info *out, int max);
[[nodiscard]] int worker_volumes_sync_index(struct worker_volumes *v);
int worker_volumes_export_release(struct worker_volumes *v, uint64_t file_id);
int worker_volumes_export_left(struct worker_volumes *v, uint64_t after, uint64_t *out, int max);

/* Call visit() with the store of each volume in service, until it returns something other than 0. Returns that. */
int worker_volumes_each(struct worker_volumes *v, int (*visit)(struct block_store *s, void *arg), void *arg);

/* The sums of all volumes. capacity_bytes: of their usable_bytes. failed: none of them accepts data. Fast. */
void worker_volumes_status(struct worker_volumes *v, struct block_store_status *ret);

/* Bytes that can be written when clean data is evicted. An estimate: it counts what was written since the last count as
 * new, and misses what was pinned since. Fast. */
uint64_t worker_volumes_free_space(struct worker_volumes *v);

/* Get the written bytes that are not uploaded, as of the last count, without scratch space that evicts. Returns false
 * while that is not known yet. Fast. */
bool worker_volumes_dirty(struct worker_volumes *v, uint64_t *ret);
/* Sets `space` and `wanted_bytes` of a heartbeat. */
void worker_volumes_describe_space(struct worker_volumes *v, struct msg_worker_heartbeat *h);
/* Returns the sum of the sizes of the volumes in service. It takes no lock. */
uint64_t worker_volumes_size(struct worker_volumes *v);
/* The attachment that has the most written data that is not uploaded, on one volume. Fast. */
uint32_t worker_volumes_fullest(struct worker_volumes *v);

/* Call visit for each volume, failed ones too. It must not call the functions of this header. Fast. */
void worker_volumes_describe(struct worker_volumes *v, void (*visit)(void *arg, const struct rec_volume *volume),
                             void *arg);

/* Rises when a volume fails, comes or goes. Fast. */
uint64_t worker_volumes_changes(const struct worker_volumes *v);
/* Returns whether a disk has failed and is not given up. Then a block that is not found may come back with that
 * disk. */
bool worker_volumes_await_disk(const struct worker_volumes *v);

/* The set of tiers that are in service. */
unsigned worker_volumes_tiers(const struct worker_volumes *v);

/* Bytes that were moved or dropped since the start. */
struct volume_totals {
    uint64_t promoted, demoted; /* moved to a faster tier, and to a slower or equal one */
    uint64_t trimmed, expired;  /* bytes dropped to keep a cache share's limit, and because their TTL ended */
};
struct volume_totals worker_volumes_totals(const struct worker_volumes *v);
