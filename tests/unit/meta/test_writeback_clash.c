/* SPDX-License-Identifier: Apache-2.0 */
/* Files take the names of directories, in stores that cannot have both. WRITEBACK_SEEDS=n runs more seeds, from
 * WRITEBACK_SEED on. */
#define THINGS 640
#define KEY    704
#include "base/bound.h"
#include "tests/unit/meta/writeback_acts.h"
#include "tests/unit/meta/writeback_overwrites.h"

#define MANY 140 /* more than any page */

static bool deletes_full_directories; /* their markers, as some buckets do */
static uint32_t refusals;

static uint32_t clash(struct world *w, const struct task *t)
{
    const char *key = t->object.key;
    const size_t n = strlen(key);
    const bool deletes = t->report.step == WRITEBACK_DELETE, directory = S_ISDIR(t->object.mode);
    uint32_t error = 0;
    each_of (o, w->bucket) {
        if (o->key[0] != key[0])
            continue;
        if (deletes && directory && !deletes_full_directories && begins(o->key, key) && o->key[n])
            error = ENOTEMPTY;
        if (!deletes && !directory && begins(o->key, key) && o->key[n] == '/')
            error = EISDIR;
        if (!deletes && begins(key, o->key) && key[strlen(o->key)] == '/')
            error = ENOTDIR;
    }
    refusals += error != 0;
    return error;
}

static void forget_refusals(void)
{
    refusals = 0;
}

static void play_in_both(void (*story)(struct world *), uint64_t seed)
{
    for (int kind = 0; kind < 2; kind++) {
        deletes_full_directories = kind;
        world_reset = forget_refusals;
        const char *why = play(story, seed, ATTACHMENT_FS);
        ck_assert_msg(!*why, "WRITEBACK_SEED=%" PRIu64 ", store %d: %s", seed, kind, why);
    }
}

#define CLASH(name)                                                                                                    \
    static void name##_story(struct world *w);                                                                         \
    TEST_TIMEOUT(name, 120)                                                                                            \
    {                                                                                                                  \
        play_in_both(name##_story, 1);                                                                                 \
    }                                                                                                                  \
    static void name##_story(struct world *w)

static const char *join(const char *a, const char *b)
{
    static char key[KEY];
    strcpy(stpcpy(key, a), b);
    return key;
}

static void preload_many(struct world *w, const char *directory, int count, const char *suffix)
{
    char key[KEY];
    w->clash = clash;
    preload(w, directory);
    for (int n = 0; n < count; n++) {
        snprintf(key, sizeof(key), "%.680s%d%.2s", directory, n, suffix);
        preload(w, key);
    }
}

static void remove_tree(struct world *w, const char *directory)
{
    for (int n = THINGS - 1; n >= 0; n--)
        if (begins(w->names[n].key, directory))
            EXPECT(w, user_remove(w, &w->names[n]) == 0, "it is not removed");
}

static void await_key(struct world *w, const char *key)
{
    for (int n = 0; !find(w->bucket, key); n++) {
        EXPECT(w, n < 600, "the file does not arrive");
        work_for(w, 100);
    }
}

static void drain(struct world *w)
{
    close_all(w);
    settle(w);
    check_equal(w);
    check_no_rows(w);
}

CLASH(a_long_queue_of_directories_hides_no_key)
{
    preload_many(w, "a/", MANY, "/");
    preload_many(w, "x/", 2, "/");
    user_save(w, "slow", 2);
    remove_tree(w, "a/");
    remove_tree(w, "x/");
    struct task slow = {};
    work_except(w, "slow", &slow);
    for (int n = 0; n < 100; n++) { /* by then they are looked at rarely */
        pass_time(w, 1000);
        task_report(w, &slow);
        work(w);
        work(w);
    }
    user_save(w, "x", 2);
    work_except(w, "slow", &slow);
    EXPECT(w, find(w->bucket, "x") && !refusals, "the file has not arrived at once");
    EXPECT(w, tally(w).deleted == 3, "other keys have not waited for the upload");
    end_slowly(w, &slow);
}

static void remove_open_files(struct world *w)
{
    preload_many(w, "a/", MANY, "");
    preload_many(w, "x/", 2, "");
    each_of (t, w->names)
        if (S_ISREG(t->mode) && t->key[0])
            user_remove(w, user_open(w, t->key));
    settle(w);
    remove_tree(w, "x/");
}

CLASH(many_removed_files_that_are_open_hide_no_key)
{
    remove_open_files(w);
    work_for(w, 10000);
    user_save(w, "x", 1);
    await_key(w, "x");
    EXPECT(w, !refusals, "%u refusals", refusals);
    drain(w);
}

CLASH(deep_keys_go_and_their_neighbours_wait_for_the_upload)
{
    char deep[KEY] = "", x[KEY];
    struct task slow = {};
    for (int n = 0; n < 70; n++)
        preload(w, strcat(deep, "seventy/"));
    preload_many(w, join(deep, "a/"), MANY, "");
    preload_many(w, join(deep, "x/"), 2, "");
    user_save(w, "huge", 2);
    remove_tree(w, join(deep, "a/"));
    remove_tree(w, join(deep, "x/"));
    user_save(w, strcpy(x, join(deep, "x")), 2);
    work_except(w, "huge", &slow);
    EXPECT(w, find(w->bucket, x) && tally(w).deleted == 3 && !refusals, "%u refusals", refusals);
    end_slowly(w, &slow);
}

TEST_TIMEOUT(a_key_is_found_below_a_name_of_any_length, 120)
{
    for (int length = 237; length <= 242; length++) {
        char name[KEY] = "";
        struct world *volatile w = world_new(1, ATTACHMENT_FS, ATTACHMENT_WRITEBACK);
        memset(name, 'x', (size_t)length);
        refusals = 0;
        if (setjmp(w->broken) == 0) {
            preload_many(w, join(name, "/"), 1, "");
            user_open(w, join(name, "/0"));
            remove_tree(w, name);
            user_save(w, name, 1);
            await_key(w, name);
            drain(w);
        }
        ck_assert_str_eq(w->why, "");
        ck_assert_uint_eq(refusals, 0);
        world_free(w);
    }
}

static bool refuses_deletes_of_files(struct world *w, const struct task *t)
{
    return t->report.step == WRITEBACK_DELETE && !S_ISDIR(t->object.mode);
}

CLASH(a_directory_outlasts_a_delete_below_it_that_fails_for_long)
{
    preload_many(w, "x/", 1, "");
    w->refuses = refuses_deletes_of_files;
    remove_tree(w, "x/");
    user_save(w, "x", 1);
    work_for(w, 100000);
    w->refuses = NULL;
    drain(w);
}

/* The file waits for x/, and x/ for x/d/, whose rename waits for a deletion that fails. */
CLASH(a_directory_that_is_stuck_gives_up_its_old_key)
{
    preload_many(w, "x/", 0, "");
    preload(w, "x/d/");
    preload(w, "y");
    w->refuses = refuses_deletes_of_files;
    user_remove(w, find(w->names, "y"));
    user_rename(w, "x/d/", "y/", false);
    remove_tree(w, "x/");
    user_save(w, "x", 1);
    work_for(w, 10000);
    remove_tree(w, "y/");
    w->refuses = NULL;
    drain(w);
}

static bool refuses_x(struct world *w, const struct task *t)
{
    return strcmp(t->object.key, "x/") == 0;
}

/* Nothing claims x/, so the file begins its step. That fails, and a file with a step cannot move aside. */
CLASH(a_file_changes_places_with_a_directory_that_has_no_object_yet)
{
    w->clash = clash;
    w->refuses = refuses_x;
    preload(w, "y");
    user_mkdir(w, "x/");
    user_mkdir(w, "x/d/");
    await_key(w, "x/d/");
    user_rename(w, "x/", "t/", false);
    user_rename(w, "y", "x", false);
    user_rename(w, "t/", "y/", false);
    drain(w);
}

/* --- cost --- */

CLASH(a_removed_file_is_not_purged_in_vain_while_it_is_open)
{
    user_remove(w, user_open(w, "f"));
    pass_time(w, 2000);
    work(w);
    EXPECT(w, !tally(w).queued && !w->rig.m->purge_count, "a purge is going to fail");
    drain(w);
}

static int job_keys;
static bool job_is_deep;
static struct cost {
    uint64_t changes, reads, requests;
} cost;

static void replace_tree(struct world *w)
{
    char deep[KEY] = "x/";
    preload_many(w, "x/", job_is_deep ? 0 : job_keys, "");
    for (int n = 0; n < job_keys && job_is_deep; n++)
        preload(w, strcat(deep, "d/"));
    remove_tree(w, "x/");
    user_save(w, "x", 1);
    const uint64_t entries = w->rig.log_count, gets = w->rig.store.gets;
    for (cost = (struct cost){}; !find(w->bucket, "x"); cost.requests++) {
        EXPECT(w, cost.requests < 3000, "the file does not arrive");
        const uint64_t before = w->rig.log_count;
        rig_flush(&w->rig);
        work(w);
        pass_time(w, before == w->rig.log_count ? 500 : 1);
    }
    cost.reads = w->rig.store.gets - gets;
    for (uint64_t n = entries; n < w->rig.log_count; n++)
        cost.changes += w->rig.log[n]->op_count;
    EXPECT(w, !refusals && tally(w).deleted == job_keys + 1u, "%u refusals", refusals);
}

TEST_TIMEOUT(four_times_the_keys_cost_at_most_five_times_as_much, 120)
{
    for (int n = 0; n < 2; n++) {
        const bool deep = n;
        job_is_deep = deep;
        job_keys = deep ? 70 : 150;
        ck_assert_str_eq(play(replace_tree, 1, ATTACHMENT_FS), "");
        const struct cost small = cost;
        job_keys *= 4;
        ck_assert_str_eq(play(replace_tree, 1, ATTACHMENT_FS), "");
        ck_assert_uint_le(cost.requests, 5 * small.requests);
        ck_assert_uint_le(cost.changes, 5 * small.changes);
        ck_assert_uint_le(cost.reads, 5 * small.reads);
    }
}

/* Each file looks at the claim of each directory above it. */
static void rename_deep_files(struct world *w)
{
    char key[KEY], to[KEY];
    for (int n = 0; n < 30; n++) {
        char *end = key + sprintf(key, "x/%d/", n);
        for (int depth = 0; depth < 300; depth++)
            end = stpcpy(end, "d/");
        strcpy(end, "f");
        preload(w, key);
    }
    for (int n = 0; n < 30; n++) {
        strcpy(key, w->names[n].key);
        user_rename(w, key, strcpy(to, join(key, "g")), false);
    }
    DO(w, setattr, .inode = inode_at(w, TEXT("x")), .valid = SETATTR_MODE, .mode = 0700);
    rig_flush(&w->rig);
    rig_crash(&w->rig, w->rig.committed); /* no inode is in memory */
    meta_allow_purge(w->rig.m);
    pass_time(w, 2000);
    await_key(w, to);
}

TEST_TIMEOUT(deep_keys_that_need_more_rows_than_one_request_may_read_arrive, 120)
{
    ck_assert_str_eq(play(rename_deep_files, 1, ATTACHMENT_FS), "");
}

/* --- at random --- */

/* The key that has some name. If the name is free, one of the given kind. */
static struct thing *some_name(struct world *w, bool directory, char key[KEY])
{
    const struct thing *in = &w->names[roll(w, 10)];
    char *end = stpcpy(key, S_ISDIR(in->mode) && strlen(in->key) < 12 ? in->key : "");
    end = stpcpy(end, (const char *[]){"a", "b", "latest"}[roll(w, 3)]);
    struct thing *t = find(w->names, key) ?: find(w->names, join(key, "/"));
    strcpy(end, (t ? S_ISDIR(t->mode) : directory) ? "/" : "");
    return t;
}

static void user_acts(struct world *w)
{
    char key[KEY], to[KEY];
    const bool directory = roll(w, 2);
    struct thing *t = some_name(w, directory, key);
    if (overwrites && t && S_ISREG(t->mode) && roll(w, 2)) {
        user_overwrites(w, key);
    } else if (t && roll(w, 2)) {
        const struct thing *other = some_name(w, S_ISDIR(t->mode), to);
        if (!other || S_ISDIR(other->mode) == S_ISDIR(t->mode))
            user_begins(w, other && roll(w, 2) ? EXCHANGE : RENAME, key, to);
    } else if (t && roll(w, 3) == 0) {
        while (find(w->names, key))
            each_of (below, w->names)
                if (is_at_or_below(below->key, key))
                    user_remove(w, below);
    } else if (t && S_ISDIR(t->mode)) {
        DO(w, setattr, .inode = inode_at(w, text_of(key)), .valid = SETATTR_MODE, .mode = t->mode);
    } else if (!t && directory) {
        user_mkdir(w, key);
    } else {
        t = user_open(w, key);
        user_write(w, t, t->blocks[0] != 0);
        if (roll(w, 4))
            user_close(w, t);
    }
}

/* Nothing waits for a close, or for a timer of a minute. */
static void catch_up(struct world *w)
{
    uint64_t least = UINT64_MAX;
    each_of (t, w->names)
        if (t->handle && t->spills && !t->key[0]) /* it counts as pending until its close */
            user_close(w, t);
    for (int n = 0; tally(w).pending; n++) {
        if (tally(w).pending < least) {
            least = tally(w).pending;
            n = 0;
        }
        EXPECT(w, n < 200, "the queue stands still");
        for (uint64_t before = 0, turns = 0; before != w->rig.log_count && turns < 50; turns++) {
            before = w->rig.log_count;
            work(w);
        }
        pass_time(w, 200);
    }
}

static bool refuses_some(struct world *w, const struct task *t)
{
    return !(t->flags & WRITEBACK_AGAIN) && roll(w, 6) == 0;
}

static void random_life(struct world *w)
{
    w->clash = clash;
    w->renames = !begins(world_uri, "s3:");
    for (int step = 0; step < 600; step++) {
        struct thing *t = &w->names[roll(w, 16)];
        const uint32_t what = roll(w, 100);
        if (what < 25)
            for (uint32_t n = 1 + roll(w, 6); n > 0; n--)
                user_acts(w);
        else if (what < 35 && t->handle)
            user_close(w, t);
        else if (what < 45)
            worker_take(w, 1 + roll(w, 4));
        else if (what < 60)
            task_advance(w, &w->tasks[roll(w, 4)]);
        else if (what < 75)
            work(w);
        else if (what < 99)
            pass_time(w, roll(w, 900));
        else
            fail_over(w);
        if (t->inode && (t->key[0] || t->handle))
            check_readable(w, t);
        w->refuses = step % 200 < 199 && step > 200 ? refuses_some : NULL;
        if (step % 200 == 199)
            catch_up(w);
        if (overwrites && step % 10 == 9)
            label_objects(w);
    }
    drain(w);
}

static void live(uint64_t seed)
{
    bounds_lower(seed & 1 ? "writeback_page=2" : "writeback_page=128");
    world_uri = seed & 2 ? "file:///b" : "s3://b";
    play_in_both(random_life, seed);
}

TEST_TIMEOUT(the_store_ends_equal_to_the_namespace, 600)
{
    const uint64_t first = strtoull(getenv("WRITEBACK_SEED") ?: "1", NULL, 10),
                   count = strtoull(getenv("WRITEBACK_SEEDS") ?: "4", NULL, 10);
    for (uint64_t seed = first; seed < first + count; seed++)
        live(seed);
}

static void life_with_overwrites(struct world *w)
{
    random_life(w);
    check_fsck(w);
}

static const char *live_with_overwrites(uint64_t seed)
{
    world_uri = seed & 1 ? "s3://b" : "file:///b";
    bounds_lower(seed & 2 ? "writeback_page=2" : "writeback_page=128");
    deletes_full_directories = seed & 4;
    return play(life_with_overwrites, seed, ATTACHMENT_FS);
}

TEST_TIMEOUT(overwrites_keep_the_lineage, 600)
{
    play_overwrites(live_with_overwrites, 6);
}

TEST_TIMEOUT(a_directory_that_makes_way_in_vain_is_deleted_all_the_same, 120)
{
    live(104);
}

TEST_TIMEOUT(no_inode_waits_for_its_own_old_key, 120)
{
    live(700672);
    live(701182);
    live(701604);
    live(703438);
}

TEST_TIMEOUT(a_refused_upload_that_nobody_needs_waits_for_no_key, 120)
{
    live(702516);
}
