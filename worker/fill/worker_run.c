/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetches one range of a block into the worker's cache. Such a fetch is called a *run* (worker_flight.h). A disk thread
 * begins the fill. Then GETs, or reads from a peer, bring the chunks that the cache lacks. A disk thread writes and
 * checksums them as they arrive, and ends the fill. A store that reports only after the last byte which object it was
 * (file://) has its chunks checksummed only then, so nobody reads a mix of two objects.
 *
 * For a small file, switching threads costs more than handling its bytes. So its fill begins on the loop if the block
 * store knows that it is absent, and run_pack.c writes it.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/data/bits.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "ufs/ufs_line.h"
#include "worker/fill/fill_prefetch.h"
#include "worker/fill/host_copies.h"
#include "worker/fill/worker_flight.h"
#include "attachment/object_growth.h"

/* A GET continues past its deadline until it has been silent for this long. Otherwise one that was sent late would
 * fail, its reader would retry, and a slow store would start over each time. This is half of a reader's default
 * timeout. */
#define RESPONSE_MS 15000
#define PULL_MS     2000 /* a fetch from a peer gets at least this long */

static void run_advance(struct fetch_run *r);

static uint64_t run_chunks(const struct fetch_run *r)
{
    return bits_run(r->first, r->count);
}

uint64_t run_progress_ns(const struct fetch_run *r)
{
    const bool is_queued = !r->requested_ns && !r->source.worker;
    const struct ufs *u = is_queued ? worker_attachments_peek(r->all->o.attachments, r->block.attachment) : NULL;
    return u ? ufs_last_contact_ns(u) : max((uint64_t)r->watch.progress_ns, r->pull.progress_ns);
}

/* Returns whether the fetch has received bytes recently. An interrupted GET is then resumed, even after its deadline,
 * because a new fetch would download its partial chunk again. */
static bool is_making_progress(struct ufs_watch *watch)
{
    return watch->progress_ns && clock_ns() < watch->progress_ns + RESPONSE_MS * NS_PER_MS * 2;
}

/* Fail the range fetch. The first error counts. Chunks that are complete by then are kept. */
static void run_fail(struct fetch_run *r, int error)
{
    if (r->result == 0)
        r->result = error;
}

/* ---- in a disk queue ---- */

static bool is_host_copy(const struct fetch_run *r)
{
    return r->kind.host_copy && !r->block.epoch;
}

/* Choose the volume for the fetch, and keep the host copies within their limit. This runs in the disk queue that all
 * volumes share, since its calls may reach any volume. */
static int find_place(struct fetch_run *r)
{
    const struct worker_core *core = r->all->o.core;
    int e = worker_route_wait(core->volumes, &r->block, ROUTE_READ, r->kind.tiers, &r->route);
    if (e == 0 && !is_host_copy(r))
        host_copies_trim(core->host_copies);
    return e == 0 && is_host_copy(r) ? host_copies_admit(core->host_copies, &r->block, run_chunks(r)) : e;
}

static struct block_shape shape_of(const struct fetch_run *r)
{
    const struct rec_block *b = &r->block;
    return (struct block_shape){.block_bytes = b->block_bytes,
                                .length = b->base_length,
                                .file_bytes = b->file_bytes,
                                .attachment = b->attachment};
}

static unsigned flags_of(const struct fetch_run *r)
{
    return (r->kind.pin ? BLOCK_FILL_PINNED : 0) | (r->grown ? BLOCK_FILL_GROWN : 0) |
           (r->kind.ahead || r->kind.purpose ? BLOCK_FILL_AHEAD : 0);
}

static int begin_work(struct disk_task *task)
{
    struct fetch_run *r = container_of(task, struct fetch_run, task);
    const struct rec_block *b = &r->block;
    const struct block_key key = run_key(r);
    const struct block_shape place = shape_of(r);
    int e = r->route ? 0 : find_place(r);
    if (e < 0 || disk_task_moves(task, r->route))
        return e;
    if (!b->epoch)
        saved_blocks_adopt(r->all->o.core->saved, worker_route_store(r->route), &key);
    if (r->grown)
        e = block_store_grow(worker_route_store(r->route), &key, b->base_length);
    if (e == 0 && !b->epoch && !r->kind.pin)
        e = worker_route_admit(r->route, b->attachment, r->fetch.bytes);
    if (e == 0)
        e = block_fill_begin(worker_route_store(r->route), &key, &place, r->first, r->count, flags_of(r), &r->fill,
                             &r->mine);
    if (e == 0)
        r->bytes = block_fill_bytes(r->fill);
    return run_store_error(r, e);
}

static int end_work(struct disk_task *task)
{
    struct fetch_run *r = container_of(task, struct fetch_run, task);
    r->fill = block_fill_end(r->fill);
    return 0;
}

static int write_work(struct disk_task *task)
{
    struct fetch_run *r = container_of(task, struct fetch_run, task);
    uint64_t left = r->checksumming;
    int e = 0;
    for (struct list *l = r->writing.next; e == 0 && l != &r->writing; l = l->next) {
        const struct ufs_piece *piece = list_entry(l, struct ufs_piece, link);
        e = worker_route_failed(r->route) ? -CV_STOPPING
                                          : block_fill_write(r->fill, (uint32_t)piece->at, piece->p, piece->n);
    }
    while (e == 0 && left && (e = block_fill_checksum(r->fill, (uint32_t)__builtin_ctzll(left), NULL)) == 0)
        left &= left - 1;
    r->checksumming &= ~left;
    return r->mine & ~r->checksummed & ~r->checksumming ? run_store_error(r, e) : end_work(task);
}

/* ---- the end ---- */

/* Detach the range fetch from its block, and release its slot in the queue. After an error, the requests for its
 * missing chunks fail. But if its volume has failed, they keep waiting, and new fetches start in another volume. */
static void leave_flight(struct fetch_run *r)
{
    struct flight *f = take(r->flight);
    assert(!r->getting && (f->taken & run_chunks(r)) == run_chunks(r));
    if (r->result < 0 && (!r->lost_volume || r->all->stopping)) {
        WORKER_COUNT(r->all->o.metrics, fill_failures, 1);
        flight_fail(f, run_chunks(r) & ~r->checksummed, r->result);
    }
    if (r->checksummed & r->mine)
        f->progress_ns = clock_ns();
    list_remove(&r->of_flight);
    f->taken &= ~run_chunks(r);
    fetch_queue_end(&r->all->queue, &r->fetch);
    r->left(f);
    fetch_queue_run(&r->all->queue);
}

static void run_free(struct fetch_run *r)
{
    struct worker_fill *all = r->all;
    assert(!r->working && !r->getting && !r->fill && list_empty(&r->pieces));
    r->lost_volume |= r->route && worker_route_failed(r->route);
    worker_route_release(r->route);
    if (r->flight)
        leave_flight(r);
    free(r);
    all->fetch_count--;
    fill_stopped_when_quiet(all);
}

/* ---- the disk ---- */

/* Fail the range fetch, cancel its transfer, and discard the data that is not written yet. */
static void abandon(struct fetch_run *r, int error)
{
    run_fail(r, error);
    r->got = r->checksummed;
    if (r->getting && r->source.worker)
        block_pull_cancel(&r->pull);
    else if (r->getting)
        ufs_cancel(&r->op);
    ufs_pieces_free(&r->pieces);
}

static void on_stuck(struct disk_task *task)
{
    for (struct fetch_run *r = container_of(task, struct fetch_run, task); r; r = r->packed_next) {
        r->lost_volume = true;
        abandon(r, -CV_STOPPING);
        run_advance(r);
    }
}

static void start_work(struct fetch_run *r, int (*work)(struct disk_task *), void (*done)(struct disk_task *, int))
{
    assert(!r->working);
    r->working = true;
    r->task = (struct disk_task){work, done, on_stuck, r->all->loop, .is_brief = work == write_work};
    disk_task_start(&r->task, r->all->o.core->volumes, r->route);
}

static void ended(struct disk_task *task, int result)
{
    struct fetch_run *r = container_of(task, struct fetch_run, task);
    r->working = false;
    run_free(r);
}

static uint32_t chunk_bytes(uint32_t length, uint64_t chunks)
{
    uint32_t sum = 0;
    for (; chunks; chunks &= chunks - 1)
        sum += min(length - min(length, (uint32_t)__builtin_ctzll(chunks) * BLOCK_CHUNK_BYTES), BLOCK_CHUNK_BYTES);
    return sum;
}

static void on_written(struct disk_task *task, int result)
{
    struct fetch_run *r = container_of(task, struct fetch_run, task);
    const uint64_t fetched = r->source.worker || r->was_read ? 0 : chunk_bytes(r->bytes, r->checksumming);
    r->working = false;
    r->checksummed |= r->checksumming;
    if (r->flight && r->checksumming) {
        flight_settle(r->flight, r->checksumming, (struct fill_cost){fetched, fetched + r->missed, r->source.worker});
        r->missed = 0;
    }
    if (result < 0)
        abandon(r, result);
    ufs_pieces_free(&r->writing);
    run_advance(r);
}

static void write_some(struct fetch_run *r)
{
    list_append_all(&r->writing, &r->pieces);
    r->checksumming = r->got & ~r->checksummed;
    if (r->checksumming && !r->getting && !r->result && !r->source.worker && block_fill_is_packed(r->fill) &&
        !list_empty(&r->writing) && list_entry(r->writing.next, struct ufs_piece, link)->n == r->bytes)
        run_pack(r, on_written, on_stuck);
    else
        start_work(r, write_work, on_written);
}

/* ---- downloading from the store ---- */

/* If a client's open began this fetch, complete the open now that a distant store has begun to send the expected
 * object. The open needs only that check, and its reader may want the file's footer and not this chunk. */
static void release_open(struct fetch_run *r)
{
    struct flight *f = r->flight;
    struct fill_wait *w = list_empty(&f->waits) ? NULL : list_entry(f->waits.next, struct fill_wait, link);
    const struct ufs_line *line = ufs_line_of(r->op.ufs);
    if (w && w->check_only && w->left == run_chunks(r) && f->early && line && ufs_line_is_distant(line))
        flight_release(f, w, -EINPROGRESS, r->fetch.bytes);
}

static int on_piece(struct ufs_op *op, const void *p, size_t n)
{
    struct fetch_run *r = container_of(op, struct fetch_run, op);
    store_get_receives(&r->get);
    if (r->result < 0)
        return r->result;
    if (n > r->until - r->at)
        return -CV_STALE_IDENTITY;
    struct ufs_piece *piece = ufs_piece_keep(p, n);
    if (!piece)
        return -ENOMEM;
    list_push_back(&r->pieces, &piece->link);
    piece->at = r->at;
    r->at += (uint32_t)n;
    r->watch.progress_ns = clock_ns();
    WORKER_COUNT(r->all->o.metrics, fill_bytes, n);
    r->all->o.core->filled_bytes += n;
    release_open(r);
    const uint32_t whole = r->at == r->until ? r->at + BLOCK_CHUNK_BYTES - 1 : r->at;
    for (uint64_t c = piece->at / BLOCK_CHUNK_BYTES; r->flight->early && c < whole / BLOCK_CHUNK_BYTES; c++)
        r->got |= 1ull << c;
    /* Do not start writing for the last bytes of a small file, or of a store that checks the object only at the end.
     * on_get_done() then has one disk task write the rest. */
    if ((r->flight->early && r->bytes > BLOCK_PACKED_MAX) || r->at < r->until)
        run_advance(r);
    return 0;
}

static void on_change_reported(struct origin_notice *t)
{
    struct fetch_run *r = container_of(t, struct fetch_run, notice);
    r->getting = false;
    run_fail(r, t->result);
    run_advance(r);
}

/* Call it when the store's object has changed or is gone. If the attachment is frozen, another worker may still have
 * the block. Returns whether the fetch continues with a search of all workers. If a complete search has already failed,
 * reports the block as lost. */
static bool searches_elsewhere(struct fetch_run *r)
{
    struct flight *f = r->flight;
    if (f->fill->stopping || !worker_attachments_is_frozen(r->all->o.attachments, f->origin.attachment))
        return false;
    if (r->follows_search && !f->sources.is_unsure)
        worker_lost_report(&r->all->o.core->lost, (struct rec_lost_block){f->block.inode, f->block.index});
    if (f->sources.search == SEARCH_NONE)
        f->sources.search = SEARCH_WANTED;
    return r->source_failed = !r->follows_search;
}

/* Call it when the store has failed. Returns whether the fetch continues with the slow peers that it had skipped. */
static bool falls_back_to_peers(struct fetch_run *r)
{
    if (r->result < 0 || r->all->stopping)
        return false;
    fill_peers_doubt_store(r->all->o.core->peers, r->block.attachment);
    r->flight->sources.store_failed |= r->is_trial;
    return r->source_failed = r->is_trial;
}

void run_yield(struct fetch_run *r)
{
    if (r->is_trial && r->getting && block_sources_of(&r->flight->sources, r->at / BLOCK_CHUNK_BYTES % 64).worker)
        ufs_cancel(&r->op);
}

int run_error_of(const struct ufs_op *op, int error)
{
    if (error == -CV_UNREACHABLE || (error == -CV_UFS_FAILED && op->transient))
        return -CV_DEADLINE;
    return error == -ECANCELED ? -CV_UFS_FAILED : error;
}

static void on_get_done(struct ufs_op *op)
{
    struct fetch_run *r = container_of(op, struct fetch_run, op);
    struct flight *f = r->flight;
    r->getting = false;
    store_get_end(r->all->o.core->outcomes, &r->get, r->result < 0 ? -ECANCELED : op->result);
    fetch_queue_received(&r->fetch);
    fetch_queue_run(&r->all->queue);
    int e = op->result;
    if (e == 0 && r->at != r->until)
        e = -CV_STALE_IDENTITY; /* the object has become shorter */
    if (e == -CV_STALE_IDENTITY || e == -ENOENT) {
        if (searches_elsewhere(r))
            return run_advance(r);
        log_warn(e, "inode %llu, '%s': %s", (unsigned long long)f->block.inode, f->origin.key,
                 op->message[0] ? op->message : "the object has changed");
        WORKER_COUNT(f->fill->o.metrics, identity_changes, 1);
        if (!f->fill->stopping) {
            r->getting = true;
            r->notice.done = on_change_reported;
            r->notice.end = (uint64_t)f->block.index * f->block.block_bytes + r->until;
            worker_origins_changed(f->fill->origins, &f->origin, &r->notice);
            return;
        }
        e = -CV_STALE_IDENTITY;
    } else if (e < 0 && e != -CV_NO_SPACE && e != -ECANCELED && r->result == 0) {
        log_warn(e, "inode %llu, '%s': %s", (unsigned long long)f->block.inode, f->origin.key, op->message);
    }
    if (e < 0 && falls_back_to_peers(r))
        return run_advance(r);
    if (e < 0)
        run_fail(r, run_error_of(op, e));
    else if (r->result == 0) /* mark the chunks as complete, unless a failed write has kept them from the disk */
        for (uint32_t c = r->first; c < r->first + r->count; c++)
            if (r->mine >> c & 1 && c * BLOCK_CHUNK_BYTES < r->until)
                r->got |= 1ull << c;
    run_advance(r);
}

static void with_ufs(struct attachment_wait *w, int result, struct ufs *u, bool early)
{
    struct fetch_run *r = container_of(w, struct fetch_run, attachment_wait);
    struct flight *f = r->flight;
    if (result < 0 || r->result < 0) {
        worker_outcomes_no_store(r->all->o.core->outcomes, r->block.attachment, result);
        r->getting = false;
        if (!falls_back_to_peers(r))
            run_fail(r, result);
        run_advance(r);
        return;
    }
    f->early = early;
    if (!list_empty(&f->waits) && list_entry(f->waits.next, struct fill_wait, link)->guess)
        fill_prefetch_charge(f->fill->prefetch, &f->block);
    WORKER_COUNT(f->fill->o.metrics, fill_gets, 1);
    r->op = (struct ufs_op){.deadline_ns = r->deadline_ns, .response_ms = RESPONSE_MS, .priority = r->fetch.priority};
    r->op.watch = &r->watch;
    r->op.version = f->origin.object_version;
    r->requested_ns = clock_ns();
    uint64_t from = (uint64_t)f->block.index * f->block.block_bytes + r->at;
    store_get_begin(r->all->o.core->outcomes, &r->get, f->origin.attachment, r->fetch.priority == UFS_URGENT);
    ufs_get(u, &r->op, text_of(f->origin.key), &f->origin.identity, from, r->until - r->at, on_piece, on_get_done);
    fetch_queue_run(&r->all->queue); /* opening the store may have raised its limit of fetches */
}

/* Start a GET for the first stretch of consecutive chunks in `left`, which the cache lacks. */
static void get_next(struct fetch_run *r, uint64_t left)
{
    uint32_t first = (uint32_t)__builtin_ctzll(left), n = 0;
    while (first + n < 64 && left >> (first + n) & 1)
        n++;
    r->at = first * BLOCK_CHUNK_BYTES;
    r->until = min((first + n) * BLOCK_CHUNK_BYTES, r->bytes);
    r->getting = true;
    worker_attachments_get(r->all->o.attachments, r->flight->origin.attachment, &r->attachment_wait);
}

/* ---- reading from another worker ---- */

static void on_chunk(struct block_pull *p, struct ufs_piece *piece, uint64_t missed)
{
    struct fetch_run *r = container_of(p, struct fetch_run, pull);
    WORKER_COUNT(r->all->o.metrics, peer_bytes, piece->n);
    r->missed += missed;
    r->got |= 1ull << piece->at / BLOCK_CHUNK_BYTES;
    if (piece->n)
        list_push_back(&r->pieces, &piece->link);
    else
        ufs_piece_free(piece);
    run_advance(r);
}

/* Returns whether a peer's error fails the fetch, with no other source tried. That is so for any error of the block's
 * owner, unless the owner is gone or its response is damaged. Otherwise every reader's host would try a failing store
 * itself. */
static bool is_final(const struct fetch_run *r, int e)
{
    return r->source.kind == SOURCE_OWNER && e != -CV_UNREACHABLE && e != -CV_CLOSED && e != -CV_STOPPING &&
           e != -CV_NO_WORKER && e != -CV_BAD_CHECKSUM && e != -CV_BAD_MESSAGE;
}

static void on_pull_ended(struct block_pull *p, int result)
{
    struct fetch_run *r = container_of(p, struct fetch_run, pull);
    r->getting = false;
    if (result < 0 && r->result == 0 && !is_final(r, result)) {
        WORKER_COUNT(r->all->o.metrics, peer_failures, 1);
        block_sources_drop(&r->flight->sources, &r->source);
        r->source_failed = true;
    } else {
        run_fail(r, result);
    }
    run_advance(r);
}

/* Fetch the range from another worker. A source gets half of the time, so that the next one has the rest. Only the
 * owner gets all of it. */
static void pull(struct fetch_run *r, uint64_t left)
{
    uint64_t now = clock_ns(), time_ns = r->deadline_ns - min(now, r->deadline_ns);
    r->pull = (struct block_pull){
        .loop = r->all->loop,
        .peers = r->all->o.core->peers,
        .source = r->source,
        .block = r->flight->sources.written.epoch ? &r->flight->sources.written : &r->flight->block,
        .left = left,
        .bytes = r->bytes,
        .flags = r->fetch.priority == UFS_AHEAD ? BLOCK_AHEAD : r->kind.purpose,
        .deadline_ns = now + max(r->source.kind == SOURCE_OWNER ? time_ns : time_ns / 2, PULL_MS * NS_PER_MS),
        .arrived = on_chunk,
        .ended = on_pull_ended,
    };
    r->getting = true;
    block_pull_start(&r->pull);
}

/* ---- one step after the other ----------------------------------------------------------------------------------- */

static void run_advance(struct fetch_run *r)
{
    if (r->lost_volume && r->flight && !r->getting)
        leave_flight(r);
    if (r->working)
        return;
    if (!list_empty(&r->pieces) || r->got & ~r->checksummed)
        write_some(r);
    else if (r->getting)
        return;
    else if (r->result == 0 && r->mine & ~r->got && !r->source_failed)
        (r->source.worker ? pull : get_next)(r, r->mine & ~r->got);
    else if (r->fill)
        start_work(r, end_work, ended);
    else
        run_free(r);
}

static void on_fill_begun(struct disk_task *task, int result)
{
    struct fetch_run *r = container_of(task, struct fetch_run, task);
    r->working = false;
    switch (r->result ?: result) {
    case 0:
    case -EALREADY:
        r->got = r->checksummed = run_chunks(r) & ~r->mine; /* another fill has already cached these chunks */
        flight_settle(r->flight, r->checksummed, (struct fill_cost){});
        break;
    case -CV_NO_SPACE:
    case -CV_BUSY:
    case -CV_STOPPING:
    case -ENOMEM:
    case -EIO: run_fail(r, -CV_NO_SPACE); break; /* the data is then served without being cached */
    case -ESTALE: run_fail(r, -CV_STALE_EPOCH); break;
    default: run_fail(r, result);
    }
    run_advance(r);
}

static bool begin_on_loop(struct fetch_run *r)
{
    const struct block_key key = run_key(r);
    const struct block_shape place = shape_of(r);
    if (!r->route || r->block.epoch || r->first || !worker_route_admits_all(r->route))
        return false;
    /* Create the block's state in memory for a prefetched small file, since no request has loaded it. */
    if (r->kind.ahead && place.file_bytes <= BLOCK_PACKED_MAX)
        (void)block_prepare_absent(worker_route_store(r->route), key.inode, key.index);
    r->fill = block_fill_begin_absent(worker_route_store(r->route), &key, &place, flags_of(r));
    r->mine = r->fill != NULL;
    r->bytes = place.length;
    return r->fill;
}

static void start(struct fetch *fetch)
{
    struct fetch_run *r = container_of(fetch, struct fetch_run, fetch);
    if (r->all->stopping) {
        run_fail(r, -CV_STOPPING);
        return run_free(r);
    }
    /* Choose the volume on the loop if possible. A fetch that must admit or trim host copies leaves that to
     * find_place(), which may block. */
    if (!is_host_copy(r) && !host_copies_exceed_share(r->all->o.core->host_copies))
        (void)worker_route_take_in(r->all->o.core->volumes, &r->block, ROUTE_READ, r->kind.tiers, false, &r->route);
    if (begin_on_loop(r))
        run_advance(r);
    else
        start_work(r, begin_work, on_fill_begun);
}

int run_add(struct flight *f, uint32_t first, uint32_t count, struct run_kind kind, uint64_t deadline_ns,
            void (*left)(struct flight *f))
{
    struct fetch_run *r = malloc(sizeof(*r));
    if (!r)
        return -ENOMEM;
    *r = (struct fetch_run){.all = f->fill,
                            .flight = f,
                            .left = left,
                            .block = f->block,
                            .first = first,
                            .count = count,
                            .kind = kind,
                            .source = block_sources_of(&f->sources, first),
                            .is_trial = f->sources.has_skipped,
                            .follows_search = f->sources.search == SEARCH_DONE,
                            .deadline_ns = deadline_ns,
                            .watch.is_awaited = is_making_progress,
                            .attachment_wait.done = with_ufs};
    r->grown = f->known && !f->block.epoch && f->block.version > 1 && object_grows(text_of(f->origin.object_version));
    r->fetch = (struct fetch){.start = start,
                              .priority = run_priority(kind),
                              .attachment = f->block.attachment,
                              .bytes = chunk_bytes(f->block.base_length, run_chunks(r)),
                              .from_peer = r->source.worker,
                              .of_block = &f->active};
    list_init(&r->pieces);
    list_init(&r->writing);
    if (fetch_queue_add(&f->fill->queue, &r->fetch) < 0) {
        free(r);
        return -ENOMEM;
    }
    assert(!(f->taken & run_chunks(r))); /* each chunk is fetched once, however many requests wait for it */
    f->taken |= run_chunks(r);
    f->fill->fetch_count++;
    list_push_back(&f->runs, &r->of_flight);
    return 0;
}
