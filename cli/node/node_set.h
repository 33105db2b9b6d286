/* SPDX-License-Identifier: Apache-2.0 */
/* The voters, workers and gateways of the cluster, and which of them a command is about. */
#pragma once

#include "cli/rpc/cluster_view.h"
#include "cli/rpc/process_list.h"
#include "client/rpc/cluster_map.h"

enum node_role { NODE_VOTER, NODE_WORKER, NODE_GATEWAY };

struct set_node {
    uint64_t id;
    enum node_role role;
    struct text host, address; /* the host may be unknown */
    bool up;                   /* a voter: it has caught up, too */
    bool absent;               /* in maintenance */
    bool sick;                 /* it is up, but slow or failing */
    const char *chosen;        /* by this argument; NULL: it is not */
};

/* All zero but cli at first. */
struct node_set {
    struct cli *cli;
    struct curvine *cv;
    struct cluster_view view;
    struct cluster_map map;
    struct process_list process_list;
    struct set_node *nodes;
    uint32_t count;
    struct buf record;
    struct wire_list absences; /* REC absence */
    uint64_t revision;         /* of their record */
};
void node_set_fini(struct node_set *s);

#define node_set_for_each(n, s) for (struct set_node *n = (s)->nodes; n < (s)->nodes + (s)->count; n++)

/* Ask the cluster, also again. Returns a status, and has reported what is wrong. */
int node_set_refresh(struct node_set *s);

/* An id or an address means one node, and a host all of its nodes. Returns how many. */
uint32_t node_set_choose(struct node_set *s, const char *name);

/* The chosen nodes are in maintenance until then; 0: no longer. Errors: -CV_CONFLICT somebody was quicker; of cli_record_put(). */
int node_set_store(const struct node_set *s, uint64_t until_ns);

/* Print the chosen nodes. Returns a status. */
int node_set_print(const struct node_set *s, uint64_t until_ns);
