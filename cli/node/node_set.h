/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the cluster's voters, workers and gateways, and selects some of them by name, for the commands of cv node that
 * handle maintenance. */
#pragma once

#include "cli/rpc/cluster_view.h"
#include "cli/rpc/process_list.h"
#include "client/rpc/cluster_map.h"

enum node_role { NODE_VOTER, NODE_WORKER, NODE_GATEWAY };

struct set_node {
    uint64_t id;
    enum node_role role;
    struct text host, address; /* the node's host name (empty if unknown) and its network address */
    bool up;                   /* a voter counts as up only if it has also caught up */
    bool absent;               /* the node is in maintenance */
    bool sick;                 /* the node is up, but slow or failing */
    const char *chosen;        /* the argument that selected the node, or NULL */
};

/* The nodes of the cluster. The caller sets `cli`, and zeroes the rest. */
struct node_set {
    struct cli *cli;
    struct curvine *cv;
    struct cluster_view view;
    struct cluster_map map;
    struct process_list process_list;
    struct set_node *nodes;
    uint32_t count;
    struct buf record;
    struct wire_list absences; /* the nodes in maintenance, as REC absence */
    uint64_t revision;         /* the revision of the maintenance record */
};
void node_set_fini(struct node_set *s);

#define node_set_for_each(n, s) for (struct set_node *n = (s)->nodes; n < (s)->nodes + (s)->count; n++)

/* Loads or reloads the nodes from the cluster. Reports failures, and returns a status. */
int node_set_refresh(struct node_set *s);

/* Selects one node by id or address, or all nodes of a host. Returns their number. */
uint32_t node_set_choose(struct node_set *s, const char *name);

/* Puts the chosen nodes in maintenance until until_ns, or ends it with 0. Errors: -CV_CONFLICT the record has
 * changed since it was read; those of cli_record_put(). */
int node_set_store(const struct node_set *s, uint64_t until_ns);

/* Prints the chosen nodes. Returns a status. */
int node_set_print(const struct node_set *s, uint64_t until_ns);
