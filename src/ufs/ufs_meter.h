/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the requests of this process to stores, by URI. Every ufs counts here, on whichever loop it runs. Any
 * thread. */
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

/* Counts a request that has ended. Once bound(ufs_meters) stores have counts, further stores are not counted. */
void ufs_meter_count(const char *uri, const struct ufs_metered *request);

/* Passes the counts to `each`, and resets them. */
void ufs_meter_drain(void (*each)(void *arg, struct text uri, const union store_usage *usage), void *arg);

/* Adds to the request count of a directory, which attributes the cost to teams. As the counts approach
 * bound(ufs_meter_bytes) of memory, a new directory is counted under one of its ancestors. The leader also calls this
 * with the counts that workers report. */
void ufs_meter_add_directory(const struct rec_directory_usage *usage);
void ufs_meter_drain_directories(void (*each)(void *arg, const struct rec_directory_usage *usage), void *arg);
