/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the private state of the write path: an inode's buffers, messages in flight, commits and syncs. Only this
 * folder includes this header. Each file calls only those below it.
 *
 *      client_writer_life.c  creating and freeing a writer, its tick, and resuming what waits
 *   one state machine for each kind of request:
 *      client_flush.c        FLUSH, FSYNC, RELEASE              client_holes.c   ALLOCATE, SEEK
 *      client_barrier.c      truncation, setting privileges     client_write.c   WRITE
 *      client_attr.c         attributes of files being written
 *   what they share:
 *      client_uploads.c      waiting for uploads to free space  client_quota.c   how far a file may grow
 *      client_write_lease.c  one writing session at a time      client_gather.c  buffering writes at the end of a file
 *      client_commit.c       reporting our writes to the master
 *      client_piece.c        sending data to the replicas
 *      client_grant.c        the right to write blocks          client_stream.c  pipelining the pieces of a stream
 *      client_count.c        counting holes                     client_reopen.c  handles for a new leader
 *      client_space.c        free space in the cache            client_sync.c    masters that acknowledge early
 *   state:
 *      client_writer.c       what we wrote                      client_size.c    how writes raise the size
 *      client_track.c        open files, for a successor
 */
#pragma once

#include "base/bound.h"
#include "client/write/client_write.h"
#include "wire/objects.h"

/* The state of the inode's write lease: client_write_lease.c. */
struct client_write_lease {
    uint64_t end;         /* writes with a lower sequence may proceed; UINT64_MAX: all */
    struct list waiting;  /* the writes (client_io) that the lease does not cover */
    bool due, requesting; /* the lease has to be requested (write_turn); that request is in flight */
    bool sync_due;        /* a copy of a block between workers wants the lease, and no sync has begun since */
    /* When the leader wants the write lease back to copy a block to another worker, we sync our writes first. Our
     * request about the lease (MSG write_turn) waits for that sync until this time; 0: no copy wants the lease. */
    uint64_t sync_until_ns;
};

/* Buffered writes that are acknowledged to the caller, and that no worker has yet: client_gather.c. */
struct client_gather {
    struct list buffers; /* the buffers, in the order of their offsets */
    unsigned count;
    uint64_t start;            /* the offset of the first buffer */
    struct curvine_file *file; /* the open file that wrote the buffers */
    uint64_t due_ns;           /* when the tick sends the buffers */
    bool failed;               /* sending the first buffer has failed */
    uint32_t round;            /* counts how often the stream of pieces has restarted: client_stream.c */
    bool cautious;             /* no piece has succeeded since the stream restarted, so none is pipelined */
    bool lost_below_size;      /* buffers that filled a hole were lost, and the file has not been emptied since */
    bool last_try;             /* the file is being released, so a buffer that fails is not retried */
};

/* The state of a file whose writes have found no free space at the workers: client_uploads.c. */
struct client_full {
    uint64_t since_ns;   /* when the lack of space began; 0: no piece lacks space now */
    uint64_t hope_ns;    /* the pieces keep retrying until this time */
    uint64_t settled_ns; /* by this time the uploads of other files have freed their space */
    /* When the last request to the master was sent; the same for the last one that got a response. */
    uint64_t requested_ns, responded_ns;
    uint64_t progress;
    bool requesting;
    bool may_spill; /* the waiting write allows uploading this file to free its space */
    bool spilling;  /* the file is being uploaded to free its space, so no data is sent, and the tick commits nothing */
    /* `spilling` is set, and no data is in flight any more, so the file's writes are being committed. */
    bool committing;
    uint64_t generation; /* the dirty_generation when `committing` began */
    bool spilled;        /* the file was uploaded to free its space, and nothing was written since */
    uint64_t worker;     /* the worker that refused `block`, if there are others; else 0 */
    uint32_t block;
    uint64_t move_ns; /* when `block` began to move to another worker; 0: it has arrived */
    bool moving;      /* writing is paused (`spilling`) to move `block` to another worker, not for an upload */
    uint32_t moves;   /* moves that have ended since a piece was last written */
};

/* The writes that wait for the master's decision on a quota: client_quota.c. */
struct client_quota {
    uint64_t wanted; /* the size that the first waiting write needs; 0: none waits */
    /* The size that the master has granted or refused, while its response wakes the waiting writes. */
    uint64_t granted, refused;
    struct list waiting; /* the waiting writes (client_io), in order */
    bool requesting;
};

/* Why the next fsync has to reach a worker. Of several reasons, the highest value counts. */
enum client_unsynced {
    UNSYNCED_NOTHING,
    UNSYNCED_PERHAPS, /* the open's response named only some blocks, so the worker may have others */
    UNSYNCED_EARLIER, /* the worker had a block at the open, and an earlier writer may have closed without fsync */
    UNSYNCED_OURS,
};

/* What this client wrote to one inode, and the operations that wait for it. */
struct client_writer {
    struct client_inode *inode;

    /* The state of writing: client_write.c, client_piece.c. */
    struct list pieces; /* the inode's unfinished pieces (client_piece), in order */
    /* WRITEs (client_io) that wait for a truncation, or for inline content to move to block 0. */
    struct list write_waiting;
    struct list waiter; /* links the inode into client_content.write_waiters while it waits for memory */
    uint64_t sequence;
    uint32_t grant_next;     /* the block after the last grant */
    bool grant_renews;       /* the grant in flight requests a new epoch for its first block (GRANT_RENEW) */
    bool commit_after_grant; /* a commit was refused, perhaps because of the grant in flight */
    uint64_t grant_handle;
    uint64_t grant_deadline_ns; /* the deadline of grant_call, as last seen */
    struct client_touched {
        uint64_t worker, boot; /* boot: the worker's boot id at the first write that is not synced; 0: not known */
        uint64_t last_boot;    /* the worker's boot id at the latest write */
        enum client_unsynced unsynced;
    } * touched; /* every worker known to have written data of the file */
    unsigned touched_count;
    bool touched_unknown; /* workers outside `touched` may have written data, too */
    bool inherited;       /* an earlier daemon left unsynced writes, in blocks that we do not know */
    struct client_write_lease lease;
    struct client_gather gather;
    struct client_full full;
    struct client_quota quota;
    uint64_t failed_from, failed_to; /* writes of these bytes failed, and were not repeated */
    uint8_t failure;                 /* enum commit_failure: what commits report about the failed bytes */

    /* The state of commits: client_commit.c. */
    struct list drain_waiting;  /* operations (client_io) that wait until earlier writes are acknowledged */
    struct list commit_waiting; /* operations (client_io) that wait for a commit */
    struct list sync_waiting;   /* operations (client_io) that wait until the running sync ends */
    struct list barriers;       /* calls (client_call) that wait until everything is written and committed */
    struct client_call *barrier_call;
    struct client_sync *sync;   /* the running sync; an inode has one at a time */
    bool noted_dirty;           /* the open files' records for a successor daemon are marked dirty: client_track.c */
    struct rec_write_base base; /* the version on which the uncommitted writes build */
    uint64_t base_session;
    bool base_unreported; /* the leader may not have checked `base`: client_reopen_handle() */
    uint64_t base_handle; /* the leader checks `base` when we report this handle to it */
    uint64_t commit_generation, dirty_since_ns;
    uint64_t committed_size;        /* the size in the last commit that was sent */
    bool preallocated;              /* fallocate has extended the file since it was opened for writing */
    bool patched;                   /* since then, a change was no append: see OP_ONLY_APPENDED */
    struct curvine_file *finalizer; /* the file that the commit in flight finalizes; may be NULL */
    bool loss_unreported;           /* a dead daemon may have lost writes, and the master has yet to get COMMIT_LOST */
    uint64_t closed_handle;         /* the handle that a commit has closed, so its RELEASE sends no separate close */
    unsigned counting;              /* requests for hole counts in flight; the commit follows them */
    uint32_t count_next;            /* the first block whose holes were not requested yet */
    int error;                      /* the newest loss of data, whichever file wrote it: see client_error() */
    uint32_t error_count;           /* how many losses there were */
    bool error_reported;            /* some file has got the newest error */
    /* unsynced: the leader has acknowledged commits that may not be replicated yet. unsure: the leader has changed
     * since such a commit. */
    bool unsynced, unsure;

    unsigned reopen_tries; /* reopens since a grant or a commit last succeeded */
};

/* ---- client_writer.c ---- */

/* Records the result of a write of [from, to). A file is not uploaded while a failed write has not been repeated. */
void client_note_written(struct client_inode *in, uint64_t from, uint64_t to, int result);
void client_error_reported(const struct curvine_request *q); /* notes that q's file has got the newest error */
void client_extents_end_grants(struct client_inode *in);     /* each block's next write needs a new grant */
bool client_fits_inline(const struct client_inode *in, uint64_t end);
/* Writes into a new copy of the inline content, because readers may still use the old one. data NULL: zeros. */
int client_write_inline(struct client_io *io, uint64_t at, const void *data, uint32_t n);
/* Returns the record of a worker that has written data of the file, or NULL if none is known. */
struct client_touched *client_touched_find(struct client_inode *in, uint64_t worker);
/* Notes that the next fsync has to reach this worker. boot: the boot id of the worker's host when it took our write;
 * 0: not known. */
int client_touch(struct client_inode *in, uint64_t worker, uint64_t boot, enum client_unsynced why);
/* Makes the next fsync reach the workers in an open's layout. fsync covers the writes of earlier opens too, as `cp a
 * b; sync b` expects. */
void client_touch_earlier(struct client_inode *in, const struct rec_layout *l);
void client_writer_check(const struct client_inode *in);                /* asserts the invariants */
bool client_write_idle(const struct client_inode *in, uint64_t before); /* all writes below that sequence have ended */
void client_dirty(struct client_inode *in);                             /* notes a change that needs a commit */

static inline bool client_writes_to_bucket(const struct client_inode *in)
{
    return !list_empty(&in->open_files) &&
           list_entry(in->open_files.next, struct curvine_file, link)->saves.flags & ATTR_IN_BUCKET;
}

/* ---- client_track.c ---- */

/* Updates the records of the inode's open files, which a successor daemon reads after a crash. Call it after a
 * change that the successor needs. */
void client_files_note(struct client_inode *in);

/* ---- client_space.c ---- */

/* Returns whether space may become free soon, since a file was just deleted or the trash is being purged. */
bool client_space_comes(struct curvine *cv);
/* Returns whether a write that found no free space should retry, because uploads may free some. refused_ns: when the
 * write was first refused. may_spill: this file itself may be uploaded to free its space. */
bool client_space_awaits_uploads(struct client_inode *in, uint64_t refused_ns, bool may_spill);
void client_space_update(struct curvine *cv, uint64_t bytes); /* notes the free space that a worker has reported */
bool client_space_is_ample(const struct curvine *cv);

/* ---- client_count.c ---- */

/* Notes that [offset, offset + n) of the block is being written, allocated or punched, which may change its holes. */
void client_holes_note(struct client_inode *in, struct client_extent *e, uint32_t offset, uint32_t n, bool punched);
/* Asks the workers to count the holes of the blocks that client_holes_note() has marked. True: requests were sent,
 * and then() runs when they have ended. */
bool client_holes_count(struct client_inode *in, uint64_t closing,
                        void (*then)(struct client_inode *, uint64_t closing));

/* ---- client_write.c ---- */

/*
 * The steps that WRITE and ALLOCATE share. After a result of true, go() is called later.
 *
 *      begin     adds io to the inode's writes, and calls go()
 *      waits     true: io waits for the worker map, the write lease, the layout or a truncation
 *      converts  true: the inline content has to move to block 0 first
 *      ended     call it when all pieces of io have ended
 */
void client_write_begin(struct client_io *io, void (*go)(struct client_io *));
bool client_write_waits(struct client_io *io);
bool client_write_converts(struct client_io *io);
void client_write_ended(struct client_io *io);

/* ---- client_piece.c ---- */

/* Make one piece that writes the start of [at, at + n), or applies `how` to it. *ret is the piece's length: up to 1 MiB
 * of data, or up to a block of space. client_pieces_send() sends the pieces. Errors: -ENOMEM. */
int client_piece_of_data(struct client_io *io, uint64_t at, const uint8_t *data, uint64_t n, uint32_t *ret);
int client_piece_of_space(struct client_io *io, uint64_t at, uint64_t n, enum block_space how, uint32_t *ret);
void client_pieces_check(const struct client_inode *in); /* asserts the invariants */
bool client_pieces_under_way(const struct client_inode *in);
/* Returns whether a commit of the block would cover a write that only some replicas may have. */
bool client_pieces_unsettle(const struct client_inode *in, const struct client_extent *e);
void client_pieces_extend(struct client_inode *in,
                          uint64_t conversion_deadline_ns); /* call when the writes' deadlines have moved */
/* Restarts the timeouts of the writes, and of the operations that wait for them. */
void client_writes_extend(struct client_inode *in, uint64_t from_ns);
void client_convert(struct client_inode *in, uint64_t deadline_ns); /* moves the inline content to block 0 */

/* ---- client_uploads.c ---- */

void client_uploads_tick(struct client_inode *in, uint64_t now_ns);

/* ---- client_commit.c ---- */

/* Makes io wait until everything written so far is committed. closing: a handle that the commit may close, or 0. */
void client_commit_wait(struct client_io *io, uint64_t closing, void (*resume)(struct client_io *));
void client_commit_start(struct client_inode *in, uint64_t closing);

/* Returns whether the file has writes that are in flight or uncommitted. They build on the version in
 * client_writer.base. */
static inline bool client_writer_has_base(const struct client_inode *in)
{
    return client_inode_uncommitted(in) || !list_empty(&in->writer->pieces);
}

/* ---- client_barrier.c ---- */

void client_barriers_next(struct client_inode *in);
void client_barrier_ended(struct client_call *call);

/* ---- client_size.c ---- */

void client_size_grow(struct client_io *io, uint64_t end); /* the workers have io's data up to `end` */
uint64_t client_size_to_commit(const struct client_inode *in);
void client_size_rewind(struct client_inode *in); /* unfinished writes resend their bytes beyond the size */

/* ---- client_gather.c ---- */

/* Returns the most write buffers that one file may have. The master cannot count buffered data against a quota, so
 * near a quota there are fewer. */
static inline uint64_t client_gather_depth(const struct client_inode *in)
{
    const bool near_quota = in->layout.size_limit && in->layout.size_limit < in->layout.size + 16 * CLIENT_IO_MAX;
    return min(bound(client_gather_buffers), near_quota ? 4 : UINT64_MAX);
}

static inline uint64_t client_gather_window(const struct curvine *cv)
{
    return client_window(cv, 64 << 20, bound(client_gather_bytes));
}

/* Tries to buffer a WRITE. True: it is buffered, and taken() runs, now or later, when the caller may get its
 * response. */
bool client_gather_takes(struct client_io *io, void (*taken)(struct client_io *io));
void client_gather_send(struct client_inode *in); /* sends the full buffers */
void client_gather_push(struct client_inode *in); /* sends all buffers */
void client_gather_flush(struct client_io *io);   /* sends all buffers, before a FLUSH, FSYNC or RELEASE */
/* Returns true if buffered writes precede io. They are then being sent, and io waits in `where`. */
bool client_gather_waits(struct client_io *io, struct list *where, void (*resume)(struct client_io *));
/* Discards the buffers. error 0: the data is obsolete, not lost. */
void client_gather_drop(struct client_inode *in, int error);
void client_gather_tick(struct client_inode *in, uint64_t now_ns);

/* ---- client_stream.c ---- */

/* Returns the offset of the first buffered byte that the workers have not acknowledged. */
uint64_t client_stream_unsent_from(const struct client_inode *in);
/* Returns whether a grant shows that another host has written where the buffered bytes belong. */
bool client_stream_is_overtaken(const struct client_inode *in, const struct msg_write_grant_response *a);

/* ---- client_quota.c ---- */

/* Checks whether the quota lets the file grow to `end`. True: io waits for the master, and io->go() follows. False:
 * the file may grow, unless io->error is set. */
bool client_quota_waits(struct client_io *io, uint64_t end);
void client_quota_advance(struct client_inode *in);

/* ---- client_write_lease.c ---- */

bool client_write_lease_waits(struct client_io *io); /* true: io->go() follows when we hold the lease */
void client_write_lease_advance(struct client_inode *in);
void client_write_lease_tick(struct client_inode *in);

/* ---- client_reopen.c ---- */

bool client_reopen_bad(struct client_inode *in,
                       uint64_t handle);           /* call it after -EBADF; true: retry once the file is reopened */
void client_reopen_forget(struct curvine_file *f); /* call when f is being closed */

/* Returns the handle that a grant or commit sends. It is 0, which the leader refuses, until the leader has checked
 * the version on which our uncommitted writes build. The write lease of a handle that was opened after those writes
 * does not cover them. */
static inline uint64_t client_reopen_handle(const struct client_inode *in, uint64_t handle)
{
    return in->writer->base_unreported ? 0 : handle;
}
