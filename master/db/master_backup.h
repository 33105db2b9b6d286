/* SPDX-License-Identifier: Apache-2.0 */
/* The database of a backup, for cv restore. These block. */
#pragma once

#include <jansson.h>

#include "base/uuid.h"
#include "wire/access.h"

/* Its keys, and the cluster keys that it needs (cli/backup/backup_facts.h). Errors: of manifest_read() and master_store_open(). */
int master_backup_describe(const char *dir, json_t **ret);

/* Who was shut out after a backup. */
struct master_exclusion {
    const char *keys;        /* names, with commas between them */
    enum access_mode access; /* ACCESS_UNSET: as in the backup */
};

/* In a restored database that nobody has open. A copy, which has a new id, also loses its workers and the schedule of backups.
 * It lists the files with unsaved blocks as lost. */
int master_backup_exclude(const char *path, struct uuid cluster, bool is_copy, const struct master_exclusion *e);
