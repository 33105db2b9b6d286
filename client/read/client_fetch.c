/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a range of a block from a worker by message (block_read), usually from another host, and checks its CRC32C.
 * When a worker does not respond, the next one is tried, then all of them again after a pause, until the deadline. The
 * deadline counts from the last progress of the worker's fetch.
 *
 * A worker that responds may still be useless: its store refuses it, or it is far too slow. Then the read goes to the
 * next one too, but on a budget, like gRPC's retry throttling. A second request that fails uses up a token, and one
 * that succeeds earns some. So a store that refuses every worker, or a cluster that is slow everywhere, gets few more
 * requests than there are reads.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/data/backoff.h"
#include "base/clock.h"
#include "base/error.h"
#include "client/read/client_read.h"

#define PAUSE_MIN_MS 10
#define PAUSE_MAX_MS 500
/* An overloaded owner redirects only reads of at least this size to a host copy; smaller ones are not worth copying a
 * chunk. */
#define CROWD_BYTES  (128u << 10)
#define LOST_MS      1000 /* within this time, a worker that is up again has registered with the master */
#define RETRY_TOKENS 16u  /* the budget of retries, which gains one token each second */
#define RETRY_REWARD 4u

static void attempt(struct client_fetch *f);

static bool may_retry(struct curvine *cv)
{
    struct client_retries *r = &cv->content->retries;
    const uint64_t seconds = (clock_ns() - r->refilled_ns) / NS_PER_S;
    r->spent -= (uint32_t)min(seconds, (uint64_t)r->spent);
    r->refilled_ns += seconds * NS_PER_S;
    return r->spent < RETRY_TOKENS;
}

static void settle_retry(struct client_fetch *f, int result)
{
    struct client_retries *r = &f->cv->content->retries;
    if (f->retried)
        r->spent = result == 0 ? r->spent - min(r->spent, RETRY_REWARD) : min(r->spent + 1, RETRY_TOKENS);
    f->retried = false;
}

static void fetch_end(struct client_fetch *f, int result)
{
    loop_timer_stop(f->cv->loop, &f->timer);
    list_remove(&f->link);
    f->done(f, result);
}

static bool is_shunned(const struct client_worker *w)
{
    return !w || !w->up || w->avoid & WORKER_AVOID_SICK || w->pace.avoided;
}

/* Returns whether to cancel this read and try the next worker, although the current one responds to pings. The read
 * must have waited CLIENT_READ_SILENT_MS, the next worker must be healthy, and the retry budget must have a token. Then
 * the read leaves if its worker is known to be slow or sick, or if it is overdue. A read that may need the store never
 * counts as overdue, since the store may cause the delay. */
static bool leaves_slow_worker(struct client_fetch *f)
{
    if (f->at + 1 >= f->owner_count || clock_ns() < f->sent_ns + CLIENT_READ_SILENT_MS * NS_PER_MS ||
        is_shunned(client_worker_find(f->cv, f->owners[f->at + 1])) || !may_retry(f->cv))
        return false;
    return is_shunned(f->transfer.worker) || (!f->block.base_length && client_transfer_is_overdue(&f->transfer));
}

/* Cancels the read if its worker is silent or slow, so that another worker can serve it. For a clean block, the other
 * worker would have to fetch it from the store. So silence then counts only after some connection to this worker has
 * failed. That spares each data loop from waiting for its own connection to fail. */
static void watch_transfer(struct client_fetch *f)
{
    const bool may_leave = f->block.epoch || client_worker_is_suspect(f->transfer.worker);
    const bool silent = may_leave && client_transfer_is_silent(&f->transfer, f->sent_ns, CLIENT_READ_SILENT_MS);
    f->left_slow = !silent && leaves_slow_worker(f);
    if (silent || f->left_slow)
        client_transfer_cancel(&f->transfer);
    else
        loop_timer_start(f->cv->loop, &f->timer, clock_ns() + CLIENT_WATCH_MS * NS_PER_MS);
}

static void on_pause(struct loop_timer *timer)
{
    struct client_fetch *f = container_of(timer, struct client_fetch, timer);
    if (client_transfer_busy(&f->transfer))
        watch_transfer(f);
    else if (f->cancelled || clock_ns() >= f->deadline_ns)
        fetch_end(f, f->cancelled ? -CV_CANCELLED : f->error ? f->error : -CV_DEADLINE);
    else
        attempt(f);
}

/* Call it when no owner of the block responds. Returns true if the read should give up, and false if the owners may be
 * restarting. We give up when no owner was reachable for LOST_MS, and a map of workers that is at most that old shows
 * all of them down. The master has then had no contact for worker_down_ms, which is longer than a restart takes. */
static bool owners_are_down(struct client_fetch *f)
{
    uint64_t now = clock_ns(), long_ns = LOST_MS * NS_PER_MS;
    if (!f->lost_since_ns)
        f->lost_since_ns = now;
    if (!f->cv->content->map_of_ns || now - f->cv->content->map_of_ns > long_ns)
        return false;
    for (unsigned i = 0; i < f->owner_count; i++) {
        const struct client_worker *w = client_worker_find(f->cv, f->owners[i]);
        const uint64_t lost_ns = w ? w->lost_since_ns : 0;
        if (w && (w->up || !lost_ns || now < lost_ns + long_ns))
            return false;
    }
    return f->owner_count || now - f->lost_since_ns >= long_ns;
}

static bool another_is_up(const struct client_fetch *f, const struct client_extent *e)
{
    for (unsigned i = 0; i < e->replica_count; i++) {
        const struct client_worker *w = client_worker_find(f->cv, e->replicas[i]);
        if (w && w->up && w->id != f->owners[0])
            return true;
    }
    return false;
}

/* Handles a failed read of a block whose replicas may differ (it is *unsettled*). Has the master mark the first replica
 * as stale before the next is read, so that no reader sees the bytes of both. Returns whether the read should try
 * again. */
static bool leaves_first_replica(struct client_fetch *f, int error)
{
    enum { BUSY_ROUNDS = 4, REFUSED_ROUNDS = 8 };
    struct client_inode *in = f->inode;
    const struct client_extent *e = client_extent_find(in, f->block.index);
    if (!e || !f->block.unsettled || f->cv->state == CLIENT_CLOSING)
        return false;
    if (!client_extent_has(e, f->owners[0]))
        return true;
    if (!e->unsettled || (!in->layout.marking && f->rounds >= REFUSED_ROUNDS && !client_worker_error(error)))
        return false;
    if (client_worker_error(error) && !another_is_up(f, e))
        return false;
    if (!in->layout.marking && (error != -CV_BUSY || f->rounds >= BUSY_ROUNDS))
        (void)client_replicas_mark_block(
            in, f->block.index,
            (struct client_stale){
                .workers = f->owners, .worker_count = 1, .flags = STALE_READ, .deadline_ns = f->deadline_ns});
    return true;
}

/* Tries the next owner. After the last, refreshes the map of workers, which may be old, and pauses or gives up. */
static void next_owner(struct client_fetch *f, int error)
{
    f->error = error;
    f->requested_again = false;
    f->owner_unreachable |= client_worker_error(error);
    if (++f->at < f->owner_count) {
        attempt(f);
        return;
    }
    f->at = 0;
    const struct client_extent *e = client_extent_find(f->inode, f->block.index);
    /* The layout has a newer epoch, and perhaps other replicas. So restart the read with that layout. */
    if (f->inode->layout.marks && e && e->epoch > f->block.epoch && f->block.epoch)
        return fetch_end(f, -CV_STALE_EPOCH);
    bool leaves = leaves_first_replica(f, error), down = !leaves && f->owner_unreachable && owners_are_down(f);
    f->owner_unreachable |= leaves;
    client_map_refresh(f->cv);
    if (!f->owner_unreachable || down) { /* every owner has refused, or all are down */
        fetch_end(f, down ? -CV_NO_WORKER : error);
        return;
    }
    f->owner_count = client_block_owners(f->inode, f->block.index, f->owners); /* the owners may have changed */
    f->owner_unreachable = false;
    f->block.unsettled = e && e->unsettled;
    uint64_t pause_ms = backoff_pause(PAUSE_MIN_MS, f->rounds++, PAUSE_MAX_MS);
    loop_timer_start(f->cv->loop, &f->timer, min(clock_ns() + pause_ms * NS_PER_MS, f->deadline_ns));
}

/* Returns the client's state of the block that f fetches, for its host copy. NULL: its state was freed,
 * or what we know of this host's copy is for another version of the block. */
static struct client_block *block_of(const struct client_fetch *f)
{
    struct client_block *b = client_block_find(f->inode, f->block.index);
    return b && b->copy.version == f->copy_version ? b : NULL;
}

static void try_home_worker(struct client_fetch *f)
{
    struct client_block *b = block_of(f);
    f->was_crowded = true;
    f->home = client_block_home(b, KEEP_IF_CROWDED);
    if (f->home)
        b->copy.verdict = KEEP_NOW;
    attempt(f);
}

static void leave_home(struct client_fetch *f)
{
    struct client_block *b = block_of(f);
    if (b)
        b->copy.verdict = KEEP_NOT;
    f->home = NULL;
    f->requested_again = false;
    attempt(f);
}

/* Accepts the data of a block_read response. Errors: -EXDEV the owner has too many readers of the block, and redirects
 * us. */
static int take_data(struct client_fetch *f)
{
    const struct msg_block_read_response a = f->transfer.response.read;
    if (a.flags & BLOCK_CROWDED)
        return f->was_crowded ? -CV_BAD_MESSAGE : -EXDEV;
    struct client_block *b = f->home ? NULL : block_of(f);
    if (b)
        b->copy.fetched += a.length;
    client_report_received(f->cv, &f->block, a.length, a.missed, f->transfer.worker->local);
    return 0;
}

/* Returns whether to try the next worker after this one has failed to fetch from the store. The next worker may have
 * other credentials and another network path. */
static bool another_may_fetch(struct client_fetch *f, int error)
{
    const bool of_worker = error == -CV_UFS_FAILED || error == -EACCES || error == -EPERM || error == -EIO;
    const struct client_worker *next =
        f->at + 1 < f->owner_count ? client_worker_find(f->cv, f->owners[f->at + 1]) : NULL;
    return of_worker && f->block.base_length && next && next->up && may_retry(f->cv);
}

/* Continues the fetch with `step` bytes per call. A worker that cannot cache the bytes must fetch them within one call,
 * so with a slow store the steps shrink. */
static void continue_with_step(struct client_fetch *f, uint32_t step)
{
    const uint64_t deadline_ns = f->advanced(f);
    f->deadline_ns = max(f->deadline_ns, deadline_ns);
    f->step = max(step, 1u);
    f->error = 0;
    attempt(f);
}

static void on_read(struct client_transfer *t, int result)
{
    struct client_fetch *f = container_of(t, struct client_fetch, transfer);
    if (f->cancelled) {
        fetch_end(f, -CV_CANCELLED);
        return;
    }
    loop_timer_stop(f->cv->loop, &f->timer);
    /* watch_transfer() has cancelled the call, so treat the worker as unreachable. */
    if (result == -CV_CANCELLED && (f->left_slow || f->inode->layout.replicated || !f->block.epoch))
        result = -CV_UNREACHABLE;
    if (result == 0)
        result = take_data(f);
    settle_retry(f, result);
    f->retried = f->left_slow || (!f->home && another_may_fetch(f, result));
    f->left_slow = false;
    const uint32_t requested = t->message.read.length;
    f->got += result == 0 ? requested : 0;
    if (result == -CV_STORE_WORKS || (result == 0 && f->got < f->n))
        return continue_with_step(f, result == 0 ? 2 * requested : requested / 2);
    if (result == -CV_BAD_CHECKSUM &&
        !f->requested_again) { /* the data was damaged in transit, or on the worker, which then fetches it again */
        f->requested_again = true;
        f->flags |= BLOCK_VERIFY;
        attempt(f);
        return;
    }
    if (result < 0 && f->home)
        leave_home(f);
    else if (result == -EXDEV)
        try_home_worker(f);
    else if (f->retried || result == -CV_DATA_DAMAGED || result == -CV_BAD_CHECKSUM || result == -ENODATA ||
             client_worker_error(result) || (result == -EIO && f->inode->layout.replicated))
        next_owner(f, result);
    else
        fetch_end(f, result);
}

static void attempt(struct client_fetch *f)
{
    uint64_t now = clock_ns(), left = f->deadline_ns > now ? f->deadline_ns - now : 0;
    struct client_worker *w = f->at < f->owner_count ? client_worker_find(f->cv, f->owners[f->at]) : NULL;
    struct rpc_client *conn = f->home ? client_worker_conn(f->home, true) : NULL;
    f->home = conn ? f->home : NULL;
    if (!conn && w)
        conn = client_worker_conn(w, false);
    if (!conn) {
        next_owner(f, -CV_NO_WORKER);
        return;
    }
    struct msg_block_read m = {.block = f->block,
                               .offset = f->offset + f->got,
                               .length = min(f->n - f->got, f->step ?: f->n),
                               .flags = f->flags | BLOCK_PATIENT};
    const struct client_worker *home = client_block_home(block_of(f), KEEP_IF_CROWDED);
    if (f->home && f->block.epoch) {
        m.block.copy_version = f->copy_version;
        m.block.holder = f->owners[0];
    }
    if (f->inode->layout.flags & LAYOUT_FINISHED)
        m.flags |= BLOCK_FINISHED;
    if (f->home)
        m.flags |= BLOCK_HOST_COPY;
    else if (home && home != w && f->n >= CROWD_BYTES && !f->was_crowded)
        m.home = home->id;
    const struct client_extent *e = f->inode->layout.replicated ? client_extent_find(f->inode, f->block.index) : NULL;
    f->sent_ns = now;
    const bool has_others = !f->home && (!f->block.epoch || (e && e->replica_count > 1));
    if (has_others && (f->at + 1 < f->owner_count || f->block.unsettled))
        loop_timer_start(f->cv->loop, &f->timer, now + CLIENT_WATCH_MS * NS_PER_MS);
    f->transfer.done = on_read;
    client_transfer_read(&f->transfer, f->home ?: w, conn, &m, f->buffer + f->got,
                         min(f->deadline_ns, now + max(left / 2, NS_PER_S)));
}

static void on_first(struct loop_timer *timer)
{
    on_pause(timer);
}

/* Starts to read a range from a worker. done() never runs inside this call. */
void client_fetch_start(struct client_fetch *f, struct client_inode *in, uint32_t block)
{
    f->cv = in->cv;
    f->inode = in;
    client_block_desc(in, block, &f->block);
    f->copy_version = client_block_copy_version(in, block);
    const struct client_block *b = client_block_find(in, block);
    if (b && clock_ns() < b->verify_until_ns)
        f->flags |= BLOCK_VERIFY;
    f->owner_count = client_block_owners(in, block, f->owners);
    f->home = client_block_home(b, KEEP_NOW);
    loop_timer_init(&f->timer, on_first);
    if (!f->link.next)
        list_init(&f->link);
    struct client_worker *w = f->owner_count ? client_worker_find(f->cv, f->owners[0]) : NULL;
    if ((f->home && client_worker_conn(f->home, true)) || (w && client_worker_conn(w, false)))
        attempt(f);
    else
        loop_timer_start(f->cv->loop, &f->timer, clock_ns());
}

void client_fetch_cancel(struct client_fetch *f)
{
    f->cancelled = true;
    if (client_transfer_busy(&f->transfer))
        client_transfer_cancel(&f->transfer);
    else
        loop_timer_start(f->cv->loop, &f->timer, clock_ns());
}

/* ---- the cache -------------------------------------------------------------------------------------------------- */

static uint64_t on_advanced(struct client_fetch *f)
{
    struct client_chunk *c = f->user;
    return client_io_extend_all(&c->waiting, clock_ns());
}

static void on_fetched(struct client_fetch *f, int result)
{
    struct client_chunk *c = f->user;
    struct client_inode *in = c->inode;
    free(f);
    c->fetch = NULL;
    pthread_rwlock_wrlock(&in->lock);
    c->ready = result == 0;
    pthread_rwlock_unlock(&in->lock);
    struct list waiting = LIST_INIT(waiting);
    list_append_all(&waiting, &c->waiting);
    if (result < 0 || c->stale)
        client_chunk_free(c);
    if (result == -CV_DATA_DAMAGED) /* part of the chunk is damaged: each reader fetches only its own bytes */
        list_for_each (e, &waiting)
            list_entry(e, struct client_io, link)->exact = true;
    if (result < 0 && result != -CV_DATA_DAMAGED)
        client_io_wake_error(&waiting, result);
    else
        client_io_wake(&waiting);
    client_inode_unref(in);
}

struct client_chunk *client_chunk_get(struct client_inode *in, uint32_t block, uint32_t offset, uint64_t window,
                                      uint64_t deadline_ns)
{
    struct client_chunk *c = client_chunk_find(in, block, offset);
    if (c) {
        list_remove(&c->lru);
        list_push_back(&in->cv->content->chunks, &c->lru);
        return c;
    }
    struct client_fetch *f = malloc(sizeof(*f));
    c = f ? client_chunk_new(in, block, offset, window >= 2 * CLIENT_IO_MAX) : NULL;
    if (!c) {
        free(f);
        return NULL;
    }
    c->fetch = f;
    *f = (struct client_fetch){.offset = c->offset,
                               .n = c->n,
                               .buffer = c->bytes->p,
                               .deadline_ns = deadline_ns,
                               .advanced = on_advanced,
                               .done = on_fetched,
                               .user = c};
    client_inode_ref(in);
    client_fetch_start(f, in, block);
    return c;
}

/* Ends the inode's remaining fetches of chunks when the client's handle closes. The connections are gone by then, so
 * such a fetch is read-ahead that pauses between two attempts. */
void client_chunks_forget(struct client_inode *in)
{
    list_for_each (e, &in->chunks) {
        struct client_chunk *c = list_entry(e, struct client_chunk, of_inode);
        if (!c->fetch || client_transfer_busy(&c->fetch->transfer))
            continue;
        loop_timer_stop(in->cv->loop, &c->fetch->timer);
        free(take(c->fetch));
        client_inode_unref(in);
    }
}
