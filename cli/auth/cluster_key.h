/* SPDX-License-Identifier: Apache-2.0 */
/* The file with the cluster key on this host. All report what fails, and return a status. */
#pragma once

#include <limits.h>

#include "base/text.h"
#include "cli/cli.h"
#include "wire/access.h"

int cluster_key_path(struct cli *cli, char ret[PATH_MAX]);

/* Write a new key. adds: before those that the file has. mode: what the file is to say, or ACCESS_UNSET. */
int cluster_key_make(struct cli *cli, const char *path, enum access_mode mode, bool adds);

/* Let the file say "closed", or no longer, if it is of the cluster that has this issuer. */
int cluster_key_note_mode(struct cli *cli, struct text issuer, enum access_mode mode);

/* Let the installed services read a file that root has copied here. */
int cluster_key_share(struct cli *cli, const char *path);
