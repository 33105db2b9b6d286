/* SPDX-License-Identifier: Apache-2.0 */
/* Writes that a mount answers before a worker has them. */
#include "base/bound.h"
#include "base/log.h"
#include "base/random.h"
#include "client/rpc/client_query.h"
#include "client/content/client_content.h"
#include "tests/unit/client/client_data.h"
#include "tests/unit/client/client_tick.h"

#define MIB    (1u << 20)
#define WRITES (MSG_block_write & 0x3f)

static struct rig_worker *const worker = &rig.workers[0];
static struct curvine *cv;
static uint64_t memory_bytes;
static uint8_t content[8 * MIB], got[sizeof(content)];

/* File 0, open. A write to another file has told the client how much room there is. */
static struct curvine_file *begin(int flags, uint64_t room)
{
    log_set_level(LOG_LEVEL_ERROR);
    rig_start(&rig, 1, 1, true);
    rig_base_fill(content, 1, 0, sizeof(content));
    worker->space = room;
    worker->lends = true;
    const struct curvine_options options = {
        .masters = rig.address, .timeout_ms = 10000, .memory_bytes = memory_bytes, .features = CURVINE_GATHER_WRITES};
    ck_ok(curvine_open(&options, &cv));
    struct curvine_file *other = rig_open_file(cv, 1, O_RDWR);
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(curvine_pwrite(other, content, 50000, 0), 50000);
    ck_ok(curvine_file_close(other));
    worker->count[WRITES] = worker->shared_writes = 0;
    return rig_open_file(cv, 0, flags);
}

static int put(struct curvine_file *f, uint32_t at, uint32_t n)
{
    return (int)min(curvine_pwrite(f, content + at, n, at), (int64_t)0);
}

static void expect(struct curvine_file *f, const uint8_t *want, size_t n)
{
    ck_assert_uint_eq(rig_size(cv, 0), n);
    ck_assert_int_eq(curvine_pread(f, got, sizeof(got), 0), n);
    ck_assert_uint_eq(first_difference(got, want, n), n);
}

static void refuse_writes(int error)
{
    worker->error[WRITES] = error;
    worker->trouble[WRITES] = error ? INT32_MAX : 0;
}

static void accept_writes(struct curvine_file *f)
{
    refuse_writes(0);
    if (curvine_fsync(f) < 0) /* a refusal was on its way */
        ck_ok(curvine_fsync(f));
}

TEST(a_small_file_travels_in_one_piece)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    loop_call(cv->loop, stop_tick, cv);
    for (uint32_t at = 0; at < 100000; at += 1000)
        ck_ok(put(f, at, 1000));
    ck_assert_uint_eq(rig_size(cv, 0), 100000);
    ck_assert_int_eq(worker->count[WRITES], 0);
    ck_ok(rig_flush(cv, f));
    ck_assert_int_eq(worker->count[WRITES], 1);
    ck_assert_int_eq(worker->wholes, 1);
    expect(f, content, 100000);
    end_file(cv, f);
}

static void write_touch_and_write(uint32_t more)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    struct curvine_request touch = {.op = CURVINE_SETATTR, .file = f, .valid = CURVINE_SET_MTIME, .mtime_ns = 12345};
    loop_call(cv->loop, stop_tick, cv);
    worker->hold_write = true;
    ck_ok(put(f, 0, 100000));
    ck_ok(curvine_run(cv, &touch));
    ck_assert_uint_eq(touch.attr.size, 100000);
    wait_held_by(&worker->held_write);
    ck_ok(put(f, 100000, more));
    loop_call(rig.loop, rig_write_go, worker);
    ck_ok(rig_flush(cv, f));
    ck_assert_int_eq(worker->count[WRITES], more ? 2 : 1);
    ck_assert_int_eq(worker->wholes, 1);
    expect(f, content, 100000 + more);
    end_file(cv, f);
}

TEST(a_file_sets_out_when_its_mtime_is_set_and_keeps_that_time)
{
    write_touch_and_write(0);
    ck_assert_uint_eq(rig.files[0].mtime_ns, 12345);
}

TEST(a_writer_may_go_on_after_it_has_set_the_mtime)
{
    write_touch_and_write(7000);
    ck_assert_uint_gt(rig.files[0].mtime_ns, 12345);
}

TEST(the_master_learns_of_no_byte_that_the_worker_lacks)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    int commits = rig.requested[MSG_write_commit & 0xff];
    worker->hold_write = true;
    ck_ok(put(f, 0, 10000));
    wait_held_by(&worker->held_write); /* the tick sends it */
    ck_ok(put(f, 10000, MIB));
    while (rig.requested[MSG_write_commit & 0xff] == commits)
        usleep(1000);
    ck_assert_uint_eq(rig_size(cv, 0), MIB + 10000);
    ck_assert_uint_eq(rig.files[0].size, 0);
    loop_call(rig.loop, rig_write_go, worker);
    expect(f, content, MIB + 10000);
    end_file(cv, f);
    ck_assert_uint_eq(rig.files[0].size, MIB + 10000);
}

TEST(what_a_worker_refuses_is_kept_and_reported_until_it_is_written)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    refuse_writes(-EIO);
    ck_ok(put(f, 0, 10000));
    ck_error(rig_flush(cv, f), -EIO);
    ck_error(curvine_fsync(f), -EIO);
    ck_error(put(f, 0, 10), -EIO);
    accept_writes(f);
    ck_ok(put(f, 10000, 10));
    expect(f, content, 10010);
    end_file(cv, f);
}

TEST(close_reports_what_is_lost_and_commits_what_came_before)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    ck_ok(put(f, 0, 10000));
    expect(f, content, 10000);
    refuse_writes(-EIO);
    ck_ok(put(f, 10000, 10000));
    ck_error(curvine_file_close(f), -EIO);
    f = rig_open_file(cv, 0, O_RDONLY);
    expect(f, content, 10000);
    end_file(cv, f);
}

TEST(a_file_that_has_lost_acknowledged_writes_is_never_published)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    ck_ok(put(f, 0, 10000));
    ck_ok(rig_flush(cv, f));
    refuse_writes(-ESTALE);
    ck_ok(put(f, 10000, 10000));
    for (int attempt = 0; attempt < 2; attempt++)
        ck_error(curvine_publish(f, "/x", CURVINE_ALWAYS, NULL), -ESTALE);
    (void)curvine_file_close(f);
    end_file(cv, NULL);
}

TEST(writes_that_no_worker_has_take_half_of_memory_bytes_at_most)
{
    memory_bytes = 4 * MIB;
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    memory_bytes = 0;
    worker->hold_write = true;
    ck_ok(put(f, 0, MIB));
    wait_held_by(&worker->held_write);
    ck_ok(put(f, MIB, MIB));
    struct curvine_request q = {
        .op = CURVINE_WRITE, .file = f, .offset = 2 * MIB, .value = {(char *)content, MIB}, .timeout_ms = 50};
    ck_error(curvine_run(cv, &q), -CV_DEADLINE);
    worker->hold_write = false;
    loop_call(rig.loop, rig_write_go, worker);
    expect(f, content, 2 * MIB);
    end_file(cv, f);
}

TEST(a_large_first_write_is_gathered_where_the_worker_reads_it)
{
    ck_ok(bounds_lower("client_shared_slots=1"));
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    loop_call(cv->loop, stop_tick, cv);
    ck_assert(!client_shared_is_full(cv->content->workers[0]));
    ck_ok(put(f, 0, MIB / 2));
    ck_assert(client_shared_is_full(cv->content->workers[0]));
    ck_assert_int_eq(worker->count[WRITES], 0);
    expect(f, content, MIB / 2);
    end_file(cv, f);
}

TEST(large_pieces_wait_for_a_slot_and_none_goes_through_the_socket)
{
    ck_ok(bounds_lower("client_shared_slots=2"));
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    ck_ok(put(f, 0, sizeof(content)));
    ck_assert_int_eq(worker->count[WRITES], sizeof(content) / MIB);
    ck_assert_int_eq(worker->shared_writes, sizeof(content) / MIB);
    expect(f, content, sizeof(content));
    end_file(cv, f);
}

TEST(a_silent_worker_holds_up_neither_a_writer_nor_its_close_beyond_their_deadlines)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    struct curvine_request q = {};
    worker->hold_write = true;
    ck_ok(put(f, 0, MIB));
    wait_held_by(&worker->held_write);
    for (uint64_t at = MIB; q.result >= 0; at += MIB) {
        ck_assert_uint_le(at, (bound(client_gather_buffers) + 1) * MIB);
        q = (struct curvine_request){
            .op = CURVINE_WRITE, .file = f, .offset = at, .value = {(char *)content, MIB}, .timeout_ms = 50};
        curvine_run(cv, &q);
    }
    ck_error(q.result, -CV_DEADLINE);
    q = (struct curvine_request){.op = CURVINE_RELEASE, .file = f, .timeout_ms = 50};
    ck_error(curvine_run(cv, &q), -CV_DEADLINE);
    loop_call(rig.loop, rig_write_go, worker);
    curvine_close(cv);
    rig_stop(&rig);
    ck_assert_uint_eq(rig.files[0].size, 0);
}

TEST(a_truncation_gets_past_writes_that_cannot_be_sent)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    refuse_writes(-EIO);
    ck_ok(put(f, 0, 10000));
    ck_ok(rig_truncate_file(cv, 0, 0));
    ck_error(rig_flush(cv, f), -EIO);
    expect(f, content, 0);
    end_file(cv, f);
}

TEST(a_truncation_does_not_turn_unsent_bytes_into_zeros)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    struct curvine_request cut = {
        .op = CURVINE_SETATTR, .file = f, .valid = CURVINE_SET_SIZE, .size = 9000, .timeout_ms = 200};
    refuse_writes(-EIO);
    ck_ok(put(f, 0, 10000));
    ck_error(curvine_run(cv, &cut), -CV_DEADLINE);
    accept_writes(f);
    expect(f, content, 10000);
    end_file(cv, f);
}

TEST(set_id_bits_wait_for_unsent_bytes_and_do_not_drop_them)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    struct curvine_request set = {
        .op = CURVINE_SETATTR, .file = f, .valid = CURVINE_SET_MODE, .mode = 04755, .timeout_ms = 200};
    refuse_writes(-EIO);
    ck_ok(put(f, 0, 10000));
    ck_error(curvine_run(cv, &set), -CV_DEADLINE);
    accept_writes(f);
    expect(f, content, 10000);
    end_file(cv, f);
}

/* A new leader, or a new session, does not know that we had lost our turn. */
TEST(gathered_bytes_never_land_on_those_of_another_host_and_their_file_takes_no_more)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    loop_call(cv->loop, stop_tick, cv);
    ck_ok(put(f, 0, 10000));
    struct curvine *other = rig_client(&rig);
    struct curvine_file *theirs = rig_open_file(other, 0, O_RDWR);
    ck_assert_int_eq(curvine_pwrite(theirs, content + 1, 20000, 0), 20000);
    ck_ok(curvine_file_close(theirs));
    curvine_close(other);
    ck_error(rig_flush(cv, f), -CV_STALE_EPOCH);
    ck_error(put(f, 10000, 10), -CV_STALE_EPOCH);
    ck_error(curvine_file_close(f), -CV_STALE_EPOCH);
    f = rig_open_file(cv, 0, O_RDONLY);
    expect(f, content + 1, 20000);
    end_file(cv, f);
}

static struct curvine_file *begin_sized(void)
{
    struct curvine_file *f = begin(O_RDWR, UINT32_MAX);
    ck_ok(rig_truncate_file(cv, 0, sizeof(content)));
    loop_call(cv->loop, stop_tick, cv);
    return f;
}

TEST(writes_that_fill_a_sized_file_in_order_are_gathered_and_readers_see_them)
{
    struct curvine_file *f = begin_sized();
    for (uint32_t at = 0; at < 100000; at += 1000)
        ck_ok(put(f, at, 1000));
    ck_assert_int_eq(worker->count[WRITES], 0);
    ck_error(curvine_pread_nowait(f, got, 1000, 0), -EAGAIN);
    memset(content + 100000, 0, sizeof(content) - 100000);
    expect(f, content, sizeof(content));
    ck_assert_int_eq(worker->wholes, 0);
    refuse_writes(-EIO);
    ck_error(put(f, 99999, 10), -EIO); /* an overwrite waits for the worker */
    refuse_writes(0);
    end_file(cv, f);
}

TEST(a_truncation_does_not_turn_unsent_bytes_of_a_sized_file_into_zeros)
{
    struct curvine_file *f = begin_sized();
    struct curvine_request cut = {
        .op = CURVINE_SETATTR, .file = f, .valid = CURVINE_SET_SIZE, .size = 10000, .timeout_ms = 200};
    refuse_writes(-EIO);
    ck_ok(put(f, 0, 10000));
    ck_error(curvine_run(cv, &cut), -CV_DEADLINE);
    accept_writes(f);
    ck_ok(rig_truncate_file(cv, 0, 10000));
    expect(f, content, 10000);
    end_file(cv, f);
}

TEST(gathered_bytes_never_land_on_those_of_another_host_in_a_sized_file)
{
    struct curvine_file *f = begin_sized();
    ck_ok(put(f, 0, 10000));
    struct curvine *other = rig_client(&rig);
    struct curvine_file *theirs = rig_open_file(other, 0, O_RDWR);
    ck_assert_int_eq(curvine_pwrite(theirs, content + 1, 20000, 0), 20000);
    ck_ok(curvine_file_close(theirs));
    curvine_close(other);
    ck_error(rig_flush(cv, f), -CV_STALE_EPOCH);
    ck_ok(rig_truncate_file(cv, 0, 20000));
    ck_error(curvine_file_close(f), -CV_STALE_EPOCH);
    f = rig_open_file(cv, 0, O_RDONLY);
    expect(f, content + 1, 20000);
    end_file(cv, f);
}

TEST(nothing_is_gathered_near_a_full_worker_or_for_those_who_append_or_sync)
{
    static const int flags[] = {0, O_APPEND, O_DSYNC, O_SYNC, O_DIRECT};
    for (size_t i = 0; i < array_size(flags); i++) {
        struct curvine_file *f = begin(O_RDWR | flags[i], flags[i] ? UINT32_MAX : MIB);
        refuse_writes(-EIO);
        ck_error(put(f, 0, 10000), -EIO);
        end_file(cv, f);
    }
}

static void play(uint64_t seed)
{
    static uint8_t model[sizeof(content)];
    struct prng dice = {seed};
    struct curvine_file *files[2] = {begin(O_RDWR, UINT32_MAX)};
    uint32_t size = 0, end = 0; /* end: where the data ends */
    files[1] = rig_open_file(cv, 0, O_RDWR);
    for (int step = 0; step < 300; step++) {
        struct curvine_file *f = files[prng_below(&dice, 8) == 0];
        uint32_t what = prng_below(&dice, 20), n = 1 + prng_below(&dice, 1u << (8 + prng_below(&dice, 13)));
        uint32_t at = what < 14 ? end : prng_below(&dice, size + 100);
        if (what == 15 || at + n > sizeof(model)) {
            size = at % 2 ? size / 3 : 0;
            ck_ok(rig_truncate_file(cv, 0, size));
            end = min(end, size);
        } else if (what == 19 && size < 5 * MIB && step % 2) {
            memset(model + size, 0, 5 * MIB - size);
            ck_ok(rig_truncate_file(cv, 0, size = 5 * MIB));
        } else if (what <= 14) {
            memset(model + size, 0, max(at, size) - size);
            ck_assert_int_eq(curvine_pwrite(f, memcpy(model + at, content + step, n), n, at), n);
            size = max(size, at + n);
            end = max(end, at + n);
        } else if (what == 16) {
            ck_ok(rig_flush(cv, f));
            ck_assert_uint_eq(rig.files[0].size, size);
        } else if (what == 17) {
            worker->error[WRITES] = -CV_BUSY;
            worker->trouble[WRITES] = 1;
        } else {
            expect(f, model, size);
        }
    }
    expect(files[0], model, size);
    ck_assert_int_gt(worker->shared_writes, 0);
    ck_ok(curvine_file_close(files[1]));
    end_file(cv, files[0]);
}

TEST_TIMEOUT(random_writes_reads_and_truncations_match_a_model, 120)
{
    uint64_t seed = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1;
    play(seed);
    ck_ok(bounds_lower("least"));
    play(seed + 1000);
}
