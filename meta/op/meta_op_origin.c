/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells workers and users which object a file's content comes from (MSG origin and MSG object), and tells a worker
 * which of its blocks are obsolete (MSG blocks_check).
 */
#include "meta/op/meta_op.h"
#include "meta/attachment/meta_freeze.h"
#include "meta/attachment/meta_twins.h"
#include "meta/lease/meta_delegation.h"
#include "meta/step/meta_provisional.h"
#include "meta/meta_replica.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_forget.h"
#include "meta/writeback/task/writeback_rewrite.h"
#include "meta/writeback/writeback.h"
#include "meta/writeback/writeback_item.h"
#include "wire/meta_flags.h"
#include "wire/writeback_conflict.h"
#include "attachment/object_growth.h"

#define CHECK_BLOCKS_MAX 2048u
#define YOUNG_NS         (3600ll * 1000000000)

/*
 * Must a reader that misses the inode's object wait for a step of write-back? 1 or 0. It must not wait for the upload
 * of cv sync retry --overwrite or --conflict last-wins, which reads the whole file and so would wait for itself. Either
 * the conflict has shown that the object is gone, or the upload writes another key. But a store that can rename may
 * still move the object.
 */
static int may_be_moving(struct run *u, const struct meta_inode *i)
{
    struct meta_writeback_row row;
    if (!writeback_is_busy(i))
        return 0;
    const struct registry_row *attachment = registry_find(&u->m->attachments, i->attachment);
    if (!(i->writeback_flags & MARK_OVERWRITE) && !(attachment && attachment->writeback.last_wins))
        return 1;
    int r = writeback_row_read(u, i, &row);
    if (r < 0)
        return r == -CV_BAD_FORMAT ? 1 : r;
    if (row.step != WRITEBACK_UPLOAD || !row.conflict)
        return 1;
    const bool has_new_content = i->flags & INODE_DIRTY && row.saved_stamp != writeback_stamp(i);
    const bool only_writes = row.in_ledger ? row.step_entry && !row.step_moves : has_new_content;
    return !only_writes && !writeback_source_is_gone(CV_SYNC_CONFLICT, row.message);
}

/* Describes the object that an inode's content comes from. The response's strings lie in the request's data. */
static int find_origin(struct run *u, const struct meta_inode *inode, bool with_twins, struct msg_origin_response *a)
{
    struct meta_inode i = *inode;
    struct text at;
    char key[META_ORIGIN_KEY_MAX];
    /* Only a file with an object has an origin, or a directory, which gives its key prefix. */
    if (!S_ISDIR(i.mode) && (!S_ISREG(i.mode) || !i.base_version))
        return -ENODATA;
    const int moving = may_be_moving(u, &i);
    if (moving < 0)
        return moving;
    *a = (struct msg_origin_response){.attachment = i.attachment,
                                      .version = i.base_version,
                                      .base_bytes = i.base_bytes,
                                      .mtime_ns = i.ufs_mtime_ns,
                                      .size = i.ufs_length,
                                      .parent = i.parent,
                                      .moving = moving};
    const struct text version = object_grows(i.ufs_version) ? i.ufs_version : freeze_version_of(u, &i);
    uint32_t etag = i.ufs_etag.n;
    u->q->data.n = 0;
    int r = origin_key(u, &i, key, &at);
    if (r == 0)
        r = buf_append(&u->q->data, i.ufs_etag.p, etag) ?: buf_append(&u->q->data, version.p, version.n);
    if (r == 0)
        r = buf_append(&u->q->data, at.p, at.n);
    bool below = r == 0 && S_ISDIR(i.mode) && i.id != registry_find(&u->m->attachments, i.attachment)->attachment.inode;
    if (below) {
        r = buf_append(&u->q->data, "/", 1);
        at.n++;
    }
    const size_t twins_at = u->q->data.n;
    if (r == 0 && with_twins)
        r = twins_find(u, inode, at, &u->q->data);
    if (r < 0)
        return r;
    if (r > 0)
        a->twins = wire_list_of(&(struct buf){u->q->data.p + twins_at, u->q->data.n - twins_at}, (uint32_t)r);
    a->etag = key_of(u->q->data.p, etag);
    a->object_version = key_of(u->q->data.p + etag, version.n);
    a->key = key_of(u->q->data.p + etag + version.n, at.n);
    return 0;
}

int op_origin(struct run *u)
{
    struct meta_inode i;
    int r = read_inode(u, u->q->message.origin.inode, &i);
    if (r == 0 && !S_ISDIR(i.mode)) { /* count this as a use, since a worker is about to cache the file */
        forget_note_use(u, &i);
        writeback_rewrite_note_fetch(u, &i);
    }
    return r < 0 ? r : find_origin(u, &i, true, &u->q->response.origin);
}

int op_object(struct run *u)
{
    struct meta_inode i;
    struct msg_origin_response o;
    int r = read_inode(u, u->q->message.object.inode, &i);
    if (r == 0)
        r = may(&u->q->caller, &i, MAY_READ);
    const int saved = r ?: writeback_has_obsolete_blocks(u, &i);
    if (saved > 0)
        i.base_version = i.base_version ?: 1; /* the file has an object, although nobody reads from that yet */
    r = saved < 0 ? saved : find_origin(u, &i, false, &o);
    if (r < 0)
        return r;
    uint64_t at = fresh_at(&u->m->listed, S_ISDIR(i.mode) ? i.id : i.parent), as_of = u->q->as_of_ns;
    if (!S_ISDIR(i.mode))
        at = max(at, fresh_at(&u->m->looked_up, i.id));
    u->q->response.object = (struct msg_object_response){
        .attachment = o.attachment,
        .key = o.key,
        .etag = o.etag,
        .size = o.size,
        .mtime_ns = o.mtime_ns,
        .compared_ms = at && as_of ? (as_of - min(at, as_of)) / 1000000 : UINT64_MAX,
        .saved = saved > 0,
    };
    return 0;
}

/* --- obsolete blocks --------------------------------------------------------------------------------------------- */

/* Does a worker's version or epoch (`held`) come from the part of the log that a restore has discarded? It does if it
 * is from before the restore, and newer than the one in our rows (`known`). */
static bool is_discarded(const struct meta *m, uint64_t held, uint64_t known)
{
    return held > known && held < incarnation_base(m->incarnation);
}

/* Does a block that has a row come from the part of the log that a restore has discarded? A revocation or truncation
 * may have raised the row's epoch since the restore. So this also compares the version, which is still that of the last
 * grant. A grant raises both, and therefore waits for the worker's check (grant_unchecked()). */
static bool block_is_discarded(const struct meta *m, const struct rec_held_block *h, const struct meta_extent *row)
{
    return is_discarded(m, h->epoch, row->epoch) ||
           (is_discarded(m, h->epoch, 0) && is_discarded(m, h->version, row->version));
}

/* Does the row name the worker? A stale replica is kept too, because its repair sends only the chunks that differ. */
static bool is_named(const struct meta_extent *row, uint64_t worker)
{
    return extent_held_by(row, worker) || workers_have(row->stale, row->stale_count, worker);
}

/* Has a truncation removed this block's row? The worker may still have the block, since a new leader does not repeat
 * the former one's undelivered orders to drop blocks. */
static bool is_truncated_away(const struct meta *m, const struct rec_held_block *h, const struct meta_inode *i)
{
    return max(h->version, h->epoch) < i->epoch && !is_discarded(m, h->epoch, 0);
}

static int decide_block_verdict(struct run *u, uint64_t worker, const struct buf *unreported,
                                const struct rec_held_block *h, uint8_t *ret)
{
    const struct meta *m = u->m;
    struct meta_inode i;
    struct meta_extent row;
    uint32_t mark = texts_mark(u);
    *ret = BLOCK_KEEP;
    if (h->inode >= max(m->next_id, m->id_limit)) /* an id from undone batches: keep the block */
        return 0;
    int r = read_inode(u, h->inode, &i);
    texts_release(u, mark);
    if (r == -ENOENT && delegation_is_unreported(unreported, h->inode))
        return 0;
    if (r == -ENOENT || (r == 0 && !S_ISREG(i.mode))) {
        *ret = BLOCK_DROP;
        return 0;
    }
    if (r < 0)
        return r;
    const bool may_lack_grants = delegation_may_exist(u, &i) || (m->sessions.replaying && is_newborn(u, &i));
    const bool young = i.ctime_ns + YOUNG_NS > (int64_t)(m->time_ns - m->clock.ahead_ns) || may_lack_grants;
    if (h->epoch && h->version < i.base_version && !is_discarded(m, h->epoch, 0)) {
        *ret = BLOCK_SAVED;
        return 0;
    }
    if (!h->epoch || h->version == i.base_version) {
        const bool is_beginning = h->version < i.base_version && object_grows(i.ufs_version);
        bool wanted = (h->version == i.base_version || is_beginning) && base_length_of(&i, h->index);
        *ret = wanted || (young && !is_discarded(m, h->version, i.base_version)) ? BLOCK_KEEP : BLOCK_DROP;
        return 0;
    }
    /* The leader may not know all grants yet, so keep every block that no restore has discarded. */
    if (may_lack_grants && !is_discarded(m, h->epoch, 0))
        return 0;
    /* A draining worker keeps a moved block, since readers may still come for it. */
    bool drains = meta_worker_duty(m, worker) == WORKER_DRAINING;
    r = i.flags & INODE_HAS_EXTENTS ? extent_read(u, h->inode, h->index, &row) : -ENOENT;
    if (r == -ENOENT)
        *ret = young && !is_truncated_away(m, h, &i) && !is_discarded(m, h->epoch, i.epoch) ? BLOCK_KEEP : BLOCK_DROP;
    else if (r == 0 && block_is_discarded(m, h, &row))
        *ret = BLOCK_GIVEN_UP;
    else if (r == 0)
        *ret = may_lack_grants || h->epoch >= row.epoch || is_named(&row, worker) || drains ? BLOCK_KEEP : BLOCK_DROP;
    return r == -ENOENT ? 0 : r;
}

int op_blocks_check(struct run *u)
{
    const struct msg_blocks_check *msg = &u->q->message.blocks_check;
    struct buf *data = &u->q->data;
    int missing = 0;
    if (msg->blocks.count > CHECK_BLOCKS_MAX)
        return -E2BIG;
    struct buf unreported cleanup(buf_fini) = {};
    if (delegation_unreported_ids(u, &unreported) < 0)
        return -ENOMEM;
    rec_for_each (held_block, h, &msg->blocks) {
        uint8_t verdict;
        int r = decide_block_verdict(u, msg->worker, &unreported, &h, &verdict);
        missing = r == -CV_NOT_PREPARED ? r : missing;
        if (r == 0)
            r = buf_append(data, &verdict, 1);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
    }
    u->q->response.blocks_check.verdicts = key_of(data->p, (uint32_t)data->n);
    return missing;
}
