/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Imports the names of stores into the namespace. A request that needs unknown names of a directory waits here. The
 * import queries the store, turns its response into ordinary batches, and the request is then retried.
 *
 *      one name    is looked up alone (ufs_stat), until a listing is cheaper (master_import_plan.c)
 *      directory   is listed page by page. Names go to the sink in batches of at most IMPORT_NAMES, one at a time.
 *                  A pause as long as the batch took leaves half of the applier's time to others. A page is read
 *                  only while the previous one is imported, so a listing holds two pages in memory
 *
 * Requests for the same names share one query, if it began late enough (oldest_ns). A listing that fails halfway keeps
 * its imported names. The directory then stays partial, and the waiting requests get the error. A complete listing
 * removes the names that it did not contain.
 *
 * A request waits while the store is slow, and transient failures are retried. A request uses an expired result
 * (`known`) only if the store is down. master_import_plan.c has the rules.
 *
 * Owner: the loop of master_ufs.h, unless marked otherwise.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "attachment/directory_date.h"
#include "base/list.h"
#include "base/text.h"
#include "master/attachments/master_ufs.h"
#include "meta/meta_sought.h"

#define IMPORT_NAMES 500 /* the most names in a batch */

struct master_import;

/* --- batches of names --- */
struct master_import_name {
    struct text name;   /* the name in the namespace, escaped */
    struct text key;    /* the key below the directory's key; empty: equal to the name; "/": the empty key */
    struct text target; /* the target of a symlink */
    struct text xattrs; /* the extended attributes, encoded as in base/syntax/xattr_list.h */
    struct text version;
    uint32_t storage_class;
    uint64_t mtime_ns; /* the content's mtime; 0: use that of the identity */
    enum ufs_type type;
    struct ufs_identity identity;
    uint32_t mode, uid, gid; /* permissions and owner; mode 0: the store has none for this name */
    bool unchecked;          /* no LIST has checked whether a directory has this name too */
    bool gone;               /* the name does not exist in the store; no other field is set */
};

struct import_directory;
struct import_lookup;

struct master_import_batch {
    uint64_t directory;
    uint64_t requested_ns; /* when the store was queried; with complete: when the listing began */
    bool complete;         /* this is the listing's last batch, and the directory has `total` names */
    bool guess;            /* the listing is speculative */
    uint64_t total;
    uint64_t took_ns;           /* with complete: how long the listing took; 0: not known */
    struct directory_date date; /* the directory's date; set only with `complete` */
    struct text dated; /* if not empty, an array of struct dated_directory; only these dates are imported then */
    bool more_here; /* result, with complete: the namespace has names that the listing lacks, which must be removed */
    struct meta_changes *changes; /* collects the resulting changes; may be NULL */
    bool compare_only;            /* only report the changes */
    struct loop_job job;          /* this and the next field are for the use of struct master_import_sink */
    void *sink;
    uint32_t count;

    /* The following fields are private to the implementation. */
    uint32_t capacity;
    struct list link;
    struct import_directory *of;
    struct import_lookup *lookup; /* the lookup that made the batch; NULL: a listing did */
    struct buf texts;
    uint64_t began_ns;

    struct master_import_name names[];
};

/* A request to remove the names of a directory that its complete listing did not contain. */
struct master_import_sweep {
    uint64_t directory;
    uint64_t requested_ns; /* when the listing began */
    /* Returns whether the listing had this name; runs under the namespace's lock, on any thread. */
    bool (*listed)(void *arg, struct text name);
    void *arg;
    struct meta_changes *changes; /* collects the resulting changes; may be NULL */
    bool compare_only;
    struct directory_date date;
    bool forgets;        /* the removal forgets the directory's files, and no listing has run */
    struct loop_job job; /* this and the next field are for the use of struct master_import_sink */
    void *sink;

    /* The following fields are private to the implementation. */
    struct import_directory *of;
};

/* A query for a directory's location in a store: its attachment, and the prefix of its keys. */
struct master_import_place {
    uint64_t directory;
    /* The query's results follow. */
    uint32_t attachment;
    struct text prefix;  /* key below the attachment's URI: "" or with a final '/'; copied by master_import_placed() */
    struct loop_job job; /* this and the next field are for the use of struct master_import_sink */
    void *sink;

    /* The following fields are private to the implementation. */
    struct import_directory *of;
};

/* The callbacks through which the import reaches the namespace. All calls run on the loop. An asynchronous one
 * completes there exactly once, and never within the call. */
struct master_import_sink {
    void *arg;
    /* Imports names. Completes with master_import_done(), once they are committed or have failed. */
    void (*import)(void *arg, struct master_import_batch *b);
    /* Finds a directory's attachment and key prefix. Completes with master_import_placed(). */
    void (*place)(void *arg, struct master_import_place *p);
    /* Removes the names that a listing did not contain. Completes with master_import_swept(). */
    void (*sweep)(void *arg, struct master_import_sweep *s);
    /* mark() stores the position of a long listing (its bookmark), or deletes it if `names` is 0, and reports no
     * result. recall() finds the bookmark at once, and puts its key into `key`. Both may be NULL. */
    void (*mark)(void *arg, const struct rec_bookmark *b);
    bool (*recall)(void *arg, uint64_t directory, struct rec_bookmark *ret, struct buf *key);
    /* Returns the inode of a subdirectory that has no names yet, or 0. May be NULL. */
    uint64_t (*unlisted)(void *arg, uint64_t parent, struct text name);
    /* Returns the directory at this path if it has names, or 0. *ret_listed says whether it has all of them. May be
     * NULL. */
    uint64_t (*visited)(void *arg, uint32_t attachment, struct text path, bool *ret_listed);
    /* Returns whether the directory has subdirectories, and its whole tree is listed and has fewer than `names` names.
     * May be NULL. */
    bool (*is_small_tree)(void *arg, uint64_t directory, uint32_t names);
    /* Returns the record of whether and at which time the attachment is frozen, without the digest of its files. May be
     * NULL. */
    struct rec_freeze (*freeze)(void *arg, uint32_t attachment);
};
void master_import_done(struct master_import_batch *b, int error);
void master_import_swept(struct master_import_sweep *s, int error);
void master_import_placed(struct master_import_place *p, int error);

/* --- waiting requests --- */
struct master_import_wait {
    struct text prefix; /* the directory's key according to the caller; empty: not given */
    uint64_t directory;
    struct text name; /* the wanted name, or empty for all; valid until the wait ends */
    /* If not empty, only the modification times of these directories are wanted (undated_next()); valid until the wait
     * ends. */
    struct text undated;
    uint64_t oldest_ns;    /* a query that began at this time or later is fresh enough */
    uint64_t staleness_ns; /* how long the result also serves later requests */
    uint64_t term;         /* the term of our leadership; 0: not given */
    bool known;            /* the namespace has stale metadata from an earlier query of the store */
    bool only_name;        /* look up `name` and never list: no later request could use the listing */
    bool guess_lacks_name; /* a fresh speculative listing did not have the name */
    /* in_tree: a recursive listing of a surrounding tree could renew the directory. wants_listing: list all names, or
     * only look up `name` if that is too slow. */
    bool in_tree, wants_listing;
    bool patient;  /* after -CV_STORE_WORKS the client retries, with the same oldest_ns and a new deadline */
    bool for_time; /* all names are wanted only for the directory's time, as while a path is resolved */
    /* The wait ends with -EINPROGRESS once the first names are imported: see wire/early_page.h. */
    bool wants_early_page;
    /* If not empty, the names with the prefix that follows this name will do: see wire/prefix_page.h. The wait may then
     * end with -EINPROGRESS: only those are imported, or with -ERANGE: that takes the whole listing. */
    struct text before_prefix;
    bool for_job;                 /* a job lists the directory, perhaps together with the directories before it */
    enum meta_sought sought;      /* what the caller expects the one name to be */
    uint32_t job_names;           /* how many names a job will look up here, including this one; 0: not given */
    struct meta_changes *changes; /* collects the directory's differences from the store; may be NULL */
    uint64_t session;             /* the session that wants `changes` */
    bool compare_only;            /* with changes: leave the namespace unchanged */
    bool forgets; /* with changes: forget the directory's files, without a query; -CV_BUSY during a listing */
    uint64_t deadline_ns;
    const _Atomic bool *cancelled; /* may be NULL */
    struct loop *loop;             /* the loop that gets `job` when the wait ends */
    struct loop_job job;           /* the caller sets job.run */
    /* The result of the wait. 0: retry the request. -ENOENT: the store has no such name or directory. -CV_DEADLINE,
     * -CV_CANCELLED, -CV_STOPPING. -CV_BUSY: too many requests wait. -EACCES (only with `known`), -CV_UFS_FAILED and
     * others are the store's errors, which are logged: see master_ufs_failing(). */
    int result;
    bool store_is_down; /* set together with the result -CV_UFS_FAILED */

    /* The following fields are private to the implementation. */
    struct list link, all;
    struct master_import *import;
    struct loop_job request_job;
    uint32_t attachment;
    uint64_t began_ns;  /* when the directory's key prefix was known; 0: not yet */
    uint64_t failed_ns; /* when the query failed, or 0; the request then waits to learn whether the store is down */
    bool of_listing;
    uint32_t uses;               /* if not 0, no request waits; this counts the uses of a listing that expires soon */
    uint64_t listed_ns, entries; /* the time and size of the expiring listing */
};

int master_import_new(struct master_ufs *ufs, const struct master_import_sink *sink, struct master_import **ret);
struct master_import *master_import_free(struct master_import *m); /* call it after the loop has ended; accepts NULL */
DEFINE_CLEANUP(struct master_import *, master_import_free)

struct meta_request;
/* Any thread. Builds the wait for a request that got -CV_NOT_LISTED. The caller adds the term, the deadline, the loop
 * and the job. */
struct master_import_wait master_import_wait_of(const struct meta_request *q, uint64_t received_ns);
/* Any thread. Starts the import of the names that a request lacks. The import owns the struct until its job runs. */
void master_import_want(struct master_import *m, struct master_import_wait *w);
/* Any thread. Evaluates a finished wait. Returns 0 to run the request again, or the error for its response. */
int master_import_outcome(struct master_import *m, const struct master_import_wait *w, struct meta_request *q);

struct meta_expiring;
/* Any thread. Counts a use of a listing that expires soon. Enough uses renew it, so that no request has to wait. */
void master_import_used(struct master_import *m, const struct meta_expiring *listing, uint64_t term);

/* Any thread. Lists a directory in the background. */
void master_import_list(struct master_import *m, uint64_t directory, uint64_t term);
/* Any thread. Returns a mask with the bit `inode % 64` set for each directory whose background listing still runs. */
uint64_t master_import_being_listed(const struct master_import *m);

/* Any thread. Returns the counts of running listings, indexed by the directory's inode % META_LISTING_COUNTS. */
const _Atomic uint16_t *master_import_listings(const struct master_import *m);

/* Any thread. Invalidates all prefetched keys, because a store may have changed. */
void master_import_forget(struct master_import *m);
/* Invalidates the prefetched keys of writable attachments only. Call it before the namespace records that write-back
 * has changed a store. */
void master_import_forget_writable(struct master_import *m);

/* Ends all waits, and refuses new ones. Pending calls to the namespace must still complete. Do not call it on
 * the loop. */
void master_import_stop(struct master_import *m);
/* Waits until all calls to the namespace have completed. Call it before master_ufs_stop(). */
void master_import_end(struct master_import *m);

/* Counters since the start. Any thread may read them. */
struct master_import_stats {
    uint64_t lookups, listings, listings_failed, names, names_skipped;
    uint64_t waiting; /* requests that are waiting now */
};
void master_import_get_stats(const struct master_import *m, struct master_import_stats *ret);
