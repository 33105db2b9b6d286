/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the next step of one inode.
 *
 *      1. A step ends, and its outcome is committed, before the inode's next one begins. An unknown outcome is looked up.
 *      2. Only a spare is deleted. An object becomes a spare when its content is elsewhere, or when nobody can read it any more.
 *      3. A step writes only a key that the inode owns or that nobody claims. Inodes that wait for each other use a staging key.
 *         A file and a directory of one name also wait for each other (rounds_clash.c).
 *      4. After a worker has gone silent, nothing else happens to the inode's keys until the attachment's `fence` is over. If a
 *         close waits, the same upload is repeated meanwhile: whichever request comes second finds the key changed.
 *         The same fence follows an attempt in doubt, even if the worker's retry has succeeded.
 *      5. A rename waits for large uploads of older content, so a checkpoint arrives before its name does. In mode fs a removal
 *         waits for a round (rounds_round.h).
 *      6. A small file waits for the older large files in and below its directory, and a marker for all older files there
 *         (rounds_order.c).
 *      7. In a store that has real directories, a name waits for its directory. Otherwise the store would make one that no inode
 *         owns: open to everybody, and never deleted.
 *      8. The object of an overwritten file stays until the new one has inherited from it (writeback_overwrite.h).
 *
 * Workers ask the leader for work, and get one step (upload, copy or delete) under a lease. Each step is conditional on the recorded identity
 * of the object. It leaves a tag in the object's metadata, which tells a later attempt whether the step happened.
 */
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/rounds/rounds_index.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"
#include "meta/writeback/rounds/rounds_round.h"

#define BLOCKERS_MAX 64

static int act(struct writeback_plan *p, enum writeback_action action)
{
    p->action = action;
    return 0;
}

static int begin(struct writeback_plan *p, enum writeback_step step, struct text key)
{
    p->step = (uint8_t)step;
    p->key = key;
    return act(p, ACTION_BEGIN);
}

/* Rule 5. Returns 1 or 0. */
static int has_blocker(const struct writeback_item *t, struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    struct writeback_place blockers[BLOCKERS_MAX];
    if (!i->writeback_moved_ns || is_cached(t->u, i->attachment))
        return 0;
    const uint64_t moved_ns = writeback_is_member(i) ? t->row.round_changed_ns : i->writeback_moved_ns;
    if (i->writeback_due_ns < moved_ns + WRITEBACK_DELAY_NS) { /* older content may be behind it in the queue */
        p->due_ns = max(moved_ns + WRITEBACK_DELAY_NS, t->u->now_ns);
        return 1;
    }
    int n = writeback_keyspace_read(t->u, i->attachment, KEYSPACE_BLOCKER, (struct writeback_place){0}, BLOCKERS_MAX,
                                    blockers);
    for (int k = 0; k < n && blockers[k].a < moved_ns; k++) {
        struct meta_inode other;
        uint64_t attempts;
        uint32_t mark = texts_mark(t->u);
        int r = writeback_number_read(t->u, i->attachment, KEYSPACE_BLOCKER, blockers[k], &attempts);
        if (r == 0)
            r = read_inode(t->u, blockers[k].b, &other);
        if (r == 0)
            r = writeback_blocker_is_early(t->u, &other);
        texts_release(t->u, mark);
        if (r < 0)
            return r;
        if (r > 0)
            continue;
        if (attempts && i->writeback_flags & MARK_CLASHES) /* that upload may wait for this key: decide_unfinished() */
            continue;
        if (attempts < WRITEBACK_BLOCKER_ATTEMPTS || other.writeback_moved_ns == i->writeback_moved_ns) {
            p->awaited = other.id;
            return 1;
        }
    }
    return min(n, 0);
}

/* Returns 1. */
static int await_round(const struct writeback_item *t, struct writeback_plan *p)
{
    const struct meta_writeback_counters counters = writeback_counters(t->u, t->inode.attachment);
    p->wants_round =
        !counters.round_state || (!t->row.round_stage && t->inode.writeback_moved_ns > counters.round_cutoff_ns);
    p->awaited = counters.round_first == t->inode.id ? 0 : counters.round_first;
    return 1;
}

/* Does this key, which the inode has left, wait for a round? */
static bool awaits_round(const struct writeback_item *t, struct text key)
{
    const struct meta_inode *i = &t->inode;
    const struct meta_writeback_counters counters = writeback_counters(t->u, i->attachment);
    if (!writeback_has_rounds(t->u, i->attachment) || writeback_is_staging_key(key))
        return false;
    if (t->row.round_removes && (text_equal(key, t->row.round_key) || text_equal(t->at.key, t->row.round_key))) {
        const uint64_t left_ns =
            i->nlink ? min(i->writeback_moved_ns, counters.round_cutoff_ns) : writeback_past_removed_ns(t->u, i);
        const bool may_return = t->u->now_ns < left_ns + WRITEBACK_DELAY_NS;
        return may_return || !writeback_round_has_reached(t, STAGE_UNMARK);
    }
    return i->writeback_moved_ns > counters.whole_ns;
}

static bool clashes(const struct writeback_item *t)
{
    const uint32_t in_the_way = S_ISDIR(t->inode.mode) ? MARK_CLASHES | MARK_IN_THE_WAY : MARK_CLASHES;
    return t->inode.writeback_flags & in_the_way;
}

static bool must_keep(const struct writeback_item *t, struct text key)
{
    return !clashes(t) && awaits_round(t, key);
}

/* Would its spare go early only because it can have no second one? With two old keys, a clash may be about the other. */
static bool sheds_obsolete(struct writeback_item *t)
{
    const struct text key = t->row.obsolete_key;
    const bool has_two = t->at.key.n && !writeback_is_staged(t) && !text_equal(t->at.key, t->wanted);
    /* A directory's spare waits for the keys below it. Those may wait for its next step, or include its other key. */
    const bool splits =
        S_ISDIR(t->inode.mode) && !text_equal(t->at.key, t->wanted) && writeback_has_rounds(t->u, t->inode.attachment);
    return key.n && !text_equal(key, t->wanted) && (splits || (awaits_round(t, key) && (has_two || !clashes(t))));
}

/* Does the object of a removed inode have to stay yet? Returns 1 or 0. */
static int removal_waits(const struct writeback_item *t, struct writeback_plan *p)
{
    if (t->u->m->level < META_LEVEL_ROUNDS)
        return has_blocker(t, p);
    return must_keep(t, t->at.key) ? await_round(t, p) : 0;
}

/* A doubtful marker, or a rename that loses the old key at once. Returns 1 or 0. */
static int is_late(const struct writeback_item *t, struct writeback_plan *p)
{
    const bool marker =
        writeback_is_member(&t->inode) && t->row.round_stage == STAGE_LATE && writeback_item_is_marker(t, t->wanted);
    const bool moves = writeback_has_rounds(t->u, t->inode.attachment) && writeback_moves_object(t);
    if (!(marker || moves) || (writeback_is_member(&t->inode) && writeback_round_admits_late(t)))
        return 0;
    p->stage = t->row.round_stage == STAGE_FILES ? STAGE_LATE : 0;
    return await_round(t, p);
}

/* Rule 8: is another inode going to inherit from the holder's object at the wanted key? 1 or 0. */
static int is_anothers_original(const struct writeback_item *t, const struct meta_inode *h)
{
    struct meta_writeback_row row;
    struct writeback_successor next;
    if (!h->writeback_due_ns || !writeback_has_rounds(t->u, h->attachment))
        return 0;
    int r = writeback_row_read(t->u, h, &row);
    if (r < 0 || !text_equal(row.predecessor == h->id ? row.obsolete_key : writeback_object_of(h).key, t->wanted))
        return r;
    if (row.predecessor && writeback_has_name(h))
        return 1;
    r = writeback_successor_read(t->u, h->id, row.successor, &next);
    return r < 0 ? r : next.id && next.id != t->inode.id;
}

/* Rule 3: does another inode need the wanted key? Returns 1 or 0. */
static int is_taken(const struct writeback_item *t, struct writeback_plan *p)
{
    const struct meta_inode *h = &p->holder;
    bool directory = S_ISDIR(t->inode.mode);
    uint64_t holder;
    int r = writeback_number_read(t->u, t->inode.attachment, KEYSPACE_CLAIM,
                                  writeback_claim_place(t->wanted, directory), &holder);
    if (r < 0 || !holder || holder == t->inode.id)
        return r;
    r = read_inode(t->u, holder, &p->holder);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    if ((r = is_anothers_original(t, h) ?: writeback_expects_late_request(t->u, h)) != 0)
        return r;
    bool needed = directory ? h->writeback_flags & MARK_TOO_DEEP
                            : writeback_has_name(h) || writeback_is_read(t->u, h) ||
                                  (h->base_bytes && writeback_handles_unknown(t));
    p->inherit = !needed && !writeback_is_busy(h) && text_equal(writeback_object_of(h).key, t->wanted);
    if (p->inherit || !h->writeback_due_ns || !writeback_has_rounds(t->u, h->attachment))
        return !p->inherit;
    /* A spare that waits for a round is overwritten, so that the key is never missing. */
    struct meta_writeback_row row;
    r = writeback_row_read(t->u, h, &row);
    if (r < 0 || !text_equal(row.obsolete_key, t->wanted))
        return r < 0 ? r : 1;
    p->inherit = !row.step;
    p->awaited = p->inherit ? 0 : h->id;
    p->holder.id = p->inherit ? h->id : 0;
    return !p->inherit;
}

/* Rule 7. Returns 1 or 0. */
static int lacks_directory(const struct writeback_item *t, struct writeback_plan *p)
{
    struct writeback_item above;
    const bool member = writeback_is_member(&t->inode);
    const uint64_t parent = member ? t->row.round_parent : t->inode.parent;
    if (!t->below_queued || parent == t->attachment->attachment.inode || is_cached(t->u, t->inode.attachment) ||
        !writeback_keeps_parents(t->u, t->inode.attachment))
        return 0;
    int r = writeback_item_read_any(&above, t->u, parent);
    if (r < 0 || above.inode.writeback_flags & (MARK_BLOCKED | MARK_TOO_DEEP))
        return r == -ENOENT ? 0 : r;
    if (member ? !writeback_is_member(&above.inode) : text_equal(above.at.key, above.path))
        return 0;
    p->awaited = above.inode.id;
    return 1;
}

/* A directory has no staging key. If it waits for the round or for a blocked inode, which may both wait for its old key, it goes on
 * without an object. */
static bool abandons_key(const struct writeback_item *t, const struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    if (!S_ISDIR(i->mode) || (i->writeback_flags & (MARK_CLASHES | MARK_TOO_DEEP)) != MARK_CLASHES || !t->at.key.n ||
        text_equal(t->at.key, t->wanted) || !writeback_has_rounds(t->u, i->attachment))
        return false;
    return p->holder.writeback_flags & MARK_BLOCKED ||
           (writeback_counters(t->u, i->attachment).round_state && t->row.round_stage != STAGE_FILES);
}

/* It cannot go where it belongs yet. If it is in another inode's way, it steps aside. */
static int wait_or_make_way(struct writeback_item *t, struct writeback_plan *p, enum writeback_action waiting)
{
    if (abandons_key(t, p))
        return act(p, t->row.obsolete_key.n ? ACTION_SHED : ACTION_DISCARD);
    bool is_in_the_way = (t->inode.writeback_flags & MARK_IN_THE_WAY || p->steps_aside) && !S_ISDIR(t->inode.mode);
    if (!is_in_the_way || !t->at.key.n || (text_equal(t->at.key, t->wanted) && !p->yields) || writeback_is_staged(t))
        return act(p, waiting);
    if (t->row.obsolete_key.n) { /* it can have only one */
        const bool needed = text_equal(t->row.obsolete_key, t->wanted) && !p->yields;
        if (needed ? writeback_is_member(&t->inode) : sheds_obsolete(t))
            return act(p, ACTION_SHED);
        return needed ? act(p, waiting) : begin(p, WRITEBACK_DELETE, t->row.obsolete_key);
    }
    return begin(p, S_ISLNK(t->inode.mode) ? WRITEBACK_UPLOAD : WRITEBACK_COPY, writeback_item_staging(t));
}

/* Will keys below this one go soon? 1 or 0. */
static int is_emptying(const struct writeback_item *t, struct text key, struct writeback_plan *p)
{
    if (!writeback_counters(t->u, t->inode.attachment).moving)
        return 0;
    return writeback_has_index(t->u, t->inode.attachment) ? writeback_clash_read_below(t, key, false, p) : 1;
}

/* A directory's old key goes after the files below it. A closer look is needed if a file waits for it, or if it was not empty. */
static int delete_obsolete(struct writeback_item *t, struct writeback_plan *p, struct text key)
{
    const struct meta_inode *i = &t->inode;
    if (sheds_obsolete(t))
        return act(p, ACTION_SHED);
    if (!S_ISDIR(i->mode) || i->writeback_flags & MARK_IN_THE_WAY)
        return begin(p, WRITEBACK_DELETE, key);
    int r = 0;
    if (i->writeback_flags & MARK_CLASHES)
        r = writeback_clash_read_below(t, key, true, p);
    else if (t->u->now_ns < i->writeback_moved_ns + WRITEBACK_EMPTYING_NS)
        r = is_emptying(t, key, p);
    if (r != 0)
        return min(r, 0);
    return p->below.blocked && t->row.attempts ? act(p, ACTION_OUTLAST) : begin(p, WRITEBACK_DELETE, key);
}

/* A file that took over the name will overwrite the object, so that the key is never missing. Returns 1 or 0. */
static int read_heir(const struct writeback_item *t, struct text key, struct meta_inode *heir)
{
    struct meta_inode parent;
    struct meta_dentry d;
    bool goes = S_ISDIR(t->inode.mode) || writeback_is_staging_key(key) || t->inode.writeback_flags & MARK_CLASHES;
    struct writeback_item named;
    int r = goes || !t->row.successor ? -ENOENT : writeback_item_read(&named, t->u, t->row.successor);
    if (r == -CV_NOT_PREPARED)
        return r;
    if (r == 0 && text_equal(named.path, key) && writeback_is_lacking(&named.inode))
        return read_inode(t->u, named.inode.id, heir) ?: 1;
    r = goes ? -ENOENT : read_inode(t->u, t->inode.parent, &parent);
    if (r == 0)
        r = read_name(t->u, parent.id, t->inode.writeback_name, &d);
    if (r == 0)
        r = read_inode(t->u, d.child, heir);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    if (S_ISDIR(heir->mode) || !writeback_is_lacking(heir))
        return 0;
    r = writeback_item_read(&named, t->u, heir->id); /* the name may stand for another key by now */
    return r < 0 ? r : text_equal(named.path, key) || is_cached(t->u, heir->attachment);
}

/* The same for the key that a replaced file has left for its readers' sake. */
static int read_heir_of_obsolete(const struct writeback_item *t, struct meta_inode *heir)
{
    const bool made_way =
        t->row.obsolete_key.n && !writeback_has_name(&t->inode) && writeback_is_staging_key(t->at.key);
    return made_way && writeback_has_rounds(t->u, t->inode.attachment) ? read_heir(t, t->row.obsolete_key, heir) : 0;
}

/* Has another file the path of the marker that this inode was? 1 or 0. */
static int marker_is_back(const struct writeback_item *t)
{
    struct meta_inode i;
    struct meta_dentry d;
    const uint32_t mark = texts_mark(t->u);
    int r = read_inode(t->u, t->attachment->attachment.inode, &i);
    for (struct text rest = t->row.round_key; r == 0 && rest.n;) {
        const char *slash = memchr(rest.p, '/', rest.n);
        const struct text name = {rest.p, slash ? (uint32_t)(slash - rest.p) : rest.n};
        rest = slash ? (struct text){slash + 1, rest.n - name.n - 1} : TEXT("");
        r = S_ISDIR(i.mode) && name.n && name.n <= META_NAME_MAX ? read_name(t->u, i.id, name, &d) : -ENOENT;
        if (r == 0)
            r = read_inode(t->u, d.child, &i);
        texts_release(t->u, mark);
    }
    return r == 0 ? !S_ISDIR(i.mode) && writeback_is_lacking(&i) : r == -ENOENT ? 0 : r;
}

int writeback_is_open(const struct writeback_item *t)
{
    struct meta_inode heir = {0};
    struct writeback_successor next;
    if (t->inode.nlink || writeback_is_draft(t->u, &t->inode))
        return writeback_has_writers(t->u, &t->inode);
    int r = writeback_successor_read(t->u, t->inode.id, t->row.successor, &next);
    if (r < 0 || next.id)
        return r < 0 ? r : next.is_open;
    r = t->at.key.n && !writeback_is_read(t->u, &t->inode) ? read_heir(t, t->at.key, &heir) : 0;
    r = r ?: read_heir_of_obsolete(t, &heir);
    return r <= 0 ? r : writeback_has_writers(t->u, &heir);
}

/* The trash or a reader needs the object, and readers of the bucket must not find the name: it moves to a staging key. If that fails again and
 * again, it stays where it is. An archived object can never move, so it is deleted as without a trash. */
static int decide_trashed(struct writeback_item *t, struct writeback_plan *p)
{
    if (t->row.error == CV_ARCHIVED && t->inode.trashed_ns && !writeback_is_staged(t) &&
        !(t->inode.flags & INODE_DIRTY))
        return act(p, ACTION_UNTRASH);
    if (writeback_is_staged(t) || t->row.conflict || t->row.attempts >= WRITEBACK_BLOCKER_ATTEMPTS)
        return wait_or_make_way(t, p, ACTION_KEEP);
    int r = removal_waits(t, p);
    return r < 0 ? r : r ? wait_or_make_way(t, p, ACTION_WAIT) : begin(p, WRITEBACK_COPY, writeback_item_staging(t));
}

/* Rule 8. When its key is due to go, the object moves to a staging key. */
static int decide_overwritten(struct writeback_item *t, struct writeback_plan *p)
{
    struct meta_inode heir;
    p->awaited = t->row.successor;
    if (writeback_is_staging_key(t->at.key))
        return act(p, ACTION_WAIT);
    int r = read_heir(t, t->at.key, &heir) ?: removal_waits(t, p);
    return r < 0 ? r : r ? wait_or_make_way(t, p, ACTION_WAIT) : begin(p, WRITEBACK_COPY, writeback_item_staging(t));
}

static int decide_removed(struct writeback_item *t, struct writeback_plan *p)
{
    const uint32_t marks = t->inode.writeback_flags;
    const bool began =
        marks & MARK_SPILLS && writeback_is_draft(t->u, &t->inode) && (!t->at.key.n || writeback_is_staged(t));
    const bool spills = began && writeback_has_writers(t->u, &t->inode);
    const bool is_closed = began && !spills && t->inode.nlink && t->inode.flags & INODE_HAS_EXTENTS;
    if ((spills || is_closed) && marks & MARK_FULL && writeback_is_unsaved(t))
        return begin(p, WRITEBACK_UPLOAD, writeback_item_staging(t));
    if (is_closed && !writeback_is_unsaved(t) && (t->inode.flags & (INODE_DIRTY | INODE_HAS_INLINE)) == INODE_DIRTY) {
        int written = writeback_may_be_written(t);
        return written < 0 ? written : act(p, written ? ACTION_WAIT : ACTION_CLEAN);
    }
    const bool keeps_mark =
        spills || (marks & MARK_FAILED && (marks & MARK_SAVED || writeback_is_draft(t->u, &t->inode)));
    if (keeps_mark &&
        (writeback_handles_unknown(t) || handle_any(&t->u->m->sessions, t->inode.id))) { /* it may get a name */
        p->due_ns = t->u->now_ns + WRITEBACK_DELAY_NS;
        return act(p, ACTION_WAIT);
    }
    if (!t->at.key.n)
        return act(p, ACTION_FINISH);
    if (p->has_successor)
        return decide_overwritten(t, p);
    const bool read = writeback_is_read(t->u, &t->inode),
               maybe_read = t->inode.base_bytes && writeback_handles_unknown(t);
    if ((read && t->inode.trashed_ns) || ((read || maybe_read) && writeback_has_rounds(t->u, t->inode.attachment) &&
                                          writeback_item_is_marker(t, t->at.key)))
        return decide_trashed(t, p);
    if (read || maybe_read) /* nobody waits for a staged object: the purge queues it again */
        return wait_or_make_way(t, p, read || writeback_is_staged(t) ? ACTION_KEEP : ACTION_WAIT);
    struct meta_inode heir;
    int r = read_heir(t, t->at.key, &heir);
    if (r == 0)
        r = removal_waits(t, p);
    return r < 0 ? r : r ? act(p, ACTION_WAIT) : delete_obsolete(t, p, t->at.key);
}

/* A member was closed once, and the round needs it. */
static bool goes_while_open(const struct writeback_item *t)
{
    return writeback_is_member(&t->inode) && !t->row.round_open &&
           (writeback_member_sends_copy(t) || !writeback_is_rewritten(t));
}

/* A directory that has left its key since the cut may still get members there. */
static bool members_need_holder(const struct writeback_item *t, const struct writeback_plan *p)
{
    const struct meta_writeback_counters counters = writeback_counters(t->u, t->inode.attachment);
    return S_ISDIR(p->holder.mode) && !writeback_is_member(&t->inode) && counters.round_state &&
           p->holder.writeback_moved_ns > counters.round_cutoff_ns;
}

/* Does a marker that waits need its staging key, to keep its state of the cut? */
static bool saves_cutoff_state(struct writeback_item *t)
{
    const bool overwritten = t->at.key.n || t->inode.writeback_flags & MARK_REOPENED;
    return overwritten && writeback_is_member(&t->inode) && t->row.round_stage != STAGE_STUCK && !t->row.round_copied &&
           !t->row.round_open && S_ISREG(t->inode.mode) && writeback_item_is_marker(t, t->wanted) &&
           writeback_may_stage(t) && t->u->m->level >= META_LEVEL_OLD_KEYS;
}

static int decide_named(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    bool placed = text_equal(t->at.key, t->wanted),
         unsaved = writeback_is_unsaved(t) && !writeback_member_sends_staged(t);
    if (placed && !unsaved && !(i->writeback_flags & (MARK_ATTRIBUTES | MARK_EMPTIED))) {
        int written = i->flags & INODE_DIRTY ? writeback_may_be_written(t) : 0;
        return written < 0 ? written : act(p, written ? ACTION_SAVED : ACTION_FINISH);
    }
    bool full = unsaved && i->writeback_flags & MARK_FULL && writeback_has_writers(t->u, i);
    if (full && writeback_may_stage(t))
        return begin(p, WRITEBACK_UPLOAD, writeback_item_staging(t));
    bool spilled = i->writeback_flags & MARK_SPILLS && writeback_is_staged(t); /* that object is only its beginning */
    if ((unsaved || spilled) && !full && !goes_while_open(t) && writeback_waits_for_close(t)) {
        p->due_ns = t->u->now_ns + WRITEBACK_DELAY_NS;
        return wait_or_make_way(t, p, ACTION_WAIT);
    }
    if ((unsaved || spilled) && writeback_is_incomplete(t->u, i)) {
        const bool may_return = !(i->writeback_flags & MARK_FAILED) && writeback_handles_unknown(t);
        return wait_or_make_way(t, p, may_return ? ACTION_WAIT : ACTION_REFUSE);
    }
    bool large = unsaved && i->size >= WRITEBACK_LARGE_BYTES, owns = placed || t->row.obsolete_key.n;
    if (large && !owns && i->writeback_flags & MARK_CARRIED && !writeback_is_staged(t) &&
        !is_cached(t->u, i->attachment))
        return begin(p, WRITEBACK_UPLOAD, writeback_item_staging(t)); /* the directory's files appear together */
    int r = is_late(t, p);
    if (r == 0 && !large && !placed)
        r = has_blocker(t, p);
    if (r == 0 && (unsaved || !placed))
        r = writeback_order_holds(t, order, unsaved, p);
    if (r > 0 && unsaved && saves_cutoff_state(t))
        return begin(p, WRITEBACK_UPLOAD, writeback_item_staging(t));
    if (r == 0 && !placed)
        r = lacks_directory(t, p);
    if (r == 0 && !owns)
        r = is_taken(t, p);
    if (r == 0 && !owns && !p->inherit)
        r = writeback_clash_read(t, p);
    if (r > 0 && members_need_holder(t, p))
        p->holder.id = 0;
    if (r != 0)
        return r < 0 ? r : wait_or_make_way(t, p, ACTION_WAIT);
    if (writeback_member_sends_staged(t))
        return begin(p, WRITEBACK_COPY, t->wanted);
    p->unsaved = unsaved;
    bool at_hand = !i->base_bytes && (!(i->flags & INODE_HAS_EXTENTS) || t->row.error == CV_ARCHIVED);
    return begin(p, unsaved || at_hand || i->writeback_flags & MARK_OVERWRITE ? WRITEBACK_UPLOAD : WRITEBACK_COPY,
                 t->wanted);
}

/* A stuck member that the user has changed or moved only waits for the end of the round. */
static bool has_given_up(const struct writeback_item *t)
{
    return t->row.round_stage == STAGE_STUCK && (writeback_member_has_moved(t) || writeback_member_is_outdated(t));
}

/* An earlier attempt may have renamed the object, and the next one would copy it. Only a check finds such a rename. */
static bool may_have_moved(const struct writeback_item *t)
{
    return (t->row.step == WRITEBACK_COPY || !writeback_is_unsaved(t)) && writeback_keeps_old_key(t) &&
           writeback_keeps_parents(t->u, t->inode.attachment);
}

/* Rules 1 and 4. */
static int decide_unfinished(struct writeback_item *t, struct writeback_plan *p)
{
    const struct meta_writeback_row *row = &t->row;
    if (row->running)
        return act(p, ACTION_FENCE);
    bool same_place = text_equal(row->key, t->wanted) || text_equal(row->key, writeback_item_staging(t));
    bool same_content = writeback_upload_is_current(t);
    bool overruled = row->step == WRITEBACK_COPY && t->inode.writeback_flags & MARK_OVERWRITE;
    bool stays = writeback_content_is_wanted(t) && !has_given_up(t);
    bool wanted =
        row->step == WRITEBACK_DELETE || (stays && same_place && same_content && !overruled && !may_have_moved(t));
    /* Some buckets delete the marker of a directory that is not empty, and then refuse a file of its name. */
    bool failed_write = row->error && row->step != WRITEBACK_DELETE && !S_ISDIR(t->inode.mode);
    int r = wanted && failed_write ? writeback_clash_read_below(t, row->key, true, p) : 0;
    if (r != 0)
        return min(r, 0);
    p->step = row->step;
    p->key = row->key;
    return act(p, wanted ? ACTION_REPEAT : ACTION_CHECK);
}

/* Rule 2: decide_named() refuses this file, so its spare is the last whole version that the store has. */
static bool needs_obsolete(struct writeback_item *t)
{
    uint32_t marks = t->inode.writeback_flags;
    bool refused = writeback_is_incomplete(t->u, &t->inode) && (marks & MARK_SPILLS || writeback_is_unsaved(t));
    return refused && writeback_has_name(&t->inode) && writeback_is_staged(t) && !(marks & MARK_IN_THE_WAY);
}

/* Its spare waits for a round. But it can have only one, so it sheds that if its object has to move again. */
static int decide_with_obsolete(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    const bool placed = t->wanted.n && text_equal(t->at.key, t->wanted);
    if ((writeback_is_member(i) && !placed) || (i->nlink && i->writeback_flags & MARK_FULL))
        return delete_obsolete(t, p, t->row.obsolete_key);
    if (placed && (writeback_is_unsaved(t) || i->writeback_flags & MARK_ATTRIBUTES)) {
        int r = decide_named(t, order, p);
        p->wants_round |= !t->row.round_stage;
        return r;
    }
    await_round(t, p);
    const bool object_needed = i->nlink || i->base_bytes || p->has_successor;
    return object_needed ? wait_or_make_way(t, p, ACTION_WAIT) : act(p, ACTION_WAIT);
}

/* A member is to write its key first. */
static int decide_yielding(struct writeback_item *t, struct writeback_plan *p)
{
    const bool full = t->inode.writeback_flags & MARK_FULL && writeback_is_unsaved(t);
    p->yields = true;
    if (full && writeback_may_stage(t))
        return begin(p, WRITEBACK_UPLOAD, writeback_item_staging(t));
    if (t->row.obsolete_key.n && (full || t->inode.writeback_flags & MARK_CLASHES))
        return delete_obsolete(t, p, t->row.obsolete_key);
    return wait_or_make_way(t, p, ACTION_WAIT);
}

/* Its keys may wait long for a round, or for the store. Blocks that the object has become cache instead: has_needless_blocks(). */
static bool discards_blocks(const struct writeback_item *t)
{
    const bool has_keys = t->at.key.n || t->row.obsolete_key.n,
               maybe_read = t->inode.base_bytes && writeback_handles_unknown(t);
    return has_keys && !maybe_read && writeback_is_unsaved(t) && writeback_is_waste(t->u, &t->inode);
}

static int decide(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *p)
{
    if (t->row.step)
        return decide_unfinished(t, p);
    if (writeback_member_stage(t) != t->row.round_stage) {
        p->due_ns = t->u->now_ns;
        return act(p, ACTION_WAIT);
    }
    if (discards_blocks(t))
        return act(p, t->row.obsolete_key.n ? ACTION_SHED : ACTION_DISCARD);
    int r = t->row.round_removes && !clashes(t) && writeback_round_has_reached(t, STAGE_UNMARK) ? marker_is_back(t) : 0;
    if (r != 0) {
        p->stage = STAGE_STUCK;
        return r < 0 ? r : act(p, ACTION_WAIT);
    }
    const bool stale_obsolete =
        t->row.obsolete_key.n && !text_equal(t->row.obsolete_key, t->wanted) && !needs_obsolete(t);
    if (stale_obsolete && !must_keep(t, t->row.obsolete_key)) {
        r = read_heir_of_obsolete(t, &(struct meta_inode){0});
        return r < 0 ? r : r ? act(p, ACTION_WAIT) : delete_obsolete(t, p, t->row.obsolete_key);
    }
    r = t->wanted.n ? writeback_member_read_rival(t, &p->awaited) : 0;
    if (r < 0 || p->awaited || has_given_up(t))
        return r < 0 ? r : decide_yielding(t, p);
    if (stale_obsolete)
        return decide_with_obsolete(t, order, p);
    if (!writeback_has_name(&t->inode))
        return decide_removed(t, p);
    bool stuck = t->inode.writeback_flags & MARK_TOO_DEEP && !text_equal(t->at.key, t->wanted);
    return !t->wanted.n || stuck ? act(p, ACTION_BLOCK) : decide_named(t, order, p);
}

/* A member that was overwritten after the cut counts only once it has arrived. If its successor is a member too, both had names. */
static bool writeback_is_restored(const struct writeback_item *t, bool successor_is_member)
{
    return writeback_is_member(&t->inode) ? successor_is_member || !writeback_member_has_moved(t) : t->inode.nlink;
}

static bool writeback_may_leave_chain(const struct writeback_item *t, bool successor_is_member)
{
    if (writeback_original_of(t).key.n || (t->row.step && t->row.step != WRITEBACK_DELETE))
        return false;
    return !writeback_is_member(&t->inode) || writeback_is_restored(t, successor_is_member);
}

/* Rules 4 and 5 of writeback_overwrite.h. A staging key belongs to one inode for good. */
static bool gives_original_away(const struct writeback_item *t, const struct writeback_successor *next)
{
    const struct meta_inode *i = &t->inode;
    const bool restored = next->id && writeback_is_restored(t, next->is_member);
    if (t->row.step || !(next->id || writeback_has_name(i)))
        return false;
    if (writeback_obsolete_is_original(t))
        return restored || !text_equal(t->row.obsolete_key, t->wanted) ||
               i->writeback_flags & (MARK_IN_THE_WAY | MARK_CLASHES | MARK_FULL);
    return restored && !t->row.obsolete_key.n && !i->base_bytes && !writeback_is_staging_key(t->at.key);
}

static int wait_instead(struct writeback_plan *p, uint64_t awaited)
{
    *p = (struct writeback_plan){
        .action = ACTION_WAIT, .due_ns = p->due_ns, .awaited = awaited, .has_successor = p->has_successor};
    return 0;
}

/* Sets p->unchained, or *ret to the predecessor if the item cannot inherit from it yet. Returns 1 if that has headers to pass on. */
static int check_predecessor(const struct writeback_item *t, struct writeback_plan *p, uint64_t *ret)
{
    struct writeback_item before;
    const uint32_t mark = texts_mark(t->u);
    int r = writeback_predecessor_read(t, &before);
    if (r > 0 && writeback_may_leave_chain(&before, writeback_is_member(&t->inode)))
        p->unchained = before.inode.id;
    else if (r > 0 &&
             (!writeback_original_of(&before).key.n || (before.row.step && before.row.step != WRITEBACK_DELETE)))
        *ret = before.inode.id;
    texts_release(t->u, mark);
    return r > 0 ? writeback_record_must_pass(&before, t) : r;
}

/* Rule 8. */
static int decide_in_chain(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *p)
{
    struct writeback_successor next;
    uint64_t unready = 0;
    int r = writeback_successor_read(t->u, t->inode.id, t->row.successor, &next) ?: check_predecessor(t, p, &unready);
    if (r < 0)
        return r;
    const bool lacks_headers = r > 0;
    p->has_successor = next.id;
    if (next.id && writeback_may_leave_chain(t, next.is_member))
        p->unchained = t->inode.id;
    if (p->unchained)
        return act(p, ACTION_UNCHAIN);
    if (gives_original_away(t, &next))
        act(p, t->row.obsolete_key.n ? ACTION_SHED : ACTION_DISCARD);
    else if ((r = decide(t, order, p)) < 0)
        return r;
    const bool moves =
        (p->step && p->step != WRITEBACK_DELETE) || p->action == ACTION_SHED || p->action == ACTION_DISCARD;
    if (next.inherits_now && moves)
        return wait_instead(p, next.id);
    const bool inherits = p->action != ACTION_CHECK && writeback_step_inherits(&t->inode, p->step, p->key);
    if (inherits && lacks_headers && !unready) {
        *p = (struct writeback_plan){.due_ns = p->due_ns, .has_successor = next.id, .unchained = t->row.predecessor};
        return act(p, ACTION_UNCHAIN);
    }
    return unready && (inherits || p->holder.id) ? wait_instead(p, unready) : 0;
}

/* A member that waits for a later or stuck inode must not keep the round from getting there. */
static int follow_awaited(const struct writeback_item *t, struct writeback_plan *p)
{
    struct writeback_item other;
    const uint64_t inode = p->holder.id ? p->holder.id : p->awaited;
    int r = inode ? writeback_item_read(&other, t->u, inode) : -ENOENT;
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    const bool member = writeback_is_member(&other.inode);
    const bool stays = p->holder.id && !member && S_ISDIR(other.inode.mode) && text_equal(other.at.key, other.path);
    const uint8_t stage = stays || writeback_is_stuck(&other.row) ? STAGE_STUCK : member ? other.row.round_stage : 0;
    if (stage > t->row.round_stage && stage > p->stage)
        p->stage = stage;
    p->doubtful = member && other.row.round_doubtful && writeback_round_has_reached(t, STAGE_LATE);
    return 0;
}

/* The trash keeps its blocks: it gives them up when the cache is full. */
static bool has_needless_blocks(const struct writeback_item *t, const struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    if (i->nlink && p->has_successor) /* it is going to lose its object */
        return false;
    return writeback_has_rounds(t->u, i->attachment) && !t->row.step && !t->row.error && !writeback_is_unsaved(t) &&
           (i->flags & (INODE_DIRTY | INODE_HAS_EXTENTS | INODE_HAS_INLINE)) == (INODE_DIRTY | INODE_HAS_EXTENTS) &&
           !i->trashed_ns && (!i->nlink || t->row.obsolete_key.n);
}

static void assert_rules(struct writeback_item *t, const struct writeback_plan *p)
{
    const struct meta_inode *i = &t->inode;
    const bool member = writeback_is_member(i);
    assert(!member || (t->row.round_stage && !t->row.round_removes));
    assert(!member || (p->action != ACTION_FINISH && p->action != ACTION_KEEP && p->action != ACTION_SAVED));
    if (p->action == ACTION_FINISH) {
        assert(!t->row.step && !t->row.obsolete_key.n);
        assert(writeback_has_name(i) ? !writeback_is_unsaved(t) && text_equal(t->at.key, t->wanted) : !t->at.key.n);
    }
    if (p->action != ACTION_BEGIN)
        return;
    assert(!t->row.step && p->key.n);
    if (p->step != WRITEBACK_DELETE) {
        assert(text_equal(p->key, t->wanted) || text_equal(p->key, writeback_item_staging(t)));
        assert(!t->row.obsolete_key.n || text_equal(p->key, t->row.obsolete_key) || text_equal(p->key, t->at.key));
        assert(writeback_is_staging_key(p->key) || !writeback_member_is_outdated(t) || writeback_member_sends_copy(t) ||
               writeback_member_sends_staged(t));
    } else if (t->row.obsolete_key.n) {
        assert(text_equal(p->key, t->row.obsolete_key));
    } else {
        assert(text_equal(p->key, t->at.key) && !p->has_successor);
        assert(!writeback_has_name(i) && !writeback_is_read(t->u, i) && !must_keep(t, p->key));
    }
}

int writeback_decide(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *ret)
{
    const uint64_t now = t->u->now_ns;
    *ret = (struct writeback_plan){.due_ns = writeback_recheck_ns(t)};
    int r = t->row.predecessor || t->row.successor ? decide_in_chain(t, order, ret) : decide(t, order, ret);
    if (ret->below.unrequested_count && !S_ISDIR(t->inode.mode)) /* the deletes wake only a directory */
        ret->due_ns = now + WRITEBACK_WAIT_MIN_NS;
    if (r == 0 && ret->action == ACTION_WAIT && writeback_is_member(&t->inode))
        r = follow_awaited(t, ret);
    else if (r == 0 && ret->action == ACTION_WAIT && has_needless_blocks(t, ret) &&
             (r = writeback_may_be_written(t)) >= 0)
        r = r ? 0 : act(ret, ACTION_CLEAN);
    if (r == 0 && now < t->row.late_until_ns && ret->action != ACTION_REPEAT && ret->action != ACTION_FENCE)
        *ret = (struct writeback_plan){.action = ACTION_WAIT, .due_ns = t->row.late_until_ns};
    if (r == 0)
        assert_rules(t, ret);
    return r;
}
