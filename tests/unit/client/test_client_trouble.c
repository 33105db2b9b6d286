/* SPDX-License-Identifier: Apache-2.0 */
/* libcurvine's data path when workers break, are slow, damaged or gone, and when the session may be over. */
#include "client/api/client_api.h"
#include "tests/unit/client/client_data.h"

static void with_trouble(uint16_t type, int error, int times, bool local, unsigned replicas)
{
    rig_start(&rig, 2, replicas, local);
    with_base(2 * RIG_BLOCK);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    for (unsigned w = 0; w < 2; w++) {
        rig.workers[w].error[type & 0x3f] = error;
        rig.workers[w].trouble[type & 0x3f] = times;
    }
    static uint8_t bytes[100000], back[100000];
    memset(bytes, 0x5a, sizeof(bytes));
    expect_base(f, 0, 1000, 10000, 10000);
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), RIG_BLOCK - 5000), sizeof(bytes));
    ck_assert_int_eq(curvine_fsync(f), 0);
    ck_assert_int_eq(curvine_pread(f, back, sizeof(back), RIG_BLOCK - 5000), sizeof(back));
    ck_assert_int_eq(memcmp(bytes, back, sizeof(back)), 0);
    expect_base(f, 0, 1000, 10000, 10000);
    end_file(cv, f);
}

TEST(a_worker_that_breaks_connections_gets_a_retry)
{
    static const uint16_t types[] = {MSG_block_read, MSG_block_open, MSG_block_fill, MSG_block_write, MSG_block_sync};
    for (unsigned local = 0; local < 2; local++)
        for (unsigned i = 0; i < array_size(types); i++)
            with_trouble(types[i], -CV_CLOSED, 2, local, 2);
}

TEST(a_worker_that_is_busy_gets_a_retry)
{
    static const uint16_t types[] = {MSG_block_read, MSG_block_open, MSG_block_fill, MSG_block_write, MSG_block_sync};
    for (unsigned i = 0; i < array_size(types); i++)
        with_trouble(types[i], -CV_BUSY, 3, i % 2, 1);
}

TEST(a_stale_grant_is_requested_again_once)
{
    with_trouble(MSG_block_write, -CV_STALE_EPOCH, 1, true, 1);
}

TEST(damage_on_the_way_is_noticed_and_the_data_requested_again)
{
    with_trouble(0, 0, 1, false, 1);
}

TEST(damage_that_stays_is_an_error)
{
    rig_start(&rig, 1, 1, false);
    with_base(RIG_BLOCK);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    rig.workers[0].trouble[0] = 100;
    char c;
    ck_assert_int_eq(curvine_pread(f, &c, 1, 100), -CV_BAD_CHECKSUM);
    end_file(cv, f);
}

TEST(a_dead_worker_ends_calls_at_their_deadline)
{
    rig_start(&rig, 1, 1, false);
    with_base(RIG_BLOCK);
    struct curvine *cv; /* a call that took this deadline instead of its own would hang */
    ck_ok(curvine_open(&(struct curvine_options){.masters = rig.address, .timeout_ms = 3600000}, &cv));
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    rig.workers[0].dead = true;
    char bytes[5000] = {1};
    struct curvine_request r = {.op = CURVINE_READ, .file = f, .length = 10, .buffer = bytes, .timeout_ms = 300};
    ck_assert_int_lt(curvine_run(cv, &r), 0);
    struct curvine_request w = {.op = CURVINE_WRITE, .file = f, .value = {bytes, sizeof(bytes)}, .timeout_ms = 300};
    ck_assert_int_lt(curvine_run(cv, &w), 0);
    end_file(cv, f);
}

TEST(a_read_goes_to_the_other_replica_when_one_is_gone)
{
    rig_start(&rig, 2, 2, false);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    static uint8_t bytes[1 << 20], back[1 << 20];
    memset(bytes, 0x77, sizeof(bytes));
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_assert_int_eq(curvine_fsync(f), 0);
    for (unsigned w = 0; w < 2; w++) {
        rig.workers[w].dead = true;
        ck_assert_int_eq(curvine_pread(f, back, sizeof(back), 0), sizeof(back));
        ck_assert_int_eq(memcmp(bytes, back, sizeof(back)), 0);
        rig.workers[w].dead = false;
    }
    end_file(cv, f);
}

/* By loop_call(): the worker evicts what the session that is over held, and gives the space to others. */
static int evict_all(void *arg)
{
    static const uint8_t none[2 * RIG_BLOCK];
    struct rig_worker *w = arg;
    ck_assert_int_eq(pwrite(w->fds[0], none, sizeof(none), 0), sizeof(none));
    for (unsigned b = 0; b < 2; b++)
        w->blocks[0][b].readable = 0;
    return 0;
}

TEST(descriptors_are_given_back_with_the_session)
{
    rig_start(&rig, 1, 1, true);
    with_base(2 * RIG_BLOCK);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    for (uint64_t session = 1; session < 4; session++) {
        for (uint64_t at = 0; at < 2 * RIG_BLOCK; at += 65536)
            expect_base(f, 0, at, 65536, 65536);
        ck_assert_uint_eq(rig.workers[0].opened_by, session);
        rig.end_session = true;
        uint64_t until = unit_deadline_ns(20);
        while (rig.sessions == session) {
            ck_assert_uint_lt(clock_ns(), until);
            usleep(1000);
        }
        loop_call(rig.loop, evict_all, &rig.workers[0]);
        struct curvine_request q = {.op = CURVINE_GETATTR, .inode = RIG_FIRST_INODE};
        ck_assert_int_eq(curvine_run(cv, &q), 0); /* under the new session: it is known here now */
    }
    end_file(cv, f);
}

/* No master is heard of for so long that it has ended the session: content is read by messages, which cannot be
 * wrong. */
TEST_TIMEOUT(a_session_that_may_be_over_reads_by_messages, 60)
{
    rig_start(&rig, 1, 1, true);
    rig.session_timeout_ms = 3000;
    rig.read_only = true;
    with_base(2 * RIG_BLOCK);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    expect_base(f, 0, 0, 2 * RIG_BLOCK, 2 * RIG_BLOCK);
    ck_assert_int_eq(rig.workers[0].count[MSG_block_read & 0x3f], 0);
    rig.deaf_renew = rig.deaf_layout = true;
    uint64_t until = unit_deadline_ns(20);
    while (rig.workers[0].count[MSG_block_read & 0x3f] == 0) {
        ck_assert_uint_lt(clock_ns(), until);
        expect_base(f, 0, 4096, 4096, 4096);
        usleep(1000);
    }
    loop_call(rig.loop, evict_all, &rig.workers[0]);
    expect_base(f, 0, 0, 2 * RIG_BLOCK, 2 * RIG_BLOCK);
    rig.deaf_renew = rig.deaf_layout = false;
    end_file(cv, f);
}

/* A power cut takes the end of a block. A reader on the worker's host opens the rest, and only then does the writer
 * commit. */
TEST(what_another_host_commits_later_is_read_only_after_the_worker_has_received_its_length)
{
    static uint8_t bytes[300000], back[sizeof(bytes)];
    struct rig_worker *w = &rig.workers[0];
    rig_start(&rig, 1, 1, true);
    memset(bytes, 0x5a, sizeof(bytes));
    struct curvine *writer = rig_client(&rig), *reader = rig_client(&rig);
    struct curvine_file *to = rig_open_file(writer, 0, O_RDWR);
    ck_assert_int_eq(curvine_pwrite(to, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_ok(curvine_fsync(to));
    struct curvine_file *from = rig_open_file(reader, 0, O_RDONLY);
    ck_assert_int_eq(curvine_pread(from, back, sizeof(back), 0), sizeof(back));

    ck_assert_int_eq(curvine_pwrite(to, bytes, sizeof(bytes), sizeof(bytes)), sizeof(bytes));
    ck_ok(rig_flush(writer, to));
    ck_ok(ftruncate(w->fds[0], sizeof(bytes)));
    for (unsigned type = MSG_block_read & 0x3f; type <= (MSG_block_fill & 0x3f); type++) {
        w->error[type] = -CV_DATA_DAMAGED;
        w->trouble[type] = INT32_MAX;
    }
    ck_assert_uint_eq(rig_size(reader, 0), 2 * sizeof(bytes));
    ck_assert_int_eq(curvine_pread(from, back, sizeof(back), sizeof(bytes)), -CV_DATA_DAMAGED);
    ck_ok(curvine_file_close(from));
    curvine_close(reader);
    end_file(writer, to);
}

/* One replica is damaged, the other may come back: that is no reason to give up. */
TEST(a_read_waits_for_a_replica_when_the_other_one_is_damaged)
{
    rig_start(&rig, 2, 2, false);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    char bytes[10000] = {7}, back[10000];
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    ck_assert_int_eq(curvine_fsync(f), 0);
    const unsigned type = MSG_block_read & 0x3f;
    unsigned first = rig.files[0].rows[0].replicas[0] == rig.workers[0].id ? 0 : 1;
    rig.workers[first].error[type] = -CV_BUSY;
    rig.workers[first].trouble[type] = 3;
    rig.workers[!first].error[type] = -CV_DATA_DAMAGED;
    rig.workers[!first].trouble[type] = 1000;
    ck_assert_int_eq(curvine_pread(f, back, sizeof(back), 0), sizeof(back));
    ck_assert_int_eq(memcmp(bytes, back, sizeof(back)), 0);
    rig.workers[first].error[type] = -CV_DATA_DAMAGED;
    rig.workers[first].trouble[type] = 1000;
    ck_assert_int_eq(curvine_pwrite(f, bytes, 1, 0), 1);                /* what was read is not kept */
    ck_assert_int_eq(curvine_pread(f, back, 100, 5), -CV_DATA_DAMAGED); /* both say so: at once */
    end_file(cv, f);
}

/* A layout is asked for with a deadline of its own, which is not that of who needs it. */
TEST_TIMEOUT(a_write_outlives_a_layout_request_without_a_response, 30)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    char bytes[10000] = {1};
    ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), 0), sizeof(bytes));
    rig.refuse_commit = 1;
    ck_assert_int_eq(curvine_fsync(f), -CV_STALE_EPOCH); /* what is known of the layout is void now */
    rig.deaf_layout = true;
    int asked = rig.requested[MSG_layout & 0xff];
    struct flush w = {.q = {.op = CURVINE_WRITE, .file = f, .value = {bytes, 100}, .done = on_flushed}};
    sem_init(&w.done, 0, 0);
    curvine_submit(cv, &w.q);
    uint64_t until = unit_deadline_ns(20);
    while (atomic_load(&rig.requested[MSG_layout & 0xff]) < asked + 2 && sem_trywait(&w.done) < 0) {
        ck_assert_uint_lt(clock_ns(), until);
        usleep(1000);
    }
    ck_assert_int_ge(rig.requested[MSG_layout & 0xff], asked + 2); /* the first was given up, not the write */
    rig.deaf_layout = false;
    ck_assert_int_eq(flush_end(&w), 100);
    end_file(cv, f);
}

/* Each new leader refuses grants until a worker has registered. That is a pause, however often it happens. */
TEST_TIMEOUT(short_times_without_a_worker_do_not_add_up, 60)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    char bytes[5000] = {1};
    uint64_t until = clock_ns() + 6 * NS_PER_S; /* longer than a client waits for a worker */
    for (uint64_t block = 0; clock_ns() < until; block += 8) {
        rig.refuse_grants = 6;
        ck_assert_int_eq(curvine_pwrite(f, bytes, sizeof(bytes), block * RIG_BLOCK), sizeof(bytes));
        ck_assert_int_eq(rig.refuse_grants, 0);
    }
    end_file(cv, f);
}

/* ---- empty blocks that move to another worker ---- */

#define WRITES (MSG_block_write & 0x3f)
#define PART   100000

static uint8_t part[PART];

static struct curvine *with_two_workers(void)
{
    memset(part, 0x5a, PART);
    rig_start(&rig, 2, 1, false);
    return rig_client(&rig);
}

static void refuse_one_write(struct rig_worker *w, int error)
{
    w->error[WRITES] = error;
    w->trouble[WRITES] = 1;
}

static void expect_part(struct curvine_file *f)
{
    static uint8_t back[PART];
    ck_assert_int_eq(curvine_pread(f, back, PART, 0), PART);
    ck_assert_uint_eq(first_difference(back, part, PART), PART);
}

TEST(a_block_stays_with_a_worker_that_may_still_acknowledge_a_piece_of_it)
{
    struct curvine *cv = with_two_workers();
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct curvine_request slow = {.op = CURVINE_WRITE, .file = f, .value = {(const char *)part, PART}}, refused = slow;
    struct client_waiter waiter;
    rig.workers[0].hold_write = rig.workers[1].hold_write = true;
    client_run_start(cv, &slow, &waiter);
    while (!rig.workers[0].held_write && !rig.workers[1].held_write)
        usleep(1000);
    struct rig_worker *w = &rig.workers[!rig.workers[0].held_write];
    rig.workers[0].hold_write = rig.workers[1].hold_write = false;

    refuse_one_write(w, -CV_STOPPING);
    refused.offset = PART;
    refused.timeout_ms = 300;
    ck_assert_int_lt(curvine_run(cv, &refused), 0);
    loop_call(rig.loop, rig_write_go, w);
    ck_assert_int_eq(client_run_wait(&slow, &waiter), PART);
    ck_ok(curvine_fsync(f));
    expect_part(f);
    end_file(cv, f);
}

static int break_connection(void *arg)
{
    struct rig_worker *w = arg;
    rpc_conn_close(rpc_peer_conn(w->held_write->peer), -CV_CLOSED);
    return 0;
}

/* The first attempt of a write of `part` at PART stays in the worker, and the second succeeds. */
static struct curvine_file *with_a_late_write(struct curvine *cv)
{
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    struct curvine_request late = {.op = CURVINE_WRITE, .file = f, .offset = PART, .value = {(const char *)part, PART}};
    struct client_waiter waiter;
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    struct rig_worker *w = &rig.workers[!rig.workers[0].count[WRITES]];
    w->hold_write = true;
    client_run_start(cv, &late, &waiter);
    for (uint64_t until = unit_deadline_ns(10); !w->held_write; usleep(1000))
        ck_assert_uint_lt(clock_ns(), until);
    loop_call(rig.loop, break_connection, w);
    ck_assert_int_eq(client_run_wait(&late, &waiter), PART);
    return f;
}

static void release_late_write(void)
{
    loop_call(rig.loop, rig_write_go, &rig.workers[!rig.workers[0].held_write]);
}

TEST(a_write_that_comes_late_does_not_undo_a_newer_one)
{
    static uint8_t newer[PART], back[PART];
    struct curvine *cv = with_two_workers();
    struct curvine_file *f = with_a_late_write(cv);
    const uint64_t epoch = rig.files[0].rows[0].epoch;
    memset(newer, 0x11, PART);
    ck_assert_int_eq(curvine_pwrite(f, newer, PART, 2L * PART), PART);
    ck_assert_uint_eq(rig.files[0].rows[0].epoch, epoch); /* an append costs nothing */
    ck_assert_int_eq(curvine_pwrite(f, newer, PART, PART), PART);
    ck_assert_uint_eq(rig.files[0].rows[0].valid, 3L * PART); /* or a reader would cut the block */
    release_late_write();
    ck_assert_int_eq(curvine_pread(f, back, PART, PART), PART);
    ck_assert_uint_eq(first_difference(back, newer, PART), PART);
    ck_assert_int_eq(curvine_pwrite(f, newer, PART, PART), PART);
    ck_assert_uint_eq(rig.files[0].rows[0].epoch, epoch + 1);
    ck_ok(curvine_fsync(f));
    expect_part(f);
    end_file(cv, f);
}

/* As copy_begin does. */
static int copy_first_block(void *arg)
{
    struct rig_file *f = &rig.files[0];
    f->rows[0].version = f->rows[0].epoch = ++f->epoch;
    f->rows[0].granted_to = 0;
    return 0;
}

/* The block is renewed between a write and its fsync, and then one of two replicas loses its power. */
static int fsync_after_renewal(bool copied)
{
    rig_start(&rig, 2, 2, false);
    rig.marks = true;
    rig.workers[0].boot = rig.workers[1].boot = 1;
    struct curvine *cv = rig_client(&rig);
    rig.refuses_marks = true; /* so both replicas stay */
    struct curvine_file *f = with_a_late_write(cv);
    rig.refuses_marks = false;
    const uint64_t version = rig.files[0].rows[0].version;
    ck_ok(rig_flush(cv, f));
    if (copied)
        loop_call(rig.loop, copy_first_block, NULL);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, PART), PART);
    ck_assert_uint_eq(rig.files[0].rows[0].version, version + 1 + copied);
    release_late_write();
    rig.workers[0].boot = 2;
    int r = curvine_fsync(f);
    end_file(cv, f);
    return r;
}

TEST(fsync_goes_on_without_a_replica_that_lost_its_power_after_a_renewal)
{
    ck_ok(fsync_after_renewal(false));
}

TEST(fsync_fails_if_a_replica_that_lost_its_power_may_have_been_the_source_of_a_copy)
{
    ck_error(fsync_after_renewal(true), -CV_WRITES_LOST);
}

TEST(acknowledged_bytes_that_a_move_leaves_behind_are_reported)
{
    struct curvine *cv = with_two_workers();
    struct curvine_file *f = rig_open_file(cv, 0, O_RDWR);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, 0), PART);
    rig.moves_unasked = true;
    refuse_one_write(&rig.workers[!rig.workers[0].count[WRITES]], -CV_BUSY);
    ck_assert_int_eq(curvine_pwrite(f, part, PART, PART), PART);
    int synced = curvine_fsync(f);
    if (synced == 0) /* a slow machine: the tick's commit came before the grant */
        expect_part(f);
    else
        ck_assert_int_eq(synced, -CV_STALE_EPOCH);
    end_file(cv, f);
}
