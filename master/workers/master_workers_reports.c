/* SPDX-License-Identifier: Apache-2.0 */
/* Receives the reports in which clients and workers say how workers and stores respond to them. */
#include <string.h>

#include "base/clock.h"
#include "master/workers/master_workers_internal.h"
#include "report/reporter.h"

#define ROWS_MAX 256 /* the most rows taken from one report, because the lock is held while they are processed */

/* Returns whether the worker has sent heartbeats recently. Only then do complaints about it count, since a dead or
 * restarting worker is known to be unreachable. */
static bool is_beating(const struct master_workers *w, const struct worker *k, uint64_t now_ns)
{
    return k->up && k->registered &&
           now_ns < k->last_contact_ns + 2 * w->o->worker_heartbeat_ms * NS_PER_MS + NS_PER_S / 2;
}

/* Applies the rows of a report to the workers that they name. sender is NULL for a client. */
static void receive_report(struct master_workers *w, struct worker *sender, struct text name, struct text report,
                           uint64_t now_ns)
{
    unsigned rows = 0;
    for (struct row row; report.n <= REPORT_BYTES_MAX && rows++ < ROWS_MAX && row_next(&report, &row);) {
        if (row.kind == ROW_SELF && sender)
            master_service_disk(&sender->service, row_number(row, F_disk_wait), now_ns);
        if (row.kind != ROW_FROM_WORKER && row.kind != ROW_FROM_STORE)
            continue;
        const struct outcomes o = outcomes_of(row);
        const uint64_t id = row_number(row, F_id);
        struct worker *k = row.kind == ROW_FROM_WORKER ? workers_find(w, id) : NULL;
        if (o.count && k && k != sender && is_beating(w, k, now_ns))
            master_service_witness(&k->service, name, sender != NULL, &o, now_ns);
        else if (o.count && sender && row.kind == ROW_FROM_STORE)
            master_service_store(&sender->service, &w->successes, id, &o, now_ns);
    }
}

/* Returns the id under which a client's reports count. All sessions from one address count as one reporter. */
static struct text witness_of(const char *peer)
{
    const char *port = strrchr(peer, ':');
    if (strncmp(peer, "unix:", 5) == 0 || strncmp(peer, "127.", 4) == 0 || strncmp(peer, "[::1]:", 6) == 0)
        return TEXT("a client on the leader's host");
    return (struct text){peer, (uint32_t)(port ? (size_t)(port - peer) : strlen(peer))};
}

void master_workers_receive_client_report(struct master_workers *w, const char *peer, struct text report,
                                          uint64_t now_ns)
{
    struct text rest = report;
    struct row first;
    if (!row_next(&rest, &first) || first.kind != ROW_FROM_WORKER) /* a report's rows about workers come first */
        return;
    pthread_mutex_lock(&w->lock);
    receive_report(w, NULL, witness_of(peer), report, now_ns);
    pthread_mutex_unlock(&w->lock);
}

void master_workers_receive_worker_report(struct master_workers *w, uint64_t worker, struct text report,
                                          uint64_t now_ns)
{
    pthread_mutex_lock(&w->lock);
    struct worker *k = workers_find(w, worker);
    if (k)
        receive_report(w, k, text_of(k->address), report, now_ns);
    pthread_mutex_unlock(&w->lock);
}
