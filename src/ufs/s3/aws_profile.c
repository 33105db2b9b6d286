/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the AWS configuration files, and interprets a profile as the AWS command does (aws_profile.h). */
#include "ufs/s3/aws_profile.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/utf8.h"
#include "ufs/bucket/bucket_place.h"

#define FILE_MAX (1u << 20)

static const char *const names[AWS_SETTINGS] = {
    [AWS_SETTING_ACCESS_KEY] = "aws_access_key_id",
    [AWS_SETTING_SECRET_KEY] = "aws_secret_access_key",
    [AWS_SETTING_SESSION_TOKEN] = "aws_session_token",
    [AWS_SETTING_REGION] = "region",
    [AWS_SETTING_ENDPOINT] = "endpoint_url",
    [AWS_SETTING_CA_FILE] = "ca_bundle",
    [AWS_SETTING_PROCESS] = "credential_process",
    [AWS_SETTING_ROLE] = "role_arn",
    [AWS_SETTING_ROLE_SESSION] = "role_session_name",
    [AWS_SETTING_TOKEN_FILE] = "web_identity_token_file",
    [AWS_SETTING_SOURCE_PROFILE] = "source_profile",
    [AWS_SETTING_SSO_SESSION] = "sso_session",
    [AWS_SETTING_SSO_URL] = "sso_start_url",
    [AWS_SETTING_SSO_ROLE] = "sso_role_name",
    [AWS_SETTING_SSO_ACCOUNT] = "sso_account_id",
    [AWS_SETTING_LOGIN] = "login_session",
    [AWS_SETTING_CREDENTIAL_SOURCE] = "credential_source",
    [AWS_SETTING_EXTERNAL_ID] = "external_id",
    [AWS_SETTING_DURATION] = "duration_seconds",
    [AWS_SETTING_MFA] = "mfa_serial",
    [AWS_SETTING_OLD_TOKEN] = "aws_security_token",
    [AWS_SETTING_SERVICES] = "services",
    [AWS_SETTING_NO_ENDPOINTS] = "ignore_configured_endpoint_urls",
    [AWS_SETTING_FIPS] = "use_fips_endpoint",
    [AWS_SETTING_DUALSTACK] = "use_dualstack_endpoint",
    [AWS_SETTING_ADDRESSING] = "s3.addressing_style", /* indented below "s3 =" */
    [AWS_SETTING_S3_ENDPOINT] = "s3.endpoint_url",
    [AWS_SETTING_STS_ENDPOINT] = "sts.endpoint_url",
};

static char *wipe(char *s)
{
    if (s)
        explicit_bzero(s, strlen(s));
    free(s);
    return NULL;
}

void aws_profile_fini(struct aws_profile *p)
{
    for (int i = 0; i < AWS_SETTINGS; i++)
        p->value[i] = wipe(p->value[i]);
}

const char *aws_profile_usual(void)
{
    const char *name = getenv("AWS_PROFILE");
    if (!name || !*name)
        name = getenv("AWS_DEFAULT_PROFILE");
    return name && *name ? name : "default";
}

bool aws_is_true(const char *value)
{
    return value && strcasecmp(value, "true") == 0;
}

/* ---- one file --------------------------------------------------------------------------------------------------- */

static bool is_blank(char c)
{
    return c == ' ' || c == '\t';
}

static struct text trim(const char *from, const char *to)
{
    while (from < to && is_blank(*from))
        from++;
    while (to > from && is_blank(to[-1]))
        to--;
    return (struct text){from, (uint32_t)(to - from)};
}

static struct text section_of(struct text line)
{
    const char *close = memchr(line.p, ']', line.n);
    return trim(line.p + 1, close ? close : line.p + line.n);
}

/* Matches "[KIND 'a b']" in config, or "[a b]" in credentials (kind NULL). "default" may lack the word "profile". */
static bool is_section(struct text t, const char *kind, const char *name)
{
    size_t n = kind ? strlen(kind) : 0;
    if (kind && t.n > n + 1 && memcmp(t.p, kind, n) == 0 && is_blank(t.p[n]))
        t = trim(t.p + n, t.p + t.n);
    else if (kind && (strcmp(kind, "profile") != 0 || strcmp(name, "default") != 0))
        return false;
    if (t.n >= 2 && (*t.p == '"' || *t.p == '\'') && t.p[t.n - 1] == *t.p)
        t = (struct text){t.p + 1, t.n - 2};
    return text_equal(t, text_of(name));
}

/* Strips a comment from a value. A comment may follow a value after a blank. A command is exempt, since it may
 * contain a '#'. */
static struct text without_comment(struct text value, int setting)
{
    for (uint32_t i = 1; setting != AWS_SETTING_PROCESS && i < value.n; i++)
        if ((value.p[i] == '#' || value.p[i] == ';') && is_blank(value.p[i - 1]))
            return trim(value.p, value.p + i);
    return value;
}

struct parser {
    struct aws_profile *p;
    bool services;       /* the wanted section is a [services NAME], not a profile */
    bool inside, common; /* the parser is in the wanted section; in [DEFAULT], which all sections inherit */
    struct text parent;  /* the last setting, if it had no value: indented lines are its own settings */
    uint32_t seen;       /* a bit for each setting of this section */
};

/* Parses one line "name = value". Names are case-insensitive, and ':' may stand for '='. */
static int take_setting(struct parser *s, struct text line, bool indented)
{
    char name[64];
    size_t at = strcspn(line.p, indented ? "=\n" : "=:\n");
    if (at >= line.n || (indented && !s->parent.n))
        return 0;
    struct text word = trim(line.p, line.p + at), value = trim(line.p + at + 1, line.p + line.n);
    if (!indented)
        s->parent = value.n ? TEXT("") : word;
    snprintf(name, sizeof(name), "%.*s%s" TEXT_FMT, indented ? (int)s->parent.n : 0, s->parent.p, indented ? "." : "",
             TEXT_ARG(word));
    int i = 0;
    while (i < AWS_SETTINGS && strcasecmp(name, names[i]) != 0)
        i++;
    if (i == AWS_SETTINGS || s->services != (i >= AWS_SETTING_S3_ENDPOINT) || (!s->inside && s->p->value[i]))
        return 0;
    if (s->seen & 1u << i) {
        snprintf(s->p->mistake, sizeof(s->p->mistake), "%s is given twice in one section", names[i]);
        return -EINVAL;
    }
    s->seen |= 1u << i;
    value = without_comment(value, i);
    char *copy = value.n ? strndup(value.p, value.n) : NULL;
    if (value.n && !copy)
        return -ENOMEM;
    wipe(s->p->value[i]);
    s->p->value[i] = copy;
    return 0;
}

/* Reads the wanted section, or [DEFAULT] if `common` is set. If the wanted section occurs twice, only the later one
 * counts. */
static int parse_section(const char *text, const char *kind, bool common, struct aws_profile *p)
{
    struct parser s = {.p = p, .services = kind && strcmp(kind, "services") == 0, .parent = TEXT("")};
    size_t indent = SIZE_MAX; /* the indent of the last setting; deeper lines belong to that setting */
    bool met = false;
    int r = 0;
    for (const char *end; r == 0 && *text; text = end + (*end != '\0')) {
        end = text + strcspn(text, "\n");
        size_t blanks = strspn(text, " \t");
        struct text line = trim(text, end);
        if (line.n == 0 || *line.p == '#' || *line.p == ';')
            continue;
        if (*line.p == '[') {
            s.common = common && text_equal(section_of(line), TEXT("DEFAULT"));
            s.inside = !common && is_section(section_of(line), kind, p->name);
            if (s.inside && met)
                aws_profile_fini(p);
            met |= s.inside;
            s.seen = s.parent.n = 0;
            indent = SIZE_MAX;
        } else if (s.inside || s.common) {
            r = take_setting(&s, line, blanks > indent);
            indent = min(indent, blanks);
        }
    }
    p->found |= met;
    return r < 0 ? r : met;
}

static int parse(const char *text, const char *kind, struct aws_profile *p)
{
    int r = parse_section(text, kind, false, p);
    return r > 0 ? parse_section(text, kind, true, p) : r;
}

int aws_profile_parse(const char *text, bool config, struct aws_profile *p)
{
    return parse(text, config ? "profile" : NULL, p);
}

/* ---- both files ------------------------------------------------------------------------------------------------- */

static const char *home(void)
{
    const char *h = getenv("HOME");
    return h ? h : "";
}

static void file_name(const char *variable, const char *usual, char *out, size_t size)
{
    const char *given = getenv(variable);
    if (given && given[0] == '~' && given[1] == '/')
        snprintf(out, size, "%s%s", home(), given + 1);
    else if (given && *given)
        snprintf(out, size, "%s", given);
    else
        snprintf(out, size, "%s/.aws/%s", home(), usual);
}

static int read_all(const char *file, struct buf *ret)
{
    int fd cleanup(closep) = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    struct stat st;
    if (fd < 0 || fstat(fd, &st) < 0)
        return -errno;
    if (!S_ISREG(st.st_mode))
        return 0; /* users name /dev/null to mean "no file" */
    return file_read_fd(fd, FILE_MAX, ret);
}

static int read_file(const char *file, const char *kind, struct aws_profile *p, char *why, size_t size)
{
    struct buf raw = {}, text = {};
    uint32_t line = 0;
    char reason[160];
    int r = read_all(file, &raw);
    if (r == -ENOENT || r == -ENOTDIR)
        return 0;
    if (r < 0) {
        snprintf(why, size, "cannot read '%s': %s", file, strerror(-r));
    } else if ((r = utf8_read(raw.p ? raw.p : (const uint8_t *)"", raw.n, &text, &line, reason, sizeof(reason))) < 0) {
        snprintf(why, size, "%s:%u: %s", file, line, reason);
        r = r == -ENOMEM ? r : -EINVAL;
    } else {
        r = parse((const char *)text.p, kind, p);
        if (r == -EINVAL)
            snprintf(why, size, "%s: %s", file, p->mistake);
    }
    if (raw.p)
        explicit_bzero(raw.p, raw.n);
    if (text.p)
        explicit_bzero(text.p, text.n);
    buf_fini(&raw);
    buf_fini(&text);
    return r;
}

/* Fills the settings that p lacks from `other`. A pair of keys and its token never come from two files. */
static void merge_profile(struct aws_profile *p, struct aws_profile *other)
{
    bool keys = p->value[AWS_SETTING_ACCESS_KEY] || p->value[AWS_SETTING_SECRET_KEY];
    for (int i = 0; i < AWS_SETTINGS; i++) {
        bool is_key = i <= AWS_SETTING_SESSION_TOKEN || i == AWS_SETTING_OLD_TOKEN;
        if (is_key ? !keys : !p->value[i]) {
            wipe(p->value[i]);
            p->value[i] = take(other->value[i]);
        }
    }
    p->found |= other->found;
}

static int read_services(const char *file, struct aws_profile *p, char *why, size_t size)
{
    struct aws_profile services cleanup(aws_profile_fini) = {};
    snprintf(services.name, sizeof(services.name), "%s", p->value[AWS_SETTING_SERVICES]);
    int r = read_file(file, "services", &services, why, size);
    if (r == 0 && !services.found) {
        snprintf(why, size, "%s: there is no section [services %s]", file, services.name);
        return -EINVAL;
    }
    for (int i = AWS_SETTING_S3_ENDPOINT; i < AWS_SETTINGS; i++)
        p->value[i] = take(services.value[i]);
    return r;
}

int aws_profile_read(const char *name, struct aws_profile *ret, char *why, size_t size)
{
    struct aws_profile config = {};
    char credentials_file[sizeof(ret->keys_file)], config_file[sizeof(ret->keys_file)];
    *ret = (struct aws_profile){};
    if (strlen(name) >= sizeof(ret->name)) {
        snprintf(why, size, "the profile's name is longer than %zu bytes", sizeof(ret->name) - 1);
        return -EINVAL;
    }
    strcpy(ret->name, name);
    strcpy(config.name, name);
    file_name("AWS_SHARED_CREDENTIALS_FILE", "credentials", credentials_file, sizeof(credentials_file));
    file_name("AWS_CONFIG_FILE", "config", config_file, sizeof(config_file));
    int r = read_file(credentials_file, NULL, ret, why, size);
    if (r == 0)
        r = read_file(config_file, "profile", &config, why, size);
    bool first = ret->value[AWS_SETTING_ACCESS_KEY] || ret->value[AWS_SETTING_SECRET_KEY];
    if (r == 0)
        merge_profile(ret, &config);
    if (r == 0 && ret->value[AWS_SETTING_SERVICES])
        r = read_services(config_file, ret, why, size);
    if (ret->value[AWS_SETTING_OLD_TOKEN]) {
        wipe(ret->value[AWS_SETTING_SESSION_TOKEN]);
        ret->value[AWS_SETTING_SESSION_TOKEN] = take(ret->value[AWS_SETTING_OLD_TOKEN]);
    }
    ret->keys_in_config = !first;
    if (r == 0 && ret->value[AWS_SETTING_ACCESS_KEY])
        strcpy(ret->keys_file, first ? credentials_file : config_file);
    if (r == 0 && !ret->value[AWS_SETTING_ACCESS_KEY] != !ret->value[AWS_SETTING_SECRET_KEY]) {
        snprintf(why, size, "%s: the profile '%s' has only one of aws_access_key_id and aws_secret_access_key",
                 first ? credentials_file : config_file, name);
        r = -EINVAL;
    }
    aws_profile_fini(&config);
    if (r < 0)
        aws_profile_fini(ret);
    return r;
}

/* ---- interpreting a profile ---- */

#define BY_THE_TOOL                                                                                                    \
    "make another profile with credential_process = aws configure export-credentials --profile NAME --format process"

static int refuse(const char *why, const char **ret_why)
{
    *ret_why = why;
    return -EINVAL;
}

static int way_of_role(char *const *v, const char **ret_why)
{
    if (v[AWS_SETTING_MFA])
        return refuse("its role needs a code of an MFA device: " BY_THE_TOOL, ret_why);
    if (!v[AWS_SETTING_SOURCE_PROFILE] == !v[AWS_SETTING_CREDENTIAL_SOURCE])
        return refuse("role_arn needs one of source_profile, credential_source and web_identity_token_file", ret_why);
    return AWS_WAY_ROLE;
}

int aws_profile_way(const struct aws_profile *p, bool as_source, const char **ret_why)
{
    char *const *v = p->value;
    bool keys = v[AWS_SETTING_ACCESS_KEY], signs_on = v[AWS_SETTING_SSO_ROLE] || v[AWS_SETTING_SSO_ACCOUNT];
    if (v[AWS_SETTING_TOKEN_FILE])
        return v[AWS_SETTING_ROLE] ? AWS_WAY_WEB_IDENTITY : refuse("web_identity_token_file needs role_arn", ret_why);
    if (v[AWS_SETTING_ROLE] && !(as_source && keys))
        return way_of_role(v, ret_why);
    if (!signs_on && keys && !p->keys_in_config)
        return AWS_WAY_KEYS;
    signs_on |= v[AWS_SETTING_LOGIN] != NULL;
    if (!signs_on && (v[AWS_SETTING_PROCESS] || keys))
        return v[AWS_SETTING_PROCESS] ? AWS_WAY_PROCESS : AWS_WAY_KEYS;
    if (signs_on || v[AWS_SETTING_SSO_SESSION] || v[AWS_SETTING_SSO_URL])
        return refuse("it signs on by a browser: " BY_THE_TOOL, ret_why);
    return AWS_WAY_NONE;
}

const char *aws_profile_endpoint(const struct aws_profile *p, enum aws_setting service, const char **ret_variable)
{
    const char *const variables[] = {
        service == AWS_SETTING_S3_ENDPOINT ? "AWS_ENDPOINT_URL_S3" : "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"};
    const char *ignore = getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");
    *ret_variable = NULL;
    if (aws_is_true(ignore || !p ? ignore : p->value[AWS_SETTING_NO_ENDPOINTS]))
        return NULL;
    for (size_t i = 0; i < array_size(variables); i++) {
        const char *value = getenv(variables[i]);
        if (value && *value) {
            *ret_variable = variables[i];
            return value;
        }
    }
    return !p ? NULL : p->value[service] ? p->value[service] : p->value[AWS_SETTING_ENDPOINT];
}

static const char *setting_of(const struct aws_profile *p, enum aws_setting setting, const char *variable)
{
    const char *value = getenv(variable);
    return value && *value ? value : p ? p->value[setting] : NULL;
}

const char *aws_profile_region(const struct aws_profile *p)
{
    return setting_of(NULL, AWS_SETTING_REGION, "AWS_REGION")
               ?: setting_of(p, AWS_SETTING_REGION, "AWS_DEFAULT_REGION");
}

/* The host names follow the endpoint rules of the AWS SDKs. In GovCloud, the plain address of STS is its FIPS
 * endpoint. */
bool aws_profile_url(const struct aws_profile *p, const char *service, const char *region, char *out, size_t size)
{
    const bool fips = aws_is_true(setting_of(p, AWS_SETTING_FIPS, "AWS_USE_FIPS_ENDPOINT"));
    const bool dualstack = aws_is_true(setting_of(p, AWS_SETTING_DUALSTACK, "AWS_USE_DUALSTACK_ENDPOINT"));
    const bool is_s3 = strcmp(service, "s3") == 0;
    region = *region ? region : "us-east-1";
    const bool names_fips = fips && (is_s3 || dualstack || strncmp(region, "us-gov-", strlen("us-gov-")) != 0);
    snprintf(out, size, "https://%s%s%s.%.60s%s", service, names_fips ? "-fips" : "",
             dualstack && is_s3 ? ".dualstack" : "", region,
             dualstack && !is_s3 ? bucket_aws_dualstack_domain(region) : bucket_aws_domain(region));
    return fips || dualstack;
}
