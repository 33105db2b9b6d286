/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends the leader's heartbeats in rounds, and derives linearizable reads and the leader lease from them (6.2, 6.4).
 * When a majority has responded to a round, the leader may continue to lead, and reads that arrived before the round
 * began are linearizable. No node that responded votes within T_min, the least election timeout. So there is no other
 * leader until T_min after the round was sent, less the clocks' drift. That is the lease (6.4.1).
 */
#include "raft/raft_state.h"

#include <errno.h>

/* ---- Rounds ---- */

void raft_heartbeat_send(struct raft *r, const struct raft_peer *p)
{
    struct raft_message *m = raft_send_new(r, RAFT_MSG_HEARTBEAT, p->id, RAFT_WAIT_FOR_NONE);
    m->heartbeat.round = r->round;
    m->heartbeat.commit = min(r->commit, p->match);
    m->heartbeat.floor = r->floor;
}

void raft_round_begin(struct raft *r)
{
    r->round++;
    r->round_ms[r->round % RAFT_ROUNDS_MAX] = r->now_ms;
    r->heartbeat_ms = r->now_ms + r->options.heartbeat_ms;
    raft_compact_floor(r);
    for (uint32_t i = 0; i < r->peer_count; i++)
        raft_heartbeat_send(r, &r->peers[i]);
}

static const struct raft_peer *peer_of(const struct raft *r, uint64_t id)
{
    for (uint32_t i = 0; i < r->peer_count; i++)
        if (r->peers[i].id == id)
            return &r->peers[i];
    return NULL;
}

uint64_t raft_round_confirmed(const struct raft *r)
{
    const struct raft_conf *conf = raft_conf_current(r);
    uint64_t rounds[RAFT_MEMBERS_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < conf->count; i++) {
        if (!raft_votes(&conf->members[i]))
            continue;
        const struct raft_peer *p = peer_of(r, conf->members[i].id);
        /* The voter that has no struct raft_peer is this node, which counts as having acknowledged its latest round of
         * heartbeats. */
        uint64_t round = p ? p->acked_round : r->round;
        uint32_t at = n++;
        for (; at > 0 && rounds[at - 1] < round; at--)
            rounds[at] = rounds[at - 1];
        rounds[at] = round;
    }
    return n ? rounds[n / 2] : 0;
}

uint64_t raft_lease_until(const struct raft *r)
{
    /* Grant no leader lease unless we are a voter: if we are being removed, the others may already elect a leader
     * without us. Grant none once we have begun to hand the leadership over: a delayed TIMEOUT_NOW message lets voters
     * elect another leader at any time in this term. */
    if (r->role != RAFT_LEADER || r->options.no_lease || !raft_is_voter(r) || r->lease_lost)
        return 0;
    uint64_t round = raft_round_confirmed(r);
    if (round == 0 || r->round - round >= RAFT_ROUNDS_MAX)
        return 0;
    uint64_t sent_ms = r->round_ms[round % RAFT_ROUNDS_MAX];
    return sent_ms + (uint64_t)r->options.election_ms * (100 - r->options.drift_percent) / 100;
}

bool raft_quorum_is_active(const struct raft *r, const struct raft_conf *conf, bool grace)
{
    uint32_t voters = 0, in_contact = 0;
    for (uint32_t i = 0; i < conf->count; i++) {
        if (!raft_votes(&conf->members[i]))
            continue;
        voters++;
        if (conf->members[i].id == r->options.id) {
            in_contact++;
            continue;
        }
        const struct raft_peer *p = peer_of(r, conf->members[i].id);
        uint64_t at = p ? p->last_contact_ms : 0;
        if (grace)
            at = max(at, r->start_ms);
        in_contact += at && r->now_ms - at < r->options.election_ms;
    }
    return 2 * in_contact > voters;
}

void raft_leader_tick(struct raft *r)
{
    /* Step down when cut off from the majority, so as not to keep clients waiting or refuse votes for ever (6.2). */
    if (!raft_quorum_is_active(r, raft_conf_current(r), true)) {
        raft_follow(r, 0);
        return;
    }
    for (uint32_t i = 0; i < r->peer_count; i++) {
        struct raft_peer *p = &r->peers[i];
        /* A peer that has not reached its target index within an election timeout is not caught up. A peer that has the
         * whole log is, even if no new entry lets us measure it again. */
        if (r->now_ms - p->target_ms >= r->options.election_ms && p->match < p->target)
            p->caught_up = false;
        else if (r->now_ms - p->target_ms >= r->options.election_ms && p->match == r->log.last)
            p->caught_up = true;
        /* Give a peer that has caught up a new log index to reach. Acknowledgements usually do that, but an idle peer
         * sends none. Without a new target, a peer that stalls now would still count as caught up. */
        if (p->caught_up && p->match >= p->target) {
            p->target = r->log.last;
            p->target_ms = r->now_ms;
        }
    }
    if (r->now_ms >= r->heartbeat_ms) {
        if (r->peer_count && r->peers[r->peer_count - 1].leaving_ms)
            raft_peers_sync(r);
        raft_round_begin(r);
    }
    raft_transfer_tick(r);
}

void raft_on_heartbeat(struct raft *r, const struct raft_message *m)
{
    r->floor = max(r->floor, m->heartbeat.floor);
    /* A leader sends us no commit index beyond what we have acknowledged in this term. So one beyond our log means that
     * we have lost entries. */
    if (m->heartbeat.commit > r->log.last) {
        raft_alarm_raise(r, RAFT_ALARM_COMMIT_MISSING);
        return;
    }
    /* Commit only as far as our log is known to equal the leader's. After a restart, only the leader's next entries
     * show that. */
    uint64_t commit = min(m->heartbeat.commit, r->accepted);
    if (commit > r->commit)
        raft_set_commit(r, commit);
    struct raft_message *reply = raft_send_new(r, RAFT_MSG_HEARTBEAT_REPLY, m->from, RAFT_WAIT_FOR_TERM);
    reply->heartbeat_reply.round = m->heartbeat.round;
    reply->heartbeat_reply.accepted = r->accepted;
    reply->heartbeat_reply.match = min(r->accepted, r->log.durable);
    reply->heartbeat_reply.flushed = r->flushed;
    const bool is_slow = raft_disk_is_slow(r);
    /* A node whose disk still stalls could not store its vote in time, so it should not lead. */
    const bool stalls = is_slow && !r->disk.fast_writes;
    reply->heartbeat_reply.flags =
        (r->can_lead ? RAFT_HEARTBEAT_CAN_LEAD : 0) | (r->reluctant || stalls ? RAFT_HEARTBEAT_RELUCTANT : 0) |
        (r->slow || is_slow ? RAFT_HEARTBEAT_SLOW : 0) | (r->log_full ? RAFT_HEARTBEAT_LOG_FULL : 0);
}

/* Detect lost messages by `accepted`, which says how much of our log the peer has. */
static void notice_loss(struct raft *r, struct raft_peer *p, uint64_t accepted)
{
    if (accepted > p->accepted)
        p->moved_ms = r->now_ms;
    p->accepted = accepted;
    bool stands = r->now_ms - p->moved_ms >= raft_resend_ms(r);
    switch (p->state) {
    case RAFT_PROBE:
        if (accepted && accepted + 1 >= p->next)
            raft_peer_replicate(r, p, accepted + 1);
        else if (stands)
            p->probing = false;
        break;
    case RAFT_REPLICATE:
        if (accepted + 1 >= p->next || !stands)
            break;
        raft_peer_slow(p);
        if (accepted && accepted >= p->match)
            raft_peer_replicate(r, p, accepted + 1);
        else /* the peer has restarted, and does not know yet that its log equals ours */
            raft_peer_probe(p, p->match + 1);
        break;
    case RAFT_SNAPSHOT:
        if (accepted && accepted + 1 >= r->log.first)
            raft_peer_replicate(r, p, accepted + 1);
        else if (p->snapshot_index && r->now_ms - p->offered_ms >= r->options.election_ms)
            raft_snapshot_offer(r, p);
        break;
    }
}

void raft_on_heartbeat_reply(struct raft *r, struct raft_peer *p, const struct raft_message *m)
{
    const typeof(m->heartbeat_reply) *h = &m->heartbeat_reply;
    if (h->accepted > r->log.last || h->match > h->accepted) {
        raft_alarm_raise(r, RAFT_ALARM_ACK_BEYOND_LOG);
        return;
    }
    if (h->round <= p->acked_round)
        return; /* a late reply, with nothing new */
    p->acked_round = min(h->round, r->round);
    p->flushed = h->flushed;
    p->can_lead = h->flags & RAFT_HEARTBEAT_CAN_LEAD;
    p->reluctant = h->flags & RAFT_HEARTBEAT_RELUCTANT;
    p->slow = h->flags & RAFT_HEARTBEAT_SLOW;
    p->log_full = h->flags & RAFT_HEARTBEAT_LOG_FULL;
    raft_disk_watch_peer(r, p, h->accepted, h->match);
    raft_peer_acked(r, p, h->match);
    notice_loss(r, p, h->accepted);
}

/* ---- Reads ---- */

static struct raft_waiting *read_at(struct raft *r, uint64_t number)
{
    return &r->reads[number % RAFT_READS_MAX];
}

/* Respond to a waiting read of our application, or of a follower. false: the queue is full, retry later. */
static bool respond(struct raft *r, struct raft_waiting *w, int result)
{
    if (w->is_served)
        return true;
    if (w->from == 0) {
        r->read_results[r->read_result_count++] = (struct raft_read){w->context, w->index, result};
    } else {
        if (r->send_count == RAFT_SENDS_MAX)
            return false;
        struct raft_message *m = raft_send_new(r, RAFT_MSG_READ_REPLY, w->from, RAFT_WAIT_FOR_TERM);
        m->read_reply.context = w->context;
        m->read_reply.index = w->index;
        m->read_reply.refused = result < 0;
    }
    w->is_served = true;
    return true;
}

static void pop_served(struct raft *r)
{
    while (r->read_count && read_at(r, r->read_head)->is_served) {
        r->read_head++;
        r->read_count--;
    }
}

/* Leader: queue a read. Everything committed so far is at or below our commit index. Before this term has committed
 * anything, it is below the term's first entry, which then has to be applied (6.4 step 1). */
static int queue_read(struct raft *r, uint64_t context, uint64_t from)
{
    if (r->read_count == RAFT_READS_MAX)
        return -CV_BUSY;
    struct raft_waiting *w = read_at(r, r->read_head + r->read_count++);
    *w = (struct raft_waiting){
        .context = context,
        .from = from,
        .index = max(r->commit, r->start_index),
        .round = r->round + 1, /* a round that begins after the read arrived */
        .since_ms = r->now_ms,
    };
    if (raft_lease_until(r) > r->now_ms)
        w->round = 0;
    return 0;
}

void raft_leader_reads(struct raft *r)
{
    if (r->read_count == 0)
        return;
    /* Keep only one round of heartbeats in flight. Reads that arrive during it share the next round. */
    uint64_t newest = read_at(r, r->read_head + r->read_count - 1)->round;
    if (newest > r->round && raft_round_confirmed(r) >= r->round)
        raft_round_begin(r);
    uint64_t confirmed = raft_round_confirmed(r);
    for (uint64_t n = r->read_head; n < r->read_head + r->read_count; n++) {
        struct raft_waiting *w = read_at(r, n);
        if (w->round <= confirmed && !respond(r, w, 0))
            break;
    }
    pop_served(r);
}

void raft_reads_refuse(struct raft *r)
{
    for (; r->read_count; r->read_head++, r->read_count--)
        respond(r, read_at(r, r->read_head), -CV_NOT_LEADER);
}

void raft_reads_expire(struct raft *r)
{
    for (uint64_t n = r->read_head; n < r->read_head + r->read_count; n++) {
        struct raft_waiting *w = read_at(r, n);
        if (r->now_ms - w->since_ms < r->options.election_ms)
            break;
        if (!respond(r, w, -CV_NOT_LEADER))
            break;
    }
    pop_served(r);
}

int raft_on_read_local(struct raft *r, uint64_t context)
{
    if (r->role == RAFT_LEADER)
        return queue_read(r, context, 0);
    if (!r->leader)
        return -CV_NOT_LEADER;
    if (r->read_count == RAFT_READS_MAX)
        return -CV_BUSY;
    struct raft_message *m = raft_send_new(r, RAFT_MSG_READ, r->leader, RAFT_WAIT_FOR_TERM);
    uint64_t number = r->read_head + r->read_count++;
    *read_at(r, number) = (struct raft_waiting){.context = context, .since_ms = r->now_ms};
    m->read.context = number;
    return 0;
}

void raft_on_read(struct raft *r, const struct raft_message *m)
{
    if (r->role == RAFT_LEADER && queue_read(r, m->read.context, m->from) == 0)
        return;
    struct raft_message *reply = raft_send_new(r, RAFT_MSG_READ_REPLY, m->from, RAFT_WAIT_FOR_TERM);
    reply->read_reply.context = m->read.context;
    reply->read_reply.refused = 1;
}

void raft_on_read_reply(struct raft *r, const struct raft_message *m)
{
    uint64_t number = m->read_reply.context;
    if (r->role != RAFT_FOLLOWER || m->from != r->leader || number < r->read_head ||
        number - r->read_head >= r->read_count)
        return;
    struct raft_waiting *w = read_at(r, number);
    w->index = m->read_reply.index;
    respond(r, w, m->read_reply.refused ? -CV_NOT_LEADER : 0);
    pop_served(r);
}
