/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a master's status for cluster_status, metrics, /readyz and /status. */
#include "master/processes/master_process_list.h"
#include "master/top/master_status.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "conf/json.h"
#include "master/attachments/master_attachments.h"
#include "master/core/master_metrics.h"
#include "master/records/master_costs.h"
#include "master/records/master_lost.h"
#include "master/repair/master_repair.h"
#include "master/watch/master_watch.h"
#include "master/writeback/master_writeback.h"
#include "meta/meta_record.h"
#include "wire/clock_skew.h"
#include "wire/space.h"

static const char *ack_name(enum ack_mode mode)
{
    static const char *const names[] = {[ACK_QUORUM] = "quorum", [ACK_LOCAL] = "local", [ACK_APPLIED] = "applied"};
    return names[mode];
}

static void read_stats(struct master_status *s, struct meta_stats *ret)
{
    master_core_read_lock(s->core);
    meta_stats(s->core->meta, ret);
    master_core_unlock(s->core);
}

/* Appends a node to the status. Without memory the node is left out. */
static uint32_t add_node(struct buf *list, const struct rec_node_info *node)
{
    return rec_node_info_append(list, node) == 0;
}

/* Returns the master's problem as a sentence: what is wrong, with which disk, and what that means now. */
static struct text problem_text(const struct master_core *c)
{
    bool own = c->disks_low & MASTER_DISK_OWN;
    if (c->left)
        return TEXT("the cluster continues as a later incarnation, without it");
    if (c->damaged_ns)
        return TEXT("it cannot read all of its database");
    if (c->refuses_new)
        return own ? TEXT("less than master.disk_reserve_bytes are free: new data is refused")
                   : TEXT("its journal has less than journal.disk_reserve_bytes free: new data is refused");
    if (c->disk_held)
        return TEXT("no room: its database is not written, another master should lead");
    return !c->disks_low ? TEXT("")
           : own         ? TEXT("less than master.disk_reserve_bytes are free: another master should lead")
                         : TEXT("its journal has less than journal.disk_reserve_bytes free: another one should lead");
}

static uint32_t add_self(const struct master_status *s, const struct master_applier_status *applier, struct buf *list)
{
    const bool slow = applier->disk_is_slow;
    const struct text worse = problem_text(s->core);
    const struct rec_node_info node = {
        .node = s->master,
        .role = TEXT("master"),
        .address = text_of(s->address),
        .state = s->core->left         ? TEXT("left behind")
                 : s->core->damaged_ns ? TEXT("damaged")
                 : s->core->disks_low  ? TEXT("disk full")
                 : slow                ? TEXT("disk slow")
                                       : text_of(applier->state),
        .detail = slow && !worse.n ? TEXT("a write has waited for seconds for the disk of its database") : worse,
        .version = TEXT(CV_VERSION),
        .started_ns = s->started_wall_ns,
    };
    return add_node(list, &node);
}

/* Adds the node of this master's journal. Only the journal knows the other members. */
static uint32_t add_journal(const struct master_status *s, const struct master_applier_status *applier,
                            struct buf *list)
{
    uint64_t id = s->core->node;
    bool detached = !strcmp(applier->state, "detached");
    if (!id)
        return 0;
    const struct rec_node_info node = {
        .node = id,
        .role = TEXT("journal"),
        .address = text_of(s->journal),
        .state = detached                ? TEXT("detached")
                 : id == s->core->leader ? TEXT("leader")
                                         : TEXT("follower"),
    };
    return add_node(list, &node);
}

/* Adds the muted health codes to the status. Everybody may see them, though only administrators may read records. */
static uint32_t add_mutes(const struct master_status *s, struct buf *list)
{
    uint32_t n = 0;
    master_core_read_lock(s->core);
    for (struct rec_record r = {}; meta_record_next(s->core->meta, RECORD_MUTE, r.key, &r);) {
        uint64_t until_ns = r.value.n < sizeof(uint64_t) ? 0 : r.revision + get_le64(r.value.p) * NS_PER_MS;
        const uint64_t now_ns = master_clock_steady_ns(&s->core->clock);
        const uint64_t date_ns = master_clock_wall_ns(&s->core->clock) + (until_ns - now_ns);
        if (until_ns > now_ns)
            n += add_node(list, &(struct rec_node_info){.role = TEXT("mute"), .state = r.key, .started_ns = date_ns});
    }
    master_core_unlock(s->core);
    return n;
}

struct silent {
    const struct meta *meta;
    struct buf *list; /* NULL: only count */
    uint32_t count, named;
};

static bool visit_silent(void *arg, uint64_t session, const struct meta_session_row *row, uint32_t handles)
{
    enum { NAMED_MAX = 10 };
    struct silent *s = arg;
    char who[160], action[400];
    if (meta_session_has_reported(s->meta, session) || ++s->count > NAMED_MAX || !s->list)
        return true;
    snprintf(who, sizeof(who), TEXT_FMT " (pid %u) on " TEXT_FMT, TEXT_ARG(row->program), row->pid,
             TEXT_ARG(row->host));
    snprintf(
        action, sizeof(action),
        "if it runs, look at its network; if not, wait for master.session_timeout_ms, or: cv node evict %016" PRIx64,
        session);
    s->named += add_node(s->list, &(struct rec_node_info){.role = TEXT("problem"),
                                                          .state = TEXT("CLIENT_SILENT"),
                                                          .address = text_of(who),
                                                          .detail = text_of(action)});
    return true;
}

/* Counts the sessions that have not contacted this leader. A live client contacts a new leader within one lease. */
static struct silent find_silent(const struct master_status *s, struct buf *list)
{
    struct silent silent = {.list = list};
    master_core_read_lock(s->core);
    silent.meta = s->core->meta;
    if (!meta_all_reported(silent.meta) && clock_ns() > s->core->led_since_ns + 2 * s->options->lease_ms * NS_PER_MS)
        meta_sessions(silent.meta, visit_silent, &silent);
    master_core_unlock(s->core);
    return silent;
}

/* Adds a problem for each attachment whose unsaved data fills workers, or one for the trash if that is larger. */
static uint32_t add_filling_attachments(const struct master_status *s, struct buf *list)
{
    struct buf texts cleanup(buf_fini) = {}, words cleanup(buf_fini) = {};
    struct master_workers_stats workers;
    struct wire_list all;
    uint32_t count = 0;
    master_workers_get_stats(s->workers, clock_ns(), &workers);
    if (!workers.symptoms.nearly_full)
        return 0;
    char advice[SPACE_TEXT_SIZE];
    if (workers.space.trash > max(workers.space.scratch, workers.space.upload) && space_advice(&workers.space, advice))
        return add_node(list, &(struct rec_node_info){.role = TEXT("problem"),
                                                      .state = TEXT("WORKER_NEARLY_FULL"),
                                                      .address = TEXT("trash"),
                                                      .detail = text_of(advice)});
    master_core_read_lock(s->core);
    const int r = master_attachments_all(s->core, &texts, &all);
    master_core_unlock(s->core);
    rec_for_each (attachment, a, &all) {
        words.n = 0;
        if (r < 0 || !master_workers_filled_by(s->workers, a.attachment, clock_ns()) ||
            buf_printf(&words, ":" TEXT_FMT, TEXT_ARG(a.path)) < 0)
            continue;
        const struct rec_node_info problem = {
            .role = TEXT("problem"),
            .state = TEXT("WORKER_NEARLY_FULL"),
            .address = {(const char *)words.p, (uint32_t)words.n},
            .detail = a.mode == ATTACHMENT_SCRATCH
                          ? TEXT("it has the most of that data; if it is a cache, attach it anew with --evict SIZE")
                          : TEXT("it has the most of that data; see what waits: cv sync status")};
        count += rec_node_info_append(list, &problem) == 0;
    }
    if (texts.n)
        explicit_bzero(texts.p, texts.n); /* the strings may contain secrets */
    return count;
}

struct failing_reads {
    const struct master_status *status;
    struct buf *list;
    uint32_t count;
};

/* Reports an attachment whose store the workers cannot read. It is skipped if the master fails too, because
 * BUCKET_SILENT then says more. */
static bool visit_reads(void *arg, const struct meta_attachment_row *row)
{
    struct failing_reads *f = arg;
    struct buf silent cleanup(buf_fini) = {}, path cleanup(buf_fini) = {};
    char detail[500];
    if (master_workers_store_fails(f->status->workers, row->attachment, detail, sizeof(detail)) &&
        master_ufs_failing(f->status->ufs, row->attachment, &silent) >= 0 && !silent.n &&
        buf_printf(&path, ":" TEXT_FMT, TEXT_ARG(row->path)) == 0)
        f->count += add_node(f->list, &(struct rec_node_info){.node = row->attachment,
                                                              .role = TEXT("problem"),
                                                              .state = TEXT("BUCKET_READS_FAIL"),
                                                              .address = {(const char *)path.p, (uint32_t)path.n},
                                                              .detail = text_of(detail)});
    return true;
}

static uint32_t add_failing_reads(const struct master_status *s, struct buf *list)
{
    struct failing_reads f = {s, list};
    struct master_workers_stats workers;
    master_workers_get_stats(s->workers, clock_ns(), &workers);
    if (!workers.failing_reads)
        return 0;
    master_core_read_lock(s->core);
    meta_attachments(s->core->meta, visit_reads, &f);
    master_core_unlock(s->core);
    return f.count;
}

static bool own_clock_is_wrong(const struct master_status *s)
{
    return llabs(master_clock_own_error_ms(&s->core->clock)) > CLOCK_SKEW_MAX_MS;
}

static uint32_t add_own_clock(const struct master_status *s, struct buf *list)
{
    char advice[CLOCK_ADVICE_SIZE];
    if (!own_clock_is_wrong(s))
        return 0;
    clock_skew_advice(master_clock_own_error_ms(&s->core->clock), advice);
    return add_node(list, &(struct rec_node_info){.role = TEXT("problem"),
                                                  .state = TEXT("CLOCK_SKEW"),
                                                  .address = text_of(s->address),
                                                  .detail = text_of(advice)});
}

static uint32_t add_nodes(const struct master_status *s, const struct master_applier_status *applier, struct buf *list)
{
    return add_self(s, applier, list) + add_journal(s, applier, list) +
           master_workers_nodes(s->workers, clock_ns(), list) + master_attachments_silent(s->core, s->ufs, list) +
           master_costs_problems(s->costs, list) + master_repair_problems(s->repair, list) +
           add_filling_attachments(s, list);
}

void master_status_fill_response(void *arg, struct msg_cluster_status_response *ret, struct buf *texts)
{
    struct master_status *s = arg;
    struct master_applier_status applier;
    struct meta_stats meta;
    master_applier_get_status(s->applier, &applier);
    read_stats(s, &meta);
    struct master_workers_stats workers;
    master_workers_get_stats(s->workers, clock_ns(), &workers);
    uint32_t nodes = add_nodes(s, &applier, texts);
    nodes += find_silent(s, texts).named;
    nodes += add_failing_reads(s, texts);
    nodes += add_mutes(s, texts);
    nodes += add_own_clock(s, texts);
    nodes += master_watch_nodes(s->watch, texts);
    *ret = (struct msg_cluster_status_response){
        .cluster = uuid_bytes(&s->cluster),
        .incarnation = s->core->incarnation,
        .leader = s->core->leader,
        .term = applier.term,
        .committed = applier.committed,
        .applied = applier.applied,
        .flushed = applier.flushed,
        .inodes = meta.state.inodes,
        .directories = meta.state.directories,
        .memory_bytes = meta.tree_bytes + meta.delta_bytes,
        .sessions = meta.sessions,
        .uptime_ms = (clock_ns() - s->started_ns) / NS_PER_MS,
        .ack_mode = text_of(ack_name(s->options->ack_mode)),
        .nodes = wire_list_of(texts, nodes),
        .feature_level = meta.level,
        .feature_level_max = meta.level_max,
        .wall_ns = master_clock_wall_ns(&s->core->clock),
        .space = workers.space,
    };
}

static void worker_gauges(const struct master_status *s, struct master_gauges *g)
{
    struct master_workers_stats w;
    master_workers_get_stats(s->workers, clock_ns(), &w);
    g->workers_up = w.up;
    g->workers_down = w.down - w.down_on_purpose;
    g->workers_failing = w.verdicts[SERVICE_FAILING];
    g->workers_slow = w.verdicts[SERVICE_SLOW];
    g->workers_link_trouble = w.verdicts[SERVICE_BAD_LINK];
    g->workers_bucket_trouble = w.without_store;
    g->workers_reads_fail = w.failing_reads;
    g->workers_cloned = w.symptoms.cloned;
    g->workers_out = w.out;
    g->workers_uncounted = w.uncounted;
    g->workers_trouble = w.symptoms.trouble;
    g->workers_disk_errors = w.symptoms.disk_errors;
    g->workers_nearly_full = w.symptoms.nearly_full;
    g->workers_clock_skewed = w.symptoms.clock_skewed;
    g->workers_other_version = w.symptoms.other_version;
    g->worker_unreachable_bytes = (int64_t)w.symptoms.unreachable_bytes;
    g->worker_misplaced_bytes = (int64_t)w.symptoms.misplaced_bytes;
    g->worker_capacity_bytes = (int64_t)w.usable;
    g->worker_used_bytes = (int64_t)w.used;
    g->worker_dirty_bytes = (int64_t)w.dirty;
    g->worker_damaged_chunks = (int64_t)w.damaged_chunks;
    g->worker_lost_blocks = (int64_t)w.lost_blocks;
    g->drops_waiting = (int64_t)w.drops_waiting;
    g->drops_lost = (int64_t)w.drops_lost;
}

static void ufs_gauges(const struct master_status *s, struct master_gauges *g)
{
    struct master_ufs_stats u;
    struct master_import_stats i;
    master_ufs_get_stats(s->ufs, &u);
    master_import_get_stats(s->import, &i);
    g->ufs_looks = (int64_t)i.lookups;
    g->ufs_listings = (int64_t)i.listings;
    g->ufs_listings_failed = (int64_t)i.listings_failed;
    g->ufs_names = (int64_t)i.names;
    g->ufs_names_skipped = (int64_t)i.names_skipped;
    g->ufs_waiting = (int64_t)i.waiting;
    master_costs_gauges(s->costs, g);
    g->mounts_open = u.open;
    g->mounts_failing = u.failing;
    g->ufs_requests = (int64_t)u.requests;
    g->ufs_failures = (int64_t)u.failures;
    g->ufs_slow_listings = master_attachments_slow(s->core, s->ufs);
    g->ufs_stale_answers = (int64_t)u.stale_responses;
    g->ufs_retries = (int64_t)u.retries;
}

void master_status_gauges(void *arg, void *gauges)
{
    struct master_status *s = arg;
    struct master_gauges *g = gauges;
    struct master_applier_status applier;
    struct master_store_stats store;
    struct meta_stats meta;
    master_applier_get_status(s->applier, &applier);
    master_store_get_stats(s->core->store, &store);
    read_stats(s, &meta);
    worker_gauges(s, g);
    ufs_gauges(s, g);
    master_writeback_gauges(s->writeback, g);
    master_repair_gauges(s->repair, g);
    g->lost_files = master_lost_count(s->core);
    g->certificates_expiring = master_process_list_certificates(s->process_list, false, NULL);
    g->certificates_expired = master_process_list_certificates(s->process_list, true, NULL);
    g->certificates_expiring += g->certificates_expired;
    master_watch_gauges(s->watch, g);
    g->clock_skewed = own_clock_is_wrong(s);
    g->leading = s->core->leading != 0;
    g->incarnation = s->core->incarnation;
    g->feature_level = meta.level;
    g->feature_level_max = meta.level_max;
    g->applied_index = (int64_t)applier.applied;
    g->committed_index = (int64_t)applier.committed;
    g->flushed_index = (int64_t)applier.flushed;
    g->inodes = (int64_t)meta.state.inodes;
    g->directories = (int64_t)meta.state.directories;
    g->names_max = (int64_t)s->core->names_max;
    g->names_forgotten = (int64_t)meta.forgotten;
    g->orphans = (int64_t)meta.state.orphans;
    g->file_bytes = (int64_t)meta.state.bytes;
    g->sessions = (int64_t)meta.sessions;
    g->sessions_silent = find_silent(s, NULL).count;
    g->handles = (int64_t)meta.handles;
    g->tree_bytes = (int64_t)meta.tree_bytes;
    g->tree_budget_bytes = (int64_t)meta.tree_budget;
    g->tree_nodes = (int64_t)meta.nodes;
    g->overlay_rows = (int64_t)meta.overlay_rows;
    g->delta_rows = (int64_t)meta.delta_rows;
    g->delta_bytes = (int64_t)meta.delta_bytes;
    g->scribe_queue = applier.queued;
    g->batches_in_flight = applier.batches_in_flight;
    if (s->server)
        s->server_gauges(s->server, g);
    g->database_cache_bytes = (int64_t)store.cache_bytes;
    g->database_file_bytes = (int64_t)store.file_bytes;
    g->database_files = (int64_t)store.files;
    g->database_flushes = (int64_t)store.flushes;
    g->disk_free_bytes = (int64_t)s->core->disk_free;
    g->disk_wait_ns = (int64_t)(applier.disk_wait_ms * NS_PER_MS);
    g->disk_low = s->core->disks_low != 0;
    g->disk_held = s->core->disk_held;
    g->damaged = s->core->damaged_ns != 0;
    g->refuses_new = s->core->refuses_new;
}

/* A follower counts as ready too, because it can take over. */
int master_status_ready(const struct master_status *s, char *why, size_t why_size)
{
    struct master_applier_status applier;
    master_applier_get_status(s->applier, &applier);
    if (master_core_leads(s->core))
        return 0;
    if (applier.attached == 0 || !strcmp(applier.state, "detached")) {
        snprintf(why, why_size, "no link to the journal");
        return -CV_UNREACHABLE;
    }
    if (!s->core->leader) {
        snprintf(why, why_size, "no leader is known");
        return -CV_NOT_LEADER;
    }
    if (s->core->disk_held) {
        snprintf(why, why_size, "no room in %s: the database is not written", s->options->dir);
        return -ENOSPC;
    }
    if (strcmp(applier.state, "following") != 0 || s->core->leader == s->core->node) {
        snprintf(why, why_size, "not serving yet, applied %" PRIu64 " of %" PRIu64, applier.applied, applier.committed);
        return -CV_NOT_LEADER;
    }
    return 0;
}

int master_status_json(struct master_status *s, struct buf *out)
{
    struct master_applier_status applier;
    struct meta_stats meta;
    char cluster[UUID_STRING];
    master_applier_get_status(s->applier, &applier);
    read_stats(s, &meta);
    int r = buf_printf(out,
                       "{\"cluster\": \"%s\", \"state\": \"%s\", \"term\": %" PRIu64 ", \"committed\": %" PRIu64
                       ", \"applied\": %" PRIu64 ", \"flushed\": %" PRIu64 ", \"inodes\": %" PRIu64
                       ", \"directories\": %" PRIu64 ", \"sessions\": %" PRIu64 ", \"ack_mode\": \"%s\", \"address\": ",
                       uuid_format(s->cluster, cluster), applier.state, applier.term, applier.committed,
                       applier.applied, applier.flushed, meta.state.inodes, meta.state.directories, meta.sessions,
                       ack_name(s->options->ack_mode));
    if (r == 0)
        r = json_write_text(out, s->address);
    return r < 0 ? r : buf_append(out, "}", 1);
}
