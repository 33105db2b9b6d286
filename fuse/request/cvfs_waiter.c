/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves requests out of their slots if they wait for other requests of the kernel: for a file lock, or until the kernel
 * has dropped a page that a READ keeps locked. In their slots, enough of them would stop the mount for good. So they
 * move to the heap, and to a row of the state file for a successor.
 */
#include "base/clock.h"
#include "fuse/cvfs_internal.h"

/* A request that waits on the heap, outside the slots. cvfs_request_unref() frees it. */
struct waiter {
    struct cvfs_request r;
    struct fuse_in_header in;
    union cvfs_waiter_arg arg;
    uint32_t row; /* the waiter's index in cvfs_state.waiters */
};

void cvfs_waiter_free_row(struct cvfs *fs, uint32_t index)
{
    fs->state->waiters[index].unique = 0;
    pthread_mutex_lock(&fs->waiters.lock);
    (void)buf_append(&fs->waiters.free_rows, &index, sizeof(index)); /* without memory the row is not used again */
    pthread_mutex_unlock(&fs->waiters.lock);
}

/* Takes a free row of cvfs_state.waiters. Returns CVFS_WAITERS_MAX if none is free. */
static uint32_t take_row(struct cvfs *fs)
{
    struct cvfs_waiters *s = &fs->waiters;
    pthread_mutex_lock(&s->lock);
    uint32_t index = fs->state->waiters_used;
    if (s->free_rows.n)
        memcpy(&index, s->free_rows.p + (s->free_rows.n -= sizeof(index)), sizeof(index));
    else if (index < CVFS_WAITERS_MAX)
        fs->state->waiters_used++;
    pthread_mutex_unlock(&s->lock);
    return index;
}

struct cvfs_request *cvfs_waiter_of_row(struct cvfs *fs, uint32_t index)
{
    static const struct cvfs_op setlk = {.name = "setlk"}, setlkw = {.name = "setlkw"}, write = {.name = "write"};
    const struct cvfs_waiter_row *row = &fs->state->waiters[index];
    const struct cvfs_op *lock = row->in.opcode == FUSE_SETLK ? &setlk : &setlkw;
    struct waiter *w = malloc(sizeof(*w));
    if (!w)
        return NULL;
    *w = (struct waiter){.r = {.fs = fs,
                               .refs = 1,
                               .op = row->in.opcode == FUSE_WRITE ? &write : lock,
                               .in = &w->in,
                               .arg = &w->arg,
                               .start_ns = clock_ns()},
                         .in = row->in,
                         .arg = row->arg,
                         .row = index};
    return &w->r;
}

struct cvfs_request *cvfs_waiter_new(const struct cvfs_request *r, const union cvfs_waiter_arg *arg)
{
    uint32_t index = take_row(r->fs);
    if (index == CVFS_WAITERS_MAX)
        return NULL;
    struct cvfs_waiter_row *row = &r->fs->state->waiters[index];
    row->in = *r->in;
    row->arg = *arg;
    struct cvfs_request *w = cvfs_waiter_of_row(r->fs, index);
    if (!w) {
        cvfs_waiter_free_row(r->fs, index);
        return NULL;
    }
    w->start_ns = r->start_ns;
    w->hops = r->hops;
    row->unique = r->in->unique;
    return w;
}

/* Responds to a waiting request. Its row stays until the kernel has the response. */
void cvfs_waiter_reply(struct cvfs_request *r, int error, const void *p, size_t n)
{
    struct cvfs *fs = r->fs;
    uint32_t row = r->slot ? CVFS_WAITERS_MAX : container_of(r, struct waiter, r)->row;
    if (n)
        cvfs_reply_data(r, p, n);
    else
        cvfs_reply_error(r, error);
    if (row < CVFS_WAITERS_MAX)
        cvfs_waiter_free_row(fs, row);
}
