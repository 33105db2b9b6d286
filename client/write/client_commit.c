/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Commits report to the master what was written. An inode has one write_commit in flight at a time, with its size,
 * mtime and the lengths of its blocks, or with the whole content when it is inline. A commit is caused by FLUSH, FSYNC
 * or RELEASE, by a truncation, or by the tick, a second after the first write. The tick commits sooner if a file for a
 * bucket has grown by a part, because the upload can then begin.
 *
 * "dirty_generation" counts writes. A commit carries the count at which it was made, so each waiting request knows when
 * all of its writes are committed.
 *
 * A commit can also finalize one open file (client_finalize.h). If it has nothing else to report, the commit is *bare*.
 */
#include <errno.h>
#include <stdlib.h>

#include "attachment/early_upload.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/write/client_writer.h"
#include "wire/delegation.h"

struct commit {
    struct client_master_call call;
    struct client_inode *in;
    uint64_t closing, handle, mtime_ns;
    uint64_t finalized; /* the last change of client_writer.finalizer that this commit finalizes */
    bool all, inlined, bare;
    bool recount; /* the holes of some blocks changed while they were counted */
    uint32_t count;
    struct rec_written_length lengths[];
};

/* Returns whether a commit names this block. It names every written block, even one that has not grown, so that the
 * master can compare its epoch. Otherwise data that was written after another client truncated the file would be lost
 * silently. */
static bool is_reported(const struct client_inode *in, const struct client_extent *e)
{
    return e->valid > e->committed || e->counted || e->written > in->pending.committed_generation;
}

static struct commit *commit_new(struct client_inode *in)
{
    uint32_t n = 0;
    bool recount = false;
    for (uint32_t i = 0; i < in->layout.extent_count && n < COMMIT_LENGTHS_MAX; i++) {
        n += is_reported(in, &in->layout.extents[i]);
        recount |= in->layout.extents[i].recount;
    }
    struct commit *c = calloc(1, sizeof(*c) + n * sizeof(c->lengths[0]));
    if (!c)
        return NULL;
    c->in = in;
    c->recount = recount;
    uint32_t i = 0;
    for (; i < in->layout.extent_count && c->count < n; i++) {
        const struct client_extent *e = &in->layout.extents[i];
        if (is_reported(in, e))
            c->lengths[c->count++] = (struct rec_written_length){.block = e->block,
                                                                 .version = e->version,
                                                                 .epoch = e->epoch,
                                                                 .valid_length = e->valid,
                                                                 .holes = e->counted ? e->holes + 1 : 0,
                                                                 .min_epoch = e->min_epoch,
                                                                 .unsettled = client_pieces_unsettle(in, e)};
    }
    c->all = c->count < COMMIT_LENGTHS_MAX;
    return c;
}

static void take_commit(struct commit *c, const struct msg_write_commit_response *a)
{
    struct client_inode *in = c->in;
    pthread_rwlock_wrlock(&in->lock);
    for (uint32_t i = 0; i < c->count; i++) {
        struct client_extent *e = client_extent_find(in, c->lengths[i].block);
        if (e && e->version == c->lengths[i].version && e->epoch == c->lengths[i].epoch) {
            e->committed = max(e->committed, c->lengths[i].valid_length);
            e->valid = max(e->valid, e->committed);
            e->counted = false;
            e->unsettled |= c->lengths[i].unsettled && e->replica_count > 1;
            e->failed &= !c->lengths[i].unsettled;
            if (e->written <= in->writer->commit_generation)
                e->written = 0;
        }
    }
    in->layout.allocated_bytes = a->attr.blocks * 512;
    in->layout.fresh_bytes -= in->layout.reported_bytes;
    pthread_rwlock_unlock(&in->lock);
    /* Our caches have all writes of others up to coherent_version. Advance it only if no other client wrote between
     * that version and our commit. */
    in->coherent_version += in->coherent_version + 1 == a->attr.version;
    in->layout.version = a->attr.version;
    if (in->pending.reopening) /* a replayed response may show later changes of others */
        in->writer->base = (struct rec_write_base){in->writer->base.next_version + 1};
    else
        in->writer->base = (struct rec_write_base){a->attr.version + 1, a->attr.ctime_ns};
    in->writer->base_session = call_of(&c->call.q)->session ?: in->cv->session;
    in->layout.generation++;
    in->layout.times.atime_ns = 0;
    in->writer->unsynced = true;
    in->layout.size_limit = a->size_limit;
    if (c->all) {
        in->pending.committed_generation = in->writer->commit_generation;
        if (client_inode_dirty(in))
            in->writer->dirty_since_ns = clock_ns();
        else
            in->pending.inline_dirty = false;
    }
    if (c->call.q.index >= in->layout.index) {
        in->layout.index = c->call.q.index;
        client_times_committed(in, c->mtime_ns, a->attr.mtime_ns, a->attr.ctime_ns);
    }
    client_attr_learn_from(&c->call, &a->attr);
}

/* Returns whether one of our own grants explains why the commit was refused. A grant that overtakes a commit may give a
 * block a new epoch, since a new leader does not know the previous grant. The lengths are then sent again under the new
 * epochs. The first grant of an inline file may overtake a commit, too. */
static bool overtaken_by_grant(struct commit *c)
{
    struct client_inode *in = c->in;
    bool newer = false;
    if (c->inlined) /* the inline content is moving to block 0, or has moved */
        return in->pending.converting || in->layout.extent_count;
    for (uint32_t i = 0; i < c->count; i++) {
        const struct client_extent *e = client_extent_find(in, c->lengths[i].block);
        if (!e || (e->epoch != c->lengths[i].epoch && !(e->ours && e->carried)))
            return false;
        newer |= e->epoch != c->lengths[i].epoch;
    }
    in->writer->commit_after_grant = !newer && in->pending.grant_call; /* retry when the grant in flight has ended */
    return newer || in->writer->commit_after_grant;
}

/* Drops the changes of a commit that the master will never accept. The caller records the error. */
static void commit_refused(struct commit *c, int result)
{
    struct client_inode *in = c->in;
    log_warn(result, "the master refused data written to inode %llu", (unsigned long long)in->inode);
    pthread_rwlock_wrlock(&in->lock);
    for (uint32_t i = 0; i < c->count; i++) {
        struct client_extent *e = client_extent_find(in, c->lengths[i].block);
        if (e && e->epoch == c->lengths[i].epoch) {
            e->committed = e->valid;
            e->granted = e->ours = e->counted = false;
        }
    }
    pthread_rwlock_unlock(&in->lock);
    in->pending.committed_generation = in->writer->commit_generation;
    in->pending.inline_dirty = in->pending.inline_dirty && client_inode_dirty(in);
    in->layout.generation++;
    client_layout_expire(in);
}

/* Resumes the operations that waited for a commit. A commit without a response fails only those whose writes it
 * carried; the others wait for the next commit. A refused commit also loses later writes to its blocks, so it fails all
 * waiters, and the error is kept for later flushes. */
static void wake_committed(struct client_inode *in, int error, bool refused)
{
    struct list waiting = LIST_INIT(waiting);
    uint64_t reported = in->writer->commit_generation;
    bool all = refused || in->cv->state == CLIENT_CLOSING;
    list_append_all(&waiting, &in->writer->commit_waiting);
    for (struct list *e; (e = list_pop_front(&waiting));) {
        struct client_io *io = list_entry(e, struct client_io, link);
        bool failed = error < 0 && (all || io->generation <= in->writer->commit_generation);
        if (!failed &&
            (io->generation > in->pending.committed_generation || client_finalize_is_due(io->request->file))) {
            list_push_back(&in->writer->commit_waiting, &io->link);
            continue;
        }
        if (failed)
            io->error = error;
        if (failed && io->request->op != CURVINE_LOCK) { /* programs ignore the result of an unlock */
            client_error_reported(io->request);
            reported = max(reported, io->generation);
        }
        io->resume(io);
    }
    if (refused && reported < in->pending.dirty_generation)
        client_error(in, error); /* the error also reaches files that got it before and wrote since */
    if (!list_empty(&in->writer->commit_waiting))
        client_commit_start(in, 0);
}

/* Makes our next overwrite announce itself to the master, which has to know whether the finalized version is still
 * intact. */
static void announce_next_overwrite(struct client_inode *in, uint64_t handle)
{
    in->overwrites.ours = OVERWRITE_NO;
    in->overwrites.finalized |= is_delegation_handle(handle, in->inode);
}

/* Records that the master has responded to a finalization. Even a refused finalization is not repeated. */
static void finalization_ended(struct commit *c, struct curvine_file *finalizer)
{
    finalizer->finalization.reported = c->finalized;
    /* Again make our next overwrite notify the master first, since a grant may have allowed overwrites while the commit
     * was in flight. */
    announce_next_overwrite(c->in, c->handle);
}

static void on_commit(struct client_master_call *m, int result)
{
    struct commit *c = m->user;
    struct client_inode *in = c->in;
    struct msg_write_commit_response a;
    if (result == 0)
        result = msg_write_commit_response_decode(m->response.p, m->response.n, &a);
    in->pending.commit_call = NULL;
    struct curvine_file *finalizer = take(in->writer->finalizer);
    bool later = client_worker_error(result);                   /* no master: the next tick retries */
    bool bad = result == -EBADF || result == -CV_SESSION_ENDED; /* reopen and resend: repeating a commit is harmless */
    bool again = bad ? client_reopen_bad(in, c->handle) : result == -CV_STALE_EPOCH && overtaken_by_grant(c);
    if (again) {
        client_master_call_fini(m);
        free(c);
        in->ops->advance(in); /* resends when the handle or grant is valid, which may be now */
        client_inode_unref(in);
        return;
    }
    if (finalizer && !later)
        finalization_ended(c, finalizer);
    if (result == 0)
        in->writer->reopen_tries = 0;
    if (result == 0 && c->closing)
        in->writer->closed_handle = c->closing;
    if (c->bare) /* the commit carried no data, so a refusal is ignored */
        result = later || in->cv->state == CLIENT_CLOSING ? result : 0;
    else if (result == 0)
        take_commit(c, &a);
    else if (!later)
        commit_refused(c, result);
    if (result < 0 && !later)
        client_error(in, result);
    if (later)
        in->writer->dirty_since_ns = clock_ns();
    client_master_call_fini(m);
    free(c);
    wake_committed(in, result, result < 0 && !later);
    if (result < 0 && later && !list_empty(&in->writer->barriers) && in->cv->state != CLIENT_CLOSING)
        /* Make the next tick retry the commit, since a call that must follow our writes (a barrier) waits for it until
         * its deadline. */
        in->writer->dirty_since_ns = 0;
    if (!later)
        client_pieces_send(in); /* a grant of a new epoch may have waited for this commit */
    in->ops->advance(in);
    client_inode_unref(in);
}

/* Sends a commit. finalizer: the result of client_finalize_next(), or NULL. */
static void commit_send(struct commit *c, struct msg_write_commit *q, struct curvine_file *finalizer)
{
    struct client_inode *in = c->in;
    if (finalizer) {
        q->handle = in->writer->grant_handle = finalizer->handle;
        c->closing = c->closing == finalizer->handle ? c->closing : 0;
        c->finalized = finalizer->finalization.finished;
        announce_next_overwrite(in, q->handle);
    }
    in->writer->finalizer = finalizer;
    in->pending.commit_call = &c->call;
    client_inode_ref(in);
    c->call.user = c;
    c->handle = q->handle;
    q->handle = c->bare ? q->handle : client_reopen_handle(in, q->handle);
    q->finalize = c->all ? client_finalize_of_commit(in, finalizer) : 0;
    q->valid |= c->closing ? COMMIT_CLOSE : 0;
    client_head(in, &q->head);
    q->head.flags |= in->writer->patched ? 0 : OP_ONLY_APPENDED;
    /* An upload may now read the file. So it must learn of an overwrite, even if we die before our next commit. */
    in->overwrites.finalized |= q->size >= early_upload_start(0) && client_writes_to_bucket(in);
    client_master_call(in->cv, &c->call, MSG_write_commit, true, false, msg_write_commit_desc(), q,
                       clock_ns() + in->cv->options.timeout_ms * NS_PER_MS, on_commit);
    if (finalizer)
        client_finalize_sent(finalizer);
}

static void commit_bare(struct client_inode *in, uint64_t closing)
{
    struct curvine_file *finalizer = client_finalize_next(in);
    struct commit *c = finalizer ? malloc(sizeof(*c)) : NULL;
    if (!c)
        return;
    *c = (struct commit){.in = in, .closing = list_empty(&in->pending.writes) ? closing : 0, .all = true, .bare = true};
    in->writer->commit_generation = in->pending.dirty_generation;
    commit_send(c, &(struct msg_write_commit){.inode = in->inode}, finalizer);
}

/* Starts a commit of the inode's writes. closing: a handle that the commit uses and closes, or 0. */
void client_commit_start(struct client_inode *in, uint64_t closing)
{
    if (in->pending.commit_call || in->writer->commit_after_grant || in->writer->counting || in->pending.reopening ||
        in->cv->state == CLIENT_CLOSING)
        return;
    if (!client_inode_dirty(in))
        return commit_bare(in, closing);
    bool has_blocks = in->layout.extent_count || in->layout.base_bytes || in->pending.converting;
    if (in->pending.inline_dirty && has_blocks) /* the content goes to block 0 first */
        return client_convert(in, clock_ns() + in->cv->options.timeout_ms * NS_PER_MS);
    if (client_holes_count(in, closing, client_commit_start))
        return;
    struct commit *c = commit_new(in);
    struct buf list = {};
    for (uint32_t i = 0; c && i < c->count; i++)
        if (rec_written_length_append(&list, &c->lengths[i]) < 0)
            c->all = false;
    if (!c)
        return;
    in->writer->commit_generation = in->pending.dirty_generation;
    const uint64_t size = client_size_to_commit(in);
    if (c->recount || in->writer->gather.count || size < in->layout.size)
        client_dirty(in); /* this commit does not cover everything, so another one must follow */
    in->layout.reported_bytes = in->layout.fresh_bytes;
    c->closing = c->all && in->pending.writes.next == &in->pending.writes ? closing : 0;
    struct msg_write_commit q = {
        .inode = in->inode,
        .handle = closing ? closing : in->writer->grant_handle,
        .valid = COMMIT_SIZE | COMMIT_MTIME,
        .size = size,
        .mtime_ns = in->layout.times.mtime_ns,
        .atime_ns = in->layout.times.atime_ns,
        .known_mtime_ns = in->layout.times.reported_mtime_ns,
        .ctime_ns = in->layout.times.ctime_ns,
        .failure = in->writer->failure,
        .preallocated = in->writer->preallocated,
        .lengths = wire_list_of(&list, c->count),
    };
    in->writer->committed_size = size;
    in->writer->base.last_sent_ns = c->mtime_ns = q.mtime_ns;
    if (!in->writer->base.first_sent_ns)
        in->writer->base.first_sent_ns = q.mtime_ns;
    if (c->count)
        q.valid |= COMMIT_LENGTHS;
    if (in->pending.inline_dirty && in->layout.inline_data) {
        c->inlined = in->pending.inline_reported = true;
        q.valid |= COMMIT_INLINE;
        q.inline_data = (struct text){(const char *)in->layout.inline_data->p, in->layout.inline_data->n};
    }
    commit_send(c, &q, c->all ? client_finalize_next(in) : NULL);
    buf_fini(&list);
}

void client_commit_wait(struct client_io *io, uint64_t closing, void (*resume)(struct client_io *))
{
    struct client_inode *in = io->inode;
    io->generation = in->pending.dirty_generation;
    client_io_wait(io, &in->writer->commit_waiting, resume);
    client_commit_start(in, closing);
}
