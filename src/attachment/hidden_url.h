/* SPDX-License-Identifier: Apache-2.0 */
/* Hides the names in a URL. A job must not read a bucket for which Curvine holds newer data, even if the job's key does
 * not reach that attachment. So the job gets the URL with a short hash in place of each name, and can recognize a URL
 * that it already knows. */
#pragma once

#include "base/text.h"

/* In op_head.flags of attachment_list: also list the attachments in mode fs that the key does not reach. They have no
 * path, and their URI and account are hidden. */
#define OP_WITH_HIDDEN (1u << 23)

/* Appends the hidden URL. The scheme and the separators stay. A text without a scheme is treated as a host. Errors:
 * -ENOMEM. */
int url_hide(struct text url, struct buf *out);
