/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads the leader of a test's cluster. Prints the answers a second, how many were errors, and the answers of the
 * connection that got fewest. It begins to count when every connection has a session. If a connection has no answer
 * after SECONDS, it goes on until that one has, or until the others have got CONNECTIONS times DEPTH.
 *
 *      cv-flood read|write ADDRESS SECONDS CONNECTIONS DEPTH        DEPTH: requests that each connection keeps in flight
 *
 * read is getattr of the root. write sets its mtime, which goes through the journals; DEPTH is then at most
 * master.slots.
 */
#include <err.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "rpc/rpc_client.h"
#include "wire/meta_flags.h"

struct request {
    struct rpc_call call;
    struct connection *connection;
    uint64_t sequence;
};

struct connection {
    struct rpc_client *client;
    struct rpc_call session_call; /* opens it, then renews it */
    uint64_t session, responses;
    struct request *requests;
};

static struct loop *loop;
static struct loop_timer tick;
static struct connection *all;
static uint64_t count, depth, opened, errors, seconds, seconds_min;
static bool writes;

static void ask(struct request *q)
{
    struct connection *c = q->connection;
    if (!writes)
        return rpc_client_call(c->client, &q->call, MSG_getattr, msg_getattr_desc(), &(struct msg_getattr){.inode = 1},
                               UINT64_MAX);
    const struct msg_setattr m = {.head = {c->session, (uint32_t)(q - c->requests), ++q->sequence},
                                  .inode = 1,
                                  .valid = SETATTR_MTIME,
                                  .mtime_ns = q->sequence};
    rpc_client_call(c->client, &q->call, MSG_setattr, msg_setattr_desc(), &m, UINT64_MAX);
}

static void on_answer(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct request *q = container_of(call, struct request, call);
    q->connection->responses += result == 0;
    if (result && !errors++)
        warnx("the first error: %s", cv_error_text(result));
    ask(q);
}

static void on_renewed(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    errors += result != 0;
}

static void finish_if_decided(void)
{
    uint64_t sum = 0, least = UINT64_MAX;
    for (const struct connection *c = all; c < all + count; c++) {
        sum += c->responses;
        least = min(least, c->responses);
    }
    if (!least && !errors && sum < count * depth)
        return;
    dprintf(STDOUT_FILENO, "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", sum / seconds, errors, least);
    _exit(0);
}

static void on_tick(struct loop_timer *timer)
{
    if (++seconds >= seconds_min)
        finish_if_decided();
    for (struct connection *c = all; c < all + count; c++)
        if (!rpc_call_busy(&c->session_call))
            rpc_client_call(c->client, &c->session_call, MSG_session_renew, msg_session_renew_desc(),
                            &(struct msg_session_renew){.session = c->session}, UINT64_MAX);
    loop_timer_start(loop, &tick, clock_ns() + NS_PER_S);
}

static void on_opened(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct msg_session_open_response a;
    if (result < 0 || (result = msg_session_open_response_decode(f->body, f->header.body_len, &a)) < 0)
        errx(1, "open a session: %s", cv_error_text(result));
    if (writes && a.slots < depth)
        errx(2, "a session has only %u slots", a.slots);
    container_of(call, struct connection, session_call)->session = a.session;
    call->done = on_renewed;
    if (++opened < count)
        return;
    for (struct connection *c = all; c < all + count; c++)
        for (struct request *q = c->requests; q < c->requests + depth; q++) {
            *q = (struct request){.call.done = on_answer, .connection = c};
            ask(q);
        }
    loop_timer_start(loop, &tick, clock_ns() + NS_PER_S);
}

int main(int argc, char **argv)
{
    if (argc != 6 || !(seconds_min = strtoul(argv[3], NULL, 10)) || !(count = strtoul(argv[4], NULL, 10)) ||
        !(depth = strtoul(argv[5], NULL, 10)))
        errx(2, "usage: cv-flood read|write ADDRESS SECONDS CONNECTIONS DEPTH");
    writes = strcmp(argv[1], "write") == 0;
    const struct rpc_client_options o = {.address = argv[2], .self = {.role = RPC_CLIENT, .program = "cv-flood"}};
    const struct msg_session_open open = {.host = TEXT("flood"), .program = TEXT("cv-flood"), .slots = (uint32_t)depth};
    if (!(all = calloc(count, sizeof(*all))) || loop_new(&(struct loop_options){.name = "flood"}, &loop) < 0)
        errx(1, "out of memory");
    for (struct connection *c = all; c < all + count; c++) {
        if (!(c->requests = calloc(depth, sizeof(*c->requests))) || rpc_client_new(loop, &o, &c->client) < 0)
            errx(2, "'%s' is no address", argv[2]);
        c->session_call.done = on_opened;
        rpc_client_call(c->client, &c->session_call, MSG_session_open, msg_session_open_desc(), &open, UINT64_MAX);
    }
    loop_timer_init(&tick, on_tick);
    return loop_run(loop) < 0;
}
