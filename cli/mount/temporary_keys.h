/* SPDX-License-Identifier: Apache-2.0 */
/* Handles credentials with a session token when a store is attached. They expire within hours, but an attachment stays
 * for months. So cv replaces them by their AWS profile, or warns. */
#pragma once

#include "cli/cli.h"
#include "cli/mount/attachment_params.h"

/* If the keys come from a profile that all daemons read from the same files, replaces them with credentials=profile. */
void temporary_keys_follow(struct cli *cli, struct attachment_params *p);

/* Warns if the new parameters of the attachment at path include temporary keys. */
void temporary_keys_warn(struct cli *cli, const struct attachment_params *p, struct text path);
