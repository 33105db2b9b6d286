/* SPDX-License-Identifier: Apache-2.0 */
/* With --rw, changes of names go to the bucket first: stories in the world of writeback_world.h. */
#include "base/bound.h"
#include "tests/unit/meta/writeback_world.h"

static const char *const old_keys[] = {"a", "b", "e/", "x/", "x/a", "x/y/", "x/y/a"};
static const struct call all_kinds[] = {{MKDIR, "z/"}, {REMOVE, "z/"},       {RENAME, "a", "c"},  {RENAME, "c", "b"},
                                        {REMOVE, "b"}, {RENAME, "x/", "z/"}, {RENAME, "z/", "e/"}};

static void preload_all(struct world *w)
{
    each_of (key, old_keys)
        preload(w, *key);
}

static void check_all(struct world *w)
{
    settle(w);
    each_of (key, old_keys)
        check_name_is_as_expected(w, *key);
    check_equal(w);
    check_no_rows(w);
}

static bool refuses_all(struct world *w, const struct task *t)
{
    return true;
}

static bool refuses_deletes(struct world *w, const struct task *t)
{
    return t->report.step == WRITEBACK_DELETE;
}

static bool refuses_that_copy(struct world *w, const struct task *t)
{
    return strcmp(t->object.key, "x/y/b") == 0;
}

static bool refuses_below_y(struct world *w, const struct task *t)
{
    return begins(t->object.key, "x/y/");
}

STORY(a_step_whose_answer_died_with_its_leader_waits_for_no_fence)
{
    const struct call c = {REMOVE, "a"};
    preload_all(w);
    work(w);
    EXPECT(w, is_again(user_calls(w, &c)), "it did not wait");
    DO(w, writeback_take, .worker = 1, .attachment = w->attachment, .slots = 8);
    EXPECT(w, ANSWER(w, writeback_take).tasks.count == 1, "there was no step");
    rig_commit(&w->rig);
    rig_crash(&w->rig, w->rig.committed);
    meta_allow_purge(w->rig.m);
    work_for(w, 500);
    EXPECT(w, user_calls(w, &c) == 0, "it still waits");
    check_all(w);
}

STORY(the_names_change_after_the_bucket_and_a_new_leader_continues)
{
    preload_all(w);
    each_of (c, all_kinds) {
        EXPECT(w, is_again(user_calls(w, c)), "it did not wait");
        work_for(w, 2000);
        EXPECT(w, (c->kind == MKDIR) == !!find(w->bucket, c->key), "the bucket lags at '%.96s'", c->key);
        rig_crash(&w->rig, w->rig.committed);
        meta_allow_purge(w->rig.m);
        check_name_is_as_expected(w, c->key);
        check_name_is_as_expected(w, *c->to ? c->to : c->key);
        EXPECT(w, user_calls(w, c) == 0, "it does not end");
        w->refuses = refuses_all; /* nothing is left to do */
        check_all(w);
        w->refuses = NULL;
    }
}

STORY(a_refused_change_leaves_nothing_behind_and_can_be_repeated)
{
    preload_all(w);
    each_of (c, all_kinds) {
        w->refuses = refuses_all;
        for (int twice = 0; twice < 2; twice++)
            EXPECT(w, user_waits(w, *c) == -EACCES, "'%.96s' was not refused", c->key);
        check_all(w);
        w->refuses = NULL;
        EXPECT(w, user_waits(w, *c) == 0, "'%.96s' failed", c->key);
    }
}

STORY(a_directory_that_is_filled_during_its_removal_keeps_nobody_waiting)
{
    const struct call directory = {REMOVE, "e/"}, file = {REMOVE, "e/late"};
    preload_all(w);
    EXPECT(w, is_again(user_calls(w, &directory)), "it did not wait");
    user_save(w, file.key, 0);
    EXPECT(w, user_calls(w, &directory) == -ENOTEMPTY, "it was not refused");
    work_for(w, 2000);
    EXPECT(w, is_again(user_calls(w, &file)), "it did not wait");
    work_for(w, 2000);
    EXPECT(w, user_calls(w, &file) == 0, "it waits until the intent expires");
    check_all(w);
}

STORY(a_directory_that_moved_halfway_returns)
{
    preload_all(w);
    w->refuses = refuses_below_y;
    EXPECT(w, user_waits(w, (struct call){RENAME, "x/", "z/"}) == -EACCES && find(w->bucket, "z/a"), "not halfway");
    check_all(w);
}

static const char *private_key;

static bool refuses_private(struct world *w, const struct task *t)
{
    const bool is_it = strcmp(t->object.key, private_key) == 0;
    EXPECT(w, is_it || !begins(t->object.key, private_key), "'%.96s' is public", t->object.key);
    return is_it && !(t->flags & WRITEBACK_CHECK);
}

static void user_changes_mode_of_x(struct world *w, uint32_t mode)
{
    DO(w, setattr, .inode = inode_at(w, TEXT("x")), .valid = SETATTR_MODE, .mode = mode);
    find(w->names, "x/")->mode = S_IFDIR | mode;
}

STORY(nothing_arrives_before_its_private_directory)
{
    preload_all(w);
    w->refuses = refuses_private;
    private_key = "x/";
    user_changes_mode_of_x(w, 0700);
    user_save(w, "x/y/new", 1);
    EXPECT(w, is_again(user_calls(w, &(struct call){RENAME, "a", "x/y/b"})), "it did not wait");
    work_for(w, 3000);
    EXPECT(w, tally(w).blocked == 2, "a close would get no error");
    private_key = "z/";
    check_all(w);
    EXPECT(w, user_waits(w, (struct call){RENAME, "x/", "z/"}) == -EACCES, "not refused");
    w->refuses = NULL;
    EXPECT(w, user_waits(w, (struct call){RENAME, "x/", "z/"}) == 0, "not renamed");
    check_all(w);
}

STORY(a_private_directory_gets_new_rights_during_its_rename)
{
    struct call rename = {RENAME, "x/", "z/"};
    preload_all(w);
    user_changes_mode_of_x(w, 0750);
    settle(w);
    for (int round = 0; !find(w->bucket, "z/"); round++) {
        EXPECT(w, round < 100 && is_again(user_calls(w, &rename)), "it did not wait");
        work(w);
        pass_time(w, 60);
    }
    EXPECT(w, !find(w->bucket, "z/a"), "nothing is left to move");
    user_changes_mode_of_x(w, 0700);
    EXPECT(w, user_waits(w, rename) == 0, "not renamed");
    check_all(w);
}

STORY(a_key_that_we_cannot_delete_brings_no_directory_into_the_namespace)
{
    preload_all(w);
    w->refuses = refuses_deletes;
    EXPECT(w, user_waits(w, (struct call){RENAME, "a", "x/y/b"}) == -EACCES, "not refused");
    work_for(w, 4000);
    w->refuses = refuses_that_copy;
    EXPECT(w, user_waits(w, (struct call){RENAME, "x/", "z/"}) == 0, "not renamed");
    work_for(w, 3000);
    EXPECT(w, find(w->bucket, "x/y/b"), "it is gone");
    check_name_is_as_expected(w, "x/");
    EXPECT(w, user_waits(w, (struct call){MKDIR, "x/"}) == 0, "not made");
    work_for(w, 3000);
    check_name_is_as_expected(w, "x/y/");
    w->refuses = NULL;
    check_all(w);
}

STORY(a_rename_that_has_overwritten_its_target_but_cannot_delete_ends_as_a_copy)
{
    preload_all(w);
    uint64_t replaced = inode_at(w, TEXT("b"));
    w->refuses = refuses_deletes;
    EXPECT(w, user_waits(w, (struct call){RENAME, "a", "b"}) == -EACCES, "not refused");
    memcpy(find(w->names, "b")->blocks, find(w->names, "a")->blocks, sizeof(w->names->blocks));
    check_all(w);
    EXPECT(w, inode_at(w, TEXT("b")) != replaced, "it shows the lost object");
}

STORY(the_change_of_a_caller_that_died_is_undone_unless_an_object_is_gone)
{
    const struct call calls[] = {{MKDIR, "q/"}, {REMOVE, "e/"}, {RENAME, "x/", "z/"}, {RENAME, "a", "b"}};
    preload_all(w);
    preload(w, "c");
    each_of (c, calls)
        user_calls(w, c);
    user_calls(w, &(struct call){REMOVE, "c"});
    find(w->names, "b")->key[0] = find(w->names, "c")->key[0] = '\0';
    find(w->names, "a")->key[0] = 'b';
    check_all(w);
    check_name_is_as_expected(w, "c");
}

STORY(open_files_keep_their_bytes_and_a_replaced_key_is_never_missing)
{
    preload_all(w);
    struct thing *open[] = {user_open(w, "b"), user_open(w, "x/a")};
    while (is_again(user_calls(w, &(struct call){RENAME, "a", "b"}))) {
        work_for(w, 100);
        EXPECT(w, find(w->bucket, "b"), "the key is missing");
    }
    EXPECT(w, user_waits(w, (struct call){REMOVE, "x/a"}) == 0 && !find(w->bucket, "x/a"), "the key is still there");
    settle(w);
    each_of (t, open) {
        check_readable(w, *t);
        user_close(w, *t);
    }
    check_all(w);
}

STORY(a_large_directory_is_renamed_while_others_work_and_leaders_and_workers_die)
{
    char key[KEY];
    const struct call c = {RENAME, "x/", "z/"};
    bounds_lower("writeback_page=4");
    preload_all(w);
    for (int n = 0; n < 150; n++) {
        snprintf(key, sizeof(key), "x/y/%03d", n);
        preload(w, key);
    }
    user_calls(w, &c);
    work_for(w, 800);
    user_save(w, "other", 1);
    DO(w, writeback_wait, .inode = find(w->names, "other")->inode, .flags = WRITEBACK_HURRY);
    while (!find(w->bucket, "other")) {
        EXPECT(w, tally(w).spreading, "a close waits for the rename");
        work_for(w, 100);
    }
    int r;
    for (int round = 1; is_again(r = user_calls(w, &c)); round++) {
        EXPECT(w, round < 2000, "the rename does not end");
        worker_take(w, TASKS);
        if (round % 17 == 0)
            w->tasks[0].phase = FREE;
        if (round % 23 == 0) {
            rig_crash(&w->rig, w->rig.committed);
            meta_allow_purge(w->rig.m);
        }
        work_for(w, 100);
        each_of (t, w->names) {
            strcpy(key, t->key);
            key[0] = 'z';
            EXPECT(w, t->key[0] != 'x' || find(w->bucket, t->key) || find(w->bucket, key), "'%.200s' has no name",
                   t->key);
        }
    }
    each_of (o, w->bucket)
        EXPECT(w, r == 0 && o->key[0] != 'x', "'%s' is left", o->key);
    check_all(w);
}

STORY(what_an_overlay_would_miss_in_the_bucket_is_refused)
{
    preload_all(w);
    const int r = ASK(w, setxattr, .inode = inode_at(w, TEXT("a")), .name = TEXT("trusted.overlay.metacopy"));
    EXPECT(w, r == -EOPNOTSUPP, "it gives %d", r);
    EXPECT(w, ASK(w, mknod, .parent = w->root, .name = TEXT("hidden"), .mode = S_IFCHR) == r, "a whiteout stays");
    DO(w, setxattr, .inode = inode_at(w, TEXT("a")), .name = TEXT("trusted.overlay.protattr"));
}

STORY(a_request_that_is_not_patient_is_told_to_retry)
{
    preload_all(w);
    w->rig.head.flags = 0;
    EXPECT(w, user_rename(w, "a", "c", false) == -CV_BUSY, "it would not understand");
}
