/* SPDX-License-Identifier: Apache-2.0 */
/* What the journal writes after it has deleted the beginning of its log. RocksDB: not for the thread sanitizer. */
#include <string.h>

#include "base/clock.h"
#include "tests/unit/journal/journal_log.h"

enum { MEMTABLE_BYTES = 256 << 10, ENTRY_BYTES = 16 << 10, ENTRIES = 1000, STARTS = 8 };

/* By all threads. */
static uint64_t bytes_written(void)
{
    char text[512] = "";
    int fd = open("/proc/self/io", O_RDONLY);
    ck_assert(read(fd, text, sizeof(text) - 1) > 0 && close(fd) == 0);
    const char *line = strstr(text, "wchar: ");
    ck_assert_ptr_nonnull(line);
    return strtoull(line + 7, NULL, 10);
}

static uint64_t property(const struct journal_store *s, const char *name)
{
    const struct journal_db *d = journal_store_db(s);
    uint64_t value = 0;
    ck_ok(rocksdb_property_int_cf(d->db, d->family[JOURNAL_LOG], name, &value));
    return value;
}

static void append_and_settle(struct journal_store *s)
{
    append(s, 2, 1, ENTRY_BYTES);
    until(!property(s, "rocksdb.num-immutable-mem-table") && !property(s, "rocksdb.compaction-pending") &&
          !property(s, "rocksdb.num-running-compactions"));
}

/* Each start adds a table file, and each fourth file begins a compaction. */
TEST_TIMEOUT(starts_after_a_deletion_do_not_rewrite_the_entries_that_stay, 120)
{
    const struct journal_store_options options = {.memtable_bytes = MEMTABLE_BYTES, .no_check = true};
    struct journal_store *s cleanup(journal_store_free_p) = NULL;
    format_log(test_dir("journal"));
    ck_ok(journal_store_open(test_dir("journal"), &options, NULL, &s));
    for (int i = 0; i < ENTRIES; i++)
        append_and_settle(s);
    const uint64_t before = bytes_written();
    ck_ok(journal_store_compact(s, ENTRIES / 10));
    for (int i = 0; i < STARTS; i++) {
        append_and_settle(s);
        s = journal_store_free(s);
        ck_ok(journal_store_open(test_dir("journal"), &options, NULL, &s));
    }
    append_and_settle(s);
    ck_assert_uint_lt(bytes_written() - before, (uint64_t)ENTRIES * ENTRY_BYTES / 4);
    ck_assert_uint_eq(journal_store_state(s)->first, ENTRIES / 10);
    check_whole(s);
}

static void append_files(struct journal_store *s, int count)
{
    for (int i = 0; i < count; i++) {
        append(s, 2, 4, ENTRY_BYTES);
        ck_ok(journal_db_flush_log(journal_store_db(s)));
    }
}

TEST_TIMEOUT(a_deletion_does_not_flush_while_files_wait_for_a_long_compaction, 60)
{
    const struct journal_store_options options = {.memtable_bytes = MEMTABLE_BYTES};
    struct journal_store *s cleanup(journal_store_free_p) = NULL;
    format_log(test_dir("journal"));
    ck_ok(journal_store_open(test_dir("journal"), &options, NULL, &s));
    const struct journal_db *d = journal_store_db(s);
    int dir_fd cleanup(closep) = open(test_dir("journal"), O_DIRECTORY | O_RDONLY);
    const char *const name = "disable_auto_compactions", *const value = "true";
    char *error = NULL;
    rocksdb_set_options_cf(d->db, d->family[JOURNAL_LOG], 1, &name, &value, &error);
    ck_assert_ptr_null(error);
    append_files(s, 16);
    ck_assert(journal_db_flush_pays(d, dir_fd));
    append_files(s, 24);
    ck_assert(!journal_db_flush_pays(d, dir_fd));
}
