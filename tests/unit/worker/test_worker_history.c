/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include "base/bound.h"
#include "worker/core/worker_history.h"

TEST(worker_history_forgets_at_its_bound_and_never_reports_another_block)
{
    struct worker_history *h;
    const struct block_key first = {.inode = 7, .version = 1}, second = {.inode = 7, .version = 2};
    bounds_lower("worker_history=1");
    ck_assert_int_eq(worker_history_new(&h), 0);
    worker_history_note(h, &first, FETCH_LOAD, "a", 0);
    ck_assert_int_eq(worker_history_find(h, &first).cause, FETCH_LOAD);
    ck_assert_int_eq(worker_history_find(h, &second).cause, 0);
    worker_history_note(h, &second, FETCH_READ, "b", 0);
    ck_assert_int_eq(worker_history_find(h, &first).cause, 0);
    worker_history_free(h);
}
