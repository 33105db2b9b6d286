/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs FLUSH, FSYNC and RELEASE of an open file. Each first waits for the writes that were submitted before it.
 *
 *      FLUSH     drain -> commit -> a majority of the masters has the file's provisional changes
 *      FSYNC     drain -> block_sync at all workers with written data -> commit -> a majority of the masters has it
 *      RELEASE   drain -> commit that closes the handle -> the file's other operations end -> close, if no commit did
 *
 * A sync names the blocks that we wrote, and a worker that has less refuses. A truncation, an upload or a repair may
 * explain the refusal. So the writes count as lost only if a fresh layout has the same epochs.
 *
 * Workers that do not confirm a sync are marked stale. If the master refuses that, since some block has no other
 * replica, they are retried until the deadline.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/core/client_open_cache.h"
#include "client/write/client_writer.h"

#define SYNC_AGAIN_MS 50
#define NAMED_MAX     16384 /* blocks in one block_sync message */
/* The timeout of a request that marks replicas as stale. It is longer than a lease, but bounded, since the worker
 * may be back before a master is. */
#define MARK_MS 4000

enum flush_state { FLUSH_DRAIN, FLUSH_SYNC, FLUSH_COMMIT, FLUSH_COMMITTED, FLUSH_DURABLE, FLUSH_CLOSE };

struct client_sync {
    struct client_io *io; /* the FSYNC that waits; NULL: none does, and the sync continues */
    struct client_inode *in;
    uint64_t began_ns, deadline_ns;
    unsigned count, outstanding;
    bool ahead; /* no FSYNC has requested the sync, so it tries once, and reports no error */
    struct sync_call {
        struct rpc_call rpc;
        struct loop_timer timer;
        struct client_sync *sync;
        uint64_t worker, boot, sent_ns;
        uint32_t first, end; /* the range of blocks that the message names */
        bool more;           /* another message follows */
        /* Hashes of the blocks' epochs in the current message, and in the last one that the worker refused; 0: none. */
        uint64_t named, refused;
        enum client_unsynced why;
        int result;
    } calls[];
};

static void flush_advance(struct client_io *io);
static void sync_send(struct sync_call *s);

static void sync_finish(struct client_sync *y)
{
    struct client_io *io = y->io;
    struct client_inode *in = y->in;
    bool all = true, retried = false;
    for (unsigned i = 0; i < y->count; i++) {
        const struct sync_call *s = &y->calls[i];
        struct client_touched *t = client_touched_find(in, s->worker);
        if (s->result == 0)
            continue;
        all = false;
        if (io && !io->error)
            io->error = s->result;
        if (s->result == -CV_WRITES_LOST && !y->ahead) { /* no retry: later writes belong to the worker's new boot */
            client_error(in, s->result);
            continue;
        }
        retried = true;
        t->boot = s->boot ?: t->boot; /* the worker stays unsynced, even if more was written during the sync */
        t->unsynced = max(t->unsynced, s->why);
    }
    for (uint32_t i = 0; !retried && i < in->layout.extent_count; i++) {
        struct client_extent *e = &in->layout.extents[i];
        e->syncing = 0;
        /* If the sync has failed for good, count the block's length as synced all the same, so that the loss is
         * reported only once. */
        e->synced_length = all ? e->synced_length : e->valid;
    }
    in->writer->inherited &= !all;
    free(y);
    in->writer->sync = NULL;
    if (io) {
        io->sync = NULL;
        flush_advance(io);
    }
    client_io_wake(&in->writer->sync_waiting);
    client_write_lease_advance(in);
    client_inode_unref(in);
}

static bool may_retry_sync(const struct sync_call *s, int result)
{
    return client_worker_error(result) && clock_ns() < s->sync->deadline_ns && s->sync->in->cv->state != CLIENT_CLOSING;
}

static void retry_sync(struct sync_call *s, uint32_t pause_ms)
{
    struct curvine *cv = s->sync->in->cv;
    client_map_refresh(cv);
    /* A file inherited from the previous daemon has no layout yet. Fetch it, since it says whether failed replicas may
     * be marked stale. */
    if (!s->sync->in->layout.lease_ms)
        client_layout_want(s->sync->in, 0, s->sync->deadline_ns);
    loop_timer_start(cv->loop, &s->timer, clock_ns() + pause_ms * NS_PER_MS);
}

static void on_marked(struct client_inode *in, bool refused, void *user)
{
    struct client_sync *y = user;
    for (struct sync_call *s = y->calls; s < y->calls + y->count; s++) {
        s->result = refused ? s->result : 0;
        if (!y->ahead && may_retry_sync(s, s->result)) {
            y->outstanding++;
            retry_sync(s, 4 * SYNC_AGAIN_MS);
        }
    }
    if (!y->outstanding)
        sync_finish(y);
}

/* Marks the workers whose sync failed as stale. Returns whether a request went to the master. */
static bool mark_failed(struct client_sync *y)
{
    struct client_inode *in = y->in;
    struct buf blocks cleanup(buf_fini) = {}, workers cleanup(buf_fini) = {};
    struct client_stale stale = {.flags = STALE_UNSYNCED, .done = on_marked, .user = y};
    uint32_t count = 0;
    int r = 0;
    for (const struct sync_call *s = y->calls; r == 0 && s < y->calls + y->count; s++) {
        stale.flags |= s->result == -CV_WRITES_LOST ? STALE_REBOOTED : 0;
        if (s->result < 0)
            r = buf_append(&workers, &s->worker, sizeof(s->worker));
    }
    for (uint32_t i = 0; r == 0 && workers.n && i < in->layout.extent_count; i++) {
        const struct client_extent *e = &in->layout.extents[i];
        count += e->syncing != 0;
        if (e->syncing)
            r = rec_stale_block_append(&blocks, &(struct rec_stale_block){e->block, e->syncing});
    }
    stale.workers = (const void *)workers.p;
    stale.worker_count = (unsigned)(workers.n / sizeof(uint64_t));
    stale.blocks = wire_list_of(&blocks, count);
    stale.deadline_ns = min(y->deadline_ns, clock_ns() + MARK_MS * NS_PER_MS);
    return r == 0 && workers.n && client_replicas_mark(in, &stale) == 0;
}

/* Returns whether the workers whose sync failed may be marked stale. If a worker has lost writes, we must be able to
 * name their blocks to the master, and another replica must be able to have them. */
static bool may_mark(const struct client_sync *y)
{
    const struct client_inode *in = y->in;
    for (const struct sync_call *s = y->calls; s < y->calls + y->count; s++)
        if (s->result == -CV_WRITES_LOST && (!in->layout.replicated || in->writer->inherited))
            return false;
    return in->layout.marks && in->cv->state != CLIENT_CLOSING;
}

static void sync_ended(struct client_sync *y)
{
    if (--y->outstanding == 0 && (!may_mark(y) || !mark_failed(y)))
        sync_finish(y);
}

/* Handles a worker that has refused a sync because it has less data than the sync named. Returns true if the sync is
 * repeated with a fresh layout. It is not repeated if the worker has already refused a sync with the same block
 * epochs. */
static bool retry_with_fresh_layout(struct sync_call *s)
{
    struct client_inode *in = s->sync->in;
    if (s->refused == s->named || !may_retry_sync(s, -CV_BUSY))
        return false;
    s->refused = s->named;
    in->layout.generation++;
    client_layout_expire(in);
    retry_sync(s, 0);
    return true;
}

static void on_sync(struct rpc_call *call, int result, const struct rpc_frame *f)
{
    struct sync_call *s = container_of(call, struct sync_call, rpc);
    const struct client_sync *y = s->sync;
    loop_timer_stop(y->in->cv->loop, &s->timer);
    result = result == -CV_CANCELLED ? -CV_UNREACHABLE : result; /* on_sync_timer() cancelled it */
    if (result == -ENODATA && retry_with_fresh_layout(s))
        return;
    result = result == -ENODATA ? -CV_WRITES_LOST : result;
    if (result == 0 && f && s->more) {
        s->first = s->end;
        return retry_sync(s, 0);
    }
    bool patient = result == -CV_BUSY && clock_ns() < y->began_ns + CLIENT_WRITE_BUSY_MS * NS_PER_MS;
    if (may_retry_sync(s, result) && (patient || !y->in->layout.marks))
        return retry_sync(s, SYNC_AGAIN_MS);
    s->result = result;
    sync_ended(s->sync);
}

static void on_sync_timer(struct loop_timer *timer)
{
    struct sync_call *s = container_of(timer, struct sync_call, timer);
    struct curvine *cv = s->sync->in->cv;
    if (!rpc_call_busy(&s->rpc))
        sync_send(s);
    else if (client_worker_is_silent(client_worker_find(cv, s->worker), &s->rpc, s->sent_ns, CLIENT_WRITE_SILENT_MS))
        rpc_client_cancel(&s->rpc);
    else
        loop_timer_start(cv->loop, &s->timer, clock_ns() + CLIENT_WATCH_MS * NS_PER_MS);
}

/* Returns whether the sync may skip this worker. A worker that has only data of earlier writers is skipped once the
 * cluster has given it up. */
static bool may_skip_worker(const struct sync_call *s, const struct client_worker *w)
{
    if (s->why == UNSYNCED_OURS)
        return false;
    if (!w) /* skip it only if a fresh map confirms that the worker was removed */
        return s->sync->in->cv->content->map_of_ns >= s->sync->began_ns;
    return !w->in || (s->why == UNSYNCED_PERHAPS && !w->up);
}

/* Lists the blocks that this worker has to sync. Returns their number. Errors: -ENOMEM. */
static int list_blocks_to_sync(struct sync_call *s, struct buf *list)
{
    const struct client_inode *in = s->sync->in;
    const struct client_extent *e = client_extent_from(in, s->first);
    int count = 0;
    s->named = 0;
    for (; e && e < in->layout.extents + in->layout.extent_count && count < NAMED_MAX; e++) {
        if (!e->syncing || !client_extent_has(e, s->worker) || !client_extent_shows_past(in, e))
            continue;
        if (rec_synced_block_append(list,
                                    &(struct rec_synced_block){e->block, e->min_epoch, e->synced_length, e->valid}) < 0)
            return -ENOMEM;
        s->named = hash_u64(s->named + e->epoch) | 1;
        s->end = e->block + 1;
        count++;
    }
    s->more = count == NAMED_MAX;
    return count;
}

static void sync_send(struct sync_call *s)
{
    struct client_inode *in = s->sync->in;
    struct client_worker *w = client_worker_find(in->cv, s->worker);
    if (may_skip_worker(s, w))
        return on_sync(&s->rpc, 0, NULL);
    struct rpc_client *conn = w ? client_worker_conn(w, false) : NULL;
    if (!conn)
        return on_sync(&s->rpc, -CV_NO_WORKER, NULL);
    if (s->refused && !client_layout_ready(in, s->end - 1) && may_retry_sync(s, -CV_BUSY)) {
        client_layout_want(in, s->end - 1, s->sync->deadline_ns);
        return retry_sync(s, SYNC_AGAIN_MS);
    }
    struct buf blocks cleanup(buf_fini) = {};
    int count = list_blocks_to_sync(s, &blocks);
    if (count < 0)
        return on_sync(&s->rpc, count, NULL);
    const struct msg_block_sync m = {in->inode, s->boot, in->layout.replicated, wire_list_of(&blocks, (uint32_t)count)};
    uint64_t until_ns = s->sync->deadline_ns;
    s->rpc.done = on_sync;
    s->sent_ns = clock_ns();
    if (m.replicated) {
        loop_timer_start(in->cv->loop, &s->timer, s->sent_ns + CLIENT_WATCH_MS * NS_PER_MS);
        /* Keep a quarter of the time to mark the replica stale if its disk hangs. */
        until_ns -= (until_ns - min(until_ns, s->sent_ns)) / 4;
    }
    rpc_client_call(conn, &s->rpc, MSG_block_sync, msg_block_sync_desc(), &m, until_ns);
}

static unsigned count_unsynced(const struct client_inode *in)
{
    unsigned n = 0;
    for (unsigned i = 0; i < in->writer->touched_count; i++)
        n += in->writer->touched[i].unsynced != UNSYNCED_NOTHING;
    return n;
}

/* Marks all workers as unsynced if we do not know which have the file's blocks. That costs less than fetching the
 * whole layout of a large file. */
static int mark_all_workers_unsynced(struct client_inode *in)
{
    const struct client_content *c = in->cv->content;
    int r = 0;
    for (unsigned i = 0; in->writer->touched_unknown && r == 0 && i < c->worker_count; i++)
        r = client_touch(in, c->workers[i]->id, 0, UNSYNCED_PERHAPS);
    in->writer->touched_unknown &= r < 0;
    return r;
}

/* Creates the inode's sync. An inode has one at a time: a second would find nothing to sync, and end before the first.
 * NULL: no memory. */
static struct client_sync *sync_new(struct client_inode *in, uint64_t deadline_ns)
{
    assert(!in->writer->sync);
    struct client_sync *y = calloc(1, sizeof(*y) + count_unsynced(in) * sizeof(y->calls[0]));
    if (!y)
        return NULL;
    in->writer->sync = y;
    client_inode_ref(in);
    y->in = in;
    y->began_ns = clock_ns();
    y->deadline_ns = deadline_ns;
    for (unsigned i = 0; i < in->writer->touched_count; i++) {
        if (!in->writer->touched[i].unsynced)
            continue;
        struct sync_call *s = &y->calls[y->count++];
        s->sync = y;
        s->worker = in->writer->touched[i].worker;
        s->boot = in->writer->touched[i].boot;
        s->why = in->writer->touched[i].unsynced;
        loop_timer_init(&s->timer, on_sync_timer);
        in->writer->touched[i].unsynced = UNSYNCED_NOTHING;
    }
    for (uint32_t i = 0; i < in->layout.extent_count; i++) {
        struct client_extent *e = &in->layout.extents[i];
        e->syncing = e->syncing ?: e->unsynced;
        e->unsynced = 0;
    }
    return y;
}

static void sync_send_all(struct client_sync *y)
{
    y->outstanding = y->count + 1;
    for (unsigned i = 0; i < y->count; i++)
        sync_send(&y->calls[i]);
    sync_ended(y);
}

static void sync_start(struct client_io *io)
{
    io->sync = mark_all_workers_unsynced(io->inode) < 0 ? NULL : sync_new(io->inode, io->deadline_ns);
    if (!io->sync) {
        io->error = -ENOMEM;
        return flush_advance(io);
    }
    io->sync->io = io;
    sync_send_all(io->sync);
}

void client_sync_ahead(struct client_inode *in)
{
    struct client_sync *y =
        count_unsynced(in) ? sync_new(in, clock_ns() + in->cv->options.timeout_ms * NS_PER_MS) : NULL;
    if (!y)
        return;
    y->ahead = true;
    sync_send_all(y);
}

/* A request that waits until a majority of the masters has the file's changes. */
struct client_durable {
    struct client_master_call call;
    struct client_io *io; /* the operation that waits; NULL: none does, and the request continues */
    struct client_inode *in;
};

static void on_durable(struct client_master_call *m, int result)
{
    struct client_durable *d = m->user;
    struct client_io *io = d->io;
    struct client_inode *in = d->in;
    struct msg_sync_response a;
    if (result == 0)
        result = msg_sync_response_decode(m->response.p, m->response.n, &a);
    if (result == 0)
        client_acks_update(in->cv, a.early, a.generation, 0);
    if (result == 0 && in->writer->unsure) {
        result = -CV_ACK_LOST;
        in->writer->unsure = false;
        client_error(in, result);
    }
    in->writer->unsynced |= result != 0;
    client_master_call_fini(m);
    free(d);
    if (io) {
        io->durable = NULL;
        if (!io->error)
            io->error = result;
        io->state = FLUSH_DURABLE + 1;
        flush_advance(io);
    }
    client_inode_unref(in);
}

/* Makes io wait until a majority of masters has all changes of this file, its name included. The leader may have
 * acknowledged them before that. */
static void wait_durable(struct client_io *io)
{
    struct client_inode *in = io->inode;
    struct client_durable *d = calloc(1, sizeof(*d));
    if (!d) {
        io->error = -ENOMEM;
        io->state = FLUSH_CLOSE;
        flush_advance(io);
        return;
    }
    struct msg_sync q = {.inode = in->inode};
    client_head(in, &q.head);
    d->call.user = d;
    d->io = io;
    d->in = in;
    io->durable = d;
    in->writer->unsynced = false;
    client_inode_ref(in);
    client_master_call(io->cv, &d->call, MSG_sync, false, false, msg_sync_desc(), &q, io->deadline_ns, on_durable);
}

/* Ends an FSYNC's wait. Requests to workers and masters that are in flight continue without the FSYNC. */
void client_flush_leave(struct client_io *io)
{
    if (io->sync)
        io->sync->io = NULL;
    else if (io->durable)
        io->durable->io = NULL;
    else
        return;
    io->sync = NULL;
    io->durable = NULL;
    flush_advance(io);
}

/* Frees the sync when the client closes. A sync without a waiter may be pausing between two attempts. */
void client_sync_forget(struct client_inode *in)
{
    struct client_sync *y = take(in->writer->sync);
    for (unsigned i = 0; y && i < y->count; i++)
        loop_timer_stop(in->cv->loop, &y->calls[i].timer);
    if (y)
        client_inode_unref(in);
    free(y);
}

static void on_closed(struct client_master_call *m, int result)
{
    struct client_io *io = m->user;
    client_master_call_fini(m);
    free(m);
    io->state = FLUSH_CLOSE + 1;
    flush_advance(io);
}

static bool close_handle(struct client_io *io)
{
    struct client_inode *in = io->inode;
    uint64_t handle = io->request->file->handle;
    if (!handle || in->writer->closed_handle == handle || client_open_cache_close(io->cv, in->inode, handle))
        return false;
    if (io->request->file->closes_later) {
        client_handle_back(io->cv, in->inode, handle);
        return false;
    }
    struct client_master_call *m = calloc(1, sizeof(*m));
    if (!m)
        return false; /* no memory to send a close; the master closes the handle when the session ends */
    struct msg_close q = {.inode = in->inode, .handle = handle};
    client_head(in, &q.head);
    m->user = io;
    client_master_call(io->cv, m, MSG_close, false, false, msg_close_desc(), &q, io->deadline_ns, on_closed);
    return true;
}

static void flush_end(struct client_io *io)
{
    struct client_inode *in = io->inode;
    struct curvine_file *f = io->request->file;
    bool writer = (f->flags & O_ACCMODE) != O_RDONLY;
    int result = io->error;
    if ((writer && io->request->op != CURVINE_LOCK) || io->request->op == CURVINE_FSYNC) {
        const uint32_t reported = io->request->op == CURVINE_FSYNC ? f->errors_reported : f->errors_closed;
        if (!result && reported != in->writer->error_count)
            result = in->writer->error;
        if (!result)
            result = f->writes_lost ? -CV_DAEMON_CRASHED : f->gather_error;
        client_error_reported(io->request);
    }
    client_inode_ref(in);
    if (io->request->op == CURVINE_RELEASE) {
        assert(!f->reopening);
        client_file_free(f);
        io->request->file = NULL;
    }
    bool changed = writer || io->request->op == CURVINE_FSYNC;
    if (changed && !result)
        client_files_note(in);
    client_io_finish(io, result);
    if (changed && result) /* record the error as reported only after the kernel has got it */
        client_files_note(in);
    client_inode_unref(in);
}

/* Returns whether the operation waits for a majority of masters. A commit confirms the provisional changes before it; a
 * file that needed no commit has to send MSG_sync. */
static bool awaits_majority(const struct client_io *io)
{
    const struct curvine_request *q = io->request;
    if (q->op == CURVINE_FSYNC)
        return client_acks_early(io->cv) || io->inode->writer->unsure;
    return q->op != CURVINE_LOCK && (q->file->flags & O_ACCMODE) != O_RDONLY &&
           client_provisional_holds_close(io->cv, io->inode->inode);
}

static void on_unused(struct loop_job *job)
{
    flush_advance(container_of(job, struct client_io, job));
}

/* Returns whether a RELEASE has to wait for the file's other operations. It waits even after its deadline, because
 * they still use the file. */
static bool awaits_users(struct client_io *io)
{
    struct curvine_file *f = io->request->file;
    if (f->release_job)
        return false;
    io->job.run = on_unused;
    f->release_job = &io->job;
    if (--f->users >= 0)
        return true;
    if (f->ahead_posted) /* a read that has just ended posted a read-ahead job */
        loop_post(io->cv->loop, &io->job);
    return f->ahead_posted;
}

static void flush_advance(struct client_io *io)
{
    struct client_inode *in = io->inode;
    enum curvine_op op = io->request->op;
    struct curvine_file *f = io->request->file;
    if (io->expired && !io->error)
        io->error = -CV_DEADLINE;
    if (io->sync)
        return; /* sync_finish() calls us again */
    if (io->error && io->state < FLUSH_CLOSE)
        io->state = FLUSH_CLOSE;
    for (;; io->state++) {
        switch (io->state) {
        case FLUSH_DRAIN:
            if (!client_write_idle(in, io->sequence)) {
                client_io_wait(io, &in->writer->drain_waiting, flush_advance);
                return;
            }
            continue;
        case FLUSH_SYNC:
            if (op != CURVINE_FSYNC || (!in->writer->sync && !count_unsynced(in) && !in->writer->touched_unknown))
                continue;
            if (in->writer->sync)
                return client_io_wait(io, &in->writer->sync_waiting, flush_advance);
            if (!client_map_ready(io->cv))
                return client_io_wait(io, &io->cv->content->map_waiting, flush_advance);
            io->state = FLUSH_COMMIT;
            sync_start(io);
            return;
        case FLUSH_COMMIT: {
            bool reader_closes = (f->flags & O_ACCMODE) == O_RDONLY && op != CURVINE_LOCK && op != CURVINE_FSYNC;
            client_finalize_finish(f, io->finalized_change);
            if (reader_closes || (!client_inode_dirty(in) && !client_finalize_is_due(f)))
                continue;
            io->state = FLUSH_COMMITTED;
            client_commit_wait(io, op == CURVINE_RELEASE ? f->handle : 0, flush_advance);
            return;
        }
        case FLUSH_COMMITTED: continue;
        case FLUSH_DURABLE:
            if (!awaits_majority(io))
                continue;
            wait_durable(io);
            return;
        case FLUSH_CLOSE:
            if (op == CURVINE_RELEASE && awaits_users(io))
                return;
            if (op == CURVINE_RELEASE)
                client_reopen_forget(f);
            if (op == CURVINE_RELEASE && f->reopening) { /* wait for the new handle, to close that one */
                client_io_wait(io, &in->writer->drain_waiting, flush_advance);
                return;
            }
            f->closing = op == CURVINE_RELEASE;
            if (op == CURVINE_RELEASE && !io->expired && close_handle(io))
                return;
            continue;
        default: flush_end(io); return;
        }
    }
}

void client_flush(struct client_io *io)
{
    io->request->file->released |= io->request->op == CURVINE_RELEASE;
    io->finalized_change = client_finalize_begin(io->request);
    client_gather_flush(io);
    flush_advance(io);
}

/* Frees an open file. If grants used its handle, they use another writer's handle from now on. */
void client_file_free(struct curvine_file *f)
{
    struct client_inode *in = f->inode;
    if (in->writer->gather.file == f)
        client_gather_drop(in, -CV_WRITES_LOST);
    if (in->writer->finalizer == f)
        in->writer->finalizer = NULL;
    client_finalize_forget(f);
    client_ahead_leave(f);
    list_remove(&f->link);
    list_for_each (e, &in->open_files) {
        const struct curvine_file *other = list_entry(e, struct curvine_file, link);
        if (in->writer->grant_handle == f->handle && (other->flags & O_ACCMODE) != O_RDONLY)
            in->writer->grant_handle = other->handle;
    }
    if (in->whole && list_empty(&in->open_files))
        client_backing_unref(take(in->whole));
    if (list_empty(&in->open_files))
        client_direct_free(take(in->direct));
    buf_fini(&f->unsent_open);
    free(f);
    client_inode_unref(in);
}
