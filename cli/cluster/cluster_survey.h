/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A look at the whole cluster: all masters and journals, the workers and buckets as the leader sees them, and what is wrong, each
 * with the command that helps. `cv cluster status`, `cv health` and `cv node list` show it.
 */
#pragma once

#include "cli/cluster/health.h"
#include "cli/rpc/cluster_view.h"

struct cluster_problem {
    enum health_code code;
    char subject[1024]; /* the address of a node, or ":/path"; "": the cluster */
    char text[1200];    /* "DEGRADED: a worker is down" */
    char action[700];
    uint64_t muted_until_ns; /* wall clock; 0: not muted */
};

struct cluster_survey {
    struct cli *cli;
    struct cluster_view view;
    struct out *table;     /* of all nodes; whoever looked prints or frees it */
    struct out *unhealthy; /* the same of those that have a problem; may be taken */
    uint32_t unhealthy_count;
    struct cluster_count {
        uint32_t all, up;
    } master_count, journal_count, worker_count, gateway_count;
    uint64_t muted_until_ns[HEALTH_CODES]; /* also of codes that are not raised now */
    uint32_t problem_count;
    struct cluster_problem *problems; /* the one that matters most comes first */
    int error;                        /* -ENOMEM: some are missing */
};

/* Whether it makes the cluster degraded: it is neither muted nor a notice. */
bool cluster_problem_counts(const struct cluster_problem *p);

/* The first that counts; NULL: the cluster is healthy. */
const struct cluster_problem *cluster_survey_worst(const struct cluster_survey *l);

/* Whether the leader knows how much unsaved data this worker has. A released leader shows that by the time of its start. */
static inline bool cluster_worker_counted(const struct rec_node_info *worker)
{
    return !worker->uncounted && worker->started_ns;
}

/* Ask everybody. Returns CLI_OK when at least one master answered, or reports and returns a status. End it in every case. */
int cluster_survey(struct cli *cli, struct cluster_survey *ret);
void cluster_survey_end(struct cluster_survey *l);

/* Where a master is found that says it listens on `said`. If that is all addresses: as the configuration of the voters has it, else
 * where it was asked. */
struct text cluster_survey_address(const struct cluster_survey *l, const struct master_says *m, struct text said);

/* What the leader lists with this role and id (0: any). ret may be NULL. */
bool cluster_survey_find(const struct cluster_survey *l, const char *role, uint64_t node, struct rec_node_info *ret);
/* "3h2m ago", of the last good "backup" or "drill" on the schedule. NULL: the leader makes none. */
const char *cluster_survey_age(const struct cluster_survey *l, const char *role, char out[64]);
