/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operations on file content: read a layout, grant blocks to a writer, and commit its writes.
 *
 * A grant gives each block a row with a new version and the file's next epoch, unless the session has that block
 * already. Open handles record a session's grants: all rows from some epoch on are its own, until another session gets
 * a grant of the file or the size is set. So an undone epoch that is given to another session does no harm. Handles may
 * record fewer grants than exist, never more. A session that repeats a request then gets a new epoch, and workers
 * refuse older ones.
 *
 * A block's row also lists its replicas. The leader refuses a commit that does not name the row's version and epoch.
 * That check and the workers' check stop an outdated writer, so the leader need not store who has which grant. A grant
 * ends with its session, or when the file's size is set.
 */
#include "meta/op/meta_op.h"
#include "meta/lease/meta_overwrite.h"
#include "meta/lease/meta_delegation.h"
#include "meta/lease/meta_pause.h"
#include "meta/step/meta_quota.h"
#include "meta/meta_replica.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_provisional.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/writeback.h"
#include "wire/meta_flags.h"

#define GRANT_BLOCKS_MAX 64u

int op_layout(struct run *u)
{
    const struct msg_layout *msg = &u->q->message.layout;
    struct msg_layout_response *a = &u->q->response.layout;
    struct meta_inode i;
    int r = read_target(u, msg->inode, &i);
    if (r == 0)
        r = layout_read(u, &i, msg->first_block, msg->count ? min(msg->count, EXTENTS_PAGE) : EXTENTS_PAGE, true,
                        &a->layout);
    if (r < 0)
        return r;
    attr_fill(u, &a->attr, &i);
    a->lease_ms = u->m->options.lease_ms;
    return 0;
}

/* --- grants ------------------------------------------------------------------------------------------------------ */

struct grant {
    struct run *u;
    struct meta_inode inode;
    struct text inlined;
    struct {
        uint32_t block;
        bool old, ours;  /* old: the block has a row. ours: the session has its grant already */
        uint64_t before; /* the row's previous epoch, if the block is granted anew */
        struct meta_extent row;
    } blocks[GRANT_BLOCKS_MAX + 1];
    uint32_t count, fresh; /* `fresh` counts the blocks whose row changes */
};

static int grant_read_block(struct grant *g, uint32_t block)
{
    uint32_t n = g->count++;
    g->blocks[n].block = block;
    g->blocks[n].ours = false;
    g->blocks[n].before = 0;
    int r = g->inode.flags & INODE_HAS_EXTENTS ? extent_read(g->u, g->inode.id, block, &g->blocks[n].row) : -ENOENT;
    g->blocks[n].old = r == 0;
    return r == -ENOENT ? 0 : r;
}

static int grant_read(struct grant *g, struct run *u, const struct msg_write_grant *msg)
{
    g->u = u;
    g->count = g->fresh = 0;
    g->inlined = (struct text){NULL, 0};
    int r = read_target(u, msg->inode, &g->inode), missing = 0;
    if (r < 0)
        return r;
    if (!S_ISREG(g->inode.mode))
        return S_ISDIR(g->inode.mode) ? -EISDIR : -EINVAL;
    if (!msg->count || msg->count > GRANT_BLOCKS_MAX || (uint64_t)msg->first_block + msg->count > 1ull << 32)
        return -EINVAL;
    if (read_only(u, g->inode.attachment))
        return -CV_READ_ONLY_MOUNT;
    r = inline_read(u, &g->inode, &g->inlined);
    if (r < 0)
        return r;
    if (g->inlined.n && msg->first_block) /* the writer moves inline content into block 0 */
        missing = grant_read_block(g, 0);
    for (uint32_t k = 0; k < msg->count; k++) {
        r = grant_read_block(g, msg->first_block + k);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = r < 0 ? r : missing; /* fetch all missing rows at once */
    }
    return missing;
}

/* Add workers to the row until it has `wanted`, each on another host. */
static void grant_spread(struct grant *g, uint32_t k, uint32_t wanted, uint64_t avoid)
{
    const struct meta_replicas *r = &g->u->m->replicas;
    struct meta_extent *row = &g->blocks[k].row;
    struct meta_spread s = {.inode = g->inode.id,
                            .block = g->blocks[k].block,
                            .count = row->replica_count,
                            .wanted = wanted,
                            .avoid = &avoid,
                            .avoid_count = 1};
    memcpy(s.workers, row->replicas, sizeof(s.workers));
    r->spread(r->arg, &s);
    memcpy(row->replicas, s.workers, sizeof(s.workers));
    row->replica_count = s.count;
}

/* Replaces the worker `avoid` with one on another host, and keeps the block's other workers. Returns whether it has
 * found a replacement. */
static bool grant_replace(struct grant *g, uint32_t k, uint64_t avoid)
{
    struct meta_extent *row = &g->blocks[k].row;
    const struct meta_extent before = *row;
    row->replica_count = 0;
    for (uint32_t w = 0; w < before.replica_count; w++)
        if (before.replicas[w] != avoid)
            row->replicas[row->replica_count++] = before.replicas[w];
    grant_spread(g, k, before.replica_count, avoid);
    if (row->replica_count == before.replica_count)
        return true;
    *row = before;
    return false;
}

/*
 * Returns the worker that a new block should prefer. Scratch space that evicts prefers none, or its whole limit would
 * displace the cache on the writer's host.
 */
static uint64_t grant_near(const struct grant *g, const struct msg_write_grant *msg)
{
    return eviction_limit(g->u->m, g->inode.attachment) ? 0 : msg->near;
}

/* Move an empty block off the worker that the writer avoids, in the decoded row only. Returns whether it moved. */
static bool grant_move(struct grant *g, uint32_t k, const struct msg_write_grant *msg)
{
    struct meta *m = g->u->m;
    struct meta_extent *row = &g->blocks[k].row;
    if (!g->blocks[k].old || g->blocks[k].block != msg->first_block || row->valid_length || g->u->logged || !m->place ||
        !extent_held_by(row, msg->avoid))
        return false;
    if (row->replica_count > 1 && m->replicas.spread)
        return grant_replace(g, k, msg->avoid);
    uint64_t order[META_REPLICAS_MAX + 1];
    uint32_t found =
        m->place(m->place_arg, g->inode.id, msg->first_block, grant_near(g, msg), row->replica_count + 1, order);
    uint32_t n = 0;
    for (uint32_t w = 0; w < found; w++)
        if (order[w] != msg->avoid)
            order[n++] = order[w];
    if (n < row->replica_count)
        return false;
    memcpy(row->replicas, order, row->replica_count * sizeof(order[0]));
    return true;
}

/* Chooses the workers for a new block. */
static void grant_choose(struct grant *g, uint32_t k, const struct msg_write_grant *msg)
{
    struct meta *m = g->u->m;
    struct meta_extent *row = &g->blocks[k].row;
    bool spreads = m->replicas.spread != NULL;
    uint32_t wanted = replicas_written(m, &g->inode);
    row->replica_count = m->place(m->place_arg, g->inode.id, g->blocks[k].block, grant_near(g, msg),
                                  spreads ? 1 : wanted, row->replicas);
    if (!spreads || wanted == 1 || !row->replica_count)
        return;
    const struct meta_extent first = *row;
    row->replica_count = row->replicas[0] != msg->avoid;
    grant_spread(g, k, wanted, msg->avoid);
    if (!row->replica_count)
        *row = first;
}

/* Choose workers for the blocks that have no row yet. This puts nothing. */
static int grant_place(struct grant *g, const struct msg_write_grant *msg)
{
    for (uint32_t k = 0; k < g->count; k++) {
        struct meta_extent *row = &g->blocks[k].row;
        if (g->blocks[k].old)
            continue;
        *row = (struct meta_extent){.valid_length = base_length_of(&g->inode, g->blocks[k].block)};
        if (was_acknowledged(g->u))
            row->replica_count =
                workers_unpack(g->u->logged ? g->u->logged->replicas : g->u->replayed->replicas, row->replicas);
        else if (g->u->m->place)
            grant_choose(g, k, msg);
        assert(row->replica_count <= META_REPLICAS_MAX);
        if (!row->replica_count)
            return -CV_NO_SPACE;
    }
    return 0;
}

static bool grant_unchecked(const struct grant *g)
{
    for (uint32_t k = 0; k < g->count; k++)
        if (g->blocks[k].old && !g->blocks[k].ours && extent_is_unchecked(g->u->m, &g->blocks[k].row))
            return true;
    return false;
}

/*
 * Returns the extent flags that the grant sets. An overwrite sets EXTENT_UNSETTLED, since the replicas may then differ
 * (meta_replica.h).
 */
static uint32_t grant_flags(const struct grant *g, uint32_t k)
{
    const struct msg_write_grant *msg = &g->u->q->message.write_grant;
    return msg->flags & GRANT_OVERWRITE && g->blocks[k].block == msg->first_block ? EXTENT_UNSETTLED : 0;
}

/* Does the writer request a new epoch for this block (GRANT_RENEW)? It has then committed the block's length, so
 * workers may drop the bytes beyond that length. */
static bool grant_renews(const struct grant *g, uint32_t k)
{
    const struct msg_write_grant *msg = &g->u->q->message.write_grant;
    return msg->flags & GRANT_RENEW && g->blocks[k].block == msg->first_block;
}

/* Does the session keep its grant of the block, but begin to overwrite replicas that are known to be equal? Then the
 * row needs EXTENT_UNSETTLED. */
static bool grant_unsettles(const struct grant *g, uint32_t k)
{
    const struct meta_extent *row = &g->blocks[k].row;
    return g->blocks[k].ours && grant_flags(g, k) && row->replica_count > 1 && !(row->flags & EXTENT_UNSETTLED);
}

static void grant_put_row(struct grant *g, uint32_t k)
{
    struct meta_extent *row = &g->blocks[k].row;
    if (!g->blocks[k].old) {
        row->flags = EXTENT_TRACKED;
        row->version = g->inode.epoch;
    }
    extent_flag(g->u->m, row, grant_flags(g, k));
    row->writer = g->u->q->caller.session;
    /* Drop the block's workers from its stale list, since an empty block may have moved to one. */
    for (uint32_t w = 0; w < row->replica_count; w++)
        extent_forget_stale(row, row->replicas[w]);
    if (!g->blocks[k].ours) {
        g->blocks[k].before = g->blocks[k].old ? row->epoch : 0;
        row->version = row->epoch = g->inode.epoch;
        row->min_epoch = row->valid_length ? row->min_epoch : 0;
    }
    extent_put(g->u, g->inode.id, g->blocks[k].block, row);
    extent_note(g->u, &g->inode, row);
}

static void grant_put(struct grant *g)
{
    struct run *u = g->u;
    struct meta_inode *i = &g->inode;
    const bool overwrites = u->q->message.write_grant.flags & GRANT_IN_PLACE;
    if (overwrites)
        i->overwrites++;
    /*
     * Take a new epoch, except for a delegated or provisional change: such a file has had its epoch since its creation.
     */
    if (g->fresh && !was_acknowledged(u) && !u->provisional)
        i->epoch = next_epoch(u, i);
    else if (g->fresh && !u->logged)
        assert(is_newborn(u, i));
    for (uint32_t k = 0; k < g->count; k++)
        if (!g->blocks[k].ours || grant_unsettles(g, k))
            grant_put_row(g, k);
    content_count(i);
    i->flags |= INODE_HAS_EXTENTS | (i->attachment ? INODE_DIRTY : 0);
    if (i->attachment)
        attachment_written(u, i->attachment);
    writeback_written(u, i);
    if (overwrites)
        writeback_patched(u, i);
    writeback_unfinalize(u, i, u->q->message.write_grant.handle, overwrites);
    put_inode(u, i);
    put_op(u, REDO_write_grant, i->id, u->q->message.write_grant.first_block, i->epoch);
    handle_end_grants(&u->m->sessions, i->id, u->q->caller.session);
}

static int grant_fill_response(struct grant *g)
{
    struct msg_write_grant_response *a = &g->u->q->response.write_grant;
    struct buf *data = &g->u->q->data;
    layout_head(g->u, &g->inode, true, &a->layout);
    a->layout.first_block = g->u->q->message.write_grant.first_block;
    data->n = 0;
    int r = 0;
    for (uint32_t k = 0; k < g->count && r == 0; k++)
        r = extent_append(g->u, g->blocks[k].block, &g->blocks[k].row, g->blocks[k].before);
    size_t at = data->n;
    if (r == 0 && g->inlined.n)
        r = buf_append(data, g->inlined.p, g->inlined.n);
    if (r < 0)
        return r;
    a->layout.extents = (struct wire_list){data->p, (uint32_t)at, g->count};
    a->layout.inline_data = key_of(data->p + at, g->inlined.n);
    attr_fill(g->u, &a->attr, &g->inode);
    return 0;
}

/*
 * Lets a grant wait for a running upload of its blocks. It waits for as long as the upload makes progress only if the
 * file has no other writer. Another writer would wait for the write lease all that time, and its deadline is not
 * extended.
 */
static int grant_await_upload(struct grant *g, const struct msg_write_grant *msg)
{
    struct run *u = g->u;
    const struct block_range blocks = {g->blocks[0].block, (uint64_t)msg->first_block + msg->count};
    bool patient = !handle_shared(&u->m->sessions, msg->inode, u->q->caller.session);
    return writeback_admit_blocks(u, &g->inode, blocks, patient);
}

int op_write_grant(struct run *u)
{
    const struct msg_write_grant *msg = &u->q->message.write_grant;
    struct grant g; /* the struct is large, so only the used fields are set */
    int r = grant_read(&g, u, msg);
    if (r < 0)
        return r;
    struct handle *h = write_handle(u, msg->handle, msg->inode);
    /* A delegated or resent change needs no handle: a new leader gets it before the handles. */
    if (!h && !was_acknowledged(u))
        return -EBADF;
    if (h && handle_lacks_write_lease(u, h))
        return -CV_STALE_EPOCH;
    if ((r = quota_check_grant(u, &g.inode, msg)) < 0)
        return r;
    if ((r = grant_await_upload(&g, msg)) < 0)
        return r;
    r = writeback_pushes_back(u, &g.inode);
    if (r < 0 || u->dry)
        return r;
    if (r && delegation_may_refuse(u, &g.inode))
        return -CV_TOO_MUCH_UNSAVED;
    uint64_t from = handle_granted(&u->m->sessions, msg->inode, u->q->caller.session);
    for (uint32_t k = 0; k < g.count; k++) {
        g.blocks[k].ours =
            !grant_move(&g, k, msg) && !grant_renews(&g, k) && g.blocks[k].old && from && g.blocks[k].row.epoch >= from;
        g.fresh += !g.blocks[k].ours || grant_unsettles(&g, k);
    }
    if (g.fresh || msg->flags & GRANT_IN_PLACE) {
        r = grant_unchecked(&g) ? -CV_NO_SPACE : grant_place(&g, msg);
        if (r == 0)
            r = put_reserve(u, g.fresh + 1, PUT_INODE_BYTES + (uint64_t)g.fresh * EXTENT_BYTES);
        if (r < 0)
            return r;
        grant_put(&g);
    }
    if (h) { /* Update the handle even if no row has changed: the end of a copy may have given a row a later epoch. */
        h->granted = from ?: g.inode.epoch;
        h->granted_to = g.inode.epoch;
        h->overwrites |= (msg->flags & GRANT_IN_PLACE) != 0;
    }
    u->result.inode = msg->inode;
    u->result.other = g.inode.epoch;
    return grant_fill_response(&g);
}

/* Respond to a retry with the granted rows, unless one of them has got a later epoch meanwhile. */
int write_grant_again(struct run *u)
{
    const struct msg_write_grant *msg = &u->q->message.write_grant;
    struct grant g; /* the struct is large, so only the used fields are set */
    int r = grant_read(&g, u, msg);
    if (r < 0)
        return r == -ESTALE ? -CV_STALE_EPOCH : r;
    for (uint32_t k = 0; k < g.count; k++)
        if (!g.blocks[k].old || g.blocks[k].row.epoch > u->result.other)
            return -CV_STALE_EPOCH;
    return grant_fill_response(&g);
}

/* --- grants of sessions that ended ------------------------------------------------------------------------------- */

#define FENCE_ROWS 1000u

/* Count the rows of an ended session, or with `put` give them the inode's epoch. */
static int fence_rows(struct run *u, const struct meta_inode *i, bool put, uint32_t *rows)
{
    const struct meta_fence *f = &u->q->fence;
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_extent e;
    *rows = 0;
    int r = scan_init(&s, u, META_TABLE_extent, key_of(key, meta_key_inode(i->id, key)), 8, FENCE_ROWS, false);
    while (r == 0 && *rows < FENCE_ROWS && (r = scan_next(&s, &k, &value)) == 0) {
        uint32_t block = get_be32(k.p + 8);
        r = meta_extent_decode(value, &e);
        if (r < 0 || e.epoch < f->from || e.epoch > f->to)
            continue;
        e.epoch = i->epoch;
        if (put)
            extent_put(u, i->id, block, &e);
        ++*rows;
    }
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

/* Gives the blocks of an ended session a new epoch, so that its late commits are refused. */
int inner_fence(struct run *u)
{
    struct meta_inode i;
    uint32_t rows;
    int r = read_inode(u, u->q->fence.inode, &i);
    if (r == -ENOENT || (r == 0 && !(i.flags & INODE_HAS_EXTENTS)))
        return 0;
    if (r == 0)
        r = fence_rows(u, &i, false, &rows);
    if (r < 0 || u->dry || !rows)
        return r;
    r = put_reserve(u, rows + 1, PUT_INODE_BYTES + (uint64_t)rows * EXTENT_BYTES);
    if (r == 0 && rows == FENCE_ROWS) /* a full page: more rows may follow */
        r = buf_append(&u->m->fences, &u->q->fence, sizeof(u->q->fence));
    if (r < 0)
        return r;
    i.epoch = next_epoch(u, &i);
    r = fence_rows(u, &i, true, &rows);
    assert(r == 0);
    put_inode(u, &i);
    put_op(u, REDO_fence, i.id, rows, i.epoch);
    return 0;
}

/* --- commits ----------------------------------------------------------------------------------------------------- */

/* Check that each committed block has a row, with the version and epoch that it was written under. */
static int lengths_read(struct run *u, const struct meta_inode *i, const struct msg_write_commit *msg)
{
    bool block_0 = false;
    int missing = 0;
    if (msg->lengths.count > COMMIT_LENGTHS_MAX || msg->valid & COMMIT_INLINE)
        return -EINVAL;
    rec_for_each (written_length, w, &msg->lengths) {
        struct meta_extent row;
        block_0 |= w.block == 0;
        if (w.valid_length > 1u << block_shift_of(i))
            return -EINVAL;
        int r = i->flags & INODE_HAS_EXTENTS ? extent_read(u, i->id, w.block, &row) : -ENOENT;
        if (r == -CV_NOT_PREPARED) {
            missing = r;
            continue;
        }
        /* If the block was granted again since this write, the commit is valid only if it just overwrote existing
         * content. */
        bool other = r == 0 && (row.version != w.version || row.epoch != w.epoch);
        if (r == -ENOENT || (other && (w.holes || w.valid_length > row.valid_length)))
            return -CV_STALE_EPOCH;
        if (r < 0)
            return r;
    }
    return missing < 0 ? missing : i->flags & INODE_HAS_INLINE && !block_0 ? -EINVAL : 0;
}

/* Has the file blocks that rule out inline content? The blocks of a file that is still inline do so only while another
 * session may commit them. */
static bool has_blocks(const struct run *u, const struct meta_inode *i)
{
    if (i->base_bytes || !(i->flags & INODE_HAS_EXTENTS))
        return i->base_bytes;
    return !(i->flags & INODE_HAS_INLINE) || handle_others_granted(&u->m->sessions, i->id, u->q->caller.session);
}

static int commit_read(struct run *u, const struct meta_inode *i, const struct msg_write_commit *msg)
{
    uint32_t v = msg->valid;
    if (v & COMMIT_SIZE && msg->size > FILE_BYTES_MAX)
        return -EFBIG;
    if (v & COMMIT_INLINE) {
        if (msg->inline_data.n > INLINE_MAX)
            return -EINVAL;
        if (has_blocks(u, i))
            return -CV_STALE_EPOCH;
    }
    return v & COMMIT_LENGTHS ? lengths_read(u, i, msg) : 0;
}

/*
 * Records what a commit says about a block's replicas. min_epoch is raised only if no other grant came in between.
 * After such a grant, the row may name workers that never got the writer's version.
 */
static void commit_replicas(const struct run *u, const struct rec_written_length *w, struct meta_extent *row)
{
    if (!w->unsettled && !w->min_epoch)
        return;
    extent_flag(u->m, row, w->unsettled ? EXTENT_UNSETTLED : 0);
    if (w->version == row->version)
        row->min_epoch = max(row->min_epoch, min(w->min_epoch, row->version));
}

static void lengths_put(struct run *u, struct meta_inode *i, const struct msg_write_commit *msg)
{
    rec_for_each (written_length, w, &msg->lengths) {
        struct meta_extent row, before;
        /* Read the row again, since a commit may name one block twice. */
        int r = extent_read(u, i->id, w.block, &before);
        assert(r == 0);
        row = before;
        row.valid_length = max(row.valid_length, w.valid_length);
        if (w.holes)
            row.holes = min(w.holes - 1, row.valid_length);
        commit_replicas(u, &w, &row);
        if (row.valid_length == before.valid_length && row.holes == before.holes && row.flags == before.flags &&
            row.min_epoch == before.min_epoch)
            continue;
        extent_put(u, i->id, w.block, &row);
        if (row.flags != before.flags)
            extent_note(u, i, &row);
        content_recount(i, &before, &row);
    }
    if (i->flags & INODE_HAS_INLINE)
        inline_drop(u, i);
}

static void inline_put(struct run *u, struct meta_inode *i, struct text data)
{
    uint8_t key[META_KEY_MAX], value[INLINE_MAX + 1] = {META_ROW_VERSION};
    if (!data.n) {
        if (i->flags & INODE_HAS_INLINE)
            inline_drop(u, i);
        return;
    }
    memcpy(value + 1, data.p, data.n);
    put_row(u, META_TABLE_inline, key_of(key, meta_key_id(META_TABLE_inline, i->id, key)), key_of(value, data.n + 1));
    i->flags |= INODE_HAS_INLINE;
}

/* Sets the file's times from a commit. The ctime is at most a minute behind the leader's clock, even if the writer's
 * clock is. It must advance, because scratch files expire by their ctime. */
static void commit_times(const struct run *u, const struct meta_inode *before, const struct msg_write_commit *msg,
                         struct meta_inode *i)
{
    const int64_t minute_ns = 60ll * 1000000000;
    const struct inode_times t = times_after_commit(times_of(before), msg, inode_time(u));
    i->atime_ns = t.atime_ns;
    i->mtime_ns = t.mtime_ns;
    i->ctime_ns = max(t.ctime_ns, inode_time(u) - minute_ns);
}

/* Finalizes the file if the commit says so. Returns whether *i has changed. */
static bool commit_finalize(struct run *u, struct meta_inode *i, const struct msg_write_commit *msg)
{
    if (msg->finalize == COMMIT_LOST)
        return writeback_lost(u, i, msg->handle);
    if (msg->finalize != COMMIT_FINALIZES)
        return false;
    overwrite_renew(u, i, u->q->caller.session);
    return writeback_finalize(u, i, FINALIZER_HANDLE, msg->handle);
}

static void commit_put(struct run *u, struct meta_inode *i, const struct msg_write_commit *msg, bool capability,
                       bool overwrites)
{
    uint32_t v = msg->valid;
    struct meta_inode before = *i;
    uint64_t size = v & COMMIT_INLINE ? msg->inline_data.n : i->size;
    if (v & COMMIT_SIZE)
        size = max(size, msg->size);
    content_changed(u, i); /* count a change even if the commit carries only a time, since it may follow an overwrite */
    if (v & COMMIT_LENGTHS)
        lengths_put(u, i, msg);
    if (v & COMMIT_INLINE)
        inline_put(u, i, msg->inline_data);
    if (v & COMMIT_MTIME)
        commit_times(u, &before, msg, i);
    if (capability)
        put_no_capability(u, i);
    u->m->now.bytes += size - i->size;
    i->size = size;
    eviction_resized(u, i);
    writeback_written(u, i);
    writeback_committed(u, i, msg->preallocated);
    writeback_unfinalize(u, i, msg->handle, overwrites);
    if (msg->failure)
        writeback_failed(u, i, msg->failure == COMMIT_FAILED);
    commit_finalize(u, i, msg);
    put_inode(u, i);
    put_op(u, REDO_write_commit, i->id, size, v);
}

int op_write_commit(struct run *u)
{
    const struct msg_write_commit *msg = &u->q->message.write_commit;
    struct msg_write_commit_response *a = &u->q->response.write_commit;
    const uint32_t all = COMMIT_SIZE | COMMIT_MTIME | COMMIT_LENGTHS | COMMIT_INLINE;
    struct meta_inode i;
    if (msg->valid & ~(all | COMMIT_CLOSE))
        return -EINVAL;
    int r = read_target(u, msg->inode, &i);
    if (r < 0)
        return r;
    struct handle *h = write_handle(u, msg->handle, i.id);
    if (!h && (msg->valid != COMMIT_CLOSE || msg->finalize) && !was_acknowledged(u))
        return -EBADF;
    if (msg->valid & all && h && handle_lacks_write_lease(u, h))
        return -CV_STALE_EPOCH;
    if (msg->valid & all && read_only(u, i.attachment))
        return -CV_READ_ONLY_MOUNT;
    struct text inlined = {};
    r = commit_read(u, &i, msg);
    if (r == 0 && msg->valid & COMMIT_INLINE)
        r = inline_read(u, &i, &inlined);
    if (r == 0)
        r = writeback_admit_commit(u, &i, msg);
    if (r < 0)
        return r;
    const bool overwrites = msg->valid & COMMIT_INLINE && overwrite_by_inline(&i, inlined, msg->inline_data);
    int capability = msg->valid & all ? read_capability(u, &i) : -ENOENT;
    if (capability < 0 && capability != -ENOENT)
        return capability;
    if (u->dry)
        return 0;
    if (msg->valid & all) {
        r = put_reserve(u, msg->lengths.count + 3,
                        PUT_INODE_BYTES + PUT_NAME_BYTES + INLINE_MAX + 32 +
                            (uint64_t)msg->lengths.count * EXTENT_BYTES);
        if (r < 0)
            return r;
        if (overwrites)
            i.overwrites++;
        commit_put(u, &i, msg, capability == 0, overwrites);
    } else if (i.writeback_due_ns && (r = put_reserve(u, 1, PUT_INODE_BYTES)) < 0) {
        return r;
    } else if (commit_finalize(u, &i, msg)) {
        put_finalized(u, &i);
    }
    if (h && msg->valid & COMMIT_CLOSE)
        close_handle(u, h);
    u->result.inode = i.id;
    a->size_limit = content_size_limit(u->m, &i);
    attr_fill(u, &a->attr, &i);
    a->lease_ms = u->m->options.lease_ms;
    return 0;
}

/* A retry closes the handle too. An earlier leader may have executed the commit, while this leader still has the
 * handle. */
void write_commit_again(struct run *u)
{
    const struct msg_write_commit *msg = &u->q->message.write_commit;
    struct handle *h = write_handle(u, msg->handle, msg->inode);
    if (!u->dry && h && msg->valid & COMMIT_CLOSE)
        close_handle(u, h);
}
