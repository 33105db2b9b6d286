/* SPDX-License-Identifier: Apache-2.0 */
/* Reports to the leader which locks we hold, and polls it for the waiting requests that should try again. */
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/lock/client_locks.h"

#define TICK_MS 500
/* After this long without a lock, we tell the leader that its successor need not wait for our report. */
#define IDLE_MS 10000

struct rec_op_head client_locks_head(void)
{
    return (struct rec_op_head){.uid = geteuid(), .gid = getegid(), .pid = (uint32_t)getpid()};
}

static void lose_lock(struct client_locks *k, struct lock_holder *h)
{
    struct curvine_file *f = h->user;
    log_warn(0, "process %u lost its lock on inode %llu: its writes fail until it unlocks or closes the file", h->pid,
             (unsigned long long)h->link.key);
    f->lock_lost = true;
    client_file_note(f);
    client_locks_drop(k, h);
}

static void lose_refused(struct client_locks *k, const struct wire_list *refused)
{
    rec_for_each (lock, l, refused) {
        struct lock_holder *h = lock_table_find(&k->copy.table, &k->self->account, &l);
        if (h)
            lose_lock(k, h);
    }
    k->round += refused->count > 0; /* report again, since the leader still has those owners' other ranges */
}

/* ---- rounds: reports of all our locks (client_locks.h) ---- */

static void on_report_done(struct client_master_call *m, int result)
{
    struct client_locks *k = container_of(m, struct client_locks, report.call);
    struct msg_locks_tell_response a;
    if (result == 0)
        result = msg_locks_tell_response_decode(m->response.p, m->response.n, &a);
    if (result == 0)
        lose_refused(k, &a.refused);
    client_master_call_fini(m);
    k->report.busy = false;
    if (k->cv->state == CLIENT_CLOSING || result < 0)
        return; /* the tick tries again */
    if (k->report.round != k->round)
        return client_locks_report(k);
    k->reported = k->listed = !k->reporting_idle;
    k->seen = 0;
    k->wake(k, 0);
    client_locks_listen(k);
}

static int list_locks(const struct client_locks *k, struct buf *list)
{
    int r = 0;
    list_for_each (e, &k->self->account.holders) {
        const struct lock_holder *h = list_entry(e, struct lock_holder, of_account);
        for (uint32_t i = 0; i < h->count && r == 0; i++) {
            const struct rec_lock l = lock_holder_get(h, i);
            r = rec_lock_append(list, &l);
        }
    }
    return r;
}

static bool is_idle(const struct client_locks *k)
{
    return !k->self->account.ranges && list_empty(&k->requests) && clock_ns() - k->used_ns > IDLE_MS * NS_PER_MS;
}

void client_locks_report(struct client_locks *k)
{
    struct buf list cleanup(buf_fini) = {};
    if (k->reported || k->report.busy || k->cv->state == CLIENT_CLOSING)
        return;
    k->listed = true;
    if (k->cv->resume.state)
        k->cv->resume.state->uses_locks = true;
    loop_timer_start(k->cv->loop, &k->tick, clock_ns() + TICK_MS * NS_PER_MS);
    if (list_locks(k, &list) < 0)
        return;
    k->report = (struct client_locks_call){.round = ++k->round, .busy = true};
    k->reporting_idle = is_idle(k);
    k->generation = k->cv->generation;
    struct msg_locks_tell m = {client_locks_head(), k->round, wire_list_of(&list, k->self->account.ranges),
                               k->reporting_idle, k->closes != NULL};
    m.head.flags = OP_DURABLE;
    client_master_call(k->cv, &k->report.call, MSG_locks_tell, false, false, msg_locks_tell_desc(), &m, UINT64_MAX,
                       on_report_done);
}

void client_locks_doubt(struct client_locks *k)
{
    k->reported = false;
    k->round++;
    if (k->listed)
        client_locks_report(k);
}

void client_locks_lost(struct client_locks *k)
{
    list_for_each_safe (e, &k->self->account.holders)
        lose_lock(k, list_entry(e, struct lock_holder, of_account));
    client_locks_doubt(k);
}

/* Reports our locks again if needed, also when the leader's generation has changed. A master that is elected again
 * keeps our connection but forgets our locks, and only its generation shows that. */
static void on_tick(struct loop_timer *timer)
{
    struct client_locks *k = container_of(timer, struct client_locks, tick);
    if (!k->listed)
        return;
    loop_timer_start(k->cv->loop, timer, clock_ns() + TICK_MS * NS_PER_MS);
    if (!k->report.busy && (!k->reported || k->generation != k->cv->generation || is_idle(k)))
        client_locks_doubt(k);
    client_locks_listen(k);
}

/* ---- waking ---- */

static void on_woken(struct client_master_call *m, int result)
{
    struct client_locks *k = container_of(m, struct client_locks, wait.call);
    struct msg_locks_wait_response a;
    if (result == 0)
        result = msg_locks_wait_response_decode(m->response.p, m->response.n, &a);
    if (result == 0 && k->wait.round == k->round) {
        k->seen = a.seen;
        if (a.question)
            client_locks_confirm(k, &(struct msg_locks_confirm){client_locks_head(), k->round, a.question});
        for (size_t at = 0; at + sizeof(uint64_t) <= a.waiter_ids.n; at += sizeof(uint64_t))
            k->wake(k, get_le64(a.waiter_ids.p + at));
    }
    client_master_call_fini(m);
    k->wait.busy = false;
    if (result == 0)
        client_locks_listen(k);
}

void client_locks_listen(struct client_locks *k)
{
    const bool needed = k->queued || (k->closes && k->self->account.ranges);
    if (!needed || !k->reported || k->wait.busy || k->cv->state == CLIENT_CLOSING)
        return;
    const struct msg_locks_wait m = {k->cv->session, k->seen};
    k->wait = (struct client_locks_call){.round = k->round, .busy = true};
    client_master_call(k->cv, &k->wait.call, MSG_locks_wait, false, true, msg_locks_wait_desc(), &m, UINT64_MAX,
                       on_woken);
}

static void on_woken_alone(void *arg, uint64_t session, uint64_t waiter_id)
{
    struct client_locks *k = arg;
    k->wake(k, waiter_id);
}

void client_locks_start(struct client_locks *k)
{
    loop_timer_init(&k->tick, on_tick);
    client_locks_confirm_init(k);
    k->copy.wake = on_woken_alone;
    k->copy.wake_arg = k;
}
