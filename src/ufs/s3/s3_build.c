/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a request to S3: its URL, query, headers and signature. */
#include <assert.h>
#include <stdio.h>

#include "base/clock.h"
#include "ufs/s3/s3_job.h"

#define PAGE_KEYS 1000

static const struct s3_kind_row kinds[] = {
    [S3_CHECK_OBJECT] = {"HEAD", UFS_HEAD},
    [S3_STAT_RANGE] = {"GET", UFS_GET},
    [S3_CHECK] = {"GET", UFS_LIST},
    [S3_STAT] = {"HEAD", UFS_HEAD},
    [S3_STAT_LIST] = {"GET", UFS_LIST},
    [S3_LIST] = {"GET", UFS_LIST},
    [S3_GET] = {"GET", UFS_GET},
};

const struct s3_kind_row *s3_kind_of(const struct s3_job *j)
{
    return j->call ? &j->call->kind : &kinds[j->kind];
}

int s3_add_parameter(struct buf *query, const char *name, struct text value)
{
    int r = buf_printf(query, "%s%s=", query->n ? "&" : "", name);
    return r ? r : url_encode(value, false, query);
}

/* Parameters in ascending order of name, as signing wants them. */
static int list_query(const struct s3_job *j, struct buf *query)
{
    char number[16];
    bool token = j->token && *j->token, first = j->first_version || s3_of(j)->first_version;
    struct text after = text_of(j->after && !token ? j->after : "");
    uint32_t keys = j->kind == S3_LIST ? PAGE_KEYS : 1;
    int r = token ? s3_add_parameter(query, "continuation-token", text_of(j->token)) : 0;
    if (r == 0 && !j->recursive)
        r = s3_add_parameter(query, "delimiter", TEXT("/"));
    r = r ? r : s3_add_parameter(query, "encoding-type", TEXT("url"));
    if (r == 0 && first && after.n)
        r = s3_add_parameter(query, "marker", after);
    else if (r == 0 && !first)
        r = s3_add_parameter(query, "list-type", TEXT("2"));
    snprintf(number, sizeof(number), "%u", keys);
    r = r ? r : s3_add_parameter(query, "max-keys", text_of(number));
    r = r ? r : s3_add_parameter(query, "prefix", (struct text){j->key, (uint32_t)j->key_n});
    if (r == 0 && !first && after.n)
        r = s3_add_parameter(query, "start-after", after);
    return r;
}

static void point_at_headers(struct s3_job *j)
{
    struct ufs_http_request *q = &j->http;
    assert(j->headers.count < HTTP_HEADERS_MAX);
    q->header_count = 0;
    for (const char *line = NULL; (line = s3_headers_next(&j->headers, line));)
        q->headers[q->header_count++] = line;
}

static void add_headers(struct s3_job *j)
{
    struct s3_headers *h = &j->headers;
    s3_headers_clear(h);
    if (j->kind == S3_GET && *j->if_match)
        s3_headers_add(h, "if-match: \"%s\"", j->if_match);
    if (j->kind == S3_GET)
        s3_headers_add(h, "range: bytes=%llu-%llu", (unsigned long long)j->offset,
                       (unsigned long long)(j->offset + j->left - 1));
    if (s3_of(j)->requester_pays)
        s3_headers_add(h, "x-amz-request-payer: requester");
    if (j->kind == S3_STAT_RANGE)
        s3_headers_add(h, "range: bytes=0-0");
    for (const char *line = NULL; j->call && (line = s3_headers_next(&j->call->headers, line));)
        s3_headers_add(h, "%s", line);
    point_at_headers(j);
}

/* The signed Content-MD5 protects a body: a second hash of it would cost as much again. */
static void sign(struct s3_job *j, const char *host, const char *path, const char *query)
{
    const struct s3 *s = s3_of(j);
    const struct aws_keys *keys = &s->keys.now;
    struct ufs_http_request *q = &j->http;
    j->keys.generation = s->keys.generation;
    if (!*keys->access_key)
        return;
    const struct s3_credentials credentials = {keys->access_key, keys->secret_key, keys->session_token, s->region};
    const struct s3_to_sign request = {
        .method = q->method,
        .host = host,
        .path = path,
        .query = query,
        .payload_hash = "UNSIGNED-PAYLOAD",
        .headers = q->headers,
        .header_count = q->header_count,
        .now_s = (int64_t)(clock_wall_ns() / NS_PER_S),
    };
    char authorization[S3_AUTHORIZATION_MAX], date[17];
    s3_sign(&credentials, &request, authorization, date);
    s3_headers_add(&j->headers, "x-amz-content-sha256: %s", request.payload_hash);
    s3_headers_add(&j->headers, "x-amz-date: %s", date);
    if (s->keys.token_header) /* a copy: the keys may be renewed while the request waits for a connection */
        s3_headers_add(&j->headers, "%s", s->keys.token_header);
    s3_headers_add(&j->headers, "authorization: %s", authorization);
    point_at_headers(j);
}

static int build_at(struct s3_job *j, const struct s3_place *place)
{
    const struct s3_call *call = j->call;
    struct buf path cleanup(buf_fini) = {0}, query cleanup(buf_fini) = {0};
    bool listing = !call && s3_kind_of(j)->verb == UFS_LIST;
    struct text key = call && call->key ? text_of(call->key) : (struct text){j->key, listing ? 0 : (uint32_t)j->key_n};
    int r = buf_printf(&path, "%s%s", place->path, s3_of(j)->virtual_style || key.n ? "/" : "");
    r = r ? r : url_encode(key, true, &path);
    if (r == 0 && listing)
        r = list_query(j, &query);
    if (r == 0 && call && call->query.n)
        r = buf_append(&query, call->query.p, call->query.n);
    j->url.n = 0;
    r = r ? r : buf_append(&path, "", 1);
    r = r ? r : buf_append(&query, "", 1);
    r = r ? r : buf_printf(&j->url, "%s%s%s%s", place->base, (char *)path.p, query.n > 1 ? "?" : "", (char *)query.p);
    r = r ? r : buf_append(&j->url, "", 1);
    if (r < 0)
        return r;
    j->http = (struct ufs_http_request){.method = s3_kind_of(j)->method, .url = (char *)j->url.p};
    add_headers(j);
    sign(j, place->host, (char *)path.p, (char *)query.p);
    bool of_content = key.n && !(call && (call->last_tag || call->kind.verb == UFS_GET));
    if (of_content && s3_of(j)->service->unsigned_header)
        j->http.headers[j->http.header_count++] = s3_of(j)->service->unsigned_header;
    if (of_content && (j->accepts_gzip || s3_of(j)->service->unpacks))
        j->http.headers[j->http.header_count++] = "accept-encoding: gzip"; /* unsigned: proxies rewrite it */
    return 0;
}

int s3_build(struct s3_job *j)
{
    const struct s3 *s = s3_of(j);
    if (!j->call || !j->call->bucket || strcmp(j->call->bucket, s->bucket) == 0)
        return build_at(j, &s->place);
    struct s3_place other cleanup(s3_place_fini) = {0};
    int r = s3_place_set(&other, ufs_param(j->op->ufs, "endpoint"), s->region, j->call->bucket, s->virtual_style,
                         j->op->message, sizeof(j->op->message));
    return r < 0 ? r : build_at(j, &other);
}
