/* SPDX-License-Identifier: Apache-2.0 */
/* Which requests get ESTALE after an early acknowledgement. tests/bats/mount/stale-names.bats has the real kernel. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/hash.h"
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

static bool knows_no_name(struct curvine_request *q)
{
    q->result = -EACCES;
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

static void change_name(struct text name)
{
    notice((struct rec_notice){.kind = NOTICE_NAME, .inode = ROOT, .name = name});
}

static void show_directory(uint64_t asked_ns)
{
    cvfs_stale_shown(rig.fs, ROOT, (struct curvine_text){"d", 1}, &(struct curvine_attr){.mode = S_IFDIR}, asked_ns);
}

static void start_without_old_names(void)
{
    fake.answer = knows_all_but_one;
    start_rig();
}

static void start(void)
{
    start_without_old_names();
    show_directory(clock_ns());
    cvfs_stale_changed(rig.fs, ROOT, (struct curvine_text){"d", 1});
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
    change_name(TEXT("f"));
    acknowledge_early(1);
    ck_assert_int_eq(change(FILE_F), -ESTALE);
    stop_rig();
}

TEST(a_repeated_walk_spares_its_change_after_another_host_has_only_written_the_file)
{
    start();
    walk_to_deleted_file();
    look_up("f");
    notice((struct rec_notice){.kind = NOTICE_INODE, .inode = FILE_F});
    acknowledge_early(1);
    ck_assert_int_eq(change(FILE_F), 0);
    stop_rig();
}

TEST(a_refused_call_is_not_refused_again_while_its_name_comes_and_goes)
{
    start();
    acknowledge_early(1);
    ck_assert_int_eq(change(OTHER), -ESTALE);
    fake.answer = knows_no_name;
    ck_assert_int_eq(error_of(FUSE_LOOKUP, 1, NULL, 0, "f"), -EACCES);
    fake.answer = knows_all_but_one;
    look_up("f");
    notice((struct rec_notice){.kind = NOTICE_INODE, .inode = FILE_F});
    change_name(TEXT("f"));
    acknowledge_early(2);
    ck_assert_int_eq(change(FILE_F), 0);
    stop_rig();
}

TEST(a_new_name_is_refused_only_after_a_directory_has_lost_its_name)
{
    start_without_old_names();
    const uint64_t asked_ns = clock_ns();
    change_name(TEXT("d"));
    acknowledge_early(1);
    ck_assert_int_eq(make("new"), 0);
    show_directory(asked_ns); /* the notice has overtaken the answer */
    ck_assert_int_eq(make("new"), -ESTALE);
    stop_rig();
}

TEST(only_the_file_that_has_lost_a_name_is_refused)
{
    start_without_old_names();
    change_name(TEXT("f"));
    look_up("f");
    acknowledge_early(1);
    ck_assert_int_eq(change(FILE_F), 0);
    change_name(TEXT("f"));
    acknowledge_early(2);
    ck_assert_int_eq(change(OTHER), 0);
    ck_assert_int_eq(make("new"), 0);
    acknowledge_early(3);
    ck_assert_int_eq(change(FILE_F), -ESTALE);
    stop_rig();
}

TEST(a_file_is_refused_although_other_names_have_displaced_its_name)
{
    char name[16];
    start_without_old_names();
    look_up("f");
    const uint64_t place = hash_bytes(ROOT, "f", 1) % CVFS_STALE_NAMES;
    struct curvine_text other = {name, 0};
    for (unsigned i = 0; !other.n || hash_bytes(ROOT, name, other.n) % CVFS_STALE_NAMES != place; i++)
        other.n = (uint32_t)snprintf(name, sizeof(name), "%u", i);
    cvfs_stale_shown(rig.fs, ROOT, other, &(struct curvine_attr){.inode = OTHER, .mode = S_IFREG}, clock_ns());
    change_name(TEXT("f"));
    acknowledge_early(1);
    ck_assert_int_eq(change(FILE_F), -ESTALE);
    stop_rig();
}
