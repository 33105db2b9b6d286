/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies one block from another volume into a store. A copy stores its bytes like fetched ones (a fill). For a written
 * block, it commits all chunks in one batch at its end, so the block appears whole or not at all.
 */
#include "worker/block/store/block_copy.h"

#include "worker/block/read/block_fill.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_space.h"
#include "worker/block/write/block_change.h"
#include "worker/block/write/block_sync.h"

struct block_copy {
    struct block_store *s;
    struct block_copy_plan plan;
    struct block_fill *fill; /* NULL: the copy is bundled, or has no chunks */
    uint8_t *small;          /* the bytes of a bundled copy */
    uint32_t small_bytes;    /* the bytes of `small` that have arrived */
};

/* ---- the source ---- */

/* Describe the block's state as a plan for a copy. Lock held. */
static struct block_copy_plan plan_of(const struct block *b)
{
    uint64_t chunks = b->present & ~b->damaged & bits_run(0, block_chunk_count(b->length));
    uint8_t shift = block_bundled(b) ? b->shift : b->packed ? 0 : b->file->shift;
    return (struct block_copy_plan){
        .grant = {.key = {.inode = b->inode, .index = b->index, .version = b->version},
                  .epoch = b->epoch,
                  .place = {.block_bytes = shift ? 1u << shift : BLOCK_BYTES_MAX,
                            .length = b->length,
                            .file_bytes = b->packed ? b->length : UINT64_MAX,
                            .attachment = b->attachment},
                  .base_version = b->base_version,
                  .base_length = b->base_length},
        .chunks = chunks,
        .written = block_dirty(b) ? b->written & chunks : 0,
        .pinned = b->pinned,
        .bundled = block_bundled(b),
    };
}

int block_copy_describe(struct block_store *s, uint64_t inode, uint32_t index, struct block_copy_plan *ret)
{
    struct block *b;
    int r = block_take(s, inode, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (b->lost || b->damaged & b->written || block_stretches_any(&b->torn))
        r = -CV_DATA_DAMAGED;
    else if (b->filling || b->writers)
        r = -CV_BUSY;
    else if (!b->exists || !b->file || (!b->present && !block_dirty(b)))
        r = -ENODATA;
    else
        *ret = plan_of(b);
    pthread_mutex_unlock(&s->lock);
    block_give_back(s, b);
    return r;
}

static uint32_t chunk_length(const struct block_copy_plan *plan, uint32_t chunk)
{
    return min(plan->grant.place.length - chunk * BLOCK_CHUNK_BYTES, BLOCK_CHUNK_BYTES);
}

int block_copy_read(struct block_store *s, const struct block_copy_plan *plan, uint32_t chunk, void *p)
{
    assert(plan->chunks >> chunk & 1);
    uint32_t n = chunk_length(plan, chunk);
    int r = block_read_with(s, &plan->grant.key, chunk * BLOCK_CHUNK_BYTES, p, n, BLOCK_READ_UNCOUNTED);
    /* A short read means that the block was truncated after the plan. */
    return r < 0 || (uint32_t)r == n ? r : -ENODATA;
}

bool block_copy_plans_equal(const struct block_copy_plan *a, const struct block_copy_plan *b)
{
    const struct block_grant *g = &a->grant, *h = &b->grant;
    return g->key.version == h->key.version && g->epoch == h->epoch && g->place.length == h->place.length &&
           g->base_version == h->base_version && g->base_length == h->base_length && a->written == b->written &&
           a->pinned == b->pinned;
}

/* ---- the source of another worker's copy ---- */

/* Returns whether the grant leaves the content of a bundled block as it is. Lock held. */
static bool only_renews(const struct block *b, const struct block_renewal *n)
{
    const struct block_grant *g = &n->grant;
    return block_bundled(b) && !b->lost && !b->filling && !b->writers && b->version >= n->min_version &&
           b->version <= g->key.version && b->epoch <= g->epoch && b->length == g->place.length &&
           b->base_version == g->base_version;
}

/* Take the exclusive lock of a bundled block for a new epoch, or return NULL. Waiting could deadlock, since this thread
 * has locked other blocks. */
static struct block *claim_renewable(struct block_store *s, const struct block_renewal *n)
{
    struct block *b;
    if (!block_grant_ok(&n->grant) || block_hold(s, n->grant.key.inode, n->grant.key.index, &b) < 0)
        return NULL;
    pthread_mutex_lock(&s->lock);
    bool claimed = only_renews(b, n) && block_try_claim(s, b);
    if (!claimed)
        block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return claimed ? b : NULL;
}

/* Sync the block's bytes, and write its row with the new epoch, without a sync of the index. The caller has claimed
 * b. */
static int put_renewed(struct block_store *s, struct block *b, const struct block_grant *g)
{
    const struct block after = {
        .inode = b->inode, .version = g->key.version, .base_version = b->base_version, .epoch = g->epoch};
    int r = block_file_use(s, b->file);
    if (r < 0)
        return r;
    r = block_file_sync_changes(s, b->file);
    block_file_unuse(s, b->file);
    return r < 0 ? r : block_edit_row(s, &after, false);
}

/* The blocks stay claimed until the sync, so nobody relies on an epoch that a power cut could take back. */
void block_copy_renew(struct block_store *s, struct block_renewal *files, unsigned count)
{
    struct block *blocks[BLOCK_WHOLES_MAX];
    bool any = false;
    assert(count <= BLOCK_WHOLES_MAX);
    for (unsigned i = 0; i < count; i++) {
        blocks[i] = claim_renewable(s, &files[i]);
        files[i].done = blocks[i] && put_renewed(s, blocks[i], &files[i].grant) == 0;
        any |= files[i].done;
    }
    bool synced = any && block_store_sync_index(s) == 0;
    for (unsigned i = 0; i < count; i++) {
        files[i].done &= synced;
        if (files[i].done) {
            pthread_mutex_lock(&s->lock);
            blocks[i]->version = files[i].grant.key.version;
            blocks[i]->epoch = files[i].grant.epoch;
            pthread_mutex_unlock(&s->lock);
        }
        if (blocks[i])
            block_give_back(s, blocks[i]);
    }
}

/* ---- beginning ---- */

static bool plan_ok(const struct block_copy_plan *p)
{
    const struct block_grant *g = &p->grant;
    if (g->place.length > BLOCK_BYTES_MAX || p->chunks & ~bits_run(0, block_chunk_count(g->place.length)) ||
        p->written & ~p->chunks)
        return false;
    if (!block_copy_is_written(p))
        return g->key.version && p->chunks && !p->written && !p->bundled;
    return block_grant_ok(g) && (!p->bundled || (p->written == 1 && !g->key.index && !g->base_length &&
                                                 g->place.length <= BLOCK_PACKED_MAX));
}

static int clear_target(struct block_store *s, const struct block_grant *g)
{
    struct block *b;
    int r = block_take(s, g->key.inode, g->key.index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (b->lost || block_dirty(b))
        r = -EEXIST;
    else if (b->exists && g->key.version != g->base_version && b->epoch > g->epoch)
        r = -CV_STALE_EPOCH;
    else if (b->filling)
        r = -CV_BUSY;
    pthread_mutex_unlock(&s->lock);
    if (r == 0)
        r = block_drop(s, b, ~0ull);
    block_give_back(s, b);
    return r;
}

static int begin_fill(struct block_copy *c)
{
    const struct block_copy_plan *p = &c->plan;
    struct block_key key = p->grant.key;
    unsigned flags = p->pinned ? BLOCK_FILL_PINNED : 0;
    if (block_copy_is_written(p)) {
        key.version = 0;
        flags = BLOCK_FILL_WRITTEN;
    }
    int r = block_fill_begin_chunks(c->s, &key, &p->grant.place, p->chunks, flags, &c->fill);
    if (r == 0 && c->fill->mine != p->chunks)
        r = -CV_BUSY;
    return r == -EALREADY || r == -ESTALE ? -CV_BUSY : r; /* another thread has used the block since clear_target() */
}

int block_copy_begin(struct block_store *s, const struct block_copy_plan *plan, struct block_copy **ret)
{
    int r = plan_ok(plan) ? block_store_check(s) : -EINVAL;
    if (r == 0)
        r = clear_target(s, &plan->grant);
    if (r < 0)
        return r;
    struct block_copy *c cleanup(block_copy_free_p) = block_io_alloc(sizeof(*c));
    if (!c)
        return -ENOMEM;
    *c = (struct block_copy){.s = s, .plan = *plan};
    if (plan->bundled)
        r = (c->small = block_io_alloc(plan->grant.place.length)) ? 0 : -ENOMEM;
    else if (plan->chunks)
        r = begin_fill(c);
    if (r == 0)
        *ret = take(c);
    return r;
}

int block_copy_write(struct block_copy *c, uint32_t offset, const void *p, uint32_t n)
{
    if (c->fill)
        return block_fill_write(c->fill, offset, p, n);
    if (!c->small || offset != c->small_bytes || n > c->plan.grant.place.length - offset)
        return -EINVAL;
    memcpy(c->small + offset, p, n);
    c->small_bytes += n;
    return 0;
}

/* ---- finishing ---- */

static int put_chunks(struct block_copy *c, struct block_batch *batch)
{
    const struct block_grant *g = &c->plan.grant;
    for (uint64_t left = c->plan.chunks; left; left &= left - 1) {
        uint32_t chunk = (uint32_t)__builtin_ctzll(left);
        const struct block_units *u = &c->fill->units[chunk - c->fill->first];
        struct block_row_chunk row = {
            .state = BLOCK_CHUNK_CHECKSUMMED,
            .pages = (uint16_t)block_pages(g->place.length, chunk),
            .length = chunk_length(&c->plan, chunk),
            .block_version = c->plan.written >> chunk & 1 ? g->key.version : g->base_version,
        };
        uint64_t checksum_seq;
        int r =
            block_units_complete(u, row.length) ? block_store_next_checksum_seq(c->s, NULL, &checksum_seq) : -EAGAIN;
        if (r < 0)
            return r;
        row.checksum_seq = checksum_seq;
        memcpy(row.unit_crc, u->crc, sizeof(row.unit_crc));
        block_put_chunk(batch, c->fill->block, chunk, &row);
    }
    return 0;
}

/* Set the target block's state in memory from the plan. Lock held. */
static void apply_plan(struct block *b, const struct block_copy_plan *p)
{
    b->version = p->grant.key.version;
    b->base_version = p->grant.base_version;
    b->epoch = p->grant.epoch;
    b->base_length = min(p->grant.base_length, b->length);
    b->durable = b->length;
    b->in_file = min(b->length, (64 - (uint32_t)__builtin_clzll(p->chunks)) * BLOCK_CHUNK_BYTES);
    b->allocated = 0;
    b->pinned = p->pinned;
    b->present = b->checked = p->chunks;
    b->written = p->written;
    b->filling = 0;
}

/* Commit all rows of a copied written block. The caller has claimed the block and the file. */
static int commit_written(struct block_copy *c, struct block_batch *batch)
{
    struct block_store *s = c->s;
    struct block *b = c->fill->block;
    struct block_file *f = c->fill->file;
    pthread_mutex_lock(&s->lock);
    assert(!b->version && !b->present && b->filling == c->plan.chunks && b->file == f);
    struct block after = *b;
    apply_plan(&after, &c->plan);
    uint64_t bytes = block_charge(&after, after.present);
    f->written = true;
    block_put_row(s, batch, &after);
    block_file_put_row(s, batch, f);
    block_add_charge(s, batch, b->attachment, (int64_t)bytes);
    pthread_mutex_unlock(&s->lock);
    int r = block_store_commit(s, batch, false);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    apply_plan(b, &c->plan);
    b->checked = c->fill->doubts == f->doubts ? b->checked : 0;
    block_file_reaches(f, block_place_of(b, b->in_file));
    c->fill->mine = 0;
    block_space_take(s, bytes, BLOCK_SPACE_WRITTEN);
    pthread_mutex_unlock(&s->lock);
    r = block_file_link_written(s, f);
    pthread_mutex_lock(&s->lock);
    block_store_unsynced(s, f); /* the file's link in DIR/written needs a sync */
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Finish the copy of a written block. Its bytes reach the disk before the rows that describe them. */
static int finish_written(struct block_copy *c)
{
    struct block_store *s = c->s;
    struct block_fill *f = c->fill;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    int r = batch ? put_chunks(c, batch) : -ENOMEM;
    if (r == 0)
        r = block_file_sync(s, f->file);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    block_claim(s, f->block);
    block_file_claim(s, f->file);
    pthread_mutex_unlock(&s->lock);
    r = commit_written(c, batch);
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, f->file);
    block_unclaim(s, f->block);
    pthread_mutex_unlock(&s->lock);
    return r;
}

static int finish_bundled(struct block_copy *c)
{
    struct block_whole whole = {.grant = c->plan.grant, .data = c->small, .length = c->small_bytes};
    if (c->small_bytes != c->plan.grant.place.length)
        return -EAGAIN;
    whole.grant.place.length = 0;
    block_write_wholes(c->s, &whole, 1);
    if (whole.result != -EAGAIN)
        return whole.result == 0 && c->plan.pinned ? block_store_pin(c->s, whole.grant.key.inode, true) : whole.result;
    int r = begin_fill(c);
    if (r == 0)
        r = block_fill_write(c->fill, 0, c->small, c->small_bytes);
    return r < 0 ? r : finish_written(c);
}

/* Finish the copy of a clean block. If the block was once written, its epoch is copied too, so that the new volume also
 * refuses lower epochs. */
static int finish_clean(struct block_copy *c)
{
    struct block_store *s = c->s;
    struct block *b = c->fill->block;
    int r = 0;
    for (uint64_t left = c->plan.chunks; r == 0 && left; left &= left - 1)
        r = block_fill_checksum(c->fill, (uint32_t)__builtin_ctzll(left), NULL);
    if (r < 0 || !c->plan.grant.epoch)
        return r;
    pthread_mutex_lock(&s->lock);
    block_claim(s, b);
    bool raises = b->exists && !block_dirty(b) && b->epoch < c->plan.grant.epoch;
    b->epoch = raises ? c->plan.grant.epoch : b->epoch;
    pthread_mutex_unlock(&s->lock);
    r = raises ? block_edit_row(s, b, false) : 0;
    pthread_mutex_lock(&s->lock);
    block_unclaim(s, b);
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_copy_finish(struct block_copy *c)
{
    if (c->small)
        return finish_bundled(c);
    if (!c->fill) /* the block has only holes */
        return block_write_begin(c->s, &c->plan.grant);
    return block_copy_is_written(&c->plan) ? finish_written(c) : finish_clean(c);
}

struct block_copy *block_copy_free(struct block_copy *c)
{
    if (c) {
        block_fill_end(c->fill);
        free(c->small);
    }
    free(c);
    return NULL;
}

int block_copy_sync(struct block_store *s)
{
    int r = block_store_sync_most(s);
    return r < 0 ? r : block_store_sync_index(s);
}

int block_copy_between(struct block_store *from, struct block_store *to, const struct block_copy_plan *plan)
{
    struct block_copy *c cleanup(block_copy_free_p) = NULL;
    void *data cleanup(freep) = block_io_alloc(min(plan->grant.place.length + 1, BLOCK_CHUNK_BYTES));
    int r = data ? block_copy_begin(to, plan, &c) : -ENOMEM;
    for (uint64_t left = plan->chunks; r == 0 && left; left &= left - 1) {
        uint32_t chunk = (uint32_t)__builtin_ctzll(left);
        r = block_copy_read(from, plan, chunk, data);
        if (r > 0)
            r = block_copy_write(c, chunk * BLOCK_CHUNK_BYTES, data, (uint32_t)r);
    }
    return r < 0 ? r : block_copy_finish(c);
}
