/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a received frame into a request for the server's handler, and sends the handler's response by TCP or RDMA. */
#include <assert.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "rpc/rpc_buffer.h"
#include "rpc/rpc_server_internal.h"

#define SMALL_BYTES 1024 /* bodies and data up to this live in the request's own memory */

/* ---- requests --------------------------------------------------------------------------------------------------- */

static void request_release(struct rpc_server *s, struct rpc_request *q)
{
    rpc_buffer_free(q->large);
    q->large = NULL;
    q->rdma = rdma_transfer_free(q->rdma);
    if (s->spare_count < bound(rpc_requests)) {
        list_push_front(&s->spare, &q->link);
        s->spare_count++;
    } else {
        free(q);
    }
}

/* Keeps body and data until the response. Small ones are copied, and a large frame's buffer is taken over. */
static int request_keep(struct rpc_request *q, struct rpc_conn *c, const struct rpc_frame *f)
{
    uint32_t n = f->header.body_len + f->header.data_len;
    q->body = f->body;
    if (n <= SMALL_BYTES) {
        q->body = memcpy(q->bytes, f->body, n);
    } else if (!(q->large = rpc_conn_take_buffer(c))) {
        q->large = rpc_buffer_new(n);
        if (!q->large)
            return -CV_BUSY;
        q->body = memcpy(q->large, f->body, n);
    }
    q->data = q->body + f->header.body_len;
    return 0;
}

/* Creates the request for a frame. Errors: -ENOMEM, -CV_BUSY, -CV_BAD_MESSAGE. */
static int request_new(struct rpc_peer *p, const struct rpc_frame *f, struct rpc_request **ret)
{
    struct rpc_server *s = p->server;
    struct list *e = list_pop_front(&s->spare);
    struct rpc_request *q = e ? list_entry(e, struct rpc_request, link) : malloc(sizeof(*q) + SMALL_BYTES);
    if (!q)
        return -ENOMEM;
    s->spare_count -= e != NULL;
    *q = (struct rpc_request){
        .header = f->header,
        .bytes_held = f->header.body_len + f->header.data_len + SHARE_OVERHEAD,
        .deadline_ns = f->header.aux ? loop_now(s->loop) + f->header.aux * NS_PER_MS : UINT64_MAX,
    };
    list_init(&q->link);
    int r = request_keep(q, p->conn, f);
    if (r == 0 && f->header.flags & FRAME_RDMA && (r = rdma_transfer_new(p->rdma, f, &q->rdma)) == 0) {
        q->rdma->arg = q;
        q->header.data_len = q->rdma->window.for_response ? 0 : q->rdma->window.length;
        q->bytes_held += q->header.data_len;
    }
    if (r < 0)
        request_release(s, q);
    else
        *ret = q;
    return r;
}

/* Fills in the response's header. Returns the connection for the response, or NULL if nobody waits any more. A request
 * that uses RDMA gets a response even if cancelled, because the client needs it to reuse its buffer. */
static struct rpc_conn *response_conn(struct rpc_request *q, int error, uint64_t index, struct frame_header *header)
{
    struct rpc_peer *p = q->peer;
    assert_on_loop(p->server->loop);
    *header = (struct frame_header){
        .type = q->header.type | 0x8000,
        .flags = FRAME_RESPONSE,
        .request_id = q->header.request_id,
        .aux = (uint32_t)-error,
        .incarnation = p->server->options.self.incarnation,
        .index = index,
    };
    return q->rdma || !atomic_load_explicit(&q->cancelled, memory_order_relaxed) ? p->conn : NULL;
}

static void on_response(struct rpc_request *q)
{
    struct rpc_peer *p = q->peer;
    struct rpc_server *s = p->server;
    list_remove(&q->of_peer);
    if (atomic_load_explicit(&q->cancelled, memory_order_relaxed))
        RPC_COUNT(s->options.limits.metrics, requests_cancelled, 1);
    bool was_full = rpc_peer_is_full(p);
    p->in_flight--;
    p->parked -= q->parked;
    if (q->parked)
        p->share->bytes -= q->bytes_held;
    else if (p->share)
        rpc_share_end(&s->shares, p->share, q->bytes_held);
    if (was_full && !rpc_peer_is_full(p))
        rpc_peer_obey_share(p);
    rpc_server_count(&s->in_flight, -1);
    request_release(s, q);
    rpc_peer_finish_if_stopping(p);
    rpc_peer_free_when_quiet(p);
}

/* Checks the result of sending a response. A response that does not fit becomes an error: the caller must not wait
 * for ever. */
static void check_sent(struct rpc_conn *c, struct frame_header *header, int r)
{
    if (r != -CV_FRAME_TOO_BIG && r != -ENOMEM && r != -ENOTSUP)
        return;
    header->aux = (uint32_t)-r;
    rpc_conn_send(c, header, NULL, NULL);
}

/* ---- data by RDMA ---- */

static void respond_by_window(void *request, int result)
{
    struct rpc_request *q = request;
    struct rpc_metrics *metrics = q->peer->server->options.limits.metrics;
    struct frame_header header;
    struct rpc_conn *c = response_conn(q, result, q->rdma->index, &header);
    uint8_t length[4];
    put_le32(length, q->rdma->window.length);
    header.flags |= FRAME_RDMA;
    RPC_COUNT(metrics, rdma_bytes_out, result == 0 ? q->rdma->window.length : 0);
    RPC_COUNT(metrics, rdma_failures, result < 0 && result != -EAGAIN);
    if (c)
        check_sent(c, &header,
                   rpc_conn_send_body_data(c, &header, q->rdma->response.p, (uint32_t)q->rdma->response.n, length,
                                           sizeof(length)));
    on_response(q);
}

/* Returns whether the response's data goes by RDMA. If so, the caller fills the RDMA buffer with the n bytes of the
 * response, and starts the transfer. */
static bool responds_by_rdma(struct rpc_request *q, uint64_t index, const struct wire_desc *desc, const void *record,
                             uint32_t n)
{
    struct rdma_transfer *t = q->rdma;
    if (!t || !t->window.for_response || !q->peer->conn)
        return false;
    t->index = index;
    t->done = respond_by_window;
    return (!desc || wire_encode(desc, record, &t->response) == 0) && rdma_transfer_reserve(t, n);
}

static void on_pulled(void *request, int result)
{
    struct rpc_request *q = request;
    const struct rpc_server_options *o = &q->peer->server->options;
    if (result < 0 || q->cancelled)
        return respond_by_window(q, result ?: -EAGAIN);
    RPC_COUNT(o->limits.metrics, rdma_bytes_in, q->header.data_len);
    q->data = q->rdma->slot->bytes;
    o->request(q, o->user);
}

static void pull_data(struct rpc_request *q)
{
    q->rdma->done = on_pulled;
    if (rdma_transfer_reserve(q->rdma, q->header.data_len))
        rdma_transfer_start(q->rdma);
    else
        respond_by_window(q, -EAGAIN);
}

/* ---- responses ---- */

static void notify_of_response(struct rpc_request *q, int error, const struct wire_desc *desc, const void *record)
{
    const struct rpc_server_options *o = &q->peer->server->options;
    if (o->on_respond)
        o->on_respond(q, error, desc, record, o->user);
}

void rpc_respond(struct rpc_request *q, int error, uint64_t index, const struct wire_desc *desc, const void *record)
{
    struct frame_header header;
    struct rpc_conn *c = response_conn(q, error, index, &header);
    notify_of_response(q, error, desc, record);
    if (c)
        check_sent(c, &header, rpc_conn_send(c, &header, desc, record));
    on_response(q);
}

void rpc_respond_body(struct rpc_request *q, int error, uint64_t index, const void *body, uint32_t n)
{
    rpc_respond_body_data(q, error, index, body, n, NULL, 0);
}

void rpc_respond_body_data(struct rpc_request *q, int error, uint64_t index, const void *body, uint32_t n,
                           const void *data, uint32_t data_n)
{
    struct frame_header header;
    struct rpc_conn *c = response_conn(q, error, index, &header);
    notify_of_response(q, error, NULL, NULL);
    if (c)
        check_sent(c, &header, rpc_conn_send_body_data(c, &header, body, n, data, data_n));
    on_response(q);
}

void rpc_respond_data(struct rpc_request *q, int error, uint64_t index, const struct wire_desc *desc,
                      const void *record, const struct iovec *data, unsigned count)
{
    struct frame_header header;
    struct rpc_conn *c = response_conn(q, error, index, &header);
    if (c)
        check_sent(c, &header, rpc_conn_send_data(c, &header, desc, record, data, count));
    on_response(q);
}

void rpc_respond_lent(struct rpc_request *q, uint64_t index, const struct wire_desc *desc, const void *record,
                      const void *data, uint32_t n, struct rpc_release *release)
{
    if (responds_by_rdma(q, index, desc, record, n)) {
        memcpy(q->rdma->slot->bytes, data, n);
        release->run(release);
        return rdma_transfer_start(q->rdma);
    }
    struct frame_header header;
    struct rpc_conn *c = response_conn(q, 0, index, &header);
    int r = c ? rpc_conn_send_lent(c, &header, desc, record, data, n, release) : -CV_CLOSED;
    if (r < 0)
        release->run(release);
    if (c)
        check_sent(c, &header, r);
    on_response(q);
}

void rpc_respond_file(struct rpc_request *q, uint64_t index, const struct wire_desc *desc, const void *record, int fd,
                      uint64_t offset, uint32_t n, struct rpc_release *release)
{
    if (responds_by_rdma(q, index, desc, record, n))
        return rdma_transfer_start_from(q->rdma, fd, offset, release);
    struct frame_header header;
    struct rpc_conn *c = response_conn(q, 0, index, &header);
    int r = c ? rpc_conn_send_file(c, &header, desc, record, fd, offset, n, release) : -CV_CLOSED;
    if (r < 0)
        release->run(release);
    if (c)
        check_sent(c, &header, r);
    on_response(q);
}

void rpc_respond_fds(struct rpc_request *q, uint64_t index, const struct wire_desc *desc, const void *record,
                     const int *fds, unsigned n, struct rpc_release *release)
{
    struct frame_header header;
    struct rpc_conn *c = response_conn(q, 0, index, &header);
    int r = c ? rpc_conn_send_fds(c, &header, desc, record, fds, n, release) : -CV_CLOSED;
    if (r < 0)
        release->run(release);
    if (c)
        check_sent(c, &header, r);
    on_response(q);
}

/* ---- a new request ---- */

static void refuse(struct rpc_peer *p, const struct rpc_frame *f, int error)
{
    struct frame_header header = {
        .type = f->header.type | 0x8000,
        .flags = FRAME_RESPONSE,
        .request_id = f->header.request_id,
        .aux = (uint32_t)-error,
        .incarnation = p->server->options.self.incarnation,
    };
    rpc_conn_send(p->conn, &header, NULL, NULL);
}

void rpc_request_begin(struct rpc_peer *p, const struct rpc_frame *f)
{
    struct rpc_server *s = p->server;
    struct rpc_request *q = NULL;
    int r = s->stopping ? -CV_STOPPING : request_new(p, f, &q);
    RPC_COUNT(s->options.limits.metrics, requests, 1);
    if (r < 0) {
        RPC_COUNT(s->options.limits.metrics, requests_refused, 1);
        refuse(p, f, r);
        return;
    }
    q->peer = p;
    list_push_back(&p->requests, &q->of_peer);
    p->in_flight++;
    if (p->share)
        rpc_share_begin(&s->shares, p->share, q->bytes_held);
    rpc_server_count(&s->in_flight, 1);
    if (q->rdma && q->header.data_len)
        pull_data(q);
    else
        s->options.request(q, s->options.user);
    if (rpc_peer_is_full(p))
        rpc_peer_obey_share(p);
}
