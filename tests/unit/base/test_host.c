/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/os/host.h"
#include "tests/unit/base/put_file.h"

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)

TEST(the_defaults_of_clients_follow_cores_and_memory)
{
    static const struct {
        struct host host;
        uint32_t arenas, loops, threads, mib;
    } rows[] = {
        {{1, GIB / 4}, 1, 1, 2, 128},     {{2, 8 * GIB}, 1, 1, 2, 128},          {{64, 512 * GIB}, 16, 32, 32, 2048},
        {{64, 8 * GIB}, 16, 32, 32, 256}, {{192, 2048 * GIB}, 16, 32, 64, 4096},
    };
    for (size_t i = 0; i < array_size(rows); i++) {
        const struct host_defaults d = host_defaults_of(rows[i].host);
        ck_assert_uint_eq(d.malloc_arenas, rows[i].arenas);
        ck_assert_uint_eq(d.client_data_loops, rows[i].loops);
        ck_assert_uint_eq(d.fuse_threads, rows[i].threads);
        ck_assert_uint_eq(d.client_memory_bytes, rows[i].mib * MIB);
    }
}

TEST(the_defaults_of_workers_follow_cores_and_memory)
{
    static const struct {
        struct host host;
        uint32_t net_loops, store_loops, threads, fetches;
    } rows[] = {
        {{1, GIB / 4}, 1, 1, 8, 128},      {{2, 8 * GIB}, 1, 2, 8, 128},           {{64, 512 * GIB}, 32, 32, 128, 512},
        {{64, 8 * GIB}, 32, 32, 128, 128}, {{192, 2048 * GIB}, 64, 32, 256, 1024},
    };
    for (size_t i = 0; i < array_size(rows); i++) {
        const struct host_defaults d = host_defaults_of(rows[i].host);
        ck_assert_uint_eq(d.worker_net_loops, rows[i].net_loops);
        ck_assert_uint_eq(d.worker_store_loops, rows[i].store_loops);
        ck_assert_uint_eq(d.worker_file_threads, rows[i].threads);
        ck_assert_uint_eq(d.worker_fetches, rows[i].fetches);
    }
}

/* The promises are those of docs/operating/disks.md and sizing.md. */
TEST(no_default_caps_a_large_worker)
{
    const struct host h = {384, 2048 * GIB};
    const uint64_t capacity = 8 * UINT64_C(7680000000000), hour_s = 3600;
    const struct host_defaults d = host_defaults_of(h);
    const uint64_t scrub = host_scrub_rate(capacity), repair = host_repair_rate(h, capacity);
    printf("384 cores, 2 TiB, 8 x 7.68 TB: buffers %" PRIu64 " MiB, host copies %" PRIu64 ", scrub %" PRIu64
           " MiB/s, repair %" PRIu64 " MiB/s\n",
           d.worker_buffer_bytes / MIB, d.worker_host_copies, scrub / MIB, repair / MIB);
    ck_assert_uint_le(capacity / scrub, hour_s * 24 * 6);
    ck_assert_uint_le(capacity / repair, hour_s * 12);
    ck_assert_uint_eq(d.worker_buffer_bytes, 32 * MIB * h.cores);
    ck_assert_uint_eq(d.worker_host_copies, h.memory_bytes / 32768);
}

TEST(a_small_worker_has_the_least_defaults)
{
    const struct host h = {2, 4 * GIB};
    ck_assert_uint_eq(host_scrub_rate(100 * GIB), 8 * MIB);
    ck_assert_uint_eq(host_repair_rate(h, 100000 * GIB), 200 * MIB);
    ck_assert_uint_eq(host_defaults_of(h).worker_buffer_bytes, 256 * MIB);
    ck_assert_uint_eq(host_defaults_of(h).worker_host_copies, 131072);
}

static void expect_usable(uint32_t cores, uint64_t gib)
{
    struct host h = {192, 2048 * GIB};
    host_apply_cgroups(".", &h);
    ck_assert_uint_eq(h.cores, cores);
    ck_assert_uint_eq(h.memory_bytes, gib * GIB);
}

TEST(a_container_has_the_lowest_limits_of_its_group_and_those_above)
{
    ck_ok(chdir(unit_tempdir()));
    expect_usable(192, 2048);
    put("proc/self/cgroup", "0::/pod/app\n");
    put("sys/fs/cgroup/pod/app/cpu.max", "max 100000\n");
    put("sys/fs/cgroup/pod/app/memory.max", "max\n");
    expect_usable(192, 2048);
    put("sys/fs/cgroup/pod/cpu.max", "250000 100000\n");
    put("sys/fs/cgroup/pod/memory.max", "8589934592\n");
    put("sys/fs/cgroup/pod/app/memory.max", "4294967296\n");
    expect_usable(3, 4);
}

TEST(a_container_of_cgroup_version_1_has_its_limits_at_the_top)
{
    ck_ok(chdir(unit_tempdir()));
    put("proc/self/cgroup", "nonsense\n5:memory:/docker/a\n4:cpu,cpuacct:/docker/a\n");
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n");
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n");
    put("sys/fs/cgroup/memory/memory.limit_in_bytes", "1073741824\n");
    expect_usable(192, 1);
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "10000\n");
    expect_usable(1, 1);
}

TEST(a_process_that_is_pinned_to_one_core_counts_one)
{
    cpu_set_t set;
    CPU_ZERO(&set);
    CPU_SET((unsigned)sched_getcpu(), &set);
    ck_ok(sched_setaffinity(0, sizeof(set), &set));
    ck_ok(unsetenv("CV_TEST_HOST"));
    ck_assert_uint_eq(host_defaults()->host.cores, 1);
}
