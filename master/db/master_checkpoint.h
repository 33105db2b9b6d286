/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A checkpoint is a master's state at one log index. It is a directory beside the state in use, with MANIFEST.cv
 * (manifest/manifest.h). The files are hard links, so a checkpoint costs only what has changed since. Checkpoints serve
 * a peer that is too far behind for the log, and backups.
 *
 *      DIR/checkpoint-<index>   the journal's: shared by all receivers, removed by the journal
 *      DIR/backup-<id>          of one "cv backup", removed when it is over, or when the master starts
 *
 * Making one reads every file for the checksums, so call it only on file threads.
 */
#pragma once

#include "base/uuid.h"
#include "manifest/manifest.h"
#include "master/db/master_store.h"

#define MASTER_CHECKPOINT_PREFIX "checkpoint-"
#define MASTER_BACKUP_PREFIX     "backup-"

/* Makes a checkpoint in the master's directory, atomically and durably. Its name is prefix and 16 hexadecimal digits:
 * id, or the log index if id is 0. wall_ns is its date. The caller frees the manifest *ret. Errors: errno; those of the
 * database. */
int master_checkpoint_make(struct master_store *store, struct uuid cluster, const char *dir, const char *prefix,
                           uint64_t id, uint64_t wall_ns, struct manifest *ret);

/* Returns a checkpoint's path, to be freed, or NULL without memory. */
char *master_checkpoint_path(const char *dir, const char *prefix, uint64_t id);

/* Removes the directories in dir whose names begin with prefix, and all unfinished checkpoints. */
void master_checkpoint_remove_all(const char *dir, const char *prefix);
