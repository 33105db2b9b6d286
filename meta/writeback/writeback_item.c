/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes an *item* of the upload queue: an inode with its writeback row, the key of its object, and the key
 * that the object should have. */
#include "meta/lease/meta_catalog.h"
#include "meta/writeback/writeback_item.h"

#include <inttypes.h>
#include <stdio.h>

#define RENEWAL_NS (3000 * WRITEBACK_MS) /* a running worker renews its lease within this time */
#define ITEM_ROWS  32u

/* --- keys -------------------------------------------------------------------------------------------------------- */

static int read_row_bytes(struct run *u, const struct meta_inode *i, struct text *ret)
{
    int r = writeback_value_read(u, i->attachment, KEYSPACE_ITEM, (struct writeback_place){0, i->id}, ret);
    return r == -ENOENT || (r == 0 && ret->n > META_WRITEBACK_MAX) ? -CV_BAD_FORMAT : r;
}

int writeback_row_read(struct run *u, const struct meta_inode *i, struct meta_writeback_row *ret)
{
    struct text value;
    int r = read_row_bytes(u, i, &value);
    return r < 0 ? r : meta_writeback_decode(value, ret);
}

int writeback_restamp_read(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row;
    int r = i->writeback_due_ns ? writeback_row_read(u, i, &row) : 0;
    return r == -CV_BAD_FORMAT ? 0 : r; /* cv fsck reports a damaged row. The file's blocks can still be repaired. */
}

void writeback_restamp(struct run *u, const struct meta_inode *before, const struct meta_inode *after)
{
    struct meta_writeback_row row;
    uint64_t was = writeback_stamp(before);
    if (!after->writeback_due_ns || writeback_row_read(u, after, &row) < 0 ||
        (row.stamp != was && row.saved_stamp != was))
        return;
    row.stamp = row.stamp == was ? writeback_stamp(after) : row.stamp;
    row.saved_stamp = row.saved_stamp == was ? writeback_stamp(after) : row.saved_stamp;
    writeback_row_put(u, after, &row);
}

static void note_queued_above(struct writeback_item *t, const struct meta_inode *dir)
{
    const bool has_new_rights = writeback_has_new_rights(t->u, dir);
    t->below_queued = true;
    t->below_spreading |= (dir->writeback_flags & MARK_SPREADING) != 0;
    t->below_new_rights |= has_new_rights;
    if (!t->guard && writeback_is_private(dir) && (has_new_rights || dir->writeback_moved_ns || !dir->ufs_at.n))
        t->guard = dir->id;
}

/* Builds the key of the item's path from the inode upwards. A directory above it that intends to move counts as
 * moved. */
int writeback_item_path(struct writeback_item *t, int (*amend)(struct run *, struct meta_inode *),
                        char bytes[META_UFS_AT_MAX], struct text *ret)
{
    struct meta_inode n = t->inode;
    struct meta_writeback_row above = {};
    uint32_t end = META_UFS_AT_MAX - 1, at = end, mark = texts_mark(t->u);
    *ret = (struct text){};
    for (bool slash = false; n.id != t->attachment->attachment.inode; slash = true) {
        int r = amend ? amend(t->u, &n) : 0;
        if (r < 0)
            return r;
        struct text name = above.intent == INTENT_MOVE ? above.new_key : writeback_name_of(&n);
        name.n = text_equal(name, TEXT("/")) ? 0 : name.n;
        if (at < name.n + slash)
            return 0;
        if (slash)
            bytes[--at] = '/';
        at -= name.n;
        if (name.n)
            memcpy(bytes + at, name.p, name.n);
        texts_release(t->u, mark);
        if (above.intent == INTENT_MOVE)
            break;
        r = read_inode(t->u, n.parent, &n);
        if (r == 0 && n.writeback_flags & MARK_INTENT)
            r = writeback_row_read(t->u, &n, &above);
        if (r < 0)
            return r == -ENOENT ? -CV_BAD_FORMAT : r;
        t->below_intent = above.intent;
        t->below_exclusive = above.intent == INTENT_MOVE && above.condition;
        if (n.writeback_due_ns)
            note_queued_above(t, &n);
    }
    *ret = (struct text){bytes + at, end - at};
    return 0;
}

struct text writeback_item_staging(struct writeback_item *t)
{
    snprintf(t->staging, sizeof(t->staging), WRITEBACK_STAGING "%" PRIx64 "-%" PRIu64,
             t->attachment->attachment.created_ns, t->inode.id);
    return text_of(t->staging);
}

/* --- an item ----------------------------------------------------------------------------------------------------- */

static int read_item_row(struct writeback_item *t)
{
    struct text value;
    int r = read_row_bytes(t->u, &t->inode, &value);
    if (r < 0)
        return r;
    memcpy(t->row_bytes, value.p, value.n);
    return meta_writeback_decode(key_of(t->row_bytes, value.n), &t->row);
}

static int read_item(struct writeback_item *t, struct run *u, uint64_t inode, bool queued_only)
{
    t->u = u;
    t->wanted = t->path = (struct text){};
    t->row = (struct meta_writeback_row){};
    t->below_intent = t->below_exclusive = t->below_queued = t->below_spreading = t->below_new_rights = false;
    t->guard = 0;
    t->at = (struct rec_writeback_object){};
    int r = read_inode(u, inode, &t->inode);
    if (r < 0)
        return r;
    t->attachment = registry_find(&u->m->attachments, t->inode.attachment);
    if ((queued_only && !t->inode.writeback_due_ns) || !t->attachment || !t->attachment->now)
        return -ENOENT;
    t->before = t->inode;
    r = t->inode.writeback_due_ns ? read_item_row(t) : 0;
    if (r == 0)
        r = origin_pin(u, &t->inode, t->at_bytes);
    if (r < 0)
        return r == -ENAMETOOLONG ? 0 : r;
    t->at = writeback_object_of(&t->inode);
    r = t->inode.nlink && !(t->inode.flags & INODE_STAGED) ? writeback_item_path(t, NULL, t->path_bytes, &t->path) : 0;
    t->wanted = t->row.intent ? t->row.new_key : t->path;
    return r;
}

int writeback_item_read(struct writeback_item *t, struct run *u, uint64_t inode)
{
    return read_item(t, u, inode, true);
}

int writeback_item_read_any(struct writeback_item *t, struct run *u, uint64_t inode)
{
    return read_item(t, u, inode, false);
}

int writeback_item_reserve_bytes(struct run *u, uint32_t rows, uint64_t bytes)
{
    return put_reserve(u, ITEM_ROWS + rows,
                       2 * (PUT_INODE_BYTES + META_WRITEBACK_MAX) + ITEM_ROWS * (META_KEY_MAX + META_COUNTERS_MAX) +
                           bytes);
}

int writeback_item_reserve(struct run *u, uint32_t rows)
{
    return writeback_item_reserve_bytes(u, rows, 16ull * rows);
}

void writeback_item_put(struct writeback_item *t, uint64_t due_ns, bool news)
{
    struct meta_inode *i = &t->inode;
    i->writeback_due_ns = due_ns;
    i->writeback_flags &= ~(uint32_t)(MARK_BUSY | MARK_BLOCKED | MARK_INTENT | (t->row.step ? 0 : MARK_HELD));
    if (due_ns) {
        i->writeback_flags |=
            (t->row.step ? MARK_BUSY : 0) | (t->row.error ? MARK_BLOCKED : 0) | (t->row.intent ? MARK_INTENT : 0);
    } else {
        i->writeback_since_ns = i->writeback_moved_ns = i->writeback_bytes = i->writeback_flags = 0;
        i->writeback_name = (struct text){};
        i->finalized_ns = i->changed_ns = i->ledger_flags = 0;
    }
    writeback_account(t->u, &t->before, i);
    if (due_ns)
        writeback_row_put(t->u, i, &t->row);
    t->before = *i;
    put_inode_without_notice(t->u, i);
    put_op(t->u, REDO_writeback, i->id, t->row.step, news);
}

/* With --rw, this returns an even number of nanoseconds. The children of a renamed directory are due at odd times, so
 * an upload that a close waits for goes before them. */
uint64_t writeback_item_front(const struct writeback_item *t)
{
    const uint64_t hint_ns = registry_find(&t->u->m->counter_rows, t->inode.attachment)->hint_ns;
    return max(is_cached(t->u, t->inode.attachment) ? hint_ns & ~1ull : hint_ns, (uint64_t)1);
}

void writeback_item_hurry(struct writeback_item *t)
{
    t->row.error = 0;
    writeback_item_put(
        t, t->row.running ? t->inode.writeback_due_ns : max(writeback_item_front(t), t->row.fence_until_ns), true);
}

uint64_t writeback_silence_ns(const struct writeback_item *t)
{
    const uint64_t renewed_ns = t->inode.writeback_due_ns - writeback_fence_ns(t);
    return t->row.step && t->row.running ? t->u->now_ns - min(t->u->now_ns, renewed_ns) : 0;
}

bool writeback_is_fenced(const struct writeback_item *t)
{
    const uint64_t now = t->u->now_ns;
    const bool silent = now < t->inode.writeback_due_ns && writeback_silence_ns(t) > RENEWAL_NS;
    return silent || (t->row.step && now < t->row.fence_until_ns) || now < t->row.late_until_ns;
}

bool writeback_is_overdue(const struct writeback_item *t)
{
    const struct meta_inode *i = &t->inode;
    return i->writeback_since_ns <= writeback_counters(t->u, i->attachment).save_open_ns ||
           t->u->now_ns >= i->writeback_since_ns + t->attachment->writeback.max_dirty_age_ms * WRITEBACK_MS;
}

void writeback_item_forget_errors(struct writeback_item *t)
{
    t->row.attempts = t->row.error = 0;
    t->row.message = (struct text){};
    t->row.conflict = false;
}

struct rec_writeback_object writeback_item_obsolete(const struct writeback_item *t)
{
    return (struct rec_writeback_object){t->row.obsolete_key, t->row.obsolete_etag, t->row.obsolete_size,
                                         t->row.obsolete_mtime_ns};
}

struct rec_writeback_object writeback_item_object_at(const struct writeback_item *t, struct text key)
{
    if (text_equal(key, t->row.obsolete_key))
        return writeback_item_obsolete(t);
    return text_equal(key, t->at.key) ? t->at : (struct rec_writeback_object){};
}

void writeback_item_set_obsolete(struct writeback_item *t, struct rec_writeback_object o)
{
    t->inode.writeback_flags &= ~(uint32_t)MARK_TWIN;
    /* The inode was to inherit headers from the obsolete object that this call replaces. */
    if (t->row.predecessor == t->inode.id)
        t->row.predecessor = 0;
    t->row.obsolete_key = o.key;
    t->row.obsolete_etag = o.etag;
    t->row.obsolete_size = o.size;
    t->row.obsolete_mtime_ns = o.mtime_ns;
}

void writeback_item_set_object(struct writeback_item *t, struct rec_writeback_object o, uint64_t stamp)
{
    t->row.saved_stamp = stamp;
    t->inode.writeback_flags &= ~(uint32_t)MARK_TWIN;
    t->new_at[0] = '/';
    memcpy(t->new_at + 1, o.key.p, o.key.n);
    t->inode.ufs_at = (struct text){t->new_at, o.key.n + 1};
    t->inode.ufs_etag = o.etag;
    t->inode.ufs_length = o.size;
    t->inode.ufs_mtime_ns = o.mtime_ns;
    t->at = o;
}

bool writeback_step_keeps_content(const struct writeback_item *t)
{
    if (t->row.step == WRITEBACK_COPY)
        return t->at.key.n && !t->row.source_key.n;
    return t->row.step == WRITEBACK_UPLOAD && !writeback_is_early(&t->row) && writeback_object_holds(t, t->row.stamp);
}

/* The mark of a file that has spilled is no evidence: leaders of 0.7 and earlier have set it whatever the content. */
bool writeback_has_twin(const struct writeback_item *t)
{
    return (t->inode.writeback_flags & (MARK_TWIN | MARK_SPILLS)) == MARK_TWIN;
}

bool writeback_step_restores_twin(const struct writeback_item *t)
{
    return writeback_has_twin(t) && t->inode.writeback_flags & MARK_SAME && writeback_step_keeps_content(t) &&
           text_equal(t->row.key, t->row.obsolete_key);
}

/* Keeps a row in KEYSPACE_BLOCKER for a large upload, as long as the upload's step lasts. */
void writeback_item_put_blocker(struct writeback_item *t)
{
    const struct writeback_place p = {t->row.blocker_ns, t->inode.id};
    if (t->row.blocker_ns && t->row.step)
        writeback_number_put(t->u, t->inode.attachment, KEYSPACE_BLOCKER, p, t->row.attempts);
    else if (t->row.blocker_ns)
        writeback_keyspace_remove(t->u, t->inode.attachment, KEYSPACE_BLOCKER, p);
}

/* May the file be open without the leader knowing it? A new leader waits for the clients' reports. If a client has
 * died, that wait lasts until its session ends. */
bool writeback_handles_unknown(const struct writeback_item *t)
{
    return !S_ISDIR(t->inode.mode) && may_be_open_unreported(t->u->m, t->inode.id);
}

/* Can somebody still read the object of this inode without a name? */
bool writeback_is_read(const struct run *u, const struct meta_inode *i)
{
    return i->base_bytes && (i->trashed_ns || writeback_is_draft(u, i) || handle_any(&u->m->sessions, i->id) ||
                             catalog_recall_failed(u, i));
}

bool writeback_may_be_read(const struct run *u, const struct meta_inode *i)
{
    return writeback_is_read(u, i) || (i->base_bytes && may_be_open_unreported(u->m, i->id));
}

bool writeback_is_staged(struct writeback_item *t)
{
    return text_equal(t->at.key, writeback_item_staging(t));
}

bool writeback_may_stage(struct writeback_item *t)
{
    return !t->row.intent && (!t->row.obsolete_key.n || writeback_is_staged(t));
}
