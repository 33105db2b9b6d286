/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects directory delegations to the handle: lets them serve each call if they can, sends their log to the leader,
 * and holds back the calls that must follow it.
 *
 * One message is in flight at a time. Each costs the cluster a sync and a dozen wake-ups. So changes gather for a
 * moment first, and for longer while they keep coming. They go at once when somebody waits for them, or when they fill
 * a message.
 *
 *      host A                        leader                       host B
 *      mkdir d        ------------>  as always
 *      create d/1     -- claim --->  d's row names A's session
 *      create d/2 ..  -- changes ->  executes them, one sync
 *                     <-- recall --                  <----------  ls d
 *      gives d back   -- changes ->  clears d's row  ---------->  response
 *
 * The first change in a directory that the mount has made requests its delegation (a *claim*), with all that is made
 * below it. The leader agrees if the directory is empty, has no ACL, and no other mount has looked at it. A mount has
 * at most 8,191 such trees. It gives a whole tree back:
 *
 *  - when another host, cv or write-back looks into it;
 *  - after own_idle_ms without use, or above own_bytes (a file takes about 300 bytes, plus content of up to 4 KiB);
 *  - when its daemon is replaced, or a change does not fit into a quota;
 *  - for what only the leader does: file locks, extended attributes, set-id files, changes by another user, moves out
 *    of the tree, truncating a file of more than 4 KiB or opening it again to write, and files beyond 64 blocks.
 *
 * The mount logs each change with a number, and with the id, time and workers that it chose. The rules, each with its
 * reason:
 *
 *  - Ownership is in rows, and ends only by giving back or with the session. Otherwise a new leader would serve a tree
 *    whose log it lacks.
 *  - The number of the last executed change is committed with its effects, and a gap ends the session. Otherwise a
 *    failover would double or skip half a message.
 *  - Any other change of the mount waits until the log before it is committed. Otherwise `ready` could survive a crash
 *    that `data` does not.
 *  - The leader repeats its recalls, and the mount ignores one that overtakes the response to its claim. Otherwise the
 *    mount would use a directory that it has given back.
 *  - Workers keep the blocks of ids that are not sent yet, and a new file's row has their epoch as used. Otherwise a
 *    sweep would drop written data, or the next writer would find it.
 *  - Open handles are sent before their file loses its name or is given back. Otherwise the leader would purge an open
 *    file.
 *  - Below a quota, what is not sent yet must fit into a sixteenth of the space that the leader last named. Otherwise a
 *    mount could fill a quota many times over.
 *  - For 2 s after giving back, the mount gets notices of changes in the tree. Otherwise its kernel would show old
 *    names.
 *  - Detaching, draining, repairs and listing the trash recall all directories. Otherwise they would miss what is not
 *    sent.
 *
 * fuse/daemon/cvfs_finish.h sends the log of a mount that has ended. test_delegation_sim.c compares every response with
 * a second leader's.
 */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/api/client_api.h"
#include "client/api/client_local_open.h"
#include "client/api/client_delegation.h"
#include "client/write/client_write.h"

#define GATHER_NS (5 * NS_PER_MS)
#define APART_NS  (50 * NS_PER_MS)
#define TICK_NS   (100 * NS_PER_MS)

struct client_delegation {
    struct curvine *cv;
    pthread_mutex_t lock; /* guards `delegations`, which only the loop changes */
    struct delegations *delegations;
    struct list waiting; /* calls that wait for the next response */
    struct loop_timer timer;
    struct client_master_call call;
    uint64_t reporting; /* the session whose message is in flight; 0: none */
    uint64_t sent_ns;   /* when the last message with changes was sent */
    uint64_t wanted;    /* somebody waits until the leader has committed the logged changes up to this number */
    bool claims;        /* false: the handle requests no delegations, and only returns those of the previous daemon */
    bool holds;   /* keep the previous daemon's delegations until the leader knows the files that are open in them */
    bool refused; /* the last message was refused, so the next one waits for the timer */
    struct buf response;
};

static struct delegations *lock(struct client_delegation *c)
{
    pthread_mutex_lock(&c->lock);
    return c->delegations;
}

static void unlock(struct client_delegation *c)
{
    pthread_mutex_unlock(&c->lock);
}

/* ---- the log ---- */

static void on_report_done(struct client_master_call *m, int result);

static void send_changes(struct client_delegation *c)
{
    struct msg_changes m;
    if (c->reporting || !c->cv->session || delegation_next_message(c->delegations, clock_ns(), &m) < 0)
        return;
    c->reporting = m.session;
    if (m.changes.count)
        c->sent_ns = clock_ns();
    c->call = (struct client_master_call){};
    client_master_call(c->cv, &c->call, MSG_changes, false, true, msg_changes_desc(), &m, UINT64_MAX, on_report_done);
}

/* Sends the leader the logged changes of delegated directories, or sets the timer for sending them later. Call after
 * every event. */
static void advance(struct client_delegation *c)
{
    struct curvine *cv = c->cv;
    const struct delegation_state s = delegation_state(c->delegations);
    cv->has_log = s.logged > s.committed;
    cv->has_delegations = cv->has_log || s.directories;
    if (c->reporting || !cv->delegation_ops || cv->state == CLIENT_CLOSING)
        return;
    if (!c->refused && (!list_empty(&c->waiting) || c->wanted > s.committed || s.logged - s.committed >= CHANGES_MAX))
        send_changes(c);
    uint64_t now = clock_ns();
    uint64_t at_ns = cv->has_log && !c->refused ? max(now + GATHER_NS, c->sent_ns + APART_NS) : now + TICK_NS;
    if (cv->has_delegations && !c->reporting && (!loop_timer_running(&c->timer) || at_ns < c->timer.at_ns))
        loop_timer_start(cv->loop, &c->timer, at_ns);
}

static void on_timer(struct loop_timer *timer)
{
    struct client_delegation *c = container_of(timer, struct client_delegation, timer);
    struct delegations *delegations = lock(c);
    bool renew = !c->holds && delegation_tick(delegations, clock_ns());
    unlock(c);
    c->refused = false;
    if (renew || c->cv->has_log)
        send_changes(c);
    advance(c);
}

static void wake_waiting(struct client_delegation *c)
{
    struct list calls = LIST_INIT(calls);
    list_append_all(&calls, &c->waiting);
    for (struct list *e; (e = list_pop_front(&calls));)
        client_call_go(list_entry(e, struct rpc_leader_call, link));
}

static void on_report_done(struct client_master_call *m, int result)
{
    struct client_delegation *c = container_of(m, struct client_delegation, call);
    struct msg_changes_response a = {};
    bool current = c->cv->delegation_ops && c->reporting == c->cv->session;
    if (result == 0)
        result = msg_changes_response_decode(m->response.p, m->response.n, &a);
    if (current && !a.ended && (result == 0 || result == -EPERM)) {
        delegation_on_response(lock(c), result == 0 ? &a : NULL, clock_ns());
        unlock(c);
    }
    client_master_call_fini(m);
    if (current && a.ended)
        c->cv->session_ops->lost_session(c->cv);
    c->refused = result < 0 && c->delegations && delegation_state(c->delegations).directories + c->cv->has_log;
    wake_waiting(c);
    c->reporting = 0;
    if (c->delegations)
        advance(c);
}

/* ---- what the library calls ---- */

/* Ends a call with a delegation's response. The buffer is detached during that, since the end of one call may start
 * another. */
static void deliver_response(struct client_delegation *c, struct client_call *call, const struct delegation_request *q)
{
    struct buf body = c->response;
    c->response = (struct buf){};
    call->sent_ns = q->now_ns;
    client_call_on_response(
        call, q->result,
        &(struct rpc_frame){.header = {.index = c->cv->index_seen, .body_len = (uint32_t)body.n}, .body = body.p});
    buf_fini(&c->response);
    c->response = body;
}

static bool take_call(struct client_call *call)
{
    struct client_delegation *c = call->cv->delegation;
    const struct buf *body = &call->lead.body;
    struct delegation_request q = {call->lead.type,
                                   {(const char *)body->p, (uint32_t)body->n},
                                   clock_ns(),
                                   clock_wall_ns(),
                                   .response = &c->response,
                                   .note = call->record && call->once ? &call->record->logged : NULL};
    enum delegation_verdict verdict = DELEGATION_PASS;
    /* MSG changes, which carries the delegations' log, and MSG replay, which resends provisional changes, bypass the
     * delegations. Sending the log waits for a replay, so a replay must not wait for the log. */
    if (!call->passed && q.type != MSG_changes && q.type != MSG_replay) {
        verdict = delegation_handle_request(lock(c), &q);
        unlock(c);
        call->passed = verdict == DELEGATION_PASS;
        call->after = q.after;
    }
    bool waits = verdict == DELEGATION_WAIT ||
                 (verdict == DELEGATION_PASS && call->after > delegation_state(c->delegations).committed);
    if (waits)
        rpc_leader_call_wait(&call->lead, &c->waiting);
    else
        call->after = 0;
    advance(c);
    if (verdict == DELEGATION_SERVED)
        deliver_response(c, call, &q);
    return waits || verdict == DELEGATION_SERVED;
}

static void on_call_response(struct client_call *call)
{
    struct curvine_request *q = call->request;
    struct delegations *delegations = call->cv->delegation->delegations;
    if (!call->passed)
        return;
    if (q->op == CURVINE_MKDIR && call->cv->delegation->claims && call->cv->own_dir_ms && call->lease.stamp &&
        !call->lease.of_store)
        delegation_note_mkdir(delegations, q->attr.inode);
    delegation_patch(delegations, &q->attr);
    for (uint32_t i = 0; i < q->entry_count; i++)
        delegation_patch(delegations, (struct curvine_attr *)(uintptr_t)&q->entries[i].attr);
}

static void on_recall(struct curvine *cv, uint64_t root)
{
    struct client_delegation *c = cv->delegation;
    if (c->holds) /* ignore the recall for now; the leader repeats it */
        return;
    delegation_on_recall(lock(c), root);
    unlock(c);
    c->wanted = delegation_state(c->delegations).logged;
    advance(c);
}

static void on_reasserted(struct curvine *cv)
{
    if (!cv->delegation->holds)
        return;
    cv->delegation->holds = false;
    on_recall(cv, 0);
}

/* Releases the calls that waited for the log of delegated changes, after that log was lost. A change or sync that had
 * to reach the leader after the logged changes fails. Other calls start again. */
static void restart_waiting(struct client_delegation *c)
{
    struct list calls = LIST_INIT(calls);
    list_append_all(&calls, &c->waiting);
    for (struct list *e; (e = list_pop_front(&calls));) {
        struct client_call *call = container_of(e, struct client_call, lead.link);
        call->after = 0;
        if (call->passed && (call->once || call->lead.type == MSG_sync))
            client_call_finish(call, -CV_CHANGES_LOST);
        else
            rpc_leader_call_wait(&call->lead, &c->cv->calls.waiting);
    }
}

/* Handles the start or end of a session. The leader learns from the first message which user may send this session's
 * log. */
static void on_session(struct curvine *cv)
{
    struct client_delegation *c = cv->delegation;
    uint64_t lost = delegation_reset(lock(c), cv->session);
    unlock(c);
    c->wanted = 0;
    c->holds = false;
    if (lost) {
        log_error(-CV_CHANGES_LOST, "the last %llu changes in own directories", (unsigned long long)lost);
        client_changes_lost(cv);
    }
    restart_waiting(c);
    if (cv->own_dir_ms && geteuid() != 0)
        send_changes(c);
    advance(c);
}

static const struct client_delegation_ops ops = {.offer = take_call,
                                                 .on_response = on_call_response,
                                                 .called = on_recall,
                                                 .session = on_session,
                                                 .reasserted = on_reasserted};

/* ---- other threads ---- */

static int start_here(void *arg)
{
    struct client_delegation *c = arg;
    c->cv->delegation = c;
    c->cv->delegation_ops = &ops;
    if (!c->cv->resume.takes_over) {
        on_session(c->cv);
        return 0;
    }
    delegation_inherit_log(c->delegations);
    c->holds = delegation_state(c->delegations).inherited;
    advance(c);
    return 0;
}

int client_delegation_start(struct curvine *cv, struct change_log *log, bool claims)
{
    struct client_delegation *c = calloc(1, sizeof(*c));
    if (!c || !(c->delegations = delegation_new(log, client_view_of(cv), geteuid(), getegid()))) {
        free(c);
        return -ENOMEM;
    }
    c->cv = cv;
    c->claims = claims;
    pthread_mutex_init(&c->lock, NULL);
    list_init(&c->waiting);
    loop_timer_init(&c->timer, on_timer);
    return loop_call(cv->loop, start_here, c);
}

static int stop_here(void *arg)
{
    struct client_delegation *c = arg;
    c->cv->delegation_ops = NULL;
    loop_timer_stop(c->cv->loop, &c->timer);
    restart_waiting(c);
    c->delegations = delegation_free(lock(c));
    unlock(c);
    return 0;
}

void client_delegation_leave(struct curvine *cv)
{
    loop_call(cv->loop, stop_here, cv->delegation);
}

void client_delegation_free(struct client_delegation *c)
{
    if (!c)
        return;
    pthread_mutex_destroy(&c->lock);
    buf_fini(&c->response);
    free(c);
}

enum delegation_verdict client_delegation_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns)
{
    if (!cv->has_delegations)
        return DELEGATION_PASS;
    enum delegation_verdict verdict = delegation_lookup(lock(cv->delegation), q, now_ns);
    unlock(cv->delegation);
    return verdict;
}

static void patch(struct curvine *cv, struct curvine_attr *attr)
{
    if (!cv->has_delegations)
        return;
    delegation_patch(lock(cv->delegation), attr);
    unlock(cv->delegation);
}

bool client_cached_lookup(struct curvine *cv, struct curvine_request *q, uint64_t now_ns)
{
    enum delegation_verdict delegations = client_delegation_lookup(cv, q, now_ns);
    if (delegations == DELEGATION_PASS && client_local_open_lookup(cv, q, now_ns))
        return true;
    if (delegations != DELEGATION_PASS || !cv->view || !client_view_serve(cv->view, q, now_ns))
        return delegations == DELEGATION_SERVED;
    patch(cv, &q->attr);
    return true;
}

struct delegation_state client_delegation_state(struct curvine *cv)
{
    if (!cv->delegation)
        return (struct delegation_state){};
    const struct delegations *delegations = lock(cv->delegation);
    const struct delegation_state s = delegations ? delegation_state(delegations) : (struct delegation_state){};
    unlock(cv->delegation);
    return s;
}
