/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts overwrites, so that a reader can read one consistent state of a file, as with If-Match on S3. The inode counts
 * the changes of existing bytes, before they happen. The reader copies bytes, and delivers them only if the count is
 * still that of its open (client/layout/client_state.c).
 *
 * A writer announces only the first overwrite under its write lease. So such an open first makes these writers yield.
 * Appends, repairs, uploads and changes of names do not count.
 */
#pragma once

#include "meta/meta_core.h"

/* Does new inline content change a byte below the size? */
bool overwrite_by_inline(const struct meta_inode *i, struct text before, struct text after);

/* Make other sessions' writers yield, so that they announce their next overwrite. Returns whether there are any. */
bool overwrite_renew(const struct run *u, const struct meta_inode *i, uint64_t but_session);
/* Stops running overwrites before an open with OPEN_ONE_STATE. Errors: -CV_FILE_CHANGED writers have to yield their
 * write lease first; -CV_BUSY a new leader does not know the writers yet. */
int overwrite_stop(const struct run *u, const struct meta_inode *i);
