/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encryption, storage class, tags and ACL of an object. S3 takes them from the request that writes it, also of a copy. So a write
 * repeats what the previous object has, and takes the rest from the attachment's parameters. For a copy from another place, the
 * parameters come first.
 */
#pragma once

#include "ufs/s3/s3_meta.h"

enum s3_origin {
    S3_NEW,           /* there is no previous object */
    S3_SAME_PLACE,    /* it is in this attachment */
    S3_SAME_SERVICE,  /* it is below another prefix or in another bucket */
    S3_OTHER_SERVICE, /* its keys, classes and accounts mean nothing here */
};

/* Check the parameters. Errors: -EINVAL with a message; -ENOMEM. */
int s3_protection_check(const struct ufs *u, char *message, size_t size);

/* Add what the answer to GetObjectTagging or GetObjectAcl says to `old`, as the headers of a write. False: it is no such document. */
bool s3_protection_note_tags(struct s3_headers *old, struct text document);
bool s3_protection_note_acl(struct s3_headers *old, struct text document);

/* Why such a write would lose something, and what to do; NULL: it would not. */
const char *s3_protection_refusal(const struct ufs *u, const struct s3_headers *old, enum s3_origin origin);

/* copies: the request is CopyObject, which keeps the tags by itself. */
void s3_protection_write(struct s3_headers *h, const struct ufs *u, const struct s3_headers *old, enum s3_origin origin,
                         bool copies);
