/* SPDX-License-Identifier: Apache-2.0 */
/* The workers of client_rig.h. */
#pragma once

#include "tests/unit/client/client_rig_state.h"

static inline struct rig_block *rig_block(struct rig_worker *w, const struct rec_block *b)
{
    ck_assert_uint_lt(b->inode - RIG_FIRST_INODE, RIG_FILES);
    ck_assert_uint_lt(b->index, RIG_BLOCKS);
    return &w->blocks[b->inode - RIG_FIRST_INODE][b->index];
}

static inline void rig_fill(struct rig_worker *w, const struct rec_block *b, unsigned chunk)
{
    static uint8_t bytes[RIG_FILL];
    struct rig_block *have = rig_block(w, b);
    uint64_t start = (uint64_t)b->index * RIG_BLOCK + (uint64_t)chunk * RIG_FILL;
    uint32_t left = b->base_length - min(b->base_length, chunk * RIG_FILL);
    memset(bytes, 0, RIG_FILL);
    rig_base_fill(bytes, b->inode, start, min(left, RIG_FILL));
    ck_assert_int_eq(pwrite(w->fds[b->inode - RIG_FIRST_INODE], bytes, RIG_FILL, (off_t)start), RIG_FILL);
    have->readable |= 1ull << chunk;
}

/* First contact with a version: its epoch, and zeros behind its valid length. */
static inline int rig_contact(struct rig_worker *w, const struct rec_block *b)
{
    static const uint8_t none[RIG_BLOCK];
    struct rig_block *have = rig_block(w, b);
    ck_assert_uint_eq(b->block_bytes, RIG_BLOCK);
    if (b->epoch < have->epoch)
        return -CV_STALE_EPOCH;
    if (b->epoch == 0) {
        if (have->version != b->version)
            *have = (struct rig_block){.version = b->version};
        return 0;
    }
    if (b->epoch == have->epoch)
        return 0;
    if (!have->epoch && !b->valid_length) { /* cheaper than to write zeros */
        ck_assert_int_eq(fallocate(w->fds[b->inode - RIG_FIRST_INODE], FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                   (off_t)b->index * RIG_BLOCK, RIG_BLOCK),
                         0);
        *have = (struct rig_block){
            .version = b->version, .epoch = b->epoch, .readable = UINT64_MAX >> (64 - RIG_BLOCK / RIG_FILL)};
        return 0;
    }
    if (!have->epoch) /* content of the base carries over */
        for (unsigned c = 0; c < RIG_BLOCK / RIG_FILL; c++)
            rig_fill(w, b, c);
    if (!have->epoch && b->valid_length > b->base_length)
        return -CV_DATA_DAMAGED;
    uint64_t end = (uint64_t)b->index * RIG_BLOCK + b->valid_length;
    uint32_t n = RIG_BLOCK - b->valid_length;
    ck_assert_int_eq(pwrite(w->fds[b->inode - RIG_FIRST_INODE], none, n, (off_t)end), n);
    have->version = b->version;
    have->epoch = b->epoch;
    have->readable = UINT64_MAX >> (64 - RIG_BLOCK / RIG_FILL);
    return 0;
}

static inline void rig_read(struct rig_worker *w, struct rpc_request *q)
{
    struct msg_block_read m;
    static uint8_t bytes[RIG_BLOCK];
    if (atomic_exchange(&w->rig->hold_read, false)) {
        if (!w->rig->answers_pings)
            rpc_conn_pause(rpc_peer_conn(q->peer));
        w->rig->held_read = q;
        return;
    }
    ck_assert_int_eq(msg_block_read_decode(q->body, q->header.body_len, &m), 0);
    int r = rig_contact(w, &m.block);
    if (r < 0) {
        rpc_respond(q, r, 0, NULL, NULL);
        return;
    }
    uint32_t end = max(m.block.valid_length, 0u);
    uint32_t n = m.offset < end ? min(m.length, end - m.offset) : 0;
    for (uint32_t c = m.offset / RIG_FILL; n && c <= (m.offset + n - 1) / RIG_FILL; c++)
        if (!(rig_block(w, &m.block)->readable & 1ull << c))
            rig_fill(w, &m.block, c);
    ssize_t got = pread(w->fds[m.block.inode - RIG_FIRST_INODE], bytes, n,
                        (off_t)((uint64_t)m.block.index * RIG_BLOCK + m.offset));
    ck_assert_int_eq(got, n);
    struct msg_block_read_response a = {
        .length = n, .flags = w->fetches ? 0 : BLOCK_AT_HAND, .crc = crc32c(0, bytes, n)};
    w->retests += !!(m.flags & BLOCK_NO_FILL);
    if (w->delay_ms)
        usleep(w->delay_ms * 1000);
    if (atomic_load(&w->trouble[0]) > 0) { /* damage on the way */
        atomic_fetch_sub(&w->trouble[0], 1);
        bytes[0] ^= 1;
    }
    rpc_respond_data(q, 0, 0, msg_block_read_response_desc(), &a, &(struct iovec){bytes, n}, 1);
}

/* Before the first block_open. */
static inline void rig_give_generations(struct rig_worker *w)
{
    w->generations_fd = memfd_create("rig", MFD_CLOEXEC);
    ck_assert_int_eq(ftruncate(w->generations_fd, BLOCK_GENERATIONS_BYTES), 0);
    _Atomic uint32_t *words =
        mmap(NULL, BLOCK_GENERATIONS_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, w->generations_fd, 0);
    ck_assert(words != MAP_FAILED);
    words[0] = 1;
    w->generations = words;
}

static inline void rig_open(struct rig_worker *w, struct rpc_request *q)
{
    struct msg_block_open m;
    ck_assert_int_eq(msg_block_open_decode(q->body, q->header.body_len, &m), 0);
    w->opened_by = (uintptr_t)rpc_peer_user(q->peer);
    int r = rig_contact(w, &m.block);
    struct rig_block *b = rig_block(w, &m.block);
    if (r == 0 && !b->readable)
        r = -ENODATA;
    if (r < 0) {
        rpc_respond(q, r, 0, NULL, NULL);
        return;
    }
    struct msg_block_open_response a = {
        .file = m.block.inode,
        .fd_offset = (uint64_t)m.block.index * RIG_BLOCK,
        .length = m.block.valid_length,
        .readable = b->readable,
    };
    bool both = w->generations && m.flags & BLOCK_GENERATIONS_WANTED;
    const int fds[] = {w->fds[m.block.inode - RIG_FIRST_INODE], both ? w->generations_fd : -1};
    if (w->generations) {
        a.generation = w->generations[0];
        a.watch = b->readable;
    }
    if (m.have == a.file && !both)
        rpc_respond(q, 0, 0, msg_block_open_response_desc(), &a);
    else
        rpc_respond_fds(q, 0, msg_block_open_response_desc(), &a, fds, both ? 2 : 1, NULL);
}

static inline void rig_open_whole(struct rig_worker *w, struct rpc_request *q)
{
    struct msg_block_open_whole m;
    ck_assert_int_eq(msg_block_open_whole_decode(q->body, q->header.body_len, &m), 0);
    ck_assert_int_eq(rig_contact(w, &m.block), 0);
    struct rig_block *b = rig_block(w, &m.block);
    if (b->readable && atomic_fetch_sub(&w->evictions, 1) > 0)
        b->readable &= ~UINT64_C(1);
    const int fd = w->fds[m.block.inode - RIG_FIRST_INODE];
    const struct msg_block_open_whole_response a = {
        m.block.inode, (uint32_t)__builtin_popcountll(b->readable) * RIG_FILL >= m.block.base_length};
    rpc_respond_fds(q, 0, msg_block_open_whole_response_desc(), &a, (int[]){fd, fd}, m.direct ? 2 : 1, NULL);
}

static inline void rig_memory(struct rig_worker *w, struct rpc_request *q)
{
    struct msg_block_memory m;
    ck_assert_int_eq(msg_block_memory_decode(q->body, q->header.body_len, &m), 0);
    if (!w->lends || w->memories == RIG_MEMORIES) {
        rpc_respond(q, -CV_UNKNOWN_MESSAGE, 0, NULL, NULL); /* as an older one does */
        return;
    }
    static int fd;
    fd = memfd_create("rig", MFD_CLOEXEC);
    ck_assert_int_eq(ftruncate(fd, m.bytes), 0);
    w->memory[w->memories] = mmap(NULL, m.bytes, PROT_READ, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(w->memory[w->memories], MAP_FAILED);
    w->memories++;
    struct msg_block_memory_response a = {.bytes = m.bytes};
    rpc_respond_fds(q, 0, msg_block_memory_response_desc(), &a, &fd, 1, NULL);
}

static inline void rig_write_from(struct rig_worker *w, struct rpc_request *q, const uint8_t *memory)
{
    struct msg_block_write m;
    ck_assert_int_eq(msg_block_write_decode(q->body, q->header.body_len, &m), 0);
    const uint8_t *data = m.shared_length ? memory + m.shared_offset : q->data;
    uint32_t n = m.shared_length ? m.shared_length : q->header.data_len;
    w->wholes += m.whole;
    w->min_epoch = m.block.min_epoch;
    w->was_unsettled = w->rig->files[m.block.inode - RIG_FIRST_INODE].rows[m.block.index].unsettled;
    w->shared_writes += m.shared_length > 0;
    ck_assert_uint_eq(crc32c(0, data, n), m.crc);
    ck_assert_uint_gt(m.block.epoch, 0);
    int r = rig_contact(w, &m.block);
    if (r == 0)
        ck_assert_int_eq(pwrite(w->fds[m.block.inode - RIG_FIRST_INODE], data, n,
                                (off_t)((uint64_t)m.block.index * RIG_BLOCK + m.offset)),
                         n);
    struct msg_block_write_response a = {.boot = atomic_load(&w->boot), .free_space = w->space};
    rpc_respond(q, r, 0, r < 0 ? NULL : msg_block_write_response_desc(), r < 0 ? NULL : &a);
}

static inline void rig_write(struct rig_worker *w, struct rpc_request *q)
{
    uint8_t *memory = w->memories ? w->memory[w->memories - 1] : NULL;
    if (atomic_exchange(&w->hold_write, false)) {
        w->held_memory = memory;
        w->held_write = q;
    } else {
        rig_write_from(w, q, memory);
    }
}

/* As late as it likes: what it is to write is still what it was told. */
static inline int rig_write_go(void *arg)
{
    struct rig_worker *w = arg;
    rig_write_from(w, atomic_exchange(&w->held_write, NULL), w->held_memory);
    return 0;
}

static inline void rig_sync(struct rig_worker *w, struct rpc_request *q)
{
    struct msg_block_sync m;
    if (atomic_exchange(&w->hold_sync, false)) {
        w->held_sync = q;
        return;
    }
    ck_assert_int_eq(msg_block_sync_decode(q->body, q->header.body_len, &m), 0);
    rec_for_each (synced_block, b, &m.blocks)
        if (w->blocks[m.inode - RIG_FIRST_INODE][b.index].version < b.version)
            return rpc_respond(q, -ENODATA, 0, NULL, NULL);
    rpc_respond(q, m.boot && m.boot != atomic_load(&w->boot) ? -CV_WRITES_LOST : 0, 0, NULL, NULL);
}

static inline int rig_sync_go(void *arg)
{
    struct rig_worker *w = arg;
    rig_sync(w, atomic_exchange(&w->held_sync, NULL));
    return 0;
}

static inline void rig_fill_request(struct rig_worker *w, struct rpc_request *q)
{
    struct msg_block_fill m;
    ck_assert_int_eq(msg_block_fill_decode(q->body, q->header.body_len, &m), 0);
    int r = rig_contact(w, &m.block);
    for (unsigned c = m.first; r == 0 && c < m.first + m.count && c < RIG_BLOCK / RIG_FILL; c++)
        if (!(rig_block(w, &m.block)->readable & 1ull << c))
            rig_fill(w, &m.block, c);
    struct msg_block_fill_response a = {.readable = rig_block(w, &m.block)->readable};
    rpc_respond(q, r, 0, r < 0 ? NULL : msg_block_fill_response_desc(), r < 0 ? NULL : &a);
}

static inline void rig_space(struct rig_worker *w, struct rpc_request *q)
{
    static const uint8_t zeros[RIG_BLOCK];
    struct msg_block_space m;
    ck_assert_int_eq(msg_block_space_decode(q->body, q->header.body_len, &m), 0);
    ck_assert(m.length && m.offset + m.length <= RIG_BLOCK && m.block.epoch);
    int r = rig_contact(w, &m.block);
    if (r == 0 && m.how != BLOCK_ALLOCATE)
        ck_assert_int_eq(pwrite(w->fds[m.block.inode - RIG_FIRST_INODE], zeros, m.length,
                                (off_t)((uint64_t)m.block.index * RIG_BLOCK + m.offset)),
                         m.length);
    uint64_t end = (uint64_t)m.block.index * RIG_BLOCK + m.offset + m.length;
    struct stat st;
    ck_assert_int_eq(fstat(w->fds[m.block.inode - RIG_FIRST_INODE], &st), 0);
    if (r == 0 && (uint64_t)st.st_size < end)
        ck_assert_int_eq(ftruncate(w->fds[m.block.inode - RIG_FIRST_INODE], (off_t)end), 0);
    if (m.how == BLOCK_ALLOCATE && w->full_from && m.block.index >= w->full_from)
        return rpc_respond(q, -CV_NO_SPACE, 0, NULL, NULL);
    atomic_fetch_add(&w->spaces[m.how], 1);
    struct msg_block_space_response a = {.boot = atomic_load(&w->boot)};
    rpc_respond(q, r, 0, r < 0 ? NULL : msg_block_space_response_desc(), r < 0 ? NULL : &a);
}

static inline void rig_holes(struct rig_worker *w, struct rpc_request *q)
{
    struct msg_block_holes m;
    if (atomic_exchange(&w->hold_holes, false)) {
        w->held_holes = q;
        return;
    }
    ck_assert_int_eq(msg_block_holes_decode(q->body, q->header.body_len, &m), 0);
    struct msg_block_holes_response a = {
        .holes = w->holes, .data = max(m.offset, w->holes), .hole = m.block.valid_length};
    rpc_respond(q, 0, 0, msg_block_holes_response_desc(), &a);
}

static inline int rig_holes_go(void *arg)
{
    struct rig_worker *w = arg;
    rig_holes(w, atomic_exchange(&w->held_holes, NULL));
    return 0;
}

static inline void rig_worker_request(struct rpc_request *q, void *user)
{
    struct rig_worker *w = user;
    unsigned type = q->header.type & 0x3f;
    atomic_fetch_add(&w->count[type], 1);
    if (w->dead || atomic_load(&w->trouble[type]) > 0) {
        atomic_fetch_sub(&w->trouble[type], 1);
        int error = w->dead ? -CV_CLOSED : atomic_load(&w->error[type]);
        if (error == -CV_CLOSED)
            rpc_conn_close(rpc_peer_conn(q->peer), -CV_CLOSED);
        rpc_respond(q, error, 0, NULL, NULL);
        return;
    }
    switch (q->header.type) {
    case MSG_block_read: rig_read(w, q); return;
    case MSG_block_open: rig_open(w, q); return;
    case MSG_block_open_whole: rig_open_whole(w, q); return;
    case MSG_block_fill: rig_fill_request(w, q); return;
    case MSG_block_write: rig_write(w, q); return;
    case MSG_block_sync: rig_sync(w, q); return;
    case MSG_block_memory: rig_memory(w, q); return;
    case MSG_block_space: rig_space(w, q); return;
    case MSG_block_holes: rig_holes(w, q); return;
    default: rpc_respond(q, -CV_UNKNOWN_MESSAGE, 0, NULL, NULL);
    }
}

static inline int rig_worker_hello(struct rpc_peer *peer, const struct msg_hello *hello,
                                   struct msg_hello_response *answer, void *user)
{
    rpc_peer_set_user(peer, (void *)(uintptr_t)hello->session); /* NOLINT(performance-no-int-to-ptr) */
    return 0;
}

static inline void rig_worker_one_way(struct rpc_peer *peer, const struct rpc_frame *f, void *user)
{
}
