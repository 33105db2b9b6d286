/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets our programs turn on provisional changes (docs/reference/semantics.md). The leader acknowledges them before the
 * journal has them, and the handle keeps them until it does. CURVINE_OWN_DIRECTORIES turns them on; cv-fuse and cv fs
 * do so themselves. Not part of the public library.
 */
#pragma once

#include "client/curvine.h"
#include "client/session/change_log.h"

#define PROVISIONAL_LOG_BYTES (sizeof(struct change_log) + (256u << 10))

enum provisional_use {
    PROVISIONAL_NONE,  /* no new provisional changes; only those of the previous daemon are replayed */
    PROVISIONAL_FILES, /* changes are provisional, but closing a file waits until the journal has them */
    /* For copies that are written under a temporary name. Closing a file does not wait for the journal; the rename to
     * its final name does. Once a provisional change was lost, all renames fail. */
    PROVISIONAL_COPIES,
};

/* Turns provisional changes on; call before the first change. log: PROVISIONAL_LOG_BYTES that are zero or a
 * predecessor's; NULL: the handle's own. Errors: -ENOMEM. */
int client_provisional_start(struct curvine *cv, struct change_log *log, enum provisional_use use);

/* Waits up to timeout_ms until a majority of masters has all provisional changes. If some remain, curvine_close()
 * leaves the session open. */
void client_provisional_settle(struct curvine *cv, uint32_t timeout_ms);

/* Send what another handle has left in its log, and take out what the leader confirms. Errors: as client_query();
 * -CV_CHANGES_LOST. */
int client_provisional_finish(struct curvine *cv, struct change_log *log);
