/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and fetches Azure's credentials: connection strings, account keys, SAS, and tokens of Microsoft Entra ID
 * (azure.h). */
#include <errno.h>
#include <inttypes.h>
#include <openssl/pem.h>
#include <stdio.h>

#include "base/file.h"
#include "base/random.h"
#include "ufs/azure/azure.h"

#define RESOURCE         "https://storage.azure.com"
#define AUTHORITY        "login.microsoftonline.com"
#define ASSERTION_LIFE_S 600
#define CERTIFICATE_MAX  (1u << 20)

/* ---- tokens ---- */

struct principal {
    const char *authority, *tenant, *client;
    const char *secret, *certificate_file, *token_file; /* the first of these three that is set authenticates */
};

static int assert_by_certificate(struct keys_fetch *f, const struct principal *p, const char *url, struct buf *ret)
{
    struct buf pem cleanup(ufs_wipe) = {}, thumbprint cleanup(buf_fini) = {};
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned n = 0;
    char id[17];
    int r = file_read_whole(p->certificate_file, CERTIFICATE_MAX, &pem);
    if (r < 0)
        return keys_refuse(f, "cannot read '%.200s': %s", p->certificate_file, strerror(-r));
    BIO *text = BIO_new_mem_buf(ufs_string(&pem), -1);
    X509 *certificate = text ? PEM_read_bio_X509(text, NULL, NULL, NULL) : NULL;
    if (certificate && X509_digest(certificate, EVP_sha1(), digest, &n))
        keys_print_base64url(&thumbprint, digest, n);
    X509_free(certificate);
    BIO_free(text);
    snprintf(id, sizeof(id), "%016" PRIx64, random_u64());
    const json_int_t now = keys_now_s();
    r = keys_sign_jwt(json_pack("{ss ss ss}", "alg", "RS256", "typ", "JWT", "x5t", ufs_string(&thumbprint)),
                      json_pack("{ss ss ss ss sI sI}", "aud", url, "iss", p->client, "sub", p->client, "jti", id, "iat",
                                now, "exp", now + ASSERTION_LIFE_S),
                      ufs_string(&pem), ret);
    return r == 0 && n ? 0
                       : keys_refuse(f, "'%.200s': expected a certificate and its RSA key in PEM, without a password",
                                     p->certificate_file);
}

static int sign_in(struct keys_fetch *f, const struct principal *p, struct ufs_keys *ret)
{
    struct buf url cleanup(buf_fini) = {}, form cleanup(ufs_wipe) = {}, assertion cleanup(ufs_wipe) = {};
    keys_print_base(&url, "https://", *p->authority ? p->authority : AUTHORITY);
    ufs_print(&url, "/");
    ufs_print_encoded(&url, p->tenant, false);
    ufs_print(&url, "/oauth2/v2.0/token");
    int r = *p->secret             ? 0
            : *p->certificate_file ? assert_by_certificate(f, p, ufs_string(&url), &assertion)
                                   : keys_read_token(p->token_file, &assertion, f->why, sizeof(f->why));
    if (r < 0)
        return r;
    ufs_print_field(&form, "grant_type", "client_credentials");
    ufs_print_field(&form, "scope", RESOURCE "/.default");
    ufs_print_field(&form, "client_id", p->client);
    ufs_print_field(&form, "client_secret", p->secret);
    ufs_print_field(&form, "client_assertion_type",
                    assertion.n ? "urn:ietf:params:oauth:client-assertion-type:jwt-bearer" : NULL);
    ufs_print_field(&form, "client_assertion", ufs_string(&assertion));
    return keys_fetch_token(f, (struct keys_request){"POST", ufs_string(&url), .form = ufs_string(&form)}, ret);
}

static int fetch_by_parameters(struct keys_fetch *f, struct ufs_keys *ret)
{
    const struct principal p = {ufs_param(f->u, "authority_host"),
                                ufs_param(f->u, "tenant_id"),
                                ufs_param(f->u, "client_id"),
                                ufs_param(f->u, "client_secret"),
                                "",
                                ""};
    return sign_in(f, &p, ret);
}

static const char *parameter_or(const struct keys_fetch *f, const char *name, const char *variable)
{
    return *ufs_param(f->u, name) ? ufs_param(f->u, name) : keys_environment(variable);
}

/* Fetches a token for the principal in the environment. A host's secret goes only to the authority in that host's
 * environment, never to one from the parameters. */
static int fetch_by_environment(struct keys_fetch *f, struct ufs_keys *ret)
{
    const char *source = ufs_param(f->u, "credentials");
    const bool federated = strcmp(source, "web-identity") == 0;
    const struct principal p = {
        .authority = keys_environment("AZURE_AUTHORITY_HOST"),
        .tenant = parameter_or(f, "tenant_id", "AZURE_TENANT_ID"),
        .client = parameter_or(f, "client_id", "AZURE_CLIENT_ID"),
        .secret = federated ? "" : keys_environment("AZURE_CLIENT_SECRET"),
        .certificate_file = federated ? "" : keys_environment("AZURE_CLIENT_CERTIFICATE_PATH"),
        .token_file = keys_environment("AZURE_FEDERATED_TOKEN_FILE"),
    };
    const char *missing = !*p.tenant                                          ? "AZURE_TENANT_ID"
                          : !*p.client                                        ? "AZURE_CLIENT_ID"
                          : *p.secret || *p.certificate_file || *p.token_file ? NULL
                          : federated                                         ? "AZURE_FEDERATED_TOKEN_FILE"
                                                                              : "AZURE_CLIENT_SECRET";
    return missing ? keys_refuse(f, "credentials=%s: %s is not set where this program runs", source, missing)
                   : sign_in(f, &p, ret);
}

/* Fetches a token for the host's managed identity. App Service and Container Apps name their own address. */
static int fetch_managed_identity(struct keys_fetch *f, struct ufs_keys *ret)
{
    const char *service = keys_environment("IDENTITY_ENDPOINT"), *secret = keys_environment("IDENTITY_HEADER");
    struct buf url cleanup(buf_fini) = {}, header cleanup(ufs_wipe) = {};
    if (*service && *secret && !*ufs_param(f->u, "metadata_endpoint")) {
        ufs_print(&url, "%s?api-version=2019-08-01", service);
        ufs_print(&header, "x-identity-header: %s", secret);
    } else if (keys_metadata_address(f, "AZURE_POD_IDENTITY_AUTHORITY_HOST", &url) == 0) {
        ufs_print(&url, "/metadata/identity/oauth2/token?api-version=2018-02-01");
    } else {
        return -EINVAL;
    }
    ufs_print_field(&url, "resource", RESOURCE);
    ufs_print_field(&url, "client_id", parameter_or(f, "client_id", "AZURE_CLIENT_ID"));
    struct keys_request q = {"GET", ufs_string(&url), {"Metadata: true", (char *)header.p}, .direct = true};
    q.busy_status = header.n ? 0 : 404; /* the metadata service returns 404 while it is being updated */
    return keys_fetch_token(f, q, ret);
}

/* ---- parameters ---- */

enum { ACCOUNT, KEY, SAS, ENDPOINT, PROTOCOL, SUFFIX, SETTINGS };

static char *trim(char *s)
{
    static const char blanks[] = " \t\r\n";
    for (size_t n = strlen(s); n && strchr(blanks, s[n - 1]); n--)
        s[n - 1] = '\0';
    return s + strspn(s, blanks);
}

static bool split_settings(char *text, const char *values[SETTINGS])
{
    static const char *const names[SETTINGS] = {
        "AccountName",   "AccountKey", "SharedAccessSignature", "BlobEndpoint", "DefaultEndpointsProtocol",
        "EndpointSuffix"};
    for (char *value; (value = strsep(&text, ";"));) {
        const char *name = trim(strsep(&value, "="));
        if (*name && !value)
            return false;
        for (int i = 0; value && i < SETTINGS; i++)
            if (strcasecmp(name, names[i]) == 0)
                values[i] = trim(value);
    }
    return (*values[ACCOUNT] || *values[ENDPOINT]) && (*values[KEY] || *values[SAS]);
}

int azure_take_connection_string(struct ufs *u, char *message, size_t size)
{
    const char *values[SETTINGS] = {"", "", "", "", "https", "core.windows.net"}, *account = ufs_param(u, "account");
    struct buf text cleanup(ufs_wipe) = {}, endpoint cleanup(buf_fini) = {};
    ufs_print(&text, "%s", ufs_param(u, "connection_string"));
    if (!text.n)
        return 0;
    if (!split_settings((char *)text.p, values))
        return ufs_refuse(message, size,
                          "connection_string: expected AccountName=...;AccountKey=... or "
                          "BlobEndpoint=...;SharedAccessSignature=..., in quotes for the shell");
    if (*ufs_param(u, "account_key") || *ufs_param(u, "sas_token"))
        return ufs_refuse(message, size, "connection_string excludes account_key and sas_token: give one of them");
    if (*account && *values[ACCOUNT] && strcasecmp(account, values[ACCOUNT]) != 0)
        return ufs_refuse(message, size, "connection_string is not for the account '%s'", account);
    ufs_print(&endpoint, "%s://%s.blob.%s", values[PROTOCOL], values[ACCOUNT], values[SUFFIX]);
    int r = ufs_param_preset(u, "account", values[ACCOUNT]);
    r = r < 0          ? r
        : *values[KEY] ? ufs_param_preset(u, "account_key", values[KEY])
                       : ufs_param_preset(u, "sas_token", values[SAS]);
    return r < 0 ? r : ufs_param_preset(u, "endpoint", *values[ENDPOINT] ? values[ENDPOINT] : ufs_string(&endpoint));
}

static int take_key(struct ufs *u, struct azure *a, const char *key, char *message, size_t size)
{
    if (!*ufs_param(u, "account"))
        return ufs_refuse(message, size, "account_key needs the account's name: --param account=NAME");
    const int length = (int)strlen(key), padding = length - (int)strcspn(key, "=");
    const int n = keyring_give(&a->bucket.keys, ufs_param(u, "account"), key, "")
                      ? EVP_DecodeBlock(a->key, (const unsigned char *)key, length) - padding
                      : 0;
    if (n <= 0 || padding > 2)
        return ufs_refuse(message, size, "account_key is no key: expected 88 characters that end with ==");
    a->key_n = (size_t)n;
    return 0;
}

/* Parses a shared access signature. Users paste the token, the token after a '?', or the whole URL. */
static int take_sas(struct azure *a, const char *sas, char *message, size_t size)
{
    sas = strchr(sas, '?') ? strchr(sas, '?') + 1 : sas;
    if (!strstr(sas, "sig=") || strstr(sas, "&amp;") || !ufs_is_word(sas) ||
        !keyring_give(&a->bucket.keys, "", "", sas))
        return ufs_refuse(message, size, "sas_token: expected sv=...&sig=..., in quotes for the shell");
    return 0;
}

int azure_open_keys(struct ufs *u, struct azure *a, char *message, size_t size)
{
    const char *key = ufs_param(u, "account_key"), *sas = ufs_param(u, "sas_token");
    const char *secret = ufs_param(u, "client_secret"), *source = ufs_param(u, "credentials");
    const bool managed = strcmp(source, "instance") == 0;
    if (!!*key + !!*sas + !!*secret + !!*source > 1)
        return ufs_refuse(message, size,
                          "give only one of account_key, sas_token, connection_string, client_secret and credentials");
    if (*ufs_param(u, "metadata_endpoint") && !managed)
        return ufs_refuse(message, size, "metadata_endpoint goes with credentials=instance");
    if (*ufs_param(u, "authority_host") && !*secret)
        return ufs_refuse(
            message, size,
            "authority_host goes with client_secret: hosts with their own identity read AZURE_AUTHORITY_HOST");
    if (*key || *sas)
        return *key ? take_key(u, a, key, message, size) : take_sas(a, sas, message, size);
    if (*secret && (!*ufs_param(u, "tenant_id") || !*ufs_param(u, "client_id")))
        return ufs_refuse(message, size, "client_secret needs tenant_id and client_id");
    if (!*secret && (!*source || strcmp(source, "none") == 0))
        return 0;
    if (!*secret && !managed && strcmp(source, "environment") != 0 && strcmp(source, "web-identity") != 0)
        return ufs_refuse(message, size, "credentials '%s': expected environment, web-identity, instance or none",
                          source);
    if (!keys_is_private(a->bucket.place.base))
        return ufs_refuse(message, size, "tokens travel only with TLS: give an endpoint with https://");
    return keyring_fetch_by(&a->bucket.keys, *secret   ? fetch_by_parameters
                                             : managed ? fetch_managed_identity
                                                       : fetch_by_environment);
}
