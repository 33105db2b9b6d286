/* SPDX-License-Identifier: Apache-2.0 */
/* cv backup --list prints the backups that a directory or a store contains. */
#pragma once

#include "cli/backup/backup_place.h"

/* Prints the backups in a directory or a store, the oldest first, from their manifests. Returns an exit status. */
int backup_list(struct cli *cli, struct backup_place *place);
