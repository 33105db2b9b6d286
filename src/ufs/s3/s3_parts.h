/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and builds the XML documents of S3's multipart uploads. */
#pragma once

#include "ufs/ufs_impl.h"

#define S3_KEY_MAX 1024

/* Where the next page of parts or uploads begins. All zero: at the start. */
struct s3_marker {
    char at[S3_KEY_MAX + 1]; /* the part's number, or the key, after which the next page begins */
    char upload_id[UFS_UPLOAD_ID_MAX];
};

/* Passes a page of ListParts or ListMultipartUploads to the callback of op's write. Returns 1 when another page
 * follows. Errors: -CV_BAD_MESSAGE the pages make no progress; those of the callback. */
int s3_parts_take_page(struct ufs_op *op, struct text page, struct s3_marker *marker);

/* Builds the body of CompleteMultipartUpload. Errors: -ENOMEM. */
int s3_parts_document(const struct ufs_write *w, struct buf *out);

/* Copies the first ETag of a document, without quotes. */
void s3_parts_etag(struct text document, char *out, size_t size);
