/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies and acknowledges the leader's notices. They invalidate the name cache and the layouts of open files, and are
 * passed to the listener. The acknowledgement waits for the listener, because the kernel behind it has caches, too.
 *
 * To invalidate a name, the kernel may need a lock that one of our own requests holds. That request may wait for the
 * acknowledgement of a host that waits for ours. Such a wait ends when the kernel's entry expires
 * (fuse/coherence/cvfs_entries.h).
 *
 * After notices were missed, the acknowledgement also waits until the version of each open file is checked. After a
 * recall of the catalog, it waits until the open files have handles.
 */
#include "base/clock.h"
#include "client/api/client_api.h"
#include "client/api/client_local_open.h"
#include "client/core/client_open_cache.h"
#include "client/content/client_content.h"

#define POLL_MIN_NS 50000ull
#define POLL_MAX_NS (100 * NS_PER_MS)
#define PATIENCE_MS 1000
/* How long the acknowledgement of a notice waits at most for the listener to invalidate cached pages. It is one lease,
 * since the leader does not wait longer for the acknowledgement. */
#define PATIENCE_PAGES_MS 3000
/* How long the acknowledgement of a notice waits at most for recalled files to get their handles. By then the leader
 * has stopped waiting for us. */
#define PATIENCE_RECALL_MS LEASE_TERM_MS

static void acknowledge(struct curvine *cv, uint64_t stamp)
{
    const uint64_t until_ns = cv->notices.untracked_until_ns, left_ns = until_ns - min(until_ns, clock_ns());
    const struct msg_notices_seen m = {stamp, (uint32_t)((left_ns + NS_PER_MS - 1) / NS_PER_MS)};
    struct rpc_client *leader = cv->leader ? rpc_leader_client(cv->leader) : NULL;
    if (leader)
        (void)rpc_client_notify(leader, MSG_notices_seen, msg_notices_seen_desc(), &m);
}

static bool waits_for_listener(struct curvine *cv, const struct client_unacked_notices *u, uint64_t now)
{
    const struct client_notices *s = &cv->notices;
    uint64_t waited_ms = (now - u->since_ns) / NS_PER_MS;
    if (s->listener->finished[LISTEN_NAMES] < u->work[LISTEN_NAMES] && now < u->names_expire_ns)
        return true;
    if (s->checks && waited_ms < PATIENCE_MS)
        return true;
    return s->listener->finished[LISTEN_PAGES] < max(u->work[LISTEN_PAGES], s->checks_work) &&
           waited_ms < PATIENCE_PAGES_MS;
}

static void acknowledge_finished(struct loop_timer *timer)
{
    struct curvine *cv = container_of(timer, struct curvine, notices.timer);
    struct client_notices *s = &cv->notices;
    for (uint64_t now = clock_ns(); s->older.stamp || s->newer.stamp; s->older.stamp = 0) {
        if (!s->older.stamp) {
            s->older = s->newer;
            s->newer = (struct client_unacked_notices){};
        }
        uint64_t waited = now - s->older.since_ns;
        if ((s->recalled && waited < PATIENCE_RECALL_MS * NS_PER_MS) ||
            (s->listener && waits_for_listener(cv, &s->older, now)))
            return loop_timer_start(cv->loop, &s->timer, now + max(min(waited / 2, POLL_MAX_NS), POLL_MIN_NS));
        acknowledge(cv, s->older.stamp);
    }
}

static void acknowledge_later(struct client_notices *s, uint64_t stamp, uint64_t now)
{
    s->newer.since_ns = s->newer.stamp ? s->newer.since_ns : now;
    s->newer.stamp = stamp;
}

static void take_notice(struct curvine *cv, const struct rec_notice *n, uint64_t now)
{
    struct client_notices *s = &cv->notices;
    if (n->kind == NOTICE_GIVE_BACK) {
        if (cv->delegation_ops)
            cv->delegation_ops->called(cv, n->inode);
        return;
    }
    if (client_view_of(cv))
        client_view_notice(client_view_of(cv), n, now);
    if (n->kind == NOTICE_INODE || n->kind == NOTICE_ALL)
        client_open_cache_drop(cv, n->inode);
    if (n->kind == NOTICE_ALL && !n->version) {
        client_local_open_forget(cv, n->attachment);
        if (s->listener && s->listener->names_outdated)
            s->untracked_until_ns = min(s->listener->names_outdated(s->listener, n), s->leased_until_ns);
    }
    if (n->own && n->kind != NOTICE_ALL)
        return;
    client_content_notice(cv, n);
    if (n->kind == NOTICE_WRITE_LEASE)
        return;
    uint64_t work = s->listener ? s->listener->changed(s->listener, n) : 0;
    uint64_t *awaited = &s->newer.work[n->kind == NOTICE_NAME ? LISTEN_NAMES : LISTEN_PAGES];
    *awaited = max(*awaited, work);
    if (work && n->kind == NOTICE_NAME)
        s->newer.names_expire_ns = max(s->newer.names_expire_ns, s->listener->names_outdated(s->listener, n));
    acknowledge_later(s, n->stamp, now);
}

/* Turns a catalog notice into the ordinary notices about the inode and its name. The notice lacks the name, which
 * only the catalog knows. */
static void take_catalog_notice(struct curvine *cv, const struct rec_notice *n, uint64_t now)
{
    struct catalog_file old;
    const bool known = client_local_open_notice(cv, n, &old);
    struct rec_notice inode = *n;
    client_lights_changed(cv, n->inode);
    inode.kind = NOTICE_INODE;
    if (!n->own)
        acknowledge_later(&cv->notices, n->stamp, now);
    if (known && n->kind == NOTICE_CATALOG_NAME) {
        const struct rec_notice name = {
            .kind = NOTICE_NAME, .own = n->own, .stamp = n->stamp, .inode = old.parent, .name = {old.name, old.name_n}};
        take_notice(cv, &name, now);
    }
    if (known || client_inode_find(cv, n->inode))
        take_notice(cv, &inode, now);
}

static void take_any_notice(struct curvine *cv, const struct rec_notice *n, uint64_t now)
{
    /* A notice about the root, or about everything, invalidates all leased paths. */
    if (n->kind == NOTICE_ALL || (n->kind == NOTICE_INODE && n->inode == CURVINE_ROOT))
        cv->notices.last_notice_ns = now;
    switch (n->kind) {
    case NOTICE_CATALOG:
    case NOTICE_CATALOG_NAME: return take_catalog_notice(cv, n, now);
    case NOTICE_CATALOG_ATIMES: return client_local_open_atimes(cv, n);
    case NOTICE_CATALOG_RECALL: client_local_open_recall(cv, n); return acknowledge_later(&cv->notices, n->stamp, now);
    default: return take_notice(cv, n, now);
    }
}

void client_notices_lost(struct curvine *cv)
{
    struct client_notices *s = &cv->notices;
    if (client_view_of(cv))
        client_view_reset(client_view_of(cv), clock_ns());
    client_open_cache_drop(cv, 0);
    client_local_open_forget(cv, 0);
    s->catalogs &= cv->state == CLIENT_OPEN; /* until the next leader has renewed the session */
    s->missed |= s->holder != 0;
    s->last_notice_ns = clock_ns();
    s->holder = 0;
    s->until_ns = 0;
    cv->ticket_seed = 0;
    client_lights_all_changed(cv); /* the next leader must learn which light files are open */
    s->older = s->newer = (struct client_unacked_notices){};
    loop_timer_stop(cv->loop, &s->timer);
}

static void become_holder(struct curvine *cv, uint64_t holder)
{
    if (holder == cv->notices.holder)
        return;
    const uint64_t last_notice_ns = cv->notices.last_notice_ns;
    client_notices_lost(cv);
    if (!cv->notices.missed) /* our first lease has missed no notice, so responses to earlier requests stay valid */
        cv->notices.last_notice_ns = last_notice_ns;
    cv->notices.holder = holder;
    if (!holder)
        return;
    if (cv->notices.missed) {
        pthread_rwlock_wrlock(&cv->content->endings);
        take_notice(cv, &(struct rec_notice){.kind = NOTICE_ALL}, clock_ns());
        pthread_rwlock_unlock(&cv->content->endings);
    }
    if (!cv->notices.missed && !cv->notices.listener)
        return;
    /* Acknowledge `holder`, our id as a lease holder, as if it were a notice. That id is the sequence number at which
     * our notices begin, and earlier changes wait for its acknowledgement. */
    cv->notices.newer = (struct client_unacked_notices){.stamp = holder, .since_ns = clock_ns()};
    acknowledge_finished(&cv->notices.timer);
}

void client_notices_renewed(struct curvine *cv, uint64_t holder, uint64_t until_ns)
{
    become_holder(cv, holder);
    cv->notices.offered = holder != 0;
    cv->notices.until_ns = holder ? until_ns : 0;
    cv->notices.leased_until_ns = until_ns;
    if (client_view_of(cv))
        client_view_renewed(client_view_of(cv), cv->notices.until_ns);
}

void client_notices_receive(const struct rpc_frame *f, void *user)
{
    struct curvine *cv = user;
    struct msg_notices m;
    if (f->header.type != MSG_notices || cv->state != CLIENT_OPEN)
        return;
    if (msg_notices_decode(f->body, f->header.body_len, &m) < 0)
        return client_notices_lost(cv);
    become_holder(cv, m.holder);
    uint64_t now = clock_ns();
    pthread_rwlock_wrlock(&cv->content->endings);
    rec_for_each (notice, n, &m.notices)
        take_any_notice(cv, &n, now);
    pthread_rwlock_unlock(&cv->content->endings);
    acknowledge_finished(&cv->notices.timer);
}

void client_notices_init(struct curvine *cv)
{
    loop_timer_init(&cv->notices.timer, acknowledge_finished);
}
