/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a block in place. block_write_prepare() opens chunks: it deletes their old CRCs from the index, synced, before
 * the first byte changes. block_write_start() and end_write() bracket each write. block_write_sync() brings data and
 * rows to the disk.
 */
#include "worker/block/write/block_bundle.h"
#include "worker/block/write/block_change.h"
#include "worker/block/read/block_check.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/write/block_durable.h"
#include "worker/block/write/block_flow.h"
#include "worker/block/write/block_gaps.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/write/block_unpack.h"

#define SYNC_TRIES 8
#define FULL_TRIES 8

/* ---- the fast path ---- */

static bool ready(const struct block *b, uint32_t offset, uint32_t end)
{
    uint64_t chunks = block_chunks_of(offset, end), tail = block_change_growing_past(b, end);
    if (b->busy || b->file->busy || b->file->fd < 0 || !b->watched || (b->open & chunks) != chunks ||
        b->damaged & chunks)
        return false;
    return end <= b->length || (end <= b->allocated && !(tail & b->filling) && !(tail & b->present & ~b->open));
}

int block_write_start(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset, uint32_t n,
                      struct block_write *ret)
{
    uint32_t end = offset + n;
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, key->inode, key->index);
    int r = s->failed ? -CV_STOPPING : !b || b->loading ? -CV_NOT_PREPARED : 0;
    if (r == 0)
        r = block_write_allowed(b, key, epoch, offset, end);
    if (r == 0 && (!ready(b, offset, end) || !block_gaps_note(b, offset, end)))
        r = -CV_NOT_PREPARED;
    if (r == 0) {
        if (end > b->length) {
            b->length = end;
            b->unsaved = true;
        }
        block_store_unsynced(s, b->file);
        block_policy_write(&s->policy, &b->heat, n);
        b->recent = true;
        b->calm = 0;
        b->writers++;
        b->file->writers++;
        b->file->users++;
        *ret = (struct block_write){
            .fd = b->file->fd,
            .fd_offset = ((uint64_t)b->index << b->file->shift) + offset,
            .offset = offset,
            .length = n,
            .losses = b->file->losses,
            .block = b,
            .file = b->file,
        };
    }
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Finish a write that block_write_start() began. Errors: `result`; -EAGAIN another program has truncated the file. */
static int end_write(struct block_store *s, const struct block_write *w, int result)
{
    struct block *b = w->block;
    pthread_mutex_lock(&s->lock);
    result = result >= 0 && w->file->losses != w->losses ? -EAGAIN : result;
    assert(b->writers > 0 && w->file->writers > 0);
    b->writers--;
    if (result >= 0)
        b->unsaved |= block_stretches_sub(&b->torn, w->offset, w->offset + w->length);
    block_store_unsynced(s, w->file); /* queue the file again: it may have been synced since the write started */
    if (--w->file->writers == 0 || b->writers == 0)
        pthread_cond_broadcast(&s->changed);
    if (result >= 0) {
        b->unsaved |= b->in_file < w->offset + w->length;
        block_flow_note(s, w->file, w->fd_offset, w->length);
    }
    block_file_unuse_locked(s, w->file);
    pthread_mutex_unlock(&s->lock);
    return result;
}

/* ---- opening chunks ---- */

/* Plan the change that a write of [offset, end) needs. Lock held. Errors: -ENODATA a partly overwritten chunk must
 * first be fetched from the under file system; -EAGAIN sync the file first. */
static int plan(const struct block *b, uint32_t offset, uint32_t end, struct block_change *x)
{
    int r = block_change_keeps_rest(b, offset, end);
    if (r < 0)
        return r;
    *x = block_change_none(b);
    x->opened = block_chunks_of(offset, end) & (~b->open | b->damaged);
    x->replaced = x->opened & (b->damaged | (~b->present & bits_run(0, block_chunk_count(b->base_length))));
    x->data_offset = offset;
    x->data_end = end;
    if (end > b->length)
        x->opened |= block_change_short_tail(b, b->length);
    block_change_cover(b, max(end, b->length), x);
    x->sync = (x->opened & b->present) != 0;
    x->watch = true;
    return block_gaps_fill(b, offset, end, &x->filled) ? 0 : -EAGAIN;
}

/* Apply the change that opens the write's chunks. The block is claimed. */
static int open_chunks(struct block_store *s, struct block *b, struct block_change *x, const void *data)
{
    struct block_file *f = b->file;
    x->data = data;
    x->replaced = data ? x->replaced : 0;
    /* Reserving may evict, so it comes before we count as a writer. */
    int r = x->replaced ? block_change_reserve(s, b, x) : 0;
    if (r < 0)
        return r;
    if (x->replaced)
        block_change_join_writers(s, f);
    r = block_file_use(s, f);
    if (r == 0) {
        r = block_size_before_write(s, f) ?: block_change(s, b, x);
        block_file_unuse(s, f);
    }
    if (r < 0)
        block_change_unreserve(s, x);
    if (x->replaced)
        block_change_leave_writers(s, f);
    return r;
}

int block_write_prepare(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset,
                        const void *data, uint32_t n)
{
    struct block *b;
    struct block_change x;
    uint32_t end = offset + n;
    int r = block_store_check(s);
    if (r == 0)
        r = block_hold(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    r = block_change_claim(s, b, offset, end) ?: block_unpack_to_write(s, b, epoch);
    pthread_mutex_lock(&s->lock);
    if (r == 0)
        r = block_write_allowed(b, key, epoch, offset, end);
    uint64_t partly = r == 0 ? block_change_partly(b, offset, end) : 0;
    pthread_mutex_unlock(&s->lock);
    if (r == 0)
        r = block_check_before_change(s, b, partly);
    pthread_mutex_lock(&s->lock);
    if (r == 0)
        r = plan(b, offset, end, &x);
    const uint64_t blank = r == 0 ? x.opened & ~b->present : 0;
    pthread_mutex_unlock(&s->lock);
    if (r == 0)
        r = open_chunks(s, b, &x, data);
    if (r == -ENOENT)
        r = -CV_DATA_DAMAGED;
    pthread_mutex_lock(&s->lock);
    b->blank |= r == 0 ? blank : 0;
    block_unclaim(s, b);
    while (r == 0 && b->file && b->file->busy) /* the file is being truncated or exported */
        pthread_cond_wait(&s->changed, &s->lock);
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Write to chunks that are open already. Errors: -CV_NOT_PREPARED; -EAGAIN sync the file first. */
static int write_ready(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset,
                       const void *p, uint32_t n)
{
    struct block_write w;
    int r = block_write_start(s, key, epoch, offset, n, &w);
    return r < 0 ? r : end_write(s, &w, block_size_write(s, w.file, p, n, w.fd_offset));
}

static int write_once(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset,
                      const void *p, uint32_t n)
{
    int r;
    for (int tries = 0; (r = write_ready(s, key, epoch, offset, p, n)) == -CV_NOT_PREPARED || r == -EAGAIN; tries++) {
        if (r == -CV_NOT_PREPARED)
            r = block_write_prepare(s, key, epoch, offset, p, n);
        if (r == -EAGAIN)
            r = block_write_sync(s, key->inode);
        if (r < 0 || tries == 64)
            return r < 0 ? r : -CV_BUSY;
    }
    return r;
}

int block_write(struct block_store *s, const struct block_key *key, uint64_t epoch, uint32_t offset, const void *p,
                uint32_t n)
{
    int r;
    for (int tries = 0; (r = write_once(s, key, epoch, offset, p, n)) == -ENOSPC || r == -EDQUOT; tries++) {
        /* Other programs have filled the disk. The used bytes now count as the capacity, so evict clean data. */
        r = tries < FULL_TRIES ? block_store_make_space(s, n) : -CV_NO_SPACE;
        if (r < 0)
            return r;
    }
    return r;
}

/* ---- to the disk ---- */

/* Repeats the save if a block was truncated meanwhile, under another epoch. Errors: -CV_BUSY it was each time. */
static int save_all(struct block_store *s, struct block_file *f)
{
    bool all = false;
    int r = 0;
    for (int tries = 0; r == 0 && !all && tries < SYNC_TRIES; tries++)
        r = block_durable_save(s, f, true, &all);
    return r == 0 && !all ? -CV_BUSY : r;
}

int block_write_sync(struct block_store *s, uint64_t inode)
{
    struct block_file *f;
    /* Do not check for a full index here: each fsync goes to all volumes, so a full one must not refuse it. */
    int r = s->failed ? -CV_STOPPING : block_bundle_sync(s, inode);
    bool has_rows = r > 0;
    if (r >= 0)
        r = block_file_hold(s, BLOCK_FILE_BACKING, inode, &f);
    if (r < 0)
        return r;
    if (f->exists) {
        r = block_file_link_if_due(s, f) ?: block_file_use(s, f);
        if (r == 0) {
            r = save_all(s, f);
            block_file_unuse(s, f);
        }
        has_rows = true;
    }
    block_file_unhold(s, f);
    return r == 0 && has_rows ? block_store_sync_index(s) : r;
}

int block_write_confirm(struct block_store *s, const struct block_key *key, uint32_t from, uint32_t length)
{
    struct block *b;
    struct block_stretch torn;
    int r = block_hold(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    bool has = b->exists && !b->lost && b->version >= key->version && b->length >= length &&
               !(from < length && block_stretches_find(&b->torn, from, length, &torn));
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return has ? 0 : -ENODATA;
}
