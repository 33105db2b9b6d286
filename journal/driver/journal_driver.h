/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The driver runs the Raft state machine (raft.h) inside cv-journal, and gives it a disk, a clock, a network and a
 * master. It runs on one loop; the disk belongs to the log writer's thread.
 *
 *        master's link     transport      timer
 *              |               |            |        one input at a time
 *              +-------> raft_step() <------+------ written(seq)
 *                            |                          |
 *              write unit ---+--> ring, log writer -----+
 *              messages -----+--> held until their write is durable, then the transport
 *              the rest -----+--> the app: role, truncated, progress, read
 *
 * Owner: the loop. Functions return before anything they cause is durable.
 */
#pragma once

#include "journal/driver/journal_ring.h"
#include "journal/driver/journal_transport.h"
#include "journal/driver/journal_writer.h"

struct journal_driver;

/* The Raft core's state, as of the last step. */
struct journal_view {
    enum raft_role role;
    uint64_t term, leader;
    uint64_t first, last, durable, commit, apply_to;
    /* The end of the leader lease, by CLOCK_BOOTTIME; 0: no lease; UINT64_MAX: it never ends (one member). */
    uint64_t lease_until_ns;
    uint32_t warnings; /* a set of enum raft_warning */
    uint32_t voters, members;
    bool disk_low;  /* the disk is nearly full: the master should refuse changes that only add data */
    bool disk_full; /* the disk is full: proposals should wait */
};

/* The driver's callbacks to the application, on the loop. They may call only the driver's getters. May be NULL. */
struct journal_app {
    void (*role)(void *arg);                     /* role, term or leader changed */
    void (*truncated)(void *arg, uint64_t from); /* the log's entries from this index on are gone */
    void (*progress)(void *arg); /* a field of struct journal_view other than role, term and leader has changed */
    /* Delivers the result of a linearizable read, which may be served once `index` is applied. */
    void (*read)(void *arg, uint64_t context, uint64_t index, int result);
};

/* Callbacks to the snapshot transfer. They run on the loop within a step, so they must not call the driver. */
struct journal_snapshot_ops {
    /* Leader: a peer needs a snapshot; respond with ready or failed. */
    void (*want)(void *arg, const struct raft_snapshot_want *want);
    /* Receiver: fetch this snapshot; respond with install or failed. */
    void (*offer)(void *arg, const struct raft_snapshot_offer *offer);
    void (*installed)(void *arg);              /* the write of journal_driver_install() is durable */
    int (*status)(void *arg, struct buf *out); /* appends the member "snapshots" to the status JSON */
};

struct journal_driver_options {
    struct loop *loop;
    struct journal_store *store; /* an open store, which the driver owns until journal_driver_stop() is done */
    const char *dir;             /* the log's directory; NULL: free space is not watched */
    struct metrics *metrics;     /* may be NULL */
    const struct journal_app *app;
    void *app_arg;
    const struct journal_transport_ops *transport; /* NULL: there is no network, as for a single voter */
    void *transport_arg;

    const struct journal_snapshot_ops *snapshots; /* NULL: snapshots cannot be transferred */
    void *snapshots_arg;

    uint64_t seed;        /* seeds the jitter of the core's election timeouts */
    uint64_t cache_bytes; /* size of the cache of entries with several voters; a single voter uses a quarter */
    uint64_t tick_ms, heartbeat_ms, election_ms;
    uint64_t compact_entries;    /* compaction deletes at least this many entries at a time; 0: 65536 */
    uint64_t keep_entries;       /* entries that compaction keeps although nobody needs them any more */
    uint64_t disk_reserve_bytes; /* the disk counts as nearly full if dir has less free space */
    uint64_t log_bytes_max; /* above this log size, entries are deleted even if a silent member then needs a snapshot */
};

/* Create the driver, and load the store's state into a Raft core. Errors: -CV_LOG_DAMAGED a configuration cannot be
 * read, or the state contradicts itself; -ENOMEM. */
int journal_driver_new(const struct journal_driver_options *options, struct journal_driver **ret);
struct journal_driver *journal_driver_free(struct journal_driver *d);

/* Start the log writer and the clock. */
int journal_driver_start(struct journal_driver *d);

/* Stop taking input. stopped() runs when everything queued is durable. Then call journal_driver_free(). */
void journal_driver_stop(struct journal_driver *d, void (*stopped)(void *arg), void *arg);

const struct journal_view *journal_driver_view(const struct journal_driver *d);
struct journal_ring *journal_driver_ring(struct journal_driver *d);
struct journal_store *journal_driver_store(struct journal_driver *d);
/* Returns the counters of the loop's thread. */
struct journal_metrics *journal_driver_metrics(struct journal_driver *d);

const struct raft *journal_driver_raft(const struct journal_driver *d); /* returns the Raft core, only for reading */

/* The newest configuration, committed or not, or NULL; valid until the next input. */
const struct raft_conf *journal_driver_conf(const struct journal_driver *d);

/* Append the status as JSON, with the transport's. Errors: -ENOMEM. */
int journal_driver_status(struct journal_driver *d, struct buf *out);

/* Term of an entry. Errors: -ENOENT. */
int journal_driver_term(const struct journal_driver *d, uint64_t index, uint64_t *ret);

/* ---- inputs: all may be refused with the errors of struct raft_input, and with -CV_STOPPING ---- */

/* Append at most RAFT_APPEND_ENTRIES_MAX records that were executed under `term`. The caller holds one reference (pin)
 * to each, which the driver takes over on success. */
int journal_driver_propose(struct journal_driver *d, uint64_t term, struct journal_record *const *records,
                           uint32_t count, uint64_t *ret_first);

/* Set whether this node should lead only if no fitter node can. `reluctant` is less fit than `slow` (RAFT_IN_APP). The
 * next journal_driver_applied() passes both flags to the Raft core. */
void journal_driver_reluctant(struct journal_driver *d, bool reluctant, bool slow);

/* Pass the master's applied and flushed indexes to the core. Errors: -CV_LOG_DAMAGED applied is not in our log, or
 * flushed is above it. */
int journal_driver_applied(struct journal_driver *d, uint64_t applied, uint64_t flushed, bool can_lead);

/* Note whether a master is attached. Without one, this node cannot lead. */
void journal_driver_attached(struct journal_driver *d, bool attached);

int journal_driver_read(struct journal_driver *d, uint64_t context);
int journal_driver_transfer(struct journal_driver *d, uint64_t to);
int journal_driver_change(struct journal_driver *d, enum raft_conf_op op, const struct raft_member *member,
                          uint64_t *ret_index);

/* ---- for the snapshot transfer: errors of struct raft_input ---- */

int journal_driver_snapshot_ready(struct journal_driver *d, uint64_t peer, uint64_t source, uint64_t index);
int journal_driver_snapshot_failed(struct journal_driver *d, uint64_t peer);

/* Switch to the state of a snapshot, whose files are synced and in their final place; install is copied. conf: what
 * install->conf decodes to. Errors: -EALREADY the log needs no such snapshot any more. */
int journal_driver_install(struct journal_driver *d, const struct journal_install *install,
                           const struct raft_conf *conf);

/* Returns the index and directory of the snapshot that was durably installed last; the log continues after it. 0 and ""
 * until one was installed. */
uint64_t journal_driver_installed(const struct journal_driver *d, const char **ret_directory);

/* ---- for the transport ---- */

/* Pass a message from a peer. Its entries are copied. Errors: -CV_BAD_MESSAGE; -CV_BUSY: dropped. */
int journal_driver_message(struct journal_driver *d, const struct raft_message *message);

/* Attach cached entries to an APPEND. It takes the first entries of the message's range, up to bytes_max of payload but
 * at least one, and pins their records. The message's count and last_term are set to match. Returns how many. Errors:
 * -ENOENT the range is not in the log any more, so drop the message; -EAGAIN it is no longer in memory, so read it from
 * the store. */
int journal_driver_attach(struct journal_driver *d, struct raft_message *message, uint64_t bytes_max,
                          struct journal_record *records[RAFT_APPEND_ENTRIES_MAX]);

/* ---- any thread ---- */

struct journal_gauges;
void journal_driver_gauges(const struct journal_driver *d, struct journal_gauges *ret);
