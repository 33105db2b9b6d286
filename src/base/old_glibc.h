/* SPDX-License-Identifier: Apache-2.0 */
/* Replacements for what glibc 2.28 lacks. The portable packages are built for that version (packaging/portable). Its
 * timed waits use the wall clock, so setting that clock changes a wait that has begun. */
#pragma once

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"

#if !defined(SYS_epoll_pwait2) && (defined(__x86_64__) || defined(__aarch64__))
#define SYS_epoll_pwait2 441
#endif

#if !defined(SYS_pidfd_open) && (defined(__x86_64__) || defined(__aarch64__))
#define SYS_pidfd_open 434
#endif

#if !__GLIBC_PREREQ(2, 30)
#define F_SEAL_FUTURE_WRITE             0x0010
#define gettid()                        ((pid_t)syscall(SYS_gettid))
#define tgkill(pid, tid, signal_number) syscall(SYS_tgkill, pid, tid, signal_number)

static inline struct timespec *wall_time_of(clockid_t clock, const struct timespec *until, struct timespec *ret)
{
    *ret = ns_to_timespec((uint64_t)until->tv_sec * NS_PER_S + (uint64_t)until->tv_nsec + clock_read(CLOCK_REALTIME) -
                          clock_read(clock));
    return ret;
}

#define WALL(clock, until)                               wall_time_of(clock, until, &(struct timespec){})
#define pthread_cond_clockwait(cond, lock, clock, until) pthread_cond_timedwait(cond, lock, WALL(clock, until))
#define pthread_mutex_clocklock(lock, clock, until)      pthread_mutex_timedlock(lock, WALL(clock, until))
#define sem_clockwait(sem, clock, until)                 sem_timedwait(sem, WALL(clock, until))
#endif

#if !__GLIBC_PREREQ(2, 32)
#define strerrorname_np(number) NULL
#define strerrordesc_np(number) strerror(number)
#define sigabbrev_np(number)    strsignal(number)
#endif

#if !__GLIBC_PREREQ(2, 34)
/* Allocates nothing, because children call it between fork and exec. */
static inline void closefrom(int first)
{
    _Alignas(struct dirent64) char entries[4096];
    const int dir = open("/proc/self/fd", O_DIRECTORY);
    for (long n; (n = syscall(SYS_getdents64, dir, entries, sizeof(entries))) > 0;)
        for (const char *p = entries; p < entries + n; p += ((const struct dirent64 *)p)->d_reclen) {
            const int fd = atoi(((const struct dirent64 *)p)->d_name);
            if (fd >= first && fd != dir)
                close(fd);
        }
    close(dir);
}
#endif
