/* SPDX-License-Identifier: Apache-2.0 */
/* The list of problems of a look at the cluster, and the problems that only a comparison of nodes shows. For cluster_survey.c. */
#pragma once

#include "cli/cluster/cluster_survey.h"

/* Add a problem. detail follows the code's summary, and may be "". The format gives the action. */
void cluster_problem_add(struct cluster_survey *l, enum health_code code, struct text subject, const char *detail,
                         const char *format, ...) __attribute__((format(printf, 5, 6)));

bool cluster_problem_names(const struct cluster_survey *l, struct text subject);

/* Add what the leader reports, and where others differ from it: clocks and versions. There must be a leader. */
void cluster_problems_of_leader(struct cluster_survey *l);

/* Mark those that are muted and put them last, the worst first. */
void cluster_problems_sort(struct cluster_survey *l);

bool cluster_problem_raised(const struct cluster_survey *l, enum health_code code);
