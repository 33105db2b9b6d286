/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/* Tests eviction beside readers: a reader that arrives at each I/O call of an eviction, and files that clients have
 * open. */
#include "tests/unit/block/block_test.h"
#include "worker/block/space/block_hand.h"

#define CAPACITY (64 * MIB)

static struct {
    struct block_store *s;
    struct block_key key;
    uint32_t length;
    int calls, at;              /* the eviction's I/O calls so far; the call at which the reader arrives */
    bool came;                  /* the reader has arrived */
    struct block_read reads[4]; /* the reads that have begun, one for each chunk */
    int count;
} visit;

/* Begins a read of each chunk that is still there, and requests the checksums of all chunks. No call may find the index
 * damaged. */
static void come(void)
{
    uint32_t crc[BLOCK_CHUNK_UNITS], length;
    visit.came = true;
    for (uint32_t c = 0; c < block_chunk_count(visit.length); c++) {
        struct block_read *rd = &visit.reads[visit.count];
        int r = block_read_begin(visit.s, &visit.key, c * MIB, MIB, BLOCK_READ_UNCHECKED, rd);
        ck_assert_msg(r == 0 || r == -ENODATA || r == -CV_NOT_PREPARED, "read: %s", cv_error_name(r));
        visit.count += r == 0;
        r = block_read_crcs(visit.s, &visit.key, c, false, crc, &length);
        ck_assert_msg(r == 0 || r == -ENODATA || r == -CV_NOT_PREPARED, "checksums: %s", cv_error_name(r));
    }
}

static int at_call(enum block_io_op op)
{
    if (pthread_mutex_trylock(&visit.s->lock) != 0)
        return 0; /* an allocation under the store's lock, where no reader can run */
    pthread_mutex_unlock(&visit.s->lock);
    if (visit.calls++ == visit.at) {
        block_io_hook = NULL;
        come();
        block_io_hook = at_call;
    }
    return 0;
}

/* Checks that each read that has begun still returns the right bytes, whatever the eviction has done since. */
static void finish_reading(void)
{
    char *got cleanup(freep) = malloc(MIB), *want cleanup(freep) = malloc(MIB);
    for (int i = 0; i < visit.count; i++) {
        struct block_read *rd = &visit.reads[i];
        uint32_t at = (uint32_t)(rd->fd_offset % TEST_BLOCK) / MIB * MIB;
        size_t n = 0;
        ck_ok(block_io_read(rd->fd, got, rd->length, rd->fd_offset, &n));
        pattern(&visit.key, at, want, rd->length);
        ck_assert_uint_eq(n, rd->length);
        ck_assert_msg(memcmp(got, want, n) == 0, "chunk at %u is wrong for who came at call %d", at, visit.at);
        block_read_end(visit.s, rd);
    }
}

/* Evicts a file of `blocks` blocks again and again. Each time, a reader of block 0 arrives one I/O call later. */
static void readers_come_to(uint32_t blocks, uint32_t length)
{
    struct block_store *s = test_new(CAPACITY);
    uint64_t freed, file_bytes = (blocks - 1ull) * TEST_BLOCK + length;
    for (int at = 0;; at++) {
        visit = (typeof(visit)){.s = s, .key = key_of(1, 0, 1), .length = blocks > 1 ? TEST_BLOCK : length, .at = at};
        for (uint32_t i = 0; i < blocks; i++) {
            ck_ok(fill(s, key_of(1, i, 1), place_of(i + 1 < blocks ? TEST_BLOCK : length, file_bytes)));
        }
        block_io_hook = at_call;
        /* Make the next synced batch write the store's mark, so that an I/O call lies between the changes of the index
         * and of memory. */
        s->mark_ns = 0;
        int r = block_store_evict(s, file_bytes, &freed);
        block_io_hook = NULL;
        ck_assert_msg(r == 0 || r == -CV_NO_SPACE, "evict: %s", cv_error_name(r));
        finish_reading();
        (void)block_store_evict(s, CAPACITY, &freed); /* empty the store, so that each eviction makes the same calls */
        ck_ok(status_of(s).failed);
        ck_assert_uint_eq(status_of(s).used_bytes, 0);
        if (!visit.came)
            break;
    }
    ck_assert_int_gt(visit.at, 5);
    block_store_free(s);
}

TEST(a_reader_who_comes_while_a_file_is_evicted_reads_all_of_it_or_nothing)
{
    readers_come_to(1, 2 * MIB);
}

TEST_TIMEOUT(a_reader_who_comes_while_a_block_is_evicted_reads_all_of_it_or_nothing, 120)
{
    readers_come_to(3, 2 * MIB);
}

TEST(a_block_that_is_read_is_not_forgotten_before_the_end_of_the_read)
{
    struct block_store *s = test_new(CAPACITY);
    struct block_key k = key_of(1, 0, 1);
    struct block_read rd;
    visit = (typeof(visit)){.s = s, .key = k, .length = MIB, .count = 1};
    ck_ok(fill(s, k, place_of(MIB, MIB)));
    ck_ok(block_read_begin(s, &k, 0, MIB, 0, &rd));
    visit.reads[0] = rd;
    ck_error(block_store_forget(s, &k, 0), -CV_BUSY);
    ck_error(block_store_truncate(s, 1, 0, 1), -CV_BUSY);
    finish_reading();
    ck_ok(block_store_forget(s, &k, 0));
    ck_assert_uint_eq(status_of(s).used_bytes, 0);
    block_store_free(s);
}

TEST(readers_by_descriptor_learn_that_a_block_is_forgotten)
{
    struct block_store *s = test_new(CAPACITY);
    struct block_key k = key_of(1, 0, 1);
    ck_ok(fill(s, k, place_of(MIB, MIB)));
    const struct block_presence before = presence_of(s, 1, 0);
    uint32_t word;
    ck_ok(block_store_forget(s, &k, 0));
    ck_assert_int_eq(pread(block_store_generations(s), &word, sizeof(word), (off_t)(before.slot * sizeof(word))),
                     sizeof(word));
    ck_assert_uint_ne(word, before.generation);
    block_store_free(s);
}

/* ---- files that clients have open ---- */

static void fetch_and_read(struct block_store *s, uint64_t inode, uint32_t index, uint64_t file_bytes)
{
    ck_ok(fill(s, key_of(inode, index, 1), place_of(TEST_BLOCK, file_bytes)));
    ck_ok(check(s, key_of(inode, index, 1), TEST_BLOCK));
}

/* Returns a store with 36 MiB of warm data. That leaves 24 MiB, apart from the free space that eviction keeps. */
static struct block_store *store_with_hot_set(void)
{
    struct block_store *s = test_new(CAPACITY);
    for (uint64_t inode = 100; inode < 100 + 36 * MIB / TEST_BLOCK; inode++) {
        fetch_and_read(s, inode, 0, TEST_BLOCK);
        ck_ok(check(s, key_of(inode, 0, 1), TEST_BLOCK));
    }
    return s;
}

static uint64_t export_file(struct block_store *s, uint64_t inode)
{
    const struct block_key key = key_of(inode, 0, 1);
    struct block_read rd;
    struct block_export e;
    ck_ok(block_read_begin(s, &key, 0, 1, BLOCK_READ_UNCOUNTED, &rd));
    ck_ok(block_export(s, &rd, &e));
    block_read_end(s, &rd);
    close(e.fd);
    return e.file_id;
}

TEST(a_growing_file_loses_its_descriptors_before_it_displaces_warm_data)
{
    struct block_store *s = store_with_hot_set();
    uint32_t blocks = 0;
    while (blocks < 8 * MIB / TEST_BLOCK)
        fetch_and_read(s, 1, blocks++, CAPACITY);
    const uint64_t file = export_file(s, 1);
    ck_assert_int_eq(block_export_advise(s, 1, CAPACITY, CAPACITY), BLOCK_EXPORT_GIVE);
    while (blocks < 16 * MIB / TEST_BLOCK)
        fetch_and_read(s, 1, blocks++, CAPACITY);
    ck_assert_int_eq(block_export_advise(s, 1, CAPACITY, CAPACITY), BLOCK_EXPORT_RECALL);
    /* A file of 16 MiB would be cached completely, so it does not grow. */
    ck_assert_int_eq(block_export_advise(s, 1, 16 * MIB, CAPACITY), BLOCK_EXPORT_GIVE);
    ck_assert_int_eq(block_export_advise(s, 100, TEST_BLOCK, CAPACITY), BLOCK_EXPORT_GIVE);
    block_export_recalled(s);
    ck_ok(block_export_release(s, file));
    ck_assert_uint_eq(s->held_bytes, 0);
    ck_assert_int_eq(block_export_advise(s, 1, CAPACITY, CAPACITY), BLOCK_EXPORT_WITHHOLD);
    for (uint32_t i = 0; i < blocks; i++) /* now most reads are hits */
        ck_ok(check(s, key_of(1, i, 1), TEST_BLOCK));
    ck_assert_int_eq(block_export_advise(s, 1, CAPACITY, CAPACITY), BLOCK_EXPORT_GIVE);
    block_store_free(s);
}

TEST(eviction_in_the_background_leaves_files_that_clients_have_open)
{
    struct block_store *s = test_new(CAPACITY);
    uint64_t freed;
    fetch_and_read(s, 1, 0, TEST_BLOCK);
    export_file(s, 1);
    /* The second read warms the other file, so eviction frees it only in its last round. */
    fetch_and_read(s, 2, 0, TEST_BLOCK);
    ck_ok(check(s, key_of(2, 0, 1), TEST_BLOCK));
    ck_assert_int_eq(block_hand_evict(s, CAPACITY, false, &freed), -CV_NO_SPACE);
    ck_assert_uint_eq(freed, TEST_BLOCK);
    ck_ok(check(s, key_of(1, 0, 1), TEST_BLOCK));
    block_store_free(s);
}

TEST(files_of_a_client_that_does_not_respond_cost_others_only_a_rare_recall)
{
    struct block_store *s = store_with_hot_set();
    uint64_t freed;
    for (uint64_t inode = 1; inode <= 16 * MIB / TEST_BLOCK; inode++) {
        fetch_and_read(s, inode, 0, TEST_BLOCK);
        export_file(s, inode);
    }
    fetch_and_read(s, 50, 0, CAPACITY);
    ck_assert_int_eq(block_export_advise(s, 50, CAPACITY, CAPACITY), BLOCK_EXPORT_RECALL);
    block_export_recalled(s);
    ck_assert_int_eq(block_export_advise(s, 50, CAPACITY, CAPACITY), BLOCK_EXPORT_GIVE);
    fetch_and_read(s, 50, 1, CAPACITY);
    ck_assert_int_eq(block_export_advise(s, 50, CAPACITY, CAPACITY), BLOCK_EXPORT_RECALL);
    (void)block_store_evict(s, CAPACITY, &freed);
    ck_assert_uint_eq(s->held_bytes, 0);
    block_store_free(s);
}
