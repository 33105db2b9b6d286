/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the command lines of a local cluster's mounts, so that cv local up can mount them again. Such a "launch" holds
 * everything needed to start one cv-fuse: the values of the environment variables that choose its key and masters, and
 * then its arguments. Each string ends with a zero. The last argument is the mount point. Two mounts are equal if their
 * launches are. The cluster keeps them in DIR/mounts, one file for each mount point, until cv umount. */
#pragma once

#include <sys/types.h>

#include "base/text.h"

#define LAUNCH_ARGUMENTS_MAX 128

/* Builds a launch (a stored command line) from argv and this process's environment. argv ends with NULL. Errors:
 * -ENOMEM. */
int launch_make(const char *const *argv, struct buf *ret);
/* Fills argv, which borrows from the launch. Returns the mount point, or NULL if the launch is invalid. */
const char *launch_arguments(const struct buf *launch, const char *argv[LAUNCH_ARGUMENTS_MAX]);
/* Sets the environment variables that a valid launch stores, in this process. Errors: -ENOMEM. */
int launch_set_variables(const struct buf *launch);
/* Returns whether process `pid` was started with the launch's arguments and environment variables. The launch's
 * variables must equal those of this process. */
bool launch_has_started(const struct buf *launch, pid_t pid);

/* Stores the launch of a mount point in the directory of the local cluster. Errors: errno. */
int launch_remember(const char *dir, const char *point, const struct buf *launch);
void launch_forget(const char *dir, const char *point);
/* Calls each() for every stored launch, outer mount points first. Errors: errno. */
int launch_each(const char *dir, void (*each)(const struct buf *launch, void *arg), void *arg);
