/* SPDX-License-Identifier: Apache-2.0 */
/* A worker's map of the others, fed by the master's own table. */
#include "tests/unit/unit.h"

#define worker_master_call ask_table
#include "worker/fill/fill_peers.c" // NOLINT(bugprone-suspicious-include)

#include "tests/unit/master/worker_table.h"

void ask_table(struct worker_master *m, struct worker_call *call, uint16_t type, const struct wire_desc *desc,
               const void *record, uint64_t deadline_ns)
{
    struct buf body cleanup(buf_fini) = {};
    table_answer(record, &body);
    call->done(call, 0, &(struct rpc_frame){.header.body_len = (uint32_t)body.n, .body = body.p});
}

static uint32_t entries_fetched(struct fill_peers *p)
{
    entries_sent = 0;
    fill_peers_note_version(p, master_workers_version(table, NS_PER_S));
    return entries_sent;
}

TEST(a_change_of_one_worker_brings_only_its_part_of_the_map_and_the_others_stay)
{
    static const struct worker_core core = {.worker = 1};
    struct fill_peers *p;
    const uint32_t part = table_begin(7);
    ck_ok(fill_peers_new(NULL, &core, NULL, &p));
    ck_assert_uint_eq(entries_fetched(p), TABLE_WORKERS);

    table_add(7, "127.0.0.1:2");
    ck_assert_uint_eq(entries_fetched(p), part);
    ck_assert_str_eq(find(p, 7)->address, "127.0.0.1:2");
    ck_assert_uint_eq(p->member_count, TABLE_WORKERS);

    master_workers_set_duty(table, 7, WORKER_REMOVED);
    ck_assert_uint_eq(entries_fetched(p), part - 1);
    ck_assert(!find(p, 7)->up);
    ck_assert_uint_eq(p->member_count, TABLE_WORKERS - 1);
    fill_peers_free(p);
    master_workers_free(table);
}

TEST(no_request_is_sent_for_the_blocks_of_a_sick_owner_or_of_a_slow_one_that_is_busy)
{
    static const struct worker_core core = {.worker = 1};
    struct fill_peers *p;
    struct loop *loop;
    uint64_t order[2], inode = 0;
    table_begin(7);
    ck_ok(loop_new(NULL, &loop));
    ck_ok(fill_peers_new(loop, &core, NULL, &p));
    entries_fetched(p);
    while (fill_peers_order(p, ++inode, 0, PEERS_HOLDING, 2, order) < 2 || order[1] != core.worker)
        ;
    struct fill_peer *owner = find(p, order[0]);
    owner->calls = 1;
    ck_assert_uint_eq(fill_peers_order(p, inode, 0, PEERS_HOLDING, 2, order), 2);
    owner->slow_until_ns = UINT64_MAX;
    ck_assert_uint_eq(fill_peers_order(p, inode, 0, PEERS_HOLDING, 2, order), 1);
    ck_assert_uint_eq(order[0], core.worker);
    owner->leaving = true; /* its blocks are to move to us */
    ck_assert_uint_eq(fill_peers_order(p, inode, 0, PEERS_HOLDING, 2, order), 2);
    owner->leaving = false;
    owner->calls = 0;
    ck_assert_uint_eq(fill_peers_order(p, inode, 0, PEERS_HOLDING, 2, order), 2);
    owner->sick = true;
    ck_assert_uint_eq(fill_peers_order(p, inode, 0, PEERS_HOLDING, 2, order), 1);
    ck_assert_uint_eq(fill_peers_order(p, inode, 0, PEERS_OWNING, 2, order), 2);
    ck_assert_uint_eq(fill_peers_order(p, inode, 0, PEERS_ALL, 2, order), 2);
    ck_assert_uint_eq(order[0], owner->link.key);
    fill_peers_doubt_store(p, 1);
    ck_assert(!fill_peers_are_skipped(p, &(struct rec_block){.inode = inode, .attachment = 1}));
    ck_assert(fill_peers_are_skipped(p, &(struct rec_block){.inode = inode, .attachment = 2}));
    fill_peers_free(p);
    loop_free(loop);
    master_workers_free(table);
}
