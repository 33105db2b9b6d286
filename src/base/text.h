/* SPDX-License-Identifier: Apache-2.0 */
/* Strings and buffers. A struct text borrows bytes, such as names, values and decoded fields, and is not
 * zero-terminated. A struct buf is a buffer that grows. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

struct text {
    const char *p;
    uint32_t n;
};

#define TEXT(literal) ((struct text){"" literal, sizeof(literal) - 1})
#define TEXT_FMT      "%.*s"
#define TEXT_ARG(t)   (int)(t).n, (t).p

static inline struct text text_of(const char *s)
{
    return (struct text){s, s ? (uint32_t)strlen(s) : 0};
}

static inline bool text_equal(struct text a, struct text b)
{
    return a.n == b.n && (a.n == 0 || memcmp(a.p, b.p, a.n) == 0);
}

/* Compares bytewise, with a prefix first. This is the order of keys in RocksDB. */
static inline int text_compare(struct text a, struct text b)
{
    uint32_t n = a.n < b.n ? a.n : b.n;
    int c = n ? memcmp(a.p, b.p, n) : 0;
    return c ? c : (a.n > b.n) - (a.n < b.n);
}

/* A growable buffer. A zeroed struct is empty. Free it with buf_fini(). */
struct buf {
    uint8_t *p;
    size_t n, capacity;
};

void buf_fini(struct buf *b);

/* Reserves capacity for `extra` more bytes. Errors: -ENOMEM. */
int buf_reserve(struct buf *b, size_t extra);

/* Appends n bytes. Errors: -ENOMEM, and then nothing is appended. */
int buf_append(struct buf *b, const void *p, size_t n);

/* Appends formatted text (without the final zero). Errors: -ENOMEM. */
int buf_printf(struct buf *b, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Parses a size: "64MiB", "10G" (G = GiB), "4096". Errors: -EINVAL out of range or malformed. */
int parse_size(const char *s, uint64_t *ret);

/* Parses a duration into ms: "10ms", "3s", "5m", "2h", "7d". A bare number is milliseconds. */
int parse_duration_ms(const char *s, uint64_t *ret);

/* Formats a size such as "1.5 GiB" into `out` (at least 16 bytes). Returns `out`. */
char *format_size(uint64_t bytes, char *out, size_t size);
