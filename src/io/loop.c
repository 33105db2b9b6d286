/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of the loop that both backends share: the iteration, jobs, hooks, the list of ops in flight, and stopping.
 *
 * Waking: a poster pushes its job, then reads `asleep`. The loop sets `asleep`, then reads the jobs. Both steps are
 * sequentially consistent, so one of the two observes the other. The thread that clears `asleep` makes the one write to
 * wake_fd.
 */
#include "io/loop.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "io/fork.h"
#include "io/loop_internal.h"

#define SUSPEND_CHECK_NS NS_PER_S /* the longest sleep while timers run: see loop.h on suspend */

#define NOBODY      ((pthread_t)0)
#define HELP_ROUNDS 8 /* the most rounds of jobs in one loop_help(), since jobs post further ones */

static _Thread_local struct {
    bool begun;
    struct loop *loop; /* the loop to which this thread has posted since loop_help_begin() */
    bool may_defer;
    unsigned deferred_count;
    struct loop_job *deferred[4];
} help;

/* ---- creating and ending ---- */

int loop_backend_parse(const char *name, enum loop_backend *ret)
{
    static const char *const names[] = {[LOOP_AUTO] = "auto", [LOOP_URING] = "uring", [LOOP_EPOLL] = "epoll"};
    for (size_t i = 0; i < array_size(names); i++)
        if (name && strcmp(name, names[i]) == 0) {
            *ret = (enum loop_backend)i;
            return 0;
        }
    return -EINVAL;
}

/* Uses io_uring if it works here, else epoll. A process logs the fallback once. */
static int backend_new(enum loop_backend wanted, uint32_t entries, struct loop **ret)
{
    const char *env = getenv("CV_LOOP");
    if (wanted == LOOP_AUTO && env && *env && loop_backend_parse(env, &wanted) < 0)
        log_warn(-EINVAL, "ignoring CV_LOOP='%s': not auto, uring or epoll", env);
    if (wanted == LOOP_EPOLL)
        return loop_epoll_new(entries, ret);
    int r = loop_uring_new(entries, ret);
    /* Any other error falls back to epoll, also -ENOMEM: all rings of a user count against RLIMIT_MEMLOCK, again since
     * Linux 6.14. */
    if (r >= 0 || wanted == LOOP_URING || r == -EMFILE || r == -ENFILE)
        return r;
    static atomic_flag said = ATOMIC_FLAG_INIT;
    if (!atomic_flag_test_and_set(&said))
        (void)log_at(LOG_LEVEL_INFO, r, "io_uring is not available, using epoll");
    return loop_epoll_new(entries, ret);
}

/* Frees the backend. The caller holds fork_lock(). */
static void backend_free(struct loop *loop)
{
    if (loop->hidden) {
        fork_unmark(loop->hidden_fd);
        fork_unmark(loop->wake_fd);
    }
    loop->vtable->free(loop);
}

static int backend_hide(struct loop *loop)
{
    int r = loop->hidden_fd = loop->vtable->hide(loop);
    loop->hidden = r >= 0;
    if (r >= 0)
        r = fork_mark(loop->hidden_fd);
    if (r >= 0)
        r = fork_mark(loop->wake_fd);
    if (r < 0)
        backend_free(loop);
    return r;
}

int loop_new(const struct loop_options *options, struct loop **ret)
{
    static const struct loop_options none;
    const struct loop_options *o = options ? options : &none;
    struct loop *loop = NULL;
    fork_lock();
    int r = backend_new(o->backend, o->queue_entries ? o->queue_entries : 1024, &loop);
    if (r >= 0 && o->hidden_from_forks)
        r = backend_hide(loop);
    fork_unlock();
    if (r < 0)
        return r;
    snprintf(loop->name, sizeof(loop->name), "%s", o->name ? o->name : "loop");
    loop->owner = pthread_self();
    loop->now = loop->woke_ns = clock_ns();
    loop->hooks_end = &loop->hooks;
    loop->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    list_init(&loop->all);
    list_init(&loop->ready);
    loop_threads_init(loop, o->file_threads ?: 4);
    *ret = loop;
    return 0;
}

struct loop *loop_free(struct loop *loop)
{
    if (!loop)
        return NULL;
    assert(!loop->runs && loop->stats.inflight == 0 && !atomic_load(&loop->jobs));
    io_queue_fini(&loop->threads);
    fork_lock();
    backend_free(loop);
    fork_unlock();
    return NULL;
}

static void *loop_thread_main(void *arg)
{
    struct loop *loop = arg;
    clockid_t clock;
    if (pthread_getcpuclockid(pthread_self(), &clock) == 0)
        loop->health.clock = clock;
    loop->thread_result = loop_run(loop);
    if (loop->thread_result < 0) { /* fatal, since threads that post to the loop would wait for ever */
        log_error(loop->thread_result, "loop %s cannot continue, ending the process", loop->name);
        _exit(EXIT_FAILURE);
    }
    loop_health_end(loop);
    return NULL;
}

int loop_start(struct loop *loop)
{
    atomic_store(&loop->owner, NOBODY); /* the loop has no owner until its thread runs */
    loop_health_begin(loop);
    int r = thread_spawn(loop->name, 0, loop_thread_main, loop, &loop->thread);
    if (r < 0) {
        loop_health_end(loop);
        atomic_store(&loop->owner, pthread_self());
    }
    return r;
}

int loop_join(struct loop *loop)
{
    pthread_join(loop->thread, NULL);
    atomic_store(&loop->owner, pthread_self()); /* the joining thread owns the loop for the cleanup */
    return loop->thread_result;
}

const char *loop_backend_name(const struct loop *loop)
{
    return loop->vtable->name;
}

enum loop_backend loop_get_backend(const struct loop *loop)
{
    return loop->vtable->backend;
}

bool loop_is_here(const struct loop *loop)
{
    return pthread_equal(atomic_load_explicit(&loop->owner, memory_order_relaxed), pthread_self());
}

uint64_t loop_now(const struct loop *loop)
{
    return loop->now;
}

void loop_get_stats(const struct loop *loop, struct loop_stats *ret)
{
    const struct loop_stats *s = &loop->stats;
#define LOAD(field) .field = __atomic_load_n(&s->field, __ATOMIC_RELAXED)
    *ret = (struct loop_stats){LOAD(iterations), LOAD(enters),  LOAD(jobs),    LOAD(timers),
                               LOAD(works),      LOAD(busy_ns), LOAD(inflight)};
#undef LOAD
    ret->wakes = atomic_load_explicit(&loop->wakes, memory_order_relaxed);
}

/* ---- jobs and hooks --------------------------------------------------------------------------------------------- */

static void wake(struct loop *loop)
{
    if (!atomic_load(&loop->asleep) || !atomic_exchange(&loop->asleep, false))
        return;
    atomic_fetch_add_explicit(&loop->wakes, 1, memory_order_relaxed);
    uint64_t one = 1;
    ssize_t n = write(loop->wake_fd, &one, sizeof(one));
    assert(n == sizeof(one));
}

void loop_post(struct loop *loop, struct loop_job *job)
{
    struct loop_job *newest = atomic_load_explicit(&loop->jobs, memory_order_relaxed);
    do
        job->next = newest;
    while (!atomic_compare_exchange_weak(&loop->jobs, &newest, job));
    if (help.begun && (!help.loop || help.loop == loop))
        help.loop = loop;
    else
        wake(loop);
}

void loop_stop(struct loop *loop)
{
    loop_health_end(loop);
    atomic_store(&loop->stop, true);
    wake(loop);
}

static void run_jobs(struct loop *loop)
{
    if (!atomic_load_explicit(&loop->jobs, memory_order_relaxed))
        return;
    struct loop_job *job = atomic_exchange(&loop->jobs, NULL), *oldest = NULL;
    while (job) {
        struct loop_job *next = job->next;
        job->next = oldest;
        oldest = job;
        job = next;
    }
    while (oldest) {
        job = oldest;
        oldest = job->next;
        LOOP_COUNT(loop, jobs, 1);
        job->run(job);
    }
}

struct call {
    struct loop_job job;
    int (*fn)(void *arg);
    void *arg;
    int result;
    bool done;
    pthread_mutex_t lock;
    pthread_cond_t finished;
};

static void call_run(struct loop_job *job)
{
    struct call *c = container_of(job, struct call, job);
    int r = c->fn(c->arg);
    pthread_mutex_lock(&c->lock);
    c->result = r;
    c->done = true;
    pthread_cond_signal(&c->finished);
    pthread_mutex_unlock(&c->lock);
}

int loop_call(struct loop *loop, int (*fn)(void *arg), void *arg)
{
    if (loop_is_here(loop)) {
        assert(!loop->runs);
        return fn(arg);
    }
    struct call c = {.job = {.run = call_run}, .fn = fn, .arg = arg};
    pthread_mutex_init(&c.lock, NULL);
    pthread_cond_init(&c.finished, NULL);
    loop_post(loop, &c.job);
    wake(loop); /* after loop_help_begin(), loop_post() does not wake the loop, so wake it here */
    pthread_mutex_lock(&c.lock);
    while (!c.done)
        pthread_cond_wait(&c.finished, &c.lock);
    pthread_mutex_unlock(&c.lock);
    pthread_cond_destroy(&c.finished);
    pthread_mutex_destroy(&c.lock);
    return c.result;
}

void loop_at_iteration_end(struct loop *loop, struct loop_hook *hook)
{
    assert_on_loop(loop);
    if (hook->queued)
        return;
    hook->queued = true;
    hook->next = NULL;
    *loop->hooks_end = hook;
    loop->hooks_end = &hook->next;
}

void loop_hook_cancel(struct loop *loop, struct loop_hook *hook)
{
    assert_on_loop(loop);
    if (!hook->queued)
        return;
    struct loop_hook **h = &loop->hooks;
    while (*h != hook)
        h = &(*h)->next;
    *h = hook->next;
    if (loop->hooks_end == &hook->next)
        loop->hooks_end = h;
    hook->queued = false;
}

/* Runs the queued hooks. A sentinel ends the round, so a hook that another one queues runs in the next iteration. */
static void run_hooks(struct loop *loop)
{
    if (!loop->hooks)
        return;
    struct loop_hook sentinel = {.run = NULL};
    loop_at_iteration_end(loop, &sentinel);
    while (loop->hooks != &sentinel) {
        struct loop_hook *hook = loop->hooks;
        loop_hook_cancel(loop, hook);
        hook->run(hook);
    }
    loop_hook_cancel(loop, &sentinel);
}

/* ---- the iteration ---- */

void io_ready(struct loop *loop, struct io_op *op, int result)
{
    op->result = result;
    op->state = IO_STATE_READY;
    list_push_back(&loop->ready, &op->link);
}

void io_finish(struct loop *loop, struct io_op *op, int result)
{
    op->state = IO_STATE_IDLE;
    list_remove(&op->all);
    LOOP_COUNT(loop, inflight, -1u);
    if (op->kind == IO_RECV || op->kind == IO_RECVMSG)
        IO_RECEIVED();
    op->done(op, result);
}

static void run_ready(struct loop *loop)
{
    struct list now = LIST_INIT(now);
    list_append_all(&now, &loop->ready);
    struct list *e;
    while ((e = list_pop_front(&now))) {
        struct io_op *op = list_entry(e, struct io_op, link);
        io_finish(loop, op, op->result);
    }
}

/* Refuses new ops, and cancels those in flight. Cancelling only queues, so the list does not change during the walk. */
static void begin_stop(struct loop *loop)
{
    loop->stopping = true;
    list_for_each (e, &loop->all)
        io_cancel(list_entry(e, struct io_op, all));
}

static uint64_t sleep_ns(struct loop *loop)
{
    if (!list_empty(&loop->ready) || loop->hooks || (loop->stopping && loop->stats.inflight == 0))
        return 0;
    uint64_t next = loop->wakes_at_ns = loop_timer_next(loop);
    if (next == UINT64_MAX)
        return UINT64_MAX;
    uint64_t now = clock_ns();
    return next <= now ? 0 : min(next - now, (uint64_t)SUSPEND_CHECK_NS);
}

static int iterate(struct loop *loop)
{
    if (atomic_load_explicit(&loop->stop, memory_order_relaxed) && !loop->stopping)
        begin_stop(loop);
    uint64_t timeout = sleep_ns(loop);
    if (timeout) {
        atomic_store(&loop->asleep, true);
        if (atomic_load(&loop->jobs) || (atomic_load(&loop->stop) && !loop->stopping))
            timeout = 0;
    }
    LOOP_COUNT(loop, iterations, 1);
    LOOP_COUNT(loop, busy_ns, clock_ns() - loop->woke_ns);
    int r = loop->vtable->wait(loop, timeout);
    atomic_store_explicit(&loop->asleep, false, memory_order_relaxed);
    loop->now = loop->woke_ns = clock_ns();
    if (r < 0)
        return log_error(r, "loop %s: wait", loop->name);
    loop->vtable->reap(loop);
    run_ready(loop);
    run_jobs(loop);
    loop_timers_fire(loop);
    run_hooks(loop);
    run_ready(loop); /* complete the ops that finished at once, which saves an iteration */
    return 0;
}

int loop_run(struct loop *loop)
{
    pthread_mutex_lock(&loop->lock);
    atomic_store(&loop->owner, pthread_self());
    loop->runs = true;
    loop->now = loop->woke_ns = clock_ns();
    int r = loop->vtable->enter(loop);
    while (r >= 0 && !(loop->stopping && loop->stats.inflight == 0 && !loop->hooks && !atomic_load(&loop->jobs)))
        r = iterate(loop);
    loop->vtable->leave(loop);
    loop->runs = false;
    pthread_mutex_unlock(&loop->lock);
    return r;
}

/* ---- loop_help(): a posting thread runs the sleeping loop's work ---- */

static bool has_work(struct loop *loop)
{
    return atomic_load(&loop->jobs) || loop->hooks || !list_empty(&loop->ready);
}

/* Runs a sleeping loop's work on the calling thread, which holds loop->lock. Returns whether the loop's own thread must
 * still be woken. */
static bool run_on_helper(struct loop *loop)
{
    pthread_t owner = atomic_exchange(&loop->owner, pthread_self());
    loop->helped = true;
    loop->left_over = false;
    loop->now = clock_ns();
    for (int round = 0; round < HELP_ROUNDS && has_work(loop); round++) {
        run_jobs(loop);
        run_hooks(loop);
        run_ready(loop);
    }
    atomic_fetch_add_explicit(&loop->health.helped_ns, clock_ns() - loop->now, memory_order_relaxed);
    atomic_store(&loop->owner, owner);
    /* Clear the flag before the last check for jobs. While it is set, other threads in loop_help() do not wake the
     * loop, and rely on us to run their jobs. */
    loop->helped = false;
    return loop->left_over || has_work(loop) || loop_timer_next(loop) < loop->wakes_at_ns;
}

void loop_help_begin(void)
{
    help.begun = true;
}

static void help_once(void)
{
    struct loop *loop = help.loop;
    bool wakes = loop && loop->asleep && !loop->helped;
    if (wakes && pthread_mutex_trylock(&loop->lock) == 0) {
        wakes = loop->asleep && run_on_helper(loop);
        pthread_mutex_unlock(&loop->lock);
    }
    help.begun = false;
    help.loop = NULL;
    if (wakes)
        wake(loop);
}

bool loop_help_defer(struct loop_job *job)
{
    if (!help.may_defer || help.deferred_count == array_size(help.deferred))
        return false;
    help.deferred[help.deferred_count++] = job;
    return true;
}

void loop_help(void)
{
    help.may_defer = true;
    help_once();
    help.may_defer = false;
    for (unsigned i = 0; i < help.deferred_count; i++) {
        loop_help_begin();
        help.deferred[i]->run(help.deferred[i]);
        help_once();
    }
    help.deferred_count = 0;
}
