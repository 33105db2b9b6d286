/* SPDX-License-Identifier: Apache-2.0 */
/* Which uploads and names wait for which others, in the simulation of writeback_world.h. Each mutant must be caught. */
#include "tests/unit/meta/writeback_mutants.h"

#include "base/bound.h"
#include "tests/unit/meta/writeback_acts.h"

/* One rank's upload is slow. */
static void checkpoint(struct world *w)
{
    struct task slow = {0};
    preload(w, "previous");
    user_mkdir(w, "tmp/");
    user_save(w, "tmp/rank0", 2);
    user_save(w, "tmp/rank1", 2);
    user_save(w, "tmp/index", 1);
    user_rename(w, "tmp/", "step/", false);
    user_remove(w, find(w->names, "previous"));
    for (int round = 0; round < 40; round++) {
        pass_time(w, 300);
        worker_take(w, TASKS);
        each_of (t, w->tasks) {
            if (t->phase == GIVEN && t->object.blocks[1] && !slow.phase)
                slow = *t, t->phase = FREE;
            while (t->phase != FREE)
                task_advance(w, t);
        }
        slow.report.outcome = WRITEBACK_RUNNING;
        if (slow.phase)
            task_report(w, &slow);
        each_of (o, w->bucket)
            EXPECT(w, !begins(o->key, "step/") && find(w->bucket, "previous"), "a name came before the content");
    }
    EXPECT(w, slow.report.inode == find(w->names, "step/rank0")->inode, "the oldest was not first");
    while (slow.phase != FREE)
        task_advance(w, &slow);
    settle(w);
    check_equal(w);
}

TEST(a_checkpoint_gets_its_name_and_the_previous_one_goes_only_after_all_content)
{
    world_level = WITH_ROUNDS;
    ck_assert_str_eq(play(checkpoint, 1, ATTACHMENT_FS), "");
    mutant = name_first;
    ck_assert_str_eq(play(checkpoint, 1, ATTACHMENT_FS), "a name came before the content");
}

static void expect_early(struct world *w, const char *key, bool early)
{
    EXPECT(w, !find(w->bucket, key) == !early, "'%s' %s", key, early ? "waits without need" : "came before older data");
}

static void expect_awaited(struct world *w, const char *key, const char *awaited)
{
    uint64_t inode = find(w->names, key)->inode;
    DO(w, writeback_list, .attachment = w->attachment, .from = inode, .reasons = true);
    rec_for_each (writeback_entry, e, &ANSWER(w, writeback_list).entries)
        if (e.inode == inode && text_equal(e.awaited_key, text_of(awaited)))
            return;
    EXPECT(w, false, "the status does not say that '%s' waits for '%s'", key, awaited);
}

static void small_after_large(struct world *w)
{
    struct task slow = {0};
    user_mkdir(w, "x/");
    user_mkdir(w, "x/y/");
    user_mkdir(w, "x/y/z/");
    user_mkdir(w, "other/");
    user_save(w, "x/y/before", 1);
    struct thing *index = user_open(w, "x/y/index"); /* it is ahead of the shard in the queue */
    pass_time(w, 500);
    user_save(w, "x/y/shard", 2);
    user_write(w, index, 0);
    user_close(w, index);
    const char *const later[] = {"x/above", "x/y/z/below", "other/beside"};
    each_of (key, later)
        user_save(w, *key, 1);
    user_save(w, "x/y/large", 2);
    work_except(w, "x/y/shard", &slow);
    expect_early(w, "x/y/index", false);
    expect_early(w, "x/above", false);
    expect_awaited(w, "x/above", "x/y/shard");
    const char *const early[] = {"x/y/before", "x/y/z/below", "other/beside", "x/y/large"};
    each_of (key, early)
        expect_early(w, *key, true);
    end_slowly(w, &slow);
}

TEST(a_small_file_waits_for_older_large_ones_in_and_below_its_directory_and_nothing_else_waits)
{
    world_level = WITH_ROUNDS;
    ck_assert_str_eq(play(small_after_large, 1, ATTACHMENT_FS), "");
    bounds_lower("writeback_page=2");
    ck_assert_str_eq(play(small_after_large, 1, ATTACHMENT_FS), "");
    mutant = marker_first;
    ck_assert_str_eq(play(small_after_large, 1, ATTACHMENT_FS), "'x/y/index' came before older data");
}

static void name_after_directory(struct world *w)
{
    struct task slow = {0};
    preload(w, "a");
    user_mkdir(w, "x/");
    user_mkdir(w, "x/y/");
    user_save(w, "x/y/new", 1);
    user_begins(w, RENAME, "a", "x/moved");
    user_save(w, "beside", 1);
    work_except(w, "x/", &slow);
    expect_early(w, "x/y/", false);
    expect_early(w, "x/y/new", false);
    expect_early(w, "x/moved", false);
    expect_awaited(w, "x/y/new", "x/y");
    expect_early(w, "beside", true);
    end_slowly(w, &slow);
}

TEST(in_a_file_system_a_name_waits_for_its_directory_and_in_a_bucket_it_does_not)
{
    world_level = WITH_ROUNDS;
    ck_assert_str_eq(play(name_after_directory, 1, ATTACHMENT_FS), "'x/y/' came before older data");
    world_uri = "file:///b";
    ck_assert_str_eq(play(name_after_directory, 1, ATTACHMENT_FS), "");
    mutant = name_before_directory;
    ck_assert_str_eq(play(name_after_directory, 1, ATTACHMENT_FS), "'x/y/' came before older data");
    world_uri = "s3://b";
}

static void marker_after_all(struct world *w)
{
    struct task slow = {0};
    w->rig.evict_chance = 8;
    user_mkdir(w, "x/");
    user_mkdir(w, "y/");
    struct thing *open[] = {user_open(w, "log0"), user_open(w, "log1"), user_open(w, "x/log"), user_open(w, "y/log")};
    user_save(w, "x/part", 1);
    user_save(w, "x/_SUCCESS", 0);
    user_save(w, "y/_SUCCESS", 0);
    user_save(w, "x/plain", 1);
    user_save(w, "latest", 1);
    work_except(w, "x/part", &slow);
    fail_over(w);
    work_except(w, "x/part", &slow);
    expect_early(w, "x/_SUCCESS", false);
    expect_early(w, "latest", false);
    expect_awaited(w, "x/_SUCCESS", "x/part");
    expect_awaited(w, "latest", "x/part");
    expect_early(w, "y/_SUCCESS", true);
    expect_early(w, "x/plain", true);
    while (slow.phase != FREE)
        task_advance(w, &slow);
    work_except(w, "", &slow);
    expect_early(w, "latest", true);
    each_of (t, open)
        user_close(w, *t);
    end_slowly(w, &slow);
}

TEST(a_marker_waits_for_all_older_files_there_except_open_ones)
{
    world_level = WITH_ROUNDS;
    ck_assert_str_eq(play(marker_after_all, 1, ATTACHMENT_FS), "");
    bounds_lower("writeback_page=2");
    ck_assert_str_eq(play(marker_after_all, 1, ATTACHMENT_FS), "");
    mutant = marker_first;
    ck_assert_str_eq(play(marker_after_all, 1, ATTACHMENT_FS), "'x/_SUCCESS' came before older data");
}

static void commits_after_data(struct world *w)
{
    struct task slow = {0};
    const char *const directories[] = {"t/",          "t/day/", "t/_delta_log/", "t/_versions/",
                                       "t/metadata/", "u/",     "u/_delta_log/"};
    const char *const commits[] = {
        "t/_delta_log/1.json",         "t/_delta_log/2.json",          "t/_versions/1.manifest",
        "t/metadata/v1.metadata.json", "t/metadata/version-hint.text", "t/.metadata",
        "t/commit_success.txt",        "t/trainer_state.json",         "t/model.safetensors.index.json"};
    const char *const others[] = {"u/_delta_log/1.json", "t/metadata/snap.avro", "t/metadata/latest",
                                  "t/v1.metadata.json"};
    each_of (key, directories)
        user_mkdir(w, *key);
    user_save(w, "t/_delta_log/0.json", 1);
    user_save(w, "t/day/part", 1);
    each_of (key, commits)
        user_save(w, *key, 1);
    each_of (key, others)
        user_save(w, *key, 1);
    work_except(w, "t/day/part", &slow);
    expect_early(w, "t/_delta_log/0.json", true);
    each_of (key, commits)
        expect_early(w, *key, false);
    each_of (key, others)
        expect_early(w, *key, true);
    end_slowly(w, &slow);
}

TEST(commit_files_wait_for_the_data_of_their_table_or_checkpoint_without_a_parameter)
{
    world_level = WITH_ROUNDS;
    ck_assert_str_eq(play(commits_after_data, 1, ATTACHMENT_FS), "");
    mutant = marker_first;
    ck_assert_str_eq(play(commits_after_data, 1, ATTACHMENT_FS), "'t/_delta_log/1.json' came before older data");
}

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
