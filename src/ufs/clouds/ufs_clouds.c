/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines the ops tables of the object stores, and chooses the API (S3, Azure, Google or OSS) through which a bucket is
 * reached.
 *
 * Largest objects and parts: Azure 190 TiB, 50,000 of 4000 MiB; Google 5 TiB, 32 in a compose; Alibaba 48.8 TB, 10,000
 * of 5 GB. Sources:
 * "Scalability and performance targets for Blob storage", "Quotas & limits", "Limits". The statuses to retry are those
 * of their SDKs for Python.
 */
#include "ufs/azure/azure.h"
#include "ufs/google/google.h"
#include "ufs/oss/oss.h"

static bool is_of_host(const char *credentials)
{
    return *credentials && strcmp(credentials, "none") != 0 && strcmp(credentials, "profile") != 0;
}

const char *ufs_google_api(const char *credentials, const char *credentials_json)
{
    return is_of_host(credentials) || *credentials_json ? "native" : "s3";
}

/* Returns the default API of a bucket. Attachments with a pair of keys have always used the S3 API, so that stays
 * their default. */
static const char *usual_api(const struct ufs *u)
{
    const char *source = ufs_param(u, "credentials");
    if (strcmp(u->scheme, "gs") == 0)
        return ufs_google_api(source, ufs_param(u, "credentials_json"));
    if (strcmp(u->scheme, "oss") == 0 && (is_of_host(source) || strcmp(ufs_param(u, "addressing"), "domain") == 0))
        return "native";
    return "s3";
}

static int open_s3(struct ufs *u, struct text authority, char *message, size_t size)
{
    const struct bucket_dialect *native = strcmp(u->scheme, "gs") == 0    ? &google_dialect
                                          : strcmp(u->scheme, "oss") == 0 ? &oss_dialect
                                                                          : NULL;
    int r = ufs_param_preset(u, "api", usual_api(u));
    if (r < 0)
        return r;
    const char *api = ufs_param(u, "api");
    const struct bucket_dialect *dialect = strcmp(api, "s3") == 0       ? &s3_dialect
                                           : strcmp(api, "native") == 0 ? native
                                                                        : NULL;
    if (!dialect)
        return ufs_refuse(message, size, "api '%s': expected s3, or native with gs:// and oss://", api);
    if (dialect != &google_dialect && (*ufs_param(u, "credentials_json") || *ufs_param(u, "project")))
        return ufs_refuse(message, size, "credentials_json and project go with gs:// and api=native");
    if (strcmp(ufs_param(u, "addressing"), "domain") == 0 && !*ufs_param(u, "endpoint"))
        return ufs_refuse(message, size,
                          "addressing=domain needs the bucket's domain: --param endpoint=https://DOMAIN");
    return bucket_open(u, dialect, authority, message, size);
}

static int open_azure(struct ufs *u, struct text authority, char *message, size_t size)
{
    return bucket_open(u, &azure_dialect, authority, message, size);
}

const struct ufs_ops ufs_s3_ops = {
    .scheme = "s3",
    .open = open_s3,
    .close = bucket_close,
    .check = bucket_check,
    .stat = bucket_stat,
    .list = bucket_list,
    .read_level = bucket_read_level,
    .get = bucket_get,
    .write = bucket_write,
    .cancel = bucket_cancel,
};

const struct ufs_ops ufs_azure_ops = {
    .scheme = "azure",
    .open = open_azure,
    .close = bucket_close,
    .check = bucket_check,
    .stat = azure_stat,
    .list = azure_list,
    .read_level = bucket_read_level,
    .get = bucket_get,
    .write = azure_write,
    .cancel = bucket_cancel,
};
