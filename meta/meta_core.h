/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of the master's namespace, and the functions with which operations read and write its rows. Only the files
 * of meta/ include this header. Others use meta.h.
 *
 * The files, callers first ("make circles" checks that no files call each other):
 *
 *      run/              the life of the namespace; requests are made, decoded, fetched and run
 *      op/meta_op.c      the table of operations           op/meta_op_*.c  what they do
 *      writeback/ledger/ and rw/                           choose the next request to a store
 *      writeback/task/   the queue of write-back becomes tasks for workers
 *      step/             what operations share: names, content, quotas, the trash, provisional changes, checks of rows
 *      writeback/        the queue of changes for an attachment's store (writeback/writeback.h)
 *      access/           permissions, access control lists, and what a key may reach
 *      attachment/       what attachments allow, and their keys in stores
 *      meta_replica.c    replicas of written blocks
 *      batch/            rows are read through the layers, put into the open batch, and committed or undone
 *      lease/            leases, catalogs, write leases and delegations, and the notices to their holders
 *      meta_usage.c      the sums of quotas                meta_record.c   committed records, in memory
 *      meta_rows.c       rows, delta
 *      table/            what is in memory: the tree, sessions, leases, attachments, the age of listings
 *      format/           rows and log entries as bytes
 *
 * An operation is one function (op/meta_op_*.c) that runs twice. The *dry* run, on any thread and under the shared
 * lock, finds the rows that are not in memory. The real run is on the apply thread. The function first reads all rows
 * that it needs (read_*), checks them, and returns any error. After `if (u->dry) return 0` it only writes rows (put_*),
 * which cannot fail.
 */
#pragma once

#include <assert.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/hash.h"
#include "base/list.h"
#include "meta/meta.h"
#include "meta/table/meta_bookmark.h"
#include "meta/table/meta_fresh.h"
#include "meta/meta_record.h"
#include "lock/locks.h"
#include "meta/format/meta_redo.h"
#include "meta/meta_rows.h"
#include "meta/table/meta_tree.h"
#include "meta/table/meta_mounted.h"
#include "meta/table/meta_used.h"
#include "meta/meta_usage.h"
#include "meta/table/meta_session.h"
#include "meta/table/meta_registry.h"
#include "wire/data_flags.h"
#include "wire/meta_flags.h"
#include "wire/delegation.h"
#include "wire/id_map.h"

/* Returns the number above which an incarnation's ids and epochs lie. Each restore from a backup begins a new
 * incarnation. */
static inline uint64_t incarnation_base(uint32_t incarnation)
{
    return incarnation > 1 ? (incarnation - 1ull) * INCARNATION_STEP : 0;
}

struct totals {
    uint64_t inodes, directories, orphans, bytes;
};

/* A closed, uncommitted batch. One allocation holds it, its rows and its payload. */
struct batch {
    struct list link; /* links the batch into meta.inflight, oldest first */
    struct meta_payload *payload;
    struct row *rows;
    uint32_t row_count;
    uint32_t rows_at; /* where the rows begin in the payload */
    uint32_t feature_level, incarnation;
    struct totals totals;
    uint64_t time_ns;
    uint64_t memory; /* the size of the batch's one allocation */
};

#define ROW_CHUNK   256u
#define VALUE_CHUNK (512u << 10)

/* The batch being filled. Its rows are in the overlay already. Its keys and values lie in reusable chunks. */
struct open_batch {
    uint64_t number;
    uint32_t op_count, row_count, ops_n;
    uint64_t row_bytes; /* an estimate of the rows' size in the payload */
    struct buf ops;     /* the encoded operation records */
    struct row **chunks;
    uint32_t chunk_count, chunk_capacity;
    struct value_chunk {
        struct value_chunk *next;
        uint32_t used, capacity;
        uint8_t bytes[];
    } * values, *spare;
};

static inline struct row *open_batch_row(const struct open_batch *o, uint32_t i)
{
    return &o->chunks[i / ROW_CHUNK][i % ROW_CHUNK];
}

/* The leader's progress in emptying the trash (meta_trash.h). */
struct trash_state {
    bool kept;       /* a pass to free space has skipped files that a silent session may have open */
    uint64_t now_ns; /* the time of the last tick */
    /* The next pass over the trash begins at next_ns, or when the attachments change. */
    uint64_t next_ns, attachments_version;
    uint32_t attachment; /* the attachment whose trash the pass is reading; 0: no pass is under way */
    uint64_t from_ns;
    /* The bytes to free for a full cache, and the time before which no trash entry has blocks. */
    uint64_t wanted_bytes, blocks_from_ns;
    uint64_t space_until_ns; /* until this time, workers may still be deleting released blocks */
    /* The number and the bytes of the entries with blocks that were removed before counted_ns. */
    uint64_t counted_ns, entries;
    struct meta_trash_bytes bytes;
    bool counted, counts; /* there are no later entries; meta_next_inner() counts them now */
};

/* The state of keeping the number of names within its bound (op/meta_op_forget.c). */
struct forgetting {
    struct used used;
    /* The directories that this leader has returned to a mount. Unlike `used`, this set never ages. */
    struct used shown;
    uint64_t shown_below; /* a mount may have got the ids below this one from an earlier leader */
    struct mounted mounted;
    uint64_t responded_ns; /* when all mounts had last answered the query which inodes they use, or had no query */
    bool mounts_respond;   /* all mounts have answered that query a moment ago */
    uint64_t names_max, period_began_ns;
    bool is_due;            /* the names have exceeded the bound, and are not yet well below it */
    uint64_t files;         /* the files forgotten since the start */
    uint16_t periods[4096]; /* by directory: the last period in which one of its files was forgotten */
};

struct block_range {
    uint64_t first, end;
};

/* The changes of one file that wait until its upload has copied their blocks aside (writeback/writeback_hold.c). */
struct hold_wait {
    uint64_t inode, task_id; /* task_id 0: the upload has not begun */
    struct block_range wanted, copied;
    uint64_t since_ns, requested_ns;                 /* the first and last try of a change; since_ns 0: none waits */
    uint64_t last_contact_ns, progress_ns, progress; /* the worker's last report, and its last progress */
};

#define HOLD_WAITS_MAX          1024
#define PAUSES_MAX              64
#define MOVES_MAX               64
#define PURGE_RING              1024
#define WRITEBACK_CHANGED_SLOTS 4096
#define REWRITE_SLOTS           4096

/* The size of the table that has the last change of each inode and name, by hash. A collision only makes a provisional
 * change wait needlessly. */
#define LAST_CHANGES 4096u
struct last_change {
    uint64_t batch;
    uint64_t session; /* the session whose provisional changes are the only uncommitted ones here, or 0 */
};

static inline uint64_t key_of_inode(uint64_t inode)
{
    return hash_u64(inode);
}

/* Returns the key in meta.last_changes for a directory's attributes, except those that change with its names. */
static inline uint64_t key_of_rights(uint64_t directory)
{
    return hash_u64(~directory);
}

static inline uint64_t key_of_name(uint64_t directory, struct text name)
{
    return hash_bytes(directory, name.p, name.n);
}

struct meta {
    struct meta_options options;
    struct tree tree;
    struct row_table overlay;
    uint32_t overlay_rows_of[META_TABLE_COUNT]; /* uncommitted rows by table, so that most scans can skip the overlay */
    struct meta_delta *delta, *immutable;
    uint64_t generation;  /* counts the deltas written to the database. Rows fetched under an older count are stale */
    struct list inflight; /* struct batch: the closed, uncommitted batches */
    struct open_batch open;
    uint64_t batch_committed;
    struct totals now; /* the totals, including uncommitted batches */
    uint64_t time_ns;  /* the time of the last executed change */
    struct meta_clock clock;
    uint64_t inherited_ns;   /* time_ns when this master became the leader */
    struct meta_state state; /* the committed state */
    bool has_root, root_committed;
    uint32_t incarnation, level; /* `level` is the feature level, with uncommitted changes */

    uint64_t next_id, id_limit,
        /* Ids in [next_id, id_limit) are free to use; the reservation up to id_requested is uncommitted. */
        id_requested;
    struct session_table sessions;
    struct locks locks;
    struct registry attachments, workers, counter_rows;
    struct quotas quotas;
    _Atomic uint64_t cache_bytes; /* the capacity of all workers together, as the daemon reports it */
    /* The time of the last write-back report, and of the last change of each key: writeback_changed_at(). */
    uint64_t writeback_contact_ns, writeback_changed_ns[WRITEBACK_CHANGED_SLOTS];
    struct record_set records[RECORD_KINDS_MAX];
    struct fresh listed, looked_up; /* when directories were last listed whole; when names were last confirmed */
    /* The directories whose listing was speculative; UINT64_MAX: their earlier listings were too. */
    struct fresh guessed;
    struct fresh took;      /* directories whose listing takes long, with its duration in place of a time */
    struct fresh conflicts; /* when a close or fsync first reported a file's write conflict (rw_conflict.c) */
    /* With --rw (writeback_rewrite.h): when a reader last opened or closed a file, or a file was created in a
     * directory. */
    struct fresh opened;
    /* Inodes with a similar hash share a slot. Readers write it under the shared lock. */
    struct rewrite_slot {
        _Atomic uint64_t fetched;             /* a worker has fetched this inode since a reader last opened it */
        _Atomic uint64_t checked, checked_ns; /* a writer of this inode waits for the store since this time */
    } rewrites[REWRITE_SLOTS];
    uint16_t forgettings[1024];                 /* how often cv free --names has forgotten names, by directory */
    uint32_t attachment_next, attachment_limit; /* the next attachment's id: with uncommitted changes, and committed */

    bool leading, purge_allowed;
    bool space_first;       /* the cache has run short, so removed files no longer wait for silent sessions */
    uint64_t inherited_ids; /* earlier leaders gave out the ids below this */
    bool full;              /* the daemon has reported that the master's disk is full */
    uint32_t epoch;
    uint64_t purge_ring[PURGE_RING]; /* orphans that became purgeable */
    uint32_t purge_first, purge_count;
    bool purge_scan; /* there may be purgeable orphans outside purge_ring */
    uint64_t purge_cursor;
    uint64_t purge_again_ns; /* when to purge the orphans that catalogs may have open (meta_catalog.h), or 0 */
    struct migration {
        uint64_t batch;     /* the batch of this leader's last META_OP_migrate */
        uint32_t converted; /* META_OP_convert has no work in the attachments up to this id */
    } migration;            /* the progress of op/meta_op_level.c */
    struct trash_state trash;
    struct forgetting forgetting;
    struct bookmarks bookmarks;

    struct buf fences; /* struct meta_fence: write grants of ended sessions, to be revoked */

    void (*effect)(void *arg, const struct meta_effect *e);
    void *effect_arg;
    void (*removed)(void *arg, const struct meta_request *q, const struct meta_removal *r);
    void *removed_arg;
    uint32_t (*place)(void *arg, uint64_t inode, uint32_t block, uint64_t near, uint32_t max, uint64_t *ret);
    bool (*checked)(void *arg, uint64_t worker); /* NULL: no worker has to check its blocks */
    void *place_arg;
    struct meta_replicas replicas; /* the daemon's callbacks; all NULL: nothing is repaired */
    struct pause {
        uint64_t inode, until_ns;
        unsigned reasons;
    } pauses[PAUSES_MAX]; /* files whose writers get no write lease: meta_pause.h */
    struct block_move {
        uint64_t inode, worker, session, requested_ns;
        uint64_t idle_epoch; /* the writer is idle while the file has this epoch */
        uint32_t block;
    } moves[MOVES_MAX]; /* blocks that are being moved off a full worker: meta_move.h */
    struct hold_wait hold_waits[HOLD_WAITS_MAX];
    uint64_t patched_ns[1024]; /* by a hash of the inode: the last change of an unsaved file that was no append */
    struct meta_lease_lock leases;
    uint64_t write_queue_positions; /* the last queue position that a waiting writer got */
    /* No delegation is granted until this time, because a request waits for all to end. */
    _Atomic uint64_t no_claims_until_ns;
    uint64_t prepare_again;

    struct {
        /* The time and the next inode id when this leader began to wait for resent provisional changes. */
        uint64_t since_ns, ids_from;
        uint64_t batch; /* the batch of the last provisional change */
    } replays;
    struct last_change last_changes[LAST_CHANGES];
};

/* May a session have this inode open without having reported it to this leader? Only until silent sessions time out. */
static inline bool may_be_open_unreported(const struct meta *m, uint64_t inode)
{
    return m->leading && !m->purge_allowed && m->sessions.unreported && inode < m->inherited_ids;
}

static inline bool is_kept_for_silent(const struct meta *m, uint64_t inode)
{
    return may_be_open_unreported(m, inode) && !m->space_first;
}

/* One execution of a request's function: the dry run that finds missing rows, or the real run on the apply thread. */
struct run {
    struct meta *m; /* only a real run on the apply thread may change the namespace */
    struct meta_request *q;
    bool dry;
    uint64_t now_ns;             /* the leader's time of this operation */
    uint64_t first_id;           /* inodes from this id on were created by this run */
    uint64_t made;               /* how many ids this run has taken */
    uint32_t lease_reduction_ms; /* shortens the response's lease, since its metadata goes stale sooner */
    struct meta_slot_row result; /* the result that is stored in the session's slot, to respond to a retry */
    uint64_t called_root;        /* the last delegated directory that the run has recalled */
    uint64_t paused;             /* the file whose writers the run has paused, to truncate it; 0: none */
    /* The run has met a vacant directory, so it may change rows although it fails (meta_vacant.h). */
    bool has_met_vacant;
    const struct rec_change *logged; /* a change from a delegation's log, already acknowledged; else NULL */

    /* The next four fields are for provisional changes (meta_provisional.h). */
    bool may_provide; /* this kind of change may be provisional; a new file's first epoch then counts as used */
    bool provisional; /* the change is provisional */
    uint64_t new_id;  /* the id for the file that the run creates; 0: the next free id */
    /* For a change that is resent after a failover: the id, time and workers of its first execution; else NULL. */
    const struct rec_provision *replayed;
};

/* Does the program already have the result of this change, as for a delegated or resent one? Then temporary conditions
 * must not refuse the change, and the leader may not know its handle yet. */
static inline bool was_acknowledged(const struct run *u)
{
    return u->logged || u->replayed;
}

/* Returns the wall-clock time of this operation. Timeouts and ordering use now_ns, which may be ahead of it. */
static inline uint64_t date_of(const struct run *u)
{
    return u->now_ns - min(u->now_ns, u->m->clock.ahead_ns);
}

/* Reports a removal to the daemon. The removal of a file in the hidden staging directory is not reported, since users
 * never knew its name. */
static inline void notify_removal(const struct run *u, const struct meta_inode *i, struct meta_removal r)
{
    r.directory = S_ISDIR(i->mode) ? i->id : 0;
    r.date_ns = date_of(u);
    if (u->m->removed && !(i->flags & INODE_STAGED))
        u->m->removed(u->m->removed_arg, u->q, &r);
}

/* Returns the age of an inode's timestamp. A timestamp in the future came from a clock that was ahead, so it is
 * measured against now_ns. */
static inline uint64_t age_of(const struct run *u, int64_t date_ns)
{
    const uint64_t then_ns = (uint64_t)max(date_ns, (int64_t)0);
    const uint64_t now_ns = then_ns <= date_of(u) + u->m->clock.ahead_ns / 2 ? date_of(u) : u->now_ns;
    return now_ns - min(now_ns, then_ns);
}

/* Returns the timestamp that this operation gives to inodes. */
static inline int64_t inode_time(const struct run *u)
{
    return (int64_t)(u->logged ? u->logged->time_ns : u->replayed ? u->replayed->time_ns : date_of(u));
}

static inline struct inode_times times_of(const struct meta_inode *i)
{
    return (struct inode_times){i->atime_ns, i->mtime_ns, i->ctime_ns};
}

/* --- Reading rows: from the tree, the overlay, the deltas, and the rows that the request has fetched. Errors: -ENOENT;
 * -CV_NOT_PREPARED the row was noted for fetching; -CV_BAD_FORMAT, -CV_FORMAT_TOO_NEW for a row of the base; -ENOMEM.
 * Each read raises q->depends to the batch of the row, or of its removal. */

int read_inode(struct run *u, uint64_t id, struct meta_inode *ret);
/* Looks up a name in a directory. Read the directory's inode first: names store no batch number, so the response
 * depends on the directory's batch instead. */
int read_name(struct run *u, uint64_t parent, struct text name, struct meta_dentry *ret);
/* Read a row of any table. The value is valid until the request runs again. */
int read_row(struct run *u, enum meta_table table, struct text key, struct text *ret);
void depend_on_batch(struct run *u, uint32_t batch);

/* read_inode() copies the inode's strings into the request. A loop over many inodes takes a mark, and frees the strings
 * back to it. */
static inline uint32_t texts_mark(const struct run *u)
{
    return u->q->texts_used;
}
static inline void texts_release(struct run *u, uint32_t mark)
{
    u->q->texts_used = mark;
}

/* Note a missing row or range, for meta_fetch(). Returns -CV_NOT_PREPARED, or -ENOMEM, -E2BIG. */
int need_row(struct run *u, enum meta_table table, struct text key);
int need_scan(struct run *u, enum meta_table table, struct text from, uint32_t prefix_n, uint32_t limit,
              bool keys_only);
struct meta_need *need_find(struct meta_request *q, bool scan, enum meta_table table, struct text key,
                            uint32_t prefix_n);
/* Drops the request's fetched rows if a delta was written to the database since they were fetched. */
void need_check(const struct meta *m, struct meta_request *q);

/* Finds a row among the changes in memory: the overlay and the deltas. NULL: only the database can have the row. */
const struct row *layers_find(const struct meta *m, enum meta_table table, struct text key, uint32_t hash);

/* Iterates in key order over the rows of a table with a given prefix, from a key on. It merges all layers, and skips
 * tombstones. page: rows to fetch from the database at a time. Stop after -CV_NOT_PREPARED. Always call scan_fini(). */
struct scan {
    struct run *u;
    enum meta_table table;
    bool keys_only;
    uint32_t prefix_n, page;
    uint8_t from[META_KEY_MAX + 1]; /* where the current page from the database begins */
    uint32_t from_n;
    const struct row **overlay;
    uint32_t overlay_count, overlay_at;
    struct order_cursor delta, immutable;
    /* The index + 1 of the meta_need with the base's current page. A pointer would dangle when the array grows. */
    uint32_t need;
    uint32_t need_row, need_at; /* the number and offset of that page's next row */
};
int scan_init(struct scan *s, struct run *u, enum meta_table table, struct text from, uint32_t prefix_n, uint32_t page,
              bool keys_only);
/* As scan_init(), for any table. Unless order_wants() the table, the scan misses the rows of the deltas. */
int scan_init_any(struct scan *s, struct run *u, enum meta_table table, struct text from, uint32_t prefix_n,
                  uint32_t page, bool keys_only);
/* Reads the next row, or returns -ENODATA at the end. Key and value stay valid until the request runs again. */
int scan_next(struct scan *s, struct text *key, struct text *value);
void scan_fini(struct scan *s);

/* --- Writing rows into the open batch and the tree. Reserve first: the put_*() functions then cannot fail. */

/* Reserves memory for rows whose keys and values take `bytes`. Errors: -ENOMEM; -CV_BUSY too much is uncommitted. */
int put_reserve(struct run *u, uint32_t rows, uint64_t bytes);
/*
 * Like put_reserve(), for rows that must follow those already put. It ignores the limit on uncommitted rows. Without
 * memory it stops the node.
 */
void put_reserve_surely(struct run *u, uint32_t rows, uint64_t bytes);
int put_reserve_ops(struct run *u, uint32_t ops); /* needed for more than four put_op() calls */
#define PUT_INODE_BYTES (META_INODE_MAX + 16)     /* the bytes to reserve for an inode row */
#define PUT_NAME_BYTES  (META_KEY_MAX + 16)
/* The bytes of an inode's variable-length fields. */
static inline uint32_t inode_text_bytes(const struct meta_inode *i)
{
    return i->target.n + i->ufs_etag.n + i->ufs_version.n + i->ufs_at.n + i->writeback_name.n + i->acl.n +
           i->default_acl.n;
}
void put_inode(struct run *u, const struct meta_inode *i);
/* Like put_inode(), but notifies no lease holder. Use it if the change affects nothing that clients cache. */
void put_inode_without_notice(struct run *u, const struct meta_inode *i);
void put_session(struct run *u, uint64_t id, const struct meta_session_row *row);
void put_no_inode(struct run *u, const struct meta_inode *i);
void put_name(struct run *u, uint64_t parent, struct text name, uint64_t child, uint8_t type); /* child 0: remove */
void put_row(struct run *u, enum meta_table table, struct text key, struct text value);
void put_no_row(struct run *u, enum meta_table table, struct text key);
/* Add an operation record to the batch. Each operation that puts rows must add at least one. */
void put_op(struct run *u, enum redo_kind kind, uint64_t inode, uint64_t other, uint64_t extra);

/* Ids for new inodes, sessions and quotas. Call ids_left() first, which returns -CV_BUSY if too few are left. */
int ids_left(struct run *u, uint32_t n);
uint64_t id_next(const struct run *u);
uint64_t id_take(struct run *u);
void put_grant(struct run *u);

/* Empty the open batch, and give it this number. Its rows stay in the overlay. */
void open_reset(struct meta *m, uint64_t number);
void open_fini(struct open_batch *o);

/* put_reserve() adds this many rows for the hooks of writeback/writeback.h. They may write two inodes with their rows
 * in the queue, the inbox and KEYSPACE_CLAIM, their directory, and the counter row. The rest is a margin. */
#define WRITEBACK_HOOK_ROWS  44u
#define WRITEBACK_HOOK_BYTES (6656u + 18 * PUT_NAME_BYTES)

/* --- tables that are always in memory: sessions, slots, grants, attachments, workers (meta_resident.c) --- */

/* Update the resident tables for the key of r. top: the key's newest row in the layers, or NULL if they have none. */
void row_now(struct meta *m, const struct row *r, const struct row *top);
void row_committed(struct meta *m, const struct row *r);
/* Updates the tables that are always in memory from a row of the database, when the master starts. */
void row_loaded(struct meta *m, const struct row *r);
/* Drops the responses that sessions' slots keep for retries without a row, such as errors. They are valid only under
 * one leader. */
void slots_forget_all(struct meta *m);
/* End the grants of h's session on h's inode. Each worker refuses writes under them after its next heartbeat. */
void grants_fence(struct meta *m, const struct handle *h);
/* Queue an orphan that nobody has open any more for purging. */
void purge_wanted(struct meta *m, uint64_t inode);

void batch_init(struct meta *m);
void batch_fini(struct meta *m);

/* --- leases and notices (meta_notice.c) ------------------------------------------------------------------------ */

void notice_shown(const struct run *u, const struct meta_inode *i); /* Grants a lease on the inode, or on its names. */
/*
 * These functions notify the holders of leases, and the put_*() functions call them. Call notice_inode() yourself
 * before a file gets another parent, because a file's lease is looked up by its parent.
 */
void notice_inode(const struct run *u, const struct meta_inode *i);
void notice_name(const struct run *u, uint64_t directory, struct text name);
/* Notifies the clients that cache a removed name, which led to `inode`. Call this after put_name(). */
void notice_name_removed(const struct run *u, uint64_t directory, struct text name, uint64_t inode);
/* Grants leases on the single names in a successful response that has no lease on the whole directory. If that fails,
 * it sets the response's lease_ms to 0. */
void notice_names_shown(const struct run *u);
void notice_all(const struct run *u);
/* Makes a retry wait for all lease holders that any earlier change, such as its first execution, still waits for. */
void notice_repeated(const struct run *u);
void notice_write_lease(const struct run *u, uint64_t inode, uint64_t session, bool for_copy);
void notice_give_back(const struct run *u, uint64_t root, uint64_t session);
void notice_shown_by(const struct run *u, const struct meta_inode *i,
                     uint64_t session); /* Sends the session the notices of `i` from now on. */
/* May another session have a lease on the directory's names? */
bool notice_others_know(const struct run *u, uint64_t directory);
/* Calls leases_missed() for the session. */
void notice_missed(const struct run *u, uint64_t session, uint32_t shown_ms);
void notice_came_back(const struct run *u); /* the caller has reported its handles to this leader */
/* Is this a new leader that still waits for a client with an earlier leader's leases to report its open files? */
bool notice_inheriting(const struct run *u);

enum reachability { REACHABLE_NEVER, REACHABLE_NOW, REACHABLE_NO_MORE };
enum reachability notice_reachability(const struct run *u, uint64_t session);

/* --- operations ------------------------------------------------------------------------------------------------ */

struct meta_op {
    const char *name;
    uint16_t type; /* MSG_*; 0: inner */
    uint8_t op_class;
    bool has_head;
    uint8_t once; /* enum meta_once */
    int (*run)(struct run *u);
};

int end_session(struct run *u, uint64_t id);
/* Returns the next attachment whose old write-back queue has to be converted to a ledger, or 0 if there is none now. */
uint32_t migration_next_attachment(struct meta *m);

const struct meta_op *meta_op_find(uint16_t type);
const struct meta_op *meta_op_inner(enum meta_inner what);

/* --- access ----------------------------------------------------------------------------------------------------- */

enum { MAY_EXEC = 1, MAY_WRITE = 2, MAY_READ = 4 };
/* Checks the caller's permission. Errors: -EACCES; -EPERM the inode is immutable. */
int may(const struct meta_caller *c, const struct meta_inode *i, int mask);
static inline bool in_group(const struct meta_caller *c, uint32_t gid)
{
    if (c->gid == gid)
        return true;
    if (c->id_map.n && !id_map_to_client(c->id_map, ID_GROUP, gid, &gid))
        return false;
    for (uint32_t i = 0; i < c->group_count; i++)
        if (get_le32(c->groups + 4 * i) == gid)
            return true;
    return false;
}
/* A user or group of the cluster, as the client of a request knows it. */
static inline uint32_t id_shown(const struct meta_rights *rights, enum id_kind kind, uint32_t id)
{
    return rights->squash != SQUASH_UNMAPPED || id_map_to_client(rights->id_map, kind, id, &id) ? id : ID_UNKNOWN;
}
/* Has the inode chattr +i or +a? Then nobody changes its names, owner, permissions or existing content. */
static inline bool is_protected(const struct meta_inode *i)
{
    return i->flags & (INODE_IMMUTABLE | INODE_APPEND);
}
static inline bool is_root(const struct meta_caller *c)
{
    return c->uid == 0;
}
/* Does the caller bypass modes, ACLs and ownership? That gives no right to administer the cluster. */
static inline bool is_privileged(const struct meta_caller *c)
{
    return is_root(c) || (c->group_count && get_le32(c->groups) == GROUP_KERNEL_CHECKED);
}
/* May the caller remove or replace `victim` in `parent`? is_dir: it must be a directory, or must not be. -EACCES,
 * -EPERM (sticky), -ENOTDIR, -EISDIR: as Linux orders them. */
int may_delete(const struct meta_caller *c, const struct meta_inode *parent, const struct meta_inode *victim,
               bool is_dir);

/* --- small helpers of the operations ----------------------------------------------------------------------------- */

static inline struct text key_of(const uint8_t *key, uint32_t n)
{
    return (struct text){(const char *)key, n};
}

/* How long a client may cache this response about a name. */
static inline uint32_t lease_ms(const struct run *u)
{
    return u->m->options.lease_ms - u->lease_reduction_ms;
}

/* --- origins (meta_origin.c) ------------------------------------------------------------------------------------- */
#define META_ORIGIN_KEY_MAX 4097
/* The key of the inode's object within its attachment. Errors: -ENOENT the attachment is gone; -ENODATA the inode is
 * not from the store; -ENAMETOOLONG. */
int origin_key(struct run *u, const struct meta_inode *i, char key[META_ORIGIN_KEY_MAX], struct text *ret);
/* Is the attachment's store a bucket, whose objects have headers? */
bool origin_is_bucket(const struct run *u, uint32_t attachment);
/* Is the attachment a read-only bucket whose directories have no attributes? There, any key below a directory proves
 * that the directory exists. */
bool origin_is_plain(const struct run *u, uint32_t attachment);
/* Reads the object record (headers and tags: attachment/object_record.h) of a file or directory. *ret is empty if there
 * is none for the current content. */
int origin_record_read(struct run *u, const struct meta_inode *i, struct text *ret);
/* Makes the inode's ufs_at a full key instead of one relative to its parent. Call this before an inode moves or gets a
 * second name. ufs_at then points into `key`. */
int origin_pin(struct run *u, struct meta_inode *i, char key[META_ORIGIN_KEY_MAX]);

/* Is `ancestor` on the way from `below` (included) up to the root? 1 or 0. */
int is_above(struct run *u, uint64_t ancestor, const struct meta_inode *below);

/* --- attachments (meta_attachment.c) ----------------------------------------------------------------------------- */

/* Does the attachment refuse changes of content and names? A removed attachment does, while its tree is purged. */
static inline bool read_only(const struct run *u, uint32_t attachment)
{
    const struct registry_row *r = attachment ? registry_find(&u->m->attachments, attachment) : NULL;
    if (!attachment)
        return false;
    return !r || !r->now || (r->attachment.mode == ATTACHMENT_CACHE && !(r->attachment.flags & ATTACHMENT_WRITABLE));
}

static inline bool has_ufs(const struct run *u, uint32_t attachment)
{
    const struct registry_row *r = attachment ? registry_find(&u->m->attachments, attachment) : NULL;
    return r && r->now && r->attachment.mode != ATTACHMENT_SCRATCH;
}

/* Is the attachment in mode cache, where the store is authoritative? */
bool is_cached(const struct run *u, uint32_t attachment);
uint32_t attachment_prefetch_flags(const struct run *u, uint32_t attachment); /* LAYOUT_PREFETCH, LAYOUT_GATHER or 0 */
bool allows_prefetch(const struct run *u, uint32_t attachment);      /* may content be fetched speculatively? */
uint64_t max_staleness_ns(const struct run *u, uint32_t attachment); /* UINT64_MAX: metadata never goes stale */
/* Is the attachment in mode fs, where the namespace is authoritative? */
bool writes_back(const struct run *u, uint32_t attachment);
/* Is the attachment writable, so that meta_step.c lists whole directories? */
bool listed_whole(const struct run *u, uint32_t attachment);
/* Put the attachment's row. Reserve: META_ATTACHMENT_MAX. */
void put_attachment(struct run *u, const struct meta_attachment_row *row);
/* Mark the attachment as written to. put_reserve() includes its row. */
void attachment_written(struct run *u, uint32_t attachment);
/* Is the top directory of an attachment at or below this directory? 1 or 0. */
int is_above_attachment(struct run *u, uint64_t directory);

/* What drop_link() returns. */
enum {
    LINK_LEFT = 0,
    LINK_GONE = 1,
    LINK_ORPHAN = 2,
    LINK_NEVER = 3
}; /* LINK_NEVER: the inode is gone, and no worker has a block of it */

#define META_NLINK_MAX 0x7fffffffu

/* The mode after a change of content. A caller other than root clears the set-id bits of a file. */
uint32_t mode_after_write(const struct meta_caller *c, const struct meta_inode *i);
/* These two remove the xattr security.capability. Call read_capability() first, which returns 0 if it exists, or
 * -ENOENT. Then call put_no_capability() if it exists. */
int read_capability(struct run *u, const struct meta_inode *i);
void put_no_capability(struct run *u, struct meta_inode *i);

/* --- content ----------------------------------------------------------------------------------------------------- */

#define FILE_BYTES_MAX ((1ull << 63) - 1)
#define EXTENTS_OPEN   64u   /* extents in the response of an open */
#define EXTENTS_PAGE   1024u /* the most extents in any response */

static inline uint32_t block_shift_of(const struct meta_inode *i)
{
    return i->block_shift ? i->block_shift : META_BLOCK_SHIFT;
}
/* Returns the epoch for the file's next grant or truncation. Blocks get it as their version, so it exceeds base_version
 * and all earlier epochs. */
static inline uint64_t next_epoch(const struct run *u, const struct meta_inode *i)
{
    uint64_t newest = max(i->epoch, i->base_version);
    return max(newest, incarnation_base(u->m->incarnation)) + 1;
}

/* Bytes of a file that take space somewhere: what stat(2) calls blocks. */
static inline uint64_t content_allocated(const struct meta_inode *i)
{
    uint64_t inlined = i->flags & INODE_HAS_INLINE ? min(i->size, (uint64_t)INLINE_MAX) : 0;
    if (i->flags & INODE_COUNTED)
        return i->allocated + inlined;
    return i->flags & INODE_HAS_EXTENTS ? i->size : max(inlined, min(i->base_bytes, i->size));
}

/* Build the response to a retry of an executed request. u->result has the first result. */
int open_again(struct run *u, uint32_t flags);
int write_grant_again(struct run *u);
void write_commit_again(struct run *u);
