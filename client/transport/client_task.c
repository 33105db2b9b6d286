/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hands large copies and transfers (tasks) from the control loop to other threads. Data loops start with the first
 * task, and more when those are busy. So a process that reads little has one, whatever the host. A task owns all that
 * it touches, and takes no lock.
 *
 * The control loop copies, checks or transfers less than 128 KiB at a time, or 512 KiB with fewer than 4 cores. Larger
 * work is divided like this:
 *
 * - A data loop does block_read and block_write by TCP, with TLS and CRC, on its own connection. It also reads a local
 *   block that had to wait, and fills shared memory.
 * - The caller copies from a chunk to a reader, or from a writer to a write buffer, if it is waiting. Otherwise a
 *   data loop does.
 * - The thread that has the bytes sends the mount's response to a READ, straight from the chunks.
 * - The control loop sends content that follows a message on the unix socket. That happens if the local worker is
 *   full, or shares no memory.
 *
 * The number of loops doubles when they are busy for over a quarter of 50 ms. The loop with the fewest tasks gets the
 * next. A handle uses about 256 connections for them, or two to each worker if that is more. A forked child closes the
 * descriptors of all loops.
 *
 * While the control loop sleeps, a thread of cv-fuse or a data loop may run its own work in the loop's place
 * (loop_help()). That saves a wake-up. The thread makes any resulting copy only after it has left the loop
 * (loop_help_defer()). Cancelling a transfer never waits for the worker, and keeps the connection: rpc_conn_recall()
 * sends the rest from a copy, or drops it.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/os/host.h"
#include "base/log.h"
#include "client/client_options.h"
#include "client/transport/client_transport.h"

#define LOOP_MEMORY (UINT64_C(64) << 20) /* the memory that keeps one data loop busy */

struct client_tuning client_tuning;

int client_tasks_init(struct curvine *cv)
{
    struct client_tasks *s = &cv->content->tasks;
    const char *text = getenv("CURVINE_DATA_THREADS") ?: "";
    char *end;
    const unsigned long n = strtoul(text, &end, 10);
    if (*end || n > LOOP_GROUP_MAX)
        return log_error(-EINVAL, "CURVINE_DATA_THREADS=%s: give a number from 0 to %u", text, LOOP_GROUP_MAX);
    const char *rdma = getenv("CURVINE_RDMA") ?: "";
    if (*rdma && strcmp(rdma, "on") != 0 && strcmp(rdma, "off") != 0)
        return log_error(-EINVAL, "CURVINE_RDMA=%s: give on or off", rdma);
    s->rdma.limit = strcmp(rdma, "off") == 0 ? 0 : RDMA_BYTES_MAX;
    s->chosen_loops = client_tuning.data_threads ?: (uint32_t)n;
    s->memory_grows = !cv->options.memory_bytes || cv->options.memory_bytes == client_tuning.default_memory_bytes;
    return 0;
}

bool client_tasks_close(struct curvine *cv, void (*closed)(void *arg), void *arg)
{
    struct client_tasks *s = &cv->content->tasks;
    s->closed = s->count ? closed : NULL;
    s->closed_arg = arg;
    return s->count > 0;
}

void client_tasks_fini(struct curvine *cv)
{
    assert(!cv->content->tasks.count);
    loop_group_free(take(cv->content->tasks.loops));
}

/* Returns whether a memory copy of this size is worth handing to another thread. With at most one data loop, little
 * runs in parallel, so only larger copies are. */
bool client_task_pays(const struct curvine *cv, uint64_t bytes)
{
    const bool small_host = !cv->content->tasks.chosen_loops && host_defaults()->client_data_loops == 1;
    return bytes >= bound(client_task_bytes) * (small_host ? 4 : 1) && cv->state != CLIENT_CLOSING;
}

uint32_t client_task_loops(struct curvine *cv)
{
    static const struct loop_options options = {.name = "cv-data", .queue_entries = 128, .hidden_from_forks = true};
    const struct host_defaults *host = host_defaults();
    struct client_tasks *s = &cv->content->tasks;
    if (!s->loops && loop_group_new(cv->loop, &options, s->chosen_loops ?: host->client_data_loops, &s->loops) < 0)
        return 0;
    const uint32_t loops = loop_group_grow(cv->loop, s->chosen_loops ?: 1);
    if (s->memory_grows)
        cv->options.memory_bytes = max(cv->options.memory_bytes, min(loops * LOOP_MEMORY, host->client_memory_bytes));
    cv->content->memory_bytes = cv->options.memory_bytes;
    return loops;
}

/* Chooses a data loop for a task. With many workers, each is reached from a few loops only. */
struct loop_choice client_task_place(struct curvine *cv, const struct client_worker *w)
{
    const uint32_t loops = client_task_loops(cv);
    if (!w)
        return loop_group_take_among(cv->loop, 0, loops);
    return loop_group_take_among(cv->loop, (uint32_t)hash_u64(w->id),
                                 max((uint32_t)bound(client_links) / max(cv->content->worker_count, 1u), 2u));
}

static void on_started(struct loop_job *job)
{
    struct client_task *t = container_of(job, struct client_task, job);
    t->run(t);
}

static void on_back(struct loop_job *job)
{
    struct client_task *t = container_of(job, struct client_task, job);
    struct client_tasks *s = &t->cv->content->tasks;
    t->done(t);
    if (--s->count == 0 && s->closed)
        take(s->closed)(s->closed_arg);
}

void client_task_leave(struct curvine *cv, struct client_task *t)
{
    assert_on_loop(cv->loop);
    t->cv = cv;
    t->at = (struct loop_choice){};
    t->job.run = on_started;
    cv->content->tasks.count += t->done != NULL;
}

void client_task_start_at(struct curvine *cv, struct client_task *t, struct loop_choice at)
{
    client_task_leave(cv, t);
    t->at = at;
    loop_post(at.loop, &t->job);
}

void client_task_start(struct curvine *cv, struct client_task *t)
{
    if (loop_help_defer(&t->job))
        client_task_leave(cv, t);
    else
        client_task_start_at(cv, t, client_task_place(cv, NULL));
}

void client_task_end(struct client_task *t)
{
    struct curvine *cv = t->cv;
    const bool helps = t->at.index && cv->content->tasks.loops_help;
    loop_group_release(cv->loop, t->at.index);
    if (!t->done)
        return;
    t->job.run = on_back;
    if (helps)
        loop_help_begin();
    loop_post(cv->loop, &t->job);
    if (helps)
        loop_help();
}
