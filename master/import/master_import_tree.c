/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Refreshes all expiring directories of a tree by one flat (recursive) listing, a *renewal*. It costs the same for a
 * tree of any shape.
 *
 * Uses of directories that expire pay for its pages, with what they would have cost alone. The tree is the smallest one
 * around the first few of them. A renewal waits when its credit is spent, so readers of a few directories do not list a
 * large tree. If it takes longer than max_staleness, the next one begins behind it.
 *
 * A reader that needs the listing of an expired directory spends its LIST on the renewal. It waits for the next page
 * before its directory. If that falls short, a *branch* of the renewal begins at the directory. So many readers list a
 * tree side by side, and only the last page of each branch repeats keys.
 *
 * Look-ups of single names do not wait. But if their credit piles up, a branch takes it over, since each delay costs
 * more HEADs.
 *
 * Keys arrive in order, so the directories around the current key form a stack. Each collects its own entries, and is
 * imported when a key outside it arrives. A directory that nobody has visited is skipped. A key out of order ends the
 * renewal.
 *
 * HEADs for the metadata of new objects take credit too. A directory is left out if the credit did not cover its
 * objects, or if write-back has changed a store since its page was requested.
 *
 * A renewal begins when programs use four or more directories that expire. A page costs about 13 uses. It needs a store
 * that lists in order. It has up to 128 branches. One reader causes at most two pages, and waits up to 2.5 s for them.
 * A tree of fewer than 900 names that was listed wholly is renewed with one flat listing when a program lists its
 * directory again.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "master/import/master_import_internal.h"
#include "ufs/ufs_escape.h"

#define RENEWALS_MAX 32u
/* The most parallel listings of one tree; a tree that needs more is too large to wait for. */
#define BRANCHES_MAX      128u
#define WAITED_PAGES_MAX  3u
#define BEHIND_PAGES      3u      /* this many pages of unspent credit start another parallel listing (a branch) */
#define FIRST_DIRECTORIES 4u      /* fewer expiring directories are renewed one by one */
#define ENTRIES_MAX       100000u /* a directory with more entries is renewed by a listing of its own */
#define IMPORTS_MAX       32u     /* the most directories that the namespace imports at a time */
#define PAGE_NS           (10 * NS_PER_S)
#define BRANCH_NS         (60 * NS_PER_S) /* the longest lifetime of an idle parallel listing (a branch) */
#define LAST_CHARACTER    "\xf4\x8f\xbf\xbd"

struct level {
    struct list link;
    uint64_t inode;         /* 0: nobody has visited the directory */
    uint32_t capacity_left; /* how many further entries the directory may have */
    /* The directory's objects, and the first object below each subdirectory. NULL: the directory is not imported. */
    struct flat_page *page;
    struct buf prefix;
};

struct renewal {
    struct list link;
    struct master_import *import;
    enum { GATHERING, LISTING, WHOLE, FAILED } state;
    uint32_t attachment;
    struct buf tree;
    struct buf from; /* a parallel listing (a branch) has only the keys after this one; otherwise empty */
    bool too_large;
    /* import_is_plain() held when the listing began; the listing restores attributes from objects' metadata. */
    bool plain, restores;
    struct list waiting; /* listings that wait for the next page */
    uint64_t staleness_ns, began_ns, page_ns;
    uint64_t gap_ns; /* since when we may have missed new keys between the last listed key and the next */
    uint64_t directories[FIRST_DIRECTORIES];
    uint64_t heads; /* the credit that pays for the pages, in HEADs */
    struct ufs_op op;
    struct ufs_cursor cursor;
    bool requesting;
    /* The directories that still collect keys, the deepest first; and the complete ones, which wait for
     * their import. */
    struct list open, closed;
    uint32_t closed_count;
};

/* ---- levels ---- */

static void level_free(struct level *v)
{
    flat_page_free(v->page);
    buf_fini(&v->prefix);
    free(v);
}

static struct level *deepest(const struct renewal *t)
{
    return list_empty(&t->open) ? NULL : list_entry(t->open.next, struct level, link);
}

static bool begins_before(const struct renewal *t, struct text prefix)
{
    return !t->from.n || text_compare(import_text(&t->from), prefix) < 0;
}

static int level_open(struct renewal *t, struct text prefix)
{
    const struct master_import_sink *sink = &t->import->sink;
    struct buf path cleanup(buf_fini) = {};
    struct level *v = calloc(1, sizeof(*v));
    bool listed = false;
    if (!v)
        return -ENOMEM;
    list_push_front(&t->open, &v->link);
    if (!prefix.n || ufs_key_to_path((struct text){prefix.p, prefix.n - 1}, false, &path) == 0)
        v->inode = sink->visited(sink->arg, t->attachment, import_text(&path), &listed);
    v->capacity_left = listed ? ENTRIES_MAX : IMPORT_NAMES;
    const bool is_wanted = v->inode && (listed || t->plain) && begins_before(t, prefix);
    if (is_wanted && (v->page = malloc(sizeof(*v->page))))
        *v->page = (struct flat_page){.requested_ns = t->gap_ns, .restores = t->restores};
    return buf_append(&v->prefix, prefix.p, prefix.n);
}

static void level_close(struct renewal *t)
{
    list_push_back(&t->closed, list_pop_front(&t->open));
    t->closed_count++;
}

/* Returns whether the recursive listing lacks metadata that the entry needs. Without its mode, a private file or
 * subdirectory would be open to everybody. Where modes cost a HEAD, no listing shows that a directory's mode has
 * changed. */
static bool lacks_metadata(const struct renewal *t, const struct level *v, const struct ufs_entry *e, bool is_deeper)
{
    if (is_deeper)
        return t->restores && (e->undescribed || master_ufs_guess(t->import->ufs, t->attachment) != GUESS_ALL);
    return e->undescribed && (e->key.n > v->prefix.n || e->identity.size);
}

static int take_key(struct ufs_op *op, const struct ufs_entry *e)
{
    struct renewal *t = container_of(op, struct renewal, op);
    if (op->unordered || !import_is_below(e->key, import_text(&t->tree)))
        return -ERESTART;
    int r = deepest(t) ? 0 : level_open(t, import_text(&t->tree));
    while (r == 0 && !import_is_below(e->key, import_text(&deepest(t)->prefix)))
        level_close(t);
    for (struct level *v; r == 0 && (v = deepest(t))->inode;) {
        const char *slash = memchr(e->key.p + v->prefix.n, '/', e->key.n - v->prefix.n);
        if (v->page && (lacks_metadata(t, v, e, slash != NULL) || !v->capacity_left-- || flat_page_add(v->page, e) < 0))
            v->page = flat_page_free(v->page);
        if (!slash)
            break;
        r = level_open(t, (struct text){e->key.p, (uint32_t)(slash + 1 - e->key.p)});
    }
    t->gap_ns = t->page_ns;
    return r;
}

static void level_import(struct renewal *t, const struct level *v)
{
    struct master_import *m = t->import;
    if (!v->page || v->page->requested_ns < import_outdated_ns(m, t->attachment) ||
        t->restores != master_ufs_restores(m->ufs, t->attachment))
        return;
    struct import_directory *d = import_find_at(m, v->inode, t->attachment, import_text(&v->prefix));
    if (!d)
        return;
    if ((!d->listing || d->listing->awaits_tree) && v->page->requested_ns > d->removed_ns)
        import_listing_give(d, v->page);
    else
        import_idle(d);
}

static void level_end(struct renewal *t, struct level *v)
{
    list_remove(&v->link);
    t->closed_count--;
    level_import(t, v);
    level_free(v);
}

/* ---- pages ---- */

static void wake_waiting(struct renewal *t)
{
    struct master_import *m = t->import;
    list_append_all(&m->undecided, &t->waiting);
    if (!list_empty(&m->undecided) && !m->stopping)
        loop_timer_start(m->loop, &m->renewals_timer, clock_ns());
}

static void renewal_fail(struct renewal *t)
{
    wake_waiting(t);
    list_append_all(&t->closed, &t->open);
    for (struct list *e; (e = list_pop_front(&t->closed));)
        level_free(list_entry(e, struct level, link));
    t->closed_count = 0;
    t->state = FAILED;
}

/* Moves the cursor past a directory that nobody has visited. A later key of that directory is out of order. Its marker
 * does not prove that the listing is inside: "a/" may stand for Azure's folder "a", and then "a.txt" is still to
 * come. */
static int skip_unvisited(struct renewal *t)
{
    const struct level *v = deepest(t);
    const struct text last = import_text(&t->cursor.last);
    if (!v || v->inode || last.n == v->prefix.n || !import_is_below(last, import_text(&v->prefix)))
        return 0;
    t->cursor.token.n = 0;
    t->cursor.last.n = v->prefix.n;
    return buf_append(&t->cursor.last, LAST_CHARACTER, strlen(LAST_CHARACTER));
}

/* Passes this listing's unspent budget of requests to a parallel listing of the tree, if that one has already listed
 * the keys which this one has reached. */
static void pass_credit_on(struct renewal *t)
{
    const struct text last = import_text(&t->cursor.last);
    list_for_each (e, &t->import->renewals) {
        struct renewal *b = list_entry(e, struct renewal, link);
        if (b->from.n && b->state == LISTING && b->attachment == t->attachment && b->page_ns > t->began_ns &&
            begins_before(b, last) && text_compare(last, import_text(&b->cursor.last)) < 0) {
            b->heads += t->heads;
            t->heads = 0;
        }
    }
}

static void page_done(struct ufs_op *op)
{
    struct renewal *t = container_of(op, struct renewal, op);
    struct master_import *m = t->import;
    t->requesting = false;
    t->heads -= min(t->heads, (uint64_t)op->heads);
    if (op->result < 0 || op->unordered || skip_unvisited(t) < 0) {
        renewal_fail(t);
    } else if (!op->more) {
        t->state = WHOLE;
        while (deepest(t))
            level_close(t);
    } else {
        pass_credit_on(t);
    }
    wake_waiting(t);
    if (!m->stopping)
        loop_timer_start(m->loop, &m->renewals_timer, clock_ns());
    atomic_fetch_sub(&m->active, 1);
}

static void request_page(struct renewal *t)
{
    struct master_import *m = t->import;
    struct ufs *u;
    if (master_ufs_of(m->ufs, t->attachment, &u) < 0 || master_ufs_guess(m->ufs, t->attachment) == GUESS_NOTHING)
        return renewal_fail(t);
    t->heads -= IMPORT_PAGE_HEADS;
    t->requesting = true;
    t->page_ns = clock_ns();
    /* gap_ns says since when we may have missed new keys right after the last listed one. Only a request without a
     * continuation token finds those: a token may name the key that was next when it was made, as Azure's does. */
    if (!t->cursor.token.n)
        t->gap_ns = t->page_ns;
    t->op = (struct ufs_op){.deadline_ns = t->page_ns + PAGE_NS, .one_page = true, .cursor = &t->cursor};
    t->op.attributes = t->restores;
    t->op.heads_max = (uint32_t)min(t->heads, (uint64_t)IMPORT_PAGE_KEYS) + 1;
    atomic_fetch_add(&m->active, 1);
    ufs_list(u, &t->op, import_text(&t->tree), TEXT(""), IMPORT_PAGE_KEYS, true, take_key, page_done);
}

static bool may_request(const struct renewal *t)
{
    return t->state == LISTING && !t->requesting && t->heads >= IMPORT_PAGE_HEADS;
}

/* ---- credit ---- */

static void renewal_free(struct renewal *t)
{
    assert(!t->requesting);
    renewal_fail(t);
    list_remove(&t->link);
    ufs_cursor_fini(&t->cursor);
    buf_fini(&t->tree);
    buf_fini(&t->from);
    free(t);
}

/* Frees the idle listings of trees, and returns how many trees remain. A finished listing stays a while, so that the
 * next one inherits its tree and does not begin too soon. */
static uint32_t drop_old(struct master_import *m, uint64_t now)
{
    uint32_t left = 0;
    list_for_each_safe (e, &m->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        const uint64_t kept_ns = t->state == GATHERING || t->state == LISTING ? t->staleness_ns / 2 : t->staleness_ns;
        if (!t->requesting && now > max(t->began_ns, t->page_ns) + (t->from.n ? min(kept_ns, BRANCH_NS) : kept_ns))
            renewal_free(t);
        else
            left += !t->from.n;
    }
    return left;
}

static struct renewal *renewal_new(struct import_directory *d, struct text tree, uint64_t staleness_ns, uint64_t now)
{
    struct renewal *t = malloc(sizeof(*t));
    if (!t)
        return NULL;
    *t = (struct renewal){
        .import = d->import, .attachment = d->attachment, .staleness_ns = staleness_ns, .began_ns = now};
    t->plain = import_is_plain(d);
    t->restores = master_ufs_restores(d->import->ufs, d->attachment);
    list_init(&t->waiting);
    list_init(&t->open);
    list_init(&t->closed);
    list_push_back(&d->import->renewals, &t->link);
    (void)buf_append(&t->tree, tree.p, tree.n); /* after a failure, the tree is the whole attachment */
    return t;
}

static void gather(struct renewal *t, const struct import_directory *d, uint64_t now)
{
    if (!import_is_below(import_prefix_of(d), import_text(&t->tree)))
        t->tree.n = import_common_tree(import_text(&t->tree), import_prefix_of(d));
    unsigned i = 0;
    while (i + 1 < FIRST_DIRECTORIES && t->directories[i] && t->directories[i] != d->inode)
        i++;
    t->directories[i] = d->inode;
    if (t->directories[FIRST_DIRECTORIES - 1] && t->heads >= IMPORT_PAGE_HEADS) {
        t->state = LISTING;
        t->began_ns = now;
    }
}

static bool will_reach(const struct renewal *t, struct text prefix)
{
    const struct text last = import_text(&t->cursor.last);
    return t->state == LISTING && begins_before(t, prefix) &&
           (import_is_below(last, prefix) || text_compare(prefix, last) > 0);
}

static bool covers_directory(const struct renewal *t, const struct import_directory *d)
{
    return t->attachment == d->attachment && t->state != GATHERING &&
           import_is_below(import_prefix_of(d), import_text(&t->tree));
}

/* Returns the tree listing that needs the fewest pages to reach the directory, or NULL. */
static struct renewal *nearest_to(const struct import_directory *d)
{
    struct renewal *nearest = NULL;
    list_for_each (e, &d->import->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        if (covers_directory(t, d) && will_reach(t, import_prefix_of(d)) &&
            (!nearest || text_compare(import_text(&t->cursor.last), import_text(&nearest->cursor.last)) > 0))
            nearest = t;
    }
    return nearest;
}

static bool has_arrived(const struct renewal *t, const struct import_directory *d)
{
    return d->prefix.n == t->tree.n || import_is_below(import_text(&t->cursor.last), import_prefix_of(d));
}

static uint32_t count_branches(struct master_import *m)
{
    uint32_t count = 0;
    list_for_each (e, &m->renewals)
        count += list_entry(e, struct renewal, link)->from.n > 0;
    return count;
}

static bool may_branch(const struct import_directory *d)
{
    const uint32_t branches = count_branches(d->import);
    list_for_each (e, &d->import->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        t->too_large |= branches >= BRANCHES_MAX && covers_directory(t, d);
    }
    return branches < BRANCHES_MAX;
}

static struct renewal *branch_new(const struct renewal *t, struct import_directory *d, uint64_t now)
{
    struct renewal *b = may_branch(d) ? renewal_new(d, import_text(&t->tree), t->staleness_ns, now) : NULL;
    if (!b)
        return NULL;
    b->state = LISTING;
    if (import_key_before(import_prefix_of(d), &b->from) == 0 && buf_append(&b->cursor.last, b->from.p, b->from.n) == 0)
        return b;
    renewal_free(b);
    return NULL;
}

/* Starts a parallel listing (a branch) at the directory if the renewal lags behind the lookups. Each lookup adds its
 * cost in HEADs to the renewal's budget (t->heads), and each page subtracts its own cost. So an unspent budget shows
 * the lag. Returns the new branch, which takes over the budget, or else t. */
static struct renewal *branch_if_behind(struct renewal *t, struct import_directory *d, uint64_t now)
{
    const bool is_behind = t->requesting && t->heads >= BEHIND_PAGES * IMPORT_PAGE_HEADS && !has_arrived(t, d);
    struct renewal *b = is_behind && count_branches(d->import) < BRANCHES_MAX / 2 ? branch_new(t, d, now) : NULL;
    if (!b)
        return t;
    b->heads = t->heads;
    t->heads = 0;
    return b;
}

bool import_tree_pay(struct import_directory *d, const struct master_import_wait *w, uint32_t heads, uint64_t now)
{
    struct master_import *m = d->import;
    struct renewal *gathering = NULL, *latest = NULL;
    if (!m->sink.visited || master_ufs_guess(m->ufs, d->attachment) == GUESS_NOTHING)
        return false;
    const bool has_capacity = drop_old(m, now) < RENEWALS_MAX;
    list_for_each (e, &m->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        if (t->attachment == d->attachment && t->state == GATHERING)
            gathering = t;
        else if (covers_directory(t, d) && !t->from.n)
            latest = t;
    }
    struct renewal *paid = nearest_to(d);
    if (!paid && latest && now < latest->began_ns + w->staleness_ns / 3 * 2)
        return latest->closed_count || d->listing;
    if (!paid && (w->in_tree || w->for_time)) {
        const struct text tree = latest && latest->state != FAILED ? import_text(&latest->tree) : import_prefix_of(d);
        paid = gathering ?: has_capacity ? renewal_new(d, tree, w->staleness_ns, now) : NULL;
    }
    if (!paid)
        return false;
    paid->too_large |= latest && latest->too_large;
    paid->heads += heads;
    if (paid->state == GATHERING)
        gather(paid, d, now);
    else if (w->name.n && paid->plain)
        paid = branch_if_behind(paid, d, now);
    if (may_request(paid))
        loop_timer_start(m->loop, &m->renewals_timer, now);
    return paid->requesting || may_request(paid);
}

/* Allows nine tenths of a page, which leaves a tenth for new keys. */
bool import_tree_is_small(const struct import_directory *d)
{
    const struct master_import *m = d->import;
    return m->sink.is_small_tree && m->sink.is_small_tree(m->sink.arg, d->inode, IMPORT_PAGE_KEYS / 10 * 9);
}

/* ---- listings that wait for a page ---- */

static bool has_passed(const struct renewal *t, const struct import_directory *d)
{
    return covers_directory(t, d) && begins_before(t, import_prefix_of(d)) && !will_reach(t, import_prefix_of(d));
}

/* Returns the directory's keys if they have arrived and wait for their import, or NULL. */
static struct level *closed_level_of(const struct import_directory *d, struct renewal **ret)
{
    list_for_each (e, &d->import->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        if (!has_passed(t, d))
            continue;
        list_for_each (k, &t->closed) {
            struct level *v = list_entry(k, struct level, link);
            if (v->inode == d->inode) {
                *ret = t;
                return v;
            }
        }
    }
    return NULL;
}

bool import_tree_brings(const struct import_directory *d, uint64_t now)
{
    struct renewal *t;
    bool left_out = false; /* true: the directory was skipped, and another page would not bring it either */
    drop_old(d->import, now);
    list_for_each (e, &d->import->renewals) {
        t = list_entry(e, struct renewal, link);
        if (covers_directory(t, d) && (t->state == FAILED || t->too_large))
            return false;
        left_out |= has_passed(t, d) && now - t->began_ns < t->staleness_ns;
    }
    return (!left_out && nearest_to(d)) || closed_level_of(d, &t);
}

void import_tree_await(struct listing *l)
{
    struct master_import *m = l->of->import;
    assert(!l->begun && !l->guess);
    l->awaits_tree = true;
    list_remove(&l->link);
    list_push_back(&m->undecided, &l->link);
    loop_timer_start(m->loop, &m->renewals_timer, clock_ns());
}

void import_tree_leave(struct listing *l)
{
    struct master_import *m = l->of->import;
    assert(l->awaits_tree);
    l->awaits_tree = false;
    list_remove(&l->link);
    list_push_back(&m->queued, &l->link);
    loop_timer_start(m->loop, &m->renewals_timer, clock_ns());
}

/* Returns the recursive listing whose next page the directory's listing should wait for, or NULL. A directory's listing
 * waits for WAITED_PAGES_MAX such pages at most. For its last one, a parallel listing starts at the directory, unless
 * the nearest listing has arrived there. */
static struct renewal *choose_page(struct listing *l, uint64_t now)
{
    struct import_directory *d = l->of;
    if (l->tree_pages == WAITED_PAGES_MAX || !import_tree_brings(d, now))
        return NULL;
    struct renewal *t = nearest_to(d);
    if (!t || ++l->tree_pages == 1 || (l->tree_pages < WAITED_PAGES_MAX && (t->requesting || may_request(t))))
        return t;
    l->tree_pages = WAITED_PAGES_MAX;
    return has_arrived(t, d) ? t : branch_new(t, d, now);
}

static void route_listing(struct listing *l, uint64_t now)
{
    struct renewal *t;
    struct level *v = closed_level_of(l->of, &t);
    if (v)
        return level_end(t, v);
    if (!(t = choose_page(l, now)))
        return import_tree_leave(l);
    if (!t->requesting)
        t->heads = max(t->heads, (uint64_t)IMPORT_PAGE_HEADS);
    list_remove(&l->link);
    list_push_back(&t->waiting, &l->link);
}

/* ---- lifetime ---- */

static void continue_renewals(struct loop_timer *timer)
{
    struct master_import *m = container_of(timer, struct master_import, renewals_timer);
    while (!list_empty(&m->undecided))
        route_listing(list_entry(m->undecided.next, struct listing, link), clock_ns());
    import_listing_next(m);
    list_for_each (e, &m->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        while (t->closed_count && m->given_count < IMPORTS_MAX)
            level_end(t, list_entry(t->closed.next, struct level, link));
        if (may_request(t) && (t->closed_count <= IMPORT_PAGE_KEYS || !list_empty(&t->waiting)))
            request_page(t);
    }
}

void import_tree_init(struct master_import *m)
{
    list_init(&m->renewals);
    list_init(&m->undecided);
    loop_timer_init(&m->renewals_timer, continue_renewals);
}

void import_tree_stop(struct master_import *m)
{
    list_for_each (e, &m->renewals)
        ufs_cancel(&list_entry(e, struct renewal, link)->op);
    loop_timer_stop(m->loop, &m->renewals_timer);
}

void import_tree_fini(struct master_import *m)
{
    list_for_each_safe (e, &m->renewals)
        renewal_free(list_entry(e, struct renewal, link));
}
