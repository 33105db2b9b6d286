/* SPDX-License-Identifier: Apache-2.0 */
/* Completes a change that the previous daemon executed, but died before replying to the kernel. The change's record
 * gives the result, and the leader gives the attributes. */
#include <fcntl.h>
#include <unistd.h>

#include "base/error.h"
#include "client/api/client_api.h"
#include "client/content/client_content.h"
#include "client/session/client_resume.h"

static bool needs_attributes(enum curvine_op op)
{
    return op != CURVINE_UNLINK && op != CURVINE_RMDIR && op != CURVINE_RENAME && op != CURVINE_SETXATTR &&
           op != CURVINE_REMOVEXATTR;
}

/* Restores the open file of a create or open that the kernel repeats after a restart of the daemon. If the saved record
 * has no handle, the create was served locally under a delegation and has not ended, so its handle is the first that
 * the delegation gives out for the file. */
static int reopen(struct client_call *call, const struct resume_change *record)
{
    struct curvine_request *q = call->request;
    const struct resume_file row = {.inode = record->inode,
                                    .handle = record->handle ? record->handle : delegation_handle(record->inode, 0),
                                    .flags = q->flags,
                                    .attr_flags = q->attr.flags,
                                    .uid = call->uid,
                                    .gid = call->gid};
    q->handle = row.handle;
    q->file = client_file_restore(call->cv, &row);
    if (!q->file)
        return -ENOMEM;
    client_reopen_one(q->file);
    return 0;
}

static int take_attributes(struct client_call *call, int result, const struct rpc_frame *f)
{
    struct curvine_request *q = call->request;
    struct msg_getattr_response a;
    if (result == 0 && f && (result = msg_getattr_response_decode(f->body, f->header.body_len, &a)) == 0)
        q->attr = client_attr_of(&a.attr);
    if (result < 0) /* never return ESTALE, which would make the kernel repeat the change */
        return cv_error_errno(result) == ESTALE ? -CV_UNKNOWN_OUTCOME : result;
    if (q->op == CURVINE_OPEN || q->op == CURVINE_CREATE)
        return S_ISREG(q->attr.mode) ? reopen(call, call->record) : 0;
    return client_save_name(call->cv, q);
}

static void on_submitted(struct loop_job *job)
{
    struct client_call *call = container_of(job, struct client_call, job);
    if (call->result < 0)
        client_call_finish(call, call->result);
    else if (needs_attributes(call->request->op))
        client_call_go(&call->lead);
    else
        client_call_on_response(call, 0, NULL);
}

void client_repeat(struct client_call *call)
{
    struct curvine_request *q = call->request;
    const struct resume_change *record = call->record;
    const struct msg_getattr m = {.head = {.uid = geteuid(), .gid = getegid()}, .inode = record->inode};
    q->attr.inode = record->inode;
    q->parent.flags = record->parent_flags;
    call->once = call->opens = false;
    call->lead.type = MSG_getattr;
    call->lead.body.n = 0;
    call->result = record->result < 0 ? record->result : msg_getattr_encode(&m, &call->lead.body);
    call->on_response = take_attributes;
    call->job.run = on_submitted;
}
