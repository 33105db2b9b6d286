/* SPDX-License-Identifier: Apache-2.0 */
/* Percent-encodes and decodes the parts of URLs (RFC 3986). */
#include "ufs/ufs_url.h"

#include <ctype.h>
#include <stdio.h>

int url_encode(struct text p, bool keep_slashes, struct buf *out)
{
    int r = buf_reserve(out, (size_t)p.n * 3 + 1);
    if (r < 0)
        return r;
    char *to = (char *)out->p + out->n, *start = to;
    for (uint32_t i = 0; i < p.n; i++) {
        unsigned char c = (unsigned char)p.p[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
                     c == '.' || c == '_' || c == '~' || (c == '/' && keep_slashes);
        if (plain)
            *to++ = (char)c;
        else
            to += sprintf(to, "%%%02X", c);
    }
    *to = '\0';
    out->n += (size_t)(to - start);
    return 0;
}

static int hex_digit_value(char c)
{
    return c >= '0' && c <= '9'                                                   ? c - '0'
           : tolower((unsigned char)c) >= 'a' && tolower((unsigned char)c) <= 'f' ? tolower((unsigned char)c) - 'a' + 10
                                                                                  : -1;
}

size_t url_decode(char *p, size_t n)
{
    char *to = p;
    for (size_t i = 0; i < n; i++) {
        if (p[i] == '%' && i + 2 < n && hex_digit_value(p[i + 1]) >= 0 && hex_digit_value(p[i + 2]) >= 0) {
            *to++ = (char)(hex_digit_value(p[i + 1]) << 4 | hex_digit_value(p[i + 2]));
            i += 2;
        } else {
            *to++ = p[i];
        }
    }
    return (size_t)(to - p);
}

size_t url_decode_form(char *p, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (p[i] == '+')
            p[i] = ' ';
    return url_decode(p, n);
}
