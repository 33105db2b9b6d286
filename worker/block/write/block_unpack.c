/* SPDX-License-Identifier: Apache-2.0 */
/* Moves a packed block to a backing file, where it can be written in place. */
#include "worker/block/write/block_unpack.h"

#include "worker/block/disk/block_units.h"
#include "worker/block/read/block_check.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/space/block_reserve.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"

int block_unpack_read(struct block_store *s, struct block *b, void *data)
{
    assert(b->busy && b->packed);
    struct block_units u = {};
    size_t n = 0;
    int r = block_file_use(s, b->file);
    if (r == 0) {
        r = block_io_read(b->file->fd, data, b->length, block_place_of(b, 0), &n);
        block_file_unuse(s, b->file);
    }
    if (r < 0)
        return r == -ENOENT || block_io_lost(r) ? -CV_DATA_DAMAGED : r;
    block_units_add(&u, 0, data, b->length);
    return memcmp(b->entry_crc, u.crc, sizeof(b->entry_crc)) == 0 ? 0 : -CV_DATA_DAMAGED;
}

/* Write a packed block's only chunk to its new backing file, and add its row. Written data may have had an fsync, so
 * its copy is synced before a row points to it. */
static int copy_chunk(struct block_store *s, const struct block *b, const void *data, struct block_file *to,
                      struct block_batch *batch)
{
    struct block_units u = {};
    uint64_t checksum_seq;
    int r = block_size_fill(s, to, data, b->length, 0);
    if (r < 0)
        return r;
    r = block_dirty(b) ? block_file_link_written(s, to) : 0;
    if (r == 0)
        r = block_store_next_checksum_seq(s, to, &checksum_seq);
    if (r < 0)
        return r;
    struct block_row_chunk row = {
        .state = BLOCK_CHUNK_CHECKSUMMED,
        .pages = (uint16_t)block_pages(b->length, 0),
        .length = b->length,
        .block_version = b->version,
        .checksum_seq = checksum_seq,
    };
    block_units_add(&u, 0, data, b->length);
    memcpy(row.unit_crc, u.crc, sizeof(row.unit_crc));
    block_put_chunk(batch, b, 0, &row);
    return block_dirty(b) ? block_file_sync(s, to) : 0;
}

static int move_into(struct block_store *s, struct block *b, const void *data, bool damaged, struct block_file *f)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    pthread_mutex_lock(&s->lock);
    struct block after = *b;
    after.packed = false;
    after.file = f;
    if (damaged)
        block_stretches_force(&after.mended, 0, b->length);
    f->written |= block_dirty(b);
    block_file_put_row(s, batch, f);
    pthread_mutex_unlock(&s->lock);
    int r = copy_chunk(s, b, data, f, batch);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    block_put_row(s, batch, &after);
    block_add_charge(s, batch, b->attachment, (int64_t)block_charge(&after, 1));
    block_drop_put_packed(s, batch, b);
    pthread_mutex_unlock(&s->lock);
    r = block_store_commit(s, batch, false);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    b->packed = false;
    b->checked = 1;
    b->doubt = b->damaged = 0;
    b->torn = b->mended = after.mended;
    block_attach(s, b, f);
    block_space_take(s, block_charge(b, 1), BLOCK_SPACE_WRITTEN);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

int block_unpack(struct block_store *s, struct block *b, uint32_t block_bytes)
{
    assert(b->busy && b->packed);
    uint64_t bytes = block_charge_until(b, b->length, 0);
    struct block_file *f;
    void *data cleanup(freep) = block_io_alloc(b->length);
    int r = data ? block_unpack_read(s, b, data) : -ENOMEM;
    bool damaged = r == -CV_DATA_DAMAGED;
    if (damaged && !block_dirty(b))
        return block_drop(s, b, 1);
    if (r == 0 || damaged)
        r = block_reserve_space(s, bytes, BLOCK_SPACE_WRITTEN);
    if (r == -CV_NO_SPACE && block_dirty(b)) /* the sweep will free as much space from the bundle */
        r = block_space_reserve_survivor(s, bytes);
    if (r < 0)
        return r;
    r = block_file_obtain(s, b->inode, block_bytes, &f);
    if (r == 0) {
        r = move_into(s, b, data, damaged, f);
        block_file_let_go(s, f);
    }
    pthread_mutex_lock(&s->lock);
    if (b->packed)
        block_space_unreserve(s, bytes, BLOCK_SPACE_WRITTEN);
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_unpack_to_write(struct block_store *s, struct block *b, uint64_t epoch)
{
    return block_bundled(b) && !b->lost && b->epoch == epoch ? block_unpack(s, b, 1u << b->shift) : 0;
}
