/* SPDX-License-Identifier: Apache-2.0 */
/* What cv says about a mount of this host that has a cv-fuse. */
#pragma once

#include "cli/cli.h"

/* Does a mount with this configuration file ("": the default one) use the same one as the command? */
bool mount_shares_config(struct cli *cli, const char *config);

/* How long a mount may take to respond: two seconds, or a shorter --timeout. */
uint32_t mount_patience_ms(const struct cli *cli);

/* Asks the mount. Any thread. NULL: it works, or this user may not ask. */
const char *mount_trouble(const char *point, uint32_t wait_ms);
/* The same if no cv-fuse is to be seen. It may run outside of this container. */
const char *mount_trouble_without_daemon(const char *point, uint32_t wait_ms);
