/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the journal's table of options from journal_options.def, and validates their values. */
#include "journal/driver/journal_options.h"

#include <stdio.h>

#include "base/error.h"
#include "conf/common_options.h"

#define OPTIONS_DEF    "journal/driver/journal_options.def"
#define OPTIONS_STRUCT struct journal_options
static const struct option_def rows[] = {
#include "conf/option_rows.h"
};

static int check(const void *options, char *why, size_t why_size)
{
    const struct journal_options *o = options;
    if (o->heartbeat_ms < o->tick_ms) {
        snprintf(why, why_size, "heartbeat_ms must not be shorter than tick_ms");
        return -CV_CONFIG_BAD;
    }
    /* Several heartbeats must fit into the election timeout, or one lost message would cause an election. */
    if (o->election_ms < 4 * o->heartbeat_ms) {
        snprintf(why, why_size, "election_ms must be at least 4 times heartbeat_ms");
        return -CV_CONFIG_BAD;
    }
    return ports_check(o->listen, o->port, o->http_listen, o->http_port, why, why_size);
}

const struct option_section journal_section = {
    OPTION_SECTION("journal", "cv-journal: one Raft voter", struct journal_options, rows),
    .check = check,
};
