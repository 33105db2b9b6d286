/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens and closes the handle, follows the leading master, and keeps the session with the cluster.
 *
 *      FINDING --leader found--> OPENING --session--> OPEN --renew every lease/3--> OPEN
 *         ^  (rpc_leader.h)        |                   |
 *         +---- lost, not the leader any more ---------+      (the session lives on)
 *
 * The session outlives connections and masters: after a failover requests go out again under the same session, slots
 * and numbers. A new session is opened only when the master says that the old one has ended.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth_rights.h"
#include "auth/auth_ring.h"
#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "client/api/client_api.h"
#include "client/api/client_small.h"
#include "client/content/client_content.h"
#include "client/core/client_open_cache.h"
#include "client/lock/client_locks.h"
#include "client/rpc/client_query.h"
#include "client/session/client_resume.h"

#define DEFAULT_TIMEOUT_MS 30000
#define REFUSED_MS         1000 /* one master may be misconfigured, so the others get this long to accept our key */

/* curvine_options as version 0.1 had them. */
#define OPTIONS_SIZE_FIRST (offsetof(struct curvine_options, memory_bytes) + sizeof(uint64_t))

static void open_session(struct curvine *cv);
static void ready(struct curvine *cv);
static void client_lost_session(struct curvine *cv);

/* ---- finding the leader ----------------------------------------------------------------------------------------- */

static struct rpc_client *current(struct curvine *cv)
{
    return rpc_leader_client(cv->leader);
}

static void on_found(struct rpc_client *c, void *user)
{
    struct curvine *cv = user;
    if (cv->state == CLIENT_CLOSING)
        return;
    if (cv->session && cv->resume.base)
        client_resume_continue(cv);
    else if (cv->session)
        ready(cv);
    else
        open_session(cv);
}

static void on_lost(int error, void *user)
{
    struct curvine *cv = user;
    if (cv->state == CLIENT_CLOSING)
        return;
    cv->last_error = error;
    cv->state = CLIENT_FINDING;
    client_notices_lost(cv);
}

/* Handles a master's refusal of our key. Waiting does not help, so calls fail at once. We keep connecting, since a new
 * key may come. */
static void on_refused(struct curvine *cv, int error)
{
    if (!cv->refusal_ns)
        cv->refusal_ns = clock_ns();
    if (!cv->one_master && clock_ns() - cv->refusal_ns < REFUSED_MS * NS_PER_MS)
        return;
    if (cv->opened_posted && cv->refusal != error)
        log_error(error, "%s",
                  error == -CV_WRONG_CLUSTER
                      ? "the cluster was set up anew, so mount again or restart this program: its master"
                      : "the masters refuse us");
    cv->refusal = error;
    if (!cv->opened_posted)
        sem_post(&cv->opened);
    client_calls_fail(cv, error);
}

static void on_missed(const char *address, int error, const char *reason, void *user)
{
    struct curvine *cv = user;
    cv->last_error = error;
    if (rpc_hello_is_refusal(error) || error == -CV_WRONG_CLUSTER)
        on_refused(cv, error);
}

/* Stores the cluster's incarnation in the sockets' directory, for clients that start later. A process that may not
 * write there skips this. */
static void on_incarnation(const struct rpc_incarnation *latest, void *user)
{
    const struct curvine *cv = user;
    if (cv->sockets[0])
        (void)rpc_incarnation_write(cv->sockets, latest);
}

static void client_lost_leader(struct curvine *cv, int error)
{
    if (cv->state == CLIENT_CLOSING || cv->state == CLIENT_FINDING)
        return;
    on_lost(error, cv);
    rpc_leader_lost(cv->leader, error);
}

static void client_want(struct curvine *cv)
{
    if (cv->state != CLIENT_IDLE)
        return;
    cv->state = CLIENT_FINDING;
    rpc_leader_find(cv->leader);
}

/* ---- the session ------------------------------------------------------------------------------------------------ */

static void reset_slots(struct curvine *cv, uint32_t count)
{
    cv->slot_count = min(max(count, 1u), (uint32_t)bound(client_changes));
    for (uint32_t i = 0; i < cv->slot_count; i++)
        cv->slots[i] = (struct client_slot){.next_free = i + 1 < cv->slot_count ? i + 1 : UINT32_MAX};
    cv->free_slot = 0;
}

static bool leadership_error(int r)
{
    return r == -CV_NOT_LEADER || r == -CV_CLOSED || r == -CV_UNREACHABLE || r == -CV_STOPPING ||
           r == -CV_UNKNOWN_OUTCOME || r == -CV_BUSY || r == -CV_DEADLINE;
}

static void on_user_reported(struct client_master_call *m, int result)
{
    client_master_call_fini(m);
    free(m);
}

/* Sends MSG changes without any change. The leader learns our user from it, and lets that user continue the session
 * after this process has restarted. */
static void report_user(struct curvine *cv)
{
    const struct msg_changes none = {.head = {.uid = geteuid(), .gid = getegid()}, .session = cv->session};
    struct client_master_call *m = cv->resume.state && cv->own_dir_ms && geteuid() ? calloc(1, sizeof(*m)) : NULL;
    if (m)
        client_master_call(cv, m, MSG_changes, false, true, msg_changes_desc(), &none, UINT64_MAX, on_user_reported);
}

static void on_session(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct curvine *cv = container_of(call, struct curvine, session_call);
    struct msg_session_open_response a;
    if (cv->state == CLIENT_CLOSING)
        return;
    if (result == 0)
        result = msg_session_open_response_decode(f->body, f->header.body_len, &a);
    if (result == 0 && a.session == 0)
        result = -CV_BAD_MESSAGE;
    if (result < 0 && cv->state == CLIENT_FINDING) { /* the error came from a leader that has since been lost */
        if (current(cv))
            open_session(cv);
        return;
    }
    if (result < 0) {
        if (!leadership_error(result))
            log_warn(result, "open a session");
        client_lost_leader(cv, result);
        return;
    }
    cv->session = a.session;
    cv->notices.offered = a.sends_notices;
    cv->session_timeout_ms = a.timeout_ms;
    cv->own_dir_ms = a.own_dir_ms;
    cv->may_cite_kernel = a.heeds_kernel;
    cv->session_contact_ns = cv->session_sent_ns;
    client_workers_let_go(cv); /* the workers' connections belong to the previous session */
    cv->lease_ms = max(a.lease_ms, 30u);
    client_acks_update(cv, a.acks_early, a.generation, cv->session_sent_ns);
    reset_slots(cv, a.slots);
    client_resume_note_session(cv);
    report_user(cv);
    if (cv->delegation_ops)
        cv->delegation_ops->session(cv);
    ready(cv);
}

static void open_session(struct curvine *cv)
{
    if (rpc_call_busy(&cv->session_call))
        return;
    cv->state = CLIENT_OPENING;
    char host[64] = "";
    gethostname(host, sizeof(host) - 1);
    struct msg_session_open m = {
        .host = text_of(host),
        .pid = cv->pid,
        .program = text_of(cv->program),
        .mount_point = text_of(cv->mount_point ? cv->mount_point : ""),
        .caches = cv->view && !cv->mount_point,
    };
    cv->session_call.done = on_session;
    cv->session_sent_ns = clock_ns();
    rpc_client_call(current(cv), &cv->session_call, MSG_session_open, msg_session_open_desc(), &m,
                    clock_ns() + 5 * NS_PER_S);
}

static void renew_later(struct curvine *cv)
{
    loop_timer_start(cv->loop, &cv->renew, clock_ns() + cv->lease_ms * NS_PER_MS / 3);
}

static enum listens listens(const struct curvine *cv)
{
    return cv->notices.listener || cv->view ? LISTENS_LEASES : LISTENS_FILES;
}

static void on_renew_time(struct loop_timer *timer);

static void on_renewed(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct curvine *cv = container_of(call, struct curvine, renew_call);
    struct msg_session_renew_response a;
    if (cv->state == CLIENT_CLOSING)
        return;
    if (result == 0)
        result = msg_session_renew_response_decode(f->body, f->header.body_len, &a);
    if (result == 0) {
        cv->session_contact_ns = cv->renew_sent_ns;
        cv->notices.catalogs = a.catalogs;
        cv->key_user.uid = a.uid;
        cv->key_user.gid = a.gid;
        cv->key_user.squash = a.squash;
        if (cv->state == CLIENT_OPEN && rpc_call_client(call) == current(cv))
            client_notices_renewed(cv, a.holder, cv->renew_sent_ns + a.lease_ms * NS_PER_MS);
        if (a.generation != cv->generation) /* replay, since the leader may have undone provisional changes */
            client_replay(cv);
        client_acks_update(cv, a.acks_early, a.generation, cv->renew_sent_ns);
        client_resume_note_session(cv);
        if (a.held_stamp && cv->notices.listener && cv->notices.listener->queried)
            cv->notices.listener->queried(cv->notices.listener, a.held_stamp);
        if (cv->content->report_done)
            client_reopen_some(cv);
        if (a.map_version && a.map_version != cv->content->map_version && cv->content->map_known)
            /* Refresh on any difference, since a restarted master numbers its maps from the start. */
            client_map_refresh(cv);
    }
    if (result == -CV_SESSION_ENDED || result == -CV_SESSION_UNKNOWN)
        client_lost_session(cv);
    else if (result < 0 && cv->state == CLIENT_OPEN && rpc_call_client(call) == current(cv))
        client_lost_leader(cv, result);
    renew_later(cv);
    if (cv->notices.offered && rpc_call_client(call) != current(cv))
        on_renew_time(&cv->renew);
}

static void on_renew_time(struct loop_timer *timer)
{
    struct curvine *cv = container_of(timer, struct curvine, renew);
    if (cv->state != CLIENT_OPEN || rpc_call_busy(&cv->renew_call)) {
        renew_later(cv);
        return;
    }
    struct msg_session_renew m = {
        .session = cv->session, .listens = listens(cv), .report = client_report_next(cv, false, client_pace_report)};
    cv->renew_call.done = on_renewed;
    cv->renew_sent_ns = clock_ns();
    rpc_client_call(current(cv), &cv->renew_call, MSG_session_renew, msg_session_renew_desc(), &m,
                    clock_ns() + max(cv->lease_ms, 1000u) * NS_PER_MS);
}

static void client_lost_session(struct curvine *cv)
{
    if (!cv->session || cv->state == CLIENT_CLOSING)
        return;
    log_warn(0, "session %llx has ended at the master: opening a new one", (unsigned long long)cv->session);
    cv->session = 0;
    client_replay_forget(cv);
    client_notices_lost(cv);
    client_workers_let_go(cv);
    if (cv->state == CLIENT_OPEN)
        open_session(cv);
    if (cv->delegation_ops)
        cv->delegation_ops->session(cv);
    client_locks_lost(cv->locks);
}

static void ready(struct curvine *cv)
{
    cv->state = CLIENT_OPEN;
    cv->last_error = 0;
    cv->refusal_ns = 0;
    cv->refusal = 0;
    client_refusals_ended(cv);
    if (!loop_timer_running(&cv->renew))
        renew_later(cv);
    if (!cv->opened_posted) {
        cv->opened_posted = true;
        if (cv->notices.offered)
            on_renew_time(&cv->renew);
        sem_post(&cv->opened);
    } else {
        cv->acks_known_until_ns = 0; /* a new leader may have another ack mode: renew before anything else */
        on_renew_time(&cv->renew);
        client_replay(cv);
        client_reopen_all(cv);
        client_locks_doubt(cv->locks);
    }
    client_calls_send(cv);
}

static void client_resumed(struct curvine *cv, int result)
{
    if (leadership_error(result))
        return client_lost_leader(cv, result);
    cv->resume.takes_over = false;
    if (result == 0)
        return ready(cv);
    client_lost_session(cv);
    open_session(cv);
}

struct listen_call {
    struct curvine *cv;
    struct client_listener *listener;
};

static int listen_here(void *arg)
{
    const struct listen_call *c = arg;
    c->cv->notices.listener = c->listener;
    if (!c->listener || !c->cv->notices.offered || c->cv->state != CLIENT_OPEN)
        return 0;
    if (rpc_call_busy(&c->cv->renew_call))
        return -EAGAIN;
    on_renew_time(&c->cv->renew);
    return 0;
}

/* Sets the listener for notices. The session renewal that requests leases is sent before any later request of the
 * caller. */
void client_listen(struct curvine *cv, struct client_listener *l)
{
    while (loop_call(cv->loop, listen_here, &(struct listen_call){cv, l}) == -EAGAIN)
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}

static bool is_reopening(struct curvine *cv, uint64_t inode)
{
    const struct client_inode *in = client_inode_find(cv, inode);
    return in && in->pending.reopening;
}

static const struct client_session_ops session_ops = {.want = client_want,
                                                      .lost_leader = client_lost_leader,
                                                      .lost_session = client_lost_session,
                                                      .is_reopening = is_reopening,
                                                      .resumed = client_resumed,
                                                      .reassert = client_reopen_some,
                                                      .replay = client_replay};

/* ---- opening and closing ---------------------------------------------------------------------------------------- */

/* Starts the search for the leading master. known: names the only acceptable cluster; may be NULL. */
static int find_masters(struct curvine *cv, const char *masters, const struct resume_session *known)
{
    char *list cleanup(freep) = strdup(masters);
    char *addresses[RPC_LEADER_MAX];
    unsigned count = 0;
    if (!list)
        return -ENOMEM;
    for (char *rest = list, *address; (address = strsep(&rest, ","));) {
        if (count == RPC_LEADER_MAX)
            return -E2BIG;
        addresses[count++] = address + strspn(address, " ");
        if (!*addresses[count - 1])
            return -EINVAL;
    }
    if (strncmp(addresses[0], "unix:/", 6) == 0)
        snprintf(cv->sockets, sizeof(cv->sockets), "%.*s", (int)(strrchr(addresses[0], '/') - addresses[0]) - 5,
                 addresses[0] + 5);
    struct rpc_leader_options o = {
        .default_port = MASTER_PORT,
        .before = cv->sockets[0] ? rpc_incarnation_read(cv->sockets) : (struct rpc_incarnation){.incarnation = 0},
        .on_incarnation = on_incarnation,
        .keeps_cluster = true, /* never switch clusters: another one has other files under the same inode numbers */
        .self = {.role = RPC_CLIENT, .program = cv->program, .ring = cv->ring},
        .found = on_found,
        .lost = on_lost,
        .missed = on_missed,
        .late = client_on_late_response,
        .on_notice = client_notices_receive,
        .user = cv,
    };
    cv->one_master = count == 1;
    if (known) {
        memcpy(o.self.cluster, known->cluster, sizeof(o.self.cluster));
        memcpy(o.before.cluster.b, known->cluster, sizeof(known->cluster));
        o.before.incarnation = known->incarnation;
    }
    return rpc_leader_new(cv->loop, &o, addresses, count, &cv->leader, NULL);
}

static void on_client_closed(void *arg)
{
    struct curvine *cv = arg;
    if (--cv->open_clients == 0)
        loop_stop(cv->loop);
}

static void close_connections(struct curvine *cv)
{
    cv->state = CLIENT_CLOSING;
    loop_timer_stop(cv->loop, &cv->renew);
    if (cv->provisional.log)
        loop_timer_stop(cv->loop, &cv->provisional.quiet);
    client_notices_lost(cv);
    loop_timer_stop(cv->loop, &cv->content->tick);
    client_calls_fail(cv, -CV_CANCELLED);
    client_locks_stop(cv);
    cv->open_clients = (cv->leader != NULL) + client_workers_close(cv, on_client_closed, cv);
    if (cv->leader)
        rpc_leader_close(cv->leader, on_client_closed, cv);
    cv->leader = NULL;
    if (cv->open_clients == 0)
        loop_stop(cv->loop);
}

static void on_session_closed(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    close_connections(container_of(call, struct curvine, session_call));
}

/* Closes the session if a leader is connected and no changes are unconfirmed. Otherwise the session expires by
 * itself. */
static int close_here(void *arg)
{
    struct curvine *cv = arg;
    bool polite =
        cv->state == CLIENT_OPEN && !rpc_call_busy(&cv->session_call) && !cv->has_log && !client_has_provisional(cv);
    if (polite) /* or workers would need seconds to learn that they may evict the files that we have read last */
        client_content_report_closed(cv);
    cv->state = CLIENT_CLOSING;
    if (!polite) {
        close_connections(cv);
        return 0;
    }
    struct msg_session_close m = {.session = cv->session, .report = client_report_next(cv, true, client_pace_report)};
    cv->session_call.done = on_session_closed;
    rpc_client_call(current(cv), &cv->session_call, MSG_session_close, msg_session_close_desc(), &m,
                    clock_ns() + NS_PER_S);
    return 0;
}

static void drop_ring(struct auth_ring **ring)
{
    if (*ring != auth_process_ring())
        auth_ring_free(*ring);
}

void curvine_close(struct curvine *cv)
{
    if (!cv || client_is_inherited(cv))
        return;
    client_features_stop(cv);
    loop_call(cv->loop, close_here, cv);
    loop_join(cv->loop);
    client_locks_fini(cv);
    client_content_fini(cv);
    client_open_cache_fini(cv);
    client_small_fini(cv);
    client_features_fini(cv);
    client_report_free(cv->report);
    loop_free(cv->loop);
    drop_ring(&cv->ring);
    sem_destroy(&cv->opened);
    free(cv->program);
    free(cv->mount_point);
    free(cv);
}

static int start_here(void *arg)
{
    struct curvine *cv = arg;
    cv->report = client_report_new();
    if (!cv->resume.takes_over)
        client_want(cv);
    return 0;
}

static int wait_until_open(struct curvine *cv)
{
    return thread_sem_wait(&cv->opened, clock_ns() + cv->options.timeout_ms * NS_PER_MS) ? cv->refusal
                                                                                         : -CV_UNREACHABLE;
}

static const char *program_name(void)
{
    return program_invocation_short_name ? program_invocation_short_name : "libcurvine";
}

/* Reads the options of a program built for another version. Fields that it lacks are 0. Fields that we do not know must
 * be 0. */
static int read_options(const struct curvine_options *options, size_t size, struct curvine_options *ret)
{
    const uint8_t *p = (const uint8_t *)options;
    *ret = (struct curvine_options){};
    if (!options)
        return 0;
    if (size < OPTIONS_SIZE_FIRST)
        return -EINVAL;
    for (size_t i = sizeof(*ret); i < size; i++)
        if (p[i])
            return -E2BIG;
    memcpy(ret, options, min(size, sizeof(*ret)));
    return 0;
}

#undef curvine_open
int curvine_open(const struct curvine_options *options, struct curvine **ret)
{
    return curvine_open_sized(options, OPTIONS_SIZE_FIRST, ret);
}

/* Creates a handle and starts its thread. The handle takes *ring once the thread runs. known: as for find_masters(). */
static int open_handle(const struct curvine_options *options, const char *masters, struct auth_ring **ring,
                       const struct client_resume *resume, const struct resume_session *known, struct curvine **ret)
{
    struct curvine *cv = calloc(1, sizeof(*cv));
    if (!cv)
        return -ENOMEM;
    cv->options = *options;
    cv->options.key = cv->options.key_file = NULL;
    cv->ring = *ring;
    cv->resume.state = resume->state;
    cv->resume.log = resume->log;
    cv->pid = resume->state ? resume->state->pid : (uint32_t)getpid();
    cv->session_ops = &session_ops;
    if (!cv->options.timeout_ms)
        cv->options.timeout_ms = DEFAULT_TIMEOUT_MS;
    cv->program = strdup(options->program ? options->program : program_name());
    cv->mount_point = options->mount_point ? strdup(options->mount_point) : NULL;
    list_init(&cv->slot_waiting);
    list_init(&cv->pausing);
    loop_timer_init(&cv->renew, on_renew_time);
    client_notices_init(cv);
    sem_init(&cv->opened, 0, 0);
    int r = cv->program ? client_content_init(cv) : -ENOMEM;
    if (r == 0)
        r = client_locks_init(cv);
    if (r == 0)
        r = client_features_init(cv);
    if (r == 0)
        r = loop_new(&(struct loop_options){.name = "curvine", .hidden_from_forks = true}, &cv->loop);
    if (r < 0) {
        client_features_fini(cv);
        client_locks_fini(cv);
        client_content_fini(cv);
        free(cv->program);
        free(cv->mount_point);
        free(cv);
        return r;
    }
    cv->fork_generation = fork_generation();
    if (resume->state && known) {
        client_resume_init(cv);
        reset_slots(cv, known->slots);
    }
    r = find_masters(cv, masters, known);
    cv->calls = (struct rpc_leader_calls){
        .loop = cv->loop, .leader = cv->leader, .go = client_call_go, .ended = client_call_ended};
    rpc_leader_calls_init(&cv->calls);
    if (r == 0)
        r = loop_start(cv->loop);
    if (r < 0) { /* the loop never ran: run it here to close what was made on it */
        close_connections(cv);
        loop_run(cv->loop);
        client_features_fini(cv);
        client_locks_fini(cv);
        client_content_fini(cv);
        loop_free(cv->loop);
        sem_destroy(&cv->opened);
        free(cv->program);
        free(cv->mount_point);
        free(cv);
        return r;
    }
    *ring = NULL;
    loop_call(cv->loop, start_here, cv);
    r = cv->resume.takes_over ? 0 : wait_until_open(cv);
    if (r == 0)
        r = client_features_start(cv);
    if (r < 0) {
        int why = cv->last_error;
        curvine_close(cv);
        return why == -CV_WRONG_CLUSTER || why == -CV_WRONG_INCARNATION || why == -EPROTONOSUPPORT ||
                       rpc_hello_is_refusal(why)
                   ? why
                   : r;
    }
    *ret = cv;
    return 0;
}

int curvine_open_sized(const struct curvine_options *options, size_t options_size, struct curvine **ret)
{
    struct curvine_options known;
    struct buf masters cleanup(buf_fini) = {};
    struct auth_ring *ring cleanup(drop_ring) = NULL;
    int r = read_options(options, options_size, &known);
    if (r == 0)
        r = client_find(&known, &masters, &ring);
    return r < 0 ? r : open_handle(&known, (const char *)masters.p, &ring, &(struct client_resume){}, NULL, ret);
}

int client_open_resumable(const struct curvine_options *options, struct resume_session *state, struct change_log *log,
                          struct curvine **ret)
{
    struct auth_ring *ring = auth_process_ring();
    return open_handle(options, options->masters, &ring, &(struct client_resume){.state = state, .log = log},
                       state->session ? state : NULL, ret);
}

/* Tests whether the leader can resume sessions, by resuming session 0. A leader that knows the message responds that
 * there is no such session. */
int client_can_resume(const struct curvine_options *options, const struct resume_session *state)
{
    const struct msg_session_resume m = {.head = {.uid = geteuid(), .gid = getegid()}};
    struct buf response cleanup(buf_fini) = {};
    struct curvine *cv;
    struct auth_ring *ring = auth_process_ring();
    int r = open_handle(options, options->masters, &ring, &(struct client_resume){}, state, &cv);
    if (r < 0)
        return r;
    r = client_query(cv, MSG_session_resume, msg_session_resume_desc(), &m, 0, &response);
    curvine_close(cv);
    return r == -ESRCH ? 0 : r;
}

const char *curvine_version(void)
{
    return CV_VERSION;
}

const char *curvine_strerror(int code)
{
    return client_explanation(code) ?: cv_error_text(code);
}

int curvine_errno(int code)
{
    return cv_error_errno(code);
}
