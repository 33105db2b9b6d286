/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside writing: only this folder includes this header. Each line calls those below it.
 *
 *      client_writer_life.c  beginning, end, and what moves a writer on
 *   one state machine a request:
 *      client_flush.c     FLUSH, FSYNC, RELEASE                client_holes.c     ALLOCATE, SEEK
 *      client_barrier.c   setting size, privileges             client_write.c     WRITE
 *      client_attr.c      attributes of files being written
 *   what they share:
 *      client_uploads.c   waiting for uploads to make room     client_quota.c     how far a file may grow
 *      client_write_lease.c      turns of several writers             client_gather.c    writes that are answered early
 *      client_commit.c    telling the master what we wrote
 *      client_piece.c     writes on their way
 *      client_grant.c     grants                               client_stream.c    pieces that go early
 *      client_count.c     counting holes                       client_reopen.c    handles for a new leader
 *      client_space.c      room in the cache                    client_sync.c      masters that answer early
 *   state:
 *      client_writer.c    what we wrote                        client_size.c      how writes raise the size
 *      client_track.c     open files, for a successor
 */
#pragma once

#include "base/bound.h"
#include "client/write/client_write.h"

/* client_write_lease.c */
struct client_write_lease {
    uint64_t end;           /* writes with a lower sequence may go; UINT64_MAX: all */
    struct list waiting;    /* client_io: the others */
    bool due, requesting;   /* a write_turn is to be sent; one is in flight */
    bool sync_due;          /* a copy has called, and no sync has begun since */
    uint64_t sync_until_ns; /* the write_turn waits so long for that sync; 0: no copy has called */
};

/* Writes that are answered and that no worker has yet: client_gather.c. */
struct client_gather {
    struct list buffers; /* in order */
    unsigned count;
    struct curvine_file *file; /* that wrote them */
    uint64_t due_ns;           /* when the tick sends them */
    bool failed;               /* the first buffer */
    uint32_t round;            /* see client_stream.c */
    bool cautious;             /* no piece has succeeded in this round, so none goes early */
    bool last_try;             /* the file is being released */
};

/* Pieces have found no room: client_uploads.c. */
struct client_full {
    uint64_t since_ns;                   /* 0: they have not, or one has found some since, or none is left */
    uint64_t hope_ns;                    /* they keep trying until then */
    uint64_t settled_ns;                 /* by then the uploads of other files have made their room */
    uint64_t requested_ns, responded_ns; /* when the last question was asked; and the last one that has its response */
    uint64_t progress;
    bool requesting;
    bool may_spill;      /* the upload of this file would help them */
    bool spilling;       /* nothing is sent, and the tick commits nothing */
    bool committing;     /* spilling, and no piece is on its way any more */
    uint64_t generation; /* the dirty_generation then */
    bool spilled;        /* and nothing was written since */
    uint64_t worker;     /* that has refused `block`, if there are others; else 0 */
    uint32_t block;
    uint64_t move_ns; /* when that block began to move; 0: it has arrived */
    bool moving;      /* spilling, but for that move */
    uint32_t moves;   /* that have ended since a piece was written */
};

/* client_quota.c */
struct client_quota {
    uint64_t wanted;           /* the size that the first of the waiting asks for; 0: none does */
    uint64_t granted, refused; /* that size, while the response wakes them */
    struct list waiting;       /* client_io, in order */
    bool requesting;
};

/* Why fsync has to reach a worker. The stronger reason counts. */
enum client_unsynced {
    UNSYNCED_NOTHING,
    UNSYNCED_PERHAPS, /* the file was opened with more blocks than the response named */
    UNSYNCED_EARLIER, /* it had a block when the file was opened, and the writer may have closed without fsync */
    UNSYNCED_OURS,
};

/* What we wrote, and who waits for it. */
struct client_writer {
    struct client_inode *inode;

    /* writing: client_write.c, client_piece.c */
    struct list pieces;        /* client_piece, in order */
    struct list write_waiting; /* client_io: WRITEs that wait for a truncation or conversion */
    struct list waiter;        /* in client_content.write_waiters, or nowhere */
    uint64_t sequence;
    uint32_t grant_next;     /* where the last grant ended */
    bool grant_renews;       /* grant_call has GRANT_RENEW */
    bool commit_after_grant; /* a commit was refused for what that grant may explain */
    uint64_t grant_handle;
    uint64_t grant_deadline_ns; /* of grant_call, as last seen */
    struct client_touched {
        uint64_t worker, boot; /* of the first write that is not synced; 0: not known */
        uint64_t last_boot;    /* of the latest write */
        enum client_unsynced unsynced;
    } * touched; /* every worker known to have written data of the file */
    unsigned touched_count;
    bool touched_unknown; /* there may be others */
    bool inherited;       /* an earlier daemon left unsynced writes, in blocks that we do not know */
    struct client_write_lease lease;
    struct client_gather gather;
    struct client_full full;
    struct client_quota quota;
    uint64_t failed_from, failed_to; /* writes of these bytes failed, and were not made again */
    uint8_t failure;                 /* enum commit_failure: what commits say of that */

    /* commits: client_commit.c */
    struct list drain_waiting;  /* client_io: until earlier writes are acknowledged */
    struct list commit_waiting; /* client_io */
    struct list sync_waiting;   /* client_io: until nobody else syncs */
    struct list barriers;       /* client_call: until everything is written and committed */
    struct client_call *barrier_call;
    struct client_sync *sync;   /* one at a time */
    bool noted_dirty;           /* in the rows of its files: client_track.c */
    struct rec_write_base base; /* of the writes that are not committed */
    uint64_t base_session;
    bool base_unreported; /* the leader may not have checked it: client_reopen_handle() */
    uint64_t base_handle; /* the one whose reassertion counts as that check */
    uint64_t commit_generation, dirty_since_ns;
    uint64_t committed_size;        /* in the last commit that was sent */
    bool preallocated;              /* fallocate has extended the file since it was opened for writing */
    struct curvine_file *finalizer; /* the commit in flight has its seal; may be NULL */
    bool loss_unreported;           /* a restored file may have to send COMMIT_LOST */
    uint64_t closed_handle;         /* by the commit in flight */
    unsigned counting;              /* workers are asked for holes: a commit comes then */
    uint32_t count_next;            /* the first block not asked about */
    int error;                      /* the newest, of what was written by whomever: see client_error() */
    uint32_t error_count;           /* how many there were */
    bool error_reported;            /* somebody was told the newest */
    bool unsynced, unsure;          /* commits were answered that may not be replicated; and then another master led */

    unsigned reopen_tries; /* since a grant or a commit last succeeded */
};

/* ---- client_writer.c ---- */

/* A write of [from, to) has ended with this result. A file is not uploaded while one has failed and was not made again. */
void client_note_written(struct client_inode *in, uint64_t from, uint64_t to, int result);
void client_error_reported(const struct curvine_request *q); /* its file learns, or learned, of the newest */
void client_extents_end_grants(struct client_inode *in);     /* the next write of each block asks the master */
bool client_fits_inline(const struct client_inode *in, uint64_t end);
/* Inline content is another copy each time: readers may be looking at the old one. data NULL: zeros. */
int client_write_inline(struct client_io *io, uint64_t at, const void *data, uint32_t n);
/* NULL: that worker is not known to have written data. */
struct client_touched *client_touched_find(struct client_inode *in, uint64_t worker);
/* The next fsync has to reach this worker. boot: the one whose memory has our write; 0: not known. */
int client_touch(struct client_inode *in, uint64_t worker, uint64_t boot, enum client_unsynced why);
/* The file was opened with this layout. fsync covers what any descriptor wrote before, as `cp a b; sync b` expects. */
void client_touch_earlier(struct client_inode *in, const struct rec_layout *l);
void client_writer_check(const struct client_inode *in);                /* asserts what holds between two steps */
bool client_write_idle(const struct client_inode *in, uint64_t before); /* nothing submitted before is in flight */
void client_dirty(struct client_inode *in);                             /* there is something to be committed */

/* ---- client_track.c ---- */

/* client_track.c: something has changed that a successor needs. */
void client_files_note(struct client_inode *in);

/* ---- client_space.c ---- */

/* A file was deleted a moment ago: who finds no space now may find some soon. */
bool client_space_comes(struct curvine *cv);
/* A piece has found no room, first at refused_ns. Is it to try again, since uploads may make some? may_spill: struct client_full. */
bool client_space_awaits_uploads(struct client_inode *in, uint64_t refused_ns, bool may_spill);
void client_space_update(struct curvine *cv, uint64_t bytes); /* a worker has so much */
bool client_space_is_ample(const struct curvine *cv);

/* ---- client_count.c ---- */

/* [offset, offset + n) of the block is being written, allocated or punched. */
void client_holes_note(struct client_inode *in, struct client_extent *e, uint32_t offset, uint32_t n, bool punched);
/* Before a commit: ask workers about what they were noted for. True: some were asked, then() follows. */
bool client_holes_count(struct client_inode *in, uint64_t closing,
                        void (*then)(struct client_inode *, uint64_t closing));

/* ---- client_write.c ---- */

/* Steps that WRITE and ALLOCATE share. begin: it is one of the writes now, and goes with go(). waits: for the map, the layout,
 * a truncation: go() follows. converts: the inline content has to go to block 0 first, go() follows. ended: all its pieces have. */
void client_write_begin(struct client_io *io, void (*go)(struct client_io *));
bool client_write_waits(struct client_io *io);
bool client_write_converts(struct client_io *io);
void client_write_ended(struct client_io *io);

/* ---- client_piece.c ---- */

/* A piece that writes [at, at + n), or has this done there; *ret is how much of it: data up to 1 MiB, space up to a block.
 * client_pieces_send() sends what may go, cancel calls all of io back: io->error is why. Errors: -ENOMEM. */
int client_piece_of_data(struct client_io *io, uint64_t at, const uint8_t *data, uint64_t n, uint32_t *ret);
int client_piece_of_space(struct client_io *io, uint64_t at, uint64_t n, enum block_space how, uint32_t *ret);
void client_pieces_check(const struct client_inode *in); /* asserts what holds between two steps */
bool client_pieces_under_way(const struct client_inode *in);
/* Would a commit of e cover a write that some replicas may have and others not? */
bool client_pieces_unsettle(const struct client_inode *in, const struct client_extent *e);
void client_pieces_extend(struct client_inode *in,
                          uint64_t conversion_deadline_ns); /* the deadlines of their writes have moved */
/* The time of the writes, and of what waits for them, begins again. */
void client_writes_extend(struct client_inode *in, uint64_t from_ns);
void client_convert(struct client_inode *in, uint64_t deadline_ns); /* the inline content goes to block 0 */

/* ---- client_uploads.c ---- */

void client_uploads_tick(struct client_inode *in, uint64_t now_ns);

/* ---- client_commit.c ---- */

/* Until everything written so far is known to the master. closing: a handle that may be closed with it, or 0. */
void client_commit_wait(struct client_io *io, uint64_t closing, void (*resume)(struct client_io *));
void client_commit_start(struct client_inode *in, uint64_t closing);

/* Has a write begun to change the file that no commit has covered? */
static inline bool client_writer_has_base(const struct client_inode *in)
{
    return client_inode_uncommitted(in) || !list_empty(&in->writer->pieces);
}

/* ---- client_barrier.c ---- */

void client_barriers_next(struct client_inode *in);
void client_barrier_ended(struct client_call *call);

/* ---- client_size.c ---- */

void client_size_grow(struct client_io *io, uint64_t end); /* the workers have all of io that lies before `end` */
uint64_t client_size_to_commit(const struct client_inode *in);
void client_size_rewind(struct client_inode *in); /* unfinished writes send again what lies beyond the size */

/* ---- client_gather.c ---- */

/* Buffers of one file. The master does not know of them, so they may exceed a quota: there are fewer near one. */
static inline uint64_t client_gather_depth(const struct client_inode *in)
{
    const bool near_quota = in->layout.size_limit && in->layout.size_limit < in->layout.size + 16 * CLIENT_IO_MAX;
    return min(bound(client_gather_buffers), near_quota ? 4 : UINT64_MAX);
}

static inline uint64_t client_gather_window(const struct curvine *cv)
{
    return client_window(cv, 64 << 20, bound(client_gather_bytes));
}

/* True: the WRITE is taken, and taken() runs now or later, when it may be answered. */
bool client_gather_takes(struct client_io *io, void (*taken)(struct client_io *io));
void client_gather_send(struct client_inode *in); /* the buffers that are full */
void client_gather_push(struct client_inode *in); /* all of them */
void client_gather_flush(struct client_io *io);   /* the same, before a FLUSH, FSYNC or RELEASE */
/* True: writes that were gathered before io are pushed, and io waits there. */
bool client_gather_waits(struct client_io *io, struct list *where, void (*resume)(struct client_io *));
void client_gather_drop(struct client_inode *in, int error); /* error 0: nobody misses them */
void client_gather_tick(struct client_inode *in, uint64_t now_ns);

/* ---- client_quota.c ---- */

/* The file is to reach `end`. True: io->go() follows. Otherwise it may, or io->error says why not. */
bool client_quota_waits(struct client_io *io, uint64_t end);
void client_quota_advance(struct client_inode *in);

/* ---- client_write_lease.c ---- */

bool client_write_lease_waits(struct client_io *io); /* true: io->go() follows when it is our turn */
void client_write_lease_advance(struct client_inode *in);
void client_write_lease_tick(struct client_inode *in);

/* ---- client_reopen.c ---- */

bool client_reopen_bad(struct client_inode *in,
                       uint64_t handle);           /* -EBADF for it. True: try again when it is open again */
void client_reopen_forget(struct curvine_file *f); /* it is being closed */

/* What a grant or commit names instead of this handle. 0, which the leader refuses, until it has checked the base of the writes:
 * a handle that was opened meanwhile has a turn that does not cover them. */
static inline uint64_t client_reopen_handle(const struct client_inode *in, uint64_t handle)
{
    return in->writer->base_unreported ? 0 : handle;
}
