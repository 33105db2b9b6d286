/* SPDX-License-Identifier: Apache-2.0 */
/* What the kernel sends to cv-fuse: FUSE_INIT, and requests that are unknown or cut short. */
#include "tests/unit/unit.h"

#include "tests/unit/fuse/cvfs_rig.h"

/* ---- FUSE_INIT -------------------------------------------------------------------------------------------------- */

TEST(init_takes_only_features_from_the_list)
{
    struct cvfs_init_in in = {.major = 7, .minor = 45, .flags = UINT32_MAX, .flags2 = UINT32_MAX};
    struct cvfs_init_out out;
    uint64_t features;
    ck_assert_int_eq(cvfs_negotiate(&options, &in, sizeof(in), 0, &out, &features), 0);
    ck_assert(features & FUSE_ASYNC_READ && features & FUSE_MAX_PAGES && features & CVFS_DIRECT_IO_ALLOW_MMAP);
    ck_assert(!(features & (FUSE_WRITEBACK_CACHE | FUSE_AUTO_INVAL_DATA)));
    ck_assert_uint_eq(out.flags, (uint32_t)features);
    ck_assert_uint_eq(out.flags2, features >> 32);
    ck_assert_uint_eq(out.max_write, 65536);
    ck_assert_uint_eq(out.max_pages, 65536 / sysconf(_SC_PAGESIZE));
}

TEST(init_without_the_extension_has_no_second_word_of_flags)
{
    struct cvfs_init_in in = {.major = 7, .minor = 35, .flags = FUSE_ASYNC_READ, .flags2 = UINT32_MAX};
    struct cvfs_init_out out;
    uint64_t features;
    ck_assert_int_eq(cvfs_negotiate(&options, &in, offsetof(struct cvfs_init_in, flags2), 0, &out, &features), 0);
    ck_assert_uint_eq(features, FUSE_ASYNC_READ);
    ck_assert_uint_eq(out.flags2, 0);
}

TEST(init_refuses_kernels_that_are_too_old)
{
    struct cvfs_init_in in = {.major = 7, .minor = 30};
    struct cvfs_init_out out;
    uint64_t features;
    ck_assert_int_eq(cvfs_negotiate(&options, &in, sizeof(in), 0, &out, &features), -EPROTO);
    in = (struct cvfs_init_in){.major = 6, .minor = 45};
    ck_assert_int_eq(cvfs_negotiate(&options, &in, sizeof(in), 0, &out, &features), -EPROTO);
    ck_assert_int_eq(cvfs_negotiate(&options, &in, 8, 0, &out, &features), -EPROTO);
}

/* ---- what arrives ----------------------------------------------------------------------------------------------- */

static bool says_enoent(struct curvine_request *q)
{
    q->result = -ENOENT;
    return true;
}

TEST(unknown_operations_get_enosys)
{
    fake.response = says_enoent;
    start_rig();
    static const uint32_t opcodes[] = {0, 7, FUSE_BMAP, FUSE_POLL, FUSE_COPY_FILE_RANGE, 53, 4096, UINT32_MAX};
    for (size_t i = 0; i < array_size(opcodes); i++) {
        uint64_t unique = ask(opcodes[i], 1, &(char[64]){}, 64, NULL, 0);
        next_reply();
        ck_assert_uint_eq(reply.head.unique, unique);
        ck_assert_int_eq(reply.head.error, -ENOSYS);
    }
    stop_rig();
}

/* Every operation, cut at every length and with wrong lengths: an answer or silence, never a crash. */
TEST_TIMEOUT(truncated_requests_are_refused, 60)
{
    fake.response = says_enoent;
    start_rig();
    for (uint32_t opcode = 1; opcode < 54; opcode++) {
        if (opcode == FUSE_FORGET || opcode == FUSE_BATCH_FORGET || opcode == FUSE_INTERRUPT || opcode == FUSE_OPENDIR)
            continue;
        for (uint32_t n = 0; n < 130; n++) {
            uint8_t message[256];
            struct fuse_in_header head = {
                .len = sizeof(head) + n, .opcode = opcode, .unique = last_unique += 2, .nodeid = 1};
            memset(message, 'x', sizeof(message));
            memcpy(message, &head, sizeof(head));
            send_raw(message, head.len);
            next_reply();
            ck_assert_uint_eq(reply.head.unique, head.unique);
            ck_assert_int_le(reply.head.error, 0);
        }
    }
    struct fuse_in_header head = {.len = 4000, .opcode = FUSE_LOOKUP, .unique = last_unique += 2};
    send_raw(&head, sizeof(head));
    next_reply();
    ck_assert_int_eq(reply.head.error, -EINVAL);
    send_raw(&head, 20); /* not even a header: nobody to answer */
    ck_assert(quiet());
    stop_rig();
}

TEST(names_without_an_end_are_refused)
{
    fake.response = says_enoent;
    start_rig();
    ask(FUSE_LOOKUP, 1, "name", 4, NULL, 0);
    next_reply();
    ck_assert_int_eq(reply.head.error, -EINVAL);
    ask(FUSE_SYMLINK, 1, "name\0target", 11, NULL, 0);
    next_reply();
    ck_assert_int_eq(reply.head.error, -EINVAL);
    stop_rig();
}
