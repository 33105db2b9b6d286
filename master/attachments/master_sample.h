/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks whether Curvine has written the objects of a bucket. Their metadata then has symlinks and modes, which a new
 * attachment must show. Reading that costs a HEAD for each object, so other buckets pay only for a sample: two LISTs
 * and SAMPLE_KEYS HEADs at most. It runs on the thread ufs.
 */
#pragma once

#include "master/attachments/master_ufs.h"

/* Sets c->sample.is_ours and is_unknown. An object that we may not read counts as another program's.
 * Errors: -ECANCELED; -ENOMEM. */
void master_sample_query(struct master_ufs_check *c, void (*done)(struct master_ufs_check *c, int result));
