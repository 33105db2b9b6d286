/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Files of NAME=VALUE as people save them: by editors that put a byte order mark first or write UTF-16, with blanks around "=", values in
 * quotes as in a shell or .env, comments on lines of their own or behind a value, "export" in front, ends of lines of Windows.
 */
#pragma once

#include "base/text.h"

/* The file as UTF-8, ended by a zero. It may hold secrets: ret->p is to be wiped. Errors: errno; -EFBIG; -EILSEQ it is no text; the reason
 * is in why. */
int param_file_read(const char *file, struct buf *ret, char *why, size_t size);

/* Take the next line off *text and make it "NAME=VALUE", in place. Returns false at the end. Lines that say nothing are "".
 * On a mistake *ret is NULL and why says which; a value is never repeated there. */
bool param_file_line(char **text, const char **ret, const char **why);
