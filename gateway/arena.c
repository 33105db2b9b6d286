/* SPDX-License-Identifier: Apache-2.0 */
/* The arena allocator and the string helpers of the gateway (arena.h). */
#include "gateway/arena.h"

#include <ctype.h>
#include <errno.h>
#include <stdalign.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include "base/log.h"
#include "base/utf8.h"
#include "ufs/ufs_url.h"

#define BLOCK_BYTES 4000u

struct arena_block {
    struct arena_block *before;
    size_t used, capacity;
    alignas(max_align_t) char bytes[];
};

void must(int r)
{
    if (r < 0)
        log_fatal(r, "allocate memory");
}

void *must_have(void *p)
{
    if (!p)
        log_fatal(-ENOMEM, "allocate memory");
    return p;
}

void put_text(struct buf *b, struct text t)
{
    must(buf_reserve(b, (size_t)t.n + 1));
    must(buf_append(b, t.p, t.n));
    b->p[b->n] = '\0';
}

bool parse_number(const char *s, uint64_t *ret)
{
    if (!s || !*s || s[strspn(s, "0123456789")])
        return false;
    uint64_t n = strtoull(s, NULL, 10);
    if (n <= INT64_MAX)
        *ret = n;
    return n <= INT64_MAX;
}

bool is_utf8(const char *s)
{
    for (size_t n; *s; s += n)
        if (!(n = (unsigned char)*s < 0x80 ? 1 : utf8_length((const unsigned char *)s)))
            return false;
    return true;
}

bool is_percent_encoded(const char *s)
{
    for (; (s = strchr(s, '%')); s++)
        if (!isxdigit((unsigned char)s[1]) || !isxdigit((unsigned char)s[2]))
            return false;
    return true;
}

void arena_release(struct arena *a)
{
    for (struct arena_block *b; (b = a->last); free(b))
        a->last = b->before;
}

void *arena_take(struct arena *a, size_t n)
{
    struct arena_block *b = a->last;
    n = (n + alignof(max_align_t) - 1) / alignof(max_align_t) * alignof(max_align_t);
    if (!b || b->capacity - b->used < n) {
        size_t capacity = max(n, (size_t)BLOCK_BYTES);
        b = must_have(malloc(sizeof(*b) + capacity));
        *b = (struct arena_block){.before = a->last, .capacity = capacity};
        a->last = b;
    }
    b->used += n;
    return memset(b->bytes + b->used - n, 0, n);
}

char *arena_copy(struct arena *a, struct text t)
{
    char *copy = arena_take(a, (size_t)t.n + 1);
    return t.n ? memcpy(copy, t.p, t.n) : copy;
}

char *arena_printf(struct arena *a, const char *format, ...)
{
    char first[256];
    va_list args;
    va_start(args, format);
    size_t n = (size_t)vsnprintf(first, sizeof(first), format, args);
    va_end(args);
    if (n < sizeof(first))
        return arena_copy(a, (struct text){first, (uint32_t)n});
    char *all = arena_take(a, n + 1);
    va_start(args, format);
    vsnprintf(all, n + 1, format, args);
    va_end(args);
    return all;
}

char *arena_encode(struct arena *a, const char *s, bool keep_slashes)
{
    struct buf b cleanup(buf_fini) = {};
    must(url_encode(text_of(s), keep_slashes, &b));
    return arena_copy(a, text_in(&b));
}

char *arena_decode(struct arena *a, struct text t, bool form)
{
    char *s = arena_copy(a, t);
    size_t n = form ? url_decode_form(s, t.n) : url_decode(s, t.n);
    s[n] = '\0';
    return strlen(s) == n ? s : NULL;
}

void fields_add(struct fields *all, struct arena *a, const char *name, const char *value)
{
    if (all->n == all->capacity) {
        all->capacity = max(2 * all->capacity, 16u);
        struct field *items = arena_take(a, all->capacity * sizeof(*items));
        all->items = all->n ? memcpy(items, all->items, all->n * sizeof(*items)) : items;
    }
    all->items[all->n++] = (struct field){name, value};
}

void fields_set(struct fields *all, struct arena *a, const char *name, const char *value)
{
    for (uint32_t i = 0; i < all->n; i++) {
        if (strcmp(all->items[i].name, name) != 0)
            continue;
        all->items[i].value = value;
        if (!value)
            all->items[i] = all->items[--all->n];
        return;
    }
    if (value)
        fields_add(all, a, name, value);
}

const char *fields_get(const struct fields *all, const char *name)
{
    fields_for_each (f, all)
        if (strcmp(f->name, name) == 0)
            return f->value;
    return NULL;
}

bool fields_parse_query(struct fields *all, struct arena *a, const char *query)
{
    for (const char *p = query; *p; p += *p == '&') {
        uint32_t n = (uint32_t)strcspn(p, "&"), name_n = (uint32_t)strcspn(p, "&="), skip = min(name_n + 1, n);
        const char *name = arena_decode(a, (struct text){p, name_n}, true);
        const char *value = arena_decode(a, (struct text){p + skip, n - skip}, true);
        if (!name || !value)
            return false;
        if (n)
            fields_add(all, a, name, value);
        p += n;
    }
    return true;
}
