/* SPDX-License-Identifier: Apache-2.0 */
/* Escapes untrusted text for terminals, logs and shells (printable.h). */
#include "base/printable.h"

#include "base/cleanup.h"
#include "base/utf8.h"

#define ESCAPE_BYTES 4u
#define SHELL_PLAIN  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+@%:=,"

/* Returns whether a character is in Unicode's categories Cc, Zl or Zp, or has the property Bidi_Control. */
static bool is_control(uint32_t c)
{
    return c < 0x20 || (c >= 0x7f && c < 0xa0) || c == 0x61c || c == 0x200e || c == 0x200f ||
           (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);
}

/* Returns the length of the character at this offset, or 0 if its first byte must be escaped. */
static size_t printable_at(struct text text, size_t at)
{
    unsigned char p[5] = {};
    memcpy(p, text.p + at, min(text.n - at, sizeof(p) - 1));
    const size_t n = p[0] ? utf8_length(p) : 0;
    uint32_t c = n > 1 ? p[0] & (0x7fu >> n) : p[0];
    for (size_t i = 1; i < n; i++)
        c = c << 6 | (p[i] & 0x3fu);
    return is_control(c) ? 0 : n;
}

size_t printable_copy(struct text text, char *out, size_t size)
{
    size_t length = 0;
    for (size_t at = 0; at < text.n;) {
        const size_t n = printable_at(text, at);
        if (length + (n ?: ESCAPE_BYTES) >= size)
            break;
        if (n)
            memcpy(out + length, text.p + at, n);
        else
            snprintf(out + length, ESCAPE_BYTES + 1, "\\x%02x", (unsigned char)text.p[at]);
        length += n ?: ESCAPE_BYTES;
        at += n ?: 1;
    }
    out[length] = '\0';
    return length;
}

static __attribute__((format(printf, 2, 0))) int format_again(char **ret, const char *format, va_list args)
{
    va_list copy;
    va_copy(copy, args);
    int n = vasprintf(ret, format, copy);
    va_end(copy);
    if (n < 0)
        *ret = NULL;
    return n;
}

/* Formats the text twice, once with the format's newlines replaced. The results differ exactly at those newlines, which
 * tells them from the arguments' newlines. */
char *printable_format(const char *format, va_list args)
{
    char *flat_format cleanup(freep) = strdup(format), *text cleanup(freep) = NULL, *flat cleanup(freep) = NULL;
    if (!flat_format)
        return NULL;
    for (char *p = flat_format; (p = strchr(p, '\n'));)
        *p = ' ';
    const int n = format_again(&text, format, args);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    if (n < 0 || format_again(&flat, flat_format, args) != n)
        return NULL;
#pragma GCC diagnostic pop
    const size_t size = ESCAPE_BYTES * (size_t)n + 1;
    char *out = malloc(size);
    size_t length = 0;
    for (int from = 0, at = 0; out && at <= n; at++) {
        if (at < n && text[at] == flat[at])
            continue;
        length += printable_copy((struct text){text + from, (uint32_t)(at - from)}, out + length, size - length);
        out[length++] = at < n ? '\n' : '\0';
        from = at + 1;
    }
    return out;
}

void print_text(FILE *to, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text cleanup(freep) = printable_format(format, args);
    va_end(args);
    fputs(text ?: "out of memory\n", to);
}

/* Uses $'...' for a word that needs escapes. That has no quote inside, so even a shell that does not know this form
 * runs nothing from the word. */
const char *shell_word(struct text word, char out[SHELL_WORD_SIZE])
{
    bool plain = word.n > 0, escapes = false;
    for (size_t at = 0, n; at < word.n; at += n ?: 1) {
        n = printable_at(word, at);
        escapes |= !n;
        plain &= n && strchr(SHELL_PLAIN, word.p[at]);
    }
    char *to = stpcpy(out, plain ? "" : escapes ? "$'" : "'");
    for (size_t at = 0, n; at < word.n; at += n ?: 1) {
        const unsigned char c = (unsigned char)word.p[at];
        n = printable_at(word, at);
        if ((size_t)(to - out) + ESCAPE_BYTES + sizeof("'") > SHELL_WORD_SIZE)
            return "TOO_LONG";
        if (escapes && (!n || c == '\'' || c == '\\'))
            to += snprintf(to, ESCAPE_BYTES + 1, "\\%03o", c);
        else
            to = c == '\'' ? stpcpy(to, "'\\''") : mempcpy(to, word.p + at, n);
    }
    if (!plain)
        *to++ = '\'';
    *to = '\0';
    return out;
}
