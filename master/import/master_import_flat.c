/* SPDX-License-Identifier: Apache-2.0 */
/* Caches pages of recursive (flat) bucket listings, so that one LIST request serves many directories. */
#include "master/import/master_import_flat.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "attachment/object_record.h"

#define KEEP_NS      (60 * NS_PER_S) /* the lifetime of cached pages, and of the credit that pays for new ones */
#define TOP_NS       NS_PER_S        /* how long other pages wait for a page that begins at the top of a tree */
#define PAGE_PRICE   8u
#define FOUND_CREDIT 4u
#define CREDIT_MAX   (4 * PAGE_PRICE)

struct flat_object {
    uint32_t key_at, key_n;
    uint32_t target_n, xattrs_n, version_n; /* lengths of the strings that follow the key */
    enum ufs_type type;
    uint32_t mode, uid, gid;
    uint64_t mtime_ns;
    struct ufs_identity identity;
    uint32_t storage_class;
};

/* ---- one page ---- */

size_t flat_page_count(const struct flat_page *p)
{
    return p->objects.n / sizeof(struct flat_object);
}

static const struct flat_object *object_at(const struct flat_page *p, size_t i)
{
    return (const struct flat_object *)p->objects.p + i;
}

static struct text key_at(const struct flat_page *p, size_t i)
{
    return (struct text){(const char *)p->keys.p + object_at(p, i)->key_at, object_at(p, i)->key_n};
}

struct ufs_entry flat_page_entry(const struct flat_page *p, size_t i)
{
    const struct flat_object *o = object_at(p, i);
    const struct text key = key_at(p, i);
    struct ufs_entry e = {.key = key,
                          .type = p->described || o->type == UFS_SYMLINK ? o->type : UFS_FILE,
                          .identity = o->identity,
                          .mtime_ns = o->mtime_ns,
                          .mode = o->mode,
                          .uid = o->uid,
                          .gid = o->gid,
                          .target = {key.p + key.n, o->target_n},
                          .xattrs = {key.p + key.n + o->target_n, o->xattrs_n}};
    snprintf(e.storage_class, sizeof(e.storage_class), "%s", object_class_name(o->storage_class));
    memcpy(e.version, e.xattrs.p + e.xattrs.n, o->version_n);
    return e;
}

size_t flat_page_seek(const struct flat_page *p, struct text key)
{
    size_t low = 0, high = flat_page_count(p);
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (text_compare(key_at(p, middle), key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool flat_page_has_below(const struct flat_page *p, struct text prefix)
{
    const size_t first = flat_page_seek(p, prefix);
    return first < flat_page_count(p) && import_is_below(key_at(p, first), prefix);
}

/* Returns whether the page has the first keys of the directory's tree. */
static bool has_beginning(const struct flat_page *p, struct text prefix)
{
    const int order = text_compare(prefix, import_text(&p->after));
    return !p->preview && !p->described && (order > 0 || (order == 0 && p->from_top)) && flat_page_has_below(p, prefix);
}

/* Returns whether the page has all keys of the directory. A page without any of them does not count, because the
 * directory was then created after the page was fetched. */
static bool has_directory(const struct flat_page *p, struct text prefix)
{
    const int order = text_compare(prefix, import_text(&p->after));
    if (p->preview || order < 0 || (order == 0 && !p->from_top))
        return false;
    if (p->described)
        return p->last && prefix.n + 1 == p->after.n && memcmp(prefix.p, p->after.p, prefix.n - 1) == 0;
    return has_beginning(p, prefix) && (p->last || !import_is_below(key_at(p, flat_page_count(p) - 1), prefix));
}

/* Builds the prefix with ".~" in place of its final '/', since '.' sorts just before '/'. */
int import_key_before(struct text prefix, struct buf *key)
{
    assert(prefix.n);
    return min(buf_printf(key, "%.*s.~", (int)prefix.n - 1, prefix.p), 0);
}

struct flat_page *flat_page_new(uint32_t attachment, struct text prefix, uint32_t tree_n)
{
    struct flat_page *p = calloc(1, sizeof(*p));
    if (!p || import_key_before(prefix, &p->after) < 0)
        return flat_page_free(p);
    p->attachment = attachment;
    p->tree_n = tree_n;
    return p;
}

struct flat_page *flat_page_of_tree(uint32_t attachment, struct text prefix)
{
    struct flat_page *p = calloc(1, sizeof(*p));
    if (!p || buf_printf(&p->after, TEXT_FMT, TEXT_ARG(prefix.n ? prefix : TEXT(""))) < 0)
        return flat_page_free(p);
    p->attachment = attachment;
    p->tree_n = prefix.n;
    p->from_top = true;
    return p;
}

struct flat_page *flat_page_free(struct flat_page *p)
{
    if (!p)
        return NULL;
    buf_fini(&p->after);
    buf_fini(&p->objects);
    buf_fini(&p->keys);
    free(p);
    return NULL;
}

int flat_page_add(struct flat_page *p, const struct ufs_entry *e)
{
    const struct flat_object o = {(uint32_t)p->keys.n,
                                  e->key.n,
                                  e->target.n,
                                  e->xattrs.n,
                                  (uint32_t)strlen(e->version),
                                  e->type,
                                  e->mode,
                                  e->uid,
                                  e->gid,
                                  e->mtime_ns,
                                  e->identity,
                                  object_class_number(e->storage_class)};
    int r = buf_append(&p->keys, e->key.p, e->key.n);
    r = r ?: buf_append(&p->keys, e->target.p, e->target.n);
    r = r ?: buf_append(&p->keys, e->xattrs.p, e->xattrs.n);
    r = r ?: buf_append(&p->keys, e->version, o.version_n);
    return r < 0 ? r : buf_append(&p->objects, &o, sizeof(o));
}

void flat_page_note_lookup(const struct flat_page *p)
{
    ((struct flat_page *)(uintptr_t)p)->lists_until_ns = 0;
}

bool flat_page_find(const struct flat_page *p, struct text key, struct ufs_entry *ret)
{
    const size_t i = flat_page_seek(p, key);
    if (i == flat_page_count(p) || !text_equal(key_at(p, i), key))
        return false;
    *ret = flat_page_entry(p, i);
    return true;
}

/* Builds a directory's entry from `first`, the first object below it. If that object is the directory's marker, it has
 * the attributes. */
static struct ufs_entry directory_of(const struct flat_page *p, struct ufs_entry first, uint32_t key_n)
{
    if (!p->restores || first.key.n != key_n)
        return (struct ufs_entry){.key = {first.key.p, key_n}, .type = UFS_DIRECTORY};
    first.type = UFS_DIRECTORY;
    first.identity.mtime_ns = 0;
    if (first.identity.size)
        first.identity = (struct ufs_identity){};
    return first;
}

int flat_page_list(const struct flat_page *p, struct text prefix, struct ufs_op *op,
                   int (*each)(struct ufs_op *, const struct ufs_entry *))
{
    struct text given = TEXT("");
    int r = 0;
    for (size_t i = flat_page_seek(p, prefix);
         r == 0 && i < flat_page_count(p) && import_is_below(key_at(p, i), prefix); i++) {
        struct ufs_entry e = flat_page_entry(p, i);
        const char *slash = memchr(e.key.p + prefix.n, '/', e.key.n - prefix.n);
        if (slash && !p->described)
            e = directory_of(p, e, (uint32_t)(slash + 1 - e.key.p));
        bool is_marker = e.key.n == prefix.n && !e.identity.size;
        if (!is_marker && !text_equal(e.key, given))
            r = each(op, &e);
        given = e.key;
    }
    return r;
}

/* ---- all pages ---- */

void import_flat_init(struct import_flat *f)
{
    *f = (struct import_flat){};
    list_init(&f->pages);
}

static uint32_t weight_of(const struct flat_page *p)
{
    return max((uint32_t)(flat_page_count(p) / 1000), 1u);
}

static void drop_oldest(struct import_flat *f)
{
    struct flat_page *p = list_entry(f->pages.prev, struct flat_page, link);
    list_remove(&p->link);
    f->page_count -= weight_of(p);
    flat_page_free(p);
}

void import_flat_fini(struct import_flat *f)
{
    for (struct list *e; (e = list_pop_front(&f->pages));)
        flat_page_free(list_entry(e, struct flat_page, link));
    for (size_t i = 0; i < array_size(f->accounts); i++)
        buf_fini(&f->accounts[i].previous);
}

void import_flat_keep(struct import_flat *f, struct flat_page *p)
{
    f->accounts[p->attachment % array_size(f->accounts)].awaits_top &= p->preview;
    list_push_front(&f->pages, &p->link);
    f->page_count += weight_of(p);
    while (f->page_count > max(bound(master_flat_pages), (uint64_t)weight_of(p)))
        drop_oldest(f);
}

void import_flat_expire(struct import_flat *f, uint64_t now)
{
    while (f->page_count && list_entry(f->pages.prev, struct flat_page, link)->requested_ns + KEEP_NS <= now)
        drop_oldest(f);
}

static bool is_usable(const struct flat_page *p, uint32_t attachment, uint64_t oldest_ns, uint64_t now)
{
    return p->attachment == attachment && p->requested_ns >= oldest_ns && p->requested_ns + KEEP_NS > now;
}

const struct flat_page *import_flat_find(const struct import_flat *f, uint32_t attachment, struct text prefix,
                                         uint64_t oldest_ns, uint64_t now)
{
    list_for_each (e, &f->pages) {
        const struct flat_page *p = list_entry(e, struct flat_page, link);
        if (is_usable(p, attachment, oldest_ns, now) && (!p->for_date || now < p->lists_until_ns) &&
            has_directory(p, prefix))
            return p;
    }
    return NULL;
}

const struct flat_page *import_flat_any(const struct import_flat *f, uint32_t attachment, struct text prefix,
                                        uint64_t oldest_ns, uint64_t now)
{
    list_for_each (e, &f->pages) {
        const struct flat_page *p = list_entry(e, struct flat_page, link);
        if (is_usable(p, attachment, oldest_ns, now) &&
            (p->preview ? text_equal(prefix, import_text(&p->after)) : has_directory(p, prefix)))
            return p;
    }
    return NULL;
}

const struct flat_page *import_flat_beginning(const struct import_flat *f, uint32_t attachment, struct text prefix,
                                              uint64_t oldest_ns, uint64_t now)
{
    const struct flat_page *partial = NULL;
    list_for_each (e, &f->pages) {
        const struct flat_page *p = list_entry(e, struct flat_page, link);
        if (!is_usable(p, attachment, oldest_ns, now) || !has_beginning(p, prefix))
            continue;
        if (has_directory(p, prefix))
            return p;
        partial = partial ?: p;
    }
    return partial;
}

const struct flat_page *import_flat_preview(const struct import_flat *f, uint32_t attachment, struct text prefix,
                                            uint64_t oldest_ns, uint64_t now)
{
    list_for_each (e, &f->pages) {
        const struct flat_page *p = list_entry(e, struct flat_page, link);
        if (p->preview && is_usable(p, attachment, oldest_ns, now) && text_equal(prefix, import_text(&p->after)))
            return p;
    }
    return NULL;
}

/* ---- credit ---- */

static struct flat_account *account_of(struct import_flat *f, uint32_t attachment, uint64_t now)
{
    struct flat_account *a = &f->accounts[attachment % array_size(f->accounts)];
    if (a->attachment != attachment || a->visited_ns + KEEP_NS < now)
        a->previous.n = a->top_ns = a->credit = a->steps_back = 0;
    a->attachment = attachment;
    a->visited_ns = now;
    return a;
}

uint32_t import_common_tree(struct text prefix, struct text other)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i + 1 < prefix.n && i < other.n && prefix.p[i] == other.p[i]; i++)
        if (prefix.p[i] == '/')
            n = i + 1;
    return n;
}

struct flat_page *import_flat_visit(struct import_flat *f, uint32_t attachment, struct text prefix, bool found,
                                    uint64_t now)
{
    struct flat_account *a = account_of(f, attachment, now);
    const bool descends =
        import_is_below(prefix, import_text(&a->previous)); /* a single path is not a tree walk, however deep it is */
    a->credit = min(a->credit + (found ? FOUND_CREDIT : !descends), CREDIT_MAX);
    if (found || !prefix.n)
        return NULL;
    const uint32_t tree_n = import_common_tree(prefix, import_text(&a->previous));
    a->steps_back += a->previous.n && text_compare(prefix, import_text(&a->previous)) < 0;
    a->previous.n = 0;
    if (buf_append(&a->previous, prefix.p, prefix.n) < 0 || a->credit < PAGE_PRICE ||
        (a->awaits_top && now < a->top_ns + TOP_NS))
        return NULL;
    a->credit -= PAGE_PRICE;
    struct flat_page *p = flat_page_new(attachment, prefix, tree_n);
    a->awaits_top = p && a->steps_back > 1 && (!a->top_ns || a->top_ns + KEEP_NS / 2 < now);
    a->steps_back = 0;
    if (a->awaits_top) {
        a->top_ns = now;
        p->after.n = tree_n;
    }
    return p;
}
