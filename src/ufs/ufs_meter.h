/* SPDX-License-Identifier: Apache-2.0 */
/* What this process has asked of stores, by URI. Every ufs counts here, on whichever loop it runs. Any thread. */
#pragma once

#include "wire/message.h"
#include "attachment/store_usage.h"

struct ufs_metered {
    enum ufs_verb verb;
    enum store_outcome outcome;
    uint64_t downloaded, uploaded;
    uint64_t began_ns; /* by clock_ns() */
    const char *key;   /* below the URI; of a listing the prefix. May be NULL */
};

/* A request has ended. Beyond the bound ufs_meters it is not counted. */
void ufs_meter_count(const char *uri, const struct ufs_metered *request);

/* Hand over and forget what was counted. */
void ufs_meter_drain(void (*each)(void *arg, struct text uri, const union store_usage *usage), void *arg);

/* Requests are also counted by directory, for the teams. As the bound ufs_meter_bytes comes near, a new directory counts for one above
 * it. The leader adds what workers report. */
void ufs_meter_add_directory(const struct rec_directory_usage *usage);
void ufs_meter_drain_directories(void (*each)(void *arg, const struct rec_directory_usage *usage), void *arg);
