/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file system, and many a bucket, cannot have "x" and "x/" at once, nor delete "x/" while keys lie below it. So a step waits for the
 * inode whose old key is in its way, and asks that inode to hurry or to move to a staging key. Changes nothing.
 *
 * The index (rounds_index.h) has the keys below a directory. A search reads only its first page: those keys go, and the next ones
 * take their place. So the cost depends on neither the length of the queue nor the depth of the keys.
 */
#include "base/bound.h"
#include "meta/writeback/rounds/rounds_plan.h"
#include "meta/writeback/rounds/rounds_index.h"

static int read_claim(const struct writeback_item *t, struct text key, bool directory, uint64_t *ret)
{
    return writeback_number_read(t->u, t->inode.attachment, KEYSPACE_CLAIM, writeback_claim_place(key, directory), ret);
}

/* --- the wanted key ------------------------------------------------------------------------------------------------- */

/* Some buckets do have "x" and "x/". An inode that is to keep such a key is in nobody's way. */
static int read_rival(struct writeback_item *t, struct text key, bool directory, struct writeback_plan *p)
{
    struct writeback_item rival;
    uint64_t holder;
    int r = read_claim(t, key, directory, &holder);
    if (r < 0 || !holder)
        return r;
    if (holder != t->inode.id) {
        r = writeback_item_read_any(&rival, t->u, holder);
        if (r == 0 && text_equal(rival.wanted, key))
            return 0;
        r = r < 0 ? r : read_inode(t->u, holder, &p->holder);
        if (r < 0)
            return r == -ENOENT ? 0 : r;
    }
    p->clashes = true;
    p->steps_aside = directory || holder == t->inode.id; /* its own object may be what keeps that directory */
    return 1;
}

/* `mv a/b x; rmdir a; mv x a`: the object keeps the directory, even if that has no claim any more. */
static bool is_below_itself(const struct writeback_item *t)
{
    const struct text at = t->at.key, key = t->wanted;
    return !S_ISDIR(t->inode.mode) && at.n > key.n && at.p[key.n] == '/' && memcmp(at.p, key.p, key.n) == 0;
}

int writeback_clash_read(struct writeback_item *t, struct writeback_plan *p)
{
    const struct text key = t->wanted;
    int missing = 0;
    for (uint32_t end = t->below_queued ? 1 : key.n; end <= key.n; end++) {
        if (end < key.n && key.p[end] != '/')
            continue;
        int r = read_rival(t, (struct text){key.p, end}, end == key.n && !S_ISDIR(t->inode.mode), p);
        if (r != 0 && r != -CV_NOT_PREPARED)
            return missing ? missing : r;
        missing = r < 0 ? r : missing;
    }
    if (missing || !is_below_itself(t))
        return missing;
    p->clashes = p->steps_aside = true;
    return 1;
}

/* --- below a directory that has to go ------------------------------------------------------------------------------- */

/* -ENOENT: the row is stale. */
static int read_claimant(const struct writeback_item *t, struct text row, struct meta_inode *ret)
{
    uint64_t holder;
    int r = writeback_number_read(t->u, t->inode.attachment, KEYSPACE_CLAIM, writeback_index_claim(row), &holder);
    if (r == 0)
        r = holder ? read_inode(t->u, holder, ret) : -ENOENT;
    return r == -CV_BAD_FORMAT || (r == 0 && ret->nlink && !ret->writeback_due_ns) ? -ENOENT : r;
}

/* Returns whether to wait for it. A blocked file that has a name may need its old object. The trash has given up moving an object that
 * is not queued. */
static bool request_removal(const struct meta_inode *i, struct writeback_below *b)
{
    const bool blocked = i->writeback_flags & MARK_BLOCKED;
    if (i->trashed_ns && !i->writeback_due_ns)
        return false;
    if (!(i->writeback_flags & MARK_CLASHES) && !(blocked && i->nlink))
        b->unrequested[b->unrequested_count++] = i->id;
    b->blocked |= blocked;
    return !blocked;
}

static bool leaves_by_itself(const struct run *u, const struct meta_inode *i)
{
    return i->writeback_due_ns && !(i->writeback_flags & MARK_BLOCKED) && !writeback_has_writers(u, i);
}

/* *ret: the first inode to wait for, or 0. It stops at a stale row. */
static int read_page_below(const struct writeback_item *t, struct text key, bool requests_removal,
                           struct writeback_below *b, uint64_t *ret)
{
    struct scan s;
    struct text row, value;
    const uint32_t mark = texts_mark(t->u);
    uint32_t left = (uint32_t)min(bound(writeback_page), (uint64_t)WRITEBACK_BELOW_MAX);
    int missing = 0, r = writeback_index_scan(&s, t->u, t->inode.attachment, key);
    for (*ret = 0; r == 0 && left && (requests_removal || !*ret) && (r = scan_next(&s, &row, &value)) == 0;) {
        struct meta_inode i = {0};
        memcpy(b->stale, row.p, row.n); /* the next need may move the row */
        r = read_claimant(t, row, &i);
        texts_release(t->u, mark);
        if (r == 0 && i.id == t->inode.id)
            continue;
        left--;
        if (r == 0 && (requests_removal ? request_removal(&i, b) : leaves_by_itself(t->u, &i)))
            *ret = *ret ?: i.id;
        if (r == -ENOENT)
            b->stale_n = row.n;
        if (r == -CV_NOT_PREPARED) {
            missing = r;
            r = 0;
        }
    }
    scan_fini(&s);
    return r < 0 && r != -ENODATA && r != -ENOENT ? r : missing;
}

int writeback_clash_read_below(const struct writeback_item *t, struct text key, bool requests_removal,
                               struct writeback_plan *p)
{
    uint64_t first;
    if (!writeback_has_index(t->u, t->inode.attachment))
        return 0;
    if (registry_find(&t->u->m->counter_rows, t->inode.attachment)->indexed != INDEXED_ALL) {
        p->action = ACTION_INDEX;
        return 1;
    }
    int r = read_page_below(t, key, requests_removal, &p->below, &first);
    if (r < 0 || !(first || p->below.stale_n || p->below.unrequested_count))
        return r;
    p->action = p->below.stale_n ? ACTION_UNINDEX : ACTION_WAIT;
    p->clashes = requests_removal && first;
    r = p->clashes ? read_inode(t->u, first, &p->holder) : 0;
    return r < 0 ? r : 1;
}

void writeback_wake(struct run *u, struct meta_inode *i, uint32_t marks)
{
    writeback_mark(u, i, marks);
    const struct meta_inode before = *i;
    if (!(i->writeback_flags & (MARK_BUSY | MARK_BLOCKED)))
        i->writeback_due_ns = min(i->writeback_due_ns, u->now_ns);
    writeback_account(u, &before, i);
    put_inode_without_notice(u, i);
}
