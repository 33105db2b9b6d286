/* SPDX-License-Identifier: Apache-2.0 */
/* What cv says about a mount of this host that has a cv-fuse. */
#pragma once

#include "cli/cli.h"

/* Does a mount with this configuration file ("": the default one) use the same one as the command? */
bool mount_shares_config(struct cli *cli, const char *config);

/* Asks the mount, for two seconds at most. NULL: it works, or this user may not ask. */
const char *mount_trouble(const char *point);
/* The same if no cv-fuse is to be seen. It may run outside of this container. */
const char *mount_trouble_unseen(const char *point);
