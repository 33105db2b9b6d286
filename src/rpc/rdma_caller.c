/* SPDX-License-Identifier: Apache-2.0 */
/* Sets up RDMA on the client's end of one connection: offers an address, checks the server's test write, and backs off
 * after failures (rdma_caller.h). */
#include "rpc/rdma_caller.h"

#include <stdio.h>

#include "base/data/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/random.h"

#define REST_NS     (2 * NS_PER_S)
#define REST_MAX_NS (256 * NS_PER_S)

static void offer(struct rdma_caller *c, const struct msg_rdma_offer *m)
{
    (void)rpc_conn_send(c->conn, &(struct frame_header){MSG_rdma_offer, FRAME_ONE_WAY}, msg_rdma_offer_desc(), m);
}

static void release_path(struct rdma_caller *c)
{
    if (c->trial)
        rdma_slot_abandon(take(c->trial));
    c->path = rdma_path_unref(c->path);
    c->state = RDMA_RESTING;
}

/* Falls back to TCP for a while. The server is notified of the reason, so that cv top can show it. */
static void back_off(struct rdma_caller *c, const char *who, struct text reason)
{
    const uint64_t now = clock_ns();
    snprintf(c->reason, sizeof(c->reason), "%s: " TEXT_FMT, who, TEXT_ARG(reason));
    log_warn(0, "no RDMA with %s, using TCP: %s", rpc_conn_peer(c->conn), c->reason);
    offer(c, &(struct msg_rdma_offer){.failure = text_of(c->reason)});
    if (now > c->rest_until_ns + REST_MAX_NS)
        c->failures = 0;
    c->rest_until_ns = now + backoff_pause(REST_NS, c->failures++, REST_MAX_NS);
    release_path(c);
}

static void on_opened(void *arg, const char *failure)
{
    struct rdma_caller *c = arg;
    int r = failure ? -ENODEV : rdma_slot_take(c->path, RDMA_BYTES_MIN, &c->trial);
    if (r < 0)
        return back_off(c, "client", text_of(failure ?: rdma_slot_failure(r)));
    c->token = random_u64() | 1;
    offer(c, &(struct msg_rdma_offer){rdma_path_address(c->path), c->trial->window, c->token});
}

void rdma_caller_take_verdict(struct rdma_caller *c, const struct rpc_frame *f)
{
    struct msg_rdma_verdict m;
    if (!c->trial || msg_rdma_verdict_decode(f->body, f->header.body_len, &m) < 0)
        return rpc_conn_close(c->conn, -CV_BAD_MESSAGE);
    if (m.failure.n)
        return back_off(c, "worker", m.failure);
    for (uint32_t at = 0; at < RDMA_BYTES_MIN; at += 8)
        if (get_le64(c->trial->bytes + at) != c->token)
            return back_off(c, "client", TEXT("a trial write brought wrong bytes"));
    rdma_slot_give_back(take(c->trial));
    c->reason[0] = '\0';
    c->state = RDMA_JOINED;
}

bool rdma_caller_join(struct rdma_caller *c)
{
    if (c->state == RDMA_JOINED && rdma_path_is_retired(c->path))
        release_path(c);
    if (c->state == RDMA_RESTING && loop_now(c->options.loop) >= c->rest_until_ns) {
        c->state = RDMA_JOINING;
        int r = rdma_path_new(&c->options, &c->path);
        if (r < 0)
            back_off(c, "client",
                     text_of(r == -CV_FORKED ? "its parent had used RDMA before it forked" : cv_error_text(r)));
    }
    return c->state == RDMA_JOINED;
}

struct rdma_slot *rdma_caller_slot(struct rdma_caller *c, uint32_t bytes)
{
    struct rdma_slot *slot = NULL;
    if (bytes >= RDMA_BYTES_MIN && bytes <= RDMA_BYTES_MAX && rdma_caller_join(c) &&
        rdma_slot_take(c->path, bytes, &slot) == -ENOMEM)
        back_off(c, "client", text_of(rdma_slot_failure(-ENOMEM)));
    return slot;
}

void rdma_caller_fail(struct rdma_caller *c, struct rdma_slot *slot, int error)
{
    rdma_slot_abandon(slot);
    if (c->state != RDMA_JOINED)
        return;
    rdma_path_retire(c->path);
    back_off(c, "a transfer failed", text_of(cv_error_text(error)));
}

void rdma_caller_init(struct rdma_caller *c, struct loop *loop, struct rpc_conn *conn, struct rdma_budget *budget,
                      uint64_t features)
{
    const enum rdma_provider provider = features & RDMA_FEATURE_PROVIDER;
    *c = (struct rdma_caller){.conn = conn, .options = {loop, conn, provider, budget, true, on_opened, c}};
    if (!budget || !provider)
        return;
    const char *reason = features & RDMA_FEATURE_WITHHELD ? RDMA_WITHHELD_REASON
                         : provider > RDMA_TCP            ? "this client is too old for the worker's provider"
                         : !budget->limit                 ? "CURVINE_RDMA=off"
                                                          : "";
    snprintf(c->reason, sizeof(c->reason), "%s", reason);
    c->state = *reason ? RDMA_UNUSED : RDMA_RESTING;
}

void rdma_caller_fini(struct rdma_caller *c)
{
    release_path(c);
    *c = (struct rdma_caller){};
}
