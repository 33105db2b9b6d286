/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the table of cv-master's options from master_options.def, and validates their values. */
#include "master/core/master_options.h"

#include "conf/common_options.h"

#define OPTIONS_DEF    "master/core/master_options.def"
#define OPTIONS_STRUCT struct master_options
static const struct option_def rows[] = {
#include "conf/option_rows.h"
};

static int check(const void *options, char *why, size_t why_size)
{
    const struct master_options *o = options;
    return ports_check(o->listen, o->port, o->http_listen, o->http_port, why, why_size);
}

const struct option_section master_section = {
    OPTION_SECTION("master", "cv-master: the namespace", struct master_options, rows),
    .check = check,
};
