/* SPDX-License-Identifier: Apache-2.0 */
/* Tests whether a Curvine mount of this host responds, and describes its state, for the commands that list mounts. */
#pragma once

#include "cli/cli.h"

/* Returns whether a mount's configuration file ("" for the default) is the same as the command's. */
bool mount_shares_config(struct cli *cli, const char *config);

/* Returns how long a mount may take to respond: two seconds, or a shorter --timeout. */
uint32_t mount_patience_ms(const struct cli *cli);

/* Tests the mount, from any thread, and returns what is wrong with it. Returns NULL if the mount works, or if this user
 * has no access. */
const char *mount_trouble(const char *point, uint32_t wait_ms);
/* As mount_trouble(), when no cv-fuse is visible. The daemon may run outside this container. */
const char *mount_trouble_without_daemon(const char *point, uint32_t wait_ms);
