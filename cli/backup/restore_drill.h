/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv restore --drill restores a backup into a scratch directory, reads every row of the result, and deletes it. It
 * starts no daemon, so nothing can reach a worker or an attached bucket.
 */
#pragma once

#include "cli/backup/restore.h"

/* Runs the drill. Without an argument, the drill takes the schedule's newest backup and reports a success to the
 * cluster. Returns an exit status. */
int restore_drill(struct restore *x, const char *argument);
