/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/stress/load.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/stress/content.h"

#define FAULTS_SAID 4

struct load load;

uint32_t load_below(struct actor *a, uint64_t n)
{
    return n ? prng_below(&a->rng, (uint32_t)n) : 0;
}

bool load_chance(struct actor *a, uint32_t percent)
{
    return prng_below(&a->rng, 100) < percent;
}

bool load_ended(void)
{
    return load.over;
}

void load_doing(struct actor *a, const char *what, const char *path)
{
    if (path != a->path)
        snprintf(a->path, sizeof(a->path), "%s", path);
    a->doing = what;
    a->since_ms = clock_ms();
    load.operations++;
}

void load_note(struct actor *a, const char *what, uint64_t from, uint64_t to)
{
    struct history *h = a->history;
    if (!h)
        return;
    uint32_t i = h->count++ % HISTORY_MAX;
    h->steps[i].ms = clock_ms();
    h->steps[i].what = what;
    h->steps[i].from = from;
    h->steps[i].to = to;
}

static void tell_history(const struct history *h)
{
    uint64_t now = clock_ms();
    uint32_t count = h->count;
    for (uint32_t i = count > HISTORY_MAX ? count - HISTORY_MAX : 0; i < count; i++)
        printf("  %6llu ms before: %-28s %llu to %llu\n", (unsigned long long)(now - h->steps[i % HISTORY_MAX].ms),
               h->steps[i % HISTORY_MAX].what, (unsigned long long)h->steps[i % HISTORY_MAX].from,
               (unsigned long long)h->steps[i % HISTORY_MAX].to);
}

void load_fault(struct actor *a, const char *format, ...)
{
    load.over = true;
    if (load.faults++ >= FAULTS_SAID)
        return;
    char text[400], when[32];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    uint64_t now = clock_wall_ns();
    time_t seconds = (time_t)(now / NS_PER_S);
    struct tm tm;
    strftime(when, sizeof(when), "%H:%M:%S", gmtime_r(&seconds, &tm));
    flockfile(stdout);
    printf("WRONG %s.%03u %s '%s': %s\n", when, (unsigned)(now % NS_PER_S / NS_PER_MS), a->doing, a->path, text);
    if (a->history)
        tell_history(a->history);
    funlockfile(stdout);
}

bool load_error(struct actor *a, const char *call)
{
    int error = errno;
    load.errors++;
    if (load.forgive)
        usleep(20000);
    else
        load_fault(a, "%s: %s", call, strerror(error));
    return false;
}

static bool compare(struct actor *a, const struct content *c, uint64_t at, size_t n)
{
    char why[300];
    if (content_check(c, at, a->buf, n, why, sizeof(why)))
        return true;
    load_fault(a, "%s", why);
    return false;
}

bool load_read(struct actor *a, int fd, const struct content *c, uint64_t at, size_t n)
{
    uint64_t size = content_size(c);
    if (n > a->capacity)
        n = a->capacity;
    load_note(a, "read", at, at + n);
    ssize_t got = pread(fd, a->buf, n, (off_t)at);
    if (got < 0)
        return load_error(a, "read");
    size_t want = at >= size ? 0 : size - at < n ? size - at : n;
    if (load.forgive && got > 0 && (size_t)got < want) { /* what came before an error: it is told who reads on */
        ssize_t more = pread(fd, (char *)a->buf + got, want - (size_t)got, (off_t)at + got);
        if (more < 0)
            return load_error(a, "read");
        got += more;
    }
    if ((size_t)got != want) {
        load_fault(a, "a read of %zu bytes at %llu gave %zd, not %zu: the file has %llu", n, (unsigned long long)at,
                   got, want, (unsigned long long)size);
        return false;
    }
    return compare(a, c, at, want);
}

bool load_read_all(struct actor *a, int fd, const struct content *c)
{
    size_t step = 4096u << load_below(a, 9);
    uint64_t at = 0, size = content_size(c);
    for (; at < size; at += step) {
        a->since_ms = clock_ms();
        if (!load_read(a, fd, c, at, step))
            return false;
    }
    return load_read(a, fd, c, at, 4096);
}

bool load_read_map(struct actor *a, int fd, const struct content *c, uint64_t at, size_t n)
{
    uint64_t size = content_size(c);
    at &= ~4095ull;
    if (at >= size)
        return true;
    if (n > a->capacity)
        n = a->capacity;
    if (n > size - at)
        n = size - at;
    load_note(a, "read by a mapping", at, at + n);
    void *map = mmap(NULL, n, PROT_READ, MAP_SHARED, fd, (off_t)at);
    if (map == MAP_FAILED)
        return load_error(a, "mmap");
    ssize_t copied = pwrite(a->copy, map, n, 0);
    bool good = copied == (ssize_t)n && pread(a->copy, a->buf, n, 0) == (ssize_t)n;
    if (!good) {
        errno = copied < 0 ? errno : EFAULT;
        load_error(a, "touch a mapping");
    }
    munmap(map, n);
    return good && compare(a, c, at, n);
}
