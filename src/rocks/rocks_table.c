/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table format and read options of our RocksDB databases. The filter and the index of each file are partitioned,
 * and the partitions share the block cache with the rows.
 *
 * RocksDB must not report "not in memory" as "not there". Two of its defects do, and test_master_range.c and
 * test_block_index.c check both:
 *
 *  - Iterators of 7.7 to 8.5.0 (Debian 12 has 7.8.3) end early when they check for range deletions. So all reads ignore
 *    those (below).
 *  - Before 9.1, a read from memory of a file that is not open gives an empty value
 *    (https://github.com/facebook/rocksdb/pull/12443). So the worker's index keeps all files open, and the master
 *    trusts no empty value from memory.
 */
#include "rocks/rocks_table.h"

#define FILTER_BITS     10 /* filter bits per key: 1 % of the lookups of absent keys read a data block needlessly */
#define SHARD_BYTES_MIN (32u << 20)
#define SHARD_BITS_MAX  6 /* the limit that RocksDB applies to its default */

/* Creates a block cache with large shards. Files that older releases wrote have one Bloom filter of up to some MiB. A
 * shard must hold several of those, or each lookup would read a filter from disk again. */
rocksdb_cache_t *rocks_cache_new(uint64_t bytes)
{
#ifdef CV_ROCKS_OLD /* the old C interface cannot choose the number of shards */
    return rocksdb_cache_create_lru(bytes);
#else
    int bits = 0;
    while (bits < SHARD_BITS_MAX && bytes >> (bits + 1) >= SHARD_BYTES_MIN)
        bits++;
    rocksdb_lru_cache_options_t *o = rocksdb_lru_cache_options_create();
    rocksdb_lru_cache_options_set_capacity(o, bytes);
    rocksdb_lru_cache_options_set_num_shard_bits(o, bits);
    rocksdb_cache_t *cache = rocksdb_cache_create_lru_opts(o);
    rocksdb_lru_cache_options_destroy(o);
    return cache;
#endif
}

void rocks_table_set(rocksdb_options_t *o, rocksdb_cache_t *cache)
{
    rocksdb_block_based_table_options_t *t = rocksdb_block_based_options_create();
    rocksdb_block_based_options_set_format_version(t, 5);
    rocksdb_block_based_options_set_filter_policy(t, rocksdb_filterpolicy_create_bloom_full(FILTER_BITS));
    rocksdb_block_based_options_set_index_type(t, rocksdb_block_based_table_index_type_two_level_index_search);
    rocksdb_block_based_options_set_partition_filters(t, 1);
    if (cache) {
        rocksdb_block_based_options_set_block_cache(t, cache);
        rocksdb_block_based_options_set_cache_index_and_filter_blocks(t, 1);
        rocksdb_block_based_options_set_cache_index_and_filter_blocks_with_high_priority(t, 1);
        /* Pin only the top level of the index and the filter. The partitions of the LSM tree's first level are not
         * pinned, because a file that moves down unchanged would keep them pinned forever. */
        rocksdb_block_based_options_set_pin_top_level_index_and_filter(t, 1);
    }
    rocksdb_options_set_block_based_table_factory(o, t);
    rocksdb_block_based_options_destroy(t);
}

rocksdb_readoptions_t *rocks_read_options_new(enum rocks_tier tier)
{
    rocksdb_readoptions_t *o = rocksdb_readoptions_create();
    rocksdb_readoptions_set_read_tier(o, (int)tier);
    /* A read with ROCKS_MEMORY must not wait for the disk, so give it a deadline in the past, a microsecond after 1970.
     * The read tier is not enough: RocksDB reads a partition of an index regardless of it
     * (PartitionIndexReader::NewIterator). But it checks the deadline before each read of a file. */
    if (tier == ROCKS_MEMORY)
        rocksdb_readoptions_set_deadline(o, 1);
    /* Ignore range deletions, which we never write. Iterators that check for them (RocksDB 7.7 to 8.5.0, #11782)
     * mistake a file whose first block cannot be read, or is not in memory, for the end of its level, and report no
     * error. */
    rocksdb_readoptions_set_ignore_range_deletions(o, 1);
    return o;
}
