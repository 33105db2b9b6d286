/* SPDX-License-Identifier: Apache-2.0 */
/* What the ledger does when a job replaces the content of a directory: W7 to W9. */
#include "tests/unit/meta/ledger_schedules.h"

/* names: one letter for each of its two files. */
static void writes_directory(struct world *w, const char *directory, const char *names, const char *marker)
{
    char keys[3][KEY];
    makes(w, directory);
    for (int n = 0; n < 2; n++) {
        snprintf(keys[n], KEY, "%s%c", directory, names[n]);
        saves(w, keys[n], 1);
    }
    strcpy(stpcpy(keys[2], directory), marker);
    commits(w, keys[2], 0, keys, 2);
    if (strcmp(marker, "_SUCCESS") != 0)
        note_checkpoint(w, keys, 3);
    operation_ends(w);
}

static void removes_tree(struct world *w, const char *directory)
{
    char key[KEY];
    each_of (t, w->names)
        if (begins(strcpy(key, t->key), directory) && S_ISREG(t->mode))
            removes(w, key, false);
    removes(w, directory, false);
}

static void saves_first(struct world *w, const char *directory, const char *marker)
{
    writes_directory(w, directory, "ab", marker);
    const uint32_t checkpoints = promised.checkpoint_count;
    promised.checkpoint_count = 0;
    run_for(w, 10);
    promised.checkpoint_count = checkpoints;
}

SCHEDULE(an_overwritten_table_never_shows_its_marker_beside_both_versions)
{
    makes(w, "other/"), saves_first(w, "t/", "_SUCCESS");
    saves(w, strcpy(promised.endless, "other/video"), 2);
    removes_tree(w, "t/"), makes(w, "t/"), saves(w, "t/e", 1);
    run_for(w, 5);
    expect_files(w, "t/a t/b t/e");
    removes(w, "t/e", false), writes_directory(w, "t/", "cd", "_SUCCESS");
    run_for(w, 10);
    expect_files(w, "t/c t/d t/_SUCCESS");
}

SCHEDULE(a_table_never_shows_both_versions_when_its_new_marker_replaces_the_deletion_of_the_old_one)
{
    makes(w, "other/"), saves_first(w, "t/", "_SUCCESS");
    saves(w, strcpy(promised.endless, "other/video"), 2);
    removes(w, "t/a", false), removes(w, "t/b", false), removes(w, "t/_SUCCESS", false);
    writes_directory(w, "t/", "cd", "_SUCCESS");
    run_for(w, 10);
    expect_files(w, "t/c t/d t/_SUCCESS");
}

static void swaps(struct world *w)
{
    writes_directory(w, "new/", "ab", ".metadata");
    renames(w, "last/", "old/"), renames(w, "new/", "last/"), removes_tree(w, "old/");
}

SCHEDULE(a_swapped_checkpoint_arrives_beside_the_old_one_first)
{
    saves_first(w, "last/", ".metadata");
    swaps(w), flushes(w);
    run_for(w, 20);
    expect_files(w, "last/a last/b last/.metadata");
    EXPECT(w, newest_checkpoint(w) == 2 && !promised.flush_ns, "the new one has not arrived");
}

SCHEDULE(a_marker_above_a_swapped_checkpoint_waits_until_that_has_left_its_temporary_prefix)
{
    saves_first(w, "last/", ".metadata");
    swaps(w);
    worker_take(w, 0), worker_take(w, 0), worker_take(w, 0);
    commits(w, "latest", 0, (char[][KEY]){"last/a", "last/b"}, 2), flushes(w);
    run_for(w, 30);
    expect_files(w, "last/a last/b last/.metadata latest");
}

SCHEDULE(a_swap_takes_its_detour_although_a_marker_above_it_is_unsaved)
{
    saves_first(w, "last/", ".metadata");
    swaps(w), commits(w, "latest", 0, (char[][KEY]){"last/a", "last/b"}, 2), flushes(w);
    run_for(w, 30);
    expect_files(w, "last/a last/b last/.metadata latest");
}

SCHEDULE(files_wait_for_their_directory_after_its_deletion_was_in_doubt)
{
    stored(w, "d/"), removes(w, strcpy(promised.endless, "d/"), false);
    run_for(w, 2);
    promised.endless[0] = '\0';
    task_advance(w, w->tasks), task_advance(w, w->tasks);
    EXPECT(w, !has(w, "d/"), "the deletion has not landed");
    task_answered(w->tasks, WRITEBACK_IN_DOUBT, ETIMEDOUT), task_advance(w, w->tasks);
    makes(w, strcpy(promised.refused, "d/")), saves(w, "d/f", 1);
    run_for(w, 10);
    EXPECT(w, has(w, "d/f") == !w->renames, "only a store with real directories needs the parent");
}

SCHEDULE(a_checkpoint_that_was_moved_aside_arrives_there_before_its_keys_are_overwritten)
{
    saves_first(w, "last/", ".metadata");
    strcpy(promised.endless, "old/a");
    renames(w, "last/", "old/"), makes(w, "last/"), saves(w, "last/b", 1);
    run_for(w, 5);
    expect_reason(w, "last/b", REASON_OLD_MARKER, "");
    promised.endless[0] = '\0';
    run_for(w, 10);
    expect_files(w, "last/b old/a old/b old/.metadata");
}

SCHEDULE(a_pointer_that_is_removed_and_made_again_never_leaves_the_store)
{
    stored(w, "1"), stored(w, "latest"), stored(w, "config");
    saves(w, strcpy(promised.endless, "2"), 1), removes(w, "config", false), saves(w, "config", 0);
    removes(w, "latest", false), saves(w, "latest", 0), removes(w, "1", false);
    run_for(w, 10);
    expect_files(w, "1 config latest");
}

/* --- mutants ----------------------------------------------------------------------------------------------------- */

static const struct catcher catchers[MUTANTS] = {
    [marker_before_deletions] = {an_overwritten_table_never_shows_its_marker_beside_both_versions_job},
    [marker_stops_detour] = {a_swap_takes_its_detour_although_a_marker_above_it_is_unsaved_job},
    [no_detour] = {a_swapped_checkpoint_arrives_beside_the_old_one_first_job},
    [old_marker_stays] = {an_overwritten_table_never_shows_its_marker_beside_both_versions_job},
    [parent_in_doubt] = {files_wait_for_their_directory_after_its_deletion_was_in_doubt_job, 2},
    [unmarks_at_once] = {a_checkpoint_that_was_moved_aside_arrives_there_before_its_keys_are_overwritten_job},
};

TEST_TIMEOUT(each_deliberate_bug_is_caught, 600)
{
    catch_mutants(catchers, OF_DIRECTORIES + 1, MUTANTS);
}
