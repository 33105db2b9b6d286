/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the leader for the write-back tasks of each attachment, and starts them. */
#include "worker/writeback/worker_writeback.h"

#include <assert.h>
#include <errno.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "worker/fill/saved_blocks.h"
#include "worker/writeback/writeback_task.h"

#define REQUEST_NS (20 * NS_PER_S) /* a poll's deadline is long, since the leader may have to list a directory first */
#define PAUSE_NS   (500 * NS_PER_MS)
#define GATHER_NS  (100 * NS_PER_MS)
#define HEAVY_MAX  32u
#define STOP_NS    (1500 * NS_PER_MS)

struct worker_writeback {
    struct worker_writeback_options o;
    struct writeback_reader reader;
    struct writeback_pace pace;
    struct list takers;
    bool stopping;
};

/* Polls the leader for the tasks of one attachment. Each attachment has its own taker, so that a store that hangs holds
 * up no other. */
struct taker {
    struct list link;
    struct worker_writeback *writeback;
    struct writeback_tasks tasks;
    struct worker_call call;
    struct loop_timer pause;
    uint64_t requested_ns, retry_ns;
    uint64_t responded_ns; /* the time of the last response, by the leader's clock */
    struct io_op clean_op;
    /* Lists of struct rec_saved_block: uploaded blocks that wait to be made clean, and those that a file thread is
     * making clean. */
    struct buf saved, cleaning;
    bool requesting, detached;
};

static void advance_poller(struct taker *k);

/* ---- blocks that the store has now ------------------------------------------------------------------------------ */

struct rebasing {
    struct saved_blocks *saved;
    struct rec_saved_block block;
};

static int rebase(struct worker_volumes *v, void *arg)
{
    const struct rebasing *b = arg;
    const struct rec_block block = {.inode = b->block.inode, .index = b->block.index};
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    int r = worker_route_wait(v, &block, ROUTE_LOOKUP, 0, &route);
    if (r == 0)
        saved_blocks_rebase(b->saved, worker_route_store(route), &b->block);
    return r;
}

/*
 * Makes uploaded blocks clean, on a file thread. A block that fails here only loses its place in the cache: the leader
 * notifies all workers, too.
 */
static int clean_work(void *arg)
{
    struct taker *k = arg;
    const struct worker_core *core = k->writeback->o.core;
    const struct rec_saved_block *b = (const void *)k->cleaning.p;
    for (size_t n = k->cleaning.n / sizeof(*b); n > 0; n--, b++)
        (void)worker_volumes_work(core->volumes, rebase, &(struct rebasing){core->saved, *b}, sizeof(struct rebasing));
    return 0;
}

static void cleaned(struct io_op *op, int result)
{
    struct taker *k = container_of(op, struct taker, clean_op);
    k->cleaning.n = 0;
    advance_poller(k);
}

static void clean_some(struct taker *k)
{
    assert(k->saved.n && !k->cleaning.n);
    const struct buf empty = k->cleaning;
    k->cleaning = k->saved;
    k->saved = empty;
    io_work(k->writeback->o.loop, &k->clean_op, clean_work, k, cleaned);
}

static void take_saved(struct taker *k, const struct wire_list *blocks)
{
    const struct worker_core *core = k->writeback->o.core;
    saved_blocks_announce(core->saved, core->peers, blocks);
    rec_for_each (saved_block, b, blocks) {
        (void)saved_blocks_note(core->saved, &b);
        b.holders = TEXT(""); /* drop the string, which points into the response */
        if (k->saved.n / sizeof(b) < bound(worker_saved_blocks))
            (void)buf_append(&k->saved, &b, sizeof(b));
    }
}

/* ---- polling ---------------------------------------------------------------------------------------------------- */

static void on_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct taker *k = container_of(call, struct taker, call);
    struct msg_writeback_take_response a = {};
    if (result == 0)
        result = msg_writeback_take_response_decode(f->body, f->header.body_len, &a);
    k->responded_ns = max(k->responded_ns, a.time_ns);
    k->detached = result == -ENOENT;
    if (result < 0)
        k->retry_ns = clock_ns() + PAUSE_NS;
    take_saved(k, &a.saved);
    rec_for_each (writeback_task, task, &a.tasks)
        if (writeback_task_start(&k->tasks, &task, k->writeback->stopping ? 0 : k->requested_ns) < 0)
            log_warn(-ENOMEM, "begin to save inode %llu, retrying later", (unsigned long long)task.inode);
    k->requesting = false;
    advance_poller(k);
}

/* Returns how many tasks may start. Any of them may be a heavy one (writeback_task.h). */
static uint32_t free_slots(const struct taker *k)
{
    return min((uint32_t)bound(worker_sync_tasks) - k->tasks.count, HEAVY_MAX - k->tasks.heavy);
}

static void request_tasks(struct taker *k)
{
    assert(!k->requesting && !k->detached);
    const struct worker_writeback_options *o = &k->writeback->o;
    const struct msg_writeback_take m = {
        .worker = o->core->worker,
        .attachment = k->tasks.attachment,
        .slots = free_slots(k),
        .slots_large = (uint32_t)bound(worker_sync_large) - k->tasks.large,
        .responded_ns = k->responded_ns,
    };
    k->requesting = true;
    k->requested_ns = clock_ns();
    k->call = (struct worker_call){.done = on_response};
    worker_master_call(o->master, &k->call, MSG_writeback_take, msg_writeback_take_desc(), &m,
                       k->requested_ns + REQUEST_NS);
}

/* Each poll costs the leader a scan of the queue and a log entry. So a busy worker waits until it has several free
 * slots. */
static void request_when_due(struct taker *k)
{
    const uint64_t most = min(bound(worker_sync_tasks), (uint64_t)HEAVY_MAX);
    const uint64_t due_ns = max(k->retry_ns, free_slots(k) < most / 4 ? k->requested_ns + GATHER_NS : 0);
    if (clock_ns() < due_ns)
        return loop_timer_start(k->writeback->o.loop, &k->pause, due_ns);
    loop_timer_stop(k->writeback->o.loop, &k->pause);
    request_tasks(k);
}

static void advance_poller(struct taker *k)
{
    if (!k->detached && !k->writeback->stopping) {
        if (k->saved.n && !k->cleaning.n)
            clean_some(k);
        if (!k->requesting)
            request_when_due(k);
    } else if (!k->requesting && !k->cleaning.n && list_empty(&k->tasks.all)) {
        loop_timer_stop(k->writeback->o.loop, &k->pause);
        assert(!k->tasks.count && !k->tasks.large);
        list_remove(&k->link);
        buf_fini(&k->saved);
        buf_fini(&k->cleaning);
        writeback_tasks_fini(&k->tasks);
        free(k);
    }
}

static void pause_ended(struct loop_timer *timer)
{
    advance_poller(container_of(timer, struct taker, pause));
}

static void task_ended(struct writeback_tasks *tasks)
{
    advance_poller(container_of(tasks, struct taker, tasks));
}

static void on_attachment(void *arg, uint32_t attachment)
{
    struct worker_writeback *m = arg;
    list_for_each (e, &m->takers)
        if (list_entry(e, struct taker, link)->tasks.attachment == attachment)
            return;
    struct taker *k = calloc(1, sizeof(*k));
    if (!k) {
        log_warn(-ENOMEM, "write back for attachment %u", attachment);
        return;
    }
    k->writeback = m;
    k->tasks = (struct writeback_tasks){
        .o = &m->o, .reader = &m->reader, .pace = &m->pace, .attachment = attachment, .ended = task_ended};
    list_init(&k->tasks.all);
    list_init(&k->link);
    loop_timer_init(&k->pause, pause_ended);
    list_push_back(&m->takers, &k->link);
    advance_poller(k);
}

/* ---- life ------------------------------------------------------------------------------------------------------- */

int worker_writeback_new(const struct worker_writeback_options *o, struct worker_writeback **ret)
{
    struct worker_writeback *m = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    m->o = *o;
    list_init(&m->takers);
    writeback_pace_init(&m->pace, o->loop, o->core->options);
    writeback_reader_init(&m->reader, o->loop, o->cluster);
    worker_attachments_on_writeback(o->attachments, on_attachment, m);
    *ret = m;
    return 0;
}

static int stop_on_loop(void *arg)
{
    struct worker_writeback *m = arg;
    m->stopping = true;
    writeback_reader_cancel_reads(&m->reader);
    list_for_each_safe (e, &m->takers) {
        struct taker *k = list_entry(e, struct taker, link);
        writeback_tasks_cancel(&k->tasks);
        advance_poller(k);
    }
    return 0;
}

static int is_quiet(void *arg)
{
    const struct worker_writeback *m = arg;
    return list_empty(&m->takers);
}

static void wait_quiet(struct worker_writeback *m, uint64_t until_ns)
{
    while (!loop_call(m->o.loop, is_quiet, m) && clock_ns() < until_ns)
        usleep(1000);
}

void worker_writeback_stop(struct worker_writeback *m)
{
    loop_call(m->o.loop, stop_on_loop, m);
    wait_quiet(m, clock_ns() + STOP_NS);
}

void worker_writeback_end(struct worker_writeback *m)
{
    wait_quiet(m, UINT64_MAX);
    writeback_reader_fini(&m->reader);
}

struct worker_writeback *worker_writeback_free(struct worker_writeback *m)
{
    free(m);
    return NULL;
}
