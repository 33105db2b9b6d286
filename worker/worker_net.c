/* SPDX-License-Identifier: Apache-2.0 */
/* Receives the requests of one network loop, authorizes them, and dispatches them to their handlers. */
#include "worker/worker_net.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "rpc/rpc_probe.h"
#include "worker/repair/copy_sums.h"
#include "worker/job/worker_tasks.h"
#include "worker/request/worker_auth_cache.h"

#define FILE_THREADS 8

static void serve(struct rpc_request *rpc, void *user)
{
    struct worker_net *n = user;
    enum worker_op op = worker_op_of(rpc->header.type);
    const struct worker_peer *peer = rpc_peer_user(rpc->peer);
    if (rpc->header.type == MSG_net_probe)
        return rpc_probe_serve(n->loop, rpc);
    if (op == WORKER_OP_COUNT)
        return rpc_respond(rpc, -CV_UNKNOWN_MESSAGE, 0, NULL, NULL);
    struct worker_request *q = worker_request_new(n);
    if (!q)
        return rpc_respond(rpc, -ENOMEM, 0, NULL, NULL);
    q->rpc = rpc;
    q->op = op;
    q->session = peer->session;
    memcpy(q->program, peer->program, sizeof(q->program));
    q->confined = !worker_auth_cache_allows_all(peer->auth_cache);
    q->subtree = worker_auth_cache_subtree(peer->auth_cache);
    switch (op) {
    case WORKER_OP_block_read: return worker_read_begin(q);
    case WORKER_OP_block_open: return worker_open_begin(q);
    case WORKER_OP_block_open_whole: return worker_whole_begin(q);
    case WORKER_OP_block_release: return worker_release_begin(q);
    case WORKER_OP_block_fill: return worker_fill_begin(q);
    case WORKER_OP_block_write: return worker_write_begin(q);
    case WORKER_OP_block_sync: return worker_sync_begin(q);
    case WORKER_OP_block_memory: return worker_memory_begin(q);
    case WORKER_OP_block_space: return worker_space_begin(q);
    case WORKER_OP_block_holes: return worker_holes_begin(q);
    case WORKER_OP_block_sums: return worker_sums_begin(q);
    case WORKER_OP_block_lineage: return worker_lineage_begin(q);
    case WORKER_OP_block_keep: return worker_keep_begin(q);
    case WORKER_OP_block_feed: return worker_feed_begin(q);
    case WORKER_OP_blocks_saved: return worker_saved_begin(q);
    case WORKER_OP_block_inspect: return worker_inspect_begin(q);
    case WORKER_OP_store_check: return worker_store_check_begin(q);
    case WORKER_OP_block_history: return worker_history_begin(q);
    case WORKER_OP_held_inodes: return worker_held_begin(q);
    case WORKER_OP_block_verify: return worker_verify_begin(q);
    case WORKER_OP_cache_look: return worker_cache_look_begin(q);
    case WORKER_OP_unpin: return worker_unpin_begin(q);
    case WORKER_OP_job_wake: return worker_job_wake_begin(q);
    case WORKER_OP_copy_task: return worker_copy_task_begin(q);
    case WORKER_OP_copy_stop: return worker_copy_stop_begin(q);
    case WORKER_OP_volume_list: return worker_volume_list_begin(q);
    case WORKER_OP_presence: return worker_presence_begin(q);
    case WORKER_OP_block_list: return worker_list_begin(q);
    case WORKER_OP_free: return worker_free_begin(q);
    case WORKER_OP_COUNT: break;
    }
}

static void on_request(struct rpc_request *rpc, void *user)
{
    const struct worker_peer *peer = rpc_peer_user(rpc->peer);
    if (peer->auth_cache)
        worker_auth_cache_request(peer->auth_cache, rpc);
    else
        serve(rpc, user);
}

static int on_hello(struct rpc_peer *peer, const struct msg_hello *hello, struct msg_hello_response *response,
                    void *user)
{
    struct worker_net *n = user;
    const struct worker_auth_cache_options o = {n->loop, n->core->background,           n->core->master, serve,
                                                n,       n->core->options->rights_bytes};
    struct worker_peer *p = calloc(1, sizeof(*p));
    if (!p || worker_auth_cache_new(&o, peer, hello, &p->auth_cache) < 0) {
        free(p);
        return -ENOMEM;
    }
    p->session = hello->session;
    snprintf(p->client, sizeof(p->client), "pid %u on " TEXT_FMT, hello->pid, TEXT_ARG(hello->host));
    snprintf(p->program, sizeof(p->program), TEXT_FMT, TEXT_ARG(hello->program));
    rpc_peer_set_user(peer, p);
    return 0;
}

/* Free the state of a closed connection. The peer's running requests keep their own references to the shared memory. */
static void on_gone(struct rpc_peer *peer, void *user)
{
    struct worker_peer *p = rpc_peer_user(peer);
    worker_memory_unref(p->memory);
    worker_auth_cache_end(p->auth_cache);
    free(p);
    rpc_peer_set_user(peer, NULL);
}

int worker_net_init(struct worker_net *n, uint32_t number, struct worker_core *core, enum loop_backend backend)
{
    *n = (struct worker_net){.core = core};
    list_init(&n->spare);
    snprintf(n->name, sizeof(n->name), "net%u", number);
    struct loop_options lo = {.name = n->name, .backend = backend, .file_threads = FILE_THREADS};
    int r = loop_new(&lo, &n->loop);
    if (r < 0)
        return r;
    if (core->metrics) {
        r = metrics_block_new(core->metrics, &worker_metric_set, &n->metrics);
        if (r == 0)
            r = metrics_block_new(core->metrics, &rpc_metric_set, &n->rpc_metrics);
        if (r < 0)
            return r;
    }
    struct rpc_server_options so = {
        .self = {.role = RPC_WORKER, .node = core->worker, .program = "cv-worker " CV_VERSION},
        .connections_dynamic = &core->options->connections_max,
        .in_flight_max = (uint32_t)bound(worker_in_flight),
        .limits = {.send_high = 2 * FRAME_DATA_MAX, .send_max = 64 * FRAME_DATA_MAX, .metrics = n->rpc_metrics},
        .rdma = core->rdma,
        .admit = worker_auth_cache_admit,
        .request = on_request,
        .hello = on_hello,
        .gone = on_gone,
        .user = n,
    };
    memcpy(so.self.cluster, core->cluster.b, UUID_SIZE);
    return rpc_server_new(n->loop, &so, &n->rpc);
}

void worker_net_fini(struct worker_net *n)
{
    for (struct list *e; (e = list_pop_front(&n->spare));)
        free(list_entry(e, struct worker_request, link));
    rpc_server_free(n->rpc);
    if (n->metrics)
        metrics_block_free(n->core->metrics, &worker_metric_set, n->metrics);
    if (n->rpc_metrics)
        metrics_block_free(n->core->metrics, &rpc_metric_set, n->rpc_metrics);
    loop_free(n->loop);
    buf_fini(&n->out);
}
