/* SPDX-License-Identifier: Apache-2.0 */
/* Checks before a freeze whether the store keeps versions, and whether we may list and read them. It runs on the thread
 * ufs. */
#pragma once

#include "master/attachments/master_ufs.h"

/* Queries the store whether its object versions can show it as of one time, to freeze an attachment, and completes
 * c->freeze. If versions cannot be used, c->message has the reason, or is empty if the store keeps none. Errors: those
 * of a store that does not respond; -EINVAL if it cannot show the requested time. */
void master_versions_query(struct master_ufs_check *c, struct loop *loop,
                           void (*done)(struct master_ufs_check *c, int result));
