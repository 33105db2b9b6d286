/* SPDX-License-Identifier: Apache-2.0 */
/* Sets and shows the schedule of automatic backups, for cv backup --every and cv backup --status. Both functions return
 * an exit status. */
#pragma once

#include "cli/backup/backup_place.h"

/* Sets the schedule. every_ms 0 ends the schedule. Otherwise the call waits for the first backup. */
int backup_schedule_set(struct cli *cli, const struct backup_place *place, uint64_t every_ms, uint32_t keep);
int backup_schedule_show(struct cli *cli);
