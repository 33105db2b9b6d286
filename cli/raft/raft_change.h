/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes the members that vote, in steps that can be repeated. A step describes the target configuration, not an
 * action. The command polls the configuration and requests the change until the target is committed, whichever member
 * leads by then. So a command can be repeated, and then continues an interrupted one.
 *
 *      for each step:   poll --done, committed--> next step
 *                        ^  \--not done--> request to the leader's journal --accepted--> (poll)
 *                        |                     |  not now (another change, no leader, still catching up)
 *                        '------ a pause ------'
 */
#pragma once

#include "cli/rpc/cluster_view.h"

enum raft_step_kind {
    STEP_ADD, /* goal: the node is a member, and a learner until it is promoted */
    /* goal: the node has nearly all entries, and has responded since the step began. Unless the node is journal-only,
     * it can also lead. */
    STEP_CATCH_UP,
    STEP_PROMOTE,
    STEP_DEMOTE,
    STEP_REMOVE,
    STEP_SET_ADDRESS,
    STEP_HAND_OVER, /* goal: the node is not the leader */
    STEP_LEAD,      /* goal: the node is the leader */
};

struct raft_step {
    enum raft_step_kind kind;
    uint64_t node;
    char address[RAFT_VIEW_ADDRESS], client_address[RAFT_VIEW_ADDRESS];
    uint32_t flags;    /* enum link_admin_flag */
    uint64_t begun_ns; /* 0: the step is only planned */
};

enum { RAFT_STEPS_MAX = 8 };

struct raft_change {
    struct cli *cli;
    struct cluster_view view;
    uint64_t deadline_ns;
    bool dry_run;
    struct raft_step steps[RAFT_STEPS_MAX];
    uint32_t count, done;   /* done: the steps that changed something */
    const char *on_timeout; /* advice for when catching up times out, or NULL */
};

/* Appends a step. */
struct raft_step *raft_change_step(struct raft_change *c, enum raft_step_kind kind, uint64_t node);

/* Connects, and waits for a leader. Returns CLI_OK, or reports the failure. timeout_ms applies if there is no
 * --timeout. */
int raft_change_begin(struct raft_change *c, struct cli *cli, uint64_t timeout_ms);
void raft_change_end(struct raft_change *c);

/* Runs all steps, and prints the Raft configuration before and after them. Reports failures, and returns the exit
 * status. */
int raft_change_run(struct raft_change *c);

/* Builds a table of the members, with their status or only with their configuration. */
struct out *raft_members_table(const struct raft_view *v, bool status);
