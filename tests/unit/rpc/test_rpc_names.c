/* SPDX-License-Identifier: Apache-2.0 */
/* A client whose name server is slow. The test plays that server. */
#include "tests/unit/unit.h"

#include <unistd.h>

#include "io/net.h"

static struct net_address silent;
static _Atomic bool asked, answers;
static _Atomic int ended;

static int resolve_late(const char *text, uint16_t default_port, struct net_address *ret, int limit)
{
    asked = true;
    until(answers);
    *ret = silent;
    return 1;
}

#define net_resolve resolve_late
#include "rpc/rpc_client.c" // NOLINT(bugprone-suspicious-include)

static void note_state(struct rpc_client *c, int error, const struct msg_hello_response *a, const char *why, void *user)
{
    ended = error;
}

static int begin_attempt(void *arg)
{
    rpc_client_connect(arg);
    return 0;
}

/* The limit of the attempt ends now. Further limits are short. */
static int run_out(void *arg)
{
    struct rpc_client *c = arg;
    c->options.connect_timeout_ms = 20;
    loop_timer_stop(c->loop, &c->timer);
    on_timer(&c->timer);
    return 0;
}

static void stop_loop(void *loop)
{
    loop_stop(loop);
}

static int close_client(void *arg)
{
    struct rpc_client *c = arg;
    rpc_client_close(c, stop_loop, c->loop);
    return 0;
}

TEST_TIMEOUT(an_attempt_at_a_silent_peer_ends_although_its_name_came_late, 60)
{
    const struct rpc_client_options o = {.address = "peer.invalid:1",
                                         .self = {.role = RPC_CLIENT, .program = "test"},
                                         .connect_timeout_ms = 60000,
                                         .state = note_state};
    struct loop *loop;
    struct rpc_client *c;
    int listener;
    ck_ok(net_parse("127.0.0.1:0", 0, &silent));
    ck_ok(net_listen(&silent, 0, &listener));
    ck_ok(net_local(listener, &silent));
    ck_ok(loop_new(&(struct loop_options){.name = "caller", .backend = LOOP_EPOLL}, &loop));
    ck_ok(loop_start(loop));
    ck_ok(rpc_client_new(loop, &o, &c));

    loop_call(loop, begin_attempt, c);
    until(asked);
    loop_call(loop, run_out, c);
    answers = true;
    until(ended);
    ck_assert_int_eq(ended, -CV_DEADLINE);

    loop_call(loop, close_client, c);
    loop_join(loop);
    loop_free(loop);
    close(listener);
}
