/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the store's fees that the cache has saved (store_savings.h). A file of up to 1 MiB counts as fully read at
 * each open. Only the high estimate includes reads that the kernel's page cache or FUSE passthrough has served. */
#include "attachment/store_savings.h"

#include "base/cleanup.h"

#define LIST_NAMES  1000
#define RANGE_BYTES (1u << 20)

void store_served_add(struct rec_served *to, const struct rec_served *more)
{
    to->opens += more->opens;
    to->opened_bytes += more->opened_bytes;
    to->read_bytes += more->read_bytes;
    to->jumps += more->jumps;
    to->fetched_bytes += more->fetched_bytes;
}

static uint64_t cost_of(const struct store_prices *prices, uint64_t gets, uint64_t heads, uint64_t lists,
                        uint64_t bytes)
{
    const union store_usage u = {.requests = {[UFS_GET] = {gets}, [UFS_HEAD] = {heads}, [UFS_LIST] = {lists}},
                                 .downloaded = bytes};
    return store_cost(prices, &u);
}

static uint64_t cost_of_reads(const struct store_prices *prices, union store_usage u)
{
    for (int o = 0; o < OUTCOMES; o++)
        u.requests[UFS_PUT][o] = u.requests[UFS_POST][o] = u.requests[UFS_DELETE][o] = 0;
    u.uploaded = 0;
    return store_cost(prices, &u);
}

/* Returns the fraction of the store's usage that the reads in `part` are charged for. They pay for their own cache
 * misses. Downloads that no miss has caused (loads, prefetching, listings) are shared by the bytes read. */
static double share_of(const union store_usage *usage, const struct rec_served *all, const struct rec_served *part)
{
    const double fetched = (double)max(max(usage->downloaded, all->fetched_bytes), (uint64_t)1);
    const double of_reads = all->read_bytes ? (double)part->read_bytes / (double)all->read_bytes : 0;
    return ((double)part->fetched_bytes + (fetched - (double)all->fetched_bytes) * of_reads) / fetched;
}

struct rec_savings store_savings(const struct store_prices *prices, const union store_usage *usage,
                                 const struct rec_served *all, const struct rec_served *part)
{
    const double share = part == all ? 1 : share_of(usage, all, part);
    const uint64_t gets = part->opens + part->jumps, lists = (part->opens + LIST_NAMES - 1) / LIST_NAMES;
    const uint64_t our_lists = lists ? (uint64_t)(share * (double)store_usage_requests(usage, UFS_LIST, OUTCOMES)) : 0;
    return (struct rec_savings){
        .subtree = part->subtree,
        .read_bytes = part->read_bytes,
        .fetched_bytes = (uint64_t)(share * (double)usage->downloaded),
        .direct_low =
            cost_of(prices, part->opens, 0, 0, part->read_bytes - min(part->read_bytes / 2, part->jumps * RANGE_BYTES)),
        .direct = cost_of(prices, gets, 0, lists, part->read_bytes),
        .direct_high = cost_of(prices, 2 * gets + part->read_bytes / RANGE_BYTES, part->opens, lists + our_lists,
                               max(part->opened_bytes, part->read_bytes)),
        .spent = (uint64_t)(share * (double)cost_of_reads(prices, *usage)),
    };
}
