/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a restarted mount daemon continue the session of its predecessor: it restores files, locks and unfinished
 * changes, and tells the leader. client_resume.h has the interface. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/log.h"
#include "client/api/client_api.h"
#include "client/content/client_content.h"
#include "client/lock/client_locks.h"
#include "client/session/client_resume.h"

#define RESPONSE_NS (5 * NS_PER_S)

/* ---- recording the session ---- */

void client_resume_note_session(struct curvine *cv)
{
    struct resume_session *s = cv->resume.state;
    if (!s)
        return;
    const struct rpc_incarnation latest = rpc_leader_incarnation(cv->leader);
    s->slots = cv->slot_count;
    s->lease_ms = cv->lease_ms;
    s->timeout_ms = cv->session_timeout_ms;
    s->own_dir_ms = cv->own_dir_ms;
    s->last_contact_ns = cv->session_contact_ns;
    s->generation = cv->generation;
    s->acks_early = cv->acks_early;
    s->changes_lost = cv->lost;
    s->incarnation = latest.incarnation;
    memcpy(s->cluster, latest.cluster.b, sizeof(s->cluster));
    s->session = cv->session ? cv->session : s->session;
}

/* ---- restoring ---- */

void client_resume_init(struct curvine *cv)
{
    struct resume_session *s = cv->resume.state;
    cv->resume.base = (uint64_t)++s->restarts << 40;
    cv->resume.takes_over = true;
    cv->opened_posted = true;
    cv->session = s->session;
    cv->lease_ms = s->lease_ms;
    cv->session_timeout_ms = s->timeout_ms;
    cv->own_dir_ms = s->own_dir_ms;
    cv->session_contact_ns = s->last_contact_ns;
    cv->generation = s->generation;
    cv->acks_early = s->acks_early;
    cv->lost = s->changes_lost;
    cv->changes = 1; /* the predecessor may have made changes that no fsync covers */
    cv->notices.offered = true;
    cv->locks->round = cv->resume.base;
    cv->locks->listed = s->uses_locks;
    change_log_recover(cv->resume.log, s->session);
}

struct restore_args {
    struct curvine *cv;
    struct resume_file *row;
    struct curvine_file *file;
    struct curvine_file *(*file_of)(void *arg, uint64_t number);
    void *arg;
    struct resume_change *record;
    bool opens;
};

static int restore_file_here(void *arg)
{
    struct restore_args *t = arg;
    t->file = client_file_restore(t->cv, t->row);
    if (t->file)
        client_file_track(t->file, t->row, t->row->number);
    return t->file ? 0 : -ENOMEM;
}

int client_restore_file(struct curvine *cv, struct resume_file *row, struct curvine_file **ret)
{
    struct restore_args t = {.cv = cv, .row = row};
    int r = loop_call(cv->loop, restore_file_here, &t);
    if (r == 0)
        *ret = t.file;
    return r;
}

static int restore_locks_here(void *arg)
{
    const struct restore_args *t = arg;
    return client_locks_restore(t->cv->locks, t->file_of, t->arg);
}

int client_restore_locks(struct curvine *cv, struct curvine_file *(*file_of)(void *arg, uint64_t number), void *arg)
{
    return loop_call(cv->loop, restore_locks_here, &(struct restore_args){.cv = cv, .file_of = file_of, .arg = arg});
}

/* Reserves the session slot of a predecessor's change. False: the slot is not free. */
static bool reserve_slot(struct curvine *cv, const struct resume_change *c)
{
    uint32_t *at = &cv->free_slot;
    while (*at != UINT32_MAX && *at != c->slot)
        at = &cv->slots[*at].next_free;
    if (*at == UINT32_MAX)
        return false;
    *at = cv->slots[c->slot].next_free;
    cv->slots[c->slot].sequence = c->sequence;
    return true;
}

/* Restores the record of a change that the previous daemon has not finished. If the record has a change number that the
 * log has not reached, that number is cleared now, because it will be given out again. */
static int restore_change_here(void *arg)
{
    const struct restore_args *t = arg;
    struct curvine *cv = t->cv;
    struct resume_change *c = t->record;
    if (c->stage == RESUME_NEW && c->logged.number > cv->resume.log->last) {
        c->logged.number = 0;
    } else if (c->stage == RESUME_NEW && c->logged.number) {
        c->inode = c->logged.inode;
        c->stage = RESUME_ENDED;
    } else if (c->stage == RESUME_SENT && (c->session != cv->session || !reserve_slot(cv, c))) {
        c->result = -CV_SESSION_ENDED;
        c->stage = RESUME_ENDED;
    }
    cv->resume.opens += t->opens && c->stage != RESUME_NEW;
    return 0;
}

void client_restore_change(struct curvine *cv, struct resume_change *record, bool opens)
{
    loop_call(cv->loop, restore_change_here, &(struct restore_args){.cv = cv, .record = record, .opens = opens});
}

/* ---- with the leader ---- */

static void on_response(struct rpc_call *call, int result, const struct rpc_frame *f);

static void call_leader(struct curvine *cv, uint16_t type, const void *message)
{
    cv->session_call.done = on_response;
    cv->resume.requested = type;
    rpc_client_call(rpc_leader_client(cv->leader), &cv->session_call, type, message_desc(type), message,
                    clock_ns() + RESPONSE_NS);
}

/* Sends the next request for resuming the session. The log of delegated changes is sent first, so that the leader
 * counts the handles which those changes open as the previous daemon's. */
void client_resume_continue(struct curvine *cv)
{
    struct client_resume *r = &cv->resume;
    const struct rec_op_head head = {.uid = geteuid(), .gid = getegid()};
    struct msg_changes changes = {.head = head, .session = cv->session, .last = r->refused};
    struct buf list cleanup(buf_fini) = {};
    uint64_t now = clock_ns();
    if (rpc_call_busy(&cv->session_call))
        return;
    cv->state = CLIENT_OPENING;
    if (!r->takes_over || (!change_log_used(r->log) && !r->refused))
        return call_leader(cv, MSG_session_resume,
                           &(struct msg_session_resume){head, cv->session, r->state->restarts, r->takes_over,
                                                        (uint32_t)((max(r->shown_until_ns, now) - now) / NS_PER_MS)});
    if (change_log_oldest(r->log, &list, &changes.changes) < 0)
        return cv->session_ops->resumed(cv, -CV_BUSY);
    call_leader(cv, MSG_changes, &changes);
}

/* Applies the leader's response to the predecessor's log. Returns 1 if another request has to follow. */
static int take_changes(struct curvine *cv, int result, const struct rpc_frame *f)
{
    struct msg_changes_response a;
    if (result == 0)
        result = msg_changes_response_decode(f->body, f->header.body_len, &a);
    if (result < 0)
        return result;
    uint64_t sent = change_log_drop(cv->resume.log, a.done);
    if (sent)
        log_info("the last daemon has left %llu changes: the cluster has them now", (unsigned long long)sent);
    return a.ended ? -CV_SESSION_ENDED : 1;
}

/* Applies the response to the resume request. If the leader refuses, we request the end of the session, so that others
 * get its locks at once. */
static int take_resume(struct curvine *cv, int result)
{
    if (result != -EPERM)
        return result;
    if (!cv->resume.takes_over)
        return 0;
    log_warn(result, "the master does not let this daemon continue the session");
    cv->resume.refused = true;
    return 1;
}

static void on_response(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct curvine *cv = container_of(call, struct curvine, session_call);
    if (cv->state == CLIENT_CLOSING)
        return;
    result = cv->resume.requested == MSG_changes ? take_changes(cv, result, f) : take_resume(cv, result);
    if (!rpc_leader_client(cv->leader))
        return; /* the next leader gets the request */
    if (result == 1 || cv->state == CLIENT_FINDING)
        client_resume_continue(cv);
    else
        cv->session_ops->resumed(cv, result);
}

/* Connects to the leader. That lets the calls proceed which the restored files have queued. The log of delegated
 * changes must have been started before we take the session over. Otherwise it would number its changes from 1 again,
 * and the leader would skip them as repeats. */
static int resume_here(void *arg)
{
    struct curvine *cv = arg;
    assert(!cv->resume.base || cv->state == CLIENT_IDLE);
    cv->session_ops->want(cv);
    client_map_refresh(cv); /* so local workers learn that the predecessor's files are closed */
    return 0;
}

void client_resume(struct curvine *cv, uint32_t shown_ms)
{
    cv->resume.shown_until_ns = clock_ns() + shown_ms * NS_PER_MS;
    loop_call(cv->loop, resume_here, cv);
}

bool client_is_resuming(const struct curvine *cv)
{
    return cv->resume.takes_over;
}

/* ---- leaving ---- */

static int commit_all_here(void *arg)
{
    struct curvine *cv = arg;
    int dirty = 0;
    client_inode_for_each (in, cv) {
        if (!client_inode_uncommitted(in))
            continue;
        dirty++;
        client_writer_push(in);
    }
    return dirty;
}

unsigned client_commit_all(struct curvine *cv)
{
    return (unsigned)loop_call(cv->loop, commit_all_here, cv);
}

static int exit_here(void *status)
{
    _exit(*(int *)status);
}

void client_exit(struct curvine *cv, int status)
{
    loop_call(cv->loop, exit_here, &status);
    _exit(status);
}
