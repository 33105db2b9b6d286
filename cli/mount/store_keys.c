/* SPDX-License-Identifier: Apache-2.0 */
/* Finds a store's missing credentials where its vendor's tools keep them (store_keys.h). */
#include "cli/mount/store_keys.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/file.h"
#include "cli/mount/attachment_keys.h"
#include "ufs/google/google_keys.h"
#include "ufs/ufs_http.h"
#include "ufs/ufs_text.h"

#define TOKEN_FILE_MAX 4096

/* One way to find a cloud's credentials in the environment. It applies if its first variable is set. The parameter
 * gets the variable's value, or a fixed one. */
struct way {
    struct setting {
        const char *variable, *parameter, *fixed;
    } settings[4];
    bool of_account; /* applies only to the account that the environment names */
};

static const struct way azure_accounts[] = {{{{"AZURE_STORAGE_ACCOUNT", "account"}}},
                                            {{{"AZURE_STORAGE_ACCOUNT_NAME", "account"}}}};

static const struct way azure_ways[] = {
    {{{"AZURE_STORAGE_CONNECTION_STRING", "connection_string"}}},
    {{{"AZURE_STORAGE_KEY", "account_key"}}, true},
    {{{"AZURE_STORAGE_ACCOUNT_KEY", "account_key"}}, true},
    {{{"AZURE_STORAGE_SAS_TOKEN", "sas_token"}}, true},
    {{{"AZURE_CLIENT_SECRET", "client_secret"},
      {"AZURE_TENANT_ID", "tenant_id"},
      {"AZURE_CLIENT_ID", "client_id"},
      {"AZURE_AUTHORITY_HOST", "authority_host"}}},
    {{{"AZURE_CLIENT_CERTIFICATE_PATH", "credentials", "environment"}}},
    {{{"AZURE_FEDERATED_TOKEN_FILE", "credentials", "web-identity"}}},
};

static const struct way oss_regions[] = {{{{"OSS_REGION", "region"}}}, {{{"ALIBABA_CLOUD_REGION_ID", "region"}}}};

static const struct way oss_ways[] = {
    {{{"OSS_ACCESS_KEY_ID", "access_key"},
      {"OSS_ACCESS_KEY_SECRET", "secret_key"},
      {"OSS_SESSION_TOKEN", "session_token"}}},
    {{{"ALIBABA_CLOUD_ACCESS_KEY_ID", "access_key"},
      {"ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret_key"},
      {"ALIBABA_CLOUD_SECURITY_TOKEN", "session_token"}}},
    {{{"ALIBABA_CLOUD_OIDC_TOKEN_FILE", "credentials", "web-identity"}}},
};

static int take_way(struct attachment_params *p, const struct way *way)
{
    int r = 0;
    for (const struct setting *s = way->settings;
         r == 0 && s < way->settings + array_size(way->settings) && s->variable; s++)
        if (*keys_environment(s->variable) && !attachment_params_value(p, s->parameter))
            r = attachment_params_find(p, s->parameter, s->fixed ?: keys_environment(s->variable), s->variable);
    return r;
}

static int take_first(struct attachment_params *p, const struct way *ways, size_t count, bool other_account)
{
    for (size_t i = 0; i < count; i++)
        if (*keys_environment(ways[i].settings->variable) && !(other_account && ways[i].of_account))
            return take_way(p, &ways[i]);
    return 0;
}

static int find_for_azure(struct attachment_params *p, const char *uri)
{
    const char *authority = strstr(uri, "://") + strlen("://"), *at = authority + strcspn(authority, "@/");
    const char *given = *at == '@' ? at + 1 : attachment_params_value(p, "account");
    const struct text usual = text_of(getenv("AZURE_STORAGE_ACCOUNT") ?: getenv("AZURE_STORAGE_ACCOUNT_NAME"));
    const bool other = given && usual.n && !text_equal(usual, (struct text){given, (uint32_t)strcspn(given, "./")});
    int r = attachment_params_have_keys(p) ? 0 : take_first(p, azure_ways, array_size(azure_ways), other);
    if (r < 0 || given || attachment_params_value(p, "connection_string"))
        return r;
    return take_first(p, azure_accounts, array_size(azure_accounts), false);
}

static int find_for_oss(struct attachment_params *p)
{
    int r = attachment_params_have_keys(p) ? 0 : take_first(p, oss_ways, array_size(oss_ways), false);
    return r < 0 || attachment_params_value(p, "endpoint") ? r
                                                           : take_first(p, oss_regions, array_size(oss_regions), false);
}

static int find_for_google(struct attachment_params *p, char *why, size_t size)
{
    json_t *credentials cleanup(json_decrefp) = NULL;
    const bool named = google_default_file(p->profile, sizeof(p->profile));
    if (attachment_params_have_keys(p) || strcmp(attachment_params_value(p, "api") ?: "", "s3") == 0)
        return 0;
    int r = keys_read_json(p->profile, &credentials, why, size);
    if (r < 0)
        return named || r == -EINVAL ? -EINVAL : 0;
    if ((r = google_check_credentials(credentials, why, size)) < 0)
        return keys_of_whom(r, p->profile, why, size);
    if (!google_is_portable(credentials))
        return attachment_params_find(p, "credentials", "environment", p->profile);
    char *text cleanup(freep) = json_dumps(credentials, JSON_COMPACT);
    return text ? attachment_params_find(p, "credentials_json", text, p->profile) : -ENOMEM;
}

/* Reads the token from the file that hf auth login writes. */
static int take_hub_token_file(struct attachment_params *p)
{
    static const char *const places[][2] = {{"HF_TOKEN_PATH", ""},
                                            {"HF_HOME", "/token"},
                                            {"XDG_CACHE_HOME", "/huggingface/token"},
                                            {"HOME", "/.cache/huggingface/token"}};
    struct buf text cleanup(ufs_wipe) = {};
    size_t i = 0;
    while (i < array_size(places) && !*keys_environment(places[i][0]))
        i++;
    if (i == array_size(places) || attachment_params_value(p, "token"))
        return 0;
    snprintf(p->profile, sizeof(p->profile), "%s%s", keys_environment(places[i][0]), places[i][1]);
    if (file_read_whole(p->profile, TOKEN_FILE_MAX, &text) < 0 || !text.n)
        return 0;
    char *token = (char *)text.p + strspn((char *)text.p, " \t\r\n");
    token[strcspn(token, " \t\r\n")] = '\0';
    return *token ? attachment_params_find(p, "token", token, p->profile) : 0;
}

/* Finds the token and the endpoint for hf://. If the user has given an endpoint, nothing is taken, because the user's
 * token is meant for the server that HF_ENDPOINT names. The token is taken only if the URI or `allow` limits the
 * repositories. It may grant far more access than its owner wants to share with a cluster. */
static int find_for_hub(struct attachment_params *p, const char *uri)
{
    static const struct way endpoint = {{{"HF_ENDPOINT", "endpoint"}}}, token = {{{"HF_TOKEN", "token"}}};
    const char *allowed = attachment_params_value(p, "allow");
    const bool limited = uri[strlen("hf://")] || (allowed && *allowed);
    if (attachment_params_value(p, "endpoint"))
        return 0;
    return take_way(p, &endpoint) ?: !limited ? 0 : take_way(p, &token) ?: take_hub_token_file(p);
}

int store_keys_find(struct attachment_params *p, const char *scheme, const char *uri, char *why, size_t size)
{
    snprintf(why, size, "too many parameters");
    if (strcmp(scheme, "s3") == 0)
        return attachment_keys_find(p, why, size);
    if (strcmp(scheme, "gs") == 0)
        return find_for_google(p, why, size);
    if (strcmp(scheme, "hf") == 0)
        return find_for_hub(p, uri);
    if (strcmp(scheme, "oss") == 0)
        return find_for_oss(p);
    return strcmp(attachment_store_of(scheme), "azure") == 0 ? find_for_azure(p, uri) : 0;
}

static bool find_ca(struct attachment_params *p, const char *uri)
{
    const char *bundle = keys_environment("AWS_CA_BUNDLE"), *file = *bundle ? bundle : p->ca_file;
    return strncasecmp(uri, "s3:", strlen("s3:")) == 0 && *file && !attachment_params_value(p, "ca_file") &&
           attachment_params_find(p, "ca_file", file, *bundle ? "AWS_CA_BUNDLE" : p->profile) == 0;
}

static bool find_proxy(struct attachment_params *p, const char *uri)
{
    const char *variable = ufs_http_proxy_variable(attachment_params_value(p, "endpoint") ?: uri);
    const struct way way = {{{variable, "proxy"}, {"no_proxy", "no_proxy"}, {"NO_PROXY", "no_proxy"}}};
    return variable && strncasecmp(uri, "file:", strlen("file:")) != 0 && !attachment_params_value(p, "proxy") &&
           take_way(p, &way) == 0;
}

bool store_keys_find_way(struct attachment_params *p, const char *uri, int error, struct text reason)
{
    if (!reason.n)
        return false;
    if (memmem(reason.p, reason.n, "certificate", strlen("certificate")))
        return find_ca(p, uri);
    return (error == -CV_UNREACHABLE || error == -CV_DEADLINE) && find_proxy(p, uri);
}
