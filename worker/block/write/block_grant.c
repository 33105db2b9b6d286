/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes a block from clean to written and back. It applies the first request under a new write epoch (the "first
 * contact"), gives open chunks their CRCs, and marks the block as clean after its upload is committed.
 */
#include "base/log.h"
#include "wire/data_flags.h"
#include "worker/block/disk/block_units.h"
#include "worker/block/read/block_check.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/state/block_trust.h"
#include "worker/block/write/block_bundle.h"
#include "worker/block/write/block_change.h"
#include "worker/block/write/block_unpack.h"

/* ---- beginning a new write epoch ---- */

/* Returns 1 if writing has already begun under this grant. */
static int check_grant(const struct block *b, const struct block_grant *g)
{
    if (b->lost)
        return -CV_DATA_DAMAGED;
    if (b->exists && (g->epoch < b->epoch || g->key.version < b->version))
        return -CV_STALE_EPOCH;
    if (b->exists && g->key.version == b->version && !block_dirty(b))
        return -CV_STALE_EPOCH; /* this version is uploaded, so it must not change any more */
    if (b->exists && g->epoch == b->epoch && g->key.version == b->version && g->place.length <= b->length)
        return 1;
    /* The master expects a longer block, because a recovery has discarded the part of the log that truncated it. The
     * missing bytes are lost, and must not read as zeros. */
    if (b->exists && block_dirty(b) && g->epoch / INCARNATION_STEP > b->epoch / INCARNATION_STEP &&
        g->place.length > b->length)
        return -CV_DATA_DAMAGED;
    return b->filling ? -CV_BUSY : 0;
}

/* Drop clean data of a version that the grant does not build on. */
static int drop_other(struct block_store *s, struct block *b, const struct block_grant *g)
{
    pthread_mutex_lock(&s->lock);
    bool other = b->exists && !block_dirty(b) && b->version != g->base_version && b->present;
    bool used = other && b->readers && !b->packed && !block_file_exported(s, b->file);
    pthread_mutex_unlock(&s->lock);
    if (!other)
        return 0;
    return used ? -CV_BUSY : block_drop_for_writer(s, b);
}

/* Add to the change that the block drops its chunks and its allocated space beyond `length`. */
static void end_allocation_at(const struct block *b, uint32_t length, struct block_change *x)
{
    x->gone = b->present & ~bits_run(0, block_chunk_count(length));
    x->allocated = (length + BLOCK_PAGE - 1) / BLOCK_PAGE * BLOCK_PAGE;
}

/* Plan how the block changes at the first request under a new write epoch. Lock held. */
static struct block_change plan_begin(const struct block *b, const struct block_grant *g)
{
    struct block_change x = block_change_none(b);
    uint32_t length = g->place.length;
    x.row = x.sync = x.watch = x.retorn = true;
    x.version = g->key.version;
    x.epoch = g->epoch;
    if (!b->exists || (!block_dirty(b) && b->version != g->base_version)) { /* no old content carries over */
        x.base_version = g->base_version;
        x.base_length = min(g->base_length, length);
        x.length = x.durable = length;
        x.attachment = g->place.attachment;
        /* Opening the chunks now saves the first write a batch of its own. */
        if (!b->exists && !length && g->first_bytes) {
            x.opened = 1;
            x.allocated = block_change_allocated(b, min(g->first_bytes, BLOCK_CHUNK_BYTES));
        }
        return x;
    }
    /* Written content counts as clean if the grant names its version as the one in the store (the base version). It was
     * then uploaded, even if this worker got no notice of that. */
    if (!block_dirty(b) || g->base_version == b->version) {
        x.base_version = b->version;
        x.base_length = b->length;
        x.all_clean = true;
        x.torn = x.mended = x.filled = (struct block_stretches){};
        x.durable = length;
    }
    if (length < b->length) {
        (void)block_stretches_sub(&x.torn, length, UINT32_MAX);
        (void)block_stretches_sub(&x.mended, length, UINT32_MAX);
        (void)block_stretches_sub(&x.filled, length, UINT32_MAX);
        uint32_t whole = block_chunk_count(length);
        x.truncating = true;
        x.gone = whole < 64 ? ~0ull << whole & b->present : 0;
        x.base_length = min(x.base_length, length);
        x.opened = block_change_short_tail(b, length); /* what is left of this chunk no longer matches its CRC */
        if ((b->open | x.opened) & ~x.gone) /* allocate nothing ahead: truncating must work in a full store */
            x.allocated = (length + BLOCK_PAGE - 1) / BLOCK_PAGE * BLOCK_PAGE;
    } else if (length > b->length) {
        if (!x.all_clean) { /* bytes that the worker acknowledged and the master committed were lost in a power cut */
            block_stretches_force(&x.torn, b->length, length);
            block_stretches_force(&x.mended, b->length, length);
            x.durable = b->durable == b->length ? length : b->durable;
        }
        x.opened = block_change_short_tail(b, b->length);
        block_change_cover(b, length, &x);
        if (!x.all_clean &&
            b->allocated > length) /* more may be lost, and a restart would count all allocated bytes as written */
            end_allocation_at(b, length, &x);
    }
    if (x.opened & b->damaged) { /* opening removes the CRC of a damaged last chunk, so mark its bytes as lost */
        uint32_t end = min(length, b->length), start = end / BLOCK_CHUNK_BYTES * BLOCK_CHUNK_BYTES;
        block_stretches_force(&x.torn, start, end);
        block_stretches_force(&x.mended, start, end);
    }
    x.length = length;
    return x;
}

/* Returns whether the index marks the block before b as being written, and nobody is about to delete that mark. Then
 * b's rows need no sync: after a power cut, the start finds that mark, and clears the following bytes that have no
 * rows. */
static bool follows_watched(struct block_store *s, const struct block *b)
{
    pthread_mutex_lock(&s->lock);
    const struct block *before = b->index ? block_find(s, b->inode, b->index - 1) : NULL;
    bool follows = before && !before->loading && !before->busy && before->watched && before->file == b->file;
    pthread_mutex_unlock(&s->lock);
    return follows;
}

/* If a truncation makes the block end in a hole, sync the file, so that the change can record the new length. After a
 * kill, a block is only as long as its row says, or as far as its open chunks reach. */
static int save_hole_at_end(struct block_store *s, const struct block *b, struct block_change *x)
{
    if (!x->truncating || x->length <= x->durable)
        return 0;
    pthread_mutex_lock(&s->lock);
    const bool is_open = (b->open | x->opened) >> (block_chunk_count(x->length) - 1) & 1;
    pthread_mutex_unlock(&s->lock);
    if (is_open)
        return 0;
    x->durable = x->length;
    return block_file_sync(s, x->file);
}

/* Apply the start of a new write epoch to a block in a backing file. An empty block has no older content to protect. So
 * its rows need no sync, if a start after a power cut can find and remove its bytes without them. */
static int begin_in_file(struct block_store *s, struct block *b, struct block_change *x)
{
    struct block_file *f = x->file;
    pthread_mutex_lock(&s->lock);
    bool new_file = f->fresh && !f->changes && !f->written;
    pthread_mutex_unlock(&s->lock);
    int r = block_size_before_write(s, f) ?: save_hole_at_end(s, b, x);
    if (r < 0) {
        block_change_unreserve(s, x);
        return r;
    }
    pthread_mutex_lock(&s->lock);
    x->no_past = !b->exists && !x->length;
    f->written = true;
    while (x->truncating && f->writers) /* wait for the writers of other blocks; new writers wait for the claim */
        pthread_cond_wait(&s->changed, &s->lock);
    pthread_mutex_unlock(&s->lock);
    r = block_change(s, b, x);
    /* Sync the rows of an empty block, unless its file is new or the previous block is marked as being written. Check
     * that only now: the index is written in order, so a power cut cannot keep a later deletion of that mark and lose
     * our rows. */
    if (r == 0 && x->no_past && !new_file && !follows_watched(s, b))
        r = block_store_sync_index(s);
    return r < 0 ? r : block_file_link_written(s, f);
}

/* Returns whether the grant needs written bytes whose file is missing. Waiting does not bring those back. */
static bool builds_on_missing_file(struct block_store *s, const struct block *b, const struct block_grant *g)
{
    pthread_mutex_lock(&s->lock);
    bool missing = b->file && b->file->missing && block_dirty(b);
    pthread_mutex_unlock(&s->lock);
    return missing && g->place.length > g->base_length;
}

/* Give a bundled block a new epoch without moving its content. Repairs bring new epochs too, and they must not need
 * space. */
static int renew_bundled(struct block_store *s, struct block *b, const struct block_grant *g)
{
    const struct block after = {
        .inode = b->inode, .version = g->key.version, .base_version = b->base_version, .epoch = g->epoch};
    int r = block_edit_row(s, &after, true);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    b->version = after.version;
    b->epoch = after.epoch;
    pthread_mutex_unlock(&s->lock);
    return 0;
}

/* Verify the chunk in which the block is truncated, or from which it grows. If it is damaged, plan_begin() marks its
 * bytes as lost. */
static int check_tail(struct block_store *s, struct block *b, uint32_t length)
{
    pthread_mutex_lock(&s->lock);
    uint64_t tail = length != b->length ? block_change_short_tail(b, min(length, b->length)) : 0;
    pthread_mutex_unlock(&s->lock);
    int r = block_check_before_change(s, b, tail);
    return r == -CV_DATA_DAMAGED || r == -ENODATA ? 0 : r;
}

static int begin(struct block_store *s, struct block *b, const struct block_grant *g)
{
    pthread_mutex_lock(&s->lock);
    int r = check_grant(b, g);
    while (r == 0 && b->writers) /* wait for the earlier epoch's writers; new writers wait for the claim */
        pthread_cond_wait(&s->changed, &s->lock);
    bool packed = b->packed;
    pthread_mutex_unlock(&s->lock);
    if (r != 0)
        return r < 0 ? r : 0;
    if (block_bundled(b) && g->place.length == b->length && g->base_version == b->base_version)
        return renew_bundled(s, b, g);
    r = drop_other(s, b, g);
    if (r == 0 && packed && b->packed)
        r = block_unpack(s, b, g->place.block_bytes);
    if (r == 0)
        r = check_tail(s, b, g->place.length);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    struct block_change x = plan_begin(b, g);
    pthread_mutex_unlock(&s->lock);
    r = block_change_reserve(s, b, &x);
    if (r < 0)
        return r;
    r = block_file_obtain(s, b->inode, g->place.block_bytes, &x.file);
    if (r < 0) {
        block_change_unreserve(s, &x);
        return r == -CV_BUSY && builds_on_missing_file(s, b, g) ? -CV_DATA_DAMAGED : r;
    }
    struct block_file *f = x.file;
    r = begin_in_file(s, b, &x);
    block_file_let_go(s, f);
    return r;
}

/* One attempt of block_write_begin(). Errors: -EAGAIN sync the file first. */
static int begin_once(struct block_store *s, const struct block_grant *g)
{
    struct block *b;
    if (!block_grant_ok(g))
        return -EINVAL;
    int r = block_store_check(s);
    if (r == 0)
        r = block_take(s, g->key.inode, g->key.index, &b);
    if (r < 0)
        return r;
    r = begin(s, b, g);
    block_give_back(s, b);
    return r;
}

int block_write_begin(struct block_store *s, const struct block_grant *g)
{
    int r = begin_once(s, g);
    if (r == -EAGAIN)
        r = block_write_sync(s, g->key.inode) ?: begin_once(s, g);
    return r == -EAGAIN ? -CV_BUSY : r;
}

int block_write_truncate(struct block_store *s, uint64_t inode, uint32_t index, uint64_t epoch, uint32_t length)
{
    struct block *b;
    int r = block_take(s, inode, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    bool truncates = b->exists && block_dirty(b) && !b->packed && b->file && !b->file->missing && b->length > length &&
                     b->epoch < epoch && b->epoch / INCARNATION_STEP == epoch / INCARNATION_STEP;
    const struct block_grant g = {.key = {.inode = inode, .index = index, .version = b->version},
                                  .epoch = epoch,
                                  .place = {.block_bytes = truncates ? 1u << b->file->shift : 0, .length = length},
                                  .base_version = b->base_version};
    pthread_mutex_unlock(&s->lock);
    r = truncates ? begin(s, b, &g) : 0;
    r = r == -EAGAIN ? -CV_BUSY : r; /* the block is busy until the next periodic sync */
    block_give_back(s, b);
    /* A failed truncation is harmless: nobody reads the bytes beyond the end, and the next writer truncates them. */
    return r == -CV_NO_SPACE || r == -CV_DATA_DAMAGED ? 0 : r;
}

/* ---- CRCs for what was written ---- */

/* Read the first bytes of a chunk. Zeros that were allocated and never written need not come from the disk. */
static int read_back(const struct block *b, uint32_t chunk, void *buffer, uint32_t length)
{
    uint64_t from = block_place_of(b, chunk * BLOCK_CHUNK_BYTES), data = from, hole = from + length;
    size_t n = 0;
    int r = length > BLOCK_UNIT_BYTES ? block_io_data(b->file->fd, from, from + length, &data, &hole) : 0;
    if (r == 0 && data < hole)
        r = block_io_read(b->file->fd, buffer, length, from, &n);
    memset((char *)buffer + n, 0, length - n);
    return r;
}

/* Read a chunk back and write its row. */
static int checksum_chunk(struct block_store *s, struct block *b, uint32_t chunk, void *buffer,
                          struct block_batch *batch)
{
    struct block_units u = {};
    struct block_row_chunk row = {.state = BLOCK_CHUNK_CHECKSUMMED, .block_version = b->version};
    row.length = block_chunk_length(b, chunk);
    row.pages = (uint16_t)block_pages(b->length, chunk);
    int r = read_back(b, chunk, buffer, row.length);
    if (block_io_lost(r)) { /* flag the chunk, so that reads report the damage from now on */
        r = block_check_chunk(s, b, chunk);
        return r < 0 ? r : -CV_BUSY;
    }
    if (r < 0)
        return r;
    block_units_add(&u, 0, buffer, row.length);
    memcpy(row.unit_crc, u.crc, sizeof(row.unit_crc));
    uint64_t checksum_seq;
    r = block_store_next_checksum_seq(s, NULL, &checksum_seq);
    if (r < 0)
        return r;
    row.checksum_seq = checksum_seq;
    block_put_chunk(batch, b, chunk, &row);
    return 0;
}

/* Checksum the open chunks, and drop those beyond the end of the block. The caller has claimed the block and opened its
 * file, and the block has no writers. */
static int checksum_chunks(struct block_store *s, struct block *b)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    void *buffer cleanup(freep) = block_io_alloc(min(max(b->length, 1u), BLOCK_CHUNK_BYTES));
    if (!batch || !buffer)
        return -ENOMEM;
    uint64_t all = bits_run(0, block_chunk_count(b->length));
    uint64_t open = b->open & all, beyond = b->open & ~all;
    pthread_mutex_lock(&s->lock);
    struct block checksummed = *b;
    pthread_mutex_unlock(&s->lock);
    checksummed.open = 0;
    const uint64_t size = b->file->least_size;
    int64_t delta = (int64_t)block_charge(&checksummed, open) - (int64_t)block_charge(b, b->open);
    int r = block_file_sync_changes(s, b->file); /* the bytes are on disk before their CRCs */
    for (uint64_t left = open; r == 0 && left; left &= left - 1)
        r = checksum_chunk(s, b, (uint32_t)__builtin_ctzll(left), buffer, batch);
    if (r < 0)
        return r;
    block_size_check(s, b->file); /* detect a truncated file, or the CRCs might be those of zeros */
    for (uint64_t left = beyond; left; left &= left - 1) {
        struct block_row_key key = block_key_chunk(b->inode, b->index, (uint8_t)__builtin_ctzll(left));
        block_batch_delete(batch, &key);
    }
    pthread_mutex_lock(&s->lock);
    checksummed.durable = b->length;
    checksummed.in_file = block_bytes_below(b, min(size, (uint64_t)b->file->least_size));
    checksummed.mended = b->torn;
    block_put_row(s, batch, &checksummed);
    pthread_mutex_unlock(&s->lock);
    block_put_writing_end(batch, b);
    block_add_charge(s, batch, b->attachment, delta);
    r = block_store_commit(s, batch, false);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    b->open = 0;
    b->present &= ~beyond;
    b->written &= ~beyond;
    b->checked |= open;
    block_trust_announce(s, b); /* clients must now check that these chunks stay in the page cache */
    b->allocated = 0;
    b->durable = b->length;
    b->in_file = checksummed.in_file;
    b->mended = b->torn;
    b->filled = (struct block_stretches){};
    b->unsaved = b->watched = false;
    block_await_round(s, b);
    if (delta > 0) /* earlier releases accounted too little space for a chunk that grew by fallocate(2) */
        block_space_owe(s, (uint64_t)delta);
    else
        block_space_free(s, (uint64_t)-delta);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

/* Take the exclusive lock of the block of this version, and wait for its writers to end. The block may have a lower
 * epoch, because the worker never sees an epoch under which nobody wrote. Errors: -CV_STALE_EPOCH, -ENODATA. */
static int take_written(struct block_store *s, const struct block_key *key, uint64_t epoch, struct block **ret)
{
    struct block *b;
    int r = block_take(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    while (b->writers)
        pthread_cond_wait(&s->changed, &s->lock);
    r = b->lost                                                     ? -CV_DATA_DAMAGED
        : !b->exists                                                ? -ENODATA
        : b->version != key->version || (epoch && b->epoch > epoch) ? -CV_STALE_EPOCH
                                                                    : 0;
    pthread_mutex_unlock(&s->lock);
    if (r < 0)
        block_give_back(s, b);
    else
        *ret = b;
    return r;
}

static int checksum_open_chunks(struct block_store *s, struct block *b)
{
    if (!b->file || !(b->open || b->watched))
        return 0;
    int r = block_file_use(s, b->file);
    if (r < 0)
        return r == -ENOENT ? -CV_DATA_DAMAGED : r;
    struct block_file *f = b->file;
    r = checksum_chunks(s, b);
    block_file_unuse(s, f);
    return r;
}

int block_write_checksum(struct block_store *s, const struct block_key *key, uint64_t epoch)
{
    struct block *b;
    int r = block_store_check(s);
    if (r == 0)
        r = take_written(s, key, epoch, &b);
    if (r < 0)
        return r;
    r = checksum_open_chunks(s, b);
    block_give_back(s, b);
    return r;
}

/* ---- clean ---- */

/* Remove f's hard link in DIR/written if f has no written data any more. */
static int unlink_written(struct block_store *s, struct block_file *f)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, f->key), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    bool dirty = false;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && !dirty && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_block row;
        r = block_iter_row(i, &row, sizeof(row));
        dirty = r == 0 && row.file_id == f->id && row.block_version != row.base_version;
    }
    if (r < 0 || dirty)
        return r < 0 ? block_store_index_error(s, r) : 0;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    char name[BLOCK_NAME_MAX];
    block_dir_written_name(f->key, f->id, name);
    r = batch ? block_io_unlink(s->dir.fd, name) : -ENOMEM;
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    f->written = f->linked = false;
    block_file_put_row(s, batch, f);
    pthread_mutex_unlock(&s->lock);
    return block_store_commit(s, batch, false);
}

static int make_clean(struct block_store *s, const struct block_key *key, uint64_t epoch)
{
    struct block *b;
    int r = take_written(s, key, epoch, &b);
    if (r < 0)
        return r;
    if (block_bundled(b))
        return block_bundle_clean(s, b);
    struct block_file *f = NULL;
    if (block_dirty(b)) {
        r = checksum_open_chunks(s, b);
        pthread_mutex_lock(&s->lock);
        struct block_change x = block_change_none(b);
        x.base_version = b->version;
        x.base_length = b->length;
        x.row = x.all_clean = true;
        if (block_stretches_any(&b->torn))
            r = -CV_DATA_DAMAGED; /* a block with lost bytes cannot have been uploaded whole */
        else if (b->filling)
            r = -CV_BUSY; /* a running fetch into the block has to end first */
        f = b->file;
        f->refs++;
        pthread_mutex_unlock(&s->lock);
        if (r == 0)
            r = block_change(s, b, &x);
    }
    block_give_back(s, b);
    if (!f)
        return r;
    if (r == 0) {
        pthread_mutex_lock(&s->lock);
        block_file_claim(s, f);
        pthread_mutex_unlock(&s->lock);
        if (f->exists && f->written)
            r = unlink_written(s, f);
        pthread_mutex_lock(&s->lock);
        block_file_unclaim(s, f);
        pthread_mutex_unlock(&s->lock);
    }
    block_file_unhold(s, f);
    return r;
}

/* A bundled block moves to a segment without its exclusive lock, so `cleaning` makes a second caller wait until the
 * move has ended. */
int block_write_clean(struct block_store *s, const struct block_key *key, uint64_t epoch)
{
    struct block *b;
    int r = block_store_check(s);
    if (r == 0)
        r = block_hold(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    while (b->cleaning)
        pthread_cond_wait(&s->changed, &s->lock);
    b->cleaning = true;
    pthread_mutex_unlock(&s->lock);
    r = make_clean(s, key, epoch);
    pthread_mutex_lock(&s->lock);
    b->cleaning = false;
    pthread_cond_broadcast(&s->changed);
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return r;
}
