/* SPDX-License-Identifier: Apache-2.0 */
/* What cv top, cv stats and cv profile share: they repeat at an interval, and fit their lines to the terminal. */
#pragma once

#include "cli/cli.h"

#define DASH_INTERVAL_MIN_MS 200
#define DASH_INTERVAL_MAX_MS 10000

/* "500ms", "2s"; a bare number is seconds, as for top and vmstat. Errors: -EINVAL. */
int dash_parse_time(const char *text, uint64_t *ret_ms);

/* Take --interval, --count and --once, if they were typed. Returns a status. */
int dash_read_pace(struct cli *cli, uint32_t max_ms, uint32_t *interval_ms, uint64_t *count);

/* From now on --timeout bounds each wait for a response, and no longer the whole command. */
void dash_run_on(void);

/* Of the terminal on stdout; without one, or with -o wide, enough for everything. */
int dash_print_width(const struct cli *cli);
bool dash_needs_ascii(void);
