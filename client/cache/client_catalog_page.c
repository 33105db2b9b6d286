/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the pages of the catalog (client_catalog.h). A page packs its entries into one buffer, and keeps the
 * attributes that they share only once. A hash table finds an entry by its parent and name. A directory stays in memory
 * while an entry refers to it.
 */
#include "client/cache/client_catalog_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/hash.h"

#define KINDS_NEAR 8u
#define KINDS_MAX  (4 * CATALOG_PAGE_INODES)
/* How long a full catalog keeps an unused page. A page must outlast the names that the kernel has cached from it: a
 * notice names only the inode, and the page tells us which name to invalidate. */
#define IDLE_IF_FULL_NS (60 * NS_PER_S)
#define IDLE_NS         (3600 * NS_PER_S)

/* ---- directories ---- */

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

/* ---- entries ---- */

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

struct curvine_attr catalog_attr_of(const struct page *p, const struct entry *e, uint64_t inode)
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

void catalog_unpack(const struct page *p, const struct entry *e, uint64_t inode, struct catalog_file *ret)
{
    const struct shared_attrs *k = kind_at(p, e->kind);
    ret->attr = catalog_attr_of(p, e, inode);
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

uint64_t catalog_name_find(const struct client_catalog *c, uint64_t parent, struct text name)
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

struct page *catalog_page_get(struct client_catalog *c, uint64_t inode)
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

void catalog_page_free(struct client_catalog *c, struct page *p)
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

void catalog_drop_idle(struct client_catalog *c, uint64_t now_ns)
{
    unsigned left = 16;
    list_for_each_safe (l, &c->by_use) {
        struct page *p = list_entry(l, struct page, by_use);
        if (!left-- || now_ns <= p->used_ns + (c->bytes < c->bytes_max ? IDLE_NS : IDLE_IF_FULL_NS))
            break;
        catalog_page_free(c, p);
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

bool catalog_entry_put(struct client_catalog *c, struct page *p, const struct rec_catalog_entry *from,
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

/* ---- dropping an attachment ---- */

bool catalog_page_has_attachment(const struct page *p, uint32_t attachment)
{
    for (size_t i = 0; i < p->kinds.n / sizeof(struct shared_attrs); i++)
        if (kind_at(p, i)->attachment == attachment)
            return true;
    return false;
}

void catalog_page_drop(struct client_catalog *c, struct page *p, uint32_t attachment)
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
        catalog_page_free(c, p);
}
