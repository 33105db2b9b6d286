/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A clock that skips the stalls of the machine, for tests in which no timeout of the product may pass by accident. It
 * replaces clock_ns() in the whole program, and clock_wall_ns() on request. It stands still unless the test moves it.
 */
#pragma once

#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"

#define TEST_CLOCK_STEP_NS (10 * NS_PER_MS)

static struct {
    _Atomic uint64_t now_ns, real_ns; /* relaxed: the thread sanitizer must not take the clock for a lock */
    void (*_Atomic on_read)(void);    /* optional: any thread calls it before it reads the clock */
    uint64_t wall_ns;                 /* not 0: the wall clock is so far ahead of this one */
} test_clock = {.now_ns = 1000 * NS_PER_S};

/* Move it by the time since the last move, but by one step at most, divided by slowness. */
static inline void test_clock_move_slowly(unsigned slowness)
{
    struct timespec real;
    syscall(SYS_clock_gettime, CLOCK_BOOTTIME, &real);
    const uint64_t real_ns = ns_of_timespec(real.tv_sec, (uint32_t)real.tv_nsec);
    const uint64_t last_ns = atomic_exchange_explicit(&test_clock.real_ns, real_ns, memory_order_relaxed);
    const uint64_t passed_ns = real_ns > last_ns ? real_ns - last_ns : 0;
    const uint64_t step_ns = passed_ns < TEST_CLOCK_STEP_NS ? passed_ns : TEST_CLOCK_STEP_NS;
    atomic_fetch_add_explicit(&test_clock.now_ns, step_ns / slowness, memory_order_relaxed);
}

static inline void test_clock_move(void)
{
    test_clock_move_slowly(1);
}

/* In place of the C library's. */
int clock_gettime(clockid_t id, struct timespec *ret)
{
    const uint64_t ahead_ns = id == CLOCK_REALTIME ? test_clock.wall_ns : 0;
    if (id != CLOCK_BOOTTIME && !ahead_ns)
        return (int)syscall(SYS_clock_gettime, id, ret);
    void (*on_read)(void) = atomic_load_explicit(&test_clock.on_read, memory_order_relaxed);
    if (on_read)
        on_read();
    *ret = ns_to_timespec(atomic_load_explicit(&test_clock.now_ns, memory_order_relaxed) + ahead_ns);
    return 0;
}
