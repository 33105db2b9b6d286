/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Vacant directories in writable attachments. Another tool deletes and publishes prefixes, and programs make random
 * changes through the inodes that they hold. SEED=n SEEDS=count choose the runs.
 */
#include "tests/unit/amount.h"
#include "tests/unit/meta/writeback_world.h"

#include "meta/step/meta_vacant.h"

#define DEPTH_MAX 4

/* What programs expect. The key of a directory ends with '/'. */
static struct expected {
    char key[KEY];
    uint64_t inode; /* of a directory; 0: no program has it yet */
    bool is_used, is_vacant, may_have_marker;
    bool is_moving; /* a rename above it may still be under way */
} all[THINGS];

static bool is_directory(const char *key)
{
    return !*key || key[strlen(key) - 1] == '/';
}

static struct expected *expected_at(const char *key)
{
    each_of (e, all)
        if (e->is_used && strcmp(e->key, key) == 0)
            return e;
    return NULL;
}

static struct expected *expected_parent(const char *key)
{
    char parent[KEY];
    return expected_at(string(parent, (struct text){key, (uint32_t)(last_name(key).p - key)}));
}

/* The directory "a/" for the file "a", and the reverse. */
static struct expected *rival_of(const char *key)
{
    char other[KEY];
    const size_t n = strlen(strcpy(other, key));
    strcpy(is_directory(key) ? other + n - 1 : other + n, is_directory(key) ? "" : "/");
    return expected_at(other);
}

static bool is_visible(const struct expected *e)
{
    return e && e->is_used && !e->is_vacant;
}

static void forget_tree(const struct expected *top)
{
    const struct expected was = top ? *top : (struct expected){};
    each_of (e, all)
        e->is_used &= !was.is_used || !is_at_or_below(e->key, was.key);
}

/* The name and the directories above it become visible. */
static struct expected *show_name(const char *key)
{
    char parent[KEY];
    struct expected *e = expected_at(key);
    if (*key) {
        show_name(string(parent, (struct text){key, (uint32_t)(last_name(key).p - key)}));
        forget_tree(rival_of(key));
    }
    for (struct expected *free = all; !e; free++)
        if (!free->is_used) {
            *(e = free) = (struct expected){.is_used = true};
            strcpy(e->key, key);
        }
    e->is_vacant = false;
    e->may_have_marker |= e->is_moving;
    return e;
}

static uint32_t visible_below(const struct expected *dir)
{
    uint32_t count = 0;
    each_of (e, all)
        count += e != dir && is_visible(e) && begins(e->key, dir->key);
    return count;
}

static bool bucket_has_below(struct world *w, const char *prefix)
{
    each_of (o, w->bucket)
        if (*o->key && begins(o->key, prefix))
            return true;
    return false;
}

static uint32_t depth_of(const char *key)
{
    uint32_t depth = 0;
    for (; *key; key++)
        depth += *key == '/';
    return depth;
}

/* A hidden directory has no path, and a visible one keeps its inode. */
static void check_names(struct world *w)
{
    each_of (e, all) {
        if (!e->is_used)
            continue;
        const int r = ASK(w, walk, .start = w->root, .path = text_of(e->key));
        const uint64_t inode = ANSWER(w, walk).attr.inode;
        EXPECT(w, r == (e->is_vacant ? -ENOENT : 0), "'%.96s': %s", e->key, cv_error_name(r));
        EXPECT(w, r < 0 || !e->inode || e->inode == inode, "'%.96s' has a new inode", e->key);
        if (!is_directory(e->key))
            continue;
        e->inode = e->inode ?: inode;
        uint32_t count = 0;
        each_of (child, all)
            count += is_visible(child) && *child->key && expected_parent(child->key) == e;
        DO(w, readdir, .inode = e->inode);
        EXPECT(w, ANSWER(w, readdir).entries.count == count, "'%.96s' lists other names", e->key);
    }
}

static void check_bucket(struct world *w)
{
    settle(w);
    each_of (o, w->bucket) {
        const struct expected *e = expected_at(o->key);
        EXPECT(w, !*o->key || (is_visible(e) && (!is_directory(o->key) || e->may_have_marker)),
               "nobody has asked for '%.96s'", o->key);
    }
    each_of (e, all)
        EXPECT(w, !is_visible(e) || !*e->key || bucket_has_below(w, e->key), "the bucket lacks '%.96s'", e->key);
    each_of (e, all)
        e->is_moving = false;
    check_fsck(w);
}

/* As cv refresh does, from the top down. */
static void refresh(struct world *w)
{
    pass_time(w, 100);
    for (uint32_t depth = 0; depth <= 2 * DEPTH_MAX; depth++)
        each_of (e, all) {
            if (!is_visible(e) || !is_directory(e->key) || depth_of(e->key) != depth)
                continue;
            const uint64_t inode = inode_at(w, text_of(e->key));
            w->compares = true;
            list(w, w->bucket, inode, e->key, w->rig.wall_ns);
            w->compares = false;
        }
}

static void tool_deletes(struct world *w, const char *prefix)
{
    check_bucket(w);
    TRACE("tool deletes '%s'", prefix);
    each_of (o, w->bucket)
        if (begins(o->key, prefix))
            o->key[0] = '\0';
    each_of (e, all) {
        const bool is_lost = *e->key && !bucket_has_below(w, e->key);
        e->is_used &= is_directory(e->key) || !begins(e->key, prefix);
        e->is_vacant |= is_lost;
        e->may_have_marker &= !is_lost;
    }
    refresh(w);
}

static void tool_publishes(struct world *w, const char *key)
{
    struct thing t = {.mode = S_IFREG | 0644};
    check_bucket(w);
    TRACE("tool publishes '%s'", key);
    add(w->bucket, (strcpy(t.key, key), &t));
    show_name(key);
    refresh(w);
}

#define CHANGE(w, name, ...)                                                                                           \
    for (int round_ = 0, r_; (r_ = ASK(w, name, __VA_ARGS__)); round_++, work(w), pass_time(w, 60))                    \
    EXPECT(w, is_again(r_) && round_ < 1000, #name ": %s", cv_error_name(r_))

static void create_file(struct world *w, const struct expected *dir, const char *key)
{
    TRACE("create '%s'", key);
    CHANGE(w, create, .parent = dir->inode, .name = last_name(key), .mode = 0644, .flags = O_RDWR);
    user_close(w, &(struct thing){.inode = ANSWER(w, create).attr.inode, .handle = ANSWER(w, create).handle});
    show_name(key);
}

static void note_departure(struct expected *dir)
{
    dir->may_have_marker |= !visible_below(dir);
}

static void remove_name(struct world *w, struct expected *e)
{
    struct expected *dir = expected_parent(e->key);
    TRACE("remove '%s'", e->key);
    if (is_directory(e->key))
        CHANGE(w, rmdir, .parent = dir->inode, .name = last_name(e->key));
    else
        CHANGE(w, unlink, .parent = dir->inode, .name = last_name(e->key));
    forget_tree(e);
    note_departure(dir);
}

/* A rename gives a marker to each directory that is visible when write-back moves it. */
static void move_name(struct world *w, struct expected *moved, const struct expected *to, const char *key)
{
    const struct expected was = *moved;
    struct expected *dir = expected_parent(was.key);
    TRACE("rename '%s' '%s'", was.key, key);
    CHANGE(w, rename, .parent = dir->inode, .name = last_name(was.key), .new_parent = to->inode,
           .new_name = last_name(key));
    forget_tree(show_name(key));
    each_of (e, all)
        if (e->is_used && is_at_or_below(e->key, was.key)) {
            const struct expected old = *e;
            strcpy(stpcpy(e->key, key), old.key + strlen(was.key));
            e->may_have_marker = !e->is_vacant;
            e->is_moving = true;
        }
    note_departure(dir);
}

static struct expected *pick(struct world *w, bool directory)
{
    for (;;) {
        struct expected *e = &all[roll(w, array_size(all))];
        if (e->is_used && (!directory || is_directory(e->key)))
            return e;
    }
}

static bool may_move(const struct expected *e, const char *key)
{
    const struct expected *replaced = expected_at(key);
    bool may = *e->key && is_visible(e) && is_directory(e->key) == is_directory(key) && !begins(key, e->key) &&
               !is_visible(rival_of(key)) && !(replaced && is_directory(key) && visible_below(replaced));
    each_of (below, all)
        may &= !below->is_used || !begins(below->key, e->key) ||
               depth_of(below->key) - depth_of(e->key) + depth_of(key) <= DEPTH_MAX;
    return may;
}

static void act(struct world *w)
{
    static const char *const names[] = {"a/", "b/", "a/", "b/", "f", "f", "a"};
    struct expected *dir = pick(w, true), *other = pick(w, false);
    char key[KEY];
    strcpy(stpcpy(key, dir->key), names[roll(w, array_size(names))]);
    const bool is_free = !is_visible(expected_at(key)) && !is_visible(rival_of(key)) && depth_of(key) <= DEPTH_MAX;
    const uint32_t what = roll(w, 10);
    if (what < 2 && *dir->key && is_visible(dir)) {
        tool_deletes(w, dir->key);
    } else if (what == 2 && is_free) {
        tool_publishes(w, is_directory(key) ? strcat(key, "f") : key);
    } else if (what < 6 && is_free && !is_directory(key)) {
        create_file(w, dir, key);
    } else if (what < 6 && is_free) {
        TRACE("mkdir '%s'", key);
        CHANGE(w, mkdir, .parent = dir->inode, .name = last_name(key), .mode = 0755);
        EXPECT(w, !goes_first(w) || find(w->bucket, key), "'%.96s' came here first", key);
        show_name(key)->may_have_marker = true;
    } else if (what == 6 && *other->key && is_visible(other) && (!is_directory(other->key) || !visible_below(other))) {
        remove_name(w, other);
    } else if (what > 6 && may_move(other, key)) {
        move_name(w, other, dir, key);
    }
}

static void random_story(struct world *w)
{
    memset(all, 0, sizeof(all));
    w->vacates = true;
    w->rig.evict_chance = roll(w, 2) * 3;
    tool_publishes(w, "a/b/a/f");
    for (int step = 0; step < 80; step++) {
        check_names(w);
        act(w);
        work_for(w, 100 * roll(w, 3));
        if (roll(w, 4) == 0)
            rig_flush(&w->rig);
    }
    check_bucket(w);
    check_names(w);
    check_no_rows(w);
}

static void play_seeds(uint8_t mode)
{
    const uint64_t first = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1;
    for (uint64_t seed = first; seed < first + amount_from("SEEDS", 60); seed++) {
        const char *why = play(random_story, seed, mode);
        ck_assert_msg(!*why, "seed %" PRIu64 ": %s", seed, why);
    }
}

TEST(with_rw_directories_outlive_their_objects_and_get_no_marker)
{
    play_seeds(ATTACHMENT_CACHE);
}

TEST(in_mode_fs_directories_outlive_their_objects_and_get_no_marker)
{
    play_seeds(ATTACHMENT_FS);
}

STORY(rmdir_drops_more_than_a_page_of_vacant_directories)
{
    char key[KEY];
    w->vacates = true;
    preload(w, "d/");
    const uint64_t d = inode_at(w, TEXT("d"));
    for (uint32_t n = 0; n < VACANT_PAGE + 10; n++) {
        struct meta_request q;
        snprintf(key, sizeof(key), "%u", n);
        struct meta_import_name name = {text_of(key), .directory = true};
        struct buf vacated cleanup(buf_fini) = {};
        for (int gone = 0; gone < 2; name.gone = ++gone) {
            struct meta_import one = {d, w->rig.wall_ns, &name, .count = 1, .vacated = &vacated};
            meta_request_init(&q);
            meta_request_import(&q, &one);
            ck_ok(rig_run(&w->rig, &q));
            meta_request_fini(&q);
        }
        EXPECT(w, vacated.n, "it is not vacant");
    }
    EXPECT(w, user_waits(w, (struct call){REMOVE, "d/"}) == 0, "it is not removed");
    settle(w);
    check_equal(w);
    check_no_rows(w);
}
