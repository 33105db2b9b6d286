/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file system, and many a bucket, cannot have "x" and "x/" at once, nor delete "x/" while keys lie below it. So a step waits for the
 * inode whose old key is in its way, and asks that inode to hurry or to move to a staging key. Changes nothing.
 *
 * Changes of names that go to the store first cannot clash: each is complete before the next one begins.
 */
#include "meta/writeback/writeback_item.h"

#define CANDIDATES_MAX 128u /* of each kind */

static int see_claim(const struct writeback_item *t, struct text key, bool directory, uint64_t *ret)
{
    return writeback_number_see(t->u, t->inode.attachment, LANE_CLAIM, writeback_claim_place(key, directory), ret);
}

/* --- the wanted key ------------------------------------------------------------------------------------------------- */

/* Some buckets do have "x" and "x/". An inode that is to keep such a key is in nobody's way. */
static int see_rival(struct writeback_item *t, struct text key, bool directory, struct writeback_plan *p)
{
    struct writeback_item rival;
    uint64_t holder;
    int r = see_claim(t, key, directory, &holder);
    if (r < 0 || !holder)
        return r;
    if (holder != t->inode.id) {
        r = writeback_item_see_any(&rival, t->u, holder);
        if (r == 0 && text_equal(rival.wanted, key))
            return 0;
        r = r < 0 ? r : see_inode(t->u, holder, &p->holder);
        if (r < 0)
            return r == -ENOENT ? 0 : r;
    }
    p->clashes = true;
    p->steps_aside = directory || holder == t->inode.id; /* its own object may be what keeps that directory */
    return 1;
}

int writeback_clash_see(struct writeback_item *t, struct writeback_plan *p)
{
    const struct text key = t->wanted;
    if (writeback_goes_first(t->u, t->inode.attachment))
        return 0;
    int missing = 0;
    for (uint32_t end = t->below_queued ? 1 : key.n; end <= key.n; end++) {
        if (end < key.n && key.p[end] != '/')
            continue;
        int r = see_rival(t, (struct text){key.p, end}, end == key.n && !S_ISDIR(t->inode.mode), p);
        if (r != 0 && r != -CV_NOT_PREPARED)
            return missing ? missing : r;
        missing = r < 0 ? r : missing;
    }
    return missing;
}

/* --- below a directory that has to go ------------------------------------------------------------------------------- */

/* A file that was removed while it is open has left the queue, but keeps its object. Returns how many. */
static int see_orphans(struct run *u, struct writeback_place *ret)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    uint32_t n = 0;
    int r = scan_init(&s, u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, 0, key)), 1,
                      4 * CANDIDATES_MAX, true);
    while (r == 0 && n < CANDIDATES_MAX && (r = scan_next(&s, &k, &value)) == 0)
        ret[n++] = (struct writeback_place){0, get_be64(k.p + 1)};
    scan_fini(&s);
    return r < 0 && r != -ENODATA ? r : (int)n;
}

static bool is_below(struct text key, struct text directory)
{
    return key.n > directory.n && key.p[directory.n] == '/' && memcmp(key.p, directory.p, directory.n) == 0;
}

/* An orphan without a claim was dropped by a listing. Its object is not ours to move. */
static int has_key_below(const struct writeback_item *t, const struct meta_inode *i, struct text directory)
{
    struct meta_writeback_row row;
    const struct text at = i->ufs_at.n && i->ufs_at.p[0] == '/' ? writeback_object_of(i).key : TEXT("");
    uint64_t holder = 0;
    if (i->id == t->inode.id || i->attachment != t->inode.attachment || i->writeback_flags & MARK_BLOCKED)
        return 0;
    int r = is_below(at, directory) ? see_claim(t, at, S_ISDIR(i->mode), &holder) : 0;
    if (r < 0 || holder == i->id || !i->writeback_due_ns)
        return r < 0 ? r : holder == i->id;
    r = writeback_row_see(t->u, i, &row);
    return r < 0 ? r : is_below(row.spare_key, directory) || (row.step && is_below(row.key, directory));
}

bool writeback_clash_sees_all(const struct writeback_item *t)
{
    uint32_t attachment = t->inode.attachment;
    return !writeback_goes_first(t->u, attachment) && writeback_tally(t->u, attachment).queued <= CANDIDATES_MAX;
}

int writeback_clash_see_below(const struct writeback_item *t, struct text key, struct writeback_plan *p)
{
    struct writeback_place all[2 * CANDIDATES_MAX];
    if (writeback_goes_first(t->u, t->inode.attachment))
        return 0;
    int queued =
        writeback_lane_see(t->u, t->inode.attachment, LANE_ITEM, (struct writeback_place){0}, CANDIDATES_MAX, all);
    int orphans = p ? see_orphans(t->u, all + max(queued, 0)) : 0, missing = min(min(queued, orphans), 0);
    if (missing)
        return missing;
    for (int n = 0; n < queued + orphans; n++) {
        struct meta_inode i;
        uint32_t mark = see_mark(t->u);
        int r = see_inode(t->u, all[n].b, &i);
        if (r == 0 && (p || !writeback_has_writers(t->u, &i)))
            r = has_key_below(t, &i, key);
        if (r > 0 && p) {
            p->holder = i;
            p->clashes = true;
        }
        if (r > 0)
            return 1;
        see_release(t->u, mark);
        if (r < 0 && r != -CV_NOT_PREPARED && r != -ENOENT && r != -CV_BAD_FORMAT)
            return r;
        missing = r == -CV_NOT_PREPARED ? r : missing;
    }
    return missing;
}

/* --- the same, seen from below -------------------------------------------------------------------------------------- */

/* Has a directory to give up this key for a clash, or has a file failed to write it? 1 or 0. */
static int needs_emptying(const struct writeback_item *t, struct text key, bool directory)
{
    struct meta_inode i;
    struct meta_writeback_row row;
    uint64_t holder;
    int r = see_claim(t, key, directory, &holder);
    if (r < 0 || !holder || holder == t->inode.id)
        return r;
    r = see_inode(t->u, holder, &i);
    if (r < 0 || !i.writeback_due_ns || !(i.writeback_flags & (directory ? MARK_CLASHES : MARK_BLOCKED)))
        return r;
    r = writeback_row_see(t->u, &i, &row);
    if (r < 0)
        return r;
    if (!directory)
        return row.step && row.step != WRITEBACK_DELETE && text_equal(row.key, key);
    return !(i.writeback_flags & MARK_IN_THE_WAY) &&
           (row.spare_key.n ? text_equal(row.spare_key, key) : !writeback_has_name(&i));
}

/* A window full of very deep keys must leave the request room for the rows that it cannot do without. */
static int is_below_clash(const struct writeback_item *t, struct text key)
{
    const uint32_t mark = see_mark(t->u);
    int missing = 0;
    if (text_equal(key, t->wanted))
        return 0;
    for (uint32_t end = 1; end < key.n && t->u->q->need_count < META_NEEDS_MAX / 2; end++)
        for (int directory = 0; directory < 2 && key.p[end] == '/'; directory++) {
            int r = needs_emptying(t, (struct text){key.p, end}, directory);
            see_release(t->u, mark);
            if (r == -CV_NOT_PREPARED)
                missing = r;
            else if (r != 0 && r != -ENOENT && r != -CV_BAD_FORMAT)
                return r;
        }
    return missing;
}

int writeback_clash_see_above(const struct writeback_item *t)
{
    const bool is_found_from_above = writeback_clash_sees_all(t) && !writeback_tally(t->u, t->inode.attachment).blocked;
    if (is_found_from_above || t->inode.writeback_flags & (MARK_CLASHES | MARK_BLOCKED))
        return 0;
    return is_below_clash(t, t->row.spare_key) ?: is_below_clash(t, t->at.key);
}
