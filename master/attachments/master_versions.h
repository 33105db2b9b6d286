/* SPDX-License-Identifier: Apache-2.0 */
/* Before a freeze: does the store keep versions, and may we list and read them? On the thread ufs. */
#pragma once

#include "master/attachments/master_ufs.h"

/* Completes c->freeze. Without versions, c->message says why, or is empty if the store keeps none. Errors: the store gave no
 * answer; -EINVAL it cannot show the time that was asked for. */
void master_versions_query(struct master_ufs_check *c, struct loop *loop,
                           void (*done)(struct master_ufs_check *c, int result));
