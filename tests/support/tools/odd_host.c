/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For LD_PRELOAD (odd_host in tests/system/health.bash): a host whose wall clock is ODD_CLOCK seconds ahead, and whose
 * syncs are slow while the file ODD_DISK exists: for as many ms as it has bytes, or until it is deleted.
 *
 * With ODD_DIR, symbolic links in that directory change one running process. Their targets are words:
 *
 *      PID.clock   seconds that the wall clock is ahead
 *      PID.disk    slow: each read, write and sync of a file takes 3 s; hung; refusing: EIO; full: no free space, and ENOSPC for data
 *      PID.route   FROM:TO, new connections to the first port of IPv4 go to the second
 */
#include <dlfcn.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define STEP_MS    10
#define SLOW_MS    3000
#define WORD_SIZE  32
#define PAGE_BYTES 4096

#define REAL(f) ((typeof(f) *)dlsym(RTLD_NEXT, #f))

/* "": there is none. */
static const char *word_of(const char *part, char out[WORD_SIZE])
{
    const char *dir = getenv("ODD_DIR");
    const int saved = errno;
    char path[4096];
    ssize_t n = 0;
    if (dir && snprintf(path, sizeof(path), "%s/%d.%s", dir, (int)getpid(), part) < (int)sizeof(path))
        n = readlink(path, out, WORD_SIZE - 1);
    out[n < 0 ? 0 : n] = '\0';
    errno = saved;
    return out;
}

static bool disk_is(const char *state)
{
    char word[WORD_SIZE];
    return strcmp(word_of("disk", word), state) == 0;
}

/* Returns false, with errno, if the call is to fail. */
static bool disk_answers(size_t written)
{
    for (int ms = 0; disk_is("hung") || (ms < SLOW_MS && disk_is("slow")); ms += 5 * STEP_MS)
        usleep(5 * STEP_MS * 1000);
    const int error = disk_is("refusing") ? EIO : written > PAGE_BYTES && disk_is("full") ? ENOSPC : 0;
    errno = error ?: errno;
    return !error;
}

/* A daemon asks for the time far more often than the link changes. */
static long seconds_ahead(time_t now)
{
    static _Atomic long ahead, looked;
    char word[WORD_SIZE];
    if (looked != now) {
        looked = now;
        ahead = strtol(word_of("clock", word), NULL, 10);
    }
    return ahead;
}

int clock_gettime(clockid_t clock, struct timespec *ret)
{
    int r = (int)syscall(SYS_clock_gettime, clock, ret);
    const char *fixed = r == 0 && clock == CLOCK_REALTIME ? getenv("ODD_CLOCK") : NULL;
    if (r == 0 && clock == CLOCK_REALTIME)
        ret->tv_sec += fixed ? strtol(fixed, NULL, 10) : seconds_ahead(ret->tv_sec);
    return r;
}

int fdatasync(int fd)
{
    const char *path = getenv("ODD_DISK");
    struct stat st;
    for (off_t ms = 0; path && stat(path, &st) == 0 && ms < st.st_size; ms += STEP_MS)
        usleep(STEP_MS * 1000);
    return disk_answers(0) ? (int)syscall(SYS_fdatasync, fd) : -1;
}

ssize_t pread(int fd, void *p, size_t n, off_t offset)
{
    return disk_answers(0) ? syscall(SYS_pread64, fd, p, n, offset) : -1;
}

ssize_t pwrite(int fd, const void *p, size_t n, off_t offset)
{
    return disk_answers(n) ? syscall(SYS_pwrite64, fd, p, n, offset) : -1;
}

int statvfs(const char *path, struct statvfs *ret)
{
    const int r = REAL(statvfs)(path, ret);
    if (r == 0 && disk_is("full"))
        ret->f_bavail = ret->f_bfree = 0;
    return r;
}

int fstatvfs(int fd, struct statvfs *ret)
{
    const int r = REAL(fstatvfs)(fd, ret);
    if (r == 0 && disk_is("full"))
        ret->f_bavail = ret->f_bfree = 0;
    return r;
}

int connect(int fd, __CONST_SOCKADDR_ARG to, socklen_t n)
{
    const struct sockaddr *address = to.__sockaddr__;
    char word[WORD_SIZE], *rest;
    struct sockaddr_in other;
    const long from = strtol(word_of("route", word), &rest, 10);
    if (from && address->sa_family == AF_INET && n == sizeof(other)) {
        memcpy(&other, address, n);
        if (ntohs(other.sin_port) == from)
            other.sin_port = htons((uint16_t)strtol(rest + 1, NULL, 10));
        return (int)syscall(SYS_connect, fd, &other, n);
    }
    return (int)syscall(SYS_connect, fd, address, n);
}
