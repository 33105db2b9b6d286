/* SPDX-License-Identifier: Apache-2.0 */
/* A thread of the worker that works in plain sequence: it asks the leader and waits for the answer, rests, and keeps to a rate. */
#pragma once

#include <pthread.h>

#include "worker/worker_master.h"

struct copy_thread {
    struct loop *loop; /* the back loop */
    struct worker_master *master;
    pthread_t thread;
    bool running;
    _Atomic bool stopping;

    pthread_mutex_t lock; /* guards woken */
    pthread_cond_t wake;
    bool woken;
};

void copy_thread_init(struct copy_thread *t, struct loop *loop, struct worker_master *master);
int copy_thread_start(struct copy_thread *t, const char *name, void *(*run)(void *arg), void *arg);
/* Any thread. */
void copy_thread_wake(struct copy_thread *t);
void copy_thread_stop(struct copy_thread *t);
/* After copy_thread_stop() and worker_master_stop(), while the back loop still runs. */
void copy_thread_join(struct copy_thread *t);
void copy_thread_fini(struct copy_thread *t);

/* ---- on the thread ---- */

/* Rest until then (clock_ns()), or until it is woken if may_wake. Returns false when it is to stop. */
bool copy_thread_rest(struct copy_thread *t, uint64_t until_ns, bool may_wake);
/* So many bytes were moved since began_ns. Rest until that is no more than *rate a second, which may change meanwhile; 0: no limit. */
void copy_thread_pace(struct copy_thread *t, uint64_t began_ns, uint64_t bytes, uint64_t (*rate)(void *arg), void *arg);
/* The answer's body replaces *answer, which may be NULL. Errors: the message's; -CV_DEADLINE; -CV_STOPPING. */
int copy_thread_ask(struct copy_thread *t, uint16_t type, const void *message, struct buf *answer);
