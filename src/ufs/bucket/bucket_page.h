/* SPDX-License-Identifier: Apache-2.0 */
/* One page of a listing. Services return objects and common prefixes separately, so a page is collected and sorted. */
#pragma once

#include "ufs/bucket/bucket_headers.h"
#include "ufs/ufs.h"

struct bucket_page_entry {
    char *key;
    size_t key_n;
    struct buf extra;       /* holds the symlink's target or the xattrs */
    struct ufs_entry entry; /* borrows the texts above once the page is sorted. Type 0: a deleted key */
    bool described;         /* the listing gave entry.metadata and the xattrs */
    bool indirect;          /* an OSS symlink: it reads as its target, whose identity needs a HEAD */
    bool unproved;          /* a prefix among versions: all keys below it may be deleted */
    bool latest;            /* this is the latest version of its key */
    uint32_t number;        /* the entry's position in the response */
};

/* All zero is an empty page. */
struct bucket_page {
    struct bucket_page_entry *entries;
    size_t count, capacity;
    bool more;          /* further pages follow */
    struct buf token;   /* requests the next page; zero-terminated */
    struct buf marker;  /* without a token, the next page begins after this key */
    bool first_version; /* this is a response of the first version of S3's API */
    bool unordered;     /* the page's objects, or its prefixes, had to be sorted */
    size_t longest_run; /* the most objects or prefixes in a row that came in ascending order */
    bool needs_order;   /* only the order of pages separates an old version from the newest */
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
