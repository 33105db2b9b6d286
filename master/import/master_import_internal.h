/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside of the import. A directory that requests wait for is a struct import_directory, found by its inode. It has its
 * running look-ups of single names, and at most one listing. When nobody waits any more it is kept a while for its
 * counters, so that a walk over many names becomes a listing. Everything on the thread ufs but for what is atomic. Each
 * line calls those below it:
 *
 *      master_import_request.c    between the requests of the namespace and their waits
 *      master_import.c            where requests arrive, and what is done for each
 *      master_import_plan.c       a look-up or a listing? Pure
 *      master_import_tree.c       renews all directories of a tree by one flat listing
 *      master_import_listing.c    all names of a directory
 *      master_import_walk.c       flat listings ahead of a program that walks a tree
 *      master_import_date.c       the times of directories
 *      master_import_lookup.c       single names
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
#define IMPORT_RESPONSE_MS 30000u /* of silence end an attempt */

struct listing {
    struct import_directory *of;
    struct list link; /* queued, until it may begin; or in awaiting; or waiting for a renewal */
    struct ufs_op op;
    uint64_t requested_ns, page_ns;          /* when the first and the last page were asked for; 0: not yet */
    bool begun, requesting, more, importing; /* importing: a batch is with the sink, or the sweep */
    bool progress;                           /* this page has brought something */
    bool guess;                              /* nobody needs all names: it goes on while its directory has credit */
    uint32_t page_price;                     /* what a guess takes from that credit for each page */
    struct ufs_watch watch;                  /* imports and the sweep count as its progress, too */
    uint64_t begun_ns;                       /* by the clock; requested_ns may be that of an older page or bookmark */
    uint64_t moved_ns, slowest_ns;           /* its progress at the last tick; the longest it has needed for some */
    bool was_down;                           /* the store was meanwhile, so its duration says nothing */
    bool gave_up;                            /* it may have stopped retrying, so those who wait stay for the next one */
    struct flat_page *flat;                  /* to be asked for first */
    bool given;                              /* its keys came with it: see import_listing_give() */
    bool awaits_tree;                        /* see import_tree_await() */
    uint32_t tree_pages;                     /* for which it has waited */
    bool from_flat;                          /* a flat page may have its keys */
    bool in_flat_tree;                       /* one had them, and those of its subdirectories */
    uint64_t oldest_ns;                      /* such a page must not be older */
    bool forgets;                            /* it has no pages, and only sweeps */
    bool failed;
    int error;
    struct ufs_cursor cursor;
    bool restarts;       /* when the sink has answered */
    struct buf after;    /* last key seen */
    struct buf children; /* as in struct import_walk */
    uint32_t child_count;
    struct import_names names;
    struct import_seen seen;
    struct directory_date date;
    struct master_import_sweep sweep;
    struct meta_changes changes;  /* if somebody wants to know; the sink's while a batch or the sweep is with it */
    struct meta_changes left_out; /* names that cannot be shown */
    bool reports_changes;         /* somebody wants to know */
    struct {                      /* a caller that got -CV_STORE_WORKS and will ask again for the changes */
        uint64_t session, oldest_ns, until_ns;
    } owed;
    bool lingers;     /* it has ended, and waits only for that caller */
    bool is_reported; /* it counts in master_import_being_listed() */
    struct master_import_batch *filling;
    uint32_t batch_names; /* the capacity of its batches */
    struct list ready;    /* master_import_batch.link */
    uint32_t ready_names; /* in ready and filling */
    struct loop_timer pause;
    /* Bookmarks. */
    uint64_t names_before; /* that an earlier listing had imported when this one took over; `seen` lacks them */
    uint64_t mark_names;   /* of seen, up to mark_key */
    struct buf mark_key;   /* the next bookmark, until its names are imported */
};

struct import_lookup {
    struct import_directory *of;
    struct list link, waits;
    struct ufs_op op;
    struct ufs_watch watch;
    struct ufs_op below;  /* in a bucket, beside op: do keys lie below the name? */
    uint32_t questions;   /* of these two: still running */
    struct buf name, key; /* key: below the attachment's URI */
    uint64_t requested_ns;
    enum meta_sought sought;
    bool known;        /* somebody has an old answer: if it is gone there, it goes here */
    bool overtaken;    /* a listing has imported names meanwhile. It may be older, and have brought this one */
    bool head_only;    /* the response for the object decides whether we ask for keys below the name */
    bool alone;        /* no directory is expected beside its object */
    bool no_directory; /* a fresh page has shown that, so the HEAD decides alone */
    bool beside;       /* there is a directory of that name too */
    bool by_list;      /* its HEAD was refused, so op asks a listing */
    bool other;        /* what was found has another name */
    struct ufs_entry found;
    struct buf extra;          /* what found borrows: a symlink's target, or xattrs */
    struct flat_page *preview; /* that `below` fills; may be NULL */
};

struct import_directory {
    struct master_import *import;
    struct list link, idle; /* bucket; idle */
    uint64_t inode;
    bool compare_only; /* its listings change nothing: it stands beside the one of the same inode whose listings do */
    bool placing, placed; /* placed: attachment and prefix are known */
    struct master_import_place place;
    uint32_t attachment;
    struct buf prefix;
    struct list parked; /* those who wait for that */
    struct list lookups;
    struct list waits; /* for the listing */
    struct listing *listing;
    struct import_account account;
    uint64_t removed_ns;              /* when a name was found to be gone: older flat pages may still have it */
    uint64_t missed_ns, missed_name;  /* when a look-up last found nothing; the hash of its name */
    uint64_t date_refused_ns;         /* when the store has refused to list it for its date */
    struct import_lookup *previewing; /* it has no name, and only brings the preview; may be NULL */
};

/* A listed directory with many subdirectories. */
struct import_walk {
    uint32_t attachment;
    uint64_t inode, used_ns;
    struct buf children; /* their keys, each with a final zero */
    struct walk_place {
        uint32_t offset, number;
    } at, ahead;         /* the next one to be visited, and to be asked for */
    uint32_t imported;   /* children before this number may have been imported ahead */
    uint32_t steps;      /* visits in order */
    uint32_t keys_each;  /* below a child, as far as we have seen */
    bool has_small_leaf; /* the child that was listed last has few files, and no directory */
    bool in_flat_tree;   /* one page had all of them, so it needs no spans */
};

struct master_import {
    struct master_ufs *ufs;
    struct loop *loop;
    struct master_import_sink sink;
    struct list buckets[IMPORT_BUCKETS];
    struct list idle;             /* the longest idle first */
    struct list queued;           /* listings */
    struct list waits;            /* all */
    uint32_t idle_count, running; /* listings begun */
    uint64_t progress_ns;         /* of any listing: those in the queue get nearer to their turn */
    struct loop_timer tick, expiry;
    struct import_flat flat;
    struct import_walk walks[16];
    struct list spans, awaiting; /* that run; listings that wait for one */
    struct list datings;
    struct listing *buyer; /* the last one that is to ask for a flat page, until that has come; or NULL */
    uint32_t span_count;
    void (*span_ended)(struct master_import *m);
    struct list renewals;             /* of trees, the oldest first */
    struct loop_timer renewals_timer; /* lets them go on */
    struct list undecided;            /* listings that await a tree, and have to choose their next page */
    uint32_t given_count;             /* listings */
    uint64_t term;
    _Atomic uint64_t forgotten_ns; /* older flat pages do not count */
    _Atomic uint64_t written_ns;   /* nor those of writable attachments */
    _Atomic uint64_t uses[4096];   /* of expiring listings: a hash in the high half, a count in the low one */
    _Atomic uint16_t reported[64]; /* listings, by their directory's bit */
    _Atomic uint16_t listing_counts[META_LISTING_COUNTS]; /* see master_import_listings() */
    _Atomic bool stopping;
    _Atomic uint32_t active; /* looks and listings */
    _Atomic uint64_t lookups, listings, listings_failed, names, names_skipped, waiting;
};

/* --- master_import_tree.c */
void import_tree_init(struct master_import *m);
void import_tree_stop(struct master_import *m);
void import_tree_fini(struct master_import *m);
/* Was it the top of a walk whose keys fit into one page? */
bool import_tree_is_small(const struct import_directory *d);
/* A directory that is old, or will be soon, was used. Renewing it alone would cost so many HEADs. Returns whether the
 * renewal of a tree around it is under way. */
bool import_tree_pay(struct import_directory *d, const struct master_import_wait *w, uint32_t heads, uint64_t now);
/* Has a renewal begun that can bring this directory within a few pages? */
bool import_tree_brings(const struct import_directory *d, uint64_t now);
/* Takes a listing out of the queue. It gets its keys from that renewal, or is queued again. */
void import_tree_await(struct listing *l);
void import_tree_leave(struct listing *l);

/* --- master_import_bookmark.c */
/* Before the first page: go on where an earlier listing stopped, if that one is recent enough for all who wait. */
void import_bookmark_resume(struct listing *l);
/* All keys up to l->after have become so many names. */
void import_bookmark_offer(struct listing *l, uint64_t names);
/* A batch has been imported. */
void import_bookmark_save(struct listing *l, bool complete);

/* --- master_import_directory.c */
struct import_directory *import_find(struct master_import *m, uint64_t inode, bool compare_only); /* NULL: not here */
struct import_directory *import_find_or_add(struct master_import *m, uint64_t inode,
                                            bool compare_only); /* NULL: no memory */
/* The same, for a caller that knows its place. NULL also if it has another place, or is being placed. */
struct import_directory *import_find_at(struct master_import *m, uint64_t inode, uint32_t attachment,
                                        struct text prefix);
/* It may have nothing to do now. */
void import_idle(struct import_directory *d);
void import_directory_free(struct import_directory *d);
/* What keys of its names begin with, below the attachment's URI. */
struct text import_prefix_of(const struct import_directory *d);
int import_set_prefix(struct import_directory *d, struct text prefix); /* Errors: -ENOMEM. */
struct rec_freeze import_freeze_of(const struct import_directory *d);
/* For ufs_op.as_of_ns. */
uint64_t import_as_of_ns(const struct import_directory *d);
/* Has a freeze answered w? If not, w may now wait for all names: a look-up would show the present object. */
bool import_freeze_serves(struct import_directory *d, struct master_import_wait *w);
/* Hadoop's older connectors and EMR mark a directory with an empty object of this suffix. Write-back would not move or
 * delete it with its directory, so it stays a file in writable attachments. */
#define IMPORT_FOLDER_SUFFIX "_$folder$"
bool import_reads_markers(const struct import_directory *d);
/* The directory that this object marks; empty: none. */
struct text import_marked_folder(const struct import_directory *d, struct text name, const struct ufs_entry *e);
/* Keys of the attachment that were asked for before this time may lack a change that we know of. */
uint64_t import_outdated_ns(struct master_import *m, uint32_t attachment);
/* Flat pages of the attachment that were asked for before this time do not count. */
uint64_t import_flat_oldest_ns(struct master_import *m, uint32_t attachment);
const struct flat_page *import_flat_page_of(const struct import_directory *d, uint64_t oldest_ns); /* NULL: none */
/* Is it in a read-only bucket that we may list ahead, and whose metadata we do not show? */
bool import_is_plain(const struct import_directory *d);
bool import_has_unique_names(const struct import_directory *d); /* see UFS_UNIQUE_NAMES */
/* NULL: it has none with entries. Unless the directory is plain, they lack metadata, and only tell files from directories. */
const struct flat_page *import_preview_of(const struct import_directory *d, uint64_t oldest_ns);
/* The same, if it has just been requested for the directory's date, and may answer for a listing. */
const struct flat_page *import_dating_preview_of(const struct import_directory *d, uint64_t oldest_ns);

/* After -CV_UFS_FAILED, one that has an old answer stays until it is known whether the store is down. */
void import_wait_end(struct master_import_wait *w, int result);
/* A job would rather wait for a whole listing than pay for its name twice. */
static inline bool import_waits_for_all(const struct master_import_wait *w)
{
    return w->job_names >= IMPORT_PAGE_HEADS;
}
void import_waits_end(struct list *waits, int result);
/* What an under file system says, as those who wait see it: that it cannot be reached, or lets us in no more, is not said
 * of the master. */
int import_said(int result);
/* Cancelled: we stop, or the attachment is gone: then the namespace knows best. */
int import_result_of(const struct master_import *m, int result);

/* Names to be imported: filled (errors: -ENOMEM), sealed, given to the sink, which answers by master_import_done(). */
struct master_import_batch *import_batch_new(struct import_directory *d, uint32_t capacity, uint64_t requested_ns);
void import_batch_free(struct master_import_batch *b);
int import_batch_add(struct master_import_batch *b, struct text name, struct text key, const struct ufs_entry *e);
int import_batch_add_gone(struct master_import_batch *b, struct text name);
void import_batch_close(struct master_import_batch *b);
void import_batch_give(struct master_import_batch *b);

/* --- master_import_listing.c */
/* Queue one. Errors: -ENOMEM. */
int import_listing_start(struct import_directory *d);
/* Import a page that has all of the directory: for the listing that awaits it, or as a guess. Its end starts
 * renewals_timer. */
void import_listing_give(struct import_directory *d, const struct flat_page *p);
/* Begin those that may run by now. */
void import_listing_next(struct master_import *m);
/* A span has ended: those that wait for one look again. */
void import_listing_resume(struct master_import *m);
/* Is a flat page on its way that begins before the directory? */
bool import_listing_brings(const struct import_directory *d);
void import_listing_fail(struct listing *l, int error);
void import_listing_imported(struct listing *l, const struct master_import_batch *b, int error);
void import_listing_swept(struct listing *l, int error);

/* --- master_import_walk.c */
/* Each entry of a listing; its end, if it is whole. */
void import_walk_note(struct listing *l, const struct ufs_entry *e);
void import_walk_listed(struct listing *l);
/* A program wants all names of the directory. */
void import_walk_visit(struct import_directory *d, bool for_job, uint64_t oldest_ns, uint64_t now);
/* After that visit: the next directories that are worth importing with it, from import_find_at(). Returns their number. */
#define IMPORT_AHEAD_MAX 64u
unsigned import_walk_next(const struct import_directory *d, uint64_t oldest_ns,
                          struct import_directory *ret[IMPORT_AHEAD_MAX]);
/* Is a flat page on its way that should have them? */
bool import_walk_brings(const struct import_directory *d, uint64_t oldest_ns);
void import_walk_stop(struct master_import *m);

/* --- master_import_date.c */
/* Let w wait for the dates that it wants. */
void import_date_request(struct import_directory *d, struct master_import_wait *w);
void import_date_stop(struct master_import *m);

/* --- master_import_lookup.c */
/* One that sends nothing yet. NULL: no memory. */
struct import_lookup *import_lookup_new(struct import_directory *d, struct text name);
void import_lookup_end(struct import_lookup *k, int result);
/* Let w wait for its name alone. */
void import_lookup_name(struct import_directory *d, struct master_import_wait *w, bool by_preview);
/* Ask for the directory's preview. Look-ups that may use it wait for it. */
void import_lookup_preview(struct import_directory *d);
void import_lookup_instead(struct import_directory *d, struct master_import_wait *w); /* of waiting for the listing */
void import_lookup_cancel(struct import_lookup *k);
void import_lookup_imported(struct import_lookup *k, int error);
