/* SPDX-License-Identifier: Apache-2.0 */
/* The views of cv top: the columns of each, and the commands that go with a row (top_views.h). */
#include "cli/top/top_views.h"

#include <unistd.h>

static bool field_equals(struct row row, enum field field, const char *word)
{
    return text_equal(row_text(row, field), text_of(word));
}

static bool is_lost(struct row row)
{
    return field_equals(row, F_state, "LOST");
}

static bool has_path(struct row row)
{
    return row_text(row, F_path).n && !field_equals(row, F_kind, "unnamed");
}

static bool is_file(struct row row)
{
    return field_equals(row, F_kind, "file");
}

static bool is_mounted_here(struct row row)
{
    char host[64] = "";
    struct text mount = row_text(row, F_mount);
    gethostname(host, sizeof(host) - 1);
    return field_equals(row, F_name, host) && mount.n && mount.p[0] == '/';
}

static bool responds_here(struct row row)
{
    return is_mounted_here(row) && !is_lost(row);
}

static bool is_draining(struct row row)
{
    return field_equals(row, F_state, "draining");
}

static bool can_drain(struct row row)
{
    return !is_draining(row) && !is_lost(row);
}

static bool leads(struct row row)
{
    return field_equals(row, F_state, "leader");
}

static bool can_lead(struct row row)
{
    return field_equals(row, F_state, "follower") && field_equals(row, F_kind, "voter");
}

static bool is_learner(struct row row)
{
    return field_equals(row, F_state, "follower") && field_equals(row, F_kind, "learner");
}

static bool is_problem(struct row row)
{
    return field_equals(row, F_kind, "health");
}

static bool is_active(struct row row)
{
    return field_equals(row, F_state, "active");
}

static bool is_muted(struct row row)
{
    return field_equals(row, F_state, "muted");
}

static bool is_paused(struct row row)
{
    return field_equals(row, F_state, "paused");
}

static bool is_blocked(struct row row)
{
    return row_number(row, F_failed) > 0;
}

static bool is_written(struct row row)
{
    struct cell pending;
    return row_find(row, F_pending, &pending) && !is_paused(row);
}

static bool can_retry(struct row row)
{
    return field_equals(row, F_state, "failed") || field_equals(row, F_state, "partial") ||
           field_equals(row, F_state, "cancelled");
}

static bool can_cancel(struct row row)
{
    return !can_retry(row) && !field_equals(row, F_state, "done") && !field_equals(row, F_state, "cancelling");
}

static bool can_pause(struct row row)
{
    return can_cancel(row) && !is_paused(row);
}

// clang-format off
const struct top_view top_views[VIEWS] = {
    [VIEW_MOUNTS] = {
        "mounts", "Mounts", ROW_CLIENT, F_read,
        .empty = "No client is connected. cv mount :/ DIR mounts the namespace.",
        .same_as = "top --once --filter {id} mounts",
        .graphs = {F_read, F_write, F_meta, F_p99},
        .columns = {{F_name, 0, "CLIENT"}, {F_mount, 4}, {F_path, 9}, {F_pid, 15}, {F_version, 11}, {F_read, 1},
                    {F_write, 3}, {F_fetch, 13}, {F_ops, 10}, {F_meta, 5}, {F_hit, 6}, {F_p50, 17}, {F_p99, 7},
                    {F_errors, 12}, {F_route, 8}, {F_open, 16}, {F_queue, 19}, {F_cpu, 14}, {F_loop, 15}, {F_memory, 18},
                    {F_uptime, 20}, {F_age, 2}, {F_state, 0}},
        .actions = {{"why reads are fast or slow", "why :{path}", has_path},
                    {"time by operation", "profile --total {mount}", responds_here},
                    {"a line a second", "stats --count 10 {mount}", responds_here},
                    {"unmount it", "umount {mount}", is_mounted_here, true}},
    },
    [VIEW_WORKERS] = {
        "workers", "Workers", ROW_WORKER, F_name,
        .empty = "No worker has registered. cv health says what to do.",
        .same_as = "node list -o wide",
        .graphs = {F_network, F_write, F_fetch, F_p99},
        .columns = {{F_name, 0, "WORKER"}, {F_id, 20}, {F_kind, 10, "TIER"}, {F_version, 15}, {F_capacity, 7},
                    {F_full, 1}, {F_dirty, 6}, {F_network, 3}, {F_write, 4}, {F_fetch, 5}, {F_peer, 12},
                    {F_evict, 8}, {F_verify, 18}, {F_ops, 13}, {F_p99, 9}, {F_queue, 11}, {F_errors, 14}, {F_damaged, 12},
                    {F_guessed, 18}, {F_wasted, 18}, {F_cpu, 16}, {F_loop, 11}, {F_memory, 17}, {F_uptime, 19}, {F_age, 2}, {F_state, 0}},
        .actions = {{"what is wrong, and what to do", "health"},
                    {"space of all workers", "fs df"},
                    {"move written data off it", "node drain {id}", can_drain, true},
                    {"let it take data again", "node resume {id}", is_draining, true},
                    {"take it out of the cluster", "node remove {id}", NULL, true}},
    },
    [VIEW_MASTERS] = {
        "masters", "Masters", ROW_MASTER, F_name,
        .empty = "No master is known.",
        .same_as = "raft status",
        .graphs = {F_ops, F_p99, F_lag, F_cpu},
        .columns = {{F_name, 0, "MASTER"}, {F_id, 17}, {F_kind, 9, "ROLE"}, {F_version, 13}, {F_term, 5},
                    {F_applied, 14}, {F_lag, 1}, {F_unapplied, 6}, {F_unflushed, 12}, {F_log, 11}, {F_ops, 3},
                    {F_p99, 7}, {F_queue, 8}, {F_cpu, 10}, {F_loop, 13}, {F_memory, 4}, {F_disk_free, 15}, {F_uptime, 16},
                    {F_age, 2}, {F_state, 0}},
        .actions = {{"all voters", "raft status"},
                    {"let it lead", "raft transfer {id}", can_lead, true},
                    {"let another one lead", "raft transfer", leads, true},
                    {"write a snapshot", "raft snapshot", leads, true},
                    {"give it a vote", "raft promote {id}", is_learner, true}},
    },
    [VIEW_JOBS] = {
        "jobs", "Jobs", ROW_JOB, F_time,
        .empty = "No job ran in the last ten minutes. cv jobs list has the older ones.",
        .same_as = "jobs show {job}",
        .graphs = {F_rate, F_done},
        .columns = {{F_job, 0}, {F_kind, 3}, {F_name, 4, "WHAT"}, {F_time, 10, "BEGAN"}, {F_done, 1}, {F_files, 8},
                    {F_data, 9}, {F_rate, 5}, {F_eta, 6}, {F_failed, 7}, {F_age, 2}, {F_state, 0}},
        .actions = {{"its counters and failures", "jobs show {job}"},
                    {"pause it", "jobs pause {job}", can_pause, true},
                    {"continue it", "jobs resume {job}", is_paused, true},
                    {"cancel it", "jobs cancel {job}", can_cancel, true},
                    {"run it again", "jobs retry {job}", can_retry, true}},
    },
    [VIEW_BUCKETS] = {
        "buckets", "Buckets", ROW_BUCKET, F_path,
        .empty = "No bucket is attached. cv mount s3://BUCKET :/PATH attaches one.",
        .same_as = "top --once --filter {id} buckets",
        .graphs = {F_fetch, F_upload, F_get, F_put},
        .columns = {{F_path, 0}, {F_uri, 6}, {F_kind, 15, "MODE"}, {F_fetch, 1}, {F_upload, 4}, {F_get, 3}, {F_put, 7},
                    {F_list, 12}, {F_delete, 16}, {F_mean, 10}, {F_throttled, 9}, {F_errors, 5}, {F_cost, 11},
                    {F_pending, 8}, {F_dirty, 14}, {F_oldest, 13}, {F_age, 2}, {F_state, 0}},
        .actions = {{"why reads are fast or slow", "why :{path}"},
                    {"what differs from the bucket", "diff :{path}"},
                    {"files that it refuses", "sync errors :{path}", is_blocked},
                    {"try those files again", "sync retry :{path}", is_blocked, true},
                    {"save all changes now", "sync flush :{path}", is_written, true},
                    {"stop writing to it", "sync pause :{path}", is_written, true},
                    {"write to it again", "sync resume :{path}", is_paused, true},
                    {"take the bucket's changes", "sync :{path}", NULL, true},
                    {"fetch it into the cache", "load -r --detach :{path}", NULL, true},
                    {"drop it from the cache", "free -r :{path}", NULL, true}},
    },
    [VIEW_HOT] = {
        "hot", "Hot paths", ROW_HOT, F_share,
        .empty = "No file was used in the last five seconds.",
        .same_as = "top --once --filter {path} hot",
        .graphs = {F_read, F_write, F_fetch, F_meta},
        .columns = {{F_path, 0}, {F_read, 1}, {F_write, 3}, {F_fetch, 4}, {F_hit, 6}, {F_meta, 5}, {F_share, 7},
                    {F_age, 2}},
        .actions = {{"why reads are fast or slow", "why :{path}", has_path},
                    {"its attributes", "fs stat :{path}", has_path},
                    {"where its blocks are", "fs blocks :{path}", is_file},
                    {"fetch it into the cache", "load -r --detach :{path}", has_path, true},
                    {"drop it from the cache", "free -r :{path}", has_path, true}},
    },
    [VIEW_OPS] = {
        "ops", "Ops", ROW_OP, F_busy,
        .empty = "No operation ended in the last five seconds.",
        .same_as = "top --once --filter {name} ops",
        .graphs = {F_ops, F_p50, F_p99},
        .columns = {{F_name, 0, "OPERATION"}, {F_layer, 0}, {F_ops, 1}, {F_mean, 7}, {F_p50, 4}, {F_p99, 2}, {F_max, 8},
                    {F_busy, 6}, {F_share, 5}, {F_age, 3}},
    },
    [VIEW_EVENTS] = {
        "events", "Events", ROW_EVENT, F_time,
        .empty = "Nothing has happened.",
        .same_as = "top --once --filter {code} events",
        .columns = {{F_time, 1}, {F_age, 4}, {F_code, 2}, {F_name, 3, "WHERE"}, {F_repeats, 5}, {F_text, 0}},
        .actions = {{"what this code means", "health explain {code}", is_problem},
                    {"ignore it for an hour", "health mute {code} --for 1h", is_active, true},
                    {"heed it again", "health unmute {code}", is_muted, true},
                    {"the whole cluster", "cluster status"}},
    },
};
// clang-format on

const struct top_action *top_view_action(const struct top_view *view, struct row row, int n)
{
    for (const struct top_action *a = view->actions; a->label; a++)
        if ((!a->valid || a->valid(row)) && n-- == 0)
            return a;
    return NULL;
}

const char *top_column_heading(const struct top_column *column)
{
    return column->heading ? column->heading : field_descs[column->field].heading;
}
