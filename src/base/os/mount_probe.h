/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether a FUSE mount still has a server. The query may block when the server hangs, so a child process
 * makes it. */
#pragma once

#include <stdint.h>

/* Calls statfs(2) on `point`, as df does. May be called while other threads run. Errors: -ENOTCONN the server has died;
 * -ETIMEDOUT no response within wait_ms; errno of statfs(2) and fork(2). */
int mount_probe(const char *point, uint32_t wait_ms);
/* Requests the attributes of the mount's root directory. Errors: those of mount_probe(); -ESTALE or -ENOENT that
 * directory is gone. */
int mount_probe_root(const char *point, uint32_t wait_ms);
