/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Inside of the apply thread. All of it belongs to its thread but for what is marked. [W]: under the write lock. Each line calls
 * those below it, never above:
 *
 *      master_applier.c           the turn, the delta, life
 *      master_applier_link.c      what the link tells: roles, entries, commits
 *      master_applier_disk.c      the file system of the database: how full, and what that means
 *      master_applier_role.c      leading: beginning, taking back, is it still us
 *      master_applier_inner.c     what the master asks of itself      master_applier_admin.c     what administrators ask
 *      master_applier_snapshot.c  checkpoints, states to switch to    master_applier_backup.c    (of the journal; backups)
 *      master_applier_clock.c     the record of the cluster's time
 *      master_applier_execute.c   requests, and the batches that come of them
 *      master_applier_response.c    when answers may leave, and how they get home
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

#define APPLIER_EXPIRE_MAX  64
#define APPLIER_DELTA_STALL 4 /* times flush_bytes: above it nothing is executed or fed until the writer caught up */

enum applier_state { APPLIER_DETACHED, APPLIER_FOLLOWING, APPLIER_LEADING };

/* See master_applier_snapshot.c. */
enum applier_snapshot_state { SNAPSHOT_IDLE, SNAPSHOT_FLUSH, SNAPSHOT_MAKE, SNAPSHOT_CHECK };

struct applier_snapshot {
    enum applier_snapshot_state state;
    struct io_op op;
    uint64_t context, index; /* as asked for */
    uint64_t until_ns;       /* FLUSH */
    struct manifest manifest;
    char directory[64]; /* LOOK */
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
    struct master_metrics *metrics; /* this thread's block */
    struct master_batches batches;
    struct loop_hook iteration_hook;
    struct loop_timer window, tick, grace;
    bool started;

    /* Any thread, atomic. */
    _Atomic uint32_t queued; /* pushed and not executed yet */
    _Atomic bool refusing;
    _Atomic int state; /* enum applier_state; the apply thread's to write, as all below */
    _Atomic uint64_t term, applied, committed, attached;
    _Atomic uint32_t in_flight;

    struct master_chain waiting;
    int attach_error; /* why the last attach did not last, as it was logged; 0: it did */
    uint8_t role;
    uint64_t start_index;                  /* of our leadership: execute only on top of it */
    uint64_t elected_ns, elected_behind;   /* when the role came, and how many entries were missing then */
    bool applied_unreported;               /* the journal waits for link_applied: see applier_report_applied() */
    uint64_t applied_reported;             /* what it was told last */
    bool disk_unreported, damage_reported; /* what the disk is like has to be told; that it is damaged was noticed */
    struct master_probe probe;
    enum link_unfit disk_speed;           /* LINK_FIT, _SLOW or _HUNG */
    int broken;                           /* the writer gave up with this: we are about to be made anew */
    uint64_t sequence;                    /* of the last proposal since role_seen */
    uint64_t commit_index, durable_index; /* as told by the journal */
    uint64_t filling_since_ns;            /* 0: the batch being filled is empty */
    uint64_t opened_ns;                   /* its first operation was executed; 0: none was by a client */
    uint32_t modes;                       /* bit 1 << enum ack_mode of each that is in use */
    struct master_ack_book acks;          /* what was answered early and then taken back */
    struct master_digests digests;        /* of what was applied last */
    uint32_t since_digest;                /* batches of ours since the last one proposed */
    uint64_t lost_counted;                /* of acks.lost, in the metrics */
    bool window_over;                     /* close the batch being filled although others are in flight */
    uint32_t unhurried_ops;  /* in the batch being filled: provisional changes, and the purges that follow them */
    uint64_t provisional_ns; /* when the last provisional change was answered */
    _Atomic uint64_t wanted; /* any thread, atomic: the highest batch that a read has waited for */
    bool stalled;            /* the core wants a commit before it executes more */
    bool purge_allowed;
    bool serves_anew;                                      /* nobody was told yet */
    bool attachments_change;                               /* in a batch that is not committed yet */
    bool stopping, grace_over, rotated_last, link_stopped; /* see stop_step() */
    uint64_t last_rotation_ns, last_expiry_ns;

    /* Is it still us who leads: one question at a time (master_applier_role.c). */
    _Atomic bool confirm_wanted; /* any thread, atomic: a response waits for a question not asked yet */
    _Atomic bool confirm_posted; /* any thread, atomic */
    struct loop_job confirm;
    struct loop_timer confirm_again;
    _Atomic bool leave_posted; /* any thread, atomic */
    struct loop_job leave;
    bool confirming;
    uint64_t confirm_context, confirm_requested_ns;

    /* What the master asks of itself: one at a time. */
    struct meta_request inner;
    bool inner_busy;                /* holds a request */
    bool inner_fetching;            /* its rows are on the way; then it is prepared again */
    bool inner_failed;              /* do not ask for more before the next tick */
    bool owes_clock;                /* the journal has rejected the record of the time */
    uint64_t clock_revision;        /* of the last such record that we have made */
    uint64_t old_daemons_logged_ns; /* when we last warned that they delay the migration */
    struct io_op inner_fetch;
    struct master_worker_row inner_worker; /* of a request that stores it */
    _Atomic bool poked;                    /* any thread, atomic: poke is posted */
    struct loop_job poke;
    uint64_t expired[APPLIER_EXPIRE_MAX];
    uint32_t expired_count;
    _Atomic bool checks_silence; /* a session may have stopped or resumed renewing */

    struct applier_snapshot snapshot;
    struct { /* one backup at a time: master_applier_backup.c */
        struct io_op op;
        struct master_admin *admin; /* on a file thread */
        struct manifest manifest;
    } backup;
    struct list admins; /* struct master_admin: waiting for the journal, or a flush */
    uint64_t admin_context;

    struct master_home *homes[MASTER_HOMES_MAX];
    struct master_chain outs[MASTER_HOMES_MAX]; /* to be given back at the end of the turn */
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

/* Metrics, if anybody wants them. */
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
/* Give requests back to their homes; they leave with applier_post(). released: reads may wait for that, too. */
void applier_give_back(struct master_applier *s, struct master_request *q);
void applier_give_back_all(struct master_applier *s, struct master_chain *chain, int error); /* error 0: as it is */
void applier_post(struct master_applier *s, bool released);
struct master_request *applier_take_waiting(struct master_applier *s); /* the next that was pushed, or NULL */
void applier_refuse_waiting(struct master_applier *s, int error);
/* [W] It was executed: it leaves when its ack mode allows. */
void applier_respond_or_wait(struct master_applier *s, struct master_request *q);
/* Let answers go that depend on what is safe now. Returns whether any may: applier_post(s, true). */
bool applier_release(struct master_applier *s);
void applier_release_early(struct master_applier *s); /* [W] Mode "applied": reads see at once what was executed */
/* [W] Find out which ack modes are in use. changed: modes of attachments may be others than before; a weaker one counts when all
 * sessions were told, or have nothing they were told before to go by any more. */
void applier_check_ack_modes(struct master_applier *s, bool changed);

/* --- master_applier_execute.c */
/* [W] Requests that wait. Returns whether it stopped only to let readers in. */
bool applier_execute_some(struct master_applier *s);
/* [W] Bring what the journal told committed into the namespace. */
void applier_commit_some(struct master_applier *s);
/* [W] May something be executed, as far as batches go? Closes the one being filled when it is full. */
bool applier_close_if_due(struct master_applier *s, bool end_of_iteration);
void applier_propose_some(struct master_applier *s);
/* [R] For how long the batch being filled may stay open, counted from its first operation. */
uint64_t applier_window_ns(const struct master_applier *s);

/* Nobody waits for provisional changes, so their batch stays open for the commit of their file. */
static inline uint64_t applier_unhurried_ns(const struct master_applier *s)
{
    return s->options->max_unreplicated_ms * NS_PER_MS / 2;
}

/* --- master_applier_clock.c */
void applier_save_clock(struct master_applier *s);   /* [W] */
void applier_clock_undone(struct master_applier *s); /* [W] rejected batches may have had the record */

/* --- master_applier_inner.c */
void applier_inner_init(struct master_applier *s);
void applier_inner_run(struct master_applier *s);   /* [W] */
void applier_inner_fetch(struct master_applier *s); /* after the lock, if applier_inner_run() found rows missing */
void applier_inner_tick(struct master_applier *s);  /* now and then: sessions that did not renew, orphans */

/* --- master_applier_admin.c, master_applier_backup.c */
void applier_on_admin_response(struct master_applier *s, const struct msg_link_admin_response *response);
void applier_admin_flushed(struct master_applier *s);
bool applier_admin_wants_flush(const struct master_applier *s);
void applier_admin_fail(struct master_applier *s, int error, bool stopping);
bool applier_is_backup_request(const struct master_admin *a);
void applier_on_backup_request(struct master_applier *s, struct master_admin *a); /* from the network */
void applier_backup_flushed(struct master_applier *s, struct master_admin *a);    /* the state is on disk */

/* --- master_applier_snapshot.c */
void applier_on_snapshot_request(void *arg, const struct msg_link_snapshot_request *m);
void applier_on_install(void *arg, const struct msg_link_install *m);
bool applier_snapshot_wants_flush(const struct master_applier *s);
void applier_snapshot_step(struct master_applier *s);

/* --- master_applier_disk.c */
/* How full and how fast is it? disk_unreported: the journal has to hear of it. */
void applier_check_disk(struct master_applier *s);
/* May the writer be given something, and checkpoints be made? */
bool applier_may_write(const struct master_applier *s);
/* Why we should not lead. */
enum link_unfit applier_unfit(const struct master_applier *s);

/* --- master_applier_role.c */
void applier_role_init(struct master_applier *s);
void applier_lead(struct master_applier *s);
/* If the cluster continues as a later incarnation: tell the journal. */
void applier_report_incarnation(struct master_applier *s);
void applier_serve_if_formatted(struct master_applier *s); /* [W] */
/* [W] Take back all from this position in the book on, and what is being filled, answering their requests with error.
 * unknown: they may be in the log all the same. */
void applier_undo(struct master_applier *s, uint32_t position, int error, bool unknown);
/* Lose the leadership, if there is one. lost: and the link, so everything in flight has to be taken back. */
void applier_step_down(struct master_applier *s, bool lost);
void applier_count_lost(struct master_applier *s);                          /* acks.lost, in the metrics */
void applier_on_read_index(void *arg, const struct msg_link_read_index *m); /* it is, or is not, still us */

/* --- master_applier_link.c */
extern const struct master_link_events applier_link_events;
void applier_report_applied(struct master_applier *s);
