/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/* A thread needs room while another one evicts. The test plays that eviction, and the clock. */
#include "base/clock.h"
#include "base/thread.h"
#include "tests/unit/block/block_test.h"

static struct block_store *store;
static uint64_t time_ns, room_at_ns;
static unsigned looks;

static bool wait_in_vain(pthread_mutex_t *lock, uint64_t until_ns)
{
    uint64_t freed;
    ck_assert_msg(time_ns < room_at_ns, "it waits although there is room");
    looks++;
    time_ns = until_ns;
    if (time_ns >= room_at_ns)
        ck_ok(block_store_evict(store, 8 * MIB, &freed));
    return false;
}

#define clock_ns()        time_ns
#define thread_mutex_lock wait_in_vain
#include "worker/block/space/block_hand.c" // NOLINT(bugprone-suspicious-include)

/* Returns how many milliseconds after the eviction has made room the thread goes on. */
static uint64_t lag_after(uint64_t eviction_ms)
{
    store = test_new(17 * MIB);
    for (uint64_t inode = 1; inode <= 15; inode++)
        ck_ok(fill(store, key_of(inode, 0, 1), place_of(MIB, MIB)));
    time_ns = looks = 0;
    room_at_ns = eviction_ms * NS_PER_MS;
    ck_ok(block_hand_make_space(store, 4 * MIB));
    store = block_store_free(store);
    return (time_ns - room_at_ns) / NS_PER_MS;
}

TEST(a_short_eviction_delays_a_waiter_little)
{
    const uint64_t lag_ms = lag_after(1);
    ck_assert_uint_le(lag_ms, 2);
}

TEST(a_waiter_rarely_takes_the_processor_from_a_long_eviction)
{
    const uint64_t lag_ms = lag_after(10000);
    ck_assert_uint_le(lag_ms, 100);
    ck_assert_uint_le(looks, 200);
}
