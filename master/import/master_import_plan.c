/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides how the leader gets missing names from a store at the least cost: by a lookup of one name, a listing of the
 * directory, or a flat (recursive) listing of a tree. The choice depends on what has been spent so far.
 *
 * Terms:
 * - A *guess* is a speculative listing, which no request has asked for.
 * - A *preview* is the cached first page of a directory's entries (master_import_flat.h).
 * - A directory is *small* if it has fewer than 1,000 names, and otherwise *large*.
 *
 * Each lookup in a bucket gives its directory credit, counted in HEADs. When the credit covers the pages that the
 * directory is expected to have, a guess lists it. A guess ends when the credit is used up, and the next one waits for
 * twice as much. So guesses cost at most twice what the lookups did (the ski rental rule: Karlin et al., "Competitive
 * snoopy caching", 1988). A request for one name waits for one page at most.
 *
 * A page costs 13 HEADs, and credit lasts for max_staleness. A lookup earns 26 if it takes a LIST or uses a preview. If
 * it takes only a HEAD, it earns 2, or 1 if the file is known or the directory is large. For a directory that was never
 * listed, a guess needs twice the price of its known pages, and at least 78. A guess lists from the first name, and the
 * names that it has brought are fresh. It uses the preview if there is one.
 *
 * A job that wants 13 or more names of a directory gets their number as the credit for one guess, unless the directory
 * is known to need more. cv load --files-from is such a job. If its guess does not reach the end of the directory, each
 * remaining name may cost a HEAD.
 *
 * Uses of a listing that is about to expire (meta_fresh.c) pay for its renewal. The fourth use earns 104, which buys
 * eight pages, and each further use earns 26.
 *
 * The lookup of a small directory brings its preview. A directory that has had no lookup requests the preview with its
 * first name. The preview then serves lookups and the guess, so such a directory costs one LIST. If the directory turns
 * out to be large, that page is paid from its credit. Where objects have metadata, or with prefetch=no, the preview
 * only spares each file its LIST.
 *
 * Where guesses are not allowed, only a burst of lookups begins a listing: more than 8 a second. In a bucket, their
 * credit must cover it too, which means that they have cost half as much as the listing.
 *
 * A directory that never changes is listed at once. The listing then also proves that a name is missing, even while the
 * store is down.
 *
 * A program resolves its path from the top, one name after the other. So `stat d/f` first needs the name d, and then
 * the name f. `ls d` needs the name d, and then all names of d.
 *
 * The attachment's top directory needs one LIST, for its time. In a read-only bucket, other calls send these requests:
 * - All names of a directory: a LIST for each 1,000 names, one after the other. A guess never replaces these LISTs. A
 *   preview does only if it has just been requested for the directory's time.
 * - The names with a prefix, unless the directory is known to be small: a LIST of that prefix. Each earns its price as
 *   credit, and once that would cover a guess, the whole directory is listed instead.
 * - A new name: nothing if the directory's fresh preview has it. Otherwise a HEAD of NAME and a LIST of NAME/, at the
 *   same time. If another name was missing within the last second, a fresh preview or flat page replaces that LIST.
 * - A new file that an SDK, the gateway or a job opens: as for a new name, but the LIST follows only if the HEAD finds
 *   nothing, or an empty object.
 * - A directory whose time is shown for the first time: its preview (master_import_date.c).
 * - A known file that has expired: a HEAD.
 * - A known directory that has expired: a HEAD of any known file below it. If the directory is small and a program has
 *   listed it, the leader lists it again instead, which renews all its names.
 *
 * If a name is missing, and the leader has once listed all of its directory, it sends one more HEAD, for Hadoop's
 * NAME_$folder$. If the store refuses a HEAD, the leader sends a LIST of the prefix NAME.
 *
 * A call that needs all names shares a listing that is already running. If that one began too long ago to be fresh, the
 * call waits for the next. A call that needs one name waits briefly for a running listing if the directory is small,
 * and then looks its name up. In a large directory it does not wait. Only jobs, freezes, calls in a directory that
 * never changes, and the first change in a writable directory wait for the whole listing.
 *
 * Other attachments prefetch less:
 * - In a writable attachment, the leader lists a directory before the first change in it. It uses prefetched metadata
 *   only briefly, and only until write-back next changes a store. Each file takes a HEAD, even with a preview.
 * - If each object needs a HEAD for its metadata, the price of a page includes its HEADs. The leader renews listings,
 *   and lists small directories ahead of a program that walks a tree. Otherwise it guesses only for a program that
 *   reads a *data set*: in ten seconds, 16 new names of the attachment were looked up beside a file that was found
 *   before. A small directory then gets its guess after one lookup for each 32 of its names. Without it, each file
 *   would wait for a HEAD and then for a GET, since workers prefetch only the files of listed directories.
 * - With prefetch=no, and in stores that are not buckets, the leader makes no guesses either.
 */
#include "master/import/master_import_plan.h"

#include "base/clock.h"
#include "base/hash.h"
#include "master/import/master_import_names.h"

#define BURST_LOOKUPS 8u /* lookups a second that make a burst; one more for each page of the directory */
/* The least time between two fetches of a directory's first page, since write-back may outdate each one at once. */
#define PREVIEW_PAUSE_NS (10 * NS_PER_S)
#define LOOKUP_CREDIT    (2 * IMPORT_PAGE_HEADS) /* the credit of a lookup that sends a HEAD and a LIST */
/* Lookups in a directory earn a budget (credit) for speculative listings. The first listing needs the credit for this
 * many pages, which three lookups with a LIST earn. */
#define FIRST_PAGES 6u
/* So many lookups of further files within SET_NS show that a program reads a data set. A lookup in a small directory
 * then pays for the HEADs of SET_NAMES names. */
#define SET_LOOKUPS 16u
#define SET_NS      (10 * NS_PER_S)
#define SET_NAMES   32u
#define HEAD_CREDIT 2u /* the credit of a lookup that sends only a HEAD */

static bool count_lookup(struct import_account *a, uint64_t now)
{
    if (now - a->window_ns > NS_PER_S) {
        a->window_ns = now;
        a->window_lookups = 0;
    }
    return ++a->window_lookups > BURST_LOOKUPS + a->names / IMPORT_PAGE_KEYS;
}

static bool takes_only_head(const struct import_facts *f, const struct master_import_wait *w)
{
    return w->sought != SOUGHT_ANY || import_name_is_beside(w->name) || f->has_unique_names;
}

/* ---- credit ---- */

static bool is_of_unknown_size(const struct import_facts *f)
{
    return !f->account.previewed_ns && !f->account.names && !f->account.listed && f->prefix_n != 1;
}

static bool is_large(const struct import_account *a)
{
    return !a->listed && a->names >= IMPORT_PAGE_KEYS;
}

static uint64_t pages_of(const struct import_account *a)
{
    return (a->names - (a->listed && a->names)) / IMPORT_PAGE_KEYS + 1;
}

/* Returns the cost of one page of a listing, in HEAD requests. The first listing may send a HEAD for the metadata of
 * each name. Later ones remember the metadata of files, but repeat the HEAD for the owner and mode of each
 * subdirectory. */
static uint32_t page_price_of(const struct import_facts *f)
{
    const struct import_account *a = &f->account;
    if (f->guess != GUESS_LISTED && !(f->guess == GUESS_NOTHING && f->restores))
        return IMPORT_PAGE_HEADS;
    const uint64_t heads = !a->listed ? a->names : f->restores ? a->subdirectories / pages_of(a) : 0;
    return IMPORT_PAGE_HEADS + (uint32_t)min(heads, (uint64_t)IMPORT_PAGE_KEYS);
}

/* Returns whether the directory's lookups have cost enough to justify a speculative listing. Where a cached first page
 * serves the lookups, the first two lookups do not justify importing all names. */
static bool has_earned_listing(const struct import_facts *f)
{
    const uint64_t pages = pages_of(&f->account);
    const bool is_bet = is_large(&f->account) || is_of_unknown_size(f) || (!f->account.listed && f->is_plain);
    return f->account.credit >= (is_bet ? max(2 * pages, (uint64_t)FIRST_PAGES) : pages) * page_price_of(f);
}

/* Returns how much a lookup adds to the budget (credit) for speculative listings, in HEAD requests. Without Curvine,
 * reading a new file costs a HEAD and a GET, and we allow twice that: four requests. So a lookup by one HEAD, with the
 * GET, leaves two for the listing. It adds only one if the file is known, or if the listing may never end. */
static uint32_t credit_for(const struct import_facts *f, const struct master_import_wait *w)
{
    const bool previewed = f->previewing || f->has_preview;
    /* The speculative listing will use the cached page, and send no request. */
    if (previewed && !w->known && f->is_plain)
        return LOOKUP_CREDIT;
    if (!takes_only_head(f, w) && (!previewed || f->is_plain))
        return LOOKUP_CREDIT;
    return w->known || is_large(&f->account) ? 1 : HEAD_CREDIT;
}

/* Adds a lookup's share to the directory's budget (credit) for speculative listings. The budget restarts at 0 when the
 * responses that earned it have expired; returns whether it did. Repeated lookups of one name add nothing except in a
 * burst, since a program that polls has no use for a listing. */
static bool add_credit(struct import_facts *f, const struct master_import_wait *w, bool burst)
{
    struct import_account *a = &f->account;
    const uint64_t name = w->name.n ? hash_bytes(0, w->name.p, w->name.n) : 0;
    const bool is_new = !a->period_ns || (f->now - a->period_ns > w->staleness_ns && !f->lists);
    if (is_new) {
        a->period_ns = f->now;
        a->credit = a->last_name = 0;
    }
    if (name && (name != a->last_name || burst))
        a->credit += credit_for(f, w);
    a->last_name = name;
    a->credit = max(a->credit, (uint64_t)w->uses * LOOKUP_CREDIT);
    return is_new;
}

/* Converts the reported uses of an expiring listing to a budget for renewing it, in HEAD requests. Uses are reported
 * when their count has doubled. They earn at most the cost of listing all the directory's pages. */
static uint32_t worth_in_heads(const struct master_import_wait *w)
{
    if (w->uses == IMPORT_RENEW_USES)
        return IMPORT_PAGE_HEADS;
    return w->uses <= (w->entries / IMPORT_PAGE_KEYS + 1) * IMPORT_PAGE_HEADS ? (w->uses + 1) / 2 : 0;
}

/* ---- previews ---- */

static bool may_use_preview(const struct import_facts *f, const struct master_import_wait *w)
{
    return w->name.n && w->sought != SOUGHT_KNOWN_FILE && !import_name_is_beside(w->name) && !(w->known && f->is_plain);
}

/* Returns whether to request the directory's first page (its preview), which replaces the name's LIST. For the root
 * that waits until a second file, because most paths only pass through it. */
static bool lacks_preview(const struct import_facts *f, const struct master_import_wait *w)
{
    const struct import_account *a = &f->account;
    const bool only_head = takes_only_head(f, w);
    if (!may_use_preview(f, w) || f->previewing || (only_head && !f->is_plain))
        return false;
    if (is_of_unknown_size(f))
        return a->found_file || (f->prefix_n && !a->had_name);
    return a->found_file && !only_head && f->prefix_n != 1 && a->names && a->names < IMPORT_PAGE_KEYS &&
           a->previewed_ns + min(w->staleness_ns, PREVIEW_PAUSE_NS) < f->now && !f->has_preview;
}

/* ---- actions ---- */

/* Counts the lookup if it is for a further file of its directory. Returns whether a program reads a data set. */
static bool count_reading(struct import_facts *f, const struct master_import_wait *w)
{
    struct import_readings *r = &f->readings;
    if (f->now - r->since_ns > SET_NS)
        *r = (struct import_readings){r->attachment, .since_ns = f->now};
    r->count += f->account.found_file && !w->known && hash_bytes(0, w->name.p, w->name.n) != f->account.last_name;
    return f->guess == GUESS_LISTED && !w->known && r->count >= SET_LOOKUPS;
}

/* Plans the lookup of one name in a bucket that allows no speculative listings, except after a burst of lookups, or for
 * the reader of a data set. */
static enum import_action without_guesses(struct import_facts *f, const struct master_import_wait *w, bool burst)
{
    struct import_account *a = &f->account;
    const bool reads_set = count_reading(f, w);
    add_credit(f, w, burst);
    const bool previews = lacks_preview(f, w);
    a->had_name = true;
    if (is_large(a))
        return burst && !f->lists && f->has_capacity && has_earned_listing(f) ? PLAN_GUESS_AND_LOOKUP : PLAN_LOOKUP;
    if (reads_set && !f->lists && f->has_capacity && a->names && a->credit / HEAD_CREDIT * SET_NAMES >= a->names) {
        a->credit = max(a->credit, (uint64_t)page_price_of(f));
        return PLAN_GUESS_AND_LOOKUP;
    }
    if (burst && f->lists)
        return PLAN_JOIN;
    if (burst && is_of_unknown_size(f))
        return PLAN_PREVIEW;
    if (burst && !f->previewing && has_earned_listing(f))
        return PLAN_LIST;
    return previews ? PLAN_PREVIEW : PLAN_LOOKUP;
}

/* Plans a job's lookup. A job says how many names it wants. It lists as many pages as their HEADs would cost, once, and
 * looks up the rest one by one. So it pays at most twice as much as the cheaper way. */
static enum import_action for_job(struct import_facts *f, const struct master_import_wait *w, struct import_plan *p)
{
    struct import_account *a = &f->account;
    if (f->lists)
        return f->listing_ns && f->listing_ns < w->oldest_ns ? PLAN_LOOKUP : PLAN_JOIN;
    if (f->has_page || (f->has_preview && f->is_plain))
        p->source = FROM_PAGE;
    if (a->job_ns >= w->oldest_ns || (p->source == FROM_STORE && w->job_names < pages_of(a) * page_price_of(f)))
        return PLAN_LOOKUP;
    a->job_ns = a->period_ns = f->now;
    a->credit = w->job_names;
    return PLAN_GUESS_FOR_JOB;
}

/* Returns whether to list only the request's prefix, and counts that towards a listing of the whole directory. */
static bool lists_prefix(struct import_facts *f, const struct master_import_wait *w)
{
    if (!w->before_prefix.n || !f->is_plain || f->freezes || f->has_page ||
        (f->account.names < IMPORT_PAGE_KEYS && !is_of_unknown_size(f)))
        return false;
    add_credit(f, w, false);
    if (has_earned_listing(f))
        return false;
    f->account.credit += IMPORT_PAGE_HEADS;
    return true;
}

/* Returns whether the request needs the directory only to resolve a path through it. No HEAD can confirm the time of a
 * directory, so paths in random order would cost a LIST each. */
static bool is_on_path(const struct import_facts *f, const struct master_import_wait *w)
{
    return !w->name.n && w->for_time && w->known && (w->in_tree || f->tree_is_small);
}

/* Plans for a directory without a running listing. `arrives` means that the program has just come to it. */
static enum import_action plan_without_listing(struct import_facts *f, const struct master_import_wait *w, bool arrives,
                                               struct import_plan *p)
{
    const bool needs_all = !w->name.n && !w->uses, is_small = f->account.names < IMPORT_PAGE_KEYS;
    const bool was_file = w->sought == SOUGHT_KNOWN_FILE;
    if (is_on_path(f, w) && f->tree_brings) {
        p->source = FROM_RENEWAL;
        return PLAN_LIST;
    }
    if (needs_all && f->walk == NOT_KNOWN)
        return PLAN_QUERY_WALK;
    if ((is_small || needs_all) && (f->has_page || f->walk == SAYS_YES))
        p->source = FROM_PAGE;
    else if (f->is_plain && f->tree_is_small)
        p->source = FROM_TREE_PAGE;
    if (p->source != FROM_TREE_PAGE && f->guess == GUESS_ALL && arrives && is_small && !was_file &&
        f->flat == NOT_KNOWN)
        return PLAN_QUERY_FLAT;
    if (f->flat == SAYS_YES)
        p->source = FROM_BOUGHT_PAGE;
    if ((w->in_tree || is_on_path(f, w)) && !w->uses && p->source != FROM_PAGE)
        p->tree_heads = was_file ? 1 : IMPORT_PAGE_HEADS / 3;
    const bool lists = needs_all || p->source != FROM_STORE || has_earned_listing(f), previews = lacks_preview(f, w);
    f->account.had_name |= p->by_preview;
    if (!lists)
        return previews ? PLAN_PREVIEW : PLAN_LOOKUP;
    if (p->source == FROM_STORE && p->by_preview && f->is_plain && f->has_preview)
        p->source = FROM_PAGE;
    return needs_all ? PLAN_LIST : is_small ? PLAN_GUESS : PLAN_GUESS_AND_LOOKUP;
}

static enum import_action choose(struct import_facts *f, const struct master_import_wait *w, struct import_plan *p)
{
    struct import_account *a = &f->account;
    const bool needs_all = !w->name.n && !w->uses, burst = w->name.n && count_lookup(a, f->now);
    const bool serves_later = w->staleness_ns >= NS_PER_S && !f->freezes;
    const bool guesses = serves_later && (f->guess == GUESS_ALL ||
                                          (f->guess == GUESS_LISTED && (a->listed || w->listed_ns || needs_all)));
    if (f->kind != UFS_CHANGING)
        return f->kind == UFS_FINAL ? PLAN_LIST : PLAN_LOOKUP;
    if ((w->name.n || w->before_prefix.n) && f->preview_ns && !a->listed) {
        a->previewed_ns = max(a->previewed_ns, f->preview_ns);
        a->names = max(a->names, f->preview_names);
    }
    if (lists_prefix(f, w))
        return PLAN_PREFIX;
    const bool is_small = a->names < IMPORT_PAGE_KEYS;
    /* Without speculative listings, list only if all names are needed or lookups come in a burst. In a bucket, a burst
     * justifies only a listing of one page, and only if it does not send a HEAD for each subdirectory every time. */
    const bool is_cheap = is_small && !(a->subdirectories && f->restores && f->guess == GUESS_LISTED);
    if (!guesses && !(w->name.n && serves_later && f->is_bucket))
        return needs_all || (burst && (is_cheap || !f->is_bucket)) ? PLAN_LIST : PLAN_LOOKUP;
    p->by_preview = may_use_preview(f, w);
    if (!guesses)
        return without_guesses(f, w, burst);
    if (w->job_names >= IMPORT_PAGE_HEADS || (w->job_names && a->job_ns >= w->oldest_ns))
        return for_job(f, w, p);
    if (w->listed_ns && f->tree == NOT_KNOWN) {
        p->tree_heads = worth_in_heads(w);
        return PLAN_QUERY_TREE;
    }
    /* Leave the directory to the recursive listing of its tree, except in the last tenth of its fresh time. */
    if (w->listed_ns &&
        (w->uses < IMPORT_RENEW_USES || (f->tree == SAYS_YES && f->now < w->listed_ns + w->staleness_ns / 10 * 9)))
        return PLAN_LOOKUP;
    const bool arrives = add_credit(f, w, burst) || !w->name.n;
    if (f->lists && needs_all)
        return PLAN_LIST;
    if (f->lists)
        return is_small && (a->listed || f->guesses) && f->listing_ns >= w->oldest_ns ? PLAN_JOIN : PLAN_LOOKUP;
    return needs_all || (f->has_capacity && !f->previewing) ? plan_without_listing(f, w, arrives, p) : PLAN_LOOKUP;
}

struct import_plan import_plan(struct import_facts f, const struct master_import_wait *w)
{
    struct import_plan p = {};
    p.action = w->only_name ? PLAN_LOOKUP : choose(&f, w, &p);
    p.account = f.account;
    p.readings = f.readings;
    p.page_price = page_price_of(&f);
    return p;
}
