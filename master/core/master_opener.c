/* SPDX-License-Identifier: Apache-2.0 */
/* A thread that opens the files of the metadata database in the background after the master's start. */
#include "master/core/master_opener.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"

enum { DELAY_S = 1 }; /* wait first, so that the master's start has the disk and the cores to itself */

struct master_opener {
    struct master_core *core;
    struct thread thread;
    uint64_t begin_ns;
};

/* Returns whether the thread continues to open files. The first call waits for DELAY_S. */
static bool should_continue(void *arg)
{
    struct master_opener *o = arg;
    return thread_sleep(&o->thread, o->begin_ns);
}

static void *opener_main(void *arg)
{
    struct master_opener *o = arg;
    int r = master_store_open_files(o->core->store, should_continue, o);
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
    o->begin_ns = clock_ns() + DELAY_S * NS_PER_S;
    int r = thread_start(&o->thread, "opener", opener_main, o);
    if (r < 0) {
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
    thread_join(&o->thread);
    free(o);
    return NULL;
}
