/* SPDX-License-Identifier: Apache-2.0 */
/* What a look-up reads from a database whose filters are larger than its cache. RocksDB: not for the thread
 * sanitizer. */
#include "rocks/rocks_table.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "rocks/rocks_error.h"
#include "tests/unit/rocks/bytes_read.h"

/* The keys are the even numbers. Their filters take 375 KB. */
enum { ROWS = 300000, LOOKS = 1000, TINY_CACHE = 128 << 10, BLOCK_BYTES = 4096 };

static rocksdb_t *db;

static void open_db(rocksdb_options_t *o)
{
    char *error = NULL;
    rocksdb_options_set_create_if_missing(o, 1);
    db = rocksdb_open(o, unit_tempdir(), &error);
    ck_assert_pstr_eq(error, NULL);
    rocksdb_options_destroy(o);
}

static rocksdb_options_t *our_options(uint64_t cache_bytes)
{
    rocksdb_options_t *o = rocksdb_options_create();
    rocksdb_cache_t *cache = rocks_cache_new(cache_bytes);
    rocks_table_set(o, cache);
    rocksdb_cache_destroy(cache);
    return o;
}

/* Write the rows with these options, below the first level, and open them again with ours. */
static void fill(rocksdb_options_t *o, uint64_t rows, uint64_t cache_bytes)
{
    char *error = NULL;
    open_db(o);
    rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
    for (uint64_t i = 0; i < rows; i++) {
        uint8_t key[8];
        put_be64(key, 2 * i);
        rocksdb_writebatch_put(batch, (char *)key, sizeof(key), (char *)key, sizeof(key));
    }
    rocksdb_writeoptions_t *how = rocksdb_writeoptions_create();
    rocksdb_write(db, how, batch, &error);
    ck_assert_pstr_eq(error, NULL);
    rocksdb_writeoptions_destroy(how);
    rocksdb_writebatch_destroy(batch);
    rocksdb_compact_range(db, NULL, 0, NULL, 0);
    rocksdb_close(db);
    open_db(our_options(cache_bytes));
}

static uint64_t scattered(uint64_t i)
{
    return i * 104729 % (2 * ROWS);
}

/* 0: the answer was right. */
static int look_up(rocksdb_readoptions_t *how, uint64_t k)
{
    uint8_t key[8];
    char *error = NULL;
    size_t n = 0;
    put_be64(key, k);
    char *value = rocksdb_get(db, how, (char *)key, sizeof(key), &n, &error);
    int r = error ? rocks_error(error) : 0;
    ck_assert(error || (k % 2 ? !value : n == sizeof(key) && memcmp(value, key, n) == 0));
    rocksdb_free(value);
    rocksdb_free(error);
    return r;
}

static uint64_t bytes_for_each_look_up(void)
{
    rocksdb_readoptions_t *how = rocks_read_options_new(ROCKS_ALL);
    uint64_t before = bytes_read();
    for (uint64_t i = 0; i < LOOKS; i++)
        ck_ok(look_up(how, scattered(i)));
    rocksdb_readoptions_destroy(how);
    return (bytes_read() - before) / LOOKS;
}

TEST(a_look_up_reads_three_blocks_at_most_although_the_filters_exceed_the_cache)
{
    fill(our_options(TINY_CACHE), ROWS, TINY_CACHE);
    uint64_t bytes = bytes_for_each_look_up();
    ck_assert_uint_gt(bytes, BLOCK_BYTES / 4);
    ck_assert_uint_lt(bytes, 3 * BLOCK_BYTES);
    rocksdb_close(db);
}

#ifndef CV_ROCKS_OLD
/* By default RocksDB would cut this cache into shards of 512 KiB. */
TEST(the_whole_filter_of_an_older_file_stays_in_the_cache)
{
    rocksdb_options_t *o = rocksdb_options_create();
    rocksdb_block_based_table_options_t *t = rocksdb_block_based_options_create();
    rocksdb_block_based_options_set_filter_policy(t, rocksdb_filterpolicy_create_bloom_full(10));
    rocksdb_options_set_block_based_table_factory(o, t);
    rocksdb_block_based_options_destroy(t);
    fill(o, 2 * ROWS, 8 << 20);
    ck_assert_uint_lt(bytes_for_each_look_up(), 3 * BLOCK_BYTES);
    rocksdb_close(db);
}
#endif

/* Files with ascending keys overlap nothing, so RocksDB moves them down as they are. */
TEST(files_that_have_left_the_first_level_do_not_hold_the_cache)
{
    enum { FILES = 20, EACH = 20000 };
    char *error = NULL;
    rocksdb_options_t *o = rocksdb_options_create();
    rocksdb_cache_t *cache = rocks_cache_new(8 << 20);
    rocksdb_writeoptions_t *how = rocksdb_writeoptions_create();
    rocksdb_flushoptions_t *flush = rocksdb_flushoptions_create();
    rocks_table_set(o, cache);
    open_db(o);
    for (uint64_t i = 1; i <= FILES * EACH && !error; i++) {
        uint8_t key[8];
        put_be64(key, i);
        rocksdb_put(db, how, (char *)key, sizeof(key), "", 0, &error);
        if (i % EACH == 0 && !error)
            rocksdb_flush(db, flush, &error);
    }
    ck_assert_pstr_eq(error, NULL);
    ck_assert_uint_lt(rocksdb_cache_get_pinned_usage(cache), FILES * EACH / 4); /* a filter takes 1.25 bytes a key */
    rocksdb_close(db);
    rocksdb_flushoptions_destroy(flush);
    rocksdb_writeoptions_destroy(how);
    rocksdb_cache_destroy(cache);
}

/* Returns the error that ended it. No row is left out. */
static int scan(rocksdb_readoptions_t *how, uint64_t from, uint64_t rows)
{
    uint8_t key[8];
    char *error = NULL;
    size_t n;
    uint64_t next = from + from % 2, end = next + 2 * rows;
    put_be64(key, from);
    rocksdb_iterator_t *it = rocksdb_create_iterator(db, how);
    for (rocksdb_iter_seek(it, (char *)key, sizeof(key)); rocksdb_iter_valid(it) && next < end; next += 2) {
        ck_assert_uint_eq(get_be64((const uint8_t *)rocksdb_iter_key(it, &n)), next);
        rocksdb_iter_next(it);
    }
    rocksdb_iter_get_error(it, &error);
    int r = error ? rocks_error(error) : 0;
    ck_assert(error || next == end || next == 2 * ROWS);
    rocksdb_free(error);
    rocksdb_iter_destroy(it);
    return r;
}

TEST(a_read_from_memory_reads_no_file_and_takes_no_row_for_absent)
{
    fill(our_options(TINY_CACHE), ROWS, TINY_CACHE);
    rocksdb_readoptions_t *memory = rocks_read_options_new(ROCKS_MEMORY), *all = rocks_read_options_new(ROCKS_ALL);
    unsigned refused = 0;
    for (uint64_t i = 0; i < LOOKS; i++) {
        uint64_t k = scattered(i), before = bytes_read();
        int got = look_up(memory, k), scanned = scan(memory, k, 1000);
        ck_assert((got == 0 || got == -EAGAIN) && (scanned == 0 || scanned == -EAGAIN));
        ck_assert_uint_eq(bytes_read(), before);
        refused += got == -EAGAIN;
        ck_ok(look_up(all, k));
        ck_ok(look_up(memory, k));
        ck_ok(scan(all, k, 300));
        ck_ok(scan(memory, k, 300));
    }
    ck_assert_uint_gt(refused, LOOKS / 4);
    rocksdb_readoptions_destroy(memory);
    rocksdb_readoptions_destroy(all);
    rocksdb_close(db);
}
