/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The namespace of a master, as a pure state machine: names, inodes, sessions, open handles. It does no I/O, reads no
 * clock and starts no thread; the daemon around it (master_*) brings requests, times, log positions and the base.
 *
 *          request --> meta_read (network thread)                        answer
 *                  --> meta_prepare (network thread) --> meta_execute (apply thread) ------> answer when committed
 *                            |  ^ rows not in memory          |
 *                            v  |                             v meta_batch_close
 *                         meta_fetch <---- base            payload --> journal --> meta_batch_committed
 *
 *      overlay   rows of batches not committed yet       (removals are rows too: tombstones)
 *      delta     committed rows, last value wins         meta_delta_rotate
 *      sealed    the delta being written to the base     meta_delta_written
 *      base      the metadata database: struct meta_base, exactly the state at its applied index
 *
 * Readers look through the layers from the top. Beside them stands the tree: nodes and names that have been used,
 * decoded enough to be fast; a pure cache of the layers under one memory budget, anything in it may leave at any time.
 *
 * The base is read only by meta_new() and meta_fetch(), never under a lock and never by the apply thread. What a request got
 * from the base it carries with it (struct meta_request); it stays valid until the next meta_delta_written().
 *
 * LOCKS. The daemon owns one reader-writer lock; each function below says what it needs:
 *      [R] held shared at least, any thread        [W] held exclusively (the apply thread, for a group of requests at a time)
 *      [-] none
 * Functions on one request are called by one thread at a time, whoever has the request.
 *
 * BATCHES are numbered upward from 1 by this process and are proposed and committed in that order; the number of one that
 * was undone is not used again. Every response,
 * also an error or "no such name", tells in request.depends the highest batch it rests on; 0: committed state only. The
 * daemon lets it go when the ack mode allows.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "base/text.h"
#include "meta/format/meta_format.h"
#include "meta/table/meta_leases.h"
#include "meta/meta_ops.h"
#include "meta/meta_sought.h"
#include "wire/access.h"
#include "wire/message.h"

struct meta;
struct redo_row; /* meta/format/meta_redo.h */

/* --- the base ------------------------------------------------------------------------------------------------- */

/* What the core asks of the metadata database. Any thread, concurrently. memory: answer from memory or say
 * -CV_NOT_PREPARED; otherwise it may block. Other errors pass through to whoever waits for the request. */
struct meta_base {
    void *context;
    /* Append the value of a row to *value. -ENOENT: there is none. */
    int (*get)(void *context, enum meta_family family, struct text key, bool memory, struct buf *value);
    /* Give each row whose key begins with prefix and is >= from, in bytewise order, until each() returns false.
     * from begins with prefix. */
    int (*scan)(void *context, enum meta_family family, struct text prefix, struct text from, bool memory,
                bool (*each)(void *arg, struct text key, struct text value), void *arg);
};

/* --- life ------------------------------------------------------------------------------------------------------ */

struct meta_options {
    uint64_t memory_bytes;    /* of the tree; 0: 1 GiB; at most 32 GiB */
    uint64_t trash_ms;        /* of new attachments in the modes fs and scratch; 0: they have no trash */
    uint32_t whole_dir_names; /* directories up to this are loaded whole; 0: 1000 */
    uint32_t id_grant;        /* ids asked for at a time; 0: 2^20 */
    uint32_t slots;           /* of a session that asks for none or more; 0: 64; at most META_SLOTS_MAX */
    uint32_t lease_ms;        /* given in answers; 0: 1000 */
    uint32_t session_ms;      /* silence after which the daemon ends a session */
    uint32_t level_max; /* feature level a new namespace begins with, and no later one is read; 0: META_FEATURE_LEVEL */
    uint32_t block_shift; /* of new files: blocks of 1 << block_shift bytes; 0: META_BLOCK_SHIFT; 12 to 30 */
    uint32_t replicas;    /* of written blocks, without meta_on_replicas(); 0: 1; at most META_REPLICAS_MAX */
    bool notes_birth;     /* a new namespace gets the record DEFAULT_KEY, if its level allows replicas */
    uint32_t fresh_slots; /* inodes whose last comparison with their store is remembered; 0: by memory_bytes */
    uint32_t
        first_handle; /* above it numbers of open handles begin: another one for each process, which may lead in the
                              term of the one before */
};

/* Build from the base: its state row, sessions, slots, grants; of the tree only the root. The base may be empty (no
 * state row): then log entries from the first on bring it to life, or META_OP_format does. Blocks in the base. [-]
 * Errors: -ENOMEM; -CV_BAD_FORMAT, -CV_FORMAT_TOO_NEW: a row of the base; errors of the base. */
int meta_new(const struct meta_options *o, const struct meta_base *base, struct meta **ret);
struct meta *meta_free(struct meta *m); /* nothing in flight, no sealed delta out. NULL is fine */

uint32_t meta_incarnation(const struct meta *m); /* as executed. [R] */
uint32_t meta_level(const struct meta *m);       /* the feature level, as executed. [R] */
uint32_t meta_acks(const struct meta *m);        /* bit 1 << enum attachment_ack of each attachment, as executed. [R] */
bool meta_is_formatted(const struct meta *m);    /* there is a root. [R] */
uint64_t meta_applied(const struct meta *m);     /* highest log index applied, in memory. [R] */

/* --- requests -------------------------------------------------------------------------------------------------- */

/* How an operation runs. */
enum meta_class {
    META_READ,    /* meta_read, on any thread */
    META_APPLIER, /* meta_prepare on any thread, meta_execute on the apply thread; may change rows or handles */
};

/* INNER(name): what the master asks of itself, all on the apply thread like the others (meta_request_inner). */
// clang-format off
#define META_INNER_OPS_(INNER)                                                                                         \
    INNER(format)      /* arg: incarnation. Make the root. -EEXIST: there is one */                                    \
    INNER(incarnation) /* arg: the cluster's, later than the state's: ids and epochs begin above what was given before */   \
    INNER(grant)       /* ask for more ids; happens by itself in other requests while half a grant is left */          \
    INNER(trash)       /* release entries of the trash that are old, or in the way: meta_trash_tick() */               \
    INNER(quota_walk)  /* give some names the quota of their directory: meta_quota.h */                                \
    INNER(end_session) /* arg: session. As session_close: it did not renew in time */                                  \
    INNER(silence)     /* record which sessions have stopped or resumed renewing: meta_silence_is_due() */             \
    INNER(import)      /* names of an under file system: meta_request_import() */                                      \
    INNER(sweep)       /* names it has no longer: meta_request_sweep() */                                              \
    INNER(worker)      /* put a worker's row: meta_request_worker(). Nothing happens when it says so already */        \
    INNER(fence)       /* rows of a session that ended get a new epoch */                                              \
    INNER(purge)       /* arg: an orphan; take away some of its rows or names, in the end itself. -EBUSY: it is open */
// clang-format on

enum meta_inner {
#define INNER(name) META_OP_##name,
    META_INNER_OPS_(INNER)
#undef INNER
};

/* Who asks. Filled from the message by meta_request_decode(); the daemon may change it then (root squash). */
struct meta_caller {
    uint64_t session;
    uint32_t uid, gid;
    const uint8_t *groups; /* group_count packed u32 */
    uint32_t group_count;
    uint32_t pid;
    struct text program; /* of pid, if a mount has named it */
    struct text id_map;  /* if it has ranges, groups has the client's ids */
};

#define META_REACHED_SLOTS 65536u

/* What the key of a request allows (meta_subtree.h). All zero: everything. Which messages it may send is the daemon's to check. */
struct meta_rights {
    uint64_t holder; /* wire/access.h */
    bool confined;   /* to the sessions and jobs of its holder */
    bool read_only;
    uint64_t subtree; /* a directory; 0: the whole namespace */
    enum auth_squash squash;
    uint32_t uid, gid;         /* what the squash makes of users */
    struct text id_map;        /* of SQUASH_UNMAPPED (wire/id_map.h); borrowed */
    _Atomic uint64_t *reached; /* META_REACHED_SLOTS words that all requests share; may be NULL */
};

void meta_caller_squash(struct meta_caller *c, const struct meta_rights *rights);
/* The same for the caller of a message of this type that was just decoded, and for the ids in it. Errors: -EINVAL the map lacks one. */
struct meta_request;
int meta_request_squash(struct meta_request *q, uint16_t type);

/* Does the session exist, and may a request with these rights use it? [R] */
bool meta_session_is_of(const struct meta *m, uint64_t session, const struct meta_rights *rights);
/* Has the key that a session was opened with been revoked? [R] */
bool meta_holder_is_revoked(const struct meta *m, uint64_t holder);

/* The message and the response of the request, one member per operation: q->message.lookup.name, q->response.lookup.attr. */
union meta_message {
    struct rec_op_head head;
#define OP(name, class, once) struct msg_##name name;
    META_OPS_(OP)
#undef OP
};
union meta_response {
    struct msg_lookup_response lookup;
    struct msg_walk_response walk;
    struct msg_parent_response parent;
    struct msg_readlink_response readlink;
    struct msg_readdir_response readdir;
    struct msg_catalog_page_response catalog_page;
    struct msg_catalog_renew_response catalog_renew;
    struct msg_compare_response compare;
    struct msg_forget_scan_response forget_scan;
    struct msg_forget_response forget;
    struct msg_held_directories_response held_directories;
    struct msg_object_response object;
    struct msg_fsck_scan_response fsck_scan;
    struct msg_getattr_response getattr;
    struct msg_statfs_response statfs; /* without a quota of bytes, the daemon fills in the totals of the cache */
    struct msg_getxattr_response getxattr;
    struct msg_listxattr_response listxattr;
    struct msg_mkdir_response mkdir;
    struct msg_mknod_response mknod;
    struct msg_symlink_response symlink;
    struct msg_link_response link;
    struct msg_unlink_response unlink;
    struct msg_publish_response publish;
    struct msg_unlink_same_response unlink_same;
    struct msg_remove_check_response remove_check;
    struct msg_object_list_response object_list;
    struct msg_writeback_strays_response writeback_strays;
    struct msg_rmdir_response rmdir;
    struct msg_remove_below_response remove_below;
    struct msg_rename_response rename;
    struct msg_setattr_response setattr;
    struct msg_create_response create;
    struct msg_open_response open;
    struct msg_lock_response lock;
    struct msg_locks_tell_response locks_tell;
    struct msg_locks_list_response locks_list;
    struct msg_trash_list_response trash_list;
    struct msg_trash_purge_response trash_purge;
    struct msg_trash_room_response trash_room;
    struct msg_quota_get_response quota_get;
    struct msg_quota_list_response quota_list;
    struct msg_quota_grow_response quota_grow;
    struct msg_layout_response layout;
    struct msg_write_grant_response write_grant;
    struct msg_write_commit_response write_commit;
    struct msg_write_turn_response write_turn;
    struct msg_grants_renew_response grants_renew;
    struct msg_changes_response changes;
    struct msg_replay_response replay;
    struct msg_writeback_take_response writeback_take;
    struct msg_writeback_report_response writeback_report;
    struct msg_writeback_wait_response writeback_wait;
    struct msg_writeback_room_response writeback_room;
    struct msg_writeback_status_response writeback_status;
    struct msg_writeback_list_response writeback_list;
    struct msg_origin_response origin;
    struct msg_siblings_response siblings;
    struct msg_capability_response capability; /* what it says of the key is the daemon's to fill in */
    struct msg_job_put_response job_put;
    struct msg_job_list_response job_list;
    struct msg_job_page_response job_page;
    struct msg_record_put_response record_put;
    struct msg_record_get_response record_get;
    struct msg_record_list_response record_list;
    struct msg_blocks_check_response blocks_check;
    struct msg_worker_duty_response worker_duty;
    struct msg_worker_blocks_response worker_blocks;
    struct msg_stop_check_response stop_check;
    struct msg_move_begin_response move_begin;
    struct msg_replica_stale_response replica_stale;
    struct msg_replica_list_response replica_list;
    struct msg_repair_scan_response repair_scan;
    struct msg_copy_begin_response copy_begin;
    struct msg_copy_end_response copy_end;
    struct msg_replica_accept_response replica_accept;
    struct msg_attachment_add_response attachment_add;       /* reason, error: the daemon's (preflight) */
    struct msg_attachment_remove_response attachment_remove; /* likewise */
    struct msg_attachment_update_response attachment_update; /* likewise */
    struct msg_sync_response sync;                           /* generation and early are the daemon's to fill in */
    struct msg_reassert_response reassert;
    struct msg_upgrade_response upgrade;
    struct msg_attachment_list_response attachment_list; /* with secrets: the daemon masks them, and says what failed */
    struct msg_session_open_response session_open;       /* timeout_ms and incarnation are the daemon's to fill in */
};

#define META_NEEDS_MAX 8192
#define META_HOLD_MS   500

#define META_LISTING_COUNTS 4096u

struct meta_changes; /* meta_changes.h */

/* What a request must know of an under file system before it can continue: whether the directory has this name; name empty:
 * all it has. key: the directory's, within the attachment's URI: empty or with a final '/'; valid until the request runs again.
 * name: as here, so perhaps escaped; it borrows from the message. */
struct meta_unlisted {
    uint64_t directory;
    uint32_t attachment;
    struct text key, name;
    uint64_t oldest_ns; /* a response will do that was asked for at this time, or later */
    bool known;         /* what is here is only old: it can be shown when the under file system does not answer */
    uint64_t serves_ns; /* how long the response serves later requests; 0: as long as oldest_ns is past */
    enum meta_sought sought;
    bool in_tree;          /* as in meta_expiring */
    struct text version;   /* of the object at key, as in MSG origin; valid as long as key */
    bool wants_listing;    /* it takes all names, unless they come too slowly: then `name` will do */
    bool guess_lacks_name; /* a fresh listing that nobody had asked for did not have it */
    struct text undated;   /* not empty: it takes no names, but the dates of these directories (undated_next()) */
    uint64_t question;     /* private: stands for the directory in meta_unlisted_requested() */
};

/* What the store has said of the object at unlisted.key, for MSG object_describe and object_tag. The daemon owns the texts. */
struct meta_described {
    struct text etag, record; /* no record: it has not been asked */
    uint64_t mtime_ns;
    uint32_t storage_class;
    const struct msg_object_list_response *page;        /* for MSG object_list; NULL: it has not been asked */
    const struct msg_writeback_strays_response *staged; /* the same for MSG writeback_strays, with the owned keys */
    /* Unless the caller is root: the directories that the page tells about, each before those below it. */
    const struct meta_page_directory {
        struct text path;        /* below the listed one, with a final '/' */
        uint32_t depth, name_at; /* 1 for a child of the listed one; where its name begins in path */
        uint32_t mode, uid, gid; /* of its marker; mode 0: it has none */
    } * directories;
    uint32_t directory_count;
};

/* A listing that a request has relied on, and that is in the last fifth of its max_staleness. */
struct meta_expiring {
    uint64_t directory; /* 0: none */
    uint64_t listed_ns, staleness_ns;
    uint64_t entries;
    bool in_tree; /* it mostly has files, and a flat listing of a tree around it could renew it */
};

/* The same for lookups that a client has answered from its catalog. */
struct meta_catalog_use {
    struct meta_expiring listing;
    uint32_t count;
};

/* A row, or a range of rows, that was not in memory. Private to the core. */
struct meta_need {
    uint8_t table;
    bool done, absent;                  /* asked of the base; a row: there is none */
    bool scan, keys_only, end;          /* a range; without values; nothing follows the rows fetched */
    uint16_t hash, next;                /* of the key; the need before it in its bucket, + 1 */
    uint16_t bucket;                    /* the newest need whose hash leads to this index, + 1: see need_bucket() */
    uint16_t key_n, prefix_n;           /* the key, or where a scan begins; its first bytes that all keys share */
    uint32_t limit, rows;               /* of a scan */
    uint32_t key_at, value_at, value_n; /* in the request's store; a scan's rows follow one another */
};

/* Rows of an inode made for a session that has ended: those with epochs from .. to. Private to the core. */
struct meta_fence {
    uint64_t inode, from, to;
};

/* One request on its way. The daemon keeps them in a pool, meta_request_init() once, meta_request_reset() between uses:
 * buffers stay. What the message was decoded from must stay in place as long as the request runs. */
struct meta_request {
    /* --- yours to read (caller: to change, before the first meta_prepare or meta_read) */
    uint16_t type;    /* MSG_* ; 0: an inner operation */
    uint8_t op_class; /* enum meta_class */
    /* Yours to set, to clock_ns(): what is shown of under file systems is what they had then, or not much earlier (the
     * attachment's max_staleness). 0: what is here, however old. */
    uint64_t as_of_ns;
    struct meta_caller caller;
    struct meta_rights rights; /* yours to set */
    bool one_user;             /* yours to set: its sender may speak for the caller only */
    uint64_t opened_session;   /* and the session that its connection has opened */
    uint32_t restarts;         /* and what that connection has said in MSG session_resume */
    bool quorum; /* yours to set: the cluster's ack mode waits for a majority. Only then is anything provisional */
    union meta_message message;
    int error;           /* the outcome: 0 or a negative code */
    uint64_t depends;    /* batch the response rests on; 0: committed */
    bool changed;        /* it put rows into batch `depends` (not: an error, a repetition, an open) */
    bool replayed;       /* the same (session, slot, sequence) was executed before: the response was built again */
    uint32_t attachment; /* that it was about, 0: none */
    uint8_t acks;        /* bit 1 << enum attachment_ack of each inode it was about */
    struct meta_described described;
    uint64_t to_list[8]; /* directories that write-back needs listed. The response does not wait for that */
    uint32_t to_list_count;
    uint64_t being_listed; /* yours to set: bit `inode % 64` for each of those whose listing still runs */
    /* Yours to set, for MSG forget and forget_scan: how many listings run, at directory % META_LISTING_COUNTS. NULL: none. */
    const _Atomic uint16_t *listings;
    uint32_t hold_ms;   /* the response says "nothing yet": hold it back so long, or until META_EFFECT_WRITEBACK */
    uint32_t prepares;  /* how often it went back to be prepared; for metrics */
    uint32_t rows_read; /* in all its runs; for metrics */
    bool skips_install; /* after meta_read(): its fetched rows are not worth meta_install() */
    struct meta_unlisted unlisted; /* after -CV_NOT_LISTED */
    struct meta_expiring expiring;
    struct buf catalog_uses; /* struct meta_catalog_use */
    const struct meta_changes
        *changes; /* yours to set, of MSG compare: what the listing that was asked for has found */
    union meta_response response;
    struct rec_provision
        provision; /* with a number, the response need not wait for `depends`. `done` holds when that is committed */
    struct lease_barrier barrier; /* its response waits for leases_settled() */

    /* --- the core's */
    const struct meta_op *op;
    uint64_t arg;                         /* of an inner operation */
    const struct meta_worker_row *worker; /* of META_OP_worker */
    struct meta_import *import;           /* of META_OP_import and META_OP_sweep */
    struct meta_fence fence;              /* of META_OP_fence */
    struct buf requested; /* u64 each: hashes of the names that were asked for (meta_unlisted_requested) */
    uint64_t generation;  /* of the base, that the fetched rows belong to */
    struct meta_need *needs;
    uint32_t need_count, need_capacity;
    struct buf store; /* keys and values of needs */
    struct buf data;  /* bytes the response points to */
    uint8_t *texts;   /* texts of inode rows while they are worked on */
    uint32_t texts_used;
};

void meta_request_init(struct meta_request *q);
void meta_request_reset(struct meta_request *q);
void meta_request_fini(struct meta_request *q);

/* Decode the body of a message of META_OPS_. [-] Errors: -CV_UNKNOWN_MESSAGE not one of ours; -CV_BAD_MESSAGE. */
int meta_request_decode(struct meta_request *q, uint16_t type, const void *body, size_t n);

/* Make an inner request. [-] */
void meta_request_inner(struct meta_request *q, enum meta_inner what, uint64_t arg);
bool meta_request_is_purge(const struct meta_request *q);

/* Make the inner request that puts a worker's row. The row stays in place as long as the request runs. Errors in q->error:
 * -EINVAL a text is too long; -ENOSPC. [-] */
void meta_request_worker(struct meta_request *q, const struct meta_worker_row *row);

/* --- names of under file systems
 *
 * A directory below an attachment with an under file system is listed completely, or partly, or not at all. What is not found in
 * one of the last two kinds makes meta_read(), meta_prepare() and meta_execute() return -CV_NOT_LISTED, with q->unlisted
 * saying what to ask. So does what was last compared with the under file system longer ago than the attachment allows
 * (q->as_of_ns). The daemon asks, takes the response in (META_OP_import), calls meta_unlisted_requested(), and runs the request
 * again from meta_read() or meta_prepare() on. When the under file system cannot be asked, it shows what is here if that is
 * only old (unlisted.known; as_of_ns = 0), and otherwise answers the request with the reason.
 * Attachments that take changes are listed whole, never asked for one name: what was removed here may still be there. */

/* q->unlisted was asked for: what is here now is the response, until meta_request_reset(). [-] */
void meta_unlisted_requested(struct meta_request *q);

#define META_IMPORT_NAMES 1000u

struct directory_date;

struct meta_import_name {
    struct text name;
    struct text key;    /* what it is called there, within the key of its directory; empty: the same */
    struct text target; /* of a symlink; else empty */
    struct text etag;
    struct text version; /* only in the listings of a freeze */
    bool gone;           /* there is no such name (any more): nothing else is set */
    bool directory;
    bool unchecked;          /* nobody has asked whether a directory has this name too */
    uint32_t mode, uid, gid; /* permissions and owner; mode 0: 0644, directories 0755, owner of the directory */
    uint64_t size, mtime_ns;
    uint64_t time_ns;       /* shown as the time of its content; 0: mtime_ns */
    struct text xattrs;     /* base/xattr_list.h */
    uint32_t storage_class; /* object_class_number() */
};

/* A part of a listing. Stays in place as long as the request runs. */
struct meta_import {
    uint64_t directory;
    uint64_t
        requested_ns; /* when the under file system was asked for these names, or, with complete, for the first of all */

    const struct meta_import_name *names; /* import */
    uint32_t count;                       /* at most META_IMPORT_NAMES; names that cannot be stored are skipped */
    bool complete;                        /* with these, all its names are here: `total`, which the listing had */
    uint64_t total;
    uint64_t took_ns; /* with complete: how long the listing took; 0: not known */
    const struct directory_date
        *date;         /* with complete, and in the sweep after it: what the listing has shown; may be NULL */
    struct text dated; /* not empty: an array of struct dated_directory, and nothing else is imported */

    /* sweep: names after `after` (after_n 0: from the start). Did the listing have this one? Quick, and it may be called
     * more than once for a name, under the lock, on any thread. */
    uint8_t after_n, after[META_NAME_MAX];
    bool (*listed)(void *arg, struct text name);
    void *arg;

    /* Names that are otherwise here are noted in changes (NULL: nobody wants to know); with compare_only nothing else happens to them. */
    struct meta_changes *changes;
    bool compare_only;
    bool guess;   /* nobody has asked for this listing */
    bool forgets; /* sweep: the store still has the names. Directories and open files stay */

    struct buf *
        vacated; /* gets the inodes of directories that stay for mounts, which the caller then sweeps. NULL: none stays */

    uint32_t created, replaced, removed; /* results */
    bool more_here;                      /* with complete: names are here that the listing did not have: sweep */
    uint32_t unsaved, skipped;           /* names left alone because they were changed here; names that are no good */
    bool end; /* sweep: there are no names after `next`; otherwise copy that to `after` and continue */
    uint8_t next_n, next[META_NAME_MAX];
};

/* Make the inner requests: take names over; remove names the listing did not have, up to META_IMPORT_NAMES looked at. A
 * whole listing is: imports of its pages, the last with complete (it may have no names), then sweeps if more_here says so. A
 * single look-up is an import of one name. q->error: -ESTALE the directory or its attachment is gone; -ENOTDIR; -EINVAL. [-] */
void meta_request_import(struct meta_request *q, struct meta_import *what);
void meta_request_sweep(struct meta_request *q, struct meta_import *what);

/* --- own directories (meta_delegation.h)
 *
 * A request that meets a directory which a mount has as its own makes meta_read(), meta_prepare() and meta_execute() call that mount
 * and return -CV_OWNED. The daemon runs it again a moment later. */

enum meta_owner {
    META_DELEGATIONS_NONE, /* or it uses locks, whose timeout counts */
    META_DELEGATIONS_HELD,
    META_DELEGATIONS_RECALLED,
};
enum meta_owner meta_session_delegations(const struct meta *m, uint64_t session); /* [R] */

/* --- running --- */

/* Run a META_READ request. [R] Returns 0: done, q->error and the response are set; -CV_NOT_PREPARED: leave the lock,
 * meta_fetch(), and call again; -CV_NOT_LISTED: see above. Never blocks.
 * An open that needs a handle becomes a META_APPLIER request, and 0 then means what it means for meta_prepare(). */
int meta_read(const struct meta *m, struct meta_request *q);

/* Find out what a META_APPLIER request needs that is not in memory. [R] Returns 0: give it to the apply thread;
 * -CV_NOT_PREPARED: leave the lock, meta_fetch(), and call again; -CV_NOT_LISTED: see above. Never blocks. */
int meta_prepare(const struct meta *m, struct meta_request *q);

/* Only check that what the request names lies within its rights. [R] Returns 0; -CV_NOT_PREPARED as above; -CV_OUTSIDE_SUBTREE. */
int meta_check_subtree(const struct meta *m, struct meta_request *q);

/* Get the missing rows from the base into the request. [-] With memory only what the base has at hand: -CV_NOT_PREPARED
 * says that the rest needs a thread that may block. 0: all there, call meta_read or meta_prepare again. Errors: of the
 * base; give up the request. */
int meta_fetch(const struct meta_base *base, struct meta_request *q, bool memory);

/* Put what the request fetched into the tree, for those who ask next. [W] Worth calling after a read that had to fetch
 * (meta_execute does it by itself); may come after the response left. */
void meta_install(struct meta *m, struct meta_request *q);

/* Run a META_APPLIER request. [W] wall_ns: the wall clock. Returns
 *   0                  done: q->error, q->response, q->depends, q->changed are set
 *   -CV_NOT_PREPARED   something it needs left memory meanwhile: back to meta_prepare
 *   -CV_NOT_LISTED     see above
 *   -CV_BUSY           no granted id is left, or a limit on what is in flight: again after the next commit */
int meta_execute(struct meta *m, struct meta_request *q, uint64_t wall_ns);

/* Append the body of the response message to b (nothing when the operation has none or failed; only a look-up says for how long
 * there is no such name). [-] After meta_execute
 * or meta_read, outside of the lock. Errors: -ENOMEM, -CV_FRAME_TOO_BIG. */
int meta_response_encode(const struct meta_request *q, struct buf *b);

/* --- leading --------------------------------------------------------------------------------------------------- */

/* We lead from now on: ids start above the highest committed grant; epoch (the term) becomes part of open handles. All
 * entries of earlier terms are applied. Nothing is purged before meta_allow_purge(). [W] */
void meta_lead(struct meta *m, uint32_t epoch);

/* No room: what adds to the namespace answers -ENOSPC from now on (retries of what was done get its response); what removes or
 * finishes something is taken. [W] */
void meta_set_full(struct meta *m, bool full);

/* The time that meta_execute() and the ticks get never goes back. This says how far to believe it. All zero: it is the date. */
struct meta_clock {
    uint64_t ahead_ns; /* of the date: a leader's clock was once ahead. Inodes get the date */
    uint64_t doubt_ns; /* so much of the time up to before_ns may not have passed. The trash waits for it again */
    uint64_t before_ns;
};
void meta_set_clock(struct meta *m, struct meta_clock clock); /* [W] */
uint64_t meta_time_ns(const struct meta *m);                  /* of the last change. [R] */

/* The capacity of all workers: writers wait before unsaved data fills it. [-] */
void meta_set_cache_bytes(struct meta *m, uint64_t bytes);

/* The re-assertion period is over: orphans nobody holds open may be purged from now on. [W] */
void meta_allow_purge(struct meta *m);

/* Has every session of before told us its handles (MSG reassert)? Then that period is over. [R] */
bool meta_all_reported(const struct meta *m);
/* All sessions that live have had time to name their open files. If the cache is short of room, removed files go without waiting for the
 * others. Those get ESTALE for such a file if they come back. [W] */
void meta_trash_stop_waiting(struct meta *m);
/* The same of one session; also true when the leader has stopped waiting. [R] */
bool meta_session_has_reported(const struct meta *m, uint64_t session);

/* A client of the leader before us still holds this handle (flags: as it was opened): what MSG reassert does for each of
 * its handles. Whether the inode exists is not checked. [W] Errors: -CV_SESSION_ENDED; -EEXIST: the handle is known; -ENFILE;
 * -ENOMEM. */
int meta_reassert(struct meta *m, uint64_t session, uint64_t inode, uint64_t handle, uint32_t flags);

/* wake() is called, under the exclusive lock, when a request of the session that waits for a file lock should try again. [W] */
void meta_on_lock_wake(struct meta *m, void (*wake)(void *arg, uint64_t session, uint64_t waiter_id), void *arg);
/* Append the tickets of such requests, and move *seen: see MSG locks_wait. [R] Errors: -ENOMEM. */
int meta_locks_woken(const struct meta *m, uint64_t session, uint64_t *seen, struct buf *waiter_ids);
uint64_t meta_locks_question(const struct meta *m, uint64_t session); /* the last one to it; 0: none */

/* Call it every second while leading. It lets meta_next_inner() expire the trash, and free wanted_bytes of the cache from it. [W] */
void meta_trash_tick(struct meta *m, uint64_t wall_ns, uint64_t wanted_bytes);

/* Likewise. It lets meta_next_inner() purge the files that were kept for the readers of catalogs. [W] */
void meta_catalog_tick(struct meta *m, uint64_t wall_ns);

/* Likewise. Above names_max, the leader forgets imported files that nobody has used for period_ns. now_ns: as as_of_ns. [W] */
void meta_forget_tick(struct meta *m, uint64_t now_ns, uint64_t names_max, uint64_t period_ns);
/* Should a worker send MSG forget_scan? [R] */
bool meta_forget_is_due(const struct meta *m);
/* For held_stamp of MSG session_renew_response. [R] */
uint64_t meta_forget_held_stamp(const struct meta *m);

/* We lead no longer: forget open handles and ids. Batches not committed stay until committed or undone. [W] */
void meta_follow(struct meta *m);

/* Give the next inner request worth running (more ids; grants of an ended session; an orphan to purge), if there is one. [W] Call it when the apply thread
 * has nothing else to do, and after commits; run it like any other request. */
bool meta_next_inner(struct meta *m, struct meta_request *q);

/* --- batches --------------------------------------------------------------------------------------------------- */

/* The payload of a batch. Counted, because delta rows point into it. */
struct meta_payload {
    uint64_t batch; /* its number */
    uint32_t op_count;
    uint32_t n;          /* bytes */
    uint32_t references; /* any thread, atomic */
    void *block;         /* the core's */
    uint8_t bytes[];
};
void meta_payload_ref(struct meta_payload *p);   /* any thread */
void meta_payload_unref(struct meta_payload *p); /* any thread. NULL is fine */

/* What is in the batch that is being filled: 0 operations: none is. [R] */
struct meta_open_batch {
    uint64_t number;          /* the next to close */
    uint32_t op_count, bytes; /* bytes: about what its payload will have */
};
struct meta_open_batch meta_batch_now(const struct meta *m);

/* Provisional changes may have been lost: after meta_lead(), and after a leader has undone batches that had some. Their sessions have to
 * replay them, and others wait for that, for a lease at most. now_ns: as as_of_ns. [W] */
void meta_await_replays(struct meta *m, uint64_t now_ns);
bool meta_undoes_provisional(const struct meta *m, uint64_t from); /* from: as for meta_batch_undo() */

/* Close the batch and give its payload to propose, with a reference of the caller's. NULL: nothing changed since the last
 * one. [W] */
struct meta_payload *meta_batch_close(struct meta *m);

/* Our batches up to and including `upto` are committed; index: log index of that one. Rows move to the delta, effects are
 * told. Also for batches of a time when we led, which still made it. [W] */
void meta_batch_committed(struct meta *m, uint64_t upto, uint64_t index);

/* Batches from `from` on will not be committed (the log was cut, or we were told so): take them back, the open one too.
 * [W] */
void meta_batch_undo(struct meta *m, uint64_t from);

uint64_t meta_batch_last_committed(const struct meta *m); /* [R] */

/* Side effects that committing released: told, not done. */
enum meta_effect_kind {
    META_EFFECT_PURGED = 1, /* inode is gone for good. a 1: workers may have blocks of it, to be deleted; 0: none has */
    META_EFFECT_TRUNCATED,  /* a: new size; epoch: what follows it, of older epochs, may be deleted; 0: never written */
    META_EFFECT_ORPHANED,   /* inode lost its last name */
    META_EFFECT_SAVED,      /* the store has its written blocks; a: its new base_version */
    META_EFFECT_WRITEBACK,  /* write-back has work, or has finished some */
    META_EFFECT_FENCED,     /* workers are to refuse writes under the epochs from a to epoch */
    META_EFFECT_SESSION_OPENED,
    META_EFFECT_SESSION_CLOSED, /* session */
    META_EFFECT_ATTACHMENTS,    /* one came or went: inode; its id in a */
    META_EFFECT_WORKERS,        /* a worker's row changed: inode is its id, a its enum worker_duty */
};
struct meta_effect {
    enum meta_effect_kind kind;
    uint64_t inode, session, a, epoch;
};
/* Called within meta_batch_committed() for each, in order. NULL: not interested. [W] */
void meta_on_effect(struct meta *m, void (*effect)(void *arg, const struct meta_effect *e), void *arg);

/* A name has gone. Nobody has asked to remove an IMPLIED directory. */
struct meta_removal {
    enum meta_removal_kind { META_REMOVED, META_RENAMED, META_REPLACED, META_IMPLIED } kind;
    uint64_t parent, new_parent; /* new_parent 0: it has no new name */
    struct text name, new_name;
    uint64_t directory; /* its inode, if it is one */
    uint64_t date_ns;
};
/* Called within meta_execute(), so the removal may still be undone. NULL: not interested. [W] */
void meta_on_removal(struct meta *m,
                     void (*removed)(void *arg, const struct meta_request *q, const struct meta_removal *r), void *arg);

/* Who keeps new blocks: place() gives up to max worker ids for a block, best first, and returns how many (0: nobody takes
 * data: the grant fails with -CV_NO_SPACE). near: the worker beside the writer, 0: none. It is called within
 * meta_execute() of a write_grant, so it may not block; Without
 * this nothing can be written. [W] */
void meta_on_place(struct meta *m,
                   uint32_t (*place)(void *arg, uint64_t inode, uint32_t block, uint64_t near, uint32_t max,
                                     uint64_t *ret),
                   void *arg);
/* In a later incarnation: whether a worker has asked about all it holds since that began (blocks_check). A block written
 * before is granted anew only then: until then -CV_NO_SPACE. Worker 0 stands for all that are up.
 * Called as place() is, with its argument. [W] */
void meta_on_checked(struct meta *m, bool (*checked)(void *arg, uint64_t worker));

/* What the daemon knows of workers, for further replicas and their repair (meta_replica.h). These run on any thread under the
 * lock, shared or not, and may not block. */
enum meta_worker_state {
    META_WORKER_IN = 1,
    META_WORKER_UP = 2,
    META_WORKER_DRAINS = 4,
    META_WORKER_REPAIRS = 8, /* it is up, and runs copies */
    META_WORKER_FAILED = 16, /* it runs without a working disk, and may still serve some reads */
};
struct meta_spread {
    uint64_t inode;
    uint32_t block;
    uint64_t workers[META_REPLICAS_MAX]; /* those that it has; more are appended */
    uint32_t count, wanted;
    const uint64_t *preferred; /* taken first, if they fit */
    uint32_t preferred_count;
    const uint64_t *avoid;
    uint32_t avoid_count;
    bool needs_no_space; /* it chooses among replicas that exist */
};
struct meta_replicas {
    uint32_t (*wanted)(void *arg); /* where no attachment says */
    uint32_t (*hosts)(void *arg);  /* with a worker that is in and does not drain */
    unsigned (*state)(void *arg, uint64_t worker);
    void (*spread)(void *arg, struct meta_spread *s); /* add workers that take data, each on another host */
    void (*noted)(void *arg, uint64_t inode);         /* a block of it needs repair */
    void *arg;
};
void meta_on_replicas(struct meta *m, const struct meta_replicas *r); /* [W] */

/* The table of leases. Readers on several threads change it, so the daemon keeps it under a lock of its own. lock() also says the
 * time. Without it nobody gets a lease or a notice. [W] */
struct meta_lease_lock {
    struct leases *(*lock)(void *arg, uint64_t *ret_now_ns);
    void (*unlock)(void *arg);
    void *arg;
};
void meta_on_leases(struct meta *m, const struct meta_lease_lock *lock);

/* --- following and replay ------------------------------------------------------------------------------------------ */

/* Apply a committed batch that is not ours; nothing of ours may be in flight. No effects are told. Takes no reference of
 * the caller's: the bytes are copied. [W]
 * Errors: -CV_BAD_FORMAT, -CV_FORMAT_TOO_NEW: nothing was applied; stop the node. -ENOMEM. */
int meta_apply(struct meta *m, struct text payload, uint64_t index);

/* The log has an entry at index that is not a batch (a leader's no-op, a configuration). [W] */
void meta_skip(struct meta *m, uint64_t index);

/* --- writing the delta to the base ------------------------------------------------------------------------------- */

struct meta_delta;

/* How much is waiting to be written: seal at 64 MiB, 200,000 operations or 10 s. [R] */
struct meta_delta_load {
    uint64_t rows, operations, bytes; /* bytes: memory held by rows and payloads */
    uint64_t from_applied;            /* log index the base (or the sealed delta) ends at */
    bool has_immutable;               /* one is being written: no other can be sealed */
};
struct meta_delta_load meta_delta_load(const struct meta *m);

/* Take the committed rows so far out for writing, with the state row that belongs to them. NULL: there are none, or one
 * is out already. [W] */
struct meta_delta *meta_delta_rotate(struct meta *m);

/* Sort the rows, then give them in order of (family, key), all of one family together; each key once. One thread,
 * beside everything else. [-] Errors of _sort: -ENOMEM (try again). _next: false at the end; rewind to start over. */
int meta_delta_sort(struct meta_delta *d);
void meta_delta_rewind(struct meta_delta *d);
bool meta_delta_next(struct meta_delta *d, struct redo_row *ret);
uint64_t meta_delta_applied(const struct meta_delta *d); /* log index the rows lead to */

/* They are in the base (flushed or not): readers find them there from now on. [W], then meta_delta_free [-]. */
void meta_delta_written(struct meta *m, struct meta_delta *d);
struct meta_delta *meta_delta_free(struct meta_delta *d);

/* --- attachments and workers -------------------------------------------------------------------------------------- */

/* Always in memory; as committed, on any node. A row's texts are valid as long as the lock is held. [R] Versions count
 * committed changes since this node started. */
bool meta_attachment_find(const struct meta *m, uint32_t attachment, struct meta_attachment_row *ret);
/* Its freeze, as it is listed. The digest borrows from the row. */
struct rec_freeze meta_freeze_of(const struct meta_attachment_row *row);

/* An attachment's parameters with these changes (see attachment_update in messages_meta.def); no state. Texts go into texts.
 * Errors: -ENOMEM. */
int meta_params_merge(const struct meta_attachment_row *row, const struct wire_list *changes, struct buf *texts,
                      struct wire_list *ret);
void meta_attachments(const struct meta *m, bool (*each)(void *arg, const struct meta_attachment_row *row), void *arg);
uint64_t meta_attachments_version(const struct meta *m);
void meta_workers(const struct meta *m, bool (*each)(void *arg, const struct meta_worker_row *row), void *arg);
uint64_t meta_workers_version(const struct meta *m);
/* Its enum worker_duty, as executed. An unknown worker serves. [R] */
uint8_t meta_worker_duty(const struct meta *m, uint64_t worker);

/* --- state and figures --------------------------------------------------------------------------------------------- */

struct meta_stats {
    struct meta_state state;   /* applied, digest, totals, of committed and executed state */
    uint32_t level, level_max; /* of features: committed; that we take part in */
    uint64_t sessions, handles;
    uint64_t tree_bytes, tree_budget, nodes, resident_directories, dentries;
    uint64_t overlay_rows, delta_rows, delta_bytes;
    uint64_t evicted, installed, prepare_again; /* since start */
    uint64_t batch_last, batch_committed;
    uint64_t forgotten; /* files, because of the bound on names; since start */
};
void meta_stats(const struct meta *m, struct meta_stats *ret); /* [R] */

/* The digest of the row stream up to the applied index: equal on every node with the same applied. [R] */
uint64_t meta_digest(const struct meta *m);

/* Sessions there are, e.g. for expiry: call each() until it returns false. [R] */
void meta_sessions(const struct meta *m,
                   bool (*each)(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles),
                   void *arg);
bool meta_session_find(const struct meta *m, uint64_t session, struct meta_session_row *ret); /* [R] */
/* Sessions that do not renew their leases (op/meta_op_silence.c). [R] */
bool meta_silence_is_due(const struct meta *m);
bool meta_session_is_silent(const struct meta *m, uint64_t session); /* then a renewal must wait */
/* We begin to lead: the table waits for each session that may hold a lease. */
void meta_inherit_leases(const struct meta *m, struct leases *t);
/* Not one that never was, nor one whose end is committed: an end that may still be taken back is none. [R] */
bool meta_session_exists(const struct meta *m, uint64_t session);
