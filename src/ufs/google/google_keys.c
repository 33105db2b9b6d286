/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches Google's access tokens, with credential files or from the metadata service (google_keys.h). */
#include "ufs/google/google_keys.h"

#include <errno.h>
#include <stdio.h>

#include "ufs/google/google.h"

#define TOKEN_URL        "https://oauth2.googleapis.com/token"
#define STORAGE_SCOPE    "https://www.googleapis.com/auth/devstorage.full_control"
#define IAM_SCOPE        "https://www.googleapis.com/auth/iam" /* the OAuth scope for acting as another account */
#define ASSERTION_LIFE_S 3600

static int post_form(struct keys_fetch *f, const char *url, const struct buf *form, struct ufs_keys *ret)
{
    return keys_fetch_token(f, (struct keys_request){"POST", *url ? url : TOKEN_URL, .form = ufs_string(form)}, ret);
}

static int of_service_account(struct keys_fetch *f, const json_t *c, const char *scope, struct ufs_keys *ret)
{
    struct buf jwt cleanup(ufs_wipe) = {}, form cleanup(ufs_wipe) = {};
    const json_int_t now = keys_now_s();
    if (keys_sign_jwt(
            json_pack("{ss ss sO*}", "alg", "RS256", "typ", "JWT", "kid", json_object_get(c, "private_key_id")),
            json_pack("{ss ss ss sI sI}", "iss", keys_member(c, "client_email"), "scope", scope, "aud", TOKEN_URL,
                      "iat", now, "exp", now + ASSERTION_LIFE_S),
            keys_member(c, "private_key"), &jwt) < 0)
        return keys_refuse(f,
                           "the service account's private_key is no RSA key in PEM: use the file as it was downloaded");
    ufs_print_field(&form, "grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer");
    ufs_print_field(&form, "assertion", ufs_string(&jwt));
    return post_form(f, keys_member(c, "token_uri"), &form, ret);
}

static int of_user(struct keys_fetch *f, const json_t *c, const char *scope, struct ufs_keys *ret)
{
    struct buf form cleanup(ufs_wipe) = {};
    ufs_print_field(&form, "grant_type", "refresh_token");
    ufs_print_field(&form, "client_id", keys_member(c, "client_id"));
    ufs_print_field(&form, "client_secret", keys_member(c, "client_secret"));
    ufs_print_field(&form, "refresh_token", keys_member(c, "refresh_token"));
    return post_form(f, keys_member(c, "token_uri"), &form, ret);
}

static int fetch_subject(struct keys_fetch *f, const json_t *source, struct buf *ret)
{
    struct keys_request q = {"GET", keys_member(source, "url"),
                             .direct = !ufs_begins(keys_member(source, "url"), "https:")};
    struct bucket_headers headers = {};
    const char *name;
    json_t *value;
    int status = 0;
    json_object_foreach (json_object_get(source, "headers"), name, value) {
        bucket_headers_add(&headers, "%s: %s", name, json_string_value(value) ?: "");
    }
    for (unsigned i = 0; i < min(headers.count, (unsigned)KEYS_REQUEST_HEADERS); i++)
        q.headers[i] = bucket_headers_next(&headers, i ? q.headers[i - 1] : NULL);
    int r = keys_fetch_http(f, q, &status, ret);
    ufs_wipe(&headers.lines);
    if (r < 0 || status == 200)
        return r;
    r = keys_of_failure(status, ufs_text(ret), f->why, sizeof(f->why));
    return keys_of_whom(r, "the url of credential_source", f->why, sizeof(f->why));
}

/* Fetches a token by workload identity federation (RFC 8693). */
static int of_external_account(struct keys_fetch *f, const json_t *c, const char *scope, struct ufs_keys *ret)
{
    const json_t *source = json_object_get(c, "credential_source");
    const char *file = keys_member(source, "file"),
               *field = keys_member(json_object_get(source, "format"), "subject_token_field_name");
    struct buf subject cleanup(ufs_wipe) = {}, form cleanup(ufs_wipe) = {};
    if (*keys_member(source, "environment_id") || (!*file && !*keys_member(source, "url")))
        return keys_refuse(f, "credential_source must be a file or a url with a token: AWS, executables and "
                              "certificates are not supported");
    int r = *file ? keys_read_token(file, &subject, f->why, sizeof(f->why)) : fetch_subject(f, source, &subject);
    if (r < 0)
        return r;
    json_t *wrapped cleanup(json_decrefp) = *field ? json_loads(ufs_string(&subject), 0, NULL) : NULL;
    if (*field && !*keys_member(wrapped, field))
        return keys_refuse(f, "credential_source gives no JSON with the field '%.60s'", field);
    ufs_print_field(&form, "grant_type", "urn:ietf:params:oauth:grant-type:token-exchange");
    ufs_print_field(&form, "audience", keys_member(c, "audience"));
    ufs_print_field(&form, "scope", scope);
    ufs_print_field(&form, "requested_token_type", "urn:ietf:params:oauth:token-type:access_token");
    ufs_print_field(&form, "subject_token_type", keys_member(c, "subject_token_type"));
    ufs_print_field(&form, "subject_token", *field ? keys_member(wrapped, field) : ufs_string(&subject));
    return post_form(f, keys_member(c, "token_url"), &form, ret);
}

static const struct type {
    const char *name, *needs[3];
    int (*fetch)(struct keys_fetch *f, const json_t *c, const char *scope, struct ufs_keys *ret);
    bool portable;
} types[] = {
    {"service_account", {"client_email", "private_key"}, of_service_account, true},
    {"authorized_user", {"client_id", "client_secret", "refresh_token"}, of_user, true},
    {"external_account", {"audience", "subject_token_type", "token_url"}, of_external_account},
    {},
};

/* Returns the credentials that sign in, before any impersonation. */
static const json_t *source_credentials_of(const json_t *c)
{
    return strcmp(keys_member(c, "type"), "impersonated_service_account") == 0
               ? json_object_get(c, "source_credentials")
               : c;
}

static const struct type *type_of(const json_t *c)
{
    const struct type *t = types;
    while (t->name && strcmp(t->name, keys_member(source_credentials_of(c), "type")) != 0)
        t++;
    return t;
}

bool google_is_portable(const json_t *credentials)
{
    return type_of(credentials)->portable;
}

int google_check_credentials(const json_t *credentials, char *why, size_t size)
{
    const struct type *t = type_of(credentials);
    if (!t->name)
        return ufs_refuse(
            why, size,
            "expected the type service_account, authorized_user, external_account or impersonated_service_account");
    for (size_t i = 0; i < array_size(t->needs) && t->needs[i]; i++)
        if (!*keys_member(source_credentials_of(credentials), t->needs[i]))
            return ufs_refuse(why, size, "this %s has no %s", t->name, t->needs[i]);
    return 0;
}

static int impersonate(struct keys_fetch *f, const json_t *c, const char *url, struct ufs_keys *keys)
{
    const json_t *life_s =
        json_object_get(json_object_get(c, "service_account_impersonation"), "token_lifetime_seconds");
    json_t *life = json_sprintf("%" JSON_INTEGER_FORMAT "s", json_integer_value(life_s) ?: ASSERTION_LIFE_S);
    json_t *wish cleanup(json_decrefp) = json_pack("{s[s] so sO*}", "scope", STORAGE_SCOPE, "lifetime", life,
                                                   "delegates", json_object_get(c, "delegates"));
    char *body cleanup(freep) = json_dumps(wish, JSON_COMPACT);
    struct buf header cleanup(ufs_wipe) = {};
    ufs_print(&header, "authorization: Bearer %s", keys->session_token);
    return body ? keys_fetch_token(
                      f,
                      (struct keys_request){"POST", url, {ufs_string(&header), "content-type: application/json"}, body},
                      keys)
                : -ENOMEM;
}

bool google_default_file(char *out, size_t size)
{
    const char *named = keys_environment("GOOGLE_APPLICATION_CREDENTIALS"),
               *config = keys_environment("CLOUDSDK_CONFIG");
    if (*named)
        snprintf(out, size, "%s", named);
    else
        snprintf(out, size, "%s%s/application_default_credentials.json", *config ? config : keys_environment("HOME"),
                 *config ? "" : "/.config/gcloud");
    return *named;
}

static int fetch_by_file(struct keys_fetch *f, struct ufs_keys *ret)
{
    const char *given = ufs_param(f->u, "credentials_json");
    json_t *c cleanup(json_decrefp) = NULL;
    char file[4096];
    const bool named = google_default_file(file, sizeof(file));
    int r = *given ? keys_parse_json(text_of(given), &c, f->why, sizeof(f->why))
                   : keys_read_json(file, &c, f->why, sizeof(f->why));
    if (r == -ENOENT && !named)
        return keys_refuse(f, "GOOGLE_APPLICATION_CREDENTIALS is not set where this program runs; on GKE and GCE, give "
                              "credentials=instance");
    if (r < 0 ||
        (r = keys_of_whom(google_check_credentials(c, f->why, sizeof(f->why)), file, f->why, sizeof(f->why))) < 0)
        return r;
    const char *other = keys_member(c, "service_account_impersonation_url");
    r = type_of(c)->fetch(f, source_credentials_of(c), *other ? IAM_SCOPE : STORAGE_SCOPE, ret);
    return r == 0 && *other ? impersonate(f, c, other, ret) : r;
}

static int fetch_of_instance(struct keys_fetch *f, struct ufs_keys *ret)
{
    struct buf url cleanup(buf_fini) = {};
    int r = keys_metadata_address(f, "GCE_METADATA_HOST", &url);
    ufs_print(&url, "/computeMetadata/v1/instance/service-accounts/default/token");
    return r < 0 ? r
                 : keys_fetch_token(
                       f, (struct keys_request){"GET", ufs_string(&url), {"Metadata-Flavor: Google"}, .direct = true},
                       ret);
}

/* Validates credentials that are given as a parameter. A user who attaches a bucket must not be able to make the
 * daemons read an arbitrary file and send it away. */
static int check_given(const char *given, char *message, size_t size)
{
    json_t *c cleanup(json_decrefp) = NULL;
    int r = keys_parse_json(text_of(given), &c, message, size);
    r = r < 0 ? r : google_check_credentials(c, message, size);
    if (r == 0 && !google_is_portable(c))
        r = ufs_refuse(message, size,
                       "each host needs its own external_account: set GOOGLE_APPLICATION_CREDENTIALS there, and give "
                       "credentials=environment");
    return keys_of_whom(r, "credentials_json", message, size);
}

int google_open_keys(struct ufs *u, struct bucket *b, char *message, size_t size)
{
    const char *given = ufs_param(u, "credentials_json"), *source = ufs_param(u, "credentials");
    const bool instance = strcmp(source, "instance") == 0;
    if (*ufs_param(u, "access_key") || *ufs_param(u, "secret_key") || (*given && *source))
        return ufs_refuse(message, size, "give only one of credentials_json, credentials, and HMAC keys with api=s3");
    if (*ufs_param(u, "metadata_endpoint") && !instance)
        return ufs_refuse(message, size, "metadata_endpoint goes with credentials=instance");
    if (!*given && (!*source || strcmp(source, "none") == 0))
        return 0;
    if (!*given && !instance && strcmp(source, "environment") != 0 && strcmp(source, "web-identity") != 0)
        return ufs_refuse(message, size, "credentials '%s': expected environment, web-identity, instance or none",
                          source);
    if (!keys_is_private(b->place.base))
        return ufs_refuse(message, size, "tokens travel only with TLS: give an endpoint with https://");
    int r = *given ? check_given(given, message, size) : 0;
    return r < 0 ? r : keyring_fetch_by(&b->keys, instance ? fetch_of_instance : fetch_by_file);
}
