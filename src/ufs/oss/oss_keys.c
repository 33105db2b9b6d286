/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches Alibaba's temporary keys for the RAM role of an ECS instance or a pod. */
#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "ufs/oss/oss.h"

static int fetch_keys(struct keys_fetch *f, struct keys_request q, struct ufs_keys *ret)
{
    struct buf response cleanup(ufs_wipe) = {};
    int status, r = keys_fetch_http(f, q, &status, &response);
    if (r < 0)
        return r;
    r = keys_of_response(status, ufs_text(&response), ufs_keys_of_json, ret, f->why, sizeof(f->why));
    return keys_of_whom(r, "the RAM role", f->why, sizeof(f->why));
}

static void print_token_service(struct buf *url)
{
    const char *given = keys_environment("ALIBABA_CLOUD_STS_ENDPOINT"),
               *region = keys_environment("ALIBABA_CLOUD_STS_REGION");
    const bool in_vpc = *region && strcasecmp(keys_environment("ALIBABA_CLOUD_VPC_ENDPOINT_ENABLED"), "true") == 0;
    const time_t now = keys_now_s();
    char date[32];
    if (*given)
        keys_print_base(url, "https://", given);
    else
        ufs_print(url, "https://sts%s.%s%saliyuncs.com", in_vpc ? "-vpc" : "", region, *region ? "." : "");
    strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&now, &(struct tm){}));
    ufs_print(url, "/?Action=AssumeRoleWithOIDC&Format=JSON&Version=2015-04-01");
    ufs_print_field(url, "Timestamp", date);
}

static int fetch_for_pod(struct keys_fetch *f, struct ufs_keys *ret)
{
    static const char *const needed[] = {"ALIBABA_CLOUD_ROLE_ARN", "ALIBABA_CLOUD_OIDC_PROVIDER_ARN",
                                         "ALIBABA_CLOUD_OIDC_TOKEN_FILE"};
    const char *session = keys_environment("ALIBABA_CLOUD_ROLE_SESSION_NAME");
    struct buf token cleanup(ufs_wipe) = {}, form cleanup(ufs_wipe) = {}, url cleanup(buf_fini) = {};
    for (size_t i = 0; i < array_size(needed); i++)
        if (!*keys_environment(needed[i]))
            return keys_refuse(f, "credentials=web-identity: %s is not set where this program runs", needed[i]);
    int r = keys_read_token(keys_environment("ALIBABA_CLOUD_OIDC_TOKEN_FILE"), &token, f->why, sizeof(f->why));
    if (r < 0)
        return r;
    print_token_service(&url);
    ufs_print_field(&form, "RoleArn", keys_environment("ALIBABA_CLOUD_ROLE_ARN"));
    ufs_print_field(&form, "OIDCProviderArn", keys_environment("ALIBABA_CLOUD_OIDC_PROVIDER_ARN"));
    ufs_print_field(&form, "RoleSessionName", *session ? session : "curvine");
    ufs_print_field(&form, "DurationSeconds", "3600");
    ufs_print_field(&form, "OIDCToken", ufs_string(&token));
    return fetch_keys(f, (struct keys_request){"POST", ufs_string(&url), .form = ufs_string(&form)}, ret);
}

int oss_fetch_keys(struct keys_fetch *f, struct ufs_keys *ret)
{
    const char *uri = keys_environment("ALIBABA_CLOUD_CREDENTIALS_URI");
    struct buf base cleanup(buf_fini) = {};
    if (strcmp(ufs_param(f->u, "credentials"), "web-identity") == 0)
        return fetch_for_pod(f, ret);
    if (*uri && !*ufs_param(f->u, "metadata_endpoint"))
        return fetch_keys(f, (struct keys_request){"GET", uri, .direct = true}, ret);
    int r = keys_metadata_address(f, NULL, &base);
    return r < 0 ? r
                 : keys_of_instance(&(struct keys_instance){ufs_string(&base), "x-aliyun-ecs", "ram", &f->stop}, ret,
                                    f->why, sizeof(f->why));
}
