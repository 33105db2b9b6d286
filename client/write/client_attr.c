/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves GETATTR and SETATTR without the master, for a file that has uncommitted writes here. tar, cp -p and rsync set
 * times, owner and mode of each file before they close it. Times travel with the commit that is due anyway. An owner or
 * a mode is accepted here only if the file has it already, because a change of rights must not be delayed.
 */
#include <sys/stat.h>

#include "base/clock.h"
#include "client/write/client_writer.h"
#include "wire/objects.h"

static bool can_set_locally(const struct client_call *call, const struct client_inode *in,
                            const struct curvine_attr *attr)
{
    const struct curvine_request *q = call->request;
    const struct client_writer *w = in->writer;
    bool commit_follows =
        !in->pending.commit_call && !w->counting && list_empty(&w->commit_waiting) && w->lease.end == UINT64_MAX;
    bool plain =
        !(attr->flags & ~(ATTR_OF_CONTENT | ATTR_PUBLISHES | ATTR_IN_BUCKET)) && !(attr->mode & (S_ISUID | S_ISGID));
    return commit_follows && plain && (call->uid == 0 || call->uid == attr->uid) &&
           !(q->valid & (CURVINE_SET_SIZE | CURVINE_SET_FLAGS)) &&
           (!(q->valid & CURVINE_SET_UID) || q->uid == attr->uid) &&
           (!(q->valid & CURVINE_SET_GID) || q->gid == attr->gid) &&
           (!(q->valid & CURVINE_SET_MODE) || (q->mode & 07777) == (attr->mode & 07777)) &&
           (!(q->valid & CURVINE_SET_ATIME) || q->atime_ns); /* in a commit, 0 means "not set" */
}

bool client_attr_serve(struct client_call *call)
{
    struct curvine_request *q = call->request;
    struct client_view *view = client_view_of(call->cv);
    if (!view || (q->op != CURVINE_GETATTR && q->op != CURVINE_SETATTR))
        return false;
    struct client_inode *in = client_inode_find(call->cv, q->inode);
    if (!in || !client_inode_dirty(in) || !client_view_attr(view, q->inode, clock_ns(), &q->attr, &q->lease_ms))
        return false;
    if (q->op == CURVINE_SETATTR && !can_set_locally(call, in, &q->attr))
        return false;
    if (q->op == CURVINE_SETATTR)
        client_times_set_here(in, q);
    client_attr_patch(call->cv, &q->attr, 0);
    return true;
}
