/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the credentials, region and endpoint that a cloud's SDK would take from the environment (host_settings.h). */
#include "ufs/clouds/host_settings.h"

#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "ufs/google/google_keys.h"
#include "ufs/s3/aws_profile.h"

struct search {
    const struct ufs_param *given;
    unsigned count;
    bool has_credentials;
    struct host_settings *found;
};

/* The sources of each cloud's credentials, in the order of its SDK. */
static const struct {
    const char *cloud, *variable, *credentials;
} sources[] = {
    {"google", "GOOGLE_APPLICATION_CREDENTIALS", "environment"},
    {"google", "GCE_METADATA_HOST", "instance"},
    {"azure", "AZURE_CLIENT_SECRET", "environment"},
    {"azure", "AZURE_CLIENT_CERTIFICATE_PATH", "environment"},
    {"azure", "AZURE_FEDERATED_TOKEN_FILE", "web-identity"},
    {"azure", "IDENTITY_ENDPOINT", "instance"},
    {"azure", "AZURE_POD_IDENTITY_AUTHORITY_HOST", "instance"},
    {"alibaba", "ALIBABA_CLOUD_OIDC_TOKEN_FILE", "web-identity"},
    {"alibaba", "ALIBABA_CLOUD_CREDENTIALS_URI", "instance"},
};

static const struct {
    const char *name, *store;
} schemes[] = {
#define UFS_SCHEME(name, store) {#name ":", #store},
#include "ufs/ufs_schemes.def"
#undef UFS_SCHEME
};

bool ufs_param_is_credential(const char *name)
{
    static const char *const names[] = {"access_key", "credentials",       "credentials_json", "account_key",
                                        "sas_token",  "connection_string", "client_secret",    "delegation_token"};
    for (size_t i = 0; i < array_size(names); i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

static bool is_set(const char *variable)
{
    return *keys_environment(variable);
}

/* Returns a store parameter's value as the user gave it, or else as it was found in this host's settings, or else
 * "". */
static const char *value_of(const struct search *s, const char *name)
{
    for (unsigned i = 0; i < s->count + s->found->count; i++) {
        const struct ufs_param *p = i < s->count ? &s->given[i] : &s->found->params[i - s->count];
        if (strcmp(p->name, name) == 0)
            return p->value;
    }
    return "";
}

static void add(struct search *s, const char *name, const char *value)
{
    struct host_settings *h = s->found;
    if (!value || !*value || *value_of(s, name) || strlen(value) >= sizeof(*h->values))
        return;
    h->params[h->count] = (struct ufs_param){name, strcpy(h->values[h->count], value)};
    h->count++;
}

/* Returns whether a web identity's token would be sent to the store's own endpoint. Our driver does that for a service
 * other than AWS if no STS address is set. The AWS SDK never does. */
static bool token_goes_to_store(const struct search *s, const struct aws_profile *p)
{
    const char *variable, *endpoint = value_of(s, "endpoint");
    return *endpoint && !strstr(endpoint, ".amazonaws.") &&
           !aws_profile_endpoint(p, AWS_SETTING_STS_ENDPOINT, &variable);
}

static const char *amazon_credentials(const struct search *s, const struct aws_profile *p)
{
    const char *unusable;
    const int way = aws_profile_way(p, false, &unusable);
    const bool has_web_identity = is_set("AWS_ROLE_ARN") && is_set("AWS_WEB_IDENTITY_TOKEN_FILE");
    if (is_set("AWS_ACCESS_KEY_ID")) /* no parameter is needed: the driver reads these variables by default */
        return NULL;
    if (way != AWS_WAY_ROLE && (has_web_identity || way == AWS_WAY_WEB_IDENTITY))
        return token_goes_to_store(s, p) ? NULL : has_web_identity ? "web-identity" : "profile";
    if (way != AWS_WAY_NONE)
        return "profile";
    const bool has_instance =
        is_set("AWS_EC2_METADATA_SERVICE_ENDPOINT") && !aws_is_true(keys_environment("AWS_EC2_METADATA_DISABLED"));
    return has_instance || is_set("AWS_CONTAINER_CREDENTIALS_FULL_URI") ? "instance" : NULL;
}

static void find_for_amazon(struct search *s)
{
    struct aws_profile p cleanup(aws_profile_fini) = {};
    char why[1], variant[200];
    const char *variable, *named = value_of(s, "profile"), *source = value_of(s, "credentials");
    /* The error is ignored: an unreadable profile counts as empty. */
    (void)aws_profile_read(*named ? named : aws_profile_usual(), &p, why, sizeof(why));
    const bool uses_host = !s->has_credentials || (*source && strcmp(source, "none") != 0);
    /* The identity that was asked for belongs to this host's region, whatever the endpoint. */
    if (!*value_of(s, "endpoint") || (s->has_credentials && uses_host))
        add(s, "region", aws_profile_region(&p));
    if (!*value_of(s, "endpoint")) {
        if (uses_host)
            add(s, "endpoint", aws_profile_endpoint(&p, AWS_SETTING_S3_ENDPOINT, &variable));
        if (uses_host && aws_profile_url(&p, "s3", value_of(s, "region"), variant, sizeof(variant)))
            add(s, "endpoint", variant);
    }
    if (!s->has_credentials)
        add(s, "credentials", amazon_credentials(s, &p));
}

static void find_identity(struct search *s, const char *cloud)
{
    char file[4096];
    if (s->has_credentials || strcmp(value_of(s, "api"), "s3") == 0)
        return;
    if (strcmp(cloud, "google") == 0 && !google_default_file(file, sizeof(file)) && access(file, F_OK) == 0)
        add(s, "credentials", "environment");
    for (size_t i = 0; i < array_size(sources); i++)
        if (strcmp(sources[i].cloud, cloud) == 0 && is_set(sources[i].variable))
            add(s, "credentials", sources[i].credentials);
}

static bool has_scheme(const char *uri, const char *scheme)
{
    return strncasecmp(uri, scheme, strlen(scheme)) == 0;
}

void host_settings_find(const char *uri, const struct ufs_param *given, unsigned count, struct host_settings *ret)
{
    struct search s = {given, count, .found = ret};
    ret->count = 0;
    for (unsigned i = 0; i < count; i++)
        s.has_credentials |= *given[i].value && ufs_param_is_credential(given[i].name);
    if (has_scheme(uri, "s3:"))
        find_for_amazon(&s);
    if (has_scheme(uri, "gs:"))
        find_identity(&s, "google");
    if (has_scheme(uri, "oss:"))
        find_identity(&s, "alibaba");
    for (size_t i = 0; i < array_size(schemes); i++)
        if (has_scheme(uri, schemes[i].name) && strcmp(schemes[i].store, "azure") == 0)
            find_identity(&s, "azure");
}
