/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/file.h"

static void expect_only_file(const char *content)
{
    struct buf b cleanup(buf_fini) = {};
    ck_ok(file_read_whole("d/f", strlen(content), &b));
    ck_assert_str_eq((const char *)b.p, content);
    ck_assert_int_eq(unlink("d/f"), 0);
    ck_assert_int_eq(rmdir("d"), 0); /* no temporary file is left */
}

static void make_old_file(void)
{
    ck_assert_int_eq(chdir(unit_tempdir()), 0);
    ck_assert_int_eq(mkdir("d", 0700), 0);
    ck_ok(file_replace_in("d", "f", &(struct file_content){"old text", 8, 0600}));
}

TEST(a_replaced_file_has_the_new_content_and_mode)
{
    struct stat st;
    make_old_file();
    umask(077);
    ck_ok(file_replace(AT_FDCWD, "d/f", &(struct file_content){"new", 3, 0644, .ignore_umask = true}));
    ck_assert_int_eq(stat("d/f", &st), 0);
    ck_assert_int_eq(st.st_mode & 0777, 0644);
    expect_only_file("new");
}

TEST(an_exclusive_write_keeps_a_file_that_exists)
{
    make_old_file();
    ck_error(file_replace_in("d", "f", &(struct file_content){"new", 3, 0600, .shared_dir = true, .exclusive = true}),
             -EEXIST);
    expect_only_file("old text");
}

TEST(a_write_that_fails_half_way_keeps_the_old_content)
{
    struct rlimit usual;
    make_old_file();
    signal(SIGXFSZ, SIG_IGN);
    getrlimit(RLIMIT_FSIZE, &usual);
    setrlimit(RLIMIT_FSIZE, &(struct rlimit){2, usual.rlim_max});
    int r = file_replace_in("d", "f", &(struct file_content){"new", 3, 0600});
    setrlimit(RLIMIT_FSIZE, &usual);
    ck_error(r, -EFBIG);
    expect_only_file("old text");
}

TEST(a_file_over_the_limit_is_refused_also_if_it_has_no_end)
{
    struct buf b cleanup(buf_fini) = {};
    make_old_file();
    ck_error(file_read_whole("d/f", 7, &b), -EFBIG);
    ck_error(file_read_whole("/dev/zero", 100000, &b), -EFBIG);
    ck_error(file_read_whole("d", 100000, &b), -EISDIR);
}
