/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The threads that read /dev/fuse. Each reads a request into a free slot and dispatches it. The slots lie in the state
 * file, so a successor finds a request as soon as the kernel has copied it. The threads use no cloned descriptors,
 * since the kernel aborts a clone's requests when a crash closes it.
 *
 * Without a free slot, or without memory for one (cvfs_request.c), nobody reads, and the kernel holds callers back.
 */
#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/os/host.h"
#include "base/log.h"
#include "base/old_glibc.h"
#include "base/thread.h"
#include "fuse/daemon/cvfs_daemon.h"
#include "fuse/ops/cvfs_splice.h"
#include "io/loop.h"

#define BULK_BYTES 65536u
#define KICK       SIGURG /* the signal that gets a thread out of read(2); nothing else of ours uses it */

/* ---- threads ---------------------------------------------------------------------------------------------------- */

/* Notes that the kernel will send nothing more. */
static void connection_ended(struct cvfs *fs, int error)
{
    if (!atomic_exchange(&fs->channel.over, true) && !atomic_load(&fs->channel.stopping) && fs->config.ended)
        fs->config.ended(fs->config.arg, error);
}

static void dispatch(struct cvfs_request *r, size_t n)
{
    atomic_fetch_add_explicit(&r->refs, 1, memory_order_relaxed); /* a reference held until r has its response */
    cvfs_dispatch(r, n);
    cvfs_request_settle(r, n);
}

void cvfs_channel_serve(struct cvfs_request *r, size_t n)
{
    dispatch(r, n);
    cvfs_request_unref(r);
}

/* Reads one request from the device. A read that races with an unmount can fail with ECONNABORTED, as after an abort
 * (fuse_dev_do_read). So we wait until the kernel has closed the connection (POLLERR), and read again, which tells
 * the two apart. */
static ssize_t read_request(int fd, void *into, size_t size)
{
    enum { CLOSING_MS = 5000 };
    ssize_t n = read(fd, into, size);
    if (n < 0 && errno == ECONNABORTED && poll(&(struct pollfd){.fd = fd}, 1, CLOSING_MS) > 0)
        return read(fd, into, size);
    return n;
}

/* Reads and dispatches one request. Returns false when the thread should end. */
static bool serve(struct cvfs_thread *t)
{
    struct cvfs *fs = t->fs;
    struct cvfs_readers *readers = &fs->channel.readers;
    if (!t->kept)
        cvfs_readers_rest(readers);
    struct cvfs_request *r = take(t->kept) ?: cvfs_request_take(fs);
    if (!r)
        return false;
    t->dispatch_seq++;
    readers->reading++;
    ssize_t n = read_request(fs->config.fd, r->slot + CVFS_WRITE_AT, fs->channel.slot_bytes - CVFS_WRITE_AT);
    readers->reading--;
    if (n <= 0) {
        int error = n < 0 ? -errno : -ENODEV;
        t->dispatch_seq++;
        cvfs_request_unref(r);
        /* ENOENT: the request was aborted while being read. */
        if (error == -EINTR || error == -EAGAIN || error == -ENOENT)
            return !atomic_load(&fs->channel.stopping);
        connection_ended(fs, error == -ENODEV ? 0 : error);
        return false;
    }
    if (n > BULK_BYTES) {
        cvfs_readers_call(readers, clock_ns());
    } else if (fs->channel.thread_count > 2) {
        /* If requests come from several calling threads, wake more of our threads. With two cores we skip this, since
         * the callers need one of the cores. */
        cvfs_readers_note_caller(readers, ((const struct fuse_in_header *)(void *)(r->slot + CVFS_WRITE_AT))->pid);
    }
    loop_help_begin();
    dispatch(r, (size_t)n);
    atomic_store_explicit(&t->served, t->served + 1, memory_order_release);
    atomic_store_explicit(&t->dispatch_seq, t->dispatch_seq + 1, memory_order_release);
    if (cvfs_request_reuse(r))
        t->kept = r;
    else
        cvfs_request_unref(r);
    loop_help();
    return true;
}

static void *thread_main(void *arg)
{
    struct cvfs_thread *t = arg;
    sigset_t set;
    t->id = gettid();
    sigemptyset(&set);
    sigaddset(&set, KICK);
    sigaddset(&set, SIGBUS); /* cvfs_mapped.h handles SIGBUS */
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
    while (!atomic_load(&t->fs->channel.stopping) && serve(t))
        ;
    if (t->kept)
        cvfs_request_unref(take(t->kept));
    cvfs_splice_close();
    atomic_store(&t->ended, true);
    return NULL;
}

static void on_kick(int signal)
{
}

static uint32_t thread_count(const struct cvfs *fs)
{
    /* Limit the threads by the memory budget, since each takes a whole slot's memory while it waits for a request. */
    const uint64_t fit = max(fs->channel.budget_bytes / fs->channel.slot_bytes / 4, UINT64_C(8));
    const uint32_t n = fs->options->threads ?: (uint32_t)min((uint64_t)host_defaults()->fuse_threads, fit);
    return min(min(n, max(fs->channel.request_count / 2, 1u)), (uint32_t)CVFS_THREADS_MAX);
}

int cvfs_channel_start(struct cvfs *fs)
{
    struct cvfs_channel *c = &fs->channel;
    struct sigaction kick = {.sa_handler = on_kick}; /* without SA_RESTART, so that the signal ends read(2) */
    sigaction(KICK, &kick, NULL);
    pthread_mutex_lock(&c->lock); /* locked, since the previous daemon's requests may be ending on other threads */
    c->thread_count = thread_count(fs);
    pthread_mutex_unlock(&c->lock);
    for (uint32_t i = 0; i < c->thread_count; i++) {
        struct cvfs_thread *t = &c->threads[i];
        char name[16];
        snprintf(name, sizeof(name), "fuse%u", i);
        t->fs = fs;
        int r = thread_spawn(name, 0, thread_main, t, &t->thread);
        if (r < 0) {
            if (i > 0)
                break; /* continue with fewer threads */
            return log_error(r, "start a thread");
        }
        t->started = true;
    }
    c->serving = true;
    return 0;
}

void cvfs_channel_kick(const struct cvfs_thread *t)
{
    (void)tgkill(getpid(), t->id, KICK);
}

/* Stops a thread. It may be about to read when it gets the signal, so the signal is repeated until it has ended. */
static void end_thread(struct cvfs_thread *t)
{
    while (!atomic_load(&t->ended)) {
        pthread_kill(t->thread, KICK);
        nanosleep(&(struct timespec){.tv_nsec = 2 * NS_PER_MS}, NULL);
    }
    pthread_join(t->thread, NULL);
    t->started = false;
}

void cvfs_channel_halt(struct cvfs *fs)
{
    struct cvfs_channel *c = &fs->channel;
    pthread_mutex_lock(&c->lock);
    atomic_store(&c->stopping, true);
    pthread_cond_broadcast(&c->freed);
    pthread_mutex_unlock(&c->lock);
    cvfs_readers_stop(&c->readers);
    for (uint32_t i = 0; i < c->thread_count; i++)
        if (c->threads[i].started)
            end_thread(&c->threads[i]);
}

void cvfs_channel_stop(struct cvfs *fs)
{
    struct cvfs_channel *c = &fs->channel;
    cvfs_channel_halt(fs);
    uint64_t until_ns = clock_ns() + NS_PER_S;
    pthread_mutex_lock(&c->lock);
    while (c->idle_count < c->request_count)
        if (!thread_cond_wait(&c->freed, &c->lock, until_ns)) {
            pthread_mutex_unlock(&c->lock);
            cvfs_cancel_all(fs);
            pthread_mutex_lock(&c->lock);
            until_ns = clock_ns() + NS_PER_S;
        }
    pthread_mutex_unlock(&c->lock);
}

/* ---- memory ----------------------------------------------------------------------------------------------------- */

int cvfs_channel_init(struct cvfs *fs)
{
    struct cvfs_channel *c = &fs->channel;
    uint32_t n = fs->state->request_count;
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    cvfs_readers_init(&c->readers);
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->freed, NULL);
    list_init(&c->held);
    c->slot_bytes = fs->state->slot_bytes;
    c->head_bytes = (CVFS_DATA_AT / page + 1) * page;
    c->budget_bytes = cvfs_budget(fs->options).request_bytes;
    c->requests = calloc(n, sizeof(*c->requests));
    c->idle = calloc(n, sizeof(*c->idle));
    if (!c->requests || !c->idle)
        return -ENOMEM;
    c->request_count = n;
    for (uint32_t i = 0; i < n; i++) {
        c->requests[i].fs = fs;
        c->requests[i].slot = cvfs_state_slot(fs->state, i);
        c->requests[i].record = &fs->state->records[i];
        list_init(&c->requests[i].link);
        c->idle[n - 1 - i] = i;
    }
    c->idle_count = n;
    return 0;
}

void cvfs_channel_fini(struct cvfs *fs)
{
    struct cvfs_channel *c = &fs->channel;
    assert(c->idle_count == c->request_count);
    free(c->requests);
    free(c->idle);
    pthread_cond_destroy(&c->freed);
    pthread_mutex_destroy(&c->lock);
}
