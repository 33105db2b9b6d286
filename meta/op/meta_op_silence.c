/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records which sessions do not renew their leases. A new leader waits until the leases of the former one have run out.
 * If a client has died, each further leader would wait for it again. So the leader records that a session is *silent*
 * when it misses its renewals.
 *
 * No leader responds to a renewal from the moment that it records the silence until the end of the silence is
 * committed. So the session's leases end one lease after any master has seen the record, by that master's own clock.
 */
#include "meta/op/meta_op.h"

#define SESSIONS_MAX 256u /* one request records at most this many sessions */

struct search {
    const struct leases *leases;
    uint64_t now_ns;
    uint32_t count;
    const struct session *found[SESSIONS_MAX];
};

/*
 * Collects the session if its silence has begun or ended. A session with an uncommitted change of that state is
 * skipped, since a second change could hide the first from meta_session_is_silent().
 */
static bool note_if_changed(void *search, struct session *s)
{
    struct search *k = search;
    if (s->now_open && s->takes_leases && s->now_silent == s->committed_silent &&
        s->now_silent != leases_is_silent(k->leases, s->link.key, k->now_ns))
        k->found[k->count++] = s;
    return k->count < SESSIONS_MAX;
}

static uint32_t find_changed(const struct meta *m, struct search *k)
{
    k->count = 0;
    if (!m->leases.lock)
        return 0;
    k->leases = m->leases.lock(m->leases.arg, &k->now_ns);
    session_each(&m->sessions, note_if_changed, k);
    m->leases.unlock(m->leases.arg);
    return k->count;
}

bool meta_silence_is_due(const struct meta *m)
{
    struct search k;
    return find_changed(m, &k) > 0;
}

int inner_silence(struct run *u)
{
    struct search k;
    if (u->dry || !find_changed(u->m, &k))
        return 0;
    int r =
        put_reserve(u, k.count, (uint64_t)k.count * (SESSION_ROW_MAX + META_KEY_MAX)) ?: put_reserve_ops(u, k.count);
    for (uint32_t n = 0; r == 0 && n < k.count; n++) {
        struct meta_session_row row = session_row(k.found[n]);
        row.silent = !row.silent;
        put_session(u, k.found[n]->link.key, &row);
        put_op(u, REDO_silence, k.found[n]->link.key, 0, row.silent);
    }
    return r;
}

bool meta_session_is_silent(const struct meta *m, uint64_t session)
{
    const struct session *s = session_find(&m->sessions, session);
    return s && (s->now_silent || s->committed_silent);
}

static bool inherit(void *leases, struct session *s)
{
    if (s->now_open && s->takes_leases)
        leases_inherit(leases, s->link.key, s->committed_silent ? s->silent_ns : 0);
    return true;
}

void meta_inherit_leases(const struct meta *m, struct leases *t)
{
    session_each(&m->sessions, inherit, t);
}
