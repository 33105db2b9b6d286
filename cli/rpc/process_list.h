/* SPDX-License-Identifier: Apache-2.0 */
/* Every daemon and mount of the cluster as the leader knows it, and the cluster's settings (wire/messages_membership.def). */
#pragma once

#include "cli/rpc/connect.h"
#include "rpc/rpc_hello.h"
#include "wire/membership.h"

/* All zero before the first look. */
struct process_list {
    struct rec_process *processes; /* by role, host and name */
    uint32_t count;
    bool complete;
    uint64_t revision;
    struct wire_list settings; /* REC setting */
    struct buf texts, page;
};

void process_list_fini(struct process_list *r);

/* Errors: those of client_query(). */
int process_list_fetch(struct process_list *r, struct curvine *cv);

/* Look until awaited() (may be NULL) is false for every process that is present, or until deadline_ns. Those that have
 * just started, or have yet to find a new leader, get a few seconds to check in. */
int process_list_wait(struct process_list *r, struct curvine *cv, uint64_t deadline_ns,
                      bool (*awaited)(const struct rec_process *p, void *arg), void *arg);

/* "master", "journal", "worker", "mount" */
const char *process_role_name(uint8_t role);

/* The next cell: the user's name for people, the number for scripts. Of a column OUT_JSON. */
void out_user(struct out *o, uint32_t uid);
