/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches pages of flat (recursive) bucket listings, so that one LIST serves many directories. A bucket lists 1,000 keys
 * of many directories for the price of one directory. So when programs visit many directories, a listing requests a
 * flat page that begins at its directory. The page stays here for a minute, and serves every directory whose keys it
 * has completely. Names enter the namespace only when a request needs their directory, or is about to.
 *
 * If the visits are shuffled, one page begins at the top of their tree instead: it may cover the whole tree.
 *
 * An attachment pays for pages with credit: eight visited directories buy one, and so do two that a page has served.
 *
 * The LIST that proves a directory costs as much as one that brings its entries. Those stay here too, as its *preview*.
 * A preview has all entries of one directory, or none if they need a second page.
 *
 * No I/O. Prefixes are keys of directories, with a final '/'. Owner: the thread ufs.
 */
#pragma once

#include "base/list.h"
#include "ufs/ufs.h"

static inline struct text import_text(const struct buf *b)
{
    return (struct text){(const char *)b->p, (uint32_t)b->n};
}

static inline bool import_is_below(struct text key, struct text prefix)
{
    return key.n >= prefix.n && (!prefix.n || memcmp(key.p, prefix.p, prefix.n) == 0);
}

/* Returns the length of the nearest directory above prefix that also contains other. */
uint32_t import_common_tree(struct text prefix, struct text other);
/* Appends a key that sorts just before the directory's first key, with very few keys between the two.
 * Errors: -ENOMEM. */
int import_key_before(struct text prefix, struct buf *key);

struct flat_page {
    struct list link;
    uint32_t attachment;
    uint64_t requested_ns;
    struct buf after;        /* the page has the keys after this one */
    uint32_t tree_n;         /* the page's keys share this many bytes with `after` */
    bool from_top;           /* `after` is the prefix of a tree, and the page begins with the tree's first key */
    bool last;               /* the page has all remaining keys of its tree; otherwise it ends at its last key */
    bool described;          /* the page has only the entries of its first directory, with their metadata */
    bool preview;            /* the page is a preview: it has only the direct entries of the directory `after` */
    bool restores;           /* the page was listed with attributes */
    bool for_date;           /* the page was requested for the date of a directory */
    uint64_t lists_until_ns; /* with for_date: the page may serve a listing until this time */
    /* In a one-directory page: the time of the newest object in its first page, which may be the directory's marker. */
    uint64_t newest_ns;
    struct buf objects, keys;
};

struct flat_account {
    uint32_t attachment, credit;
    uint64_t visited_ns;
    struct buf previous; /* the last visited directory that no cached page covered */
    uint32_t steps_back; /* visits since the last page to a directory that sorts before the one visited before it */
    uint64_t top_ns;     /* when a page from the top of a tree was requested */
    bool awaits_top;
};

struct import_flat {
    struct list pages;   /* the newest page comes first */
    uint32_t page_count; /* a long page counts once for each 1,000 keys */
    struct flat_account accounts[16];
};

void import_flat_init(struct import_flat *f);
void import_flat_fini(struct import_flat *f);

/* Returns a page that has all keys of the directory and was requested at oldest_ns or later, or NULL. */
const struct flat_page *import_flat_find(const struct import_flat *f, uint32_t attachment, struct text prefix,
                                         uint64_t oldest_ns, uint64_t now);
/* Returns the cached page of the directory's direct entries (its preview), if it was requested at oldest_ns
 * or later. */
const struct flat_page *import_flat_preview(const struct import_flat *f, uint32_t attachment, struct text prefix,
                                            uint64_t oldest_ns, uint64_t now);
/* Returns any cached page that covers the directory, even one that may not serve a listing. */
const struct flat_page *import_flat_any(const struct import_flat *f, uint32_t attachment, struct text prefix,
                                        uint64_t oldest_ns, uint64_t now);
/* Returns a recursive page that has the first keys of the directory's tree, and all of them if possible. */
const struct flat_page *import_flat_beginning(const struct import_flat *f, uint32_t attachment, struct text prefix,
                                              uint64_t oldest_ns, uint64_t now);
/* Counts a program's visit to this directory, since enough visits justify the cost of a recursive listing. `found`
 * means that a cached page covers the directory. Returns an empty page for the caller to request, or NULL. */
struct flat_page *import_flat_visit(struct import_flat *f, uint32_t attachment, struct text prefix, bool found,
                                    uint64_t now);
/* Adds a filled page to the cache, which then owns it. */
void import_flat_keep(struct import_flat *f, struct flat_page *p);
/* Frees the pages that are too old for any use. */
void import_flat_expire(struct import_flat *f, uint64_t now);

/* Creates an empty page that begins at this directory. Returns NULL without memory. */
struct flat_page *flat_page_new(uint32_t attachment, struct text prefix, uint32_t tree_n);
/* Creates an empty page for this directory's whole tree. */
struct flat_page *flat_page_of_tree(uint32_t attachment, struct text prefix);
struct flat_page *flat_page_free(struct flat_page *p);
int flat_page_add(struct flat_page *p, const struct ufs_entry *e); /* call it in the order of keys. Errors: -ENOMEM */
size_t flat_page_count(const struct flat_page *p);
struct ufs_entry flat_page_entry(const struct flat_page *p, size_t i); /* it borrows from the page */
size_t flat_page_seek(const struct flat_page *p, struct text key);     /* returns the first entry from this key on */
/* Records that a lookup has used this cached page. A later listing of the directory then queries the store again. */
void flat_page_note_lookup(const struct flat_page *p);
/* Finds a key in the page. *ret borrows from the page. */
bool flat_page_find(const struct flat_page *p, struct text key, struct ufs_entry *ret);
bool flat_page_has_below(const struct flat_page *p, struct text prefix);
/* Calls each() with the entries that ufs_list() would return for the directory. Errors: those of each(). */
int flat_page_list(const struct flat_page *p, struct text prefix, struct ufs_op *op,
                   int (*each)(struct ufs_op *, const struct ufs_entry *));
