/* SPDX-License-Identifier: Apache-2.0 */
/* Lets surplus channel threads sleep: see cvfs_readers.h. */
#include "base/clock.h"
#include "fuse/request/cvfs_readers.h"

#define NEEDED_NS (20 * NS_PER_MS)

void cvfs_readers_init(struct cvfs_readers *c)
{
    *c = (struct cvfs_readers){.lock = PTHREAD_MUTEX_INITIALIZER, .called = PTHREAD_COND_INITIALIZER};
}

bool cvfs_readers_may_rest(const struct cvfs_readers *c)
{
    return c->reading && !c->stopping && clock_ns() > c->needed_until_ns;
}

/* Sleeps while this thread is not needed. A thread raises c->resting before it checks again whether it may sleep. A
 * waker changes that condition before it reads c->resting. So no wake-up is lost. */
void cvfs_readers_rest(struct cvfs_readers *c)
{
    if (!cvfs_readers_may_rest(c))
        return;
    pthread_mutex_lock(&c->lock);
    c->resting++;
    while (cvfs_readers_may_rest(c))
        pthread_cond_wait(&c->called, &c->lock);
    c->resting--;
    pthread_mutex_unlock(&c->lock);
}

static void wake_all(struct cvfs_readers *c)
{
    if (!c->resting)
        return;
    pthread_mutex_lock(&c->lock);
    pthread_cond_broadcast(&c->called);
    pthread_mutex_unlock(&c->lock);
}

void cvfs_readers_call(struct cvfs_readers *c, uint64_t now_ns)
{
    if (c->needed_until_ns < now_ns + NEEDED_NS / 2)
        c->needed_until_ns = now_ns + NEEDED_NS;
    wake_all(c);
}

void cvfs_readers_note_caller(struct cvfs_readers *c, uint32_t pid)
{
    if (pid && atomic_exchange_explicit(&c->last_pid, pid, memory_order_relaxed) != pid)
        cvfs_readers_call(c, clock_ns());
}

void cvfs_readers_stop(struct cvfs_readers *c)
{
    c->stopping = true;
    wake_all(c);
}
