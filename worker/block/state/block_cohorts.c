/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the mean time of use of blocks that are not in memory (block_cohorts.h). */
#include "worker/block/state/block_cohorts.h"

#include <string.h>

#include "base/data/search.h"

#define COHORT_PART 128u /* a cohort with this part of the capacity takes no later ids */

void block_cohorts_init(struct block_cohorts *c, uint64_t next_id, uint64_t bytes)
{
    c->all[0] = (struct block_cohort){.last_id = next_id, .bytes = bytes};
    c->all[1] = (struct block_cohort){.first_id = next_id};
    c->count = 2;
}

struct block_cohort *block_cohorts_find(struct block_cohorts *c, uint64_t id)
{
    return &c->all[search_first(i, c->count, c->all[i].first_id > id) - 1];
}

static void join(struct block_cohort *k, const struct block_cohort *more)
{
    const double share = more->bytes ? (double)more->bytes / (double)(k->bytes + more->bytes) : 0;
    k->used += (uint64_t)(int64_t)(share * (double)(int64_t)(more->used - k->used));
    k->used_s = max(k->used_s, more->used_s);
    k->bytes += more->bytes;
    k->awaited_bytes += more->awaited_bytes;
    k->last_id = max(k->last_id, more->last_id);
}

/* Join the two smallest neighbours. The first cohort stays apart. */
static void make_space(struct block_cohorts *c)
{
    struct block_cohort *least = &c->all[1], *end = c->all + c->count--;
    for (struct block_cohort *k = least; k + 1 < end; k++)
        least = k[0].bytes + k[1].bytes < least[0].bytes + least[1].bytes ? k : least;
    join(least, least + 1);
    memmove(least + 1, least + 2, (size_t)(end - least - 2) * sizeof(*least));
}

void block_cohorts_add(struct block_cohorts *c, uint64_t id, uint64_t bytes, const struct block_heat *h,
                       uint64_t capacity)
{
    if (c->count == BLOCK_COHORTS_MAX)
        make_space(c);
    struct block_cohort *k = block_cohorts_find(c, id);
    if (id > k->last_id && k->bytes > capacity / COHORT_PART) {
        k++;
        memmove(k + 1, k, (size_t)(c->all + c->count++ - k) * sizeof(*k));
        *k = (struct block_cohort){.first_id = id};
    }
    join(k, &(struct block_cohort){id, id, bytes, h->used, h->used_s, h->awaited ? bytes : 0});
}

struct block_heat block_cohort_remove(struct block_cohort *k, uint64_t chunks, uint64_t bytes)
{
    const struct block_heat h = block_cohort_heat(k, chunks);
    k->bytes -= min(k->bytes, bytes);
    k->awaited_bytes = min(k->awaited_bytes - min(k->awaited_bytes, h.awaited ? bytes : 0), k->bytes);
    return h;
}
