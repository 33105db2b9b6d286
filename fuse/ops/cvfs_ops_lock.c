/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The handlers for flock(2) and fcntl(2) locks. The library does the work. Two things are ours:
 *
 *  - A request that may wait leaves its slot. Otherwise enough waiters would take all slots, and the holder could not
 *    unlock.
 *  - When others have written to the file, the kernel must drop its pages and attributes before the program has the
 *    lock. A notice has mostly done that, but a lock must not depend on a lease. The kernel may need a READ's response
 *    first, so a SETLK leaves its slot then, too.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/clock.h"
#include "fuse/ops/cvfs_ops.h"

#define RANGE_END ((uint64_t)INT64_MAX)
#define NO_PAGES  UINT64_MAX /* the offset that stands for no pages */

static void respond(struct cvfs_request *r, int result)
{
    cvfs_waiter_reply(r, result, NULL, 0);
}

static void on_pages_dropped(struct cvfs_request *r)
{
    r->fs->locks.dropping -= r->q.created;
    respond(r, 0);
}

/* Responds to a request that has got its lock, after the kernel has dropped the file's pages. changed false: it
 * drops none, and only waits behind earlier invalidations. */
static void drop_pages(struct cvfs_request *r, bool changed)
{
    const struct fuse_lk_in *in = r->arg;
    struct cvfs_request *w = r->slot ? cvfs_waiter_new(r, &(union cvfs_waiter_arg){.lock = *in}) : NULL;
    struct cvfs_request *waits = w ?: r;
    waits->q.inode = r->q.inode;
    waits->q.created = changed;
    r->fs->locks.dropping += changed;
    cvfs_touch(r->fs, r->q.inode);
    cvfs_forget_pages(waits, changed ? 0 : NO_PAGES, on_pages_dropped);
    if (w)
        cvfs_request_end(r);
}

/* Continues a lock request after its result. If others have written the file, the kernel drops its pages first. Even if
 * nobody has, the response waits for the invalidations that other locks have queued, which may concern the same
 * pages. */
static void on_lock_set(struct cvfs_request *r)
{
    struct cvfs_locks *s = &r->fs->locks;
    pthread_mutex_lock(&s->lock);
    list_remove(&r->link);
    if (r->q.result == 0 && r->q.mode != F_UNLCK && (r->q.created || s->dropping))
        drop_pages(r, r->q.created);
    else
        respond(r, r->q.result);
    pthread_mutex_unlock(&s->lock);
}

/* Fills in the library's lock request. False: r has got an error. */
static bool begin(struct cvfs_request *r, uint32_t flags)
{
    const struct fuse_lk_in *in = r->arg;
    const struct cvfs_handle *h = cvfs_handle_get(&r->fs->handles, in->fh);
    if (!h || !h->file) {
        respond(r, -EBADF);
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

static void on_lock_tested(struct cvfs_request *r)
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
        cvfs_submit(r, on_lock_tested);
}

void cvfs_op_setlk(struct cvfs_request *r)
{
    if (begin(r, 0))
        cvfs_submit(r, on_lock_set);
}

void cvfs_locks_wait(struct cvfs_request *w)
{
    struct cvfs_locks *s = &w->fs->locks;
    atomic_fetch_add(&w->refs, 1); /* hold w while this thread runs it, since its response drops a reference */
    pthread_mutex_lock(&s->lock);
    if (s->stopping) {
        respond(w, -ENOTCONN);
    } else if (w->in->opcode == FUSE_SETLK) {
        /* The previous daemon has taken the lock already, so what remains is to drop the kernel's cached pages. */
        w->q.inode = cvfs_inode_of(w->fs, w->in->nodeid);
        drop_pages(w, true);
    } else if (begin(w, CURVINE_LOCK_WAIT)) {
        list_push_back(&s->waiting, &w->link);
        cvfs_submit(w, on_lock_set);
    }
    pthread_mutex_unlock(&s->lock);
    cvfs_request_unref(w);
}

void cvfs_op_setlkw(struct cvfs_request *r)
{
    const struct fuse_lk_in *in = r->arg;
    if (in->lk.type == F_UNLCK)
        return cvfs_op_setlk(r);
    struct cvfs_request *w = cvfs_waiter_new(r, &(union cvfs_waiter_arg){.lock = *in});
    if (!w)
        return cvfs_reply_error(r, -ENOLCK);
    cvfs_locks_wait(w);
    if (atomic_load(&r->interrupted)) /* the request was interrupted before w was in the list */
        cvfs_locks_interrupt(r->fs, r->in->unique);
    cvfs_request_end(r);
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
