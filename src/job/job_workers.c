/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a job's requests to workers. The loss of a worker fails no file: the call waits until the worker is back or
 * another takes over. */
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/rpc/client_questions.h"
#include "job/job_pass.h"
#include "wire/space.h"

#define MAP_MS       1000 /* a cluster map that is older than this is fetched again */
#define AGAIN_MS     200
#define LOST_MS      120000 /* how long to wait for a worker that the master counts as up, but that we cannot reach */
#define OWNERS_MAX   16
#define RESPONSE_BIT 0x8000

int job_workers_refresh(struct job_pass *p)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    int r = cluster_map_get(p->cv, &map);
    if (r == 0 && p->began.job.kind == JOB_PIN) /* the pin budget depends on the space of all workers */
        r = cluster_map_settle(p->cv, &map);
    if (r < 0)
        return r;
    pthread_mutex_lock(&p->mutex);
    cluster_map_fini(&p->map);
    p->map = map;
    map = (struct cluster_map){};
    p->map_ms = clock_ms();
    pthread_mutex_unlock(&p->mutex);
    return 0;
}

/* Takes the pass's mutex, and refreshes the cluster map if it is old. One thread fetches a new map while the others
 * continue with the old one. */
static void lock_map(struct job_pass *p)
{
    pthread_mutex_lock(&p->mutex);
    if (clock_ms() - p->map_ms < MAP_MS)
        return;
    p->map_ms = clock_ms();
    pthread_mutex_unlock(&p->mutex);
    (void)job_workers_refresh(p);
    pthread_mutex_lock(&p->mutex);
}

static bool is_up(const struct cluster_map *m, uint64_t worker)
{
    for (unsigned i = 0; i < m->count; i++)
        if (m->members[i].worker == worker)
            return m->members[i].up;
    return false;
}

/* Pauses before the next try after `worker` has not responded, or fails the pass if waiting is useless. `worker` is 0
 * if no worker is up. */
static int wait_after_loss(struct job_pass *p, uint64_t worker, uint64_t *since_ms)
{
    char why[JOB_WHY_SIZE];
    lock_map(p);
    const bool others = cluster_any_up(&p->map, worker);
    pthread_mutex_unlock(&p->mutex);
    *since_ms = *since_ms ? *since_ms : clock_ms();
    const bool late = clock_ms() - *since_ms > LOST_MS;
    if ((p->impatient && !others) || (late && !worker)) {
        job_run_stop(p->run, -CV_NO_WORKER, NULL);
    } else if (late) {
        snprintf(why, sizeof(why), "worker %016llx is up, but the job cannot reach its data port",
                 (unsigned long long)worker);
        job_run_stop(p->run, -CV_UNREACHABLE, why);
    }
    return job_run_wait(p->run, AGAIN_MS) ? -ECANCELED : 0;
}

bool job_workers_is_loss(int error)
{
    return error == -CV_UNREACHABLE || error == -CV_CLOSED || error == -CV_STOPPING || error == -CV_NO_WORKER;
}

int job_workers_call(struct job_pass *p, uint64_t worker, struct job_call *c)
{
    for (uint64_t since_ms = 0;;) {
        lock_map(p);
        const bool up = is_up(&p->map, worker);
        pthread_mutex_unlock(&p->mutex);
        if (!up)
            return -CV_NO_WORKER;
        c->body.n = 0;
        int r = client_query_worker(p->cv, worker, c->type, message_desc(c->type), c->message, NULL, 0, c->timeout_ms,
                                    &c->body);
        if (r == -CV_STORE_WORKS)
            return wire_decode(message_desc(c->type | RESPONSE_BIT), c->body.p, c->body.n, c->response) ?: r;
        if (!job_workers_is_loss(r))
            return r ? r : wire_decode(message_desc(c->type | RESPONSE_BIT), c->body.p, c->body.n, c->response);
        r = wait_after_loss(p, worker, &since_ms);
        if (r < 0)
            return r;
    }
}

uint64_t job_workers_owner(struct job_pass *p, uint64_t inode, uint32_t index)
{
    uint64_t order[OWNERS_MAX], owner = 0;
    lock_map(p);
    const unsigned n = place_order(p->map.members, p->map.count, inode, index, OWNERS_MAX, order);
    for (unsigned i = 0; i < n && !owner; i++)
        owner = is_up(&p->map, order[i]) ? order[i] : 0;
    pthread_mutex_unlock(&p->mutex);
    return owner;
}

int job_workers_call_owner(struct job_pass *p, uint64_t inode, uint32_t index, uint64_t *worker, struct job_call *c)
{
    for (uint64_t since_ms = 0;; *worker = 0) {
        *worker = *worker ? *worker : job_workers_owner(p, inode, index);
        int r = *worker ? job_workers_call(p, *worker, c) : wait_after_loss(p, 0, &since_ms);
        if (*worker ? r != -CV_NO_WORKER : r < 0)
            return r;
    }
}

/* Allocates a request for each worker that is up. Returns NULL if memory runs out. */
static struct client_question *questions_for_all(struct job_pass *p, const struct job_call *c, unsigned *ret_count)
{
    unsigned count = 0;
    lock_map(p);
    struct client_question *questions = calloc(p->map.count + 1, sizeof(*questions));
    for (unsigned i = 0; questions && i < p->map.count; i++)
        if (p->map.members[i].up)
            questions[count++] = (struct client_question){p->map.members[i].worker, c->message};
    pthread_mutex_unlock(&p->mutex);
    *ret_count = count;
    return questions;
}

/* Calls all workers at once. Returns how many have responded. A worker that was lost is called again alone, until it
 * is back or down. */
static int call_in_parallel(struct job_pass *p, struct job_call *c,
                            void (*each)(uint64_t worker, const void *response, void *arg), void *arg)
{
    unsigned count;
    struct client_question *questions cleanup(freep) = questions_for_all(p, c, &count);
    int r = !questions ? -ENOMEM : count ? client_query_workers(p->cv, c->type, questions, count, c->timeout_ms) : 0;
    if (r < 0)
        return r;
    int responses = 0;
    for (struct client_question *q = questions; q < questions + count; q++) {
        int error =
            q->result ?: wire_decode(message_desc(c->type | RESPONSE_BIT), q->response.p, q->response.n, c->response);
        if (r == 0 && job_workers_is_loss(error))
            error = job_workers_call(p, q->worker, c);
        if (error == 0)
            each(q->worker, c->response, arg);
        responses += error == 0;
        r = r ?: error == -CV_NO_WORKER ? 0 : error;
        buf_fini(&q->response);
    }
    return r ?: responses;
}

int job_workers_call_all(struct job_pass *p, struct job_call *c,
                         void (*each)(uint64_t worker, const void *response, void *arg), void *arg)
{
    for (uint64_t since_ms = 0;;) {
        int r = call_in_parallel(p, c, each, arg);
        if (r != 0 || (r = wait_after_loss(p, 0, &since_ms)) < 0)
            return min(r, 0);
    }
}

static void add_cache_state(uint64_t worker, const void *response, void *arg)
{
    const struct msg_cache_look_response *a = response;
    struct job_cache_state *sum = arg;
    sum->members += hash_u64(worker ^ a->life);
    sum->evictions += a->evicted_bytes;
    sum->pinned_bytes += a->pinned_bytes;
    sum->subtree = a->subtree ?: sum->subtree;
}

int job_workers_query_cache(struct job_pass *p, bool pins, struct job_cache_state *ret)
{
    struct job_cache_state sum = {.evictions = 1};
    struct msg_cache_look_response a;
    struct job_call c cleanup(job_call_fini) = {MSG_cache_look, &(struct msg_cache_look){.pins = pins}, &a};
    int r = job_workers_call_all(p, &c, add_cache_state, &sum);
    if (r < 0)
        return r;
    pthread_mutex_lock(&p->mutex);
    for (unsigned i = 0; i < p->map.count; i++) {
        const struct rec_worker *w = &p->map.workers[i];
        sum.members += w->up && w->in ? hash_u64(w->worker + w->weight) : 0;
        sum.free_bytes += w->up && w->in ? w->capacity - min(w->capacity, w->dirty) : 0;
    }
    sum.free_bytes += space_trash_excess(&p->map.response.space);
    pthread_mutex_unlock(&p->mutex);
    sum.members |= 1;
    *ret = sum;
    return 0;
}

static uint64_t trash_excess(struct job_pass *p)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    return cluster_map_get(p->cv, &map) == 0 ? space_trash_excess(&map.response.space) : 0;
}

bool job_workers_await_trash(struct job_pass *p)
{
    enum {
        POLL_MS = 500,
        WAIT_MS = 15000,
        DELETE_MS = 3000 /* workers delete the blocks after their next heartbeat */
    };
    const uint64_t before = p->trash_stays ? 0 : trash_excess(p);
    for (unsigned ms = 0; before && ms < WAIT_MS && !job_run_wait(p->run, POLL_MS); ms += POLL_MS)
        if (trash_excess(p) < before)
            return !job_run_wait(p->run, DELETE_MS);
    p->trash_stays = true;
    return false;
}
