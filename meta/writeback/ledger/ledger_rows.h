/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside the ledger. Each line calls those below it:
 *
 *      ledger_take.c        goes through what is due          ledger_report.c  outcomes of requests     ledger_list.c  status
 *      ledger_convert.c     takes over an older queue         ledger_expand.c  renamed and delegated directories
 *      ledger_generation.c  cutoffs and reopenings            ledger_inode.c   visits and dequeues an inode
 *      ledger_plan.c        the next request of an entry
 *      ledger_marker.c      what markers require of the entries in their scope
 *      ledger_version.c     which version a write sends, and when
 *      ledger_request.c     gives a request to a worker
 *      ledger_record.c      changed inodes become entries
 *      ledger_temp_prefix.c a checkpoint arrives beside the one that it replaces
 *      ledger_wait.c        who waits for whom
 *      ledger_rows.c        transactions
 *
 * All of them work in small transactions. A transaction loads rows, changes its copies, and commits them with their indexes and counts.
 * A row that is not in memory reads as absent and sets `error`, so the rules need no error handling. Such a transaction commits
 * nothing, and neither does a dry run. Scans and counts do not show a transaction's own changes.
 */
#pragma once

#include "meta/writeback/task/writeback_task.h"
#include "meta/writeback/writeback_inbox.h"

#define ledger_assert(l, condition) assert((l)->error || (condition))

/* The kinds of entries. Rows store these values. Up to KIND_RMDIR they are in the order of their rank. */
enum ledger_kind {
    KIND_RENAME, /* the rename of a directory, indexed by its old prefix */
    KIND_RENAME_STALLED,
    KIND_ARRIVAL, /* only in KEYSPACE_ORDER: the two kinds of rename, indexed by their new prefix */
    KIND_ARRIVAL_STALLED,
    KIND_MKDIR,
    KIND_LARGE,
    KIND_SMALL, /* the write of a small file, or a stalled write of a large one */
    KIND_SPARSE,
    KIND_MARKER,
    KIND_UNMARK, /* the deletion of a marker */
    KIND_DELETE,
    KIND_RMDIR,
    /* The following kinds have the generation 0, and no rank. */
    KIND_SWEEP,     /* the deletion of a staging key */
    KIND_FENCE,     /* removes a key's row after its fence */
    KIND_DELEGATED, /* a mount may have unsent changes below this directory */
    KIND_COUNT,
};
#define KIND(name)     (1u << KIND_##name)
#define KINDS_WRITE    (KIND(MKDIR) | KIND(LARGE) | KIND(SMALL) | KIND(SPARSE) | KIND(MARKER))
#define KINDS_DELETION (KIND(UNMARK) | KIND(DELETE) | KIND(RMDIR))
#define KINDS_RENAME   (KIND(RENAME) | KIND(RENAME_STALLED))
#define KINDS_ARRIVAL  (KIND(ARRIVAL) | KIND(ARRIVAL_STALLED))
#define KINDS_RANKED   (KINDS_RENAME | KINDS_WRITE | KINDS_DELETION)
/* These kinds count as unsaved, though no queued inode stands for them. */
#define KINDS_NO_INODE (KINDS_RENAME | KINDS_DELETION | KIND(SWEEP))

enum ledger_entry_flag {
    ENTRY_DIRECTORY = 1,
    ENTRY_HAS_BYTES = 2,  /* `data` is the content of a small marker */
    ENTRY_RENAMED = 4,    /* a rename of the file itself gave the entry this key */
    ENTRY_AWAITED = 8,    /* another entry waits for this one */
    ENTRY_IDLE = 16,      /* a write that has failed or waits (G2) */
    ENTRY_TOO_LONG = 32,  /* the entry's key is only the start of its path */
    ENTRY_EXPANDED = 64,  /* a rename whose names were all in the inbox at changed_ns */
    ENTRY_CARRIED = 128,  /* the rename of a directory gave the entry this key */
    ENTRY_CLASHES = 256,  /* a deletion that a write needs (K5). It is due in the generation 0 */
    ENTRY_GUARDED = 512,  /* a write below a private directory that the store may lack (W3) */
    ENTRY_APPENDS = 1024, /* the version is the key's object plus less than 4 MiB */
    ENTRY_REMOVED = 2048, /* the user has removed the marker that the store has at this key, or renamed it away (W7) */
    ENTRY_SWAPPED = 4096, /* with ENTRY_REMOVED: the new marker lies in another directory of the same name */
    ENTRY_TEMP_PREFIX = 8192, /* a stalled rename that stands for a temporary prefix: ledger_temp_prefix.c */
};

#define LEDGER_PASSABLE                                                                                                \
    1u /* the order_ns of a log, a temporary prefix or an impossible key: deletions do not wait for it */
#define LEDGER_LOG_BYTES  (1u << 20) /* a smaller file costs little to send again */
#define LEDGER_CLOSED_MAX 16u        /* the most generations that can be closed */
/* The index distinguishes this many levels of directories. Deeper ones count as one, which only adds waits. */
#define LEDGER_DEPTH_MAX 56u
#define LEDGER_PAGE      128u
#define LEDGER_ATTEMPTS  5u /* a write is stalled after this many failed attempts */

struct ledger_ref {
    uint64_t inode, number; /* number 0 means no entry */
};

/* Texts of the rows below borrow from the transaction. */
struct ledger_entry {
    struct ledger_ref id;
    struct meta_ledger_entry row;
    bool exists;
    uint32_t stored_n; /* the length of `stored`; 0: the entry is new */
    uint8_t stored[META_LEDGER_ENTRY_MAX];
};

struct ledger_key {
    struct text key;
    bool directory;
    struct meta_ledger_key row;
    uint32_t stored_n;
    uint8_t stored[META_LEDGER_KEY_MAX];
    char key_bytes[META_UFS_AT_MAX];
};

struct ledger_generation {
    uint64_t number;
    uint64_t due_from_ns; /* none of the generation's rows in KEYSPACE_ENTRY_DUE is earlier */
    uint64_t active;      /* writes that are neither idle nor sparse */
    uint64_t counts[KIND_COUNT];
};

struct ledger {
    struct run *u;
    uint32_t attachment;
    const struct attachment_writeback *options;
    bool real;                     /* the store may have real directories, and may move a file */
    uint64_t horizon_ns;           /* all changes before this are recorded */
    struct writeback_offer *offer; /* set only during a worker's request for tasks */

    /* The following fields belong to the current transaction. */
    int error;
    bool reserved;
    bool news;                                  /* workers or callers may wait for the transaction */
    uint64_t temp_prefix, temp_prefix_since_ns; /* A directory that takes a temporary prefix after the commit, or 0. */
    struct meta_writeback_counters counters;
    uint32_t generation_count, key_count, entry_count, item_count, wake_count;
    /* generation 0, then the closed ones, then the open one. */
    struct ledger_generation generations[LEDGER_CLOSED_MAX + 2];
    uint64_t wakes[32]; /* inodes that the commit makes due */
    struct ledger_key keys[12];
    struct ledger_entry entries[48];
    struct writeback_item items[3];
    bool items_changed[3];
};

/* The hashes of the directories that lead to a key. */
struct ledger_path {
    uint32_t depth;
    uint8_t hashes[LEDGER_DEPTH_MAX][4];
};

static inline bool ledger_is(const struct ledger_entry *e, uint32_t kinds)
{
    return 1u << e->row.kind & kinds;
}
static inline bool ledger_is_closed(const struct ledger *l, const struct ledger_entry *e)
{
    return e->row.generation && e->row.generation != l->counters.generation;
}
static inline bool ledger_is_awaited(const struct ledger *l, const struct ledger_entry *e)
{
    return ledger_is_closed(l, e) || e->row.flags & ENTRY_AWAITED;
}
/* Is the entry the write of a log (W5)? A log has the kind of a sparse file, for which only markers wait. */
static inline bool ledger_is_log(const struct ledger_entry *e)
{
    return e->row.kind == KIND_SPARSE && e->row.flags & ENTRY_APPENDS;
}
/* Marks a write that another entry waits for. From now on, a log counts as a small file. */
static inline void ledger_need(struct ledger_entry *e)
{
    if (ledger_is_log(e)) {
        e->row.kind = KIND_SMALL;
        e->row.order_ns = e->row.changed_ns;
    }
    e->row.flags |= ENTRY_AWAITED;
}
/* Are keys of this directory's children still relative to its own? */
static inline bool ledger_holds_children(const struct meta_inode *i)
{
    return i->writeback_flags & MARK_TOO_DEEP ||
           (i->writeback_flags & MARK_SPREADING && !(i->ledger_flags & LEDGER_EXPANDED));
}
static inline struct ledger_ref ledger_key_first(const struct ledger_key *k)
{
    return (struct ledger_ref){k->row.first_inode, k->row.first_entry};
}
static inline struct ledger_ref ledger_key_last(const struct ledger_key *k)
{
    return k->row.second_entry ? (struct ledger_ref){k->row.second_inode, k->row.second_entry} : ledger_key_first(k);
}
static inline struct rec_writeback_object ledger_key_object(const struct ledger_key *k)
{
    return k->row.has_object ? (struct rec_writeback_object){k->key, k->row.etag, k->row.size, k->row.mtime_ns}
                             : (struct rec_writeback_object){0};
}
static inline uint64_t ledger_fence_ns(const struct ledger *l)
{
    return l->options->fence_ms * WRITEBACK_MS;
}
/* The key of the directory above; empty at the top. */
static inline struct text ledger_parent(struct text key)
{
    const char *slash = key.n ? memrchr(key.p, '/', key.n) : NULL;
    return (struct text){key.p, slash ? (uint32_t)(slash - key.p) : 0};
}
static inline bool ledger_is_below(struct text key, struct text directory)
{
    return key.n > directory.n && key.p[directory.n] == '/' && writeback_key_begins(key, directory);
}
static inline bool ledger_has_failed(const struct writeback_item *t)
{
    return t->row.attempts >= LEDGER_ATTEMPTS || (t->row.conflict && t->row.attempts);
}
/* Marks a write as stalled. Small files no longer wait for this write (W4), and G2 does not expect it to end. */
static inline void ledger_stall(struct ledger_entry *e)
{
    e->row.kind = e->row.kind == KIND_LARGE ? KIND_SMALL : e->row.kind;
    e->row.flags |= ENTRY_IDLE;
}
/* Returns the entry's sort key among those of its kind. In KEYSPACE_ORDER, deletions that clash come last. */
static inline uint64_t ledger_entry_order(const struct meta_ledger_entry *e)
{
    return e->order_ns | (e->flags & ENTRY_CLASHES ? 0 : 1ull << 63);
}
/* Records the transaction's first error, and returns whether r is a success. */
static inline bool ledger_ok(struct ledger *l, int r)
{
    l->error = l->error ?: min(r, 0);
    return r >= 0;
}

/*
 * The result of a dry run through many transactions. Once half of the rows that a request may read are fetched, the
 * first transactions have theirs.
 */
static inline int ledger_dry_result(const struct run *u)
{
    return writeback_has_open_needs(u) && (writeback_may_read_ahead(u) || u->q->prepares) ? -CV_NOT_PREPARED : 0;
}

/* --- ledger_rows.c --- */
/* Also begins the first transaction. Returns NULL without memory. */
struct ledger *ledger_new(struct run *u, uint32_t attachment);
struct ledger *ledger_free(struct ledger *l);
DEFINE_CLEANUP(struct ledger *, ledger_free)

void ledger_begin(struct ledger *l);
/* Will the transaction be committed? Then the caller may put so many other rows before that, but not the counter row. */
bool ledger_reserve(struct ledger *l, uint32_t rows, uint64_t bytes);
int ledger_commit(struct ledger *l); /* returns l->error */

/* ledger_key() adds a key's row to the transaction. A peek only reads a copy, and takes no place in the transaction. */
struct ledger_key *ledger_key(struct ledger *l, struct text key, bool directory);
bool ledger_key_peek(struct ledger *l, struct text key, bool directory, struct ledger_key *ret);
struct ledger_entry *ledger_entry(struct ledger *l, struct ledger_ref id); /* NULL: no such entry */
bool ledger_entry_peek(struct ledger *l, struct ledger_ref id, struct ledger_entry *ret);
struct ledger_entry *ledger_entry_new(struct ledger *l, enum ledger_kind kind, uint64_t inode, struct text key);
/* Commit this item, to be visited again at due_ns; 0: it leaves the queue. */
void ledger_item_put(struct ledger *l, struct writeback_item *t, uint64_t due_ns);
void ledger_wake_inode(struct ledger *l, uint64_t inode);

struct ledger_path ledger_path_above(struct text key);
struct ledger_path ledger_path_of(struct text directory);
struct ledger_path ledger_entry_path(const struct meta_ledger_entry *e, enum ledger_kind kind);

/* How many entries of these kinds have this generation or an earlier one. */
uint64_t ledger_count(const struct ledger *l, uint32_t kinds, uint32_t generation);
/* Call each() for the entries of the inodes [from, *end), each in a transaction of its own. It lowers *end after about a page, but never
 * within an inode. */
int ledger_each_entry(struct ledger *l, uint32_t kinds, uint64_t from, uint64_t *end,
                      void (*each)(void *, struct ledger_entry *), void *arg);
struct ledger_range {
    uint32_t generation;
    enum ledger_kind kind;
    struct ledger_path path;
    bool only_here;                   /* leave out the subdirectories */
    bool only_clashes;                /* with only_here: begin at the deletions that clash with a write */
    bool skips_passable;              /* leave out a page of the entries with LEDGER_PASSABLE */
    const struct ledger_entry *after; /* continue after this entry of the directory itself; NULL: from the start */
};
/*
 * Reads the entries of a range. Those in the directory itself come first, the latest first. The three readers here
 * return how many they found.
 */
uint32_t ledger_order_read(struct ledger *l, const struct ledger_range *range, uint32_t most, struct ledger_ref *ret);
/* The deletions of a generation, by their due time. Generation 0 has all other entries but writes. */
uint32_t ledger_due_read(struct ledger *l, uint32_t generation, uint64_t from_ns, struct ledger_ref ret[LEDGER_PAGE],
                         uint64_t ret_due_ns[LEDGER_PAGE]);
uint32_t ledger_keyspace_read(struct ledger *l, enum writeback_keyspace keyspace, struct writeback_place from,
                              struct writeback_place ret[LEDGER_PAGE]);
uint32_t ledger_page(void);

/* --- ledger_wait.c --- */
bool ledger_ranks_lower(const struct ledger_entry *a, const struct ledger_entry *b);
/* Is there an entry of these kinds in or below the directory, with a lower rank than e? e NULL: with any rank. */
bool ledger_find_below(struct ledger *l, const struct ledger_entry *e, uint32_t kinds, struct ledger_path path,
                       struct ledger_entry *ret);
/* The next row of a key that clashes with e's. *rest begins as e's key. */
bool ledger_next_clash(struct ledger *l, const struct ledger_entry *e, struct text *rest, struct ledger_key *ret);
/* Finds a marker or a rename that covers the directory. */
bool ledger_find_above(struct ledger *l, const struct ledger_entry *e, uint32_t kinds, struct ledger_path path,
                       struct ledger_entry *ret);
#define LEDGER_COVERING_MAX 16u /* A search examines this many markers of one scope, kind and generation. */
/* An iterator over the entries of the markers whose scope contains a key. */
struct ledger_covering {
    struct text key;
    enum ledger_kind kind;
    uint32_t generation; /* the last generation that is searched */
    bool is_partial;     /* the search has left out some markers */

    uint32_t generation_at, depths, count, at;
    struct ledger_ref ids[LEDGER_COVERING_MAX];
};

bool ledger_next_covering(struct ledger *l, struct ledger_covering *c, struct ledger_entry *ret);
bool ledger_has_marker(struct ledger *l, struct text key,
                       uint32_t generation); /* Has a marker up to this generation the key in its scope? */
/* W1 to W5: does e wait, and for which entry? */
bool ledger_waits(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret);
/* Do all deletions of the generation wait? This is the part of W5 that they share. */
bool ledger_deletions_wait(const struct ledger *l, uint32_t generation);
/* Do the entries describe a state that the attachment really had? */
bool ledger_is_called_in(const struct ledger *l);
/* W6: returns when to check again, or 0 if changes have paused. */
uint64_t ledger_quiet_at(const struct ledger *l);
/* May the store move the object from `source`, and not copy it (K6)? */
bool ledger_may_move(struct ledger *l, const struct ledger_entry *e, struct text source);

/* --- ledger_marker.c. Nothing here changes a row --- */
/* May the entry of an emptied file end unsent (S5)? */
bool ledger_may_give_up(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e);
/* W7: the last entry at the key of a removed marker that has to leave the store before this write. */
bool ledger_find_old_marker(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e,
                            struct ledger_entry *ret);
/* W7: may that marker stand for the only whole checkpoint in the store, while another one is on its way? */
bool ledger_needs_old_marker(struct ledger *l, const struct ledger_entry *e, const struct ledger_entry *marker);
/* W8: does this write follow the deletions in a directory? */
bool ledger_follows_deletions(const struct ledger *l, const struct ledger_entry *e, struct text *ret_directory);

/* --- ledger_temp_prefix.c --- */
bool ledger_needs_temp_prefix(struct ledger *l, const struct writeback_item *marker, const struct ledger_entry *e);
int ledger_temp_prefix_begin(struct ledger *l, uint64_t directory, uint64_t since_ns); /* Call this after a commit. */
void ledger_temp_prefix_record(struct ledger *l, const struct writeback_item *dir);
/* May the entry of a temporary prefix end? `dir` may be NULL. */
bool ledger_temp_prefix_is_over(struct ledger *l, const struct writeback_item *dir, const struct ledger_entry *e);
int ledger_advance_temp_prefix(struct ledger *l, struct writeback_item *dir, struct ledger_entry *e);

/* --- ledger_record.c --- */
/* Adds an inode to the transaction, queued or not. Returns NULL if there is no such inode. */
struct writeback_item *ledger_item(struct ledger *l, uint64_t inode);
/* Returns the item's next write, or NULL. */
struct ledger_entry *ledger_item_entry(struct ledger *l, struct writeback_item *t);
/*
 * Returns the row of a file's or a directory's key, by the item's type. The row records the item's object if that lies
 * at the key.
 */
struct ledger_key *ledger_item_key(struct ledger *l, struct writeback_item *t, struct text key);
/* The item is about to take another object, or none. Its present one stays in the key's row. */
void ledger_leave_object(struct ledger *l, struct writeback_item *t);
void ledger_forget_object(struct ledger *l, struct writeback_item *t);
/* Returns the inode whose content the store has at the key, or NULL. */
struct writeback_item *ledger_key_user(struct ledger *l, const struct ledger_key *k);
void ledger_key_set_object(struct ledger_key *k, struct rec_writeback_object o, uint64_t inode);
void ledger_key_fence(struct ledger *l, struct ledger_key *k, uint64_t until_ns);
void ledger_key_wake(struct ledger *l, struct ledger_key *k); /* makes the key's next entry due */
void ledger_wake(struct ledger *l, struct ledger_ref id);
void ledger_end(struct ledger *l, struct ledger_entry *e);
void ledger_want_cutoff(struct ledger *l);
/* Record a page of the inbox, in transactions of its own. Sets the horizon. Returns 1 if more is left. */
int ledger_record(struct ledger *l);

/* --- ledger_request.c: each of these commits, unless it returns LEDGER_PASSED --- */
enum { LEDGER_HANDLED, LEDGER_PASSED }; /* PASSED: the entry or inode keeps its place in the queue */

struct ledger_step {
    uint8_t step; /* enum writeback_step; 0: the one in the item's row */
    struct text key;
    const struct ledger_entry *entry; /* the entry that the step fulfils, or NULL */
    uint64_t version_ns, size;        /* the version that the step writes */
    bool finalizes;                   /* the step finalizes the file, and sends it as it is then */
    bool from_entry;                  /* the entry holds the version's bytes */
    bool is_stored;                   /* the inode's object already has the version's bytes */
    bool moves, early;
    bool checks; /* only check whether the step in the item's row took effect */
};
int ledger_give_step(struct ledger *l, struct writeback_item *t, struct ledger_step s);
int ledger_give_deletion(struct ledger *l, struct ledger_entry *e, struct ledger_key *k);

/* --- ledger_version.c --- */
struct ledger_step ledger_choose_version(struct ledger *l, const struct writeback_item *t,
                                         const struct ledger_entry *e);
/* S5: has a program emptied the file, closed it after a few bytes, and opened it again to fill it? */
bool ledger_has_only_header(struct ledger *l, const struct writeback_item *t, const struct ledger_entry *e);
uint64_t ledger_due_ns(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e);
bool ledger_is_exact(const struct writeback_item *t, const struct ledger_entry *e);
/* Has the file a writer that can still finalize it? */
bool ledger_has_living_writer(const struct ledger *l, const struct meta_inode *i);
/* Does this write wait for a program that has the file open? A flush leaves it out. */
bool ledger_waits_for_writer(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e);
/* May the leader finalize the file, although nobody has closed it? */
bool ledger_may_finalize(const struct ledger *l, const struct writeback_item *t);

/* --- ledger_plan.c. A visit does what is next for an entry or inode, commits, and returns as the above --- */
int ledger_advance_write(struct ledger *l, struct writeback_item *t, struct ledger_entry *e);
int ledger_advance_deletion(struct ledger *l, struct ledger_entry *e);
/* Begin or repeat a step, unless its keys or the inodes of an overwrite are busy. */
int ledger_try_step(struct ledger *l, struct writeback_item *t, struct ledger_entry *e, struct ledger_step s);
int ledger_block(struct ledger *l, struct writeback_item *t, uint32_t error);
uint64_t ledger_recheck_ns(const struct ledger *l, uint64_t since_ns);

/* --- ledger_inode.c --- */
int ledger_advance_inode(struct ledger *l, uint64_t inode);
/* Has the inode an attribute that no store gets? Then it is blocked after its upload. */
bool ledger_misses_xattrs(struct ledger *l, const struct meta_inode *i);

/* --- ledger_expand.c --- */
struct ledger_expansion {
    bool inbox_is_long;
    uint32_t names, listings; /* the names queued and the listings awaited by this request so far */
};
int ledger_advance_rename(struct ledger *l, struct ledger_entry *e, struct ledger_expansion *x);
int ledger_advance_delegated(struct ledger *l, struct ledger_entry *e);

/* --- ledger_generation.c and ledger_convert.c: in transactions of their own --- */
int ledger_generations_advance(struct ledger *l);
int ledger_convert(struct ledger *l);
