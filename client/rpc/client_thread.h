/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares per-thread settings for the library's blocking calls (curvine_run(), calls by path, client_query(),
 * client_query_worker()). With them a daemon works for several users through one handle, and stops without waiting for
 * deadlines. Not part of the public library.
 */
#pragma once

#include <semaphore.h>
#include <stdatomic.h>

#include "client/curvine.h"
#include "wire/message.h"

struct client_thread {
    const struct curvine_caller *caller; /* the caller of requests that name none; NULL: this process */
    uint32_t head_flags;                 /* enum op_flag */
    const _Atomic bool *give_up;         /* once it is true, a call that waits is cancelled; may be NULL */
    uint64_t fresh_ms;  /* with OP_FRESH: accept names that were listed since this clock_ms(); 0: none */
    uint32_t job_names; /* with fresh_ms: how many names will be looked up in the directory of this call's path */
};

extern _Thread_local struct client_thread client_thread;

/* Returns the flags for this thread's requests: client_thread.head_flags, plus how old a store's listing may be, as
 * computed from client_thread.fresh_ms. */
uint32_t client_thread_flags(void);

/* How fresh the names must be that a job looks up by path, and how many it will look up. They are sent beside
 * client_thread_flags(): see REC op_head. */
struct client_job {
    uint64_t fresh_ms;
    uint32_t names;
};

/* The head with this thread's caller, for messages of client_query() whose permissions are checked. */
struct rec_op_head client_thread_head(void);

struct loop;
/* Wait until the loop posts `ended`. If the thread gives up first, cancel(arg) runs on the loop, perhaps several
 * times. */
void client_thread_wait(struct loop *loop, sem_t *ended, int (*cancel)(void *arg), void *arg);
