/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the names in a URL with short hashes. A job must not read a bucket directly while Curvine holds newer data
 * for it, even if the job's access key gives no access to that attachment. From the hashed URL, the job can recognize a
 * URL that it already knows, but learns no names. */
#pragma once

#include "base/text.h"

/* A flag in op_head.flags of attachment_list: also list the attachments in mode fs to which the caller's key gives no
 * access. They come without a path, and with hashes for their URI and account. */
#define OP_WITH_HIDDEN (1u << 23)

/* Appends the URL with its names replaced by short hashes. The scheme and the separators stay. A text without a scheme
 * is treated as a host.
 * Errors: -ENOMEM. */
int url_hide(struct text url, struct buf *out);
