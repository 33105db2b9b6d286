/* SPDX-License-Identifier: Apache-2.0 */
/* What an open costs if it reuses a cached handle. tests/system/mount/coherence.bats checks what it reads. */
#include "client/core/client_internal.h"
#include "tests/unit/client/client_data.h"
#include "tests/unit/fail_malloc.h"
#include "wire/lease.h"

#ifdef FAIL_MALLOC
#define OPENS 101

static bool serves_catalogs;

/* Plays a leader that leases the attributes of a file, but has no catalog entry for it. */
static bool leases_opens(struct rpc_request *q)
{
    if (q->header.type == MSG_session_renew) {
        const struct msg_session_renew_response a = {
            .lease_ms = 60000, .map_version = rig.map_version, .holder = 1, .catalogs = serves_catalogs};
        rpc_respond(q, 0, 0, msg_session_renew_response_desc(), &a);
        return true;
    }
    if (q->header.type != MSG_open)
        return false;
    uint8_t mark[LEASE_MARK_SIZE];
    lease_mark_encode((struct lease_mark){.stamp = 1}, mark);
    const struct msg_open_response a = {.attr = rig_attr(&rig, RIG_FIRST_INODE),
                                        .lease_ms = 60000,
                                        .handle = ++rig.handles,
                                        .layout = {.block_shift = RIG_SHIFT, .replicas = 1}};
    rpc_respond_data(q, 0, ++rig.log_index, msg_open_response_desc(), &a, &(struct iovec){mark, sizeof(mark)}, 1);
    return true;
}

static int by_count(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Returns the median, since timers allocate too, and a few of the opens go to the leader. */
static uint64_t allocations_of_open(bool with_catalogs)
{
    struct curvine *cv;
    uint64_t counts[OPENS];
    serves_catalogs = with_catalogs;
    rig_start(&rig, 1, 1, false);
    rig.intercepts = leases_opens;
    ck_ok(curvine_open(&(struct curvine_options){.masters = rig.address, .features = CURVINE_CACHE_NAMES}, &cv));
    for (const uint64_t until_ns = unit_deadline_ns(20); !cv->notices.until_ns; sched_yield())
        if (clock_ns() > until_ns)
            ck_abort_msg("the session gets no lease");
    for (unsigned i = 0; i < OPENS; i++) {
        struct curvine_request q = {.op = CURVINE_OPEN, .inode = RIG_FIRST_INODE};
        fail_malloc_at = UINT64_MAX;
        const int r = curvine_run(cv, &q);
        counts[i] = UINT64_MAX - fail_malloc_at;
        ck_assert(fail_malloc_over());
        ck_ok(r);
        ck_ok(curvine_file_close(q.file));
    }
    ck_assert_int_lt(rig.requested[MSG_open & 0xff], OPENS / 2);
    end_file(cv, NULL);
    qsort(counts, OPENS, sizeof(*counts), by_count);
    return counts[OPENS / 2];
}

TEST(an_open_with_a_cached_handle_allocates_nothing_for_the_catalog)
{
    const uint64_t without_catalogs = allocations_of_open(false);
    ck_assert_uint_gt(without_catalogs, 0);
    ck_assert_uint_eq(allocations_of_open(true), without_catalogs);
}
#endif
