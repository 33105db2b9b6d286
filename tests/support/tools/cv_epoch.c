/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a data set of small files, and reads it as a training job does.
 *
 *     cv-epoch write|link DIR FILES DIRECTORIES
 *     cv-epoch read DIR FILES DIRECTORIES SEED [SECONDS]
 *
 * Files have $FILE_BYTES, by default 16 KiB, and a parent has up to 400 directories. "link" saves room with hard links.
 * "read" opens, reads, checks and closes each file once, in a random order, with 8 threads. It prints files a second,
 * and how many files it has done.
 *
 * A DIR that begins with ':' is read through the library; with $TICKETS set, by tickets. There $WARM epochs may come
 * first. A third number then gives the master requests of the last one.
 *
 * $RANKS ranks divide such an epoch among them, and the third number is their sum. They take turns. Each has a new
 * handle and new tickets, as the loaders of a job have for the files of a new shuffle. With TICKETS=ahead, a rank fills
 * its next 512 tickets at once. With $RANK, only that one of them runs.
 *
 * With $PAUSE set, it prints "paused" after filling tickets and before the last epoch. It then waits until the file
 * $PAUSE exists.
 */
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"
#include "client/curvine.h"
#include "client/curvine_reread.h"

#define BYTES_MAX  (1u << 20)
#define THREADS    8
#define CONTENTS   251u /* different ones */
#define SIBLINGS   400u
#define AHEAD      512u
#define OPEN_RANKS 32u /* that keep their connections */

static const char *top;
static uint32_t files, directories, *order, file_bytes = 16384;
static struct curvine_ticket *tickets; /* of the files, then of the directories; NULL: none */
static _Atomic uint32_t next;
static uint32_t end; /* of the places in the order that the threads work on */
static uint64_t deadline_ns = UINT64_MAX;
static struct curvine *cv;
static void (*step)(uint32_t file, const char *path);

static void path_of(uint32_t file, char path[PATH_MAX])
{
    const uint32_t directory = file % directories;
    snprintf(path, PATH_MAX, "%s/p%03u/d%06u/f%07u", top, directory / SIBLINGS, directory, file);
}

static void write_file(uint32_t file, const char *path)
{
    static _Thread_local char data[BYTES_MAX];
    memset(data, 'x', file_bytes);
    snprintf(data, file_bytes, "%u", file % CONTENTS + 1);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0 || write(fd, data, file_bytes) != file_bytes || close(fd) < 0)
        err(1, "%s", path);
}

static void link_file(uint32_t file, const char *path)
{
    char original[PATH_MAX];
    path_of(file % CONTENTS, original);
    if (link(original, path) < 0)
        write_file(file, path);
}

static long fetch(uint32_t file, const char *path, char *data)
{
    if (cv) {
        struct curvine_request q = {.op = CURVINE_GET, .path = path + 1, .buffer = data, .length = file_bytes};
        if (tickets) {
            q.flags = CURVINE_WITH_TICKET;
            q.value = (struct curvine_text){(const char *)&tickets[file], sizeof(*tickets)};
            q.name = (struct curvine_text){(const char *)&tickets[files + file % directories], sizeof(*tickets)};
        }
        if (curvine_run(cv, &q) < 0)
            errx(1, "%s: %s", path, curvine_strerror(q.result));
        return q.result;
    }
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    const long n = fd < 0 ? -1 : read(fd, data, file_bytes);
    if (n < 0)
        err(1, "%s", path);
    return n;
}

static void read_file(uint32_t file, const char *path)
{
    static _Thread_local char data[BYTES_MAX + 1];
    data[file_bytes - 1] = 0;
    if (fetch(file, path, data) != file_bytes || data[file_bytes - 1] != 'x' ||
        strtoul(data, NULL, 10) != file % CONTENTS + 1)
        errx(1, "%s: wrong content", path);
}

static void *work(void *arg)
{
    char path[PATH_MAX];
    for (uint32_t at; clock_ns() < deadline_ns && (at = next++) < end;) {
        const uint32_t file = order ? order[at] : at;
        path_of(file, path);
        step(file, path);
    }
    return NULL;
}

static void make_directories(void)
{
    char path[PATH_MAX];
    for (uint32_t i = 0; i < directories; i++) {
        path_of(i, path);
        for (char *slash = path + strlen(top); slash; slash = strchr(slash + 1, '/')) {
            *slash = 0;
            (void)mkdir(path, 0755);
            *slash = '/';
        }
    }
}

static void shuffle(uint64_t seed)
{
    if (!order && !(order = calloc(files, sizeof(*order))))
        err(1, "the order");
    for (uint32_t i = 0; i < files; i++) {
        const uint64_t other = hash_u64(seed << 32 | i) % (i + 1ull);
        order[i] = order[other];
        order[other] = i;
    }
}

static void run_threads(uint32_t from, uint32_t to)
{
    pthread_t threads[THREADS];
    next = from;
    end = to;
    for (unsigned i = 0; i < THREADS; i++)
        if (pthread_create(&threads[i], NULL, work, NULL) != 0)
            errx(1, "cannot start a thread");
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
}

static uint64_t master_requests(void)
{
    struct curvine_counters c = {};
    if (cv)
        curvine_get_counters(cv, &c, sizeof(c));
    return c.master_requests;
}

static void open_handle(void)
{
    const struct curvine_options options = {.features = CURVINE_CACHE_NAMES};
    int r = curvine_open(&options, &cv);
    if (r < 0)
        errx(1, "connect: %s", curvine_strerror(r));
}

static void make_tickets(void)
{
    free(tickets);
    if (getenv("TICKETS") && !(tickets = calloc((size_t)files + directories, sizeof(*tickets))))
        err(1, "the tickets");
}

static void fill_tickets(uint32_t from, uint32_t to)
{
    static struct curvine_sample samples[AHEAD];
    static char paths[AHEAD * PATH_MAX];
    char *at = paths, path[PATH_MAX];
    for (uint32_t i = from; i < to; i++) {
        samples[i - from] = (struct curvine_sample){order[i], files + order[i] % directories};
        path_of(order[i], path);
        at = stpcpy(at, path + 1) + 1;
    }
    struct curvine_request q = {.op = CURVINE_GET,
                                .flags = CURVINE_FILL_TICKETS,
                                .path = "/",
                                .path2 = paths,
                                .name = {(const char *)samples, (to - from) * (uint32_t)sizeof(*samples)},
                                .buffer = tickets,
                                .size = (uint64_t)files + directories};
    if (curvine_run(cv, &q) < 0)
        errx(1, "fill tickets: %s", curvine_strerror(q.result));
}

static void pause_if_asked(void)
{
    const char *file = getenv("PAUSE");
    if (file)
        dprintf(STDOUT_FILENO, "paused\n");
    while (file && access(file, F_OK) < 0)
        usleep(10000);
}

static void read_as_ranks(uint32_t ranks)
{
    struct curvine *handles[OPEN_RANKS] = {};
    const bool fills = strcmp(getenv("TICKETS") ?: "", "ahead") == 0;
    const uint64_t began_ns = clock_ns();
    uint64_t requests = 0;
    const uint64_t first = strtoull(getenv("RANK") ?: "0", NULL, 10);
    for (uint64_t rank = first; rank < (getenv("RANK") ? first + 1 : ranks); rank++) {
        const uint32_t last = (uint32_t)((rank + 1) * files / ranks);
        curvine_close(handles[rank % OPEN_RANKS]);
        open_handle();
        handles[rank % OPEN_RANKS] = cv;
        make_tickets();
        for (uint32_t from = (uint32_t)(rank * files / ranks); from < last; from += AHEAD) {
            if (fills)
                fill_tickets(from, min(from + AHEAD, last));
            pause_if_asked();
            run_threads(from, min(from + AHEAD, last));
        }
        requests += master_requests();
    }
    printf("%.0f %u %llu\n", files * 1e9 / (double)(clock_ns() - began_ns), files, (unsigned long long)requests);
    for (unsigned i = 0; i < OPEN_RANKS; i++)
        curvine_close(handles[i]);
}

int main(int argc, char **argv)
{
    if (argc == 5)
        step = strcmp(argv[1], "write") == 0 ? write_file : strcmp(argv[1], "link") == 0 ? link_file : NULL;
    else if (argc > 5 && strcmp(argv[1], "read") == 0)
        step = read_file;
    if (!step || !(files = (uint32_t)atoi(argv[3])) || !(directories = (uint32_t)atoi(argv[4])))
        errx(2, "usage: cv-epoch write|link|read DIR FILES DIRECTORIES [SEED [SECONDS]]");
    top = argv[2];
    if (getenv("FILE_BYTES") && ((file_bytes = (uint32_t)atoi(getenv("FILE_BYTES"))) < 8 || file_bytes > BYTES_MAX))
        errx(2, "FILE_BYTES: give a number from 8 to %u", BYTES_MAX);
    step == read_file ? shuffle(strtoull(argv[5], NULL, 10)) : make_directories();
    const int ranks = *top == ':' && step == read_file ? atoi(getenv("RANKS") ?: "0") : 0;
    if (ranks > 0) {
        read_as_ranks((uint32_t)ranks);
        return 0;
    }
    make_tickets();
    if (*top == ':')
        open_handle();
    const int warm = cv && getenv("WARM") ? atoi(getenv("WARM")) : 0;
    for (int i = 0; i < warm; i++) {
        run_threads(0, files);
        shuffle(order[0] + (uint64_t)i);
    }
    pause_if_asked();
    const uint64_t asked = master_requests(), began_ns = clock_ns();
    if (argc > 6)
        deadline_ns = began_ns + strtoull(argv[6], NULL, 10) * NS_PER_S;
    run_threads(0, files);
    const uint32_t done = min((uint32_t)next, files);
    printf("%.0f %u", done * 1e9 / (double)(clock_ns() - began_ns), done);
    if (warm)
        printf(" %llu", (unsigned long long)(master_requests() - asked));
    printf("\n");
    curvine_close(cv);
    return 0;
}
