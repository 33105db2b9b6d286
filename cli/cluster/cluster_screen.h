/* SPDX-License-Identifier: Apache-2.0 */
/* cv cluster status as people read it: blocks that fit one screen, however many nodes there are. */
#pragma once

#include "cli/cluster/cluster_survey.h"

/* Bytes of the workers: capacity and used of those that answer, unsaved of all. */
struct cluster_space {
    uint64_t capacity, used, unsaved;
    bool known;         /* a leader has told them */
    uint32_t uncounted; /* workers whose share of unsaved is not known */
};
struct cluster_space cluster_space_of(const struct cluster_survey *l);

/* a: the leader's response, or another master's. unhealthy: only what is wrong. Takes l->table. Returns as cli_print(). */
int cluster_screen_print(struct cluster_survey *l, const struct msg_cluster_status_response *a, bool unhealthy);
