/* SPDX-License-Identifier: Apache-2.0 */
/* Collects and sorts the entries of one page of a bucket's listing, because services return objects and common prefixes
 * separately. */
#pragma once

#include "ufs/bucket/bucket_headers.h"
#include "ufs/ufs.h"

struct bucket_page_entry {
    char *key;
    size_t key_n;
    struct buf extra; /* holds the symlink's target or the xattrs */
    /* The entry for the caller, which borrows `key` and `extra` once the page is sorted. Type 0 marks a deleted key. */
    struct ufs_entry entry;
    bool described;  /* the listing included the entry's metadata and xattrs, so no HEAD is needed */
    bool indirect;   /* an OSS symlink: it reads as its target, whose identity needs a HEAD */
    bool unproved;   /* a prefix in a listing of versions; it may have had no live key at the requested time */
    bool latest;     /* this is the latest version of its key */
    uint32_t number; /* the entry's position in the response */
};

/* All zero is an empty page. */
struct bucket_page {
    struct bucket_page_entry *entries;
    size_t count, capacity;
    bool more;          /* further pages follow */
    struct buf token;   /* requests the next page; zero-terminated */
    struct buf marker;  /* without a token, the next page begins after this key */
    bool first_version; /* the response is from version 1 of S3's ListObjects */
    bool unordered;     /* the page's objects, or its prefixes, had to be sorted */
    size_t longest_run; /* the most objects or prefixes in a row that came in ascending order */
    bool needs_order;   /* an old version can be told from the newest only if the pages come in order */
    int error;          /* the metadata of an entry could not be read */
};

void bucket_page_entry_fini(struct bucket_page_entry *e);
void bucket_page_fini(struct bucket_page *p);

/* Adds an entry, and copies its key. Errors: -CV_BAD_MESSAGE more entries than any service gives; -ENOMEM. */
int bucket_page_add(struct bucket_page *p, const char *key, const struct ufs_entry *entry);
/* Gives the last entry the metadata that the listing has for it. */
void bucket_page_describe(struct bucket_page *p, const struct bucket_headers *seen);
void bucket_page_sort(struct bucket_page *p);

/* Sets the entry's version id. Errors: -CV_BAD_MESSAGE the version is too long. */
int bucket_page_set_version(struct ufs_entry *e, const char *version);
/* Stores the ETag without its quotes. */
void bucket_page_set_etag(struct ufs_entry *e, const char *etag);
