/* SPDX-License-Identifier: Apache-2.0 */
/* Small written files in bundles. On RocksDB: not for the thread sanitizer. */
#include <sys/mman.h>

#include "base/bound.h"
#include "tests/unit/block/block_test.h"
#include "worker/block/state/block_heal.h"

#define CAPACITY (16 * MIB)
#define LENGTH   10000u
#define CHARGE   (12 * KIB)

static char data[BLOCK_PACKED_MAX + 1];

static int put(struct block_store *s, uint64_t inode, uint64_t epoch, uint32_t n)
{
    struct block_whole w = {grant_of(inode, 0, epoch, epoch, 0), data, n};
    pattern(&w.grant.key, 0, data, n);
    block_write_wholes(s, &w, 1);
    return w.result;
}

static int append(struct block_store *s, struct block_key k, uint32_t at, uint32_t n)
{
    pattern(&k, at, data, n);
    return block_write(s, &k, k.version, at, data, n);
}

/* Inodes from 1 on. */
static struct block_store *store_with(uint64_t files)
{
    struct block_store *s = test_new(CAPACITY);
    for (uint64_t i = 1; i <= files; i++)
        ck_ok(put(s, i, 1, LENGTH));
    return s;
}

/* When all is removed, nothing stays charged or on the disk. */
static void end_empty(struct block_store *s, uint64_t files)
{
    uint64_t bytes;
    for (uint64_t i = 1; i <= files; i++)
        ck_ok(block_store_remove(s, i, BLOCK_REMOVE_DELETED));
    s = test_reopen(s, CAPACITY);
    ck_ok(block_store_maintain(s));
    (void)block_store_evict(s, CAPACITY, &bytes); /* segments */
    ck_ok(block_store_attachment_bytes(s, place_of(0, 0).attachment, &bytes));
    ck_assert_uint_eq(bytes, 0);
    ck_assert_uint_eq(status_of(s).used_bytes, 0);
    ck_assert_uint_eq(s->garbage_rows, 0);
    ck_assert_uint_eq(test_disk_bytes(), 0);
    block_store_free(s);
}

TEST(files_share_a_bundle_and_a_sync_and_only_then_the_format_rises)
{
    struct block_store *s = store_with(0);
    struct block_whole files[5];
    uint64_t freed;
    ck_assert_uint_eq(s->dir.identity.version, BLOCK_FORMAT_VERSION);
    pattern(&(struct block_key){}, 0, data, LENGTH);
    for (uint64_t i = 0; i < 5; i++)
        files[i] = (struct block_whole){grant_of(1 + i % 4, 0, 1, 1, 0), data, i == 1 ? sizeof(data) : LENGTH};
    block_write_wholes(s, files, 5);
    for (uint64_t i = 0; i < 5; i++) {
        ck_assert_int_eq(files[i].result, i == 1 || i == 4 ? -EAGAIN : 0); /* too large; the same inode again */
        ck_ok(block_write_sync(s, 1 + i));
    }
    ck_assert_uint_eq(status_of(s).file_syncs, 1);
    s = test_reopen(s, CAPACITY);
    ck_assert_uint_eq(s->dir.identity.version, BLOCK_FORMAT_BUNDLES);
    ck_error(block_store_evict(s, 1, &freed), -CV_NO_SPACE);
    ck_assert_uint_eq(status_of(s).used_bytes, 3 * CHARGE);
    ck_ok(check_as(s, key_of(4, 0, 1), (struct block_key){}, 0, LENGTH));
    end_empty(s, 4);
}

TEST(only_a_later_epoch_replaces_a_file)
{
    struct block_store *s = store_with(1);
    ck_ok(put(s, 1, 3, 5000));
    ck_error(put(s, 1, 3, LENGTH), -EAGAIN);
    ck_error(put(s, 1, 2, LENGTH), -EAGAIN);
    ck_error(append(s, key_of(1, 0, 1), 0, 10), -CV_STALE_EPOCH);
    ck_ok(check(s, key_of(1, 0, 3), 5000));
    end_empty(s, 1);
}

TEST(a_write_a_truncation_and_an_allocation_move_the_file_out_after_a_sync)
{
    struct block_store *s = test_reopen(store_with(3), CAPACITY);
    const struct block_grant cut = grant_of(2, 0, 2, 2, 7000);
    const struct block_key third = key_of(3, 0, 1);
    ck_ok(append(s, key_of(1, 0, 1), LENGTH, 500));
    ck_assert_uint_eq(status_of(s).file_syncs, 1);
    ck_ok(block_write_begin(s, &cut));
    ck_ok(block_space_change(s, &third, 1, BLOCK_ALLOCATE, 0, 2 * MIB));
    ck_ok(block_store_maintain(s));
    block_heal_remember(&s->dir); /* keeps only files with a second name */
    s = test_reopen(test_reopen(s, CAPACITY), CAPACITY);
    ck_ok(check(s, key_of(1, 0, 1), LENGTH + 500));
    ck_ok(check_as(s, cut.key, key_of(2, 0, 1), 0, 7000));
    ck_ok(check(s, third, LENGTH));
    end_empty(s, 3);
}

TEST(a_reader_keeps_its_bytes_and_gets_no_descriptor)
{
    struct block_store *s = store_with(3);
    const struct block_key k = key_of(2, 0, 1);
    struct block_read rd;
    struct block_export e;
    char got[LENGTH];
    ck_ok(block_read_begin(s, &k, 0, LENGTH, 0, &rd));
    ck_error(block_export(s, &rd, &e), -EOPNOTSUPP);
    uint64_t before = test_disk_bytes();
    for (uint64_t i = 1; i <= 3; i++)
        ck_ok(block_store_remove(s, i, BLOCK_REMOVE_DELETED));
    ck_ok(block_store_maintain(s));
    ck_assert_uint_eq(status_of(s).used_bytes, CHARGE);
    ck_assert_uint_lt(test_disk_bytes(), before);
    ck_assert_int_eq(pread(rd.fd, got, LENGTH, (off_t)rd.fd_offset), LENGTH);
    pattern(&k, 0, data, LENGTH);
    ck_assert_int_eq(memcmp(got, data, LENGTH), 0);
    const struct block_grant anew = grant_of(2, 0, 2, 2, 0);
    ck_ok(block_write_begin(s, &anew));
    block_read_end(s, &rd);
    end_empty(s, 2);
}

TEST(a_full_store_stays_readable_and_has_space_at_once_when_a_file_is_removed)
{
    struct block_store *s = store_with(0);
    uint64_t n = 1;
    while (put(s, n, 1, BLOCK_PACKED_MAX) == 0)
        n++;
    ck_assert_uint_eq(block_store_free_space(s, UINT64_MAX), 0);
    for (uint32_t i = 1; i <= 2; i++) { /* readers bring a new epoch, with and without a cut */
        const struct block_grant g = grant_of(i, 0, 2, 2, BLOCK_PACKED_MAX + 1 - i);
        ck_ok(block_write_begin(s, &g));
        s = test_reopen(s, CAPACITY);
        ck_ok(check_as(s, g.key, key_of(i, 0, 1), 0, g.place.length));
        ck_error(put(s, i, 2, LENGTH), -EAGAIN);
        ck_assert(presence_of(s, i, 0).packed == (i == 1));
    }
    ck_ok(block_store_remove(s, 7, BLOCK_REMOVE_DELETED));
    ck_ok(put(s, n, 1, BLOCK_PACKED_MAX));
    end_empty(s, n);
}

TEST(a_small_file_is_truncated_on_a_full_store)
{
    struct block_store *s = store_with(1);
    const struct block_grant cut = grant_of(1, 0, 2, 2, 7000);
    uint64_t n = 2;
    while (put(s, n, 1, (uint32_t)min(block_store_free_space(s, UINT64_MAX), (uint64_t)BLOCK_PACKED_MAX)) == 0)
        n++;
    ck_assert_uint_eq(block_store_free_space(s, UINT64_MAX), 0);
    ck_ok(block_write_begin(s, &cut));
    ck_ok(check_as(s, cut.key, key_of(1, 0, 1), 0, 7000));
    end_empty(s, n);
}

/* A power cut may keep the row and lose the pages. */
TEST(lost_pages_are_an_error_also_after_a_truncation_until_they_are_written_again)
{
    struct block_store *s = store_with(2);
    const struct block *b = block_find(s, 1, 0);
    const struct block_grant cut = grant_of(1, 0, 2, 2, 7000);
    ck_ok(block_io_punch(b->file->fd, b->entry_offset, BLOCK_PAGE));
    s = test_reopen(s, CAPACITY);
    ck_error(check(s, key_of(1, 0, 1), LENGTH), -CV_DATA_DAMAGED);
    ck_ok(check(s, key_of(2, 0, 1), LENGTH));
    ck_ok(block_write_begin(s, &cut));
    s = test_reopen(s, CAPACITY);
    ck_error(check(s, cut.key, 7000), -CV_DATA_DAMAGED);
    ck_ok(append(s, cut.key, 0, 7000));
    ck_ok(check(s, cut.key, 7000));
    end_empty(s, 2);
}

TEST(an_uploaded_file_stays_cached_and_can_be_evicted)
{
    struct block_store *s = store_with(2);
    const struct block_key k = key_of(1, 0, 1);
    uint64_t freed;
    ck_ok(block_write_rebase(s, &k, 1, LENGTH, 9));
    s = test_reopen(s, CAPACITY);
    ck_ok(check_as(s, key_of(1, 0, 9), k, 0, LENGTH));
    ck_ok(block_store_evict(s, 1, &freed));
    ck_error(check(s, key_of(1, 0, 9), LENGTH), -ENODATA);
    ck_ok(check(s, key_of(2, 0, 1), LENGTH));
    end_empty(s, 2);
}

static struct {
    struct block_store *store;
    pthread_t thread;
    _Atomic int result; /* 1: none yet */
} rebasing;

static void *rebase_first_file(void *arg)
{
    const struct block_key k = key_of(1, 0, 1);
    rebasing.result = block_write_rebase(rebasing.store, &k, 1, LENGTH, 9);
    return NULL;
}

static uint32_t holds_of_first_file(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    const uint32_t holds = block_find(s, 1, 0)->refs;
    pthread_mutex_unlock(&s->lock);
    return holds;
}

static int rebase_before_write(enum block_io_op op)
{
    if (op != BLOCK_IO_WRITE)
        return 0;
    const uint32_t holds = holds_of_first_file(rebasing.store);
    block_io_hook = NULL;
    ck_ok(-pthread_create(&rebasing.thread, NULL, rebase_first_file, NULL));
    until(rebasing.result != 1 || holds_of_first_file(rebasing.store) > holds);
    return 0;
}

/* The leader and the worker that has uploaded a file both tell of it. */
TEST(an_uploaded_file_stays_cached_when_it_is_rebased_on_its_way_to_a_segment)
{
    struct block_store *s = store_with(1);
    rebasing.store = s;
    rebasing.result = 1;
    block_io_hook = rebase_before_write;
    ck_ok(block_write_outdate(s, 1, 0, 9));
    ck_assert(!block_io_hook);
    pthread_join(rebasing.thread, NULL);
    ck_ok(rebasing.result);
    ck_ok(check_as(s, key_of(1, 0, 9), key_of(1, 0, 1), 0, LENGTH));
    end_empty(s, 1);
}

TEST(healing_keeps_bundled_files_and_counts_those_without_a_row)
{
    struct block_store *s = store_with(4);
    const struct block_key given_up = key_of(4, 0, 1);
    char index[300];
    ck_ok(block_store_remove(s, 2, BLOCK_REMOVE_DELETED));
    ck_ok(block_store_give_up(s, &given_up, 1));
    ck_ok(block_store_maintain(s));
    ck_ok(put(s, 3, 2, LENGTH));
    block_heal_remember(&s->dir);
    s = test_reopen(s, CAPACITY);
    ck_ok(block_store_maintain(s));
    ck_ok(check(s, key_of(1, 0, 1), LENGTH));
    ck_error(check(s, key_of(2, 0, 1), LENGTH), -ENODATA);
    ck_ok(check(s, key_of(3, 0, 2), LENGTH));
    ck_error(check(s, given_up, LENGTH), -CV_DATA_DAMAGED);
    block_store_free(s);
    snprintf(index, sizeof(index), "%s/index", test_dir());
    ck_ok(block_io_remove_tree(AT_FDCWD, index));
    s = test_open(CAPACITY);
    ck_assert_uint_eq(status_of(s).lost_blocks, 3);
    ck_assert_uint_eq(status_of(s).used_bytes, 3 * CHARGE);
    ck_error(check(s, key_of(1, 0, 1), LENGTH), -CV_DATA_DAMAGED);
    end_empty(s, 4);
}

TEST(healing_needs_no_table_for_a_row_and_takes_no_old_row_for_new_content)
{
    ck_ok(bounds_lower("block_bundle_entries=1"));
    struct block_store *s = store_with(9);
    struct block_batch *old_rows cleanup(block_batch_free_p) = block_batch_new();
    ck_ok(block_io_punch(block_find(s, 9, 0)->file->fd, 0, BLOCK_PAGE));
    for (uint64_t i = 1; i < 9; i++) {
        struct block_row_key key = block_key_block(BLOCK_ROW_BLOCK, i, 0);
        struct block_row_block row;
        ck_ok(block_index_get(s->index, &key, false, &row, sizeof(row)));
        block_batch_put(old_rows, &key, &row, sizeof(row));
        ck_ok(put(s, i, 2, LENGTH));
    }
    ck_ok(block_store_commit(s, old_rows, true));
    block_heal_remember(&s->dir);
    s = test_reopen(s, CAPACITY);
    ck_ok(check(s, key_of(9, 0, 1), LENGTH));
    ck_assert_uint_eq(status_of(s).lost_blocks, 8);
    end_empty(s, 9);
}

static int refuse_punching(enum block_io_op op)
{
    return op == BLOCK_IO_PUNCH ? -EDQUOT : 0;
}

TEST(a_bundle_that_cannot_be_punched_does_not_hold_up_the_others)
{
    ck_ok(bounds_lower("block_bundle_entries=2"));
    struct block_store *s = store_with(5);
    for (uint64_t i = 2; i <= 4; i++)
        ck_ok(block_store_remove(s, i, BLOCK_REMOVE_DELETED));
    block_io_hook = refuse_punching;
    ck_ok(block_store_maintain(s));
    block_io_hook = NULL;
    ck_assert_uint_eq(status_of(s).used_bytes, 3 * CHARGE);
    end_empty(s, 5);
}

/* ---- random work, with trouble at a random call ---- */

#define FILES 12

/* Outlives the child. A file is as `now` says, or as `next` if its last operation did not succeed. */
struct world {
    struct prng dice;
    uint64_t epoch, done;
    struct {
        struct state {
            uint64_t version; /* 0: there is none */
            uint32_t length;
        } now, next;
    } files[FILES + 1];
};

static int countdown, trouble; /* 0: the process ends */

static int at_countdown(enum block_io_op op)
{
    if (--countdown)
        return 0;
    if (!trouble)
        _exit(0);
    return op == BLOCK_IO_ALLOC ? -ENOMEM : trouble;
}

static int step(struct world *w, struct block_store *s)
{
    uint32_t i = 1 + prng_below(&w->dice, FILES), what = prng_below(&w->dice, 8), n = 1 + prng_below(&w->dice, 90000);
    struct state *now = &w->files[i].now, *next = &w->files[i].next;
    int r;
    if (what == 0) {
        r = block_store_maintain(s);
    } else if (what <= 2) {
        *next = (struct state){};
        r = block_store_remove(s, i, BLOCK_REMOVE_ALL);
    } else if (what == 3 && now->version) {
        next->length += n;
        r = append(s, key_of(i, 0, now->version), now->length, n);
    } else {
        *next = (struct state){++w->epoch, n};
        r = put(s, i, w->epoch, n);
    }
    if (r == -EAGAIN)
        *next = *now;
    if (r < 0 && r != -EAGAIN)
        return r;
    *now = *next;
    w->done++;
    return 0;
}

static void check_world(struct world *w, struct block_store *s)
{
    ck_ok(block_store_maintain(s));
    for (uint64_t i = 1; i <= FILES; i++) {
        struct state *now = &w->files[i].now, *next = &w->files[i].next;
        const struct block_presence p = presence_of(s, i, 0);
        if (p.version != now->version)
            *now = *next;
        *next = *now;
        ck_assert_uint_eq(p.version, now->version);
        if (now->version)
            ck_ok(check(s, key_of(i, 0, now->version), now->length));
    }
}

TEST_TIMEOUT(no_acknowledged_file_is_lost_by_a_kill_an_io_error_or_a_full_disk, 180)
{
    static const int troubles[] = {0, 0, -EIO, -ENOSPC};
    struct world *w = mmap(NULL, sizeof(*w), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    w->dice.state = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1;
    ck_ok(bounds_lower("block_bundle_entries=3,block_files=4"));
    struct block_store *s = store_with(0);
    for (unsigned round = 0; round < 40; round++) {
        block_store_free(s);
        pid_t child = unit_fork();
        if (child == 0) {
            s = test_open(CAPACITY);
            close(STDERR_FILENO);
            ck_assert_int_eq(open("/dev/null", O_WRONLY), STDERR_FILENO);
            countdown = 1 + (int)prng_below(&w->dice, 250);
            trouble = troubles[round % array_size(troubles)];
            block_io_hook = at_countdown;
            while (countdown > -30 && step(w, s) == 0)
                ;
            _exit(0);
        }
        ck_assert_int_eq(unit_wait(child), 0);
        char note[300];
        snprintf(note, sizeof(note), "%s/sync.failed", test_dir());
        ck_ok(block_io_unlink(AT_FDCWD, note)); /* a sync that fails here drops no page, so all has to be there */
        s = test_open(CAPACITY);
        check_world(w, s);
    }
    ck_assert_uint_gt(w->done, 100);
    end_empty(s, FILES);
}
