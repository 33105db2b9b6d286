/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include "cli/bench/bench.h"
#include "tests/unit/base/put_file.h"

static void expect(const struct buf *before, const char *what, uint32_t percent)
{
    struct buf after cleanup(buf_fini) = {};
    bench_usage_read(".", &after);
    const struct bench_limit limit = bench_limit_find(before, &after, 10 * NS_PER_S);
    ck_assert_str_eq(limit.what, what);
    ck_assert_uint_eq(limit.percent, percent);
}

TEST(the_limit_is_the_disk_interface_or_thread_that_was_busiest_during_the_test)
{
    struct buf before cleanup(buf_fini) = {};
    ck_ok(chdir(unit_tempdir()));
    put("sys/block/nvme0n1/stat", " 1 2 3 4 5 6 7 8 9 50000 11\n");
    put("sys/class/net/eth0/speed", "100000\n");
    put("sys/class/net/eth1/speed", "-1\n");
    put("proc/7/comm", "cv-mountd\n");
    put("proc/9/comm", "python\n");
    bench_usage_read(".", &before);
    put("proc/9/task/9/schedstat", "9999000000 1 1\n");
    put("sys/block/nvme0n1/stat", " 1 2 3 4 5 6 7 8 9 53000 11\n");
    expect(&before, "disk nvme0n1", 30);
    put("sys/class/net/eth0/statistics/rx_bytes", "100000000000\n");
    expect(&before, "receiving on eth0", 80);
    put("proc/7/task/8/comm", "cv-data3\n");
    put("proc/7/task/8/schedstat", "9500000000 1 1\n");
    expect(&before, "thread cv-data3 of cv-mountd", 95);
}
