/* SPDX-License-Identifier: Apache-2.0 */
/* Defines the section "client" of the configuration, and applies its options to the library. */
#include "client/client_options.h"

#include "conf/config.h"

#define OPTIONS_DEF    "client/client_options.def"
#define OPTIONS_STRUCT struct client_options
static const struct option_def rows[] = {
#include "conf/option_rows.h"
};

const struct option_section client_section = {
    OPTION_SECTION("client", "libcurvine, in every program that uses the cluster", struct client_options, rows),
};

uint64_t client_tune(const struct config *config)
{
    const struct client_options *o = config_options(config, client);
    client_tuning.data_threads = o->data_threads;
    client_tuning.catalog_bytes = o->catalog_bytes;
    client_tuning.default_memory_bytes = config_is_set(config, &client_section, "memory_bytes") ? 0 : o->memory_bytes;
    return o->memory_bytes;
}
