/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the map of workers, and finds the workers of a file's blocks: see rpc/cluster_map.h. */
#include "client/rpc/cluster_map.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "wire/written_copy.h"
#include "client/rpc/client_questions.h"
#include "client/rpc/client_thread.h"

#define SETTLE_MS 15000 /* more than the default of master.worker_down_ms */
#define AGAIN_MS  50

int cluster_map_get(struct curvine *cv, struct cluster_map *ret)
{
    struct cluster_map m = {};
    struct msg_workers request = {};
    int r = client_query(cv, MSG_workers, msg_workers_desc(), &request, 0, &m.body);
    if (r == 0)
        r = msg_workers_response_decode(m.body.p, m.body.n, &m.response);
    if (r == 0) {
        m.members = calloc(m.response.workers.count + 1, sizeof(*m.members));
        m.workers = calloc(m.response.workers.count + 1, sizeof(*m.workers));
        r = m.members && m.workers ? 0 : -ENOMEM;
    }
    if (r < 0) {
        cluster_map_fini(&m);
        return r;
    }
    rec_for_each (worker, w, &m.response.workers) {
        m.members[m.count] = (struct place_member){.worker = w.worker, .weight = w.weight, .in = w.in, .up = w.up};
        m.workers[m.count++] = w;
    }
    *ret = m;
    return 0;
}

void cluster_map_fini(struct cluster_map *m)
{
    buf_fini(&m->body);
    free(m->members);
    free(m->workers);
    memset(m, 0, sizeof(*m));
}

unsigned cluster_awaited(const struct cluster_map *m)
{
    unsigned n = 0;
    for (unsigned i = 0; i < m->count; i++)
        n += m->workers[i].awaited;
    return n;
}

int cluster_map_settle(struct curvine *cv, struct cluster_map *m)
{
    int r = 0;
    for (uint64_t end_ms = clock_ms() + SETTLE_MS; r == 0 && cluster_awaited(m) && clock_ms() < end_ms;) {
        if (client_thread.give_up && *client_thread.give_up)
            return -CV_CANCELLED;
        usleep(AGAIN_MS * 1000);
        cluster_map_fini(m);
        r = cluster_map_get(cv, m);
    }
    return r;
}

bool cluster_any_up(const struct cluster_map *m, uint64_t except)
{
    for (unsigned i = 0; i < m->count; i++)
        if (m->workers[i].up && m->workers[i].worker != except)
            return true;
    return false;
}

/* Returns how many bytes of [0, total) lie in the block with this index. */
static uint32_t bytes_in_block(uint64_t total, uint32_t index, uint32_t block_bytes)
{
    uint64_t start = (uint64_t)index * block_bytes;
    return total <= start ? 0 : (uint32_t)min(total - start, (uint64_t)block_bytes);
}

struct blocks {
    const struct cluster_map *map;
    int (*each)(const struct block_place *b, void *arg);
    void *arg;
    uint64_t inode;
    struct rec_attr attr;
    struct rec_layout layout;
    uint32_t block_bytes;
};

bool cluster_has_replica(const struct block_place *b, uint64_t worker)
{
    for (uint32_t at = 0; at + 8 <= b->replicas.n; at += 8)
        if (get_le64(b->replicas.p + at) == worker)
            return true;
    return false;
}

/* Returns the first replica that is up, or else the first. */
static uint64_t best_replica(const struct cluster_map *m, struct text replicas)
{
    for (uint32_t at = 0; at + 8 <= replicas.n; at += 8)
        for (unsigned w = 0; w < m->count; w++)
            if (m->workers[w].up && m->workers[w].worker == get_le64(replicas.p + at))
                return m->workers[w].worker;
    return get_le64(replicas.p);
}

static struct block_place place_of(const struct blocks *b, uint32_t index, const struct rec_extent *e)
{
    struct block_place p = {
        .block =
            {
                .inode = b->inode,
                .index = index,
                .version = e ? e->version : b->layout.base_version,
                .epoch = e ? e->epoch : 0,
                .valid_length = e ? e->valid_length : 0,
                .base_version = b->layout.base_version,
                .base_length = bytes_in_block(b->layout.base_bytes, index, b->block_bytes),
                .block_bytes = b->block_bytes,
                .file_bytes = b->attr.size,
                .attachment = b->layout.attachment,
                .min_epoch = e ? e->min_epoch : 0,
                .unsettled = e ? e->unsettled : 0,
            },
        .replicas = e ? e->replicas : TEXT(""),
        .written = e != NULL,
        .copy_version = e ? written_copy_version(&b->layout, e) : 0,
    };
    if (e && e->replicas.n >= 8)
        p.worker = best_replica(b->map, e->replicas);
    else if (!e && place_order(b->map->members, b->map->count, b->inode, index, 1, &p.worker) == 0)
        p.worker = 0;
    return p;
}

/* Calls each() for the blocks in [from, to) whose content is in the store. They have no row at the master. */
static int base_blocks(const struct blocks *b, uint32_t from, uint32_t to)
{
    int r = 0;
    for (uint32_t i = from; r == 0 && i < to && bytes_in_block(b->layout.base_bytes, i, b->block_bytes); i++) {
        struct block_place p = place_of(b, i, NULL);
        r = b->each(&p, b->arg);
    }
    return r;
}

int cluster_layout_blocks(const struct cluster_map *m, const struct rec_attr *attr, const struct rec_layout *layout,
                          int (*each)(const struct block_place *b, void *arg), void *arg)
{
    if (layout->inline_data.n)
        return 0;
    if (layout->block_shift < 12 || layout->block_shift > 31)
        return attr->size ? -CV_BAD_MESSAGE : 0;
    const struct blocks b = {m, each, arg, attr->inode, *attr, *layout, 1u << layout->block_shift};
    uint32_t next = layout->first_block;
    rec_for_each (extent, e, &layout->extents) {
        const struct block_place p = place_of(&b, e.block, &e);
        const int r = base_blocks(&b, next, e.block) ?: each(&p, arg);
        if (r < 0)
            return r;
        next = e.block + 1;
    }
    if (layout->next_block && layout->next_block < next)
        return -CV_BAD_MESSAGE;
    return base_blocks(&b, next, layout->next_block ?: UINT32_MAX);
}

int cluster_each_block(struct curvine *cv, const struct cluster_map *m, uint64_t inode,
                       int (*each)(const struct block_place *b, void *arg), void *arg)
{
    for (uint32_t next = 0;;) {
        struct buf body cleanup(buf_fini) = {};
        struct msg_layout request = {.head = client_thread_head(), .inode = inode, .first_block = next};
        struct msg_layout_response response;
        int r = client_query(cv, MSG_layout, msg_layout_desc(), &request, 0, &body);
        if (r < 0 || (r = msg_layout_response_decode(body.p, body.n, &response)) < 0)
            return r;
        r = cluster_layout_blocks(m, &response.attr, &response.layout, each, arg);
        next = response.layout.next_block;
        if (r < 0 || !next)
            return r;
    }
}

/* One worker's part of a query of how much is cached. */
struct presence_query {
    struct msg_presence request;
    uint8_t inodes[PRESENCE_MAX * 8];
    uint16_t numbers[PRESENCE_MAX]; /* the index of each inode in the caller's array */
};

static int add_presence(const struct client_question *q, const uint64_t *inodes, struct held *sums)
{
    const struct presence_query *query = container_of(q->record, struct presence_query, request);
    struct msg_presence_response response;
    const int r = q->result ?: msg_presence_response_decode(q->response.p, q->response.n, &response);
    if (r < 0)
        return r;
    unsigned k = 0;
    rec_for_each (presence, p, &response.inodes) {
        if (k == query->request.inodes.n / 8 || p.inode != inodes[query->numbers[k]])
            return -CV_BAD_MESSAGE;
        struct held *sum = &sums[query->numbers[k++]];
        sum->cached += p.cached_bytes;
        sum->most = max(sum->most, p.cached_bytes);
        sum->dirty += p.dirty_bytes;
        sum->blocks += p.blocks;
    }
    return 0;
}

int cluster_held_at(struct curvine *cv, const struct cluster_map *m, const uint64_t *inodes, const uint64_t *workers,
                    unsigned n, struct held *sums)
{
    assert(n <= PRESENCE_MAX);
    struct presence_query *queries cleanup(freep) = malloc((m->count + 1) * sizeof(*queries));
    struct client_question *questions cleanup(freep) = calloc(m->count + 1, sizeof(*questions));
    if (!queries || !questions)
        return -ENOMEM;
    memset(sums, 0, n * sizeof(*sums));
    unsigned count = 0;
    for (const struct rec_worker *w = m->workers; w < m->workers + m->count; w++) {
        struct presence_query *q = &queries[count];
        uint32_t k = 0;
        for (unsigned i = 0; w->up && i < n; i++)
            if (!workers || workers[i] == w->worker) {
                put_le64(q->inodes + 8 * k, inodes[i]);
                q->numbers[k++] = (uint16_t)i;
            }
        q->request = (struct msg_presence){.inodes = {(char *)q->inodes, k * 8}};
        if (k)
            questions[count++] = (struct client_question){w->worker, &q->request};
    }
    int r = count ? client_query_workers(cv, MSG_presence, questions, count, 0) : 0;
    for (unsigned i = 0; i < count; i++) {
        r = r ?: add_presence(&questions[i], inodes, sums);
        buf_fini(&questions[i].response);
    }
    return r;
}

int cluster_held(struct curvine *cv, const struct cluster_map *m, const uint64_t *inodes, unsigned n, struct held *sums)
{
    return cluster_held_at(cv, m, inodes, NULL, n, sums);
}
