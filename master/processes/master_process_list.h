/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The processes that check in with this master (settings/check_in.h). A process is on the
 * roster for as long as its connection lasts, so master.connections_max bounds the process list. Nothing here is replicated:
 * a new leader learns it within a second or two. Any thread.
 */
#pragma once

#include "base/cleanup.h"
#include "wire/message.h"

struct master_process_list; /* opaque */
struct process_list_entry;  /* opaque; a connection owns one */

int master_process_list_new(struct master_process_list **ret);
struct master_process_list *master_process_list_free(struct master_process_list *r); /* every entry has left */

/* *entry is NULL at the first check-in. Errors: -CV_BAD_MESSAGE it says too much; -ENOMEM. */
int master_process_list_check_in(struct master_process_list *r, struct process_list_entry **entry,
                                 const struct msg_check_in *m, uint64_t now_ns);
void master_process_list_leave(struct master_process_list *r, struct process_list_entry *entry); /* NULL is fine */

/* The time between check-ins: it grows with the process list, so that the leader's work does not. */
uint32_t master_process_list_interval_ms(struct master_process_list *r);

/* Copies into an empty buffer: a list of REC process (role 0: all). Errors: -ENOMEM. */
int master_process_list_processes(struct master_process_list *r, uint8_t role, uint64_t now_ns, struct buf *texts,
                                  struct wire_list *ret);

/* Append a struct clock_reading for each daemon. Errors: -EAGAIN this master's own is still missing; -ENOMEM. */
int master_process_list_clocks(struct master_process_list *r, uint64_t now_ns, struct buf *readings);

/* Append a problem (REC node_info) for each process whose certificate is about to end, or has ended. Returns how many; list may be NULL. */
uint32_t master_process_list_certificates(struct master_process_list *r, bool ended, struct buf *list);
