/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admits and supervises the requests that wait for names from a store. It finds or creates the state of the directory
 * that a request waits for, and then looks up one name or joins a listing.
 *
 * If the store is silent while a request waits, master_ufs.c checks whether it is down. A listing may first be silent
 * for as long as its slowest page took, up to 5 s.
 *
 * Only the client's deadline limits a call. A lookup must end within it. A listing may take longer: the leader reports
 * progress with CV_STORE_WORKS, and the client retries with a new deadline. Workers do the same for fetches. The leader
 * retries transient failures while a request waits, but not a refusal such as 403.
 */
#include "base/bound.h"
#include "master/import/master_import_internal.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "master/import/master_import_kind.h"
#include "meta/meta.h"

#define TICK_NS     (50 * NS_PER_MS)
#define EXPIRY_NS   (10 * NS_PER_S)
#define NAME_NS     NS_PER_S           /* how long a request for one name waits for a listing */
#define TREE_NS     (2500 * NS_PER_MS) /* how long a listing waits for the recursive listing of its tree */
#define PROGRESS_NS (5 * NS_PER_S) /* the interval of progress reports (CV_STORE_WORKS) to a client that accepts them */
#define RETURN_NS   NS_PER_S       /* the time within which a client resends a request after a progress report */
#define LIST_NS     (15 * NS_PER_S) /* master_import_list() keeps a failing listing alive for so long */

static void tick_fired(struct loop_timer *timer);

static void expiry_fired(struct loop_timer *timer)
{
    struct master_import *m = container_of(timer, struct master_import, expiry);
    import_flat_expire(&m->flat, clock_ns());
    if (m->flat.page_count || m->active)
        loop_timer_start(m->loop, &m->expiry, clock_ns() + EXPIRY_NS);
}

int master_import_new(struct master_ufs *ufs, const struct master_import_sink *sink, struct master_import **ret)
{
    struct master_import *m = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    m->ufs = ufs;
    m->loop = master_ufs_loop(ufs);
    m->sink = *sink;
    for (uint32_t i = 0; i < IMPORT_BUCKETS; i++)
        list_init(&m->buckets[i]);
    list_init(&m->idle);
    list_init(&m->queued);
    list_init(&m->waits);
    list_init(&m->spans);
    list_init(&m->datings);
    list_init(&m->awaiting);
    m->span_ended = import_listing_resume;
    import_flat_init(&m->flat);
    import_tree_init(m);
    loop_timer_init(&m->tick, tick_fired);
    loop_timer_init(&m->expiry, expiry_fired);
    *ret = m;
    return 0;
}

struct master_import *master_import_free(struct master_import *m)
{
    if (!m)
        return NULL;
    assert(m->active == 0 && m->waiting == 0);
    for (struct list *e; (e = list_pop_front(&m->idle));)
        import_directory_free(list_entry(e, struct import_directory, idle));
    for (size_t i = 0; i < array_size(m->walks); i++)
        buf_fini(&m->walks[i].children);
    import_flat_fini(&m->flat);
    import_tree_fini(m);
    free(m);
    return NULL;
}

void master_import_done(struct master_import_batch *b, int error)
{
    assert_on_loop(b->of->import->loop);
    if (b->lookup)
        import_lookup_imported(b->lookup, error);
    else
        import_listing_imported(b->of->listing, b, error);
    import_batch_free(b);
}

/* ---- admitting requests ----------------------------------------------------------------------------------------- */

static bool is_over(const struct master_import_wait *w, uint64_t now, int *ret)
{
    bool cancelled = w->cancelled && atomic_load_explicit(w->cancelled, memory_order_relaxed);
    *ret = w->import->stopping ? -CV_STOPPING : cancelled ? -CV_CANCELLED : -CV_DEADLINE;
    return w->import->stopping || cancelled || w->deadline_ns < now;
}

void master_import_swept(struct master_import_sweep *s, int error)
{
    assert_on_loop(s->of->import->loop);
    import_listing_swept(s->of->listing, error);
}

static void end_as_down(struct master_import_wait *w)
{
    w->store_is_down = true;
    import_wait_end(w, -CV_UFS_FAILED);
}

static struct import_readings *readings_of(const struct import_directory *d)
{
    struct import_readings *r = &d->import->readings[d->attachment % array_size(d->import->readings)];
    if (r->attachment != d->attachment)
        *r = (struct import_readings){d->attachment};
    return r;
}

/* Gathers the facts from which import_plan() chooses between a lookup and a listing. Speculative listings leave a
 * quarter of the listing slots to requests that need them. Inspecting a tree is expensive, so that is done only where
 * the plan could use it. */
static struct import_facts facts_of(const struct import_directory *d, const struct master_import_wait *w, uint64_t now)
{
    struct master_import *m = d->import;
    const struct listing *l = d->listing;
    const enum ufs_directory kind = import_kind_of(d); /* call this first: it opens the store */
    const enum master_ufs_guess guess = master_ufs_guess(m->ufs, d->attachment);
    const struct flat_page *p = w->name.n || w->before_prefix.n
                                    ? import_flat_preview(&m->flat, d->attachment, import_prefix_of(d), 0, now)
                                    : NULL;
    const bool relists = !w->name.n && w->known && !l && guess != GUESS_NOTHING;
    return (struct import_facts){
        .now = now,
        .guess = guess,
        .is_bucket = master_ufs_is_bucket(m->ufs, d->attachment),
        .is_plain = import_is_plain(d),
        .restores = master_ufs_restores(m->ufs, d->attachment),
        .has_unique_names = import_has_unique_names(d),
        .freezes = import_freeze_of(d).state,
        .has_capacity = m->running < bound(master_listings) - bound(master_listings) / 4,
        .readings = *readings_of(d),
        .kind = kind,
        .prefix_n = (uint32_t)d->prefix.n,
        .account = d->account,
        .lists = l,
        .guesses = l && l->guess,
        .listing_ns = l ? l->requested_ns : 0,
        .previewing = d->previewing,
        .preview_ns = p ? p->requested_ns : 0,
        .preview_names = p && p->last ? flat_page_count(p) : IMPORT_PAGE_KEYS,
        .has_preview = p && import_preview_of(d, w->oldest_ns),
        .has_page =
            !l && (import_flat_page_of(d, w->oldest_ns) || (!w->name.n && import_dating_preview_of(d, w->oldest_ns))),
        .tree_is_small = relists && guess == GUESS_ALL && import_tree_is_small(d),
        .tree_brings = relists && w->for_time && import_tree_brings(d, now),
    };
}

/* Chooses how to query the store, and charges the cost to the directory's budget for speculative listings. *ret_page is
 * the page of a recursive listing that a new listing must request, or NULL. */
static struct import_plan plan_for(struct import_directory *d, const struct master_import_wait *w, uint64_t now,
                                   struct flat_page **ret_page)
{
    for (struct import_facts f = facts_of(d, w, now);;) {
        const struct import_plan p = import_plan(f, w);
        if (p.action == PLAN_QUERY_TREE || p.tree_heads)
            f.tree = import_tree_pay(d, w, p.tree_heads, now) ? SAYS_YES : SAYS_NO;
        if (p.action == PLAN_QUERY_WALK) {
            import_walk_visit(d, w->for_job, w->oldest_ns, now);
            f.walk =
                import_walk_brings(d, w->oldest_ns) || (w->for_job && import_listing_brings(d)) ? SAYS_YES : SAYS_NO;
        } else if (p.action == PLAN_QUERY_FLAT) {
            /* If the page was fetched to find the directory's modification time, that fetch has already counted this
             * visit towards a recursive listing. */
            const bool by_date = !import_flat_page_of(d, w->oldest_ns) && f.has_page;
            *ret_page = by_date ? NULL
                                : import_flat_visit(&d->import->flat, d->attachment, import_prefix_of(d),
                                                    p.source == FROM_PAGE, now);
            f.flat = *ret_page ? SAYS_YES : SAYS_NO;
        } else if (p.action != PLAN_QUERY_TREE) {
            if (p.source == FROM_TREE_PAGE)
                *ret_page = flat_page_of_tree(d->attachment, import_prefix_of(d));
            d->account = p.account;
            *readings_of(d) = p.readings;
            return p;
        }
    }
}

static int begin_listing(struct import_directory *d, const struct import_plan *plan, struct flat_page *page,
                         uint64_t oldest_ns)
{
    if (d->listing) {
        assert(!page && plan->action == PLAN_LIST);
        d->listing->guess = false;
        return 0;
    }
    int r = import_listing_start(d);
    if (r < 0) {
        flat_page_free(page);
        return r;
    }
    d->listing->guess = plan->action != PLAN_LIST;
    d->listing->page_price = plan->page_price;
    d->listing->flat = page;
    if (page)
        d->import->buyer = d->listing;
    d->listing->from_flat = plan->source == FROM_PAGE;
    d->listing->oldest_ns = oldest_ns;
    if (plan->source == FROM_RENEWAL)
        import_tree_await(d->listing);
    return 0;
}

static void suggestion_over(struct loop_job *job)
{
    struct master_import_wait *w = container_of(job, struct master_import_wait, job);
    atomic_fetch_sub(&w->import->active, 1);
    free(w);
}

/* Proposes a listing that no request waits for. The planner decides whether it runs. Any thread. */
static void propose_listing(struct master_import *m, const struct meta_expiring *listing, uint64_t oldest_ns,
                            uint64_t term, uint32_t uses)
{
    atomic_fetch_add(&m->active, 1);
    struct master_import_wait *w = m->stopping ? NULL : malloc(sizeof(*w));
    if (!w) {
        atomic_fetch_sub(&m->active, 1);
        return;
    }
    *w = (struct master_import_wait){
        .directory = listing->directory,
        .oldest_ns = oldest_ns,
        .staleness_ns = listing->staleness_ns,
        .in_tree = listing->in_tree,
        .term = term,
        .deadline_ns = clock_ns() + LIST_NS,
        .loop = m->loop,
        .job.run = suggestion_over,
        .uses = uses,
        .listed_ns = listing->listed_ns,
        .entries = listing->entries,
    };
    master_import_want(m, w);
}

static void import_ahead(const struct import_directory *d, uint64_t oldest_ns)
{
    struct import_directory *next[IMPORT_AHEAD_MAX];
    for (unsigned i = 0, count = import_walk_next(d, oldest_ns, next); i < count; i++) {
        const struct flat_page *p = import_flat_page_of(next[i], oldest_ns);
        p && !next[i]->listing ? import_listing_give(next[i], p) : import_idle(next[i]);
    }
}

/* Starts to forget the directory's files. That runs as the directory's one listing, so that no real listing can mark
 * the directory complete in the meantime. */
static void forget_files(struct import_directory *d, struct master_import_wait *w)
{
    const int r = d->listing ? -CV_BUSY : import_listing_start(d);
    if (r < 0) {
        import_wait_end(w, r);
        return import_idle(d);
    }
    d->listing->forgets = true;
    list_push_back(&d->waits, &w->link);
    import_listing_next(d->import);
}

/* Starts or joins the query that w needs. The directory's attachment and prefix must be known. */
static void admit(struct import_directory *d, struct master_import_wait *w, uint64_t now)
{
    w->began_ns = now;
    w->attachment = d->attachment;
    w->of_listing = false;
    if (import_freeze_serves(d, w))
        return;
    if (w->forgets)
        return forget_files(d, w);
    /* A directory that cannot be listed shows only the names that were looked up. */
    const bool has_all = !w->name.n && import_kind_of(d) == UFS_UNLISTABLE;
    struct master_import *m = d->import;
    if (has_all || (w->known && master_ufs_is_down(m->ufs, d->attachment))) {
        has_all ? import_wait_end(w, 0) : end_as_down(w);
        return import_idle(d);
    }
    if (w->undated.n)
        return import_date_request(d, w);
    struct listing *l = d->listing;
    /* This request is a retry after a progress report. Keep the first attempt's limit on the listing's age (oldest_ns),
     * since the retry's limit is later. */
    if (l && w->changes && l->owed.until_ns && l->owed.session == w->session) {
        w->oldest_ns = min(w->oldest_ns, l->owed.oldest_ns);
        l->owed.until_ns = 0;
    }
    const struct text name = w->name;
    if (w->wants_listing && !(l && l->begun && now - l->begun_ns > NAME_NS))
        w->name.n = 0;
    struct flat_page *page = NULL;
    const struct import_plan plan = plan_for(d, w, now, &page);
    const bool waits = plan.action >= PLAN_JOIN && plan.action != PLAN_GUESS_AND_LOOKUP;
    w->name = name;
    int r = plan.action >= PLAN_LIST ? begin_listing(d, &plan, page, w->oldest_ns) : 0;
    if (plan.action == PLAN_LIST && plan.source == FROM_PAGE && !w->changes)
        import_ahead(d, w->oldest_ns);
    if (r < 0 || w->uses) {
        import_wait_end(w, r);
        import_idle(d);
    } else if (waits) {
        w->of_listing = true;
        list_push_back(&d->waits, &w->link);
        if (w->job.run == suggestion_over && !d->listing->is_reported) {
            d->listing->is_reported = true;
            m->reported[d->inode % array_size(m->reported)]++;
        }
    } else if (plan.action == PLAN_PREFIX) {
        import_prefix_request(d, w);
    } else {
        if (plan.action == PLAN_PREVIEW)
            import_lookup_preview(d);
        import_lookup_name(d, w, plan.by_preview);
    }
    import_listing_next(m);
}

void master_import_placed(struct master_import_place *p, int error)
{
    struct import_directory *d = p->of;
    struct master_import *m = d->import;
    assert_on_loop(m->loop);
    struct list parked = LIST_INIT(parked);
    list_append_all(&parked, &d->parked);
    if (error == 0)
        error = import_set_prefix(d, p->prefix);
    d->attachment = p->attachment;
    d->placed = error == 0;
    /* A directory outside any attachment has no names in a store. If it was removed, the retried request finds that
     * out. */
    if (error < 0)
        import_waits_end(&parked, error == -ENODATA ? -ENOENT : error == -ENOENT ? 0 : error);
    for (struct list *e; (e = list_pop_front(&parked));)
        admit(d, list_entry(e, struct master_import_wait, link), clock_ns());
    d->placing = false;
    import_idle(d);
    atomic_fetch_sub(&m->active, 1);
}

/* Returns whether the directory's known key prefix may be outdated. Write-back moves directories, and the renewal of an
 * expiring listing does not carry the current prefix. */
static bool may_have_moved(const struct import_directory *d, const struct master_import_wait *w)
{
    if (w->uses)
        return master_ufs_is_writable(d->import->ufs, d->attachment);
    return w->prefix.n && !text_equal(w->prefix, import_prefix_of(d));
}

static void request_run(struct loop_job *job)
{
    struct master_import_wait *w = container_of(job, struct master_import_wait, request_job);
    struct master_import *m = w->import;
    uint64_t now = clock_ns();
    int r;
    list_init(&w->link);
    list_push_back(&m->waits, &w->all);
    if (!loop_timer_running(&m->tick))
        loop_timer_start(m->loop, &m->tick, now + TICK_NS);
    if (is_over(w, now, &r))
        return import_wait_end(w, r);
    if (!loop_timer_running(&m->expiry))
        loop_timer_start(m->loop, &m->expiry, now + EXPIRY_NS);
    if (atomic_load(&m->waiting) > bound(master_import_waiting))
        return import_wait_end(w, -CV_BUSY);
    if (w->term > m->term) { /* another leader may have learnt of changes since our last term */
        m->term = w->term;
        master_import_forget(m);
    }
    struct import_directory *d = import_find_or_add(m, w->directory, w->compare_only);
    if (!d)
        return import_wait_end(w, -ENOMEM);
    if (d->placed && may_have_moved(d, w)) {
        if (d->listing || !list_empty(&d->lookups))
            return import_wait_end(w, -CV_BUSY);
        d->placed = false;
        d->prefix.n = 0;
    }
    if (d->placed)
        return admit(d, w, now);
    list_push_back(&d->parked, &w->link);
    w->of_listing = false;
    if (d->placing)
        return;
    d->placing = true;
    d->place = (struct master_import_place){.directory = d->inode, .of = d};
    atomic_fetch_add(&m->active, 1);
    m->sink.place(m->sink.arg, &d->place);
}

void master_import_want(struct master_import *m, struct master_import_wait *w)
{
    w->import = m;
    w->request_job = (struct loop_job){.run = request_run};
    atomic_fetch_add(&m->waiting, 1);
    loop_post(m->loop, &w->request_job);
}

/* Counts a use of an expiring listing. Threads may lose each other's counts. That only delays the renewal. */
static uint32_t count_use(struct master_import *m, const struct meta_expiring *listing)
{
    const uint64_t hash = hash_u64(hash_u64(listing->directory) + listing->listed_ns);
    _Atomic uint64_t *slot = &m->uses[hash % array_size(m->uses)];
    uint64_t value = atomic_load_explicit(slot, memory_order_relaxed);
    value = (value >> 32 == hash >> 32 ? value : hash >> 32 << 32) + 1;
    atomic_store_explicit(slot, value, memory_order_relaxed);
    return (uint32_t)value;
}

void master_import_used(struct master_import *m, const struct meta_expiring *listing, uint64_t term)
{
    const uint32_t uses = count_use(m, listing);
    if ((uses < IMPORT_RENEW_USES && !listing->in_tree) ||
        uses & (uses - 1)) /* notify the thread ufs only when the count has doubled */
        return;
    propose_listing(m, listing, listing->listed_ns + listing->staleness_ns / 2, term, uses);
}

void master_import_list(struct master_import *m, uint64_t directory, uint64_t term)
{
    propose_listing(m, &(struct meta_expiring){.directory = directory}, 0, term, 0);
}

const _Atomic uint16_t *master_import_listings(const struct master_import *m)
{
    return m->listing_counts;
}

uint64_t master_import_being_listed(const struct master_import *m)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < array_size(m->reported); i++)
        bits |= (uint64_t)(m->reported[i] > 0) << i;
    return bits;
}

void master_import_forget(struct master_import *m)
{
    m->forgotten_ns = clock_ns();
}

void master_import_forget_writable(struct master_import *m)
{
    m->written_ns = clock_ns();
}

static uint64_t progress_of(const struct listing *l)
{
    return l->begun || l->given ? (uint64_t)l->watch.progress_ns : l->of->import->progress_ns;
}

/* Returns whether to tell the waiting client that the listing makes progress. The request's timeout should count from
 * the last progress, but only the client can extend its deadline, by retrying. */
static bool is_progress_report_due(const struct master_import_wait *w, uint64_t progress_ns, uint64_t now)
{
    return w->patient && progress_ns > w->began_ns &&
           now - w->began_ns >= min((w->deadline_ns - w->began_ns) / 2, PROGRESS_NS);
}

/* Returns whether the request's deadline is near. An error just before the deadline is more informative than a
 * timeout. */
static bool is_nearly_over(const struct master_import_wait *w, uint64_t now)
{
    return w->deadline_ns - now <= min((w->deadline_ns - w->began_ns) / 8, 3 * NS_PER_S);
}

/* Tracks the listing's slowest page, so that a store whose pages are always slow is not tested for an outage at each
 * page. */
static void watch_pace(struct listing *l, bool is_down)
{
    const uint64_t progress_ns = l->watch.progress_ns, before_ns = max(l->moved_ns, l->page_ns);
    l->was_down |= is_down;
    if (l->requesting && progress_ns > before_ns)
        l->slowest_ns = min(max(l->slowest_ns, progress_ns - before_ns), PROGRESS_NS);
    l->moved_ns = progress_ns;
}

static void supervise_wait(struct master_import_wait *w, uint64_t now)
{
    struct master_ufs *ufs = w->import->ufs;
    struct import_directory *d = w->of_listing ? import_find(w->import, w->directory, w->compare_only) : NULL;
    struct listing *l = d ? d->listing : NULL;
    const bool is_down = master_ufs_is_down(ufs, w->attachment);
    if (l)
        watch_pace(l, is_down);
    if (is_down && (w->known || is_nearly_over(w, now))) {
        end_as_down(w);
    } else if (w->failed_ns) {
        if (master_ufs_is_up(ufs, w->attachment, w->failed_ns))
            import_wait_end(w, w->result);
    } else if (l && w->name.n && !import_waits_for_all(w) && import_kind_of(d) != UFS_FINAL) {
        if (now - w->began_ns > NAME_NS)
            import_lookup_instead(d, w);
    } else if (l && l->awaits_tree) {
        if (now - w->began_ns > TREE_NS)
            import_tree_leave(l);
    } else if (w->undated.n && is_progress_report_due(w, import_date_progress_ns(w), now)) {
        import_wait_end(w, -CV_STORE_WORKS);
    } else if (w->undated.n && is_nearly_over(w, now)) { /* the call shows the times that it has */
        import_wait_end(w, 0);
    } else if (l && is_progress_report_due(w, progress_of(l), now)) {
        if (w->changes) {
            l->reports_changes |= !l->begun;
            l->owed = (typeof(l->owed)){w->session, w->oldest_ns, now + RETURN_NS};
        }
        import_wait_end(w, -CV_STORE_WORKS);
    } else if (!l || l->requesting) {
        const bool has_page = l && l->page_ns; /* a recursive listing has no page_ns until its response */
        master_ufs_awaited(ufs, w->attachment, has_page ? max(l->moved_ns, l->page_ns) + l->slowest_ns : w->began_ns);
    }
}

static void tick_fired(struct loop_timer *timer)
{
    struct master_import *m = container_of(timer, struct master_import, tick);
    uint64_t now = clock_ns();
    int r;
    list_for_each_safe (e, &m->waits) {
        struct master_import_wait *w = list_entry(e, struct master_import_wait, all);
        if (is_over(w, now, &r))
            import_wait_end(w, r);
        else if (w->began_ns)
            supervise_wait(w, now);
    }
    if (!list_empty(&m->waits))
        loop_timer_start(m->loop, &m->tick, now + TICK_NS);
}

/* ---- stopping --------------------------------------------------------------------------------------------------- */

static int stop_on_loop(void *arg)
{
    struct master_import *m = arg;
    m->stopping = true;
    list_for_each_safe (e, &m->waits)
        import_wait_end(list_entry(e, struct master_import_wait, all), -CV_STOPPING);
    for (uint32_t i = 0; i < IMPORT_BUCKETS; i++) {
        list_for_each_safe (e, &m->buckets[i]) {
            struct import_directory *d = list_entry(e, struct import_directory, link);
            list_for_each (k, &d->lookups)
                import_lookup_cancel(list_entry(k, struct import_lookup, link));
            if (d->listing)
                import_listing_fail(d->listing, -ECANCELED);
        }
    }
    import_walk_stop(m);
    import_date_stop(m);
    import_tree_stop(m);
    loop_timer_stop(m->loop, &m->tick);
    loop_timer_stop(m->loop, &m->expiry);
    return 0;
}

void master_import_stop(struct master_import *m)
{
    loop_call(m->loop, stop_on_loop, m);
}

void master_import_end(struct master_import *m)
{
    while (atomic_load(&m->active) || atomic_load(&m->waiting))
        usleep(1000);
}

void master_import_get_stats(const struct master_import *m, struct master_import_stats *ret)
{
    *ret = (struct master_import_stats){
        .lookups = m->lookups,
        .listings = m->listings,
        .listings_failed = m->listings_failed,
        .names = m->names,
        .names_skipped = m->names_skipped,
        .waiting = m->waiting,
    };
}
