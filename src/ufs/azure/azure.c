/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an Azure container, and translates the service's headers and errors (azure.h). */
#include "ufs/azure/azure.h"

#include <stdio.h>

#include "base/error.h"

#define BLOCK_BYTES_MAX (4000ull << 20)
#define DELETE_FIRST    "delete it, or use another name"
#define SOURCE_ERROR    "x-ms-copy-source-error-code"
#define INFERRED        "x-ms-access-tier-inferred"

/* ---- responses ---- */

static const struct bucket_code codes[] = {
    {"ServerBusy", 0, BUCKET_PASSES,
     "the account is at its limit of requests or bytes: it was tried again until the deadline"},
    {"AuthenticationFailed", 0, BUCKET_BAD_KEYS,
     "check account and key; a sas_token may have expired: cv mount update"},
    {"InvalidAuthenticationInfo", -EACCES, BUCKET_BAD_KEYS, "check that the identity is of the account's tenant"},
    {"AuthorizationFailure", 0, BUCKET_BAD_KEYS,
     "check the credentials, and that the account's firewall admits this host"},
    {"KeyBasedAuthenticationNotPermitted", 0, BUCKET_BAD_KEYS,
     "the account forbids keys: use a service principal or a managed identity"},
    {"PublicAccessNotPermitted", -EACCES, 0,
     "no credentials were found: give account_key, sas_token, client_secret or credentials"},
    {"AccountRequiresHttps", -CV_UFS_FAILED, 0, "give an endpoint with https://"},
    {"ContainerNotFound", -CV_UFS_FAILED, 0, "check the container's name, or create it"},
    {"AccountIsDisabled", -EACCES, 0, "the storage account is disabled: check its subscription"},
    {"ContainerDisabled", -EACCES, 0, "an administrator has disabled the container"},
    {"UnauthorizedBlobOverwrite", -EACCES, 0, "the sas_token may only create blobs: it needs the permission w"},
    {"BlobAccessTierNotSupportedForAccountType", 0, 0, "this account has no tiers: leave out storage_class"},
    {"BlockCountExceedsLimit", -CV_NO_PARTS, 0, "the blob has too many uncommitted blocks: they go after a week"},
    {"PendingCopyOperation", 0, BUCKET_PASSES, "another program is copying to the blob"},
    {"OutOfRangeInput", 0, 0, "a name has 1,024 characters at most"},
    {"ContainerBeingDeleted", -CV_UFS_FAILED},
    {"BlobAlreadyExists", -CV_STALE_IDENTITY},
    {"BlobArchived", -CV_ARCHIVED, 0, "the blob is archived: rehydrate it first"},
    {"BlobBeingRehydrated", -CV_ARCHIVED, 0, "the blob is archived: wait until it is rehydrated"},
    {"BlobImmutableDueToPolicy", -EPERM, 0, "an immutability policy protects the blob"},
    {"BlobImmutableDueToLegalHold", -EPERM, 0, "a legal hold protects the blob"},
    {"BlobUsesCustomerSpecifiedEncryption", -EACCES, 0, "the blob has a key of its owner, or another encryption scope"},
    {"LeaseIdMissing", -EPERM, 0, "another program holds a lease on the blob"},
    {"SnapshotsPresent", -EPERM, 0, "delete the blob's snapshots first"},
    {"InvalidBlobType", -EPERM, 0, "append blobs and page blobs can be read and deleted, but not changed"},
    {"InvalidBlobOrBlock", -CV_NO_PARTS, 0, "the old blob has another program's uncommitted blocks: " DELETE_FIRST},
    {"BlobOperationNotSupported", -CV_NO_PARTS, 0, "Data Lake's API has made the old blob: " DELETE_FIRST},
    {"InvalidBlockList", -CV_UPLOAD_GONE},
    {"Md5Mismatch", -CV_BAD_CHECKSUM},
    {"MetadataTooLarge", -EFBIG, 0, "the blob has no room for more metadata"},
    {"RequestBodyTooLarge", -EFBIG},
    {"DirectoryIsNotEmpty", -ENOTEMPTY},
    {"DirectoryNotEmpty", -ENOTEMPTY},
    {"PathConflict", -ENOTDIR},
    /* Azure cannot read the source of a copy, for example behind a firewall. We then upload the bytes instead. */
    {"CannotVerifyCopySource", -EOPNOTSUPP},
    {"APINotImplemented", -EOPNOTSUPP}, /* from the emulator Azurite */
    {},
};

static const struct bucket_name tiers[] = {{"STANDARD", "Hot"}, {"STANDARD_IA", "Cool"}, {"GLACIER_IR", "Cold"}, {}};

static const char *permission(const struct bucket_job *j)
{
    const struct keyring *keys = &bucket_of(j)->keys;
    const bool tags =
        j->call && (strstr(bucket_url(j), "comp=tags") || *bucket_headers_value(&j->headers, "x-ms-tags"));
    if (!ufs_keys_exist(&keys->now))
        return "no credentials were found: give account_key, sas_token, client_secret or credentials";
    if (*keys->now.access_key)
        return "check account and account_key";
    if (strcmp(j->http.method, "PATCH") == 0)
        return keys->source ? "to keep the ACL, the identity needs the role Storage Blob Data Owner"
                            : "to keep the ACL, the sas_token needs the permission p";
    if (!keys->source && j->call && azure_is_action(ufs_string(&j->call->query)))
        return "to read a folder's ACL, the sas_token needs the permission e";
    if (!keys->source)
        return j->call ? "the sas_token needs the permissions rlcwd, and t for tags"
                       : "the sas_token needs the permissions r and l";
    return tags      ? "for tags, the identity needs the role Storage Blob Data Owner"
           : j->call ? "the identity needs the role Storage Blob Data Contributor"
                     : "the identity needs the role Storage Blob Data Reader";
}

static void header(struct bucket_job *j, struct text name, struct text value)
{
    const uint32_t meta_n = strlen(AZURE_META);
    char lower[48];
    bucket_lower(name, lower, sizeof(lower));
    if (strcmp(lower, "x-ms-error-code") == 0) {
        snprintf(j->code, sizeof(j->code), TEXT_FMT, TEXT_ARG(value));
    } else if (strcmp(lower, AZURE_META AZURE_FOLDER) == 0 || strcmp(lower, "x-ms-resource-type") == 0) {
        bucket_lower(value, lower, sizeof(lower));
        j->is_folder |= strcmp(lower, "true") == 0 || strcmp(lower, "directory") == 0;
    } else if (strcmp(lower, AZURE_META "cv_write") == 0) {
        bucket_meta_note_entry(&j->seen, TEXT("cv-write"), value);
    } else if (strcmp(lower, AZURE_META AZURE_RIGHTS) == 0) {
        bucket_headers_add(&j->seen, BUCKET_UNFINISHED ": " TEXT_FMT, TEXT_ARG(value));
    } else if (ufs_begins(lower, AZURE_META)) {
        bucket_meta_note_entry(&j->seen, (struct text){name.p + meta_n, name.n - meta_n}, value);
    } else if (strcmp(lower, "x-ms-blob-type") == 0) {
        j->growth.appendable = text_equal(value, TEXT("AppendBlob"));
    } else if (strcmp(lower, "x-ms-creation-time") == 0) {
        snprintf(lower, sizeof(lower), TEXT_FMT, TEXT_ARG(value));
        j->growth.created_ns = azure_time_ns(lower);
    } else if (strcmp(lower, "x-ms-version-id") == 0 && value.n < sizeof(j->growth.version)) {
        snprintf(j->growth.version, sizeof(j->growth.version), TEXT_FMT, TEXT_ARG(value));
    } else if (strcmp(lower, "x-ms-access-tier") == 0) {
        bucket_meta_note(&j->seen, TEXT(BUCKET_CLASS), value);
    } else if (strcmp(lower, "content-md5") == 0 && j->call && bucket_kind_of(j)->verb == UFS_HEAD) {
        bucket_headers_add(&j->seen, BUCKET_MD5 ": " TEXT_FMT, TEXT_ARG(value));
    } else if (strcmp(lower, "x-ms-tag-count") == 0) {
        bucket_meta_note(&j->seen, TEXT(BUCKET_TAGS "-count"), value);
    } else if (strcmp(lower, "x-ms-encryption-scope") == 0 && value.n && *value.p != '$') {
        bucket_meta_note(&j->seen, TEXT(BUCKET_ENCRYPTION), TEXT("aws:kms"));
        bucket_meta_note(&j->seen, TEXT(BUCKET_KMS_KEY), value);
    } else if (strcmp(lower, INFERRED) == 0 || strcmp(lower, SOURCE_ERROR) == 0 ||
               strcmp(lower, "x-ms-is-hns-enabled") == 0 || (azure_is_of_access(lower) && j->call)) {
        if (value.n && !*bucket_headers_value(&j->seen, lower))
            bucket_headers_add(&j->seen, "%s: " TEXT_FMT, lower, TEXT_ARG(value));
    } else {
        bucket_meta_note(&j->seen, name, value);
    }
}

/* Makes the response for an Azure folder "a" look like that for the directory marker "a/" of S3, and not for an object
 * "a". */
static void translate_folder(struct bucket_job *j)
{
    const char *key = bucket_request_key(j);
    const bool marker = *key && key[strlen(key) - 1] == '/';
    const bool wants_object =
        j->kind == BUCKET_STAT && !marker && (j->op->seek == UFS_SEEK_OBJECT || j->op->attributes);
    j->is_folder &= j->http.length <= 0;
    bucket_of(j)->found_folders |= j->is_folder;
    if (j->is_folder ? wants_object : azure_is_folder_key(j, key))
        j->http.status = 404;
    j->is_folder &= !marker || j->op->seek == UFS_SEEK_DIRECTORY;
}

static bool on_response(struct bucket_job *j)
{
    struct ufs_http_request *q = &j->http;
    if (q->text.n)
        xml_error(ufs_text(&q->text), j->code, sizeof(j->code), j->said, sizeof(j->said));
    j->said[strcspn(j->said, "\r\n")] = '\0';
    if (strcmp(j->code, "CannotVerifyCopySource") == 0 &&
        (q->status == 404 || q->status == 412 || q->status == 304 || q->status == 416)) {
        snprintf(j->code, sizeof(j->code), "SourceConditionNotMet");
        q->status = 412;
    }
    const char *of_source = bucket_headers_value(&j->seen, SOURCE_ERROR);
    if (strcmp(j->code, "CannotVerifyCopySource") == 0 &&
        (web_is_passing(q) || (*of_source && strstr("ServerBusy OperationTimedOut InternalError", of_source))))
        snprintf(j->code, sizeof(j->code), "ServerBusy");
    /* Remove the access tier that a new blob must not inherit: one that is only the account's default (inferred), or
     * the archive tier. */
    if (strcmp(bucket_headers_value(&j->seen, INFERRED), "true") == 0 ||
        (j->call && !bucket_translate(tiers, bucket_headers_value(&j->seen, BUCKET_CLASS))))
        bucket_headers_remove(&j->seen, BUCKET_CLASS);
    bucket_headers_remove(&j->seen, INFERRED);
    if (q->status == 200 && bucket_kind_of(j)->verb == UFS_HEAD &&
        !(j->call && azure_is_action(ufs_string(&j->call->query))))
        translate_folder(j);
    return false;
}

/* ---- opening ---- */

/* Derives the account and the endpoint. `host` is the host of CONTAINER@ACCOUNT.dfs.core.windows.net, or only the
 * account. */
static int take_host(struct ufs *u, const char *host, struct buf *endpoint, char *message, size_t size)
{
    const char *rest = strchrnul(host, '.'), *given = ufs_param(u, "account");
    char account[64];
    snprintf(account, sizeof(account), "%.*s", (int)(rest - host), host);
    if (*given && strcmp(given, account) != 0)
        return ufs_refuse(message, size, "the URI names the account '%s', and the parameter '%s'", account, given);
    if (ufs_begins(rest, ".dfs."))
        ufs_print(endpoint, "https://%s.blob%s", account, rest + strlen(".dfs"));
    else if (*rest)
        ufs_print(endpoint, "https://%s", host);
    return ufs_param_preset(u, "account", account);
}

static int take_place(struct ufs *u, struct bucket *b, char *message, size_t size)
{
    struct buf endpoint cleanup(buf_fini) = {};
    char *host = b->name;
    strsep(&host, "@");
    const size_t n = strspn(b->name, "abcdefghijklmnopqrstuvwxyz0123456789-$");
    if (strchr(u->uri, '?'))
        return ufs_refuse(message, size, "a URI has no query: give a shared access signature as sas_token");
    if (n < 3 || n > 63 || b->name[n])
        return ufs_refuse(message, size,
                          "'%s' is no container: expected az://CONTAINER/PREFIX or "
                          "abfss://CONTAINER@ACCOUNT.dfs.core.windows.net/PREFIX",
                          b->name);
    sprintf(u->root + n, "/%s", u->prefix); /* the root is CONTAINER/PREFIX, without the host */
    int r = host ? take_host(u, host, &endpoint, message, size) : 0;
    if (r < 0 || (r = azure_take_connection_string(u, message, size)) < 0)
        return r;
    const char *account = ufs_param(u, "account");
    if (*account ? account[strspn(account, UFS_ALPHANUMERIC)] : !*ufs_param(u, "endpoint"))
        return ufs_refuse(message, size, "%s:// needs the name of the storage account: --param account=NAME",
                          u->scheme);
    if (!endpoint.n)
        ufs_print(&endpoint, "https://%s.blob.core.windows.net", account);
    r = ufs_param_preset(u, "endpoint", ufs_string(&endpoint));
    return r < 0 ? r : bucket_place_set(&b->place, ufs_param(u, "endpoint"), "", "", false, message, size);
}

static int azure_open(struct ufs *u, struct bucket *b, char *message, size_t size)
{
    struct azure *a = container_of(b, struct azure, bucket);
    const char *directories = ufs_param(u, "directories");
    u->abilities |= UFS_SETS_METADATA;
    b->opaque_etags = b->no_tags = b->no_acls = true;
    b->has_folders = *directories ? strcmp(directories, "folders") == 0 : strcmp(u->scheme, "az") != 0;
    a->knows_folders = b->has_folders || *directories;
    if (*directories && !b->has_folders && strcmp(directories, "markers") != 0)
        return ufs_refuse(message, size, "directories '%s': expected markers or folders", directories);
    if (u->part_bytes > BLOCK_BYTES_MAX)
        return ufs_refuse(message, size, "part_size '%s': expected 5MiB to 4000MiB", ufs_param(u, "part_size"));
    int r = web_parse_flag(u, "append_only", &b->append_only, message, size) ?: take_place(u, b, message, size);
    return r < 0 ? r : azure_open_keys(u, a, message, size);
}

const struct bucket_dialect azure_dialect = {
    .bytes = sizeof(struct azure),
    .open = azure_open,
    .build = azure_build,
    .header = header,
    .on_response = on_response,
    .read_page = azure_read_page,
    .codes = codes,
    .permission = permission,
    .has_appends = true,
    .request = azure_request,
    .written = azure_written,
    .follows_up = azure_follows_up,
    .is_of_access = azure_is_of_access,
    .names = {tiers},
    .metadata = {.bytes = 8192, .rfc3339 = true},
    .tags_query = "comp=tags",
    .tags_element = "Tags",
    .has_conditions = true,
    .describes_at_end = true,
    .lists_start_key = true,
    .lists_metadata = true,
    .lists_no_history = true, /* Azure does not report when a blob was deleted, so past states cannot be listed */
};
