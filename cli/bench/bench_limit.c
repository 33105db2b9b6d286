/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the resource that limits a test on this host. Each resource is measured by its busy time: all cores together,
 * each thread of Curvine's programs, each disk, and each direction of each network interface. Unreadable counters are
 * skipped.
 */
#include <glob.h>
#include <stdarg.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/os/host.h"
#include "cli/bench/bench.h"

struct usage {
    uint64_t key, busy_ns;
    struct bench_limit limit;
};

struct line {
    char text[256];
};

/* Returns the first line of a file, or "". */
static struct line line_of(const char *dir, const char *name)
{
    struct line line = {""};
    struct buf b cleanup(buf_fini) = {};
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    if (file_read_whole(path, 1 << 20, &b) == 0)
        snprintf(line.text, sizeof(line.text), "%.*s", (int)strcspn((char *)b.p, "\n"), (char *)b.p);
    return line;
}

static uint64_t number_at(struct line line, unsigned position)
{
    char *at = line.text + strspn(line.text, "cpu");
    long long n = 0;
    for (unsigned i = 0; i <= position; i++)
        n = strtoll(at, &at, 10);
    return n > 0 ? (uint64_t)n : 0;
}

static __attribute__((format(printf, 4, 5))) void add(struct buf *all, const char *dir, uint64_t busy_ns,
                                                      const char *format, ...)
{
    struct usage u = {.key = hash_bytes(hash_bytes(0, format, strlen(format)), dir, strlen(dir)), .busy_ns = busy_ns};
    va_list args;
    va_start(args, format);
    vsnprintf(u.limit.what, sizeof(u.limit.what), format, args);
    va_end(args);
    (void)buf_append(all, &u, sizeof(u));
}

static void for_each(struct buf *all, const char *dir, const char *pattern,
                     void (*visit)(struct buf *all, const char *dir))
{
    char path[PATH_MAX];
    glob_t found = {};
    snprintf(path, sizeof(path), "%s/%s", dir, pattern);
    if (glob(path, GLOB_NOSORT, NULL, &found) == 0)
        for (size_t i = 0; i < found.gl_pathc; i++)
            visit(all, found.gl_pathv[i]);
    globfree(&found);
}

static void add_thread(struct buf *all, const char *dir)
{
    add(all, dir, number_at(line_of(dir, "schedstat"), 0), "thread %s of %s", line_of(dir, "comm").text,
        line_of(dir, "../../comm").text);
}

static void add_process(struct buf *all, const char *dir)
{
    const struct line name = line_of(dir, "comm");
    if (strcmp(name.text, "cv") == 0 || strncmp(name.text, "cv-", 3) == 0)
        for_each(all, dir, "task/*", add_thread);
}

static void add_disk(struct buf *all, const char *dir)
{
    enum { IO_TICKS = 9 };
    add(all, dir, number_at(line_of(dir, "stat"), IO_TICKS) * NS_PER_MS, "disk %s", strrchr(dir, '/') + 1);
}

static void add_interface(struct buf *all, const char *dir)
{
    const uint64_t mbit = number_at(line_of(dir, "speed"), 0);
    if (!mbit)
        return;
    add(all, dir, number_at(line_of(dir, "statistics/rx_bytes"), 0) / mbit * 8000, "receiving on %s",
        strrchr(dir, '/') + 1);
    add(all, dir, number_at(line_of(dir, "statistics/tx_bytes"), 0) / mbit * 8000, "sending on %s",
        strrchr(dir, '/') + 1);
}

static void add_cores(struct buf *all, const char *root)
{
    enum { IDLE = 3, IOWAIT = 4, KINDS = 8 };
    const struct line times = line_of(root, "proc/stat");
    const uint64_t cores = (uint64_t)sysconf(_SC_NPROCESSORS_ONLN), usable = host_defaults()->host.cores;
    uint64_t ticks = 0;
    struct timespec own;
    for (unsigned i = 0; i < KINDS; i++)
        ticks += i == IDLE || i == IOWAIT ? 0 : number_at(times, i);
    add(all, root, ticks * (NS_PER_S / (uint64_t)sysconf(_SC_CLK_TCK) / cores), "all cores");
    if (usable < cores && clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &own) == 0)
        add(all, root, ((uint64_t)own.tv_sec * NS_PER_S + (uint64_t)own.tv_nsec) / usable, "the cores that cv may use");
}

void bench_usage_read(const char *root, struct buf *ret)
{
    add_cores(ret, root);
    for_each(ret, root, "sys/block/*", add_disk);
    for_each(ret, root, "sys/class/net/*", add_interface);
    for_each(ret, root, "proc/[0-9]*", add_process);
}

struct bench_limit bench_limit_find(const struct buf *before, const struct buf *after, uint64_t span_ns)
{
    const struct usage *was = (const void *)before->p, *is = (const void *)after->p;
    struct bench_limit limit = {""};
    uint64_t most_ns = 0;
    for (size_t i = 0; i < after->n / sizeof(*is); i++) {
        uint64_t busy_ns = is[i].busy_ns; /* a thread that `before` lacks counts with its whole busy time */
        for (size_t k = 0; k < before->n / sizeof(*was); k++)
            busy_ns -= was[k].key == is[i].key ? min(was[k].busy_ns, busy_ns) : 0;
        if (busy_ns > most_ns) {
            most_ns = busy_ns;
            limit = is[i].limit;
        }
    }
    limit.percent = (uint32_t)(100 * min(most_ns, span_ns) / span_ns);
    return limit;
}
