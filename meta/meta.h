/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The namespace of a master, as a pure state machine: names, inodes, sessions and open handles. It does no I/O, reads
 * no clock and starts no thread. The daemon (master/) supplies requests, times, log positions and the database.
 *
 *     request --> meta_read (network thread)                                         response
 *             --> meta_prepare (network thread) --> meta_execute (apply thread) ---> response when committed
 *                    |  ^ rows not in memory           |
 *                    v  |                              v  meta_batch_close
 *                 meta_fetch <---- base             payload --> journal --> meta_batch_committed
 *
 *     overlay     rows of uncommitted batches (a removal is a row too: a tombstone)
 *     delta       committed rows, the last value wins                      meta_delta_rotate
 *     immutable   the previous delta, while it is written to the base      meta_delta_written
 *     base        the metadata database (struct meta_base): exactly the state at its applied index
 *
 * A read searches these layers from the top. The *tree* caches the inodes and names that were used, partly decoded and
 * within one memory budget. It may evict any of them at any time.
 *
 * Only meta_new() and meta_fetch() read the base, never under a lock and never on the apply thread. A request keeps the
 * rows that it has fetched (struct meta_request). They stay valid until the next meta_delta_written().
 *
 * LOCKS. The daemon owns one reader-writer lock. Each function below says how the caller must hold it:
 *     [R]  at least shared, any thread       [W]  exclusively (the apply thread, for a group of requests at a time)
 *     [-]  not at all
 * Only one thread at a time may call functions on a given request.
 *
 * BATCHES are numbered upward from 1 by this process, and are proposed and committed in that order. The number of an
 * undone batch is not reused. request.depends is the highest batch that a response depends on, even if the response is
 * an error or "no such name". 0 means committed state only. The daemon sends the response when the ack mode allows.
 *
 * "As executed" means that a value includes uncommitted batches.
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

/* The interface of the metadata database. Any thread may call it, concurrently. With `memory`, a call reads only from
 * memory or returns -CV_NOT_PREPARED; without, it may block. Other errors fail the request. */
struct meta_base {
    void *context;
    /* Appends the value of a row to *value. Returns -ENOENT if the row does not exist. */
    int (*get)(void *context, enum meta_family family, struct text key, bool memory, struct buf *value);
    /* Call each() for the rows whose key begins with prefix and is >= from, in bytewise order, until it returns false.
     * from begins with prefix. */
    int (*scan)(void *context, enum meta_family family, struct text prefix, struct text from, bool memory,
                bool (*each)(void *arg, struct text key, struct text value), void *arg);
};

/* --- creating and freeing ---------------------------------------------------------------------------------------- */

struct meta_options {
    uint64_t memory_bytes; /* the memory budget of the tree; 0: 1 GiB; at most 32 GiB */
    /* How long new attachments in the modes fs and scratch keep removed files. 0: they have no trash. */
    uint64_t trash_ms;
    uint32_t whole_dir_names; /* directories with at most this many names are loaded whole; 0: 1000 */
    uint32_t id_grant;        /* ids to reserve at a time; 0: 2^20 */
    uint32_t slots;           /* the default and maximum number of a session's slots; 0: 64; at most META_SLOTS_MAX */
    uint32_t lease_ms;        /* the length of the leases in responses; 0: 1000 */
    uint32_t session_ms;      /* silence after which the daemon ends a session */
    uint32_t level_max; /* The feature level of a new namespace, and the highest that we read. 0: META_FEATURE_LEVEL. */
    uint32_t block_shift; /* new files have blocks of 1 << block_shift bytes; 0: META_BLOCK_SHIFT; 12 to 30 */
    /* The replicas of a written block, unless meta_on_replicas() decides. 0: 1; at most META_REPLICAS_MAX. */
    uint32_t replicas;
    bool notes_birth; /* a new namespace records that it began with replicas (DEFAULT_KEY), if its level allows them */
    /* The number of inodes whose last comparison with their store is remembered. 0: memory_bytes decides. */
    uint32_t fresh_slots;
    /* Handle numbers begin above this one. Each process needs a different one, since two may lead in one term. */
    uint32_t first_handle;
};

/* Load the state row, sessions, slots, id grants and the root from the base. An empty base has no state row. Log
 * entries from the first on, or META_OP_format, then create the namespace. Blocks while it reads the base. [-]
 * Errors: -ENOMEM; -CV_BAD_FORMAT, -CV_FORMAT_TOO_NEW for a row of the base; errors of the base. */
int meta_new(const struct meta_options *o, const struct meta_base *base, struct meta **ret);
struct meta *meta_free(struct meta *m); /* No batch may be uncommitted, and no delta being written. NULL is fine. */

uint32_t meta_incarnation(const struct meta *m); /* includes uncommitted batches. [R] */
uint32_t meta_level(const struct meta *m);       /* the feature level, with uncommitted changes. [R] */
uint32_t meta_acks(const struct meta *m);     /* a bit 1 << enum attachment_ack for each attachment's ack mode. [R] */
bool meta_is_formatted(const struct meta *m); /* Has the namespace a root? [R] */
uint64_t meta_applied(const struct meta *m);  /* highest log index applied, in memory. [R] */

/* --- requests -------------------------------------------------------------------------------------------------- */

/* How an operation runs. */
enum meta_class {
    META_READ,    /* runs in meta_read(), on any thread */
    META_APPLIER, /* meta_prepare on any thread, meta_execute on the apply thread; may change rows or handles */
};

/* INNER(name): requests that the master makes itself (meta_request_inner). They all run on the apply thread. */
// clang-format off
#define META_INNER_OPS_(INNER)                                                                                         \
    INNER(format)      /* arg: incarnation. Create the root. -EEXIST: it exists */                                     \
    INNER(incarnation) /* arg: the cluster's new incarnation. Ids and epochs jump above all earlier ones */            \
    INNER(migrate)     /* take one step of the migration: meta_needs_migration() */                                    \
    INNER(convert)     /* arg: attachment. Move a page of its old queue of write-back into its ledger */               \
    INNER(grant)       /* reserve more ids. Other requests do so too, once half a range is left */                     \
    INNER(trash)       /* release trash entries that have expired, or to free space: meta_trash_tick() */              \
    INNER(quota_walk)  /* give some names the quota of their directory: meta_quota.h */                                \
    INNER(end_session) /* arg: session. Close a session that did not renew in time */                                  \
    INNER(silence)     /* record which sessions have stopped or resumed renewing: meta_silence_is_due() */             \
    INNER(import)      /* add names of an under file system: meta_request_import() */                                  \
    INNER(sweep)       /* remove names that the store has lost: meta_request_sweep() */                                       \
    INNER(worker)      /* put a worker's row, unless it is unchanged: meta_request_worker() */                         \
    INNER(fence)       /* give the extent rows of an ended session a new epoch */                                      \
    INNER(purge)       /* arg: an orphan. Delete some of its rows or names, at last its inode. -EBUSY: it is open */
// clang-format on

enum meta_inner {
#define INNER(name) META_OP_##name,
    META_INNER_OPS_(INNER)
#undef INNER
};

/* The sender of a request. meta_request_decode() fills it in. The daemon may then change it (root squash). */
struct meta_caller {
    uint64_t session;
    uint32_t uid, gid;
    const uint8_t *groups; /* group_count packed u32 */
    uint32_t group_count;
    uint32_t pid;
    struct text program; /* the program of `pid`, if a mount has named it */
    struct text id_map;  /* the key's id map. If it has ranges, `groups` holds the client's ids */
};

#define META_REACHED_SLOTS 65536u

/* What the key of a request allows (meta_subtree.h). All zero: everything. The daemon checks the type of message. */
struct meta_rights {
    uint64_t holder; /* identifies the owner of the request's key (wire/access.h) */
    bool confined;   /* the request may use only the sessions and jobs of `holder` */
    bool read_only;
    uint64_t subtree; /* the directory that confines the request; 0: the whole namespace */
    enum auth_squash squash;
    uint32_t uid, gid;  /* the ids that squashed users get */
    struct text id_map; /* the id map for SQUASH_UNMAPPED (wire/id_map.h); borrowed */
    /* Remembers which hard-linked files were reached by a name inside a subtree (subtree_reached()). All requests share
     * these META_REACHED_SLOTS words. May be NULL. */
    _Atomic uint64_t *reached;
};

void meta_caller_squash(struct meta_caller *c, const struct meta_rights *rights);
struct meta_request;
/* Applies root squash and the id map to the caller of a freshly decoded message, and to the ids in it. Errors: -EINVAL
 * the id map lacks an id. */
int meta_request_squash(struct meta_request *q, uint16_t type);

/* Does the session exist, and may a request with these rights use it? [R] */
bool meta_session_is_of(const struct meta *m, uint64_t session, const struct meta_rights *rights);
/* Has the key that a session was opened with been revoked? [R] */
bool meta_holder_is_revoked(const struct meta *m, uint64_t holder);

/* One member per operation: q->message.lookup.name, q->response.lookup.attr. */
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
    struct msg_capability_response capability; /* the daemon fills in the fields about the key */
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
    struct msg_replica_stale_response replica_stale;
    struct msg_replica_list_response replica_list;
    struct msg_repair_scan_response repair_scan;
    struct msg_copy_begin_response copy_begin;
    struct msg_copy_end_response copy_end;
    struct msg_replica_accept_response replica_accept;
    struct msg_attachment_add_response attachment_add;       /* the daemon's preflight fills in reason and error */
    struct msg_attachment_remove_response attachment_remove; /* the daemon fills in reason and error */
    struct msg_attachment_update_response attachment_update; /* the daemon fills in reason and error */
    struct msg_sync_response sync;                           /* the daemon fills in generation and early */
    struct msg_reassert_response reassert;
    struct msg_upgrade_response upgrade;
    /*
     * The attachments' parameters contain secrets, which the daemon masks. The daemon also adds the stores' failures.
     */
    struct msg_attachment_list_response attachment_list;
    struct msg_session_open_response session_open; /* the daemon fills in timeout_ms and incarnation */
};

#define META_NEEDS_MAX 8192
#define META_HOLD_MS   500

#define META_LISTING_COUNTS 4096u

struct meta_changes; /* meta_changes.h */

/* A query to an under file system, whose result a request needs: does the directory have `name`? An empty name stands
 * for the whole listing. key: the directory's key within the attachment's URI, empty or with a final '/'. It is valid
 * until the request runs again. name: as in the namespace, so perhaps escaped. It borrows from the message. */
struct meta_unlisted {
    uint64_t directory;
    uint32_t attachment;
    struct text key, name;
    uint64_t oldest_ns; /* a query of the store that began at this time or later is fresh enough */
    bool known;         /* we have stale metadata, which may be shown if the store does not respond */
    uint64_t serves_ns; /* the attachment's max_staleness, for which the result serves later requests; 0: not set */
    enum meta_sought sought;
    bool in_tree;          /* a recursive listing from a directory above could renew this listing */
    struct text version;   /* the version of the object at `key`, as in MSG origin; valid as long as `key` */
    bool wants_listing;    /* list all names, or only look up `name` if that is too slow */
    bool only_name;        /* look up `name` and never list: no later request could use the listing */
    bool guess_lacks_name; /* a fresh speculative listing did not have the name */
    struct text undated;   /* if not empty: query only the modification times of these directories (undated_next()) */
    uint64_t question;     /* private: identifies the query for meta_unlisted_requested() */
};

/* The store's response about the object at unlisted.key (object_describe, object_tag). The daemon owns the strings. */
struct meta_described {
    struct text etag, record; /* empty record: the store was not queried yet */
    uint64_t mtime_ns;
    uint32_t storage_class;
    const struct msg_object_list_response *page; /* the store's page for MSG object_list; NULL: not queried yet */
    /*
     * The store's staging keys for MSG writeback_strays, including those that files still use. NULL: not queried yet.
     */
    const struct msg_writeback_strays_response *staged;
    /* Unless the caller is root: the directories that the page mentions, parents first. */
    const struct meta_page_directory {
        struct text path;        /* the path below the listed directory, with a final '/' */
        uint32_t depth, name_at; /* depth: 1 for a child of the listed directory. name_at: the name's offset in path */
        uint32_t mode, uid, gid; /* from the directory's own object; mode 0: it has no object */
    } * directories;
    uint32_t directory_count;
};

/* A cached listing of a store that a request has used, and that is in the last fifth of its max_staleness. The daemon
 * may renew it ahead of time. */
struct meta_expiring {
    uint64_t directory; /* 0: no listing is expiring */
    uint64_t listed_ns, staleness_ns;
    uint64_t entries;
    bool in_tree; /* The directory mostly has files, and a recursive listing from a directory above could renew it. */
};

/* An expiring listing, and how often a client's catalog has used it. */
struct meta_catalog_use {
    struct meta_expiring listing;
    uint32_t count;
};

/* A *need*: a row, or a range of rows, that a request lacks in memory and that meta_fetch() has to read. Private to the
 * core. */
struct meta_need {
    uint8_t table;
    bool done, absent;         /* done: fetched from the database. absent: the row does not exist */
    bool scan, keys_only, end; /* scan: a range of rows. keys_only: without values. end: no row follows those fetched */
    uint16_t hash, next;       /* the key's hash, and the index + 1 of the previous need in its hash bucket */
    uint16_t bucket;           /* the head of a hash bucket: the index + 1 of its newest need (need_bucket()) */
    uint16_t key_n, prefix_n;  /* the length of the key or of a scan's first key, and of a scan's prefix */
    uint32_t limit, rows;      /* the rows that a scan requests, and the rows that it got */
    /* Offsets and length in the request's `store`. A scan's rows follow one another. */
    uint32_t key_at, value_at, value_n;
};

/* The write grants of an ended session that must be revoked: the inode's extent rows with epochs from .. to. Private to
 * the core. */
struct meta_fence {
    uint64_t inode, from, to;
};

/* A request in progress. The daemon pools them: meta_request_init() once, and meta_request_reset() between uses, which
 * keeps the buffers. The message borrows from its encoded body, which must stay valid while the request runs. */
struct meta_request {
    /* --- The daemon reads the following fields. It may change `caller` before the first meta_prepare() or
     * meta_read(). */
    uint16_t type;    /* MSG_* ; 0: an inner operation */
    uint8_t op_class; /* enum meta_class */
    /*
     * The daemon sets this field to clock_ns(). Metadata of under file systems is then at most the attachment's
     * max_staleness older than this time. 0: metadata of any age will do.
     */
    uint64_t as_of_ns;
    struct meta_caller caller;
    struct meta_rights rights; /* set by the daemon, from the request's key */
    bool one_user;             /* set by the daemon: the sender may act only as the caller */
    uint64_t opened_session;   /* set by the daemon: the session that the connection has opened */
    /* Set by the daemon: how often the client had restarted when this connection sent MSG session_resume. */
    uint32_t restarts;
    bool quorum; /* Set by the daemon if the ack mode waits for a majority. Provisional changes need that. */
    union meta_message message;
    int error;           /* the outcome: 0 or a negative code */
    uint64_t depends;    /* the batch that the response depends on; 0: committed */
    bool changed;        /* the request put rows into batch `depends`; errors, retries and opens do not */
    bool replayed;       /* a retry of the same (session, slot, sequence): the response was rebuilt */
    uint32_t attachment; /* the attachment that the request concerns, or 0 */
    uint8_t acks;        /* bit 1 << enum attachment_ack for each inode that the request concerns */
    struct meta_described described;
    uint64_t to_list[8]; /* directories that write-back needs listed. The response does not wait for that */
    uint32_t to_list_count;
    uint64_t being_listed; /* the daemon sets bit `inode % 64` for each directory of to_list that is being listed */
    /* For MSG forget and forget_scan, the daemon sets this to the counts of running listings, indexed by directory %
     * META_LISTING_COUNTS. May be NULL. */
    const _Atomic uint16_t *listings;
    uint32_t hold_ms; /* A long poll has found nothing: delay the response this long, or until META_EFFECT_WRITEBACK. */
    bool awaits_counters; /* for MSG writeback_take: only META_EFFECT_COUNTERS of its attachment ends hold_ms early */
    /* How often the real run went back to be prepared, because rows were missing. If it is not 0, some dry runs of
     * write-back fetch rows even beyond the limit of writeback_may_read_ahead(). */
    uint32_t prepares;
    uint32_t rows_read;            /* the rows that all runs of the request have read; for metrics */
    uint64_t branches;             /* a bit for each enum writeback_branch that the request has taken; for metrics */
    bool skips_install;            /* meta_read() found the fetched rows not worth caching with meta_install() */
    struct meta_unlisted unlisted; /* the query that the request needs, after -CV_NOT_LISTED */
    struct meta_expiring expiring;
    struct buf catalog_uses;            /* struct meta_catalog_use */
    const struct meta_changes *changes; /* set by the daemon for MSG compare: the differences found */
    union meta_response response;
    /* If provision has a number, the change is provisional: the daemon responds before the batch `depends` commits.
     * provision.done is valid only after that commit. */
    struct rec_provision provision;
    /* The response waits until lease holders have acknowledged the change (leases_settled()). */
    struct lease_barrier barrier;

    /* --- Private to the core. */
    const struct meta_op *op;
    uint64_t arg;                         /* the argument of an inner operation */
    const struct meta_worker_row *worker; /* the argument of META_OP_worker */
    struct meta_import *import;           /* the argument of META_OP_import and META_OP_sweep */
    struct meta_fence fence;              /* the argument of META_OP_fence */
    struct buf requested; /* u64 each: hashes of the store queries made so far (meta_unlisted_requested) */
    uint64_t generation;  /* meta.generation at the time when the rows were fetched */
    struct meta_need *needs;
    uint32_t need_count, need_capacity;
    struct buf store; /* keys and values of needs */
    struct buf data;  /* bytes the response points to */
    uint8_t *texts;   /* copies of the strings of decoded inodes */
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

/* Make the inner request that puts a worker's row. The row stays in place as long as the request runs. Errors in
 * q->error: -EINVAL a string is too long; -ENOSPC. [-] */
void meta_request_worker(struct meta_request *q, const struct meta_worker_row *row);

/* --- names of under file systems
 *
 * A directory of an under file system is listed completely, partly, or not at all. If a name is not found in one of the
 * last two kinds, meta_read(), meta_prepare() and meta_execute() return -CV_NOT_LISTED, and q->unlisted describes the
 * query. They also do so if the metadata is older than the attachment allows (q->as_of_ns). The daemon queries the
 * store, imports the result (META_OP_import), calls meta_unlisted_requested(), and runs the request again from
 * meta_read() or meta_prepare(). If the query fails, the daemon serves stale metadata where there is some
 * (unlisted.known; as_of_ns = 0), and otherwise fails the request.
 * A name that was removed here may still be in the store. So writable attachments are usually listed whole
 * (may_request_one_name() in meta_step.c). */

/* Note that q->unlisted was queried. The request then accepts the current rows, until meta_request_reset(). [-] */
void meta_unlisted_requested(struct meta_request *q);

#define META_IMPORT_NAMES 1000u

struct directory_date;

struct meta_import_name {
    struct text name;
    struct text key;    /* the last component of the object's key; empty: the same as `name` */
    struct text target; /* a symlink's target; otherwise empty */
    struct text etag;
    struct text version; /* the object's version, only in the listings of a freeze */
    bool gone;           /* the store has no such name, and no other field is set */
    bool directory;
    bool unchecked;          /* no LIST has checked whether a directory has this name too */
    uint32_t mode, uid, gid; /* permissions and owner; mode 0: 0644, directories 0755, owner of the directory */
    uint64_t size, mtime_ns;
    uint64_t time_ns;       /* the modification time that users see; 0: mtime_ns */
    struct text xattrs;     /* extended attributes, encoded as in base/syntax/xattr_list.h */
    uint32_t storage_class; /* the object's storage class, as numbered by object_class_number() */
};

/* A part of a store's listing, to be imported into the namespace. It must stay valid while the request runs. */
struct meta_import {
    uint64_t directory;
    uint64_t requested_ns; /* when the store was queried; with `complete`, for the first page */

    const struct meta_import_name *names; /* the names to import; a sweep has none */
    uint32_t count;                       /* at most META_IMPORT_NAMES; names that cannot be stored are skipped */
    bool complete;                        /* this is the last part of a listing with `total` names */
    uint64_t total;
    uint64_t took_ns; /* with complete: how long the listing took; 0: not known */
    /* The directory's modification time, for the listing's last part and its sweep; may be NULL. */
    const struct directory_date *date;
    /* If not empty, an array of struct dated_directory. Then only these modification times are imported. */
    struct text dated;

    /* A *sweep* removes the names that a listing lacks. It covers the names after `after` (after_n 0: from the start).
     * listed() returns whether the listing had a name. It must be quick: any thread may call it under the lock, more
     * than once for a name. */
    uint8_t after_n, after[META_NAME_MAX];
    bool (*listed)(void *arg, struct text name);
    void *arg;

    /* `changes`, unless NULL, collects the names that differ from the store. With compare_only, no row changes. */
    struct meta_changes *changes;
    bool compare_only;
    bool guess;   /* a speculative listing: no request needs it */
    bool forgets; /* The sweep forgets names that the store still has. Directories and open files stay. */

    struct buf *vacated; /* collects directories that became vacant, for the caller to sweep. NULL: remove them */

    uint32_t created, replaced, removed; /* results: how many names were created, replaced and removed */
    bool more_here; /* with `complete`: the namespace has names that the listing lacks, so a sweep must follow */
    uint32_t unsaved, skipped; /* results: names kept because they were changed here, and invalid names */
    bool end; /* A sweep's result: no names follow `next`. Otherwise copy `next` to `after`, and continue. */
    uint8_t next_n, next[META_NAME_MAX];
};

/* Make the inner requests that import names, and that remove the names which a listing lacked. One sweep examines up to
 * META_IMPORT_NAMES. For a whole listing, import its pages, the last with `complete` (it may be empty), and then sweep
 * if more_here is set. A single lookup is an import of one name. [-]
 * q->error: -ESTALE the directory or its attachment is gone; -ENOTDIR; -EINVAL. */
void meta_request_import(struct meta_request *q, struct meta_import *what);
void meta_request_sweep(struct meta_request *q, struct meta_import *what);

/* --- delegations (meta_delegation.h)
 *
 * If a request touches a directory that is delegated to a mount, meta_read(), meta_prepare() and meta_execute() recall
 * the delegation and return -CV_OWNED. The daemon runs the request again a moment later. */

enum meta_owner {
    /* The session has no delegation, or it also uses file locks. Either way it expires after the normal session
     * timeout, not the special ones for delegations. */
    META_DELEGATIONS_NONE,
    META_DELEGATIONS_HELD,
    META_DELEGATIONS_RECALLED,
};
enum meta_owner meta_session_delegations(const struct meta *m, uint64_t session); /* [R] */

/* --- running --- */

/* Run a META_READ request. Never blocks. [R] Returns 0: q->error and the response are set; -CV_NOT_PREPARED: unlock,
 * meta_fetch(), and call again; -CV_NOT_LISTED: see above.
 * An open that needs a handle becomes a META_APPLIER request. 0 then means the same as for meta_prepare(). */
int meta_read(const struct meta *m, struct meta_request *q);

/* Find the rows that a META_APPLIER request needs and that are not in memory. Never blocks. [R] Returns 0: pass it to
 * the apply thread; -CV_NOT_PREPARED: unlock, meta_fetch(), and call again; -CV_NOT_LISTED: see above. */
int meta_prepare(const struct meta *m, struct meta_request *q);

/* Only check that the request stays within its subtree. [R] Errors: -CV_NOT_PREPARED; -CV_OUTSIDE_SUBTREE. */
int meta_check_subtree(const struct meta *m, struct meta_request *q);

/* Fetch the missing rows from the database into the request. [-] Returns 0: call meta_read() or meta_prepare() again.
 * With `memory`, it reads only the database's cache, and -CV_NOT_PREPARED means that the rest needs a thread that may
 * block. Other errors come from the database, and end the request. */
int meta_fetch(const struct meta_base *base, struct meta_request *q, bool memory);

/* Add the request's fetched rows to the tree, for later requests. [W] Call it after a read that had to fetch, even
 * after the response was sent. meta_execute() calls it by itself. */
void meta_install(struct meta *m, struct meta_request *q);

/* Run a META_APPLIER request. [W] wall_ns: the wall clock. Returns
 *   0                  done: q->error, q->response, q->depends, q->changed are set
 *   -CV_NOT_PREPARED   a row was evicted meanwhile: go back to meta_prepare()
 *   -CV_NOT_LISTED     see above
 *   -CV_BUSY           no granted id is left, or too much is in flight: retry after the next commit */
int meta_execute(struct meta *m, struct meta_request *q, uint64_t wall_ns);

/* Append the body of the response to b, after meta_execute() or meta_read(). [-] A failed request has no body, except
 * for a lookup with -ENOENT, which carries a lease. Errors: -ENOMEM, -CV_FRAME_TOO_BIG. */
int meta_response_encode(const struct meta_request *q, struct buf *b);

/* --- leading --------------------------------------------------------------------------------------------------- */

/* Begin to lead. All entries of earlier terms must be applied. New ids start above the highest committed grant, and
 * epoch (the term) becomes part of each handle. Purging waits for meta_allow_purge(). [W] */
void meta_lead(struct meta *m, uint32_t epoch);

/* The master's disk is full: requests that add to the namespace get -ENOSPC. Retries of executed requests still get
 * their response, and requests that remove or finish something still run. [W] */
void meta_set_full(struct meta *m, bool full);

/*
 * The difference between the namespace's time and the wall clock. The time of meta_execute() and of the ticks never
 * goes back, so the two can differ. All zero: they are equal.
 */
struct meta_clock {
    /* The namespace's time is this far ahead of the wall clock, because a leader's clock once was. Inodes get the wall
     * clock's time. */
    uint64_t ahead_ns;
    /* The clock may have jumped forward by up to this much before before_ns. The trash keeps files that much longer. */
    uint64_t doubt_ns;
    uint64_t before_ns;
};
void meta_set_clock(struct meta *m, struct meta_clock clock); /* [W] */
uint64_t meta_time_ns(const struct meta *m);                  /* the time of the last change. [R] */

/* Sets the total capacity of all workers. Writers are delayed before unsaved data fills it. [-] */
void meta_set_cache_bytes(struct meta *m, uint64_t bytes);

/* Call this when the sessions' time to report their open files to a new leader is over. Orphans that nobody has open
 * may then be purged. [W] */
void meta_allow_purge(struct meta *m);

/* Have all inherited sessions reported their handles (MSG reassert)? Then meta_allow_purge() need not wait. [R] */
bool meta_all_reported(const struct meta *m);
/* Call this when all living sessions have had time to report their open files. If the cache is short of space, removed
 * files are then purged without waiting for the silent sessions. Such a session gets ESTALE for a purged file if it
 * comes back. [W] */
void meta_trash_stop_waiting(struct meta *m);
/* Has this session reported its handles? Also true once the leader has stopped waiting. [R] */
bool meta_session_has_reported(const struct meta *m, uint64_t session);

/* Register a handle that an earlier leader gave out, as MSG reassert does. flags: those of its open. It does not check
 * that the inode exists. [W] Errors: -CV_SESSION_ENDED; -EEXIST the handle is known; -ENFILE; -ENOMEM. */
int meta_reassert(struct meta *m, uint64_t session, uint64_t inode, uint64_t handle, uint32_t flags);

/* wake() is called under the exclusive lock, when a session's waiting lock request should retry. [W] */
void meta_on_lock_wake(struct meta *m, void (*wake)(void *arg, uint64_t session, uint64_t waiter_id), void *arg);
/* Append the ids of the session's woken waiters, and advance *seen (MSG locks_wait). [R] Errors: -ENOMEM. */
int meta_locks_woken(const struct meta *m, uint64_t session, uint64_t *seen, struct buf *waiter_ids);
/* Returns the number of the leader's last query about file locks to this session, or 0. */
uint64_t meta_locks_question(const struct meta *m, uint64_t session);

/* The space that the files in the trash take, with their replicas. It is 0 until a new leader has counted them. [R] */
struct meta_trash_bytes {
    uint64_t scratch, upload; /* in attachments without a store, and with one */
};
struct meta_trash_bytes meta_trash_bytes(const struct meta *m);

/* Call this every second while leading. meta_next_inner() then expires the trash, and frees wanted_bytes from it.
 * [W] */
void meta_trash_tick(struct meta *m, uint64_t wall_ns, uint64_t wanted_bytes);

/* Call this every second while leading. meta_next_inner() then purges the files that were kept for the readers of
 * catalogs. [W] */
void meta_catalog_tick(struct meta *m, uint64_t wall_ns);

/*
 * Call this every second while leading. With more than names_max names, the leader forgets imported files that were
 * unused for period_ns. now_ns is the daemon's clock_ns(). [W]
 */
void meta_forget_tick(struct meta *m, uint64_t now_ns, uint64_t names_max, uint64_t period_ns);
/* Should a worker send MSG forget_scan? [R] */
bool meta_forget_is_due(const struct meta *m);
/* Returns the value for held_stamp of MSG session_renew_response. [R] */
uint64_t meta_forget_held_stamp(const struct meta *m);

/* Stop leading: drop the open handles and ids. Uncommitted batches stay until they are committed or undone. [W] */
void meta_follow(struct meta *m);

/* A leader may serve only at META_LEVEL_MIN or above, and with a ledger for each attachment in mode fs. It runs
 * META_OP_migrate while meta_needs_migration() holds, and serves once meta_is_migrated() does. [W] */
bool meta_needs_migration(struct meta *m);
bool meta_is_migrated(struct meta *m);

/* Make the next due inner request, such as reserving ids, fencing an ended session or purging an orphan. False: none is
 * due. Call it when the apply thread is idle, and after commits. Run the request like any other. [W] */
bool meta_next_inner(struct meta *m, struct meta_request *q);

/* --- batches --------------------------------------------------------------------------------------------------- */

/* The payload of a batch. It is reference-counted, because the rows of a delta point into it. */
struct meta_payload {
    uint64_t batch; /* the batch's number */
    uint32_t op_count;
    uint32_t n;          /* the length of `bytes` */
    uint32_t references; /* atomic, so any thread may change it */
    void *block;         /* private to the core */
    uint8_t bytes[];
};
void meta_payload_ref(struct meta_payload *p);   /* any thread */
void meta_payload_unref(struct meta_payload *p); /* any thread. NULL is fine */

/* The size of the open batch, which is empty if op_count is 0. [R] */
struct meta_open_batch {
    uint64_t number;          /* the number that the batch will have when it closes */
    uint32_t op_count, bytes; /* `bytes` estimates the size of the batch's payload */
};
struct meta_open_batch meta_batch_now(const struct meta *m);

/*
 * Call this when provisional changes may be lost: after meta_lead(), and after undoing batches that had some. Their
 * sessions must replay them, and other sessions wait for that, for one lease at most. now_ns is the daemon's
 * clock_ns(). [W]
 */
void meta_await_replays(struct meta *m, uint64_t now_ns);
/* Would meta_batch_undo(m, from) undo a provisional change? */
bool meta_undoes_provisional(const struct meta *m, uint64_t from);

/* Close the open batch, and return its payload with a reference for the caller. NULL: the batch is empty. [W] */
struct meta_payload *meta_batch_close(struct meta *m);

/* Tells the core that its batches up to and including `upto` are committed, the last at log index `index`. This moves
 * their rows to the delta, and reports their effects. Call it also for batches that commit after this master has
 * stopped leading. [W] */
void meta_batch_committed(struct meta *m, uint64_t upto, uint64_t index);

/* Undo the batches from `from` on, including the open one. They will never commit: the log was truncated, or the
 * journal has refused them. [W] */
void meta_batch_undo(struct meta *m, uint64_t from);

uint64_t meta_batch_last_committed(const struct meta *m); /* [R] */

/* Side effects of a commit. The core only reports them, and the daemon acts. */
enum meta_effect_kind {
    META_EFFECT_PURGED = 1, /* The inode is deleted. `a` is 1 if workers may have blocks of it to delete. */
    /* The inode was truncated to the size `a`. Data beyond that, up to `epoch`, may be deleted. Epoch 0: never
     * written. */
    META_EFFECT_TRUNCATED,
    META_EFFECT_ORPHANED,  /* inode lost its last name */
    META_EFFECT_SAVED,     /* the store has the inode's written blocks; a: its new base_version */
    META_EFFECT_WRITEBACK, /* write-back has work, or has finished some */
    META_EFFECT_COUNTERS,  /* the write-back counters of attachment a have changed */
    META_EFFECT_FENCED,    /* workers must refuse writes to the inode under the epochs from `a` to `epoch` */
    META_EFFECT_SESSION_OPENED,
    META_EFFECT_SESSION_CLOSED, /* `session` has ended */
    META_EFFECT_ATTACHMENTS,    /* an attachment was added, changed or removed: inode is its directory, a its id */
    META_EFFECT_WORKERS,        /* a worker's row changed: inode is its id, a its enum worker_duty */
};
struct meta_effect {
    enum meta_effect_kind kind;
    uint64_t inode, session, a, epoch;
};
/* Sets the callback that meta_batch_committed() calls for each effect, in order. It may be NULL. [W] */
void meta_on_effect(struct meta *m, void (*effect)(void *arg, const struct meta_effect *e), void *arg);

/* A name was removed or renamed. META_IMPLIED: a directory went as a side effect of another change. */
struct meta_removal {
    enum meta_removal_kind { META_REMOVED, META_RENAMED, META_REPLACED, META_IMPLIED } kind;
    uint64_t parent, new_parent; /* new_parent is 0 for a removal */
    struct text name, new_name;
    uint64_t directory; /* the inode, if it is a directory; otherwise 0 */
    uint64_t date_ns;
};
/* Sets the callback for removals, or NULL. It runs within meta_execute(), so the removal may still be undone. [W] */
void meta_on_removal(struct meta *m,
                     void (*removed)(void *arg, const struct meta_request *q, const struct meta_removal *r), void *arg);

/* place() chooses the workers for a new block. It stores up to max ids, best first, and returns their number. With 0,
 * or without place(), the grant fails with -CV_NO_SPACE. near: the worker on the writer's host; 0: none. It runs within
 * meta_execute(), so it must not block. [W] */
void meta_on_place(struct meta *m,
                   uint32_t (*place)(void *arg, uint64_t inode, uint32_t block, uint64_t near, uint32_t max,
                                     uint64_t *ret),
                   void *arg);
/* Sets the callback checked(), which returns whether a worker has compared all its blocks with the rows since a restore
 * (MSG blocks_check). Until then, a grant of an older block fails with -CV_NO_SPACE. Worker 0 stands for all workers
 * that are up. It is called like place(), and with the same arg. [W] */
void meta_on_checked(struct meta *m, bool (*checked)(void *arg, uint64_t worker));

/* The daemon's view of workers, for placing and repairing replicas (meta_replica.h). The callbacks run on any thread,
 * under the shared or exclusive lock, and must not block. */
enum meta_worker_state {
    META_WORKER_IN = 1,
    META_WORKER_UP = 2,
    META_WORKER_DRAINS = 4,
    META_WORKER_REPAIRS = 8, /* the worker is up, and runs copies */
    META_WORKER_FAILED = 16, /* the worker runs without a working disk, and may still serve some reads */
};
struct meta_spread {
    uint64_t inode;
    uint32_t block;
    uint64_t workers[META_REPLICAS_MAX]; /* the workers that have the block; spread() appends more */
    uint32_t count, wanted;
    const uint64_t *preferred; /* workers that are chosen first, if they fit */
    uint32_t preferred_count;
    const uint64_t *avoid;
    uint32_t avoid_count;
    bool needs_no_space; /* the choice is among existing replicas, so free space does not matter */
};
struct meta_replicas {
    uint32_t (*wanted)(void *arg); /* the number of replicas, unless the attachment sets one */
    uint32_t (*hosts)(void *arg);  /* how many hosts have a worker that is in and does not drain */
    unsigned (*state)(void *arg, uint64_t worker);
    void (*spread)(void *arg, struct meta_spread *s); /* add workers that take data, each on another host */
    void (*noted)(void *arg, uint64_t inode);         /* a block of the inode needs repair */
    void *arg;
};
void meta_on_replicas(struct meta *m, const struct meta_replicas *r); /* [W] */

/* Access to the table of leases. Readers on several threads change the table, so the daemon gives it a separate lock.
 * lock() also returns the time. Without these callbacks there are no leases and no notices. [W] */
struct meta_lease_lock {
    struct leases *(*lock)(void *arg, uint64_t *ret_now_ns);
    void (*unlock)(void *arg);
    void *arg;
};
void meta_on_leases(struct meta *m, const struct meta_lease_lock *lock);

/* --- following and replay ---------------------------------------------------------------------------------------- */

/* Apply another leader's committed batch. None of our batches may be in flight. It copies the payload, and reports no
 * effects. [W] Errors: -CV_BAD_FORMAT, -CV_FORMAT_TOO_NEW: nothing was applied, stop the node; -ENOMEM. */
int meta_apply(struct meta *m, struct text payload, uint64_t index);

/* Advances the applied index past a log entry that is not a batch, such as a leader's no-op or a configuration. [W] */
void meta_skip(struct meta *m, uint64_t index);

/* --- writing the delta to the base ------------------------------------------------------------------------------- */

struct meta_delta;

/* The size of the delta. By default the daemon rotates it at 64 MiB, 200,000 operations or 10 s. [R] */
struct meta_delta_load {
    uint64_t rows, operations, bytes; /* `bytes` is the memory that rows and payloads hold */
    uint64_t from_applied;            /* the log index at which the database, or the immutable delta, ends */
    bool has_immutable;               /* a delta is being written, so this one cannot rotate */
};
struct meta_delta_load meta_delta_load(const struct meta *m);

/* Make the delta immutable, and return it for writing, with its state row. NULL: it is empty, or another one is being
 * written. [W] */
struct meta_delta *meta_delta_rotate(struct meta *m);

/* Sort the rows, then iterate over them by (family, key), each key once. One thread does so, concurrently with all
 * others. [-] _sort may fail with -ENOMEM: try again. _next returns false at the end, and _rewind starts over. */
int meta_delta_sort(struct meta_delta *d);
void meta_delta_rewind(struct meta_delta *d);
bool meta_delta_next(struct meta_delta *d, struct redo_row *ret);
uint64_t meta_delta_applied(const struct meta_delta *d); /* log index the rows lead to */

/* Call this once the base has the delta's rows, flushed or not. Readers find the rows there from now on. [W] Then call
 * meta_delta_free(). [-] */
void meta_delta_written(struct meta *m, struct meta_delta *d);
struct meta_delta *meta_delta_free(struct meta_delta *d);

/* --- attachments and workers ------------------------------------------------------------------------------------- */

/* Every node has the committed attachments and workers in memory. A row's strings are valid while the lock is held. The
 * versions count committed changes since this node started. [R] */
bool meta_attachment_find(const struct meta *m, uint32_t attachment, struct meta_attachment_row *ret);
/* Returns the attachment's freeze state, as MSG attachment_list shows it. The digest points into the row. */
struct rec_freeze meta_freeze_of(const struct meta_attachment_row *row);

/* Merge changes into an attachment's parameters (attachment_update in messages_meta.def). Touches no state. `texts`
 * holds the result. Errors: -ENOMEM. */
int meta_params_merge(const struct meta_attachment_row *row, const struct wire_list *changes, struct buf *texts,
                      struct wire_list *ret);
void meta_attachments(const struct meta *m, bool (*each)(void *arg, const struct meta_attachment_row *row), void *arg);
uint64_t meta_attachments_version(const struct meta *m);
void meta_workers(const struct meta *m, bool (*each)(void *arg, const struct meta_worker_row *row), void *arg);
uint64_t meta_workers_version(const struct meta *m);
/* Returns the worker's enum worker_duty, including uncommitted changes; WORKER_SERVING if the worker is unknown. [R] */
uint8_t meta_worker_duty(const struct meta *m, uint64_t worker);

/* --- state and figures ------------------------------------------------------------------------------------------- */

struct meta_stats {
    struct meta_state state;   /* the applied index, the digest and the totals */
    uint32_t level, level_max; /* feature levels: the committed one; the highest that we accept */
    uint64_t sessions, handles;
    uint64_t tree_bytes, tree_budget, nodes;
    uint64_t overlay_rows, delta_rows, delta_bytes;
    uint64_t prepare_again; /* how often requests went back to be prepared, since the start */
    uint64_t forgotten;     /* files forgotten since the start, because of the bound on names */
};
void meta_stats(const struct meta *m, struct meta_stats *ret); /* [R] */

/* Returns a hash of all row changes up to the applied index. Masters with the same applied index have the same hash.
 * [R] */
uint64_t meta_digest(const struct meta *m);

/* Call each() for the open sessions, until it returns false. [R] */
void meta_sessions(const struct meta *m,
                   bool (*each)(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles),
                   void *arg);
bool meta_session_find(const struct meta *m, uint64_t session, struct meta_session_row *ret); /* [R] */
/* Has a session stopped or resumed renewing its leases, so that META_OP_silence must record it? [R] */
bool meta_silence_is_due(const struct meta *m);
bool meta_session_is_silent(const struct meta *m, uint64_t session); /* The renewals of a silent session must wait. */
/* Makes a new leader's table of leases wait for each session that may hold a lease of an earlier leader. */
void meta_inherit_leases(const struct meta *m, struct leases *t);
/* A session exists until its end is committed, because an uncommitted end may be undone. [R] */
bool meta_session_exists(const struct meta *m, uint64_t session);
