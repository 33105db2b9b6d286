/* SPDX-License-Identifier: Apache-2.0 */
/* The output of cv cluster status for people. It fits one screen, however many nodes there are. */
#pragma once

#include "cli/cluster/cluster_survey.h"

/* The workers' space in bytes. `capacity` and `used` cover the workers that are up. `unsaved` covers all workers. */
struct cluster_space {
    uint64_t capacity, used, unsaved;
    bool known;         /* a leader has reported the numbers */
    bool unsaved_down;  /* a worker that is down has unsaved data */
    uint32_t uncounted; /* how many workers' unsaved bytes are unknown */
};
struct cluster_space cluster_space_of(const struct cluster_survey *l);

/* Prints the screen, and takes l->table. `a` is the leader's response, or another master's. `unhealthy` shows only the
 * problems. Returns as cli_print() does. */
int cluster_screen_print(struct cluster_survey *l, const struct msg_cluster_status_response *a, bool unhealthy);
