/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An RPC client on one loop: one address, one connection, and many calls in flight, whose responses come in any order.
 *
 * It connects by itself, and again when the connection is lost (first at once, then with backoff and jitter up to 1 s).
 * Calls made while it is disconnected wait for the connection until their deadline; a failed attempt to connect fails
 * those that wait. The caller decides which address to use, and whether to try again. Owner: the loop.
 */
#pragma once

#include "rpc/rdma.h"
#include "rpc/rpc_conn.h"
#include "rpc/rpc_hello.h"

struct rpc_client;

/* The caller's memory that a call reads or writes without a copy. It must stay valid until done() runs, even if the
 * call fails. */
struct rpc_pinned_buffers {
    /* Receives the response's data. NULL: the call pins the request's data instead, which rpc_client_call_body() sends
     * without a copy. */
    uint8_t *into;
    uint32_t into_n; /* the size of `into`; a larger response gives -CV_BAD_MESSAGE */

    /* The fields below are private. */
    struct rpc_call *call; /* the call, while its connection uses the pinned memory */
    struct rpc_release release;
    const void *data;
};

/* One call. The caller embeds it, and zeroes it before its first use. */
struct rpc_call {
    /* Runs once, on the loop, not from inside rpc_client_call(). result: 0, the error in the server's response, or
     *   -CV_UNREACHABLE  never sent: no connection          -CV_CLOSED    sent, the connection broke: outcome unknown
     *   -CV_DEADLINE     sent or not; outcome unknown       -CV_CANCELLED by rpc_client_cancel(); outcome unknown
     *   -CV_BUSY         never sent: 65536 calls in flight, or 32 MiB the server has not taken
     * f: the response; NULL when there was none. The call may be reused or freed in it. */
    void (*done)(struct rpc_call *call, int result, const struct rpc_frame *f);
    struct rpc_pinned_buffers *pinned; /* may be NULL */
    /* If set, a timeout or cancellation after the send does not notify the server, and the response goes to
     * options.late(). */
    bool late;
    /* For a call without `pinned`: the most data that the response may have, so that it can come by RDMA. */
    uint32_t response_bytes;

    /* The fields below are private. */
    int result;
    struct rpc_client *client;
    struct list link; /* links the call into the list of waiting or of sent calls */
    struct loop_timer timer;
    struct loop_job job;
    uint64_t deadline_ns;
    uint32_t place; /* the index in the table of calls in flight */
    uint16_t type;
    uint8_t state;
    bool sent;
    uint8_t *body; /* the encoded request, kept while it waits for a connection or may be resent without RDMA */
    uint32_t body_n, data_n;
};

static inline bool rpc_call_busy(const struct rpc_call *call)
{
    return call->state != 0;
}

/* Returns the client with which the call was last started. */
static inline const struct rpc_client *rpc_call_client(const struct rpc_call *call)
{
    return call->client;
}

#define MASTER_PORT 8995 /* for an address without a port; also the default of master.port */

struct rpc_client_options {
    const char *address; /* "host:port", "unix:/path"; copied */
    uint16_t default_port;
    struct rpc_self self;
    uint64_t node;               /* the expected node; 0: any. Another node counts as unreachable */
    uint64_t session;            /* sent in HELLO */
    uint32_t connect_timeout_ms; /* the limit for one attempt to connect, HELLO included; 0: 3000 */
    uint32_t pause_max_ms;       /* the longest pause between failed attempts to connect; 0: 1000 */
    uint32_t give_up_ms;   /* the connection ends when the other host acknowledges nothing for so long; 0: 40000 */
    uint32_t queued_bytes; /* unsent bytes above which calls are refused; 0: 32 MiB */
    struct rpc_conn_limits limits;
    struct rdma_budget *rdma; /* large data goes by RDMA if the server offers that. NULL: never */
    bool without_secrets; /* the client does not ask for TLS, so that a worker can send file content at full speed */
    /* Set this for a client of one of many servers, to bound the open descriptors. The connection then counts towards
     * the budget DESCRIPTORS_WORKERS, and waits while that is used up. It is closed when it has been idle for a minute,
     * or sooner if less than a quarter of the budget is left. state() is not called for that, and the next call
     * connects again. */
    bool pooled;
    /* Returns true to keep an idle pooled connection open, outside the budget. May be NULL. */
    bool (*is_needed)(void *user);

    /* Reports a new connection (error 0, with the server's response), or one that was lost or could not be made (a
     * code, and the server's reason or ""). May be NULL. */
    void (*state)(struct rpc_client *c, int error, const struct msg_hello_response *response, const char *reason,
                  void *user);
    /* Receives the response to an abandoned call that had `late` set. None comes if the connection is lost. NULL:
     * such responses are ignored. */
    void (*late)(struct rpc_client *c, const struct rpc_frame *f, void *user);
    /* Receives a one-way frame from the server. NULL: such frames are ignored. */
    void (*one_way)(struct rpc_client *c, const struct rpc_frame *f, void *user);
    void *user;
};

/* Creates a client. Errors: -ENOMEM; -EINVAL a bad address. Connecting begins with the first call, or
 * rpc_client_connect(). */
int rpc_client_new(struct loop *loop, const struct rpc_client_options *options, struct rpc_client **ret);

/* Starts to connect, unless the client is connected or connecting. */
void rpc_client_connect(struct rpc_client *c);

/* Fails all calls with -CV_CLOSED or -CV_UNREACHABLE, and closes and frees the client. closed() (may be NULL) runs
 * on the loop after that. */
void rpc_client_close(struct rpc_client *c, void (*closed)(void *arg), void *arg);

/* Closes the connection if calls are in flight on it: they end soon with -CV_CLOSED. The next call connects again. */
void rpc_client_drop(struct rpc_client *c);

bool rpc_client_connected(const struct rpc_client *c);
/* True: waiting for a free descriptor, not for the server. */
bool rpc_client_lacks_descriptor(const struct rpc_client *c);
const char *rpc_client_address(const struct rpc_client *c);

/* Starts RDMA on a connected client without waiting for a large call. Returns 1 if it works, and 0 if the server has
 * none. Errors: -EINPROGRESS call again; -ENODEV with a reason. */
int rpc_client_try_rdma(struct rpc_client *c, char reason[RDMA_REASON_MAX]);

/* Returns for how many milliseconds the calls in flight have received nothing from the server. That detects a silent
 * server. */
uint64_t rpc_client_silent_ms(const struct rpc_client *c);

/* Starts a call. deadline_ns: by clock_ns(), UINT64_MAX none (then only a lost connection ends it). */
void rpc_client_call(struct rpc_client *c, struct rpc_call *call, uint16_t type, const struct wire_desc *desc,
                     const void *record, uint64_t deadline_ns);

/* Like rpc_client_call(), with an encoded body and data. Both are copied, unless call->pinned says that the data is
 * used in place. index: the highest Raft log index that the caller has received. */
void rpc_client_call_body(struct rpc_client *c, struct rpc_call *call, uint16_t type, uint64_t index, const void *body,
                          uint32_t n, const void *data, uint32_t data_n, uint64_t deadline_ns);

/* Sends a one-way message. Errors: -CV_UNREACHABLE there is no connection; those of rpc_conn_send(). */
int rpc_client_notify(struct rpc_client *c, uint16_t type, const struct wire_desc *desc, const void *record);

/* Cancels a call. done runs soon with -CV_CANCELLED, unless the call finishes first. The server is notified. */
void rpc_client_cancel(struct rpc_call *call);

/* Call it from done() to keep the body and data of this response. Returns the buffer, which the caller later passes to
 * rpc_buffer_free(). Returns NULL if the response is too small for its own buffer, and must be copied. */
uint8_t *rpc_client_take_buffer(struct rpc_client *c);
