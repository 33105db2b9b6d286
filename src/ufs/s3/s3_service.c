/* SPDX-License-Identifier: Apache-2.0 */
#include "ufs/s3/s3_service.h"

#include <errno.h>
#include <stdio.h>

#define LABEL_MAX 63 /* of a host's name */

static const struct s3_service services[] = {
    {.scheme = "s3"},
    {
        .scheme = "oss",
        .host_before = "s3.oss-",
        .host_param = "region",
        .host_after = ".aliyuncs.com",
        .example = "cn-hangzhou",
        .presets = {{"addressing", "virtual"}},
        .no_if_match = ~0u,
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
        .unsigned_header = "expect:", /* none: it never says "100 Continue" */
    },
};

static int preset_endpoint(struct ufs *u, const struct s3_service *s, char *message, size_t size)
{
    char endpoint[2 * LABEL_MAX];
    int r = ufs_param_preset(u, s->host_param, ""); /* the default region is Amazon's */
    const char *label = ufs_param(u, s->host_param);
    if (strncmp(label, "oss-", strlen("oss-")) == 0) /* Alibaba writes its regions both ways */
        label += strlen("oss-");
    if (!*label || strlen(label) > LABEL_MAX || label[strspn(label, "abcdefghijklmnopqrstuvwxyz0123456789-")]) {
        snprintf(message, size, "%s:// needs the bucket's %s: --param %s=%s", s->scheme, s->host_param, s->host_param,
                 s->example);
        return -EINVAL;
    }
    snprintf(endpoint, sizeof(endpoint), "https://%s%s%s", s->host_before, label, s->host_after);
    return r < 0 ? r : ufs_param_preset(u, "endpoint", endpoint);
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
    /* The keys of a host's environment are Amazon's. */
    if (r == 0 && s != services && !*ufs_param(u, "access_key") && !*ufs_param(u, "secret_key"))
        r = ufs_param_preset(u, "credentials", "none");
    *ret = s;
    return r;
}
