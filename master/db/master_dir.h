/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Formats, restores and opens a master's data directory. It records its cluster, and a lock restricts it to one
 * process. An empty directory is never taken for a new master's, because a lost disk must not come back as an empty
 * namespace. So directories are formatted explicitly (cv-master format, cv local up).
 */
#pragma once

#include <stdint.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "base/uuid.h"
#include "master/db/master_backup.h"

struct master_dir {
    char *path, *rows; /* the directory's absolute path; the database's path */
    char *state;       /* the database's name within the directory */
    int lock_fd;       /* holds the lock; -1: not open */
    struct uuid cluster;
    uint64_t master; /* random id of the directory */
};

#define MASTER_DIR_NONE ((struct master_dir){.lock_fd = -1})

/* Formats path, whose parent must exist, with an empty namespace for this cluster. Errors: -CV_ALREADY_FORMATTED;
 * -ENOTEMPTY; -CV_LOCKED. */
int master_dir_format(const char *path, struct uuid cluster);

/* Formats path for this new cluster with the namespace of a backup. The backup is a directory with MANIFEST.cv, and is
 * verified while it is copied. The log must continue after *ret_index. `why` gets the cause of a failure. Errors: as
 * master_dir_format(); -CV_BAD_CHECKSUM or -CV_BAD_FORMAT if the backup is damaged. */
int master_dir_restore(const char *path, struct uuid cluster, const char *backup,
                       const struct master_exclusion *exclusion, struct buf *why, uint64_t *ret_index);

/* Locks the directory and reads its identity. Close with master_dir_close(). Errors: -CV_NOT_FORMATTED; -CV_LOCKED;
 * -CV_BAD_CHECKSUM or -CV_BAD_FORMAT if ident is damaged; -CV_FORMAT_TOO_NEW; -CV_LOG_DIVERGED if its state was
 * condemned. */
int master_dir_open(const char *path, struct master_dir *ret);
void master_dir_close(struct master_dir *d);

/* Durably marks the named state as diverged from the cluster's, with the reason, so that no start uses it again. */
int master_dir_condemn(const char *path, const char *state, const char *why);

/* Binds the state to this journal at the first call, and checks the binding later. A recreated journal has another id,
 * and its log need not continue this state. A state with `applied` 0 accepts any journal. Errors: -CV_WRONG_INCARNATION
 * if the state is another journal's; -CV_BAD_FORMAT; errno. */
int master_dir_bind(const char *path, uint64_t journal, uint64_t applied);

/* Reads the directory's cluster id, without the lock. Errors: as master_dir_open(). */
int master_dir_cluster(const char *path, struct uuid *ret);

/* Deletes the state, and formats path for a new master of the same cluster. An interrupted call can be repeated.
 * Errors: -CV_NOT_FORMATTED; -CV_LOCKED; those of master_dir_open(). */
int master_dir_rejoin(const char *path);

/* Durably selects the database in the subdirectory `name` for the next open. Errors: -EINVAL if it is not a plain name;
 * -ENOENT. */
int master_dir_switch(const char *path, const char *name);
