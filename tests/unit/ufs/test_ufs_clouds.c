/* SPDX-License-Identifier: Apache-2.0 */
/* What the dialects of Azure, Google and Alibaba make of parameters and answers. No request leaves this process. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/error.h"
#include "ufs/azure/azure.h"
#include "ufs/google/google.h"
#include "ufs/oss/oss.h"

static char said[600];

static void on_closed(void *loop)
{
    loop_stop(loop);
}

/* settings: "name=value name=value". */
static const char *opened(const char *uri, const char *settings)
{
    char *copy cleanup(freep) = strdup(settings);
    struct loop *loop cleanup(loop_free_p) = NULL;
    struct ufs_param params[8];
    struct ufs *u;
    unsigned n = 0;
    for (char *rest, *word = strtok_r(copy, " ", &rest); word; word = strtok_r(NULL, " ", &rest), n++) {
        params[n].name = strsep(&word, "=");
        params[n].value = word;
    }
    ck_assert_int_eq(loop_new(NULL, &loop), 0);
    if (ufs_open(loop, uri, params, n, &u, said, sizeof(said)) < 0)
        return said;
    const struct bucket *b = u->impl;
    snprintf(said, sizeof(said), "%s%s %s%s%s%.20s", b->place.base, b->place.path, u->root,
             b->has_folders ? " folders" : "", b->dialect == &s3_dialect ? " s3" : "", b->keys.now.session_token);
    ufs_close(u, on_closed, loop);
    loop_run(loop);
    return said;
}

TEST(uris_and_parameters_name_place_and_api)
{
    static const char *const cases[][3] = {
        {"az://lake/a", "account=acme", "https://acme.blob.core.windows.net lake/a/"},
        {"abfss://lake@acme.dfs.core.chinacloudapi.cn/a", "",
         "https://acme.blob.core.chinacloudapi.cn lake/a/ folders"},
        {"wasbs://lake@acme", "directories=markers", "https://acme.blob.core.windows.net lake/"},
        {"az://lake", "connection_string=accountname=acme;AccountKey=aHVzaA==;EndpointSuffix=x.us;",
         "https://acme.blob.x.us lake/"},
        {"az://lake", "connection_string=BlobEndpoint=https://h/p/;SharedAccessSignature=?sv=1&sig=2",
         "https://h/p lake/sv=1&sig=2"},
        {"gs://lake", "access_key=a secret_key=b", "https://storage.googleapis.com/lake lake/ s3"},
        {"gs://lake", "credentials=environment", "https://storage.googleapis.com lake/"},
        {"oss://lake", "region=cn-beijing api=native", "https://lake.oss-cn-beijing.aliyuncs.com lake/"},
        {"oss://lake", "endpoint=https://h", "https://lake.h lake/ s3"},
        {"oss://lake", "endpoint=https://h addressing=domain region=oss-cn-beijing", "https://h lake/"},
    };
    for (size_t i = 0; i < array_size(cases); i++)
        ck_assert_str_eq(opened(cases[i][0], cases[i][1]), cases[i][2]);
}

TEST(refusals_name_the_cause_and_no_secret)
{
    static const char *const cases[][3] = {
        {"az://lake", "", "--param account="},
        {"az://lake?sig=hush", "", "as sas_token"},
        {"az://lake", "endpoint=https://h?sig=hush", "only a host"},
        {"az://lake@acme", "account_key=hush!", "is no key"},
        {"az://lake@acme", "sas_token=sv=hush", "in quotes"},
        {"az://lake@acme", "connection_string=AccountName=other;AccountKey=hush", "not for the account"},
        {"az://lake@acme", "client_secret=hush", "needs tenant_id"},
        {"az://lake@acme", "account_key=hush credentials=environment", "only one of"},
        {"az://lake@acme", "storage_class=Archive", "Hot, Cool or Cold"},
        {"gs://lake", "credentials=environment endpoint=http://localhost.invalid", "only with TLS"},
        {"gs://lake", "credentials_json={\"hush", "no whole JSON"},
        {"gs://lake", "credentials_json={\"type\":\"service_account\",\"private_key\":\"hush\"}",
         "has no client_email"},
        {"gs://lake",
         "credentials_json={\"type\":\"external_account\",\"audience\":\"a\",\"subject_token_type\":\"b\",\"token_"
         "url\":\"c\"}",
         "each host needs its own"},
        {"oss://lake", "api=native region=cn-beijing acl=bucket-owner-read", "expected private"},
        {"s3://arn:aws:s3:eu-west-1:1:accesspoint/lake", "", "the alias of the access point"},
        {"s3://lake", "api=native", "with gs:// and oss://"},
    };
    for (size_t i = 0; i < array_size(cases); i++)
        ck_assert_msg(strstr(opened(cases[i][0], cases[i][1]), cases[i][2]) && !strstr(said, "hush"), "%zu: %s", i,
                      said);
}

static const char *listed(const struct bucket_dialect *dialect, const char *document)
{
    static struct azure azure;
    struct bucket_page page cleanup(bucket_page_fini) = {};
    struct ufs_op op = {.ufs = &(struct ufs){.impl = &azure}};
    if (dialect->read_page(&(struct bucket_job){.op = &op, .kind = BUCKET_LIST}, text_of(document), &page) < 0)
        return "refused";
    char *end = stpcpy(said, ufs_string(&page.token));
    for (const struct bucket_page_entry *e = page.entries; e && e < page.entries + page.count; e++)
        end += sprintf(end, "|%s %u %s", e->key, (unsigned)e->entry.identity.size, e->entry.identity.etag);
    return said;
}

#define FOLDER(name) "<Blob><Name>" name "</Name><Metadata><hdi_isfolder>true</hdi_isfolder></Metadata></Blob>"

TEST(folders_are_directories_once_also_at_the_end_of_a_page)
{
    ck_assert_str_eq(listed(&azure_dialect,
                            "<EnumerationResults><Blobs>" FOLDER(
                                "a") "<Blob><Name "
                                     "Encoded=\"true\">a.%62</Name><Properties><Etag>0x1</Etag><Content-Length>7</"
                                     "Content-Length></Properties><Metadata><Name>x</Name></Metadata></"
                                     "Blob><BlobPrefix><Name>a/</Name></BlobPrefix>" FOLDER("b")
                                         FOLDER("c") "</Blobs><NextMarker>m</NextMarker></EnumerationResults>"),
                     "m|a.b 7 0x1|a/ 0 |b/ 0 |c/ 0 ");
}

TEST(only_listings_are_listings)
{
    ck_assert_str_eq(listed(&google_dialect, "{\"kind\":\"storage#objects\",\"prefixes\":[\"a/"
                                             "\"],\"items\":[{\"name\":\"b\",\"size\":\"7\",\"generation\":\"12\"}]}"),
                     "|a/ 0 |b 7 12");
    ck_assert_str_eq(listed(&oss_dialect,
                            "<ListBucketResult><NextContinuationToken>a%2B</NextContinuationToken></ListBucketResult>"),
                     "a+");
    ck_assert_str_eq(listed(&google_dialect, "{}"), "refused");
    ck_assert_str_eq(listed(&azure_dialect, "<Error/>"), "refused");
    ck_assert_str_eq(listed(&azure_dialect, "<EnumerationResults><Blobs>"), "refused");
}

TEST(an_object_of_google_comes_back_from_its_description)
{
    json_t *object cleanup(json_decrefp) =
        json_pack("{ss ss ss s{ss ss} s[{ss ss}]}", "contentType", "a/b", "storageClass", "NEARLINE", "customTime",
                  "2020-01-01T00:00:00Z", "metadata", "Team", "", "a: b", "c\r\nd", "acl", "entity", "allUsers", "role",
                  "READER");
    struct bucket_headers lines = {};
    struct ufs_change change = {};
    google_describe(object, &lines);
    bucket_headers_add(&lines, BUCKET_TAGS ": a=b");
    json_t *back cleanup(json_decrefp) = google_resource(&lines, &change);
    ck_assert(json_equal(object, back));
    ck_assert_str_eq(change.dropped, "tags");
    buf_fini(&lines.lines);
}

TEST(a_private_object_of_oss_is_written_as_private_by_either_api)
{
    static const char *const cases[][2] = {
        {"private", "private"},
        {"default", ""},
        {"<Grantee><ID>1</ID></Grantee><Permission>FULL_CONTROL</Permission>", "private"},
        {"<Grantee><URI>global/AllUsers</URI></Grantee><Permission>READ</Permission>", "public-read"},
    };
    for (size_t i = 0; i < array_size(cases); i++) {
        struct bucket_headers lines = {};
        snprintf(said, sizeof(said), "<AccessControlPolicy><Grant>%s</Grant></AccessControlPolicy>", cases[i][0]);
        ck_assert(bucket_protection_note_canned_acl(&lines, text_of(said)));
        ck_assert_str_eq(bucket_headers_value(&lines, BUCKET_ACL), cases[i][1]);
        buf_fini(&lines.lines);
    }
}

static unsigned fetches;

static int fetch(struct keys_fetch *f, struct ufs_keys *ret)
{
    snprintf(said, sizeof(said), "{\"access_token\":\"t%u\",\"expires_in\":\"3599\"}", ++fetches);
    return keys_of_token_response(200, text_of(said), ret, f->why, sizeof(f->why));
}

TEST(stores_of_one_process_share_a_token_until_it_is_refused)
{
    static struct ufs_keys none, first, second;
    struct keys_fetch f = {&(struct ufs){.uri = (char[]){"gs://lake"}}};
    struct keys_share *a, *b;
    ck_assert_int_eq(keys_share_ref(f.u, fetch, &a), 0);
    ck_assert_int_eq(keys_share_ref(f.u, fetch, &b), 0);
    ck_assert_int_eq(keys_share_fetch(a, &f, &none, &first), 0);
    ck_assert_int_eq(keys_share_fetch(b, &f, &none, &second), 0);
    ck_assert_str_eq(second.session_token, "t1");
    ck_assert_int_eq(keys_share_fetch(b, &f, &first, &second), 0);
    ck_assert_str_eq(second.session_token, "t2");
    keys_share_unref(a);
    keys_share_unref(b);
}
