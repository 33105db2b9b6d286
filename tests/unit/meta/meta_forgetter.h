/* SPDX-License-Identifier: Apache-2.0 */
/* Stands in for the worker that has the leader forget files. Its cluster caches nothing. */
#pragma once

#include "tests/unit/meta/meta_rig.h"

static void forgetter_send(struct rig *g, struct meta_request *q, uint16_t type, const void *message, struct buf *body,
                           const _Atomic uint16_t *listings)
{
    struct buf encoded = {};
    ck_ok(wire_encode(message_desc(type), message, &encoded)); /* the message may borrow from the last response */
    buf_fini(body);
    *body = encoded;
    meta_request_reset(q);
    ck_ok(meta_request_decode(q, type, body->p, body->n));
    q->listings = listings;
    ck_ok(rig_run(g, q));
    rig_commit(g);
}

/* One pass through all names. listings: as in struct meta_request. */
static struct msg_forget_response forgetter_pass(struct rig *g, const _Atomic uint16_t *listings)
{
    struct meta_request scan, forget;
    struct buf scan_body cleanup(buf_fini) = {}, forget_body cleanup(buf_fini) = {};
    struct msg_forget_response sum = {};
    const struct msg_forget_scan_response *page = &scan.response.forget_scan;
    meta_request_init(&scan);
    meta_request_init(&forget);
    do {
        forgetter_send(g, &scan, MSG_forget_scan,
                       &(struct msg_forget_scan){.directory = page->directory, .after = page->after}, &scan_body,
                       listings);
        forgetter_send(g, &forget, MSG_forget, &(struct msg_forget){.period = page->period, .files = page->files},
                       &forget_body, listings);
        sum.forgotten += forget.response.forget.forgotten;
        sum.recalled += forget.response.forget.recalled;
    } while (page->directory);
    meta_request_fini(&scan);
    meta_request_fini(&forget);
    return sum;
}
