/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Generates the traffic of a shared cache, and computes the hits that LRU and the optimum (Belady, 1966) have on it.
 * All objects have one size, and the cache holds TRACE_SLOTS of them. A small file is one object, a large file
 * TRACE_FILE_OBJECTS. The seed chooses the sizes, lengths and times of the activities, as well as the order of reads.
 */
#pragma once

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/random.h"

#define TRACE_SLOTS        2048u
#define TRACE_FILE_OBJECTS 8u
#define HOUR               3600.0
#define DAY                (24 * HOUR)

enum trace_op { TRACE_READ, TRACE_LOAD, TRACE_WRITE };

struct trace_event {
    double at_s;
    uint32_t object;
    uint8_t op;
    bool is_large;
};

struct trace {
    struct prng random;
    struct trace_event *events; /* by time, after trace_new() */
    uint32_t count, capacity, objects, reads;
};

struct trace_set {
    uint32_t first, count;
    bool is_large;
};

static inline double trace_draw(struct trace *t, double least, double most)
{
    return least + (most - least) * (double)prng_below(&t->random, 1u << 30) / (1u << 30);
}

/* Returns new files of so many times the cache's size. */
static inline struct trace_set trace_set(struct trace *t, double caches, bool is_large)
{
    const struct trace_set s = {t->objects, (uint32_t)(caches * TRACE_SLOTS / TRACE_FILE_OBJECTS) * TRACE_FILE_OBJECTS,
                                is_large};
    t->objects += s.count;
    return s;
}

static inline struct trace_set trace_any_set(struct trace *t, double least, double most)
{
    const bool is_large = prng_below(&t->random, 2);
    return trace_set(t, trace_draw(t, least, most), is_large);
}

static inline void trace_add(struct trace *t, struct trace_set s, uint32_t index, enum trace_op op, double at_s)
{
    if (t->count == t->capacity)
        t->events = realloc(t->events, (t->capacity = 2 * t->capacity + 1024) * sizeof(*t->events));
    t->events[t->count++] = (struct trace_event){at_s, s.first + index, (uint8_t)op, s.is_large};
    t->reads += op == TRACE_READ;
}

/* ---- activities. Each returns the time of its end ---- */

static inline double trace_pass(struct trace *t, struct trace_set s, enum trace_op op, double at_s, double takes_s)
{
    for (uint32_t i = 0; i < s.count; i++)
        trace_add(t, s, i, op, at_s + takes_s * i / s.count);
    return at_s + takes_s;
}

/* Reads all files once an epoch, in a new order each time. */
static inline double trace_epochs(struct trace *t, struct trace_set s, unsigned epochs, double at_s, double epoch_s)
{
    const uint32_t each = s.is_large ? TRACE_FILE_OBJECTS : 1, files = s.count / each;
    uint32_t *order cleanup(freep) = calloc(files, sizeof(*order));
    for (unsigned epoch = 0; epoch < epochs; epoch++, at_s += epoch_s) {
        for (uint32_t i = 0; i < files; i++) {
            const uint32_t other = (uint32_t)prng_below(&t->random, i + 1);
            order[i] = order[other];
            order[other] = i;
        }
        for (uint32_t i = 0; i < s.count; i++)
            trace_add(t, s, order[i / each] * each + i % each, TRACE_READ, at_s + epoch_s * i / s.count);
    }
    return at_s;
}

/* Reads so many times the cache's size. The object of rank r has a weight of r^-skew, with a skew below 1. */
static inline double trace_queries(struct trace *t, struct trace_set s, double skew, double caches, double at_s,
                                   double takes_s)
{
    const uint32_t reads = (uint32_t)(caches * TRACE_SLOTS);
    for (uint32_t i = 0; i < reads; i++) {
        const uint64_t rank = (uint64_t)(s.count * pow(trace_draw(t, 0, 1), 1 / (1 - skew)));
        trace_add(t, s, (uint32_t)(rank * 1000003 % s.count), TRACE_READ, at_s + takes_s * i / reads);
    }
    return at_s + takes_s;
}

/* A job trains on a new data set for some epochs. It reads the cache's size in two to six hours. */
static inline double trace_job(struct trace *t, double least, double most, bool loads, double at_s)
{
    const struct trace_set s = trace_any_set(t, least, most);
    const double epoch_s = trace_draw(t, 2, 6) * HOUR * s.count / TRACE_SLOTS;
    if (loads)
        at_s = trace_pass(t, s, TRACE_LOAD, at_s, epoch_s / 4) + trace_draw(t, 0, 1) * HOUR;
    return trace_epochs(t, s, (unsigned)trace_draw(t, 3, 9), at_s, epoch_s);
}

/* Jobs follow each other, half of them without a pause. */
static inline void trace_jobs(struct trace *t, double least, double most, double load_share, double days)
{
    for (double at_s = 0; at_s < days * DAY;) {
        at_s = trace_job(t, least, most, trace_draw(t, 0, 1) < load_share, at_s);
        at_s += fmax(trace_draw(t, -2, 2), 0) * DAY;
    }
}

/* Three hosts read each model every morning. Now and then a new model replaces one. */
static inline void trace_models(struct trace *t, double caches, double days)
{
    enum { MODELS = 4 };
    struct trace_set models[MODELS];
    for (unsigned day = 0; day < days; day++)
        for (unsigned i = 0; i < MODELS; i++) {
            if (!day || !prng_below(&t->random, 12))
                models[i] = trace_set(t, caches / MODELS, true);
            const double at_s = day * DAY + trace_draw(t, 7, 10) * HOUR;
            for (unsigned host = 0; host < 3; host++)
                trace_pass(t, models[i], TRACE_READ, at_s + 20 * host, 300);
        }
}

/* A trainer writes a checkpoint every six hours, and restarts from one in four. */
static inline void trace_checkpoints(struct trace *t, double caches, double days)
{
    for (unsigned i = 0; i < 4 * days; i++) {
        const struct trace_set s = trace_set(t, caches, true);
        const double end_s = trace_pass(t, s, TRACE_WRITE, i * DAY / 4, 300);
        if (!prng_below(&t->random, 4))
            trace_pass(t, s, TRACE_READ, end_s + trace_draw(t, 0, 6) * HOUR, 300);
    }
}

/* Analysts query the same tables during each working day. */
static inline void trace_analysts(struct trace *t, double caches, double daily_caches, double days)
{
    const struct trace_set tables = trace_set(t, caches, true);
    const double skew = trace_draw(t, 0.7, 0.9);
    for (unsigned day = 0; day < days; day++)
        trace_queries(t, tables, skew, daily_caches, day * DAY + 9 * HOUR, 8 * HOUR);
}

static inline void trace_scans(struct trace *t, double most, double every_days, double days)
{
    for (unsigned i = 1; i * every_days < days; i++) {
        const struct trace_set s = trace_any_set(t, most / 3, most);
        trace_pass(t, s, TRACE_READ, (i * every_days + trace_draw(t, 0, 1)) * DAY, 4 * HOUR);
    }
}

/* ---- the traces ---- */

static inline void trace_of_sets(struct trace *t)
{
    trace_jobs(t, 0.15, 0.8, 0, 10);
}

static inline void trace_of_loads(struct trace *t)
{
    trace_jobs(t, 0.15, 0.8, 1, 10);
}

static inline void trace_of_large_sets(struct trace *t)
{
    trace_jobs(t, 1.2, 2, 0, 5);
}

static inline void trace_of_two_jobs(struct trace *t)
{
    trace_jobs(t, 0.15, 0.7, 0.3, 7);
    trace_jobs(t, 0.15, 0.7, 0.3, 7);
}

static inline void trace_of_scan(struct trace *t)
{
    trace_queries(t, trace_any_set(t, 0.4, 0.75), 0, 10, 0, DAY);
    trace_pass(t, trace_any_set(t, 4, 10), TRACE_READ, DAY / 4, DAY * 3 / 4);
}

static inline void trace_of_models(struct trace *t)
{
    trace_models(t, trace_draw(t, 0.2, 0.4), 12);
    trace_scans(t, 1.5, 2, 12);
}

static inline void trace_of_queries(struct trace *t)
{
    trace_analysts(t, trace_draw(t, 3, 8), 4, 5);
}

static inline void trace_of_checkpoints(struct trace *t)
{
    trace_checkpoints(t, trace_draw(t, 0.05, 0.2), 6);
    trace_epochs(t, trace_any_set(t, 0.4, 0.7), 24, 0, 6 * HOUR);
}

static inline void trace_of_month(struct trace *t)
{
    trace_jobs(t, 0.1, 0.6, 0.5, 30);
    trace_jobs(t, 0.1, 0.4, 0.2, 30);
    trace_job(t, 1.3, 1.7, false, trace_draw(t, 5, 25) * DAY);
    trace_models(t, 0.2, 30);
    trace_analysts(t, 2, 0.5, 30);
    trace_checkpoints(t, 0.05, 30);
    trace_scans(t, 2, 7, 30);
}

static inline void trace_of_serving_month(struct trace *t)
{
    trace_models(t, 0.45, 30);
    trace_analysts(t, 1, 1.5, 30);
    trace_jobs(t, 0.05, 0.3, 0.8, 30);
    trace_scans(t, 1, 3, 30);
}

static inline void trace_of_training_month(struct trace *t)
{
    trace_jobs(t, 0.2, 1.4, 0.3, 30);
    trace_jobs(t, 0.05, 0.3, 0, 30);
    trace_checkpoints(t, 0.1, 30);
}

/* The policy was not tuned on the next two mixes. */
static inline void trace_of_research_month(struct trace *t)
{
    for (unsigned team = 0; team < 3; team++)
        trace_jobs(t, 0.05, 0.45, 0.3, 30);
    trace_analysts(t, 1.5, 1, 30);
    trace_checkpoints(t, 0.08, 30);
    trace_scans(t, 1.5, 5, 30);
}

static inline void trace_of_tuning_month(struct trace *t)
{
    trace_models(t, 0.35, 30);
    trace_jobs(t, 0.1, 0.9, 0.6, 30);
    trace_checkpoints(t, 0.15, 30);
    trace_scans(t, 0.6, 2, 30);
}

static inline int trace_compare(const void *a, const void *b)
{
    const struct trace_event *x = a, *y = b;
    return x->at_s != y->at_s ? (x->at_s > y->at_s) - (x->at_s < y->at_s)
                              : (x->object > y->object) - (x->object < y->object);
}

static inline struct trace trace_new(void (*generate)(struct trace *t), uint64_t seed)
{
    struct trace t = {.random = {seed}};
    generate(&t);
    qsort(t.events, t.count, sizeof(*t.events), trace_compare);
    return t;
}

static inline void trace_fini(struct trace *t)
{
    free(t->events);
}

/* ---- the yardsticks ---- */

struct trace_rank {
    uint32_t rank, object;
};

static inline void trace_heap_push(struct trace_rank *heap, uint32_t *count, struct trace_rank one)
{
    uint32_t at = (*count)++;
    for (; at && heap[(at - 1) / 2].rank < one.rank; at = (at - 1) / 2)
        heap[at] = heap[(at - 1) / 2];
    heap[at] = one;
}

static inline struct trace_rank trace_heap_pop(struct trace_rank *heap, uint32_t *count)
{
    const struct trace_rank top = heap[0], last = heap[--*count];
    uint32_t at = 0;
    for (uint32_t child; (child = 2 * at + 1) < *count; at = child) {
        child += child + 1 < *count && heap[child + 1].rank > heap[child].rank;
        if (heap[child].rank <= last.rank)
            break;
        heap[at] = heap[child];
    }
    heap[at] = last;
    return top;
}

/* Returns the per cent of hits in a cache that evicts the object with the highest rank. An event gives its object the
 * rank ranks[i], which is not 0. */
static inline double trace_hits_by_rank(const struct trace *t, const uint32_t *ranks)
{
    uint32_t *cached cleanup(freep) = calloc(t->objects, sizeof(*cached)); /* each object's rank, or 0 */
    struct trace_rank *heap cleanup(freep) = calloc(t->count, sizeof(*heap));
    uint32_t used = 0, hits = 0, count = 0;
    for (uint32_t i = 0; i < t->count; i++) {
        const struct trace_event *e = &t->events[i];
        hits += e->op == TRACE_READ && cached[e->object];
        used += !cached[e->object];
        cached[e->object] = ranks[i];
        trace_heap_push(heap, &count, (struct trace_rank){ranks[i], e->object});
        while (used > TRACE_SLOTS) {
            const struct trace_rank top = trace_heap_pop(heap, &count);
            if (cached[top.object] == top.rank) {
                cached[top.object] = 0;
                used--;
            }
        }
    }
    return 100.0 * hits / t->reads;
}

static inline double trace_lru_hits(const struct trace *t)
{
    uint32_t *ranks cleanup(freep) = calloc(t->count, sizeof(*ranks));
    for (uint32_t i = 0; i < t->count; i++)
        ranks[i] = t->count - i;
    return trace_hits_by_rank(t, ranks);
}

/* The optimum evicts the object whose next read is the latest. */
static inline double trace_optimal_hits(const struct trace *t)
{
    uint32_t *ranks cleanup(freep) = calloc(t->count, sizeof(*ranks));
    uint32_t *next cleanup(freep) = calloc(t->objects, sizeof(*next));
    for (uint32_t i = t->count; i--;) {
        const struct trace_event *e = &t->events[i];
        ranks[i] = next[e->object] ?: t->count + i;
        next[e->object] = e->op == TRACE_READ ? i : 0;
    }
    return trace_hits_by_rank(t, ranks);
}
