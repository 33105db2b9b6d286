/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes over jobs that need a driver, and drives each on a thread. A worker drives at most 8 jobs, and shares those
 * places evenly among client keys and users. After a takeover, only the counts `files`, `bytes` and `failed` stay
 * exact. Without workers, a detached job waits.
 */
#include "worker/job/worker_jobs.h"

#include <assert.h>
#include <pthread.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "client/rpc/client_thread.h"
#include "job/job_drive.h"
#include "worker/job/job_session.h"

#define LIST_MS     2000
#define YIELD_MS    1000 /* a job waits this long for a worker with a free place, before another job must give way */
#define HANDOVER_MS 2000 /* a stopping worker waits at most this long for the masters */

struct driven {
    struct list link;
    struct worker_jobs *all;
    uint64_t id, version, owner;
    pthread_t thread;
    _Atomic bool ended, yields; /* yields: the job gives its place to another owner's job */
};

/* Since when this worker has seen a job at this version. */
struct sighting {
    uint64_t id, version, since_ms;
};

struct worker_jobs {
    struct loop *loop;
    struct worker_master *master;
    const struct worker_options *options;
    const char *name;
    struct buf masters;
    struct worker_copies *copies;
    struct list driven;
    unsigned driven_count;
    struct buf sightings;
    struct worker_call call;
    bool listing, list_again;
    struct loop_job wake;
    _Atomic bool woken, stopping, give_up;
};

/* ---- a driver's thread ------------------------------------------------------------------------------------------ */

static enum job_wish on_tick(void *arg, const struct rec_job *now)
{
    const struct driven *d = arg;
    return d->all->stopping || d->yields ? JOB_HAND_OVER : JOB_GO_ON;
}

/* Fail a job whose key is revoked or expired, since nobody could drive it again. */
static int end_without_key(struct curvine *cv, struct rec_job *job, int error)
{
    job->state = JOB_FAILED;
    job->driver = 0;
    job->error = (uint32_t)-error;
    job->reason = text_of(cv_error_text(error));
    job->ended_ns = clock_wall_ns();
    return job_record_put(cv, job, 0, (struct text){});
}

static int claim_and_drive(struct driven *d, struct curvine **cv)
{
    struct job_record record cleanup(job_record_fini) = {};
    struct rec_job *job = &record.job;
    int r = job_record_get(*cv, d->id, &record);
    if (r < 0 || job->version != d->version)
        return r;
    const bool orphan = job->driver;
    job_claim(job, d->all->name);
    r = job_record_put(*cv, job, 0, (struct text){});
    if (r < 0)
        return r == -CV_CONFLICT ? 0 : r; /* a conflict means that another worker has claimed the job first */
    r = job_session_take_job((char *)d->all->masters.p, d->all->options, job, cv);
    if (r < 0)
        return r == -CV_KEY_REVOKED || r == -CV_KEY_EXPIRED ? end_without_key(*cv, job, r) : r;
    log_info("job %llu (%s): %s", (unsigned long long)d->id, job_kind_name(job->kind),
             orphan ? "taking over from a silent driver" : "driving it");
    r = job_drive(&(struct job_driver){.cv = *cv, .tick = on_tick, .arg = d}, &record, NULL);
    if (r == 0)
        log_info("job %llu: %s, with %llu files done and %llu failed", (unsigned long long)d->id,
                 job_state_name(job->state), (unsigned long long)job->now.files, (unsigned long long)job->now.failed);
    return r;
}

static void *drive(void *arg)
{
    struct driven *d = arg;
    struct curvine *cv = NULL;
    client_thread.give_up = &d->all->give_up;
    int r = job_session_open((char *)d->all->masters.p, &cv);
    r = r ? r : claim_and_drive(d, &cv);
    if (r < 0)
        log_warn(r, "drive job %llu, leaving it to the next driver", (unsigned long long)d->id);
    curvine_close(cv);
    d->ended = true;
    if (r == 0)
        worker_jobs_wake(d->all); /* this worker no longer drives the job, so a waiting job may start */
    return NULL;
}

/* ---- on the loop ------------------------------------------------------------------------------------------------ */

/* A job's owner is its key, or else its user. */
static uint64_t owner_of(const struct rec_job *job)
{
    return job->holder ?: job->uid;
}

static unsigned places_of(struct worker_jobs *j, uint64_t owner)
{
    unsigned count = 0;
    list_for_each (e, &j->driven)
        count += list_entry(e, struct driven, link)->owner == owner;
    return count;
}

static bool is_driven(struct worker_jobs *j, uint64_t id)
{
    list_for_each (e, &j->driven)
        if (list_entry(e, struct driven, link)->id == id)
            return true;
    return false;
}

static bool driven_start(struct worker_jobs *j, const struct rec_job *job)
{
    struct driven *d cleanup(freep) = j->driven_count < bound(worker_jobs) ? malloc(sizeof(*d)) : NULL;
    if (!d)
        return false;
    *d = (struct driven){.all = j, .id = job->id, .version = job->version, .owner = owner_of(job)};
    if (thread_spawn("job", 0, drive, d, &d->thread) != 0)
        return false;
    list_push_back(&j->driven, &take(d)->link);
    j->driven_count++;
    return true;
}

/* Make this worker free to drive a job of `owner`: the owner with the most jobs driven here hands over its newest job.
 * That happens only if it has at least two more than `owner`. */
static void make_place(struct worker_jobs *j, uint64_t owner)
{
    struct driven *chosen = NULL;
    unsigned most = places_of(j, owner) + 2;
    list_for_each (e, &j->driven) {
        struct driven *d = list_entry(e, struct driven, link);
        if (d->yields)
            return;
        if (places_of(j, d->owner) >= most) {
            most = places_of(j, d->owner);
            chosen = d;
        }
    }
    if (chosen)
        chosen->yields = true;
}

static void reap(struct worker_jobs *j)
{
    list_for_each_safe (e, &j->driven) {
        struct driven *d = list_entry(e, struct driven, link);
        if (!d->ended)
            continue;
        pthread_join(d->thread, NULL);
        list_remove(e);
        free(d);
        j->driven_count--;
    }
}

/* Returns since when this worker has known the job at its present version. Uses our own clock, so that the clocks of
 * two hosts are never compared. */
static struct sighting sighting_of(const struct worker_jobs *j, const struct rec_job *job)
{
    const struct sighting *before = (const struct sighting *)j->sightings.p;
    for (size_t i = 0; i < j->sightings.n / sizeof(*before); i++)
        if (before[i].id == job->id && before[i].version == job->version)
            return before[i];
    return (struct sighting){job->id, job->version, clock_ms()};
}

static uint64_t waited_ms(const struct worker_jobs *j, const struct rec_job *job)
{
    const uint64_t since_ms = sighting_of(j, job).since_ms;
    return clock_ms() - since_ms;
}

/* Returns the oldest waiting job of the owner with the fewest jobs driven here. Its id is 0 if none waits. */
static struct rec_job next_to_drive(struct worker_jobs *j, const struct wire_list *jobs)
{
    struct rec_job next = {};
    rec_for_each (job, job, jobs)
        if (job.kind < JOB_KINDS && (!job.driver || waited_ms(j, &job) >= JOB_LEASE_MS) && !is_driven(j, job.id) &&
            (!next.id || places_of(j, owner_of(&job)) < places_of(j, owner_of(&next))))
            next = job;
    return next;
}

static void fill_places(struct worker_jobs *j, const struct wire_list *jobs)
{
    struct rec_job next;
    do
        next = next_to_drive(j, jobs);
    while (next.id && driven_start(j, &next));
    if (next.id && waited_ms(j, &next) >= YIELD_MS)
        make_place(j, owner_of(&next));
}

/* Handle the list of active jobs. After a failure the timeouts of silent drivers restart, since a driver could not
 * reach the masters either. */
static void on_listed(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct worker_jobs *j = container_of(call, struct worker_jobs, call);
    struct msg_job_list_response a = {};
    struct buf sightings = {};
    assert(j->listing);
    j->listing = false;
    if (j->stopping)
        return;
    if (result == 0)
        (void)msg_job_list_response_decode(f->body, f->header.body_len, &a);
    reap(j);
    rec_for_each (job, job, &a.jobs) {
        const struct sighting s = sighting_of(j, &job);
        (void)buf_append(&sightings, &s, sizeof(s));
    }
    buf_fini(&j->sightings);
    j->sightings = sightings;
    fill_places(j, &a.jobs);
    if (j->list_again)
        worker_jobs_wake(j);
}

static void on_wake(struct loop_job *wake)
{
    struct worker_jobs *j = container_of(wake, struct worker_jobs, wake);
    j->woken = false;
    j->list_again = j->listing;
    if (j->listing || j->stopping)
        return;
    j->listing = true;
    worker_master_call(j->master, &j->call, MSG_job_list, msg_job_list_desc(), &(struct msg_job_list){.active = 1},
                       clock_ns() + LIST_MS * NS_PER_MS);
}

void worker_jobs_wake(struct worker_jobs *j)
{
    if (!j->stopping && !atomic_exchange(&j->woken, true))
        loop_post(j->loop, &j->wake);
}

/* ---- beginning and end ------------------------------------------------------------------------------------------ */

int worker_jobs_new(struct loop *loop, struct worker_master *master, const struct cluster_options *cluster,
                    const struct worker_options *options, const char *name, struct worker_jobs **ret)
{
    struct worker_jobs *j = malloc(sizeof(*j));
    if (!j)
        return -ENOMEM;
    *j = (struct worker_jobs){
        .loop = loop, .master = master, .options = options, .name = name, .call.done = on_listed, .wake.run = on_wake};
    list_init(&j->driven);
    int r = job_session_masters(cluster, &j->masters);
    j->copies = r ? NULL : worker_copies_new((char *)j->masters.p, options);
    if (!j->copies) {
        worker_jobs_free(j);
        return -ENOMEM;
    }
    *ret = j;
    return 0;
}

struct worker_copies *worker_jobs_copies(struct worker_jobs *j)
{
    return j->copies;
}

static int stop_here(void *arg)
{
    struct worker_jobs *j = arg;
    j->stopping = true;
    reap(j);
    return (int)j->driven_count;
}

void worker_jobs_stop(struct worker_jobs *j)
{
    for (const uint64_t began_ms = clock_ms(); loop_call(j->loop, stop_here, j) > 0; usleep(10000))
        j->give_up = clock_ms() - began_ms > HANDOVER_MS;
    worker_copies_stop(j->copies);
}

struct worker_jobs *worker_jobs_free(struct worker_jobs *j)
{
    if (!j)
        return NULL;
    assert(!j->driven_count && list_empty(&j->driven));
    worker_copies_free(j->copies);
    buf_fini(&j->masters);
    buf_fini(&j->sightings);
    free(j);
    return NULL;
}
