/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The S3 protocol. A bucket is a directory below gateway.root, and a key is a path below the bucket. The files, from
 * the top down:
 *
 *      s3_router.c      authentication, and the choice of the operation
 *      s3_bucket.c      buckets
 *      s3_complete.c    completing a multipart upload
 *      s3_multipart.c   the other operations on multipart uploads
 *      s3_write.c       PUT, copy, delete
 *      s3_tags.c        tags
 *      s3_listing.c     the listings
 *      s3_read.c        GET, HEAD
 *      s3_staging.c     how multipart uploads are stored
 *      s3_walk.c        keys in S3's order
 *      s3_payload.c     receiving and verifying the body of a request
 *      s3_object.c      how objects are stored
 *      s3_call.c        a request's context, and responses
 *
 * These files need no cluster, and tests/fuzz fuzzes them: s3_chunks.c, s3_signature.c, s3_checksum.c, s3_xml.c,
 * s3_fault.c.
 */
#pragma once

#include "gateway/exchange.h"

void s3_begin(struct exchange *x);
/* Removes expired multipart uploads from the buckets of this key. */
void s3_tidy(struct account *a);
