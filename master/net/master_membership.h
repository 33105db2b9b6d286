/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A master's part in live settings and in the slow and audit logs. On a network loop. Each file calls those below it:
 *
 *      master_membership.c         serves wire/messages_membership.def
 *      master_all_processes.c       the process list, and the workers and mounts that are missing from it
 *      master_trail.c        what a request leaves in the audit log and the slow log
 *      master_process_list.c       who checks in                master_audit.c   the files of the audit log
 */
#pragma once

#include "master/net/master_net.h"

/* --- master_membership.c: answers the request if it is one of its own. */
bool master_membership_request(struct master_net *n, struct rpc_request *rpc);
/* Take the slow operations of a client's report into the history. */
void master_membership_receive_report(struct master_net *n, struct text report);

/* --- master_all_processes.c: fills in processes and more. They borrow from *texts. Errors: -ENOMEM. */
int master_list_all_processes(struct master_net *n, uint32_t skip, struct buf *texts, struct msg_roster_response *ret);

/* --- master_trail.c */
/* Remember what is gone when the response leaves: the path of the attachment that the request names, or how it changes a job. */
void master_trail_note(struct net_request *q);
/* rpc_server_options.answering */
void master_trail_audit(struct rpc_request *rpc, int error, const struct wire_desc *desc, const void *response,
                        void *net);
void master_trail_slow(const struct net_request *q, int error);
/* What a daemon has refused goes into the audit log of the leader. */
void master_trail_refusals(struct master_net *n, const struct msg_check_in *m);
