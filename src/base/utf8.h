/* SPDX-License-Identifier: Apache-2.0 */
/* UTF-8 checks, and reading text files as editors save them: with a byte order mark, in UTF-16, or with the line ends
 * of Windows. */
#pragma once

#include "base/text.h"

/* Returns the length of the well-formed UTF-8 sequence at p, or 0 if there is none. p is zero-terminated, and *p is not
 * zero. */
size_t utf8_length(const unsigned char *p);

/* Appends the text of a file as UTF-8 without a byte order mark and with Unix line ends, and then a zero that ret->n
 * does not count. Errors: -EILSEQ the file is not such text, `why` explains that, and *ret_line is the line;
 * -ENOMEM. */
int utf8_read(const void *file, size_t n, struct buf *ret, uint32_t *ret_line, char *why, size_t why_size);

/* Returns the first character of s that resembles another one, such as a no-break space or a typographic quote, or
 * NULL. *ret_name receives its name. */
const char *utf8_lookalike(const char *s, const char **ret_name);
