/* SPDX-License-Identifier: Apache-2.0 */
/* Detects and parses the formats of a --param-file: NAME=VALUE lines, shell variables, AWS profiles, and the CSV and
 * JSON files that cloud consoles offer for download. */
#include <errno.h>
#include <stdio.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/utf8.h"
#include "cli/mount/attachment_params.h"
#include "cli/mount/param_file.h"
#include "ufs/google/google_keys.h"
#include "ufs/s3/aws_profile.h"

#define BLANKS " \t\r\n"

/* Maps the names of vendors' variables and CSV columns to our parameters, ignoring case. A name whose row has no
 * parameter is skipped. */
static const struct synonym {
    const char *theirs, *parameter;
    bool is_weak; /* another line for the same parameter takes precedence */
} synonyms[] = {
    {"AWS_ACCESS_KEY_ID", "access_key"},
    {"AWS_SECRET_ACCESS_KEY", "secret_key"},
    {"AWS_SESSION_TOKEN", "session_token"},
    {"AWS_SECURITY_TOKEN", "session_token", true},
    {"AWS_REGION", "region"},
    {"AWS_DEFAULT_REGION", "region", true},
    {"AWS_ENDPOINT_URL_S3", "endpoint"},
    {"AWS_ENDPOINT_URL", "endpoint", true},
    {"AWS_CA_BUNDLE", "ca_file"},
    {"AWS_PROFILE", "profile"},
    {"AWS_ACCOUNT_ID"},
    {"AWS_CREDENTIAL_EXPIRATION"},
    {"AWS_DEFAULT_OUTPUT"},
    {"AWS_EC2_METADATA_DISABLED"},
    {"AWS_PAGER"},
    {"AZURE_STORAGE_ACCOUNT", "account"},
    {"AZURE_STORAGE_ACCOUNT_NAME", "account"},
    {"AZURE_STORAGE_KEY", "account_key"},
    {"AZURE_STORAGE_ACCOUNT_KEY", "account_key"},
    {"AZURE_STORAGE_SAS_TOKEN", "sas_token"},
    {"AZURE_STORAGE_CONNECTION_STRING", "connection_string"},
    {"AZURE_TENANT_ID", "tenant_id"},
    {"AZURE_CLIENT_ID", "client_id"},
    {"AZURE_CLIENT_SECRET", "client_secret"},
    {"AZURE_AUTHORITY_HOST", "authority_host"},
    {"AZURE_SUBSCRIPTION_ID"},
    {"OSS_ACCESS_KEY_ID", "access_key"},
    {"OSS_ACCESS_KEY_SECRET", "secret_key"},
    {"OSS_SESSION_TOKEN", "session_token"},
    {"OSS_REGION", "region"},
    {"ALIBABA_CLOUD_ACCESS_KEY_ID", "access_key"},
    {"ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret_key"},
    {"ALIBABA_CLOUD_SECURITY_TOKEN", "session_token"},
    {"Access key ID", "access_key"},
    {"Secret access key", "secret_key"},
    {"AWSAccessKeyId", "access_key"},
    {"AWSSecretKey", "secret_key"},
    {"AccessKey ID", "access_key"},
    {"AccessKey Secret", "secret_key"},
};

struct reader {
    struct attachment_params *params, weak;
    const char *scheme, *file;
    char why[512];
};

static void reader_fini(struct reader *x)
{
    attachment_params_fini(&x->weak);
}

static int refuse(struct reader *x, const char *why)
{
    snprintf(x->why, sizeof(x->why), "%s", why);
    return -EINVAL;
}

static const struct synonym *synonym_of(const char *name, size_t n)
{
    for (const struct synonym *s = synonyms; s < synonyms + array_size(synonyms); s++)
        if (strlen(s->theirs) == n && strncasecmp(s->theirs, name, n) == 0)
            return s;
    return NULL;
}

static int add_value(struct reader *x, struct attachment_params *to, const char *name, const char *value)
{
    struct buf setting cleanup(ufs_wipe) = {};
    if (!name || !value || !*value)
        return 0;
    ufs_print(&setting, "%s=%s", name, value);
    return attachment_params_add(to, x->scheme, ufs_string(&setting), x->file, x->why, sizeof(x->why));
}

/* ---- JSON ---- */

/* Reads the output of "az ad sp create-for-rbac", with or without --json-auth. */
static int add_principal(struct attachment_params *p, const json_t *json, const char *file, char *why, size_t size)
{
    static const char *const names[][3] = {{"tenant_id", "tenant", "tenantId"},
                                           {"client_id", "appId", "clientId"},
                                           {"client_secret", "password", "clientSecret"}};
    int r = 0;
    for (size_t i = 0; r == 0 && i < array_size(names); i++) {
        const char *value = keys_member(json, names[i][json_object_get(json, names[i][1]) ? 1 : 2]);
        snprintf(why, size, "expected a service principal with tenant, appId and password");
        r = *value ? attachment_params_offer(p, names[i][0], value, file) : -EINVAL;
    }
    return r;
}

static int add_json(struct attachment_params *p, const char *scheme, const char *text, const char *file, char *why,
                    size_t size)
{
    json_t *json cleanup(json_decrefp) = NULL;
    int r = keys_parse_json(text_of(text), &json, why, size);
    if (r < 0)
        return r;
    if (strcmp(attachment_store_of(scheme), "azure") == 0)
        return add_principal(p, json, file, why, size);
    snprintf(why, size, "%s:// takes no JSON: expected lines of NAME=VALUE", scheme);
    if (strcmp(scheme, "gs") != 0 || google_check_credentials(json, why, size) < 0)
        return -EINVAL;
    char *compact cleanup(freep) = json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS);
    snprintf(why, size, "too many parameters");
    return compact ? attachment_params_offer(p, "credentials_json", compact, file) : -ENOMEM;
}

/* ---- profiles ---- */

/* Chooses the profile that the parameter names, else the file's only profile, else the default one. */
static void choose_profile(const struct reader *x, const char *text, struct aws_profile *a)
{
    const char *named = attachment_params_value(x->params, "profile");
    unsigned count = 0;
    for (const char *line = text; *(line += strspn(line, BLANKS)); line += strcspn(line, "\r\n"))
        count += sscanf(line, "[profile %127[^]]", a->name) == 1 || sscanf(line, "[%127[^]]", a->name) == 1;
    if (named || count != 1)
        snprintf(a->name, sizeof(a->name), "%s", named ?: aws_profile_usual());
}

static int add_profile(struct reader *x, const char *text)
{
    static const char *const names[AWS_SETTINGS] = {
        [AWS_SETTING_ACCESS_KEY] = "access_key",
        [AWS_SETTING_SECRET_KEY] = "secret_key",
        [AWS_SETTING_SESSION_TOKEN] = "session_token",
        [AWS_SETTING_REGION] = "region",
        [AWS_SETTING_CA_FILE] = "ca_file",
    };
    struct aws_profile a cleanup(aws_profile_fini) = {};
    struct buf plain cleanup(ufs_wipe) = {};
    int r = utf8_read((const uint8_t *)text, strlen(text), &plain, &(uint32_t){0}, x->why, sizeof(x->why));
    if (r < 0)
        return r;
    text = ufs_string(&plain);
    choose_profile(x, text, &a);
    r = aws_profile_parse(text, strstr(text, "[profile ") || strstr(text, "[services "), &a);
    if (r < 0)
        return refuse(x, a.mistake);
    if (!a.value[AWS_SETTING_ACCESS_KEY] || !a.value[AWS_SETTING_SECRET_KEY] || a.value[AWS_SETTING_ROLE]) {
        snprintf(x->why, sizeof(x->why),
                 "expected a profile '%s' with aws_access_key_id, aws_secret_access_key and no role_arn; "
                 "--param profile=NAME picks another",
                 a.name);
        return -EINVAL;
    }
    attachment_params_drop(x->params, "profile");
    for (int i = 0; r == 0 && i < AWS_SETTINGS; i++)
        r = add_value(x, x->params, names[i], a.value[i]);
    if (r == 0 && strcmp(a.value[AWS_SETTING_ADDRESSING] ?: "", "virtual") == 0)
        r = add_value(x, x->params, "addressing", "virtual");
    return r ?: add_value(x, x->params, "endpoint", a.value[AWS_SETTING_S3_ENDPOINT] ?: a.value[AWS_SETTING_ENDPOINT]);
}

/* ---- CSV ---- */

/* Takes the next cell off the line, without quotes and blanks. */
static const char *next_cell(char **line, char separator)
{
    char *cell = *line + strspn(*line, " "), *to = cell, *from = cell;
    for (bool quoted = false; *from && (quoted || *from != separator); from++)
        if (*from == '"')
            quoted = !quoted;
        else
            *to++ = *from;
    *line = from + (*from != '\0');
    while (to > cell && strchr(BLANKS, to[-1]))
        to--;
    *to = '\0';
    return cell;
}

static char *next_row(char **text)
{
    *text += strspn(*text, "\r\n ");
    char *row = *text, *end = row + strcspn(row, "\r\n");
    *text = end + (*end != '\0');
    *end = '\0';
    return row;
}

static int add_table(struct reader *x, char *text, char separator)
{
    char *head = next_row(&text), *row = next_row(&text);
    int r = 0, found = 0;
    if (text[strspn(text, BLANKS ",;")])
        return refuse(x, "it has several rows: keep the header and one pair of keys");
    while (r == 0 && *head) {
        const char *name = next_cell(&head, separator), *value = next_cell(&row, separator);
        const struct synonym *s = synonym_of(name, strlen(name));
        found += s && *value;
        r = s ? add_value(x, x->params, s->parameter, value) : 0;
    }
    if (r == 0 && (found < 2 || row[strspn(row, BLANKS ",;")]))
        return refuse(x, "expected NAME=VALUE, or the columns 'Access key ID' and 'Secret access key' with one row");
    return r;
}

/* ---- lines ---- */

static bool is_connection_string(const char *scheme, const char *line)
{
    return strcmp(attachment_store_of(scheme), "azure") == 0 &&
           (ufs_begins(line, "DefaultEndpointsProtocol=") || ufs_begins(line, "BlobEndpoint=") ||
            ufs_begins(line, "AccountName="));
}

static int add_line(struct reader *x, const char *line)
{
    const size_t n = strcspn(line, "=");
    const struct synonym *s = line[n] ? synonym_of(line, n) : NULL;
    if (is_connection_string(x->scheme, line))
        return add_value(x, x->params, "connection_string", line);
    if (!s)
        return attachment_params_add(x->params, x->scheme, line, x->file, x->why, sizeof(x->why));
    if (line[n + 1] == '$' || strstr(line, " AWS_"))
        return refuse(x, "no shell reads this file: write one variable a line, with its value");
    return add_value(x, s->is_weak ? &x->weak : x->params, s->parameter, line + n + 1);
}

static int add_lines(struct reader *x, char *text, unsigned *number)
{
    const char *line, *mistake = "";
    int r = 0;
    for (; r == 0 && param_file_line(&text, &line, &mistake); ++*number)
        r = !line ? refuse(x, mistake) : *line ? add_line(x, line) : 0;
    for (uint32_t i = 0; r == 0 && i < x->weak.n; i++)
        if (!attachment_params_value(x->params, x->weak.name[i]))
            r = add_value(x, x->params, x->weak.name[i], x->weak.value[i]);
    return r;
}

static char *after_comments(char *text)
{
    for (text += strspn(text, BLANKS); *text == '#' || *text == ';'; text += strspn(text, BLANKS))
        text += strcspn(text, "\r\n");
    return text;
}

int attachment_params_read(struct attachment_params *p, const char *scheme, const char *file, char *why, size_t size)
{
    struct buf text cleanup(ufs_wipe) = {};
    struct reader x cleanup(reader_fini) = {p, .scheme = scheme, .file = file};
    unsigned line = 0;
    int r = param_file_read(file, &text, why, size);
    if (r < 0)
        return r;
    char *first = after_comments((char *)text.p);
    if (ufs_begins(first, "sep=")) /* spreadsheets write this line */
        first = after_comments(first + strcspn(first, "\r\n"));
    const char separator = first[strcspn(first, ",;\t\r\n")];
    if (*first == '{')
        r = add_json(p, scheme, first, file, x.why, sizeof(x.why));
    else if (*first == '[')
        r = add_profile(&x, (char *)text.p);
    else if (first[strcspn(first, "=\r\n")] != '=' && !strchr("\r\n", separator))
        r = add_table(&x, first, separator);
    else
        r = add_lines(&x, (char *)text.p, &line);
    if (r < 0)
        snprintf(why, size, "%s%s%.0u: %s", file, line ? ":" : "", line, x.why);
    return r;
}
