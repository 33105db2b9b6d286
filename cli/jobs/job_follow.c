/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a job and shows its progress (job_follow.h). While cv waits for a job without a destination (no JOB_TWO_ENDS),
 * cv itself runs the job, as its driver. So the job starts without delay, and works the same in a cluster that stores
 * no jobs. If cv dies or is suspended, a worker takes over. Workers drive all other jobs from the start. */
#include "cli/jobs/job_follow.h"

#include "base/clock.h"
#include "base/error.h"
#include "cli/progress/interrupt.h"
#include "cli/progress/progress.h"
#include "cli/rpc/volumes.h"
#include "client/rpc/client_query.h"
#include "conf/json.h"
#include "job/job_drive.h"
#include "wire/space.h"

#define WAKE_MS      300 /* the timeout for waking a worker, which otherwise finds the job after its next heartbeat */
#define POLL_MIN_MS  10u
#define POLL_MAX_MS  150u
#define LEADER_TRIES 3
#define SILENT_MS    (3 * JOB_LEASE_MS)

struct follower {
    struct cli *cli;
    struct curvine *cv;
    struct job_record *record;
    struct progress progress;
    bool owner;          /* Ctrl-C cancels the job */
    uint32_t notes;      /* how many of the job's notes were shown */
    uint8_t state, pass; /* the state and pass that were shown last */
    bool lacks_space;    /* a file has found no space */
    char leaves[100];
};

/* ---- changes ---------------------------------------------------------------------------------------------------- */

static void wake_worker(struct curvine *cv, uint64_t id)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    struct buf none cleanup(buf_fini) = {};
    (void)cluster_map_get(cv, &map);
    for (unsigned i = 0; i < map.count; i++) {
        const struct rec_worker *w = &map.workers[(id + i) % map.count];
        if (w->up) {
            (void)client_query_worker(cv, w->worker, MSG_job_wake, msg_job_wake_desc(), &(struct msg_job_wake){id},
                                      NULL, 0, WAKE_MS, &none);
            return;
        }
    }
}

int job_change(struct curvine *cv, uint64_t id, int (*change)(struct rec_job *job, uint64_t value), uint64_t value,
               struct job_record *ret)
{
    int r;
    do {
        r = job_record_get(cv, id, ret);
        r = r ? r : change(&ret->job, value);
        r = r ? r : job_record_put(cv, &ret->job, 0, (struct text){});
    } while (r == -CV_CONFLICT);
    if (r == 0 && job_needs_driver(&ret->job) && !ret->job.driver)
        wake_worker(cv, id);
    return r;
}

/* A copy job that a process (its driver) is running, or that has unfinished uploads, first goes to JOB_CANCELLING,
 * because it may have to clean up. Any other job is cancelled at once, and its driver notices that later. */
int job_cancel(struct rec_job *job, uint64_t unused)
{
    if (job_has_ended(job))
        return job->state == JOB_CANCELLED ? 0 : -EALREADY;
    job->state = job->flags & JOB_TWO_ENDS && (job->driver || job->uploads.count) ? JOB_CANCELLING : JOB_CANCELLED;
    if (job->state == JOB_CANCELLED) {
        job->driver = job->rate = 0;
        job->ended_ns = clock_wall_ns();
    }
    return 0;
}

/* ---- showing ---------------------------------------------------------------------------------------------------- */

static void say(struct follower *f, const char *what, const char *verb)
{
    const unsigned long long id = f->record->job.id;
    char command[64];
    snprintf(command, sizeof(command), "cv jobs %s %llu", verb, id);
    progress_note(&f->progress, "job %llu %s: %s", id, what, cli_typed(f->cli, command));
}

static void show(struct follower *f, const struct rec_job *job)
{
    struct progress *p = &f->progress;
    pthread_mutex_lock(&p->mutex);
    p->files = job->now.files;
    p->bytes = job->now.bytes;
    p->files_total = job->files_total;
    p->bytes_total = job->bytes_total;
    p->counted = job->counted;
    pthread_mutex_unlock(&p->mutex);
    if (job->state == JOB_PAUSED && f->state != JOB_PAUSED)
        say(f, "is paused; to continue it", "resume");
    if (job->pass == JOB_PASS_MEND && f->pass != JOB_PASS_MEND && job->kind != JOB_FREE)
        progress_note(p, "the workers have changed: loading what is missing since");
    f->state = job->state;
    f->pass = job->pass;
}

static void show_planned(struct follower *f, const char *action, const char *path)
{
    struct buf line cleanup(buf_fini) = {};
    char *shown cleanup(freep) = out_printable(path);
    action = strcmp(action, "delete") == 0 ? "delete" : "copy";
    if (f->progress.form != PROGRESS_JSON)
        progress_result(&f->progress, "would %s %s", action, shown ? shown : "");
    else if (json_write_text(&line, path) == 0)
        progress_result(&f->progress, "{\"event\": \"planned\", \"action\": \"%s\", \"path\": %.*s}", action,
                        (int)line.n, (char *)line.p);
}

static void show_dropped(struct follower *f, const char *what, const char *path)
{
    struct buf line cleanup(buf_fini) = {};
    char *shown_path cleanup(freep) = out_printable(path), *shown cleanup(freep) = out_printable(what);
    if (f->progress.form != PROGRESS_JSON && f->record->job.kind != JOB_COPY)
        progress_note(&f->progress, "%s: %s", shown_path ?: "", shown ?: "");
    else if (f->progress.form != PROGRESS_JSON)
        progress_note(&f->progress, "copied %s and files like it, but %s", shown_path ?: "", shown ?: "");
    else if (json_write_text(&line, path) == 0 && buf_printf(&line, ", \"reason\": ") == 0 &&
             json_write_text(&line, what) == 0)
        progress_result(&f->progress, "{\"event\": \"dropped\", \"path\": %.*s}", (int)line.n, (char *)line.p);
}

static void show_note(void *arg, const struct rec_job_note *note)
{
    struct follower *f = arg;
    char *path cleanup(freep) = strndup(note->path.p, note->path.n),
               *text cleanup(freep) = strndup(note->text.p, note->text.n);
    f->lacks_space |= note->error == CV_NO_SPACE;
    if (path && text && note->error)
        progress_fail(&f->progress, -(int)note->error, path, text);
    else if (path && text && f->record->job.flags & JOB_DRY_RUN)
        show_planned(f, text, path);
    else if (path && text)
        show_dropped(f, text, path);
}

static int show_stored_note(const struct rec_job_note *note, void *arg)
{
    struct follower *f = arg;
    f->notes++;
    show_note(f, note);
    return 0;
}

static int show_stored_remark(const struct rec_job_note *note, void *arg)
{
    if (!note->error)
        show_note(arg, note);
    return 0;
}

/* Returns how much the workers can cache beside their unsaved data. */
static uint64_t free_space_of(const struct cluster_map *map)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < map->count; i++)
        sum += volumes_free_space(&map->workers[i]);
    return sum;
}

static void remark_on_load(struct progress *p, const struct rec_job *job, uint64_t space)
{
    const struct rec_job_counters *t = &job->now;
    char size[24], has[24];
    if (t->moved_bytes)
        progress_note(p, "%s fetched%s", format_size(t->moved_bytes, size, sizeof(size)),
                      t->moved_bytes < t->bytes ? "; the rest was in the cache" : "");
    else if (job->state == JOB_DONE && !t->unsaved_bytes)
        progress_note(p, "nothing fetched: %s", t->files ? "everything was in the cache" : "no file matches");
    if (job->state == JOB_DONE && t->unsaved_bytes)
        progress_note(p, "%s is written data: each worker without a replica has a cached copy",
                      format_size(t->unsaved_bytes, size, sizeof(size)));
    if (t->bytes > space)
        progress_note(p, "the cache has room for %s of %s: what was used longest ago made room for the rest",
                      format_size(space, has, sizeof(has)), format_size(t->bytes, size, sizeof(size)));
    else if (job->missing)
        progress_note(p, "%llu of the files have left the cache again; cv pin keeps files there",
                      (unsigned long long)job->missing);
}

/* Says what holds the space that a load or a pin has lacked. The cached and free bytes are left out, since the workers
 * have not reported the job's own data yet. */
static void remark_on_space(struct progress *p, struct curvine *cv)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    const struct rec_space *s = &map.response.space;
    char text[SPACE_TEXT_SIZE], capacity[24];
    if (cluster_map_get(cv, &map) < 0 || !s->known)
        return;
    progress_note(p, "the cache of %s holds %s", format_size(space_capacity(s), capacity, sizeof(capacity)),
                  space_held_text(s, text));
    progress_note(p, "%s", space_advice(s, text) ?: "the rest is cached data: load less, or add space");
}

static void remark_on_copy(struct progress *p, const struct rec_job *job)
{
    const struct rec_job_counters *t = &job->now;
    const bool dry = job->flags & JOB_DRY_RUN;
    char size[24], inside[24];
    progress_note(p,
                  dry ? "dry run: %llu to copy (%s), %llu unchanged, %llu to delete"
                      : "%llu copied (%s), %llu unchanged, %llu deleted",
                  (unsigned long long)(t->files - min(t->files, t->unchanged)),
                  format_size(t->moved_bytes + t->server_bytes, size, sizeof(size)), (unsigned long long)t->unchanged,
                  (unsigned long long)t->deleted);
    if (t->server_bytes)
        progress_note(p, "the store copied %s by itself", format_size(t->server_bytes, inside, sizeof(inside)));
    if (dry && job->notes < t->files - t->unchanged + t->deleted)
        progress_note(p, "only the first %u are named", job->notes);
}

static void remark(struct progress *p, const struct rec_job *job, uint64_t space)
{
    const struct rec_job_counters *t = &job->now;
    char size[24];
    if (job->kind == JOB_LOAD || job->kind == JOB_PIN)
        remark_on_load(p, job, space);
    if (job->flags & JOB_TWO_ENDS && job->kind != JOB_VERIFY && !job->error)
        remark_on_copy(p, job);
    if (t->left_out)
        progress_note(p, "%llu left out: symbolic links and special files", (unsigned long long)t->left_out);
    if (t->unsaved_bytes && job->kind != JOB_LOAD)
        progress_note(p, "%s kept: it exists only in the cache", format_size(t->unsaved_bytes, size, sizeof(size)));
    if (t->pinned_bytes)
        progress_note(p, "%s kept: it is pinned, until cv unpin", format_size(t->pinned_bytes, size, sizeof(size)));
    if (t->busy)
        progress_note(p, "%llu files are in use and were kept in part; repeat the command later",
                      (unsigned long long)t->busy);
}

/* ---- following -------------------------------------------------------------------------------------------------- */

static void follower_start(struct follower *f)
{
    const struct rec_job *job = &f->record->job;
    progress_start(&f->progress, f->cli, job_kind_name(job->kind), NULL);
    pthread_mutex_lock(&f->progress.mutex);
    f->progress.began_ns -= job->run_ms * NS_PER_MS;
    snprintf(f->leaves, sizeof(f->leaves), "the job may still run: cv jobs show %llu", (unsigned long long)job->id);
    f->progress.leaves = job->id ? cli_typed(f->cli, f->leaves) : NULL;
    pthread_mutex_unlock(&f->progress.mutex);
}

static int poll_job(struct follower *f)
{
    const struct rec_job *job = &f->record->job;
    int r = -CV_DEADLINE;
    for (unsigned i = 0; r < 0 && r != -ENOENT && i < LEADER_TRIES; i++)
        r = job_record_get(f->cv, job->id, f->record);
    if (r < 0)
        return r;
    show(f, job);
    (void)job_record_notes(f->cv, job, f->notes, show_stored_note, f); /* fails for another user's job */
    return 0;
}

static int follow(struct follower *f)
{
    const struct rec_job *job = &f->record->job;
    uint64_t version = 0, silent_at_ms = 0;
    int r = poll_job(f);
    for (unsigned ms = POLL_MIN_MS; r == 0 && !job_has_ended(job); ms = min(ms + POLL_MIN_MS, POLL_MAX_MS)) {
        if (interrupted())
            return f->owner ? job_change(f->cv, job->id, job_cancel, 0, f->record) : 0;
        if (job->version != version) {
            version = job->version;
            silent_at_ms = clock_ms() + SILENT_MS;
        } else if (job_needs_driver(job) && clock_ms() > silent_at_ms) {
            say(f, "waits for a worker that is up and has a free slot for another job", "show");
            silent_at_ms = UINT64_MAX;
        }
        usleep(ms * 1000);
        r = poll_job(f);
    }
    return r;
}

static int follower_end(struct follower *f, int r, uint64_t space)
{
    const struct rec_job *job = &f->record->job;
    const bool no_worker = job->error == CV_NO_WORKER;
    show(f, job);
    f->progress.failed = job->now.failed;
    f->progress.unfinished = no_worker || !job_has_ended(job) || job->state == JOB_CANCELLED;
    if (job->error && !no_worker)
        show_note(f, &(struct rec_job_note){job->error, job->title, job->reason});
    remark(&f->progress, job, space);
    if ((job->kind == JOB_LOAD || job->kind == JOB_PIN) && (job->state == JOB_PARTIAL || f->lacks_space))
        remark_on_space(&f->progress, f->cv);
    if (job->id && !job_has_ended(job) && job->state != JOB_CANCELLING)
        say(f, "goes on without this command", "watch");
    else if (job->state == JOB_CANCELLING && job->uploads.count)
        say(f, "aborts its uploads; to see whether parts stay in the store", "show");
    else if (job->state == JOB_CANCELLED && !interrupted())
        say(f, "was cancelled; to run it again", "retry");
    const int status = progress_end(&f->progress);
    interrupt_hold(false);
    if (no_worker)
        return cli_fail(f->cli, -CV_NO_WORKER, NULL, "ask the workers");
    if (r < 0 && !interrupted())
        return cli_fail(f->cli, r, NULL, "follow the job");
    return job->state == JOB_PARTIAL ? CLI_FAILED : status;
}

int job_watch(struct cli *cli, struct curvine *cv, struct job_record *record)
{
    struct follower f = {.cli = cli, .cv = cv, .record = record};
    follower_start(&f);
    return follower_end(&f, follow(&f), UINT64_MAX);
}

/* ---- starting --------------------------------------------------------------------------------------------------- */

static enum job_wish on_tick(void *arg, const struct rec_job *now)
{
    show(arg, now);
    return interrupted() ? JOB_CANCEL : JOB_GO_ON;
}

static int refuse(struct job_order *o, struct curvine *cv, int r)
{
    struct job_record begun cleanup(job_record_fini) = {};
    if (o->job.id)
        (void)job_change(cv, o->job.id, job_cancel, 0, &begun);
    const char *hint =
        r == -EPERM   ? "only root and the user of the master may name a URI; attached buckets have paths: cv mount"
        : r == -E2BIG ? "split the list, sort it, or name directories with -r"
        : r == -CV_TABLE_FULL ? "wait for other jobs, or cancel some: cv jobs list"
                              : NULL;
    return cli_fail(o->cli, r, hint, "start the job");
}

static int say_detached(struct job_order *o)
{
    static const struct out_column columns[] = {{"id", OUT_NUMBER}};
    const unsigned long long id = o->job.id;
    if (o->cli->form == OUT_TABLE) {
        cli_say(o->cli, "job %llu runs on the workers; to follow it: cv jobs watch %llu\n", id, id);
        return cli_printed(o->cli, printf("%llu\n", id) < 0 ? -errno : 0);
    }
    struct out *out = out_record(columns, array_size(columns));
    out_number(out, id);
    return cli_print(o->cli, out);
}

int job_start(struct job_order *o, struct curvine *cv, const struct cluster_map *map)
{
    struct job_record record cleanup(job_record_fini) = {};
    struct follower f = {.cli = o->cli, .cv = cv, .record = &record, .owner = true};
    const bool here = !o->detach && !(o->job.flags & JOB_TWO_ENDS);
    static char name[128] = "cv on ";
    (void)gethostname(name + strlen(name), sizeof(name) - strlen(name) - 1);
    if (here)
        job_claim(&o->job, name);
    interrupt_hold(true);
    interrupt_catch(NULL, NULL);
    int r = job_record_create(cv, &o->job, &o->spec);
    const bool not_stored = r == -CV_TABLE_FULL || r == -E2BIG;
    if (r == 0 || (here && not_stored && !o->job.id && (o->job.kind == JOB_LOAD || o->job.kind == JOB_FREE)))
        r = job_record_set(&record, &o->job);
    if (r < 0)
        return refuse(o, cv, r);
    if (!o->detach)
        follower_start(&f);
    if (!here)
        wake_worker(cv, o->job.id);
    if (o->detach)
        return say_detached(o);
    if (here)
        r = job_drive(&(struct job_driver){cv, true, on_tick, show_note, &f, o->names}, &record, &o->spec);
    if (here && record.job.flags & JOB_EVERYWHERE && record.job.notes) /* the driver has shown only the failures */
        (void)job_record_notes(cv, &record.job, 0, show_stored_remark, &f);
    f.notes = record.job.notes;
    if (record.job.id && !job_has_ended(&record.job))
        r = follow(&f);
    o->pinned_bytes = record.job.now.pinned_bytes;
    return follower_end(&f, r, free_space_of(map));
}
