/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A large file that grows sends its parts to the bucket before its close.
 *
 * An *early* step is an upload with the stamp 0, which no state of a file has. Its attempts add parts and never complete the upload, so
 * they need no pause of the writers and no hold. Between them, the rules are asked what they would do without the step:
 *
 *      wait for the close       another attempt, if the file has grown enough
 *      upload to the same key   the step gets the file's stamp, and is an ordinary upload from then on. Its worker reads the whole
 *                               file, and keeps only those parts whose MD5 is that of the bytes
 *      anything else            the step is aborted, like any spoiled upload
 *
 * S3 takes an object's metadata with the first request. Only a copy could change it, and a versioned bucket would keep both
 * objects. So the object has the modification time of that moment, and the step is aborted if a program sets an attribute.
 *
 * An attempt that reports no parts asks for no more attempts. Errors are left to the ordinary upload.
 */
#include "base/bound.h"
#include "meta/writeback/task/writeback_task.h"
#include "meta/writeback/writeback_round.h"

#define GATES_MAX 32u /* with so many large uploads, no early one begins: the rules look at a limited number of gates */
#define DISTURBED (MARK_FULL | MARK_SPILLS | MARK_FAILED | MARK_INTENT | MARK_IN_THE_WAY | MARK_CLASHES)

/* Parts belong to their key, so a rename wastes them. */
static bool looks_temporary(struct text name)
{
    static const char *const signs[] = {".tmp", ".temp", ".part", ".incomplete", "._COPYING_"};
    for (size_t n = 0; name.n && n < array_size(signs); n++)
        if (memmem(name.p, name.n, signs[n], strlen(signs[n])))
            return true;
    return !name.n || name.p[0] == '.';
}

static bool is_suited(const struct run *u, const struct meta_inode *i)
{
    return i->writeback_bytes >= bound(writeback_early_bytes) && S_ISREG(i->mode) && i->nlink && !i->base_bytes &&
           !(i->writeback_flags & (DISTURBED | MARK_BLOCKED)) && allows_prefetch(u, i->attachment) &&
           attachment_is_bucket(registry_find(&u->m->attachments, i->attachment)->attachment.uri) &&
           !looks_temporary(i->writeback_name);
}

void writeback_committed(struct run *u, struct meta_inode *i)
{
    if (i->writeback_due_ns <= u->now_ns + WRITEBACK_EARLY_NS || i->writeback_flags & (MARK_BUSY | MARK_ROUND) ||
        !is_suited(u, i) || put_reserve_ops(u, 1) < 0)
        return;
    const struct meta_inode before = *i;
    i->writeback_due_ns = u->now_ns + WRITEBACK_EARLY_NS;
    writeback_account(u, &before, i);
    put_op(u, REDO_writeback, i->id, 0, true);
}

bool writeback_early_is_wasted(const struct writeback_item *t)
{
    return !text_equal(t->row.key, t->wanted) || t->inode.writeback_flags & (DISTURBED | MARK_ATTRIBUTES) ||
           t->below_intent || t->inode.size < t->row.done_bytes;
}

static bool only_grows(const struct writeback_item *t)
{
    return is_suited(t->u, &t->inode) && writeback_waits_for_close(t) && !writeback_is_overdue(t) &&
           !(t->inode.writeback_flags & MARK_URGENT) && !t->below_intent;
}

static bool uploads_to(const struct writeback_plan *p, struct text key)
{
    return p->action == ACTION_BEGIN && p->step == WRITEBACK_UPLOAD && p->unsaved && !p->holder.id &&
           text_equal(p->key, key);
}

/* cp -p, mv and tar keep a file private until they set its attributes, which wastes the parts. Under a umask of 077, the directory is
 * private too. Returns 1 or 0. */
static int awaits_attributes(const struct writeback_item *t)
{
    struct meta_inode parent;
    if (t->inode.mode & (S_IRWXG | S_IRWXO))
        return 0;
    int r = see_inode(t->u, t->inode.parent, &parent);
    return r == -ENOENT ? 1 : r < 0 ? r : (parent.mode & (S_IRWXG | S_IRWXO)) != 0;
}

static int decide_first(struct writeback_item *t, const struct writeback_order *order, struct writeback_plan *p)
{
    struct writeback_place gates[GATES_MAX];
    struct writeback_plan closed;
    const uint32_t marks = t->inode.writeback_flags;
    if (p->action != ACTION_WAIT || !only_grows(t) || t->row.round_stage || t->row.predecessor ||
        writeback_item_is_marker(t, t->wanted))
        return 0;
    int r = awaits_attributes(t);
    if (r != 0)
        return min(r, 0);
    r = writeback_lane_see(t->u, t->inode.attachment, LANE_GATE, (struct writeback_place){0}, GATES_MAX, gates);
    if (r < 0 || r == GATES_MAX)
        return min(r, 0);
    t->inode.writeback_flags = (marks | MARK_URGENT) & ~(uint32_t)MARK_TRUNCATED;
    r = writeback_decide(t, order, &closed);
    t->inode.writeback_flags = marks;
    if (r == 0 && uploads_to(&closed, t->wanted)) {
        *p = closed;
        p->early = true;
    }
    return r;
}

static int decide_next(struct writeback_item *t, const struct writeback_order *order, bool may_send,
                       struct writeback_plan *p)
{
    const uint64_t now = t->u->now_ns;
    t->row.step = 0;
    int r = writeback_decide(t, order, p);
    t->row.step = WRITEBACK_UPLOAD;
    if (r < 0 || (p->action == ACTION_WAIT && writeback_member_stage(t) != t->row.round_stage))
        return r;
    if (uploads_to(p, t->row.key)) {
        p->action = ACTION_REPEAT;
        p->adopts = true;
    } else if (p->action != ACTION_WAIT || p->yields || !only_grows(t)) {
        return writeback_decide(t, order, p);
    } else if (may_send && t->row.parts && t->inode.size >= t->row.done_bytes + bound(writeback_early_bytes)) {
        *p = (struct writeback_plan){ACTION_REPEAT, WRITEBACK_UPLOAD, t->row.key, .early = true};
    } else if ((int64_t)(now - 2 * WRITEBACK_DELAY_NS) < t->inode.ctime_ns) {
        p->due_ns = now + WRITEBACK_EARLY_NS;
    }
    return 0;
}

int writeback_early_decide(struct writeback_item *t, const struct writeback_order *order, bool may_send,
                           struct writeback_plan *ret)
{
    if (writeback_is_early(&t->row) && !t->row.running && !t->row.error && !writeback_early_is_wasted(t))
        return decide_next(t, order, may_send, ret);
    int r = writeback_decide(t, order, ret);
    return r < 0 || t->row.step || !may_send ? r : decide_first(t, order, ret);
}

void writeback_early_adopt(struct writeback_item *t)
{
    struct meta_inode *i = &t->inode;
    assert(writeback_is_early(&t->row) && !t->row.running);
    t->row.stamp = writeback_stamp(i);
    i->writeback_flags &= ~(uint32_t)(MARK_URGENT | MARK_TRUNCATED);
    i->flags |= INODE_LOCAL_ATTRS; /* a listing must not bring the object's earlier time back */
}
