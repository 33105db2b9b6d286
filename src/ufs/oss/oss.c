/* SPDX-License-Identifier: Apache-2.0 */
/* The dialect of Alibaba OSS: translates S3's headers, and signs requests with its V4 signature (oss.h). */
#include "ufs/oss/oss.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "ufs/s3/s3_sign.h"

#define AMAZON    "x-amz-"
#define ALIBABA   "x-oss-"
#define ALGORITHM "OSS4-HMAC-SHA256"
#define SCOPE_END "aliyun_v4_request"

/* Maps the beginnings of header lines between S3 and OSS. The first match counts. */
static const struct bucket_name lines[] = {
    {BUCKET_KMS_KEY ":", ALIBABA "server-side-encryption-key-id:"},
    {BUCKET_ENCRYPTION "-data:", ALIBABA "server-side-data-encryption:"},
    {BUCKET_ENCRYPTION ": aws:kms", ALIBABA "server-side-encryption: KMS"},
    {BUCKET_TAGS "-directive: REPLACE", ALIBABA "tagging-directive: Replace"},
    {BUCKET_ACL ":", ALIBABA "object-acl:"},
    {AMAZON, ALIBABA},
    {"", ""},
};

static const struct bucket_name classes[] = {{"STANDARD", "Standard"}, {"STANDARD_IA", "IA"}, {}};
static const struct bucket_name acls[] = {{"private", "private"},
                                          {"public-read", "public-read"},
                                          {"public-read-write", "public-read-write"},
                                          {"bucket-owner-full-control", "default"},
                                          {}};

/* ---- requests ---- */

static void translate(struct bucket_headers *h)
{
    struct bucket_headers own = {};
    for (const char *line = NULL; (line = bucket_headers_next(h, line));) {
        const struct bucket_name *row = lines;
        while (!ufs_begins(line, row->s3))
            row++;
        bucket_headers_add(&own, "%s%s", row->own, line + strlen(row->s3));
    }
    buf_fini(&h->lines);
    *h = own;
}

static int by_name(const void *a, const void *b)
{
    const char *x = *(const char *const *)a, *y = *(const char *const *)b;
    return text_compare((struct text){x, (uint32_t)strcspn(x, ":")}, (struct text){y, (uint32_t)strcspn(y, ":")});
}

static void hash_request(struct bucket_job *j, const char *query, char hash[65])
{
    struct ufs_http_request *q = &j->http;
    struct buf text cleanup(ufs_wipe) = {};
    ufs_print(&text, "%s\n/%s/", q->method, bucket_request_bucket(j));
    ufs_print_encoded(&text, bucket_request_key(j), true);
    ufs_print(&text, "\n");
    for (size_t n; *query; query += n + (query[n] == '&')) { /* a name without a value has no '=' */
        n = strcspn(query, "&");
        ufs_print(&text, "%.*s%s", (int)n - (query[n - 1] == '='), query, query[n] ? "&" : "");
    }
    bucket_request_point(j);
    qsort(q->headers, q->header_count, sizeof(*q->headers), by_name);
    for (unsigned i = 0; i < q->header_count; i++) {
        const char *line = q->headers[i];
        if (ufs_begins(line, ALIBABA) || ufs_begins(line, "content-type:") || ufs_begins(line, "content-md5:"))
            ufs_print(&text, "\n%.*s:%s", (int)strcspn(line, ":"), line, bucket_line_value(line));
    }
    ufs_print(&text, "\n\n\nUNSIGNED-PAYLOAD");
    s3_sha256_hex(text.p, text.n, hash);
}

static void sign(struct bucket_job *j, const char *host, const char *path, const char *query)
{
    const struct ufs_keys *keys = &bucket_of(j)->keys.now;
    const char *region = s3_of(j)->region;
    const time_t now = keys_now_s();
    char date[17], day[9], hash[65], text[256];
    uint8_t key[32];
    translate(&j->headers);
    if (!bucket_is_signed(j))
        return;
    strftime(date, sizeof(date), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &(struct tm){}));
    snprintf(day, sizeof(day), "%.8s", date);
    bucket_headers_add(&j->headers, ALIBABA "content-sha256: UNSIGNED-PAYLOAD");
    bucket_headers_add(&j->headers, ALIBABA "date: %s", date);
    if (*keys->session_token)
        bucket_headers_add(&j->headers, ALIBABA "security-token: %s", keys->session_token);
    hash_request(j, query, hash);
    snprintf(text, sizeof(text), "aliyun_v4%s", keys->secret_key);
    s3_hmac(text, strlen(text), day, key);
    explicit_bzero(text, sizeof(text));
    s3_hmac(key, sizeof(key), region, key);
    s3_hmac(key, sizeof(key), "oss", key);
    s3_hmac(key, sizeof(key), SCOPE_END, key);
    snprintf(text, sizeof(text), ALGORITHM "\n%s\n%s/%s/oss/" SCOPE_END "\n%s", date, day, region, hash);
    s3_hmac(key, sizeof(key), text, key);
    s3_hex(key, sizeof(key), hash);
    bucket_headers_add(&j->headers, "authorization: " ALGORITHM " Credential=%s/%s/%s/oss/" SCOPE_END ",Signature=%s",
                       keys->access_key, day, region, hash);
}

static int build(struct bucket_job *j)
{
    if (j->kind == BUCKET_GET) /* without this header, a range beyond the end returns the whole object */
        bucket_headers_add(&j->headers, ALIBABA "range-behavior: standard");
    return s3_build_with(j, sign);
}

static bool can_hold(const char *line)
{
    if (ufs_begins(line, BUCKET_META))
        return line[strspn(line, UFS_ALPHANUMERIC "-")] == ':';
    return !ufs_begins(line, AMAZON "website-") && !ufs_begins(line, BUCKET_GRANT);
}

/* Moves the ACL from the end of an upload id to x->names. OSS takes a multipart upload's ACL only at COMPLETE, so until
 * then we carry it in the id, after a colon. */
static void split_upload_id(struct bucket_write *x)
{
    char *colon = strchr(x->w->upload_id.p, ':'); /* the id is the write's own copy, so it may be changed */
    if (!colon)
        return;
    *colon = '\0';
    x->w->upload_id = text_of(x->w->upload_id.p);
    ufs_print(&x->names, "%s", bucket_translate(acls, colon + 1) ?: "private");
}

/* Builds a write's request as for S3, without the headers that OSS cannot store. Headers that came from OSS are all
 * kept. */
static int request(struct bucket_write *x)
{
    const bool own = x->origin == BUCKET_SAME_PLACE || x->origin == BUCKET_SAME_SERVICE;
    struct bucket_headers held = {};
    for (const char *line = NULL; (line = bucket_headers_next(&x->description, line));) {
        if (ufs_begins(line, BUCKET_ACL ":"))
            bucket_headers_add(&held, BUCKET_ACL ": %s", bucket_translate(acls, bucket_line_value(line)) ?: "private");
        else if (own || can_hold(line))
            bucket_headers_add(&held, "%s", line);
        else
            ufs_change_drop(x->job->op->change, line);
    }
    buf_fini(&x->description.lines);
    x->description = held;
    split_upload_id(x);
    if (x->w->kind == UFS_WRITE_COMPLETE && x->names.n)
        bucket_headers_add(&x->call.headers, BUCKET_ACL ": %s", ufs_string(&x->names));
    return s3_request(x);
}

static int written(struct bucket_write *x, int result)
{
    const char *acl = bucket_headers_value(&x->description, BUCKET_ACL);
    int r = s3_written(x, result);
    if (r == BUCKET_DONE && x->w->kind == UFS_WRITE_BEGIN && *acl) {
        const size_t n = strlen(x->w->ret_upload_id);
        snprintf(x->w->ret_upload_id + n, UFS_UPLOAD_ID_MAX - n, ":%s", acl);
    }
    return r;
}

/* ---- responses ---- */

/* Parses the error of a refused HEAD. Its response has no body, so OSS sends the error document in a header, in
 * Base64. */
static void read_error_header(struct bucket_job *j, struct text base64)
{
    unsigned char document[3 * 512];
    const int n = EVP_DecodeBlock(document, (const unsigned char *)base64.p, (int)min(base64.n, 4u * 512));
    const struct text error = {(char *)document, (uint32_t)max(n, 0)};
    xml_error(error, j->code, sizeof(j->code), j->said, sizeof(j->said));
    bucket_note_denied_action(j, error);
}

static void header(struct bucket_job *j, struct text name, struct text value)
{
    struct buf own cleanup(buf_fini) = {}, s3 cleanup(buf_fini) = {};
    char lower[256];
    bucket_lower(name, lower, sizeof(lower));
    if (strcmp(lower, ALIBABA "err") == 0)
        return read_error_header(j, value);
    if (strcmp(lower, ALIBABA "version-id") == 0) { /* a versioned bucket ignores x-oss-forbid-overwrite */
        j->op->ufs->enforced = 0;
        j->op->ufs->keeps_versions |= !text_equal(value, TEXT("null"));
    }
    if (strcmp(lower, ALIBABA "force-download") == 0)
        bucket_headers_add(&j->seen, "%s: true", lower);
    ufs_print(&own, "%s: " TEXT_FMT, lower, TEXT_ARG(value));
    const struct bucket_name *row = lines;
    while (!ufs_begins(ufs_string(&own), row->own))
        row++;
    ufs_print(&s3, "%s%s", row->s3, ufs_string(&own) + strlen(row->own));
    const char *line = ufs_string(&s3);
    bucket_meta_note(&j->seen, (struct text){line, (uint32_t)strcspn(line, ":")}, text_of(bucket_line_value(line)));
}

/* Translates a response of OSS. Removes the Content-Disposition that OSS adds on its own domains, since the object does
 * not have it. */
static bool on_response(struct bucket_job *j)
{
    if (*bucket_headers_value(&j->seen, ALIBABA "force-download") &&
        strcmp(bucket_headers_value(&j->seen, "content-disposition"), "attachment") == 0)
        bucket_headers_remove(&j->seen, "content-disposition");
    bucket_headers_remove(&j->seen, ALIBABA "force-download");
    return !*j->code && s3_read_error(j);
}

/* Parses a page of a listing. Unlike S3, OSS also encodes the continuation token. */
static int read_page(struct bucket_job *j, struct text document, struct bucket_page *p)
{
    int r = s3_read_page(j, document, p);
    if (p->token.n && !j->op->as_of_ns) {
        p->token.n = url_decode((char *)p->token.p, p->token.n);
        p->token.p[p->token.n] = '\0';
    }
    return r;
}

static const char *permission(const struct bucket_job *j)
{
    if (!ufs_keys_exist(&bucket_of(j)->keys.now))
        return "no keys were found: give access_key and secret_key, or credentials";
    if (strstr(j->said, "endpoint"))
        return "check region and endpoint: the bucket lives elsewhere";
    if (j->call && j->call->kind.verb == UFS_GET)
        return "a changed object must keep its tags: allow oss:GetObjectTagging, or if objects have none give --param "
               "tags=none";
    switch (bucket_kind_of(j)->verb) {
    case UFS_LIST: return "the policy must allow oss:ListObjects, oss:ListParts and oss:ListMultipartUploads";
    case UFS_POST:
    case UFS_PUT: return "the policy must allow oss:PutObject, and for tags oss:PutObjectTagging";
    case UFS_DELETE: return "the policy must allow oss:DeleteObject and oss:AbortMultipartUpload";
    default: return "the policy must allow oss:GetObject";
    }
}

/* ---- opening ---- */

/* Finds the bucket's region. Alibaba writes "cn-hangzhou" and "oss-cn-hangzhou". Its endpoints name the region, too. */
static void find_region(const struct ufs *u, char *out, size_t size)
{
    const char *given = ufs_param(u, "region"), *host = strstr(ufs_param(u, "endpoint"), "://oss-");
    if (!*given && host && strstr(host, ".aliyuncs.com") && !strstr(host, "accelerate"))
        given = host + strlen("://");
    given += ufs_begins(given, "oss-") ? strlen("oss-") : 0;
    const char *end = strstr(given, "-internal.") ?: strchrnul(given, '.');
    snprintf(out, size, "%.*s", (int)(end - given), given);
}

static int oss_open(struct ufs *u, struct bucket *b, char *message, size_t size)
{
    struct s3 *s = container_of(b, struct s3, bucket);
    char region[sizeof(s->region)], endpoint[100];
    if (ufs_param_preset(u, "region", "") < 0) /* override the default, which is a region of AWS */
        return -ENOMEM;
    find_region(u, region, sizeof(region));
    if (!*region || region[strspn(region, UFS_ALPHANUMERIC "-")])
        return ufs_refuse(message, size, "oss:// needs the bucket's region: --param region=cn-hangzhou");
    snprintf(endpoint, sizeof(endpoint), "https://oss-%s.aliyuncs.com", region);
    u->only_creates = true;
    int r = ufs_param_preset(u, "endpoint", endpoint);
    r = r < 0 ? r : s3_open_place(u, s, message, size);
    memcpy(s->region, region, sizeof(region));
    return r < 0 ? r : s3_open_keys(u, s, oss_fetch_keys, message, size);
}

const struct bucket_dialect oss_dialect = {
    .bytes = sizeof(struct s3),
    .open = oss_open,
    .build = build,
    .header = header,
    .on_response = on_response,
    .read_page = read_page,
    .codes = s3_codes,
    .permission = permission,
    .request = request,
    .written = written,
    .names = {classes, acls},
    .metadata = {.bytes = 8192},
    .tags_query = "tagging=",
    .tags_element = "Tagging",
    .key_bytes_max = 1023,
    .copies_tags = true,
};
