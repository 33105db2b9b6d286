/* SPDX-License-Identifier: Apache-2.0 */
/* Access times in cv-fuse: which reads count, and how the master hears of them. */
#include "tests/unit/unit.h"

#include "base/clock.h"
#include "base/random.h"
#include "fuse/cvfs_internal.h"
#include "tests/unit/fuse/fake_curvine.h"

TEST(what_was_read_is_noted_until_the_master_knows)
{
    enum { INODES = 3000 };
    static struct cvfs_atimes a = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    static bool noted[INODES + 1];
    struct prng random = {.state = 5};
    uint64_t start = clock_wall_ns();
    a.table = calloc(CVFS_ATIMES, sizeof(*a.table)); /* without its thread */
    for (int i = 0; i < 100000; i++) {
        uint64_t inode = 1 + prng_next(&random) % INODES;
        noted[inode] = prng_next(&random) % 2;
        if (noted[inode])
            cvfs_atime_note(&a, inode);
        else
            cvfs_atime_forget(&a, inode);
    }
    uint32_t count = 0;
    for (uint64_t i = 1; i <= INODES; i++) {
        struct curvine_attr attr = {.inode = i, .atime_ns = 7, .mtime_ns = 7};
        uint64_t atime = cvfs_atime_of(&a, &attr);
        count += noted[i];
        ck_assert_msg(noted[i] ? atime >= start : atime == 7, "inode %d", (int)i);
        attr.atime_ns = start + 3600 * NS_PER_S; /* in the future */
        ck_assert_uint_eq(cvfs_atime_of(&a, &attr), attr.atime_ns);
    }
    ck_assert_uint_eq(a.count, count);
    free(a.table);
}

TEST(a_mount_that_stops_reports_what_was_read)
{
    enum { INODES = 1000 };
    struct cvfs_atimes a = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    const struct option_list none = {};
    ck_assert_int_eq(cvfs_atimes_start(&a, NULL, &none, false), 0);
    for (uint64_t i = 1; i <= INODES; i++)
        cvfs_atime_note(&a, i * 7);
    cvfs_atimes_stop(&a);
    ck_assert_uint_eq(a.count, 0);
    ck_assert_uint_eq(fake.accessed_count, INODES);
    ck_assert_uint_eq(fake.accessed_sum, 7ull * INODES * (INODES + 1) / 2);
}

TEST(what_need_not_move_is_not_noted)
{
    const uint64_t now = clock_wall_ns(), day = 24 * 3600 * NS_PER_S;
    struct cvfs_atimes a = {};
    struct curvine_attr attr = {.inode = 5, .atime_ns = now - 10, .mtime_ns = now - 20, .ctime_ns = now - 20};
    ck_assert(!cvfs_atime_moves(&a, &attr, now) && cvfs_atime_moves(&a, &attr, now + day));
    attr.ctime_ns = now - 5;
    ck_assert(cvfs_atime_moves(&a, &attr, now));
    attr.flags = CURVINE_READ_ONLY;
    ck_assert(!cvfs_atime_moves(&a, &attr, now + day));
    a.strict = true;
    ck_assert(!cvfs_atime_moves(&a, &attr, now));
    attr.flags = 0;
    attr.ctime_ns = now - 20;
    ck_assert(cvfs_atime_moves(&a, &attr, now));
}

TEST(mount_options_say_which_reads_count)
{
    static const struct {
        const char *items[3];
        bool read_only, files, directories, strict;
    } cases[] = {
        {{NULL}, false, true, true, false},
        {{NULL}, true, false, false, false},
        {{"ro"}, false, false, false, false},
        {{"noatime"}, false, false, false, false},
        {{"nodiratime"}, false, true, false, false},
        {{"strictatime", "nodiratime"}, false, true, false, true},
        {{"noatime", "relatime"}, false, true, true, false},
        {{"strictatime", "noatime", "atime"}, false, true, true, true},
    };
    for (size_t i = 0; i < array_size(cases); i++) {
        struct cvfs_atimes a = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
        struct option_list list = {(char **)(uintptr_t)cases[i].items, 0};
        while (list.n < 3 && cases[i].items[list.n])
            list.n++;
        ck_assert_int_eq(cvfs_atimes_start(&a, NULL, &list, cases[i].read_only), 0);
        ck_assert_msg(a.files == cases[i].files && a.directories == cases[i].directories && a.strict == cases[i].strict,
                      "case %d", (int)i);
        cvfs_atimes_stop(&a);
    }
}
