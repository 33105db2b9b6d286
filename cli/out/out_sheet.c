/* SPDX-License-Identifier: Apache-2.0 */
/* Buffers the output of tables, and writes it to the stream in large writes. After an error nothing more is written,
 * and the error is kept. */
#include <errno.h>

#include "cli/out/out_internal.h"

#define SHEET_BYTES (64u << 10)

int out_sheet_flush(struct out_sheet *s)
{
    errno = 0;
    if (!s->error && (fwrite(s->text.p, 1, s->text.n, s->to) != s->text.n || fflush(s->to) != 0))
        s->error = errno ? -errno : -EIO;
    s->text.n = 0;
    return s->error;
}

void out_no_memory(struct out_sheet *s)
{
    s->error = s->error ? s->error : -ENOMEM;
}

void out_put(struct out_sheet *s, const char *p, size_t n)
{
    if (s->error)
        return;
    if (buf_append(&s->text, p, n) < 0)
        s->error = -ENOMEM;
    else if (s->text.n >= SHEET_BYTES)
        (void)out_sheet_flush(s);
}

void out_puts(struct out_sheet *s, const char *text)
{
    out_put(s, text, strlen(text));
}

void out_blanks(struct out_sheet *s, int n)
{
    static const char blanks[] = "                                                                ";
    for (; n > 0; n -= (int)sizeof(blanks) - 1)
        out_put(s, blanks, min((size_t)n, sizeof(blanks) - 1));
}

void out_sheet_fini(struct out_sheet *s)
{
    buf_fini(&s->text);
}
