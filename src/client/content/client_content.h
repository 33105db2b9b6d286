/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside libcurvine: open files and their content. Each line calls those below it.
 *
 *      client_content.c   dispatch, the tick
 *   one state machine a request:
 *      client_flush.c     FLUSH, FSYNC, RELEASE                client_holes.c     ALLOCATE, SEEK
 *      client_file.c      open files                           client_write.c     WRITE
 *      client_truncate.c  setting the size                     client_read.c      READ
 *      client_attr.c      attributes of files being written
 *   what they share:
 *      client_uploads.c   waiting for uploads to make room   client_quota.c     how far a file may grow
 *      client_turn.c      turns of several writers             client_gather.c    writes that are answered early
 *      client_commit.c    telling the master what we wrote     client_ahead.c     read-ahead
 *      client_piece.c     grants; writes on their way          client_plan.c      where the next bytes are
 *      client_count.c     counting holes                       client_reopen.c    handles for a new leader
 *      client_state.c     readers of one state
 *      client_layout.c    what the master said                 client_copy.c      does this host keep a copy?
 *   where bytes come from:
 *      client_fetch.c     other hosts                          client_block.c     this host, by descriptor
 *      client_replica.c   replicas that fail
 *      client_extent.c    written blocks and their owners      client_holds.c     descriptors that we hold
 *      client_trust.c     are their bytes still verified?      client_pages.c     their pages in this process
 *      client_worker.c    the map of workers, connections      client_shared.c    memory shared with them
 *   state:
 *      client_writer.c    what we wrote                        client_times.c     when we wrote it
 *      client_io.c        waiting and ending of operations     client_track.c     open files, for a successor
 *      client_inode.c     identity, lock, references           client_size.c      how writes raise the size
 *
 * Everything belongs to the loop, unless it says "any thread".
 */
#pragma once

#include <sys/stat.h>
#include <sys/types.h>

#include "base/uuid.h"
#include "client/content/client_inode.h"
#include "client/client_internal.h"
#include "place/place.h"
#include "wire/data_flags.h"
#include "wire/meta_flags.h"
#include "wire/replica.h"
#include "wire/worker_map.h"

#define CLIENT_OWNERS_MAX      8            /* workers tried for one block */
#define CLIENT_CHUNK_BYTES     (256u << 10) /* of the cache of remote content */
#define CLIENT_FILL_BYTES      (1u << 20)   /* a bit of "readable" */
#define CLIENT_IO_MAX          (1u << 20)   /* of one block_read or block_write */
#define CLIENT_LARGE_WRITE     (256u << 10) /* it waits for memory that is shared with the worker */
#define CLIENT_TICK_MS         100
#define CLIENT_WATCH_MS        100
#define CLIENT_READ_SILENT_MS  700  /* then another replica is read */
#define CLIENT_WRITE_SILENT_MS 2000 /* then the replica becomes stale */

/* ---- memory others may be looking at ---- */

struct client_bytes {
    _Atomic uint32_t refs;
    uint32_t n;
    uint8_t p[];
};
struct client_bytes *client_bytes_new(uint32_t n); /* zeros; NULL: no memory */
void client_bytes_unref(struct client_bytes *b);   /* NULL is fine */

/* A stretch of a local worker's file in memory. */
struct client_map {
    _Atomic uint32_t refs;
    struct client_backing *backing;
    uint8_t *p; /* of fd_offset */
    uint64_t fd_offset;
    void *start;
    size_t n;
    struct client_pages *pages; /* which may know it; NULL: none does */
};
void client_map_unref(struct client_map *m);

/* Where mappings were touched lately. Any thread. */
struct client_pages {
    pthread_mutex_t lock;
    uint32_t count, next;
    struct client_region {
        const struct client_map *map; /* NULL: free */
        uintptr_t number;
    } regions[128];
};
void client_pages_init(struct client_pages *p);
void client_pages_limit(struct client_pages *p, uint64_t bytes); /* before the first note */
void client_pages_note(struct client_pages *p, struct client_map *m, const void *from,
                       uint32_t n);                   /* after touching them */
void client_pages_forget(const struct client_map *m); /* before it is unmapped */

/* ---- workers ---- */

struct client_worker {
    struct curvine *cv;
    uint64_t id;
    char *address, *socket; /* "": none */
    bool local;             /* on this host, by what it says */
    bool in, up;
    uint32_t weight;
    struct rpc_client *tcp, *unix_socket;
    struct rpc_call tcp_ping, unix_ping;
    uint64_t socket_failed_until_ns; /* TCP till then */
    uint64_t keeps_nothing_until_ns; /* it is not asked about host copies till then */
    uint64_t lost_since_ns;          /* since when connections to it fail; 0: the latest did not */
    uint64_t silent_ns;              /* when it was last given up for its silence; 0: never */
    struct client_holds holds;       /* its files that are open here */
    struct rpc_call release;
    struct client_shared *shared;  /* of the connection to its unix socket; NULL: none (yet) */
    _Atomic uint32_t *generations; /* its table, always at this address; NULL: it gave none yet */
    bool has_generations;          /* of the process that runs now; otherwise the table is zeros */
    bool shows_pages;              /* the kernel tells us which pages of its files are in memory */
    struct rpc_call memory_call;
    uint64_t memory_again_ns; /* not asked for before */
};

/* ---- what the handle has of content: struct curvine.content ---- */

struct client_content {
    _Atomic uint64_t write_bytes_max; /* client_limit_memory() */
    struct client_pages pages;
    struct client_readers {
        uint64_t second;
        uint32_t counts[2]; /* by the second in which they last read */
    } readers;              /* open files that are read ahead from other hosts: client_ahead.c */
    struct client_room {
        bool asking;
        uint64_t answered_ns, bytes;
        uint64_t ample_until_ns, tight_until_ns; /* by what workers said lately */
        uint64_t no_uploads_until_ns;            /* by what the master said lately */
        uint64_t progress, progress_ns;          /* of the uploads, and when it was new to us */
    } room;                                      /* client_room.c */
    struct curvine *cv;
    const struct client_inode_ops *ops;
    struct client_worker **workers;
    unsigned worker_count;
    struct place_member *members; /* of the workers, same order */
    uint64_t map_version, map_asked_ns;
    uint64_t map_of_ns; /* when the map that we have was asked for; 0: none */
    uint8_t map_digests[WORKER_MAP_DIGEST_BYTES];
    bool map_known, map_stale, map_has_digests;
    struct client_master_call *map_call;
    struct list map_waiting; /* client_io */
    char boot[UUID_STRING];  /* this boot of this host */

    struct list inodes[1024]; /* client_inode.link by hash */
    unsigned inode_count;
    struct list blocks; /* client_block.lru of all inodes, least recently opened first */
    unsigned block_count;

    struct list chunks;                /* client_chunk.lru, least recently used first */
    uint64_t chunk_bytes, write_bytes; /* cached; written and not acknowledged */
    struct list write_waiters;         /* client_inode.writer.waiter: their pieces wait for write_bytes to fall */

    uint64_t gather_bytes; /* memory of all buffers */

    unsigned stale_files, reopens, reassertions; /* handles a new leader does not know; being opened again; messages */
    bool as_self;                                /* the master lets us speak for ourselves only */
    bool tell_done; /* once all handles are reasserted, tell the new leader that no more follow */

    unsigned writes;           /* under way, of all inodes */
    uint64_t noticed_ns[1024]; /* by inode: when its last notice came, which may have overtaken the answer to an open */

    struct loop_timer tick;
};

static inline uint64_t *client_noticed_ns(struct curvine *cv, uint64_t inode)
{
    return &cv->content->noticed_ns[inode % array_size(cv->content->noticed_ns)];
}

/* ---- one operation on content: the library's part of the request ---- */

struct client_io {
    struct loop_job job;
    struct loop_timer timer; /* the deadline */
    struct list link;        /* where it waits, or nowhere */
    struct list order;       /* WRITE: client_inode.writes */
    struct list subs;        /* client_fetch in flight for it, to be cancelled at the deadline */
    struct curvine *cv;
    struct curvine_request *request;
    struct client_inode *inode;
    void (*resume)(struct client_io *io); /* what it waited for happened */
    void (*go)(struct client_io *io);     /* WRITE, ALLOCATE: a piece of it has ended */
    uint64_t deadline_ns;
    uint64_t position, end;  /* READ: next byte to look at, end of what is read; WRITE: of what is written */
    uint64_t sequence;       /* order of writes and those that wait for them */
    uint64_t ordered_size;   /* WRITE: the file's size without the writes that were submitted after it */
    uint64_t read_ns;        /* READ, SEEK: when it had its result */
    uint64_t reached;        /* WRITE: the highest end of its acknowledged pieces */
    uint64_t generation;     /* FLUSH...: committed when the inode's is there */
    uint32_t outstanding;    /* parts in flight */
    uint32_t crc, crc_bytes; /* gathered: of all its data */
    uint16_t turns;
    uint8_t state;
    bool expired;
    bool started;  /* READ: its end is fixed; WRITE, ALLOCATE: it has its place, and truncations wait for it */
    bool grows;    /* WRITE: each of its pieces ends where the file ends, or beyond */
    bool in_place; /* WRITE, ALLOCATE: it changes bytes below the size */
    bool gathered; /* WRITE: its writer has the answer already, and request is NULL */
    bool whole;    /* WRITE: it is probably all of the file */
    bool exact;    /* READ: nothing with it that was not asked for: some of that is damaged */
    int error;
    int undoing;                     /* ALLOCATE: why what was allocated is given back */
    struct client_shared_slot *slot; /* gathered: its data lies there; NULL: elsewhere */
    struct rpc_call *asked;          /* SEEK waits for it */
    struct client_sync *sync;        /* FSYNC waits for it */
    struct client_durable *durable;  /* or for this */
};
static_assert(sizeof(struct client_io) <= CLIENT_RESERVED, "reserved is too small");

static inline struct client_io *io_of(struct curvine_request *q)
{
    return (struct client_io *)(void *)q->reserved;
}

void client_io_start(struct curvine *cv, struct curvine_request *q); /* any thread */
void client_io_wait(struct client_io *io, struct list *where, void (*resume)(struct client_io *));
void client_io_wake(struct list *where);                  /* all that wait there resume */
void client_io_wake_error(struct list *where, int error); /* some may have time left to try again */
void client_io_finish(struct client_io *io, int result);
void client_io_cancel(struct client_io *io);

/* ---- inodes ---- */

/* What was written is lost. As with a local file, each open file is told once, by the next fsync, or flush of a writer;
 * who opens it later only if nobody was told yet. */
void client_error(struct client_inode *in, int error);
/* A write of [from, to) has ended with this result. A file is not uploaded while one has failed and was not made again. */
void client_note_written(struct client_inode *in, uint64_t from, uint64_t to, int result);
void client_error_told(struct curvine_file *f); /* it learns, or learned, of the newest */

/* The answer of an OPEN or CREATE has come. Errors: -ENOMEM, -CV_BAD_MESSAGE. */
int client_file_new(struct curvine *cv, struct curvine_request *q, const struct rec_layout *layout, uint64_t sent_ns);
void client_file_free(struct curvine_file *f);
struct curvine_file *client_file_restore(struct curvine *cv, const struct resume_file *row); /* NULL: no memory */

/* client_track.c: something has changed that a successor needs. */
void client_files_note(struct client_inode *in);
void client_file_note(struct curvine_file *f);

struct client_inode *client_inode_find(struct curvine *cv, uint64_t inode);
struct client_inode *client_inode_get(struct curvine *cv,
                                      uint64_t inode); /* found or made, with a reference; NULL: no memory */
static inline void client_inode_ref(struct client_inode *in)
{
    in->refs++;
}
void client_inode_unref(struct client_inode *in);
/* The layout in an answer; sent_ns: when it was asked for. whole: everything that is known changes (open, setattr). */
int client_layout_apply(struct client_inode *in, const struct rec_layout *l, bool whole);
void client_attr_apply(struct client_inode *in, const struct curvine_attr *attr, uint32_t lease_ms, uint64_t sent_ns);
void client_attr_patch(struct curvine *cv, struct curvine_attr *attr, uint64_t index);
struct client_extent *client_extent_find(const struct client_inode *in, uint32_t block);
struct client_extent *client_extent_from(const struct client_inode *in,
                                         uint32_t block); /* it or the next; NULL: none */
bool client_extent_taken(const struct client_inode *in, const struct client_extent *e, const struct rec_extent *r,
                         bool granted);
int client_extent_put(struct client_inode *in, const struct rec_extent *e, bool granted);
void client_extents_end_grants(struct client_inode *in); /* the next write of each block asks the master */
/* Would a worker that lacks the block see from a request that it has lost it? e may be NULL. */
bool client_extent_shows_past(const struct client_inode *in, const struct client_extent *e);
bool client_extent_has(const struct client_extent *e, uint64_t worker);
/* Under the lock, or on the loop. */
bool client_extent_reads_from(const struct client_extent *e, uint64_t worker);
/* Under the lock: keep the replicas that the master still names, and take its word that they may differ. */
void client_extent_narrow(struct client_extent *e, const struct rec_extent *r);
void client_extents_drop(struct client_inode *in, const struct rec_layout *l, uint32_t first, uint32_t end);
void client_extents_drop_saved(struct client_inode *in);           /* those that are older than the base */
bool client_layout_ready(struct client_inode *in, uint32_t block); /* known, and not too old */
void client_layout_want(struct client_inode *in, uint32_t block, uint64_t deadline_ns);
static inline void client_layout_set_missed(struct client_inode *in, bool missed)
{
    in->cv->notices.checks += missed - in->layout.missed;
    in->layout.missed = missed;
}
static inline void client_layout_expire(struct client_inode *in)
{
    in->layout.until_ns = 0;
}
void client_head(struct client_inode *in, struct rec_op_head *ret);

static inline uint32_t client_block_bytes(const struct client_inode *in)
{
    return 1u << in->layout.shift;
}
uint32_t client_base_length(const struct client_inode *in, uint32_t block);
/* As messages to workers name it. */
void client_block_desc(const struct client_inode *in, uint32_t block, struct rec_block *ret);
/* Who may have it, best first. */
unsigned client_block_owners(struct client_inode *in, uint32_t block, uint64_t ret[CLIENT_OWNERS_MAX]);
static inline bool client_inode_dirty(const struct client_inode *in)
{
    return in->writer.dirty_generation != in->writer.committed_generation;
}

static inline bool client_inode_uncommitted(const struct client_inode *in)
{
    return client_inode_dirty(in) || in->writer.gather.count;
}

/* ---- workers ---- */
void client_workers_init(struct curvine *cv);
void client_workers_fini(struct curvine *cv);
unsigned client_workers_close(struct curvine *cv, void (*closed)(void *arg), void *arg); /* how many will be closed */
bool client_map_ready(struct curvine *cv); /* asks for it when it is not */
void client_map_refresh(struct curvine *cv);
struct client_worker *client_worker_find(struct curvine *cv, uint64_t id);
uint64_t client_near_worker(const struct curvine *cv);                           /* on this host and up; 0: none */
bool client_worker_is_local(struct client_worker *w);                            /* its unix socket is worth trying */
struct rpc_client *client_worker_conn(struct client_worker *w, bool local_only); /* NULL: none */
/* The session is over, or may be: what workers of this host gave to it they may change from now on. */
void client_workers_let_go(struct curvine *cv);
void client_workers_probe(struct curvine *cv); /* every CLIENT_TICK_MS */
bool client_worker_error(int r);               /* try another, or later */
/* For a call that another replica could take over: has its worker been silent for limit_ms? One that has failed lately gets less time.
 * Ask every CLIENT_WATCH_MS. */
bool client_worker_is_silent(struct client_worker *w, const struct rpc_call *call, uint64_t sent_ns, uint32_t limit_ms);
bool client_worker_is_suspect(const struct client_worker *w); /* it has failed lately */
/* A file was deleted a moment ago: who finds no space now may find some soon. */
bool client_room_comes(struct curvine *cv);

/* ---- replicas that fail ---- */

/* Ask the master to mark workers stale (MSG replica_stale). The extents are as it says before done() runs. refused: it has not marked
 * them, for whatever reason. done may be NULL, and never runs from inside. Errors: -ENOMEM. */
struct client_stale {
    const uint64_t *workers;
    unsigned worker_count;
    struct wire_list blocks;
    uint8_t flags;
    uint64_t deadline_ns;
    void (*done)(struct client_inode *in, bool refused, void *user);
    void *user;
};
int client_replicas_mark(struct client_inode *in, const struct client_stale *s);
/* The same for one block, in place of s.blocks. */
int client_replicas_mark_block(struct client_inode *in, uint32_t block, struct client_stale s);

/* ---- blocks of this host ---- */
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
/* It ended: its result, or why the answer is of no use. Unless wanted, b stays as it was and the file is closed again. */
int client_block_opened(struct client_block *b, struct client_local_call *c, int result, const struct rpc_frame *f,
                        bool wanted);
/* Its file does not have what it should: a bad sector, or it was cut. For a while it is read by message, and the worker compares what
 * it has with its checksums first. What is damaged comes from a replica or the under file system then. */
void client_block_distrust(struct client_inode *in, uint32_t index);
void client_blocks_free(struct client_inode *in);
/* Close descriptors that nobody uses and tell their workers. Returns whether some are open, or a worker is still to be told. */
bool client_backings_sweep(struct curvine *cv);
void client_blocks_let_go(struct curvine *cv); /* nothing is read through a descriptor until it is opened again */
void client_blocks_let_go_of(struct client_inode *in);

/* ---- host copies ---- */
struct client_worker *client_copy_worker(struct curvine *cv); /* that keeps them; NULL: none */
/* The block is about to be read from another host, from offset on. Returns it while our worker is being asked whether it keeps a copy:
 * wait on its list. May free blocks like client_block_get(). */
struct client_block *client_copy_ask(struct client_inode *in, uint32_t index, uint32_t offset);

/* ---- blocks of other hosts ---- */
struct client_fetch {
    struct rpc_call rpc;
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
    uint8_t *buffer;
    uint64_t deadline_ns;
    bool asked_again, cancelled, was_crowded;
    bool owner_unreachable; /* an owner in this round could not be asked: it may have the block, so try another round */
    int error;
    void (*done)(struct client_fetch *f, int result); /* 0: buffer is filled; may free f */
    void *user;
};
void client_fetch_start(struct client_fetch *f, struct client_inode *in, uint32_t block);
void client_fetch_cancel(struct client_fetch *f);

struct client_chunk *client_chunk_find(const struct client_inode *in, uint32_t block, uint32_t offset);
/* Found, or begun to be fetched. NULL: no room. */
struct client_chunk *client_chunk_get(struct client_inode *in, uint32_t block, uint32_t offset, uint64_t deadline_ns);
void client_chunks_drop(struct client_inode *in, uint32_t block, uint32_t offset, uint32_t n); /* they changed */
void client_chunks_drop_stale(struct client_inode *in); /* versions that are not the layout's */
void client_chunks_forget(struct client_inode *in);     /* at the end of everything */
void client_chunks_free(struct client_inode *in);
/* Free the oldest chunks until n more bytes fit into what gathered writes leave of memory_bytes. Returns whether they do. */
bool client_chunks_make_room(struct curvine *cv, uint32_t n);

/* ---- reading ---- */
enum client_seg_kind { SEG_ZEROS, SEG_BYTES, SEG_FILE, SEG_CUT, SEG_MISS };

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
void client_read(struct client_io *io);

/* A read of [offset, end): any thread. Returns true when there is something to be fetched ahead: client_ahead_post(). */
bool client_ahead_note(struct curvine_file *f, uint64_t offset, uint64_t end);
void client_ahead_post(struct curvine_file *f);
/* How far this reader may be ahead of itself in the chunk cache. It counts as one of those who share that from now on. */
uint64_t client_ahead_share(struct curvine_file *f);
void client_ahead_leave(struct curvine_file *f);
void client_ahead_job(struct loop_job *job);
void client_advise(struct client_io *io);
/* On the loop: begin to fetch what is not there of the window from here on. */
void client_ahead_run(struct curvine_file *f, uint64_t from);

/* ---- readers of one state ---- */
void client_state_open(struct curvine_file *f, const struct rec_layout *l);
/* After bytes were copied. Any thread. Errors: -CV_FILE_CHANGED; -EAGAIN only the master can tell. */
int client_state_check(const struct curvine_file *f);
void client_state_finish(struct client_io *io, int result); /* client_io_finish() after that check */
/* Before the layout is used. sent_ns: when it was asked for; 0: it brings no lease. */
void client_overwrites_told(struct client_inode *in, const struct rec_layout *l, uint64_t sent_ns);
void client_overwrites_noticed(struct client_inode *in);

/* ---- whether what a worker of this host has verified is still good ---- */

/* Under the lock, or on the loop. holds: the worker has not taken back what it said of b. stayed: the bytes of this SEG_FILE have not
 * left the page cache since. */
static inline bool client_trust_holds(const struct client_block *b)
{
    return !b->trust.word || *b->trust.word == b->trust.generation;
}
bool client_trust_stayed(const struct client_seg *s, uint64_t now_ns);

void client_trust_lose(const struct client_seg *s); /* they have: the worker has to verify them */
void client_trust_ask(struct client_block *b, const struct client_worker *w, struct msg_block_open *m);
/* A block_open gave these descriptors. fd: the table's, or -1. Errors: -ENOMEM. */
int client_trust_meet(struct client_worker *w, int fd, const struct client_map *map, const struct stat *file);
void client_trust_take(struct client_block *b, const struct client_worker *w,
                       const struct msg_block_open_answer *a); /* under the lock */
void client_trust_reconnected(struct client_worker *w);        /* it may be another process */
void client_trust_fini(struct client_worker *w);

/* ---- memory shared with workers of this host ---- */

/* A part of it for one piece; no memory: none. */
struct client_shared_slot {
    struct client_shared *memory;
    uint32_t number;
    bool unanswered; /* a write from it has ended without an answer */
};
/* True: n bytes may go by the slot on this connection. False: they follow the message. */
bool client_shared_take(struct client_worker *w, struct rpc_client *conn, uint32_t n, struct client_shared_slot *ret);
bool client_shared_is_full(const struct client_worker *w); /* it has some, and no free slot; NULL is fine */
/* Put them there. Returns their CRC32C. ret_offset: as the message says it. */
uint32_t client_shared_fill(const struct client_shared_slot *slot, const uint8_t *data, uint32_t n,
                            uint32_t *ret_offset);
uint8_t *client_shared_bytes(const struct client_shared_slot *slot); /* CLIENT_IO_MAX of them */
/* True: the worker can read data, which is in the slot, by this connection. */
bool client_shared_shows(const struct client_worker *w, const struct rpc_client *conn,
                         const struct client_shared_slot *slot, const uint8_t *data, uint32_t *ret_offset);
/* The call has ended. answered: by the worker, so nobody reads the slot any more. Does nothing when none was taken. */
void client_shared_give_back(struct client_shared_slot *slot, bool answered);
void client_shared_leave(struct client_worker *w); /* the connection is over, or will be */
bool client_shared_tick(struct curvine *cv);       /* true: idle ones are still to be emptied */

/* ---- holes ---- */
void client_allocate(struct client_io *io);
void client_whole(struct client_io *io);
void client_seek(struct client_io *io);
void client_seek_cancel(struct client_io *io); /* io->error is why */
/* [offset, offset + n) of the block is being written, allocated or punched. */
void client_holes_note(struct client_inode *in, struct client_extent *e, uint32_t offset, uint32_t n, bool punched);
/* Before a commit: ask workers about what they were noted for. True: some were asked, then() follows. */
bool client_holes_count(struct client_inode *in, uint64_t closing,
                        void (*then)(struct client_inode *, uint64_t closing));

/* ---- writing, telling ---- */
/* What writes may take of memory_bytes, within a bound of their own. */
static inline uint64_t client_write_memory(const struct curvine *cv, uint64_t limit)
{
    return min(min(cv->options.memory_bytes / 2, (uint64_t)cv->content->write_bytes_max), limit);
}
void client_write(struct client_io *io);
/* Steps that WRITE and ALLOCATE share. begin: it is one of the writes now, and goes with go(). waits: for the map, the layout,
 * a truncation: go() follows. converts: the inline content has to go to block 0 first, go() follows. ended: all its pieces have. */
void client_write_begin(struct client_io *io, void (*go)(struct client_io *));
bool client_write_waits(struct client_io *io);
bool client_write_converts(struct client_io *io);
void client_write_ended(struct client_io *io);
bool client_fits_inline(const struct client_inode *in, uint64_t end);
/* Inline content is another copy each time: readers may be looking at the old one. data NULL: zeros. */
int client_write_inline(struct client_io *io, uint64_t at, const void *data, uint32_t n);

/* A piece that writes [at, at + n), or has this done there; *ret is how much of it: data up to 1 MiB, space up to a block.
 * client_pieces_send() sends what may go, cancel calls all of io back: io->error is why. Errors: -ENOMEM. */
int client_piece_of_data(struct client_io *io, uint64_t at, const uint8_t *data, uint64_t n, uint32_t *ret);
int client_piece_of_space(struct client_io *io, uint64_t at, uint64_t n, enum block_space how, uint32_t *ret);
void client_pieces_send(struct client_inode *in);
void client_pieces_cancel(struct client_io *io);
void client_pieces_check(const struct client_inode *in); /* asserts what holds between two steps */
bool client_pieces_under_way(const struct client_inode *in);
/* Would a commit of e cover a write that some replicas may have and others not? */
bool client_pieces_unsettle(const struct client_inode *in, const struct client_extent *e);
void client_pieces_extend(struct client_inode *in,
                          uint64_t conversion_deadline_ns); /* the deadlines of their writes have moved */
void client_uploads_tick(struct client_inode *in, uint64_t now_ns);
/* A piece has found no room, first at refused_ns. Is it to try again, since uploads may make some? may_spill: struct client_full. */
bool client_room_awaits_uploads(struct client_inode *in, uint64_t refused_ns, bool may_spill);

void client_room_seen(struct curvine *cv, uint64_t bytes); /* a worker has so much */
bool client_room_is_ample(const struct curvine *cv);

/* NULL: that worker is not known to have written data. */
struct client_touched *client_touched_find(struct client_inode *in, uint64_t worker);
/* The next fsync has to reach this worker. boot: the one whose memory has our write; 0: not known. */
int client_touch(struct client_inode *in, uint64_t worker, uint64_t boot, enum client_unsynced why);
/* The file was opened with this layout. fsync covers what any descriptor wrote before, as `cp a b; sync b` expects. */
void client_touch_earlier(struct client_inode *in, const struct rec_layout *l);
void client_writer_check(const struct client_inode *in);                /* asserts what holds between two steps */
bool client_write_idle(const struct client_inode *in, uint64_t before); /* nothing submitted before is in flight */
void client_convert(struct client_inode *in, uint64_t deadline_ns);     /* the inline content goes to block 0 */
void client_flush(struct client_io *io);                                /* FLUSH, FSYNC, RELEASE */
void client_flush_leave(struct client_io *io); /* FSYNC: do not wait any longer. io may be gone */
/* Sync what we wrote, unasked; none is under way. A failure is left for the next FSYNC to find. */
void client_sync_ahead(struct client_inode *in);
void client_sync_forget(struct client_inode *in);
/* Until everything written so far is known to the master. closing: a handle that may be closed with it, or 0. */
void client_commit_wait(struct client_io *io, uint64_t closing, void (*resume)(struct client_io *));
void client_dirty(struct client_inode *in); /* there is something to be committed */
void client_commit_start(struct client_inode *in, uint64_t closing);
void client_truncates_next(struct client_inode *in);
bool client_truncate_hold(struct client_call *call); /* it waits, or is under way already */
void client_truncate_ended(struct client_call *call);
void client_truncated(struct client_inode *in, const struct curvine_attr *attr, const struct rec_layout *l);

/* ---- the size of a file that is being written ---- */
void client_size_grow(struct client_io *io, uint64_t end); /* the workers have all of io that lies before `end` */
uint64_t client_size_to_commit(const struct client_inode *in);
void client_size_rewind(struct client_inode *in); /* unfinished writes send again what lies beyond the size */

/* ---- gathered writes ---- */
bool client_gather_takes(struct client_io *io);   /* true: the WRITE is copied, and may be answered */
void client_gather_send(struct client_inode *in); /* the buffers that are full */
void client_gather_push(struct client_inode *in); /* all of them */
void client_gather_flush(struct client_io *io);   /* the same, before a FLUSH, FSYNC or RELEASE */
/* The mtime is being set. tar and cp -p do that after their last write, so the worker can store while they set owner and mode. */
void client_gather_expect_close(struct client_inode *in); /* NULL is fine */
/* True: writes that were gathered before io are pushed, and io waits there. */
bool client_gather_waits(struct client_io *io, struct list *where, void (*resume)(struct client_io *));
void client_gather_drop(struct client_inode *in, int error); /* error 0: nobody misses them */
void client_gather_tick(struct client_inode *in, uint64_t now_ns);
/* The size as writers see it. Any thread. */
static inline uint64_t client_size(const struct client_inode *in)
{
    uint64_t gathered = in->writer.gather.end; /* first: the size has grown before this falls */
    return max(gathered, (uint64_t)in->layout.size);
}

/* ---- quotas ---- */
/* The file is to reach `end`. True: io->go() follows. Otherwise it may, or io->error says why not. */
bool client_quota_waits(struct client_io *io, uint64_t end);
void client_quota_advance(struct client_inode *in);

/* ---- turns of several writers ---- */
bool client_turn_waits(struct client_io *io);                   /* true: io->go() follows when it is our turn */
void client_turn_end(struct client_inode *in);                  /* later writes have to ask for it */
void client_turn_called(struct client_inode *in, bool by_copy); /* NOTICE_TURN */
void client_turn_advance(struct client_inode *in);
void client_turn_tick(struct client_inode *in);

/* ---- leases ---- */
void client_content_notice(struct curvine *cv, const struct rec_notice *n);
/* Put attributes of the call's answer into the view. False: they have no lease, or are outdated. */
bool client_attr_learn(const struct client_call *call, const struct curvine_attr *attr);
void client_attr_learn_from(struct client_master_call *m, const struct rec_attr *attr);
bool client_attr_answer(struct client_call *call); /* true: its results are set, and the master need not be asked */

/* ---- times: all on the loop. attr: of an answer that is no older than what is known ---- */
void client_times_written(const struct client_io *io);                                /* content changed here, now */
void client_times_set_here(struct client_inode *in, const struct curvine_request *q); /* a SETATTR for the commit */
void client_times_told(struct client_inode *in, const struct curvine_attr *attr);     /* the master says */
void client_times_set(struct client_inode *in, const struct curvine_attr *attr); /* as an operation of ours left them */
void client_times_answered(struct curvine *cv, const struct curvine_request *q); /* a SETATTR has succeeded */
/* A commit that said mtime_ns was answered with these. */
void client_times_committed(struct client_inode *in, uint64_t mtime_ns, uint64_t answered_mtime_ns,
                            uint64_t answered_ctime_ns);
void client_times_patch(const struct client_inode *in, struct curvine_attr *attr); /* as they are, for the caller */

void client_tick_start(struct curvine *cv);
/* On the loop: an answer for the caller is decoded; open files have their part in it. */
int client_answered(struct client_call *call, const void *body, uint32_t n);
void client_reopen_all(struct curvine *cv); /* connected to a master again */
void client_reopen_some(struct curvine *cv);
void client_reopen_one(struct curvine_file *f); /* the next client_reopen_some() tells its handle */
bool client_reopen_bad(struct client_inode *in,
                       uint64_t handle);           /* -EBADF for it. True: try again when it is open again */
void client_reopen_forget(struct curvine_file *f); /* it is being closed */
int client_content_init(struct curvine *cv);
void client_content_fini(struct curvine *cv);
