/* SPDX-License-Identifier: Apache-2.0 */
/* Closes the marked descriptors in a forked child (fork.h). */
#include "io/fork.h"

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/os/descriptors.h"
#include "base/log.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards marked and capacity */
static bool *marked;                                     /* indexed by descriptor: whether a forked child closes it */
static size_t capacity;
static uint32_t generation; /* changes only while the process has one thread */

static void before_fork(void)
{
    pthread_mutex_lock(&lock);
}

static void in_child(void)
{
    generation++;
    descriptors_reset_counts();
    for (size_t fd = 0; fd < capacity; fd++)
        if (marked[fd]) {
            marked[fd] = false;
            close((int)fd);
        }
    fork_unlock();
}

static void watch_forks(void)
{
    int r = -pthread_atfork(before_fork, fork_unlock, in_child);
    if (r < 0)
        log_fatal(r, "pthread_atfork");
}

void fork_lock(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, watch_forks);
    pthread_mutex_lock(&lock);
}

void fork_unlock(void)
{
    pthread_mutex_unlock(&lock);
}

int fork_mark(int fd)
{
    if ((size_t)fd >= capacity) {
        size_t larger = 2 * (size_t)fd + 64;
        bool *more = realloc(marked, larger * sizeof(*more));
        if (!more)
            return -ENOMEM;
        memset(more + capacity, 0, (larger - capacity) * sizeof(*more));
        marked = more;
        capacity = larger;
    }
    marked[fd] = true;
    return 0;
}

void fork_unmark(int fd)
{
    if ((size_t)fd < capacity)
        marked[fd] = false;
}

uint32_t fork_generation(void)
{
    return generation;
}
