/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a master's status for clients (cluster_status), for metrics, and for /readyz and /status. */
#pragma once

#include "base/uuid.h"
#include "master/apply/master_applier.h"
#include "master/attachments/master_ufs.h"
#include "master/core/master_core.h"
#include "master/core/master_options.h"
#include "master/import/master_import.h"
#include "master/workers/master_workers.h"
#include "wire/message.h"

/* Any thread may use the status. All its pointers are borrowed. */
struct master_gauges;

struct master_status {
    struct master_core *core;
    struct master_applier *applier;
    struct master_workers *workers;
    struct master_ufs *ufs;
    struct master_writeback *writeback;
    struct master_import *import;
    struct master_costs *costs;
    struct master_history *history;
    struct master_process_list *process_list;
    struct master_repair *repair;
    struct master_watch *watch;
    struct master_server *server; /* NULL before it is made */
    void (*server_gauges)(struct master_server *server, struct master_gauges *g);
    const struct master_options *options;
    struct uuid cluster;
    uint64_t master;
    uint64_t started_ns, started_wall_ns;
    char address[300];   /* where clients reach us */
    const char *journal; /* the path of the journal's socket */
};

/* Fills in the response to cluster_status. Its strings are stored in texts, which must be empty. */
void master_status_fill_response(void *arg, struct msg_cluster_status_response *ret, struct buf *texts);

/* Fills in the master's gauges, for metrics_set_gauges(). */
void master_status_gauges(void *arg, void *gauges);

/* Checks the readiness for /readyz. Returns 0, or -CV_NOT_LEADER and so on, with the reason in why. */
int master_status_ready(const struct master_status *s, char *why, size_t why_size);

/* Writes the status as one JSON object, for /status. */
int master_status_json(struct master_status *s, struct buf *out);
