/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the state of an open directory: one page of its listing, and the names behind the cookies (d_off) that the
 * kernel was given.
 *
 * A cookie is a number that grows with every entry, and always stands for the same name. It means "after the entry with
 * this number", and for that the entry's name is kept. The master lists by name, so continuing after a name is right
 * whatever was made or removed since: no entry that stays is shown twice or left out. Names take DIR_LOG_BYTES at most.
 * After that only the last name of each page is kept, and seekdir() into the middle of such a page counts from its
 * start.
 *
 * A page that is fetched again keeps its cookies if its names are the same, and otherwise gets new ones. rewinddir()
 * and a seekdir() to the first position both arrive as cookie 0. So that cookie forgets the others only if their names
 * take half of DIR_LOG_BYTES.
 *
 *      cookie 0        the start: the listing begins anew
 *      cookie 1, 2     after ".", ".."
 *      cookie 3...     after a name
 *
 * The first page may be an *early page*, which the leader sends before it has listed the whole directory
 * (wire/early_page.h). It is kept, and its cookies lead back into it. Its last cookie stands for the start of the
 * ordinary listing, from whose pages the early names are removed.
 *
 * An NFS server opens the directory anew for each request, and continues at the cookie that its client has. So an
 * unfinished listing is kept (*parked*) when it is closed, and the next open that names one of its cookies takes it
 * over. Otherwise an unknown cookie counts names from the start.
 *
 * Owner: the operation that has it (cvfs_ops_dir.c lets one in at a time).
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/text.h"
#include "client/curvine.h"
#include "fuse/cvfs_state.h"
#include "fuse/directory/cvfs_lister.h"
#include "fuse/directory/cvfs_page.h"

#define CVFS_DIR_LOG_BYTES (4u << 20)
#define CVFS_DOT_COOKIE    2u

struct cvfs_dir {
    pthread_mutex_t lock; /* guards `busy` and `waiting` */
    bool busy;
    struct list waiting; /* the requests that wait for the directory (cvfs_request.link) */

    /* The current page. Its entry i has the cookie `cookie` + 1 + i. */
    struct cvfs_page page;
    uint64_t from; /* the cookie for which the page was fetched */
    uint32_t skip; /* the index of the entry that follows `from` */
    uint64_t cookie;
    bool valid, end;
    struct cvfs_lister *lister; /* prefetches the following pages; may be NULL */
    /* The early page: a first page that the master returned before the store's listing had ended (wire/early_page.h).
     * The listing then starts over, and leaves these names out. Count 0: none. Its cookies follow CVFS_DOT_COOKIE. */
    struct cvfs_page early;
    /* The last name of a page that was skipped, because `early` already had all its names. The listing continues after
     * this name. */
    char passed[UINT8_MAX];

    /* The log of the names that the cookies stand for. */
    struct buf log; /* each name has a u8 length */
    struct cvfs_dir_mark {
        uint64_t cookie;
        size_t at;
    } * marks;
    uint32_t mark_count, mark_capacity, since_mark;
    uint64_t last;        /* the highest cookie that was given out */
    bool finished;        /* a response has said that nothing follows */
    size_t log_bytes_max; /* the limit of `log`, normally CVFS_DIR_LOG_BYTES */
};

int cvfs_dir_new(struct cvfs_dir **ret);
struct cvfs_dir *cvfs_dir_free(struct cvfs_dir *d);

/* The cookie of the page's last entry. */
static inline uint64_t cvfs_dir_page_end(const struct cvfs_dir *d)
{
    return d->cookie + d->page.count;
}

/* Returns the page's index of the entry after cookie: `count` at the end of the last page, or -1: fetch it. */
int64_t cvfs_dir_find(const struct cvfs_dir *d, uint64_t cookie);

/* Returns the name after which to list for cookie ("" for the start). The name is borrowed until the page is taken. */
struct curvine_text cvfs_dir_after(struct cvfs_dir *d, uint64_t cookie);

/* Takes q's result as the page for cookie. Errors: -ENOMEM. */
int cvfs_dir_take(struct cvfs_dir *d, uint64_t cookie, const struct curvine_request *q, uint64_t requested_ns);

/* Keeps a copy of the first page, which the master has returned before the store's listing had ended (an *early page*).
 * Its names are left out of later pages. Errors: -ENOMEM. */
int cvfs_dir_keep_early(struct cvfs_dir *d);

/* Returns whether q has brought only names that the listing has already shown in its early first page
 * (wire/early_page.h). The caller must then not take q's page, but fetch the one after *ret_after. */
bool cvfs_dir_passes(struct cvfs_dir *d, const struct curvine_request *q, struct curvine_text *ret_after);

/* Returns whether the pages after the current one may repeat names that the listing has already shown in its early
 * first page (wire/early_page.h). They must then not be prefetched, since the prefetcher would not remove those
 * names. */
bool cvfs_dir_overlaps_early(const struct cvfs_dir *d);

/* If the entry after cookie is in the saved first page, d->early, makes that the current page and returns 1. Errors:
 * -ENOMEM. */
int cvfs_dir_seek_early(struct cvfs_dir *d, uint64_t cookie);

/* Takes the next page from the prefetcher. False: it has none, so fetch the page. */
bool cvfs_dir_take_next(struct cvfs_dir *d, uint32_t flags);

/* ---- saving a listing's position for a successor daemon ---- */

/* Record the names of a response in *p, for a successor daemon. begin() starts the record of a response for
 * `cookie`, whose first entry has this index in the page. add() appends one name, and returns false if it does not
 * fit. */
void cvfs_dir_place_begin(const struct cvfs_dir *d, uint64_t cookie, uint32_t index, struct cvfs_place *p);
bool cvfs_dir_place_add(const struct cvfs_dir *d, uint32_t index, struct cvfs_place *p);
/* Gives a new cvfs_dir the cookies of a position that the previous daemon saved. Errors: -ENOMEM. */
int cvfs_dir_restore(struct cvfs_dir *d, const struct cvfs_place *p);

/* ---- listings that were closed. Any thread ---- */

#define CVFS_PARKED 16u

struct cvfs_dirs {
    pthread_mutex_t lock;
    struct cvfs_parked {
        uint64_t inode;
        struct cvfs_dir *dir; /* a closed, unfinished listing; NULL: none */
        uint64_t stamp;
    } parked[CVFS_PARKED];
    uint32_t next;
    uint64_t stamp;
};

/* Keeps a closed listing, and takes over d. */
void cvfs_dirs_park(struct cvfs_dirs *s, uint64_t inode, struct cvfs_dir *d);
/* Moves the state of a closed listing of the inode into d, if one has given out this cookie. */
void cvfs_dirs_adopt(struct cvfs_dirs *s, uint64_t inode, uint64_t cookie, struct cvfs_dir *d);
void cvfs_dirs_fini(struct cvfs_dirs *s);
