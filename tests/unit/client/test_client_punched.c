/* SPDX-License-Identifier: Apache-2.0 */
/* A worker of this host punches its replica after a reader has looked at the block's generation, and before it
 * reads. */
#include "tests/unit/client/client_data.h"

#include "base/disk/page_cache.h"
#include "client/cache/client_stamp.h"

static struct curvine *cv;
static struct curvine_file *f;
static uint8_t content[RIG_BLOCK], got[RIG_BLOCK];
static struct rig_worker *first, *second;
static void (*_Atomic meanwhile)(void);

/* These take the place of base/disk/page_cache.c. A reader asks about the page cache last of all before it reads. */
bool page_cache_may_query(uid_t owner)
{
    return true;
}

void page_cache_query_under_filter(void)
{
}

bool page_cache_has(int fd, uint64_t offset, size_t n, const void *mapped)
{
    void (*happen)(void) = atomic_exchange(&meanwhile, NULL);
    if (happen)
        happen();
    return true;
}

static void change_generation(void)
{
    first->generations[0] += 2;
}

static void drop_replica(void)
{
    static const uint16_t types[] = {MSG_block_open, MSG_block_fill, MSG_block_read};
    for (size_t i = 0; i < array_size(types); i++) {
        first->error[types[i] & 0x3f] = -CV_DATA_DAMAGED;
        first->trouble[types[i] & 0x3f] = 1000;
    }
    change_generation();
    ck_ok(fallocate(first->fds[0], FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, RIG_BLOCK));
}

static int reads_of(const struct rig_worker *w)
{
    return w->count[MSG_block_read & 0x3f];
}

static void expect_content(int64_t n)
{
    ck_assert_int_eq(n, RIG_BLOCK);
    ck_assert_uint_eq(first_difference(got, content, RIG_BLOCK), RIG_BLOCK);
    memset(got, 0, RIG_BLOCK);
}

static int64_t read_on_the_loop(void)
{
    return curvine_run(cv,
                       &(struct curvine_request){.op = CURVINE_READ, .file = f, .length = RIG_BLOCK, .buffer = got});
}

/* One block with two replicas, and the descriptor of the first. */
static void begin_with(bool marks)
{
    rig_start(&rig, 2, 2, true);
    rig.marks = marks;
    for (unsigned i = 0; i < 2; i++)
        rig_give_generations(&rig.workers[i]);
    cv = rig_client(&rig);
    f = rig_open_file(cv, 0, O_RDWR);
    rig_base_fill(content, 1, 0, RIG_BLOCK);
    ck_assert_int_eq(curvine_pwrite(f, content, RIG_BLOCK, 0), RIG_BLOCK);
    ck_ok(curvine_file_close(f));
    first = &rig.workers[rig.files[0].rows[0].replicas[0] != rig.workers[0].id];
    second = &rig.workers[first == rig.workers];
    f = rig_open_file(cv, 0, O_RDONLY);
    expect_content(read_on_the_loop());
    ck_assert_int_eq(reads_of(first) + reads_of(second), 0);
}

static void begin(void)
{
    begin_with(true);
}

TEST(a_pread_takes_another_replica_when_its_own_is_punched_meanwhile)
{
    begin();
    meanwhile = drop_replica;
    expect_content(curvine_pread(f, got, RIG_BLOCK, 0));
    ck_assert_int_gt(reads_of(second), 0);
    end_file(cv, f);
}

TEST(a_read_on_the_loop_takes_another_replica_when_its_own_is_punched_meanwhile)
{
    begin();
    meanwhile = drop_replica;
    expect_content(read_on_the_loop());
    ck_assert_int_gt(reads_of(second), 0);
    end_file(cv, f);
}

TEST(a_new_generation_alone_costs_one_read_by_messages)
{
    begin();
    meanwhile = change_generation;
    for (int round = 0; round < 2; round++) {
        expect_content(read_on_the_loop());
        ck_assert_int_eq(reads_of(first), 2);
    }
    end_file(cv, f);
}

/* The first half is being read again when the cut comes. With marks, that would begin anew for the new epoch. */
TEST(a_read_ends_at_a_truncation_that_comes_while_it_is_read_again)
{
    const uint32_t size = RIG_BLOCK - 1000;
    begin_with(false);
    struct flush reading = {
        .q = {.op = CURVINE_READ, .file = f, .length = RIG_BLOCK, .buffer = got, .done = on_flushed}};
    sem_init(&reading.done, 0, 0);
    for (unsigned i = 0; i < 2; i++) {
        rig.workers[i].error[MSG_block_read & 0x3f] = -CV_BUSY;
        rig.workers[i].trouble[MSG_block_read & 0x3f] = 1000;
    }
    meanwhile = change_generation;
    curvine_submit(cv, &reading.q);
    until(reads_of(first) > 0);
    ck_ok(rig_truncate_file(cv, 0, size));
    first->trouble[MSG_block_read & 0x3f] = 0;
    ck_assert_int_eq(flush_end(&reading), size);
    ck_assert_uint_eq(first_difference(got, content, size), size);
    end_file(cv, f);
}

TEST(the_stamp_of_a_piece_does_not_hold_again_when_the_block_is_opened_again)
{
    struct curvine_piece piece;
    struct client_stamp stamp;
    unsigned count;
    void *pin;
    begin();
    until(client_read_pieces(f, 0, RIG_BLOCK, &piece, &stamp, 1, &count, &pin) == RIG_BLOCK);
    ck_assert(client_stamp_holds(stamp));
    change_generation();
    expect_content(read_on_the_loop());
    ck_assert(!client_stamp_holds(stamp));
    curvine_pieces_done(f, pin);
    end_file(cv, f);
}

/* ---- curvine_read_pieces(): its callers cannot look again ---- */

static struct curvine_piece hold_piece(uint32_t offset, uint32_t length, uint32_t expected, void **ret_pin)
{
    struct curvine_piece piece;
    unsigned count;
    int64_t n;
    until((n = curvine_read_pieces(f, offset, length, &piece, 1, &count, ret_pin)) != -EAGAIN ||
          read_on_the_loop() < 0);
    ck_assert_int_eq(n, expected);
    ck_assert_uint_eq(count, 1);
    ck_assert_uint_eq(piece.n, expected);
    return piece;
}

static void expect_piece_outlives_punch(void)
{
    void *pin;
    const struct curvine_piece piece = hold_piece(100, UINT32_MAX, RIG_BLOCK - 100, &pin);
    drop_replica();
    ck_assert_uint_eq(first_difference(piece.p, content + 100, piece.n), piece.n);
    ck_assert_int_eq(piece.fd, -1);
    curvine_pieces_done(f, pin);
    end_file(cv, f);
}

static void begin_cached(bool read_only)
{
    rig_start(&rig, 1, 1, true);
    rig.read_only = read_only;
    first = rig.workers;
    rig_give_generations(first);
    with_base(RIG_BLOCK);
    rig_base_fill(content, RIG_FIRST_INODE, 0, RIG_BLOCK);
    cv = rig_client(&rig);
    f = rig_open_file(cv, 0, O_RDONLY);
}

TEST(a_piece_of_a_replica_keeps_its_bytes_when_the_replica_is_punched)
{
    begin();
    expect_piece_outlives_punch();
}

TEST(a_piece_of_a_writable_cached_file_keeps_its_bytes_when_the_file_is_punched)
{
    begin_cached(false);
    expect_piece_outlives_punch();
}

TEST(a_piece_that_is_punched_while_it_is_copied_is_not_given)
{
    struct curvine_piece piece;
    unsigned count;
    void *pin;
    begin();
    meanwhile = drop_replica;
    ck_assert_int_eq(curvine_read_pieces(f, 0, RIG_BLOCK, &piece, 1, &count, &pin), -EAGAIN);
    meanwhile = NULL;
    end_file(cv, f);
}

TEST(a_piece_of_a_read_only_attachment_is_no_copy)
{
    void *pin;
    begin_cached(true);
    const struct curvine_piece piece = hold_piece(100, 5000, 5000, &pin);
    ck_assert_int_eq(pread(piece.fd, got, piece.n, (off_t)piece.fd_offset), piece.n);
    ck_assert_uint_eq(first_difference(got, content + 100, piece.n), piece.n);
    curvine_pieces_done(f, pin);
    end_file(cv, f);
}
