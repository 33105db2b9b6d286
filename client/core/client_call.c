/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends requests to the leading master, and retries them.
 *
 *      curvine_submit (any thread: encode) -> loop: slot -> sent -> response -> done
 *                                                ^            |
 *                                                +-- waiting, or pausing: not the leader, connection lost, busy
 *
 * A change occupies one of the session's slots from its first sending to its end. When it is sent again, it carries the
 * same (session, slot, sequence), so the master executes it once and responds alike both times. Reads need no slot and
 * are simply repeated.
 *
 * A request that the master has refused for an ended session is resent under the next one, unless it is bound to its
 * session.
 */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/data/backoff.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/core/client_cancel.h"
#include "client/core/client_inode.h"

#define NO_SLOT     UINT32_MAX
#define BUSY_MIN_MS 2
#define BUSY_MAX_MS 200
#define YIELD_TRIES 25 /* retries of an open while writers give way: about 4 s, longer than a silent writer's lease */

static void start(struct client_call *call);
static void on_master_call(struct curvine_request *q);

/* ---- slots ------------------------------------------------------------------------------------------------------ */

/* Returns whether the call may use this slot of the session; a slot carries one mutation at a time. The last of several
 * slots is reserved for write grants and commits. Other changes may wait for an upload that waits for our writes, so
 * they must not take all slots. */
static bool may_use_slot(const struct client_call *call, uint32_t slot)
{
    return slot == 0 || slot + 1 != call->cv->slot_count || call->lead.type == MSG_write_grant ||
           call->lead.type == MSG_write_commit;
}

static uint32_t slot_take(const struct client_call *call)
{
    struct curvine *cv = call->cv;
    uint32_t *at = &cv->free_slot;
    if (*at != NO_SLOT && !may_use_slot(call, *at))
        at = &cv->slots[*at].next_free;
    const uint32_t slot = *at;
    if (slot != NO_SLOT)
        *at = cv->slots[slot].next_free;
    return slot;
}

static struct client_call *first_waiter(struct curvine *cv, uint32_t slot)
{
    list_for_each (e, &cv->slot_waiting)
        if (may_use_slot(container_of(e, struct client_call, lead.link), slot))
            return container_of(e, struct client_call, lead.link);
    return NULL;
}

static void slot_release(struct client_call *call)
{
    struct curvine *cv = call->cv;
    const uint32_t slot = call->slot;
    if (slot == NO_SLOT)
        return;
    call->slot = NO_SLOT;
    if (call->session != cv->session) /* slots of a session that ended are gone with it */
        return;
    assert(slot < cv->slot_count && call->sequence == cv->slots[slot].sequence);
    cv->slots[slot].next_free = cv->free_slot;
    cv->free_slot = slot;
    /* Hand the slot to waiting calls until one takes it: a waiter may end or pause instead. */
    while (cv->state == CLIENT_OPEN && cv->free_slot == slot && (call = first_waiter(cv, slot))) {
        list_remove(&call->lead.link);
        start(call);
    }
}

/* ---- ending calls ---- */

/* Records the call's result for the daemon that takes over after a crash. This must precede the slot's reuse, which
 * makes the leader forget the result. */
static void note_ended(const struct client_call *call)
{
    const struct curvine_request *q = call->request;
    struct resume_change *c = call->record;
    if (!c || c->stage == RESUME_ENDED)
        return;
    c->result = q->result;
    c->inode = q->attr.inode;
    c->handle = call->opens ? q->handle : 0;
    c->parent_flags = q->parent.flags;
    atomic_store_explicit(&c->stage, RESUME_ENDED, memory_order_release);
}

static void note_sent(const struct client_call *call)
{
    struct resume_change *c = call->record;
    if (!c)
        return;
    c->stage = RESUME_NEW;
    c->session = call->session;
    c->slot = call->slot;
    c->sequence = call->sequence;
    atomic_store_explicit(&c->stage, RESUME_SENT, memory_order_release);
}

void client_call_finish(struct client_call *call, int result)
{
    struct curvine_request *q = call->request;
    rpc_leader_call_leave(&call->lead);
    client_provisional_ended(call);
    q->result = result;
    if (call->sent_ns || result == -CV_DEADLINE)
        client_report_request(call->cv, q, call->lead.type, &call->lead.body, q->inode, call->began_ns);
    buf_fini(&call->lead.body);
    call->cv->changes += call->once && result == 0;
    note_ended(call);
    slot_release(call);
    if (call->ending)
        call->ending(call);
    if (call->repeats_open && --call->cv->resume.opens == 0)
        call->cv->session_ops->reassert(call->cv);
    const struct curvine_dirent *entries = q->entries;
    client_request_end(q);
    free((void *)(uintptr_t)entries);
}

static void pause_call(struct client_call *call)
{
    uint32_t pause_ms = (uint32_t)backoff_pause(BUSY_MIN_MS, call->retries, BUSY_MAX_MS);
    call->retries++;
    rpc_leader_call_pause(&call->lead, &call->cv->pausing, pause_ms);
}

/* Retries a call that waits for a store. The pauses grow slowly, so they add little to the store's time. The deadline
 * counts from the store's last progress. */
static void wait_for_store(struct client_call *call, bool progress)
{
    uint32_t timeout_ms = call->request->timeout_ms ? call->request->timeout_ms : call->cv->options.timeout_ms;
    if (progress)
        call->lead.deadline_ns = clock_ns() + timeout_ms * NS_PER_MS;
    call->retries += call->retries < BUSY_MAX_MS;
    rpc_leader_call_pause(&call->lead, &call->cv->pausing, BUSY_MIN_MS + call->retries);
}

/* ---- responses ---- */

void client_call_on_response(struct client_call *call, int result, const struct rpc_frame *f)
{
    struct curvine_request *q = call->request;
    if (f) {
        q->index = f->header.index;
        call->lease = lease_mark_decode(f->data, f->header.data_len);
        call->cv->index_seen = max(call->cv->index_seen, q->index);
    }
    if (f && result == 0 && !call->plain)
        client_provisional_on_response(call, f);
    if (call->on_response)
        result = call->on_response(call, result, f);
    else if (result == 0)
        result = buf_append(call->response, f->body, f->header.body_len);
    if (result == CLIENT_CALL_HELD)
        return;
    if (result != CLIENT_CALL_AGAIN)
        return client_call_finish(call, result);
    if (call->cv->state == CLIENT_CLOSING)
        return client_call_finish(call, -CV_CANCELLED);
    pause_call(call);
}

bool client_nobody_takes(struct curvine *cv)
{
    uint64_t now = clock_ns();
    if (!cv->refused_ns || now - cv->refused_ns > CLIENT_RESTART_MS * NS_PER_MS)
        cv->refused_since_ns = now;
    cv->refused_ns = now;
    return now - cv->refused_since_ns >= CLIENT_RESTART_MS * NS_PER_MS;
}

void client_refusals_ended(struct curvine *cv)
{
    cv->refused_ns = 0;
}

void client_call_ended(struct rpc_leader_call *lead, int result, const struct rpc_frame *f)
{
    struct client_call *call = container_of(lead, struct client_call, lead);
    struct curvine *cv = call->cv;
    if (cv->state == CLIENT_CLOSING) {
        client_call_on_response(call, result, f);
        return;
    }
    if (rpc_leader_call_missed(result) || result == -CV_UNKNOWN_OUTCOME) {
        call->sent |= result == -CV_CLOSED || result == -CV_UNKNOWN_OUTCOME;
        if (rpc_leader_call_again(lead, cv->state == CLIENT_OPEN))
            cv->session_ops->lost_leader(cv, result);
        return;
    }
    switch (result) {
    case -CV_NO_WORKER:
        if (client_nobody_takes(cv))
            client_call_on_response(call, result, f);
        else
            pause_call(call);
        return;
    case -CV_TOO_MUCH_UNSAVED:
        if (!call->opens)
            return client_call_on_response(call, result, f);
        /* Uploads are progressing, so the open gets a new deadline. */
        lead->deadline_ns = clock_ns() + cv->options.timeout_ms * NS_PER_MS;
        pause_call(call);
        return;
    case -CV_STORE_WORKS:
    case -CV_STORE_FIRST: wait_for_store(call, result == -CV_STORE_WORKS); return;
    case -ETXTBSY:         /* a link waits for writers to close */
    case -CV_FILE_CHANGED: /* an open waits for writers to yield */
        if ((result == -ETXTBSY && lead->type != MSG_link) || lead->type == MSG_publish ||
            call->yields++ == YIELD_TRIES)
            return client_call_on_response(call, result, f);
        pause_call(call);
        return;
    case -CV_REPLAY_FIRST:
        cv->session_ops->replay(cv);
        pause_call(call);
        return;
    case -CV_BUSY: pause_call(call); return;
    case -CV_SESSION_ENDED:
    case -CV_SESSION_UNKNOWN:
        if (call->session == cv->session)
            cv->session_ops->lost_session(cv);
        if (call->sent) { /* the call may have been executed under the ended session; its outcome is unknown */
            client_call_finish(call, -CV_SESSION_ENDED);
            return;
        }
        call->slot = NO_SLOT;
        list_remove(&lead->link);
        if (cv->state == CLIENT_OPEN)
            start(call);
        else
            rpc_leader_call_wait(lead, &cv->calls.waiting);
        return;
    default: client_call_on_response(call, result, f);
    }
}

/* ---- sending ---------------------------------------------------------------------------------------------------- */

/* Returns whether the call fails with its session, and is not resent under the next. These messages describe handles
 * and uncommitted writes as they were in one session, so their senders compose them anew. */
static bool is_bound_to_session(const struct client_call *call)
{
    const uint16_t type = call->lead.type;
    return call->request->done == on_master_call &&
           (type == MSG_open || type == MSG_reassert || type == MSG_write_grant || type == MSG_write_commit);
}

/* Returns whether the request truncates a file whose lock was lost. Another host may have the lock by now, and may have
 * written under it. */
static bool truncates_without_lock(const struct curvine_request *q)
{
    return q->op == CURVINE_SETATTR && q->valid & CURVINE_SET_SIZE && q->file && q->file->lock_lost;
}

/* Sends the call, or queues it for whatever it lacks. On the loop; the call is on no list. */
static void start(struct client_call *call)
{
    struct curvine *cv = call->cv;
    if (cv->delegation_ops && cv->delegation_ops->offer(call))
        return;
    if (cv->state != CLIENT_OPEN || (cv->provisional.replaying && call->lead.type != MSG_replay)) {
        rpc_leader_call_wait(&call->lead, &cv->calls.waiting);
        return;
    }
    if (is_bound_to_session(call) && call->session != cv->session)
        return client_call_finish(call, -CV_SESSION_ENDED);
    if (!call->sent && truncates_without_lock(call->request))
        return client_call_finish(call, -CV_LOCK_LOST);
    /* Refuse renames after a provisional change was lost: they might replace a good file with an incomplete copy. */
    if ((call->lead.type == MSG_rename || call->lead.type == MSG_publish) &&
        cv->provisional.use == PROVISIONAL_COPIES && cv->provisional.lost)
        return client_call_finish(call, -CV_REPLAY_FAILED);
    /* Delay the link until a new leader knows our handle of the file. Only a session that has an unnamed file open
     * may link it. */
    if ((call->request->op == CURVINE_LINK || call->request->op == CURVINE_PUBLISH) &&
        cv->session_ops->is_reopening(cv, call->request->inode2))
        return pause_call(call);
    /* Delay a new mtime until the file is reopened. A new leader uses the mtime to recognise a commit of ours that
     * got no response (handle_returns). */
    if (call->request->op == CURVINE_SETATTR && call->request->valid & CURVINE_SET_MTIME &&
        cv->session_ops->is_reopening(cv, call->request->inode))
        return pause_call(call);
    if (call->once && call->slot != NO_SLOT && call->session != cv->session) {
        if (call->sent) {
            client_call_finish(call, -CV_SESSION_ENDED);
            return;
        }
        call->slot = NO_SLOT;
    }
    if (call->once && call->slot == NO_SLOT) {
        call->slot = slot_take(call);
        if (call->slot == NO_SLOT) {
            rpc_leader_call_wait(&call->lead, &cv->slot_waiting);
            return;
        }
        call->session = cv->session;
        call->sequence = cv->slots[call->slot].sequence = max(cv->slots[call->slot].sequence, cv->resume.base) + 1;
        note_sent(call);
    }
    /* A slot has one mutation at a time, so a resent one still has the slot's sequence. */
    assert(!call->once || call->sequence == cv->slots[call->slot].sequence);
    if (!call->plain) {
        client_head_patch(&call->lead.body, cv->session, call->once ? call->slot : 0, call->sequence);
        client_head_set_age(&call->lead.body, clock_ns() - call->began_ns);
        client_provisional_prepare(call);
    }
    call->lead.rpc.late = call->opens;
    call->sent_ns = clock_ns();
    call->changes = cv->changes;
    atomic_fetch_add_explicit(&cv->master_requests, 1, memory_order_relaxed);
    rpc_leader_call_send(&call->lead, cv->index_seen);
}

void client_call_go(struct rpc_leader_call *lead)
{
    start(container_of(lead, struct client_call, lead));
}

void client_calls_send(struct curvine *cv)
{
    list_append_all(&cv->slot_waiting, &cv->calls.waiting); /* calls that were started earlier go first */
    list_append_all(&cv->calls.waiting, &cv->slot_waiting);
    rpc_leader_calls_go(&cv->calls);
}

void client_calls_fail(struct curvine *cv, int result)
{
    struct list *lists[] = {&cv->calls.waiting, &cv->slot_waiting, &cv->pausing};
    for (size_t i = 0; i < array_size(lists); i++)
        while (!list_empty(lists[i]))
            client_call_finish(container_of(lists[i]->next, struct client_call, lead.link), result);
}

/* ---- from any thread -------------------------------------------------------------------------------------------- */

static void on_submitted(struct loop_job *job)
{
    struct client_call *call = container_of(job, struct client_call, job);
    if (call->result < 0 || call->cv->state == CLIENT_CLOSING)
        client_call_finish(call, call->result < 0 ? call->result : -CV_CANCELLED);
    else
        start(call);
}

struct client_call *client_call_init(struct curvine *cv, struct curvine_request *q, const struct client_op *op)
{
    struct client_call *call = call_of(q);
    *call = (struct client_call){.request = q, .cv = cv, .op = op, .slot = NO_SLOT};
    uint32_t timeout_ms = q->timeout_ms ? q->timeout_ms : cv->options.timeout_ms;
    call->began_ns = clock_ns();
    call->lead.deadline_ns = call->began_ns + timeout_ms * NS_PER_MS;
    call->lead.type = op ? op->type : 0;
    rpc_leader_call_init(&call->lead, &cv->calls);
    call->job.run = on_submitted;
    q->entries = NULL;
    q->entry_count = 0;
    q->result = 0;
    return call;
}

void client_submit_encoded(struct curvine *cv, struct curvine_request *q, const struct client_op *op, struct buf *body,
                           struct buf *response, bool plain, int error)
{
    struct client_call *call = client_call_init(cv, q, op);
    call->lead.body = *body;
    *body = (struct buf){};
    call->response = response;
    call->plain = plain;
    call->once = op->mutation;
    call->result = error;
    loop_post(cv->loop, &call->job);
}

static void on_master_call(struct curvine_request *q)
{
    struct client_master_call *m = container_of(q, struct client_master_call, q);
    m->done(m, q->result);
}

void client_master_call(struct curvine *cv, struct client_master_call *m, uint16_t type, bool mutation, bool plain,
                        const struct wire_desc *desc, const void *record, uint64_t deadline_ns,
                        void (*done)(struct client_master_call *m, int result))
{
    struct buf body = {};
    uint64_t now = clock_ns();
    uint64_t left_ms = deadline_ns > now ? (deadline_ns - now) / NS_PER_MS + 1 : 1;
    m->op = (struct client_op){.name = message_name(type), .type = type, .mutation = mutation};
    m->done = done;
    m->q.timeout_ms = deadline_ns == UINT64_MAX ? 0 : (uint32_t)min(left_ms, (uint64_t)UINT32_MAX);
    m->q.done = on_master_call;
    int r = wire_encode(desc, record, &body);
    client_submit_encoded(cv, &m->q, &m->op, &body, &m->response, plain, r);
    if (is_bound_to_session(call_of(&m->q))) /* in time, since the call only starts in a later job of this loop */
        call_of(&m->q)->session = cv->session;
}

void client_master_call_fini(struct client_master_call *m)
{
    buf_fini(&m->response);
}

static void on_given_back(struct client_master_call *m, int result)
{
    client_master_call_fini(m);
    free(m);
}

void client_handle_back(struct curvine *cv, uint64_t inode, uint64_t handle)
{
    struct client_master_call *m = cv->state != CLIENT_CLOSING ? calloc(1, sizeof(*m)) : NULL;
    if (!m)
        return; /* no close is sent; the master closes the handle when the session ends */
    struct msg_close q = {
        .head = {.uid = geteuid(), .gid = getegid(), .pid = (uint32_t)getpid()}, .inode = inode, .handle = handle};
    client_master_call(cv, m, MSG_close, false, false, msg_close_desc(), &q,
                       clock_ns() + cv->options.timeout_ms * NS_PER_MS, on_given_back);
}
