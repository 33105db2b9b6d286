/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of cv top for jobs that run, wait, or have ended recently. A running job's age is that of its driver's last
 * checkpoint. */
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "master/repair/master_repair.h"
#include "master/top/top_internal.h"
#include "meta/format/meta_job.h"

#define ENDED_SHOWN_NS (600 * NS_PER_S)
#define CHECKPOINT_MS  2000 /* a driver stores its job more often than this */

static void write_progress(const struct rec_job *j, struct rows *w)
{
    uint64_t bytes = j->now.bytes + j->now.failed_bytes, files = j->now.files + j->now.failed_files;
    rows_number(w, F_files, j->now.files);
    rows_number(w, F_data, j->now.bytes);
    rows_number(w, F_failed, j->now.failed);
    if (j->state == JOB_DONE)
        rows_number(w, F_done, THOUSANDTHS);
    else if (j->counted)
        rows_number(w, F_done,
                    j->bytes_total ? field_share(bytes, j->bytes_total) : field_share(files, j->files_total));
}

static void write_speed(const struct rec_job *j, struct rows *w)
{
    uint64_t left = j->bytes_total - min(j->now.bytes + j->now.failed_bytes, j->bytes_total);
    rows_clear(w);
    if (j->state != JOB_RUNNING)
        return;
    rows_add(w, ROW_SELF);
    rows_number(w, F_rate, j->rate);
    if (j->counted && j->rate)
        rows_number(w, F_eta, left / j->rate * 1000);
}

static void visit_job(struct top *t, const struct rec_job *j, uint64_t now_ns)
{
    struct top_node *n = top_nodes_get(&t->nodes, ROW_JOB, j->id, now_ns);
    char id[24];
    if (!n || (n->version == j->version && j->state == JOB_RUNNING))
        return;
    n->last_contact_ns = now_ns;
    if (n->version == j->version && n->state[0])
        return;
    n->version = j->version;
    n->period_ms = CHECKPOINT_MS;
    snprintf(id, sizeof(id), "%" PRIu64, j->id);
    struct rows *w = top_node_describe(n, j->title);
    rows_text(w, F_job, text_of(id));
    rows_text(w, F_kind, text_of(job_kind_name(j->kind)));
    rows_number(w, F_time, j->created_ns / NS_PER_MS);
    write_progress(j, w);
    write_speed(j, &n->figures);
    enum row_level level = j->state == JOB_FAILED ? LEVEL_BAD : j->state == JOB_PARTIAL ? LEVEL_WARN : LEVEL_OK;
    top_nodes_set_state(&t->nodes, n, job_state_name(j->state), level, TEXT(""), now_ns);
}

/* Adds a row for the repair of replicas. That is not a job, but users expect it among the jobs. */
static void add_repair_row(struct top *t, uint64_t now_ns)
{
    struct master_gauges g = {};
    char name[64], size[24];
    if (t->status->repair)
        master_repair_gauges(t->status->repair, &g);
    struct top_node *n = g.repair_blocks ? top_nodes_get(&t->nodes, ROW_JOB, UINT64_MAX, now_ns) : NULL;
    if (!n)
        return;
    n->last_contact_ns = now_ns;
    n->period_ms = CHECKPOINT_MS;
    snprintf(name, sizeof(name), "%s left; blocks: %" PRId64, format_size((uint64_t)g.repair_bytes, size, sizeof(size)),
             g.repair_blocks);
    struct rows *w = top_node_describe(n, text_of(name));
    rows_text(w, F_job, TEXT("repair"));
    rows_text(w, F_kind, TEXT("repair"));
    top_nodes_set_state(&t->nodes, n, "repairing", g.repair_short_blocks ? LEVEL_WARN : LEVEL_OK, TEXT(""), now_ns);
}

/* Adds a row for the checksum scrub while some worker runs it, although it is not a job. */
static void add_scrub_row(struct top *t, uint64_t now_ns)
{
    struct buf texts cleanup(buf_fini) = {};
    struct msg_repair_status_response a = {};
    uint64_t checked = 0, damaged = 0;
    uint32_t running = 0;
    char name[96];
    if (!t->status->repair || master_repair_status(t->status->repair, TEXT(""), &a, &texts) < 0)
        return;
    rec_for_each (scrub_worker, k, &a.workers) {
        if (!k.up || !k.state.running)
            continue;
        running++;
        checked += k.state.checked;
        damaged += k.state.damaged;
    }
    struct top_node *n = running ? top_nodes_get(&t->nodes, ROW_JOB, UINT64_MAX - 1, now_ns) : NULL;
    if (!n)
        return;
    n->last_contact_ns = now_ns;
    n->period_ms = CHECKPOINT_MS;
    snprintf(name, sizeof(name), "workers: %" PRIu32 "; damaged chunks: %" PRIu64, running, damaged);
    struct rows *w = top_node_describe(n, text_of(name));
    rows_text(w, F_job, TEXT("scrub"));
    rows_text(w, F_kind, TEXT("scrub"));
    rows_number(w, F_data, checked);
    top_nodes_set_state(&t->nodes, n, a.scrub.paused ? "paused" : "running", damaged ? LEVEL_WARN : LEVEL_OK, TEXT(""),
                        now_ns);
}

void top_jobs_collect(struct top *t, uint64_t now_ns)
{
    struct master_core *core = t->status->core;
    uint64_t wall_ns = clock_wall_ns();
    master_core_read_lock(core);
    for (struct rec_job j = {}; meta_job_next(core->meta, j.id, &j);)
        if (!job_has_ended(&j) || j.ended_ns + ENDED_SHOWN_NS > wall_ns)
            visit_job(t, &j, now_ns);
    master_core_unlock(core);
    add_repair_row(t, now_ns);
    add_scrub_row(t, now_ns);
}
