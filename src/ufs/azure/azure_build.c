/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and signs a request to Azure, by Microsoft's "Authorize with Shared Key". The source of a copy is signed by
 * "Create a service SAS". */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/hmac.h>
#include <time.h>

#include "base/log.h"
#include "ufs/azure/azure.h"

#define VERSION         "2023-11-03"
#define SOURCE_LIFE_S   3600
#define SOURCE_URL_MAX  2048
#define SIGNATURE_BYTES BASE64_BYTES(32)

static void sign_text(const struct azure *a, const struct buf *text, char out[SIGNATURE_BYTES])
{
    unsigned char digest[32];
    if (!HMAC(EVP_sha256(), a->key, (int)a->key_n, text->p, text->n, digest, NULL))
        log_fatal(-ENOMEM, "hmac");
    EVP_EncodeBlock((unsigned char *)out, digest, sizeof(digest));
}

/* Returns the sort weight of the next character of a header's name. The service sorts names as Windows does: it
 * skips hyphens, and '_' comes before digits. */
static int next_weight(const char **name)
{
    *name += strspn(*name, "-");
    const int c = tolower((unsigned char)*(*name)++);
    return c == ':' ? 0 : c == '_' ? 1 : c;
}

static int by_name(const void *a, const void *b)
{
    for (const char *x = *(const char *const *)a, *y = *(const char *const *)b;;) {
        const int first = next_weight(&x), second = next_weight(&y);
        if (first != second || !first)
            return first - second;
    }
}

static void print_headers(struct bucket_job *j, struct buf *text)
{
    static const char *const standard[] = {"content-md5",         "content-type", "date",
                                           "if-modified-since",   "if-match",     "if-none-match",
                                           "if-unmodified-since", "range"};
    struct ufs_http_request *q = &j->http;
    char name[256];
    ufs_print(text, "\n\n%.0" PRIu64 "\n",
              q->before.n + (q->body ? q->body->size : 0)); /* Azure signs a length of 0 as an empty text */
    for (size_t i = 0; i < array_size(standard); i++)
        ufs_print(text, "%s\n", bucket_headers_value(&j->headers, standard[i]));
    bucket_request_point(j);
    qsort(q->headers, q->header_count, sizeof(*q->headers), by_name);
    for (unsigned i = 0; i < q->header_count; i++) {
        bucket_lower((struct text){q->headers[i], (uint32_t)strcspn(q->headers[i], ":")}, name, sizeof(name));
        if (ufs_begins(name, "x-ms-"))
            ufs_print(text, "%s:%s\n", name, bucket_line_value(q->headers[i]));
    }
}

static void print_query(const char *query, struct buf *text)
{
    char name[32];
    for (size_t n; *query; query += n + (query[n] == '&')) {
        const size_t name_n = strcspn(query, "="), at = text->n;
        n = strcspn(query, "&");
        bucket_lower((struct text){query, (uint32_t)name_n}, name, sizeof(name));
        ufs_print(text, "\n%s:%.*s", name, (int)(n - name_n - 1), query + name_n + 1);
        text->n = at + url_decode((char *)text->p + at, text->n - at);
    }
}

static void sign(struct bucket_job *j, const char *path, const char *query)
{
    const char *account = bucket_of(j)->keys.now.access_key;
    struct buf text cleanup(ufs_wipe) = {};
    char signature[SIGNATURE_BYTES];
    ufs_print(&text, "%s\n", j->http.method);
    print_headers(j, &text);
    ufs_print(&text, "/%s%s", account, path);
    print_query(query, &text);
    sign_text(azure_of(j), &text, signature);
    bucket_headers_add(&j->headers, "authorization: SharedKey %s:%s", account, signature);
}

static void print_path(const struct bucket_job *j, const char *container, const char *key, struct buf *out)
{
    ufs_print(out, "%s/%s%s", bucket_of(j)->place.path, container, *key ? "/" : "");
    ufs_print_encoded(out, key, true);
    if (azure_is_folder_key(j, key))
        out->p[--out->n] = '\0';
}

static void print_source_sas(const struct bucket_write *x, struct buf *url)
{
    const struct azure *a = azure_of(x->job);
    const time_t end = keys_now_s() + SOURCE_LIFE_S;
    struct buf text cleanup(buf_fini) = {};
    char expiry[32], signature[SIGNATURE_BYTES];
    strftime(expiry, sizeof(expiry), "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&end, &(struct tm){}));
    ufs_print(&text, "r\n\n%s\n/blob/%s/%s/%s\n\n\n\n" VERSION "\nb\n\n\n\n\n\n\n", expiry,
              a->bucket.keys.now.access_key, x->from_bucket, x->from_key);
    sign_text(a, &text, signature);
    ufs_print(url, "?sv=" VERSION "&sr=b&sp=r");
    ufs_print_field(url, "se", expiry);
    ufs_print_field(url, "sig", signature);
}

/* Adds the source of a copy, with its own authorization. The service reads the source as any client would, so the
 * request's own signature does not count for it. */
static int add_source(const struct bucket_write *x)
{
    struct bucket_job *j = x->job;
    const struct keyring *keys = &bucket_of(j)->keys;
    struct buf url cleanup(ufs_wipe) = {};
    ufs_print(&url, "%s", bucket_of(j)->place.base);
    print_path(j, x->from_bucket, x->from_key, &url);
    if (keys->source)
        bucket_headers_add(&j->headers, "x-ms-copy-source-authorization: Bearer %s", keys->now.session_token);
    else if (*keys->now.access_key)
        print_source_sas(x, &url);
    else
        ufs_print(&url, "?%s", keys->now.session_token);
    bucket_headers_add(&j->headers, "x-ms-copy-source: %s", ufs_string(&url));
    return url.n > SOURCE_URL_MAX ? -EOPNOTSUPP : 0;
}

/* Prints the endpoint of a request. Only the Data Lake endpoint has the actions on ACLs. */
static void print_base(struct bucket_job *j, const char *query)
{
    const char *base = bucket_of(j)->place.base, *blob = strstr(base, ".blob.");
    if (blob && azure_is_action(query))
        ufs_print(&j->url, "%.*s.dfs.%s", (int)(blob - base), base, blob + strlen(".blob."));
    else
        ufs_print(&j->url, "%s", base);
}

int azure_build(struct bucket_job *j)
{
    const struct keyring *keys = &bucket_of(j)->keys;
    const time_t now = keys_now_s();
    struct buf path cleanup(buf_fini) = {}, listing cleanup(buf_fini) = {};
    char date[40];
    print_path(j, bucket_request_bucket(j), bucket_request_key(j), &path);
    if (bucket_is_listing(j))
        azure_list_query(j, &listing);
    ufs_print_field(&listing, "versionid", bucket_request_version(j));
    const char *query = ufs_string(j->call ? &j->call->query : &listing);
    print_base(j, query);
    ufs_print(&j->url, "%s%s%s", ufs_string(&path), *query ? "?" : "", query);
    bucket_request_headers(j, "x-ms-range");
    strftime(date, sizeof(date), "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&now, &(struct tm){}));
    bucket_headers_add(&j->headers, "x-ms-date: %s", date);
    bucket_headers_add(&j->headers, "x-ms-version: " VERSION);
    int r = j->call && j->call->copies ? add_source(bucket_write_of(j)) : 0;
    if (keys->source)
        bucket_headers_add(&j->headers, "authorization: Bearer %s", keys->now.session_token);
    else if (*keys->now.access_key)
        sign(j, ufs_string(&path), query);
    else if (*keys->now.session_token)
        ufs_print(&j->secret_url, "%s%c%s", bucket_url(j), *query ? '&' : '?', keys->now.session_token);
    return r;
}
