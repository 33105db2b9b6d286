/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads files of NAME=VALUE lines as people save them. It accepts a byte order mark, UTF-16, blanks around "=", quoted
 * values as in a shell or .env, comments on separate lines or after a value, a leading "export", and Windows line ends.
 */
#pragma once

#include "base/text.h"

/* Reads the file as zero-terminated UTF-8. It may hold secrets, so the caller must wipe ret->p. Errors, with the reason
 * in why: errno; -EFBIG; -EILSEQ the file is not text. */
int param_file_read(const char *file, struct buf *ret, char *why, size_t size);

/* Takes the next line off *text and normalizes it in place to "NAME=VALUE". Returns false at the end. Blank lines and
 * comments become "". On a syntax error *ret is NULL and why has the reason, which never quotes a value. */
bool param_file_line(char **text, const char **ret, const char **why);
