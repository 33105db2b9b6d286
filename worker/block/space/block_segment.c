/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Appends small cached files to *segments*, files that store them one after the other. An open segment counts as used
 * space with its full size, and a closed one with its real length. Two segments are open: one for fills, and one for
 * the entries that survive an eviction, which may use the space that is set aside for them.
 */
#include "worker/block/space/block_segment.h"

#include <sys/stat.h>
#include <sys/uio.h>

#include "base/bytes.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_file.h"
#include "worker/block/state/block_space.h"

static uint64_t align_up(uint64_t n)
{
    return (n + BLOCK_SEGMENT_ALIGN - 1) / BLOCK_SEGMENT_ALIGN * BLOCK_SEGMENT_ALIGN;
}

static void put_row(struct block_store *s, struct block_batch *batch, const struct block_file *f, uint64_t bytes,
                    bool closed)
{
    struct block_row_key key = block_key_u64(BLOCK_ROW_SEGMENT, f->key);
    struct block_row_key active = block_key_u64(BLOCK_ROW_ACTIVE, f->key);
    struct block_row_segment row = {
        .closed = closed,
        .directory_id = s->dir.identity.directory_id,
        .bytes = bytes,
        .exported = f->exported,
    };
    struct block_row_mark mark = {};
    block_batch_put(batch, &key, &row, sizeof(row));
    if (closed)
        block_batch_delete(batch, &active);
    else
        block_batch_put(batch, &active, &mark, sizeof(mark));
}

static void add_used(struct block_store *s, struct block_batch *batch, int64_t delta)
{
    struct block_row_key used = block_key_u32(BLOCK_ROW_USED, s->dir.identity.directory_id);
    block_batch_add(batch, &used, delta);
}

/* Mark the segment as closed, and reduce its used space from `charged` to its real length. The caller has claimed the
 * file. */
static int close_segment(struct block_store *s, struct block_file *f, uint64_t charged, uint64_t length)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    put_row(s, batch, f, length, true);
    add_used(s, batch, (int64_t)(length - charged));
    int r = block_store_commit_cleanup(s, batch, false);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    block_space_free(s, charged - length);
    pthread_mutex_unlock(&s->lock);
    return 0;
}

static int begin_segment(struct block_store *s, struct block_file **ret)
{
    uint64_t id;
    struct block_file *f;
    int r = block_store_file_id(s, &id);
    if (r == 0)
        r = block_file_hold(s, BLOCK_FILE_SEGMENT, id, &f);
    if (r < 0)
        return r;
    struct block_segment_head head = {.directory_id = s->dir.identity.directory_id, .segment_id = id};
    block_segment_head_finish(&head);
    r = block_file_create(s, f, id, 0);
    if (r < 0) {
        block_file_unhold(s, f);
        return r;
    }
    r = block_io_write(f->fd, &head, sizeof(head), 0);
    if (r < 0)
        r = block_space_write_error(s, r, "write of a segment");
    struct block_batch *batch cleanup(block_batch_free_p) = r == 0 ? block_batch_new() : NULL;
    if (r == 0 && !batch)
        r = -ENOMEM;
    if (r == 0) {
        struct block_row_key creating = block_key_u64(BLOCK_ROW_CREATING, id);
        block_batch_delete(batch, &creating);
        put_row(s, batch, f, s->options.segment_bytes, false);
        add_used(s, batch, s->options.segment_bytes);
        r = block_store_commit(s, batch, false);
    }
    if (r < 0) { /* the BLOCK_ROW_CREATING stays, so the next start unlinks the file */
        f->exists = false;
        block_file_unuse(s, f);
        block_file_unhold(s, f);
        return r;
    }
    *ret = f;
    return 0;
}

/* Close the segment that w appends to. The caller has set w->rolling, which keeps other appends out. */
static int leave_segment(struct block_store *s, struct block_seg_writer *w)
{
    pthread_mutex_lock(&s->lock);
    block_file_claim(s, w->file); /* claim the file, because an export changes the same row */
    pthread_mutex_unlock(&s->lock);
    int r = close_segment(s, w->file, s->options.segment_bytes, align_up(w->at));
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, w->file);
    if (r == 0) {
        struct block_file *full = take(w->file);
        block_file_unuse_locked(s, full);
        block_file_unhold_locked(s, full);
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Give w a new segment to append to, because it has none or a full one. The caller has set w->rolling, which keeps
 * other appends out. */
static int roll(struct block_store *s, struct block_seg_writer *w)
{
    uint64_t size = s->options.segment_bytes;
    struct block_file *next = NULL;
    int r = w->file ? leave_segment(s, w) : 0;
    if (r < 0)
        return r;
    r = w == &s->survivors ? block_space_reserve_survivor(s, size) : w->reserve(s, size, BLOCK_SPACE_CLEAN);
    if (r < 0)
        return r;
    r = begin_segment(s, &next);
    pthread_mutex_lock(&s->lock);
    enum block_space_for what = w == &s->survivors ? BLOCK_SPACE_WRITTEN : BLOCK_SPACE_CLEAN;
    if (r < 0) {
        block_space_unreserve(s, size, what);
    } else {
        block_space_take(s, size, what);
        w->file = next;
        w->at = sizeof(struct block_segment_head);
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

static uint64_t bytes_of(const struct block_entry *e)
{
    return align_up(sizeof(e->head) + e->head.length);
}

static int write_entries(int fd, struct block_entry *entries, unsigned count)
{
    static char zeros[BLOCK_SEGMENT_ALIGN];
    struct iovec v[3 * BLOCK_PACK_MAX];
    unsigned n = 0;
    for (struct block_entry *e = entries; e < entries + count; e++) {
        block_entry_head_finish(&e->head);
        v[n++] = (struct iovec){&e->head, sizeof(e->head)};
        v[n++] = (struct iovec){(void *)(uintptr_t)e->data, e->head.length};
        v[n++] = (struct iovec){zeros, bytes_of(e) - sizeof(e->head) - e->head.length};
    }
    return block_io_writev(fd, v, n - 1, entries->offset);
}

int block_segment_append(struct block_store *s, struct block_seg_writer *w, struct block_entry *entries, unsigned count,
                         struct block_file **ret_file)
{
    assert(count && count <= BLOCK_PACK_MAX);
    int r = 0;
    pthread_mutex_lock(&s->lock);
    for (;;) {
        while (w->rolling)
            pthread_cond_wait(&s->changed, &s->lock);
        if (w->file && w->at + bytes_of(entries) <= s->options.segment_bytes)
            break;
        w->rolling = true;
        pthread_mutex_unlock(&s->lock);
        r = roll(s, w);
        pthread_mutex_lock(&s->lock);
        w->rolling = false;
        pthread_cond_broadcast(&s->changed);
        if (r < 0) {
            pthread_mutex_unlock(&s->lock);
            return r;
        }
    }
    struct block_file *f = w->file;
    unsigned n = 0;
    do {
        entries[n].offset = (uint32_t)w->at;
        w->at += bytes_of(&entries[n++]);
    } while (n < count && w->at + bytes_of(&entries[n]) <= s->options.segment_bytes);
    f->refs++;
    f->users++;
    f->writers++;
    f->changes++;
    pthread_mutex_unlock(&s->lock);

    r = write_entries(f->fd, entries, n);
    block_file_unuse(s, f);
    if (r < 0) {
        pthread_mutex_lock(&s->lock);
        block_segment_appended(s, f);
        pthread_mutex_unlock(&s->lock);
        return block_space_write_error(s, r, "write of a segment");
    }
    *ret_file = f;
    return (int)n;
}

void block_segment_appended(struct block_store *s, struct block_file *f)
{
    assert(f->writers > 0);
    f->writers--;
    block_file_unhold_locked(s, f);
}

int block_segment_close(struct block_store *s, uint64_t id, uint64_t *ret_length)
{
    struct block_seg_writer *writers[] = {&s->fills, &s->survivors}, *w = NULL;
    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; i < array_size(writers); i++)
        if (writers[i]->file && writers[i]->file->key == id && !writers[i]->rolling)
            w = writers[i];
    if (w)
        w->rolling = true;
    pthread_mutex_unlock(&s->lock);
    if (!w)
        return -CV_BUSY;
    *ret_length = align_up(w->at);
    int r = leave_segment(s, w);
    pthread_mutex_lock(&s->lock);
    w->rolling = false;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
    return r;
}

int block_segment_recover(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_ACTIVE), key;
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, NULL, &i);
    while (r >= 0 && (r = block_iter_next(i, &key)) == 1) {
        struct block_file *f;
        struct block_row_segment row;
        uint64_t id = get_be64(key.p + 1);
        struct block_row_key row_key = block_key_u64(BLOCK_ROW_SEGMENT, id);
        r = block_index_get(s->index, &row_key, false, &row, sizeof(row));
        if (r == 0)
            r = block_file_hold(s, BLOCK_FILE_SEGMENT, id, &f);
        if (r < 0)
            return r;
        struct stat st = {};
        r = block_file_use(s, f);
        if (r == 0) {
            r = fstat(f->fd, &st) < 0 ? -errno : 0;
            block_file_unuse(s, f);
        } else if (r == -ENOENT) {
            r = 0; /* readers of the segment's blocks will find the file missing */
        }
        if (r == 0)
            r = close_segment(s, f, row.bytes, min(align_up((uint64_t)st.st_size), row.bytes));
        block_file_unhold(s, f);
    }
    return r;
}
