/* SPDX-License-Identifier: Apache-2.0 */
/* The table of the configuration section "gateway" (gateway_options.h). */
#include "gateway/gateway_options.h"

#include <stdio.h>

#include "base/error.h"

#define OPTIONS_DEF    "gateway/gateway_options.def"
#define OPTIONS_STRUCT struct gateway_options
static const struct option_def rows[] = {
#include "conf/option_rows.h"
};

static const char *fault_of(const struct gateway_options *o)
{
    if (strncmp(o->listen, "unix:", strlen("unix:")) == 0)
        return "listen: expected HOST:PORT";
    if (o->root[0] != '/')
        return "root: expected a path of the namespace, such as /data";
    if (o->umask[strspn(o->umask, "01234567")] || strtoul(o->umask, NULL, 8) > 077)
        return "umask: expected an octal number up to 077";
    return o->tls_key[0] && !o->tls_cert[0] ? "tls_key needs tls_cert" : NULL;
}

static int check(const void *options, char *why, size_t why_size)
{
    const char *fault = fault_of(options);
    if (fault)
        snprintf(why, why_size, "%s", fault);
    return fault ? -CV_CONFIG_BAD : 0;
}

const struct option_section gateway_section = {
    OPTION_SECTION("gateway", "cv-gateway: S3 and WebHDFS", struct gateway_options, rows),
    .check = check,
};
