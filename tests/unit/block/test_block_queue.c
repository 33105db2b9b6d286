/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/* Many threads need room in a full store. The test plays their evictions. */
#include "base/thread.h"
#include "tests/unit/block/block_test.h"
#include "worker/block/space/block_hand.h"

#define THREADS 8u

static struct block_store *store;
static int (*eviction)(struct block_store *s, uint64_t bytes);
static _Atomic bool all_wait;
static _Atomic unsigned evictions;
static uint64_t evicted_for[2 * THREADS];

static struct asker {
    pthread_t id;
    uint64_t bytes;
    int result;
} askers[THREADS];

static int evict_when_all_wait(struct block_store *s, uint64_t bytes)
{
    const unsigned n = evictions++;
    ck_assert(n < 2 * THREADS);
    evicted_for[n] = bytes;
    until(all_wait);
    return eviction(s, bytes);
}

#define block_hand_make_space evict_when_all_wait
#include "worker/block/space/block_reserve.c" // NOLINT(bugprone-suspicious-include)

static unsigned queued(void)
{
    unsigned n = 0;
    pthread_mutex_lock(&store->lock);
    list_for_each (e, &store->space_queue)
        n++;
    pthread_mutex_unlock(&store->lock);
    return n;
}

static void *ask(void *arg)
{
    struct asker *a = arg;
    a->result = block_store_make_space(store, a->bytes);
    return NULL;
}

static void ask_one_after_another(int expected)
{
    store = test_new(49 * MIB);
    for (uint64_t inode = 1; !block_space_missing(store, 2 * MIB); inode++)
        ck_ok(fill(store, key_of(inode, 0, 1), place_of(MIB, MIB)));
    for (unsigned i = 0; i < THREADS; i++) {
        askers[i].bytes = 2 * MIB + i;
        ck_ok(thread_spawn("asker", 0, ask, &askers[i], &askers[i].id));
        until(queued() > i || evictions > i);
    }
    all_wait = true;
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(askers[i].id, NULL);
        ck_assert_int_eq(askers[i].result, expected);
    }
    ck_assert(queued() == 0);
    store = block_store_free(store);
}

/* Others take what the first eviction of a thread frees, and its second finds nothing. */
static int evict_in_vain(struct block_store *s, uint64_t bytes)
{
    static _Thread_local unsigned tries;
    return tries++ ? -CV_NO_SPACE : 0;
}

TEST(threads_evict_in_the_order_of_their_arrival_and_keep_their_queue_position)
{
    eviction = evict_in_vain;
    ask_one_after_another(-CV_NO_SPACE);
    for (unsigned i = 0; i < 2 * THREADS; i++)
        ck_assert_uint_eq(evicted_for[i], askers[i / 2].bytes);
}

static int evict_for_all(struct block_store *s, uint64_t bytes)
{
    uint64_t freed;
    return block_store_evict(s, (THREADS + 1) * bytes, &freed);
}

TEST(one_eviction_serves_all_who_waited_if_it_frees_enough)
{
    eviction = evict_for_all;
    ask_one_after_another(0);
    ck_assert_uint_eq(evictions, 1);
}
