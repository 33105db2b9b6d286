/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the thread "top", which gathers the cluster's live figures for cv top. Each file calls those
 * below it:
 *
 *      top.c           the thread: queued reports, the periodic tick, requests
 *      top_view.c      the response: the cluster's row, hot paths with their names
 *      top_sources.c   sessions, workers, our own report
 *      top_buckets.c   buckets
 *      top_jobs.c      jobs
 *      top_masters.c   the other masters and the journal, queried only while cv top runs
 *      top_nodes.c     one row for each client, worker, master, bucket and job; takes their reports
 *      top_window.c    latencies and hot inodes of the last seconds
 *      top_events.c    recent events
 *
 * The last three do no I/O and get the time as an argument.
 */
#pragma once

#include "master/core/master_admin.h"
#include "master/top/master_status.h"
#include "master/top/top.h"
#include "master/top/top_nodes.h"
#include "report/reporter.h"
#include "rpc/rpc_leader.h"

#define TOP_PATHS 512 /* a cache of the paths of hot inodes, by hash */

struct top_peer {
    struct top *top;
    uint64_t id; /* the id of the other master's journal */
    struct rpc_client *client;
    struct rpc_call call;
};

struct top_masters {
    struct master_admin journal;
    struct top_peer peers[RPC_LEADER_MAX];
    bool querying_journal;
    uint32_t pending;               /* running queries and closing connections */
    uint64_t known_ns;              /* when the journal last responded */
    void (*settled)(struct top *t); /* runs when `pending` has become 0 */
};

struct top {
    struct master_status *status;
    struct metrics *metrics;
    struct loop *loop;
    bool started, stopping, ending;

    pthread_mutex_t lock; /* guards inbox */
    struct buf inbox, taken;
    _Atomic uint32_t requester_count; /* any thread */
    struct list requesters;
    struct loop_timer tick, patience;
    uint64_t watched_ns; /* the time of cv top's last request */

    uint64_t term;       /* the term that the aggregates belong to; 0: we do not lead */
    uint32_t leadership; /* a random id, renewed whenever the aggregates restart */
    struct top_nodes nodes;
    struct top_masters masters;
    struct reporter reporter;
    struct top_load trend[TREND_SECONDS];
    uint64_t ticks;
    struct top_path {
        uint64_t inode, until_ns;
        struct buf text;
        bool whole;
    } paths[TOP_PATHS];
};

/* top_view.c */
struct top_load top_view_load(struct top *t, uint64_t now_ns);
void top_view_write(struct top *t, bool administrator, uint64_t now_ns, struct rows *w);

/* The argument of callbacks that walk the master's tables. */
struct top_collection {
    struct top *top;
    uint64_t now_ns;
};

/* top_buckets.c */
void top_buckets_collect(struct top *t, uint64_t now_ns);
void top_buckets_tick(struct top *t, uint64_t now_ns);
void top_buckets_write_sums(const struct top *t, struct rows *w); /* writes the buckets' sums into the cluster's row */

/* top_jobs.c */
void top_jobs_collect(struct top *t, uint64_t now_ns);

/* top_sources.c */
void top_sources_sessions(struct top *t, uint64_t now_ns);
void top_sources_workers(struct top *t, uint64_t now_ns);
struct text top_sources_own_report(struct top *t);

/* top_masters.c */
struct top_node *top_masters_self(struct top *t, uint64_t now_ns); /* NULL: no memory */
void top_masters_query(struct top *t);
void top_masters_hang_up(struct top *t);
