/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures reading one large file in any file system, for tests/bench/figures-mount.
 *
 *     cv-large FILE STEP...
 *
 * Each step opens the file anew, and prints its name and MiB/s. "forget" only drops the file's pages from the kernel.
 */
#include <err.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/clock.h"

#define LARGE   (256u << 10)
#define PAGE    4096u
#define RANDOM  8192u /* reads */
#define SCATTER 2654435761u

static _Alignas(PAGE) char buffer[LARGE];

static void read_at(int fd, size_t n, uint64_t at)
{
    if (pread(fd, buffer, n, (off_t)at) != (ssize_t)n)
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

static uint64_t mapped(int fd, uint64_t size)
{
    char *p = mmap(NULL, size, PROT_READ, MAP_SHARED, fd, 0);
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
    {"forget", forget, 0},
};

static void measure(const char *path, const struct step *s)
{
    struct stat st;
    uint64_t began_ns = clock_ns();
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC | s->flags);
    if (fd < 0 || fstat(fd, &st) < 0)
        err(1, "%s", path);
    if (st.st_size < LARGE || st.st_size % LARGE)
        errx(1, "%s: the size must be a multiple of 256 KiB", path);
    uint64_t bytes = s->run(fd, (uint64_t)st.st_size);
    if (bytes)
        printf("%s %.0f\n", s->name, (double)bytes / (1 << 20) * NS_PER_S / (double)(clock_ns() - began_ns));
}

int main(int argc, char **argv)
{
    if (argc < 3)
        errx(2, "usage: cv-large FILE read|direct|random|mmap|forget...");
    for (int i = 2; i < argc; i++) {
        const struct step *s = steps;
        while (strcmp(s->name, argv[i]) != 0)
            if (++s == steps + array_size(steps))
                errx(2, "unknown step '%s'", argv[i]);
        measure(argv[1], s);
    }
    return 0;
}
