/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the rows that locate a file's content, builds layouts from them, and truncates files.
 *
 *      inline row          the whole content, up to INLINE_MAX bytes, as long as no block was committed
 *      extent row          a written block: version, epoch, valid length, replicas
 *      neither             bytes [0, base_bytes) are the under file system's, everything else zeros
 *
 * Setting the size ends every grant of the file. Rows after the new end are removed. The row of the new end gets a new
 * epoch, so the old one is refused. That also happens when the file grows, since blocks may be granted and written far
 * beyond the committed size.
 *
 * Every stat(2) needs the allocated bytes, so the inode row keeps the sum over its extent rows. A file that was first
 * written before level 3 has no sum, and reports its size.
 *
 * An order to change blocks may reach its worker at any later time, so it must never cover bytes that were written
 * after the leader decided it:
 * - A truncation covers the epochs up to the file's. The next grant takes a later one.
 * - "Saved, and may be evicted" covers the versions below the new base version. Each later version is higher.
 * - A deletion covers the whole inode. Nobody has it open, and its number is never used again.
 * - The removal of a replica, and a response to blocks_check, name a version and an epoch. The worker does nothing if
 *   either has changed.
 * A new file may use the epoch of its creation for its first grant. So a truncation before that grant covers no epoch,
 * and a saved file gives that epoch up.
 */
#include "meta/lease/meta_pause.h"
#include "meta/lease/meta_overwrite.h"
#include "meta/meta_replica.h"
#include "meta/step/meta_content.h"
#include "meta/step/meta_eviction.h"
#include "meta/step/meta_provisional.h"
#include "meta/writeback/writeback.h"
#include "attachment/attachment_prefetch.h"
#include "wire/meta_flags.h"
#include "wire/written_copy.h"

uint32_t base_length_of(const struct meta_inode *i, uint32_t block)
{
    uint64_t from = (uint64_t)block << block_shift_of(i), most = 1ull << block_shift_of(i);
    return i->base_bytes > from ? (uint32_t)min(i->base_bytes - from, most) : 0;
}

uint64_t content_credit(const struct meta *m, const struct meta_inode *i)
{
    const struct handle *h = i->quota && !i->nlink ? handle_of_unnamed(&m->sessions, i->id) : NULL;
    return h ? h->credit : 0;
}

uint64_t content_space_on_credit(const struct meta *m, const struct meta_inode *i)
{
    const uint64_t credit = content_credit(m, i);
    uint64_t space = UINT64_MAX;
    quota_for_each_up (q, m, i->quota)
        if (q->now.bytes_limit)
            space = min(space, q->now.bytes_limit + credit - min(q->now.bytes_limit + credit, q->now.bytes));
    return space;
}

uint64_t content_size_limit(const struct meta *m, const struct meta_inode *i)
{
    if (content_credit(m, i))
        return quota_size_limit(usage_bytes(i), content_space_on_credit(m, i));
    return i->quota ? quota_size_limit(usage_bytes(i), quota_headroom(m, i->quota).bytes) : 0;
}

/* Returns whether hosts may copy the file's written blocks. A new leader first has to learn of the writers. */
static bool is_finished(const struct run *u, const struct meta_inode *i)
{
    return i->flags & INODE_HAS_EXTENTS && i->size >= WRITTEN_COPY_BYTES_MIN &&
           u->m->level >= META_LEVEL_WRITTEN_COPIES && !handle_writer(&u->m->sessions, i->id, 0) &&
           !notice_inheriting(u);
}

void layout_head(const struct run *u, const struct meta_inode *i, bool writer, struct rec_layout *ret)
{
    *ret = (struct rec_layout){
        .base_version = i->base_version,
        .base_bytes = i->base_bytes,
        .block_shift = (uint8_t)block_shift_of(i),
        .replicas = (uint8_t)replicas_wanted(u->m, i),
        .marks = true,
        .overwrites = i->overwrites + 1,
        .size_limit = content_size_limit(u->m, i),
        .attachment = i->attachment,
    };
    if (read_only(u, i->attachment))
        ret->flags |= LAYOUT_READ_ONLY;
    /* If an upload is running, the writer must request the write lease. That makes it give up any grants that it still
     * has from an earlier open. */
    bool meets_upload =
        (u->q->type == MSG_open || u->q->type == MSG_create) && writeback_is_busy(i) && i->flags & INODE_HAS_EXTENTS;
    if (writer && (meets_upload || handle_shared(&u->m->sessions, i->id, u->q->caller.session) ||
                   notice_inheriting(u) || pause_awaits_truncation(u, i->id)))
        ret->flags |= LAYOUT_SHARED;
    if (i->base_bytes >= PREFETCH_REST_BYTES)
        ret->flags |= attachment_prefetch_flags(u, i->attachment);
    if (writeback_spills(i))
        ret->flags |= LAYOUT_SPILLS;
    if (is_finished(u, i))
        ret->flags |= LAYOUT_FINISHED;
    if (i->flags & INODE_COUNTED)
        ret->flags |= LAYOUT_COUNTED;
}

/* --- allocated bytes --------------------------------------------------------------------------------------------- */

/* Starts to keep the file's allocated bytes as the sum of its extent rows. It does nothing if the file already has such
 * rows, or has content in its store: unwritten blocks of that content have no row, so the sum would miss them. */
void content_count(struct meta_inode *i)
{
    if (i->flags & INODE_HAS_EXTENTS || i->base_bytes)
        return;
    i->flags |= INODE_COUNTED;
    i->allocated = 0;
}

void content_recount(struct meta_inode *i, const struct meta_extent *before, const struct meta_extent *after)
{
    if (i->flags & INODE_COUNTED)
        i->allocated += (uint64_t)(after->valid_length - after->holes) - (before->valid_length - before->holes);
}

/* --- rows -------------------------------------------------------------------------------------------------------- */

int extent_read(struct run *u, uint64_t inode, uint32_t block, struct meta_extent *ret)
{
    uint8_t key[META_KEY_MAX];
    struct text value;
    int r = read_row(u, META_TABLE_extent, key_of(key, meta_key_extent(inode, block, key)), &value);
    return r < 0 ? r : meta_extent_decode(value, ret);
}

void extent_put(struct run *u, uint64_t inode, uint32_t block, const struct meta_extent *e)
{
    uint8_t key[META_KEY_MAX], value[META_EXTENT_MAX];
    struct text row = key_of(value, meta_extent_encode(e, value));
    put_row(u, META_TABLE_extent, key_of(key, meta_key_extent(inode, block, key)), row);
}

int extent_append(struct run *u, uint32_t block, const struct meta_extent *e, uint64_t before)
{
    uint8_t replicas[META_REPLICAS_MAX * 8];
    const struct rec_extent x = {.block = block,
                                 .version = e->version,
                                 .epoch = e->epoch,
                                 .valid_length = e->valid_length,
                                 .replicas = workers_pack(e->replicas, e->replica_count, replicas),
                                 .holes = e->holes,
                                 .before = before,
                                 .min_epoch = e->min_epoch,
                                 .unsettled = extent_is_unsettled(u->m, e)};
    return rec_extent_append(&u->q->data, &x);
}

struct rec_block extent_block(const struct meta *m, const struct meta_inode *i, uint32_t block,
                              const struct meta_extent *e)
{
    return (struct rec_block){.inode = i->id,
                              .index = block,
                              .version = e->version,
                              .epoch = e->epoch,
                              .valid_length = e->valid_length,
                              .base_version = i->base_version,
                              .base_length = base_length_of(i, block),
                              .block_bytes = 1u << block_shift_of(i),
                              .file_bytes = i->size,
                              .attachment = i->attachment,
                              .min_epoch = e->min_epoch,
                              .unsettled = extent_is_unsettled(m, e)};
}

int extents_page(struct run *u, struct rec_block_id *at, bool one_file, uint32_t most,
                 int (*each)(struct run *u, uint64_t inode, uint32_t index, const struct meta_extent *row, void *arg),
                 void *arg)
{
    struct scan s;
    uint8_t first[META_KEY_MAX];
    struct text key, value, from = key_of(first, meta_key_extent(at->inode, at->index, first));
    struct meta_extent row;
    int missing = 0, r = scan_init(&s, u, META_TABLE_extent, from, one_file ? 8 : 0, most + 1, false);
    for (uint32_t seen = 0; r == 0 && (r = scan_next(&s, &key, &value)) == 0; seen++) {
        uint32_t mark = texts_mark(u);
        *at = (struct rec_block_id){get_be64(key.p), get_be32(key.p + 8)};
        if (seen == most || (r = meta_extent_decode(value, &row)) < 0)
            break;
        r = each(u, at->inode, at->index, &row, arg);
        texts_release(u, mark);
        if (r == -CV_NOT_PREPARED) {
            missing = r;
            r = 0;
        }
    }
    scan_fini(&s);
    if (r == -ENODATA)
        *at = (struct rec_block_id){};
    return r < 0 && r != -ENODATA ? r : missing;
}

int inline_read(struct run *u, const struct meta_inode *i, struct text *ret)
{
    uint8_t key[META_KEY_MAX];
    *ret = (struct text){NULL, 0};
    if (!(i->flags & INODE_HAS_INLINE))
        return 0;
    int r = read_row(u, META_TABLE_inline, key_of(key, meta_key_id(META_TABLE_inline, i->id, key)), ret);
    if (r < 0)
        return r == -ENOENT ? -CV_BAD_FORMAT : r;
    if (ret->n == 0 || (uint8_t)ret->p[0] != META_ROW_VERSION)
        return ret->n && (uint8_t)ret->p[0] > META_ROW_VERSION ? -CV_FORMAT_TOO_NEW : -CV_BAD_FORMAT;
    *ret = (struct text){ret->p + 1, ret->n - 1};
    return ret->n > INLINE_MAX ? -CV_BAD_FORMAT : 0;
}

void inline_drop(struct run *u, struct meta_inode *i)
{
    uint8_t key[META_KEY_MAX];
    put_no_row(u, META_TABLE_inline, key_of(key, meta_key_id(META_TABLE_inline, i->id, key)));
    i->flags &= ~(uint32_t)INODE_HAS_INLINE;
}

static int extents_read(struct run *u, uint64_t inode, uint32_t first, uint32_t most, struct rec_layout *ret)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_extent e;
    uint32_t n = 0;
    int r = scan_init(&s, u, META_TABLE_extent, key_of(key, meta_key_extent(inode, first, key)), 8, most + 1, false);
    while (r == 0 && (r = scan_next(&s, &k, &value)) == 0) {
        uint32_t block = get_be32(k.p + 8);
        if (n == most) {
            ret->next_block = block;
            break;
        }
        r = meta_extent_decode(value, &e);
        if (r == 0)
            r = extent_append(u, block, &e, 0);
        n++;
    }
    scan_fini(&s);
    ret->extents = wire_list_of(&u->q->data, n);
    return r == -ENODATA ? 0 : r;
}

int layout_read(struct run *u, const struct meta_inode *i, uint32_t first, uint32_t most, bool writer,
                struct rec_layout *ret)
{
    struct text data;
    layout_head(u, i, writer, ret);
    ret->first_block = first;
    u->q->data.n = 0;
    if (!S_ISREG(i->mode))
        return 0;
    int r = inline_read(u, i, &data);
    /* Inline content has precedence, since blocks that are granted but uncommitted do not count yet. */
    if (r == 0 && data.n)
        r = buf_append(&u->q->data, data.p, data.n);
    if (r < 0)
        return r;
    ret->inline_data = key_of(u->q->data.p, data.n);
    return !data.n && i->flags & INODE_HAS_EXTENTS ? extents_read(u, i->id, first, most, ret) : 0;
}

/* --- truncation -------------------------------------------------------------------------------------------------- */

/* Count the rows after the new end, or with `remove` remove them. */
static int truncate_rows(struct run *u, const struct meta_inode *i, struct truncation *c, bool remove)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    uint32_t shift = block_shift_of(i), n = 0;
    bool inside = c->size & ((1ull << shift) - 1);
    if (c->size >> shift > UINT32_MAX)
        return 0;
    c->boundary = (uint32_t)(c->size >> shift);
    int r = scan_init(&s, u, META_TABLE_extent, key_of(key, meta_key_extent(i->id, c->boundary, key)), 8, 1024, false);
    while (r == 0 && (r = scan_next(&s, &k, &value)) == 0) {
        uint32_t block = get_be32(k.p + 8);
        if (inside && block == c->boundary) {
            if (!remove)
                r = meta_extent_decode(value, &c->extent);
            c->has_boundary = true;
            continue;
        }
        struct meta_extent gone;
        memcpy(key, k.p, k.n);
        if (remove)
            put_no_row(u, META_TABLE_extent, key_of(key, k.n));
        else if ((r = meta_extent_decode(value, &gone)) == 0)
            c->allocated += gone.valid_length - gone.holes;
        if (++n > TRUNCATE_ROWS_MAX)
            r = -EFBIG;
    }
    scan_fini(&s);
    c->rows = n;
    return r == -ENODATA ? 0 : r;
}

int truncation_read(struct run *u, struct meta_inode *i, uint64_t size, struct truncation *ret)
{
    *ret =
        (struct truncation){.size = size, .boundary = (uint32_t)min(size >> block_shift_of(i), (uint64_t)UINT32_MAX)};
    int r = writeback_admit_truncation(u, i, size);
    if (r < 0 || (r = pause_for_truncation(u, i->id)) < 0)
        return r;
    r = read_capability(u, i);
    ret->capability = r == 0;
    if (r < 0 && r != -ENOENT)
        return r;
    r = inline_read(u, i, &ret->inlined);
    return r == 0 && i->flags & INODE_HAS_EXTENTS ? truncate_rows(u, i, ret, false) : r;
}

int truncation_reserve(struct run *u, const struct truncation *c, uint32_t rows, uint64_t bytes)
{
    return put_reserve(u, rows + c->rows + 3,
                       bytes + 32ull * c->rows + EXTENT_BYTES + PUT_NAME_BYTES + INLINE_MAX + 32);
}

static void truncate_inline(struct run *u, struct meta_inode *i, const struct truncation *c)
{
    uint8_t key[META_KEY_MAX], value[INLINE_MAX + 1] = {META_ROW_VERSION};
    if (c->inlined.n <= c->size || !c->inlined.n)
        return;
    if (c->size == 0) {
        inline_drop(u, i);
        return;
    }
    memcpy(value + 1, c->inlined.p, c->size);
    put_row(u, META_TABLE_inline, key_of(key, meta_key_id(META_TABLE_inline, i->id, key)),
            key_of(value, (uint32_t)c->size + 1));
}

/*
 * Does the truncation change only the file's times? Programs truncate an empty lock file at each try, which must not
 * cost an upload. A change from a delegation's log never qualifies, since its mount has already counted a new version.
 */
static bool changes_only_times(const struct run *u, const struct meta_inode *i, const struct truncation *c)
{
    return !c->size && !i->size && !(i->flags & INODE_HAS_EXTENTS) && !u->logged && !c->capability &&
           i->mode == mode_after_write(&u->q->caller, i) && writeback_is_on(u, i->attachment);
}

void truncation_put(struct run *u, struct meta_inode *i, struct truncation *c, uint64_t handle)
{
    uint32_t inside = (uint32_t)(c->size & ((1ull << block_shift_of(i)) - 1));
    const bool same = changes_only_times(u, i, c), shrinks = c->size < i->size;
    const bool had_blocks = i->flags & INODE_HAS_EXTENTS;
    pause_end(u, i->id, PAUSE_TRUNCATE);
    truncate_inline(u, i, c);
    if (had_blocks) {
        i->epoch = next_epoch(u, i);
        int r = c->rows ? truncate_rows(u, i, c, true) : 0;
        assert(r == 0);
        if (c->has_boundary) {
            struct meta_extent before = c->extent;
            c->extent.epoch = i->epoch;
            c->extent.valid_length = min(c->extent.valid_length, inside);
            /* Only the worker knows where the holes are. Keep a lower bound, which the next writer corrects. */
            c->extent.holes -= min(c->extent.holes, before.valid_length - c->extent.valid_length);
            extent_put(u, i->id, c->boundary, &c->extent);
            content_recount(i, &before, &c->extent);
        }
        if (i->flags & INODE_COUNTED)
            i->allocated -= c->allocated;
        if (c->size == 0)
            i->flags &= ~(uint32_t)(INODE_HAS_EXTENTS | INODE_COUNTED);
        handle_end_grants(&u->m->sessions, i->id, 0);
    }
    if (shrinks) {
        i->overwrites++;
        writeback_patched(u, i);
    }
    u->m->now.bytes += c->size - i->size;
    i->size = c->size;
    eviction_resized(u, i);
    i->base_bytes = min(i->base_bytes, c->size);
    if (same) {
        i->mtime_ns = i->ctime_ns = inode_time(u);
        i->flags |= INODE_LOCAL_ATTRS;
    } else {
        content_changed(u, i);
        writeback_written(u, i);
        writeback_unfinalize(u, i, handle, shrinks);
    }
    if (!c->size)
        writeback_truncated(u, i, write_handle(u, handle, i->id));
    writeback_failed(u, i, false); /* clear a failed write, since the caller has defined the content anew */
    if (!handle)
        writeback_finalize(u, i, FINALIZER_PATH, 0);
    if (c->capability)
        put_no_capability(u, i);
    /* Workers get an order to truncate the blocks that were written up to the logged epoch, and that order may arrive
     * after later writes. So log epoch 0 if the next grant can still use the file's current epoch. */
    const bool keeps_epoch = !had_blocks && (u->logged || is_newborn(u, i));
    assert(keeps_epoch || !is_newborn(u, i));
    put_op(u, REDO_truncate, i->id, c->size, keeps_epoch ? 0 : i->epoch);
}

/* --- shared ------------------------------------------------------------------------------------------------------ */

void content_changed(struct run *u, struct meta_inode *i)
{
    i->change++;
    i->mtime_ns = i->ctime_ns = inode_time(u);
    i->mode = mode_after_write(&u->q->caller, i);
    if (i->attachment) {
        i->flags |= INODE_DIRTY;
        attachment_written(u, i->attachment);
    }
}

struct handle *write_handle(const struct run *u, uint64_t handle, uint64_t inode)
{
    struct handle *h = handle ? handle_find(&u->m->sessions, handle) : NULL;
    bool ours = h && h->by_inode.key == inode && h->session->link.key == u->q->caller.session;
    return ours && handle_writes(h) ? h : NULL;
}

int writer_describe(const struct meta *m, const struct handle *h, const struct meta_extent *row, struct buf *out)
{
    struct meta_session_row who;
    const struct session *s = h ? h->session : session_find(&m->sessions, row->writer);
    if (!s || meta_session_decode(key_of(s->row, s->row_n), &who) < 0)
        return buf_printf(out, "a client that has not reached the new leader yet");
    return buf_printf(out, TEXT_FMT " (pid %u) on " TEXT_FMT, TEXT_ARG(who.program), who.pid, TEXT_ARG(who.host));
}

void close_handle(struct run *u, struct handle *h)
{
    struct session_table *t = &u->m->sessions;
    uint64_t inode = h->by_inode.key;
    bool orphan = h->orphan;
    handle_remove(t, h);
    if (orphan && !handle_any(t, inode))
        purge_wanted(u->m, inode);
}

void put_finalized(struct run *u, struct meta_inode *i)
{
    put_inode_without_notice(u, i);
    put_op(u, REDO_writeback, i->id, 0, true);
}
