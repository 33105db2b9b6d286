/* SPDX-License-Identifier: Apache-2.0 */
/* For commands that stop or unmount: what has not reached its bucket yet. */
#pragma once

#include "cli/cli.h"

/* Say on stderr what the attachments at, below or above path (":/a") have not saved, or that no leader tells. advice: how to wait for it.
 * It takes two seconds at most, and nothing fails by it. */
void cli_say_unsaved(struct cli *cli, const char *path, const char *advice);
