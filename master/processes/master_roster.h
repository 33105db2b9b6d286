/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The processes that check in with this master (settings/check_in.h). A process is on the
 * roster for as long as its connection lasts, so master.connections_max bounds the roster. Nothing here is replicated:
 * a new leader learns it within a second or two. Any thread.
 */
#pragma once

#include "base/cleanup.h"
#include "wire/message.h"

struct master_roster; /* opaque */
struct roster_entry;  /* opaque; a connection owns one */

int master_roster_new(struct master_roster **ret);
struct master_roster *master_roster_free(struct master_roster *r); /* every entry has left */

/* *entry is NULL at the first check-in. Errors: -CV_BAD_MESSAGE it says too much; -ENOMEM. */
int master_roster_check_in(struct master_roster *r, struct roster_entry **entry, const struct msg_check_in *m,
                           uint64_t now_ns);
void master_roster_leave(struct master_roster *r, struct roster_entry *entry); /* NULL is fine */

/* The time between check-ins: it grows with the roster, so that the leader's work does not. */
uint32_t master_roster_interval_ms(struct master_roster *r);

/* Copies into an empty buffer: a list of REC process (role 0: all). Errors: -ENOMEM. */
int master_roster_processes(struct master_roster *r, uint8_t role, uint64_t now_ns, struct buf *texts,
                            struct wire_list *ret);

/* Append a struct clock_reading for each daemon. Errors: -EAGAIN this master's own is still missing; -ENOMEM. */
int master_roster_clocks(struct master_roster *r, uint64_t now_ns, struct buf *readings);

/* Append a problem (REC node_info) for each process whose certificate is about to end, or has ended. Returns how many; list may be NULL. */
uint32_t master_roster_certificates(struct master_roster *r, bool ended, struct buf *list);
