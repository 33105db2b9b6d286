/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside the namespace core: the state, and what its files offer one another. For users: meta.h.
 *
 * From the top down; "make circles" checks that no files call each other:
 *
 *      run/              the life of the namespace; requests are made, decoded, fetched and run
 *      op/meta_op.c      the table of operations           op/meta_op_*.c  what they do
 *      writeback/ledger/, rw/ and rounds/                  choose the next request to a store
 *      writeback/task/   the queue of write-back becomes tasks for workers
 *      step/             what operations share: names, content, quotas, the trash, provisional changes, checks of rows
 *      writeback/        the queue of changes for an attachment's store (writeback/writeback.h)
 *      access/           permissions, access control lists, and what a key may reach
 *      attachment/       what attachments allow, and their keys in stores
 *      meta_replica.c    replicas of written blocks
 *      batch/            rows are read through the layers, put into the open batch, and committed or undone
 *      lease/            who holds a lease, a catalog, a turn or an own directory, and hears of changes
 *      meta_usage.c      the sums of quotas                meta_record.c   committed records, in memory
 *      meta_rows.c       rows, delta
 *      table/            what is in memory: the tree, sessions, leases, attachments, the age of listings
 *      format/           rows and log entries as bytes
 *
 * An operation is one function (op/meta_op_*.c) that runs twice: dry, under the shared lock, on whatever thread has the
 * request, to find what is not in memory; then on the apply thread, for good. It first sees all it needs (read_*), checks, and
 * returns what is wrong; after `if (u->dry) return 0` it only puts (put_*), which cannot fail.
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

/* Counters of this incarnation begin above it. */
static inline uint64_t incarnation_base(uint32_t incarnation)
{
    return incarnation > 1 ? (incarnation - 1ull) * INCARNATION_STEP : 0;
}

struct totals {
    uint64_t inodes, directories, orphans, bytes;
};

/* A closed batch that is not committed; in one block with its rows and its payload. */
struct batch {
    struct list link; /* in meta.inflight, oldest first */
    struct meta_payload *payload;
    struct row *rows;
    uint32_t row_count;
    uint32_t rows_at; /* where the rows begin in the payload */
    uint32_t feature_level, incarnation;
    struct totals totals;
    uint64_t time_ns;
    uint64_t memory; /* of the block */
};

#define ROW_CHUNK   256u
#define VALUE_CHUNK (512u << 10)

/* The batch being filled. Its rows are in the overlay already; keys and values lie in chunks that are used again. */
struct open_batch {
    uint64_t number;
    uint32_t op_count, row_count, ops_n;
    uint64_t row_bytes; /* that the rows will take in the payload, about */
    struct buf ops;     /* encoded */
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

/* What the leader is doing about the trash: meta_trash.h. */
struct trash_state {
    bool kept;                             /* making room has passed over files that a silent session may have open */
    uint64_t now_ns;                       /* of the last tick */
    uint64_t next_ns, attachments_version; /* the next pass begins then, or when attachments have changed */
    uint32_t attachment;                   /* where the pass is; 0: none is under way */
    uint64_t from_ns;
    uint64_t wanted_bytes, blocks_from_ns; /* for a full cache; no older entry has blocks */
    uint64_t space_until_ns;               /* until then, workers may still be deleting what was released */
};

/* The bound on names: op/meta_op_forget.c. */
struct forgetting {
    struct used used;
    struct used shown;    /* directories that this leader has shown to a mount. Its period never ends */
    uint64_t shown_below; /* a mount may have got the ids below this one from an earlier leader */
    struct mounted mounted;
    uint64_t responded_ns; /* when all mounts last responded, or had no query */
    bool mounts_respond;   /* that was a moment ago. An older mount never responds */
    uint64_t names_max, period_began_ns;
    bool is_due;            /* the names have exceeded the bound, and are not yet well below it */
    uint64_t files;         /* forgotten since the start */
    uint16_t periods[4096]; /* by directory: the last one in which it lost a file */
};

struct block_range {
    uint64_t first, end;
};

/* Changes of one file that wait for its upload: writeback/writeback_hold.c. */
struct hold_wait {
    uint64_t inode, task_id; /* ticket 0: the upload has not begun */
    struct block_range wanted, copied;
    uint64_t since_ns, requested_ns; /* the first and the last question of a change; since_ns 0: none waits */
    uint64_t last_contact_ns, progress_ns, progress; /* of the worker */
};

#define HOLD_WAITS_MAX          1024
#define PAUSES_MAX              64
#define MOVES_MAX               64
#define PURGE_RING              1024
#define WRITEBACK_CHANGED_SLOTS 4096

/* Who has last changed what, by hash. Keys that share an entry only make a change wait that need not. */
#define LAST_CHANGES 4096u
struct last_change {
    uint64_t batch;
    uint64_t session; /* all uncommitted changes here are provisional ones of this session; 0: not so */
};

static inline uint64_t key_of_inode(uint64_t inode)
{
    return hash_u64(inode);
}

/* Of a directory: all that does not change with its names. */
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
    uint32_t overlay_rows_of[META_TABLE_COUNT]; /* rows in flight by table: most scans find none */
    struct meta_delta *delta, *immutable;
    uint64_t generation;  /* goes up when rows leave the sealed delta: what was read from the base before is stale */
    struct list inflight; /* struct batch */
    struct open_batch open;
    uint64_t batch_committed;
    struct totals now; /* executed, so with what is in flight */
    uint64_t time_ns;  /* the last given */
    struct meta_clock clock;
    uint64_t inherited_ns;   /* the last that earlier leaders gave */
    struct meta_state state; /* committed */
    bool has_root, root_committed;
    uint32_t incarnation, level; /* level: of features, as executed */

    uint64_t next_id, id_limit,
        id_requested; /* ids from next_id to id_limit are ours to give; asked for up to id_requested */
    struct session_table sessions;
    struct locks locks;
    struct registry attachments, workers, counter_rows;
    struct quotas quotas;
    _Atomic uint64_t cache_bytes; /* meta_set_cache_bytes() */
    uint64_t writeback_contact_ns,
        writeback_changed_ns[WRITEBACK_CHANGED_SLOTS]; /* the last report; see writeback_changed_at() */
    uint64_t writeback_removed_ns[WRITEBACK_CHANGED_SLOTS], writeback_removed_anywhere_ns; /* rounds_past.c */
    struct record_set records[RECORD_KINDS_MAX];
    struct fresh listed, looked_up; /* directories that were listed whole; names that were seen there */
    struct fresh guessed;           /* directories whose listing nobody had asked for; UINT64_MAX: nor any before */
    struct fresh took;              /* directories whose listing takes long, with its duration in place of a time */
    uint16_t forgettings[1024];     /* by directory: how often cv free --names has forgotten names */
    struct fresh markers;           /* how far in the queue a marker has found no older file: see rounds_order.c */
    uint32_t attachment_next, attachment_limit; /* the next attachment's id; as it is committed */

    bool leading, purge_allowed;
    bool space_first;       /* the cache has run short, so removed files no longer wait for silent sessions */
    uint64_t inherited_ids; /* earlier leaders gave out the ids below this */
    bool full;              /* meta_set_full() */
    uint32_t epoch;
    uint64_t purge_ring[PURGE_RING]; /* orphans that became purgeable */
    uint32_t purge_first, purge_count;
    bool purge_scan; /* orphans may be there that the ring has not */
    uint64_t purge_cursor;
    uint64_t purge_again_ns; /* meta_catalog.h keeps some orphans until then; 0: none */
    struct trash_state trash;
    struct forgetting forgetting;
    struct bookmarks bookmarks;

    struct buf fences; /* struct meta_fence: grants of sessions that ended, to be taken back */

    void (*effect)(void *arg, const struct meta_effect *e);
    void *effect_arg;
    void (*removed)(void *arg, const struct meta_request *q, const struct meta_removal *r);
    void *removed_arg;
    uint32_t (*place)(void *arg, uint64_t inode, uint32_t block, uint64_t near, uint32_t max, uint64_t *ret);
    bool (*checked)(void *arg, uint64_t worker); /* NULL: none has to */
    void *place_arg;
    struct meta_replicas replicas; /* all NULL: no repair */
    struct pause {
        uint64_t inode, until_ns;
        unsigned reasons;
    } pauses[PAUSES_MAX]; /* files whose writers get no turn: meta_pause.h */
    struct block_move {
        uint64_t inode, worker, session, requested_ns;
        uint64_t idle_epoch; /* the writer holds still while the file has this epoch */
        uint32_t block;
    } moves[MOVES_MAX]; /* blocks that leave a full worker: meta_move.h */
    struct hold_wait hold_waits[HOLD_WAITS_MAX];
    struct meta_lease_lock leases;
    uint64_t write_queue_positions;      /* given to writers that queue */
    _Atomic uint64_t no_claims_until_ns; /* a request waits for all own directories */
    uint64_t installed, prepare_again;

    struct {
        uint64_t since_ns, ids_from; /* the time and next_id of meta_await_replays() */
        uint64_t batch;              /* of the last provisional change */
    } replays;
    struct last_change last_changes[LAST_CHANGES];
};

/* May a session have this inode open, and not have told this leader? Only until silent sessions time out. */
static inline bool may_be_open_unreported(const struct meta *m, uint64_t inode)
{
    return m->leading && !m->purge_allowed && m->sessions.unreported && inode < m->inherited_ids;
}

static inline bool is_kept_for_silent(const struct meta *m, uint64_t inode)
{
    return may_be_open_unreported(m, inode) && !m->space_first;
}

/* A request being run. */
struct run {
    struct meta *m; /* changed by the apply thread only: not when dry, not by reads */
    struct meta_request *q;
    bool dry;
    uint64_t now_ns;             /* the leader's time of this operation */
    uint64_t first_id;           /* inodes from this id on are its own work */
    uint64_t made;               /* ids taken so far */
    uint32_t lease_reduction_ms; /* the response's lease is so much shorter: what it shows has to be asked for again */
    struct meta_slot_row result; /* for the slot: what a repetition is answered from */
    uint64_t called_root;        /* the own directory that it has last called back */
    uint64_t paused;             /* the file whose writers it has paused, to truncate it; 0: none */
    const struct rec_change *logged; /* the client has answered it already; NULL: no */

    /* meta_provisional.h */
    bool may_provide;                     /* its kind could be provisional. Then a new file is a newborn */
    bool provisional;                     /* and it is */
    uint64_t new_id;                      /* of the file that it makes; 0: the next one */
    const struct rec_provision *replayed; /* it was executed once, with these choices; NULL: no */
};

/* Its client has had the response, so nothing may refuse it for now only. Its handle may not be known yet. */
static inline bool was_acknowledged(const struct run *u)
{
    return u->logged || u->replayed;
}

/* The date of this operation. Waits and orders use now_ns, which may be ahead of it. */
static inline uint64_t date_of(const struct run *u)
{
    return u->now_ns - min(u->now_ns, u->m->clock.ahead_ns);
}

/* Staged files never had a name that users know. */
static inline void notify_removal(const struct run *u, const struct meta_inode *i, struct meta_removal r)
{
    r.directory = S_ISDIR(i->mode) ? i->id : 0;
    r.date_ns = date_of(u);
    if (u->m->removed && !(i->flags & INODE_STAGED))
        u->m->removed(u->m->removed_arg, u->q, &r);
}

/* The time since an inode got this date. One that lies ahead is from a clock that now_ns has gone on from. */
static inline uint64_t age_of(const struct run *u, int64_t date_ns)
{
    const uint64_t then_ns = (uint64_t)max(date_ns, (int64_t)0);
    const uint64_t now_ns = then_ns <= date_of(u) + u->m->clock.ahead_ns / 2 ? date_of(u) : u->now_ns;
    return now_ns - min(now_ns, then_ns);
}

/* The time that inodes get. */
static inline int64_t inode_time(const struct run *u)
{
    return (int64_t)(u->logged ? u->logged->time_ns : u->replayed ? u->replayed->time_ns : date_of(u));
}

static inline struct inode_times times_of(const struct meta_inode *i)
{
    return (struct inode_times){i->atime_ns, i->mtime_ns, i->ctime_ns};
}

/* --- seeing: through tree, overlay, delta, sealed, and what the request fetched. 0; -ENOENT: it does not exist;
 * -CV_NOT_PREPARED: noted in the request; -CV_BAD_FORMAT, -CV_FORMAT_TOO_NEW: a row of the base; -ENOMEM. All raise
 * q->depends to the batch of what they saw, also of an absence. --------------------------------------------------- */

int read_inode(struct run *u, uint64_t id, struct meta_inode *ret);
/* The row of the directory must have been seen: its batch is that of the last change of any of its names. */
int read_name(struct run *u, uint64_t parent, struct text name, struct meta_dentry *ret);
/* Any row; its value stays until the request is run again. */
int read_row(struct run *u, enum meta_table table, struct text key, struct text *ret);
void depend_on_batch(struct run *u, uint32_t batch);

/* Loops over many inodes release the memory of their texts. */
static inline uint32_t texts_mark(const struct run *u)
{
    return u->q->texts_used;
}
static inline void texts_release(struct run *u, uint32_t mark)
{
    u->q->texts_used = mark;
}

/* Note what is missing. Returns -CV_NOT_PREPARED, or -ENOMEM, -E2BIG. */
int need_row(struct run *u, enum meta_table table, struct text key);
int need_scan(struct run *u, enum meta_table table, struct text from, uint32_t prefix_n, uint32_t limit,
              bool keys_only);
struct meta_need *need_find(struct meta_request *q, bool scan, enum meta_table table, struct text key,
                            uint32_t prefix_n);
/* Forget what was fetched from a base that has moved on. */
void need_check(const struct meta *m, struct meta_request *q);

/* The row above the base: overlay, delta, sealed. NULL: the base decides. */
const struct row *layers_find(const struct meta *m, enum meta_table table, struct text key, uint32_t hash);

/* Rows of a table whose keys begin with a prefix, in order, from a key on, merged from all layers; removed ones left out.
 * page: rows asked of the base at a time. After -CV_NOT_PREPARED there is no use in going on. Always end with scan_fini. */
struct scan {
    struct run *u;
    enum meta_table table;
    bool keys_only;
    uint32_t prefix_n, page;
    uint8_t from[META_KEY_MAX + 1]; /* where the current page of the base begins */
    uint32_t from_n;
    const struct row **overlay;
    uint32_t overlay_count, overlay_at;
    struct order_cursor delta, immutable;
    uint32_t need;              /* the page of the base, + 1: an index, since needs move when one is added */
    uint32_t need_row, need_at; /* its next row */
};
int scan_init(struct scan *s, struct run *u, enum meta_table table, struct text from, uint32_t prefix_n, uint32_t page,
              bool keys_only);
/* The same of any table. Unless order_wants() it, the scan sees nothing of the deltas. */
int scan_init_any(struct scan *s, struct run *u, enum meta_table table, struct text from, uint32_t prefix_n,
                  uint32_t page, bool keys_only);
/* -ENODATA at the end. Key and value stay until the request is run again. */
int scan_next(struct scan *s, struct text *key, struct text *value);
void scan_fini(struct scan *s);

/* --- putting: rows of the open batch and the tree beside it. Reserve first, then they cannot fail. -------------- */

/* Errors: -ENOMEM; -CV_BUSY: too much is in flight. bytes: of keys and values. */
int put_reserve(struct run *u, uint32_t rows, uint64_t bytes);
/* For what has to follow rows that are put already. Without memory it stops the node. */
void put_reserve_surely(struct run *u, uint32_t rows, uint64_t bytes);
int put_reserve_ops(struct run *u, uint32_t ops); /* for more than four */
#define PUT_INODE_BYTES (META_INODE_MAX + 16)     /* to reserve for an inode row */
#define PUT_NAME_BYTES  (META_KEY_MAX + 16)
/* Of one that is at hand, the bytes beyond the fields of fixed size. */
static inline uint32_t inode_text_bytes(const struct meta_inode *i)
{
    return i->target.n + i->ufs_etag.n + i->ufs_version.n + i->ufs_at.n + i->writeback_name.n + i->acl.n +
           i->default_acl.n;
}
void put_inode(struct run *u, const struct meta_inode *i);
void put_inode_without_notice(struct run *u, const struct meta_inode *i); /* nothing that clients cache has changed */
void put_session(struct run *u, uint64_t id, const struct meta_session_row *row);
void put_no_inode(struct run *u, const struct meta_inode *i);
void put_name(struct run *u, uint64_t parent, struct text name, uint64_t child, uint8_t type); /* child 0: remove */
void put_row(struct run *u, enum meta_table table, struct text key, struct text value);
void put_no_row(struct run *u, enum meta_table table, struct text key);
/* The operation's own record. Each operation that puts rows tells one. */
void put_op(struct run *u, enum redo_kind kind, uint64_t inode, uint64_t other, uint64_t extra);

/* An id for something new. Check with ids_left() first (-CV_BUSY when there are none). */
int ids_left(struct run *u, uint32_t n);
uint64_t id_next(const struct run *u);
uint64_t id_take(struct run *u);
void put_grant(struct run *u);

/* Take what was put into the open batch out of it, and begin one of this number. Its rows stay in the overlay. */
void open_reset(struct meta *m, uint64_t number);
void open_fini(struct open_batch *o);

/* What put_reserve() adds for the calls of writeback/writeback.h: two inodes with six rows each, their directory with two, the counter row, and a row for
 * each of the nearest directories above. Each of the two may also enter a key into the index. */
#define WRITEBACK_DOUBT_ROWS 8u
#define WRITEBACK_INDEX_ROWS 9u
#define WRITEBACK_HOOK_ROWS  (18u + WRITEBACK_DOUBT_ROWS + 2 * WRITEBACK_INDEX_ROWS)
#define WRITEBACK_HOOK_BYTES (6656u + 2 * WRITEBACK_INDEX_ROWS * PUT_NAME_BYTES)

/* --- what a row means for what is always in memory: sessions, slots, grants, attachments, workers (meta_resident.c) --- */

/* What stands in the layers for the key of r, or nothing (top NULL): adjust what is always in memory. */
void row_now(struct meta *m, const struct row *r, const struct row *top);
void row_committed(struct meta *m, const struct row *r);
/* A row of the base, when the node starts. */
void row_loaded(struct meta *m, const struct row *r);
/* What slots remember without a row was the last leader's alone. */
void slots_forget_all(struct meta *m);
/* End the grants of h's session on h's inode. Each worker refuses writes under them after its next heartbeat. */
void grants_fence(struct meta *m, const struct handle *h);
/* An orphan nobody holds open any more. */
void purge_wanted(struct meta *m, uint64_t inode);

void batch_init(struct meta *m);
void batch_fini(struct meta *m);

/* --- leases and notices (meta_notice.c) ------------------------------------------------------------------------ */

void notice_shown(const struct run *u, const struct meta_inode *i); /* the response shows it, or names in it */
/* put_*() call these. Call notice_inode() yourself before you give a file another parent: its lease goes by the parent. */
void notice_inode(const struct run *u, const struct meta_inode *i);
void notice_name(const struct run *u, uint64_t directory, struct text name);
/* After put_name(): the name led to this inode before. */
void notice_name_removed(const struct run *u, uint64_t directory, struct text name, uint64_t inode);
/* The request has succeeded. If its response has no lease, get name leases, or set its lease_ms to 0. */
void notice_names_shown(const struct run *u);
void notice_all(const struct run *u);
void notice_repeated(const struct run *u); /* its first execution may still wait for holders */
void notice_write_lease(const struct run *u, uint64_t inode, uint64_t session, bool for_copy);
void notice_give_back(const struct run *u, uint64_t root, uint64_t session);
void notice_shown_by(const struct run *u, const struct meta_inode *i,
                     uint64_t session);                           /* it hears of changes from now on */
bool notice_others_know(const struct run *u, uint64_t directory); /* another session may have a lease on its names */
void notice_missed(const struct run *u, uint64_t session, uint32_t shown_ms); /* leases_missed() */
void notice_came_back(const struct run *u);  /* the caller has told this leader its handles */
bool notice_inheriting(const struct run *u); /* some holder of leases has not */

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

const struct meta_op *meta_op_find(uint16_t type);
const struct meta_op *meta_op_inner(enum meta_inner what);

/* --- access ----------------------------------------------------------------------------------------------------- */

enum { MAY_EXEC = 1, MAY_WRITE = 2, MAY_READ = 4 };
int may(const struct meta_caller *c, const struct meta_inode *i, int mask); /* -EACCES; -EPERM: immutable */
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
/* chattr +i or +a: nobody changes its names, owner, permissions or what it holds already. */
static inline bool is_protected(const struct meta_inode *i)
{
    return i->flags & (INODE_IMMUTABLE | INODE_APPEND);
}
static inline bool is_root(const struct meta_caller *c)
{
    return c->uid == 0;
}
/* Do modes, ACLs and owners not limit the caller? That gives no right to administer the cluster. */
static inline bool is_privileged(const struct meta_caller *c)
{
    return is_root(c) || (c->group_count && get_le32(c->groups) == GROUP_KERNEL_CHECKED);
}
/* May the caller remove or replace `victim` in `parent`? is_dir: it must be a directory, or must not be. -EACCES, -EPERM
 * (sticky), -ENOTDIR, -EISDIR: as Linux orders them. */
int may_delete(const struct meta_caller *c, const struct meta_inode *parent, const struct meta_inode *victim,
               bool is_dir);

/* --- small helpers of the operations ------------------------------------------------------------------------------ */

static inline struct text key_of(const uint8_t *key, uint32_t n)
{
    return (struct text){(const char *)key, n};
}

/* What a response about a name is good for. */
static inline uint32_t lease_ms(const struct run *u)
{
    return u->m->options.lease_ms - u->lease_reduction_ms;
}

/* --- origins (meta_origin.c) --------------------------------------------------------------------------------------- */
#define META_ORIGIN_KEY_MAX 4097
/* The key within its attachment. -ENOENT the attachment is gone; -ENODATA it is not from there; -ENAMETOOLONG. */
int origin_key(struct run *u, const struct meta_inode *i, char key[META_ORIGIN_KEY_MAX], struct text *ret);
/* Has its attachment a store whose objects have headers, and the feature level to use them? */
bool origin_is_bucket(const struct run *u, uint32_t attachment);
/* A read-only bucket whose directories have no attributes. Any key below a directory confirms it. */
bool origin_is_plain(const struct run *u, uint32_t attachment);
/* The stored record of a file or directory (attachment/object_record.h); empty if it has none, or one that has lapsed. */
int origin_record_read(struct run *u, const struct meta_inode *i, struct text *ret);
/* It will have another place here: ufs_at becomes its whole key (in `key`, which must stay). */
int origin_pin(struct run *u, struct meta_inode *i, char key[META_ORIGIN_KEY_MAX]);

/* Is `ancestor` on the way from `below` (included) up to the root? 1 or 0. */
int is_above(struct run *u, uint64_t ancestor, const struct meta_inode *below);

/* --- attachments (meta_attachment.c) ------------------------------------------------------------------------------ */

/* Takes no change of content or names. Also of an attachment that is gone: what was below it is on its way out. */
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

bool is_cached(const struct run *u, uint32_t attachment);            /* mode cache: what its store has counts */
bool allows_prefetch(const struct run *u, uint32_t attachment);      /* may content move that nobody has asked for? */
uint64_t max_staleness_ns(const struct run *u, uint32_t attachment); /* UINT64_MAX: its store is never asked again */
bool writes_back(const struct run *u, uint32_t attachment);          /* mode fs: what is here counts */
bool listed_whole(const struct run *u,
                  uint32_t attachment); /* names are made and removed here: meta_step.c lists first */
/* Its row. Reserve: META_ATTACHMENT_MAX. */
void put_attachment(struct run *u, const struct meta_attachment_row *row);
/* Something below it is written. put_reserve() counts with it. */
void attachment_written(struct run *u, uint32_t attachment);
/* Is it, or a directory below it, where an attachment begins? 1 or 0. */
int is_above_attachment(struct run *u, uint64_t directory);

/* What drop_link() returns. */
enum {
    LINK_LEFT = 0,
    LINK_GONE = 1,
    LINK_ORPHAN = 2,
    LINK_NEVER = 3
}; /* NEVER: gone, and no worker has a block of it */

#define META_NLINK_MAX 0x7fffffffu

/* Set-id bits and capabilities do not survive a change of content or owner by others than root: the mode after it. */
uint32_t mode_after_write(const struct meta_caller *c, const struct meta_inode *i);
/* Remove the xattr security.capability if there is one: see it first (0, -ENOENT, ...), then put. */
int read_capability(struct run *u, const struct meta_inode *i);
void put_no_capability(struct run *u, struct meta_inode *i);

/* --- content -------------------------------------------------------------------------------------------------------- */

#define FILE_BYTES_MAX ((1ull << 63) - 1)
#define EXTENTS_OPEN   64u   /* extents in the response of an open */
#define EXTENTS_PAGE   1024u /* most in any answer */

static inline uint32_t block_shift_of(const struct meta_inode *i)
{
    return i->block_shift ? i->block_shift : META_BLOCK_SHIFT;
}
/* The epoch of the next grant or cut: above all before, and above base_version, since it becomes a version. */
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

/* Answers of repetitions; u->result says what was done. */
int open_again(struct run *u, uint32_t flags);
int write_grant_again(struct run *u);
void write_commit_again(struct run *u);
