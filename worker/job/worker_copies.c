/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the copy tasks that the drivers of jobs send to this worker, and reports their progress. */
#include "worker/job/worker_copies.h"

#include <assert.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "base/thread_pool.h"
#include "client/rpc/client_thread.h"
#include "job/job_drive.h"
#include "worker/job/copy_task.h"
#include "worker/job/job_session.h"

#define TICK_MS     50
#define RESPONSE_MS 400                /* a driver gets a task's progress this often */
#define ORPHAN_MS   (4 * JOB_LEASE_MS) /* a task that no driver has polled for so long is cancelled */
#define TIDY_MS     2000 /* after this time, a stopping worker leaves its temporary files to the next worker */
#define IDLE_MS     5000 /* a job without tasks closes its source and destination after this time */

struct worker_copies {
    const char *masters;
    const struct worker_options *options;
    _Atomic bool stopping, out_of_time;
    pthread_mutex_t mutex; /* guards what follows, and the jobs and their slots */
    pthread_cond_t changed;
    struct list jobs;
    unsigned job_threads, slot_count;
    uint64_t memory_bytes;
};

struct copy_job {
    struct list link, slots;
    struct worker_copies *all;
    uint64_t id, used_ms;
    bool opened, closing;
    struct copy_use {
        uint64_t slots, bytes;
    } use;
    struct thread_pool pool; /* has a thread for each task slot */
    /* The thread that opens the job sets the following fields before it sets `opened`. */
    int error;
    char why[JOB_WHY_SIZE];
    struct curvine *cv;
    struct curvine_caller caller;
    uint32_t flags;
    uint64_t holder;
    struct job_ends ends;
};

struct slot {
    struct list link;
    struct thread_task run;
    struct copy_job *job;
    struct copy_requester requester; /* the waiting driver; `respond` is NULL if none waits */
    uint64_t requested_ms;
    bool upload_reported; /* a driver knows the upload, and will continue or abort it */
    bool abort, ended;
    int result;
    struct copy_task task;
};

/* ---- tasks ------------------------------------------------------------------------------------------------------ */

/* Returns the slots and memory that all jobs of j's client key use. The callers count that twice against a limit, so a
 * key takes at most half of what the others have left. Jobs whose key is not known yet count as one key. */
static struct copy_use use_of_key(const struct copy_job *j)
{
    struct copy_use sum = {};
    list_for_each (e, &j->all->jobs) {
        const struct copy_job *other = list_entry(e, struct copy_job, link);
        if (other->opened == j->opened && (!j->opened || (j->holder && other->holder == j->holder))) {
            sum.slots += other->use.slots;
            sum.bytes += other->use.bytes;
        }
    }
    return sum;
}

static void slot_free(struct slot *s)
{
    assert(s->ended && !s->requester.respond && s->job->all->slot_count);
    s->job->all->slot_count--;
    s->job->use.slots--;
    s->job->used_ms = clock_ms();
    list_remove(&s->link);
    free(s);
}

/* Respond to the waiting driver, if there is one. If the response reports the task's end, this frees the slot. */
static void slot_respond(struct slot *s)
{
    const struct copy_task *t = &s->task;
    const struct msg_copy_task_response a = {
        .ended = s->ended,
        .error = (uint32_t)-s->result,
        .reason = text_of(s->ended ? t->why : ""),
        .unchanged = s->ended && t->unchanged,
        .bytes = t->bytes,
        .moved_bytes = t->moved_bytes,
        .server_bytes = t->server_bytes,
        .wanted = t->wanted,
        .upload = text_of(t->upload),
    };
    if (!s->requester.respond)
        return;
    s->upload_reported |= a.upload.n && !t->cancelled;
    take(s->requester.respond)(s->requester.arg, t->cancelled ? -CV_STOPPING : 0, &a);
    if (s->ended)
        slot_free(s);
}

static void slot_cancel(struct slot *s, bool abort)
{
    s->abort |= abort;
    s->task.cancelled = true;
    pthread_cond_broadcast(&s->job->all->changed);
    if (s->ended)
        slot_free(s);
    else
        slot_respond(s);
}

static int slot_work(struct slot *s)
{
    assert(s->job->opened && !s->job->error);
    struct copy_task *t = &s->task;
    char why[JOB_WHY_SIZE];
    client_thread = (struct client_thread){.caller = &s->job->caller, .give_up = &t->cancelled};
    t->flags = s->job->flags;
    int r = copy_task_run(t);
    pthread_mutex_lock(t->mutex);
    const bool abort = t->upload[0] && t->cancelled && (s->abort || !s->upload_reported);
    pthread_mutex_unlock(t->mutex);
    client_thread.give_up = &s->job->all->stopping;
    if (abort && t->ends->to.ufs)
        (void)job_end_write(
            &t->ends->to,
            &(struct ufs_write){.kind = UFS_WRITE_ABORT, .key = text_of(t->name), .upload_id = text_of(t->upload)},
            why);
    return r;
}

/* Run the slot's task. The thread holds the mutex, except while the task runs. */
static void slot_run(struct slot *s)
{
    assert(!s->ended);
    struct copy_job *j = s->job;
    struct worker_copies *c = j->all;
    const uint64_t memory = min(copy_task_memory(&s->task), bound(worker_copy_bytes));
    while (!s->task.cancelled &&
           (!j->opened || c->memory_bytes + use_of_key(j).bytes + memory > bound(worker_copy_bytes)))
        pthread_cond_wait(&c->changed, &c->mutex);
    int r = s->task.cancelled ? -ECANCELED : j->error;
    if (r == 0) {
        c->memory_bytes += memory;
        j->use.bytes += memory;
        pthread_mutex_unlock(&c->mutex);
        r = slot_work(s);
        pthread_mutex_lock(&c->mutex);
        assert(c->memory_bytes >= memory);
        c->memory_bytes -= memory;
        j->use.bytes -= memory;
        pthread_cond_broadcast(&c->changed);
    } else if (j->opened) {
        memcpy(s->task.why, j->why, sizeof(j->why));
    }
    s->result = r;
    s->ended = true;
    if (s->task.cancelled)
        slot_free(s);
    else
        slot_respond(s);
}

static void task_run(struct thread_task *task)
{
    struct slot *s = container_of(task, struct slot, run);
    struct worker_copies *c = s->job->all;
    pthread_mutex_lock(&c->mutex);
    slot_run(s);
    pthread_mutex_unlock(&c->mutex);
}

static int slot_new(struct copy_job *j, const struct msg_copy_task *m, struct slot **ret)
{
    const struct rec_job_file *f = &m->from;
    if (j->all->slot_count + use_of_key(j).slots >= bound(worker_copy_tasks))
        return -CV_BUSY;
    struct slot *s cleanup(freep) = malloc(sizeof(*s));
    if (!s)
        return -ENOMEM;
    *s = (struct slot){
        .job = j,
        .upload_reported = m->upload.n,
        .task = {.ends = &j->ends,
                 .action = m->action,
                 .tag = m->tag,
                 .mutex = &j->all->mutex,
                 .out_of_time = &j->all->out_of_time,
                 .from = {.type = UFS_FILE,
                          .identity = {.size = f->size, .mtime_ns = f->changed_ns},
                          .inode = f->inode,
                          .mtime_ns = f->mtime_ns,
                          .mode = f->mode,
                          .uid = f->uid,
                          .gid = f->gid}},
    };
    snprintf(s->task.name, sizeof(s->task.name), TEXT_FMT, TEXT_ARG(m->name));
    snprintf(s->task.upload, sizeof(s->task.upload), TEXT_FMT, TEXT_ARG(m->upload));
    snprintf(s->task.from.identity.etag, sizeof(s->task.from.identity.etag), TEXT_FMT, TEXT_ARG(f->etag));
    thread_pool_post(&j->pool, &s->run, task_run);
    list_push_back(&j->slots, &s->link);
    j->all->slot_count++;
    j->use.slots++;
    *ret = take(s);
    return 0;
}

/* Find or create the slot of a task. Each file name has at most one task. If the name's task is for other content, this
 * cancels it, and returns -CV_BUSY until it has ended. */
static int slot_get(struct copy_job *j, const struct msg_copy_task *m, struct slot **ret)
{
    list_for_each (e, &j->slots) {
        struct slot *s = list_entry(e, struct slot, link);
        if (!text_equal(text_of(s->task.name), m->name))
            continue;
        if (s->task.tag == m->tag && !s->task.cancelled) {
            *ret = s;
            return 0;
        }
        slot_cancel(s, false);
        return -CV_BUSY;
    }
    return slot_new(j, m, ret);
}

/* ---- jobs ------------------------------------------------------------------------------------------------------- */

/* Open the job. Its source, its destination and the user come from the master's record, never from the message. */
static int job_open(struct copy_job *j)
{
    struct job_record record cleanup(job_record_fini) = {};
    struct buf body cleanup(buf_fini) = {};
    struct rec_job_spec spec;
    int r = job_session_open(j->all->masters, &j->cv);
    r = r ? r : job_record_get(j->cv, j->id, &record);
    if (r == 0 && record.job.state != JOB_RUNNING)
        return -CV_STOPPING;
    r = r ? r : job_record_spec(j->cv, &record.job, &body, &spec);
    r = r ? r : job_session_take_job(j->all->masters, j->all->options, &record.job, &j->cv);
    j->caller = (struct curvine_caller){.uid = record.job.uid, .gid = record.job.gid, .pid = (uint32_t)getpid()};
    j->flags = record.job.flags;
    j->holder = record.job.holder;
    return r ? r : job_ends_open(&j->ends, j->cv, &record.job, &spec, j->why);
}

static void job_tick(struct copy_job *j)
{
    list_for_each_safe (e, &j->slots) {
        struct slot *s = list_entry(e, struct slot, link);
        const uint64_t ms = clock_ms() - s->requested_ms;
        if (ms > ORPHAN_MS || j->all->stopping)
            slot_cancel(s, false);
        else if (ms > RESPONSE_MS || s->task.wanted > s->task.allowed || (s->task.upload[0] && !s->upload_reported))
            slot_respond(s);
    }
}

static void *job_thread(void *arg)
{
    struct copy_job *j = arg;
    struct worker_copies *c = j->all;
    client_thread.give_up = &c->stopping;
    const int r = job_open(j);
    pthread_mutex_lock(&c->mutex);
    j->error = r;
    j->opened = true;
    j->closing |= r < 0; /* the next task tries again */
    pthread_cond_broadcast(&c->changed);
    while (!list_empty(&j->slots) || !(j->closing || c->stopping || clock_ms() - j->used_ms > IDLE_MS)) {
        job_tick(j);
        pthread_mutex_unlock(&c->mutex);
        usleep(TICK_MS * 1000);
        pthread_mutex_lock(&c->mutex);
    }
    list_remove(&j->link);
    pthread_mutex_unlock(&c->mutex);
    thread_pool_fini(&j->pool);
    job_ends_close(&j->ends);
    curvine_close(j->cv);
    free(j);
    pthread_mutex_lock(&c->mutex);
    c->job_threads--;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->mutex);
    return NULL;
}

static struct copy_job *job_find(struct worker_copies *c, uint64_t id)
{
    list_for_each (e, &c->jobs)
        if (list_entry(e, struct copy_job, link)->id == id)
            return list_entry(e, struct copy_job, link);
    return NULL;
}

/* Find or start the job. NULL: that is not possible now. */
static struct copy_job *job_get(struct worker_copies *c, uint64_t id)
{
    struct copy_job *j = job_find(c, id);
    if (j)
        return j->closing ? NULL : j;
    j = c->job_threads < bound(worker_copy_tasks) ? malloc(sizeof(*j)) : NULL;
    if (!j)
        return NULL;
    *j = (struct copy_job){.all = c, .id = id, .used_ms = clock_ms()};
    list_init(&j->slots);
    if (thread_pool_init(&j->pool, "copy", (unsigned)bound(worker_copy_tasks), 0) < 0 ||
        thread_spawn("copy", 0, job_thread, j, NULL) < 0) {
        thread_pool_fini(&j->pool);
        free(j);
        return NULL;
    }
    list_push_back(&c->jobs, &j->link);
    c->job_threads++;
    return j;
}

/* ---- the interface ---- */

void worker_copies_submit(struct worker_copies *c, const struct msg_copy_task *m, struct copy_requester requester)
{
    struct slot *s = NULL;
    if (!m->name.n || m->name.n >= JOB_PATH_SIZE || m->action < JOB_ACTION_COPY || m->action > JOB_ACTION_DELETE)
        return requester.respond(requester.arg, -EINVAL, NULL);
    pthread_mutex_lock(&c->mutex);
    struct copy_job *j = c->stopping ? NULL : job_get(c, m->id);
    const int r = j ? slot_get(j, m, &s) : c->stopping ? -CV_STOPPING : -CV_BUSY;
    if (s) {
        if (!s->ended)
            slot_respond(s); /* an earlier driver may still wait for a response */
        assert(!s->requester.respond);
        s->requester = requester;
        s->requested_ms = clock_ms();
        s->task.allowed = m->allowed;
        if (s->ended)
            slot_respond(s);
    } else {
        requester.respond(requester.arg, r, NULL);
    }
    pthread_mutex_unlock(&c->mutex);
}

uint32_t worker_copies_cancel(struct worker_copies *c, const struct msg_copy_stop *m)
{
    uint32_t running = 0;
    pthread_mutex_lock(&c->mutex);
    struct copy_job *j = job_find(c, m->id);
    if (j) {
        j->closing = true;
        list_for_each_safe (e, &j->slots) {
            running += !list_entry(e, struct slot, link)->ended;
            slot_cancel(list_entry(e, struct slot, link), !m->keep);
        }
    }
    pthread_mutex_unlock(&c->mutex);
    return running;
}

struct worker_copies *worker_copies_new(const char *masters, const struct worker_options *options)
{
    struct worker_copies *c = malloc(sizeof(*c));
    if (!c)
        return NULL;
    *c = (struct worker_copies){.masters = masters,
                                .options = options,
                                .mutex = PTHREAD_MUTEX_INITIALIZER,
                                .changed = PTHREAD_COND_INITIALIZER};
    list_init(&c->jobs);
    return c;
}

void worker_copies_stop(struct worker_copies *c)
{
    pthread_mutex_lock(&c->mutex);
    c->stopping = true;
    for (const uint64_t until_ns = clock_ns() + TIDY_MS * NS_PER_MS; c->job_threads && clock_ns() < until_ns;)
        (void)thread_cond_wait(&c->changed, &c->mutex, until_ns);
    c->out_of_time = true;
    while (c->job_threads)
        pthread_cond_wait(&c->changed, &c->mutex);
    pthread_mutex_unlock(&c->mutex);
}

struct worker_copies *worker_copies_free(struct worker_copies *c)
{
    assert(!c || (!c->job_threads && !c->slot_count && !c->memory_bytes));
    free(c);
    return NULL;
}
