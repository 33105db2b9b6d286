/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the names in a store that the namespace cannot represent, for the commands that list or load. */
#pragma once

#include "cli/cli.h"
#include "wire/message.h"

/* Counts the names that an attachment omits at or below a path of the namespace ("/" for all). */
uint64_t left_out_count(const struct rec_attachment *m, const char *path);

/* For each attachment that omits names below path, prints their count and an example. */
void left_out_say(struct cli *cli, const struct wire_list *attachments, const char *path);
