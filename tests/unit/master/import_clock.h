/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One thread, one clock and one seed for a simulation. The linker puts these functions in the place of the real ones
 * (import_wraps in tests/tests.mk). All loops are one, and its clock jumps to the next timer.
 */
#pragma once

#include "base/cleanup.h"
#include "base/random.h"
#include "io/loop.h"
#include "tests/unit/unit.h"

/* NOLINTBEGIN(bugprone-reserved-identifier,bugprone-macro-parentheses) */
#define WRAP(name)  __wrap_##name
#define REAL(name)  __real_##name
#define WRAPS(name) typeof(name) __wrap_##name, __real_##name

static struct {
    uint64_t now; /* 0: no simulation runs */
    struct prng prng;
    struct loop_job *first, *last;
    struct loop_timer timers; /* the head of a ring, in order of time */
    bool stopped;
} sim;

WRAPS(loop_timer_start);
WRAPS(loop_timer_stop);

static void sim_begin(uint64_t seed)
{
    sim = (typeof(sim)){.now = 100000 * NS_PER_S, .prng = {seed}};
    sim.timers.next = sim.timers.prev = &sim.timers;
}

static uint32_t below(uint32_t n)
{
    return prng_below(&sim.prng, n);
}

/* Runs one job, or one timer that is due until then. */
static bool sim_step(uint64_t until_ns)
{
    struct loop_job *job = sim.first;
    struct loop_timer *t = sim.timers.next;
    if (job) {
        sim.first = take(job->next);
        sim.now += NS_PER_US;
        job->run(job);
    } else if (t != &sim.timers && t->at_ns <= until_ns) {
        sim.now = max(sim.now + NS_PER_US, t->at_ns);
        WRAP(loop_timer_stop)(NULL, t);
        t->fire(t);
    } else {
        return false;
    }
    return true;
}

static void sim_pass(uint64_t ms)
{
    const uint64_t until_ns = sim.now + ms * NS_PER_MS;
    while (sim_step(until_ns))
        ;
    sim.now = max(sim.now, until_ns);
}

static void sim_after(struct loop_timer *t, uint64_t ms, void (*fire)(struct loop_timer *))
{
    t->fire = fire;
    WRAP(loop_timer_start)(NULL, t, sim.now + ms * NS_PER_MS);
}

WRAPS(clock_gettime);
int WRAP(clock_gettime)(clockid_t id, struct timespec *ret)
{
    if (!sim.now)
        return REAL(clock_gettime)(id, ret);
    *ret = ns_to_timespec(sim.now + (id == CLOCK_REALTIME ? 1700000000 * NS_PER_S : 0));
    return 0;
}

WRAPS(random_u64);
uint64_t WRAP(random_u64)(void)
{
    return prng_next(&sim.prng) | 1;
}

WRAPS(loop_post);
void WRAP(loop_post)(struct loop *loop, struct loop_job *job)
{
    job->next = NULL;
    *(sim.first ? &sim.last->next : &sim.first) = job;
    sim.last = job;
}

void WRAP(loop_timer_stop)(struct loop *loop, struct loop_timer *t)
{
    if (!t->prev)
        return;
    t->prev->next = t->next;
    t->next->prev = t->prev;
    t->prev = t->next = NULL;
}

void WRAP(loop_timer_start)(struct loop *loop, struct loop_timer *t, uint64_t at_ns)
{
    WRAP(loop_timer_stop)(loop, t);
    struct loop_timer *before = &sim.timers;
    while (before->next != &sim.timers && before->next->at_ns <= at_ns)
        before = before->next;
    t->at_ns = at_ns;
    t->prev = before;
    t->next = before->next;
    before->next = t->next->prev = t;
}

static void work_run(struct loop_job *job)
{
    struct io_op *op = container_of(job, struct io_op, job);
    op->done(op, op->work(op->work_arg));
}

WRAPS(io_work);
void WRAP(io_work)(struct loop *loop, struct io_op *op, int (*work)(void *), void *arg,
                   void (*done)(struct io_op *, int))
{
    *op = (struct io_op){.done = done, .job.run = work_run, .work = work, .work_arg = arg};
    WRAP(loop_post)(loop, &op->job);
}

WRAPS(loop_start);
int WRAP(loop_start)(struct loop *loop)
{
    return 0;
}

WRAPS(loop_stop);
void WRAP(loop_stop)(struct loop *loop)
{
    sim.stopped = true;
}

WRAPS(loop_join);
int WRAP(loop_join)(struct loop *loop)
{
    while (!sim.stopped || sim.first)
        ck_assert(sim_step(UINT64_MAX));
    return 0;
}
/* NOLINTEND(bugprone-reserved-identifier,bugprone-macro-parentheses) */
