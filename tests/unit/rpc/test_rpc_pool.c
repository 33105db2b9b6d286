/* SPDX-License-Identifier: Apache-2.0 */
/* Pooled connections close when they are idle, and share a limited number of descriptors. */
#include "tests/unit/rpc/rpc_test.h"

#include "base/bound.h"
#include "tests/unit/descriptors.h"

static int start_one_call(void *arg)
{
    struct caller *c = arg;
    c->limit = c->started + 1;
    c->finished = false;
    renew(c, &window[0]);
    return 0;
}

static void renew_once(struct caller *c)
{
    loop_call(c->loop, start_one_call, c);
    UNTIL(c->finished);
    ck_ok(c->last);
}

static int lacks_descriptor(void *arg)
{
    return rpc_client_lacks_descriptor(((struct caller *)arg)->client);
}

TEST(an_idle_pooled_connection_is_closed_and_opened_again_without_a_loss)
{
    struct server s;
    struct caller c;
    pooled = true;
    ck_ok(bounds_lower("connection_idle_ms=100"));
    server_start(&s, LOOP_AUTO, "127.0.0.1:0");
    caller_start(&c, LOOP_AUTO, s.address, NULL);
    for (int round = 1; round <= 2; round++) {
        renew_once(&c);
        UNTIL(s.gone == round);
    }
    ck_assert_int_eq(c.losses, 0);
    caller_stop(&c);
    ck_assert_int_eq(descriptors_left(DESCRIPTORS_WORKERS), descriptors_share(DESCRIPTORS_WORKERS));
    server_stop(&s);
}

TEST(a_call_waits_for_a_descriptor_and_may_meet_a_closing_connection)
{
    struct server s;
    struct caller c;
    pooled = true;
    server_start(&s, LOOP_AUTO, "127.0.0.1:0");
    caller_start(&c, LOOP_AUTO, s.address, NULL);
    leave_descriptors(DESCRIPTORS_WORKERS, 0);
    loop_call(c.loop, start_one_call, &c);
    UNTIL(loop_call(c.loop, lacks_descriptor, &c));
    ck_assert_int_eq(c.connects, 0);
    descriptors_add(DESCRIPTORS_WORKERS, -1);
    UNTIL(c.finished);
    for (int i = 0; i < 200; i++)
        renew_once(&c);
    UNTIL(s.gone == c.connects);
    ck_assert_int_eq(c.ok, 201);
    ck_assert_int_eq(c.losses, 0);
    caller_stop(&c);
    server_stop(&s);
}

TEST(a_busy_connection_replaces_an_idle_one_in_a_full_pool)
{
    struct server first, second;
    struct caller idle, busy;
    pooled = true;
    server_start(&first, LOOP_AUTO, "127.0.0.1:0");
    server_start(&second, LOOP_AUTO, "127.0.0.1:0");
    caller_start(&idle, LOOP_AUTO, first.address, NULL);
    caller_start(&busy, LOOP_AUTO, second.address, NULL);
    leave_idle_connections(1);
    renew_once(&idle);
    renew_once(&busy);
    UNTIL(first.gone == 1);
    caller_stop(&idle);
    const int before = busy.connects;
    for (int i = 0; i < 100; i++)
        renew_once(&busy);
    ck_assert_int_le(busy.connects, before + 2);
    caller_stop(&busy);
    server_stop(&first);
    server_stop(&second);
}
