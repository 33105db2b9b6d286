/* SPDX-License-Identifier: Apache-2.0 */
/* The options and terminal checks that cv top, cv stats and cv profile share. All three repeat at an interval, and fit
 * their lines to the terminal. */
#pragma once

#include "cli/cli.h"

#define TOP_INTERVAL_MIN_MS 200
#define TOP_INTERVAL_MAX_MS 10000

/* Parses "500ms", "2s" or "0.5s". Errors: -EINVAL. */
int top_parse_time(const char *text, uint64_t *ret_ms);

/* Reads --interval, --count and --once, if they were given. Returns a status. */
int top_read_pace(struct cli *cli, uint32_t max_ms, uint32_t *interval_ms, uint64_t *count);

/* From now on --timeout bounds each wait for a response, and no longer the whole command. */
void top_run_on(void);

/* Returns the width of the terminal on stdout. Without one, or with -o wide, the width is unlimited. */
int top_print_width(const struct cli *cli);
bool top_needs_ascii(void);
