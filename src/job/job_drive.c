/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs a job, such as a load or a copy, in passes over its files, and stores its checkpoints (job_drive.h).
 *
 * cv drives a job on the cache while it waits for it. A worker drives every copy and every detached job, and hands them
 * over when it stops.
 *
 * The driver walks the files in the order of their paths. A checkpoint has a cursor, which passes a file only when that
 * file and all before it have ended. So the counts of files, bytes and failures are exact after any number of
 * takeovers. The next driver checks the work beyond the cursor again.
 *
 * The tasks of a lost worker wait until it is back or counts as down. Then each block's next owner runs them, and a
 * load makes another pass over its files.
 */
#include "job/job_drive.h"

#include <assert.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "job/job_pass.h"
#include "wire/meta_flags.h"

#define TICK_MS            50
#define CHECKPOINT_MS      500
#define RATE_MS            3000 /* the rate is an average over about this time */
#define THREADS_PER_WORKER 32u
#define LOAD_THREADS       128u /* threads of a load for each worker, since latency dominates for small files */
/* The most small files that a load fetches at once, for each worker. One thread requests a group of them, and waits for
 * the slowest. */
#define GROUPED_FILES 256u
#define BATCH_THREADS 2u
#define MENDS_MAX     3

struct drive {
    const struct job_driver *driver;
    const struct rec_job_spec *spec;
    struct job_record *record; /* the job as it was stored last */
    struct job_record now;     /* the job as it will be stored next */
    struct curvine_caller caller;
    struct buf notes; /* the job's notes (failures and remarks), from the start of the last stored page on */
    uint32_t first_note, note_count;
    uint64_t began_ms, stored_ms;
};

void job_claim(struct rec_job *job, const char *name)
{
    job->driver = random_u64();
    job->driver_name = text_of(name);
    job->state = job->state == JOB_CANCELLING ? JOB_CANCELLING : JOB_RUNNING;
}

/* ---- checkpoints ------------------------------------------------------------------------------------------------ */

/* Adopts the state and the bandwidth limit that a user has changed with cv jobs since our last checkpoint. */
static int apply_user_changes(struct drive *d)
{
    struct job_record stored cleanup(job_record_fini) = {};
    struct rec_job *before = &d->record->job, *now = &d->now.job;
    int r = job_record_get(d->driver->cv, before->id, &stored);
    if (r < 0 || stored.job.driver != before->driver)
        return r < 0 ? r : -CV_CONFLICT;
    if (stored.job.state != before->state && !job_has_ended(now))
        now->state = stored.job.state == JOB_RUNNING && !now->driver ? JOB_WAITING : stored.job.state;
    now->limit = stored.job.limit;
    return job_record_set(d->record, &stored.job);
}

/* Stores `job` at the leader, and retries if a user has changed the record. `job` points into d->record or d->now. */
static int store_record(struct drive *d, struct rec_job *job, uint32_t page, struct text content)
{
    assert(job == &d->record->job || job == &d->now.job);
    for (;;) {
        job->version = d->record->job.version;
        int r = job_record_put(d->driver->cv, job, page, content);
        if (r != -CV_CONFLICT)
            return r;
        r = apply_user_changes(d);
        if (r < 0)
            return r;
    }
}

/* Stores the job's new notes (failures and remarks) in pages, before the checkpoint. They become valid only when the
 * checkpoint is stored too. */
static int store_notes(struct drive *d)
{
    assert(d->first_note % JOB_PAGE_NOTE_COUNT == 0);
    struct rec_job_note note;
    while (d->now.job.notes < d->first_note + d->note_count) {
        const uint32_t count = min(d->note_count, JOB_PAGE_NOTE_COUNT);
        struct wire_list rest = wire_list_of(&d->notes, d->note_count);
        for (uint32_t i = 0; i < count; i++)
            wire_list_next(rec_job_note_desc(), &rest, &note);
        const struct text page = {(char *)d->notes.p, (uint32_t)d->notes.n - rest.bytes};
        int r = store_record(d, &d->record->job, JOB_PAGE_NOTES + d->first_note / JOB_PAGE_NOTE_COUNT, page);
        if (r < 0)
            /* A full table loses only the job's notes, not its counters, so the job goes on. */
            return r == -CV_TABLE_FULL ? 0 : r;
        d->now.job.notes = d->first_note + count;
        if (count == JOB_PAGE_NOTE_COUNT) {
            memmove(d->notes.p, rest.p, rest.bytes);
            d->notes.n = rest.bytes;
            d->first_note += count;
            d->note_count -= count;
        }
    }
    return 0;
}

static int keep_note(const struct rec_job_note *note, void *arg)
{
    struct drive *d = arg;
    d->note_count++;
    return rec_job_note_append(&d->notes, note);
}

static int checkpoint(struct drive *d)
{
    struct rec_job *now = &d->now.job;
    const uint64_t ms = clock_ms() - d->stored_ms,
                   bytes = now->now.bytes - min(now->now.bytes, d->record->job.now.bytes);
    const uint64_t past_ms = min(now->run_ms, (uint64_t)RATE_MS);
    d->stored_ms += ms;
    now->run_ms += ms;
    now->rate = now->driver ? (now->rate * past_ms + bytes * 1000) / max(past_ms + ms, (uint64_t)1) : 0;
    int r = now->id ? store_notes(d) : 0;
    if (r == 0 && now->id)
        r = store_record(d, now, 0, (struct text){});
    return r ? r : job_record_set(d->record, now);
}

/* Copies the progress of the pass into d->now. */
static int take_progress(struct drive *d, struct job_pass *p)
{
    struct rec_job now = d->now.job;
    struct job_run_view v;
    d->note_count += job_run_view(p->run, &v, now.pass == JOB_PASS_WORK ? &d->notes : NULL);
    now.cursor_path = v.cursor_path;
    now.cursor_name = text_of(v.cursor_name);
    now.settled = v.settled;
    now.error = (uint32_t)-v.error;
    now.reason = text_of(v.why);
    if (now.pass == JOB_PASS_WORK) {
        now.now = v.now;
        now.files_total = v.files_total;
        now.bytes_total = v.bytes_total;
        now.counted = v.counted;
    }
    pthread_mutex_lock(&p->mutex);
    now.members = p->members;
    now.evictions = p->evictions;
    now.uploads = wire_list_of(&p->uploads, p->upload_count);
    int r = job_record_set(&d->now, &now);
    pthread_mutex_unlock(&p->mutex);
    return r;
}

/* ---- passes ----------------------------------------------------------------------------------------------------- */

static const struct job_steps *steps_of(const struct rec_job *job)
{
    static const struct job_steps *const steps[JOB_KINDS] = {
        [JOB_LOAD] = &job_load_steps, [JOB_PIN] = &job_load_steps,   [JOB_VERIFY] = &job_verify_steps,
        [JOB_FREE] = &job_free_steps, [JOB_UNPIN] = &job_free_steps, [JOB_EXPORT] = &job_export_steps,
    };
    if (job->flags & JOB_TWO_ENDS)
        return &job_copy_steps;
    if (job->kind == JOB_FREE && job->pass == JOB_PASS_MEND)
        return &job_renew_steps;
    return job->pass == JOB_PASS_CHECK ? &job_verify_steps : job->kind < JOB_KINDS ? steps[job->kind] : NULL;
}

static int pass_start(struct drive *d, struct job_pass *p)
{
    assert(!p->run && d->now.job.state == JOB_RUNNING);
    const struct job_steps *steps = steps_of(&p->began.job);
    const bool first = p->began.job.pass == JOB_PASS_WORK;
    unsigned up = 0;
    for (unsigned i = 0; i < p->map.count; i++)
        up += p->map.members[i].up;
    const unsigned each = steps == &job_load_steps ? LOAD_THREADS : THREADS_PER_WORKER;
    p->threads = min(d->spec->threads ?: each * max(up, 1u), JOB_THREADS_MAX);
    p->large_slots = d->spec->threads ?: THREADS_PER_WORKER * max(up, 1u);
    for (const struct place_member *m = p->map.members; m < p->map.members + p->map.count; m++)
        if (p->began.job.flags & JOB_EVERYWHERE && m->in && m->up &&
            buf_append(&p->everyone, &m->worker, sizeof(m->worker)) < 0)
            return -ENOMEM;
    /* The first pass refreshes the metadata, so it also finds the objects that are new in a bucket. Later passes use
     * only names that the master knows. So do all passes of the jobs "free" and "unpin": only a known file can have
     * cached blocks, and a listing would replace the known files whose objects have changed. */
    const bool fresh = first && steps != &job_free_steps;
    const bool groups = steps->group && p->began.job.kind == JOB_LOAD && !d->spec->threads && !p->everyone.n;
    const struct job_run_options o = {
        .steps = steps,
        .arg = p,
        .threads = steps->batch ? BATCH_THREADS : p->threads,
        .grouped_max = groups ? GROUPED_FILES * max(up, 1u) : 0,
        .as = {.caller = &d->caller, .fresh_ms = fresh ? d->began_ms : 0, .head_flags = fresh ? OP_FRESH : OP_KNOWN},
        .from = &p->began.job,
        .failed = first ? d->driver->failed : NULL,
        .failed_arg = d->driver->arg,
    };
    return job_run_start(&o, &p->run);
}

/* Handles a pass that has run to its end: either ends the job, or prepares the next pass. */
static void pass_ended(struct rec_job *job, enum job_pass_kind next)
{
    assert(job->state == JOB_RUNNING);
    if (job->pass != JOB_PASS_WORK) {
        job->missing = job->settled.failed - min(job->settled.failed, job->now.failed);
        job->now.moved_bytes += job->settled.moved_bytes;
    }
    if (job->error || next == JOB_PASS_WORK || (!job->id && job->kind != JOB_FREE)) {
        job->state = job->error || job->now.failed   ? JOB_FAILED
                     : job->missing || job->now.busy ? JOB_PARTIAL
                                                     : JOB_DONE;
        return;
    }
    job->pass = next == JOB_PASS_MEND && job->mends++ < MENDS_MAX ? JOB_PASS_MEND : JOB_PASS_CHECK;
    job->members = job->cursor_path = job->cursor_name.n = 0;
    job->settled = (struct rec_job_counters){};
}

/* Monitors a pass until it has ended or the job is no longer running. */
static int pass_follow(struct drive *d, struct job_pass *p)
{
    struct rec_job *now = &d->now.job;
    int r = 0;
    while (r == 0 && now->state == JOB_RUNNING) {
        const bool over = job_run_wait(p->run, TICK_MS);
        r = take_progress(d, p);
        const enum job_wish wish = d->driver->tick(d->driver->arg, now);
        if (r == 0 && over) {
            pass_ended(now, p->next);
            break;
        }
        if (wish != JOB_GO_ON) {
            job_run_stop(p->run, 0, NULL);
            now->state = wish == JOB_CANCEL ? JOB_CANCELLING : JOB_WAITING;
        }
        if (r == 0 && (wish == JOB_CANCEL || clock_ms() - d->stored_ms >= CHECKPOINT_MS)) {
            r = checkpoint(d);
            job_run_set_limit(p->run, now->limit);
        }
    }
    return r;
}

static int pass_run(struct drive *d)
{
    struct rec_job *now = &d->now.job;
    struct job_pass p = {
        .cv = d->driver->cv,
        .spec = d->spec,
        .impatient = d->driver->impatient,
        .known_only = d->driver->known_only,
        .began_ms = d->began_ms,
        .mutex = PTHREAD_MUTEX_INITIALIZER,
        .layouts_mutex = PTHREAD_MUTEX_INITIALIZER,
        .slot_free = PTHREAD_COND_INITIALIZER,
        .members = now->members,
        .evictions = now->evictions,
        .upload_count = now->uploads.count,
    };
    int r = job_record_set(&p.began, now);
    r = r ? r : buf_append(&p.uploads, now->uploads.p, now->uploads.bytes);
    r = r ? r : job_workers_refresh(&p);
    if (r == 0 && now->state == JOB_RUNNING)
        r = pass_start(d, &p);
    r = r ? r : pass_follow(d, &p);
    job_run_free(p.run);
    if (r == 0 && now->flags & JOB_TWO_ENDS) {
        if (now->state != JOB_WAITING) /* on a handover the tasks keep running, and the next driver adopts them */
            job_copy_stop(&p, now->state == JOB_PAUSED, keep_note, d);
        now->uploads = wire_list_of(&p.uploads, p.upload_count);
        r = job_record_set(&d->now, now);
    }
    job_ends_close(&p.ends);
    cluster_map_fini(&p.map);
    buf_fini(&p.uploads);
    free(p.layouts);
    buf_fini(&p.everyone);
    buf_fini(&p.unexpiring);
    buf_fini(&p.hubs);
    job_record_fini(&p.began);
    return r;
}

static int run_passes(struct drive *d)
{
    struct rec_job *now = &d->now.job;
    d->first_note = now->notes - now->notes % JOB_PAGE_NOTE_COUNT;
    int r = job_record_notes(d->driver->cv, now, d->first_note, keep_note, d);
    do
        r = r ? r : pass_run(d);
    while (r == 0 && now->state == JOB_RUNNING);
    return r;
}

int job_drive(const struct job_driver *driver, struct job_record *record, const struct rec_job_spec *spec)
{
    struct buf body cleanup(buf_fini) = {};
    struct rec_job_spec stored_spec;
    struct drive d = {.driver = driver,
                      .spec = spec ? spec : &stored_spec,
                      .record = record,
                      .caller = {.uid = record->job.uid, .gid = record->job.gid, .pid = (uint32_t)getpid()},
                      .began_ms = clock_ms(),
                      .stored_ms = clock_ms()};
    struct rec_job *now = &d.now.job;
    int r = job_record_set(&d.now, &record->job);
    if (r == 0 && !spec)
        r = steps_of(now) ? job_record_spec(driver->cv, now, &body, &stored_spec) : -CV_BAD_MESSAGE;
    if (r == -ENOENT || r == -CV_BAD_MESSAGE) {
        now->state = JOB_FAILED;
        now->error = (uint32_t)-r;
        now->reason = TEXT("the command did not store the whole job: type it again");
        r = 0;
    } else if (r == 0) {
        r = run_passes(&d);
    }
    if (r == 0) {
        now->state = now->state == JOB_CANCELLING ? JOB_CANCELLED : now->state;
        assert(now->state != JOB_RUNNING);
        now->ended_ns = job_has_ended(now) ? clock_wall_ns() : 0;
        now->driver = 0;
        r = checkpoint(&d);
    }
    job_record_fini(&d.now);
    buf_fini(&d.notes);
    return r;
}
