/* SPDX-License-Identifier: Apache-2.0 */
/* Why the service refused: its own words, and what to do about it. */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "ufs/s3/s3_job.h"

#define SKEW_S 300 /* S3 refuses what was signed 15 minutes ago */

/* What to do about an error that S3 names. */
static const struct {
    const char *code, *advice;
} advices[] = {
    {"SignatureDoesNotMatch", "check secret_key"},
    {"InvalidAccessKeyId", "check access_key"},
    {"InvalidToken", "check session_token"},
    {"ExpiredToken", "the session_token has expired: get new credentials"},
    {"AuthorizationHeaderMalformed", "check region"},
    {"PermanentRedirect", "check region and endpoint: the bucket lives elsewhere"},
    {"IllegalLocationConstraintException", "check region"},
    {"NoSuchBucket", "check the bucket's name, or create it"},
    {"InvalidBucketName", "check the bucket's name"},
    {"InvalidObjectState", "the object is archived: restore it first"},
    {"MetadataTooLarge", "the object has no room for more metadata"},
    {"AccessControlListNotSupported", "the bucket has no ACLs: give acl=bucket-owner-full-control"},
    {"InvalidStorageClass", "check storage_class"},
    {"RequestTimeTooSkewed", "set this host's clock"},
    {"SlowDown", "the service limits the rate of requests: it was tried again until the deadline"},
};

/* Which permission is missing, for who wrote the policy. */
static const char *permission(const struct s3_job *j)
{
    if (!*s3_of(j)->keys.now.access_key)
        return "no keys were found, so the request was not signed: give access_key and secret_key";
    if (j->call && s3_kind_of(j)->verb == UFS_GET)
        return "the object has tags, which must stay: allow s3:GetObjectTagging";
    if (j->call && j->call->query.n && s3_kind_of(j)->verb != UFS_PUT && s3_kind_of(j)->verb != UFS_POST)
        return "allow s3:AbortMultipartUpload, s3:ListMultipartUploadParts, s3:ListBucketMultipartUploads";
    switch (s3_kind_of(j)->verb) {
    case UFS_LIST: return "the keys may not list the bucket: its policy must allow s3:ListBucket";
    case UFS_POST:
    case UFS_PUT: return "the policy must allow s3:PutObject, and may demand the parameter encryption, acl or tags";
    case UFS_DELETE: return "the keys may not delete here: the policy must allow s3:DeleteObject";
    default: return "the keys may not read this: the policy must allow s3:GetObject";
    }
}

static const char *advice_of(const struct s3_job *j, const char *code, char *buffer, size_t size)
{
    const struct ufs_http_request *q = &j->http;
    int64_t ahead_s = q->date_s ? (int64_t)(clock_wall_ns() / NS_PER_S) - q->date_s : 0;
    if (q->untrusted)
        return "if your own CA signed its certificate, give ca_file";
    if (q->result == 0 && q->status >= 400 && q->status <= 403 && llabs(ahead_s) > SKEW_S) {
        snprintf(buffer, size, "this host's clock is %lld minutes %s: set it", llabs(ahead_s) / 60,
                 ahead_s > 0 ? "fast" : "slow");
        return buffer;
    }
    if (strcmp(code, "AccessDenied") == 0)
        return permission(j);
    for (size_t i = 0; i < array_size(advices); i++)
        if (strcmp(advices[i].code, code) == 0)
            return advices[i].advice;
    if (q->status == 403)
        return *s3_of(j)->keys.now.access_key ? "check access_key, secret_key, region and the policy" : permission(j);
    if (q->status == 301)
        return "check region and endpoint: the bucket lives elsewhere";
    return q->result == -CV_UNREACHABLE && !q->connected ? "check endpoint and that the service runs" : "";
}

void s3_keep_refusal(struct s3_job *j, const char *code)
{
    char buffer[80];
    const char *advice = advice_of(j, code, buffer, sizeof(buffer));
    j->refusal[0] = '\0';
    if (j->http.result == 0)
        snprintf(j->refusal, sizeof(j->refusal), "%d %.60s%s%.90s", j->http.status, code, *advice ? ": " : "", advice);
}

void s3_explain(struct s3_job *j, const char *code, const char *text)
{
    struct ufs_op *op = j->op;
    const struct ufs_http_request *q = &j->http;
    char what[S3_HEADER_MAX], buffer[80];
    const char *advice = advice_of(j, code, buffer, sizeof(buffer));
    if (q->result == -CV_DEADLINE && *j->refusal) {
        snprintf(op->message, sizeof(op->message), "%s %.130s: timed out after %s", s3_kind_of(j)->method, q->url,
                 j->refusal);
        return;
    }
    if (q->result < 0)
        snprintf(what, sizeof(what), "%s", *q->error ? q->error : cv_error_text(q->result));
    else
        snprintf(what, sizeof(what), "%d%s%s%s%s", q->status, *code ? " " : "", code, *text ? ": " : "", text);
    snprintf(op->message, sizeof(op->message), "%s %.130s: %.150s%s%.90s", s3_kind_of(j)->method, q->url, what,
             *advice ? ": " : "", advice);
}
