/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an S3 bucket, chooses its credentials, and interprets the errors and redirects of the service (s3.h). */
#include "ufs/s3/s3.h"

#include <stdio.h>

#include "base/error.h"
#include "base/log.h"
#include "ufs/s3/aws_source.h"

#define TOKEN_EXPIRED "the session_token has expired: cv mount update, or give credentials=profile"

/* ---- responses ---- */

const struct bucket_code s3_codes[] = {
    {"RequestTimeout", 0, BUCKET_PASSES},
    {"InternalError", 0, BUCKET_PASSES},
    {"ServiceUnavailable", 0, BUCKET_PASSES},
    {"IncompleteBody", 0, BUCKET_PASSES},
    {"OperationAborted", 0, BUCKET_PASSES},
    {"ConditionalRequestConflict", 0, BUCKET_PASSES},
    {"SlowDown", 0, BUCKET_PASSES, "the service limits the rate of requests: it was tried again until the deadline"},
    {"SignatureDoesNotMatch", 0, BUCKET_BAD_KEYS, "check secret_key"},
    {"InvalidAccessKeyId", 0, BUCKET_BAD_KEYS, "check access_key"},
    {"InvalidToken", 0, BUCKET_BAD_KEYS, "check session_token"},
    {"ExpiredToken", -EACCES, BUCKET_BAD_KEYS, TOKEN_EXPIRED},
    {"TokenRefreshRequired", 0, BUCKET_BAD_KEYS},
    {"RequestExpired", 0, BUCKET_BAD_KEYS},
    {"AuthorizationHeaderMalformed", 0, 0, "check region"},
    {"PermanentRedirect", 0, 0, "check region and endpoint: the bucket lives elsewhere"},
    {"IllegalLocationConstraintException", 0, 0, "check region"},
    {"NoSuchBucket", -CV_UFS_FAILED, 0, "check the bucket's name, or create it"},
    {"InvalidBucketName", 0, 0, "check the bucket's name"},
    {"InvalidObjectState", -CV_ARCHIVED, 0, "the object is archived: restore it first"},
    {"MetadataTooLarge", -EFBIG, 0, "the object has no room for more metadata"},
    {"AccessControlListNotSupported", 0, 0, "the bucket has no ACLs: give acl=bucket-owner-full-control"},
    {"InvalidStorageClass", 0, 0, "check storage_class"},
    {"RequestTimeTooSkewed", 0, 0, "set this host's clock"},
    {"NoSuchUpload", -CV_UPLOAD_GONE},
    {"PreconditionFailed", -CV_STALE_IDENTITY},
    {"BadDigest", -CV_BAD_CHECKSUM},
    {"InvalidDigest", -CV_BAD_CHECKSUM},
    {"XAmzContentChecksumMismatch", -CV_BAD_CHECKSUM}, /* MinIO's code */
    {"KeyTooLongError", -ENAMETOOLONG},
    {"EntityTooLarge", -EFBIG},
    {"QuotaExceeded", -ENOSPC},
    {"NotImplemented", -EOPNOTSUPP},
    {"DirectoryNotEmpty", -ENOTEMPTY},
    {"ErrDirectoryNotEmpty", -ENOTEMPTY}, /* versitygw's code */
    /* The codes of Alibaba OSS. */
    {"FileAlreadyExists", -CV_STALE_IDENTITY},
    {"DownloadTrafficRateLimitExceeded", 0, BUCKET_PASSES, "the account is at its limit of bandwidth"},
    {"UploadTrafficRateLimitExceeded", 0, BUCKET_PASSES, "the account is at its limit of bandwidth"},
    {"FileImmutable", -EPERM, 0, "the bucket's retention policy protects the object"},
    {"InvalidObjectName", -EINVAL, 0, "a key has 1023 bytes at most, and does not begin with a slash or backslash"},
    {"InvalidSecurityToken", 0, BUCKET_BAD_KEYS, "check session_token"},
    {"SecurityTokenExpired", -EACCES, BUCKET_BAD_KEYS, TOKEN_EXPIRED},
    {"PublicEndpointForbidden", -EACCES, 0,
     "give the internal endpoint, or the bucket's own domain with addressing=domain"},
    {"SecondLevelDomainForbidden", -EACCES, 0, "give addressing=virtual"},
    {},
};

/* Returns advice that names the missing permission, for the author of the policy. */
static const char *permission(const struct bucket_job *j)
{
    if (!*bucket_of(j)->keys.now.access_key)
        return "no keys were found, so the request was not signed: give access_key and secret_key, or give the daemons "
               "an identity";
    if (strcmp(j->code, "AccessDenied") != 0)
        return "check access_key, secret_key, region and the policy";
    if (j->call && bucket_kind_of(j)->verb == UFS_GET)
        return "a changed object must keep its tags: allow s3:GetObjectTagging, or if objects have none give --param "
               "tags=none";
    if (j->call && j->call->query.n && bucket_kind_of(j)->verb != UFS_PUT && bucket_kind_of(j)->verb != UFS_POST)
        return "allow s3:AbortMultipartUpload, s3:ListMultipartUploadParts, s3:ListBucketMultipartUploads";
    switch (bucket_kind_of(j)->verb) {
    case UFS_LIST: return "the keys may not list the bucket: its policy must allow s3:ListBucket";
    case UFS_POST:
    case UFS_PUT: return "the policy must allow s3:PutObject, and may demand the parameter encryption, acl or tags";
    case UFS_DELETE: return "the keys may not delete here: the policy must allow s3:DeleteObject";
    default: return "the keys may not read this: the policy must allow s3:GetObject";
    }
}

/* Follows a redirect to the bucket's region. Only the region is taken from the response, never an address. */
static bool go_to_region(struct bucket_job *j, const char *region)
{
    struct ufs *u = j->op->ufs;
    struct s3 *s = s3_of(j);
    char why[200];
    int status = j->http.status;
    if (*j->http.region)
        region = j->http.region;
    if (j->kind == BUCKET_STAT && status == 400 && !*region && !j->probes_reason) {
        j->probes_reason = true;
        j->kind = BUCKET_STAT_RANGE;
        bucket_job_send(j);
        return true;
    }
    bool says = j->http.result == 0 && (status == 301 || status == 307 || status == 400 || status == 403) && *region;
    if (!says || j->redirected || strlen(region) >= sizeof(s->region) ||
        strspn(region, "abcdefghijklmnopqrstuvwxyz0123456789-") != strlen(region))
        return false;
    j->redirected = true;
    if (j->probes_reason)
        j->kind = BUCKET_STAT;
    if (strcmp(region, s->region) != 0) { /* the regions are equal if another request has just corrected ours */
        if (s->bucket.place.aws && bucket_place_move(&s->bucket.place, region, s->bucket.name,
                                                     s->addressing == S3_BY_HOST, why, sizeof(why)) < 0)
            return false;
        log_info("%s is in region %s, not %s", u->uri, region, s->region);
        snprintf(s->bucket.remark, sizeof(s->bucket.remark), "the bucket is in region %.40s", region);
        memcpy(s->region, region, strlen(region) + 1);
    } else if (status == 403) {
        return false;
    }
    bucket_job_send(j);
    return true;
}

static void header(struct bucket_job *j, struct text name, struct text value)
{
    bucket_meta_note(&j->seen, name, value);
}

/* Parses the error in a response. For a copy or a COMPLETE, S3 sends "200 OK" before it does the work, so the error may
 * be in the body of a 200. */
bool s3_read_error(struct bucket_job *j)
{
    struct ufs_http_request *q = &j->http;
    struct text error = ufs_text(&q->text);
    if (j->call && j->call->last_tag && q->result == 0 && xml_has(ufs_text(&j->response), "<Error>")) {
        q->status = 400;
        error = ufs_text(&j->response);
    }
    xml_error(error, j->code, sizeof(j->code), j->said, sizeof(j->said));
    bucket_note_denied_action(j, error);
    if (j->call && j->op->change->w.kind == UFS_WRITE_COMPLETE && strcmp(j->code, "ConditionalRequestConflict") == 0)
        snprintf(j->code, sizeof(j->code), "NoSuchUpload"); /* after this error the upload never completes */
    return false;
}

static bool on_response(struct bucket_job *j)
{
    char region[48];
    s3_read_error(j);
    xml_element(ufs_text(&j->http.text), "Region", region, sizeof(region));
    return go_to_region(j, region);
}

/* ---- keys ---- */

static enum aws_source_kind source_kind(const struct ufs *u)
{
    const char *name = ufs_param(u, "credentials");
    return strcmp(name, "profile") == 0        ? AWS_SOURCE_PROFILE
           : strcmp(name, "web-identity") == 0 ? AWS_SOURCE_WEB_IDENTITY
           : strcmp(name, "instance") == 0     ? AWS_SOURCE_INSTANCE
                                               : 0;
}

static int fetch_from_amazon(struct keys_fetch *f, struct ufs_keys *ret)
{
    const struct aws_source source = {
        .kind = source_kind(f->u),
        .profile = ufs_param(f->u, "profile"),
        .metadata = ufs_param(f->u, "metadata_endpoint"),
        .region = ufs_param(f->u, "region"),
        .endpoint = ufs_param(f->u, "endpoint"),
        .proxy = ufs_proxy_of(f->u),
        .ca_file = ufs_param(f->u, "ca_file"),
        .stop = &f->stop,
    };
    return aws_source_fetch(&source, ret, f->why, sizeof(f->why));
}

int s3_open_keys(struct ufs *u, struct s3 *s, keys_fetch_fn *fetch, char *message, size_t size)
{
    const char *access = ufs_param(u, "access_key"), *secret = ufs_param(u, "secret_key");
    const char *token = ufs_param(u, "session_token"), *source = ufs_param(u, "credentials");
    if (*ufs_param(u, "profile") && source_kind(u) != AWS_SOURCE_PROFILE)
        return ufs_refuse(message, size, "profile is one of the hosts' own: it goes with credentials=profile");
    if (*ufs_param(u, "metadata_endpoint") && source_kind(u) != AWS_SOURCE_INSTANCE)
        return ufs_refuse(message, size, "metadata_endpoint goes with credentials=instance");
    if ((*access || *secret) && *source)
        return ufs_refuse(message, size, "credentials=%s and access_key exclude each other: give one of them", source);
    if (source_kind(u))
        return keyring_fetch_by(&s->bucket.keys, source_kind(u) == AWS_SOURCE_PROFILE ? fetch_from_amazon : fetch);
    if (*source)
        return strcmp(source, "none") == 0
                   ? 0
                   : ufs_refuse(message, size, "credentials '%s': expected profile, web-identity, instance or none",
                                source);
    /* Use the environment only if no key is given, since its session token is valid only with its own keys. */
    if (!*access && !*secret) {
        access = ufs_take_variable(u, "AWS_ACCESS_KEY_ID");
        secret = keys_environment("AWS_SECRET_ACCESS_KEY");
        token = *token ? token : keys_environment("AWS_SESSION_TOKEN");
    }
    if (!*access != !*secret)
        return ufs_refuse(message, size, "access_key and secret_key belong together: only %s is given",
                          *access ? "access_key" : "secret_key");
    if (!keyring_give(&s->bucket.keys, access, secret, *access ? token : ""))
        return ufs_refuse(message, size, "access_key, secret_key or session_token is too long to be one");
    return 0;
}

/* ---- opening ---- */

static int apply_service_quirks(struct ufs *u, struct s3 *s, char *message, size_t size)
{
    const char *etags = ufs_param(u, "etags");
    struct bucket *b = &s->bucket;
    if (s->service->no_part_copies)
        u->abilities &= ~(unsigned)UFS_CAN_COPY_PARTS;
    if (s->service->has_checksums)
        u->abilities |= UFS_MAY_CHECK_CRC;
    b->refuses_md5 = s->service->has_checksums && bucket_is_directory_bucket(b->name);
    b->unpacks = s->service->unpacks;
    b->canned_acls = s->service->canned_acls;
    b->refuses_conditions = s->service->no_if_match;
    b->opaque_etags = strcmp(etags, "opaque") == 0;
    if (!b->opaque_etags && strcmp(etags, "md5") != 0)
        return ufs_refuse(message, size, "etags '%s': expected md5 or opaque", etags);
    int r = b->place.aws ? ufs_param_preset(u, "conditions", "put") : 0;
    return r < 0 ? r : web_parse_flag(u, "requester_pays", &s->requester_pays, message, size);
}

int s3_open_place(struct ufs *u, struct s3 *s, char *message, size_t size)
{
    const char *name = s->bucket.name;
    const size_t n = strspn(name, UFS_ALPHANUMERIC ".-_");
    if (ufs_begins(name, "arn:"))
        return ufs_refuse(message, size,
                          "an ARN cannot be attached: give the bucket's name, or the alias of the access point, as in "
                          "s3://NAME-s3alias with addressing=virtual");
    if (n < 3 || n > 63 || name[n])
        return ufs_refuse(message, size, "'%s': '%s' is no bucket name (3 to 63 letters, digits, dots, hyphens)",
                          u->uri, name);
    int r = s3_service_preset(u, name, &s->service, message, size);
    if (r < 0)
        return r;
    const char *style = ufs_param(u, "addressing");
    s->addressing = strcmp(style, "virtual") == 0  ? S3_BY_HOST
                    : strcmp(style, "domain") == 0 ? S3_BY_DOMAIN
                                                   : S3_BY_PATH;
    if (s->addressing == S3_BY_PATH && strcmp(style, "path") != 0)
        return ufs_refuse(message, size, "addressing '%s': expected path or virtual, or domain", style);
    if (snprintf(s->region, sizeof(s->region), "%s", ufs_param(u, "region")) >= (int)sizeof(s->region))
        return ufs_refuse(message, size, "region '%s...' is too long to be one", s->region);
    r = bucket_place_set(&s->bucket.place, ufs_param(u, "endpoint"), s->region,
                         s->addressing == S3_BY_DOMAIN ? "" : name, s->addressing == S3_BY_HOST, message, size);
    return r < 0 ? r : apply_service_quirks(u, s, message, size);
}

static int s3_open(struct ufs *u, struct bucket *b, char *message, size_t size)
{
    struct s3 *s = container_of(b, struct s3, bucket);
    int r = s3_open_place(u, s, message, size);
    if (r == 0 && strcmp(u->scheme, "s3") == 0 && ufs_begins(b->place.base, "https:") && !*ufs_param(u, "ca_file") &&
        access(keys_environment("AWS_CA_BUNDLE"), R_OK) == 0)
        r = ufs_param_preset(u, "ca_file", ufs_take_variable(u, "AWS_CA_BUNDLE"));
    return r < 0 ? r : s3_open_keys(u, s, fetch_from_amazon, message, size);
}

const struct bucket_dialect s3_dialect = {
    .bytes = sizeof(struct s3),
    .open = s3_open,
    .build = s3_build,
    .header = header,
    .on_response = on_response,
    .read_page = s3_read_page,
    .codes = s3_codes,
    .permission = permission,
    .request = s3_request,
    .written = s3_written,
    .metadata = {.bytes = 2048},
    .tags_query = "tagging=",
    .tags_element = "Tagging",
    .copies_tags = true,
    .has_first_version = true,
};
