/* SPDX-License-Identifier: Apache-2.0 */
/* Calls whose inode is removed after the kernel has resolved it. */
#include "tests/unit/unit.h"

#include "tests/unit/fuse/cvfs_rig.h"

/* The master: every name leads to `current`. Older inodes are gone, unless they are open. */
static _Atomic uint64_t current = 1000, open_inode;
static _Atomic unsigned replacements, handles; /* replacements: so many lookups are outdated at once */
static uint32_t type;

static bool play_master(struct curvine_request *q)
{
    q->result = q->inode == ROOT || q->inode == current || q->inode == open_inode ? 0 : -ESTALE;
    q->attr = (struct curvine_attr){.inode = q->inode, .mode = type | 0750, .nlink = 1, .uid = 7};
    q->lease_ms = 300;
    if (q->result < 0)
        return true;
    if (q->op == CURVINE_LOOKUP) {
        q->attr.inode = current;
        current += replacements > 0;
        replacements -= replacements > 0;
    } else if (q->op == CURVINE_OPEN) {
        q->file = (struct curvine_file *)(uintptr_t)0x1000;
        open_inode = q->inode;
        handles++;
    } else if (q->op == CURVINE_RELEASE) {
        handles--;
    } else if (q->op == CURVINE_READLINK) {
        q->data = (struct curvine_text){"target", 6};
    }
    return true;
}

static void begin(uint32_t file_type)
{
    type = file_type;
    fake.response = play_master;
    start_rig();
}

/* With an argument that is all zero. */
static int call(uint32_t opcode, uint64_t node, const char *name)
{
    static const struct fuse_setattr_in zeros;
    const size_t n = !name ? sizeof(zeros) : opcode == FUSE_MKDIR ? sizeof(struct fuse_mkdir_in) : 0;
    ask(opcode, node, &zeros, n, name, name ? strlen(name) + 1 : 0);
    next_reply();
    return reply.head.error;
}

/* Returns the inode of the name, which another host replaces at once. */
static uint64_t look_up_and_lose(const char *name)
{
    ck_assert_int_eq(call(FUSE_LOOKUP, 1, name), 0);
    current++;
    return reply.entry.nodeid;
}

TEST(a_repeated_call_keeps_its_file_until_it_ends)
{
    begin(S_IFREG);
    ck_assert_int_eq(call(FUSE_SETATTR, look_up_and_lose("f"), NULL), -ESTALE);
    ck_assert_uint_eq(handles, 0);
    replacements = 20;
    const uint64_t inode = look_up_and_lose("f");
    ck_assert(!reply.entry.entry_valid && !reply.entry.entry_valid_nsec);
    ck_assert_int_eq(call(FUSE_GETATTR, inode, NULL), 0);
    ck_assert_uint_eq(handles, 1);
    ck_assert_int_eq(call(FUSE_SETATTR, inode, NULL), 0);
    look_up_and_lose("f");
    ck_assert_uint_eq(handles, 0);
    stop_rig();
}

TEST(a_thread_pins_one_name_unless_we_cannot_tell_it_from_others)
{
    begin(S_IFREG);
    for (unsigned unseen = 0; unseen < 2; unseen++) {
        caller_is_unseen = unseen;
        ck_assert_int_eq(call(FUSE_GETATTR, look_up_and_lose("f"), NULL), -ESTALE);
        look_up_and_lose("f");
        look_up_and_lose("g");
        ck_assert_uint_eq(handles, unseen ? 3 : 1);
    }
    ck_assert_int_eq(call(FUSE_SETATTR, current, NULL), 0); /* perhaps of another thread */
    ck_assert_uint_eq(handles, 3);
    stop_rig();
}

TEST(a_repeated_call_keeps_the_target_of_its_symlink)
{
    begin(S_IFLNK);
    ck_assert_int_eq(call(FUSE_READLINK, look_up_and_lose("l"), NULL), -ESTALE);
    replacements = 20;
    ck_assert_int_eq(call(FUSE_READLINK, look_up_and_lose("l"), NULL), 0);
    ck_assert_mem_eq(reply.bytes, "target", 6);
    stop_rig();
}

static bool cache_first_symlink(struct curvine_request *q)
{
    q->result = 0;
    q->attr = (struct curvine_attr){.inode = 1000, .mode = S_IFLNK | 0777, .nlink = 1};
    return q->op == CURVINE_LOOKUP;
}

TEST(a_repeated_call_finds_the_new_symlink_while_the_cache_has_the_old_one)
{
    fake.cached = cache_first_symlink;
    begin(S_IFLNK);
    ck_assert_int_eq(call(FUSE_READLINK, look_up_and_lose("l"), NULL), -ESTALE);
    ck_assert_int_eq(call(FUSE_READLINK, look_up_and_lose("l"), NULL), 0);
    ck_assert_mem_eq(reply.bytes, "target", 6);
    stop_rig();
}

TEST(the_kernel_resolves_a_removed_directory_again_before_a_change_or_a_listing_fails)
{
    begin(S_IFDIR);
    const uint64_t inode = look_up_and_lose("d");
    ck_assert_int_eq(call(FUSE_LOOKUP, inode, "new"), -ENOENT);
    ck_assert_int_eq(call(FUSE_GETATTR, inode, NULL), 0);
    ck_assert(reply.attr.attr.mode == (S_IFDIR | 0750) && reply.attr.attr.uid == 7 && reply.attr.attr.nlink == 0);
    for (int twice = 0; twice < 2; twice++) {
        ck_assert_int_eq(call(FUSE_MKDIR, inode, "new"), -ESTALE);
        ck_assert_int_eq(call(FUSE_MKDIR, inode, "new"), -ENOENT);
        ck_assert_int_eq(call(FUSE_OPENDIR, inode, NULL), -ESTALE);
        ck_assert_int_eq(call(FUSE_OPENDIR, inode, NULL), 0);
    }
    stop_rig();
}

TEST(a_directory_stays_one_after_a_long_walk_below_it)
{
    begin(S_IFDIR);
    const uint64_t inode = look_up_and_lose("d");
    current = inode + CVFS_LAST_ATTRS_ROWS;
    look_up_and_lose("e");
    ck_assert_int_eq(call(FUSE_GETATTR, inode, NULL), 0);
    ck_assert_uint_eq(reply.attr.attr.mode, S_IFDIR | 0555);
    stop_rig();
}
