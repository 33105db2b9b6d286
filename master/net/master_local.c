/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the requests that the master handles without the namespace's core: workers' registrations and heartbeats, and
 * the cluster's status. */
#include "master/net/master_local.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "master/attachments/master_attachments.h"
#include "master/core/master_admin.h"
#include "master/net/master_keys.h"
#include "master/net/master_net.h"
#include "master/processes/master_process_list.h"
#include "master/records/master_costs.h"
#include "master/records/master_lost.h"
#include "master/repair/master_repair.h"
#include "master/top/top.h"
#include "master/watch/master_watch.h"
#include "master/workers/master_workers.h"
#include "master/writeback/master_writeback.h"

/* One request and its response. */
struct local_request {
    struct master_net *n;
    struct rpc_request *rpc;
    struct master_workers *workers;
    uint64_t now_ns;
    struct buf texts; /* storage for the response's strings */
    char address[MASTER_ADDRESS_SIZE];
    union {
        struct msg_leader_response leader;
        struct msg_cluster_status_response status;
        struct msg_costs_response costs;
        struct msg_workers_response workers;
        struct msg_worker_register_response registered;
        struct msg_worker_heartbeat_response heartbeat;
        struct msg_worker_attachments_response attachments;
        struct msg_sessions_check_response sessions;
        struct msg_key_secret_response secret;
        struct msg_auth_status_response auth;
        struct msg_seal_params_response encrypted;
        struct msg_repair_take_response take;
        struct msg_repair_status_response repair;
    } response;
};

/* Hides a quota's path, which may lie in a directory that the requester cannot enter. */
static void hide_path(struct rec_node_info *n, char *subject, size_t size)
{
    if (!text_equal(n->state, TEXT("QUOTA_FULL")) && !text_equal(n->state, TEXT("QUOTA_NEARLY_FULL")))
        return;
    snprintf(subject, size, "inode %llu", (unsigned long long)n->node);
    n->address = text_of(subject);
    n->detail = TEXT("for the quotas that you may see: cv quota list");
}

/* Removes private details from the reported problems, which name the paths and stores of others. A key for a subtree
 * gets no problems at all. */
static int hide_problems(struct local_request *o, bool subtree, struct wire_list *nodes)
{
    char subject[32];
    struct buf all = o->texts; /* the response's nodes point into this buffer */
    uint32_t count = 0;
    int r = 0;
    o->texts = (struct buf){};
    rec_for_each (node_info, n, nodes)
        if (r == 0 && !(subtree && (text_equal(n.role, TEXT("problem")) || text_equal(n.role, TEXT("bucket"))))) {
            hide_path(&n, subject, sizeof(subject));
            r = rec_node_info_append(&o->texts, &n);
            count++;
        }
    *nodes = wire_list_of(&o->texts, count);
    buf_fini(&all);
    return r;
}

static int serve_cluster_status(struct local_request *o)
{
    struct msg_cluster_status m;
    struct wire_list *nodes = &o->response.status.nodes;
    int r = msg_cluster_status_decode(o->rpc->body, o->rpc->header.body_len, &m);
    if (r < 0)
        return r;
    bool paths =
        m.paths && master_peer_may_administer(rpc_peer_user(o->rpc->peer), &(struct meta_caller){.uid = m.uid});
    o->n->o->status(o->n->o->arg, &o->response.status, &o->texts);
    uint32_t lost = master_lost_problems(o->n->core, paths, &o->texts);
    uint32_t unsaved = master_writeback_problems(o->n->o->writeback, paths, &o->texts);
    uint32_t due = master_process_list_certificates(o->n->o->process_list, false, &o->texts);
    due += master_process_list_certificates(o->n->o->process_list, true, &o->texts);
    *nodes = wire_list_of(&o->texts, nodes->count + unsaved + lost + due);
    o->response.status.access = (uint8_t)auth_ring_mode(auth_process_ring());
    o->response.status.open_undeclared = master_core_is_open_undeclared(o->n->core);
    const bool subtree = rpc_peer_principal(o->rpc->peer)->subtree;
    return subtree || !paths ? hide_problems(o, subtree, nodes) : 0;
}

static int serve_key_secret(struct local_request *o)
{
    return master_keys_secret(o->n, o->rpc, &o->response.secret, &o->texts);
}

static int serve_auth_status(struct local_request *o)
{
    return master_keys_status(o->n, &o->response.auth, &o->texts);
}

static int delegation_seal_params(struct local_request *o)
{
    struct msg_seal_params m;
    int r = msg_seal_params_decode(o->rpc->body, o->rpc->header.body_len, &m);
    o->response.encrypted.params = m.params;
    return r < 0 ? r : master_keys_encrypt(o->n->core, 0, &o->response.encrypted.params, &o->texts);
}

static int serve_leader(struct local_request *o)
{
    master_net_name_leader(o->n, o->rpc, o->address, &o->response.leader);
    return 0;
}

static int serve_workers(struct local_request *o)
{
    struct msg_workers m;
    int r = msg_workers_decode(o->rpc->body, o->rpc->header.body_len, &m);
    return r < 0 ? r : master_workers_map(o->workers, &m, o->now_ns, &o->response.workers, &o->texts);
}

static uint32_t incarnation(const struct local_request *o)
{
    master_core_read_lock(o->n->core);
    uint32_t is = meta_incarnation(o->n->core->meta);
    master_core_unlock(o->n->core);
    return is;
}

static bool has_too_many_names(const struct local_request *o)
{
    master_core_read_lock(o->n->core);
    const bool is_due = meta_forget_is_due(o->n->core->meta);
    master_core_unlock(o->n->core);
    return is_due;
}

static uint64_t attachments_version(const struct local_request *o)
{
    master_core_read_lock(o->n->core);
    uint64_t version = master_attachments_version(o->n->core);
    master_core_unlock(o->n->core);
    return version;
}

static int serve_worker_attachments(struct local_request *o)
{
    struct msg_worker_attachments m;
    int r = msg_worker_attachments_decode(o->rpc->body, o->rpc->header.body_len, &m);
    if (r < 0)
        return r;
    master_core_read_lock(o->n->core);
    o->response.attachments.attachments_version = master_attachments_version(o->n->core);
    r = master_attachments_all(o->n->core, &o->texts, &o->response.attachments.attachments);
    master_core_unlock(o->n->core);
    return r;
}

static int serve_usage_report(struct local_request *o)
{
    struct msg_usage_report m;
    int r = msg_usage_report_decode(o->rpc->body, o->rpc->header.body_len, &m);
    if (r == 0)
        master_costs_report(o->n->o->costs, &m);
    return r;
}

static int serve_costs(struct local_request *o)
{
    struct msg_costs m;
    int r = msg_costs_decode(o->rpc->body, o->rpc->header.body_len, &m);
    if (r == 0 && m.teams &&
        !master_peer_may_administer(rpc_peer_user(o->rpc->peer), &(struct meta_caller){.uid = m.head.uid}))
        r = -EPERM;
    return r < 0 ? r : master_costs_fill_response(o->n->o->costs, &m, &o->response.costs, &o->texts);
}

/* Registers a worker unless it was removed. This holds the lock, so that no removal comes between the check and the
 * registration. */
static int register_unless_removed(struct local_request *o, const struct msg_worker_register *m)
{
    master_core_read_lock(o->n->core);
    int r = meta_worker_duty(o->n->core->meta, m->worker) == WORKER_REMOVED
                ? -CV_WORKER_REMOVED
                : master_workers_register(o->workers, m, o->now_ns, &o->response.registered);
    master_core_unlock(o->n->core);
    return r;
}

static int serve_worker_register(struct local_request *o)
{
    struct msg_worker_register m;
    int r = msg_worker_register_decode(o->rpc->body, o->rpc->header.body_len, &m);
    if (r == 0)
        r = register_unless_removed(o, &m);
    o->response.registered.attachments_version = attachments_version(o);
    o->response.registered.incarnation = incarnation(o);
    if (r == 0)
        master_applier_poke(o->n->applier); /* the applier stores the worker's row */
    return r;
}

static int serve_worker_heartbeat(struct local_request *o)
{
    struct msg_worker_heartbeat m;
    int r = msg_worker_heartbeat_decode(o->rpc->body, o->rpc->header.body_len, &m);
    if (r == 0)
        r = master_workers_heartbeat(o->workers, &m, o->now_ns, &o->response.heartbeat, &o->texts);
    o->response.heartbeat.forgets = o->response.heartbeat.expires && has_too_many_names(o);
    if (r == 0) {
        master_workers_receive_worker_report(o->workers, m.worker, m.report, o->now_ns);
        top_post(o->n->o->top, ROW_WORKER, m.worker, m.report, false);
        master_lost_receive(o->n->o->lost, &m);
        master_repair_heartbeat(o->n->o->repair, m.worker, &o->response.heartbeat);
    }
    o->response.heartbeat.attachments_version = attachments_version(o);
    return r;
}

static int serve_repair_take(struct local_request *o)
{
    struct msg_repair_take m;
    int r = msg_repair_take_decode(o->rpc->body, o->rpc->header.body_len, &m);
    return r < 0 ? r : master_repair_take(o->n->o->repair, &m, &o->response.take, &o->texts);
}

static int serve_repair_status(struct local_request *o)
{
    struct msg_repair_status m;
    int r = msg_repair_status_decode(o->rpc->body, o->rpc->header.body_len, &m);
    if (r == 0 && m.inodes.n &&
        !master_peer_may_administer(rpc_peer_user(o->rpc->peer), &(struct meta_caller){.uid = m.head.uid}))
        r = -EPERM;
    r = r ?: master_repair_status(o->n->o->repair, m.inodes, &o->response.repair, &o->texts);
    o->response.repair.down_blocks = master_watch_down_blocks(o->n->o->watch);
    return r;
}

static int serve_sessions_check(struct local_request *o)
{
    struct msg_sessions_check m;
    uint8_t id[8];
    int r = msg_sessions_check_decode(o->rpc->body, o->rpc->header.body_len, &m);
    if (r == 0 && m.sessions.n % 8)
        r = -CV_BAD_MESSAGE;
    if (r < 0)
        return r;
    master_core_read_lock(o->n->core);
    for (uint32_t i = 0; r == 0 && i < m.sessions.n; i += 8) {
        uint64_t session = get_le64((const uint8_t *)m.sessions.p + i);
        if (meta_session_exists(o->n->core->meta, session))
            continue;
        put_le64(id, session);
        r = buf_append(&o->texts, id, sizeof(id));
    }
    master_core_unlock(o->n->core);
    o->response.sessions.ended = (struct text){(const char *)o->texts.p, (uint32_t)o->texts.n};
    return r;
}

/* A request that the daemon serves itself. worker: only a worker may send it. leader: only the leader may respond. */
struct local_op {
    uint16_t type;
    bool worker, leader;
    int (*run)(struct local_request *o);
};

// clang-format off
static const struct local_op ops[] = {
    {MSG_leader,           false, false, serve_leader},
    {MSG_cluster_status,   false, false, serve_cluster_status},
    {MSG_workers,          false, true,  serve_workers},
    {MSG_worker_register,  true,  true,  serve_worker_register},
    {MSG_worker_heartbeat, true,  true,  serve_worker_heartbeat},
    {MSG_usage_report,     true,  true,  serve_usage_report},
    {MSG_costs,            false, true,  serve_costs},
    {MSG_worker_attachments,    true,  true,  serve_worker_attachments},
    {MSG_sessions_check,   true,  true,  serve_sessions_check},
    {MSG_key_secret,       false, true,  serve_key_secret},
    {MSG_auth_status,      false, true,  serve_auth_status},
    {MSG_seal_params,      false, true,  delegation_seal_params},
    {MSG_repair_take,      true,  true,  serve_repair_take},
    {MSG_repair_status,    false, true,  serve_repair_status},
    {MSG_raft_admin,       false, false, NULL}, /* the response comes later: master/core/master_admin.h */
};
// clang-format on

static const struct local_op *find(uint16_t type)
{
    for (size_t i = 0; i < array_size(ops); i++)
        if (ops[i].type == type)
            return &ops[i];
    return NULL;
}

bool master_local_serves(uint16_t type)
{
    return find(type) != NULL;
}

/* Records the requester's incarnation, which may show that the cluster continues without this master. */
static void note_incarnation(struct master_net *n, const struct rpc_request *rpc)
{
    struct msg_leader m;
    if (msg_leader_decode(rpc->body, rpc->header.body_len, &m) == 0 && m.cluster.n == UUID_SIZE &&
        uuid_equal(uuid_from_bytes(m.cluster), n->o->cluster) && master_core_note_incarnation(n->core, m.incarnation))
        master_applier_leave(n->applier);
}

/*
 * Returns whether to refuse a client that has known the leader of another cluster. Its caches and grants name that
 * cluster's workers, and a restored cluster even has its session. Two are exempt:
 * a client without a term, which has only read the id from a file, and cv top, which keeps no state.
 */
static bool refuses_requester(struct master_net *n, struct rpc_request *rpc)
{
    struct master_peer *p = rpc_peer_user(rpc->peer);
    struct msg_leader m;
    if (msg_leader_decode(rpc->body, rpc->header.body_len, &m) < 0 || !m.known_term || !m.incarnation ||
        m.cluster.n != UUID_SIZE || uuid_equal(uuid_from_bytes(m.cluster), n->o->cluster) ||
        rpc_peer_role(rpc->peer) != RPC_CLIENT || strcmp(master_peer_program(p), "cv top") == 0)
        return false;
    master_peer_log_foreign(p);
    return true;
}

/* Returns whether to delay the response to a query for the leader. That helps if the sender searches for a new leader,
 * and we know of no other master that leads in a later term than the sender knows. This master may then be the next to
 * serve. */
static bool may_wait(struct master_net *n, struct rpc_request *rpc)
{
    struct msg_leader m;
    struct msg_leader_response known;
    char address[MASTER_ADDRESS_SIZE];
    if (msg_leader_decode(rpc->body, rpc->header.body_len, &m) < 0 || !(m.flags & 1))
        return false;
    master_core_leader(n->core, address, &known);
    return !known.serving && (!known.node || known.node == n->core->node || known.term <= m.known_term);
}

void master_local_request(struct master_net *n, struct rpc_request *rpc)
{
    struct local_request o = {.n = n, .rpc = rpc, .workers = n->o->workers, .now_ns = clock_ns()};
    const struct local_op *op = find(rpc->header.type);
    if (!op->run)
        return master_admin_request(n, rpc);
    if (rpc->header.type == MSG_leader && refuses_requester(n, rpc))
        return master_core_refuse(n->core, rpc, -CV_WRONG_CLUSTER);
    if (rpc->header.type == MSG_leader)
        note_incarnation(n, rpc);
    if (rpc->header.type == MSG_leader && may_wait(n, rpc) && master_net_wait_for_leader(n, rpc) == 0)
        return;
    uint64_t received_ns = loop_now(n->loop), index = n->core->released_index;
    int r = 0;
    if (op->worker && !master_peer_is_worker(rpc->peer))
        r = -EPERM;
    else if (op->leader && !master_core_leads(n->core))
        r = -CV_NOT_LEADER;
    else
        r = op->run(&o);
    /* The leader lease is not checked: a former leader's statements about workers and ended sessions were true, and do
     * no harm. */
    if (r == 0 && op->leader && !master_core_leads(n->core))
        r = -CV_NOT_LEADER;
    master_net_count(n, master_op_of(rpc->header.type), received_ns, r, clock_ns());
    if (r < 0)
        master_core_refuse(n->core, rpc, r);
    else
        rpc_respond(rpc, 0, index, message_desc(rpc->header.type + 0x8000), &o.response);
    buf_fini(&o.texts);
}
