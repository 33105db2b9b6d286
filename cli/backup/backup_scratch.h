/* SPDX-License-Identifier: Apache-2.0 */
/* Creates a private temporary directory below $TMPDIR or /var/tmp, for downloading a backup or for a test restore (cv
 * restore --drill). The directory is locked while its process lives. */
#pragma once

#include <limits.h>
#include <stdint.h>

/* Start with a zeroed struct. */
struct backup_scratch {
    char path[PATH_MAX];
    int lock_fd;
};

/* Creates the directory, after deleting those that this user's killed processes have left. A second call does nothing.
 * Errors: errno. */
int backup_scratch_init(struct backup_scratch *s);
void backup_scratch_fini(struct backup_scratch *s);

const char *backup_scratch_parent(void);
