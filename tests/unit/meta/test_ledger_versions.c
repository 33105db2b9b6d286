/* SPDX-License-Identifier: Apache-2.0 */
/* Which version of a file the ledger sends, and when: delays, seals, logs and flushes. */
#include "tests/unit/meta/ledger_schedules.h"

SCHEDULE(new_data_leaves_at_once_and_a_temporary_file_costs_nothing)
{
    saves(w, "new", 2), saves(w, "x.tmp", 1);
    works_without_time(w);
    EXPECT(w, has(w, "new"), "new data waits");
    removes(w, "x.tmp", false);
    saves(w, "scratch", 1); /* after that removal, it may be temporary, too */
    works_without_time(w);
    removes(w, "scratch", false);
    run_for(w, 10);
    EXPECT(w, tally(w).uploaded == 1 && !tally(w).deleted, "a temporary file has cost a request");
}

static void time_moves_to(struct world *w, uint64_t before_end_ns)
{
    w->rig.wall_ns = ((w->rig.wall_ns + before_end_ns) | UINT32_MAX) - before_end_ns;
}

/* Each finished upload has left a removed row there, which RocksDB would have to cross. */
SCHEDULE(a_question_for_work_does_not_scan_the_queue_as_far_as_the_leases_end)
{
    const struct meta_request *q = &w->rig.q;
    unsigned scans = 0;
    time_moves_to(w, 1100 * WRITEBACK_MS);
    saves(w, "x.tmp", 1);
    works_without_time(w);
    for (const struct meta_need *n = q->needs; n < q->needs + q->need_count; n++)
        if (n->scan && n->table == META_TABLE_writeback &&
            q->store.p[n->key_at + WRITEBACK_ATTACHMENT_PREFIX] == KEYSPACE_DUE) {
            EXPECT(w, n->prefix_n > WRITEBACK_KEYSPACE_PREFIX, "it scans the whole queue");
            scans++;
        }
    EXPECT(w, scans, "it does not look at the queue");
}

SCHEDULE(the_worker_asks_again_in_time_for_a_file_that_is_due_just_after_the_scan)
{
    time_moves_to(w, 990 * WRITEBACK_MS);
    saves(w, "x.tmp", 1);
    works_without_time(w);
    time_moves_to(w, 90 * WRITEBACK_MS);
    works_without_time(w);
    EXPECT(w, w->rig.q.hold_ms <= 100, "it waits for %u ms", w->rig.q.hold_ms);
    w->rig.wall_ns += 200 * WRITEBACK_MS;
    works_without_time(w);
    EXPECT(w, has(w, "x.tmp"), "the file is late");
}

SCHEDULE(an_append_waits_by_the_size_of_its_log_unless_a_flush_asks)
{
    saves(w, "log", 1), saves(w, "flushed", 1);
    run_for(w, 10);
    writes(w, "flushed", APPENDS), closes(w, "flushed", CLOSES), flushes(w);
    writes(w, "log", APPENDS), closes(w, "log", CLOSES);
    run_for(w, 3);
    EXPECT(w, tally(w).uploaded == 3 && !promised.flush_ns, "%" PRIu64 " uploads", tally(w).uploaded);
    expect_reason(w, "log", REASON_DELAY, "");
    run_for(w, 2);
    EXPECT(w, tally(w).uploaded == 4, "2 MiB wait longer than 4 s");
}

SCHEDULE(an_append_does_not_cancel_an_upload_and_an_overwrite_does)
{
    saves(w, strcpy(promised.endless, "f"), 1);
    works_without_time(w);
    const uint64_t inode = find(w->names, "f")->inode, ticket = row_of(w, inode).task_id;
    writes(w, "f", APPENDS), closes(w, "f", CLOSES);
    works_without_time(w);
    EXPECT(w, ticket && row_of(w, inode).task_id == ticket, "the append has cancelled it");
    writes(w, "f", REWRITES);
    works_without_time(w);
    EXPECT(w, !row_of(w, inode).step, "it goes on");
}

SCHEDULE(a_sealed_file_that_is_still_open_goes_when_a_marker_needs_it)
{
    writes(w, "shard", APPENDS), closes(w, "shard", HELD), writes(w, "log", APPENDS);
    run_for(w, 5);
    EXPECT(w, !has(w, "shard"), "a duplicate may still write");
    commits(w, "latest", 0, (char[][KEY]){"shard"}, 1);
    run_for(w, 3);
    EXPECT(w, has(w, "latest") && !has(w, "log"), "the marker waits for a release");
}

SCHEDULE(a_sealed_version_arrives_although_its_file_has_grown_and_spilled)
{
    saves(w, "f", 1), writes(w, "f", APPENDS);
    promised.meanwhile = works_without_time;
    spills(w, "f");
    flushes(w);
    run_for(w, 3);
    EXPECT(w, has(w, "f") && !find(w->bucket, "f")->blocks[1], "the bucket lacks the sealed version");
    check_readable(w, find(w->names, "f"));
}

SCHEDULE(a_crash_keeps_the_old_object_and_holds_nobody_back)
{
    stored(w, "f"), stored(w, "old");
    writes(w, "f", REWRITES), closes(w, "f", CRASHES);
    saves(w, "latest", 0), removes(w, "old", false);
    run_for(w, 10);
    struct thing *f = find(w->names, "f");
    EXPECT(w, has(w, "latest") && !has(w, "old") && row_of(w, f->inode).error == CV_WRITE_FAILED, "it is not reported");
    note_seal(f);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RETRY_OVERWRITE, .inode = f->inode);
}

SCHEDULE(a_reopened_database_holds_back_no_deletion)
{
    stored(w, "old");
    saves(w, "db", 1);
    user_write(w, user_open(w, "db"), 0);
    find(w->names, "db")->goes_open = true;
    removes(w, "old", false);
    run_for(w, 6);
    EXPECT(w, has(w, "db") && !has(w, "old"), "the deletion waits for the writer");
}

SCHEDULE(a_crash_that_destroys_an_unsent_version_holds_back_its_marker)
{
    stored(w, "old"), stored(w, "x/");
    saves(w, strcpy(promised.endless, "f"), 1);
    works_without_time(w);
    saves(w, "latest", 0), writes(w, "f", REWRITES);
    works_without_time(w);
    closes(w, "f", CRASHES);
    promised.endless[0] = '\0';
    saves(w, "x/_SUCCESS", 0), removes(w, "old", false);
    run_for(w, 30);
    expect_files(w, "old x/_SUCCESS");
    EXPECT(w, row_of(w, find(w->names, "f")->inode).error == CV_WRITE_FAILED, "it is not reported");
}

SCHEDULE(a_marker_gets_the_sealed_start_of_a_log_and_waits_for_a_file_that_was_emptied)
{
    stored(w, "a/"), stored(w, "b/");
    saves(w, "a/log", 1), saves(w, "b/f", 1);
    writes(w, "a/log", APPENDS), saves(w, "a/latest", 0);
    saves(w, "b/latest", 0), writes(w, "b/f", REWRITES);
    run_for(w, 10);
    expect_files(w, "a/log a/latest");
    EXPECT(w, !find(w->bucket, "a/log")->blocks[1], "the store has unsealed bytes");
}

/* A cut, a deletion, a small file and a marker all wait for it. */
SCHEDULE(a_file_that_is_renamed_over_another_goes_only_when_it_is_finished)
{
    stored(w, "model"), stored(w, "old");
    fills(w, "t", 2), renames(w, "t", "model");
    saves(w, "small", 0), saves(w, "latest", 0), removes(w, "old", false), flushes(w);
    run_for(w, 20);
    expect_files(w, "model old");
    closes(w, "model", CLOSES);
    run_for(w, 5);
    expect_files(w, "model small latest");
}

SCHEDULE(a_log_that_is_renamed_over_another_holds_nothing_back)
{
    stored(w, "job.log"), stored(w, "1");
    writes(w, "t", APPENDS);
    find(w->names, "t")->goes_open = true;
    renames(w, "t", "job.log"), replaces_checkpoint(w, "1", (char[][KEY]){"2"}, 1);
    run_for(w, 6);
    expect_files(w, "job.log 2 latest");
}

static void begins_memmap(struct world *w, const char *key)
{
    saves(w, key, 0);
    struct thing *t = find(w->names, key);
    DO(w, open, .inode = t->inode, .flags = O_RDWR);
    t->handle = ANSWER(w, open).handle;
    DO(w, setattr, .inode = t->inode, .handle = t->handle, .valid = SETATTR_SIZE, .size = 2 * BLOCK);
}

SCHEDULE(the_header_of_a_file_that_is_being_filled_replaces_no_object)
{
    stored(w, "array"), stored(w, "old"), stored(w, "x/"), stored(w, "x/named");
    const uint32_t good = content_in(w->bucket, "array");
    begins_memmap(w, "array"), removes(w, "old", false), flushes(w);
    run_for(w, 6);
    EXPECT(w, content_in(w->bucket, "array") == good, "the header has replaced the object");
    EXPECT(w, !has(w, "old") && !promised.flush_ns, "a deletion or a flush waits for the writer");
    begins_memmap(w, "x/named"), commits(w, "x/latest", 0, (char[][KEY]){"x/named"}, 1);
    run_for(w, 6);
    expect_files(w, "array x/named x/latest");
    promised.marker_count = 0;
    saves(w, "array", 2), saves(w, "x/named", 1);
}

SCHEDULE(a_closed_file_whose_write_has_failed_spills_for_the_next_writer)
{
    stored(w, "f");
    const uint32_t good = content_in(w->bucket, "f");
    fills(w, "f", 2), closes(w, "f", FAILS), writes(w, "next", APPENDS);
    run_for(w, 3);
    const struct thing *f = find(w->names, "f"), *next = find(w->names, "next");
    DO(w, writeback_room, .inode = next->inode, .handle = next->handle, .requester = REQUESTER_WILLING);
    EXPECT(w, ANSWER(w, writeback_room).outlook == OUTLOOK_OTHERS, "the writer gets ENOSPC");
    run_for(w, 3);
    DO(w, layout, .inode = f->inode);
    EXPECT(w, !ANSWER(w, layout).layout.extents.count, "its blocks still fill the cache");
    EXPECT(w, content_in(w->bucket, "f") == good && row_of(w, f->inode).error == CV_WRITE_FAILED, "it is not blocked");
    check_readable(w, f);
}

/* --- logs -------------------------------------------------------------------------------------------------------- */

static void appends(struct world *w, const char *key)
{
    writes(w, key, APPENDS), closes(w, key, CLOSES);
}

static bool has_append(struct world *w, const char *key)
{
    return find(w->bucket, key)->blocks[1];
}

/* Its delay is 4 s. */
SCHEDULE(no_small_file_deletion_cut_or_flush_of_another_path_hurries_a_log)
{
    stored(w, "old"), saves(w, "events", 1);
    run_for(w, 10);
    appends(w, "events"), saves(w, "metrics", 0), removes(w, "old", false);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_FLUSH_PART);
    works_for(w, 2500);
    expect_files(w, "events metrics");
    EXPECT(w, !has_append(w, "events"), "the log was sent again");
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_FLUSH_PART,
       .inode = find(w->names, "events")->inode);
    works_for(w, 200);
    EXPECT(w, has_append(w, "events"), "a flush of the log does not end its delay");
}

/* A new time makes a new entry, as the next line would. */
static void touches(struct world *w, const char *key)
{
    static uint64_t mtime_ns; /* the old value would change nothing */
    DO(w, setattr, .inode = find(w->names, key)->inode, .valid = SETATTR_MTIME, .mtime_ns = ++mtime_ns);
}

SCHEDULE(a_log_that_grows_after_a_cut_stops_no_further_cut)
{
    saves(w, "events", 1);
    run_for(w, 10);
    appends(w, "events");
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_FLUSH_PART);
    works_for(w, 500);
    touches(w, "events");
    works_for(w, 500);
    EXPECT(w, tally(w).generation == 2 && tally(w).entries == 1 && !tally(w).outdated, "the log is outdated");
}

SCHEDULE(a_marker_waits_for_an_append_also_if_the_file_changes_after_the_cut)
{
    saves(w, "part", 1);
    run_for(w, 10);
    appends(w, strcpy(promised.endless, "part")), commits(w, "latest", 0, (char[][KEY]){"part"}, 1);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_FLUSH_PART);
    while (tally(w).generation == 1)
        worker_take(w, 0), pass_time(w, 100);
    touches(w, "part");
    works_for(w, 3000);
    expect_files(w, "part");
}

static void restarts_with_unsent_log(struct world *w, const char *log, uint32_t blocks)
{
    saves(w, strcpy(promised.endless, log), blocks);
    works_for(w, 100);
    writes(w, log, REWRITES);
    works_for(w, 200);
    promised.endless[0] = '\0';
}

SCHEDULE(a_restart_that_empties_an_unsent_log_holds_back_no_later_marker_or_deletion)
{
    stored(w, "1");
    restarts_with_unsent_log(w, "output", 2);
    replaces_checkpoint(w, "1", (char[][KEY]){"2"}, 1);
    flushes(w);
    run_for(w, 6);
    expect_files(w, "2 latest");
    EXPECT(w, !promised.flush_ns, "a flush waits for the log");
}

SCHEDULE(a_restart_that_empties_an_unsent_log_holds_back_no_deletion_without_markers_or_after_a_crash)
{
    stored(w, "1");
    restarts_with_unsent_log(w, "output", 1), restarts_with_unsent_log(w, "train.log", 2);
    closes(w, "train.log", CRASHES);
    saves(w, "2", 1), removes(w, "1", false);
    run_for(w, 6);
    expect_files(w, "2");
}

SCHEDULE(a_large_file_that_is_saved_again_holds_back_deletions)
{
    stored(w, "old");
    restarts_with_unsent_log(w, "best", 2);
    removes(w, "old", false);
    run_for(w, 20);
    expect_files(w, "old");
}

SCHEDULE(a_failed_write_to_a_redirected_log_holds_nothing_back)
{
    stored(w, "1");
    writes(w, "job-1.out", APPENDS), closes(w, "job-1.out", FAILS);
    replaces_checkpoint(w, "1", (char[][KEY]){"2"}, 1);
    run_for(w, 6);
    expect_files(w, "2 latest");
}

SCHEDULE(a_log_that_has_lost_lines_with_its_mount_goes_with_the_next_append)
{
    writes(w, "train.log", APPENDS);
    struct thing *log = find(w->names, "train.log");
    DO(w, write_commit, .inode = log->inode, .handle = log->handle, .finalize = COMMIT_LOST);
    closes(w, "train.log", CRASHES);
    run_for(w, 3);
    EXPECT(w, !has(w, "train.log"), "a crash has sealed it");
    appends(w, "train.log");
    run_for(w, 3);
    expect_files(w, "train.log");
}

SCHEDULE(a_file_that_is_replaced_faster_than_its_delay_arrives)
{
    saves(w, "state.tmp", 0);
    for (int n = 0; n < 8; n++)
        works_for(w, 300), publishes(w, "state.tmp");
    EXPECT(w, has(w, "state.tmp"), "each new version begins the delay again");
}

/* --- flushes ----------------------------------------------------------------------------------------------------- */

SCHEDULE(a_flush_keeps_the_file_that_it_waits_for)
{
    saves(w, strcpy(promised.endless, "1"), 2), flushes(w);
    works_for(w, 500);
    saves(w, strcpy(promised.refused, "2"), 2), removes(w, "1", false);
    works_for(w, 3000);
    promised.endless[0] = '\0';
    works_for(w, 500);
    EXPECT(w, has(w, "1"), "the removal has cancelled the upload");
}

/* First the file has an entry, and then it is still in the inbox. */
SCHEDULE(a_flush_waits_for_the_successor_of_a_file_that_is_removed_before_the_cut)
{
    for (int recorded = 1; recorded >= 0; recorded--) {
        const char *next = recorded ? "2" : "3";
        saves(w, "1", 2);
        if (recorded)
            worker_take(w, 0);
        flushes(w);
        saves(w, strcpy(promised.endless, next), 2), removes(w, "1", false);
        works_for(w, 3000);
        EXPECT(w, promised.flush_ns, "the flush has ended without '%s'", next);
        promised.endless[0] = '\0';
        run_for(w, 5);
        EXPECT(w, !promised.flush_ns, "the flush does not end");
    }
}

SCHEDULE(a_flush_of_one_open_file_sends_no_other)
{
    stored(w, "a"), stored(w, "b");
    writes(w, "a", REWRITES), writes(w, "b", REWRITES);
    find(w->names, "a")->goes_open = true;
    note_mount(w);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_SAVE_OPEN,
       .inode = find(w->names, "a")->inode);
    run_for(w, 5);
    EXPECT(w, content_in(w->bucket, "a") == content_in(w->names, "a") && tally(w).uploaded == 1,
           "it sends other files");
}

/* --- mutants ----------------------------------------------------------------------------------------------------- */

static const struct catcher catchers[MUTANTS] = {
    [adopts_always] = {a_sealed_version_arrives_although_its_file_has_grown_and_spilled_job},
    [crash_seals] = {a_crash_keeps_the_old_object_and_holds_nobody_back_job},
    [flush_cancelled] = {a_flush_waits_for_the_successor_of_a_file_that_is_removed_before_the_cut_job},
    [gives_up_named] = {a_marker_gets_the_sealed_start_of_a_log_and_waits_for_a_file_that_was_emptied_job},
    [log_by_flag_only] = {a_failed_write_to_a_redirected_log_holds_nothing_back_job},
    [log_holds_deletions] = {no_small_file_deletion_cut_or_flush_of_another_path_hurries_a_log_job},
    [log_is_data] = {no_small_file_deletion_cut_or_flush_of_another_path_hurries_a_log_job},
    [log_leaves_marker] = {a_marker_waits_for_an_append_also_if_the_file_changes_after_the_cut_job},
    [lost_log_fails] = {a_log_that_has_lost_lines_with_its_mount_goes_with_the_next_append_job},
    [never_gives_up] = {a_restart_that_empties_an_unsent_log_holds_back_no_later_marker_or_deletion_job},
    [only_release_seals] = {a_sealed_file_that_is_still_open_goes_when_a_marker_needs_it_job},
    [seals_unfinished] = {a_file_that_is_renamed_over_another_goes_only_when_it_is_finished_job},
    [sends_header] = {the_header_of_a_file_that_is_being_filled_replaces_no_object_job},
    [times_not_passed] = {a_file_that_is_replaced_faster_than_its_delay_arrives_job},
};

TEST_TIMEOUT(each_deliberate_bug_is_caught, 600)
{
    catch_mutants(catchers, OF_VERSIONS + 1, OF_DIRECTORIES);
}
