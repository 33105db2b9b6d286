/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the steps that all of a worker's requests share: creating the request, working on a disk thread, fetching
 * missing content on the background loop, and responding.
 */
#include <assert.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/disk/disk_error.h"
#include "base/error.h"
#include "rpc/rpc_buffer.h"
#include "worker/fill/fill_prefetch.h"
#include "worker/request/worker_request.h"

#define AGAIN_MS     5 /* pause when something was busy, longer each time */
#define AGAIN_MAX_MS 50
/* The longest wait on -CV_BUSY. A write may wait for a fetch of the same chunks, which takes as long as its store
 * does. */
#define BUSY_MAX_MS 30000
#define PROGRESS_MS 5000 /* after this time, a blocked writer is told whether the fetch that blocks it advances */

/* ---- requests --------------------------------------------------------------------------------------------------- */

struct worker_request *worker_request_new(struct worker_net *n)
{
    struct list *e = list_pop_front(&n->spare);
    struct worker_request *q = e ? list_entry(e, struct worker_request, link) : malloc(sizeof(*q));
    if (!q)
        return NULL;
    n->spare_count -= e != NULL;
    *q = (struct worker_request){.net = n, .started_ns = loop_now(n->loop), .read.fd = -1, .export.fd = -1};
    q->hops.last_ns = q->started_ns;
    list_init(&q->link);
    return q;
}

static enum route_use use_of(const struct worker_request *q)
{
    if (q->op == WORKER_OP_block_write || q->op == WORKER_OP_block_space)
        return ROUTE_WRITE;
    if (q->op == WORKER_OP_block_sums && q->flags) /* the request is for the target of a repair */
        return ROUTE_COPY;
    return q->op == WORKER_OP_block_inspect || q->op == WORKER_OP_block_keep ? ROUTE_LOOKUP : ROUTE_READ;
}

int worker_request_route(struct worker_request *q, bool may_block)
{
    q->lacked_disk |= worker_volumes_await_disk(q->net->core->volumes);
    int r = q->route ? 0
                     : worker_route_take_in(q->net->core->volumes, &q->block, use_of(q), worker_request_tiers(q),
                                            may_block, &q->route);
    if (r == 0)
        q->store = worker_route_store(q->route);
    return r;
}

void worker_request_release_route(struct worker_request *q)
{
    if (q->read.block)
        return;
    q->route = worker_route_release(q->route);
    q->store = NULL;
}

bool worker_request_misses(struct worker_request *q)
{
    if (q->requested.epoch || !q->content || max(q->block.file_bytes, (uint64_t)q->content) > BLOCK_PACKED_MAX ||
        q->flags & BLOCK_NO_FILL || worker_request_route(q, false) < 0 ||
        !block_prepare_absent(q->store, q->block.inode, q->block.index))
        return false;
    q->missing = 1;
    return true;
}

static void request_drop(struct worker_request *q)
{
    struct worker_net *n = q->net;
    assert(!q->read.block);
    worker_request_release_route(q);
    rpc_buffer_free(q->buffer);
    worker_memory_unref(q->memory);
    buf_fini(&q->out);
    if (n->spare_count >= bound(worker_requests)) {
        free(q);
        return;
    }
    list_push_front(&n->spare, &q->link);
    n->spare_count++;
}

static void log_slow(const struct worker_request *q, int error, uint64_t took_ns)
{
    struct slow_subject s = {
        .inode = q->block.inode, .worker = q->net->core->worker, .queried_store = q->hops.ns[HOP_bucket] > took_ns / 4};
    memcpy(s.program, q->program, sizeof(s.program));
    slow_log(worker_op_names[q->op], error, &q->hops, &s, "inode=%llu block=%u session=%llx",
             (unsigned long long)q->block.inode, q->block.index, (unsigned long long)q->session);
}

void worker_request_done(struct worker_request *q, int error)
{
    struct worker_net *n = q->net;
    uint64_t took_ns = clock_ns() - q->started_ns;
    if (slow_is(took_ns))
        log_slow(q, error, took_ns);
    if (error == -CV_DATA_DAMAGED && q->requested.epoch) {
        const struct rec_lost_block block = {q->requested.inode, q->requested.index, q->requested.version};
        worker_lost_suspect(&n->core->lost, block);
        if (!q->lacked_disk && !worker_volumes_await_disk(n->core->volumes))
            worker_lost_report(&n->core->lost, block);
    }
    if (n->metrics) {
        histogram_add(&n->metrics->op_ns[q->op], took_ns);
        if (error < 0 && error != -CV_STORE_WORKS)
            counter_add(&n->metrics->op_errors, 1);
    }
    request_drop(q);
}

void worker_request_end(struct worker_request *q, int error, const struct wire_desc *desc, const void *record)
{
    rpc_respond(q->rpc, error, 0, error < 0 ? NULL : desc, error < 0 ? NULL : record);
    worker_request_done(q, error);
}

void worker_request_respond_out(struct worker_request *q, int r)
{
    rpc_respond_body(q->rpc, r, 0, q->out.p, r < 0 ? 0 : (uint32_t)q->out.n);
    worker_request_done(q, r);
}

bool worker_request_dead(const struct worker_request *q)
{
    return atomic_load_explicit(&q->rpc->cancelled, memory_order_relaxed) || q->rpc->deadline_ns < clock_ns();
}

/* ---- disk threads ----------------------------------------------------------------------------------------------- */

/* Returns whether the client can do without this request. A client that gets no descriptor reads by messages, which is
 * better than waiting for one. */
static bool has_fallback(const struct worker_request *q)
{
    return q->op == WORKER_OP_block_open || q->op == WORKER_OP_block_open_whole;
}

static int run_work(struct disk_task *task)
{
    struct worker_request *q = container_of(task, struct worker_request, task);
    if (worker_request_dead(q) && q->op != WORKER_OP_block_release) /* a client's last release waits for no response */
        return -CV_CANCELLED;
    int r = q->block.inode ? worker_request_route(q, true) : 0;
    if (q->route && worker_route_failed(q->route))
        r = -CV_STOPPING;
    else if (q->route && disk_task_moves(task, q->route))
        return 0;
    r = r < 0 ? r : q->work(q);
    if (r < 0 && q->route && !q->read.block &&
        worker_route_failed(q->route)) /* the volume has failed; a retry finds another */
        return -CV_BUSY;
    return disk_error_is_shortage(r) && !has_fallback(q) ? -CV_BUSY : r;
}

static void work_done(struct disk_task *task, int result);

static void submit(struct worker_request *q)
{
    q->net->core->works++;
    hops_note(&q->hops, HOP_queue, loop_now(q->net->loop));
    if (q->block.inode)
        (void)worker_request_route(q, false);
    q->task = (struct disk_task){run_work, work_done, .home = q->net->loop};
    disk_task_start(&q->task, q->net->core->volumes, q->route);
}

static void work_again(struct loop_timer *timer)
{
    submit(container_of(timer, struct worker_request, again));
}

/* Returns whether the client accepts a response that only reports progress. A write has no flags, and a client before
 * 0.6 takes that response as "retry". */
static bool is_patient(const struct worker_request *q)
{
    if (q->op == WORKER_OP_block_fill || q->op == WORKER_OP_block_read)
        return q->flags & BLOCK_PATIENT;
    return q->op == WORKER_OP_block_write || q->op == WORKER_OP_block_space;
}

static void pause_work(struct worker_request *q)
{
    uint32_t pause_ms = min(AGAIN_MS * ++q->pauses, (uint32_t)AGAIN_MAX_MS);
    loop_timer_init(&q->again, work_again);
    loop_timer_start(q->net->loop, &q->again, loop_now(q->net->loop) + pause_ms * NS_PER_MS);
}

static void on_progress(struct fill_wait *w)
{
    struct worker_request *q = container_of(w, struct worker_request, wait);
    w->result == -CV_STORE_WORKS ? q->back(q, w->result) : pause_work(q);
}

static void await_way(struct worker_request *q, uint64_t now)
{
    const uint64_t time_ns = q->rpc->deadline_ns - min(q->rpc->deadline_ns, q->started_ns);
    if (!q->change || !is_patient(q) || now < q->started_ns + min(time_ns / 2, PROGRESS_MS * NS_PER_MS))
        return pause_work(q);
    q->wait =
        (struct fill_wait){.block = q->block, .since_ns = q->started_ns, .home = q->net->loop, .done = on_progress};
    worker_fill_want(q->net->core->fill, &q->wait);
}

static void work_done(struct disk_task *task, int result)
{
    struct worker_request *q = container_of(task, struct worker_request, task);
    q->net->core->works--;
    uint64_t now = loop_now(q->net->loop);
    hops_note(&q->hops, HOP_disk, now);
    if (result == -CV_BUSY && !worker_request_dead(q) && now < q->started_ns + BUSY_MAX_MS * NS_PER_MS) {
        worker_request_release_route(q);
        return await_way(q, now);
    }
    q->back(q, result);
}

void worker_request_work(struct worker_request *q, int (*work)(struct worker_request *),
                         void (*back)(struct worker_request *, int))
{
    if (q->net->core->works >= bound(worker_works)) {
        back(q, -CV_BUSY);
        return;
    }
    WORKER_COUNT(q->net->metrics, works, 1);
    q->work = work;
    q->back = back;
    submit(q);
}

/* ---- the background loop ---------------------------------------------------------------------------------------- */

/* Returns the flags that say why the data is fetched. Other kinds of request use those bits differently. */
static uint32_t purpose_of(const struct worker_request *q)
{
    return q->op == WORKER_OP_block_fill || q->op == WORKER_OP_block_read ? q->flags & (BLOCK_LOAD | BLOCK_PIN) : 0;
}

static void note_fetch(const struct worker_request *q)
{
    const struct worker_peer *peer = rpc_peer_user(q->rpc->peer);
    const struct block_key key = worker_block_key(&q->block);
    enum fetch_cause cause = q->change                   ? FETCH_WRITE
                             : purpose_of(q) & BLOCK_PIN ? FETCH_PIN
                             : purpose_of(q)             ? FETCH_LOAD
                             : q->wait.ahead             ? FETCH_AHEAD
                                                         : FETCH_READ;
    worker_history_note(q->net->core->history, &key, cause, peer ? peer->client : "", q->wait.peer);
}

static void fetch_done(struct fill_wait *w)
{
    struct worker_request *q = container_of(w, struct worker_request, wait);
    q->fetched += w->fetched;
    q->missed += w->missed;
    if (w->fetched || w->peer || w->result == -EAGAIN || w->result == -EINPROGRESS)
        note_fetch(q);
    q->back(q, w->result);
}

uint64_t worker_request_missed(const struct worker_request *q)
{
    const uint32_t guessed = fill_prefetch_take_charge(worker_fill_prefetch(q->net->core->fill), &q->block);
    return q->missed || q->flags & BLOCK_LOAD ? q->missed : guessed;
}

void worker_request_fetch(struct worker_request *q, bool ahead, void (*back)(struct worker_request *, int))
{
    if (q->tries++ >= WORKER_TRIES_MAX) { /* the data was evicted again and again before it could be used */
        back(q, -CV_BUSY);
        return;
    }
    if (q->tries == 1 && !q->change && !purpose_of(q))
        q->net->core->misses++;
    worker_request_release_route(q);
    rpc_request_park(q->rpc);
    q->back = back;
    q->wait = (struct fill_wait){
        .block = q->block,
        .written = q->written,
        .chunks = q->missing,
        .ahead = ahead,
        .random = q->flags & BLOCK_RANDOM && !q->change && !q->block.epoch,
        .pin = q->flags & BLOCK_PIN && q->op == WORKER_OP_block_fill,
        .load = q->flags & BLOCK_LOAD && q->op == WORKER_OP_block_fill,
        .host_copy = q->flags & BLOCK_HOST_COPY && !q->change,
        .as_owner =
            q->op == WORKER_OP_block_read && !(q->flags & BLOCK_HOST_COPY) && rpc_peer_role(q->rpc->peer) == RPC_WORKER,
        .check_only = q->flags & BLOCK_CHECK_ONLY && q->op == WORKER_OP_block_fill,
        .patient = is_patient(q),
        .takes_copy = q->op == WORKER_OP_block_read && !q->requested.epoch && q->length == q->content &&
                      !(q->flags & BLOCK_HOST_COPY),
        .purpose = purpose_of(q),
        .tiers = (uint8_t)worker_request_tiers(q),
        .deadline_ns = q->rpc->deadline_ns,
        .hops = &q->hops,
        .home = q->net->loop,
        .done = fetch_done,
    };
    worker_fill_want(q->net->core->fill, &q->wait);
}
