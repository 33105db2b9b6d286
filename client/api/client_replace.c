/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Syncs a file before a rename makes it replace another (wire/rename.h). The rename's call keeps its slot meanwhile.
 *
 *      RENAME_SYNC_FIRST --> look up --> open --> fsync --> close --> the rename again
 *
 * If the sync fails, so does the rename, and the old file stays.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/error.h"
#include "client/api/client_api.h"
#include "client/write/client_write.h"
#include "wire/meta_flags.h"
#include "wire/rename.h"

struct client_replacement {
    struct client_call *rename;
    struct client_submitter submitter;
    struct curvine_request step;
    struct curvine_caller caller;
    struct loop_job cancel_job;
    int result;
    bool cancelled, cancelling, ended;
    uint32_t groups[];
};

static struct client_replacement *replacement_of(struct curvine_request *step)
{
    return container_of(step, struct client_replacement, step);
}

static void submit(struct client_replacement *p, const struct curvine_request *step)
{
    p->step = *step;
    p->step.caller = &p->caller;
    p->step.timeout_ms = p->rename->request->timeout_ms;
    p->submitter.submit(p->rename->cv, &p->step, 0);
}

/* Sends the rename again with a new deadline, or ends it with an error. */
static void finish(struct client_replacement *p, int result)
{
    struct client_call *call = p->rename;
    const uint32_t timeout_ms = call->request->timeout_ms ?: call->cv->options.timeout_ms;
    if (p->cancelled || call->cv->state == CLIENT_CLOSING)
        result = -CV_CANCELLED;
    call->replacement = NULL;
    p->ended = true;
    if (!p->cancelling)
        free(p);
    if (result < 0)
        return client_call_finish(call, result);
    client_head_clear_flags(&call->lead.body, OP_UNSYNCED);
    call->lead.deadline_ns = clock_ns() + timeout_ms * NS_PER_MS;
    client_call_go(&call->lead);
}

/* Ends after the file could not be opened. If it is gone, the rename itself finds out what its name has now. A caller
 * may also rename a file that it must not read. */
static void finish_unopened(struct client_replacement *p, int result)
{
    const int error = cv_error_errno(result);
    finish(p, error == ENOENT || error == ESTALE || error == EACCES ? 0 : result);
}

static void on_closed(struct curvine_request *step)
{
    struct client_replacement *p = replacement_of(step);
    finish(p, p->result);
}

static void on_synced(struct curvine_request *step)
{
    struct client_replacement *p = replacement_of(step);
    p->result = step->result;
    step->file->closes_later = true;
    submit(p, &(struct curvine_request){.op = CURVINE_RELEASE, .file = step->file, .done = on_closed});
}

static void on_opened(struct curvine_request *step)
{
    struct client_replacement *p = replacement_of(step);
    if (step->result < 0)
        finish_unopened(p, step->result);
    else if (p->cancelled)
        on_synced(step);
    else
        submit(p, &(struct curvine_request){.op = CURVINE_FSYNC, .file = step->file, .done = on_synced});
}

/* Returns whether the masters have all of a file that is open here. A small file often seems open when it is renamed,
 * because a mount learns of a close late. */
static bool is_inline_and_committed(struct curvine *cv, const struct curvine_attr *attr)
{
    const struct client_inode *in = client_inode_find(cv, attr->inode);
    return in && attr->size <= INLINE_MAX && !in->layout.extent_count && !client_inode_uncommitted(in) &&
           list_empty(&in->pending.writes);
}

static void on_found(struct curvine_request *step)
{
    struct client_replacement *p = replacement_of(step);
    if (step->result < 0)
        finish_unopened(p, step->result);
    else if (p->cancelled || !S_ISREG(step->attr.mode) || is_inline_and_committed(p->rename->cv, &step->attr))
        finish(p, 0);
    else
        submit(p, &(struct curvine_request){
                      .op = CURVINE_OPEN, .inode = step->attr.inode, .flags = O_RDONLY, .done = on_opened});
}

int client_replace_begin(struct client_call *call, struct client_submitter submitter)
{
    struct msg_rename m; /* the caller may have freed what the request points at */
    const int r = msg_rename_decode(call->lead.body.p, call->lead.body.n, &m);
    if (r < 0 || call->cv->state == CLIENT_CLOSING)
        return r < 0 ? r : -CV_CANCELLED;
    const uint32_t group_count = m.head.groups.n / sizeof(uint32_t);
    struct client_replacement *p = malloc(sizeof(*p) + m.head.groups.n);
    if (!p)
        return -ENOMEM;
    *p = (struct client_replacement){
        .rename = call, .submitter = submitter, .caller = {m.head.uid, m.head.gid, m.head.pid, group_count, p->groups}};
    for (uint32_t i = 0; i < group_count; i++)
        p->groups[i] = get_le32(m.head.groups.p + i * sizeof(uint32_t));
    rpc_leader_call_leave(&call->lead);
    call->replacement = p;
    submit(p, &(struct curvine_request){
                  .op = CURVINE_LOOKUP, .inode = m.parent, .name = {m.name.p, m.name.n}, .done = on_found});
    return CLIENT_CALL_HELD;
}

static void on_cancel(struct loop_job *job)
{
    struct client_replacement *p = container_of(job, struct client_replacement, cancel_job);
    p->cancelling = false;
    if (p->ended)
        free(p);
    else if (p->step.op != CURVINE_RELEASE)
        p->submitter.cancel(&p->step);
}

/* Cancels the running step through a job, because the step's own job may not have run yet. */
void client_replace_cancel(struct client_replacement *p)
{
    if (p->cancelling)
        return;
    p->cancelled = p->cancelling = true;
    p->cancel_job.run = on_cancel;
    loop_post(p->rename->cv->loop, &p->cancel_job);
}
