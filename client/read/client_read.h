/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading. Each line calls those below it.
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

/* A stretch of a local worker's file in memory. */
struct client_map {
    _Atomic uint32_t refs;
    struct client_backing *backing;
    uint8_t *p; /* of fd_offset */
    uint64_t fd_offset;
    void *start;
    size_t n;
    struct client_pages *_Atomic pages; /* which may know it; NULL: none does */
};

struct client_block *client_block_find(const struct client_inode *in, uint32_t index);
/* Found or made; NULL: no memory. Each call may free blocks that nobody waits for: keep none across another one. */
struct client_block *client_block_get(struct client_inode *in, uint32_t index);
/* The worker on this host to ask for it, or NULL. */
struct client_worker *client_block_local(struct client_inode *in, uint32_t index);
/* The worker on this host whose verdict on a copy of b is at least this, or NULL. b may be NULL. */
struct client_worker *client_block_home(const struct client_block *b, enum block_keep least);
/* Make chunks readable; io waits. */
void client_block_need(struct client_block *b, struct client_worker *w, uint64_t chunks, struct client_io *io,
                       void (*resume)(struct client_io *));
/* Send block_open for b to c->worker; done: c->rpc.done. Errors: -CV_NO_WORKER it cannot be asked now; -ENOMEM. */
int client_block_open(struct client_block *b, struct client_local_call *c, uint64_t deadline_ns);
/* It ended: its result, or why the response is of no use. Unless wanted, b stays as it was and the file is closed again. */
int client_block_opened(struct client_block *b, struct client_local_call *c, int result, const struct rpc_frame *f,
                        bool wanted);
/* Its file does not have what it should: a bad sector, or it was cut. For a while it is read by message, and the worker compares what
 * it has with its checksums first. What is damaged comes from a replica or the under file system then. */
void client_block_distrust(struct client_inode *in, uint32_t index);
void client_blocks_free(struct client_inode *in);
/* Close descriptors that nobody uses and tell their workers. Returns whether some are open, or a worker is still to be told. */
bool client_backings_sweep(struct curvine *cv);
/* May another file be opened within DESCRIPTORS_PASSED_FILES? If need be, the oldest blocks close theirs, and open it again when they are read. */
bool client_backings_make_space(struct curvine *cv);
void client_blocks_let_go(struct curvine *cv); /* nothing is read through a descriptor until it is opened again */
void client_blocks_let_go_of(struct client_inode *in);

/* ---- client_plan.c ---- */

enum client_seg_kind { SEG_ZEROS, SEG_BYTES, SEG_FILE, SEG_TRUNCATED, SEG_MISS };

/* A stretch of content and where it is: zeros, memory, a local worker's file (CUT: which has lost it), or nowhere yet. */
struct client_seg {
    enum client_seg_kind kind;
    uint32_t n;
    uint32_t block, offset; /* FILE, CUT, MISS: n bytes of content from here */
    struct client_bytes *bytes;
    struct client_map *map;
    struct client_block *local; /* FILE */
    uint64_t at;                /* in bytes, or in the file */
};

/* The next stretch of [offset, offset + length), which is below the size; at least one byte, at most CLIENT_IO_MAX of zeros.
 * Under the lock, or on the loop. */
struct client_seg client_plan(const struct client_inode *in, uint64_t offset, uint64_t length);

/* ---- client_pages.c ---- */

void client_pages_init(struct client_pages *p);
void client_pages_limit(struct client_pages *p, uint64_t bytes); /* before the first note */
void client_pages_note(struct client_pages *p, struct client_map *m, const void *from,
                       uint32_t n); /* after touching them */
void client_map_unref(struct client_map *m);

/* ---- client_copy.c ---- */

#define CLIENT_COPY_REQUEST_MS 500

/* A block_keep has ended. Any thread. */
enum block_keep client_copy_verdict(struct client_worker *w, int result, const struct rpc_frame *f);
struct client_worker *client_copy_worker(struct curvine *cv); /* that keeps them; NULL: none */
/* The block is about to be read from another host, from offset on. Returns it while our worker is being asked whether it keeps a copy:
 * wait on its list. May free blocks like client_block_get(). */
struct client_block *client_copy_request(struct client_inode *in, uint32_t index, uint32_t offset);

/* ---- client_fetch.c ---- */

struct client_fetch {
    struct client_transfer transfer;
    struct loop_timer timer;
    struct list link; /* client_io.subs */
    struct curvine *cv;
    struct client_inode *inode; /* held by whoever wants the data */
    uint64_t sent_ns;
    uint64_t lost_since_ns; /* when no worker with the block was first found to answer; 0: not yet */
    struct rec_block block;
    uint64_t owners[CLIENT_OWNERS_MAX];
    struct client_worker *home; /* it is asked for a host copy, before the owners; NULL: it is not */
    unsigned owner_count, at, rounds;
    uint32_t offset, n, flags;
    uint32_t got, step; /* of n; bytes that one call asks for, 0: all */
    uint8_t *buffer;
    uint64_t deadline_ns;
    bool requested_again, cancelled, was_crowded;
    bool left_slow, retried; /* this attempt is cancelled for its slowness; it is on the budget for second requests */
    bool owner_unreachable; /* an owner in this round could not be asked: it may have the block, so try another round */
    int error;
    uint64_t (*advanced)(struct client_fetch *f);     /* as client_io_extend(), for those who wait */
    void (*done)(struct client_fetch *f, int result); /* 0: buffer is filled; may free f */
    void *user;
};

void client_fetch_start(struct client_fetch *f, struct client_inode *in, uint32_t block);
void client_fetch_cancel(struct client_fetch *f);
/* Found, or begun to be fetched. window: how far its reader is ahead. NULL: no room. */
struct client_chunk *client_chunk_get(struct client_inode *in, uint32_t block, uint32_t offset, uint64_t window,
                                      uint64_t deadline_ns);
void client_chunks_forget(struct client_inode *in); /* at the end of everything */

/* ---- client_routes.c ---- */

struct client_route {
    struct loop_job job; /* the sender's; it runs on the link's loop, with all below set */
    struct loop *loop;
    struct client_link *link; /* good in the job, and until calls that it starts have ended */
    struct client_worker *worker;
    bool is_local;
    bool has_home; /* the owner is on another host, and this one has a worker for copies */
    bool is_home;  /* it leads to that worker */
};

void client_routes_init(struct client_routes *s);
void client_routes_fini(struct client_routes *s);
void client_routes_publish(struct curvine *cv); /* unless they are fresh, or the workers are not known yet */
/* Any thread. Find the way to an object's first block, and post the job. Errors: -EAGAIN the routes are old; -CV_NO_WORKER. */
int client_routes_send(struct curvine *cv, uint64_t inode, bool tries_home, struct client_route *route);

/* ---- client_light_fetch.c ---- */

struct client_light_fetch {
    struct curvine *cv;
    struct msg_block_read read;
    uint8_t *buffer; /* lent until done() */
    uint64_t deadline_ns;
    _Atomic enum client_light_copy *copy; /* its file's */
    /* On a data loop or the control loop, never from inside. 0: the buffer is filled and checked. */
    void (*done)(struct client_light_fetch *f, int result);
    _Atomic bool cancelled; /* any thread sets it; done() follows within CLIENT_WATCH_MS */

    /* Private. */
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

/* A read of [offset, end): any thread. Returns true when there is something to be fetched ahead: client_ahead_post(). */
bool client_ahead_note(struct curvine_file *f, uint64_t offset, uint64_t end);
void client_ahead_post(struct curvine_file *f);
/* On the loop: a read has to wait. Returns whether it is the start of a longer one, whose other chunks were requested. */
bool client_ahead_miss(struct curvine_file *f);
/* How far this reader may be ahead of itself in the chunk cache. It counts as one of those who share that from now on. */
uint64_t client_ahead_share(struct curvine_file *f);
void client_ahead_leave(struct curvine_file *f);
void client_ahead_job(struct loop_job *job);
void client_advise(struct client_io *io);
/* On the loop: begin to fetch what is not there of the window from here on. */
void client_ahead_run(struct curvine_file *f, uint64_t from);

/* ---- client_trust.c ---- */

/* Under the lock, or on the loop. holds: the worker has not taken back what it said of b. stayed: the bytes of this SEG_FILE have not
 * left the page cache since. */
static inline bool client_trust_holds(const struct client_block *b)
{
    return !b->trust.word || *b->trust.word == b->trust.generation;
}

bool client_trust_stayed(const struct client_seg *s, uint64_t now_ns);
void client_trust_lose(const struct client_seg *s); /* they have: the worker has to verify them */
/* Must this SEG_FILE be copied by its descriptor? Only such a read finds a hole on tmpfs, and leaves it a hole. Under the lock. */
bool client_trust_needs_copy(const struct client_seg *s);
void client_trust_request(struct client_block *b, const struct client_worker *w, struct msg_block_open *m);
/* A block_open gave these descriptors. fd: the table's, or -1. Errors: -ENOMEM. */
int client_trust_meet(struct client_worker *w, int fd, const struct client_map *map, const struct stat *file);
void client_trust_take(struct client_block *b, const struct client_worker *w,
                       const struct msg_block_open_response *a); /* under the lock */

/* ---- client_whole.c ---- */

void client_whole(struct client_io *io);
bool client_never_changes(const struct client_inode *in);
/* A block_open_whole has ended. *ret is held. Errors: -ENODATA it is not whole. */
int client_whole_on_response(struct client_worker *w, struct client_opening *o, int result, const struct rpc_frame *f,
                             struct client_backing **ret);

/* ---- client_direct.c ---- */

struct client_direct {
    uint32_t count;
    struct client_backing **backings; /* by block; NULL: its extent is not there yet */
    struct curvine_extent extents[];
};

/* Flags of a CURVINE_ADVISE: make the extent of the block whose index is `offset`, in inode->direct. */
#define CLIENT_ADVISE_DIRECT 0x1304u
void client_direct(struct client_io *io);
void client_direct_free(struct client_direct *d); /* NULL is fine */

/* ---- client_delivery.c ---- */

/* This SEG_BYTES belongs at `to` in the buffer. It is copied now, or noted in io->delivery, which starts when it is full. */
void client_delivery_add(struct client_io *io, uint8_t *to, const struct client_seg *s,
                         void (*then)(struct client_io *io));
/* Make the noted copies. If another thread does, that counts in io->outstanding, and then() follows. */
void client_delivery_start(struct client_io *io, void (*then)(struct client_io *io));
void client_delivery_drop(struct client_io *io);
void client_delivery_collect(struct client_io *io); /* any thread: copy them here */
