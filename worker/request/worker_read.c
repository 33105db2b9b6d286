/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles the request block_read. Whole 64 KiB units are sent by sendfile with their checksums from the index, which
 * the reader checks. Other ranges are copied from verified chunks (block_trust.c), with one checksum. A file that was
 * just written has no checksums in the index yet. If it is finished, they are computed, and sendfile serves it too.
 * Disk I/O runs in the disk's queue before the response is queued, so no other response waits for it. Missing data is
 * fetched. If there is no space to cache it, it is fetched for this one response.
 *
 * A response is shorter than requested only at the end of the block's content. Holes are zeros, also beyond the end of
 * the file on disk. If the checksums do not match, the reader retries with BLOCK_VERIFY. Bundled files, and the intact
 * parts of a chunk with lost bytes, are read only by this request.
 */
#include <errno.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/disk/page_cache.h"
#include "rpc/rpc_buffer.h"
#include "worker/block/disk/block_io.h"
#include "worker/fill/reader_trees.h"
#include "worker/request/worker_request.h"

#define CRCS_MAX (WORKER_READ_MAX / BLOCK_UNIT_BYTES + 1)

static void try_read(struct worker_request *q);

/* Returns whether the response may carry the stored CRC of each 64 KiB unit, so that the client verifies the data. */
static bool by_units(const struct worker_request *q)
{
    return !q->plain && q->length >= BLOCK_UNIT_BYTES;
}

static void end_read(struct worker_request *q)
{
    block_read_end(q->store, &q->read);
}

static void fail(struct worker_request *q, int r)
{
    const bool has_left = r == -CV_STOPPING && q->read.block; /* the volume has left service */
    end_read(q);
    if (!has_left)
        return worker_request_end(q, r, NULL, NULL);
    worker_request_release_route(q);
    try_read(q);
}

static void count_sent(struct worker_request *q, uint32_t n, bool file)
{
    /* Count only bytes that cross the network, not a unix socket. */
    if (rpc_peer_credentials(q->rpc->peer, &(struct net_credentials){}) < 0)
        q->net->core->served_bytes += n;
    WORKER_COUNT(q->net->metrics, read_bytes, n);
    if (file)
        WORKER_COUNT(q->net->metrics, read_file_bytes, n);
}

/* ---- responses ---- */

static void file_sent(struct rpc_release *release)
{
    struct worker_request *q = container_of(release, struct worker_request, release);
    end_read(q);
    worker_request_done(q, 0);
}

static void buffer_sent(struct rpc_release *release)
{
    worker_request_done(container_of(release, struct worker_request, release), 0);
}

static uint32_t at_hand(const struct worker_request *q)
{
    return q->wait.done ? 0 : BLOCK_AT_HAND;
}

/* Send the response from q->buffer, which has all of the data. */
static void respond_from_buffer(struct worker_request *q)
{
    struct msg_block_read_response a = {
        .length = q->length, .flags = at_hand(q), .crc = q->buffer_crc, .missed = worker_request_missed(q)};
    count_sent(q, q->length, false);
    q->release.run = buffer_sent;
    rpc_respond_lent(q->rpc, 0, msg_block_read_response_desc(), &a, q->buffer, q->length, &q->release);
}

static void respond_small(struct worker_request *q, const void *p, uint32_t crc)
{
    struct msg_block_read_response a = {
        .length = q->length, .flags = at_hand(q), .crc = crc, .missed = worker_request_missed(q)};
    struct iovec v = {(void *)(uintptr_t)p, q->length};
    count_sent(q, q->length, false);
    rpc_respond_data(q->rpc, 0, 0, msg_block_read_response_desc(), &a, &v, 1);
    worker_request_done(q, 0);
}

/* ---- checksums of units ----------------------------------------------------------------------------------------- */

/* Collect from the index the CRCs of the units that [offset, offset + length) touches. Errors: -CV_NOT_PREPARED;
 * -ENODATA there are none, or they do not cover exactly these bytes. */
static int gather_crcs(const struct worker_request *q, uint32_t offset, uint32_t length, bool may_block, uint8_t *out,
                       uint32_t *ret_n)
{
    struct block_key key = worker_block_key(&q->block);
    uint32_t end = offset + length, n = 0;
    for (uint32_t at = offset; at < end;) {
        uint32_t chunk = at / BLOCK_CHUNK_BYTES, start = chunk * BLOCK_CHUNK_BYTES, known;
        uint32_t crc[BLOCK_CHUNK_UNITS];
        int r = block_read_crcs(q->store, &key, chunk, may_block, crc, &known);
        if (r < 0)
            return r;
        uint32_t to = min(end - start, BLOCK_CHUNK_BYTES);
        if (to > known || (to % BLOCK_UNIT_BYTES && to != known))
            return -ENODATA;
        for (uint32_t u = (at - start) / BLOCK_UNIT_BYTES; u * BLOCK_UNIT_BYTES < to; u++, n++)
            put_le32(out + 4 * (size_t)n, crc[u]);
        at = start + to;
    }
    *ret_n = n;
    return 0;
}

/* Without CRCs of units, q->buffer_crc is that of all the data. */
static void respond_from_file(struct worker_request *q, const uint8_t *crcs, uint32_t n)
{
    struct msg_block_read_response a = {.length = q->length,
                                        .flags = (n ? BLOCK_CRC_UNITS : 0) | at_hand(q),
                                        .crc = n ? 0 : q->buffer_crc,
                                        .crcs = {(const char *)crcs, 4 * n},
                                        .missed = worker_request_missed(q)};
    count_sent(q, q->length, true);
    /* A file that ends early is sent as zeros; the client's CRC check then asks us to verify. */
    q->release = (struct rpc_release){.run = file_sent, .or_zeros = true};
    rpc_respond_file(q->rpc, 0, msg_block_read_response_desc(), &a, q->read.fd, q->read.fd_offset, q->length,
                     &q->release);
}

static bool file_reaches(const struct worker_request *q)
{
    struct stat st;
    return fstat(q->read.fd, &st) == 0 && (uint64_t)st.st_size >= q->read.fd_offset + q->length;
}

/* ---- copies ----------------------------------------------------------------------------------------------------- */

/* Copy the requested bytes from the file, on a disk thread, while q->read is active. If the file ends early, the rest
 * is zeros, but only after the chunks were verified. Errors: -EIO they have to be verified; -ERESTART the file may have
 * been truncated meanwhile. */
static int copy_work(struct worker_request *q)
{
    size_t got = 0;
    rpc_buffer_free(take(q->buffer));
    q->buffer = rpc_buffer_new(max(q->length, 1u));
    if (!q->buffer)
        return -CV_BUSY;
    int r = q->read.length ? block_io_read(q->read.fd, q->buffer, q->read.length, q->read.fd_offset, &got) : 0;
    if (r < 0 || (got < q->read.length && !q->doubtful))
        return r < 0 && !block_io_lost(r) ? r : -EIO;
    if (!block_read_is_untruncated(q->store, &q->read, got < q->read.length))
        return -ERESTART;
    memset(q->buffer + got, 0, q->length - got);
    q->buffer_crc = crc32c(0, q->buffer, q->length);
    return 0;
}

enum { CHECKSUMMED = 1 };

/* As copy_work(), but usually it only computes the checksum, through a buffer that stays in the CPU's cache. */
static int checksum_work(struct worker_request *q)
{
    void *unit cleanup(freep) = block_io_alloc(BLOCK_UNIT_BYTES);
    q->buffer_crc = 0;
    for (size_t at = 0, got = 0; at < q->length; at += got) {
        const size_t n = min(q->length - at, (size_t)BLOCK_UNIT_BYTES);
        if (!unit || block_io_read(q->read.fd, unit, n, q->read.fd_offset + at, &got) < 0 || got < n)
            return copy_work(q);
        q->buffer_crc = crc32c(q->buffer_crc, unit, n);
    }
    return block_read_is_untruncated(q->store, &q->read, false) ? CHECKSUMMED : -ERESTART;
}

static void copied(struct worker_request *q, int r)
{
    if (r == CHECKSUMMED)
        return respond_from_file(q, NULL, 0);
    end_read(q);
    if (r == -EIO && !q->doubtful) { /* verifying drops damaged clean data, which is then fetched again */
        q->doubtful = true;
        q->flags |= BLOCK_VERIFY;
        try_read(q);
    } else if (r == -ERESTART) {
        try_read(q);
    } else if (r < 0) {
        fail(q, r == -EIO ? -CV_DATA_DAMAGED : r);
    } else {
        respond_from_buffer(q);
    }
}

/* Reads only from the page cache. tmpfs refuses RWF_NOWAIT, although it never waits. */
static bool read_into_scratch(const struct worker_request *q)
{
    const struct iovec v = {q->net->scratch, q->length};
    const int flags = block_store_is_tmpfs(q->store) ? 0 : RWF_NOWAIT;
    return q->length <= WORKER_SMALL_MAX && q->read.length == q->length &&
           preadv2(q->read.fd, &v, 1, (off_t)q->read.fd_offset, flags) == (ssize_t)q->length;
}

static void copy(struct worker_request *q)
{
    if (q->flags & BLOCK_FINISHED && !q->verified && q->length > WORKER_SMALL_MAX)
        return worker_request_work(q, checksum_work, copied);
    if (!read_into_scratch(q) || !block_read_seems_untruncated(q->store, &q->read))
        return worker_request_work(q, copy_work, copied);
    end_read(q);
    respond_small(q, q->net->scratch, crc32c(0, q->net->scratch, q->length));
}

/* ---- units from the disk ---- */

/* Check that the requested bytes are in the page cache. Pages count as cached while the kernel is still reading them
 * ahead, so this also reads a byte of the last page, which arrives last. That also shows that the file is long enough.
 * Errors: -CV_NOT_PREPARED not in memory; -ENODATA the file ends early. */
static int check_in_memory(const struct worker_request *q)
{
    const struct iovec v = {q->net->scratch, 1};
    const bool has = page_cache_has(q->read.fd, q->read.fd_offset, q->length, NULL);
    const ssize_t got = has ? preadv2(q->read.fd, &v, 1, (off_t)(q->read.fd_offset + q->length - 1), RWF_NOWAIT) : 0;
    const bool waits = !has || (got < 0 && errno == EAGAIN);
    return got < 1 && !file_reaches(q) ? -ENODATA : waits ? -CV_NOT_PREPARED : 0;
}

/* On a disk thread: get the CRCs, and load the range into the page cache. A read error is ignored. Those bytes are sent
 * as zeros, so the client's CRC check fails, and it asks us to verify the chunk. */
static int load_work(struct worker_request *q)
{
    uint8_t out[4 * CRCS_MAX];
    uint32_t n;
    int r = gather_crcs(q, q->offset, q->length, true, out, &n);
    if (r == 0)
        (void)block_io_load(q->read.fd, q->length, q->read.fd_offset);
    return r < 0 ? r : buf_append(&q->out, out, 4 * (size_t)n);
}

static void loaded(struct worker_request *q, int r)
{
    if (r == 0) {
        respond_from_file(q, q->out.p, (uint32_t)q->out.n / 4);
    } else if (r == -ENODATA) {
        end_read(q);
        q->plain = true;
        try_read(q);
    } else {
        fail(q, r);
    }
}

static void send_units(struct worker_request *q)
{
    uint8_t crcs[4 * CRCS_MAX];
    uint32_t n;
    const int r = check_in_memory(q) ?: gather_crcs(q, q->offset, q->length, false, crcs, &n);
    if (r == 0)
        respond_from_file(q, crcs, n);
    else if (r == -CV_NOT_PREPARED)
        worker_request_work(q, load_work, loaded);
    else
        loaded(q, r);
}

/* ---- fetching without caching ---- */

/* On a disk thread: q->buffer has the bytes that were fetched from the under file system. Overlay them with the written
 * data that is here. */
static int overlay_work(struct worker_request *q)
{
    struct block_key key = worker_block_key(&q->block);
    for (uint32_t at = q->offset; at < q->offset + q->length;) {
        uint32_t end = min((at / BLOCK_CHUNK_BYTES + 1) * BLOCK_CHUNK_BYTES, q->offset + q->length);
        int r = q->block.epoch ? block_read(q->store, &key, at, q->buffer + (at - q->offset), end - at) : 0;
        if (r < 0 && r != -ENODATA)
            return r;
        at = r > 0 ? at + (uint32_t)r : end; /* a short read ends before damaged bytes */
    }
    q->buffer_crc = crc32c(0, q->buffer, q->length);
    /* Check that no writer has brought a new version meanwhile, which would have made the written chunks look
     * absent. */
    return q->block.epoch ? worker_block_missing_prepared(q->store, &q->block, 0, &q->missing) : 0;
}

static void direct_done(struct worker_request *q, int r)
{
    if (r < 0)
        fail(q, r);
    else
        worker_request_work(q, overlay_work, copied);
}

static void fetched_directly(struct fill_wait *w)
{
    struct worker_request *q = container_of(w, struct worker_request, wait);
    if (w->result != -EAGAIN || q->tries++ >= WORKER_TRIES_MAX)
        return direct_done(q, w->result);
    q->flags &= ~(uint32_t)BLOCK_RANDOM;
    rpc_buffer_free(take(q->buffer));
    try_read(q);
}

static void fetch_directly(struct worker_request *q)
{
    uint32_t based = q->block.epoch ? min(q->block.valid_length, q->block.base_length) : q->block.base_length;
    rpc_buffer_free(take(q->buffer));
    q->buffer = rpc_buffer_new(q->length);
    if (!q->buffer)
        return fail(q, -CV_BUSY);
    uint32_t n = q->offset < based ? min(q->length, based - q->offset) : 0;
    memset(q->buffer + n, 0, q->length - n);
    q->missed += n;
    q->wait = (struct fill_wait){
        .block = q->block,
        .into = q->buffer,
        .or_peers = true,
        .random = q->flags & BLOCK_RANDOM,
        .patient = q->flags & BLOCK_PATIENT,
        .hops = &q->hops,
        .offset = q->offset,
        .n = n,
        .deadline_ns = q->rpc->deadline_ns,
        .home = q->net->loop,
        .done = fetched_directly,
    };
    worker_fill_want(q->net->core->fill, &q->wait);
}

static void filled(struct worker_request *q, int r)
{
    if (q->wait.copy) {
        rpc_buffer_free(q->buffer);
        q->buffer = take(q->wait.copy);
        q->buffer_crc = crc32c(0, q->buffer, q->length);
        return respond_from_buffer(q);
    }
    if (r == -CV_NO_SPACE) /* another worker may have the bytes, but a fetch with BLOCK_RANDOM asks none */
        q->flags &= ~(uint32_t)BLOCK_RANDOM;
    if (r == -EAGAIN || (r == -CV_NO_SPACE && !(q->flags & BLOCK_HOST_COPY)))
        fetch_directly(q);
    else if (r < 0)
        fail(q, r);
    else
        try_read(q);
}

/* ---- finding the data ---- */

/* Copy the requested bytes into q->buffer, if the units from start on, which q->read holds, match their checksums. */
static bool copy_from_units(struct worker_request *q, uint32_t start)
{
    uint8_t crcs[4 * CRCS_MAX];
    const uint32_t n = q->read.length;
    uint32_t count;
    size_t got = 0;
    rpc_buffer_free(take(q->buffer));
    if (gather_crcs(q, start, n, true, crcs, &count) < 0 || !(q->buffer = rpc_buffer_new(n)) ||
        block_io_read(q->read.fd, q->buffer, n, q->read.fd_offset, &got) < 0 || got < n)
        return false;
    for (uint32_t u = 0, at = 0; u < count; u++, at += BLOCK_UNIT_BYTES)
        if (crc32c(0, q->buffer + at, min(n - at, BLOCK_UNIT_BYTES)) != get_le32(crcs + 4 * (size_t)u))
            return false;
    memmove(q->buffer, q->buffer + (q->offset - start), q->length);
    q->buffer_crc = crc32c(0, q->buffer, q->length);
    return true;
}

/* Returns whether the request reads all of a small block. Then the response's checksum is the one in the index, so one
 * pass reads and verifies it. */
static bool is_whole_small_block(const struct worker_request *q)
{
    return q->length == q->content && q->length < BLOCK_UNIT_BYTES;
}

static bool begin_unchecked(struct worker_request *q, const struct block_key *key, uint32_t offset, uint32_t n)
{
    const unsigned flags = BLOCK_READ_UNCHECKED | (q->counted ? BLOCK_READ_UNCOUNTED : 0);
    const bool begun = block_read_begin(q->store, key, offset, n, flags, &q->read) == 0;
    q->counted |= begun;
    return begun;
}

/* Serve a small block from the page cache, on the loop. Returns false if the block needs the disk, or is damaged. */
static bool respond_with_small_block(struct worker_request *q, const struct block_key *key)
{
    uint8_t crc[4];
    uint32_t count;
    if (!is_whole_small_block(q) || !begin_unchecked(q, key, 0, q->length))
        return false;
    const bool is_good = page_cache_surely_has(q->read.fd, q->read.fd_offset, q->length) &&
                         gather_crcs(q, 0, q->length, false, crc, &count) == 0 && count == 1 && read_into_scratch(q) &&
                         crc32c(0, q->net->scratch, q->length) == get_le32(crc);
    if (is_good)
        block_read_matched(q->store, &q->read);
    end_read(q);
    if (is_good)
        respond_small(q, q->net->scratch, get_le32(crc));
    return is_good;
}

/* Serve a small read by reading and verifying only its own 64 KiB units from the disk, not its whole chunk. The chunk
 * is verified when a later read finds its bytes in memory. Returns whether q->buffer has the response. */
static bool read_own_units(struct worker_request *q, const struct block_key *key)
{
    const uint32_t start = q->offset / BLOCK_UNIT_BYTES * BLOCK_UNIT_BYTES;
    const uint32_t n = min(((q->offset + q->length - 1) / BLOCK_UNIT_BYTES + 1) * BLOCK_UNIT_BYTES, q->content) - start;
    const bool is_whole = is_whole_small_block(q);
    if (by_units(q) || q->length > WORKER_SMALL_MAX || (q->content <= BLOCK_PACKED_MAX && !is_whole) || q->verified ||
        block_prepare(q->store, key->inode, key->index) < 0 || !begin_unchecked(q, key, start, n))
        return false;
    const bool copies = q->read.length == n && (is_whole || !page_cache_has(q->read.fd, q->read.fd_offset, n, NULL));
    if (copies)
        block_read_from_disk(q->store, &q->read, start);
    const bool done = copies && copy_from_units(q, start);
    end_read(q);
    return done;
}

/* Load the requested range into the page cache while on the disk thread, which saves a second visit to the disk's
 * queue. */
static bool load_units(struct worker_request *q, const struct block_key *key)
{
    if (!by_units(q) || q->missing || !begin_unchecked(q, key, q->offset, q->length))
        return false;
    const bool is_loaded = q->read.length == q->length && file_reaches(q) && load_work(q) == 0;
    if (!is_loaded)
        end_read(q);
    return is_loaded;
}

enum { FOUND_IN_BUFFER = 1, FOUND_LOADED };

/* On a disk thread: resolve, load and verify the block, and set q->missing. FOUND_*: the response is ready. */
static int find_work(struct worker_request *q)
{
    int r = worker_block_resolve(q, q->offset + q->length);
    struct block_key key = worker_block_key(&q->block);
    uint64_t chunks = worker_chunks(q->offset, q->length);
    if (r == 0 && read_own_units(q, &key))
        return FOUND_IN_BUFFER;
    if (q->flags & BLOCK_VERIFY)
        for (uint64_t left = chunks; r == 0 && left; left &= left - 1) {
            r = block_read_verify(q->store, &key, (uint32_t)__builtin_ctzll(left));
            r = r == -ENODATA ? 0 : r; /* the chunk has no checksums, or was dropped and is now missing */
        }
    q->flags &= ~(uint32_t)BLOCK_VERIFY;
    if (r == 0)
        r = block_read_prepare(q->store, &key, q->offset, q->length, by_units(q) ? BLOCK_READ_UNCHECKED : 0);
    if (r < 0 && r != -ENODATA)
        return r;
    r = worker_block_missing_prepared(q->store, &q->block, chunks, &q->missing);
    return r == 0 && load_units(q, &key) ? FOUND_LOADED : r;
}

static void after_find(struct worker_request *q, int r)
{
    if (r < 0)
        fail(q, r);
    else if (r == FOUND_IN_BUFFER)
        respond_from_buffer(q);
    else if (r == FOUND_LOADED)
        loaded(q, 0);
    else if (!q->missing)
        try_read(q);
    else if (q->flags & BLOCK_NO_FILL)
        fail(q, -ENODATA);
    else
        worker_request_fetch(q, q->flags & BLOCK_AHEAD, filled);
}

static void find(struct worker_request *q)
{
    if (q->tries++ >= WORKER_TRIES_MAX)
        return fail(q, -CV_BUSY);
    worker_request_work(q, find_work, after_find);
}

static void try_read(struct worker_request *q)
{
    struct worker_core *c = q->net->core;
    struct block_key key = worker_block_key(&q->block);
    bool units = by_units(q);
    if (!units && !q->verified && c->options->verify == VERIFY_ALWAYS)
        q->flags |= BLOCK_VERIFY;
    q->verified |= q->flags & BLOCK_VERIFY;
    if (q->flags & BLOCK_VERIFY || worker_request_route(q, false) < 0)
        return find(q);
    int r = block_read_begin(q->store, &key, q->offset, q->length,
                             (units ? BLOCK_READ_UNCHECKED : 0) | (q->counted ? BLOCK_READ_UNCOUNTED : 0), &q->read);
    if (r == -CV_NOT_PREPARED && respond_with_small_block(q, &key))
        return;
    if (r == -CV_NOT_PREPARED && worker_request_misses(q))
        return after_find(q, 0);
    q->counted |= r == 0;
    if (r == -ENODATA && q->requested.epoch == 0) { /* the common miss: an object's chunk is not cached */
        r = worker_block_missing(q->store, &q->block, worker_chunks(q->offset, q->length), &q->missing);
        if (r == 0 && q->missing)
            return after_find(q, 0);
        r = -CV_NOT_PREPARED;
    }
    if (r == -CV_NOT_PREPARED || r == -ENODATA)
        return find(q);
    if (r < 0)
        return fail(q, r);
    if (q->read.length == q->length)
        return units ? send_units(q) : copy(q);
    /* The read is short. The next byte is not readable yet, beyond the stored length, or lost. */
    uint32_t at = q->offset + q->read.length;
    end_read(q);
    r = block_read_begin(q->store, &key, at, 1, BLOCK_READ_UNCHECKED | BLOCK_READ_UNCOUNTED, &q->read);
    end_read(q);
    if (r == -CV_DATA_DAMAGED)
        return fail(q, r);
    find(q);
}

void worker_read_begin(struct worker_request *q)
{
    struct msg_block_read m;
    int r = msg_block_read_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r == 0) {
        q->block = m.block;
        r = worker_block_check(q);
    }
    if (r == 0 && (m.offset > m.block.block_bytes || m.length > WORKER_READ_MAX))
        r = -EINVAL;
    if (r < 0)
        return worker_request_end(q, r, NULL, NULL);
    q->offset = m.offset;
    q->flags = m.flags;
    q->length = m.offset < q->content ? min(m.length, q->content - m.offset) : 0;
    if (q->length == 0) {
        struct msg_block_read_response a = {};
        return worker_request_end(q, 0, msg_block_read_response_desc(), &a);
    }
    if (m.home &&
        reader_trees_read(q->net->core->trees, &m.block, m.home, worker_chunks(q->offset, q->length), q->started_ns)) {
        const struct msg_block_read_response a = {.flags = BLOCK_CROWDED};
        WORKER_COUNT(q->net->metrics, crowded_reads, 1);
        return worker_request_end(q, 0, msg_block_read_response_desc(), &a);
    }
    bool end = q->offset + q->length == q->content;
    q->plain = q->flags & BLOCK_VERIFY || q->offset % BLOCK_UNIT_BYTES || (q->length % BLOCK_UNIT_BYTES && !end);
    try_read(q);
}
