/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the requests of this process to stores, by URI. Every ufs counts here, on whichever loop it runs. Any thread. */
#pragma once

#include "wire/message.h"
#include "attachment/store_usage.h"

struct ufs_metered {
    enum ufs_verb verb;
    enum store_outcome outcome;
    uint64_t downloaded, uploaded;
    uint64_t began_ns; /* when the request began, by clock_ns() */
    const char *key;   /* the key below the URI, or a listing's prefix. May be NULL */
};

/* Counts a request that has ended. Stores beyond the bound ufs_meters are not counted. */
void ufs_meter_count(const char *uri, const struct ufs_metered *request);

/* Passes the counts to `each`, and resets them. */
void ufs_meter_drain(void (*each)(void *arg, struct text uri, const union store_usage *usage), void *arg);

/* Requests are also counted by directory, to attribute their cost to teams. Near the bound ufs_meter_bytes, a new
 * directory counts for one of its ancestors. The leader adds the counts that workers report. */
void ufs_meter_add_directory(const struct rec_directory_usage *usage);
void ufs_meter_drain_directories(void (*each)(void *arg, const struct rec_directory_usage *usage), void *arg);
