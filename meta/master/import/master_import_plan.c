/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses between a look-up, a directory's listing and a flat listing, by what has been spent so far.
 *
 * Each look-up in a bucket gives its directory credit, counted in HEADs. When the credit covers the pages that the directory is
 * expected to have, a *guess* lists it. A guess ends when the credit is used up, and the next one waits for twice as much. So guesses
 * cost at most twice what the look-ups did (the ski rental rule: Karlin et al., "Competitive snoopy caching", 1988). A request for one
 * name waits for one page at most.
 *
 * The look-up of a small directory brings its preview (master_import_flat.h). A directory that has had no look-up asks
 * for it with its first name. The preview then answers look-ups and the guess, so such a directory costs one LIST.
 *
 * Where objects have metadata, or with prefetch=no, the preview only spares each file its LIST.
 *
 * Where we do not guess, only a burst of look-ups begins a listing. In a bucket, their credit must cover it too.
 *
 * A directory that never changes is listed at once: then it answers for missing names, too, also while its store is down.
 */
#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"
#include "meta/master/import/master_import_kind.h"

#define BURST_LOOKS      8u                      /* within a second; one more for each page of the directory */
#define PREVIEW_PAUSE_NS (10 * NS_PER_S)         /* between two of one directory: write-back may outdate each at once */
#define LOOK_CREDIT      (2 * IMPORT_PAGE_HEADS) /* for a HEAD and a LIST */
#define FIRST_PAGES      6u                      /* three such look-ups */

static bool is_burst(struct import_directory *d, uint64_t now)
{
    if (now - d->window_ns > NS_PER_S) {
        d->window_ns = now;
        d->window_looks = 0;
    }
    return ++d->window_looks > BURST_LOOKS + d->names / IMPORT_PAGE_KEYS;
}

static bool serves_later_requests(const struct import_directory *d, const struct master_import_wait *w)
{
    return w->staleness_ns >= NS_PER_S && !import_freeze_of(d).state;
}

static bool takes_only_head(const struct import_directory *d, const struct master_import_wait *w)
{
    return w->sought != SOUGHT_ANY || import_name_is_beside(w->name) || import_has_unique_names(d);
}

static enum master_ufs_guess guess_of(const struct import_directory *d, const struct master_import_wait *w)
{
    enum master_ufs_guess guess =
        !serves_later_requests(d, w) ? GUESS_NOTHING : master_ufs_guess(d->import->ufs, d->attachment);
    return guess == GUESS_LISTED && !d->listed && !w->listed_ns && (w->name.n || w->uses) ? GUESS_NOTHING : guess;
}

/* ---- credit ---- */

static bool is_of_unknown_size(const struct import_directory *d)
{
    return !d->previewed_ns && !d->names && !d->listed && d->prefix.n != 1;
}

static bool is_large(const struct import_directory *d)
{
    return !d->listed && d->names >= IMPORT_PAGE_KEYS;
}

/* The first listing may send a HEAD for the metadata of each object. */
static uint32_t page_price_of(const struct import_directory *d)
{
    const enum master_ufs_guess guess = master_ufs_guess(d->import->ufs, d->attachment);
    const bool describes =
        guess == GUESS_LISTED || (guess == GUESS_NOTHING && master_ufs_restores(d->import->ufs, d->attachment));
    return IMPORT_PAGE_HEADS + (describes && !d->listed ? (uint32_t)min(d->names, (uint64_t)IMPORT_PAGE_KEYS) : 0);
}

/* Where a preview answers for names, importing all of them is not worth it for the first two. */
static bool has_earned_listing(const struct import_directory *d)
{
    const uint64_t pages = d->names / IMPORT_PAGE_KEYS + 1;
    const bool is_bet = is_large(d) || is_of_unknown_size(d) || (!d->listed && import_is_plain(d));
    return d->credit >= (is_bet ? max(2 * pages, (uint64_t)FIRST_PAGES) : pages) * page_price_of(d);
}

/* Credit lasts as long as the answers that it was paid for. Returns whether a new period begins. */
static bool open_period(struct import_directory *d, const struct master_import_wait *w, uint64_t now)
{
    if (d->period_ns && (now - d->period_ns <= w->staleness_ns || d->listing))
        return false;
    d->period_ns = now;
    d->credit = d->last_name = 0;
    return true;
}

/* Without us a new file costs a HEAD and a GET, and it may cost twice that. So a look-up by a HEAD leaves two for the listing.
 * It earns one if the file is known, or if the listing may never end. */
static uint32_t credit_for(const struct import_directory *d, const struct master_import_wait *w)
{
    const bool previewed = d->previewing || import_preview_of(d, w->oldest_ns);
    if (previewed && !w->known && import_is_plain(d)) /* the guess will send no request */
        return LOOK_CREDIT;
    if (!takes_only_head(d, w) && (!previewed || import_is_plain(d)))
        return LOOK_CREDIT;
    return w->known || is_large(d) ? 1 : 2;
}

/* A program that polls for one name has no use for the others. */
static void add_credit(struct import_directory *d, const struct master_import_wait *w, bool burst)
{
    uint64_t name = w->name.n ? hash_bytes(0, w->name.p, w->name.n) : 0;
    if (name && (name != d->last_name || burst))
        d->credit += credit_for(d, w);
    d->last_name = name;
    d->credit = max(d->credit, (uint64_t)w->uses * LOOK_CREDIT);
}

/* Guesses leave a quarter of the listings to those who need one. */
static bool has_room(const struct master_import *m)
{
    return m->running < bound(master_listings) - bound(master_listings) / 4;
}

/* Uses are reported when their count has doubled. They are worth no more than the directory's own pages. */
static uint32_t worth_in_heads(const struct master_import_wait *w)
{
    if (w->uses == IMPORT_RENEW_USES)
        return IMPORT_PAGE_HEADS;
    return w->uses <= (w->entries / IMPORT_PAGE_KEYS + 1) * IMPORT_PAGE_HEADS ? (w->uses + 1) / 2 : 0;
}

/* In the last tenth of its time, a directory no longer waits for its tree. */
static bool is_left_to_tree(struct import_directory *d, const struct master_import_wait *w, uint64_t now)
{
    const bool under_way = import_tree_pay(d, w, worth_in_heads(w), now);
    return w->uses < IMPORT_RENEW_USES || (under_way && now < w->listed_ns + w->staleness_ns / 10 * 9);
}

/* ---- previews ---- */

static bool may_use_preview(const struct import_directory *d, const struct master_import_wait *w)
{
    return w->name.n && w->sought != SOUGHT_KNOWN_FILE && !import_name_is_beside(w->name) &&
           !(w->known && import_is_plain(d));
}

static void learn_size(struct import_directory *d, uint64_t now)
{
    const struct flat_page *p = import_flat_preview(&d->import->flat, d->attachment, import_prefix_of(d), 0, now);
    if (!p || d->listed)
        return;
    d->previewed_ns = max(d->previewed_ns, p->asked_ns);
    d->names = max(d->names, p->last ? (uint64_t)flat_page_count(p) : IMPORT_PAGE_KEYS);
}

/* It takes the place of the name's own LIST. The root waits for its second file: most paths only pass through it. */
static bool lacks_preview(const struct import_directory *d, const struct master_import_wait *w, uint64_t now)
{
    const bool only_head = takes_only_head(d, w);
    if (d->previewing || (only_head && !import_is_plain(d)))
        return false;
    if (is_of_unknown_size(d))
        return d->found_file || (d->prefix.n && !d->had_name);
    return d->found_file && !only_head && d->prefix.n != 1 && d->names && d->names < IMPORT_PAGE_KEYS &&
           d->previewed_ns + min(w->staleness_ns, PREVIEW_PAUSE_NS) < now && !import_preview_of(d, w->oldest_ns);
}

/* ---- plans ---- */

static struct import_plan plan_burst(struct import_directory *d, const struct master_import_wait *w, bool burst,
                                     uint64_t now)
{
    struct import_plan plan = {.by_preview = may_use_preview(d, w), .page_price = page_price_of(d)};
    open_period(d, w, now);
    add_credit(d, w, burst);
    if (is_large(d)) {
        plan.lists = plan.guess = burst && !d->listing && has_room(d->import) && has_earned_listing(d);
    } else if (burst && d->listing) {
        plan.waits = true;
    } else if (burst && is_of_unknown_size(d)) {
        plan.asks_preview = true;
    } else if (burst && !d->previewing && has_earned_listing(d)) {
        plan.lists = plan.waits = true;
    } else {
        plan.asks_preview = plan.by_preview && lacks_preview(d, w, now);
    }
    d->had_name = true;
    return plan;
}

struct import_plan import_plan(struct import_directory *d, const struct master_import_wait *w, uint64_t now)
{
    struct master_import *m = d->import;
    const bool needs_all = !w->name.n && !w->uses, burst = w->name.n && is_burst(d, now);
    const enum ufs_directory kind = import_kind_of(d); /* it opens the store, which guess_of() needs */
    const enum master_ufs_guess guess = guess_of(d, w);
    if (kind != UFS_CHANGING)
        return (struct import_plan){.lists = kind == UFS_FINAL, .waits = kind == UFS_FINAL};
    if (w->name.n)
        learn_size(d, now);
    if (guess == GUESS_NOTHING && w->name.n && serves_later_requests(d, w) &&
        master_ufs_is_bucket(m->ufs, d->attachment))
        return plan_burst(d, w, burst, now);
    if (guess == GUESS_NOTHING) { /* a listing that serves nobody later is worth one page at most */
        const bool is_dear = d->names >= IMPORT_PAGE_KEYS && master_ufs_is_bucket(m->ufs, d->attachment);
        const bool lists = needs_all || (burst && !is_dear);
        return (struct import_plan){.lists = lists, .waits = lists};
    }
    if (w->listed_ns && is_left_to_tree(d, w, now))
        return (struct import_plan){0};

    const bool was_file = w->sought == SOUGHT_KNOWN_FILE;
    const bool arrives = open_period(d, w, now) || !w->name.n, is_small = d->names < IMPORT_PAGE_KEYS;
    struct import_plan plan = {
        .lists = needs_all, .waits = needs_all, .guess = !needs_all, .page_price = page_price_of(d)};
    plan.by_preview = may_use_preview(d, w);
    add_credit(d, w, burst);
    if (d->listing) {
        plan.waits |= w->name.n && is_small && (d->listed || d->listing->guess) && d->listing->asked_ns >= w->oldest_ns;
        return plan;
    }
    if (plan.guess && (!has_room(m) || d->previewing))
        return plan;
    /* No HEAD can confirm the time of a directory, so shuffled paths would cost a LIST each. */
    const bool on_path =
        needs_all && w->for_time && w->known && (w->in_tree || (guess == GUESS_ALL && import_tree_is_small(d)));
    plan.awaits_tree = on_path && import_tree_brings(d, now);
    if (plan.awaits_tree)
        return plan;
    if (needs_all)
        import_walk_visit(d, w->oldest_ns, now);
    if (is_small || needs_all) {
        plan.from_flat = import_flat_page_of(d, w->oldest_ns) || (needs_all && import_walk_brings(d, w->oldest_ns));
        if (import_is_plain(d) && needs_all && w->known && !plan.from_flat && import_tree_is_small(d))
            plan.flat = flat_page_of_tree(d->attachment, import_prefix_of(d));
        if (!plan.flat && guess == GUESS_ALL && arrives && is_small && w->uses != IMPORT_USES_AHEAD && !was_file)
            plan.flat = import_flat_visit(&m->flat, d->attachment, import_prefix_of(d), plan.from_flat, now);
    }
    if ((w->in_tree || on_path) && !w->uses && !plan.from_flat)
        import_tree_pay(d, w, was_file ? 1 : IMPORT_PAGE_HEADS / 3, now);
    plan.lists |= plan.from_flat || plan.flat || has_earned_listing(d);
    plan.waits |= plan.lists && w->name.n && is_small;
    if (plan.by_preview) {
        plan.from_flat |= plan.lists && !plan.flat && import_is_plain(d) && import_preview_of(d, w->oldest_ns);
        plan.asks_preview = !plan.lists && lacks_preview(d, w, now);
        d->had_name = true;
    }
    return plan;
}
