/* SPDX-License-Identifier: Apache-2.0 */
/* Sends RPCs to one server, matches their responses, and reconnects (rpc_client.h). Calls in flight are in a table. A
 * request id consists of the call's index (*place*) in the table and a generation, so a late response to an abandoned
 * call finds no call. */
#include "rpc/rpc_client.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/data/backoff.h"
#include "base/bound.h"
#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/os/descriptors.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"
#include "rpc/rdma_caller.h"
#include "rpc/rpc_handshake.h"

#define BACKOFF_MIN_MS      10
#define BACKOFF_MAX_MS      1000
#define DESCRIPTOR_RETRY_MS 10

enum call_state { CALL_IDLE, CALL_WAITING, CALL_SENT, CALL_FAILING };
enum client_state {
    CLIENT_IDLE,
    CLIENT_PAUSING,
    CLIENT_LACKING_DESCRIPTOR,
    CLIENT_RESOLVING,
    CLIENT_CONNECTING,
    CLIENT_GREETING,
    CLIENT_READY,
    CLIENT_CLOSING_IDLE, /* new calls wait for the next connection */
};

struct place {
    struct rpc_call *call; /* NULL: this entry of the table is free */
    uint32_t generation;   /* counts the uses of this entry */
    uint32_t next_free;
    bool late; /* the call was abandoned, but its response still goes to options.late() */
    /* The call's RDMA buffer, which the server may use until it responds, even if the call is gone. */
    struct rdma_slot *slot;
};

#define NO_PLACE UINT32_MAX

struct rpc_client {
    struct loop *loop;
    struct rpc_client_options options;
    char *address;
    char redirect[NET_TEXT_MAX]; /* replaces the address in the next attempt: see rpc_handshake_redirect() */
    enum client_state state;
    struct net_address resolved; /* the address of the running or the last attempt */
    /* The addresses of a host name, in the order of the attempt; NULL: no name was resolved yet. */
    struct net_address *candidates;
    unsigned candidate_count, candidates_tried;
    int fd;
    struct io_op io;
    struct loop_timer timer; /* pause before the next attempt; limit of an attempt; check for idleness */
    uint32_t failures;       /* failed attempts to connect in a row */
    struct prng jitter;
    struct rpc_conn *conn;
    struct rdma_caller rdma;
    char reason[256];
    struct list waiting, sent; /* calls that wait for a connection, and calls in flight */
    struct place *places;
    uint32_t place_count, free_place, late_count;
    uint64_t last_contact_ns; /* when a frame last arrived */
    bool has_descriptor;      /* the connection counts as DESCRIPTORS_WORKERS */
    bool is_patient;          /* this handshake has got RPC_TLS_PATIENCE_MS */
    bool closing;
    void (*closed)(void *arg);
    void *closed_arg;
    struct loop_job end;
};

/* ---- pooled connections ---- */

/* Returns how many more idle connections may stay open. The last quarter of the descriptor budget is reserved for
 * connections with calls. */
static int64_t idle_space(void)
{
    return descriptors_left(DESCRIPTORS_WORKERS) - (descriptors_share(DESCRIPTORS_WORKERS) + 3) / 4;
}

/* Charges the connection to the descriptor budget DESCRIPTORS_WORKERS. Returns false if that is used up. Loops that
 * connect at the same moment may exceed the budget by one each. */
static bool take_descriptor(struct rpc_client *c)
{
    if (!c->options.pooled || c->has_descriptor)
        return true;
    descriptors_refresh();
    c->has_descriptor = descriptors_left(DESCRIPTORS_WORKERS) > 0;
    descriptors_add(DESCRIPTORS_WORKERS, c->has_descriptor);
    return c->has_descriptor;
}

static void release_descriptor(struct rpc_client *c)
{
    descriptors_add(DESCRIPTORS_WORKERS, -c->has_descriptor);
    c->has_descriptor = false;
}

static void close_if_idle(struct rpc_client *c)
{
    const uint64_t now = loop_now(c->loop);
    if (c->options.is_needed && c->options.is_needed(c->options.user))
        /* A needed connection stays open, but no longer counts against the descriptors' budget, or such connections
         * could block all others. */
        return release_descriptor(c);
    if (!list_empty(&c->sent) || now < c->last_contact_ns + descriptors_idle_ns(idle_space()))
        return loop_timer_start(c->loop, &c->timer, now + descriptors_idle_ns(0));
    c->state = CLIENT_CLOSING_IDLE;
    rpc_conn_close(c->conn, -CV_CLOSED);
}

/* After a call has ended, schedules the check that closes an idle connection if descriptors are short. The check waits
 * for a timer, because the call's done() may start the next call. */
static void check_idle_soon(struct rpc_client *c)
{
    if (c->has_descriptor && c->state == CLIENT_READY && !c->closing && list_empty(&c->sent) && idle_space() < 0)
        loop_timer_start(c->loop, &c->timer, 0);
}

/* ---- the end of a call ------------------------------------------------------------------------------------------ */

static bool lends(const struct rpc_call *call)
{
    return call->pinned && !call->pinned->into;
}

static bool receives(const struct rpc_call *call)
{
    return call->pinned && call->pinned->into;
}

static bool has_lent(const struct rpc_call *call)
{
    return call->pinned && call->pinned->call;
}

static void call_end(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct rpc_metrics *metrics = call->client->options.limits.metrics;
    if (!f && result == -CV_DEADLINE)
        RPC_COUNT(metrics, calls_deadline, 1);
    else if (!f && call->sent && result == -CV_CLOSED)
        RPC_COUNT(metrics, calls_broken, 1);
    else if (!f && !call->sent)
        RPC_COUNT(metrics, calls_unsent, 1);
    assert(!has_lent(call));
    list_remove(&call->link);
    loop_timer_stop(call->client->loop, &call->timer);
    free(call->body);
    call->body = NULL;
    call->state = CALL_IDLE;
    check_idle_soon(call->client);
    call->done(call, result, f);
}

static void place_release(struct rpc_client *c, uint32_t i)
{
    struct place *p = &c->places[i];
    if (p->slot)
        rdma_slot_abandon(take(p->slot));
    c->late_count -= p->late;
    p->call = NULL;
    p->late = false;
    p->generation++;
    p->next_free = c->free_place;
    c->free_place = i;
}

/* Enters a call into the table of calls in flight. Errors: -CV_BUSY too much is in flight; -ENOMEM. */
static int place_take(struct rpc_client *c, struct rpc_call *call)
{
    if (rpc_conn_queued(c->conn) > (c->options.queued_bytes ?: bound(rpc_queued_bytes)))
        return -CV_BUSY;
    if (c->free_place == NO_PLACE) {
        if (c->place_count >= bound(rpc_calls))
            return -CV_BUSY;
        uint32_t count = (uint32_t)min(c->place_count ? c->place_count * 2ull : 64, bound(rpc_calls));
        struct place *places = reallocarray(c->places, count, sizeof(*places));
        if (!places)
            return -ENOMEM;
        c->places = places;
        for (uint32_t i = c->place_count; i < count; i++) {
            places[i] = (struct place){.generation = 1, .next_free = i + 1 < count ? i + 1 : NO_PLACE};
        }
        c->free_place = c->place_count;
        c->place_count = count;
    }
    call->place = c->free_place;
    struct place *p = &c->places[call->place];
    c->free_place = p->next_free;
    p->call = call;
    return 0;
}

static uint64_t request_id(const struct rpc_client *c, uint32_t place)
{
    return (uint64_t)c->places[place].generation << 32 | place;
}

/* Gives up a call that was sent. Tells the server to cancel it, or keeps its entry in the table of calls so that
 * options.late() gets the response. A response to a freed entry is dropped, because its request id no longer
 * matches. */
static void abandon_place(struct rpc_call *call)
{
    struct rpc_client *c = call->client;
    struct place *p = &c->places[call->place];
    if (call->late && c->options.late && c->late_count < bound(rpc_late)) {
        p->call = NULL;
        p->late = true;
        c->late_count++;
        return;
    }
    struct frame_header header = {.type = call->type, .flags = FRAME_CANCEL, .request_id = request_id(c, call->place)};
    if (c->conn && !rpc_conn_congested(c->conn))
        rpc_conn_send(c->conn, &header, NULL, NULL);
    p->call = NULL;
    if (!p->slot)
        place_release(c, call->place);
}

static void fail_now(struct loop_job *job)
{
    struct rpc_call *call = container_of(job, struct rpc_call, job);
    call_end(call, call->result, NULL);
}

/* Ends a call in a later iteration, so never from inside the function that starts or cancels it. Until then the call
 * is on no list. */
static void fail_later(struct rpc_call *call, int result)
{
    call->state = CALL_FAILING;
    call->result = result;
    list_remove(&call->link);
    call->job = (struct loop_job){.run = fail_now};
    loop_timer_stop(call->client->loop, &call->timer);
    if (has_lent(call))
        rpc_conn_recall(call->client->conn, &call->pinned->release, false);
    else
        loop_post(call->client->loop, &call->job);
}

static void on_buffers_released(struct rpc_release *release)
{
    struct rpc_pinned_buffers *pinned = container_of(release, struct rpc_pinned_buffers, release);
    struct rpc_call *call = take(pinned->call);
    if (call->state == CALL_FAILING)
        loop_post(call->client->loop, &call->job);
}

static void on_deadline(struct loop_timer *timer)
{
    struct rpc_call *call = container_of(timer, struct rpc_call, timer);
    if (call->state == CALL_SENT)
        abandon_place(call);
    if (has_lent(call))
        fail_later(call, -CV_DEADLINE);
    else
        call_end(call, -CV_DEADLINE, NULL);
}

static void fail_all(struct rpc_client *c, struct list *calls, int result)
{
    struct list failed = LIST_INIT(failed);
    list_append_all(&failed, calls);
    list_for_each (e, &failed) /* mark all calls first, so that a done() that cancels another one has no effect */
        list_entry(e, struct rpc_call, link)->state = CALL_FAILING;
    while (!list_empty(&failed)) /* new calls that done() starts go to the client's lists, not to this one */
        call_end(list_entry(failed.next, struct rpc_call, link), result, NULL);
}

/* ---- sending ---------------------------------------------------------------------------------------------------- */

static struct frame_header header_of(struct rpc_client *c, struct rpc_call *call, uint64_t index)
{
    uint64_t now = loop_now(c->loop), left_ms = 0;
    if (call->deadline_ns != UINT64_MAX)
        left_ms = call->deadline_ns > now ? (call->deadline_ns - now + NS_PER_MS - 1) / NS_PER_MS : 1;
    return (struct frame_header){
        .type = call->type,
        .request_id = request_id(c, call->place),
        .aux = (uint32_t)min(left_ms, (uint64_t)UINT32_MAX),
        .incarnation = c->options.self.incarnation,
        .index = index,
    };
}

static void note_sent(struct rpc_client *c, struct rpc_call *call, int r)
{
    if (r < 0) {
        place_release(c, call->place);
        fail_later(call, r == -CV_CLOSED ? -CV_UNREACHABLE : r);
        return;
    }
    if (list_empty(&c->sent))
        c->last_contact_ns = loop_now(c->loop); /* rpc_client_silent_ms() counts from the first call in flight */
    call->state = CALL_SENT;
    call->sent = true;
    list_push_back(&c->sent, &call->link);
}

static void send_body(struct rpc_client *c, struct rpc_call *call, uint64_t index, const void *body, uint32_t n,
                      const void *data, uint32_t data_n)
{
    int r = place_take(c, call);
    if (r < 0)
        return fail_later(call, r);
    const struct frame_header header = header_of(c, call, index);
    if (!lends(call) || !data_n)
        r = rpc_conn_send_body_data(c->conn, &header, body, n, data, data_n);
    else if ((r = rpc_conn_send_body_lent(c->conn, &header, body, n, data, data_n, &call->pinned->release)) == 0)
        call->pinned->call = call;
    note_sent(c, call, r);
}

static void begin_call(struct rpc_client *c, struct rpc_call *call, uint16_t type, uint64_t deadline_ns)
{
    assert_on_loop(c->loop);
    assert(!rpc_call_busy(call));
    if (call->pinned)
        call->pinned->release.run = on_buffers_released;
    RPC_COUNT(c->options.limits.metrics, calls, 1);
    call->client = c;
    call->type = type;
    call->deadline_ns = deadline_ns;
    call->sent = false;
    call->body = NULL;
    call->state = CALL_WAITING;
    list_init(&call->link);
    loop_timer_init(&call->timer, on_deadline);
    if (deadline_ns != UINT64_MAX)
        loop_timer_start(c->loop, &call->timer, deadline_ns);
}

/* Keeps a copy of the call's message for a later send. Returns false if the call has failed. */
static bool keep_message(struct rpc_call *call, uint64_t index, const void *body, uint32_t n, const void *data,
                         uint32_t data_n)
{
    call->body = malloc(8 + (size_t)n + (lends(call) ? 0 : data_n));
    if (!call->body) {
        fail_later(call, -ENOMEM);
        return false;
    }
    memcpy(call->body, &index, 8);
    if (n)
        memcpy(call->body + 8, body, n);
    if (lends(call))
        call->pinned->data = data;
    else if (data_n)
        memcpy(call->body + 8 + n, data, data_n);
    call->body_n = n;
    call->data_n = data_n;
    return true;
}

static void send_kept(struct rpc_client *c, struct rpc_call *call)
{
    uint64_t index;
    memcpy(&index, call->body, 8);
    send_body(c, call, index, call->body + 8, call->body_n,
              lends(call) ? call->pinned->data : call->body + 8 + call->body_n, call->data_n);
    free(take(call->body));
}

static uint32_t response_bytes(const struct rpc_call *call)
{
    return receives(call) ? call->pinned->into_n : call->response_bytes;
}

/* Sends a call whose data goes by RDMA. The call's message must have been kept, for a retry by TCP. */
static void send_window(struct rpc_client *c, struct rpc_call *call, uint64_t index, const void *data,
                        struct rdma_slot *slot)
{
    uint8_t window[2 * sizeof(slot->window)];
    int r = place_take(c, call);
    if (r < 0) {
        rdma_slot_give_back(slot);
        return fail_later(call, r);
    }
    c->places[call->place].slot = slot;
    slot->window.for_response = !call->data_n;
    if (call->data_n)
        memcpy(slot->bytes, data, call->data_n);
    struct frame_header header = header_of(c, call, index);
    header.flags = FRAME_RDMA;
    const uint8_t *end = wire_put(rec_rdma_window_desc(), &slot->window, window);
    note_sent(
        c, call,
        rpc_conn_send_body_data(c->conn, &header, call->body + 8, call->body_n, window, (uint32_t)(end - window)));
}

void rpc_client_call_body(struct rpc_client *c, struct rpc_call *call, uint16_t type, uint64_t index, const void *body,
                          uint32_t n, const void *data, uint32_t data_n, uint64_t deadline_ns)
{
    begin_call(c, call, type, deadline_ns);
    if (c->closing)
        return fail_later(call, -CV_UNREACHABLE);
    struct rdma_slot *slot =
        call->late || c->state != CLIENT_READY ? NULL : rdma_caller_slot(&c->rdma, data_n ?: response_bytes(call));
    if (c->state == CLIENT_READY && !slot)
        return send_body(c, call, index, body, n, data, data_n);
    if (!keep_message(call, index, body, n, data, data_n))
        return rdma_slot_give_back(slot);
    if (slot)
        return send_window(c, call, index, data, slot);
    list_push_back(&c->waiting, &call->link);
    rpc_client_connect(c);
}

void rpc_client_call(struct rpc_client *c, struct rpc_call *call, uint16_t type, const struct wire_desc *desc,
                     const void *record, uint64_t deadline_ns)
{
    if (c->state == CLIENT_READY && (c->rdma.state == RDMA_UNUSED || response_bytes(call) < RDMA_BYTES_MIN)) {
        begin_call(c, call, type, deadline_ns);
        int r = place_take(c, call);
        if (r < 0) {
            fail_later(call, r);
            return;
        }
        struct frame_header header = header_of(c, call, 0);
        note_sent(c, call, rpc_conn_send(c->conn, &header, desc, record));
        return;
    }
    struct buf body cleanup(buf_fini) = {};
    int r = desc ? wire_encode(desc, record, &body) : 0;
    if (r < 0) {
        begin_call(c, call, type, deadline_ns);
        fail_later(call, r);
        return;
    }
    rpc_client_call_body(c, call, type, 0, body.p, (uint32_t)body.n, NULL, 0, deadline_ns);
}

int rpc_client_notify(struct rpc_client *c, uint16_t type, const struct wire_desc *desc, const void *record)
{
    const struct frame_header header = {.type = type, .flags = FRAME_ONE_WAY};
    return c->state == CLIENT_READY ? rpc_conn_send(c->conn, &header, desc, record) : -CV_UNREACHABLE;
}

void rpc_client_cancel(struct rpc_call *call)
{
    assert(call->state == CALL_IDLE || loop_is_here(call->client->loop));
    if (call->state == CALL_SENT)
        abandon_place(call);
    if (call->state == CALL_WAITING || call->state == CALL_SENT)
        fail_later(call, -CV_CANCELLED);
}

uint8_t *rpc_client_take_buffer(struct rpc_client *c)
{
    assert_on_loop(c->loop);
    return rpc_conn_take_buffer(c->conn);
}

/* ---- receiving ---- */

/* Sends the calls that waited for the connection. */
static void send_waiting(struct rpc_client *c)
{
    struct list waiting = LIST_INIT(waiting);
    list_append_all(&waiting, &c->waiting);
    for (struct list *e; (e = list_pop_front(&waiting));)
        send_kept(c, list_entry(e, struct rpc_call, link));
}

static void report_state(struct rpc_client *c, int error, const struct msg_hello_response *response)
{
    if (c->options.state)
        c->options.state(c, error, response, c->reason, c->options.user);
}

/* Handles the server's response to HELLO. */
static void on_greeted(struct rpc_client *c, const struct rpc_frame *f)
{
    struct msg_hello_response response;
    int r = f->header.type != MSG_hello_response ? -CV_BAD_MESSAGE
                                                 : msg_hello_response_decode(f->body, f->header.body_len, &response);
    if (r == 0 && f->header.aux) {
        r = -(int)f->header.aux;
        snprintf(c->reason, sizeof(c->reason), TEXT_FMT, TEXT_ARG(response.reason));
    }
    if (r == 0)
        r = rpc_hello_accept(&c->options.self, &response);
    if (r == -CV_WRONG_CLUSTER && c->options.node) {
        r = -CV_UNREACHABLE;
        snprintf(c->reason, sizeof(c->reason), "a node of another cluster answers there");
    }
    if (r == 0 && c->options.node && response.node && response.node != c->options.node) {
        r = -CV_UNREACHABLE;
        snprintf(c->reason, sizeof(c->reason), "node %016llx answers there", (unsigned long long)response.node);
    }
    if (r < 0) {
        rpc_conn_close(c->conn, r);
        return;
    }
    loop_timer_stop(c->loop, &c->timer);
    if (c->options.pooled)
        loop_timer_start(c->loop, &c->timer, loop_now(c->loop) + descriptors_idle_ns(0));
    c->state = CLIENT_READY;
    c->reason[0] = '\0';
    rdma_caller_init(&c->rdma, c->loop, c->conn, c->options.rdma, response.features);
    report_state(c, 0, &response);
    if (c->state == CLIENT_READY)
        send_waiting(c);
}

static void take_response(struct rpc_client *c, uint32_t i, const struct rpc_frame *f)
{
    if (c->places[i].late) {
        place_release(c, i);
        c->options.late(c, f, c->options.user);
        return;
    }
    if (!c->places[i].call)
        return;
    struct rpc_call *call = c->places[i].call;
    c->failures = 0; /* reset only by a response, since a server may accept HELLO and then hang up */
    place_release(c, i);
    int r = f->header.type != (call->type | 0x8000) ? -CV_BAD_MESSAGE : -(int)f->header.aux;
    if (has_lent(call))
        rpc_conn_recall(c->conn, &call->pinned->release, true);
    if (receives(call) && f->header.data_len > call->pinned->into_n)
        r = -CV_BAD_MESSAGE;
    else if (receives(call) && f->data != call->pinned->into)
        memcpy(call->pinned->into, f->data, f->header.data_len);
    call_end(call, r, f);
}

static void take_window_response(struct rpc_client *c, uint32_t i, struct rpc_frame f)
{
    struct rpc_call *call = c->places[i].call;
    struct rdma_slot *slot = c->places[i].slot;
    const int error = f.header.flags & FRAME_RDMA ? -(int)f.header.aux : 0;
    if (f.header.flags & FRAME_RDMA && !error) {
        if (f.header.data_len != 4 || get_le32(f.data) > slot->window.length)
            return rpc_conn_close(c->conn, -CV_BAD_MESSAGE);
        f.header.data_len = get_le32(f.data);
        f.data = slot->bytes;
    }
    c->places[i].slot = NULL;
    if (error && error != -EAGAIN)
        rdma_caller_fail(&c->rdma, take(slot), error);
    if (call && !error)
        take_response(c, i, &f);
    else
        place_release(c, i);
    if (call && error) {
        list_remove(&call->link);
        send_kept(c, call);
    }
    rdma_slot_give_back(slot);
}

static void on_response(struct rpc_client *c, const struct rpc_frame *f)
{
    uint32_t i = (uint32_t)f->header.request_id;
    if (i >= c->place_count || c->places[i].generation != f->header.request_id >> 32)
        return; /* the caller has abandoned the call */
    if (c->places[i].slot)
        take_window_response(c, i, *f);
    else
        take_response(c, i, f);
}

static uint8_t *on_place(struct rpc_conn *conn, const struct frame_header *header, void *user, struct rpc_release **ret)
{
    const struct rpc_client *c = user;
    const uint32_t i = (uint32_t)header->request_id;
    struct rpc_call *call = i < c->place_count && request_id(c, i) == header->request_id ? c->places[i].call : NULL;
    if (!call || !receives(call) || header->data_len > call->pinned->into_n || !(header->flags & FRAME_RESPONSE))
        return NULL;
    call->pinned->call = call;
    *ret = &call->pinned->release;
    /* The server has responded by TCP, so free the RDMA slot now; a cancellation would drop this frame. */
    rdma_slot_give_back(take(c->places[i].slot));
    return call->pinned->into;
}

static void on_frame(struct rpc_conn *conn, const struct rpc_frame *f, void *user)
{
    struct rpc_client *c = user;
    c->last_contact_ns = loop_now(c->loop);
    if (c->state == CLIENT_GREETING)
        on_greeted(c, f);
    else if (f->header.flags & FRAME_RESPONSE)
        on_response(c, f);
    else if (f->header.type == MSG_rdma_verdict)
        rdma_caller_take_verdict(&c->rdma, f);
    else if (f->header.flags & FRAME_ONE_WAY && c->options.one_way)
        c->options.one_way(c, f, c->options.user);
}

/* ---- connecting ------------------------------------------------------------------------------------------------- */

static void free_now(struct loop_job *job)
{
    struct rpc_client *c = container_of(job, struct rpc_client, end);
    void (*closed)(void *) = c->closed;
    void *arg = c->closed_arg;
    release_descriptor(c);
    free(c->places);
    free(c->candidates);
    free(c->address);
    free(c);
    if (closed)
        closed(arg);
}

static void free_when_quiet(struct rpc_client *c)
{
    if (!c->closing || c->conn || io_op_busy(&c->io) || c->end.run)
        return;
    c->end.run = free_now;
    loop_post(c->loop, &c->end);
}

/* Runs when a connection could not be made, or has ended. After a connection that was useful, the next attempt starts
 * at once. Waiting calls fail with each failed attempt, because callers with several addresses want to try the next. */
static void attempt_failed(struct rpc_client *c, int error)
{
    loop_timer_stop(c->loop, &c->timer);
    release_descriptor(c);
    if (c->state != CLIENT_READY || c->failures)
        c->failures++;
    c->state = CLIENT_IDLE;
    if (!c->closing)
        report_state(c, error, NULL);
    bool refused = error == -CV_WRONG_CLUSTER || error == -CV_WRONG_INCARNATION || rpc_hello_is_refusal(error);
    fail_all(c, &c->waiting, refused ? error : -CV_UNREACHABLE);
    fail_all(c, &c->sent, -CV_CLOSED);
    /* Check last whether a closing client can be freed. The callbacks of the failed calls may have started new calls,
     * which fail in later loop jobs and still need the client. */
    free_when_quiet(c);
}

static void on_closed(struct rpc_conn *conn, int reason, void *user)
{
    struct rpc_client *c = user;
    c->conn = NULL;
    if (rpc_handshake_redirect(conn) && !c->closing) {
        snprintf(c->redirect, sizeof(c->redirect), "%s", rpc_handshake_redirect(conn));
        c->state = CLIENT_PAUSING;
        return loop_timer_start(c->loop, &c->timer, 0);
    }
    if (c->state == CLIENT_GREETING && rpc_hello_is_refusal(reason) && !c->reason[0])
        snprintf(c->reason, sizeof(c->reason), "%s", cv_error_text(reason));
    for (uint32_t i = 0; i < c->place_count; i++)
        if (c->places[i].call || c->places[i].late || c->places[i].slot)
            place_release(c, i);
    rdma_caller_fini(&c->rdma);
    if (c->state != CLIENT_CLOSING_IDLE || c->closing)
        return attempt_failed(c, reason);
    release_descriptor(c);
    c->state = CLIENT_IDLE;
    if (!list_empty(&c->waiting))
        rpc_client_connect(c);
}

static const struct rpc_conn_ops conn_ops = {.frame = on_frame, .closed = on_closed, .place = on_place};

static uint64_t connect_timeout_ns(const struct rpc_client *c)
{
    return (c->options.connect_timeout_ms ?: 3000) * NS_PER_MS;
}

/* Begins the next stage of an attempt to connect, such as the name lookup or HELLO. All stages share one timeout. If
 * that has already expired, starts a new one. */
static void begin_step(struct rpc_client *c, enum client_state step)
{
    c->state = step;
    if (!loop_timer_running(&c->timer))
        loop_timer_start(c->loop, &c->timer, clock_ns() + connect_timeout_ns(c));
}

static void connect_resolved(struct rpc_client *c, int result);

/* Goes on with the name's next address, which gets a timeout of its own. That is short unless the address is the last,
 * so that a caller with a short deadline gets past a silent address. Returns false if there is none. */
static bool try_next_address(struct rpc_client *c)
{
    if (c->closing || c->candidates_tried == c->candidate_count)
        return false;
    c->resolved = c->candidates[c->candidates_tried++];
    if (c->candidates_tried < c->candidate_count)
        loop_timer_start(c->loop, &c->timer, clock_ns() + connect_timeout_ns(c) / 4);
    else if (c->candidates_tried > 1)
        loop_timer_stop(c->loop, &c->timer);
    connect_resolved(c, 0);
    return true;
}

static void on_connected(struct io_op *op, int result)
{
    struct rpc_client *c = container_of(op, struct rpc_client, io);
    int fd = c->fd;
    c->fd = -1;
    if (result == 0 && c->closing)
        result = -ECANCELED;
    if (result == 0)
        result = rpc_conn_new(c->loop, fd, &conn_ops, c, &c->options.limits, &c->conn);
    else
        loop_close(c->loop, fd);
    if (result < 0 && try_next_address(c))
        return;
    if (result < 0) {
        snprintf(c->reason, sizeof(c->reason), "%s", cv_error_text(result));
        attempt_failed(c, result == -ECANCELED ? -CV_DEADLINE : result);
        return;
    }
    if (c->options.give_up_ms)
        (void)net_give_up(fd, c->options.give_up_ms); /* fails on a unix socket, which needs no timeout */
    struct msg_hello hello;
    rpc_hello_fill(&c->options.self, &hello);
    hello.session = c->options.session;
    if (c->candidates_tried < c->candidate_count) /* this address answers, so HELLO gets the whole timeout */
        loop_timer_stop(c->loop, &c->timer);
    begin_step(c, CLIENT_GREETING);
    c->is_patient = false;
    struct frame_header header = {.type = MSG_hello, .incarnation = c->options.self.incarnation};
    c->reason[0] = '\0';
    result = rpc_handshake_connect(c->loop, c->conn, rpc_self_ring(&c->options.self), c->address,
                                   !c->options.without_secrets, &header, &hello);
    if (result < 0)
        rpc_conn_close(c->conn, result);
}

/* Returns the number of the name's addresses. The one of the last attempt comes first, so that a silent address delays
 * only the first connection. */
static int resolve_work(void *arg)
{
    struct rpc_client *c = arg;
    if (!c->candidates && !(c->candidates = calloc(NET_CANDIDATES_MAX, sizeof(*c->candidates))))
        return -ENOMEM;
    const int count = net_resolve(c->address, c->options.default_port, c->candidates, NET_CANDIDATES_MAX);
    for (int i = 1; i < count; i++)
        if (c->candidates[i].n == c->resolved.n &&
            memcmp(&c->candidates[i].any, &c->resolved.any, c->resolved.n) == 0) {
            c->candidates[i] = c->candidates[0];
            c->candidates[0] = c->resolved;
        }
    return count;
}

static void connect_resolved(struct rpc_client *c, int result)
{
    if (result >= 0 && c->closing)
        result = -ECANCELED;
    if (result >= 0)
        result = loop_socket(c->loop, &c->resolved, &c->fd);
    if (result < 0 && try_next_address(c)) /* this host may lack the address's family */
        return;
    if (result < 0) {
        snprintf(c->reason, sizeof(c->reason), "%s", cv_error_text(result));
        attempt_failed(c, result);
        return;
    }
    begin_step(c, CLIENT_CONNECTING);
    io_connect(c->loop, &c->io, c->fd, &c->resolved.any, c->resolved.n, on_connected);
}

static void on_resolved(struct io_op *op, int result)
{
    struct rpc_client *c = container_of(op, struct rpc_client, io);
    c->candidate_count = (unsigned)max(result, 0);
    if (!try_next_address(c))
        connect_resolved(c, result);
}

static void attempt_or_wait(struct rpc_client *c)
{
    if (!take_descriptor(c)) {
        c->state = list_empty(&c->waiting) ? CLIENT_IDLE : CLIENT_LACKING_DESCRIPTOR;
        if (c->state != CLIENT_IDLE)
            loop_timer_start(c->loop, &c->timer, clock_ns() + DESCRIPTOR_RETRY_MS * NS_PER_MS);
        return;
    }
    begin_step(c, CLIENT_RESOLVING);
    c->candidate_count = c->candidates_tried = 0;
    int r = net_parse(c->redirect[0] ? c->redirect : c->address, c->options.default_port, &c->resolved);
    c->redirect[0] = '\0';
    if (r == -EADDRNOTAVAIL) /* a host name: DNS may block */
        io_work(c->loop, &c->io, resolve_work, c, on_resolved);
    else
        connect_resolved(c, r);
}

static void on_timer(struct loop_timer *timer)
{
    struct rpc_client *c = container_of(timer, struct rpc_client, timer);
    if (c->state == CLIENT_PAUSING || c->state == CLIENT_LACKING_DESCRIPTOR) {
        attempt_or_wait(c);
    } else if (c->state == CLIENT_READY) {
        close_if_idle(c);
    } else if (c->conn && rpc_conn_has_tls(c->conn) && !c->is_patient) {
        c->is_patient = true;
        loop_timer_start(c->loop, &c->timer, clock_ns() + RPC_TLS_PATIENCE_MS * NS_PER_MS);
    } else if (c->conn) {
        snprintf(c->reason, sizeof(c->reason), "no HELLO in time");
        rpc_conn_close(c->conn, -CV_DEADLINE);
    } else if (io_op_busy(&c->io)) {
        io_cancel(&c->io);
    }
}

void rpc_client_connect(struct rpc_client *c)
{
    assert_on_loop(c->loop);
    if (c->state != CLIENT_IDLE || c->closing)
        return;
    uint64_t pause = 0;
    if (c->failures) {
        uint64_t pause_max = c->options.pause_max_ms ? c->options.pause_max_ms : BACKOFF_MAX_MS;
        uint32_t ceiling = (uint32_t)backoff_pause(BACKOFF_MIN_MS, c->failures, pause_max);
        pause = (ceiling / 2 + prng_below(&c->jitter, ceiling / 2 + 1)) * NS_PER_MS;
    }
    c->state = CLIENT_PAUSING;
    loop_timer_start(c->loop, &c->timer, clock_ns() + pause);
}

/* ---- creating and closing ---- */

int rpc_client_new(struct loop *loop, const struct rpc_client_options *options, struct rpc_client **ret)
{
    struct net_address address;
    int r = net_parse(options->address, options->default_port, &address);
    if (r < 0 && r != -EADDRNOTAVAIL) /* -EADDRNOTAVAIL means a host name */
        return r;
    struct rpc_client *c = calloc(1, sizeof(*c));
    if (!c || !(c->address = strdup(options->address))) {
        free(c);
        return -ENOMEM;
    }
    c->loop = loop;
    c->options = *options;
    c->options.limits.send_max = max(options->limits.send_max, 2 * options->queued_bytes);
    c->fd = -1;
    c->free_place = NO_PLACE;
    c->jitter.state = random_u64();
    list_init(&c->waiting);
    list_init(&c->sent);
    loop_timer_init(&c->timer, on_timer);
    *ret = c;
    return 0;
}

void rpc_client_close(struct rpc_client *c, void (*closed)(void *arg), void *arg)
{
    assert_on_loop(c->loop);
    assert(!c->closing);
    c->closing = true;
    c->closed = closed;
    c->closed_arg = arg;
    loop_timer_stop(c->loop, &c->timer);
    fail_all(c, &c->waiting, -CV_UNREACHABLE);
    if (c->conn)
        rpc_conn_close(c->conn, -CV_CLOSED);
    else if (io_op_busy(&c->io))
        io_cancel(&c->io);
    free_when_quiet(c);
}

void rpc_client_drop(struct rpc_client *c)
{
    assert_on_loop(c->loop);
    if (c->conn && !list_empty(&c->sent))
        rpc_conn_close(c->conn, -CV_CLOSED);
}

bool rpc_client_connected(const struct rpc_client *c)
{
    return c->state == CLIENT_READY;
}

bool rpc_client_lacks_descriptor(const struct rpc_client *c)
{
    return c->state == CLIENT_LACKING_DESCRIPTOR;
}

const char *rpc_client_address(const struct rpc_client *c)
{
    return c->address;
}

int rpc_client_try_rdma(struct rpc_client *c, char reason[RDMA_REASON_MAX])
{
    assert_on_loop(c->loop);
    const bool joined = rdma_caller_join(&c->rdma);
    memcpy(reason, c->rdma.reason, RDMA_REASON_MAX);
    return c->rdma.state == RDMA_JOINING ? -EINPROGRESS : *reason ? -ENODEV : joined;
}

uint64_t rpc_client_silent_ms(const struct rpc_client *c)
{
    return list_empty(&c->sent) ? 0 : (clock_ns() - c->last_contact_ns) / NS_PER_MS;
}
