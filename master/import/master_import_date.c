/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Searches a bucket for the dates of directories (attachment/directory_date.h) that a request is about to show. Cached
 * pages come first, and then these requests:
 *
 * 1. Siblings share the pages of a recursive listing of their parent, as long as a page dates several of them.
 * 2. Each other directory gets its first page of names, its *preview*. A path through the directory would have paid for
 *    that anyway. It is enough for a directory that has only objects, or whose names have not changed.
 * 3. The rest get a recursive listing of their own, within their budget. It skips to the next name whenever a page ends
 *    inside a subdirectory.
 *
 * A walk lists a directory just after it has seen its time. So where import_is_plain() holds, the pages also serve that
 * listing. A slow or failed request ends only its own search, and no call fails because of a date.
 */
#include <errno.h>
#include <stdlib.h>

#include "master/import/master_import_internal.h"

#define SIBLINGS          4u  /* a shared page must date at least this many directories */
#define SIBLINGS_UNSHARED 2u  /* the same, where no listing uses the LIST of a preview */
#define SHARED_PAGES      32u /* the most shared pages for one page of the parent's listing */
#define FEW               64u /* in a read-only attachment, more siblings or subdirectories get no requests of their own */
#define AT_ONCE           32u            /* so many searches run at once, and after so many failures no other begins */
#define TRIAL_PAGES       3u             /* after so many pages, a search ends if it cannot finish at its pace */
#define PAGE_NS           (5 * NS_PER_S) /* the timeout of a request */
#define LISTS_NS          (5 * NS_PER_S) /* how long the first page for a date may serve a listing */

/* The most pages of a directory's own recursive listing. */
static const uint32_t budget_pages[] = {
    [DATE_READ_PATH] = 1, [DATE_READ_LISTING] = 1, [DATE_WRITE_PATH] = 8, [DATE_WRITE_LISTING] = 99};

struct dating;

/* The search for one directory's date, or for the pages that siblings share. */
struct search {
    struct dating *of;
    struct undated_directory wanted;
    struct dated_directory *result;
    struct ufs_op op;
    struct flat_page *page; /* the page that `op` fills */
    uint32_t pages;         /* the recursive pages that the search has requested */
    bool is_done, has_preview;
    struct directory_date scanned; /* the names that recursive pages have shown */
    struct directory_date older;   /* those of them that have an object from up to wanted.shown_ns */
    bool is_older;                 /* `older` has `name` */
    struct buf name;               /* the last of those names */
    struct buf after;              /* the next page begins after this key; empty: at the directory's first key */
};

struct dating {
    struct list link;
    /* The lookup has the waiting requests. Its name lists the directories, and its `extra` has the results. */
    struct import_lookup *lookup;
    uint64_t oldest_ns;
    uint32_t count, next, running, failures;
    uint32_t uncached;                /* the searches that cached pages did not finish */
    uint32_t shared_from;             /* no shared page begins before this search */
    struct search shared, searches[]; /* in the order of their keys */
};

static struct master_import *import_of(const struct dating *g)
{
    return g->lookup->of->import;
}

/* ---- reading pages ---- */

static void note_upload(struct dated_directory *result, struct text name, uint64_t mtime_ns)
{
    if (mtime_ns <= result->date.newest_ns || !directory_date_counts(name))
        return;
    result->date.newest_ns = mtime_ns;
    result->is_newest_direct = name.p[name.n - 1] != '/';
    result->newest_n = (uint8_t)min(name.n - !result->is_newest_direct, (uint32_t)sizeof(result->newest));
    memcpy(result->newest, name.p, result->newest_n);
}

static void note_all_names(struct dated_directory *result, struct directory_date names)
{
    names.newest_ns = result->date.newest_ns;
    names.has_all_names = true;
    result->date = names;
}

static bool is_older(const struct search *s, const struct ufs_entry *e)
{
    return e->identity.mtime_ns / NS_PER_MS <= s->wanted.shown_ns / NS_PER_MS;
}

static void note_exact(struct search *s, const struct directory_date *older)
{
    s->result->is_exact = true;
    s->result->has_only_grown = older->digest + 1 == s->wanted.fingerprint;
}

struct reading {
    struct ufs_op op;
    struct search *search;
    struct directory_date names, older;
};

static int read_preview_entry(struct ufs_op *op, const struct ufs_entry *e)
{
    struct reading *r = container_of(op, struct reading, op);
    const uint32_t prefix_n = r->search->wanted.prefix.n;
    const struct text name = {e->key.p + prefix_n, e->key.n - prefix_n};
    directory_date_add(&r->names, name, 0);
    if (is_older(r->search, e))
        directory_date_add(&r->older, name, 0);
    note_upload(r->search->result, name, e->type == UFS_DIRECTORY ? 0 : e->identity.mtime_ns);
    return 0;
}

static void read_preview(struct search *s, const struct flat_page *p)
{
    struct dated_directory *result = s->result;
    struct reading r = {.search = s};
    s->has_preview = true;
    result->requested_ns = min(result->requested_ns, p->requested_ns);
    flat_page_list(p, s->wanted.prefix, &r.op, read_preview_entry);
    if (!p->last) {
        result->date.newest_ns = max(result->date.newest_ns, p->newest_ns);
        return;
    }
    note_all_names(result, r.names);
    if (!r.names.names)
        result->marker_ns = p->newest_ns;
    if (!r.names.directories || s->scanned.names == r.names.names)
        note_exact(s, r.names.directories ? &s->older : &r.older);
    s->is_done = result->is_exact || directory_date_fingerprint(&result->date) == s->wanted.fingerprint;
}

static int read_object(struct search *s, const struct ufs_entry *e)
{
    struct text name = {e->key.p + s->wanted.prefix.n, e->key.n - s->wanted.prefix.n};
    const char *slash = memchr(name.p, '/', name.n);
    name.n = slash ? (uint32_t)(slash + 1 - name.p) : name.n;
    if (!name.n)
        s->result->marker_ns = e->identity.mtime_ns;
    note_upload(s->result, name, e->identity.mtime_ns);
    const bool is_same_name = text_equal(name, import_text(&s->name)), was_older = is_same_name && s->is_older;
    s->is_older = was_older || is_older(s, e);
    if (s->is_older && !was_older)
        directory_date_add(&s->older, name, 0);
    if (is_same_name)
        return 0;
    directory_date_add(&s->scanned, name, 0);
    s->name.n = 0;
    return buf_append(&s->name, name.p, name.n);
}

/* Makes the next page begin after this key, and after most of its subdirectory, of which one object is enough. */
static int skip_after(struct search *s, struct text key)
{
    const struct text name = import_text(&s->name);
    s->after.n = 0;
    const int r = buf_printf(&s->after, TEXT_FMT TEXT_FMT "~~", TEXT_ARG(s->wanted.prefix), TEXT_ARG(name));
    if (r < 0 || (name.n && name.p[name.n - 1] == '/' && text_compare(import_text(&s->after), key) > 0))
        return min(r, 0);
    s->after.n = 0;
    return buf_append(&s->after, key.p, key.n);
}

/* Reads a recursive page that begins at or before the position of the search. */
static void read_recursive(struct search *s, const struct flat_page *p)
{
    struct dated_directory *result = s->result;
    struct ufs_entry e = {};
    int r = 0;
    size_t i = flat_page_seek(p, s->wanted.prefix);
    result->requested_ns = min(result->requested_ns, p->requested_ns);
    for (; r == 0 && i < flat_page_count(p) && import_is_below((e = flat_page_entry(p, i)).key, s->wanted.prefix); i++)
        if (text_compare(e.key, import_text(&s->after)) > 0)
            r = read_object(s, &e);
    const bool has_ended = p->last || i < flat_page_count(p);
    if (r == 0 && (has_ended || (result->date.has_all_names && s->scanned.names == result->date.names))) {
        /* A store with real folders shows an empty one only in a preview, and then its time is not known. */
        if (s->scanned.names >= result->date.names) {
            note_all_names(result, s->scanned);
            note_exact(s, &s->older);
        }
        s->is_done = true;
    } else if (r < 0 || !e.key.n || skip_after(s, e.key) < 0) {
        s->is_done = result->has_failed = true;
    }
}

static uint64_t oldest_for(const struct search *s)
{
    const struct dating *g = s->of;
    return max(s->wanted.has_changed ? g->lookup->requested_ns : g->oldest_ns, (uint64_t)import_of(g)->forgotten_ns);
}

static void read_cached(struct search *s)
{
    const struct import_flat *flat = &import_of(s->of)->flat;
    const uint32_t attachment = s->of->lookup->of->attachment;
    const struct flat_page *p;
    if (!s->is_done && !s->after.n &&
        (p = import_flat_beginning(flat, attachment, s->wanted.prefix, oldest_for(s), clock_ns())))
        read_recursive(s, p);
    if (!s->is_done && !s->has_preview && !s->wanted.needs_marker &&
        (p = import_flat_preview(flat, attachment, s->wanted.prefix, oldest_for(s), clock_ns())))
        read_preview(s, p);
}

/* ---- requesting pages ---- */

static int add_to_page(struct ufs_op *op, const struct ufs_entry *e)
{
    return flat_page_add(container_of(op, struct search, op)->page, e);
}

/* Prepares a request that fills the page, and takes the page. Returns the store, or NULL on failure. */
static struct ufs *prepare_request(struct search *s, struct flat_page *p)
{
    const struct import_directory *d = s->of->lookup->of;
    struct ufs *u;
    if (!p || d->import->stopping || master_ufs_of(d->import->ufs, d->attachment, &u) < 0) {
        flat_page_free(p);
        return NULL;
    }
    p->for_date = true;
    p->requested_ns = clock_ns();
    p->lists_until_ns = import_is_plain(d) ? p->requested_ns + LISTS_NS : 0;
    s->page = p;
    s->op = (struct ufs_op){.deadline_ns = p->requested_ns + PAGE_NS};
    return u;
}

static bool request_recursive(struct search *s, struct flat_page *p, void (*done)(struct ufs_op *))
{
    struct ufs *u = prepare_request(s, p);
    if (!u)
        return false;
    const struct text after = import_text(&p->after);
    s->pages++;
    s->op.one_page = s->op.plain = true;
    ufs_list(u, &s->op, (struct text){after.p, p->tree_n}, p->from_top ? TEXT("") : after, IMPORT_PAGE_KEYS, true,
             add_to_page, done);
    return true;
}

/* Completes the page of a request. Returns whether it is usable. */
static bool finish_page(struct search *s)
{
    s->page->last = !s->op.more;
    s->page->newest_ns = s->op.newest_ns;
    if (s->op.result < 0 || (!s->page->preview && s->op.unordered))
        return false;
    s->of->lookup->watch.progress_ns = clock_ns();
    return true;
}

/* ---- one directory ---- */

static void run_searches(struct dating *g);
static bool search_continue(struct search *s);

/* A refusal is final: a bucket policy may allow listings only deeper in the tree, or the store has no sorted ones. */
static void on_page(struct ufs_op *op)
{
    struct search *s = container_of(op, struct search, op);
    struct dating *g = s->of;
    const struct import_directory *d = g->lookup->of;
    const bool is_refused = op->result == -EACCES || op->result == -EOPNOTSUPP;
    if (!is_refused)
        master_ufs_note(d->import->ufs, d->attachment, op->result, op->message);
    if (finish_page(s)) {
        s->page->preview ? read_preview(s, s->page) : read_recursive(s, s->page);
        /* Programs often change a bucket right after they attach it, so the page of the top is not cached. */
        if (s->page->from_top && s->wanted.prefix.n)
            import_flat_keep(&d->import->flat, take(s->page));
    } else {
        s->is_done = true;
        s->result->has_failed = op->result < 0 && op->result != -ENOENT && !is_refused;
        if (op->result == -ENOENT)
            note_all_names(s->result, (struct directory_date){});
        g->failures += s->result->has_failed;
    }
    s->page = flat_page_free(s->page);
    if (search_continue(s))
        return;
    g->running--;
    run_searches(g);
}

static bool request_preview(struct search *s)
{
    const struct text prefix = s->wanted.prefix;
    struct ufs *u = prepare_request(s, flat_page_of_tree(s->of->lookup->of->attachment, prefix));
    if (!u)
        return false;
    s->page->preview = true;
    s->op.seek = UFS_SEEK_DIRECTORY;
    s->op.each = add_to_page;
    ufs_stat(u, &s->op, prefix.n ? (struct text){prefix.p, prefix.n - 1} : TEXT(""), on_page);
    return true;
}

static struct flat_page *next_page(const struct search *s)
{
    struct flat_page *p =
        flat_page_of_tree(s->of->lookup->of->attachment, s->after.n ? import_text(&s->after) : s->wanted.prefix);
    if (p) {
        p->tree_n = s->wanted.prefix.n;
        p->from_top = !s->after.n;
    }
    return p;
}

/* In a read-only attachment, a search gets only the page that may be enough, or that gives its estimate an order. A
 * path never waits for the names of a large directory. */
static bool may_request_recursive(const struct search *s)
{
    const struct directory_date *date = &s->result->date;
    const uint32_t budget = budget_pages[s->wanted.budget];
    if (s->pages == budget)
        return false;
    if (s->wanted.budget == DATE_WRITE_PATH && s->has_preview && !date->has_all_names)
        return false;
    if (budget > 1)
        return s->pages < TRIAL_PAGES || (uint64_t)s->scanned.names * budget >= (uint64_t)date->names * s->pages;
    if (s->after.n || s->wanted.needs_marker)
        return !s->after.n;
    if (s->wanted.budget == DATE_READ_LISTING)
        return date->has_all_names;
    return date->has_all_names && date->names == date->directories && date->names <= FEW && s->wanted.prefix.n;
}

/* Sends the search's next request. Returns false if the search has ended. */
static bool search_continue(struct search *s)
{
    const bool needs_preview = !s->has_preview && !s->wanted.needs_marker;
    if (s->is_done || (!needs_preview && !may_request_recursive(s)))
        return false;
    s->result->has_failed = !(needs_preview ? request_preview(s) : request_recursive(s, next_page(s), on_page));
    return !s->result->has_failed;
}

/* ---- all directories of a request ---- */

/* A store that has not responded at all may be down. Its directories then keep their times, as its files do. */
static bool has_store_responded(const struct dating *g)
{
    struct ufs *u;
    return master_ufs_of(import_of(g)->ufs, g->lookup->of->attachment, &u) == 0 &&
           ufs_last_contact_ns(u) >= g->lookup->requested_ns;
}

static void dating_end(struct dating *g)
{
    struct import_lookup *k = g->lookup;
    const bool is_stopping = import_of(g)->stopping;
    const bool counts_failures = !is_stopping && has_store_responded(g);
    struct dated_directory *results = (void *)k->extra.p;
    uint32_t count = 0;
    for (uint32_t i = 0; i < g->count; i++) {
        if (counts_failures || !results[i].has_failed)
            results[count++] = results[i];
        buf_fini(&g->searches[i].name);
        buf_fini(&g->searches[i].after);
    }
    list_remove(&g->link);
    free(g);
    if (is_stopping || !count)
        return import_lookup_end(k, is_stopping ? -ECANCELED : 0);
    struct master_import_batch *b = import_batch_new(k->of, 0, k->requested_ns);
    if (!b)
        return import_lookup_end(k, -ENOMEM);
    b->lookup = k;
    b->dated = (struct text){(const char *)results, count * (uint32_t)sizeof(*results)};
    import_batch_give(b);
}

static void run_searches(struct dating *g)
{
    while (g->next < g->count && g->running < AT_ONCE) {
        struct search *s = &g->searches[g->next++];
        if (g->failures < AT_ONCE)
            g->running += search_continue(s);
        else
            s->result->has_failed = !s->is_done;
    }
    if (!g->running)
        dating_end(g);
}

/* Reads the cached pages. Returns how many searches remain. */
static uint32_t count_remaining(struct dating *g)
{
    uint32_t remaining = 0;
    for (uint32_t i = 0; i < g->count; i++) {
        read_cached(&g->searches[i]);
        remaining += !g->searches[i].is_done;
    }
    return remaining;
}

static void search_each(struct dating *g)
{
    const bool is_too_dear = g->searches[0].wanted.budget == DATE_READ_LISTING && count_remaining(g) > FEW;
    g->next = is_too_dear ? g->count : 0;
    run_searches(g);
}

/* Returns a page that begins at the next directory without a date, or NULL. */
static struct flat_page *shared_page(struct dating *g)
{
    while (g->shared_from < g->count && g->searches[g->shared_from].is_done)
        g->shared_from++;
    if (g->shared_from == g->count)
        return NULL;
    const struct text first = g->searches[g->shared_from++].wanted.prefix;
    return flat_page_new(g->lookup->of->attachment, first,
                         import_common_tree(first, g->searches[g->count - 1].wanted.prefix));
}

static uint32_t enough_siblings(const struct dating *g)
{
    return import_is_plain(g->lookup->of) ? SIBLINGS : SIBLINGS_UNSHARED;
}

/* Prepares the searches for a new shared page. The next one will begin with the directory in which this one ends. */
static void take_shared_page(struct dating *g, struct flat_page *p)
{
    const struct text last = flat_page_count(p) ? flat_page_entry(p, flat_page_count(p) - 1).key : TEXT("");
    while (g->shared_from + 1 < g->count && text_compare(g->searches[g->shared_from + 1].wanted.prefix, last) <= 0)
        g->shared_from++;
    for (struct search *s = g->searches; s < g->searches + g->count; s++) {
        s->scanned = s->older = (struct directory_date){};
        s->name.n = s->after.n = 0;
    }
    /* A walk needs a while to get through many directories. */
    p->for_date = !p->lists_until_ns || g->count <= FEW;
    import_flat_keep(&import_of(g)->flat, p);
}

/* Will the rest of the siblings fit into the shared pages, at the pace so far? Among many, the first pages do not
 * decide that, since one large sibling may have filled them. */
static bool is_sharing_worthwhile(struct dating *g)
{
    const uint32_t remaining = count_remaining(g), dated = g->uncached - remaining, pages = g->shared.pages;
    if (remaining > FEW && pages < TRIAL_PAGES)
        return true;
    return remaining >= enough_siblings(g) && dated >= enough_siblings(g) * pages &&
           remaining * pages <= dated * (SHARED_PAGES - pages);
}

static void on_shared_page(struct ufs_op *op)
{
    struct search *shared = container_of(op, struct search, op);
    struct dating *g = shared->of;
    const bool is_usable = finish_page(shared);
    if (is_usable)
        take_shared_page(g, take(shared->page));
    shared->page = flat_page_free(shared->page);
    if (!is_usable || !is_sharing_worthwhile(g) || !request_recursive(shared, shared_page(g), on_shared_page))
        search_each(g);
}

/* Returns a page of a recursive listing to request, or NULL. Searching a directory's date counts as a visit, as a
 * lookup in it does. Enough visits justify such a page, which serves many directories. */
static struct flat_page *earned_page(const struct dating *g)
{
    const struct import_directory *d = g->lookup->of;
    struct master_import *m = d->import;
    if (master_ufs_guess(m->ufs, d->attachment) != GUESS_ALL || master_ufs_restores(m->ufs, d->attachment))
        return NULL;
    return import_flat_visit(&m->flat, d->attachment, g->searches[0].wanted.prefix, false, clock_ns());
}

static void dating_begin(struct dating *g)
{
    const uint32_t remaining = g->uncached = count_remaining(g);
    const bool is_visit = remaining && g->count == 1 && !g->searches[0].has_preview;
    struct flat_page *p = remaining >= enough_siblings(g) ? shared_page(g) : is_visit ? earned_page(g) : NULL;
    if (!request_recursive(&g->shared, p, on_shared_page))
        search_each(g);
}

static int compare_searches(const void *a, const void *b)
{
    return text_compare(((const struct search *)a)->wanted.prefix, ((const struct search *)b)->wanted.prefix);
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
    g->shared.of = g;
    list_push_back(&k->of->import->datings, &g->link);
    for (struct text rest = import_text(&k->name); undated_next(&rest, &one); g->count++) {
        struct dated_directory *result = (struct dated_directory *)k->extra.p + g->count;
        *result = (struct dated_directory){.inode = one.inode, .requested_ns = k->requested_ns, .budget = one.budget};
        g->searches[g->count] = (struct search){.of = g, .wanted = one, .result = result};
    }
    qsort(g->searches, count, sizeof(g->searches[0]), compare_searches);
    dating_begin(g);
}

void import_date_request(struct import_directory *d, struct master_import_wait *w)
{
    list_for_each (e, &d->lookups) {
        struct import_lookup *k = list_entry(e, struct import_lookup, link);
        if (text_equal(import_text(&k->name), w->undated))
            return list_push_back(&k->waits, &w->link);
    }
    struct import_lookup *k = import_lookup_new(d, w->undated);
    if (!k) {
        import_wait_end(w, -ENOMEM);
        return import_idle(d);
    }
    list_push_back(&k->waits, &w->link);
    dating_start(k, w->oldest_ns);
}

uint64_t import_date_progress_ns(const struct master_import_wait *w)
{
    list_for_each (e, &w->import->datings) {
        const struct import_lookup *k = list_entry(e, struct dating, link)->lookup;
        if (text_equal(import_text(&k->name), w->undated))
            return k->watch.progress_ns;
    }
    return 0;
}

void import_date_stop(struct master_import *m)
{
    list_for_each (e, &m->datings) {
        struct dating *g = list_entry(e, struct dating, link);
        ufs_cancel(&g->shared.op);
        for (uint32_t i = 0; i < g->count; i++)
            ufs_cancel(&g->searches[i].op);
    }
}
