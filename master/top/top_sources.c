/* SPDX-License-Identifier: Apache-2.0 */
/* Fills cv top's rows from what the leader knows without a report: its sessions, its workers, and its own figures. */
#include <stdio.h>

#include "base/clock.h"
#include "master/core/master_metrics.h"
#include "master/top/top_internal.h"

#define RENEWALS_PER_LEASE 3

static bool visit_session(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles)
{
    const struct top_collection *l = arg;
    struct top_node *n = top_nodes_get(&l->top->nodes, ROW_CLIENT, session, l->now_ns);
    char program[TOP_NAME_BYTES];
    if (!n)
        return true;
    n->open = handles;
    n->period_ms = l->top->status->options->lease_ms / RENEWALS_PER_LEASE;
    if (n->about.bytes.n)
        return true;
    struct rows *w = top_node_describe(n, row->host);
    snprintf(program, sizeof(program), "[" TEXT_FMT "]", TEXT_ARG(row->program));
    rows_text(w, F_mount, row->mount_point.n ? row->mount_point : text_of(program));
    rows_number(w, F_pid, row->pid);
    n->started_wall_ns = row->opened_ns;
    return true;
}

/* Returns the state that cv top shows if a worker serves badly, or NULL. The caller passes in `rest` the status nodes
 * after the worker's own; the worker's problems come first there. */
static const char *state_of_service(struct wire_list rest, uint64_t worker, struct text *ret_why)
{
    static const struct {
        const char *code, *state;
    } states[] = {{"WORKER_FAILING", "failing"},
                  {"WORKER_SLOW", "slow"},
                  {"LINK_TROUBLE", "bad link"},
                  {"WORKER_NO_BUCKET", "no bucket"}};
    for (struct rec_node_info p; wire_list_next(rec_node_info_desc(), &rest, &p) && p.node == worker;)
        for (size_t i = 0; i < array_size(states); i++)
            if (text_equal(p.state, text_of(states[i].code))) {
                *ret_why = p.detail;
                return states[i].state;
            }
    return NULL;
}

static void visit_worker(struct top *t, const struct rec_node_info *info, struct wire_list rest, uint64_t now_ns)
{
    struct text why = info->detail;
    const char *service = state_of_service(rest, info->node, &why);
    struct top_node *n = top_nodes_get(&t->nodes, ROW_WORKER, info->node, now_ns);
    if (!n)
        return;
    struct rows *w = top_node_describe(n, info->address);
    rows_text(w, F_version, info->version);
    rows_text(w, F_text, why);
    if (info->capacity) {
        rows_number(w, F_capacity, info->capacity);
        rows_number(w, F_used, info->used);
        rows_number(w, F_full, field_share(info->used, info->capacity));
    }
    if (!info->uncounted)
        rows_number(w, F_dirty, info->dirty);
    n->started_wall_ns = info->started_ns;
    n->period_ms = t->status->options->worker_heartbeat_ms;
    n->down = text_equal(info->state, TEXT("down")) || text_equal(info->state, TEXT("out"));
    const char *state = service ?: info->draining ? "draining" : info->detail.n ? "ailing" : "ok";
    if (!n->down)
        top_nodes_set_state(&t->nodes, n, state, strcmp(state, "ok") == 0 ? LEVEL_OK : LEVEL_WARN, why, now_ns);
}

void top_sources_sessions(struct top *t, uint64_t now_ns)
{
    master_core_read_lock(t->status->core);
    meta_sessions(t->status->core->meta, visit_session, &(struct top_collection){t, now_ns});
    master_core_unlock(t->status->core);
}

void top_sources_workers(struct top *t, uint64_t now_ns)
{
    struct buf packed cleanup(buf_fini) = {};
    uint32_t count = master_workers_nodes(t->status->workers, clock_ns(), &packed);
    struct wire_list rest = wire_list_of(&packed, count);
    for (struct rec_node_info info; wire_list_next(rec_node_info_desc(), &rest, &info);)
        if (text_equal(info.role, TEXT("worker")))
            visit_worker(t, &info, rest, now_ns);
}

/* Returns whether the operation counts as load. Renewals, heartbeats and polls would hide that a cluster is idle, and
 * requests that wait on purpose would hide its latency. */
static bool is_load(enum master_op op)
{
    switch (op) {
    case MASTER_OP_job_list:
    case MASTER_OP_writeback_take:
    case MASTER_OP_writeback_wait:
    case MASTER_OP_writeback_room:
    case MASTER_OP_record_list: return false;
    default: return op < MASTER_OP_leader;
    }
}

struct text top_sources_own_report(struct top *t)
{
    struct master_metrics *sums cleanup(freep) = metrics_sum(t->metrics, &master_metric_set);
    struct reporter *r = &t->reporter;
    struct master_applier_status applier;
    master_applier_get_status(t->status->applier, &applier);
    reporter_begin(r);
    reporter_log(r);
    for (unsigned op = 0; sums && op < MASTER_OP_COUNT; op++)
        if (is_load(op))
            reporter_op(r, LAYER_MASTER, master_op_names[op], &sums->op_ns[op], true);
    reporter_self(r);
    rows_number(&r->rows, F_term, applier.term);
    rows_number(&r->rows, F_applied, applier.applied);
    rows_number(&r->rows, F_unapplied, applier.committed - min(applier.applied, applier.committed));
    rows_number(&r->rows, F_unflushed, applier.applied - min(applier.flushed, applier.applied));
    rows_number(&r->rows, F_queue, applier.queued);
    rows_number(&r->rows, F_disk_free, t->status->core->disk_free);
    rows_number(&r->rows, F_uptime, (clock_ns() - t->status->started_ns) / NS_PER_MS);
    return rows_bytes(&r->rows);
}
