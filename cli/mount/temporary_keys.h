/* SPDX-License-Identifier: Apache-2.0 */
/* Handles temporary keys in an attachment. Keys with a session token expire within hours, and an attachment stays
 * for months. */
#pragma once

#include "cli/cli.h"
#include "cli/mount/attachment_params.h"

/* If the keys come from a profile that all daemons read from the same files, replaces them with credentials=profile. */
void temporary_keys_follow(struct cli *cli, struct attachment_params *p);

/* Warns if the new parameters of the attachment at path include temporary keys. */
void temporary_keys_warn(struct cli *cli, const struct attachment_params *p, struct text path);
