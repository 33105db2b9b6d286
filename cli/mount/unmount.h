/* SPDX-License-Identifier: Apache-2.0 */
/* Unmounts on this host, for cv umount and cv local down. */
#pragma once

#include "cli/cli.h"
#include "cli/host/mounts.h"

enum unmount_how {
    UNMOUNT_NORMAL, /* fails while the mount is in use; returns when all written data is in the cluster */
    UNMOUNT_LAZY,   /* hides the mount now, and unmounts it after its last use */
    UNMOUNT_FORCE,  /* for a hung mount: fails pending requests, and stops cv-fuse */
};

/* Unmounts a mount of this host. point and m come from mounts_find(). Reports failures, with the processes that use
 * the mount. Returns a status. */
int unmount_here(struct cli *cli, const char *point, const struct host_mount *m, enum unmount_how how);

/* As unmount_here(), for a mount that is gone here while its cv-fuse, pid, serves another mount namespace. It fails
 * while that namespace exists, unless forced. After a forced unmount, the processes there get errors. */
int unmount_elsewhere(struct cli *cli, const char *point, pid_t pid, enum unmount_how how);
