/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hands the leadership over to another voter (3.10). The leader takes no more proposals, brings the successor to the
 * end of the log, and has it campaign at once. This happens on request, when this node leads but should not (it is
 * journal-only, its application cannot lead, or its disk stalls), and when its own removal is committed.
 *
 * A leader's disk stalls if it still lacks an entry stall_ms (2 s) after the others have committed it. After four times
 * as long it counts as hung, and the leader also accepts a successor whose writes were slow.
 *
 * TIMEOUT_NOW overrides the promises that voters gave us, and may arrive long after the transfer was given up. So our
 * lease ends before it is sent and does not come back in this term.
 *
 * A leader with a slow disk does not choose a voter whose writes were slow lately, unless its own disk hangs. So the
 * leadership does not go round in circles when all disks are slow. A leader whose disk is nearly full also accepts a
 * slow voter, unless that voter's writes are still stalled.
 *
 * A leader that lacks disk space hands over only to a member with free space, unless it cannot lead at all. So the
 * leadership does not go round in circles when all disks are full.
 */
#include "raft/raft_state.h"

#include <errno.h>

enum fitness { UNABLE, RELUCTANT, SLOW, ABLE };

static enum fitness fitness(bool can_lead, bool reluctant, bool slow)
{
    return !can_lead ? UNABLE : reluctant ? RELUCTANT : slow ? SLOW : ABLE;
}

/* Returns the best successor among the voters with a master: the fittest, then the one with the longest log, then by
 * priority. It is at least as fit as `least`. */
static struct raft_peer *best_successor(struct raft *r, enum fitness least)
{
    const struct raft_conf *conf = raft_conf_current(r);
    struct raft_peer *best = NULL;
    const struct raft_member *best_member = NULL;
    enum fitness best_fit = UNABLE;
    for (uint32_t i = 0; i < conf->count; i++) {
        const struct raft_member *m = &conf->members[i];
        struct raft_peer *p = raft_peer_find(r, m->id);
        if (!p || !raft_votes(m) || m->journal_only || !raft_peer_is_active(r, p))
            continue;
        enum fitness fit = fitness(p->can_lead, p->reluctant, p->slow);
        if (fit < least)
            continue;
        bool better = !best || fit > best_fit ||
                      (fit == best_fit &&
                       (p->match > best->match || (p->match == best->match && m->priority > best_member->priority)));
        if (better) {
            best = p;
            best_member = m;
            best_fit = fit;
        }
    }
    return best;
}

bool raft_has_successor(const struct raft *r, bool reluctant_too)
{
    return best_successor((struct raft *)(uintptr_t)r, reluctant_too ? RELUCTANT : ABLE) != NULL;
}

static void begin(struct raft *r, uint64_t to)
{
    r->transfer_to = to;
    r->transfer_until_ms = r->now_ms + r->options.election_ms;
    r->transfer_sent_ms = 0;
    r->lease_lost = true;
}

int raft_on_transfer(struct raft *r, uint64_t to)
{
    if (r->role != RAFT_LEADER)
        return -CV_NOT_LEADER;
    if (r->transfer_to)
        return -EBUSY;
    const struct raft_peer *p;
    if (to) {
        const struct raft_member *m = raft_conf_find(raft_conf_current(r), to);
        p = raft_peer_find(r, to);
        if (!p || !m || !raft_votes(m) || m->journal_only)
            return -ENOENT;
        if (!raft_peer_is_active(r, p))
            return -CV_UNREACHABLE;
    } else {
        p = best_successor(r, UNABLE);
        if (!p)
            return -CV_UNREACHABLE;
    }
    begin(r, p->id);
    return 0;
}

/* Returns how fit this leader is, judged by its disk. A leader acknowledges only what its own disk has, so its stall
 * stops everybody. It gives way to a voter whose disk is fast, and after a long stall to any that can lead. Before
 * that, the lease that the application holds must end. */
static enum fitness fitness_of_disk(struct raft *r)
{
    enum { HUNG_STALLS = 4 };
    const uint64_t behind_ms = raft_disk_behind_ms(r);
    const bool hung = behind_ms >= (uint64_t)HUNG_STALLS * r->options.stall_ms;
    const enum fitness fit = hung ? UNABLE : SLOW;
    if (!r->leave_ms && behind_ms >= r->options.stall_ms && best_successor(r, fit + 1)) {
        r->lease_lost = true;
        r->leave_ms = r->now_ms + r->options.election_ms;
    }
    return r->leave_ms && r->now_ms >= r->leave_ms && raft_disk_is_slow(r) ? fit : ABLE;
}

void raft_transfer_tick(struct raft *r)
{
    if (r->transfer_to && r->now_ms >= r->transfer_until_ms) {
        r->transfer_to = 0;
        r->handover_after_ms = r->now_ms + r->options.election_ms;
    }
    /* Hand over if this node should not lead. A single voter never does, since there is nobody else. */
    const struct raft_member *self = raft_self(r);
    enum fitness own = self && self->journal_only ? UNABLE : fitness(r->can_lead, r->reluctant, r->slow);
    own = min(own, fitness_of_disk(r));
    bool unfit = self && raft_conf_voters(raft_conf_current(r)) > 1 && own < ABLE;
    if (!unfit) {
        r->handover_since_ms = 0;
        return;
    }
    if (!r->handover_since_ms)
        r->handover_since_ms = r->now_ms;
    if (r->transfer_to || r->now_ms < r->handover_after_ms)
        return;
    const struct raft_peer *p = best_successor(r, own + 1);
    if (p)
        begin(r, p->id);
}

static void send_timeout_now(struct raft *r, uint64_t to)
{
    struct raft_message *m = raft_send_new(r, RAFT_MSG_TIMEOUT_NOW, to, RAFT_WAIT_FOR_NONE);
    m->timeout_now.last_index = r->log.last;
    r->transfer_sent_ms = r->now_ms;
}

void raft_leader_transfer(struct raft *r)
{
    if (!r->transfer_to)
        return;
    const struct raft_peer *p = raft_peer_find(r, r->transfer_to);
    bool due = !r->transfer_sent_ms || r->now_ms - r->transfer_sent_ms >= r->options.heartbeat_ms;
    if (p && p->match == r->log.last && due)
        send_timeout_now(r, p->id);
}

void raft_transfer_parting(struct raft *r)
{
    const struct raft_peer *p = best_successor(r, UNABLE);
    if (p && p->match >= r->commit)
        send_timeout_now(r, p->id);
}
