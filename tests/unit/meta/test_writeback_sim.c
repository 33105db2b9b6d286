/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The write-back rules in a seeded simulation (writeback_world.h). This file compiles the real rules with their
 * mutants, and each mutant must be caught. WRITEBACK_SEEDS=n runs more seeds, from WRITEBACK_SEED on.
 */
#include "tests/unit/amount.h"
#include "tests/unit/meta/writeback_mutants.h"

#include "base/bound.h"
#include "tests/unit/meta/writeback_acts.h"
#include "tests/unit/meta/writeback_overwrites.h"

#define STEPS     600
#define NAMES_MAX 40

/* Few names, so that they meet often. */
static const char *some_key(struct world *w, bool directory, char key[KEY])
{
    const struct thing *in = &w->names[roll(w, 16)];
    char *end = stpcpy(key, S_ISDIR(in->mode) && strlen(in->key) < 6 ? in->key : "");
    *end++ = (char)((directory ? 'x' : 'a') + roll(w, 3));
    strcpy(end, directory ? "/" : "");
    if (end[-1] == 'c')
        strcpy(end - 1, "latest"); /* a marker */
    return key;
}

static void user_acts(struct world *w, bool keeps_open)
{
    char key[KEY], to[KEY];
    bool directory = roll(w, 4) == 0;
    struct thing *t = find(w->names, some_key(w, directory, key));
    uint32_t what = roll(w, 10);
    check_name_is_as_expected(w, key);
    if (overwrites && t && !directory && roll(w, 2)) {
        user_overwrites(w, key);
        t = find(w->names, key);
        if (roll(w, 2))
            return;
    }
    if (t && what < 4) {
        user_begins(w, what ? RENAME : EXCHANGE, key, some_key(w, directory, to));
        if (overwrites && !directory && roll(w, 3) == 0)
            user_overwrites(w, to);
    } else if (t && what < 6) {
        user_begins(w, REMOVE, key, "");
    } else if (t && what == 6) {
        t->mode ^= 1u << roll(w, 6);
        DO(w, setattr, .inode = inode_at(w, text_of(key)), .valid = SETATTR_MODE, .mode = t->mode);
    } else if (!t && w->names[NAMES_MAX].key[0]) {
        return;
    } else if (!t && directory) {
        user_begins(w, MKDIR, key, "");
    } else if (!directory && (t = user_open(w, key))) {
        if (roll(w, 4) == 0) {
            t->blocks[1] = t->blocks[roll(w, 2)] = 0;
            while (is_again(ASK(w, setattr, .inode = t->inode, .valid = SETATTR_SIZE, .size = size_of(t))))
                pass_time(w, 1000); /* until the upload has lost its hold */
            EXPECT(w, !w->rig.q.error, "setattr: %s", cv_error_name(w->rig.q.error));
        }
        for (uint32_t n = roll(w, 3); n > 0; n--)
            user_write(w, t, t->blocks[0] ? roll(w, 2) : 0);
        if (!keeps_open || roll(w, 4))
            user_close(w, t);
    }
}

static void worker_acts(struct world *w, struct task *t)
{
    uint32_t what = roll(w, 6);
    if (t->phase == FREE || t->orphaned)
        return;
    if (what > 1)
        return task_advance(w, t);
    if (t->phase == GIVEN)
        task_send(w, t);
    if (what == 0) { /* it gives up waiting for the answer; otherwise it dies */
        t->report.outcome = WRITEBACK_IN_DOUBT;
        t->lease_ns = min(t->lease_ns, w->rig.wall_ns);
        task_report(w, t);
    }
    t->orphaned = true;
    t->phase = t->phase == SENT ? SENT : FREE;
}

static void world_acts(struct world *w, bool keeps_open)
{
    struct thing *t = &w->names[roll(w, 16)];
    const struct task *old = &w->old_reports[roll(w, TASKS)];
    uint32_t what = roll(w, 100);
    if (what < 20)
        user_acts(w, keeps_open);
    else if (what < 25 && t->handle)
        user_close(w, t);
    else if (what < 35)
        worker_take(w, 1 + roll(w, 4));
    else if (what < 50)
        worker_acts(w, &w->tasks[roll(w, 4)]);
    else if (what < 75)
        work(w);
    else if (what < 80 && old->phase)
        task_report(w, old);
    else if (what < 96)
        pass_time(w, roll(w, 900));
    else if (what < 99)
        rig_flush(&w->rig);
    else
        fail_over(w);
    if (t->inode && (t->key[0] || t->handle))
        check_readable(w, t);
    if (what % 25 == 0 && !mutant)
        check_fsck(w);
}

static void random_life(struct world *w)
{
    static const char *const old[] = {"a", "b", "x/", "x/a", "x/b", "x/y/", "x/y/a", "y/", "y/latest"};
    each_of (key, old)
        preload(w, *key);
    if (overwrites)
        label_objects(w);
    w->rig.evict_chance = 8;
    for (int step = 0; step < STEPS; step++)
        world_acts(w, true);
    close_all(w);
    w->refuses = NULL;
    settle(w);
    check_equal(w);
    check_no_rows(w);
}

/* A bucket cannot undo a delete or an overwrite that may have happened: test_writeback_first.c has these cases. */
static bool refuses_some(struct world *w, const struct task *t)
{
    const struct meta_writeback_row row = row_of(w, t->report.inode);
    bool final = t->report.step == WRITEBACK_DELETE && row.partner && !S_ISDIR(t->object.mode);
    return !final && !(t->flags & WRITEBACK_AGAIN) && roll(w, 5) == 0;
}

static void life_with_refusals(struct world *w)
{
    w->refuses = refuses_some;
    random_life(w);
}

static void play_seeds(void (*story)(struct world *), uint8_t mode)
{
    uint64_t first = strtoull(getenv("WRITEBACK_SEED") ?: "1", NULL, 10), count = amount_from("WRITEBACK_SEEDS", 2);
    for (uint64_t seed = first; seed < first + count; seed++) {
        const char *why = play(story, seed, mode);
        ck_assert_msg(!*why, "WRITEBACK_SEED=%" PRIu64 ": %s", seed, why);
    }
}

TEST_TIMEOUT(the_bucket_ends_equal_to_the_namespace_and_no_file_loses_a_byte, 120)
{
    play_seeds(random_life, ATTACHMENT_FS);
}

TEST_TIMEOUT(the_bucket_ends_equal_to_the_namespace_with_tiny_pages, 120)
{
    bounds_lower("writeback_page=2");
    play_seeds(random_life, ATTACHMENT_FS);
}

TEST_TIMEOUT(the_bucket_ends_equal_to_the_namespace_with_uploads_that_begin_before_the_close, 120)
{
    bounds_lower("writeback_early_bytes=2097152");
    play_seeds(random_life, ATTACHMENT_FS);
    play_seeds(random_life, ATTACHMENT_CACHE);
}

TEST_TIMEOUT(the_bucket_ends_equal_to_the_namespace_while_its_listings_come_in, 120)
{
    play_seeds(random_life, ATTACHMENT_CACHE);
}

TEST_TIMEOUT(the_bucket_ends_equal_to_the_namespace_although_it_refuses_some_changes, 120)
{
    play_seeds(life_with_refusals, ATTACHMENT_CACHE);
}

TEST_TIMEOUT(the_bucket_ends_equal_to_the_namespace_with_private_directories, 120)
{
    world_directory_mode = 0700;
    play_seeds(random_life, ATTACHMENT_FS);
    play_seeds(life_with_refusals, ATTACHMENT_CACHE);
    world_directory_mode = 0755;
}

static void life_with_renames(struct world *w)
{
    w->renames = true;
    w->refuses = goes_first(w) ? refuses_some : NULL;
    random_life(w);
}

TEST_TIMEOUT(a_store_that_renames_ends_equal_to_the_namespace, 120)
{
    world_uri = "file:///b";
    play_seeds(life_with_renames, ATTACHMENT_FS);
    play_seeds(life_with_renames, ATTACHMENT_CACHE);
    world_uri = "s3://b";
}

TEST_TIMEOUT(random_lives_catch_data_that_is_dropped_too_soon_and_requests_that_land_late, 120)
{
    const typeof(mutant) all[] = {clean_too_soon, no_staging, no_fence};
    each_of (m, all) {
        uint64_t seed = 1;
        for (mutant = *m; !*play(random_life, seed, ATTACHMENT_CACHE); seed++)
            ck_assert_msg(seed < 200, "mutant %d lives", mutant);
    }
}

static void user_restores(struct world *w, struct thing *removed)
{
    char key[KEY];
    uint64_t removed_ns = 0, parent = parent_of(w, some_key(w, S_ISDIR(removed->mode), key));
    each_of (t, w->names)
        if (t->handle && t->inode == removed->inode)
            user_close(w, t);
    DO(w, trash_list, .attachment = w->attachment);
    rec_for_each (trash_entry, e, &ANSWER(w, trash_list).entries)
        removed_ns = e.attr.inode == removed->inode ? e.removed_ns : removed_ns;
    if (ASK(w, trash_restore, .attachment = w->attachment, .removed_ns = removed_ns, .parent = parent,
            .name = last_name(key)) < 0)
        return;
    each_of (t, w->names)
        t->inode = t->inode == removed->inode ? 0 : t->inode; /* workers must not find its old self */
    strcpy(removed->key, key);
    TRACE("restore %" PRIu64 " as '%s'", removed->inode, key);
    removed->handle = 0;
    removed->keeps_key = false;
    removed->was_trashed = true;
    removed->inode = S_ISDIR(removed->mode) ? 0 : removed->inode;
    add(w->names, removed);
    removed->inode = 0;
}

/* Entries come back at any stage of their way to a staging key, or expire. */
static void life_with_trash(struct world *w)
{
    struct thing removed[4] = {};
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = 10000);
    for (int step = 0; step < 2 * STEPS; step++) {
        struct thing *t = &w->names[roll(w, 16)], *slot = &removed[roll(w, array_size(removed))];
        uint32_t what = roll(w, 20);
        world_acts(w, false);
        if (what == 0 && t->key[0]) {
            *slot = *t;
            slot->inode = inode_at(w, text_of(t->key));
            if (overwrites && S_ISREG(t->mode) && roll(w, 2)) {
                label_objects(w);
                slot->lineage = t->lineage;
                user_overwrites(w, slot->key);
            } else {
                user_remove(w, t);
            }
            slot->inode = t->key[0] ? 0 : slot->inode;
        } else if (what < 3 && slot->inode) {
            user_restores(w, slot);
        }
        meta_trash_tick(w->rig.m, w->rig.wall_ns, 0);
    }
    close_all(w);
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = 0);
    pass_time(w, 0);
    meta_trash_tick(w->rig.m, w->rig.wall_ns, 0);
    pass_time(w, 0);
    settle(w);
    check_equal(w);
    check_no_rows(w);
}

TEST_TIMEOUT(files_from_the_trash_have_all_their_bytes_and_the_bucket_keeps_none_of_the_others, 120)
{
    play_seeds(life_with_trash, ATTACHMENT_FS);
}

static void (*overwritten_life)(struct world *) = random_life;
static uint8_t overwritten_mode = ATTACHMENT_FS;

static void life_with_overwrites(struct world *w)
{
    w->renames = attachment_has_directories(text_of(world_uri));
    overwritten_life(w);
    check_fsck(w);
}

static const char *live_with_overwrites(uint64_t seed)
{
    world_uri = seed & 1 ? "s3://b" : "file:///b";
    bounds_lower(seed & 2 ? "writeback_page=2" : "writeback_page=128");
    bounds_lower(seed & 4 ? "writeback_early_bytes=2097152" : "writeback_early_bytes=67108864");
    return play(life_with_overwrites, seed, overwritten_mode);
}

TEST_TIMEOUT(overwrites_keep_the_lineage, 600)
{
    play_overwrites(live_with_overwrites, 8);
}

TEST_TIMEOUT(overwrites_keep_the_lineage_with_a_trash, 600)
{
    overwritten_life = life_with_trash;
    play_overwrites(live_with_overwrites, 4);
}

TEST_TIMEOUT(overwrites_keep_the_lineage_of_a_gateway, 600)
{
    gateway_records = true;
    overwritten_life = life_with_trash;
    play_overwrites(live_with_overwrites, 5);
}

TEST_TIMEOUT(overwrites_keep_the_lineage_if_the_store_goes_first, 600)
{
    overwritten_mode = ATTACHMENT_CACHE;
    play_overwrites(live_with_overwrites, 2);
}

/* The report of an upload comes again while the next upload of that file has not begun. */
static void replayed_report(struct world *w)
{
    struct task *t = w->tasks, first;
    user_save(w, "a", 1);
    settle(w);
    first = *t;
    user_save(w, "a", 1);
    pass_time(w, 1500);
    worker_take(w, 1);
    t->phase = FREE;
    task_report(w, &first);
    settle(w);
    check_equal(w);
}

TEST(a_replayed_step_counts_for_nothing)
{
    ck_assert_str_eq(play(replayed_report, 1, ATTACHMENT_FS), "");
    ck_assert_str_eq(play(replayed_report, 1, ATTACHMENT_CACHE), "");
    mutant = old_step;
    ck_assert_str_eq(play(replayed_report, 1, ATTACHMENT_CACHE), "'a' differs");
}

/* Blocks begin on worker 901, and the repair gives worker 1, which uploads, a second replica. */
static uint32_t two_replicas(void *arg)
{
    return 2;
}

static void spread_to_uploader(void *arg, struct meta_spread *s)
{
    if (s->count < s->wanted)
        s->workers[s->count++] = 1;
}

static void repair(struct world *w, uint64_t inode)
{
    struct buf list cleanup(buf_fini) = {};
    uint8_t equal[16];
    put_le64(equal, 901);
    put_le64(equal + 8, 1);
    meta_on_replicas(w->rig.m, &(struct meta_replicas){.wanted = two_replicas, .spread = spread_to_uploader});
    ck_ok(rec_block_id_append(&list, &(struct rec_block_id){inode, 0}));
    DO(w, copy_begin, wire_list_of(&list, 1));
    list.n = 0;
    rec_for_each (copy_plan, plan, &ANSWER(w, copy_begin).plans)
        ck_ok(rec_copy_result_append(&list,
                                     &(struct rec_copy_result){inode, 0, plan.block.version, 1, key_of(equal, 16)}));
    DO(w, copy_end, wire_list_of(&list, list.n > 0));
    EXPECT(w, ANSWER(w, copy_end).done == 1, "no repair");
}

/* The upload that has begun ends. Returns what becomes cache after it. */
static struct rec_saved_block finish_upload(struct world *w)
{
    struct rec_saved_block saved = {};
    EXPECT(w, w->tasks->phase == GIVEN, "no upload");
    while (w->tasks->phase != FREE)
        task_advance(w, w->tasks);
    for (int round = 0; round < 100 && !saved.inode; round++) {
        pass_time(w, 300);
        worker_take(w, 1);
        EXPECT(w, w->tasks->phase == FREE, "the file is uploaded again");
        rec_for_each (saved_block, b, &ANSWER(w, writeback_take).saved)
            saved = b;
    }
    EXPECT(w, saved.inode, "the file stays unsaved");
    return saved;
}

static void repair_during_upload(struct world *w)
{
    user_save(w, "a", 1);
    pass_time(w, 1500);
    worker_take(w, 1);
    repair(w, find(w->names, "a")->inode);
    const struct rec_saved_block saved = finish_upload(w);
    EXPECT(w, saved.length == BLOCK && saved.holders.n == 16, "equal replicas do not become cache");
}

TEST(an_upload_goes_on_through_a_repair_and_both_replicas_become_cache)
{
    ck_assert_str_eq(play(repair_during_upload, 1, ATTACHMENT_FS), "");
}

static void upload_of_unsettled(struct world *w)
{
    user_save(w, "a", 1);
    repair(w, find(w->names, "a")->inode);
    user_save(w, "a", 1); /* this writer never settles the replicas that it overwrites */
    pass_time(w, 1500);
    worker_take(w, 1);
    const struct rec_saved_block saved = finish_upload(w);
    EXPECT(w, !saved.length && !saved.holders.n, "replicas that may differ become cache");
}

TEST(replicas_that_may_differ_do_not_become_cache)
{
    ck_assert_str_eq(play(upload_of_unsettled, 1, ATTACHMENT_FS), "");
}

/* The old leader's DELETE of "a" is still on the way when the same content returns to "a". */
static void late_delete(struct world *w)
{
    struct task *t = w->tasks;
    preload(w, "a");
    user_rename(w, "a", "b", false);
    pass_time(w, 1500);
    for (int n = 0; n < 10 && !find(w->bucket, "b"); n++)
        work(w);
    for (int n = 0; n < 10 && t->phase == FREE; n++)
        worker_take(w, 1);
    EXPECT(w, t->phase == GIVEN && t->report.step == WRITEBACK_DELETE, "no delete");
    task_send(w, t);
    t->orphaned = true;
    user_mkdir(w, "later/");
    fail_over(w);
    user_rename(w, "b", "a", false);
    settle(w);
    check_equal(w);
}

static void step_across_failover(struct world *w)
{
    user_save(w, "a", 1);
    pass_time(w, 1500);
    worker_take(w, 1);
    EXPECT(w, w->tasks->phase == GIVEN, "no upload");
    user_save(w, "later", 1);
    rig_commit(&w->rig);
    rig_crash(&w->rig, w->rig.committed);
    meta_allow_purge(w->rig.m);
    worker_take(w, TASKS);
    EXPECT(w, row_of(w, w->tasks->report.inode).task_id == w->tasks->report.task_id, "the step runs twice");
}

TEST(a_new_leader_leaves_a_step_to_the_worker_that_has_received_it)
{
    ck_assert_str_eq(play(step_across_failover, 1, ATTACHMENT_FS), "");
    mutant = taken_for_lost;
    ck_assert_str_eq(play(step_across_failover, 1, ATTACHMENT_FS), "the step runs twice");
}

TEST(a_late_delete_of_an_old_leader_destroys_nothing)
{
    ck_assert_str_eq(play(late_delete, 1, ATTACHMENT_FS), "");
}

static void replacement(struct world *w)
{
    preload(w, "latest");
    user_save(w, "new", 1);
    user_rename(w, "new", "latest", false);
    settle(w);
    check_equal(w);
    EXPECT(w, tally(w).uploaded == 1 && !tally(w).deleted && !tally(w).copied, "more than one request");
}

TEST(a_rename_over_a_file_overwrites_its_object_in_one_step)
{
    ck_assert_str_eq(play(replacement, 1, ATTACHMENT_FS), "");
}

static void silent_client(struct world *w)
{
    preload(w, "a");
    user_save(w, "new", 2);
    user_rename(w, "new", "a", false);
    rig_crash(&w->rig, w->rig.committed);
    for (int round = 0; round < 30; round++) {
        pass_time(w, 300);
        work(w);
    }
    EXPECT(w, tally(w).uploaded == 1, "nothing was uploaded");
    DO(w, layout, .inode = find(w->names, "a")->inode);
    EXPECT(w, ANSWER(w, layout).layout.extents.count == 2, "it may still be written");
    meta_allow_purge(w->rig.m);
    settle(w);
    check_equal(w);
}

TEST(a_client_that_does_not_return_after_a_failover_holds_up_no_upload)
{
    ck_assert_str_eq(play(silent_client, 1, ATTACHMENT_FS), "");
}

static void old_listing(struct world *w)
{
    static struct thing then[THINGS];
    preload(w, "removed");
    preload(w, "changed");
    inode_at(w, TEXT("changed"));
    uint64_t asked_ns = w->rig.wall_ns;
    memcpy(then, w->bucket, sizeof(then));
    user_waits(w, (struct call){REMOVE, "removed"});
    user_save(w, "changed", 1);
    user_save(w, "new", 1);
    settle(w);
    list(w, then, w->root, "", asked_ns);
    w->rig.head.flags = OP_KNOWN;
    EXPECT(w, ASK(w, lookup, .parent = w->root, .name = TEXT("removed")) == -ENOENT, "it is back");
    each_of (t, w->names)
        EXPECT(w, !t->key[0] || inode_at(w, text_of(t->key)) == t->inode, "'%.96s' was replaced", t->key);
}

TEST(a_listing_from_before_our_changes_does_not_undo_them)
{
    ck_assert_str_eq(play(old_listing, 1, ATTACHMENT_CACHE), "");
}

static void restore_and_detach(struct world *w)
{
    preload(w, "a");
    preload(w, "x/");
    user_remove(w, find(w->names, "a"));
    rig_inner(&w->rig, META_OP_incarnation, 2);
    pass_time(w, 5000);
    work(w);
    EXPECT(w, find(w->bucket, "a"), "deleted unasked");
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RESUME);
    settle(w);
    check_equal(w);
    user_save(w, "b", 2);
    user_rename(w, "x/", "y/", false);
    user_remove(w, find(w->names, "b"));
    pass_time(w, 0);
    EXPECT(w, ASK(w, attachment_remove, .attachment = w->attachment) == -CV_DIRTY, "detached with unsaved changes");
    DO(w, attachment_remove, .attachment = w->attachment, .flags = ATTACHMENT_FORCE);
    check_no_rows(w);
}

TEST(a_restored_namespace_waits_to_be_resumed_and_a_detached_attachment_leaves_no_rows)
{
    ck_assert_str_eq(play(restore_and_detach, 1, ATTACHMENT_FS), "");
}

/* The files are uploaded, and keep their written blocks because they are open. */
static void restore_with_open_files(struct world *w, const char *names, uint32_t blocks)
{
    for (; *names; names++) {
        struct thing *t = user_open(w, (char[]){*names, 0});
        for (uint32_t b = 0; b < blocks; b++)
            user_write(w, t, b);
    }
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_SAVE_OPEN);
    work_for(w, 2000);
    rig_inner(&w->rig, META_OP_incarnation, 2);
}

/* After `ms`, ten workers ask at once. */
static void expect_swept(struct world *w, uint32_t ms, uint32_t expected)
{
    uint32_t blocks = 0;
    pass_time(w, ms);
    for (uint64_t worker = 1; worker <= 10; worker++) {
        DO(w, writeback_take, .worker = worker, .attachment = w->attachment, .slots = 1);
        blocks += ANSWER(w, writeback_take).saved.count;
    }
    EXPECT(w, blocks == expected, "after %u ms, %u blocks became clean, not %u", ms, blocks, expected);
}

static void sweep_in_pages(struct world *w)
{
    restore_with_open_files(w, "abcde", 1);
    for (const char *name = "bcde"; *name; name++)
        user_close(w, find(w->names, (char[]){*name, 0}));
    bounds_lower("writeback_page=2");
    expect_swept(w, 0, 1);
    user_close(w, find(w->names, "a")); /* behind the cursor */
    expect_swept(w, 99, 0);
    expect_swept(w, 1, 2);
    expect_swept(w, 100, 1);
    expect_swept(w, 1999, 0);
    expect_swept(w, 1, 1);
}

TEST(a_restored_namespace_sweeps_at_one_rate_however_many_workers_ask)
{
    ck_assert_str_eq(play(sweep_in_pages, 1, ATTACHMENT_FS), "");
}

static void sweep_large_file(struct world *w)
{
    const struct meta_worker_row holder = {.worker = 901, .weight = 1, .in = true}; /* of its first block */
    restore_with_open_files(w, "a", 2);
    meta_request_reset(&w->rig.q);
    meta_request_worker(&w->rig.q, &holder);
    ck_ok(rig_run(&w->rig, &w->rig.q));
    DO(w, writeback_take, .worker = holder.worker, .attachment = w->attachment, .slots = 1);
    close_all(w);
    expect_swept(w, 2000, 2);
}

TEST(the_sweep_does_not_leave_a_large_file_to_the_worker_that_has_it)
{
    ck_assert_str_eq(play(sweep_large_file, 1, ATTACHMENT_FS), "");
}

TEST(an_attachment_of_the_first_release_queues_nothing)
{
    struct world *volatile w = world_new(1, ATTACHMENT_FS, 0);
    if (setjmp(w->broken) == 0) {
        preload(w, "a");
        user_remove(w, find(w->names, "a"));
        user_save(w, "b", 2);
        check_no_rows(w);
    }
    ck_assert_str_eq(w->why, "");
    ck_assert_int_eq(ASK(w, writeback_take, .worker = 1, .attachment = w->attachment, .slots = 1), -ENOENT);
    ck_assert_int_eq(ASK(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RESUME), -ENOENT);
    world_free(w);
}

static void work_a_while(struct world *w)
{
    for (int round = 0; round < 40; round++) {
        pass_time(w, 300);
        work(w);
    }
}

static void write_fails(struct world *w, const struct thing *t)
{
    DO(w, write_commit, .inode = t->inode, .handle = t->handle, .valid = COMMIT_SIZE, .size = size_of(t),
       .failure = COMMIT_FAILED);
}

static bool spills(struct world *w, const struct thing *t)
{
    DO(w, writeback_room, .inode = t->inode, .handle = t->handle, .requester = REQUESTER_IDLE);
    return ANSWER(w, writeback_room).outlook == OUTLOOK_THIS_FILE;
}

static void failed_after_spill(struct world *w)
{
    preload(w, "f");
    const struct thing old = *find(w->bucket, "f");
    struct thing *t = user_open(w, "f");
    user_write(w, t, 0);
    user_write(w, t, 1);
    EXPECT(w, spills(w, t), "it does not spill");
    work(w);
    EXPECT(w, tally(w).uploaded == 1, "it has not spilled");
    write_fails(w, t);
    user_close(w, t);
    int r;
    for (int round = 0; is_again(r = user_rename(w, "f", "old", false)) && round < 1000; round++) {
        work(w);
        pass_time(w, 60);
    }
    EXPECT(w, r == (goes_first(w) ? -CV_WRITE_FAILED : 0), "rename: %s", cv_error_name(r));
    work_a_while(w);
    const struct thing *kept = find(w->bucket, "f");
    EXPECT(w, kept && kept->blocks[0] == old.blocks[0] && !find(w->bucket, "old"), "the whole version is gone");
    if (goes_first(w))
        return;
    user_save(w, "f", 1);
    work_a_while(w);
    kept = find(w->bucket, "f");
    EXPECT(w, kept && kept->blocks[0] == find(w->names, "f")->blocks[0], "it does not make way");
    user_remove(w, t);
    settle(w);
    check_equal(w);
    check_no_rows(w);
}

TEST(a_spilled_file_whose_write_failed_keeps_its_old_object_when_it_is_renamed)
{
    ck_assert_str_eq(play(failed_after_spill, 1, ATTACHMENT_FS), "");
    ck_assert_str_eq(play(failed_after_spill, 1, ATTACHMENT_CACHE), "");
}

static struct thing failed_tmpfile(struct world *w)
{
    DO(w, create, .parent = w->root, .mode = 0644, .flags = O_RDWR | OPEN_UNNAMED);
    struct thing t = {.inode = ANSWER(w, create).attr.inode, .handle = ANSWER(w, create).handle};
    user_write(w, &t, 0);
    write_fails(w, &t);
    return t;
}

static void failed_before_link(struct world *w)
{
    struct thing linked = failed_tmpfile(w), mended = failed_tmpfile(w), dropped = failed_tmpfile(w);
    work_a_while(w);
    EXPECT(w, !tally(w).pending, "a flush would wait for a file without a name");
    DO(w, write_commit, .inode = mended.inode, .handle = mended.handle, .valid = COMMIT_SIZE, .size = BLOCK,
       .failure = COMMIT_MENDED);
    work_a_while(w);
    DO(w, link, .inode = linked.inode, .parent = w->root, .name = TEXT("linked"));
    DO(w, link, .inode = mended.inode, .parent = w->root, .name = TEXT("mended"));
    check_readable(w, &mended);
    user_close(w, &linked);
    user_close(w, &mended);
    user_close(w, &dropped);
    work_a_while(w);
    EXPECT(w, !find(w->bucket, "linked") && row_of(w, linked.inode).error == CV_WRITE_FAILED, "half a file went");
    EXPECT(w, find(w->bucket, "mended"), "a mended file stays");
    DO(w, unlink, .parent = w->root, .name = TEXT("linked"));
    settle(w);
    check_no_rows(w);
}

TEST(a_write_that_failed_before_the_file_had_a_name_keeps_it_out_of_the_bucket)
{
    ck_assert_str_eq(play(failed_before_link, 1, ATTACHMENT_FS), "");
}
