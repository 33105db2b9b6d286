/* SPDX-License-Identifier: Apache-2.0 */
/* Own directories (delegation/own.h) for a handle. CURVINE_OWN_DIRECTORIES starts them with a log of the library. cv-fuse starts them
 * itself, with a log in its state file. Not part of the public library. */
#pragma once

#include "client/delegation/own.h"

/* Answer early from now on, where the cluster allows it. The handle has CURVINE_CACHE_NAMES. Without claims, it only gives
 * back the directories of a predecessor (client_resume.h). Errors: -ENOMEM. */
int client_own_start(struct curvine *cv, struct own_log *log, bool claims);

/* Wait until a majority has the log, and stop using it. No request may follow. If changes are left in it, curvine_close() leaves the
 * session open, so that another process can tell them. */
void client_own_stop(struct curvine *cv, uint32_t timeout_ms);

/* delegation_lookup() and own_state(), from any thread. */
enum own_verdict client_delegation_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns);
struct own_state client_own_state(struct curvine *cv);
