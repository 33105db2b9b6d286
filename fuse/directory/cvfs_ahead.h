/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetches lookups. `ls -l`, `du`, `find` and `rsync` list a directory and then look up each name, in the order of
 * the names. After a few such lookups of one thread the next names come as a page, with attributes, and the lookups
 * that follow need no master. A page that was hardly used is followed by as many single lookups as it had names.
 *
 *      cvfs_ahead_lookup()   ALONE: look the name up;  PAGE: list ret->names names from cvfs_ahead_from() on, then cvfs_ahead_take()
 *                            HIT: *ret is the response, if it is still valid
 */
#pragma once

#include <pthread.h>

#include "fuse/directory/cvfs_page.h"

#define CVFS_AHEAD_SLOTS 64u
#define CVFS_NAME_MAX    255u

struct cvfs_ahead {
    struct cvfs_ahead_slot {
        pthread_mutex_t lock;
        uint64_t directory;
        uint32_t thread;
        /* How many lookups have come in sorted order since the last prefetched page. It starts negative if that page
         * was hardly used, so that the next prefetch needs more lookups. */
        int32_t row;
        uint32_t used;  /* names of the page that were looked up */
        uint32_t names; /* the size of the next page */
        uint32_t last_n;
        char last[CVFS_NAME_MAX];
        struct cvfs_page page;
    } slots[CVFS_AHEAD_SLOTS];
};

enum cvfs_ahead_how { CVFS_AHEAD_ALONE, CVFS_AHEAD_PAGE, CVFS_AHEAD_HIT };

struct cvfs_ahead_response {
    uint32_t names;
    struct curvine_attr attr;
    uint64_t requested_ns;
    uint32_t lease_ms;
};

void cvfs_ahead_init(struct cvfs_ahead *a);
void cvfs_ahead_fini(struct cvfs_ahead *a);

/* Decides how to serve a lookup. name: at most CVFS_NAME_MAX bytes. changed_ns: pages requested before it are invalid.
 * Any thread, like the next function. */
enum cvfs_ahead_how cvfs_ahead_lookup(struct cvfs_ahead *a, uint64_t directory, uint32_t thread, struct text name,
                                      uint64_t changed_ns, struct cvfs_ahead_response *ret);
void cvfs_ahead_take(struct cvfs_ahead *a, uint64_t directory, uint32_t thread, const struct curvine_request *q,
                     uint64_t requested_ns);

/* Makes a text that sorts right before `name`, so that a listing after it begins with `name`. Returns its length.
 * out: CVFS_NAME_MAX bytes. */
uint32_t cvfs_ahead_from(struct text name, char *out);
