/* SPDX-License-Identifier: Apache-2.0 */
/* The curve of hits on traces of chunks. tests/system/workers/sizes.bats holds it against real clusters. */
#include "tests/unit/block/fake_index.h"

#include "tests/unit/block/block_test.h"

#include <stdbool.h>
#include <stdlib.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/random.h"
#include "worker/block/store/block_curve.h"

#define SLOTS 2000 /* chunks that the cache holds */

enum { QUARTER, HALF, TODAY, TWICE = 4, EIGHT_TIMES = 7 };

static struct block_curve *curve_new(void)
{
    struct block_curve *c;
    ck_ok(block_curve_new(&c));
    block_curve_tick(c, (uint64_t)SLOTS * MIB, 0, 0);
    return c;
}

static void read_chunk(struct block_curve *c, uint32_t chunk, bool fetched)
{
    struct block_sample s = {1 + chunk / 3, 0, chunk % 3, fetched, MIB};
    const uint64_t mask = block_curve_mask(c);
    block_curve_feed(c, &(struct block_samples){&s, !(block_sample_hash(&s) & mask), mask, MIB});
}

static int hits(struct block_curve *c, unsigned size)
{
    const struct block_curve_figures f = block_curve_figures(c);
    return (int)(100 - 100 * f.missed_bytes[size] / f.read_bytes);
}

/* LRU would have no hit at all with today's size. */
TEST(a_loop_over_too_much_data_hits_as_far_as_it_fits)
{
    struct block_curve *c = curve_new();
    for (uint32_t i = 0; i < 10 * 3000; i++)
        read_chunk(c, i % 3000, true);
    ck_assert_int_eq(hits(c, TWICE), 90);
    ck_assert_int_eq(hits(c, EIGHT_TIMES), 90);
    ck_assert_msg(hits(c, TODAY) > 45 && hits(c, TODAY) <= 60, "%d", hits(c, TODAY));
    ck_assert_int_le(hits(c, QUARTER), 15);
    block_curve_free(c);
}

static struct block_curve *skewed(void)
{
    struct block_curve *c = curve_new();
    struct prng random = {1};
    for (uint32_t i = 0; i < 40000; i++)
        read_chunk(c, (uint32_t)prng_below(&random, 1 + prng_below(&random, 1 + prng_below(&random, 20000))), true);
    return c;
}

TEST_TIMEOUT(a_sample_in_a_small_table_says_what_all_chunks_say, 60)
{
    struct block_curve *all = skewed();
    ck_ok(bounds_lower("block_curve_chunks=2048"));
    struct block_curve *some = skewed();
    ck_assert(block_curve_mask(all) == 0 && block_curve_mask(some) >= 3);
    ck_assert_int_gt(hits(all, TWICE), hits(all, HALF) + 15);
    for (unsigned size = 0; size < BLOCK_CURVE_SIZES; size++)
        ck_assert_msg(abs(hits(all, size) - hits(some, size)) <= 3, "size %u: %d, %d", size, hits(all, size),
                      hits(some, size));
    block_curve_free(all);
    block_curve_free(some);
}

TEST(what_was_cached_before_the_start_is_no_miss_and_a_smaller_cache_has_its_share)
{
    struct block_curve *c = curve_new();
    for (uint32_t i = 0; i < SLOTS; i++)
        read_chunk(c, i, false);
    ck_assert_int_eq(hits(c, TODAY), 100);
    ck_assert_int_le(abs(hits(c, HALF) - 50), 4);
    block_curve_free(c);
}

TEST(the_present_size_shows_the_real_misses_and_the_curve_still_rises)
{
    struct block_curve *c = curve_new();
    for (uint32_t i = 0; i < 4 * SLOTS;
         i++) /* all would fit, but the store fetches each chunk six times in eight reads */
        read_chunk(c, i % (SLOTS / 2), i < 3 * SLOTS);
    const struct block_curve_figures f = block_curve_calibrated(c);
    ck_assert_int_ge(hits(c, TODAY), 80);
    ck_assert_uint_eq(f.missed_bytes[TODAY], f.read_bytes / 4 * 3);
    for (unsigned size = 1; size < BLOCK_CURVE_SIZES; size++)
        ck_assert_uint_le(f.missed_bytes[size], f.missed_bytes[size - 1]);
    block_curve_free(c);
}

TEST(figures_fade_in_a_day_and_begin_again_with_another_size)
{
    struct block_curve *c = curve_new();
    for (uint32_t i = 0; i < 1000; i++)
        read_chunk(c, i, true);
    for (uint64_t hour = 1; hour <= 24; hour++)
        block_curve_tick(c, (uint64_t)SLOTS * MIB, 0, hour * 3600 * NS_PER_S);
    ck_assert_uint_eq((block_curve_figures(c).read_bytes / MIB + 5) / 10, 50);
    block_curve_tick(c, 2ull * SLOTS * MIB, 0, 25ull * 3600 * NS_PER_S);
    ck_assert_uint_eq(block_curve_figures(c).read_bytes, 0);
    block_curve_free(c);
}

/* ---- against a real store, which packs small files into segments ---- */

#define FILE_BYTES 112640u

/* A hot set beside a scan, within 2.5 points. The cache is so small that each segment counts. */
TEST_TIMEOUT(the_curve_allows_for_the_space_that_segments_leave_empty, 60)
{
    const uint32_t capacity = 12 * MIB, hot = 156, reads = 12 * hot;
    struct block_store_options o = test_options(capacity);
    struct block_store *s = test_new(capacity);
    struct prng random = {1};
    int misses = 0;
    block_store_free(s);
    ck_ok(block_curve_new(&o.curve));
    block_curve_tick(o.curve, capacity, 0, 0);
    ck_ok(block_store_open(&o, &s));
    for (uint32_t i = 1; i <= reads; i++) {
        const struct block_key k = key_of(1 + (i % 3 ? prng_below(&random, hot) : hot + i), 0, 1);
        if (check(s, k, 100) < 0) {
            misses++;
            ck_ok(fill(s, k, place_of(FILE_BYTES, FILE_BYTES)));
            ck_ok(check(s, k, 100));
        }
        if (i % 100 == 0 || i == reads)
            ck_ok(block_store_maintain(s));
    }
    const struct block_curve_figures f = block_curve_figures(o.curve);
    ck_assert_uint_eq(f.samples, reads);
    block_store_free(s);
    block_curve_free(o.curve);
    const int predicted = (int)(f.missed_bytes[TODAY] / FILE_BYTES);
    ck_assert_msg(abs(predicted - misses) <= (int)reads / 40, "%d misses, predicted %d", misses, predicted);
}
