/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's table with many workers, for tests of those who fetch its map. Its clock stands still. */
#pragma once

#include "base/clock.h"
#include "master/workers/master_workers.h"
#include "tests/unit/unit.h"
#include "wire/worker_map.h"

#define TABLE_WORKERS 1000u

static struct master_workers *table;
static _Atomic uint32_t entries_sent;

static inline void table_add(uint64_t id, const char *address)
{
    struct buf dirs cleanup(buf_fini) = {};
    struct msg_worker_register_response a;
    ck_ok(rec_worker_dir_append(&dirs, &(struct rec_worker_dir){.id = 1, .path = TEXT("/d"), .capacity = 1u << 30}));
    const struct msg_worker_register m = {.worker = id,
                                          .address = text_of(address),
                                          .socket = TEXT("/s"),
                                          .host = TEXT("h"),
                                          .version = TEXT("1"),
                                          .dirs = wire_list_of(&dirs, 1)};
    ck_ok(master_workers_register(table, &m, NS_PER_S, &a));
}

/* Returns how many workers share a part of the map with this one, itself included. */
static inline uint32_t table_begin(uint64_t worker)
{
    static const struct master_options options = {
        .worker_heartbeat_ms = 1000, .worker_down_ms = 10000, .worker_out_ms = 900000};
    uint32_t part = 0;
    ck_ok(master_workers_new(&options, &table));
    master_workers_lead(table, 1);
    for (uint64_t id = 1; id <= TABLE_WORKERS; id++) {
        table_add(id, "127.0.0.1:1");
        part += worker_map_part(id) == worker_map_part(worker);
    }
    return part;
}

static inline void table_answer(const struct msg_workers *question, struct buf *body)
{
    struct buf texts cleanup(buf_fini) = {};
    struct msg_workers_response a;
    ck_ok(master_workers_map(table, question, NS_PER_S, &a, &texts));
    ck_ok(wire_encode(msg_workers_response_desc(), &a, body));
    entries_sent += a.workers.count;
}
