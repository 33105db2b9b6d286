/* SPDX-License-Identifier: Apache-2.0 */
/* Which threads move the bytes, and how many pieces are under way. Each byte has one checksum, so the tests count and
 * hold those. */
#define RIG_SHIFT 24

#include <dlfcn.h>
#include <isa-l/crc.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "client/content/client_content.h"
#include "io/loop_health.h"
#include "tests/unit/client/client_data.h"
#include "tests/unit/client/client_tick.h"

#define MIB    (1u << 20)
#define WRITES (MSG_block_write & 0x3f)

static struct rig_worker *const worker = &rig.workers[0];
static struct curvine *cv;
static struct curvine_file *file;
static uint8_t content[32 * MIB];

static _Atomic uint64_t by_control, by_loop[LOOP_GROUP_MAX];
static _Atomic int to_hold, held; /* data loops */
static _Atomic bool gate_open;
static typeof(crc32_iscsi) *real_crc;

unsigned int crc32_iscsi(unsigned char *buffer, int len, unsigned int init_crc)
{
    char name[16] = "";
    if (len >= 4096)
        prctl(PR_GET_NAME, name);
    if (strcmp(name, "curvine") == 0)
        by_control += (uint64_t)len;
    if (strncmp(name, "cv-data", 7) == 0) {
        by_loop[strtoul(name + 7, NULL, 10)] += (uint64_t)len;
        if (to_hold > 0 && to_hold-- > 0) {
            held++;
            while (!gate_open)
                usleep(500);
        }
    }
    return real_crc(buffer, len, init_crc);
}

static void begin(const char *loops, unsigned replicas, bool local)
{
    real_crc = (typeof(real_crc))dlsym(dlopen("libisal.so.2", RTLD_NOW), "crc32_iscsi");
    ck_ok(setenv("CV_TEST_HOST", "64,512", 1));
    ck_ok(setenv("CURVINE_DATA_THREADS", loops, 1));
    rig_start(&rig, replicas, replicas, local);
    rig_base_fill(content, RIG_FIRST_INODE, 0, sizeof(content));
    for (unsigned i = 0; i < replicas; i++) {
        rig.workers[i].space = UINT32_MAX;
        rig.workers[i].boot = 1;
        rig.workers[i].lends = true;
    }
    ck_ok(curvine_open(&(struct curvine_options){.masters = rig.address, .features = CURVINE_GATHER_WRITES}, &cv));
}

static void begin_reading(const char *loops)
{
    begin(loops, 1, false);
    with_base(sizeof(content));
    file = rig_open_file(cv, 0, O_RDONLY);
}

static void put(uint32_t from, uint32_t to, uint32_t step)
{
    for (uint32_t at = from; at < to; at += step)
        ck_assert_int_eq(curvine_pwrite(file, content + at, min(step, to - at), at), min(step, to - at));
}

static void on_read(struct curvine_request *q)
{
    ck_assert(q->result < 0 || memcmp(q->buffer, content + q->offset, q->length) == 0);
    free(q->buffer);
    on_flushed(q);
}

static void read_begin(struct flush *f, uint64_t offset, uint32_t n)
{
    *f = (struct flush){
        .q = {.op = CURVINE_READ, .file = file, .offset = offset, .length = n, .buffer = malloc(n), .done = on_read}};
    sem_init(&f->done, 0, 0);
    curvine_submit(cv, &f->q);
}

/* ---- spread ---- */

static unsigned running_loops(void)
{
    unsigned count = 0;
    struct loops_busy all;
    loops_busy(&all);
    for (unsigned i = 0; i < all.count; i++)
        count += strncmp(all.loops[i].name, "cv-data", 7) == 0;
    return count;
}

static void spread_one_file(const char *loops)
{
    uint64_t all = 0, most = 0;
    begin_reading(loops);
    for (int pass = 0; pass < 4; pass++) {
        for (uint32_t at = 0; at < sizeof(content); at += MIB)
            expect_base(file, 0, at, MIB, MIB);
        ck_ok(curvine_file_close(file));
        file = rig_open_file(cv, 0, O_RDONLY);
    }
    for (size_t i = 0; i < array_size(by_loop); i++) {
        all += by_loop[i];
        most = max(most, (uint64_t)by_loop[i]);
    }
    ck_assert_uint_eq(all, 4 * sizeof(content));
    ck_assert_uint_le(most * strtoul(loops, NULL, 10), 2 * all);
    ck_assert_uint_eq(by_control, 0);
    end_file(cv, file);
    ck_assert_uint_eq(running_loops(), 0);
}

TEST(one_data_loop_carries_all_of_a_file)
{
    spread_one_file("1");
}

TEST(none_of_4_data_loops_carries_more_than_half_of_a_file)
{
    spread_one_file("4");
}

TEST(none_of_16_data_loops_carries_more_than_an_eighth_of_a_file)
{
    spread_one_file("16");
}

TEST(sixteen_loops_work_on_one_read_at_once)
{
    struct flush read;
    begin_reading("16");
    ck_ok(curvine_advise(file, CURVINE_ADVISE_RANDOM, 0, 0));
    to_hold = 16;
    read_begin(&read, 0, 16 * MIB);
    until(held == 16);
    gate_open = true;
    ck_assert_int_eq(flush_end(&read), 16 * MIB);
    end_file(cv, file);
}

static void write_beside_the_control_loop(bool local)
{
    begin("4", 2, local);
    file = rig_open_file(cv, 0, O_RDWR);
    put(0, MIB, MIB / 4); /* until the shared memory is here */
    ck_ok(rig_flush(cv, file));
    by_control = 0;
    put(MIB, 20 * MIB,
        MIB / 4 * 3); /* wherever a buffer ends, no piece is so small that it stays on the control loop */
    put(20 * MIB, 28 * MIB, 8 * MIB);
    ck_ok(curvine_fsync(file));
    ck_assert_uint_eq(by_control, 0);
    expect_base(file, 0, 0, 29 * MIB, 28 * MIB);
    end_file(cv, file);
}

TEST(the_control_loop_sums_no_byte_of_writes_to_two_other_hosts)
{
    write_beside_the_control_loop(false);
}

TEST(the_control_loop_sums_no_byte_of_writes_through_shared_memory)
{
    write_beside_the_control_loop(true);
}

/* ---- isolation ---- */

static void hold_a_read(struct flush *read)
{
    ck_ok(curvine_advise(file, CURVINE_ADVISE_RANDOM, 0, 0));
    to_hold = 1;
    read_begin(read, 0, MIB);
    until(held == 1);
}

TEST(other_requests_pass_a_held_loop_and_its_cancelled_read_keeps_the_buffer_until_it_lets_go)
{
    struct flush read;
    begin_reading("2");
    hold_a_read(&read);
    curvine_cancel(cv, &read.q);
    ck_assert_uint_eq(rig_size(cv, 0), sizeof(content));
    for (uint32_t at = 0; at < 4 * MIB; at += MIB)
        expect_base(file, 0, at, MIB, MIB);
    ck_assert_int_lt(sem_trywait(&read.done), 0);
    gate_open = true;
    ck_error(flush_end(&read), -CV_CANCELLED);
    end_file(cv, file);
}

static int look_for_a_loop(void *arg)
{
    loop_group_release(cv->loop, client_task_place(cv, NULL).index);
    return running_loops() > 1;
}

TEST(on_64_cores_loops_start_only_for_large_transfers_and_more_only_when_those_are_busy)
{
    struct flush read;
    begin_reading("");
    expect_base(file, 0, MIB, 4096, 4096);
    ck_assert_uint_eq(running_loops(), 0);
    hold_a_read(&read);
    ck_assert_uint_eq(running_loops(), 1);
    ck_assert_uint_eq(cv->options.memory_bytes, 128 * MIB);
    until(loop_call(cv->loop, look_for_a_loop, NULL));
    gate_open = true;
    ck_assert_int_eq(flush_end(&read), MIB);
    end_file(cv, file);
}

static int connections_to(const struct rig_worker *w)
{
    int n = 0;
    for (int fd = 0; fd < 256; fd++) {
        struct net_address address;
        char text[NET_TEXT_MAX] = "";
        if (net_peer(fd, &address) == 0)
            net_text(&address, text);
        n += strcmp(text, w->tcp) == 0;
    }
    return n;
}

static int note_failure(void *id)
{
    client_worker_find(cv, *(uint64_t *)id)->lost_since_ns = clock_ns();
    return 0;
}

static int end_held_read(void *arg)
{
    rpc_respond(atomic_exchange(&rig.held_read, NULL), -CV_STOPPING, 0, NULL, NULL);
    return 0;
}

TEST(a_read_leaves_a_silent_worker_when_another_connection_to_it_has_failed)
{
    struct flush read;
    begin("2", 2, false);
    with_base(sizeof(content));
    file = rig_open_file(cv, 0, O_RDONLY);
    rig.hold_read = true;
    read_begin(&read, MIB, MIB);
    wait_held_by(&rig.held_read);
    struct rig_worker *silent = &rig.workers[!worker->count[MSG_block_read & 0x3f]];
    loop_call(cv->loop, note_failure, &silent->id);
    ck_assert_int_eq(flush_end(&read), MIB);
    ck_assert_int_eq(connections_to(silent), 1); /* it has not waited for the end of its own */
    loop_call(rig.loop, end_held_read, NULL);
    end_file(cv, file);
}

TEST(a_forked_child_has_no_connection_of_the_data_loops)
{
    int status;
    begin_reading("4");
    ck_ok(curvine_advise(file, CURVINE_ADVISE_RANDOM, 0, 0));
    expect_base(file, 0, 0, 8 * MIB, 8 * MIB);
    ck_assert_int_eq(connections_to(worker), 4);
    const pid_t child = fork();
    if (child == 0)
        _exit(connections_to(worker) || curvine_pwrite(file, content, MIB, 0) != -CV_FORKED);
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    expect_base(file, 0, 8 * MIB, 8 * MIB, 8 * MIB);
    end_file(cv, file);
}

/* ---- streams ---- */

static int bytes_in_flight(void *arg)
{
    return (int)cv->content->write_bytes;
}

/* The second MiB is held at the worker, and the seven after it have arrived. */
static void hold_a_stream(void)
{
    begin("4", 1, false);
    file = rig_open_file(cv, 0, O_RDWR);
    loop_call(cv->loop, stop_tick, cv);
    put(0, MIB, MIB);
    worker->hold_write = true;
    put(MIB, 2 * MIB, MIB);
    wait_held_by(&worker->held_write);
    put(2 * MIB, 9 * MIB, MIB);
    until(worker->count[WRITES] == 9 && loop_call(cv->loop, bytes_in_flight, NULL) == MIB);
}

static int committed_length(void *arg)
{
    return (int)rig.files[0].rows[0].valid;
}

static int lose_what_came_early(void *arg)
{
    return ftruncate(worker->fds[0], MIB);
}

static int refuse_held_write(void *error)
{
    rpc_respond(atomic_exchange(&worker->held_write, NULL), *(int *)error, 0, NULL, NULL);
    return 0;
}

static void expect_stream(int writes)
{
    ck_ok(rig_flush(cv, file));
    ck_assert_uint_eq(rig.files[0].size, 9 * MIB);
    ck_assert_int_eq(worker->count[WRITES], writes);
    expect_base(file, 0, 0, 10 * MIB, 9 * MIB);
    end_file(cv, file);
}

TEST(a_stream_has_eight_pieces_in_flight_and_a_commit_names_none_after_a_gap)
{
    hold_a_stream();
    const int commits = rig.requested[MSG_write_commit & 0xff];
    loop_call(cv->loop, start_tick, cv);
    until(rig.requested[MSG_write_commit & 0xff] > commits);
    ck_assert_int_eq(loop_call(rig.loop, committed_length, NULL), MIB);
    ck_assert_uint_eq(rig.files[0].size, MIB);
    loop_call(rig.loop, rig_write_go, worker);
    expect_stream(9);
}

TEST(pieces_that_came_early_go_again_after_one_before_them_has_failed)
{
    hold_a_stream();
    ck_ok(loop_call(rig.loop, lose_what_came_early, NULL));
    loop_call(rig.loop, refuse_held_write, &(int){-CV_BUSY});
    expect_stream(9 + 8);
}

TEST(pieces_that_came_early_go_again_when_their_worker_has_another_boot)
{
    hold_a_stream();
    ck_ok(loop_call(rig.loop, lose_what_came_early, NULL));
    worker->boot = 2;
    loop_call(rig.loop, rig_write_go, worker);
    expect_stream(9 + 7);
}

TEST(a_stream_goes_on_after_it_has_reported_an_error)
{
    struct flush flush;
    hold_a_stream();
    flush_begin(&flush, cv, file);
    loop_call(rig.loop, refuse_held_write, &(int){-EIO});
    ck_error(flush_end(&flush), -EIO);
    expect_stream(9 + 8);
}

TEST(a_stream_that_is_given_up_ends_before_its_gap)
{
    hold_a_stream();
    loop_call(rig.loop, refuse_held_write, &(int){-ESTALE});
    ck_error(curvine_file_close(file), -ESTALE);
    ck_assert_int_eq(loop_call(rig.loop, committed_length, NULL), MIB);
    ck_assert_uint_eq(rig.files[0].size, MIB);
    end_file(cv, NULL);
}
