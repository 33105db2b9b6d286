/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The types and functions that the ledger's files share: entries, keys, generations and transactions. Each file calls
 * only those on the lines below it:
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
 * All of them work in small transactions. A transaction loads rows, changes its copies, and commits them with their
 * indexes and counts. A row that is not in memory reads as absent and sets `error`, so the rules need no error
 * handling. Such a transaction commits nothing, and neither does a dry run. Scans and counts do not show a
 * transaction's own changes.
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
    KIND_FENCE,     /* removes a key's row once no late request can reach that key */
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
    ENTRY_RENAMED = 4,    /* the file itself was renamed to this key, not a directory above it */
    ENTRY_AWAITED = 8,    /* another entry waits for this one */
    ENTRY_IDLE = 16,      /* a write that has failed or is waiting, so its generation may be stuck (rule G2) */
    ENTRY_TOO_LONG = 32,  /* the entry's key is only the start of its path */
    ENTRY_EXPANDED = 64,  /* a directory's rename whose children were all in the inbox at changed_ns */
    ENTRY_CARRIED = 128,  /* the file got this key because a directory above it was renamed */
    ENTRY_CLASHES = 256,  /* a deletion that frees a path for a write (rule K5). It is queued in generation 0 */
    ENTRY_GUARDED = 512,  /* a write below a private directory that the store may lack (W3) */
    ENTRY_APPENDS = 1024, /* the version to upload only appends less than 4 MiB to the key's object */
    ENTRY_REMOVED = 2048, /* the user has removed the marker that the store has at this key, or renamed it away (W7) */
    ENTRY_SWAPPED = 4096, /* with ENTRY_REMOVED: the marker's directory was replaced by another of that name */
    /* No real rename: markers and flushes wait for it while the directory is uploaded under a temporary prefix. */
    ENTRY_TEMP_PREFIX = 8192,
};

/* The order_ns of an entry that deletions do not wait for: that of a log file, of a temporary prefix, or of a key that
 * the store cannot hold. */
#define LEDGER_PASSABLE   1u
#define LEDGER_LOG_BYTES  (1u << 20) /* a smaller file does not count as a log, since it costs little to send again */
#define LEDGER_CLOSED_MAX 16u        /* the most generations that can be closed */
/* The index distinguishes this many levels of directories. Deeper ones count as one, which only adds waits. */
#define LEDGER_DEPTH_MAX 56u
#define LEDGER_PAGE      128u
#define LEDGER_ATTEMPTS  5u /* a write is stalled after this many failed attempts */

struct ledger_ref {
    uint64_t inode, number; /* number 0 means no entry */
};

/* The strings in the following structs point into the transaction's memory. */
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
    uint64_t active;      /* how many of its writes have neither ENTRY_IDLE nor KIND_SPARSE */
    uint64_t counts[KIND_COUNT];
};

struct ledger {
    struct run *u;
    uint32_t attachment;
    const struct attachment_writeback *options;
    bool real;                     /* the store may have real directories, and may move a file */
    uint64_t horizon_ns;           /* the ledger has entries for all changes before this time */
    struct writeback_offer *offer; /* set only during a worker's request for tasks */

    /* The following fields belong to the current transaction. */
    int error;
    bool reserved;
    bool news;                                  /* the commit wakes the workers and requests that may be waiting */
    uint64_t temp_prefix, temp_prefix_since_ns; /* A directory that takes a temporary prefix after the commit, or 0. */
    struct meta_writeback_counters counters;
    uint32_t generation_count, key_count, entry_count, item_count, wake_count;
    /* Generation 0 comes first, then the closed generations, then the open one. */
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
/* Is the entry the write of a log file? It is stored as KIND_SPARSE, so that small files and deletions do not wait for
 * it (rules W4 and W5). Markers do. */
static inline bool ledger_is_log(const struct ledger_entry *e)
{
    return e->row.kind == KIND_SPARSE && e->row.flags & ENTRY_APPENDS;
}
/* Marks a write that another entry waits for. The write of a log file becomes an ordinary KIND_SMALL. */
static inline void ledger_need(struct ledger_entry *e)
{
    if (ledger_is_log(e)) {
        e->row.kind = KIND_SMALL;
        e->row.order_ns = e->row.changed_ns;
    }
    e->row.flags |= ENTRY_AWAITED;
}
/* Do this directory's children still store their keys relative to the directory's key? */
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
                             : (struct rec_writeback_object){};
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
/* Marks a write as stalled. Small files no longer wait for this write (rule W4), and its generation can count as stuck
 * (rule G2). */
static inline void ledger_stall(struct ledger_entry *e)
{
    e->row.kind = e->row.kind == KIND_LARGE ? KIND_SMALL : e->row.kind;
    e->row.flags |= ENTRY_IDLE;
}
/* Returns the entry's sort key among the entries of its kind. Deletions with ENTRY_CLASHES get the lowest values. The
 * index KEYSPACE_ORDER sorts in descending order, so it lists them last. */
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
 * Returns the result of a dry run that spans many transactions: -CV_NOT_PREPARED to fetch the missing rows, or 0 to
 * begin the real run. Fetching stops at half of the request's limit on rows, since the first transactions have their
 * rows by then. It goes on beyond that if a real run has already been sent back for missing rows.
 */
static inline int ledger_dry_result(const struct run *u)
{
    return writeback_has_open_needs(u) && (writeback_may_read_ahead(u) || u->q->prepares) ? -CV_NOT_PREPARED : 0;
}

/* --- ledger_rows.c --- */
/* Allocates the ledger's state for one request, and begins the first transaction. Returns NULL without memory. */
struct ledger *ledger_new(struct run *u, uint32_t attachment);
struct ledger *ledger_free(struct ledger *l);
DEFINE_CLEANUP(struct ledger *, ledger_free)

void ledger_begin(struct ledger *l);
/* Reserves space for the commit, and returns whether the transaction will be committed. If so, the caller may write
 * `rows` other rows before the commit, but not the counter row. */
bool ledger_reserve(struct ledger *l, uint32_t rows, uint64_t bytes);
int ledger_commit(struct ledger *l); /* returns l->error */

/* ledger_key() loads a key's row into the transaction, which can then change it. ledger_key_peek() only reads a copy,
 * and uses none of the transaction's few slots. */
struct ledger_key *ledger_key(struct ledger *l, struct text key, bool directory);
bool ledger_key_peek(struct ledger *l, struct text key, bool directory, struct ledger_key *ret);
struct ledger_entry *ledger_entry(struct ledger *l, struct ledger_ref id); /* NULL: no such entry */
bool ledger_entry_peek(struct ledger *l, struct ledger_ref id, struct ledger_entry *ret);
struct ledger_entry *ledger_entry_new(struct ledger *l, enum ledger_kind kind, uint64_t inode, struct text key);
/* Adds the item to the rows that the commit writes. The item is visited again at due_ns; with 0 it leaves the queue. */
void ledger_item_put(struct ledger *l, struct writeback_item *t, uint64_t due_ns);
void ledger_wake_inode(struct ledger *l, uint64_t inode);

struct ledger_path ledger_path_above(struct text key);
struct ledger_path ledger_path_of(struct text directory);
struct ledger_path ledger_entry_path(const struct meta_ledger_entry *e, enum ledger_kind kind);

/* How many entries of these kinds have this generation or an earlier one. */
uint64_t ledger_count(const struct ledger *l, uint32_t kinds, uint32_t generation);
/* Calls each() for the entries of the inodes [from, *end), each in a transaction of its own. It stops between two
 * inodes after about a page of entries, and lowers *end to that place. */
int ledger_each_entry(struct ledger *l, uint32_t kinds, uint64_t from, uint64_t *end,
                      void (*each)(void *, struct ledger_entry *), void *arg);
struct ledger_range {
    uint32_t generation;
    enum ledger_kind kind;
    struct ledger_path path;
    bool only_here;      /* leave out the subdirectories */
    bool only_clashes;   /* with only_here: begin at the deletions that clash with a write */
    bool skips_passable; /* skip up to a page of entries that deletions do not wait for (LEDGER_PASSABLE) */
    const struct ledger_entry *after; /* continue after this entry of the directory itself; NULL: from the start */
};
/*
 * Reads the entries of a range. Those in the directory itself come first, the latest first. The three readers here
 * return how many they found.
 */
uint32_t ledger_order_read(struct ledger *l, const struct ledger_range *range, uint32_t most, struct ledger_ref *ret);
/* Reads the deletions of a generation, sorted by due time. Generation 0 has all other entries except writes. */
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
/* Iterates over the rows of the keys that conflict with e's key, as the file `a` does with the directory `a`. Set *rest
 * to e's key before the first call. */
bool ledger_next_clash(struct ledger *l, const struct ledger_entry *e, struct text *rest, struct ledger_key *ret);
/* Finds a marker whose scope contains the directory, or a rename of the directory or of one above it. */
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
/* Is the key in the scope of a marker of this generation or an earlier one? */
bool ledger_has_marker(struct ledger *l, struct text key, uint32_t generation);
/* Must another entry reach the store before e, as data must before its marker (rules W1 to W5 of ledger_wait.c)? *ret
 * gets that entry. */
bool ledger_waits(struct ledger *l, const struct ledger_entry *e, struct ledger_entry *ret);
/* Must all deletions of the generation wait for a write? This is the part of rule W5 that is the same for all
 * deletions. */
bool ledger_deletions_wait(const struct ledger *l, uint32_t generation);
/* Do the entries describe a state that the attachment really had? That is not certain while older changes are still in
 * the inbox or in a delegated directory. */
bool ledger_is_called_in(const struct ledger *l);
/* Returns 0 if removals and renames have paused and the ledger knows all earlier changes, so that markers and deletions
 * of the open generation may run (rule W6). Otherwise returns when to check again. */
uint64_t ledger_quiet_at(const struct ledger *l);
/* May the store move the object from `source`, and not copy it (rule K6 of ledger_plan.c)? */
bool ledger_may_move(struct ledger *l, const struct ledger_entry *e, struct text source);

/* --- ledger_marker.c. Nothing here changes a row --- */
/* May the write of a file that was truncated to zero be dropped without an upload (rule S5)? */
bool ledger_may_give_up(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e);
/* Finds a removed marker that must be deleted from the store before this write (rule W7). *ret gets the last entry at
 * the marker's key. */
bool ledger_find_old_marker(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e,
                            struct ledger_entry *ret);
/* Must the removed marker stay for now (rule W7)? It must if it may mark the only whole checkpoint in the store, while
 * another checkpoint is being uploaded. */
bool ledger_needs_old_marker(struct ledger *l, const struct ledger_entry *e, const struct ledger_entry *marker);
/* Must this marker's write wait for the deletions in a directory (rule W8)? *ret_directory gets that directory. */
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
/* Call this before the item takes another object, or none. The row of the present object's key then keeps track of that
 * object. */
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
/* Turns a page of the inbox into entries, in transactions of its own, and sets l->horizon_ns. Returns 1 if the inbox
 * has more. */
int ledger_record(struct ledger *l);

/* --- ledger_request.c: each of these commits, unless it returns LEDGER_PASSED --- */
enum { LEDGER_HANDLED, LEDGER_PASSED }; /* PASSED: the entry or inode keeps its place in the queue */

struct ledger_step {
    uint8_t step; /* enum writeback_step; 0: the one in the item's row */
    struct text key;
    const struct ledger_entry *entry; /* the entry that the step carries out, or NULL */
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
/* Has a program emptied the file, closed it after a few bytes, and opened it again to fill it (rule S5)? */
bool ledger_has_only_header(struct ledger *l, const struct writeback_item *t, const struct ledger_entry *e);
uint64_t ledger_due_ns(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e);
bool ledger_is_exact(const struct writeback_item *t, const struct ledger_entry *e);
/* Has the file a writer that can still finalize it? */
bool ledger_has_living_writer(const struct ledger *l, const struct meta_inode *i);
/* Does this write wait for a program that has the file open? A flush leaves it out. */
bool ledger_waits_for_writer(struct ledger *l, struct writeback_item *t, const struct ledger_entry *e);
/* May the leader finalize the file, although nobody has closed it? */
bool ledger_may_finalize(const struct ledger *l, const struct writeback_item *t);

/* --- ledger_plan.c --- */
/* A *visit* takes the next action for an entry or inode, and commits. It returns LEDGER_HANDLED, LEDGER_PASSED or an
 * error. */
int ledger_advance_write(struct ledger *l, struct writeback_item *t, struct ledger_entry *e);
int ledger_advance_deletion(struct ledger *l, struct ledger_entry *e);
/* Begins or repeats a step. The step is postponed while another request uses its keys, or a file that it overwrites or
 * is overwritten by. */
int ledger_try_step(struct ledger *l, struct writeback_item *t, struct ledger_entry *e, struct ledger_step s);
int ledger_block(struct ledger *l, struct writeback_item *t, uint32_t error);
uint64_t ledger_recheck_ns(const struct ledger *l, uint64_t since_ns);

/* --- ledger_inode.c --- */
int ledger_advance_inode(struct ledger *l, uint64_t inode);
/*
 * Has the inode an overlayfs attribute that is never uploaded? Then the inode is reported as blocked after its upload.
 */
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
