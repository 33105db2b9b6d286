/* SPDX-License-Identifier: Apache-2.0 */
/* The metadata of objects, as anybody may have written it. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/syntax/xattr_list.h"
#include "ufs/bucket/bucket_meta.h"

static const char *xattrs_of(const char *header)
{
    static char shown[4096];
    struct bucket_headers seen = {};
    struct buf list cleanup(buf_fini) = {};
    char *end = stpcpy(shown, "");
    bucket_meta_note(&seen, TEXT("X-Amz-Meta-Xattr"), text_of(header));
    bucket_meta_read_xattrs(&seen, &list);
    for (struct text rest = {(const char *)list.p, (uint32_t)list.n}, name, value;
         xattr_list_next(&rest, &name, &value);)
        end += sprintf(end, TEXT_FMT "=" TEXT_FMT ";", TEXT_ARG(name), TEXT_ARG(value));
    buf_fini(&seen.lines);
    return shown;
}

TEST(only_whole_attributes_of_users_are_taken_and_each_once)
{
    ck_assert_str_eq(xattrs_of("%7B%22user.a%22%3A%22eA%3D%3D%22%2C%22user.b%22%3A%22%22%7D"), "user.a=x;user.b=;");
    ck_assert_str_eq(xattrs_of("{\"security.capability\":\"eA==\",\"user.\":\"eA==\"}"), "");
    ck_assert_str_eq(xattrs_of("{\"user.a\":\"eHk=\",\"user.a\":\"eA==\"}"), "user.a=xy;");
    ck_assert_str_eq(xattrs_of("{\"user.a\":\"!\",\"user.b\":\"====\",\"user.c\":\"eA=="), "");
    ck_assert_str_eq(xattrs_of("%"), "");
}

TEST(long_names_and_long_lists_are_bounded)
{
    static char header[20000];
    char *end = header + sprintf(header, "{\"user.%0300d\":\"\"", 0);
    for (int n = 0; n < 1000; n++)
        end += sprintf(end, ",\"user.%03d\":\"\"", n);
    ck_assert_uint_eq(strlen(xattrs_of(header)), XATTR_LIST_COUNT * strlen("user.000=;"));
}

static bool survives(const char *name, const char *value, struct ufs_write w)
{
    struct bucket_headers old = {}, new = {};
    struct ufs_change c = {.w = w};
    c.w.key = TEXT("f");
    bucket_meta_note(&old, text_of(name), text_of(value));
    bucket_meta_write(&new, &c, &old, &(struct bucket_meta_rules){.bytes = 2048});
    const bool kept = *bucket_headers_value(&new, name);
    buf_fini(&old.lines);
    buf_fini(&new.lines);
    return kept;
}

TEST(a_change_drops_only_the_entries_of_other_tools_that_it_outdates)
{
    const struct ufs_write content = {UFS_WRITE_PUT,
                                      .attributes = {.mode = 0100600, .mtime_ns = 5, .unchanged = UFS_MODE}};
    const struct ufs_write mode = {UFS_WRITE_COPY,
                                   .attributes = {.mode = 0100600, .mtime_ns = 5, .unchanged = UFS_TIME}};
    ck_assert(survives(BUCKET_META "goog-reserved-posix-mode", "644", content));
    ck_assert(!survives(BUCKET_META "goog-reserved-posix-mode", "644", mode));
    ck_assert(!survives(BUCKET_META "goog-reserved-file-mtime", "7", content));
    ck_assert(survives(BUCKET_META "goog-reserved-file-mtime", "7", mode));
    ck_assert(!survives(BUCKET_META "is_symlink", "true", content));
    ck_assert(!survives(BUCKET_META "gcsfuse_symlink_target", "g", content));
    ck_assert(survives(BUCKET_META "gcsfuse_symlink_target", "g", mode));
}
