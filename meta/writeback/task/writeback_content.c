/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Describes a queued file's content in the task of the worker that uploads it, and marks that content as clean after
 * the upload.
 *
 * A clean file resembles an imported one. It has no extent rows, and its base_version is above all versions of written
 * blocks. So a worker that meets this base_version knows that its written block is no longer needed, even without a
 * notification.
 */
#include "attachment/early_upload.h"
#include "meta/access/meta_acl.h"
#include "meta/meta_replica.h"
#include "meta/step/meta_content.h"
#include "meta/writeback/task/writeback_task.h"
#include "meta/writeback/writeback_overwrite.h"
#include "meta/writeback/writeback_record.h"
#include "meta/writeback/writeback_xattr.h"

/* A task lists the written blocks up to 8 TiB. All later blocks count as changed. */
#define WRITTEN_BLOCKS_MAX (1u << 17)

/* Call each() for the extent rows. Returns how many there are. */
static int each_extent(struct writeback_item *t, struct buf *out,
                       int (*each)(const struct writeback_item *, uint32_t, const struct meta_extent *, struct buf *))
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_extent e;
    int n = 0;
    if (!(t->inode.flags & INODE_HAS_EXTENTS))
        return 0;
    int r = scan_init(&s, t->u, META_TABLE_extent, key_of(key, meta_key_inode(t->inode.id, key)), 8, TRUNCATE_ROWS_MAX,
                      false);
    for (; r == 0 && (r = scan_next(&s, &k, &value)) == 0; n++) {
        r = meta_extent_decode(value, &e);
        if (r == 0)
            r = each(t, get_be32(k.p + 8), &e, out);
    }
    scan_fini(&s);
    return r == -ENODATA ? n : r;
}

/* --- tasks ------------------------------------------------------------------------------------------------------- */

static int set_written(const struct writeback_item *t, uint32_t block, const struct meta_extent *e, struct buf *bits)
{
    if (block >= WRITTEN_BLOCKS_MAX)
        return 0;
    while (bits->n <= block / 8)
        if (buf_append(bits, "", 1) < 0)
            return -ENOMEM;
    bits->p[block / 8] |= (uint8_t)(1u << block % 8);
    return 0;
}

/* Copies a small file's content into the task. The inline row may be shorter than the file. */
static int read_whole_content(struct writeback_item *t, struct rec_writeback_task *task, char bytes[INLINE_MAX])
{
    struct text inlined;
    int r = inline_read(t->u, &t->inode, &inlined);
    if (r < 0)
        return r;
    memset(bytes, 0, t->inode.size);
    if (inlined.n)
        memcpy(bytes, inlined.p, inlined.n);
    task->data = (struct text){bytes, (uint32_t)task->size};
    task->flags |= WRITEBACK_INLINE;
    return 0;
}

/*
 * A file that stays open keeps its written blocks after an upload. If it has only grown since, its object is still a
 * prefix of the file.
 */
bool writeback_extends_object(const struct writeback_item *t)
{
    return t->row.in_ledger && t->row.saved_version_ns > LEDGER_NEVER_FINALIZED && writeback_upload_is_intact(t) &&
           !t->row.attempts && !(t->inode.ledger_flags & LEDGER_REPLACED) && text_equal(t->at.key, t->row.key) &&
           t->at.size >= WRITEBACK_LARGE_BYTES && t->at.size < t->row.step_size && !t->row.overwrites;
}

static int read_blocks(struct writeback_item *t, struct rec_writeback_task *task, struct buf *written)
{
    const struct meta_inode *i = &t->inode;
    task->block_shift = (uint8_t)block_shift_of(i);
    task->flags |= i->writeback_flags & MARK_HELD ? WRITEBACK_HELD : 0;
    if (writeback_extends_object(t)) {
        task->base = t->at;
        task->base_bytes = t->at.size;
        return 0;
    }
    if (!i->base_bytes || task->flags & WRITEBACK_OVERWRITE)
        return 0;
    int r = each_extent(t, written, set_written);
    task->base = t->at;
    task->base_bytes = min(i->base_bytes, task->size);
    task->base_bytes = min(task->base_bytes, (uint64_t)WRITTEN_BLOCKS_MAX << task->block_shift);
    task->written = key_of(written->p, (uint32_t)written->n);
    return min(r, 0);
}

/*
 * Sets task->previous, the object from which the new one inherits metadata, and task->changed, the attributes that have
 * changed since.
 */
static void read_previous(const struct writeback_item *t, struct rec_writeback_task *task)
{
    bool new_content = task->step == WRITEBACK_UPLOAD && writeback_is_unsaved(t);
    task->previous = t->at;
    task->changed = writeback_changes(&t->inode) | (new_content ? WRITEBACK_SET_TIME : 0);
    const struct meta_inode *i = &t->inode;
    if (S_ISDIR(i->mode) && !(i->entries && i->writeback_flags & MARK_SAME && !text_equal(task->key, t->at.key)))
        task->previous.etag = TEXT(""); /* the directory needs an object now, even if it had none */
}

/* Reads the object that a published file replaces, if this task inherits from it. *ret may borrow from
 * `predecessor`. */
static int read_original(const struct writeback_item *t, const struct rec_writeback_task *task,
                         struct writeback_item *predecessor, struct rec_writeback_object *ret)
{
    if (t->row.intent && t->row.inherits && !writeback_is_staging_key(task->key))
        *ret = task->expect;
    if (!t->row.predecessor || !writeback_step_inherits(&t->inode, task->step, task->key))
        return 0;
    int r = writeback_predecessor_read(t, predecessor);
    *ret = writeback_original_of(r > 0 ? predecessor : t);
    return min(r, 0);
}

/* Lets the task inherit from the object that its file replaces. A gateway's PUT gives all metadata itself, and inherits
 * only the access rights. */
static int read_replaced(struct writeback_item *t, struct rec_writeback_task *task, struct writeback_item *predecessor)
{
    struct rec_writeback_object original = {};
    int r = read_original(t, task, predecessor, &original);
    if (r < 0 || !original.key.n)
        return r;
    task->previous = original;
    task->flags &= ~(uint32_t)WRITEBACK_MAY_MOVE;
    if (task->record.n)
        return 0;
    struct text record = {};
    r = origin_record_read(t->u, &t->inode, &record);
    task->changed = WRITEBACK_SET_ALL | (record.n ? WRITEBACK_REMOVED_XATTR : 0);
    return r;
}

/*
 * Adds the inode's record (wire/objects.h) to the task. A copy that only moves the object or changes its owner keeps
 * what the store has. The task may borrow from `headers`.
 */
static int read_record(struct writeback_item *t, struct rec_writeback_task *task, bool is_outdated, struct buf *headers)
{
    const struct meta_inode *i = &t->inode;
    const bool stepped_aside = (writeback_has_name(i) || i->trashed_ns) && !t->row.publishes;
    const bool is_news =
        writeback_is_unsaved(t) ||
        (writeback_is_staging_key(t->at.key) && (!stepped_aside || i->writeback_flags & MARK_SPILLS)) ||
        i->writeback_flags & MARK_DESCRIBED || t->row.headers;
    const bool applies = S_ISREG(i->mode) && origin_is_bucket(t->u, i->attachment) && !is_outdated;
    int r = is_news && applies ? origin_record_read(t->u, i, &task->record) : 0;
    if (task->record.n) {
        task->changed = writeback_changes(i); /* the content of a PUT sets no modification time */
    } else if (r == 0 && (r = writeback_record_headers_read(t, headers)) == 0 && headers->n) {
        task->record = key_of(headers->p, (uint32_t)headers->n);
        task->changed |= WRITEBACK_SET_TIME;
    }
    return r;
}

int writeback_task_append(struct writeback_item *t, struct rec_writeback_task *task,
                          const struct writeback_version *version, struct buf *list)
{
    const struct meta_inode *i = &t->inode;
    struct buf xattrs cleanup(buf_fini) = {}, written cleanup(buf_fini) = {}, headers cleanup(buf_fini) = {};
    struct writeback_item predecessor;
    char content[INLINE_MAX];
    bool writes = task->step != WRITEBACK_DELETE && !(task->flags & WRITEBACK_CHECK);
    assert(!(task->flags & WRITEBACK_IF_MISSING) || S_ISDIR(i->mode) || writeback_step_restores_twin(t));
    task->mode = acl_narrowed_mode(i);
    task->uid = i->uid;
    task->gid = i->gid;
    task->mtime_ns = (uint64_t)i->mtime_ns;
    task->data = i->target;
    task->size = task->flags & WRITEBACK_CHECK && S_ISREG(i->mode) ? max(i->size, t->at.size) : 0;
    if (task->step == WRITEBACK_UPLOAD && i->writeback_flags & MARK_SPILLS && writeback_is_staging_key(task->key))
        task->flags |= WRITEBACK_SEGMENTS;
    if (task->step != WRITEBACK_DELETE)
        read_previous(t, task);
    task->flags |= version->may_move ? WRITEBACK_MAY_MOVE : 0;
    if (S_ISDIR(i->mode) && writeback_keeps_parents(t->u, i->attachment))
        /* A real directory exists in the store, even if we only created it implicitly. */
        task->expect.etag = task->previous.etag = TEXT("");
    int r = writes ? read_record(t, task, version->is_outdated, &headers) : 0;
    if (r == 0 && writes)
        r = read_replaced(t, task, &predecessor);
    const int left_out = r == 0 && task->step != WRITEBACK_DELETE ? writeback_xattr_task_read(t, task, &xattrs) : r;
    r = min(left_out, 0);
    if (r == 0 && writes && task->step == WRITEBACK_COPY) {
        task->base =
            t->row.source_key.n ? (struct rec_writeback_object){t->row.source_key, t->row.source_etag, i->size} : t->at;
        task->size = task->base.size;
    } else if (r == 0 && writes && version->bytes) {
        task->data = *version->bytes;
        task->size = task->data.n;
        task->flags |= WRITEBACK_INLINE;
    } else if (r == 0 && writes && S_ISREG(i->mode)) {
        task->size =
            task->flags & WRITEBACK_EARLY ? min(i->size, early_upload_end(t->row.done_bytes, false)) : version->size;
        task->flags |= writeback_was_only_appended(t) ? WRITEBACK_ONLY_GREW : 0;
        r = writeback_fits_task(i) ? read_whole_content(t, task, content) : read_blocks(t, task, &written);
    }
    return r < 0 ? r : rec_writeback_task_append(list, task) ?: left_out;
}

/* --- from written to clean --------------------------------------------------------------------------------------- */

/*
 * Returns -EBUSY if a session that has not reported to this leader may write the block. Writes to removed workers are
 * lost in any case.
 */
static int refuse_unreported_writer(const struct writeback_item *t, uint32_t block, const struct meta_extent *e,
                                    struct buf *none)
{
    bool has_worker = !e->replica_count;
    for (uint32_t k = 0; k < e->replica_count; k++)
        has_worker |= meta_worker_duty(t->u->m, e->replicas[k]) != WORKER_REMOVED;
    return has_worker && extent_has_unreported_writer(t->u->m, t->inode.id, e) ? -EBUSY : 0;
}

/* After a failover, a session that has stayed silent has lost its write lease. It can change only the blocks that it
 * was granted, so only those are checked. */
int writeback_content_has_unreported_writer(struct writeback_item *t)
{
    if (!may_be_open_unreported(t->u->m, t->inode.id) || S_ISDIR(t->inode.mode))
        return 0;
    int n = notice_inheriting(t->u) ? 0 : each_extent(t, NULL, refuse_unreported_writer);
    return n == 0 || n == -EBUSY ? 1 : min(n, 0);
}

int writeback_may_be_written(struct writeback_item *t)
{
    return writeback_has_writers(t->u, &t->inode) ? 1 : writeback_content_has_unreported_writer(t);
}

/* Will the file's reads go to its object? Inline content stays where it is, since reading it costs no request. */
static bool gets_base(const struct writeback_item *t)
{
    return t->at.key.n && t->inode.flags & INODE_DIRTY && !(t->inode.flags & INODE_HAS_INLINE);
}

/*
 * Lists the replicas of a block that have the uploaded bytes, and so become ordinary cached data. The leader notifies
 * one worker, which tells the others. If the replicas may differ, none is listed: a replica that is being repaired has
 * the block's version number before it has the bytes.
 */
static int add_saved(const struct writeback_item *t, uint32_t block, const struct meta_extent *e, struct buf *list)
{
    const struct meta_inode clean = {.base_bytes = t->inode.size, .block_shift = t->inode.block_shift};
    const struct meta_request *q = t->u->q;
    bool in_sync = q->type == MSG_writeback_take && extent_held_by(e, q->message.writeback_take.worker);
    bool settled = e->replica_count == 1 || !extent_is_unsettled(t->u->m, e);
    bool same = settled && !e->stale_count && e->valid_length == base_length_of(&clean, block);
    uint8_t holders[8 * META_REPLICAS_MAX];
    const struct rec_saved_block b = {
        .inode = t->inode.id,
        .index = block,
        .version = e->version,
        .epoch = e->epoch,
        .length = same && in_sync ? e->valid_length : 0,
        .base_version = next_epoch(t->u, &t->inode),
        .holders = workers_pack(e->replicas, same ? e->replica_count : 0, holders),
        .held_length = e->valid_length,
    };
    return rec_saved_block_append(list, &b);
}

int writeback_clean_read(struct writeback_item *t, struct buf *list)
{
    return gets_base(t) ? each_extent(t, list, add_saved) : 0;
}

void writeback_clean_put(struct writeback_item *t, struct wire_list blocks)
{
    struct meta_inode *i = &t->inode;
    uint8_t key[META_KEY_MAX];
    assert(!t->at.key.n || writeback_object_holds(t, writeback_stamp(i)));
    if (gets_base(t)) {
        rec_for_each (saved_block, b, &blocks)
            put_no_row(t->u, META_TABLE_extent, key_of(key, meta_key_extent(i->id, b.index, key)));
        i->base_version = next_epoch(t->u, i);
        i->base_bytes = i->size;
        i->ufs_version = TEXT("");
        i->allocated = 0;
        i->flags &= ~(uint32_t)(INODE_HAS_EXTENTS | INODE_COUNTED);
        notice_inode(t->u, i);
        put_op(t->u, REDO_clean, i->id, blocks.count, i->base_version);
    }
    if (t->at.key.n)
        i->flags &= ~(uint32_t)INODE_DIRTY;
}
