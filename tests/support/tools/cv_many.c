/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Many writers and readers at once, for tests/bench/figures-mount and tests/system/mount/memory.bats.
 *
 *     cv-many DIR FILES THREADS [PID...]
 *
 * The threads write the files, of 2 MiB each, and then read and compare them. Prints MiB/s of both. Then for each
 * process the most MiB that it had: private, shared, of both together, and mapped of other files than programs.
 */
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"

#define FILE_BYTES (2u << 20)
#define READ_BYTES (256u << 10)
#define FILES_MAX  65536u
#define PIDS_MAX   4

enum { PRIVATE, SHARED, BOTH, MAPPED, KINDS };

static const char *directory;
static unsigned long files, threads;
static uint64_t noise[FILE_BYTES / 8 + FILES_MAX]; /* each file begins at its own word */
static pthread_barrier_t together;
static _Atomic unsigned long running;

static void write_file(int fd, const char *content)
{
    if (write(fd, content, FILE_BYTES) != FILE_BYTES)
        err(1, "write");
}

static void read_file(int fd, const char *content)
{
    char buffer[READ_BYTES];
    size_t at = 0;
    for (ssize_t n; (n = read(fd, buffer, sizeof(buffer))) != 0; at += (size_t)n) {
        if (n < 0)
            err(1, "read");
        if (at + (size_t)n > FILE_BYTES || memcmp(buffer, content + at, (size_t)n) != 0)
            errx(1, "wrong bytes from %zu on", at);
    }
    if (at != FILE_BYTES)
        errx(1, "a file ends at %zu", at);
}

static const struct step {
    void (*run)(int fd, const char *content);
    int flags;
} steps[] = {{write_file, O_WRONLY | O_CREAT | O_TRUNC}, {read_file, O_RDONLY}};

static void *work(void *first)
{
    char path[PATH_MAX];
    for (const struct step *s = steps; s < steps + array_size(steps); s++) {
        pthread_barrier_wait(&together);
        for (unsigned long number = *(unsigned long *)first; number < files; number += threads) {
            snprintf(path, sizeof(path), "%s/%lu", directory, number);
            int fd = open(path, s->flags | O_CLOEXEC, 0644);
            if (fd < 0)
                err(1, "open %s", path);
            s->run(fd, (const char *)&noise[number]);
            if (close(fd) < 0)
                err(1, "close %s", path);
        }
        running--;
    }
    return NULL;
}

/* In KiB. */
static void look(const char *pid, long ret[KINDS])
{
    static const char *const names[KINDS] = {[PRIVATE] = "RssAnon:", [SHARED] = "RssShmem:", [MAPPED] = "RssFile:"};
    char text[8192];
    snprintf(text, sizeof(text), "/proc/%s/status", pid);
    int fd cleanup(closep) = open(text, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, text, sizeof(text) - 1);
    if (n < 0)
        err(1, "process %s", pid);
    text[n] = 0;
    for (int kind = 0; kind < KINDS; kind++) {
        const char *line = names[kind] ? strstr(text, names[kind]) : NULL;
        ret[kind] = line ? strtol(line + strlen(names[kind]), NULL, 10) : 0;
    }
    ret[BOTH] = ret[PRIVATE] + ret[SHARED];
}

static void start_threads(void)
{
    static unsigned long firsts[FILES_MAX];
    pthread_attr_t attr;
    pthread_attr_init(&attr);
    pthread_attr_setstacksize(&attr, 4ul * READ_BYTES);
    pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
    pthread_barrier_init(&together, NULL, (unsigned)threads + 1);
    for (unsigned long i = 0; i < threads; i++) {
        pthread_t thread;
        firsts[i] = i;
        if (pthread_create(&thread, &attr, work, &firsts[i]) != 0)
            errx(1, "cannot start thread %lu", i);
    }
    pthread_attr_destroy(&attr);
}

int main(int argc, char **argv)
{
    long before[PIDS_MAX][KINDS] = {}, most[PIDS_MAX][KINDS] = {}, now[KINDS];
    int pids = argc - 4;
    if (pids < 0 || pids > PIDS_MAX)
        errx(2, "usage: cv-many DIR FILES THREADS [PID...]");
    directory = argv[1];
    files = strtoul(argv[2], NULL, 10);
    threads = strtoul(argv[3], NULL, 10);
    if (!threads || threads > files || files > FILES_MAX)
        errx(2, "1 to %u files, and no more threads than files", FILES_MAX);
    for (size_t i = 0; i < array_size(noise); i++)
        noise[i] = hash_u64(i + 1);
    for (int p = 0; p < pids; p++)
        look(argv[4 + p], before[p]);
    start_threads();
    for (size_t step = 0; step < array_size(steps); step++) {
        running = threads;
        uint64_t began_ns = clock_ns();
        for (pthread_barrier_wait(&together); running; nanosleep(&(struct timespec){.tv_nsec = 5 * NS_PER_MS}, NULL))
            for (int p = 0; p < pids; p++) {
                look(argv[4 + p], now);
                now[MAPPED] -= before[p][MAPPED];
                for (int kind = 0; kind < KINDS; kind++)
                    most[p][kind] = max(most[p][kind], now[kind]);
            }
        printf("%s%.0f", step ? " " : "",
               (double)(files * FILE_BYTES >> 20) * NS_PER_S / (double)(clock_ns() - began_ns));
    }
    for (int p = 0; p < pids; p++)
        for (int kind = 0; kind < KINDS; kind++)
            printf(" %ld", most[p][kind] / 1024);
    puts("");
    return 0;
}
