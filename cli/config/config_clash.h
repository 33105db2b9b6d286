/* SPDX-License-Identifier: Apache-2.0 */
/* What two daemons of one host cannot both have: a data directory, a port. Each of them alone would take it. */
#pragma once

#include "cli/cli.h"

/* Append a line for each clash. together: of journal and master, which run on the same hosts; else of the worker with one of them,
 * which matters only where it runs beside it. Errors: -ENOMEM, -ENAMETOOLONG. */
int config_clashes(const struct config *c, bool together, struct buf *lines);

/* All that is wrong with the file at path (NULL: none) and --set, a line each: what cv config check reports. notes gets what daemons of
 * one host cannot both have, where that is fine on different hosts. Errors: as config_clashes(). */
int config_problems(struct cli *cli, const char *path, struct buf *problems, struct buf *notes);
