/* SPDX-License-Identifier: Apache-2.0 */
#include "fuse/table/cvfs_sleeper.h"

#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/file.h"

#define SEEN_NS   (10 * NS_PER_S)
#define ENOUGH_NS NS_PER_MS /* of CPU time, for a few hundred instructions */

/* Not "stat": that takes a lock which a thread holds during exec. */
static const char *read_proc(uint32_t tid, const char *name, struct buf *text)
{
    char path[48];
    snprintf(path, sizeof(path), "/proc/%u/%s", tid, name);
    return file_read_whole(path, 1 << 20, text) < 0 ? "" : (const char *)text->p;
}

static uint64_t cpu_time(uint32_t tid)
{
    struct buf text cleanup(buf_fini) = {0};
    return strtoull(read_proc(tid, "schedstat", &text), NULL, 10);
}

/* Our answer made it runnable, and it does not sleep again before it has acted. */
static bool has_run(const struct cvfs_sleeper *s)
{
    struct buf text cleanup(buf_fini) = {0};
    return !strstr(read_proc(s->tid, "status", &text), "\nState:\tR") || cpu_time(s->tid) >= s->ran_ns + ENOUGH_NS;
}

void cvfs_sleeper_begin(struct cvfs_sleeper *s, uint32_t tid, uint64_t now_ns)
{
    s->ran_ns = tid ? cpu_time(tid) : 0;
    s->tid = s->ran_ns ? tid : 0;
    s->until_ns = now_ns + SEEN_NS;
}

bool cvfs_sleeper_lags(struct cvfs_sleeper *s, uint64_t now_ns)
{
    if (now_ns >= s->until_ns || (s->tid && has_run(s)))
        s->until_ns = 0;
    return s->until_ns != 0;
}
