/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Drives the jobs that have a source and a destination: copy, export to a URI, and verify against one. It merges the
 * listings of both ends and gives each file that differs to a worker (worker/job/copy_task.h). No data passes through
 * the driver.
 *
 * The whole job fails if a store is unreachable for 32 files in a row.
 */
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/rpc/client_query.h"
#include "job/job_pass.h"
#include "job/job_walk.h"
#include "job/job_why.h"

#define FIRST_BYTES     (16ull << 20) /* the bytes that a task may read under a rate limit before it requests more */
#define PACE_MS         1000
#define LOST_IN_A_ROW   32
#define TRIES           3
#define UPLOADS_BYTES   (48u << 10) /* space for open uploads in the job's record; further uploads cannot be resumed */
#define STOP_REQUEST_MS 1000
#define STOP_WAIT_MS    3000
#define STOP_AGAIN_US   20000

enum { UNCHANGED = JOB_ACTION_DELETE + 1, LEFT_OUT }; /* actions that need no worker */

struct file {
    uint8_t action;
    const char *name; /* the path relative to source and destination; points into the item's path */
    struct job_entry from;
};

/* ---- comparing the two ends ---- */

static uint8_t action_for(const struct rec_job *job, const struct job_entry *from, const struct job_entry *to)
{
    if (!from)
        return JOB_ACTION_DELETE;
    if (from->type != UFS_FILE)
        return LEFT_OUT;
    if (!to || to->type != UFS_FILE || to->identity.size != from->identity.size)
        return JOB_ACTION_COPY;
    const bool same_etag =
        job_etag_is_checksum(from->identity.etag) && strcmp(from->identity.etag, to->identity.etag) == 0;
    if (job->kind == JOB_VERIFY)
        return job->flags & JOB_QUICK ? UNCHANGED : JOB_ACTION_COMPARE;
    /* Times are compared only if the destination has a mode. A bucket has none, and lists the time of the upload, which
     * may be equal by chance. */
    const bool same_time = to->mode && to->mtime_ns == from->mtime_ns;
    return (same_etag || same_time) && !(job->flags & JOB_CHECKSUM) ? UNCHANGED : JOB_ACTION_UPDATE;
}

static bool is_temporary(const char *name)
{
    const char *slash = strrchr(name, '/');
    return strncmp(slash ? slash + 1 : name, JOB_TEMPORARY, strlen(JOB_TEMPORARY)) == 0;
}

/* Adds the item for one name of the copy. `from` or `to` is NULL if that end has no such file. */
static int add_pair(struct job_pass *p, const struct job_listed *l, const char *below, const struct job_entry *from,
                    const struct job_entry *to)
{
    const struct rec_job *job = &p->began.job;
    const struct job_entry *seen = from ? from : to;
    if ((!from && !(job->flags & JOB_DELETE)) || is_temporary(below) ||
        !job_wants_file(p->spec, seen->identity.size, seen->mtime_ns))
        return 0;
    struct file *f cleanup(freep) = malloc(sizeof(*f));
    struct job_item *item =
        f ? job_item_new(l->number, from ? p->ends.from.shown : p->ends.to.shown, l->path, below) : NULL;
    if (!item)
        return -ENOMEM;
    *f = (struct file){action_for(job, from, to), item->listed, *seen};
    const bool differs = job->kind == JOB_VERIFY && f->action == JOB_ACTION_COPY;
    item->is_file = from && from->type == UFS_FILE;
    item->bytes = item->is_file ? from->identity.size : 0;
    item->data = take(f);
    if (differs)
        return job_listed_fail(p, item, -CV_COPY_DIFFERS, to ? "its copy has another size" : "it has no copy");
    if (from && from->type != UFS_FILE && (!to || to->type != from->type))
        return job_listed_fail(
            p, item, -EOPNOTSUPP,
            "not a regular file, so it is not copied: create it at the destination, or --exclude it");
    return job_run_add(p->run, item);
}

/* Moves a walk to its next entry. A failed listing stops the job, because the copy would take the unlisted names for
 * missing, and delete them. */
static int next_entry(struct job_pass *p, struct job_walk *w)
{
    char why[JOB_WHY_SIZE];
    int r = job_walk_next(w);
    if (r == -ENOENT && w->end == &p->ends.to)
        return 0;
    if (r < 0) {
        job_why(why, r, "list %.200s/%.150s", w->end->shown, w->name);
        job_run_stop(p->run, r, *w->why ? w->why : why);
    }
    return r;
}

static int add_trees(struct job_pass *p, const struct job_listed *l)
{
    struct job_walk from cleanup(job_walk_fini) = {}, to cleanup(job_walk_fini) = {};
    int r = job_walk_init(&from, &p->ends.from, p->spec, l->path, l->from.entry.inode, l->after);
    if (r == 0 && l->to.error == 0)
        r = job_walk_init(&to, &p->ends.to, p->spec, l->path, l->to.entry.inode, l->after);
    int has_from = r ? r : next_entry(p, &from), has_to = has_from < 0 ? 0 : next_entry(p, &to);
    while (r == 0 && min(has_from, has_to) >= 0 && (has_from || (has_to && p->began.job.flags & JOB_DELETE))) {
        const int order = !has_from ? 1 : !has_to ? -1 : strcmp(from.name, to.name);
        r = add_pair(p, l, order <= 0 ? from.name : to.name, order <= 0 ? &from.entry : NULL,
                     order >= 0 ? &to.entry : NULL);
        has_from = order <= 0 ? next_entry(p, &from) : has_from;
        has_to = order >= 0 ? next_entry(p, &to) : has_to;
    }
    return r ? r : min(min(has_from, has_to), 0);
}

static int add_listed(struct job_pass *p, const struct job_listed *l)
{
    if (l->from.error < 0)
        return job_listed_fail(p, job_item_new(l->number, p->ends.from.shown, l->path, ""), l->from.error, l->from.why);
    if (l->to.error < 0 && l->to.error != -ENOENT)
        return job_listed_fail(p, job_item_new(l->number, p->ends.to.shown, l->path, ""), l->to.error, l->to.why);
    if (l->from.entry.type == UFS_DIRECTORY)
        return add_trees(p, l);
    return job_wants_name(p->spec, l->path) ? add_pair(p, l, "", &l->from.entry, l->to.error ? NULL : &l->to.entry) : 0;
}

static int copy_walk(void *pass)
{
    struct job_pass *p = pass;
    struct job_paths whole = {};
    char why[JOB_WHY_SIZE];
    int r = job_ends_open(&p->ends, p->cv, &p->began.job, p->spec, why);
    if (r == 0 && p->ends.to.absent && p->began.job.kind != JOB_VERIFY && !(p->began.job.flags & JOB_DRY_RUN))
        r = job_ends_make(&p->ends, p->spec, why);
    if (r < 0)
        job_run_stop(p->run, r, why);
    r = r ? r : job_paths_add(&whole, p->ends.from.only);
    const struct text paths =
        p->spec->paths.n ? p->spec->paths : (struct text){(char *)whole.encoded.p, (uint32_t)whole.encoded.n};
    r = r ? r : job_listed_each(p, paths, &p->ends.from, &p->ends.to, add_listed);
    buf_fini(&whole.encoded);
    return r;
}

/* ---- open uploads: the job's record keeps them, so that another worker can continue them ---- */

/* Records an unfinished multipart upload in the job's record. An empty id removes the entry for that name. */
static void upload_note(struct job_pass *p, const struct rec_job_upload *upload)
{
    struct buf retained = {};
    pthread_mutex_lock(&p->mutex);
    const struct wire_list all = wire_list_of(&p->uploads, p->upload_count);
    p->upload_count = 0;
    rec_for_each (job_upload, u, &all)
        if (!text_equal(u.name, upload->name))
            p->upload_count += rec_job_upload_append(&retained, &u) == 0;
    if (upload->id.n && retained.n < UPLOADS_BYTES)
        p->upload_count += rec_job_upload_append(&retained, upload) == 0;
    buf_fini(&p->uploads);
    p->uploads = retained;
    pthread_mutex_unlock(&p->mutex);
}

/* Aborts a multipart upload. Afterwards, `why` is empty unless parts remain in the store. */
static int upload_abort(struct job_pass *p, const struct rec_job_upload *u, char why[JOB_WHY_SIZE])
{
    const struct ufs_write w = {.kind = UFS_WRITE_ABORT, .key = u->name, .upload_id = u->id};
    *why = '\0';
    return p->ends.to.ufs ? job_end_write(&p->ends.to, &w, why) : 0;
}

/* Finds the multipart upload that an earlier driver of the job left for this content, or gives "". Aborts an upload of
 * the same name that was for other content. */
static void upload_find(struct job_pass *p, const struct msg_copy_task *m, char id[UFS_UPLOAD_ID_MAX])
{
    char why[JOB_WHY_SIZE];
    *id = '\0';
    rec_for_each (job_upload, u, &p->began.job.uploads) {
        if (text_equal(u.name, m->name) && u.tag == m->tag)
            snprintf(id, UFS_UPLOAD_ID_MAX, TEXT_FMT, TEXT_ARG(u.id));
        else if (text_equal(u.name, m->name))
            (void)upload_abort(p, &u, why);
    }
}

/* Stops the job's tasks on the workers. Returns how many tasks still run. A worker that does not respond cancels its
 * tasks when nobody polls them. */
static uint32_t stop_tasks(struct job_pass *p, bool keep)
{
    const struct msg_copy_stop m = {.id = p->began.job.id, .keep = keep};
    uint32_t running = 0;
    for (unsigned i = 0; i < p->map.count; i++) {
        struct buf body cleanup(buf_fini) = {};
        struct msg_copy_stop_response a;
        if (p->map.members[i].up &&
            client_query_worker(p->cv, p->map.members[i].worker, MSG_copy_stop, msg_copy_stop_desc(), &m, NULL, 0,
                                STOP_REQUEST_MS, &body) == 0 &&
            msg_copy_stop_response_decode(body.p, body.n, &a) == 0)
            running += a.running;
    }
    return running;
}

void job_copy_stop(struct job_pass *p, bool keep, int (*left)(const struct rec_job_note *note, void *arg), void *arg)
{
    const struct wire_list uploads = wire_list_of(&p->uploads, p->upload_count);
    char why[JOB_WHY_SIZE];
    for (const uint64_t until_ms = clock_ms() + STOP_WAIT_MS; stop_tasks(p, keep) && clock_ms() < until_ms;)
        usleep(STOP_AGAIN_US);
    if (keep || !uploads.count)
        return;
    if (!p->ends.loop)
        /* The result is ignored: the source may fail to open, but aborting the uploads needs only the destination. */
        (void)job_ends_open(&p->ends, p->cv, &p->began.job, p->spec, why);
    rec_for_each (job_upload, u, &uploads) {
        struct buf path cleanup(buf_fini) = {};
        const int r = upload_abort(p, &u, why) ?: -ECANCELED;
        if (*why && buf_printf(&path, "%s/" TEXT_FMT, p->ends.to.shown, TEXT_ARG(u.name)) >= 0)
            (void)left(&(struct rec_job_note){(uint32_t)-r, {(char *)path.p, (uint32_t)path.n}, text_of(why)}, arg);
    }
    p->uploads.n = p->upload_count = 0;
}

/* ---- one file --------------------------------------------------------------------------------------------------- */

struct task {
    struct msg_copy_task request;
    struct msg_copy_task_response response;
    struct job_call call;
    uint64_t worker;
    uint64_t paid, counted; /* bytes that were charged to the rate limit, and bytes that are shown as done */
    char upload[UFS_UPLOAD_ID_MAX];
};

/* Returns the tag of a source file: a hash of its path and version. Every job computes the same tag for the same
 * content, so a later copy recognises the file at the destination. */
static uint64_t tag_of(const struct job_item *item, const struct job_entry *e)
{
    const char *etag = e->identity.etag;
    const uint64_t time = job_etag_is_checksum(etag) ? 0 : e->mtime_ns ^ hash_u64(e->identity.mtime_ns);
    const uint64_t place = hash_bytes(e->inode, item->path, strlen(item->path));
    return hash_bytes(hash_u64(hash_u64(place + e->identity.size) + time), etag, strlen(etag)) | 1;
}

/* Raises the bytes that a copy task may read to `wanted`, if the job's rate limit allows that within wait_ms. For a
 * running task the caller keeps wait_ms short, because the task must be polled regularly. */
static int grant_bytes(struct job_pass *p, struct task *t, uint64_t wanted, uint32_t wait_ms)
{
    const bool limited = job_run_limit(p->run);
    int r = limited && wanted > t->paid ? job_run_pace(p->run, wanted - t->paid, wait_ms) : 0;
    if (r == 0)
        t->paid = max(t->paid, wanted);
    t->request.allowed = limited ? t->paid : UINT64_MAX;
    return r == -EAGAIN ? 0 : r;
}

static void receive_progress(struct job_pass *p, struct job_item *item, struct task *t)
{
    const struct msg_copy_task_response *a = &t->response;
    const uint64_t bytes = max(t->counted, min(a->bytes, t->request.from.size));
    job_run_count(p->run, item, &(struct rec_job_counters){.bytes = bytes - t->counted});
    t->counted = bytes;
    if (!text_equal(a->upload, text_of(t->upload))) {
        snprintf(t->upload, sizeof(t->upload), TEXT_FMT, TEXT_ARG(a->upload));
        upload_note(p, &(struct rec_job_upload){t->request.name, t->request.tag, a->upload});
    }
}

/* Runs a task on a worker, and polls it until it ends. A file of the namespace goes to the worker that caches its
 * first block. A new driver picks the same worker, and adopts the task. */
static int task_follow(struct job_pass *p, struct job_item *item, struct task *t)
{
    const uint64_t key =
        t->request.from.inode ? t->request.from.inode : hash_bytes(0, t->request.name.p, t->request.name.n);
    const struct msg_copy_task_response *a = &t->response;
    t->paid = 0;
    int r = grant_bytes(p, t, min(t->request.from.size, (uint64_t)FIRST_BYTES), UINT32_MAX);
    while (r == 0) {
        t->request.upload = text_of(t->upload);
        r = *client_thread.give_up ? -ECANCELED : job_workers_call_owner(p, key, 0, &t->worker, &t->call);
        if (r == -CV_BUSY) { /* the worker is at its limit of tasks */
            r = 0;
        } else if (r == 0) {
            receive_progress(p, item, t);
            if (a->ended)
                break;
            r = grant_bytes(p, t, a->wanted, PACE_MS);
        }
    }
    if (r < 0) {
        t->response = (struct msg_copy_task_response){.reason = TEXT("")};
        return r;
    }
    job_run_refund(p->run, t->paid - min(t->paid, a->wanted));
    job_run_count(p->run, item,
                  &(struct rec_job_counters){
                      .moved_bytes = a->moved_bytes, .server_bytes = a->server_bytes, .unchanged = a->unchanged});
    return -(int)a->error;
}

/* Returns whether the error is transient: the loss of a master or of another worker causes it, or damage in transit. */
static bool is_transient(int r)
{
    return r == -CV_STOPPING || r == -CV_DEADLINE || r == -CV_SESSION_ENDED || r == -CV_UNREACHABLE ||
           r == -CV_CLOSED || r == -CV_NO_WORKER || r == -CV_BAD_CHECKSUM || r == -CV_WRITES_LOST ||
           r == -CV_ACK_LOST || r == -ESTALE;
}

/* Returns whether the whole job should fail, so that a million files do not fail one by one, each after its retries. */
static bool should_fail_job(struct job_pass *p, int r)
{
    if (r == -CV_UNREACHABLE || r == -CV_DEADLINE || r == -EROFS || r == -CV_READ_ONLY_MOUNT)
        return ++p->lost_in_a_row >= LOST_IN_A_ROW;
    p->lost_in_a_row = 0;
    return false;
}

/* Returns true only the first time that it gets this text. So a remark, such as that the destination cannot store some
 * attribute, is recorded for one file only. That leaves space for failures in the job's record. */
static bool is_new_remark(struct job_pass *p, const char *text)
{
    const uint64_t hash = hash_bytes(0, text, strlen(text)) | 1;
    for (size_t i = 0; i < array_size(p->remarks); i++) {
        uint64_t there = 0;
        if (atomic_compare_exchange_strong(&p->remarks[i], &there, hash) || there == hash)
            return !there;
    }
    return false;
}

static int task_run(struct job_pass *p, struct job_item *item, const struct file *f, bool *ret_unchanged)
{
    const struct job_entry *e = &f->from;
    struct task t = {
        .request = {.id = p->began.job.id,
                    .name = text_of(f->name),
                    .action = f->action,
                    .tag = tag_of(item, e),
                    .from = {e->inode, item->bytes, text_of(e->identity.etag), e->identity.mtime_ns, e->mtime_ns,
                             e->mode, e->uid, e->gid}},
        .call = {MSG_copy_task, &t.request, &t.response},
    };
    char why[JOB_WHY_SIZE];
    upload_find(p, &t.request, t.upload);
    int r = task_follow(p, item, &t);
    for (unsigned i = 1; is_transient(r) && i < TRIES && !job_run_wait(p->run, PACE_MS); i++)
        r = task_follow(p, item, &t);
    snprintf(why, sizeof(why), TEXT_FMT, TEXT_ARG(t.response.reason));
    if (should_fail_job(p, r))
        job_run_stop(p->run, r, why);
    else if (r < 0 || (*why && is_new_remark(p, why)))
        job_run_note(p->run, item, r, "%s", why);
    *ret_unchanged = t.response.unchanged;
    job_call_fini(&t.call);
    return r;
}

static int copy_begin(void *pass, struct job_item *item)
{
    struct job_pass *p = pass;
    const struct file *f = item->data;
    const bool dry = p->began.job.flags & JOB_DRY_RUN, deletes = f->action == JOB_ACTION_DELETE;
    bool unchanged = false;
    if (f->action == UNCHANGED || f->action == LEFT_OUT) {
        job_run_count(
            p->run, item,
            &(struct rec_job_counters){.unchanged = f->action == UNCHANGED, .left_out = f->action == LEFT_OUT});
        return 0;
    }
    int r = !dry || f->action == JOB_ACTION_UPDATE ? task_run(p, item, f, &unchanged) : 0;
    if (r < 0 || unchanged)
        return r;
    job_run_count(p->run, item, &(struct rec_job_counters){.deleted = deletes, .moved_bytes = dry ? item->bytes : 0});
    return dry ? job_run_note(p->run, item, 0, deletes ? "delete" : "copy") : 0;
}

const struct job_steps job_copy_steps = {.walk = copy_walk, .begin = copy_begin};
