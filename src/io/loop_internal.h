/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the private state of an event loop, which loop.c shares with its two backends, the timers and the file
 * threads. Nobody else includes this.
 *
 * The life of an op; io_finish() is the only way out, so done runs once:
 *
 *      IDLE --submit--> KERNEL   the implementation has it (SQE, socket wait queue, file thread)
 *        |                 |  result known away from the kernel's queue (refused, cancelled, a file thread's)
 *        +--> READY <------+
 *               |          |
 *               +--> done <+     from the loop's iteration, never from submit or cancel
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "base/io_order.h"
#include "io/loop.h"

enum io_kind {
    IO_NOTHING, /* no I/O: the op finishes in the next step */
    IO_ACCEPT,
    IO_CONNECT,
    IO_RECV,
    IO_SEND,
    IO_RECVMSG,
    IO_SENDMSG,
    IO_SENDFILE,
    IO_POLL,
    IO_READ,
    IO_WORK,
};

enum io_state {
    IO_STATE_IDLE,    /* the caller owns the op */
    IO_STATE_BACKLOG, /* the op is submitted, but waits on a list of the backend until the kernel gets it */
    IO_STATE_KERNEL,  /* io_uring: the op has an SQE. epoll: the op waits until its descriptor is ready */
    IO_STATE_AWAIT,   /* io_uring only: the op waits for a poll SQE, and is then tried again */
    IO_STATE_THREAD,  /* the file threads have the op */
    IO_STATE_READY,   /* the op has its result, and is on loop->ready */
};

/* The functions of a backend, io_uring or epoll. All run on the loop. */
struct loop_vtable {
    const char *name;
    enum loop_backend backend;
    int (*enter)(struct loop *loop);  /* called when loop_run() begins, on its thread */
    void (*leave)(struct loop *loop); /* called when loop_run() ends */
    void (*submit)(struct loop *loop, struct io_op *op);
    void (*cancel)(struct loop *loop, struct io_op *op);
    int (*wait)(struct loop *loop,
                uint64_t timeout_ns); /* submits, and sleeps without the lock (0: no sleep; UINT64_MAX: no limit) */
    void (*reap)(struct loop *loop);  /* calls io_finish() for each finished op */
    /* Calls io_sendfile_try() again when the socket, which it found full, is writable. */
    void (*await_writable)(struct loop *loop, struct io_op *op);
    void (*forget)(struct loop *loop, int fd); /* fd is about to be closed */
    void (*free)(struct loop *loop);
    int (*hide)(struct loop *loop); /* keeps the backend's mappings out of forks; returns its descriptor, or an error */
};

/* The state of loop_health.c for a loop that loop_start() started. */
struct loop_health {
    struct list link;
    struct loop_job job;
    _Atomic(uint64_t) requested_ns; /* when the health check's job was posted to the loop; 0: it has run. Any thread */
    _Atomic(clockid_t) clock;       /* any thread, atomic: the CPU clock of the loop's thread; 0: not known yet */
    _Atomic(uint64_t) helped_ns;    /* atomic: the time for which other threads have run the loop in loop_help() */
};

struct loop {
    const struct loop_vtable *vtable;
    char name[16];
    _Atomic(pthread_t) owner; /* the thread that may use the loop now; any thread reads it */
    bool runs, stopping;      /* a stopping loop refuses new ops */
    uint64_t now, woke_ns;
    bool hidden;   /* a forked child closes the loop's descriptors */
    int hidden_fd; /* the backend's descriptor, which a forked child closes */

    /* The lock that loop_help() takes. The loop holds it except while it sleeps in the kernel. */
    pthread_mutex_t lock;
    _Atomic(bool) helped; /* atomic: another thread is running the loop's work in loop_help() */
    bool left_over;       /* loop_help() has left work that only the loop's own thread can do */
    uint64_t wakes_at_ns; /* when the sleeping loop will wake for its first timer */

    struct list all;   /* every op in flight, linked by io_op.all */
    struct list ready; /* ops whose result is known, linked by io_op.link */
    struct loop_hook *hooks, **hooks_end;
    struct loop_timer *timers; /* root of the heap */
    uint64_t timer_sequence;

    struct io_queue threads;  /* the file threads */
    struct loop_group *group; /* may be NULL */
    struct loop_stats stats;  /* written by the loop with relaxed stores */
    pthread_t thread;         /* the thread that loop_start() has started */
    int thread_result;

    int wake_fd; /* eventfd: written to end a sleep, never read; each write is one event in both backends */
    _Alignas(64) _Atomic(struct loop_job *) jobs; /* posted jobs, newest first; any thread pushes */
    _Atomic(bool) asleep;                         /* the loop sleeps. The thread that clears this flag writes wake_fd */
    _Atomic(bool) stop;                           /* loop_stop() was called, by any thread */
    _Atomic(uint64_t) wakes;                      /* counts the wake-ups by other threads */
    struct loop_health health;
};

#define LOOP_COUNT(loop, field, n) __atomic_store_n(&(loop)->stats.field, (loop)->stats.field + (n), __ATOMIC_RELAXED)

/* Create a loop with one of the two backends. Errors of loop_uring_new(): -ENOSYS, -EPERM, -EOPNOTSUPP io_uring is
 * not available, so use epoll. */
int loop_uring_new(uint32_t entries, struct loop **ret);
int loop_epoll_new(uint32_t entries, struct loop **ret);
#define LOOP_WAKE_MARK UINT64_MAX /* user data of the wake descriptor */

void io_submit(struct loop *loop, struct io_op *op, enum io_kind kind, int fd, void (*done)(struct io_op *, int));

/* Unregisters a finished op, and calls its done function. Only from the loop's iteration. */
void io_finish(struct loop *loop, struct io_op *op, int result);

/* Records the op's result. Its done function runs in the next step. */
void io_ready(struct loop *loop, struct io_op *op, int result);

/* Passes the op to the file threads, which make its call. The op ends in io_finish(). */
void io_to_thread(struct loop *loop, struct io_op *op);

/* Makes the op's blocking call on this thread, and returns its result. */
int io_call(struct io_op *op);

/* Makes one try of io_sendfile: the op becomes ready, or waits for a file thread, or for the socket
 * (await_writable). */
void io_sendfile_try(struct loop *loop, struct io_op *op);

/* Add the loop to those that loops_healthy() checks, and remove it. */
void loop_health_begin(struct loop *loop);
void loop_health_end(struct loop *loop);

/* The file threads (loop_thread.c). */
void loop_threads_init(struct loop *loop, uint32_t limit);

/* The timers (loop_timer.c). */
uint64_t loop_timer_next(const struct loop *loop); /* returns when the next timer fires; UINT64_MAX: none runs */
void loop_timers_fire(struct loop *loop);
