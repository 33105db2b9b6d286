/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The read path. Each file calls only those below it.
 *
 *      client_light_fetch.c  a read of a light file            client_routes.c    the links for such reads
 *      client_read.c      READ                                 client_whole.c     a file for the kernel's passthrough
 *      client_ahead.c     read-ahead                           client_delivery.c  from chunks to the reader
 *      client_plan.c      where the next bytes are             client_copy.c      does this host keep a copy?
 *      client_fetch.c     blocks of other hosts                client_direct.c    descriptors for O_DIRECT readers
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
    struct client_pages *_Atomic pages; /* the table that may list its regions; NULL: none does */
};

struct client_block *client_block_find(const struct client_inode *in, uint32_t index);
/* Finds or makes the block; NULL: no memory. A call may free blocks that nobody waits for, so keep none across it. */
struct client_block *client_block_get(struct client_inode *in, uint32_t index);
/* The worker on this host from which to read the block, or NULL. */
struct client_worker *client_block_local(struct client_inode *in, uint32_t index);
/* The worker on this host whose verdict on a copy of b is at least `least`, or NULL. b may be NULL. */
struct client_worker *client_block_home(const struct client_block *b, enum block_keep least);
/* Makes the chunks readable, and lets io wait for that. */
void client_block_need(struct client_block *b, struct client_worker *w, uint64_t chunks, struct client_io *io,
                       void (*resume)(struct client_io *));
/* Sends block_open for b to c->worker; c->rpc.done follows. Errors: -CV_NO_WORKER it cannot be reached now; -ENOMEM. */
int client_block_open(struct client_block *b, struct client_local_call *c, uint64_t deadline_ns);
/* Applies the response of block_open. Returns its result, or why it is unusable. Unless `wanted`, b is unchanged and
 * the file is closed again. */
int client_block_opened(struct client_block *b, struct client_local_call *c, int result, const struct rpc_frame *f,
                        bool wanted);
/* Call when the block's file lacks data, because of a bad sector or a truncation. For a while the block is read by
 * message, and the worker verifies its checksums first. Damaged data then comes from a replica or the under file
 * system. */
void client_block_distrust(struct client_inode *in, uint32_t index);
void client_blocks_free(struct client_inode *in);
/* Closes unused descriptors and reports them to their workers. Returns whether some are open or unreported. */
bool client_backings_sweep(struct curvine *cv);
/* May another file be opened within DESCRIPTORS_PASSED_FILES? If need be, the oldest blocks close their files, and
 * reopen them when they are read. */
bool client_backings_make_space(struct curvine *cv);
void client_blocks_let_go(struct curvine *cv); /* unmaps all blocks; the next read opens them again */
void client_blocks_let_go_of(struct client_inode *in);

/* ---- client_plan.c ---- */

enum client_seg_kind { SEG_ZEROS, SEG_BYTES, SEG_FILE, SEG_TRUNCATED, SEG_MISS };

/* A range of content and where it is: zeros, memory, a local file (TRUNCATED: which has lost it), or nowhere yet. */
struct client_seg {
    enum client_seg_kind kind;
    uint32_t n;
    uint32_t block, offset; /* FILE, TRUNCATED, MISS: where the n bytes of content begin */
    struct client_bytes *bytes;
    struct client_map *map;
    struct client_block *local; /* FILE: the local block that has the bytes */
    uint64_t at;                /* the offset in `bytes`, or in the file */
};

/* Locates the start of [offset, offset + length), which is below the size. The result has at least one byte, and at
 * most CLIENT_IO_MAX of zeros. Under the lock, or on the loop. */
struct client_seg client_plan(const struct client_inode *in, uint64_t offset, uint64_t length);

/* ---- client_pages.c ---- */

void client_pages_init(struct client_pages *p);
void client_pages_limit(struct client_pages *p, uint64_t bytes); /* call before the first client_pages_note() */
void client_pages_note(struct client_pages *p, struct client_map *m, const void *from,
                       uint32_t n); /* call after touching the pages */
void client_map_unref(struct client_map *m);

/* ---- client_copy.c ---- */

#define CLIENT_COPY_REQUEST_MS 500

/* Returns the verdict in the response of a block_keep. Any thread. */
enum block_keep client_copy_verdict(struct client_worker *w, int result, const struct rpc_frame *f);
struct client_worker *client_copy_worker(struct curvine *cv); /* the worker that keeps host copies; NULL: none */
/* Queries whether this host's worker keeps a copy of the block. Call before the block is read from another host, from
 * offset on. Returns the block while the query is in flight: then wait on its list. May free blocks like
 * client_block_get(). */
struct client_block *client_copy_request(struct client_inode *in, uint32_t index, uint32_t offset);

/* ---- client_fetch.c ---- */

struct client_fetch {
    struct client_transfer transfer;
    struct loop_timer timer;
    struct list link; /* client_io.subs */
    struct curvine *cv;
    struct client_inode *inode; /* the caller holds the reference */
    uint64_t sent_ns;
    uint64_t lost_since_ns; /* since when no owner of the block responds; 0: no failure yet */
    struct rec_block block;
    uint64_t owners[CLIENT_OWNERS_MAX];
    struct client_worker *home; /* this host's worker, which is tried for a copy before the owners; may be NULL */
    unsigned owner_count, at, rounds;
    uint32_t offset, n, flags;
    uint32_t got, step; /* bytes received of n; bytes per call, 0: all */
    uint8_t *buffer;
    uint64_t deadline_ns;
    bool requested_again, cancelled, was_crowded;
    bool left_slow, retried; /* this attempt is cancelled as too slow; it counts against the retry budget */
    bool owner_unreachable;  /* an owner that may have the block was unreachable, so another round follows */
    int error;
    uint64_t (*advanced)(struct client_fetch *f);     /* extends the waiters' deadlines, like client_io_extend() */
    void (*done)(struct client_fetch *f, int result); /* result 0: the buffer is filled. The function may free f */
    void *user;
};

void client_fetch_start(struct client_fetch *f, struct client_inode *in, uint32_t block);
void client_fetch_cancel(struct client_fetch *f);
/* Finds the chunk, or begins to fetch it. window: the reader's read-ahead window. NULL: no memory. */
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
    bool has_home; /* the owner is on another host, and this one has a worker for copies */
    bool is_home;  /* the route leads to this host's worker for copies */
};

void client_routes_init(struct client_routes *s);
void client_routes_fini(struct client_routes *s);
void client_routes_publish(struct curvine *cv); /* does nothing if the routes are fresh, or the workers unknown */
/* Any thread. Finds the route to an object's first block, and posts the job. Errors: -EAGAIN the routes have expired;
 * -CV_NO_WORKER. */
int client_routes_send(struct curvine *cv, uint64_t inode, bool tries_home, struct client_route *route);

/* ---- client_light_fetch.c ---- */

struct client_light_fetch {
    struct curvine *cv;
    struct msg_block_read read;
    uint8_t *buffer; /* the caller lends the buffer until done() */
    uint64_t deadline_ns;
    _Atomic enum client_light_copy *copy; /* points at client_light.copy */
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
/* On the loop: a read has to wait. Returns whether it is the start of a longer one, whose other chunks were requested. */
bool client_ahead_miss(struct curvine_file *f);
/* Returns how far this reader may read ahead into the chunk cache, and counts it among the cache's readers. */
uint64_t client_ahead_share(struct curvine_file *f);
void client_ahead_leave(struct curvine_file *f);
void client_ahead_job(struct loop_job *job);
void client_advise(struct client_io *io);
/* On the loop: begins to fetch the missing parts of the window that starts at `from`. */
void client_ahead_run(struct curvine_file *f, uint64_t from);

/* ---- client_trust.c ---- */

/* Call these under the lock, or on the loop. client_trust_holds(): the worker has not revoked its verification of b.
 * client_trust_stayed(): the bytes of this SEG_FILE have not left the page cache since. */
static inline bool client_trust_holds(const struct client_block *b)
{
    return !b->trust.word || *b->trust.word == b->trust.generation;
}

bool client_trust_stayed(const struct client_seg *s, uint64_t now_ns);
/* The bytes have left the page cache: the worker has to verify them again. */
void client_trust_lose(const struct client_seg *s);
/* Must this SEG_FILE be copied by its descriptor? Only such a read finds a hole on tmpfs, and leaves it a hole. Under the lock. */
bool client_trust_needs_copy(const struct client_seg *s);
void client_trust_request(struct client_block *b, const struct client_worker *w, struct msg_block_open *m);
/* Maps the worker's table of generations, which came with a block_open. fd: the table's, or -1. Errors: -ENOMEM. */
int client_trust_meet(struct client_worker *w, int fd, const struct client_map *map, const struct stat *file);
void client_trust_take(struct client_block *b, const struct client_worker *w,
                       const struct msg_block_open_response *a); /* call under the lock */

/* ---- client_whole.c ---- */

void client_whole(struct client_io *io);
bool client_never_changes(const struct client_inode *in);
/* Takes the response of a block_open_whole. *ret has a reference. Errors: -ENODATA the worker's file is not whole. */
int client_whole_on_response(struct client_worker *w, struct client_opening *o, int result, const struct rpc_frame *f,
                             struct client_backing **ret);

/* ---- client_direct.c ---- */

struct client_direct {
    uint32_t count;
    struct client_backing **backings; /* by block: the worker's file; NULL: the block has no extent yet */
    struct curvine_extent extents[];
};

/* Flags of a CURVINE_ADVISE: make the extent of the block whose index is `offset`, in inode->direct. */
#define CLIENT_ADVISE_DIRECT 0x1304u
void client_direct(struct client_io *io);
void client_direct_free(struct client_direct *d); /* NULL is fine */

/* ---- client_delivery.c ---- */

/* The bytes of this SEG_BYTES belong at `to` in the buffer. They are copied now, or noted in io->delivery, which starts
 * when it is full. */
void client_delivery_add(struct client_io *io, uint8_t *to, const struct client_seg *s,
                         void (*then)(struct client_io *io));
/* Makes the noted copies. If another thread makes them, that counts in io->outstanding, and then() follows. */
void client_delivery_start(struct client_io *io, void (*then)(struct client_io *io));
void client_delivery_drop(struct client_io *io);
void client_delivery_collect(struct client_io *io); /* any thread: makes the copies on this thread */
