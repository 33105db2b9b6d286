/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs that rotate checkpoints in mode fs, each with one fixed schedule. */
#include "tests/unit/meta/writeback_mutants.h"

#include "tests/unit/meta/writeback_job.h"
#include "tests/unit/meta/writeback_overwrites.h"

/* The story passes, and fails with the mutant. */
#define SCHEDULE(name) SCHEDULE_IN("s3://b", name, NONE)
#define SCHEDULE_IN(uri, name, bug)                                                                                    \
    static void name##_story(struct world *w);                                                                         \
    TEST(name)                                                                                                         \
    {                                                                                                                  \
        world_uri = uri;                                                                                               \
        ck_assert_str_eq(play_anew(name##_story, 1), "");                                                              \
        mutant = bug;                                                                                                  \
        ck_assert_msg(mutant == NONE || *play_anew(name##_story, 1), "the mutant lives");                              \
    }                                                                                                                  \
    static void name##_story(struct world *w)

static void shards(struct world *w, uint32_t step)
{
    user_mkdir(w, AT(step, "/"));
    user_save(w, AT(step, "/a"), 2);
    user_save(w, AT(step, "/b"), 2);
}

static void rm_shards(struct world *w, uint32_t step)
{
    rm(w, AT(step, "/a"));
    rm(w, AT(step, "/b"));
    rm(w, AT(step, "/"));
}

static void rotate(struct world *w, uint32_t step)
{
    shards(w, step);
    echo(w, "latest", step);
    if (step > 1)
        rm_shards(w, step - 1);
    else
        drain(w);
}

SCHEDULE_IN("s3://b", a_checkpoint_that_is_removed_after_the_cut_arrives_with_its_marker, kept_not_counted)
{
    rotate(w, 1);
    slow = "?/b";
    rotate(w, 2);
    run_for(w, 3);
    const uint64_t shard = find(w->names, "2/b")->inode;
    rotate(w, 3);
    EXPECT(w, tally(w).pending_bytes >= 6 * BLOCK, "the removed shard does not count as unsaved");
    run_for(w, 3);
    change_leader(w);
    EXPECT(w, ASK(w, open, .inode = shard) == -ESTALE, "a user opens the removed shard");
    change_leader(w);
    slow = "3/b";
    run_for(w, 10);
    EXPECT(w, resumable == 2 && !has(w, "1/a"), "the bucket has not advanced");
    rig_crash(&w->rig, w->rig.committed); /* a new leader shows removed files */
    EXPECT(w, ASK(w, layout, .inode = shard) == -ESTALE, "the uploaded shard keeps its room");
    meta_allow_purge(w->rig.m);
    drain(w);
}

SCHEDULE(a_removal_follows_a_younger_marker)
{
    rotate(w, 1);
    rotate(w, 2);
    rotate(w, 3);
    slow = "latest";
    run_for(w, 5);
    drain(w);
}

SCHEDULE(a_removed_marker_goes_before_its_data)
{
    preload(w, "part");
    preload(w, "_SUCCESS");
    rm(w, "part");
    rm(w, "_SUCCESS");
    slow = "_SUCCESS";
    run_for(w, 5);
    EXPECT(w, has(w, "part"), "the data went first");
    drain(w);
}

SCHEDULE(a_cut_inside_the_rewrite_of_a_marker_allows_no_removal)
{
    rotate(w, 1);
    rotate(w, 2);
    shards(w, 3);
    struct thing *t = begin_echo(w, "latest");
    run_for(w, 5);
    end_echo(w, t, 3);
    drain(w);
}

SCHEDULE(a_marker_that_was_missing_at_the_cut_and_is_back_allows_no_removal)
{
    user_mkdir(w, "x/");
    user_save(w, "x/old", 1);
    echo(w, "x/latest", 1);
    drain(w);
    user_save(w, "x/new", 1);
    user_save(w, "x.huge", 2);
    rm(w, "x/old");
    rm(w, "x/latest");
    slow = "x.huge";
    run_for(w, 3);
    echo(w, "x/latest", 2);
    slow = "x*";
    run_for(w, 3);
    slow = "x/latest";
    run_for(w, 4);
    EXPECT(w, has(w, "x/old"), "the bucket's marker names a deleted file");
    drain(w);
}

SCHEDULE(an_open_log_holds_nobody_back_and_a_reopened_file_joins)
{
    rotate(w, 1);
    struct thing *log = user_open(w, "log");
    user_write(w, log, 0);
    rotate(w, 2);
    struct thing *shard = user_open(w, "2/b");
    run_for(w, 6);
    EXPECT(w, resumable == 2 && !has(w, "1/a") && !has(w, "log"), "the marker waits for a close");
    user_close(w, log);
    user_close(w, shard);
    drain(w);
}

static int send_log(struct world *w, struct msg_changes m)
{
    const struct rec_op_head head = w->rig.head;
    m.session = head.session;
    w->rig.head = (struct rec_op_head){};
    int r = ask(w, MSG_changes, &m);
    w->rig.head = head;
    return r;
}

SCHEDULE(a_cut_waits_until_own_directories_are_given_back)
{
    uint8_t body_bytes[256], log_bytes[512];
    struct buf body = {body_bytes, 0, sizeof(body_bytes)}, log = {log_bytes, 0, sizeof(log_bytes)};
    preload(w, "old");
    user_mkdir(w, "own/");
    drain(w);
    const uint64_t own = inode_at(w, TEXT("own"));
    EXPECT(w, send_log(w, (struct msg_changes){.claim = own}) == 0 && ANSWER(w, changes).claimed.inode, "no claim");
    echo(w, "_SUCCESS", 1);
    rm(w, "old");
    run_for(w, 4);
    EXPECT(w, has(w, "old") && !has(w, "_SUCCESS"), "the mount may have older files");
    ck_ok(msg_give_back_encode(&(struct msg_give_back){.inode = own}, &body));
    ck_ok(rec_change_append(&log, &(struct rec_change){1, MSG_give_back, key_of(body.p, (uint32_t)body.n)}));
    ck_ok(send_log(w, (struct msg_changes){.changes = wire_list_of(&log, 1)}));
    drain(w);
}

SCHEDULE(later_files_pass_a_slow_generation_but_follow_it_on_their_key)
{
    user_mkdir(w, "x/");
    user_save(w, "x/huge", 2);
    echo(w, "x/_SUCCESS", 1);
    slow = "x/huge";
    run_for(w, 3);
    mv(w, "x/", "z/");
    user_mkdir(w, "y/");
    user_save(w, "y/part", 2);
    echo(w, "y/_SUCCESS", 1);
    rm(w, "z/huge");
    rm(w, "z/_SUCCESS");
    rm(w, "z/");
    user_mkdir(w, "x/");
    echo(w, "x/_SUCCESS", 2);
    run_for(w, 4);
    EXPECT(w, has(w, "y/_SUCCESS"), "another directory waits for the slow upload");
    EXPECT(w, !has(w, "x/_SUCCESS"), "a later file took the key of a member");
    drain(w);
}

static bool refuses_shard(struct world *w, const struct task *t)
{
    return strcmp(t->object.key, "2/b") == 0;
}

SCHEDULE(a_refused_shard_holds_back_its_marker_and_all_removals_until_the_job_removes_it)
{
    rotate(w, 1);
    w->refuses = refuses_shard;
    rotate(w, 2);
    user_mkdir(w, "y/");
    user_save(w, "y/part", 2);
    echo(w, "y/_SUCCESS", 1);
    run_for(w, 40);
    EXPECT(w, resumable == 1 && has(w, "y/_SUCCESS"), "another directory waits for the shard");
    rotate(w, 3);
    run_for(w, 20);
    EXPECT(w, resumable == 3 && !has(w, "1/a"), "the removed shard still blocks");
    drain(w);
}

SCHEDULE(a_removed_file_gives_up_its_unsaved_blocks_while_its_key_waits)
{
    preload(w, "a");
    user_save(w, "huge", 2);
    slow = "huge";
    struct thing *a = user_open(w, "a");
    user_write(w, a, 0);
    rm(w, "a");
    run_for(w, 5);
    check_readable(w, a);
    const uint64_t inode = a->inode;
    user_close(w, a);
    run_for(w, 3);
    rig_crash(&w->rig, w->rig.committed); /* a new leader shows removed files */
    EXPECT(w, ASK(w, layout, .inode = inode) < 0, "it keeps its room");
    EXPECT(w, has(w, "a"), "its key has not waited for the slow upload");
    meta_allow_purge(w->rig.m);
    drain(w);
}

SCHEDULE(a_directory_makes_way_for_a_file_at_once)
{
    preload(w, "x/");
    preload(w, "x/f");
    user_save(w, "huge", 2);
    slow = "huge";
    rm(w, "x/f");
    rm(w, "x/");
    user_save(w, "x", 2);
    run_for(w, 6);
    EXPECT(w, has(w, "x") && !has(w, "x/f"), "the file waits for the slow upload");
    drain(w);
}

SCHEDULE(the_key_of_a_replaced_file_with_a_reader_is_never_missing)
{
    preload(w, "f");
    label_objects(w);
    struct thing *open = user_publishes(w, draft_with(w, SMALL), "f", true);
    run_for(w, 20);
    DO(w, writeback_wait, .inode = open->inode, .flags = WRITEBACK_HURRY);
    run_for(w, 20);
    user_close(w, open);
    run_for(w, 20);
}

SCHEDULE_IN("file:///b", a_marker_that_leaves_the_trash_under_another_name_does_not_stop_the_others, NONE)
{
    uint64_t removed_ns = 0;
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = 100000);
    user_mkdir(w, "d/");
    echo(w, "d/latest", 1);
    drain(w);
    struct thing marker = *find(w->names, "d/latest");
    user_save(w, "huge", 2);
    slow = "huge";
    rm(w, "d/latest");
    run_for(w, 3);
    DO(w, trash_list, .attachment = w->attachment);
    rec_for_each (trash_entry, e, &ANSWER(w, trash_list).entries)
        removed_ns = e.removed_ns;
    strcpy(marker.key, "d/_SUCCESS");
    const uint64_t parent = parent_of(w, marker.key);
    DO(w, trash_restore, .attachment = w->attachment, .removed_ns = removed_ns, .parent = parent,
       .name = last_name(marker.key));
    add(w->names, &marker);
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = 0);
    user_save(w, "d/unsaved", 1);
    rm(w, "d/unsaved"); /* the marker is doubtful now, and waits for the next generation */
    drain(w);
}

static void large_marker_is_renamed(struct world *w)
{
    preload(w, "old");
    struct thing *marker = user_open(w, "_SUCCESS");
    user_save(w, "small", 0);
    user_write(w, marker, 0);
    user_write(w, marker, 1);
    user_close(w, marker);
    rm(w, "old");
    pass_time(w, 1500);
    for (int n = 0; n < 20; n++)
        worker_take(w, 0);
    mv(w, "_SUCCESS", "other");
    drain(w);
}

TEST(a_large_marker_that_is_renamed_after_the_cutoff_holds_no_small_file_back)
{
    ck_assert_str_eq(play_anew(large_marker_is_renamed, 1), "");
}

static void moved_aside(struct world *w)
{
    w->renames = true;
    shards(w, 1);
    echo(w, "1/.metadata", 1);
    drain(w);
    shards(w, 2);
    echo(w, "2/.metadata", 2);
    mv(w, "1/", "old/");
    slow = "2/.metadata";
    run_for(w, 6);
    drain(w);
}

TEST(in_a_file_system_an_old_checkpoint_is_renamed_after_the_new_one_has_its_marker)
{
    world_uri = "file:///b";
    ck_assert_str_eq(play_anew(moved_aside, 1), "");
}

SCHEDULE_IN("file:///b", a_file_system_keeps_the_old_checkpoint_if_the_new_marker_waits_for_its_rename, NONE)
{
    w->renames = true;
    rotate(w, 1);
    shards(w, 2);
    echo(w, "latest", 2);
    mv(w, "1/", "old/");
    shards(w, 3);
    echo(w, "latest", 3);
    drain(w);
}

SCHEDULE(the_first_key_outlasts_a_second_rename)
{
    rotate(w, 1);
    w->refuses = refuses_shard;
    shards(w, 2);
    echo(w, "latest", 2);
    mv(w, "1/", "old/");
    run_for(w, 30);
    mv(w, "old/", "older/");
    run_for(w, 20);
    change_leader(w);
    EXPECT(w, has(w, "older/a"), "the second rename waits");
    drain(w);
}

SCHEDULE(a_file_that_takes_the_place_of_a_directory_keeps_its_old_key)
{
    preload(w, "x/");
    preload(w, "x/f");
    rotate(w, 1);
    w->refuses = refuses_shard;
    shards(w, 2);
    echo(w, "latest", 2);
    rm(w, "x/f");
    rm(w, "x/");
    mv(w, "1/a", "x");
    slow = "x/f";
    run_for(w, 40);
    slow = NULL;
    run_for(w, 40);
    EXPECT(w, has(w, "x"), "the file has not arrived");
    drain(w);
}

static void keeps_a_backup_of_its_marker(struct world *w)
{
    rotate(w, 1);
    user_save(w, "huge", 2);
    mv(w, "latest", "backup");
    slow = "huge";
    run_for(w, 2);
    shards(w, 2);
    echo(w, "latest", 2);
    slow = "2/b";
    run_for(w, 8);
    drain(w);
}

SCHEDULE(a_renamed_marker_stays_until_the_next_one_overwrites_it)
{
    keeps_a_backup_of_its_marker(w);
}

SCHEDULE_IN("file:///b", a_file_system_copies_a_renamed_marker, NONE)
{
    w->renames = true;
    keeps_a_backup_of_its_marker(w);
}

SCHEDULE(a_new_leader_knows_that_an_open_shard_was_closed_before)
{
    rotate(w, 1);
    rotate(w, 2);
    struct thing *shard = user_open(w, "2/b");
    change_leader(w);
    run_for(w, 6);
    EXPECT(w, resumable == 2, "the marker waits for a close");
    user_close(w, shard);
    drain(w);
}

SCHEDULE_IN("s3://b", a_silent_session_keeps_no_blocks_that_another_has_written, silent_holds_all)
{
    DO(w, session_open, .host = TEXT("silent"), .program = TEXT("test"));
    user_save(w, "shard", 2);
    rig_crash(&w->rig, w->rig.committed);
    DO(w, reassert, .done = true);
    run_for(w, 4);
    DO(w, layout, .inode = find(w->names, "shard")->inode);
    EXPECT(w, !ANSWER(w, layout).layout.extents.count, "the uploaded shard keeps its room");
}

/* As each program writes them: directories, one data file, and last the file that commits it. */
static const char *const layouts[][5] = {
    {"s/", "s/__0_0.distcp", "s/.metadata"},
    {"global_step5/", "global_step5/mp_rank_00_model_states.pt", "latest"},
    {"5/", "5/state/", "5/state/manifest.ocdbt", "5/commit_success.txt"},
    {"checkpoint-5/", "checkpoint-5/optimizer.pt", "checkpoint-5/trainer_state.json"},
    {"day=1/", "day=1/part-0.parquet", "_SUCCESS"},
    {"day=1/", "_delta_log/", "day=1/part-0.parquet", "_delta_log/00000000000000000000.json"},
    {"data/", "metadata/", "data/0.parquet", "metadata/00001-a.metadata.json"},
    {"metadata/", "metadata/snap-1.avro", "metadata/v2.gz.metadata.json"},
    {"data/", "_versions/", "data/a.lance", "_versions/1.manifest"},
    {"bucket-0/", "snapshot/", "bucket-0/data-1.parquet", "snapshot/snapshot-1"},
    {"bucket-0/", "snapshot/", "bucket-0/data-1.parquet", "snapshot/LATEST"},
    {"day=1/", ".hoodie/", "day=1/a.parquet", ".hoodie/20260101.deltacommit"},
    {"day=1/", ".hoodie/", ".hoodie/timeline/", "day=1/a.parquet", ".hoodie/timeline/1_2.commit"},
    {"shared/", "chk-7/", "shared/state", "chk-7/_metadata"},
};
static const char *const *layout;

static void commits(struct world *w)
{
    const char *const *key = layout;
    for (; (*key)[strlen(*key) - 1] == '/'; key++)
        user_mkdir(w, *key);
    user_save(w, slow = key[0], 1);
    echo(w, key[1], 0);
    run_for(w, 5);
    EXPECT(w, !has(w, key[1]), "'%s' came before its data", key[1]);
    drain(w);
}

TEST(the_commit_file_of_each_known_program_waits_for_its_data)
{
    each_of (l, layouts) {
        layout = *l;
        ck_assert_str_eq(play_anew(commits, 1), "");
    }
}
