/* SPDX-License-Identifier: Apache-2.0 */
/* Escapes untrusted text, such as names and the errors of stores, for a terminal, a log or a shell. Control characters,
 * direction marks, line separators and bytes that are not UTF-8 are shown as \xNN. */
#pragma once

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"

/* Writes whole characters while they fit, and a zero. Returns the length. 4 * text.n + 1 bytes always suffice. */
size_t printable_copy(struct text text, char *out, size_t size);

/* Formats a text and escapes it. Newlines in the format stay, and those in the arguments are escaped. The caller frees
 * the result; NULL: no memory. */
char *printable_format(const char *format, va_list args) __attribute__((format(printf, 1, 0)));
/* Like fprintf(), but escapes the arguments as printable_format() does. */
void print_text(FILE *to, const char *format, ...) __attribute__((format(printf, 2, 3)));

#define SHELL_WORD_SIZE 4608

/* Returns one printable word for a printed command, quoted if a shell needs that. A word that does not fit becomes
 * TOO_LONG. */
const char *shell_word(struct text word, char out[SHELL_WORD_SIZE]);
/* The result of these macros is valid until the end of the enclosing block. */
#define SHELL_TEXT(text) shell_word(text, (char[SHELL_WORD_SIZE]){})
#define SHELL(string)    SHELL_TEXT(text_of(string))
