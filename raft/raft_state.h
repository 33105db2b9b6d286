/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internals of the consensus core (raft.h): the state of one replica, and which file works on which part of it.
 *
 *   raft_core.c       raft_new, raft_step: takes an input apart, puts the output together; roles
 *   raft_log.c        struct raft_log: term runs, what is durable, the queue of writes
 *   raft_election.c   timeouts, pre-votes, votes, the promise not to vote
 *   raft_replicate.c  entries to followers and their acks, commit; the follower's side
 *   raft_read.c       heartbeats, quorum check, lease, read index
 *   raft_conf.c       configurations: which is in force, changing it      (raft_conf_code.c: the bytes)
 *   raft_transfer.c   handing leadership over
 *   raft_disk.c       how fast our disk is, alone and beside the others
 *   raft_snapshot.c   peers too far behind, installation, compaction
 *   raft_message.c    messages as bytes
 *
 * Functions here change state and note what the step shall output; nothing leaves before raft_step() ends.
 */
#pragma once

#include "base/cleanup.h"
#include "base/hash.h"
#include "base/random.h"
#include "raft/raft.h"

enum raft_alarm_code {
    RAFT_ALARM_NONE,
#define RAFT_ALARM(NAME, text) RAFT_ALARM_##NAME,
#include "raft/raft_alarm.def"
#undef RAFT_ALARM
};

enum {
    /* The peers include removed members, which stay until they learn of their removal, or for one election timeout. */
    RAFT_PEERS_MAX = RAFT_MEMBERS_MAX + 4,
    RAFT_ROUNDS_MAX = 128,  /* heartbeat rounds whose time of sending is remembered */
    RAFT_SENDS_SPARE = 40,  /* slots of RAFT_SENDS_MAX that entries may not use, kept for heartbeats and replies */
    RAFT_WRITES_SPARE = 64, /* slots of RAFT_WRITES_MAX that proposals may not use, kept for terms and votes */
};

/* What the core knows of the log: not the entries, but their terms and how much is on disk. */
struct raft_log {
    uint64_t first, last; /* the indexes of the first and last retained entries; last == first - 1: there are none */
    uint64_t base_term;   /* the term of entry first - 1 */
    uint64_t durable;     /* the disk has the log up to here */
    uint64_t loaded;      /* the last entry that was on disk at the start and is still in the log */
    struct raft_run *runs;
    uint32_t run_count, run_capacity;

    /* The numbers of the last queued and the last finished write. claims[seq % RAFT_WRITES_MAX] is the index up to
     * which the log is durable once write seq has finished. */
    uint64_t queued_seq, written_seq;
    uint64_t claims[RAFT_WRITES_MAX];
};

/* How long writes have waited for a disk. */
struct raft_waits {
    uint64_t slow_ms, worst_ms; /* when a write was last slow, and the longest wait since about then */
};

/* What a leader knows of another member. Reset at each election. */
struct raft_peer {
    uint64_t id;
    enum raft_progress_state state;
    uint64_t match;    /* the last index that the peer has acknowledged as durable */
    uint64_t next;     /* the next entry to send */
    uint64_t accepted; /* the last index in the peer's log, durable or not, by its last heartbeat reply */
    uint64_t moved_ms; /* the peer's last progress: when `accepted` or `match` grew, or sending began */
    uint32_t window;   /* in state REPLICATE: the most entries that may be sent and not acknowledged */
    bool probing;      /* in state PROBE: the one APPEND that tests where the logs agree is in flight */
    bool can_lead, reluctant, slow, log_full;
    uint64_t last_contact_ms; /* last response in this term, 0 never */
    uint64_t acked_round;     /* the newest heartbeat round that the peer has responded to */
    uint64_t flushed;
    /* Times the peer's disk: the peer had received this entry at timed_ms, and the wait ends when it is durable. */
    uint64_t timed_index, timed_ms;
    struct raft_waits waits;

    uint64_t snapshot_index, snapshot_source; /* the snapshot that was offered to the peer; 0 while none is ready */
    uint64_t snapshot_pin;  /* keep the log after this index while the peer fetches a snapshot; 0: no need */
    uint64_t offered_ms;    /* when the offer was last sent */
    uint64_t want_after_ms; /* request no snapshot before this time */

    uint64_t leaving_ms; /* when the peer's removal was committed; 0: it is a member */
    /* Measures whether the peer has caught up (4.2.1): it should reach `target`, our last index at target_ms. */
    uint64_t target, target_ms;
    bool caught_up;
};

struct raft_conf_at {
    uint64_t index;
    struct raft_conf conf;
};

/* A read that waits: for a heartbeat round (leader), or for the leader's reply (follower). */
struct raft_waiting {
    uint64_t context;
    uint64_t from; /* the follower that sent the read; 0: our own application */
    uint64_t index, round;
    uint64_t since_ms;
    bool is_served;
};

/* The speed of our disk. Only one write at a time is timed. */
struct raft_disk {
    uint64_t timed_seq, timed_ms; /* the write that is being timed, and when it was queued; 0: none */
    struct raft_waits waits;
    uint32_t fast_writes; /* fast writes since the last slow one */
    /* Leader: an entry that the others have committed and our disk lacks, and since when; 0: none. */
    uint64_t behind_index, behind_ms;
};

/* Which of our log writes must be durable before a message is sent (raft_send.after_seq). */
enum raft_wait_for {
    RAFT_WAIT_FOR_NONE, /* the message promises nothing about our disk: a leader's entries, heartbeats and requests */
    RAFT_WAIT_FOR_TERM, /* wait for the write of the term, so that no message carries a term that a crash can undo */
    RAFT_WAIT_FOR_ALL,  /* the message waits until all writes that are queued so far are durable */
};

struct raft {
    struct raft_options options;
    struct prng prng;
    uint64_t now_ms;
    enum raft_alarm_code alarm;

    /* The persistent state (3.8), which each write stores. */
    uint64_t term, vote;
    struct raft_log log;
    struct raft_conf_at confs[2]; /* the newest configurations of the log, ascending; the newest is in force */
    uint32_t conf_count;

    enum raft_role role;
    uint64_t leader;
    uint64_t commit;
    uint64_t accepted; /* follower: our log equals this term's leader's up to here */

    /* The state of elections follows. */
    uint64_t election_ms;  /* when to campaign */
    uint64_t sticky_ms;    /* grant no vote before this time, as promised to the last leader (4.2.3) */
    bool waited_extra;     /* this node cannot lead well, and has already waited one extra election timeout */
    uint32_t votes;        /* bit i: member i of the newest configuration has granted its vote */
    uint64_t own_vote_seq; /* candidate: our own vote counts once the write with this number is durable */

    /* The state of a leader follows. */
    uint64_t start_index, start_ms;
    struct raft_peer peers[RAFT_PEERS_MAX];
    uint32_t peer_count;
    uint64_t round, round_ms[RAFT_ROUNDS_MAX], heartbeat_ms;
    bool lease_lost;
    uint64_t transfer_to, transfer_until_ms, transfer_sent_ms;
    uint64_t handover_since_ms, handover_after_ms;
    /* The leader has ended its lease because of its disk, and may hand over from this time; 0: it has not. */
    uint64_t leave_ms;
    struct raft_disk disk;

    /* The waiting reads, in a ring in order of arrival. */
    struct raft_waiting reads[RAFT_READS_MAX];
    uint64_t read_head; /* the number of the oldest waiting read */
    uint32_t read_count;

    /* The state of the application, of compaction and of snapshots follows. */
    uint64_t applied, flushed;
    bool can_lead, reluctant, slow, log_full;
    uint64_t floor; /* no master needs the log up to here, so members without a master may compact so far */
    uint64_t receiving_index, receiving_term; /* the index and term of the snapshot being fetched; 0: none */
    bool left_behind;

    /* The following fields collect the output for the end of the step. */
    bool hard_changed;
    uint64_t hard_seq; /* the newest write that changed the term or the vote */
    struct raft_write write;
    struct raft_entry made; /* an entry that the core has made, and its payload */
    uint8_t made_data[RAFT_CONF_ENCODED_MAX];
    struct raft_send sends[RAFT_SENDS_MAX + 1]; /* the last slot takes the messages that are dropped */
    uint8_t waits_for[RAFT_SENDS_MAX + 1];      /* enum raft_wait_for */
    uint32_t send_count;
    struct raft_read read_results[RAFT_READS_MAX];
    uint32_t read_result_count;
    struct raft_snapshot_want wants[RAFT_PEERS_MAX];
    uint32_t want_count;
    struct raft_snapshot_offer offer;
    uint64_t proposed_first;
};

/* ---- raft_core.c ---- */

/* Record that an invariant does not hold. The step then has no output, and the node stops. */
void raft_alarm_raise(struct raft *r, enum raft_alarm_code code);

/* Returns a message to fill in. If this step already sends too many, it is dropped, as any message may be. */
struct raft_message *raft_send_new(struct raft *r, enum raft_message_type type, uint64_t to,
                                   enum raft_wait_for wait_for);

/* Adopt a higher term, in which we have not voted yet (3.3). */
void raft_set_term(struct raft *r, uint64_t term);
void raft_set_vote(struct raft *r, uint64_t id);
void raft_set_commit(struct raft *r, uint64_t index);

/* Become a follower of `leader` in our term. 0: no leader is known yet. */
void raft_follow(struct raft *r, uint64_t leader);

/* Append entries to the log and to this step's write. Terms are set already. */
void raft_append(struct raft *r, const struct raft_entry *entries, uint32_t count);

/* Append an entry of our own, in our term. */
void raft_append_made(struct raft *r, enum raft_entry_type type, uint32_t size);

/* Remove entries from index on, with what depends on them. */
void raft_truncate(struct raft *r, uint64_t from);

/* ---- raft_log.c ---- */

/* Term of an entry, 0 when it is neither in the log nor the one before it. */
uint64_t raft_log_term(const struct raft_log *log, uint64_t index);

static inline uint64_t raft_log_last_term(const struct raft_log *log)
{
    return raft_log_term(log, log->last);
}

/* Returns the first index of the run of equal terms that contains `index`, which must be in the log. */
uint64_t raft_log_run_first(const struct raft_log *log, uint64_t index);

/* Highest index <= upto with this term, or 0. */
uint64_t raft_log_last_of_term(const struct raft_log *log, uint64_t term, uint64_t upto);

/* Reserve capacity for that many more changes of term. Errors: -ENOMEM. */
int raft_log_reserve(struct raft_log *log, uint32_t runs);

void raft_log_append(struct raft_log *log, uint64_t term);
void raft_log_truncate(struct raft_log *log, uint64_t from);
void raft_log_compact(struct raft_log *log, uint64_t first);

/* Restart the log after (index, term), as after a snapshot. The entries up to `common` stay on disk as they are. */
void raft_log_reset(struct raft_log *log, uint64_t index, uint64_t term, uint64_t common);

/* Returns the number of a new write, after which the disk has the log as it is now. */
uint64_t raft_log_queue(struct raft_log *log);
uint32_t raft_log_writes_left(const struct raft_log *log);

/* Record that all writes up to seq are on disk. Errors: -EINVAL there is no such write. */
int raft_log_written(struct raft_log *log, uint64_t seq);

/* ---- raft_election.c ---- */

void raft_reset_timeout(struct raft *r);
void raft_election_tick(struct raft *r);

/* Request votes in the next term. transfer: the leader has asked for this election, so voters ignore their promises to
 * it (3.10). */
void raft_campaign(struct raft *r, bool transfer);

/* Returns whether this candidate has a majority of the votes. */
bool raft_has_won(const struct raft *r);

bool raft_is_sticky(const struct raft *r);
void raft_on_prevote(struct raft *r, const struct raft_message *m);
void raft_on_prevote_reply(struct raft *r, const struct raft_message *m);
void raft_on_vote(struct raft *r, const struct raft_message *m);
void raft_on_vote_reply(struct raft *r, const struct raft_message *m);
void raft_on_timeout_now(struct raft *r, const struct raft_message *m);
int raft_on_campaign(struct raft *r, bool force);

/* ---- raft_replicate.c ---- */

struct raft_peer *raft_peer_find(struct raft *r, uint64_t id);

/* Returns whether the peer has responded within the least election timeout. */
bool raft_peer_is_active(const struct raft *r, const struct raft_peer *p);

/* Start over with a peer whose log we do not know. */
void raft_peer_init(struct raft *r, struct raft_peer *p, uint64_t id);

/* Note that the peer has our log durably up to index. */
void raft_peer_acked(struct raft *r, struct raft_peer *p, uint64_t index);

/* Set the peer's state and its next entry. raft_peer_probe() searches where the logs agree, one message at a time.
 * raft_peer_replicate() sends many at once. */
void raft_peer_probe(struct raft_peer *p, uint64_t next);
void raft_peer_replicate(struct raft *r, struct raft_peer *p, uint64_t next);

/* Halve the entries that may be in flight to the peer, because messages were lost or reordered. */
void raft_peer_slow(struct raft_peer *p);

/* Returns the time without progress after which sent entries count as lost. */
uint64_t raft_resend_ms(const struct raft *r);

/* Send the peer as many entries as may be in flight. */
void raft_peer_send(struct raft *r, struct raft_peer *p);

/* Leader, after every input: commit what a majority has. */
void raft_leader_commit(struct raft *r);

void raft_on_append(struct raft *r, const struct raft_message *m);
void raft_on_append_reply(struct raft *r, struct raft_peer *p, const struct raft_message *m);
int raft_on_propose(struct raft *r, uint64_t term, struct raft_entry *entries, uint32_t count);
void raft_ack(struct raft *r, uint64_t to, uint64_t index);

/* ---- raft_read.c ---- */

/* raft_heartbeat_send() sends one peer a heartbeat of the current round. raft_round_begin() begins a new round, and
 * sends a heartbeat to all peers. */
void raft_heartbeat_send(struct raft *r, const struct raft_peer *p);
void raft_round_begin(struct raft *r);

/* Returns the newest round that a majority has responded to. */
uint64_t raft_round_confirmed(const struct raft *r);

/* Returns whether a majority of the voters of conf, this node included, has responded within the least election
 * timeout. */
bool raft_quorum_is_active(const struct raft *r, const struct raft_conf *conf, bool grace);
uint64_t raft_lease_until(const struct raft *r);
void raft_leader_tick(struct raft *r);
void raft_leader_reads(struct raft *r);
void raft_reads_expire(struct raft *r);
void raft_reads_refuse(struct raft *r);
int raft_on_read_local(struct raft *r, uint64_t context);
void raft_on_read(struct raft *r, const struct raft_message *m);
void raft_on_read_reply(struct raft *r, const struct raft_message *m);
void raft_on_heartbeat(struct raft *r, const struct raft_message *m);
void raft_on_heartbeat_reply(struct raft *r, struct raft_peer *p, const struct raft_message *m);

/* ---- raft_conf.c ---- */

/* Returns the configuration in force; an empty one when none is known. */
const struct raft_conf *raft_conf_current(const struct raft *r);
const struct raft_member *raft_self(const struct raft *r);
bool raft_is_voter(const struct raft *r);

static inline bool raft_votes(const struct raft_member *m)
{
    return m->role == RAFT_VOTER;
}

/* Put an appended configuration into effect (4.1). */
void raft_conf_adopt(struct raft *r, uint64_t index, const struct raft_conf *conf);
void raft_conf_rollback(struct raft *r, uint64_t from);

/* Leader: track every node that we must talk to, and drop the removed ones that know of their removal. */
void raft_peers_sync(struct raft *r);
int raft_on_conf(struct raft *r, enum raft_conf_op op, const struct raft_member *member);

/* ---- raft_transfer.c ---- */

int raft_on_transfer(struct raft *r, uint64_t to);
void raft_transfer_tick(struct raft *r);

/* Leader, after every input: send TIMEOUT_NOW to the successor once it has the whole log. */
void raft_leader_transfer(struct raft *r);

/* The leader has removed or demoted itself. Name a successor, so that nobody waits for a timeout (4.2.2). */
void raft_transfer_parting(struct raft *r);

/* ---- raft_disk.c ---- */

void raft_disk_watch(struct raft *r); /* times our disk's writes; called after every input */
bool raft_disk_is_slow(const struct raft *r);
uint64_t raft_disk_wait_ms(const struct raft *r, const struct raft_waits *w);

/* Leader: time a peer's disk by its response to a heartbeat. For a voter without a master, there is no other way. */
void raft_disk_watch_peer(const struct raft *r, struct raft_peer *p, uint64_t accepted, uint64_t match);

/* Leader: returns how long our disk has lacked an entry that the others have committed. */
uint64_t raft_disk_behind_ms(const struct raft *r);

/* ---- raft_snapshot.c ---- */

void raft_snapshot_want(struct raft *r, struct raft_peer *p);
void raft_snapshot_offer(struct raft *r, struct raft_peer *p);
void raft_on_snapshot(struct raft *r, const struct raft_message *m);
void raft_on_snapshot_failed(struct raft *r, struct raft_peer *p, const struct raft_message *m);
int raft_on_snapshot_ready(struct raft *r, uint64_t peer, uint64_t source, uint64_t index);
int raft_on_snapshot_install(struct raft *r, const struct raft_input *in);
int raft_on_snapshot_given_up(struct raft *r, uint64_t peer);
uint64_t raft_compact_to(const struct raft *r);

/* Leader: raise `floor` to the highest index that every master has flushed. */
void raft_compact_floor(struct raft *r);
int raft_on_compact(struct raft *r, uint64_t first);

/* ---- raft_message.c ---- */

/* Check that a message does not contradict itself. Errors: -CV_BAD_MESSAGE. */
int raft_message_check(const struct raft_message *m);
