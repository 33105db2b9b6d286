/* SPDX-License-Identifier: Apache-2.0 */
/* The log of the journal with a block that cannot be read: it is never taken for the end. RocksDB: not for the thread
 * sanitizer. */
#include "tests/unit/journal/journal_log.h"

#include <sys/resource.h>

#include "base/bytes.h"
#include "base/cleanup.h"
#include "journal/store/journal_db.h"

enum { ENTRIES = 200, ENTRY_BYTES = 10000, COMPACTED = 20 };

static void small_files(rocksdb_options_t *o)
{
    rocksdb_options_set_target_file_size_base(o, 256 << 10);
}

/* A log whose entries lie in several table files of one level, as after weeks. */
static void log_in_files(const char *dir)
{
    journal_db_tamper = small_files;
    format_log(dir);
    struct journal_store *s = open_log(dir);
    for (int i = 1; i < ENTRIES; i++)
        append(s, 1, 1, ENTRY_BYTES);
    ck_ok(journal_store_compact(s, COMPACTED));
    const struct journal_db *d = journal_store_db(s);
    rocksdb_compact_range_cf(d->db, d->family[JOURNAL_LOG], NULL, 0, NULL, 0);
    s = journal_store_free(s);
}

struct file {
    char name[80];
    uint64_t first, last; /* entries */
    uint64_t size;
};

/* The table files of the log, in order; returns how many. */
static uint32_t files_of(const char *dir, struct file out[32])
{
    struct journal_store *s = open_log(dir);
    const rocksdb_livefiles_t *list = rocksdb_livefiles(journal_store_db(s)->db);
    uint32_t n = 0;
    for (int i = 0; i < rocksdb_livefiles_count(list); i++) {
        size_t key_size;
        if (strcmp(rocksdb_livefiles_column_family_name(list, i), "log") != 0)
            continue;
        struct file f = {.size = rocksdb_livefiles_size(list, i)};
        snprintf(f.name, sizeof(f.name), "%s", rocksdb_livefiles_name(list, i));
        f.first = get_be64(rocksdb_livefiles_smallestkey(list, i, &key_size));
        f.last = get_be64(rocksdb_livefiles_largestkey(list, i, &key_size));
        uint32_t at = n++;
        for (; at > 0 && out[at - 1].first > f.first; at--)
            out[at] = out[at - 1];
        out[at] = f;
    }
    rocksdb_livefiles_destroy(list);
    s = journal_store_free(s);
    return n;
}

static void keep_text(void *arg, const char *text)
{
    (void)buf_printf(arg, "%s\n", text);
}

TEST(an_unreadable_block_is_never_the_end_of_the_log)
{
    const char *dir = test_dir("j"), *copy = test_dir("copy");
    struct file files[32];
    log_in_files(dir);
    uint32_t count = files_of(dir, files);
    ck_assert_uint_ge(count, 4);
    ck_assert_uint_eq(files[count - 1].last, ENTRIES);
    for (uint32_t i = 0; i < count; i++) {
        char path[600], expected[60], command[600];
        copy_dir(dir, copy);
        snprintf(path, sizeof(path), "%s/log%.70s", copy, files[i].name);
        flip_byte(path, 100); /* the first block: an iterator that comes from the file before does not say so */

        /* It lies in what each start checks. */
        struct journal_store *s = open_log_expect(copy, -CV_LOG_DAMAGED, NULL);

        /* Who looks closer is told the entry, and the cause. */
        const struct journal_store_options look = {.read_only = true, .no_check = true};
        struct buf problems = {};
        int r = journal_store_open(copy, &look, &problems, &s);
        if (r == 0) {
            const struct journal_state *t = journal_store_state(s);
            struct journal_check check = {.problem = keep_text, .arg = &problems};
            ck_assert_uint_eq(t->last, ENTRIES);
            ck_error(journal_check_entries(journal_store_db(s), t, t->first, &check), -CV_LOG_DAMAGED);
            uint64_t bad = max(files[i].first, t->first);
            snprintf(expected, sizeof(expected), "entry %d cannot be read: Corruption", (int)bad);
            ck_assert_uint_eq(check.first_bad, bad);
            ck_assert_msg(problems.n && memmem(problems.p, problems.n, expected, strlen(expected)), "no '%s' in: %.*s",
                          expected, (int)problems.n, (char *)problems.p);

            struct journal_read read = {.count = 0};
            uint64_t at = t->first;
            while ((r = journal_store_read(s, at, t->last, 1 << 20, &read)) == 0)
                at += read.count;
            ck_error(r, -CV_LOG_DAMAGED);
            ck_assert_uint_le(at, bad);
            journal_read_fini(&read);
            s = journal_store_free(s);
        } else { /* the last entry is in that block, or in one that must be read to find it */
            ck_error(r, -CV_LOG_DAMAGED);
            ck_assert_uint_eq(i, count - 1);
        }
        buf_fini(&problems);
        snprintf(command, sizeof(command), "rm -r %s", copy);
        ck_assert_int_eq(system(command), 0);
    }
}

/* After a truncation the end is looked for behind what was deleted: from the files' end backwards. */
TEST(a_truncated_log_whose_last_entry_is_unreadable_does_not_end_before_it)
{
    const char *dir = test_dir("j"), *copy = test_dir("copy");
    struct file files[32];
    log_in_files(dir);
    uint32_t count = files_of(dir, files);
    uint64_t last = files[count / 2].first + 1; /* in the first block of a file */
    struct journal_store *s = open_log(dir);
    struct journal_unit unit = {.term = 1, .vote = TEST_NODE, .truncate_from = last + 1};
    ck_ok(journal_store_add(s, &unit));
    ck_ok(journal_store_sync(s, 0));
    s = journal_store_free(s);
    s = open_log(dir);
    ck_assert_uint_eq(journal_store_state(s)->last, last);
    s = journal_store_free(s);
    char path[600];
    copy_dir(dir, copy);
    snprintf(path, sizeof(path), "%s/log%.70s", copy, files[count / 2].name);
    flip_byte(path, 100);
    const struct journal_store_options look = {.read_only = true, .no_check = true};
    ck_error(journal_store_open(copy, &look, NULL, &s), -CV_LOG_DAMAGED);
}

TEST(a_start_with_too_few_descriptors_finds_no_damage)
{
    const char *dir = test_dir("j");
    struct journal_store *s = NULL;
    struct rlimit usual;
    log_in_files(dir);
    ck_ok(getrlimit(RLIMIT_NOFILE, &usual));
    for (rlim_t limit = 0; !s; limit++) {
        struct buf why cleanup(buf_fini) = {};
        (void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit, usual.rlim_max});
        const int r = journal_store_open(dir, NULL, &why, &s);
        (void)setrlimit(RLIMIT_NOFILE, &usual);
        ck_assert_msg(r == 0 || r == -EMFILE, "with %d descriptors: %s: %.*s", (int)limit, cv_error_name(r), (int)why.n,
                      (char *)why.p);
    }
    journal_store_free(s);
}
