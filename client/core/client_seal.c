/* SPDX-License-Identifier: Apache-2.0 */
#include "client/core/client_seal.h"

#include "client/core/client_files.h"
#include "client/rpc/client_query.h"
#include "wire/meta_flags.h"

#define HOLD_MS 5000 /* at most: the RELEASE may wait for the room that a held removal makes */

void client_seal_change(struct curvine_file *f, bool writes)
{
    if (!f->seal.wanted || f->writes_lost)
        return;
    f->seal.changes++;
    if (writes)
        f->seal.last_write = f->seal.changes;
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

uint64_t client_seal_begin(const struct curvine_request *q)
{
    struct client_seal *s = &q->file->seal;
    if (!client_finalize_is_requested(q) || (q->op == CURVINE_FLUSH ? s->last_write : s->changes) <= s->reported)
        return 0;
    if (q->op == CURVINE_RELEASE && q->flags == CLIENT_RELEASE_UNAWAITED && !s->holds) {
        s->holds = true;
        q->file->cv->content->seal_order.holders++;
    }
    return s->changes;
}

void client_seal_finish(struct curvine_file *f, uint64_t change)
{
    assert(change <= f->seal.changes);
    f->seal.finished = max(f->seal.finished, change);
}

/* ---- commits ---- */

bool client_seal_is_due(const struct curvine_file *f)
{
    return f->seal.reported < f->seal.finished;
}

struct curvine_file *client_seal_next(const struct client_inode *in)
{
    list_for_each (e, &in->open_files)
        if (client_seal_is_due(list_entry(e, struct curvine_file, link)))
            return list_entry(e, struct curvine_file, link);
    return NULL;
}

/* Times and holes may be committed after the seal. No close would follow such a commit, so it seals again. */
uint8_t client_seal_of_commit(const struct client_inode *in, const struct curvine_file *f)
{
    if (f)
        return f->writes_lost ? COMMIT_LOST : COMMIT_SEALS;
    list_for_each (e, &in->open_files) {
        f = list_entry(e, struct curvine_file, link);
        if (f->seal.finished < f->seal.changes || f->writes_lost)
            return 0;
    }
    return in->layout.attachment ? COMMIT_SEALS : 0;
}

/* ---- later changes ---- */

static void let_go(struct client_seal_order *o)
{
    for (struct list *e; !o->holders && !o->posted && (e = list_pop_front(&o->held));) {
        struct rpc_leader_call *call = list_entry(e, struct rpc_leader_call, link);
        call->pausing = false;
        client_call_go(call);
    }
}

static void on_sent(struct loop_job *job)
{
    struct client_seal_order *o = container_of(job, struct client_seal_order, job);
    o->posted = false;
    let_go(o);
}

/* A submitted commit starts in a job of the loop. Ours follows it. */
void client_seal_sent(struct curvine_file *f)
{
    struct client_seal_order *o = &f->cv->content->seal_order;
    if (!f->seal.holds || f->seal.finished < f->seal.changes || o->posted) /* then the end of the RELEASE lets go */
        return;
    o->posted = true;
    o->job.run = on_sent;
    loop_post(f->cv->loop, &o->job);
    client_seal_forget(f);
}

void client_seal_forget(struct curvine_file *f)
{
    struct client_seal_order *o = &f->cv->content->seal_order;
    o->holders -= f->seal.holds;
    f->seal.holds = false;
    let_go(o);
}

bool client_seal_holds(struct client_call *call)
{
    struct client_seal_order *o = &call->cv->content->seal_order;
    if (!call->once || (!o->holders && !o->posted))
        return false;
    rpc_leader_call_pause(&call->lead, &o->held, HOLD_MS);
    return true;
}
