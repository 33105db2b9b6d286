/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the dates of directories (attachment/directory_date.h) that a request is about to show. A date needs the
 * directory's first page of names. That page is its *preview*, which a path through the directory would have paid for
 * anyway.
 *
 * - For several siblings, one page of a recursive listing of their parent comes first. It may have them all.
 * - A directory without objects borrows the time of its last subdirectory, unless it is crowded or the top of the
 *   attachment.
 * - An empty directory has the time of its marker, and a large one that of the newest object in its first page.
 *
 * A walk lists a directory just after it has seen its time. So where import_is_plain() holds, the page also serves that
 * listing.
 */
#include <errno.h>
#include <stdlib.h>

#include "master/import/master_import_internal.h"

#define FLAT_SIBLINGS          4u /* a flat (recursive) page is worth trying for at least this many sibling directories */
#define FLAT_SIBLINGS_UNSHARED 2u             /* the same, where no listing shares the LIST of a preview */
#define FLAT_NS                (2 * NS_PER_S) /* the timeout of the recursive page; each directory is then queried alone */
#define LISTS_NS               (5 * NS_PER_S) /* how long a page that was fetched for a date may serve a listing */

struct dating;

/* The search for one directory's modification time, or the request for one page of a recursive listing of the
 * parent. */
struct search {
    struct dating *of;
    struct ufs_op op;
    struct flat_page *page; /* the page that `op` fills */
    struct buf prefix;      /* the key prefix of the directory that is read next */
    uint32_t depth;
    struct dated_directory *result;
};

struct dating {
    struct list link;
    struct import_lookup
        /* The lookup that has the waiting requests. Its name lists the directories whose modification times they need,
         * and its `extra` has the results. */
        *lookup;
    uint64_t oldest_ns;
    uint32_t count, running;
    int error;
    struct search flat, searches[];
};

static struct master_import *import_of(const struct dating *g)
{
    return g->lookup->of->import;
}

/* Completes the request for the modification times of directories. A directory whose listing was refused keeps its
 * current time, because a bucket policy may allow listings only deeper in the tree. */
static void dating_end(struct dating *g)
{
    struct import_lookup *k = g->lookup;
    struct master_import_batch *b = NULL;
    struct dated_directory *results = (void *)k->extra.p;
    uint32_t known = 0;
    int error = g->error;
    for (uint32_t i = 0; i < g->count; i++) {
        if (results[i].date.is_known)
            results[known++] = results[i];
        buf_fini(&g->searches[i].prefix);
    }
    list_remove(&g->link);
    free(g);
    if (error == -EACCES) {
        k->of->date_refused_ns = clock_ns();
        error = 0;
    }
    if (error == 0 && known && !(b = import_batch_new(k->of, 0, k->requested_ns)))
        error = -ENOMEM;
    if (!b)
        return import_lookup_end(k, error);
    b->lookup = k;
    b->dated = (struct text){(const char *)results, known * (uint32_t)sizeof(*results)};
    import_batch_give(b);
}

static void dating_release(struct dating *g, int error)
{
    if (error < 0 && (!g->error || g->error == -EACCES))
        g->error = error;
    if (--g->running == 0)
        dating_end(g);
}

/* ---- pages ---- */

static const struct flat_page *kept_page(const struct dating *g, struct text prefix)
{
    struct master_import *m = import_of(g);
    return import_flat_any(&m->flat, g->lookup->of->attachment, prefix, max(g->oldest_ns, (uint64_t)m->forgotten_ns),
                           clock_ns());
}

static int add_to_page(struct ufs_op *op, const struct ufs_entry *e)
{
    return flat_page_add(container_of(op, struct search, op)->page, e);
}

static int open_store(const struct dating *g, struct ufs **ret)
{
    return import_of(g)->stopping ? -ECANCELED : master_ufs_of(import_of(g)->ufs, g->lookup->of->attachment, ret);
}

/* Creates an empty page. Returns NULL without memory. */
static struct flat_page *page_new(const struct dating *g, struct text prefix)
{
    struct flat_page *p = flat_page_of_tree(g->lookup->of->attachment, prefix);
    if (!p)
        return NULL;
    p->for_date = true;
    p->requested_ns = clock_ns();
    p->lists_until_ns = import_is_plain(g->lookup->of) ? p->requested_ns + LISTS_NS : 0;
    return p;
}

/* ---- one directory ---- */

struct reading {
    struct ufs_op op;
    uint32_t prefix_n;
    struct directory_date date;
    struct text last_directory;
};

static int read_entry(struct ufs_op *op, const struct ufs_entry *e)
{
    struct reading *r = container_of(op, struct reading, op);
    directory_date_add(&r->date, (struct text){e->key.p + r->prefix_n, e->key.n - r->prefix_n}, e->identity.etag,
                       e->identity.mtime_ns);
    if (e->type == UFS_DIRECTORY)
        r->last_directory = e->key;
    return 0;
}

/* Computes a directory's modification time from a page of keys. A directory without objects may take the time of its
 * last subdirectory. This then returns 1, and sets s->prefix to that subdirectory. */
static int read_page(struct search *s, const struct flat_page *p)
{
    const struct text prefix = import_text(&s->prefix);
    struct reading r = {.prefix_n = prefix.n, .date = {.is_large = p->preview && !p->last}};
    struct ufs_entry marker = {.identity.mtime_ns = p->newest_ns};
    flat_page_list(p, prefix, &r.op, read_entry);
    flat_page_find(p, prefix, &marker);
    if (!r.date.names)
        r.date.newest_ns = marker.identity.mtime_ns;
    if (s->depth == 0)
        s->result->date = r.date;
    s->result->date.newest_ns = r.date.newest_ns;
    s->result->date.is_known = r.date.names > r.date.directories || !r.last_directory.n || !prefix.n ||
                               r.date.directories > DATE_SIBLINGS_MAX || s->depth++ == DATE_DEPTH_MAX;
    if (s->result->date.is_known)
        return 0;
    s->prefix.n = 0;
    return buf_append(&s->prefix, r.last_directory.p, r.last_directory.n) ?: 1;
}

static void search_continue(struct search *s);

/* Handles the first page of a directory, and caches it. The page of the top directory is not cached, because programs
 * often change a bucket right after they attach it. */
static void on_preview(struct ufs_op *op)
{
    struct search *s = container_of(op, struct search, op);
    const struct import_directory *d = s->of->lookup->of;
    int r = import_said(op->result);
    if (r != -EACCES)
        master_ufs_note(d->import->ufs, d->attachment, op->result, op->message);
    s->page->last = !op->more;
    s->page->newest_ns = op->newest_ns;
    if (r == 0 || r == -ENOENT)
        r = read_page(s, s->page);
    if (op->result == 0 && s->page->after.n)
        import_flat_keep(&d->import->flat, take(s->page));
    s->page = flat_page_free(s->page);
    r > 0 ? search_continue(s) : dating_release(s->of, r);
}

static void search_continue(struct search *s)
{
    struct import_lookup *k = s->of->lookup;
    struct ufs *u;
    int r = 1;
    for (const struct flat_page *p; r > 0 && (p = kept_page(s->of, import_text(&s->prefix)));)
        r = read_page(s, p);
    const struct text prefix = import_text(&s->prefix);
    if (r <= 0 || (r = open_store(s->of, &u)) < 0)
        return dating_release(s->of, r);
    if (!(s->page = page_new(s->of, prefix)))
        return dating_release(s->of, -ENOMEM);
    s->page->preview = true;
    s->op = (struct ufs_op){.deadline_ns = k->op.deadline_ns,
                            .response_ms = IMPORT_RESPONSE_MS,
                            .watch = &k->watch,
                            .seek = UFS_SEEK_DIRECTORY,
                            .each = add_to_page};
    ufs_stat(u, &s->op, prefix.n ? (struct text){prefix.p, prefix.n - 1} : TEXT(""), on_preview);
}

/* ---- all directories of a request ---- */

static void search_all(struct dating *g)
{
    g->running = g->count + 1;
    for (uint32_t i = 0; i < g->count; i++)
        search_continue(&g->searches[i]);
    dating_release(g, 0);
}

static void on_flat_page(struct ufs_op *op)
{
    struct search *s = container_of(op, struct search, op);
    s->page->last = !op->more;
    if (op->result == 0 && !op->unordered)
        import_flat_keep(&import_of(s->of)->flat, take(s->page));
    s->page = flat_page_free(s->page);
    search_all(s->of);
}

/* Returns a page of a recursive listing to request, or NULL. Fetching a directory's modification time counts as a
 * visit, as a lookup in it does. Enough visits justify such a page, which serves many directories. */
static struct flat_page *earned_page(const struct dating *g)
{
    const struct import_directory *d = g->lookup->of;
    struct master_import *m = d->import;
    if (master_ufs_guess(m->ufs, d->attachment) != GUESS_ALL || master_ufs_restores(m->ufs, d->attachment))
        return NULL;
    return import_flat_visit(&m->flat, d->attachment, import_text(&g->searches[0].prefix), false, clock_ns());
}

static void dating_begin(struct dating *g)
{
    struct search *s = &g->flat;
    struct ufs *u;
    struct text tree = import_text(&g->searches[0].prefix);
    const uint32_t enough = import_is_plain(g->lookup->of) ? FLAT_SIBLINGS : FLAT_SIBLINGS_UNSHARED;
    uint32_t lacking = 0;
    for (uint32_t i = 0; i < g->count; i++)
        lacking += !kept_page(g, import_text(&g->searches[i].prefix));
    tree.n = import_common_tree(tree, import_text(&g->searches[g->count - 1].prefix));
    s->of = g;
    if (open_store(g, &u) == 0)
        s->page = lacking >= enough ? page_new(g, tree) : lacking && g->count == 1 ? earned_page(g) : NULL;
    if (!s->page)
        return search_all(g);
    const struct text after = import_text(&s->page->after);
    s->page->requested_ns = clock_ns();
    s->op = (struct ufs_op){.deadline_ns = s->page->requested_ns + FLAT_NS, .one_page = true};
    ufs_list(u, &s->op, (struct text){after.p, s->page->tree_n}, s->page->from_top ? TEXT("") : after, IMPORT_PAGE_KEYS,
             true, add_to_page, on_flat_page);
}

static void dating_start(struct import_lookup *k, uint64_t oldest_ns)
{
    struct undated_directory one;
    uint32_t count = 0;
    for (struct text rest = import_text(&k->name); undated_next(&rest, &one);)
        count++;
    struct dating *g = calloc(1, sizeof(*g) + count * sizeof(g->searches[0]));
    if (!g || buf_reserve(&k->extra, count * sizeof(struct dated_directory)) < 0) {
        free(g);
        return import_lookup_end(k, -ENOMEM);
    }
    g->lookup = k;
    g->oldest_ns = oldest_ns;
    list_push_back(&k->of->import->datings, &g->link);
    for (struct text rest = import_text(&k->name); undated_next(&rest, &one); g->count++) {
        struct search *s = &g->searches[g->count];
        s->of = g;
        s->result = (struct dated_directory *)k->extra.p + g->count;
        *s->result = (struct dated_directory){.inode = one.inode};
        if (buf_printf(&s->prefix, TEXT_FMT, TEXT_ARG(one.prefix)) < 0)
            g->error = -ENOMEM;
    }
    g->error ? dating_end(g) : dating_begin(g);
}

void import_date_request(struct import_directory *d, struct master_import_wait *w)
{
    list_for_each (e, &d->lookups) {
        struct import_lookup *k = list_entry(e, struct import_lookup, link);
        if (text_equal(import_text(&k->name), w->undated))
            return list_push_back(&k->waits, &w->link);
    }
    const bool is_refused = d->date_refused_ns > w->oldest_ns;
    struct import_lookup *k = is_refused ? NULL : import_lookup_new(d, w->undated);
    if (!k) {
        import_wait_end(w, is_refused ? 0 : -ENOMEM);
        return import_idle(d);
    }
    list_push_back(&k->waits, &w->link);
    dating_start(k, w->oldest_ns);
}

void import_date_stop(struct master_import *m)
{
    list_for_each (e, &m->datings) {
        struct dating *g = list_entry(e, struct dating, link);
        ufs_cancel(&g->flat.op);
        for (uint32_t i = 0; i < g->count; i++)
            ufs_cancel(&g->searches[i].op);
    }
}
