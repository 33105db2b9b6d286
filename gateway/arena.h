/* SPDX-License-Identifier: Apache-2.0 */
/* An arena allocator, whose memory is freed all at once, and string helpers. Nothing here returns an allocation error:
 * the process exits when memory runs out. */
#pragma once

#include "base/cleanup.h"
#include "base/text.h"

void must(int r);
void *must_have(void *p);

/* put() and put_text() append to a buffer, and terminate it with a zero byte. */
#define put(b, ...) must(buf_printf(b, __VA_ARGS__))
void put_text(struct buf *b, struct text t);

static inline struct text text_in(const struct buf *b)
{
    return (struct text){b->n ? (const char *)b->p : "", (uint32_t)b->n};
}

static inline bool begins(const char *s, const char *start)
{
    return strncmp(s, start, strlen(start)) == 0;
}

/* Returns whether two strings are equal. s may be NULL. */
static inline bool equals(const char *s, const char *other)
{
    return s && strcmp(s, other) == 0;
}

/* Parses a number of only decimal digits, up to INT64_MAX. s may be NULL. */
bool parse_number(const char *s, uint64_t *ret);
bool is_utf8(const char *s);
/* Returns whether two hex digits follow each percent sign. */
bool is_percent_encoded(const char *s);

/* A zeroed arena is empty. Only one thread may use it at a time. */
struct arena {
    struct arena_block *last;
};

void arena_release(struct arena *a);
void *arena_take(struct arena *a, size_t n); /* returns n zeroed bytes */
char *arena_copy(struct arena *a, struct text t);
char *arena_printf(struct arena *a, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Percent-encodes everything except letters, digits and - . _ ~ */
char *arena_encode(struct arena *a, const char *s, bool keep_slashes);
/* Decodes percent-encoding. In a form, '+' is a space. Returns NULL if the result contains a zero byte. */
char *arena_decode(struct arena *a, struct text t, bool form);

/* A list of names and values in an arena. The strings are borrowed. */
struct fields {
    struct field {
        const char *name, *value;
    } * items;
    uint32_t n, capacity;
};

#define fields_for_each(f, all) for (const struct field *f = (all)->items; f && f < (all)->items + (all)->n; f++)

void fields_add(struct fields *all, struct arena *a, const char *name, const char *value);
/* Replaces the first field of that name. A NULL value removes it. */
void fields_set(struct fields *all, struct arena *a, const char *name, const char *value);
/* Returns the first value of that name, or NULL. */
const char *fields_get(const struct fields *all, const char *name);
/* Adds the fields of a query such as "a=1&b". Returns false if one contains a zero byte. */
bool fields_parse_query(struct fields *all, struct arena *a, const char *query);
