/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the state of the block store's blocks in a hash table. It loads blocks from the index, and unloads them when
 * the memory budget is used up.
 */
#include "worker/block/state/block_state.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_file.h"

static struct block **bucket(struct block_store *s, uint64_t inode, uint32_t index)
{
    return &s->blocks[hash_u64(inode * 0x9e3779b97f4a7c15ull + index) & s->block_mask];
}

struct block *block_find(struct block_store *s, uint64_t inode, uint32_t index)
{
    struct block *b = *bucket(s, inode, index);
    while (b && (b->inode != inode || b->index != index))
        b = b->hash_next;
    return b;
}

void block_note_checked(struct block *b, struct block_file *f)
{
    list_remove(&b->of_trusted);
    if (f && f->type != BLOCK_FILE_BACKING)
        list_push_back(&f->trusted, &b->of_trusted);
}

/* Recompute b's part of the sums of warm and cold bytes, in the store and in b's file. chunks: b's evictable chunks. */
static void count_chunks(struct block_store *s, struct block *b, uint64_t chunks)
{
    const uint32_t warm = block_bytes_of(b, chunks & b->heat.high), cold = block_bytes_of(b, chunks) - warm;
    s->stats.warm_bytes += (uint64_t)warm - b->warm_bytes;
    if (b->file) {
        b->file->warm_bytes += (uint64_t)warm - b->warm_bytes;
        b->file->cold_bytes += (uint64_t)cold - b->cold_bytes;
        block_file_count_held(s, b->file);
    }
    b->warm_bytes = warm;
    b->cold_bytes = cold;
}

void block_count_heat(struct block_store *s, struct block *b)
{
    count_chunks(s, b, b->file && !b->pinned && !block_dirty(b) ? b->present : 0);
}

void block_attach(struct block_store *s, struct block *b, struct block_file *f)
{
    struct block_file *old = b->file;
    block_note_checked(b, f);
    if (old == f)
        return;
    count_chunks(s, b, 0);
    list_remove(&b->of_file);
    if (f) {
        f->refs++;
        list_push_back(&f->blocks, &b->of_file);
    }
    b->file = f;
    if (f && block_dirty(b))
        block_policy_touch(&s->policy, &b->heat);
    block_count_heat(s, b);
    if (old) {
        b->in_file = 0;
        block_file_unhold_locked(s, old);
    }
}

/* Remove b from the table, and free it. */
static void forget(struct block_store *s, struct block *b)
{
    /* One reference remains if the block could not be loaded. */
    assert(b->refs <= 1 && !b->readers && !b->writers && !b->filling && !b->busy);
    struct block **at = bucket(s, b->inode, b->index);
    while (*at != b)
        at = &(*at)->hash_next;
    *at = b->hash_next;
    list_remove(&b->lru);
    list_remove(&b->of_opened);
    list_remove(&b->of_hot);
    block_attach(s, b, NULL);
    pool_release(&s->block_pool, b);
    s->block_count--;
}

static bool idle(const struct block *b)
{
    return !b->refs && !b->readers && !b->writers && !b->filling && !b->busy && !b->loading && !b->unsaved;
}

void block_await_round(struct block_store *s, struct block *b)
{
    b->round = s->rounds.awaited = s->rounds.begun + 1;
}

/* Remember that an unloaded block is not on disk yet, or not checksummed yet. */
static void note_unloaded(struct block_store *s, struct block *b)
{
    if (!block_dirty(b))
        return;
    if (b->open || b->watched) {
        s->unloaded.open++;
        block_await_round(s, b);
    }
    s->unloaded.round = max(s->unloaded.round, b->round);
}

/* Count a block that is unloaded from memory. Warn when as many were unloaded within an hour as the table holds. */
static void count_unloaded(struct block_store *s)
{
    const uint64_t now_ns = clock_ns();
    if (now_ns - s->unloaded.since_ns > 3600 * NS_PER_S) {
        s->unloaded.since_ns = now_ns;
        s->unloaded.count = 0;
    }
    if (++s->unloaded.count == max((uint64_t)s->block_count, UINT64_C(1024)))
        log_warn(0,
                 "more blocks of '%s' are in use than the %llu that fit into memory, so small reads are slower. "
                 "Raise worker.state_bytes",
                 s->options.dirs[0].path, (unsigned long long)s->block_count);
}

/* Returns how many other blocks the search tries before it may unload b. Blocks that are being written are spared
 * longest, but only while they are under a quarter of the table. */
static int checks_before_eviction(const struct block_store *s, const struct block *b)
{
    return b->watched && s->opened_count < s->block_count / 4 ? 512 : b->heat.high ? 64 : 0;
}

static void join_cohort(struct block_store *s, const struct block *b)
{
    const uint64_t bytes = block_evictable_bytes(b, b->present);
    if (!bytes)
        return;
    s->overflow_until = s->stats.evicted_bytes + s->capacity;
    block_cohorts_add(&s->cohorts, b->file->id, bytes, &b->heat, s->capacity);
}

static void leave_cohort(struct block_store *s, struct block *b)
{
    const uint64_t bytes = block_evictable_bytes(b, b->present);
    if (bytes)
        b->heat = block_cohort_remove(block_cohorts_find(&s->cohorts, b->file->id), b->present, bytes);
}

/* Unload one block that was not used lately, with the clock algorithm. A rarely read block is preferred if one is near.
 * The search is bounded. Recently used blocks do not count against the bound, because the whole table may consist of
 * them; each is skipped only once per use. */
static bool unload_one(struct block_store *s)
{
    for (int i = 0; i < 1024 && !list_empty(&s->lru);) {
        struct block *b = list_entry(s->lru.next, struct block, lru);
        if (idle(b) && !b->recent && i >= checks_before_eviction(s, b)) {
            note_unloaded(s, b);
            count_unloaded(s);
            join_cohort(s, b);
            forget(s, b);
            return true;
        }
        i += !b->recent;
        b->recent = false;
        list_remove(&b->lru);
        list_push_back(&s->lru, &b->lru);
    }
    return false;
}

static struct block *new_block(struct block_store *s, uint64_t inode, uint32_t index)
{
    struct block *b = block_io_check(BLOCK_IO_ALLOC) ? NULL : pool_alloc(&s->block_pool);
    if (!b && unload_one(s))
        b = pool_alloc(&s->block_pool);
    if (!b)
        return NULL;
    *b = (struct block){.inode = inode, .index = index, .loading = true, .refs = 1, .recent = true};
    b->page_shift = s->dir.identity.page_shift;
    list_init(&b->of_file);
    list_init(&b->of_trusted);
    list_init(&b->of_opened);
    list_init(&b->of_hot);
    list_push_back(&s->lru, &b->lru);
    struct block **at = bucket(s, inode, index);
    b->hash_next = *at;
    *at = b;
    s->block_count++;
    return b;
}

/* ---- loading ---- */

static bool in_doubt(struct block_store *s, uint64_t checksum_seq)
{
    bool found = false;
    pthread_mutex_lock(&s->lock);
    for (int i = 0; i < BLOCK_DOUBTS; i++)
        found |= checksum_seq && checksum_seq >= s->row.doubt[i].first && checksum_seq <= s->row.doubt[i].last;
    pthread_mutex_unlock(&s->lock);
    return found;
}

/* Determine a loaded block's length. If the index marks the block as being written, it may have grown since its row was
 * saved, and the file's size says how far. Otherwise the file's size is ignored: a power cut may have lost the block's
 * end, and a later block in the file would make that end look like zeros. */
static int load_length(struct block_store *s, struct block *b, struct block_file *f, uint32_t *ret_in_file)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_WRITING, b->inode, b->index);
    struct block_row_writing writing;
    int r = block_index_get(s->index, &key, false, &writing, sizeof(writing));
    /* Written in another boot: the recovery at start has truncated the block. */
    if (r < 0 || writing.boot != s->disk_boot)
        return r == -ENOENT ? 0 : r;
    char name[BLOCK_NAME_MAX];
    struct stat st;
    block_dir_name(BLOCK_FILE_BACKING, f->id, name);
    if (fstatat(s->dir.fd, name, &st, 0) < 0)
        return errno == ENOENT ? 0 : -errno; /* the next open of the file reports the loss */
    uint64_t start = (uint64_t)b->index << f->shift, size = (uint64_t)st.st_size;
    if (size > start) {
        *ret_in_file = (uint32_t)min(size - start, (uint64_t)b->allocated);
        b->length = max(b->length, *ret_in_file);
    }
    return 0;
}

static int load_chunks(struct block_store *s, struct block *b, struct block_file *f, uint32_t *ret_in_file)
{
    struct block_row_key prefix = block_key_block(BLOCK_ROW_CHUNK, b->inode, b->index), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_chunk row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r < 0)
            break;
        uint32_t c = key.p[key.n - 1];
        if (key.n != prefix.n + 1 || c >= 64 || (row.state != BLOCK_CHUNK_OPEN && row.state != BLOCK_CHUNK_CHECKSUMMED))
            return -CV_BAD_FORMAT;
        uint64_t bit = 1ull << c;
        b->present |= bit;
        if (row.block_version > b->base_version)
            b->written |= bit;
        if (row.state == BLOCK_CHUNK_OPEN) {
            b->open |= bit;
            b->allocated = max(b->allocated, c * BLOCK_CHUNK_BYTES + row.pages * BLOCK_PAGE);
        } else if (in_doubt(s, row.checksum_seq)) {
            b->doubt |= bit;
        }
    }
    if (r == 0 && b->open)
        r = load_length(s, b, f, ret_in_file);
    return r;
}

/* Mark the block as empty, because its row names a segment that was damaged and deleted. */
static int drop_dangling(struct block_store *s, struct block *b)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    struct block_row_key attachment = block_key_u32(BLOCK_ROW_ATTACHMENT, b->attachment);
    block_batch_add(batch, &attachment, -block_packed_bytes(b->length));
    b->packed = false;
    b->present = 0;
    if (b->epoch) {
        block_put_row(s, batch, b);
    } else {
        struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
        block_batch_delete(batch, &key);
        b->exists = false;
    }
    return block_index_write(s->index, batch, false);
}

static int load_data(struct block_store *s, struct block *b, const struct block_row_block *row)
{
    struct block_file *f;
    uint32_t in_file = 0; /* how far the file reaches into the block, if that may be more than the row says */
    int r = b->packed ? block_file_hold(s, block_dirty(b) ? BLOCK_FILE_BUNDLE : BLOCK_FILE_SEGMENT, row->file_id, &f)
                      : block_file_hold(s, BLOCK_FILE_BACKING, b->inode, &f);
    if (r < 0)
        return r;
    if (b->packed && !f->exists) {
        r = drop_dangling(s, b);
    } else if (!f->exists || f->id != row->file_id) {
        r = -CV_BAD_CHECKSUM; /* rows of one batch contradict each other */
    } else if (b->packed) {
        b->present = 1;
        b->written = block_dirty(b);
        b->shift = row->block_shift;
        b->entry_offset = row->entry_offset;
        memcpy(b->entry_crc, row->unit_crc, sizeof(b->entry_crc));
        b->doubt = in_doubt(s, row->checksum_seq);
    } else {
        b->lost = f->lost;
        r = load_chunks(s, b, f, &in_file);
    }
    pthread_mutex_lock(&s->lock);
    if (r >= 0 && b->exists && f->exists)
        block_attach(s, b, f);
    leave_cohort(s, b);
    b->unsaved = b->file && block_unsaved(b);
    if (b->file && !b->packed && block_dirty(b)) {
        b->in_file = row->in_file;
        b->unsaved |= in_file > b->in_file;
        if (b->in_file || in_file)
            block_file_reaches(f, block_place_of(b, max(b->in_file, in_file)));
    }
    if (b->unsaved) /* the process was killed after a write */
        block_store_unsynced(s, b->file);
    block_file_unhold_locked(s, f);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Load a block that has no row. That is normal, unless healing has marked its file as lost. */
static int load_nothing(struct block_store *s, struct block *b)
{
    struct block_row_key key = block_key_file(b->inode, s->dir.identity.directory_id);
    struct block_row_file row;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r == 0)
        b->lost = row.lost;
    return r == -ENOENT ? 0 : r;
}

static int load_torn(struct block_store *s, struct block *b)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_TORN, b->inode, b->index);
    struct block_row_torn row;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r == 0)
        b->torn = b->mended = row.torn;
    return r == -ENOENT ? -CV_BAD_CHECKSUM : r;
}

static int load(struct block_store *s, struct block *b)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
    struct block_row_block row;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r == -ENOENT)
        return load_nothing(s, b);
    if (r < 0)
        return r;
    b->exists = true;
    b->version = row.block_version;
    b->base_version = row.base_version;
    b->epoch = row.epoch;
    b->length = b->durable = row.length;
    b->base_length = row.base_length;
    b->attachment = row.attachment;
    b->packed = row.flags & BLOCK_FLAG_PACKED;
    b->pinned = row.flags & BLOCK_FLAG_PINNED;
    r = row.flags & BLOCK_FLAG_TORN ? load_torn(s, b) : 0;
    if (r < 0)
        return r;
    r = row.file_id ? load_data(s, b, &row) : 0;
    b->lost |= (row.flags & BLOCK_FLAG_LOST) != 0;
    return r;
}

void block_note_open(struct block_store *s, struct block *b)
{
    if ((b->open || b->watched) && list_empty(&b->of_opened))
        list_push_back(&s->opened, &b->of_opened);
}

int block_hold(struct block_store *s, uint64_t inode, uint32_t index, struct block **ret)
{
    int r = 0;
    pthread_mutex_lock(&s->lock);
    struct block *b;
    while ((b = block_find(s, inode, index)) && b->loading)
        pthread_cond_wait(&s->changed, &s->lock);
    if (b) {
        b->refs++;
        b->recent = true;
    } else if (!(b = new_block(s, inode, index))) {
        r = -CV_BUSY;
    } else {
        pthread_mutex_unlock(&s->lock);
        r = load(s, b);
        pthread_mutex_lock(&s->lock);
        b->loading = false;
        s->expects_absent = !b->exists;
        block_note_open(s, b);
        pthread_cond_broadcast(&s->changed);
        if (r < 0)
            forget(s, b);
    }
    pthread_mutex_unlock(&s->lock);
    if (r < 0)
        return block_store_index_error(s, r);
    *ret = b;
    return 0;
}

static bool surely_lacks(struct block_store *s, struct block_row_key key)
{
    struct block_row_block row;
    return block_index_get(s->index, &key, true, &row, sizeof(row)) == -ENOENT;
}

/* A block that is found absent stays in the table until the next thread that takes a reference drops it. While lookups
 * find their blocks (expects_absent is off), this function returns false at once, which saves its search of the
 * index. */
bool block_prepare_absent(struct block_store *s, uint64_t inode, uint32_t index)
{
    pthread_mutex_lock(&s->lock);
    struct block *b =
        s->expects_absent && !s->failed && !block_find(s, inode, index) ? new_block(s, inode, index) : NULL;
    pthread_mutex_unlock(&s->lock);
    if (!b)
        return false;
    const bool is_absent = surely_lacks(s, block_key_block(BLOCK_ROW_BLOCK, inode, index)) &&
                           surely_lacks(s, block_key_file(inode, s->dir.identity.directory_id));
    pthread_mutex_lock(&s->lock);
    b->loading = false;
    b->refs--;
    pthread_cond_broadcast(&s->changed);
    if (!is_absent)
        forget(s, b);
    pthread_mutex_unlock(&s->lock);
    return is_absent;
}

void block_unhold_locked(struct block_store *s, struct block *b)
{
    assert(b->refs > 0);
    block_check_state(b);
    b->refs--;
    if (!b->exists && !b->lost && idle(b))
        forget(s, b); /* an empty block is not worth keeping in memory */
}

void block_unhold(struct block_store *s, struct block *b)
{
    pthread_mutex_lock(&s->lock);
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
}

bool block_try_claim(struct block_store *s, struct block *b)
{
    assert(b->refs && !b->loading);
    if (b->busy)
        return false;
    b->busy = true;
    return true;
}

void block_claim(struct block_store *s, struct block *b)
{
    b->claimants++;
    while (!block_try_claim(s, b))
        pthread_cond_wait(&s->changed, &s->lock);
    b->claimants--;
}

void block_unclaim(struct block_store *s, struct block *b)
{
    assert(b->busy && !b->checking);
    block_check_state(b);
    b->busy = false;
    b->opening = 0;
    pthread_cond_broadcast(&s->changed);
}

int block_take(struct block_store *s, uint64_t inode, uint32_t index, struct block **ret)
{
    int r = block_hold(s, inode, index, ret);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    block_claim(s, *ret);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

void block_give_back(struct block_store *s, struct block *b)
{
    pthread_mutex_lock(&s->lock);
    block_unclaim(s, b);
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
}

/* ---- what follows from the state ---- */

uint64_t block_charge(const struct block *b, uint64_t chunks)
{
    uint64_t sum = 0;
    if (b->packed)
        return 0; /* the space is accounted to the block's segment or bundle instead */
    for (uint64_t left = chunks; left; left &= left - 1)
        sum += block_chunk_charge(b, (uint32_t)__builtin_ctzll(left));
    return sum;
}

uint64_t block_zero_chunks(const struct block *b)
{
    uint32_t based = block_chunk_count(b->base_length), all = block_chunk_count(b->length);
    if (!b->exists || b->packed || all <= based)
        return 0;
    return bits_run(based, all - based) & ~b->present & ~b->filling;
}

void block_put_row(struct block_store *s, struct block_batch *batch, const struct block *b)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
    assert(!b->packed); /* block_put_packed_row() writes the row of a packed block */
    struct block_row_block row = {
        .flags = (uint8_t)((b->pinned ? BLOCK_FLAG_PINNED : 0) | (b->lost ? BLOCK_FLAG_LOST : 0) |
                           (block_stretches_any(&b->mended) ? BLOCK_FLAG_TORN : 0)),
        .attachment = b->attachment,
        .block_version = b->version,
        .base_version = b->base_version,
        .epoch = b->epoch,
        .length = block_dirty(b) ? min(b->durable, b->length) : b->length,
        .base_length = b->base_length,
        .file_id = b->file ? b->file->id : 0,
    };
    row.in_file = block_dirty(b) && b->file ? min(b->in_file, row.length) : 0;
    block_batch_put(batch, &key, &row, sizeof(row));
    if (block_stretches_any(&b->mended)) { /* without torn ranges an old torn row may stay, since nothing reads it */
        key = block_key_block(BLOCK_ROW_TORN, b->inode, b->index);
        struct block_row_torn torn = {.torn = b->mended};
        block_batch_put(batch, &key, &torn, sizeof(torn));
    }
}

void block_put_packed_row(struct block_batch *batch, const struct block *b, uint64_t segment, uint32_t offset,
                          const uint32_t unit_crc[2], uint64_t checksum_seq)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
    struct block_row_block row = {
        .flags = (uint8_t)(BLOCK_FLAG_PACKED | (b->pinned ? BLOCK_FLAG_PINNED : 0)),
        .block_shift = block_dirty(b) ? b->shift : 0,
        .attachment = b->attachment,
        .block_version = b->version,
        .base_version = b->base_version,
        .epoch = b->epoch,
        .length = b->length,
        .base_length = b->base_length,
        .file_id = segment,
        .entry_offset = offset,
        .unit_crc = {unit_crc[0], unit_crc[1]},
        .checksum_seq = checksum_seq,
    };
    block_batch_put(batch, &key, &row, sizeof(row));
}

int block_edit_row(struct block_store *s, const struct block *b, bool sync)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
    struct block_row_block row;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    int r = batch ? block_index_get(s->index, &key, false, &row, sizeof(row)) : -ENOMEM;
    if (r < 0)
        return block_store_index_error(s, r);
    row.flags |= b->lost ? BLOCK_FLAG_LOST : 0;
    row.block_version = b->version;
    row.base_version = b->base_version;
    row.epoch = b->epoch;
    block_batch_put(batch, &key, &row, sizeof(row));
    return block_store_commit(s, batch, sync);
}

void block_add_charge(struct block_store *s, struct block_batch *batch, uint32_t attachment, int64_t delta)
{
    struct block_row_key used = block_key_u32(BLOCK_ROW_USED, s->dir.identity.directory_id);
    struct block_row_key of_attachment = block_key_u32(BLOCK_ROW_ATTACHMENT, attachment);
    block_batch_add(batch, &used, delta);
    block_batch_add(batch, &of_attachment, delta);
}

struct block_row_chunk block_open_row(const struct block *b, uint32_t allocated, uint32_t chunk)
{
    return (struct block_row_chunk){
        .state = BLOCK_CHUNK_OPEN,
        .pages = (uint16_t)block_pages(allocated, chunk),
        .block_version = b->version,
    };
}

void block_put_chunk(struct block_batch *batch, const struct block *b, uint32_t chunk, struct block_row_chunk *row)
{
    struct block_row_key key = block_key_chunk(b->inode, b->index, (uint8_t)chunk);
    block_batch_put(batch, &key, row, sizeof(*row));
}

void block_put_writing(struct block_store *s, struct block_batch *batch, const struct block *b)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_WRITING, b->inode, b->index);
    struct block_row_writing row = {.boot = s->disk_boot, .filled = b->filled};
    block_batch_put(batch, &key, &row, sizeof(row));
}

void block_put_writing_end(struct block_batch *batch, const struct block *b)
{
    struct block_row_key key = block_key_block(BLOCK_ROW_WRITING, b->inode, b->index);
    block_batch_delete(batch, &key);
}

uint64_t block_place_of(const struct block *b, uint32_t offset)
{
    if (block_bundled(b))
        return (uint64_t)b->entry_offset + offset;
    if (b->packed)
        return (uint64_t)b->entry_offset + sizeof(struct block_entry_head) + offset;
    return ((uint64_t)b->index << b->file->shift) + offset;
}

uint32_t block_bytes_below(const struct block *b, uint64_t size)
{
    const uint64_t start = block_place_of(b, 0);
    return size > start ? (uint32_t)min(size - start, (uint64_t)b->length) : 0;
}
