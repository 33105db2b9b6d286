/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of a worker's set of volumes (worker_volumes.h), and the functions that its files share. The files
 * from the top down: each calls only those below it.
 *
 *   worker_volumes.c       open, start, stop; the service thread, which runs each second
 *   volume_members.c       volumes join, fail, return and leave
 *   volume_probe.c         finds disks that are gone or hang
 *   volume_balance.c       which blocks move up, down and out
 *   volume_gather.c        brings a file into one volume, for passthrough
 *   volume_move.c          the steps of a move
 *   volume_trim.c          cache shares and TTLs
 *   volume_scratch.c       the part of scratch space that evicts
 *   volume_each.c          calls that reach every volume
 *   volume_route.c         remembers each block's volume (routes), and keeps users out during a move
 *   volume_place.c         which volume has a block, and which gets it
 *   volume_inventory.c        the file that lists the volumes
 *   volume_work.c          disk calls of threads that serve all volumes
 *   volume_queue.c         the disk queues
 *   volume_set.c           references to a volume; what a failed one has lost; policies
 *   volume_maintenance.c   the two threads of each volume
 *
 *                 named in worker.dirs            no longer named               empty
 *      UNUSED ───────────────────────► SERVING ◄───────────────► LEAVING ───────────────► UNUSED
 *         ▲                             │   ▲
 *         └──── no longer named ───── FAILED (closed; opened again after a pause)
 *
 * One thread changes the set: the thread that opens it, then the service thread. Any thread may take a volume to
 * FAILED. The last volume in service stays there when it fails, so a route always finds a store.
 */
#pragma once

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/data/link_table.h"
#include "base/list.h"
#include "worker/block/store/block_move.h"
#include "worker/volume/volume_queue.h"

#define VOLUME_ROUTE_SHARDS 16
#define VOLUME_FIRST_ID     1
#define VOLUME_COPY_COUNTS  1024

/* Fill levels of a volume, in per cent of its capacity. Its block store begins to evict at 99 %. */
#define VOLUME_FILL_LEVEL 80 /* above this level, fetched data goes to a slower tier */
#define VOLUME_LOW_LEVEL  85 /* cold data moves to a slower tier until the volume is at this level */
#define VOLUME_HIGH_LEVEL                                                                                              \
    90 /* above this, cold data moves to a slower tier; no block moves in, and no written block begins */

enum volume_state { VOLUME_UNUSED, VOLUME_SERVING, VOLUME_LEAVING, VOLUME_FAILED };

/* A walk over the blocks of a volume, which continues from second to second. */
struct volume_walk {
    struct block_cursor cursor;
    uint64_t not_before_ns;
};

struct volume {
    struct worker_volumes *all;
    _Atomic enum volume_state state;
    _Atomic uint32_t users;    /* references from volume_hold(), which keep the store open */
    _Atomic uint32_t routes;   /* routes to blocks of this volume that are in use; each counts in `users` */
    struct block_store *store; /* NULL: closed */

    /* The following fields are set while the volume is closed, and under the lock. */
    char path[WORKER_PATH_MAX];
    uint32_t id;      /* the directory's id; 0: not formatted yet */
    bool has_served;  /* the volume has been in service, so it may have written data */
    char reason[200]; /* why the volume has failed, or cannot leave */

    _Atomic enum tier tier;
    _Atomic uint64_t size;          /* the volume's capacity in bytes, as set in worker.dirs */
    _Atomic uint64_t full_until_ns; /* a write has found no space, so new blocks go elsewhere until this time */
    _Atomic bool abandoned;         /* the volume is leaving, and its clean data no longer counts */
    /* The volume is leaving and empty, so it takes no written data, even as the last resort. */
    _Atomic bool closing;
    _Atomic bool erasing; /* the volume is unused, but a disk thread still closes and erases it */

    /* The following fields belong to volume_maintenance.c. */
    struct volume_maintenance *maintenance;
    _Atomic uint64_t dirty_bytes;
    _Atomic uint64_t unsaved_bytes; /* the dirty bytes, without those of scratch space with --evict */
    _Atomic uint64_t fullest_bytes; /* the most unsaved bytes that one attachment has */
    _Atomic uint32_t fullest;
    _Atomic uint64_t scratch_bytes, pinned_bytes; /* the dirty bytes that no store will get; the clean, pinned bytes */
    _Atomic uint64_t expected_bytes;              /* the data that will be fetched or written soon */
    /* The space that is left after that without evicting data in use; it may be negative. */
    _Atomic int64_t headroom_bytes;
    _Atomic bool has_used_data;          /* the volume has pinned data, or cached data in use */
    _Atomic uint64_t taken_bytes;        /* bytes written or allocated in this volume since the start */
    _Atomic uint64_t unevictable_offset; /* this plus taken_bytes estimates the bytes that cannot be evicted */
    _Atomic bool counted;                /* the maintenance has computed the byte counts above */

    /* The following fields belong to volume_balance.c. */
    _Atomic uint64_t misplaced_bytes; /* written data in a memory volume that belongs on a disk, as of the last walk */
    /* Guards the walk `down`; promotions from slower volumes also run it, to make space here. */
    pthread_mutex_t down_lock;

    /* The following fields belong to volume_probe.c, which tests the disk periodically. */
    struct volume_probe *probe;
    _Atomic uint64_t probe_began_ns, probe_took_ns; /* when the running probe began, or 0; how long the last one took */
    _Atomic uint64_t probe_steps;                   /* odd while a test of the disk is running */

    /* The following fields belong to volume_queue.c and volume_work.c. */
    struct io_queue queue;
    _Atomic int stuck; /* calls of volume_work() that their callers have abandoned, and that still run */

    /* An array of struct excess: the scratch attachments that have written while the volume was nearly full. It belongs
     * to volume_scratch.c, and is guarded by worker_volumes.lock. */
    struct buf excesses;

    /* The following fields belong to volume_trim.c. */
    pthread_mutex_t trim_lock; /* guards the next two fields */
    struct volume_walk trim;
    /* The attachment that still exceeded its share of the cache after the last attempt to evict its data (a trim). Its
     * next trim waits until trim.not_before_ns. */
    uint32_t trim_in_vain;

    /* Owned by the service thread. */
    struct worker_dir dir;     /* the volume's last entry in worker.dirs */
    bool named;                /* worker.dirs names the volume */
    uint64_t boot;             /* the store's boot id, as the inventory has it; 0: the volume is known to be away */
    _Atomic uint64_t retry_ns; /* when a failed volume is next reopened; tests clear it */
    uint64_t pause_ms, opened_ns;
    struct volume_walk down, out, expiry, rescue;
    uint64_t rescue_bytes; /* written data in memory that belongs on a disk, counted so far in this walk */
    uint64_t cooled_ns;
    bool demoted;       /* the current walk for cold blocks has found some to move */
    bool unused;        /* the last walk found nothing to move, and ended while no request used the volume */
    bool cools;         /* the current walk for cold blocks also ages warm ones */
    uint64_t left_over; /* blocks that must still move off the leaving volume, found so far in this walk */
    int leave_error;    /* why a block could not move off the leaving volume */
};

/* A written block that was in the memory of a volume when it failed. */
struct volume_loss {
    uint64_t inode, epoch;
    uint32_t index, length, failure; /* failure: the number of the volume failure, from 1 on */
};

struct route_shard {
    pthread_mutex_t lock; /* guards the shard and its routes; the lock of a store may be taken under it */
    pthread_cond_t changed;
    struct link_table routes;
    struct list idle; /* unused routes, the oldest first */
    uint32_t idle_count, idle_max;
};

struct worker_volumes {
    struct worker_volumes_options o;
    struct block_identity_options identity; /* the ids of the cluster and the worker */
    struct block_generations *generations;
    struct block_curve *curve;
    uint64_t boot; /* the boot id that writers get, unless a failed volume may have lost writes to their inode */

    struct volume volumes[WORKER_VOLUMES_MAX];
    _Atomic uint32_t count;        /* slots that have ever been used */
    _Atomic(struct volume *) lone; /* the only volume in service; NULL: there are several */
    _Atomic bool plain;            /* `lone` is the only volume of all, and no move of a block is unfinished in it */
    _Atomic uint32_t missing;      /* failed volumes that may have written data */
    _Atomic uint32_t tiers;        /* the set of tiers in service */
    _Atomic uint32_t generation;   /* rises when the set of volumes changes, which invalidates the routes */
    _Atomic uint32_t failures;     /* failures of volumes since the start */
    _Atomic bool had_disk;         /* some volume is or was a disk */
    _Atomic bool has_shares;       /* some policy has a cache share */
    _Atomic uint32_t probe_ms;     /* interval between two tests of a volume's disk */
    _Atomic uint64_t promoted, demoted, trimmed, expired;

    struct route_shard shards[VOLUME_ROUTE_SHARDS];
    /* Counts the blocks that moves have copied, by inode modulo the array's size. If a count changes during a call that
     * changes an inode on all volumes, the call is repeated, since it may have missed the moving block. */
    _Atomic uint32_t copies[VOLUME_COPY_COUNTS];

    /* The following fields belong to volume_queue.c and volume_work.c. */
    struct io_queue shared_queue;
    _Atomic bool has_queues; /* the disk queues run: true between start and stop */
    _Atomic bool is_stalled;
    _Atomic int stuck; /* abandoned disk calls of all volumes that still run */

    pthread_mutex_t lock; /* guards states of volumes and all below; never held across I/O */
    pthread_cond_t wake;
    struct volume *home;
    struct buf losses; /* struct volume_loss, by inode */
    /* The last volume failure whose lost blocks are not all in `losses`; it counts as a possible loss for every
     * inode. */
    uint32_t lost_all;
    struct buf policies; /* struct volume_policy, by attachment */
    double fraction;     /* this worker's share of the cluster's cached blocks; 0: not known */
    uint32_t requested_attachment;
    uint64_t requested_ns;
    struct buf next_dirs;             /* struct worker_dir: what worker_volumes_set_dirs() has left for the thread */
    struct block_store_status closed; /* the summed counters of the stores that were closed */
    /* struct rec_block: the next block of each file that is being moved into one volume. */
    struct buf gathers;
    bool woken;
    _Atomic bool running;

    /* Owned by the service thread. */
    pthread_t thread;
    uint32_t next_id, saved_failures, seen_generation;
    uint64_t sequence, next_boot; /* the inventory file's sequence number; the boot id for writers after a restart */
    bool has_inventory;
};

#define volume_for_each(vol, v) for (struct volume *vol = (v)->volumes; vol < (v)->volumes + (v)->count; vol++)

static inline bool volume_in_service(const struct volume *vol)
{
    enum volume_state state = vol->state;
    return state == VOLUME_SERVING || state == VOLUME_LEAVING;
}

/* Returns whether the worker's last disk was taken out of worker.dirs. */
static inline bool volume_set_lacks_disk(const struct worker_volumes *v)
{
    return v->had_disk && !(v->tiers & TIER_SET_DISKS) && !v->missing;
}

/* Returns the inode's counter of moves. It rises when a move has copied a block, before the move checks its source
 * again. Several inodes share one counter. */
static inline _Atomic uint32_t *volume_copies_of(struct worker_volumes *v, uint64_t inode)
{
    return &v->copies[inode % VOLUME_COPY_COUNTS];
}

/* ---- volume_members.c; during the open or on the service thread, BLOCKING ---- */

/* Check that this worker can use these directories as volumes, and log why not. Any thread. */
int volume_members_check(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count, const char *origin);

/* At start: find out which worker the directories belong to, and open them. Logs. */
int volume_members_open(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count);
void volume_members_apply(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count);

/* Close failed volumes, and reopen those whose pause is over. */
void volume_members_tend(struct worker_volumes *v);

/* Remove and erase a leaving volume that is empty. */
void volume_members_retire(struct volume *vol);
void volume_members_close_all(struct worker_volumes *v);

/* Apply the dynamic options. Any thread. */
void volume_members_tune(struct worker_volumes *v);

/* ---- volume_probe.c; during the open or on the service thread ---- */

#define VOLUME_PROBE_MS 1000

int volume_probe_start(struct volume *vol);
void volume_probe_stop(struct volume *vol); /* does nothing if the probe is not running */

/* Returns whether the volume has failed, and a call on its disk has not returned. Any thread. */
bool volume_hangs(const struct volume *vol);

/* Returns whether the disk of a failed volume responds within two seconds, even with an error. BLOCKING. */
bool volume_is_responsive(struct volume *vol);

/* ---- volume_balance.c; the service thread or one of its helpers, vol held, BLOCKING ---- */

/* One step of moving frequently read data to faster volumes, rarely read data to slower ones, and written data out of
 * memory. Returns whether there is more to do. */
bool volume_balance(struct volume *vol);

/* One step of emptying a leaving volume. */
enum volume_leaving { VOLUME_BUSY, VOLUME_WAITS, VOLUME_EMPTY };
enum volume_leaving volume_empty(struct volume *vol);

/* ---- volume_gather.c; the service thread, BLOCKING ---- */

bool volume_gather(struct worker_volumes *v); /* one step; returns whether there is more to do */

/* ---- volume_move.c; BLOCKING ---- */

#define VOLUME_MOVES_MAX 64

struct volume_move {
    uint64_t inode;
    uint32_t index;
    struct volume *to; /* held by the caller */
    bool urgent;       /* the move waits longer for users, and a written block moves even if its file is exported */
    int result;        /* -ENODATA the block is not in the source volume; -CV_BUSY; -CV_NO_SPACE; -CV_DATA_DAMAGED */
};

/* Move blocks out of a volume to which the caller has a reference. The moves share their syncs. */
void volume_move(struct volume *from, struct volume_move *moves, unsigned count);

/* Get a reference to the volume that has the block now, and what that volume has of the block. */
int volume_lookup(struct worker_volumes *v, const struct rec_block *b, struct volume **ret,
                  struct block_found *ret_found);

/* Finish or undo the moves that a crash or an exported file has interrupted. Returns true if there were none. */
bool volume_move_tidy(struct volume *vol);

/* ---- volume_trim.c; vol held, BLOCKING ---- */

/* One step of dropping cached data that exceeds its attachment's share of the cache, or its TTL. */
void volume_trim(struct volume *vol);

/* ---- volume_each.c ---- */

void volume_add_counters(struct block_store_status *sum, const struct block_store_status *s);

/* ---- volume_route.c ---- */

struct worker_route {
    struct route *route;
    bool writes;
};

enum route_access {
    ROUTE_ACCESS_OPEN,
    ROUTE_ACCESS_NO_WRITERS, /* a move is copying the block to another volume, so writers wait but readers do not */
    ROUTE_ACCESS_CLOSED,     /* the block is changing its volume */
    ROUTE_ACCESS_DRAINING,   /* the block must change its volume, so new users wait until the last one has gone */
};

struct route {
    struct link link; /* key: a hash of inode and index */
    struct list idle;
    struct worker_volumes *all;
    struct volume *volume;
    uint64_t inode;
    uint32_t index, generation, users, writers;
    enum route_access access_mode;
    bool finding, moving;
    bool listed;                    /* the route is in the table */
    bool written;                   /* the volume has written data of the block */
    struct worker_route handles[2]; /* one handle for readers, and one for writers */
};

int volume_routes_init(struct worker_volumes *v); /* Errors: -ENOMEM */
void volume_routes_fini(struct worker_volumes *v);

/* Take the exclusive right to move the block. Errors: -CV_BUSY another thread has it. */
int route_begin_move(struct route *r);

/* Restrict access to the block, and wait until the users that are now excluded have gone. BLOCKING. Errors: -CV_BUSY
 * some are still there after wait_ms. */
int route_shut(struct route *r, enum route_access access_mode, uint32_t wait_ms);

/* End the move, and allow access to the block again. `to` is NULL, or the volume that has the block from now on. In
 * that case the caller holds `to`, and access must be ROUTE_ACCESS_CLOSED. */
void route_end_move(struct route *r, struct volume *to);

/* ---- volume_place.c ---- */

struct volume_wish {
    uint64_t inode;
    uint32_t index;
    struct volume_policy policy;
    uint8_t tiers; /* the set of tiers that a load wants */
    bool written;
    uint64_t bytes;              /* the space that the block needs at least */
    const struct volume *except; /* NULL, or a volume that must not be chosen */
};

/* Returns the bytes that can be written or pinned on the volume if clean data is evicted. The caller holds vol. */
uint64_t volume_free_space(struct volume *vol);

uint64_t volume_capacity(struct volume *vol); /* the caller holds vol */

/* Returns the bytes until the volume is `percent` full; negative if it is fuller. The caller holds vol. */
int64_t volume_below(struct volume *vol, unsigned percent);

bool volume_takes_written(const struct volume *vol, const struct volume_policy *p);

/* Returns whether vol is memory, while the attachment's written data belongs on a disk. false while the attachment is
 * not known. */
bool volume_misplaces(const struct volume *vol, uint32_t attachment);

/* Returns a new reference to the fastest volume of these tiers that has space for the block after evicting. NULL:
 * none. */
struct volume *volume_choose(struct worker_volumes *v, const struct volume_wish *w, unsigned tiers);

/* Returns a new reference to the volume that gets a new block. NULL: no volume may take it. */
struct volume *volume_place(struct worker_volumes *v, const struct volume_wish *w);

/* Get a reference to the volume that has the valid copy of the block; NULL: none has one. tidy: nobody uses the block,
 * so interrupted moves are finished or undone. BLOCKING. */
int volume_find(struct worker_volumes *v, uint64_t inode, uint32_t index, bool tidy, struct volume **ret,
                struct block_found *ret_found);

/* ---- volume_inventory.c; during the open or on the service thread, BLOCKING ---- */

#define VOLUME_INVENTORY_NAME "volumes"

/* Read the newest list of volumes (the inventory) from these directories, and add its volumes in state FAILED.
 * *ret_home: the id of the volume with the worker's own files, or 0. */
int volume_inventory_load(struct worker_volumes *v, const struct worker_dir *dirs, uint32_t count, uint32_t *ret_home);

/* Write the list of volumes to every open volume. Returns the error of the write to `probe`, a volume that is being
 * opened (may be NULL). Other volumes whose disks fail leave service. */
int volume_inventory_save(struct worker_volumes *v, const struct volume *probe);

/* Replace a small file in the volume's directory, by volume_work(). name is a literal. */
int volume_write_file(struct volume *vol, const char *name, const void *p, size_t n);

/* ---- volume_work.c ---- */

/* Like worker_volumes_work(), for work that uses only this volume. If the volume fails, the work is not repeated. The
 * caller holds vol, or is the service thread. Errors: -CV_STOPPING the volume has failed or is being erased, and the
 * work has not ended. */
int volume_work(struct volume *vol, int (*work)(struct volume *vol, void *arg), void *arg, size_t size);

/* Returns whether this thread runs work that its caller has stopped waiting for. */
bool volume_work_is_given_up(void);

/* ---- volume_queue.c ---- */

void volume_queues_start(struct worker_volumes *v);
/* Waits for stuck tasks; does nothing if the queues were not started. */
void volume_queues_stop(struct worker_volumes *v);
void volume_queue_push(struct disk_task *t, struct worker_volumes *v, struct volume *vol);
/* Finds tasks that hang on a disk; each periodic disk test calls it. */
void volume_queues_review(struct worker_volumes *v);

/* ---- volume_set.c ---- */

/* Take a reference that keeps the volume's store open. Returns false if the volume is not in service. If its store has
 * failed, this takes it out of service. */
bool volume_hold(struct volume *vol);
void volume_unhold(struct volume *vol);
static inline void volume_unholdp(struct volume **vol)
{
    if (*vol)
        volume_unhold(*vol);
}

/* Returns whether a held volume is out of service. If its store has failed, this takes it out. */
bool volume_is_out(struct volume *vol);

/* Change the volume's state. reason may be NULL. */
void volume_set_state(struct volume *vol, enum volume_state state, const char *reason);
void volume_set_reason(struct volume *vol, const char *reason);

/* Add a new volume, in state FAILED at first. NULL: no slot is free. */
struct volume *volume_add(struct worker_volumes *v, const char *path, uint32_t id, enum tier tier, bool has_served);

/* Returns the number of the last volume failure that may have lost written blocks of the inode; 0: none. */
uint32_t volume_last_loss(struct worker_volumes *v, uint64_t inode);

/* May a failed volume have bytes that this request builds on, or that were acknowledged under its grant? */
bool volume_may_have_lost(struct worker_volumes *v, const struct rec_block *b);

/* Returns false if the attachment is not known; *ret is the default then. */
bool volume_policy_of(struct worker_volumes *v, uint32_t attachment, struct volume_policy *ret);

/* Request the policy of an unknown attachment. Returns true for a second, while the response may still come. */
bool volume_policy_awaited(struct worker_volumes *v, uint32_t attachment);

/* ---- volume_maintenance.c ---- */

int volume_maintenance_start(struct volume *vol);
void volume_maintenance_stop(struct volume *vol);         /* does nothing if the maintenance is not running */
void volume_maintenance_warn_unsaved(struct volume *vol); /* call it after the maintenance has stopped */
