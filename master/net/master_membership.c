/* SPDX-License-Identifier: Apache-2.0 */
/* Serves the requests with which daemons, mounts and cv keep track of the running cluster. Each process checks in
 * periodically, and gets the settings of cv config in return. cv lists the processes and clients, finds the path of an
 * inode, and reads the history and the audit log. */
#include "master/net/master_membership.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "master/core/master_path.h"
#include "master/history/master_history.h"
#include "master/net/master_keys.h"
#include "master/processes/master_audit.h"
#include "master/processes/master_process_list.h"
#include "meta/meta_record.h"
#include "report/rows.h"
#include "wire/membership.h"

#define CLIENTS_BYTES (128u << 10)
#define SEARCH_MS     1500u /* a process finds a new leader within its check-in interval plus this */

static int respond(struct master_net *n, struct rpc_request *rpc, const struct wire_desc *desc, const void *record)
{
    rpc_respond(rpc, 0, n->core->released_index, desc, record);
    return 0;
}

/* Copies the committed settings. The value is omitted if the caller already has this revision. */
static int copy_settings(struct master_core *core, uint64_t known, struct buf *copy, uint64_t *ret_revision,
                         struct text *ret)
{
    struct rec_record record = {.revision = RECORD_ABSENT};
    master_core_read_lock(core);
    meta_record_find(core->meta, RECORD_SETTINGS, TEXT(SETTINGS_KEY), &record);
    int r = record.revision == known ? 0 : buf_append(copy, record.value.p, record.value.n);
    master_core_unlock(core);
    *ret_revision = record.revision;
    *ret = (struct text){(const char *)copy->p, (uint32_t)copy->n};
    return r;
}

static int check_administrator(const struct rpc_request *rpc, uint32_t uid)
{
    return master_peer_may_administer(rpc_peer_user(rpc->peer), &(struct meta_caller){.uid = uid}) ? 0 : -EPERM;
}

/* Adds a reported slow operation to the history. Anybody may check in, so this clears the fields that a process cannot
 * know itself. */
static void add_slow(struct master_net *n, struct rec_history_entry op, uint8_t role)
{
    op.role = role;
    op.key = op.new_path = op.worker = op.store = TEXT("");
    master_history_add(n->o->history, HISTORY_SLOW, &op);
}

/* Adds a client's slow operations to the history. Programs with an SDK get no settings, so log.slow_ms is
 * applied here. */
void master_membership_receive_report(struct master_net *n, struct text report)
{
    unsigned count = 0;
    for (struct row row; count < SLOW_PER_SECOND && row_next(&report, &row);) {
        const struct text entry = row.kind == ROW_SLOW ? row_text(row, F_text) : TEXT("");
        struct rec_history_entry op;
        uint64_t ns = 0;
        if (!entry.n || rec_history_entry_decode(entry.p, entry.n, &op) < 0)
            continue;
        count++;
        rec_for_each (hop, hop, &op.hops)
            ns += hop.ns;
        if (slow_is(ns))
            add_slow(n, op, RPC_CLIENT);
    }
}

static void keep_slow(struct master_net *n, const struct msg_check_in *m)
{
    rec_for_each (history_entry, op, &m->slow) {
        op.host = m->self.host;
        op.pid = m->self.pid;
        add_slow(n, op, m->self.role);
    }
}

static int check_in(struct master_net *n, struct rpc_request *rpc)
{
    struct buf settings cleanup(buf_fini) = {};
    struct msg_check_in m;
    struct msg_check_in_response a = {.next_ms = master_process_list_interval_ms(n->o->process_list),
                                      .access = (uint8_t)master_keys_mode(n)};
    const struct auth_principal *who = rpc_peer_principal(rpc->peer);
    int r = msg_check_in_decode(rpc->body, rpc->header.body_len, &m);
    m.self.proved = who->proof == AUTH_BY_CLUSTER_KEY;
    /* Mounts and gateways get no vote on the cluster's time: only administrators' clocks do. */
    if (m.self.role == RPC_FUSE || m.self.role == PROCESS_GATEWAY)
        m.wall_ns = 0;
    if (who->role == AUTH_DAEMON)
        master_trail_refusals(n, &m);
    else if (m.self.role != PROCESS_GATEWAY)
        m.self.certificate_due_ns = 0;
    if (r == 0 && m.self.role != RPC_FUSE && !(m.self.role == PROCESS_GATEWAY && who->role == AUTH_GATEWAY))
        r = check_administrator(rpc, 0);
    if (r == 0)
        r = master_process_list_check_in(n->o->process_list, master_peer_entry(rpc_peer_user(rpc->peer)), &m,
                                         clock_ns());
    if (r == 0)
        keep_slow(n, &m);
    if (r == 0)
        r = copy_settings(n->core, m.self.revision, &settings, &a.revision, &a.settings);
    return r < 0 ? r : respond(n, rpc, msg_check_in_response_desc(), &a);
}

static int serve_process_list(struct master_net *n, struct rpc_request *rpc)
{
    struct buf settings cleanup(buf_fini) = {}, page cleanup(buf_fini) = {};
    uint64_t complete_ns =
        n->core->led_since_ns + (master_process_list_interval_ms(n->o->process_list) + SEARCH_MS) * NS_PER_MS;
    struct msg_roster m;
    struct msg_roster_response a = {.complete = clock_ns() >= complete_ns};
    int r = msg_roster_decode(rpc->body, rpc->header.body_len, &m);
    if (r == 0)
        r = copy_settings(n->core, 0, &settings, &a.revision, &a.settings);
    if (r == 0)
        r = master_list_all_processes(n, m.skip, &page, &a);
    return r < 0 ? r : respond(n, rpc, msg_roster_response_desc(), &a);
}

/* ---- clients ---- */

struct client_search {
    struct text name;
    struct buf *list;
    uint32_t count, more;
};

static bool add_if_meant(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles)
{
    struct client_search *s = arg;
    char id[17], process[300], mount[PATH_MAX];
    snprintf(id, sizeof(id), "%016" PRIx64, session);
    snprintf(process, sizeof(process), TEXT_FMT ":%u", TEXT_ARG(row->host), row->pid);
    snprintf(mount, sizeof(mount), TEXT_FMT ":" TEXT_FMT, TEXT_ARG(row->host), TEXT_ARG(row->mount_point));
    if (!text_equal(s->name, row->host) && !text_equal(s->name, text_of(id)) &&
        !text_equal(s->name, text_of(process)) && !(row->mount_point.n && text_equal(s->name, text_of(mount))))
        return true;
    const struct rec_client_info c = {session, row->host, row->pid, row->program, row->mount_point, handles};
    *(s->list->n < CLIENTS_BYTES && rec_client_info_append(s->list, &c) == 0 ? &s->count : &s->more) += 1;
    return true;
}

static int clients(struct master_net *n, struct rpc_request *rpc)
{
    struct buf list cleanup(buf_fini) = {};
    struct msg_clients m;
    int r = msg_clients_decode(rpc->body, rpc->header.body_len, &m) ?: check_administrator(rpc, m.head.uid);
    if (r < 0)
        return r;
    struct client_search s = {m.name, &list};
    master_core_read_lock(n->core);
    meta_sessions(n->core->meta, add_if_meant, &s);
    master_core_unlock(n->core);
    return respond(n, rpc, msg_clients_response_desc(),
                   &(struct msg_clients_response){wire_list_of(&list, s.count), s.more});
}

/* ---- a path is found on a file thread ---- */

struct path_search {
    struct io_op io;
    struct master_net *n;
    struct rpc_request *rpc;
    uint64_t inode;
    char path[MASTER_PATH_SIZE];
};

static int path_work(void *arg)
{
    struct path_search *x = arg;
    struct meta_request q cleanup(meta_request_fini);
    meta_request_init(&q);
    return master_path_find(x->n->core, &q, x->inode, &x->rpc->cancelled, x->path);
}

static void path_done(struct io_op *op, int result)
{
    struct path_search *x = container_of(op, struct path_search, io);
    if (result < 0)
        master_core_refuse(x->n->core, x->rpc, result);
    else
        respond(x->n, x->rpc, msg_path_of_response_desc(), &(struct msg_path_of_response){text_of(x->path)});
    free(x);
}

static int path_of(struct master_net *n, struct rpc_request *rpc)
{
    struct msg_path_of m;
    int r = msg_path_of_decode(rpc->body, rpc->header.body_len, &m) ?: check_administrator(rpc, m.head.uid);
    struct path_search *x = r < 0 ? NULL : malloc(sizeof(*x));
    if (!x)
        return r ?: -ENOMEM;
    *x = (struct path_search){.n = n, .rpc = rpc, .inode = m.inode};
    io_work(n->loop, &x->io, path_work, x, path_done);
    return 0;
}

/* ---- the audit log and the history are read on a file thread ---- */

struct reading {
    struct io_op io;
    struct master_net *n;
    struct rpc_request *rpc;
    union {
        struct rec_op_head head;
        struct msg_audit_log audit;
        struct msg_slow_log history;
    } m;
    struct buf texts;
    union {
        struct msg_audit_log_response audit;
        struct msg_slow_log_response history;
    } response;
};

static int read_work(void *arg)
{
    struct reading *x = arg;
    if (x->rpc->header.type == MSG_slow_log)
        return master_history_read(x->n->o->history, &x->m.history, &x->texts, &x->response.history);
    return master_audit_tail(x->n->o->audit, x->m.audit.refused ? AUDIT_REFUSED : AUDIT_CHANGES, x->m.audit.count,
                             &x->texts, &x->response.audit.lines);
}

static void read_done(struct io_op *op, int result)
{
    struct reading *x = container_of(op, struct reading, io);
    if (result < 0)
        master_core_refuse(x->n->core, x->rpc, result);
    else
        respond(x->n, x->rpc, message_desc(x->rpc->header.type | 0x8000), &x->response);
    buf_fini(&x->texts);
    free(x);
}

static int read_log(struct master_net *n, struct rpc_request *rpc)
{
    struct reading *x = calloc(1, sizeof(*x));
    int r = x ? wire_decode(message_desc(rpc->header.type), rpc->body, rpc->header.body_len, &x->m) : -ENOMEM;
    if (r < 0 || (r = check_administrator(rpc, x->m.head.uid)) < 0) {
        free(x);
        return r;
    }
    x->n = n;
    x->rpc = rpc;
    io_work(n->loop, &x->io, read_work, x, read_done);
    return 0;
}

bool master_membership_request(struct master_net *n, struct rpc_request *rpc)
{
    int (*serve)(struct master_net * n, struct rpc_request * rpc);
    switch (rpc->header.type) {
    case MSG_check_in: serve = check_in; break;
    case MSG_roster: serve = serve_process_list; break;
    case MSG_clients: serve = clients; break;
    case MSG_path_of: serve = path_of; break;
    case MSG_slow_log:
    case MSG_audit_log: serve = read_log; break;
    default: return false;
    }
    int r = rpc->header.type == MSG_audit_log || master_core_leads(n->core) ? serve(n, rpc) : -CV_NOT_LEADER;
    if (r < 0)
        master_core_refuse(n->core, rpc, r);
    return true;
}
