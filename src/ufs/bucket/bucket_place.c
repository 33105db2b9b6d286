/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the address of a bucket, and knows the partitions of AWS (bucket_place.h). */
#include "ufs/bucket/bucket_place.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "ufs/ufs_text.h"

void bucket_place_fini(struct bucket_place *p)
{
    free(p->base);
    free(p->host);
    free(p->path);
    *p = (struct bucket_place){};
}

/* The partitions of AWS. The first row that matches a region counts. */
static const struct partition {
    const char *region_prefix, *domain, *dualstack_domain;
} partitions[] = {{"cn-", ".amazonaws.com.cn", ".api.amazonwebservices.com.cn"},
                  {"eusc-", ".amazonaws.eu", ".api.amazonwebservices.eu"},
                  {"us-gov-", ".amazonaws.com", ".api.aws"},
                  {"", ".amazonaws.com", ".api.aws"}};

static const struct partition *partition_of(const char *region)
{
    const struct partition *p = partitions;
    while (!ufs_begins(region, p->region_prefix))
        p++;
    return p;
}

const char *bucket_aws_domain(const char *region)
{
    return partition_of(region)->domain;
}

const char *bucket_aws_dualstack_domain(const char *region)
{
    return partition_of(region)->dualstack_domain;
}

bool bucket_aws_same_partition(const char *region, const char *other)
{
    return partition_of(region) == partition_of(other);
}

static bool has(const char *host, size_t n, const char *part)
{
    return memmem(host, n, part, strlen(part));
}

/* Returns the domain of a host like "s3.eu-west-1.amazonaws.com", or NULL. VPC endpoints give NULL, so they stay as
 * they are. */
static const char *aws_domain_of(const char *host, size_t n)
{
    if (n <= 3 || (strncasecmp(host, "s3.", 3) != 0 && strncasecmp(host, "s3-", 3) != 0) || has(host, n, ".vpce."))
        return NULL;
    for (size_t i = 0; i < array_size(partitions); i++)
        if (has(host, n, partitions[i].domain))
            return partitions[i].domain;
    return NULL;
}

/* Returns the length of the host without a default port. curl omits the scheme's default port from the header Host,
 * so the signature must omit it, too. */
static size_t without_own_port(const char *host, size_t n, bool https)
{
    const char *port = https ? ":443" : ":80";
    size_t k = strlen(port);
    return n > k && memcmp(host + n - k, port, k) == 0 ? n - k : n;
}

int bucket_place_set(struct bucket_place *p, const char *endpoint, const char *region, const char *bucket,
                     bool virtual_style, char *message, size_t size)
{
    char aws[160];
    snprintf(aws, sizeof(aws), "https://s3.%.60s%s", region, bucket_aws_domain(region));
    if (!*endpoint)
        endpoint = aws;
    const char *colon = strstr(endpoint, "://"), *host = colon ? colon + 3 : "";
    bool https = strncasecmp(endpoint, "https://", 8) == 0;
    size_t n = strcspn(host, "/?#"), path_n = strlen(host + n);
    const int shown = (int)strcspn(endpoint, "?"); /* messages omit the query, which may be a secret */
    if (!colon || n == 0 || (!https && strncasecmp(endpoint, "http://", 7) != 0)) {
        snprintf(message, size, "endpoint '%.*s': expected http://host[:port] or https://host[:port]", shown, endpoint);
        return -EINVAL;
    }
    if (strpbrk(host, "?# @")) {
        snprintf(message, size, "endpoint '%.*s': only a host, a port and a path can be given", shown, endpoint);
        return -EINVAL;
    }
    while (path_n && host[n + path_n - 1] == '/')
        path_n--;
    struct bucket_place new = {
        .fips = has(host, n, "-fips"), .dualstack = has(host, n, ".dualstack."), .domain = aws_domain_of(host, n)};
    new.aws = new.domain;
    const char *front = virtual_style ? bucket : "", *behind = virtual_style ? "" : bucket;
    if (asprintf(&new.host, "%s%s%.*s", front, *front ? "." : "", (int)without_own_port(host, n, https), host) < 0)
        new.host = NULL;
    if (!new.host || asprintf(&new.base, "%s://%s", https ? "https" : "http", new.host) < 0)
        new.base = NULL;
    if (!new.base || asprintf(&new.path, "%.*s%s%s", (int)path_n, host + n, *behind ? "/" : "", behind) < 0) {
        new.path = NULL;
        bucket_place_fini(&new);
        return -ENOMEM;
    }
    bucket_place_fini(p);
    *p = new;
    return 0;
}

int bucket_place_move(struct bucket_place *p, const char *region, const char *bucket, bool virtual_style, char *message,
                      size_t size)
{
    char endpoint[160];
    assert(p->aws);
    snprintf(endpoint, sizeof(endpoint), "https://s3%s%s.%.60s%s", p->fips ? "-fips" : "",
             p->dualstack ? ".dualstack" : "", region, p->domain);
    return bucket_place_set(p, endpoint, region, bucket, virtual_style, message, size);
}

bool bucket_is_directory_bucket(const char *name)
{
    const size_t n = strlen(name), suffix_n = strlen(BUCKET_DIRECTORY_SUFFIX);
    return n > suffix_n && strcmp(name + n - suffix_n, BUCKET_DIRECTORY_SUFFIX) == 0;
}
