/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Orders truncations and similar requests after the writes to an open file. Such a request is a *barrier*: it waits
 * until earlier writes are committed, and new writes wait for it.
 *
 *      drain -> commit -> the request itself -> the new layout, after a truncation
 *
 * SETATTR of a size and OPEN with O_TRUNC are barriers. So is a request that gives set-id bits or a capability: the
 * commit of earlier writes would remove them.
 */
#include <fcntl.h>
#include <sys/stat.h>

#include "client/write/client_writer.h"

static bool truncates(const struct curvine_request *q)
{
    return (q->op == CURVINE_SETATTR && q->valid & CURVINE_SET_SIZE) || (q->op == CURVINE_OPEN && q->flags & O_TRUNC);
}

static bool gives_privilege(const struct client_call *call)
{
    const struct curvine_request *q = call->request;
    struct msg_setxattr m;
    if (q->op == CURVINE_SETXATTR) /* the caller may have freed q->name */
        return msg_setxattr_decode(call->lead.body.p, call->lead.body.n, &m) == 0 &&
               text_equal(m.name, TEXT("security.capability"));
    return q->op == CURVINE_SETATTR && q->valid & CURVINE_SET_MODE && q->mode & (S_ISUID | S_ISGID);
}

bool client_barrier_hold(struct client_call *call)
{
    struct curvine_request *q = call->request;
    bool waits = !call->response && (truncates(q) || gives_privilege(call));
    if (!waits || (!truncates(q) && !client_inode_find(call->cv, q->inode)))
        return false;
    /* Create the inode even if the file is not open: another thread may open and write it while the truncation waits
     * at the leader. */
    struct client_inode *in = client_inode_get(call->cv, q->inode);
    if (!in)
        return false;
    call->ending = client_barrier_ended;
    client_gather_push(in);
    rpc_leader_call_wait(&call->lead, &in->writer->barriers);
    client_barriers_next(in);
    return true;
}

void client_barriers_next(struct client_inode *in)
{
    if (in->writer->barrier_call || list_empty(&in->writer->barriers) || !list_empty(&in->writer->pieces) ||
        in->pending.converting || in->pending.commit_call)
        return;
    list_for_each (e, &in->pending.writes) /* writes that wait for the barrier have not started */
        if (list_entry(e, struct client_io, order)->started)
            return;
    if (client_inode_dirty(in)) {
        if (in->writer->dirty_since_ns) /* 0: the last commit reached no master, and the tick will retry it */
            client_commit_start(in, 0);
        return;
    }
    in->writer->barrier_call = container_of(list_pop_front(&in->writer->barriers), struct client_call, lead.link);
    if (!list_empty(&in->open_files) || !client_finalize_holds(in->writer->barrier_call))
        client_call_go(&in->writer->barrier_call->lead);
}

void client_barrier_ended(struct client_call *call)
{
    struct client_inode *in = client_inode_find(call->cv, call->request->inode);
    if (!in)
        return;
    if (in->writer->barrier_call == call)
        in->writer->barrier_call = NULL;
    client_barriers_next(in);
    if (!in->writer->barrier_call)
        client_io_wake(&in->writer->write_waiting);
    client_inode_unref(in);
}

/* Applies a truncation, which ends all grants. If l is NULL or has no block size, the layout is fetched again. */
void client_truncated(struct client_inode *in, const struct curvine_attr *attr, const struct rec_layout *l)
{
    in->writer->gather.lost_below_size &= attr->size != 0;
    /* Forget lost buffers whose bytes lay beyond the new size. */
    if (attr->size <= in->layout.size && !in->writer->gather.lost_below_size)
        list_for_each (e, &in->open_files)
            list_entry(e, struct curvine_file, link)->gather_error = 0;
    in->overwrites.here += attr->size < client_size(in);
    in->layout.generation++;
    in->pending.inline_dirty = false;
    in->writer->failure = 0;
    in->pending.committed_generation = in->pending.dirty_generation;
    pthread_rwlock_wrlock(&in->lock);
    for (uint32_t i = 0; i < in->layout.extent_count; i++) {
        in->layout.extents[i].granted = in->layout.extents[i].ours = in->layout.extents[i].counted = false;
        in->layout.extents[i].committed = in->layout.extents[i].valid;
    }
    in->layout.allocated_bytes = attr->blocks * 512;
    in->layout.fresh_bytes = in->layout.reported_bytes = 0;
    in->writer->grant_next = 0;
    in->layout.size = attr->size;
    in->pending.size_next = attr->size;
    pthread_rwlock_unlock(&in->lock);
    client_times_set(in, attr);
    list_for_each (e, &in->pending.writes) { /* waiting appends get a new place, after the new end */
        struct client_io *io = list_entry(e, struct client_io, order);
        if (!io->started)
            io->end = 0;
    }
    in->layout.version = attr->version;
    client_chunks_drop(in, 0, 0, UINT32_MAX);
    if (!l || !l->block_shift || client_layout_apply(in, l, false) < 0)
        client_layout_expire(in);
    client_gather_drop(in, 0); /* buffered writes are obsolete; only a CREATE truncates without waiting for them */
    client_files_note(in);
}
