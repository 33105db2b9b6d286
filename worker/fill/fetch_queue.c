/* SPDX-License-Identifier: Apache-2.0 */
/* Schedules a worker's fetches by priority, within the limits of concurrency, space and bandwidth. */
#include "worker/fill/fetch_queue.h"

#include <errno.h>

#include "base/clock.h"
#include "base/os/descriptors.h"
#include "base/os/host.h"
#include "ufs/ufs_line.h"

#define PACE_MS     20 /* under the option fill_rate: the interval at which waiting fetches are checked */
#define SHARE_FIRST 2u /* the most fetches without a waiting reader that may start before their store is open */

static void source_init(struct fetch_source *s, uint32_t attachment)
{
    *s = (struct fetch_source){.attachment = attachment};
    for (size_t i = 0; i < UFS_PRIORITIES; i++)
        list_init(&s->waiting[i]);
}

static struct fetch_source *find_store(struct fetch_queue *q, uint32_t attachment)
{
    list_for_each (e, &q->stores)
        if (list_entry(e, struct fetch_source, link)->attachment == attachment)
            return list_entry(e, struct fetch_source, link);
    return NULL;
}

int fetch_queue_add(struct fetch_queue *q, struct fetch *f)
{
    struct fetch_source *s = f->from_peer ? &q->peers : find_store(q, f->attachment);
    if (!s) {
        s = malloc(sizeof(*s));
        if (!s)
            return -ENOMEM;
        source_init(s, f->attachment);
        list_push_back(&q->stores, &s->link);
    }
    s->fetches++;
    f->source = s;
    list_push_back(&s->waiting[f->priority], &f->link);
    return 0;
}

void fetch_queue_hurry(struct fetch *f, enum ufs_priority priority)
{
    assert(priority < f->priority);
    f->priority = priority;
    if (f->started)
        return;
    list_remove(&f->link);
    list_push_back(&f->source->waiting[priority], &f->link);
}

void fetch_queue_received(struct fetch *f)
{
    f->source->share -= f->takes_share;
    f->takes_share = false;
}

void fetch_queue_end(struct fetch_queue *q, struct fetch *f)
{
    assert(f->started && (q->active || f->from_peer));
    fetch_queue_received(f);
    q->active -= !f->from_peer;
    if (f->of_block) {
        --*f->of_block;
        q->active_bytes -= f->bytes;
    }
    struct fetch_source *s = take(f->source);
    if (--s->fetches || f->from_peer)
        return;
    assert(!s->share);
    list_remove(&s->link);
    free(s);
}

/* ---- choosing the next fetch ---- */

/* Returns how many fetches may run at once. Each fetch keeps a cache file open. */
static uint32_t slots_of(const struct fetch_queue *q)
{
    const uint32_t wanted = q->core->options->fill_parallel_total ?: host_defaults()->worker_fetches;
    return min(wanted, descriptors_share(DESCRIPTORS_CACHE_FILES));
}

/* Returns whether another fetch that is not urgent may start for this store. The limit is 1.5 times the store's
 * connections. So a free connection finds a request ready, and the connection pool (ufs_line) notices the demand for
 * more. */
static bool is_within_share(const struct fetch_queue *q, const struct fetch_source *s)
{
    const struct ufs *u = worker_attachments_peek(q->attachments, s->attachment);
    const struct ufs_line *line = u ? ufs_line_of(u) : NULL;
    return line ? s->share <= line->limit + line->limit / 2 : u || s->share < SHARE_FIRST;
}

bool fetch_queue_has_capacity(struct fetch_queue *q, uint32_t attachment)
{
    const struct fetch_source *s = find_store(q, attachment);
    return q->active + 2 <= slots_of(q) && (!s || list_empty(&s->waiting[UFS_AHEAD]));
}

/* Returns how many more bytes the fetches of cv load may have in flight. The cache refuses fills beyond half of its
 * capacity (block_space.c). A reader is then served without the cache, but a load has to wait. */
static uint64_t space_for_loads(const struct fetch_queue *q)
{
    struct block_store_status status;
    if (!q->active_bytes)
        return UINT64_MAX;
    worker_volumes_status(q->core->volumes, &status);
    return status.capacity_bytes / 2 - min(q->active_bytes, status.capacity_bytes / 2);
}

static struct fetch *next_of(struct fetch_queue *q, struct fetch_source *s, unsigned priority)
{
    if (list_empty(&s->waiting[priority]))
        return NULL;
    if (q->stopping)
        return list_entry(s->waiting[priority].next, struct fetch, link);
    if (priority != UFS_URGENT && s != &q->peers && !is_within_share(q, s))
        return NULL;
    const uint64_t space = priority == UFS_BULK ? space_for_loads(q) : UINT64_MAX;
    list_for_each (e, &s->waiting[priority]) {
        struct fetch *f = list_entry(e, struct fetch, link);
        if (!f->of_block || (*f->of_block < q->core->options->fill_parallel && f->bytes <= space))
            return f;
    }
    return NULL;
}

static struct fetch *next_of_stores(struct fetch_queue *q, unsigned priority)
{
    struct fetch *f = NULL;
    for (struct list *e = q->stores.next; !f && e != &q->stores; e = e->next)
        f = next_of(q, list_entry(e, struct fetch_source, link), priority);
    return f;
}

/* Returns whether the bandwidth limit allows a fetch now. If not, starts a timer that checks again. */
static bool rate_allows(struct fetch_queue *q)
{
    uint64_t now = loop_now(q->loop);
    if (!rate_delay_ns(&q->rate, now, q->core->options->fill_rate, NS_PER_S / FETCH_RATE_PARTS) || q->stopping)
        return true;
    if (!loop_timer_running(&q->pace))
        loop_timer_start(q->loop, &q->pace, now + PACE_MS * NS_PER_MS);
    return false;
}

/* Returns the next fetch to start, or NULL. The last eighth of the slots is used only while a reader waits. Now and
 * then the lowest priority goes first, so that no load starves. */
static struct fetch *next_fetch(struct fetch_queue *q)
{
    const uint32_t slots = q->stopping ? UINT32_MAX : slots_of(q);
    const bool reversed = q->started % LINE_FAIR_SHARE == LINE_FAIR_SHARE - 1;
    struct fetch *f = NULL;
    for (unsigned i = 0; !f && i < UFS_PRIORITIES; i++)
        f = next_of(q, &q->peers, i);
    if (f || q->active >= slots || (q->active >= slots - slots / 8 && !next_of_stores(q, UFS_URGENT)))
        return f;
    for (unsigned i = 0; !f && i < UFS_PRIORITIES; i++)
        f = next_of_stores(q, reversed ? UFS_PRIORITIES - 1 - i : i);
    return f && rate_allows(q) ? f : NULL;
}

/* Count a starting fetch against the limits. Its store moves to the end of the list, so that stores are served
 * round-robin. */
static void take_slot(struct fetch_queue *q, struct fetch *f)
{
    q->active++;
    q->started++;
    rate_add(&q->rate, f->bytes);
    f->takes_share = f->priority != UFS_URGENT;
    f->source->share += f->takes_share;
    list_remove(&f->source->link);
    list_push_back(&q->stores, &f->source->link);
}

void fetch_queue_run(struct fetch_queue *q)
{
    if (q->starting)
        return;
    q->starting = true;
    for (struct fetch *f; (f = next_fetch(q));) {
        list_remove(&f->link);
        f->started = true;
        if (!f->from_peer)
            take_slot(q, f);
        if (f->of_block) {
            ++*f->of_block;
            q->active_bytes += f->bytes;
        }
        f->start(f);
    }
    q->starting = false;
}

/* ---- lifetime ---- */

static void pace_fired(struct loop_timer *timer)
{
    fetch_queue_run(container_of(timer, struct fetch_queue, pace));
}

void fetch_queue_init(struct fetch_queue *q, struct loop *loop, const struct worker_core *core,
                      struct worker_attachments *attachments)
{
    *q = (struct fetch_queue){loop, core, attachments};
    list_init(&q->stores);
    source_init(&q->peers, 0);
    loop_timer_init(&q->pace, pace_fired);
}

void fetch_queue_stop(struct fetch_queue *q)
{
    q->stopping = true;
    loop_timer_stop(q->loop, &q->pace);
    fetch_queue_run(q);
}
