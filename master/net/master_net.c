/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Receives the requests of one network loop, runs the reads, and passes the changes to the applier. A request is in one
 * place at a time:
 *
 *      arrived --group--> [read lock] --> uncertain --> waiting --> answered
 *          ^   \                     \--> with the apply thread --> uncertain --> answered
 *          |    \--> file thread (rows from disk) --.
 *          |-----------------------------------------'------ with the apply thread: rows left memory: again
 *          '--> thread ufs (names of an under file system) --> again
 *
 * The requests that have arrived run in groups, each under one read lock. A response is *uncertain* until this master
 * is sure that it still leads. A read's response is then *waiting* until the changes that it has seen are safe to
 * acknowledge.
 */
#include "master/net/master_net.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "master/core/master_sessions.h"
#include "master/import/master_import_names.h"
#include "master/net/master_keys.h"
#include "master/net/master_membership.h"
#include "master/net/master_lock_waits.h"
#include "master/net/master_local.h"
#include "master/processes/master_process_list.h"
#include "master/records/master_costs.h"
#include "master/top/top.h"
#include "master/watch/master_watch.h"
#include "master/workers/master_workers.h"
#include "master/writeback/master_describe.h"
#include "report/rows.h"
#include "rpc/rpc_metrics.h"
#include "rpc/rpc_probe.h"
#include "wire/meta_flags.h"
#include "wire/writeback_flags.h"

#define GROUP_MAX     64   /* requests handled under one lock: bounds how long the applier waits */
#define ROUNDS_MAX    16   /* a request that needs rows from the database's memory this often moves to a file thread */
#define REQUESTED_MAX 4096 /* the most names that one request looks up in stores: a path has no more */

/* The least pause before the retry of a request that waits for a delegation, or renews a session that had stopped
 * renewing its leases. */
#define AGAIN_MIN_NS (NS_PER_MS / 2)
#define AGAIN_MAX_NS (100 * NS_PER_MS)

/* ---- back from the apply thread --------------------------------------------------------------------------------- */

static void take_back(struct loop_job *job)
{
    struct master_request *next = container_of(job, struct master_request, job);
    struct master_net *n = container_of(next->home, struct master_net, home);
    uint64_t now = clock_ns();
    for (struct master_request *q; (q = next);) {
        next = q->next;
        struct net_request *r = container_of(q, struct net_request, base);
        hops_note(&r->hops, HOP_queue, q->taken_ns ? q->taken_ns : now);
        hops_note(&r->hops, HOP_journal, now);
        if (q->install)
            net_request_drop(r);
        else if (q->again)
            net_schedule(r);
        else
            net_settle(r, now);
    }
    net_release_waiting(n, now);
}

/* ---- one iteration of the loop ---- */

static int fetch_work(void *arg)
{
    struct net_request *q = arg;
    return meta_fetch(&q->net->core->base, &q->base.meta, false);
}

/* Handles a failed read of rows. That is not yet an error for the client, since another master may be able to read
 * them. */
static void fetch_failed(struct net_request *q, int error, uint64_t now)
{
    bool damaged = error == -EIO || error == -CV_BAD_CHECKSUM;
    net_respond(q, damaged ? master_core_damaged(q->net->core, error) : error, now);
}

static void fetch_done(struct io_op *op, int result)
{
    struct net_request *q = container_of(op, struct net_request, fetch);
    hops_note(&q->hops, HOP_disk, loop_now(q->net->loop));
    if (result < 0)
        fetch_failed(q, result, clock_ns());
    else
        net_schedule(q);
}

/* The next stage of a request. An outcome of 0 or a negative error is the request's response instead. */
enum { EXECUTE = 1, FETCH = 2, LIST = 3, DELEGATED = 4, SILENT = 5 };

static void receive_report(struct net_request *q, uint64_t session, struct text report, bool last)
{
    const struct master_server_options *o = q->net->o;
    const uint64_t subtree = rpc_peer_principal(q->rpc->peer)->subtree;
    master_workers_receive_client_report(o->workers, rpc_conn_peer(rpc_peer_conn(q->rpc->peer)), report, clock_ns());
    top_post(o->top, ROW_CLIENT, session, report, last);
    const struct row self = row_first(report, ROW_SELF);
    COUNT(q->net, client_read_bytes, row_number(self, F_read));
    COUNT(q->net, client_missed_bytes, row_number(self, F_fetch));
    master_watch_traffic(o->watch, subtree, report);
    master_costs_receive_report(o->costs, subtree, report);
    master_membership_receive_report(q->net, report);
}

/* Renews a client's session. [R] */
static int renew_session(struct net_request *q, uint64_t now)
{
    struct msg_session_renew m;
    int r = msg_session_renew_decode(q->rpc->body, q->rpc->header.body_len, &m);
    if (r < 0)
        return r;
    if (!meta_session_is_of(q->net->core->meta, m.session, master_peer_rights(rpc_peer_user(q->rpc->peer))))
        return -CV_SESSION_ENDED;
    master_sessions_note_contact(q->net->o->sessions, m.session, now);
    q->held_stamp = meta_forget_held_stamp(q->net->core->meta);
    struct rpc_peer *peer = q->rpc->peer;
    q->holder = m.listens ? lease_line_renew(master_peer_line(rpc_peer_user(peer)), &q->net->post, peer, &m) : 0;
    if (q->holder && meta_session_is_silent(q->net->core->meta, m.session))
        return SILENT;
    receive_report(q, m.session, m.report, false);
    return 0;
}

static void count_catalog_uses(struct net_request *q)
{
    const struct buf *all = &q->base.meta.catalog_uses;
    const struct meta_catalog_use *uses = (const void *)all->p;
    for (size_t i = 0; i < all->n / sizeof(*uses); i++)
        for (uint32_t k = 0; k < uses[i].count; k++)
            master_import_used(q->net->o->import, &uses[i].listing, q->base.term);
}

static bool frees_names(const struct net_request *q)
{
    return q->op == MASTER_OP_compare && q->base.meta.message.compare.flags & COMPARE_FORGET;
}

/* Returns whether the request's listing may use the reserve of a full disk. A removal may, because it needs a listing
 * of its directory first, and then frees space. */
static bool may_list_into_reserve(const struct net_request *q)
{
    const bool removes = q->op == MASTER_OP_unlink || q->op == MASTER_OP_unlink_same || q->op == MASTER_OP_rmdir ||
                         q->op == MASTER_OP_remove_check || q->op == MASTER_OP_remove_below;
    return removes && !q->base.meta.unlisted.known && !q->net->core->disk_held;
}

/* [R] Reads or prepares one request. Returns its outcome. */
static int run_one(struct net_request *q, uint64_t now)
{
    struct master_core *c = q->net->core;
    int r = net_early_error(q, now);
    q->base.certain = r < 0;
    if (r < 0)
        return r;
    q->base.term = atomic_load_explicit(&c->leading, memory_order_acquire);
    if (q->op == MASTER_OP_session_renew)
        return renew_session(q, now);
    q->view = atomic_load_explicit(&c->view, memory_order_relaxed);
    r = q->base.meta.op_class == META_READ ? meta_read(c->meta, &q->base.meta) : meta_prepare(c->meta, &q->base.meta);
    if (r == 0 && q->base.meta.expiring.directory && !c->refuses_new)
        master_import_used(q->net->o->import, &q->base.meta.expiring, q->base.term);
    if (r == 0 && q->op == MASTER_OP_catalog_renew && !c->refuses_new)
        count_catalog_uses(q);
    if (q->op == MASTER_OP_compare)
        master_import_forget(q->net->o->import);
    if (q->op == MASTER_OP_writeback_report && q->base.meta.message.writeback_report.outcome != WRITEBACK_RUNNING)
        master_import_forget_writable(q->net->o->import);
    if (r == 0)
        /* meta_read() may have changed the operation's class. */
        return q->base.meta.op_class == META_READ ? 0 : EXECUTE;
    if (r == -CV_OWNED)
        return DELEGATED;
    if (r != -CV_NOT_LISTED)
        return FETCH;
    if (!c->refuses_new || frees_names(q) || may_list_into_reserve(q))
        return LIST;
    if (!q->base.meta.unlisted.known) /* imported names take disk space, too */
        return -ENOSPC;
    master_ufs_count_stale(q->net->o->ufs, q->base.meta.unlisted.attachment);
    q->base.meta.as_of_ns = 0;
    return run_one(q, now);
}

/* Without the lock: fetches the request's rows, at once if the database has them in memory. */
static void fetch(struct net_request *q, uint64_t now)
{
    struct master_net *n = q->net;
    q->fetched = true;
    COUNT(n, fetches, 1);
    int r = q->rounds++ < ROUNDS_MAX ? meta_fetch(&n->core->base, &q->base.meta, true) : -CV_NOT_PREPARED;
    if (r == 0) {
        net_schedule(q);
    } else if (r == -CV_NOT_PREPARED) {
        COUNT(n, fetches_blocking, 1);
        q->rounds = 0;
        io_work(n->loop, &q->fetch, fetch_work, q, fetch_done);
    } else {
        fetch_failed(q, r, now);
    }
}

/* Continues a request after the import has the store's response, or has failed. */
static void listed_run(struct loop_job *job)
{
    struct net_request *q = container_of(container_of(job, struct master_import_wait, job), struct net_request, wait);
    const int r = master_import_outcome(q->net->o->import, &q->wait, &q->base.meta);
    hops_note(&q->hops, HOP_bucket, loop_now(q->net->loop));
    r < 0 ? net_respond(q, r, clock_ns()) : net_schedule(q);
}

/* Without the lock: lets the request wait for the import of the names that it lacks. */
static void list_names(struct net_request *q, uint64_t now)
{
    struct master_net *n = q->net;
    if (q->requested++ == REQUESTED_MAX)
        return net_respond(q, -CV_BUSY, now);
    COUNT(n, unlisted, 1);
    if (q->requested == 1 && q->base.meta.unlisted.known && (q->op == MASTER_OP_lookup || q->op == MASTER_OP_walk) &&
        !(q->base.meta.message.head.flags & OP_FRESH))
        master_ufs_count_expired(n->o->ufs, q->base.meta.unlisted.attachment);
    rpc_request_park(q->rpc);
    q->wait = master_import_wait_of(&q->base.meta, q->received_ns);
    q->wait.term = q->base.term;
    q->wait.deadline_ns = q->rpc->deadline_ns;
    q->wait.cancelled = &q->rpc->cancelled;
    q->wait.loop = n->loop;
    q->wait.job.run = listed_run;
    if (q->op == MASTER_OP_object_describe || q->op == MASTER_OP_object_tag || q->op == MASTER_OP_object_list ||
        q->op == MASTER_OP_writeback_strays) {
        assert(!q->describe);
        const struct master_describe_requester requester = {net_store_deadline_ns(q), &q->rpc->cancelled, n->loop,
                                                            &q->wait.job, &q->wait.result};
        if (master_describe_start(n->o->ufs, &q->base.meta, requester, &q->describe) < 0)
            net_respond(q, -ENOMEM, now);
        return;
    }
    if (q->op == MASTER_OP_compare) {
        q->base.meta.changes = q->wait.changes = &q->changes;
        q->wait.compare_only = !(q->base.meta.message.compare.flags & (COMPARE_TAKE | COMPARE_FORGET));
        q->wait.forgets = frees_names(q);
    }
    master_import_want(n->o->import, &q->wait);
}

static void recheck(struct loop_timer *timer)
{
    struct net_request *q = container_of(timer, struct net_request, idle_timer);
    hops_note(&q->hops, HOP_leases, loop_now(q->net->loop));
    if (q->net->stopped)
        net_respond(q, -CV_STOPPING, clock_ns());
    else
        net_schedule(q);
}

/* Without the lock: runs the request again after a pause. The request keeps no lock during the pause, and the retry
 * repeats the recall of the delegation. */
static void retry_soon(struct net_request *q, uint64_t now)
{
    rpc_request_park(q->rpc);
    loop_timer_init(&q->idle_timer, recheck);
    loop_timer_start(q->net->loop, &q->idle_timer, now + min(AGAIN_MIN_NS + (now - q->received_ns) / 4, AGAIN_MAX_NS));
}

/* Without the lock: passes each request to the step that its outcome names. */
static void dispatch(struct net_request *q, struct master_chain *to_applier, uint64_t now)
{
    hops_note(&q->hops, HOP_self, now);
    if (q->outcome == EXECUTE) {
        q->base.again = false;
        q->base.taken_ns = 0;
        /* A change needs no proof of leadership, unless the applier finds that it commits nothing. */
        q->base.certain = true;
        q->base.deadline_ns = q->rpc->deadline_ns;
        q->base.cancelled = &q->rpc->cancelled;
        master_chain_add(to_applier, &q->base);
    } else if (q->outcome == FETCH) {
        fetch(q, now);
    } else if (q->outcome == DELEGATED) {
        COUNT(q->net, own_waits, !q->called);
        q->called = true;
        retry_soon(q, now);
    } else if (q->outcome == SILENT) {
        master_applier_end_silence(q->net->applier);
        retry_soon(q, now);
    } else if (q->outcome == LIST) {
        list_names(q, now);
    } else if (q->outcome < 0 && q->op != MASTER_OP_session_renew) {
        net_respond_locally(q, now);
    } else {
        q->base.executed_ns = now;
        net_settle(q, now);
    }
}

static void run_group(struct master_net *n, struct master_chain *to_applier)
{
    struct list group = LIST_INIT(group);
    for (int i = 0; i < GROUP_MAX && !list_empty(&n->arrived); i++)
        list_push_back(&group, list_pop_front(&n->arrived));
    uint64_t now = clock_ns();
    master_core_read_lock(n->core);
    list_for_each (e, &group) {
        struct net_request *q = list_entry(e, struct net_request, link);
        q->outcome = run_one(q, now);
    }
    master_core_unlock(n->core);
    now = clock_ns();
    list_for_each_safe (e, &group) {
        struct net_request *q = list_entry(e, struct net_request, link);
        list_remove(&q->link);
        dispatch(q, to_applier, now);
    }
}

static void on_iteration_end(struct loop_hook *hook)
{
    struct master_net *n = container_of(hook, struct master_net, iteration_hook);
    struct master_chain to_applier = {};
    while (!list_empty(&n->arrived))
        run_group(n, &to_applier);
    int r = master_applier_push(n->applier, &to_applier);
    if (r < 0)
        for (struct master_request *q; (q = master_chain_take(&to_applier));)
            net_respond(container_of(q, struct net_request, base), r, clock_ns());
    if (net_anybody_waits(n))
        net_release_waiting(n, clock_ns());
}

/* ---- from the network ------------------------------------------------------------------------------------------- */

/* Returns whether only an administrator's key may send the request. A writer may retry and flush its files, but not
 * pause or resume an attachment's write-back. */
static bool needs_administrator(const struct net_request *q)
{
    const struct msg_writeback_control *m = &q->base.meta.message.writeback_control;
    return q->op == MASTER_OP_writeback_control && (m->command == WRITEBACK_PAUSE || m->command == WRITEBACK_RESUME);
}

/* Returns whether an administrator counts as root in this request. That is needed because the core knows no
 * administrator but root. */
static bool is_administrative(const struct net_request *q)
{
    switch (q->op) {
    case MASTER_OP_writeback_list:
    case MASTER_OP_writeback_control:
    case MASTER_OP_job_put:
    case MASTER_OP_job_list:
    case MASTER_OP_job_page: return true; /* other users may send these requests too, for their own files and jobs */
    default: return auth_has_admin_row(q->rpc->header.type);
    }
}

/* Starts a request that is decoded, and whose caller is authorized. */
static int begin_request(struct net_request *q)
{
    struct meta_caller *caller = &q->base.meta.caller;
    if (needs_administrator(q) && holder_is_key(q->base.meta.rights.holder) &&
        rpc_peer_principal(q->rpc->peer)->role != AUTH_ADMIN)
        return -CV_KEY_TOO_WEAK;
    if (is_administrative(q)) {
        if (master_peer_may_administer(rpc_peer_user(q->rpc->peer), caller) ||
            rpc_peer_principal(q->rpc->peer)->role == AUTH_ADMIN)
            caller->uid = 0;
        master_trail_note(q);
    }
    if (q->op == MASTER_OP_writeback_take)
        q->base.meta.being_listed = master_import_being_listed(q->net->o->import);
    if (q->op == MASTER_OP_forget_scan || q->op == MASTER_OP_forget)
        q->base.meta.listings = master_import_listings(q->net->o->import);
    switch (q->op) {
    case MASTER_OP_attachment_add:
    case MASTER_OP_attachment_update: return net_preflight(q);
    case MASTER_OP_capability: {
        int r = master_keys_begin_capability(q->net, &q->base.meta, &q->id_map);
        if (r < 0)
            return r;
        break;
    }
    case MASTER_OP_session_close:
        receive_report(q, q->base.meta.message.session_close.session, q->base.meta.message.session_close.report, true);
        break;
    case MASTER_OP_origin:
    case MASTER_OP_origin_changed:
    case MASTER_OP_siblings:
    case MASTER_OP_writeback_take:
    case MASTER_OP_writeback_report:
    case MASTER_OP_replica_found:
    case MASTER_OP_replica_report:
    case MASTER_OP_replica_list:
    case MASTER_OP_copy_begin:
    case MASTER_OP_copy_end:
    case MASTER_OP_blocks_check:
        if (!master_peer_is_worker(q->rpc->peer))
            return -EPERM;
        break;
    default: break;
    }
    net_schedule(q);
    return 0;
}

/* Checks the sender of MSG top or top_report, which begin with the same fields. Returns 1 for an administrator, 0 for
 * others. */
static int top_requester_is_admin(const struct rpc_request *rpc)
{
    const struct master_peer *peer = rpc_peer_user(rpc->peer);
    struct msg_top m;
    int r = msg_top_decode(rpc->body, rpc->header.body_len, &m);
    if (r < 0)
        return r;
    bool administrator = master_peer_may_administer(peer, &(struct meta_caller){.uid = m.head.uid, .gid = m.head.gid});
    return administrator || rpc->header.type == MSG_top ? administrator : -EPERM;
}

static void on_request(struct rpc_request *rpc, void *user)
{
    struct master_net *n = user;
    int refused = auth_permits(rpc_peer_principal(rpc->peer), rpc->header.type)
                      ?: master_peer_check_age(rpc_peer_user(rpc->peer));
    if (refused < 0)
        return rpc_respond(rpc, refused, 0, NULL, NULL);
    if (rpc->header.type == MSG_net_probe)
        return rpc_probe_serve(n->loop, rpc);
    if (master_local_serves(rpc->header.type))
        return master_local_request(n, rpc);
    if (rpc->header.type == MSG_locks_wait)
        return master_lock_waits_request(n, rpc);
    if (master_membership_request(n, rpc))
        return;
    if (rpc->header.type == MSG_top || rpc->header.type == MSG_top_report)
        return top_request(n->o->top, n->loop, rpc, top_requester_is_admin(rpc));
    struct net_request *q = net_request_new(n);
    if (!q)
        return rpc_respond(rpc, -ENOMEM, 0, NULL, NULL);
    q->rpc = rpc;
    q->op = (uint8_t)master_op_of(rpc->header.type);
    q->received_ns = loop_now(n->loop);
    q->hops = (struct hops){.last_ns = q->received_ns};
    q->rounds = 0;
    q->requested = 0;
    q->news = atomic_load_explicit(&n->core->writeback_news, memory_order_relaxed);
    q->called = q->fetched = q->base.install = false;
    int r = 0;
    if (q->op != MASTER_OP_session_renew) {
        /* The message origin_changed is first looked up like the message origin, which begins with the same fields. */
        uint16_t type = rpc->header.type == MSG_origin_changed ? MSG_origin : rpc->header.type;
        r = meta_request_decode(&q->base.meta, type, rpc->body, rpc->header.body_len);
        if (r == -CV_FORMAT_TOO_NEW)
            master_peer_note_too_old(rpc_peer_user(rpc->peer));
        q->base.meta.as_of_ns = q->received_ns;
        if (r == 0 && type == MSG_writeback_take)
            q->slot_news = n->core->slot_news[q->base.meta.message.writeback_take.attachment % MASTER_NEWS_SLOTS];
        if (r == 0)
            r = master_peer_check_request(rpc_peer_user(rpc->peer), &q->base.meta);
    }
    if (r == 0)
        r = begin_request(q);
    if (r == 0)
        return;
    q->outcome = r;
    net_respond_locally(q, loop_now(n->loop));
}

static int on_hello(struct rpc_peer *peer, const struct msg_hello *hello, struct msg_hello_response *response,
                    void *user)
{
    struct master_net *n = user;
    struct master_peer *p;
    struct buf id_map cleanup(buf_fini) = {};
    int r = master_keys_id_map(n->core, rpc_peer_principal(peer), &id_map);
    if (r == 0)
        r = master_peer_new(n->o->peers, peer, hello, &id_map, &p);
    if (r < 0)
        return r;
    rpc_peer_set_user(peer, p);
    response->incarnation = n->core->incarnation;
    return 0;
}

static void on_one_way(struct rpc_peer *peer, const struct rpc_frame *f, void *user)
{
    struct msg_notices_seen m;
    if (f->header.type == MSG_notices_seen && msg_notices_seen_decode(f->body, f->header.body_len, &m) == 0)
        lease_line_acknowledge(master_peer_line(rpc_peer_user(peer)), &m);
    else
        rpc_conn_close(rpc_peer_conn(peer), -CV_BAD_MESSAGE);
}

static void on_gone(struct rpc_peer *peer, void *user)
{
    struct master_net *n = user;
    lease_line_lost(master_peer_line(rpc_peer_user(peer)));
    master_process_list_leave(n->o->process_list, *master_peer_entry(rpc_peer_user(peer)));
}

static void forget_peer(void *peer)
{
    master_peer_free(peer);
}

int master_net_init(struct master_net *n, uint32_t number, struct master_core *core, struct master_applier *applier,
                    const struct master_server_options *o)
{
    *n = (struct master_net){.core = core, .applier = applier, .o = o};
    list_init(&n->arrived);
    for (int mode = 0; mode < ACK_MODES; mode++)
        list_init(&n->waiting[mode]);
    list_init(&n->uncertain);
    list_init(&n->leader_waiters);
    list_init(&n->idle.requests);
    for (uint32_t slot = 0; slot < MASTER_NEWS_SLOTS; slot++)
        list_init(&n->idle_polls[slot].requests);
    loop_timer_init(&n->leader_waiters_timer, net_leader_waiters_fired);
    list_init(&n->calling);
    loop_timer_init(&n->calls_timer, net_calls_fired);
    list_init(&n->spare);
    loop_hook_init(&n->iteration_hook, on_iteration_end);
    snprintf(n->name, sizeof(n->name), "net%u", number);
    struct loop_options lo = {
        .name = n->name, .backend = (enum loop_backend)o->io_backend, .file_threads = o->options->read_threads};
    int r = loop_new(&lo, &n->loop);
    if (r < 0)
        return r;
    n->home = (struct master_home){.loop = n->loop, .take_back = take_back, .wake.run = net_wake_run};
    lease_post_init(&n->post, &core->leases, n->loop, net_calls_run);
    if (o->metrics && (r = metrics_block_new(o->metrics, &master_metric_set, &n->metrics)) < 0)
        return r;
    if (o->metrics && (r = metrics_block_new(o->metrics, &rpc_metric_set, &n->rpc_metrics)) < 0)
        return r;
    struct rpc_server_options so = {
        .self = {.role = RPC_MASTER, .node = o->master, .program = "cv-master " CV_VERSION},
        .connections_dynamic = &o->options->connections_max,
        .limits.metrics = n->rpc_metrics,
        .admit = master_keys_admit,
        .request = on_request,
        .hello = on_hello,
        .one_way = on_one_way,
        .gone = on_gone,
        .forget = forget_peer,
        .on_respond = master_trail_audit,
        .user = n,
    };
    memcpy(so.self.cluster, o->cluster.b, UUID_SIZE);
    return rpc_server_new(n->loop, &so, &n->rpc);
}

void master_net_fini(struct master_net *n)
{
    assert(list_empty(&n->arrived) && !net_anybody_waits(n));
    for (struct list *e; (e = list_pop_front(&n->spare));) {
        struct net_request *q = list_entry(e, struct net_request, link);
        meta_request_fini(&q->base.meta);
        free(q);
    }
    rpc_server_free(n->rpc);
    if (n->metrics)
        metrics_block_free(n->o->metrics, &master_metric_set, n->metrics);
    if (n->rpc_metrics)
        metrics_block_free(n->o->metrics, &rpc_metric_set, n->rpc_metrics);
    loop_free(n->loop);
    buf_fini(&n->out);
}
