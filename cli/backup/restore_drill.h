/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv restore --drill restores a backup into a scratch directory, reads every row of the result, and deletes it. It starts no daemon,
 * so nothing can reach a worker or an attached bucket.
 */
#pragma once

#include "cli/backup/restore.h"

/* Without an argument it takes the newest backup of the schedule, and tells the cluster of a success. Returns a status. */
int restore_drill(struct restore *x, const char *argument);
