/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes the round of an attachment from state to state (rounds_round.h), whenever a worker asks for work. A page that stops halfway
 * is done again.
 */
#include "meta/writeback/rounds/rounds_round.h"

#include "base/bound.h"
#include "meta/lease/meta_delegation.h"
#include "meta/step/meta_content.h"
#include "meta/writeback/rounds/rounds_plan.h"

#define PAGE_MAX 128u
#define INODE_REST_NS                                                                                                  \
    (WRITEBACK_MS / 10) /* after a round, for each queued inode: cuts take a small share of the time */
#define GIVE_BACK_NS (100 * WRITEBACK_MS)
#define FROM_BITS    20 /* requests that overtake each other still begin their scans at the same key */

struct page {
    struct run *u;
    uint32_t attachment;
    struct writeback_place places[PAGE_MAX];
    int count;
    bool last, put;
};

static int page_read(struct page *p, enum writeback_keyspace keyspace, struct writeback_place from)
{
    const uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)PAGE_MAX);
    p->count = writeback_keyspace_read(p->u, p->attachment, keyspace, from, most, p->places);
    p->last = p->count < (int)most;
    return min(p->count, 0);
}

/* Calls each() twice for each inode: to find the rows that are not in memory, and then with p->put. It skips damaged inodes.
 * Afterwards the caller may put the counter row and remove the page's rows. */
static int page_visit(struct page *p, int (*each)(struct page *, struct writeback_item *))
{
    struct writeback_item t;
    int missing = 0;
    for (int put = 0; put < 2 && !missing; put++)
        for (int n = 0; n < p->count && each; n++) {
            p->put = put;
            texts_release(p->u, 0);
            int r = writeback_item_read(&t, p->u, p->places[n].b);
            if (r == 0 && put)
                r = writeback_item_reserve(p->u, INLINE_MAX / 16);
            if (r == 0)
                r = each(p, &t);
            if (r == -CV_NOT_PREPARED && !writeback_may_read_ahead(p->u)) {
                if (n == 0)
                    return r;
                p->count = n;
                p->last = false;
            } else if (r == -CV_NOT_PREPARED) {
                missing = r;
            } else if (r < 0 && r != -ENOENT && r != -CV_BAD_FORMAT) {
                return r;
            }
        }
    return missing ? missing : writeback_item_reserve(p->u, 2 * PAGE_MAX);
}

static int put_counters(const struct page *p, const struct meta_writeback_counters *counters)
{
    writeback_counters_put(p->u, p->attachment, counters);
    put_op(p->u, REDO_writeback, 0, 0, 0);
    return 0;
}

static int enter(const struct page *p, struct meta_writeback_counters *counters, enum round_state state)
{
    counters->round_state = (uint8_t)state;
    counters->round_from = 0;
    return put_counters(p, counters);
}

/* A pause after a failure, a lease and a fence stay as they are. */
static int wake(struct page *p, struct writeback_item *t)
{
    if (p->put && !t->row.step && !t->row.error && t->inode.writeback_due_ns > writeback_item_front(t))
        writeback_item_put(t, writeback_item_front(t), false);
    return 0;
}

/* --- cutting -------------------------------------------------------------------------------------------------------- */

/* Renamed directories must be spread, and a new leader must know the open files. */
static int begin_cutoff(struct page *p)
{
    struct run *u = p->u;
    struct meta_writeback_counters counters = writeback_counters(u, p->attachment);
    const uint64_t due_ns = max(counters.round_wanted_ns, counters.round_rest_ns);
    if (!counters.round_wanted_ns || counters.spreading || notice_inheriting(u))
        return 0;
    if (due_ns > u->now_ns && counters.queued) {
        u->q->hold_ms = (uint32_t)min((uint64_t)u->q->hold_ms, (due_ns - u->now_ns) / WRITEBACK_MS + 1);
        return 0;
    }
    int r = put_reserve(u, 1, META_COUNTERS_MAX);
    if (r < 0)
        return r;
    counters.round_cutoff_ns = u->now_ns;
    counters.round_wanted_ns = 0;
    return enter(p, &counters, ROUND_CUTOFF);
}

static int join_if_removed_marker(struct page *p, struct writeback_item *t, bool named)
{
    const struct text keys[] = {t->row.obsolete_key, t->at.key, t->row.key};
    for (size_t n = 0; n < (named ? 1 : array_size(keys)) && p->put; n++)
        if (writeback_item_is_marker(t, keys[n])) {
            t->row.round_stage = STAGE_UNMARK;
            t->row.round_removes = true;
            t->row.round_key = keys[n];
            writeback_item_put(t, t->inode.writeback_due_ns, false);
            break;
        }
    return 0;
}

/*
 * Rule 9. The version of this marker that the store has may name all that is older. A directory that was renamed soon after it got its
 * marker is a new checkpoint, and what is older than that directory may be the previous one.
 */
static int read_named(struct writeback_item *t, uint64_t scope)
{
    const struct meta_inode *i = &t->inode;
    struct meta_inode other = {0};
    if (t->u->m->level < META_LEVEL_OLD_KEYS || !attachment_has_directories(t->attachment->attachment.uri))
        return 0;
    int r =
        writeback_number_read(t->u, i->attachment, KEYSPACE_CLAIM, writeback_claim_place(t->wanted, false), &other.id);
    const bool placed = text_equal(t->at.key, t->wanted), replaces = placed || (other.id && other.id != i->id);
    if (r == 0 && !placed)
        r = read_inode(t->u, replaces ? other.id : scope, &other);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    const uint64_t version_ns = placed ? i->ufs_mtime_ns : other.ufs_mtime_ns;
    const uint64_t soon_ns = (uint64_t)i->mtime_ns + t->attachment->writeback.max_dirty_age_ms * WRITEBACK_MS;
    if (replaces) /* stores round times down */
        t->row.round_named_ns = version_ns ? version_ns + WRITEBACK_DELAY_NS : t->row.round_changed_ns;
    else if (t->row.round_changed_ns < soon_ns)
        t->row.round_named_ns = (uint64_t)other.btime_ns;
    return 0;
}

static int join_as_marker(struct page *p, struct writeback_item *t, const struct meta_inode *then)
{
    const struct meta_inode *i = &t->inode;
    const uint64_t cutoff_ns = writeback_counters(p->u, p->attachment).round_cutoff_ns;
    struct meta_inode dir = {0};
    struct text scope, bytes;
    attachment_key_is_marker(&t->attachment->writeback, t->wanted, &scope);
    const bool higher = memchr(t->wanted.p + scope.n, '/', t->wanted.n - scope.n);
    int r = higher ? read_inode(p->u, then->parent, &dir) : 0;
    if (r == 0)
        r = writeback_past_read(p->u, &dir);
    if (r == 0)
        r = read_named(t, higher ? dir.parent : then->parent);
    if (r == 0)
        r = inline_read(p->u, i, &bytes);
    if (r == 0)
        r = writeback_past_read_doubt(p->u, p->attachment, higher ? dir.parent : then->parent, t->row.round_changed_ns);
    if (r < 0 || !p->put)
        return min(r, 0);
    if (r)
        t->row.round_stage = STAGE_LATE;
    t->row.round_doubtful = r && p->u->m->level >= META_LEVEL_PUBLISH;
    t->row.round_open = writeback_waits_for_close(t);
    const bool written_since =
        i->flags & INODE_DIRTY && (uint64_t)i->mtime_ns > cutoff_ns && (uint64_t)i->mtime_ns < p->u->now_ns;
    if (written_since || (t->row.round_changed_ns > cutoff_ns && p->u->now_ns > cutoff_ns)) {
        t->row.round_stage = STAGE_STUCK;
        t->row.round_stamp = UINT64_MAX; /* its state of the cut is lost */
    } else if (S_ISREG(i->mode) && writeback_fits_task(i) && bytes.n == i->size && !writeback_is_incomplete(p->u, i)) {
        writeback_member_copy_put(t, bytes);
    }
    return 0;
}

static int join(struct page *p, struct writeback_item *t)
{
    struct meta_inode *i = &t->inode, then = *i;
    char key[META_UFS_AT_MAX];
    const bool staged = i->flags & INODE_STAGED; /* its path is no key */
    if (staged || t->row.round_stage || i->writeback_flags & MARK_SAVED ||
        i->writeback_since_ns > writeback_counters(p->u, p->attachment).round_cutoff_ns)
        return 0;
    int r = delegation_check(p->u, i);
    if (r == -CV_OWNED && p->put)
        writeback_round_spoil(p->u, p->attachment);
    if (r == 0)
        r = writeback_past_read(p->u, &then);
    if (r == 0 && then.nlink)
        r = writeback_item_path(t, writeback_past_read, key, &t->wanted);
    if (r < 0)
        return r == -CV_OWNED ? 0 : r;
    const bool leaves_key = t->row.step && t->row.step != WRITEBACK_DELETE && !text_equal(t->row.key, t->wanted);
    if (!then.nlink || (text_equal(t->at.key, t->wanted) && !writeback_is_unsaved(t) && !leaves_key))
        return join_if_removed_marker(p, t, then.nlink);
    t->row.round_stage = writeback_moves_object(t) ? STAGE_LATE : STAGE_FILES;
    t->row.round_key = t->wanted;
    t->row.round_parent = then.parent;
    t->row.round_stamp = writeback_stamp(i);
    t->row.round_changed_ns = writeback_changed_ns(&then);
    t->row.round_ctime_ns = then.ctime_ns;
    t->row.round_open = writeback_is_unfinished(p->u, i);
    r = writeback_item_is_marker(t, t->wanted) ? join_as_marker(p, t, &then) : 0;
    if (r < 0 || !p->put)
        return r;
    i->writeback_flags |= MARK_ROUND;
    if (!i->nlink && S_ISREG(i->mode) && writeback_is_unsaved(t))
        i->writeback_bytes = i->size;
    writeback_item_put(t, i->writeback_due_ns, false);
    return 0;
}

static int cutoff_page(struct page *p)
{
    int r =
        page_read(p, KEYSPACE_ITEM, (struct writeback_place){0, writeback_counters(p->u, p->attachment).round_from});
    if (r < 0 || (r = page_visit(p, join)) < 0)
        return r;
    struct meta_writeback_counters counters = writeback_counters(p->u, p->attachment);
    if (!p->last) {
        counters.round_from = p->places[p->count - 1].b + 1;
        return put_counters(p, &counters);
    }
    if (counters.round_spoiled)
        counters.round_wanted_ns = p->u->now_ns + GIVE_BACK_NS;
    return enter(p, &counters, counters.round_spoiled ? ROUND_ENDING : ROUND_SENDING);
}

/* --- sending -------------------------------------------------------------------------------------------------------- */

/* Has damage taken the inode or the row of this member? It would hold the round for ever. Returns 1 or 0. */
static int is_leftover(struct run *u, struct writeback_place place)
{
    struct writeback_item t;
    int r = writeback_item_read(&t, u, place.b);
    return r == 0 ? t.row.round_stage != place.a >> STAGE_SHIFT : r == -ENOENT || r == -CV_BAD_FORMAT ? 1 : r;
}

/* Members that have waited for long look rarely. So this wakes the first one, and a whole page at a new stage. */
static int follow_members(struct page *p)
{
    struct meta_writeback_counters counters = writeback_counters(p->u, p->attachment);
    int r = page_read(p, KEYSPACE_MEMBER, (struct writeback_place){counters.round_from, 0});
    const struct writeback_place first = p->count > 0 ? p->places[0] : (struct writeback_place){0};
    if (r < 0 || (first.b && (r = is_leftover(p->u, first)) < 0))
        return r;
    const uint64_t stage = first.a >> STAGE_SHIFT, stage_before = counters.round_from >> STAGE_SHIFT;
    const bool fails = r || stage == STAGE_STUCK || (counters.round_spoiled && (!stage || stage == STAGE_UNMARK));
    const bool same = first.a >> DOUBTFUL_SHIFT == counters.round_from >> DOUBTFUL_SHIFT;
    if (!fails && stage && same && first.b == counters.round_first)
        return 0;
    if (same || stage == STAGE_FILES)
        p->count = min(p->count, 1);
    r = page_visit(p, fails || (!stage_before && stage == STAGE_FILES) ? NULL : wake);
    if (r < 0)
        return r;
    counters = writeback_counters(p->u, p->attachment);
    counters.round_first = first.b;
    counters.round_from = first.a >> FROM_BITS << FROM_BITS;
    if (!fails && !stage)
        counters.whole_ns = counters.round_cutoff_ns;
    return fails || !stage ? enter(p, &counters, ROUND_ENDING) : put_counters(p, &counters);
}

/* --- ending --------------------------------------------------------------------------------------------------------- */

static int dismiss(struct page *p, struct writeback_item *t)
{
    const struct meta_writeback_counters counters = writeback_counters(p->u, p->attachment);
    assert(counters.whole_ns < counters.round_cutoff_ns); /* a whole round has no member left */
    t->row.round_stage = STAGE_NONE;
    if (p->put)
        writeback_item_put(t, t->inode.writeback_due_ns, false);
    return 0;
}

/* The markers that were written before a whole round have arrived. A later doubt needs another round. */
static int forget_doubts(struct page *p)
{
    struct meta_writeback_counters counters = writeback_counters(p->u, p->attachment);
    uint64_t removed_ns[PAGE_MAX];
    int r = page_read(p, KEYSPACE_DOUBT, (struct writeback_place){0, counters.round_from});
    for (int n = 0; n < p->count; n++) {
        int e = writeback_number_read(p->u, p->attachment, KEYSPACE_DOUBT, p->places[n], &removed_ns[n]);
        r = r || e == -CV_BAD_FORMAT ? r : e;
    }
    if (r < 0 || (r = page_visit(p, NULL)) < 0)
        return r;
    for (int n = 0; n < p->count; n++) {
        if (removed_ns[n] <= counters.whole_ns)
            writeback_keyspace_remove(p->u, p->attachment, KEYSPACE_DOUBT, p->places[n]);
        else if (!counters.round_wanted_ns)
            counters.round_wanted_ns = p->u->now_ns + WRITEBACK_DELAY_NS;
        counters.round_from = p->places[n].b + 1;
    }
    return put_counters(p, &counters);
}

static int end_page(struct page *p)
{
    int r = 0;
    for (enum writeback_keyspace keyspace = KEYSPACE_MEMBER; keyspace <= KEYSPACE_PAST; keyspace++) {
        r = page_read(p, keyspace, (struct writeback_place){0});
        if (r < 0 || (r = page_visit(p, keyspace == KEYSPACE_MEMBER ? dismiss : NULL)) < 0)
            return r;
        for (int n = 0; n < p->count; n++)
            writeback_keyspace_remove(p->u, p->attachment, keyspace, p->places[n]);
        if (p->count)
            put_op(p->u, REDO_writeback, 0, 0, 0);
        if (!p->last)
            return 0;
    }
    r = forget_doubts(p);
    if (r < 0 || !p->last)
        return r;
    struct meta_writeback_counters counters = writeback_counters(p->u, p->attachment);
    counters.round_rest_ns = p->u->now_ns + counters.queued * INODE_REST_NS;
    counters.round_spoiled = counters.round_moved = false;
    counters.round_named_ns = 0;
    return enter(p, &counters, ROUND_IDLE);
}

/* --- all of it ------------------------------------------------------------------------------------------------------ */

int writeback_round_advance(struct run *u, uint32_t attachment)
{
    static int (*const steps[])(struct page *) = {[ROUND_IDLE] = begin_cutoff,
                                                  [ROUND_CUTOFF] = cutoff_page,
                                                  [ROUND_SENDING] = follow_members,
                                                  [ROUND_ENDING] = end_page};
    struct page p = {.u = u, .attachment = attachment};
    struct meta_writeback_counters counters = writeback_counters(u, attachment);
    if (u->dry) /* only the apply thread knows the time */
        return counters.round_state == ROUND_SENDING
                   ? page_read(&p, KEYSPACE_MEMBER, (struct writeback_place){counters.round_from, 0})
                   : counters.round_state != ROUND_IDLE;
    for (size_t state = counters.round_state; state < array_size(steps) && state == counters.round_state; state++) {
        int r = steps[state](&p);
        texts_release(u, 0);
        if (r < 0)
            return r;
        counters = writeback_counters(u, attachment);
    }
    return counters.round_state == ROUND_CUTOFF || counters.round_state == ROUND_ENDING;
}
