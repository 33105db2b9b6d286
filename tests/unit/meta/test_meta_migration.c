/* SPDX-License-Identifier: Apache-2.0 */
/* A leader migrates a namespace from below level 13. tests/system/compat opens the clusters that old versions have
 * stored. */
#include "base/bound.h"
#include "tests/unit/meta/writeback_acts.h"

#define FILES 9

static uint32_t old_level = 12;

static int put_old_rows(struct run *u)
{
    struct meta_attachment_row row = registry_find(&u->m->attachments, u->q->arg)->attachment;
    if (u->dry)
        return 0;
    ck_ok(put_reserve(u, 1, META_ATTACHMENT_MAX + META_KEY_MAX));
    row.mode = ATTACHMENT_FS;
    row.flags = ATTACHMENT_WRITEBACK;
    put_op(u, REDO_attachment_set, row.inode, row.attachment, 0);
    put_attachment(u, &row);
    u->m->level = old_level;
    return 0;
}

static void restart(struct world *w)
{
    rig_crash(&w->rig, w->rig.committed);
    DO(w, reassert, .done = true);
    meta_allow_purge(w->rig.m);
}

/* Closed files wait in the queue of --rw as they did in the old one of mode fs. So the attachment only changes its
 * mode. */
static void make_old(struct world *w)
{
    static const struct meta_op op = {.name = "old", .op_class = META_APPLIER, .run = put_old_rows};
    meta_request_reset(&w->rig.q);
    meta_request_inner(&w->rig.q, META_OP_migrate, w->attachment);
    w->rig.q.op = &op;
    ck_ok(rig_run(&w->rig, &w->rig.q));
    rig_commit(&w->rig);
    rig_flush(&w->rig);
    rig_crash(&w->rig, w->rig.committed);
    EXPECT(w, meta_level(w->rig.m) == old_level && meta_needs_migration(w->rig.m), "it is not old");
}

static void save_files(struct world *w)
{
    for (char name[] = "a"; *name < 'a' + FILES; ++*name)
        user_save(w, name, 1 + *name % 2);
}

/* Runs the leader's next request, as its apply thread does. Returns false if there is none. */
static bool migrate_one_step(struct world *w)
{
    meta_request_reset(&w->rig.q);
    if (meta_needs_migration(w->rig.m))
        meta_request_inner(&w->rig.q, META_OP_migrate, 0);
    else if (!meta_next_inner(w->rig.m, &w->rig.q))
        return false;
    ck_ok(rig_run(&w->rig, &w->rig.q));
    return true;
}

static void migrate(struct world *w)
{
    for (int n = 0; migrate_one_step(w); n++) {
        EXPECT(w, n < 1000, "the migration does not end");
        rig_commit(&w->rig);
    }
    EXPECT(w, meta_is_migrated(w->rig.m) && meta_level(w->rig.m) == META_LEVEL_MIN, "it is not migrated");
    EXPECT(w, !tally(w).converting && !tally(w).unrecorded, "the ledger lacks a part of the queue");
}

static void resume_and_compare(struct world *w)
{
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RESUME);
    settle(w);
    check_equal(w);
    check_no_rows(w);
}

STORY(a_paused_queue_is_converted_without_a_worker_and_stays_paused)
{
    save_files(w);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_PAUSE);
    make_old(w);
    migrate(w);
    EXPECT(w, tally(w).entries == FILES && tally(w).paused, "%" PRIu64 " entries", tally(w).entries);
    restart(w);
    work_for(w, 3000);
    EXPECT(w, !find(w->bucket, "a"), "a paused attachment uploads");
    resume_and_compare(w);
}

STORY(a_leader_serves_only_after_the_commit_and_repeats_what_was_undone)
{
    make_old(w);
    while (meta_needs_migration(w->rig.m))
        migrate_one_step(w);
    EXPECT(w, !meta_is_migrated(w->rig.m), "it serves before the commit");
    meta_batch_undo(w->rig.m, meta_batch_now(w->rig.m).number);
    EXPECT(w, meta_level(w->rig.m) == old_level, "the level stays raised");
    migrate(w);
}

/* Version 0.6 began the conversion only at a worker's poll, and never while write-back was paused. */
STORY(an_attachment_without_a_ledger_gets_one_at_level_13_too)
{
    old_level = META_LEVEL_MIN;
    save_files(w);
    make_old(w);
    migrate(w);
    restart(w);
    resume_and_compare(w);
}

static int steps_before_crash;
static bool has_ended;

static void crash_meanwhile(struct world *w)
{
    w->rig.evict_chance = 4;
    save_files(w);
    make_old(w);
    for (int n = 0; n < steps_before_crash && !has_ended; n++) {
        rig_commit(&w->rig); /* so the crash loses the last step */
        rig_flush(&w->rig);
        has_ended = !migrate_one_step(w);
    }
    rig_crash(&w->rig, w->rig.committed);
    migrate(w);
    restart(w);
    resume_and_compare(w);
}

TEST_TIMEOUT(the_next_leader_continues_the_migration_after_any_step, 120)
{
    bounds_lower("writeback_page=2");
    for (; !has_ended; steps_before_crash++)
        ck_assert_str_eq(play(crash_meanwhile, 1 + (uint64_t)steps_before_crash, ATTACHMENT_CACHE), "");
    ck_assert_int_gt(steps_before_crash, FILES);
}

/* The workers may have dropped the written blocks of an uploaded file since the backup. */
STORY(after_a_restore_an_uploaded_file_is_read_from_its_object_before_write_back_resumes)
{
    struct thing *t = user_open(w, "a");
    user_write(w, t, 0);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_SAVE_OPEN);
    work_for(w, 2000);
    user_close(w, t);
    make_old(w);
    migrate(w);
    restart(w);
    ck_ok(rig_inner(&w->rig, META_OP_incarnation, 2));
    DO(w, writeback_take, .worker = 1, .attachment = w->attachment, .slots = 1);
    EXPECT(w, ANSWER(w, writeback_take).saved.count == 1, "the file keeps its written blocks");
    const uint64_t uploaded = tally(w).uploaded;
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RESUME);
    settle(w);
    check_equal(w);
    EXPECT(w, tally(w).uploaded == uploaded, "the file was uploaded again");
}

TEST(a_lower_limit_than_13_counts_as_13)
{
    struct rig g;
    rig_init(&g, &(struct meta_options){.level_max = 1});
    ck_assert_uint_eq(meta_level(g.m), META_LEVEL_MIN);
    ck_assert(!meta_needs_migration(g.m));
    rig_fini(&g);
}
