/* SPDX-License-Identifier: Apache-2.0 */
/* Queues refused connections and requests for the audit log. A daemon notes them here, and passes them to the leader
 * when it checks in (settings/check_in.h). A refusal that repeats a recent one is left out, since refused programs
 * retry. Any thread. */
#pragma once

#include "wire/message.h"

/* Logs the refusal, and queues it for the leader. */
void auth_refusal_note(const struct rec_refusal *refusal);

/* Moves the queued refusals into an empty buffer, as a list of REC refusal. Returns their count. */
uint32_t auth_refusals_take(struct buf *ret);
