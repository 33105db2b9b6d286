/* SPDX-License-Identifier: Apache-2.0 */
/* What stores make of URIs, index pages and metadata, and the uploader's life. No request leaves this process. */
#include "tests/unit/unit.h"

#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/error.h"
#include "ufs/hdfs/hdfs_job.h"
#include "ufs/http/http_index.h"
#include "ufs/s3/s3.h"
#include "ufs/s3/s3_parts.h"
#include "ufs/ufs_upload.h"

static struct loop *loop;
static char why[400], said[400];

static struct ufs *open_with(const char *uri, const char *name, const char *value)
{
    struct ufs *u = NULL;
    ck_assert_int_eq(loop_new(NULL, &loop), 0);
    if (ufs_open(loop, uri, &(struct ufs_param){name, value}, name != NULL, &u, why, sizeof(why)) < 0)
        loop = loop_free(loop);
    return u;
}

static void on_closed(void *arg)
{
    loop_stop(loop);
}

static void run(void)
{
    loop_run(loop);
    loop = loop_free(loop);
}

static const char *place_of(const char *uri, const char *name, const char *value)
{
    struct ufs *u = open_with(uri, name, value);
    if (!u)
        return why;
    const struct bucket *s = u->impl;
    const struct hdfs *h = u->impl;
    if (u->ops == &ufs_s3_ops)
        snprintf(said, sizeof(said), "%s%s %s%.9s", s->place.base, s->place.path, ((const struct s3 *)s)->region,
                 s->keys.now.access_key);
    else
        snprintf(said, sizeof(said), "%.99s %.99s", h->nodes[0], h->nodes[1]);
    ufs_close(u, on_closed, NULL);
    run();
    return said;
}

TEST(each_service_has_its_endpoint_and_gets_no_keys_of_amazon)
{
    setenv("AWS_ACCESS_KEY_ID", "amazon", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    ck_assert_str_eq(place_of("oss://lake", "region", "cn-hangzhou"),
                     "https://lake.s3.oss-cn-hangzhou.aliyuncs.com cn-hangzhou");
    ck_assert_str_eq(place_of("cos://lake-125", "region", "ap-seoul"),
                     "https://lake-125.cos.ap-seoul.myqcloud.com ap-seoul");
    ck_assert_str_eq(place_of("gs://lake", "endpoint", ""), "https://storage.googleapis.com/lake auto");
    ck_assert_str_eq(place_of("R2://lake", "account", "a1"), "https://a1.r2.cloudflarestorage.com/lake auto");
    ck_assert_ptr_nonnull(strstr(place_of("s3://a--b--usw2-az1--x-s3", "region", "us-west-2"),
                                 "https://a--b--usw2-az1--x-s3.s3express-usw2-az1.us-west-2.amazonaws.com us-west-2"));
    ck_assert_ptr_nonnull(strstr(place_of("oss://lake", NULL, NULL), "--param region="));
    ck_assert_ptr_nonnull(strstr(place_of("r2://lake", "account", "a/"), "--param account="));
    ck_assert_ptr_nonnull(strstr(place_of("cos://lake", "region", "ap-seoul"), "APPID"));
}

TEST(namenodes_come_from_the_uri_or_the_parameter)
{
    ck_assert_str_eq(place_of("hdfs://a:8020/x", NULL, NULL), "http://a:9870 ");
    ck_assert_str_eq(place_of("swebhdfs://a:1,[::1]/x", NULL, NULL), "https://a:1 https://[::1]:9871");
    ck_assert_str_eq(place_of("hdfs://service", "namenodes", "https://a/knox/, b:2"), "https://a/knox http://b:2");
    ck_assert_ptr_nonnull(strstr(place_of("webhdfs://a,b,c,d,e,f,g,h,i", NULL, NULL), "1 to 8"));
}

static int note_name(void *arg, struct text name, bool directory)
{
    size_t n = strlen(said);
    snprintf(said + n, sizeof(said) - n, TEXT_FMT "%s|", TEXT_ARG(name), directory ? "/" : "");
    return 0;
}

TEST(only_links_one_step_down_are_names)
{
    char page[] =
        "<link href=css><a href=\"?C=N\"><a href=\"../\"><a href='/'><A HREF=a%20b+c>x</a><a\nid=x href = \"./d/\">"
        "<a href=\"/t%20p/e&amp;f#top\"><a href=\"http://h/t p/g\"><a href=\"http://far/h\"><a href=\"//far\">"
        "<a href=\"i/j\"><a href=\"%2e%2e/\"><a href=\"k%00\"><a href=mailto:x><a href=\"l%3Am\"><a href";
    ck_assert_int_eq(http_index_names(page, "http://h/t%20p/", &(struct http_names){note_name}), 0);
    ck_assert_str_eq(said, "a b+c|d/|e&f|g|l:m|");
}

TEST(modes_of_rclone_and_of_s3fs_are_told_apart)
{
    static const char *const modes[] = {"100640", "33184", "0100640", "640"};
    for (size_t i = 0; i < array_size(modes); i++) {
        struct bucket_headers seen = {};
        struct ufs_entry e;
        bucket_meta_note(&seen, i ? TEXT("X-Amz-Meta-Mode") : TEXT("x-goog-meta-mode"), text_of(modes[i]));
        bucket_meta_read(&seen, &e);
        ck_assert_uint_eq(e.metadata.mode, 0100640);
        buf_fini(&seen.lines);
    }
}

static int note_part(struct ufs_op *op, const struct ufs_part *part)
{
    return note_name(NULL, text_of(part->etag), false);
}

TEST(pages_of_parts_must_get_on)
{
    struct ufs_change change = {.w = {.kind = UFS_WRITE_LIST_PARTS, .each_part = note_part}};
    struct ufs_op op = {.change = &change};
    struct s3_marker marker = {.at = "999"};
    struct text page = TEXT("<IsTruncated>true</IsTruncated><NextPartNumberMarker>1000</"
                            "NextPartNumberMarker><Part><ETag>&quot;e&quot;</ETag></Part>");
    ck_assert_int_eq(s3_parts_take_page(&op, page, &marker), 1);
    ck_assert_str_eq(said, "e|");
    ck_assert_int_eq(s3_parts_take_page(&op, page, &marker), -CV_BAD_MESSAGE);
}

/* ---- the largest upload, ended at its fifth read ---- */

static enum { FAIL, CANCEL, CLOSE } ending;
static struct ufs *store;
static struct ufs_upload upload;
static unsigned reads;

static void read_zeros(struct ufs_source *source, struct ufs_read *rd)
{
    ck_assert_uint_le(rd->n, 65536);
    memset(rd->p, 0, rd->n);
    bool ends = ++reads == 5;
    if (ends && ending == CANCEL)
        ufs_upload_cancel(&upload);
    if (ends && ending == CLOSE)
        ufs_close(store, on_closed, NULL);
    rd->done(rd, ends && ending == FAIL ? -ENXIO : 0);
}

static void on_uploaded(struct ufs_upload *up)
{
    if (ending != CLOSE)
        ufs_close(store, on_closed, NULL);
}

TEST(an_upload_that_ends_early_leaves_no_object)
{
    char uri[PATH_MAX];
    ck_assert_int_eq(bounds_lower("ufs_window=65536"), 0);
    for (ending = FAIL; ending <= CLOSE; ending++) {
        snprintf(uri, sizeof(uri), "file://%s/%d", unit_tempdir(), (int)ending);
        const char *dir = uri + strlen("file://");
        ck_assert_int_eq(mkdir(dir, 0700), 0);
        store = open_with(uri, NULL, NULL);
        reads = 0;
        static struct ufs_source zeros = {read_zeros};
        upload = (struct ufs_upload){.key = TEXT("k"), .size = ufs_object_bytes_max(store), .source = &zeros};
        ufs_upload_start(store, &upload, on_uploaded);
        run();
        ck_assert_int_eq(upload.result, ending == FAIL ? -ENXIO : -ECANCELED);
        ck_assert_uint_le(upload.parts, UFS_PARTS_MAX);
        ck_assert_int_eq(*upload.upload_id != '\0', ending == CLOSE); /* a closing store aborts nothing */
        ck_assert_int_eq(rmdir(dir) < 0, ending == CLOSE);
    }
}

/* ---- parts of two sizes ---- */

static void close_store(void)
{
    ufs_close(store, on_closed, NULL);
    run();
}

TEST(only_amazon_is_known_to_take_objects_above_5_tib)
{
    store = open_with("s3://bucket", "credentials", "none");
    ck_assert_uint_eq(ufs_object_bytes_max(store), 50000ull << 30);
    ck_assert_uint_eq(ufs_upload_part_bytes(store, ufs_object_bytes_max(store)), 5ull << 30);
    close_store();
    store = open_with("s3://bucket", "endpoint", "http://127.0.0.1:1");
    ck_assert_uint_eq(ufs_object_bytes_max(store), 5ull << 40);
    close_store();
}

TEST(a_file_that_outgrows_its_parts_keeps_the_early_ones)
{
    const uint64_t part = 16 << 20, head_bytes = UFS_EARLY_PARTS_MAX * part;
    store = open_with("s3://bucket", "endpoint", "http://127.0.0.1:1");
    upload = (struct ufs_upload){.size = UFS_PARTS_MAX * part};
    ufs_upload_keep_early_parts(store, &upload);
    ck_assert_uint_eq(upload.head_parts, 0);
    for (uint64_t size = upload.size + 1; size < 3ull << 40; size += size / 7) {
        upload = (struct ufs_upload){.size = size};
        ufs_upload_keep_early_parts(store, &upload);
        ck_assert_uint_eq(upload.head_parts * upload.part_bytes, head_bytes);
        ck_assert_uint_eq(upload.tail_part_bytes % part, 0);
        ck_assert_uint_ge(head_bytes + (UFS_PARTS_MAX - upload.head_parts) * upload.tail_part_bytes, size);
    }
    close_store();
    store = open_with("r2://bucket", "account", "id");
    upload = (struct ufs_upload){.size = 1ull << 40};
    ufs_upload_keep_early_parts(store, &upload);
    ck_assert_uint_eq(upload.head_parts, 0);
    close_store();
}

static void on_complete(struct ufs_upload *up)
{
    ufs_close(store, on_closed, NULL);
}

TEST(parts_of_two_sizes_make_one_object)
{
    static char bytes[9500], stored[sizeof(bytes) + 1];
    char uri[PATH_MAX], path[PATH_MAX];
    struct ufs_memory_source source;
    for (size_t n = 0; n < sizeof(bytes); n++)
        bytes[n] = (char)(n % 251);
    snprintf(uri, sizeof(uri), "file://%s", unit_tempdir());
    snprintf(path, sizeof(path), "%.4000s/k", uri + strlen("file://"));
    store = open_with(uri, NULL, NULL);
    upload = (struct ufs_upload){.key = TEXT("k"),
                                 .size = sizeof(bytes),
                                 .source = ufs_memory_source_init(&source, bytes),
                                 .part_bytes = 1000,
                                 .head_parts = 3,
                                 .tail_part_bytes = 3000};
    ufs_upload_start(store, &upload, on_complete);
    run();
    ck_assert_int_eq(upload.result, 0);
    ck_assert_uint_eq(upload.parts, 6);
    FILE *object = fopen(path, "r");
    ck_assert_ptr_nonnull(object);
    ck_assert_uint_eq(fread(stored, 1, sizeof(stored), object), sizeof(bytes));
    fclose(object);
    ck_assert_mem_eq(stored, bytes, sizeof(bytes));
}
