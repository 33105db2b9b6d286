/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches AWS credentials from STS, a container, an instance or a chain of profiles (aws_source.h). */
#include "ufs/s3/aws_source.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "ufs/bucket/bucket_place.h"
#include "ufs/keys/keys_fetch.h"
#include "ufs/s3/aws_process.h"
#include "ufs/s3/aws_profile.h"
#include "ufs/s3/s3_sign.h"

#define CHAIN_MAX  8
#define PROCESS_MS 60000

/* ---- a token service -------------------------------------------------------------------------------------------- */

/* Returns the region for STS. A private network reaches only the token service of its own region, so the host's
 * region comes before the bucket's. */
static const char *token_region(const struct aws_source *s, const struct aws_profile *p)
{
    const char *own = aws_profile_region(p);
    const bool is_amazon = !*s->endpoint || strstr(s->endpoint, ".amazonaws.");
    return own && is_amazon && bucket_aws_same_partition(own, s->region) ? own : s->region;
}

/* Writes the URL of STS. Services other than AWS serve STS at the endpoint of their objects. */
static void token_service(const struct aws_source *s, const struct aws_profile *p, char *out, size_t size)
{
    const char *variable, *given = aws_profile_endpoint(p, AWS_SETTING_STS_ENDPOINT, &variable);
    if (given && !(strstr(given, ".amazonaws.") && !strstr(given, "sts")))
        snprintf(out, size, "%s", given);
    else if (*s->endpoint && !strstr(s->endpoint, ".amazonaws."))
        snprintf(out, size, "%s", s->endpoint);
    else
        aws_profile_url(p, "sts", token_region(s, p), out, size);
}

/* Signs a request to STS. The headers of q then point into `lines`. */
static int sign(const char *region, const struct ufs_keys *keys, struct keys_request *q, struct buf *lines)
{
    char host[300], hash[65], date[17], authorization[S3_AUTHORIZATION_MAX];
    const char *scheme_end = strstr(q->url, "://"), *authority = scheme_end ? scheme_end + strlen("://") : q->url;
    const char *path = strchrnul(authority, '/');
    snprintf(host, sizeof(host), "%.*s", (int)(path - authority), authority);
    s3_sha256_hex(q->form, strlen(q->form), hash);
    const struct s3_to_sign request = {q->method, host, *path ? path : "/",
                                       "",        hash, .now_s = (int64_t)(clock_wall_ns() / NS_PER_S)};
    s3_sign(&(struct s3_credentials){keys->access_key, keys->secret_key, keys->session_token, region, "sts"}, &request,
            authorization, date);
    int r = buf_printf(lines, "host: %s%cx-amz-content-sha256: %s%cx-amz-date: %s%cauthorization: %s%c", host, 0, hash,
                       0, date, 0, authorization, 0);
    if (r == 0 && *keys->session_token)
        r = buf_printf(lines, "x-amz-security-token: %s%c", keys->session_token, 0);
    for (size_t at = 0, i = 1; r == 0 && at < lines->n; at += strlen((char *)lines->p + at) + 1)
        q->headers[i++] = (char *)lines->p + at;
    return r;
}

struct role {
    const char *arn, *session, *external_id, *seconds;
    const char *token_file;          /* a web identity's token, which authenticates the request */
    const struct ufs_keys *keys;     /* without a token file, these keys sign the request */
    const struct aws_profile *first; /* the attachment's own profile, which may name the STS endpoint; may be NULL */
};

static void build_form(const struct role *role, const char *token, struct buf *form)
{
    ufs_print(form, "Action=AssumeRole%s&Version=2011-06-15", token ? "WithWebIdentity" : "");
    ufs_print_field(form, "RoleArn", role->arn);
    ufs_print_field(form, "RoleSessionName", role->session && *role->session ? role->session : "curvine");
    ufs_print_field(form, "ExternalId", role->external_id);
    ufs_print_field(form, "DurationSeconds", role->seconds);
    ufs_print_field(form, "WebIdentityToken", token);
}

static int assume_role(const struct aws_source *s, const struct role *role, struct ufs_keys *ret, char *why,
                       size_t size)
{
    struct buf token = {}, form = {}, headers = {}, response = {};
    char url[512];
    int status = 0;
    token_service(s, role->first, url, sizeof(url));
    int r = role->keys ? 0 : keys_read_token(role->token_file, &token, why, size);
    if (r == 0)
        build_form(role, (const char *)token.p, &form);
    struct keys_request q = {.method = "POST",
                             .url = url,
                             .headers = {"content-type: application/x-www-form-urlencoded"},
                             .form = (const char *)form.p,
                             .proxy = s->proxy,
                             .ca_file = s->ca_file,
                             .stop = s->stop};
    if (r == 0 && role->keys)
        r = sign(token_region(s, role->first), role->keys, &q, &headers);
    r = r < 0 ? r : keys_http(&q, &status, &response, why, size);
    if (r == 0)
        r = keys_of_whom(keys_of_response(status, ufs_text(&response), ufs_keys_of_xml, ret, why, size), url, why,
                         size);
    ufs_wipe(&token);
    ufs_wipe(&form);
    ufs_wipe(&headers);
    ufs_wipe(&response);
    return r;
}

static int fetch_by_web_identity(const struct aws_source *s, struct ufs_keys *ret, char *why, size_t size)
{
    const struct role role = {keys_environment("AWS_ROLE_ARN"), keys_environment("AWS_ROLE_SESSION_NAME"),
                              .token_file = keys_environment("AWS_WEB_IDENTITY_TOKEN_FILE")};
    if (*role.arn && *role.token_file)
        return assume_role(s, &role, ret, why, size);
    snprintf(why, size, "credentials=web-identity: %s is not set where this program runs",
             *role.arn ? "AWS_WEB_IDENTITY_TOKEN_FILE" : "AWS_ROLE_ARN");
    return -EINVAL;
}

/* ---- an instance, a container ----------------------------------------------------------------------------------- */

static int get(const struct aws_source *s, const char *url, const char *header, int *ret_status, struct buf *ret,
               char *why, size_t size)
{
    const struct keys_request q = {.method = "GET", .url = url, .headers = {header}, .direct = true, .stop = s->stop};
    return keys_http(&q, ret_status, ret, why, size);
}

/* Returns whether the token may be sent to this URL. Plain http is allowed only for local addresses, so that a
 * changed variable cannot send the token elsewhere in clear. */
static bool is_near(const char *url)
{
    static const char *const near[] = {"http://169.254.170.2", "http://169.254.170.23", "http://[fd00:ec2::23]",
                                       "http://127.0.0.1",     "http://localhost",      "http://[::1]"};
    for (size_t i = 0; i < array_size(near); i++) {
        size_t n = strlen(near[i]);
        if (strncmp(url, near[i], n) == 0 && (url[n] == '\0' || url[n] == ':' || url[n] == '/'))
            return true;
    }
    return strncmp(url, "https://", 8) == 0;
}

static int fetch_from_container(const struct aws_source *s, const char *url, struct ufs_keys *ret, char *why,
                                size_t size)
{
    const char *file = keys_environment("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
               *token = keys_environment("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    struct buf secret = {}, header = {}, response = {};
    int status = 0, r = 0;
    if (!is_near(url)) {
        snprintf(why, size, "the role of the container: '%.200s' is neither https nor on this host", url);
        return -EINVAL;
    }
    if (*file)
        r = keys_read_token(file, &secret, why, size);
    if (r == 0 && (*file || *token))
        r = buf_printf(&header, "authorization: %s", *file ? (const char *)secret.p : token);
    if (r == 0 && header.n)
        r = buf_append(&header, "", 1);
    r = r < 0 ? r : get(s, url, (const char *)header.p, &status, &response, why, size);
    if (r == 0)
        r = keys_of_whom(keys_of_response(status, ufs_text(&response), ufs_keys_of_json, ret, why, size), url, why,
                         size);
    ufs_wipe(&secret);
    ufs_wipe(&header);
    ufs_wipe(&response);
    return r;
}

/* Fetches the keys of the container's or the instance's role. The metadata service has no default address, because
 * anybody might respond there. */
static int fetch_from_host(const struct aws_source *s, struct ufs_keys *ret, char *why, size_t size)
{
    const char *address = *s->metadata ? s->metadata : keys_environment("AWS_EC2_METADATA_SERVICE_ENDPOINT"),
               *path = keys_environment("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
               *container = keys_environment("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    char base[300], url[600];
    if (!*s->metadata && *container)
        return fetch_from_container(s, container, ret, why, size);
    if (!*s->metadata && strcasecmp(keys_environment("AWS_EC2_METADATA_DISABLED"), "true") == 0) {
        snprintf(why, size, "AWS_EC2_METADATA_DISABLED is set where this program runs");
        return -EINVAL;
    }
    if (!*address) {
        snprintf(why, size, "credentials=instance: give the address that answers: metadata_endpoint=URL");
        return -EINVAL;
    }
    snprintf(base, sizeof(base), "%s", address);
    for (size_t n = strlen(base); n && base[n - 1] == '/'; n--)
        base[n - 1] = '\0';
    snprintf(url, sizeof(url), "%s%s", base, path);
    return *path ? fetch_from_container(s, url, ret, why, size)
                 : keys_of_instance(&(struct keys_instance){base, "x-aws-ec2", "iam", s->stop}, ret, why, size);
}

/* ---- a profile -------------------------------------------------------------------------------------------------- */

static int run_process(const struct aws_source *s, const char *command, struct ufs_keys *ret, char *why, size_t size)
{
    struct buf response = {};
    int r = aws_process_run(command, PROCESS_MS, s->stop, &response, why, size);
    if (r == 0)
        r = ufs_keys_of_json(ufs_text(&response), ret, why, size);
    ufs_wipe(&response);
    return keys_of_whom(r, "credential_process", why, size);
}

static int take_keys(const char *access, const char *secret, const char *token, struct ufs_keys *ret)
{
    *ret = (struct ufs_keys){};
    snprintf(ret->access_key, sizeof(ret->access_key), "%s", access);
    snprintf(ret->secret_key, sizeof(ret->secret_key), "%s", secret);
    snprintf(ret->session_token, sizeof(ret->session_token), "%s", token ? token : "");
    return 0;
}

static int fetch_from_credential_source(const struct aws_source *s, const char *name, struct ufs_keys *ret, char *why,
                                        size_t size)
{
    const char *access = keys_environment("AWS_ACCESS_KEY_ID"), *secret = keys_environment("AWS_SECRET_ACCESS_KEY");
    bool in_container = *keys_environment("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") ||
                        *keys_environment("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if (strcasecmp(name, "Environment") == 0 && *access && *secret)
        return take_keys(access, secret, keys_environment("AWS_SESSION_TOKEN"), ret);
    if (strcasecmp(name, in_container ? "EcsContainer" : "Ec2InstanceMetadata") == 0)
        return keys_of_whom(fetch_from_host(s, ret, why, size), name, why, size);
    snprintf(why, size, "credential_source '%.60s' gives no keys where this program runs", name);
    return -EINVAL;
}

/* The chain of profiles, from the selected one to the one that has keys without a role. */
struct chain {
    struct aws_profile profiles[CHAIN_MAX];
    int ways[CHAIN_MAX];
    unsigned count;
};

static int chain_read(struct chain *c, const char *name, char *why, size_t size)
{
    while (name) {
        const char *reason = "it has no keys";
        if (c->count == CHAIN_MAX) {
            snprintf(why, size, "source_profile leads in a circle, or through more than %d profiles", CHAIN_MAX);
            return -EINVAL;
        }
        struct aws_profile *p = &c->profiles[c->count];
        int r = aws_profile_read(name, p, why, size);
        if (r < 0)
            return r;
        int way = c->ways[c->count] = aws_profile_way(p, c->count > 0, &reason);
        c->count++;
        if (way <= AWS_WAY_NONE) {
            snprintf(why, size, "%s", p->found ? reason : "there is none in ~/.aws where this program runs");
            char who[160];
            snprintf(who, sizeof(who), "source_profile '%s'", name);
            return c->count > 1 ? keys_of_whom(-EINVAL, who, why, size) : -EINVAL;
        }
        name = way == AWS_WAY_ROLE ? p->value[AWS_SETTING_SOURCE_PROFILE] : NULL;
    }
    return 0;
}

/* Fetches the keys of one profile in a chain of roles. On entry, *keys are those of the next profile in the chain.
 * On return, they are those of this one. */
static int chain_step(const struct aws_source *s, const struct chain *c, unsigned at, struct ufs_keys *keys, char *why,
                      size_t size)
{
    char *const *v = c->profiles[at].value;
    struct role role = {v[AWS_SETTING_ROLE], v[AWS_SETTING_ROLE_SESSION], .first = c->profiles};
    switch (c->ways[at]) {
    case AWS_WAY_KEYS:
        return take_keys(v[AWS_SETTING_ACCESS_KEY], v[AWS_SETTING_SECRET_KEY], v[AWS_SETTING_SESSION_TOKEN], keys);
    case AWS_WAY_PROCESS: return run_process(s, v[AWS_SETTING_PROCESS], keys, why, size);
    case AWS_WAY_WEB_IDENTITY:
        role.token_file = v[AWS_SETTING_TOKEN_FILE];
        return assume_role(s, &role, keys, why, size);
    default: break;
    }
    int r = v[AWS_SETTING_CREDENTIAL_SOURCE]
                ? fetch_from_credential_source(s, v[AWS_SETTING_CREDENTIAL_SOURCE], keys, why, size)
                : 0;
    struct ufs_keys source_keys cleanup(ufs_keys_fini) = *keys;
    role.keys = &source_keys;
    role.external_id = v[AWS_SETTING_EXTERNAL_ID];
    role.seconds = v[AWS_SETTING_DURATION];
    return r < 0 ? r : assume_role(s, &role, keys, why, size);
}

static int fetch_from_profile(const struct aws_source *s, struct ufs_keys *ret, char *why, size_t size)
{
    struct chain c = {};
    struct ufs_keys keys cleanup(ufs_keys_fini) = {};
    char who[160];
    const char *name = *s->profile ? s->profile : aws_profile_usual();
    int r = chain_read(&c, name, why, size);
    for (unsigned at = c.count; r == 0 && at > 0; at--)
        r = chain_step(s, &c, at - 1, &keys, why, size);
    if (r == 0)
        *ret = keys;
    for (unsigned i = 0; i < c.count; i++)
        aws_profile_fini(&c.profiles[i]);
    snprintf(who, sizeof(who), "profile '%s'", name);
    return keys_of_whom(r, who, why, size);
}

int aws_source_fetch(const struct aws_source *s, struct ufs_keys *ret, char *why, size_t size)
{
    snprintf(why, size, "out of memory");
    switch (s->kind) {
    case AWS_SOURCE_PROFILE: return fetch_from_profile(s, ret, why, size);
    case AWS_SOURCE_WEB_IDENTITY: return fetch_by_web_identity(s, ret, why, size);
    case AWS_SOURCE_INSTANCE: return fetch_from_host(s, ret, why, size);
    }
    return -EINVAL;
}
