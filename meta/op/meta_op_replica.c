/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records which replicas of written blocks have failed (meta_replica.h). Clients mark replicas as stale, and workers
 * report their own damage. Neither changes an epoch, so no writer loses its grant, or bytes that it has not committed
 * yet.
 */
#include "base/bound.h"
#include "meta/lease/meta_delegation.h"
#include "meta/meta_replica.h"
#include "meta/op/meta_op.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_step.h"

/* Notifies readers that a file's replicas have changed. While replicas may differ, readers use the first one. If
 * another becomes the first, the content may change too, so the file's version rises and an upload begins anew. */
static void notify_readers(struct run *u, struct meta_inode *i, bool first_has_changed)
{
    i->change += first_has_changed;
    if (first_has_changed)
        put_inode(u, i);
    else
        notice_inode(u, i);
}

/* --- clients ----------------------------------------------------------------------------------------------------- */

struct marking {
    struct run *u;
    const struct msg_replica_stale *msg;
    struct meta_inode inode;
    uint32_t changed, reported;
    bool refused, first_has_changed;
};

static bool has_failed(const struct marking *k, uint64_t worker)
{
    for (uint32_t at = 0; at < k->msg->workers.n; at += 8)
        if (get_le64(k->msg->workers.p + at) == worker)
            return true;
    return false;
}

/*
 * May the caller mark these replicas as stale? A caller with a read-only access key may do so only if a block's
 * replicas may differ. Readers then use only the first replica, so it may mark that one, in order to read from the
 * next.
 */
static bool has_reason(const struct marking *k, const struct meta_extent *row, uint32_t failed)
{
    return !k->u->q->rights.read_only || (k->msg->flags & STALE_READ && extent_is_unsettled(k->u->m, row) &&
                                          failed == 1 && has_failed(k, row->replicas[0]));
}

/* Marks the failed replicas of a row as stale, and returns whether the row has changed. `named` is the message's entry
 * for the row, or NULL. A row with equal replicas that the sender has not written stays as it is. Its bytes were only
 * appended, so a worker notices by itself if it has lost some. */
static bool mark_row(struct marking *k, const struct rec_stale_block *named, struct meta_extent *row)
{
    const struct meta *m = k->u->m;
    const struct meta_extent before = *row;
    /* Trust the other replicas only for a block that the sender has written to them. Otherwise their workers must be
     * up, since a worker that is down may never come back. */
    const bool in_contact = named && !(k->msg->flags & STALE_READ);
    uint32_t failed = 0, left = 0;
    for (uint32_t w = 0; w < before.replica_count; w++) {
        failed += has_failed(k, before.replicas[w]);
        left +=
            !has_failed(k, before.replicas[w]) && (in_contact ? replica_state(m, before.replicas[w]) & META_WORKER_IN
                                                              : replica_counts(m, before.replicas[w]));
    }
    if (named && k->msg->flags & STALE_REBOOTED && named->version != row->version)
        k->refused = true;
    if (!failed || (!named && !row->valid_length))
        return false;
    k->refused |= !left;
    if (k->refused || !has_reason(k, row, failed) || (!named && !extent_is_unsettled(m, row)))
        return false;
    for (uint32_t w = 0; w < before.replica_count; w++)
        if (has_failed(k, before.replicas[w]))
            extent_mark_stale(m, row, before.replicas[w]);
    k->first_has_changed |= extent_is_unsettled(m, &before) && has_failed(k, before.replicas[0]);
    return true;
}

enum mark_pass { MARK_READ, MARK_PUT, MARK_NOTIFY };

static int mark_rows(struct marking *k, enum mark_pass pass)
{
    struct wire_list rest = k->msg->blocks;
    struct rec_stale_block named;
    struct scan s;
    struct text key, value;
    uint8_t first[META_KEY_MAX];
    bool more = wire_list_next(rec_stale_block_desc(), &rest, &named), all = k->msg->flags & STALE_UNSYNCED;
    uint32_t first_n = meta_key_extent(k->inode.id, more && !all ? named.index : 0, first);
    int r = scan_init(&s, k->u, META_TABLE_extent, key_of(first, first_n), 8, all ? TRUNCATE_ROWS_MAX : rest.count + 2,
                      false);
    while (r == 0 && (more || all) && (r = scan_next(&s, &key, &value)) == 0) {
        struct meta_extent row;
        uint32_t index = get_be32(key.p + 8);
        while (more && named.index < index)
            more = wire_list_next(rec_stale_block_desc(), &rest, &named);
        bool is_named = more && named.index == index;
        if ((!is_named && !all) || (r = meta_extent_decode(value, &row)) < 0)
            continue;
        if (pass == MARK_NOTIFY && is_named && k->reported < STALE_ROWS_PER_MESSAGE) {
            k->reported += extent_append(k->u, index, &row, 0) == 0;
        } else if (pass != MARK_NOTIFY && mark_row(k, is_named ? &named : NULL, &row)) {
            k->changed += pass == MARK_READ;
            if (pass == MARK_PUT)
                extent_put(k->u, k->inode.id, index, &row);
        }
        if (is_named)
            more = wire_list_next(rec_stale_block_desc(), &rest, &named);
    }
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

static int may_mark(const struct run *u, const struct meta_inode *i)
{
    for (struct link *l = link_table_find(&u->m->sessions.inodes, i->id); l; l = link_table_next(l))
        if (container_of(l, struct handle, by_inode)->session->link.key == u->q->caller.session)
            return 0;
    return may(&u->q->caller, i, MAY_WRITE) == 0 ? 0 : may(&u->q->caller, i, MAY_READ);
}

static void note_repair_needed(const struct run *u, uint64_t inode)
{
    if (u->m->replicas.noted)
        u->m->replicas.noted(u->m->replicas.arg, inode);
}

int op_replica_stale(struct run *u)
{
    struct marking k = {.u = u, .msg = &u->q->message.replica_stale};
    if (!k.msg->workers.n || k.msg->workers.n % 8 || k.msg->workers.n > 8 * META_WORKERS_MAX)
        return -EINVAL;
    int r = read_target(u, k.msg->inode, &k.inode);
    if (r == 0)
        r = may_mark(u, &k.inode);
    if (r == 0)
        r = mark_rows(&k, MARK_READ);
    if (r < 0 || u->dry)
        return r;
    if (k.changed && !k.refused) {
        r = put_reserve(u, k.changed + 1, (uint64_t)k.changed * EXTENT_BYTES + PUT_INODE_BYTES);
        if (r < 0)
            return r;
        (void)mark_rows(&k, MARK_PUT); /* cannot fail: the first pass has read these rows */
        notify_readers(u, &k.inode, k.first_has_changed);
        put_op(u, REDO_replicas, k.inode.id, k.changed, get_le64(k.msg->workers.p));
        note_repair_needed(u, k.inode.id);
    } else {
        notice_repeated(u); /* wait for readers again, since the first execution may still be waiting */
    }
    (void)mark_rows(&k, MARK_NOTIFY);
    u->q->response.replica_stale =
        (struct msg_replica_stale_response){k.refused, wire_list_of(&u->q->data, k.reported)};
    return 0;
}

/* --- workers ----------------------------------------------------------------------------------------------------- */

static bool another_is_up(const struct meta *m, const struct meta_extent *row, uint64_t worker)
{
    for (uint32_t k = 0; k < row->replica_count; k++)
        if (row->replicas[k] != worker && replica_counts(m, row->replicas[k]))
            return true;
    return false;
}

/* Applies a worker's report about one of its replicas. After a power cut, overwritten bytes may silently be the old
 * ones again. Such a replica becomes stale, as does a missing one, unless no other replica is up. Other damage gives
 * read errors, and only sets EXTENT_SUSPECT: the rest of the replica may be needed to mend the others. */
static int take_report(struct run *u, const struct rec_lost_block *b, bool put)
{
    const struct msg_replica_report *msg = &u->q->message.replica_report;
    struct meta_inode i;
    struct meta_extent row;
    int r = extent_read(u, b->inode, b->index, &row);
    if (r < 0 || !extent_held_by(&row, msg->worker) || row.replica_count == 1 || !row.valid_length)
        return r == -ENOENT ? 0 : r;
    r = read_inode(u, b->inode, &i);
    if (r < 0 || !put || (msg->cause != REPLICA_INTERRUPTED && b->version < row.min_epoch))
        return r == -ENOENT ? 0 : r;
    bool useless = msg->cause == REPLICA_INTERRUPTED ? extent_is_unsettled(u->m, &row)
                                                     : msg->cause == REPLICA_MISSING && !delegation_may_exist(u, &i);
    bool stale = useless && another_is_up(u->m, &row, msg->worker);
    if (!stale && row.flags & EXTENT_SUSPECT)
        return 0;
    r = put_reserve(u, 2, EXTENT_BYTES + PUT_INODE_BYTES);
    if (r < 0)
        return r;
    if (stale) {
        notify_readers(u, &i, extent_is_unsettled(u->m, &row) && row.replicas[0] == msg->worker);
        extent_mark_stale(u->m, &row, msg->worker);
    } else {
        extent_flag(u->m, &row, EXTENT_SUSPECT);
    }
    extent_put(u, i.id, b->index, &row);
    put_op(u, REDO_replicas, i.id, 1, msg->worker);
    note_repair_needed(u, i.id);
    return 0;
}

static int take_reports(struct run *u, bool put)
{
    int missing = 0;
    rec_for_each (lost_block, b, &u->q->message.replica_report.blocks) {
        uint32_t mark = texts_mark(u);
        int r = take_report(u, &b, put);
        texts_release(u, mark);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = r < 0 ? r : missing;
    }
    return missing;
}

/* A reported block may have no row yet, if its file is delegated. Its replicas count as equal then, and the worker's
 * periodic audit finds what it lacks. */
int op_replica_report(struct run *u)
{
    const struct msg_replica_report *msg = &u->q->message.replica_report;
    if (msg->blocks.count > REPLICA_BATCH_MAX || msg->cause < REPLICA_INTERRUPTED || msg->cause > REPLICA_MISSING)
        return -EINVAL;
    int r = take_reports(u, false);
    if (r < 0 || u->dry)
        return r;
    r = put_reserve(u, 2 * msg->blocks.count, (uint64_t)msg->blocks.count * (EXTENT_BYTES + PUT_INODE_BYTES));
    if (r == 0)
        r = put_reserve_ops(u, msg->blocks.count);
    return r < 0 ? r : take_reports(u, true);
}

/* --- after a restore --------------------------------------------------------------------------------------------- */

/*
 * Does a replica that was found after a restore have the content of this version of the block? Not if an earlier
 * restore has discarded that version. It discarded those after lineage.until and before the replica's incarnation.
 */
static bool has_content_of(const struct rec_found_replica *f, uint64_t version)
{
    bool given_up =
        f->lineage.until && version > f->lineage.until && version / INCARNATION_STEP != f->version / INCARNATION_STEP;
    return f->lineage.since && f->lineage.since <= version && version <= f->version && !given_up;
}

/* Adds a replica that was found after a restore to the row, and returns whether the row has changed. Version and epoch
 * stay below those of this incarnation, so the replicas count as possibly different. */
static bool adopt_replica(const struct meta *m, uint64_t worker, const struct rec_found_replica *f,
                          struct meta_extent *row)
{
    const uint64_t base = incarnation_base(m->incarnation);
    const bool named = extent_held_by(row, worker);
    if (f->epoch >= base || !row->valid_length || f->length < row->valid_length)
        return false;
    /* The block has got a new version since the restore, so the replica may lack a write. Keep it as stale, for cv fsck
     * --accept-stale. */
    if (row->version >= base) {
        if (named || workers_have(row->stale, row->stale_count, worker) || !has_content_of(f, row->min_epoch))
            return false;
        extent_add_stale(m, row, worker);
        return true;
    }
    if (!has_content_of(f, row->version) || (named && f->version == row->version && f->epoch <= row->epoch))
        return false;
    if (!named && (row->replica_count == META_REPLICAS_MAX || meta_worker_duty(m, worker) != WORKER_SERVING))
        return false;
    extent_forget_stale(row, worker);
    if (!named)
        row->replicas[row->replica_count++] = worker;
    row->version = f->version;
    row->epoch = max(row->epoch, f->epoch);
    return true;
}

static int take_found(struct run *u, const struct rec_found_replica *f, bool put)
{
    const uint64_t worker = u->q->message.replica_found.worker;
    struct meta_inode i;
    struct meta_extent row;
    int r = extent_read(u, f->inode, f->index, &row);
    if (r < 0 || !adopt_replica(u->m, worker, f, &row))
        return r == -ENOENT ? 0 : r;
    r = read_inode(u, f->inode, &i);
    if (r < 0 || !put)
        return r == -ENOENT ? 0 : r;
    notice_inode(u, &i);
    extent_put(u, i.id, f->index, &row);
    put_op(u, REDO_replicas, i.id, 1, worker);
    note_repair_needed(u, i.id);
    return 0;
}

static int take_all_found(struct run *u, bool put)
{
    int missing = 0;
    rec_for_each (found_replica, f, &u->q->message.replica_found.replicas) {
        texts_release(u, 0);
        int r = take_found(u, &f, put);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = r < 0 ? r : missing;
    }
    return missing;
}

int op_replica_found(struct run *u)
{
    const uint32_t count = u->q->message.replica_found.replicas.count;
    int r = count > REPLICAS_FOUND_MAX ? -EINVAL : take_all_found(u, false);
    if (r < 0 || u->dry)
        return r;
    r = put_reserve(u, count, (uint64_t)count * EXTENT_BYTES);
    if (r == 0)
        r = put_reserve_ops(u, count);
    return r < 0 ? r : take_all_found(u, true);
}

/* --- the blocks that a worker should have ------------------------------------------------------------------------ */

struct listing {
    uint32_t count;
};

static int list_if_held(struct run *u, uint64_t inode, uint32_t index, const struct meta_extent *row, void *arg)
{
    struct listing *l = arg;
    struct meta_inode i;
    if (!row->valid_length || !extent_held_by(row, u->q->message.replica_list.worker))
        return 0;
    int r = read_inode(u, inode, &i);
    if (r < 0 || i.flags & INODE_HAS_INLINE) /* blocks of an inline file do not count */
        return r == -ENOENT ? 0 : r;
    const struct rec_block b = extent_block(u->m, &i, index, row);
    l->count++;
    return rec_block_append(&u->q->data, &b);
}

int op_replica_list(struct run *u)
{
    const struct msg_replica_list *msg = &u->q->message.replica_list;
    struct rec_block_id at = {msg->inode, msg->index};
    struct listing l = {};
    int r = extents_page(u, &at, false, (uint32_t)bound(master_repair_rows), list_if_held, &l);
    u->q->response.replica_list =
        (struct msg_replica_list_response){wire_list_of(&u->q->data, l.count), at.inode, at.index};
    return r;
}
