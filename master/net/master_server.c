/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and stops the master's network loops and listeners. */
#include "master/net/master_server.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/error.h"
#include "base/os/host.h"
#include "base/log.h"
#include "master/net/master_lock_waits.h"
#include "master/net/master_net.h"
#include "base/syntax/address.h"

#define LOOPS_MAX 64

struct master_server {
    struct master_server_options o;
    struct master_net *nets;
    struct master_lock_waits lock_waits;
    struct master_peers peers;
    uint32_t count, running;
    _Atomic uint32_t stopping; /* loops whose server has not stopped yet */
};

/* Returns the number of network loops. The default leaves cores for the applier, the writer and the journal. */
static uint32_t loops_wanted(const struct master_options *o)
{
    uint32_t n = o->threads ?: host_defaults()->master_net_loops;
    return min(n, (uint32_t)LOOPS_MAX);
}

int master_server_new(struct master_core *core, struct master_applier *applier,
                      const struct master_server_options *options, struct master_server **ret)
{
    struct master_server *s cleanup(master_server_free_p) = calloc(1, sizeof(*s));
    if (!s)
        return -ENOMEM;
    s->o = *options;
    s->o.lock_waits = &s->lock_waits;
    s->o.peers = &s->peers;
    master_peers_init(&s->peers);
    if (master_lock_waits_init(&s->lock_waits, core->meta) < 0)
        return -ENOMEM;
    uint32_t n = loops_wanted(options->options);
    s->nets = calloc(n, sizeof(*s->nets));
    if (!s->nets)
        return -ENOMEM;
    struct rpc_server *servers[LOOPS_MAX];
    for (; s->count < n; s->count++) {
        struct master_net *net = &s->nets[s->count];
        int r = master_net_init(net, s->count, core, applier, &s->o);
        if (r == 0)
            r = master_applier_add_home(applier, &net->home);
        if (r == 0)
            r = master_records_init(&net->records, applier, net->loop);
        if (r < 0) {
            master_net_fini(net);
            return r;
        }
        servers[s->count] = net->rpc;
    }
    rpc_server_share(s->nets[0].rpc, servers, n);
    *ret = take(s);
    return 0;
}

struct master_server *master_server_free(struct master_server *s)
{
    if (!s)
        return NULL;
    assert(s->running == 0);
    for (uint32_t i = 0; i < s->count; i++)
        master_net_fini(&s->nets[i]);
    free(s->nets);
    master_lock_waits_fini(&s->lock_waits);
    master_peers_fini(&s->peers);
    free(s);
    return NULL;
}

static int listen_on_loop(void *arg)
{
    struct master_server *s = arg;
    const struct master_options *o = s->o.options;
    char address[320];
    struct rpc_server *first = s->nets[0].rpc;
    int r = rpc_server_listen(first, address_join(o->listen, o->port, address), 0, 0);
    if (r < 0)
        return log_error(r, "listen on %s", address);
    if (!s->o.socket)
        return 0;
    snprintf(address, sizeof(address), "unix:%s", s->o.socket);
    r = rpc_server_listen(first, address, 0, 0666); /* anybody may connect, because each request's caller is checked */
    return r < 0 ? log_error(r, "listen on %s", address) : 0;
}

int master_server_start(struct master_server *s)
{
    int r = 0;
    for (; r == 0 && s->running < s->count; s->running += r == 0)
        r = loop_start(s->nets[s->running].loop);
    if (r == 0)
        r = loop_call(s->nets[0].loop, listen_on_loop, s);
    if (r < 0) {
        master_server_stop(s, 0);
        master_server_end(s);
    }
    return r;
}

static void net_stopped(void *arg)
{
    struct master_server *s = arg;
    s->stopping--;
}

struct stop_call {
    struct master_server *s;
    struct master_net *n;
    uint32_t grace_ms;
};

static int stop_on_loop(void *arg)
{
    struct stop_call *c = arg;
    c->n->stopped = true;
    master_net_respond_to_leader_waiters(c->n, UINT64_MAX);
    rpc_server_stop(c->n->rpc, c->grace_ms, net_stopped, c->s);
    return 0;
}

void master_server_stop(struct master_server *s, uint32_t grace_ms)
{
    s->stopping = s->running;
    for (uint32_t i = 0; i < s->running; i++)
        loop_call(s->nets[i].loop, stop_on_loop, &(struct stop_call){s, &s->nets[i], grace_ms});
}

void master_server_end(struct master_server *s)
{
    while (s->stopping)
        usleep(1000);
    for (uint32_t i = 0; i < s->running; i++)
        loop_stop(s->nets[i].loop);
    for (uint32_t i = 0; i < s->running; i++)
        loop_join(s->nets[i].loop);
    s->running = 0;
}

uint16_t master_server_port(const struct master_server *s)
{
    return rpc_server_port(s->nets[0].rpc);
}

static uint32_t connections(const struct master_server *s)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < s->count; i++)
        n += rpc_server_connections(s->nets[i].rpc);
    return n;
}

static uint32_t in_flight(const struct master_server *s)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < s->count; i++)
        n += rpc_server_in_flight(s->nets[i].rpc);
    return n;
}

void master_server_gauges(struct master_server *s, struct master_gauges *g)
{
    g->connections = connections(s);
    g->requests_in_flight = in_flight(s);
}
