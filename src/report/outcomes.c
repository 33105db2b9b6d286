/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the outcomes of requests to and from the rows of a report (outcomes.h). */
#include "report/outcomes.h"

#include "base/cleanup.h"

void outcomes_pack(struct outcomes *o, enum row_kind kind, uint64_t id, struct rows *w)
{
    if (!o->count)
        return;
    rows_add(w, kind);
    rows_number(w, F_id, id);
    rows_number(w, F_ops, o->count);
    rows_number(w, F_spent, o->spent_ns);
    if (o->slow)
        rows_number(w, F_slow, o->slow);
    if (o->failed) {
        rows_number(w, F_errors, o->failed);
        rows_number(w, F_code, (uint64_t)-o->error);
    }
    *o = (struct outcomes){};
}

struct outcomes outcomes_of(struct row row)
{
    struct outcomes o = {.count = min(row_number(row, F_ops), (uint64_t)UINT32_MAX),
                         .spent_ns = row_number(row, F_spent),
                         .error = -(int)(row_number(row, F_code) & UINT16_MAX)};
    o.failed = min(row_number(row, F_errors), o.count);
    o.slow = min(row_number(row, F_slow), o.count - o.failed);
    return o;
}
