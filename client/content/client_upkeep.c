/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the state of open files current: applies the leader's notices to them, and renews or ends their leases. */
#include "base/clock.h"
#include "client/content/client_content.h"

#define TICK_INODES     10000u      /* every this many open inodes lengthen the pause between ticks by CLIENT_TICK_MS */
#define TICK_PAUSES_MAX UINT64_C(6) /* the longest pause, in units of CLIENT_TICK_MS; leases must be renewed in time */

static void missed_notices(struct curvine *cv)
{
    client_lights_all_changed(cv);
    client_inode_for_each (in, cv) {
        client_layout_set_missed(in, cv->notices.listener != NULL);
        client_layout_expire(in);
        client_overwrites_noticed(in);
        /* Tell the master again before our next overwrite. If the leader could not reach us, it may have let a
         * CURVINE_ONE_STATE reader open the file without waiting until we gave up the write lease. */
        in->overwrites.ours = OVERWRITE_NO;
        if (in->layout.missed)
            client_layout_want(in, 0, UINT64_MAX);
        client_write_lease_end(in);
        if (!(in->layout.flags & LAYOUT_READ_ONLY)) /* a recall may be among the missed notices */
            client_reopen_recalled(in);
    }
}

void client_content_notice(struct curvine *cv, const struct rec_notice *n)
{
    if (n->kind == NOTICE_ALL)
        missed_notices(cv);
    if (n->kind != NOTICE_INODE && n->kind != NOTICE_WRITE_LEASE)
        return;
    uint64_t now = *client_noticed_ns(cv, n->inode) = clock_ns();
    client_lights_changed(cv, n->inode);
    struct client_inode *in = client_inode_find(cv, n->inode);
    if (n->kind == NOTICE_INODE && in) {
        in->layout.noticed_ns = now;
        client_overwrites_noticed(in);
        /* Check the file's version again after the layout request in flight has ended. Its response may be older than
         * this notice, so reads with that layout could put old data into the kernel's page cache. */
        if (in->layout.call && cv->notices.listener)
            client_layout_set_missed(in, true);
        client_layout_expire(in);
    } else if (n->kind == NOTICE_WRITE_LEASE &&
               (in = client_inode_get(cv, n->inode))) { /* an open that is still in flight needs the notice too */
        client_write_lease_called(in, n->version == 1);
        client_inode_unref(in);
    }
}

/* Invalidates what we and the kernel have cached of a writable file, once our lease has ended. From then on, other
 * clients' changes no longer wait until we have dropped our caches. */
static void forget_unleased(struct client_inode *in, uint64_t now)
{
    struct client_notices *s = &in->cv->notices;
    if (!s->offered || now < s->leased_until_ns || in->layout.noticed_ns >= s->leased_until_ns ||
        in->layout.flags & LAYOUT_READ_ONLY)
        return;
    const struct rec_notice n = {.kind = NOTICE_INODE, .inode = in->inode};
    client_content_notice(in->cv, &n);
    if (s->listener)
        s->listener->changed(s->listener, &n);
}

/* Returns whether we should close this file's blocks, because a writer may need their disk space. That includes an idle
 * file of a writable attachment whose layout has expired, since only a current layout would tell us that the space is
 * needed. */
static bool writer_may_need_space(const struct client_inode *in, uint64_t now)
{
    const bool idle = now >= in->layout.until_ns && !in->layout.used && !in->layout.call;
    return in->layout.flags & LAYOUT_SPILLS ||
           (idle && in->layout.attachment && !(in->layout.flags & LAYOUT_READ_ONLY));
}

static void tick_inode(struct client_inode *in, uint64_t now)
{
    forget_unleased(in, now);
    client_writer_tick(in, now);
    if (writer_may_need_space(in, now))
        client_blocks_let_go_of(in);
    client_reopen_tick(in, now);
    if (in->layout.missed || !list_empty(&in->layout.waiting))
        client_layout_want(in, 0, UINT64_MAX);
    if (atomic_load_explicit(&in->layout.used, memory_order_relaxed)) {
        in->layout.used = false;
        if (now + in->layout.lease_ms * NS_PER_MS * 3 / 4 >= in->layout.until_ns && in->layout.until_ns)
            client_layout_want(in, 0, UINT64_MAX);
    }
}

/* Returns the pause between ticks. It grows with the number of open files: a tick visits them all, and must leave
 * the loop time for requests. */
static uint64_t tick_pause_ns(const struct client_content *c)
{
    return min(1 + (uint64_t)c->inodes.count / TICK_INODES, TICK_PAUSES_MAX) * CLIENT_TICK_MS * NS_PER_MS;
}

void client_content_tick(struct loop_timer *timer)
{
    struct client_content *c = container_of(timer, struct client_content, tick);
    struct curvine *cv = c->cv;
    uint64_t now = clock_ns();
    if (cv->state == CLIENT_CLOSING)
        return;
    const bool has_lights = client_lights_tick(cv, now);
    client_inode_for_each (in, cv)
        tick_inode(in, now);
    bool holds = client_backings_sweep(cv);
    if (cv->session && now >= client_session_until_ns(cv))
        client_blocks_let_go(cv);
    client_workers_probe(cv);
    client_workers_retest(cv);
    bool warm = client_shared_tick(cv);
    warm |= client_bytes_tick(cv, now);
    if (c->inodes.count || has_lights || holds || warm)
        loop_timer_start(cv->loop, &c->tick, clock_ns() + tick_pause_ns(c));
}
