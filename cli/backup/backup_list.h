/* SPDX-License-Identifier: Apache-2.0 */
/* cv backup --list. */
#pragma once

#include "cli/backup/backup_place.h"

/* Prints the backups in a place, the oldest first, from their manifests. Returns an exit status. */
int backup_list(struct cli *cli, struct backup_place *place);
