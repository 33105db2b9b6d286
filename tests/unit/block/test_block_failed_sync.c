/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each sync of a short workload fails in turn, the kernel drops what no sync has covered, and the store starts again
 * with its file 'sync.failed'. On RocksDB: not for the thread sanitizer.
 */
#include "tests/unit/block/block_test.h"

#define CAPACITY (64 * MIB)
#define FILES    3u /* the last begins in a bundle */
#define STEPS    12u
#define PIECE    (40 * KIB)

static struct file {
    uint32_t acknowledged, fsynced;
    uint32_t covered; /* some fdatasync has succeeded since these bytes were written */
} files[FILES];
static int countdown;

/* The sync of the file 'index.mark' is spared: it has no data to lose. */
static int kernel(enum block_io_op op)
{
    static enum block_io_op before[2];
    const bool may_be_of_mark = before[0] == BLOCK_IO_INDEX_SYNC && before[1] == BLOCK_IO_WRITE;
    before[0] = before[1];
    before[1] = op;
    if (op != BLOCK_IO_SYNC && op != BLOCK_IO_SYNC_DIR && op != BLOCK_IO_INDEX_SYNC)
        return 0;
    if (!(op == BLOCK_IO_SYNC && may_be_of_mark) && --countdown == 0)
        return -EIO;
    for (struct file *f = files; op == BLOCK_IO_SYNC && f < files + FILES; f++)
        f->covered = f->acknowledged;
    return 0;
}

static struct block_grant grant_for(const struct file *f)
{
    return grant_of(1 + (uint64_t)(f - files), 0, 1, 1, f->acknowledged);
}

static int append(struct block_store *s, struct file *f)
{
    static char data[PIECE];
    struct block_whole w = {grant_for(f), data, PIECE, .result = -EAGAIN};
    pattern(&w.grant.key, f->acknowledged, data, PIECE);
    if (f == &files[FILES - 1] && !f->acknowledged)
        block_write_wholes(s, &w, 1);
    if (w.result == -EAGAIN)
        w.result = block_write_begin(s, &w.grant) ?: block_write(s, &w.grant.key, 1, f->acknowledged, data, PIECE);
    f->acknowledged += w.result == 0 ? PIECE : 0;
    return w.result;
}

static int step(struct block_store *s, unsigned i)
{
    struct file *f = &files[i % FILES];
    int r = append(s, f);
    if (r == 0 && i % 4 == 1) {
        r = block_write_sync(s, grant_for(f).key.inode);
        f->fsynced = r == 0 ? f->acknowledged : f->fsynced;
    }
    return r == 0 && i % 5 == 4 ? block_store_maintain(s) : r;
}

/* Returns whether there were any. A bundle has CRCs. */
static bool drop_pages(struct block_store *s, const struct file *f)
{
    const struct block *b = block_find(s, grant_for(f).key.inode, 0);
    if (f->covered == f->acknowledged || b->packed)
        return false;
    ck_ok(fallocate(b->file->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, f->covered, f->acknowledged - f->covered));
    return true;
}

/* check_as() fails the test at a wrong byte. */
static void check_file(struct block_store *s, struct file *f)
{
    const struct block_grant g = grant_for(f);
    ck_ok(block_write_begin(s, &g));
    for (uint32_t at = 0; at < f->acknowledged; at += PIECE) {
        int r = check_as(s, g.key, g.key, at, PIECE);
        ck_assert_msg(r == 0 || (r == -CV_DATA_DAMAGED && at >= f->fsynced), "at %u: %s", at, cv_error_name(r));
    }
    ck_ok(append(s, f));
    ck_ok(block_write_sync(s, g.key.inode));
    ck_ok(check_as(s, g.key, g.key, f->acknowledged - PIECE, PIECE));
}

/* Returns whether the workload has so many syncs. */
static bool fail_sync(int n, unsigned *drops)
{
    struct block_store *s = test_new(CAPACITY);
    const uint64_t boot = block_store_boot(s);
    struct block_whole other = {grant_of(100, 0, 1, 1, 0), "x", 1};
    block_write_wholes(s, &other, 1); /* the first bundle replaces the file 'identity', which holds no data */
    ck_ok(other.result);
    memset(files, 0, sizeof(files));
    countdown = n;
    block_io_hook = kernel;
    for (unsigned i = 0; i < STEPS && countdown > 0; i++)
        ck_assert(step(s, i) == 0 || countdown <= 0);
    block_io_hook = NULL;
    const bool failed = countdown <= 0;
    for (struct file *f = files; failed && f < files + FILES; f++)
        *drops += drop_pages(s, f);
    s = test_reopen(s, CAPACITY);
    ck_assert_msg((block_store_boot(s) != boot) == failed, "sync %d", n);
    for (struct file *f = files; f < files + FILES; f++)
        check_file(s, f);
    block_store_free(s);
    ck_ok(block_store_erase(test_dir()));
    ck_ok(rmdir(test_dir()));
    return failed;
}

TEST_TIMEOUT(whichever_sync_fails_the_next_start_has_what_was_fsynced_and_no_zeros, 120)
{
    unsigned drops = 0;
    int n = 1;
    while (fail_sync(n, &drops))
        n++;
    ck_assert_int_gt(n, 10);
    ck_assert_uint_gt(drops, 3);
}
