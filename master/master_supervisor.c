/* SPDX-License-Identifier: Apache-2.0 */
/* Restarts a master inside its process, after a snapshot was installed or a full disk has free space again. */
#include "master/master_supervisor.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"

enum { SPACE_BYTES = 16 << 20, SPACE_POLL_S = 1 };

struct master_supervisor {
    struct master_config config; /* the master's copy, with the supervisor's callbacks */
    void (*failed)(void *arg, int error);
    void *arg;
    struct thread thread;  /* waking this thread restarts the master */
    _Atomic bool no_space; /* the restart waits for free disk space */

    pthread_rwlock_t master_lock; /* guards master against the supervisor's thread replacing it */
    struct master *master;        /* NULL while no master exists */
};

static void on_failed(void *arg, int error)
{
    struct master_supervisor *k = arg;
    if (k->failed)
        k->failed(k->arg, error);
}

static void on_install(void *arg)
{
    struct master_supervisor *k = arg;
    thread_wake(&k->thread);
}

static void ran_out_of_space(void *arg)
{
    struct master_supervisor *k = arg;
    k->no_space = true;
    thread_wake(&k->thread);
}

/* Returns whether the disk has space for a restart. Opening the database writes a little, and some builds of RocksDB
 * abort if that write fails. */
static bool has_space(const struct master_supervisor *k)
{
    struct statvfs fs;
    return statvfs(k->config.options->dir, &fs) < 0 || (uint64_t)fs.f_bavail * fs.f_frsize >= SPACE_BYTES;
}

/* Frees the master, and waits until the disk has free space. Freeing comes first because another master may have taken
 * over its work. Call without the lock. */
static void wait_for_space(struct master_supervisor *k)
{
    pthread_rwlock_wrlock(&k->master_lock);
    k->master = master_free(k->master);
    pthread_rwlock_unlock(&k->master_lock);
    log_warn(-ENOSPC, "the master waits for room in %s", k->config.options->dir);
    while (thread_sleep(&k->thread, clock_ns() + SPACE_POLL_S * NS_PER_S) && !has_space(k))
        ;
}

/* Frees the master, and creates and starts a new one. The caller holds the write lock. */
static int restart_master(struct master_supervisor *k)
{
    uint64_t began = clock_ns();
    k->master = master_free(k->master);
    int r = master_new(&k->config, &k->master);
    if (r == 0)
        r = master_start(k->master);
    if (r == 0)
        log_info("restarted in %llu ms", (unsigned long long)((clock_ns() - began) / NS_PER_MS));
    return r;
}

static void *thread_main(void *arg)
{
    struct master_supervisor *k = arg;
    while (thread_rest(&k->thread, UINT64_MAX)) {
        if (k->no_space)
            wait_for_space(k);
        if (k->thread.stopping)
            break;
        k->no_space = false;
        pthread_rwlock_wrlock(&k->master_lock);
        int r = restart_master(k);
        pthread_rwlock_unlock(&k->master_lock);
        if (r == -ENOSPC)
            ran_out_of_space(k);
        else if (r < 0)
            on_failed(k, r);
    }
    return NULL;
}

int master_supervisor_new(const struct master_config *config, struct master_supervisor **ret)
{
    struct master_supervisor *k = calloc(1, sizeof(*k));
    if (!k)
        return -ENOMEM;
    k->config = *config;
    k->failed = config->failed;
    k->arg = config->arg;
    k->config.failed = on_failed;
    k->config.install = on_install;
    k->config.no_space = ran_out_of_space;
    k->config.arg = k;
    pthread_rwlock_init(&k->master_lock, NULL);
    int r = has_space(k) ? master_new(&k->config, &k->master) : -ENOSPC;
    if (r == -ENOSPC) {
        ran_out_of_space(k);
        r = 0;
    }
    if (r < 0) {
        master_supervisor_free(k);
        return r;
    }
    *ret = k;
    return 0;
}

struct master_supervisor *master_supervisor_free(struct master_supervisor *k)
{
    if (!k)
        return NULL;
    master_supervisor_stop(k);
    master_free(k->master);
    pthread_rwlock_destroy(&k->master_lock);
    free(k);
    return NULL;
}

int master_supervisor_start(struct master_supervisor *k)
{
    int r = thread_start(&k->thread, "supervisor", thread_main, k);
    if (r < 0)
        return log_error(r, "start the supervisor thread");
    pthread_rwlock_rdlock(&k->master_lock);
    r = k->master ? master_start(k->master) : 0; /* without a master, the thread waits for space */
    pthread_rwlock_unlock(&k->master_lock);
    return r;
}

void master_supervisor_stop(struct master_supervisor *k)
{
    thread_join(&k->thread);
    if (k->master)
        master_stop(k->master);
}

/* ---- readiness and status --------------------------------------------------------------------------------------- */

int master_supervisor_ready(struct master_supervisor *k, char *why, size_t why_size)
{
    int r = -CV_BUSY;
    bool there = pthread_rwlock_tryrdlock(&k->master_lock) == 0;
    if (there && k->master)
        r = master_ready(k->master, why, why_size);
    else
        snprintf(why, why_size, "%s",
                 k->no_space ? "waiting for room on its disk" : "restarting with the state of another master");
    if (there)
        pthread_rwlock_unlock(&k->master_lock);
    return r;
}

int master_supervisor_wait_ready(struct master_supervisor *k, uint32_t timeout_ms)
{
    char why[128];
    uint64_t until = clock_ns() + timeout_ms * NS_PER_MS;
    int r;
    while ((r = master_supervisor_ready(k, why, sizeof(why))) < 0 && clock_ns() < until)
        usleep(1000);
    return r;
}

int master_supervisor_status_page(struct master_supervisor *k, struct buf *out)
{
    pthread_rwlock_rdlock(&k->master_lock);
    int r = k->master ? master_status_page(k->master, out) : -CV_BUSY;
    pthread_rwlock_unlock(&k->master_lock);
    return r;
}
