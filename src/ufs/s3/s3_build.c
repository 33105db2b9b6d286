/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a request to S3: its URL, query, headers and signature. */
#include "base/clock.h"
#include "ufs/s3/s3.h"
#include "ufs/s3/s3_sign.h"

/* Signs a request with UNSIGNED-PAYLOAD. An MD5 or a CRC already protects the body, and a second hash would cost as
 * much again. */
static void sign_for_amazon(struct bucket_job *j, const char *host, const char *path, const char *query)
{
    const struct s3 *s = s3_of(j);
    const struct ufs_keys *keys = &s->bucket.keys.now;
    struct ufs_http_request *q = &j->http;
    bucket_request_point(j);
    if (!bucket_is_signed(j))
        return;
    const struct s3_credentials credentials = {keys->access_key, keys->secret_key, keys->session_token, s->region,
                                               bucket_is_directory_bucket(s->bucket.name) ? "s3express" : NULL};
    const struct s3_to_sign request = {
        .method = q->method,
        .host = host,
        .path = path,
        .query = query,
        .payload_hash = j->call && j->call->after.n ? "STREAMING-UNSIGNED-PAYLOAD-TRAILER" : "UNSIGNED-PAYLOAD",
        .headers = q->headers,
        .header_count = q->header_count,
        .now_s = (int64_t)(clock_wall_ns() / NS_PER_S),
    };
    char authorization[S3_AUTHORIZATION_MAX], date[17];
    s3_sign(&credentials, &request, authorization, date);
    bucket_headers_add(&j->headers, "x-amz-content-sha256: %s", request.payload_hash);
    bucket_headers_add(&j->headers, "x-amz-date: %s", date);
    if (*keys->session_token)
        bucket_headers_add(&j->headers, "x-amz-security-token: %s", keys->session_token);
    bucket_headers_add(&j->headers, "authorization: %s", authorization);
}

/* Adds the headers that stay unsigned, because proxies rewrite them. */
static void add_unsigned_headers(struct bucket_job *j)
{
    const struct s3 *s = s3_of(j);
    if (!*bucket_request_key(j) || (j->call && (j->call->last_tag || j->call->kind.verb == UFS_GET)))
        return; /* the request is not about an object's content */
    if (s->service->unsigned_header)
        bucket_headers_add(&j->headers, "%s", s->service->unsigned_header);
    if (j->accepts_gzip || s->bucket.unpacks)
        bucket_headers_add(&j->headers, "accept-encoding: gzip");
}

int s3_build_with(struct bucket_job *j,
                  void (*sign)(struct bucket_job *j, const char *host, const char *path, const char *query))
{
    const struct s3 *s = s3_of(j);
    const char *bucket = bucket_request_bucket(j), *key = bucket_request_key(j);
    const struct bucket_place *place = &s->bucket.place;
    struct bucket_place other cleanup(bucket_place_fini) = {};
    struct buf path cleanup(buf_fini) = {}, listing cleanup(buf_fini) = {};
    if (strcmp(bucket, s->bucket.name) != 0) {
        int r = bucket_place_set(&other, ufs_param(j->op->ufs, "endpoint"), s->region, bucket,
                                 s->addressing == S3_BY_HOST, j->op->message, sizeof(j->op->message));
        if (r < 0)
            return r;
        place = &other;
    }
    ufs_print(&path, "%s%s", place->path, s->addressing != S3_BY_PATH || *key ? "/" : "");
    ufs_print_encoded(&path, key, true);
    if (bucket_is_listing(j))
        s3_list_query(j, &listing);
    ufs_print_field(&listing, "versionId", bucket_request_version(j));
    const char *query = ufs_string(j->call ? &j->call->query : &listing);
    ufs_print(&j->url, "%s%s%s%s", place->base, ufs_string(&path), *query ? "?" : "", query);
    bucket_request_headers(j, "range");
    if (s->requester_pays)
        bucket_headers_add(&j->headers, "x-amz-request-payer: requester");
    sign(j, place->host, ufs_string(&path), query);
    add_unsigned_headers(j);
    return 0;
}

int s3_build(struct bucket_job *j)
{
    if (j->kind == BUCKET_STAT && j->op->describes && s3_of(j)->service->has_checksums)
        bucket_headers_add(&j->headers, "x-amz-checksum-mode: ENABLED");
    return s3_build_with(j, sign_for_amazon);
}
