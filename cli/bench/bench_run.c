/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs one test: its threads start together and share nothing while they measure. The time is that from the first
 * thread's start to the last one's end. Latencies go into a histogram with 64 steps for each power of two, so a
 * percentile is at most 1.6 % too high, and memory does not grow with the run.
 */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/clock.h"
#include "base/thread.h"
#include "cli/bench/bench.h"

#define STEP_BITS 6u
#define BUCKETS   (36u << STEP_BITS) /* enough buckets for 2^41 ns, half an hour */
#define REPORT_NS (20 * NS_PER_MS)

struct race {
    pthread_rwlock_t start_lock; /* held for writing until all threads have started */
    _Atomic int error;
};

struct runner {
    struct bench_thread t;
    struct race *race;
    pthread_t thread;
    uint64_t began_ns, ended_ns, ops, max_ns, cpu_ns;
    uint64_t buckets[BUCKETS];
};

static uint32_t bucket_of(uint64_t ns)
{
    uint32_t shift = max(63u - (uint32_t)__builtin_clzll(ns | 1), STEP_BITS) - STEP_BITS;
    return min((shift << STEP_BITS) + (uint32_t)(ns >> shift), BUCKETS - 1);
}

static uint64_t top_of(uint32_t bucket)
{
    uint32_t shift = max(bucket >> STEP_BITS, 1u) - 1;
    return ((bucket - (shift << STEP_BITS) + 1ull) << shift) - 1;
}

static uint64_t percentile(const struct runner *sum, uint64_t percent)
{
    uint32_t i = 0;
    for (uint64_t seen = sum->buckets[0]; seen * 100 < sum->ops * percent;)
        seen += sum->buckets[++i];
    return min(top_of(i), sum->max_ns);
}

static int run_steps(struct runner *x)
{
    const struct bench_test *test = x->t.test;
    uint64_t before = clock_ns(), reported_ns = before, reported = 0;
    uint64_t until = test->limit_ms ? before + test->limit_ms * NS_PER_MS : UINT64_MAX;
    while (x->ops < x->t.count && before < until && !atomic_load_explicit(&x->race->error, memory_order_relaxed)) {
        int r = bench_stopped() ? -ECANCELED : test->steps->step(&x->t, x->t.first + x->ops);
        if (r < 0)
            return r;
        uint64_t now = clock_ns();
        x->buckets[bucket_of(now - before)]++;
        x->max_ns = max(x->max_ns, now - before);
        x->ops++;
        before = now;
        if (now - reported_ns >= REPORT_NS) {
            bench_watch_did(x->ops - reported);
            reported = x->ops;
            reported_ns = now;
        }
    }
    return 0;
}

static void note_error(struct race *race, int r)
{
    int none = 0;
    atomic_compare_exchange_strong(&race->error, &none, r);
}

static void *run(void *arg)
{
    struct runner *x = arg;
    const struct bench_steps *steps = x->t.test->steps;
    pthread_rwlock_rdlock(&x->race->start_lock);
    pthread_rwlock_unlock(&x->race->start_lock);
    x->began_ns = clock_ns();
    int r = steps->begin ? steps->begin(&x->t) : 0;
    note_error(x->race, r < 0 ? r : run_steps(x));
    if (r == 0 && steps->end)
        note_error(x->race, steps->end(&x->t));
    x->ended_ns = clock_ns();
    struct timespec cpu;
    if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu) == 0)
        x->cpu_ns = (uint64_t)cpu.tv_sec * NS_PER_S + (uint64_t)cpu.tv_nsec;
    return NULL;
}

void bench_fill(struct prng *prng, void *p, size_t n)
{
    for (size_t at = 0; at < n; at += sizeof(uint64_t))
        memcpy((char *)p + at, &(uint64_t){prng_next(prng)}, sizeof(uint64_t));
}

static int runner_start(struct runner *x, const struct bench_test *test, uint32_t number, uint64_t threads)
{
    uint64_t first = test->ops * number / threads,
             bytes = test->bytes && !test->steps->no_buffer ? test->bytes : BENCH_PAGE;
    x->t = (struct bench_thread){test,
                                 number,
                                 first,
                                 test->ops * (number + 1) / threads - first,
                                 aligned_alloc(BENCH_PAGE, bytes),
                                 .prng = {random_u64()}};
    if (!x->t.buffer)
        return -ENOMEM;
    bench_fill(&x->t.prng, x->t.buffer, bytes);
    int r = thread_spawn("bench", 0, run, x, &x->thread);
    if (r < 0)
        free(x->t.buffer);
    return r;
}

static void add_up(struct runner *sum, const struct runner *x)
{
    sum->began_ns = min(sum->began_ns, x->began_ns);
    sum->ended_ns = max(sum->ended_ns, x->ended_ns);
    sum->max_ns = max(sum->max_ns, x->max_ns);
    sum->cpu_ns = max(sum->cpu_ns, x->cpu_ns);
    sum->ops += x->ops;
    for (uint32_t i = 0; i < BUCKETS; i++)
        sum->buckets[i] += x->buckets[i];
}

/* Returns the resource that has limited the test. The kernel counts busy time in ticks, so a short test reports no
 * limit. */
static struct bench_limit limit_of(const struct runner *sum, const struct buf *before)
{
    const uint64_t span_ns = sum->ended_ns - sum->began_ns;
    struct buf after cleanup(buf_fini) = {};
    if (span_ns < 100 * NS_PER_MS)
        return (struct bench_limit){""};
    bench_usage_read("", &after);
    const struct bench_limit host = bench_limit_find(before, &after, span_ns),
                             own = {"a thread of the test", (uint32_t)(100 * min(sum->cpu_ns, span_ns) / span_ns)};
    return own.percent > host.percent ? own : host;
}

static void record(struct bench *b, const struct bench_test *test, const struct runner *sum, const struct buf *before)
{
    uint32_t i = 0;
    while (i < b->row_count && strcmp(b->rows[i].test, test->name) != 0)
        i++;
    assert(i < BENCH_TESTS_MAX && b->rows[i].run_count < BENCH_RUNS_MAX);
    b->row_count = max(b->row_count, i + 1);
    b->rows[i].test = test->name;
    b->rows[i].runs[b->rows[i].run_count++] = (struct bench_result){
        .ops = sum->ops,
        .bytes = sum->ops * test->bytes,
        .ns = max(sum->ended_ns - sum->began_ns, 1ul),
        .p50_ns = percentile(sum, 50),
        .p90_ns = percentile(sum, 90),
        .p99_ns = percentile(sum, 99),
        .max_ns = sum->max_ns,
        .limit = limit_of(sum, before),
    };
}

int bench_run(struct bench *b, const struct bench_test *test)
{
    uint64_t threads = min(test->threads, test->ops);
    struct race race = {.start_lock = PTHREAD_RWLOCK_INITIALIZER};
    struct runner *runners cleanup(freep) = calloc(threads, sizeof(*runners));
    uint32_t started = 0;
    int r = runners ? 0 : -ENOMEM;
    bench_watch_test(test->name ? test->name : "preparing", test->ops);
    pthread_rwlock_wrlock(&race.start_lock);
    for (; r == 0 && started < threads; started += r == 0) {
        runners[started].race = &race;
        r = runner_start(&runners[started], test, started, threads);
    }
    note_error(&race, r);
    struct buf before cleanup(buf_fini) = {};
    if (test->name)
        bench_usage_read("", &before);
    pthread_rwlock_unlock(&race.start_lock);
    for (uint32_t i = 0; i < started; i++) {
        pthread_join(runners[i].thread, NULL);
        free(runners[i].t.buffer);
        if (i)
            add_up(&runners[0], &runners[i]);
    }
    if (race.error && !b->failed)
        b->failed = test->name;
    if (r == 0 && !race.error && test->name)
        record(b, test, &runners[0], &before);
    return race.error;
}
