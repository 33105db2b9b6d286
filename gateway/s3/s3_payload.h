/* SPDX-License-Identifier: Apache-2.0 */
/* The body of an S3 request. It is decoded, stored in a file or in memory, and verified against every length and
 * checksum that the client gave. */
#pragma once

#include "gateway/s3/s3_call.h"

/* Checks that x-amz-content-sha256 has a known form. */
int payload_check_hash(struct call *c);
/* Reads the headers. of_content: the checksum headers describe the body. */
int payload_begin(struct call *c, bool of_content);
/* Returns the checksum for which the headers give a value. *ret_value is NULL if there is none. */
int payload_header_checksum(struct call *c, enum checksum_kind *ret_kind, const char **ret_value);

/* Declares that the body is an object or a part of at most `limit` bytes. */
int payload_expect_content(struct call *c, uint64_t limit);
/* Declares that payload_copy() will supply content of this length. */
void payload_expect_copy(struct call *c, uint64_t length, enum checksum_kind kind);
/* Also computes this kind of checksum, unless a kind is already set. Call this before the first byte. */
void payload_compute(struct call *c, enum checksum_kind kind);

int payload_take(struct call *c, const uint8_t *p, size_t n);
int payload_copy(struct call *c, struct curvine_file *from, uint64_t offset);
/* Verifies the body, and sets etag and checksum. */
int payload_end(struct call *c);
void payload_fini(struct call *c);

/* Parses the body as XML. Call this after payload_end(). */
int payload_xml(struct call *c, const char *root, const struct xml **ret);
/* Sets the response headers ETag and x-amz-checksum-*. */
void payload_reply(struct call *c);
