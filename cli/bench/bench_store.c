/* SPDX-License-Identifier: Apache-2.0 */
/* The benchmark's target for the store itself. As in a worker, one event loop sends all requests to the store. The
 * test's threads pass their requests to that loop, and wait. */
#include <semaphore.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/bench/bench_layers.h"
#include "ufs/ufs_upload.h"

struct call {
    struct loop_job job;
    struct bench_store *store;
    enum { STAT, GET, UPLOAD, DELETE, CLOSE } what;
    uint64_t offset, bytes;
    struct ufs_op op;
    struct ufs_upload *upload;
    sem_t ended;
    int result;
};

struct upload {
    struct ufs_upload up;
    struct call call;
};

static void end(struct call *c, int result, const char *message)
{
    if (result < 0 && !c->store->message[0])
        snprintf(c->store->message, sizeof(c->store->message), "%s", message);
    c->result = result;
    sem_post(&c->ended);
}

static void op_done(struct ufs_op *op)
{
    end(container_of(op, struct call, op), op->result, op->message);
}

static void upload_done(struct ufs_upload *up)
{
    end(&container_of(up, struct upload, up)->call, up->result, up->message);
}

static void closed(void *arg)
{
    end(arg, 0, "");
}

static int drop_piece(struct ufs_op *op, const void *p, size_t n)
{
    container_of(op, struct call, op)->bytes += n;
    return bench_stopped() ? -ECANCELED : 0;
}

static void start(struct loop_job *job)
{
    struct call *c = container_of(job, struct call, job);
    struct ufs *u = c->store->ufs;
    struct text key = text_of(c->store->key);
    uint64_t wanted = c->bytes;
    c->bytes = 0;
    c->op.deadline_ns = clock_ns() + c->store->timeout_ms * NS_PER_MS;
    switch (c->what) {
    case STAT: return ufs_stat(u, &c->op, key, op_done);
    case GET: return ufs_get(u, &c->op, key, NULL, c->offset, wanted, drop_piece, op_done);
    case UPLOAD: return ufs_upload_start(u, c->upload, upload_done);
    case DELETE: return ufs_write(u, &c->op, &(struct ufs_write){.kind = UFS_WRITE_DELETE, .key = key}, op_done);
    case CLOSE: return ufs_close(u, closed, c);
    }
}

static int run(struct bench_target *t, struct call *c)
{
    c->store = container_of(t, struct bench_store, target);
    c->job.run = start;
    sem_init(&c->ended, 0, 0);
    loop_post(c->store->loop, &c->job);
    while (sem_wait(&c->ended) < 0)
        ;
    sem_destroy(&c->ended);
    return c->result;
}

static int store_open(struct bench_target *t, const char *name, int flags, union bench_file *ret)
{
    return 0;
}

static int store_close(struct bench_target *t, union bench_file f)
{
    return 0;
}

static int64_t store_read(struct bench_target *t, union bench_file f, void *p, size_t n, uint64_t offset)
{
    struct call c = {.what = GET, .offset = offset, .bytes = n};
    return run(t, &c) < 0 ? c.result : (int64_t)c.bytes;
}

static int store_stat(struct bench_target *t, const char *name)
{
    struct call c = {.what = STAT};
    if (run(t, &c) < 0)
        return c.result;
    c.store->size = c.op.entry.identity.size;
    return c.op.entry.type == UFS_DIRECTORY ? -EISDIR : 0;
}

/* Generates the upload's bytes from their offset, since a part may be read again. */
static void generate_bytes(struct ufs_source *source, struct ufs_read *rd)
{
    uint8_t page[BENCH_PAGE];
    for (size_t at = 0, n; at < rd->n; at += n) {
        size_t skip = (rd->offset + at) % BENCH_PAGE;
        n = min(rd->n - at, BENCH_PAGE - skip);
        bench_fill(&(struct prng){(rd->offset + at) / BENCH_PAGE}, page, sizeof(page));
        memcpy((uint8_t *)rd->p + at, page + skip, n);
    }
    bench_watch_did(0);
    rd->done(rd, bench_stopped() ? -ECANCELED : 0);
}

int bench_store_upload(struct bench_store *s, uint64_t bytes, uint32_t parallel)
{
    struct ufs_source source = {generate_bytes};
    struct upload u = {.up = {.key = text_of(s->key),
                              .size = bytes,
                              .source = &source,
                              .parallel = parallel,
                              .patience_ms = s->timeout_ms}};
    u.call = (struct call){.what = UPLOAD, .upload = &u.up};
    int r = run(&s->target, &u.call);
    s->written = r == 0 || u.up.in_doubt;
    return r;
}

int bench_store_delete(struct bench_store *s)
{
    s->written = false;
    return run(&s->target, &(struct call){.what = DELETE});
}

struct opening {
    struct bench_store *store;
    const char *uri;
    struct ufs_param params[ATTACHMENT_PARAMS_MAX];
    unsigned count;
};

static int open_on_loop(void *arg)
{
    struct opening *o = arg;
    return ufs_open(o->store->loop, o->uri, o->params, o->count, &o->store->ufs, o->store->message,
                    sizeof(o->store->message));
}

int bench_store_open(struct bench_store *s, const char *uri, const struct attachment_params *params)
{
    struct opening o = {s, uri};
    struct loop *loop cleanup(loop_free_p) = NULL;
    s->target = (struct bench_target){store_open, store_close, store_read, store_stat};
    for (uint32_t i = 0; i < params->n; i++)
        if (*params->value[i])
            o.params[o.count++] = (struct ufs_param){params->name[i], params->value[i]};
    int r = loop_new(&(struct loop_options){.name = "store", .file_threads = BENCH_THREADS_MAX}, &loop);
    if (r < 0 || (r = loop_start(loop)) < 0)
        return r;
    s->loop = take(loop);
    return loop_call(s->loop, open_on_loop, &o);
}

void bench_store_close(struct bench_store *s)
{
    if (s->ufs)
        (void)run(&s->target, &(struct call){.what = CLOSE});
    if (!s->loop)
        return;
    loop_stop(s->loop);
    loop_join(s->loop);
    loop_free(s->loop);
}
