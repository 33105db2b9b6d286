/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares what the files of the catalog share (client_catalog.h). The caller of each function here holds the catalog's
 * lock. Each file calls only those below it:
 *
 *      client_catalog.c          serves requests, applies notices, and decides when to fetch a page or to renew
 *      client_catalog_page.c     stores the pages, their directories and the index of names
 *      client_catalog_single.c   stores the singles
 */
#pragma once

#include <assert.h>
#include <pthread.h>

#include "base/clock.h"
#include "base/data/link_table.h"
#include "base/list.h"
#include "client/cache/client_catalog.h"
#include "wire/objects.h"

#define ID_BITS  48 /* no leader gives larger ids */
#define OUTDATED 4096u
/* How many lookups must miss the catalog before a request to fill it is sent. The number doubles after each request
 * that brought too little. */
#define PATIENCE_MIN 16u
#define PATIENCE_MAX 4096u

/* The attributes that most neighbouring files share. Times are relative to mtime, and blocks to the size. */
struct shared_attrs {
    uint64_t rights, version, base_version, overwrites, ctime_ns, btime_ns, blocks;
    uint32_t mode, nlink, uid, gid, flags, attachment, layout_flags, block_shift;
};
static_assert(sizeof(struct shared_attrs) == 88, "it has no padding, so memcmp() compares it");

struct __attribute__((packed)) entry {
    uint64_t next : ID_BITS; /* the next inode with the same name hash; 0: none */
    uint64_t parent : ID_BITS;
    uint64_t size, mtime_ns, atime_ns;
    uint16_t kind;
    uint8_t is_directory : 1, outdated : 1, is_inline : 1, unchecked : 1;
    uint8_t name_n;
    char name[]; /* the name, followed by the file's content if that is inline */
};

/* Counts the misses until a request is worth sending: PATIENCE_MIN << doublings. */
struct miss_backoff {
    uint32_t misses, doublings;
};

struct page {
    struct link link; /* key: inode / CATALOG_PAGE_INODES */
    struct list by_use;
    uint64_t used_ns, fetched_ns;
    struct miss_backoff patience;
    struct miss_backoff hurry; /* counts misses of files that were opened before, to fetch the page again early */
    uint64_t opened[CATALOG_PAGE_INODES / 64];
    struct buf entries, kinds;
    uint32_t *places; /* for each inode: its offset in `entries` + 1; 0: none. NULL: the page only counts misses */
};

struct freshness {
    uint64_t until_ns;
    uint32_t uses; /* lookups of the directory's names shortly before they expire, since the last renewal */
    bool is_needed;
};

struct directory {
    struct link link; /* key: its inode */
    struct list of_all;
    struct freshness files, own;
    uint64_t responded, changed; /* the leader's sequence numbers of the directory's last response and last notice */
    uint32_t renew_ms;
    uint32_t refs; /* one reference for the directory's own entry, and one for each entry in it */
};

struct client_catalog {
    pthread_mutex_t lock; /* guards all fields */
    struct link_table pages, directories, singles;
    struct list by_use, all_directories, singles_by_age;
    uint64_t *names; /* a hash table by parent and name: each slot has the first inode of its chain */
    uint64_t name_slots, entry_count, bytes, bytes_max;
    struct {
        bool wanted;
        uint64_t ended_ns;
        uint32_t requested, gained; /* directories that the running renewal requested, and that it made fresh */
        struct miss_backoff patience;
    } renewal;
    /* The sequence number of the last notice about an inode, in a table whose slots several inodes share. It shows that
     * a response which arrives after the notice is outdated. */
    uint64_t outdated[OUTDATED];
};

static inline struct directory *directory_find(const struct client_catalog *c, uint64_t inode)
{
    struct link *l = link_table_find(&c->directories, inode);
    return l ? container_of(l, struct directory, link) : NULL;
}

/* Returns a directory that an entry refers to, and that must therefore exist. */
static inline struct directory *directory_of(const struct client_catalog *c, uint64_t inode)
{
    struct directory *d = directory_find(c, inode);
    assert(d && d->refs);
    return d;
}

static inline struct page *page_of(const struct client_catalog *c, uint64_t inode)
{
    struct link *l = link_table_find(&c->pages, inode / CATALOG_PAGE_INODES);
    return l ? container_of(l, struct page, link) : NULL;
}

static inline struct entry *entry_in(const struct page *p, uint64_t inode)
{
    const uint32_t place = p && p->places ? p->places[inode % CATALOG_PAGE_INODES] : 0;
    return place ? (struct entry *)(p->entries.p + place - 1) : NULL;
}

static inline uint64_t page_bytes(const struct page *p)
{
    return sizeof(*p) + (p->places ? CATALOG_PAGE_INODES * sizeof(*p->places) : 0) + p->entries.capacity +
           p->kinds.capacity;
}

static inline void page_use(struct client_catalog *c, struct page *p, uint64_t now_ns)
{
    if (now_ns < p->used_ns + NS_PER_S && p->used_ns) /* a second is precise enough: idle times are minutes */
        return;
    p->used_ns = now_ns;
    list_remove(&p->by_use);
    list_push_back(&c->by_use, &p->by_use);
}

/* Returns whether the entry is outdated, or still has ATTR_UNCHECKED although the leader's `flags` lack it. That flag
 * limits a name to opening the file. A file loses it permanently, and without a notice. */
static inline bool needs_update(const struct entry *e, uint32_t flags)
{
    return e->outdated || (e->unchecked && !(flags & ATTR_UNCHECKED));
}

static inline bool has_whole_content(const struct rec_catalog_entry *e)
{
    return !e->inline_data.n || (e->inline_data.n == e->attr.size && e->attr.size <= INLINE_MAX);
}

/* ---- client_catalog_page.c ---- */

struct curvine_attr catalog_attr_of(const struct page *p, const struct entry *e, uint64_t inode);
void catalog_unpack(const struct page *p, const struct entry *e, uint64_t inode, struct catalog_file *ret);
/* Returns the inode of a name, or 0 if the catalog lacks the name. */
uint64_t catalog_name_find(const struct client_catalog *c, uint64_t parent, struct text name);
/* Finds or creates the page of an inode. NULL: no memory. */
struct page *catalog_page_get(struct client_catalog *c, uint64_t inode);
void catalog_page_free(struct client_catalog *c, struct page *p);
/* Drops unused pages, but only a few at a time, since readers wait for the lock. */
void catalog_drop_idle(struct client_catalog *c, uint64_t now_ns);
/* Returns whether the entry was added or updated. */
bool catalog_entry_put(struct client_catalog *c, struct page *p, const struct rec_catalog_entry *from,
                       uint32_t attachment);
bool catalog_page_has_attachment(const struct page *p, uint32_t attachment);
/* Removes one attachment's entries from a page. Attachments that were listed at the same time share pages. */
void catalog_page_drop(struct client_catalog *c, struct page *p, uint32_t attachment);

/* ---- client_catalog_single.c ---- */

struct single *catalog_single_of(const struct client_catalog *c, uint64_t inode);
/* s may be NULL. */
void catalog_single_free(struct client_catalog *c, struct single *s);
void catalog_singles_clear(struct client_catalog *c);
bool catalog_find_single(const struct client_catalog *c, uint64_t inode, struct catalog_file *ret);
