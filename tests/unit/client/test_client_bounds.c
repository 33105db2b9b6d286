/* SPDX-License-Identifier: Apache-2.0 */
/* libcurvine with tiny bounds (base/bound.h): what is let go to make room is nothing that somebody uses. */
#include "tests/unit/client/client_data.h"

#include <pthread.h>
#include <sys/resource.h>

#include "base/bound.h"
#include "base/random.h"
#include "tests/unit/descriptors.h"

static void read_files_in_turn(unsigned files, unsigned rounds)
{
    rig_start(&rig, 1, 1, true);
    for (unsigned i = 0; i < files; i++) {
        rig.files[i].size = rig.files[i].base_bytes = RIG_BLOCK + 5000;
        rig.files[i].base_version = 7;
    }
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f[RIG_FILES];
    for (unsigned i = 0; i < files; i++)
        f[i] = rig_open_file(cv, i, O_RDONLY);
    for (unsigned n = 0; n < rounds * files; n++) {
        expect_base(f[n % files], n % files, 4096 * n, 4096, 4096);
        expect_base(f[n % files], n % files, RIG_BLOCK, 5000, 5000);
    }
    ck_assert_int_eq(rig.workers[0].count[MSG_block_read & 0x3f], 0); /* all through descriptors */
    for (unsigned i = 0; i < files; i++)
        ck_assert_int_eq(curvine_file_close(f[i]), 0);
    curvine_close(cv);
    rig_stop(&rig);
}

TEST(more_files_than_descriptors_are_kept_are_read_right)
{
    ck_assert_int_eq(bounds_lower("client_backings=1"), 0);
    read_files_in_turn(8, 4);
}

static void open_all_files(struct curvine *cv, struct curvine_file *f[RIG_FILES], uint64_t bytes)
{
    for (unsigned i = 0; i < RIG_FILES; i++) {
        rig.files[i].size = rig.files[i].base_bytes = bytes;
        rig.files[i].base_version = 7;
        f[i] = rig_open_file(cv, i, O_RDONLY);
    }
}

static void close_all_files(struct curvine *cv, struct curvine_file *f[RIG_FILES])
{
    for (unsigned i = 0; i < RIG_FILES; i++)
        ck_ok(curvine_file_close(f[i]));
    curvine_close(cv);
    rig_stop(&rig);
}

TEST(open_files_of_a_local_worker_take_only_their_share_of_the_programs_limit)
{
    struct curvine_file *f[RIG_FILES];
    struct rlimit limit;
    ck_ok(getrlimit(RLIMIT_NOFILE, &limit));
    ck_ok(setrlimit(RLIMIT_NOFILE, &(struct rlimit){64, limit.rlim_max}));
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    open_all_files(cv, f, RIG_BLOCK);
    expect_base(f[0], 0, 8192, 4096, 4096);
    const int before = open_descriptors();
    for (unsigned n = 1; n < 3 * RIG_FILES; n++) {
        expect_base(f[n % RIG_FILES], n % RIG_FILES, 8192 * n, 4096, 4096);
        ck_assert_int_le(open_descriptors(), before + 64 / 8);
    }
    ck_assert_int_eq(rig.workers[0].count[MSG_block_read & 0x3f], 0);
    descriptors_add(DESCRIPTORS_PASSED_FILES, 64); /* another handle has the whole share */
    expect_base(f[0], 0, 8192, 4096, 4096);
    ck_assert_int_gt(rig.workers[0].count[MSG_block_read & 0x3f], 0);
    ck_ok(getrlimit(RLIMIT_NOFILE, &limit));
    ck_assert_uint_eq(limit.rlim_cur, 64);
    close_all_files(cv, f);
}

static uint32_t connections_of_workers(void)
{
    uint32_t count = 0;
    for (unsigned i = 0; i < rig.worker_count; i++)
        count += rpc_server_connections(rig.workers[i].server);
    return count;
}

TEST(a_client_reads_from_more_workers_than_it_has_descriptors_for)
{
    struct curvine_file *f[RIG_FILES];
    rig_start(&rig, RIG_WORKERS, 1, false);
    struct curvine *cv = rig_client(&rig);
    leave_descriptors(DESCRIPTORS_WORKERS, 2);
    open_all_files(cv, f, RIG_BLOCK);
    for (unsigned i = 0; i < RIG_FILES; i++) {
        expect_base(f[i], i, RIG_BLOCK / 2 + 8192, 4096, 4096);
        expect_base(f[i], i, 0, RIG_BLOCK, RIG_BLOCK);
    }
    until(connections_of_workers() == 0);
    close_all_files(cv, f);
}

/* A reader that goes on where it stopped has the blocks ahead of it opened, which makes room among those behind. */
TEST(a_sequential_reader_with_one_block_open_reads_right)
{
    ck_assert_int_eq(bounds_lower("client_blocks=1,client_backings=1"), 0);
    rig_start(&rig, 1, 1, true);
    with_base(20 * RIG_BLOCK);
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    for (uint64_t at = 0; at < rig.files[0].size; at += 256 << 10)
        expect_base(f, 0, at, 256 << 10, 256 << 10);
    end_file(cv, f);
}

TEST(readers_of_another_host_share_the_memory_and_fetch_nothing_twice)
{
    enum { FILES = 12, BYTES_EACH = 8 * RIG_BLOCK, STEP = 128 << 10, CHUNK = 256 << 10 };
    struct curvine *cv;
    struct curvine_file *f[FILES];
    rig_start(&rig, 1, 1, false);
    ck_ok(curvine_open(&(struct curvine_options){.masters = rig.address, .timeout_ms = 10000, .memory_bytes = 16 << 20},
                       &cv));
    for (unsigned i = 0; i < FILES; i++) {
        rig.files[i].size = rig.files[i].base_bytes = BYTES_EACH;
        rig.files[i].base_version = 7;
        f[i] = rig_open_file(cv, i, O_RDONLY);
    }
    for (uint64_t at = 0; at < BYTES_EACH; at += STEP)
        for (unsigned i = 0; i < FILES; i++)
            expect_base(f[i], i, at, STEP, STEP);
    ck_assert_int_le(rig.workers[0].count[MSG_block_read & 0x3f], FILES * (BYTES_EACH / CHUNK) * 11 / 10);
    ck_assert_int_ge(rig.workers[0].count[MSG_block_fill & 0x3f], FILES); /* the rest of each window */
    for (unsigned i = 0; i < FILES; i++)
        ck_assert_int_eq(curvine_file_close(f[i]), 0);
    curvine_close(cv);
    rig_stop(&rig);
}

enum { LARGE_READS = 3, LARGE_BYTES = 2 * RIG_BLOCK, SKEW = 100 };
static struct flush large_reads[LARGE_READS];

/* Runs on the library's loop, so no read begins before all are submitted. */
static void submit_large_reads(struct curvine_request *q)
{
    for (unsigned i = 0; i < LARGE_READS; i++)
        curvine_submit(q->user, &large_reads[i].q);
}

TEST(parallel_large_reads_of_another_host_fetch_only_into_their_own_buffers)
{
    static uint8_t got[LARGE_READS][LARGE_BYTES], base[sizeof(got)];
    rig_start(&rig, 1, 1, false);
    with_base(4 * sizeof(got));
    struct curvine *cv = rig_client(&rig);
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    for (uint64_t i = 0; i < LARGE_READS; i++) {
        large_reads[i].q = (struct curvine_request){.op = CURVINE_READ,
                                                    .file = f,
                                                    .offset = SKEW + i * LARGE_BYTES,
                                                    .length = LARGE_BYTES,
                                                    .buffer = got[i],
                                                    .done = on_flushed};
        sem_init(&large_reads[i].done, 0, 0);
    }
    struct curvine_request first = {.op = CURVINE_ADVISE, .file = f, .done = submit_large_reads, .user = cv};
    curvine_submit(cv, &first);
    for (unsigned i = 0; i < LARGE_READS; i++)
        sem_wait(&large_reads[i].done);
    rig_base_fill(base, RIG_FIRST_INODE, SKEW, sizeof(base));
    ck_assert_uint_eq(first_difference(*got, base, sizeof(base)), sizeof(base));
    /* Each read has a message for each MiB, and one for the odd bytes at each end. */
    ck_assert_int_eq(rig.workers[0].count[MSG_block_read & 0x3f], LARGE_READS * ((LARGE_BYTES >> 20) + 2));
    end_file(cv, f);
}

/* The window on this host grows to 128 MiB, whose sixteenth would be a whole block of the rig. */
TEST(a_reader_of_another_host_has_the_owner_fetch_in_sixteenths_of_its_window)
{
    enum { RANGES = 96, RANGE = 1 << 20 };
    struct curvine *cv;
    ck_assert_int_eq(bounds_lower("client_ahead_remote=16777216"), 0);
    rig_start(&rig, 1, 1, false);
    with_base((uint64_t)RANGES * RANGE);
    ck_ok(curvine_open(&(struct curvine_options){.masters = rig.address, .timeout_ms = 10000, .memory_bytes = 16 << 20},
                       &cv));
    struct curvine_file *f = rig_open_file(cv, 0, O_RDONLY);
    for (uint64_t i = 0; i < RANGES; i++)
        expect_base(f, 0, i * RANGE, RANGE, RANGE);
    ck_assert_int_ge(rig.workers[0].count[MSG_block_fill & 0x3f], RANGES * 3 / 4);
    end_file(cv, f);
}

/* ---- threads, and workers that break connections ---------------------------------------------------------------- */

#define PLAYERS 4
#ifndef STEPS
#define STEPS 150
#endif
#define BYTES (2 * RIG_BLOCK + 70000)

struct player {
    pthread_t thread;
    struct curvine *cv;
    unsigned file;
    bool writes;
    uint8_t *model;
    char fault[100];
    _Atomic bool stuck, ended; /* stuck: in the same step as at the last trouble */
};

static bool check(struct player *p, int64_t got, int64_t expected, const char *what, uint64_t at)
{
    if (got != expected && !p->fault[0])
        snprintf(p->fault, sizeof(p->fault), "file %u: %s at %llu: %lld", p->file, what, (unsigned long long)at,
                 (long long)got);
    return got == expected;
}

static void one_step(struct player *p, struct curvine_file **f, struct prng *random)
{
    static _Thread_local uint8_t bytes[300000];
    uint32_t n = prng_below(random, prng_below(random, 3) ? 9000 : sizeof(bytes)) + 1;
    uint64_t at = prng_below(random, BYTES - n);
    unsigned what = prng_below(random, 20);
    if (what == 0) {
        check(p, curvine_file_close(*f), 0, "close", 0);
        *f = rig_open_file(p->cv, p->file, p->writes ? O_RDWR : O_RDONLY);
    } else if (what == 1) {
        check(p, curvine_fsync(*f), 0, "fsync", 0);
    } else if (what < 8 && p->writes) {
        memset(bytes, (int)prng_next(random), n);
        memcpy(p->model + at, bytes, n);
        check(p, curvine_pwrite(*f, bytes, n, at), n, "write", at);
    } else {
        for (unsigned more = what < 12 ? 1 : 6; more && at + n <= BYTES; more--, at += n) /* a reader that goes on */
            if (check(p, curvine_pread(*f, bytes, n, at), n, "read", at))
                check(p, memcmp(bytes, p->model + at, n) != 0, 0, "wrong bytes", at);
    }
}

static void *play(void *arg)
{
    struct player *p = arg;
    struct prng random = {p->file + 1};
    struct curvine_file *f = rig_open_file(p->cv, p->file, p->writes ? O_RDWR : O_RDONLY);
    for (unsigned i = 0; i < STEPS && !p->fault[0]; i++) {
        one_step(p, &f, &random);
        p->stuck = false;
    }
    check(p, curvine_file_close(f), 0, "close", 0);
    p->ended = true;
    return NULL;
}

/* Retries pause longer and longer. Trouble by the clock alone could hit each of them, up to the deadline. */
static bool all_have_moved(struct player *players)
{
    for (unsigned i = 0; i < PLAYERS; i++)
        if (players[i].stuck && !players[i].ended)
            return false;
    for (unsigned i = 0; i < PLAYERS; i++)
        players[i].stuck = true;
    return true;
}

/* A connection breaks every now and then until all have ended. */
static void make_trouble(struct player *players)
{
    static const uint16_t types[] = {MSG_block_read, MSG_block_open, MSG_block_fill, MSG_block_write,
                                     MSG_block_release};
    struct prng random = {9};
    for (unsigned i = 0; i < PLAYERS; i++)
        while (pthread_tryjoin_np(players[i].thread, NULL) != 0) {
            usleep(10000);
            if (!all_have_moved(players))
                continue;
            struct rig_worker *w = &rig.workers[prng_below(&random, rig.worker_count)];
            unsigned type = types[prng_below(&random, array_size(types))] & 0x3f;
            atomic_store(&w->error[type], prng_below(&random, 2) ? -CV_CLOSED : -CV_BUSY);
            atomic_store(&w->trouble[type], 1);
        }
}

static void play_with(const char *bounds, bool local)
{
    ck_assert_int_eq(bounds_lower(bounds), 0);
    rig_start(&rig, 2, 1, local);
    for (unsigned i = 0; i < 2; i++)
        rig.workers[i].lends = local;
    for (unsigned i = 0; i < PLAYERS; i++) {
        rig.files[i].size = rig.files[i].base_bytes = BYTES;
        rig.files[i].base_version = 7;
    }
    struct player players[PLAYERS];
    struct curvine *cv = rig_client(&rig);
    for (unsigned i = 0; i < PLAYERS; i++) {
        players[i] = (struct player){.cv = cv, .file = i, .writes = i % 2, .model = malloc(BYTES)};
        rig_base_fill(players[i].model, RIG_FIRST_INODE + i, 0, BYTES);
        ck_assert_int_eq(pthread_create(&players[i].thread, NULL, play, &players[i]), 0);
    }
    make_trouble(players);
    for (unsigned i = 0; i < PLAYERS; i++) {
        ck_assert_str_eq(players[i].fault, "");
        free(players[i].model);
    }
    curvine_close(cv);
    rig_stop(&rig);
}

TEST_TIMEOUT(threads_read_and_write_right_with_least_bounds_on_local_workers, 60)
{
    play_with("least", true);
}

TEST_TIMEOUT(threads_read_and_write_right_with_least_bounds_on_other_hosts, 60)
{
    play_with("least", false);
}

TEST_TIMEOUT(threads_read_and_write_right_with_few_blocks_and_many_calls, 60)
{
    play_with("client_blocks=2,client_backings=1,client_shared_slots=2,client_chunk_bytes=600000", true);
}
