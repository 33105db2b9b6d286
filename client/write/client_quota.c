/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Enforces quotas on writes. Layouts and commits say how far a file may grow. A write beyond that waits: we commit what
 * was written, so that other writers see it, and query the master. So EDQUOT comes from the write that does not fit,
 * and never for bytes that were already acknowledged.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/write/client_writer.h"

static bool is_allowed(const struct client_inode *in, uint64_t end)
{
    return !in->layout.size_limit || end < in->layout.size_limit || end <= max(client_size(in), in->pending.size_next);
}

/* Resumes the writes that wait for the quota, in order. `granted` and `refused` apply only to these writes, not to
 * later ones. */
static void wake_writes(struct client_inode *in, uint64_t granted, uint64_t refused)
{
    struct client_quota *q = &in->writer->quota;
    client_inode_ref(in);
    q->wanted = 0;
    q->granted = granted;
    q->refused = refused;
    client_io_wake(&q->waiting);
    q->granted = q->refused = 0;
    client_inode_unref(in);
}

/* Applies the response to a quota query. After any error but EDQUOT the write proceeds, and meets that error itself. */
static void on_response(struct client_master_call *m, int result)
{
    struct client_inode *in = m->user;
    struct client_quota *q = &in->writer->quota;
    struct msg_quota_grow_response a;
    if (result == 0 && msg_quota_grow_response_decode(m->response.p, m->response.n, &a) == 0)
        in->layout.size_limit = a.size_limit;
    client_master_call_fini(m);
    free(m);
    q->requesting = false;
    wake_writes(in, result == -EDQUOT ? 0 : q->wanted, result == -EDQUOT ? q->wanted : 0);
    client_inode_unref(in);
}

void client_quota_advance(struct client_inode *in)
{
    struct client_quota *q = &in->writer->quota;
    if (!q->wanted || q->requesting || in->pending.commit_call || in->cv->state == CLIENT_CLOSING)
        return;
    if (list_empty(&q->waiting) || is_allowed(in, q->wanted))
        return wake_writes(in, 0, 0);
    struct client_master_call *m = calloc(1, sizeof(*m));
    if (!m)
        return; /* the next tick retries */
    struct msg_quota_grow request = {.inode = in->inode, .size = q->wanted};
    client_head(in, &request.head);
    client_inode_ref(in);
    m->user = in;
    q->requesting = true;
    client_master_call(in->cv, m, MSG_quota_grow, false, false, msg_quota_grow_desc(), &request, UINT64_MAX,
                       on_response);
}

bool client_quota_waits(struct client_io *io, uint64_t end)
{
    struct client_inode *in = io->inode;
    struct client_quota *q = &in->writer->quota;
    const bool first = list_empty(&q->waiting);
    if (first && (is_allowed(in, end) || end <= q->granted))
        return false;
    if (q->refused && end >= q->refused) {
        io->error = -EDQUOT;
        return false;
    }
    client_io_wait(io, &q->waiting, io->go);
    if (q->wanted)
        return true;
    q->wanted = end;
    client_inode_ref(in);
    client_commit_start(in, 0);
    client_quota_advance(in);
    client_inode_unref(in);
    return true;
}
