/* SPDX-License-Identifier: Apache-2.0 */
#include "ufs/s3/aws_source.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "ufs/s3/aws_ask.h"
#include "ufs/s3/aws_process.h"
#include "ufs/s3/aws_profile.h"
#include "ufs/s3/s3_sign.h"

#define CHAIN_MAX       8
#define PROCESS_MS      60000
#define ROLE_PATH       "/latest/meta-data/iam/security-credentials/"
#define SECRET_FILE_MAX 20000u /* a web identity's token is that long at most */

static const char *environment(const char *name)
{
    const char *value = getenv(name);
    return value ? value : "";
}

static void forget(struct buf *b)
{
    if (b->p)
        explicit_bzero(b->p, b->n);
    buf_fini(b);
}

static struct text text_in(const struct buf *b)
{
    return (struct text){(const char *)b->p, (uint32_t)b->n};
}

/* Put "who: " before a reason. */
static int of_whom(int r, const char *who, char *why, size_t size)
{
    char reason[300];
    if (r < 0) {
        snprintf(reason, sizeof(reason), "%s", why);
        snprintf(why, size, "%s: %s", who, reason);
    }
    return r;
}

/* ---- a token service --------------------------------------------------------------------------------------------------------- */

/* A file with one token in it, ended by a zero. */
static int read_token(const char *file, struct buf *ret, char *why, size_t size)
{
    int fd cleanup(closep) = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int r = fd < 0 ? -errno : buf_reserve(ret, SECRET_FILE_MAX + 1);
    ssize_t n = r < 0 ? 0 : read(fd, ret->p, SECRET_FILE_MAX);
    if (n < 0)
        r = -errno;
    while (r == 0 && n > 0 && (ret->p[n - 1] == '\n' || ret->p[n - 1] == '\r' || ret->p[n - 1] == ' '))
        n--;
    if (r == 0 && n == 0)
        r = -ENODATA;
    if (r < 0) {
        snprintf(why, size, "read the token file '%.200s': %s", file, r == -ENODATA ? "it is empty" : strerror(-r));
        return r;
    }
    ret->p[n] = '\0';
    ret->n = (size_t)n;
    return 0;
}

/* Services beside AWS answer for roles where they answer for objects. */
static void token_service(const struct aws_source *s, const struct aws_profile *p, char *out, size_t size)
{
    const char *variable, *given = aws_profile_endpoint(p, AWS_SETTING_STS_ENDPOINT, &variable);
    if (given && !(strstr(given, ".amazonaws.com") && !strstr(given, "sts")))
        snprintf(out, size, "%s", given);
    else if (*s->endpoint && !strstr(s->endpoint, ".amazonaws.com"))
        snprintf(out, size, "%s", s->endpoint);
    else
        snprintf(out, size, "https://sts.%s.amazonaws.com%s", s->region,
                 strncmp(s->region, "cn-", 3) == 0 ? ".cn" : "");
}

/* A value that is NULL or empty is left out. */
static int add_field(struct buf *form, const char *name, const char *value)
{
    if (!value || !*value)
        return 0;
    int r = buf_printf(form, "&%s=", name);
    return r < 0 ? r : url_encode(text_of(value), false, form);
}

/* The headers of q point into `lines`. */
static int sign(const struct aws_source *s, const struct aws_keys *keys, struct aws_ask *q, struct buf *lines)
{
    char host[300], hash[65], date[17], authorization[S3_AUTHORIZATION_MAX];
    const char *scheme_end = strstr(q->url, "://"), *authority = scheme_end ? scheme_end + strlen("://") : q->url;
    const char *path = strchrnul(authority, '/');
    snprintf(host, sizeof(host), "%.*s", (int)(path - authority), authority);
    s3_sha256_hex(q->form, strlen(q->form), hash);
    const struct s3_to_sign request = {q->method, host, *path ? path : "/",
                                       "",        hash, .now_s = (int64_t)(clock_wall_ns() / NS_PER_S)};
    s3_sign(&(struct s3_credentials){keys->access_key, keys->secret_key, keys->session_token, s->region, "sts"},
            &request, authorization, date);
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
    const char *token_file;          /* proves who asks; or */
    const struct aws_keys *keys;     /* these do */
    const struct aws_profile *first; /* the profile that was asked for, which may name the service; may be NULL */
};

static int build_form(const struct role *role, const char *token, struct buf *form)
{
    int r = buf_printf(form, "Action=AssumeRole%s&Version=2011-06-15", token ? "WithWebIdentity" : "");
    r = r < 0 ? r : add_field(form, "RoleArn", role->arn);
    r = r < 0 ? r : add_field(form, "RoleSessionName", role->session && *role->session ? role->session : "curvine");
    r = r < 0 ? r : add_field(form, "ExternalId", role->external_id);
    r = r < 0 ? r : add_field(form, "DurationSeconds", role->seconds);
    r = r < 0 ? r : add_field(form, "WebIdentityToken", token);
    return r < 0 ? r : buf_append(form, "", 1);
}

static int ask_for_role(const struct aws_source *s, const struct role *role, struct aws_keys *ret, char *why,
                        size_t size)
{
    struct buf token = {0}, form = {0}, headers = {0}, answer = {0};
    char url[512];
    int status = 0;
    token_service(s, role->first, url, sizeof(url));
    int r = role->keys ? 0 : read_token(role->token_file, &token, why, size);
    r = r < 0 ? r : build_form(role, (const char *)token.p, &form);
    struct aws_ask q = {.method = "POST",
                        .url = url,
                        .headers = {"content-type: application/x-www-form-urlencoded"},
                        .form = (const char *)form.p,
                        .ca_file = s->ca_file,
                        .stop = s->stop};
    if (r == 0 && role->keys)
        r = sign(s, role->keys, &q, &headers);
    r = r < 0 ? r : aws_ask(&q, &status, &answer, why, size);
    if (r == 0)
        r = of_whom(aws_keys_of_xml(text_in(&answer), ret, why, size), url, why, size);
    if (r == 0 && status / 100 != 2) {
        snprintf(why, size, "%s: status %d", url, status);
        r = -EACCES;
    }
    forget(&token);
    forget(&form);
    forget(&headers);
    forget(&answer);
    return r;
}

static int ask_web_identity(const struct aws_source *s, struct aws_keys *ret, char *why, size_t size)
{
    const struct role role = {environment("AWS_ROLE_ARN"), environment("AWS_ROLE_SESSION_NAME"),
                              .token_file = environment("AWS_WEB_IDENTITY_TOKEN_FILE")};
    if (*role.arn && *role.token_file)
        return ask_for_role(s, &role, ret, why, size);
    snprintf(why, size, "credentials=web-identity: %s is not set where this program runs",
             *role.arn ? "AWS_WEB_IDENTITY_TOKEN_FILE" : "AWS_ROLE_ARN");
    return -EINVAL;
}

/* ---- an instance, a container ----------------------------------------------------------------------------------------------------- */

/* Which status an answer without keys has, and what it means. */
static int refuse(int status, const char *url, const char *advice, char *why, size_t size)
{
    snprintf(why, size, "GET %.200s: status %d%s", url, status, advice);
    return -EACCES;
}

static int get(const struct aws_source *s, const char *url, const char *header, int *ret_status, struct buf *ret,
               char *why, size_t size)
{
    const struct aws_ask q = {.method = "GET", .url = url, .headers = {header}, .direct = true, .stop = s->stop};
    return aws_ask(&q, ret_status, ret, why, size);
}

/* Over http only to where no network is between: whoever changes the variable must not get the token sent elsewhere. */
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

static int ask_container(const struct aws_source *s, const char *url, struct aws_keys *ret, char *why, size_t size)
{
    const char *file = environment("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
               *token = environment("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    struct buf secret = {0}, header = {0}, answer = {0};
    int status = 0, r = 0;
    if (!is_near(url)) {
        snprintf(why, size, "the role of the container: '%.200s' is neither https nor on this host", url);
        return -EINVAL;
    }
    if (*file)
        r = read_token(file, &secret, why, size);
    if (r == 0 && (*file || *token))
        r = buf_printf(&header, "authorization: %s", *file ? (const char *)secret.p : token);
    if (r == 0 && header.n)
        r = buf_append(&header, "", 1);
    r = r < 0 ? r : get(s, url, (const char *)header.p, &status, &answer, why, size);
    if (r == 0 && status / 100 != 2)
        r = refuse(status, url, "", why, size);
    if (r == 0)
        r = of_whom(aws_keys_of_json(text_in(&answer), ret, why, size), url, why, size);
    forget(&secret);
    forget(&header);
    forget(&answer);
    return r;
}

/* A token for the questions that follow; older services know none (404, 405), and then need none. */
static int session_of_instance(const struct aws_source *s, const char *base, char *header, size_t header_size,
                               char *why, size_t size)
{
    char url[512];
    struct buf answer = {0};
    int status = 0;
    snprintf(url, sizeof(url), "%s/latest/api/token", base);
    const struct aws_ask q = {.method = "PUT",
                              .url = url,
                              .headers = {"x-aws-ec2-metadata-token-ttl-seconds: 300"},
                              .direct = true,
                              .stop = s->stop};
    int r = aws_ask(&q, &status, &answer, why, size);
    header[0] = '\0';
    if (r == 0 && status / 100 == 2)
        snprintf(header, header_size, "x-aws-ec2-metadata-token: %.400s", (const char *)answer.p);
    else if (r == 0 && status != 404 && status != 405)
        r = refuse(status, url, "", why, size);
    forget(&answer);
    return r;
}

static int ask_instance(const struct aws_source *s, const char *base, struct aws_keys *ret, char *why, size_t size)
{
    char header[512], url[768];
    struct buf role = {0}, answer = {0};
    int status = 0, r = session_of_instance(s, base, header, sizeof(header), why, size);
    snprintf(url, sizeof(url), "%s%s", base, ROLE_PATH);
    r = r < 0 ? r : get(s, url, *header ? header : NULL, &status, &role, why, size);
    if (r == 0 && (status / 100 != 2 || role.n == 0))
        r = refuse(status, url, ": this instance has no role", why, size);
    if (r == 0) {
        snprintf(url, sizeof(url), "%s%s%.*s", base, ROLE_PATH, (int)min(strcspn((char *)role.p, "\r\n"), (size_t)200),
                 (char *)role.p);
        r = get(s, url, *header ? header : NULL, &status, &answer, why, size);
    }
    if (r == 0 && status / 100 != 2)
        r = refuse(status, url, "", why, size);
    if (r == 0)
        r = of_whom(aws_keys_of_json(text_in(&answer), ret, why, size), url, why, size);
    buf_fini(&role);
    forget(&answer);
    return r;
}

/* Nobody is asked whose address was not given: it would be whoever answers there. */
static int ask_here(const struct aws_source *s, struct aws_keys *ret, char *why, size_t size)
{
    const char *address = *s->metadata ? s->metadata : environment("AWS_EC2_METADATA_SERVICE_ENDPOINT"),
               *path = environment("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
               *container = environment("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    char base[300], url[600];
    if (!*s->metadata && *container)
        return ask_container(s, container, ret, why, size);
    if (!*s->metadata && strcasecmp(environment("AWS_EC2_METADATA_DISABLED"), "true") == 0) {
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
    return *path ? ask_container(s, url, ret, why, size) : ask_instance(s, base, ret, why, size);
}

/* ---- a profile ---------------------------------------------------------------------------------------------------------------- */

static int run_process(const struct aws_source *s, const char *command, struct aws_keys *ret, char *why, size_t size)
{
    struct buf answer = {0};
    int r = aws_process_run(command, PROCESS_MS, s->stop, &answer, why, size);
    if (r == 0)
        r = aws_keys_of_json(text_in(&answer), ret, why, size);
    forget(&answer);
    return of_whom(r, "credential_process", why, size);
}

static int take_keys(const char *access, const char *secret, const char *token, struct aws_keys *ret)
{
    *ret = (struct aws_keys){0};
    snprintf(ret->access_key, sizeof(ret->access_key), "%s", access);
    snprintf(ret->secret_key, sizeof(ret->secret_key), "%s", secret);
    snprintf(ret->session_token, sizeof(ret->session_token), "%s", token ? token : "");
    return 0;
}

static int ask_credential_source(const struct aws_source *s, const char *name, struct aws_keys *ret, char *why,
                                 size_t size)
{
    const char *access = environment("AWS_ACCESS_KEY_ID"), *secret = environment("AWS_SECRET_ACCESS_KEY");
    bool in_container =
        *environment("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") || *environment("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if (strcasecmp(name, "Environment") == 0 && *access && *secret)
        return take_keys(access, secret, environment("AWS_SESSION_TOKEN"), ret);
    if (strcasecmp(name, in_container ? "EcsContainer" : "Ec2InstanceMetadata") == 0)
        return of_whom(ask_here(s, ret, why, size), name, why, size);
    snprintf(why, size, "credential_source '%.60s' gives no keys where this program runs", name);
    return -EINVAL;
}

/* The profiles from the one that was asked for to the one that has keys without a role. */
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
            return c->count > 1 ? of_whom(-EINVAL, who, why, size) : -EINVAL;
        }
        name = way == AWS_WAY_ROLE ? p->value[AWS_SETTING_SOURCE_PROFILE] : NULL;
    }
    return 0;
}

/* *keys: those of the next profile in the chain before, those of this one after. */
static int chain_step(const struct aws_source *s, const struct chain *c, unsigned at, struct aws_keys *keys, char *why,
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
        return ask_for_role(s, &role, keys, why, size);
    default: break;
    }
    int r = v[AWS_SETTING_CREDENTIAL_SOURCE]
                ? ask_credential_source(s, v[AWS_SETTING_CREDENTIAL_SOURCE], keys, why, size)
                : 0;
    struct aws_keys asking cleanup(aws_keys_fini) = *keys;
    role.keys = &asking;
    role.external_id = v[AWS_SETTING_EXTERNAL_ID];
    role.seconds = v[AWS_SETTING_DURATION];
    return r < 0 ? r : ask_for_role(s, &role, keys, why, size);
}

static int ask_profile(const struct aws_source *s, struct aws_keys *ret, char *why, size_t size)
{
    struct chain c = {0};
    struct aws_keys keys cleanup(aws_keys_fini) = {0};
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
    return of_whom(r, who, why, size);
}

int aws_source_ask(const struct aws_source *s, struct aws_keys *ret, char *why, size_t size)
{
    snprintf(why, size, "out of memory");
    switch (s->kind) {
    case AWS_SOURCE_PROFILE: return ask_profile(s, ret, why, size);
    case AWS_SOURCE_WEB_IDENTITY: return ask_web_identity(s, ret, why, size);
    case AWS_SOURCE_INSTANCE: return ask_here(s, ret, why, size);
    }
    return -EINVAL;
}
