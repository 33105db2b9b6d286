/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends the master its role and its lease, and ends leases. The master serves reads by itself until its lease runs out,
 * and it learns of a shorter one only when it reads that message. So this node must remain the only leader until the
 * last lease that it has sent runs out (Raft dissertation, 6.4.1). That holds for a transfer, its own demotion or
 * removal, a stop, and for a hand-over because the master is silent or disconnected or a disk is full or slow. Once a
 * handover is wanted, the master gets no new lease in this term, and the handover waits for at most one election
 * timeout. Until then this node still leads, and confirms each read with a majority.
 *
 *      handover wanted ---> link_role(lease 0) ... the lease sent last runs out ---> core
 *
 * A master that ended its connection uses no lease: it is dead, or has stopped serving. Nor does one that stops and
 * says so (lease_back). With one member nobody can take over, so the lease has no end; it ends when a second member is
 * added, long before that one may vote.
 */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "journal/link/journal_link_internal.h"

/* Returns the latest time until which the master's leader lease may last. A master that has been silent for half of
 * silent_ms gets no extension. So its lease has expired by the time that we hand the leadership over. */
static uint64_t longest_lease(const struct journal_link *l)
{
    const struct link_session *s = &l->session;
    const struct journal_view *v = journal_driver_view(l->driver);
    if (v->lease_until_ns == UINT64_MAX || s->silent_ns <= l->options.silent_ms * NS_PER_MS / 2)
        return v->lease_until_ns;
    return min(v->lease_until_ns, s->role_term == v->term ? s->lease_until_ns : 0);
}

/* Returns the lease_until_ns that the master may get now, and records it as sent. */
static uint64_t lease(struct journal_link *l)
{
    const struct journal_view *v = journal_driver_view(l->driver);
    /* Grant no lease while the core believes that the master cannot lead, because it may then hand over at
     * any moment. */
    if (l->lease_over_term == v->term || !l->session.core_can_lead)
        return 0;
    uint64_t lease_ns = longest_lease(l);
    if (lease_ns != UINT64_MAX)
        l->lease_reported_ns = max(l->lease_reported_ns, lease_ns);
    return lease_ns;
}

void link_send_role(struct journal_link *l)
{
    struct link_session *s = &l->session;
    const struct journal_view *v = journal_driver_view(l->driver);
    bool another = s->role != v->role || s->role_term != v->term;
    uint64_t lease_ns = lease(l);
    const struct raft_conf *conf = journal_driver_conf(l->driver);
    const struct raft_member *leader = conf && v->leader ? raft_conf_find(conf, v->leader) : NULL;
    const char *address = leader ? leader->client_address : "";
    if (!another && s->role_leader == v->leader && s->lease_until_ns == lease_ns &&
        strcmp(s->leader_address, address) == 0)
        return;
    if (another) {
        link_refuse_pending(l);
        s->start_index = v->role == RAFT_LEADER ? v->last : 0;
        s->roles_unacked++;
    }
    s->role = (uint8_t)v->role;
    s->role_term = v->term;
    s->role_leader = v->leader;
    s->lease_until_ns = lease_ns;
    snprintf(s->leader_address, sizeof(s->leader_address), "%s", address);
    struct msg_link_role m = {
        .term = v->term,
        .role = (uint8_t)v->role,
        .leader = v->leader,
        .leader_address = text_of(address),
        .start_index = s->start_index,
        .lease_until_ns = lease_ns,
    };
    link_send(l, MSG_link_role, &m);
}

bool link_lease_end(struct journal_link *l)
{
    const struct journal_view *v = journal_driver_view(l->driver);
    if (v->role != RAFT_LEADER || v->members <= 1)
        return true; /* a learner counts as a member, since it may be a voter in a moment */
    if (l->lease_over_term != v->term) {
        l->lease_over_term = v->term;
        if (link_has_master(l))
            link_send_role(l);
    }
    return loop_now(l->options.loop) > l->lease_reported_ns;
}

/* Note that a stopping master has given up its lease, so nobody has to wait for the lease to expire. */
void link_lease_back(struct journal_link *l)
{
    l->lease_over_term = journal_driver_view(l->driver)->term;
    l->lease_reported_ns = 0;
}

bool journal_link_let_go(struct journal_link *l)
{
    return link_lease_end(l);
}

/* ---- commands of operators ---- */

/* Returns whether the command ends our leadership: any transfer, and our own demotion or removal. */
static bool ends_leadership(const struct journal_link *l, const struct msg_link_admin *m)
{
    bool leaves = text_equal(m->command, TEXT("demote")) || text_equal(m->command, TEXT("remove"));
    return text_equal(m->command, TEXT("transfer")) || (leaves && m->node == l->options.node);
}

static void refuse(struct journal_link *l, const struct msg_link_admin *m, int error)
{
    struct msg_link_admin_response response = {.context = m->context, .error = (uint32_t)-error};
    link_send(l, MSG_link_admin_response, &response);
}

void link_admin_or_wait(struct journal_link *l, const struct msg_link_admin *m)
{
    struct link_wish *w = &l->wish;
    if (!ends_leadership(l, m) || link_lease_end(l)) {
        link_on_admin(l, m);
        return;
    }
    w->body.n = 0;
    int r = w->waits ? -CV_BUSY : wire_encode(message_desc(MSG_link_admin), m, &w->body);
    if (r < 0) {
        refuse(l, m, r);
        return;
    }
    w->waits = true;
    w->generation = l->generation;
}

static void check_wish(struct journal_link *l)
{
    struct link_wish *w = &l->wish;
    struct msg_link_admin m;
    if (!w->waits || (w->generation == l->generation && !link_lease_end(l)))
        return;
    w->waits = false;
    if (w->generation != l->generation)
        return; /* nobody waits for the command any more */
    if (msg_link_admin_decode(w->body.p, w->body.n, &m) == 0)
        link_on_admin(l, &m);
}

/* ---- the master is gone, silent, far behind, or says that it cannot lead ---- */

/* Returns whether the master has many entries left to apply. The log arrives much faster than a master applies it. If
 * this node were elected now, clients would wait for all of that. */
static bool is_behind(const struct journal_link *l)
{
    const struct journal_view *v = journal_driver_view(l->driver);
    return v->role != RAFT_LEADER && v->members > 1 && v->commit > l->session.applied + LINK_BEHIND_ENTRIES;
}

/* Returns whether this node should leave leading to another because the master's disk is slow or hung. A leader does so
 * only if it has a fitter successor, because it cannot regain its leader lease in this term. */
static bool minds_slow_disk(const struct journal_link *l)
{
    const bool hung = l->session.unfit == LINK_UNFIT_HUNG;
    return (hung || l->session.unfit == LINK_UNFIT_SLOW) && (journal_driver_view(l->driver)->role != RAFT_LEADER ||
                                                             raft_has_successor(journal_driver_raft(l->driver), hung));
}

static bool is_able(const struct journal_link *l)
{
    const struct link_session *s = &l->session;
    const bool can = s->unfit == LINK_UNFIT_HUNG ? !minds_slow_disk(l) : s->can_lead || s->unfit > LINK_UNFIT_STOPS;
    return can && !s->silent && !is_behind(l);
}

/* Returns whether another node should lead, because this one gives errors. With a nearly full disk it will soon refuse
 * writes or stall, and with a damaged database some reads fail. */
static bool gives_errors(const struct journal_link *l)
{
    return link_disk_is_low(l) || l->session.unfit == LINK_UNFIT_DAMAGE;
}

static bool should_lead(const struct journal_link *l)
{
    bool reluctant = gives_errors(l) || minds_slow_disk(l);
    return is_able(l) && !(reluctant && journal_driver_view(l->driver)->voters > 1);
}

int link_notify_app(struct journal_link *l)
{
    struct link_session *s = &l->session;
    bool fit = should_lead(l);
    if (fit || link_lease_end(l))
        s->core_can_lead = fit;
    /* A node with a disk problem can still lead, but should not. Report it to the Raft core as `reluctant` if its disk
     * is nearly full or its database is damaged, and otherwise as `slow`. */
    bool reluctant = !s->core_can_lead && is_able(l);
    journal_driver_reluctant(l->driver, reluctant && gives_errors(l), reluctant && !gives_errors(l));
    return journal_driver_applied(l->driver, s->applied, s->flushed, s->core_can_lead || reluctant);
}

void link_lease_gone(struct journal_link *l, bool dead)
{
    if (dead)
        l->lease_reported_ns = 0;
    l->letting_go = !link_lease_end(l);
    if (!l->letting_go)
        journal_driver_attached(l->driver, false);
}

void link_check_leases(struct journal_link *l)
{
    struct link_session *s = &l->session;
    check_wish(l);
    if (link_has_master(l) && s->core_can_lead != should_lead(l) && (!s->core_can_lead || link_lease_end(l)))
        (void)link_notify_app(l);
    if (l->letting_go && (l->master || link_lease_end(l))) {
        l->letting_go = false;
        if (!l->master)
            journal_driver_attached(l->driver, false);
    }
}
