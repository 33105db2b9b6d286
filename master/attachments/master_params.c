/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses changes of an attachment's parameters that could leak a token or change the identity of its objects. */
#include "master/attachments/master_params.h"

#include <stdio.h>
#include <strings.h>

#include "base/error.h"
#include "ufs/ufs_text.h"
#include "attachment/attachment_commit.h"

#define VALUE_BYTES 32 /* enough for the values that select an API */

/* The parameters that decide who receives a token, or whose token it is. */
static const char *const directing[] = {
    "endpoint", "region",  "account",     "authority_host", "namenodes", "metadata_endpoint",
    "insecure", "ca_file", "credentials", "client_id",      "tenant_id", "user",
    "api",      "proxy",   "no_proxy",    "allow"};
/* The secret parameters that are sent verbatim to the store, unlike signing keys. */
static const char *const tokens[] = {"sas_token",        "connection_string", "client_secret", "credentials_json",
                                     "delegation_token", "authorization",     "token"};

static const struct {
    const char *name, *store;
} schemes[] = {
#define UFS_SCHEME(name, store) {#name ":", #store},
#include "ufs/ufs_schemes.def"
#undef UFS_SCHEME
};

static const char *value_of(const struct master_ufs_check *c, const char *name)
{
    for (unsigned i = 0; i < c->count; i++)
        if (strcmp(c->params[i].name, name) == 0)
            return c->params[i].value;
    return "";
}

/* Copies the value of a parameter, and truncates a long one. */
static bool find(const struct wire_list *params, const char *name, char *ret, size_t size)
{
    rec_for_each (attachment_param, p, params)
        if (text_equal(p.name, text_of(name)))
            return snprintf(ret, size, TEXT_FMT, TEXT_ARG(p.value)) >= 0;
    return false;
}

static bool has_scheme(const struct master_ufs_check *c, const char *scheme)
{
    return strncasecmp(c->uri, scheme, strlen(scheme)) == 0;
}

/* Returns whether the parameters could send a token of this host to a foreign address. Amazon's access keys are safe,
 * because they only sign requests and are never sent. But a web identity is sent to the token service, whose address
 * depends on endpoint and region. */
static bool sends_token_of_host(const struct master_ufs_check *c)
{
    const char *source = value_of(c, "credentials"), *region = value_of(c, "region");
    if (!*source || strcmp(source, "none") == 0)
        return false;
    if (region[strspn(region, UFS_ALPHANUMERIC "-_")])
        return true;
    if (has_scheme(c, "s3:") || has_scheme(c, "oss:") || has_scheme(c, "cos:") || has_scheme(c, "r2:"))
        return strcmp(source, "web-identity") == 0 && (*value_of(c, "endpoint") || *value_of(c, "proxy"));
    return strcmp(source, "profile") != 0;
}

void master_params_guard_tokens(struct master_ufs_check *c, const struct wire_list *given)
{
    bool directs = false;
    for (size_t i = 0; i < array_size(directing); i++)
        directs |= find(given, directing[i], NULL, 0);
    if (!directs)
        return;
    if (sends_token_of_host(c)) {
        c->result = -CV_KEY_TOO_WEAK;
        snprintf(c->message, sizeof(c->message),
                 "credentials=%.20s sends the hosts' own token to the store: give credentials of your own, or ask an "
                 "administrator of :/",
                 value_of(c, "credentials"));
    }
    for (size_t i = 0; i < array_size(tokens); i++) {
        if (!*value_of(c, tokens[i]) || find(given, tokens[i], NULL, 0))
            continue;
        c->result = -CV_KEY_TOO_WEAK;
        snprintf(c->message, sizeof(c->message), "this change could send the stored %s elsewhere: give it again",
                 tokens[i]);
    }
}

/* Returns whether the store's driver takes the keys in the daemons' environment if it gets no credentials. */
static bool falls_back_on_host(const struct master_ufs_check *c)
{
    for (unsigned i = 0; i < c->count; i++)
        if (ufs_param_is_credential(c->params[i].name) && *c->params[i].value)
            return false;
    for (size_t i = 0; i < array_size(schemes); i++)
        if (has_scheme(c, schemes[i].name))
            return strcmp(schemes[i].store, "s3") == 0;
    return false;
}

void master_params_withhold_identity(struct master_ufs_check *c, struct wire_list *params)
{
    if (!falls_back_on_host(c) || !master_ufs_check_add(c, params, "credentials", "none"))
        return;
    /* The array has spare places for the host's settings, which this check does not take. */
    const struct ufs_param *none = &c->params[c->count];
    c->params[c->count++] = (struct ufs_param){strdup("credentials"), strdup("none")};
    c->result = none->name && none->value ? 0 : -ENOMEM;
}

void master_params_guard_identity(struct master_ufs_check *c, const struct wire_list *given)
{
    const char *source = value_of(c, "credentials");
    bool chooses = find(given, "profile", NULL, 0);
    rec_for_each (attachment_param, p, given) {
        char name[VALUE_BYTES];
        snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(p.name));
        chooses |= ufs_param_is_credential(name);
    }
    if (c->result < 0 || !chooses || !(falls_back_on_host(c) || (*source && strcmp(source, "none") != 0)))
        return;
    c->result = -CV_KEY_TOO_WEAK;
    snprintf(c->message, sizeof(c->message),
             "only an administrator of :/ may use the identity of the masters and workers: give keys of your own, or "
             "credentials=none");
}

void master_params_fix_commit(struct master_ufs_check *c, struct wire_list *params)
{
    const char *commit = c->op.entry.identity.etag;
    const size_t n = strlen(c->message);
    if (c->result == 0 && c->is_new && has_scheme(c, "hf:") &&
        master_ufs_check_add(c, params, ATTACHMENT_COMMIT, commit))
        snprintf(c->message + n, sizeof(c->message) - n, "%sit stays at commit %s", n ? "; " : "", commit);
}

static void guard_commit(struct master_ufs_check *c, const struct wire_list *before)
{
    char commit[sizeof(c->op.entry.identity.etag)] = "";
    find(before, ATTACHMENT_COMMIT, commit, sizeof(commit));
    if (strcmp(commit, value_of(c, ATTACHMENT_COMMIT)) == 0)
        return;
    c->result = -EINVAL;
    snprintf(c->message, sizeof(c->message),
             "its readers would get files of two commits: attach the other commit at another path");
}

void master_params_guard_api(struct master_ufs_check *c, const struct wire_list *before)
{
    char api[VALUE_BYTES] = "", source[VALUE_BYTES] = "", json[VALUE_BYTES] = "";
    if (has_scheme(c, "hf:"))
        return guard_commit(c, before);
    if (!has_scheme(c, "gs:") || *value_of(c, "api"))
        return;
    find(before, "api", api, sizeof(api));
    find(before, "credentials", source, sizeof(source));
    find(before, "credentials_json", json, sizeof(json));
    const char *next = ufs_google_api(value_of(c, "credentials"), value_of(c, "credentials_json"));
    if (strcmp(next, *api ? api : ufs_google_api(source, json)) == 0)
        return;
    c->result = -EINVAL;
    snprintf(c->message, sizeof(c->message),
             "these credentials need Google's other API, in which every object counts as changed: cached data is "
             "fetched again, and "
             "unsaved changes become conflicts. Run cv sync flush, then add --param api=%s",
             next);
}
