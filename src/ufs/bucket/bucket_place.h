/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the address of a bucket (scheme, host and path) from the parameters endpoint, region and addressing. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct bucket_place {
    char *base;           /* scheme://host[:port]: URLs begin with it */
    char *host;           /* the host as it is signed and sent: without the scheme's default port */
    char *path;           /* the URL's path before "/KEY": "", "/bucket" or "/gateway/bucket" */
    bool aws;             /* the service is AWS, so the region determines the host */
    bool fips, dualstack; /* the variant of the AWS endpoint */
    const char *domain;   /* the domain of the AWS partition; a constant */
};

/* Computes the address. endpoint "": AWS of the region. bucket "": the endpoint names it. On success the old place is
 * freed. Errors: -EINVAL with a message; -ENOMEM. */
int bucket_place_set(struct bucket_place *p, const char *endpoint, const char *region, const char *bucket,
                     bool virtual_style, char *message, size_t size);
/* Changes an address at AWS to the same kind of endpoint in another region of its partition. Errors: those of
 * bucket_place_set(). */
int bucket_place_move(struct bucket_place *p, const char *region, const char *bucket, bool virtual_style, char *message,
                      size_t size);
void bucket_place_fini(struct bucket_place *p);

/* Returns the domain of the region's partition, such as ".amazonaws.com". */
const char *bucket_aws_domain(const char *region);
const char *bucket_aws_dualstack_domain(const char *region); /* the domain for services other than S3 */
/* Returns whether two regions are in one partition. Credentials are valid in all regions of their partition, and in
 * no other. */
bool bucket_aws_same_partition(const char *region, const char *other);

#define BUCKET_DIRECTORY_SUFFIX "--x-s3"
/* Returns whether this is a bucket of S3 Express One Zone. */
bool bucket_is_directory_bucket(const char *name);
