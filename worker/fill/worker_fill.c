/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles cache misses: merges the requests for a block, and splits its missing chunks into parallel range fetches. A
 * *flight* is the state of all fetching for one block, and a *run* is the fetch of one range (worker_flight.h).
 */
#include "worker/fill/worker_fill.h"

#include <errno.h>

#include "base/data/bits.h"
#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "ufs/ufs_write.h"
#include "ufs/ufs_line.h"
#include "worker/fill/fill_prefetch.h"
#include "worker/fill/worker_flight.h"

#define GET_MS_MIN 1000   /* a range fetch gets at least this long, even if the request's deadline is nearer */
#define GET_MS_MAX 120000 /* the latest deadline of a range fetch; one that makes progress may outlast it */
#define POLL_MS    100    /* interval between checks of a fetch's progress, for BLOCK_PATIENT */
#define PASSED_MAX 16     /* readers that may bypass one range fetch; further readers wait for it */

/* ---- the table of blocks that are being fetched (flights) ---- */

static struct flight **place(struct worker_fill *f, const struct rec_block *b)
{
    struct flight **p = &f->flights[hash_u64(b->inode * 31 + b->index + b->version * 7919) % FLIGHT_BUCKETS];
    while (*p && ((*p)->block.inode != b->inode || (*p)->block.index != b->index || (*p)->block.version != b->version))
        p = &(*p)->hash_next;
    return p;
}

static void flight_free_when_idle(struct flight *f)
{
    if (!list_empty(&f->waits) || f->taken || f->requesting || f->going || f->holds ||
        f->sources.state == SOURCES_FINDING)
        return;
    assert(!f->active && list_empty(&f->runs));
    loop_timer_stop(f->fill->loop, &f->trial);
    *place(f->fill, &f->block) = f->hash_next;
    f->fill->flight_count--;
    struct worker_fill *fill = f->fill;
    free(f->origin.key);
    free(f);
    fill_stopped_when_quiet(fill);
}

/* ---- range fetches (runs) ---- */

static void run_left(struct flight *f);

/* Start range fetches (runs) for the wanted chunks that have none. Adjacent chunks with the same source share a run, up
 * to a range's size. */
static bool make_runs(struct flight *f, uint64_t wanted, struct run_kind kind, uint32_t range_chunks,
                      uint64_t deadline_ns)
{
    uint64_t now = clock_ns();
    uint64_t deadline = min(max(deadline_ns, now + GET_MS_MIN * NS_PER_MS), now + GET_MS_MAX * NS_PER_MS);
    uint64_t range = f->fill->o.core->options->fill_range_bytes, rate = f->fill->o.core->options->fill_rate;
    uint32_t most = (uint32_t)max((rate ? min(range, rate / FETCH_RATE_PARTS) : range) / BLOCK_CHUNK_BYTES, 1ull);
    most = min(most, range_chunks ?: most);
    wanted &= f->known ? ~0ull : block_sources_chunks(&f->sources);
    for (wanted &= ~f->taken; wanted; wanted &= ~f->taken) {
        uint32_t first = (uint32_t)__builtin_ctzll(wanted), n = 0;
        const struct block_source source = block_sources_of(&f->sources, first);
        while (n < most && first + n < 64 && wanted >> (first + n) & 1 &&
               block_source_equal(block_sources_of(&f->sources, first + n), source))
            n++;
        int r = run_add(f, first, n, kind, deadline, run_left);
        if (r < 0) {
            flight_fail(f, bits_run(first, n), r);
            return false;
        }
    }
    return true;
}

/* Raise the priority of the range fetches that w waits for, if w is more urgent than they are. */
static void raise_priority(struct flight *f, const struct fill_wait *w)
{
    const enum ufs_priority priority = run_priority((struct run_kind){.ahead = w->ahead, .load = w->load});
    list_for_each (e, &f->runs) {
        struct fetch_run *r = list_entry(e, struct fetch_run, of_flight);
        if (!(bits_run(r->first, r->count) & w->left) || priority >= r->fetch.priority)
            continue;
        r->op.priority = priority;
        fetch_queue_hurry(&r->fetch, priority);
    }
}

/* ---- readers that jump ---- */

/* Returns whether a random reader is served sooner by a GET of only its own bytes than by waiting for whole chunks.
 * That is false if those chunks are already arriving. */
static bool may_bypass(struct flight *f, const struct fill_wait *w)
{
    const struct ufs *u = worker_attachments_peek(f->fill->o.attachments, f->origin.attachment);
    const struct ufs_line *line = u && ufs_abilities(u) & UFS_CHECKS_FIRST ? ufs_line_of(u) : NULL;
    if (!line || !ufs_line_is_distant(line) || line->limit < max(line->first, 2u) ||
        f->block.base_length < BLOCK_CHUNK_BYTES || w->left & block_sources_chunks(&f->sources) ||
        !fetch_queue_has_capacity(&f->fill->queue, f->block.attachment))
        return false;
    list_for_each (e, &f->runs) {
        struct fetch_run *r = list_entry(e, struct fetch_run, of_flight);
        const bool arrives = r->requested_ns && clock_ns() > r->requested_ns + line->least_delay_ns &&
                             (uint32_t)__builtin_ctzll(w->left) <= r->at / BLOCK_CHUNK_BYTES;
        if (bits_run(r->first, r->count) & w->left && (arrives || ++r->passed > PASSED_MAX))
            return false;
    }
    return true;
}

struct scattered {
    struct recent_block recent;
    uint32_t bytes[64]; /* the bytes that random readers have fetched from each chunk */
};

/* Returns the counts of bytes that random readers have fetched from each chunk of the block. They are kept only with
 * prefetch=no, and for blocks of at least one chunk; otherwise returns NULL. */
static struct scattered *scattered_of(struct worker_fill *f, const struct rec_block *b)
{
    const struct ufs *u = worker_attachments_peek(f->o.attachments, b->attachment);
    if (!u || !ufs_line_of(u) || ufs_may_prefetch(u) || b->base_length < BLOCK_CHUNK_BYTES)
        return NULL;
    const struct block_key key = {b->inode, b->base_version, b->index};
    return recent_blocks_get(&f->scattered, &key, sizeof(struct scattered), bound(worker_flights));
}

/* Returns whether a random read should leave its chunk uncached. With prefetch=no, a chunk is cached only after readers
 * have fetched a third of it. So they cause at most four times the traffic that they need. */
static bool costs_too_much(struct flight *f, const struct fill_wait *w)
{
    const uint64_t unrequested = w->left & ~f->taken & ~block_sources_chunks(&f->sources);
    const struct scattered *s = unrequested ? scattered_of(f->fill, &w->block) : NULL;
    return s && s->bytes[__builtin_ctzll(unrequested)] <= BLOCK_CHUNK_BYTES / 3;
}

/* Let random readers fetch only their own bytes, beside the fetch of whole chunks. Their chunks are still cached, as
 * read-ahead, unless that costs too much. */
static void let_readers_bypass(struct flight *f)
{
    list_for_each_safe (e, &f->waits) {
        struct fill_wait *w = list_entry(e, struct fill_wait, link);
        if (w->random && costs_too_much(f, w)) {
            fill_wait_end(w, -EAGAIN);
            continue;
        }
        const bool passes = w->random && may_bypass(f, w);
        w->random = false;
        if (passes)
            flight_release(f, w, -EAGAIN, 0);
    }
}

/* ---- the steps of fetching a block ---- */

/* Ask the master which object has the block, but only if some wanted chunk is at none of the peers. So blocks can be
 * copied from peers even while no master responds. */
static void request_origin(struct flight *f)
{
    uint64_t wanted = 0, deadline_ns = 0;
    list_for_each (e, &f->waits) {
        const struct fill_wait *w = list_entry(e, struct fill_wait, link);
        wanted |= w->left;
        deadline_ns = max(deadline_ns, w->deadline_ns);
    }
    if (f->known || f->requesting || !(wanted & ~f->taken & ~block_sources_chunks(&f->sources)))
        return;
    if (f->sources.written.epoch) /* no store has a written block */
        return flight_fail(f, ~f->taken & ~block_sources_chunks(&f->sources), -CV_NO_WORKER);
    f->requesting = true;
    f->holds++;
    worker_origins_get(f->fill->origins, f->block.inode, f->block.base_version, deadline_ns, &f->origin_wait);
    f->holds--;
}

/* Advance the fetch of a block: find its sources, then start range fetches. The chunks that requests wait for are
 * merged into common ranges. Read-ahead keeps its own ranges. */
static void flight_advance(struct flight *f)
{
    uint64_t needed = 0, deadline_ns = 0;
    struct run_kind kind = {.load = true, .host_copy = true};
    if (f->sources.state == SOURCES_UNKNOWN)
        block_sources_find(&f->sources);
    if (f->sources.state == SOURCES_FOUND)
        request_origin(f);
    if (f->sources.state == SOURCES_FOUND && f->known)
        block_sources_find_twins(&f->sources, f->origin.twins, f->origin.twin_count);
    if (f->sources.state == SOURCES_FOUND)
        block_sources_search(&f->sources);
    if (f->sources.state != SOURCES_FOUND)
        return;
    if (f->sources.has_skipped && !loop_timer_running(&f->trial))
        loop_timer_start(f->fill->loop, &f->trial, clock_ns() + STORE_TRIAL_MS * NS_PER_MS);
    if (f->sources.store_failed)
        list_for_each (e, &f->runs)
            run_yield(list_entry(e, struct fetch_run, of_flight));
    if (f->known)
        let_readers_bypass(f);
    list_for_each (e, &f->waits) {
        const struct fill_wait *w = list_entry(e, struct fill_wait, link);
        needed |= w->ahead ? 0 : w->left;
        kind.pin |= !w->ahead && w->pin;
        kind.tiers |= w->tiers;
        kind.purpose |= w->purpose;
        kind.load &= w->ahead || w->load;
        kind.host_copy &= w->host_copy && !w->load;
        deadline_ns = max(deadline_ns, w->ahead ? 0 : w->deadline_ns);
    }
    bool more = make_runs(f, needed, kind, 0, deadline_ns);
    for (struct list *e = f->waits.next; more && e != &f->waits; e = e->next) {
        const struct fill_wait *w = list_entry(e, struct fill_wait, link);
        if (w->ahead)
            more = make_runs(f, w->left, (struct run_kind){.ahead = true, .pin = w->pin, .host_copy = kind.host_copy},
                             w->range_chunks, w->deadline_ns);
    }
    f->holds++;
    fetch_queue_run(&f->fill->queue);
    f->holds--;
}

static void advance_posted(struct loop_job *job)
{
    struct flight *f = container_of(job, struct flight, go);
    f->going = false;
    if (f->fill->stopping)
        flight_fail(f, ~0ull, -CV_STOPPING);
    else
        flight_advance(f);
    flight_free_when_idle(f);
}

/* Call flight_advance() in the next iteration of the loop, so that the requests of one iteration share ranges. */
static void flight_advance_soon(struct flight *f)
{
    if (f->going)
        return;
    f->going = true;
    f->go = (struct loop_job){.run = advance_posted};
    loop_post(f->fill->loop, &f->go);
}

static void run_left(struct flight *f)
{
    if (!list_empty(&f->waits))
        flight_advance(f); /* fetch for requests that came late, or whose chunks are still missing */
    flight_free_when_idle(f);
}

/* ---- origin and sources ---- */

static bool began_with_reader(const struct flight *f)
{
    const struct fill_wait *w = list_empty(&f->waits) ? NULL : list_entry(f->waits.next, struct fill_wait, link);
    return w && !w->guess && !w->load && !w->purpose;
}

static void with_origin(struct origin_wait *w, int result, const struct origin *o)
{
    struct flight *f = container_of(w, struct flight, origin_wait);
    f->requesting = false;
    if (result == 0) {
        free(f->origin.key);
        f->origin = *o;
        f->origin.key = strdup(o->key);
        result = f->origin.key ? 0 : -ENOMEM;
    }
    f->known = result == 0;
    if (f->known && began_with_reader(f))
        fill_prefetch_missed(f->fill->prefetch, &f->block, &f->origin);
    if (result < 0)
        flight_fail(f, ~block_sources_chunks(&f->sources), result);
    else
        flight_advance(f);
    flight_free_when_idle(f);
}

static void with_sources(struct block_sources *s)
{
    struct flight *f = container_of(s, struct flight, sources);
    flight_advance(f);
    flight_free_when_idle(f);
}

/* Returns when the fetch of this version of the block last advanced; 0: never, or there is no fetch. */
static uint64_t progress_of(struct worker_fill *all, struct rec_block block, uint64_t version)
{
    block.version = version;
    const struct flight *f = *place(all, &block);
    if (!f)
        return 0;
    uint64_t progress_ns = f->progress_ns;
    list_for_each (e, &f->runs)
        progress_ns = max(progress_ns, run_progress_ns(list_entry(e, struct fetch_run, of_flight)));
    return progress_ns;
}

/* Runs STORE_TRIAL_MS after slow peers were skipped. If a reader waits and the store has made no progress, query those
 * peers after all. The GET continues meanwhile, so a slow store gets no second request. Read-ahead and loads do not
 * count, since they may just be queued. */
static void on_trial_timeout(struct loop_timer *timer)
{
    struct flight *f = container_of(timer, struct flight, trial);
    const bool is_silent = progress_of(f->fill, f->block, f->block.version) + STORE_TRIAL_MS * NS_PER_MS <= clock_ns();
    list_for_each (e, &f->waits) {
        const struct fill_wait *w = list_entry(e, struct fill_wait, link);
        f->sources.store_failed |= is_silent && !w->ahead && !w->load;
    }
    if (f->sources.store_failed)
        fill_peers_doubt_store(f->fill->o.core->peers, f->block.attachment);
    flight_advance_soon(f);
}

static struct flight *flight_get(struct worker_fill *f, const struct fill_wait *w)
{
    struct flight **p = place(f, &w->block);
    if (*p)
        return *p;
    if (f->flight_count >= bound(worker_flights))
        return NULL;
    struct flight *n = calloc(1, sizeof(*n));
    if (!n)
        return NULL;
    n->fill = f;
    n->block = w->block;
    n->origin_wait.done = with_origin;
    n->sources = (struct block_sources){f->o.core, &n->block, w->host_copy, with_sources, w->written};
    loop_timer_init(&n->trial, on_trial_timeout);
    list_init(&n->waits);
    list_init(&n->runs);
    f->flight_count++;
    *p = n;
    return n;
}

/* End a BLOCK_PATIENT request with -CV_STORE_WORKS if its fetch has made progress. The requester then retries with a
 * later deadline, which only it can set. The fetches continue. */
static void check_progress(struct loop_timer *timer)
{
    struct fill_wait *w = container_of(timer, struct fill_wait, poll_timer);
    struct flight *f = *place(w->fill, &w->block);
    if (progress_of(w->fill, w->block, w->block.version) > w->began_ns) {
        fill_wait_end(w, -CV_STORE_WORKS);
        flight_free_when_idle(f);
    } else if (clock_ns() < w->deadline_ns) {
        loop_timer_start(w->fill->loop, timer, clock_ns() + POLL_MS * NS_PER_MS);
    }
}

static void want(struct loop_job *job)
{
    struct fill_wait *w = container_of(job, struct fill_wait, job);
    struct worker_fill *f = w->fill;
    list_init(&w->link);
    loop_timer_init(&w->poll_timer, check_progress);
    w->began_ns = clock_ns();
    w->left = w->chunks;
    w->fetched = 0;
    if (f->stopping) {
        fill_wait_end(w, -CV_STOPPING);
        return;
    }
    /* This request only asks whether a fetch of the block makes progress. Check the block's clean version too, since a
     * reader may have begun the fetch before the block was written. */
    if (w->since_ns) {
        const bool advances = progress_of(f, w->block, w->block.version) > w->since_ns ||
                              progress_of(f, w->block, w->block.base_version) > w->since_ns;
        return fill_wait_end(w, advances ? -CV_STORE_WORKS : 0);
    }
    struct scattered *s = w->into && w->random ? scattered_of(f, &w->block) : NULL;
    if (s)
        s->bytes[w->offset / BLOCK_CHUNK_BYTES % array_size(s->bytes)] += w->n;
    if (w->into)
        return direct_add(f, w);
    if (w->guess && *place(f, &w->block))
        return fill_wait_end(w, 0);
    if (w->guess && f->flight_count >= bound(worker_flights) / 2)
        return fill_wait_end(w, -CV_BUSY);
    struct flight *n = flight_get(f, w);
    if (!n || !w->left) {
        fill_wait_end(w, n ? 0 : -CV_BUSY);
        if (n)
            flight_free_when_idle(n);
        return;
    }
    /* Refuse a worker that regards us as the owner while we copy the block from another worker. Our copy may come
     * through the requester, so both would wait for each other. This happens when the owner has failed, or the maps
     * differ. */
    if (w->as_owner && block_sources_may_wait(&n->sources))
        return fill_wait_end(w, -CV_NO_SPACE);
    if (w->left & n->taken)
        WORKER_COUNT(f->o.metrics, fill_joins, 1);
    list_push_back(&n->waits, &w->link);
    if (w->patient)
        loop_timer_start(f->loop, &w->poll_timer, w->began_ns / 2 + w->deadline_ns / 2);
    if (!w->guess && !w->load && !w->purpose && !w->written.epoch)
        fill_prefetch_wanted(f->prefetch, &w->block, w->chunks);
    raise_priority(n, w);
    if (n->known)
        flight_advance_soon(n);
    else
        flight_advance(n);
    flight_free_when_idle(n);
}

void worker_fill_want(struct worker_fill *f, struct fill_wait *w)
{
    w->fill = f;
    w->job = (struct loop_job){.run = want};
    loop_post(f->loop, &w->job);
}

struct fill_prefetch *worker_fill_prefetch(const struct worker_fill *f)
{
    return f->prefetch;
}

/* ---- lifetime ---- */

int worker_fill_new(struct loop *loop, const struct worker_fill_options *o, struct worker_fill **ret)
{
    struct worker_fill *f = calloc(1, sizeof(*f));
    if (!f)
        return -ENOMEM;
    f->loop = loop;
    f->o = *o;
    fetch_queue_init(&f->queue, loop, o->core, o->attachments);
    int r = recent_blocks_init(&f->scattered) ?: worker_origins_new(o->master, o->metrics, &f->origins);
    if (r == 0)
        r = fill_prefetch_new(&(struct fill_prefetch_options){loop, *o, f, worker_fill_want, fill_stopped_when_quiet},
                              &f->prefetch);
    if (r < 0) {
        worker_fill_free(f);
        return r;
    }
    *ret = f;
    return 0;
}

/* Call worker_master_stop() first, which ends the calls to the master. */
void worker_fill_stop(struct worker_fill *f, void (*stopped)(void *arg), void *arg)
{
    f->stopping = true;
    f->stopped = stopped;
    f->stopped_arg = arg;
    fill_prefetch_stop(f->prefetch);
    fetch_queue_stop(&f->queue);
    fill_stopped_when_quiet(f);
}

struct worker_fill *worker_fill_free(struct worker_fill *f)
{
    if (!f)
        return NULL;
    fill_prefetch_free(f->prefetch);
    worker_origins_free(f->origins);
    recent_blocks_fini(&f->scattered);
    free(f);
    return NULL;
}
