/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the catalog, the client's cache of the names and layouts of unchanged objects (client_catalog.h). A *page* has
 * the metadata of 1,024 consecutive inodes. Files that were listed together have neighbouring ids, so the shape of the
 * tree does not matter. A *single* is the entry of one file, which comes with the response to a miss. It serves the
 * open that follows a lookup.
 *
 * The client fetches a page once its misses have cost the leader as much as the page will. So one of a thousand hosts
 * never fetches it, a lone host soon does, and neither costs over twice the cheaper way. This is the break-even rule of
 * the ski rental problem.
 *
 * The client fetches a page again after 16 misses, or sooner if the page lacks a file that was opened before. Each
 * fetch that gains fewer than 16 entries doubles the misses that the next one needs.
 */
#include "client/cache/client_catalog.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/link_table.h"
#include "base/list.h"
#include "wire/objects.h"

#define ID_BITS  48 /* no leader gives larger ids */
#define OUTDATED 4096u
/* Misses before a request is worth sending; the number doubles after each request that gained less. */
#define PATIENCE_MIN  16u
#define PATIENCE_MAX  4096u
#define HURRIES_NS    (60 * NS_PER_S) /* after this long, a useful page may be fetched early again */
#define RENEWAL_SLOTS 8u              /* the number of time slots for renewals within a directory's renew_ms */
#define KINDS_NEAR    8u
#define KINDS_MAX     (4 * CATALOG_PAGE_INODES)
/* How long a full catalog keeps an unused page. A page must outlast the names that the kernel has cached from it, or
 * a notice could not invalidate them. */
#define IDLE_IF_FULL_NS (60 * NS_PER_S)
#define IDLE_NS         (3600 * NS_PER_S)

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
    struct miss_backoff hurry; /* counts the misses of files that were opened before */
    uint64_t opened[CATALOG_PAGE_INODES / 64];
    struct buf entries, kinds;
    uint32_t *places; /* for each inode: its offset in `entries` + 1; 0: none. NULL: the page only counts misses */
};

struct single {
    struct link link; /* key: its inode */
    struct list by_age;
    struct curvine_attr attr;
    struct rec_layout layout;
    uint64_t rights;
    struct text record;
    bool knows_record;
    char texts[]; /* the file's inline content and its object record */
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
    uint64_t *names; /* by hash: the first inode of the chain */
    uint64_t name_slots, entry_count, bytes, bytes_max;
    struct {
        bool wanted;
        uint64_t ended_ns;
        uint32_t requested, gained; /* directories that the running renewal requested, and that it made fresh */
        struct miss_backoff patience;
    } renewal;
    /* By inode, in shared slots: the sequence number of the last notice, which may overtake a response. */
    uint64_t outdated[OUTDATED];
};

static bool backoff_count_miss(struct miss_backoff *p, uint32_t more)
{
    return ++p->misses >= (PATIENCE_MIN << p->doublings) + more;
}

static void backoff_restart(struct miss_backoff *p, bool has_paid)
{
    p->misses = 0;
    p->doublings = has_paid ? 0 : p->doublings + (PATIENCE_MIN << p->doublings < PATIENCE_MAX);
}

/* ---- directories ---- */

static struct directory *directory_find(const struct client_catalog *c, uint64_t inode)
{
    struct link *l = link_table_find(&c->directories, inode);
    return l ? container_of(l, struct directory, link) : NULL;
}

/* Returns a directory that an entry refers to, and that must therefore exist. */
static struct directory *directory_of(const struct client_catalog *c, uint64_t inode)
{
    struct directory *d = directory_find(c, inode);
    assert(d && d->refs);
    return d;
}

static bool directory_ref(struct client_catalog *c, uint64_t inode)
{
    struct directory *d = directory_find(c, inode);
    if (!d) {
        if (!(d = calloc(1, sizeof(*d))))
            return false;
        d->changed = c->outdated[inode % OUTDATED];
        link_table_add(&c->directories, &d->link, inode);
        list_push_back(&c->all_directories, &d->of_all);
        c->bytes += sizeof(*d);
    }
    d->refs++;
    return true;
}

static void directory_unref(struct client_catalog *c, uint64_t inode)
{
    struct directory *d = directory_of(c, inode);
    if (--d->refs)
        return;
    link_table_remove(&c->directories, &d->link);
    list_remove(&d->of_all);
    c->bytes -= sizeof(*d);
    free(d);
}

static bool is_due(const struct directory *d, const struct freshness *f, uint64_t now_ns)
{
    return f->is_needed && now_ns + d->renew_ms * NS_PER_MS >= f->until_ns;
}

static bool has_due(const struct directory *d, uint64_t now_ns)
{
    return is_due(d, &d->files, now_ns) || is_due(d, &d->own, now_ns);
}

/* Stores the directories of a response. Returns how many of them need no renewal now. */
static uint32_t put_directories(struct client_catalog *c, const struct wire_list *list, uint64_t stamp,
                                uint64_t requested_ns)
{
    uint32_t gained = 0;
    rec_for_each (catalog_directory, fresh, list) {
        struct directory *d = directory_find(c, fresh.inode);
        if (!d || stamp < c->outdated[fresh.inode % OUTDATED])
            continue;
        d->files.until_ns = fresh.files_ms ? requested_ns + fresh.files_ms * NS_PER_MS : 0;
        d->own.until_ns = fresh.own_ms ? requested_ns + fresh.own_ms * NS_PER_MS : 0;
        d->responded = stamp;
        d->renew_ms = fresh.renew_ms;
        gained += !has_due(d, requested_ns);
    }
    return gained;
}

/* ---- entries ---- */

static struct page *page_of(const struct client_catalog *c, uint64_t inode)
{
    struct link *l = link_table_find(&c->pages, inode / CATALOG_PAGE_INODES);
    return l ? container_of(l, struct page, link) : NULL;
}

static struct entry *entry_in(const struct page *p, uint64_t inode)
{
    const uint32_t place = p && p->places ? p->places[inode % CATALOG_PAGE_INODES] : 0;
    return place ? (struct entry *)(p->entries.p + place - 1) : NULL;
}

static uint64_t *opened_word(struct page *p, uint64_t inode)
{
    return &p->opened[inode % CATALOG_PAGE_INODES / 64];
}

/* Returns the entry of an inode that is in a hash chain of names, and so must exist. */
static struct entry *chained_entry(const struct client_catalog *c, uint64_t inode)
{
    struct entry *e = entry_in(page_of(c, inode), inode);
    assert(e);
    return e;
}

static const struct shared_attrs *kind_at(const struct page *p, size_t index)
{
    return (const struct shared_attrs *)(const void *)p->kinds.p + index;
}

static struct text name_of(const struct entry *e)
{
    return (struct text){e->name, e->name_n};
}

static uint64_t blocks_of(uint64_t size)
{
    return (size + 511) / 512;
}

static struct shared_attrs kind_of(const struct rec_catalog_entry *e, uint32_t attachment)
{
    const struct rec_attr *a = &e->attr;
    return (struct shared_attrs){.rights = e->rights,
                                 .version = a->version,
                                 .base_version = e->base_version,
                                 .overwrites = e->overwrites,
                                 .ctime_ns = a->ctime_ns - a->mtime_ns,
                                 .btime_ns = a->btime_ns - a->mtime_ns,
                                 .blocks = a->blocks - blocks_of(a->size),
                                 .mode = a->mode,
                                 .nlink = a->nlink,
                                 .uid = a->uid,
                                 .gid = a->gid,
                                 .flags = a->flags & ~ATTR_UNCHECKED,
                                 .attachment = attachment,
                                 .layout_flags = e->layout_flags,
                                 .block_shift = e->block_shift};
}

static struct curvine_attr attr_of(const struct page *p, const struct entry *e, uint64_t inode)
{
    const struct shared_attrs *k = kind_at(p, e->kind);
    return (struct curvine_attr){.inode = inode,
                                 .size = e->size,
                                 .blocks = blocks_of(e->size) + k->blocks,
                                 .atime_ns = e->atime_ns,
                                 .mtime_ns = e->mtime_ns,
                                 .ctime_ns = e->mtime_ns + k->ctime_ns,
                                 .btime_ns = e->mtime_ns + k->btime_ns,
                                 .version = k->version,
                                 .mode = k->mode,
                                 .nlink = k->nlink,
                                 .uid = k->uid,
                                 .gid = k->gid,
                                 .flags = k->flags | (e->unchecked ? ATTR_UNCHECKED : 0)};
}

static void unpack(const struct page *p, const struct entry *e, uint64_t inode, struct catalog_file *ret)
{
    const struct shared_attrs *k = kind_at(p, e->kind);
    ret->attr = attr_of(p, e, inode);
    ret->layout = (struct rec_layout){.base_version = k->base_version,
                                      .base_bytes = e->is_inline ? 0 : e->size,
                                      .overwrites = k->overwrites,
                                      .block_shift = (uint8_t)k->block_shift,
                                      .attachment = k->attachment,
                                      .flags = k->layout_flags};
    if (e->is_inline)
        ret->layout.inline_data =
            (struct text){memcpy(ret->inline_data, e->name + e->name_n, e->size), (uint32_t)e->size};
    ret->rights = k->rights;
    ret->parent = e->parent;
    ret->name_n = e->name_n;
    memcpy(ret->name, e->name, e->name_n);
}

/* ---- the index of names ---- */

static uint64_t *name_slot(const struct client_catalog *c, uint64_t parent, struct text name)
{
    return &c->names[hash_bytes(parent, name.p, name.n) & (c->name_slots - 1)];
}

static void name_link(struct client_catalog *c, struct entry *e, uint64_t inode)
{
    uint64_t *slot = name_slot(c, e->parent, name_of(e));
    e->next = *slot;
    *slot = inode;
}

static void name_unlink(struct client_catalog *c, const struct entry *e, uint64_t inode)
{
    uint64_t *slot = name_slot(c, e->parent, name_of(e));
    if (*slot == inode) {
        *slot = e->next;
        return;
    }
    struct entry *before = chained_entry(c, *slot);
    while (before->next != inode)
        before = chained_entry(c, before->next);
    before->next = e->next;
}

/* Returns the inode of a name, or 0 if the catalog lacks the name. */
static uint64_t name_find(const struct client_catalog *c, uint64_t parent, struct text name)
{
    uint64_t inode = c->names ? *name_slot(c, parent, name) : 0;
    while (inode) {
        const struct entry *e = chained_entry(c, inode);
        if (!e->outdated && e->parent == parent && text_equal(name_of(e), name))
            break;
        inode = e->next;
    }
    return inode;
}

/* Enlarges the hash table of names. Without memory, the chains get longer. */
static void names_grow(struct client_catalog *c)
{
    const uint64_t slots = c->name_slots ? 2 * c->name_slots : CATALOG_PAGE_INODES;
    uint64_t *names = calloc(slots, sizeof(*names));
    if (!names)
        return;
    free(c->names);
    c->bytes += (slots - c->name_slots) * sizeof(*names);
    c->names = names;
    c->name_slots = slots;
    list_for_each (l, &c->by_use) {
        const struct page *p = list_entry(l, struct page, by_use);
        for (uint32_t i = 0; p->places && i < CATALOG_PAGE_INODES; i++) {
            struct entry *e = entry_in(p, i);
            if (e)
                name_link(c, e, p->link.key * CATALOG_PAGE_INODES + i);
        }
    }
}

/* ---- pages ---- */

static uint64_t page_bytes(const struct page *p)
{
    return sizeof(*p) + (p->places ? CATALOG_PAGE_INODES * sizeof(*p->places) : 0) + p->entries.capacity +
           p->kinds.capacity;
}

static void page_use(struct client_catalog *c, struct page *p, uint64_t now_ns)
{
    if (now_ns < p->used_ns + NS_PER_S && p->used_ns) /* a second is precise enough: idle times are minutes */
        return;
    p->used_ns = now_ns;
    list_remove(&p->by_use);
    list_push_back(&c->by_use, &p->by_use);
}

/* Finds or creates the page of an inode. NULL: no memory. */
static struct page *page_get(struct client_catalog *c, uint64_t inode)
{
    struct page *p = page_of(c, inode);
    if (p || !(p = calloc(1, sizeof(*p))))
        return p;
    link_table_add(&c->pages, &p->link, inode / CATALOG_PAGE_INODES);
    list_push_back(&c->by_use, &p->by_use);
    c->bytes += page_bytes(p);
    return p;
}

/* Removes an entry from the indexes. The entry's bytes stay in the page. */
static void entry_remove(struct client_catalog *c, struct page *p, uint64_t inode)
{
    const struct entry *e = entry_in(p, inode);
    if (!e)
        return;
    if (c->names)
        name_unlink(c, e, inode);
    directory_unref(c, e->parent);
    if (e->is_directory)
        directory_unref(c, inode);
    p->places[inode % CATALOG_PAGE_INODES] = 0;
    c->entry_count--;
}

static void page_free(struct client_catalog *c, struct page *p)
{
    for (uint32_t i = 0; i < CATALOG_PAGE_INODES; i++)
        entry_remove(c, p, p->link.key * CATALOG_PAGE_INODES + i);
    c->bytes -= page_bytes(p);
    link_table_remove(&c->pages, &p->link);
    list_remove(&p->by_use);
    buf_fini(&p->entries);
    buf_fini(&p->kinds);
    free(p->places);
    free(p);
}

/* Drops unused pages, but only a few at a time, since readers wait for the lock. */
static void drop_idle(struct client_catalog *c, uint64_t now_ns)
{
    unsigned left = 16;
    list_for_each_safe (l, &c->by_use) {
        struct page *p = list_entry(l, struct page, by_use);
        if (!left-- || now_ns <= p->used_ns + (c->bytes < c->bytes_max ? IDLE_NS : IDLE_IF_FULL_NS))
            break;
        page_free(c, p);
    }
}

/* Finds or adds a set of shared attributes in the page, and returns its index. Errors: -ENOMEM. */
static int kind_put(struct page *p, const struct shared_attrs *k)
{
    const size_t count = p->kinds.n / sizeof(*k);
    for (size_t back = 1; back <= min(count, (size_t)KINDS_NEAR); back++)
        if (memcmp(kind_at(p, count - back), k, sizeof(*k)) == 0)
            return (int)(count - back);
    return count == KINDS_MAX ? -ENOMEM : buf_append(&p->kinds, k, sizeof(*k)) ?: (int)count;
}

/* Appends an entry to a page. NULL: no memory. */
static struct entry *entry_add(struct client_catalog *c, struct page *p, const struct rec_catalog_entry *from)
{
    const uint64_t inode = from->attr.inode;
    const size_t n = sizeof(struct entry) + from->name.n + from->inline_data.n;
    if (c->entry_count >= c->name_slots)
        names_grow(c);
    if (!c->names || buf_reserve(&p->entries, n) < 0 || !directory_ref(c, from->parent))
        return NULL;
    if (S_ISDIR(from->attr.mode) && !directory_ref(c, inode)) {
        directory_unref(c, from->parent);
        return NULL;
    }
    struct entry *e = (struct entry *)(p->entries.p + p->entries.n);
    *e = (struct entry){.parent = from->parent,
                        .is_directory = S_ISDIR(from->attr.mode),
                        .is_inline = from->inline_data.n > 0,
                        .name_n = (uint8_t)from->name.n};
    memcpy(e->name, from->name.p, from->name.n);
    if (e->is_inline)
        memcpy(e->name + e->name_n, from->inline_data.p, from->inline_data.n);
    p->places[inode % CATALOG_PAGE_INODES] = (uint32_t)p->entries.n + 1;
    p->entries.n += n;
    (e->is_directory ? &directory_of(c, inode)->own : &directory_of(c, e->parent)->files)->is_needed = true;
    c->entry_count++;
    name_link(c, e, inode);
    return e;
}

/* Returns whether the entry is outdated, or has a stale ATTR_UNCHECKED. A file loses that flag permanently, and without
 * a notice. */
static bool needs_update(const struct entry *e, uint32_t flags)
{
    return e->outdated || (e->unchecked && !(flags & ATTR_UNCHECKED));
}

static bool has_whole_content(const struct rec_catalog_entry *e)
{
    return !e->inline_data.n || (e->inline_data.n == e->attr.size && e->attr.size <= INLINE_MAX);
}

/* Returns whether the entry was added or updated. */
static bool entry_put(struct client_catalog *c, struct page *p, const struct rec_catalog_entry *from,
                      uint32_t attachment)
{
    const uint64_t inode = from->attr.inode;
    if (!inode || (inode | from->parent) >> ID_BITS || inode / CATALOG_PAGE_INODES != p->link.key || !from->name.n ||
        from->name.n > UINT8_MAX || !has_whole_content(from))
        return false;
    struct entry *e = entry_in(p, inode);
    if (e && !needs_update(e, from->attr.flags))
        return false;
    if (e &&
        (e->is_inline || from->inline_data.n || e->parent != from->parent || !text_equal(name_of(e), from->name))) {
        entry_remove(c, p, inode);
        e = NULL;
    }
    const struct shared_attrs k = kind_of(from, attachment);
    const int kind = kind_put(p, &k);
    if (kind < 0 || (!e && !(e = entry_add(c, p, from))))
        return false;
    e->size = from->attr.size;
    e->mtime_ns = from->attr.mtime_ns;
    e->atime_ns = from->attr.atime_ns;
    e->kind = (uint16_t)kind;
    e->outdated = false;
    e->unchecked = (from->attr.flags & ATTR_UNCHECKED) != 0;
    return true;
}

static void trim(struct buf *b)
{
    uint8_t *p = b->n ? realloc(b->p, b->n) : NULL;
    if (p)
        *b = (struct buf){p, b->n, b->n};
}

void client_catalog_put_page(struct client_catalog *c, uint64_t inode, const struct msg_catalog_page_response *a,
                             uint64_t requested_ns)
{
    uint32_t gained = 0;
    pthread_mutex_lock(&c->lock);
    struct page *p = c->bytes < c->bytes_max ? page_get(c, inode) : NULL;
    if (p) {
        c->bytes -= page_bytes(p);
        p->places = p->places ?: calloc(CATALOG_PAGE_INODES, sizeof(*p->places));
        rec_for_each (catalog_entry, e, &a->entries)
            if (p->places && !(a->recalled & catalog_group_bit(e.attr.inode)) &&
                a->stamp >= c->outdated[e.attr.inode % OUTDATED])
                gained += entry_put(c, p, &e, a->attachment);
        trim(&p->entries);
        trim(&p->kinds);
        c->bytes += page_bytes(p);
        backoff_restart(&p->patience, gained >= PATIENCE_MIN);
        if (gained && requested_ns >= p->fetched_ns + HURRIES_NS)
            p->hurry.doublings = 0;
        p->hurry.misses = 0;
        p->fetched_ns = requested_ns;
        page_use(c, p, requested_ns);
        put_directories(c, &a->directories, a->stamp, requested_ns);
    }
    pthread_mutex_unlock(&c->lock);
}

/* Returns whether to fetch a page again before the usual number of misses. A page may lack a few recently found or
 * changed files, whose misses would take many epochs of training to reach that number. So the page is fetched at
 * once when such a file is read again. Each early fetch doubles the misses needed for the next, since the file may
 * never be in a page. */
static bool fetches_early(struct page *p, uint64_t inode)
{
    const uint32_t price = 1u << p->hurry.doublings;
    if (price >= PATIENCE_MIN || !(*opened_word(p, inode) >> inode % 64 & 1) || ++p->hurry.misses < price)
        return false;
    p->hurry = (struct miss_backoff){.doublings = p->hurry.doublings + 1};
    return true;
}

static bool is_worth_a_page(struct client_catalog *c, uint64_t inode, uint64_t now_ns)
{
    struct page *p = page_get(c, inode);
    if (!p)
        return false;
    if (p->places)
        return backoff_count_miss(&p->patience, 0) || fetches_early(p, inode);
    page_use(c, p, now_ns);
    return ++p->patience.misses >= bound(client_page_misses);
}

int client_catalog_missed(struct client_catalog *c, uint64_t inode, uint32_t flags, uint64_t now_ns)
{
    pthread_mutex_lock(&c->lock);
    drop_idle(c, now_ns);
    const struct entry *e = entry_in(page_of(c, inode), inode);
    const int r = e && !needs_update(e, flags) ? 0
                  : c->bytes >= c->bytes_max   ? -ENOSPC
                                               : is_worth_a_page(c, inode, now_ns);
    pthread_mutex_unlock(&c->lock);
    return r;
}

void client_catalog_learn(struct client_catalog *c, uint64_t inode, uint32_t flags, bool is_open)
{
    pthread_mutex_lock(&c->lock);
    struct page *p = page_of(c, inode);
    struct entry *e = entry_in(p, inode);
    if (p && is_open)
        *opened_word(p, inode) |= 1ull << inode % 64;
    if (e && !(flags & ATTR_UNCHECKED))
        e->unchecked = false;
    pthread_mutex_unlock(&c->lock);
}

/* ---- singles: they do not count against the size limit, since a full catalog needs them most ---- */

static struct single *single_of(const struct client_catalog *c, uint64_t inode)
{
    struct link *l = link_table_find(&c->singles, inode);
    return l ? container_of(l, struct single, link) : NULL;
}

/* s may be NULL. */
static void single_free(struct client_catalog *c, struct single *s)
{
    if (!s)
        return;
    link_table_remove(&c->singles, &s->link);
    list_remove(&s->by_age);
    free(s);
}

static void singles_clear(struct client_catalog *c)
{
    list_for_each_safe (l, &c->singles_by_age)
        single_free(c, list_entry(l, struct single, by_age));
}

static struct text copy_text(char *to, struct text t)
{
    return (struct text){t.n ? memcpy(to, t.p, t.n) : NULL, t.n};
}

/* Allocates the single entry of a file. NULL: no memory. */
static struct single *single_new(const struct rec_catalog_single *from, const struct curvine_attr *attr)
{
    const struct rec_catalog_entry *e = &from->entry;
    struct single *s = malloc(sizeof(*s) + e->inline_data.n + from->record.n);
    if (!s)
        return NULL;
    *s = (struct single){.attr = *attr,
                         .layout = {.base_version = e->base_version,
                                    .base_bytes = e->inline_data.n ? 0 : e->attr.size,
                                    .overwrites = e->overwrites,
                                    .block_shift = e->block_shift,
                                    .attachment = from->attachment,
                                    .flags = e->layout_flags},
                         .rights = e->rights,
                         .knows_record = from->knows_record};
    s->layout.inline_data = copy_text(s->texts, e->inline_data);
    s->record = copy_text(s->texts + e->inline_data.n, from->record);
    return s;
}

void client_catalog_put_single(struct client_catalog *c, const struct rec_catalog_single *from,
                               const struct curvine_attr *attr)
{
    const uint64_t inode = from->entry.attr.inode;
    struct single *s cleanup(freep) = has_whole_content(&from->entry) ? single_new(from, attr) : NULL;
    pthread_mutex_lock(&c->lock);
    if (s && from->stamp >= c->outdated[inode % OUTDATED]) {
        single_free(c, single_of(c, inode));
        if (c->singles.count >= bound(client_catalog_singles))
            single_free(c, list_entry(c->singles_by_age.next, struct single, by_age));
        list_push_back(&c->singles_by_age, &s->by_age);
        link_table_add(&c->singles, &take(s)->link, inode);
    }
    pthread_mutex_unlock(&c->lock);
}

bool client_catalog_take_record(struct client_catalog *c, uint64_t inode, struct buf *ret)
{
    pthread_mutex_lock(&c->lock);
    struct single *s = single_of(c, inode);
    const bool known = s && s->knows_record && (!s->record.n || buf_append(ret, s->record.p, s->record.n) == 0);
    if (known)
        s->knows_record = false;
    pthread_mutex_unlock(&c->lock);
    return known;
}

static bool find_single(const struct client_catalog *c, uint64_t inode, struct catalog_file *ret)
{
    const struct single *s = single_of(c, inode);
    if (!s)
        return false;
    ret->attr = s->attr;
    ret->layout = s->layout;
    ret->layout.inline_data = copy_text(ret->inline_data, s->layout.inline_data);
    ret->rights = s->rights;
    ret->parent = ret->name_n = 0;
    return true;
}

/* ---- serving ---- */

/* Counts a use of a name, and returns until when it is fresh. Sets renewal.wanted a few times before the name
 * expires, and after enough misses. */
static uint64_t use_name(struct client_catalog *c, const struct entry *e, uint64_t inode, uint64_t now_ns)
{
    struct directory *parent = directory_of(c, e->parent), *d = e->is_directory ? directory_of(c, inode) : parent;
    struct freshness *f = e->is_directory ? &d->own : &d->files;
    if (d->responded < parent->changed)
        f->until_ns = 0;
    if (now_ns >= f->until_ns) {
        c->renewal.wanted |= backoff_count_miss(&c->renewal.patience, c->renewal.requested / 64);
    } else if (is_due(d, f, now_ns)) {
        f->uses++;
        c->renewal.wanted |= now_ns >= c->renewal.ended_ns + d->renew_ms * NS_PER_MS / RENEWAL_SLOTS;
    }
    return f->until_ns;
}

static bool serve(struct client_catalog *c, struct curvine_request *q, uint64_t now_ns, uint64_t until_ns)
{
    const bool by_name = q->op == CURVINE_LOOKUP;
    const uint64_t inode = by_name ? name_find(c, q->inode, (struct text){q->name.p, q->name.n}) : q->inode;
    struct page *p = page_of(c, inode);
    const struct entry *e = entry_in(p, inode);
    if (!e || e->outdated)
        return false;
    if (by_name && e->unchecked && q->flags != CATALOG_LOOKUP_FOR_OPEN)
        return false;
    const uint64_t fresh_until_ns = by_name || e->is_directory ? use_name(c, e, inode, now_ns) : UINT64_MAX;
    until_ns = min(until_ns, fresh_until_ns);
    if (now_ns >= until_ns)
        return false;
    page_use(c, p, now_ns);
    q->result = 0;
    q->attr = attr_of(p, e, inode);
    q->lease_ms = (uint32_t)((until_ns - now_ns) / NS_PER_MS);
    return true;
}

bool client_catalog_serve(struct client_catalog *c, struct curvine_request *q, uint64_t now_ns, uint64_t until_ns,
                          bool *ret_renew)
{
    pthread_mutex_lock(&c->lock);
    const bool was_wanted = c->renewal.wanted, known = serve(c, q, now_ns, until_ns);
    *ret_renew = c->renewal.wanted && !was_wanted;
    pthread_mutex_unlock(&c->lock);
    return known;
}

bool client_catalog_find(struct client_catalog *c, uint64_t inode, uint64_t now_ns, struct catalog_file *ret)
{
    pthread_mutex_lock(&c->lock);
    struct page *p = page_of(c, inode);
    const struct entry *e = entry_in(p, inode);
    const bool in_page = e && !e->outdated, known = in_page || find_single(c, inode, ret);
    if (known && p)
        *opened_word(p, inode) |= 1ull << inode % 64;
    if (in_page) {
        page_use(c, p, now_ns);
        unpack(p, e, inode, ret);
    }
    pthread_mutex_unlock(&c->lock);
    return known;
}

/* Invalidates an inode's entry. A directory may have new permissions, so its names also become invalid until a
 * renewal. If they were fresh, the next miss starts that renewal. */
bool client_catalog_notice(struct client_catalog *c, const struct rec_notice *n, struct catalog_file *ret)
{
    pthread_mutex_lock(&c->lock);
    const struct page *p = page_of(c, n->inode);
    struct entry *e = entry_in(p, n->inode);
    struct directory *d = directory_find(c, n->inode);
    c->outdated[n->inode % OUTDATED] = n->stamp;
    single_free(c, single_of(c, n->inode));
    if (d) {
        if (d->files.until_ns)
            c->renewal.patience.misses = max(c->renewal.patience.misses, PATIENCE_MIN - 1);
        d->files.until_ns = d->own.until_ns = 0;
        d->changed = n->stamp;
    }
    if (e) {
        e->outdated = true;
        unpack(p, e, n->inode, ret);
    }
    pthread_mutex_unlock(&c->lock);
    return e;
}

void client_catalog_put_atimes(struct client_catalog *c, const struct rec_notice *n)
{
    pthread_mutex_lock(&c->lock);
    for (uint32_t at = 0; n->name.n - at >= CATALOG_ATIME_SIZE; at += CATALOG_ATIME_SIZE) {
        const uint64_t inode = get_le64(n->name.p + at);
        struct entry *e = entry_in(page_of(c, inode), inode);
        single_free(c, single_of(c, inode));
        if (e && !e->outdated)
            e->atime_ns = get_le64(n->name.p + at + 8);
        else
            c->outdated[inode % OUTDATED] = n->stamp;
    }
    pthread_mutex_unlock(&c->lock);
}

/* ---- renewals ---- */

void client_catalog_begin_renewal(struct client_catalog *c, uint64_t now_ns, struct buf *uses)
{
    pthread_mutex_lock(&c->lock);
    drop_idle(c, now_ns);
    c->renewal.requested = c->renewal.gained = 0;
    list_for_each (l, &c->all_directories) {
        struct directory *d = list_entry(l, struct directory, of_all);
        const struct rec_catalog_use use = {d->link.key, d->files.uses, d->own.uses};
        d->files.uses = d->own.uses = 0;
        c->renewal.requested += has_due(d, now_ns) && buf_append(uses, &use, sizeof(use)) == 0;
    }
    pthread_mutex_unlock(&c->lock);
}

void client_catalog_put_renewal(struct client_catalog *c, const struct msg_catalog_renew_response *a,
                                uint64_t requested_ns)
{
    pthread_mutex_lock(&c->lock);
    c->renewal.gained += put_directories(c, &a->directories, a->stamp, requested_ns);
    pthread_mutex_unlock(&c->lock);
}

void client_catalog_end_renewal(struct client_catalog *c, uint64_t now_ns)
{
    pthread_mutex_lock(&c->lock);
    if (c->renewal.gained || c->renewal.patience.misses >= PATIENCE_MIN)
        backoff_restart(&c->renewal.patience, c->renewal.gained);
    c->renewal.wanted = false;
    c->renewal.ended_ns = now_ns;
    pthread_mutex_unlock(&c->lock);
}

/* ---- creating and freeing ---- */

struct client_catalog *client_catalog_new(uint64_t bytes_max)
{
    struct client_catalog *c = calloc(1, sizeof(*c));
    if (!c)
        return NULL;
    pthread_mutex_init(&c->lock, NULL);
    list_init(&c->by_use);
    list_init(&c->all_directories);
    list_init(&c->singles_by_age);
    c->bytes_max = bytes_max;
    const int r = link_table_init(&c->pages) ?: link_table_init(&c->directories) ?: link_table_init(&c->singles);
    return r < 0 ? client_catalog_free(c) : c;
}

void client_catalog_clear(struct client_catalog *c)
{
    pthread_mutex_lock(&c->lock);
    free(take(c->names));
    c->bytes -= c->name_slots * sizeof(*c->names);
    c->name_slots = 0;
    list_for_each_safe (l, &c->by_use)
        page_free(c, list_entry(l, struct page, by_use));
    singles_clear(c);
    assert(!c->bytes && !c->entry_count);
    memset(c->outdated, 0, sizeof(c->outdated));
    pthread_mutex_unlock(&c->lock);
}

static bool has_attachment(const struct page *p, uint32_t attachment)
{
    for (size_t i = 0; i < p->kinds.n / sizeof(struct shared_attrs); i++)
        if (kind_at(p, i)->attachment == attachment)
            return true;
    return false;
}

/* Removes one attachment's entries from a page. Attachments that were listed at the same time share pages. */
static void page_drop(struct client_catalog *c, struct page *p, uint32_t attachment)
{
    bool has_others = false;
    for (uint32_t i = 0; i < CATALOG_PAGE_INODES; i++) {
        const struct entry *e = entry_in(p, i);
        if (e && kind_at(p, e->kind)->attachment == attachment)
            entry_remove(c, p, p->link.key * CATALOG_PAGE_INODES + i);
        else
            has_others |= e != NULL;
    }
    p->patience = (struct miss_backoff){.misses = PATIENCE_MIN};
    if (!has_others)
        page_free(c, p);
}

void client_catalog_drop(struct client_catalog *c, uint32_t attachment)
{
    pthread_mutex_lock(&c->lock);
    list_for_each_safe (l, &c->by_use) {
        struct page *p = list_entry(l, struct page, by_use);
        if (has_attachment(p, attachment))
            page_drop(c, p, attachment);
    }
    singles_clear(c);
    pthread_mutex_unlock(&c->lock);
}

struct client_catalog *client_catalog_free(struct client_catalog *c)
{
    if (!c)
        return NULL;
    client_catalog_clear(c);
    link_table_fini(&c->pages);
    link_table_fini(&c->directories);
    link_table_fini(&c->singles);
    pthread_mutex_destroy(&c->lock);
    free(c);
    return NULL;
}

uint64_t client_catalog_bytes(struct client_catalog *c)
{
    pthread_mutex_lock(&c->lock);
    const uint64_t bytes = c->bytes;
    pthread_mutex_unlock(&c->lock);
    return bytes;
}
