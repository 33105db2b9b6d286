/* SPDX-License-Identifier: Apache-2.0 */
/* The order of the ledger's entries: waits, generations and keys. */
#include "tests/unit/meta/ledger_schedules.h"

SCHEDULE(a_small_file_waits_for_large_ones_below_its_directory_and_a_renamed_one_for_all)
{
    makes(w, "x/"), makes(w, "x/y/"), makes(w, "z/");
    saves(w, strcpy(promised.endless, "x/shard"), 2);
    saves(w, "above", 1), saves(w, "x/y/below", 1), saves(w, "z/beside", 1);
    saves(w, "z/t", 1), renames(w, "z/t", "z/renamed");
    run_for(w, 5);
    EXPECT(w, has(w, "x/y/below") && has(w, "z/beside"), "a file waits without need");
    expect_reason(w, "above", REASON_ENTRY, "x/shard");
    expect_reason(w, "z/renamed", REASON_ENTRY, "x/shard");
    strcpy(promised.refused, promised.endless);
    promised.endless[0] = '\0';
    run_for(w, 30);
    EXPECT(w, has(w, "above") && has(w, "z/renamed"), "they wait for a stalled upload");
}

SCHEDULE(the_commits_of_a_table_arrive_after_its_data_and_in_their_order)
{
    makes(w, "t/"), makes(w, "t/_delta_log/"), makes(w, "t/day/");
    saves(w, strcpy(promised.endless, "t/day/part"), 1);
    saves(w, "t/_delta_log/1.json", 0), saves(w, "t/_delta_log/2.json", 0), saves(w, "t/_delta_log/3.json", 0);
    DO(w, setattr, .inode = find(w->names, "t/_delta_log/1.json")->inode, .valid = SETATTR_MTIME, .mtime_ns = 1);
    run_for(w, 3);
    expect_reason(w, "t/_delta_log/1.json", REASON_ENTRY, "t/day/part");
    strcpy(promised.endless, "t/_delta_log/2.json");
    run_for(w, 3);
    EXPECT(w, has(w, "t/_delta_log/1.json"), "the first one waits");
    expect_reason(w, "t/_delta_log/3.json", REASON_ENTRY, "t/_delta_log/2.json");
}

SCHEDULE(the_marker_of_a_half_removed_checkpoint_waits_for_the_next_one)
{
    makes(w, "1/"), makes(w, "2/");
    saves(w, strcpy(promised.endless, "1/a"), 1), saves(w, "1/_SUCCESS", 0);
    works_without_time(w);
    saves(w, strcpy(promised.refused, "2/a"), 1), saves(w, "2/_SUCCESS", 0), removes(w, "1/a", false);
    run_for(w, 5);
    EXPECT(w, !has(w, "1/_SUCCESS"), "it is the newest");
}

SCHEDULE(the_old_key_of_a_sparse_file_waits_for_its_new_one)
{
    stored(w, "x/"), stored(w, "x/f"), makes(w, "y/");
    renames(w, "x/f", "y/f"), saves_sparse(w, strcpy(promised.endless, "y/f"));
    EXPECT(w, tally(w).pending_bytes == BLOCK, "holes count as data");
    run_for(w, 5);
    expect_reason(w, "x/f", REASON_ENTRY, "y/f");
}

SCHEDULE(a_directory_that_cannot_be_listed_is_reported_and_can_be_renamed_back)
{
    stored(w, "x/"), stored(w, "x/private/"), stored(w, "x/private/f"), stored(w, "x/g");
    w->unlistable = "x/private/";
    renames(w, "x/", "y/");
    run_for(w, 15);
    EXPECT(w, has(w, "y/g") && tally(w).entries_blocked == 1, "it is not reported");
    renames(w, "y/", "x/");
    run_for(w, 60);
    check_equal(w);
}

SCHEDULE(a_whiteout_is_reported)
{
    DO(w, mknod, .parent = w->root, .name = TEXT("pipe"), .mode = S_IFIFO);
    DO(w, mknod, .parent = w->root, .name = TEXT("hidden"), .mode = S_IFCHR);
    saves(w, "latest", 0);
    run_for(w, 5);
    EXPECT(w, has(w, "latest") && tally(w).pending == 1 && tally(w).blocked == 1, "it is not reported");
    DO(w, unlink, .parent = w->root, .name = TEXT("hidden"));
}

SCHEDULE(an_opaque_directory_is_reported_and_holds_nothing_back)
{
    stored(w, "old"), makes(w, "d/");
    DO(w, setxattr, .inode = inode_at(w, TEXT("d")), .name = TEXT("trusted.overlay.opaque"), .value = TEXT("y"));
    run_for(w, 100);
    renames(w, "d/", "e/"), saves(w, "e/f", 1), saves(w, "latest", 0), removes(w, "old", false);
    run_for(w, 5);
    EXPECT(w, has(w, "latest") && !has(w, "old") && !has(w, "d/") && tally(w).blocked == 1, "it is not reported");
    DO(w, removexattr, .inode = inode_at(w, TEXT("e")), .name = TEXT("trusted.overlay.opaque"));
}

SCHEDULE(attributes_that_the_store_lacks_are_reported_until_the_user_accepts_that)
{
    static const char *const names[] = {"trusted.overlay.metacopy", "trusted.overlay.redirect"};
    saves(w, "f", 1);
    const uint64_t f = inode_at(w, TEXT("f"));
    DO(w, setxattr, .inode = f, .name = TEXT("security.selinux"));
    DO(w, setxattr, .inode = f, .name = TEXT("security.capability"));
    DO(w, setxattr, .inode = f, .name = TEXT("trusted.note"));
    DO(w, setxattr, .inode = f, .name = TEXT("trusted.overlay.origin"));
    each_of (name, names) {
        run_for(w, 5);
        EXPECT(w, !tally(w).pending, "a harmless attribute is reported");
        saves(w, "f", 2);
        DO(w, setxattr, .inode = f, .name = text_of(*name));
        run_for(w, 5);
        EXPECT(w, tally(w).blocked == 1 && !tally(w).pending_bytes, "%s is not reported", *name);
        DO(w, writeback_wait, .inode = f);
        EXPECT(w, ANSWER(w, writeback_wait).done, "an fsync fails");
        DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RETRY_OVERWRITE, .inode = f);
        run_for(w, 2);
        EXPECT(w, !tally(w).pending, "it stays blocked");
        DO(w, removexattr, .inode = f, .name = text_of(*name));
    }
}

static void mount_sends(struct world *w, struct msg_changes m)
{
    const struct rec_op_head head = w->rig.head;
    m.session = head.session;
    w->rig.head = (struct rec_op_head){};
    ck_ok(ask(w, MSG_changes, &m));
    w->rig.head = head;
}

SCHEDULE(markers_and_deletions_wait_for_own_directories)
{
    uint8_t body_bytes[256], log_bytes[512];
    struct buf body = {body_bytes, 0, sizeof(body_bytes)}, log = {log_bytes, 0, sizeof(log_bytes)};
    stored(w, "old"), makes(w, "own/"), makes(w, "x/");
    run_for(w, 5);
    const uint64_t own = inode_at(w, TEXT("own"));
    mount_sends(w, (struct msg_changes){.claim = own});
    saves(w, "x/data", 1), saves(w, "x/_SUCCESS", 0), removes(w, "old", false);
    run_for(w, 10);
    EXPECT(w, has(w, "x/data") && has(w, "old") && !has(w, "x/_SUCCESS"), "the mount may have older files");
    expect_reason(w, "x/_SUCCESS", REASON_QUIET, "");
    ck_ok(msg_give_back_encode(&(struct msg_give_back){.inode = own}, &body));
    ck_ok(rec_change_append(&log, &(struct rec_change){1, MSG_give_back, key_of(body.p, (uint32_t)body.n)}));
    mount_sends(w, (struct msg_changes){.changes = wire_list_of(&log, 1)});
}

/* A file is cut under one name, and gets the next one before its write has begun. */
SCHEDULE(the_writes_of_one_file_and_of_keys_that_clash_keep_their_order)
{
    makes(w, "x/"), makes(w, "y/");
    saves(w, strcpy(promised.endless, "x/shard"), 2), saves(w, "x/a", 1);
    run_for(w, 3);
    renames(w, "x/a", "y/b"), saves(w, "y/b", 2), makes(w, "x/a/");
    run_for(w, 3);
    EXPECT(w, !has(w, "y/b") && !has(w, "x/a/"), "a later write has overtaken");
}

SCHEDULE(a_marker_does_not_arrive_in_the_middle_of_its_removal)
{
    makes(w, "1/"), saves(w, "1/a", 1), commits(w, "1/_SUCCESS", 0, (char[][KEY]){"1/a"}, 1);
    pass_time(w, 2000);
    removes(w, "1/a", false);
    works_without_time(w);
    removes(w, "1/_SUCCESS", false);
}

SCHEDULE(a_shard_that_is_used_again_does_not_reach_its_old_key)
{
    makes(w, "1/"), saves(w, strcpy(promised.endless, "1/large"), 2), saves(w, "1/a", 1);
    commits(w, "1/_SUCCESS", 0, (char[][KEY]){"1/a"}, 1);
    run_for(w, 3);
    removes(w, "1/_SUCCESS", false), renames(w, "1/a", "next"), saves(w, "next", 1);
}

SCHEDULE(a_flush_waits_for_what_replaces_an_entry_that_has_failed)
{
    stored(w, "a"), stored(w, "b");
    saves(w, strcpy(promised.refused, "a"), 1), removes(w, "b", false), flushes(w);
    run_for(w, 3);
    saves(w, strcpy(promised.endless, "b"), 1);
    run_for(w, 40);
    promised.refused[0] = '\0';
    run_for(w, 70);
}

/* The file enters the inbox before the one that it replaces, and a page ends between them. */
SCHEDULE(a_write_waits_until_older_changes_are_recorded)
{
    stored(w, "a"), stored(w, "b");
    saves(w, "t", 1), makes(w, "x/"), makes(w, "y/"), renames(w, "t", "a");
    pass_time(w, 2000);
    run_for(w, 5);
    makes(w, "z/"), publishes(w, "b");
    for (int n = 0; n < 10; n++) {
        pass_time(w, 2000);
        worker_take(w, 16);
        each_of (t, w->tasks)
            task_runs(w, t);
        EXPECT(w, has(w, "b"), "a key is missing between two versions");
    }
}

/* The marker enters the inbox before its shard, and a page ends between them. */
SCHEDULE(a_cut_waits_until_older_changes_are_recorded)
{
    saves(w, "latest", 0), saves(w, "x", 0), saves(w, "y", 0), saves(w, strcpy(promised.endless, "shard"), 1);
    commits(w, "latest", 0, (char[][KEY]){"shard"}, 1), flushes(w);
    run_for(w, 3);
    EXPECT(w, !has(w, "latest"), "the marker has overtaken its shard");
}

SCHEDULE(a_detach_waits_for_the_fence)
{
    stored(w, "a"), removes(w, "a", false);
    strcpy(promised.endless, "a");
    run_for(w, 2);
    promised.endless[0] = '\0';
    w->tasks->report.in_doubt = true;
    works_without_time(w);
    EXPECT(w, ASK(w, attachment_remove, .attachment = w->attachment) == -CV_STORE_WORKS, "a DELETE may still land");
}

SCHEDULE(a_refused_shard_holds_back_its_marker_and_later_deletions_but_no_other_write)
{
    stored(w, "c/"), stored(w, "c/1"), stored(w, "o/"), stored(w, "o/old");
    saves(w, strcpy(promised.refused, "c/2"), 2), saves(w, "c/latest", 0), removes(w, "c/1", false);
    saves(w, "o/f", 0), removes(w, "o/old", false);
    run_for(w, 60);
    EXPECT(w, has(w, "c/1") && !has(w, "c/latest") && has(w, "o/f") && has(w, "o/old"), "the store has other keys");
}

SCHEDULE(a_removed_directory_makes_way_only_when_the_file_of_its_name_can_go)
{
    stored(w, "d/"), stored(w, "d/1"), makes(w, "big/");
    saves(w, strcpy(promised.endless, "big/f"), 2);
    removes(w, "d/1", false), removes(w, "d/", false), saves(w, "d", 0);
    run_for(w, 20);
    EXPECT(w, has(w, "d/1") && !has(w, "d"), "the store has other keys");
}

SCHEDULE(a_failed_rename_holds_back_only_the_deletions_near_it)
{
    stored(w, "x/"), stored(w, "x/old/"), stored(w, "x/old/f"), stored(w, "x/g"), stored(w, "j/"), stored(w, "j/1");
    w->unlistable = "x/old/";
    renames(w, "x/old/", "x/new/"), saves(w, "j/2", 1), removes(w, "j/1", false), removes(w, "x/g", false);
    run_for(w, 60);
    EXPECT(w, has(w, "x/old/f") && has(w, "x/g") && has(w, "j/2") && !has(w, "j/1"), "the store has other keys");
}

SCHEDULE(a_sparse_file_holds_back_only_the_deletions_near_it)
{
    stored(w, "db/"), stored(w, "db/old"), stored(w, "l/"), stored(w, "l/old");
    saves_sparse(w, strcpy(promised.endless, "db/data")), saves(w, "db/small", 0);
    removes(w, "db/old", false), removes(w, "l/old", false);
    run_for(w, 20);
    EXPECT(w, has(w, "db/small") && has(w, "db/old") && !has(w, "l/old"), "the store has other keys");
}

SCHEDULE(a_flush_waits_for_the_file_that_replaces_an_unsent_one)
{
    saves(w, strcpy(promised.endless, "large"), 2), saves(w, "recorded", 0);
    worker_take(w, 16);
    saves(w, "new", 0), flushes(w);
    publishes(w, "recorded"), publishes(w, "new");
    works_without_time(w);
    uint32_t awaited = has(w, "recorded") + has(w, "new"); /* a large one does not wait */
    for (uint64_t from = 1; from; from = ANSWER(w, writeback_list).next) {
        DO(w, writeback_list, .attachment = w->attachment, .from = from);
        rec_for_each (writeback_entry, e, &ANSWER(w, writeback_list).entries)
            awaited += e.key.n && !e.removed && e.since_ns <= promised.flush_ns;
    }
    EXPECT(w, awaited == 3, "the flush waits for %u files", awaited);
}

SCHEDULE(a_name_that_looks_like_a_staging_key_keeps_the_order_of_its_entries)
{
    saves(w, strcpy(promised.endless, "large"), 2), saves(w, WRITEBACK_STAGING "x", 0);
    run_for(w, 3);
    renames(w, WRITEBACK_STAGING "x", "b"), saves(w, "c", 0);
    run_for(w, 4);
    saves(w, "b", 0);
    run_for(w, 3);
}

SCHEDULE(a_checkpoint_that_was_cut_arrives_although_the_job_has_removed_it)
{
    stored(w, "1"), stored(w, "latest");
    strcpy(promised.endless, "2");
    replaces_checkpoint(w, "1", (char[][KEY]){"2"}, 2);
    const uint32_t second = content_in(w->names, "latest");
    run_for(w, 5);
    replaces_checkpoint(w, "2", (char[][KEY]){"3"}, 1);
    run_for(w, 10);
    expect_files(w, "1 latest");
    strcpy(promised.endless, "3");
    run_for(w, 10);
    expect_files(w, "2 latest");
    EXPECT(w, content_in(w->bucket, "latest") == second, "the store has another marker");
}

SCHEDULE(a_checkpoint_that_the_store_refuses_is_skipped_with_its_marker)
{
    stored(w, "1"), stored(w, "latest");
    strcpy(promised.refused, "2");
    replaces_checkpoint(w, "1", (char[][KEY]){"2"}, 2);
    run_for(w, 60);
    replaces_checkpoint(w, "2", (char[][KEY]){"3"}, 1);
    run_for(w, 30);
    expect_files(w, "3 latest");
    EXPECT(w, tally(w).uploaded == 2, "the marker of the refused checkpoint has arrived");
}

SCHEDULE(a_deletion_waits_for_later_writes_only_until_the_cut)
{
    stored(w, "old"), stored(w, "p/"), stored(w, "q/");
    removes(w, "old", false);
    works_without_time(w);
    pass_time(w, 100);
    saves(w, strcpy(promised.endless, "p/f"), 2);
    run_for(w, 5);
    expect_files(w, "old");
    saves(w, strcpy(promised.endless, "q/f"), 2);
    run_for(w, 5);
    expect_files(w, "p/f");
}

SCHEDULE(a_renamed_directory_does_not_wait_for_large_files_elsewhere)
{
    stored(w, "big/"), stored(w, "z/");
    saves(w, strcpy(promised.endless, "big/f"), 2);
    makes(w, "z/t/"), saves(w, "z/t/a", 1), saves(w, "z/t/_SUCCESS", 0), renames(w, "z/t/", "z/d/");
    saves(w, "z/plain", 1), saves(w, "z/x", 1), renames(w, "z/x", "z/renamed");
    run_for(w, 10);
    expect_files(w, "z/d/a z/d/_SUCCESS z/plain");
}

SCHEDULE(a_store_moves_a_renamed_tree_at_once_unless_it_has_a_marker)
{
    stored(w, "big/"), stored(w, "d/"), stored(w, "d/x"), stored(w, "d/_SUCCESS"), stored(w, "e/"), stored(w, "e/y");
    saves(w, strcpy(promised.endless, "big/f"), 2);
    renames(w, "d/", "d2/"), renames(w, "e/", "e2/");
    run_for(w, 10);
    expect_files(w, w->renames ? "d/x d/_SUCCESS d2/x d2/_SUCCESS e2/y" : "d/x d/_SUCCESS d2/x d2/_SUCCESS e/y e2/y");
}

SCHEDULE(a_fence_holds_back_the_next_write_of_its_key_and_so_the_deletions)
{
    stored(w, "a"), stored(w, "b");
    removes(w, strcpy(promised.endless, "a"), false);
    run_for(w, 2);
    promised.endless[0] = '\0';
    w->tasks->report.in_doubt = true;
    works_without_time(w);
    saves(w, "a", 1), saves(w, "n", 1), removes(w, "b", false);
    for (int n = 0; n < 6; n++)
        pass_time(w, 300), works_without_time(w);
    expect_files(w, "b n");
    run_for(w, 3);
    expect_files(w, "a n");
}

SCHEDULE(a_clash_is_deleted_although_a_refused_file_holds_back_other_deletions)
{
    stored(w, "d/"), stored(w, "d/1"), stored(w, "d/latest"), stored(w, "o/"), stored(w, "z");
    saves(w, strcpy(promised.refused, "o/f"), 1);
    removes(w, "d/1", false), removes(w, "d/latest", false), removes(w, "d/", false), saves(w, "d", 0);
    removes(w, "z", false);
    run_for(w, 60);
    expect_files(w, "d z");
}

SCHEDULE(files_wait_for_a_private_directory_that_is_new_renamed_or_just_closed)
{
    stored(w, "old/"), stored(w, "old/s/");
    makes(w, strcpy(promised.endless, "d/")), makes(w, "d/s/");
    DO(w, setattr, .inode = inode_at(w, TEXT("d")), .valid = SETATTR_MODE, .mode = 0700);
    saves(w, "d/s/f", 1), saves(w, "beside", 1);
    run_for(w, 5);
    expect_files(w, "beside");
    strcpy(promised.endless, "e/");
    run_for(w, 5);
    renames(w, "d/", "e/");
    run_for(w, 5);
    expect_files(w, "beside d/s/f");
    strcpy(promised.endless, "old/");
    run_for(w, 5);
    DO(w, setattr, .inode = inode_at(w, TEXT("old")), .valid = SETATTR_MODE, .mode = 0750);
    saves(w, "old/s/f", 1);
    run_for(w, 5);
    if (!w->renames)
        expect_reason(w, "old/s/f", REASON_ENTRY, "old");
    find(w->names, "e/")->mode = S_IFDIR | 0700, find(w->names, "old/")->mode = S_IFDIR | 0750;
}

static bool refuses_staging(struct world *w, const struct task *t)
{
    return begins(t->object.key, WRITEBACK_STAGING);
}

SCHEDULE(a_reader_whose_object_cannot_be_staged_keeps_its_key_until_it_closes)
{
    stored(w, "a"), stored(w, "z");
    const uint32_t read = content_in(w->bucket, "a");
    w->refuses = refuses_staging;
    removes(w, "a", true), saves(w, "a", 1), saves(w, "n", 1), removes(w, "z", false);
    run_for(w, 40);
    expect_files(w, "a n z");
    EXPECT(w, content_in(w->bucket, "a") == read, "the reader has lost its object");
    readers_leave(w);
    run_for(w, 80);
    check_equal(w);
}

static uint32_t kept_files(struct world *w)
{
    uint32_t count = 0;
    for (uint64_t from = 1; from; from = ANSWER(w, writeback_list).next) {
        DO(w, writeback_list, .attachment = w->attachment, .from = from, .kept = true);
        count += ANSWER(w, writeback_list).entries.count;
    }
    return count;
}

SCHEDULE(a_flush_can_find_the_copy_that_a_reader_keeps_in_the_store)
{
    stored(w, "a"), stored(w, "b"), stored(w, "z");
    removes(w, "a", true), removes(w, "b", false);
    run_for(w, 6);
    EXPECT(w, kept_files(w) == 1, "the copy is not listed");
    readers_leave(w);
    works_for(w, 4000);
    EXPECT(w, !kept_files(w), "the copy stays");
}

SCHEDULE(a_rename_that_is_taken_back_leaves_nothing_blocked)
{
    stored(w, "a"), stored(w, "removed");
    removes(w, "removed", false), renames(w, "a", strcpy(promised.refused, "b"));
    run_for(w, 3);
    renames(w, "b", "a");
    run_for(w, 6);
    check_equal(w);
}

/* --- directories that are not listed ----------------------------------------------------------------------------- */

#define ASKS_FOR(w, wanted, name_, ...)                                                                                \
    EXPECT(w,                                                                                                          \
           SEND(&(w)->rig, name_, __VA_ARGS__) == -CV_NOT_LISTED &&                                                    \
               text_equal((w)->rig.q.unlisted.name, TEXT(wanted)),                                                     \
           #name_ " asks the store for something else")

/* A listing that began before the deletion would bring the name back. */
SCHEDULE(a_name_is_looked_up_alone_and_its_directory_is_listed_before_a_change)
{
    char etag[24];
    struct meta_request q;
    stored(w, "a"), stored(w, "b");
    ASKS_FOR(w, "a", lookup, .parent = w->root, .name = TEXT("a"));
    struct meta_import_name a = {TEXT("a"), .etag = text_of(etag_of(w->bucket, etag)), .size = size_of(w->bucket)};
    meta_request_init(&q);
    meta_request_import(&q, &(struct meta_import){w->root, w->rig.wall_ns, &a, .count = 1});
    ck_ok(rig_run(&w->rig, &q));
    meta_request_fini(&q);
    ck_ok(SEND(&w->rig, lookup, .parent = w->root, .name = TEXT("a")));
    ASKS_FOR(w, "b", walk, .start = w->root, .path = TEXT("b"));
    ASKS_FOR(w, "", unlink, .parent = w->root, .name = TEXT("a"));
    ASKS_FOR(w, "", rename, .parent = w->root, .name = TEXT("a"), .new_parent = w->root, .new_name = TEXT("a"));
    ASKS_FOR(w, "", mkdir, .parent = w->root, .name = TEXT("c"), .mode = 0755);
    removes(w, "a", false);
}

/* --- mutants ----------------------------------------------------------------------------------------------------- */

static const struct catcher catchers[MUTANTS] = {
    [before_rename] = {the_old_key_of_a_sparse_file_waits_for_its_new_one_job},
    [cut_skips_own] = {markers_and_deletions_wait_for_own_directories_job},
    [drops_failed] = {a_checkpoint_that_the_store_refuses_is_skipped_with_its_marker_job},
    [flush_forgets] = {a_flush_waits_for_what_replaces_an_entry_that_has_failed_job},
    [inbox_ignored] = {a_cut_waits_until_older_changes_are_recorded_job, 3},
    [never_doubtful] = {the_marker_of_a_half_removed_checkpoint_waits_for_the_next_one_job},
    [no_clash_order] = {the_writes_of_one_file_and_of_keys_that_clash_keep_their_order_job},
    [no_inode_order] = {the_writes_of_one_file_and_of_keys_that_clash_keep_their_order_job},
    [no_pause] = {a_marker_does_not_arrive_in_the_middle_of_its_removal_job},
    [not_called_in] = {markers_and_deletions_wait_for_own_directories_job},
    [recycled_file] = {a_shard_that_is_used_again_does_not_reach_its_old_key_job},
    [runs_ahead] = {a_write_waits_until_older_changes_are_recorded_job, 7},
    [sweeps_any] = {a_name_that_looks_like_a_staging_key_keeps_the_order_of_its_entries_job},
    [unguarded] = {files_wait_for_a_private_directory_that_is_new_renamed_or_just_closed_job},
    [way_back_waits] = {a_rename_that_is_taken_back_leaves_nothing_blocked_job},
};

TEST_TIMEOUT(each_deliberate_bug_is_caught, 600)
{
    catch_mutants(catchers, OF_ORDER + 1, OF_VERSIONS);
}
