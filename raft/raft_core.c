/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The entry points of the Raft core: creates a replica, processes one input at a time, and changes its role.
 *
 *   raft_step(input):  reserve what the step may need  ->  the handler of the input changes state
 *                      ->  a candidate counts votes, a leader commits, serves reads, sends (after every input alike)
 *                      ->  put_out: number the write unit, make messages wait for it, report state
 *
 *                 timeout                   majority: pre-votes          majority, own vote durable
 *    FOLLOWER ---------------> PRECANDIDATE ---------------> CANDIDATE ---------------------------> LEADER
 *       ^  ^                        |     leader's TIMEOUT_NOW   |                                     |
 *       |  +------------------------+----------------------------+                                     |
 *       |        a message of a leader, or a higher term                                               |
 *       +----------------------------------------------------------------------------------------------+
 *                 a higher term is met, no majority responds (6.2), removal committed (4.2.2)
 */
#include "raft/raft_state.h"

#include <assert.h>
#include <errno.h>

#include "base/bound.h"

/* ---- Alarms ---- */

void raft_alarm_raise(struct raft *r, enum raft_alarm_code code)
{
    if (!r->alarm)
        r->alarm = code;
}

const char *raft_alarm(const struct raft *r)
{
    static const char *const texts[] = {
        NULL,
#define RAFT_ALARM(NAME, text) text,
#include "raft/raft_alarm.def"
#undef RAFT_ALARM
    };
    return texts[r->alarm];
}

/* ---- Start ---- */

static int options_resolve(const struct raft_options *given, struct raft_options *ret)
{
    struct raft_options o = *given;
    o.heartbeat_ms = o.heartbeat_ms ?: 50;
    o.election_ms = o.election_ms ?: 500;
    o.drift_percent = o.drift_percent ?: 10;
    o.append_entries_max = o.append_entries_max ?: RAFT_APPEND_ENTRIES_MAX;
    o.inflight_entries_max = o.inflight_entries_max ?: (uint32_t)bound(raft_entries);
    o.uncommitted_max = o.uncommitted_max ?: 65536;
    o.silent_ms = o.silent_ms ?: 60000;
    o.handover_alarm_ms = o.handover_alarm_ms ?: 5000;
    o.stall_ms = o.stall_ms ?: max(2000u, 4 * o.election_ms);
    /* Require several heartbeats within the election timeout. Leases and the promise not to vote rely on that (3.9). */
    if (o.id == 0 || o.heartbeat_ms * 3 > o.election_ms || o.drift_percent > 50 ||
        o.append_entries_max > RAFT_APPEND_ENTRIES_MAX || o.election_ms > 600000)
        return -EINVAL;
    *ret = o;
    return 0;
}

static int restart_check(const struct raft_restart *s)
{
    if (s->first == 0 || s->last < s->first - 1 || s->conf_count > 2 || (s->first == 1 && s->base_term != 0) ||
        (s->first > 1 && s->base_term == 0))
        return -CV_LOG_DAMAGED;
    uint64_t term = s->base_term, next = 0;
    for (uint32_t i = 0; i < s->run_count; i++) {
        const struct raft_run *run = &s->runs[i];
        bool starts_right = i == 0 ? run->first <= s->first && run->first > 0 : run->first > next;
        if (!starts_right || run->first > s->last || run->term < term || run->term == 0 || (i > 0 && run->term == term))
            return -CV_LOG_DAMAGED;
        term = run->term;
        next = run->first;
    }
    if ((s->run_count == 0) != (s->last < s->first) || term > s->term)
        return -CV_LOG_DAMAGED;
    for (uint32_t i = 0; i < s->conf_count; i++)
        if (s->conf_index[i] == 0 || s->conf_index[i] > s->last || !s->conf[i] || raft_conf_check(s->conf[i]) < 0 ||
            (i > 0 && s->conf_index[i] <= s->conf_index[i - 1]))
            return -CV_LOG_DAMAGED;
    if (s->conf_count == 0 && s->last > 0)
        return -CV_LOG_DAMAGED;
    if (s->applied > s->last)
        return -CV_LOG_DAMAGED;
    return 0;
}

DEFINE_CLEANUP(struct raft *, raft_free)

int raft_new(const struct raft_options *options, const struct raft_restart *restart, struct raft **ret)
{
    struct raft *r cleanup(raft_free_p) = calloc(1, sizeof(*r));
    if (!r)
        return -ENOMEM;
    int e = options_resolve(options, &r->options);
    if (e < 0)
        return e;
    e = restart_check(restart);
    if (e < 0)
        return e;
    struct raft_log *log = &r->log;
    e = raft_log_reserve(log, restart->run_count + 2 * RAFT_APPEND_ENTRIES_MAX);
    if (e < 0)
        return e;
    log->first = restart->first;
    log->last = log->durable = log->loaded = restart->last;
    log->base_term = restart->base_term;
    for (uint32_t i = 0; i < restart->run_count; i++)
        log->runs[log->run_count++] = restart->runs[i];
    if (log->run_count)
        log->runs[0].first = log->first;

    r->term = restart->term;
    r->vote = restart->vote;
    for (uint32_t i = 0; i < restart->conf_count; i++)
        r->confs[r->conf_count++] = (struct raft_conf_at){restart->conf_index[i], *restart->conf[i]};
    r->applied = restart->applied;
    uint64_t known = max(restart->commit, restart->applied);
    r->commit = known < log->first ? log->first - 1 : min(known, log->last);

    r->now_ms = restart->now_ms;
    /* Mix the id into the seed, so that nodes with the same seed do not time out together for ever. */
    r->prng.state = hash_u64(r->options.seed + hash_u64(r->options.id));
    /* Start the numbers of reads at a random value, because responses from before a restart may still be in flight. */
    r->read_head = prng_next(&r->prng) >> 2;
    r->role = RAFT_FOLLOWER;
    /* Grant no vote for one election timeout. Before the restart we may have acknowledged a leader's heartbeat, and its
     * lease relies on our not voting for that long (4.2.3, 6.4.1). */
    r->sticky_ms = r->term ? r->now_ms + r->options.election_ms : 0;
    raft_reset_timeout(r);
    *ret = take(r);
    return 0;
}

struct raft *raft_free(struct raft *r)
{
    if (r)
        free(r->log.runs);
    free(r);
    return NULL;
}

/* ---- State every part changes ---- */

void raft_set_term(struct raft *r, uint64_t term)
{
    if (term <= r->term) {
        raft_alarm_raise(r, RAFT_ALARM_TERM_BACKWARDS);
        return;
    }
    r->term = term;
    r->vote = 0;
    r->accepted = 0;
    r->leader = 0;
    r->hard_changed = true;
}

void raft_set_vote(struct raft *r, uint64_t id)
{
    if (r->vote == id)
        return;
    if (r->vote != 0) {
        raft_alarm_raise(r, RAFT_ALARM_SECOND_VOTE);
        return;
    }
    r->vote = id;
    r->hard_changed = true;
}

void raft_set_commit(struct raft *r, uint64_t index)
{
    if (index < r->commit) {
        raft_alarm_raise(r, RAFT_ALARM_COMMIT_BACKWARDS);
        return;
    }
    if (index > r->log.last) {
        raft_alarm_raise(r, RAFT_ALARM_COMMIT_MISSING);
        return;
    }
    r->commit = index;
    if (r->receiving_index && r->receiving_index <= index)
        r->receiving_index = 0; /* the entries arrived before the snapshot did, so it is no longer needed */
}

void raft_follow(struct raft *r, uint64_t leader)
{
    if (r->role != RAFT_FOLLOWER || r->leader != leader)
        raft_reset_timeout(r);
    r->role = RAFT_FOLLOWER;
    r->leader = leader;
    r->votes = 0;
    r->start_index = 0;
    r->peer_count = 0;
    r->transfer_to = 0;
    r->handover_since_ms = 0;
    r->left_behind = false;
}

static void become_leader(struct raft *r)
{
    r->role = RAFT_LEADER;
    r->leader = r->options.id;
    r->start_ms = r->now_ms;
    r->lease_lost = false;
    r->transfer_to = 0;
    r->handover_since_ms = r->handover_after_ms = r->leave_ms = 0;
    r->receiving_index = 0;
    r->peer_count = 0;
    raft_peers_sync(r);
    /* Begin the term with an empty entry. Only after it can earlier entries be committed, and reads be served (3.6.2,
     * 6.4). */
    r->start_index = r->log.last + 1;
    raft_append_made(r, RAFT_NOOP, 0);
    raft_round_begin(r);
}

void raft_append(struct raft *r, const struct raft_entry *entries, uint32_t count)
{
    if (count == 0)
        return;
    assert(r->write.count == 0);
    r->write.first = r->log.last + 1;
    r->write.count = count;
    r->write.entries = entries;
    for (uint32_t i = 0; i < count; i++) {
        if (entries[i].term < raft_log_last_term(&r->log) || entries[i].term > r->term)
            raft_alarm_raise(r, RAFT_ALARM_TERM_BACKWARDS);
        raft_log_append(&r->log, entries[i].term);
        if (entries[i].type != RAFT_CONF)
            continue;
        struct raft_conf conf;
        if (!entries[i].data || raft_conf_decode(entries[i].data, entries[i].size, &conf) < 0)
            raft_alarm_raise(r, RAFT_ALARM_CONF_BAD);
        else
            raft_conf_adopt(r, r->log.last, &conf);
    }
}

void raft_append_made(struct raft *r, enum raft_entry_type type, uint32_t size)
{
    r->made = (struct raft_entry){.term = r->term, .type = type, .size = size, .data = size ? r->made_data : NULL};
    raft_append(r, &r->made, 1);
}

void raft_truncate(struct raft *r, uint64_t from)
{
    if (r->role == RAFT_LEADER)
        raft_alarm_raise(r, RAFT_ALARM_LEADER_TRUNCATES);
    if (from <= r->commit)
        raft_alarm_raise(r, RAFT_ALARM_TRUNCATE_COMMITTED);
    if (r->alarm)
        return;
    raft_log_truncate(&r->log, from);
    r->write.truncate_from = from;
    raft_conf_rollback(r, from);
}

struct raft_message *raft_send_new(struct raft *r, enum raft_message_type type, uint64_t to,
                                   enum raft_wait_for wait_for)
{
    struct raft_send *s = &r->sends[r->send_count];
    r->waits_for[r->send_count] = wait_for;
    if (r->send_count < RAFT_SENDS_MAX)
        r->send_count++;
    memset(s, 0, sizeof(*s));
    s->message.type = type;
    s->message.from = r->options.id;
    s->message.to = to;
    return &s->message; /* the message's term is set when the step ends */
}

/* ---- Messages ---- */

/* Note that the sender leads our term. */
static void note_leader(struct raft *r, uint64_t leader)
{
    if (r->role == RAFT_LEADER || (r->leader && r->leader != leader)) {
        raft_alarm_raise(r, RAFT_ALARM_TWO_LEADERS);
        return;
    }
    raft_follow(r, leader);
    raft_reset_timeout(r);
    r->sticky_ms = r->now_ms + r->options.election_ms;
}

/* A message of an older term is ignored, but its sender must learn our term. A stale leader then steps down, and a
 * candidate adopts our term. If we are the one that is stuck at a higher term, the cluster adopts that term, so we can
 * rejoin (3.3). */
static void on_older_term(struct raft *r, const struct raft_message *m)
{
    struct raft_message *reply;
    switch (m->type) {
    case RAFT_MSG_APPEND:
    case RAFT_MSG_HEARTBEAT:
    case RAFT_MSG_SNAPSHOT:
    case RAFT_MSG_TIMEOUT_NOW: raft_send_new(r, RAFT_MSG_HEARTBEAT_REPLY, m->from, RAFT_WAIT_FOR_TERM); break;
    case RAFT_MSG_PREVOTE:
        reply = raft_send_new(r, RAFT_MSG_PREVOTE_REPLY, m->from, RAFT_WAIT_FOR_TERM);
        reply->prevote_reply.next_term = m->prevote.next_term;
        break;
    case RAFT_MSG_VOTE: raft_send_new(r, RAFT_MSG_VOTE_REPLY, m->from, RAFT_WAIT_FOR_TERM); break;
    default: break;
    }
}

static void dispatch_leaders_peer(struct raft *r, const struct raft_message *m)
{
    struct raft_peer *p = r->role == RAFT_LEADER ? raft_peer_find(r, m->from) : NULL;
    if (!p)
        return; /* we no longer lead, or the sender is no longer a member */
    p->last_contact_ms = r->now_ms;
    switch (m->type) {
    case RAFT_MSG_APPEND_REPLY: raft_on_append_reply(r, p, m); break;
    case RAFT_MSG_HEARTBEAT_REPLY: raft_on_heartbeat_reply(r, p, m); break;
    default: raft_on_snapshot_failed(r, p, m); break;
    }
}

static int on_message(struct raft *r, const struct raft_message *m)
{
    if (!m || m->to != r->options.id || m->from == r->options.id || raft_message_check(m) < 0)
        return -CV_BAD_MESSAGE;
    if (raft_log_writes_left(&r->log) < 1)
        return -CV_BUSY;
    /* A pre-vote never raises our term. For one election timeout after we have heard from a leader, we ignore vote
     * requests (4.2.3, 9.6). */
    if (m->type == RAFT_MSG_PREVOTE && m->term >= r->term) {
        raft_on_prevote(r, m);
        return 0;
    }
    /* Count a granted pre-vote even if it has an older term, because granting it did not raise the voter's term. */
    if (m->type == RAFT_MSG_PREVOTE_REPLY && m->prevote_reply.granted && m->term <= r->term) {
        raft_on_prevote_reply(r, m);
        return 0;
    }
    if (m->type == RAFT_MSG_VOTE && !m->vote.transfer && m->term >= r->term && raft_is_sticky(r))
        return 0;
    if (m->term < r->term) {
        on_older_term(r, m);
        return 0;
    }
    if (m->term > r->term) {
        raft_set_term(r, m->term);
        raft_follow(r, 0);
    }
    switch (m->type) {
    case RAFT_MSG_APPEND:
    case RAFT_MSG_HEARTBEAT:
    case RAFT_MSG_SNAPSHOT:
    case RAFT_MSG_TIMEOUT_NOW:
        note_leader(r, m->from);
        if (r->alarm)
            return 0;
        break;
    default: break;
    }
    switch (m->type) {
    case RAFT_MSG_PREVOTE_REPLY: break; /* a refused pre-vote needs no action beyond the check of its term above */
    case RAFT_MSG_VOTE: raft_on_vote(r, m); break;
    case RAFT_MSG_VOTE_REPLY: raft_on_vote_reply(r, m); break;
    case RAFT_MSG_APPEND: raft_on_append(r, m); break;
    case RAFT_MSG_HEARTBEAT: raft_on_heartbeat(r, m); break;
    case RAFT_MSG_SNAPSHOT: raft_on_snapshot(r, m); break;
    case RAFT_MSG_TIMEOUT_NOW: raft_on_timeout_now(r, m); break;
    case RAFT_MSG_READ: raft_on_read(r, m); break;
    case RAFT_MSG_READ_REPLY: raft_on_read_reply(r, m); break;
    default: dispatch_leaders_peer(r, m); break;
    }
    return 0;
}

/* ---- The step ---- */

static int on_app(struct raft *r, const struct raft_input *in)
{
    uint64_t applied = in->app.applied;
    /* Right after a start, the application may have applied entries beyond our stored commit index. They count as
     * committed, but only if they were on disk at the start and still are. */
    if (applied > r->commit) {
        if (applied > r->log.loaded) {
            raft_alarm_raise(r, RAFT_ALARM_APPLIED_AHEAD);
            return 0;
        }
        raft_set_commit(r, applied);
    }
    r->applied = applied;
    r->flushed = min(in->app.flushed, applied);
    r->can_lead = in->app.can_lead;
    r->reluctant = in->app.reluctant;
    r->slow = in->app.slow;
    r->log_full = in->app.log_full;
    return 0;
}

static int on_tick(struct raft *r)
{
    raft_reads_expire(r);
    if (r->role == RAFT_LEADER)
        raft_leader_tick(r);
    else
        raft_election_tick(r);
    return 0;
}

static int dispatch(struct raft *r, const struct raft_input *in)
{
    switch (in->type) {
    case RAFT_IN_TICK: return on_tick(r);
    case RAFT_IN_MESSAGE: return on_message(r, in->message);
    case RAFT_IN_PROPOSE: return raft_on_propose(r, in->propose.term, in->propose.entries, in->propose.count);
    case RAFT_IN_WRITTEN:
        if (raft_log_written(&r->log, in->written.seq) < 0)
            raft_alarm_raise(r, RAFT_ALARM_WRITTEN_UNKNOWN);
        return 0;
    case RAFT_IN_READ: return raft_on_read_local(r, in->read.context);
    case RAFT_IN_CONF: return raft_on_conf(r, in->conf.op, &in->conf.member);
    case RAFT_IN_TRANSFER: return raft_on_transfer(r, in->transfer.to);
    case RAFT_IN_APP: return on_app(r, in);
    case RAFT_IN_COMPACT: return raft_on_compact(r, in->compact.first);
    case RAFT_IN_SNAPSHOT_READY:
        return raft_on_snapshot_ready(r, in->snapshot_ready.peer, in->snapshot_ready.source, in->snapshot_ready.index);
    case RAFT_IN_SNAPSHOT_INSTALL: return raft_on_snapshot_install(r, in);
    case RAFT_IN_SNAPSHOT_FAILED: return raft_on_snapshot_given_up(r, in->snapshot_failed.peer);
    case RAFT_IN_CAMPAIGN: return raft_on_campaign(r, in->campaign.force);
    }
    return -EINVAL;
}

/* Do the work that follows every input: count a candidate's votes, and let a leader commit and send. */
static void after_input(struct raft *r)
{
    if (r->role == RAFT_CANDIDATE) {
        if (!raft_has_won(r))
            return;
        become_leader(r);
    }
    if (r->role != RAFT_LEADER || r->alarm)
        return;
    raft_leader_commit(r);
    if (r->role != RAFT_LEADER || r->alarm)
        return;
    raft_leader_reads(r);
    for (uint32_t i = 0; i < r->peer_count; i++)
        raft_peer_send(r, &r->peers[i]);
    raft_leader_transfer(r);
}

static void number_write(struct raft *r)
{
    struct raft_write *w = &r->write;
    if (!r->hard_changed && !w->truncate_from && !w->count && !w->install.index)
        return;
    w->seq = raft_log_queue(&r->log);
    w->term = r->term;
    w->vote = r->vote;
    w->commit = r->commit;
    if (r->hard_changed)
        r->hard_seq = w->seq;
}

static uint64_t awaited_seq(const struct raft *r, enum raft_wait_for wait_for)
{
    uint64_t seq = wait_for == RAFT_WAIT_FOR_NONE   ? 0
                   : wait_for == RAFT_WAIT_FOR_TERM ? r->hard_seq
                                                    : r->log.queued_seq;
    return seq > r->log.written_seq ? seq : 0;
}

static uint32_t warnings(const struct raft *r)
{
    uint32_t w = 0;
    if (r->role == RAFT_LEADER && r->handover_since_ms &&
        r->now_ms - r->handover_since_ms >= r->options.handover_alarm_ms)
        w |= RAFT_WARN_HANDOVER;
    if (r->left_behind)
        w |= RAFT_WARN_LEFT_BEHIND;
    if (!raft_self(r))
        w |= RAFT_WARN_NOT_MEMBER;
    return w;
}

static void put_out(struct raft *r, bool role_changed, struct raft_output *ret)
{
    if (r->alarm) {
        r->send_count = r->read_result_count = r->want_count = 0;
        memset(&r->write, 0, sizeof(r->write));
        memset(&r->offer, 0, sizeof(r->offer));
        r->hard_changed = role_changed = false;
    }
    number_write(r);
    raft_disk_watch(r);
    for (uint32_t i = 0; i < r->send_count; i++) {
        r->sends[i].message.term = r->term;
        r->sends[i].after_seq = awaited_seq(r, r->waits_for[i]);
    }
    *ret = (struct raft_output){
        .write = r->write,
        .sends = r->sends,
        .send_count = r->send_count,
        .role_changed = role_changed,
        .role = r->role,
        .term = r->term,
        .leader = r->leader,
        .start_index = r->role == RAFT_LEADER ? r->start_index : 0,
        .last = r->log.last,
        .durable = r->log.durable,
        .commit = r->commit,
        .apply_to = min(r->commit, r->log.durable),
        .lease_until_ms = r->alarm ? 0 : raft_lease_until(r),
        .compact_to = raft_compact_to(r),
        .warnings = warnings(r),
        .proposed_first = r->proposed_first,
        .reads = r->read_results,
        .read_count = r->read_result_count,
        .wants = r->wants,
        .want_count = r->want_count,
        .offer = r->offer,
    };
}

/* Assert the invariants between steps. No input can break them: bad input is refused, or raises an alarm. */
static void check_state(const struct raft *r)
{
    const struct raft_log *log = &r->log;
    bool leads = r->role == RAFT_LEADER;
    assert(log->first <= log->last + 1 && log->durable <= log->last && log->written_seq <= log->queued_seq);
    assert(log->first <= r->commit + 1 && r->commit <= log->last);
    assert(r->flushed <= r->applied && r->applied <= r->commit);
    assert(log->last < log->first || raft_log_last_term(log) <= r->term);
    assert(leads == (r->leader == r->options.id) && leads == (r->start_index != 0) && (leads || !r->peer_count));
    assert(r->role != RAFT_CANDIDATE || r->vote == r->options.id);
    for (uint32_t i = 0; i < r->conf_count; i++)
        assert(r->confs[i].index <= log->last && (!i || r->confs[i - 1].index < r->confs[i].index));
    for (uint32_t i = 0; i < r->peer_count; i++)
        assert(r->peers[i].match <= log->last && r->peers[i].match < r->peers[i].next);
}

int raft_step(struct raft *r, const struct raft_input *in, struct raft_output *ret)
{
    r->now_ms = max(r->now_ms, in->now_ms);
    r->hard_changed = false;
    r->send_count = r->read_result_count = r->want_count = 0;
    r->proposed_first = 0;
    memset(&r->write, 0, sizeof(r->write));
    memset(&r->offer, 0, sizeof(r->offer));

    enum raft_role role = r->role;
    uint64_t term = r->term, leader = r->leader;
    int e = r->alarm ? 0 : raft_log_reserve(&r->log, RAFT_APPEND_ENTRIES_MAX + 1);
    if (e == 0 && !r->alarm)
        e = dispatch(r, in);
    if (e == 0 && !r->alarm)
        after_input(r);
    bool changed = r->role != role || r->term != term || r->leader != leader;
    if (changed)
        raft_reads_refuse(r);
    put_out(r, changed, ret);
    if (!r->alarm)
        check_state(r);
    return r->alarm ? -CV_LOG_DIVERGED : e;
}

/* ---- Getters ---- */

int raft_term(const struct raft *r, uint64_t index, uint64_t *ret)
{
    if (index + 1 < r->log.first || index > r->log.last)
        return -ENOENT;
    *ret = raft_log_term(&r->log, index);
    return 0;
}

void raft_status(const struct raft *r, struct raft_status *ret)
{
    const struct raft_log *log = &r->log;
    uint64_t conf_index = r->conf_count ? r->confs[r->conf_count - 1].index : 0;
    *ret = (struct raft_status){
        .id = r->options.id,
        .role = r->role,
        .term = r->term,
        .vote = r->vote,
        .leader = r->leader,
        .first = log->first,
        .last = log->last,
        .durable = log->durable,
        .commit = r->commit,
        .applied = r->applied,
        .flushed = r->flushed,
        .conf_index = conf_index,
        .conf_committed = conf_index && conf_index <= r->commit,
        .transfer_to = r->transfer_to,
        .lease_lost = r->lease_lost,
        .queued_seq = log->queued_seq,
        .written_seq = log->written_seq,
        .disk_wait_ms = raft_disk_wait_ms(r, &r->disk.waits),
        .reads_waiting = r->read_count,
        .run_count = log->run_count,
        .warnings = warnings(r),
        .peer_count = min(r->peer_count, (uint32_t)RAFT_MEMBERS_MAX),
    };
    for (uint32_t i = 0; i < ret->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        ret->peers[i] = (struct raft_peer_status){
            .id = p->id,
            .state = p->state,
            .match = p->match,
            .next = p->next,
            .flushed = p->flushed,
            .last_contact_ms = p->last_contact_ms,
            .snapshot_index = p->snapshot_index,
            .disk_wait_ms = raft_disk_wait_ms(r, &p->waits),
            .can_lead = p->can_lead,
            .caught_up = p->caught_up,
        };
    }
}
