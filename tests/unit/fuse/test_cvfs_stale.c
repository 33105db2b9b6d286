/* SPDX-License-Identifier: Apache-2.0 */
/* Which requests get ESTALE after an early acknowledgement. tests/bats/mount/stale-names.bats has the real kernel. */
#include "tests/unit/unit.h"

#include "tests/unit/fuse/cvfs_rig.h"

#define FILE_F 1234 /* "f" in the root */
#define OTHER  1235
#define GONE   1236

static bool knows_all_but_one(struct curvine_request *q)
{
    knows_file(q);
    if (q->inode == GONE)
        q->result = -ESTALE;
    return true;
}

static int error_of(uint32_t opcode, uint64_t node, const void *arg, size_t n, const char *name)
{
    ask(opcode, node, arg, n, name, name ? strlen(name) + 1 : 0);
    do
        next_reply();
    while (!reply.head.unique); /* a notification */
    return reply.head.error;
}

static int change(uint64_t node)
{
    const struct fuse_setattr_in in = {.valid = FATTR_MODE};
    return error_of(FUSE_SETATTR, node, &in, sizeof(in), NULL);
}

static int make(const char *name)
{
    const struct fuse_mkdir_in in = {0};
    return error_of(FUSE_MKDIR, 1, &in, sizeof(in), name);
}

static void look_up(const char *name)
{
    ck_assert_int_eq(error_of(FUSE_LOOKUP, 1, NULL, 0, name), 0);
}

static void walk_to_deleted_file(void)
{
    const struct fuse_getattr_in in = {0};
    ck_assert_int_eq(error_of(FUSE_GETATTR, GONE, &in, sizeof(in), NULL), -ESTALE);
}

static void notice(struct rec_notice n)
{
    rig.fs->notify.listener.changed(&rig.fs->notify.listener, &n);
}

static void acknowledge_early(uint64_t work)
{
    rig.fs->notify.listener.acknowledges_early(&rig.fs->notify.listener, work);
}

static void start(void)
{
    fake.answer = knows_all_but_one;
    start_rig();
}

TEST(each_change_is_refused_once_while_the_kernel_has_an_old_name)
{
    start();
    ck_assert_int_eq(change(FILE_F), 0);
    acknowledge_early(1);
    for (uint64_t work = 2; work < 4; work++) {
        look_up("f"); /* the directory may be the old one */
        ck_assert_int_eq(change(FILE_F), -ESTALE);
        look_up("f");
        acknowledge_early(work);
        ck_assert_int_eq(change(FILE_F), 0);
    }
    caller_is_unseen = true;
    ck_assert_int_eq(change(FILE_F), 0);
    stop_rig();
}

TEST(a_call_that_arrives_after_the_invalidation_is_refused_but_not_the_next_one)
{
    start();
    acknowledge_early(1);
    ck_assert_uint_eq(cvfs_forget_name(rig.fs, ROOT, TEXT("f")), 1);
    for (const uint64_t until_ms = clock_ms() + 10000; !rig.fs->notify.listener.finished[LISTEN_NAMES]; usleep(1000))
        ck_assert(clock_ms() < until_ms);
    ck_assert_int_eq(change(FILE_F), -ESTALE);
    ck_assert_int_eq(change(FILE_F), 0);
    ck_assert_int_eq(change(OTHER), 0);
    acknowledge_early(2);
    ck_assert_int_eq(change(OTHER), -ESTALE);
    stop_rig();
}

TEST(a_repetition_that_misses_its_name_spares_no_later_call)
{
    start();
    acknowledge_early(1);
    ck_assert_int_eq(change(OTHER), -ESTALE);
    look_up("missing");
    ck_assert_int_eq(change(OTHER), -ESTALE);
    look_up("missing");
    look_up("new");
    ck_assert_int_eq(make("new"), -ESTALE);
    look_up("new");
    look_up("new");
    ck_assert_int_eq(make("new"), 0);
    stop_rig();
}

TEST(a_call_that_the_kernel_repeats_already_is_not_refused)
{
    start();
    walk_to_deleted_file();
    look_up("f");
    acknowledge_early(1);
    ck_assert_int_eq(change(FILE_F), 0);
    stop_rig();
}

TEST(a_repeated_stat_spares_no_change_after_its_file_has_lost_the_name)
{
    start();
    walk_to_deleted_file();
    look_up("f");
    notice((struct rec_notice){.kind = NOTICE_INODE, .inode = FILE_F});
    acknowledge_early(1);
    ck_assert_int_eq(change(FILE_F), -ESTALE);
    stop_rig();
}
