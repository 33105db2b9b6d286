/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the import of names from stores. A directory that requests wait for is a struct
 * import_directory, found by its inode. It has its running lookups of single names, and at most one listing. An idle
 * one is kept a while for its counters, so that a walk over many names becomes a listing. All fields but the atomic
 * ones belong to the thread ufs. Each file calls those below it:
 *
 *      master_import_request.c    converts between the namespace's requests and their waits
 *      master_import.c            admits and supervises waiting requests
 *      master_import_plan.c       chooses a lookup or a listing; pure
 *      master_import_tree.c       renews all directories of a tree by one flat listing
 *      master_import_listing.c    all names of a directory
 *      master_import_walk.c       flat listings ahead of a program that walks a tree
 *      master_import_date.c       the times of directories
 *      master_import_prefix.c     the names with a prefix
 *      master_import_lookup.c     single names
 *      master_import_directory.c  directories, waiting requests, batches
 *      master_import_flat.c       keys of many directories, fetched ahead
 *      master_import_seen.c       the names that a listing had
 */
#pragma once

#include <stdatomic.h>

#include "master/import/master_import.h"
#include "master/import/master_import_flat.h"
#include "master/import/master_import_names.h"
#include "master/import/master_import_plan.h"
#include "master/import/master_import_seen.h"
#include "meta/attachment/meta_changes.h"
#include "meta/meta.h"
#include "wire/freeze.h"

#define IMPORT_BUCKETS     32768u
#define IMPORT_RESPONSE_MS 30000u /* an attempt fails when the store is silent for this long */

struct listing {
    struct import_directory *of;
    /* Link in `queued` until the listing may begin, in `awaiting`, or in the list of a tree's recursive listing. */
    struct list link;
    struct ufs_op op;
    uint64_t requested_ns, page_ns;          /* when the first and the latest page were requested; 0: not yet */
    bool begun, requesting, more, importing; /* importing: the namespace has a batch or a removal to do */
    bool progress;                           /* the current page has delivered entries */
    bool guess; /* the listing is speculative, and continues only while its directory's lookups have paid for it */
    /* The cost of each page of a speculative listing, in HEAD requests. Each lookup in the directory adds to a budget,
     * which must cover this cost. */
    uint32_t page_price;
    struct ufs_watch watch; /* the listing's progress, which includes imports and the removal of unlisted names */
    /* When the listing really began; requested_ns may be the time of an older cached page or resumed listing. */
    uint64_t begun_ns;
    uint64_t moved_ns, slowest_ns; /* the listing's progress at the last tick, and its longest wait for progress */
    bool was_down;                 /* the store was down during the listing, so the duration is meaningless */
    bool gave_up;           /* the listing may have stopped retrying; if it fails, its requests wait for the next */
    struct flat_page *flat; /* a page of a recursive listing to request first */
    bool given;             /* the listing began with a page that has all its keys: see import_listing_give() */
    bool awaits_tree;       /* the listing waits for the recursive listing of its tree: see import_tree_await() */
    uint32_t tree_pages;    /* the pages of its tree's recursive listing that this listing has waited for */
    bool from_flat;         /* a cached page of a recursive listing may have the directory's keys */
    bool in_flat_tree;      /* one recursive page had the keys of the directory and of its subdirectories */
    uint64_t oldest_ns;     /* a cached page must have been requested at this time or later */
    bool forgets;           /* the listing requests no pages, and only removes names */
    bool has_lost_name;     /* a lookup has removed a name meanwhile, so equal counts do not prove equal names */
    bool failed;
    int error;
    struct ufs_cursor cursor;
    bool restarts;       /* the listing starts over once the namespace has finished the current batch */
    struct buf after;    /* last key seen */
    struct buf children; /* the subdirectories' keys, each with a final zero */
    uint32_t child_count;
    struct import_names names;
    struct import_seen seen;
    struct directory_date date;
    struct master_import_sweep sweep;
    /* The changes that the listing has found, if reports_changes is set. The namespace owns this field while it imports
     * a batch or removes unlisted names. */
    struct meta_changes changes;
    struct meta_changes left_out; /* names that cannot be shown */
    bool reports_changes;         /* a waiting request wants the changes */
    struct { /* identifies a caller that got -CV_STORE_WORKS, and will retry to fetch the changes */
        uint64_t session, oldest_ns, until_ns;
    } owed;
    bool lingers;     /* the listing has ended, and waits only for the caller that will return for the changes */
    bool is_reported; /* the listing counts in master_import_being_listed() */
    struct master_import_batch *filling;
    uint32_t batch_names; /* the capacity of the listing's batches */
    struct list ready;    /* master_import_batch.link */
    uint32_t ready_names; /* names in the batches `ready` and `filling` */
    struct loop_timer pause;
    /* The following fields let an interrupted listing resume (master_import_bookmark.c). */
    uint64_t names_before; /* names imported by the listing that this one resumes; `seen` lacks them */
    uint64_t mark_names;   /* the number of seen names up to mark_key */
    struct buf mark_key;   /* the position to save next, once the names before it are imported */
};

struct import_lookup {
    struct import_directory *of;
    struct list link, waits;
    struct ufs_op op;
    struct ufs_watch watch;
    struct ufs_op below;  /* in a bucket, a LIST that runs at the same time as op, and checks for keys below the name */
    uint32_t questions;   /* how many of `op` and `below` still run */
    struct buf name, key; /* key: below the attachment's URI */
    uint64_t requested_ns;
    enum meta_sought sought;
    bool known; /* the namespace has the name, and removes it if the store has lost it */
    /* A listing or an earlier lookup imports names during this lookup. It may add this name from an older state of the
     * store, so a lookup that finds nothing must remove the name. */
    bool overtaken;
    bool head_only;    /* the HEAD's result decides whether to check for keys below the name */
    bool alone;        /* no directory of the same name is expected beside the object */
    bool no_directory; /* a fresh cached page shows no directory of this name, so the HEAD decides alone */
    bool beside;       /* a directory of the same name exists too */
    bool by_list;      /* the HEAD was refused, so op is a listing */
    bool other;        /* the lookup has not found the wanted name: it is gone, or the entry has another name */
    bool of_prefix;    /* it has no name, and `op` fills `preview` with the keys that begin with `key` */
    struct ufs_entry found;
    struct buf extra;          /* storage for `found`: a symlink's target, or xattrs */
    struct flat_page *preview; /* the page of direct entries that `below` fills; may be NULL */
};

struct import_directory {
    struct master_import *import;
    struct list link, idle; /* links in the hash table, and in the list of idle directories */
    uint64_t inode;
    bool compare_only;    /* listings of this entry change nothing; the same inode may also have an ordinary entry */
    bool placing, placed; /* the attachment and prefix are being queried; they are known */
    struct master_import_place place;
    uint32_t attachment;
    struct buf prefix;
    struct list parked; /* requests that wait until the directory's attachment and prefix are known */
    struct list lookups;
    struct list waits; /* requests that wait for the listing */
    struct listing *listing;
    struct import_account account;
    uint64_t removed_ns;             /* when a name was found to be gone; older cached pages may still have it */
    uint64_t missed_ns, missed_name; /* when a lookup last found nothing; the hash of that name */
    /* A lookup without a name that only fetches the directory's first page (its preview); may be NULL. */
    struct import_lookup *previewing;
};

/* The progress of a program through a listed directory with many subdirectories. */
struct import_walk {
    uint32_t attachment;
    uint64_t inode, used_ns;
    struct buf children; /* the subdirectories' keys, each with a final zero */
    struct walk_place {
        uint32_t offset, number;
    } at, ahead;         /* the next child to visit, and the next to prefetch */
    uint32_t imported;   /* children before this number may have been imported ahead */
    uint32_t steps;      /* subdirectories that were visited in order */
    uint32_t keys_each;  /* the observed number of keys below a child */
    bool has_small_leaf; /* the child that was listed last has few files, and no directory */
    bool in_flat_tree;   /* one recursive page had all subdirectories, so none needs to be prefetched */
};

struct master_import {
    struct master_ufs *ufs;
    struct loop *loop;
    struct master_import_sink sink;
    struct list buckets[IMPORT_BUCKETS];
    struct list idle;             /* idle directories, the longest idle first */
    struct list queued;           /* listings that wait for a slot */
    struct list waits;            /* all waiting requests */
    uint32_t idle_count, running; /* the numbers of idle directories, and of listings that have begun */
    uint64_t progress_ns;         /* the last progress of any listing, which also counts for the queued ones */
    struct loop_timer tick, expiry;
    struct import_flat flat;
    struct import_walk walks[16];
    struct import_readings readings[16];
    /* Recursive listings that prefetch for a tree walk, and the listings that wait for one of them. */
    struct list spans, awaiting;
    struct list datings;
    struct listing *buyer; /* the latest listing that has a recursive page to fetch, until that arrives; or NULL */
    uint32_t span_count;
    void (*span_ended)(struct master_import *m);
    /* Running recursive listings that refresh whole trees (master_import_tree.c), the oldest first. */
    struct list renewals;
    struct loop_timer renewals_timer; /* continues the recursive listings in `renewals` */
    /* Listings that wait for their tree's recursive listing, and must choose the next page to wait for. */
    struct list undecided;
    uint32_t given_count; /* listings that were started by import_listing_give() */
    uint64_t term;
    _Atomic uint64_t forgotten_ns; /* cached pages from before this time are invalid */
    _Atomic uint64_t written_ns;   /* cached pages of writable attachments from before this time are invalid */
    _Atomic uint64_t uses[4096];   /* uses of expiring listings: a hash in the high half, a count in the low one */
    _Atomic uint16_t reported[64]; /* counts of the background listings, indexed by the directory's inode % 64 */
    _Atomic uint16_t listing_counts[META_LISTING_COUNTS]; /* see master_import_listings() */
    _Atomic bool stopping;
    _Atomic uint32_t active; /* running lookups and listings */
    _Atomic uint64_t lookups, listings, listings_failed, names, names_skipped, waiting;
};

/* --- master_import_tree.c */
void import_tree_init(struct master_import *m);
void import_tree_stop(struct master_import *m);
void import_tree_fini(struct master_import *m);
/* Returns whether the directory's whole tree was listed, and its keys fit into one page. */
bool import_tree_is_small(const struct import_directory *d);
/* Counts a use of a directory whose listing has expired or soon will. Refreshing the directory alone would cost `heads`
 * HEAD requests, and that amount is added to the budget for one recursive listing of a surrounding tree. Returns
 * whether such a listing runs. */
bool import_tree_pay(struct import_directory *d, const struct master_import_wait *w, uint32_t heads, uint64_t now);
/* Returns whether a running recursive listing of a tree can reach this directory within a few pages. */
bool import_tree_brings(const struct import_directory *d, uint64_t now);
/* Takes a listing out of the queue. It gets its keys from the recursive listing of its tree, or is queued again. */
void import_tree_await(struct listing *l);
void import_tree_leave(struct listing *l);

/* --- master_import_bookmark.c */
/* Resumes where an earlier listing stopped, if that one is recent enough for all waiting requests. Call before the
 * first page. */
void import_bookmark_resume(struct listing *l);
/* Offers l->after as the position at which an interrupted listing could resume. The keys up to it have yielded `names`
 * names. */
void import_bookmark_offer(struct listing *l, uint64_t names);
/* Saves the offered position once its names are imported, or deletes the saved one if `complete`. */
void import_bookmark_save(struct listing *l, bool complete);

/* --- master_import_directory.c */
struct import_directory *import_find(struct master_import *m, uint64_t inode, bool compare_only); /* NULL if absent */
struct import_directory *import_find_or_add(struct master_import *m, uint64_t inode,
                                            bool compare_only); /* NULL: no memory */
/* Like import_find_or_add(), for a caller that knows the directory's attachment and prefix. Also returns NULL if the
 * directory has other ones, or they are being queried. */
struct import_directory *import_find_at(struct master_import *m, uint64_t inode, uint32_t attachment,
                                        struct text prefix);
/* Moves the directory to the idle list, if it has no more work. */
void import_idle(struct import_directory *d);
void import_directory_free(struct import_directory *d);
/* Returns the prefix of the directory's keys, relative to the attachment's URI. */
struct text import_prefix_of(const struct import_directory *d);
int import_set_prefix(struct import_directory *d, struct text prefix); /* Errors: -ENOMEM. */
struct rec_freeze import_freeze_of(const struct import_directory *d);
/* Returns the value for ufs_op.as_of_ns in the directory's requests. */
uint64_t import_as_of_ns(const struct import_directory *d);
/* Ends the wait if the attachment is frozen, and returns whether it did. If the attachment is being frozen by object
 * versions, w then waits for a whole listing, because a lookup would show the current object instead of the frozen
 * version. */
bool import_freeze_serves(struct import_directory *d, struct master_import_wait *w);
/* Hadoop's older connectors and EMR mark a directory with an empty object of this suffix. Write-back would not move or
 * delete it with its directory, so it stays a file in writable attachments. */
#define IMPORT_FOLDER_SUFFIX "_$folder$"
bool import_reads_markers(const struct import_directory *d);
/* Returns the name of the directory that this object marks, or an empty string. */
struct text import_marked_folder(const struct import_directory *d, struct text name, const struct ufs_entry *e);
/* Returns the time before which fetched keys of the attachment may lack a change that we know of. */
uint64_t import_outdated_ns(struct master_import *m, uint32_t attachment);
/* Returns the time before which the attachment's cached pages are invalid. */
uint64_t import_flat_oldest_ns(struct master_import *m, uint32_t attachment);
const struct flat_page *import_flat_page_of(const struct import_directory *d, uint64_t oldest_ns); /* NULL: none */
/* Returns whether the directory is *plain*: its bucket is read-only, allows speculative listings, and does not show the
 * objects' metadata as attributes. */
bool import_is_plain(const struct import_directory *d);
/* Has the user declared that no object has the name of a directory (UFS_UNIQUE_NAMES)? */
bool import_has_unique_names(const struct import_directory *d);
/* Returns the cached page of the directory's direct entries (its preview), or NULL if there is none with entries.
 * Unless import_is_plain(), the entries lack metadata, and only distinguish files from directories. */
const struct flat_page *import_preview_of(const struct import_directory *d, uint64_t oldest_ns);
/* Returns the cached page of the directory's direct entries, but only if it has just been fetched to find the
 * directory's modification time, and may serve a listing. */
const struct flat_page *import_dating_preview_of(const struct import_directory *d, uint64_t oldest_ns);

/* Ends a wait. After a store's failure, a wait with an expired result stays until it is known whether the store is
 * down. */
void import_wait_end(struct master_import_wait *w, int result);
/* Returns whether the request waits for the whole listing. A job that wants many names does, so that its name does not
 * cost both a lookup and a listing. */
static inline bool import_waits_for_all(const struct master_import_wait *w)
{
    return w->job_names >= IMPORT_PAGE_HEADS;
}
void import_waits_end(struct list *waits, int result);
/* Maps a store's error for the waiting requests, so that a client does not mistake an unreachable or refusing store for
 * the master. */
int import_said(int result);
/* Maps a cancellation to -CV_STOPPING during a stop. Otherwise the attachment is gone, and 0 lets the retried request
 * find that out. */
int import_result_of(const struct master_import *m, int result);

/* Creates a batch of names. The caller fills it (errors: -ENOMEM), closes it, and gives it to the namespace, which
 * calls master_import_done(). */
struct master_import_batch *import_batch_new(struct import_directory *d, uint32_t capacity, uint64_t requested_ns);
void import_batch_free(struct master_import_batch *b);
int import_batch_add(struct master_import_batch *b, struct text name, struct text key, const struct ufs_entry *e);
int import_batch_add_gone(struct master_import_batch *b, struct text name);
void import_batch_close(struct master_import_batch *b);
void import_batch_give(struct master_import_batch *b);

/* --- master_import_listing.c */
/* Queues a listing of the directory. Errors: -ENOMEM. */
int import_listing_start(struct import_directory *d);
/* Imports a page that has the whole directory, for the listing that awaits it or as a speculative listing. The
 * listing's end starts renewals_timer. */
void import_listing_give(struct import_directory *d, const struct flat_page *p);
/* Begins queued listings while slots are free. */
void import_listing_next(struct master_import *m);
/* Continues the listings that waited for a tree walk's prefetch, after one prefetch has ended. */
void import_listing_resume(struct master_import *m);
/* Returns whether a page of a recursive listing that begins before the directory is being fetched. */
bool import_listing_brings(const struct import_directory *d);
void import_listing_fail(struct listing *l, int error);
void import_listing_imported(struct listing *l, const struct master_import_batch *b, int error);
void import_listing_swept(struct listing *l, int error);

/* --- master_import_walk.c */
/* A listing passes each of its entries to import_walk_note(), and calls import_walk_listed() if it is complete. That
 * lets the import detect a program that walks a tree. */
void import_walk_note(struct listing *l, const struct ufs_entry *e);
void import_walk_listed(struct listing *l);
/* Records that a program wants all names of the directory. */
void import_walk_visit(struct import_directory *d, bool for_job, uint64_t oldest_ns, uint64_t now);
#define IMPORT_AHEAD_MAX 64u
/* Call it after import_walk_visit(d). If a program is walking through d's siblings, this finds the next ones whose keys
 * a cached flat page has, so that they can be imported ahead. Puts them into ret, and returns their number. The caller
 * must give each a listing, or call import_idle() for it. */
unsigned import_walk_next(const struct import_directory *d, uint64_t oldest_ns,
                          struct import_directory *ret[IMPORT_AHEAD_MAX]);
/* Returns whether a tree walk's prefetch is running that should bring the directory's keys. */
bool import_walk_brings(const struct import_directory *d, uint64_t oldest_ns);
void import_walk_stop(struct master_import *m);

/* --- master_import_date.c */
/* Lets w wait for the dates that it needs. */
void import_date_request(struct import_directory *d, struct master_import_wait *w);
/* Returns when the search that the request waits for has last received a page, or 0. */
uint64_t import_date_progress_ns(const struct master_import_wait *w);
void import_date_stop(struct master_import *m);

/* --- master_import_prefix.c */
/* Lets w wait for the names with its prefix. */
void import_prefix_request(struct import_directory *d, struct master_import_wait *w);

/* --- master_import_lookup.c */
/* Creates a lookup without sending a request. Returns NULL without memory. */
struct import_lookup *import_lookup_new(struct import_directory *d, struct text name);
void import_lookup_end(struct import_lookup *k, int result);
/* Lets w wait for a lookup of its name. */
void import_lookup_name(struct import_directory *d, struct master_import_wait *w, bool by_preview);
/* Requests the first page of the directory's direct entries (its preview). Lookups that can use the page wait
 * for it. */
void import_lookup_preview(struct import_directory *d);
/* Looks up the request's name, instead of waiting for the listing. */
void import_lookup_instead(struct import_directory *d, struct master_import_wait *w);
void import_lookup_cancel(struct import_lookup *k);
void import_lookup_imported(struct import_lookup *k, int error);
