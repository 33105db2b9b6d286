/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside of filling (worker_fill.h):
 *
 *      flight   one version of one block of which something is wanted: waiting requests, chunks being fetched
 *      run      a stretch of up to fill_range_bytes of it: one fill of the store, from one source
 *      direct   a range fetched into memory for one asker, not cached
 *
 *      want ──► flight ──sources, origin──► runs queued ──slot──► begin ──► get ──► seal ... seal ──► end
 *               waits     peers    master   readers, ahead,       thread   pieces   thread     │     thread
 *                 ▲                         loads                          written             │
 *                 └────────────────────────────────── chunks are readable ◄────────────────────┘
 *
 * A run from a peer that fails ends without an error, and the flight makes new runs from the next source. Such runs take no slot: a
 * peer may need one of ours to answer. A run whose volume has left service ends without an error, too.
 *
 * A run that waits for a file thread when its volume has left service is given up, since that disk may hang. Its slot and chunks go to
 * new runs at once, and it ends whenever the thread returns. So where another disk could take over, the thread that seals a chunk also
 * writes it. Elsewhere the loop writes the pieces itself, which saves a copy. A run that is in any volume when one leaves is given up, too.
 *
 * worker_fill.c has flights and the queue, worker_run.c runs, run_backlog.c their unwritten chunks, worker_direct.c directs. All on the
 * back loop; what blocks in the store runs on its file threads.
 */
#pragma once

#include "base/rate.h"
#include "worker/fill/block_pull.h"
#include "worker/fill/worker_fill.h"
#include "worker/fill/worker_origin.h"

#define FLIGHT_BUCKETS 4096
#define BACKLOG_CHUNKS 64
#define SPARE_CHUNKS   32 /* new memory costs more page faults than the copy takes */

struct flight {
    struct flight *hash_next;
    struct worker_fill *fill;
    struct rec_block block;
    struct list waits;     /* fill_wait.link */
    struct list queued;    /* runs not started: run.of_flight */
    struct list started;   /* the others, likewise */
    uint64_t taken;        /* chunks of runs, queued or active */
    uint32_t active, runs; /* started; all */
    uint32_t given_up;     /* further runs, whose file threads still use it */
    bool asking, known;    /* the origin */
    bool going;            /* go is posted */
    uint32_t holds;        /* callers that go on using it */
    struct block_sources sources;
    struct loop_job go;
    bool early; /* a get of another object fails before its first byte: chunks may be sealed as they come */
    struct origin_wait origin_wait;
    struct attachment_wait attachment_wait;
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
    struct list link;      /* of the queue; then of fill->started */
    struct list of_flight; /* of flight->queued, then of flight->started */
    struct flight *flight;
    uint32_t first, count;
    struct run_kind kind;
    struct block_source source;
    bool source_failed, given_up;
    uint64_t deadline_ns;
    uint64_t changes;   /* of the volumes, when it started */
    _Atomic bool roams; /* its thread may be in any volume. Who takes this back decides: it goes on, or is given up */

    _Atomic(struct worker_route *) route; /* as long as the fill; a file thread sets it */
    struct block_fill *fill;              /* NULL: not begun, or ended */
    uint64_t mine;                        /* chunks to be fetched */
    uint64_t got, sealed;                 /* of them: all bytes written; readable */
    uint64_t ready;                       /* being sealed now: a file thread's */
    uint32_t bytes;                       /* of the block that the source has to give */
    uint32_t at, until;                   /* of the get under way */
    char *buffer;                         /* what has come and is not written yet; NULL: there was no need */
    struct block_pull pull;
    uint64_t missed; /* as the peer says, since chunks were last sealed */
    struct attachment_wait attachment_wait;
    struct ufs_op op;
    struct origin_tell tell;
    bool getting, working; /* getting: from its source, or the master is told that its object changed */
    struct io_op io;
    int result, seal_result;

    bool defers;                /* a file thread writes: the following are in use, and not buffer */
    uint64_t whole;             /* chunks of the backlog */
    uint64_t handed;            /* of them: a file thread's */
    _Atomic uint64_t unwritten; /* of those: it still has to write them */
    char *chunks[64];
};

struct worker_fill {
    struct loop *loop;
    struct worker_fill_options o;
    struct worker_origins *origins;
    struct fill_prefetch *prefetch;
    struct flight *flights[FLIGHT_BUCKETS];
    uint32_t flight_count;
    struct list queues[UFS_PRIORITIES]; /* runs for the under file system */
    uint32_t turns;                     /* that were started from these */
    struct list pulls;                  /* runs queued that a peer gives */
    struct list started;                /* runs, but those that were given up */
    struct list directs;                /* queued */
    uint32_t active, directs_active;    /* slots in use */
    uint64_t active_bytes;              /* of the runs */
    struct rate rate;                   /* for fill_rate; a range counts when it starts */
    struct loop_timer pace, watch;
    uint32_t backlog, backlog_max; /* whole chunks in memory, of started runs; from so many on the loop waits */
    uint64_t hurry_until_ns;       /* but not before this */
    char *spare[SPARE_CHUNKS];
    uint32_t spare_count;
    bool stopping;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* --- worker_fill.c --- */
/* Chunks are readable: requests that waited for no others continue. */
struct fill_cost {
    uint64_t fetched, missed, peer; /* as in struct fill_wait */
};
void flight_settle(struct flight *f, uint64_t chunks, struct fill_cost cost);
/* They will not be: whoever waits for any of them ends with error. */
void flight_fail(struct flight *f, uint64_t chunks, int error);
/* A run is over and freed: its chunks may be taken again. */
void flight_run_ended(struct flight *f, uint64_t chunks);
void flight_given_up_ended(struct flight *f); /* a run that was given up is over */
uint32_t run_bytes(const struct run *r);      /* that it fetches at most */
/* A slot is free, or something is queued. */
void fill_start_some(struct worker_fill *f);
void fill_wait_end(struct fill_wait *w, int result);
void fill_stopped_when_quiet(struct worker_fill *f);

/* --- worker_run.c --- */
void run_start(struct run *r);
void run_give_up_if_stuck(struct run *r);

/* --- run_backlog.c --- */
uint32_t run_chunk_length(const struct run *r, uint32_t chunk);         /* that the source has to give */
int backlog_add(struct run *r, uint32_t at, const char *p, uint32_t n); /* in order within a chunk. Errors: -ENOMEM */
void backlog_forget(struct run *r); /* its chunks count no more, but a file thread may use their memory */
void backlog_release(struct run *r, uint64_t chunks);
void backlog_wait(struct worker_fill *f); /* after a chunk was added; it may block for half a second */

/* --- worker_direct.c --- */
int direct_new(struct worker_fill *f, struct fill_wait *w);
void direct_start(struct worker_fill *f); /* the first of f->directs */
