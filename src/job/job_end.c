/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the source and the destination of a copy job, and wraps the operations of their stores in blocking calls
 * (job_end.h). */
#include "job/job_end.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/os/this_cluster.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"

#define DEADLINE_MS_MIN 120000u
#define FILE_THREADS    16

struct job_entry job_entry_of_attr(const struct curvine_attr *a)
{
    return (struct job_entry){
        .type = S_ISREG(a->mode)   ? UFS_FILE
                : S_ISDIR(a->mode) ? UFS_DIRECTORY
                                   : UFS_OTHER,
        .identity = {.size = a->size, .mtime_ns = a->version},
        .inode = a->inode,
        .mtime_ns = a->mtime_ns,
        .mode = a->mode & ALLPERMS,
        .uid = a->uid,
        .gid = a->gid,
    };
}

struct job_entry job_entry_of_object(const struct ufs_entry *e)
{
    return (struct job_entry){
        .type = e->type,
        .identity = e->identity,
        .mtime_ns = e->mtime_ns ? (uint64_t)store_time_ns(e->mtime_ns) : e->identity.mtime_ns,
        .mode = e->mode & ALLPERMS,
        .uid = e->uid,
        .gid = e->gid,
        .unfinished = e->unfinished,
        .tag = e->tag,
        .metadata = e->metadata,
    };
}

bool job_etag_is_checksum(const char *etag)
{
    const size_t md5_digits = 32, n = strspn(etag, "0123456789abcdefABCDEF");
    return n == md5_digits && strspn(etag, "0") < n && (!etag[n] || etag[n] == '-');
}

/* ---- waiting for a store ---------------------------------------------------------------------------------------- */

/* One blocking call to a store: a write if `write` is set, or else a listing if each() is set, or else a stat. */
struct call {
    struct ufs_op op;
    struct loop_job job;
    struct ufs *ufs;
    const struct ufs_write *write;
    const char *key, *after;
    uint32_t max;
    int (*each)(const struct ufs_entry *entry, void *arg);
    void *arg;
    struct buf *xattrs; /* receives the extended attributes in a stat */
    sem_t ended;
};

static void call_done(struct ufs_op *op)
{
    struct call *c = container_of(op, struct call, op);
    if (op->result == 0 && c->xattrs && op->entry.xattrs.n)
        op->result = buf_append(c->xattrs, op->entry.xattrs.p, op->entry.xattrs.n);
    sem_post(&c->ended);
}

static int call_entry(struct ufs_op *op, const struct ufs_entry *entry)
{
    struct call *c = container_of(op, struct call, op);
    return c->each(entry, c->arg);
}

static void call_start(struct loop_job *job)
{
    struct call *c = container_of(job, struct call, job);
    if (c->write)
        ufs_write(c->ufs, &c->op, c->write, call_done);
    else if (c->each)
        ufs_list(c->ufs, &c->op, text_of(c->key), text_of(c->after), c->max, true, call_entry, call_done);
    else
        ufs_stat(c->ufs, &c->op, text_of(c->key), call_done);
}

static int call_cancel(void *op)
{
    ufs_cancel(op);
    return 0;
}

uint32_t job_deadline_ms(const struct curvine *cv)
{
    return max(cv ? client_timeout_ms(cv) : 0, DEADLINE_MS_MIN);
}

static bool has_time(struct ufs_watch *watch)
{
    return clock_ns() < watch->progress_ns + container_of(watch, struct job_watch, watch)->deadline_ms * NS_PER_MS;
}

struct ufs_watch *job_watch_init(struct job_watch *w, const struct job_end *e)
{
    *w = (struct job_watch){{clock_ns(), has_time}, job_deadline_ms(e->cv)};
    return &w->watch;
}

static int call_store(const struct job_end *e, struct call *c, char *why)
{
    struct job_watch watch;
    c->op.watch = job_watch_init(&watch, e);
    c->op.response_ms = watch.deadline_ms;
    c->ufs = e->ufs;
    c->job.run = call_start;
    c->op.deadline_ns = clock_ns() + watch.deadline_ms * NS_PER_MS;
    sem_init(&c->ended, 0, 0);
    loop_post(e->loop, &c->job);
    client_thread_wait(e->loop, &c->ended, call_cancel, &c->op);
    sem_destroy(&c->ended);
    c->op.watch = NULL;
    /* A successful abort keeps its message too, because that reports the parts that remain in the store. */
    const bool aborts = c->write && c->write->kind == UFS_WRITE_ABORT;
    snprintf(why, JOB_WHY_SIZE, "%s", c->op.result < 0 || aborts ? c->op.message : "");
    return c->op.result;
}

int job_end_xattrs(const struct job_end *e, const char *name, struct buf *list, char *why)
{
    struct call c = {.key = name, .xattrs = list, .op.attributes = true};
    return call_store(e, &c, why) ?: c.op.entry.has_acl;
}

int job_end_write(const struct job_end *e, const struct ufs_write *w, char *why)
{
    return call_store(e, &(struct call){.write = w}, why);
}

int job_end_list(const struct job_end *e, const char *prefix, const char *after, struct ufs_cursor *cursor,
                 uint32_t max, int (*each)(const struct ufs_entry *entry, void *arg), void *arg, char *why)
{
    struct call c = {.key = prefix, .after = after, .max = max, .each = each, .arg = arg, .op.cursor = cursor};
    int r = call_store(e, &c, why);
    return r < 0 ? r : c.op.more;
}

int job_end_path(const struct job_end *e, const char *name, char path[JOB_PATH_SIZE])
{
    if (e->absent)
        return -ENOENT;
    return snprintf(path, JOB_PATH_SIZE, "%s%s%s", e->shown + 1, *name ? "/" : "", name) < JOB_PATH_SIZE
               ? 0
               : -ENAMETOOLONG;
}

static int stat_object(const struct job_end *e, const char *name, struct job_entry *ret, char *why)
{
    struct call c = {.key = name, .op.entry.type = UFS_DIRECTORY};
    int r = *name ? call_store(e, &c, why) : 0;
    if (r == 0)
        *ret = job_entry_of_object(&c.op.entry);
    return r;
}

int job_end_stat(const struct job_end *e, const char *name, struct job_entry *ret, char *why)
{
    char path[JOB_PATH_SIZE];
    struct curvine_attr attr;
    *why = '\0';
    if (e->ufs)
        return stat_object(e, name, ret, why);
    int r = job_end_path(e, name, path);
    r = r ? r : curvine_stat(e->cv, path, *name ? 0 : CURVINE_FOLLOW, &attr);
    if (r == 0)
        *ret = job_entry_of_attr(&attr);
    return r;
}

/* ---- opening and closing ---------------------------------------------------------------------------------------- */

struct opening {
    struct job_end *end;
    const struct wire_list *params;
    char *why;
    sem_t closed;
};

static int open_here(void *arg)
{
    struct opening *o = arg;
    struct ufs_param *params cleanup(freep) = calloc(o->params->count + 1, sizeof(*params));
    char *texts cleanup(freep) =
        malloc(o->params->bytes + 1); /* enough for the terminating zeros, which replace the encoded lengths */
    char *at = texts;
    unsigned n = 0;
    if (!params || !texts)
        return -ENOMEM;
    rec_for_each (attachment_param, p, o->params) {
        params[n].name = at;
        at += sprintf(at, TEXT_FMT, TEXT_ARG(p.name)) + 1;
        params[n++].value = at;
        at += sprintf(at, TEXT_FMT, TEXT_ARG(p.value)) + 1;
    }
    return ufs_open(o->end->loop, o->end->shown, params, n, &o->end->ufs, o->why, JOB_WHY_SIZE);
}

static void on_closed(void *closed)
{
    sem_post(closed);
}

static int close_here(void *arg)
{
    struct opening *o = arg;
    ufs_close(take(o->end->ufs), on_closed, &o->closed);
    return 0;
}

static void end_close(struct job_end *e)
{
    struct opening o = {.end = e};
    if (!e->ufs)
        return;
    sem_init(&o.closed, 0, 0);
    loop_call(e->loop, close_here, &o);
    while (sem_wait(&o.closed) < 0)
        ;
    sem_destroy(&o.closed);
}

static bool is_store(const struct rec_job_end *given)
{
    return given->place.n && given->place.p[0] != '/';
}

static int end_open(struct job_end *e, const struct rec_job_end *given, char *why)
{
    snprintf(e->shown, sizeof(e->shown), "%s" TEXT_FMT, is_store(given) ? "" : ":", TEXT_ARG(given->place));
    return is_store(given) ? loop_call(e->loop, open_here, &(struct opening){e, &given->params, why}) : 0;
}

static int note_entry(const struct ufs_entry *entry, void *any)
{
    *(bool *)any = true;
    return 0;
}

/* Returns 1 if the copy's source `e` is a directory. Returns 0 if it may be a file, and so must be looked up in its
 * parent directory. */
static int is_directory(const struct job_end *e, char *why)
{
    struct job_entry entry = {};
    bool any = false;
    int r = e->ufs ? job_end_list(e, "", "", NULL, 1, note_entry, &any, why) : job_end_stat(e, "", &entry, why);
    return r < 0 ? r : any || entry.type == UFS_DIRECTORY;
}

/* Opens the source of a copy. For a single file, opens its directory and puts the file's name in `only`. */
static int source_open(struct job_end *e, const struct rec_job_end *given, char *why)
{
    struct rec_job_end parent = *given;
    struct job_entry entry;
    int r = end_open(e, given, why);
    r = r ? r : is_directory(e, why);
    const char *slash = strrchr(e->shown, '/'), *scheme_end = strstr(e->shown, "://");
    const bool is_top = !slash || !slash[1] || (is_store(given) && scheme_end && slash == scheme_end + 2);
    if (is_top || (r != 0 && r != -ENOENT && r != -ENOTDIR && r != -EOPNOTSUPP))
        return min(r, 0);
    parent.place.n -= (uint32_t)(stpcpy(e->only, slash + 1) - e->only);
    end_close(e);
    r = end_open(e, &parent, why);
    r = r ? r : job_end_stat(e, e->only, &entry, why);
    if (r == -ENOENT)
        snprintf(why, JOB_WHY_SIZE, "there is nothing at %.200s%.200s", e->shown, e->only);
    if (r < 0 || entry.type != UFS_DIRECTORY)
        return r;
    e->only[0] = '\0'; /* the source is no file, so treat it as an empty directory */
    end_close(e);
    return end_open(e, given, why);
}

static int start_loop(struct job_ends *e)
{
    int r =
        loop_new(&(struct loop_options){.name = "job", .file_threads = FILE_THREADS}, &e->loop) ?: loop_start(e->loop);
    if (r < 0)
        e->loop = loop_free(e->loop);
    e->from.loop = e->to.loop = e->loop;
    return r;
}

int job_ends_open_store(struct job_ends *e, const struct rec_job_end *store, char *why)
{
    *why = '\0';
    return start_loop(e) ?: end_open(&e->to, store, why);
}

int job_ends_open(struct job_ends *e, struct curvine *cv, const struct rec_job *job, const struct rec_job_spec *spec,
                  char *why)
{
    *why = '\0';
    if ((is_store(&spec->from) || is_store(&spec->to)) && !(job->flags & JOB_STORES))
        return -EPERM;
    if (!spec->from.place.n || !spec->to.place.n)
        return -EINVAL;
    if (cv && uuid_is_none(this_cluster()))
        this_cluster_set(client_cluster(cv));
    int r = start_loop(e);
    if (r < 0)
        return r;
    e->from.cv = e->to.cv = cv;
    r = end_open(&e->to, &spec->to, why);
    e->to.absent = r == -ENOENT;
    if (r == 0 || e->to.absent)
        r = source_open(&e->from, &spec->from, why);
    if (r < 0 || !e->to.ufs)
        return r;
    const unsigned can = ufs_abilities(e->to.ufs);
    e->to_bucket = !(can & UFS_CAN_RENAME);
    e->server_side = e->to_bucket && can & UFS_CAN_COPY && e->from.ufs && ufs_same_store(e->to.ufs, e->from.ufs);
    return 0;
}

int job_ends_make(struct job_ends *e, const struct rec_job_spec *spec, char *why)
{
    struct rec_job_end parent = spec->to;
    while (parent.place.n && parent.place.p[parent.place.n - 1] != '/')
        parent.place.n--;
    const struct text name = {parent.place.p + parent.place.n, spec->to.place.n - parent.place.n};
    int r = parent.place.n ? end_open(&e->to, &parent, why) : -EINVAL;
    r = r ? r : job_end_write(&e->to, &(struct ufs_write){.kind = UFS_WRITE_MKDIR, .key = name}, why);
    end_close(&e->to);
    r = r ? r : end_open(&e->to, &spec->to, why);
    e->to.absent = r < 0;
    return r;
}

void job_ends_close(struct job_ends *e)
{
    if (!e->loop)
        return;
    end_close(&e->from);
    end_close(&e->to);
    loop_stop(e->loop);
    loop_join(e->loop);
    loop_free(e->loop);
    memset(e, 0, sizeof(*e));
}
