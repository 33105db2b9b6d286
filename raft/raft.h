/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The Raft consensus algorithm for cv-journal: one replica as a pure state machine. No I/O, no clock, no threads, no
 * payloads: the driver (journal_* in production, tests/sim in simulation) passes in one input at a time with the time,
 * and carries out what comes back. The same inputs always give the same outputs. Algorithm: D. Ongaro, "Consensus:
 * Bridging Theory and Practice" (2014); section numbers in comments are of that text.
 *
 *                     tick, message, proposal, written, read, ...
 *                                       |
 *      raft_new(state from disk) -> raft_step() -> one write unit  (disk; confirmed by RAFT_IN_WRITTEN)
 *                                       |          messages        (network; some wait for a write)
 *                                       |          role, commit, reads, snapshot requests  (application)
 *
 * The core keeps no entries: of its log it knows first and last index and the runs of equal terms (a few bytes an
 * election), the last two configurations, and the progress of each peer. Messages name index ranges; the driver
 * attaches the bytes. One voter uses the same call: it elects itself on the first tick, and commits what its own
 * disk has.
 *
 * Owner: one thread. After raft_new() nothing is allocated but the table of term runs, when it doubles.
 *
 * ---- What the driver must do -------------------------------------------------------------------------------------
 *
 * One raft_step() at a time; carry out its output completely before the next (queueing a write or a message is
 * carrying out), in this order:
 *
 *  1. role_changed: give the application the new role, term, leader. A leader's proposals count only when they were
 *     executed under this very term.
 *  2. write (seq != 0): queue it for the disk. Units are written in order of seq, each atomically: all of
 *       - hard state: term and vote as one record (always given; unchanged ones may be skipped),
 *       - install: if install.index != 0, switch to that snapshot: first = install.index + 1, its term and
 *         configuration recorded, entries <= install.index deleted,
 *       - truncate_from: if != 0, delete all entries >= it (with their rows in the table of configurations),
 *       - entries: count of them from index first on; store a copy of each RAFT_CONF entry in the table of
 *         configurations, which keeps at least the newest two whatever is compacted,
 *       - commit: the hint for the next start.
 *     Several units may share one sync. Then RAFT_IN_WRITTEN with the highest seq that is durable. The entries point
 *     into the input of this step (or into the core: valid until the next step); their payloads are the driver's
 *     from here on, e.g. in a cache that also serves reads of what is not yet on disk. A failed write is fatal:
 *     never report it written, stop the process.
 *  3. truncate_from also concerns the application: entries >= it are void. (install: see RAFT_IN_SNAPSHOT_INSTALL.)
 *  4. durable, commit, apply_to: watermarks, see struct raft_output. Within one term none goes back but durable,
 *     by truncation.
 *  5. sends: in order, each when everything up to its after_seq is durable (0: at once). A held message may be
 *     dropped, like any message, and none is ever changed. For APPEND attach entries prev_index+1 ..
 *     prev_index+count as they are in the log when attached (queued writes included), read in order of index. If the
 *     last one's term is not append.last_term, or one is gone (truncated or compacted meanwhile): drop the message.
 *     By log matching the check of the last term covers all of them, so attaching may happen late. The driver may
 *     split one range in several messages (prev_term and last_term adjusted) or send a shorter prefix; acks follow
 *     what was sent. Heartbeats should not queue behind entries (own connection); order between connections is free.
 *  6. reads, snapshot requests and offers: as described at their structs.
 *
 * Messages received are decoded (raft_message_decode), entries included, checked to come from the node they name,
 * and stepped. Any loss, duplication, delay and reordering is fine. Corruption, a forged sender or a message of
 * another cluster or incarnation is not: the driver's frames and HELLO exclude them.
 *
 * Refused inputs (a proposal at a follower, a change that may not be made now) return an error, change nothing and
 * produce no output.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

enum {
    RAFT_MEMBERS_MAX = 16,        /* voters and learners in a configuration */
    RAFT_ADDRESS_SIZE = 128,      /* bytes of an address with its final zero */
    RAFT_APPEND_ENTRIES_MAX = 64, /* entries in one message, and in one proposal */
    RAFT_SENDS_MAX = 128,         /* messages that one step may send */
    RAFT_READS_MAX = 1024,        /* reads waiting for confirmation */
    RAFT_WRITES_MAX = 1024,       /* writes that the driver has not yet reported as durable */
    RAFT_CONF_ENCODED_MAX = 16 + RAFT_MEMBERS_MAX * (16 + 2 * RAFT_ADDRESS_SIZE),
};

struct raft;

/* ---- Entries ----------------------------------------------------------------------------------------------------
 * Only CONF means anything to the core. Codes are on disk and on the wire: retired, never reused. */

enum raft_entry_type {
    RAFT_NOOP = 1,     /* the first entry of each term; no payload */
    RAFT_BATCH = 2,    /* a batch of changes to the namespace */
    RAFT_CONF = 3,     /* a configuration: raft_conf_encode() */
    RAFT_ID_LEASE = 4, /* a grant of ids */
    RAFT_DIGEST = 5,   /* hash of the applied state */
    RAFT_BARRIER = 6,  /* no payload; marks a place in the log */
};

struct raft_entry {
    uint64_t term; /* the entry's term; in a proposal, the core sets it */
    /* The entry's payload. The core reads it only for RAFT_CONF, during the step; for other types it may be NULL. */
    const uint8_t *data;
    uint32_t size; /* bytes of data */
    uint8_t type;  /* enum raft_entry_type */
};

/* ---- Configurations: who belongs to the cluster (4.1) ----------------------------------------------------------- */

enum raft_member_role { RAFT_VOTER = 1, RAFT_LEARNER = 2 };

struct raft_member {
    uint64_t id;  /* random, never 0, never reused: a wiped machine is a new member */
    uint8_t role; /* enum raft_member_role */
    /* 1: keeps the log but has no master; campaigns last, and hands the leadership over if it wins. */
    uint8_t journal_only;
    uint8_t priority; /* among equal successors, the one with the higher priority is chosen */
    /* The "host:port" at which other voters reach the member; opaque to the core. */
    char raft_address[RAFT_ADDRESS_SIZE];
    char client_address[RAFT_ADDRESS_SIZE];
};

/* A configuration of the cluster: its members, in ascending order of id. */
struct raft_conf {
    uint32_t count;
    struct raft_member members[RAFT_MEMBERS_MAX];
};

/* Returns the member with this id, or NULL. */
const struct raft_member *raft_conf_find(const struct raft_conf *conf, uint64_t id);

uint32_t raft_conf_voters(const struct raft_conf *conf);

/* Add or replace a member, keeping the order. Errors: -ENOSPC RAFT_MEMBERS_MAX reached. */
int raft_conf_put(struct raft_conf *conf, const struct raft_member *member);

/* Check that a cluster may have this configuration: ids ascending and not 0, roles known, addresses terminated, at
 * least one full (not journal-only) voter. Errors: -EINVAL. */
int raft_conf_check(const struct raft_conf *conf);

/* Encode a configuration as the payload of a CONF entry, which snapshots' records also use. Writes at most
 * RAFT_CONF_ENCODED_MAX bytes to out, and returns how many. */
size_t raft_conf_encode(const struct raft_conf *conf, uint8_t out[RAFT_CONF_ENCODED_MAX]);

/* The exact inverse of raft_conf_encode(). It consumes all n bytes. Errors: -CV_BAD_FORMAT malformed, or not a valid
 * configuration; -CV_FORMAT_TOO_NEW a later version's. */
[[nodiscard]] int raft_conf_decode(const uint8_t *p, size_t n, struct raft_conf *ret);

/* ---- Messages --------------------------------------------------------------------------------------------------- */

enum raft_message_type {
#define RAFT_MESSAGE(code, NAME, name, ...) RAFT_MSG_##NAME = code,
#include "raft/raft_message.def"
#undef RAFT_MESSAGE
};

enum raft_heartbeat_flag {
    RAFT_HEARTBEAT_CAN_LEAD = 1,  /* the node's master is attached, has applied nearly all entries, and can lead */
    RAFT_HEARTBEAT_LOG_FULL = 2,  /* this node's log reached its byte cap: see RAFT_IN_APP */
    RAFT_HEARTBEAT_RELUCTANT = 4, /* the node should lead only if no other can: a disk is nearly full, or stalls */
    /* A disk of the node was slow lately. As the next leader it ranks below healthy nodes, but above those with
     * RAFT_HEARTBEAT_RELUCTANT. */
    RAFT_HEARTBEAT_SLOW = 8,
};

/* One message between voters. raft_message.def has the fields of each type. */
struct raft_message {
    uint8_t type; /* enum raft_message_type */
    uint64_t from, to;
    uint64_t term;
    union {
// clang-format off
#define raft_u64 uint64_t
#define raft_u32 uint32_t
#define raft_u8  uint8_t
#define FIELD(type, name) raft_##type name;
#define RAFT_MESSAGE(code, NAME, name, ...) struct { __VA_ARGS__ } name;
#include "raft/raft_message.def"
#undef RAFT_MESSAGE
#undef FIELD
#undef raft_u64
#undef raft_u32
#undef raft_u8
        // clang-format on
    };
    /* In a received APPEND: append.count entries, which the caller owns. NULL in messages to send. */
    const struct raft_entry *entries;
};

/* Returns "append_reply" and so on, or "unknown". Static storage. */
const char *raft_message_name(uint8_t type);

/* The most bytes in the fixed part of a message, and the bytes in an entry's header. */
enum { RAFT_MESSAGE_FIXED_MAX = 96, RAFT_ENTRY_HEADER_SIZE = 16 };

/* A message as bytes: fixed part (u8 type, u8 reserved, u16 length of the fields, u32 reserved, u64 from, to, term,
 * fields in order), then for APPEND append.count entry headers (u64 term, u32 size, u8 type, 3 reserved), then the
 * payloads in order. Little-endian. This writes the fixed part and returns its length; the driver adds the rest. */
size_t raft_message_encode(const struct raft_message *m, uint8_t out[RAFT_MESSAGE_FIXED_MAX]);

void raft_entry_header_encode(const struct raft_entry *e, uint8_t out[RAFT_ENTRY_HEADER_SIZE]);

/* Decode a whole message of n bytes; entries (an array of RAFT_APPEND_ENTRIES_MAX) receive an APPEND's, whose data
 * borrow from p. Never reads beyond p + n; unknown later fields are skipped, missing ones are 0.
 * Errors: -CV_BAD_MESSAGE truncated, over a limit, bytes left over, or values no sender writes (index overflow,
 * decreasing terms, unknown entry type); -CV_UNKNOWN_MESSAGE. */
[[nodiscard]] int raft_message_decode(const uint8_t *p, size_t n, struct raft_entry *entries, struct raft_message *ret);

/* ---- Start ------------------------------------------------------------------------------------------------------ */

/* A field that is 0 takes the default that its comment names. */
struct raft_options {
    uint64_t id;           /* this node's id; required */
    uint64_t seed;         /* for the jitter of election timeouts */
    uint32_t heartbeat_ms; /* default 50. The time between a leader's heartbeats */
    /* Default 500. The least election timeout, T_min: a follower campaigns after one to two times this. */
    uint32_t election_ms;
    uint32_t drift_percent;        /* default 10. How much the rates of two machines' clocks may differ, for leases */
    uint32_t append_entries_max;   /* default 64. The entries in one message, at most RAFT_APPEND_ENTRIES_MAX */
    uint32_t inflight_entries_max; /* default 512. The most entries that are sent to a peer and not acknowledged */
    /* Default 65536. The most uncommitted entries of our term; further proposals get -CV_BUSY. */
    uint32_t uncommitted_max;
    /* Default 60000. If a log is full, a member that has a master and is silent this long no longer
     * blocks compaction. */
    uint32_t silent_ms;
    uint32_t handover_alarm_ms; /* default 5000. A leader warns if it should hand over and cannot for this long */
    /* Default 2000, or 4 election_ms. A leader hands the leadership over if its disk lags this long behind the
     * majority. */
    uint32_t stall_ms;
    bool pessimistic_hints; /* for tests: ignore a rejection's hints, and step back one entry at a time */
    bool no_lease;          /* never grant a leader lease, so that every read needs a read index */
};

struct raft_run {
    uint64_t first, term; /* the entries from `first` up to the next struct raft_run have this term */
};

/* The state that the driver loads from disk at a start. An empty log is never started: format writes a CONF entry of
 * term 1 at index 1 (the same on every founding member), or a snapshot's record; a node that waits to be added ("join")
 * starts with term 0, everything empty, and conf_count 0. raft_new() copies it. */
struct raft_restart {
    uint64_t now_ms;     /* the same clock as in inputs */
    uint64_t term, vote; /* the stored term, and the node that got our vote in it; vote 0: none */
    uint64_t first;      /* first index retained (1: nothing compacted) */
    uint64_t last;       /* last index; first - 1: none retained */
    uint64_t base_term;  /* term of entry first - 1; 0 when first is 1 */
    /* The runs of equal terms in entries first..last, ascending; the first starts at or before `first`. */
    const struct raft_run *runs;
    uint32_t run_count;
    uint64_t commit;  /* an index that is known to be committed; clamped to [first - 1, last] */
    uint64_t applied; /* the index that the application has applied, if known; otherwise 0 */
    /* 1 or 2: how many of the newest configurations follow, from the log and the snapshot, in ascending order. */
    uint32_t conf_count;
    uint64_t conf_index[2];
    const struct raft_conf *conf[2];
};

/* Create a replica from its stored state. Errors: -EINVAL options out of range; -CV_LOG_DAMAGED the restart state
 * contradicts itself; -ENOMEM. */
int raft_new(const struct raft_options *options, const struct raft_restart *restart, struct raft **ret);
struct raft *raft_free(struct raft *r);

/* ---- Inputs ----------------------------------------------------------------------------------------------------- */

enum raft_input_type {
    RAFT_IN_TICK = 1, /* every 10 ms or so: elections, heartbeats, timeouts */
    RAFT_IN_MESSAGE,
    RAFT_IN_PROPOSE,
    RAFT_IN_WRITTEN,
    RAFT_IN_READ,
    RAFT_IN_CONF,
    RAFT_IN_TRANSFER,
    RAFT_IN_APP,
    RAFT_IN_COMPACT,
    RAFT_IN_SNAPSHOT_READY,
    RAFT_IN_SNAPSHOT_INSTALL,
    RAFT_IN_SNAPSHOT_FAILED,
    RAFT_IN_CAMPAIGN,
};

enum raft_conf_op {
    RAFT_ADD_LEARNER = 1, /* `member` must have a new id */
    RAFT_PROMOTE,         /* make the learner member.id a voter, once it has caught up (4.2.1) */
    RAFT_DEMOTE,          /* make a voter a learner */
    RAFT_REMOVE,
    RAFT_UPDATE, /* change a member's addresses and priority; its id, role and kind stay */
};

struct raft_input {
    enum raft_input_type type;
    uint64_t now_ms; /* CLOCK_BOOTTIME or simulated time, never 0; a time that goes back counts as unchanged */
    union {
        /* A message that this node has received. Bad ones are dropped. Errors: -CV_BAD_MESSAGE it is not to us, is from
         * us, or contradicts itself; -CV_BUSY it was dropped because too many writes are queued. */
        const struct raft_message *message;

        /* Append 1..RAFT_APPEND_ENTRIES_MAX entries executed under term; they get the output's proposed_first and
         * following indexes. Entry types BATCH, ID_LEASE, DIGEST, BARRIER. Errors: -CV_NOT_LEADER, also of a
         * journal-only leader; -ESTALE executed under another term: refuse all that follow until the application has
         * seen the role change; -CV_BUSY too much is uncommitted or a transfer is under way; -EINVAL. */
        struct {
            uint64_t term;
            /* The entries to append. The core sets their terms, and the output's write.entries points to them. */
            struct raft_entry *entries;
            uint32_t count;
        } propose;

        /* The driver reports that all writes up to this seq are durable. */
        struct {
            uint64_t seq;
        } written;

        /* Request the applied index from which a read is linearizable (6.4). The result comes in the `reads` of this or
         * a later step. A follower gets it from the leader. Errors: -CV_BUSY too many wait; -CV_NOT_LEADER there is no
         * known leader. */
        struct {
            uint64_t context; /* returned unchanged with the result */
        } read;

        /* Change the membership, at the leader; takes effect when appended, done when proposed_first is committed, void
         * when truncated. Errors: -CV_NOT_LEADER; -EBUSY another change or this term's first entry is not committed
         * yet, or a transfer is under way; -EEXIST, -ENOENT the member is (not) there, or already so; -EAGAIN the
         * learner to promote has not caught up; -CV_UNREACHABLE no majority of the new configuration responded lately;
         * -EINVAL not a valid configuration; -ENOSPC RAFT_MEMBERS_MAX. */
        struct {
            enum raft_conf_op op;
            struct raft_member member; /* PROMOTE, DEMOTE and REMOVE use only the id */
        } conf;

        /* Hand the leadership over (3.10). With `to` 0, the core chooses the best voter that has a master (a full
         * voter). Until it is done or given up (one election_ms) proposals get -CV_BUSY; there is no leader lease for
         * the rest of this term. Errors: -CV_NOT_LEADER; -ENOENT no such (other, full) voter; -EBUSY one is under way;
         * -CV_UNREACHABLE nobody suitable responds. */
        struct {
            uint64_t to;
        } transfer;

        /* The application's state, passed whenever it changes:
         * - applied: the last applied index.
         * - flushed: the last index that survives a crash. This node does not need the log up to here.
         * - can_lead: without it, a leader hands over at once, and a follower waits one more timeout before it
         *   campaigns.
         * - reluctant: the node should lead only if nobody else can. It acts as without can_lead, but hands over only
         *   to members that are not reluctant.
         * - slow: like reluctant, but a reluctant leader hands over to a slow node, because waiting is better than
         *   errors.
         * - log_full: the log has reached its byte limit, so compaction does not wait for silent members. */
        struct {
            uint64_t applied, flushed;
            bool can_lead, reluctant, slow, log_full;
        } app;

        /* The driver is about to delete the entries below `first`, which is at most output.compact_to + 1. It must
         * store the term of entry first - 1 (raft_term) in the same write. Errors: -EINVAL beyond what is allowed. */
        struct {
            uint64_t first;
        } compact;

        /* Leader: the state at index can be fetched from node source; this responds to output.wants. The core offers it
         * to peer and keeps the log from there. Errors: -CV_NOT_LEADER; -ENOENT peer does not wait for one; -EINVAL
         * index not in [compacted, commit]. */
        struct {
            uint64_t peer, source, index;
        } snapshot_ready;

        /* Receiver: the files of an offer are complete, verified and ready to be switched to. The output's write has
         * .install set: when it is durable, the application opens the new state and reports applied. conf is the
         * configuration in force at index. Errors: -EALREADY the log needs no such snapshot any more (discard it). */
        struct {
            uint64_t index, term;
            uint64_t conf_index;
            const struct raft_conf *conf;
        } snapshot_install;

        /* At the leader (peer != 0): there is no snapshot for the peer, or the log may no longer be kept for it. The
         * core will request one again. At the receiver (peer 0): the fetch was given up. */
        struct {
            uint64_t peer;
        } snapshot_failed;

        /* Campaign as if the election timeout had passed, once our promise to the last leader, to vote for nobody else,
         * has expired. force, for tests: campaign at once, without a pre-vote, and override every voter's promise,
         * which breaks leases.
         * Errors: -EINVAL not a voter, or leader already. */
        struct {
            bool force;
        } campaign;
    };
};

/* ---- Outputs ---------------------------------------------------------------------------------------------------- */

enum raft_role { RAFT_FOLLOWER = 1, RAFT_PRECANDIDATE, RAFT_CANDIDATE, RAFT_LEADER };

/* One atomic, ordered write of the log. The head of this file says how the driver carries it out. */
struct raft_write {
    uint64_t seq; /* 1, 2, ... since raft_new; 0: nothing to write */
    uint64_t term, vote;
    uint64_t commit; /* the commit index, as a hint for the next start */
    uint64_t truncate_from;
    uint64_t first; /* index of entries[0] */
    uint32_t count;
    const struct raft_entry *entries;
    struct {
        uint64_t index, term; /* the snapshot to install; index 0: none */
        uint64_t conf_index;
        const struct raft_conf *conf;
    } install;
};

struct raft_send {
    uint64_t after_seq; /* the message leaves when this write is durable; 0: at once */
    struct raft_message message;
};

struct raft_read {
    uint64_t context;
    uint64_t index; /* the read may be served once this log index is applied */
    int result;     /* 0, or -CV_NOT_LEADER: retry, at the new leader */
};

/* The leader's request for a snapshot: `peer` needs a state at an index >= min_index. The driver makes or names a
 * checkpoint, and then passes RAFT_IN_SNAPSHOT_READY or _FAILED. The request is not repeated before that, or a change
 * of role. */
struct raft_snapshot_want {
    uint64_t peer, min_index;
};

/* An offer of a snapshot to this node. The driver fetches the state at (index, term) from `source`, and then passes
 * RAFT_IN_SNAPSHOT_INSTALL or _FAILED. Until then the node does not campaign. A new offer replaces one that is being
 * fetched, and equal data may be reused. index 0: no offer in this step. */
struct raft_snapshot_offer {
    uint64_t index, term, source;
};

/* Conditions that an administrator should know of. Each bit stays set while its condition lasts. */
enum raft_warning {
    RAFT_WARN_HANDOVER = 1,    /* this node leads although it should not, and nobody can take over */
    RAFT_WARN_LEFT_BEHIND = 2, /* compaction has deleted entries that a silent member's master still needs */
    RAFT_WARN_NOT_MEMBER = 4,  /* this node is not in the newest configuration */
};

struct raft_output {
    struct raft_write write;
    const struct raft_send *sends; /* valid until the next step, like every pointer here */
    uint32_t send_count;

    /* State after the step, always set. */
    bool role_changed; /* role, term or leader changed in this step */
    enum raft_role role;
    uint64_t term;
    uint64_t leader;      /* the leader of this term; 0: unknown */
    uint64_t start_index; /* the leader's first entry (the no-op); the leader serves once that is applied */
    uint64_t last;        /* last index of the log, durable or not */
    uint64_t durable;     /* our disk has the log up to here, which suffices for ack mode "local" */
    uint64_t commit;      /* a majority's disks have the log up to here, as ack mode "quorum" and side effects need */
    uint64_t apply_to;    /* min(commit, durable): entries up to here may enter the persistent state */
    /* The end of the leader lease; 0: none. Before this time, a leader that has applied start_index may serve reads
     * without a confirmation. Compare it with the clock after executing the read, just before the reply leaves. */
    uint64_t lease_until_ms;
    uint64_t compact_to; /* entries up to here may be deleted; the driver may keep some of them for peers that lag */
    uint32_t warnings;   /* enum raft_warning */

    /* The index of the first entry that this step's proposal or configuration change has appended; otherwise 0. */
    uint64_t proposed_first;

    const struct raft_read *reads;
    uint32_t read_count;
    const struct raft_snapshot_want *wants;
    uint32_t want_count;
    struct raft_snapshot_offer offer;
};

/* Process one input. *ret is always filled, also when the input is refused (then with nothing to do). Errors: the
 * input's, see struct raft_input; -ENOMEM nothing happened (a message may be dropped, others retried); -CV_LOG_DIVERGED
 * an invariant broke: stop the process (raft_alarm). */
int raft_step(struct raft *r, const struct raft_input *in, struct raft_output *ret);

/* ---- Getters --------------------------------------------------------------------------------------------------- */

/* Returns the text of the broken invariant that has stopped this node, or NULL. Static storage. */
const char *raft_alarm(const struct raft *r);

/* Term of an entry (first - 1 included). Errors: -ENOENT compacted or beyond the end. */
int raft_term(const struct raft *r, uint64_t index, uint64_t *ret);

/* Newest configuration and its index, committed or not; valid until the next step. NULL before any is known. */
const struct raft_conf *raft_conf_newest(const struct raft *r, uint64_t *ret_index);

/* Returns the newest configuration at or below index, which a snapshot of that index records. It is known for the
 * commit index, and wherever one of the last two configurations applies. Otherwise NULL. */
const struct raft_conf *raft_conf_at(const struct raft *r, uint64_t index, uint64_t *ret_index);

enum raft_progress_state { RAFT_PROBE = 1, RAFT_REPLICATE, RAFT_SNAPSHOT };

struct raft_peer_status {
    uint64_t id;
    enum raft_progress_state state;
    uint64_t match, next;     /* the last index that the peer has acknowledged, and the next to send */
    uint64_t flushed;         /* the index that the peer's application has flushed */
    uint64_t last_contact_ms; /* when the peer last responded in this term; 0: never */
    uint64_t snapshot_index;  /* in state SNAPSHOT: the offered index; 0 while none is ready */
    /* The longest recent wait of a write for the peer's disk, measured by its responses to heartbeats. */
    uint64_t disk_wait_ms;
    bool can_lead, caught_up;
};

struct raft_status {
    uint64_t id;
    enum raft_role role;
    uint64_t term, vote, leader;
    uint64_t first, last, durable, commit, applied, flushed;
    uint64_t conf_index;
    bool conf_committed;
    uint64_t transfer_to; /* the target of a running transfer of leadership; 0: none */
    bool lease_lost;      /* the leader lease was given up for this term */
    uint64_t queued_seq, written_seq;
    uint64_t disk_wait_ms; /* the longest that a write has waited for the disk lately; 0: none was slow */
    uint32_t reads_waiting, run_count;
    uint32_t warnings;
    uint32_t peer_count; /* 0 unless this node leads */
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
};

void raft_status(const struct raft *r, struct raft_status *ret);

/* Returns whether the leader could hand over now to a voter that can lead. Unless reluctant_too, that voter must be
 * neither slow nor reluctant. */
bool raft_has_successor(const struct raft *r, bool reluctant_too);
