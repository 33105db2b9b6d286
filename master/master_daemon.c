/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, connects, starts and stops the parts of one master. */
#include "master/master_daemon.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/os/host.h"
#include "base/log.h"
#include "base/os/this_cluster.h"
#include "io/loop.h"
#include "master/apply/master_applier.h"
#include "master/attachments/master_attachments.h"
#include "master/core/master_core.h"
#include "master/core/master_metrics.h"
#include "master/core/master_opener.h"
#include "master/core/master_sessions.h"
#include "master/db/master_checkpoint.h"
#include "master/db/master_dir.h"
#include "master/history/master_history.h"
#include "master/import/master_import_core.h"
#include "master/net/master_server.h"
#include "master/processes/master_audit.h"
#include "master/processes/master_process_list.h"
#include "master/records/master_costs.h"
#include "master/records/master_lost.h"
#include "master/repair/master_repair.h"
#include "master/top/master_status.h"
#include "master/top/top.h"
#include "master/watch/master_watch.h"
#include "master/workers/master_workers.h"
#include "master/writeback/master_writeback.h"
#include "wire/replica.h"
#include "base/syntax/address.h"

#define MEMORY_BYTES_MAX (32ull << 30) /* the handles of meta_arena.h cannot address more */

#define STOP_GRACE_MS 3000

struct master {
    struct master_config config;
    struct master_dir dir;
    struct master_store *store;
    struct master_core core;
    struct master_opener *opener;
    struct master_sessions *sessions;
    struct master_process_list *process_list;
    struct master_audit *audit;
    struct master_history *history;
    struct master_workers *workers;
    struct master_ufs *ufs;
    struct master_import_core *import_core;
    struct master_import *import;
    struct master_writeback *writeback;
    struct master_costs *costs;
    struct master_lost *lost;
    struct master_repair *repair;
    struct master_watch *watch;
    struct master_applier *applier;
    struct master_server *server;
    struct master_status status;
    struct top *top;
    char socket[128], journal_socket[128];
    bool started;
};

static uint64_t memory_budget(const struct master_options *o)
{
    return o->memory_bytes ?: host_defaults()->master_memory_bytes;
}

/* Rounds the block size down to a power of two, and limits it to the size that workers accept. */
static uint32_t block_shift(uint64_t block_bytes)
{
    return min(63u - (uint32_t)__builtin_clzll(block_bytes | 1), (uint32_t)META_BLOCK_SHIFT);
}

static int open_state(struct master *m)
{
    const struct master_options *o = m->config.options;
    int r = master_dir_open(o->dir, &m->dir);
    if (r == -CV_NOT_FORMATTED)
        return log_error(r, "data directory '%s' (cv cluster init formats it, or cv-master format)", o->dir);
    if (r == -CV_LOG_DIVERGED)
        return log_error(
            r,
            "data directory '%s': keep it to find the cause (*.diverged says when), make a new one (cv-master "
            "format) and start: the state comes from the log or another master",
            o->dir);
    if (r < 0)
        return log_error(r, "data directory '%s'", o->dir);
    /* Remove the checkpoints of backups that the last stop interrupted. */
    master_checkpoint_remove_all(m->dir.path, MASTER_BACKUP_PREFIX);
    struct master_store_options so = {.path = m->dir.rows, .cache_bytes = o->cache_bytes};
    this_cluster_set(m->dir.cluster);
    r = master_store_open(&so, m->dir.cluster, &m->store);
    if (r < 0)
        return log_error(r, "metadata database '%s'", m->dir.rows);
    if (o->memory_bytes > MEMORY_BYTES_MAX)
        log_warn(0, "master.memory_bytes counts as 32GiB, which is the most; give the rest to master.cache_bytes");
    if (o->replicas > REPLICAS_MAX)
        log_warn(0, "master.replicas is %u and counts as %u", o->replicas, REPLICAS_MAX);
    if (o->feature_level_max && o->feature_level_max < META_LEVEL_MIN)
        log_warn(0, "master.feature_level_max is %u and counts as %u, the lowest level at which a cluster works",
                 o->feature_level_max, META_LEVEL_MIN);
    struct meta_options mo = {
        .memory_bytes = min(memory_budget(o), MEMORY_BYTES_MAX),
        .slots = max(o->session_slots, 2u),
        .trash_ms = o->trash_ms,
        .lease_ms = (uint32_t)o->lease_ms,
        .session_ms = (uint32_t)o->session_timeout_ms,
        .block_shift = block_shift(o->block_bytes),
        .level_max = o->feature_level_max,
        .notes_birth = true,
        /* Handles never repeat after a restart, since a master issues less than one a microsecond. */
        .first_handle = (uint32_t)(clock_wall_ns() / 1000),
    };
    r = master_core_init(&m->core, &mo, m->store);
    return r < 0 ? log_error(r, "namespace in '%s'", m->dir.rows) : 0;
}

static int make_threads(struct master *m)
{
    const struct master_options *o = m->config.options;
    int r = master_sessions_new(o->sessions_max, &m->sessions);
    if (r == 0)
        r = master_process_list_new(&m->process_list);
    if (r == 0)
        r = master_audit_start(o, &m->audit);
    if (r == 0)
        r = master_workers_new(o, &m->workers);
    if (r == 0)
        r = master_lost_new(&m->core, &m->lost);
    if (r == 0)
        r = master_repair_start(&m->core, o, m->workers, m->lost, &m->repair);
    if (r == 0)
        r = top_new(&m->status, m->config.metrics, m->config.cluster->io, &m->top);
    if (r == 0)
        r = master_ufs_new(m->config.cluster->io, &m->ufs);
    if (r < 0)
        return r;
    master_ufs_set_describe(m->ufs, master_attachments_describe, &m->core);
    struct master_applier_options so = {
        .options = o,
        .journal_socket = m->journal_socket,
        .cluster = m->dir.cluster,
        .metrics = m->config.metrics,
        .io_backend = m->config.cluster->io,
        .sessions = m->sessions,
        .workers = m->workers,
        .on_truncate = master_lost_on_truncate,
        .on_truncate_arg = m->lost,
        .ufs = m->ufs,
        .dir = m->dir.path,
        .state = m->dir.state,
        .failed = m->config.failed,
        .install = m->config.install,
        .no_space = m->config.no_space,
        .arg = m->config.arg,
    };
    r = master_applier_new(&m->core, &so, &m->applier);
    if (r < 0)
        return log_error(r, "start the apply thread (journal socket %s)", m->journal_socket);
    r = master_import_core_new(&m->core, m->applier, master_ufs_loop(m->ufs), &m->import_core);
    if (r < 0)
        return r;
    const struct master_import_sink sink = master_import_core_sink(m->import_core);
    r = master_import_new(m->ufs, &sink, &m->import);
    if (r == 0)
        r = master_writeback_start(&m->core, m->ufs, m->dir.path, &m->writeback);
    if (r == 0)
        r = master_costs_new(&m->core, m->applier, master_ufs_loop(m->ufs), &m->costs);
    if (r == 0)
        r = master_lost_start(m->lost, m->applier, master_ufs_loop(m->ufs));
    if (r == 0)
        r = master_history_start(&m->core, o, m->applier, master_ufs_loop(m->ufs), &m->history);
    const struct master_watch_options wo = {&m->core, o, m->workers, m->process_list, m->socket};
    if (r == 0)
        r = master_watch_start(&wo, m->applier, master_ufs_loop(m->ufs), &m->watch);
    if (r < 0)
        return r;
    struct master_server_options no = {
        .options = o,
        .socket = m->socket,
        .process_list = m->process_list,
        .audit = m->audit,
        .history = m->history,
        .top = m->top,
        .cluster = m->dir.cluster,
        .master = m->dir.master,
        .metrics = m->config.metrics,
        .io_backend = m->config.cluster->io,
        .sessions = m->sessions,
        .workers = m->workers,
        .ufs = m->ufs,
        .import = m->import,
        .writeback = m->writeback,
        .costs = m->costs,
        .lost = m->lost,
        .repair = m->repair,
        .watch = m->watch,
        .status = master_status_fill_response,
        .arg = &m->status,
    };
    r = master_server_new(&m->core, m->applier, &no, &m->server);
    return r < 0 ? log_error(r, "start the network threads") : 0;
}

int master_new(const struct master_config *config, struct master **ret)
{
    struct master *m cleanup(master_free_p) = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    m->config = *config;
    m->dir = MASTER_DIR_NONE;
    const struct master_options *o = config->options;
    snprintf(m->socket, sizeof(m->socket), "%s/master.sock", config->cluster->run_dir);
    if (o->journal_socket[0])
        snprintf(m->journal_socket, sizeof(m->journal_socket), "%s", o->journal_socket);
    else
        snprintf(m->journal_socket, sizeof(m->journal_socket), "%s/journal.sock", config->cluster->run_dir);
    int r = open_state(m);
    if (r == 0)
        r = make_threads(m);
    if (r < 0)
        return r;
    m->status = (struct master_status){
        .server_gauges = master_server_gauges,
        .core = &m->core,
        .applier = m->applier,
        .workers = m->workers,
        .ufs = m->ufs,
        .import = m->import,
        .writeback = m->writeback,
        .costs = m->costs,
        .history = m->history,
        .process_list = m->process_list,
        .repair = m->repair,
        .watch = m->watch,
        .server = m->server,
        .options = o,
        .cluster = m->dir.cluster,
        .master = m->dir.master,
        .started_ns = clock_ns(),
        .started_wall_ns = clock_wall_ns(),
        .journal = m->journal_socket,
    };
    if (config->metrics)
        metrics_set_gauges(config->metrics, &master_metric_set, master_status_gauges, &m->status);
    *ret = take(m);
    return 0;
}

struct master *master_free(struct master *m)
{
    if (!m)
        return NULL;
    master_stop(m);
    if (m->config.metrics)
        metrics_set_gauges(m->config.metrics, &master_metric_set, NULL, NULL);
    top_free(m->top);
    master_server_free(m->server);
    master_writeback_free(m->writeback);
    master_applier_free(m->applier);
    master_import_free(m->import);
    master_import_core_free(m->import_core);
    master_ufs_free(m->ufs);
    master_costs_free(m->costs);
    master_history_free(m->history);
    master_watch_free(m->watch);
    master_repair_free(m->repair);
    master_lost_free(m->lost);
    master_workers_free(m->workers);
    master_sessions_free(m->sessions);
    master_process_list_free(m->process_list);
    master_audit_stop(m->audit);
    master_core_fini(&m->core);
    master_store_free(m->store);
    master_dir_close(&m->dir);
    free(m);
    return NULL;
}

int master_start(struct master *m)
{
    int r = master_ufs_start(m->ufs);
    if (r < 0)
        return log_error(r, "start the thread for under file systems");
    r = top_start(m->top);
    if (r < 0)
        return log_error(r, "start the thread for cv top");
    r = master_opener_start(&m->core, &m->opener);
    if (r < 0)
        return log_error(r, "start the thread that opens the files of the database");
    r = master_server_start(m->server);
    if (r < 0)
        return r;
    m->started = true;
    const char *host = m->config.options->listen;
    address_join(strcmp(host, "*") == 0 ? "::" : host, master_port(m), m->status.address);
    log_info("listening on %s and %s", m->status.address, m->socket);
    r = master_applier_start(m->applier);
    return r < 0 ? log_error(r, "start the apply thread") : 0;
}

int master_wait_ready(struct master *m, uint32_t timeout_ms)
{
    char why[128];
    uint64_t until = clock_ns() + timeout_ms * NS_PER_MS;
    int r;
    while ((r = master_ready(m, why, sizeof(why))) < 0 && clock_ns() < until)
        usleep(1000);
    return r;
}

void master_stop(struct master *m)
{
    m->opener = master_opener_stop(m->opener);
    master_watch_stop(m->watch);
    master_repair_stop(m->repair);
    master_lost_stop(m->lost);
    if (m->started) {
        m->started = false;
        top_stop(m->top);
        master_server_stop(m->server, STOP_GRACE_MS);
        master_ufs_refuse(m->ufs);
        master_import_stop(m->import);
        master_costs_stop(m->costs);
        master_history_stop(m->history);
        master_applier_stop(m->applier, STOP_GRACE_MS);
        master_import_end(m->import); /* the applier has returned all imports */
        master_server_end(m->server);
    }
    master_writeback_stop(m->writeback);
    if (m->ufs)
        master_ufs_stop(m->ufs);
}

int master_ready(struct master *m, char *why, size_t why_size)
{
    return master_status_ready(&m->status, why, why_size);
}

int master_status_page(struct master *m, struct buf *out)
{
    return master_status_json(&m->status, out);
}

uint16_t master_port(const struct master *m)
{
    return master_server_port(m->server);
}
