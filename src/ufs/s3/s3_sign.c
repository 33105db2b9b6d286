/* SPDX-License-Identifier: Apache-2.0 */
/* Signs requests with AWS Signature Version 4 (s3_sign.h). */
#include "ufs/s3/s3_sign.h"

#include <assert.h>
#include <errno.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/hash.h"
#include "base/log.h"

void s3_hex(const uint8_t *p, size_t n, char *out)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < n; i++) {
        *out++ = digits[p[i] >> 4];
        *out++ = digits[p[i] & 15];
    }
    *out = '\0';
}

void s3_sha256_hex(const void *p, size_t n, char out[65])
{
    uint8_t digest[32];
    if (!EVP_Digest(p, n, digest, NULL, EVP_sha256(), NULL))
        log_fatal(-ENOMEM, "sha256");
    s3_hex(digest, sizeof(digest), out);
}

void s3_hmac(const void *key, size_t key_n, const char *text, uint8_t out[32])
{
    if (!HMAC(EVP_sha256(), key, (int)key_n, (const uint8_t *)text, strlen(text), out, NULL))
        log_fatal(-ENOMEM, "hmac");
}

static const char *service_of(const struct s3_credentials *c)
{
    return c->service ? c->service : "s3";
}

/* Derives the signing key: kDate -> kRegion -> kService -> kSigning, as Amazon's description says. */
void s3_signing_key(const struct s3_credentials *c, const char *day, uint8_t out[32])
{
    char first[256];
    snprintf(first, sizeof(first), "AWS4%s", c->secret_key);
    s3_hmac(first, strlen(first), day, out);
    explicit_bzero(first, sizeof(first));
    s3_hmac(out, 32, c->region, out);
    s3_hmac(out, 32, service_of(c), out);
    s3_hmac(out, 32, "aws4_request", out);
}

/* Returns the signing key. Deriving the key takes four of a signature's five HMACs, so each thread keeps its last
 * one. */
static const uint8_t *signing_key_of(const struct s3_credentials *c, const char *day)
{
    static _Thread_local uint64_t last_hash;
    static _Thread_local uint8_t key[32];
    const char *const inputs[] = {c->secret_key, day, c->region, service_of(c)};
    uint64_t hash = 0;
    for (size_t i = 0; i < array_size(inputs); i++)
        hash = hash_bytes(hash, inputs[i], strlen(inputs[i]));
    if (hash != last_hash)
        s3_signing_key(c, day, key);
    last_hash = hash;
    return key;
}

struct header {
    struct text name;
    const char *value;
};

static int by_name(const void *a, const void *b)
{
    return text_compare(((const struct header *)a)->name, ((const struct header *)b)->name);
}

/* Adds a header to the canonical request. The canonical line has no spaces around the value, and single ones inside
 * it. */
static void add_header(struct buf *canonical, struct buf *names, const struct header *h)
{
    buf_printf(names, "%s" TEXT_FMT, names->n ? ";" : "", TEXT_ARG(h->name));
    buf_printf(canonical, TEXT_FMT ":", TEXT_ARG(h->name));
    for (const char *word = h->value + strspn(h->value, " "), *next; *word; word = next) {
        size_t n = strcspn(word, " ");
        next = word + n + strspn(word + n, " ");
        buf_append(canonical, word, n + (*next != '\0'));
    }
    buf_append(canonical, "\n", 1);
}

static void add_headers(struct buf *canonical, struct buf *names, const struct s3_to_sign *q, const char *date,
                        const char *token)
{
    struct header all[S3_SIGNED_MAX + 4];
    size_t n = 0;
    assert(q->header_count <= S3_SIGNED_MAX);
    all[n++] = (struct header){TEXT("host"), q->host};
    all[n++] = (struct header){TEXT("x-amz-content-sha256"), q->payload_hash};
    all[n++] = (struct header){TEXT("x-amz-date"), date};
    if (*token)
        all[n++] = (struct header){TEXT("x-amz-security-token"), token};
    for (unsigned i = 0; i < q->header_count; i++) {
        uint32_t name_n = (uint32_t)strcspn(q->headers[i], ":");
        all[n++] = (struct header){{q->headers[i], name_n}, q->headers[i] + name_n + 1};
    }
    qsort(all, n, sizeof(*all), by_name);
    for (size_t i = 0; i < n; i++)
        add_header(canonical, names, &all[i]);
}

void s3_sign(const struct s3_credentials *c, const struct s3_to_sign *q, char authorization[S3_AUTHORIZATION_MAX],
             char date[17])
{
    struct tm tm;
    time_t now = (time_t)q->now_s;
    gmtime_r(&now, &tm);
    strftime(date, 17, "%Y%m%dT%H%M%SZ", &tm);
    char day[9];
    memcpy(day, date, 8);
    day[8] = '\0';

    struct buf request cleanup(buf_fini) = {}, names cleanup(buf_fini) = {};
    buf_printf(&request, "%s\n%s\n%s\n", q->method, q->path, q->query);
    add_headers(&request, &names, q, date, c->session_token);
    buf_printf(&request, "\n" TEXT_FMT "\n%s", (int)names.n, (char *)names.p, q->payload_hash);

    char request_hash[65], to_sign[256], signature[65];
    s3_sha256_hex(request.p, request.n, request_hash);
    snprintf(to_sign, sizeof(to_sign), "AWS4-HMAC-SHA256\n%s\n%s/%s/%s/aws4_request\n%s", date, day, c->region,
             service_of(c), request_hash);
    uint8_t digest[32];
    s3_hmac(signing_key_of(c, day), 32, to_sign, digest);
    s3_hex(digest, sizeof(digest), signature);
    snprintf(authorization, S3_AUTHORIZATION_MAX,
             "AWS4-HMAC-SHA256 Credential=%s/%s/%s/%s/aws4_request, SignedHeaders=" TEXT_FMT ", Signature=%s",
             c->access_key, day, c->region, service_of(c), (int)names.n, (char *)names.p, signature);
}
