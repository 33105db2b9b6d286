/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a daemon's metrics, and sums them for a scrape. For each set it has one struct of counters (a *block*) for each
 * thread, and one with the counts of threads that have ended. Blocks hold only counters, so summing them means adding
 * arrays of words. */
#include "conf/metrics_internal.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>

#include "base/array.h"

#define SETS_MAX   32
#define CACHE_LINE 64

struct block {
    struct block *next;
    _Alignas(CACHE_LINE) char counters[];
};

struct set_state {
    const struct metric_set *set;
    struct block *blocks; /* the counter blocks of running threads */
    uint64_t *gone;       /* the sums of ended threads, block_size bytes */
    void (*fill)(void *arg, void *gauges);
    void *fill_arg;
};

struct metrics {
    pthread_mutex_t lock; /* protects the fields below; held during a scrape, never while counting */
    struct set_state sets[SETS_MAX];
    uint32_t n;
};

int metrics_new(struct metrics **ret)
{
    struct metrics *m = calloc(1, sizeof(*m));
    if (!m)
        return -ENOMEM;
    pthread_mutex_init(&m->lock, NULL);
    *ret = m;
    return 0;
}

struct metrics *metrics_free(struct metrics *m)
{
    if (!m)
        return NULL;
    for (uint32_t i = 0; i < m->n; i++) {
        for (struct block *b = m->sets[i].blocks, *next; b; b = next) {
            next = b->next;
            free(b);
        }
        free(m->sets[i].gone);
    }
    pthread_mutex_destroy(&m->lock);
    free(m);
    return NULL;
}

/* Returns the state of a set, and creates it if necessary. The caller holds the lock. */
static int find_set(struct metrics *m, const struct metric_set *set, struct set_state **ret)
{
    assert(set->block_size % sizeof(uint64_t) == 0);
    for (uint32_t i = 0; i < m->n; i++)
        if (m->sets[i].set == set) {
            *ret = &m->sets[i];
            return 0;
        }
    if (m->n == SETS_MAX)
        return -ENOSPC;
    struct set_state *s = &m->sets[m->n];
    *s = (struct set_state){.set = set, .gone = calloc(1, set->block_size + 1)};
    if (!s->gone)
        return -ENOMEM;
    m->n++;
    *ret = s;
    return 0;
}

static void add_block(uint64_t *sums, const void *counters, uint32_t size)
{
    const struct counter *c = counters;
    for (uint32_t i = 0; i < size / sizeof(uint64_t); i++)
        sums[i] += counter_get(&c[i]);
}

int metrics_block_new(struct metrics *m, const struct metric_set *set, void *ret)
{
    size_t size = sizeof(struct block) + (set->block_size + CACHE_LINE - 1) / CACHE_LINE * CACHE_LINE;
    struct block *b = aligned_alloc(CACHE_LINE, size);
    if (!b)
        return -ENOMEM;
    memset(b, 0, size);
    struct set_state *s;
    pthread_mutex_lock(&m->lock);
    int r = find_set(m, set, &s);
    if (r == 0) {
        b->next = s->blocks;
        s->blocks = b;
    }
    pthread_mutex_unlock(&m->lock);
    if (r < 0) {
        free(b);
        return r;
    }
    *(void **)ret = b->counters;
    return 0;
}

void metrics_block_free(struct metrics *m, const struct metric_set *set, void *block)
{
    if (!block)
        return;
    struct block *b = container_of(block, struct block, counters);
    struct set_state *s;
    pthread_mutex_lock(&m->lock);
    int r = find_set(m, set, &s);
    assert(r == 0);
    struct block **at = &s->blocks;
    while (*at != b) {
        assert(*at); /* the block must belong to this set, and be freed only once */
        at = &(*at)->next;
    }
    *at = b->next;
    add_block(s->gone, b->counters, set->block_size);
    pthread_mutex_unlock(&m->lock);
    free(b);
}

int metrics_set_gauges(struct metrics *m, const struct metric_set *set, void (*fill)(void *arg, void *gauges),
                       void *arg)
{
    struct set_state *s;
    pthread_mutex_lock(&m->lock);
    int r = find_set(m, set, &s);
    if (r == 0 && fill && s->fill)
        r = -EEXIST;
    if (r == 0) {
        s->fill = fill;
        s->fill_arg = arg;
    }
    pthread_mutex_unlock(&m->lock);
    return r;
}

void gauge_family_add(struct gauge_family *f, const char *label, int64_t value)
{
    if (f->n == GAUGE_FAMILY_MAX)
        return;
    if (array_reserve(&f->items, &f->capacity, f->n + 1, 16) < 0)
        return;
    struct gauge_item *item = &f->items[f->n++];
    snprintf(item->label, sizeof(item->label), "%s", label);
    item->value = value;
}

uint64_t histogram_count(const struct histogram *h)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++)
        count += counter_get(&h->buckets[i]);
    return count;
}

uint64_t histogram_quantile(const struct histogram *h, double q)
{
    uint64_t count = histogram_count(h), seen = 0;
    if (count == 0)
        return 0;
    double wanted = q * (double)count;
    uint32_t last = 0;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        uint64_t here = counter_get(&h->buckets[i]);
        if (!here)
            continue;
        seen += here;
        last = i;
        if ((double)seen >= wanted)
            break;
    }
    return histogram_bound(last);
}

static void free_families(const struct metric_set *set, void *gauges)
{
    for (uint32_t i = 0; i < set->n; i++)
        if (set->rows[i].kind == METRIC_GAUGE_FAMILY)
            free(((struct gauge_family *)((char *)gauges + set->rows[i].offset))->items);
}

/* Adds one thread's value of one metric to the sums. Skips empty histograms, because each heartbeat sums the counters
 * of all loops, and most of their histograms are empty. */
static void add_row(uint64_t *sums, const struct counter *block, const struct metric *row)
{
    size_t at = row->offset / sizeof(*sums);
    if (row->kind == METRIC_COUNTER)
        add_block(sums + at, block + at, row->count * (uint32_t)sizeof(*sums));
    for (uint32_t i = 0; row->kind == METRIC_HISTOGRAM && i < row->count; i++, at += 1 + HISTOGRAM_BUCKETS) {
        const struct histogram *h = (const struct histogram *)(block + at);
        if (counter_get(&h->sum) || counter_get(&h->buckets[0]))
            add_block(sums + at, block + at, sizeof(*h));
    }
}

/* Returns the counters of a set, summed over all threads. The caller holds the lock. */
static uint64_t *sum_blocks(const struct set_state *s)
{
    uint64_t *sums = malloc(s->set->block_size + 1);
    if (!sums)
        return NULL;
    memcpy(sums, s->gone, s->set->block_size);
    for (const struct block *b = s->blocks; b; b = b->next)
        for (uint32_t i = 0; i < s->set->n; i++)
            add_row(sums, (const void *)b->counters, &s->set->rows[i]);
    return sums;
}

void *metrics_sum(struct metrics *m, const struct metric_set *set)
{
    struct set_state *s;
    if (!m)
        return NULL;
    pthread_mutex_lock(&m->lock);
    void *sums = find_set(m, set, &s) == 0 ? sum_blocks(s) : NULL;
    pthread_mutex_unlock(&m->lock);
    return sums;
}

void metrics_gauges(struct metrics *m, const struct metric_set *set, void *gauges)
{
    struct set_state *s;
    memset(gauges, 0, set->gauges_size);
    pthread_mutex_lock(&m->lock);
    if (find_set(m, set, &s) == 0 && s->fill)
        s->fill(s->fill_arg, gauges);
    pthread_mutex_unlock(&m->lock);
    free_families(set, gauges);
}

static int write_set(const struct set_state *s, const struct metrics_writer *w, bool first_set, struct buf *out)
{
    const struct metric_set *set = s->set;
    uint64_t *sums cleanup(freep) = sum_blocks(s);
    void *gauges cleanup(freep) = calloc(1, set->gauges_size + 1);
    if (!sums || !gauges)
        return -ENOMEM;
    if (s->fill)
        s->fill(s->fill_arg, gauges);

    int r = w->set(out, set, first_set, false);
    bool first = true;
    for (uint32_t i = 0; r == 0 && i < set->n; i++) {
        const struct metric *row = &set->rows[i];
        bool is_gauge = row->kind == METRIC_GAUGE || row->kind == METRIC_GAUGE_FAMILY;
        if (is_gauge && !s->fill)
            continue; /* without a fill function, a gauge is absent rather than zero */
        r = w->metric(out, set, row, (is_gauge ? (char *)gauges : (char *)sums) + row->offset, first);
        first = false;
    }
    free_families(set, gauges);
    return r < 0 ? r : w->set(out, set, first_set, true);
}

int metrics_write_all(struct metrics *m, const struct metrics_writer *w, struct buf *out)
{
    int r = 0;
    pthread_mutex_lock(&m->lock);
    for (uint32_t i = 0; r == 0 && i < m->n; i++)
        r = write_set(&m->sets[i], w, i == 0, out);
    pthread_mutex_unlock(&m->lock);
    return r;
}
