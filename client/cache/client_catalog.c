/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves requests from the catalog, the client's cache of the names and layouts of unchanged objects
 * (client_catalog.h), and decides when to fill it. A *page* has the metadata of 1,024 consecutive inodes. Files that
 * were listed together have neighbouring ids, so the shape of the tree does not matter.
 *
 * The client fetches a page once its misses have cost the leader as much as the page will. So one of a thousand hosts
 * never fetches it, a lone host soon does, and neither costs over twice the cheaper way. This is the break-even rule of
 * the ski rental problem.
 *
 * The client fetches a page again after 16 misses, or sooner if the page lacks a file that was opened before. Each
 * fetch that gains fewer than 16 entries doubles the misses that the next one needs.
 */
#include "client/cache/client_catalog_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/cleanup.h"
#include "client/client_open_file.h"

#define HURRIES_NS    (60 * NS_PER_S) /* after this long, a useful page may be fetched early again */
#define RENEWAL_SLOTS 8u              /* the number of time slots for renewals within a directory's renew_ms */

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

/* ---- fetching pages ---- */

static uint64_t *opened_word(struct page *p, uint64_t inode)
{
    return &p->opened[inode % CATALOG_PAGE_INODES / 64];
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
    struct page *p = c->bytes < c->bytes_max ? catalog_page_get(c, inode) : NULL;
    if (p) {
        c->bytes -= page_bytes(p);
        p->places = p->places ?: calloc(CATALOG_PAGE_INODES, sizeof(*p->places));
        rec_for_each (catalog_entry, e, &a->entries)
            if (p->places && !(a->recalled & catalog_group_bit(e.attr.inode)) &&
                a->stamp >= c->outdated[e.attr.inode % OUTDATED])
                gained += catalog_entry_put(c, p, &e, a->attachment);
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

/* Returns whether to fetch a catalog page again before the usual number of lookups has missed it. A page may lack a few
 * recently found or changed files. A training job reads each file once an epoch, so those files would take many epochs
 * to cause that many misses. So the page is fetched at once when such a file is read again. Each early fetch doubles
 * the misses needed for the next, since the file may never be in a page. */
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
    struct page *p = catalog_page_get(c, inode);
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
    catalog_drop_idle(c, now_ns);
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

/* ---- serving ---- */

/* Counts a use of a name, and returns when the name expires. Requests a renewal of the catalog (renewal.wanted) a few
 * times shortly before that, and after enough lookups have found expired names. */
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
    const uint64_t inode = by_name ? catalog_name_find(c, q->inode, (struct text){q->name.p, q->name.n}) : q->inode;
    struct page *p = page_of(c, inode);
    const struct entry *e = entry_in(p, inode);
    if (!e || e->outdated)
        return false;
    if (by_name && e->unchecked && q->flags != CLIENT_LOOKUP_FOR_OPEN)
        return false;
    const uint64_t fresh_until_ns = by_name || e->is_directory ? use_name(c, e, inode, now_ns) : UINT64_MAX;
    until_ns = min(until_ns, fresh_until_ns);
    if (now_ns >= until_ns)
        return false;
    page_use(c, p, now_ns);
    q->result = 0;
    q->attr = catalog_attr_of(p, e, inode);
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
    const bool in_page = e && !e->outdated, known = in_page || catalog_find_single(c, inode, ret);
    if (known && p)
        *opened_word(p, inode) |= 1ull << inode % 64;
    if (in_page) {
        page_use(c, p, now_ns);
        catalog_unpack(p, e, inode, ret);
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
    catalog_single_free(c, catalog_single_of(c, n->inode));
    if (d) {
        if (d->files.until_ns)
            c->renewal.patience.misses = max(c->renewal.patience.misses, PATIENCE_MIN - 1);
        d->files.until_ns = d->own.until_ns = 0;
        d->changed = n->stamp;
    }
    if (e) {
        e->outdated = true;
        catalog_unpack(p, e, n->inode, ret);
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
        catalog_single_free(c, catalog_single_of(c, inode));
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
    catalog_drop_idle(c, now_ns);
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
        catalog_page_free(c, list_entry(l, struct page, by_use));
    catalog_singles_clear(c);
    assert(!c->bytes && !c->entry_count);
    memset(c->outdated, 0, sizeof(c->outdated));
    pthread_mutex_unlock(&c->lock);
}

void client_catalog_drop(struct client_catalog *c, uint32_t attachment)
{
    pthread_mutex_lock(&c->lock);
    list_for_each_safe (l, &c->by_use) {
        struct page *p = list_entry(l, struct page, by_use);
        if (catalog_page_has_attachment(p, attachment))
            catalog_page_drop(c, p, attachment);
    }
    catalog_singles_clear(c);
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
