/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records when each session last made contact, so that the leader can end silent sessions. The core replicates the
 * sessions, but these times exist only in the leader's memory. A session that is not in the table counts as seen when
 * this master began to lead. A leader ends sessions only after it has led for longer than the session timeout.
 *
 * Any thread. One lock suffices, because clients renew every few seconds, not with every request.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"

struct master_sessions;

int master_sessions_new(uint32_t sessions_max, struct master_sessions **ret);
struct master_sessions *master_sessions_free(struct master_sessions *s);
DEFINE_CLEANUP(struct master_sessions *, master_sessions_free)

/* Empties the table, when this master begins to lead. */
void master_sessions_reset(struct master_sessions *s);

/* Records a renewal. Errors: -CV_BUSY if the table is full. The session then counts as seen when this master began to
 * lead. */
int master_sessions_note_contact(struct master_sessions *s, uint64_t session, uint64_t now_ns);

/* Returns the time of the session's last contact, or 0 if there was none since the reset. */
uint64_t master_sessions_last(struct master_sessions *s, uint64_t session);

/* Removes a session that has ended. */
void master_sessions_forget(struct master_sessions *s, uint64_t session);

uint32_t master_sessions_count(struct master_sessions *s);
