/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The periodic check-in with the leader (check_in.h). It takes one step at a time, on the loop:
 *
 *      timer --> send --> response --> timer
 *                            |-------> other settings: a file thread applies them --> send at once, to report that
 *                            '-------> no leader there: close the connection --> the next master
 */
#include "settings/check_in.h"

#include <stdio.h>

#include "auth/auth_refusal.h"
#include "auth/auth_ring.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/slow.h"
#include "conf/common_options.h"
#include "rpc/rpc_client.h"
#include "wire/membership.h"

#define RESPONSE_MS  2000
#define REFUSED_MS   10000u /* the pause after a master has refused us; long, since the master logs each attempt */
#define NEXT_MAX_MS  600000u
#define ADDRESS_SIZE 272

struct check_in {
    struct check_in_options o;
    struct loop *loop;
    struct option_list masters;
    uint32_t at;             /* the index in `masters` of the address in use; past their end, `hint` is used */
    char hint[ADDRESS_SIZE]; /* the leader that a follower has named, which the configuration may not have */
    struct rpc_client *client;
    struct rpc_call call;
    struct loop_timer timer;
    struct io_op apply;
    struct buf fresh; /* settings that are being applied */
    uint64_t revision, fresh_revision;
    struct buf slow; /* slow operations (REC history_entry), kept until a leader has received them */
    uint32_t slow_count;
    struct buf refusals; /* refusals for the audit log, kept until a leader has received them */
    uint32_t refusal_count;
    bool closing, refused, stopping;
};

static void schedule_next(struct check_in *c, uint32_t after_ms);

/* ---- responses -------------------------------------------------------------------------------------------------- */

static void next_master(void *arg)
{
    struct check_in *c = arg;
    c->closing = false;
    c->at = (c->at + 1) % (c->masters.n + (c->hint[0] != 0));
    schedule_next(c, c->refused ? REFUSED_MS : c->at ? 0 : CHECK_IN_MS);
}

static void close_connection(struct check_in *c)
{
    c->closing = true;
    rpc_client_close(take(c->client), next_master, c);
}

static void take_hint(struct check_in *c, const struct rpc_frame *f)
{
    struct msg_leader_response a;
    if (strncmp(c->masters.items[0], "unix:", strlen("unix:")) != 0 &&
        msg_leader_response_decode(f->body, f->header.body_len, &a) == 0 && a.address.n)
        snprintf(c->hint, sizeof(c->hint), TEXT_FMT, TEXT_ARG(a.address));
}

static int apply_work(void *arg)
{
    struct check_in *c = arg;
    return settings_change(c->o.settings, (struct text){(const char *)c->fresh.p, (uint32_t)c->fresh.n});
}

static void on_applied(struct io_op *op, int result)
{
    struct check_in *c = container_of(op, struct check_in, apply);
    if (result < 0)
        log_warn(result, "apply the cluster's settings, retrying");
    else
        c->revision = c->fresh_revision;
    schedule_next(c, result < 0 ? REFUSED_MS : 0);
}

/* Applies the access mode that the leader has reported, and stores it in the directory of the settings. That directory
 * is looked up each time, because a worker's disks may be added and removed. */
static void apply_access_mode(struct check_in *c, enum access_mode mode)
{
    const struct settings *s = c->o.settings;
    char dir[PATH_MAX] = "";
    if (s && s->dir)
        s->dir(s->arg, dir, sizeof(dir));
    auth_ring_move(auth_process_ring(), dir);
    auth_ring_obey(auth_process_ring(), mode);
}

static void on_response(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct check_in *c = container_of(call, struct check_in, call);
    struct msg_check_in_response a;
    if (c->closing)
        return;
    if (result == -CV_NOT_LEADER)
        take_hint(c, f);
    if (result != 0 || msg_check_in_response_decode(f->body, f->header.body_len, &a) < 0) {
        c->refused |= result == -EPERM;
        return close_connection(c);
    }
    enum access_mode before = auth_ring_mode(auth_process_ring());
    apply_access_mode(c, a.access);
    c->slow.n = c->slow_count = c->refusal_count = 0;
    c->fresh.n = 0;
    c->fresh_revision = a.revision;
    if (a.revision != c->revision && buf_append(&c->fresh, a.settings.p, a.settings.n) == 0)
        io_work(c->loop, &c->apply, apply_work, c, on_applied);
    else
        schedule_next(c, auth_ring_mode(auth_process_ring()) != before ? 0
                                                                       : min(max(a.next_ms, CHECK_IN_MS), NEXT_MAX_MS));
}

/* ---- requests --------------------------------------------------------------------------------------------------- */

static void take_slow(struct check_in *c)
{
    struct buf hops cleanup(buf_fini) = {};
    for (struct slow_op s; slow_take(&s); hops.n = 0) {
        uint32_t count = 0;
        for (int i = 0; i < HOP_COUNT; i++)
            if (s.hops.ns[i])
                count += rec_hop_append(&hops, &(struct rec_hop){text_of(hop_names[i]), s.hops.ns[i]}) == 0;
        const struct rec_history_entry op = {
            .wall_ns = s.wall_ns,
            .op = text_of(s.op),
            .about = text_of(s.about),
            .error = (uint32_t)-s.error,
            .hops = wire_list_of(&hops, count),
            .skipped = s.skipped,
            .program = text_of(s.subject.program),
            .user = s.subject.user,
            .path = text_of(s.subject.name),
            .inode = s.subject.inode,
            .worker_id = s.subject.worker,
            .queried_store = s.subject.queried_store,
        };
        c->slow_count += rec_history_entry_append(&c->slow, &op) == 0;
    }
}

static void on_state(struct rpc_client *client, int error, const struct msg_hello_response *response,
                     const char *reason, void *user)
{
    struct check_in *c = user;
    c->refused |= error == -CV_WRONG_CLUSTER;
}

static int connect_to_master(struct check_in *c)
{
    /* Only masters, journals and workers connect with their role, which exempts them from rpc_share.h's limits. */
    bool is_daemon = c->o.role == RPC_MASTER || c->o.role == RPC_JOURNAL || c->o.role == RPC_WORKER;
    /* A mount's daemon runs as cv-mountd, but reports itself as cv-fuse, the name that users know. */
    const char *program = c->o.role == RPC_FUSE ? "cv-fuse" : program_invocation_short_name;
    struct rpc_client_options o = {
        .address = c->at < c->masters.n ? c->masters.items[c->at] : c->hint,
        .default_port = MASTER_PORT,
        .self = {.role = is_daemon ? c->o.role : RPC_CLIENT, .program = program},
        .state = on_state,
        .user = c,
    };
    memcpy(o.self.cluster, c->o.cluster.b, UUID_SIZE);
    c->refused = false;
    return rpc_client_new(c->loop, &o, &c->client);
}

static uint64_t first_certificate_due(const struct check_in *c)
{
    const uint64_t one = auth_ring_certificate_due(auth_process_ring());
    const uint64_t other = c->o.certificate_due ? c->o.certificate_due(c->o.arg) : 0;
    return one && other ? min(one, other) : max(one, other);
}

static void send_check_in(struct loop_timer *timer)
{
    struct check_in *c = container_of(timer, struct check_in, timer);
    struct buf unapplied cleanup(buf_fini) = {};
    if (!c->client && connect_to_master(c) < 0)
        return next_master(c);
    if (!c->slow_count)
        take_slow(c);
    if (!c->refusal_count)
        c->refusal_count = auth_refusals_take(&c->refusals);
    const struct rec_process self = {
        .role = (uint8_t)c->o.role,
        .host = text_of(c->o.settings->host),
        .name = text_of(c->o.name),
        .pid = c->o.pid ? c->o.pid : (uint32_t)getpid(),
        .id = c->o.id,
        .version = TEXT(CV_VERSION),
        .feature_level = c->o.feature_level,
        .revision = c->revision,
        .unapplied = settings_unapplied(c->o.settings, &unapplied),
        .access = (uint8_t)auth_ring_mode(auth_process_ring()),
        .certificate_due_ns = first_certificate_due(c),
    };
    const struct msg_check_in m = {self, wire_list_of(&c->slow, c->slow_count),
                                   wire_list_of(&c->refusals, c->refusal_count), clock_wall_ns()};
    c->call.done = on_response;
    rpc_client_call(c->client, &c->call, MSG_check_in, msg_check_in_desc(), &m, clock_ns() + RESPONSE_MS * NS_PER_MS);
}

/* ---- starting and stopping ---- */

static void schedule_next(struct check_in *c, uint32_t after_ms)
{
    if (!c->stopping)
        loop_timer_start(c->loop, &c->timer, clock_ns() + after_ms * NS_PER_MS);
    else if (c->client)
        close_connection(c);
    else
        loop_stop(c->loop);
}

static int stop(void *arg)
{
    struct check_in *c = arg;
    c->stopping = true;
    loop_timer_stop(c->loop, &c->timer);
    if (!c->closing && !io_op_busy(&c->apply))
        schedule_next(c, 0);
    return 0;
}

/* Starts the check-in's loop. It uses epoll, because one call a second does not need the locked memory of an
 * io_uring. */
static int start(struct check_in *c)
{
    int r = loop_new(&(struct loop_options){.name = "check-in", .backend = LOOP_EPOLL, .file_threads = 1}, &c->loop);
    if (r < 0)
        return r;
    loop_timer_init(&c->timer, send_check_in);
    schedule_next(c, 0);
    return loop_start(c->loop);
}

static bool masters_are_set(const struct config *config)
{
    struct option_ref ref = {&cluster_section, option_find(&cluster_section, TEXT("masters"))};
    return strcmp(config_origin(config, ref), "default") != 0;
}

int check_in_run(struct daemon *d, const struct check_in_options *o)
{
    struct check_in c = {.o = *o, .masters = config_options(daemon_config(d), cluster)->masters};
    struct settings plain cleanup(settings_fini);
    char local[ADDRESS_SIZE], *only_local[] = {local};
    int status = DAEMON_FAILED;
    settings_init(&plain, d);
    if (!o->settings)
        c.o.settings = &plain;
    if (o->run_dir && !masters_are_set(daemon_config(d))) {
        snprintf(local, sizeof(local), "unix:%s/master.sock", o->run_dir);
        c.masters = (struct option_list){only_local, 1};
    }
    int r = start(&c);
    if (r < 0) {
        log_error(r, "start the thread that checks in with the leader");
    } else {
        status = daemon_run(d);
        loop_call(c.loop, stop, &c);
        loop_join(c.loop);
    }
    loop_free(c.loop);
    buf_fini(&c.fresh);
    buf_fini(&c.slow);
    buf_fini(&c.refusals);
    return status;
}
