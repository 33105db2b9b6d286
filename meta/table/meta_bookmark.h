/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bookmarks remember where the removal of a tree has stopped, so that the next step begins there. Otherwise each step
 * would pass all deleted names again, and the removal would take quadratic time.
 *
 * A bookmark is a hint in the leader's memory. It may be lost, and names before it may come back. Owner: the apply
 * thread; readers hold the shared lock.
 */
#pragma once

#include <stdint.h>

#include "base/text.h"

#define BOOKMARKS         64
#define BOOKMARK_PATH_MAX 1024

struct bookmarks {
    uint64_t directories[BOOKMARKS]; /* 0: the bookmark is free */
    struct bookmark {
        uint32_t n;
        char path[BOOKMARK_PATH_MAX];
    } all[BOOKMARKS];
    uint32_t next; /* the bookmark to replace when none is free */
};

/* Returns the bookmarked path below the directory; empty if there is none. It is valid until the next
 * bookmark_set(). */
struct text bookmark_get(const struct bookmarks *b, uint64_t directory);
/* Sets the directory's bookmark. An empty path removes it. */
void bookmark_set(struct bookmarks *b, uint64_t directory, struct text path);
