/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the client's read path, which gets a file's content from workers: by descriptor from a worker of this host,
 * or by message. Each file calls only those below it.
 *
 *      client_light_fetch.c  a read of a light file            client_routes.c    the links for such reads
 *      client_read.c      READ                                 client_whole.c     descriptors of the worker's files
 *      client_ahead.c     read-ahead                           client_delivery.c  from chunks to the reader
 *      client_plan.c      where the next bytes are             client_copy.c      does this host keep a copy?
 *      client_fetch.c     blocks of other hosts                client_loaded.c    after the load of a model
 *      client_block.c     blocks of this host, by descriptor
 *      client_trust.c     are their bytes still verified?      client_pages.c     their pages in this process
 */
#pragma once

#include "client/layout/client_layout.h"

/* ---- client_block.c ---- */

/* A mapping of a range of a local worker's file. */
struct client_map {
    _Atomic uint32_t refs;
    struct client_backing *backing;
    uint8_t *p; /* the address of fd_offset */
    uint64_t fd_offset;
    void *start;
    size_t n;
    struct client_pages *_Atomic pages; /* tracks which pages of the mapping were touched; NULL: none were noted */
};

struct client_block *client_block_find(const struct client_inode *in, uint32_t index);
/* Finds or creates the block; NULL: no memory. A call may free other blocks that nobody waits for, so keep no pointer
 * to a block across it. */
struct client_block *client_block_get(struct client_inode *in, uint32_t index);
/* Returns the worker on this host whose descriptor should serve the block. NULL: read it by message. */
struct client_worker *client_block_local(struct client_inode *in, uint32_t index);
/* Returns the version that a host copy of the block must have; 0: the block may have none. */
uint64_t client_block_copy_version(const struct client_inode *in, uint32_t index);
/* Returns the worker on this host that may keep a host copy of b (client_copy.c), if its response to block_keep was at
 * least `least`. Otherwise, or if b is NULL, returns NULL. */
struct client_worker *client_block_home(const struct client_block *b, enum block_keep least);
/* Describes the block for a read at worker w: as w's host copy, if the block is written and w has no replica. */
void client_block_desc_at(struct client_inode *in, uint32_t index, const struct client_worker *w,
                          struct rec_block *ret);
/* Notes in the call which version of a block it requests. */
void client_block_requests(struct client_local_call *c, const struct rec_block *block);
/* Has the local worker w make these chunks of b readable by descriptor. io waits, and continues with resume() when the
 * attempt has ended. */
void client_block_need(struct client_block *b, struct client_worker *w, uint64_t chunks, struct client_io *io,
                       void (*resume)(struct client_io *));
/* Sends block_open for b to c->worker; c->rpc.done follows. Errors: -CV_NO_WORKER it cannot be reached now; -EMFILE no
 * further descriptor fits; -ENOMEM. */
int client_block_open(struct client_block *b, struct client_local_call *c, uint64_t deadline_ns);
/* Applies the response of block_open to b. Returns 0, the call's error, or why the response is unusable. If `wanted` is
 * false, b stays unchanged and the received descriptor is released. */
int client_block_opened(struct client_block *b, struct client_local_call *c, int result, const struct rpc_frame *f,
                        bool wanted);
/* Call when the block's file lacks data, because of a bad sector or a truncation. For a while the block is read by
 * message, and the worker verifies its checksums first. Damaged data then comes from a replica or the under file
 * system. */
void client_block_distrust(struct client_inode *in, uint32_t index);
void client_blocks_free(struct client_inode *in);
/* Closes unused descriptors and reports them to their workers. Returns whether some are open or unreported. */
bool client_backings_sweep(struct curvine *cv);
/* Returns whether one more descriptor from a worker fits into the limit DESCRIPTORS_PASSED_FILES. If necessary, the
 * oldest blocks first close their files. They reopen them at their next read. */
bool client_backings_make_space(struct curvine *cv);
void client_blocks_let_go(struct curvine *cv); /* unmaps all blocks; the next read opens them again */
void client_blocks_let_go_of(struct client_inode *in);

/* ---- client_plan.c ---- */

enum client_seg_kind { SEG_ZEROS, SEG_BYTES, SEG_FILE, SEG_TRUNCATED, SEG_MISS };

/* A range of content and where it is: zeros, memory (BYTES), a local worker's file (FILE), or not here yet (MISS).
 * TRUNCATED: the worker's file should have the range, but ends before it. */
struct client_seg {
    enum client_seg_kind kind;
    uint32_t n;
    uint32_t block, offset; /* for FILE, TRUNCATED and MISS: the block, and the range's offset in it */
    struct client_bytes *bytes;
    struct client_map *map;
    struct client_block *local; /* FILE: the local block that has the bytes */
    uint64_t at;                /* the offset in `bytes`, or in the file */
};

/* In client_block.epoch: the block is open as the host copy of a written block, and `version` is the copy's. */
#define CLIENT_COPY_EPOCH UINT64_MAX

/* Returns whether b is open, with the content that the layout names. Call it under the inode's lock, or on the loop. */
bool client_plan_is_current(const struct client_block *b);

/* Returns where the first bytes of [offset, offset + length) are. offset must be below the file's size. The result has
 * at least one byte, and at most CLIENT_IO_MAX of zeros. Call it under the inode's lock, or on the loop. */
struct client_seg client_plan(const struct client_inode *in, uint64_t offset, uint64_t length);

/* ---- client_pages.c ---- */

void client_pages_init(struct client_pages *p);
void client_pages_limit(struct client_pages *p, uint64_t bytes); /* call before the first client_pages_note() */
void client_pages_note(struct client_pages *p, struct client_map *m, const void *from,
                       uint32_t n); /* call after touching the pages */
void client_map_unref(struct client_map *m);

/* ---- client_copy.c ---- */

#define CLIENT_COPY_REQUEST_MS 500

/* Returns the verdict in a response to block_keep: this host's worker keeps a copy of the remote block now, only if
 * many hosts read the block from its owner, or not at all. An error counts as KEEP_NOT. Any thread. */
enum block_keep client_copy_verdict(struct client_worker *w, int result, const struct rpc_frame *f);
struct client_worker *client_copy_worker(struct curvine *cv); /* the worker that keeps host copies; NULL: none */
/* Asks this host's worker whether it keeps a host copy of the block. Call it before reading the block from another
 * host, from `offset` on. Returns the block while the request is in flight, so that the caller can wait on
 * block->waiting. Otherwise returns NULL. May free blocks, like client_block_get(). */
struct client_block *client_copy_request(struct client_inode *in, uint32_t index, uint32_t offset);

/* ---- client_fetch.c ---- */

struct client_fetch {
    struct client_transfer transfer;
    struct loop_timer timer;
    struct list link; /* the entry in the operation's list of fetches, client_io.subs */
    struct curvine *cv;
    struct client_inode *inode; /* the caller holds the reference */
    uint64_t sent_ns;
    uint64_t lost_since_ns; /* since when no owner of the block responds; 0: no failure yet */
    struct rec_block block;
    uint64_t copy_version; /* the version of the block's host copies */
    uint64_t owners[CLIENT_OWNERS_MAX];
    struct client_worker *home; /* this host's worker, which is tried for a copy before the owners; may be NULL */
    unsigned owner_count, at, rounds;
    uint32_t offset, n, flags;
    uint32_t got, step; /* got: bytes received so far; step: the most bytes per call, 0: no limit */
    uint8_t *buffer;
    uint64_t deadline_ns;
    bool requested_again, cancelled, was_crowded;
    /* left_slow: this attempt was cancelled as too slow; retried: it counts against the retry budget. */
    bool left_slow, retried;
    bool owner_unreachable; /* an owner that may have the block was unreachable, so another round follows */
    int error;
    /* Called when the fetch makes progress. Extends the waiting reads' deadlines, and returns the new deadline. */
    uint64_t (*advanced)(struct client_fetch *f);
    void (*done)(struct client_fetch *f, int result); /* result 0: the buffer is filled. The function may free f */
    void *user;
};

void client_fetch_start(struct client_fetch *f, struct client_inode *in, uint32_t block);
void client_fetch_cancel(struct client_fetch *f);
/* Returns the chunk of the memory cache that covers this offset, and starts to fetch it if it is new. window: the size
 * of the reader's read-ahead window. NULL: no memory. */
struct client_chunk *client_chunk_get(struct client_inode *in, uint32_t block, uint32_t offset, uint64_t window,
                                      uint64_t deadline_ns);
void client_chunks_forget(struct client_inode *in); /* call when the handle is closed */

/* ---- client_routes.c ---- */

struct client_route {
    struct loop_job job; /* the sender's job; it runs on the link's loop, with the fields below set */
    struct loop *loop;
    struct client_link *link; /* valid in the job, and until the calls that it starts have ended */
    struct client_worker *worker;
    bool is_local;
    bool has_home; /* the block's owner is on another host, and this host has a worker that keeps host copies */
    bool is_home;  /* the route leads to this host's worker for copies */
};

void client_routes_init(struct client_routes *s);
void client_routes_fini(struct client_routes *s);
/* Refreshes the table of links for client_routes_send(), unless it is still valid or the workers are unknown. */
void client_routes_publish(struct curvine *cv);
/* Chooses a worker and a link for the inode's first block, and posts route->job to the link's loop. tries_home: prefer
 * this host's worker for host copies. Any thread. Errors: -EAGAIN call client_routes_publish() first; -CV_NO_WORKER. */
int client_routes_send(struct curvine *cv, uint64_t inode, bool tries_home, struct client_route *route);

/* ---- client_light_fetch.c ---- */

struct client_light_fetch {
    struct curvine *cv;
    struct msg_block_read read;
    uint8_t *buffer; /* the caller lends the buffer until done() */
    uint64_t deadline_ns;
    _Atomic enum client_light_copy *copy; /* the open file's state of its host copy (client_light.copy) */
    /* Runs on a data loop or the control loop, never inside the starting call. 0: the buffer is filled and checked. */
    void (*done)(struct client_light_fetch *f, int result);
    _Atomic bool cancelled; /* any thread sets it; done() follows within CLIENT_WATCH_MS */

    /* The fields below are private to client_light_fetch.c. */
    struct client_route route;
    struct rpc_call rpc;
    struct rpc_pinned_buffers pinned;
    struct loop_timer watch;
    struct client_pace_mark mark;
    bool tries_home;
};

void client_light_fetch_start(struct client_light_fetch *f); /* any thread */

/* ---- client_read.c ---- */

void client_read(struct client_io *io);

/* ---- client_ahead.c ---- */

/* Notes a read of [offset, end). Any thread. True: there is something to read ahead, so call client_ahead_post(). */
bool client_ahead_note(struct curvine_file *f, uint64_t offset, uint64_t end);
void client_ahead_post(struct curvine_file *f);
/* Call it on the loop when a read has to wait for data. Returns whether the read is probably the first part of a longer
 * one that the kernel has split. The chunks of the other parts are then requested too. */
bool client_ahead_miss(struct curvine_file *f);
/* Returns how many bytes this reader may read ahead into the memory cache, and counts it among the readers that share
 * that cache. */
uint64_t client_ahead_share(struct curvine_file *f);
void client_ahead_leave(struct curvine_file *f);
void client_ahead_job(struct loop_job *job);
void client_advise(struct client_io *io);
/* On the loop: begins to fetch the missing parts of the window that starts at `from`. */
void client_ahead_run(struct curvine_file *f, uint64_t from);

/* ---- client_trust.c ---- */

/* Returns whether the local worker still vouches for the checksums of b, as it did when b was opened. Call it under the
 * inode's lock, or on the loop. */
static inline bool client_trust_holds(const struct client_block *b)
{
    return !b->trust.word || *b->trust.word == b->trust.generation;
}

/* Returns whether the range s of a worker's file (a SEG_FILE) is still in the page cache, where the worker has verified
 * its checksums. Call it under the inode's lock, or on the loop. */
bool client_trust_stayed(const struct client_seg *s, uint64_t now_ns);
/* Marks the chunks of s as unreadable after their pages have left the page cache. The next block_open has the worker
 * verify their checksums again. */
void client_trust_lose(const struct client_seg *s);
/* Marks them as unreadable before a block_fill with BLOCK_GUESS, for which the worker checks the page cache itself. */
void client_trust_doubt(const struct client_seg *s);
/* Returns whether this range of a worker's file must be copied with a read of the descriptor, and not through the
 * mapping. On tmpfs, touching a mapped hole would fill it with zeros and hide the loss. Call it under the inode's
 * lock. */
bool client_trust_needs_copy(const struct client_seg *s);
void client_trust_request(struct client_block *b, const struct client_worker *w, struct msg_block_open *m);
/* Maps the worker's shared table of block generations, in which it revokes verifications (client_trust.c). fd: the
 * table's descriptor from block_open, or -1. Errors: -ENOMEM. */
int client_trust_meet(struct client_worker *w, int fd, const struct client_map *map, const struct stat *file);
void client_trust_take(struct client_block *b, const struct client_worker *w,
                       const struct msg_block_open_response *a); /* call under the lock */

/* ---- client_whole.c ---- */

void client_whole(struct client_io *io);

struct client_direct {
    uint32_t count;
    struct client_backing **backings; /* by block: the worker's file; NULL: the block has no extent yet */
    struct curvine_extent extents[];
};

void client_direct(struct client_io *io);

/* ---- client_loaded.c ---- */

void client_loaded_advise(struct client_io *io);  /* CLIENT_ADVISE_GATHERED and CLIENT_ADVISE_DELIVERED */
void client_direct_free(struct client_direct *d); /* NULL is fine */

/* ---- client_delivery.c ---- */

/* Copies the cached bytes of s (a SEG_BYTES) to `to` in the read's buffer. A large read only queues the copy in
 * io->delivery. When that queue is full, this calls client_delivery_start(). */
void client_delivery_add(struct client_io *io, uint8_t *to, const struct client_seg *s,
                         void (*then)(struct client_io *io));
/* Makes the copies that client_delivery_add() has queued. If a data loop makes them, they count in io->outstanding, and
 * then() runs afterwards. */
void client_delivery_start(struct client_io *io, void (*then)(struct client_io *io));
void client_delivery_drop(struct client_io *io);
/* Makes the queued copies on the calling thread, which may be any. */
void client_delivery_collect(struct client_io *io);
