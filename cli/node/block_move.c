/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The data passes through this process, as ordinary reads and writes with their checksums. Holes stay holes. The copy is on the disk of
 * its worker before the master hears of it, so the process may die at any point.
 */
#include "cli/node/block_move.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/hash.h"
#include "cli/connect.h"
#include "cli/interrupt.h"
#include "client/client_ask.h"
#include "wire/data_flags.h"

#define PIECE_BYTES (1u << 20)

struct copy {
    struct curvine *cv;
    struct msg_move_begin_answer plan;
    struct rec_block empty; /* the block with length 0: the first write cuts off whatever the target had of it */
    uint64_t source;
    uint64_t boot;  /* of the target at the first write: the sync fails if its host has restarted since */
    uint64_t asked; /* the worker of the latest request, for the message */
    struct buf answer, data;
};

static int ask(struct copy *c, uint64_t worker, uint16_t type, const void *message, const void *data, uint32_t n)
{
    c->asked = worker;
    c->answer.n = 0;
    return client_ask_worker(c->cv, worker, type, message_desc(type), message, data, n, 0, &c->answer);
}

/* block_write and block_space have the same answer. */
static int change_target(struct copy *c, uint16_t type, const void *message, const void *data, uint32_t n)
{
    struct msg_block_write_answer a;
    int r = ask(c, c->plan.to, type, message, data, n);
    if (r == 0)
        r = msg_block_write_answer_decode(c->answer.p, c->answer.n, &a);
    if (r == 0 && !c->boot)
        c->boot = a.boot;
    return r;
}

static bool is_zeros(const struct buf *b)
{
    return b->p[0] == 0 && memcmp(b->p, b->p + 1, b->n - 1) == 0;
}

/* A gap is read too: a data file that was cut short looks like a hole, and only its checksums tell the difference. */
static int copy_data(struct copy *c, uint32_t at, uint32_t end, bool gap)
{
    int r = 0;
    while (r == 0 && at < end) {
        uint32_t n = min(end - at, PIECE_BYTES - at % PIECE_BYTES);
        const struct msg_block_read read = {.block = c->plan.block, .offset = at, .length = n};
        c->asked = c->source;
        c->data.n = 0;
        r = interrupted() ? -CV_CANCELLED
                          : client_ask_worker(c->cv, c->source, MSG_block_read, msg_block_read_desc(), &read, NULL, 0,
                                              0, &c->data);
        if (r < 0 || c->data.n != n)
            return r < 0 ? r : -CV_DATA_DAMAGED;
        const struct msg_block_write write = {.block = c->empty, .offset = at, .crc = crc32c(0, c->data.p, n)};
        if (!gap || !is_zeros(&c->data))
            r = change_target(c, MSG_block_write, &write, c->data.p, n);
        at += n;
    }
    return r;
}

/* In a block without holes, what is not data was reserved by fallocate(2). The last byte gives the copy its length. */
static int copy_gap(struct copy *c, uint32_t at, uint32_t end)
{
    const struct msg_block_space space = {.block = c->empty, .offset = at, .length = end - at, .how = BLOCK_ALLOCATE};
    int r = c->plan.holes ? 0 : change_target(c, MSG_block_space, &space, NULL, 0);
    if (r == 0)
        r = copy_data(c, at, end, true);
    return r == 0 && end == c->plan.block.valid_length ? copy_data(c, end - 1, end, false) : r;
}

/* The next range of data, [data, hole), at or after an offset. */
static int find_data(struct copy *c, uint32_t at, struct msg_block_holes_answer *ret)
{
    const struct msg_block_holes m = {.block = c->plan.block, .offset = at};
    int r = m.block.base_length ? -EOPNOTSUPP : ask(c, c->source, MSG_block_holes, &m, NULL, 0);
    if (r == -EOPNOTSUPP) {
        *ret = (struct msg_block_holes_answer){.data = at, .hole = m.block.valid_length};
        return 0;
    }
    if (r == 0)
        r = msg_block_holes_answer_decode(c->answer.p, c->answer.n, ret);
    return r == 0 && (ret->hole <= at || ret->data > ret->hole) ? -CV_BAD_MESSAGE : r;
}

static int copy_from(struct copy *c, uint64_t source)
{
    struct msg_block_holes_answer next = {0};
    int r = 0;
    c->source = source;
    for (uint32_t at = 0; r == 0 && at < c->plan.block.valid_length; at = next.hole) {
        r = find_data(c, at, &next);
        if (r == 0 && next.data > at)
            r = copy_gap(c, at, next.data);
        if (r == 0)
            r = copy_data(c, next.data, next.hole, false);
    }
    const struct msg_block_sync sync = {.inode = c->empty.inode, .boot = c->boot};
    return r == 0 && c->plan.block.valid_length ? ask(c, c->plan.to, MSG_block_sync, &sync, NULL, 0) : r;
}

/* Other replicas come first: the worker that leaves may be dead. */
static int copy_block(struct copy *c, uint64_t from)
{
    c->empty = c->plan.block;
    c->empty.valid_length = 0;
    for (uint32_t i = 0; i + 8 <= c->plan.replicas.n; i += 8) {
        uint64_t other = get_le64(c->plan.replicas.p + i);
        if (other != from && copy_from(c, other) == 0)
            return 0;
    }
    return copy_from(c, from);
}

static int move(struct copy *c, uint64_t from, const struct rec_drain_block *block, struct buf *plan)
{
    const struct msg_move_begin begin = {
        .head = cli_head(), .inode = block->inode, .index = block->index, .from = from};
    int r = client_ask(c->cv, MSG_move_begin, msg_move_begin_desc(), &begin, 0, plan);
    if (r == 0)
        r = msg_move_begin_answer_decode(plan->p, plan->n, &c->plan);
    if (r == 0)
        r = c->plan.writer.n ? -ETXTBSY : copy_block(c, from);
    if (r < 0)
        return r;
    const struct msg_move_end end = {.head = cli_head(), .block = c->plan.block, .from = from, .to = c->plan.to};
    c->asked = 0;
    return client_ask(c->cv, MSG_move_end, msg_move_end_desc(), &end, 0, &c->answer);
}

int block_move(struct curvine *cv, uint64_t from, const struct rec_drain_block *block, char why[BLOCK_MOVE_WHY_SIZE])
{
    struct buf plan cleanup(buf_fini) = {0};
    struct copy c = {.cv = cv};
    int r = move(&c, from, block, &plan);
    buf_fini(&c.answer);
    buf_fini(&c.data);
    if (r == 0 || (r == -ENOENT && !c.asked))
        return 0;
    if (r == -ETXTBSY)
        snprintf(why, BLOCK_MOVE_WHY_SIZE, "open for writing by " TEXT_FMT, TEXT_ARG(c.plan.writer));
    else if (r == -CV_STALE_EPOCH)
        snprintf(why, BLOCK_MOVE_WHY_SIZE, "changed while it was copied");
    else if (c.asked)
        snprintf(why, BLOCK_MOVE_WHY_SIZE, "worker %016" PRIx64 ": %s", c.asked, cv_error_text(r));
    else
        snprintf(why, BLOCK_MOVE_WHY_SIZE, "%s", r == -ENOSPC ? "no other worker has room" : cv_error_text(r));
    return r == -CV_STALE_EPOCH ? -ETXTBSY : r;
}
