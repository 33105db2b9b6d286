/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "ufs/s3/s3.h"
#include "ufs/bucket/bucket_place.h"
#include "ufs/s3/s3_sign.h"
#include "ufs/bucket/bucket_meta.h"

/* The examples of the published description "Authenticating Requests (AWS Signature Version 4)" of Amazon S3. */
static const struct s3_credentials example = {"AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "",
                                              "us-east-1"};
#define EMPTY_HASH   "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define EXAMPLE_TIME 1369353600

static void expect_signature(const struct s3_to_sign *q, const char *signature)
{
    char authorization[S3_AUTHORIZATION_MAX], date[17];
    s3_sign(&example, q, authorization, date);
    ck_assert_str_eq(date, "20130524T000000Z");
    ck_assert_str_eq(strstr(authorization, "Signature=") + 10, signature);
}

TEST(signature_of_get_object_is_that_of_the_description)
{
    static const char *const headers[] = {"range: bytes=0-9"};
    expect_signature(&(struct s3_to_sign){.method = "GET",
                                          .host = "examplebucket.s3.amazonaws.com",
                                          .path = "/test.txt",
                                          .query = "",
                                          .payload_hash = EMPTY_HASH,
                                          .headers = headers,
                                          .header_count = 1,
                                          .now_s = EXAMPLE_TIME},
                     "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
}

TEST(a_signature_never_uses_the_key_of_another_secret_region_service_or_day)
{
    const struct s3_to_sign q = {
        "GET", "examplebucket.s3.amazonaws.com", "/", "max-keys=2&prefix=J", EMPTY_HASH, .now_s = EXAMPLE_TIME};
    char authorization[S3_AUTHORIZATION_MAX], date[17];
    for (int i = 0; i < 4; i++) {
        const struct s3_credentials other = {example.access_key, i == 0 ? "x" : example.secret_key, "",
                                             i == 1 ? "x" : example.region, i == 2 ? "x" : NULL};
        struct s3_to_sign before = q;
        before.now_s = 0;
        s3_sign(&(struct s3_credentials){"y", "y", "", "y", "y"}, &before, authorization, date);
        s3_sign(&other, i == 3 ? &before : &q, authorization, date);
        expect_signature(&q, "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
    }
}

TEST(signature_of_list_objects_is_that_of_the_description)
{
    expect_signature(&(struct s3_to_sign){.method = "GET",
                                          .host = "examplebucket.s3.amazonaws.com",
                                          .path = "/",
                                          .query = "max-keys=2&prefix=J",
                                          .payload_hash = EMPTY_HASH,
                                          .now_s = EXAMPLE_TIME},
                     "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}

TEST(sha256_of_an_empty_body_is_the_known_hash)
{
    char hash[65];
    s3_sha256_hex("", 0, hash);
    ck_assert_str_eq(hash, EMPTY_HASH);
}

TEST(keys_are_encoded_and_decoded)
{
    struct buf b = {};
    ck_assert_int_eq(url_encode(TEXT("a b/ü~+%"), true, &b), 0);
    ck_assert_str_eq((char *)b.p, "a%20b/%C3%BC~%2B%25");
    b.n = 0;
    ck_assert_int_eq(url_encode(TEXT("a/b"), false, &b), 0);
    ck_assert_str_eq((char *)b.p, "a%2Fb");
    buf_fini(&b);
    char text[] = "a+b%2Bc%zz%4";
    size_t n = url_decode_form(text, strlen(text));
    ck_assert_uint_eq(n, strlen("a b+c%zz%4"));
    ck_assert_mem_eq(text, "a b+c%zz%4", n);
}

static const char page_text[] =
    "<?xml version=\"1.0\" encoding=\"UTF-8\"?><ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"
    "<Name>b</Name><Prefix>p/</Prefix><KeyCount>3</KeyCount><EncodingType>url</EncodingType><IsTruncated>true</"
    "IsTruncated>"
    "<Contents><Key>p/z%20z</Key><LastModified>2026-11-20T18:00:00.123Z</LastModified><ETag>&quot;abc&quot;</ETag>"
    "<Size>1234567890123</Size><StorageClass>STANDARD</StorageClass></Contents>"
    "<Contents><Key>p/a</Key><LastModified>2026-11-20T18:00:00.000Z</LastModified><ETag>\"def\"</ETag><Size>0</Size>"
    "<Owner><ID>x</ID></Owner></Contents>"
    "<CommonPrefixes><Prefix>p/d/</Prefix></CommonPrefixes>"
    "<NextContinuationToken>tok/en==</NextContinuationToken></ListBucketResult>";

TEST(a_page_is_parsed_and_sorted)
{
    struct bucket_page p cleanup(bucket_page_fini) = {};
    ck_assert_int_eq(s3_read_page(&(struct bucket_job){.op = &(struct ufs_op){}}, text_of(page_text), &p), 0);
    const struct bucket_page_entry *e = p.entries;
    ck_assert_uint_eq(p.count, 3);
    ck_assert_str_eq(ufs_string(&p.token), "tok/en==");
    ck_assert(text_equal(e[0].entry.key, TEXT("p/a")));
    ck_assert(text_equal(e[1].entry.key, TEXT("p/d/")));
    ck_assert_int_eq(e[1].entry.type, UFS_DIRECTORY);
    ck_assert(text_equal(e[2].entry.key, TEXT("p/z z")));
    ck_assert_str_eq(e[2].entry.identity.etag, "abc");
    ck_assert_uint_eq(e[2].entry.identity.size, 1234567890123ull);
    ck_assert_uint_eq(e[2].entry.identity.mtime_ns, 1795197600ull * 1000000000ull);
}

TEST(what_is_no_listing_is_refused)
{
    static const char *const bad[] = {
        "",
        "not xml",
        "<a><b></a>",
        "<!DOCTYPE x [<!ENTITY e \"eeee\">]><ListBucketResult><Contents><Key>&e;</Key></Contents></ListBucketResult>",
        "<ListBucketResult><Contents>",
        "<?xml version=\"1.0\"?><Error><Code>InternalError</Code><Message>try again</Message></Error>",
        "<html><body><Contents>x</Contents></body></html>",
    };
    for (size_t i = 0; i < array_size(bad); i++) {
        struct bucket_page p cleanup(bucket_page_fini) = {};
        ck_assert_int_eq(s3_read_page(&(struct bucket_job){.op = &(struct ufs_op){}}, text_of(bad[i]), &p),
                         -CV_BAD_MESSAGE);
    }
}

TEST(a_page_says_whether_more_follow_where_they_begin_and_of_which_version_it_is)
{
    static const struct {
        const char *text;
        struct {
            bool more, first_version;
            const char *marker;
        } rest;
    } pages[] = {
        {"<IsTruncated>false</IsTruncated>", {false, false, ""}},
        {"", {false, false, ""}},
        {"<IsTruncated>true</IsTruncated><Contents><Key>a</Key></Contents>", {true, false, ""}},
        {"<Marker></Marker><IsTruncated>true</IsTruncated><NextMarker>a</NextMarker>", {true, true, "a"}},
        {"<EncodingType>url</EncodingType><Marker>a</Marker><NextMarker>a%20b</NextMarker>", {false, true, "a b"}},
        {"<KeyCount>0</KeyCount><Marker/><IsTruncated>true</IsTruncated>", {true, false, ""}},
        {"<NextContinuationToken>t</NextContinuationToken>", {true, false, ""}},
        {"<NextContinuationToken>t</NextContinuationToken><IsTruncated>false</IsTruncated>", {false, false, ""}},
    };
    for (size_t i = 0; i < array_size(pages); i++) {
        struct bucket_page p cleanup(bucket_page_fini) = {};
        char text[300];
        snprintf(text, sizeof(text), "<ListBucketResult>%s</ListBucketResult>", pages[i].text);
        ck_assert_int_eq(s3_read_page(&(struct bucket_job){.op = &(struct ufs_op){}}, text_of(text), &p), 0);
        ck_assert_int_eq(p.more, pages[i].rest.more);
        ck_assert_int_eq(p.first_version, pages[i].rest.first_version);
        ck_assert(text_equal(ufs_text(&p.marker), text_of(pages[i].rest.marker)));
    }
}

TEST(errors_have_code_and_message)
{
    char code[64], message[128];
    xml_error(TEXT("<?xml?><Error><Code>NoSuchBucket</Code><Message>no such</Message></Error>"), code, sizeof(code),
              message, sizeof(message));
    ck_assert_str_eq(code, "NoSuchBucket");
    ck_assert_str_eq(message, "no such");
    xml_error(TEXT("<Code>x</Code><Message>&#34;a&#34; is &lt;no&gt; region; R&amp;D &odd; &am</Message>"), code,
              sizeof(code), message, sizeof(message));
    ck_assert_str_eq(message, "\"a\" is <no> region; R&D &odd; &am");
    xml_error(TEXT("<Message>0123456789</Message>"), code, sizeof(code), message, 5);
    ck_assert_str_eq(message, "0123");
    xml_error(TEXT("<Code>half"), code, sizeof(code), message, sizeof(message));
    ck_assert_str_eq(code, "");
}

TEST(a_bucket_is_where_endpoint_region_and_addressing_say)
{
    static const struct {
        const char *endpoint, *region;
        bool virtual_style;
        const char *base, *path;
    } places[] = {
        {"", "eu-west-1", false, "https://s3.eu-west-1.amazonaws.com", "/b"},
        {"", "cn-north-1", true, "https://b.s3.cn-north-1.amazonaws.com.cn", ""},
        {"", "eusc-de-east-1", false, "https://s3.eusc-de-east-1.amazonaws.eu", "/b"},
        {"https://h:443/", "x", false, "https://h", "/b"}, /* curl sends no port that is the scheme's own */
        {"http://h:80", "x", false, "http://h", "/b"},
        {"http://h:443", "x", false, "http://h:443", "/b"},
        {"http://h:9000/gate/way/", "x", false, "http://h:9000", "/gate/way/b"},
        {"http://h:9000/gate", "x", true, "http://b.h:9000", "/gate"},
    };
    struct bucket_place p = {};
    char why[200];
    for (size_t i = 0; i < array_size(places); i++) {
        ck_assert_int_eq(
            bucket_place_set(&p, places[i].endpoint, places[i].region, "b", places[i].virtual_style, why, sizeof(why)),
            0);
        ck_assert_str_eq(p.base, places[i].base);
        ck_assert_str_eq(p.path, places[i].path);
        ck_assert_str_eq(p.host, strstr(p.base, "://") + 3);
        ck_assert_int_eq(p.aws, !*places[i].endpoint);
    }
    ck_assert_int_eq(bucket_place_set(&p, "h:9000", "x", "b", false, why, sizeof(why)), -EINVAL);
    ck_assert_int_eq(bucket_place_set(&p, "ftp://h", "x", "b", false, why, sizeof(why)), -EINVAL);
    ck_assert_str_eq(p.base, "http://b.h:9000"); /* as before */
    bucket_place_fini(&p);
}

TEST(a_redirect_keeps_fips_ipv6_and_the_partition)
{
    static const char *const cases[][3] = {
        {"", "eu-west-1", "s3.eu-west-1.amazonaws.com"},
        {"https://s3-fips.us-east-1.amazonaws.com", "us-west-2", "s3-fips.us-west-2.amazonaws.com"},
        {"https://s3.dualstack.us-east-1.amazonaws.com", "eu-west-1", "s3.dualstack.eu-west-1.amazonaws.com"},
        {"https://s3-fips.dualstack.us-east-1.amazonaws.com", "us-east-2", "s3-fips.dualstack.us-east-2.amazonaws.com"},
        {"https://s3.cn-north-1.amazonaws.com.cn", "cn-northwest-1", "s3.cn-northwest-1.amazonaws.com.cn"},
        {"https://s3.eusc-de-east-1.amazonaws.eu", "eusc-de-west-1", "s3.eusc-de-west-1.amazonaws.eu"},
    };
    struct bucket_place p = {};
    char why[200];
    for (size_t i = 0; i < array_size(cases); i++) {
        ck_assert_int_eq(bucket_place_set(&p, cases[i][0], "us-east-1", "b-fips", true, why, sizeof(why)), 0);
        ck_assert_int_eq(bucket_place_move(&p, cases[i][1], "b-fips", true, why, sizeof(why)), 0);
        ck_assert_str_eq(p.host + strlen("b-fips."), cases[i][2]);
    }
    bucket_place_fini(&p);
}

TEST(times_in_metadata_are_seconds_with_or_without_a_fraction)
{
    ck_assert_uint_eq(bucket_time_parse(TEXT("1600000000")), 1600000000000000000u);
    ck_assert_uint_eq(bucket_time_parse(TEXT("1600000000.25")), 1600000000250000000u);
    ck_assert_uint_eq(bucket_time_parse(TEXT("2020-09-13T13:26:40.25+01:00")), 1600000000250000000u);
    ck_assert_uint_eq(bucket_time_parse(TEXT("1600000000.123456789")), 1600000000123456789u);
    ck_assert_int_eq(store_time_ns(bucket_time_parse(TEXT("-1.25"))), -1250000000);
    ck_assert_uint_eq(bucket_time_parse(TEXT("0")), STORE_TIME_1970);
    static const char *const none[] = {"", "x", "-", "16e8", "1600000000.2x", "99999999999", "2020-09-13T"};
    for (size_t i = 0; i < array_size(none); i++)
        ck_assert_uint_eq(bucket_time_parse(text_of(none[i])), 0);
}
