/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the credential providers: files, token services, JSON Web Tokens and instance roles (keys_fetch.h). */
#include "ufs/keys/keys_fetch.h"

#include <openssl/pem.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/file.h"
#include "base/utf8.h"
#include "ufs/ufs_impl.h"
#include "ufs/ufs_xml.h"

#define SECRET_FILE_MAX 20002u /* the longest token of a web identity, and CR LF */
#define JSON_FILE_MAX   (1u << 20)
#define SAID_MAX        1024
#define USUAL_LIFE_S    600 /* the lifetime of a token whose service reports none */
#define LIFE_MAX_S      86400
#define SIGNATURE_MAX   1024

const char *keys_environment(const char *name)
{
    return getenv(name) ?: "";
}

int64_t keys_now_s(void)
{
    return (int64_t)(clock_wall_ns() / NS_PER_S);
}

int keys_refuse(struct keys_fetch *f, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(f->why, sizeof(f->why), format, args);
    va_end(args);
    return -EINVAL;
}

int keys_of_whom(int r, const char *who, char *why, size_t size)
{
    char reason[300];
    if (r < 0) {
        snprintf(reason, sizeof(reason), "%s", why);
        snprintf(why, size, "%s: %s", who, reason);
    }
    return r;
}

/* ---- files ---- */

int keys_read_token(const char *file, struct buf *ret, char *why, size_t size)
{
    int fd cleanup(closep) = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int r = fd < 0 ? -errno : file_read_fd(fd, SECRET_FILE_MAX, ret);
    size_t n = ret->n;
    while (r == 0 && n > 0 && (ret->p[n - 1] == '\n' || ret->p[n - 1] == '\r' || ret->p[n - 1] == ' '))
        n--;
    if (r == 0 && n == 0)
        r = -ENODATA;
    if (r < 0) {
        snprintf(why, size, "read the token file '%.200s': %s", file, r == -ENODATA ? "it is empty" : strerror(-r));
        return r;
    }
    ret->p[n] = '\0';
    ret->n = n;
    return 0;
}

int keys_parse_json(struct text text, json_t **ret, char *why, size_t size)
{
    struct buf plain cleanup(ufs_wipe) = {};
    json_error_t error = {.line = 1};
    uint32_t line;
    if (utf8_read(text.p, text.n, &plain, &line, why, size) < 0)
        return -EINVAL;
    json_t *json cleanup(json_decrefp) = json_loads(ufs_string(&plain), JSON_REJECT_DUPLICATES, &error);
    if (!json && json_error_code(&error) == json_error_duplicate_key)
        return ufs_refuse(why, size, "line %d gives a name a second time", error.line);
    if (!json_is_object(json))
        return ufs_refuse(why, size, "it is no whole JSON object (line %d): use the file as it was downloaded",
                          max(error.line, 1));
    *ret = take(json);
    return 0;
}

int keys_read_json(const char *file, json_t **ret, char *why, size_t size)
{
    struct buf text cleanup(ufs_wipe) = {};
    int r = file_read_whole(file, JSON_FILE_MAX, &text);
    if (r < 0)
        snprintf(why, size, "%s", strerror(-r));
    return keys_of_whom(r < 0 ? r : keys_parse_json(ufs_text(&text), ret, why, size), file, why, size);
}

const char *keys_member(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name)) ?: "";
}

/* ---- token services ---- */

bool keys_is_private(const char *url)
{
    static const char *const here[] = {"http://127.0.0.1", "http://localhost", "http://[::1]"};
    for (size_t i = 0; i < array_size(here); i++) {
        const char *rest = ufs_begins(url, here[i]) ? url + strlen(here[i]) : "-";
        if (*rest == ':')
            rest += 1 + strspn(rest + 1, "0123456789");
        if (!*rest || *rest == '/')
            return true;
    }
    return strncasecmp(url, "https://", strlen("https://")) == 0;
}

void keys_print_base(struct buf *url, const char *scheme, const char *given)
{
    size_t n = strlen(given);
    while (n && given[n - 1] == '/')
        n--;
    ufs_print(url, "%s%.*s", strstr(given, "://") ? "" : scheme, (int)n, given);
}

int keys_fetch_http(struct keys_fetch *f, struct keys_request q, int *ret_status, struct buf *ret)
{
    if (q.form && !keys_is_private(q.url))
        return keys_refuse(f, "'%.200s' is neither https nor on this host", q.url);
    q.proxy = ufs_proxy_of(f->u);
    q.ca_file = ufs_param(f->u, "ca_file");
    q.stop = &f->stop;
    return keys_http(&q, ret_status, ret, f->why, sizeof(f->why));
}

/* Returns whether a token service's error is transient. Amazon and Alibaba throttle with the status 400, and OAuth
 * 2.0 has codes of its own. */
static bool is_transient(int status, const char *code)
{
    static const char *const codes[] = {
        "Throttling",   "RequestLimitExceeded", "IDPCommunicationError", "temporarily_unavailable",
        "server_error", "internal_failure"};
    for (size_t i = 0; i < array_size(codes); i++)
        if (ufs_begins(code, codes[i]))
            return true;
    return status == 408 || status == 410 || status == 429 || (status >= 500 && status != 501);
}

static const char *first_member(const json_t *object, const char *a, const char *b, const char *c)
{
    return *keys_member(object, a) ? keys_member(object, a) : keys_member(object, *keys_member(object, b) ? b : c);
}

int keys_of_failure(int status, struct text document, char *why, size_t size)
{
    char code[64] = "", said[SAID_MAX];
    json_t *json cleanup(json_decrefp) = json_loadb(document.p, document.n, 0, NULL);
    const json_t *error = json_is_object(json_object_get(json, "error")) ? json_object_get(json, "error") : json;
    if (json) {
        snprintf(code, sizeof(code), "%s", first_member(error, "error", "Code", "code"));
        snprintf(said, sizeof(said), "%s", first_member(error, "error_description", "Message", "message"));
    } else if (xml_has(document, "</")) {
        xml_error(document, code, sizeof(code), said, sizeof(said));
    } else {
        snprintf(said, sizeof(said), TEXT_FMT, TEXT_ARG(document));
    }
    said[strcspn(said, "\r\n\x1b")] = '\0';
    ufs_shorten(said, 200);
    if (*code)
        snprintf(why, size, "%s%s%.200s (status %d)", code, *said ? ": " : "", said, status);
    else
        snprintf(why, size, "status %d%s%.200s", status, *said ? ": " : "", said);
    return is_transient(status, code) ? -CV_UNREACHABLE : -EACCES;
}

/* A "200 OK" without keys can be a refusal: that is how an instance reports that it may not assume its role. */
int keys_of_response(int status, struct text document, keys_parse_fn *parse, struct ufs_keys *ret, char *why,
                     size_t size)
{
    if (status / 100 != 2)
        return keys_of_failure(status, document, why, size);
    if (parse(document, ret, why, size) == 0)
        return 0;
    return xml_has(document, "Unauthorized") || xml_has(document, "AccessDenied") ? -EACCES : -CV_UNREACHABLE;
}

/* Returns a numeric member. Azure writes some numbers as strings. */
static int64_t number_of(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    return json_is_string(value) ? strtoll(json_string_value(value), NULL, 10) : json_integer_value(value);
}

static int64_t expiry_of(const json_t *response)
{
    int64_t life_s = number_of(response, "expires_in"), at_s = number_of(response, "expires_on");
    if (life_s <= 0 && (at_s > 0 || ufs_time_parse(keys_member(response, "expireTime"), &at_s) == 0))
        return min(at_s, keys_now_s() + LIFE_MAX_S);
    return keys_now_s() + (life_s > 0 ? min(life_s, (int64_t)LIFE_MAX_S) : USUAL_LIFE_S);
}

static int parse_token(struct text document, struct ufs_keys *ret, char *why, size_t size)
{
    json_t *response cleanup(json_decrefp) = json_loadb(document.p, document.n, 0, NULL);
    const char *token =
        keys_member(response, json_object_get(response, "accessToken") ? "accessToken" : "access_token");
    if (!*token || !ufs_is_word(token) || strlen(token) >= KEYS_TOKEN_MAX)
        return ufs_refuse(why, size, "the answer has no usable access_token");
    *ret = (struct ufs_keys){.expires_s = expiry_of(response)};
    memcpy(ret->session_token, token, strlen(token));
    return 0;
}

int keys_of_token_response(int status, struct text document, struct ufs_keys *ret, char *why, size_t size)
{
    return keys_of_response(status, document, parse_token, ret, why, size);
}

int keys_fetch_token(struct keys_fetch *f, struct keys_request q, struct ufs_keys *ret)
{
    struct buf response cleanup(ufs_wipe) = {};
    char who[100];
    int status, r = keys_fetch_http(f, q, &status, &response);
    if (r < 0)
        return r;
    snprintf(who, sizeof(who), "%.*s", (int)strcspn(q.url, "?"), q.url);
    r = keys_of_token_response(status, ufs_text(&response), ret, f->why, sizeof(f->why));
    return keys_of_whom(status == q.busy_status ? -CV_UNREACHABLE : r, who, f->why, sizeof(f->why));
}

/* ---- JSON Web Tokens ---- */

void keys_print_base64url(struct buf *out, const void *p, size_t n)
{
    unsigned char group[BASE64_BYTES(3)];
    for (size_t at = 0; at < n; at += 3) {
        EVP_EncodeBlock(group, (const unsigned char *)p + at, (int)min(n - at, (size_t)3));
        for (const unsigned char *c = group; *c && *c != '='; c++)
            ufs_print(out, "%c", *c == '+' ? '-' : *c == '/' ? '_' : *c);
    }
}

static void print_json(struct buf *out, json_t *json)
{
    char *text cleanup(freep) = json_dumps(json, JSON_COMPACT);
    keys_print_base64url(out, text, text_of(text).n);
    json_decref(json);
}

int keys_sign_jwt(json_t *header, json_t *claims, const char *pem, struct buf *out)
{
    unsigned char signature[SIGNATURE_MAX];
    size_t n = sizeof(signature);
    char no_password[] = ""; /* an empty password keeps OpenSSL from prompting at the terminal */
    print_json(out, header);
    ufs_print(out, ".");
    print_json(out, claims);
    BIO *text = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key = text ? PEM_read_bio_PrivateKey(text, NULL, NULL, no_password) : NULL;
    EVP_MD_CTX *signer = EVP_MD_CTX_new();
    const bool ok = key && signer && EVP_PKEY_is_a(key, "RSA") &&
                    EVP_DigestSignInit(signer, NULL, EVP_sha256(), NULL, key) > 0 &&
                    EVP_DigestSign(signer, signature, &n, out->p, out->n) > 0;
    EVP_MD_CTX_free(signer);
    EVP_PKEY_free(key);
    BIO_free(text);
    if (!ok)
        return -EINVAL;
    ufs_print(out, ".");
    keys_print_base64url(out, signature, n);
    return 0;
}

/* ---- instances ---- */

int keys_metadata_address(struct keys_fetch *f, const char *variable, struct buf *url)
{
    const char *address = ufs_param(f->u, "metadata_endpoint");
    if (!*address && variable)
        address = keys_environment(variable);
    if (!*address)
        return keys_refuse(f, "credentials=instance: give the address that answers: metadata_endpoint=URL");
    keys_print_base(url, "http://", address);
    return 0;
}

/* Fetches a session token for the following requests. Older services have no tokens (404, 405), and need none. */
static int begin_session(const struct keys_instance *in, struct buf *header, char *why, size_t size)
{
    struct buf response cleanup(ufs_wipe) = {};
    char url[512], life[80];
    snprintf(url, sizeof(url), "%s/latest/api/token", in->base);
    snprintf(life, sizeof(life), "%s-metadata-token-ttl-seconds: 300", in->vendor);
    int status, r = keys_http(&(struct keys_request){"PUT", url, {life}, .direct = true, .stop = in->stop}, &status,
                              &response, why, size);
    if (r < 0 && strstr(why, "Timeout"))
        return keys_of_whom(r, "in a container, the instance's metadata options need a hop limit of 2", why, size);
    if (r < 0 || status == 404 || status == 405)
        return r;
    ufs_print(header, "%s-metadata-token: %.400s", in->vendor, ufs_string(&response));
    return status / 100 == 2 ? 0
                             : keys_of_whom(keys_of_failure(status, ufs_text(&response), why, size), url, why, size);
}

int keys_of_instance(const struct keys_instance *in, struct ufs_keys *ret, char *why, size_t size)
{
    struct buf header cleanup(ufs_wipe) = {}, role cleanup(buf_fini) = {}, response cleanup(ufs_wipe) = {};
    char url[768];
    int status, r = begin_session(in, &header, why, size);
    const struct keys_request q = {"GET", url, {(char *)header.p}, .direct = true, .stop = in->stop};
    const int n = snprintf(url, sizeof(url), "%.400s/latest/meta-data/%s/security-credentials/", in->base, in->roles);
    if (r < 0 || (r = keys_http(&q, &status, &role, why, size)) < 0)
        return r;
    if (status == 404 || (status / 100 == 2 && role.n == 0)) {
        snprintf(why, size, "GET %.200s: status %d: this instance has no role", url, status);
        return -EACCES;
    }
    if (status / 100 != 2)
        return keys_of_whom(keys_of_failure(status, ufs_text(&role), why, size), url, why, size);
    snprintf(url + n, sizeof(url) - (size_t)n, "%.*s", (int)strcspn(ufs_string(&role), "\r\n"), ufs_string(&role));
    if ((r = keys_http(&q, &status, &response, why, size)) < 0)
        return r;
    r = keys_of_response(status, ufs_text(&response), ufs_keys_of_json, ret, why, size);
    return keys_of_whom(r, url, why, size);
}
