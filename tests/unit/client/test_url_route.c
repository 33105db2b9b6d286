/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "client/url_route.h"
#include "tests/unit/unit.h"
#include "wire/hidden_url.h"
#include "wire/meta_flags.h"

TEST(a_url_finds_the_attachment_that_covers_it)
{
    static const char *const attached[][2] = {
        {"/scratch", ""},
        {"/all", "s3://lake"},
        {"/t", "s3://lake/tables/"},
        {"/fs", "s3://lake/out"},
        {"/deep", "s3://lake/out/deep"},
        {"/az", "abfss://box@acme.dfs.core.windows.net/a"},
        {"/h", "webhdfs://one:9870,two:9870/w"},
        {"/g", "gs://lake"},
        {"/o", "oss://pond/a"},
        {"/c", "cos://pond-125"},
        {"/r", "r2://pond"},
        {"/n", "hdfs://service/n"},
    };
    static const struct {
        const char *url;
        int route;
        const char *path;
    } cases[] = {
        {"s3a://lake/x", CURVINE_ROUTE_CACHE, "/all/x"},
        {"s3://lake", CURVINE_ROUTE_CACHE, "/all"},
        {"s3://lake/tables/", CURVINE_ROUTE_CACHE, "/t"},
        {"s3://lake/tables/a b/%41", CURVINE_ROUTE_CACHE, "/t/a b/%41"},
        {"s3://lake/tables2", CURVINE_ROUTE_CACHE, "/all/tables2"},
        {"s3://lake/out/deep/x", CURVINE_ROUTE_PATH, "/fs/deep/x"},
        {"s3://lake/out/../x", -EINVAL},
        {"s3://lake/tables/../x"},
        {"s3://lake//x"},
        {"s3://lake/%~x"},
        {"s3://lakes/x"},
        {"oss://lake/x"},
        {"lake/x"},
        {""},
        {"gcs://lake/x", CURVINE_ROUTE_CACHE, "/g/x"},
        {"az://box/a/x", CURVINE_ROUTE_CACHE, "/az/x"},
        {"wasbs://box@acme.blob.core.windows.net/a/x", CURVINE_ROUTE_CACHE, "/az/x"},
        {"abfs://box@other.dfs.core.windows.net/a/x"},
        {"hdfs://two:8020/w/x", CURVINE_ROUTE_CACHE, "/h/x"},
        {"hdfs://three/w/x"},
        {"swebhdfs://Service:9871/n/x", CURVINE_ROUTE_CACHE, "/n/x"},
        {"oss://pond/a/x", CURVINE_ROUTE_CACHE, "/o/x"},
        {"oss://pond.oss-cn-hangzhou.aliyuncs.com/a/x", CURVINE_ROUTE_CACHE, "/o/x"},
        {"cosn://pond-125/x", CURVINE_ROUTE_CACHE, "/c/x"},
        {"cos://pond/x"},
        {"s3a://pond/a/x", CURVINE_ROUTE_CACHE, "/r/a/x"},
    };
    struct buf rows = {0};
    for (size_t i = 0; i < array_size(attached); i++) {
        const struct rec_attachment a = {.path = text_of(attached[i][0]),
                                         .uri = text_of(attached[i][1]),
                                         .flags = ATTACHMENT_WRITEBACK,
                                         .mode = strcmp(attached[i][0], "/fs") == 0 ? ATTACHMENT_FS : ATTACHMENT_CACHE};
        ck_assert_int_eq(rec_attachment_append(&rows, &a), 0);
    }
    const struct wire_list list = wire_list_of(&rows, array_size(attached));
    for (size_t i = 0; i < array_size(cases); i++) {
        struct curvine_place place = {0};
        ck_assert_msg(url_route(&list, cases[i].url, &place) == cases[i].route, "%s", cases[i].url);
        ck_assert_str_eq(place.path, cases[i].path ?: "");
    }
    buf_fini(&rows);
}

TEST(a_list_names_whole_directories)
{
    ck_assert_int_eq(url_is_listed("gs://b,s3://a/t/", "s3a://a/t/x"), 1);
    ck_assert_int_eq(url_is_listed("gs://b,s3://a/t", "s3://a/t2"), 0);
    ck_assert_int_eq(url_is_listed("all", "s3://a"), 1);
    ck_assert_int_eq(url_is_listed("none", "s3://a"), 0);
    ck_assert_int_eq(url_is_listed("s3://a,yes", "s3://a"), -EINVAL);
}

TEST(mode_fs_is_found_from_above_and_beyond_the_subtree)
{
    static const char *const hidden[] = {"s3://lake/their/out/", "webhdfs://one:9870,Two:9870/w",
                                         "abfss://box@acme.dfs.core.windows.net"};
    static const struct {
        const char *url;
        int route;
        const char *below;
    } cases[] = {
        {"s3a://lake", 0, "our//"},
        {"s3://lake/our/", 0, "out/"},
        {"s3://lake/ou", 0, ""},
        {"gs://lake", 0, ""},
        {"s3://lake/our/out", CURVINE_ROUTE_PATH, ""},
        {"s3://lake/their", 0, "/"},
        {"s3a://lake/their/out/x", -CV_OUTSIDE_SUBTREE, ""},
        {"s3://lake/their/Out", 0, ""},
        {"hdfs://two:8020/w", -CV_OUTSIDE_SUBTREE, ""},
        {"az://box@acme/x", -CV_OUTSIDE_SUBTREE, ""},
        {"az://box@other/x", 0, ""},
    };
    struct buf rows cleanup(buf_fini) = {0};
    struct rec_attachment a = {
        .path = TEXT("/fs"), .uri = TEXT("s3://lake/our/out"), .flags = ATTACHMENT_WRITEBACK, .mode = ATTACHMENT_FS};
    ck_assert_int_eq(rec_attachment_append(&rows, &a), 0);
    for (size_t i = 0; i < array_size(hidden); i++) {
        struct buf uri cleanup(buf_fini) = {0};
        ck_assert_int_eq(url_hide(text_of(hidden[i]), &uri), 0);
        a.path = TEXT("");
        a.uri = (struct text){(const char *)uri.p, (uint32_t)uri.n};
        ck_assert_int_eq(rec_attachment_append(&rows, &a), 0);
    }
    ck_assert_ptr_null(memmem(rows.p, rows.n, "their", 5));
    const struct wire_list list = wire_list_of(&rows, 1 + array_size(hidden));
    for (size_t i = 0; i < array_size(cases); i++) {
        struct curvine_place place;
        struct buf names cleanup(buf_fini) = {0};
        ck_assert_msg(url_route(&list, cases[i].url, &place) == cases[i].route, "%s", cases[i].url);
        ck_assert_int_eq(url_below(&list, cases[i].url, &names) ?: buf_append(&names, "", 1), 0);
        ck_assert_str_eq((const char *)names.p, cases[i].below);
    }
}
