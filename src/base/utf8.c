/* SPDX-License-Identifier: Apache-2.0 */
/* Validates UTF-8, and decodes text files (utf8.h). */
#include "base/utf8.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"

/* Follows RFC 3629, which allows no overlong forms and no surrogates. */
size_t utf8_length(const unsigned char *p)
{
    if (p[0] < 0x80)
        return 1;
    size_t n = p[0] >= 0xf0 ? 4 : p[0] >= 0xe0 ? 3 : 2;
    if (p[0] < 0xc2 || p[0] > 0xf4)
        return 0;
    unsigned char low = 0x80, high = 0xbf;
    if (p[0] == 0xe0)
        low = 0xa0;
    else if (p[0] == 0xed)
        high = 0x9f;
    else if (p[0] == 0xf0)
        low = 0x90;
    else if (p[0] == 0xf4)
        high = 0x8f;
    for (size_t i = 1; i < n; i++, low = 0x80, high = 0xbf)
        if (p[i] < low || p[i] > high) /* this also stops at the string's terminating zero */
            return 0;
    return n;
}

/* ---- files ---- */

static int append_character(struct buf *b, uint32_t c)
{
    uint8_t out[4];
    size_t n = c < 0x80 ? 1 : c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;
    static const uint8_t first[] = {0, 0, 0xc0, 0xe0, 0xf0};
    for (size_t i = n; i-- > 1; c >>= 6)
        out[i] = (uint8_t)(0x80 | (c & 0x3f));
    out[0] = (uint8_t)(first[n] | c);
    return buf_append(b, out, n);
}

static uint32_t unit(const uint8_t *p, bool big)
{
    return big ? (uint32_t)p[0] << 8 | p[1] : (uint32_t)p[1] << 8 | p[0];
}

/* Converts UTF-16 to UTF-8. Invalid UTF-16 becomes a byte that is invalid in UTF-8, so that utf8_read() reports it
 * with its line. */
static int from_utf16(const uint8_t *p, size_t n, bool big, struct buf *ret)
{
    int r = 0;
    for (size_t i = 0; r == 0 && i + 1 < n; i += 2) {
        uint32_t c = unit(p + i, big), low = 0;
        if (c >= 0xd800 && c < 0xdc00 && i + 3 < n)
            low = unit(p + i + 2, big);
        if (low >= 0xdc00 && low < 0xe000) {
            c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
            i += 2;
        }
        r = c >= 0xd800 && c < 0xe000 ? buf_append(ret, "\xff", 1) : append_character(ret, c);
    }
    return r == 0 && n % 2 ? buf_append(ret, "\xff", 1) : r;
}

/* Removes the byte order mark, and converts UTF-16. That is recognized by its mark, or by the zero bytes of its ASCII
 * characters. */
static int decode(const uint8_t *p, size_t n, struct buf *ret)
{
    if (n >= 3 && memcmp(p, "\xef\xbb\xbf", 3) == 0)
        return buf_append(ret, p + 3, n - 3);
    bool marked = n >= 2 && ((p[0] == 0xff && p[1] == 0xfe) || (p[0] == 0xfe && p[1] == 0xff));
    if (marked)
        return from_utf16(p + 2, n - 2, p[0] == 0xfe, ret);
    if (n >= 2 && !p[0] != !p[1])
        return from_utf16(p, n, !p[0], ret);
    return buf_append(ret, p, n);
}

int utf8_read(const void *file, size_t n, struct buf *ret, uint32_t *ret_line, char *why, size_t why_size)
{
    struct buf text cleanup(buf_fini) = {};
    int r = decode(file, n, &text);
    if (r == 0)
        r = buf_append(&text, "", 1);
    if (r == 0)
        r = buf_reserve(ret, text.n);
    if (r < 0)
        return r;
    uint8_t *to = ret->p + ret->n;
    *ret_line = 1;
    for (const uint8_t *p = text.p, *end = text.p + text.n - 1; p < end;) {
        size_t length = *p ? utf8_length(p) : 0;
        if (length == 0) {
            snprintf(why, why_size,
                     *p ? "byte 0x%02x is not UTF-8: the file is in another encoding; save it as UTF-8"
                        : "byte 0x%02x: this is no text file",
                     *p);
            return -EILSEQ;
        }
        if (*p == '\r') {
            p += p[1] == '\n' ? 2 : 1;
            *to++ = '\n';
        } else {
            memcpy(to, p, length);
            to += length;
            p += length;
        }
        *ret_line += to[-1] == '\n';
    }
    *to = 0;
    ret->n = (size_t)(to - ret->p);
    return 0;
}

const char *utf8_lookalike(const char *s, const char **ret_name)
{
    static const struct {
        const char *character, *name;
    } known[] = {
        {"\u00a0", "a no-break space"},       {"\u202f", "a no-break space"},
        {"\u3000", "a wide space"},           {"\u200b", "an invisible character"},
        {"\u200e", "an invisible character"}, {"\ufeff", "an invisible character"},
        {"\u201c", "a typographic quote"},    {"\u201d", "a typographic quote"},
        {"\u201e", "a typographic quote"},    {"\u2018", "a typographic quote"},
        {"\u2019", "a typographic quote"},    {"\u00ab", "a typographic quote"},
        {"\u2013", "a typographic dash"},     {"\u2014", "a typographic dash"},
        {"\uff1a", "a wide colon"},
    };
    const char *first = NULL;
    for (size_t i = 0; i < array_size(known); i++) {
        const char *at = strstr(s, known[i].character);
        if (at && (!first || at < first)) {
            first = at;
            *ret_name = known[i].name;
        }
    }
    return first;
}
