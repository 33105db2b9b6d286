/* SPDX-License-Identifier: Apache-2.0 */
/* Tests single plans of the eviction policy, without a store. test_block_traces.c has the hit rates. */
#include "tests/unit/unit.h"
#include "worker/block/state/block_evict.h"

#define SLOTS 1000u /* chunks in the cache */

static struct block_policy policy = {(uint64_t)SLOTS * BLOCK_CHUNK_BYTES, .now_s = 1};
static struct block_heat blocks[2 * SLOTS];

static uint64_t bytes_of(uint64_t chunks)
{
    return (uint64_t)__builtin_popcountll(chunks) * BLOCK_CHUNK_BYTES;
}

/* Each of these takes the blocks from `first` to before `end`, which have one chunk. */

static void load(unsigned first, unsigned end)
{
    for (struct block_heat *h = blocks + first; h < blocks + end; h++) {
        block_policy_fetch(&policy, h, 1, BLOCK_CHUNK_BYTES, NULL, 1);
        h->awaited = true;
    }
}

static void pass(unsigned first, unsigned end)
{
    for (struct block_heat *h = blocks + first; h < blocks + end; h++) {
        if (!h->used_s)
            block_policy_fetch(&policy, h, 1, BLOCK_CHUNK_BYTES, NULL, 1);
        block_policy_read(&policy, h, 1, BLOCK_CHUNK_BYTES);
    }
}

static void plan(unsigned first, unsigned end)
{
    struct block_histogram c = {policy.now};
    for (const struct block_heat *h = blocks + first; h < blocks + end; h++)
        block_histogram_add(&c, &policy, h, bytes_of(~h->high & 1), bytes_of(h->high));
    block_policy_plan(&policy, &c);
}

static unsigned victims(unsigned first, unsigned end)
{
    unsigned count = 0;
    for (const struct block_heat *h = blocks + first; h < blocks + end; h++)
        count += (unsigned)block_policy_victims(&policy, h, 1);
    return count;
}

TEST(idle_data_goes_first_although_nothing_new_comes)
{
    load(0, 1000);
    pass(1000, 1600);
    pass(1000, 1400);
    plan(600, 1600);
    ck_assert_uint_gt(victims(600, 1000), 0);
    ck_assert_uint_eq(victims(1000, 1600), 0);
}

TEST(a_job_that_has_ended_goes_before_a_first_epoch_although_older_data_is_due)
{
    pass(0, 200);
    policy.now_s += 86400;
    pass(0, 200);
    pass(200, 600);
    pass(200, 600);
    policy.now_s += 3600;
    pass(600, 1000);
    plan(0, 1000);
    ck_assert_uint_gt(victims(200, 600), 0);
    ck_assert_uint_eq(victims(0, 200) + victims(600, 1000), 0);
}

static uint64_t due_bytes(const struct block_heat *h)
{
    struct block_histogram c = {policy.now};
    block_histogram_add(&c, &policy, h, 0, bytes_of(h->high));
    return c.bytes[BLOCK_DUE][0];
}

/* A model's loader reads those chunks twice in which tensors meet, and fetches some again that were read ahead. */
TEST(one_pass_in_pieces_does_not_make_a_block_due)
{
    const uint64_t all = UINT64_MAX, shared = 0x1111111111111111, evicted = 0x6666666666666666;
    struct block_heat *h = blocks;
    policy.capacity *= 10; /* or these few returns would look like a loop */
    block_policy_fetch(&policy, h, all, bytes_of(all), NULL, 1);
    block_policy_read(&policy, h, ~evicted, bytes_of(~evicted));
    block_policy_fetch(&policy, h, evicted, bytes_of(evicted), &(struct block_ghost){evicted, h->used}, 1);
    block_policy_read(&policy, h, evicted | shared, bytes_of(evicted | shared));
    ck_assert_uint_eq(due_bytes(h), 0);
    for (int i = 0; i < 2; i++)
        block_policy_read(&policy, h, all, bytes_of(all));
    ck_assert_uint_eq(due_bytes(h), bytes_of(all));
}
