/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the report for cv top that a worker sends with each heartbeat. */
#include "worker/core/worker_report.h"

#include <stdio.h>

#include "rpc/rpc_metrics.h"

static void report_rdma(const struct worker_core *c, struct reporter *r)
{
    struct rpc_metrics *sums cleanup(freep) = metrics_sum(c->metrics, &rpc_metric_set);
    char failure[RDMA_REASON_MAX], text[RDMA_REASON_MAX + 32];
    rdma_last_failure(failure);
    snprintf(text, sizeof(text), "%s%s", *failure ? "TCP with " : "RDMA", failure);
    rows_text(&r->rows, F_transport, text_of(text));
    if (sums)
        reporter_total(r, F_rdma, counter_get(&sums->rdma_bytes_in) + counter_get(&sums->rdma_bytes_out));
}

struct text worker_report_next(const struct worker_core *c, const struct block_store_status *store, struct reporter *r)
{
    struct worker_metrics *sums cleanup(freep) = metrics_sum(c->metrics, &worker_metric_set);
    struct worker_gauges gauges;
    char tiers[TIER_SET_TEXT];
    if (!sums)
        return TEXT("");
    metrics_gauges(c->metrics, &worker_metric_set, &gauges);
    reporter_begin(r);
    worker_outcomes_report(c->outcomes, &r->rows);
    reporter_log(r);
    for (unsigned op = 0; op < WORKER_OP_COUNT; op++)
        reporter_op(r, LAYER_WORKER, worker_op_names[op], &sums->op_ns[op], true);
    reporter_self(r);
    reporter_total(r, F_network, c->served_bytes);
    reporter_total(r, F_write, c->written_bytes);
    reporter_total(r, F_fetch, c->filled_bytes + counter_get(&sums->direct_bytes));
    reporter_total(r, F_peer, counter_get(&sums->peer_bytes));
    reporter_total(r, F_evict, store->evicted_bytes);
    reporter_total(r, F_verify, store->verified_bytes);
    reporter_total(r, F_errors, counter_get(&sums->fill_failures));
    const uint64_t guessed = counter_get(&sums->prefetch_bytes);
    rows_number(&r->rows, F_guessed, guessed);
    rows_number(&r->rows, F_wasted, guessed - min(guessed, counter_get(&sums->prefetch_used_bytes)));
    rows_number(&r->rows, F_disk_wait, worker_volumes_wait_ms(c->volumes));
    rows_number(&r->rows, F_damaged, store->damaged_chunks);
    rows_number(&r->rows, F_queue, (uint64_t)gauges.in_flight);
    rows_text(&r->rows, F_kind, text_of(tier_set_format(worker_volumes_tiers(c->volumes), tiers)));
    if (c->rdma)
        report_rdma(c, r);
    return rows_bytes(&r->rows);
}
