/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Begins and ends intents: changes of names that go to the store first (task/writeback_first.h). An intent is
 * *withdrawn* if the store refuses the change, or the caller stops retrying. The inode's name has not changed yet, so
 * the planner simply moves the object back to the old key. Only a deleted or overwritten object cannot return. Then the
 * bucket is authoritative, as after a change by another program, and the next listing corrects the names.
 */
#include "meta/writeback/writeback_item.h"

static void put_displaced(struct writeback_item *t)
{
    writeback_displace(t->u, &t->inode, t->u->now_ns);
    t->before = t->inode;
    writeback_item_forget_errors(t);
    writeback_item_hurry(t);
}

void writeback_intent_begin(struct writeback_item *t)
{
    if (t->row.intent == INTENT_MOVE)
        writeback_target_put(t->u, t->inode.attachment, t->row.new_key, t->inode.id);
    attachment_written(t->u, t->inode.attachment);
    put_displaced(t);
}

static void intent_end(struct writeback_item *t)
{
    if (t->row.intent == INTENT_MOVE)
        writeback_target_put(t->u, t->inode.attachment, t->row.new_key, 0);
    t->row.intent = t->row.condition = 0;
    t->row.publishes = t->row.inherits = false;
    t->row.source_key = TEXT("");
}

void writeback_intent_fulfil(struct writeback_item *t)
{
    bool overwritten = t->row.intent == INTENT_YIELD && t->row.partner;
    if (t->row.gone)
        writeback_unclaim(t->u, &t->inode, t->at.key);
    if (t->row.gone || (overwritten && text_equal(t->at.key, t->row.new_key)))
        writeback_forget_object(&t->inode);
    else if (overwritten)
        writeback_item_set_obsolete(t, (struct rec_writeback_object){});
    intent_end(t);
    writeback_item_hurry(t);
}

/*
 * After a move is cancelled, this makes the inode refer to its old object again, if that still exists. The object at
 * the new key is not deleted: it has overwritten the file that had that key (`partner`), or it is a conditional write
 * that others may have read.
 */
static void leave_new_key(struct writeback_item *t, struct meta_inode *partner)
{
    struct meta_inode *i = &t->inode;
    struct rec_writeback_object old = t->row.obsolete_key.n ? writeback_item_obsolete(t) : t->at;
    old.key = t->row.obsolete_key.n ? old.key : t->path;
    if (partner)
        writeback_claim(t->u, partner, t->row.new_key);
    else
        writeback_unclaim(t->u, i, t->row.new_key);
    i->writeback_flags |= i->writeback_flags & MARK_SAME ? 0 : MARK_ATTRIBUTES;
    if (t->row.obsolete_key.n || (!t->row.publishes && i->base_bytes))
        writeback_item_set_object(t, old, 0);
    else
        writeback_forget_object(i);
    writeback_item_set_obsolete(t, (struct rec_writeback_object){});
    t->row.saved_stamp = 0;
    if (!partner)
        return;
    writeback_mark(t->u, partner, S_ISDIR(i->mode) ? MARK_ATTRIBUTES : 0);
    put_inode_without_notice(t->u, partner);
}

/* Returns the inode to its former object. The staging copy for its readers becomes the obsolete object. */
static void leave_staging(struct writeback_item *t)
{
    const struct rec_writeback_object copy = t->at;
    assert(writeback_has_twin(t));
    writeback_item_set_object(t, writeback_item_obsolete(t), t->row.saved_stamp);
    writeback_item_set_obsolete(t, copy);
}

void writeback_intent_withdraw(struct writeback_item *t, struct writeback_item *partner)
{
    struct meta_inode *i = &t->inode;
    const bool commits = t->row.condition && !S_ISDIR(i->mode);
    if (t->row.intent == INTENT_MOVE && (partner || commits) && text_equal(t->at.key, t->row.new_key))
        leave_new_key(t, partner ? &partner->inode : NULL);
    else if (t->row.intent == INTENT_YIELD && writeback_has_twin(t) && t->row.partner &&
             text_equal(t->at.key, writeback_item_staging(t)))
        leave_staging(t);
    else if (t->row.gone && !i->base_bytes) /* the cache has the whole file, so it can be uploaded again */
        i->writeback_flags |= MARK_ATTRIBUTES, t->row.saved_stamp = 0;
    i->writeback_flags |= MARK_DOUBTED;
    intent_end(t);
    put_displaced(t);
}

/* Must the object first be copied to a staging key, for its readers? After a conflict there is nothing to copy. */
bool writeback_intent_needs_staging(struct writeback_item *t)
{
    return writeback_may_be_read(t->u, &t->inode) && !t->row.doomed && !t->row.conflict && !writeback_is_staged(t) &&
           !t->row.obsolete_key.n;
}

bool writeback_intent_is_met(struct writeback_item *t)
{
    const struct meta_writeback_row *row = &t->row;
    /* A file that is being published keeps its earlier upload until the publication is done, since that may still be
     * cancelled. */
    const bool keeps_obsolete = row->intent == INTENT_MOVE && row->publishes;
    if (row->step || (row->obsolete_key.n && !keeps_obsolete && !text_equal(row->obsolete_key, t->wanted)))
        return false;
    if (row->intent == INTENT_MOVE)
        return text_equal(t->at.key, t->wanted);
    if (t->u->now_ns < row->late_until_ns)
        return false;
    return !t->at.key.n || row->gone || writeback_is_staged(t) ||
           (row->intent == INTENT_YIELD && !writeback_intent_needs_staging(t));
}
