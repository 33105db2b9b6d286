/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Delivers the bytes of a large READ from the memory cache to the caller, without copying on the control loop. That
 * loop only notes which chunks have the bytes, which is safe because chunks never change. A caller that waits copies
 * them itself. The mount writes them to the kernel straight from the chunks. For all other callers, a data loop copies.
 */
#include <stdlib.h>
#include <string.h>

#include "client/cache/client_stamp.h"
#include "client/read/client_read.h"

#define COPIES_MAX 8 /* the most deferred copies, so that a long read does not pin the cache's memory */
static_assert(2 * COPIES_MAX < CLIENT_VECTOR_MAX, "parts of the buffer may lie between them");

struct client_delivery {
    struct client_task task;
    struct client_io *io;
    void (*then)(struct client_io *io);
    void (*use)(struct curvine_request *q, const struct iovec *v, unsigned count);
    unsigned count;
    struct copy {
        struct client_bytes *bytes;
        uint8_t *from, *to;
        uint32_t n;
    } copies[COPIES_MAX]; /* the pending copies, in the order of the buffer */
};

static void delivery_free(struct client_delivery *d)
{
    for (unsigned i = 0; d && i < d->count; i++)
        client_bytes_unref(d->copies[i].bytes);
    free(d);
}

static void copy_all(const struct client_delivery *d)
{
    for (unsigned i = 0; d && i < d->count; i++)
        memcpy(d->copies[i].to, d->copies[i].from, d->copies[i].n);
}

void client_delivery_drop(struct client_io *io)
{
    delivery_free(take(io->delivery));
}

void client_delivery_collect(struct client_io *io)
{
    copy_all(io->delivery);
    client_delivery_drop(io);
}

static struct client_delivery *delivery_of(struct client_io *io, uint64_t bytes)
{
    if (!io->delivery && client_task_pays(io->cv, bytes) && (io->delivery = malloc(sizeof(*io->delivery))))
        *io->delivery = (struct client_delivery){.io = io};
    return io->delivery;
}

void client_delivery_add(struct client_io *io, uint8_t *to, const struct client_seg *s,
                         void (*then)(struct client_io *io))
{
    struct client_delivery *d = delivery_of(io, io->end - io->position);
    if (!d) {
        memcpy(to, s->bytes->p + s->at, s->n);
        return;
    }
    assert(!d->count || d->copies[d->count - 1].to < to);
    s->bytes->refs++;
    d->copies[d->count++] = (struct copy){s->bytes, s->bytes->p + s->at, to, s->n};
    if (d->count == COPIES_MAX)
        client_delivery_start(io, then);
}

/* ---- by a data loop ---- */

static void run_copy(struct client_task *t)
{
    copy_all(container_of(t, struct client_delivery, task));
    client_task_end(t);
}

static void on_copied(struct client_task *t)
{
    struct client_delivery *d = container_of(t, struct client_delivery, task);
    d->io->outstanding--;
    d->then(d->io);
    delivery_free(d);
}

void client_delivery_start(struct client_io *io, void (*then)(struct client_io *io))
{
    if (!io->delivery || io->cv->state == CLIENT_CLOSING)
        return client_delivery_collect(io);
    struct client_delivery *d = take(io->delivery);
    d->task = (struct client_task){run_copy, on_copied};
    d->then = then;
    io->outstanding++;
    client_task_start(io->cv, &d->task);
}

/* ---- in place ---- */

static void run_use(struct client_task *t)
{
    struct client_delivery *d = container_of(t, struct client_delivery, task);
    struct curvine_request *q = d->io->request;
    struct iovec v[CLIENT_VECTOR_MAX];
    unsigned count = 0;
    uint8_t *at = q->buffer, *end = at + q->result;
    for (const struct copy *c = d->copies; c < d->copies + d->count; at = c->to + c->n, c++) {
        if (at < c->to)
            v[count++] = (struct iovec){at, (size_t)(c->to - at)};
        v[count++] = (struct iovec){c->from, c->n};
    }
    assert(at <= end);
    if (at < end)
        v[count++] = (struct iovec){at, (size_t)(end - at)};
    d->use(q, v, count);
    client_task_end(t);
    delivery_free(d);
}

void client_read_deliver(struct curvine *cv, struct curvine_request *q,
                         void (*use)(struct curvine_request *q, const struct iovec *v, unsigned count))
{
    struct client_io *io = io_of(q);
    if (q->result < 0)
        return client_delivery_drop(io);
    if (!loop_is_here(cv->loop) || !delivery_of(io, (uint64_t)q->result)) /* light reads end on other threads */
        return use(q, &(struct iovec){q->buffer, (size_t)q->result}, 1);
    struct client_delivery *d = take(io->delivery);
    d->task = (struct client_task){run_use};
    d->use = use;
    client_task_start(cv, &d->task);
}
