/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The internal state of the thread "watch", which runs the leader's periodic health checks and backups. Its files are:
 *
 *      master_watch.c     the thread, and the queries of its findings
 *      watch_nodes.c      maintenance, gateways, replicas that are down
 *      watch_clocks.c     which time most hosts have
 *      watch_temporary.c  forgets temporary workers that have gone
 *      watch_limits.c     keys, quotas and tables
 *      watch_backup.c     the schedule of backups, and their test restores (drills)
 *      watch_run.c        runs cv for backups and drills
 *      watch_traffic.c    the bytes that teams read and write
 *      watch_requests.c   each team's requests to the stores
 *      watch_findings.c   the result of one check
 */
#pragma once

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "master/records/master_records.h"
#include "master/watch/master_watch.h"
#include "wire/operate.h"

#define WATCH_NAMED_MAX 20 /* the most problems listed for one health code */

/* The counts that the checks produce. Each becomes a gauge of the same name. */
// clang-format off
#define WATCH_COUNTS_(X) \
    X(nodes_in_maintenance) X(down_blocks) X(gateways_up) X(gateways_down) X(keys_expiring) X(keys_unusable) \
    X(quotas_nearly_full) X(quotas_full) X(tables_nearly_full) X(backup_age_seconds) X(backup_overdue) \
    X(drill_age_seconds) X(drill_failed) X(open_to_network)
// clang-format on

struct findings {
    struct buf nodes; /* REC node_info; a quota's node has its percentage in `used` */
    uint32_t count;
#define X(name) int64_t name;
    WATCH_COUNTS_(X)
#undef X
};

void findings_add(struct findings *f, const struct rec_node_info *node);
void findings_problem(struct findings *f, const char *code, struct text subject, const char *action, ...)
    __attribute__((format(printf, 4, 5)));

enum watch_part { WATCH_NODES, WATCH_BACKUP, WATCH_LIMITS, WATCH_TRAFFIC, WATCH_CLOCKS, WATCH_TEMPORARY, WATCH_PARTS };

/* A pass over all extent rows that counts the replicas on workers that are down. */
struct down_count {
    uint64_t signature, again_ns, so_far, blocks;
    struct rec_block_id at;
};

/* A pass over all extent rows, for the blocks of a temporary worker that has vanished. */
struct vanished_search {
    uint64_t worker, last_contact_ns;
    char from[16];
    uint32_t from_n;
};

/* A cv command that the leader runs repeatedly. A zeroed struct is idle. */
struct watch_run {
    pid_t pid; /* 0: not running */
    int output_fd, leash_fd;
    uint64_t began_ns, again_ns;
    uint32_t failures; /* consecutive failures */
    char failure[400];
};

struct watch_command {
    const char *name, *option;
    const char *noun; /* the command's name in the log */
    uint64_t hung_ns, retry_max_ns;
};

void watch_run_start(struct watch_run *run, const struct watch_command *command, const char *socket);
/* Polls a running cv command. Returns whether it has just succeeded. */
bool watch_run_follow(struct watch_run *run, const struct watch_command *command);
/* Kills the running cv command, without counting a failure. */
void watch_run_stop(struct watch_run *run);

struct backup_runs {
    uint64_t plan_revision;
    struct watch_run backup, drill;
    struct rec_backup_made made; /* the record to store if the backup succeeds */
    bool made_here;              /* this master has made a backup in this term */
    uint64_t drill_seen_ns;      /* the time in the record of test restores when the last test restore began */
};

struct master_watch {
    struct master_watch_options o;
    struct master_records records;
    struct thread thread;

    /* Only the watch thread uses the following fields. */
    struct meta_request request;
    uint64_t term, due_ns[WATCH_PARTS];
    struct down_count down;
    struct vanished_search vanished;
    struct backup_runs backup;

    pthread_mutex_t lock; /* guards all below; taken under the core's lock */
    struct findings found[WATCH_PARTS];
    struct buf teams; /* traffic that is not saved yet: see watch_traffic.c */
};

void watch_nodes(struct master_watch *w, struct findings *f);
void watch_clocks(struct master_watch *w, struct findings *f);
void watch_temporary(struct master_watch *w, struct findings *f);
void watch_limits(struct master_watch *w, struct findings *f);
void watch_backup(struct master_watch *w, struct findings *f);
void watch_traffic(struct master_watch *w, struct findings *f);

/* Takes the requests that were counted by directory. Calls each() once for every team whose part of an attachment had
 * any. */
void watch_requests(struct master_watch *w,
                    void (*each)(struct master_watch *w, uint64_t subtree, struct rec_traffic more));

/* Any thread. Adds the nodes that are in maintenance now. */
void watch_absences(struct master_watch *w, struct findings *f);
void watch_backup_cancel(struct master_watch *w);
