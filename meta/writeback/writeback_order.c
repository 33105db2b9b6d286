/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Programs write an index or a marker after the data that it describes, and readers of the bucket rely on that order. So in mode fs
 *
 *      a small file   waits for the older large files in and below its directory
 *      a marker       waits for all older files there, also for blocked ones
 *
 * Neither waits for a file that is open for writing. With --rw each close waits, which keeps the order by itself.
 *
 * Small files are many, so they share one table of the large ones. Markers are few, and each searches the queue a page at a time.
 * Neither needs a row: a new leader begins these searches again.
 */
#include "meta/writeback/writeback_item.h"

#include "base/bound.h"

#define GATES_MAX 256u
#define PAGE_MAX  256u

/* The last change that its next step would bring to the store. The ctime of a clean file may be the store's. */
static uint64_t changed_ns(const struct meta_inode *i)
{
    uint64_t written_ns = i->flags & INODE_DIRTY ? (uint64_t)i->ctime_ns : 0;
    return max(max(i->writeback_since_ns, i->writeback_moved_ns), written_ns);
}

static bool is_marker(const struct run *u, const struct meta_inode *i)
{
    return !S_ISDIR(i->mode) && attachment_writeback_is_marker(
                                    &registry_find(&u->m->attachments, i->attachment)->writeback, i->writeback_name);
}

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
    for (uint32_t mark = see_mark(u);
         r == 0 && hold(o, (struct writeback_hold){dir.parent, since_ns, large->id}) && dir.parent != top;) {
        r = see_inode(u, dir.parent, &dir);
        see_release(u, mark);
    }
    return r;
}

static int see_gate(struct run *u, uint32_t attachment, struct writeback_place gate, struct writeback_order *o)
{
    struct meta_inode i;
    uint64_t attempts;
    int r = see_inode(u, gate.b, &i);
    if (r == 0)
        r = writeback_number_see(u, attachment, LANE_GATE, gate, &attempts);
    return r < 0 || !i.nlink || attempts >= WRITEBACK_GATE_ATTEMPTS ? r : hold_above(u, o, &i, gate.a);
}

/* A large marker waits for the small files, so they do not wait for it. */
static int see_unbegun(struct run *u, uint64_t inode, struct writeback_order *o)
{
    struct meta_inode i;
    int r = see_inode(u, inode, &i);
    if (r < 0 || i.writeback_bytes < WRITEBACK_LARGE_BYTES || !i.nlink || i.writeback_flags & MARK_BLOCKED ||
        writeback_has_writers(u, &i) || is_marker(u, &i))
        return r;
    return hold_above(u, o, &i, i.writeback_since_ns);
}

/* A large upload that has begun has a gate. One that has not is due within WRITEBACK_DELAY_NS of the file's last change. */
int writeback_order_see(struct run *u, uint32_t attachment, const struct writeback_window *w,
                        struct writeback_order *ret)
{
    struct writeback_place gates[GATES_MAX];
    uint32_t mark = see_mark(u);
    *ret = (struct writeback_order){.end_ns = UINT64_MAX};
    if (is_cached(u, attachment) || writeback_tally(u, attachment).pending_bytes < WRITEBACK_LARGE_BYTES)
        return 0;
    ret->end_ns = w->end_ns;
    int count = writeback_lane_see(u, attachment, LANE_GATE, (struct writeback_place){0}, GATES_MAX, gates),
        r = min(count, 0);
    for (int n = 0; n < count; n++) {
        r = worse(r, see_gate(u, attachment, gates[n], ret));
        see_release(u, mark);
    }
    if (count == GATES_MAX)
        hold(ret, (struct writeback_hold){0, gates[count - 1].a, gates[count - 1].b});
    for (int n = 0; n < w->count; n++) {
        r = worse(r, see_unbegun(u, w->due[n].b, ret));
        see_release(u, mark);
    }
    return r;
}

/* A file that changes all the time would wait for ever. After max_dirty_age only its oldest change counts. */
static int small_waits(const struct writeback_item *t, const struct writeback_order *o, struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    bool overdue = t->u->now_ns >= i->writeback_since_ns + t->attachment->writeback.max_dirty_age_ms * WRITEBACK_MS;
    uint64_t written_ns = overdue ? i->writeback_since_ns : changed_ns(i);
    uint32_t n = hold_of(o, i->parent);
    const struct writeback_hold *both[] = {n < o->count ? &o->holds[n] : &o->everywhere, &o->everywhere};
    for (size_t k = 0; k < array_size(both); k++)
        if (both[k]->inode && both[k]->inode != i->id && both[k]->since_ns <= written_ns) {
            p->awaited = both[k]->inode;
            return 1;
        }
    if (written_ns + WRITEBACK_DELAY_NS <= o->end_ns)
        return 0;
    p->due_ns = max(written_ns + WRITEBACK_DELAY_NS, t->u->now_ns); /* an older file may be behind the window */
    return 1;
}

/* --- markers -------------------------------------------------------------------------------------------------------- */

/* A marker that changes has to search again. */
static uint64_t search_key(const struct meta_inode *marker)
{
    return hash_u64(marker->id ^ hash_u64(changed_ns(marker))) | 1;
}

/* Among markers this is a total order, so that no two wait for each other. */
static bool is_older(const struct run *u, const struct meta_inode *i, const struct meta_inode *marker)
{
    if (!is_marker(u, i))
        return i->writeback_since_ns <= changed_ns(marker);
    if (changed_ns(i) != changed_ns(marker))
        return changed_ns(i) < changed_ns(marker);
    return i->ctime_ns != marker->ctime_ns ? i->ctime_ns < marker->ctime_ns : i->id < marker->id;
}

/* The kernel tells of a close a moment after close(2) has returned, so an open file counts for that long. Returns 1 or 0. */
static int is_awaited(const struct writeback_item *t, uint64_t inode)
{
    struct meta_inode i;
    int r = see_inode(t->u, inode, &i);
    if (r < 0 || !i.nlink || !i.writeback_due_ns || i.writeback_flags & MARK_SAVED || !is_older(t->u, &i, &t->inode))
        return r;
    if (S_ISDIR(i.mode) && i.ufs_at.n)
        return 0;
    if (writeback_has_writers(t->u, &i) && t->u->now_ns >= t->inode.writeback_since_ns + WRITEBACK_DELAY_NS)
        return 0;
    return i.parent == t->inode.parent ? 1 : is_above(t->u, t->inode.parent, &i);
}

/* All names of a directory that has at most PAGE_MAX. Returns how many. */
static int see_children(struct run *u, uint64_t directory, struct writeback_place *ret)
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
    struct meta_inode dir;
    const struct writeback_place from = {0, fresh_at(&u->m->markers, search_key(&t->inode))};
    uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)PAGE_MAX), mark = see_mark(u);
    int r = see_inode(u, t->inode.parent, &dir);
    if (r < 0)
        return r;
    bool by_name = dir.nlink == 2 && dir.entries <= most;
    int count = by_name ? see_children(u, dir.id, page)
                        : writeback_lane_see(u, t->inode.attachment, LANE_ITEM, from, most, page);
    r = min(count, 0);
    for (int n = 0; n < count && !p->awaited; n++) {
        see_release(u, mark);
        int awaited = is_awaited(t, page[n].b);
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
        fresh_note(&t->u->m->markers, search_key(&t->inode), p->searched);
}

int writeback_order_holds(const struct writeback_item *t, const struct writeback_order *order, bool unsaved,
                          struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    if (S_ISDIR(i->mode) || is_cached(t->u, i->attachment))
        return 0;
    if (is_marker(t->u, i))
        return marker_waits(t, p);
    return unsaved && i->size < WRITEBACK_LARGE_BYTES ? small_waits(t, order, p) : 0;
}
