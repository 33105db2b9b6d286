/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures operations on small files in any file system, for tests/bench/figures-mount.
 *
 *     cv-small DIR THREADS FILES MS STEP...
 *
 * Each thread works in a new directory of its own below DIR. The first step (create or write) makes FILES files in all,
 * or as many as it can in MS milliseconds. The other steps use those files. Each step prints its name and operations a
 * second.
 */
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"

#define FILE_BYTES  16384
#define THREADS_MAX 64

struct thread {
    pthread_t id;
    int dir;
    uint64_t files, done;
    char name[32]; /* of the current file, and the start of its content */
    char data[FILE_BYTES];
};

static long must(long result, const struct thread *t)
{
    if (result < 0)
        err(1, "%s", t->name);
    return result;
}

static int open_file(struct thread *t, int flags)
{
    return (int)must(openat(t->dir, t->name, flags | O_CLOEXEC, 0644), t);
}

static void step_create(struct thread *t)
{
    must(close(open_file(t, O_WRONLY | O_CREAT | O_EXCL)), t);
}

static void step_write(struct thread *t)
{
    int fd = open_file(t, O_WRONLY | O_CREAT | O_EXCL);
    memcpy(t->data, t->name, sizeof(t->name));
    if (must(write(fd, t->data, FILE_BYTES), t) != FILE_BYTES)
        errx(1, "%s: short write", t->name);
    must(close(fd), t);
}

/* Drop the file from the kernel's page cache. */
static void step_forget(struct thread *t)
{
    int fd = open_file(t, O_RDONLY);
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    close(fd);
}

static void step_read(struct thread *t)
{
    int fd = open_file(t, O_RDONLY);
    if (must(read(fd, t->data, FILE_BYTES), t) != FILE_BYTES || strcmp(t->data, t->name) != 0)
        errx(1, "%s: wrong content", t->name);
    close(fd);
}

static void step_stat(struct thread *t)
{
    struct stat st;
    must(fstatat(t->dir, t->name, &st, 0), t);
}

static void step_open(struct thread *t)
{
    close(open_file(t, O_RDONLY));
}

static void step_remove(struct thread *t)
{
    must(unlinkat(t->dir, t->name, 0), t);
}

static const struct step {
    const char *name;
    void (*run)(struct thread *);
    enum { MAKES_FILES, EACH_ONCE, REPEATS } kind;
} steps[] = {
    {"create", step_create, MAKES_FILES}, {"write", step_write, MAKES_FILES},
    {"forget", step_forget, EACH_ONCE},   {"read", step_read, EACH_ONCE},
    {"stat", step_stat, REPEATS},         {"open", step_open, REPEATS},
    {"remove", step_remove, EACH_ONCE},   {},
};

static const struct step *step;
static uint64_t deadline_ns;

static void *work(void *arg)
{
    struct thread *t = arg;
    t->done = 0;
    do {
        snprintf(t->name, sizeof(t->name), "f%llu", (unsigned long long)(t->done++ % t->files));
        step->run(t);
    } while ((step->kind == REPEATS || t->done < t->files) && (step->kind == EACH_ONCE || clock_ns() < deadline_ns));
    if (step->kind == MAKES_FILES)
        t->files = t->done;
    return NULL;
}

static void measure(struct thread *threads, unsigned count, uint64_t ms)
{
    uint64_t began = clock_ns(), done = 0;
    deadline_ns = began + ms * NS_PER_MS;
    for (unsigned i = 0; i < count; i++)
        if (pthread_create(&threads[i].id, NULL, work, &threads[i]) != 0)
            errx(1, "cannot start a thread");
    for (unsigned i = 0; i < count; i++) {
        pthread_join(threads[i].id, NULL);
        done += threads[i].done;
    }
    printf("%s %.0f\n", step->name, (double)done * 1e9 / (double)(clock_ns() - began));
    fflush(stdout);
}

int main(int argc, char **argv)
{
    static struct thread threads[THREADS_MAX];
    unsigned count = argc > 5 ? (unsigned)atoi(argv[2]) : 0;
    if (count == 0 || count > THREADS_MAX || atoll(argv[3]) < count)
        errx(2, "usage: cv-small DIR THREADS FILES MS create|write [forget|read|stat|open|remove]...");
    if (chdir(argv[1]) < 0)
        err(1, "%s", argv[1]);
    for (unsigned i = 0; i < count; i++) {
        struct thread *t = &threads[i];
        snprintf(t->name, sizeof(t->name), "t%u", i);
        (void)mkdir(t->name, 0755);
        t->dir = (int)must(open(t->name, O_PATH | O_CLOEXEC), t);
        t->files = strtoull(argv[3], NULL, 10) / count;
        memset(t->data, 'x', FILE_BYTES);
    }
    for (int i = 5; i < argc; i++) {
        for (step = steps; strcmp(step->name, argv[i]) != 0;)
            if (!(++step)->name)
                errx(2, "unknown step '%s'", argv[i]);
        measure(threads, count, strtoull(argv[4], NULL, 10));
    }
    return 0;
}
