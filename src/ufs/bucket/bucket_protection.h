/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encryption, storage class, tags and ACL of an object. A service takes them from the request that writes it, also of a copy. So a write
 * repeats what the previous object has, and takes the rest from the attachment's parameters. For a copy from another place, the
 * parameters come first.
 */
#pragma once

#include "ufs/bucket/bucket_meta.h"

enum bucket_origin {
    BUCKET_NEW,           /* there is no previous object */
    BUCKET_SAME_PLACE,    /* it is in this attachment */
    BUCKET_SAME_SERVICE,  /* it is below another prefix or in another bucket */
    BUCKET_OTHER_SERVICE, /* its keys, classes and accounts mean nothing here */
    BUCKET_GIVEN,         /* the writer has described the new object */
};

/* A list ends with an empty row. */
struct bucket_name {
    const char *s3, *own;
};

/* What a service calls storage classes and canned ACLs. NULL: as S3 does. */
struct bucket_names {
    const struct bucket_name *classes, *acls;
};

/* The service's own name for either name; NULL: it has none. */
const char *bucket_translate(const struct bucket_name *names, const char *name);

/* Check the parameters. Errors: -EINVAL with a message; -ENOMEM. */
int bucket_protection_check(const struct ufs *u, const struct bucket_names *names, char *message, size_t size);

/* Add what the response to GetObjectTagging or GetObjectAcl says to `old`, as the headers of a write. False: it is no such document. */
bool bucket_protection_note_tags(struct bucket_headers *old, struct text document);
bool bucket_protection_note_acl(struct bucket_headers *old, struct text document);
/* For OSS, which has only canned ACLs, and gives an object without one that of its bucket. */
bool bucket_protection_note_canned_acl(struct bucket_headers *old, struct text document);

/* The document that sets these tags, which are written as in x-amz-tagging. */
void bucket_protection_print_tags(struct buf *out, const char *element, const char *tags);

/* Why such a write would lose something, and what to do; NULL: it would not. */
const char *bucket_protection_refusal(const struct ufs *u, const struct bucket_headers *old, enum bucket_origin origin);

/* copies: the request is CopyObject, which keeps the tags by itself. */
void bucket_protection_write(struct bucket_headers *h, struct ufs_change *c, const struct bucket_names *names,
                             const struct bucket_headers *old, enum bucket_origin origin, bool copies);

/* The user says that the store has no ACLs to keep. */
bool bucket_protection_ignores_acls(const struct ufs *u);
