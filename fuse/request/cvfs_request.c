/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages the kernel's requests. Each takes a slot from the channel's pool, is handed to the library once for each step
 * of its operation, and returns its slot when nobody refers to it any more.
 *
 * The slots share a budget for their memory beyond their first pages (the *head*). Nobody knows the next request, so a
 * thread needs a whole slot's worth before it reads, and gives back what the request does not need. Two rules keep a
 * busy mount at about half of the budget:
 *
 *   - Memory that no request needs stays in the slots only up to a sixth of the budget.
 *   - When WRITEs hold a quarter, the next request waits in the kernel, where it costs nothing. It waits only for
 *     PAUSE_NS, and only after a WRITE. So writes that are stuck do not hold up other requests until they have taken
 *     the whole budget.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "client/client_open_file.h"
#include "client/rpc/client_query.h"
#include "client/session/client_resume.h"
#include "fuse/cvfs_internal.h"

#define PAUSE_NS (20 * NS_PER_MS)

/* ---- memory ---- */

static uint32_t body_bytes(const struct cvfs_channel *c)
{
    return (uint32_t)(c->slot_bytes - c->head_bytes);
}

static uint32_t spare_of(const struct cvfs_request *r, uint32_t needed)
{
    return r->resident > needed ? r->resident - needed : 0;
}

/* Updates the channel's sums for a request that now needs this much memory. Call under the channel's lock. */
static void account(struct cvfs_request *r, uint32_t needed)
{
    struct cvfs_channel *c = &r->fs->channel;
    uint32_t spare = spare_of(r, needed);
    c->needed_bytes = c->needed_bytes - r->needed + needed;
    c->spare_bytes = c->spare_bytes - r->spare + spare;
    r->needed = needed;
    r->spare = spare;
}

static void trim(struct cvfs_request *r, uint32_t keep)
{
    const struct cvfs_channel *c = &r->fs->channel;
    if (madvise(r->slot + c->head_bytes + keep, body_bytes(c) - keep, MADV_REMOVE) == 0)
        r->resident = keep;
}

void cvfs_request_cool(struct cvfs_request *r)
{
    trim(r, 0);
}

/* Limits the request's memory to `needed` from now on. Call under the channel's lock, which it may release for a
 * moment. Returns whether the slot has freed memory. */
static bool shrink(struct cvfs_request *r, uint32_t needed)
{
    struct cvfs_channel *c = &r->fs->channel;
    uint64_t spare_max = min(c->budget_bytes / 6, bound(cvfs_warm) * max(c->thread_count / 8, 1u) * body_bytes(c));
    bool trims = r->resident > needed && c->spare_bytes - r->spare + spare_of(r, needed) > spare_max;
    if (trims) {
        pthread_mutex_unlock(&c->lock);
        trim(r, needed);
        pthread_mutex_lock(&c->lock);
    }
    account(r, needed);
    return trims;
}

void cvfs_request_settle(struct cvfs_request *r, size_t n)
{
    struct cvfs_channel *c = &r->fs->channel;
    size_t page = (size_t)getpagesize(), end = max(CVFS_WRITE_AT + n, (size_t)CVFS_DATA_AT + r->response_bytes);
    uint32_t needed =
        (uint32_t)(min(max((end + page - 1) / page * page, c->head_bytes), c->slot_bytes) - c->head_bytes);
    r->resident = max(r->resident, needed);
    if (atomic_load(&r->refs) == 1) /* the request has its response already */
        return;
    pthread_mutex_lock(&c->lock);
    shrink(r, needed);
    r->writing = r->op && r->in->opcode == FUSE_WRITE ? needed : 0;
    c->writing_bytes += r->writing;
    if (r->writing && c->writing_bytes >= c->budget_bytes / 4) {
        c->paused_by = r;
        c->paused_until_ns = clock_ns() + PAUSE_NS;
    }
    pthread_cond_broadcast(&c->freed);
    pthread_mutex_unlock(&c->lock);
}

/* ---- taking and giving back ---- */

/* Resets a request, and at the slot's first use touches the pages that a short request needs. Otherwise that request
 * would fail if the daemon were killed while the kernel waits for such a page. */
static void prepare(struct cvfs_request *r)
{
    const struct cvfs_channel *c = &r->fs->channel;
    if (!r->touched) {
        cvfs_state_use(&r->fs->state->slots_used, (uint32_t)(r - c->requests));
        atomic_fetch_add((_Atomic uint8_t *)r->slot, 0);
        atomic_fetch_add((_Atomic uint8_t *)r->slot + CVFS_DATA_AT, 0);
        r->touched = true;
    }
    r->op = NULL;
    r->handle = NULL;
    r->scratch = 0;
    r->response_bytes = 0;
    r->as_root = false;
    atomic_store_explicit(&r->cancellable, false, memory_order_relaxed);
    atomic_store_explicit(&r->interrupted, 0, memory_order_relaxed);
    atomic_store_explicit(&r->refs, 1, memory_order_release);
}

/* Returns whether a slot and its memory are free. False: the function has waited, so call it again. Call under the
 * channel's lock. */
static bool may_take(struct cvfs_channel *c)
{
    if (!c->idle_count ||
        c->needed_bytes + c->spare_bytes - c->requests[c->idle[c->idle_count - 1]].spare + body_bytes(c) >
            c->budget_bytes) {
        pthread_cond_wait(&c->freed, &c->lock);
        return false;
    }
    uint64_t now_ns = c->paused_by && c->writing_bytes >= c->budget_bytes / 4 ? clock_ns() : UINT64_MAX;
    if (now_ns >= c->paused_until_ns)
        return true;
    thread_cond_wait(&c->freed, &c->lock, c->paused_until_ns);
    return false;
}

struct cvfs_request *cvfs_request_take(struct cvfs *fs)
{
    struct cvfs_channel *c = &fs->channel;
    struct cvfs_request *r = NULL;
    pthread_mutex_lock(&c->lock);
    while (!atomic_load(&c->stopping) && !may_take(c))
        ;
    if (!atomic_load(&c->stopping)) {
        r = &c->requests[c->idle[--c->idle_count]];
        account(r, body_bytes(c));
    }
    pthread_mutex_unlock(&c->lock);
    if (r)
        prepare(r);
    return r;
}

bool cvfs_request_reuse(struct cvfs_request *r)
{
    struct cvfs_channel *c = &r->fs->channel;
    uint32_t only_ours = 1;
    if (!r->op || r->in->opcode == FUSE_WRITE || r->needed != body_bytes(c) || c->paused_by ||
        cvfs_readers_may_rest(&c->readers) || !atomic_compare_exchange_strong(&r->refs, &only_ours, 0))
        return false;
    prepare(r);
    return true;
}

void cvfs_request_take_this(struct cvfs_request *r)
{
    struct cvfs_channel *c = &r->fs->channel;
    uint32_t at = c->idle_count - 1;
    while (&c->requests[c->idle[at]] != r)
        at--;
    memmove(&c->idle[at], &c->idle[at + 1], (--c->idle_count - at) * sizeof(*c->idle));
    r->resident = body_bytes(c);
    account(r, r->resident);
    prepare(r);
}

/* Returns a request's slot to the pool. A slot whose memory was given back to the system is reused last, after those
 * that have kept theirs. */
static void give_back(struct cvfs_request *r)
{
    struct cvfs_channel *c = &r->fs->channel;
    pthread_mutex_lock(&c->lock);
    uint32_t at = shrink(r, 0) ? 0 : c->idle_count;
    memmove(&c->idle[at + 1], &c->idle[at], (c->idle_count++ - at) * sizeof(*c->idle));
    c->idle[at] = (uint32_t)(r - c->requests);
    c->writing_bytes -= r->writing;
    r->writing = 0;
    if (c->paused_by == r)
        c->paused_by = NULL;
    pthread_cond_broadcast(&c->freed);
    pthread_mutex_unlock(&c->lock);
}

void cvfs_request_unref(struct cvfs_request *r)
{
    if (atomic_fetch_sub_explicit(&r->refs, 1, memory_order_acq_rel) != 1)
        return;
    if (r->slot)
        give_back(r);
    else
        free(r);
}

void cvfs_request_end(struct cvfs_request *r)
{
    atomic_store(&r->unique, 0);
    cvfs_request_unref(r);
}

bool cvfs_request_ref_unique(struct cvfs_request *r, uint64_t unique)
{
    uint32_t refs = atomic_load(&r->refs);
    do
        if (refs == 0)
            return false;
    while (!atomic_compare_exchange_weak(&r->refs, &refs, refs + 1));
    if (atomic_load(&r->unique) == unique)
        return true;
    cvfs_request_unref(r);
    return false;
}

/* ---- the library ---- */

static void on_done(struct curvine_request *q)
{
    struct cvfs_request *r = q->user;
    bool content = q->op >= CURVINE_RELEASE && q->op <= CURVINE_SEEK && q->file;
    const uint64_t now = clock_ns();
    hops_note(&r->hops, content ? HOP_data : HOP_master, now);
    if (q->result >= 0)
        r->advanced_ns = now;
    if (q->result == -ESTALE)
        cvfs_retry_replace_stale(r);
    r->then(r);
}

static void submit(struct cvfs_request *r, void (*then)(struct cvfs_request *r), bool for_parent)
{
    struct cvfs *fs = r->fs;
    uint64_t now = clock_ns(), spent_ms = (now - max(r->start_ns, r->advanced_ns)) / NS_PER_MS,
             deadline_ms = fs->options->deadline_ms;
    bool first = !r->q.done;
    hops_note(&r->hops, HOP_self, now);
    if (first || r->as_root)
        cvfs_fill_caller(r);
    r->q.caller = &r->caller;
    r->q.timeout_ms = (uint32_t)(spent_ms < deadline_ms ? deadline_ms - spent_ms : 1);
    r->q.done = on_done;
    r->q.user = r;
    r->then = then;
    const bool is_repeated = first && r->record && r->record->change.stage != RESUME_NEW;
    if (for_parent)
        client_submit_parent(fs->client, &r->q);
    else if (!is_repeated && client_submit_anywhere(fs->client, &r->q))
        ; /* the call has submitted r; then() may already have run and submitted the next step */
    /* Only the request's first call to the library needs r->record, which keeps the next daemon from repeating the
     * change. Later calls may safely run twice. */
    else if (first && r->record)
        client_submit_once(fs->client, &r->q, &r->record->change);
    else
        curvine_submit(fs->client, &r->q);
    /* Allow cancelling once the first step is submitted. The request may have its response by now, but the
     * dispatcher still holds a reference, so r is not reused yet. Later steps come from the library's thread, when
     * the flag is set already. */
    if (first)
        atomic_store(&r->cancellable, true);
}

bool cvfs_is_append(const struct cvfs_request *r)
{
    const struct fuse_write_in *in = r->arg;
    return r->in->opcode == FUSE_WRITE && in->flags & O_APPEND && !(in->write_flags & CVFS_WRITE_CACHE);
}

void cvfs_submit(struct cvfs_request *r, void (*then)(struct cvfs_request *r))
{
    submit(r, then, false);
}

void cvfs_submit_parent(struct cvfs_request *r, void (*then)(struct cvfs_request *r))
{
    submit(r, then, true);
}

static bool may_use_view(struct cvfs_request *r)
{
    if (r->q.op != CURVINE_LOOKUP || !client_key_changes_users(r->fs->client))
        return true;
    cvfs_fill_caller(r);
    return client_is_known_searchable(r->fs->client, &r->caller, r->q.inode, clock_ns());
}

void cvfs_submit_or_view(struct cvfs_request *r, void (*then)(struct cvfs_request *r))
{
    if (!may_use_view(r) || !client_cached_lookup(r->fs->client, &r->q, clock_ns()) ||
        (r->q.result < 0 && !r->fs->options->negative_timeout_ms))
        return cvfs_submit(r, then);
    then(r);
}
