/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preserves an object's encryption, storage class, tags and ACL when we write it. A service takes these from the write
 * request, even for a copy. So a write repeats what the previous object has, and takes the rest from the attachment's
 * parameters. For a copy from another place, the parameters come first.
 */
#pragma once

#include "ufs/bucket/bucket_meta.h"

enum bucket_origin {
    BUCKET_NEW,           /* there is no previous object */
    BUCKET_SAME_PLACE,    /* the previous object is in this attachment */
    BUCKET_SAME_SERVICE,  /* the previous object is below another prefix or in another bucket */
    BUCKET_OTHER_SERVICE, /* the source is at another service, whose KMS keys, classes and accounts mean nothing here */
    BUCKET_GIVEN,         /* the caller has given the new object's headers */
};

/* A name of S3, and the service's name for the same thing. A list ends with an empty row. */
struct bucket_name {
    const char *s3, *own;
};

/* A service's names for storage classes and canned ACLs. NULL: those of S3. */
struct bucket_names {
    const struct bucket_name *classes, *acls;
};

/* Translates the name of a storage class or canned ACL, given as S3's or the service's, into the service's. NULL: the
 * service has none. */
const char *bucket_translate(const struct bucket_name *names, const char *name);

/* Validates the attachment's parameters for encryption, class, tags and ACL. Errors: -EINVAL with a message;
 * -ENOMEM. */
int bucket_protection_check(const struct ufs *u, const struct bucket_names *names, char *message, size_t size);

/* Add the response to GetObjectTagging or GetObjectAcl to `old`, as the headers of a write. They return false for any
 * other document. */
bool bucket_protection_note_tags(struct bucket_headers *old, struct text document);
bool bucket_protection_note_acl(struct bucket_headers *old, struct text document);
/* Like bucket_protection_note_acl(), but for OSS. OSS has only canned ACLs, and an object without one has that of its
 * bucket. */
bool bucket_protection_note_canned_acl(struct bucket_headers *old, struct text document);

/* Prints the XML document that sets these tags. `tags` has the syntax of x-amz-tagging. */
void bucket_protection_print_tags(struct buf *out, const char *element, const char *tags);

/* Checks whether a write would lose some protection of the previous object `old`. Returns the reason and the remedy, or
 * NULL if the write is safe. */
const char *bucket_protection_refusal(const struct ufs *u, const struct bucket_headers *old, enum bucket_origin origin);

/* Adds the headers for encryption, class, tags and ACL to a write. copies: the request is CopyObject, which keeps
 * the tags by itself. */
void bucket_protection_write(struct bucket_headers *h, struct ufs_change *c, const struct bucket_names *names,
                             const struct bucket_headers *old, enum bucket_origin origin, bool copies);

/* Returns whether the user has said that the store has no ACLs to keep (acl=none). */
bool bucket_protection_ignores_acls(const struct ufs *u);
