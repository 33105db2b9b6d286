/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a list of HTTP headers: those of a request to a bucket, or those that describe an object (ufs_write.h). */
#pragma once

#include "ufs/ufs_text.h"

#define BUCKET_META       "x-amz-meta-"
#define BUCKET_CLASS      "x-amz-storage-class"
#define BUCKET_TAGS       "x-amz-tagging"
#define BUCKET_ENCRYPTION "x-amz-server-side-encryption"
#define BUCKET_KMS_KEY    BUCKET_ENCRYPTION "-aws-kms-key-id"
#define BUCKET_ACL        "x-amz-acl"
#define BUCKET_GRANT      "x-amz-grant-"
#define BUCKET_CHECKSUM   "x-amz-checksum-"
#define BUCKET_MD5        "cv-content-md5" /* the MD5 of a whole object, where the writer must set it */
/* An internal header: the steps of the object's write that remain, in the dialect's own format. */
#define BUCKET_UNFINISHED "cv-unfinished"

/* Lines "name: value", a zero after each. */
struct bucket_headers {
    struct buf lines;
    unsigned count;
    bool incomplete; /* in a response: the object has further metadata that the service did not send */
};

void bucket_headers_add(struct bucket_headers *h, const char *format, ...) __attribute__((format(printf, 2, 3)));
void bucket_headers_clear(struct bucket_headers *h);
/* Returns the line after `line`, or the first if `line` is NULL. Returns NULL after the last. */
const char *bucket_headers_next(const struct bucket_headers *h, const char *line);
/* Returns the value of a header, or "" if it is missing. */
const char *bucket_headers_value(const struct bucket_headers *h, const char *name);

void bucket_headers_set(struct bucket_headers *h, const char *name, const char *value); /* "" removes the header */
void bucket_headers_remove(struct bucket_headers *h, const char *name);

static inline const char *bucket_line_value(const char *line)
{
    const char *colon = strchrnul(line, ':');
    return *colon ? colon + strlen(": ") : colon;
}

/* Copies a name in lower case, truncated to `size`. */
void bucket_lower(struct text name, char *out, size_t size);
