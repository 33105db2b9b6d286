/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes frames into the send queue of a connection. */
#include <assert.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "rpc/rpc_conn_internal.h"

static struct segment *segment_new(struct rpc_conn *c, enum segment_kind kind, uint32_t capacity)
{
    struct segment *s = kind == SEGMENT_OWN && capacity == SEGMENT_BYTES && c->spare_count
                            ? c->spare[--c->spare_count]
                            : malloc(sizeof(*s) + capacity);
    if (s) {
        memset(s, 0, offsetof(struct segment, fds));
        s->kind = kind;
        s->capacity = capacity;
    }
    return s;
}

/* Reserves n contiguous bytes at the end of the queue, counted as queued. */
static uint8_t *reserve(struct rpc_conn *c, uint32_t n)
{
    struct segment *s = list_empty(&c->queue) ? NULL : list_entry(c->queue.prev, struct segment, link);
    if (!s || s->kind != SEGMENT_OWN || s->full || s->capacity - s->n < n) {
        s = segment_new(c, SEGMENT_OWN, max(n, SEGMENT_BYTES));
        if (!s)
            return NULL;
        list_push_back(&c->queue, &s->link);
    }
    uint8_t *p = s->bytes + s->n;
    s->n += n;
    conn_set_queued(c, c->queued + n);
    return p;
}

/* Queues the header and body of a frame. Also reserves `copied` bytes after them, which the caller fills with data
 * through *ret_data. */
static int put_frame(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                     const void *record, const void *body, size_t body_n, uint32_t data_n, uint32_t copied,
                     uint8_t **ret_data)
{
    assert_on_loop(c->loop);
    if (!rpc_conn_is_open(c))
        return -CV_CLOSED;
    if (desc)
        body_n = wire_size(desc, record);
    if (body_n > FRAME_BODY_MAX || data_n > FRAME_DATA_MAX)
        return -CV_FRAME_TOO_BIG;
    uint32_t n = FRAME_HEADER_SIZE + (uint32_t)body_n + copied;
    if (c->queued + n > c->limits.send_max) {
        log_warn(0, "%s does not read what it is sent: closing the connection", c->peer);
        rpc_conn_close(c, -CV_BUSY);
        return -CV_BUSY;
    }
    uint8_t *p = reserve(c, n);
    if (!p)
        return -ENOMEM;
    uint8_t *at = p + FRAME_HEADER_SIZE;
    if (desc)
        at = wire_put(desc, record, at);
    else if (body_n)
        at = (uint8_t *)memcpy(at, body, body_n) + body_n;
    struct frame_header h = *header;
    h.body_len = (uint32_t)body_n;
    h.data_len = data_n;
    h.body_crc = crc32c(0, p + FRAME_HEADER_SIZE, body_n);
    frame_encode(&h, p);
    if (ret_data)
        *ret_data = at;
    return 0;
}

/* Runs after a frame was queued: schedules the send for the end of this iteration, and checks for congestion. */
static void note_queued(struct rpc_conn *c)
{
    RPC_COUNT(c->limits.metrics, frames_out, 1);
    if (!c->sending)
        loop_at_iteration_end(c->loop, &c->flush);
    if (c->queued < c->limits.send_high || c->congested)
        return;
    RPC_COUNT(c->limits.metrics, congestions, 1);
    c->congested = true;
    c->congested_in = c->limits.hold_when_congested;
}

int rpc_conn_send(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                  const void *record)
{
    int r = put_frame(c, header, desc, record, NULL, 0, 0, 0, NULL);
    if (r == 0)
        note_queued(c);
    return r;
}

int rpc_conn_send_body(struct rpc_conn *c, const struct frame_header *header, const void *body, uint32_t n)
{
    int r = put_frame(c, header, NULL, NULL, body, n, 0, 0, NULL);
    if (r == 0)
        note_queued(c);
    return r;
}

int rpc_conn_send_body_data(struct rpc_conn *c, const struct frame_header *header, const void *body, uint32_t n,
                            const void *data, uint32_t data_n)
{
    uint8_t *to;
    int r = put_frame(c, header, NULL, NULL, body, n, data_n, data_n, &to);
    if (r < 0)
        return r;
    if (data_n)
        memcpy(to, data, data_n);
    note_queued(c);
    return 0;
}

int rpc_conn_send_data(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, const struct iovec *data, unsigned count)
{
    size_t n = 0;
    for (unsigned i = 0; i < count; i++)
        n += data[i].iov_len;
    if (n > FRAME_DATA_MAX)
        return -CV_FRAME_TOO_BIG;
    uint8_t *to;
    int r = put_frame(c, header, desc, record, NULL, 0, (uint32_t)n, (uint32_t)n, &to);
    if (r < 0)
        return r;
    for (unsigned i = 0; i < count; i++) {
        memcpy(to, data[i].iov_base, data[i].iov_len);
        to += data[i].iov_len;
    }
    note_queued(c);
    return 0;
}

/* Queues a frame whose data is a separate segment. Without desc, record is an encoded body of body_n bytes. */
static int send_segment(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                        const void *record, uint32_t body_n, struct segment *s)
{
    int r = s ? put_frame(c, header, desc, record, record, body_n, s->n, 0, NULL) : -ENOMEM;
    if (r < 0) {
        free(s);
        return r;
    }
    list_push_back(&c->queue, &s->link);
    conn_set_queued(c, c->queued + s->n);
    note_queued(c);
    return 0;
}

static struct segment *lent_segment(struct rpc_conn *c, const void *data, uint32_t n, struct rpc_release *release)
{
    struct segment *s = segment_new(c, SEGMENT_LENT, 0);
    if (s) {
        s->n = n;
        s->lent = data;
        s->release = release;
    }
    return s;
}

int rpc_conn_send_lent(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, const void *data, uint32_t n, struct rpc_release *release)
{
    return send_segment(c, header, desc, record, 0, lent_segment(c, data, n, release));
}

int rpc_conn_send_body_lent(struct rpc_conn *c, const struct frame_header *header, const void *body, uint32_t body_n,
                            const void *data, uint32_t n, struct rpc_release *release)
{
    return send_segment(c, header, NULL, body, body_n, lent_segment(c, data, n, release));
}

static void recall_segment(struct rpc_conn *c, struct segment *s, bool arrived)
{
    struct segment *copy = c->closing ? NULL : segment_new(c, SEGMENT_OWN, s->n - s->sent);
    if (copy) {
        copy->n = s->n - s->sent;
        copy->full = true;
        memcpy(copy->bytes, s->lent + s->sent, copy->n);
        list_insert_after(&s->link, &copy->link);
    } else {
        rpc_conn_close(c, -ENOMEM);
    }
    if (arrived || !s->full || !c->sending)
        return conn_drop_segment(c, s);
    list_remove(&s->link);
    list_push_back(&c->recalled, &s->link);
    io_cancel(&c->send);
}

void rpc_conn_recall(struct rpc_conn *c, struct rpc_release *release, bool arrived)
{
    assert_on_loop(c->loop);
    if (c->sink.release == release) {
        c->sink.p = NULL;
        return c->receiving && !c->tls ? io_cancel(&c->receive) : conn_release_sink(c);
    }
    list_for_each (e, &c->queue)
        if (list_entry(e, struct segment, link)->release == release)
            return recall_segment(c, list_entry(e, struct segment, link), arrived);
    assert(!"nothing is lent");
}

int rpc_conn_send_file(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                       const void *record, int fd, uint64_t offset, uint32_t n, struct rpc_release *release)
{
    struct segment *s = segment_new(c, SEGMENT_FILE, 0);
    if (s) {
        s->n = n;
        s->fd = fd;
        s->offset = offset;
        s->release = release;
    }
    return send_segment(c, header, desc, record, 0, s);
}

int rpc_conn_send_fds(struct rpc_conn *c, const struct frame_header *header, const struct wire_desc *desc,
                      const void *record, const int *fds, unsigned n, struct rpc_release *release)
{
    assert(n > 0 && n <= NET_FDS_MAX);
    if (!c->is_unix)
        return -ENOTSUP;
    /* The frame gets a new segment, because descriptors go with a segment's first byte. */
    size_t need = FRAME_HEADER_SIZE + (desc ? wire_size(desc, record) : 0);
    if (need > FRAME_HEADER_SIZE + FRAME_BODY_MAX)
        return -CV_FRAME_TOO_BIG;
    struct segment *s = segment_new(c, SEGMENT_OWN, max((uint32_t)need, SEGMENT_BYTES));
    if (!s)
        return -ENOMEM;
    s->fd_count = n;
    memcpy(s->fds, fds, n * sizeof(int));
    list_push_back(&c->queue, &s->link);
    struct frame_header h = *header;
    h.flags |= FRAME_FDS;
    int r = put_frame(c, &h, desc, record, NULL, 0, 0, 0, NULL);
    if (r < 0) {
        list_remove(&s->link);
        free(s);
        return r;
    }
    s->release = release;
    note_queued(c);
    return 0;
}
