/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "client/urls/url_route.h"
#include "tests/unit/unit.h"
#include "attachment/hidden_url.h"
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
    struct buf rows = {};
    for (size_t i = 0; i < array_size(attached); i++) {
        const struct rec_attachment a = {.path = text_of(attached[i][0]),
                                         .uri = text_of(attached[i][1]),
                                         .flags = ATTACHMENT_WRITEBACK,
                                         .mode = strcmp(attached[i][0], "/fs") == 0 ? ATTACHMENT_FS : ATTACHMENT_CACHE};
        ck_assert_int_eq(rec_attachment_append(&rows, &a), 0);
    }
    const struct wire_list list = wire_list_of(&rows, array_size(attached));
    for (size_t i = 0; i < array_size(cases); i++) {
        struct curvine_place place = {};
        ck_assert_msg(url_route(&list, NULL, cases[i].url, &place) == cases[i].route, "%s", cases[i].url);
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
    struct buf rows cleanup(buf_fini) = {};
    struct rec_attachment a = {
        .path = TEXT("/fs"), .uri = TEXT("s3://lake/our/out"), .flags = ATTACHMENT_WRITEBACK, .mode = ATTACHMENT_FS};
    ck_assert_int_eq(rec_attachment_append(&rows, &a), 0);
    for (size_t i = 0; i < array_size(hidden); i++) {
        struct buf uri cleanup(buf_fini) = {};
        ck_assert_int_eq(url_hide(text_of(hidden[i]), &uri), 0);
        a.path = TEXT("");
        a.uri = (struct text){(const char *)uri.p, (uint32_t)uri.n};
        ck_assert_int_eq(rec_attachment_append(&rows, &a), 0);
    }
    ck_assert_ptr_null(memmem(rows.p, rows.n, "their", 5));
    const struct wire_list list = wire_list_of(&rows, 1 + array_size(hidden));
    for (size_t i = 0; i < array_size(cases); i++) {
        struct curvine_place place;
        struct buf names cleanup(buf_fini) = {};
        ck_assert_msg(url_route(&list, NULL, cases[i].url, &place) == cases[i].route, "%s", cases[i].url);
        ck_assert_int_eq(url_below(&list, NULL, cases[i].url, &names) ?: buf_append(&names, "", 1), 0);
        ck_assert_str_eq((const char *)names.p, cases[i].below);
    }
}

/* A name and its value, twice. */
static void attach(struct buf *rows, const char *uri, uint8_t mode, const char *const params[4])
{
    struct buf list cleanup(buf_fini) = {};
    uint32_t n = 0;
    for (const char *const *p = params; n < 2 && *p; p += 2, n++)
        ck_assert_int_eq(
            rec_attachment_param_append(&list, &(struct rec_attachment_param){text_of(p[0]), text_of(p[1])}), 0);
    const struct rec_attachment a = {.path = TEXT("/a"),
                                     .uri = text_of(uri),
                                     .mode = mode,
                                     .flags = ATTACHMENT_WRITEBACK,
                                     .params = wire_list_of(&list, n)};
    ck_assert_int_eq(rec_attachment_append(rows, &a), 0);
}

#define POINT "arn:aws:s3:eu-west-1:123456789012:accesspoint/"

TEST(a_bucket_is_known_by_service_account_and_name)
{
    enum { OTHER = CURVINE_ROUTE_STORE, SAME = CURVINE_ROUTE_PATH, UNSURE = -CV_WHICH_STORE };
    static const struct {
        int route;
        const char *url, *endpoint, *attached, *params[4];
    } cases[] = {
        {SAME, "s3://b", "", "s3://b", {"endpoint", "http://one:9000"}},
        {SAME, "s3://b", "ONE:9000/", "s3://b", {"endpoint", "http://one:9000"}},
        {SAME, "s3://b", "https://localhost:443", "s3://b", {"endpoint", "http://127.0.0.1"}},
        {UNSURE, "s3://b", "http://one:9001", "s3://b", {"endpoint", "http://one:9000"}},
        {UNSURE, "s3://b", "http://[::1]:1", "s3://b", {"endpoint", "http://[::1]:2"}},
        {UNSURE, "s3://b", "http://one", "s3://b"},
        {OTHER, "s3://b", "http://one", "s3://b", {"aliases", "none"}},
        {SAME, "s3://b", "http://three", "s3://b", {"aliases", "http://two, http://three/"}},
        {OTHER, "s3://b", "http://four", "s3://b", {"aliases", "http://two,http://three"}},
        {SAME, "s3://b", "s3.eu-west-1.amazonaws.com", "s3://b"},
        {SAME, "s3://b", "bucket.vpce-1.s3.us-east-1.vpce.amazonaws.com", "s3://b"},
        {SAME,
         "s3://b",
         "s3-fips.us-east-1.amazonaws.com",
         "s3://b",
         {"endpoint", "http://proxy", "aliases", "https://s3.amazonaws.com"}},
        {UNSURE, "s3://b", "s3-test-1.us-east-1.elb.amazonaws.com", "s3://b"},
        {OTHER, "s3://b", "storage.googleapis.com", "s3://b"},
        {SAME, "s3://b", "storage.googleapis.com", "gs://b"},
        {SAME, "oss://b", "oss-cn-hangzhou-internal.aliyuncs.com", "oss://b"},
        {SAME, "s3://b", "id.r2.cloudflarestorage.com", "r2://b", {"account", "id"}},
        {OTHER, "s3://b", "id2.r2.cloudflarestorage.com", "r2://b", {"account", "id"}},
        {OTHER, "az://b@test", "", "az://b", {"connection_string", "AccountName=prod;AccountKey=k=="}},
        {SAME, "az://b@prod", "", "az://b", {"connection_string", "BlobEndpoint=https://prod.blob.core.windows.net/"}},
        {UNSURE, "az://b@test", "", "az://b", {"connection_string", "***"}},
        {OTHER, "az://b", "test.blob.core.windows.net", "az://b", {"account", "prod"}},
        {SAME, "az://b", "prod.privatelink.dfs.core.windows.net", "az://b", {"account", "prod"}},
        {UNSURE, "az://b@prod", "127.0.0.1:10000/prod", "az://b", {"account", "prod"}},
        {OTHER, "abfs://b@prod.dfs.core.chinacloudapi.cn", "", "abfs://b@prod.dfs.core.windows.net"},
        {OTHER, "abfs://b@prod.dfs.core.chinacloudapi.cn", "", "az://b", {"account", "prod"}},
        {OTHER, "az://b", "prod.blob.core.usgovcloudapi.net", "az://b", {"account", "prod"}},
        {OTHER, "az://b", "prod.blob.core.windows.net", "az://b", {"endpoint", "prod.blob.core.chinacloudapi.cn"}},
        {SAME, "az://b", "prod.blob.core.chinacloudapi.cn", "abfs://b@prod.dfs.core.chinacloudapi.cn"},
        {SAME, "az://b@prod", "", "abfs://b@prod.dfs.core.chinacloudapi.cn"},
        {SAME, "abfs://b@prod.dfs.core.windows.net", "", "az://b", {"account", "prod", "endpoint", "http://proxy"}},
        {SAME, "abfs://b@prod.dfs.core.chinacloudapi.cn", "", "az://b@prod", {"connection_string", "***"}},
        {SAME,
         "abfs://b@prod.dfs.core.chinacloudapi.cn",
         "",
         "az://b",
         {"connection_string", "AccountName=prod;EndpointSuffix=core.chinacloudapi.cn"}},
        {UNSURE, "webhdfs://h:9900", "", "webhdfs://h:9870"},
        {SAME, "webhdfs://fs:14000", "", "hdfs://service", {"namenodes", "http://fs:14000"}},
        /* Two clusters give their nameservices one name. */
        {UNSURE, "hdfs://service", "c:8020,d:8020", "hdfs://service", {"namenodes", "http://a:9870,http://b:9870"}},
        {SAME, "hdfs://service", "c:8020,b:8020", "hdfs://service", {"namenodes", "http://a:9870,http://b:9870"}},
        {SAME, "hdfs://service", "a:8020", "hdfs://service", {"namenodes", "http://fs", "aliases", "http://a:9870"}},
        {OTHER, "hdfs://service", "c:8020", "hdfs://service", {"namenodes", "http://a:9870", "aliases", "none"}},
        /* An endpoint that chooses the bucket. */
        {UNSURE, "s3://b", POINT "p", "s3://b"},
        {SAME, "s3://b", POINT "p", "s3://b", {"aliases", POINT "p"}},
        {OTHER, "s3://b", POINT "q", "s3://b", {"aliases", POINT "p"}},
        {UNSURE, "s3://b", "p-123456789012.s3-accesspoint.eu-west-1.amazonaws.com", "s3://b"},
        {UNSURE, "s3://b", "accesspoint.vpce-1.s3.us-east-1.vpce.amazonaws.com", "s3://b"},
        {UNSURE, "s3://b", "s3-outposts.eu-west-1.amazonaws.com", "s3://b"},
        {UNSURE, "s3://b", "s3-test.s3.amazonaws.com", "s3://b"},
        {UNSURE, "s3://b", "https://s3.amazonaws.com/c", "s3://b"},
        {SAME, "s3://b.c", "b.c.s3.amazonaws.com", "s3://b.c"},
        {SAME, "s3://s3", "s3.amazonaws.com", "s3://s3"},
        {SAME, "s3://b--x-s3", "s3express-usw2-az1.us-west-2.amazonaws.com", "s3://b--x-s3"},
        {UNSURE, "gs://b", "c.storage.googleapis.com", "gs://b"},
        {UNSURE, "oss://b", "p-1.oss-cn-hangzhou.oss-accesspoint.aliyuncs.com", "oss://b"},
        {SAME, "oss://b", "cn-hangzhou.oss.aliyuncs.com", "oss://b"},
        /* An endpoint in the URL. */
        {UNSURE, "oss://b.oss.example.org", "", "oss://b"},
        {UNSURE, "oss://b.cn-hangzhou.oss-dls.aliyuncs.com", "oss-cn-hangzhou.aliyuncs.com", "oss://b"},
        {UNSURE, "abfs://b@prod.dfs.stack.example", "", "az://b@prod"},
        {SAME, "abfs://b@prod.example", "", "az://b@prod", {"aliases", "https://prod.example"}},
        {SAME, "abfs://b@prod.dfs.stack.example", "", "az://b@prod", {"endpoint", "https://prod.blob.stack.example"}},
        {UNSURE, "abfs://b@prod.dfs.core.windows.net", "", "abfs://b@prod.dfs.stack.example"},
        {SAME,
         "abfs://b@prod.dfs.core.windows.net",
         "",
         "abfs://b@prod.dfs.proxy.example",
         {"aliases", "https://prod.blob.core.windows.net"}},
        {SAME, "abfs://b@prod-microsoftrouting.dfs.core.windows.net", "", "az://b@prod"},
        /* Parts of a cloud that have their own names. */
        {OTHER, "s3://b", "s3.cn-north-1.amazonaws.com.cn", "s3://b"},
        {SAME, "s3://b", "s3.cn-north-1.amazonaws.com.cn", "s3://b", {"region", "cn-northwest-1"}},
        {OTHER, "s3://b", "s3.eu-west-1.amazonaws.com", "s3://b", {"region", "us-gov-west-1"}},
        {SAME, "s3://b", "s3.amazonaws.com?region=us-gov-east-1", "s3://b", {"region", "us-gov-west-1"}},
        {OTHER, "s3://b", "?region=us-gov-west-1", "s3://b"},
        {SAME, "s3://b", "?region=eu-west-1", "s3://b"},
        {SAME, "s3://b", "?region=cn-north-1", "s3://b", {"endpoint", "http://one"}},
        {SAME, "s3://b", "?region=cn-north-1", "r2://b", {"account", "id"}},
        {SAME, "s3://b", "", "s3://b", {"region", "cn-north-1"}},
        {SAME, "s3://us-gov-data", "us-gov-data.s3.amazonaws.com", "s3://us-gov-data"},
        {OTHER, "s3://b", "id.eu.r2.cloudflarestorage.com", "r2://b", {"account", "id"}},
    };
    struct buf wrong cleanup(buf_fini) = {};
    for (size_t i = 0; i < array_size(cases); i++)
        for (int fs = 0; fs < 2; fs++) {
            struct buf rows cleanup(buf_fini) = {};
            attach(&rows, cases[i].attached, fs ? ATTACHMENT_FS : ATTACHMENT_CACHE, cases[i].params);
            const struct wire_list list = wire_list_of(&rows, 1);
            const int wanted = fs ? cases[i].route : cases[i].route == SAME ? CURVINE_ROUTE_CACHE : OTHER;
            if (url_route(&list, cases[i].endpoint, cases[i].url, &(struct curvine_place){}) != wanted)
                ck_assert_int_ge(buf_printf(&wrong, " %zu", i), 0);
        }
    ck_assert_msg(!wrong.n, "rows%.*s", (int)wrong.n, (const char *)wrong.p);
}

TEST(a_job_must_say_which_of_two_services_it_means)
{
    struct buf rows cleanup(buf_fini) = {};
    struct curvine_place place;
    attach(&rows, "s3://b", ATTACHMENT_FS, (const char *[4]){"endpoint", "http://one"});
    attach(&rows, "s3://b/d", ATTACHMENT_FS, (const char *[4]){"endpoint", "http://two"});
    const struct wire_list list = wire_list_of(&rows, 2);
    ck_assert_int_eq(url_route(&list, NULL, "s3://b/d/x", &place), -CV_WHICH_STORE);
    ck_assert_int_eq(url_route(&list, "one", "s3://b/d/x", &place), CURVINE_ROUTE_PATH);
    ck_assert_str_eq(place.path, "/a/d/x");
}
