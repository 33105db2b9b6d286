/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the mtime (the *date*) of a bucket's directory, which the bucket does not store. On a disk, a directory has
 * the time at which its last name came. An object came no later than its upload, and a subdirectory no later than the
 * upload of any object below it. So a date needs all names of the directory, and one object or more below each
 * subdirectory:
 *
 * - Down to the millisecond, it is the upload time of the newest of these objects.
 * - The microseconds are a digest of the names. Programs read a directory again only when its time has changed, and
 *   many buckets count whole seconds. Adding or deleting one name always changes the digest.
 *
 * master/import/master_import_date.c searches the bucket, and meta/step/meta_date.h decides when.
 */
#pragma once

#include <limits.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/text.h"

#define DATE_DIGESTS       64000u
#define DATE_DIGEST_NS     1000u
#define DATE_MS_DIGESTS    1000u       /* so many digests fit into the microseconds of a date */
#define DATE_HIDDEN_PREFIX ".curvine-" /* such names come and go with our uploads, and do not count */
#define DATE_LARGE_NAMES   1000u       /* a directory with so many names does not fit into one page of a listing */

struct directory_date {
    uint64_t newest_ns; /* the upload time of the newest object; 0: none was seen */
    uint32_t digest, names, directories;
    bool has_all_names;
};

static inline bool directory_date_counts(struct text name)
{
    const uint32_t prefix_n = strlen(DATE_HIDDEN_PREFIX);
    return name.n && (name.n < prefix_n || memcmp(name.p, DATE_HIDDEN_PREFIX, prefix_n) != 0);
}

/* Adds an entry, in any order. `name` is relative to the directory. The name of a subdirectory ends with '/'. */
static inline void directory_date_add(struct directory_date *d, struct text name, uint64_t mtime_ns)
{
    if (!directory_date_counts(name))
        return;
    const bool is_directory = name.p[name.n - 1] == '/';
    const uint32_t hash = hash_bytes(0, name.p, name.n) % DATE_DIGESTS;
    d->digest = (d->digest + hash + (hash % DATE_MS_DIGESTS == 0)) % DATE_DIGESTS;
    d->names++;
    d->directories += is_directory;
    if (!is_directory && mtime_ns > d->newest_ns)
        d->newest_ns = mtime_ns;
}

/* Returns the digest plus one, or 0 if names are missing. */
static inline uint32_t directory_date_fingerprint(const struct directory_date *d)
{
    return d->has_all_names ? d->digest + 1 : 0;
}

static inline int64_t directory_date_ns(uint64_t newest_ns, uint32_t digest)
{
    return (int64_t)(newest_ns / NS_PER_MS * NS_PER_MS + (uint64_t)(digest % DATE_MS_DIGESTS) * DATE_DIGEST_NS);
}

/* How much a date may cost: for a path or a listing, in a read-only or a writable attachment. */
enum date_budget { DATE_READ_PATH, DATE_READ_LISTING, DATE_WRITE_PATH, DATE_WRITE_LISTING };

/* A directory whose date must be searched in the bucket before a request can be served. */
struct undated_directory {
    uint64_t inode;
    uint64_t shown_ns;    /* the time that the directory has so far */
    uint32_t fingerprint; /* the search may end once it knows that the directory still has these names; 0: none */
    uint16_t budget;      /* enum date_budget */
    bool has_changed;     /* cached pages may lack a change that the namespace knows */
    bool needs_marker;    /* the result must have marker_ns */
    struct text prefix;   /* the directory's key: "" or with a trailing '/' */
};

/* Appends to a packed list of struct undated_directory. `key` takes the place of d->prefix. Errors: -ENOMEM. */
static inline int undated_append(struct buf *list, const struct undated_directory *d, struct text key)
{
    const uint32_t n = key.n + (key.n > 0);
    const int r = buf_append(list, d, offsetof(struct undated_directory, prefix)) ?: buf_append(list, &n, sizeof(n));
    return r < 0 || !key.n ? r : buf_append(list, key.p, key.n) ?: buf_append(list, "/", 1);
}

static inline bool undated_next(struct text *list, struct undated_directory *ret)
{
    const uint32_t fields_n = offsetof(struct undated_directory, prefix), head_n = fields_n + sizeof(ret->prefix.n);
    if (!list->n)
        return false;
    memcpy(ret, list->p, fields_n);
    memcpy(&ret->prefix.n, list->p + fields_n, sizeof(ret->prefix.n));
    ret->prefix.p = list->p + head_n;
    *list = (struct text){ret->prefix.p + ret->prefix.n, list->n - head_n - ret->prefix.n};
    return true;
}

/* The result for a struct undated_directory. */
struct dated_directory {
    uint64_t inode;
    uint64_t requested_ns; /* when the oldest page of the search was requested */
    uint64_t marker_ns;    /* the upload time of the directory's own object; 0: none was seen */
    struct directory_date date;
    enum date_budget budget;
    bool is_exact;         /* the search has seen all names, and an object below each subdirectory */
    bool has_only_grown;   /* the names from up to shown_ns still have the fingerprint */
    bool has_failed;       /* the store was slow or has failed, so a later search may do better */
    bool is_newest_direct; /* `newest` is an object, and no subdirectory */
    uint8_t newest_n;
    char newest[NAME_MAX]; /* the name that has given date.newest_ns, without a final '/' */
};
