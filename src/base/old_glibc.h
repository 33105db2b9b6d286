/* SPDX-License-Identifier: Apache-2.0 */
/* Replacements for what glibc 2.28 lacks. The portable wheel and jar are built for that version (sdk/portable). Its
 * timed waits use the wall clock, so setting that clock changes a wait that has begun. */
#pragma once

#include <string.h>
#include <sys/syscall.h>

#include "base/clock.h"

#if !defined(SYS_epoll_pwait2) && (defined(__x86_64__) || defined(__aarch64__))
#define SYS_epoll_pwait2 441
#endif

#if !__GLIBC_PREREQ(2, 30)
static inline struct timespec *wall_time_of(clockid_t clock, const struct timespec *until, struct timespec *ret)
{
    *ret = ns_to_timespec((uint64_t)until->tv_sec * NS_PER_S + (uint64_t)until->tv_nsec + clock_read(CLOCK_REALTIME) -
                          clock_read(clock));
    return ret;
}

#define WALL(clock, until)                               wall_time_of(clock, until, &(struct timespec){0})
#define pthread_cond_clockwait(cond, lock, clock, until) pthread_cond_timedwait(cond, lock, WALL(clock, until))
#define pthread_mutex_clocklock(lock, clock, until)      pthread_mutex_timedlock(lock, WALL(clock, until))
#define sem_clockwait(sem, clock, until)                 sem_timedwait(sem, WALL(clock, until))
#endif

#if !__GLIBC_PREREQ(2, 32)
#define strerrorname_np(number) NULL
#define strerrordesc_np(number) strerror(number)
#endif
