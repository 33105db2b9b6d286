/* SPDX-License-Identifier: Apache-2.0 */
/* cv jobs lists, shows and changes the records of jobs. The process that runs a job, its driver, notices a change
 * within a second. */
#include "base/error.h"
#include "cli/fs/modes.h"
#include "cli/jobs/job_follow.h"
#include "cli/rpc/connect.h"

#define NOTES_SHOWN 20 /* notes in the table for people; the other formats have all */

/* ---- showing ---------------------------------------------------------------------------------------------------- */

/* The columns from "cursor" on are only for cv jobs show. */
static const struct out_column columns[] = {
    {"id", OUT_NUMBER},         {"kind", OUT_TEXT},
    {"state", OUT_TEXT},        {"progress", OUT_JSON},
    {"files", OUT_NUMBER},      {"files_total", OUT_NUMBER, true},
    {"bytes", OUT_SIZE},        {"bytes_total", OUT_SIZE, true},
    {"failed", OUT_NUMBER},     {"rate", OUT_JSON},
    {"limit", OUT_JSON, true},  {"elapsed", OUT_DURATION},
    {"user", OUT_TEXT, true},   {"created", OUT_TIME, true},
    {"driver", OUT_TEXT, true}, {"what", OUT_TEXT},
    {"cursor", OUT_TEXT},       {"ended", OUT_TIME},
    {"transferred", OUT_SIZE},  {"server_side", OUT_SIZE},
    {"unchanged", OUT_NUMBER},  {"deleted", OUT_NUMBER},
    {"missing", OUT_NUMBER},    {"reason", OUT_TEXT},
};
#define LIST_COLUMNS 16

/* Adds a job's progress. The percentage is rounded down, and is 100 only at the end. */
static void add_progress(struct out *o, const struct rec_job *j)
{
    const bool by_bytes = j->bytes_total && j->kind != JOB_FREE && j->kind != JOB_UNPIN;
    const uint64_t done = by_bytes ? j->now.bytes : j->now.files, total = by_bytes ? j->bytes_total : j->files_total;
    const unsigned percent = j->state == JOB_DONE || j->state == JOB_PARTIAL
                                 ? 100
                                 : min((unsigned)((double)done * 100 / (double)max(total, 1ul)), 99u);
    char text[32];
    snprintf(text, sizeof(text), "%u%%%s", percent, job_has_ended(j) || j->pass == JOB_PASS_WORK ? "" : ", checking");
    if (j->counted)
        out_json(o, text, json_integer(percent));
    else
        out_text(o, NULL);
}

static void add_rate(struct out *o, uint64_t bytes_per_second)
{
    char size[24], text[32];
    snprintf(text, sizeof(text), "%s/s", format_size(bytes_per_second, size, sizeof(size)));
    out_json(o, bytes_per_second ? text : "-", json_integer((json_int_t)bytes_per_second));
}

static int add_row(const struct rec_job *j, void *arg)
{
    struct out *o = arg;
    char user[64];
    out_number(o, j->id);
    out_text(o, job_kind_name(j->kind));
    out_text(o, job_state_name(j->state));
    out_colour(o, j->state == JOB_DONE      ? OUT_GOOD
                  : j->state == JOB_FAILED  ? OUT_BAD
                  : j->state == JOB_RUNNING ? OUT_PLAIN
                                            : OUT_WARN);
    add_progress(o, j);
    out_number(o, j->now.files);
    out_number(o, j->files_total);
    out_number(o, j->now.bytes);
    out_number(o, j->bytes_total);
    out_number(o, j->now.failed);
    add_rate(o, j->rate);
    add_rate(o, j->limit);
    out_number(o, j->run_ms);
    out_text(o, user_format(j->uid, user, sizeof(user)));
    out_number(o, j->created_ns);
    out_text_of(o, j->driver ? j->driver_name : TEXT(""));
    out_text_of(o, j->title);
    return 0;
}

static int add_open_row(const struct rec_job *j, void *arg)
{
    return job_has_ended(j) ? 0 : add_row(j, arg);
}

struct notes {
    struct out *failures, *others;
    bool has_others;
};

static int add_note(const struct rec_job_note *note, void *arg)
{
    struct notes *n = arg;
    struct out *o = note->error ? n->failures : n->others;
    n->has_others |= !note->error;
    out_text_of(o, note->path);
    out_text(o, note->error ? cv_error_name((int)note->error) : NULL);
    out_text_of(o, note->text);
    return 0;
}

int cmd_jobs_list(struct cli *cli, int argc, char **argv)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    const bool active = cli_flag(cli, "active");
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    struct out *o cleanup(out_free_p) = out_table(columns, LIST_COLUMNS);
    int r = job_record_each(cv, active ? add_open_row : add_row, o);
    return r < 0 ? cli_fail(cli, r, NULL, "list the jobs") : cli_print(cli, take(o));
}

static int show(struct cli *cli, struct curvine *cv, struct job_record *record)
{
    static const struct out_column note_columns[] = {{"path", OUT_TEXT}, {"error", OUT_TEXT}, {"reason", OUT_TEXT}};
    struct rec_job j = record->job;
    struct out_column all[array_size(columns)];
    for (size_t i = 0; i < array_size(columns); i++)
        all[i] = (struct out_column){columns[i].name, columns[i].type};
    struct out *notes cleanup(out_free_p) = out_table(note_columns, array_size(note_columns));
    j.notes = cli->form == OUT_TABLE ? min(j.notes, (uint32_t)NOTES_SHOWN) : j.notes;
    struct out *dropped cleanup(out_free_p) = out_table(note_columns, array_size(note_columns));
    struct notes sorted = {notes, j.flags & JOB_DRY_RUN ? notes : dropped};
    int r = job_record_notes(cv, &j, 0, add_note, &sorted);
    if (r < 0 && r != -EPERM)
        return cli_fail(cli, r, NULL, "read the failures of job %llu", (unsigned long long)j.id);
    struct out *o = out_record(all, array_size(all));
    add_row(&j, o);
    out_text_of(o, j.state == JOB_DONE ? TEXT("") : j.cursor_name);
    j.ended_ns ? out_number(o, j.ended_ns) : out_text(o, NULL);
    out_number(o, j.now.moved_bytes);
    out_number(o, j.now.server_bytes);
    out_number(o, j.now.unchanged);
    out_number(o, j.now.deleted);
    out_number(o, j.missing);
    out_text_of(o, j.state != JOB_PARTIAL ? j.reason
                   : j.now.busy           ? TEXT("some files were in use")
                                          : TEXT("the cache did not keep all files"));
    if (j.notes || cli->form != OUT_TABLE)
        out_nest(o, j.flags & JOB_DRY_RUN ? "planned" : "failures", take(notes));
    if (sorted.has_others && sorted.others == dropped)
        out_nest(o, "dropped", take(dropped));
    const int status = cli_print(cli, o);
    if (j.notes < record->job.notes)
        cli_say(cli, "%u more: cv jobs show %llu -o wide\n", record->job.notes - j.notes, (unsigned long long)j.id);
    return status;
}

/* ---- changes of a job: each returns -EALREADY if the job's state does not allow it ------------------------------ */

static bool is_open(const struct rec_job *job)
{
    return !job_has_ended(job) && job->state != JOB_CANCELLING;
}

static int pause_job(struct rec_job *job, uint64_t unused)
{
    if (!is_open(job))
        return -EALREADY;
    job->state = JOB_PAUSED;
    return 0;
}

static int resume_job(struct rec_job *job, uint64_t unused)
{
    if (!is_open(job))
        return -EALREADY;
    job->state = job->driver ? JOB_RUNNING : JOB_WAITING;
    return 0;
}

static int limit_job(struct rec_job *job, uint64_t limit)
{
    if (job->kind == JOB_FREE || job->kind == JOB_UNPIN || (job->kind == JOB_EXPORT && !(job->flags & JOB_TWO_ENDS)))
        return -EOPNOTSUPP;
    job->limit = limit;
    return job->state == JOB_DONE ? -EALREADY : 0;
}

/* Restarts the job from its beginning. Data that is already cached or copied costs no transfer. */
static int retry_job(struct rec_job *j, uint64_t unused)
{
    if (!job_has_ended(j) || j->state == JOB_DONE)
        return -EALREADY;
    *j = (struct rec_job){.id = j->id,
                          .version = j->version,
                          .kind = j->kind,
                          .state = JOB_WAITING,
                          .uid = j->uid,
                          .gid = j->gid,
                          .title = j->title,
                          .created_ns = j->created_ns,
                          .limit = j->limit,
                          .flags = j->flags,
                          .spec_pages = j->spec_pages};
    return 0;
}

/* ---- commands --------------------------------------------------------------------------------------------------- */

/* Parses a job's id. Returns 0 if the text is not an id. */
static uint64_t id_of(const char *text)
{
    return text[strspn(text, "0123456789")] ? 0 : strtoull(text, NULL, 10);
}

/* Checks that argv[0] to argv[end - 1] are job ids, and connects. */
static int connect_for_ids(struct cli *cli, int end, char **argv, struct curvine **ret)
{
    if (end <= 0)
        return cli_usage(cli, "expected %s; cv jobs list has the ids", cli->command->args);
    for (int i = 0; i < end; i++)
        if (!id_of(argv[i]))
            return cli_usage(cli, "'%s' is not the id of a job; cv jobs list has them", argv[i]);
    return cli_connect(cli, ret);
}

static int fail_job(struct cli *cli, int r, const char *id, const struct rec_job *job)
{
    if (r == -ENOENT)
        cli_say(cli, "cv %s: there is no job %s\n  try: cv jobs list\n", cli->command->name, id);
    else if (r == -EALREADY)
        cli_say(cli, "cv %s: the state of job %s is '%s'\n  try: cv jobs %s %s\n", cli->command->name, id,
                job_state_name(job->state), job_has_ended(job) && job->state != JOB_DONE ? "retry" : "show", id);
    else
        return cli_fail(cli, r, r == -EPERM ? "it belongs to another user: cv jobs list -o wide" : NULL, "job %s", id);
    return CLI_FAILED;
}

static int with_job(struct cli *cli, int argc, char **argv,
                    int (*use)(struct cli *, struct curvine *, struct job_record *))
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct job_record record cleanup(job_record_fini) = {};
    int status = argc > 1 ? cli_usage(cli, "expected one id") : connect_for_ids(cli, argc, argv, &cv);
    if (status != CLI_OK)
        return status;
    int r = job_record_get(cv, id_of(argv[0]), &record);
    return r < 0 ? fail_job(cli, r, argv[0], &record.job) : use(cli, cv, &record);
}

static int change_jobs(struct cli *cli, int argc, char **argv, int (*change)(struct rec_job *, uint64_t))
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct out *o = NULL;
    const int end = argc - (change == limit_job);
    uint64_t value = 0;
    int status = end > 0 && end < argc ? job_limit_parse(cli, argv[end], &value) : CLI_OK;
    if (status == CLI_OK)
        status = connect_for_ids(cli, end, argv, &cv);
    for (int i = 0; cv && i < end; i++) {
        struct job_record record cleanup(job_record_fini) = {};
        int r = job_change(cv, id_of(argv[i]), change, value, &record);
        if (r < 0) {
            status = fail_job(cli, r, argv[i], &record.job);
            continue;
        }
        o = o ? o : out_table(columns, LIST_COLUMNS);
        add_row(&record.job, o);
    }
    return o ? max(cli_print(cli, o), status) : status;
}

int cmd_jobs_show(struct cli *cli, int argc, char **argv)
{
    return with_job(cli, argc, argv, show);
}

int cmd_jobs_watch(struct cli *cli, int argc, char **argv)
{
    return with_job(cli, argc, argv, job_watch);
}

int cmd_jobs_pause(struct cli *cli, int argc, char **argv)
{
    return change_jobs(cli, argc, argv, pause_job);
}

int cmd_jobs_resume(struct cli *cli, int argc, char **argv)
{
    return change_jobs(cli, argc, argv, resume_job);
}

int cmd_jobs_cancel(struct cli *cli, int argc, char **argv)
{
    return change_jobs(cli, argc, argv, job_cancel);
}

int cmd_jobs_retry(struct cli *cli, int argc, char **argv)
{
    return change_jobs(cli, argc, argv, retry_job);
}

int cmd_jobs_limit(struct cli *cli, int argc, char **argv)
{
    return change_jobs(cli, argc, argv, limit_job);
}
