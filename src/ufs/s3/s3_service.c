/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of S3-compatible services, and the sources of its facts.
 *
 * Where a vendor's pages leave doubt, nothing relies on the feature. The forbid-overwrite headers are only a second
 * guard, after a check of the key.
 *
 * OSS     "Compatibility with Amazon S3", "Accessing OSS with the AWS SDK", "UploadPartCopy": the endpoint, virtual
 *         hosts only, the supported calls, whole copies up to 1 GB. Assumed: ETags in capitals (we ignore their case);
 *         that S3 requests heed its header; ListMultipartUploads, which that list lacks.
 * COS     "PUT Object", "PUT Object - Copy", "Initiate Multipart Upload": the endpoint, the APPID, a required
 *         Content-Type, errors inside 200 OK, its header in buckets without versioning. Assumed: that S3 requests heed
 *         its header.
 * Google  "XML API multipart uploads", "HTTP headers", "Transcoding": uploads in parts with Content-MD5, no header for
 *         copied ranges, gzip. Assumed: the region auto; that writes take no If-Match.
 * R2      "S3 API compatibility", "Conditional operations": the endpoint, the region, all conditions. Assumed: that it
 *         sends no 100 Continue.
 *
 * Quirks that any service may have:
 *
 *  - It unpacks objects that are stored with gzip: we request the stored bytes again. A response without the object's
 *    size is an error.
 *  - It wants If-Match without quotes (Ceph): we send it so, after the first refusal of a condition that holds.
 *  - It returns 409 at the end of an upload in parts: we begin a new upload.
 *  - It declines a CRC, a copy or a listing of parts, or responds to one without a result: we send the bytes, with an
 *    MD5.
 *  - It demands Content-MD5 (object lock): after the first refusal, we read parts above 16 MiB twice.
 *
 * Requests to a directory bucket (S3 Express One Zone) are signed with the user's own credentials, not with those of a
 * session. They carry a CRC32 in place of Content-MD5.
 */
#include "ufs/s3/s3_service.h"

#include <errno.h>
#include <stdio.h>

#include "ufs/bucket/bucket_place.h"

#define LABEL_MAX 63 /* the longest label in a host name */

static const struct s3_service services[] = {
    {.scheme = "s3", .has_checksums = true},
    {
        .scheme = "oss",
        .host_before = "s3.oss-",
        .host_param = "region",
        .host_after = ".aliyuncs.com",
        .example = "cn-hangzhou",
        .presets = {{"addressing", "virtual"}},
        .no_if_match = ~0u,
        .canned_acls = true,
        .no_overwrite = "x-oss-forbid-overwrite: true",
    },
    {
        .scheme = "cos",
        .host_before = "cos.",
        .host_param = "region",
        .host_after = ".myqcloud.com",
        .example = "ap-guangzhou",
        .presets = {{"addressing", "virtual"}, {"etags", "opaque"}},
        .bucket_has_appid = true,
        .no_if_match = ~0u,
        .no_overwrite = "x-cos-forbid-overwrite: true",
    },
    {
        .scheme = "gs",
        .presets = {{"endpoint", "https://storage.googleapis.com"}, {"region", "auto"}, {"etags", "opaque"}},
        .no_part_copies = true,
        .no_if_match = ~0u,
        .unpacks = true,
    },
    {
        .scheme = "r2",
        .host_before = "",
        .host_param = "account",
        .host_after = ".r2.cloudflarestorage.com",
        .example = "ID",
        .presets = {{"region", "auto"}, {"conditions", "put"}, {"etags", "opaque"}},
        .no_part_source_condition = true,
        .no_if_match = 1u << UFS_WRITE_DELETE,
        .copy_conditions = "cf-copy-destination-",
        .unsigned_header = "expect:", /* suppress the Expect header, since R2 never sends "100 Continue" */
    },
};

static int preset_endpoint(struct ufs *u, const struct s3_service *s, char *message, size_t size)
{
    char endpoint[2 * LABEL_MAX];
    int r = ufs_param_preset(u, s->host_param, ""); /* override the default, which is a region of AWS */
    const char *label = ufs_param(u, s->host_param);
    if (strncmp(label, "oss-", strlen("oss-")) == 0) /* Alibaba writes a region with or without "oss-" */
        label += strlen("oss-");
    if (!*label || strlen(label) > LABEL_MAX || label[strspn(label, "abcdefghijklmnopqrstuvwxyz0123456789-")]) {
        snprintf(message, size, "%s:// needs the bucket's %s: --param %s=%s", s->scheme, s->host_param, s->host_param,
                 s->example);
        return -EINVAL;
    }
    snprintf(endpoint, sizeof(endpoint), "https://%s%s%s", s->host_before, label, s->host_after);
    return r < 0 ? r : ufs_param_preset(u, "endpoint", endpoint);
}

/* Sets the endpoint of a directory bucket. The name of a directory bucket is BASE--ZONE--x-s3, and only the endpoint
 * of that zone serves it. */
static int preset_directory_bucket(struct ufs *u, const char *bucket)
{
    char endpoint[3 * LABEL_MAX];
    const char *end = bucket + strlen(bucket) - strlen(BUCKET_DIRECTORY_SUFFIX), *zone = end;
    while (zone > bucket + 2 && memcmp(zone - 2, "--", 2) != 0)
        zone--;
    snprintf(endpoint, sizeof(endpoint), "https://s3express-%.*s.%.60s%s", (int)(end - zone), zone,
             ufs_param(u, "region"), bucket_aws_domain(ufs_param(u, "region")));
    const int r = *ufs_param(u, "endpoint") ? 0 : ufs_param_preset(u, "addressing", "virtual");
    return r ?: ufs_param_preset(u, "endpoint", endpoint) ?: ufs_param_preset(u, "etags", "opaque");
}

int s3_service_preset(struct ufs *u, const char *bucket, const struct s3_service **ret, char *message, size_t size)
{
    const struct s3_service *s = services;
    const char *hyphen = strrchr(bucket, '-');
    while (strcmp(s->scheme, u->scheme) != 0)
        s++;
    if (s->bucket_has_appid && (!hyphen || !hyphen[1] || hyphen[1 + strspn(hyphen + 1, "0123456789")])) {
        snprintf(message, size, "a bucket's name ends with your APPID here: %s://%s-1250000000", s->scheme, bucket);
        return -EINVAL;
    }
    int r = s->host_param && !*ufs_param(u, "endpoint") ? preset_endpoint(u, s, message, size) : 0;
    for (size_t i = 0; r == 0 && i < array_size(s->presets) && s->presets[i].name; i++)
        r = ufs_param_preset(u, s->presets[i].name, s->presets[i].value);
    if (r == 0 && s == services && bucket_is_directory_bucket(bucket))
        r = preset_directory_bucket(u, bucket);
    /* The keys in a host's environment are for Amazon, so other services must not get them. */
    if (r == 0 && s != services && !*ufs_param(u, "access_key") && !*ufs_param(u, "secret_key"))
        r = ufs_param_preset(u, "credentials", "none");
    *ret = s;
    return r;
}
