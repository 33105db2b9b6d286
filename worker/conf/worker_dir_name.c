/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses how the configuration writes a data directory. This is separate from worker_dir.c, since checking a
 * configuration needs no store.
 */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "worker/conf/worker_dir.h"

int worker_dir_parse(const char *text, struct worker_dir *ret)
{
    struct worker_dir d = {.kind = BLOCK_SSD};
    const char *path = text;
    if (text[0] == '[') {
        const char *end = strchr(text, ']');
        char inside[64];
        if (!end || (size_t)(end - text) > sizeof(inside))
            return -EINVAL;
        snprintf(inside, sizeof(inside), "%.*s", (int)(end - text - 1), text + 1);
        path = end + 1;
        char *size = strchr(inside, ':');
        if (size)
            *size++ = 0;
        enum tier tier;
        d.kind_given = tier_parse(text_of(inside), &tier) == 0;
        if (d.kind_given) {
            d.kind = (enum block_kind)tier;
        } else if (inside[0]) {
            if (isalpha((unsigned char)inside[0]))
                return -ENODEV;
            if (size)
                return -EINVAL;
            size = inside;
        }
        if (size && *size && parse_size(size, &d.capacity_bytes) < 0)
            return -EINVAL;
    }
    path += strspn(path, " ");
    if (!path[0] || path[0] == '~')
        return -EINVAL;
    if (snprintf(d.path, sizeof(d.path), "%s", path) >= (int)sizeof(d.path))
        return -ENAMETOOLONG;
    *ret = d;
    return 0;
}

/* Returns the next component of *path, and advances *path. It skips ".". */
static struct text next_name(const char **path)
{
    struct text name;
    do {
        name.p = *path + strspn(*path, "/");
        name.n = (uint32_t)strcspn(name.p, "/");
        *path = name.p + name.n;
    } while (text_equal(name, TEXT(".")));
    return name;
}

static bool texts_overlap(const char *a, const char *b)
{
    if ((a[0] == '/') != (b[0] == '/'))
        return false;
    for (;;) {
        struct text x = next_name(&a), y = next_name(&b);
        if (!x.n || !y.n || !text_equal(x, y))
            return !x.n || !y.n;
    }
}

bool worker_dirs_overlap(const char *a, const char *b)
{
    char *real_a cleanup(freep) = realpath(a, NULL), *real_b cleanup(freep) = realpath(b, NULL);
    return texts_overlap(real_a ?: a, real_b ?: b) || texts_overlap(a, b);
}
