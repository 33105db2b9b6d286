/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out whether a FUSE mount still has a server. The question may block when the server hangs, so a child process
 * asks.
 */
#pragma once

#include <stdint.h>

/* Ask the file system at point for its figures, as df does. May be called while other threads run.
 * Errors: -ENOTCONN its server has died; -ETIMEDOUT no response within wait_ms; errno: of statfs(2) and fork(2). */
int mount_probe(const char *point, uint32_t wait_ms);
/* Ask for the attributes of its top directory. Errors: the same; -ESTALE or -ENOENT that directory is gone. */
int mount_probe_root(const char *point, uint32_t wait_ms);
