/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the leader's list of all daemons and mounts, and the cluster's settings (wire/messages_membership.def). */
#pragma once

#include "cli/rpc/connect.h"
#include "rpc/rpc_hello.h"
#include "wire/membership.h"

/* All daemons and mounts of the cluster. Zero it before the first fetch. */
struct process_list {
    struct rec_process *processes; /* sorted by role, host and name */
    uint32_t count;
    bool complete;
    uint64_t revision;
    struct wire_list settings; /* the cluster's settings, as REC setting */
    struct buf texts, page;
};

void process_list_fini(struct process_list *r);

/* Fetches the list from the leader. Errors: those of client_query(). */
int process_list_fetch(struct process_list *r, struct curvine *cv);

/* Polls until awaited() (may be NULL) is false for every present process, or until deadline_ns. Processes that have
 * just started, or have yet to find a new leader, get a few seconds to check in. */
int process_list_wait(struct process_list *r, struct curvine *cv, uint64_t deadline_ns,
                      bool (*awaited)(const struct rec_process *p, void *arg), void *arg);

/* Returns "master", "journal", "worker" or "mount". */
const char *process_role_name(uint8_t role);

/* Adds a cell to an OUT_JSON column: the user's name for people, the number for scripts. */
void out_user(struct out *o, uint32_t uid);
