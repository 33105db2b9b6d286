/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's table of blocks that move off a full worker (meta_move.h). */
#include "meta/step/meta_move.h"

#include "meta/meta_replica.h"
#include "meta/step/meta_content.h"
#include "wire/writeback_flags.h"

#define FORGOTTEN_NS 5000000000ull /* an entry may be reused this long after its writer's last request */

/* The index of the file's move, or MOVES_MAX if it has none. */
static uint32_t index_of(const struct meta *m, uint64_t inode)
{
    uint32_t n = 0;
    while (n < MOVES_MAX && m->moves[n].inode != inode)
        n++;
    return n;
}

uint64_t move_leaves(const struct meta *m, uint64_t inode, uint32_t block)
{
    const uint32_t n = handle_writer(&m->sessions, inode, 0) ? index_of(m, inode) : MOVES_MAX;
    return n < MOVES_MAX && m->moves[n].block == block ? m->moves[n].worker : 0;
}

bool move_has_idle_writer(const struct meta *m, const struct meta_inode *i)
{
    const uint32_t n = index_of(m, i->id);
    return n < MOVES_MAX && m->moves[n].idle_epoch == i->epoch && handle_writer(&m->sessions, i->id, 0) &&
           !handle_shared(&m->sessions, i->id, m->moves[n].session) &&
           !handle_granted(&m->sessions, i->id, m->moves[n].session);
}

static bool has_target(const struct meta *m, const struct msg_writeback_room *msg, const struct meta_extent *row)
{
    struct meta_spread s = {.inode = msg->inode,
                            .block = msg->block,
                            .wanted = row->replica_count,
                            .avoid = row->replicas,
                            .avoid_count = row->replica_count};
    for (uint32_t k = 0; k < row->replica_count; k++)
        if (row->replicas[k] != msg->worker)
            s.workers[s.count++] = row->replicas[k];
    m->replicas.spread(m->replicas.arg, &s);
    return s.count == s.wanted;
}

static struct block_move *find_or_reuse(struct run *u, uint64_t inode)
{
    uint32_t n = index_of(u->m, inode);
    for (uint32_t other = 0; n == MOVES_MAX && other < MOVES_MAX; other++)
        if (u->m->moves[other].requested_ns + FORGOTTEN_NS < u->now_ns)
            n = other;
    return n < MOVES_MAX ? &u->m->moves[n] : NULL;
}

int move_request(struct run *u, const struct meta_inode *i, const struct msg_writeback_room *msg)
{
    struct meta *m = u->m;
    struct meta_extent row;
    const uint64_t session = u->q->caller.session;
    if (!msg->worker || !m->replicas.spread || !m->replicas.noted || !write_handle(u, msg->handle, i->id) ||
        handle_shared(&m->sessions, i->id, session))
        return 0;
    int r = extent_read(u, i->id, msg->block, &row);
    if (r < 0 || u->dry)
        return r == -ENOENT ? 0 : r;
    struct block_move *move = find_or_reuse(u, i->id);
    if (!extent_held_by(&row, msg->worker) || !has_target(m, msg, &row)) {
        if (move)
            *move = (struct block_move){};
        return extent_held_by(&row, msg->worker) ? 0 : OUTLOOK_MOVED;
    }
    if (!move || msg->requester != REQUESTER_MOVES)
        return OUTLOOK_MOVE;
    /* End the writer's grants, and wait for its next request. A delayed request may find a newer grant, so only the
     * next one proves that the writer is idle. */
    if (handle_granted(&m->sessions, i->id, session)) {
        handle_end_grants(&m->sessions, i->id, 0);
        return OUTLOOK_MOVE;
    }
    *move = (struct block_move){i->id, msg->worker, session, u->now_ns, i->epoch, msg->block};
    m->replicas.noted(m->replicas.arg, i->id);
    return OUTLOOK_MOVE;
}
