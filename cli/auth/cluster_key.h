/* SPDX-License-Identifier: Apache-2.0 */
/* Manages the file with the cluster key on this host. All functions report their failures, and return an exit
 * status. */
#pragma once

#include <limits.h>

#include "base/text.h"
#include "cli/cli.h"
#include "wire/access.h"

int cluster_key_path(struct cli *cli, char ret[PATH_MAX]);

/* Writes a new key. With `adds`, it goes before the file's existing keys. mode is the access mode for the file, or
 * ACCESS_UNSET. */
int cluster_key_make(struct cli *cli, const char *path, enum access_mode mode, bool adds);

/* Adds or removes the file's line "closed", if the file belongs to the cluster with this issuer. */
int cluster_key_note_mode(struct cli *cli, struct text issuer, enum access_mode mode);

/* Lets the installed services read a file that root has copied here. */
int cluster_key_share(struct cli *cli, const char *path);
