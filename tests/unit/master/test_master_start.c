/* SPDX-License-Identifier: Apache-2.0 */
/* A master whose database has many files opens few before it answers, and the others later. RocksDB: not for the thread
 * sanitizer. */
#include "tests/unit/master/master_test.h"

#include <fcntl.h>
#include <glob.h>
#include <sys/fsuid.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "master/db/master_store.h"

/* A start opens 16 files, and RocksDB those that it moves down from the first level: 36 at most. */
enum { FEW = 12, MANY = 200, OPEN_MOST = 60 };

static char path[256];

/* Of inodes that no cluster here reaches. */
static struct text row_key(uint64_t number, uint8_t out[META_KEY_MAX])
{
    return (struct text){(char *)out, meta_key_inode((1ull << 50) + number, out)};
}

static int open_store(struct master_store **ret)
{
    return master_store_open(&(struct master_store_options){.path = path, .cache_bytes = 8 << 20}, CLUSTER, ret);
}

/* One row for each file. The keys ascend, so RocksDB does not merge the files. */
static void make_files(struct cluster *k, uint64_t count)
{
    struct master_store *s cleanup(master_store_free_p) = NULL;
    cluster_init(k);
    snprintf(path, sizeof(path), "%.200s/rows", k->dir);
    ck_ok(open_store(&s));
    for (uint64_t i = 0; i < count; i++) {
        struct master_batch *b cleanup(master_batch_free_p) = NULL;
        uint8_t key[META_KEY_MAX];
        ck_ok(master_batch_new(&b));
        master_batch_put(s, b, META_FAMILY_inode, row_key(i, key), TEXT("row"));
        ck_ok(master_store_write(s, b, 0));
        ck_ok(master_store_flush(s));
    }
}

static uint64_t files_of(struct master_store *s)
{
    struct master_store_stats stats;
    master_store_get_stats(s, &stats);
    return stats.files;
}

static uint64_t open_files(void)
{
    glob_t fds;
    uint64_t count = 0;
    ck_ok(glob("/proc/self/fd/*", 0, NULL, &fds));
    for (size_t i = 0; i < fds.gl_pathc; i++) {
        char target[400] = "";
        count += readlink(fds.gl_pathv[i], target, sizeof(target) - 1) > 0 && strstr(target, ".sst");
    }
    globfree(&fds);
    return count;
}

/* Returns a descriptor of a file that a start does not open. */
static int middle_file(off_t *ret_size)
{
    glob_t files;
    char pattern[300];
    snprintf(pattern, sizeof(pattern), "%s/*.sst", path);
    ck_ok(glob(pattern, 0, NULL, &files));
    const int fd = open(files.gl_pathv[files.gl_pathc / 2], O_RDWR);
    globfree(&files);
    ck_assert_int_ge(fd, 0);
    *ret_size = lseek(fd, 0, SEEK_END);
    return fd;
}

static bool always(void *arg)
{
    return true;
}

TEST_TIMEOUT(a_start_opens_few_of_many_files_and_all_are_open_later, 60)
{
    struct cluster k;
    struct master_store *s;
    make_files(&k, MANY);
    ck_ok(open_store(&s));
    ck_assert_uint_gt(files_of(s), 2ull * OPEN_MOST);
    ck_assert_uint_le(open_files(), OPEN_MOST);
    ck_ok(master_store_open_files(s, always, NULL));
    until(open_files() == files_of(s));
    master_store_free(s);
    cluster_start(&k);
    until(open_files() > 2ull * OPEN_MOST);
    cluster_fini(&k);
}

TEST(a_start_opens_all_of_few_files)
{
    struct cluster k;
    struct master_store *s;
    make_files(&k, FEW);
    ck_ok(open_store(&s));
    until(open_files() == files_of(s));
    master_store_free(s);
    cluster_fini(&k);
}

TEST_TIMEOUT(a_row_of_a_file_that_is_not_open_is_neither_absent_nor_empty, 60)
{
    struct cluster k;
    struct master_store *s;
    uint8_t key[META_KEY_MAX];
    struct master_value v = {};
    make_files(&k, MANY);
    ck_ok(open_store(&s));
    for (uint64_t i = 0; i < MANY; i++) {
        struct master_iter *it cleanup(master_iter_free_p) = NULL;
        ck_ok(master_iter_new(s, META_FAMILY_inode, TEXT(""), true, &it));
        ck_assert(!master_iter_seek(it, row_key(i, key)));
        ck_error(master_iter_error(it), -EAGAIN);
        ck_error(master_store_try(s, META_FAMILY_inode, row_key(i, key), &v), -EAGAIN);
    }
    for (uint64_t i = 0; i < MANY; i++) {
        ck_ok(master_store_get(s, META_FAMILY_inode, row_key(i, key), &v));
        ck_assert(text_equal(v.text, TEXT("row")));
        master_value_release(&v);
    }
    master_store_free(s);
    cluster_fini(&k);
}

TEST_TIMEOUT(a_file_that_gets_no_descriptor_is_not_damaged, 60)
{
    struct cluster k;
    struct master_store *s;
    struct rlimit before;
    make_files(&k, MANY);
    ck_ok(open_store(&s));
    ck_ok(getrlimit(RLIMIT_NOFILE, &before));
    ck_ok(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}));
    const int r = master_store_open_files(s, always, NULL);
    ck_ok(setrlimit(RLIMIT_NOFILE, &before));
    ck_error(r, -EMFILE);
    ck_ok(master_store_open_files(s, always, NULL));
    master_store_free(s);
    cluster_fini(&k);
}

TEST_TIMEOUT(a_file_that_may_not_be_read_is_not_damaged, 60)
{
    struct cluster k;
    struct master_store *s;
    off_t size;
    make_files(&k, MANY);
    ck_ok(open_store(&s));
    int fd cleanup(closep) = middle_file(&size);
    ck_ok(fchmod(fd, 0));
    const uid_t usual = (uid_t)setfsuid(65534); /* root may read any file */
    const int r = master_store_open_files(s, always, NULL);
    setfsuid(usual);
    ck_error(r, -EACCES);
    master_store_free(s);
    cluster_fini(&k);
}

TEST_TIMEOUT(a_start_refuses_a_file_that_was_truncated_although_it_does_not_open_it, 60)
{
    struct cluster k;
    struct master_store *s;
    off_t size;
    make_files(&k, MANY);
    int fd cleanup(closep) = middle_file(&size);
    ck_ok(ftruncate(fd, size - 1));
    ck_error(open_store(&s), -CV_BAD_CHECKSUM);
    cluster_fini(&k);
}

TEST_TIMEOUT(a_master_finds_a_file_that_cannot_be_opened_although_nobody_reads_it, 60)
{
    struct cluster k;
    struct meta_state state;
    off_t size;
    make_files(&k, MANY);
    int fd cleanup(closep) = middle_file(&size);
    ck_assert_int_eq(pwrite(fd, "no magic", 8, size - 8), 8);
    ck_error(master_store_peek(path, CLUSTER, &state), -CV_BAD_CHECKSUM); /* as a snapshot, it is refused */
    k.options.disk_reserve_bytes = 0;
    cluster_start_master(&k);
    until(k.journal->unfit == LINK_UNFIT_DAMAGE);
    cluster_fini(&k);
}
