/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Exports descriptors of data files to clients of this host. An exported file may be unlinked, but is never punched.
 * Its bytes count as used until the clients have closed their descriptors.
 *
 * So eviction cannot take the cold data of an open file, and a large file that is read once would displace warm data.
 * Cold data *crowds* the store when it takes over half of the space that warm data leaves, and less than a quarter of
 * the capacity remains of that space. A file *grows* while over half of what is read of it must be fetched. If open
 * files crowd the store, the reader of a growing file must close its idle descriptors. A growing file that crowds the
 * store by itself is read by message, so that eviction can take the parts that were already read.
 */
#include "worker/block/store/block_export.h"

#include <fcntl.h>
#include <stdio.h>

#include "base/bytes.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_file.h"
#include "worker/block/state/block_space.h"

/* Between two recalls of descriptors, 1/RECALL_PART of the capacity must be fetched. A recall may free nothing, because
 * another client may have the files open. */
#define RECALL_PART 64u

/* Record the export in the file's row. That needs no sync: the row outlasts this process, and no descriptor outlasts
 * this boot. */
static int put_exported(struct block_store *s, struct block_file *f, uint64_t exported)
{
    if (block_store_index_is_full(s)) /* readers must not wait for space */
        return -CV_NO_SPACE;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    if (f->type == BLOCK_FILE_BACKING) {
        pthread_mutex_lock(&s->lock);
        const uint64_t on_disk = f->exported;
        f->exported = exported;
        block_file_put_row(s, batch, f);
        f->exported = on_disk; /* memory keeps the old value until the commit */
        pthread_mutex_unlock(&s->lock);
    } else {
        struct block_row_key key = block_key_u64(BLOCK_ROW_SEGMENT, f->key);
        struct block_row_segment row;
        int r = block_index_get(s->index, &key, false, &row, sizeof(row));
        if (r < 0)
            return block_store_index_error(s, r);
        row.exported = exported;
        block_batch_put(batch, &key, &row, sizeof(row));
    }
    int r = block_store_commit(s, batch, false);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    f->exported = exported;
    block_file_count_held(s, f);
    s->clean_news++;
    pthread_mutex_unlock(&s->lock);
    return 0;
}

int block_export(struct block_store *s, const struct block_read *rd, struct block_export *ret)
{
    struct block_file *f = rd->file;
    if (!f)
        return -ENODATA;
    if (f->type == BLOCK_FILE_BUNDLE)
        return -EOPNOTSUPP;
    int r = 0;
    pthread_mutex_lock(&s->lock);
    block_file_claim(s, f);
    bool out = block_file_out(s, f), gone = f->retired && !out;
    pthread_mutex_unlock(&s->lock);
    if (gone)
        r = -ENODATA; /* the file was removed during the export, and its space is freed */
    else if (!out)
        r = put_exported(s, f, block_file_exported(s, f) ? f->exported ^ BLOCK_EXPORT_IDLE : s->boot);
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, f);
    pthread_mutex_unlock(&s->lock);
    if (r < 0)
        return r;
    char path[48];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", rd->fd);
    r = block_io_open(AT_FDCWD, path, O_RDONLY, &ret->fd);
    ret->file_id = f->id;
    ret->segment = f->type == BLOCK_FILE_SEGMENT;
    return r;
}

/* Returns whether rarely read data (cold_bytes) in files that clients have open would soon force eviction to take
 * frequently read (warm) data. That is so if it takes over half of the space that warm data leaves, and the rest of
 * that space is under a quarter of the capacity. Lock held. */
static bool crowds(const struct block_store *s, uint64_t cold_bytes, uint64_t evictable)
{
    const uint64_t kept = s->stats.warm_bytes + s->capacity - block_policy_low_water(&s->policy, s->capacity);
    const uint64_t space = max(evictable - min(evictable, kept), s->capacity / 10);
    return cold_bytes > space / 2 && cold_bytes + s->capacity / 4 > space;
}

enum block_export_advice block_export_advise(struct block_store *s, uint64_t inode, uint64_t file_bytes,
                                             uint64_t evictable)
{
    enum block_export_advice advice = BLOCK_EXPORT_GIVE;
    pthread_mutex_lock(&s->lock);
    const struct block_file *f = block_file_find(s, BLOCK_FILE_BACKING, inode);
    if (f && !f->loading && f->growth && f->warm_bytes + f->cold_bytes < file_bytes) {
        const bool until_boot = block_file_exported(s, f) && f->exported != s->boot;
        if (s->stats.filled_bytes >= s->recall_at && crowds(s, s->held_bytes, evictable))
            advice = BLOCK_EXPORT_RECALL;
        else if (!until_boot && crowds(s, f->cold_bytes, evictable))
            advice = BLOCK_EXPORT_WITHHOLD;
    }
    pthread_mutex_unlock(&s->lock);
    return advice;
}

void block_export_recalled(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    s->recall_at = s->stats.filled_bytes + s->capacity / RECALL_PART;
    pthread_mutex_unlock(&s->lock);
}

int block_export_until_boot(struct block_store *s, uint64_t file_id)
{
    pthread_mutex_lock(&s->lock);
    struct block_file *f = block_file_hold_id(s, file_id);
    if (f)
        block_file_claim(s, f);
    bool there = f && !f->retired && block_file_exported(s, f);
    pthread_mutex_unlock(&s->lock);
    if (!f)
        return -ENODATA;
    int r = !there ? -ENODATA : f->exported == s->boot ? put_exported(s, f, s->boot & ~BLOCK_EXPORT_ENDS) : 0;
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, f);
    pthread_mutex_unlock(&s->lock);
    block_file_unhold(s, f);
    return r;
}

/* If clients may have descriptors of the file in this row, keep the file exported until the next boot, and return 1. */
static int row_until_boot(struct block_store *s, struct block_iter *i, const struct block_row_key *key)
{
    const bool backing = key->p[0] == BLOCK_ROW_FILE;
    struct block_row_file file = {};
    struct block_row_segment segment = {};
    struct block_file *f;
    int r = backing ? block_iter_row(i, &file, sizeof(file)) : block_iter_row(i, &segment, sizeof(segment));
    if (r < 0 || (backing ? file.exported : segment.exported) != s->boot)
        return r;
    r = block_file_hold(s, backing ? BLOCK_FILE_BACKING : BLOCK_FILE_SEGMENT, get_be64(key->p + 1), &f);
    if (r < 0)
        return r;
    r = block_export_until_boot(s, f->id);
    block_file_unhold(s, f);
    return r == -ENODATA ? 0 : r ?: 1;
}

static int kind_until_boot(struct block_store *s, enum block_row_kind kind, int *count)
{
    struct block_row_key prefix = block_key_plain(kind), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        r = row_until_boot(s, i, &key);
        *count += r == 1;
    }
    return r;
}

int block_export_all_until_boot(struct block_store *s)
{
    int count = 0;
    int r = kind_until_boot(s, BLOCK_ROW_FILE, &count) ?: kind_until_boot(s, BLOCK_ROW_SEGMENT, &count);
    return r < 0 ? block_store_index_error(s, r) : count;
}

uint64_t block_export_whole_max(struct block_store *s)
{
    struct block_store_status status;
    block_store_status(s, &status);
    return status.capacity_bytes / 2;
}

/* Free the space of an unlinked file that clients had open. Errors: -ENOENT no such file has this id. */
static int forget_left(struct block_store *s, uint64_t file_id)
{
    struct block_row_key key = block_key_u64(BLOCK_ROW_LEFT, file_id);
    struct block_row_key used = block_key_u32(BLOCK_ROW_USED, s->dir.identity.directory_id);
    struct block_row_left row;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r < 0)
        return r == -ENOENT ? r : block_store_index_error(s, r);
    if (block_store_index_is_full(s))
        return -CV_NO_SPACE;
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    block_batch_delete(batch, &key);
    block_batch_add(batch, &used, -(int64_t)row.bytes);
    r = block_store_commit(s, batch, false);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    block_space_free(s, row.bytes);
    block_space_left(s, -(int64_t)row.bytes);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

int block_export_release(struct block_store *s, uint64_t file_id)
{
    int r = forget_left(s, file_id);
    if (r != -ENOENT)
        return r;
    /* The file is not unlinked, so end its export, and it may be punched again. If it is not in memory,
     * block_file_hold() applies the release when it loads the file. */
    pthread_mutex_lock(&s->lock);
    struct block_file *f = block_file_hold_id(s, file_id);
    if (f)
        block_file_claim(s, f);
    bool gone = !f || f->retired;
    pthread_mutex_unlock(&s->lock);
    r = 0;
    if (f && !gone && block_file_out(s, f))
        r = put_exported(s, f, f->exported == s->boot ? 0 : f->exported ^ BLOCK_EXPORT_IDLE);
    if (f) {
        pthread_mutex_lock(&s->lock);
        block_file_unclaim(s, f);
        pthread_mutex_unlock(&s->lock);
        block_file_unhold(s, f);
    }
    if (!gone)
        return r;
    /* The file may have been unlinked since the first forget_left(), so try again to free its space. This cannot
     * miss the file: the index records an unlinked but open file (BLOCK_ROW_LEFT) before its struct leaves memory. */
    r = forget_left(s, file_id);
    return r == -ENOENT ? 0 : r;
}

int block_export_left(struct block_store *s, uint64_t after, uint64_t *out, int max)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_LEFT), key;
    struct block_row_key from = block_key_u64(BLOCK_ROW_LEFT, after + 1);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int n = 0, r = block_iter_new(s->index, &prefix, &from, &i);
    while (r >= 0 && n < max && (r = block_iter_next(i, &key)) == 1)
        out[n++] = get_be64(key.p + 1);
    return r < 0 ? block_store_index_error(s, r) : n;
}
