/* SPDX-License-Identifier: Apache-2.0 */
/* A key with an id map: its clients' users 0 to 999 are 100000 and up, and their groups 200000 and up. */
#include "tests/unit/meta/meta_rig.h"

#include "auth/id_map_text.h"
#include "wire/meta_flags.h"

enum { USERS = 100000, GROUPS = 200000, ANONYMOUS = 777, FOREIGN = 5000 };
enum { OWNER = 1, USER = 2, OWNING_GROUP = 4, GROUP = 8, MASK = 16, OTHER = 32, ACL_BYTES = 4 + 6 * 8 };

#define ACL_NAME TEXT("system.posix_acl_access")

static struct rig g;
static struct buf map;
static uint64_t top;

static void begin(void)
{
    rig_init(&g, NULL);
    ck_ok(id_map_parse(&map, ID_USER, "0:100000:1000"));
    ck_ok(id_map_parse(&map, ID_GROUP, "0:200000:1000"));
    top = make_dir(&g, META_ROOT, "top");
    ck_ok(SEND(&g, setattr, .inode = top, .valid = SETATTR_MODE, .mode = 0777));
}

static void end(void)
{
    buf_fini(&map);
    map = (struct buf){};
    rig_fini(&g);
}

/* As the daemon passes it on. */
static int send_mapped(uint16_t type, void *message, uint32_t user, struct text groups)
{
    if (type != MSG_capability)
        *(struct rec_op_head *)message = (struct rec_op_head){g.head.session, 0, ++g.sequence, user, user, groups};
    g.body.n = 0;
    ck_ok(wire_encode(message_desc(type), message, &g.body));
    meta_request_reset(&g.q);
    ck_ok(meta_request_decode(&g.q, type, g.body.p, g.body.n));
    g.q.rights = (struct meta_rights){.holder = HOLDER_KEY | 1,
                                      .squash = SQUASH_UNMAPPED,
                                      .uid = ANONYMOUS,
                                      .gid = ANONYMOUS,
                                      .id_map = key_of(map.p, (uint32_t)map.n)};
    int r = meta_request_squash(&g.q, type);
    return r < 0 ? r : rig_run(&g, &g.q);
}

#define AS(user, name, ...)        send_mapped(MSG_##name, &(struct msg_##name){__VA_ARGS__}, user, TEXT(""))
#define IN(group, user, name, ...) send_mapped(MSG_##name, &(struct msg_##name){__VA_ARGS__}, user, packed(group))
#define assert_owner(attr, user, group)                                                                                \
    ck_assert_msg((attr).uid == (user) && (attr).gid == (group), "%u:%u", (attr).uid, (attr).gid)

static struct text packed(uint32_t group)
{
    static uint8_t bytes[4];
    put_le32(bytes, group);
    return key_of(bytes, sizeof(bytes));
}

static uint64_t file_of(const char *name, uint32_t uid, uint32_t gid, uint32_t mode)
{
    uint64_t f = make_file(&g, top, name);
    ck_ok(SEND(&g, setattr, .inode = f, .valid = SETATTR_UID | SETATTR_GID | SETATTR_MODE, .uid = uid, .gid = gid,
               .mode = mode));
    return f;
}

/* The user may read and write, and the group may read. */
static struct text acl_of(uint32_t user, uint32_t group)
{
    static uint8_t acl[ACL_BYTES] = {2};
    const uint32_t entries[][3] = {{OWNER, 6}, {USER, 6, user}, {OWNING_GROUP}, {GROUP, 4, group}, {MASK, 6}, {OTHER}};
    for (size_t i = 0; i < array_size(entries); i++) {
        put_le32(acl + 4 + 8 * i, entries[i][0] | entries[i][1] << 16);
        put_le32(acl + 8 + 8 * i, entries[i][2]);
    }
    return key_of(acl, sizeof(acl));
}

static uint8_t at_workers(uint64_t inode)
{
    uint8_t bytes[8];
    put_le64(bytes, inode);
    ck_ok(AS(0, capability, .inodes = key_of(bytes, sizeof(bytes))));
    return (uint8_t)g.q.response.capability.rights.p[0];
}

TEST(callers_are_mapped_in_and_owners_out)
{
    begin();
    ck_ok(AS(0, mkdir, .parent = top, .name = TEXT("root's"), .mode = 0755));
    assert_owner(g.q.response.mkdir.attr, 0, 0);
    assert_owner(g.q.response.mkdir.parent, ID_UNKNOWN, ID_UNKNOWN);
    ck_ok(look(&g, top, "root's"));
    assert_owner(g.q.response.lookup.attr, USERS, GROUPS);
    ck_ok(AS(1000, mkdir, .parent = top, .name = TEXT("unmapped"), .mode = 0755));
    ck_ok(look(&g, top, "unmapped"));
    assert_owner(g.q.response.lookup.attr, ANONYMOUS, ANONYMOUS);
    ck_assert_int_eq(AS(0, mkdir, .parent = META_ROOT, .name = TEXT("x")), -EACCES);
    ck_assert_int_eq(AS(USERS, access, .inode = file_of("private", USERS, 0, 0600), .mask = MAY_READ), -EACCES);
    end();
}

TEST(supplementary_groups_count_only_through_the_map)
{
    begin();
    uint64_t ours = file_of("ours", FOREIGN, GROUPS + 50, 0040), theirs = file_of("theirs", FOREIGN, 50, 0040);
    ck_ok(IN(50, 7, access, .inode = ours, .mask = MAY_READ));
    ck_assert_int_eq(IN(GROUPS + 50, 7, access, .inode = ours, .mask = MAY_READ), -EACCES);
    ck_assert_int_eq(IN(50, 7, access, .inode = theirs, .mask = MAY_READ), -EACCES);
    uint64_t f = file_of("f", USERS + 7, GROUPS + 7, 0600);
    ck_ok(IN(50, 7, setattr, .inode = f, .valid = SETATTR_UID | SETATTR_GID, .uid = 7, .gid = 50));
    assert_owner(g.q.response.setattr.attr, 7, 50);
    ck_assert_int_eq(IN(1000, 7, setattr, .inode = f, .valid = SETATTR_GID, .gid = 1000), -EINVAL);
    ck_assert_int_eq(AS(7, setattr, .inode = f, .valid = SETATTR_UID, .uid = USERS + 7), -EINVAL);
    ck_ok(look(&g, top, "f"));
    assert_owner(g.q.response.lookup.attr, USERS + 7, GROUPS + 50);
    end();
}

TEST(acls_are_mapped_both_ways)
{
    begin();
    uint64_t f = file_of("f", USERS + 7, GROUPS + 7, 0600);
    ck_ok(AS(7, setxattr, .inode = f, .name = ACL_NAME, .value = acl_of(8, 9)));
    ck_ok(SEND(&g, getxattr, .inode = f, .name = ACL_NAME));
    ck_assert(text_equal(g.q.response.getxattr.value, acl_of(USERS + 8, GROUPS + 9)));
    ck_ok(AS(8, access, .inode = f, .mask = MAY_WRITE));
    ck_assert_int_eq(AS(7, setxattr, .inode = f, .name = ACL_NAME, .value = acl_of(8, 1000)), -EINVAL);
    ck_ok(SEND(&g, setxattr, .inode = f, .name = ACL_NAME, .value = acl_of(FOREIGN, GROUPS + 9)));
    ck_ok(AS(7, getxattr, .inode = f, .name = ACL_NAME));
    ck_assert(text_equal(g.q.response.getxattr.value, acl_of(ID_UNKNOWN, 9)));
    ck_ok(id_map_parse(&map, ID_USER, "65534:300000:1"));
    ck_assert_int_eq(AS(7, setxattr, .inode = f, .name = ACL_NAME, .value = acl_of(ID_UNKNOWN, 9)), -EINVAL);
    end();
}

TEST(at_workers_the_key_has_the_rights_of_the_ids_in_its_map)
{
    const uint8_t reads = FILE_STAT | FILE_READ, all = reads | FILE_WRITE;
    begin();
    ck_assert_uint_eq(at_workers(file_of("owner", USERS + 7, FOREIGN, 0)), all);
    ck_assert_uint_eq(at_workers(file_of("group", FOREIGN, GROUPS + 7, 0640)), reads);
    ck_assert_uint_eq(at_workers(file_of("others", FOREIGN, GROUPS + 7, 0604)), reads);
    ck_assert_uint_eq(at_workers(file_of("same numbers", 7, 7, 0660)), FILE_STAT);
    uint64_t f = file_of("root's", 0, 0, 0660);
    ck_assert_uint_eq(at_workers(f), FILE_STAT);
    ck_ok(SEND(&g, setxattr, .inode = f, .name = ACL_NAME, .value = acl_of(8, GROUPS + 9)));
    ck_assert_uint_eq(at_workers(f), reads);
    ck_ok(SEND(&g, setxattr, .inode = f, .name = ACL_NAME, .value = acl_of(USERS + 8, 9)));
    ck_assert_uint_eq(at_workers(f), all);
    end();
}
