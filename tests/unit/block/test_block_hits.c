/* SPDX-License-Identifier: Apache-2.0 */
/* One thread, so not for the thread sanitizer. */
/*
 * Hits of the store on a trace, beside S3-FIFO (Yang et al., SOSP 2023) and LRU with the same room. The traces have ten
 * times more data than the cache. UNIT_VERBOSE=1 prints the counts.
 */
#include "tests/unit/block/fake_index.h"

#include "tests/unit/block/block_test.h"

#include "base/random.h"

#define SLOTS    200 /* objects that the cache holds */
#define OBJECTS  (10 * SLOTS)
#define REQUESTS (6 * OBJECTS)
#define BYTES    (4 * KIB)
#define SEGMENT  (16 * KIB)

/* ---- the two models ---- */

struct queue {
    uint32_t items[OBJECTS + 1], count; /* oldest first */
};

static bool queue_remove(struct queue *q, uint32_t object)
{
    for (uint32_t i = 0; i < q->count; i++)
        if (q->items[i] == object) {
            memmove(&q->items[i], &q->items[i + 1], (--q->count - i) * sizeof(object));
            return true;
        }
    return false;
}

static uint32_t queue_pop(struct queue *q)
{
    uint32_t object = q->items[0];
    queue_remove(q, object);
    return object;
}

static void queue_push(struct queue *q, uint32_t object)
{
    q->items[q->count++] = object;
}

static bool lru_read(struct queue *q, uint32_t object)
{
    bool hit = queue_remove(q, object);
    if (q->count == SLOTS)
        queue_pop(q);
    queue_push(q, object);
    return hit;
}

struct s3fifo {
    struct queue small, main, ghost;
    uint8_t uses[OBJECTS];
    bool cached[OBJECTS];
};

/* One step; it may only move an object. One more read takes it from the small queue to the main one. */
static void s3fifo_evict(struct s3fifo *c)
{
    bool small = c->small.count >= SLOTS / 10 || !c->main.count;
    uint32_t object = queue_pop(small ? &c->small : &c->main);
    if (c->uses[object]) {
        c->uses[object] = small ? 0 : c->uses[object] - 1;
        return queue_push(&c->main, object);
    }
    c->cached[object] = false;
    if (small)
        queue_push(&c->ghost, object);
    if (c->ghost.count > SLOTS - SLOTS / 10)
        queue_pop(&c->ghost);
}

static bool s3fifo_read(struct s3fifo *c, uint32_t object)
{
    if (c->cached[object]) {
        c->uses[object] += c->uses[object] < 3;
        return true;
    }
    bool known = queue_remove(&c->ghost, object);
    while (c->small.count + c->main.count >= SLOTS)
        s3fifo_evict(c);
    queue_push(known ? &c->main : &c->small, object);
    c->cached[object] = true;
    return false;
}

/* ---- the store ---- */

static bool store_read(struct block_store *s, uint32_t object, bool packed)
{
    const struct block_key key = key_of(1 + object, 0, 1);
    const uint32_t length = packed ? BYTES - sizeof(struct block_entry_head) : BYTES;
    int r = check(s, key, 64);
    if (r == -ENODATA) {
        ck_ok(fill(s, key, place_of(length, packed ? length : MIB)));
        ck_ok(check(s, key, 64));
    }
    (void)status_of(s); /* never above the capacity */
    return r == 0;
}

/* Every other request goes to the hot set, the rest scan all other objects over and over. */
struct trace {
    const char *name;
    uint32_t hot; /* objects */
    bool moves;   /* half way, other objects become hot */
    bool skewed;  /* some of the hot ones are much hotter */
    bool packed;
};

static uint32_t next_object(const struct trace *t, struct prng *random, uint32_t request)
{
    uint32_t first = t->moves && request >= REQUESTS / 2 ? OBJECTS / 2 : 0;
    if (request % 2)
        return (first + t->hot + request / 2 % (OBJECTS - t->hot)) % OBJECTS;
    uint64_t among = t->skewed ? 1 + prng_below(random, 1 + prng_below(random, t->hot)) : t->hot;
    return first + (uint32_t)prng_below(random, among);
}

static struct block_store *store_with_memory(uint32_t slots, uint64_t memory_bytes)
{
    struct block_store_options o = test_options(slots * BYTES + SEGMENT);
    struct block_store *s;
    o.segment_bytes = SEGMENT;
    o.memory_bytes = memory_bytes;
    block_store_free(test_new(64 * MIB));
    ck_ok(block_store_open(&o, &s));
    return s;
}

static struct block_store *store_of(uint32_t slots)
{
    return store_with_memory(slots, 0);
}

static void compare(const struct trace *t)
{
    static struct s3fifo s3fifo;
    static struct queue lru;
    const uint64_t seed = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 0) : 1;
    struct prng random = {seed};
    struct block_store *s = store_of(SLOTS);
    unsigned ours = 0, theirs = 0, lru_hits = 0;
    for (uint32_t i = 0; i < REQUESTS; i++) {
        uint32_t object = next_object(t, &random, i);
        ours += store_read(s, object, t->packed);
        theirs += s3fifo_read(&s3fifo, object);
        lru_hits += lru_read(&lru, object);
    }
    block_store_free(s);
    if (getenv("UNIT_VERBOSE"))
        fprintf(stderr, "%s: hits of %d: store %u, S3-FIFO %u, LRU %u\n", t->name, REQUESTS, ours, theirs, lru_hits);
    ck_assert_msg(ours + REQUESTS / 50 >= theirs && ours > lru_hits,
                  "%s, seed %llu: store %u, S3-FIFO %u, LRU %u of %u", t->name, (unsigned long long)seed, ours, theirs,
                  lru_hits, REQUESTS);
}

TEST_TIMEOUT(a_scan_beside_a_hot_set_hits_within_two_points_of_s3_fifo, 120)
{
    compare(&(struct trace){"hot set of 70 %", SLOTS * 7 / 10});
}

TEST_TIMEOUT(a_moving_hot_set_hits_within_two_points_of_s3_fifo, 120)
{
    compare(&(struct trace){"hot set that moves", SLOTS * 7 / 10, .moves = true});
}

TEST_TIMEOUT(a_skewed_hot_set_of_twice_the_cache_hits_within_two_points_of_s3_fifo, 120)
{
    compare(&(struct trace){"skewed, twice the cache", 2 * SLOTS, .skewed = true});
}

TEST_TIMEOUT(small_files_in_segments_hit_within_two_points_of_s3_fifo, 120)
{
    compare(&(struct trace){"small files", SLOTS * 7 / 10, .packed = true});
}

/* Reads each of the objects once an epoch, in a new order. Returns the per cent of hits. */
static uint32_t epochs(struct block_store *s, uint32_t rounds, uint32_t first, uint32_t count, bool packed)
{
    static struct prng random = {1};
    uint32_t order[2 * OBJECTS] = {}, hits = 0;
    for (uint32_t round = 0; round < rounds; round++) {
        for (uint32_t i = 0; i < count; i++) {
            uint32_t other = (uint32_t)prng_below(&random, i + 1);
            order[i] = order[other];
            order[other] = first + i;
        }
        for (uint32_t i = 0; i < count; i++)
            hits += store_read(s, order[i], packed);
    }
    if (getenv("UNIT_VERBOSE"))
        fprintf(stderr, "%u epochs over %u objects: %u hits\n", rounds, count, hits);
    return 100 * hits / (rounds * count);
}

static void keeps_a_stable_part(bool packed)
{
    struct block_store *s = store_of(400);
    epochs(s, 1, 0, 600, packed);
    ck_assert_uint_ge(epochs(s, 1, 0, 600, packed), 60);
    epochs(s, 1, 0, 600, packed);
    ck_assert_uint_ge(epochs(s, 4, 0, 600, packed), 62); /* 67 is the limit */
    epochs(s, 3, 1000, 320, packed);
    ck_assert_uint_ge(epochs(s, 1, 1000, 320, packed), 95);
    block_store_free(s);
}

TEST_TIMEOUT(epochs_over_too_much_data_keep_a_stable_part_until_a_new_data_set_comes, 120)
{
    keeps_a_stable_part(false);
}

TEST_TIMEOUT(epochs_over_too_many_small_files_keep_a_stable_part, 120)
{
    keeps_a_stable_part(true);
}

/* With all blocks in memory, the tests above get 62 to 67 % of hits. */
static void keeps_a_stable_part_beyond_memory(bool packed)
{
    const uint32_t slots = 2400;
    struct block_store *s =
        store_with_memory(slots, slots / 20 * (sizeof(struct block) + sizeof(struct block_file) / 2));
    epochs(s, 2, 0, slots * 3 / 2, packed);
    ck_assert_uint_ge(epochs(s, 3, 0, slots * 3 / 2, packed), 60);
    ck_assert_uint_le(status_of(s).resident_blocks, slots / 20);
    epochs(s, 12, 0, slots / 2, packed);
    ck_assert_uint_ge(epochs(s, 1, 0, slots / 2, packed), 90);
    epochs(s, 1, 10000, slots * 4 / 5, packed);
    ck_assert_uint_ge(epochs(s, 1, 10000, slots * 4 / 5, packed), 90);
    block_store_free(s);
}

TEST_TIMEOUT(epochs_keep_their_hits_with_a_twentieth_of_the_blocks_in_memory, 120)
{
    keeps_a_stable_part_beyond_memory(false);
}

TEST_TIMEOUT(epochs_over_small_files_keep_their_hits_with_a_twentieth_of_the_blocks_in_memory, 120)
{
    keeps_a_stable_part_beyond_memory(true);
}

TEST_TIMEOUT(a_load_of_more_blocks_than_fit_into_memory_displaces_older_data, 120)
{
    enum { ALL = 1200, HOT = ALL / 4, LOADED = ALL * 85 / 100 };
    const struct block_shape place = place_of(BYTES, MIB);
    struct block_store *s = store_with_memory(ALL, ALL / 2 * (sizeof(struct block) + sizeof(struct block_file) / 2));
    uint32_t cached = 0;
    epochs(s, 3, 0, HOT, false);
    for (uint32_t i = 0; i < LOADED; i++) {
        const struct block_key key = key_of(5001 + i, 0, 1);
        ck_ok(fill_as(s, &key, &key, &place, 0, 1, BYTES, BLOCK_FILL_AHEAD));
    }
    for (uint32_t i = 0; i < LOADED; i++)
        cached += presence_of(s, 5001 + i, 0).readable != 0;
    ck_assert_uint_eq(cached, LOADED);
    block_store_free(s);
}

TEST_TIMEOUT(a_hot_set_enters_and_stays_beside_a_loop, 120)
{
    struct block_store *s = store_of(SLOTS);
    uint32_t hits = 0;
    epochs(s, 4, 0, 2 * SLOTS, false);
    for (uint32_t i = 0; i < 2000; i++) {
        store_read(s, i % (2 * SLOTS), false);
        hits += store_read(s, 1000 + i % 50, false) && i >= 1000;
    }
    ck_assert_uint_ge(hits, 950);
    block_store_free(s);
}

static uint64_t warm_chunks(struct block_store *s, uint64_t inode)
{
    return block_find(s, inode, 0)->heat.high;
}

TEST(the_byte_that_an_open_reads_and_the_read_after_it_count_once)
{
    struct block_store *s = test_new(64 * MIB);
    const struct block_key key = key_of(1, 0, 1);
    ck_ok(fill(s, key, place_of(BYTES, BYTES)));
    ck_ok(check(s, key, 1));
    ck_ok(check(s, key, BYTES));
    ck_assert_uint_eq(warm_chunks(s, 1), 0);
    ck_ok(check(s, key, 1));
    ck_assert_uint_eq(warm_chunks(s, 1), 1);
    block_store_free(s);
}

TEST(pieces_of_one_pass_that_come_out_of_order_count_once)
{
    struct block_store *s = test_new(64 * MIB);
    const struct block_key key = key_of(1, 0, 1);
    static const uint32_t order[] = {1, 0, 2, 4, 3, 6, 5, 7};
    ck_ok(fill(s, key, place_of(2 * MIB, 2 * MIB)));
    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < array_size(order); i++)
            ck_ok(check_as(s, key, key, order[i] * 256 * KIB, 256 * KIB));
        ck_assert_uint_eq(warm_chunks(s, 1), pass ? 3 : 0);
    }
    block_store_free(s);
}

TEST(the_status_counts_warm_bytes_until_they_are_cooled_or_removed)
{
    struct block_store *s = test_new(64 * MIB);
    for (uint64_t inode = 1; inode <= 3; inode++) {
        ck_ok(fill(s, key_of(inode, 0, 1), place_of(2 * MIB, 2 * MIB)));
        for (int pass = 0; pass < (inode == 3 ? 1 : 2); pass++)
            ck_ok(check(s, key_of(inode, 0, 1), 2 * MIB));
    }
    ck_assert_uint_eq(status_of(s).warm_bytes, 4 * MIB);
    block_store_set_heat(s, 1, 0, BLOCK_HEAT_COOLER);
    ck_assert_uint_eq(status_of(s).warm_bytes, 2 * MIB);
    uint64_t freed;
    ck_ok(block_store_evict(s, 6 * MIB, &freed));
    ck_assert_uint_eq(status_of(s).warm_bytes, 0);
    block_store_free(s);
}

/* The stale data has low inodes, and the hand has passed most of them when the prefetched data comes. */
static void keeps_prefetched(bool packed)
{
    enum { STALE = SLOTS + SLOTS * 3 / 4, PREFETCHED = SLOTS / 2 };
    const uint32_t length = packed ? BYTES - sizeof(struct block_entry_head) : BYTES;
    const struct block_shape place = place_of(length, packed ? length : MIB);
    struct block_store *s = store_of(SLOTS);
    for (uint32_t i = 0; i < STALE; i++)
        store_read(s, i < SLOTS ? 1000 + i : i, false);
    for (uint32_t i = 0; i < PREFETCHED; i++) {
        const struct block_key key = key_of(5001 + i, 0, 1);
        ck_ok(fill_as(s, &key, &key, &place, 0, 1, length, BLOCK_FILL_AHEAD));
    }
    for (uint32_t i = 0; i < PREFETCHED; i++)
        ck_ok(check(s, key_of(5001 + i, 0, 1), 64));
    block_store_free(s);
}

TEST(prefetched_files_outlast_stale_ones)
{
    keeps_prefetched(false);
}

TEST(prefetched_segments_outlast_stale_files)
{
    keeps_prefetched(true);
}

/* During repeated scans, the eviction clock reaches a segment as soon as it is full. A worker stores several files
 * before their readers come, and those files must not be evicted unread. */
TEST_TIMEOUT(small_files_of_a_loop_wait_for_their_first_reader, 120)
{
    enum { CACHED = 4 * SLOTS, COUNT = 3 * CACHED, GROUP = 6 };
    const uint32_t length = BYTES - sizeof(struct block_entry_head);
    struct block_store *s = store_of(CACHED);
    epochs(s, 3, 0, COUNT, true);
    for (uint32_t first = 0; first < COUNT; first += GROUP) {
        bool fetched[GROUP];
        for (uint32_t i = 0; i < GROUP; i++) {
            fetched[i] = check(s, key_of(1 + first + i, 0, 1), 64) == -ENODATA;
            if (fetched[i])
                ck_ok(fill(s, key_of(1 + first + i, 0, 1), place_of(length, length)));
        }
        for (uint32_t i = 0; i < GROUP; i++)
            if (fetched[i])
                ck_ok(check(s, key_of(1 + first + i, 0, 1), 64));
    }
    block_store_free(s);
}

TEST(a_scan_of_any_length_leaves_what_was_read_twice)
{
    struct block_store *s = test_new(4 * MIB);
    for (uint32_t i = 0; i < 2 * 100; i++)
        store_read(s, i % 100, false);
    for (uint32_t i = 0; i < 5000; i++) /* lower inodes come later, so the hand goes round and round */
        store_read(s, 10000 - i, false);
    for (uint32_t i = 0; i < 100; i++)
        ck_assert(store_read(s, i, false));
    block_store_free(s);
}
