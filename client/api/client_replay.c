/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends the provisional changes again to a leader that may lack them. All other calls wait for that, since they may
 * depend on those changes. A change that cannot be executed again becomes an error of the next close or fsync.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/log.h"
#include "client/api/client_api.h"
#include "client/content/client_content.h"
#include "client/rpc/client_query.h"

/* ---- the message ---- */

struct replay_message {
    struct msg_replay m;
    struct buf kept, sorted;
    uint8_t groups[4 * CLIENT_GROUPS_MAX];
};

static void replay_message_fini(struct replay_message *r)
{
    buf_fini(&r->kept);
    buf_fini(&r->sorted);
}

static int by_number(const void *a, const void *b)
{
    uint64_t x = ((const struct rec_provisional *)a)->number, y = ((const struct rec_provisional *)b)->number;
    return (x > y) - (x < y);
}

/* Returns an op_head for this process's user. A process without privileges may name only its own groups. */
static struct rec_op_head own_head(uint8_t packed[4 * CLIENT_GROUPS_MAX])
{
    gid_t groups[CLIENT_GROUPS_MAX];
    int count = geteuid() ? getgroups(CLIENT_GROUPS_MAX, groups) : 0;
    uint32_t n = 0;
    for (; (int)n < count; n++)
        put_le32(packed + 4ul * n, groups[n]);
    return (struct rec_op_head){.uid = geteuid(), .gid = getegid(), .groups = {(const char *)packed, 4 * n}};
}

/* Builds a replay message from the log, sorted by number. The log is not in order, since responses that waited for
 * lease holders came late. Errors: -ENOMEM. */
static int replay_message_init(struct replay_message *r, const struct change_log *log)
{
    struct wire_list kept;
    uint32_t count = 0;
    int error = change_log_all(log, &r->kept, &kept);
    struct rec_provisional *changes cleanup(freep) = error < 0 ? NULL : calloc(kept.count + 1, sizeof(*changes));
    if (!changes)
        return -ENOMEM;
    rec_for_each (provisional, c, &kept)
        changes[count++] = c;
    qsort(changes, count, sizeof(*changes), by_number);
    count = min(count, CHANGES_MAX);
    for (uint32_t i = 0; error == 0 && i < count; i++)
        error = rec_provisional_append(&r->sorted, &changes[i]);
    r->m = (struct msg_replay){own_head(r->groups), log->session, wire_list_of(&r->sorted, count)};
    return error;
}

/* ---- losses ---- */

/* Reports that the provisional changes up to `number` may be lost, and returns how many of them the log has. The
 * open files of cv get the error; cv may be NULL. */
static uint32_t report_lost(struct curvine *cv, const struct change_log *log, uint64_t number)
{
    struct buf bytes cleanup(buf_fini) = {};
    struct wire_list kept = {};
    uint32_t count = number && change_log_used(log) && change_log_all(log, &bytes, &kept) < 0;
    rec_for_each (provisional, c, &kept) {
        struct client_inode *in = cv && c.type != MSG_unlink ? client_inode_find(cv, c.provision.inode) : NULL;
        count += c.number <= number;
        if (in && c.number <= number)
            client_error(in, -CV_REPLAY_FAILED);
    }
    if (count)
        log_error(-CV_REPLAY_FAILED, "up to %u provisional changes", count);
    if (count && cv) {
        cv->provisional.lost = cv->lost = true;
        if (cv->resume.state)
            cv->resume.state->changes_lost = true;
    }
    return count;
}

void client_replay_forget(struct curvine *cv)
{
    struct client_provisional *p = &cv->provisional;
    if (!p->log)
        return;
    report_lost(cv, p->log, UINT64_MAX);
    change_log_drop(p->log, UINT64_MAX);
    p->log->session = 0;
    p->newest = p->done = 0;
    memset(p->newest_of, 0, sizeof(p->newest_of));
}

/* ---- replaying ---- */

static void on_replayed(struct client_master_call *m, int result);

static void send_replay(struct curvine *cv)
{
    struct client_provisional *p = &cv->provisional;
    struct replay_message r cleanup(replay_message_fini) = {};
    struct client_master_call *m = calloc(1, sizeof(*m));
    p->replaying = m && replay_message_init(&r, p->log) == 0;
    if (!p->replaying)
        return free(m); /* the leader will request the replay again */
    m->user = cv;
    m->q.offset = r.m.session;
    client_master_call(cv, m, MSG_replay, false, true, msg_replay_desc(), &r.m, UINT64_MAX, on_replayed);
}

/* Applies the response to a replay. Returns whether another message has to follow. */
static bool take_response(struct curvine *cv, int result, const struct msg_replay_response *a)
{
    struct client_provisional *p = &cv->provisional;
    if (result == -CV_DEADLINE || result == -ENOMEM)
        return true;
    if (result < 0 || a->ended) {
        report_lost(cv, p->log, UINT64_MAX);
        change_log_drop(p->log, UINT64_MAX);
        p->newest = p->done; /* forget the numbers of the lost changes, since the leader may reuse them */
        memset(p->newest_of, 0, sizeof(p->newest_of));
        return false;
    }
    bool reported = report_lost(cv, p->log, a->lost) > 0;
    client_provisional_confirm(cv, a->done);
    return reported || change_log_used(p->log);
}

static void on_replayed(struct client_master_call *m, int result)
{
    struct curvine *cv = m->user;
    struct client_provisional *p = &cv->provisional;
    struct msg_replay_response a = {};
    bool current = m->q.offset == p->log->session;
    if (result == 0)
        result = msg_replay_response_decode(m->response.p, m->response.n, &a);
    client_master_call_fini(m);
    free(m);
    p->replaying = false;
    if (cv->state == CLIENT_CLOSING)
        return;
    if (current && take_response(cv, result, &a))
        send_replay(cv);
    if (!p->replaying && cv->state == CLIENT_OPEN)
        client_calls_send(cv);
}

void client_replay(struct curvine *cv)
{
    const struct client_provisional *p = &cv->provisional;
    if (p->log && !p->replaying && cv->session && p->log->session == cv->session && cv->state != CLIENT_CLOSING)
        send_replay(cv);
}

int client_provisional_finish(struct curvine *cv, struct change_log *log)
{
    struct replay_message r cleanup(replay_message_fini) = {};
    struct buf body cleanup(buf_fini) = {};
    struct msg_replay_response a;
    int error = replay_message_init(&r, log);
    if (error == 0)
        error = client_query(cv, MSG_replay, msg_replay_desc(), &r.m, 0, &body);
    if (error == 0)
        error = msg_replay_response_decode(body.p, body.n, &a);
    if (error < 0)
        return error;
    uint32_t lost = report_lost(NULL, log, a.ended ? UINT64_MAX : a.lost);
    change_log_drop(log, a.ended ? UINT64_MAX : a.done);
    return lost ? -CV_CHANGES_LOST : 0;
}

/* ---- checking whether a majority has the changes ---- */

/* Ends a sync, and schedules another if provisional changes remain. The response has already confirmed changes, as
 * every response does. */
static void on_synced(struct client_master_call *m, int result)
{
    struct curvine *cv = m->user;
    client_master_call_fini(m);
    free(m);
    cv->provisional.syncing = false;
    if (client_has_provisional(cv) && cv->state != CLIENT_CLOSING && !loop_timer_running(&cv->provisional.quiet))
        loop_timer_start(cv->loop, &cv->provisional.quiet, clock_ns() + CLIENT_TICK_MS * NS_PER_MS);
}

static int sync_here(void *arg)
{
    struct curvine *cv = arg;
    const struct msg_sync sync = {.head = {.uid = geteuid(), .gid = getegid()}};
    struct client_master_call *m =
        client_has_provisional(cv) && !cv->provisional.syncing ? calloc(1, sizeof(*m)) : NULL;
    if (!m)
        return 0;
    m->user = cv;
    cv->provisional.syncing = true;
    client_master_call(cv, m, MSG_sync, false, false, msg_sync_desc(), &sync, UINT64_MAX, on_synced);
    return 0;
}

static void on_quiet(struct loop_timer *timer)
{
    sync_here(container_of(timer, struct curvine, provisional.quiet));
}

void client_provisional_settle(struct curvine *cv, uint32_t timeout_ms)
{
    uint64_t until_ms = clock_ms() + timeout_ms;
    while (client_has_provisional(cv) && clock_ms() < until_ms) {
        loop_call(cv->loop, sync_here, cv);
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
    }
}

/* ---- starting ---- */

struct start_args {
    struct curvine *cv;
    struct change_log *log;
    enum provisional_use use;
};

static int start_here(void *arg)
{
    const struct start_args *s = arg;
    struct client_provisional *p = &s->cv->provisional;
    struct change_log *log = s->log ? s->log : (p->change_log = calloc(1, PROVISIONAL_LOG_BYTES));
    if (!log || client_provisional_reserve(p) < 0)
        return -ENOMEM;
    log->capacity = PROVISIONAL_LOG_BYTES - sizeof(*log);
    loop_timer_init(&p->quiet, on_quiet);
    p->log = log;
    p->use = s->use;
    if (log->session != s->cv->session)
        client_replay_forget(s->cv);
    return 0;
}

int client_provisional_start(struct curvine *cv, struct change_log *log, enum provisional_use use)
{
    return cv->provisional.log ? 0 : loop_call(cv->loop, start_here, &(struct start_args){cv, log, use});
}
