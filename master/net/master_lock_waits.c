/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the long poll by which a client waits for file locks (MSG locks_wait). */
#include "master/net/master_lock_waits.h"

#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "master/net/master_net.h"

#define PARKED_MS 500 /* a stopping master waits this long for a parked poll */

struct lock_poll {
    struct link link; /* link in the table of waiting polls, keyed by session */
    bool parked; /* the poll is waiting; guarded by the lock. The thread that clears this must arrange the response */
    struct master_net *net;
    struct rpc_request *rpc;
    struct msg_locks_wait message;
    struct loop_timer timer;
    struct loop_job job;
};

static bool unpark(struct master_lock_waits *w, struct lock_poll *q)
{
    if (!q->parked)
        return false;
    q->parked = false;
    link_table_remove(&w->parked, &q->link);
    return true;
}

/* Parks the poll until the applier wakes it, or its timer expires. The caller holds [R], so the applier cannot wake a
 * request between the check and the parking. */
static void park(struct lock_poll *q)
{
    struct master_lock_waits *w = q->net->o->lock_waits;
    loop_timer_start(q->net->loop, &q->timer, clock_ns() + PARKED_MS * NS_PER_MS);
    pthread_mutex_lock(&w->lock);
    q->parked = true;
    link_table_add(&w->parked, &q->link, q->message.session);
    pthread_mutex_unlock(&w->lock);
}

static void check_woken(struct lock_poll *q, bool may_park)
{
    struct master_net *n = q->net;
    struct buf waiter_ids cleanup(buf_fini) = {};
    struct msg_locks_wait_response a = {.seen = q->message.seen};
    master_core_read_lock(n->core);
    bool own = meta_session_is_of(n->core->meta, q->message.session, master_peer_rights(rpc_peer_user(q->rpc->peer)));
    int r = own ? meta_locks_woken(n->core->meta, q->message.session, &a.seen, &waiter_ids) : 0;
    a.question = own ? meta_locks_question(n->core->meta, q->message.session) : 0;
    bool parks = may_park && r == 0 && a.seen == q->message.seen;
    if (parks)
        park(q);
    master_core_unlock(n->core);
    if (parks)
        return;
    a.waiter_ids = (struct text){(const char *)waiter_ids.p, (uint32_t)waiter_ids.n};
    loop_timer_stop(n->loop, &q->timer);
    rpc_respond(q->rpc, r, 0, msg_locks_wait_response_desc(), &a);
    free(q);
}

static void woken_run(struct loop_job *job)
{
    check_woken(container_of(job, struct lock_poll, job), false);
}

static void on_timer(struct loop_timer *timer)
{
    struct lock_poll *q = container_of(timer, struct lock_poll, timer);
    struct master_lock_waits *w = q->net->o->lock_waits;
    pthread_mutex_lock(&w->lock);
    bool ours = unpark(w, q);
    pthread_mutex_unlock(&w->lock);
    if (ours)
        check_woken(q, false);
}

/* Wakes the session's parked poll. Runs on the applier. */
static void wake(void *arg, uint64_t session, uint64_t waiter_id)
{
    struct master_lock_waits *w = arg;
    pthread_mutex_lock(&w->lock);
    for (struct link *l; (l = link_table_find(&w->parked, session));) {
        struct lock_poll *q = container_of(l, struct lock_poll, link);
        unpark(w, q);
        loop_post(q->net->loop, &q->job);
    }
    pthread_mutex_unlock(&w->lock);
}

void master_lock_waits_request(struct master_net *n, struct rpc_request *rpc)
{
    struct msg_locks_wait message;
    int r = msg_locks_wait_decode(rpc->body, rpc->header.body_len, &message);
    if (r < 0 || !master_core_leads(n->core))
        return master_core_refuse(n->core, rpc, r < 0 ? r : -CV_NOT_LEADER);
    struct lock_poll *q = malloc(sizeof(*q));
    if (!q)
        return master_core_refuse(n->core, rpc, -ENOMEM);
    *q = (struct lock_poll){.net = n, .rpc = rpc, .message = message, .job.run = woken_run};
    loop_timer_init(&q->timer, on_timer);
    check_woken(q, true);
}

int master_lock_waits_init(struct master_lock_waits *w, struct meta *m)
{
    pthread_mutex_init(&w->lock, NULL);
    meta_on_lock_wake(m, wake, w);
    return link_table_init(&w->parked);
}

void master_lock_waits_fini(struct master_lock_waits *w)
{
    link_table_fini(&w->parked);
    pthread_mutex_destroy(&w->lock);
}
