/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the loops of a group on demand, and balances transfers among them (loop_group.h). */
#include "io/loop_group.h"

#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/log.h"
#include "io/loop_internal.h"

#define POLL_NS  (50 * NS_PER_MS)
#define RETRY_NS (10 * NS_PER_S) /* the pause after a loop has failed to start */

struct loop_group {
    struct loop *owner;
    struct loop_options options;
    uint32_t count, started;
    uint64_t retry_ns, checked_ns, takes;
    struct {
        struct loop *loop;
        _Atomic uint32_t transfers;
        uint64_t taken;                       /* the value of loop_group.takes when this loop got its last transfer */
        uint64_t busy_ns, cpu_ns, iterations; /* the loop's counters as of checked_ns */
    } members[LOOP_GROUP_MAX];
};

int loop_group_new(struct loop *owner, const struct loop_options *options, uint32_t count, struct loop_group **ret)
{
    assert(!owner->group && count && count <= LOOP_GROUP_MAX);
    struct loop_group *g = malloc(sizeof(*g));
    if (!g)
        return -ENOMEM;
    *g = (struct loop_group){.owner = owner, .options = *options, .count = count};
    *ret = owner->group = g;
    return 0;
}

struct loop_group *loop_group_free(struct loop_group *g)
{
    if (!g)
        return NULL;
    for (uint32_t i = 0; i < g->started; i++) {
        loop_stop(g->members[i].loop);
        loop_join(g->members[i].loop);
        loop_free(g->members[i].loop);
    }
    g->owner->group = NULL;
    free(g);
    return NULL;
}

static bool start_one(struct loop_group *g)
{
    struct loop *loop cleanup(loop_free_p) = NULL;
    struct loop_options o = g->options;
    char name[32];
    if (g->started == g->count || loop_now(g->owner) < g->retry_ns)
        return false;
    snprintf(name, sizeof(name), "%s%u", o.name, g->started);
    o.name = name;
    int r = loop_new(&o, &loop) ?: loop_start(loop);
    if (r < 0) {
        log_warn(r, "cannot start the loop %s, retrying later", name);
        g->retry_ns = loop_now(g->owner) + RETRY_NS;
        return false;
    }
    g->members[g->started++].loop = take(loop);
    return true;
}

/* Among equally loaded loops the first is chosen, since it has connections that can be reused. */
struct loop_choice loop_group_take(struct loop *owner)
{
    struct loop_group *g = owner->group;
    uint32_t best = 0;
    assert_on_loop(owner);
    if (!g || (!g->started && !start_one(g)))
        return (struct loop_choice){owner};
    for (uint32_t i = 1; i < g->started; i++)
        if (g->members[i].transfers < g->members[best].transfers)
            best = i;
    if (g->members[best].transfers && start_one(g))
        best = g->started - 1;
    g->members[best].transfers++;
    return (struct loop_choice){g->members[best].loop, best + 1};
}

void loop_group_release(struct loop *owner, uint32_t index)
{
    if (!index)
        return;
    assert(owner->group->members[index - 1].transfers);
    owner->group->members[index - 1].transfers--;
}

/* Returns how long loop i was busy since the last check. The loop's own count misses the kernel's work inside
 * io_uring_enter, so the thread's CPU time counts if it is larger. A loop that is still in the same iteration counts as
 * fully busy. */
static uint64_t busy_since(struct loop_group *g, uint32_t i, uint64_t span_ns)
{
    const struct loop *loop = g->members[i].loop;
    struct loop_stats s;
    struct timespec cpu = {};
    clockid_t clock;
    loop_get_stats(loop, &s);
    if (pthread_getcpuclockid(loop->thread, &clock) == 0)
        (void)clock_gettime(clock, &cpu);
    const uint64_t cpu_ns = (uint64_t)cpu.tv_sec * NS_PER_S + (uint64_t)cpu.tv_nsec;
    const bool held = s.iterations == g->members[i].iterations && !loop->asleep;
    const uint64_t busy_ns = max(s.busy_ns - g->members[i].busy_ns, cpu_ns - g->members[i].cpu_ns);
    g->members[i].busy_ns = s.busy_ns;
    g->members[i].cpu_ns = cpu_ns;
    g->members[i].iterations = s.iterations;
    return held ? span_ns : busy_ns;
}

uint32_t loop_group_grow(struct loop *owner, uint32_t least)
{
    struct loop_group *g = owner->group;
    const uint64_t span_ns = loop_now(owner) - g->checked_ns;
    assert_on_loop(owner);
    if (g->started < g->count && span_ns >= POLL_NS) {
        uint64_t busy_ns = 0;
        for (uint32_t i = 0; i < g->started; i++)
            busy_ns += busy_since(g, i, span_ns);
        g->checked_ns += span_ns;
        if (busy_ns > span_ns / 4 * g->started)
            least = max(least, 2 * g->started);
    }
    while (g->started < least && start_one(g))
        ;
    return g->started;
}

struct loop_choice loop_group_take_among(struct loop *owner, uint32_t first, uint32_t count)
{
    struct loop_group *g = owner->group;
    assert_on_loop(owner);
    if (!g || !g->started)
        return (struct loop_choice){owner};
    uint32_t best = first % g->started, fewest = UINT32_MAX;
    for (uint32_t k = 0; k < min(count, g->started); k++) {
        const uint32_t i = (first % g->started + k) % g->started, transfers = g->members[i].transfers;
        if (transfers < fewest || (transfers == fewest && g->members[i].taken < g->members[best].taken)) {
            best = i;
            fewest = transfers;
        }
    }
    g->members[best].transfers++;
    g->members[best].taken = ++g->takes;
    return (struct loop_choice){g->members[best].loop, best + 1};
}
