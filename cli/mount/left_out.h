/* SPDX-License-Identifier: Apache-2.0 */
/* Names that stores have and the namespace cannot show: commands that list or load say so. */
#pragma once

#include "cli/cli.h"
#include "wire/message.h"

/* How many names one attachment leaves out at or below a path of the namespace ("/": everywhere). */
uint64_t left_out_count(const struct rec_attachment *m, const char *path);

/* For each attachment that leaves out something there, say how much and name an example. */
void left_out_say(struct cli *cli, const struct wire_list *attachments, const char *path);
