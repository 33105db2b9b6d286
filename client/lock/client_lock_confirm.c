/* SPDX-License-Identifier: Apache-2.0 */
/* Confirms our locks when the leader queries whether they are still held, one query at a time. One confirmation serves
 * all queries that came during the previous one. */
#include "base/clock.h"
#include "client/lock/client_locks.h"

#define PAUSE_STEP_NS (NS_PER_MS / 4)
#define PAUSE_STEPS   128u

static void begin(struct client_locks *k)
{
    const struct msg_locks_confirm *received = &k->confirm.received, *begun = &k->confirm.begun;
    if (k->confirm.busy || !k->closes || k->cv->state == CLIENT_CLOSING ||
        (received->round == begun->round && received->question == begun->question))
        return;
    k->confirm.begun = *received;
    k->confirm.busy = true;
    k->confirm.checks = 0;
    k->closes->begin(k->closes);
    loop_timer_start(k->cv->loop, &k->confirm.timer, 0);
}

/* Ends a confirmation. After an error we do not retry, since the leader repeats its query in its next response to
 * locks_wait. */
static void on_confirmed(struct client_master_call *m, int result)
{
    struct client_locks *k = container_of(m, struct client_locks, confirm.call);
    client_master_call_fini(m);
    k->confirm.busy = false;
    if (result < 0)
        k->confirm.begun.question = 0;
    else
        begin(k);
}

static void poll_confirm(struct loop_timer *timer)
{
    struct client_locks *k = container_of(timer, struct client_locks, confirm.timer);
    if (!k->closes)
        return;
    if (!k->closes->are_served(k->closes)) {
        k->confirm.checks += k->confirm.checks < PAUSE_STEPS;
        return loop_timer_start(k->cv->loop, timer, clock_ns() + k->confirm.checks * PAUSE_STEP_NS);
    }
    k->confirm.call = (struct client_master_call){};
    client_master_call(k->cv, &k->confirm.call, MSG_locks_confirm, false, false, msg_locks_confirm_desc(),
                       &k->confirm.begun, UINT64_MAX, on_confirmed);
}

void client_locks_confirm(struct client_locks *k, const struct msg_locks_confirm *m)
{
    k->confirm.received = *m;
    begin(k);
}

void client_locks_confirm_init(struct client_locks *k)
{
    loop_timer_init(&k->confirm.timer, poll_confirm);
}

/* Returns whether the leader may have a lock of ours on the inode. Queued requests count too: an unlock removes the
 * lock from our local table at once, but stays in the queue until the leader has responded. */
bool client_may_hold_lock(const struct curvine *cv, uint64_t inode)
{
    return lock_table_first(&cv->locks->copy.table, inode) || link_table_find(&cv->locks->queue_heads, inode);
}

struct closes_args {
    struct client_locks *locks;
    struct client_closes *closes;
};

static int set_here(void *arg)
{
    const struct closes_args *s = arg;
    s->locks->closes = s->closes;
    return 0;
}

void client_closes_set(struct curvine *cv, struct client_closes *c)
{
    (void)loop_call(cv->loop, set_here, &(struct closes_args){cv->locks, c});
}
