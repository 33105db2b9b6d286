/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores small files that arrive in a single write together in bundles, up to a thousand in one file of the disk. Such
 * a small file costs one row and no inode, has its CRCs at once, and shares its sync with its neighbours.
 *
 * Each entry has whole pages, so a torn write cannot hurt another one, and its space comes back by punching
 * (block_sweep.c): the only copy is never compacted. An entry never changes: the next write moves it to a backing file
 * (block_unpack.c). The table at the start of a bundle is read only to heal the index.
 *
 * After its upload, an entry moves to a segment. If a power cut keeps its row and loses its pages, it gives
 * -CV_DATA_DAMAGED. If a crash keeps only its pages, they stay uncounted until the bundle is deleted.
 */
#include "worker/block/write/block_bundle.h"

#include "base/bound.h"
#include "worker/block/disk/block_units.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/space/block_reserve.h"
#include "worker/block/space/block_sweep.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/write/block_change.h"
#include "worker/block/write/block_unpack.h"

/* Create a new bundle. The caller gets a reference to *ret, and counts as a user of its descriptor. */
static int begin_bundle(struct block_store *s, struct block_file **ret)
{
    uint64_t id;
    struct block_file *f;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    int r = batch ? block_dir_allow_bundles(&s->dir) : -ENOMEM;
    if (r < 0)
        return block_space_write_error(s, r, "preparing for bundles");
    r = block_store_file_id(s, &id);
    if (r == 0)
        r = block_file_hold(s, BLOCK_FILE_BUNDLE, id, &f);
    if (r < 0)
        return r;
    r = block_file_create(s, f, id, 0);
    if (r == 0) {
        struct block_row_key creating = block_key_u64(BLOCK_ROW_CREATING, id);
        block_batch_delete(batch, &creating);
        pthread_mutex_lock(&s->lock);
        f->writers++; /* the store counts as a writer until the bundle is full */
        block_sweep_put(s, batch, id, 0, 0, 0);
        pthread_mutex_unlock(&s->lock);
        *ret = f;
        return block_store_commit(s, batch, false);
    }
    block_file_unhold(s, f);
    return r;
}

/* Stop adding entries to the current bundle. Lock held. */
static void leave_bundle(struct block_store *s, struct block_file *f)
{
    f->writers--;
    block_file_unuse_locked(s, f);
    block_file_unhold_locked(s, f);
}

/* Make sure that s->bundle can take an entry. Lock held, but not while it waits. */
static int want_bundle(struct block_store *s)
{
    struct block_seg_writer *w = &s->bundle;
    struct block_file *next = NULL;
    while (w->rolling)
        pthread_cond_wait(&s->changed, &s->lock);
    if (w->file && s->bundle_entries < min(bound(block_bundle_entries), (uint64_t)BLOCK_BUNDLE_ENTRIES))
        return 0;
    if (w->file)
        leave_bundle(s, take(w->file));
    w->rolling = true;
    pthread_mutex_unlock(&s->lock);
    int r = begin_bundle(s, &next);
    pthread_mutex_lock(&s->lock);
    *w = (struct block_seg_writer){.file = next, .at = BLOCK_BUNDLE_TABLE_BYTES};
    s->bundle_entries = 0;
    pthread_cond_broadcast(&s->changed);
    return r;
}

/* One file on its way into a bundle. */
struct entry {
    struct block_whole *whole;
    struct block *old; /* the present block, exclusively locked; NULL: not locked yet */
    uint32_t reserved;
    uint64_t checksum_seq;
    struct block block; /* the block's future state; this thread counts as a writer of its file */
    uint32_t number;    /* the entry's index in the bundle's table */
    struct block_units units;
};

static int place_entry(struct block_store *s, struct entry *e)
{
    pthread_mutex_lock(&s->lock);
    int r = want_bundle(s);
    if (r == 0) {
        struct block_file *f = e->block.file = s->bundle.file;
        e->number = s->bundle_entries++;
        e->block.entry_offset = (uint32_t)s->bundle.at;
        s->bundle.at += block_bundled_bytes(e->block.length);
        f->refs++;
        f->users++;
        f->writers++;
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

static int write_entry(struct block_store *s, const struct entry *e, const void *data)
{
    const struct block *b = &e->block;
    struct block_entry_head head = {
        .inode = b->inode,
        .block_version = b->version,
        .length = b->length,
        .attachment = b->attachment,
        .crc = {e->units.crc[0], e->units.crc[1]},
        .offset = b->entry_offset,
        .epoch = b->epoch,
    };
    block_entry_head_finish(&head);
    int r = block_io_write(b->file->fd, &head, sizeof(head), e->number * sizeof(head));
    if (r == 0)
        r = block_io_write(b->file->fd, data, b->length, b->entry_offset);
    return r < 0 ? block_space_write_error(s, r, "write of a bundle") : 0;
}

/* Apply the entry's new state to the block in memory. Lock held. */
static void install(struct block_store *s, const struct entry *e)
{
    struct block *b = e->old;
    const struct block *next = &e->block;
    b->exists = b->packed = true;
    b->version = next->version;
    b->base_version = next->base_version;
    b->epoch = next->epoch;
    b->length = b->durable = next->length;
    b->base_length = b->allocated = 0;
    b->attachment = next->attachment;
    b->shift = next->shift;
    b->entry_offset = next->entry_offset;
    memcpy(b->entry_crc, e->units.crc, sizeof(b->entry_crc));
    b->present = b->checked = b->written = 1;
    b->doubt = b->damaged = 0;
    block_attach(s, b, next->file);
    block_await_round(s, b);
}

/* Returns whether a new bundle entry may replace the block: it is absent, or has only older packed content, which the
 * grant truncates away. Lock held. */
static bool may_replace(const struct block *b, const struct block_grant *g)
{
    bool older = b->epoch < g->epoch && b->version < g->key.version;
    return !b->lost && !b->filling && (!b->exists || (older && (b->packed || !b->file)));
}

/* Take the exclusive lock of the entry's block, or fail with -EAGAIN. Waiting could deadlock, since this thread has
 * locked other blocks. */
static int claim(struct block_store *s, struct entry *e)
{
    const struct block_grant *g = &e->whole->grant;
    struct block *b;
    if (!block_grant_ok(g) || g->key.index || g->place.length || !e->whole->length ||
        e->whole->length > BLOCK_PACKED_MAX)
        return -EAGAIN;
    int r = block_hold(s, g->key.inode, 0, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (may_replace(b, g) && block_try_claim(s, b))
        e->old = b;
    else
        block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return e->old ? 0 : -EAGAIN;
}

/* Lock the entry's block, reserve its space and write its data. commit_entries() writes its rows. */
static int begin_entry(struct block_store *s, struct entry *e)
{
    const struct block_whole *w = e->whole;
    int r = block_store_check(s);
    if (r == 0)
        r = claim(s, e);
    if (r == 0)
        r = block_reserve_space(s, block_bundled_bytes(w->length), BLOCK_SPACE_WRITTEN);
    if (r < 0)
        return r;
    e->reserved = block_bundled_bytes(w->length);
    e->block = (struct block){
        .exists = true,
        .inode = w->grant.key.inode,
        .version = w->grant.key.version,
        .base_version = w->grant.base_version,
        .epoch = w->grant.epoch,
        .length = w->length,
        .attachment = w->grant.place.attachment,
        .pinned = e->old->pinned,
        .shift = (uint8_t)__builtin_ctz(w->grant.place.block_bytes),
    };
    block_units_add(&e->units, 0, w->data, w->length);
    r = place_entry(s, e);
    if (r == 0)
        r = write_entry(s, e, w->data);
    return r < 0 ? r : block_store_next_checksum_seq(s, e->block.file, &e->checksum_seq);
}

/* Write the index rows of all entries in one batch. Consecutive entries of one bundle and attachment share one update
 * of the space counters. */
static int commit_entries(struct block_store *s, const struct entry *entries, unsigned count)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    int64_t bytes = 0;
    bool replaces = false;
    if (!batch)
        return -ENOMEM;
    pthread_mutex_lock(&s->lock);
    for (const struct entry *e = entries; e < entries + count; e++) {
        const struct block *b = &e->block;
        replaces |= e->old->exists;
        if (e->old->packed)
            block_drop_put_packed(s, batch, e->old);
        block_put_packed_row(batch, b, b->file->key, b->entry_offset, e->units.crc, e->checksum_seq);
        bytes += e->reserved;
        if (e + 1 < entries + count && e[1].block.file == b->file && e[1].block.attachment == b->attachment)
            continue;
        struct block_row_key sum = block_key_u64(BLOCK_ROW_BUNDLED, b->file->key);
        block_batch_add(batch, &sum, bytes);
        block_add_charge(s, batch, b->attachment, bytes);
        bytes = 0;
    }
    pthread_mutex_unlock(&s->lock);
    /* Sync the batch if an entry replaces an existing block, or a power cut could bring that block's older epoch
     * back. */
    return block_store_commit(s, batch, replaces);
}

static void end_entry(struct block_store *s, const struct entry *e, int r)
{
    pthread_mutex_lock(&s->lock);
    if (r == 0) {
        install(s, e);
        block_space_take(s, e->reserved, BLOCK_SPACE_WRITTEN);
        r = s->failed ? -CV_STOPPING : 0; /* do not acknowledge: a failed store may have listed its losses already */
    } else {
        block_space_unreserve(s, e->reserved, BLOCK_SPACE_WRITTEN);
    }
    if (e->block.file)
        leave_bundle(s, e->block.file);
    pthread_mutex_unlock(&s->lock);
    if (e->old)
        block_give_back(s, e->old);
    e->whole->result = r == -CV_BUSY || r == -CV_NO_SPACE || r == -EFBIG ? -EAGAIN : r;
}

void block_write_wholes(struct block_store *s, struct block_whole *files, unsigned count)
{
    struct entry entries[BLOCK_WHOLES_MAX];
    unsigned begun = 0;
    assert(count <= BLOCK_WHOLES_MAX);
    for (unsigned i = 0; i < count; i++) {
        struct entry *e = &entries[begun];
        *e = (struct entry){.whole = &files[i]};
        int r = begin_entry(s, e);
        if (r < 0)
            end_entry(s, e, r);
        else
            begun++;
    }
    int r = begun ? commit_entries(s, entries, begun) : 0;
    for (unsigned i = 0; i < begun; i++)
        end_entry(s, &entries[i], r);
}

int block_bundle_sync(struct block_store *s, uint64_t inode)
{
    struct block *b;
    int r = block_take(s, inode, 0, &b);
    if (r < 0)
        return r;
    bool bundled = block_bundled(b);
    if (bundled && (r = block_file_use(s, b->file)) == 0) {
        r = block_file_sync_changes(s, b->file);
        block_file_unuse(s, b->file);
    }
    block_give_back(s, b);
    return r == -ENOENT ? -CV_DATA_DAMAGED : r < 0 ? r : bundled;
}

/* ---- clean ---- */

/* Remove an uploaded block from its bundle. Only the block's row stays, to keep the epoch. The caller has claimed b. */
static int drop_as_clean(struct block_store *s, struct block *b)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    pthread_mutex_lock(&s->lock);
    block_drop_put_packed(s, batch, b);
    b->present = b->checked = b->written = b->doubt = b->damaged = 0;
    b->packed = false;
    b->base_version = b->version;
    b->base_length = b->length;
    block_attach(s, b, NULL);
    block_put_row(s, batch, b);
    pthread_mutex_unlock(&s->lock);
    return block_store_commit(s, batch, false);
}

/* Eviction cannot free bundles, so the uploaded content moves to a segment. If that fails, the next reader fetches
 * it. */
int block_bundle_clean(struct block_store *s, struct block *b)
{
    const struct block_key key = {.inode = b->inode, .version = b->version};
    const struct block_shape place = {
        .block_bytes = 1u << b->shift, .length = b->length, .file_bytes = b->length, .attachment = b->attachment};
    struct block_fill *f cleanup(block_fill_end_p) = NULL;
    void *data cleanup(freep) = block_io_alloc(b->length);
    bool whole = data && block_unpack_read(s, b, data) == 0;
    uint64_t mine;
    int r = drop_as_clean(s, b);
    block_give_back(s, b);
    if (r == 0 && whole && block_fill_begin(s, &key, &place, 0, 1, 0, &f, &mine) == 0 &&
        block_fill_write(f, 0, data, place.length) == 0)
        (void)block_fill_checksum(f, 0, NULL);
    return r;
}
