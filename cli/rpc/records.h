/* SPDX-License-Identifier: Apache-2.0 */
/* Lets commands read and change the small key-value records that the masters store for administration (wire/record.h).
 * Each call waits for the leader, and a change is executed once however often it is retried. Errors: those in
 * wire/messages_record.def and of client_query(). */
#pragma once

#include "cli/rpc/connect.h"
#include "wire/record.h"

/* Put and delete a record. Both fill in the head of the message. ret_revision may be NULL. */
int cli_record_put(struct curvine *cv, struct msg_record_put m, uint64_t *ret_revision);
int cli_record_delete(struct curvine *cv, struct msg_record_delete m);

/* Fetches a record, which borrows from *body. */
int cli_record_get(struct curvine *cv, enum record_kind kind, struct text key, struct buf *body,
                   struct rec_record *ret);

/* Lists all records of a kind in key order, for rec_for_each (record, ...). The list borrows from *body. */
int cli_record_list(struct curvine *cv, enum record_kind kind, struct buf *body, struct wire_list *ret);
