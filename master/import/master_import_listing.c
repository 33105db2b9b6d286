/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists a store's directory page by page, and imports its names.
 *
 *      page requested --entries--> batch being filled --full--> ready --one at a time--> sink --done--> next
 *            ^                                                    |                                      |
 *            '--------- few are ready, and there is more ---------'     after the last: unlisted names are swept
 */
#include <errno.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "master/import/master_import_kind.h"
#include "ufs/ufs_escape.h"
#include "wire/early_page.h"

#define PAGE_KEYS    20000u          /* keys that are requested at a time */
#define READY_LOW    (PAGE_KEYS / 2) /* the next page is requested when fewer names await their import */
#define PAUSE_MAX_NS (50 * NS_PER_MS)
#define LIST_NS      (15 * NS_PER_S) /* the time for retries, once no request waits */
#define FLAT_NS      (2 * NS_PER_S)  /* the timeout of a recursive page; the directory is then listed alone */

static void listing_pump(struct listing *l);
static void listing_sweep(struct listing *l);

static void drop_names(struct listing *l)
{
    import_names_fini(&l->names);
    import_seen_fini(&l->seen);
    import_batch_free(take(l->filling));
    for (struct list *e; (e = list_pop_front(&l->ready));)
        import_batch_free(list_entry(e, struct master_import_batch, link));
    l->ready_names = 0;
}

static void listing_free(struct listing *l)
{
    drop_names(l);
    flat_page_free(l->flat);
    ufs_cursor_fini(&l->cursor);
    buf_fini(&l->after);
    buf_fini(&l->children);
    buf_fini(&l->mark_key);
    meta_changes_fini(&l->changes);
    meta_changes_fini(&l->left_out);
    free(l);
}

void import_listing_next(struct master_import *m)
{
    while (m->running < bound(master_listings) && !list_empty(&m->queued)) {
        struct listing *l = list_entry(list_pop_front(&m->queued), struct listing, link);
        l->begun = true;
        l->requested_ns = l->begun_ns = clock_ns();
        list_for_each (e, &l->of->waits)
            l->reports_changes |= list_entry(e, struct master_import_wait, link)->changes != NULL;
        import_bookmark_resume(l);
        m->running++;
        l->forgets ? listing_sweep(l) : listing_pump(l);
    }
}

/* Ends the waits that this listing satisfies. A wait stays if it needs a later listing, or wants changes that this one
 * did not collect. */
static void respond_to_waiters(const struct listing *l, int error)
{
    list_for_each_safe (e, &l->of->waits) {
        struct master_import_wait *w = list_entry(e, struct master_import_wait, link);
        if (error == -CV_UFS_FAILED && l->gave_up)
            continue;
        if (error == 0 &&
            (w->oldest_ns > l->requested_ns || (w->changes && !l->reports_changes) || w->forgets != l->forgets))
            continue;
        if (w->changes) {
            meta_changes_append(w->changes, &l->changes);
            meta_changes_append(w->changes, &l->left_out);
            w->changes->newest_ns = max(w->changes->newest_ns, l->op.newest_ns);
        }
        import_wait_end(w, import_result_of(l->of->import, error));
    }
}

/* Returns the listing's duration, or 0 if that does not predict the next listing's. */
static uint64_t duration_of(const struct listing *l)
{
    return l->begun && !l->was_down && !l->names_before && !l->forgets ? clock_ns() - l->begun_ns : 0;
}

/* Records the left-out names for `cv mount` and `cv load`, and the duration for `cv health`. */
static void note_listed(struct listing *l)
{
    const struct import_directory *d = l->of;
    const struct wire_list names = wire_list_of(&l->left_out.list, l->left_out.named);
    struct text key = import_prefix_of(d), name = {};
    struct buf path cleanup(buf_fini) = {};
    key.n -= key.n > 0; /* drop the final '/' */
    if (key.n && ufs_key_to_path(key, false, &path) < 0)
        return;
    if (duration_of(l) && import_kind_of(d) == UFS_CHANGING)
        master_ufs_note_listed(d->import->ufs, d->attachment, d->inode, import_text(&path), duration_of(l));
    rec_for_each (store_change, one, &names)
        if (!name.n)
            name = one.name;
    master_ufs_note_left_out(d->import->ufs, d->attachment, d->inode, import_text(&path),
                             l->left_out.counts[STORE_LEFT_OUT], name);
}

/* Releases the requests that wait for a speculative listing. The listing serves a request only when it is complete and
 * has the name. Other requests fall back to a lookup. */
static void release_waits(struct listing *l, bool whole, bool ends)
{
    assert(l->guess);
    list_for_each_safe (e, &l->of->waits) {
        struct master_import_wait *w = list_entry(e, struct master_import_wait, link);
        const bool is_job = import_waits_for_all(w);
        if (is_job && !ends)
            continue;
        if (!whole || !import_seen_has(&l->seen, w->name) || (is_job && w->oldest_ns > l->requested_ns))
            import_lookup_instead(l->of, w);
    }
}

bool import_listing_brings(const struct import_directory *d)
{
    const struct flat_page *p = d->import->buyer ? d->import->buyer->flat : NULL;
    return p && p->attachment == d->attachment && text_compare(import_prefix_of(d), import_text(&p->after)) > 0 &&
           import_is_below(import_prefix_of(d), (struct text){(const char *)p->after.p, p->tree_n});
}

static void end_purchase(const struct listing *l)
{
    struct master_import *m = l->of->import;
    if (m->buyer == l)
        m->buyer = NULL;
    import_listing_resume(m);
}

/* Ends the listing, and responds to its waiters with its first error. If a caller got a progress report and will retry
 * to fetch the list of changes (l->owed), this only starts a timer, and the listing ends later. */
static void listing_end(struct listing *l)
{
    struct import_directory *d = l->of;
    struct master_import *m = d->import;
    int error = l->error;
    l->lingers = clock_ns() < l->owed.until_ns && !m->stopping;
    if (l->lingers)
        return loop_timer_start(m->loop, &l->pause, l->owed.until_ns);
    m->reported[d->inode % array_size(m->reported)] -= l->is_reported;
    m->listing_counts[d->inode % META_LISTING_COUNTS]--;
    d->account.listed = error == 0 && !l->more;
    d->account.names = max(l->names_before + l->seen.count, d->account.listed ? 0 : d->account.names);
    d->account.subdirectories = l->date.directories;
    d->account.credit = d->account.period_ns = 0;
    if (d->account.listed) {
        note_listed(l);
        import_walk_listed(l);
    }
    if (l->guess)
        release_waits(l, d->account.listed, true);
    respond_to_waiters(l, error);
    loop_timer_stop(m->loop, &l->pause);
    list_remove(&l->link);
    m->running -= l->begun;
    m->given_count -= l->given;
    if (l->given && !m->stopping)
        loop_timer_start(m->loop, &m->renewals_timer, clock_ns());
    if (m->buyer == l)
        end_purchase(l);
    listing_free(l);
    d->listing = NULL;
    if (error < 0)
        atomic_fetch_add(&m->listings_failed, 1);
    if (!list_empty(&d->waits) && (error = import_listing_start(d)) < 0)
        import_waits_end(&d->waits, error);
    import_idle(d);
    import_listing_next(m);
    atomic_fetch_sub(&m->active, 1);
}

void import_listing_fail(struct listing *l, int error)
{
    if (!l->failed)
        l->error = error;
    l->failed = true;
    if (l->requesting)
        ufs_cancel(&l->op);
    else if (!l->importing)
        listing_end(l);
}

static void listing_close_batch(struct listing *l)
{
    import_batch_close(l->filling);
    list_push_back(&l->ready, &l->filling->link);
    l->filling = NULL;
}

/* Imports the ready batches at once if a request wants the first names early (wire/early_page.h). Batches usually wait
 * until the store has delivered PAGE_KEYS. */
static void import_early(struct listing *l)
{
    if (!l->requesting || l->importing || loop_timer_running(&l->pause))
        return;
    list_for_each (e, &l->of->waits)
        if (list_entry(e, struct master_import_wait, link)->wants_early_page)
            return loop_timer_start(l->of->import->loop, &l->pause, clock_ns());
}

static int listing_batch(struct listing *l)
{
    if (l->filling && l->filling->count == l->filling->capacity) {
        listing_close_batch(l);
        import_early(l);
    }
    if (!l->filling)
        l->filling = import_batch_new(l->of, l->batch_names, l->page_ns);
    return l->filling ? 0 : -ENOMEM;
}

static int listing_name(void *arg, struct text name, struct text component, const struct ufs_entry *e)
{
    static const struct ufs_entry directory = {.type = UFS_DIRECTORY};
    struct listing *l = arg;
    const struct text folder = import_marked_folder(l->of, name, e);
    if (folder.n && text_equal(name, component)) {
        if (import_seen_has(&l->seen, folder)) /* the key "a/" sorts before the marker "a_$folder$" */
            return 0;
        name = component = folder;
        e = &directory;
    }
    int r = listing_batch(l);
    if (r == 0)
        r = import_seen_add(&l->seen, name);
    if (r == 0)
        r = import_batch_add(l->filling, name, component, e);
    l->ready_names += r == 0;
    return r;
}

static void listing_skipped(void *arg, struct text component)
{
    struct listing *l = arg;
    uint64_t before = atomic_fetch_add(&l->of->import->names_skipped, 1);
    meta_changes_add(&l->left_out, STORE_LEFT_OUT, false, component);
    if (before < 10)
        log_warn(0, "attachment %u: '" TEXT_FMT TEXT_FMT "' cannot be a name here, left out", l->of->attachment,
                 TEXT_ARG(import_prefix_of(l->of)), TEXT_ARG(component));
}

static int listing_each(struct ufs_op *op, const struct ufs_entry *e)
{
    struct listing *l = container_of(op, struct listing, op);
    const struct import_names_out out = {l, listing_name, listing_skipped};
    uint32_t prefix = (uint32_t)l->of->prefix.n;
    if (e->key.n < prefix)
        return 0;
    l->progress = true;
    import_walk_note(l, e);
    directory_date_add(&l->date, (struct text){e->key.p + prefix, e->key.n - prefix}, e->identity.mtime_ns);
    int r = import_names_add(&l->names, (struct text){e->key.p + prefix, e->key.n - prefix}, e, &out);
    /* Save no position while an earlier object's name is still held back. */
    if (r == 0 && !import_names_holds_earlier(&l->names, e) && l->seen.count)
        import_bookmark_offer(l, l->seen.count - (e->type == UFS_DIRECTORY));
    l->after.n = 0;
    return r < 0 ? r : buf_append(&l->after, e->key.p, e->key.n);
}

/* Closes the last batch, which may be empty, and marks it as complete. */
static int listing_last(struct listing *l)
{
    const struct import_names_out out = {l, listing_name, listing_skipped};
    int r = import_names_end(&l->names, &out);
    if (r == 0)
        r = listing_batch(l);
    if (r < 0)
        return r;
    l->date.has_all_names = !l->names_before;
    l->filling->date = l->date;
    l->filling->complete = true;
    l->filling->requested_ns = l->requested_ns;
    l->filling->took_ns = duration_of(l);
    l->filling->total = l->names_before + l->seen.count;
    listing_close_batch(l);
    return 0;
}

/* Restarts the listing. The imported names stay. */
static void listing_start_over(struct listing *l)
{
    l->restarts = l->importing;
    if (l->restarts)
        return;
    import_bookmark_save(l, true);
    drop_names(l);
    meta_changes_fini(&l->left_out);
    l->left_out = (struct meta_changes){};
    if (l->of->compare_only) { /* the new listing will find the same changes again */
        meta_changes_fini(&l->changes);
        l->changes = (struct meta_changes){};
    }
    l->cursor.last.n = l->cursor.token.n = l->after.n = l->children.n = l->child_count = 0;
    l->date = (struct directory_date){};
    l->mark_key.n = l->names_before = l->mark_names = 0;
    l->requested_ns = clock_ns();
    l->more = true;
    listing_pump(l);
}

static void listing_page_done(struct ufs_op *op)
{
    struct listing *l = container_of(op, struct listing, op);
    struct import_directory *d = l->of;
    l->requesting = false;
    if (op->result == -E2BIG) { /* a speculative listing has spent its credit */
        d->account.names = max(d->account.names, l->cursor.level_max);
        d->account.credit = 0;
    }
    if ((op->result == -ERESTART || op->result == -E2BIG) && !l->failed) {
        d->account.credit += op->result == -ERESTART && l->guess ? l->page_price : 0;
        return listing_start_over(l);
    }
    bool again = op->result < 0 && op->result != -ECANCELED && op->result != -ENOMEM && l->progress;
    int r = again ? 0 : import_said(op->result);
    if (r == -ENOENT && d->prefix.n) /* all names of the directory are gone, as in a bucket */
        r = op->more = 0;
    l->more = again || (r == 0 && op->more);
    master_ufs_note(d->import->ufs, d->attachment, r, op->message);
    if (r == 0 && !l->more)
        r = listing_last(l);
    if (r < 0 || l->failed)
        return import_listing_fail(l, r);
    if (l->guess && l->more) {
        d->account.names = max(d->account.names, (uint64_t)IMPORT_PAGE_KEYS);
        release_waits(l, false, false);
    }
    listing_pump(l);
}

static int flat_each(struct ufs_op *op, const struct ufs_entry *e)
{
    return flat_page_add(container_of(op, struct listing, op)->flat, e);
}

/* Handles the end of a recursive page's request. A failure does not count against the directory, because a bucket
 * policy may forbid listings of the tree above it. */
static void flat_done(struct ufs_op *op)
{
    struct listing *l = container_of(op, struct listing, op);
    l->requesting = false;
    l->flat->last = !op->more;
    l->from_flat = op->result == 0 && !op->unordered;
    l->oldest_ns = l->flat->requested_ns;
    if (l->from_flat)
        import_flat_keep(&l->of->import->flat, take(l->flat));
    l->flat = flat_page_free(l->flat);
    end_purchase(l);
    if (l->failed || op->result == -ECANCELED)
        return import_listing_fail(l, op->result);
    listing_pump(l);
}

static void flat_request_page(struct listing *l, struct ufs *u)
{
    const struct text after = import_text(&l->flat->after);
    l->flat->requested_ns = clock_ns();
    l->op = (struct ufs_op){.deadline_ns = l->flat->requested_ns + FLAT_NS, .one_page = true};
    l->op.attributes = l->flat->restores = master_ufs_restores(l->of->import->ufs, l->of->attachment);
    ufs_list(u, &l->op, (struct text){after.p, l->flat->tree_n}, l->flat->from_top ? TEXT("") : after, IMPORT_PAGE_KEYS,
             true, flat_each, flat_done);
}

/* Serves the listing from a cached page, if there is one. The listing then counts as being as old as that page. */
static int flat_take(struct listing *l, const struct flat_page *p)
{
    l->from_flat = false;
    if (!p || l->names_before)
        return 0;
    l->more = false;
    l->in_flat_tree = !p->described && !p->preview;
    l->requested_ns = l->page_ns = p->requested_ns;
    int r = flat_page_list(p, import_prefix_of(l->of), &l->op, listing_each);
    return r < 0 ? r : listing_last(l);
}

/* Returns whether a request still waits for the listing. A listing whose store is down must not keep the listings of
 * other stores in the queue. */
static bool is_awaited(struct ufs_watch *watch)
{
    struct listing *l = container_of(watch, struct listing, watch);
    struct master_import *m = l->of->import;
    const bool yields = !list_empty(&m->queued) && master_ufs_is_down(m->ufs, l->of->attachment);
    const bool awaited = !yields && !list_empty(&l->of->waits);
    l->gave_up |= !awaited;
    return awaited;
}

static int listing_request_page(struct listing *l)
{
    struct import_directory *d = l->of;
    struct ufs *u;
    int r = master_ufs_of(d->import->ufs, d->attachment, &u);
    if (r < 0)
        return r;
    l->requesting = true;
    if (l->flat) {
        flat_request_page(l, u);
        return 0;
    }
    l->op.cursor = &l->cursor;
    assert(!l->guess || (l->page_price && d->account.credit >= l->page_price));
    l->cursor.level_max = l->guess ? d->account.credit / l->page_price * IMPORT_PAGE_KEYS : 0;
    d->account.credit -= l->guess ? l->page_price : 0;
    l->op.one_page = l->guess;
    l->op.as_of_ns = import_as_of_ns(d);
    l->more = l->progress = l->gave_up = false;
    l->page_ns = clock_ns();
    l->op.deadline_ns = l->page_ns + LIST_NS;
    l->op.response_ms = IMPORT_RESPONSE_MS;
    l->op.watch = &l->watch;
    l->op.attributes = master_ufs_restores(d->import->ufs, d->attachment);
    ufs_list(u, &l->op, import_prefix_of(d), TEXT(""), PAGE_KEYS, false, listing_each, listing_page_done);
    return 0;
}

/* Returns a cached page that may serve the listing. A program that lists a directory for the first time gets a new
 * listing, whatever it has looked up in there before. */
static const struct flat_page *page_of(const struct listing *l)
{
    const bool by_preview = l->guess && import_is_plain(l->of);
    return import_flat_page_of(l->of, l->oldest_ns)
               ?: by_preview ? import_preview_of(l->of, l->oldest_ns)
                             : import_dating_preview_of(l->of, l->oldest_ns);
}

/* Starts the listing's next request and its next import, as far as they are due. */
static void listing_pump(struct listing *l)
{
    struct list *e;
    const bool may_request = !l->guess || l->flat || l->of->account.credit >= l->page_price;
    const bool follows_buyer = !l->guess && import_listing_brings(l->of) && l->of->import->buyer->requesting;
    if (l->from_flat && !page_of(l) && (import_walk_brings(l->of, l->oldest_ns) || follows_buyer))
        return list_push_back(&l->of->import->awaiting, &l->link);
    int r = l->from_flat ? flat_take(l, page_of(l)) : 0;
    if (r == 0 && may_request && l->more && !l->requesting && l->ready_names <= READY_LOW)
        r = listing_request_page(l);
    if (r < 0)
        return import_listing_fail(l, r);
    if (!may_request && l->more && !l->requesting && !l->importing && list_empty(&l->ready))
        return listing_end(l);
    if (l->importing || loop_timer_running(&l->pause) || !(e = list_pop_front(&l->ready)))
        return;
    struct master_import_batch *b = list_entry(e, struct master_import_batch, link);
    b->guess = l->guess;
    if (l->has_lost_name)
        b->total = UINT64_MAX; /* makes the namespace ask for a sweep */
    b->changes = l->reports_changes ? &l->changes : NULL;
    l->importing = true;
    list_for_each (each, &l->of->lookups)
        list_entry(each, struct import_lookup, link)->overtaken = true;
    import_batch_give(b);
}

void import_listing_resume(struct master_import *m)
{
    struct list awaiting = LIST_INIT(awaiting);
    list_append_all(&awaiting, &m->awaiting);
    for (struct list *e; (e = list_pop_front(&awaiting));)
        listing_pump(list_entry(e, struct listing, link));
}

static void pause_fired(struct loop_timer *timer)
{
    struct listing *l = container_of(timer, struct listing, pause);
    l->lingers ? listing_end(l) : listing_pump(l);
}

static bool was_listed(void *arg, struct text name)
{
    struct listing *l = arg;
    l->watch.progress_ns = clock_ns();
    return import_seen_has(&l->seen, name);
}

static void listing_sweep(struct listing *l)
{
    struct import_directory *d = l->of;
    l->importing = true;
    l->sweep = (struct master_import_sweep){.directory = d->inode,
                                            .requested_ns = l->requested_ns,
                                            .listed = was_listed,
                                            .arg = l,
                                            .changes = l->reports_changes ? &l->changes : NULL,
                                            .compare_only = d->compare_only,
                                            .date = l->date,
                                            .forgets = l->forgets,
                                            .of = d};
    d->import->sink.sweep(d->import->sink.arg, &l->sweep);
}

void import_listing_swept(struct listing *l, int error)
{
    l->importing = false;
    if (error < 0 || l->failed)
        return import_listing_fail(l, error);
    listing_end(l);
}

static void release_early_pages(const struct listing *l)
{
    if (l->names_before + l->seen.count < EARLY_PAGE_NAMES + l->ready_names)
        return;
    list_for_each_safe (e, &l->of->waits) {
        struct master_import_wait *w = list_entry(e, struct master_import_wait, link);
        if (w->wants_early_page && w->oldest_ns <= l->requested_ns)
            import_wait_end(w, -EINPROGRESS);
    }
}

void import_listing_imported(struct listing *l, const struct master_import_batch *b, int error)
{
    uint64_t now = clock_ns();
    l->importing = false;
    l->ready_names -= b->count;
    if (error < 0 || l->failed)
        return import_listing_fail(l, error);
    l->watch.progress_ns = l->of->import->progress_ns = now;
    import_bookmark_save(l, b->complete);
    /* Start over if names must be removed after a resumed listing: only one that has seen all keys knows which names
     * are gone. */
    if (l->restarts || (b->complete && b->more_here && l->names_before))
        return listing_start_over(l);
    if (b->complete)
        return b->more_here ? listing_sweep(l) : listing_end(l);
    if (l->more || l->requesting)
        release_early_pages(l);
    loop_timer_start(l->of->import->loop, &l->pause, now + min(now - b->began_ns, PAUSE_MAX_NS));
    if (l->more)
        listing_pump(l); /* request the next page without waiting for the pause */
}

int import_listing_start(struct import_directory *d)
{
    struct master_import *m = d->import;
    struct listing *l = calloc(1, sizeof(*l));
    if (!l)
        return -ENOMEM;
    l->of = d;
    l->batch_names = IMPORT_NAMES;
    l->more = true;
    l->watch.is_awaited = is_awaited;
    list_init(&l->ready);
    import_names_init(&l->names);
    loop_timer_init(&l->pause, pause_fired);
    d->listing = l;
    m->listing_counts[d->inode % META_LISTING_COUNTS]++;
    list_push_back(&m->queued, &l->link);
    atomic_fetch_add(&m->active, 1);
    atomic_fetch_add(&m->listings, 1);
    return 0;
}

void import_listing_give(struct import_directory *d, const struct flat_page *p)
{
    assert(!d->listing || d->listing->awaits_tree);
    if (!d->listing && import_listing_start(d) < 0)
        return import_idle(d);
    struct listing *l = d->listing;
    list_remove(&l->link);
    l->guess = !l->awaits_tree;
    l->awaits_tree = false;
    l->given = true;
    l->batch_names = (uint32_t)min(flat_page_count(p) + 1, (size_t)IMPORT_NAMES);
    d->import->given_count++;
    const int r = flat_take(l, p);
    r < 0 ? import_listing_fail(l, r) : listing_pump(l);
}
