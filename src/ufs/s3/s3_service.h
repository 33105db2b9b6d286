/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the S3-compatible services that have their own URI scheme, such as oss:// and r2://, and how they differ
 * from Amazon S3. s3_service.c cites their documentation. */
#pragma once

#include "ufs/ufs_impl.h"

struct s3_service {
    const char *scheme;
    /* The endpoint's host is host_before, the value of the parameter host_param, and host_after. */
    const char *host_before, *host_param, *host_after;
    const char *example; /* an example for the value of host_param */
    struct ufs_param presets[3];
    bool bucket_has_appid;
    bool unpacks; /* The service decompresses gzip objects unless a request accepts gzip. A HEAD need not show that. */
    bool canned_acls;   /* only canned ACLs exist; an object without one has its bucket's */
    bool has_checksums; /* the service supports the headers x-amz-checksum-* */
    bool no_part_copies;
    bool no_part_source_condition;
    unsigned no_if_match;        /* a bit for each enum ufs_write_kind that takes no If-Match and If-None-Match */
    const char *no_overwrite;    /* the service's header in place of "If-None-Match: *" */
    const char *copy_conditions; /* the prefix of a copy's condition headers */
    const char *unsigned_header; /* a header that goes, unsigned, with requests for the content of an object */
};

/* Finds the service of u's scheme, and fills in the parameters that were not given. Errors: -EINVAL with a message;
 * -ENOMEM. */
int s3_service_preset(struct ufs *u, const char *bucket, const struct s3_service **ret, char *message, size_t size);
