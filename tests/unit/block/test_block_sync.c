/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/*
 * Errors of writeback. The kernel tells of one once, to an fdatasync by a descriptor that was open when it happened;
 * here the hook stands for the kernel.
 */
#include <sys/resource.h>

#include "tests/unit/block/block_test.h"
#include "worker/block/write/block_sync.h"

static int write_one(struct block_store *s, uint64_t inode)
{
    struct block_grant g = grant_of(inode, 0, 1, 1, 0);
    char p[4096];
    g.first_bytes = sizeof(p);
    int r = block_write_begin(s, &g);
    pattern(&g.key, 0, p, sizeof(p));
    return r < 0 ? r : block_write(s, &g.key, 1, 0, p, sizeof(p));
}

static struct {
    int fd;
    ino_t ino;
    _Atomic int reported; /* -1: nobody yet; else by the nth sync */
    _Atomic int syncs;
    _Atomic bool second_is_done;
} failed;

/* The pages of one file could not be written. */
static int kernel(enum block_io_op op)
{
    struct stat st;
    if (op != BLOCK_IO_SYNC)
        return 0;
    failed.syncs++;
    if (failed.reported >= 0 || fstat(failed.fd, &st) < 0 || st.st_ino != failed.ino)
        return 0;
    failed.reported = failed.syncs;
    return -EIO;
}

TEST(a_descriptor_that_could_report_a_failed_write_is_not_closed_before_it_is_checked)
{
    block_store_free(test_new(64 * MIB));
    struct block_store_options o = test_options(64 * MIB);
    struct block_store *s;
    struct stat st;
    o.files_max = 2;
    ck_ok(block_store_open(&o, &s));
    ck_ok(write_one(s, 1));
    failed.fd = block_find(s, 1, 0)->file->fd;
    ck_assert_int_eq(fstat(failed.fd, &st), 0);
    failed.ino = st.st_ino;
    failed.reported = -1;
    block_io_hook = kernel;
    int r = 0;
    for (uint64_t i = 2; r == 0 && i < 8; i++)
        r = write_one(s, i);
    ck_assert_int_ne(block_write_sync(s, 1), 0);
    block_io_hook = NULL;
    ck_assert_int_ge(failed.reported, 0);
    block_store_free(s);
}

/* The first to ask is told, and is slow to say so; whoever asks next hears nothing any more. */
static int slow_kernel(enum block_io_op op)
{
    if (op != BLOCK_IO_SYNC || failed.syncs++)
        return 0;
    for (int i = 0; i < 300 && !failed.second_is_done; i++)
        usleep(1000);
    return -EIO;
}

static void *sync_one(void *s)
{
    ck_assert_int_ne(block_write_sync(s, 1), 0);
    return NULL;
}

TEST(an_fsync_beside_one_that_fails_does_not_succeed)
{
    struct block_store *s = test_new(64 * MIB);
    pthread_t first;
    ck_ok(write_one(s, 1));
    block_io_hook = slow_kernel;
    ck_assert_int_eq(pthread_create(&first, NULL, sync_one, s), 0);
    until(failed.syncs > 0);
    int r = block_write_sync(s, 1);
    failed.second_is_done = true;
    pthread_join(first, NULL);
    block_io_hook = NULL;
    ck_assert_int_ne(r, 0);
    block_store_free(s);
}

static int fail_folders(enum block_io_op op)
{
    return op == BLOCK_IO_SYNC_DIR ? -EIO : 0;
}

TEST(a_restart_does_not_hide_that_the_sync_of_a_folder_has_failed)
{
    struct block_store *s = test_new(64 * MIB);
    const uint64_t boot = block_store_boot(s);
    ck_ok(write_one(s, 1));
    block_io_hook = fail_folders;
    ck_error(block_write_sync(s, 1), -EIO);
    block_io_hook = NULL;
    s = test_reopen(s, 64 * MIB);
    ck_assert_uint_ne(block_store_boot(s), boot);
    block_store_free(s);
}

static int count_syncs(enum block_io_op op)
{
    failed.syncs += op == BLOCK_IO_SYNC || op == BLOCK_IO_INDEX_SYNC || op == BLOCK_IO_SYNC_DIR;
    return 0;
}

TEST(new_files_wait_for_no_sync_but_a_second_epoch_does)
{
    struct block_store *s = test_new(64 * MIB);
    ck_ok(write_one(s, 1)); /* takes file ids for the others, too */
    block_io_hook = count_syncs;
    for (uint64_t inode = 2; inode < 30; inode++)
        ck_ok(write_one(s, inode));
    ck_assert_int_eq(failed.syncs, 0);
    struct block_grant second = grant_of(2, 0, 2, 2, 4096);
    ck_ok(block_write_begin(s, &second));
    ck_assert_int_gt(failed.syncs, 0);
    block_io_hook = NULL;
    block_store_free(s);
}

TEST(a_file_whose_first_rows_were_lost_leaves_no_name_behind)
{
    struct block_store *s = test_new(64 * MIB);
    char name[BLOCK_NAME_MAX], lost[BLOCK_NAME_MAX], intact[BLOCK_NAME_MAX];
    uint64_t id;
    ck_ok(write_one(s, 1));
    block_dir_written_name(1, block_find(s, 1, 0)->file->id, intact);
    ck_ok(block_store_file_id(s, &id));
    block_dir_name(BLOCK_FILE_BACKING, id, name);
    block_dir_written_name(2, id, lost);
    ck_ok(mknodat(s->dir.fd, name, S_IFREG | 0600, 0));
    ck_ok(block_io_link(s->dir.fd, name, lost));
    s = test_reopen(s, 64 * MIB);
    ck_assert_int_eq(faccessat(s->dir.fd, lost, F_OK, 0), -1);
    ck_ok(faccessat(s->dir.fd, intact, F_OK, 0));
    block_store_free(s);
}

#define MANY 300

static struct block_store *with_many_files(void)
{
    struct block_store *s = test_new(64 * MIB);
    s->group_works = true; /* whatever this host has */
    for (uint64_t inode = 1; inode <= MANY; inode++)
        ck_ok(write_one(s, inode));
    return s;
}

TEST(many_new_files_share_their_syncs_and_survive_another_boot)
{
    struct block_store *s = with_many_files();
    block_io_hook = count_syncs;
    ck_ok(block_store_sync(s));
    s->options.calm_max = 1;
    ck_ok(block_store_maintain(s));
    ck_assert_uint_eq(presence_of(s, MANY, 0).checksummed, 1);
    ck_assert_int_lt(failed.syncs, 10);
    block_io_boot_id = (const uint8_t *)"another boot id!";
    s = test_reopen(s, 64 * MIB);
    for (uint64_t inode = 1; inode <= MANY; inode++)
        ck_ok(check(s, key_of(inode, 0, 1), 4096));
    block_store_free(s);
}

static struct block_store *written_meanwhile;

/* The first sync fails, or a write comes while it runs. */
static int disturb_first_sync(enum block_io_op op)
{
    if (op != BLOCK_IO_SYNC || failed.syncs++)
        return 0;
    return written_meanwhile ? write_one(written_meanwhile, 7) : -EIO;
}

TEST(a_file_that_is_written_during_a_shared_sync_gets_its_own)
{
    struct block_store *s = written_meanwhile = with_many_files();
    block_io_hook = disturb_first_sync;
    ck_ok(block_store_sync(s));
    ck_assert_uint_eq(status_of(s).file_syncs, 1);
    block_store_free(s);
}

TEST(after_a_shared_sync_has_failed_each_file_is_synced)
{
    struct block_store *s = with_many_files();
    block_io_hook = disturb_first_sync;
    ck_ok(block_store_sync(s));
    ck_assert_uint_eq(status_of(s).file_syncs, MANY);
    ck_assert(!s->group_works);
    block_store_free(s);
}

TEST(the_sync_for_an_earlier_process_hides_no_failure_from_a_shared_sync)
{
    struct block_store *s = with_many_files();
    s->unloaded.inherited = s->has_neighbours = true;
    block_io_hook = disturb_first_sync;
    block_sync_inherited(s);
    ck_ok(block_store_sync(s));
    ck_assert_uint_eq(status_of(s).file_syncs, MANY);
    block_sync_inherited(s);
    ck_assert(s->unloaded.inherited == block_io_sync_all_works(s->dir.fd));
    block_store_free(s);
}

TEST(the_store_keeps_fewer_files_open_than_the_process_may)
{
    ck_ok(setrlimit(RLIMIT_NOFILE, &(struct rlimit){MANY / 2, MANY / 2}));
    struct block_store *s = with_many_files();
    ck_ok(check(s, key_of(1, 0, 1), 4096));
    block_store_free(s);
}

static int batches;
static int count_batches(enum block_io_op op)
{
    batches += op == BLOCK_IO_INDEX_WRITE;
    return 0;
}

TEST(a_small_file_takes_one_batch_to_come_and_one_to_go)
{
    struct block_store *s = test_new(64 * MIB);
    uint64_t bytes;
    ck_ok(write_one(s, 1));
    block_io_hook = count_batches;
    ck_ok(write_one(s, 2));
    ck_assert_int_eq(batches, 1);
    ck_ok(block_store_attachment_bytes(s, place_of(0, 0).attachment, &bytes));
    ck_assert_uint_eq(bytes, status_of(s).used_bytes);
    ck_ok(block_store_remove(s, 2, BLOCK_REMOVE_DELETED));
    ck_assert_int_eq(batches, 2);
    s = test_reopen(s, 64 * MIB);
    ck_assert_uint_eq(status_of(s).used_bytes, bytes / 2);
    block_store_free(s);
}

TEST(deleted_files_wait_for_no_sync_and_may_have_lost_their_names)
{
    struct block_store *s = with_many_files();
    char name[BLOCK_NAME_MAX];
    struct block_grant second = grant_of(2, 1, 1, 1, 0);
    ck_ok(block_write_begin(s, &second));
    ck_ok(block_write(s, &second.key, 1, 0, "x", 1));
    uint64_t id = block_find(s, 1, 0)->file->id;
    block_dir_name(BLOCK_FILE_BACKING, id, name); /* what a power cut leaves of an earlier attempt */
    ck_ok(block_io_unlink(s->dir.fd, name));
    block_dir_written_name(1, id, name);
    ck_ok(block_io_unlink(s->dir.fd, name));
    block_io_boot_id = (const uint8_t *)"another boot id!";
    s = test_reopen(s, 64 * MIB);
    block_io_hook = count_syncs;
    for (uint64_t inode = 1; inode <= MANY; inode++)
        ck_ok(block_store_remove(s, inode, BLOCK_REMOVE_DELETED));
    ck_assert_int_eq(failed.syncs, 0);
    ck_assert_uint_eq(status_of(s).used_bytes, 0);
    ck_assert_uint_eq(test_disk_bytes(), 0);
    block_store_free(s);
}
