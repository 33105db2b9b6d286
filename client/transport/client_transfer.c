/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs one block_read or block_write call to a worker. Its bytes are received and sent in place, and checked where they
 * pass:
 *
 *      small, or by the unix socket      all on the control loop: handing it over would cost as much
 *      large, by TCP                     all on a data loop
 *      large, by shared memory           another thread fills the slot, then the control loop sends the message
 */
#include <errno.h>
#include <string.h>

#include "base/error.h"
#include "base/hash.h"
#include "client/rpc/client_read_response.h"
#include "client/transport/client_transport.h"

/* ---- on the loop of its connection ---- */

static int take_response(struct client_transfer *t, const struct rpc_frame *f)
{
    const struct msg_block_read *m = &t->message.read;
    if (!t->pinned.into)
        return f->header.type == (MSG_block_sync | 0x8000)
                   ? 0
                   : msg_block_write_response_decode(f->body, f->header.body_len, &t->response.write);
    int r = client_read_check_response(f, m->offset, m->length, &t->response.read);
    if (r == 0)
        memset(t->pinned.into + t->response.read.length, 0, m->length - t->response.read.length);
    return r;
}

static void on_response(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct client_transfer *t = container_of(call, struct client_transfer, rpc);
    t->responded = f != NULL;
    const bool has_body =
        f && (result == 0 || (result == -ETIME && !t->pinned.into)); /* the body of -ETIME has the worker's clock */
    t->result = has_body ? take_response(t, f) ?: result : result;
    /* -CV_BUSY with a body means that the worker is fetching the block's old content: see MSG block_write. */
    if (result == -CV_BUSY && !t->pinned.into && f && f->header.body_len)
        t->result = -CV_STORE_WORKS;
    t->outcome =
        client_pace_note(t->worker, t->mark, t->pinned.into ? &t->message.read : NULL, t->result, &t->response.read);
    if (!t->link)
        return t->done(t, t->result);
    client_link_used(t->link, t->responded);
    client_task_end(&t->task);
}

static void prepare_payload(struct client_transfer *t)
{
    struct client_payload *d = &t->payload;
    if (d->slot && !d->in_slot) {
        t->message.write.crc = crc32c_copy(0, client_shared_bytes(d->slot), d->p, d->n);
        d->p = client_shared_bytes(d->slot);
    } else if (!d->summed) {
        t->message.write.crc = crc32c(0, d->p, d->n);
    }
    d->summed = d->in_slot = true;
}

static void send_message(struct client_transfer *t, struct rpc_client *conn)
{
    const struct client_payload *d = &t->payload;
    struct msg_block_write *m = &t->message.write;
    uint8_t body[2 * sizeof(*m)];
    if (t->pinned.into)
        return rpc_client_call(conn, &t->rpc, MSG_block_read, msg_block_read_desc(), &t->message.read, t->deadline_ns);
    prepare_payload(t);
    if (d->slot && client_shared_shows(t->worker, conn, d->slot, d->p, &m->shared_offset))
        m->shared_length = d->n;
    assert(wire_size(msg_block_write_desc(), m) <= sizeof(body));
    const uint8_t *end = wire_put(msg_block_write_desc(), m, body);
    rpc_client_call_body(conn, &t->rpc, MSG_block_write, 0, body, (uint32_t)(end - body), d->p, d->n - m->shared_length,
                         t->deadline_ns);
}

/* ---- tasks ---- */

static void run_send(struct client_task *task)
{
    struct client_transfer *t = container_of(task, struct client_transfer, task);
    send_message(t, client_link_use(t->link));
}

static void run_prepare(struct client_task *task)
{
    prepare_payload(container_of(task, struct client_transfer, task));
    client_task_end(task);
}

static void run_cancel(struct client_task *task)
{
    rpc_client_cancel(&container_of(task, struct client_transfer, cancel)->rpc);
    client_task_end(task);
}

/* ---- on the control loop ---- */

/* Continues a transfer once its tasks are back from other threads. After a cancellation, even a response that
 * arrived earlier is ignored, since the canceller has already acted on the cancellation. */
static void task_returned(struct client_transfer *t)
{
    if (--t->away)
        return;
    t->responded &= !t->cancelled;
    if (t->cancelled || t->link)
        return t->done(t, t->cancelled ? -CV_CANCELLED : t->result);
    struct rpc_client *conn = client_worker_conn(t->worker, false);
    if (conn)
        send_message(t, conn);
    else
        t->done(t, -CV_UNREACHABLE);
}

static void on_task_back(struct client_task *task)
{
    task_returned(container_of(task, struct client_transfer, task));
}

static void on_cancel_back(struct client_task *task)
{
    task_returned(container_of(task, struct client_transfer, cancel));
}

static void begin(struct client_transfer *t, struct client_worker *w, uint64_t deadline_ns)
{
    assert(!client_transfer_busy(t));
    *t = (struct client_transfer){.done = t->done,
                                  .rpc = {.done = on_response, .pinned = &t->pinned},
                                  .worker = w,
                                  .deadline_ns = deadline_ns,
                                  .outcome = OUTCOME_UNKNOWN,
                                  .mark = client_pace_mark(w)};
}

static void send_by_best_loop(struct client_transfer *t, struct rpc_client *conn, uint32_t n)
{
    struct curvine *cv = t->worker->cv;
    if (conn != t->worker->tcp || !client_task_pays(cv, n))
        return send_message(t, conn);
    const struct loop_choice at = client_task_place(cv, t->worker);
    t->link = client_link_get(t->worker, at, false);
    if (!t->link) {
        loop_group_release(cv->loop, at.index);
        return send_message(t, conn);
    }
    t->away = 1;
    t->task = (struct client_task){run_send, on_task_back};
    client_task_start_at(cv, &t->task, at);
}

void client_transfer_read(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn,
                          const struct msg_block_read *m, uint8_t *into, uint64_t deadline_ns)
{
    begin(t, w, deadline_ns);
    t->message.read = *m;
    t->pinned.into = into;
    t->pinned.into_n = m->length;
    send_by_best_loop(t, conn, m->length);
}

void client_transfer_write(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn,
                           const struct msg_block_write *m, struct client_payload payload, uint64_t deadline_ns)
{
    assert(!payload.slot || conn == w->unix_socket);
    begin(t, w, deadline_ns);
    t->message.write = *m;
    t->payload = payload;
    if (!payload.slot || (payload.in_slot && payload.summed) || !client_task_pays(w->cv, payload.n))
        return send_by_best_loop(t, conn, payload.n);
    t->away = 1;
    t->task = (struct client_task){run_prepare, on_task_back};
    client_task_start(w->cv, &t->task);
}

void client_transfer_call(struct client_transfer *t, struct client_worker *w, struct rpc_client *conn, uint16_t type,
                          const struct wire_desc *desc, const void *record, uint64_t deadline_ns)
{
    begin(t, w, deadline_ns);
    rpc_client_call(conn, &t->rpc, type, desc, record, deadline_ns);
}

bool client_transfer_busy(const struct client_transfer *t)
{
    return t->away || rpc_call_busy(&t->rpc);
}

void client_transfer_cancel(struct client_transfer *t)
{
    if (!t->away)
        return rpc_client_cancel(&t->rpc);
    if (t->link && !t->cancelled) {
        t->away++;
        t->cancel = (struct client_task){run_cancel, on_cancel_back};
        client_task_start_at(t->worker->cv, &t->cancel, (struct loop_choice){t->task.at.loop});
    }
    t->cancelled = true;
}

static bool is_silent(struct client_transfer *t, uint64_t sent_ns, uint32_t limit_ms)
{
    if (!t->away)
        return client_worker_is_silent(t->worker, &t->rpc, sent_ns, limit_ms);
    if (!t->link || t->cancelled)
        return false;
    const uint64_t waited_ms = (clock_ns() - sent_ns) / NS_PER_MS;
    return client_worker_is_silent_for(t->worker, min(waited_ms, client_link_silent_ms(t->link)), limit_ms);
}

bool client_transfer_is_silent(struct client_transfer *t, uint64_t sent_ns, uint32_t limit_ms)
{
    const bool silent = is_silent(t, sent_ns, limit_ms);
    if (silent)
        client_pace_give_up(t->worker, t->pinned.into ? &t->message.read : NULL, OUTCOME_FAILED);
    return silent;
}

bool client_transfer_is_overdue(struct client_transfer *t)
{
    const bool overdue = !t->cancelled && client_pace_is_overdue(t->worker, t->mark, t->message.read.length);
    if (overdue)
        client_pace_give_up(t->worker, &t->message.read, OUTCOME_SLOW);
    return overdue;
}
