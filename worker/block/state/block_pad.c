/* SPDX-License-Identifier: Apache-2.0 */
#include "worker/block/state/block_pad.h"

#include <sys/stat.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/page_cache.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_trust.h"

#define PAD_BYTES_MAX  (((uint64_t)BLOCK_BYTES_MAX << 32) + BLOCK_CHUNK_BYTES) /* beyond the last possible block */
#define TRIM_AT_A_TIME 256 /* files that share a sync of the index */

void block_store_allow_padding(struct block_store *s)
{
    s->pads = true;
}

/* ---- changing the size: the padding is claimed ---- */

/* Where the bytes before `end` that are not zero end, if that is near and in memory. Otherwise 0. */
static uint64_t find_last_byte(const struct block_file *f, uint64_t end)
{
    const uint64_t from = end ? (end - 1) / BLOCK_PAGE * BLOCK_PAGE : 0;
    const bool is_cached = end && page_cache_has(f->fd, from, end - from, NULL);
    uint64_t last = 0;
    return is_cached && block_io_last_byte(f->fd, from, end, &last) == 0 && last > from ? last : 0;
}

/* Chunks beyond the end of a file are in a hole, or were cut. Lock held. */
static bool trusts_beyond(const struct block_file *f, uint64_t size)
{
    list_for_each (e, &f->blocks) {
        const struct block *b = list_entry(e, struct block, of_file);
        const uint32_t below = block_bytes_below(b, size);
        if (below < b->length && (b->checked | b->checking) >> (below / BLOCK_CHUNK_BYTES))
            return true;
    }
    return false;
}

/* An ftruncate hides a cut that came before it. The CRCs show that, so the chunks are verified again. They need not be
 * if the last byte is still there. padding 0: the file ends at `end`. Errors: those of block_io_cut(). */
static int resize(struct block_store *s, struct block_file *f, uint64_t end, uint64_t padding)
{
    pthread_mutex_lock(&s->lock);
    f->is_resized = true;
    block_trust_announce_file(s, f, end);
    pthread_mutex_unlock(&s->lock);
    const uint64_t last = f->is_cut ? 0 : find_last_byte(f, end);
    const bool was_whole = last && block_size_of(f) >= max(end, (uint64_t)f->least_size);
    const int r = block_io_cut(f->fd, padding ?: end);
    const bool is_whole = was_whole && find_last_byte(f, end) == last;
    pthread_mutex_lock(&s->lock);
    if (!is_whole || trusts_beyond(f, end))
        block_trust_doubt_file(s, f);
    if (r == 0) {
        f->least_size = padding ?: end;
        f->padding = padding;
        f->pad_unsynced = false;
        f->is_cut = false;
    }
    block_trust_announce_file(s, f, end);
    f->is_resized = false;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* ---- padding ---- */

/* Lock held. */
static bool row_has_all_torn(const struct block *b)
{
    for (const struct block_stretch *t = b->torn.at; t < b->torn.at + BLOCK_STRETCHES && t->to; t++) {
        struct block_stretch saved;
        if (!block_stretches_find(&b->mended, t->from, t->to, &saved) || saved.from > t->from || saved.to < t->to)
            return false;
    }
    return true;
}

/* Does the size of the file tell the next start something that the rows lack: a loss, or a length? Lock held. */
static bool size_is_needed(const struct block_file *f, bool pads)
{
    list_for_each (e, &f->blocks) {
        const struct block *b = list_entry(e, struct block, of_file);
        if ((f->is_cut && b->opening) ||
            (block_dirty(b) && b->unsaved && (!row_has_all_torn(b) || (pads && b->durable < b->length))))
            return true;
    }
    return f->tearing;
}

static uint64_t padding_for(struct block_store *s, const struct block_file *f)
{
    if (!s->pad_bytes)
        s->pad_bytes = block_io_size_max(f->fd, PAD_BYTES_MAX) / BLOCK_CHUNK_BYTES * BLOCK_CHUNK_BYTES;
    s->has_padded = true;
    return s->pad_bytes;
}

void block_pad_put_rows(struct block_store *s, struct block_batch *batch, const struct block_file *f, uint64_t padding)
{
    struct block_row_key pads = block_key_plain(BLOCK_ROW_PADS);
    block_batch_put(batch, &pads, &(struct block_row_mark){0}, sizeof(struct block_row_mark));
    block_file_put_padding(batch, f, padding, s->disk_boot);
}

void block_pad_install(struct block_file *f, uint64_t padding)
{
    f->least_size = f->padding = padding;
    f->pad_unsynced = f->pad_used = true;
    f->pads++;
    f->changes++;
}

uint64_t block_pad_new(struct block_store *s, const struct block_file *f)
{
    const uint64_t padding = s->pads ? padding_for(s, f) : 0;
    return padding && block_io_cut(f->fd, padding) == 0 ? padding : 0;
}

/* The next start has to know that the file may be padded. The rows of a loss are on disk before the size hides it. */
static int lengthen(struct block_store *s, struct block_file *f)
{
    const uint64_t size = block_size_of(f), padding = padding_for(s, f);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch || size > padding || !padding)
        return batch ? -EFBIG : -ENOMEM;
    block_file_put_padding(batch, f, padding, BLOCK_PADDING_PLANNED);
    int r = block_store_commit(s, batch, f->losses != 0);
    if (r < 0)
        return r;
    r = resize(s, f, size, padding);
    if (r == -EFBIG) { /* some file systems let us seek further than their files reach */
        s->pad_bytes = padding / 2;
        return -EAGAIN;
    }
    if (r < 0)
        return block_space_write_error(s, r);
    block_batch_clear(batch);
    block_pad_put_rows(s, batch, f, padding);
    r = block_store_commit(s, batch, false);
    pthread_mutex_lock(&s->lock);
    block_pad_install(f, padding);
    pthread_mutex_unlock(&s->lock);
    return r < 0 ? block_store_fail(s, r, "padding a data file") : 0;
}

int block_pad(struct block_store *s, struct block_file *f)
{
    pthread_mutex_lock(&s->lock);
    while (f->pad_busy)
        pthread_cond_wait(&s->changed, &s->lock);
    f->pad_used = true;
    const bool is_padded = f->padding && f->knows_size && !f->is_cut, pads = s->pads;
    pthread_mutex_unlock(&s->lock);
    int r = is_padded ? 0 : block_size_check_all(s, f);
    if (is_padded || r < 0 || (!pads && !f->losses))
        return r;
    pthread_mutex_lock(&s->lock);
    block_file_claim_padding(s, f);
    const bool is_due = !f->padding || f->is_cut;
    r = is_due && size_is_needed(f, pads) ? -EAGAIN : 0;
    pthread_mutex_unlock(&s->lock);
    if (r == 0 && is_due && pads)
        r = lengthen(s, f);
    pthread_mutex_lock(&s->lock);
    block_file_unclaim_padding(s, f);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* ---- writing ---- */

static int write_below_end(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at)
{
    if (!block_pad_covers(f, at + n))
        return -EFBIG;
    const int r = block_io_write(f->fd, p, n, at);
    if (r < 0)
        (void)block_space_write_error(s, r);
    return r;
}

int block_pad_write(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at)
{
    if (f->padding)
        return write_below_end(s, f, p, n, at);
    const int r = block_pad(s, f) ?: write_below_end(s, f, p, n, at);
    pthread_mutex_lock(&s->lock);
    block_file_reaches(f, r == 0 ? at + n : 0);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* A file that is only cached has CRCs for all its chunks. They must be verified again before a fill hides a cut. Lock held. */
static void doubt_if_cut(struct block_store *s, struct block_file *f)
{
    const uint64_t size = block_size_of(f);
    if (f->filled_size ? size < f->filled_size : trusts_beyond(f, size))
        block_trust_doubt_file(s, f);
    f->filled_size = size;
}

int block_pad_fill(struct block_store *s, struct block_file *f, const void *p, uint32_t n, uint64_t at)
{
    pthread_mutex_lock(&s->lock);
    const bool pads = f->written || f->padding;
    if (!pads)
        doubt_if_cut(s, f);
    pthread_mutex_unlock(&s->lock);
    const int r = (pads ? block_pad(s, f) : 0) ?: write_below_end(s, f, p, n, at);
    pthread_mutex_lock(&s->lock);
    f->filled_size = pads || r < 0 ? 0 : max(f->filled_size, at + n);
    pthread_mutex_unlock(&s->lock);
    return r == -EAGAIN ? -CV_BUSY : r == -ENOSPC || r == -EDQUOT ? -CV_NO_SPACE : r;
}

/* ---- back to the true size ---- */

struct trim {
    struct block_file *file; /* held */
    uint64_t size;
};

static int delete_row(struct block_store *s, uint64_t file_id)
{
    struct block_row_key key = block_key_u64(BLOCK_ROW_PADDING, file_id);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    block_batch_delete(batch, &key);
    return block_store_commit(s, batch, false);
}

/* Lock held. */
static bool is_calm(const struct block_file *f)
{
    list_for_each (e, &f->blocks) {
        const struct block *b = list_entry(e, struct block, of_file);
        if ((b->busy && !b->checking) || b->open || b->watched || b->filling)
            return false;
    }
    return !f->busy;
}

/* Errors: -CV_BUSY it has open chunks. Now that it is loaded, they are going to be sealed. */
static int add_block(struct block_store *s, struct trim *t, uint32_t index)
{
    struct block *b;
    int r = block_hold(s, t->file->key, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (b->file == t->file)
        t->size = max(t->size, block_place_of(b, b->length));
    r = b->open ? -CV_BUSY : 0;
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return r;
}

static int find_true_size(struct block_store *s, struct trim *t)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, t->file->key), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int failed = 0, r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        const int added = add_block(s, t, get_be32(key.p + prefix.n));
        failed = min(failed, added);
    }
    return r ?: failed;
}

/* Returns 1 if the file can be trimmed, unless block_pad() comes first. */
static int plan_trim(struct block_store *s, uint64_t inode, uint64_t file_id, struct trim *ret)
{
    struct block_file *f;
    int r = block_file_hold(s, BLOCK_FILE_BACKING, inode, &f);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    const bool is_gone = !f->exists || f->id != file_id, is_due = !is_gone && !f->lost && is_calm(f);
    f->pad_used &= !is_due;
    pthread_mutex_unlock(&s->lock);
    *ret = (struct trim){f};
    r = is_gone ? delete_row(s, file_id) : is_due ? find_true_size(s, ret) ?: 1 : 0;
    if (r != 1)
        block_file_unhold(s, f);
    return r == -CV_BUSY ? 0 : r;
}

static int trim(struct block_store *s, const struct trim *t)
{
    struct block_file *f = t->file;
    if (block_file_use(s, f) < 0)
        return 0; /* who reads it finds it missing */
    pthread_mutex_lock(&s->lock);
    block_file_claim_padding(s, f);
    const bool is_due = !f->pad_used && !f->retired && !f->tearing;
    pthread_mutex_unlock(&s->lock);
    int r = is_due && f->padding ? resize(s, f, min(t->size, (uint64_t)f->padding), 0) : 0;
    r = r < 0 ? block_space_write_error(s, r) : is_due ? delete_row(s, f->id) : 0;
    pthread_mutex_lock(&s->lock);
    block_file_unclaim_padding(s, f);
    pthread_mutex_unlock(&s->lock);
    block_file_unuse(s, f);
    return r == -CV_NO_SPACE ? 0 : r;
}

/* Returns 1 if there are more rows. */
static int trim_some(struct block_store *s, struct block_iter *i)
{
    struct trim trims[TRIM_AT_A_TIME];
    struct block_row_key key;
    int count = 0, r = 0, more = 1;
    for (int n = 0; r >= 0 && n < TRIM_AT_A_TIME && (more = block_iter_next(i, &key)) == 1; n++) {
        struct block_row_padding row;
        s->trim_next = get_be64(key.p + 1) + 1;
        r = block_iter_row(i, &row, sizeof(row)) ?: plan_trim(s, row.inode, s->trim_next - 1, &trims[count]);
        count += r == 1;
    }
    if (r >= 0 && count) /* or a power cut could leave open chunks in a file that looks cut */
        r = block_store_sync_index(s);
    for (int n = 0; n < count; n++) {
        r = r < 0 ? r : trim(s, &trims[n]);
        block_file_unhold(s, trims[n].file);
    }
    return r < 0 ? r : more;
}

int block_pad_trim(struct block_store *s, uint64_t until_ns)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_PADDING);
    struct block_row_key from = block_key_u64(BLOCK_ROW_PADDING, s->trim_next);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = s->has_padded ? block_iter_new(s->index, &prefix, &from, &i) ?: 1 : 0;
    while (r == 1 && clock_ns() < until_ns)
        r = trim_some(s, i);
    if (r == 0)
        s->trim_next = 0;
    return r < 0 ? block_store_index_error(s, r) : 0;
}

/* ---- at the start ---- */

/* A crash may have taken a padding that was not synced. Nothing that it had to protect has outlasted that crash.
 * Returns whether the row stays. */
static bool recover_row(struct block_store *s, struct block_batch *batch, const struct block_row_key *key,
                        struct block_row_padding *row)
{
    char name[BLOCK_NAME_MAX];
    struct stat st;
    block_dir_name(BLOCK_FILE_BACKING, get_be64(key->p + 1), name);
    if (row->boot == BLOCK_PADDING_SYNCED || row->boot == s->disk_boot)
        return true;
    if (fstatat(s->dir.fd, name, &st, 0) == 0 && (uint64_t)st.st_size != row->size) {
        block_batch_delete(batch, key);
        return false;
    }
    row->boot = s->disk_boot;
    block_batch_put(batch, key, row, sizeof(*row));
    return true;
}

int block_pad_recover(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_PADDING), key = block_key_plain(BLOCK_ROW_PADS);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    struct block_row_mark mark;
    int r = batch ? block_index_get(s->index, &key, false, &mark, sizeof(mark)) : -ENOMEM;
    const bool is_allowed = r == 0;
    if (r == 0 || r == -ENOENT)
        r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_row_padding row;
        r = block_iter_row(i, &row, sizeof(row));
        if (r == 0 && recover_row(s, batch, &key, &row))
            s->has_padded = true;
    }
    s->pads = is_allowed || s->has_padded;
    return r == 0 && block_batch_count(batch) ? block_store_commit(s, batch, false) : r;
}
