/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The structures that the files of worker_fill.h share:
 *
 *      flight   one version of one block of which something is wanted: waiting requests, chunks being fetched
 *      run      a stretch of up to fill_range_bytes of it: one fill of the store, from one source
 *      direct   a range fetched into memory for one request, not cached
 *
 *      want ──► flight ──sources, origin──► runs queued ──slot──► begin ──► get ──pieces──► write, CRCs ──► end
 *               waits     peers    master   fetch_queue.h         disk      store loop      disk    │       disk
 *                 ▲                                                                                 │
 *                 └────────────────────────────────── chunks are readable ◄─────────────────────────┘
 *
 * A run from a peer that fails ends without an error, and the flight makes new runs from the next source. So does a run whose volume
 * has left service, also if its disk task is stuck (volume_queue.h).
 *
 * The files from the top down: worker_fill.c has flights, worker_run.c runs, run_pack.c groups of small ones, worker_direct.c directs,
 * fill_waits.c the waits.
 * All run on the background loop, which touches no bytes (ufs/ufs_piece.h), except to copy a small file for its reader.
 */
#pragma once

#include "base/disk_error.h"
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
    bool requesting, known; /* whether the object's location (origin) is being requested, and is known */
    bool going;             /* the job `go` is posted */
    uint32_t holds;         /* callers that still use this struct */
    struct block_sources sources;
    struct loop_timer trial; /* limits the wait for the store while slow peers are skipped */
    struct loop_job go;
    bool early; /* a get of a changed object fails before its first byte, so chunks may be checksummed as they come */
    struct origin_wait origin_wait;
    struct origin origin; /* this struct owns origin.key */
};

struct run_kind {
    bool ahead, pin, load; /* load: only jobs wait for this fetch */
    bool host_copy;        /* the fetched chunks count as a host copy (host_copies.h) */
    uint8_t tiers;
    uint32_t purpose; /* as in struct fill_wait */
};

/* Returns the priority with which a range fetch waits for a slot, and then for a connection. */
static inline enum ufs_priority run_priority(struct run_kind kind)
{
    return kind.load ? UFS_BULK : kind.ahead ? UFS_AHEAD : UFS_URGENT;
}

struct run {
    struct fetch fetch;
    struct list of_flight;
    struct worker_fill *all;
    struct flight *flight;          /* NULL: the fetch is detached from its block, and waits only for its disk */
    void (*left)(struct flight *f); /* called when other fetches may take these chunks again */
    struct rec_block block;
    uint32_t first, count;
    struct run_kind kind;
    bool grown; /* the object begins with the content of its older versions */
    struct block_source source;
    uint64_t deadline_ns;
    uint32_t passed; /* readers that have bypassed this fetch and fetched their own bytes */
    int result;

    /* The state of the transfer from the store or peer. */
    bool getting; /* a GET is running, or the master is being notified of a changed object */
    bool source_failed;
    bool is_trial;             /* slow peers were skipped before this fetch began */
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

    /* The state of the disk task. While it works, the task owns the fields that follow. */
    bool working, lost_volume;
    struct disk_task task;
    struct worker_route *route;
    struct block_fill *fill; /* NULL: not begun, or ended */
    uint64_t mine;           /* the chunks to fetch; fixed once the fill has begun */
    uint32_t bytes;          /* the block's length at the source; fixed once the fill has begun */
    struct list writing;     /* the pieces that the disk task is writing */
    uint64_t checksumming;   /* the chunks that the disk task is checksumming */
    struct run *packed_next; /* small files share the task of the first one */
    bool was_read;           /* the reader has got a copy from memory */
};

/* Maps an error of the block store to -CV_NO_SPACE, so that the data is served without the cache. A disk may fail with
 * any error. */
static inline int run_store_error(const struct run *r, int e)
{
    bool refused = e == -ENOSPC || e == -EFBIG || e == -EIO || e == -CV_STOPPING || disk_error_is_shortage(e) ||
                   (e < 0 && block_store_failed(worker_route_store(r->route)));
    return refused ? -CV_NO_SPACE : e;
}

static inline struct block_key run_key(const struct run *r)
{
    return (struct block_key){.inode = r->block.inode, .index = r->block.index, .version = r->block.version};
}

struct worker_fill {
    struct loop *loop;
    struct worker_fill_options o;
    struct worker_origins *origins;
    struct fill_prefetch *prefetch;
    struct flight *flights[FLIGHT_BUCKETS];
    uint32_t flight_count, fetch_count; /* fetch_count counts both cached (run) and uncached (direct) fetches */
    struct fetch_queue queue;
    struct recent_blocks scattered; /* blocks of which random readers have fetched bytes */
    struct packing {                /* small files that have arrived, and wait for each other */
        struct run *runs[BLOCK_PACK_MAX];
        unsigned count;
        uint64_t streak, last_ns; /* files that have followed each other closely; when the last one came */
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
/* Returns when the range fetch's bytes last came, or the queue before it last moved; 0: never. */
uint64_t run_progress_ns(const struct run *r);
/* End the range fetch soon if slow peers were skipped for its store and a peer has its next chunk. New fetches then
 * take over. */
void run_yield(struct run *r);
/* Maps the error of a GET for the waiting clients. After -CV_DEADLINE they retry, until their own deadline. They would
 * take the store's -CV_UNREACHABLE for a fault of this worker. */
int run_error_of(const struct ufs_op *op, int error);
void direct_add(struct worker_fill *f, struct fill_wait *w);

/* --- run_pack.c --- */
/* Write and checksum a small file whose only piece is in r->writing. done gets each run's own task, and stuck the first
 * of a group. All runs pass the same two. */
void run_pack(struct run *r, void (*done)(struct disk_task *, int), void (*stuck)(struct disk_task *));

/* --- fill_waits.c --- */
/* flight_settle(): these chunks are readable, so the requests that wait for no others continue. */
struct fill_cost {
    uint64_t fetched, missed, peer; /* as in struct fill_wait */
};
void flight_settle(struct flight *f, uint64_t chunks, struct fill_cost cost);
/* Complete a waiting request, and keep fetching its chunks as read-ahead. Without memory the request keeps waiting. */
void flight_release(struct flight *f, struct fill_wait *w, int result, uint64_t missed);
/* Fail all requests that wait for any of these chunks with the error. */
void flight_fail(struct flight *f, uint64_t chunks, int error);
void fill_wait_end(struct fill_wait *w, int result);
void fill_stopped_when_quiet(struct worker_fill *f);
