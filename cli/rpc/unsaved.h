/* SPDX-License-Identifier: Apache-2.0 */
/* Warns of changes that have not reached their bucket, for commands that stop or unmount. */
#pragma once

#include "cli/cli.h"

/* Prints to stderr the unsaved changes of the attachments at, below or above path (":/a"), or that no leader responds.
 * advice explains how to wait for them. It takes two seconds at most, and never fails the command. */
void cli_say_unsaved(struct cli *cli, const char *path, const char *advice);
