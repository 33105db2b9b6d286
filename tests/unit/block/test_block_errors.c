/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which errors of the host take a store out of service: each system call with each errno of its manual page, real
 * limits of the file system and the process, and missing folders. On RocksDB: not for the thread sanitizer.
 */
#include "tests/unit/block/block_test.h"

#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/resource.h>

#include "base/bound.h"
#include "base/thread.h"
#include "worker/block/state/block_space.h"

#define CAPACITY   (256 * MIB)
#define PIECE      (8 * KIB)
#define CHECKPOINT 1 /* an inode that was synced before the trouble */

static int write_piece(struct block_store *s, struct block_grant g, uint32_t offset)
{
    char data[PIECE];
    pattern(&(struct block_key){.inode = g.key.inode}, offset, data, PIECE);
    return block_write_begin(s, &g) ?: block_write(s, &g.key, g.epoch, offset, data, PIECE);
}

static int check_piece(struct block_store *s, struct block_key key, uint32_t offset)
{
    return check_as(s, key, (struct block_key){.inode = key.inode}, offset, PIECE);
}

static int check_zeros(struct block_store *s, struct block_key key, uint32_t offset)
{
    static const char zeros[PIECE];
    char data[PIECE];
    const int n = block_read(s, &key, offset, data, PIECE);
    ck_assert_msg(n < 0 || (n == PIECE && memcmp(data, zeros, PIECE) == 0), "truncated bytes have come back");
    return min(n, 0);
}

/* It keeps one file open, so that the others have to be opened again. */
static struct block_store *open_store(void)
{
    struct block_store_options o = test_options(CAPACITY);
    struct block_store *s = NULL;
    o.files_max = 1;
    ck_ok(block_store_open(&o, &s));
    ck_assert_uint_eq(status_of(s).lost_blocks, 0);
    ck_ok(check_piece(s, key_of(CHECKPOINT, 0, 1), 0));
    return s;
}

static struct block_store *reopen_store(struct block_store *s)
{
    block_store_free(s);
    return open_store();
}

static void discard(enum log_level level, const char *line)
{
}

static struct block_store *new_store(void)
{
    struct block_store *s = test_new(CAPACITY);
    log_set_sink(discard);
    ck_ok(write_piece(s, grant_of(CHECKPOINT, 0, 1, 1, 0), 0));
    ck_ok(block_write_sync(s, CHECKPOINT));
    return reopen_store(s);
}

/* ---- a workload with each call; it uses the inodes from `inode` on, and each step may be repeated ---- */

static int write_two_blocks(struct block_store *s, uint64_t inode)
{
    return write_piece(s, grant_of(inode, 0, 1, 1, 0), 0) ?: write_piece(s, grant_of(inode, 1, 1, 1, 0), 0);
}

static int append_and_sync(struct block_store *s, uint64_t inode)
{
    return write_piece(s, grant_of(inode, 0, 1, 1, PIECE), PIECE) ?: block_write_sync(s, inode);
}

static int write_small(struct block_store *s, uint64_t inode)
{
    struct block_whole whole = {grant_of(inode + 1, 0, 1, 1, 0), "x", 1};
    block_write_wholes(s, &whole, 1);
    return whole.result;
}

static int fill_small(struct block_store *s, uint64_t inode)
{
    return fill(s, key_of(inode + 2, 0, 1), place_of(PIECE, PIECE));
}

static int fill_large(struct block_store *s, uint64_t inode)
{
    return fill(s, key_of(inode + 3, 1, 1), place_of(PIECE, TEST_BLOCK + PIECE));
}

static int drop_second_block(struct block_store *s, uint64_t inode)
{
    return block_store_truncate(s, inode, TEST_BLOCK, 1);
}

static int write_after_a_hole(struct block_store *s, uint64_t inode)
{
    return write_piece(s, grant_of(inode, 1, 2, 2, 0), PIECE) ?: check_zeros(s, key_of(inode, 1, 2), 0);
}

static int shorten_and_extend(struct block_store *s, uint64_t inode)
{
    return write_piece(s, grant_of(inode, 1, 3, 3, PIECE), 2 * PIECE) ?: check_zeros(s, key_of(inode, 1, 3), PIECE);
}

static int allocate(struct block_store *s, uint64_t inode)
{
    const struct block_key key = key_of(inode, 0, 1);
    return block_space_change(s, &key, 1, BLOCK_ALLOCATE, 2 * PIECE, PIECE);
}

static int maintain(struct block_store *s, uint64_t inode)
{
    return write_piece(s, grant_of(inode + 4, 0, 1, 1, 0), 0) ?: block_store_maintain(s) ?: block_store_mark(s, true);
}

static int read_back(struct block_store *s, uint64_t inode)
{
    const int cached = check(s, key_of(inode + 3, 1, 1), PIECE); /* a full disk evicts it */
    return check_piece(s, key_of(inode, 0, 1), PIECE) ?: cached == -ENODATA ? 0 : cached;
}

static int remove_files(struct block_store *s, uint64_t inode)
{
    return block_store_remove(s, inode, BLOCK_REMOVE_DELETED) ?: block_store_remove(s, inode + 3, BLOCK_REMOVE_ALL);
}

static int (*const steps[])(struct block_store *, uint64_t) = {
    write_two_blocks,   append_and_sync,    write_small, fill_small, fill_large, drop_second_block,
    write_after_a_hole, shorten_and_extend, allocate,    maintain,   read_back,  remove_files,
};

static void run_all_steps(struct block_store *s, uint64_t inode)
{
    for (size_t i = 0; i < array_size(steps); i++)
        ck_ok(steps[i](s, inode));
}

/* ---- each call with each error ---- */

#define OF_PATHS EACCES, EBADF, EFAULT, ELOOP, ENAMETOOLONG, ENOENT, ENOMEM, ENOTDIR, EINVAL, EPERM, EROFS
#define OF_OPEN                                                                                                        \
    OF_PATHS, EBUSY, EDQUOT, EEXIST, EFBIG, EINTR, EISDIR, EMFILE, ENFILE, ENODEV, ENOSPC, ENXIO, EOPNOTSUPP,          \
        EOVERFLOW, ETXTBSY, EWOULDBLOCK
#define OF_FSYNC EBADF, EINTR, EIO, ENOSPC, EROFS, EINVAL, EDQUOT
#define OF_FALLOCATE                                                                                                   \
    EBADF, EFBIG, EINTR, EINVAL, EIO, ENODEV, ENOSPC, ENOSYS, EOPNOTSUPP, EPERM, ESPIPE, ETXTBSY, EDQUOT, ENOMEM

static const struct call {
    const char *name;
    enum block_io_op op;
    enum {
        NEVER,      /* an unreadable file or sector is damage of that data alone */
        FOR_DEVICE, /* for the errors of is_of_device() */
        ALWAYS,     /* the kernel may have dropped pages, so the store must recover as after a power cut */
    } fails;
    int errors[32];
} calls[] = {
    {"open", BLOCK_IO_OPEN, NEVER, {OF_OPEN, EIO}},
    {"open with O_CREAT", BLOCK_IO_CREATE, FOR_DEVICE, {OF_OPEN, EIO, EUCLEAN}},
    {"pread, lseek", BLOCK_IO_READ, NEVER, {EAGAIN, EBADF, EFAULT, EINTR, EINVAL, EIO, EISDIR, EOVERFLOW, ESPIPE}},
    {"pwrite",
     BLOCK_IO_WRITE,
     FOR_DEVICE,
     {EAGAIN, EBADF, EDESTADDRREQ, EDQUOT, EFAULT, EFBIG, EINTR, EINVAL, EIO, ENOSPC, EPERM, EPIPE, ENXIO, EOVERFLOW,
      ESPIPE, ENOMEM, EROFS}},
    {"fdatasync", BLOCK_IO_SYNC, ALWAYS, {OF_FSYNC}},
    {"sync_file_range", BLOCK_IO_FLOW, NEVER, {EBADF, EINVAL, EIO, ENOMEM, ENOSPC, ESPIPE}},
    {"open and fsync of a folder", BLOCK_IO_SYNC_DIR, FOR_DEVICE, {OF_OPEN, EIO}},
    {"fallocate of a hole", BLOCK_IO_PUNCH, FOR_DEVICE, {OF_FALLOCATE}},
    {"fallocate", BLOCK_IO_ALLOCATE, FOR_DEVICE, {OF_FALLOCATE}},
    {"ftruncate", BLOCK_IO_TRUNCATE, FOR_DEVICE, {OF_PATHS, EFBIG, EINTR, EIO, EISDIR, ETXTBSY}},
    {"unlink", BLOCK_IO_UNLINK, FOR_DEVICE, {OF_PATHS, EBUSY, EIO, EISDIR}},
    {"link", BLOCK_IO_LINK, FOR_DEVICE, {OF_PATHS, EDQUOT, EEXIST, EIO, EMLINK, ENOSPC, EXDEV}},
};

static bool is_of_device(int error)
{
    return error == EIO || error == EUCLEAN || error == EROFS || error == ENXIO || error == ENODEV;
}

static struct {
    enum block_io_op op;
    int error;
    unsigned count;
} fault;

static int inject(enum block_io_op op)
{
    fault.count += op == fault.op;
    return op == fault.op ? -fault.error : 0;
}

/* Each step runs with the fault. If it fails, it must work without it. */
static void run_with_fault(struct block_store *s, const struct call *call, int error, uint64_t inode)
{
    const bool is_damage = call->fails == NEVER && (error == EIO || error == ENOENT);
    fault = (typeof(fault)){call->op, error};
    for (size_t i = 0; i < array_size(steps); i++) {
        block_io_hook = inject;
        int r = steps[i](s, inode);
        block_io_hook = NULL;
        if (block_store_failed(s) || (r < 0 && is_damage))
            break;
        block_space_refresh(s); /* as each second: the disk is not full any more */
        r = r < 0 ? steps[i](s, inode) : 0;
        ck_assert_msg(r == 0, "%s, %s: step %zu still gives %s", call->name, cv_error_name(error), i, cv_error_name(r));
    }
    ck_assert_msg(fault.count, "the workload has no %s", call->name);
}

TEST_TIMEOUT(only_errors_of_the_device_fail_a_store_and_it_opens_after_each, 120)
{
    struct block_store *s = new_store();
    uint64_t inode = 10;
    for (const struct call *call = calls; call < calls + array_size(calls); call++) {
        for (const int *error = call->errors; *error; error++) {
            run_with_fault(s, call, *error, inode += 10);
            const bool fails = call->fails == ALWAYS || (call->fails == FOR_DEVICE && is_of_device(*error));
            ck_assert_msg(block_store_failed(s) == (fails ? -*error : 0), "%s, %s: the store has %s", call->name,
                          cv_error_name(*error), fails ? "not failed so" : "failed");
            s = fails || !error[1] ? reopen_store(s) : s;
        }
    }
    run_all_steps(s, inode + 10);
    block_store_free(s);
}

TEST(an_fsync_fails_until_its_file_has_the_name_that_outlasts_the_index)
{
    struct block_store *s = new_store();
    struct stat st;
    fault = (typeof(fault)){BLOCK_IO_LINK, EMLINK};
    block_io_hook = inject;
    ck_ok(write_piece(s, grant_of(2, 0, 1, 1, 0), 0));
    ck_error(block_write_sync(s, 2), -CV_NO_SPACE);
    block_io_hook = NULL;
    ck_ok(block_write_sync(s, 2));
    ck_ok(fstat(block_find(s, 2, 0)->file->fd, &st));
    ck_assert_uint_eq(st.st_nlink, 2);
    block_store_free(s);
}

TEST(a_file_whose_sync_lacked_a_descriptor_is_synced_in_the_next_round)
{
    struct block_store *s = new_store();
    ck_ok(write_piece(s, grant_of(2, 0, 1, 1, 0), 0));
    fault = (typeof(fault)){BLOCK_IO_SYNC_DIR, EMFILE};
    block_io_hook = inject;
    ck_error(block_store_sync(s), -EMFILE);
    block_io_hook = NULL;
    ck_ok(block_store_sync(s));
    ck_assert_uint_eq(block_find(s, 2, 0)->durable, PIECE);
    block_store_free(s);
}

/* ---- real limits ---- */

/* Returns the limit before. No check may run under a low one, since checks write to a file. */
static rlim_t set_limit(int resource, rlim_t value)
{
    struct rlimit limit;
    (void)getrlimit(resource, &limit);
    (void)setrlimit(resource, &(struct rlimit){value, limit.rlim_max});
    return limit.rlim_cur;
}

TEST(blocks_beyond_the_largest_file_are_refused_and_can_be_dropped)
{
    const uint32_t far = 1024;
    struct block_store *s = new_store();
    signal(SIGXFSZ, SIG_IGN);
    set_limit(RLIMIT_FSIZE, (rlim_t)far * TEST_BLOCK);
    ck_ok(write_piece(s, grant_of(2, far - 1, 1, 1, 0), 0));
    ck_error(write_piece(s, grant_of(2, far, 1, 1, 0), 0), -EFBIG);
    ck_ok(block_write_sync(s, 2));
    s = reopen_store(s);
    ck_ok(fill(s, key_of(3, far - 1, 1), place_of(PIECE, UINT64_MAX)));
    ck_error(fill(s, key_of(3, far, 1), place_of(PIECE, UINT64_MAX)), -CV_NO_SPACE);
    ck_ok(block_store_truncate(s, 2, (uint64_t)far * TEST_BLOCK, 1));
    ck_ok(check_piece(s, key_of(2, far - 1, 1), 0));
    run_all_steps(s, 10);
    block_store_free(s);
}

static int remove_if_empty(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)rmdir(path);
    return 0;
}

TEST(a_store_makes_the_folders_again_that_a_cleaner_has_removed)
{
    struct block_store *s = test_new(CAPACITY);
    for (size_t i = 0; i < array_size(steps); i++) {
        ck_ok(nftw(test_dir(), remove_if_empty, 16, FTW_DEPTH | FTW_PHYS));
        ck_ok(steps[i](s, 10));
    }
    block_store_free(s);
}

/* The lowest limit of open files at which nothing can be opened now. */
static rlim_t first_free_descriptor(void)
{
    int fd cleanup(closep) = dup(STDERR_FILENO);
    return (rlim_t)fd;
}

static rlim_t usual_files;
static _Atomic unsigned waits;

static void raise_limit_at_warning(enum log_level level, int r, const char *text, size_t n)
{
    if (r == -EMFILE && ++waits)
        set_limit(RLIMIT_NOFILE, usual_files);
}

/* RocksDB needs a descriptor whenever its memtable is full. Without one it refuses all later writes. */
TEST(the_index_goes_on_after_a_lack_of_descriptors)
{
    ck_ok(bounds_lower("block_index_memtable_bytes=1048576"));
    struct block_store *s = new_store();
    const struct block_row_key sum = block_key_u32(BLOCK_ROW_ATTACHMENT, 99), all = block_key_plain(BLOCK_ROW_BLOCK);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    struct block_iter *before;
    uint64_t count = 0, stored;
    int r = 0;
    block_batch_add(batch, &sum, 1);
    ck_ok(block_iter_new(s->index, &all, NULL, &before));
    log_set_level(LOG_LEVEL_WARN);
    log_set_tap(raise_limit_at_warning);
    usual_files = set_limit(RLIMIT_NOFILE, 0);
    for (; r == 0 && !waits && count < 100000; count++)
        r = block_store_commit(s, batch, false);
    set_limit(RLIMIT_NOFILE, usual_files);
    ck_ok(r);
    ck_assert_uint_gt(waits, 0);
    ck_error(block_iter_next(before, &(struct block_row_key){}), -CV_BUSY);
    block_iter_free(before);
    run_all_steps(s, 10);
    s = reopen_store(s);
    ck_ok(block_index_get_sum(s->index, &sum, &stored));
    ck_assert_uint_eq(stored, count);
    block_store_free(s);
}

/* ---- a file system that another program fills ---- */

static char filler[300];

static void fill_file_system(void)
{
    static const char page[4096];
    int fd cleanup(closep) = open(filler, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    while (write(fd, page, sizeof(page)) > 0)
        ;
    ck_assert_int_eq(errno, ENOSPC);
}

/* NULL: only root may mount. */
static struct block_store *new_store_on_small_disk(uint64_t reserve_bytes)
{
    struct block_store_options o = test_options(CAPACITY);
    struct block_store *s;
    if (unshare(CLONE_NEWNS) < 0)
        return NULL;
    ck_ok(bounds_lower("block_index_memtable_bytes=1048576"));
    ck_ok(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL));
    ck_ok(mkdir(test_dir(), 0700));
    ck_ok(mount("tmpfs", test_dir(), "tmpfs", 0, "size=32m"));
    ck_ok(block_store_format(test_dir(), &test_identity));
    snprintf(filler, sizeof(filler), "%s/filler", test_dir());
    log_set_sink(discard);
    o.reserve_bytes = reserve_bytes;
    ck_ok(block_store_open(&o, &s));
    ck_ok(write_piece(s, grant_of(CHECKPOINT, 0, 1, 1, 0), 0));
    ck_ok(block_write_sync(s, CHECKPOINT));
    fill_file_system();
    return s;
}

struct adding {
    struct block_store *store;
    uint64_t sync_every;
    _Atomic uint64_t count, count_max;
    atomic_int result;
};

static void *add_to_sum(void *arg)
{
    struct adding *a = arg;
    const struct block_row_key sum = block_key_u32(BLOCK_ROW_ATTACHMENT, 99);
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    int r = 0;
    block_batch_add(batch, &sum, 1);
    while (r == 0 && a->count < a->count_max)
        r = block_store_commit(a->store, batch, ++a->count % a->sync_every == 0);
    if (r < 0)
        a->result = r;
    return NULL;
}

static void check_sum_and_end(struct adding *a)
{
    uint64_t sum;
    ck_ok(a->result);
    (void)unlink(filler);
    block_space_refresh(a->store);
    run_all_steps(a->store, 10);
    struct block_store *s = reopen_store(a->store);
    ck_ok(block_store_attachment_bytes(s, 99, &sum));
    ck_assert_uint_eq(sum, a->count);
    block_store_free(s);
    ck_ok(umount(test_dir()));
}

TEST_TIMEOUT(on_a_full_disk_the_index_takes_the_space_of_its_ballast_and_data_does_not, 60)
{
    struct adding a = {new_store_on_small_disk(4 * MIB), 100,
                       .count_max = 50000}; /* more than the log has allocated ahead */
    if (!a.store)
        return;
    add_to_sum(&a);
    block_space_refresh(a.store);
    ck_error(write_piece(a.store, grant_of(2, 0, 1, 1, 0), 0), -CV_NO_SPACE);
    check_sum_and_end(&a);
}

/* The syncs race with the writes that fail. */
TEST_TIMEOUT(without_ballast_a_full_store_serves_reads_and_its_commits_wait, 60)
{
    struct adding a = {new_store_on_small_disk(0), 2, .count_max = UINT64_MAX};
    struct thread adders[8] = {};
    struct stat st;
    if (!a.store)
        return;
    for (size_t i = 0; i < array_size(adders); i++)
        ck_ok(thread_start(&adders[i], "adder", add_to_sum, &a));
    for (int round = 0; round < 8; round++) {
        for (; !block_index_is_full(a.store->index) && !a.result; usleep(1000))
            fill_file_system();
        ck_ok(check_piece(a.store, key_of(CHECKPOINT, 0, 1), 0));
        ck_ok(stat(filler, &st));
        ck_ok(truncate(filler, st.st_size - (off_t)MIB));
        for (const uint64_t before = a.count; a.count == before && !a.result;)
            usleep(1000);
    }
    a.count_max = 0;
    ck_ok(unlink(filler));
    for (size_t i = 0; i < array_size(adders); i++)
        thread_join(&adders[i]);
    check_sum_and_end(&a);
}

/* ---- a start with few descriptors ---- */

static void open_with_few_descriptors(bool heals)
{
    const struct block_store_options o = test_options(CAPACITY);
    struct block_store *s = NULL;
    char note[300];
    snprintf(note, sizeof(note), "%s/index.damaged", test_dir());
    block_store_free(new_store());
    if (heals)
        ck_ok(mknod(note, S_IFREG | 0600, 0));
    for (rlim_t limit = first_free_descriptor(); !s; limit++) {
        const rlim_t usual = set_limit(RLIMIT_NOFILE, limit);
        const int r = block_store_open(&o, &s);
        set_limit(RLIMIT_NOFILE, usual);
        ck_assert_msg(r == 0 || r == -EMFILE, "with %d descriptors: %s", (int)limit, cv_error_name(r));
        ck_assert(heals || access(note, F_OK) < 0);
    }
    ck_assert_uint_eq(status_of(s).lost_blocks, 0);
    block_store_free(reopen_store(s));
}

TEST(a_start_with_too_few_descriptors_blames_neither_the_disk_nor_the_index)
{
    open_with_few_descriptors(false);
}

TEST(healing_with_too_few_descriptors_gives_up_no_written_data)
{
    open_with_few_descriptors(true);
}
