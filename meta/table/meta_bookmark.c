/* SPDX-License-Identifier: Apache-2.0 */
/* A small table of the places where removals of trees have stopped (meta_bookmark.h). */
#include "meta/table/meta_bookmark.h"

#include <assert.h>
#include <string.h>

static uint32_t find(const struct bookmarks *b, uint64_t directory)
{
    uint32_t i = 0;
    while (i < BOOKMARKS && b->directories[i] != directory)
        i++;
    return i;
}

struct text bookmark_get(const struct bookmarks *b, uint64_t directory)
{
    const uint32_t i = find(b, directory);
    return i < BOOKMARKS ? (struct text){b->all[i].path, b->all[i].n} : TEXT("");
}

void bookmark_set(struct bookmarks *b, uint64_t directory, struct text path)
{
    assert(directory && path.n <= BOOKMARK_PATH_MAX);
    uint32_t i = find(b, directory);
    if (i == BOOKMARKS && !path.n)
        return;
    if (i == BOOKMARKS && (i = find(b, 0)) == BOOKMARKS)
        i = b->next++ % BOOKMARKS;
    b->directories[i] = path.n ? directory : 0;
    b->all[i].n = path.n;
    memcpy(b->all[i].path, path.p, path.n);
}
