/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's table of workers, with a clock of the test's. */
#include <errno.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "master/workers/master_sweeps.h"
#include "master/workers/master_workers.h"
#include "tests/unit/unit.h"
#include "wire/worker_map.h"

#define SECOND NS_PER_S
#define GIB    (1ull << 30)

static const struct master_options options = {
    .worker_heartbeat_ms = 1000, .worker_down_ms = 10000, .worker_out_ms = 900000};

static struct master_workers *workers_new(void)
{
    struct master_workers *w;
    ck_assert_int_eq(master_workers_new(&options, &w), 0);
    master_workers_lead(w, 7);
    return w;
}

static struct wire_list one_dir(struct buf *b, uint64_t capacity, uint64_t used, const char *failed)
{
    struct rec_worker_dir d = {
        .id = 1, .path = TEXT("/d"), .capacity = capacity, .used = used, .failed = text_of(failed)};
    b->n = 0;
    ck_assert_int_eq(rec_worker_dir_append(b, &d), 0);
    return wire_list_of(b, 1);
}

static void add(struct master_workers *w, uint64_t id, const char *address, uint64_t capacity, uint64_t now_ns)
{
    struct buf dirs = {};
    struct msg_worker_register m = {.worker = id,
                                    .address = text_of(address),
                                    .socket = TEXT("/run/w.sock"),
                                    .host = TEXT("h"),
                                    .version = TEXT("1"),
                                    .dirs = one_dir(&dirs, capacity, 0, "")};
    struct msg_worker_register_response a;
    ck_assert_int_eq(master_workers_register(w, &m, now_ns, &a), 0);
    ck_assert_uint_eq(a.heartbeat_ms, 1000);
    buf_fini(&dirs);
}

static struct msg_worker_heartbeat_response beat(struct master_workers *w, uint64_t id, uint64_t dropped,
                                                 uint64_t dirty, uint64_t now_ns, struct buf *texts)
{
    struct buf dirs = {};
    struct msg_worker_heartbeat m = {
        .worker = id, .dirs = one_dir(&dirs, 100 * GIB, 10 * GIB, ""), .dropped = dropped, .dirty_bytes = dirty};
    struct msg_worker_heartbeat_response a;
    texts->n = 0;
    ck_assert_int_eq(master_workers_heartbeat(w, &m, now_ns, &a, texts), 0);
    buf_fini(&dirs);
    return a;
}

static struct rec_worker row_of(struct master_workers *w, uint64_t id, uint64_t now_ns, struct buf *texts)
{
    struct msg_workers_response a;
    texts->n = 0;
    ck_assert_int_eq(master_workers_map(w, &(struct msg_workers){}, now_ns, &a, texts), 0);
    rec_for_each (worker, e, &a.workers)
        if (e.worker == id)
            return e;
    return (struct rec_worker){};
}

TEST(workers_register_live_and_fall_silent)
{
    struct master_workers *w = workers_new();
    struct buf texts = {};
    struct msg_worker_heartbeat_response b = beat(w, 5, 0, 0, SECOND, &texts);
    ck_assert_uint_eq(b.register_again, 1); /* nobody knows it */
    add(w, 5, "a:1", 100 * GIB, SECOND);
    add(w, 5, "a:2", 100 * GIB, SECOND); /* it moved */
    uint64_t version = master_workers_version(w, SECOND);
    b = beat(w, 5, 0, 0, 2 * SECOND, &texts);
    ck_assert_uint_eq(b.register_again, 0);
    ck_assert_uint_eq(b.map_version, version);
    struct rec_worker r = row_of(w, 5, 2 * SECOND, &texts);
    ck_assert(text_equal(r.address, TEXT("a:2")) && text_equal(r.socket, TEXT("/run/w.sock")));
    ck_assert(r.in == 1 && r.up == 1 && r.weight == 100 && r.used == 10 * GIB);

    ck_assert_uint_eq(master_workers_version(w, 11 * SECOND), version);
    ck_assert_uint_gt(master_workers_version(w, 12 * SECOND), version); /* 10 s after the heartbeat */
    r = row_of(w, 5, 12 * SECOND, &texts);
    ck_assert(r.in == 1 && r.up == 0);
    r = row_of(w, 5, 902 * SECOND, &texts);
    ck_assert(r.in == 0 && r.up == 0);
    ck_assert_uint_eq(beat(w, 5, 0, 0, 903 * SECOND, &texts).register_again, 1);
    add(w, 5, "a:2", 100 * GIB, 904 * SECOND);
    r = row_of(w, 5, 904 * SECOND, &texts);
    ck_assert(r.in == 1 && r.up == 1);
    buf_fini(&texts);
    master_workers_free(w);
}

TEST(workers_map_is_only_sent_to_who_has_another)
{
    struct master_workers *w = workers_new();
    struct buf texts = {};
    struct msg_workers_response a;
    for (uint64_t id = 9; id > 0; id--)
        add(w, id, "a:1", GIB, SECOND);
    uint64_t version = master_workers_version(w, SECOND);
    ck_assert_uint_eq(version >> 32, 7);
    ck_assert_int_eq(master_workers_map(w, &(struct msg_workers){version}, SECOND, &a, &texts), 0);
    ck_assert_uint_eq(a.workers.count, 0);
    ck_assert_int_eq(master_workers_map(w, &(struct msg_workers){version - 1}, SECOND, &a, &texts), 0);
    ck_assert_uint_eq(a.workers.count, 9);
    master_workers_lead(w, 8);
    ck_assert_uint_gt(master_workers_version(w, SECOND), version);
    buf_fini(&texts);
    master_workers_free(w);
}

TEST(workers_that_a_new_leader_awaits_are_not_taken_for_full)
{
    struct master_workers *w cleanup(master_workers_free_p) = workers_new();
    struct buf texts cleanup(buf_fini) = {};
    struct master_workers_stats all;
    uint64_t copies[3];
    for (uint64_t id = 1; id <= 3; id++) {
        const struct meta_worker_row known = {.worker = id, .address = TEXT("a:1"), .in = true, .weight = 50};
        ck_ok(master_workers_known(w, &known, SECOND));
    }
    add(w, 1, "a:1", 50 * GIB, 5 * SECOND);
    ck_assert(!row_of(w, 1, 5 * SECOND, &texts).awaited && row_of(w, 2, 5 * SECOND, &texts).awaited);
    master_workers_get_stats(w, 5 * SECOND, &all);
    ck_assert_uint_eq(all.awaited_bytes, 100 * GIB);
    ck_assert_uint_eq(master_workers_place(w, 9, 0, 0, 1, 5 * SECOND, copies), 1);
    ck_assert_uint_eq(master_workers_place(w, 9, 0, 0, 2, 5 * SECOND, copies), 0);
    add(w, 2, "a:1", 50 * GIB, 6 * SECOND);
    ck_assert_uint_eq(master_workers_place(w, 9, 0, 0, 2, 6 * SECOND, copies), 2);
    ck_assert_uint_eq(master_workers_place(w, 9, 0, 0, 3, 6 * SECOND, copies), 0);

    ck_assert_uint_eq(master_workers_place(w, 9, 0, 0, 3, 11 * SECOND, copies), 2); /* the third is down */
    master_workers_get_stats(w, 11 * SECOND, &all);
    ck_assert_uint_eq(all.awaited_bytes, 0);
}

TEST(workers_of_a_new_leader_keep_their_place_until_found_silent)
{
    struct master_workers *w = workers_new();
    struct buf texts = {};
    struct meta_worker_row known = {.worker = 3, .address = TEXT("a:1"), .in = true, .weight = 50};
    ck_assert_int_eq(master_workers_known(w, &known, SECOND), 0);
    struct rec_worker r = row_of(w, 3, 10 * SECOND, &texts);
    ck_assert(r.in && r.up && r.weight == 50);
    ck_assert_uint_eq(beat(w, 3, 0, 0, 10 * SECOND, &texts).register_again, 1);
    r = row_of(w, 3, 11 * SECOND, &texts);
    ck_assert(r.in && !r.up);
    add(w, 3, "a:1", 50 * GIB, 12 * SECOND);
    ck_assert(row_of(w, 3, 12 * SECOND, &texts).up);
    buf_fini(&texts);
    master_workers_free(w);
}

static uint64_t nth_sequence(const struct msg_worker_heartbeat_response *b, uint32_t n)
{
    rec_for_each (worker_drop, d, &b->drops)
        if (n-- == 0)
            return d.sequence;
    return 0;
}

static uint32_t workers_sent(struct master_workers *w, uint8_t *digests, uint64_t now_ns)
{
    struct buf texts cleanup(buf_fini) = {};
    const struct msg_workers known = {.digests = {(char *)digests, WORKER_MAP_DIGEST_BYTES}};
    struct msg_workers_response a;
    ck_assert_int_eq(master_workers_map(w, &known, now_ns, &a, &texts), 0);
    rec_for_each (worker, e, &a.workers)
        ck_assert(!(a.omitted >> worker_map_part(e.worker) & 1));
    ck_assert_uint_eq(a.digests.n, WORKER_MAP_DIGEST_BYTES);
    memcpy(digests, a.digests.p, a.digests.n);
    return a.workers.count;
}

TEST(workers_map_sends_only_the_parts_that_differ_also_under_a_new_leader)
{
    struct master_workers *w = workers_new();
    uint8_t digests[WORKER_MAP_DIGEST_BYTES] = {};
    uint32_t neighbours = 0;
    for (uint64_t id = 1; id <= 1000; id++) {
        add(w, id, "a:1", GIB, SECOND);
        neighbours += worker_map_part(id) == worker_map_part(7);
    }
    ck_assert_uint_eq(workers_sent(w, digests, SECOND), 1000);
    ck_assert_uint_eq(workers_sent(w, digests, SECOND), 0);
    master_workers_lead(w, 99);
    for (uint64_t id = 1000; id >= 1; id--)
        add(w, id, "a:1", GIB, SECOND);
    ck_assert_uint_eq(workers_sent(w, digests, SECOND), 0);
    add(w, 7, "b:1", GIB, SECOND);
    ck_assert_uint_eq(workers_sent(w, digests, SECOND), neighbours);
    master_workers_set_duty(w, 7, WORKER_REMOVED);
    ck_assert_uint_eq(workers_sent(w, digests, SECOND), neighbours - 1);
    ck_assert_uint_eq(workers_sent(w, digests, 20 * SECOND), 999); /* all are down */
    master_workers_free(w);
}

TEST(workers_are_sent_what_to_drop_until_they_did)
{
    struct master_workers *w = workers_new();
    struct buf texts = {};
    master_workers_drop(w, 1, 0, 1); /* nobody there: nobody told */
    add(w, 5, "a:1", GIB, SECOND);
    for (uint64_t i = 0; i < 200; i++)
        master_workers_drop(w, 1000 + i, i, 2 * i);
    struct msg_worker_heartbeat_response b = beat(w, 5, 0, 0, SECOND, &texts);
    ck_assert_uint_eq(b.drops.count, 200);
    uint64_t first = nth_sequence(&b, 0), i = 0;
    rec_for_each (worker_drop, d, &b.drops) {
        ck_assert(d.sequence == first + i && d.inode == 1000 + i && d.size == i && d.epoch == 2 * i);
        i++;
    }
    b = beat(w, 5, 17, 0, SECOND, &texts); /* a number of another leader */
    ck_assert_uint_eq(b.drops.count, 200);
    b = beat(w, 5, first + 149, 0, SECOND, &texts);
    ck_assert_uint_eq(b.drops.count, 50);
    ck_assert_uint_eq(nth_sequence(&b, 0), first + 150);
    master_workers_drop(w, 7, 0, 0);
    b = beat(w, 5, first + 10, 0, SECOND, &texts); /* an old heartbeat */
    ck_assert_uint_eq(b.drops.count, 51);
    b = beat(w, 5, first + 200, 0, SECOND, &texts);
    ck_assert_uint_eq(b.drops.count, 0);
    buf_fini(&texts);
    master_workers_free(w);
}

static struct master_workers *fleet_of(uint32_t count)
{
    struct master_workers *w = workers_new();
    log_set_level(LOG_LEVEL_WARN);
    for (uint32_t id = 1; id <= count; id++) {
        char address[32];
        snprintf(address, sizeof(address), "w%u:1", id);
        add(w, id, address, GIB, SECOND);
    }
    return w;
}

#define SWEEP_SECONDS 40

struct granted {
    uint32_t all, first, fewest; /* pages: of all workers, of the first, and of the one with the fewest */
};

/* Each worker requests pages with each heartbeat. */
static struct granted sweep_with(uint32_t count, enum sweep_request first, enum sweep_request others, uint32_t check_us)
{
    struct master_workers *w = fleet_of(count);
    struct buf texts cleanup(buf_fini) = {}, dirs cleanup(buf_fini) = {};
    uint32_t *pages cleanup(freep) = calloc(count, sizeof(*pages));
    for (uint64_t i = 0; i < (uint64_t)SWEEP_SECONDS * count; i++) {
        const struct msg_worker_heartbeat m = {.worker = 1 + i % count,
                                               .dirs = one_dir(&dirs, GIB, 0, ""),
                                               .sweep_request = i % count ? others : first,
                                               .check_us = check_us};
        struct msg_worker_heartbeat_response a;
        ck_ok(master_workers_heartbeat(w, &m, SECOND + i * SECOND / count, &a, &texts));
        pages[i % count] += a.paces_sweeps ? a.sweep_pages : 1;
    }
    struct granted g = {.first = pages[0], .fewest = UINT32_MAX};
    for (uint32_t i = 0; i < count; i++) {
        g.all += pages[i];
        g.fewest = min(g.fewest, pages[i]);
    }
    master_workers_free(w);
    return g;
}

TEST(sweeps_of_50_and_of_500_workers_have_the_same_budget_and_each_worker_gets_pages)
{
    for (enum sweep_request request = SWEEP_ROUTINE; request <= SWEEP_WRITTEN; request++) {
        const uint32_t rate = request == SWEEP_WRITTEN ? MASTER_SWEEP_WRITTEN_PAGES_PER_S : MASTER_SWEEP_PAGES_PER_S;
        for (uint32_t count = 50; count <= 500; count *= 10) {
            const struct granted g = sweep_with(count, request, request, 1000);
            ck_assert_uint_le(g.all, rate * (SWEEP_SECONDS + 2));
            ck_assert_uint_ge(g.all, rate * SWEEP_SECONDS * 3 / 4);
            ck_assert_uint_ge(g.fewest, 2);
        }
    }
}

TEST(sweeps_yield_while_the_leader_responds_slowly)
{
    const struct granted g = sweep_with(50, SWEEP_CATCH_UP, SWEEP_CATCH_UP, 40000);
    ck_assert_uint_le(g.all, MASTER_SWEEP_PAGES_PER_S * SWEEP_SECONDS / 8);
    ck_assert_uint_ge(g.fewest, 1);
}

TEST(a_sweep_of_written_blocks_does_not_wait_for_the_other_sweeps)
{
    ck_assert_uint_ge(sweep_with(500, SWEEP_WRITTEN, SWEEP_CATCH_UP, 1000).first,
                      MASTER_SWEEP_WRITTEN_PAGES_PER_S * (SWEEP_SECONDS - 1));
}

TEST(workers_share_one_budget_for_drops_but_a_fence_does_not_wait_for_it)
{
    for (uint32_t count = 200; count <= 2000; count *= 10) {
        struct master_workers *w = fleet_of(count);
        struct buf texts cleanup(buf_fini) = {};
        for (uint64_t i = 1; i <= 8000; i++)
            master_workers_drop(w, i, 0, UINT64_MAX);
        ck_assert_uint_eq(beat(w, 1, 0, 0, SECOND, &texts).drops.count, MASTER_DROPS_PER_ROUND / count);
        master_workers_fence(w, 1, 5, 6);
        ck_assert_uint_eq(beat(w, 1, 0, 0, SECOND, &texts).drops.count, 8001);
        master_workers_free(w);
    }
}

TEST(workers_queue_of_drops_is_bounded)
{
    struct master_workers *w = workers_new();
    struct buf texts = {};
    struct master_workers_stats s;
    add(w, 5, "a:1", GIB, SECOND);
    for (uint64_t i = 1; i <= bound(master_drops) + 100; i++)
        master_workers_drop(w, i, 0, 0);
    master_workers_get_stats(w, SECOND, &s);
    ck_assert_uint_eq(s.drops_waiting, bound(master_drops));
    ck_assert_uint_eq(s.drops_lost, 100);
    struct msg_worker_heartbeat_response b = beat(w, 5, 0, 0, SECOND, &texts);
    ck_assert_uint_eq(b.drops.count, MASTER_DROPS_PER_RESPONSE);
    struct wire_list rest = b.drops;
    struct rec_worker_drop first;
    ck_assert(wire_list_next(rec_worker_drop_desc(), &rest, &first));
    ck_assert_uint_eq(first.inode, 101);
    uint64_t acknowledged = 0;
    for (uint64_t expected = 101; expected <= bound(master_drops) + 100;) {
        b = beat(w, 5, acknowledged, 0, SECOND, &texts);
        ck_assert_uint_gt(b.drops.count, 0);
        rec_for_each (worker_drop, d, &b.drops) {
            ck_assert_uint_eq(d.inode, expected);
            expected++;
            acknowledged = d.sequence;
        }
    }
    ck_assert_uint_eq(beat(w, 5, acknowledged, 0, SECOND, &texts).drops.count, 0);
    buf_fini(&texts);
    master_workers_free(w);
}

TEST(a_nearly_full_worker_is_the_last_choice_for_blocks_and_repairs)
{
    struct master_workers *w = workers_new();
    struct buf texts = {};
    uint64_t r[2];
    for (uint64_t id = 1; id <= 2; id++)
        add(w, id, "a:1", 100 * GIB, SECOND);
    const uint64_t signature = master_workers_hosts(w).signature;
    beat(w, 1, 0, 93 * GIB, SECOND, &texts);
    for (uint32_t i = 0; i < 16; i++) {
        ck_assert_uint_eq(master_workers_place(w, 42, i, 1, 2, SECOND, r), 2);
        ck_assert(r[0] == 2 && r[1] == 1);
        struct meta_spread repair = {.block = i, .wanted = 1, .preferred = &r[1], .preferred_count = 1};
        master_workers_spread(w, &repair);
        ck_assert_uint_eq(repair.workers[0], 2);
        struct meta_spread last = {.block = i, .wanted = 1, .avoid = &r[0], .avoid_count = 1};
        master_workers_spread(w, &last);
        ck_assert_uint_eq(last.workers[0], 1);
    }
    beat(w, 1, 0, 99 * GIB, SECOND, &texts); /* the repair does not begin anew for that, and keeps its reasons */
    ck_assert_uint_eq(master_workers_hosts(w).signature, signature);
    buf_fini(&texts);
    master_workers_free(w);
}

TEST(workers_are_chosen_near_first_and_only_when_they_respond)
{
    struct master_workers *w = workers_new();
    struct buf texts = {};
    uint64_t r[16];
    ck_assert_uint_eq(master_workers_place(w, 1, 0, 0, 1, SECOND, r), 0);
    for (uint64_t id = 1; id <= 4; id++)
        add(w, id, "a:1", 100 * GIB, SECOND);
    uint32_t first[5] = {};
    for (uint32_t i = 0; i < 64; i++) {
        ck_assert_uint_eq(master_workers_place(w, 42, i, 0, 3, SECOND, r), 3);
        ck_assert(r[0] != r[1] && r[1] != r[2] && r[0] != r[2]);
        first[r[0]]++;
    }
    for (int id = 1; id <= 4; id++)
        ck_assert_msg(first[id] > 0, "worker %d is never first", id);
    for (uint32_t i = 0; i < 64; i++) {
        ck_assert_uint_eq(master_workers_place(w, 42, i, 3, 2, SECOND, r), 2);
        ck_assert(r[0] == 3 && r[1] != 3);
    }
    for (uint64_t id = 1; id <= 2; id++)
        beat(w, id, 0, 0, 10 * SECOND, &texts); /* 3 and 4 fall silent */
    ck_assert_uint_eq(master_workers_place(w, 42, 0, 3, 3, 12 * SECOND, r), 2);
    ck_assert_uint_eq(r[0] + r[1], 3);
    beat(w, 1, 0, 99 * GIB, 12 * SECOND, &texts); /* full of data that is nowhere else */
    ck_assert_uint_eq(master_workers_place(w, 42, 0, 1, 3, 12 * SECOND, r), 1);
    ck_assert_uint_eq(r[0], 2);
    beat(w, 2, 0, 99 * GIB, 12 * SECOND, &texts);
    ck_assert_uint_eq(master_workers_place(w, 42, 0, 0, 1, 12 * SECOND, r), 0);
    buf_fini(&texts);
    master_workers_free(w);
}

TEST(workers_refuse_what_cannot_be_a_registration)
{
    struct master_workers *w = workers_new();
    char large[400];
    memset(large, 'x', sizeof(large));
    struct msg_worker_register_response a;
    struct msg_worker_register m = {.worker = 1};
    ck_assert_int_eq(master_workers_register(w, &m, SECOND, &a), -EINVAL);
    m = (struct msg_worker_register){.worker = 0, .address = TEXT("a:1")};
    ck_assert_int_eq(master_workers_register(w, &m, SECOND, &a), -EINVAL);
    m = (struct msg_worker_register){.worker = 1, .address = {large, sizeof(large)}};
    ck_assert_int_eq(master_workers_register(w, &m, SECOND, &a), -EINVAL);
    struct master_workers_stats s;
    for (uint64_t id = 1; id <= MASTER_WORKERS_MAX; id++)
        add(w, id, "a:1", GIB, SECOND);
    m = (struct msg_worker_register){.worker = MASTER_WORKERS_MAX + 1, .address = TEXT("a:1")};
    ck_assert_int_eq(master_workers_register(w, &m, SECOND, &a), -CV_BUSY);
    master_workers_get_stats(w, SECOND, &s);
    ck_assert_uint_eq(s.up, MASTER_WORKERS_MAX);
    ck_assert_uint_eq(s.capacity, MASTER_WORKERS_MAX * GIB);
    master_workers_free(w);
}

TEST(workers_rows_are_stored_when_they_say_something_else)
{
    struct master_workers *w = workers_new();
    struct master_worker_row row;
    struct buf texts = {};
    struct meta_worker_row known = {.worker = 3, .address = TEXT("a:1"), .host = TEXT("h"), .in = true, .weight = 50};
    known.socket = TEXT("/run/w.sock");
    ck_assert_int_eq(master_workers_known(w, &known, SECOND), 0);
    add(w, 3, "a:1", 50 * GIB, SECOND);
    ck_assert(!master_workers_next_row(w, &row)); /* all as stored */
    add(w, 3, "a:1", 60 * GIB, SECOND);
    add(w, 4, "a:4", GIB, SECOND);
    ck_assert(master_workers_next_row(w, &row));
    ck_assert(row.row.worker == 3 && row.row.weight == 60 && row.row.in && text_equal(row.row.address, TEXT("a:1")));
    ck_assert(master_workers_next_row(w, &row));
    ck_assert(row.row.worker == 4 && text_equal(row.row.socket, TEXT("/run/w.sock")));
    ck_assert(!master_workers_next_row(w, &row));
    beat(w, 4, 0, 0, 800 * SECOND, &texts);
    master_workers_version(w, 902 * SECOND); /* 3 is out by now */
    ck_assert(master_workers_next_row(w, &row));
    ck_assert(row.row.worker == 3 && !row.row.in);
    ck_assert(!master_workers_next_row(w, &row));
    master_workers_store_again(w);
    ck_assert(master_workers_next_row(w, &row) && master_workers_next_row(w, &row));
    ck_assert(!master_workers_next_row(w, &row));
    buf_fini(&texts);
    master_workers_free(w);
}

TEST(a_worker_whose_clock_is_ahead_does_not_delete_expired_files)
{
    struct master_workers *w = workers_new();
    struct buf texts = {}, dirs = {};
    struct msg_worker_heartbeat_response a;
    add(w, 1, "a:1", 100 * GIB, SECOND);
    add(w, 2, "b:1", 100 * GIB, SECOND);
    ck_assert(beat(w, 1, 0, 0, 2 * SECOND, &texts).expires);
    ck_assert(!beat(w, 2, 0, 0, 2 * SECOND, &texts).expires);
    const struct msg_worker_heartbeat m = {
        .worker = 1, .dirs = one_dir(&dirs, 100 * GIB, 0, ""), .wall_ns = clock_wall_ns() + 3600 * SECOND};
    ck_assert_int_eq(master_workers_heartbeat(w, &m, 3 * SECOND, &a, &texts), 0);
    ck_assert(!a.expires);
    ck_assert(beat(w, 2, 0, 0, 3 * SECOND, &texts).expires);
    buf_fini(&dirs);
    buf_fini(&texts);
    master_workers_free(w);
}

TEST(workers_that_have_not_queried_what_they_hold_are_waited_for_unless_they_are_out)
{
    struct master_workers *w = workers_new();
    struct buf texts = {}, dirs = {};
    struct msg_worker_heartbeat_response a;
    add(w, 1, "a:1", 100 * GIB, SECOND);
    ck_assert(!master_workers_checked(w, 1, 2));
    ck_assert(master_workers_checked(w, 2, 2)); /* not known */
    struct msg_worker_heartbeat m = {.worker = 1, .dirs = one_dir(&dirs, 100 * GIB, 0, ""), .checked = 1};
    ck_assert_int_eq(master_workers_heartbeat(w, &m, 2 * SECOND, &a, &texts), 0);
    ck_assert(!master_workers_checked(w, 1, 2));
    m.checked = 2;
    ck_assert_int_eq(master_workers_heartbeat(w, &m, 3 * SECOND, &a, &texts), 0);
    ck_assert(master_workers_checked(w, 1, 2));
    add(w, 1, "a:1", 100 * GIB, 4 * SECOND); /* a process that has just begun */
    ck_assert(!master_workers_checked(w, 1, 2));
    struct master_workers_stats s;
    master_workers_get_stats(w, 4 * SECOND + 3600 * SECOND, &s); /* out by now */
    ck_assert(master_workers_checked(w, 1, 2));
    buf_fini(&dirs);
    buf_fini(&texts);
    master_workers_free(w);
}

/* ---- what clients get ---- */

static struct master_workers *three_workers(void)
{
    struct master_workers *w = workers_new();
    add(w, 1, "a:1", 100 * GIB, SECOND);
    add(w, 2, "b:1", 100 * GIB, SECOND);
    add(w, 3, "c:1", 100 * GIB, SECOND);
    return w;
}

static void all_beat(struct master_workers *w, uint64_t now_ns)
{
    struct buf texts cleanup(buf_fini) = {};
    for (uint64_t id = 1; id <= 3; id++)
        beat(w, id, 0, 0, now_ns, &texts);
}

/* peer: a client's, about worker 1. NULL: worker `from`, about attachment 1. */
static void report(struct master_workers *w, const char *peer, uint64_t from, int error, uint64_t now_ns)
{
    struct rows rows cleanup(rows_fini) = {.cells_at = 0};
    struct outcomes o = {};
    outcomes_add(&o, error, false, 1000);
    outcomes_pack(&o, peer ? ROW_FROM_WORKER : ROW_FROM_STORE, 1, &rows);
    if (peer)
        master_workers_receive_client_report(w, peer, rows_bytes(&rows), now_ns);
    else
        master_workers_receive_worker_report(w, from, rows_bytes(&rows), now_ns);
}

static struct master_workers_stats stats_at(struct master_workers *w, uint64_t now_ns)
{
    struct master_workers_stats s;
    master_workers_get_stats(w, now_ns, &s);
    return s;
}

TEST(a_worker_is_blamed_only_by_two_hosts_that_outnumber_the_content)
{
    static const struct {
        const char *complain[2], *content[2];
        enum service_verdict verdict;
    } cases[] = {
        {{"10.0.0.1:1", "10.0.0.1:2"}, {NULL}, SERVICE_BAD_LINK},
        {{"unix:7", "127.0.0.2:2"}, {NULL}, SERVICE_BAD_LINK},
        {{"10.0.0.1:1", "10.0.0.2:1"}, {"10.0.0.3:1", "10.0.0.4:1"}, SERVICE_BAD_LINK},
        {{"10.0.0.1:1", "10.0.0.2:1"}, {"10.0.0.3:1"}, SERVICE_FAILING},
    };
    struct buf texts cleanup(buf_fini) = {};
    for (size_t c = 0; c < array_size(cases); c++) {
        struct master_workers *w cleanup(master_workers_free_p) = three_workers();
        uint64_t now = SECOND;
        for (unsigned second = 0; second < 6; second++) {
            ck_assert(second > 4 || stats_at(w, now).verdicts[SERVICE_GOOD] == 3);
            all_beat(w, now += SECOND);
            for (unsigned i = 0; i < 2; i++) {
                report(w, cases[c].complain[i], 0, -CV_UNREACHABLE, now);
                if (cases[c].content[i])
                    report(w, cases[c].content[i], 0, 0, now);
            }
        }
        all_beat(w, now += SECOND);
        ck_assert_uint_eq(stats_at(w, now).verdicts[cases[c].verdict], 1);
        ck_assert_uint_eq(row_of(w, 1, now, &texts).avoid, cases[c].verdict == SERVICE_FAILING ? WORKER_AVOID_SICK : 0);
        for (unsigned second = 0; second < 12; second++)
            all_beat(w, now += SECOND);
        ck_assert_uint_eq(stats_at(w, now).verdicts[SERVICE_GOOD], 3);
        ck_assert_uint_eq(row_of(w, 1, now, &texts).avoid, 0);
    }
}

/* Worker 2 finds worker 1 slow, and then asks it no more. */
TEST(a_worker_stays_blamed_while_a_client_confirms_it_but_not_for_ever)
{
    struct master_workers *w cleanup(master_workers_free_p) = three_workers();
    uint64_t now = SECOND;
    for (unsigned second = 0; second < 140; second++) {
        struct rows rows cleanup(rows_fini) = {.cells_at = 0};
        struct outcomes o = {};
        outcomes_add(&o, 0, true, SECOND);
        outcomes_pack(&o, ROW_FROM_WORKER, 1, &rows);
        all_beat(w, now += SECOND);
        if (second > 6 && (second < 120 || second > 130))
            ck_assert_uint_eq(stats_at(w, now).verdicts[second < 120 ? SERVICE_SLOW : SERVICE_BAD_LINK], 1);
        master_workers_receive_client_report(w, "10.0.0.1:1", rows_bytes(&rows), now);
        if (second < 6)
            master_workers_receive_worker_report(w, 2, rows_bytes(&rows), now);
    }
}

TEST(a_refusing_store_is_distinguished_from_a_worker_that_it_refuses)
{
    struct master_workers *w cleanup(master_workers_free_p) = three_workers();
    uint64_t now = SECOND;
    char why[400];
    for (unsigned second = 0; second < 50; second++) {
        const int others = second >= 10 && second < 30 ? -EACCES : 0;
        all_beat(w, now += SECOND);
        report(w, NULL, 1, second < 30 ? -EACCES : 0, now);
        report(w, NULL, 2, others, now);
        if (second == 9 || second == 29 || second == 49) {
            ck_assert_uint_eq(stats_at(w, now).without_store, second == 9);
            ck_assert_int_eq(master_workers_store_fails(w, 1, why, sizeof(why)), second == 29);
        }
    }
}

/* No other worker has a reader, until worker 2 gets them and waits too. */
TEST(readers_leave_the_only_worker_that_waits_for_a_store)
{
    struct master_workers *w cleanup(master_workers_free_p) = three_workers();
    struct buf texts cleanup(buf_fini) = {};
    struct rows rows cleanup(rows_fini) = {.cells_at = 0};
    uint64_t now = SECOND;
    outcomes_pack(&(struct outcomes){.count = 1, .slow = 1}, ROW_FROM_STORE, 1, &rows);
    for (unsigned second = 0; second < 20; second++) {
        all_beat(w, now += SECOND);
        for (uint64_t id = 1; id <= 1 + second / 10; id++)
            master_workers_receive_worker_report(w, id, rows_bytes(&rows), now);
        if (second == 2 || second == 9 || second == 19) {
            ck_assert_uint_eq(row_of(w, 1, now, &texts).avoid, second == 9 ? WORKER_AVOID_SICK : 0);
            ck_assert_uint_eq(row_of(w, 2, now, &texts).avoid, 0);
        }
    }
}

/* A worker registers again after each failover. Another weight would give its cached blocks to other workers. */
TEST(other_data_on_a_disk_lowers_the_capacity_and_changes_no_placement)
{
    struct master_workers *w = workers_new();
    struct buf texts cleanup(buf_fini) = {};
    uint64_t version = 0, placed;
    for (uint64_t usable = 90 * GIB; usable > GIB; usable /= 3) {
        struct buf dirs cleanup(buf_fini) = {};
        const struct rec_worker_dir dir = {.path = TEXT("/d"),
                                           .size = 100 * GIB,
                                           .capacity = usable + 2 * GIB,
                                           .usable = usable,
                                           .writable = 16 * GIB};
        ck_ok(rec_worker_dir_append(&dirs, &dir));
        const struct msg_worker_register m = {.worker = 5, .address = TEXT("a:1"), .dirs = wire_list_of(&dirs, 1)};
        ck_ok(master_workers_register(w, &m, SECOND, &(struct msg_worker_register_response){}));
        const struct rec_worker row = row_of(w, 5, SECOND, &texts);
        ck_assert_uint_eq(row.weight, 100);
        ck_assert_uint_eq(row.capacity, usable);
        ck_assert_uint_eq(row.free_space, 15 * GIB);
        version = version ?: master_workers_version(w, SECOND);
        ck_assert_uint_eq(master_workers_version(w, SECOND), version);
        ck_assert_uint_eq(master_workers_place(w, 9, 0, 0, 1, SECOND, &placed), 1);
    }
    master_workers_free(w);
}
