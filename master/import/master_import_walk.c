/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetches the listings of a large tree in parallel, ahead of a program that walks it. One listing cannot be split,
 * since each page begins where the last one ended. But the subdirectories of a listed directory are known places to
 * begin. So when a program *walks* them in order, recursive listings of the next ones run side by side. Each such
 * *span* covers about a page of keys, or one subdirectory of a few pages, and becomes a flat page.
 *
 * Where each object costs a HEAD for its metadata, a span is the ordinary listing of one small subdirectory.
 *
 * A walk begins with two spans. Later it is at most as many directories ahead as it has visited.
 *
 * Each import waits for the journal. So the next small directories that a page has are imported together, as
 * speculative listings. The walker's own listing then changes no row. They are 8 to 64 directories with about 500 names
 * at most, and no more than it has visited.
 *
 * A walk begins when a program has listed three subdirectories in order, in a directory that has 16 or more. It has up
 * to 12 requests in flight. Where objects cost a HEAD, it lists only directories of up to 100 names.
 * If a job's first subdirectory was small, one span takes the place of the second one's listing.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "master/import/master_import_internal.h"

#define CHILDREN_MIN       16u
#define CHILDREN_BYTES_MAX (1u << 20)
#define FIRST_STEPS        3u
#define NEAR_CHILDREN      4u /* a program may skip fewer subdirectories than this, and still count as walking */
#define SPANS_MAX          12u
#define SPAN_KEYS          (IMPORT_PAGE_KEYS * 9 / 10)
#define CHILD_KEYS_MAX     (7 * IMPORT_PAGE_KEYS) /* a larger subdirectory may get a separate walk */
#define DESCRIBED_KEYS_MAX 100u                   /* the HEADs of a larger directory saturate the connection anyway */
#define AHEAD_MIN          8u                     /* the fewest directories that are imported together */
/* The timeout of a prefetch for a tree walk. After it, each directory gets its own listing. */
#define SPAN_NS (3 * NS_PER_S)

struct span {
    struct list link;
    struct master_import *import;
    struct ufs_op op;
    struct ufs_cursor cursor;
    struct flat_page *page;
    struct buf last, key; /* the last directory that this prefetch covers, and the last received key */
    uint32_t pages_left, keys, children;
};

static struct text parent_of(struct text prefix)
{
    const char *slash = prefix.n ? memrchr(prefix.p, '/', prefix.n - 1) : NULL;
    return (struct text){prefix.p, slash ? (uint32_t)(slash + 1 - prefix.p) : 0};
}

/* Returns the child's key, or an empty one after the last child. */
static struct text child_at(const struct import_walk *w, size_t offset)
{
    return text_of(offset < w->children.n ? (const char *)w->children.p + offset : "");
}

static struct import_walk *walk_of(struct master_import *m, uint32_t attachment, struct text prefix)
{
    for (struct import_walk *w = m->walks; w < m->walks + array_size(m->walks); w++)
        if (w->attachment == attachment && text_equal(parent_of(child_at(w, 0)), prefix))
            return w;
    return NULL;
}

/* ---- spans ---- */

static bool is_past(const struct span *s, struct text key)
{
    key.n = min(key.n, (uint32_t)s->last.n);
    return text_compare(key, import_text(&s->last)) > 0;
}

static void span_free(struct span *s)
{
    flat_page_free(s->page);
    ufs_cursor_fini(&s->cursor);
    buf_fini(&s->last);
    buf_fini(&s->key);
    free(s);
}

static int span_each(struct ufs_op *op, const struct ufs_entry *e)
{
    struct span *s = container_of(op, struct span, op);
    const uint32_t tree_n = min(s->page->tree_n, e->key.n);
    const char *slash = memchr(e->key.p + tree_n, '/', e->key.n - tree_n);
    const size_t child_n = slash ? (size_t)(slash + 1 - e->key.p) : 0;
    s->children += slash && (s->key.n < child_n || memcmp(s->key.p, e->key.p, child_n) != 0);
    s->keys++;
    s->key.n = 0;
    return buf_append(&s->key, e->key.p, e->key.n) ?: flat_page_add(s->page, e);
}

static void on_span_response(struct ufs_op *op);

static int span_request_page(struct span *s)
{
    struct ufs *u;
    int r = s->import->stopping ? -ECANCELED : master_ufs_of(s->import->ufs, s->page->attachment, &u);
    if (r < 0)
        return r;
    s->pages_left--;
    s->op = (struct ufs_op){.deadline_ns = s->page->requested_ns + SPAN_NS, .one_page = true};
    if (!s->key.n)
        s->page->restores = master_ufs_restores(s->import->ufs, s->page->attachment);
    s->op.attributes = s->page->restores;
    s->op.cursor = s->page->described ? NULL : &s->cursor;
    if (s->page->described)
        ufs_list(u, &s->op, import_text(&s->last), TEXT(""), DESCRIBED_KEYS_MAX, false, span_each, on_span_response);
    else
        ufs_list(u, &s->op, parent_of(import_text(&s->last)), import_text(&s->page->after), IMPORT_PAGE_KEYS, true,
                 span_each, on_span_response);
    return 0;
}

static void on_span_response(struct ufs_op *op)
{
    struct span *s = container_of(op, struct span, op);
    struct master_import *m = s->import;
    /* Reject a page that arrives after its deadline, because it may lack times. */
    const bool good = op->result == 0 && !op->unordered && clock_ns() < op->deadline_ns;
    if (good && op->more && s->key.n && !is_past(s, import_text(&s->key)) && s->pages_left && span_request_page(s) == 0)
        return;
    struct import_walk *w = walk_of(m, s->page->attachment, parent_of(import_text(&s->last)));
    if (w && (!good || op->more))
        w->keys_each = !good ? UINT32_MAX : s->children > 1 ? s->keys / (s->children - 1) : 2 * s->keys;
    s->page->last = !op->more;
    if (good)
        import_flat_keep(&m->flat, take(s->page));
    list_remove(&s->link);
    m->span_count--;
    span_free(s);
    m->span_ended(m);
    atomic_fetch_sub(&m->active, 1);
}

static bool needs_heads(struct master_import *m, const struct import_walk *w)
{
    return master_ufs_guess(m->ufs, w->attachment) == GUESS_LISTED;
}

static void span_start(struct master_import *m, const struct import_walk *w, struct text first, struct text last)
{
    struct span *s = malloc(sizeof(*s));
    if (!s)
        return;
    *s = (struct span){.link = LIST_INIT(s->link), .import = m, .pages_left = w->keys_each / IMPORT_PAGE_KEYS + 2};
    s->page = flat_page_new(w->attachment, first, parent_of(first).n);
    if (!s->page)
        return span_free(s);
    s->page->requested_ns = clock_ns();
    s->page->described = needs_heads(m, w);
    if (s->page->described)
        s->pages_left = 1;
    if (buf_append(&s->last, last.p, last.n) < 0 || span_request_page(s) < 0)
        return span_free(s);
    list_push_back(&m->spans, &s->link);
    m->span_count++;
    atomic_fetch_add(&m->active, 1);
}

bool import_walk_brings(const struct import_directory *d, uint64_t oldest_ns)
{
    list_for_each (e, &d->import->spans) {
        const struct span *s = list_entry(e, struct span, link);
        if (s->page->attachment == d->attachment && s->page->requested_ns >= oldest_ns && d->prefix.n &&
            text_compare(import_prefix_of(d), import_text(&s->page->after)) > 0 && !is_past(s, import_prefix_of(d)))
            return true;
    }
    return false;
}

void import_walk_stop(struct master_import *m)
{
    list_for_each_safe (e, &m->spans)
        ufs_cancel(&list_entry(e, struct span, link)->op);
}

/* ---- walks ---- */

static struct text advance(const struct import_walk *w, struct walk_place *p)
{
    const struct text child = child_at(w, p->offset);
    p->offset += child.n + 1;
    p->number++;
    return child;
}

static void list_ahead(struct master_import *m, struct import_walk *w, uint64_t oldest_ns)
{
    const uint32_t each = needs_heads(m, w) ? 1 : max(SPAN_KEYS / max(w->keys_each, 1u), 1u);
    const uint32_t end = w->at.number + min(max(w->steps, w->steps < FIRST_STEPS ? each : 2 * each), SPANS_MAX * each);
    while (w->ahead.number + each <= end && child_at(w, w->ahead.offset).n && m->span_count < SPANS_MAX) {
        struct text first = advance(w, &w->ahead), last = first;
        if (import_flat_find(&m->flat, w->attachment, first, max(oldest_ns, import_flat_oldest_ns(m, w->attachment)),
                             w->used_ns))
            continue;
        for (uint32_t n = 1; n < each && child_at(w, w->ahead.offset).n; n++)
            last = advance(w, &w->ahead);
        span_start(m, w, first, last);
    }
}

void import_walk_visit(struct import_directory *d, bool for_job, uint64_t oldest_ns, uint64_t now)
{
    struct import_walk *w = d->prefix.n ? walk_of(d->import, d->attachment, parent_of(import_prefix_of(d))) : NULL;
    if (!w)
        return;
    struct walk_place p = w->at;
    while (p.offset < w->children.n && text_compare(child_at(w, p.offset), import_prefix_of(d)) < 0)
        advance(w, &p);
    if (!text_equal(child_at(w, p.offset), import_prefix_of(d)))
        return;
    w->steps = p.number - w->at.number < NEAR_CHILDREN ? w->steps + 1 : w->steps / 2;
    w->used_ns = now;
    if (w->ahead.number < p.number)
        w->ahead = p;
    w->at = p;
    advance(w, &w->at);
    const bool is_early = for_job && w->steps == FIRST_STEPS - 1 && w->has_small_leaf && !needs_heads(d->import, w);
    if ((w->steps >= FIRST_STEPS || is_early) && !w->in_flat_tree &&
        w->keys_each <= (needs_heads(d->import, w) ? DESCRIBED_KEYS_MAX : CHILD_KEYS_MAX))
        list_ahead(d->import, w, oldest_ns);
}

unsigned import_walk_next(const struct import_directory *d, uint64_t oldest_ns,
                          struct import_directory *ret[IMPORT_AHEAD_MAX])
{
    struct master_import *m = d->import;
    const struct text parent = parent_of(import_prefix_of(d));
    struct import_walk *w = d->prefix.n ? walk_of(m, d->attachment, parent) : NULL;
    const uint32_t most = w ? min(min(w->steps, IMPORT_AHEAD_MAX), IMPORT_NAMES / max(w->keys_each, 1u)) : 0;
    if (most < AHEAD_MIN || w->at.number <= w->imported || needs_heads(m, w) || m->given_count > IMPORT_AHEAD_MAX ||
        !m->sink.unlisted || master_ufs_is_writable(m->ufs, d->attachment))
        return 0;
    struct buf name cleanup(buf_fini) = {};
    unsigned count = 0;
    oldest_ns = max(oldest_ns, import_flat_oldest_ns(m, d->attachment));
    for (struct walk_place p = w->at; p.number < w->at.number + most && child_at(w, p.offset).n;) {
        const struct text child = advance(w, &p), component = {child.p + parent.n, child.n - parent.n - 1};
        if (!import_flat_find(&m->flat, d->attachment, child, oldest_ns, w->used_ns))
            break;
        const bool has_name = import_name_of(component, false, &name) == 0;
        const uint64_t inode = has_name ? m->sink.unlisted(m->sink.arg, w->inode, import_text(&name)) : 0;
        ret[count] = inode ? import_find_at(m, inode, d->attachment, child) : NULL;
        count += ret[count] != NULL;
        w->imported = p.number;
    }
    return count;
}

void import_walk_note(struct listing *l, const struct ufs_entry *e)
{
    if (e->type != UFS_DIRECTORY || l->guess || l->children.n > CHILDREN_BYTES_MAX ||
        buf_reserve(&l->children, e->key.n + 1) < 0)
        return;
    buf_append(&l->children, e->key.p, e->key.n);
    buf_append(&l->children, "", 1);
    l->child_count++;
}

void import_walk_listed(struct listing *l)
{
    const struct import_directory *d = l->of;
    struct master_import *m = d->import;
    struct import_walk *w = d->prefix.n ? walk_of(m, d->attachment, parent_of(import_prefix_of(d))) : NULL;
    /* Estimate the keys in each subdirectory from this listing. Later, the prefetches give a better estimate. */
    if (w && w->steps < FIRST_STEPS && w->ahead.number <= w->at.number) {
        w->keys_each = (uint32_t)min(d->account.names, (uint64_t)UINT32_MAX);
        w->has_small_leaf = !l->child_count && w->keys_each <= SPAN_KEYS / 2;
    }
    if (l->child_count < CHILDREN_MIN)
        return;
    struct import_walk *oldest = m->walks;
    for (w = m->walks; w < m->walks + array_size(m->walks); w++)
        oldest = w->used_ns < oldest->used_ns ? w : oldest;
    w = walk_of(m, d->attachment, import_prefix_of(d)) ?: oldest;
    buf_fini(&w->children);
    *w = (struct import_walk){
        .attachment = d->attachment, .inode = d->inode, .children = l->children, .used_ns = clock_ns()};
    w->in_flat_tree = l->in_flat_tree;
    l->children = (struct buf){};
}
