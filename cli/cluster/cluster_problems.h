/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the list of problems in a survey of the cluster, including those that only a comparison of nodes shows. It
 * serves cluster_survey.c. */
#pragma once

#include "cli/cluster/cluster_survey.h"

/* Adds a problem. `detail` is appended to the code's summary, and may be "". `format` gives the advice for the user. */
void cluster_problem_add(struct cluster_survey *l, enum health_code code, struct text subject, const char *detail,
                         const char *format, ...) __attribute__((format(printf, 5, 6)));

bool cluster_problem_names(const struct cluster_survey *l, struct text subject);

/* Adds the problems that the leader reports, and the clocks and versions that differ from the leader's. There must be a
 * leader. */
void cluster_problems_of_leader(struct cluster_survey *l);

/* Marks the muted problems, and sorts all: the worst first, and the muted last. */
void cluster_problems_sort(struct cluster_survey *l);

bool cluster_problem_raised(const struct cluster_survey *l, enum health_code code);
