/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The applier's internal state. All fields belong to its thread unless marked otherwise. [W] means under the write
 * lock. Each file calls only the files below it:
 *
 *      master_applier.c           the loop iteration, the delta, start and stop
 *      master_applier_link.c      the journal's messages: roles, entries, commits
 *      master_applier_disk.c      free space and speed of the database's file system
 *      master_applier_role.c      taking, losing and confirming the leadership
 *      master_applier_inner.c     the master's internal requests
 *      master_applier_admin.c     administrative requests
 *      master_applier_snapshot.c  making and installing snapshots
 *      master_applier_backup.c    checkpoints for backups
 *      master_applier_clock.c     the record of the cluster's time
 *      master_applier_execute.c   executing requests, and their batches
 *      master_applier_response.c  when responses may leave, and their way to the network loops
 */
#pragma once

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "manifest/manifest.h"
#include "master/apply/master_applier.h"
#include "master/core/master_ack.h"
#include "master/core/master_admin.h"
#include "master/core/master_batches.h"
#include "master/core/master_digest.h"
#include "master/core/master_link.h"
#include "master/core/master_metrics.h"
#include "master/core/master_sessions.h"
#include "master/db/master_probe.h"
#include "master/db/master_writer.h"
#include "master/workers/master_workers.h"

#define APPLIER_EXPIRE_MAX 64
/* The delta is the committed rows that the database lacks. Above this many times flush_bytes, the applier neither
 * executes requests nor accepts entries until the writer catches up. */
#define APPLIER_DELTA_STALL 4

enum applier_state { APPLIER_DETACHED, APPLIER_FOLLOWING, APPLIER_LEADING };

/* The stages of making or installing a snapshot (master_applier_snapshot.c). */
enum applier_snapshot_state { SNAPSHOT_IDLE, SNAPSHOT_FLUSH, SNAPSHOT_MAKE, SNAPSHOT_CHECK };

struct applier_snapshot {
    enum applier_snapshot_state state;
    struct io_op op;
    uint64_t context, index; /* copied from the journal's snapshot request */
    uint64_t until_ns;       /* the deadline of SNAPSHOT_FLUSH */
    struct manifest manifest;
    char directory[64]; /* the folder with the received state, which SNAPSHOT_CHECK verifies */
};

struct master_applier {
    struct loop *loop;
    struct master_core *core;
    struct master_applier_options o;
    const struct master_options *options;
    struct master_link *link;
    struct master_writer *writer;
    struct master_link_events link_events;
    struct master_writer_events writer_events;
    struct master_metrics *metrics; /* this thread's block of counters */
    struct master_batches batches;
    struct loop_hook iteration_hook;
    struct loop_timer window, tick, grace;
    bool started;

    /* Any thread may access the following atomic fields. */
    _Atomic uint32_t queued; /* requests that are pushed and not executed yet */
    _Atomic bool refusing;
    _Atomic int state; /* enum applier_state; only the applier writes this and the next fields */
    _Atomic uint64_t term, applied, committed, attached;
    _Atomic uint32_t in_flight;

    struct master_chain waiting;
    int attach_error; /* the logged error of the last attach, or 0 */
    uint8_t role;
    uint64_t start_index;                /* the first log index of our term: execution waits until it is applied */
    uint64_t elected_ns, elected_behind; /* when the role changed, and how many entries were unapplied then */
    bool applied_unreported;   /* the database writer is far behind, so newly applied entries are not reported yet */
    uint64_t applied_reported; /* the index last reported to the journal */
    /* The journal must be told the disk's state; the database's damage has been noticed. */
    bool disk_unreported, damage_reported;
    struct master_probe probe;
    enum link_unfit disk_speed; /* how the database's disk responds: LINK_FIT, LINK_SLOW or LINK_HUNG */
    int broken;                 /* the database writer's fatal error: the master is about to restart */
    uint64_t sequence;          /* the last proposal's number; it restarts with a new role, or after -CV_BUSY */
    uint64_t commit_index, durable_index; /* the journal's last committed and last durable log index */
    uint64_t filling_since_ns;            /* when the open batch got its first operation; 0: it is empty */
    uint64_t opened_ns;                   /* when a client's first change joined the open batch, or 0 */
    uint32_t modes;                       /* bit 1 << mode for each ack mode in use */
    struct master_ack_book acks;          /* changes that were acknowledged early and then undone */
    struct master_digests digests;        /* the state's digests at the most recently applied entries */
    uint32_t since_digest;                /* batches since the last proposed digest */
    uint64_t lost_counted;                /* the part of acks.lost that the metrics have counted */
    bool window_over; /* the open batch has waited long enough: close it although others are in flight */
    /* Operations in the open batch that nobody waits for: provisional changes, and the purges after them. */
    uint32_t unhurried_ops;
    uint64_t provisional_ns; /* when the last provisional change was acknowledged */
    _Atomic uint64_t wanted; /* the highest batch that a read has waited for; any thread may set it */
    bool stalled;            /* the core needs a commit before it executes more requests */
    bool purge_allowed;
    bool serves_anew;        /* serving has just begun, and the network loops are not yet woken */
    bool attachments_change; /* an uncommitted batch changes an attachment */
    bool stopping, grace_over, rotated_last, link_stopped; /* the progress of a stop: see stop_step() */
    uint64_t last_rotation_ns, last_expiry_ns;

    /* Confirmation of the leadership, one request at a time (master_applier_role.c). */
    _Atomic bool confirm_wanted; /* any thread, atomic: a response needs a new confirmation */
    _Atomic bool confirm_posted; /* the confirmation's job is posted; any thread */
    struct loop_job confirm;
    struct loop_timer confirm_again;
    _Atomic bool leave_posted; /* the job of master_applier_leave() is posted; any thread */
    struct loop_job leave;
    bool confirming;
    uint64_t confirm_context, confirm_requested_ns;

    /* The master's internal requests, one at a time. */
    struct meta_request inner;
    bool inner_busy;                /* `inner` holds a request */
    bool inner_fetching;            /* the rows that `inner` needs are being read; it is prepared again afterwards */
    bool inner_failed;              /* an internal request has failed: start no more before the next tick */
    bool owes_clock;                /* the journal has rejected the clock's record, so it must be stored again */
    uint64_t clock_revision;        /* the revision of the last clock record that this master has made */
    uint64_t old_daemons_logged_ns; /* when we last warned that old daemons delay the migration */
    struct io_op inner_fetch;
    struct master_worker_row inner_worker; /* the row that the current request stores */
    _Atomic bool poked;                    /* the job of master_applier_poke() is posted; any thread */
    struct loop_job poke;
    uint64_t expired[APPLIER_EXPIRE_MAX];
    uint32_t expired_count;
    _Atomic bool checks_silence; /* a session may have stopped or resumed renewing */

    struct applier_snapshot snapshot;
    struct { /* one backup at a time: master_applier_backup.c */
        struct io_op op;
        struct master_admin *admin; /* the backup request that is on a file thread */
        struct manifest manifest;
    } backup;
    struct list admins; /* administrators' requests (struct master_admin) that wait for the journal or a flush */
    uint64_t admin_context;

    struct master_home *homes[MASTER_HOMES_MAX];
    /* Requests to return to each network loop at the end of the iteration. */
    struct master_chain outs[MASTER_HOMES_MAX];
    uint32_t home_count;
};

static inline void applier_schedule(struct master_applier *s)
{
    loop_at_iteration_end(s->loop, &s->iteration_hook);
}

static inline enum applier_state applier_state(const struct master_applier *s)
{
    return (enum applier_state)s->state;
}

/* These macros update a metric, if the master has metrics. */
#define COUNT(s, name, n)                                                                                              \
    do {                                                                                                               \
        if ((s)->metrics)                                                                                              \
            counter_add(&(s)->metrics->name, (n));                                                                     \
    } while (0)
#define OBSERVE(s, name, v)                                                                                            \
    do {                                                                                                               \
        if ((s)->metrics)                                                                                              \
            histogram_add(&(s)->metrics->name, (v));                                                                   \
    } while (0)

/* --- master_applier_response.c */
/* Queues a request for return to its network loop. applier_post() sends the queued requests, and with `released` also
 * wakes the loops whose reads wait. */
void applier_give_back(struct master_applier *s, struct master_request *q);
/* Returns all requests of the chain to their loops, with this error. With error 0, each keeps its result. */
void applier_give_back_all(struct master_applier *s, struct master_chain *chain, int error);
void applier_post(struct master_applier *s, bool released);
struct master_request *applier_take_waiting(struct master_applier *s); /* the next pushed request, or NULL */
void applier_refuse_waiting(struct master_applier *s, int error);
/* [W] Returns an executed request to its loop, or holds it until its ack mode allows that. */
void applier_respond_or_wait(struct master_applier *s, struct master_request *q);
/* Releases the responses whose batches are safe now. If it returns true, call applier_post(s, true). */
bool applier_release(struct master_applier *s);
void applier_release_early(struct master_applier *s); /* [W] in mode "applied", reads see executed changes at once */
/* [W] Determines which ack modes are in use, that is, how far a change must be replicated before its response leaves.
 * `changed` means that an attachment's mode may have changed. A weaker mode then takes effect only when the leases of
 * all sessions on the old mode have expired. */
void applier_check_ack_modes(struct master_applier *s, bool changed);

/* --- master_applier_execute.c */
/* [W] Executes waiting requests. Returns true if it stopped only to let readers take the lock. */
bool applier_execute_some(struct master_applier *s);
/* [W] Applies the commits that the journal has reported to the namespace. */
void applier_commit_some(struct master_applier *s);
/* [W] Closes the open batch if that is due. Returns whether the batch can take another request. */
bool applier_close_if_due(struct master_applier *s, bool end_of_iteration);
void applier_propose_some(struct master_applier *s);
/* [R] Returns how long the open batch may stay open, counted from its first operation. */
uint64_t applier_window_ns(const struct master_applier *s);

/* Returns how long a batch of only provisional changes may stay open. Nobody waits for such a batch, so it stays open
 * long enough for the request that commits the written file to join it. */
static inline uint64_t applier_unhurried_ns(const struct master_applier *s)
{
    return s->options->max_unreplicated_ms * NS_PER_MS / 2;
}

/* --- master_applier_clock.c */
void applier_save_clock(struct master_applier *s);   /* [W] stores the cluster's time if that is due */
void applier_clock_undone(struct master_applier *s); /* [W] rejected batches may have contained the clock's record */

/* --- master_applier_inner.c */
void applier_inner_init(struct master_applier *s);
void applier_inner_run(struct master_applier *s); /* [W] executes the next internal request */
/* Reads the rows that applier_inner_run() lacked; call it after unlocking. */
void applier_inner_fetch(struct master_applier *s);
void applier_inner_tick(struct master_applier *s); /* called periodically; looks for expired sessions and orphans */

/* --- master_applier_admin.c, master_applier_backup.c */
void applier_on_admin_response(struct master_applier *s, const struct msg_link_admin_response *response);
void applier_admin_flushed(struct master_applier *s);
bool applier_admin_wants_flush(const struct master_applier *s);
void applier_admin_fail(struct master_applier *s, int error, bool stopping);
bool applier_is_backup_request(const struct master_admin *a);
/* Begins a backup that a network loop has passed to the applier. */
void applier_on_backup_request(struct master_applier *s, struct master_admin *a);
/* Continues the backup once the state is on disk. */
void applier_backup_flushed(struct master_applier *s, struct master_admin *a);

/* --- master_applier_snapshot.c */
void applier_on_snapshot_request(void *arg, const struct msg_link_snapshot_request *m);
void applier_on_install(void *arg, const struct msg_link_install *m);
bool applier_snapshot_wants_flush(const struct master_applier *s);
void applier_snapshot_step(struct master_applier *s);

/* --- master_applier_disk.c */
/* Checks the disk's free space and speed. Sets disk_unreported if the journal must be notified. */
void applier_check_disk(struct master_applier *s);
/* Returns whether the disk has enough space to write rows to the database and to make checkpoints. */
bool applier_may_write(const struct master_applier *s);
/* Returns why this master should not lead, or LINK_FIT. */
enum link_unfit applier_unfit(const struct master_applier *s);

/* --- master_applier_role.c */
void applier_role_init(struct master_applier *s);
void applier_lead(struct master_applier *s);
/* Notifies the journal if the cluster continues as a later incarnation. */
void applier_report_incarnation(struct master_applier *s);
void applier_serve_if_formatted(struct master_applier *s); /* [W] begins to serve clients once the namespace is ready */
/* [W] Undoes the batches in flight from this position on, and the open batch. Their requests fail with error. `unknown`
 * means that the batches may still be in the log. */
void applier_undo(struct master_applier *s, uint32_t position, int error, bool unknown);
/* Gives up the leadership, if this master has it. `lost` means that the link is lost too, so all batches in flight are
 * undone. */
void applier_step_down(struct master_applier *s, bool lost);
void applier_count_lost(struct master_applier *s);                          /* adds acks.lost to the metrics */
void applier_on_read_index(void *arg, const struct msg_link_read_index *m); /* the result of a confirmation */

/* --- master_applier_link.c */
extern const struct master_link_events applier_link_events;
void applier_report_applied(struct master_applier *s);
