/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names and deletes the temporary files of writes to HDFS. Such a file lies beside its key, so that it inherits the
 * group and the ACL of that directory. Its name has the write's tag, by which a sweep finds it. The name also has a
 * random number, so a late request of one attempt never touches the file of another.
 */
#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "ufs/hdfs/hdfs_write.h"
#include "ufs/ufs_text.h"

#define DELETE_MS  5000 /* the time in which a failed write may delete its temporary file */
#define START_SIZE 64

/* Returns the length of the key's directory, with its final '/'. */
static int directory_length(const struct hdfs_write *x)
{
    const char *slash = strrchr(x->job.key, '/');
    return slash ? (int)(slash + 1 - x->job.key) : 0;
}

/* A symlink becomes a file that holds its target, which UFS_SYMLINK_XATTR repeats. */
void hdfs_temporary_name(struct hdfs_write *x)
{
    struct text target = x->w->attributes.target;
    x->litter = hdfs_path(&x->file, "%.*s" UFS_TEMPORARY "%016" PRIx64 ".new", directory_length(x), x->job.key,
                          x->w->tag, random_u64());
    if (target.n) {
        x->body.source = ufs_memory_source_init(&x->memory, target.p);
        x->body.size = x->w->size = target.n;
    }
    hdfs_next(&x->job, 0);
}

/* ---- at the end of a write ---- */

static void send_delete(struct web_job *web);

static void on_deleted(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    x->may_appear &= r < 0 || !json_is_true(json_object_get(j->json, "boolean"));
    j->web.again = send_delete;
    j->web.attempts = (unsigned)x->at++;
    if (r == 0 && x->may_appear && web_job_retry(&j->web))
        return;
    web_job_end(&j->web, r);
}

static void send_delete(struct web_job *web)
{
    struct hdfs_write *x = container_of(web, struct hdfs_write, job.web);
    hdfs_argument(&x->job, "recursive", "true");
    hdfs_call(&x->job, "DELETE", x->litter, on_deleted);
}

static bool is_interruption(int result)
{
    return result == -ECANCELED || result == -CV_UNREACHABLE || result == -CV_DEADLINE;
}

static void end_after_delete(struct web_job *web, int r)
{
    struct hdfs_write *x = container_of(web, struct hdfs_write, job.web);
    if (x->result < 0 && x->w->in_doubt) /* write-back then returns to the key later, and sweeps */
        *x->w->in_doubt |= x->may_appear || is_interruption(r);
    x->op->deadline_ns = x->caller.deadline_ns;
    x->op->response_ms = x->caller.response_ms;
    x->op->watch = x->caller.watch;
    x->op->transient = x->caller.transient;
    web_job_end(web, hdfs_restore(x));
}

static void ignore_cancel(struct ufs_op *op)
{
}

/* Gives a failed write a new, short deadline for deleting its temporary file. Its own deadline may have passed, or it
 * was cancelled. */
static void allow_delete(struct hdfs_write *x)
{
    x->op->deadline_ns = clock_ns() + DELETE_MS * NS_PER_MS;
    x->op->response_ms = 0;
    x->op->watch = NULL;
    x->op->cancel = ignore_cancel;
    x->job.web.cancelled = false;
}

void hdfs_temporary_delete(struct web_job *web, int result)
{
    struct hdfs_write *x = container_of(web, struct hdfs_write, job.web);
    const struct ufs_op *op = x->op;
    if (!x->litter || (x->deletes_key && is_interruption(result)))
        return web_job_end(web, result);
    /* A DataNode creates the file when it gets to the request, even if we have closed the connection by then. So the
     * DELETE is repeated until it finds the file. */
    x->may_appear = web->redirects && web->http.began_ns && web->http.result < 0;
    x->caller = (typeof(x->caller)){op->deadline_ns, op->response_ms, op->watch, op->transient};
    x->at = 0;
    hdfs_keep(x, result);
    if (result < 0)
        allow_delete(x);
    web->before_end = end_after_delete;
    hdfs_call_clear(&x->job);
    send_delete(web);
}

/* ---- after a writer was killed ---- */

static void on_swept(struct hdfs_job *j, int r)
{
    if (r == 0 && json_is_true(json_object_get(j->json, "boolean")))
        hdfs_temporary_sweep(hdfs_write_of(j));
    else
        hdfs_next(j, r);
}

static void on_listed(struct hdfs_job *j, int r)
{
    struct hdfs_write *x = hdfs_write_of(j);
    const json_t *list = hdfs_statuses(j->json);
    char start[START_SIZE];
    /* Hadoop before 2.9 has no listing in batches. */
    if (j->web.http.status == 400 && strcmp(j->operation, "LISTSTATUS") != 0)
        return hdfs_call(j, "LISTSTATUS", j->path, on_listed);
    snprintf(start, sizeof(start), UFS_TEMPORARY, x->w->tag);
    for (size_t i = 0; r == 0 && i < json_array_size(list); i++) {
        const char *name = hdfs_text(json_array_get(list, i), "pathSuffix");
        if (ufs_begins(name, start))
            return hdfs_call(j, "DELETE", hdfs_path(&x->other, "%.*s%s", directory_length(x), j->key, name), on_swept);
    }
    hdfs_next(j, r == -ENOENT || r == -ENOTDIR ? 0 : r);
}

/* Deletes the temporary files that writes with this tag have left. It lists one batch of the directory, starting at
 * their common prefix, so a large directory costs no more than a small one. */
void hdfs_temporary_sweep(struct hdfs_write *x)
{
    hdfs_argument(&x->job, "startafter", UFS_TEMPORARY, x->w->tag);
    hdfs_call(&x->job, "LISTSTATUS_BATCH", hdfs_path(&x->other, "%.*s", directory_length(x), x->job.key), on_listed);
}
