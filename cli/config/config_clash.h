/* SPDX-License-Identifier: Apache-2.0 */
/* Detects a data directory or a port that two daemons of one host would share. Neither daemon can detect that alone. */
#pragma once

#include "cli/cli.h"

/* Appends a line for each clash between two daemons' options, such as the same port. With `together`, it checks the
 * journal against the master, since those always share a host. Without it, it checks the worker against both, which
 * matters only if the worker runs on their host. Errors: -ENOMEM, -ENAMETOOLONG. */
int config_clashes(const struct config *c, bool together, struct buf *lines);

/* Lists the problems of the file at path (NULL: none) and of --set, a line each, for cv config check. notes gets the
 * clashes that are harmless on different hosts. Errors: as config_clashes(). */
int config_problems(struct cli *cli, const char *path, struct buf *problems, struct buf *notes);
