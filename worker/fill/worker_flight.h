/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside of filling (worker_fill.h):
 *
 *      flight   one version of one block of which something is wanted: waiting requests, chunks being fetched
 *      run      a stretch of up to fill_range_bytes of it: one fill of the store, from one source
 *      direct   a range fetched into memory for one asker, not cached
 *
 *      want ──► flight ──sources, origin──► runs queued ──slot──► begin ──► get ──pieces──► write, seal ──► end
 *               waits     peers    master   fetch_queue.h         disk      store loop      disk    │       disk
 *                 ▲                                                                                 │
 *                 └────────────────────────────────── chunks are readable ◄─────────────────────────┘
 *
 * A run from a peer that fails ends without an error, and the flight makes new runs from the next source. So does a run whose volume
 * has left service, also if its disk task is stuck (volume_queue.h).
 *
 * The files from the top down: worker_fill.c has flights, worker_run.c runs, run_pack.c groups of small ones, worker_direct.c directs,
 * fill_waits.c those who wait.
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
    struct list waits;      /* fill_wait.link */
    struct list runs;       /* run.of_flight */
    uint64_t taken;         /* their chunks */
    uint64_t progress_ns;   /* of runs that have left */
    uint32_t active;        /* those that have started */
    bool requesting, known; /* the origin */
    bool going;             /* go is posted */
    uint32_t holds;         /* callers that go on using it */
    struct block_sources sources;
    struct loop_timer trial; /* of the store, while peers are skipped */
    struct loop_job go;
    bool early; /* a get of another object fails before its first byte: chunks may be sealed as they come */
    struct origin_wait origin_wait;
    struct origin origin; /* key is ours */
};

struct run_kind {
    bool ahead, pin, load; /* load: only jobs wait for it */
    bool host_copy;        /* it counts as one */
    uint8_t tiers;
    uint32_t purpose; /* as in struct fill_wait */
};

/* It orders the wait for a slot, and then for a connection. */
static inline enum ufs_priority run_priority(struct run_kind kind)
{
    return kind.load ? UFS_BULK : kind.ahead ? UFS_AHEAD : UFS_URGENT;
}

struct run {
    struct fetch fetch;
    struct list of_flight;
    struct worker_fill *all;
    struct flight *flight;          /* NULL: it has left, and waits only for its disk */
    void (*left)(struct flight *f); /* its chunks may be taken again */
    struct rec_block block;
    uint32_t first, count;
    struct run_kind kind;
    bool grown; /* its object begins with the content of older versions */
    struct block_source source;
    uint64_t deadline_ns;
    uint32_t passed; /* readers that have fetched their bytes beside it */
    int result;

    /* The source. */
    bool getting; /* or the master is told that its object changed */
    bool source_failed;
    bool is_trial;             /* peers were skipped before this run began */
    bool follows_search;       /* every worker was asked for the block before this run began */
    uint64_t requested_ns;     /* 0: not yet */
    uint32_t at, until;        /* of the get under way */
    uint64_t got, checksummed; /* chunks of which all bytes have come; that are readable */
    uint64_t missed;           /* as the peer says, since chunks were last sealed */
    struct list pieces;        /* that wait for the disk */
    struct block_pull pull;
    struct attachment_wait attachment_wait;
    struct ufs_op op;
    struct ufs_watch watch;
    struct store_get get;
    struct origin_notice notice;

    /* The disk. While it works, the task owns the fields after it. */
    bool working, lost_volume;
    struct disk_task task;
    struct worker_route *route;
    struct block_fill *fill; /* NULL: not begun, or ended */
    uint64_t mine;           /* chunks to be fetched; fixed once it has begun */
    uint32_t bytes;          /* of the block that the source has to give; likewise */
    struct list writing;     /* pieces */
    uint64_t checksumming;   /* chunks */
    struct run *packed_next; /* small files share the task of the first one */
    bool was_read;           /* its reader has got a copy */
};

/* What the store cannot take is served without it. A disk may fail with any error. */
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
    uint32_t flight_count, fetch_count; /* the second: runs and directs */
    struct fetch_queue queue;
    struct recent_blocks scattered; /* that random readers have fetched bytes of */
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
/* When its bytes last came, or the queue before it last moved; 0: never. */
uint64_t run_progress_ns(const struct run *r);
/* If its store is silent and a peer has its next chunk, it ends soon, and the flight makes new runs. */
void run_yield(struct run *r);
/* The error of a GET for those who wait. After -CV_DEADLINE they ask again, until their own deadline.
 * They would take the store's -CV_UNREACHABLE for a fault of this worker. */
int run_error_of(const struct ufs_op *op, int error);
void direct_add(struct worker_fill *f, struct fill_wait *w);

/* --- run_pack.c --- */
/* Write and seal a small file whose only piece is in r->writing. done gets each run's own task, and stuck the first of a group.
 * All runs pass the same two. */
void run_pack(struct run *r, void (*done)(struct disk_task *, int), void (*stuck)(struct disk_task *));

/* --- fill_waits.c --- */
/* Chunks are readable: requests that waited for no others continue. */
struct fill_cost {
    uint64_t fetched, missed, peer; /* as in struct fill_wait */
};
void flight_settle(struct flight *f, uint64_t chunks, struct fill_cost cost);
/* End a wait, and go on with its chunks as read-ahead. Without memory it goes on waiting. */
void flight_release(struct flight *f, struct fill_wait *w, int result, uint64_t missed);
/* They will not be: whoever waits for any of them ends with error. */
void flight_fail(struct flight *f, uint64_t chunks, int error);
void fill_wait_end(struct fill_wait *w, int result);
void fill_stopped_when_quiet(struct worker_fill *f);
