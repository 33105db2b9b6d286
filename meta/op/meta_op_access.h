/* SPDX-License-Identifier: Apache-2.0 */
/* Switches an attachment between read-only and writable, for MSG attachment_update (meta/access/meta_access.h). */
#pragma once

#include "meta/op/meta_op.h"

/* Check the change, and set row->flags. Errors: -EINVAL; -EOPNOTSUPP the mode is not cache, or it is a writable
 * attachment of version 0.1; -ETXTBSY a file is open; -CV_DIRTY changes wait for the store; -EDQUOT
 * a quota covers a part of the attachment. */
int access_change(struct run *u, const struct msg_attachment_update *msg, struct meta_attachment_row *row);
