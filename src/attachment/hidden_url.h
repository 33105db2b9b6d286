/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A job must not read a bucket where Curvine holds newer data, even if its key does not reach that attachment. So it gets the URL with
 * a short hash in the place of each name. That lets it recognize a URL that it knows already.
 */
#pragma once

#include "base/text.h"

/* op_head.flags of attachment_list: add those in mode fs that the key does not reach. They have no path, and a hidden URI and account. */
#define OP_WITH_HIDDEN (1u << 23)

/* Appends it. The scheme and the separators stay. A text without a scheme counts as a host. Errors: -ENOMEM. */
int url_hide(struct text url, struct buf *out);
