/* SPDX-License-Identifier: Apache-2.0 */
#include "meta/master/master_opener.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <time.h>

#include "base/error.h"

enum { DELAY_S = 1 }; /* the start has the disk and the cores first */

struct master_opener {
    struct master_core *core;
    pthread_t thread;
    struct timespec begin;
    sem_t stop;
};

/* Only the first call waits. */
static bool go_on(void *arg)
{
    struct master_opener *o = arg;
    while (sem_clockwait(&o->stop, CLOCK_MONOTONIC, &o->begin) < 0)
        if (errno != EINTR)
            return true;
    return false;
}

static void *opener_main(void *arg)
{
    struct master_opener *o = arg;
    pthread_setname_np(pthread_self(), "opener");
    int r = master_store_open_files(o->core->store, go_on, o);
    if (r == -EIO || r == -CV_BAD_CHECKSUM)
        (void)master_core_damaged(o->core, r);
    return NULL;
}

int master_opener_start(struct master_core *core, struct master_opener **ret)
{
    struct master_opener *o = calloc(1, sizeof(*o));
    if (!o)
        return -ENOMEM;
    o->core = core;
    clock_gettime(CLOCK_MONOTONIC, &o->begin);
    o->begin.tv_sec += DELAY_S;
    sem_init(&o->stop, 0, 0);
    int r = -pthread_create(&o->thread, NULL, opener_main, o);
    if (r < 0) {
        sem_destroy(&o->stop);
        free(o);
        return r;
    }
    *ret = o;
    return 0;
}

struct master_opener *master_opener_stop(struct master_opener *o)
{
    if (!o)
        return NULL;
    sem_post(&o->stop);
    pthread_join(o->thread, NULL);
    sem_destroy(&o->stop);
    free(o);
    return NULL;
}
