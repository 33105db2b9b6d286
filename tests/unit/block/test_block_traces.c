/* SPDX-License-Identifier: Apache-2.0 */
/* One thread, so not for the thread sanitizer. */
/*
 * Runs the traces of traces.h through a real block store, beside LRU and the optimum with the same capacity.
 *
 *      SEED=n SEEDS=k TABLE=1 build/test/test_block_traces     all traces with k seeds from n on, as a table
 *      ... ONLY=month                                          those whose names have this word
 *      PATHS=file [LARGE=1] TABLE=1 build/test/...             the reads in a file, whose lines end with /NUMBER
 *
 * Without TABLE, it runs a slice of them. The seeds below 200 were seen while the policy was tuned.
 */
#include "tests/unit/block/fake_index.h"

#include "tests/unit/block/block_test.h"

#include "base/clock.h"
#include "tests/unit/block/traces.h"

static uint64_t wall_ns;
#define clock_wall_ns() wall_ns
#include "worker/block/store/block_maintain.c" // NOLINT(bugprone-suspicious-include)

#define BYTES          (4 * KIB)
#define CAPACITY       ((uint64_t)TRACE_SLOTS * BYTES)
#define START_S        1800000000.0
#define MAINTAIN_EVERY 8u /* fetches; a real second fetches a far smaller share of a cache */

static struct block_store *store_new(void)
{
    static bool is_used;
    char command[300];
    snprintf(command, sizeof(command), "rm -r '%s'", test_dir());
    ck_assert(!is_used || system(command) == 0); // NOLINT(cert-env33-c,bugprone-command-processor)
    is_used = true;
    struct block_store_options o = test_options(CAPACITY);
    struct block_store *s;
    o.segment_bytes = CAPACITY / 128;
    o.memory_bytes = 64 * MIB;
    block_store_free(test_new(64 * MIB));
    ck_ok(block_store_open(&o, &s));
    return s;
}

/* Returns whether the object was cached. A write is like a fetch without a reader: the upload makes it cached data. */
static bool play(struct block_store *s, const struct trace_event *e)
{
    const uint32_t index = e->is_large ? e->object % TRACE_FILE_OBJECTS : 0;
    const uint32_t length = e->is_large ? BYTES : BYTES - sizeof(struct block_entry_head);
    const struct block_key key = key_of(1 + e->object - index, index, 1);
    const struct block_shape shape = place_of(length, e->is_large ? TRACE_FILE_OBJECTS * TEST_BLOCK : length);
    const bool hit = presence_of(s, key.inode, index).readable;
    if (!hit)
        ck_ok(fill_as(s, &key, &key, &shape, 0, 1, length, e->op == TRACE_LOAD ? BLOCK_FILL_AHEAD : 0));
    if (e->op == TRACE_LOAD)
        block_store_expect(s, key.inode, index);
    else if (e->op == TRACE_READ)
        ck_ok(check(s, key, 64));
    return hit;
}

/* Returns the per cent of hits among the reads of `counted` from counts_from_s on. */
static double replay(const struct trace *t, struct trace_set counted, double counts_from_s)
{
    struct block_store *s = store_new();
    uint32_t reads = 0, hits = 0, fetches = 0;
    for (const struct trace_event *e = t->events; e < t->events + t->count; e++) {
        const uint64_t now_ns = (uint64_t)(START_S + e->at_s) * NS_PER_S;
        if (fetches == MAINTAIN_EVERY || now_ns > wall_ns + 300 * NS_PER_S || e == t->events) {
            fetches = 0;
            wall_ns = now_ns;
            ck_ok(block_store_maintain(s));
        }
        const bool hit = play(s, e);
        const bool counts =
            e->op == TRACE_READ && e->at_s >= counts_from_s && e->object - counted.first < counted.count;
        fetches += !hit;
        reads += counts;
        hits += counts && hit;
    }
    block_store_free(s);
    for (size_t i = 0; i < fake_store->count; i++)
        free(fake_store->rows[i]);
    free(fake_store->rows);
    free(take(fake_store));
    return 100.0 * hits / reads;
}

/* ---- beside LRU and the optimum ---- */

static const struct row {
    const char *name;
    void (*generate)(struct trace *t);
    bool is_in_slice;
} rows[] = {
    {"data sets arrive, are trained on, and go idle", trace_of_sets},
    {"the same, each after `cv load`", trace_of_loads},
    {"data sets of 1.2 to 2 times the cache", trace_of_large_sets},
    {"two jobs at once", trace_of_two_jobs, true},
    {"a scan beside a hot set", trace_of_scan},
    {"models that are read daily, between scans", trace_of_models, true},
    {"Zipf queries", trace_of_queries},
    {"rotated checkpoints beside training", trace_of_checkpoints},
    {"a month of all that", trace_of_month},
    {"a month of mostly serving", trace_of_serving_month},
    {"a month of mostly training", trace_of_training_month},
    {"a month of three teams and analysts (mix held out)", trace_of_research_month},
    {"a month of fine-tuning beside serving (mix held out)", trace_of_tuning_month},
};

static void trace_of_paths(struct trace *t)
{
    char line[256];
    FILE *f = fopen(getenv("PATHS"), "re");
    ck_assert_ptr_nonnull(f);
    while (fgets(line, sizeof(line), f)) {
        ck_assert_ptr_nonnull(strchr(line, '/'));
        /* A large file of one block has the other numbers of its TRACE_FILE_OBJECTS unused. */
        const uint32_t object = (uint32_t)strtoul(strrchr(line, '/') + 1, NULL, 10) * TRACE_FILE_OBJECTS;
        trace_add(t, (struct trace_set){.is_large = getenv("LARGE")}, object, TRACE_READ, t->count / 1000.0);
        t->objects = max(t->objects, object + 1);
    }
    fclose(f);
}

static uint64_t setting(const char *name, uint64_t otherwise)
{
    return getenv(name) ? strtoull(getenv(name), NULL, 0) : otherwise;
}

/* Returns the least lead over LRU among the seeds, in points. */
static double compare(const struct row *row)
{
    const uint64_t first = setting("SEED", 1), seeds = setting("SEEDS", 1);
    double ours = 0, lru = 0, best = 0, least = 100;
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        struct trace t cleanup(trace_fini) = trace_new(row->generate, seed);
        const double hits = replay(&t, (struct trace_set){0, t.objects}, 0), lru_hits = trace_lru_hits(&t);
        ours += hits / (double)seeds;
        lru += lru_hits / (double)seeds;
        best += trace_optimal_hits(&t) / (double)seeds;
        least = min(least, hits - lru_hits);
    }
    if (getenv("TABLE"))
        dprintf(1, "| %s | %.1f | %.1f | %.1f | %+.1f | %.3f |\n", row->name, ours, lru, best, least, ours / best);
    return least;
}

TEST_TIMEOUT(the_store_has_the_hits_of_lru_less_two_points, 3600)
{
    const char *failed = NULL;
    if (getenv("PATHS"))
        failed = compare(&(struct row){"paths", trace_of_paths}) < -2 ? "paths" : NULL;
    for (const struct row *row = rows; !getenv("PATHS") && row < rows + array_size(rows); row++)
        if (getenv("TABLE") ? strstr(row->name, getenv("ONLY") ?: "") != NULL : row->is_in_slice)
            failed = compare(row) < -2 ? row->name : failed;
    ck_assert_msg(!failed, "%s, SEED=%llu", failed, (unsigned long long)setting("SEED", 1));
}

/* A loop over 1.5 times the cache: LRU has no hit, and the optimum all that fits. */
TEST(the_yardsticks_give_what_theory_says)
{
    struct trace t cleanup(trace_fini) = {};
    const struct trace_set s = trace_set(&t, 1.5, false);
    trace_pass(&t, s, TRACE_READ, trace_pass(&t, s, TRACE_READ, 0, 1), 1);
    ck_assert(trace_lru_hits(&t) == 0);
    ck_assert(fabs(trace_optimal_hits(&t) - 100.0 / 3) < 0.01);
}

/* ---- single situations. Each begins with a cache that is full of a data set which was read three times ---- */

static double begin_full(struct trace *t, bool is_large)
{
    *t = (struct trace){.random = {setting("SEED", 1)}};
    return trace_epochs(t, trace_set(t, 0.92, is_large), 3, 0, 100);
}

static void expect_hits(const char *what, double hits, double least)
{
    if (getenv("TABLE"))
        dprintf(1, "| %s | %.1f | %.0f |\n", what, hits, least);
    ck_assert_msg(hits >= least, "%s: %.1f %% of hits, SEED=%llu", what, hits, (unsigned long long)setting("SEED", 1));
}

/* Returns the hits of the epoch after one pass over a new set. */
static double hits_after(enum trace_op op, double caches, double pause_s, bool is_large)
{
    struct trace t cleanup(trace_fini);
    double at_s = begin_full(&t, !is_large) + pause_s;
    const struct trace_set s = trace_set(&t, caches, is_large);
    at_s = op == TRACE_LOAD ? trace_pass(&t, s, op, at_s, 100) : trace_epochs(&t, s, 1, at_s, 100);
    trace_epochs(&t, s, 1, at_s, 100);
    return replay(&t, s, at_s);
}

TEST_TIMEOUT(a_load_stays_beside_an_idle_set, 120)
{
    expect_hits("a load of a quarter of the cache, small files", hits_after(TRACE_LOAD, 0.25, 0, false), 99);
    expect_hits("a load of 0.85 of the cache, large files", hits_after(TRACE_LOAD, 0.85, 0, true), 99);
}

TEST_TIMEOUT(a_new_set_enters_in_its_first_epoch, 120)
{
    expect_hits("a first epoch over a quarter of the cache, small files", hits_after(TRACE_READ, 0.25, 0, false), 95);
    expect_hits("a first epoch over 0.85 of the cache an hour later, large files",
                hits_after(TRACE_READ, 0.85, HOUR, true), 95);
}

TEST_TIMEOUT(epochs_over_too_much_data_hit_as_far_as_it_fits, 120)
{
    struct trace t cleanup(trace_fini);
    const double at_s = begin_full(&t, true) + DAY;
    const struct trace_set s = trace_set(&t, 1.5, false);
    trace_epochs(&t, s, 5, at_s, HOUR);
    expect_hits("epochs 2 to 5 over 1.5 times the cache", replay(&t, s, at_s + HOUR), 60);
}

TEST_TIMEOUT(a_hot_set_stays_beside_a_faster_scan, 120)
{
    struct trace t cleanup(trace_fini);
    const double at_s = begin_full(&t, true) + DAY;
    const struct trace_set s = trace_set(&t, 0.7, false);
    trace_queries(&t, s, 0, 6, at_s, 6 * HOUR);
    trace_pass(&t, trace_set(&t, 4, true), TRACE_READ, at_s + 4 * HOUR, 2 * HOUR);
    qsort(t.events, t.count, sizeof(*t.events), trace_compare);
    expect_hits("a hot set of 0.7 of the cache, beside a scan at twice its speed", replay(&t, s, at_s + 4 * HOUR), 95);
}
