/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies checksummed chunks against the CRCs in the index. */
#include "worker/block/read/block_check.h"

#include <fcntl.h>

#include "base/hash.h"
#include "base/log.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_size.h"
#include "worker/block/state/block_state.h"
#include "worker/block/state/block_trust.h"

int block_check_row(struct block_store *s, const struct block *b, uint32_t chunk, bool must_not_block,
                    uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length)
{
    struct block_row_key key = block_key_chunk(b->inode, b->index, (uint8_t)chunk);
    struct block_row_chunk row;
    const int r = block_index_get(s->index, &key, must_not_block, &row, sizeof(row));
    if (r == 0) {
        memcpy(ret_crc, row.unit_crc, sizeof(row.unit_crc));
        *ret_length = row.length;
    }
    return r;
}

int block_check_entry(const struct block *b, uint32_t ret_crc[BLOCK_CHUNK_UNITS], uint32_t *ret_length)
{
    assert(b->packed);
    memset(ret_crc, 0, BLOCK_CHUNK_UNITS * sizeof(*ret_crc));
    memcpy(ret_crc, b->entry_crc, sizeof(b->entry_crc));
    *ret_length = b->length;
    return 0;
}

/* Read length bytes from `at`, and compare each unit with crc. crc NULL: only check that they can be read. *ret_short:
 * the file ended early. */
static int compare(int fd, uint64_t at, uint32_t length, const uint32_t *crc, bool *ret_short)
{
    void *unit cleanup(freep) = block_io_alloc(BLOCK_UNIT_BYTES);
    if (!unit)
        return -ENOMEM;
    for (uint32_t u = 0; u * BLOCK_UNIT_BYTES < length; u++) {
        uint32_t n = min(length - u * BLOCK_UNIT_BYTES, BLOCK_UNIT_BYTES);
        size_t got = 0;
        int r = block_io_read(fd, unit, n, at + u * BLOCK_UNIT_BYTES, &got);
        if (block_io_lost(r))
            return -CV_DATA_DAMAGED; /* the disk reports the loss itself */
        if (r < 0)
            return r;
        *ret_short |= got < n;
        memset((char *)unit + got, 0, n - got); /* the file ends before zeros that were never written */
        if (crc && crc32c(0, unit, n) != crc[u])
            return -CV_DATA_DAMAGED;
    }
    return 0;
}

/* Read a chunk of a claimed block and compare it with the index. from_disk: evict it from the page cache first. */
static int read_chunk(struct block_store *s, struct block *b, uint32_t chunk, bool from_disk, uint32_t *ret_length,
                      bool *ret_short)
{
    uint32_t crc[BLOCK_CHUNK_UNITS], length;
    bool open = b->open & 1ull << chunk;
    int r = open        ? 0
            : b->packed ? block_check_entry(b, crc, &length)
                        : block_check_row(s, b, chunk, false, crc, &length);
    if (r < 0)
        return block_store_index_error(s, r == -ENOENT ? -CV_BAD_CHECKSUM : r);
    if (open)
        length = block_chunk_length(b, chunk);
    struct block_file *f = b->file;
    r = block_file_use(s, f);
    if (r == 0) {
        uint64_t at = block_place_of(b, chunk * BLOCK_CHUNK_BYTES);
        pthread_mutex_lock(&s->lock);
        if (length)
            block_trust_before_read(s, b, chunk * BLOCK_CHUNK_BYTES, length);
        pthread_mutex_unlock(&s->lock);
        if (from_disk && length)
            (void)posix_fadvise(f->fd, (off_t)at, length, POSIX_FADV_DONTNEED);
        r = compare(f->fd, at, length, open ? NULL : crc, ret_short);
        if (*ret_short)
            block_size_check(s, f);
        block_file_unuse(s, f);
    } else if (r == -ENOENT || block_io_lost(r)) {
        r = -CV_DATA_DAMAGED;
    }
    *ret_length = length;
    return r;
}

int block_check_chunk(struct block_store *s, struct block *b, uint32_t chunk)
{
    assert(b->busy && chunk < 64);
    uint64_t bit = 1ull << chunk;
    uint32_t length = 0;
    bool is_truncated = false;
    int r;
    uint32_t doubts;
    pthread_mutex_lock(&s->lock);
    do {
        doubts = b->file->doubts;
        pthread_mutex_unlock(&s->lock);
        r = read_chunk(s, b, chunk, false, &length, &is_truncated);
        pthread_mutex_lock(&s->lock);
    } while (r == 0 && doubts != b->file->doubts);
    s->stats.verified_bytes += length;
    if (r == 0) {
        b->checked |= bit & ~b->open;
        block_note_checked(b, b->file);
        b->damaged &= ~bit;
    } else if (r == -CV_DATA_DAMAGED) {
        s->stats.damaged_chunks += !(b->damaged & bit);
        b->damaged |= bit;
        b->checked &= ~bit;
        block_trust_announce(s, b);
        if (is_truncated) /* a later write would turn the lost part into a hole */
            block_trust_withdraw_file(s, b->file);
    }
    pthread_mutex_unlock(&s->lock);
    if (r == -CV_DATA_DAMAGED)
        log_warn(r, "verify inode %llu, block %u, chunk %u", (unsigned long long)b->inode, b->index, chunk);
    return r;
}

int block_check_settle(struct block_store *s, struct block *b)
{
    assert(b->busy);
    pthread_mutex_lock(&s->lock);
    uint64_t clean = b->damaged & ~b->written;
    bool written = b->damaged & b->written;
    pthread_mutex_unlock(&s->lock);
    int r = clean ? block_drop(s, b, clean) : 0;
    /* -CV_BUSY: the file is exported and in use. The chunk stays, flagged, and is not served. */
    if (r < 0 && r != -CV_BUSY)
        return r;
    return written ? -CV_DATA_DAMAGED : clean ? -ENODATA : 0;
}

/* Raise the size below which the file counts as truncated by another program, for chunks that are about to lose their
 * CRCs. Their verification finds an earlier truncation. Only the file's size can reveal a later one. Lock held. */
static void guard_by_size(struct block_store *s, struct block *b, uint64_t chunks, uint64_t size)
{
    const uint32_t in_file = b->packed ? 0 : block_bytes_below(b, size);
    if (!b->packed && in_file < b->length)
        block_trust_withdraw(s, b, chunks & ~bits_run(0, in_file / BLOCK_CHUNK_BYTES));
    if (in_file)
        block_file_reaches(b->file, block_place_of(b, in_file));
    b->opening |= chunks;
}

int block_check_before_change(struct block_store *s, struct block *b, uint64_t chunks)
{
    pthread_mutex_lock(&s->lock);
    chunks &= b->present & ~b->open;
    pthread_mutex_unlock(&s->lock);
    if (!chunks)
        return 0;
    struct block_file *f = b->file;
    int r = block_file_use(s, f);
    if (r < 0)
        return r == -ENOENT ? -CV_DATA_DAMAGED : r;
    block_size_check(s, f);
    r = b->packed ? 0 : block_size_before_write(s, f);
    if (r < 0) {
        block_file_unuse(s, f);
        return r;
    }
    const uint64_t size = block_size_of(f);
    pthread_mutex_lock(&s->lock);
    guard_by_size(s, b, chunks, size);
    block_trust_check_chunks(s, b, chunks);
    uint64_t doubtful = chunks & ~b->checked & ~b->damaged;
    block_file_unuse_locked(s, f);
    pthread_mutex_unlock(&s->lock);
    for (; doubtful && (r == 0 || r == -CV_DATA_DAMAGED); doubtful &= doubtful - 1)
        r = block_check_chunk(s, b, (uint32_t)__builtin_ctzll(doubtful));
    if (r < 0 && r != -CV_DATA_DAMAGED)
        return r;
    r = b->damaged & chunks ? block_check_settle(s, b) : 0;
    if (r < 0 && r != -CV_DATA_DAMAGED && r != -ENODATA)
        return r;
    return b->damaged & chunks & b->written ? -CV_DATA_DAMAGED : b->damaged & chunks ? -ENODATA : 0;
}

int block_inspect(struct block_store *s, const struct block_key *key, uint32_t chunk)
{
    struct block *b;
    uint64_t bit = 1ull << chunk;
    uint32_t length = 0;
    bool is_truncated = false;
    int r = block_take(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    if (b->exists && b->version == key->version && b->present & bit)
        r = read_chunk(s, b, chunk, true, &length, &is_truncated);
    pthread_mutex_lock(&s->lock);
    if (r == -CV_DATA_DAMAGED || (is_truncated && block_stretches_chunks(&b->torn) & bit)) {
        block_trust_withdraw(s, b, bit);
        r = b->written & bit ? -CV_DATA_DAMAGED : -ENODATA;
    }
    pthread_mutex_unlock(&s->lock);
    block_give_back(s, b);
    return r < 0 ? r : (int)length;
}

int block_inspect_file(struct block_store *s, uint64_t inode, uint32_t index)
{
    struct block *b;
    int r = block_take(s, inode, index, &b);
    if (r < 0)
        return r;
    if (b->exists && b->file && b->present & b->written && (r = block_file_use(s, b->file)) == 0)
        block_file_unuse(s, b->file);
    block_give_back(s, b);
    return r == -ENOENT || block_io_lost(r) ? -CV_DATA_DAMAGED : r;
}

int block_discard(struct block_store *s, const struct block_key *key, uint64_t chunks)
{
    struct block *b;
    int r = block_take(s, key->inode, key->index, &b);
    if (r < 0)
        return r;
    if (b->exists && b->version == key->version) {
        pthread_mutex_lock(&s->lock);
        b->damaged |= chunks & b->present & ~b->written & ~b->open;
        block_trust_withdraw(s, b, b->damaged);
        pthread_mutex_unlock(&s->lock);
        r = block_check_settle(s, b);
    }
    block_give_back(s, b);
    return r == -ENODATA || r == -CV_DATA_DAMAGED ? 0 : r;
}
