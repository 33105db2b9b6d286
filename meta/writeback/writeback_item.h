/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The types and functions that the files of write-back share: the upload queue, its rows, and the flags of queued
 * inodes. The comments of write-back use these words:
 *
 *      item             a queued inode
 *      step             one request of a worker to the store for an item
 *      visit            a planner examines an item that is due, and takes its next action
 *      intent           a change of the item's name that the store has to make first (task/writeback_first.c)
 *      obsolete object  a former object of the item, which write-back has yet to overwrite or delete
 *      staging key      a hidden key that holds an item's object for a while (writeback_staging.c)
 *      stamp            the version of a file's content (writeback_stamp())
 *
 * Data is dropped only on evidence that the store has it. An inode gets its object together with the stamp that the
 * object holds (writeback_item_set_object()). Only these stamps, and no planner's flag, allow write-back to skip a
 * write, to delete a staging key, or to make a block clean.
 *
 * Each file calls only those on the lines below it:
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
 *      writeback_hooks.c    the hooks of writeback.h    writeback_fsck.c    the checks of cv fsck
 *      writeback_inbox.c    operations notify the ledger
 *      writeback_record.c   headers that the store has not got yet
 *      writeback_item.c     a queued inode with its keys
 *      writeback_claims.c   who has a key               writeback_staging.c who owns a staging key
 *      writeback_inode.c    properties of an inode row
 *      writeback_keyspaces.c  rows
 */
#pragma once

#include "meta/writeback/writeback.h"

#define WRITEBACK_MS 1000000ull
/* A change waits this long, in case another one such as a rename follows. */
#define WRITEBACK_DELAY_NS (1000 * WRITEBACK_MS)
/* The shorter delay for uploads that begin before the close (writeback_early.c). */
#define WRITEBACK_EARLY_NS (100 * WRITEBACK_MS)
#define WRITEBACK_WINDOW   128u /* inodes at the head of the queue that one request examines */
/* The rows that one scan reads. This is generous, since the database still has the rows that were removed lately. */
#define WRITEBACK_SCAN_PAGE 1024u

/* Keys of the table writeback: 'm', attachment be32, keyspace u8, a be64, b be64. The comment of a keyspace says what a
 * and b are, and then what the row holds. */
enum writeback_keyspace {
    KEYSPACE_ITEM,    /* key (0, inode): the writeback row of a queued inode */
    KEYSPACE_DUE,     /* key (writeback_due_ns, inode): the upload queue, sorted by due time */
    KEYSPACE_MOVE,    /* key (0, inode of a renamed directory): the name of its last queued child */
    KEYSPACE_CLAIM,   /* key (two hashes of an object's key): the inode that has reserved that object key */
    KEYSPACE_BLOCKER, /* key (start time, inode of a large upload): the number of its failed attempts */
    /* KEYSPACE_BELOW and KEYSPACE_TARGET exist only with writeback_goes_first(). Their rows have *path keys*: a be32
     * hash for each directory above the store's key precedes a and b. */
    KEYSPACE_BELOW,       /* a copy of KEYSPACE_CLAIM with path keys, for searches by directory */
    KEYSPACE_TARGET,      /* key (two hashes of an object's key): the inode that is being moved there */
    KEYSPACE_STAGED = 12, /* key (0, inode): an unpublished file that may have written blocks. In all modes */
    /* These keyspaces exist only in mode fs below feature level 13. ledger_convert.c deletes their rows. */
    KEYSPACE_INDEX,
    KEYSPACE_MEMBER = 16,
    KEYSPACE_RESERVED,
    KEYSPACE_COPY,
    KEYSPACE_PAST,
    KEYSPACE_DOUBT,
    /* These keyspaces exist only with writeback_has_ledger(). */
    KEYSPACE_INBOX = 32, /* key (unrecorded_ns, inode): a change that has no ledger entry yet */
    KEYSPACE_KEY,        /* key (two hashes of an object's key): a struct meta_ledger_key */
    KEYSPACE_ENTRY,      /* key (inode, number of the entry): a struct meta_ledger_entry */
    KEYSPACE_ORDER,      /* the entries by rank and directory: ledger/ledger_rows.c */
    KEYSPACE_ENTRY_DUE,  /* the queue of the entries that are not writes */
    KEYSPACE_COUNTS,     /* key (0, 0): the ledger's counts, a row ledger_counts */
};
#define WRITEBACK_ATTACHMENT_PREFIX 5u
#define WRITEBACK_KEYSPACE_PREFIX   6u

/* The bits of an inode's writeback_flags. Comments call them *marks*. */
enum writeback_mark {
    MARK_ATTRIBUTES = 1,      /* the object's attributes differ from the inode's */
    MARK_BUSY = 2,            /* the inode's writeback row has a step */
    MARK_BLOCKED = 4,         /* the inode's writeback row has an error */
    MARK_IN_THE_WAY = 8,      /* another inode waits for one of this inode's keys */
    MARK_SPREADING = 16,      /* a renamed directory whose children are not all queued yet (KEYSPACE_MOVE) */
    MARK_CARRIED = 32,        /* a directory above the inode was renamed */
    MARK_SAVED = 64,          /* the store is up to date, but the file is still open for writing */
    MARK_URGENT = 128,        /* a caller waits for the inode's upload */
    MARK_OVERWRITE = 256,     /* the user has run cv sync retry --overwrite */
    MARK_TOO_DEEP = 512,      /* a directory that keeps its key, since a key below it is too long to record */
    MARK_FULL = 1 << 24,      /* The cache is full, so the file's writer waits for its upload: writeback_space.c */
    MARK_SPILLS = 1 << 25,    /* a full cache has forced its upload (MARK_FULL) since the file was opened */
    MARK_FAILED = 1 << 26,    /* a write to the file failed */
    MARK_HELD = 1 << 27,      /* writers must not change what the running upload reads: writeback_hold.c */
    MARK_TRUNCATED = 1 << 16, /* a handle has emptied the file, and may still be writing */
    /* These marks are used only with writeback_goes_first(). */
    MARK_INTENT = 1024,             /* the inode's writeback row has an intent */
    MARK_DOUBTED = 8192,            /* an intent was cancelled, so the store must be listed again */
    MARK_CONFLICT_REPORTED = 32768, /* a close or fsync has failed with the row's conflict: rw_conflict.c */
    MARK_UNFINALIZED = 1 << 30, /* the file's content has changed since it was last finalized: writeback_finalize.c */
    /* These marks are used in all modes. */
    MARK_SAME = 2048, /* the inode's step writes the same data and attributes that its object has */
    /* The obsolete object has the stamp and the attributes of the inode's object, unless a deletion that seemed to fail
     * has removed it. A change of either object clears the mark. Ask writeback_has_twin(). */
    MARK_TWIN = 4096,
    MARK_EMPTIED = 16384,        /* a bucket may show this directory only through keys that are being deleted */
    MARK_CHANGES = 1 << 17,      /* MARK_CHANGE_BITS are valid; otherwise all attributes count as changed */
    MARK_CHANGE_BITS = 63 << 18, /* the attributes set since the inode was queued (enum writeback_change) */
};
#define MARK_CHANGES_SHIFT 18
#define MARK_DESCRIBED     (1u << 31) /* the inode's object record (wire/objects.h) has changed since it was queued */

/* ledger_flags of an inode row */
enum ledger_flag {
    LEDGER_KNOWN = 1,                /* the ledger's fields are valid */
    LEDGER_UNFINALIZED = 2,          /* the file's content has changed since it was last finalized */
    LEDGER_NEW = 4,                  /* the file was never finalized */
    LEDGER_REPLACED = 8,             /* the file no longer begins with the bytes of its object */
    LEDGER_AWAITS_FINALIZATION = 16, /* other entries must wait for the file, although it has no version to send */
    LEDGER_OLD_WRITER = 32,          /* stored by 0.7 and earlier: the file is finished once it has no writer */
    LEDGER_HAS_ENTRY = 64,           /* the ledger has a write for the inode */
    LEDGER_MOVED = 128,              /* the inode's path has changed since the ledger last recorded it */
    LEDGER_CLAIMS = 256,       /* the inode reserves its object's key (KEYSPACE_CLAIM) until the ledger records it */
    LEDGER_EXPANDED = 512,     /* a renamed directory whose children all store their full key */
    LEDGER_DELEGATED = 1024,   /* a delegated directory that has its entry of KIND_DELEGATED */
    LEDGER_NAME_TAKEN = 2048,  /* another file has taken the inode's name since it was last recorded */
    LEDGER_XATTRS_STAY = 4096, /* the user has accepted that the store lacks some of the inode's extended attributes */
    LEDGER_TEMP_PREFIX =
        8192, /* The directory is uploaded under a temporary name, which writeback_name holds: ledger_temp_prefix.c. */
    /* The planner of feature levels before 13 suspected that some data of this marker file is missing. The flag is
     * cleared when the ledger records the inode. */
    LEDGER_DOUBTFUL = 16384,
};

#define LEDGER_NEVER_FINALIZED 1u /* stands for the finalization time of content that was never finalized */

/* What the store has to do before the inode's name changes here. */
enum writeback_intent {
    INTENT_MOVE = 1, /* the store must have the inode's object at new_key, and nowhere else */
    INTENT_REMOVE,   /* the store must delete the inode's key */
    /* No request deletes the object: the inode that is renamed over this one will overwrite it at new_key. */
    INTENT_YIELD,
};

/* A queued inode, together with its writeback row and its keys. The strings point into this struct and into the
 * request's memory (texts_mark). */
struct writeback_item {
    struct run *u;
    const struct registry_row *attachment;
    struct meta_inode inode, before;
    struct meta_writeback_row row;
    struct rec_writeback_object at; /* the inode's object in the store */
    struct text path; /* The key of the inode's path. It is empty if the inode has no name, or the path is too long. */
    struct text wanted;    /* the key that the object should have: path, or an intent's new_key */
    bool below_intent;     /* a directory above the inode has an intent */
    bool below_exclusive;  /* a directory above the inode has the intent of an exclusive rename */
    bool below_spreading;  /* a renamed directory above the inode has not queued all its names */
    bool below_queued;     /* a directory above the inode may not be in the store yet */
    bool below_new_rights; /* a directory above the inode has a new mode or owner that the bucket lacks */
    /* The nearest private directory above the inode that the store may lack, or have with other rights. 0: none. */
    uint64_t guard;
    uint8_t row_bytes[META_WRITEBACK_MAX];
    char at_bytes[META_ORIGIN_KEY_MAX], path_bytes[META_UFS_AT_MAX], new_at[META_UFS_AT_MAX], staging[64];
};

/* Reads a queued inode with its row. Errors: -ENOENT the inode is not queued; those of read_*. */
int writeback_item_read(struct writeback_item *t, struct run *u, uint64_t inode);
/* Like writeback_item_read(), for an inode that need not be queued. */
int writeback_item_read_any(struct writeback_item *t, struct run *u, uint64_t inode);
/* Builds the key of the item's path. amend (may be NULL) can give each inode on the way another name and parent. */
int writeback_item_path(struct writeback_item *t, int (*amend)(struct run *, struct meta_inode *),
                        char bytes[META_UFS_AT_MAX], struct text *ret);
int writeback_row_read(struct run *u, const struct meta_inode *i,
                       struct meta_writeback_row *ret); /* the row's strings last until the next read_* */
/* Reserve space in the batch for one item, the keys that it reserves, one other inode, and `rows` more removals. */
int writeback_item_reserve(struct run *u, uint32_t rows);
int writeback_item_reserve_bytes(struct run *u, uint32_t rows, uint64_t bytes);
/*
 * Writes the item's inode and writeback row. The planner visits the item again at due_ns; with 0 the item leaves the
 * queue. `news` wakes the requests that may be waiting for the item.
 */
void writeback_item_put(struct writeback_item *t, uint64_t due_ns, bool news);
/* Clears the item's error, and moves the item to the head of the queue. It still waits for the end of a worker's lease
 * or of a fence. */
void writeback_item_hurry(struct writeback_item *t);
void writeback_item_forget_errors(struct writeback_item *t);
/* The due time of the head of the queue. */
uint64_t writeback_item_front(const struct writeback_item *t);
struct text writeback_item_staging(struct writeback_item *t);
/* Returns the item's object or its obsolete object, whichever has this key. */
struct rec_writeback_object writeback_item_object_at(const struct writeback_item *t, struct text key);
struct rec_writeback_object writeback_item_obsolete(const struct writeback_item *t);
void writeback_item_set_obsolete(struct writeback_item *t, struct rec_writeback_object o);
/* Gives the inode an object that holds the content with this stamp. 0: some older content, or only a part. */
void writeback_item_set_object(struct writeback_item *t, struct rec_writeback_object o, uint64_t stamp);
/* Does the item's step write the content that its object holds already? */
bool writeback_step_keeps_content(const struct writeback_item *t);
/* Does the obsolete object hold the same content as the inode's object? */
bool writeback_has_twin(const struct writeback_item *t);
/* Is the step needless if its key still has the obsolete object? */
bool writeback_step_restores_twin(const struct writeback_item *t);
void writeback_item_put_blocker(struct writeback_item *t);
/*
 * Does the item wait for the lease of a silent worker, or for the *fence*: the time in which a request may still reach
 * the store? That wait ends by itself, so callers' deadlines do not count.
 */
bool writeback_is_fenced(const struct writeback_item *t);
/* Returns for how long the worker of the item's running step has not renewed its lease. */
uint64_t writeback_silence_ns(const struct writeback_item *t);
/* Has the item reached max_dirty_age, or has `cv sync flush --open` requested it? Then it is uploaded even if it is
 * open for writing. */
bool writeback_is_overdue(const struct writeback_item *t);
bool writeback_handles_unknown(const struct writeback_item *t);
bool writeback_is_read(const struct run *u, const struct meta_inode *i);
/* Can somebody still read the object of this inode without a name? Unlike in writeback_is_read(), a silent session
 * counts as a reader. */
bool writeback_may_be_read(const struct run *u, const struct meta_inode *i);
bool writeback_is_staged(struct writeback_item *t);
/* Can the item be uploaded to its staging key now? Its object would become its obsolete object. */
bool writeback_may_stage(struct writeback_item *t);

/* Is the file's content small enough to be sent to the worker inside the task? */
static inline bool writeback_fits_task(const struct meta_inode *i)
{
    return i->size <= INLINE_MAX && !i->base_bytes &&
           (i->flags & INODE_HAS_INLINE || !(i->flags & INODE_HAS_EXTENTS) || !i->size);
}
/* Returns the file's *stamp*: a version number that grows with every change of its content. */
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
/* Does the inode's object hold the content with this stamp? A clean file has no other content than its object's. */
static inline bool writeback_object_holds(const struct writeback_item *t, uint64_t stamp)
{
    return t->at.key.n && (!(t->inode.flags & INODE_DIRTY) || t->row.saved_stamp == stamp);
}
static inline bool writeback_is_unsaved(const struct writeback_item *t)
{
    return !writeback_object_holds(t, writeback_stamp(&t->inode));
}
/* Returns the changed attributes as enum writeback_change. Version 0.2 did not record them, so all count as changed. */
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
/* May the item overwrite another program's object? A caller's condition takes precedence over --conflict last-wins. */
static inline bool writeback_may_overwrite(const struct writeback_item *t)
{
    return !t->row.condition && !t->below_exclusive;
}
static inline bool writeback_is_leaving(const struct writeback_item *t)
{
    return t->row.intent == INTENT_REMOVE || t->row.intent == INTENT_YIELD;
}
/* Does the ledger still have to upload the inode under a name, even if the inode has lost that name here? */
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
/* Has the file only grown since its upload began? This applies only to an attachment with a ledger. */
static inline bool writeback_upload_is_intact(const struct writeback_item *t)
{
    return t->row.step_overwrites == t->inode.overwrites + 1;
}

/*
 * Is the file a *draft*: a hidden or unnamed file that may yet be published under a name? A draft is queued only to
 * free a full cache, or while it is being published in the store.
 */
static inline bool writeback_is_draft(const struct run *u, const struct meta_inode *i)
{
    if (i->nlink || !S_ISREG(i->mode))
        return S_ISREG(i->mode) && i->flags & INODE_STAGED;
    return !i->trashed_ns && handle_of_unnamed(&u->m->sessions, i->id);
}
/* Does anybody need an upload of the item's content? */
static inline bool writeback_content_is_wanted(const struct writeback_item *t)
{
    if (t->row.intent == INTENT_MOVE && t->row.publishes)
        return !writeback_intent_is_over(t->u, &t->row);
    return writeback_has_name(&t->inode) ||
           (writeback_is_draft(t->u, &t->inode) && t->inode.writeback_flags & MARK_SPILLS);
}
/* May the store lack the inode, or have it in another state or place? */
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
/* Returns the inode's object in the store. The inode's ufs_at must be a full key, not one relative to its parent. */
struct rec_writeback_object writeback_object_of(const struct meta_inode *i);
void writeback_forget_object(struct meta_inode *i);
/* The last component of the inode's key, as writeback_name keeps it. */
struct text writeback_name_of(const struct meta_inode *i);
/* Does the directory's mode keep its group or others out? A store may create a missing directory implicitly, open to
 * everybody. So a private directory has to arrive before its files. */
bool writeback_is_private(const struct meta_inode *i);
/* Is this a directory whose new mode or owner a bucket lacks? That bucket may be another cluster, which enforces
 * them. */
bool writeback_has_new_rights(const struct run *u, const struct meta_inode *i);

/*
 * Returns the time of the last change that the inode's next step would bring to the store. The ctime of a clean file
 * may be the store's.
 */
uint64_t writeback_changed_ns(const struct meta_inode *i);

/* --- writeback_keyspaces.c --- */
bool writeback_has_ledger(const struct run *u, uint32_t attachment); /* does the attachment write back in mode fs? */
/* Rounds down the time at which a scan starts. So requests that overtake each other still read the same rows. */
static inline uint64_t writeback_scan_start(uint64_t ns)
{
    return ns >> 24 << 24;
}
struct writeback_place {
    uint64_t a, b;
};
struct text writeback_key(uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                          uint8_t out[META_KEY_MAX]);
/* Reads up to `most` keys of a keyspace, beginning at `from`. Returns how many it has found. */
int writeback_keyspace_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                            struct writeback_place from, uint32_t most, struct writeback_place *ret);
/* Like writeback_keyspace_read(), for the orphans of all attachments. */
int writeback_orphans_read(struct run *u, uint64_t from, uint32_t most, struct writeback_place *ret);
/* The first inodes of the upload queue, sorted by due time. */
struct writeback_window {
    struct writeback_place due[WRITEBACK_WINDOW];
    int count;
    uint64_t end_ns; /* the window has all inodes that are due before this time */
};
/* Reads the head of the queue. The window may leave out inodes that are due after until_ns. */
int writeback_window_read(struct run *u, uint32_t attachment, uint64_t until_ns, struct writeback_window *ret);
int writeback_value_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                         struct text *ret);
/* Writes a row of a keyspace. An empty value removes the row. */
void writeback_value_put(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct writeback_place p,
                         struct text value);
/* The number in a row of KEYSPACE_CLAIM or KEYSPACE_BLOCKER; 0 if there is no row. */
int writeback_number_read(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                          struct writeback_place p, uint64_t *ret);
int writeback_number_at(struct run *u, struct text key, uint64_t *ret);
/*
 * Hashes a store's key into its place in a keyspace. A directory's key has no final '/' here, and hashes differently
 * from a file's.
 */
struct writeback_place writeback_claim_place(struct text key, bool directory);
void writeback_number_put(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                          struct writeback_place p, uint64_t number);
void writeback_keyspace_remove(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace,
                               struct writeback_place p);
void writeback_row_put(struct run *u, const struct meta_inode *i, const struct meta_writeback_row *row);
void writeback_move_begin(struct run *u, const struct meta_inode *dir); /* Puts the directory's row in KEYSPACE_MOVE. */

struct meta_writeback_counters writeback_counters(const struct run *u, uint32_t attachment);
void writeback_counters_put(struct run *u, uint32_t attachment, const struct meta_writeback_counters *counters);
void writeback_counters_add(struct meta_writeback_counters *counters, const struct meta_inode *i, int sign);
uint8_t writeback_paused(const struct run *u,
                         const struct meta_writeback_counters *counters); /* enum writeback_pause, or 0 */
/* Updates the queue and the attachment's counter row after the write-back fields of an inode have changed. */
void writeback_account(struct run *u, const struct meta_inode *before, const struct meta_inode *after);

/* --- writeback_claims.c --- */
void writeback_claim(struct run *u, const struct meta_inode *i, struct text key);
void writeback_unclaim(struct run *u, const struct meta_inode *i, struct text key);
/* Read and put the inode that is moving to this key (KEYSPACE_TARGET). Inode 0 means no row. */
int writeback_target_read(struct run *u, uint32_t attachment, struct text key, uint64_t *ret);
void writeback_target_put(struct run *u, uint32_t attachment, struct text key, uint64_t inode);
/* Calls each() for the inodes that KEYSPACE_BELOW or KEYSPACE_TARGET has below this directory's key. Stops when each()
 * returns something other than 0. */
int writeback_each_below(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct text key,
                         int (*each)(void *arg, uint64_t inode), void *arg);
/* Does KEYSPACE_BELOW or KEYSPACE_TARGET have a row below this directory's key, at any depth? Returns 1 or 0. *ret (may
 * be NULL) gets the inode of the first row. */
int writeback_any_below(struct run *u, uint32_t attachment, enum writeback_keyspace keyspace, struct text key,
                        uint64_t *ret);
/* Returns the slot with the time (the daemon's clock_ns()) at which a step last changed this key. Keys with a similar
 * hash share a slot. */
uint64_t *writeback_changed_at(const struct run *u, struct text key);
uint64_t *writeback_changed_below(const struct run *u, struct text key);
/* Sets writeback_changed_at() of the key, and writeback_changed_below() of the directories above it. */
void writeback_note_changed(const struct run *u, struct text key);
/* Reads the ledger's row for a key of the store. Returns 1, or 0 if the key has no row. */
int writeback_key_row_read(struct run *u, uint32_t attachment, struct text key, bool directory,
                           struct meta_ledger_key *ret);

/* --- writeback_hooks.c --- */
/* The unsaved bytes of an attachment, without those of one excluded inode. Only the head of the queue is examined, and
 * the rest counts as `coming`. */
struct writeback_backlog {
    uint64_t coming;     /* bytes that will soon be uploaded, and can then be evicted */
    uint64_t open;       /* bytes that wait for their writers to close */
    uint64_t spilling;   /* the part of `open` that will soon be uploaded anyway */
    uint64_t waste;      /* the number of files for which writeback_is_waste() holds */
    uint64_t done_bytes; /* bytes that running steps have sent, also for the excluded inode */
};
int writeback_backlog_read(struct run *u, uint32_t attachment, uint64_t but, struct writeback_backlog *ret);
/* Is the inode a removed file with written blocks that no program and no upload can read any more? */
bool writeback_is_waste(const struct run *u, const struct meta_inode *i);
/* Adds a large, unpublished file to KEYSPACE_STAGED, or removes it. A full cache can upload the files there to free
 * space. */
void writeback_note_staged(struct run *u, const struct meta_inode *i, bool has_blocks);
bool writeback_has_place(const struct run *u, const struct meta_inode *i);
void writeback_mark(struct run *u, struct meta_inode *i, uint32_t marks);
/* Puts the inode into the ledger's inbox, if its attachment has a ledger. Call this after writeback_mark(). */
void writeback_notify_ledger(struct run *u, struct meta_inode *i, bool reorders);
/* Makes a queued inode due at due_ns at the latest, and notifies the workers. It does nothing while a step runs. Call
 * this before put_inode(). */
void writeback_bring_forward(struct run *u, struct meta_inode *i, uint64_t due_ns);
/* Queues an inode whose path changed at moved_ns, so that its object is moved or deleted. Its ufs_at must be a full
 * key, or empty. */
void writeback_displace(struct run *u, struct meta_inode *i, uint64_t moved_ns);

/* --- writeback_finalize.c --- */
/* Has the file unfinalized changes, and no writer that could finalize them? */
bool writeback_is_abandoned(const struct run *u, const struct meta_inode *i);
/* Is the file abandoned, or has a write failed? Then the store must not get this content. */
bool writeback_is_incomplete(const struct run *u, const struct meta_inode *i);

/* --- writeback_hold.c --- */
enum writeback_writers {
    WRITERS_STILL,  /* an upload may begin */
    WRITERS_ACTIVE, /* the writers have to be paused first */
    WRITERS_SILENT, /* a writer may be active, and does not respond */
};
enum writeback_writers writeback_writers_read(const struct writeback_item *t);
/* Should an upload that begins now be protected from writers? If not, the next change cancels the upload, and the
 * writer never waits. */
bool writeback_state_is_needed(const struct writeback_item *t);
/* Notes the start of an attempt to upload a regular file. With `needed`, writers must preserve what the upload reads,
 * unless the file has blocks and an active writer that no notice reaches. Writes no row. */
void writeback_hold_begin(struct writeback_item *t, bool needed);
/* Reads from the worker's report which blocks it has copied aside. Responds with the blocks that waiting writers want
 * copied next. */
void writeback_hold_report(const struct writeback_item *t);
/* Is the file as it was when its step began? */
bool writeback_upload_is_current(const struct writeback_item *t);
bool writeback_upload_is_spoiled(const struct writeback_item *t);
/* Returns when a handle that is still open emptied the file, or 0. */
uint64_t writeback_emptied_ns(const struct writeback_item *t);
/* Has a program emptied the file, and not closed it yet? */
bool writeback_is_rewritten(const struct writeback_item *t);
bool writeback_waits_for_close(const struct writeback_item *t);
/* Call this when a needed upload is postponed. If the reason is that a program is rewriting the file, the next
 * truncation waits for that upload to begin. */
void writeback_await_rewrite(const struct writeback_item *t);
/* May this handle's close finalize the file? It may not while another handle is rewriting the file, unless this one
 * takes part in the rewrite. */
bool writeback_may_finalize(const struct run *u, const struct meta_inode *i, uint64_t handle);
/* May the upload that a close or fsync requests send the file as it is now, even if a program has emptied the file and
 * not closed it? */
bool writeback_ends_rewrite(const struct writeback_item *t, const struct msg_writeback_wait *msg);

/* --- writeback_intent.c: each puts the item --- */
void writeback_intent_begin(struct writeback_item *t);  /* the item's row already has the intent */
void writeback_intent_fulfil(struct writeback_item *t); /* the name changes in the same request */
void writeback_intent_withdraw(struct writeback_item *t, struct writeback_item *partner);
/* Has the store done all that the item's intent requires? This does not check below a directory. Neither this function
 * nor writeback_intent_needs_staging() writes a row. */
bool writeback_intent_is_met(struct writeback_item *t);
bool writeback_intent_needs_staging(struct writeback_item *t);
