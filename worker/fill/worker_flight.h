/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the state of a worker's fetches after cache misses, for the files that implement worker_fill.h:
 *
 *      flight   all fetching of one version of one block: the waiting requests, and the chunks being fetched
 *      run      the fetch of one range of that block into the cache: up to fill_range_bytes, from one source
 *      direct   a range fetched into memory for one request, not cached
 *
 *      want ──► flight ──sources, origin──► runs queued ──slot──► begin ──► get ──pieces──► write, CRCs ──► end
 *               waits     peers    master   fetch_queue.h         disk      store loop      disk    │       disk
 *                 ▲                                                                                 │
 *                 └────────────────────────────────── chunks are readable ◄─────────────────────────┘
 *
 * A run from a peer that fails ends without an error, and the flight makes new runs from the next source. So does a run
 * whose volume has left service, also if its disk task is stuck (volume_queue.h).
 *
 * The files from the top down: worker_fill.c has flights, worker_run.c runs, run_pack.c groups of small ones,
 * worker_direct.c directs, fill_waits.c the waits.
 * All run on the background loop, which touches no bytes (ufs/ufs_piece.h), except to copy a small file for its reader.
 */
#pragma once

#include "base/disk/disk_error.h"
#include "base/error.h"
#include "worker/fill/block_pull.h"
#include "worker/fill/fetch_queue.h"
#include "worker/fill/recent_blocks.h"
#include "worker/fill/worker_fill.h"
#include "worker/fill/worker_origin.h"
#include "worker/volume/volume_queue.h"

#define FLIGHT_BUCKETS 4096

struct flight {
    struct flight *hash_next;
    struct worker_fill *fill;
    struct rec_block block;
    struct list waits;      /* the requests that wait for chunks (fill_wait.link) */
    struct list runs;       /* the block's range fetches (run.of_flight) */
    uint64_t taken;         /* the chunks that the range fetches cover */
    uint64_t progress_ns;   /* the last progress of the range fetches that have ended */
    uint32_t active;        /* the number of range fetches that have started */
    bool requesting, known; /* requesting: the master is being asked for the block's object; known: `origin` has it */
    bool going;             /* the job `go`, which advances this block's fetches, is posted */
    uint32_t holds;         /* callers that still use this struct */
    struct block_sources sources;
    struct loop_timer trial; /* limits the wait for the store while slow peers are skipped */
    struct loop_job go;
    /* The store refuses a GET of a changed object before its first byte. So chunks may become readable before the GET
     * has ended. */
    bool early;
    struct origin_wait origin_wait;
    struct origin origin; /* this struct owns origin.key */
};

struct run_kind {
    bool ahead, pin, load; /* load: only jobs wait for this fetch */
    bool host_copy;        /* the fetched chunks count as a host copy (host_copies.h) */
    uint8_t tiers;
    uint32_t purpose; /* BLOCK_LOAD or BLOCK_PIN, which is passed on to a peer for cv why */
};

/* Returns the priority with which a range fetch waits for a slot, and then for a connection. */
static inline enum ufs_priority run_priority(struct run_kind kind)
{
    return kind.load ? UFS_BULK : kind.ahead ? UFS_AHEAD : UFS_URGENT;
}

struct fetch_run {
    struct fetch fetch;
    struct list of_flight;
    struct worker_fill *all;
    /* The block's fetch state; NULL: this range has left it, and only waits for its disk task. */
    struct flight *flight;
    void (*left)(struct flight *f); /* called when this range ends, and other fetches may take its chunks again */
    struct rec_block block;
    uint32_t first, count;
    struct run_kind kind;
    bool grown; /* the object has only been appended to, so cached chunks of older versions stay valid */
    struct block_source source;
    uint64_t deadline_ns;
    uint32_t passed; /* readers that have bypassed this fetch and fetched their own bytes */
    int result;

    /* The state of the transfer from the store or peer. */
    bool getting; /* a GET is running, or the master is being notified of a changed object */
    bool source_failed;
    bool is_trial;             /* slow peers were skipped in favour of the store, and are the fallback if it fails */
    bool follows_search;       /* all workers were searched for the block before this fetch began */
    uint64_t requested_ns;     /* when the data was requested; 0: not yet */
    uint32_t at, until;        /* the position and the end of the running GET */
    uint64_t got, checksummed; /* the chunks that have fully arrived, and those that are readable */
    uint64_t missed;           /* bytes that the peer reports as cache misses, since chunks last became readable */
    struct list pieces;        /* received data that waits for the disk */
    struct block_pull pull;
    struct attachment_wait attachment_wait;
    struct ufs_op op;
    struct ufs_watch watch;
    struct store_get get;
    struct origin_notice notice;

    /* The state of the disk task. While `working` is set, that task owns the fields below. */
    bool working, lost_volume;
    struct disk_task task;
    struct worker_route *route;
    struct block_fill *fill;       /* the block store's handle for writing the chunks; NULL: not begun, or ended */
    uint64_t mine;                 /* the chunks to fetch; fixed once the fill has begun */
    uint32_t bytes;                /* the block's length at the source; fixed once the fill has begun */
    struct list writing;           /* the pieces that the disk task is writing */
    uint64_t checksumming;         /* the chunks that the disk task is checksumming */
    struct fetch_run *packed_next; /* the next small file that the same disk task stores (run_pack.c) */
    bool was_read;                 /* the reader has got the bytes from memory, before they were stored */
};

/* Maps a disk's failure or shortage to -CV_NO_SPACE, so that the data is served without the cache. Once the block store
 * has failed, every error counts as such. */
static inline int run_store_error(const struct fetch_run *r, int e)
{
    bool refused = e == -ENOSPC || e == -EFBIG || e == -EIO || e == -CV_STOPPING || disk_error_is_shortage(e) ||
                   (e < 0 && block_store_failed(worker_route_store(r->route)));
    return refused ? -CV_NO_SPACE : e;
}

static inline struct block_key run_key(const struct fetch_run *r)
{
    return (struct block_key){.inode = r->block.inode, .index = r->block.index, .version = r->block.version};
}

struct worker_fill {
    struct loop *loop;
    struct worker_fill_options o;
    struct worker_origins *origins;
    struct fill_prefetch *prefetch;
    struct flight *flights[FLIGHT_BUCKETS];
    uint32_t flight_count, fetch_count; /* blocks that are being fetched; range fetches, both cached and uncached */
    struct fetch_queue queue;
    struct recent_blocks scattered; /* blocks of which random readers have fetched bytes */
    struct packing {                /* downloaded small files that wait to be stored as one group (run_pack.c) */
        struct fetch_run *runs[BLOCK_PACK_MAX];
        unsigned count;
        uint64_t streak, last_ns; /* how many files have arrived in quick succession; when the last one came */
        struct loop_timer timer;
        void (*done)(struct disk_task *task, int result);
        void (*stuck)(struct disk_task *task);
    } packing;
    bool stopping;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* --- worker_run.c, worker_direct.c. Errors: -ENOMEM --- */
int run_add(struct flight *f, uint32_t first, uint32_t count, struct run_kind kind, uint64_t deadline_ns,
            void (*left)(struct flight *f));
/* Returns when the range fetch last made progress; 0: never. While a fetch from the store is still queued, returns when
 * any request to that store last made progress. */
uint64_t run_progress_ns(const struct fetch_run *r);
/* Cancel the GET of a range fetch that has skipped slow peers, if one of the peers has its next chunk. New fetches then
 * take over. */
void run_yield(struct fetch_run *r);
/* Maps the error of a GET to the one that waiting clients get. A transient failure becomes -CV_DEADLINE, after which
 * they retry until their own deadline. They would mistake the store's -CV_UNREACHABLE for a fault of this worker. */
int run_error_of(const struct ufs_op *op, int error);
void direct_add(struct worker_fill *f, struct fill_wait *w);

/* --- run_pack.c --- */
/* Store a fetched small file together with others. r->writing has its bytes, in one buffer. done() runs for each file's
 * own task. If the disk hangs, stuck() runs once, for the group's first task. All callers must pass the same two
 * functions. */
void run_pack(struct fetch_run *r, void (*done)(struct disk_task *, int), void (*stuck)(struct disk_task *));

/* --- fill_waits.c --- */
/* What fetching some chunks has cost. flight_settle() reports that these chunks are readable: it adds the cost to the
 * requests that wait for them, and completes those that need no others. */
struct fill_cost {
    /* Bytes that this worker, and that any worker, fetched from the under file system; a worker that supplied chunks,
     * or 0. */
    uint64_t fetched, missed, peer;
};
void flight_settle(struct flight *f, uint64_t chunks, struct fill_cost cost);
/* Complete a waiting request early with `result`, and keep fetching its chunks as read-ahead. If memory is short, the
 * request keeps waiting. */
void flight_release(struct flight *f, struct fill_wait *w, int result, uint64_t missed);
/* Fail all requests that wait for any of these chunks with the error. */
void flight_fail(struct flight *f, uint64_t chunks, int error);
void fill_wait_end(struct fill_wait *w, int result);
void fill_stopped_when_quiet(struct worker_fill *f);
