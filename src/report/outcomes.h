/* SPDX-License-Identifier: Apache-2.0 */
/* Counts a program's requests to one worker or store since its last report: how many, how slow, and how many failed.
 * The leader rates workers and stores by them (master/workers/master_service.h). The caller does the locking. */
#pragma once

#include "report/rows.h"

/* A zeroed struct means no requests. */
struct outcomes {
    uint64_t count, spent_ns; /* the number and the total duration of all requests */
    uint64_t failed, slow;    /* subsets of `count` */
    int error;                /* the negative error of the last failed request */
};

/* Counts one request. `error` is negative if the request failed. */
static inline void outcomes_add(struct outcomes *o, int error, bool slow, uint64_t ns)
{
    o->count++;
    o->spent_ns += ns;
    o->failed += error < 0;
    o->slow += error >= 0 && slow;
    o->error = error < 0 ? error : o->error;
}

/* Adds a row about the worker or attachment with this id, unless nothing was counted. Then resets the counts. */
void outcomes_pack(struct outcomes *o, enum row_kind kind, uint64_t id, struct rows *w);
/* Decodes a row. The figures are clamped to be consistent, whatever the row contains. */
struct outcomes outcomes_of(struct row row);
