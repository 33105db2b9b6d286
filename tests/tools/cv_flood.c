/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads the leader of a test's cluster with getattr of the root. Prints the answers a second, and how many were errors.
 *
 *      cv-flood ADDRESS SECONDS CONNECTIONS DEPTH        DEPTH: requests that each connection keeps in flight
 */
#include <err.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "rpc/rpc_client.h"

struct request {
    struct rpc_call call;
    struct rpc_client *client;
};

static uint64_t answers, errors, seconds;

static void ask(struct request *q)
{
    const struct msg_getattr m = {.inode = 1};
    rpc_client_call(q->client, &q->call, MSG_getattr, msg_getattr_desc(), &m, UINT64_MAX);
}

static void on_answer(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    answers += result == 0;
    errors += result != 0;
    ask(container_of(call, struct request, call));
}

static void on_end(struct loop_timer *timer)
{
    dprintf(STDOUT_FILENO, "%" PRIu64 " %" PRIu64 "\n", answers / seconds, errors);
    _exit(0);
}

int main(int argc, char **argv)
{
    static struct request *all;
    static struct loop_timer end;
    struct loop *loop;
    size_t connections = argc == 5 ? strtoul(argv[3], NULL, 10) : 0, depth = argc == 5 ? strtoul(argv[4], NULL, 10) : 0;
    if (!connections || !depth || !(seconds = strtoul(argv[2], NULL, 10)))
        errx(2, "usage: cv-flood ADDRESS SECONDS CONNECTIONS DEPTH");
    const struct rpc_client_options o = {.address = argv[1], .self = {.role = RPC_CLIENT, .program = "cv-flood"}};
    if (!(all = calloc(connections * depth, sizeof(*all))) ||
        loop_new(&(struct loop_options){.name = "flood"}, &loop) < 0)
        errx(1, "out of memory");
    struct rpc_client *client = NULL;
    for (size_t i = 0; i < connections * depth; i++) {
        if (i % depth == 0 && rpc_client_new(loop, &o, &client) < 0)
            errx(2, "'%s' is no address", argv[1]);
        all[i] = (struct request){.call.done = on_answer, .client = client};
        ask(&all[i]);
    }
    loop_timer_init(&end, on_end);
    loop_timer_start(loop, &end, clock_ns() + seconds * NS_PER_S);
    return loop_run(loop) < 0;
}
