/* SPDX-License-Identifier: Apache-2.0 */
/* Named threads and timed waits (thread.h). */
#include "base/thread.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/old_glibc.h"

#define POLL_NS                                                                                                        \
    (60 * NS_PER_S) /* the longest single wait, since a wait does not count time while the host is suspended */

struct launch {
    char name[16];
    void *(*run)(void *arg);
    void *arg;
};

static void *launch(void *arg)
{
    const struct launch l = *(struct launch *)arg;
    free(arg);
    pthread_setname_np(pthread_self(), l.name);
    return l.run(l.arg);
}

int thread_spawn(const char *name, size_t stack_bytes, void *(*run)(void *arg), void *arg, pthread_t *ret)
{
    pthread_t detached;
    pthread_attr_t attr;
    struct launch *l = malloc(sizeof(*l));
    if (!l)
        return -ENOMEM;
    *l = (struct launch){.run = run, .arg = arg};
    snprintf(l->name, sizeof(l->name), "%s", name);
    pthread_attr_init(&attr);
    if (stack_bytes)
        pthread_attr_setstacksize(&attr, stack_bytes);
    if (!ret)
        pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
    int r = pthread_create(ret ?: &detached, &attr, launch, l);
    pthread_attr_destroy(&attr);
    if (r)
        free(l);
    return -r;
}

int thread_start(struct thread *t, const char *name, void *(*run)(void *arg), void *arg)
{
    assert(!t->running);
    int r = thread_spawn(name, t->stack_bytes, run, arg, &t->id);
    t->running = r == 0;
    return r;
}

void thread_wake(struct thread *t)
{
    pthread_mutex_lock(&t->lock);
    t->woken = true;
    pthread_cond_broadcast(&t->changed);
    pthread_mutex_unlock(&t->lock);
}

void thread_stop(struct thread *t)
{
    t->stopping = true;
    thread_wake(t);
}

void thread_join(struct thread *t)
{
    thread_stop(t);
    if (t->running)
        pthread_join(t->id, NULL);
    t->running = false;
}

static bool wait_until(struct thread *t, uint64_t until_ns, bool wakes)
{
    pthread_mutex_lock(&t->lock);
    for (uint64_t now; !t->stopping && !(wakes && t->woken) && (now = clock_ns()) < until_ns;)
        thread_cond_wait(&t->changed, &t->lock, min(until_ns, now + POLL_NS));
    t->woken &= !wakes;
    pthread_mutex_unlock(&t->lock);
    return !t->stopping;
}

bool thread_rest(struct thread *t, uint64_t until_ns)
{
    return wait_until(t, until_ns, true);
}

bool thread_sleep(struct thread *t, uint64_t until_ns)
{
    return wait_until(t, until_ns, false);
}

/* Converts a deadline to CLOCK_MONOTONIC, because the C library cannot wait by the clock of clock_ns(). */
static struct timespec monotonic(uint64_t until_ns)
{
    uint64_t left_ns = until_ns - min(clock_ns(), until_ns);
    return ns_to_timespec(clock_read(CLOCK_MONOTONIC) + min(left_ns, (uint64_t)INT64_MAX / 2));
}

bool thread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t until_ns)
{
    const struct timespec until = monotonic(until_ns);
    return pthread_cond_clockwait(cond, lock, CLOCK_MONOTONIC, &until) != ETIMEDOUT;
}

bool thread_sem_wait(sem_t *sem, uint64_t until_ns)
{
    const struct timespec until = monotonic(until_ns);
    while (sem_clockwait(sem, CLOCK_MONOTONIC, &until) < 0)
        if (errno != EINTR)
            return false;
    sem_getvalue(sem,
                 &(int){0}); /* the thread sanitizer knows this call as a synchronisation, but not sem_clockwait() */
    return true;
}

bool thread_mutex_lock(pthread_mutex_t *lock, uint64_t until_ns)
{
#ifdef __SANITIZE_THREAD__ /* the sanitizer of gcc 12 does not intercept pthread_mutex_clocklock() */
    while (pthread_mutex_trylock(lock) != 0) {
        if (clock_ns() >= until_ns)
            return false;
        nanosleep(&(struct timespec){.tv_nsec = 100000}, NULL);
    }
    return true;
#else
    const struct timespec until = monotonic(until_ns);
    return pthread_mutex_clocklock(lock, CLOCK_MONOTONIC, &until) == 0;
#endif
}
