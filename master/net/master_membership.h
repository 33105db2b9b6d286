/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves the requests about the cluster's processes, on a network loop: their check-ins, the settings of cv config, and
 * the history and audit log. Each file calls those below it:
 *
 *      master_membership.c     serves wire/messages_membership.def
 *      master_all_processes.c  the process list, and the workers and mounts that are missing from it
 *      master_trail.c          describes requests for the audit log and the slow log
 *      master_process_list.c   the processes that check in
 *      master_audit.c          the files of the audit log
 */
#pragma once

#include "master/net/master_net.h"

/* --- master_membership.c: serves the request and returns true if it is one of this module's. */
bool master_membership_request(struct master_net *n, struct rpc_request *rpc);
/* Adds the slow operations of a client's report to the history. */
void master_membership_receive_report(struct master_net *n, struct text report);

/* --- master_all_processes.c: fills in processes and more. They borrow from *texts. Errors: -ENOMEM. */
int master_list_all_processes(struct master_net *n, uint32_t skip, struct buf *texts, struct msg_roster_response *ret);

/* --- master_trail.c */
/* Saves for the audit log the facts that will be gone when the response leaves: the path of the request's attachment,
 * or its effect on a job. */
void master_trail_note(struct net_request *q);
/* Logs a request if it is administrative or was refused. The RPC server calls this for each response. */
void master_trail_audit(struct rpc_request *rpc, int error, const struct wire_desc *desc, const void *response,
                        void *net);
void master_trail_slow(const struct net_request *q, int error);
/* Adds the refusals that a daemon reports to the leader's audit log. */
void master_trail_refusals(struct master_net *n, const struct msg_check_in *m);
