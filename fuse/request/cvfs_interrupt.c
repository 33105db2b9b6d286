/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ends interrupted requests. The kernel notifies us of every signal that a waiting caller gets, also of signals that
 * programs expect to change nothing (SIGCHLD, SIGALRM, a runtime's own). Failing those with EINTR would break programs
 * that know it cannot happen on a disk. So a request ends at once only when its caller is being killed. It is cancelled
 * CANCEL_AFTER_MS later if a signal requests the caller to end. The kernel notifies us only once, so a thread of its
 * own watches the caller's pending signals. The wait for a file lock is different: as on a disk, any signal ends it. An
 * append ends only for a kill: its bytes may be in the file, and programs repeat it after EINTR.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/thread.h"
#include "fuse/cvfs_internal.h"

#define CANCEL_AFTER_MS 1000
#define POLL_MS         50

#define SIGNAL_BIT(number) (1ull << ((number)-1))
/* These signals request that a program ends, even if it handles them. */
#define ENDING (SIGNAL_BIT(SIGINT) | SIGNAL_BIT(SIGTERM) | SIGNAL_BIT(SIGHUP) | SIGNAL_BIT(SIGQUIT))
/* These signals do not end a program that has no handler. */
#define HARMLESS                                                                                                       \
    (SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGURG) | SIGNAL_BIT(SIGWINCH) | SIGNAL_BIT(SIGCONT) | SIGNAL_BIT(SIGSTOP) |     \
     SIGNAL_BIT(SIGTSTP) | SIGNAL_BIT(SIGTTIN) | SIGNAL_BIT(SIGTTOU))

static uint64_t mask_of(const struct buf *status, const char *field)
{
    const char *p = strstr((const char *)status->p, field);
    return p ? strtoull(p + strlen(field), NULL, 16) : 0;
}

/* Returns the pending signals of this thread and its process that end it, or request its end. */
static uint64_t ending_signals(uint32_t tid)
{
    char path[32];
    struct buf status cleanup(buf_fini) = {};
    snprintf(path, sizeof(path), "/proc/%u/status", tid);
    int r = file_read_whole(path, 1 << 20, &status);
    if (r < 0)
        return r == -ENOMEM ? 0 : SIGNAL_BIT(SIGKILL); /* the thread is gone already */
    const uint64_t pending = mask_of(&status, "\nSigPnd:") | mask_of(&status, "\nShdPnd:");
    const uint64_t masked = mask_of(&status, "\nSigBlk:") | mask_of(&status, "\nSigIgn:");
    return pending & ~masked & (ENDING | ~(HARMLESS | mask_of(&status, "\nSigCgt:")));
}

static void cancel_one(struct cvfs_request *r)
{
    if (atomic_load(&r->cancellable))
        curvine_cancel(r->fs->client, &r->q);
}

/* Returns whether to cancel an interrupted request now. The pid is 0 outside our PID namespace. We cannot see the
 * signal then, and it may be a kill. */
static bool is_due(const struct cvfs_request *r, uint64_t waited_ns)
{
    const uint64_t signals = r->in->pid ? ending_signals(r->in->pid) : ENDING;
    return signals & SIGNAL_BIT(SIGKILL) || (signals && waited_ns >= CANCEL_AFTER_MS * NS_PER_MS && !cvfs_is_append(r));
}

/* Cancels the requests that are due. Returns how many are interrupted: a cancellation between two steps is lost, so we
 * watch each to its end. */
static uint32_t cancel_due(struct cvfs *fs)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < fs->channel.request_count; i++) {
        struct cvfs_request *r = &fs->channel.requests[i];
        uint64_t unique = atomic_load(&r->unique), since = atomic_load(&r->interrupted);
        if (!unique || !since || !cvfs_request_ref_unique(r, unique))
            continue;
        /* Read the clock anew for each request, since its interrupt may have come during this loop. */
        if (r->cancellable && is_due(r, clock_ns() - since))
            cancel_one(r);
        left++;
        cvfs_request_unref(r);
    }
    return left;
}

static void *interrupts_main(void *arg)
{
    struct cvfs *fs = arg;
    struct cvfs_interrupts *s = &fs->interrupts;
    pthread_mutex_lock(&s->lock);
    while (!s->stopping) {
        if (s->pending == 0) {
            pthread_cond_wait(&s->changed, &s->lock);
            continue;
        }
        s->pending = 0;
        pthread_mutex_unlock(&s->lock);
        uint32_t left = cancel_due(fs);
        if (left)
            nanosleep(&(struct timespec){.tv_nsec = POLL_MS * NS_PER_MS}, NULL);
        pthread_mutex_lock(&s->lock);
        s->pending += left;
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

static void interrupted(struct cvfs_request *r)
{
    struct cvfs_interrupts *s = &r->fs->interrupts;
    atomic_store(&r->interrupted, clock_ns());
    pthread_mutex_lock(&s->lock);
    s->pending++;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

/* Marks the request with this number as interrupted. False: no such request is running. */
static bool interrupt_one(struct cvfs *fs, uint64_t unique)
{
    for (uint32_t i = 0; i < fs->channel.request_count; i++) {
        struct cvfs_request *r = &fs->channel.requests[i];
        if (atomic_load(&r->unique) != unique || !cvfs_request_ref_unique(r, unique))
            continue;
        interrupted(r);
        cvfs_request_unref(r);
        return true;
    }
    return false;
}

bool cvfs_locks_interrupt(struct cvfs *fs, uint64_t unique)
{
    struct cvfs_request *found = NULL;
    pthread_mutex_lock(&fs->locks.lock);
    list_for_each (e, &fs->locks.waiting) {
        struct cvfs_request *r = list_entry(e, struct cvfs_request, link);
        if (!unique || r->in->unique == unique) {
            atomic_fetch_add(&r->refs, 1);
            found = r;
            break;
        }
    }
    pthread_mutex_unlock(&fs->locks.lock);
    if (!found)
        return false;
    if (unique) /* only a real signal may give EINTR; else the kernel would pass its internal code on to the program */
        atomic_store(&found->interrupted, clock_ns());
    cancel_one(found);
    cvfs_request_unref(found);
    return true;
}

static _Atomic uint64_t *early_place(struct cvfs *fs, uint64_t unique)
{
    return &fs->interrupts.early[unique / 2 % CVFS_EARLY]; /* numbers of requests are even */
}

/*
 * Handles an INTERRUPT. On a channel thread. The kernel sends an interrupt once the request itself has been read, but
 * another thread may have read that and not dispatched it yet. So the number is kept until the request is dispatched.
 * Either our second search finds the request, or its thread finds the number.
 */
void cvfs_op_interrupt(struct cvfs_request *r)
{
    struct cvfs *fs = r->fs;
    uint64_t unique = ((const struct fuse_interrupt_in *)r->arg)->unique;
    if (!interrupt_one(fs, unique)) {
        atomic_store(early_place(fs, unique), unique);
        interrupt_one(fs, unique);
    }
    if (unique)
        cvfs_locks_interrupt(fs, unique);
    cvfs_reply_none(r);
}

void cvfs_interrupts_check(struct cvfs_request *r)
{
    uint64_t unique = atomic_load(&r->unique);
    if (unique && atomic_load(early_place(r->fs, unique)) == unique)
        interrupted(r);
}

void cvfs_cancel_all(struct cvfs *fs)
{
    for (uint32_t i = 0; i < fs->channel.request_count; i++) {
        struct cvfs_request *r = &fs->channel.requests[i];
        uint64_t unique = atomic_load(&r->unique);
        if (unique && cvfs_request_ref_unique(r, unique)) {
            cancel_one(r);
            cvfs_request_unref(r);
        }
    }
}

int cvfs_interrupts_start(struct cvfs *fs)
{
    struct cvfs_interrupts *s = &fs->interrupts;
    int r = thread_spawn("interrupts", 0, interrupts_main, fs, &s->thread);
    s->started = r == 0;
    return r;
}

void cvfs_interrupts_stop(struct cvfs *fs)
{
    struct cvfs_interrupts *s = &fs->interrupts;
    if (!s->started)
        return;
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
    pthread_join(s->thread, NULL);
    s->started = false;
}
