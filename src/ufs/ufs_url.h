/* SPDX-License-Identifier: Apache-2.0 */
/* Percent-encoding in URLs (RFC 3986). */
#pragma once

#include "base/text.h"

/* Appends p with all but A-Z a-z 0-9 - . _ ~ encoded; a zero follows it. Errors: -ENOMEM. */
int url_encode(struct text p, bool keep_slashes, struct buf *out);

/* Both decode in place and return the new length. In a form, as in the keys of an S3 listing, '+' is a space. */
size_t url_decode(char *p, size_t n);
size_t url_decode_form(char *p, size_t n);
