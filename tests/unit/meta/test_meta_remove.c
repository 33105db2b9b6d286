/* SPDX-License-Identifier: Apache-2.0 */
/* Removing a tree in steps: it does what single removals would, with work that grows as the tree does. */
#include "tests/unit/meta/meta_rig.h"

#include <fcntl.h>

#include "base/bound.h"

static struct rig g;
static uint64_t removed, steps;

static void make_files(uint64_t dir, uint32_t count)
{
    char name[16];
    for (uint32_t i = 0; i < count; i++) {
        sprintf(name, "f%05u", i);
        make_file(&g, dir, name);
        if (i % 100 == 99)
            rig_commit(&g);
    }
}

/* Returns the names below dir. */
static uint64_t make_tree(uint64_t dir, unsigned depth)
{
    uint64_t names = depth;
    make_files(dir, depth);
    for (char name[] = "a"; depth && name[0] < 'k'; name[0] += 4)
        names += 1 + make_tree(make_dir(&g, dir, name), depth - 1);
    return names;
}

/* Only the base has the rows. */
static void restart(void)
{
    rig_commit(&g);
    rig_flush(&g);
    rig_crash(&g, g.log_count);
    meta_allow_purge(g.m);
}

/* 1: the directory is empty. */
static int step(uint64_t dir)
{
    int r = SEND(&g, remove_below, .inode = dir);
    removed += r == 0 ? g.q.response.remove_below.removed : 0;
    ck_assert_uint_lt(++steps, 10000);
    return r < 0 ? r : g.q.response.remove_below.end;
}

static int remove_all(uint64_t dir)
{
    int r;
    while ((r = step(dir)) == 0)
        rig_commit(&g);
    return r;
}

TEST(meta_remove_a_tree_goes_whole_among_evictions_undone_batches_and_crashes)
{
    bounds_lower("meta_remove_names=7");
    rig_init(&g, &(struct meta_options){});
    const uint64_t top = make_dir(&g, META_ROOT, "top"), outside = make_file(&g, META_ROOT, "outside");
    make_tree(top, 4);
    ck_ok(SEND(&g, link, .inode = outside, .parent = top, .name = TEXT("link")));
    restart();
    g.evict_chance = 3;
    for (int r = 0; r == 0;) {
        r = step(top);
        ck_assert_int_ge(r, 0);
        if (r == 0 && steps % 5 == 0)
            meta_batch_undo(g.m, meta_batch_now(g.m).number); /* names come back before the bookmark */
        else if (steps % 7 == 0)
            restart();
        else
            rig_commit(&g);
    }
    ck_ok(SEND(&g, rmdir, .parent = META_ROOT, .name = TEXT("top")));
    ck_ok(SEND(&g, getattr, .inode = outside));
    ck_assert_uint_eq(g.q.response.getattr.attr.nlink, 1);
    rig_commit(&g);
    rig_purge_all(&g);
    ck_assert_uint_eq(g.m->now.inodes, 2);
    rig_fini(&g);
}

TEST(meta_remove_a_cold_tree_takes_few_requests_and_reads_each_row_about_once)
{
    rig_init(&g, &(struct meta_options){});
    const uint64_t top = make_dir(&g, META_ROOT, "top");
    make_files(make_dir(&g, top, "large"), 20000);
    const uint64_t names = 20001 + make_tree(top, 6);
    restart();
    removed = steps = g.store.gets = g.store.scanned = 0;
    ck_assert_int_eq(remove_all(top), 1);
    ck_assert_uint_eq(removed, names);
    ck_assert_uint_lt(steps, names / 400);
    ck_assert_uint_lt(g.store.gets, names / 10);
    ck_assert_uint_lt(g.store.scanned, 3 * names); /* a name and an inode each */
    rig_fini(&g);
}

TEST(meta_remove_a_detached_tree_is_purged_without_reading_its_names_again)
{
    enum { FILES = 10000 };
    rig_init(&g, &(struct meta_options){});
    ck_ok(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .mode = ATTACHMENT_SCRATCH));
    const struct msg_attachment_add_response m = g.q.response.attachment_add;
    make_files(m.attr.inode, FILES);
    restart();
    ck_ok(SEND(&g, attachment_remove, .attachment = m.attachment, .flags = ATTACHMENT_FORCE));
    g.store.scanned = 0;
    rig_commit(&g);
    rig_purge_all(&g);
    ck_assert_uint_eq(g.m->now.inodes, 1);
    ck_assert_uint_lt(g.store.scanned, 3 * FILES);
    rig_fini(&g);
}

TEST(meta_remove_a_tree_that_is_detached_half_removed_is_purged)
{
    char name[META_NAME_MAX + 1] = {};
    bounds_lower("meta_remove_names=2");
    rig_init(&g, &(struct meta_options){});
    ck_ok(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .mode = ATTACHMENT_SCRATCH));
    const struct msg_attachment_add_response m = g.q.response.attachment_add;
    memset(name, 'd', META_NAME_MAX);
    make_files(make_dir(&g, m.attr.inode, name), 10);
    restart();
    ck_assert_int_eq(step(m.attr.inode), 0);
    ck_assert_uint_gt(bookmark_get(&g.m->bookmarks, m.attr.inode).n, META_NAME_MAX);
    ck_ok(SEND(&g, attachment_remove, .attachment = m.attachment, .flags = ATTACHMENT_FORCE));
    rig_commit(&g);
    rig_purge_all(&g);
    ck_assert_uint_eq(g.m->now.inodes, 1);
    rig_fini(&g);
}

TEST(meta_remove_stops_at_what_the_caller_may_not_remove)
{
    rig_init(&g, &(struct meta_options){});
    const uint64_t top = make_dir(&g, META_ROOT, "top"), closed = make_dir(&g, top, "b");
    make_file(&g, top, "a");
    make_file(&g, top, "c");
    const uint64_t inner = make_file(&g, closed, "inner");
    ck_ok(SEND(&g, setattr, .inode = top, .valid = SETATTR_MODE, .mode = 0777));
    ck_ok(SEND(&g, setattr, .inode = closed, .valid = SETATTR_MODE, .mode = 0755));
    g.head.uid = 1000;
    ck_error(remove_all(top), -EACCES);
    ck_error(look(&g, top, "a"), -ENOENT);
    ck_ok(look(&g, closed, "inner"));

    g.head.uid = 0;
    ck_ok(SEND(&g, setattr, .inode = inner, .valid = SETATTR_FLAGS, .flags = INODE_IMMUTABLE));
    ck_error(remove_all(top), -EPERM);
    ck_ok(SEND(&g, setattr, .inode = inner, .valid = SETATTR_FLAGS));

    ck_ok(SEND(&g, attachment_add, .parent = top, .name = TEXT("bucket"), .mode = ATTACHMENT_SCRATCH));
    const uint64_t attached = g.q.response.attachment_add.attr.inode;
    make_file(&g, attached, "kept");
    ck_error(remove_all(top), -EBUSY);
    ck_error(look(&g, top, "b"), -ENOENT);
    ck_ok(look(&g, attached, "kept"));
    ck_ok(look(&g, top, "c"));
    rig_fini(&g);
}

TEST(meta_remove_does_not_pass_a_directory_that_the_caller_may_not_search)
{
    rig_init(&g, &(struct meta_options){});
    const uint64_t top = make_dir(&g, META_ROOT, "top"), below = make_dir(&g, top, "below");
    make_file(&g, below, "kept");
    ck_ok(SEND(&g, setattr, .inode = top, .valid = SETATTR_MODE, .mode = 0744));
    ck_ok(SEND(&g, setattr, .inode = below, .valid = SETATTR_MODE, .mode = 0777));
    g.head.uid = 1000;
    ck_error(remove_all(top), -EACCES);
    ck_ok(look(&g, below, "kept"));
    rig_fini(&g);
}

TEST(meta_remove_each_name_gets_its_entry_in_the_trash)
{
    rig_init(&g, &(struct meta_options){.trash_ms = 1000000});
    ck_ok(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .mode = ATTACHMENT_SCRATCH));
    const struct msg_attachment_add_response m = g.q.response.attachment_add;
    const uint64_t names = make_tree(m.attr.inode, 3);
    ck_assert_int_eq(remove_all(m.attr.inode), 1);
    ck_ok(SEND(&g, trash_list, .attachment = m.attachment, .from_ns = 1));
    ck_assert_uint_eq(g.q.response.trash_list.entries.count, names);
    rig_fini(&g);
}

TEST(meta_remove_handles_names_too_long_for_the_bookmark_and_refuses_too_deep_a_tree)
{
    char name[META_NAME_MAX + 1] = {};
    bounds_lower("meta_remove_names=2");
    rig_init(&g, &(struct meta_options){});
    const uint64_t top = make_dir(&g, META_ROOT, "top");
    uint64_t dir = top;
    for (int depth = 0; depth < 20; depth++) {
        memset(name, 'z', META_NAME_MAX);
        make_file(&g, dir, name);
        memset(name, 'm', depth % 2 ? META_NAME_MAX : 1);
        dir = make_dir(&g, dir, name);
    }
    ck_assert_int_eq(remove_all(top), 1);
    dir = top;
    for (int depth = 0; depth < 200; depth++)
        dir = make_dir(&g, dir, "d");
    ck_error(remove_all(top), -ELOOP);
    rig_fini(&g);
}
