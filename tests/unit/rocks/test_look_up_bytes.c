/* SPDX-License-Identifier: Apache-2.0 */
/* What a look-up reads after a restart, in each daemon's database as that daemon opens it. RocksDB: not for the thread
 * sanitizer. */
#include "master/db/master_store.h"
#include "tests/unit/journal/journal_log.h"
#include "tests/unit/rocks/bytes_read.h"
#include "worker/block/disk/block_index.h"

/* A filter for these rows takes 375 KB. */
enum { ROWS = 300000, LOOKS = 500, TINY_CACHE = 128 << 10, BLOCK_BYTES = 4096 };

/* Looks up scattered numbers below `end`. */
static void check_bytes(void (*look_up)(void *db, uint64_t number), void *db, uint64_t end, uint64_t most)
{
    const uint64_t before = bytes_read();
    for (uint64_t i = 0; i < LOOKS; i++)
        look_up(db, i * 104729 % end);
    const uint64_t each = (bytes_read() - before) / LOOKS;
    ck_assert_uint_gt(each, BLOCK_BYTES / 4);
    ck_assert_uint_lt(each, most);
}

static struct text name_in(uint64_t directory, uint8_t key[META_KEY_MAX])
{
    return (struct text){(char *)key, meta_key_dentry(directory, TEXT("name"), key)};
}

static void look_up_name(void *db, uint64_t number)
{
    uint8_t key[META_KEY_MAX];
    struct master_value value;
    int r = master_store_get(db, META_FAMILY_dentry, name_in(number, key), &value);
    ck_error(r, number % 2 ? -ENOENT : 0);
    if (r == 0)
        master_value_release(&value);
}

/* The last level of inodes has no filter; that of names has. */
TEST(a_master_reads_three_blocks_at_most_for_a_name)
{
    const struct master_store_options options = {.path = test_dir("rows"), .cache_bytes = TINY_CACHE};
    struct master_store *s cleanup(master_store_free_p) = NULL;
    struct master_batch *b cleanup(master_batch_free_p) = NULL;
    uint8_t key[META_KEY_MAX], state[META_STATE_SIZE];
    ck_ok(master_store_create(options.path, test_cluster));
    ck_ok(master_store_open(&options, test_cluster, &s));
    ck_ok(master_batch_new(&b));
    for (uint64_t i = 0; i < ROWS; i++)
        master_batch_put(s, b, META_FAMILY_dentry, name_in(2 * i, key), TEXT("row"));
    master_batch_put(s, b, META_FAMILY_small, (struct text){(char *)key, meta_key_state(key)},
                     (struct text){(char *)state, meta_state_encode(&(struct meta_state){.applied = 1}, state)});
    ck_ok(master_store_write(s, b, 1));
    ck_ok(master_store_flush(s));
    s = master_store_free(s);
    ck_ok(master_store_open(&options, test_cluster, &s));
    check_bytes(look_up_name, s, 2ull * ROWS, 3ull * BLOCK_BYTES);
}

static void look_up_block(void *db, uint64_t number)
{
    const struct block_row_key key = block_key_block(BLOCK_ROW_ROLE, number, 0);
    struct block_row_role row;
    ck_error(block_index_get(db, &key, false, &row, sizeof(row)), number % 2 ? -ENOENT : 0);
}

TEST(a_worker_reads_three_blocks_at_most_for_a_row_of_its_index)
{
    struct block_index *x cleanup(block_index_free_p) = NULL;
    struct block_batch *b cleanup(block_batch_free_p) = block_batch_new();
    ck_ok(block_index_open(test_dir("index"), BLOCK_INDEX_CREATE, TINY_CACHE, &x));
    for (uint64_t i = 0; i < ROWS; i++) {
        const struct block_row_key key = block_key_block(BLOCK_ROW_ROLE, 2 * i, 0);
        block_batch_put(b, &key, &(struct block_row_role){}, sizeof(struct block_row_role));
    }
    ck_ok(block_index_write(x, b, true));
    x = block_index_free(x);
    ck_ok(block_index_open(test_dir("index"), BLOCK_INDEX_OPEN, TINY_CACHE, &x));
    check_bytes(look_up_block, x, 2ull * ROWS, 3ull * BLOCK_BYTES);
}

static void look_up_entry(void *db, uint64_t number)
{
    uint64_t chain;
    ck_ok(journal_store_chain(db, 1 + number, &chain));
}

/* Its cache has a fixed size, in shards of 512 KiB. A filter for these entries would not fit into one. */
TEST_TIMEOUT(a_journal_reads_one_block_for_an_entry, 60)
{
    enum { ENTRIES = 450000, JOURNAL_BLOCK_BYTES = 64 << 10 };
    const struct journal_store_options options = {.no_check = true};
    struct journal_store *s cleanup(journal_store_free_p) = NULL;
    format_log(test_dir("journal"));
    s = open_log(test_dir("journal"));
    append(s, 2, ENTRIES, 1);
    s = journal_store_free(s);
    ck_ok(journal_store_open(test_dir("journal"), &options, NULL, &s));
    check_bytes(look_up_entry, s, ENTRIES, JOURNAL_BLOCK_BYTES + BLOCK_BYTES);
}
