/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Buffers ("gathers") writes at the end of a file. They are copied and acknowledged at once, and go to the workers in
 * buffers of 1 MiB: when a buffer is full, when anything else needs the file, or with the periodic tick. So a stream
 * does not wait for each write, and a small file travels in one message. A write stays in its buffer for up to 0.2 s,
 * or up to 0.7 s with very many open files.
 *
 * This risks nothing in a crash: bytes beyond the committed size are lost then, whether a worker has them or not.
 * Several buffers are in flight, but they count in order (client_stream.c), so a committed size never covers a gap. A
 * buffer that fails is kept and retried, and later writes and FLUSH get its error until then. Nothing is gathered when
 * workers are nearly full, so that ENOSPC comes from the write that does not fit. Nearly full means less than 128 MiB,
 * or than a fifth of a larger fuse.memory_bytes. Data that can be evicted counts as free.
 *
 * A program may first set the size of its file, and then write it in order, as safetensors does. Those writes *fill the
 * last hole*, and are buffered too. A crash loses the bytes beyond a block's committed length in the same way. Their
 * buffers have io.in_place, and are never queued together with appends.
 *
 * Each buffer is a WRITE in its inode's list of writes. So whatever waits for earlier writes waits for buffers, too.
 *
 * For a large write the control loop only reserves the place. The caller or a data loop copies and checksums the data.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "client/rpc/client_query.h"
#include "client/write/client_writer.h"

#define BUFFER_BYTES CLIENT_IO_MAX
#define FIRST_BYTES  (32u << 10)
#define HOLD_NS      (100 * NS_PER_MS)
#define AGAIN_NS     NS_PER_S
#define SIZED_BYTES  (4u << 20) /* in a smaller file, only appends are buffered */

struct buffer {
    struct client_io io; /* io.position: the first byte that is not sent yet */
    struct list link;
    uint8_t *data; /* points into `bytes` or `slot` */
    struct client_bytes *bytes;
    struct client_shared_slot slot;
    uint64_t start, timeout_ns;
    uint32_t capacity;
    unsigned fills; /* copies into the buffer that other threads are making */
    bool closed, sending, dropped, cancelled;
};

/* The job that copies one write into its buffers. A buffer ends at a multiple of its size, so a write may reach into
 * a second one. */
struct client_fill {
    struct client_task task;
    struct client_io *io; /* the write that waits for the copy, or NULL */
    void (*taken)(struct client_io *io);
    const char *from;
    unsigned count;
    struct copy_range {
        struct buffer *buffer;
        uint8_t *to;
        uint32_t n, crc;
        bool sums; /* keep computing `crc`, which covers all of the buffer so far */
    } stretches[2];
};

static struct buffer *first_buffer(const struct client_gather *g)
{
    return g->count ? list_entry(g->buffers.next, struct buffer, link) : NULL;
}

static struct buffer *last_buffer(const struct client_gather *g)
{
    return g->count ? list_entry(g->buffers.prev, struct buffer, link) : NULL;
}

static bool fills_hole(const struct client_gather *g)
{
    return g->count && first_buffer(g)->io.in_place;
}

/* ---- ending ---- */

static void free_memory(struct curvine *cv, struct buffer *b)
{
    cv->content->gather_bytes -= b->capacity;
    client_bytes_give_back(cv, b->bytes);
    client_shared_give_back(&b->slot, !b->slot.no_response);
    free(b);
}

static void buffer_free(struct buffer *b)
{
    struct client_inode *in = b->io.inode;
    struct client_gather *g = &in->writer->gather;
    list_remove(&b->link);
    list_remove(&b->io.order);
    assert(!b->fills && !b->sending);
    if (--g->count == 0) {
        in->pending.gathered_end = 0;
        g->file = NULL;
        g->failed = g->last_try = false;
    } else {
        g->start = first_buffer(g)->start;
    }
    if (list_empty(&in->pending.writes))
        in->pending.size_next = in->layout.size;
    free_memory(in->cv, b);
    client_inode_unref(in);
}

static struct buffer *last_to_cancel(const struct client_gather *g)
{
    for (struct list *e = g->buffers.prev; e != &g->buffers; e = e->prev) {
        struct buffer *b = list_entry(e, struct buffer, link);
        if (b->dropped && b->sending && !b->cancelled)
            return b;
    }
    return NULL;
}

void client_gather_drop(struct client_inode *in, int error)
{
    struct client_gather *g = &in->writer->gather;
    if (!in->pending.gathered_end)
        return;
    if (error) {
        const uint64_t from = client_stream_unsent_from(in), to = max(from, (uint64_t)in->pending.gathered_end);
        log_warn(error, "the last %llu bytes written to inode %llu are lost", (unsigned long long)(to - from),
                 (unsigned long long)in->inode);
        client_error(in, error);
        client_note_written(in, from, to, error);
        g->lost_below_size |= fills_hole(g);
        g->file->gather_error = error;
    }
    in->pending.gathered_end = 0;
    g->file = NULL;
    client_inode_ref(in);
    list_for_each_safe (e, &g->buffers) {
        struct buffer *b = list_entry(e, struct buffer, link);
        b->dropped = true;
        b->io.error = -CV_CANCELLED;
        if (!b->sending && !b->fills)
            buffer_free(b);
    }
    for (struct buffer *b; (b = last_to_cancel(g));) {
        b->cancelled = true;
        client_pieces_cancel(&b->io);
    }
    in->ops->advance(in);
    client_inode_unref(in);
}

static void fail_waiting(struct list *where, int error)
{
    list_for_each (e, where)
        list_entry(e, struct client_io, link)->error = error;
}

static bool truncates_gathered(const struct client_inode *in)
{
    list_for_each (e, &in->writer->barriers) {
        const struct curvine_request *q = container_of(e, struct client_call, lead.link)->request;
        bool shrinks =
            q->op == CURVINE_SETATTR && q->valid & CURVINE_SET_SIZE && q->size <= client_stream_unsent_from(in);
        if (q->op != CURVINE_OPEN && !shrinks)
            return false;
    }
    return !list_empty(&in->writer->barriers);
}

/* Handles a buffer that failed. The buffers are kept for a retry, unless another host has taken the file, or they would
 * hold up a release, the write lease, or a truncation that removes their bytes. */
static void on_failed(struct client_inode *in, int error)
{
    struct client_writer *w = in->writer;
    fail_waiting(&w->write_waiting, error);
    if (cv_error_errno(error) == ESTALE || w->gather.last_try || w->lease.due || truncates_gathered(in) ||
        in->cv->state == CLIENT_CLOSING)
        return client_gather_drop(in, error);
    fail_waiting(&w->drain_waiting, error);
    w->gather.failed = true;
    w->gather.due_ns = clock_ns() + AGAIN_NS;
}

static void send_ended(struct buffer *b)
{
    struct client_inode *in = b->io.inode;
    client_inode_ref(in);
    loop_timer_stop(in->cv->loop, &b->io.timer);
    b->sending = false;
    if (b->io.error && !b->dropped)
        on_failed(in, b->io.error);
    else
        buffer_free(b);
    client_gather_send(in);
    in->ops->advance(in);
    client_inode_unref(in);
}

/* ---- sending ---- */

static void send_next_piece(struct client_io *io)
{
    struct buffer *b = container_of(io, struct buffer, io);
    uint32_t n = 0;
    if (io->outstanding)
        return;
    if (!io->error && io->position < io->end)
        io->error =
            client_piece_of_data(io, io->position, b->data + (io->position - b->start), io->end - io->position, &n);
    io->position += n;
    if (n)
        client_pieces_send(io->inode);
    else
        send_ended(b);
}

static void on_deadline(struct loop_timer *timer)
{
    struct client_io *io = container_of(timer, struct client_io, timer);
    io->error = io->error ? io->error : -CV_DEADLINE;
    client_pieces_cancel(io);
}

/* Restarts the deadlines of all buffers, and the timer of the first. A buffer's timeout counts from when it becomes
 * the first. */
static void start_deadline(struct client_inode *in)
{
    struct client_gather *g = &in->writer->gather;
    const uint64_t now = clock_ns();
    list_for_each (e, &g->buffers) {
        struct buffer *b = list_entry(e, struct buffer, link);
        b->io.deadline_ns = now + b->timeout_ns;
    }
    client_pieces_extend(in, 0);
    loop_timer_start(in->cv->loop, &first_buffer(g)->io.timer, first_buffer(g)->io.deadline_ns);
}

/* Sends the write buffers that follow the first one and take no more data, each in one message. If memory runs out, a
 * buffer is sent only when it has become the first. */
static void send_followers(struct client_inode *in)
{
    if (!in->layout.extent_count || client_block_bytes(in) < BUFFER_BYTES)
        return;
    list_for_each (e, &in->writer->gather.buffers) {
        struct buffer *b = list_entry(e, struct buffer, link);
        uint32_t n;
        if (b->sending)
            continue;
        b->io.deadline_ns = clock_ns() + b->timeout_ns;
        if (!b->closed || b->fills || client_piece_of_data(&b->io, b->start, b->data, b->io.end - b->start, &n) < 0)
            break;
        assert(b->start + n == b->io.end);
        b->io.position = b->io.end;
        b->sending = true;
    }
    client_pieces_send(in);
}

void client_gather_send(struct client_inode *in)
{
    struct client_gather *g = &in->writer->gather;
    struct buffer *b = first_buffer(g);
    if (!b || !b->closed || b->fills || b->dropped || g->failed || (b->sending && b->io.error))
        return;
    struct client_io *io = &b->io;
    if (!loop_timer_running(&io->timer))
        start_deadline(in);
    if (b->sending)
        return send_followers(in);
    b->sending = true;
    io->error = 0;
    io->position = b->start;
    if (g->count == 1 && client_fits_inline(in, io->end)) {
        io->error = client_write_inline(io, b->start, b->data, (uint32_t)(io->end - b->start));
        io->position = io->end;
    }
    client_inode_ref(in);
    io->go(io);
    client_gather_send(in);
    client_inode_unref(in);
}

void client_gather_push(struct client_inode *in)
{
    struct client_gather *g = &in->writer->gather;
    if (!g->count)
        return;
    last_buffer(g)->closed = true;
    g->failed = false;
    client_gather_send(in);
}

static void note_if_whole_file(struct client_gather *g)
{
    first_buffer(g)->io.whole = g->count == 1 && first_buffer(g)->start == 0 && !fills_hole(g);
}

void client_gather_flush(struct client_io *io)
{
    struct client_gather *g = &io->inode->writer->gather;
    if (g->file == io->request->file) {
        g->last_try |= io->request->op == CURVINE_RELEASE;
        note_if_whole_file(g);
    }
    client_gather_push(io->inode);
}

void client_gather_expect_close(struct client_inode *in)
{
    if (!in || in->writer->gather.failed || in->pending.gathered_end <= INLINE_MAX)
        return;
    note_if_whole_file(&in->writer->gather);
    client_gather_push(in);
}

bool client_gather_waits(struct client_io *io, struct list *where, void (*resume)(struct client_io *))
{
    const struct buffer *b = first_buffer(&io->inode->writer->gather);
    if (!b || io->error || b->io.sequence >= io->sequence)
        return false;
    client_io_wait(io, where, resume);
    client_gather_push(io->inode);
    return true;
}

void client_gather_tick(struct client_inode *in, uint64_t now_ns)
{
    if (now_ns >= in->writer->gather.due_ns)
        client_gather_push(in);
}

/* ---- accepting writes ---- */

/* Returns whether the write begins where the file's data ends, and either appends or stays within the last hole. */
static bool continues_data(const struct client_io *io)
{
    const struct client_inode *in = io->inode;
    const struct client_gather *g = &in->writer->gather;
    if (io->end > in->layout.size)
        return io->position == client_size(in) && !fills_hole(g);
    if (in->layout.size < SIZED_BYTES || in->layout.base_bytes || in->layout.next_known)
        return false;
    if (g->count)
        return fills_hole(g) && io->position == in->pending.gathered_end;
    for (uint32_t n = in->layout.extent_count; n--;) {
        const struct client_extent *e = &in->layout.extents[n];
        if (e->valid)
            return io->position == ((uint64_t)e->block << in->layout.shift) + e->valid;
    }
    return io->position == 0;
}

/* Returns whether a write may be buffered. Above all, nobody else may write the file or wait for the bytes, and the
 * write must leave no gap. */
static bool may_gather(const struct client_io *io)
{
    const struct client_inode *in = io->inode;
    const struct client_gather *g = &in->writer->gather;
    const struct curvine_request *q = io->request;
    /* On a mount, a write at the end means that fcntl(2) has set O_APPEND. Elsewhere it is an ordinary stream's. */
    bool has_append = q->file->flags & O_APPEND || (q->flags == CURVINE_WRITE_AT_END && in->cv->mount_point);
    bool plain = !has_append && !(q->file->flags & (O_DSYNC | O_DIRECT)) && q->value.n <= BUFFER_BYTES;
    bool alone = in->writer->lease.end == UINT64_MAX && !(in->layout.flags & LAYOUT_SHARED) && !in->had_locks;
    bool next = io->order.prev == (g->count ? &last_buffer(g)->io.order : &in->pending.writes) &&
                io->order.next == &in->pending.writes && continues_data(io);
    return in->cv->options.features & CURVINE_GATHER_WRITES && plain && alone && next && !in->layout.inline_data &&
           !g->failed && (!g->count || g->file == q->file) && client_space_is_ample(in->cv);
}

static bool has_memory(const struct client_content *c, uint32_t more)
{
    return c->gather_bytes + more <= client_write_memory(c->cv, client_gather_window(c->cv));
}

/* Grows the buffer to reach `end`. Buffers after the start of the file get their full size at once. */
static bool buffer_reserve(struct client_content *c, struct buffer *b, uint64_t end)
{
    uint32_t capacity = b->start ? BUFFER_BYTES : max(b->capacity, FIRST_BYTES);
    while (capacity < end - b->start)
        capacity *= 2;
    if (capacity <= b->capacity)
        return true;
    capacity = capacity > CLIENT_CHUNK_BYTES && b->capacity ? BUFFER_BYTES : capacity;
    if (b->fills || !has_memory(c, capacity - b->capacity))
        return false;
    (void)client_chunks_make_space(c->cv, capacity - b->capacity);
    struct client_bytes *bytes = client_bytes_take(c->cv, capacity);
    if (!bytes)
        return false;
    if (b->bytes)
        memcpy(bytes->p, b->data, b->io.end - b->start);
    client_bytes_give_back(c->cv, b->bytes);
    c->gather_bytes += capacity - b->capacity;
    b->bytes = bytes;
    b->data = bytes->p;
    b->capacity = capacity;
    return true;
}

/* Returns the worker that will probably get the buffer, if it shares memory with us; else NULL. A small file is not
 * worth shared memory. */
static struct client_worker *sharing_worker(struct client_inode *in, uint64_t start, bool large)
{
    const struct client_extent *e = start ? client_extent_find(in, (uint32_t)((start - 1) >> in->layout.shift)) : NULL;
    uint64_t id = e && e->replica_count ? e->replicas[0] : large ? client_near_worker(in->cv) : 0;
    struct client_worker *w = id ? client_worker_find(in->cv, id) : NULL;
    return w && w->shared ? w : NULL;
}

/* Finds memory for a new write buffer. For a worker on this host that is a slot of shared memory, which saves a copy.
 * If no slot is free, a large write is not buffered at all: it would be copied to private memory only to wait for a
 * slot there. */
static bool find_memory(struct client_inode *in, struct buffer *b, uint64_t end)
{
    struct client_content *c = in->cv->content;
    bool large = end - b->start >= CLIENT_LARGE_WRITE;
    struct client_worker *w = sharing_worker(in, b->start, large);
    if (!w || !has_memory(c, BUFFER_BYTES) || !client_shared_take(w, w->unix_socket, BUFFER_BYTES, &b->slot))
        return !(w && large) && buffer_reserve(c, b, end);
    b->data = client_shared_bytes(&b->slot);
    b->capacity = BUFFER_BYTES;
    c->gather_bytes += BUFFER_BYTES;
    return true;
}

static struct buffer *buffer_new(struct client_inode *in, uint64_t start, uint64_t end)
{
    struct buffer *b = in->writer->gather.count <= client_gather_depth(in) ? calloc(1, sizeof(*b)) : NULL;
    if (!b)
        return NULL;
    b->start = start;
    if (find_memory(in, b, end))
        return b;
    free(b);
    return NULL;
}

/* Initializes a new buffer, and inserts it at io's place in the inode's order of writes. */
static void buffer_link(struct buffer *b, struct client_io *io)
{
    struct client_inode *in = io->inode;
    struct client_gather *g = &in->writer->gather;
    b->io = (struct client_io){.cv = in->cv,
                               .inode = in,
                               .go = send_next_piece,
                               .sequence = io->sequence,
                               .end = b->start,
                               .started = true,
                               .grows = true,
                               .gathered = true,
                               .in_place = io->position < in->layout.size,
                               .slot = b->slot.memory ? &b->slot : NULL};
    b->timeout_ns = (io->request->timeout_ms ? io->request->timeout_ms : in->cv->options.timeout_ms) * NS_PER_MS;
    loop_timer_init(&b->io.timer, on_deadline);
    list_init(&b->io.link);
    list_insert_after(io->order.prev, &b->io.order);
    list_push_back(&g->buffers, &b->link);
    g->count++;
    g->start = first_buffer(g)->start;
    g->file = io->request->file;
    g->due_ns = loop_now(in->cv->loop) + HOLD_NS;
    client_inode_ref(in);
}

static void add_copy_range(struct client_fill *f, struct client_io *io, struct buffer *b, uint64_t end)
{
    if (!b->io.inode)
        buffer_link(b, io);
    const uint32_t at = (uint32_t)(b->io.end - b->start);
    f->stretches[f->count++] =
        (struct copy_range){b, b->data + at, (uint32_t)(end - b->io.end), b->io.crc, b->io.crc_bytes == at};
    b->fills++;
    b->io.end = end;
    b->closed = end % BUFFER_BYTES == 0;
}

/* Finds buffer space for the whole write, or for none of it. */
static bool find_buffers(struct client_io *io, struct client_fill *f)
{
    struct client_inode *in = io->inode;
    const uint64_t boundary = min(io->end, (io->position / BUFFER_BYTES + 1) * BUFFER_BYTES);
    struct buffer *b = last_buffer(&in->writer->gather);
    if (b && !b->closed)
        b->closed = !buffer_reserve(in->cv->content, b, boundary);
    if ((!b || b->closed) && !(b = buffer_new(in, io->position, boundary)))
        return false;
    struct buffer *second = boundary < io->end ? buffer_new(in, boundary, io->end) : NULL;
    if (boundary < io->end && !second) {
        if (!b->io.inode)
            free_memory(in->cv, b);
        return false;
    }
    add_copy_range(f, io, b, boundary);
    if (second)
        add_copy_range(f, io, second, io->end);
    return true;
}

/* ---- copying ---- */

/* Copies a write's data into its buffers. Any thread. */
static void fill_copy(struct client_fill *f)
{
    for (struct copy_range *s = f->stretches; s < f->stretches + f->count; f->from += s->n, s++)
        if (s->sums)
            s->crc = crc32c_copy(s->crc, s->to, f->from, s->n);
        else
            memcpy(s->to, f->from, s->n);
}

static void fill_end(const struct client_fill *f)
{
    for (const struct copy_range *s = f->stretches; s < f->stretches + f->count; s++) {
        struct buffer *b = s->buffer;
        if (s->sums) {
            b->io.crc = s->crc;
            b->io.crc_bytes += s->n;
        }
        if (--b->fills == 0 && b->dropped)
            buffer_free(b);
    }
}

static void run_fill(struct client_task *t)
{
    fill_copy(container_of(t, struct client_fill, task));
    client_task_end(t);
}

static void on_filled(struct client_task *t)
{
    struct client_fill *f = container_of(t, struct client_fill, task);
    struct client_inode *in = f->stretches[0].buffer->io.inode;
    const bool dropped = f->stretches[0].buffer->dropped;
    client_inode_ref(in);
    fill_end(f);
    if (f->io) {
        f->io->outstanding--;
        f->io->error = 0; /* it was too late to cancel the write */
        f->taken(f->io);
    } else {
        client_gather_send(in);
    }
    if (dropped)
        in->ops->advance(in);
    free(f);
    client_inode_unref(in);
}

void client_gather_collect(struct client_io *io)
{
    if (io->fill)
        run_fill(&take(io->fill)->task);
}

bool client_gather_takes(struct client_io *io, void (*taken)(struct client_io *io))
{
    struct client_inode *in = io->inode;
    struct client_fill fill = {.task = {run_fill, on_filled}, .taken = taken, .from = io->request->value.p};
    if (!may_gather(io) || !find_buffers(io, &fill))
        return false;
    in->pending.gathered_end = io->end;
    client_chunks_make_space(in->cv, 0);
    client_times_written(io);
    client_dirty(in);
    struct client_fill *f = client_task_pays(in->cv, io->request->value.n) ? malloc(sizeof(*f)) : NULL;
    if (!f) {
        fill_copy(&fill);
        fill_end(&fill);
        taken(io);
        return true;
    }
    *f = fill;
    /* Let the caller's thread copy the data into the buffer after it has got its response, if that cannot deadlock. The
     * response may wait until the file's first buffer is sent, so that buffer must not wait for this copy. */
    if (io->caller_copies &&
        (in->writer->gather.count <= client_gather_depth(in) || !first_buffer(&in->writer->gather)->fills)) {
        io->fill = f;
        client_task_leave(in->cv, &f->task);
        taken(io);
    } else {
        f->io = io;
        io->outstanding++;
        list_remove(&io->order); /* the buffers have taken the write's place, so the next write may follow them */
        client_task_start(in->cv, &f->task);
    }
    return true;
}
