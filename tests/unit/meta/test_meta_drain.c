/* SPDX-License-Identifier: Apache-2.0 */
/* Draining and removing a worker, and the replicas that a row accepts. */
#include "tests/unit/meta/meta_rig.h"

#include <fcntl.h>

#include "wire/data_flags.h"
#include "wire/meta_flags.h"

enum { OLD = 901, NEW = 902 };

static struct rig g;
static uint64_t inode;

static uint32_t place(void *arg, uint64_t id, uint32_t block, uint64_t near, uint32_t max, uint64_t *ret)
{
    uint32_t n = 0;
    for (uint64_t w = OLD; w <= NEW && n < max; w++)
        if (meta_worker_duty(g.m, w) == WORKER_SERVING)
            ret[n++] = w;
    return n;
}

static void put_worker(uint64_t id, uint32_t weight)
{
    const struct meta_worker_row row = {.worker = id, .weight = weight, .in = true};
    meta_request_reset(&g.q);
    meta_request_worker(&g.q, &row);
    ck_assert_int_eq(rig_run(&g, &g.q), 0);
}

static uint64_t open_to_write(void)
{
    ck_assert_int_eq(SEND(&g, open, .inode = inode, .flags = O_RDWR), 0);
    return g.q.response.open.handle;
}

static void write_and_close(void)
{
    uint64_t handle = open_to_write();
    ck_assert_int_eq(SEND(&g, write_grant, .inode = inode, .handle = handle, .count = 1), 0);
    ck_assert_int_eq(SEND(&g, close, .inode = inode, .handle = handle), 0);
}

/* One file with one block on OLD. */
static void start(void)
{
    rig_init(&g, NULL);
    meta_on_place(g.m, place, NULL);
    put_worker(OLD, 1);
    put_worker(NEW, 1);
    inode = make_file(&g, META_ROOT, "f");
    write_and_close();
}

static uint32_t blocks_of(uint64_t worker)
{
    ck_assert_int_eq(SEND(&g, worker_blocks, .worker = worker), 0);
    return g.q.response.worker_blocks.blocks.count;
}

TEST(a_worker_that_registers_again_still_drains_and_has_its_blocks)
{
    start();
    ck_ok(SEND(&g, worker_duty, .worker = OLD, .duty = WORKER_DRAINING));
    put_worker(OLD, 2);
    ck_assert_int_eq(meta_worker_duty(g.m, OLD), WORKER_DRAINING);
    ck_assert_uint_eq(blocks_of(OLD), 1);
    ck_assert_uint_eq(blocks_of(NEW), 0);
    rig_fini(&g);
}

TEST(a_removal_needs_a_drain_and_an_administrator)
{
    start();
    ck_assert_int_eq(SEND(&g, worker_duty, .worker = OLD, .duty = WORKER_REMOVED), -EINVAL);
    g.head.uid = 1000;
    ck_assert_int_eq(SEND(&g, worker_duty, .worker = OLD, .duty = WORKER_DRAINING), -EPERM);
    ck_assert_int_eq(SEND(&g, worker_blocks, .worker = OLD), -EPERM);
    rig_fini(&g);
}

static struct rec_extent first_extent(void)
{
    struct rec_extent e;
    ck_ok(SEND(&g, layout, .inode = inode));
    ck_assert(wire_list_next(rec_extent_desc(), &g.q.response.layout.layout.extents, &e));
    return e;
}

/* Returns whether the row has taken it. */
static bool offer(uint64_t version, uint32_t length, struct rec_lineage lineage)
{
    struct buf list cleanup(buf_fini) = {};
    ck_ok(rec_found_replica_append(&list, &(struct rec_found_replica){inode, 0, version, version, length, lineage}));
    ck_ok(SEND(&g, replica_found, NEW, wire_list_of(&list, 1)));
    return first_extent().replicas.n == 2 * sizeof(uint64_t);
}

TEST(a_restored_row_takes_only_a_replica_with_its_content)
{
    struct buf lengths cleanup(buf_fini) = {};
    start();
    const uint64_t handle = open_to_write();
    ck_ok(SEND(&g, write_grant, .inode = inode, .handle = handle, .count = 1));
    const uint64_t v = first_extent().version;
    ck_assert_uint_gt(v, 1);
    ck_ok(rec_written_length_append(&lengths,
                                    &(struct rec_written_length){.version = v, .epoch = v, .valid_length = 100}));
    ck_ok(SEND(&g, write_commit, .inode = inode, .handle = handle, .valid = COMMIT_LENGTHS | COMMIT_SIZE | COMMIT_CLOSE,
               .size = 100, .lengths = wire_list_of(&lengths, 1)));
    ck_assert(!offer(v + 2, 100, (struct rec_lineage){v})); /* no restore */
    ck_ok(rig_inner(&g, META_OP_incarnation, 3));
    ck_assert(!offer(v + 2, 100, (struct rec_lineage){}));                            /* an unfinished copy */
    ck_assert(!offer(v + 2, 100, (struct rec_lineage){v + 1}));                       /* written since */
    ck_assert(!offer(v + 2, 99, (struct rec_lineage){v}));                            /* cut since */
    ck_assert(!offer(v - 1, 100, (struct rec_lineage){v - 1}));                       /* stale */
    ck_assert(!offer(INCARNATION_STEP + 1, 100, (struct rec_lineage){v - 1, v - 1})); /* of an older backup */
    ck_assert(offer(v + 2, 100, (struct rec_lineage){v}));
    ck_assert_uint_eq(first_extent().version, v + 2);
    rig_fini(&g);
}

static uint64_t purged_next(void)
{
    meta_request_reset(&g.q);
    return meta_next_inner(g.m, &g.q) && meta_request_is_purge(&g.q) ? g.q.arg : 0;
}

TEST(a_silent_session_keeps_only_files_that_are_older_than_the_leader)
{
    start();
    rig_commit(&g);
    rig_crash(&g, g.log_count);
    ck_ok(SEND(&g, unlink, .parent = META_ROOT, .name = TEXT("f")));
    inode = make_file(&g, META_ROOT, "new");
    write_and_close();
    ck_ok(SEND(&g, unlink, .parent = META_ROOT, .name = TEXT("new")));
    rig_commit(&g);
    ck_assert(!meta_all_reported(g.m));
    ck_assert_uint_eq(purged_next(), inode);
    ck_assert_uint_eq(purged_next(), 0);
    rig_fini(&g);
}

TEST(a_silent_session_keeps_no_removed_file_when_the_cache_is_short)
{
    start();
    rig_commit(&g);
    rig_crash(&g, g.log_count);
    ck_ok(SEND(&g, unlink, .parent = META_ROOT, .name = TEXT("f")));
    for (uint64_t wanted_bytes = 0; wanted_bytes < 2; wanted_bytes++) {
        rig_commit(&g);
        meta_trash_tick(g.m, g.wall_ns, wanted_bytes);
        meta_trash_stop_waiting(g.m);
        for (meta_request_reset(&g.q); meta_next_inner(g.m, &g.q); meta_request_reset(&g.q)) {
            ck_ok(rig_run(&g, &g.q));
            rig_commit(&g);
        }
        ck_assert(!meta_all_reported(g.m));
        ck_assert_int_eq(SEND(&g, getattr, .inode = inode) < 0, wanted_bytes);
    }
    rig_fini(&g);
}
