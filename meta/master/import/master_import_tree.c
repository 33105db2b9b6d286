/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renews the directories of a tree by one flat listing, which costs the same for a tree of any shape.
 *
 * Uses of directories that expire pay for its pages, with what they would have cost alone. The tree is the smallest one
 * around the first few of them. A renewal waits when its credit is spent, so readers of a few directories do not list
 * a large tree. If it takes longer than max_staleness, the next one begins behind it.
 *
 * Keys arrive in order, so the directories around the current key form a stack. Each collects its own entries, and is
 * imported when a key outside it arrives. A directory that nobody has visited is skipped. Any disorder ends it.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "meta/master/import/master_import_internal.h"
#include "ufs/ufs_escape.h"

#define RENEWALS_MAX      32u
#define FIRST_DIRECTORIES 4u      /* fewer are renewed alone */
#define ENTRIES_MAX       100000u /* so is a directory with more */
#define IMPORTS_MAX       32u     /* with the sink at a time */
#define PAGE_NS           (10 * NS_PER_S)
#define LAST_CHARACTER    "\xf4\x8f\xbf\xbd"

struct level {
    struct list link;
    uint64_t inode;         /* 0: nobody has visited it */
    uint32_t room;          /* for further entries */
    struct flat_page *page; /* its objects, and the first one below each subdirectory; NULL: it is not imported */
    struct buf prefix;
};

struct renewal {
    struct list link;
    struct master_import *import;
    enum { GATHERING, LISTING, WHOLE, FAILED } state;
    uint32_t attachment;
    struct buf tree;
    uint64_t staleness_ns, began_ns, page_ns;
    uint64_t directories[FIRST_DIRECTORIES];
    uint64_t heads; /* its credit */
    struct ufs_op op;
    struct ufs_cursor cursor;
    bool asking;
    struct list open, closed; /* levels: the deepest first; those that wait for their import */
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

static int level_open(struct renewal *t, struct text prefix)
{
    const struct master_import_sink *sink = &t->import->sink;
    struct buf path cleanup(buf_fini) = {0};
    struct level *v = calloc(1, sizeof(*v));
    bool listed = false;
    if (!v)
        return -ENOMEM;
    list_push_front(&t->open, &v->link);
    if (!prefix.n || ufs_key_to_path((struct text){prefix.p, prefix.n - 1}, false, &path) == 0)
        v->inode = sink->visited(sink->arg, t->attachment, import_text(&path), &listed);
    v->room = listed ? ENTRIES_MAX : IMPORT_NAMES;
    if (v->inode && (v->page = calloc(1, sizeof(*v->page))))
        v->page->asked_ns = t->page_ns;
    return buf_append(&v->prefix, prefix.p, prefix.n);
}

static void level_close(struct renewal *t)
{
    list_push_back(&t->closed, list_pop_front(&t->open));
    t->closed_count++;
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
        if (v->page && (!v->room-- || flat_page_add(v->page, e) < 0))
            v->page = flat_page_free(v->page);
        const char *slash = memchr(e->key.p + v->prefix.n, '/', e->key.n - v->prefix.n);
        if (!slash)
            break;
        r = level_open(t, (struct text){e->key.p, (uint32_t)(slash + 1 - e->key.p)});
    }
    return r;
}

static void level_import(struct renewal *t, const struct level *v)
{
    struct master_import *m = t->import;
    if (!v->page || v->page->asked_ns < m->forgotten_ns || master_ufs_restores(m->ufs, t->attachment))
        return;
    struct import_directory *d = import_find_or_add(m, v->inode, false);
    if (!d || d->listing || d->placing)
        return;
    d->attachment = t->attachment;
    d->placed = d->placed || buf_append(&d->prefix, v->prefix.p, v->prefix.n) == 0;
    if (d->placed && text_equal(import_prefix_of(d), import_text(&v->prefix)) && v->page->asked_ns > d->removed_ns)
        import_listing_give(d, v->page);
    else
        import_idle(d);
}

/* ---- pages ---- */

static void fail(struct renewal *t)
{
    list_append_all(&t->closed, &t->open);
    for (struct list *e; (e = list_pop_front(&t->closed));)
        level_free(list_entry(e, struct level, link));
    t->closed_count = 0;
    t->state = FAILED;
}

/* A key of that directory that comes nevertheless is out of order. */
static int skip_unvisited(struct renewal *t)
{
    const struct level *v = deepest(t);
    if (!v || v->inode || !import_is_below(import_text(&t->cursor.last), import_text(&v->prefix)))
        return 0;
    t->cursor.token.n = 0;
    t->cursor.last.n = v->prefix.n;
    return buf_append(&t->cursor.last, LAST_CHARACTER, strlen(LAST_CHARACTER));
}

static void page_done(struct ufs_op *op)
{
    struct renewal *t = container_of(op, struct renewal, op);
    struct master_import *m = t->import;
    t->asking = false;
    if (op->result < 0 || op->unordered || skip_unvisited(t) < 0) {
        fail(t);
    } else if (!op->more) {
        t->state = WHOLE;
        while (deepest(t))
            level_close(t);
    }
    if (!m->stopping)
        loop_timer_start(m->loop, &m->renewals_timer, clock_ns());
    atomic_fetch_sub(&m->active, 1);
}

static void page_ask(struct renewal *t)
{
    struct master_import *m = t->import;
    struct ufs *u;
    if (master_ufs_of(m->ufs, t->attachment, &u) < 0 || master_ufs_guess(m->ufs, t->attachment) != GUESS_ALL)
        return fail(t);
    t->heads -= IMPORT_PAGE_HEADS;
    t->asking = true;
    t->page_ns = clock_ns();
    t->op = (struct ufs_op){.deadline_ns = t->page_ns + PAGE_NS, .one_page = true, .cursor = &t->cursor};
    atomic_fetch_add(&m->active, 1);
    ufs_list(u, &t->op, import_text(&t->tree), TEXT(""), IMPORT_PAGE_KEYS, true, take_key, page_done);
}

static bool may_ask(const struct renewal *t)
{
    return t->state == LISTING && !t->asking && t->heads >= IMPORT_PAGE_HEADS;
}

static void go_on(struct loop_timer *timer)
{
    struct master_import *m = container_of(timer, struct master_import, renewals_timer);
    list_for_each (e, &m->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        for (; t->closed_count && m->given_count < IMPORTS_MAX; t->closed_count--) {
            struct level *v = list_entry(list_pop_front(&t->closed), struct level, link);
            level_import(t, v);
            level_free(v);
        }
        if (may_ask(t) && t->closed_count <= IMPORT_PAGE_KEYS)
            page_ask(t);
    }
}

/* ---- credit ---- */

static void renewal_free(struct renewal *t)
{
    assert(!t->asking);
    fail(t);
    list_remove(&t->link);
    ufs_cursor_fini(&t->cursor);
    buf_fini(&t->tree);
    free(t);
}

/* One that has ended stays a while, so that the next one has its tree and does not begin too soon. */
static uint32_t drop_old(struct master_import *m, uint64_t now)
{
    uint32_t left = 0;
    list_for_each_safe (e, &m->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        const uint64_t kept_ns = t->state == GATHERING || t->state == LISTING ? t->staleness_ns / 2 : t->staleness_ns;
        if (!t->asking && now > max(t->began_ns, t->page_ns) + kept_ns)
            renewal_free(t);
        else
            left++;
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
    list_init(&t->open);
    list_init(&t->closed);
    list_push_back(&d->import->renewals, &t->link);
    (void)buf_append(&t->tree, tree.p, tree.n); /* or the tree is the whole attachment */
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
    return t->state == LISTING && (import_is_below(last, prefix) || text_compare(prefix, last) > 0);
}

bool import_tree_pay(struct import_directory *d, const struct master_import_wait *w, uint32_t heads, uint64_t now)
{
    struct master_import *m = d->import;
    struct renewal *paid = NULL, *gathering = NULL, *latest = NULL;
    if (!m->sink.visited || master_ufs_guess(m->ufs, d->attachment) != GUESS_ALL)
        return false;
    const bool has_room = drop_old(m, now) < RENEWALS_MAX;
    list_for_each (e, &m->renewals) {
        struct renewal *t = list_entry(e, struct renewal, link);
        if (t->attachment == d->attachment && t->state == GATHERING) {
            gathering = t;
        } else if (t->attachment == d->attachment && import_is_below(import_prefix_of(d), import_text(&t->tree))) {
            latest = t;
            paid = paid ?: will_reach(t, import_prefix_of(d)) ? t : NULL;
        }
    }
    if (!paid && latest && now < latest->began_ns + w->staleness_ns / 3 * 2)
        return latest->closed_count || d->listing;
    if (!paid && w->in_tree) {
        const struct text tree = latest && latest->state != FAILED ? import_text(&latest->tree) : import_prefix_of(d);
        paid = gathering ?: has_room ? renewal_new(d, tree, w->staleness_ns, now) : NULL;
    }
    if (!paid)
        return false;
    paid->heads += heads;
    if (paid->state == GATHERING)
        gather(paid, d, now);
    if (may_ask(paid))
        loop_timer_start(m->loop, &m->renewals_timer, now);
    return paid->asking || may_ask(paid);
}

/* That page costs no more than the directory's own. A tenth of it is left for new keys. */
struct flat_page *import_tree_page(const struct import_directory *d)
{
    const struct master_import *m = d->import;
    if (!m->sink.is_small_tree || !import_is_plain(d) ||
        !m->sink.is_small_tree(m->sink.arg, d->inode, IMPORT_PAGE_KEYS / 10 * 9))
        return NULL;
    return flat_page_of_tree(d->attachment, import_prefix_of(d));
}

/* ---- life ---- */

void import_tree_init(struct master_import *m)
{
    list_init(&m->renewals);
    loop_timer_init(&m->renewals_timer, go_on);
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
