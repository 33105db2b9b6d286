/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts, connects and stops the parts of the worker daemon. At SIGTERM, the worker takes no new requests, and serves
 * those in flight for up to 3 s. Then fetches end, whoever still waits gets -CV_STOPPING, and the block store is synced
 * and closed.
 */
#include "worker/worker_daemon.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "attachment/attachment_replicas.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/os/host.h"
#include "base/log.h"
#include "base/os/this_cluster.h"
#include "base/random.h"
#include "io/loop_group.h"
#include "rpc/rpc_buffer.h"
#include "worker/block/store/block_curve.h"
#include "worker/writeback/worker_writeback.h"
#include "wire/meta_flags.h"
#include "worker/job/worker_expiry.h"
#include "worker/repair/worker_repair.h"
#include "worker/repair/worker_scrub.h"
#include "worker/job/worker_jobs.h"
#include "worker/worker_periodic.h"
#include "worker/core/worker_core.h"
#include "worker/core/worker_exports.h"
#include "worker/fill/host_copies.h"
#include "worker/fill/reader_trees.h"
#include "worker/fill/saved_blocks.h"
#include "worker/fill/worker_fill.h"
#include "worker/core/worker_history.h"
#include "worker/core/worker_master.h"
#include "worker/worker_server.h"
#include "base/syntax/address.h"

#define STOP_GRACE_MS 3000

struct worker {
    struct worker_config config;
    struct worker_core core;
    struct worker_outcomes outcomes;
    struct rdma_service rdma;
    struct worker_server *server;
    struct worker_expiry *expiry;
    struct loop_job refresh; /* refreshes the attachments when the volumes request that */
    _Atomic bool refreshing;
    struct loop *background;
    struct loop_group *store_loops;
    struct worker_metrics *background_metrics;
    struct worker_master *master;
    struct worker_periodic *periodic;
    struct worker_attachments *attachments;
    struct worker_writeback *writeback;
    struct worker_repair *repair;
    struct worker_audit *audit;
    struct worker_scrub *scrub;
    bool running, background_running;
    unsigned stopping; /* how many of the fills, peers and attachments are still stopping; background loop only */
    _Atomic bool background_stopped;
    char socket[128], advertise[320];
};

/* ---- gauges and status ---- */

struct volume_gauges {
    struct worker_gauges *all;
    uint64_t capacity[TIERS], used[TIERS];
};

static void add_volume_gauges(void *arg, const struct rec_volume *v)
{
    struct volume_gauges *g = arg;
    char label[sizeof(g->all->volume_failed.items->label)];
    /* Keep the end of a long path, where paths differ. */
    uint32_t skipped = v->path.n - min(v->path.n, (uint32_t)sizeof(label) - 1);
    snprintf(label, sizeof(label), "%.*s", (int)(v->path.n - skipped), v->path.p + skipped);
    bool failed = text_equal(v->state, TEXT(VOLUME_STATE_FAILED));
    gauge_family_add(&g->all->volume_failed, label, failed);
    if (failed)
        return;
    gauge_family_add(&g->all->volume_capacity_bytes, label, (int64_t)v->capacity);
    gauge_family_add(&g->all->volume_used_bytes, label, (int64_t)v->used);
    g->capacity[v->tier] += v->capacity;
    g->used[v->tier] += v->used;
}

static void fill_volume_gauges(struct worker *w, struct worker_gauges *g)
{
    struct volume_gauges sums = {g};
    struct volume_totals totals = worker_volumes_totals(w->core.volumes);
    uint64_t dirty_bytes;
    worker_volumes_describe(w->core.volumes, add_volume_gauges, &sums);
    for (enum tier t = TIER_MEM; t < TIERS; t++)
        if (sums.capacity[t]) {
            gauge_family_add(&g->tier_capacity_bytes, tier_name(t), (int64_t)sums.capacity[t]);
            gauge_family_add(&g->tier_used_bytes, tier_name(t), (int64_t)sums.used[t]);
        }
    (void)worker_volumes_dirty(w->core.volumes, &dirty_bytes);
    g->dirty_bytes = (int64_t)dirty_bytes;
    g->promoted_bytes = (int64_t)totals.promoted;
    g->demoted_bytes = (int64_t)totals.demoted;
    g->trimmed_bytes = (int64_t)totals.trimmed;
    g->expired_bytes = (int64_t)totals.expired;
    g->expired_files = (int64_t)worker_expiry_files(w->expiry);
    g->evicted_files = (int64_t)worker_expiry_evicted(w->expiry);
}

static void fill_curve_gauges(struct worker *w, struct worker_gauges *g)
{
    const struct block_curve_figures f = block_curve_calibrated(worker_volumes_curve(w->core.volumes));
    char factor[16];
    g->curve_read_bytes = (int64_t)f.read_bytes;
    for (unsigned i = 0; i < BLOCK_CURVE_SIZES; i++) {
        snprintf(factor, sizeof(factor), "%g", block_curve_quarters[i] / 4.0);
        gauge_family_add(&g->curve_missed_bytes, factor, (int64_t)f.missed_bytes[i]);
    }
}

static void fill_gauges(void *arg, void *gauges)
{
    struct worker *w = arg;
    struct worker_gauges *g = gauges;
    struct block_store_status s;
    worker_volumes_status(w->core.volumes, &s);
    g->capacity_bytes = (int64_t)s.capacity_bytes;
    g->used_bytes = (int64_t)s.used_bytes;
    g->reserved_bytes = (int64_t)s.reserved_bytes;
    g->left_bytes = (int64_t)s.left_bytes;
    g->host_copy_bytes = (int64_t)host_copies_bytes(w->core.host_copies);
    fill_volume_gauges(w, g);
    fill_curve_gauges(w, g);
    g->open_files = (int64_t)s.open_files;
    g->memory_state_bytes = (int64_t)s.memory_bytes;
    g->evicted_bytes = (int64_t)s.evicted_bytes;
    g->damaged_chunks = (int64_t)s.damaged_chunks;
    g->lost_blocks = (int64_t)s.lost_blocks;
    g->repaired_blocks = (int64_t)w->core.repaired_blocks;
    g->repair_bytes = (int64_t)w->core.repair_bytes;
    g->repair_failures = (int64_t)w->core.repair_failures;
    g->scrubbed_bytes = (int64_t)w->core.scrubbed_bytes;
    g->scrub_finished_seconds = (int64_t)(worker_scrub_state(w->scrub).finished_ns / NS_PER_S);
    g->hits = (int64_t)s.hits;
    g->misses = (int64_t)w->core.misses;
    g->connections = worker_server_connections(w->server);
    g->in_flight = worker_server_in_flight(w->server);
    g->registered = w->core.registered;
}

int worker_ready(struct worker *w, char *why, size_t why_size)
{
    struct block_store_status s;
    worker_volumes_status(w->core.volumes, &s);
    if (s.failed)
        snprintf(why, why_size, "the data directory left service: %s", cv_error_text(s.failed));
    return s.failed;
}

int worker_status_page(struct worker *w, struct buf *out)
{
    struct block_store_status s;
    char id[UUID_STRING], tiers[TIER_SET_TEXT];
    worker_volumes_status(w->core.volumes, &s);
    return buf_printf(out,
                      "{\"worker\":\"%016llx\",\"cluster\":\"%s\",\"address\":\"%s\",\"registered\":%s,\"kind\":\"%s\","
                      "\"capacity_bytes\":%llu,\"used_bytes\":%llu,\"left_bytes\":%llu,\"damaged_chunks\":%llu,"
                      "\"lost_blocks\":%llu,\"failed\":%d,\"exports\":%u}",
                      (unsigned long long)w->core.worker, uuid_format(w->core.cluster, id), w->advertise,
                      w->core.registered ? "true" : "false",
                      tier_set_format(worker_volumes_tiers(w->core.volumes), tiers),
                      (unsigned long long)s.capacity_bytes, (unsigned long long)s.used_bytes,
                      (unsigned long long)s.left_bytes, (unsigned long long)s.damaged_chunks,
                      (unsigned long long)s.lost_blocks, s.failed, worker_exports_count(w->core.exports));
}

/* ---- opening ---------------------------------------------------------------------------------------------------- */

/* Runs when a volume has come or gone. A volume that returns has missed removals, so this also requests a sweep of the
 * stored blocks. */
static void volumes_changed(void *arg)
{
    struct worker *w = arg;
    char home[WORKER_PATH_MAX];
    worker_volumes_home(w->core.volumes, home);
    int r = worker_exports_review(w->core.exports, home);
    if (r < 0)
        log_warn(r, "keep the list of exported files in '%s'", home);
    w->core.drops_missed = true;
}

static void refresh_run(struct loop_job *job)
{
    struct worker *w = container_of(job, struct worker, refresh);
    w->refreshing = false;
    worker_attachments_refresh(w->attachments);
}

static void attachment_unknown(void *arg)
{
    struct worker *w = arg;
    if (atomic_exchange(&w->refreshing, true))
        return;
    w->refresh = (struct loop_job){.run = refresh_run};
    loop_post(w->background, &w->refresh);
}

static struct volume_policy policy_of(const struct rec_attachment *a)
{
    struct attachment_replicas replicas = {};
    rec_for_each (attachment_param, p, &a->params)
        (void)attachment_replicas_set(&replicas, p.name, p.value);
    return (struct volume_policy){a->attachment, a->mode == ATTACHMENT_SCRATCH, attachment_cache_of(&a->params),
                                  replicas.count};
}

static void attachments_listed(void *arg, const struct wire_list *attachments)
{
    struct worker *w = arg;
    struct volume_policy *policies cleanup(freep) = calloc(attachments->count + 1, sizeof(*policies));
    uint32_t n = 0;
    rec_for_each (attachment, a, attachments)
        if (policies && n < attachments->count)
            policies[n++] = policy_of(&a);
    int r = policies ? worker_volumes_set_policies(w->core.volumes, policies, n) : -ENOMEM;
    if (r < 0)
        log_warn(r, "take over the tiers, shares and TTLs of the attachments");
    worker_expiry_set(w->expiry, attachments);
}

static bool is_held(void *arg, uint64_t file_id)
{
    const struct worker *w = arg;
    return !w->core.exports || worker_exports_anyone_has(w->core.exports, file_id);
}

static int open_volumes(struct worker *w)
{
    struct worker_core *c = &w->core;
    const struct worker_volumes_options o = {
        w->config.options, w->config.dirs_origin, volumes_changed, attachment_unknown, w, is_held};
    char home[WORKER_PATH_MAX];
    int r = worker_volumes_open(&o, &c->volumes);
    if (r < 0)
        return r;
    c->cluster = worker_volumes_cluster(c->volumes);
    this_cluster_set(c->cluster);
    c->worker = worker_volumes_worker(c->volumes);
    worker_volumes_home(c->volumes, home);
    r = worker_history_new(&c->history) ?: worker_expiry_new(c, w->config.cluster, &w->expiry);
    r = r ?: host_copies_new(c, &c->host_copies) ?: reader_trees_new(&c->trees) ?: saved_blocks_new(c, &c->saved);
    r = r ?: worker_fences_new(&c->fences);
    return r < 0 ? r : worker_exports_open(home, c->volumes, &c->exports);
}

static void attachments_changed(void *arg, uint64_t attachments_version)
{
    struct worker *w = arg;
    worker_attachments_refresh(w->attachments);
}

static void beaten(void *arg, const struct msg_worker_heartbeat_response *a)
{
    struct worker *w = arg;
    fill_peers_note_version(w->core.peers, a->map_version);
    worker_volumes_set_fraction(w->core.volumes, fill_peers_own_fraction(w->core.peers));
    worker_periodic_beat(w->periodic, a);
    worker_jobs_wake(w->core.jobs);
    if (a->repairs)
        thread_wake(&worker_repair_thread(w->repair)->base);
    thread_wake(&worker_audit_thread(w->audit)->base);
    worker_scrub_order(w->scrub, &a->scrub);
}

static void describe(void *arg, struct msg_worker_heartbeat *h)
{
    struct worker *w = arg;
    h->scrub = worker_scrub_state(w->scrub);
    worker_periodic_describe(w->periodic, h);
}

static void registered(void *arg, uint64_t map_version)
{
    struct worker *w = arg;
    fill_peers_note_version(w->core.peers, map_version);
    if (w->core.incarnation > 1 &&
        w->core.checked < w->core.incarnation) /* restored masters may list replicas here that have moved away */
        worker_audit_request(w->audit);
    worker_periodic_registered(w->periodic);
    thread_wake(&worker_audit_thread(w->audit)->base);
}

static int make_back(struct worker *w)
{
    struct loop_options lo = {.name = "back",
                              .backend = (enum loop_backend)w->config.cluster->io,
                              .file_threads = host_defaults()->worker_file_threads};
    int r = loop_new(&lo, &w->background);
    r = r
            ?: loop_group_new(w->background, &(struct loop_options){"store", lo.backend},
                              w->config.options->store_threads ?: host_defaults()->worker_store_loops, &w->store_loops);
    if (r == 0 && w->config.metrics)
        r = metrics_block_new(w->config.metrics, &worker_metric_set, &w->background_metrics);
    if (r < 0)
        return log_error(r, "start the background loop");
    struct worker_master_options mo = {
        .core = &w->core,
        .cluster = w->config.cluster,
        .metrics = w->background_metrics,
        .advertise = w->advertise,
        .socket = w->socket,
        .attachments_changed = attachments_changed,
        .registered = registered,
        .beaten = beaten,
        .describe = describe,
        .arg = w,
    };
    r = worker_master_new(w->background, &mo, &w->master);
    w->core.background = w->background;
    w->core.outcomes = &w->outcomes;
    w->core.master = w->master;
    if (r == 0)
        r = fill_peers_new(w->background, &w->core, w->master, &w->core.peers);
    if (r == 0)
        r = worker_jobs_new(w->background, w->master, w->config.cluster, w->core.options, w->advertise, &w->core.jobs);
    if (r == 0)
        r = worker_periodic_new(w->background, &w->core, w->master, w->background_metrics, &w->periodic);
    if (r == 0)
        r = worker_attachments_new(w->background, w->master, w->background_metrics, &w->attachments);
    const struct worker_writeback_options so = {w->background, &w->core, w->master, w->attachments, w->config.cluster};
    if (r == 0)
        r = worker_writeback_new(&so, &w->writeback);
    if (r == 0)
        r = worker_repair_new(w->background, w->master, &w->core, w->config.cluster, &w->repair);
    if (r == 0)
        r = worker_audit_new(w->background, w->master, &w->core, &w->audit);
    if (r == 0)
        r = worker_scrub_new(&w->core, w->audit, &w->scrub);
    if (r < 0)
        return r;
    worker_attachments_on_list(w->attachments, attachments_listed, w);
    struct worker_fill_options fo = {
        .core = &w->core, .master = w->master, .attachments = w->attachments, .metrics = w->background_metrics};
    return worker_fill_new(w->background, &fo, &w->core.fill);
}

int worker_new(const struct worker_config *config, struct worker **ret)
{
    struct worker *w cleanup(worker_free_p) = calloc(1, sizeof(*w));
    if (!w)
        return -ENOMEM;
    w->config = *config;
    worker_lost_init(&w->core.lost);
    w->core.life = random_u64();
    w->core.options = config->options;
    w->core.rdma = config->options->rdma ? &w->rdma : NULL;
    w->rdma.provider = config->options->rdma;
    w->rdma.beside_tls = config->options->rdma_in_clear;
    w->core.metrics = config->metrics;
    if (config->options->socket[0])
        snprintf(w->socket, sizeof(w->socket), "%s", config->options->socket);
    else
        snprintf(w->socket, sizeof(w->socket), "%s/worker.sock", config->cluster->run_dir);
    int r = open_volumes(w);
    if (r == 0)
        r = make_back(w);
    if (r == 0)
        r = worker_server_new(&w->core, (int)config->cluster->io, &w->server);
    if (r < 0)
        return r;
    if (config->metrics)
        metrics_set_gauges(config->metrics, &worker_metric_set, fill_gauges, w);
    *ret = take(w);
    return 0;
}

/* ---- starting and stopping -------------------------------------------------------------------------------------- */

/* Choose the address that the worker announces: the configured one, else the listen address, else the host name. */
static void make_advertise(struct worker *w)
{
    const struct worker_options *o = w->config.options;
    char name[ADDRESS_HOST_MAX] = "localhost", address[ADDRESS_TEXT_MAX];
    const char *host = *o->advertise ? o->advertise : !address_is_wildcard(o->listen) ? o->listen : name;
    (void)gethostname(name, sizeof(name) - 1);
    snprintf(w->advertise, sizeof(w->advertise), "%s",
             address_is_complete(host) ? host : address_join(host, worker_port(w), address));
}

static int start_master(void *arg)
{
    struct worker *w = arg;
    worker_master_start(w->master);
    return 0;
}

int worker_start(struct worker *w)
{
    worker_reload(w);
    int r = loop_start(w->background);
    if (r < 0)
        return log_error(r, "start the background loop");
    w->background_running = true;
    r = worker_volumes_start(w->core.volumes);
    if (r < 0)
        return log_error(r, "start the threads of the volumes");
    if ((r = worker_repair_start(w->repair)) < 0 || (r = worker_audit_start(w->audit)) < 0 ||
        (r = worker_scrub_start(w->scrub)) < 0)
        return log_error(r, "start the threads for repairs");
    r = worker_server_start(w->server, w->socket);
    if (r < 0)
        return r;
    w->running = true;
    make_advertise(w);
    log_info("worker %016llx listening on %s and %s", (unsigned long long)w->core.worker, w->advertise, w->socket);
    return loop_call(w->background, start_master, w);
}

static void last_stopped(void *arg)
{
    struct worker *w = arg;
    if (--w->stopping == 0)
        w->background_stopped = true;
}

static void periodic_stopped(void *arg)
{
    struct worker *w = arg;
    w->stopping = 3;
    worker_fill_stop(w->core.fill, last_stopped, w);
    fill_peers_stop(w->core.peers, last_stopped, w);
    worker_attachments_stop(w->attachments, last_stopped, w);
}

static void master_stopped(void *arg)
{
    struct worker *w = arg;
    worker_periodic_stop(w->periodic, periodic_stopped, w);
}

static int stop_back(void *arg)
{
    struct worker *w = arg;
    if (w->master)
        worker_master_stop(w->master, master_stopped, w);
    else
        w->background_stopped = true;
    return 0;
}

static void each_copy_thread(struct worker *w, void (*visit)(struct thread *t))
{
    if (!w->background_running)
        return;
    visit(&worker_scrub_thread(w->scrub)->base);
    visit(&worker_audit_thread(w->audit)->base);
    visit(&worker_repair_thread(w->repair)->base);
}

static int stop_waiting(struct block_store *s, void *arg)
{
    block_store_stop_waiting(s);
    return 0;
}

void worker_stop(struct worker *w)
{
    if (w->running)
        (void)worker_volumes_each(w->core.volumes, stop_waiting, NULL);
    if (w->expiry)
        worker_expiry_stop(w->expiry);
    each_copy_thread(w, thread_stop);
    if (w->running) /* stop the jobs first: a copy into a bucket waits for write-back */
        worker_jobs_stop(w->core.jobs);
    if (w->background_running)
        worker_writeback_stop(w->writeback);
    if (w->running)
        worker_server_stop(w->server, STOP_GRACE_MS);
    if (w->running)
        worker_server_quiet(w->server, STOP_GRACE_MS);
    if (w->background_running) { /* requests that still wait for a fill get -CV_STOPPING */
        loop_call(w->background, stop_back, w);
        while (!w->background_stopped)
            usleep(1000);
        each_copy_thread(w, thread_join);
        worker_writeback_end(w->writeback);
    }
    if (w->running)
        worker_server_end(w->server);
    w->running = false;
    if (w->core.volumes)
        worker_volumes_stop(w->core.volumes);
    if (w->background_running) {
        loop_stop(w->background);
        loop_join(w->background);
    }
    w->background_running = false;
}

struct worker *worker_free(struct worker *w)
{
    if (!w)
        return NULL;
    if (w->config.metrics)
        metrics_set_gauges(w->config.metrics, &worker_metric_set, NULL, NULL);
    if (w->background && !w->background_stopped && !w->background_running && w->master && w->core.fill) {
        /* Start the loop if it never ran, because its objects can only be stopped on it. */
        if (loop_start(w->background) == 0)
            w->background_running = true;
    }
    worker_stop(w);
    loop_group_free(w->store_loops);
    worker_server_free(w->server);
    worker_fill_free(w->core.fill);
    worker_outcomes_fini(&w->outcomes);
    fill_peers_free(w->core.peers);
    worker_scrub_free(w->scrub);
    worker_audit_free(w->audit);
    worker_repair_free(w->repair);
    worker_writeback_free(w->writeback);
    worker_attachments_free(w->attachments);
    worker_jobs_free(w->core.jobs);
    worker_periodic_free(w->periodic);
    worker_master_free(w->master);
    if (w->background_metrics)
        metrics_block_free(w->config.metrics, &worker_metric_set, w->background_metrics);
    loop_free(w->background);
    worker_expiry_free(w->expiry);
    worker_history_free(w->core.history);
    host_copies_free(w->core.host_copies);
    reader_trees_free(w->core.trees);
    saved_blocks_free(w->core.saved);
    worker_lost_fini(&w->core.lost);
    worker_fences_free(w->core.fences);
    w->core.exports = worker_exports_free(w->core.exports);
    worker_volumes_free(w->core.volumes);
    free(w);
    return NULL;
}

uint16_t worker_port(const struct worker *w)
{
    return worker_server_port(w->server);
}

uint64_t worker_id(const struct worker *w)
{
    return w->core.worker;
}

const char *worker_socket(const struct worker *w)
{
    return w->socket;
}

const char *worker_address(const struct worker *w)
{
    return w->advertise;
}

const struct worker_core *worker_core_of(const struct worker *w)
{
    return &w->core;
}

/* ---- dynamic options ---- */

void worker_reload(struct worker *w)
{
    const uint64_t bytes = w->core.options->buffer_bytes ?: host_defaults()->worker_buffer_bytes;
    const uint64_t pinned = w->core.rdma ? bytes / 2 : 0;
    w->rdma.budget.limit = pinned;
    rpc_buffer_set_limit(bytes - pinned);
    worker_volumes_reload(w->core.volumes);
}

int worker_options_fit(const struct worker *w, const struct worker_options *o, char *why, size_t why_size)
{
    return worker_volumes_fit(w->core.volumes, o->cache_bytes, why, why_size);
}
