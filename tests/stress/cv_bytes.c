/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv-bytes [OPTION...] make|read|write DIR FILES BYTES: loads whose every byte is compared, with FILES files of up to
 * BYTES.
 *
 *      make        the tree that `read` expects, with the same seed, FILES and BYTES: on the disk or bucket behind an attachment
 *      read        read it: in order and anywhere, by calls and mappings, with files closed and opened again
 *      write       write, read, truncate, rename, link and delete files that all threads share
 *
 *      -s SEED     -t SECONDS     -j THREADS
 *      -i NUMBER   of the first file, so that the bytes of two loads differ
 *      -k COUNT    (read) files each thread keeps open
 *      -e DIR      (write) the same directory by another mount: files are read there, too
 *      -f          the mount may end and come back: errors are forgiven, lost and wrong bytes are not
 *      -n          (write) make no hard links
 *
 * Ends with 0, or with 1 and lines that begin with WRONG. A call that takes longer than HANGS_MS is wrong, too.
 */
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/stress/content.h"
#include "tests/stress/load.h"

#define HANGS_MS 90000

static struct actor *actors;
static pthread_barrier_t all_ended;
static _Atomic uint32_t running;
static bool writes;

static void actor_init(struct actor *a, uint32_t i)
{
    a->rng.state = load.seed * 7919 + i;
    a->capacity = load.bytes > LOAD_PIECE ? load.bytes : LOAD_PIECE;
    a->copy = memfd_create("copy", MFD_CLOEXEC);
    if (a->copy < 0 || posix_memalign((void **)&a->buf, 4096, a->capacity) != 0) {
        perror("cv-bytes");
        exit(1);
    }
}

static void *run(void *arg)
{
    struct actor *a = arg;
    if (writes) {
        write_run(a);
        a->since_ms = 0;
        pthread_barrier_wait(&all_ended);
        write_end(a, (uint32_t)(a - actors));
    } else {
        tree_read(a);
    }
    running--;
    return NULL;
}

static void stop(int signal)
{
    load.over = true;
}

/* Until the time is up; then the threads come to their end. What hangs is named and ends the program. */
static void watch(void)
{
    uint64_t end = clock_ms() + load.seconds * 1000;
    for (; running > 0; usleep(20000)) {
        if (clock_ms() >= end)
            load.over = true;
        for (uint32_t i = 0; i < load.threads; i++) {
            uint64_t since = actors[i].since_ms;
            if (since == 0 || clock_ms() < since + HANGS_MS)
                continue;
            printf("WRONG hangs for %d s: %s '%s'\n", HANGS_MS / 1000, actors[i].doing, actors[i].path);
            fflush(stdout);
            _exit(1);
        }
    }
}

static int run_all(void)
{
    if (writes) {
        int r = write_start(&actors[0]);
        if (r < 0) {
            fprintf(stderr, "cv-bytes: '%s': %s\n", load.dir, strerror(-r));
            return 1;
        }
    }
    pthread_t threads[load.threads];
    running = load.threads;
    pthread_barrier_init(&all_ended, NULL, load.threads);
    for (uint32_t i = 0; i < load.threads; i++)
        pthread_create(&threads[i], NULL, run, &actors[i]);
    watch();
    for (uint32_t i = 0; i < load.threads; i++)
        pthread_join(threads[i], NULL);
    return load.faults > 0;
}

static bool parse(int argc, char **argv)
{
    load = (struct load){.seed = 1, .seconds = 10, .threads = 4, .first = 1, .keep = 16};
    for (int c; (c = getopt(argc, argv, "s:t:j:i:k:e:fn")) != -1;) {
        uint64_t n = optarg ? strtoull(optarg, NULL, 10) : 0;
        switch (c) {
        case 's': load.seed = n; break;
        case 't': load.seconds = n; break;
        case 'j': load.threads = (uint32_t)n; break;
        case 'i': load.first = (uint32_t)n; break;
        case 'k': load.keep = (uint32_t)n; break;
        case 'e': load.elsewhere = optarg; break;
        case 'f': load.forgive = true; break;
        case 'n': load.no_links = true; break;
        default: return false;
        }
    }
    if (optind + 4 != argc)
        return false;
    load.dir = argv[optind + 1];
    load.files = (uint32_t)strtoull(argv[optind + 2], NULL, 10);
    load.bytes = strtoull(argv[optind + 3], NULL, 10);
    return load.threads > 0 && load.keep > 0 && load.files > 0 && load.first > 0 &&
           load.first + load.files <= CONTENT_FILES_MAX && load.bytes >= 4096 && load.bytes <= 1 << 30;
}

int main(int argc, char **argv)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    const char *what = parse(argc, argv) ? argv[optind] : "";
    writes = strcmp(what, "write") == 0;
    if (!writes && strcmp(what, "make") != 0 && strcmp(what, "read") != 0) {
        fprintf(stderr, "usage: cv-bytes [-s SEED] [-t SECONDS] [-j THREADS] [-i NUMBER] [-k COUNT] [-e DIR] [-f] "
                        "make|read|write DIR FILES BYTES\n");
        return 2;
    }
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        setrlimit(RLIMIT_NOFILE, &limit);
    }
    signal(SIGTERM, stop);
    actors = calloc(load.threads, sizeof(*actors));
    for (uint32_t i = 0; i < load.threads; i++)
        actor_init(&actors[i], i);
    if (strcmp(what, "make") == 0) {
        int r = tree_make(&actors[0]);
        if (r < 0)
            fprintf(stderr, "cv-bytes: '%s': %s\n", load.dir, strerror(-r));
        return r < 0;
    }
    int status = run_all();
    printf("%s '%s' with seed %llu: %llu operations, %llu errors, %llu faults\n", what, load.dir,
           (unsigned long long)load.seed, (unsigned long long)load.operations, (unsigned long long)load.errors,
           (unsigned long long)load.faults);
    return status;
}
