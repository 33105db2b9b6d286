/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Event loop: one thread that owns objects and moves their input and output. One interface, two implementations
 * chosen at run time: io_uring (loop_uring.c), and epoll with a few file threads (loop_epoll.c) where io_uring is
 * forbidden (containers, kernel.io_uring_disabled). They behave alike.
 *
 *      iteration:  submit everything queued and sleep: ONE system call -> done functions of finished ops
 *                  -> jobs posted by other threads -> timers due -> end hooks (one writev per connection)
 *
 * The rules, the same for both implementations:
 *  - An io_op is embedded in the request it serves. Submitting never fails and never calls back: whatever happens
 *    arrives as the result, and the done function runs exactly once per submission, on the loop, in a later step.
 *    From submission until then the op, and every buffer, address and msghdr it was given, belong to the loop.
 *    The done function may free the op's memory or submit it again.
 *  - Everything below runs on the loop's thread (assert_on_loop) unless marked "any thread". Before the loop runs,
 *    the thread that made it counts as the loop's thread, so objects can be set up before loop_start().
 *  - Nothing here blocks but loop_run, loop_join and loop_call. Work that may block goes to io_work().
 *  - Descriptors: sockets are non-blocking (what net.h and io_accept return is). Close sockets with loop_close(),
 *    after their ops are done: never close a descriptor an op still uses; io_cancel() it and wait.
 *  - Stopping: the owners of objects stop those (refuse, cancel, wait for their ops), then loop_stop(). From then on
 *    submissions finish with -CV_STOPPING, what is in flight is cancelled, and loop_run returns when nothing is.
 *
 * Results: >= 0 what the system call would return, or -errno; -ECANCELED after io_cancel (an op that was faster than
 * its cancellation has its own result); -CV_STOPPING.
 *
 * Time is clock_ns() (CLOCK_BOOTTIME). The kernel's sleep does not count suspended time, so a timer may be up to a
 * second late after a resume: validity (leases, deadlines) is checked by clock when used, not by a timer's firing.
 */
#pragma once

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "base/list.h"
#include "io/io_queue.h"

struct loop; /* opaque: src/io/loop_internal.h */

/* ---- the loop -------------------------------------------------------------------------------------------------- */

enum loop_backend {
    LOOP_AUTO,  /* io_uring if the kernel allows it, or else epoll, with a log line. CV_LOOP=uring|epoll overrides */
    LOOP_URING, /* only io_uring: loop_new() fails without it */
    LOOP_EPOLL,
};

struct loop_options {
    const char *name;          /* the name in logs and of the thread (15 bytes show); not copied; NULL: "loop" */
    enum loop_backend backend; /* zeroed options select LOOP_AUTO and the defaults */
    uint32_t queue_entries;    /* submissions in an iteration before an extra system call; 0: 1024 */
    uint32_t file_threads;     /* the most threads for blocking calls, started on demand; 0: 4 */
    bool hidden_from_forks;    /* a forked child closes the loop's descriptors and those of loop_socket(): fork.h */
};

/* Creates a loop; options may be NULL. Free with loop_free() once loop_run returned (or it never ran). Errors:
 * -ENOMEM; -EMFILE; LOOP_URING only: -EPERM or -ENOSYS io_uring is forbidden or missing. */
int loop_new(const struct loop_options *options, struct loop **ret);
struct loop *loop_free(struct loop *loop);
DEFINE_CLEANUP(struct loop *, loop_free)

/* Runs the loop on this thread until loop_stop() was called and nothing is in flight. Returns 0, or an error after
 * which the loop cannot continue. */
int loop_run(struct loop *loop);

/* Runs the loop on a new thread, for whose end loop_join() waits. If loop_run() fails there, the process ends. */
int loop_start(struct loop *loop);
int loop_join(struct loop *loop);

/* Makes loop_run() end once the operations in flight are cancelled. New ones fail with -CV_STOPPING. Any thread may
 * call this, any number of times. */
void loop_stop(struct loop *loop);

/* Return the backend in use: "uring" or "epoll"; LOOP_URING or LOOP_EPOLL, never LOOP_AUTO. Any thread. */
const char *loop_backend_name(const struct loop *loop);
enum loop_backend loop_get_backend(const struct loop *loop);

/* Parses "auto", "uring" or "epoll" (configuration, CV_LOOP). Errors: -EINVAL. */
int loop_backend_parse(const char *name, enum loop_backend *ret);

/* Returns whether the caller is the loop's thread. Any thread. */
bool loop_is_here(const struct loop *loop);
#define assert_on_loop(loop) assert(loop_is_here(loop))

/* Returns clock_ns() as of this iteration, which is free and good enough for deadlines. */
uint64_t loop_now(const struct loop *loop);

/* The counters of a loop. They are exact on the loop's thread, and approximate on any other. */
struct loop_stats {
    uint64_t iterations;
    uint64_t enters;   /* system calls to submit or wait, and epoll's reads, writes and registrations */
    uint64_t jobs;     /* jobs run */
    uint64_t timers;   /* timers fired */
    uint64_t wakes;    /* system calls made by other threads to wake the loop */
    uint64_t works;    /* ops that went through the file threads */
    uint64_t busy_ns;  /* time not asleep */
    uint32_t inflight; /* ops submitted and not done now */
};
void loop_get_stats(const struct loop *loop, struct loop_stats *ret);

/* ---- jobs: into the loop from any thread ----------------------------------------------------------------------- */

/* A function call that is posted to a loop. The caller embeds the job in the state that crosses threads, and zeroes
 * it before the first post. Posting passes it to the loop. */
struct loop_job {
    struct loop_job *next;
    void (*run)(struct loop_job *job); /* runs on the loop; may free the job or post it again */
};

/* Posts a job from any thread. One from the loop's own thread runs in the next iteration. The jobs of one thread run in
 * order. Posting takes no lock, and a system call only if the loop sleeps. Jobs that were posted before loop_run()
 * returned still run, even while the loop stops. Posting later is a mistake. */
void loop_post(struct loop *loop, struct loop_job *job);

/* Runs fn(arg) on the loop, waits, and returns its result. Any thread but the loop's may call this: for starting,
 * stopping and tests. If the loop does not run yet and its creator calls, fn runs directly. */
int loop_call(struct loop *loop, int (*fn)(void *arg), void *arg);

/* Lets a thread that would only wait for its posted jobs run them itself, which saves two wake-ups. From
 * loop_help_begin() on, the thread's posts do not wake the loop, so it must call loop_help() before it waits for them.
 * loop_help() runs the loop's work on the calling thread if the loop sleeps. The caller must hold no lock then that a
 * job takes. */
void loop_help_begin(void);
void loop_help(void);

/* Call this from a loop's callback. If the callback runs on another thread, which does the loop's work in loop_help(),
 * this defers the job until that thread has left the loop, and returns true. */
bool loop_help_defer(struct loop_job *job);

/* ---- hooks: they run once at the end of an iteration ---- */

struct loop_hook {
    struct loop_hook *next;
    void (*run)(struct loop_hook *hook);
    bool queued;
};

static inline void loop_hook_init(struct loop_hook *hook, void (*run)(struct loop_hook *hook))
{
    *hook = (struct loop_hook){.run = run};
}

/* Runs the hook once at the end of this iteration. A second call before that has no effect. The ops that the hook
 * submits go out with the next system call. A hook that queues itself again runs in the next iteration, which will not
 * sleep. */
void loop_at_iteration_end(struct loop *loop, struct loop_hook *hook);

/* Dequeues the hook, if it is queued. */
void loop_hook_cancel(struct loop *loop, struct loop_hook *hook);

/* ---- timers ---------------------------------------------------------------------------------------------------- */

/* A timer, as a node of an intrusive pairing heap (Fredman et al. 1986). Starting a timer cannot fail and costs a
 * few instructions, and so does stopping a deadline that nobody has missed. Timers fire in the order of their times,
 * then of their starts. */
struct loop_timer {
    struct loop_timer *child, *next, *prev; /* prev: left sibling, or parent of the first child; NULL: not running */
    uint64_t at_ns, sequence;
    /* Runs on the loop; the timer has stopped by then, and may be started again. */
    void (*fire)(struct loop_timer *timer);
};

static inline void loop_timer_init(struct loop_timer *timer, void (*fire)(struct loop_timer *timer))
{
    *timer = (struct loop_timer){.fire = fire};
}

/* Starts the timer for at_ns by clock_ns(). A time in the past fires in the next iteration. A running timer is
 * moved. */
void loop_timer_start(struct loop *loop, struct loop_timer *timer, uint64_t at_ns);

/* Stops the timer, if it runs. */
void loop_timer_stop(struct loop *loop, struct loop_timer *timer);

static inline bool loop_timer_running(const struct loop_timer *timer)
{
    return timer->prev != NULL;
}

/* ---- ops ------------------------------------------------------------------------------------------------------- */

/* One asynchronous I/O operation. It must be zeroed, or finished, before submission. Only the loop uses its fields. */
struct io_op {
    void (*done)(struct io_op *op, int result); /* may free or submit op again */
    struct loop *loop;
    struct list all; /* links the op into the loop's list of all ops in flight */
    union {
        struct list link; /* links the op into the backend's list in which it waits */
        struct loop_job job;
        struct io_task task;
    };
    int fd, result;
    uint8_t kind, state;
    bool cancelled;
    uint32_t arg; /* a poll's events, a message's flags, or with epoll whether a connect has begun */
    union {
        struct {
            void *p; /* buffer, iovec, msghdr, address or argument */
            uint64_t n, offset;
        };
        struct msghdr message; /* the message header that io_sendmsg uses */
        struct {
            int (*work)(void *arg);
            void *work_arg;
        };
        struct {
            uint64_t file_offset, file_n;
            int file_fd;
        };
    };
};

/* Returns whether the op is in flight: submitted, and its done function not called yet. */
static inline bool io_op_busy(const struct io_op *op)
{
    return op->state != 0;
}

/* Requests an early end. done still runs, once, later. The call has no effect on an op that is not in flight. */
void io_cancel(struct io_op *op);

/* Sockets. Streams: counts may be short, 0 from a receive is the peer's end. A peer that went away is -EPIPE or
 * -ECONNRESET, never a signal. At most one receive and one send in flight per socket. A unix socket whose peer sends
 * descriptors is read by io_recvmsg. io_accept's result is the new
 * descriptor, non-blocking and close-on-exec. */
void io_accept(struct loop *loop, struct io_op *op, int fd, void (*done)(struct io_op *, int));
void io_connect(struct loop *loop, struct io_op *op, int fd, const struct sockaddr *address, socklen_t n,
                void (*done)(struct io_op *, int));
void io_recv(struct loop *loop, struct io_op *op, int fd, void *p, size_t n, void (*done)(struct io_op *, int));
void io_send(struct loop *loop, struct io_op *op, int fd, const void *p, size_t n, void (*done)(struct io_op *, int));

/* Receive and send with ancillary data (descriptors, see net.h). flags as for sendmsg(2); MSG_NOSIGNAL and
 * MSG_CMSG_CLOEXEC are added. */
void io_recvmsg(struct loop *loop, struct io_op *op, int fd, struct msghdr *message, int flags,
                void (*done)(struct io_op *, int));
void io_sendmsg(struct loop *loop, struct io_op *op, int fd, const struct msghdr *message, int flags,
                void (*done)(struct io_op *, int));

/* Sends from a file into a socket, without a copy in our memory. The loop sends the pages in the page cache, and a file
 * thread the rest, so a slow disk stalls nobody. Result: the bytes sent, which may be fewer; 0: end of file. */
void io_sendfile(struct loop *loop, struct io_op *op, int socket_fd, int file_fd, uint64_t offset, uint64_t n,
                 void (*done)(struct io_op *, int));

/* Waits once until fd is ready for any of events (POLLIN, POLLOUT; errors and hang-up always count). Result: the
 * ready events. */
void io_poll(struct loop *loop, struct io_op *op, int fd, uint32_t events, void (*done)(struct io_op *, int));

/* Reads a file at an offset. The count may be short at the end of the file and on errors. */
void io_read(struct loop *loop, struct io_op *op, int fd, void *p, size_t n, uint64_t offset,
             void (*done)(struct io_op *, int));

/* Runs work(arg) on a file thread. The op's result is what work() returns. This is for calls that may block and have
 * no dedicated op (open, rename, statfs, getaddrinfo, database reads). A cancellation prevents the call only if it
 * has not begun. */
void io_work(struct loop *loop, struct io_op *op, int (*work)(void *arg), void *arg, void (*done)(struct io_op *, int));

/* ---- sockets and foreign descriptors --------------------------------------------------------------------------- */

/* Closes a socket, or any descriptor that an op has used. No op on it may be in flight. fd may be -1. Returns -1. */
int loop_close(struct loop *loop, int fd);

struct net_address;
/* Like net_socket(), for a socket that this loop will use. */
int loop_socket(struct loop *loop, const struct net_address *address, int *ret);

/* Watches the readiness of a descriptor that belongs to a library (libcurl's multi interface), level-triggered: ready()
 * is called again as long as the descriptor is. The library may close the descriptor right after io_watch_stop(). */
struct io_watch {
    struct io_op op;
    struct loop *loop;
    int fd;          /* -1: not watching */
    uint32_t events; /* POLLIN | POLLOUT */
    bool stopping;
    void (*ready)(struct io_watch *watch, uint32_t events);
    void (*stopped)(struct io_watch *watch);
};

void io_watch_start(struct loop *loop, struct io_watch *watch, int fd, uint32_t events,
                    void (*ready)(struct io_watch *watch, uint32_t events));

/* Changes the watched events. May be called from ready(). */
void io_watch_change(struct io_watch *watch, uint32_t events);

/* Stops the watch. ready() is not called any more. The memory is the caller's again when stopped(watch) has run,
 * which is once, on the loop, in a later step. */
void io_watch_stop(struct io_watch *watch, void (*stopped)(struct io_watch *watch));
