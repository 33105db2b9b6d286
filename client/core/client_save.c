/* SPDX-License-Identifier: Apache-2.0 */
/* Makes requests wait until the bucket has their change: see client_save.h. */
#include "client/core/client_save.h"

#include <errno.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/client_open_file.h"
#include "client/core/client_inode.h"
#include "wire/meta_flags.h"
#include "wire/writeback_flags.h"

/* A request's wait for the bucket. It replaces the request's `done` and `user` until the end. */
struct bucket_wait {
    struct client_master_call call;
    struct curvine *cv;
    struct curvine_request *request;
    void (*done)(struct curvine_request *);
    void *user;
    uint64_t inode, handle, progress, hurried_ns, deadline_ns;
    bool requesting, cancelled;
};

static bool changes_name(const struct curvine_request *q)
{
    return q->op == CURVINE_MKDIR || q->op == CURVINE_SYMLINK || q->op == CURVINE_UNLINK || q->op == CURVINE_RMDIR ||
           q->op == CURVINE_RENAME || q->op == CURVINE_UNLINK_SAME;
}

static void finish(struct bucket_wait *s, int result)
{
    struct curvine_request *q = s->request;
    *client_request_goes_on(q) = false;
    q->done = s->done;
    q->user = s->user;
    /* With ATTR_STORE_FIRST, a change of a name has already happened in both the store and the cluster. So it
     * succeeds even if the wait fails, which only lets write-back tidy up. */
    q->result = s->requesting && changes_name(q) && q->parent.flags & ATTR_STORE_FIRST ? 0 : result;
    free(s);
    client_request_end(q);
}

/* Maps the store's error to the caller's. Most become CV_UFS_FAILED: the store's ENOENT or EEXIST would mislead the
 * caller, and ESTALE would make the kernel repeat a change of names. */
static int error_for(const struct bucket_wait *s, uint32_t error)
{
    bool plain = error == EACCES || error == ENOSPC || error == EFBIG || error == ENAMETOOLONG ||
                 error == CV_SYNC_PAUSED || error == CV_WRITE_FAILED ||
                 (error == CV_SYNC_CONFLICT && !changes_name(s->request));
    return plain ? -(int)error : -CV_UFS_FAILED;
}

/* Restarts the timeout. An upload may take any time, so the deadline counts from the attachment's last progress. */
static void renew_deadline(struct bucket_wait *s)
{
    uint32_t timeout_ms = s->request->timeout_ms ? s->request->timeout_ms : s->cv->options.timeout_ms;
    s->deadline_ns = clock_ns() + timeout_ms * NS_PER_MS;
}

static void on_response(struct client_master_call *call, int result);

static void request_wait(struct bucket_wait *s, uint32_t flags)
{
    const struct curvine_request *q = s->request;
    if (!changes_name(q) && !(q->op == CURVINE_RELEASE && q->flags))
        flags |= WRITEBACK_REPORTS;
    const struct msg_writeback_wait m = {
        {.uid = geteuid(), .gid = getegid()}, s->inode, flags | WRITEBACK_PATIENT, s->hurried_ns, s->handle};
    s->requesting = true;
    s->call = (struct client_master_call){};
    client_master_call(s->cv, &s->call, MSG_writeback_wait, false, true, msg_writeback_wait_desc(), &m, s->deadline_ns,
                       on_response);
}

static void on_response(struct client_master_call *call, int result)
{
    struct bucket_wait *s = container_of(call, struct bucket_wait, call);
    struct msg_writeback_wait_response a = {};
    if (result == 0)
        result = msg_writeback_wait_response_decode(call->response.p, call->response.n, &a);
    client_master_call_fini(call);
    if (a.error == CV_WRITE_FAILED)
        log_warn(0, "inode %llu is blocked, perhaps by another writer's failure; try: cv sync errors",
                 (unsigned long long)s->inode);
    if (result < 0 || a.done || a.error)
        return finish(s, a.error ? error_for(s, a.error) : result);
    if (s->cancelled)
        return finish(s, -CV_CANCELLED);
    if (a.progress != s->progress)
        renew_deadline(s);
    s->progress = a.progress;
    s->hurried_ns = a.hurried_ns;
    if (clock_ns() >= s->deadline_ns)
        return finish(s, -CV_DEADLINE);
    request_wait(s, 0);
}

static void on_change_done(struct curvine_request *q)
{
    struct bucket_wait *s = q->user;
    if (q->result < 0)
        return finish(s, q->result);
    renew_deadline(s);
    request_wait(s, WRITEBACK_HURRY);
}

bool client_saves_note(struct client_saves *s, const struct curvine_request *q)
{
    const enum curvine_op op = q->op;
    const bool commits = op == CURVINE_FSYNC && q->flags == CLIENT_FSYNC_OF_NFS;
    const bool is_last = op == CURVINE_RELEASE || commits || client_finalize_is_last_close(q);
    bool closes = is_last ? s->written || s->truncated : op == CURVINE_FLUSH && s->written;
    closes = closes && client_finalize_is_requested(q);
    s->written |= op == CURVINE_WRITE || op == CURVINE_ALLOCATE;
    if (closes)
        s->written = s->truncated = false;
    return s->flags & ((op == CURVINE_FSYNC ? ATTR_FSYNC_SAVES : 0) | (closes ? ATTR_CLOSE_SAVES : 0));
}

int client_save_after(struct curvine *cv, struct curvine_request *q, uint64_t inode)
{
    struct bucket_wait *s = malloc(sizeof(*s));
    if (!s)
        return -ENOMEM;
    *s = (struct bucket_wait){.cv = cv, .request = q, .done = q->done, .user = q->user, .inode = inode};
    s->handle = changes_name(q) ? 0 : q->file->handle;
    *client_request_goes_on(q) = true;
    q->done = on_change_done;
    q->user = s;
    return 0;
}

int client_save_name(struct curvine *cv, struct curvine_request *q)
{
    return changes_name(q) && q->parent.flags & ATTR_CLOSE_SAVES ? client_save_after(cv, q, q->attr.inode) : 0;
}

bool client_save_cancel(struct curvine_request *q)
{
    struct bucket_wait *s = q->done == on_change_done ? q->user : NULL;
    if (s)
        s->cancelled = true;
    return s && s->requesting;
}
