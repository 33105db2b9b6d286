/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that polls the leader for cv top (top_feed.h). */
#include "cli/top/top_feed.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>

#include "base/clock.h"
#include "base/error.h"
#include "rpc/rpc_leader_call.h"

#define LATE_MS     1900 /* after this time without a response, the leader is reported as silent */
#define RESPONSE_MS 10000

struct top_feed {
    struct loop *loop;
    struct rpc_leader *leader;
    struct loop_timer tick;
    struct rpc_call call;
    uint64_t requested_ms;
    bool running, stopping;
    _Atomic uint32_t interval_ms; /* the polling interval, which any thread may change */
    int fd;

    pthread_mutex_t lock; /* guards the fields below */
    uint64_t responded_ms;
    struct buf rows; /* the leader's latest rows; empty once they were taken */
    int error;
};

static void publish(struct top_feed *f, int error, const struct rpc_frame *frame)
{
    pthread_mutex_lock(&f->lock);
    f->error = error;
    if (frame) {
        f->responded_ms = clock_ms();
        f->rows.n = 0;
        f->error = frame->header.data_len ? buf_append(&f->rows, frame->data, frame->header.data_len) : -CV_BAD_MESSAGE;
    }
    (void)eventfd_write(f->fd, 1);
    pthread_mutex_unlock(&f->lock);
}

static void on_response(struct rpc_call *call, int result, const struct rpc_frame *frame)
{
    struct top_feed *f = container_of(call, struct top_feed, call);
    if (f->stopping)
        return;
    publish(f, result, result == 0 ? frame : NULL);
    if ((rpc_leader_call_missed(result) || result == -CV_DEADLINE) &&
        rpc_call_client(call) == rpc_leader_client(f->leader))
        rpc_leader_lost(f->leader, result);
}

static void on_tick(struct loop_timer *timer)
{
    struct top_feed *f = container_of(timer, struct top_feed, tick);
    struct rpc_client *leader = rpc_leader_client(f->leader);
    const struct msg_top m = {.head = {.uid = geteuid(), .gid = getegid(), .pid = (uint32_t)getpid()}};
    loop_timer_start(f->loop, timer, clock_ns() + f->interval_ms * NS_PER_MS);
    if (!leader) {
        publish(f, -CV_UNREACHABLE, NULL);
    } else if (!rpc_call_busy(&f->call)) {
        f->requested_ms = clock_ms();
        f->call.done = on_response;
        rpc_client_call(leader, &f->call, MSG_top, msg_top_desc(), &m, clock_ns() + RESPONSE_MS * NS_PER_MS);
    } else if (clock_ms() - f->requested_ms >= LATE_MS) {
        publish(f, -CV_DEADLINE, NULL);
    }
}

/* Polls a newly found leader at once, but no sooner than one interval after the last poll. A leader that is stopping is
 * found again and again. */
static void on_found(struct rpc_client *c, void *user)
{
    struct top_feed *f = user;
    loop_timer_start(f->loop, &f->tick, (f->requested_ms + f->interval_ms) * NS_PER_MS);
}

static void on_lost(int error, void *user)
{
    /* Nothing to do: the next tick reports the lost leader. */
}

static int start_here(void *arg)
{
    struct top_feed *f = arg;
    loop_timer_start(f->loop, &f->tick, clock_ns() + NS_PER_S);
    rpc_leader_find(f->leader);
    return 0;
}

/* Starts the polling thread with the terminal's signals blocked, since those belong to the main thread. */
static int start_thread(struct top_feed *f)
{
    static const int theirs[] = {SIGINT, SIGTERM, SIGWINCH, SIGTSTP};
    sigset_t held, before;
    sigemptyset(&held);
    for (size_t i = 0; i < array_size(theirs); i++)
        sigaddset(&held, theirs[i]);
    pthread_sigmask(SIG_BLOCK, &held, &before);
    int r = loop_start(f->loop);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    f->running = r == 0;
    return r < 0 ? r : loop_call(f->loop, start_here, f);
}

int top_feed_start(const struct option_list *masters, uint32_t interval_ms, struct top_feed **ret)
{
    struct top_feed *f = calloc(1, sizeof(*f));
    if (!f)
        return -ENOMEM;
    const struct rpc_leader_options o = {.default_port = MASTER_PORT,
                                         .self = {.role = RPC_CLIENT, .program = "cv top"},
                                         .found = on_found,
                                         .lost = on_lost,
                                         .user = f};
    pthread_mutex_init(&f->lock, NULL);
    loop_timer_init(&f->tick, on_tick);
    f->interval_ms = interval_ms;
    f->responded_ms = clock_ms();
    f->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int r = f->fd < 0 ? -EMFILE : loop_new(&(struct loop_options){.name = "feed"}, &f->loop);
    r = r ? r : rpc_leader_new(f->loop, &o, masters->items, masters->n, &f->leader, NULL);
    r = r ? r : start_thread(f);
    if (r < 0)
        top_feed_stop(f);
    else
        *ret = f;
    return r;
}

static void on_closed(void *loop)
{
    loop_stop(loop);
}

static int stop_here(void *arg)
{
    struct top_feed *f = arg;
    f->stopping = true;
    loop_timer_stop(f->loop, &f->tick);
    rpc_leader_close(f->leader, on_closed, f->loop);
    return 0;
}

void top_feed_stop(struct top_feed *f)
{
    if (!f)
        return;
    if (f->running) {
        loop_call(f->loop, stop_here, f);
        loop_join(f->loop);
    } else if (f->leader) {
        stop_here(f);
        loop_run(f->loop);
    }
    loop_free(f->loop);
    closep(&f->fd);
    buf_fini(&f->rows);
    pthread_mutex_destroy(&f->lock);
    free(f);
}

static int retime_here(void *arg)
{
    on_found(NULL, arg);
    return 0;
}

void top_feed_set_interval(struct top_feed *f, uint32_t interval_ms)
{
    f->interval_ms = interval_ms;
    loop_call(f->loop, retime_here, f);
}

int top_feed_fd(const struct top_feed *f)
{
    return f->fd;
}

bool top_feed_take(struct top_feed *f, struct top_news *news)
{
    eventfd_t count;
    pthread_mutex_lock(&f->lock);
    bool any = eventfd_read(f->fd, &count) == 0;
    if (f->rows.n) {
        struct buf spare = {news->rows.p, 0, news->rows.capacity};
        news->rows = f->rows;
        f->rows = spare;
    }
    news->error = f->error;
    news->silence_ms = clock_ms() - f->responded_ms;
    pthread_mutex_unlock(&f->lock);
    return any;
}
