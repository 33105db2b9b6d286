/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the options of libcurvine, which every program that uses the cluster reads from the section "client" of
 * curvine.yaml. client/client_options.def has the rows.
 *
 * A memory_bytes that nobody has set grows to 64 MiB for each running data thread. It stops growing at 32 MiB for each
 * core, 1/32 of the host's memory, or 4 GiB, whichever is least. It never falls below its default.
 */
#pragma once

#include "conf/options.h"

#define OPTIONS_DEF "client/client_options.def"
struct client_options {
#include "conf/option_fields.h"
};
extern const struct option_section client_section;

/* The settings of the configuration that struct curvine_options lacks. They hold for all handles of the process. */
struct client_tuning {
    uint32_t data_threads;
    uint64_t catalog_bytes;
    uint64_t default_memory_bytes; /* the default of memory_bytes; a handle that has this value may grow its memory */
};
extern struct client_tuning client_tuning;

struct config;
/* Sets client_tuning. Call before the first handle is opened. Returns curvine_options.memory_bytes. */
uint64_t client_tune(const struct config *config);
