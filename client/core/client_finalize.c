/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which commit finalizes a file, and delays the client's later changes until that commit is sent.
 * client_finalize.h has the rules. */
#include "client/core/client_finalize.h"

#include "client/client_open_file.h"
#include "client/core/client_files.h"
#include "wire/meta_flags.h"

/* How long a change waits at most for the finalization of a file that was closed before it. The wait must end: the
 * file's RELEASE may itself wait for space that a delayed removal would free. */
#define HOLD_MS 5000

void client_finalize_change(struct curvine_file *f, bool writes)
{
    if (!f->finalization.wanted || f->writes_lost)
        return;
    f->finalization.changes++;
    if (writes)
        f->finalization.last_write = f->finalization.changes;
}

bool client_finalize_is_requested(const struct curvine_request *q)
{
    const uint32_t saves = q->file->saves.flags;
    switch (q->op) {
    case CURVINE_FLUSH:
        return q->flags == CLIENT_FLUSH_BY_OPENER || (saves & ATTR_CLOSE_SAVES && q->flags != CLIENT_FLUSH_BY_OTHER);
    case CURVINE_FSYNC:
        return q->flags == CLIENT_FSYNC_OF_MAPPING || q->flags == CLIENT_FSYNC_OF_NFS || saves & ATTR_FSYNC_SAVES;
    default: return q->op == CURVINE_RELEASE && q->flags != CLIENT_RELEASE_UNFINISHED;
    }
}

bool client_finalize_is_last_close(const struct curvine_request *q)
{
    return q->op == CURVINE_FLUSH && q->flags == CLIENT_FLUSH_OF_LAST && !q->file->saves.may_be_mapped;
}

uint64_t client_finalize_begin(const struct curvine_request *q)
{
    struct client_finalization *s = &q->file->finalization;
    const bool needs_write = q->op == CURVINE_FLUSH && !client_finalize_is_last_close(q);
    if (!client_finalize_is_requested(q) || (needs_write ? s->last_write : s->changes) <= s->reported)
        return 0;
    if (q->op == CURVINE_RELEASE && q->flags == CLIENT_RELEASE_UNAWAITED && !s->holds) {
        s->holds = true;
        q->file->cv->content->finalize_order.holders++;
    }
    return s->changes;
}

void client_finalize_finish(struct curvine_file *f, uint64_t change)
{
    assert(change <= f->finalization.changes);
    f->finalization.finished = max(f->finalization.finished, change);
}

/* ---- commits ---- */

bool client_finalize_is_due(const struct curvine_file *f)
{
    return f->finalization.reported < f->finalization.finished;
}

struct curvine_file *client_finalize_next(const struct client_inode *in)
{
    list_for_each (e, &in->open_files)
        if (client_finalize_is_due(list_entry(e, struct curvine_file, link)))
            return list_entry(e, struct curvine_file, link);
    return NULL;
}

/* Returns whether the next commit finalizes the file. f: the open file whose finalization is due, or NULL. In an
 * attachment, a commit also finalizes if f is NULL, unless an open file has unfinished changes or lost writes. Such a
 * commit may carry times or holes that came after the last finalization, and no close follows that would finalize the
 * file again. */
uint8_t client_finalize_of_commit(const struct client_inode *in, const struct curvine_file *f)
{
    if (f)
        return f->writes_lost ? COMMIT_LOST : COMMIT_FINALIZES;
    list_for_each (e, &in->open_files) {
        f = list_entry(e, struct curvine_file, link);
        if (f->finalization.finished < f->finalization.changes || f->writes_lost)
            return 0;
    }
    return in->layout.attachment ? COMMIT_FINALIZES : 0;
}

/* ---- later changes ---- */

static void send_held_calls(struct client_finalize_order *o)
{
    for (struct list *e; !o->holders && !o->posted && (e = list_pop_front(&o->held));) {
        struct rpc_leader_call *call = list_entry(e, struct rpc_leader_call, link);
        call->pausing = false;
        client_call_go(call);
    }
}

static void on_sent(struct loop_job *job)
{
    struct client_finalize_order *o = container_of(job, struct client_finalize_order, job);
    o->posted = false;
    send_held_calls(o);
}

/* Releases the delayed calls in a job of the loop. A submitted commit also starts in a job, which was posted
 * earlier, so the calls follow the commit. */
void client_finalize_sent(struct curvine_file *f)
{
    struct client_finalize_order *o = &f->cv->content->finalize_order;
    if (!f->finalization.holds || f->finalization.finished < f->finalization.changes ||
        o->posted) /* the delayed calls are then sent when the RELEASE ends */
        return;
    o->posted = true;
    o->job.run = on_sent;
    loop_post(f->cv->loop, &o->job);
    client_finalize_forget(f);
}

void client_finalize_forget(struct curvine_file *f)
{
    struct client_finalize_order *o = &f->cv->content->finalize_order;
    o->holders -= f->finalization.holds;
    f->finalization.holds = false;
    send_held_calls(o);
}

bool client_finalize_holds(struct client_call *call)
{
    struct client_finalize_order *o = &call->cv->content->finalize_order;
    if (!call->once || (!o->holders && !o->posted))
        return false;
    rpc_leader_call_pause(&call->lead, &o->held, HOLD_MS);
    return true;
}
