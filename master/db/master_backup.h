/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a backup's database for cv restore, and removes revoked keys and old workers from the restored copy. The
 * functions block. */
#pragma once

#include <jansson.h>

#include "base/uuid.h"
#include "wire/access.h"

/* Describes the backup's keys, and the cluster keys that it needs (cli/backup/backup_facts.h). Errors: those of
 * manifest_read() and master_store_open(). */
int master_backup_describe(const char *dir, json_t **ret);

/* The keys and the access mode that a restore must not bring back, because they were revoked after the backup. */
struct master_exclusion {
    const char *keys;        /* names, with commas between them */
    enum access_mode access; /* ACCESS_UNSET: as in the backup */
};

/* Applies the exclusion to a restored database that is not open. A copy, which has a new cluster id, also loses its
 * workers and its schedule of backups. A copy lists the files with unsaved blocks as lost. */
int master_backup_exclude(const char *path, struct uuid cluster, bool is_copy, const struct master_exclusion *e);
