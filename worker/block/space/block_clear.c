/* SPDX-License-Identifier: Apache-2.0 */
/* Compacts or evicts a segment of small files: copies the entries that stay to another segment, and unlinks it. */
#include "worker/block/space/block_clear.h"

#include "base/hash.h"
#include "base/log.h"
#include "worker/block/space/block_segment.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_state.h"
#include "worker/block/state/block_use.h"

#define MOVE_MAX 64 /* the most entries that are claimed and committed together */

struct move {
    struct block *block;   /* the clearing thread has claimed and holds this block */
    struct block_file *to; /* the new segment, held; NULL: the entry is dropped */
    uint32_t offset;
    uint64_t checksum_seq;
};

struct clearing {
    struct block_store *s;
    struct block_file *file;
    uint64_t length, copied;
    bool keeps_all;
    struct block_batch *batch;
    struct move moves[MOVE_MAX];
    int count;
    uint8_t data[BLOCK_PACKED_MAX];
};

static bool lives_here(const struct clearing *c, const struct block *b, uint64_t offset)
{
    return b->exists && b->packed && b->file == c->file && b->entry_offset == offset;
}

/* Returns whether the plan evicts enough of the segment: at most 3/4 of it must be copied. */
static bool is_worth_evicting(struct clearing *c)
{
    struct block_store *s = c->s;
    uint64_t resident = 0, staying = 0;
    pthread_mutex_lock(&s->lock);
    list_for_each (e, &c->file->blocks) {
        const struct block *b = list_entry(e, struct block, of_file);
        resident += (uint64_t)block_packed_bytes(b->length);
        staying += b->pinned || !block_use_victims(s, b) ? (uint64_t)block_packed_bytes(b->length) : 0;
    }
    staying += block_use_evicts_unloaded(s, c->file->key) ? 0 : c->length - min(c->length, resident);
    pthread_mutex_unlock(&s->lock);
    return staying <= c->length / 4 * 3;
}

/* Copy an entry to the segment for entries that survive an eviction. Errors: -CV_BAD_CHECKSUM the entry is damaged, and
 * must be dropped. */
static int copy_entry(struct clearing *c, struct move *m, const struct block_entry_head *head, uint64_t offset)
{
    size_t n = 0;
    int r = block_io_read(c->file->fd, c->data, head->length, offset + sizeof(*head), &n);
    if (r < 0 || n < head->length)
        return -CV_BAD_CHECKSUM;
    for (uint32_t u = 0; u * BLOCK_UNIT_BYTES < head->length; u++) {
        uint32_t piece = min(head->length - u * BLOCK_UNIT_BYTES, BLOCK_UNIT_BYTES);
        if (crc32c(0, c->data + u * BLOCK_UNIT_BYTES, piece) != head->crc[u])
            return -CV_BAD_CHECKSUM;
    }
    struct block_entry copy = {*head, c->data};
    r = block_segment_append(c->s, &c->s->survivors, &copy, 1, &m->to);
    if (r > 0) {
        m->offset = copy.offset;
        c->copied += (uint64_t)block_packed_bytes(head->length);
        r = block_store_next_checksum_seq(c->s, m->to, &m->checksum_seq);
    }
    if (r < 0 && m->to) {
        pthread_mutex_lock(&c->s->lock);
        block_segment_appended(c->s, take(m->to));
        pthread_mutex_unlock(&c->s->lock);
    }
    return r;
}

static void put_move(struct clearing *c, const struct move *m, const struct block_entry_head *head)
{
    struct block *b = m->block;
    if (m->to) {
        uint32_t crc[2] = {head->crc[0], head->crc[1]};
        block_put_packed_row(c->batch, b, m->to->key, m->offset, crc, m->checksum_seq);
        return;
    }
    struct block_row_key attachment = block_key_u32(BLOCK_ROW_ATTACHMENT, b->attachment);
    block_batch_add(c->batch, &attachment, -block_packed_bytes(b->length));
    if (b->epoch) {
        pthread_mutex_lock(&c->s->lock);
        struct block copy = *b;
        pthread_mutex_unlock(&c->s->lock);
        copy.packed = false;
        copy.file = NULL;
        block_put_row(c->s, c->batch, &copy);
    } else {
        struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, b->inode, b->index);
        block_batch_delete(c->batch, &key);
    }
}

/* Commit the batch of copied and dropped entries, and then update their blocks in memory. After an error, the blocks
 * stay as they were. */
static int flush_moves(struct clearing *c, int r)
{
    struct block_store *s = c->s;
    if (r == 0 && c->count)
        r = block_store_commit(s, c->batch, false);
    pthread_mutex_lock(&s->lock);
    for (int i = 0; i < c->count; i++) {
        struct move *m = &c->moves[i];
        struct block *b = m->block;
        if (r == 0 && m->to) {
            block_attach(s, b, m->to);
            b->entry_offset = m->offset;
            b->checked = 1;
            b->doubt = b->damaged = 0;
        } else if (r == 0) {
            s->stats.evicted_bytes += (uint64_t)block_packed_bytes(b->length);
            block_use_evicted(s, b, &b->heat, 1);
            b->present = b->checked = b->doubt = b->damaged = 0;
            b->exists = b->epoch != 0;
            b->packed = false;
            b->heat = (struct block_heat){};
            block_attach(s, b, NULL);
        }
        if (m->to)
            block_segment_appended(s, m->to);
        block_unclaim(s, b);
        block_unhold_locked(s, b);
    }
    pthread_mutex_unlock(&s->lock);
    c->count = 0;
    block_batch_clear(c->batch);
    return r;
}

static int clear_entry(struct clearing *c, const struct block_entry_head *head, uint64_t offset)
{
    struct block_store *s = c->s;
    struct move *m = &c->moves[c->count];
    *m = (struct move){};
    int r = block_hold(s, head->inode, 0, &m->block);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    struct block *b = m->block;
    bool lives = lives_here(c, b, offset);
    bool mine = lives && block_try_claim(s, b);
    bool stay = mine && (c->keeps_all || b->pinned || !block_use_victims(s, b));
    if (!mine)
        block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    if (!mine)
        return lives ? -CV_BUSY : 0;
    r = stay ? copy_entry(c, m, head, offset) : 0;
    if (r < 0 && r != -CV_BAD_CHECKSUM) {
        block_give_back(s, b);
        return r;
    }
    put_move(c, m, head);
    c->count++;
    return c->count == MOVE_MAX ? flush_moves(c, 0) : 0;
}

/* Copy or drop each entry of the segment. The entries after a damaged entry header cannot be found, and are deleted
 * with the segment. */
static int clear_entries(struct clearing *c)
{
    uint64_t at = sizeof(struct block_segment_head);
    int r = 0;
    while (r == 0 && at + sizeof(struct block_entry_head) <= c->length) {
        struct block_entry_head head;
        size_t n = 0;
        r = block_io_read(c->file->fd, &head, sizeof(head), at, &n);
        if (block_io_lost(r))
            r = 0;
        if (r < 0)
            break;
        if (n < sizeof(head) || block_entry_head_check(&head) < 0 || head.length > BLOCK_PACKED_MAX) {
            log_warn(0, "segment %016llx: unreadable from byte %llu on, ignoring the rest of it",
                     (unsigned long long)c->file->key, (unsigned long long)at);
            break;
        }
        r = clear_entry(c, &head, at);
        at += (uint64_t)block_packed_bytes(head.length);
    }
    return flush_moves(c, r);
}

/* Delete the segment. First detach the blocks in memory that still point to it, because a damaged entry header has
 * hidden their entries. */
static int finish_clearing(struct clearing *c)
{
    struct block_store *s = c->s;
    struct block_file *f = c->file;
    bool busy = false;
    pthread_mutex_lock(&s->lock);
    list_for_each (e, &f->blocks)
        busy |= list_entry(e, struct block, of_file)->busy;
    if (busy) {
        pthread_mutex_unlock(&s->lock);
        return -CV_BUSY;
    }
    block_file_claim(s, f);
    list_for_each_safe (e, &f->blocks) {
        struct block *b = list_entry(e, struct block, of_file);
        b->present = b->checked = b->doubt = b->damaged = 0;
        b->packed = false;
        b->exists = b->epoch != 0; /* the block's row points to the deleted segment until the block is loaded again */
        block_attach(s, b, NULL);
    }
    pthread_mutex_unlock(&s->lock);
    struct block_row_key dead = block_key_u64(BLOCK_ROW_DEAD, f->key);
    block_file_put_going(s, c->batch, f, c->length);
    block_batch_delete(c->batch, &dead);
    struct block_row_key used = block_key_u32(BLOCK_ROW_USED, s->dir.identity.directory_id);
    /* A file that clients have open counts as used until they release it. Our claim on the file keeps that state
     * stable. */
    if (!block_file_out(s, f))
        block_batch_add(c->batch, &used, -(int64_t)c->length);
    int r = block_store_commit(s, c->batch, true);
    if (r == 0)
        r = block_file_unlink(s, f, c->length);
    pthread_mutex_lock(&s->lock);
    block_file_unclaim(s, f);
    pthread_mutex_unlock(&s->lock);
    return r;
}

/* Returns whether the segment may be cleared now. Lock held. */
static bool may_clear(const struct block_store *s, const struct block_file *f, enum block_segment_why why)
{
    return !f->writers && (why != BLOCK_SEGMENT_NOT_OUT || !block_file_out(s, f));
}

int block_clear_segment(struct block_store *s, uint64_t id, enum block_segment_why why, struct block_freed *freed)
{
    struct block_row_key key = block_key_u64(BLOCK_ROW_SEGMENT, id);
    struct block_row_segment row;
    int r = block_index_get(s->index, &key, false, &row, sizeof(row));
    if (r == 0 && !row.closed) {
        uint64_t length = row.bytes;
        r = why == BLOCK_SEGMENT_ANY ? block_segment_close(s, id, &length) : -CV_BUSY;
        freed->now += row.bytes - length;
        row.bytes = length;
    }
    if (r < 0)
        return r == -ENOENT ? -CV_BUSY : r;
    struct clearing *c cleanup(freep) = block_io_alloc(sizeof(*c));
    struct block_batch *batch cleanup(block_batch_free_p) = c ? block_batch_new() : NULL;
    if (!batch)
        return -ENOMEM;
    c->s = s;
    c->length = row.bytes;
    c->keeps_all = why == BLOCK_SEGMENT_COMPACT;
    c->batch = batch;
    r = block_file_hold(s, BLOCK_FILE_SEGMENT, id, &c->file);
    if (r < 0)
        return r;
    if (!c->keeps_all && !is_worth_evicting(c)) {
        block_file_unhold(s, c->file);
        return -CV_BUSY;
    }
    r = block_file_use(s, c->file);
    bool there = r == 0;
    pthread_mutex_lock(&s->lock);
    if (!may_clear(s, c->file, why))
        r = -CV_BUSY;
    pthread_mutex_unlock(&s->lock);
    if (r == 0)
        r = clear_entries(c);
    if (r == 0 || r == -ENOENT)
        r = finish_clearing(c);
    if (r == 0) {
        uint64_t *sum = block_file_out(s, c->file) ? &freed->later : &freed->now;
        *sum += c->length > c->copied ? c->length - c->copied : 0;
    }
    if (there)
        block_file_unuse(s, c->file);
    block_file_unhold(s, c->file);
    return r;
}
