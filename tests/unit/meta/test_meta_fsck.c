/* SPDX-License-Identifier: Apache-2.0 */
/* What tests/system/health/fsck.bats cannot plant: a tree that differs from the rows, and repairs that come too
 * late. */
#include "tests/unit/meta/meta_rig.h"

#include <dirent.h>

#include "wire/check.h"

static struct rig g;

static struct rec_fsck_row scan(enum fsck_range range, uint64_t inode)
{
    ck_assert_int_eq(SEND(&g, fsck_scan, .range = range, .inode = inode), 0);
    return g.q.response.fsck_scan.self;
}

static void repair_memory(enum fsck_range range, uint64_t inode)
{
    struct rec_fsck_row row = scan(range, inode);
    ck_assert_int_eq(row.damage, DAMAGE_MEMORY_DIFFERS);
    ck_assert_int_eq(SEND(&g, fsck_repair, .row = row), 0);
    ck_assert_int_eq(scan(range, inode).damage, DAMAGE_NONE);
}

static void plant_name(uint64_t parent, const char *name, uint64_t child)
{
    tree_put_name(&g.m->tree, parent, text_of(name), (uint32_t)hash_bytes(parent, name, strlen(name)), child, DT_REG);
}

TEST(meta_fsck_finds_and_forgets_what_only_the_tree_believes)
{
    rig_init(&g, NULL);
    uint64_t lacks = make_dir(&g, META_ROOT, "lacks"), invents = make_dir(&g, META_ROOT, "invents");
    uint64_t f = make_file(&g, lacks, "f");
    rig_commit(&g);
    rig_flush(&g);
    plant_name(lacks, "f", 0);
    plant_name(invents, "ghost", f);
    ck_assert_int_eq(look(&g, lacks, "f"), -ENOENT);
    ck_assert_int_eq(look(&g, invents, "ghost"), 0);
    repair_memory(FSCK_DIRECTORY, lacks);
    repair_memory(FSCK_DIRECTORY, invents);
    tree_put_node(&g.m->tree, f, false, (struct text){}, 0);
    repair_memory(FSCK_ONE, f);
    ck_assert_int_eq(look(&g, lacks, "f"), 0);
    ck_assert_int_eq(look(&g, invents, "ghost"), -ENOENT);
    rig_fini(&g);
}

TEST(meta_fsck_repairs_nothing_that_has_changed_since_it_was_seen)
{
    rig_init(&g, NULL);
    uint64_t f = make_file(&g, META_ROOT, "f");
    struct rec_fsck_row row = {.parent = META_ROOT, .name = TEXT("f"), .inode = scan(FSCK_ONE, f).inode};
    ck_assert_int_eq(SEND(&g, link, .inode = f, .parent = META_ROOT, .name = TEXT("g")), 0);
    for (row.damage = DAMAGE_INODE_UNREADABLE; row.damage <= DAMAGE_KINDS; row.damage++) {
        int r = SEND(&g, fsck_repair, .row = row);
        ck_assert_msg(r == -ESTALE || r == -EINVAL || row.damage == DAMAGE_ROWS_STRAY, "damage %u: %d", row.damage, r);
    }
    ck_assert_int_eq(look(&g, META_ROOT, "f"), 0);
    ck_assert_uint_eq(scan(FSCK_ONE, f).inode.nlink, 2);
    rig_fini(&g);
}

TEST(meta_fsck_refuses_users_and_pages_of_another_range)
{
    rig_init(&g, NULL);
    ck_assert_int_eq(SEND(&g, fsck_scan, .range = FSCK_RANGES), -EINVAL);
    ck_assert_int_eq(SEND(&g, fsck_scan, .range = FSCK_XATTRS, .after = TEXT("M")), -EINVAL);
    g.head.uid = 1000;
    ck_assert_int_eq(SEND(&g, fsck_scan, .range = FSCK_NAMES), -EPERM);
    ck_assert_int_eq(SEND(&g, fsck_repair, .row.damage = DAMAGE_MEMORY_DIFFERS), -EPERM);
    rig_fini(&g);
}
