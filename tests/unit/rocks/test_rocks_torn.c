/* SPDX-License-Identifier: Apache-2.0 */
/* An append whose size reached the disk, but not all of its sectors. RocksDB: not for the thread sanitizer. */
#include "tests/unit/journal/journal_log.h"

#include "base/clock.h"
#include "base/file.h"
#include "base/log.h"
#include "master/db/master_store.h"
#include "rocks/rocks_torn.h"
#include "worker/block/disk/block_index.h"

enum { HEADER = 7, SECTOR = 512, PAGE = 4096, BLOCK = 32768 };

static char wal[400];

static uint64_t wal_size(const char *dir)
{
    return newest_file(dir, ".log", wal, sizeof(wal));
}

/* Entries 2 and 3 have these sizes. Returns where the record of entry 3 begins. */
static uint64_t write_log(const char *dir, uint32_t second, uint32_t third, bool raise_mark)
{
    uint64_t due;
    format_log(dir);
    struct journal_store *s cleanup(journal_store_free_p) = open_log(dir);
    append(s, 1, 1, second);
    const uint64_t begin = wal_size(dir);
    append(s, 1, 1, third);
    if (raise_mark)
        ck_ok(journal_store_idle(s, clock_ns() + NS_PER_S * 3600, &due));
    return begin;
}

static void lose_bytes(const char *dir, uint64_t from, uint64_t to)
{
    static const uint8_t zeros[4 * BLOCK];
    const size_t n = min(to, wal_size(dir)) - from;
    int fd cleanup(closep) = open(wal, O_WRONLY);
    ck_assert_int_eq(pwrite(fd, zeros, n, (off_t)from), (ssize_t)n);
}

static void expect_third_entry_gone(const char *dir)
{
    const uint64_t size = wal_size(dir);
    struct journal_store *s = NULL;
    ck_ok(journal_store_open(dir, &(struct journal_store_options){.read_only = true}, NULL, &s));
    ck_assert_uint_eq(journal_store_state(s)->last, 2);
    journal_store_free(s);
    ck_assert_uint_eq(wal_size(dir), size);

    s = open_log(dir);
    ck_assert_uint_eq(journal_store_state(s)->last, 2);
    append(s, 1, 1, 100);
    check_whole(s);
    journal_store_free(s);
}

static void expect_refused_and_unchanged(const char *dir)
{
    const uint64_t size = wal_size(dir);
    const struct journal_store_options look = {.read_only = true, .no_check = true};
    struct journal_store *s = NULL;
    ck_error(journal_store_open(dir, &look, NULL, &s), -CV_LOG_DAMAGED);
    open_log_expect(dir, -CV_LOG_DAMAGED, "Corruption");
    ck_assert_uint_eq(wal_size(dir), size);
}

TEST_TIMEOUT(a_journal_opens_whichever_sectors_of_its_last_write_are_missing, 60)
{
    const uint64_t begin = write_log(test_dir("j"), 1000, TEST_PAYLOAD_MAX, false), end = wal_size(test_dir("j"));
    const struct {
        const char *name;
        uint64_t from, to;
    } cases[] = {
        {"all-new-pages", PAGE, end},
        {"the-first-page", begin, PAGE},
        {"one-sector", PAGE, PAGE + SECTOR},
        {"a-later-header", BLOCK, BLOCK + PAGE},
        {"the-last-sector", end - end % SECTOR, end},
        {"everything", begin, end},
    };
    for (size_t i = 0; i < array_size(cases); i++) {
        const char *dir = test_dir(cases[i].name);
        copy_dir(test_dir("j"), dir);
        lose_bytes(dir, cases[i].from, cases[i].to);
        expect_third_entry_gone(dir);
    }
}

TEST_TIMEOUT(the_header_of_the_torn_record_may_cross_a_page_or_follow_padding, 60)
{
    const uint32_t overhead = (uint32_t)write_log(test_dir("j"), 20000, 1, false) - 20000;
    ck_assert_uint_eq(write_log(test_dir("page"), 5 * PAGE - 5 - overhead, 9000, false), 5 * PAGE - 5);
    lose_bytes(test_dir("page"), 5 * PAGE, UINT64_MAX);
    expect_third_entry_gone(test_dir("page"));

    ck_assert_uint_eq(write_log(test_dir("padding"), BLOCK - 3 - overhead, 9000, false), BLOCK - 3);
    lose_bytes(test_dir("padding"), BLOCK + PAGE, UINT64_MAX);
    expect_third_entry_gone(test_dir("padding"));
}

static char reported[200];

static void note_report(enum log_level level, int r, const char *text, size_t n)
{
    if (level == LOG_LEVEL_WARN && memmem(text, n, "dropped", strlen("dropped")))
        snprintf(reported, sizeof(reported), "%.*s", (int)n, text);
}

static void expect_report(const char *dir, uint64_t begin)
{
    char expected[100];
    snprintf(expected, sizeof(expected), " %llu bytes after entry 2,", (unsigned long long)(wal_size(dir) - begin));
    log_set_tap(note_report);
    journal_store_free(open_log(dir));
    ck_assert_msg(strstr(reported, expected), "%s: '%s' lacks '%s'", dir, reported, expected);
    *reported = '\0';
    journal_store_free(open_log(dir));
    ck_assert_str_eq(reported, "");
}

/* RocksDB drops the first two tails by itself. */
TEST(a_journal_reports_each_kind_of_tail_that_it_drops)
{
    uint64_t begin = write_log(test_dir("short"), 100, 9000, false);
    ck_assert_int_eq(truncate(wal, PAGE), 0);
    expect_report(test_dir("short"), begin);

    begin = write_log(test_dir("zeros"), 100, 9000, false);
    lose_bytes(test_dir("zeros"), begin, UINT64_MAX);
    expect_report(test_dir("zeros"), begin);

    begin = write_log(test_dir("sector"), 100, 9000, false);
    lose_bytes(test_dir("sector"), PAGE, PAGE + SECTOR);
    expect_report(test_dir("sector"), begin);
}

TEST(zeros_before_another_record_are_damage)
{
    write_log(test_dir("j"), 9000, 100, false);
    lose_bytes(test_dir("j"), PAGE, 2 * PAGE);
    expect_refused_and_unchanged(test_dir("j"));
}

TEST(a_flipped_byte_in_the_last_record_is_damage)
{
    flip_byte(wal, write_log(test_dir("j"), 100, 9000, false) + 5000);
    expect_refused_and_unchanged(test_dir("j"));
}

static void flip_bit(uint64_t bit)
{
    int fd cleanup(closep) = open(wal, O_RDWR);
    uint8_t byte;
    ck_assert_int_eq(pread(fd, &byte, 1, (off_t)(bit / 8)), 1);
    byte ^= (uint8_t)(1 << bit % 8);
    ck_assert_int_eq(pwrite(fd, &byte, 1, (off_t)(bit / 8)), 1);
}

/* durable.mark covers neither record, as after a crash within a second of their writes. */
TEST_TIMEOUT(any_flipped_bit_in_the_header_of_a_record_is_damage, 60)
{
    const char *dir = test_dir("j");
    const uint64_t headers[] = {0, write_log(dir, 100, 100, false)};
    for (size_t i = 0; i < array_size(headers); i++)
        for (uint64_t bit = 8 * headers[i]; bit < 8 * (headers[i] + HEADER); bit++) {
            flip_bit(bit);
            open_log_expect(dir, -CV_LOG_DAMAGED, NULL);
            flip_bit(bit);
        }
    struct journal_store *s cleanup(journal_store_free_p) = open_log(dir);
    ck_assert_uint_eq(journal_store_state(s)->last, 3);
}

TEST(zeros_in_a_last_record_that_was_on_disk_are_damage)
{
    write_log(test_dir("j"), 100, 9000, true);
    lose_bytes(test_dir("j"), PAGE, UINT64_MAX);
    for (int start = 0; start < 2; start++)
        open_log_expect(test_dir("j"), -CV_LOG_DAMAGED, "acknowledged entries are lost");
}

/* Append a record of 1024 bytes of which only the header arrived. */
static void tear_manifest(const char *dir)
{
    static const uint8_t record[7 + 1024] = {1, 2, 3, 4, 0, 4, 1};
    struct buf name cleanup(buf_fini) = {};
    char path[400];
    snprintf(path, sizeof(path), "%s/CURRENT", dir);
    ck_ok(file_read_whole(path, 100, &name));
    snprintf(path, sizeof(path), "%s/%.*s", dir, (int)name.n - 1, (const char *)name.p);
    int fd cleanup(closep) = open(path, O_WRONLY | O_APPEND);
    ck_assert_int_eq(write(fd, record, sizeof(record)), sizeof(record));
}

TEST(a_journal_opens_with_a_torn_manifest_and_a_torn_log)
{
    write_log(test_dir("j"), 100, 9000, false);
    lose_bytes(test_dir("j"), PAGE, UINT64_MAX);
    tear_manifest(test_dir("j/log"));
    struct journal_store *s cleanup(journal_store_free_p) = open_log(test_dir("j"));
    ck_assert_uint_eq(journal_store_state(s)->last, 2);
    check_whole(s);
}

TEST(a_master_opens_with_a_torn_manifest)
{
    const struct master_store_options options = {.path = test_dir("rows"), .cache_bytes = 8 << 20};
    struct master_store *s cleanup(master_store_free_p) = NULL;
    ck_ok(master_store_create(options.path, test_cluster));
    tear_manifest(options.path);
    ck_ok(master_store_open(&options, test_cluster, &s));
}

/* ---- the index of a worker ---- */

enum { RECORD = 32, BATCHES = 2 * BLOCK / RECORD };

static const struct block_row_key counter = {.p = {'u', 'u'}, .n = 2};

/* Each batch adds 1 to the counter. The index is the folder "log", where wal_size() looks. */
static void write_index(enum block_index_mode mode)
{
    struct block_index *x cleanup(block_index_free_p) = NULL;
    struct block_batch *b cleanup(block_batch_free_p) = block_batch_new();
    ck_ok(block_index_open(test_dir("log"), mode, 8 << 20, &x));
    block_batch_add(b, &counter, 1);
    for (int i = 0; i < BATCHES; i++)
        ck_ok(block_index_write(x, b, false));
}

static void expect_batches(uint64_t count)
{
    struct block_index *x cleanup(block_index_free_p) = NULL;
    uint64_t sum = 0;
    ck_ok(block_index_open(test_dir("log"), BLOCK_INDEX_OPEN, 8 << 20, &x));
    ck_ok(block_index_get_sum(x, &counter, &sum));
    ck_assert_uint_eq(sum, count);
    ck_assert_uint_eq(block_index_sequence(x), count);
}

/* Move the second block to a newer file, and leave so many bytes of the first. */
static void write_index_in_two_files(off_t left)
{
    struct buf all cleanup(buf_fini) = {};
    write_index(BLOCK_INDEX_CREATE);
    ck_assert_uint_eq(wal_size(unit_tempdir()), 2 * BLOCK);
    ck_ok(file_read_whole(wal, 2 * BLOCK, &all));
    const struct file_content second = {.p = all.p + BLOCK, .n = BLOCK, .mode = 0600};
    ck_ok(file_replace_in(test_dir("log"), "000100.log", &second));
    ck_ok(truncate(wal, left));
}

TEST(an_index_opens_with_a_torn_manifest)
{
    write_index(BLOCK_INDEX_CREATE);
    tear_manifest(test_dir("log"));
    expect_batches(BATCHES);
}

TEST(an_index_applies_no_batch_behind_a_lost_page)
{
    write_index(BLOCK_INDEX_CREATE);
    lose_bytes(unit_tempdir(), PAGE, 2 * PAGE);
    expect_batches(PAGE / RECORD);
}

TEST(an_index_applies_no_batch_behind_the_lost_end_of_an_older_file)
{
    write_index_in_two_files(PAGE);
    expect_batches(PAGE / RECORD);
    write_index(BLOCK_INDEX_OPEN);
    expect_batches(PAGE / RECORD + BATCHES);
}

TEST(an_index_applies_no_batch_behind_an_older_file_that_lost_everything)
{
    write_index_in_two_files(0);
    expect_batches(0);
}

TEST(an_index_applies_all_batches_of_two_whole_files)
{
    write_index_in_two_files(BLOCK);
    expect_batches(BATCHES);
}

TEST(a_gap_behind_a_file_that_was_flushed_but_not_deleted_costs_nothing)
{
    write_index(BLOCK_INDEX_CREATE);
    ck_assert_uint_eq(wal_size(unit_tempdir()), 2 * BLOCK);
    copy_dir(wal, test_dir("flushed"));
    write_index(BLOCK_INDEX_OPEN);
    write_index(BLOCK_INDEX_OPEN);
    ck_ok(rename(test_dir("flushed"), wal));
    struct stat st;
    ck_ok(rocks_torn_mark_gaps(test_dir("log")));
    ck_ok(stat(wal, &st));
    ck_assert_int_eq(st.st_size, 2 * BLOCK);
    expect_batches(3 * BATCHES);
}
