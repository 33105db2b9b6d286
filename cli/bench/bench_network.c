/* SPDX-License-Identifier: Apache-2.0 */
/* The benchmark's target for the network to the workers. Each thread reads blocks on a separate connection, without
 * read-ahead, checksums or copies. */
#include "base/clock.h"
#include "base/error.h"
#include "cli/bench/bench_layers.h"
#include "cli/rpc/query_client.h"
#include "client/rpc/cluster_map.h"

struct placed_block {
    struct rec_block block;
    char address[256];
};

static int query_node(const struct bench_network *n, struct query_client *query_client, const struct placed_block *at,
                      uint16_t type, const void *message, struct buf *ret)
{
    struct question q = {at->address, type, message_desc(type), message, clock_ns() + n->timeout_ms * NS_PER_MS};
    question_start(query_client, &q);
    question_wait(&q);
    *ret = q.body;
    return q.result;
}

static int network_open(struct bench_target *t, const char *name, int flags, union bench_file *ret)
{
    struct query_client *query_client = NULL;
    int r = query_client_new(&query_client);
    ret->p = query_client;
    return r;
}

static int network_close(struct bench_target *t, union bench_file f)
{
    query_client_free(f.p);
    return 0;
}

static int64_t network_read(struct bench_target *t, union bench_file f, void *p, size_t bytes, uint64_t offset)
{
    const struct bench_network *n = container_of(t, struct bench_network, target);
    const struct placed_block *blocks = (const struct placed_block *)n->blocks.p;
    uint32_t block_bytes = blocks->block.block_bytes, within = (uint32_t)(offset % block_bytes);
    struct buf body cleanup(buf_fini) = {};
    struct msg_block_read_response a;
    if (offset / block_bytes >= n->blocks.n / sizeof(*blocks))
        return 0;
    const struct placed_block *at = &blocks[offset / block_bytes];
    const struct msg_block_read m = {at->block, within, min((uint32_t)bytes, block_bytes - within)};
    int r = query_node(n, f.p, at, MSG_block_read, &m, &body);
    return r < 0 || (r = msg_block_read_response_decode(body.p, body.n, &a)) < 0 ? r : (int64_t)a.length;
}

static int network_ping(struct bench_target *t, const char *name)
{
    const struct bench_network *n = container_of(t, struct bench_network, target);
    struct buf body cleanup(buf_fini) = {};
    return query_node(n, n->query_client, (const struct placed_block *)n->blocks.p, MSG_ping, &(struct msg_ping){},
                      &body);
}

struct finding {
    struct cluster_map map;
    struct buf *blocks;
};

static int note_block(const struct block_place *b, void *arg)
{
    struct finding *f = arg;
    struct placed_block at = {b->block};
    for (unsigned i = 0; i < f->map.count; i++)
        if (f->map.workers[i].worker == b->worker)
            snprintf(at.address, sizeof(at.address), TEXT_FMT, TEXT_ARG(f->map.workers[i].address));
    return at.address[0] ? buf_append(f->blocks, &at, sizeof(at)) : -CV_NO_WORKER;
}

int bench_network_init(struct bench_network *n, struct curvine *cv, uint64_t inode, uint32_t timeout_ms)
{
    struct finding f = {.blocks = &n->blocks};
    *n = (struct bench_network){{network_open, network_close, network_read, network_ping}, .timeout_ms = timeout_ms};
    int r = cluster_map_get(cv, &f.map);
    if (r == 0)
        r = cluster_each_block(cv, &f.map, inode, note_block, &f);
    cluster_map_fini(&f.map);
    if (r == 0)
        r = n->blocks.n ? query_client_new(&n->query_client) : -ENODATA;
    return r < 0 ? r : network_ping(&n->target, NULL); /* the ping opens the connection */
}

void bench_network_fini(struct bench_network *n)
{
    query_client_free(n->query_client);
    buf_fini(&n->blocks);
}
