/* SPDX-License-Identifier: Apache-2.0 */
/* cv backup --every sets the schedule of backups, and cv backup --status shows it (backup_schedule.h). */
#include "cli/backup/backup_schedule.h"

#include <errno.h>
#include <unistd.h>

#include "attachment/store_name.h"
#include "base/error.h"
#include "cli/rpc/backup_plan.h"
#include "wire/operate.h"

#define AGAIN_US 200000

struct schedule_status {
    struct buf body;
    struct msg_cluster_status_response status;
    /* The leader's status entries for backups, for restore drills, and for an overdue backup or a failed drill. */
    struct rec_node_info backup, drill, problem;
};

static void schedule_status_fini(struct schedule_status *s)
{
    buf_fini(&s->body);
}

static int query_schedule_status(struct curvine *cv, struct schedule_status *s)
{
    *s = (struct schedule_status){s->body};
    int r = cli_query(cv, MSG_cluster_status, &(struct msg_cluster_status){}, &s->body, &s->status);
    rec_for_each (node_info, n, &s->status.nodes)
        if (text_equal(n.role, TEXT("backup")))
            s->backup = n;
        else if (text_equal(n.role, TEXT("drill")))
            s->drill = n;
        else if (text_equal(n.state, TEXT("BACKUP_OVERDUE")) ||
                 (text_equal(n.state, TEXT("DRILL_FAILED")) && !s->problem.detail.n))
            s->problem = n;
    return r;
}

static int print(struct cli *cli, struct curvine *cv, const struct schedule_status *s)
{
    static const struct out_column columns[] = {
        {"destination", OUT_TEXT}, {"every", OUT_DURATION}, {"keep", OUT_NUMBER},    {"last_good", OUT_TIME},
        {"problem", OUT_TEXT},     {"endpoint", OUT_TEXT},  {"last_drill", OUT_TIME}};
    struct buf body cleanup(buf_fini) = {};
    struct rec_backup_plan plan = {};
    int r = backup_plan_get(cv, &body, &plan, NULL);
    if (r < 0 && r != -ENOENT)
        return cli_fail(cli, r, NULL, "read the schedule");
    struct out *o = out_record(columns, array_size(columns));
    out_text_of(o, plan.place);
    out_number_if(o, r == 0, plan.every_ms);
    out_number_if(o, r == 0, plan.keep);
    out_number_if(o, r == 0 && s->backup.started_ns, s->backup.started_ns);
    out_text_of(o, r == 0 ? s->problem.detail : TEXT(""));
    struct store_name store;
    out_text_of(o, store_name_of(plan.place, &plan.params, &store) ? store.endpoint : TEXT(""));
    out_number_if(o, r == 0 && s->drill.started_ns, s->drill.started_ns);
    return cli_print(cli, o) ?: r == 0 && s->problem.detail.n ? CLI_DEGRADED : CLI_OK;
}

int backup_schedule_show(struct cli *cli)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct schedule_status s cleanup(schedule_status_fini) = {};
    int status = cli_connect(cli, &cv), r = status == CLI_OK ? query_schedule_status(cv, &s) : 0;
    return status ?: r < 0 ? cli_fail(cli, r, NULL, "ask the leader") : print(cli, cv, &s);
}

/* Waits until the leader has tried a backup under this revision of the schedule, or somebody has changed the schedule
 * again. */
static int await_first(struct curvine *cv, uint64_t revision, struct schedule_status *s)
{
    struct buf body cleanup(buf_fini) = {};
    struct rec_backup_plan plan;
    int r = 0;
    while (r == 0 && (s->backup.node < revision || text_equal(s->backup.state, TEXT("running")))) {
        usleep(AGAIN_US);
        r = query_schedule_status(cv, s) ?: backup_plan_get(cv, &body, &plan, NULL);
    }
    return r;
}

int backup_schedule_set(struct cli *cli, const struct backup_place *place, uint64_t every_ms, uint32_t keep)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct schedule_status s cleanup(schedule_status_fini) = {};
    uint64_t revision = 0;
    if (every_ms && !backup_place_is_store(place) && *place->where != '/')
        return cli_usage(cli, "give an absolute path: the leader writes there on its own host");
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = query_schedule_status(cv, &s);
    if (r == 0 && every_ms)
        r = backup_plan_put(cv, (struct rec_backup_plan){text_of(place->where), place->params, every_ms, keep},
                            RECORD_ANY, &revision)
                ?: await_first(cv, revision, &s);
    else if (r == 0)
        r = backup_plan_delete(cv);
    return r < 0 ? cli_fail(cli, r, NULL, "set the schedule") : print(cli, cv, &s);
}
