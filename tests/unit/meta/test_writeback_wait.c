/* SPDX-License-Identifier: Apache-2.0 */
/* A file changes while it is uploaded, and somebody waits for it: stories in the world of writeback_world.h. */
#include "tests/unit/meta/writeback_mutants.h"

#include "tests/unit/meta/writeback_world.h"

static bool is_saved(struct world *w, const struct thing *t, uint64_t hurried_ns)
{
    DO(w, writeback_wait, .inode = t->inode, .hurried_ns = hurried_ns);
    EXPECT(w, !ANSWER(w, writeback_wait).error, "it has failed");
    return ANSWER(w, writeback_wait).done;
}

static uint64_t hurry(struct world *w, const struct thing *t)
{
    DO(w, writeback_wait, .inode = t->inode, .flags = WRITEBACK_HURRY);
    uint64_t hurried_ns = ANSWER(w, writeback_wait).hurried_ns;
    pass_time(w, 1);
    return hurried_ns;
}

static void end_upload_after_a_write(struct world *w, struct thing *t)
{
    user_write(w, t, 1);
    EXPECT(w, w->tasks[0].phase == GIVEN, "no upload has begun");
    while (w->tasks[0].phase != FREE)
        task_advance(w, &w->tasks[0]);
    pass_time(w, 1);
}

STORY(a_close_does_not_wait_for_what_others_write_during_its_upload)
{
    struct thing *t = user_open(w, "log");
    user_write(w, t, 0);
    const uint64_t hurried_ns = hurry(w, t);
    worker_take(w, 1);
    EXPECT(w, !is_saved(w, t, hurried_ns), "it did not wait for the upload");
    end_upload_after_a_write(w, t);
    EXPECT(w, is_saved(w, t, hurried_ns), "it still waits");
    EXPECT(w, find(w->bucket, "log")->blocks[0] == t->blocks[0], "the bucket lacks its write");
}

STORY(a_close_is_not_content_with_an_upload_that_began_before_its_write)
{
    struct thing *t = user_open(w, "log");
    user_write(w, t, 0);
    hurry(w, t);
    worker_take(w, 1);
    user_write(w, t, 0);
    const uint64_t hurried_ns = hurry(w, t);
    end_upload_after_a_write(w, t);
    EXPECT(w, !is_saved(w, t, hurried_ns), "it took the older upload for its own");
    work(w);
    work(w);
    EXPECT(w, is_saved(w, t, hurried_ns), "it still waits");
    EXPECT(w, find(w->bucket, "log")->blocks[0] == t->blocks[0], "the bucket lacks its write");
}

STORY(an_older_client_gets_another_upload_if_the_file_changed_during_the_first)
{
    struct thing *t = user_open(w, "log");
    user_write(w, t, 0);
    hurry(w, t);
    worker_take(w, 1);
    end_upload_after_a_write(w, t);
    EXPECT(w, !is_saved(w, t, 0), "it cannot say what it waits for");
    work(w);
    work(w);
    EXPECT(w, is_saved(w, t, 0), "it waits for its own close");
    EXPECT(w, tally(w).uploaded == 2, "%llu uploads", (unsigned long long)tally(w).uploaded);
}

/* The object stays until the new file overwrites it, which is after the last close of that one. */
static void fsync_of_a_replaced_file(struct world *w)
{
    struct thing *t = user_open(w, "log");
    user_write(w, t, 0);
    hurry(w, t);
    work(w);
    work(w);
    const struct thing old = *t;
    user_remove(w, t);
    user_write(w, user_open(w, "log"), 0);
    const uint64_t hurried_ns = hurry(w, &old);
    work_for(w, 3000);
    EXPECT(w, is_saved(w, &old, hurried_ns), "it waits for the close of the new file");
}

TEST(an_fsync_of_a_removed_file_does_not_wait_for_the_one_that_has_its_name)
{
    ck_assert_str_eq(play(fsync_of_a_replaced_file, 1, ATTACHMENT_FS), "");
}

/* Each upload begins while the file is closed, and meets the next change. Returns whether the worker may go on with
 * it. */
static bool upload_outlives_a_change(struct world *w, const char *name)
{
    struct task *t = w->tasks;
    pass_time(w, 1500);
    worker_take(w, 1);
    if (t->phase == FREE && !w->rig.q.hold_ms) /* it has only recorded the inbox, and the worker asks again at once */
        worker_take(w, 1);
    EXPECT(w, t->phase == GIVEN, "no upload has begun");
    user_save(w, name, 1);
    struct msg_writeback_report read = t->report;
    read.outcome = WRITEBACK_READ;
    EXPECT(w, ask(w, MSG_writeback_report, &read) == 0, "the read was refused");
    const bool goes_on = !ANSWER(w, writeback_report).changed;
    if (!goes_on)
        task_answered(t, WRITEBACK_NOT_DONE, 0);
    while (t->phase != FREE)
        task_advance(w, t);
    return goes_on;
}

static void appends_without_end(struct world *w)
{
    user_save(w, "log", 1);
    const uint64_t overdue_ns = w->rig.wall_ns + 8000 * WRITEBACK_MS;
    while (!upload_outlives_a_change(w, "log"))
        EXPECT(w, w->rig.wall_ns <= overdue_ns, "an overdue upload was ended");
    EXPECT(w, w->rig.wall_ns >= overdue_ns, "a writer waited for a state that nobody needs");
    EXPECT(w, find(w->bucket, "log"), "it has not arrived");
    settle(w);
    check_equal(w);
}

TEST(a_file_that_changes_faster_than_it_uploads_arrives_after_max_dirty_age)
{
    ck_assert_str_eq(play(appends_without_end, 1, ATTACHMENT_FS), "");
}

/* A client's deadline counts from the last change of `progress`. */
STORY(a_close_keeps_waiting_while_a_dead_worker_with_an_older_state_is_fenced)
{
    struct thing *t = user_open(w, "log");
    user_write(w, t, 0);
    const uint64_t hurried_ns = hurry(w, t);
    registry_find(&w->rig.m->attachments, w->attachment)->writeback.fence_ms = 30000;
    worker_take(w, 1);
    w->tasks[0].phase = FREE;
    user_write(w, t, 1);
    uint64_t progress = 0, seconds = 0;
    for (unsigned still = 0; !is_saved(w, t, hurried_ns); seconds++) {
        still = ANSWER(w, writeback_wait).progress == progress ? still + 1 : 0;
        progress = ANSWER(w, writeback_wait).progress;
        EXPECT(w, still < 6 && seconds < 70, "the close has timed out");
        pass_time(w, 1000);
        work(w);
    }
    EXPECT(w, seconds >= 60, "the fence was cut short");
}

static void uploader_dies(struct world *w)
{
    struct thing *t = user_open(w, "log");
    user_write(w, t, 0);
    const uint64_t hurried_ns = hurry(w, t);
    registry_find(&w->rig.m->attachments, w->attachment)->writeback.fence_ms = 30000;
    worker_take(w, 1);
    w->tasks[0].phase = SENT; /* its request arrives at the last moment */
    w->tasks[0].orphaned = true;
    w->tasks[0].lease_ns = w->rig.wall_ns + 55000 * WRITEBACK_MS;
    for (int seconds = 0; !is_saved(w, t, hurried_ns); seconds++) {
        EXPECT(w, seconds < 12, "the close waits for the fence");
        work_for(w, 1000);
    }
    EXPECT(w, find(w->bucket, "log"), "the bucket lacks it");
    user_close(w, t);
    EXPECT(w, user_waits(w, (struct call){REMOVE, "log"}) == 0, "it was not removed");
    pass_time(w, 60000);
    settle(w);
    check_equal(w);
}

TEST(the_upload_of_a_dead_worker_is_repeated_at_once_and_only_later_steps_wait_for_the_fence)
{
    ck_assert_str_eq(play(uploader_dies, 1, ATTACHMENT_CACHE), "");
    mutant = late_request_ignored;
    ck_assert_str_eq(play(uploader_dies, 1, ATTACHMENT_CACHE), "the bucket still has 'log'");
}
