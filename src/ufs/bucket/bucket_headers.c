/* SPDX-License-Identifier: Apache-2.0 */
/* A list of HTTP header lines in one buffer (bucket_headers.h). */
#include "ufs/bucket/bucket_headers.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/log.h"

void bucket_headers_add(struct bucket_headers *h, const char *format, ...)
{
    char *line;
    va_list args;
    va_start(args, format);
    int n = vasprintf(&line, format, args);
    va_end(args);
    if (n < 0 || buf_append(&h->lines, line, (size_t)n + 1) < 0)
        log_fatal(-ENOMEM, "build a request");
    free(line);
    h->count++;
}

void bucket_headers_clear(struct bucket_headers *h)
{
    h->lines.n = h->count = 0;
    h->incomplete = false;
}

const char *bucket_headers_next(const struct bucket_headers *h, const char *line)
{
    const char *first = (const char *)h->lines.p;
    size_t at = line ? (size_t)(line - first) + strlen(line) + 1 : 0;
    return at < h->lines.n ? first + at : NULL;
}

/* `name` may also be a whole line "name: value". */
const char *bucket_headers_value(const struct bucket_headers *h, const char *name)
{
    size_t n = strcspn(name, ":");
    for (const char *line = NULL; (line = bucket_headers_next(h, line));)
        if (strncmp(line, name, n) == 0 && line[n] == ':')
            return line + n + 2;
    return "";
}

void bucket_headers_remove(struct bucket_headers *h, const char *name)
{
    for (size_t at = 0, n; at < h->lines.n; at += n) {
        char *line = (char *)h->lines.p + at;
        n = strlen(line) + 1;
        if (ufs_begins(line, name) && line[strlen(name)] == ':') {
            memmove(line, line + n, h->lines.n - at - n);
            h->lines.n -= n;
            h->count--;
            return;
        }
    }
}

void bucket_headers_set(struct bucket_headers *h, const char *name, const char *value)
{
    bucket_headers_remove(h, name);
    if (*value)
        bucket_headers_add(h, "%s: %s", name, value);
}

void bucket_lower(struct text name, char *out, size_t size)
{
    const size_t n = min((size_t)name.n, size - 1);
    for (size_t i = 0; i < n; i++)
        out[i] = (char)tolower((unsigned char)name.p[i]);
    out[n] = '\0';
}
