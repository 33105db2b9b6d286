/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes and reads a namespace of any size, 64 requests at a time, and prints how many it did a second. It finds the
 * cluster as cv does. Name N is the empty file /scale/MILLION/THOUSAND/sample-N.jpg.
 *
 *      cv-scale create MILLION                    the million names of that number, from 0 on
 *      cv-scale lookup MILLIONS FIRST COUNT       COUNT look-ups, from FIRST on in one shuffled order of all names
 *      cv-scale list MILLIONS FIRST COUNT         the same with whole directories and their attributes; prints names a second
 */
#include <err.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "client/curvine.h"
#include "wire/meta_flags.h"

#define WIDTH    64
#define THOUSAND 1000ull
#define SHUFFLE  2654435761ull /* a prime above all counts */

struct lane {
    struct curvine_request request;
    char name[256];
};

static struct curvine *cv;
static uint32_t op;
static uint64_t *directories, directory_count, base, end;
static _Atomic uint64_t next, done;
static sem_t ended;

static void must(int r, const char *what)
{
    if (r < 0)
        errx(1, "%s: %s", what, curvine_strerror(r));
}

static void on_done(struct curvine_request *q);

static void submit(struct lane *l, uint64_t directory, uint32_t name_n)
{
    l->request = (struct curvine_request){.op = op,
                                          .inode = directory,
                                          .name = {l->name, name_n},
                                          .mode = S_IFREG | 0644,
                                          .flags = op == CURVINE_READDIR ? READDIR_ATTR : 0,
                                          .done = on_done};
    curvine_submit(cv, &l->request);
}

static void send_next(struct lane *l)
{
    uint64_t n = next++;
    if (n >= end) {
        sem_post(&ended);
    } else if (op == CURVINE_READDIR) {
        submit(l, directories[n * SHUFFLE % directory_count], 0);
    } else {
        n = op == CURVINE_LOOKUP ? n * SHUFFLE % (directory_count * THOUSAND) : n;
        submit(l, directories[n / THOUSAND], (uint32_t)sprintf(l->name, "sample-%010llu.jpg", base + n + 0ull));
    }
}

static void on_done(struct curvine_request *q)
{
    struct lane *l = container_of(q, struct lane, request);
    must(q->result, l->name);
    done += op == CURVINE_READDIR ? q->entry_count : 1;
    if (op != CURVINE_READDIR || q->end || !q->entry_count)
        return send_next(l);
    const struct curvine_text last = q->entries[q->entry_count - 1].name;
    memcpy(l->name, last.p, last.n);
    submit(l, q->inode, last.n);
}

static int add_directory(const struct curvine_dirent *entry, void *arg)
{
    directories[directory_count++] = entry->inode;
    return 0;
}

static void find_million(uint64_t million, bool make)
{
    char path[64];
    const int n = sprintf(path, "/scale/%05llu", million + 0ull);
    if (make)
        must(curvine_mkdirs(cv, path, 0755), path);
    for (unsigned i = 0; make && i < THOUSAND; i++) {
        sprintf(path + n, "/%03u", i);
        must(curvine_mkdir(cv, path, 0755), path);
    }
    path[n] = '\0';
    must(curvine_list_path(cv, NULL, path, NULL, add_directory, NULL), path);
}

int main(int argc, char **argv)
{
    static struct lane lanes[WIDTH];
    const bool create = argc == 3 && strcmp(argv[1], "create") == 0;
    if (!create && (argc != 5 || (strcmp(argv[1], "lookup") != 0 && strcmp(argv[1], "list") != 0)))
        errx(2, "usage: cv-scale create MILLION | lookup MILLIONS FIRST COUNT | list MILLIONS FIRST COUNT");
    const uint64_t millions = strtoull(argv[2], NULL, 10);
    op = create ? CURVINE_MKNOD : strcmp(argv[1], "list") == 0 ? CURVINE_READDIR : CURVINE_LOOKUP;
    base = create ? millions * THOUSAND * THOUSAND : 0;
    next = create ? 0 : strtoull(argv[3], NULL, 10);
    end = next + (create ? THOUSAND * THOUSAND : strtoull(argv[4], NULL, 10));
    if (!(directories = calloc((millions + 1) * THOUSAND, sizeof(*directories))))
        errx(1, "out of memory");
    must(curvine_open(&(struct curvine_options){}, &cv), "connect");
    for (uint64_t i = create ? millions : 0; i < millions + create; i++)
        find_million(i, create);
    if (!directory_count)
        errx(2, "there are no names");

    const uint64_t began_ns = clock_ns();
    sem_init(&ended, 0, 0);
    for (int i = 0; i < WIDTH; i++)
        send_next(&lanes[i]);
    for (int i = 0; i < WIDTH; i++)
        while (sem_wait(&ended) < 0)
            continue;
    printf("%.0f\n", (double)done * 1e9 / (double)(clock_ns() - began_ns));
    curvine_close(cv);
    free(directories);
    return 0;
}
