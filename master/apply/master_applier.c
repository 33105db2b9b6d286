/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the applier's event loop, starts and stops it, and passes the committed rows (the delta) to the database writer.
 * on_iteration_end() does the work at the end of each loop iteration. Pushed requests, commits and timers only record
 * their event and schedule that function. Role changes and entries from the link are handled at once, in order.
 */
#include "master/apply/master_applier.h"

#include <assert.h>
#include <errno.h>

#include "base/bound.h"
#include "base/random.h"
#include "master/apply/master_applier_internal.h"
#include "master/attachments/master_ufs.h"

#define TICK_MS 1000

/* ---- the delta -------------------------------------------------------------------------------------------------- */

/* Returns whether a snapshot or backup waits for the database to contain all applied entries. */
static bool is_flush_wanted(const struct master_applier *s)
{
    return (applier_snapshot_wants_flush(s) || applier_admin_wants_flush(s)) &&
           master_store_flushed(s->core->store) < s->applied;
}

/* [W] Passes the committed rows that the database lacks (the delta) to the writer when they are many or old, or when a
 * flush is wanted. A flush passes even an empty delta, because some log entries change no row (a new member, a new
 * leader) but advance the applied index. */
static void rotate_if_due(struct master_applier *s)
{
    if (!master_writer_is_idle(s->writer) || s->broken || s->rotated_last)
        return;
    struct meta_delta_load load = meta_delta_load(s->core->meta);
    uint64_t now = loop_now(s->loop);
    bool wanted = is_flush_wanted(s), last = s->stopping && s->batches.count == 0, all = wanted || last;
    if (load.rows == 0 && !wanted) {
        s->last_rotation_ns = now;
        return;
    }
    if (!all && load.bytes < s->options->flush_bytes && load.operations < s->options->flush_ops &&
        now - s->last_rotation_ns < s->options->flush_interval_ms * NS_PER_MS)
        return;
    applier_check_disk(s);
    struct meta_delta *d = applier_may_write(s) ? meta_delta_rotate(s->core->meta) : NULL;
    if (!d)
        return;
    s->last_rotation_ns = now;
    s->rotated_last = last;
    master_writer_give(s->writer, d);
}

static void on_written(void *arg, struct meta_delta *delta)
{
    struct master_applier *s = arg;
    master_core_write_lock(s->core);
    meta_delta_written(s->core->meta, delta);
    master_core_unlock(s->core);
    if (s->applied_unreported)
        applier_report_applied(s);
    applier_schedule(s);
}

static void on_flushed(void *arg)
{
    struct master_applier *s = arg;
    applier_report_applied(s);
    applier_admin_flushed(s);
    applier_schedule(s);
}

/* Handles a full disk. Committed rows stay in memory and in the journal. From now on, this master proposes nothing and
 * does not rely on its leader lease. */
static void on_no_space(void *arg, int error)
{
    struct master_applier *s = arg;
    s->broken = error;
    log_error(error,
              "write the metadata database in %s: another master takes over, this one reopens it when there is room",
              s->options->dir);
    atomic_store(&s->core->lease_until_ns, 0);
    applier_report_applied(s);
    if (s->o.no_space)
        s->o.no_space(s->o.arg);
    else
        s->o.failed(s->o.arg, error);
    applier_schedule(s);
}

/* ---- one iteration ---------------------------------------------------------------------------------------------- */

/* Keeps a timer running that closes the open batch after window_ns. */
static void watch_window(struct master_applier *s, bool filling, uint64_t window_ns)
{
    if (!filling) {
        s->filling_since_ns = 0;
        loop_timer_stop(s->loop, &s->window);
    } else if (!s->filling_since_ns || (!s->window_over && s->filling_since_ns + window_ns < s->window.at_ns)) {
        s->filling_since_ns = s->filling_since_ns ? s->filling_since_ns : loop_now(s->loop);
        loop_timer_start(s->loop, &s->window, s->filling_since_ns + window_ns);
    }
}

static void stop_step(struct master_applier *s);
static void grace_fired(struct loop_timer *timer);

static void on_iteration_end(struct loop_hook *hook)
{
    struct master_applier *s = container_of(hook, struct master_applier, iteration_hook);
    const uint64_t news = s->core->writeback_news + s->core->counter_news;
    /* Responses that may leave now are sent before other work, because they have waited longest. But the response to a
     * change of attachments is held until the commit is applied, because the thread that accesses the stores (ufs)
     * reads only committed rows. */
    bool released = applier_release(s), held = released && s->attachments_change;
    if (released && !held)
        applier_post(s, true);
    master_core_write_lock(s->core);
    uint64_t locked_ns = clock_ns();
    applier_commit_some(s);
    applier_save_clock(s);
    applier_inner_run(s);
    bool more = applier_execute_some(s);
    applier_release_early(s);
    applier_close_if_due(s, true);
    rotate_if_due(s);
    applier_serve_if_formatted(s);
    bool filling = meta_batch_now(s->core->meta).op_count > 0;
    uint64_t window_ns = applier_window_ns(s);
    master_core_unlock(s->core);
    OBSERVE(s, lock_ns, clock_ns() - locked_ns);
    COUNT(s, groups, 1);
    applier_propose_some(s);
    applier_inner_fetch(s);
    watch_window(s, filling, window_ns);
    s->attachments_change &= filling || s->batches.count > 0;
    /* Also wake the network loops for clients that wait for a leader, and for write-back's long polls. Write-back's
     * events come with the commit, after the responses were released. */
    applier_post(s, held || s->serves_anew || news != s->core->writeback_news + s->core->counter_news);
    s->serves_anew = false;
    s->in_flight = s->batches.count;
    if (s->disk_unreported)
        applier_report_applied(s);
    s->disk_unreported = false;
    applier_snapshot_step(s);
    if (more)
        applier_schedule(s);
    if (s->stopping)
        stop_step(s);
}

static void window_fired(struct loop_timer *timer)
{
    struct master_applier *s = container_of(timer, struct master_applier, window);
    s->window_over = true;
    applier_schedule(s);
}

static void tick_fired(struct loop_timer *timer)
{
    struct master_applier *s = container_of(timer, struct master_applier, tick);
    applier_check_disk(s);
    applier_inner_tick(s);
    applier_schedule(s);
    uint64_t ms = min((uint64_t)TICK_MS, s->options->flush_interval_ms);
    loop_timer_start(s->loop, &s->tick, clock_ns() + ms * NS_PER_MS);
}

/* Passes the effects of a commit, such as freed blocks and closed sessions, to the other components. */
static void on_effect(void *arg, const struct meta_effect *e)
{
    struct master_applier *s = arg;
    COUNT(s, effects, 1);
    if (e->kind == META_EFFECT_SESSION_CLOSED)
        master_leases_end(&s->core->leases, e->session);
    if (e->kind == META_EFFECT_TRUNCATED && s->o.on_truncate)
        s->o.on_truncate(s->o.on_truncate_arg, e->inode, e->a);
    if (e->kind == META_EFFECT_SESSION_CLOSED && s->o.sessions)
        master_sessions_forget(s->o.sessions, e->session);
    else if (e->kind == META_EFFECT_PURGED && e->a && s->o.workers)
        master_workers_drop(s->o.workers, e->inode, 0, UINT64_MAX);
    else if (e->kind == META_EFFECT_TRUNCATED && s->o.workers)
        master_workers_drop(s->o.workers, e->inode, e->a, e->epoch);
    else if (e->kind == META_EFFECT_SAVED && s->o.workers)
        master_workers_saved(s->o.workers, e->inode, e->a);
    else if (e->kind == META_EFFECT_FENCED && s->o.workers)
        master_workers_fence(s->o.workers, e->inode, e->a, e->epoch);
    else if (e->kind == META_EFFECT_WRITEBACK)
        s->core->writeback_news++;
    else if (e->kind == META_EFFECT_COUNTERS)
        master_core_note_counters(s->core, (uint32_t)e->a);
    else if (e->kind == META_EFFECT_WORKERS && s->o.workers)
        master_workers_set_duty(s->o.workers, e->inode, (enum worker_duty)e->a);
    else if (e->kind == META_EFFECT_ATTACHMENTS && s->o.ufs)
        master_ufs_attachments_changed(s->o.ufs);
}

/* Chooses the workers of a new block. */
static uint32_t on_place(void *arg, uint64_t inode, uint32_t block, uint64_t near, uint32_t max, uint64_t *ret)
{
    struct master_applier *s = arg;
    return master_workers_place(s->o.workers, inode, block, near, max, loop_now(s->loop), ret);
}

/* Returns whether the worker has checked its blocks with the leader since the last recovery of the masters, which began
 * the namespace's current incarnation. */
static bool on_checked(void *arg, uint64_t worker)
{
    struct master_applier *s = arg;
    return master_workers_checked(s->o.workers, worker, meta_incarnation(s->core->meta));
}

/* ---- lifetime --------------------------------------------------------------------------------------------------- */

int master_applier_new(struct master_core *core, const struct master_applier_options *options,
                       struct master_applier **ret)
{
    struct master_applier *s cleanup(master_applier_free_p) = calloc(1, sizeof(*s));
    if (!s)
        return -ENOMEM;
    s->core = core;
    s->o = *options;
    s->options = options->options;
    s->o.queue_max = s->o.queue_max ? s->o.queue_max : (uint32_t)bound(master_queue);
    loop_hook_init(&s->iteration_hook, on_iteration_end);
    loop_timer_init(&s->window, window_fired);
    loop_timer_init(&s->tick, tick_fired);
    loop_timer_init(&s->grace, grace_fired);
    list_init(&s->admins);
    applier_inner_init(s);
    applier_role_init(s);
    meta_on_effect(core->meta, on_effect, s);
    if (s->o.workers) {
        master_workers_use_clock(s->o.workers, &core->clock);
        meta_on_place(core->meta, on_place, s);
        meta_on_checked(core->meta, on_checked);
    }
    s->applied = s->committed = meta_applied(core->meta);
    core->released_index = s->applied;
    master_digests_note(&s->digests, s->applied, meta_digest(core->meta));
    int r = master_batches_init(&s->batches, s->options->batches_in_flight_max);
    if (r < 0)
        return r;
    struct loop_options lo = {.name = "scribe", .backend = (enum loop_backend)s->o.io_backend, .file_threads = 2};
    r = loop_new(&lo, &s->loop);
    if (r < 0)
        return r;
    if (s->o.metrics && (r = metrics_block_new(s->o.metrics, &master_metric_set, &s->metrics)) < 0)
        return r;
    s->link_events = applier_link_events;
    s->link_events.arg = s;
    struct master_link_options l = {
        .socket = s->o.journal_socket,
        .cluster = s->o.cluster,
        .master = random_u64(),
        .events = &s->link_events,
    };
    r = master_link_new(s->loop, &l, &s->link);
    if (r < 0)
        return r;
    s->writer_events =
        (struct master_writer_events){.arg = s, .written = on_written, .flushed = on_flushed, .no_space = on_no_space};
    r = master_writer_new(s->loop, core->store, &s->writer_events, &s->writer);
    if (r < 0)
        return r;
    *ret = take(s);
    return 0;
}

struct master_applier *master_applier_free(struct master_applier *s)
{
    if (!s)
        return NULL;
    assert(s->queued == 0);
    master_probe_stop(&s->probe);
    master_writer_free(s->writer);
    master_link_free(s->link);
    loop_free(s->loop);
    if (s->metrics)
        metrics_block_free(s->o.metrics, &master_metric_set, s->metrics);
    if (s->batches.ring)
        master_batches_fini(&s->batches);
    meta_request_fini(&s->inner);
    master_ack_fini(&s->acks);
    free(s);
    return NULL;
}

int master_applier_add_home(struct master_applier *s, struct master_home *home)
{
    if (s->home_count == MASTER_HOMES_MAX)
        return -ENOSPC;
    home->number = s->home_count;
    s->homes[s->home_count++] = home;
    return 0;
}

static int start_on_loop(void *arg)
{
    struct master_applier *s = arg;
    s->last_rotation_ns = clock_ns();
    applier_check_disk(s);
    loop_timer_start(s->loop, &s->tick, clock_ns());
    return master_link_start(s->link);
}

int master_applier_start(struct master_applier *s)
{
    int r = master_probe_start(&s->probe, s->options->dir) ?: loop_start(s->loop);
    if (r < 0)
        return r;
    s->started = true;
    return loop_call(s->loop, start_on_loop, s);
}

/* Queues the requests that a network loop has pushed. The job of the first request carries the whole chain. */
static void pushed_run(struct loop_job *job)
{
    struct master_request *first = container_of(job, struct master_request, job), *last = first;
    struct master_applier *s = first->applier;
    uint32_t n = 1;
    for (; last->next; last = last->next)
        n++;
    struct master_chain chain = {first, last, n};
    master_chain_append(&s->waiting, &chain);
    applier_schedule(s);
}

/* Counts the requests before it reads `refusing`, while a stop sets `refusing` before it reads the count. So either the
 * push fails, or the stop waits for its requests. */
int master_applier_push(struct master_applier *s, struct master_chain *chain)
{
    if (!chain->first)
        return 0;
    uint32_t before = atomic_fetch_add(&s->queued, chain->n);
    int r = atomic_load(&s->refusing) ? -CV_STOPPING : before >= s->o.queue_max ? -CV_BUSY : 0;
    if (r < 0) {
        atomic_fetch_sub(&s->queued, chain->n);
        return r;
    }
    struct master_request *first = chain->first;
    *chain = (struct master_chain){};
    first->applier = s;
    first->job.run = pushed_run;
    loop_post(s->loop, &first->job);
    return 0;
}

/* Advances a stop. The order is: refuse requests, wait for the batches in flight or the grace period, write the
 * committed rows to the database, then notify the journal and close the link. The rows are written only once, because a
 * new leader may send entries faster than we flush. The journal keeps the later entries. */

static void link_stopped(void *arg)
{
    struct master_applier *s = arg;
    applier_step_down(s, true); /* batches that outlasted the grace period will get no result */
    applier_post(s, true);
    applier_admin_fail(s, -CV_STOPPING, true);
    loop_timer_stop(s->loop, &s->tick);
    loop_timer_stop(s->loop, &s->grace);
    loop_timer_stop(s->loop, &s->window);
    loop_timer_stop(s->loop, &s->confirm_again);
    loop_hook_cancel(s->loop, &s->iteration_hook);
    loop_stop(s->loop);
}

static void stop_step(struct master_applier *s)
{
    if (s->link_stopped || s->inner_fetching || io_op_busy(&s->snapshot.op) || io_op_busy(&s->backup.op) ||
        atomic_load(&s->queued) > 0)
        return;
    if (s->batches.count && !s->grace_over)
        return;
    bool more =
        !s->rotated_last && meta_delta_load(s->core->meta).rows > 0 && !s->batches.count && applier_may_write(s);
    if (!master_writer_is_idle(s->writer) || more)
        return; /* on_written() and on_flushed() schedule the next iteration */
    s->link_stopped = true;
    master_link_applied(s->link, s->applied, master_store_flushed(s->core->store), LINK_UNFIT_STOPS);
    master_link_stop(s->link, link_stopped, s);
}

static void grace_fired(struct loop_timer *timer)
{
    struct master_applier *s = container_of(timer, struct master_applier, grace);
    s->grace_over = true;
    applier_schedule(s);
}

struct stop_call {
    struct master_applier *s;
    uint32_t grace_ms;
};

static int stop_on_loop(void *arg)
{
    struct stop_call *call = arg;
    struct master_applier *s = call->s;
    s->stopping = true;
    applier_refuse_waiting(s, -CV_STOPPING);
    applier_post(s, false);
    loop_timer_start(s->loop, &s->grace, clock_ns() + call->grace_ms * NS_PER_MS);
    /* Give up the leader lease, so that the journal can hand over without waiting for it. Responses that were computed
     * earlier may still leave. Later ones need a majority's confirmation. */
    atomic_store(&s->core->lease_until_ns, 0);
    master_link_applied(s->link, s->applied, master_store_flushed(s->core->store), LINK_UNFIT_STOPS);
    applier_schedule(s);
    return 0;
}

void master_applier_stop(struct master_applier *s, uint32_t grace_ms)
{
    if (!s->started)
        return;
    atomic_store(&s->refusing, true);
    struct stop_call call = {s, grace_ms};
    loop_call(s->loop, stop_on_loop, &call);
    loop_join(s->loop);
    s->started = false;
}

void master_applier_get_status(const struct master_applier *s, struct master_applier_status *ret)
{
    static const char *const names[] = {"detached", "following", "leading"};
    int state = atomic_load(&s->state);
    const uint64_t disk_wait_ms = master_probe_wait_ms(&s->probe);
    *ret = (struct master_applier_status){
        .state = s->refusing ? "stopping" : names[state],
        .term = s->term,
        .applied = s->applied,
        .flushed = master_store_flushed(s->core->store),
        .committed = s->committed,
        .queued = s->queued,
        .batches_in_flight = s->in_flight,
        .attached = s->attached,
        .disk_wait_ms = disk_wait_ms,
        .disk_is_slow = disk_wait_ms >= MASTER_DISK_SLOW_MS,
    };
}
