/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Delivers the notices that invalidate clients' metadata leases, and wakes the responses that wait for
 * acknowledgements.
 */
#include "base/clock.h"
#include "master/core/master_leases.h"

/* Wakes a network loop. The caller of this and the next three functions holds the lock. */
static void wake(struct lease_post *p)
{
    if (!p->woken)
        loop_post(p->loop, &p->wake);
    p->woken = true;
}

static void wake_waiting(struct master_leases *l)
{
    for (struct list *e; (e = list_pop_front(&l->waiting));)
        wake(list_entry(e, struct lease_post, of_waiting));
}

static void on_due(struct lease_holder *h, bool urgent)
{
    struct lease_line *line = h->line;
    if (list_empty(&line->of_due))
        list_push_back(&line->post->due, &line->of_due);
    if (urgent)
        wake(line->post);
}

/* Returns the connection's lease holder, or NULL if the connection's session has ended, or has moved to another
 * connection. */
static struct lease_holder *holder_of(const struct lease_line *line)
{
    struct lease_holder *h = leases_holder(&line->post->leases->table, line->session);
    return h && h->line == line ? h : NULL;
}

/* ---- the table ---- */

static struct leases *lock(void *arg, uint64_t *ret_now_ns)
{
    struct master_leases *l = arg;
    pthread_mutex_lock(&l->lock);
    *ret_now_ns = clock_ns();
    return &l->table;
}

static void unlock(void *arg)
{
    pthread_mutex_unlock(&((struct master_leases *)arg)->lock);
}

int master_leases_init(struct master_leases *l, struct meta *m, uint32_t lease_ms)
{
    pthread_mutex_init(&l->lock, NULL);
    list_init(&l->waiting);
    meta_on_leases(m, &(struct meta_lease_lock){lock, unlock, l});
    return leases_init(&l->table, lease_ms, on_due);
}

void master_leases_fini(struct master_leases *l)
{
    leases_fini(&l->table);
    pthread_mutex_destroy(&l->lock);
}

void master_leases_lead(struct master_leases *l, const struct meta *m)
{
    pthread_mutex_lock(&l->lock);
    leases_reset(&l->table, clock_ns());
    meta_inherit_leases(m, &l->table);
    pthread_mutex_unlock(&l->lock);
}

void master_leases_end(struct master_leases *l, uint64_t session)
{
    pthread_mutex_lock(&l->lock);
    leases_end(&l->table, session);
    wake_waiting(l);
    pthread_mutex_unlock(&l->lock);
}

/* ---- network loops ---- */

void lease_post_init(struct lease_post *p, struct master_leases *l, struct loop *loop,
                     void (*run)(struct loop_job *job))
{
    *p = (struct lease_post){.leases = l, .loop = loop, .wake.run = run};
    list_init(&p->due);
    list_init(&p->of_waiting);
}

/* Takes the queued notices of the next connection that has any. */
static struct lease_line *take_due(struct lease_post *p, struct msg_notices *m, struct buf *queue)
{
    struct lease_line *found = NULL;
    pthread_mutex_lock(&p->leases->lock);
    for (struct list *e; !found && (e = list_pop_front(&p->due));) {
        struct lease_holder *h = holder_of(list_entry(e, struct lease_line, of_due));
        if (!h || !h->queued)
            continue;
        found = h->line;
        *queue = h->queue;
        *m = (struct msg_notices){.holder = h->number, .notices = wire_list_of(queue, h->queued)};
        h->queue = (struct buf){};
        h->queued = 0;
    }
    pthread_mutex_unlock(&p->leases->lock);
    return found;
}

void lease_post_send(struct lease_post *p)
{
    static const struct frame_header header = {.type = MSG_notices, .flags = FRAME_ONE_WAY};
    struct msg_notices m;
    struct buf queue;
    for (const struct lease_line *line; (line = take_due(p, &m, &queue));) {
        struct rpc_conn *conn = rpc_peer_conn(line->peer);
        int r = rpc_conn_send(conn, &header, msg_notices_desc(), &m);
        if (r < 0) /* close the connection: no later response may reach a holder that has missed a notice */
            rpc_conn_close(conn, r);
        buf_fini(&queue);
    }
}

void lease_post_woken(struct lease_post *p)
{
    pthread_mutex_lock(&p->leases->lock);
    p->woken = false;
    pthread_mutex_unlock(&p->leases->lock);
    lease_post_send(p);
}

bool lease_post_settled(struct lease_post *p, struct lease_barrier *barrier, uint64_t now_ns)
{
    if (!barrier->deadline_ns)
        return true;
    pthread_mutex_lock(&p->leases->lock);
    bool settled = leases_settled(&p->leases->table, barrier, now_ns);
    if (!settled && list_empty(&p->of_waiting))
        list_push_back(&p->leases->waiting, &p->of_waiting);
    pthread_mutex_unlock(&p->leases->lock);
    return settled;
}

void lease_post_rest(struct lease_post *p)
{
    pthread_mutex_lock(&p->leases->lock);
    list_remove(&p->of_waiting);
    pthread_mutex_unlock(&p->leases->lock);
}

/* ---- connections ---- */

uint64_t lease_line_renew(struct lease_line *line, struct lease_post *p, struct rpc_peer *peer,
                          const struct msg_session_renew *m)
{
    if (line->session != m->session) {
        lease_line_lost(line);
        *line = (struct lease_line){.post = p, .peer = peer, .session = m->session};
        list_init(&line->of_due);
    }
    pthread_mutex_lock(&p->leases->lock);
    uint64_t number = leases_renew(&p->leases->table, m->session, m->listens, line, clock_ns());
    pthread_mutex_unlock(&p->leases->lock);
    return number;
}

void lease_line_acknowledge(struct lease_line *line, const struct msg_notices_seen *m)
{
    if (!line->post)
        return;
    struct master_leases *l = line->post->leases;
    pthread_mutex_lock(&l->lock);
    struct lease_holder *h = holder_of(line);
    if (h && m->untracked_ms)
        leases_untracked(&l->table, h, m->untracked_ms, clock_ns());
    if (h)
        leases_acknowledge(&l->table, h, m->stamp);
    wake_waiting(l);
    pthread_mutex_unlock(&l->lock);
}

void lease_line_lost(struct lease_line *line)
{
    if (!line->post)
        return;
    struct master_leases *l = line->post->leases;
    pthread_mutex_lock(&l->lock);
    struct lease_holder *h = holder_of(line);
    if (h)
        h->line = NULL;
    list_remove(&line->of_due);
    pthread_mutex_unlock(&l->lock);
}
