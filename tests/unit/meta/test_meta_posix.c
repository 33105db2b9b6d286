/* SPDX-License-Identifier: Apache-2.0 */
/* ACLs, flags and files without a name: what the kernel checks before a mount is asked, so that tests/system/posix
 * cannot show it. */
#include "tests/unit/meta/meta_rig.h"

#include <fcntl.h>

#define ACCESS  TEXT("system.posix_acl_access")
#define DEFAULT TEXT("system.posix_acl_default")

enum { OWNER = 1, USER = 2, OWNING_GROUP = 4, GROUP = 8, MASK = 16, OTHER = 32, ADA = 1000, STAFF = 50 };

static struct rig g;
static uint8_t acl[4096] = {2};

static uint32_t entry(uint32_t at, uint16_t tag, uint16_t rights, uint32_t id)
{
    put_le16(acl + at, tag);
    put_le16(acl + at + 2, rights);
    put_le32(acl + at + 4, id);
    return at + 8;
}

/* So many users from ADA on may write and execute, STAFF may execute, others may read. The mask takes executing
 * away. */
static struct text acl_of(uint32_t users)
{
    uint32_t n = entry(4, OWNER, 7, 0);
    for (uint32_t i = 0; i < users; i++)
        n = entry(n, USER, 3, ADA + i);
    n = entry(entry(n, OWNING_GROUP, 4, 0), GROUP, 1, STAFF);
    return key_of(acl, entry(entry(n, MASK, 6, 0), OTHER, 4, 0));
}

static uint32_t rights(uint64_t inode, uint32_t uid, uint32_t gid)
{
    uint32_t found = 0;
    g.head.uid = uid;
    g.head.gid = gid;
    for (uint32_t mask = 1; mask < 8; mask *= 2)
        found |= SEND(&g, access, .inode = inode, .mask = mask) == 0 ? mask : 0;
    g.head.uid = g.head.gid = 0;
    return found;
}

TEST(meta_posix_the_master_enforces_the_longest_inherited_acl_after_a_restart)
{
    rig_init(&g, NULL);
    ck_error(SEND(&g, setxattr, .inode = META_ROOT, .name = DEFAULT, .value = acl_of(251)), -E2BIG);
    ck_ok(SEND(&g, setxattr, .inode = META_ROOT, .name = DEFAULT, .value = acl_of(250)));
    ck_ok(SEND(&g, mkdir, .parent = META_ROOT, .name = TEXT("d"), .mode = 0777, .umask = 077));
    uint64_t d = g.q.response.mkdir.attr.inode;
    ck_assert_uint_eq(g.q.response.mkdir.attr.flags, INODE_ACL | INODE_DEFAULT_ACL);
    rig_commit(&g);
    rig_flush(&g);
    rig_crash(&g, g.log_count);
    ck_assert_uint_eq(rights(d, ADA + 249, 0), MAY_WRITE);
    ck_assert_uint_eq(rights(d, 7, STAFF), 0);
    ck_assert_uint_eq(rights(d, 7, 0), MAY_READ);
    ck_assert_uint_eq(rights(d, 7, 7), MAY_READ);
    g.head.uid = ADA;
    ck_error(SEND(&g, removexattr, .inode = d, .name = ACCESS), -EPERM);
    rig_fini(&g);
}

TEST(meta_posix_a_tree_with_long_acls_is_purged)
{
    rig_init(&g, NULL);
    ck_ok(SEND(&g, setxattr, .inode = META_ROOT, .name = DEFAULT, .value = acl_of(250)));
    ck_ok(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .mode = ATTACHMENT_SCRATCH));
    const struct msg_attachment_add_response m = g.q.response.attachment_add;
    for (int i = 0; i < 300; i++) {
        char name[16];
        snprintf(name, sizeof(name), "%d", i);
        make_file(&g, make_dir(&g, m.attr.inode, name), "f");
    }
    ck_ok(SEND(&g, attachment_remove, .attachment = m.attachment, .flags = ATTACHMENT_FORCE));
    rig_commit(&g);
    rig_purge_all(&g);
    ck_assert_uint_eq(g.m->now.inodes, 1);
    rig_fini(&g);
}

TEST(meta_posix_truncated_and_disordered_acls_are_refused)
{
    rig_init(&g, NULL);
    const struct text whole = acl_of(1);
    for (uint32_t n = 1; n < whole.n; n++)
        ck_error(SEND(&g, setxattr, .inode = META_ROOT, .name = ACCESS, .value = {whole.p, n}), n == 4 ? 0 : -EINVAL);
    for (uint16_t tag = 0; tag <= 64; tag++) {
        entry(12, tag, 7, ADA);
        ck_error(SEND(&g, setxattr, .inode = META_ROOT, .name = ACCESS, .value = whole), tag == USER ? 0 : -EINVAL);
    }
    rig_fini(&g);
}

TEST(meta_posix_flags_need_root)
{
    rig_init(&g, NULL);
    ck_error(SEND(&g, setattr, .inode = META_ROOT, .valid = SETATTR_FLAGS, .flags = INODE_ORPHAN), -EOPNOTSUPP);
    ck_ok(SEND(&g, setattr, .inode = META_ROOT, .valid = SETATTR_UID, .uid = ADA));
    g.head.uid = ADA;
    ck_error(SEND(&g, setattr, .inode = META_ROOT, .valid = SETATTR_FLAGS, .flags = INODE_APPEND), -EPERM);
    rig_fini(&g);
}

TEST(meta_posix_an_unnamed_file_is_linked_under_a_new_leader_or_purged)
{
    const uint32_t flags = O_RDWR | OPEN_UNNAMED;
    rig_init(&g, NULL);
    ck_ok(SEND(&g, create, .parent = META_ROOT, .flags = flags | O_EXCL));
    ck_error(SEND(&g, link, .inode = g.q.response.create.attr.inode, .parent = META_ROOT, .name = TEXT("f")), -ENOENT);
    ck_ok(SEND(&g, create, .parent = META_ROOT, .flags = flags));
    const struct msg_create_response f = g.q.response.create;
    rig_commit(&g);
    rig_crash(&g, g.log_count);
    ck_ok(meta_reassert(g.m, g.head.session, f.attr.inode, f.handle, flags));
    ck_ok(SEND(&g, link, .inode = f.attr.inode, .parent = META_ROOT, .name = TEXT("f")));
    ck_ok(SEND(&g, close, .inode = f.attr.inode, .handle = f.handle));
    meta_allow_purge(g.m);
    rig_purge_all(&g);
    ck_ok(look(&g, META_ROOT, "f"));
    ck_assert(g.m->now.inodes == 2 && g.m->now.orphans == 0);
    rig_fini(&g);
}
