/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the monthly usage of each attachment, for cost reports and budgets: the whole cluster's requests to its store,
 * and the clients' reads. It covers this month and the last. The leader sums the reports and its own requests in
 * memory. It saves the sums as records every 30 s and at each query, so a failover loses little. Any thread may call.
 * The timer runs on the loop that master_costs_new() gets.
 */
#pragma once

#include "attachment/store_usage.h"
#include "master/records/master_records.h"

struct master_costs;
struct master_gauges;

/* Creates the usage accounts. Call it before the loop and the applier start. Errors: -ENOMEM. */
int master_costs_new(struct master_core *core, struct master_applier *applier, struct loop *loop,
                     struct master_costs **ret);
/* Saves the sums once more. Call it before the applier stops. */
void master_costs_stop(struct master_costs *c);
struct master_costs *master_costs_free(struct master_costs *c);

void master_costs_report(struct master_costs *c, const struct msg_usage_report *report);
/* Queues a client's report (report/served.h), with the subtree of its key. It takes no lock of the namespace. */
void master_costs_receive_report(struct master_costs *c, uint64_t subtree, struct text report);

struct master_cost {
    uint32_t attachment;
    struct text path;
    union store_usage usage, previous; /* this month, and the one before */
    struct store_prices prices;
    const struct buf *served; /* two buffers, for this month and the last: a struct rec_served for each subtree */
    bool partial[2];          /* for this month and the last: a leader before 0.6 counted requests, but no reads */
};

/* Calls each() for every attachment that has a store, under the namespace's read lock. It does nothing on a
 * follower. */
void master_costs_each(struct master_costs *c, void (*each)(void *arg, const struct master_cost *cost), void *arg);

/* Fills in the usage of all attachments. The response points into texts. Errors: -ENOMEM. */
int master_costs_fill_response(struct master_costs *c, const struct msg_costs *m, struct msg_costs_response *ret,
                               struct buf *texts);
/* Appends a problem (rec_node_info) for each attachment over its budget. Returns how many. */
uint32_t master_costs_problems(struct master_costs *c, struct buf *list);
void master_costs_gauges(struct master_costs *c, struct master_gauges *g);
