/* SPDX-License-Identifier: Apache-2.0 */
/* curvine_extents() at a worker whose cache is busy. */
#include "base/log.h"
#include "tests/unit/client/client_data.h"

#define FILLS (MSG_block_fill & 0x3f)

static struct rig_worker *const worker = &rig.workers[0];
static struct curvine *cv;

/* Returns a file of one block, of which the worker evicts a part after so many fills. */
static struct curvine_file *begin(int evictions)
{
    log_set_level(LOG_LEVEL_ERROR);
    rig_start(&rig, 1, 1, true);
    rig.read_only = true;
    with_base(RIG_BLOCK);
    worker->evictions = evictions;
    cv = rig_client(&rig);
    return rig_open_file(cv, 0, O_RDONLY);
}

TEST(a_block_that_is_evicted_before_its_open_is_fetched_again)
{
    static uint8_t want[RIG_BLOCK], got[RIG_BLOCK];
    const struct curvine_extent *extents;
    struct curvine_file *f = begin(3);
    ck_assert_int_eq(curvine_extents(f, &extents), 1);
    ck_assert_int_eq(worker->count[FILLS], 4);
    ck_assert_int_eq(pread(extents[0].fd, got, sizeof(got), (off_t)extents[0].fd_offset), RIG_BLOCK);
    rig_base_fill(want, RIG_FIRST_INODE, 0, sizeof(want));
    ck_assert_uint_eq(first_difference(got, want, sizeof(want)), sizeof(want));
    end_file(cv, f);
}

TEST(a_block_that_never_stays_has_no_space)
{
    const struct curvine_extent *extents;
    struct curvine_file *f = begin(INT32_MAX);
    ck_assert_int_eq(curvine_extents(f, &extents), -CV_NO_SPACE);
    ck_assert_int_le(worker->count[FILLS], 8);
    end_file(cv, f);
}
