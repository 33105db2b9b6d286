/* SPDX-License-Identifier: Apache-2.0 */
/* A disk that hangs: the next call of one kind does not return before hang_end(). The test then fails the volume, as a
 * probe would. */
#pragma once

#include <pthread.h>
#include <semaphore.h>

#include "base/clock.h"
#include "tests/unit/unit.h"
#include "worker/block/disk/block_io.h"
#include "worker/volume/volume.h"

static struct {
    _Atomic int op;                /* BLOCK_IO_OPS: none */
    _Atomic int passes;            /* so many of them go well first */
    _Atomic int error;             /* the call fails with this, in place of hanging */
    _Atomic unsigned has;          /* threads that hang */
    struct volume *_Atomic volume; /* only the threads of its queue hang; NULL: any */
    const char *_Atomic thread;    /* only threads of this name hang; NULL: any */
    sem_t end;
} hang;

static inline bool hang_serves(struct volume *vol)
{
    bool serves = false;
    pthread_mutex_lock(&vol->queue.lock);
    for (uint32_t i = 0; i < vol->queue.thread_count; i++)
        serves |= pthread_equal(vol->queue.threads[i], pthread_self());
    pthread_mutex_unlock(&vol->queue.lock);
    return serves;
}

/* These threads call the disk by the clock, whatever a test does. */
static inline bool hang_in_background(void)
{
    char name[16] = "";
    pthread_getname_np(pthread_self(), name, sizeof(name));
    if (hang.thread)
        return strcmp(name, hang.thread) != 0;
    return strcmp(name, "maintenance") == 0 || strcmp(name, "flow") == 0;
}

/* The threads of one volume may hang, and nothing has to go on without them. */
static inline int hang_hook(enum block_io_op op)
{
    int wanted = (int)op;
    if (hang.op != wanted || hang_in_background() || (hang.volume && !hang_serves(hang.volume)) || hang.passes-- > 0 ||
        !atomic_compare_exchange_strong(&hang.op, &wanted, BLOCK_IO_OPS))
        return 0;
    if (hang.error)
        return hang.error;
    hang.has++;
    while (sem_wait(&hang.end) < 0)
        ;
    return 0;
}

/* Before any store is used. */
static inline void hang_init(void)
{
    hang.op = BLOCK_IO_OPS;
    sem_init(&hang.end, 0, 0);
    block_io_hook = hang_hook;
}

static inline bool hang_is_woken(struct worker_volumes *v)
{
    pthread_mutex_lock(&v->lock);
    bool woken = v->woken;
    pthread_mutex_unlock(&v->lock);
    return woken;
}

/* The service thread takes a whole turn, so that it has no roster left to write. */
static inline void hang_settle(struct worker_volumes *v)
{
    for (int turn = 0; turn < 3; turn++) {
        pthread_mutex_lock(&v->lock);
        v->woken = true;
        pthread_cond_signal(&v->wake);
        pthread_mutex_unlock(&v->lock);
        until(!hang_is_woken(v));
    }
}

static inline void hang_at(enum block_io_op op, int passes)
{
    hang.passes = passes;
    hang.op = (int)op;
}

/* Where several volumes make that call, in any order. */
static inline void hang_in(struct volume *vol, enum block_io_op op)
{
    hang.volume = vol;
    hang_at(op, 0);
}

static inline void hang_take_out(struct volume *vol)
{
    vol->all->probe_ms = 20;
    ck_assert(volume_hold(vol));
    block_store_fail(vol->store, -ETIMEDOUT, "a test");
    ck_assert(volume_is_out(vol));
    volume_unhold(vol);
}

static inline void hang_end(void)
{
    for (; hang.has; hang.has--)
        sem_post(&hang.end);
}
