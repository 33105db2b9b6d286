/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and verifies AWS Signature Version 4 (s3_signature.h). */
#include "gateway/s3/s3_signature.h"

#include <ctype.h>
#include <openssl/crypto.h>
#include <stdio.h>

#include "gateway/s3/s3_checksum.h"
#include "ufs/s3/s3_sign.h"
#include "ufs/ufs_url.h"

#define ALGORITHM    "AWS4-HMAC-SHA256"
#define EMPTY_SHA256 "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define SKEW_S       900
#define EXPIRES_S    604800u
#define REGION_MAX   64u

bool is_sha256_hex(const char *s)
{
    return strlen(s) == SHA256_HEX && !s[strspn(s, "0123456789abcdefABCDEF")];
}

/* ---- reading ---- */

static int malformed(const struct signature *s, struct s3_fault *f, const char *why)
{
    s3_fault_set(f, s->presigned ? S3_AuthorizationQueryParametersError : S3_AuthorizationHeaderMalformed, "%s", why);
    return -S3_REFUSED;
}

static int old_version(struct s3_fault *f)
{
    return s3_refuse(f, InvalidRequest,
                     "only Signature Version 4 is accepted (boto3: Config(signature_version='s3v4'))");
}

/* Parses a time. Only a text that has exactly this format is accepted. */
static bool parse_time(const char *text, const char *format, int64_t *ret_s)
{
    struct tm tm = {};
    char again[32];
    const char *end = strptime(text, format, &tm);
    if (!end || *end)
        return false;
    *ret_s = timegm(&tm);
    return strftime(again, sizeof(again), format, &tm) && strcmp(again, text) == 0;
}

static int read_credential(struct exchange *x, const char *credential, struct signature *s, struct s3_fault *f)
{
    char *rest = arena_copy(&x->arena, text_of(credential));
    int64_t day_s;
    s->id = strsep(&rest, "/");
    s->day = strsep(&rest, "/");
    s->region = strsep(&rest, "/");
    if (!equals(rest, "s3/aws4_request") || strlen(s->region) > REGION_MAX || !parse_time(s->day, "%Y%m%d", &day_s))
        return malformed(s, f, "the credential is not ID/YYYYMMDD/REGION/s3/aws4_request");
    return 0;
}

static void keep_signature(struct signature *s, const char *given)
{
    snprintf(s->last, sizeof(s->last), "%s", is_sha256_hex(given) ? given : "");
}

static int read_header(struct exchange *x, const char *header, int64_t now_s, struct signature *s, struct s3_fault *f)
{
    struct fields parts = {};
    int64_t date_s;
    if (begins(header, "AWS "))
        return old_version(f);
    if (!begins(header, ALGORITHM " "))
        return s3_refuse(f, InvalidArgument, "the header Authorization does not begin with " ALGORITHM);
    for (char *rest = arena_copy(&x->arena, text_of(header + strlen(ALGORITHM))), *part;
         (part = strsep(&rest, ", "));) {
        const char *name = strsep(&part, "=");
        if (*name)
            fields_add(&parts, &x->arena, name, part);
    }
    const char *credential = fields_get(&parts, "Credential"), *given = fields_get(&parts, "Signature");
    s->signed_headers = fields_get(&parts, "SignedHeaders");
    if (parts.n != 3 || !credential || !given || !s->signed_headers)
        return malformed(s, f, "the header Authorization needs Credential, SignedHeaders and Signature");
    if (read_credential(x, credential, s, f) < 0)
        return -S3_REFUSED;
    keep_signature(s, given);
    s->date = header_of(x, "x-amz-date");
    if (!s->date && parse_date(header_of(x, "date"), &date_s)) {
        char *date = arena_take(&x->arena, 32);
        strftime(date, 32, "%Y%m%dT%H%M%SZ", gmtime_r(&(time_t){date_s}, &(struct tm){}));
        s->date = date;
    }
    if (!s->date || !parse_time(s->date, "%Y%m%dT%H%M%SZ", &date_s))
        return s3_refuse(f, AccessDenied, "the request needs a header x-amz-date, such as 20240131T235959Z");
    if (!begins(s->date, s->day))
        return malformed(s, f, "the day of the credential is not that of x-amz-date");
    if (llabs(date_s - now_s) > SKEW_S)
        return s3_refuse(f, RequestTimeTooSkewed, "the clocks of client and gateway are over 15 minutes apart");
    s->payload_hash = header_of(x, "x-amz-content-sha256");
    return s->payload_hash ? 0 : s3_refuse(f, InvalidRequest, "the request needs a header x-amz-content-sha256");
}

static int read_link(struct exchange *x, int64_t now_s, struct signature *s, struct s3_fault *f)
{
    const char *credential = param_of(x, "X-Amz-Credential"), *given = param_of(x, "X-Amz-Signature");
    uint64_t expires_s;
    int64_t date_s;
    s->presigned = true;
    s->date = param_of(x, "X-Amz-Date");
    s->signed_headers = param_of(x, "X-Amz-SignedHeaders");
    s->payload_hash = param_of(x, "X-Amz-Content-Sha256");
    if (!s->payload_hash)
        s->payload_hash = "UNSIGNED-PAYLOAD";
    if (!equals(param_of(x, "X-Amz-Algorithm"), ALGORITHM))
        return malformed(s, f, "X-Amz-Algorithm must be " ALGORITHM);
    if (!credential || !given || !*given || !s->date || !s->signed_headers || !*s->signed_headers)
        return malformed(s, f, "a link needs X-Amz-Credential, -Date, -Expires, -SignedHeaders and -Signature");
    if (read_credential(x, credential, s, f) < 0)
        return -S3_REFUSED;
    keep_signature(s, given);
    if (!parse_time(s->date, "%Y%m%dT%H%M%SZ", &date_s) || !begins(s->date, s->day))
        return malformed(s, f, "X-Amz-Date must be a time such as 20240131T235959Z, on the day of the credential");
    if (!parse_number(param_of(x, "X-Amz-Expires"), &expires_s) || expires_s > EXPIRES_S)
        return malformed(s, f, "X-Amz-Expires must be a number of seconds, up to 604800");
    if (date_s > now_s + SKEW_S)
        return s3_refuse(f, AccessDenied, "the link is not valid yet");
    return now_s > date_s + (int64_t)expires_s ? s3_refuse(f, AccessDenied, "the link has expired") : 0;
}

static bool is_signed(const struct signature *s, const char *name)
{
    for (const char *p = s->signed_headers; *p; p += *p == ';') {
        const struct text one = {p, (uint32_t)strcspn(p, ";")};
        if (text_equal(one, text_of(name)))
            return true;
        p += one.n;
    }
    return false;
}

int signature_read(struct exchange *x, int64_t now_s, struct s3_fault *f, struct signature *ret)
{
    const char *header = header_of(x, "authorization");
    const bool link =
        param_of(x, "X-Amz-Algorithm") || param_of(x, "X-Amz-Credential") || param_of(x, "X-Amz-Signature");
    struct signature s = {};
    if (header && link)
        return s3_refuse(f, InvalidArgument, "the request is signed in both its headers and its link");
    if (!header && !link)
        return param_of(x, "AWSAccessKeyId")
                   ? old_version(f)
                   : s3_refuse(f, AccessDenied, "sign the request with a key from: cv auth add");
    if ((header ? read_header(x, header, now_s, &s, f) : read_link(x, now_s, &s, f)) < 0)
        return -S3_REFUSED;
    fields_for_each (h, &x->headers) /* otherwise the holder of a link could make the request a copy */
        if ((begins(h->name, "x-amz-") || equals(h->name, "host")) && !equals(h->name, "x-amz-content-sha256") &&
            !is_signed(&s, h->name))
            return s3_refuse(f, AccessDenied, "the header %s is not signed", h->name);
    *ret = s;
    return 0;
}

/* ---- checking ---- */

static int by_name_and_value(const void *a, const void *b)
{
    const struct field *p = a, *q = b;
    int order = strcmp(p->name, q->name);
    return order ? order : strcmp(p->value, q->value);
}

static void put_query(struct buf *out, struct exchange *x)
{
    struct fields sorted = {};
    fields_for_each (p, &x->params)
        if (!equals(p->name, "X-Amz-Signature"))
            fields_add(&sorted, &x->arena, arena_encode(&x->arena, p->name, false),
                       arena_encode(&x->arena, p->value, false));
    if (sorted.n)
        qsort(sorted.items, sorted.n, sizeof(*sorted.items), by_name_and_value);
    fields_for_each (p, &sorted)
        put(out, "%s%s=%s", p == sorted.items ? "" : "&", p->name, p->value);
}

/* Appends the signed headers to the canonical request. Returns false if the names do not ascend: a repeated name could
 * make the text very long. */
static bool put_headers(struct buf *out, struct exchange *x, const struct signature *s)
{
    const char *before = "";
    for (char *rest = arena_copy(&x->arena, text_of(s->signed_headers)), *name; (name = strsep(&rest, ";"));
         before = name) {
        const char *value = header_of(x, name);
        if (strcmp(before, name) >= 0)
            return false;
        if (!value) /* a proxy may have handled Expect and removed it */
            value = equals(name, "expect") ? "100-continue" : "";
        put_text(out, text_of(name));
        put_text(out, TEXT(":"));
        for (const char *word = value + strspn(value, " \t"), *next; *word; word = next) {
            const struct text t = {word, (uint32_t)strcspn(word, " \t")};
            next = word + t.n + strspn(word + t.n, " \t");
            put_text(out, t);
            put_text(out, *next ? TEXT(" ") : TEXT(""));
        }
        put_text(out, TEXT("\n"));
    }
    return true;
}

/* Returns whether `given` is the valid signature. `lines` is the part of the string to sign that follows date and
 * scope. */
static bool signs(const struct signature *s, const char *algorithm, const char *lines, const char *given)
{
    char text[512], hex[SHA256_HEX + 1];
    uint8_t digest[32];
    snprintf(text, sizeof(text), "%s\n%s\n%s/%s/s3/aws4_request\n%s", algorithm, s->date, s->day, s->region, lines);
    s3_hmac(s->key, sizeof(s->key), text, digest);
    s3_hex(digest, sizeof(digest), hex);
    return strlen(given) == SHA256_HEX && CRYPTO_memcmp(hex, given, SHA256_HEX) == 0;
}

static bool signs_request(struct exchange *x, const struct signature *s, const char *path, bool query_as_sent)
{
    struct buf request cleanup(buf_fini) = {};
    struct checksum sum;
    char hash[SHA256_HEX + 1];
    put(&request, "%s\n%s\n", x->method, path);
    query_as_sent ? put_text(&request, text_of(x->raw_query)) : put_query(&request, x);
    put_text(&request, TEXT("\n"));
    if (!put_headers(&request, x, s))
        return false;
    put(&request, "\n%s\n%s", s->signed_headers, s->payload_hash);
    checksum_init(&sum, CHECKSUM_SHA256);
    checksum_add(&sum, request.p, request.n);
    const struct checksum_value value = checksum_end(&sum);
    return signs(s, ALGORITHM, checksum_hex(&value, hash), s->last);
}

/* Derives the day's signing key. That takes four of the five HMACs, so each thread caches its last key. */
static void derive_key(struct signature *s, const char *secret)
{
    static _Thread_local char of[256];
    static _Thread_local uint8_t key[sizeof(s->key)];
    char wanted[sizeof(of)] = "";
    snprintf(wanted, sizeof(wanted), "%s/%s/%s", s->day, s->region, secret);
    if (CRYPTO_memcmp(wanted, of, sizeof(of)) != 0) {
        s3_signing_key(&(struct s3_credentials){.secret_key = secret, .region = s->region}, s->day, key);
        memcpy(of, wanted, sizeof(of));
    }
    memcpy(s->key, key, sizeof(key));
}

/* Verifies a request's signature. Some clients, curl among them, sign path and query as they send them. */
int signature_check(struct exchange *x, struct signature *s, const char *secret, struct s3_fault *f)
{
    derive_key(s, secret);
    if (signs_request(x, s, arena_encode(&x->arena, x->path, true), false) || signs_request(x, s, x->raw_path, false) ||
        signs_request(x, s, x->raw_path, true))
        return 0;
    return s3_refuse(f, SignatureDoesNotMatch,
                     "the secret is wrong, or a proxy has changed the path or a signed header");
}

int signature_check_next(struct signature *s, bool trailer, const char *hash, const char *given, struct s3_fault *f)
{
    char lines[3 * (SHA256_HEX + 1)];
    snprintf(lines, sizeof(lines), "%s\n%s%s", s->last, trailer ? "" : EMPTY_SHA256 "\n", hash);
    if (!signs(s, trailer ? ALGORITHM "-TRAILER" : ALGORITHM "-PAYLOAD", lines, given))
        return s3_refuse(f, SignatureDoesNotMatch, "the signature of %s is wrong", trailer ? "the trailer" : "a chunk");
    keep_signature(s, given);
    return 0;
}
