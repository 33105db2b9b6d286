/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <sys/mman.h>

#include "base/disk/file_view.h"

#define FAR (1ull << 30)

static const char *ask_often(int fd, uint64_t end)
{
    const char *view = NULL;
    for (int i = 0; i < 100 && !view; i++)
        view = file_view_get(fd, end);
    return view;
}

/* -1: nothing is mapped there. */
static int page_at(const char *p)
{
    unsigned char there;
    return mincore((void *)p, 1, &there) < 0 ? -1 : there & 1;
}

TEST(a_view_follows_its_file_until_the_close)
{
    int fd = memfd_create("viewed", MFD_CLOEXEC);
    ck_assert_ptr_null(ask_often(fd, 1));
    file_view_allow(fd);
    ck_assert_ptr_null(file_view_get(fd, 1));
    const char *small = ask_often(fd, 1);
    ck_assert_ptr_eq(file_view_get(fd, 1000), small);
    ck_assert_int_eq(page_at(small), 0);
    ck_assert_int_eq(pwrite(fd, "x", 1, 0), 1);
    ck_assert_int_eq(pwrite(fd, "x", 1, FAR), 1);

    const char *large = ask_often(fd, FAR + 1);
    ck_assert_ptr_nonnull(large);
    ck_assert_int_eq(page_at(small), 1);
    ck_assert_int_eq(page_at(large + FAR), 1);
    ck_assert_int_eq(ftruncate(fd, 1), 0);
    ck_assert_int_eq(page_at(large + FAR), 0);
    ck_assert_ptr_null(ask_often(fd, INT64_MAX));

    file_view_close(fd);
    ck_assert_int_eq(page_at(small), -1);
    ck_assert_int_eq(page_at(large), -1);
    ck_assert_int_eq(memfd_create("next", MFD_CLOEXEC), fd);
    ck_assert_ptr_null(ask_often(fd, 1));
    close(fd);
}
