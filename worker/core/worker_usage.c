/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the counts of this worker's requests to stores to the leader. */
#include "worker/core/worker_usage.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "ufs/ufs_meter.h"

#define REPORT_MS 10000

static void add_store(void *arg, struct text uri, const union store_usage *usage)
{
    struct worker_usage *u = arg;
    uint8_t packed[USAGE_BYTES];
    u->count += rec_uri_usage_append(
                    &u->stores, &(struct rec_uri_usage){.uri = uri, .usage = store_usage_pack(usage, packed)}) == 0;
}

static void add_directory(void *arg, const struct rec_directory_usage *usage)
{
    struct worker_usage *u = arg;
    if (u->stores.n + u->directories.n < FRAME_BODY_MAX / 4ul * 3)
        u->directory_count += rec_directory_usage_append(&u->directories, usage) == 0;
}

static void on_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct worker_usage *u = container_of(call, struct worker_usage, call);
    u->sending = false;
    if (result == 0)
        u->stores.n = u->directories.n = u->count = u->directory_count = 0;
}

void worker_usage_report(struct worker_usage *u, struct worker_master *master)
{
    if (!u->count) {
        ufs_meter_drain(add_store, u);
        ufs_meter_drain_directories(add_directory, u);
        u->id = random_u64();
    }
    if (u->sending || !u->count)
        return;
    const struct msg_usage_report report = {.id = u->id,
                                            .stores = wire_list_of(&u->stores, u->count),
                                            .directories = wire_list_of(&u->directories, u->directory_count)};
    u->sending = true;
    u->call.done = on_response;
    worker_master_call(master, &u->call, MSG_usage_report, msg_usage_report_desc(), &report,
                       clock_ns() + REPORT_MS * NS_PER_MS);
}

void worker_usage_fini(struct worker_usage *u)
{
    buf_fini(&u->stores);
    buf_fini(&u->directories);
}
