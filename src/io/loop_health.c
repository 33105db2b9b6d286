/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the loops of this process still run, and measures their processor time (loop_health.h). */
#include "io/loop_health.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "io/fork.h"
#include "io/loop_internal.h"

/* All started loops, linked by health.link. fork_lock() guards the list and keeps its loops from ending. A plain mutex
 * would not do, because a forked child may start loops too. */
static struct list running = LIST_INIT(running);

static void has_run(struct loop_job *job)
{
    struct loop_health *h = container_of(job, struct loop_health, job);
    atomic_store(&h->requested_ns, 0);
}

void loop_health_begin(struct loop *loop)
{
    loop->health.job.run = has_run;
    fork_lock();
    list_push_back(&running, &loop->health.link);
    fork_unlock();
}

void loop_health_end(struct loop *loop)
{
    fork_lock();
    if (loop->health.link.next) /* a loop that loop_run() runs directly is not on the list */
        list_remove(&loop->health.link);
    fork_unlock();
}

int loops_healthy(uint32_t patience_ms, char *which, size_t size)
{
    int r = 0;
    uint64_t now = clock_ns();
    fork_lock();
    for (struct list *e = running.next; e != &running; e = e->next) {
        struct loop *loop = list_entry(e, struct loop, health.link);
        uint64_t requested_ns = atomic_load(&loop->health.requested_ns);
        if (!requested_ns) {
            atomic_store(&loop->health.requested_ns, now);
            loop_post(loop, &loop->health.job);
        } else if (now > requested_ns + patience_ms * NS_PER_MS) {
            snprintf(which, size, "%s", loop->name);
            r = -ETIMEDOUT;
        }
    }
    fork_unlock();
    return r;
}

void loops_busy(struct loops_busy *ret)
{
    ret->count = 0;
    fork_lock();
    list_for_each (e, &running) {
        const struct loop *loop = list_entry(e, struct loop, health.link);
        struct timespec t;
        unsigned i = 0;
        while (i < ret->count && strcmp(ret->loops[i].name, loop->name) != 0)
            i++;
        if (i == array_size(ret->loops) || !loop->health.clock || clock_gettime(loop->health.clock, &t) < 0)
            continue;
        if (i == ret->count)
            ret->loops[ret->count++].ns = 0;
        memcpy(ret->loops[i].name, loop->name, sizeof(loop->name));
        ret->loops[i].ns += (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec + loop->health.helped_ns;
    }
    fork_unlock();
}
