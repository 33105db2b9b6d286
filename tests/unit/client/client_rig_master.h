/* SPDX-License-Identifier: Apache-2.0 */
/* The master of client_rig.h. */
#pragma once

#include "tests/unit/client/client_rig_worker.h"

static inline struct rig_file *rig_file(struct rig *g, uint64_t inode)
{
    ck_assert_uint_lt(inode - RIG_FIRST_INODE, RIG_FILES);
    return &g->files[inode - RIG_FIRST_INODE];
}

static inline struct rec_attr rig_attr(struct rig *g, uint64_t inode)
{
    const struct rig_file *f = rig_file(g, inode);
    return (struct rec_attr){.inode = inode,
                             .mode = S_IFREG | 0644,
                             .nlink = 1,
                             .flags = g->attr_flags,
                             .size = f->size,
                             .version = f->version,
                             .mtime_ns = f->mtime_ns,
                             .ctime_ns = f->ctime_ns};
}

static inline struct rec_layout rig_layout(struct rig *g, struct rig_file *f, uint32_t first, uint32_t count,
                                           struct buf *list, uint8_t replicas[RIG_BLOCKS][16])
{
    uint32_t n = 0;
    for (uint32_t i = first; i < RIG_BLOCKS && i - first < count; i++) {
        if (!f->rows[i].there)
            continue;
        for (unsigned k = 0; k < g->replicas; k++)
            put_le64(replicas[i] + (size_t)8 * k, f->rows[i].replicas[k]);
        struct rec_extent e = {.block = i,
                               .version = f->rows[i].version,
                               .epoch = f->rows[i].epoch,
                               .valid_length = f->rows[i].valid,
                               .replicas = {(const char *)replicas[i], 8 * (g->replicas - f->rows[i].lone)},
                               .before = f->rows[i].before,
                               .min_epoch = f->rows[i].min_epoch,
                               .unsettled = f->rows[i].unsettled};
        ck_assert_int_eq(rec_extent_append(list, &e), 0);
        n++;
    }
    return (struct rec_layout){.base_version = f->base_version,
                               .base_bytes = f->base_bytes,
                               .block_shift = RIG_SHIFT,
                               .replicas = (uint8_t)g->replicas,
                               .first_block = first,
                               .extents = wire_list_of(list, n),
                               .flags = (g->shared ? LAYOUT_SHARED : 0) | (g->counts ? LAYOUT_COUNTED : 0) |
                                        (g->read_only ? LAYOUT_READ_ONLY : 0),
                               .inline_data = {(const char *)f->inline_data, f->inline_n},
                               .marks = g->marks};
}

static inline void rig_grant(struct rig *g, struct rpc_request *q)
{
    struct msg_write_grant m;
    ck_assert_int_eq(msg_write_grant_decode(q->body, q->header.body_len, &m), 0);
    struct rig_file *f = rig_file(g, m.inode);
    if (!rig_knows(g, m.handle)) {
        rpc_respond(q, -EBADF, 0, NULL, NULL);
        return;
    }
    if (g->refuse_grants > 0) {
        g->refuse_grants--;
        rpc_respond(q, -CV_NO_WORKER, 0, NULL, NULL);
        return;
    }
    struct place_member members[RIG_WORKERS];
    for (unsigned i = 0; i < g->worker_count; i++)
        members[i] = (struct place_member){g->workers[i].id, 1, true, true};
    bool raised = false;
    for (uint32_t b = m.first_block; b < m.first_block + m.count && b < RIG_BLOCKS; b++) {
        f->rows[b].before = 0;
        if (g->marks && b == m.first_block && m.flags & GRANT_OVERWRITE && !f->rows[b].lone)
            f->rows[b].unsettled = true;
        bool moves = f->rows[b].there && !f->rows[b].valid && g->worker_count == 2 && g->replicas == 1 &&
                     (g->moves_unasked || (b == m.first_block && f->rows[b].replicas[0] == m.avoid));
        if (moves)
            f->rows[b].replicas[0] = g->workers[f->rows[b].replicas[0] == g->workers[0].id].id;
        else if (f->rows[b].there && f->rows[b].granted_to == m.head.session &&
                 !(b == m.first_block && m.flags & GRANT_RENEW))
            continue;
        f->rows[b].before = f->rows[b].there ? f->rows[b].epoch : 0;
        if (!raised)
            f->epoch++;
        raised = true;
        if (!f->rows[b].there) {
            uint64_t start = (uint64_t)b * RIG_BLOCK;
            f->rows[b].valid = f->base_bytes > start ? (uint32_t)min(f->base_bytes - start, (uint64_t)RIG_BLOCK) : 0;
            place_order(members, g->worker_count, m.inode, b, g->replicas, f->rows[b].replicas);
        }
        f->rows[b].there = true;
        f->rows[b].version = f->rows[b].epoch = f->epoch;
        f->rows[b].granted_to = m.head.session;
        f->version++;
    }
    if (atomic_exchange(&g->hold_grant, false)) {
        atomic_store(&g->held_grant, q);
        return;
    }
    struct buf list = {};
    uint8_t replicas[RIG_BLOCKS][16];
    struct msg_write_grant_response a = {.attr = rig_attr(g, m.inode),
                                         .layout = rig_layout(g, f, m.first_block, m.count, &list, replicas)};
    rpc_respond(q, 0, ++g->log_index, msg_write_grant_response_desc(), &a);
    buf_fini(&list);
}

static inline int rig_grant_go(void *arg)
{
    struct rig *g = arg;
    rig_grant(g, atomic_exchange(&g->held_grant, NULL));
    return 0;
}

static inline int rig_commit_apply(struct rig *g, const struct msg_write_commit *m)
{
    struct rig_file *f = rig_file(g, m->inode);
    if (!rig_knows(g, m->handle))
        return -EBADF;
    if (m->lengths.count > COMMIT_LENGTHS_MAX)
        return -EINVAL;
    if (atomic_load(&g->refuse_commit)) {
        atomic_fetch_sub(&g->refuse_commit, 1);
        return -CV_STALE_EPOCH;
    }
    rec_for_each (written_length, l, &m->lengths)
        if (!f->rows[l.block].there || (f->rows[l.block].epoch != l.epoch && l.valid_length > f->rows[l.block].valid))
            return -CV_STALE_EPOCH;
    rec_for_each (written_length, l, &m->lengths) {
        g->told_holes += l.holes;
        f->rows[l.block].valid = max(f->rows[l.block].valid, l.valid_length);
        if (g->marks) {
            f->rows[l.block].min_epoch = l.min_epoch ?: f->rows[l.block].min_epoch;
            f->rows[l.block].unsettled = f->rows[l.block].unsettled || l.unsettled;
        }
        if (l.block == 0)
            f->inline_n = 0;
    }
    if (m->valid & COMMIT_INLINE) {
        for (unsigned b = 0; b < RIG_BLOCKS; b++)
            if (f->rows[b].there)
                return -CV_STALE_EPOCH;
        ck_assert_uint_eq(f->base_bytes, 0);
        ck_assert_uint_le(m->inline_data.n, INLINE_MAX);
        memcpy(f->inline_data, m->inline_data.p, m->inline_data.n);
        f->inline_n = m->inline_data.n;
    }
    if (m->valid & COMMIT_SIZE)
        f->size = max(atomic_load(&f->size), m->size);
    bool set_since = m->known_mtime_ns && m->known_mtime_ns != f->mtime_ns && m->mtime_ns < f->ctime_ns;
    if (m->valid & COMMIT_MTIME && !set_since)
        f->mtime_ns = m->mtime_ns;
    f->ctime_ns = max(f->ctime_ns, m->ctime_ns);
    if (m->valid & COMMIT_CLOSE)
        f->opens--;
    f->version++;
    return 0;
}

static inline void rig_commit(struct rig *g, struct rpc_request *q, int error)
{
    struct msg_write_commit m;
    ck_assert_int_eq(msg_write_commit_decode(q->body, q->header.body_len, &m), 0);
    int r = error ? error : rig_commit_apply(g, &m);
    struct msg_write_commit_response a = {.attr = rig_attr(g, m.inode), .lease_ms = 1000};
    rpc_respond(q, r, ++g->log_index, r ? NULL : msg_write_commit_response_desc(), r ? NULL : &a);
}

/* By loop_call(): the commit that is held goes on. */
static inline int rig_commit_go(void *arg)
{
    struct rig *g = arg;
    rig_commit(g, atomic_exchange(&g->held_commit, NULL), g->held_error);
    return 0;
}

/* Of one worker and one block. */
static inline void rig_mark(struct rig *g, struct rpc_request *q)
{
    struct msg_replica_stale m;
    struct rec_stale_block named;
    struct buf list = {};
    uint8_t replicas[RIG_BLOCKS][16];
    ck_assert_int_eq(msg_replica_stale_decode(q->body, q->header.body_len, &m), 0);
    ck_assert(g->marks && m.blocks.count == 1 && wire_list_next(rec_stale_block_desc(), &m.blocks, &named));
    struct rig_file *f = rig_file(g, m.inode);
    typeof(f->rows[0]) *row = &f->rows[named.index];
    const bool first = get_le64(m.workers.p) == row->replicas[0];
    struct msg_replica_stale_response a = {.refused = g->refuses_marks || m.workers.n != 8 || (row->lone && first)};
    a.refused |= m.flags & STALE_REBOOTED && named.version != row->version;
    g->mark_flags = m.flags;
    if (!a.refused && !row->lone) {
        row->replicas[0] = row->replicas[first];
        row->lone = true;
        row->unsettled = false;
    }
    a.extents = rig_layout(g, f, named.index, 1, &list, replicas).extents;
    rpc_respond(q, 0, ++g->log_index, msg_replica_stale_response_desc(), &a);
    buf_fini(&list);
}

static inline void rig_truncate(struct rig *g, struct rig_file *f, uint64_t size)
{
    uint32_t last = (uint32_t)(size >> RIG_SHIFT), at = (uint32_t)(size & (RIG_BLOCK - 1));
    f->epoch++;
    f->version++;
    for (uint32_t b = 0; b < RIG_BLOCKS; b++) {
        f->rows[b].granted_to = 0;
        if (size < f->size && b > last)
            f->rows[b].there = false;
        if (size < f->size && b == last && f->rows[b].there) {
            f->rows[b].epoch = f->epoch;
            f->rows[b].valid = min(f->rows[b].valid, at);
        }
    }
    f->base_bytes = min(f->base_bytes, size);
    f->inline_n = (uint32_t)min((uint64_t)atomic_load(&f->inline_n), size);
    f->size = size;
}

static inline void rig_setattr(struct rig *g, struct rpc_request *q)
{
    struct msg_setattr m;
    ck_assert_int_eq(msg_setattr_decode(q->body, q->header.body_len, &m), 0);
    struct rig_file *f = rig_file(g, m.inode);
    struct buf list = {};
    uint8_t replicas[RIG_BLOCKS][16];
    struct msg_setattr_response a = {.lease_ms = 1000};
    if (m.valid & SETATTR_SIZE) {
        rig_truncate(g, f, m.size);
        a.layout = rig_layout(g, f, (uint32_t)(m.size >> RIG_SHIFT), RIG_BLOCKS, &list, replicas);
    }
    f->ctime_ns = clock_wall_ns();
    if (m.valid & SETATTR_MTIME)
        f->mtime_ns = m.mtime_ns;
    a.attr = rig_attr(g, m.inode);
    rpc_respond(q, 0, ++g->log_index, msg_setattr_response_desc(), &a);
    buf_fini(&list);
}

static inline void rig_layout_request(struct rig *g, struct rpc_request *q)
{
    struct buf list = {};
    uint8_t replicas[RIG_BLOCKS][16];
    if (q->header.type == MSG_layout) {
        struct msg_layout m;
        ck_assert_int_eq(msg_layout_decode(q->body, q->header.body_len, &m), 0);
        struct rig_file *f = rig_file(g, m.inode); /* while it is inline, granted blocks do not count */
        struct msg_layout_response a = {
            .attr = rig_attr(g, m.inode),
            .lease_ms = 1000,
            .layout = rig_layout(g, f, m.first_block, f->inline_n ? 0 : RIG_BLOCKS, &list, replicas)};
        rpc_respond(q, 0, g->log_index, msg_layout_response_desc(), &a);
    } else {
        struct msg_open m;
        ck_assert_int_eq(msg_open_decode(q->body, q->header.body_len, &m), 0);
        struct rig_file *f = rig_file(g, m.inode);
        if (m.flags & O_TRUNC)
            rig_truncate(g, f, 0);
        f->opens++;
        struct msg_open_response a = {.attr = rig_attr(g, m.inode),
                                      .lease_ms = 1000,
                                      .handle = ++g->handles,
                                      .layout = rig_layout(g, f, 0, g->open_blocks ?: RIG_BLOCKS, &list, replicas)};
        a.layout.next_block = g->open_blocks;
        rpc_respond(q, 0, ++g->log_index, msg_open_response_desc(), &a);
    }
    buf_fini(&list);
}

static inline void rig_workers(struct rig *g, struct rpc_request *q)
{
    struct buf list = {};
    for (unsigned i = 0; i < g->worker_count; i++) {
        struct rig_worker *w = &g->workers[i];
        struct rec_worker r = {.worker = w->id, .in = !w->out, .up = !w->dead, .weight = 1, .address = text_of(w->tcp)};
        r.avoid = w->avoid;
        r.socket = text_of(w->socket);
        r.host = text_of(w->local ? g->host : "elsewhere");
        r.boot = text_of(w->local ? g->boot : "other");
        ck_assert_int_eq(rec_worker_append(&list, &r), 0);
    }
    struct msg_workers_response a = {.map_version = g->map_version, .workers = wire_list_of(&list, g->worker_count)};
    rpc_respond(q, 0, g->log_index, msg_workers_response_desc(), &a);
    buf_fini(&list);
}

/* Not told, or not taken: EBADF. */
static inline void rig_reassert(struct rig *g, struct rpc_request *q)
{
    struct msg_reassert m;
    struct buf results = {};
    ck_assert_int_eq(msg_reassert_decode(q->body, q->header.body_len, &m), 0);
    rec_for_each (held_handle, h, &m.handles) {
        uint8_t code[4];
        bool known = rig_knows(g, h.handle);
        put_le32(code, known || g->takes_handles ? 0 : EBADF);
        if (!known && g->takes_handles) {
            rig_file(g, h.inode)->opens++;
            g->reported[h.handle % 64] = true;
        }
        ck_assert_int_eq(buf_append(&results, code, sizeof(code)), 0);
    }
    struct msg_reassert_response a = {.results = {(const char *)results.p, (uint32_t)results.n}};
    rpc_respond(q, 0, 0, msg_reassert_response_desc(), &a);
    buf_fini(&results);
}

static inline void rig_master_request(struct rpc_request *q, void *user)
{
    struct rig *g = user;
    atomic_fetch_add(&g->requested[q->header.type & 0xff], 1);
    if (g->intercepts && g->intercepts(q))
        return;
    switch (q->header.type) {
    case MSG_leader: {
        const struct msg_leader_response a = {.serving = 1};
        rpc_respond(q, 0, 0, msg_leader_response_desc(), &a);
        return;
    }
    case MSG_session_open: {
        struct msg_session_open_response a = {.session = ++g->sessions,
                                              .timeout_ms = g->session_timeout_ms,
                                              .slots = 64,
                                              .lease_ms = 3000,
                                              .acks_early = g->acks_early,
                                              .generation = g->generation};
        rpc_respond(q, 0, 0, msg_session_open_response_desc(), &a);
        return;
    }
    case MSG_session_renew: {
        if (atomic_load(&g->deaf_renew) && g->deaf_count < 64) {
            g->deaf[g->deaf_count++] = q;
            return;
        }
        if (atomic_exchange(&g->end_session, false)) {
            rpc_respond(q, -CV_SESSION_ENDED, 0, NULL, NULL);
            return;
        }
        struct msg_session_renew_response a = {
            .lease_ms = 3000, .map_version = g->map_version, .acks_early = g->acks_early, .generation = g->generation};
        rpc_respond(q, 0, 0, msg_session_renew_response_desc(), &a);
        return;
    }
    case MSG_layout:
        if (atomic_load(&g->deaf_layout) && g->deaf_count < 64) {
            g->deaf[g->deaf_count++] = q;
            return;
        }
        /* fallthrough */
    case MSG_open: rig_layout_request(g, q); return;
    case MSG_write_grant: rig_grant(g, q); return;
    case MSG_replica_stale: rig_mark(g, q); return;
    case MSG_setattr: rig_setattr(g, q); return;
    case MSG_workers: g->answer_map ? g->answer_map(q) : rig_workers(g, q); return;
    case MSG_write_commit:
        if (atomic_exchange(&g->hold_commit, false))
            atomic_store(&g->held_commit, q);
        else
            rig_commit(g, q, 0);
        return;
    case MSG_getattr: {
        struct msg_getattr m;
        ck_assert_int_eq(msg_getattr_decode(q->body, q->header.body_len, &m), 0);
        struct msg_getattr_response a = {.attr = rig_attr(g, m.inode), .lease_ms = 1000};
        rpc_respond(q, 0, g->log_index, msg_getattr_response_desc(), &a);
        return;
    }
    case MSG_sync: {
        struct msg_sync m;
        ck_assert_int_eq(msg_sync_decode(q->body, q->header.body_len, &m), 0);
        struct msg_sync_response a = {.generation = g->generation, .early = g->acks_early};
        if (m.inode >= RIG_FIRST_INODE)
            a.attr = rig_attr(g, m.inode);
        g->durable_asked++;
        rpc_respond(q, 0, g->log_index, msg_sync_response_desc(), &a);
        return;
    }
    case MSG_replay: rpc_respond(q, -EINVAL, 0, NULL, NULL); return;
    case MSG_reassert: rig_reassert(g, q); return;
    case MSG_close: {
        struct msg_close m;
        ck_assert_int_eq(msg_close_decode(q->body, q->header.body_len, &m), 0);
        if (rig_knows(g, m.handle))
            rig_file(g, m.inode)->opens--;
        rpc_respond(q, 0, 0, NULL, NULL);
        return;
    }
    default: rpc_respond(q, 0, 0, NULL, NULL);
    }
}

/* Another leader: it knows no handle. */
static inline int rig_forget_handles(void *arg)
{
    struct rig *g = arg;
    g->handles_from = g->handles + 1;
    for (unsigned i = 0; i < RIG_FILES; i++)
        g->files[i].opens = 0;
    return 0;
}
