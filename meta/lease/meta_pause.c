/* SPDX-License-Identifier: Apache-2.0 */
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

uint64_t pause_age_ns(const struct run *u, uint64_t inode)
{
    const struct pause *p = pause_of(u->m, inode);
    assert(p);
    return u->now_ns - min(u->now_ns, p->until_ns - PAUSE_NS);
}

const struct handle *active_writer(const struct run *u, uint64_t inode, enum hearing hearing)
{
    handle_for_each (h, &u->m->sessions, inode)
        if (handle_writes(h) && !h->yielded && notice_hearing(u, h->session->link.key) == hearing)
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
            notice_turn(u, inode, h->session->link.key, why == PAUSE_COPY);
    return true;
}

/* Writers need no rest after the start of an upload: they write while it runs. */
void pause_end(struct run *u, uint64_t inode, enum pause_reason why)
{
    struct pause *p = pause_of(u->m, inode);
    if (!p || (why == PAUSE_UPLOAD && p->reasons & PAUSE_COPY))
        return;
    p->until_ns = why == PAUSE_COPY ? min(p->until_ns, u->now_ns) : 0;
    handle_for_each (h, &u->m->sessions, inode)
        if (h->turn_ticket && why == PAUSE_UPLOAD)
            notice_turn(u, inode, h->session->link.key, false);
}
