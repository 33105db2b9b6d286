/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends written data to the workers. It splits each write into pieces of one message each, and sends every piece to all
 * replicas of its block, under a grant:
 *
 *      NEW --granted, fits, nothing overlapping before it--> SENT --all replicas have it--> gone
 *       ^                                                     | stale epoch: a new grant, once
 *       +-------------------------- PAUSED <------------------+ a worker does not respond: retry until the deadline
 *
 * Pieces that overlap are sent one after the other, so that replicas agree. Allocating or punching is a piece without
 * data (client_holes.c). If a worker is gone or full and the block is still empty, the next grant moves the block.
 *
 * A piece carries the length that was acknowledged when it was sent, so the worker can tell a lost block from a new
 * one. That is why the first piece of a block goes alone: if a volume failed after taking the later pieces, a delayed
 * first piece would create the block anew. A worker discards what lies beyond that length at the first contact under a
 * new epoch. So a piece that is acknowledged only after we have that epoch is sent again.
 *
 * A replica that fails while another has the piece is marked stale, and the piece is sent again to the remaining ones.
 * Replicas differ while a piece is in flight, and permanently if we die then. Beyond the committed length, nobody sees
 * the difference. Below that length, the master has to know of it first: a grant says that we overwrite, and a commit
 * says that it covers a piece that has not succeeded.
 *
 * A write that got no response may still reach its worker, even after it was sent again. That does harm only if the
 * same bytes change later. So the next overwrite first commits the block's length, and then waits for a new epoch,
 * under which workers refuse the old write. An overwrite also needs our lease, and workers refuse it when that has
 * ended (wire/write_clock.h).
 *
 * Inline content moves to block 0 as one piece, the conversion. The next commit deletes the master's copy. So if the
 * master has one, the piece goes out a second time, as a block_sync.
 *
 * Workers acknowledge pieces in any order, and a reader would mistake a missing piece for a hole. So the size that the
 * client reports, commits or syncs always ends before the first unfinished piece.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/data/backoff.h"
#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/write/client_piece.h"

#define FULL_TRIES   2 /* how many other workers a piece tries after a full one */
#define MARK_TRIES   8 /* how often one piece may ask the master to mark replicas as stale */
#define PAUSE_MIN_MS 10
#define PAUSE_MAX_MS 500
#define SLOW_MS      2000 /* after a write has outlived its lease in flight, pieces go one at a time for this long */

/* ---- grants ----------------------------------------------------------------------------------------------------- */

static void piece_end(struct client_piece *p, int result);

/* Fails the pieces that waited for a failed grant. The grant had the deadline of one piece; pieces with time left
 * retry. */
static void fail_ungranted(struct client_inode *in, uint32_t first, uint32_t count, int result)
{
    /* Fail only one of the pieces that move inline content to block 0. Failing it may start the next such move, which
     * requests its own grant. */
    bool has_converted = false;
    for (bool again = true; again;) {
        again = false;
        list_for_each (e, &in->writer->pieces) {
            struct client_piece *p = list_entry(e, struct client_piece, link);
            const struct client_extent *x = client_extent_find(in, p->block);
            bool has_time = result == -CV_DEADLINE && clock_ns() < p->deadline_ns && in->cv->state != CLIENT_CLOSING;
            if (p->state == PIECE_NEW && p->block - first < count && !(x && x->granted) && !has_time &&
                !client_stream_follows(p) && (p->io || !has_converted)) {
                has_converted |= !p->io;
                piece_end(p, result);
                again = true;
                break;
            }
        }
    }
}

/* Pauses the pieces whose grant was refused because no worker takes data now. They request the grant again until
 * their deadline. */
static void pause_ungranted(struct client_inode *in, uint32_t first, uint32_t count, int why)
{
    list_for_each (e, &in->writer->pieces) {
        struct client_piece *p = list_entry(e, struct client_piece, link);
        const struct client_extent *x = client_extent_find(in, p->block);
        if (p->state != PIECE_NEW || p->block - first >= count || (x && x->granted) || client_stream_follows(p))
            continue;
        p->state = PIECE_PAUSED;
        p->result = why == -CV_TOO_MUCH_UNSAVED ? why : -CV_NO_WORKER;
        loop_timer_start(in->cv->loop, &p->timer, min(clock_ns() + PAUSE_MAX_MS * NS_PER_MS / 4, p->deadline_ns));
    }
}

/* Returns whether a piece that found no space keeps waiting for uploads to free some. It stops shortly before its
 * deadline, so that the write fails for lack of space and not with a timeout. */
static bool awaits_uploads(struct client_piece *p)
{
    p->full_ns = p->full_ns ?: clock_ns();
    /* An fallocate may wait for uploads too, but must not cause its own file to be uploaded: that would release the
     * space which it has allocated. */
    bool may_spill = p->io && (!p->how || p->how == BLOCK_PUNCH);
    return client_space_awaits_uploads(p->in, p->full_ns, may_spill) &&
           clock_ns() + 2 * PAUSE_MAX_MS * NS_PER_MS < p->deadline_ns;
}

/* Returns whether a piece waits for uploads, after no worker had space for a new block. False for a grant requested in
 * advance. */
static bool grant_awaits_uploads(const struct client_inode *in)
{
    list_for_each (e, &in->writer->pieces) {
        struct client_piece *p = list_entry(e, struct client_piece, link);
        if (p->block - in->pending.grant_first < in->pending.grant_count)
            return awaits_uploads(p);
    }
    return false;
}

static void on_grant(struct client_master_call *m, int result)
{
    struct client_inode *in = m->user;
    struct msg_write_grant_response a;
    if (result == 0)
        result = msg_write_grant_response_decode(m->response.p, m->response.n, &a);
    /* Fail if another host has written where our buffered bytes belong. The master may grant the block all the same,
     * since a new leader or session does not know that we had lost the write lease. */
    if (result == 0 && client_stream_is_overtaken(in, &a))
        result = -CV_STALE_EPOCH;
    if (result == 0)
        result = client_grant_take(in, &a);
    if (result == 0)
        client_attr_learn_from(m, &a.attr);
    if (in->overwrites.ours == OVERWRITE_REQUESTED)
        in->overwrites.ours = result == 0 ? OVERWRITE_ALLOWED : OVERWRITE_NO;
    struct client_extent *renewed = client_extent_find(in, in->pending.grant_first);
    if (result == 0 && renewed && in->writer->grant_renews) {
        renewed->renews = false;
        renewed->late = 0;
    }
    in->layout.index = max(in->layout.index, m->q.index);
    uint64_t handle = m->q.offset;
    client_master_call_fini(m);
    free(m);
    in->pending.grant_call = NULL;
    bool bad = result == -EBADF || result == -CV_SESSION_ENDED;
    if (bad && client_reopen_bad(in, handle)) {
        in->writer->grant_next = 0;
    } else if (result == 0) {
        in->writer->reopen_tries = 0;
        in->writer->grant_next = in->pending.grant_first + in->pending.grant_count;
        fail_ungranted(in, in->pending.grant_first, 1, renewed ? -CV_STALE_EPOCH : -CV_BAD_MESSAGE);
    } else if (in->cv->state != CLIENT_CLOSING &&
               ((result == -CV_NO_WORKER && !client_nobody_takes(in->cv)) || result == -CV_TOO_MUCH_UNSAVED ||
                (result == -CV_NO_SPACE && (grant_awaits_uploads(in) || client_space_comes(in->cv))))) {
        in->writer->grant_next = 0;
        pause_ungranted(in, in->pending.grant_first, in->pending.grant_count, result);
    } else {
        client_layout_expire(in);
        fail_ungranted(in, in->pending.grant_first, in->pending.grant_count, result);
    }
    client_pieces_send(in);
    if (in->writer->commit_after_grant || in->writer->lease.due) {
        in->writer->commit_after_grant = false;
        in->ops->advance(in);
    }
    client_inode_unref(in);
}

/* ---- pieces ----------------------------------------------------------------------------------------------------- */

/* Drops our inline content. Another host has taken the file, so the master will never accept that content. */
static void give_up_inline(struct client_inode *in)
{
    in->pending.committed_generation = in->pending.dirty_generation;
    in->pending.inline_dirty = false;
    in->layout.generation++;
    client_layout_expire(in);
    client_io_wake_error(&in->writer->commit_waiting, -CV_STALE_EPOCH);
}

static void conversion_ended(struct client_piece *p, int result)
{
    struct client_inode *in = p->in;
    in->pending.converting = false;
    if (result == 0) {
        pthread_rwlock_wrlock(&in->lock);
        struct client_bytes *old = take(in->layout.inline_data);
        pthread_rwlock_unlock(&in->lock);
        client_bytes_unref(old);
        in->pending.inline_dirty = in->pending.inline_reported = false;
        client_dirty(in);
    } else {
        const bool is_lost = in->pending.inline_dirty && result == -CV_STALE_EPOCH;
        if (is_lost || (in->pending.inline_dirty && list_empty(&in->writer->write_waiting)))
            client_error(in, result);
        list_for_each (e, &in->writer->write_waiting)
            list_entry(e, struct client_io, link)->error = result;
        if (is_lost)
            give_up_inline(in);
    }
}

static uint64_t start_of(const struct client_piece *p)
{
    return ((uint64_t)p->block << p->in->layout.shift) + p->offset;
}

/* Raises the file's size after p was acknowledged, but only up to the first piece of p's write that is unfinished or
 * has failed. */
static void raise_size(const struct client_piece *p)
{
    struct client_io *io = p->io;
    uint64_t end = io->position;
    io->reached = max(io->reached, start_of(p) + p->n);
    if (io->error)
        return;
    unsigned others = io->outstanding - 1;
    for (const struct list *e = p->in->writer->pieces.next; others && e != &p->in->writer->pieces; e = e->next) {
        const struct client_piece *q = list_entry(e, struct client_piece, link);
        if (q == p || q->io != io)
            continue;
        end = min(end, start_of(q));
        others--;
    }
    if (end > start_of(p))
        client_size_grow(io, end);
}

static void piece_end(struct client_piece *p, int result)
{
    struct client_inode *in = p->in;
    struct client_io *io = p->io;
    struct client_extent *e = client_extent_find(in, p->block);
    if (e && result < 0 && p->sent_ns)
        e->failed = true;
    if (result == 0) {
        assert(!client_stream_follows(p));
        in->writer->gather.cautious = false;
        client_chunks_drop(in, p->block, p->offset, p->n);
        pthread_rwlock_wrlock(&in->lock);
        if (e && e->version == p->version) {
            e->min_epoch = p->version;
            e->synced_length = e->unsynced || e->syncing ? min(e->synced_length, e->valid) : e->valid;
            e->unsynced = e->unsynced ?: p->version;
        }
        if (e && p->how != BLOCK_PUNCH) {
            in->layout.fresh_bytes += min(max(e->valid, p->offset + p->n) - e->valid, p->n);
            e->valid = max(e->valid, p->offset + p->n);
        }
        pthread_rwlock_unlock(&in->lock);
        if (io && io->grows)
            raise_size(p);
        if (io && !io->gathered)
            client_times_written(io);
        client_dirty(in);
        in->writer->full.spilled = false;
        in->writer->full.moves = 0;
        in->writer->full.since_ns = in->writer->full.spilling ? in->writer->full.since_ns : 0;
        if (e) {
            e->written = in->pending.dirty_generation;
            e->recount |= p->recounts; /* a commit may have counted the holes while p was in flight */
        }
    }
    list_remove(&p->link);
    loop_timer_stop(in->cv->loop, &p->timer);
    if (!io) {
        conversion_ended(p, result);
        client_io_wake(&in->writer->write_waiting);
    } else {
        io->outstanding--;
        if (result < 0 && !io->error)
            io->error = result;
    }
    client_bytes_unref(p->bytes);
    free(p);
    if (io && !io->outstanding && list_empty(&io->link))
        io->go(io);
    else if (io && !io->error && list_empty(&io->link))
        io->go(io); /* makes the next pieces */
    in->ops->advance(in);
    client_inode_unref(in);
}

/* Cancels a piece's transfers to replicas that stay silent. It runs periodically once some replica has the piece. */
static void watch_piece(struct client_piece *p)
{
    for (struct piece_send *s = p->sends; s < p->sends + p->send_count; s++)
        if (client_transfer_busy(&s->transfer) &&
            client_transfer_is_silent(&s->transfer, p->sent_ns, CLIENT_WRITE_SILENT_MS))
            client_transfer_cancel(&s->transfer);
    loop_timer_start(p->in->cv->loop, &p->timer, clock_ns() + CLIENT_WATCH_MS * NS_PER_MS);
}

static void on_piece_timer(struct loop_timer *timer)
{
    struct client_piece *p = container_of(timer, struct client_piece, timer);
    if (p->state == PIECE_SENT)
        return watch_piece(p);
    struct client_inode *in = p->in;
    p->state = PIECE_NEW;
    client_inode_ref(in);
    if (clock_ns() >= p->deadline_ns && !client_stream_follows(p))
        piece_end(p, p->result ? p->result : -CV_DEADLINE);
    client_pieces_send(in);
    client_inode_unref(in);
}

/* The bytes of data that the piece sends. */
static uint32_t data_bytes(const struct client_piece *p)
{
    return p->how ? 0 : p->n;
}

static void pause_piece(struct client_piece *p)
{
    uint64_t pause_ms = backoff_pause(PAUSE_MIN_MS, p->rounds++, PAUSE_MAX_MS);
    p->state = PIECE_PAUSED;
    loop_timer_start(p->in->cv->loop, &p->timer, min(clock_ns() + pause_ms * NS_PER_MS, p->deadline_ns));
}

/* Ends the block's grant if the master has refused to mark replicas stale. The next grant says which replicas are
 * left. */
static void on_marked(struct client_inode *in, bool refused, void *user)
{
    struct client_extent *e = client_extent_find(in, (uint32_t)(uintptr_t)user);
    if (e && refused)
        e->granted = false;
}

/* Marks the replicas that failed a piece as stale, if another replica has it. Returns whether the piece is to be
 * sent again. Before that, an empty block tries to move to other workers, and a worker that is only busy gets some
 * time. */
static bool drops_failed_replicas(struct client_piece *p, const struct client_extent *e)
{
    struct client_inode *in = p->in;
    uint64_t failed[CLIENT_REPLICAS_MAX];
    unsigned count = 0, acknowledged = 0;
    bool patient = clock_ns() < p->first_sent_ns + CLIENT_WRITE_BUSY_MS * NS_PER_MS;
    if (!in->layout.marks || !e || p->result == -CV_STALE_EPOCH || p->mark_tries == MARK_TRIES ||
        (!e->valid && p->avoid && !p->rounds) || (p->io && p->io->error) || in->cv->state == CLIENT_CLOSING)
        return false;
    for (const struct piece_send *s = p->sends; s < p->sends + p->send_count; s++) {
        if (s->result == -CV_BUSY && patient)
            return false;
        acknowledged += s->result == 0;
        if (s->result < 0 && client_extent_has(e, s->replica))
            failed[count++] = s->replica;
    }
    if (!acknowledged || !count || in->layout.marking)
        return acknowledged > 0;
    p->mark_tries++;
    const struct client_stale stale = {.workers = failed,
                                       .worker_count = count,
                                       .deadline_ns = p->deadline_ns,
                                       .done = on_marked,
                                       .user = (void *)(uintptr_t)p->block}; // NOLINT(performance-no-int-to-ptr)
    return client_replicas_mark_block(in, p->block, stale) == 0;
}

/* Resends a piece after -ETIME (it reached the worker too late) or -CV_STORE_WORKS. The piece keeps its grant, because
 * a worker that fetches the block's old content does so for that grant. The first -ETIME may only mean that we did not
 * know the worker's clock yet. A second one means that pieces queue on a slow link for longer than a lease, so we slow
 * down. */
static void send_again(struct client_piece *p)
{
    struct client_inode *in = p->in;
    const bool has_expired = p->result == -ETIME;
    p->result = 0;
    client_inode_ref(in);
    if ((p->io && p->io->error) || in->cv->state == CLIENT_CLOSING) {
        piece_end(p, -CV_CANCELLED);
    } else if (has_expired && p->expiries++) {
        in->cv->content->slow_until_ns = clock_ns() + SLOW_MS * NS_PER_MS;
        pause_piece(p);
    } else {
        p->state = PIECE_NEW;
    }
    client_pieces_send(in);
    client_inode_unref(in);
}

/* Ends a piece, or sends it again, once all its replicas have responded or failed. */
static void piece_end_or_resend(struct client_piece *p)
{
    struct client_inode *in = p->in;
    struct client_extent *e = client_extent_find(in, p->block);
    bool same = e && e->version == p->version && e->epoch == p->epoch;
    if (p->result == 0 && e && !same)
        p->result = -CV_STALE_EPOCH;
    p->syncing = p->result == 0 && !p->io && !p->syncing && in->pending.inline_reported;
    if (p->result == -ETIME || p->result == -CV_STORE_WORKS) {
        send_again(p);
    } else if (p->syncing || (p->result == 0 && p->early && !client_stream_is_current(p)) ||
               (p->result < 0 && drops_failed_replicas(p, e))) {
        p->state = PIECE_NEW;
        client_pieces_send(in);
    } else if (p->result == -CV_STALE_EPOCH && p->refused != p->epoch && !client_stream_is_given_up(p)) {
        if (same)
            e->granted = false;
        p->result = 0;
        /* Refused again, so pause: another client writes this block too, and each takes the other's grant. */
        if (p->refused) {
            p->refused = p->epoch;
            pause_piece(p);
        } else {
            p->refused = p->epoch;
            p->state = PIECE_NEW;
            client_pieces_send(in);
        }
    } else if ((client_worker_error(p->result) || (p->result == -CV_NO_SPACE && p->avoid)) &&
               clock_ns() < p->deadline_ns && in->cv->state != CLIENT_CLOSING && !(p->io && p->io->error)) {
        if (same) { /* request a new grant, which may name other workers */
            e->granted = false;
            e->avoid = p->avoid ?: e->avoid;
        }
        client_map_refresh(in->cv);
        pause_piece(p);
    } else {
        piece_end(p, p->result);
        client_pieces_send(in);
    }
}

static void end_arrived_pieces(struct client_inode *in)
{
    while (!list_empty(&in->writer->pieces)) {
        struct client_piece *p = list_entry(in->writer->pieces.next, struct client_piece, link);
        if (p->state != PIECE_ARRIVED || client_stream_follows(p))
            return;
        p->state = PIECE_SENT;
        for (unsigned i = 0; i < p->send_count && client_stream_is_current(p);
             i++) /* mark the replica unsynced again, since no sync after the piece's arrival has covered it */
            (void)client_touch(in, p->sends[i].replica, p->sends[i].boot, UNSYNCED_OURS);
        piece_end_or_resend(p);
    }
}

static void on_piece_response(struct client_piece *p)
{
    struct client_inode *in = p->in;
    struct client_content *c = in->cv->content;
    c->write_bytes -= data_bytes(p);
    loop_timer_stop(in->cv->loop, &p->timer);
    client_inode_ref(in);
    if (client_stream_follows(p) && !p->io->error) {
        p->state = p->result == 0 ? PIECE_ARRIVED : PIECE_NEW;
        client_pieces_send(in);
    } else {
        piece_end_or_resend(p);
        end_arrived_pieces(in);
    }
    client_inode_unref(in);
    struct list waiters = LIST_INIT(waiters);
    list_append_all(&waiters, &c->write_waiters);
    for (struct list *r; (r = list_pop_front(&waiters));)
        client_pieces_send(list_entry(r, struct client_writer, waiter)->inode);
}

static bool may_find_space_elsewhere(struct client_piece *p)
{
    const struct client_extent *e = client_extent_find(p->in, p->block);
    return e && !e->valid && p->in->cv->content->worker_count > e->replica_count && p->full_tries++ < FULL_TRIES;
}

/* Returns whether the piece waits for space at a full worker. The master may move the block with its content, also to a
 * worker that is not on our map yet. */
static bool awaits_space(struct client_piece *p, uint64_t worker)
{
    struct client_full *f = &p->in->writer->full;
    const struct client_content *c = p->in->cv->content;
    if (!f->spilling) {
        f->worker = c->worker_count > p->send_count || clock_ns() >= c->space.no_uploads_until_ns ? worker : 0;
        f->block = p->block;
    }
    return awaits_uploads(p) || client_space_comes(p->in->cv);
}

/* Returns the result of a piece's call. A call that watch_piece() has cancelled counts as one to a worker that is
 * gone. */
static int result_of(const struct client_piece *p, int result)
{
    return result == -CV_CANCELLED && p->send_count > 1 && !(p->io && p->io->error) ? -CV_UNREACHABLE : result;
}

static void send_ended(struct piece_send *s, int result)
{
    struct client_piece *p = s->piece;
    s->result = result;
    if (result < 0)
        client_stream_begin_round(p->in);
    if (result < 0 && (!p->result || result == -CV_STALE_EPOCH || result == -ETIME))
        p->result = result;
    if (--p->outstanding == 0)
        on_piece_response(p);
    else if (result == 0 && p->in->layout.marks)
        loop_timer_start(p->in->cv->loop, &p->timer, clock_ns() + CLIENT_WATCH_MS * NS_PER_MS);
}

static void note_write_may_arrive_late(const struct piece_send *s)
{
    struct client_extent *e = client_extent_find(s->piece->in, s->piece->block);
    if (e && e->epoch == s->piece->epoch)
        e->late = !e->late || e->late == s->replica ? s->replica : UINT64_MAX;
}

static void on_sent(struct client_transfer *transfer, int result)
{
    struct piece_send *s = container_of(transfer, struct piece_send, transfer);
    struct client_piece *p = s->piece;
    const struct msg_block_write_response m = transfer->response.write;
    /* A write without a response may still reach the worker later, unless its error shows that it was never sent. */
    if (!transfer->responded && result != -CV_UNREACHABLE && result != -CV_BUSY)
        note_write_may_arrive_late(s);
    result = result_of(p, result);
    if (result == -CV_STORE_WORKS)
        client_writes_extend(p->in, clock_ns());
    struct client_touched *t = result == -CV_WRITES_LOST ? client_touched_find(p->in, s->replica) : NULL;
    /* The worker may have lost earlier writes. Resend the piece, with the length that is acknowledged by then. */
    if (t) {
        t->last_boot = 0;
        result = -CV_BUSY;
    }
    client_shared_give_back(&s->slot, transfer->responded);
    if (!transfer->responded && p->io && p->io->slot)
        p->io->slot->no_response = true;
    if (result == -ETIME && transfer->responded)
        s->worker->clock = (struct write_clock){m.clock, clock_ns()};
    if (result == 0) {
        s->boot = m.boot;
        client_stream_watch_boot(s);
        client_refusals_ended(p->in->cv);
        result = client_touch(p->in, s->worker->id, m.boot, UNSYNCED_OURS);
    }
    if (result == -CV_NO_SPACE || (result == 0 && !p->how))
        client_space_update(p->in->cv, m.free_space);
    if (result == -CV_NO_SPACE ? may_find_space_elsewhere(p) : client_worker_error(result) && result != -CV_BUSY)
        p->avoid = s->worker->id;
    else if (result == -CV_NO_SPACE && !client_stream_follows(p) && awaits_space(p, s->worker->id))
        result = -CV_BUSY;
    send_ended(s, result);
}

static void on_synced(struct client_transfer *transfer, int result)
{
    struct piece_send *s = container_of(transfer, struct piece_send, transfer);
    send_ended(s, result_of(s->piece, result));
}

/* Returns whether the piece overwrites bytes that an upload or a CURVINE_ONE_STATE reader relies on. */
static bool is_in_place(const struct client_piece *p)
{
    const struct client_inode *in = p->in;
    return (in->overwrites.reported || in->overwrites.finalized) &&
           (p->io ? p->io->in_place : in->overwrites.inlined && in->pending.inline_dirty);
}

static bool needs_lease(const struct client_piece *p)
{
    return is_in_place(p) && p->in->cv->notices.offered;
}

/* Sends the piece to one replica. The data goes through shared memory, or follows the message. */
static int send_to(struct client_piece *p, struct piece_send *s, struct client_worker *w, uint64_t deadline_ns)
{
    struct rpc_client *conn = w ? client_worker_conn(w, false) : NULL;
    if (!conn)
        return -CV_NO_WORKER;
    const struct client_touched *t = client_touched_find(p->in, w->id);
    struct msg_block_write m = {.offset = p->offset, .whole = p->io && p->io->whole, .boot = t ? t->last_boot : 0};
    client_block_desc(p->in, p->block, &m.block);
    m.expires = needs_lease(p) ? write_clock_at(&w->clock, p->in->cv->notices.until_ns) : 0;
    s->piece = p;
    s->boot = s->worker == w ? s->boot : 0;
    s->worker = w;
    s->transfer.done = p->syncing ? on_synced : on_sent;
    if (p->syncing) {
        struct buf named cleanup(buf_fini) = {};
        if (rec_synced_block_append(&named, &(struct rec_synced_block){.version = p->version, .length = p->n}) < 0)
            return -ENOMEM;
        const struct msg_block_sync sync = {.inode = p->in->inode, .boot = s->boot, .blocks = wire_list_of(&named, 1)};
        p->outstanding++;
        client_transfer_call(&s->transfer, w, conn, MSG_block_sync, msg_block_sync_desc(), &sync, deadline_ns);
        return 0;
    }
    if (p->how) { /* block_space has the same response as a write */
        const struct msg_block_space space = {
            .block = m.block, .offset = p->offset, .length = p->n, .how = p->how, .expires = m.expires};
        p->outstanding++;
        client_transfer_call(&s->transfer, w, conn, MSG_block_space, msg_block_space_desc(), &space, deadline_ns);
        return 0;
    }
    struct client_payload data = {.p = p->data, .n = p->n, .summed = p->io && p->io->crc_bytes == p->n};
    m.crc = data.summed ? p->io->crc : 0;
    data.in_slot = p->io && client_shared_shows(w, conn, p->io->slot, p->data, &m.shared_offset);
    data.slot = data.in_slot ? p->io->slot : client_shared_take(w, conn, p->n, &s->slot) ? &s->slot : NULL;
    p->outstanding++;
    client_transfer_write(&s->transfer, w, conn, &m, data, deadline_ns);
    return 0;
}

static void send_piece(struct client_piece *p, struct client_extent *e)
{
    struct client_inode *in = p->in;
    struct curvine *cv = in->cv;
    assert(p->state == PIECE_NEW && e->granted && !e->renews);
    p->state = PIECE_SENT;
    p->early = client_stream_follows(p);
    p->stream_round = in->writer->gather.round;
    /* p->syncing: the piece's data was written, and only its sync remains. If a new grant has changed the epoch since,
     * the block is empty, so the data is sent again before the sync. */
    p->syncing &= p->epoch == e->epoch;
    p->version = e->version;
    p->epoch = e->epoch;
    p->result = 0;
    p->avoid = 0;
    p->outstanding = 1;
    cv->content->write_bytes += data_bytes(p);
    client_holes_note(in, e, p->offset, p->n, p->how == BLOCK_PUNCH);
    p->recounts |= e->recount;
    uint64_t now = clock_ns(), left = p->deadline_ns > now ? p->deadline_ns - now : 0;
    uint64_t until = min(p->deadline_ns, now + max(left / 2, NS_PER_S));
    p->sent_ns = now;
    p->first_sent_ns = p->first_sent_ns ?: now;
    p->send_count = e->replica_count;
    for (unsigned i = 0; i < e->replica_count; i++) {
        int r = send_to(p, &p->sends[i], client_worker_find(cv, e->replicas[i]), until);
        p->sends[i].replica = e->replicas[i];
        p->sends[i].result = r;
        if (r < 0)
            p->result = r;
        if (r == -CV_NO_WORKER)
            p->avoid = e->replicas[i];
    }
    client_chunks_drop(in, p->block, p->offset, p->n);
    bool sequential =
        p->io && (p->io->gathered || p->io->end >= in->pending.size_next) && p->offset >= client_block_bytes(in) / 2;
    const struct client_extent *next = sequential ? client_extent_find(in, p->block + 1) : NULL;
    if (sequential && !(next && next->granted) && p->block + 1 == in->writer->grant_next)
        client_grant_want(in, p->block + 1, false, p->deadline_ns, on_grant);
    if (--p->outstanding == 0) { /* no replica could be reached */
        cv->content->write_bytes -= data_bytes(p);
        p->state = PIECE_PAUSED;
        client_stream_begin_round(in);
        client_map_refresh(cv);
        e->granted = false;
        e->avoid = p->avoid;
        loop_timer_start(cv->loop, &p->timer, min(now + PAUSE_MAX_MS * NS_PER_MS / 4, p->deadline_ns));
    }
}

static bool waits_for_earlier(const struct client_piece *p, const struct client_extent *x)
{
    const struct client_inode *in = p->in;
    const bool alone = !client_extent_shows_past(in, x);
    list_for_each (e, &in->writer->pieces) {
        const struct client_piece *q = list_entry(e, struct client_piece, link);
        if (q == p)
            return false;
        if (q->block == p->block && (alone || (q->offset < p->offset + p->n && p->offset < q->offset + q->n)))
            return true;
    }
    return false;
}

/* Returns whether the piece overwrites data. Uncommitted bytes count too: a worker that loses power can detect only the
 * loss of appended bytes. */
static bool overwrites(const struct client_piece *p, const struct client_extent *x)
{
    return !p->sent_ns && p->offset < (x ? max(x->valid, x->sent) : client_base_length(p->in, p->block));
}

/* Returns whether the master must learn of this overwrite before it happens, for CURVINE_ONE_STATE readers:
 * client_state.c. */
static bool needs_announcing(const struct client_piece *p)
{
    return is_in_place(p) && p->in->overwrites.ours != OVERWRITE_ALLOWED;
}

bool client_pieces_unsettle(const struct client_inode *in, const struct client_extent *e)
{
    if (!in->layout.marks || e->replica_count == 1 || e->unsettled)
        return false;
    list_for_each (k, &in->writer->pieces) {
        const struct client_piece *p = list_entry(k, struct client_piece, link);
        if (p->block == e->block && p->sent_ns && p->offset < e->valid)
            return true;
    }
    return e->failed;
}

/* Returns whether the piece has to wait for write memory. It waits only while other pieces are in flight, since they
 * will release memory. A large piece also waits for a slot of shared memory, rather than going through the socket. */
static bool waits_for_memory(const struct client_piece *p, const struct client_extent *x)
{
    struct curvine *cv = p->in->cv;
    if (!cv->content->write_bytes)
        return false;
    if (cv->content->slow_until_ns && clock_ns() < cv->content->slow_until_ns)
        return true;
    bool wants_slot = data_bytes(p) >= CLIENT_LARGE_WRITE && !(p->io && p->io->slot) && x->replica_count;
    return cv->content->write_bytes + data_bytes(p) >
               client_write_memory(cv, client_window(cv, 24 << 20, bound(client_write_bytes))) ||
           (wants_slot && client_shared_is_full(client_worker_find(cv, x->replicas[0])));
}

void client_pieces_send(struct client_inode *in)
{
    struct client_content *c = in->cv->content;
    if (in->writer->full.spilling || in->layout.marking)
        return;
    list_for_each_safe (e, &in->writer->pieces) {
        struct client_piece *p = list_entry(e, struct client_piece, link);
        if (p->state == PIECE_ARRIVED && !client_stream_is_current(p))
            p->state = PIECE_NEW;
        if (p->state != PIECE_NEW || client_stream_is_given_up(p))
            continue;
        struct client_extent *x = client_extent_find(in, p->block);
        if ((client_stream_follows(p) && !client_stream_lets_go(p, x)) || waits_for_earlier(p, x))
            continue;
        if (needs_lease(p) && clock_ns() >= in->cv->notices.until_ns) {
            pause_piece(p);
            continue;
        }
        if (x && in->layout.marks && x->replica_count > 1 && !x->unsettled && overwrites(p, x)) {
            x->granted = false;
            x->overwrites = true;
        }
        if (x && x->late && (x->late == UINT64_MAX || client_extent_has(x, x->late)) && overwrites(p, x))
            x->renews = true;
        const bool announces = needs_announcing(p);
        if (announces && in->overwrites.ours == OVERWRITE_NO)
            in->overwrites.ours = OVERWRITE_WANTED;
        if (x && (x->renews || announces))
            x->granted = false;
        if (!x || !x->granted) {
            client_grant_want(in, p->block, !x && overwrites(p, NULL), p->deadline_ns, on_grant);
            continue;
        }
        if (waits_for_memory(p, x)) {
            if (list_empty(&in->writer->waiter))
                list_push_back(&c->write_waiters, &in->writer->waiter);
            return;
        }
        send_piece(p, x);
    }
}

void client_pieces_check(const struct client_inode *in)
{
    list_for_each (k, &in->writer->pieces) {
        const struct client_piece *p = list_entry(k, struct client_piece, link);
        const struct client_extent *e = client_extent_find(in, p->block);
        assert(p->io ? p->io->started && p->io->outstanding : in->pending.converting);
        assert(p->state == PIECE_SENT || !p->outstanding);
        assert(p->state != PIECE_ARRIVED || (p->early && p->result == 0));
        assert(!e || (e->committed <= e->valid && (e->ours || !e->granted)));
    }
}

bool client_pieces_under_way(const struct client_inode *in)
{
    list_for_each (e, &in->writer->pieces)
        if (list_entry(e, struct client_piece, link)->state == PIECE_SENT)
            return true;
    return false;
}

void client_pieces_extend(struct client_inode *in, uint64_t conversion_deadline_ns)
{
    list_for_each (e, &in->writer->pieces) {
        struct client_piece *p = list_entry(e, struct client_piece, link);
        p->deadline_ns = max(p->deadline_ns, p->io ? p->io->deadline_ns : conversion_deadline_ns);
    }
}

void client_writes_extend(struct client_inode *in, uint64_t from_ns)
{
    list_for_each (e, &in->pending.writes)
        client_io_extend(list_entry(e, struct client_io, order), from_ns);
    client_io_extend_all(&in->writer->drain_waiting, from_ns);
    client_pieces_extend(in, from_ns + in->cv->options.timeout_ms * NS_PER_MS);
}

static struct client_piece *piece_new(struct client_inode *in, struct client_io *io, uint64_t at, const uint8_t *data,
                                      uint64_t n, uint64_t deadline_ns)
{
    struct client_piece *p = calloc(1, sizeof(*p));
    if (!p)
        return NULL;
    p->in = in;
    client_inode_ref(in);
    p->io = io;
    p->block = (uint32_t)(at >> in->layout.shift);
    p->offset = (uint32_t)(at & (client_block_bytes(in) - 1));
    p->n =
        (uint32_t)min(n, (uint64_t)min(CLIENT_IO_MAX - p->offset % CLIENT_IO_MAX, client_block_bytes(in) - p->offset));
    p->data = data;
    p->deadline_ns = deadline_ns;
    loop_timer_init(&p->timer, on_piece_timer);
    /* The first buffer's piece goes to the front, since it may be a retry, with later buffers' pieces already
     * queued. */
    if (io && io->gathered && !client_stream_follows(p))
        list_push_front(&in->writer->pieces, &p->link);
    else
        list_push_back(&in->writer->pieces, &p->link);
    return p;
}

int client_piece_of_data(struct client_io *io, uint64_t at, const uint8_t *data, uint64_t n, uint32_t *ret)
{
    struct client_piece *p = piece_new(io->inode, io, at, data, n, io->deadline_ns);
    if (!p)
        return -ENOMEM;
    io->outstanding++;
    *ret = p->n;
    return 0;
}

int client_piece_of_space(struct client_io *io, uint64_t at, uint64_t n, enum block_space how, uint32_t *ret)
{
    struct client_inode *in = io->inode;
    struct client_piece *p = piece_new(in, io, at, NULL, n, io->deadline_ns);
    if (!p)
        return -ENOMEM;
    p->how = (uint8_t)how;
    p->n = (uint32_t)min(n, (uint64_t)client_block_bytes(in) - p->offset);
    io->outstanding++;
    *ret = p->n;
    return 0;
}

void client_convert(struct client_inode *in, uint64_t deadline_ns)
{
    struct client_bytes *b = in->layout.inline_data;
    if (in->pending.converting || !b)
        return;
    struct client_piece *p = piece_new(in, NULL, 0, b->p, b->n, deadline_ns);
    if (!p)
        return;
    atomic_fetch_add(&b->refs, 1);
    p->bytes = b;
    in->pending.converting = true;
    client_pieces_send(in);
}

/* Cancels the pieces in flight of an operation that has failed, and ends those that are not sent. */
void client_pieces_cancel(struct client_io *io)
{
    struct client_inode *in = io->inode;
    struct list unsent = LIST_INIT(unsent);
    list_for_each_safe (e, &in->writer->pieces) {
        struct client_piece *p = list_entry(e, struct client_piece, link);
        if (p->io != io)
            continue;
        if (p->state == PIECE_SENT)
            for (unsigned i = 0; i < CLIENT_REPLICAS_MAX; i++)
                client_transfer_cancel(&p->sends[i].transfer);
        else {
            list_remove(e);
            list_push_back(&unsent, e);
        }
    }
    client_inode_ref(in);
    io->outstanding++; /* keeps io alive until all unsent pieces have ended */
    for (struct list *e; (e = list_pop_front(&unsent));)
        piece_end(list_entry(e, struct client_piece, link), io->error);
    if (--io->outstanding == 0 && list_empty(&io->link))
        io->go(io);
    client_pieces_send(in);
    client_inode_unref(in);
}
