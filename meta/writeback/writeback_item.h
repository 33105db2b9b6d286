/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside write-back. Each line calls those below it:
 *
 *    the planners, which choose the next request: ledger/ for mode fs, and rw/ for --rw
 *    in task/:
 *      writeback_pass.c     the queue without a ledger  writeback_outcome.c its reports
 *      writeback_first.c    changes of names that go to the store first                 writeback_space.c    writers in a full cache
 *      writeback_offer.c    the response to a worker    writeback_commands.c users' commands
 *      writeback_step.c     a step and its report       writeback_early.c   uploads that begin before the close
 *      writeback_spread.c   renamed directories         writeback_tree.c    checks below a directory with an intent
 *      writeback_content.c  what a task reads; written blocks become clean
 *    here, below meta/step:
 *      writeback_intent.c   begins and ends intents
 *      writeback_overwrite.c  a file inherits from the one that it has replaced
 *      writeback_finalize.c which content is finished
 *      writeback_names.c    refuses names that the store cannot hold
 *      writeback_hold.c     an upload sends one state of its file
 *      writeback_hooks.c    writeback.h                 writeback_fsck.c    the checks of cv fsck
 *      writeback_inbox.c    operations notify the ledger
 *      writeback_record.c   headers that the store has not got yet
 *      writeback_item.c     a queued inode with its keys
 *      writeback_claims.c   who has a key               writeback_staging.c who owns a staging key
 *      writeback_inode.c    properties of an inode row
 *      writeback_keyspaces.c  rows
 */
#pragma once

#include "meta/writeback/writeback.h"

#define WRITEBACK_MS        1000000ull
#define WRITEBACK_DELAY_NS  (1000 * WRITEBACK_MS) /* a change waits so long for the next one, such as a rename */
#define WRITEBACK_EARLY_NS  (100 * WRITEBACK_MS)  /* the same for the files of writeback_early.c */
#define WRITEBACK_WINDOW    128u                  /* inodes at the head of the queue that one request examines */
#define WRITEBACK_SCAN_PAGE 1024u                 /* the base still has the rows that were removed lately */

/* Keys of the table writeback: 'm', attachment be32, keyspace u8, a be64, b be64. */
enum writeback_keyspace {
    KEYSPACE_ITEM,    /* 0, inode: the writeback row of an inode that differs */
    KEYSPACE_DUE,     /* writeback_due_ns, inode: the queue */
    KEYSPACE_MOVE,    /* 0, inode: a renamed directory; the last of its names that is queued */
    KEYSPACE_CLAIM,   /* two hashes of a key: the inode that claims it */
    KEYSPACE_BLOCKER, /* since, inode: a large upload has begun; its failed attempts */
    /* With writeback_goes_first() only. Before a and b, a *path key* has a be32 hash for each directory above the store's key. */
    KEYSPACE_BELOW,       /* the same as KEYSPACE_CLAIM */
    KEYSPACE_TARGET,      /* two hashes of a key: the inode whose INTENT_MOVE leads there */
    KEYSPACE_STAGED = 12, /* 0, inode: a staged file that may have written blocks. In all modes */
    /* Only in mode fs below feature level 13. ledger_convert.c deletes their rows. */
    KEYSPACE_INDEX,
    KEYSPACE_MEMBER = 16,
    KEYSPACE_RESERVED,
    KEYSPACE_COPY,
    KEYSPACE_PAST,
    KEYSPACE_DOUBT,
    /* With writeback_has_ledger() only. */
    KEYSPACE_INBOX = 32, /* unrecorded_ns, inode */
    KEYSPACE_KEY,        /* two hashes of a key: its row ledger_key */
    KEYSPACE_ENTRY,      /* inode, number: a row ledger_entry */
    KEYSPACE_ORDER,      /* the entries by rank and directory: ledger/ledger_rows.c */
    KEYSPACE_ENTRY_DUE,  /* the queue of those that are no writes */
    KEYSPACE_COUNTS,     /* 0, 0: the row ledger_counts */
};
#define WRITEBACK_ATTACHMENT_PREFIX 5u
#define WRITEBACK_KEYSPACE_PREFIX   6u

/* writeback_flags of an inode row */
enum writeback_mark {
    MARK_ATTRIBUTES = 1,      /* the object has other ones */
    MARK_BUSY = 2,            /* its row has a step */
    MARK_BLOCKED = 4,         /* its row has an error */
    MARK_IN_THE_WAY = 8,      /* another inode waits for one of its keys */
    MARK_SPREADING = 16,      /* a directory with a row in KEYSPACE_MOVE */
    MARK_CARRIED = 32,        /* a directory above it was renamed */
    MARK_SAVED = 64,          /* nothing differs, but it is still open for writing */
    MARK_URGENT = 128,        /* somebody waits for it */
    MARK_OVERWRITE = 256,     /* cv sync retry --overwrite */
    MARK_TOO_DEEP = 512,      /* a directory that keeps its key, since a key below it is too long to record */
    MARK_FULL = 1 << 24,      /* its writer holds still until it is uploaded: writeback_space.c */
    MARK_SPILLS = 1 << 25,    /* that has happened since it was opened */
    MARK_FAILED = 1 << 26,    /* a write to it failed */
    MARK_HELD = 1 << 27,      /* its upload holds a state: writeback_hold.c */
    MARK_TRUNCATED = 1 << 16, /* a handle has emptied it, and may still be writing */
    /* With writeback_goes_first() only. */
    MARK_INTENT = 1024,             /* its row has one */
    MARK_DOUBTED = 8192,            /* an intent was withdrawn: the store is to be listed again */
    MARK_CONFLICT_REPORTED = 32768, /* a close or fsync has failed with the row's conflict: rw_conflict.c */
    MARK_UNFINALIZED = 1 << 30,     /* its content has changed since it was last finalized: writeback_finalize.c */
    /* In all modes. */
    MARK_SAME = 2048,            /* its step writes nothing that its object lacks */
    MARK_TWIN = 4096,            /* its obsolete object equals its object, unless a failed delete has taken effect */
    MARK_EMPTIED = 16384,        /* a directory that a bucket may show only because of keys that go now */
    MARK_CHANGES = 1 << 17,      /* the next bits are valid */
    MARK_CHANGE_BITS = 63 << 18, /* enum writeback_change: all that was set since the inode was queued */
};
#define MARK_CHANGES_SHIFT 18
#define MARK_DESCRIBED     (1u << 31) /* its record has changed since it was queued */

/* ledger_flags of an inode row */
enum ledger_flag {
    LEDGER_KNOWN = 1,                /* the ledger's fields are valid */
    LEDGER_UNFINALIZED = 2,          /* its content has changed since it was last finalized */
    LEDGER_NEW = 4,                  /* it was never finalized */
    LEDGER_REPLACED = 8,             /* it no longer begins with the bytes of its object */
    LEDGER_AWAITS_FINALIZATION = 16, /* others must wait for it, although it has no version to send */
    LEDGER_OLD_WRITER = 32,          /* its last writer is a client that does not finalize */
    LEDGER_HAS_ENTRY = 64,           /* a write */
    LEDGER_MOVED = 128,              /* since it was last recorded */
    LEDGER_CLAIMS = 256,             /* its object, until it is recorded */
    LEDGER_EXPANDED = 512,           /* a directory whose children all have their whole key */
    LEDGER_DELEGATED = 1024,         /* a directory that has got its entry of KIND_DELEGATED */
    LEDGER_NAME_TAKEN = 2048,        /* another file has taken its name since it was last recorded */
    LEDGER_XATTRS_STAY = 4096,       /* the user has accepted that the store lacks some of its extended attributes */
    LEDGER_TEMP_PREFIX =
        8192, /* a directory whose writeback_name is that of its temporary prefix: ledger_temp_prefix.c */
    LEDGER_DOUBTFUL = 16384, /* a round before level 13 has found it a doubtful marker. Until it is recorded */
};

#define LEDGER_NEVER_FINALIZED 1u /* in place of the time of a finalization: content that was never finalized */

/* What the store has to do before the inode's name changes here. */
enum writeback_intent {
    INTENT_MOVE = 1, /* have its object at new_key, and nowhere else */
    INTENT_REMOVE,   /* lose its key */
    INTENT_YIELD,    /* nothing: its partner will overwrite new_key */
};

/* A queued inode with its row. Texts borrow from the item and from the request (texts_mark). */
struct writeback_item {
    struct run *u;
    const struct registry_row *attachment;
    struct meta_inode inode, before;
    struct meta_writeback_row row;
    struct rec_writeback_object at; /* its object */
    struct text path;      /* the key that its path stands for; empty: it has no name, or the path is too long */
    struct text wanted;    /* path, or the new_key of its intent */
    bool below_intent;     /* a directory above it has one */
    bool below_exclusive;  /* and that is an exclusive rename */
    bool below_spreading;  /* a directory above it has not queued all its names */
    bool below_queued;     /* a directory above it may not be in the store yet */
    bool below_new_rights; /* writeback_has_new_rights() holds for a directory above it */
    uint64_t guard;        /* the nearest private directory above it that the store may lack in this form; 0: none */
    uint8_t row_bytes[META_WRITEBACK_MAX];
    char at_bytes[META_ORIGIN_KEY_MAX], path_bytes[META_UFS_AT_MAX], new_at[META_UFS_AT_MAX], staging[64];
};

/* Errors: -ENOENT it is not queued; those of read_*. */
int writeback_item_read(struct writeback_item *t, struct run *u, uint64_t inode);
/* The same for one that need not be queued. */
int writeback_item_read_any(struct writeback_item *t, struct run *u, uint64_t inode);
/* The key that its path stands for. amend (may be NULL) can give each inode on the way another name and parent. */
int writeback_item_path(struct writeback_item *t, int (*amend)(struct run *, struct meta_inode *),
                        char bytes[META_UFS_AT_MAX], struct text *ret);
int writeback_row_read(struct run *u, const struct meta_inode *i,
                       struct meta_writeback_row *ret); /* texts last until the next read_* */
/* Reserve memory for one item, its claims, one other inode, and `rows` more removals. */
int writeback_item_reserve(struct run *u, uint32_t rows);
int writeback_item_reserve_bytes(struct run *u, uint32_t rows, uint64_t bytes);
/* Put inode and row, to be visited again at due_ns; 0: it leaves the queue. news: somebody may wait for this. */
void writeback_item_put(struct writeback_item *t, uint64_t due_ns, bool news);
/* Put it at the head of the queue without its error, but never past a lease or a fence. */
void writeback_item_hurry(struct writeback_item *t);
void writeback_item_forget_errors(struct writeback_item *t);
/* The due time of the head of the queue. */
uint64_t writeback_item_front(const struct writeback_item *t);
struct text writeback_item_staging(struct writeback_item *t);
/* Its object or its obsolete object, whichever has this key. */
struct rec_writeback_object writeback_item_object_at(const struct writeback_item *t, struct text key);
struct rec_writeback_object writeback_item_obsolete(const struct writeback_item *t);
void writeback_item_set_obsolete(struct writeback_item *t, struct rec_writeback_object o);
void writeback_item_set_object(struct writeback_item *t, struct rec_writeback_object o);
void writeback_item_put_blocker(struct writeback_item *t);
/* Does it wait for the lease of a silent worker, or for the fence after a step? That ends by itself, so callers' deadlines do not count. */
bool writeback_is_fenced(const struct writeback_item *t);
/* For how long the worker of its running step has not renewed its lease. */
uint64_t writeback_silence_ns(const struct writeback_item *t);
/* Has it reached max_dirty_age, or has `cv sync flush --open` requested it? Then writers no longer hold it back. */
bool writeback_is_overdue(const struct writeback_item *t);
bool writeback_handles_unknown(const struct writeback_item *t);
bool writeback_is_read(const struct run *u, const struct meta_inode *i);
bool writeback_may_be_read(const struct run *u, const struct meta_inode *i); /* also by a session that is silent */
bool writeback_is_staged(struct writeback_item *t);
/* Can it be uploaded to its staging key now? Its object would become its obsolete object. */
bool writeback_may_stage(struct writeback_item *t);

/* Does its content go to the worker within the task? */
static inline bool writeback_fits_task(const struct meta_inode *i)
{
    return i->size <= INLINE_MAX && !i->base_bytes &&
           (i->flags & INODE_HAS_INLINE || !(i->flags & INODE_HAS_EXTENTS) || !i->size);
}
/* Grows with every change of content. */
static inline uint64_t writeback_stamp(const struct meta_inode *i)
{
    return S_ISREG(i->mode) ? i->change + i->epoch : 1;
}
static inline uint64_t writeback_fence_ns(const struct writeback_item *t)
{
    return t->attachment->writeback.fence_ms * WRITEBACK_MS;
}
static inline bool writeback_is_early(const struct meta_writeback_row *row)
{
    return row->step == WRITEBACK_UPLOAD && !row->stamp && !row->unchecked;
}
static inline bool writeback_is_unsaved(const struct writeback_item *t)
{
    return !t->at.key.n || (t->inode.flags & INODE_DIRTY && t->row.saved_stamp != writeback_stamp(&t->inode));
}
/* enum writeback_change. Version 0.2 did not record what was set. */
static inline uint8_t writeback_changes(const struct meta_inode *i)
{
    return i->writeback_flags & MARK_CHANGES ? (uint8_t)((i->writeback_flags & MARK_CHANGE_BITS) >> MARK_CHANGES_SHIFT)
                                             : WRITEBACK_SET_ALL;
}
static inline bool writeback_has_writers(const struct run *u, const struct meta_inode *i)
{
    return handle_shared(&u->m->sessions, i->id, 0);
}
static inline bool writeback_intent_is_over(const struct run *u, const struct meta_writeback_row *row)
{
    return row->intent && (row->refused || u->now_ns > row->until_ns);
}
/* A condition counts for more than --conflict last-wins. */
static inline bool writeback_may_overwrite(const struct writeback_item *t)
{
    return !t->row.condition && !t->below_exclusive;
}
static inline bool writeback_is_leaving(const struct writeback_item *t)
{
    return t->row.intent == INTENT_REMOVE || t->row.intent == INTENT_YIELD;
}
/* Is the store to get it under a name that it may have lost here? */
static inline bool writeback_keeps_name(const struct meta_inode *i)
{
    return i->ledger_flags & LEDGER_HAS_ENTRY;
}
static inline bool writeback_has_name(const struct meta_inode *i)
{
    return (i->nlink && !(i->flags & INODE_STAGED)) || writeback_keeps_name(i);
}
/* overlayfs hides a name of a lower layer with the character device 0, 0. */
static inline bool writeback_is_whiteout(const struct meta_inode *i)
{
    return S_ISCHR(i->mode) && !i->rdev;
}
/* In a ledger: has the file only grown since its upload began? */
static inline bool writeback_upload_is_intact(const struct writeback_item *t)
{
    return t->row.step_overwrites == t->inode.overwrites + 1;
}

/* A file that may yet be published. It is queued only to spill, or with an intent. */
static inline bool writeback_is_draft(const struct run *u, const struct meta_inode *i)
{
    if (i->nlink || !S_ISREG(i->mode))
        return S_ISREG(i->mode) && i->flags & INODE_STAGED;
    return !i->trashed_ns && handle_of_unnamed(&u->m->sessions, i->id);
}
/* Does anybody need an upload of its content? */
static inline bool writeback_content_is_wanted(const struct writeback_item *t)
{
    if (t->row.intent == INTENT_MOVE && t->row.publishes)
        return !writeback_intent_is_over(t->u, &t->row);
    return writeback_has_name(&t->inode) ||
           (writeback_is_draft(t->u, &t->inode) && t->inode.writeback_flags & MARK_SPILLS);
}
/* May the store lack it, or have it in another state or place? */
static inline bool writeback_is_lacking(const struct meta_inode *i)
{
    return i->writeback_due_ns && !(i->writeback_flags & MARK_SAVED);
}
static inline bool writeback_key_begins(struct text key, struct text prefix)
{
    return !prefix.n || (key.n >= prefix.n && memcmp(key.p, prefix.p, prefix.n) == 0);
}
static inline bool writeback_is_staging_key(struct text key)
{
    return writeback_key_begins(key, TEXT(WRITEBACK_STAGING));
}
static inline bool writeback_item_is_marker(const struct writeback_item *t, struct text key)
{
    return !S_ISDIR(t->inode.mode) && !writeback_is_staging_key(key) &&
           attachment_key_is_marker(&t->attachment->writeback, key, NULL);
}

/* --- writeback_inode.c --- */
/* The object of an inode whose ufs_at is a whole key. */
struct rec_writeback_object writeback_object_of(const struct meta_inode *i);
void writeback_forget_object(struct meta_inode *i);
/* The last component of its key, as writeback_name keeps it. */
struct text writeback_name_of(const struct meta_inode *i);
/* A store may make a missing directory by itself, open to everybody. So a private one has to arrive before its files. */
bool writeback_is_private(const struct meta_inode *i);
/* Is it one whose new mode or owner a bucket lacks? That bucket may be another cluster, which enforces them. */
bool writeback_has_new_rights(const struct run *u, const struct meta_inode *i);

/* The last change that its next step would bring to the store. The ctime of a clean file may be the store's. */
uint64_t writeback_changed_ns(const struct meta_inode *i);

/* --- writeback_keyspaces.c --- */
bool writeback_has_ledger(const struct run *u, uint32_t attachment); /* it writes back in mode fs */
/* Where a scan by time begins. Requests that overtake each other still request the same rows. */
static inline uint64_t writeback_scan_start(uint64_t ns)
{
    return ns >> 24 << 24;
}
struct writeback_place {
    uint64_t a, b;
};
struct text writeback_key(uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                          uint8_t out[META_KEY_MAX]);
/* The first rows of a keyspace from a place on. Returns how many. */
int writeback_keyspace_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                            struct writeback_place from, uint32_t most, struct writeback_place *ret);
/* The same of the orphans of all attachments. */
int writeback_orphans_read(struct run *u, uint64_t from, uint32_t most, struct writeback_place *ret);
/* The head of the queue. */
struct writeback_window {
    struct writeback_place due[WRITEBACK_WINDOW];
    int count;
    uint64_t end_ns; /* it has all inodes that are due before this */
};
/* It may leave out what is due after until_ns. */
int writeback_window_read(struct run *u, uint32_t attachment, uint64_t until_ns, struct writeback_window *ret);
int writeback_value_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                         struct text *ret);
/* An empty value removes the row. */
void writeback_value_put(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                         struct text value);
/* The number in a row of KEYSPACE_CLAIM or KEYSPACE_BLOCKER; 0 if there is no row. */
int writeback_number_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                          struct writeback_place p, uint64_t *ret);
int writeback_number_at(struct run *u, struct text key, uint64_t *ret);
/* A directory's key has no final '/' here, and differs from a file's of the same name. */
struct writeback_place writeback_claim_place(struct text key, bool directory);
void writeback_number_put(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                          struct writeback_place p, uint64_t number);
void writeback_keyspace_remove(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                               struct writeback_place p);
void writeback_row_put(struct run *u, const struct meta_inode *i, const struct meta_writeback_row *row);
void writeback_move_begin(struct run *u, const struct meta_inode *dir); /* its row in KEYSPACE_MOVE */

struct meta_writeback_counters writeback_counters(const struct run *u, uint32_t attachment);
void writeback_counters_put(struct run *u, uint32_t attachment, const struct meta_writeback_counters *counters);
void writeback_counters_add(struct meta_writeback_counters *counters, const struct meta_inode *i, int sign);
uint8_t writeback_paused(const struct run *u,
                         const struct meta_writeback_counters *counters); /* enum writeback_pause, or 0 */
/* The write-back fields of an inode have changed: adjust queue and counter row. */
void writeback_account(struct run *u, const struct meta_inode *before, const struct meta_inode *after);

/* --- writeback_claims.c --- */
void writeback_claim(struct run *u, const struct meta_inode *i, struct text key);
void writeback_unclaim(struct run *u, const struct meta_inode *i, struct text key);
/* KEYSPACE_TARGET. Inode 0: no row. */
int writeback_target_read(struct run *u, uint32_t attachment, struct text key, uint64_t *ret);
void writeback_target_put(struct run *u, uint32_t attachment, struct text key, uint64_t inode);
/* Call each() for the inodes in the rows of a keyspace with path keys below this directory's key, until it returns something else than 0. */
int writeback_each_below(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct text key,
                         int (*each)(void *arg, uint64_t inode), void *arg);
/* Does a keyspace with path keys have a row below this directory's key, at any depth? 1 or 0. *ret (may be NULL): the first one's inode. */
int writeback_any_below(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct text key,
                        uint64_t *ret);
/* When a step last changed this key, or one with a similar hash: by the daemon's clock_ns(). */
uint64_t *writeback_changed_at(const struct run *u, struct text key);
uint64_t *writeback_changed_below(const struct run *u, struct text key);
void writeback_note_changed(const struct run *u, struct text key); /* sets both */
/* The row of a key in the ledger. Returns 1, or 0 if it has none. */
int writeback_key_row_read(struct run *u, uint32_t attachment, struct text key, bool directory,
                           struct meta_ledger_key *ret);

/* --- writeback_hooks.c --- */
/* Unsaved bytes of an attachment, but for one inode. Only the head of the queue is examined: the rest counts as coming. */
struct writeback_backlog {
    uint64_t coming;     /* will be cache soon */
    uint64_t open;       /* wait for their writers */
    uint64_t spilling;   /* of those: will be cache soon all the same */
    uint64_t waste;      /* files, not bytes: writeback_is_waste() */
    uint64_t done_bytes; /* by the steps that run, that of the one inode too */
};
int writeback_backlog_read(struct run *u, uint32_t attachment, uint64_t but, struct writeback_backlog *ret);
/* Is it a removed file with written blocks that no program and no upload can read any more? */
bool writeback_is_waste(const struct run *u, const struct meta_inode *i);
/* Add or remove its row in KEYSPACE_STAGED, if it is a staged file that could spill. */
void writeback_note_staged(struct run *u, const struct meta_inode *i, bool has_blocks);
bool writeback_has_place(const struct run *u, const struct meta_inode *i);
void writeback_mark(struct run *u, struct meta_inode *i, uint32_t marks);
/* In a ledger, after writeback_mark(): the inode enters the inbox. */
void writeback_notify_ledger(struct run *u, struct meta_inode *i, bool reorders);
/* Before put_inode(): a queued inode without a step is due by then, and the workers are notified. */
void writeback_bring_forward(struct run *u, struct meta_inode *i, uint64_t due_ns);
/* Its path has changed at this time. Its ufs_at is a whole key, or empty. */
void writeback_displace(struct run *u, struct meta_inode *i, uint64_t moved_ns);

/* --- writeback_finalize.c --- */
/* Has it unfinalized changes, and no writer that could finalize them? */
bool writeback_is_abandoned(const struct run *u, const struct meta_inode *i);
/* That, or a write has failed: the store must not get this content. */
bool writeback_is_incomplete(const struct run *u, const struct meta_inode *i);

/* --- writeback_hold.c --- */
enum writeback_writers {
    WRITERS_STILL,  /* an upload may begin */
    WRITERS_ACTIVE, /* they have to be paused first */
    WRITERS_SILENT, /* one may be writing, and does not respond */
};
enum writeback_writers writeback_writers_read(const struct writeback_item *t);
/* Is an upload that begins now worth holding? Otherwise the next change spoils it, which costs the writer nothing. */
bool writeback_state_is_needed(const struct writeback_item *t);
/* An attempt to upload a regular file begins. Puts no row. */
void writeback_hold_begin(struct writeback_item *t, bool needed);
/* Take the copied blocks from the worker's report, and respond with the blocks that changes wait for. */
void writeback_hold_report(const struct writeback_item *t);
/* Is the file as it was when its step began? */
bool writeback_upload_is_current(const struct writeback_item *t);
bool writeback_upload_is_spoiled(const struct writeback_item *t);
/* When a handle that is still open has emptied it; 0: there is none. */
uint64_t writeback_emptied_ns(const struct writeback_item *t);
/* Has a program emptied it, and not closed it yet? */
bool writeback_is_rewritten(const struct writeback_item *t);
bool writeback_waits_for_close(const struct writeback_item *t);
/* An upload of the item is needed, and postponed. If a rewrite is the reason, the next one waits for the upload. */
void writeback_await_rewrite(const struct writeback_item *t);
/* Has the handle a share in the content, or is another one still rewriting the file? */
bool writeback_may_finalize(const struct run *u, const struct meta_inode *i, uint64_t handle);
/* A close or fsync requests the upload. Does it get the file as it is now? */
bool writeback_ends_rewrite(const struct writeback_item *t, const struct msg_writeback_wait *msg);

/* --- writeback_intent.c: each puts the item --- */
void writeback_intent_begin(struct writeback_item *t);  /* the row has it */
void writeback_intent_fulfil(struct writeback_item *t); /* the name changes in the same request */
void writeback_intent_withdraw(struct writeback_item *t, struct writeback_item *partner);
/* Has the store done all that its intent requires? This does not check below a directory. These two put nothing. */
bool writeback_intent_is_met(struct writeback_item *t);
bool writeback_intent_needs_staging(struct writeback_item *t);
