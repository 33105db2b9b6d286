/* SPDX-License-Identifier: Apache-2.0 */
/* The gateway's thread pool for blocking work. Its threads make the libcurvine calls of HTTP requests, so that network
 * threads never wait for the cluster (helpers.h). */
#include "gateway/helpers.h"

#include "base/log.h"
#include "client/rpc/client_thread.h"
#include "gateway/arena.h"

#define THREADS_MAX 512u
#define STACK_BYTES (4u << 20) /* the stack is large, because a listing recurses for each directory of a key */

struct helpers {
    struct thread_pool pool;
    _Atomic bool give_up;
};

static void run_helper_job(struct thread_task *task)
{
    static const struct curvine_caller root = {};
    struct helper_job *job = container_of(task, struct helper_job, task);
    client_thread = (struct client_thread){.caller = &root, .give_up = &job->helpers->give_up};
    job->run(job);
}

void helpers_post(struct helpers *h, struct helper_job *job, void (*run)(struct helper_job *job))
{
    job->helpers = h;
    job->run = run;
    thread_pool_post(&h->pool, &job->task, run_helper_job);
}

struct helpers *helpers_new(void)
{
    struct helpers *h = must_have(calloc(1, sizeof(*h)));
    int r = thread_pool_init(&h->pool, "helper", THREADS_MAX, STACK_BYTES);
    if (r < 0)
        log_fatal(r, "start a thread");
    return h;
}

void helpers_give_up(struct helpers *h)
{
    h->give_up = true;
}

void helpers_free(struct helpers *h)
{
    thread_pool_fini(&h->pool);
    free(h);
}
