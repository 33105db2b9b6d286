/* SPDX-License-Identifier: Apache-2.0 */
/* Quotes and escapes strings for JSON (json.h). */
#include "conf/json.h"

int json_write_text(struct buf *out, const char *s)
{
    int r = buf_append(out, "\"", 1);
    for (const unsigned char *p = (const unsigned char *)s; r == 0 && *p;) {
        size_t n = utf8_length(p);
        if (n == 0)
            r = buf_append(out, "\xef\xbf\xbd", 3);
        else if (*p == '"' || *p == '\\')
            r = buf_printf(out, "\\%c", *p);
        else if (*p < 0x20 || *p == 0x7f)
            r = buf_printf(out, "\\u%04x", *p);
        else
            r = buf_append(out, p, n);
        p += n ? n : 1;
    }
    return r < 0 ? r : buf_append(out, "\"", 1);
}
