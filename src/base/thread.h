/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Threads and timed waits. Every thread of the product starts here, and has a name that logs and top(1) show.
 * Deadlines are times of clock_ns(), and UINT64_MAX is never. Setting the wall clock changes no wait.
 */
#pragma once

#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>
#include <stdint.h>

/* A background thread that works, rests, and ends on request. A zeroed struct is a thread that has not started. It
 * needs no _fini. */
struct thread {
    size_t stack_bytes; /* the size of the stack, set before the start; 0: the default */
    pthread_t id;
    bool running; /* started and not yet joined; only its owner reads this */
    _Atomic bool stopping;
    pthread_mutex_t lock; /* protects woken */
    pthread_cond_t changed;
    bool woken;
};

int thread_start(struct thread *t, const char *name, void *(*run)(void *arg), void *arg);
/* Ends the thread's current or next thread_rest(). Any thread may call this. */
void thread_wake(struct thread *t);
/* Requests that the thread ends. Any thread may call this. */
void thread_stop(struct thread *t);
/* For the owner: requests that the thread ends, and waits for that. The thread need not have started. */
void thread_join(struct thread *t);

/* The thread itself calls these to wait until the deadline. thread_wake() ends thread_rest() early, but not
 * thread_sleep(). Both return false when the thread must end. */
bool thread_rest(struct thread *t, uint64_t until_ns);
bool thread_sleep(struct thread *t, uint64_t until_ns);

/* Starts a plain named thread, without struct thread's waking and stopping, for one that waits on a queue or a socket.
 * If ret is NULL, the thread is detached. */
int thread_spawn(const char *name, size_t stack_bytes, void *(*run)(void *arg), void *arg, pthread_t *ret);

/* The timed waits below return false if the time ran out. thread_cond_wait() may also wake spuriously, as
 * pthread_cond_wait() may. */
bool thread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t until_ns);
bool thread_sem_wait(sem_t *sem, uint64_t until_ns);
bool thread_mutex_lock(pthread_mutex_t *lock, uint64_t until_ns);
