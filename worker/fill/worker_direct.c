/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetches a range for one request into its memory, if it cannot be cached or must not wait for its chunk. It also tests
 * access to a store, for cv doctor.
 *
 * A random reader sets BLOCK_RANDOM. If the store is distant, its bytes come from here, in up to four parts on slow
 * connections, and their chunk is fetched as read-ahead. With prefetch=no, a read at the start of a file and a worker's
 * first read of an attachment still fetch their whole chunk.
 *
 * Distant means 10 ms or more, and such a read has up to 512 KiB. With prefetch=no, a chunk is cached once readers have
 * fetched a third of it.
 *
 * A range that cannot be cached comes from the peers that have it, as a cached one does. If the store has lost a block
 * of a frozen attachment, all workers are queried.
 */
#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "ufs/ufs_line.h"
#include "ufs/ufs_write.h"
#include "worker/fill/worker_flight.h"

#define PARTS_MAX 4u

struct direct {
    struct fetch fetch;
    struct worker_fill *fill;
    struct fill_wait *wait;
    struct origin_wait origin_wait;
    struct attachment_wait attachment_wait;
    struct origin origin; /* this struct owns origin.key */
    struct ufs_op op;
    struct ufs_watch watch;
    struct store_get get;
    struct origin_notice notice;
    struct block_sources holders;
    struct block_pull pull;
    uint32_t first, got; /* this part covers fetch.bytes of the requested range, from `first` on */
    uint32_t pulled;     /* this many leading bytes came from peers */
    /* Received buffers: those that wait, and those that a file thread is copying to the request. */
    struct list pieces, copying;
    struct io_op copy;
    bool ended;
    bool is_trial; /* slow peers were skipped, so the store must progress within STORE_TRIAL_MS */
    int result;
    bool may_read; /* the first half of a permission check, which tests reading, has passed */
};

static void part_end(struct fill_wait *w, int result)
{
    w->result = w->result ?: result;
    if (--w->parts == 0)
        fill_wait_end(w, w->result);
}

static void direct_end(struct direct *d, int result)
{
    struct worker_fill *f = d->fill;
    d->ended = true;
    d->result = result;
    if (io_op_busy(&d->copy))
        return;
    f->fetch_count--;
    fetch_queue_end(&f->queue, &d->fetch);
    part_end(d->wait, result);
    free(d->origin.key);
    free(d);
    fetch_queue_run(&f->queue);
    fill_stopped_when_quiet(f);
}

static int copy_work(void *arg)
{
    struct direct *d = arg;
    list_for_each (e, &d->copying) {
        const struct ufs_piece *piece = list_entry(e, struct ufs_piece, link);
        memcpy(d->wait->into + piece->at, piece->p, piece->n);
    }
    return 0;
}

static void copy_more(struct io_op *op, int result)
{
    struct direct *d = container_of(op, struct direct, copy);
    assert(result == 0); /* io_work() cannot fail, since the loop stops only after the last fetch */
    ufs_pieces_free(&d->copying);
    list_append_all(&d->copying, &d->pieces);
    if (!list_empty(&d->copying))
        io_work(d->fill->loop, op, copy_work, d, copy_more);
    else if (d->ended)
        direct_end(d, d->result);
}

static int on_piece(struct ufs_op *op, const void *p, size_t n)
{
    struct direct *d = container_of(op, struct direct, op);
    store_get_receives(&d->get);
    if (n > d->fetch.bytes - d->got)
        return -CV_STALE_IDENTITY;
    struct ufs_piece *piece = ufs_piece_keep(p, n);
    if (!piece)
        return -ENOMEM;
    piece->at = d->first + d->got;
    list_push_back(&d->pieces, &piece->link);
    if (!io_op_busy(&d->copy))
        copy_more(&d->copy, 0);
    d->got += (uint32_t)n;
    WORKER_COUNT(d->fill->o.metrics, direct_bytes, n);
    return 0;
}

static void on_change_reported(struct origin_notice *t)
{
    direct_end(container_of(t, struct direct, notice), t->result);
}

/* Returns where this part begins in the object. */
static uint64_t offset_of(const struct direct *d)
{
    return (uint64_t)d->wait->block.index * d->wait->block.block_bytes + d->wait->offset + d->first;
}

static void end_as_changed(struct direct *d)
{
    if (d->fill->stopping || d->wait->is_silent)
        return direct_end(d, -CV_STALE_IDENTITY);
    d->notice.done = on_change_reported;
    d->notice.end = offset_of(d) + d->fetch.bytes;
    worker_origins_changed(d->fill->origins, &d->origin, &d->notice);
}

static void pull_next(struct block_sources *holders);

static void on_chunk(struct block_pull *p, struct ufs_piece *piece, uint64_t missed)
{
    struct direct *d = container_of(p, struct direct, pull);
    const size_t skipped = d->wait->offset + d->first + d->got - piece->at;
    const size_t n = min((size_t)piece->n - skipped, (size_t)(d->fetch.bytes - d->got));
    memcpy(d->wait->into + d->first + d->got, piece->bytes + skipped, n);
    d->got += (uint32_t)n;
    d->pulled = d->got;
    WORKER_COUNT(d->fill->o.metrics, peer_bytes, piece->n);
    ufs_piece_free(piece);
}

static void pulled(struct block_pull *p, int result)
{
    struct direct *d = container_of(p, struct direct, pull);
    if (result < 0)
        block_sources_drop(&d->holders, &p->source);
    pull_next(&d->holders);
}

static void pull_next(struct block_sources *holders)
{
    struct direct *d = container_of(holders, struct direct, holders);
    const struct rec_block *b = holders->block;
    if (d->got == d->fetch.bytes)
        return direct_end(d, 0);
    const uint32_t chunk = (d->wait->offset + d->first + d->got) / BLOCK_CHUNK_BYTES;
    /* If the store is the fallback, a peer gets only half of the remaining time. */
    const bool store_is_next = holders->search == SEARCH_NONE;
    d->pull = (struct block_pull){.loop = d->fill->loop,
                                  .peers = holders->core->peers,
                                  .source = block_sources_of(holders, chunk),
                                  .block = b,
                                  .left = 1ull << chunk,
                                  .bytes = b->base_length,
                                  .deadline_ns =
                                      store_is_next ? clock_ns() / 2 + d->wait->deadline_ns / 2 : d->wait->deadline_ns,
                                  .arrived = on_chunk,
                                  .ended = pulled};
    if (d->pull.source.worker)
        return block_pull_start(&d->pull);
    if (store_is_next)
        return worker_attachments_get(d->fill->o.attachments, d->origin.attachment, &d->attachment_wait);
    log_warn(-CV_STALE_IDENTITY, "inode %llu, '%s': no other worker has the frozen bytes", (unsigned long long)b->inode,
             d->origin.key);
    end_as_changed(d);
}

/* Search all workers for a block that the store has lost. A random reader gets -EAGAIN instead, and retries with a
 * normal fetch, which caches the block. */
static void search_workers(struct direct *d)
{
    if (d->wait->random)
        return direct_end(d, -EAGAIN);
    d->holders = (struct block_sources){d->fill->o.core, &d->wait->block, .found = pull_next, .state = SOURCES_FOUND,
                                        .search = SEARCH_WANTED};
    block_sources_search(&d->holders);
    if (d->holders.state == SOURCES_FOUND)
        pull_next(&d->holders);
}

/* Fail the fetch with -EAGAIN, because we skipped slow peers for a store that has then failed or taken over
 * STORE_TRIAL_MS. The reader's retry queries those peers too. */
static void end_trial(struct direct *d)
{
    fill_peers_doubt_store(d->fill->o.core->peers, d->wait->block.attachment);
    direct_end(d, -EAGAIN);
}

static void on_get_done(struct ufs_op *op)
{
    struct direct *d = container_of(op, struct direct, op);
    store_get_end(d->fill->o.core->outcomes, &d->get, op->result);
    int e = op->result == 0 && d->got != d->fetch.bytes ? -CV_STALE_IDENTITY : op->result;
    e = e == -ENOENT ? -CV_STALE_IDENTITY : e;
    if (e == -CV_STALE_IDENTITY && d->wait->or_peers && (d->wait->random || d->got == d->pulled) &&
        worker_attachments_is_frozen(d->fill->o.attachments, d->origin.attachment))
        return search_workers(d);
    if (e < 0 && e != -CV_STALE_IDENTITY && d->is_trial)
        return end_trial(d);
    if (e < 0)
        log_warn(e, "inode %llu, '%s': %s", (unsigned long long)d->origin.inode, d->origin.key, op->message);
    d->wait->fetched += d->got - d->pulled;
    if (e == -CV_STALE_IDENTITY)
        return end_as_changed(d);
    e = run_error_of(op, e);
    /* The GET was too slow but made progress, so let the reader retry with a smaller range. */
    if (e == -CV_DEADLINE && d->wait->patient && d->watch.progress_ns)
        e = -CV_STORE_WORKS;
    direct_end(d, e);
}

static void on_store_checked(struct ufs_op *op)
{
    struct direct *d = container_of(op, struct direct, op);
    if (d->wait->check_writing && !d->may_read && (op->result == 0 || op->result == -ENOENT)) {
        d->may_read = true;
        return worker_attachments_get(d->fill->o.attachments, d->wait->block.attachment, &d->attachment_wait);
    }
    snprintf((char *)d->wait->into, d->wait->n, "%s", op->message);
    direct_end(d, op->result);
}

static void with_ufs(struct attachment_wait *w, int result, struct ufs *u, bool early)
{
    struct direct *d = container_of(w, struct direct, attachment_wait);
    d->is_trial =
        d->holders.has_skipped || (d->wait->random && fill_peers_are_skipped(d->fill->o.core->peers, &d->wait->block));
    if (result < 0)
        return d->is_trial ? end_trial(d) : direct_end(d, result);
    d->op = (struct ufs_op){.deadline_ns = d->wait->deadline_ns == UINT64_MAX ? 0 : d->wait->deadline_ns};
    if (d->may_read)
        return ufs_write(u, &d->op, &(struct ufs_write){.kind = UFS_WRITE_PROBE}, on_store_checked);
    if (d->wait->check)
        return ufs_check(u, &d->op, on_store_checked);
    /* End the GET after 7/8 of the request's time, so that our response reaches the client before its deadline. */
    if (d->wait->patient)
        d->op.deadline_ns -= (d->op.deadline_ns - min(d->op.deadline_ns, d->wait->began_ns)) / 8;
    if (d->is_trial)
        d->op.deadline_ns = min(d->op.deadline_ns ?: UINT64_MAX, clock_ns() + STORE_TRIAL_MS * NS_PER_MS);
    d->op.watch = &d->watch;
    d->op.version = d->origin.object_version;
    store_get_begin(d->fill->o.core->outcomes, &d->get, d->origin.attachment, true);
    ufs_get(u, &d->op, text_of(d->origin.key), &d->origin.identity, offset_of(d) + d->got, d->fetch.bytes - d->got,
            on_piece, on_get_done);
}

static void with_origin(struct origin_wait *w, int result, const struct origin *o)
{
    struct direct *d = container_of(w, struct direct, origin_wait);
    if (result == 0) {
        d->origin = *o;
        d->origin.key = strdup(o->key);
        result = d->origin.key ? 0 : -ENOMEM;
    }
    if (result < 0) {
        direct_end(d, result);
        return;
    }
    if (!d->wait->or_peers || d->wait->random)
        return worker_attachments_get(d->fill->o.attachments, d->origin.attachment, &d->attachment_wait);
    d->holders = (struct block_sources){d->fill->o.core, &d->wait->block, .found = pull_next};
    block_sources_find(&d->holders);
    if (d->holders.state == SOURCES_FOUND)
        pull_next(&d->holders);
}

static void start(struct fetch *fetch)
{
    struct direct *d = container_of(fetch, struct direct, fetch);
    struct worker_fill *f = d->fill;
    if (f->stopping)
        direct_end(d, -CV_STOPPING);
    else if (d->wait->check)
        worker_attachments_get(f->o.attachments, d->wait->block.attachment, &d->attachment_wait);
    else if (d->wait->n == 0)
        direct_end(d, 0);
    else
        worker_origins_get(f->origins, d->wait->block.inode, d->wait->block.base_version, d->wait->deadline_ns,
                           &d->origin_wait);
}

static int add_part(struct worker_fill *f, struct fill_wait *w, uint32_t first, uint32_t n)
{
    struct direct *d = malloc(sizeof(*d));
    if (!d)
        return -ENOMEM;
    *d = (struct direct){{start, UFS_URGENT, w->block.attachment, n},
                         f,
                         w,
                         .first = first,
                         .origin_wait.done = with_origin,
                         .attachment_wait.done = with_ufs};
    list_init(&d->pieces);
    list_init(&d->copying);
    int r = fetch_queue_add(&f->queue, &d->fetch);
    if (r < 0)
        free(d);
    f->fetch_count += r == 0;
    return r;
}

/* Start an uncached fetch into the request's memory. A random read is split into parallel GETs if single connections to
 * the store are slow, and a connection is free. */
void direct_add(struct worker_fill *f, struct fill_wait *w)
{
    const struct ufs *u = w->random && w->n ? worker_attachments_peek(f->o.attachments, w->block.attachment) : NULL;
    const struct ufs_line *line = u ? ufs_line_of(u) : NULL;
    const uint32_t parts = line && f->queue.active < line->limit
                               ? min((w->n - 1) / ufs_line_part_bytes(line) + 1, PARTS_MAX)
                               : 1,
                   n = w->n;
    w->result = 0;
    w->parts = parts;
    for (uint32_t i = 0; i < parts; i++) {
        int r = add_part(f, w, n * i / parts, n * (i + 1) / parts - n * i / parts);
        if (r < 0)
            part_end(w, r);
    }
    fetch_queue_run(&f->queue);
}
