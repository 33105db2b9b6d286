/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the latency of the metadata database's disk, by writing a page each second. */
#include "master/db/master_probe.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk/disk_probe.h"

#define RECENT_NS (15 * NS_PER_S)

static uint64_t recent_wait_ns(const struct master_probe *p)
{
    return clock_ns() < p->ended_ns + RECENT_NS ? p->worst_ns : 0;
}

/* The thread that times the test writes. It ignores errors, which the database's own writes will report. */
static void *probe_main(void *arg)
{
    struct master_probe *p = arg;
    int fd cleanup(closep) = -1;
    while (thread_sleep(&p->thread, clock_ns() + NS_PER_S)) {
        p->began_ns = clock_ns();
        (void)disk_probe_write(p->dir, &fd);
        const uint64_t now_ns = clock_ns(), took_ns = now_ns - p->began_ns;
        if (2 * took_ns >= recent_wait_ns(p)) {
            p->worst_ns = took_ns;
            p->ended_ns = now_ns;
        }
        p->began_ns = 0;
    }
    return NULL;
}

int master_probe_start(struct master_probe *p, const char *dir)
{
    p->dir = dir;
    return thread_start(&p->thread, "probe", probe_main, p);
}

void master_probe_stop(struct master_probe *p)
{
    thread_join(&p->thread);
}

uint64_t master_probe_wait_ms(const struct master_probe *p)
{
    const uint64_t began_ns = p->began_ns, waiting_ns = began_ns ? clock_ns() - began_ns : 0;
    return max(waiting_ns, recent_wait_ns(p)) / NS_PER_MS;
}
