/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that takes batches of block repairs from the leader, runs them, and reports their results. */
#include "worker/repair/worker_repair.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/error_text.h"
#include "base/os/host.h"
#include "base/log.h"
#include "base/thread_pool.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"
#include "wire/replica.h"
#include "worker/job/job_session.h"
#include "worker/repair/copy_block.h"
#include "worker/repair/copy_here.h"

#define THREADS              64u /* the most threads that copy the blocks of one batch */
#define SYNC_THREADS         8u
#define WRITE_LEASE_WAIT_NS  (3 * NS_PER_S) /* how long to wait for the writers of an open file to yield */
#define WRITE_LEASE_RETRY_NS (20 * NS_PER_MS)
#define LINGER_NS            (5 * NS_PER_S) /* the session stays open so long without work */
/* The pause before the leader is asked again after it had no repairs, since it may still be searching for more. */
#define FOLLOW_NS (50 * NS_PER_MS)
#define FOLLOWS   4

struct worker_repair {
    struct copy_thread thread;
    struct worker_core *core;
    struct buf masters;
    struct curvine *cv;
    struct buf failures; /* failed repairs (repair_failure), which the next repair_take reports */
    uint32_t failure_count;
};

struct batch {
    struct worker_repair *repair;
    struct rec_copy_plan plans[REPLICA_BATCH_MAX];
    struct copy_outcome outcomes[REPLICA_BATCH_MAX];
    struct copy *copies[REPLICA_BATCH_MAX];
    struct copy_peers peers;
    uint32_t count;
    _Atomic uint32_t next;
    _Atomic uint64_t gone; /* a worker that could not be reached: the other blocks do not wait for it again */
};

/* ---- copying ---------------------------------------------------------------------------------------------------- */

static int call_worker(void *arg, uint64_t worker, uint16_t type, const void *message, const void *data, uint32_t n,
                       struct buf *response)
{
    struct batch *b = arg;
    if (b->repair->thread.base.stopping || worker == b->gone)
        return worker == b->gone ? -CV_UNREACHABLE : -CV_STOPPING;
    if (worker == b->repair->core->worker && copy_here(b->repair->core, type, message, data, n, response))
        return 0;
    int r = client_query_worker(b->repair->cv, worker, type, message_desc(type), message, data, n, 0, response);
    if (r == -CV_UNREACHABLE || r == -CV_CLOSED)
        b->gone = worker;
    return r;
}

static void *write_some(void *arg)
{
    struct batch *b = arg;
    client_thread.give_up = &b->repair->thread.base.stopping;
    for (uint32_t i; (i = b->next++) < b->count;)
        b->copies[i] = copy_block_write(&b->peers, &b->plans[i], &b->outcomes[i]);
    return NULL;
}

static void *sync_some(void *arg)
{
    struct batch *b = arg;
    client_thread.give_up = &b->repair->thread.base.stopping;
    for (uint32_t i; (i = b->next++) < b->count;)
        copy_block_sync(b->copies[i]);
    return NULL;
}

static void run_threads(struct batch *b, void *(*run)(void *), uint32_t threads)
{
    assert(threads <= THREADS && b->count <= REPLICA_BATCH_MAX);
    b->next = 0;
    thread_run_parallel("repair", min(b->count, threads), run, b);
}

/* Copy all blocks of the batch, then sync them. Small files share a bundle, so the first sync serves them all. */
static void copy_all(struct batch *b)
{
    b->peers = (struct copy_peers){call_worker, b};
    run_threads(b, write_some, THREADS);
    run_threads(b, sync_some, SYNC_THREADS);
}

/* ---- one batch -------------------------------------------------------------------------------------------------- */

static void note_failure(struct worker_repair *r, const struct rec_block *block, const struct copy_outcome *o)
{
    char why[sizeof("worker 0123456789abcdef: ") + ERROR_TEXT_SIZE];
    snprintf(why, sizeof(why), "worker %016" PRIx64 ": %s", o->worker, cv_error_text(o->error));
    const struct rec_repair_failure f = {block->inode, block->index, (uint32_t)-o->error, text_of(why), o->lost};
    if (!r->failure_count && o->error != -CV_STALE_EPOCH && !r->thread.base.stopping)
        log_warn(0, "cannot repair block %" PRIu32 " of inode %" PRIu64 ", retrying later: %s", block->index,
                 block->inode, why);
    r->failure_count += rec_repair_failure_append(&r->failures, &f) == 0;
    r->core->repair_failures++;
}

static int begin(struct batch *b, const struct wire_list *blocks, struct buf *response)
{
    struct copy_thread *t = &b->repair->thread;
    struct msg_copy_begin_response a;
    uint64_t until_ns = clock_ns() + WRITE_LEASE_WAIT_NS;
    do {
        int r = copy_thread_call(t, MSG_copy_begin, &(struct msg_copy_begin){*blocks}, response);
        if (r < 0 || (r = msg_copy_begin_response_decode(response->p, response->n, &a)) < 0)
            return r;
    } while (!a.plans.count && a.waiting && clock_ns() < until_ns &&
             thread_sleep(&t->base, clock_ns() + WRITE_LEASE_RETRY_NS));
    rec_for_each (copy_plan, plan, &a.plans)
        if (b->count < REPLICA_BATCH_MAX)
            b->plans[b->count++] = plan;
    return 0;
}

/* Returns 1 if the leader still has the block under the epoch of the repair's plan, else 0. */
static int is_current(struct worker_repair *r, const struct rec_block *block)
{
    struct buf response cleanup(buf_fini) = {};
    struct msg_layout_response a;
    const struct msg_layout m = {.inode = block->inode, .first_block = block->index, .count = 1};
    int e = copy_thread_call(&r->thread, MSG_layout, &m, &response);
    if (e < 0 || (e = msg_layout_response_decode(response.p, response.n, &a)) < 0)
        return e == -ESTALE ? 0 : e;
    rec_for_each (extent, row, &a.layout.extents)
        if (row.block == block->index && row.epoch == block->epoch)
            return 1;
    return 0;
}

/* Check with the leader that a block is really lost. A worker cannot distinguish a lost block from one that was
 * removed, truncated, uploaded or written since the plan. The leader's record of the block changes before any worker
 * acts on those, so damage counts only if that record is unchanged. Call this before copy_end, which changes it too. */
static void confirm_damage(struct batch *b)
{
    int current = 0;
    for (uint32_t i = 0; i < b->count; i++) {
        struct copy_outcome *o = &b->outcomes[i];
        if (o->error != -CV_DATA_DAMAGED && o->error != -ENODATA)
            continue;
        if (current >= 0) /* wait for a silent leader only once */
            current = is_current(b->repair, &b->plans[i].block);
        if (current <= 0) {
            o->error = current ?: -CV_STALE_EPOCH;
            o->lost = false;
        }
    }
}

/* Send copy_end, also for the copies that failed: the writers of an open file wait for it. */
static int end(struct batch *b)
{
    struct worker_repair *r = b->repair;
    struct buf results cleanup(buf_fini) = {}, response cleanup(buf_fini) = {};
    struct msg_copy_end_response a;
    uint32_t count = 0;
    for (uint32_t i = 0; i < b->count; i++) {
        const struct rec_block *block = &b->plans[i].block;
        const struct copy_outcome *o = &b->outcomes[i];
        assert(!o->lost || (o->error && !o->equal_bytes));
        const struct rec_copy_result result = {
            block->inode, block->index, block->version, b->plans[i].replicas, {(const char *)o->equal, o->equal_bytes}};
        count += rec_copy_result_append(&results, &result) == 0;
        r->core->repair_bytes += o->copied_bytes;
        if (o->error)
            note_failure(r, block, o);
    }
    int e =
        copy_thread_call(&r->thread, MSG_copy_end, &(struct msg_copy_end){wire_list_of(&results, count)}, &response);
    if (e == 0 && (e = msg_copy_end_response_decode(response.p, response.n, &a)) == 0)
        r->core->repaired_blocks += a.done;
    return e;
}

static uint64_t rate(void *arg)
{
    const struct worker_repair *r = arg;
    const uint64_t set = r->core->options->repair_rate;
    return set == OPTION_AUTO ? host_repair_rate(host_defaults()->host, worker_volumes_size(r->core->volumes)) : set;
}

/* Run one batch of repairs. The thread rests for the rate limit only after the batch, since writers may be waiting. */
static int run_batch(struct worker_repair *r, const struct wire_list *blocks)
{
    struct buf plans cleanup(buf_fini) = {};
    struct batch *b cleanup(freep) = calloc(1, sizeof(*b));
    uint64_t began_ns = clock_ns(), bytes = 0;
    int e = !b ? -ENOMEM : r->cv ? 0 : job_session_open((char *)r->masters.p, &r->cv);
    if (e < 0)
        return e;
    b->repair = r;
    e = begin(b, blocks, &plans);
    if (e < 0 || !b->count)
        return e;
    copy_all(b);
    confirm_damage(b);
    e = end(b);
    for (uint32_t i = 0; i < b->count; i++)
        bytes += b->plans[i].block.valid_length;
    copy_thread_pace(&r->thread, began_ns, bytes, rate, r);
    return e;
}

/* ---- the thread ------------------------------------------------------------------------------------------------- */

/* Get a batch of repairs from the leader, and run it. Returns its number of blocks. */
static int take_and_run(struct worker_repair *r)
{
    struct buf response cleanup(buf_fini) = {};
    struct msg_repair_take_response a;
    const struct msg_repair_take m = {r->core->worker, wire_list_of(&r->failures, r->failure_count)};
    int e = copy_thread_call(&r->thread, MSG_repair_take, &m, &response);
    r->failures.n = r->failure_count = 0;
    if (e == 0)
        e = msg_repair_take_response_decode(response.p, response.n, &a);
    if (e == 0 && a.blocks.count)
        e = run_batch(r, &a.blocks);
    return e < 0 ? e : (int)a.blocks.count;
}

static void *run(void *arg)
{
    struct worker_repair *r = arg;
    struct copy_thread *t = &r->thread;
    uint64_t worked_ns = 0;
    client_thread.give_up = &t->base.stopping;
    while (thread_rest(&t->base, r->cv ? worked_ns + LINGER_NS : UINT64_MAX)) {
        int n = 0;
        for (int idle = 0; n >= 0 && idle < FOLLOWS && thread_sleep(&t->base, idle ? clock_ns() + FOLLOW_NS : 0);) {
            n = take_and_run(r);
            idle = n > 0 ? 0 : idle + 1;
            worked_ns = n ? clock_ns() : worked_ns;
        }
        if (n < 0 && !t->base.stopping)
            log_warn(n, "repair blocks, retrying later");
        if (r->cv && clock_ns() >= worked_ns + LINGER_NS)
            curvine_close(take(r->cv));
    }
    curvine_close(take(r->cv));
    return NULL;
}

int worker_repair_new(struct loop *background, struct worker_master *master, struct worker_core *core,
                      const struct cluster_options *cluster, struct worker_repair **ret)
{
    struct worker_repair *r = calloc(1, sizeof(*r));
    if (!r)
        return -ENOMEM;
    r->thread = (struct copy_thread){.loop = background, .master = master};
    r->core = core;
    int e = job_session_masters(cluster, &r->masters);
    if (e < 0)
        r = worker_repair_free(r);
    *ret = r;
    return e;
}

int worker_repair_start(struct worker_repair *r)
{
    return thread_start(&r->thread.base, "repair", run, r);
}

struct copy_thread *worker_repair_thread(struct worker_repair *r)
{
    return &r->thread;
}

struct worker_repair *worker_repair_free(struct worker_repair *r)
{
    if (!r)
        return NULL;
    buf_fini(&r->masters);
    buf_fini(&r->failures);
    free(r);
    return NULL;
}
