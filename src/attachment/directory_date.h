/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the mtime (the *date*) of a bucket's directory, which the bucket does not store. It is a function of the
 * directory's keys, so all clusters agree:
 *
 * - Down to the millisecond, it is the upload time of the newest object directly in the directory.
 * - The microseconds are a digest of the names and ETags. Programs read a directory again only when its time has changed, and a
 *   deletion leaves no newer object. Adding or deleting one name always changes the digest.
 *
 * master/import/master_import_date.c has the rules for directories without objects, and for large ones.
 */
#pragma once

#include "base/clock.h"
#include "base/hash.h"
#include "base/text.h"

/* 2000-01-01, for a store that gives no time. ZIP files cannot hold 1970. */
#define DATE_FIXED_NS     (946684800 * NS_PER_S)
#define DATE_SIBLINGS_MAX 64u /* among more sibling directories, none gets its own request to find its mtime */
#define DATE_DEPTH_MAX    4u  /* a directory without objects takes its time from at most so many levels below */
#define DATE_DIGESTS      1000u
#define DATE_DIGEST_NS    1000u

struct directory_date {
    uint64_t newest_ns; /* the upload time of the newest object; 0: the directory has no object */
    uint32_t digest, names, directories;
    bool is_known;
    bool is_large; /* the listing has more than one page, and newest_ns covers only the first */
};

/* Adds an entry, in any order. `name` is relative to the directory. The name of a subdirectory ends with '/'. */
static inline void directory_date_add(struct directory_date *d, struct text name, const char *etag, uint64_t mtime_ns)
{
    const bool is_directory = name.n && name.p[name.n - 1] == '/';
    const uint64_t hash = hash_bytes(is_directory ? 0 : hash_bytes(0, etag, strlen(etag)), name.p, name.n);
    d->digest = (d->digest + 1 + hash % (DATE_DIGESTS - 1)) % DATE_DIGESTS;
    d->names++;
    d->directories += is_directory;
    if (!is_directory && mtime_ns > d->newest_ns)
        d->newest_ns = mtime_ns;
}

static inline int64_t directory_date_ns(const struct directory_date *d)
{
    return (int64_t)((d->newest_ns ?: DATE_FIXED_NS) / NS_PER_MS * NS_PER_MS + (uint64_t)d->digest * DATE_DIGEST_NS);
}

/* A directory whose mtime must be computed from a listing of the bucket before a request can be served. */
struct undated_directory {
    uint64_t inode;
    struct text prefix; /* the directory's key: "" or with a trailing '/' */
};

/* Appends to a packed list of struct undated_directory. Errors: -ENOMEM. */
static inline int undated_append(struct buf *list, uint64_t inode, struct text key)
{
    const uint32_t n = key.n + (key.n > 0);
    return buf_append(list, &inode, sizeof(inode))  ?: buf_append(list, &n, sizeof(n))
           ?: key.n ? buf_append(list, key.p, key.n) ?: buf_append(list, "/", 1) : 0;
}

static inline bool undated_next(struct text *list, struct undated_directory *ret)
{
    const uint32_t head = sizeof(ret->inode) + sizeof(ret->prefix.n);
    if (!list->n)
        return false;
    memcpy(&ret->inode, list->p, sizeof(ret->inode));
    memcpy(&ret->prefix.n, list->p + sizeof(ret->inode), sizeof(ret->prefix.n));
    ret->prefix.p = list->p + head;
    *list = (struct text){ret->prefix.p + ret->prefix.n, list->n - head - ret->prefix.n};
    return true;
}

/* The result for a struct undated_directory: the mtime that the bucket's listing has given. */
struct dated_directory {
    uint64_t inode;
    struct directory_date date;
};
