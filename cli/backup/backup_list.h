/* SPDX-License-Identifier: Apache-2.0 */
/* cv backup --list. */
#pragma once

#include "cli/backup/backup_place.h"

/* The backups in a place, the oldest first, by their manifests. Returns a status. */
int backup_list(struct cli *cli, struct backup_place *place);
