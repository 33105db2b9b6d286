/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Programs write an index or a marker after the data that it describes, and readers of the bucket rely on that order. So in mode fs
 *
 *      a small file   waits for the older large files in and below its directory
 *      a marker       waits for all older files in its scope (attachment_writeback.h), also for blocked ones
 *
 * Neither waits for a file that was never closed. A member of a round waits for other members, as they were at the cut.
 * With --rw each close waits, which keeps the order by itself.
 *
 * Small files are many, so they share one table of the large ones. Markers are few, and each searches the queue a page at a time.
 * Neither needs a row: a new leader begins these searches again.
 */
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/rounds/rounds_round.h"

#include "base/bound.h"
#include "meta/lease/meta_delegation.h"

#define BLOCKERS_MAX 256u
#define PAGE_MAX     256u

/* Keeps the first error that is no missing row, so that a loop can ask for all its rows at once. A damaged inode holds nobody back. */
static int worse(int before, int r)
{
    if (r >= 0 || r == -ENOENT || r == -CV_BAD_FORMAT)
        return before;
    return before && before != -CV_NOT_PREPARED ? before : r;
}

/* --- small files ---------------------------------------------------------------------------------------------------- */

static uint32_t hold_of(const struct writeback_order *o, uint64_t directory)
{
    uint32_t n = 0;
    while (n < o->count && o->holds[n].directory != directory)
        n++;
    return n;
}

/* False: an older file holds the directory, and so all above it. */
static bool hold(struct writeback_order *o, struct writeback_hold h)
{
    uint32_t n = hold_of(o, h.directory);
    struct writeback_hold *at = h.directory && n < WRITEBACK_HOLDS_MAX ? &o->holds[n] : &o->everywhere;
    if (at->inode && at->since_ns <= h.since_ns)
        return false;
    o->count += at == &o->holds[o->count] && o->count < WRITEBACK_HOLDS_MAX;
    *at = h;
    return true;
}

static int hold_above(struct run *u, struct writeback_order *o, const struct meta_inode *large, uint64_t since_ns)
{
    uint64_t top = registry_find(&u->m->attachments, large->attachment)->attachment.inode;
    struct meta_inode dir = {.parent = large->parent};
    int r = 0;
    for (uint32_t mark = texts_mark(u);
         r == 0 && hold(o, (struct writeback_hold){dir.parent, since_ns, large->id}) && dir.parent != top;) {
        r = read_inode(u, dir.parent, &dir);
        texts_release(u, mark);
    }
    return r;
}

int writeback_blocker_is_early(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row;
    if (!writeback_has_writers(u, i))
        return 0;
    int r = writeback_row_read(u, i, &row);
    return r == -CV_BAD_FORMAT ? 0 : r < 0 ? r : writeback_is_early(&row);
}

static int read_blocker(struct run *u, uint32_t attachment, struct writeback_place blocker, struct writeback_order *o)
{
    struct meta_inode i;
    uint64_t attempts;
    int r = read_inode(u, blocker.b, &i);
    if (r == 0)
        r = writeback_number_read(u, attachment, KEYSPACE_BLOCKER, blocker, &attempts);
    if (r == 0)
        r = writeback_blocker_is_early(u, &i);
    return r != 0 || !writeback_has_name(&i) || attempts >= WRITEBACK_BLOCKER_ATTEMPTS
               ? r
               : hold_above(u, o, &i, blocker.a);
}

/* A large marker waits for the small files, so they do not wait for it. */
static int read_unbegun(struct run *u, uint64_t inode, struct writeback_order *o)
{
    struct meta_inode i;
    int r = read_inode(u, inode, &i);
    if (r < 0 || i.writeback_bytes < WRITEBACK_LARGE_BYTES || !i.nlink || i.writeback_flags & MARK_BLOCKED ||
        writeback_has_writers(u, &i))
        return r;
    struct meta_writeback_row row;
    uint64_t scope;
    if (writeback_is_member(&i)) { /* its name of the cut counts */
        r = writeback_row_read(u, &i, &row);
        if (r < 0 ||
            attachment_key_is_marker(&registry_find(&u->m->attachments, i.attachment)->writeback, row.round_key, NULL))
            return r;
    }
    r = writeback_scope_read(u, &i, &scope);
    return r < 0 || scope ? r : hold_above(u, o, &i, i.writeback_since_ns);
}

/* A large upload that has begun has a gate. One that has not is due within WRITEBACK_DELAY_NS of the file's last change. */
int writeback_order_read(struct run *u, uint32_t attachment, const struct writeback_window *w,
                         struct writeback_order *ret)
{
    struct writeback_place blockers[BLOCKERS_MAX];
    uint32_t mark = texts_mark(u);
    *ret = (struct writeback_order){.end_ns = UINT64_MAX};
    if (is_cached(u, attachment) || writeback_counters(u, attachment).pending_bytes < WRITEBACK_LARGE_BYTES)
        return 0;
    ret->end_ns = w->end_ns;
    int count = writeback_keyspace_read(u, attachment, KEYSPACE_BLOCKER, (struct writeback_place){0}, BLOCKERS_MAX,
                                        blockers),
        r = min(count, 0);
    for (int n = 0; n < count; n++) {
        r = worse(r, read_blocker(u, attachment, blockers[n], ret));
        texts_release(u, mark);
    }
    if (count == BLOCKERS_MAX)
        hold(ret, (struct writeback_hold){0, blockers[count - 1].a, blockers[count - 1].b});
    for (int n = 0; n < w->count; n++) {
        r = worse(r, read_unbegun(u, w->due[n].b, ret));
        texts_release(u, mark);
    }
    return r;
}

/* A file that changes all the time would wait for ever. After max_dirty_age only its oldest change counts. */
static int small_waits(const struct writeback_item *t, const struct writeback_order *o, struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    bool overdue = t->u->now_ns >= i->writeback_since_ns + t->attachment->writeback.max_dirty_age_ms * WRITEBACK_MS;
    uint64_t written_ns = overdue ? i->writeback_since_ns : writeback_changed_ns(i);
    if (writeback_is_member(i))
        written_ns = min(written_ns, t->row.round_changed_ns);
    uint32_t n = hold_of(o, i->parent);
    const struct writeback_hold *both[] = {n < o->count ? &o->holds[n] : &o->everywhere, &o->everywhere};
    for (size_t k = 0; k < array_size(both); k++)
        if (both[k]->inode && both[k]->inode != i->id && both[k]->since_ns <= written_ns) {
            struct meta_inode large;
            int r = read_inode(t->u, both[k]->inode, &large);
            if (r < 0 && r != -ENOENT)
                return r;
            if (r < 0 || (writeback_is_member(i) && !writeback_is_member(&large) && !writeback_is_busy(&large)))
                continue; /* that file may wait for the round */
            p->awaited = both[k]->inode;
            return 1;
        }
    if (written_ns + WRITEBACK_DELAY_NS <= o->end_ns)
        return 0;
    p->due_ns = max(written_ns + WRITEBACK_DELAY_NS, t->u->now_ns); /* an older file may be behind the window */
    return 1;
}

/* --- markers -------------------------------------------------------------------------------------------------------- */

/* A marker that changes has to search again, and so does one that joins or leaves a round. */
static uint64_t search_key(const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    const uint64_t time_ns =
        writeback_is_member(i) ? writeback_counters(t->u, i->attachment).round_cutoff_ns : writeback_changed_ns(i);
    return hash_u64(i->id ^ hash_u64(time_ns)) | 1;
}

/* When a marker was written. The markers of one scope arrive in this order, which is total: no two wait for each other. */
struct age {
    uint64_t changed_ns;
    int64_t ctime_ns;
    uint64_t inode;
};

static struct age queue_age_of(const struct meta_inode *i)
{
    return (struct age){writeback_changed_ns(i), i->ctime_ns, i->id};
}

static bool is_older(struct age a, struct age b)
{
    if (a.changed_ns != b.changed_ns)
        return a.changed_ns < b.changed_ns;
    return a.ctime_ns != b.ctime_ns ? a.ctime_ns < b.ctime_ns : a.inode < b.inode;
}

/* The leader hears late of what a mount makes in an own directory. */
static uint64_t unsaved_since_ns(const struct meta_inode *i)
{
    return i->delegation_session && !i->ufs_at.n ? min(i->writeback_since_ns, (uint64_t)i->btime_ns)
                                                 : i->writeback_since_ns;
}

/* The kernel tells of a close a moment after close(2) has returned, so an open file counts for that long. Returns 1 or 0. */
static int is_awaited(const struct writeback_item *t, const struct meta_inode *scope, const struct meta_inode *i)
{
    const struct age marker = queue_age_of(&t->inode);
    uint64_t its_scope;
    if (!i->nlink || !writeback_is_lacking(i) || unsaved_since_ns(i) > marker.changed_ns)
        return 0;
    if (S_ISDIR(i->mode) && i->ufs_at.n && !(i->delegation_root == i->id && delegation_may_exist(t->u, i)))
        return 0;
    if (writeback_is_unfinished(t->u, i) && t->u->now_ns >= marker.changed_ns + WRITEBACK_DELAY_NS)
        return 0;
    int r = i->parent == scope->id ? 1 : is_above(t->u, scope->id, i);
    if (r <= 0 || (r = writeback_scope_read(t->u, i, &its_scope)) < 0)
        return r;
    return its_scope == scope->id ? is_older(queue_age_of(i), marker) : its_scope != scope->parent;
}

/* The same among the members of a round. */
static int is_awaited_in_round(const struct writeback_item *t, const struct meta_inode *i)
{
    const struct attachment_writeback *params = &t->attachment->writeback;
    const struct age marker = {t->row.round_changed_ns, t->row.round_ctime_ns, t->inode.id};
    struct meta_writeback_row row;
    struct text scope, its_scope;
    if (!writeback_is_member(i) || unsaved_since_ns(i) > marker.changed_ns)
        return 0;
    int r = writeback_row_read(t->u, i, &row);
    if (r < 0 || !attachment_key_is_marker(params, t->wanted, &scope) ||
        (row.round_key.n && !writeback_key_begins(row.round_key, scope)))
        return r;
    if (S_ISDIR(i->mode) || !attachment_key_is_marker(params, row.round_key, &its_scope) || its_scope.n > scope.n)
        return 1;
    return its_scope.n == scope.n && is_older((struct age){row.round_changed_ns, row.round_ctime_ns, i->id}, marker);
}

/* All names of a directory that has at most PAGE_MAX. Returns how many. */
static int read_children(struct run *u, uint64_t directory, struct writeback_place *ret)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_dentry d;
    uint32_t n = 0;
    int r = scan_init(&s, u, META_TABLE_dentry, key_of(key, meta_key_dentry(directory, TEXT(""), key)), 8, PAGE_MAX + 1,
                      false);
    while (r == 0 && n < PAGE_MAX && (r = scan_next(&s, &k, &value)) == 0 && (r = meta_dentry_decode(value, &d)) == 0)
        ret[n++] = (struct writeback_place){0, d.child};
    scan_fini(&s);
    return r < 0 && r != -ENODATA ? r : (int)n;
}

/* A small directory without others in it is searched faster than a long queue. */
static int marker_waits(const struct writeback_item *t, struct writeback_plan *p)
{
    struct run *u = t->u;
    struct writeback_place page[PAGE_MAX];
    struct meta_inode dir = {0}, i;
    const bool member = writeback_is_member(&t->inode);
    const struct writeback_place from = {0, fresh_at(&u->m->markers, search_key(t))};
    uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)PAGE_MAX), mark = texts_mark(u);
    int r = writeback_member_has_moved(t) ? 0 : writeback_scope_read(u, &t->inode, &dir.id);
    if (r == 0 && dir.id)
        r = read_inode(u, dir.id, &dir);
    if (r < 0)
        return r;
    const struct meta_writeback_counters counters = writeback_counters(u, t->inode.attachment);
    if (!member && writeback_has_rounds(u, t->inode.attachment) &&
        writeback_past_is_doubtful(u, dir.id, writeback_changed_ns(&t->inode))) {
        p->awaited = counters.round_first == t->inode.id ? 0 : counters.round_first;
        return 1;
    }
    bool by_name = dir.nlink == 2 && dir.entries <= most &&
                   (!member || (dir.id == t->row.round_parent && (uint64_t)dir.ctime_ns <= counters.round_cutoff_ns));
    int count = by_name ? read_children(u, dir.id, page)
                        : writeback_keyspace_read(u, t->inode.attachment, KEYSPACE_ITEM, from, most, page);
    r = min(count, 0);
    for (int n = 0; n < count && !p->awaited; n++) {
        texts_release(u, mark);
        int awaited = read_inode(u, page[n].b, &i);
        if (awaited == 0)
            awaited = member ? is_awaited_in_round(t, &i) : is_awaited(t, &dir, &i);
        r = worse(r, awaited);
        p->awaited = awaited > 0 ? page[n].b : 0;
    }
    if (r < 0 || by_name || (!p->awaited && count < (int)most))
        return r < 0 ? r : p->awaited != 0;
    p->searched = p->awaited ? p->awaited : page[count - 1].b + 1;
    if (!p->awaited)
        p->due_ns = writeback_item_front(t); /* for the next page */
    return 1;
}

void writeback_order_note(const struct writeback_item *t, const struct writeback_plan *p)
{
    if (p->searched)
        fresh_note(&t->u->m->markers, search_key(t), p->searched);
}

int writeback_order_holds(const struct writeback_item *t, const struct writeback_order *order, bool unsaved,
                          struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    if (S_ISDIR(i->mode) || is_cached(t->u, i->attachment))
        return 0;
    if (writeback_item_is_marker(t, t->wanted)) {
        int r = marker_waits(t, p);
        p->wants_round = r > 0 && !writeback_is_member(i) && (p->awaited || !p->searched);
        return r;
    }
    return unsaved && i->size < WRITEBACK_LARGE_BYTES && !writeback_member_has_moved(t) ? small_waits(t, order, p) : 0;
}
