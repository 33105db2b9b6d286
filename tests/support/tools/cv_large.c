/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures reading one large file in any file system, for tests/bench/figures-mount.
 *
 *     cv-large [-t THREADS] FILE STEP...
 *
 * Each step opens the file anew, and prints its name and MiB/s. "forget" only drops the file's pages from the kernel.
 * Each thread opens the file itself, and gets an equal slice. "random" reads 4 KiB, and "shuffled" each 256 KiB once,
 * with O_DIRECT.
 */
#include <err.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/thread.h"

#define LARGE   (256u << 10)
#define PAGE    4096u
#define RANDOM  8192u /* reads */
#define SCATTER 2654435761u

#define THREADS_MAX 1024u

static _Thread_local char *buffer;
static _Thread_local uint64_t start; /* of the slice */
static unsigned long threads = 1;

static void read_at(int fd, size_t n, uint64_t at)
{
    if (pread(fd, buffer, n, (off_t)(start + at)) != (ssize_t)n)
        err(1, "read at %llu", (unsigned long long)at);
}

/* Each step returns the bytes that it has read. */
static uint64_t in_sequence(int fd, uint64_t size)
{
    for (uint64_t at = 0; at < size; at += LARGE)
        read_at(fd, LARGE, at);
    return size;
}

static uint64_t at_random(int fd, uint64_t size)
{
    for (uint64_t i = 0; i < RANDOM; i++)
        read_at(fd, PAGE, i * SCATTER % (size / PAGE) * PAGE);
    return (uint64_t)RANDOM * PAGE;
}

static uint64_t shuffled(int fd, uint64_t size)
{
    for (uint64_t i = 0; i < size / LARGE; i++)
        read_at(fd, LARGE, i * SCATTER % (size / LARGE) * LARGE); /* a prime, so no place comes twice */
    return size;
}

static uint64_t mapped(int fd, uint64_t size)
{
    char *p = mmap(NULL, size, PROT_READ, MAP_SHARED, fd, (off_t)start);
    if (p == MAP_FAILED)
        err(1, "mmap");
    for (uint64_t at = 0; at < size; at += PAGE)
        (void)*(volatile char *)(p + at);
    munmap(p, size);
    return size;
}

static uint64_t forget(int fd, uint64_t size)
{
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return 0;
}

static const struct step {
    const char *name;
    uint64_t (*run)(int fd, uint64_t size);
    int flags;
} steps[] = {
    {"read", in_sequence, 0}, {"direct", in_sequence, O_DIRECT}, {"random", at_random, 0}, {"mmap", mapped, 0},
    {"forget", forget, 0},    {"shuffled", shuffled, O_DIRECT},
};

struct slice {
    struct thread thread;
    const char *path;
    const struct step *step;
    uint64_t number, bytes;
};

static void *read_slice(void *arg)
{
    struct slice *s = arg;
    struct stat st;
    int fd cleanup(closep) = open(s->path, O_RDONLY | O_CLOEXEC | s->step->flags);
    if (fd < 0 || fstat(fd, &st) < 0 || !(buffer = aligned_alloc(PAGE, LARGE)))
        err(1, "%s", s->path);
    const uint64_t size = (uint64_t)st.st_size / threads;
    if (size < LARGE || size % LARGE)
        errx(1, "%s: the size must be a multiple of 256 KiB for each thread", s->path);
    start = s->number * size;
    s->bytes = s->step->run(fd, size);
    free(buffer);
    return NULL;
}

static void measure(const char *path, const struct step *step)
{
    static struct slice slices[THREADS_MAX];
    uint64_t began_ns = clock_ns(), bytes = 0;
    for (unsigned long i = 0; i < threads; i++) {
        slices[i] = (struct slice){.path = path, .step = step, .number = i};
        if (thread_start(&slices[i].thread, "reader", read_slice, &slices[i]) < 0)
            errx(1, "cannot start thread %lu", i);
    }
    for (unsigned long i = 0; i < threads; i++) {
        thread_join(&slices[i].thread);
        bytes += slices[i].bytes;
    }
    if (bytes)
        printf("%s %.0f\n", step->name, (double)bytes / (1 << 20) * NS_PER_S / (double)(clock_ns() - began_ns));
}

int main(int argc, char **argv)
{
    if (argc > 2 && strcmp(argv[1], "-t") == 0) {
        threads = strtoul(argv[2], NULL, 10);
        argc -= 2;
        argv += 2;
    }
    if (argc < 3 || !threads || threads > THREADS_MAX)
        errx(2, "usage: cv-large [-t THREADS] FILE read|direct|random|shuffled|mmap|forget...");
    for (int i = 2; i < argc; i++) {
        const struct step *s = steps;
        while (strcmp(s->name, argv[i]) != 0)
            if (++s == steps + array_size(steps))
                errx(2, "unknown step '%s'", argv[i]);
        measure(argv[1], s);
    }
    return 0;
}
