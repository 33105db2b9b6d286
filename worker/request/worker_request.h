/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of a client's request to a worker and of its network loop, and the functions that all request handlers
 * share. A request for data in memory is served on the loop. Work that may block runs in a disk queue (volume_queue.h)
 * and comes back. A request for missing data waits for the background loop (worker_fill.h).
 *
 *      request ──► begin ──► response
 *                  │   ▲
 *                  ▼   │ result (and again after a pause when something was busy)
 *                disk thread ──► missing chunks ──► background loop ──► disk thread or loop again
 *
 * worker_net.c takes them from the network and gives them to worker_read.c, worker_open.c, worker_write.c,
 * worker_holes.c, worker_share.c or worker_list.c; worker_request.c has what all of those share.
 */
#pragma once

#include "base/data/bits.h"
#include "base/slow.h"
#include "io/loop.h"
#include "rpc/rpc_server.h"
#include "wire/data_flags.h"
#include "worker/core/worker_core.h"
#include "worker/fill/worker_fill.h"
#include "worker/core/worker_history.h"
#include "worker/request/worker_memory.h"
#include "worker/volume/volume_queue.h"

#define WORKER_READ_MAX  FRAME_DATA_MAX
#define WORKER_SMALL_MAX BLOCK_UNIT_BYTES /* up to this, content is copied into the response */
#define WORKER_TRIES_MAX 64               /* attempts of a request whose fetched data keeps being evicted */

#define WORKER_BATCH_MAX BLOCK_WHOLES_MAX

struct worker_request;

/* Works on a batch of requests, on a disk thread. The requests have the same store. A result of -EAGAIN makes that
 * request run unbatched. */
typedef void worker_batch_work(struct worker_request *const *requests, unsigned count, int *results);

/* Requests of one kind (worker_batch.c). All zero: unused so far. */
struct worker_batch {
    struct loop *loop;
    worker_batch_work *work;
    struct list waiting; /* the requests that form the next batch */
    struct loop_hook start;
    struct disk_task task;
    struct worker_request *requests[WORKER_BATCH_MAX]; /* the batch that is on a disk thread */
    int results[WORKER_BATCH_MAX];
    unsigned count;
};

struct worker_net {
    struct worker_core *core;
    struct loop *loop;
    struct rpc_server *rpc;
    struct worker_metrics *metrics;
    struct rpc_metrics *rpc_metrics;
    struct list spare; /* requests for reuse */
    uint32_t spare_count;
    struct worker_batch wholes, sums; /* writes of whole small files; block_sums of such files */
    struct buf out;
    char name[16];
    bool listens, stopped;
    uint8_t scratch[WORKER_SMALL_MAX];
};

/* The state of a connection: rpc_peer_user(). */
struct worker_peer {
    uint64_t session;                     /* the session that the connection belongs to */
    struct worker_auth_cache *auth_cache; /* NULL: the client may do everything */
    struct worker_memory *memory;         /* NULL: the connection has no shared memory */
    char client[HISTORY_CLIENT_MAX];      /* a description of the client, for people */
    char program[SLOW_PROGRAM_SIZE];
    /* The block whose block_open was refused to make the client close its idle descriptors. The reader's next
     * block_fill for it gets -CV_NO_SPACE (ends_recall()). inode 0: none. */
    struct block_key recalled;
};

struct worker_request {
    struct rpc_request *rpc;
    struct worker_net *net;
    enum worker_op op;
    bool confined;    /* the sender may not read every file */
    uint64_t subtree; /* the subtree of the sender's key, or 0 */
    uint64_t started_ns;
    struct hops hops;
    char program[SLOW_PROGRAM_SIZE]; /* the name of the sending program */
    struct list link;                /* in the spare list, or waiting for its batch */

    /* The task runs on a disk thread, and then returns to the loop. */
    struct disk_task task;
    int (*work)(struct worker_request *q);
    void (*back)(struct worker_request *q, int result);
    int (*change)(struct worker_request *q); /* the work that worker_change() runs */
    void (*changed)(struct worker_request *q, int result);
    struct loop_timer again; /* retries the request after -CV_BUSY */
    uint32_t tries, pauses;

    /* The following fields come from the message. */
    struct rec_block requested;
    struct rec_block written; /* the written block of which `requested` is a host copy, or zeros */
    struct rec_block block;   /* `requested`, or after worker_block_resolve() the version that is read for it */
    uint32_t content;         /* the length of the block's data: valid_length, or base_length without an epoch */
    uint32_t offset, length, flags;
    uint32_t first, count; /* the chunks of a block_fill */
    uint64_t session;      /* the connection's session */
    /* block_open: the id of the file whose descriptor the client has, and the chunks that it found missing from the
     * page cache. */
    uint64_t have, gone;
    uint64_t order; /* the call's number in block_open and block_release (worker_exports.h) */
    /* block_write: the worker's boot id as the writer knows it, and the time after which the write is refused; 0: not
     * given. */
    uint64_t boot, expires;
    uint32_t crc;        /* the checksum of a block_write's data */
    const uint8_t *data; /* a write's data: after the message, or in shared memory */
    struct worker_memory *memory;

    /* Where the block is: worker_request_route(). */
    struct worker_route *route;
    struct block_store *store;
    bool lacked_disk; /* a disk was out of service when the block was looked up, so missing data may come back */

    /* The following fields hold what the handler has found. */
    uint64_t missing; /* chunks to be fetched before the request can continue */
    struct block_read read;
    struct block_export export;
    bool recalls; /* block_open: the client must close its idle descriptors */
    struct block_presence presence;
    struct msg_block_inspect_response inspected;
    struct rec_lineage lineage;
    struct fill_wait wait;
    uint64_t fetched, missed;
    uint8_t *buffer; /* allocated by rpc_buffer_new() */
    uint32_t buffer_n, buffer_crc;
    bool plain;    /* a read responds without checksums of units */
    bool doubtful; /* a read met a disk error or a short file, and has verified the chunks since */
    bool verified; /* the chunks were verified for this read */
    bool counted;  /* the store has counted this read as a use */
    bool whole;
    bool direct; /* block_open_whole: the client wants a second descriptor, with O_DIRECT */
    int direct_fd;
    struct rpc_release release;
    struct buf out; /* a response encoded on a disk thread */
};

/* ---- worker_request.c ---- */

/* Create a request. NULL: no memory. It ends with worker_request_done(). */
struct worker_request *worker_request_new(struct worker_net *n);

/* Find the volume of q->block and keep the block there (take its route), unless q has done so, and set q->store. The
 * route is released when q pauses, fetches or ends. Errors: as worker_route_take(). */
int worker_request_route(struct worker_request *q, bool may_block);
void worker_request_release_route(struct worker_request *q); /* does nothing while q reads the block */

/* Returns the set of tiers that a load wants. */
static inline unsigned worker_request_tiers(const struct worker_request *q)
{
    return q->op == WORKER_OP_block_fill ? q->flags >> BLOCK_TIERS_SHIFT & TIER_SET_ALL : 0;
}

/* Run work() on a disk thread, then back() on the loop. If q names a block, work() finds q->store set, and so does
 * back() after a success. After -CV_BUSY the work is retried with pauses, for 30 s or until the deadline. While q holds
 * a read, back() gets -CV_STOPPING if its volume has failed. */
void worker_request_work(struct worker_request *q, int (*work)(struct worker_request *),
                         void (*back)(struct worker_request *, int));

/* Fetch q->missing, then run back() on the loop with the result. */
void worker_request_fetch(struct worker_request *q, bool ahead, void (*back)(struct worker_request *, int));
/* Returns the bytes that came from the under file system for q, or for a prefetch that q is the first to read. Call it
 * once, for the response. */
uint64_t worker_request_missed(const struct worker_request *q);

/* Respond, count the request, and release q. With desc NULL or error < 0, the response has no body. */
void worker_request_end(struct worker_request *q, int error, const struct wire_desc *desc, const void *record);

/* worker_request_end() with the body in q->out. */
void worker_request_respond_out(struct worker_request *q, int r);

/* Count the request and release q, after another function of rpc_server.h has responded. q->rpc is gone by then. */
void worker_request_done(struct worker_request *q, int error);

/* Returns whether the request was cancelled or its deadline has passed, so that nobody waits for the response. */
bool worker_request_dead(const struct worker_request *q);

/* Check the block of a request, and set q->requested and q->content. Errors: -EINVAL; for a block whose replicas may
 * differ (`unsettled`), those of worker_check_interrupted(). */
int worker_block_check(struct worker_request *q);
/* Check that the inode was not being written at a power cut that is still unreported. Errors: -CV_NOT_OWNER a power cut
 * may have taken writes to the inode, and the leader does not know yet: use the other replicas. */
int worker_check_interrupted(struct worker_core *c, uint64_t inode);
struct block_key worker_block_key(const struct rec_block *b);
struct block_grant worker_block_grant(const struct rec_block *b);

/* For a reader of the first `needed` bytes: set q->block to the version that has the content of q->requested. That may
 * be an older one, or the one in the under file system (the base), if nothing was written since. It changes no block.
 * On a disk thread. Errors: -CV_DATA_DAMAGED the content should be here and is not; -CV_STALE_EPOCH the reader's layout
 * is old. */
int worker_block_resolve(struct worker_request *q, uint32_t needed);
/* True if q requests a small clean file, and memory shows that it is not here. Then q->missing is set. Fast. */
bool worker_request_misses(struct worker_request *q);
/* The chunks that a client of this host may read in place. */
uint64_t worker_block_readable(const struct worker_request *q, const struct block_presence *p);

/* For writers and repairs: begin the block's write epoch on this worker, unless it has begun. This truncates the block
 * to valid_length. On a disk thread. Errors: -CV_DATA_DAMAGED its content should be here and is not; -CV_STALE_EPOCH;
 * -CV_BUSY; -CV_NO_SPACE. */
int worker_block_contact(struct block_store *s, const struct rec_block *b);
int worker_block_contact_to_write(struct block_store *s, const struct rec_block *b,
                                  uint32_t first_bytes); /* first_bytes: the size of an expected write at offset 0 */

/* Find which of the chunks are missing and can be fetched. Fast. Errors: -CV_NOT_PREPARED call block_prepare();
 * -CV_DATA_DAMAGED; -CV_STALE_EPOCH a newer version is here. */
int worker_block_missing(struct block_store *s, const struct rec_block *b, uint64_t chunks, uint64_t *ret);
/* As worker_block_missing(), but it may block: it reads the block's row when it has to. */
int worker_block_missing_prepared(struct block_store *s, const struct rec_block *b, uint64_t chunks, uint64_t *ret);

/* Chunks that have content in the under file system, and keep some of it when [offset, offset + n) is replaced. */
uint64_t worker_block_partly_replaced(const struct rec_block *b, uint32_t offset, uint32_t n);

/* Chunks touched by [offset, offset + n) of a block. */
static inline uint64_t worker_chunks(uint32_t offset, uint32_t n)
{
    return bits_touched(offset, n, BLOCK_CHUNK_BYTES);
}

/* --- the handlers: each decodes and checks its message --- */
void worker_read_begin(struct worker_request *q);
void worker_open_begin(struct worker_request *q);
void worker_whole_begin(struct worker_request *q);
/* Check that the client may get descriptors. Errors: -ENOTSUP not a unix socket; -CV_SESSION_UNKNOWN; -EOPNOTSUPP. */
int worker_open_allowed(const struct worker_request *q);
/* Export the data file of q->block to the request's session, and set q->export. Nothing is verified. On a disk
 * thread. */
int worker_open_export(struct worker_request *q);
void worker_open_sent(struct rpc_release *release); /* for q->release: closes q->export and frees q */
void worker_release_begin(struct worker_request *q);
void worker_keep_begin(struct worker_request *q);
void worker_feed_begin(struct worker_request *q);
void worker_saved_begin(struct worker_request *q);
void worker_fill_begin(struct worker_request *q);
void worker_write_begin(struct worker_request *q);
void worker_sync_begin(struct worker_request *q);
void worker_memory_begin(struct worker_request *q);
void worker_space_begin(struct worker_request *q);
void worker_holes_begin(struct worker_request *q);
void worker_inspect_begin(struct worker_request *q);
void worker_store_check_begin(struct worker_request *q);
void worker_history_begin(struct worker_request *q);
void worker_held_begin(struct worker_request *q);
void worker_presence_begin(struct worker_request *q);
void worker_unpin_begin(struct worker_request *q);
void worker_list_begin(struct worker_request *q);
void worker_free_begin(struct worker_request *q);
void worker_volume_list_begin(struct worker_request *q);

/* worker_write.c: run work, which changes a written block, on a disk thread. While it ends with -ENODATA and has set
 * q->missing, these chunks are fetched and it runs again. Then changed() gets its result. */
void worker_change(struct worker_request *q, int (*work)(struct worker_request *),
                   void (*changed)(struct worker_request *, int));

/* Add q to a batch of requests of its kind. back() gets its result on the loop; -EAGAIN also if its block's volume was
 * not found. */
void worker_batch_add(struct worker_batch *b, struct worker_request *q, worker_batch_work *work,
                      void (*back)(struct worker_request *, int));
