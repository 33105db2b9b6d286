/* SPDX-License-Identifier: Apache-2.0 */
/* Manages the file with the cluster key on this host. All functions report their failures, and return an exit
 * status. */
#pragma once

#include <limits.h>

#include "base/text.h"
#include "cli/cli.h"
#include "wire/access.h"

int cluster_key_path(struct cli *cli, char ret[PATH_MAX]);

/* Writes a new cluster key to the key file. With `adds`, the file keeps its existing keys, after the new one. `mode` is
 * the access mode to note in the file, or ACCESS_UNSET. */
int cluster_key_make(struct cli *cli, const char *path, enum access_mode mode, bool adds);

/* Records the access mode in the key file by adding or removing the line "closed". It does so only if the file's first
 * key is the cluster key with this issuer id. */
int cluster_key_note_mode(struct cli *cli, struct text issuer, enum access_mode mode);

/* Lets the installed services read a key file that root has copied to this host. */
int cluster_key_share(struct cli *cli, const char *path);
