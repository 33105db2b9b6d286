/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and stops delegations (delegation/delegation.h) for a handle. CURVINE_OWN_DIRECTORIES starts them with a log
 * that the library owns. cv-fuse starts them itself, with a log in its state file. Not part of the public library. */
#pragma once

#include "client/delegation/delegation.h"

/* From now on, acknowledges changes locally where the cluster allows it. The handle must have CURVINE_CACHE_NAMES.
 * If `claims` is false, it requests no new delegations, and only returns those of the previous daemon
 * (client_resume.h). Errors: -ENOMEM. */
int client_delegation_start(struct curvine *cv, struct change_log *log, bool claims);

/* Waits until a majority of masters has the logged changes, and stops using the log. No request may follow. If changes
 * are left in the log, curvine_close() leaves the session open, so that another process can send them. */
void client_delegation_stop(struct curvine *cv, uint32_t timeout_ms);

/* delegation_lookup() and delegation_state(), from any thread. */
enum delegation_verdict client_delegation_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns);
struct delegation_state client_delegation_state(struct curvine *cv);
