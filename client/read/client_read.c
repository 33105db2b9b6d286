/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the client's READ operation. It locates each range, fetches what is missing and tries again, until it has
 * all bytes. client_ahead.c does the read-ahead. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/data/bits.h"
#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/disk/hole.h"
#include "client/cache/client_stamp.h"
#include "client/client_open_file.h"
#include "client/read/client_read.h"
#include "client/rpc/client_read_response.h"

#define LAYOUTS_MAX 8 /* how often one READ restarts because its layout was outdated */
#define SMALL_BYTES (128u << 10)
#define JUMP_BYTES  (512u << 10) /* a reader that has read at most this much since a jump counts as random */
#define SMALL_READS 3

/* A part of a READ that is in flight. */
struct part {
    struct client_fetch fetch;
    struct client_task task;
    struct io_op op;
    int got;
    bool may_have_holes; /* only written blocks have holes */
    struct client_io *io;
    struct client_map *map; /* NULL: the part is not read from a local worker's file */
    struct client_stamp stamp;
    uint8_t *p;
    uint32_t n, block;
    uint64_t at;
};

static void read_advance(struct client_io *io);

static void advance_unless_waiting(struct client_io *io)
{
    if (list_empty(&io->link))
        read_advance(io);
}

static void part_ended(struct part *p, int result)
{
    struct client_io *io = p->io;
    client_map_unref(p->map);
    free(p);
    io->outstanding--;
    if (result < 0 && !io->error)
        io->error = result;
    advance_unless_waiting(io);
}

static void part_advance(struct part *p, uint32_t n)
{
    p->p += n;
    p->n -= n;
    p->at += n;
}

static void fetch_rest(struct part *p);

static void on_part_fetched(struct client_fetch *f, int result)
{
    struct part *p = f->user;
    part_advance(p, f->n);
    if (result == 0 && p->n)
        fetch_rest(p);
    else
        part_ended(p, result);
}

static uint64_t on_part_advanced(struct client_fetch *f)
{
    const struct part *p = f->user;
    client_io_extend(p->io, clock_ns());
    return p->io->deadline_ns;
}

static void fetch_part(struct part *p, uint32_t offset)
{
    p->fetch = (struct client_fetch){.offset = offset,
                                     .n = min(p->n, CLIENT_IO_MAX),
                                     .flags = p->io->jumped ? BLOCK_RANDOM : 0,
                                     .buffer = p->p,
                                     .deadline_ns = p->io->deadline_ns,
                                     .advanced = on_part_advanced,
                                     .done = on_part_fetched,
                                     .user = p};
    list_push_back(&p->io->subs, &p->fetch.link);
    client_fetch_start(&p->fetch, p->io->inode, p->block);
}

/* Reads the rest of a part by message, because the worker revoked its verification of the block while we read the
 * descriptor. Most revocations are harmless, so only this part is repeated. */
static void fetch_rest(struct part *p)
{
    struct client_io *io = p->io;
    const uint64_t position = io->request->offset + (uint64_t)(p->p - (uint8_t *)io->request->buffer);
    /* If the file has shrunk, a fetch would return zeros beyond its end. */
    const bool is_truncated = position + p->n > io->inode->layout.size;
    if (!io->error && !io->expired && !is_truncated && client_layout_ready(io->inode, p->block))
        return fetch_part(p, (uint32_t)(p->at - p->map->fd_offset));
    client_delivery_collect(io);
    io->position = min(io->position, position);
    io->rewound = true;
    part_ended(p, 0); /* read_advance() ends the READ, or continues with a new layout */
}

static void read_part(struct part *p);

static void part_was_read(struct client_task *t)
{
    struct part *p = container_of(t, struct part, task);
    if (!client_stamp_holds(p->stamp))
        return fetch_rest(p);
    if (p->got <= 0) {
        client_block_distrust(p->io->inode, p->block);
        part_ended(p, -ENODATA); /* read_end() restarts the READ */
        return;
    }
    part_advance(p, (uint32_t)p->got);
    if (p->n)
        read_part(p);
    else
        part_ended(p, 0);
}

/* Checks that the read of the descriptor has not met a hole in a clean block, which means lost data. Runs on the loop
 * that has read the part. */
static void on_part_read(struct io_op *op, int result)
{
    struct part *p = container_of(op, struct part, op);
    const bool lost =
        result > 0 && !p->may_have_holes && hole_was_read(p->map->backing->fd, p->at, p->p, (uint32_t)result);
    p->got = lost ? -ENODATA : result;
    (p->task.run ? client_task_end : part_was_read)(&p->task);
}

static void run_read(struct client_task *t)
{
    struct part *p = container_of(t, struct part, task);
    io_read(t->at.loop, &p->op, p->map->backing->fd, p->p, p->n, p->at, on_part_read);
}

static void read_part(struct part *p)
{
    struct curvine *cv = p->io->cv;
    p->may_have_holes = client_extent_find(p->io->inode, p->block);
    if (client_task_pays(cv, p->n)) {
        p->task = (struct client_task){run_read, part_was_read};
        client_task_start_at(cv, &p->task, client_task_place(cv, NULL));
    } else {
        p->task = (struct client_task){.at.loop = cv->loop};
        run_read(&p->task);
    }
}

static struct part *part_new(struct client_io *io, uint32_t n)
{
    struct part *p = calloc(1, sizeof(*p));
    if (!p)
        return NULL;
    p->io = io;
    p->p = (uint8_t *)io->request->buffer + (io->position - io->request->offset);
    p->n = n;
    io->outstanding++;
    return p;
}

static int read_file(struct client_io *io, const struct client_seg *s)
{
    struct part *p = part_new(io, s->n);
    if (!p)
        return -ENOMEM;
    atomic_fetch_add(&s->map->refs, 1);
    p->map = s->map;
    p->stamp = (struct client_stamp){s->local->trust.word, s->local->trust.generation};
    p->block = s->block;
    p->at = s->at;
    read_part(p);
    return 0;
}

static int read_remote(struct client_io *io, const struct client_seg *s)
{
    struct part *p = part_new(io, min(s->n, CLIENT_IO_MAX));
    if (!p)
        return -ENOMEM;
    p->block = s->block;
    fetch_part(p, s->offset);
    return 0;
}

/* Returns the size of the next message of a large read. A worker sends whole checksum units without a copy, so the odd
 * bytes at both ends get messages of their own. */
static uint32_t aligned_bytes(const struct client_seg *s)
{
    const uint32_t step = s->offset % CLIENT_UNIT_BYTES ? CLIENT_UNIT_BYTES : CLIENT_IO_MAX;
    const uint32_t n = min(s->n, step - s->offset % step);
    return n < CLIENT_UNIT_BYTES ? n : n - n % CLIENT_UNIT_BYTES;
}

/* Reads a range through messages. Returns true if the READ has to wait; a part that ends then resumes it. */
static bool read_by_message(struct client_io *io, struct client_seg *s)
{
    if (io->outstanding >= bound(client_read_parts))
        return true;
    if (io->request->length > CLIENT_IO_MAX)
        s->n = aligned_bytes(s);
    io->error = read_remote(io, s);
    return false;
}

/* Returns whether the file is probably read only once, as most small files are. One message then costs less than a
 * descriptor, its mapping and its release. */
static bool is_read_once(const struct curvine_file *f)
{
    return f->inode->layout.size <= SMALL_BYTES && f->small_reads < SMALL_READS;
}

/* For the read that follows the open of a small file (CLIENT_READ_FIRST), returns the chunk of the memory cache that
 * covers the whole file, and starts its fetch. Otherwise returns NULL. */
static struct client_chunk *whole_small_file(struct client_io *io, bool is_local)
{
    const bool is_small = io->inode->layout.size <= (is_local ? SMALL_BYTES : CLIENT_CHUNK_BYTES);
    const bool brings_all = is_small && io->request->flags == CLIENT_READ_FIRST && !io->exact;
    return brings_all ? client_chunk_get(io->inode, 0, 0, 0, io->deadline_ns) : NULL;
}

/* Fetches a range that is neither in memory nor in a local file. Returns true if the READ has to wait. */
static bool read_miss(struct client_io *io, struct client_seg *s)
{
    struct client_inode *in = io->inode;
    struct curvine_file *f = io->request->file;
    struct client_worker *w = client_block_local(in, s->block);
    struct client_block *requested = w ? NULL : client_copy_request(in, s->block, s->offset);
    if (requested) {
        client_io_wait(io, &requested->waiting, read_advance);
        return true;
    }
    struct client_chunk *whole = whole_small_file(io, w);
    if (whole && !whole->ready) {
        client_io_wait(io, &whole->waiting, read_advance);
        return true;
    }
    const bool goes_on = !io->exact && client_ahead_miss(f);
    io->jumped = f->began && f->earned <= JUMP_BYTES && s->n <= JUMP_BYTES && !goes_on;
    if (io->by_message && s->n <= JUMP_BYTES) {
        io->error = read_remote(io, s);
        return false;
    }
    if (w && is_read_once(f)) {
        f->small_reads++;
        io->error = read_remote(io, s);
        return false;
    }
    bool locally = w && io->attempts++ < bound(client_read_turns);
    uint64_t chunk_end = (io->position + s->n + CLIENT_FILL_BYTES - 1) / CLIENT_FILL_BYTES * CLIENT_FILL_BYTES;
    /* Start the read-ahead at the beginning of the missing chunk, so that one range request fetches both. From inside a
     * chunk, a range of one chunk's size would touch two, and the reader would wait for both on one connection. */
    if (locally && f->window && io->position + f->window > chunk_end)
        client_ahead_run(f, io->position / CLIENT_FILL_BYTES * CLIENT_FILL_BYTES);
    /* Get the block only now, because read-ahead frees blocks that nobody waits for. */
    struct client_block *b = w ? client_block_get(in, s->block) : NULL;
    if (b && locally) {
        client_block_need(b, w, bits_touched(s->offset, s->n, CLIENT_FILL_BYTES), io, read_advance);
        return true;
    }
    if (b)
        b->remote_until_ns = clock_ns() + NS_PER_S;
    const bool sequential = f->window && !io->exact;
    const uint64_t window = sequential ? min((uint64_t)f->window, client_ahead_share(f)) : 0;
    const bool caches = window >= CLIENT_CHUNK_BYTES;
    struct client_chunk *c = caches ? client_chunk_get(in, s->block, s->offset, window, io->deadline_ns) : NULL;
    if (sequential && !caches)
        client_ahead_run(f, io->position + s->n); /* makes the owning workers prefetch */
    if (c && !c->ready) {
        client_ahead_run(f, io->position);
        client_io_wait(io, &c->waiting, read_advance);
        return true;
    }
    if (!c)
        return read_by_message(io, s);
    s->n = 0; /* the chunk is ready: plan the range again */
    return false;
}

static void read_end(struct client_io *io)
{
    struct curvine_request *q = io->request;
    bool moved = io->error == -CV_STALE_EPOCH || io->error == -ENODATA; /* the layout is older than the block */
    /* Retry once with a new layout before reporting damage. The block may only have been uploaded and evicted, or
     * shortened by a truncation of ours that is still in flight. */
    const bool doubts = io->error == -CV_DATA_DAMAGED && !io->doubted;
    io->doubted |= doubts;
    /* Writers that pass the write lease around change the epoch all the time. So a restart for a stale epoch does not
     * count against LAYOUTS_MAX if a notice of a change came within the last second. */
    bool busy = io->error == -CV_STALE_EPOCH && clock_ns() - io->inode->layout.noticed_ns < NS_PER_S;
    if ((doubts || (moved && (busy || io->attempts++ < LAYOUTS_MAX))) && !io->expired) {
        io->error = 0;
        io->position = q->offset;
        io->started = false;
        client_layout_expire(io->inode);
        read_advance(io);
        return;
    }
    client_state_finish(io, io->error ? io->error : (int)(io->end - q->offset));
}

static void read_advance(struct client_io *io)
{
    struct client_inode *in = io->inode;
    struct curvine_request *q = io->request;
    if (io->expired && !io->error)
        io->error = -CV_DEADLINE;
    /* After the position has moved back, wait for the running parts, so that no two fill the same bytes. */
    if (io->rewound && io->outstanding)
        return;
    io->rewound = false;
    while (!io->error && (!io->started || io->position < io->end)) {
        uint32_t block = (uint32_t)((io->started ? io->position : q->offset) >> in->layout.shift);
        if (!client_map_ready(io->cv)) {
            client_io_wait(io, &io->cv->content->map_waiting, read_advance);
            return;
        }
        if (!client_layout_ready(in, block)) {
            client_layout_want(in, block, io->deadline_ns);
            client_io_wait(io, &in->layout.waiting, read_advance);
            return;
        }
        if (!io->started) {
            io->started = true;
            uint64_t size = in->layout.size;
            io->end = q->offset < size ? min(q->offset + q->length, size) : q->offset;
            if (io->end > io->position)
                (void)client_ahead_note(q->file, q->offset, io->end);
            continue;
        }
        if (io->position >= in->layout.size) { /* the file has shrunk during the read */
            io->end = io->position;
            break;
        }
        struct client_seg s = client_plan(in, io->position, io->end - io->position);
        /* A clean block whose file ends early is damaged. A written block may just end in a hole, so the worker decides
         * that case, in a read by message. */
        if (s.kind == SEG_TRUNCATED && !client_extent_find(in, s.block)) {
            client_block_distrust(in, s.block);
            continue;
        }
        if (s.kind == SEG_FILE && !client_trust_stayed(&s, clock_ns())) {
            client_trust_lose(&s);
            continue;
        }
        uint8_t *p = (uint8_t *)q->buffer + (io->position - q->offset);
        if (s.kind == SEG_ZEROS)
            memset(p, 0, s.n);
        else if (s.kind == SEG_BYTES)
            client_delivery_add(io, p, &s, advance_unless_waiting);
        else if (s.kind == SEG_FILE)
            io->error = read_file(io, &s);
        else if (s.kind == SEG_TRUNCATED ? read_by_message(io, &s) : read_miss(io, &s))
            return;
        io->position += s.n;
    }
    if (io->error)
        client_delivery_drop(io);
    else if (!io->caller_copies)
        client_delivery_start(io, advance_unless_waiting);
    if (!io->outstanding)
        read_end(io);
}

void client_read(struct client_io *io)
{
    struct curvine_request *q = io->request;
    if ((q->file->flags & O_ACCMODE) == O_WRONLY) {
        client_io_finish(io, -EBADF);
        return;
    }
    if (q->length > INT32_MAX)
        q->length = INT32_MAX;
    if (q->length > CLIENT_IO_MAX && q->file->users > 1)
        q->file->parallel_until_ns = loop_now(io->cv->loop) + NS_PER_S;
    io->position = q->offset;
    atomic_store_explicit(&io->inode->layout.used, true, memory_order_relaxed);
    read_advance(io);
    /* read_advance() may have freed io, so do not use it here. */
}
