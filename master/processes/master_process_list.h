/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the list of the daemons and mounts that check in with this master (settings/check_in.h). A process is listed
 * for as long as its connection lasts, so master.connections_max bounds the process list. Nothing here is replicated: a
 * new leader learns it within a second or two. Any thread.
 */
#pragma once

#include "base/cleanup.h"
#include "wire/message.h"

struct master_process_list;
struct process_list_entry; /* opaque; a connection owns one */

int master_process_list_new(struct master_process_list **ret);
/* Every entry must have left the list. */
struct master_process_list *master_process_list_free(struct master_process_list *r);

/* Records a check-in. *entry is NULL at the first one. Errors: -CV_BAD_MESSAGE if it is too large; -ENOMEM. */
int master_process_list_check_in(struct master_process_list *r, struct process_list_entry **entry,
                                 const struct msg_check_in *m, uint64_t now_ns);
void master_process_list_leave(struct master_process_list *r, struct process_list_entry *entry); /* accepts NULL */

/* Returns the time between check-ins. It grows with the number of processes, so that the leader's load does not. */
uint32_t master_process_list_interval_ms(struct master_process_list *r);

/* Lists the processes of a role, or all for role 0, as REC process. texts must be empty. Errors: -ENOMEM. */
int master_process_list_processes(struct master_process_list *r, uint8_t role, uint64_t now_ns, struct buf *texts,
                                  struct wire_list *ret);

/* Appends a struct clock_reading for each daemon. Errors: -EAGAIN if this master's reading is still missing;
 * -ENOMEM. */
int master_process_list_clocks(struct master_process_list *r, uint64_t now_ns, struct buf *readings);

/* Appends a problem (REC node_info) for each process whose certificate is about to expire, or with `ended` has expired.
 * Returns how many; list may be NULL. */
uint32_t master_process_list_certificates(struct master_process_list *r, bool ended, struct buf *list);
