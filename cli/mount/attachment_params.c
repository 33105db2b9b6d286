/* SPDX-License-Identifier: Apache-2.0 */
/* Collects and validates the parameters of a store that the user gives to cv (attachment_params.h). */
#include "cli/mount/attachment_params.h"
#include "cli/units.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "ufs/clouds/host_settings.h"
#include "base/printable.h"
#include "base/syntax/setting.h"
#include "conf/nearest.h"
#include "ufs/ufs_write.h"
#include "attachment/attachment_writeback.h"
#include "attachment/attachment_owner.h"
#include "attachment/attachment_prefetch.h"
#include "attachment/attachment_staleness.h"
#include "attachment/attachment_replicas.h"
#include "attachment/store_name.h"
#include "attachment/store_usage.h"
#include "attachment/tier.h"

const struct parameter_row parameter_rows[] = {
#define UFS_PARAM(store, name, value, secret, help) {#store, #name, value, help, secret},
#include "ufs/ufs_params.def"
#undef UFS_PARAM
    {},
};

static const struct {
    const char *name, *store;
} schemes[] = {
#define UFS_SCHEME(name, store) {#name, #store},
#include "ufs/ufs_schemes.def"
#undef UFS_SCHEME
};

static void free_one(struct attachment_params *p, uint32_t i)
{
    explicit_bzero(p->value[i], strlen(p->value[i]));
    free(p->value[i]);
    free(p->name[i]);
}

void attachment_params_fini(struct attachment_params *p)
{
    for (uint32_t i = 0; i < p->n; i++)
        free_one(p, i);
    p->n = 0;
}

static bool has(const struct attachment_params *p, struct text name)
{
    for (uint32_t i = 0; i < p->n; i++)
        if (text_equal(text_of(p->name[i]), name))
            return true;
    return false;
}

bool attachment_params_have_keys(const struct attachment_params *p)
{
    for (uint32_t i = 0; i < p->n; i++)
        if (ufs_param_is_credential(p->name[i]))
            return true;
    return false;
}

const char *attachment_store_of(const char *scheme)
{
    for (size_t i = 0; i < array_size(schemes); i++)
        if (strcmp(schemes[i].name, scheme) == 0)
            return schemes[i].store;
    return "";
}

/* Returns whether a parameter applies to this scheme. A parameter whose store is "any" applies to every attachment. */
static bool is_for(size_t row, const char *scheme)
{
    return strcmp(parameter_rows[row].store, attachment_store_of(scheme)) == 0 ||
           strcmp(parameter_rows[row].store, "any") == 0;
}

static int refuse_name(const char *scheme, struct text name, char *why, size_t size)
{
    struct nearest near = {.wanted = name};
    bool any = false;
    for (size_t i = 0; parameter_rows[i].name; i++)
        if (is_for(i, scheme)) {
            nearest_offer(&near, parameter_rows[i].name);
            any = true;
        }
    int n = snprintf(why, size, "%s:// has no parameter '" TEXT_FMT "'", scheme, TEXT_ARG(name));
    if (near.word) {
        snprintf(why + n, size - (size_t)n, ", did you mean '%s'?", near.word);
    } else if (any) {
        n += snprintf(why + n, size - (size_t)n, "; it has");
        for (size_t i = 0; parameter_rows[i].name && n < (int)size; i++)
            if (is_for(i, scheme))
                n += snprintf(why + n, size - (size_t)n, " %s", parameter_rows[i].name);
    }
    return -EINVAL;
}

static int add(struct attachment_params *p, struct text name, const char *value, const char *from)
{
    if (p->n == ATTACHMENT_PARAMS_MAX)
        return -E2BIG;
    /* Make ca_file absolute, because the daemons have another working directory. */
    char *whole = text_equal(name, TEXT("ca_file")) && *value != '/' ? realpath(value, NULL) : NULL;
    char *n = strndup(name.p, name.n), *v = whole ?: strdup(value);
    if (!n || !v) {
        free(n);
        free(v);
        return -ENOMEM;
    }
    p->name[p->n] = n;
    p->value[p->n] = v;
    p->found[p->n] = false;
    p->from[p->n++] = from;
    return 0;
}

/* Notes a parameter that one source gives twice with different values. Values from two sources are no mistake, since
 * --param may override a file. */
static void note_twice(struct attachment_params *p, struct text name, const char *value, const char *from)
{
    for (uint32_t i = 0; i < p->n; i++)
        if (text_equal(text_of(p->name[i]), name) && strcmp(p->from[i], from) == 0 && strcmp(p->value[i], value) != 0)
            snprintf(p->twice, sizeof(p->twice), TEXT_FMT, TEXT_ARG(name));
}

/* The masters accept such a time, because they also read what was stored. */
static bool is_time_without_clear_unit(struct text name, const char *value)
{
    static const char *const times[] = {ATTACHMENT_STALENESS, ATTACHMENT_TTL, "max_dirty_age", "fence"};
    for (size_t i = 0; i < array_size(times); i++)
        if (text_equal(name, text_of(times[i])))
            return unit_is_missing(value) || unit_resembles_months(value);
    return false;
}

static void warn_of_unit(struct text name, const char *value)
{
    char what[64];
    snprintf(what, sizeof(what), TEXT_FMT "=", TEXT_ARG(name));
    if (text_equal(name, TEXT("max_dirty")) || text_equal(name, TEXT(ATTACHMENT_EVICT)))
        unit_warn_of_size(what, value);
}

int attachment_params_add(struct attachment_params *p, const char *scheme, const char *setting, const char *from,
                          char *why, size_t size)
{
    const struct text name = setting_name(setting);
    const char *equals = setting + name.n;
    if (*equals != '=' || !name.n) {
        /* The setting is not echoed, because it may be a bare secret. */
        snprintf(why, size, "%s: expected NAME=VALUE, such as endpoint=http://127.0.0.1:9000", from);
        return -EINVAL;
    }
    const struct parameter_row *row = NULL;
    for (size_t i = 0; parameter_rows[i].name; i++)
        if (is_for(i, scheme) && text_equal(text_of(parameter_rows[i].name), name))
            row = &parameter_rows[i];
    if (!row)
        return refuse_name(scheme, name, why, size);
    if (!row->secret && url_has_password(equals + 1)) {
        snprintf(why, size, "the URL of %s has a password: give it as a parameter of its own", row->name);
        return -EINVAL;
    }
    if (is_time_without_clear_unit(name, equals + 1)) {
        snprintf(why, size, "%s: expected a duration with its unit, such as 12h, 30m (minutes) or 30s", setting);
        return -EINVAL;
    }
    uint64_t ms;
    if (text_equal(name, TEXT(ATTACHMENT_STALENESS)) && equals[1] && parse_staleness_ms(text_of(equals + 1), &ms) < 0) {
        snprintf(why, size, ATTACHMENT_STALENESS "=%s: expected a duration such as 60s or 5m, 0 (always ask) or never",
                 equals + 1);
        return -EINVAL;
    }
    if (attachment_prefetch_is_bad(name, text_of(equals + 1))) {
        snprintf(why, size, "%s: expected yes or no", setting);
        return -EINVAL;
    }
    if (text_equal(name, TEXT("aliases")) && !store_aliases_are_valid(text_of(equals + 1))) {
        snprintf(why, size, "%s: expected none, or the like of http://minio:9000,https://s3.example.org", setting);
        return -EINVAL;
    }
    const char *expected;
    if (equals[1] &&
        attachment_writeback_set(&(struct attachment_writeback){}, name, text_of(equals + 1), &expected) < 0) {
        snprintf(why, size, "%s: expected %s", setting, expected);
        return -EINVAL;
    }
    if (attachment_cache_set(&(struct attachment_cache){}, name, text_of(equals + 1), &expected) < 0) {
        snprintf(why, size, "%s: expected %s", setting, expected);
        return -EINVAL;
    }
    if (store_prices_set(&(struct store_prices){}, name, text_of(equals + 1)) < 0) {
        snprintf(why, size,
                 "%s: expected the like of prices=read:0.0004,write:0.005,download:0 or budget=49.50; see cv help cost",
                 setting);
        return -EINVAL;
    }
    if (equals[1] && attachment_replicas_set(&(struct attachment_replicas){}, name, text_of(equals + 1)) < 0) {
        snprintf(why, size, "%s: expected %s", setting, text_equal(name, TEXT("copy")) ? "now or later" : "1, 2 or 3");
        return -EINVAL;
    }
    struct attachment_owner owner = {};
    if (equals[1] && attachment_owner_set(&owner, name, text_of(equals + 1)) < 0) {
        snprintf(why, size, "%s: expected %s", setting,
                 text_equal(name, TEXT("umask")) ? "permissions in octal, such as 027"
                 : name.n > strlen("uid")        ? "permissions in octal, such as 755"
                                                 : "a number, as id prints it");
        return -EINVAL;
    }
    if (has(p, name)) {
        note_twice(p, name, equals + 1, from);
        return 0;
    }
    warn_of_unit(name, equals + 1);
    int r = add(p, name, equals + 1, from);
    if (r < 0)
        snprintf(why, size, "too many parameters");
    return r;
}

int attachment_params_add_scratch(struct attachment_params *p, const char *setting, char *why, size_t size)
{
    struct text name = {setting, (uint32_t)strcspn(setting, "=")};
    if (attachment_is_scratch_param(name))
        return attachment_params_add(p, "", setting, "--param", why, size);
    snprintf(why, size, "scratch space takes no parameters but tier and ttl, replicas and copy, and evict");
    return -EINVAL;
}

int attachment_params_offer(struct attachment_params *p, const char *name, const char *value, const char *from)
{
    return has(p, text_of(name)) ? 0 : add(p, text_of(name), value, from);
}

void attachment_params_borrow(struct attachment_params *to, const struct attachment_params *p, uint32_t i)
{
    to->name[to->n] = p->name[i];
    to->value[to->n] = p->value[i];
    to->from[to->n] = p->from[i];
    to->found[to->n++] = p->found[i];
}

const char *attachment_params_value(const struct attachment_params *p, const char *name)
{
    for (uint32_t i = 0; i < p->n; i++)
        if (strcmp(p->name[i], name) == 0)
            return p->value[i];
    return NULL;
}

bool attachment_params_begin_eviction(const struct attachment_params *p, const struct wire_list *before)
{
    return *(attachment_params_value(p, ATTACHMENT_EVICT) ?: "") && !attachment_cache_of(before).evict_bytes;
}

int attachment_params_find(struct attachment_params *p, const char *name, const char *value, const char *from)
{
    int r = add(p, text_of(name), value, from);
    if (r == 0)
        p->found[p->n - 1] = true;
    return r;
}

void attachment_params_warn_duplicates(const struct attachment_params *p)
{
    if (*p->twice)
        print_text(stderr, "%s is given twice: the first value counts\n", p->twice);
}

void attachment_params_print_sources(const struct attachment_params *p)
{
    attachment_params_warn_duplicates(p);
    for (uint32_t i = 0; i < p->n; i++)
        if (p->found[i] && (strcmp(p->name[i], "endpoint") == 0 || strcmp(p->name[i], "ca_file") == 0) &&
            !strpbrk(p->value[i], "@?"))
            print_text(stderr, "%s taken from %s: %s\n", p->name[i], p->from[i], p->value[i]);
        else if (p->found[i])
            print_text(stderr, "%s taken from %s\n", p->name[i], p->from[i]);
}

void attachment_params_drop(struct attachment_params *p, const char *name)
{
    for (uint32_t i = 0; i < p->n; i++) {
        if (strcmp(p->name[i], name) != 0)
            continue;
        free_one(p, i);
        p->n--;
        p->name[i] = p->name[p->n];
        p->value[i] = p->value[p->n];
        p->from[i] = p->from[p->n];
        p->found[i] = p->found[p->n];
        return;
    }
}

const char *attachment_refusal_outcome(struct text reason)
{
    return memmem(reason.p, reason.n, UFS_PROBE_LEFT, strlen(UFS_PROBE_LEFT))
               ? "delete that object; nothing else has changed"
               : "nothing was changed";
}

void attachment_refusal_advise(const struct attachment_params *p, struct text reason)
{
    /* The advice to search for in the leader's reason for the refusal, spelled exactly as src/ufs writes it. The first
     * row that matches counts. */
    static const struct {
        const char *advice, *parameter;
    } mistakes[] = {
        {"check access_key, secret_key, region and the policy"},
        {"check access_key", "access_key"},
        {"check secret_key", "secret_key"},
        {"check session_token", "session_token"},
        {"check account and key", "account_key"},
        {"check account and account_key", "account_key"},
        {"check the credentials, and that the account's firewall admits this host"},
        {"check the credentials", "credentials_json"},
        {"check the bucket's name, or create it"},
        {"check the container's name, or create it"},
        {"check endpoint and that the service runs"},
    };
    if (memmem(reason.p, reason.n, "SSL connect error", strlen("SSL connect error"))) { /* libcurl's message */
        print_text(stderr, "  try: if that port speaks no TLS, write the endpoint with http://\n");
        return;
    }
    for (size_t m = 0; m < array_size(mistakes); m++) {
        if (!memmem(reason.p, reason.n, mistakes[m].advice, strlen(mistakes[m].advice)))
            continue;
        const char *from = NULL;
        for (uint32_t i = 0; mistakes[m].parameter && i < p->n; i++)
            if (strcmp(p->name[i], mistakes[m].parameter) == 0)
                from = p->from[i];
        print_text(stderr, "  try: %s%s%s; then repeat this command\n", mistakes[m].advice, from ? ", taken from " : "",
                   from ?: "");
        return;
    }
}

int attachment_uri_check(const char *uri, char *scheme, size_t scheme_size, char *why, size_t size)
{
    size_t n = strcspn(uri, ":");
    char lower[16] = "";
    for (size_t i = 0; i < n && i < sizeof(lower) - 1; i++)
        lower[i] = (char)tolower((unsigned char)uri[i]);
    for (size_t i = 0; i < array_size(schemes); i++)
        if (strcmp(schemes[i].name, lower) == 0 && n == strlen(lower)) {
            const char *rest = uri + n + 3;
            if (strcmp(lower, "file") == 0 && *rest != '/') {
                snprintf(why, size, "'%s': a local directory is written with its whole path: file:///srv/data", uri);
                return -EINVAL;
            }
            if ((*rest == '\0' && strcmp(lower, "hf") != 0) || (*rest == '/' && strcmp(lower, "file") != 0)) {
                const char *what = strcmp(schemes[i].store, "s3") == 0      ? "bucket"
                                   : strcmp(schemes[i].store, "azure") == 0 ? "container"
                                   : strcmp(schemes[i].store, "hub") == 0   ? "repository"
                                                                            : "host";
                snprintf(why, size, "'%s' names no %s: expected e.g. %s://%s/prefix", uri, what, lower, what);
                return -EINVAL;
            }
            if (strcmp(schemes[i].store, "azure") == 0 && strchr(rest, '?')) {
                snprintf(why, size, "a URI has no query: give a shared access signature as sas_token");
                return -EINVAL;
            }
            snprintf(scheme, scheme_size, "%s", lower);
            return 0;
        }
    int at = snprintf(why, size, "unknown scheme '%.*s://'; this version knows", (int)n, uri);
    for (size_t i = 0; i < array_size(schemes) && at < (int)size; i++)
        at += snprintf(why + at, size - (size_t)at, "%s %s://", i ? "," : "", schemes[i].name);
    return -EPROTONOSUPPORT;
}

int attachment_uri_name(const char *uri, char *out, size_t size)
{
    const char *p = strstr(uri, "://");
    p = p ? p + 3 : uri;
    const bool of_hub = strncasecmp(uri, "hf:", strlen("hf:")) == 0;
    p = of_hub && !*p ? "hub" : p;
    size_t n = strlen(p);
    while (n && p[n - 1] == '/')
        n--;
    const char *slash = n ? memrchr(p, '/', of_hub ? min(n, strcspn(p, "@")) : n) : NULL;
    const char *name = slash ? slash + 1 : p;
    if (!slash && !of_hub) /* drop the host from Azure's CONTAINER@HOST */
        n = min(n, strcspn(p, "@"));
    int length = snprintf(out, size, "%.*s", (int)(p + n - name), name);
    for (char *in_revision; (in_revision = strchr(out, '/'));)
        *in_revision = '-';
    return length == 0 || length >= (int)min(size, (size_t)256) || strcmp(out, ".") == 0 || strcmp(out, "..") == 0
               ? -EINVAL
               : 0;
}
