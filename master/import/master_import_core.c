/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the names that were listed in a store to the applier, which imports them into the namespace. */
#include "master/import/master_import_core.h"

#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "master/core/master_request.h"
#include "master/records/master_records.h"
#include "meta/meta_path.h"

#define RETRY_NS  (10 * NS_PER_MS)
#define RETRY_MAX 1000 /* retries while the applier's queue is full */

struct master_import_core {
    struct master_core *core;
    struct master_applier *applier;
    struct loop *loop;
    struct master_home home;
    struct master_records records;
    struct master_chain prepared;
    struct loop_job push;
};

static bool leads(const struct master_import_core *c)
{
    return atomic_load_explicit(&c->core->leading, memory_order_acquire) != 0;
}

/* ---- batches ---------------------------------------------------------------------------------------------------- */

/* One import of a batch of names, or one removal of unlisted names, in progress: prepare --> (rows from disk) -->
 * applier --> done. It is prepared again if its rows were evicted. A removal repeats these stages for each page of
 * names. */
struct importing {
    struct master_request base; /* must be the first field: request chains point here */
    struct master_import_core *c;
    struct master_import_batch *batch; /* NULL: this removes unlisted names, and imports none */
    struct master_import_sweep *sweep;
    struct io_op fetch;
    struct loop_timer retry;
    uint32_t retries;
    struct buf vacated; /* inodes of vacant directories whose names must still be removed */
    struct meta_import what;
    struct meta_import_name names[];
};

static void import_prepare(struct importing *x);

static void next_page(struct importing *x)
{
    memcpy(x->what.after, x->what.next, x->what.next_n);
    x->what.after_n = x->what.next_n;
    meta_request_reset(&x->base.meta);
    meta_request_sweep(&x->base.meta, &x->what);
    import_prepare(x);
}

static bool has_no_name(void *arg, struct text name)
{
    return false;
}

/* Removes all names of a vacant directory, because the store has lost its whole tree. */
static void sweep_vacated(struct importing *x)
{
    x->what = (struct meta_import){.requested_ns = x->what.requested_ns, .listed = has_no_name, .vacated = &x->vacated};
    x->vacated.n -= sizeof(uint64_t);
    memcpy(&x->what.directory, x->vacated.p + x->vacated.n, sizeof(uint64_t));
    next_page(x);
}

static void import_end(struct importing *x, int error)
{
    struct master_import_batch *b = x->batch;
    struct master_import_sweep *s = x->sweep;
    if (x->what.listed && error == 0 && !x->what.end)
        return next_page(x);
    if (b && !x->what.listed)
        b->more_here = x->what.more_here;
    if (x->what.listed == has_no_name && error == -ESTALE) /* the directory was itself removed in the meantime */
        error = 0;
    if (error == 0 && x->vacated.n)
        return sweep_vacated(x);
    buf_fini(&x->vacated);
    if (error == 0 && x->what.unsaved)
        log_debug("%u names of an under file system were changed here and stay", x->what.unsaved);
    meta_request_fini(&x->base.meta);
    free(x);
    if (s)
        master_import_swept(s, error);
    else
        master_import_done(b, error);
}

static int fetch_work(void *arg)
{
    struct importing *x = arg;
    return meta_fetch(&x->c->core->base, &x->base.meta, false);
}

static void fetch_done(struct io_op *op, int result)
{
    struct importing *x = container_of(op, struct importing, fetch);
    if (result < 0)
        import_end(x, result);
    else
        import_prepare(x);
}

static void retry_fired(struct loop_timer *timer)
{
    import_prepare(container_of(timer, struct importing, retry));
}

static void end_or_retry(struct importing *x, int error)
{
    if (error == -CV_BUSY && x->retries++ < RETRY_MAX)
        loop_timer_start(x->c->loop, &x->retry, clock_ns() + RETRY_NS);
    else
        import_end(x, error);
}

static void push_prepared(struct loop_job *job)
{
    struct master_import_core *c = container_of(job, struct master_import_core, push);
    struct master_chain all = c->prepared;
    c->prepared = (struct master_chain){};
    const int r = master_applier_push(c->applier, &all);
    for (struct master_request *q = all.first, *next; r < 0 && q; q = next) {
        next = q->next;
        end_or_retry(container_of(q, struct importing, base), r);
    }
}

/* Queues a prepared batch for the applier. The batches of one iteration are pushed together, so that they wake it once.
 * One recursive page may have a thousand directories. */
static void import_push(struct importing *x)
{
    if (!x->c->prepared.n)
        loop_post(x->c->loop, &x->c->push);
    x->base.again = false;
    master_chain_add(&x->c->prepared, &x->base);
}

static void import_prepare(struct importing *x)
{
    struct master_core *core = x->c->core;
    if (!leads(x->c))
        return import_end(x, -CV_NOT_LEADER);
    /* Import no more names: the master's disk is too full to write the metadata database. */
    if (x->batch && x->what.count && core->refuses_new && core->disk_held)
        return import_end(x, -ENOSPC);
    master_core_read_lock(core);
    int r = meta_prepare(core->meta, &x->base.meta);
    master_core_unlock(core);
    if (r == 0)
        import_push(x);
    else
        io_work(x->c->loop, &x->fetch, fetch_work, x, fetch_done);
}

static void take_back(struct loop_job *job)
{
    for (struct master_request *q = container_of(job, struct master_request, job), *next; q; q = next) {
        struct importing *x = container_of(q, struct importing, base);
        next = q->next;
        if (q->again)
            import_prepare(x);
        else
            end_or_retry(x, q->meta.error);
    }
}

static void take_names(struct importing *x, const struct master_import_batch *b)
{
    for (uint32_t i = 0; i < b->count; i++) {
        const struct master_import_name *n = &b->names[i];
        x->names[i] = (struct meta_import_name){
            .name = n->name,
            .key = n->key,
            .target = n->target,
            .xattrs = n->xattrs,
            .storage_class = n->storage_class,
            .time_ns = n->mtime_ns,
            .etag = text_of(n->identity.etag),
            .version = n->version,
            .gone = n->gone,
            .unchecked = n->unchecked,
            .directory = n->type == UFS_DIRECTORY,
            .mode = n->mode,
            .uid = n->uid,
            .gid = n->gid,
            .size = n->identity.size,
            .mtime_ns = n->identity.mtime_ns,
        };
    }
    x->what = (struct meta_import){.directory = b->directory,
                                   .requested_ns = b->requested_ns,
                                   .names = x->names,
                                   .count = b->count,
                                   .complete = b->complete,
                                   .guess = b->guess,
                                   .total = b->total,
                                   .took_ns = b->took_ns,
                                   .date = b->complete ? &b->date : NULL,
                                   .dated = b->dated,
                                   .vacated = &x->vacated,
                                   .changes = b->changes,
                                   .compare_only = b->compare_only};
}

static struct importing *importing_new(struct master_import_core *c, uint32_t names)
{
    struct importing *x = calloc(1, sizeof(*x) + names * sizeof(x->names[0]));
    if (!x)
        return NULL;
    x->c = c;
    loop_timer_init(&x->retry, retry_fired);
    meta_request_init(&x->base.meta);
    x->base.home = &c->home;
    x->base.deadline_ns = UINT64_MAX;
    return x;
}

static void import_run(struct loop_job *job)
{
    struct master_import_batch *b = container_of(job, struct master_import_batch, job);
    struct importing *x = importing_new(b->sink, b->count);
    if (!x)
        return master_import_done(b, -ENOMEM);
    x->batch = b;
    take_names(x, b);
    meta_request_import(&x->base.meta, &x->what);
    import_prepare(x);
}

static void sweep_run(struct loop_job *job)
{
    struct master_import_sweep *s = container_of(job, struct master_import_sweep, job);
    struct importing *x = importing_new(s->sink, 0);
    if (!x)
        return master_import_swept(s, -ENOMEM);
    x->sweep = s;
    x->what = (struct meta_import){.directory = s->directory,
                                   .requested_ns = s->requested_ns,
                                   .listed = s->listed,
                                   .arg = s->arg,
                                   .date = &s->date,
                                   .vacated = &x->vacated,
                                   .changes = s->changes,
                                   .compare_only = s->compare_only,
                                   .forgets = s->forgets};
    meta_request_sweep(&x->base.meta, &x->what);
    import_prepare(x);
}

static void core_sweep(void *arg, struct master_import_sweep *s)
{
    struct master_import_core *c = arg;
    s->sink = c;
    s->job.run = sweep_run;
    loop_post(c->loop, &s->job);
}

static void core_import(void *arg, struct master_import_batch *b)
{
    struct master_import_core *c = arg;
    b->sink = c;
    b->job.run = import_run;
    loop_post(c->loop, &b->job);
}

/* ---- saved positions of listings. The key is one byte of the inode, so abandoned listings leave few records ---- */

static void core_mark(void *arg, const struct rec_bookmark *b)
{
    struct master_import_core *c = arg;
    struct buf value cleanup(buf_fini) = {};
    const char slot = (char)b->directory;
    if (!b->names)
        master_records_delete(&c->records, &(struct msg_record_delete){.kind = RECORD_BOOKMARK, .key = {&slot, 1}},
                              NULL, NULL);
    else if (wire_encode(rec_bookmark_desc(), b, &value) == 0)
        master_records_put(&c->records,
                           &(struct msg_record_put){.kind = RECORD_BOOKMARK,
                                                    .key = {&slot, 1},
                                                    .value = {(const char *)value.p, (uint32_t)value.n}},
                           NULL, NULL);
}

static bool core_recall(void *arg, uint64_t directory, struct rec_bookmark *ret, struct buf *key)
{
    struct master_import_core *c = arg;
    struct rec_record record;
    const char slot = (char)directory;
    master_core_read_lock(c->core);
    bool found = meta_record_find(c->core->meta, RECORD_BOOKMARK, (struct text){&slot, 1}, &record) &&
                 wire_decode(rec_bookmark_desc(), record.value.p, record.value.n, ret) >= 0 &&
                 ret->directory == directory && buf_append(key, ret->key.p, ret->key.n) == 0;
    master_core_unlock(c->core);
    return found;
}

/* ---- places ----------------------------------------------------------------------------------------------------- */

/* A query for a directory's attachment and key prefix. It uses MSG origin, as a worker does for a file. */
struct placing {
    struct master_import_core *c;
    struct master_import_place *place;
    struct meta_request q;
    struct io_op fetch;
    struct buf body, prefix;
};

static void place_end(struct placing *x, int error)
{
    struct master_import_place *p = x->place;
    if (error == 0) {
        const struct msg_origin_response *a = &x->q.response.origin;
        p->attachment = a->attachment;
        error = buf_append(&x->prefix, a->key.p, a->key.n);
        p->prefix = (struct text){(const char *)x->prefix.p, (uint32_t)x->prefix.n};
    }
    master_import_placed(p, error);
    meta_request_fini(&x->q);
    buf_fini(&x->body);
    buf_fini(&x->prefix);
    free(x);
}

static void place_lookup(struct placing *x);

static int place_fetch_work(void *arg)
{
    struct placing *x = arg;
    return meta_fetch(&x->c->core->base, &x->q, false);
}

static void place_fetch_done(struct io_op *op, int result)
{
    struct placing *x = container_of(op, struct placing, fetch);
    if (result < 0)
        place_end(x, result);
    else
        place_lookup(x);
}

static void place_lookup(struct placing *x)
{
    struct master_core *core = x->c->core;
    master_core_read_lock(core);
    int r = meta_read(core->meta, &x->q);
    master_core_unlock(core);
    if (r == 0)
        place_end(x, x->q.error);
    else
        io_work(x->c->loop, &x->fetch, place_fetch_work, x, place_fetch_done);
}

static void place_run(struct loop_job *job)
{
    struct master_import_place *p = container_of(job, struct master_import_place, job);
    const struct msg_origin m = {.inode = p->directory};
    struct placing *x = calloc(1, sizeof(*x));
    if (!x)
        return master_import_placed(p, -ENOMEM);
    x->c = p->sink;
    x->place = p;
    meta_request_init(&x->q);
    int r = msg_origin_encode(&m, &x->body);
    if (r == 0)
        r = meta_request_decode(&x->q, MSG_origin, x->body.p, x->body.n);
    if (r < 0)
        place_end(x, r);
    else
        place_lookup(x);
}

static void core_place(void *arg, struct master_import_place *p)
{
    struct master_import_core *c = arg;
    p->sink = c;
    p->job.run = place_run;
    loop_post(c->loop, &p->job);
}

static uint64_t core_unlisted(void *arg, uint64_t parent, struct text name)
{
    struct master_import_core *c = arg;
    master_core_read_lock(c->core);
    const uint64_t inode = meta_path_unlisted(c->core->meta, parent, name);
    master_core_unlock(c->core);
    return inode;
}

static uint64_t core_visited(void *arg, uint32_t attachment, struct text path, bool *ret_listed)
{
    struct master_import_core *c = arg;
    struct meta_inode i;
    master_core_read_lock(c->core);
    const bool found = meta_path_find(c->core->meta, attachment, path, &i) && i.entries;
    master_core_unlock(c->core);
    *ret_listed = found && !(i.flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN));
    return found ? i.id : 0;
}

static bool core_is_small_tree(void *arg, uint64_t directory, uint32_t names)
{
    struct master_import_core *c = arg;
    master_core_read_lock(c->core);
    const bool is = meta_path_is_small_tree(c->core->meta, directory, names);
    master_core_unlock(c->core);
    return is;
}

static struct rec_freeze core_freeze(void *arg, uint32_t attachment)
{
    struct master_import_core *c = arg;
    struct meta_attachment_row row;
    struct rec_freeze f = {};
    master_core_read_lock(c->core);
    if (meta_attachment_find(c->core->meta, attachment, &row))
        f = meta_freeze_of(&row);
    master_core_unlock(c->core);
    f.digest = TEXT("");
    return f;
}

/* ---- lifetime --------------------------------------------------------------------------------------------------- */

int master_import_core_new(struct master_core *core, struct master_applier *applier, struct loop *loop,
                           struct master_import_core **ret)
{
    struct master_import_core *c cleanup(master_import_core_free_p) = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    c->core = core;
    c->applier = applier;
    c->loop = loop;
    c->push.run = push_prepared;
    c->home = (struct master_home){.loop = loop, .take_back = take_back};
    int r = master_applier_add_home(applier, &c->home);
    if (r == 0)
        r = master_records_init(&c->records, applier, loop);
    if (r < 0)
        return r;
    *ret = take(c);
    return 0;
}

struct master_import_core *master_import_core_free(struct master_import_core *c)
{
    free(c);
    return NULL;
}

struct master_import_sink master_import_core_sink(struct master_import_core *c)
{
    return (struct master_import_sink){c,           core_import,   core_place,   core_sweep,         core_mark,
                                       core_recall, core_unlisted, core_visited, core_is_small_tree, core_freeze};
}
