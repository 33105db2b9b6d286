/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How a program's requests to one worker or store have ended, since its last report. The leader judges workers and stores by these
 * (master/workers/master_service.h). Whoever counts does the locking.
 */
#pragma once

#include "report/rows.h"

/* All zero is none. */
struct outcomes {
    uint64_t count, spent_ns; /* of all */
    uint64_t failed, slow;    /* some of them */
    int error;                /* of the last that failed; negative */
};

/* error: negative if it failed. */
static inline void outcomes_add(struct outcomes *o, int error, bool slow, uint64_t ns)
{
    o->count++;
    o->spent_ns += ns;
    o->failed += error < 0;
    o->slow += error >= 0 && slow;
    o->error = error < 0 ? error : o->error;
}

/* Add a row about the worker or attachment with this id, unless nothing was counted. Then counting begins again. */
void outcomes_pack(struct outcomes *o, enum row_kind kind, uint64_t id, struct rows *w);
/* The figures fit together, whatever the row says. */
struct outcomes outcomes_of(struct row row);
