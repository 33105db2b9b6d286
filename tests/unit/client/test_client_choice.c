/* SPDX-License-Identifier: Apache-2.0 */
/* Which worker a reader asks when some are down, slow, in maintenance or refused by the store. */
#include "client/content/client_content.h"
#include "tests/unit/client/client_data.h"

#define READ   (MSG_block_read & 0x3f)
#define BLOCKS 1000u

static struct curvine *cv;
static struct curvine_file *file;
static unsigned next_block;

static void open_file(void)
{
    with_base((uint64_t)BLOCKS * RIG_BLOCK);
    cv = rig_client(&rig);
    file = rig_open_file(cv, 0, O_RDONLY);
    next_block = 0;
}

/* The worker that the block's own order puts first. */
static unsigned owner_of(unsigned block)
{
    struct place_member members[RIG_WORKERS];
    uint64_t owner;
    for (unsigned i = 0; i < rig.worker_count; i++)
        members[i] = (struct place_member){.worker = rig.workers[i].id, .weight = 1, .in = true};
    ck_assert_uint_eq(place_order(members, rig.worker_count, RIG_FIRST_INODE, block, 1, &owner), 1);
    return (unsigned)(owner - rig.workers[0].id);
}

/* Each is in a new block, and at another place in it, so nothing is read ahead. */
static uint64_t offset_at(unsigned worker)
{
    while (owner_of(++next_block) != worker)
        continue;
    ck_assert_uint_lt(next_block, BLOCKS);
    return (uint64_t)next_block * RIG_BLOCK + 4096 + hash_u64(next_block) % 100000;
}

static void read_at(unsigned worker)
{
    expect_base(file, 0, offset_at(worker), 100, 100);
}

static int reads_of(unsigned worker)
{
    return rig.workers[worker].count[READ];
}

static bool is_avoided(unsigned worker)
{
    struct client_worker_map *m = client_worker_map_get(cv->content);
    const bool avoided = client_worker_map_find(m, rig.workers[worker].id)->pace.avoided;
    client_worker_map_unref(m);
    return avoided;
}

TEST(the_last_of_many_workers_serves_every_block)
{
    rig_start(&rig, RIG_WORKERS, 1, false);
    for (unsigned i = 1; i < RIG_WORKERS; i++)
        rig.workers[i].dead = true;
    open_file();
    for (unsigned i = 0; i < 12; i++)
        read_at(i);
    for (unsigned i = 1; i < RIG_WORKERS; i++)
        ck_assert_int_eq(reads_of(i), 0);
    end_file(cv, file);
}

TEST(a_worker_in_maintenance_is_used_only_when_no_other_responds)
{
    rig_start(&rig, 2, 1, false);
    rig.workers[0].avoid = WORKER_AVOID_LEAVING;
    open_file();
    read_at(0);
    ck_assert_int_eq(reads_of(0), 0);
    rig.workers[1].dead = true;
    read_at(1);
    ck_assert_int_gt(reads_of(0), 0);
    end_file(cv, file);
}

static void refuse(unsigned worker)
{
    rig.workers[worker].error[READ] = -EACCES;
    rig.workers[worker].trouble[READ] = 1000000;
}

TEST(reads_succeed_while_the_store_admits_one_worker)
{
    rig_start(&rig, 3, 1, false);
    refuse(0);
    refuse(1);
    open_file();
    for (unsigned i = 0; i < 60; i++)
        read_at(i % 3);
    end_file(cv, file);
}

TEST(a_store_that_refuses_every_worker_gets_few_second_requests)
{
    enum { WORKERS = 6, READS = 60, TOKENS = 16 };
    const uint64_t began_ns = clock_ns();
    int asked = 0;
    char byte;
    rig_start(&rig, WORKERS, 1, false);
    for (unsigned i = 0; i < WORKERS; i++)
        refuse(i);
    open_file();
    for (unsigned i = 0; i < READS; i++)
        ck_assert_int_eq(curvine_pread(file, &byte, 1, offset_at(i % WORKERS)), -EACCES);
    for (unsigned i = 0; i < WORKERS; i++)
        asked += reads_of(i);
    ck_assert_int_le(asked, READS + TOKENS + 1 + (int)((clock_ns() - began_ns) / NS_PER_S));
    end_file(cv, file);
}

static void measure_others(void)
{
    for (unsigned i = 0; i < 16; i++)
        read_at(1 + i % 2);
}

TEST(a_slow_worker_loses_its_reader_until_it_has_recovered)
{
    rig_start(&rig, 3, 1, false);
    open_file();
    rig.workers[0].delay_ms = 600; /* ten times the others, also on a busy machine */
    for (unsigned round = 0; round < 14 && (measure_others(), !is_avoided(0)); round++)
        read_at(0);
    ck_assert(is_avoided(0));
    until(rig.workers[0].retests > 0);
    const int before = reads_of(0) - rig.workers[0].retests;
    for (unsigned i = 0; i < 5; i++)
        read_at(0);
    ck_assert_int_eq(reads_of(0) - rig.workers[0].retests, before);

    rig.workers[0].delay_ms = 0;
    until(!is_avoided(0));
    read_at(0);
    ck_assert_int_gt(reads_of(0) - rig.workers[0].retests, before);
    end_file(cv, file);
}

/* A job's readers all queue at a slow worker, so no new read may show that it is still slow. */
TEST(reads_that_were_sent_together_and_end_one_by_one_show_a_slow_worker)
{
    const struct msg_block_read read = {};
    const struct msg_block_read_response answer = {.flags = BLOCK_AT_HAND};
    rig_start(&rig, 3, 1, false);
    open_file();
    measure_others();
    struct client_worker_map *m = client_worker_map_get(cv->content);
    struct client_worker *w = client_worker_map_find(m, rig.workers[0].id);
    const struct client_pace_mark mark = {.sent_ns = clock_ns() - 20 * NS_PER_S};
    for (unsigned i = 0; i < 3; i++)
        ck_assert_int_eq(client_pace_note(w, mark, &read, 0, &answer), OUTCOME_SLOW);
    ck_assert(!is_avoided(0)); /* one stall */
    w->pace.bad_since_ns -= NS_PER_S;
    client_pace_note(w, mark, &read, 0, &answer);
    ck_assert(is_avoided(0));
    client_worker_map_unref(m);
    end_file(cv, file);
}

TEST(a_worker_that_waits_for_the_store_is_not_slow)
{
    rig_start(&rig, 3, 1, false);
    open_file();
    measure_others();
    rig.workers[0].delay_ms = 200;
    rig.workers[0].fetches = true;
    for (unsigned i = 0; i < 6; i++)
        read_at(0);
    ck_assert(!is_avoided(0));
    end_file(cv, file);
}

/* ---- workers that come and go ---- */

enum { PER_MAP = 1000, MAPS = 6 };
static _Atomic unsigned generation;

/* The real worker is the last of the last map. */
static void answer_new_workers(struct rpc_request *q)
{
    struct buf list cleanup(buf_fini) = {};
    const unsigned now = generation;
    for (unsigned i = 0; i < PER_MAP; i++) {
        const bool real = now == MAPS && i == PER_MAP - 1;
        const struct rec_worker r = {.worker = real ? rig.workers[0].id : 10000 + now * PER_MAP + i,
                                     .in = true,
                                     .up = real,
                                     .address = text_of(rig.workers[0].tcp)};
        ck_ok(rec_worker_append(&list, &r));
    }
    const struct msg_workers_response a = {.map_version = 100 + now, .workers = wire_list_of(&list, PER_MAP)};
    rpc_respond(q, 0, 0, msg_workers_response_desc(), &a);
}

static int use_new_workers(void *arg)
{
    rig.answer_map = answer_new_workers;
    return 0;
}

static int listed_of_this_generation(void *arg)
{
    client_map_refresh(cv);
    return cv->content->map_version == 100 + generation ? (int)cv->content->worker_count : 0;
}

TEST(a_client_outlives_thousands_of_workers)
{
    rig_start(&rig, 1, 1, false);
    loop_call(rig.loop, use_new_workers, NULL);
    open_file();
    for (unsigned i = 1; i <= MAPS; i++) {
        generation = i;
        until(loop_call(cv->loop, listed_of_this_generation, NULL) == PER_MAP);
    }
    read_at(0);
    end_file(cv, file);
}
