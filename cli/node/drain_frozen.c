/* SPDX-License-Identifier: Apache-2.0 */
/* Moves frozen files off a draining worker, where its cache may have their only copy (drain.h). The new owner of each
 * block copies it from that worker. */
#include "base/error.h"
#include "base/thread_pool.h"
#include "cli/node/drain.h"
#include "cli/progress/interrupt.h"
#include "cli/progress/progress.h"
#include "cli/rpc/frozen_copies.h"
#include "client/rpc/client_query.h"
#include "wire/data_flags.h"

#define MOVE_THREADS 16
#define BLOCK_MS     300000
#define CHUNK        (1u << 20)

struct moving {
    struct frozen_search search;
    struct cli *cli;
    uint64_t worker;
    bool dry_run, shows_progress;
    struct progress progress;
    _Atomic uint64_t files_left, bytes_left, bytes;
};

struct move {
    struct thread_task task;
    struct moving *all;
    const struct frozen_copy *file;
};

static bool is_draining(struct frozen_search *s, uint64_t worker)
{
    return worker == container_of(s, struct moving, search)->worker;
}

static int fill(const struct move *m, const struct block_place *b, uint32_t first, uint32_t count)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_block_fill request = {b->block, first, count, BLOCK_LOAD | (m->file->is_pinned ? BLOCK_PIN : 0)};
    return client_query_worker(m->all->search.cv, b->worker, MSG_block_fill, msg_block_fill_desc(), &request, NULL, 0,
                               BLOCK_MS, &body);
}

/* Has the block's new owner copy the chunks that the draining worker has. That worker may have only some of them, and
 * the rest may be lost already. */
static int move_block(const struct block_place *b, void *arg)
{
    const struct move *m = arg;
    const uint32_t chunks = (b->block.base_length + CHUNK - 1) / CHUNK;
    const struct msg_block_verify request = {.block = b->block, .count = chunks};
    struct buf body cleanup(buf_fini) = {};
    struct msg_block_verify_response a;
    if (interrupted() || !b->worker || b->worker == m->all->worker)
        return interrupted() ? -CV_CANCELLED : -CV_NO_WORKER;
    int r = client_query_worker(m->all->search.cv, m->all->worker, MSG_block_verify, msg_block_verify_desc(), &request,
                                NULL, 0, 0, &body);
    r = r ?: msg_block_verify_response_decode(body.p, body.n, &a);
    for (uint32_t first = 0, end; r == 0 && first < chunks; first = end + 1) {
        for (end = first; end < chunks && !(a.missing >> end & 1);)
            end++;
        r = end > first ? fill(m, b, first, end - first) : 0;
    }
    return r;
}

static void move_file(struct thread_task *task)
{
    struct move *m = container_of(task, struct move, task);
    struct moving *all = m->all;
    const int r = cluster_each_block(all->search.cv, all->search.map, m->file->inode, move_block, m);
    all->files_left += r < 0;
    all->bytes_left += r < 0 ? m->file->bytes : 0;
    if (r == 0)
        progress_add(&all->progress, 1, m->file->bytes);
    else if (r != -CV_CANCELLED)
        progress_fail(&all->progress, r, m->file->path, NULL);
}

static int move_files(struct frozen_search *s, const struct frozen_copy *files, unsigned count)
{
    struct moving *all = container_of(s, struct moving, search);
    struct move *moves cleanup(freep) = calloc(count, sizeof(*moves));
    struct thread_pool pool;
    const int r = moves ? thread_pool_init(&pool, "drain", MOVE_THREADS, 0) : -ENOMEM;
    if (r < 0)
        return r;
    for (unsigned i = 0; i < count; i++) {
        if (!files[i].is_pinned && (files[i].is_elsewhere || !frozen_copy_is_sole(s, &files[i])))
            continue;
        all->bytes += files[i].bytes;
        if (all->dry_run)
            continue;
        if (!all->shows_progress)
            progress_start(&all->progress, all->cli, "move frozen files", stderr);
        all->shows_progress = true;
        progress_expect(&all->progress, 1, files[i].bytes);
        moves[i] = (struct move){.all = all, .file = &files[i]};
        thread_pool_post(&pool, &moves[i].task, move_file);
    }
    thread_pool_fini(&pool);
    return 0;
}

int drain_frozen(struct cli *cli, struct curvine *cv, uint64_t worker, bool dry_run, struct drain_frozen *ret)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    struct moving m = {{cv, &map, NULL, is_draining, move_files}, cli, worker, dry_run};
    int r = cluster_map_get(cv, &map);
    for (unsigned w = 0; r == 0 && w < map.count; w++) /* compute the owners that blocks will have after the drain */
        map.members[w].in &= frozen_is_safe_on(&map.workers[w]);
    r = r ?: frozen_search_run(&m.search);
    if (m.shows_progress) {
        progress_counted(&m.progress);
        progress_end(&m.progress);
    }
    *ret = (struct drain_frozen){m.search.sets, m.bytes, m.files_left, m.bytes_left};
    return r;
}
