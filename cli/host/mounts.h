/* SPDX-License-Identifier: Apache-2.0 */
/* Lists and unmounts the Curvine mounts of this host, and finds the processes that serve or use them. The facts come
 * from /proc/self/mountinfo and the command lines of running cv-fuse programs; nothing is stored. Nothing here touches
 * a mounted file system, since one that hangs must not block the command that removes it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/os/mount_table.h"
#include "base/text.h"

/* Finds the uppermost mount at exactly this path (absolute, without a final '/'). Errors: -ENOENT if it is not a mount
 * point. */
int mounts_find(const char *point, struct host_mount *ret);

/* Returns the pid of the cv-fuse that serves a mount point, or 0. path gets its namespace path (":/data") and config
 * its configuration file, or "" if unknown. Both may be NULL. */
pid_t mounts_server(const char *point, char *path, char *config, size_t size);

/* Unmounts. With `lazy`, the mount is hidden now, and ends when it is no longer used. Errors: -EBUSY; -EPERM; -EIO if
 * libfuse's helper failed, with its message in mounts_helper_said(); errno. */
int mounts_unmount(const char *point, bool lazy);
const char *mounts_helper_said(void);

/* Maps an error message of fusermount3 to -EBUSY or -EIO. Words within the message's path do not affect the result. */
int mounts_helper_error(const char *said);

/* Fails all waiting and future requests of a mount whose server hangs. Errors: -EPERM; errno. */
int mounts_abort(const struct host_mount *m);

/* Appends a line for each process that holds something below point: "    1234 bash (working directory)".
 * Returns their number. Only root sees the processes of other users. */
unsigned mounts_holders(const char *point, struct buf *ret);

/* Returns a visible process that has the mount in another mount namespace (a container, a service), which an unmount
 * here does not reach, or 0. If m->minor is 0, any Curvine mount at the same point matches. */
pid_t mounts_elsewhere(const struct host_mount *m);

/* Makes path absolute, without a final '/'. Symlinks are resolved, except at or below a Curvine mount, which may hang.
 * Errors: -ENOENT, errno. */
int mounts_absolute(const char *path, char *out, size_t size);
