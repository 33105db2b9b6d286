/* SPDX-License-Identifier: Apache-2.0 */
/* Pauses the writers of a file, and revokes write leases (meta_pause.h). */
#include "meta/lease/meta_pause.h"

static struct pause *pause_of(struct meta *m, uint64_t inode)
{
    for (struct pause *p = m->pauses; p < m->pauses + PAUSES_MAX; p++)
        if (p->inode == inode)
            return p;
    return NULL;
}

bool pause_is_on(const struct run *u, uint64_t inode)
{
    const struct pause *p = pause_of(u->m, inode);
    return p && u->now_ns < p->until_ns;
}

bool pause_awaits_truncation(const struct run *u, uint64_t inode)
{
    return !u->dry && pause_is_on(u, inode) && pause_of(u->m, inode)->reasons & PAUSE_TRUNCATE;
}

uint64_t pause_age_ns(const struct run *u, uint64_t inode)
{
    const struct pause *p = pause_of(u->m, inode);
    assert(p);
    return u->now_ns - min(u->now_ns, p->until_ns - PAUSE_NS);
}

const struct handle *active_writer(const struct run *u, uint64_t inode, enum reachability reachability)
{
    handle_for_each (h, &u->m->sessions, inode)
        if (handle_writes(h) && !h->yielded && notice_reachability(u, h->session->link.key) == reachability)
            return h;
    return NULL;
}

bool pause_begin(struct run *u, uint64_t inode, enum pause_reason why)
{
    assert(!u->dry);
    struct pause *p = pause_of(u->m, inode);
    for (struct pause *other = u->m->pauses; !p && other < u->m->pauses + PAUSES_MAX; other++)
        if (other->until_ns + REST_NS <= u->now_ns)
            p = other;
    if (p && p->until_ns + REST_NS <= u->now_ns)
        *p = (struct pause){.inode = inode, .until_ns = u->now_ns + PAUSE_NS};
    if (!p || u->now_ns >= p->until_ns)
        return false;
    p->reasons |= why;
    handle_for_each (h, &u->m->sessions, inode)
        if (handle_writes(h) && !h->yielded)
            notice_write_lease(u, inode, h->session->link.key, why == PAUSE_COPY);
    return true;
}

void handle_yield(struct handle *h, uint64_t queue_position)
{
    h->yielded = true;
    h->overwrites = h->lost_write_lease = false;
    h->write_queue_position = queue_position;
    h->called_ns = 0;
}

void handle_lose_write_lease(struct handle *h)
{
    const bool had_write_lease = !h->yielded || h->lost_write_lease;
    handle_yield(h, 0);
    h->lost_write_lease = had_write_lease;
}

bool handle_lacks_write_lease(const struct run *u, const struct handle *own)
{
    handle_for_each (h, &u->m->sessions, own->by_inode.key)
        if (h->lost_write_lease && h->session == own->session)
            return true;
    return own->yielded;
}

/* Has somebody else written the file since `base`? The version alone does not tell, since repairs raise it too. So may
 * the writer's own commit whose response was lost. Such a commit is recognized by its mtime, and only if the version
 * rose by one, because others can restore that mtime. */
static bool has_changed(const struct meta_inode *i, const struct rec_write_base *base)
{
    const uint64_t mtime_ns = (uint64_t)i->mtime_ns;
    const bool is_own = i->change == base->next_version && mtime_ns &&
                        (mtime_ns == base->first_sent_ns || mtime_ns == base->last_sent_ns);
    return i->change >= base->next_version && (uint64_t)i->ctime_ns != base->ctime_ns && !is_own;
}

void handle_returns(struct run *u, const struct meta_inode *i, uint64_t handle, const struct rec_write_base *base)
{
    struct handle *own = base->next_version ? handle_find(&u->m->sessions, handle) : NULL;
    if (!own || !handle_writes(own))
        return;
    bool is_late = base->lost || has_changed(i, base);
    handle_for_each (h, &u->m->sessions, i->id)
        is_late |= h->session != own->session && h->got_write_lease && !h->yielded;
    own->needs_write_lease = false;
    own->got_write_lease = !is_late;
    if (!is_late)
        return;
    handle_lose_write_lease(own);
    notice_write_lease(u, i->id, u->q->caller.session, false);
}

int pause_for_truncation(struct run *u, uint64_t inode)
{
    bool waits = false;
    if (u->dry || u->logged || u->replayed)
        return 0;
    if (notice_inheriting(u)) /* a new leader may not know the writers yet */
        return -CV_STORE_FIRST;
    handle_for_each (h, &u->m->sessions, inode) {
        const uint64_t session = h->session->link.key;
        if (!handle_writes(h) || h->yielded || h->needs_write_lease || session == u->q->caller.session)
            continue;
        const enum reachability reachability = notice_reachability(u, session);
        if (reachability == REACHABLE_NEVER)
            continue;
        h->called_ns = h->called_ns ?: u->now_ns;
        if (reachability == REACHABLE_NO_MORE || u->now_ns >= h->called_ns + YIELD_NS)
            handle_lose_write_lease(h);
        else if (pause_begin(u, inode, PAUSE_TRUNCATE))
            u->paused = inode;
        else
            notice_write_lease(u, inode, session, false);
        waits |= !h->yielded;
    }
    return waits ? -CV_STORE_FIRST : 0;
}

void pause_follow_request(struct run *u, struct slot *slot)
{
    if (slot->paused && slot->paused != u->paused && pause_awaits_truncation(u, slot->paused))
        pause_end(u, slot->paused, PAUSE_TRUNCATE);
    slot->paused = u->paused;
}

/* Only a pause for the copy of a block is followed by REST_NS in which no new pause begins. */
void pause_end(struct run *u, uint64_t inode, enum pause_reason why)
{
    struct pause *p = pause_of(u->m, inode);
    if (!p || (why == PAUSE_UPLOAD && p->reasons & PAUSE_COPY) || (why == PAUSE_TRUNCATE && p->reasons != why))
        return;
    p->until_ns = why == PAUSE_COPY ? min(p->until_ns, u->now_ns) : 0;
    handle_for_each (h, &u->m->sessions, inode)
        if (h->write_queue_position && why != PAUSE_COPY)
            notice_write_lease(u, inode, h->session->link.key, false);
}
