/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Refusals on their way to the audit log. A daemon notes them here and hands them to the leader when it checks in (settings/check_in.h). A
 * refusal that repeats a recent one is left out, since refused programs retry. Any thread.
 */
#pragma once

#include "wire/message.h"

/* Log it, and keep it for the leader. */
void auth_refusal_note(const struct rec_refusal *refusal);

/* Move those that wait into an empty buffer, as a list of REC refusal. Returns how many. */
uint32_t auth_refusals_take(struct buf *ret);
