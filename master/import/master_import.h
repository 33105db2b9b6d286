/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Brings names of under file systems into the namespace. A request that meets a directory with unknown names waits
 * here. The under file system is asked, its response becomes ordinary batches, and the request is tried again.
 *
 *      one name    asked for by itself (ufs_stat), until a listing is cheaper (master_import_plan.c)
 *      directory   listed page by page; names go in batches of at most IMPORT_NAMES to the sink, one listing batch at a
 *                  time and with a pause as long as it took: half of the apply thread's time is left to others. A page is read
 *                  while the one before it is imported, and not before: memory is two pages a listing
 *
 * Requests for the same names share one answer, if it was asked for late enough (oldest_ns). A listing that fails half
 * way keeps what it brought; the directory stays partial, and the waiting requests get its error. After a whole
 * listing, names that it did not have are removed.
 *
 * A request waits while the store is slow, and transient failures are retried. Only if the store is down does a request take the
 * old answer that it has (known). master_import_plan.c has the rules.
 *
 * Owner: the loop of master_ufs.h, but for what is marked.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "attachment/directory_date.h"
#include "base/list.h"
#include "base/text.h"
#include "master/attachments/master_ufs.h"
#include "meta/meta_sought.h"

#define IMPORT_NAMES 500 /* in a batch */

struct master_import; /* opaque */

/* --- what is brought --- */
struct master_import_name {
    struct text name;   /* in the namespace: escaped */
    struct text key;    /* within the directory's key; empty: as the name; "/": it is the empty one */
    struct text target; /* of a symlink */
    struct text xattrs; /* base/xattr_list.h */
    struct text version;
    uint32_t storage_class;
    uint64_t mtime_ns; /* of the content; 0: that of the identity */
    enum ufs_type type;
    struct ufs_identity identity;
    uint32_t mode, uid, gid; /* mode 0: the store has none */
    bool unchecked;          /* as in struct meta_import_name */
    bool gone;               /* there is no such name (any more); nothing else is set */
};

struct import_directory;
struct import_lookup;

struct master_import_batch {
    uint64_t directory;
    uint64_t requested_ns; /* when the store was asked for them; with complete: when the listing began */
    bool complete;         /* after these the directory has no other names: it has `total` */
    bool guess;            /* nobody has asked for its listing */
    uint64_t total;
    uint64_t took_ns;             /* with complete: how long the listing took; 0: not known */
    struct directory_date date;   /* with complete */
    struct text dated;            /* as in struct meta_import */
    bool more_here;               /* result, with complete: there are others here, to be swept */
    struct meta_changes *changes; /* what they change is noted there; NULL: nobody wants to know */
    bool compare_only;            /* and nothing is changed */
    struct loop_job job;          /* the sink's, as the next */
    void *sink;
    uint32_t count;

    /* Private. */
    uint32_t capacity;
    struct list link;
    struct import_directory *of;
    struct import_lookup *lookup; /* a batch of this look; NULL: of a listing */
    struct buf texts;
    uint64_t began_ns;

    struct master_import_name names[];
};

/* Take away names that a listing did not have. */
struct master_import_sweep {
    uint64_t directory;
    uint64_t requested_ns;                       /* when the listing began */
    bool (*listed)(void *arg, struct text name); /* under the namespace's lock, on any thread */
    void *arg;
    struct meta_changes *changes; /* as in a batch */
    bool compare_only;
    struct directory_date date;
    bool forgets;        /* as in a wait */
    struct loop_job job; /* the sink's, as the next */
    void *sink;

    /* Private. */
    struct import_directory *of;
};

/* Where a directory lies. */
struct master_import_place {
    uint64_t directory;
    /* Results. */
    uint32_t attachment;
    struct text prefix;  /* key below the attachment's URI: "" or with a final '/'; copied by master_import_placed() */
    struct loop_job job; /* the sink's, as the next */
    void *sink;

    /* Private. */
    struct import_directory *of;
};

/* The namespace, as far as importing sees it. All run on the loop and are answered there, once, not within the call. */
struct master_import_sink {
    void *arg;
    /* Take names in: by master_import_done() with 0 when they can be seen (committed), or an error. */
    void (*import)(void *arg, struct master_import_batch *b);
    /* Say where a directory lies: by master_import_placed(). */
    void (*place)(void *arg, struct master_import_place *p);
    /* By master_import_swept(). */
    void (*sweep)(void *arg, struct master_import_sweep *s);
    /* Keep a listing's bookmark (names 0: forget it), and find it again; its key goes into `key`. Nobody answers these. May be NULL. */
    void (*mark)(void *arg, const struct rec_bookmark *b);
    bool (*recall)(void *arg, uint64_t directory, struct rec_bookmark *ret, struct buf *key);
    /* The inode of a subdirectory that has no names yet, or 0. It answers at once. May be NULL. */
    uint64_t (*unlisted)(void *arg, uint64_t parent, struct text name);
    /* The directory at this path, if it has names, or 0; and whether it has all. It answers at once. May be NULL. */
    uint64_t (*visited)(void *arg, uint32_t attachment, struct text path, bool *ret_listed);
    /* As meta_path_is_small_tree(). It answers at once. May be NULL. */
    bool (*is_small_tree)(void *arg, uint64_t directory, uint32_t names);
    /* The freeze of an attachment, without its digest. It answers at once. May be NULL. */
    struct rec_freeze (*freeze)(void *arg, uint32_t attachment);
};
void master_import_done(struct master_import_batch *b, int error);
void master_import_swept(struct master_import_sweep *s, int error);
void master_import_placed(struct master_import_place *p, int error);

/* --- waiting requests --- */
struct master_import_wait {
    struct text prefix; /* the directory's key as the asker knows it; empty: not said */
    uint64_t directory;
    struct text name;            /* of one name; empty: all of them. Stays in place until done */
    struct text undated;         /* as in struct meta_unlisted. Stays in place until done */
    uint64_t oldest_ns;          /* a response will do that was asked for at this time, or later */
    uint64_t staleness_ns;       /* how long a response serves later requests, too */
    uint64_t term;               /* of our leadership; 0: not said */
    bool known;                  /* there is an old answer */
    bool guess_lacks_name;       /* as in struct meta_unlisted */
    bool in_tree, wants_listing; /* as in struct meta_unlisted */
    bool patient;                /* after -CV_STORE_WORKS it comes again, with the same oldest_ns and a new deadline */
    bool for_time;               /* all names are wanted only for the directory's time, as on the way to a file */
    bool wants_early_page;   /* it ends with -EINPROGRESS when the first names are imported: see wire/early_page.h */
    bool for_job;            /* a job lists it, perhaps together with the directories before it */
    enum meta_sought sought; /* of one name */
    uint32_t job_names;      /* a job will look up so many names here, with this one; 0: not said */
    struct meta_changes *changes; /* of a directory: what is otherwise there is added; NULL: nobody wants to know */
    uint64_t session;             /* with changes: who asks */
    bool compare_only;            /* with changes: leave what is here as it is */
    bool forgets; /* with changes: ask nobody, and forget the directory's files. -CV_BUSY while it is being listed */
    uint64_t deadline_ns;
    const _Atomic bool *cancelled; /* may be NULL */
    struct loop *loop;             /* job is posted there when it is over */
    struct loop_job job;           /* run is the caller's */
    /* 0: look again. -ENOENT: there is no such name (or directory) in the under file system. -CV_DEADLINE, -CV_CANCELLED,
     * -CV_STOPPING, -CV_BUSY too many wait; -EACCES (known), -CV_UFS_FAILED and others: of the under file system, logged, see
     * master_ufs_failing(). */
    int result;
    bool store_is_down; /* with -CV_UFS_FAILED */

    /* Private. */
    struct list link, all;
    struct master_import *import;
    struct loop_job request_job;
    uint32_t attachment;
    uint64_t began_ns;  /* when its place was known; 0: not yet */
    uint64_t failed_ns; /* when its request failed: it waits to hear whether the store is down. Or 0 */
    bool of_listing;
    uint32_t uses;               /* not 0: nobody waits. So many requests have used a listing that expires soon */
    uint64_t listed_ns, entries; /* of that listing */
};

int master_import_new(struct master_ufs *ufs, const struct master_import_sink *sink, struct master_import **ret);
struct master_import *master_import_free(struct master_import *m); /* after the loop has ended. NULL is fine */
DEFINE_CLEANUP(struct master_import *, master_import_free)

/* Any thread: what a request waits for after -CV_NOT_LISTED. The caller adds the term, the deadline, and the way back. */
struct meta_request;
struct master_import_wait master_import_wait_of(const struct meta_request *q, uint64_t received_ns);
/* Any thread: give it away until its job runs. */
void master_import_want(struct master_import *m, struct master_import_wait *w);
/* Then, on any thread. 0: run the request again. Otherwise the error is its response. */
int master_import_outcome(struct master_import *m, const struct master_import_wait *w, struct meta_request *q);

/* Any thread: a request has used a listing that expires soon. Enough of them renew it, so that no request has to wait. */
struct meta_expiring;
void master_import_used(struct master_import *m, const struct meta_expiring *listing, uint64_t term);

/* Any thread: list a directory, although no request waits for that. */
void master_import_list(struct master_import *m, uint64_t directory, uint64_t term);
/* Any thread: which of those listings still run, as in struct meta_request. */
uint64_t master_import_being_listed(const struct master_import *m);

/* Any thread: the counts of all listings that run, as in struct meta_request. */
const _Atomic uint16_t *master_import_listings(const struct master_import *m);

/* Any thread: a store may have changed. Use no keys that were fetched ahead until now. */
void master_import_forget(struct master_import *m);
/* The same for writable attachments only, before the namespace records a step of write-back. */
void master_import_forget_writable(struct master_import *m);

/* Not on the loop: all waiting requests are answered, nothing new begins. What is with the sink must come back. */
void master_import_stop(struct master_import *m);
/* Then: wait until it has. Before master_ufs_stop(). */
void master_import_end(struct master_import *m);

/* Any thread, since start. */
struct master_import_stats {
    uint64_t lookups, listings, listings_failed, names, names_skipped;
    uint64_t waiting; /* requests, now */
};
void master_import_get_stats(const struct master_import *m, struct master_import_stats *ret);
