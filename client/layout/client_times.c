/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the modification times of files that this client writes. A write sets mtime and ctime to now, but the master
 * learns of it with the next commit, up to a second later. Until then this file keeps the times, for stat and for the
 * commit.
 *
 * Somebody may set mtime between the write and its commit, as tar, cp -p and rsync do. A mount keeps that for the
 * commit (client_attr.c). Otherwise it goes to the master at once, and the later of the two counts:
 *
 *      set by this session    its response replaces what the write left; the commit then repeats the time that was set
 *      set by another one     the commit says which mtime we believed the master to have. Where it has another one, it keeps
 *                             the later of the two changes
 *
 * Times are signed: before 1970 they are negative. Only ctime orders changes, since mtime may be set to anything.
 */
#include "base/clock.h"
#include "client/layout/client_layout.h"

static uint64_t later(uint64_t a, uint64_t b)
{
    return (int64_t)a > (int64_t)b ? a : b;
}

void client_times_written(const struct client_io *io)
{
    struct client_times *t = &io->inode->layout.times;
    t->mtime_ns = t->ctime_ns = later(t->ctime_ns + 1, clock_wall_ns());
    if (io->request->file->original.mtime_ns)
        t->mtime_ns = t->atime_ns = io->request->file->original.mtime_ns;
}

void client_times_set_here(struct client_inode *in, const struct curvine_request *q)
{
    struct client_times *t = &in->layout.times;
    t->ctime_ns = later(t->ctime_ns + 1, clock_wall_ns());
    if (q->valid & CURVINE_SET_MTIME)
        t->mtime_ns = q->valid & CURVINE_SET_MTIME_NOW ? t->ctime_ns : q->mtime_ns;
    if (q->valid & CURVINE_SET_ATIME)
        t->atime_ns = q->valid & CURVINE_SET_ATIME_NOW ? t->ctime_ns : q->atime_ns;
}

void client_times_update(struct client_inode *in, const struct curvine_attr *attr)
{
    struct client_times *t = &in->layout.times;
    bool changed = attr->mtime_ns != t->reported_mtime_ns;
    if (!client_inode_dirty(in) || (changed && (int64_t)attr->ctime_ns > (int64_t)t->ctime_ns))
        t->mtime_ns = attr->mtime_ns;
    t->ctime_ns = client_inode_dirty(in) ? later(t->ctime_ns, attr->ctime_ns) : attr->ctime_ns;
    t->reported_mtime_ns = attr->mtime_ns;
}

void client_times_set(struct client_inode *in, const struct curvine_attr *attr)
{
    in->layout.times = (struct client_times){
        .atime_ns = in->layout.times.atime_ns,
        .mtime_ns = attr->mtime_ns,
        .ctime_ns = later(in->layout.times.ctime_ns, attr->ctime_ns),
        .reported_mtime_ns = attr->mtime_ns,
    };
}

void client_times_on_setattr(struct curvine *cv, const struct curvine_request *q)
{
    struct client_inode *in = client_inode_find(cv, q->attr.inode);
    if (!in || q->index < in->layout.index)
        return;
    in->layout.index = q->index;
    if (q->valid & CURVINE_SET_ATIME)
        in->layout.times.atime_ns = 0;
    if (q->valid & CURVINE_SET_MTIME)
        client_times_set(in, &q->attr);
}

void client_times_committed(struct client_inode *in, uint64_t mtime_ns, uint64_t response_mtime_ns,
                            uint64_t response_ctime_ns)
{
    in->layout.times.reported_mtime_ns = mtime_ns;
    client_times_update(in, &(struct curvine_attr){.mtime_ns = response_mtime_ns, .ctime_ns = response_ctime_ns});
}

void client_times_patch(const struct client_inode *in, struct curvine_attr *attr)
{
    if (in->layout.times.atime_ns)
        attr->atime_ns = in->layout.times.atime_ns;
    attr->mtime_ns = in->layout.times.mtime_ns;
    attr->ctime_ns = later(in->layout.times.ctime_ns, attr->ctime_ns);
}
