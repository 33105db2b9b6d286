/* SPDX-License-Identifier: Apache-2.0 */
/*
 * flock(2) and fcntl(2) locks. The library does the work. Two things are ours:
 *
 *  - A request that may wait leaves its slot. Otherwise enough waiters would take all slots, and the holder could not unlock.
 *  - When others have written to the file, the kernel must drop its pages and attributes before the program has the lock. A
 *    notice has mostly done that, but a lock must not depend on a lease.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "fuse/cvfs_internal.h"

#define RANGE_END ((uint64_t)INT64_MAX)
#define NO_PAGES  UINT64_MAX /* as an offset */

/* A request outside of the slots. cvfs_request_unref() frees it. */
struct waiter {
    struct cvfs_request r;
    struct fuse_in_header in;
    struct fuse_lk_in arg;
    uint32_t row; /* of cvfs_state.waiters */
};

void cvfs_locks_free_row(struct cvfs *fs, uint32_t index)
{
    fs->state->waiters[index].unique = 0;
    pthread_mutex_lock(&fs->locks.rows_lock);
    (void)buf_append(&fs->locks.free_rows, &index, sizeof(index)); /* or it is not used again */
    pthread_mutex_unlock(&fs->locks.rows_lock);
}

/* CVFS_WAITERS_MAX: none is free. */
static uint32_t take_row(struct cvfs *fs)
{
    struct cvfs_locks *s = &fs->locks;
    pthread_mutex_lock(&s->rows_lock);
    uint32_t index = fs->state->waiters_used;
    if (s->free_rows.n)
        memcpy(&index, s->free_rows.p + (s->free_rows.n -= sizeof(index)), sizeof(index));
    else if (index < CVFS_WAITERS_MAX)
        fs->state->waiters_used++;
    pthread_mutex_unlock(&s->rows_lock);
    return index;
}

/* The row of a waiter stays until the kernel has the answer. */
static void answer(struct cvfs_request *r, int result)
{
    struct cvfs *fs = r->fs;
    uint32_t row = r->slot ? CVFS_WAITERS_MAX : container_of(r, struct waiter, r)->row;
    cvfs_reply_error(r, result);
    if (row < CVFS_WAITERS_MAX)
        cvfs_locks_free_row(fs, row);
}

static void dropped(struct cvfs_request *r)
{
    r->fs->locks.dropping -= r->q.created;
    answer(r, 0);
}

/* A lock that finds nothing changed still waits behind those that did: their pages may be its own. */
static void set(struct cvfs_request *r)
{
    struct cvfs_locks *s = &r->fs->locks;
    pthread_mutex_lock(&s->lock);
    list_remove(&r->link);
    if (r->q.result == 0 && r->q.mode != F_UNLCK && (r->q.created || s->dropping)) {
        s->dropping += r->q.created;
        cvfs_touch(r->fs, r->q.inode);
        cvfs_notify_drop(r, r->q.created ? 0 : NO_PAGES, dropped);
    } else {
        answer(r, r->q.result);
    }
    pthread_mutex_unlock(&s->lock);
}

/* False: it has been answered. */
static bool begin(struct cvfs_request *r, uint32_t flags)
{
    const struct fuse_lk_in *in = r->arg;
    const struct cvfs_handle *h = cvfs_handle_get(&r->fs->handles, in->fh);
    if (!h || !h->file) {
        answer(r, -EBADF);
        return false;
    }
    r->q.op = CURVINE_LOCK;
    r->q.inode = h->inode;
    r->q.file = h->file;
    r->q.inode2 = in->owner;
    r->q.mode = in->lk.type;
    r->q.offset = in->lk.start;
    r->q.size = in->lk.end == RANGE_END ? 0 : in->lk.end - in->lk.start + 1;
    r->q.max = in->lk.pid;
    r->q.flags = flags | (in->lk_flags & FUSE_LK_FLOCK ? CURVINE_LOCK_FLOCK : 0);
    r->as_root = true; /* the open file is the permission: nobody needs the caller's groups */
    return true;
}

static void tested(struct cvfs_request *r)
{
    const struct curvine_request *q = &r->q;
    const struct fuse_lk_out out = {{q->offset, q->size ? q->offset + q->size - 1 : RANGE_END, q->mode, q->max}};
    if (q->result < 0)
        cvfs_reply_error(r, q->result);
    else
        cvfs_reply_data(r, &out, sizeof(out));
}

void cvfs_op_getlk(struct cvfs_request *r)
{
    if (begin(r, CURVINE_LOCK_TEST))
        cvfs_submit(r, tested);
}

void cvfs_op_setlk(struct cvfs_request *r)
{
    if (begin(r, 0))
        cvfs_submit(r, set);
}

/* Errors: -ENOLCK. */
static int wait_in_row(struct cvfs *fs, uint32_t index)
{
    static const struct cvfs_op op = {.name = "setlkw"};
    const struct cvfs_waiter_row *row = &fs->state->waiters[index];
    struct cvfs_locks *s = &fs->locks;
    struct waiter *w = malloc(sizeof(*w));
    if (!w)
        return -ENOLCK;
    *w = (struct waiter){.r = {.fs = fs, .refs = 2, .op = &op, .in = &w->in, .arg = &w->arg, .start_ns = clock_ns()},
                         .in = row->in,
                         .arg = row->arg,
                         .row = index};
    pthread_mutex_lock(&s->lock);
    if (s->stopping) {
        answer(&w->r, -ENOTCONN);
    } else if (begin(&w->r, CURVINE_LOCK_WAIT)) {
        list_push_back(&s->waiting, &w->r.link);
        cvfs_submit(&w->r, set);
    }
    pthread_mutex_unlock(&s->lock);
    cvfs_request_unref(&w->r);
    return 0;
}

void cvfs_locks_wait_again(struct cvfs *fs, uint32_t index)
{
    const struct fuse_out_header refusal = {sizeof(refusal), -ENOLCK, fs->state->waiters[index].unique};
    if (wait_in_row(fs, index) < 0 && write(fs->config.fd, &refusal, sizeof(refusal)) > 0)
        cvfs_locks_free_row(fs, index);
}

void cvfs_op_setlkw(struct cvfs_request *r)
{
    const struct fuse_lk_in *in = r->arg;
    if (in->lk.type == F_UNLCK)
        return cvfs_op_setlk(r);
    uint32_t index = take_row(r->fs);
    if (index == CVFS_WAITERS_MAX)
        return cvfs_reply_error(r, -ENOLCK);
    struct cvfs_waiter_row *row = &r->fs->state->waiters[index];
    row->in = *r->in;
    row->arg = *in;
    row->unique = r->in->unique;
    if (wait_in_row(r->fs, index) < 0) {
        cvfs_locks_free_row(r->fs, index);
        return cvfs_reply_error(r, -ENOLCK);
    }
    if (atomic_load(&r->interrupted)) /* before it was in the list */
        cvfs_locks_interrupt(r->fs, r->in->unique);
    atomic_store(&r->unique, 0);
    cvfs_request_unref(r);
}

void cvfs_locks_stop(struct cvfs *fs)
{
    struct cvfs_locks *s = &fs->locks;
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    pthread_mutex_unlock(&s->lock);
    while (cvfs_locks_interrupt(fs, 0))
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}
