/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv-names MASTERS DIR COUNT: makes the directory and COUNT empty files in it, name-0000000 and on, 64 at a time: for
 * tests of what large directories cost.
 */
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "client/curvine.h"

#define WIDTH 64

struct lane {
    struct curvine_request request;
    char name[32];
};

static struct curvine *cv;
static uint64_t directory;
static unsigned long count;
static _Atomic unsigned long next, failed;
static sem_t ended;

static void on_done(struct curvine_request *q);

/* The lane's next file; without one left it ends. */
static void send_next(struct lane *l)
{
    unsigned long n = next++;
    if (n >= count) {
        sem_post(&ended);
        return;
    }
    int length = snprintf(l->name, sizeof(l->name), "name-%07lu", n);
    l->request = (struct curvine_request){
        .op = CURVINE_MKNOD,
        .inode = directory,
        .name = {l->name, (uint32_t)length},
        .mode = S_IFREG | 0644,
        .done = on_done,
    };
    curvine_submit(cv, &l->request);
}

static void on_done(struct curvine_request *q)
{
    failed += q->result < 0;
    send_next(container_of(q, struct lane, request));
}

int main(int argc, char **argv)
{
    static struct lane lanes[WIDTH];
    if (argc != 4 || (count = strtoul(argv[3], NULL, 10)) == 0) {
        fprintf(stderr, "usage: cv-names MASTERS DIR COUNT\n");
        return 2;
    }
    int r = curvine_open(&(struct curvine_options){.masters = argv[1]}, &cv);
    if (r == 0)
        r = curvine_mkdirs(cv, argv[2], 0755);
    if (r == 0)
        r = curvine_resolve(cv, argv[2], 0, &directory, NULL);
    if (r < 0) {
        fprintf(stderr, "cv-names: %s: %s\n", argv[2], curvine_strerror(r));
        return 1;
    }
    sem_init(&ended, 0, 0);
    for (int i = 0; i < WIDTH; i++)
        send_next(&lanes[i]);
    for (int i = 0; i < WIDTH; i++)
        while (sem_wait(&ended) < 0)
            ;
    curvine_close(cv);
    if (failed)
        fprintf(stderr, "cv-names: %lu of %lu could not be made\n", failed, count);
    return failed != 0;
}
