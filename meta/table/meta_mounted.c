/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the leader's open queries about which directories the mounts' kernels still reference (meta_mounted.h). */
#include "meta/table/meta_mounted.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/hash.h"

/* The limit on open queries times mounts, so that more mounts do not cost the leader more. */
#define RESPONSES_MAX (1u << 22)

void mounted_fini(struct mounted *t)
{
    free(t->queries);
    *t = (struct mounted){0};
}

static struct mounted_slot *slot_of(const struct mounted *t, uint64_t directory)
{
    return &t->queries[hash_u64(directory) % MOUNTED_QUERIES];
}

bool mounted_query(struct mounted *t, uint64_t directory)
{
    if (!t->mounts)
        return true;
    if (!t->queries && !(t->queries = calloc(MOUNTED_QUERIES, sizeof(*t->queries))))
        return false;
    struct mounted_slot *q = slot_of(t, directory);
    const bool has_responses = q->stamp <= t->responded;
    if (q->directory == directory)
        return has_responses;
    if ((has_responses || !q->directory) && (t->stamp - t->responded) * t->mounts < RESPONSES_MAX) {
        q->directory = directory;
        q->stamp = ++t->stamp;
    }
    return false;
}

bool mounted_cancel(const struct mounted *t, uint64_t directory)
{
    struct mounted_slot *q = t->queries ? slot_of(t, directory) : NULL;
    if (!q || !directory || q->directory != directory)
        return false;
    q->directory = 0;
    return true;
}

int mounted_list(const struct mounted *t, uint64_t after, struct buf *to)
{
    int r = 0;
    for (uint32_t k = 0; r == 0 && t->queries && after < t->stamp && k < MOUNTED_QUERIES; k++) {
        const uint64_t directory = t->queries[k].directory;
        uint8_t bytes[sizeof(directory)];
        put_le64(bytes, directory);
        if (directory && t->queries[k].stamp > after)
            r = buf_append(to, bytes, sizeof(bytes));
    }
    return r;
}
