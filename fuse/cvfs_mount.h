/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mounts and unmounts, through libfuse3: as root by mount(2), otherwise by fusermount3. The result is the descriptor of
 * /dev/fuse; the protocol on it is ours.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/cleanup.h"
#include "conf/options.h"

struct cvfs_mount; /* opaque */
struct cvfs_options;

struct cvfs_mount_options {
    const char *path;  /* the mounted directory in the namespace; for "/data", /proc/mounts shows curvine:/data */
    const char *point; /* the mount point, a local directory */
    bool allow_other;  /* other users than the one who mounts have access */
    bool read_only;
    bool nonempty;                     /* files that are in the mount point may be hidden */
    const struct option_list *options; /* the entries of fuse.mount_options */
};

/* If the mount point is /dev/fd/N, another program has mounted, and N is its descriptor of /dev/fuse. Returns N, or
 * -1. */
int cvfs_mount_given_fd(const char *point);
/* Checks that we can serve a descriptor that another program has mounted with these options, and logs why not. Errors:
 * -EBADF, -EINVAL. */
int cvfs_mount_check_given(int fd, const struct cvfs_options *options);

/* Returns whether the topmost mount at this absolute path is one of Curvine. It does not access that mount. */
bool cvfs_mount_is_at(const char *point);

/* Checks the mount point. A dead mount there is acceptable. Changes nothing; logs the reason of a refusal.
 * Errors: -ENOENT, -ENOTDIR; -EBUSY something of ours is mounted there; -ENOTEMPTY. */
int cvfs_mount_check(const struct cvfs_mount_options *options);

/* Unmounts a dead mount, checks once more, and mounts. Logs errors. From here on, any access to the mount point waits
 * for us. A dead mount stays until this call, since its errors are better than files written into the directory below
 * it. */
int cvfs_mount_new(const struct cvfs_mount_options *options, struct cvfs_mount **ret);
/* Instead of mounting: adopts the mount of another daemon. Takes the descriptors when it succeeds; abort_fd may be -1.
 * Errors: -ENOMEM. */
int cvfs_mount_adopt(const char *point, int fd, int abort_fd, struct cvfs_mount **ret);
int cvfs_mount_fd(const struct cvfs_mount *m);
/* The descriptor of /sys/fs/fuse/connections/N/abort; -1: no access. */
int cvfs_mount_abort_fd(const struct cvfs_mount *m);
dev_t cvfs_mount_device(const struct cvfs_mount *m);      /* the st_dev of its files; 0: not known */
const char *cvfs_mount_point(const struct cvfs_mount *m); /* returns an absolute path */

/* Sets how far the kernel reads ahead, instead of 128 KiB. Only root can, and only after the response to INIT. */
void cvfs_mount_read_ahead(const struct cvfs_mount *m, uint32_t bytes);

/* Make the kernel's file system read-only or writable, also for its bind mounts. A mount with the option ro stays
 * read-only. Any thread.
 * Errors: -EPERM only root can; -ENOSYS before Linux 5.2; -EXDEV the mount point leads elsewhere; -EBUSY a file is open
 * for writing. */
int cvfs_mount_set_read_only(const struct cvfs_mount *m, bool read_only);

/* Leaves the mount dead in its place, so that nobody writes into the directory below it. Any thread. */
void cvfs_mount_abandon(struct cvfs_mount *m);

/* Removes the mount from the namespace. Processes with open files in it keep it until the descriptor is closed.
 * Harmless when somebody else has unmounted it. */
void cvfs_mount_detach(struct cvfs_mount *m);

/* Closes the descriptor: nothing may use it any more. Detaches if that was not done. NULL is fine; returns NULL. */
struct cvfs_mount *cvfs_mount_free(struct cvfs_mount *m);
DEFINE_CLEANUP(struct cvfs_mount *, cvfs_mount_free)
