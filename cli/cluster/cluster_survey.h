/* SPDX-License-Identifier: Apache-2.0 */
/* Queries the whole cluster for cv cluster status, cv health and cv node list. The result, a "survey", has all masters
 * and journals, the leader's view of workers and buckets, and the problems, each with its remedy. */
#pragma once

#include "cli/cluster/health.h"
#include "cli/rpc/cluster_view.h"

struct cluster_problem {
    enum health_code code;
    char subject[1024]; /* the address of a node, or ":/path"; "": the cluster */
    char text[1200];    /* the message, such as "DEGRADED: a worker is down" */
    char action[700];
    uint64_t muted_until_ns; /* the end of the problem's mute, by the wall clock; 0: not muted */
};

struct cluster_survey {
    struct cli *cli;
    struct cluster_view view;
    struct out *table;     /* the table of all nodes; the caller prints or frees it */
    struct out *unhealthy; /* the table of the nodes that have a problem; the caller may take it */
    uint32_t unhealthy_count;
    struct cluster_count {
        uint32_t all, up;
    } master_count, journal_count, worker_count, gateway_count;
    uint64_t muted_until_ns[HEALTH_CODES]; /* the end of each code's mute, also for codes that are not raised now */
    uint32_t problem_count;
    struct cluster_problem *problems; /* the most important problem comes first */
    int error;                        /* -ENOMEM: some problems are missing */
};

/* Returns whether the problem degrades the cluster, because it is neither muted nor a notice. */
bool cluster_problem_counts(const struct cluster_problem *p);

/* Returns the worst problem that degrades the cluster, or NULL if the cluster is healthy. */
const struct cluster_problem *cluster_survey_worst(const struct cluster_survey *l);

/* Returns whether the leader knows how much unsaved data this worker has. It knows nothing before the worker has
 * started. */
static inline bool cluster_worker_counted(const struct rec_node_info *worker)
{
    return !worker->uncounted && worker->started_ns;
}

/* Queries all masters and journals. Returns CLI_OK if any master has responded, or else reports and returns an exit
 * status. Always call cluster_survey_end(). */
int cluster_survey(struct cli *cli, struct cluster_survey *ret);
void cluster_survey_end(struct cluster_survey *l);

/* Returns the address of a master that reports listening on `said`. If `said` is a wildcard, returns the master's
 * address in the Raft configuration, or else the address at which cv has queried it. */
struct text cluster_survey_address(const struct cluster_survey *l, const struct master_says *m, struct text said);

/* Finds the leader's node with this role and id (0: any). ret may be NULL. */
bool cluster_survey_find(const struct cluster_survey *l, const char *role, uint64_t node, struct rec_node_info *ret);
/* Formats the age of the last successful scheduled backup or restore drill, as "3h2m ago". `role` is "backup" or
 * "drill". Returns NULL if the leader makes none. */
const char *cluster_survey_age(const struct cluster_survey *l, const char *role, char out[64]);
