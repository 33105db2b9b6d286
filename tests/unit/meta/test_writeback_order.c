/* SPDX-License-Identifier: Apache-2.0 */
/* Which files wait for an upload that begins before its close. test_ledger_order.c has the other waits. */
#include "base/bound.h"
#include "tests/unit/meta/writeback_acts.h"

static void small_files_beside_an_early_upload(struct world *w)
{
    struct thing *large = user_open(w, "large");
    user_write(w, large, 0);
    user_write(w, large, 1);
    pass_time(w, 200);
    worker_take(w, 1);
    EXPECT(w, w->tasks->flags & WRITEBACK_EARLY, "no early upload");
    user_save(w, "a", 1);
    ck_ok(user_rename(w, "a", "b", false));
    work_for(w, 3500);
    EXPECT(w, find(w->bucket, "b") && !find(w->bucket, "large"), "an open file holds another back, or has arrived");
    const uint64_t begun_ns = row_of(w, large->inode).begun_ns;
    user_close(w, large);
    user_save(w, "c", 1);
    pass_time(w, 1500);
    worker_take(w, TASKS);
    EXPECT(w, ANSWER(w, writeback_take).tasks.count == 1, "the small file does not wait");
    EXPECT(w, row_of(w, large->inode).begun_ns == begun_ns && !(w->tasks->flags & WRITEBACK_CHECK),
           "the parts are lost");
    settle(w);
    check_equal(w);
}

TEST(an_early_upload_holds_other_files_back_only_after_its_close)
{
    bounds_lower("writeback_early_bytes=4194304");
    ck_assert_str_eq(play(small_files_beside_an_early_upload, 1, ATTACHMENT_FS), "");
}
