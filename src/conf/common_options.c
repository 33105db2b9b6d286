/* SPDX-License-Identifier: Apache-2.0 */
/* The option tables of the sections "cluster" and "log" (common_options.h). */
#include "conf/common_options.h"

#include <stdio.h>

#include "base/syntax/address.h"
#include "base/error.h"

#define OPTIONS_DEF    "conf/cluster_options.def"
#define OPTIONS_STRUCT struct cluster_options
static const struct option_def cluster_rows[] = {
#include "conf/option_rows.h"
};

static int check_cluster(const void *options, char *why, size_t why_size)
{
    const struct cluster_options *o = options;
    if (!o->http_tls || *o->tls_cert)
        return 0;
    snprintf(why, why_size, "http_tls: set tls_cert, too: a collector could not check a certificate of our own");
    return -CV_CONFIG_BAD;
}

const struct option_section cluster_section = {
    OPTION_SECTION("cluster", "what every program needs to find and trust the others", struct cluster_options,
                   cluster_rows),
    .check = check_cluster,
};

#define OPTIONS_DEF    "conf/log_options.def"
#define OPTIONS_STRUCT struct log_options
static const struct option_def log_rows[] = {
#include "conf/option_rows.h"
};

const struct option_section log_section = {
    OPTION_SECTION("log", "the log of every program, on its standard error", struct log_options, log_rows),
};

int ports_check(const char *listen, uint32_t port, const char *http_listen, uint32_t http_port, char *why, size_t size)
{
    if (!port || port != http_port ||
        (strcmp(listen, http_listen) != 0 && !address_is_wildcard(listen) && !address_is_wildcard(http_listen)))
        return 0;
    snprintf(why, size, "http_port: %u is the other port, too", port);
    return -CV_CONFIG_BAD;
}
