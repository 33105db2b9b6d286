/* SPDX-License-Identifier: Apache-2.0 */
/* Names of a slow, large or absent bucket, in simulated time. SEED=n SEEDS=count choose the random runs. TRACE=1 prints
 * the requests. */
#include <inttypes.h>

#include "tests/unit/amount.h"
#include "tests/unit/master/import_world.h"

static int act(enum act what, const char *key)
{
    if (*world.violation)
        return -ECANCELED;
    begin_act(world.programs, what, key_find(key));
    world_settle();
    return world.programs->result;
}

static int act_on(enum act what, const char *directory, uint32_t file)
{
    char key[24];
    snprintf(key, sizeof(key), "%s/f%05u", directory, file);
    return act(what, key);
}

/* The requests since the last call. */
static void expect_requests(const char *schedule, uint64_t heads, uint64_t lists)
{
    sim_pass(2000);
    expect(bucket.heads == heads && bucket.lists == lists, "%s: %" PRIu64 " HEADs and %" PRIu64 " LISTs", schedule,
           bucket.heads, bucket.lists);
    bucket.heads = bucket.lists = 0;
}

/* ---- aimed runs: each returns its first violation ---- */

/* Its listing takes 40 s: longer than the deadline, and than max_staleness. */
static const char *long_listing(void)
{
    world_begin((struct setting){.staleness_s = 3});
    bucket_fill("small", 3);
    bucket_fill("wide", 200);
    bucket.page_keys = 20;
    bucket.page_ms = 4000;
    act(SCAN, "small/f00000");
    act(SCAN, "wide/f00000");
    key_change(key_find("wide/f00007"), false);
    key_change(key_find("small/f00001"), true);
    sim_pass(4000);
    bucket.lists = 0;
    if (!*world.violation) /* one listing for the directory's time, and one for its names */
        begin_act(&world.programs[1], SCAN, key_find("wide/f00000"));
    sim_pass(8000);
    act(STAT, "small/f00001");
    expect(bucket.lists <= 25, "%" PRIu64 " LISTs for two listings of ten pages", bucket.lists);
    return world_end();
}

/* Who has an old answer takes it. Others wait, and their retries do not add up. */
static const char *outage(enum outage kind)
{
    world_begin((struct setting){.staleness_s = 10, .timeout_s = 600});
    bucket_fill("known", 3);
    bucket_fill("new", 100);
    act(SCAN, "known/f00000");
    act(OPEN, "new/f00099");
    sim_pass(20000);
    set_outage(kind);
    const uint64_t began_ns = sim.now;
    begin_act(world.programs, STAT, key_find("known/f00001"));
    sim_pass(6000);
    expect(!world.programs->busy && world.stale_responses, "a known name waits for a store that is down");
    for (uint32_t i = 1; i < PROGRAMS_MAX; i++)
        begin_act(&world.programs[i], i % 8 ? STAT : SCAN, key_find("new/f00000") + i);
    sim_pass(10000);
    bucket.heads = bucket.lists = 0;
    sim_pass(300000);
    expect(bucket.heads + bucket.lists <= 300 * 6, "%" PRIu64 " requests in five minutes", bucket.heads + bucket.lists);
    set_outage(NO_OUTAGE);
    world_settle();
    expect(!world.errors && sim.now < began_ns + 400 * NS_PER_S, "the calls have not outlasted the outage");
    return world_end();
}

static const char *throttling(void)
{
    return outage(THROTTLES);
}

/* One refused name is an error of its own. It makes nothing else stale. */
static const char *one_denied_name(void)
{
    world_begin((struct setting){.staleness_s = 10});
    bucket_fill("a", 1500);
    act(OPEN, "a/f00001");
    act(OPEN, "a/f00002");
    key_change(key_find("a/f00002"), true);
    sim_pass(11000);
    bucket.denied = "f00001";
    expect(act(OPEN, "a/f00001") == -EACCES, "a refused name has no EACCES");
    expect(act(OPEN, "a/f00002") == 0, "its neighbour has no answer");
    bucket.denied = "/a/f00001"; /* only its HEAD */
    key_change(key_find("a/f00001"), true);
    sim_pass(11000);
    expect(act(OPEN, "a/f00001") == 0, "a name that a listing shows has no answer");
    key_change(key_find("a/f00001"), false);
    sim_pass(11000);
    expect(act(STAT, "a/f00001") == -ENOENT, "a name that no listing shows is still there");
    return world_end();
}

/* A listing takes a third of max_staleness. Steady readers never wait for it. */
static const char *early_renewal(void)
{
    world_begin((struct setting){.staleness_s = 60});
    bucket_fill("a", 10000);
    bucket.page_ms = 2000;
    act(SCAN, "a/f00000");
    world.waits = bucket.lists = 0;
    struct program *p = world.programs;
    const uint64_t directory = p->directory;
    for (uint32_t i = 0; i < 1500 && !*world.violation; i++) {
        begin_act(p, OPEN, &bucket.keys[below(bucket.count)]);
        p->directory = directory;
        sim_pass(100);
        world_settle();
    }
    expect(!world.waits, "%" PRIu64 " readers have waited", world.waits);
    expect(bucket.lists <= 2 * 10 * 150 / 60, "%" PRIu64 " LISTs", bucket.lists);
    return world_end();
}

/* The first 20,000 names are imported together. They are unused for two periods before the last page comes. */
static const char *listing_beside_forgetting(void)
{
    world_begin((struct setting){.staleness_s = 600, .timeout_s = 600});
    bucket_fill("wide", 20100);
    bucket.page_ms = 1500;
    world_forget_after(500);
    act(SCAN, "wide/f00000");
    sim_pass(5000);
    expect(world.forgotten == 20100, "%" PRIu64 " names were forgotten", world.forgotten);
    act(SCAN, "wide/f00000");
    return world_end();
}

TEST_TIMEOUT(a_directory_loses_no_name_while_it_is_listed, 60)
{
    ck_assert_str_eq(listing_beside_forgetting(), "");
}

/* The listing has read the name, and imports it while a later look-up finds that it is gone. */
TEST(an_older_listing_does_not_overrule_a_look_up)
{
    for (uint32_t delay_ms = 7000; delay_ms < 7500; delay_ms += 100) {
        world_begin((struct setting){.staleness_s = 1});
        bucket_fill("wide", 1100);
        bucket.page_keys = 300;
        bucket.page_ms = 1500;
        begin_act(&world.programs[1], SCAN, key_find("wide/f00000"));
        sim_pass(4000);
        key_change(key_find("wide/f00007"), false);
        sim_pass(delay_ms - 4000);
        act(STAT, "wide/f00007");
        ck_assert_str_eq(world_end(), "");
    }
}

TEST(an_older_listing_of_a_prefix_does_not_overrule_a_look_up)
{
    world_begin((struct setting){.staleness_s = 1});
    bucket_fill("wide", 1500);
    act(STAT, "wide/f00000");
    bucket.page_ms = 3000;
    struct program *globber = &world.programs[1];
    begin_act(globber, GLOB, key_find("wide/f00060"));
    globber->directory = world.programs->directory;
    sim_pass(100);
    key_change(key_find("wide/f00060"), false);
    sim_pass(2000);
    begin_act(world.programs, STAT, key_find("wide/f00060"));
    world.programs->directory = globber->directory;
    world_settle();
    ck_assert_str_eq(world_end(), "");
}

TEST(a_listing_may_outlast_the_deadline_and_max_staleness)
{
    ck_assert_str_eq(long_listing(), "");
}

TEST(calls_outlast_an_outage_and_known_names_do_not_wait)
{
    for (enum outage kind = THROTTLES; kind <= IS_SILENT; kind++)
        ck_assert_str_eq(outage(kind), "");
}

TEST(one_denied_name_makes_nothing_stale)
{
    ck_assert_str_eq(one_denied_name(), "");
}

TEST_TIMEOUT(a_slow_listing_is_renewed_in_time, 60)
{
    ck_assert_str_eq(early_renewal(), "");
}

TEST_TIMEOUT(a_glob_lists_its_prefix_until_the_whole_directory_is_cheaper, 60)
{
    world_begin((struct setting){.staleness_s = 60});
    bucket_fill("large", 10000);
    key_change(key_find("large/f07771"), false);
    act_on(GLOB, "large", 7770);
    expect_requests("the directory, and a prefix", 1, 2);
    key_change(key_find("large/f07771"), true);
    sim_pass(61000);
    act_on(GLOB, "large", 7770);
    expect_requests("a new name", 1, 1);
    for (uint32_t i = 0; i < 100; i++)
        act_on(GLOB, "large", i * 100);
    expect_requests("many prefixes", 0, 5 + 10);
    key_change(key_find("large/f00003"), true);
    key_change(key_find("large/f00013"), false);
    sim_pass(200000);
    act_on(GLOB, "large", 0);
    expect_requests("an expired listing", 1, 1);
    act_on(GLOB, "large", 10);
    expect_requests("a name that is gone", 0, 1 + 10);
    ck_assert_str_eq(world_end(), "");
}

/* ---- the schedules of docs/internals/listings.md ---- */

/*
 * max_staleness is 60 s. small/ has 99 files, and large/ has 10,000. Schedules 1 to 8 follow one another, two seconds
 * apart. 9 and 10 each begin with a new attachment.
 *
 *      schedule                                HEADs  LISTs  why
 *   1  stat a file in small                        1      1  the look-up of small; its preview has the file
 *   2  stat the other 98                           0      0  the third name earns a guess, which uses the preview
 *   3  stat a missing name there                   2      1  a guess proves no absence. The second HEAD is for
 *                                                            NAME_$folder$
 *   4  ls small, and stat that name again          0      1  a listing that a program asked for does prove absence
 *   5  stat a file in large                        2      2  two look-ups, because large does not fit into a preview
 *   6  ls large                                    0     10  ten pages
 *   7  nothing for ten minutes                     0      0
 *   8  stat a file in large                        2      0  one HEAD confirms the directory, and another the file
 *   9  load 1,000 files of large                   1     11  the look-up of large, and ten pages
 *  10  load 40 files, spread over large           31      4  that look-up, three pages, and 30 files: a guess that
 *                                                            stops imports only its full batches of 500 names
 */

static uint32_t job_left, job_step;

static void load_next(struct program *p)
{
    if (!job_left)
        return;
    p->job_names = job_left--;
    begin_act(p, OPEN, key_find("large/f00000") + job_left * job_step);
}

static void load(uint32_t files, uint32_t step)
{
    world.job_ns = sim.now;
    sim_pass(5);
    job_left = files;
    job_step = step;
    load_next(world.programs); /* as in job_listed.c */
    world_settle();
    for (struct program *p = world.programs; p < world.programs + PROGRAMS_MAX; p++) {
        p->then = load_next;
        load_next(p);
    }
    do
        world_settle();
    while (job_left && !*world.violation);
    world_settle();
    for (struct program *p = world.programs; p < world.programs + PROGRAMS_MAX; p++)
        p->then = NULL;
    world.job_ns = 0;
}

static void begin_schedules(void)
{
    world_begin((struct setting){.staleness_s = 60});
    bucket_fill("large", 10000);
    bucket_fill("small", 100);
    key_change(key_find("small/f00099"), false);
}

TEST_TIMEOUT(the_documented_schedules_send_the_documented_requests, 60)
{
    begin_schedules();
    act_on(STAT, "small", 0);
    expect_requests("1", 1, 1);
    for (uint32_t i = 1; i < 99; i++)
        act_on(STAT, "small", i);
    expect_requests("2", 0, 0);
    act_on(STAT, "small", 99);
    expect_requests("3", 2, 1);
    act_on(SCAN, "small", 0);
    act_on(STAT, "small", 99);
    expect_requests("4", 0, 1);
    act_on(STAT, "large", 0);
    expect_requests("5", 2, 2);
    act_on(SCAN, "large", 0);
    expect_requests("6", 0, 10);
    sim_pass(600000);
    expect_requests("7", 0, 0);
    act_on(STAT, "large", 5);
    expect_requests("8", 2, 0);
    ck_assert_str_eq(world_end(), "");

    begin_schedules();
    load(1000, 10);
    expect_requests("9", 1, 11);
    ck_assert_str_eq(world_end(), "");
    begin_schedules();
    load(40, 250);
    expect_requests("10", 31, 4);
    ck_assert_str_eq(world_end(), "");
}

/* ---- shuffled readers of a tree that has expired ---- */

static uint32_t reads_left;

static void read_any_file(struct program *p)
{
    if (!reads_left)
        return;
    reads_left--;
    begin_act(p, STAT, &bucket.keys[below(bucket.count)]);
}

static void begin_tree(uint32_t directories, uint32_t files)
{
    char name[16];
    world_begin((struct setting){.seed = 1, .staleness_s = 60});
    for (uint32_t i = 0; i < directories; i++) {
        snprintf(name, sizeof(name), "d%03u", i);
        bucket_fill(name, files);
    }
    for (uint32_t i = 0; i < directories; i++)
        act(SCAN, bucket.keys[(size_t)i * files].text);
    bucket.page_ms = 100;
    bucket.head_ms = 36;
    bucket.jitters = true;
}

/* Returns the price, in HEADs. */
static uint64_t read_expired(uint32_t reads, uint32_t readers)
{
    for (uint32_t i = 0; i < 500; i++)
        key_change(&bucket.keys[below(bucket.count)], true);
    sim_pass(200000);
    bucket.heads = bucket.lists = 0;
    reads_left = reads;
    for (struct program *p = world.programs; p < world.programs + readers; p++) {
        p->then = read_any_file;
        read_any_file(p);
    }
    world_settle();
    sim_pass(30000);
    return bucket.heads + bucket.lists * 25 / 2;
}

TEST_TIMEOUT(an_epoch_pays_less_than_twice_the_pages_and_a_sample_no_more_than_directly, 120)
{
    begin_tree(100, 1000);
    for (uint32_t reads = 600; reads < 1500; reads += 400)
        ck_assert_uint_le(read_expired(reads, 8), 2ull * reads);
    read_expired(6000, 8);
    ck_assert_uint_le(bucket.heads, 1000);
    ck_assert_uint_le(bucket.lists, 120);
    ck_assert_str_eq(world_end(), "");
}

/* The tree has 65 pages. */
TEST_TIMEOUT(a_renewal_keeps_pace_with_many_readers, 120)
{
    begin_tree(50, 1300);
    ck_assert_uint_le(read_expired(4000, PROGRAMS_MAX), 2400);
    ck_assert_str_eq(world_end(), "");
}

/* ---- first reads where each object needs a HEAD for its metadata ---- */

static uint32_t read_step;

static void read_next_file(struct program *p)
{
    if (reads_left)
        begin_act(p, STAT, &bucket.keys[--reads_left * read_step % bucket.count]);
}

/* Eight programs look up `reads` of 5,000 files in 100 directories, `step` files apart. */
static void read_described(uint32_t reads, uint32_t step)
{
    char name[16];
    world_begin((struct setting){.seed = 1, .staleness_s = 600, .param = "attributes", .value = "metadata"});
    for (uint32_t i = 0; i < 100; i++) {
        snprintf(name, sizeof(name), "d%03u", i);
        bucket_fill(name, 50);
    }
    reads_left = reads;
    read_step = step;
    for (struct program *p = world.programs; p < world.programs + 8; p++) {
        p->then = read_next_file;
        read_next_file(p);
    }
    world_settle();
    sim_pass(2000);
}

TEST_TIMEOUT(an_epoch_gets_the_metadata_of_its_files_in_advance, 60)
{
    read_described(5000, 1237);
    ck_assert_uint_le(world.waits, 5000 / 6);
    ck_assert_uint_le(bucket.heads, 5000 + 5000 / 5);
    ck_assert_uint_le(bucket.lists, 2 * 100 + 20);
    ck_assert_str_eq(world_end(), "");
}

TEST(one_file_of_each_directory_costs_no_head_for_the_others)
{
    read_described(100, 50);
    ck_assert_uint_le(bucket.heads, 3ull * 100);
    ck_assert_str_eq(world_end(), "");
}

TEST_TIMEOUT(a_listing_sends_as_many_heads_at_once_as_the_store_serves, 60)
{
    world_begin((struct setting){.staleness_s = 60, .param = "attributes", .value = "metadata"});
    bucket_fill("wide", 2000);
    act(SCAN, "wide/f00000");
    ck_assert_uint_ge(bucket.most_in_flight, 200);
    ck_assert_uint_le(bucket.heads, 2000 + 2);
    ck_assert_str_eq(world_end(), "");
}

/* ---- random runs ---- */

static struct {
    bool is_fs, ends;
    uint32_t pause_ms, favourite;
    struct loop_timer writer;
} mix;

/* The first file of a directory stays, and so does the directory. */
static struct key *any_key(void)
{
    const uint32_t near = mix.favourite + below(20);
    return &bucket.keys[below(3) ? near % bucket.count : below(bucket.count)];
}

static bool may_change(const struct key *k)
{
    return strcmp(name_of(k), "f00000") != 0 && k->count + PROGRAMS_MAX / 8 < HISTORY_MAX;
}

static void act_at_random(struct loop_timer *timer)
{
    struct key *k = any_key();
    const enum act what = mix.is_fs && may_change(k) ? below(REMOVE + 1) : below(8) ? below(SCAN) : SCAN + below(2);
    if (!below(20))
        mix.favourite = below(bucket.count);
    if (!mix.ends)
        begin_act(container_of(timer, struct program, timer), what, k);
}

static void pause_program(struct program *p)
{
    sim_after(&p->timer, below(below(10) ? mix.pause_ms : 20 * mix.pause_ms), act_at_random);
}

static void write_at_random(struct loop_timer *timer)
{
    struct key *k = any_key();
    if (may_change(k))
        key_change(k, below(2));
    sim_after(timer, below(1000), write_at_random);
}

static void fill_at_random(void)
{
    char name[16];
    for (uint32_t i = 0, count = 2 + below(25); i < count; i++) {
        snprintf(name, sizeof(name), "d%02u", i);
        bucket_fill(name, 1 + below(8));
    }
    const uint32_t wide = below(4) ? 20 + below(100) : 1000 + below(600);
    bucket_fill("wide", wide);
    for (struct key *k = bucket.keys; k < bucket.keys + bucket.count; k++)
        k->changes->version = may_change(k) && !below(8) ? 0 : k->changes->version;
    bucket.page_keys = below(2) ? 1000 : wide / (2 + below(8));
    bucket.page_ms = (uint32_t[]){10, 150, 1000, 2500}[below(4)];
    bucket.head_ms = 10 + below(200);
    bucket.throttled_percent = below(2) * 10;
    bucket.jitters = true;
    bucket.reversed = !below(5);
    bucket.without_tokens = !bucket.reversed && !below(4);
}

static const char *random_run(uint64_t seed, bool forgets)
{
    struct prng choice = {seed};
    struct setting s = {.seed = seed, .staleness_s = (uint32_t[]){0, 1, 3, 10, 60}[prng_below(&choice, 5)]};
    s.timeout_s = (uint32_t[]){15, 30, 600}[prng_below(&choice, 3)];
    s.fresh_slots = prng_below(&choice, 5) ? 0 : FRESH_WAYS;
    s.is_fs = !prng_below(&choice, 6);
    s.param = prng_below(&choice, 6) ? NULL : "prefetch";
    s.value = "no";
    if (!s.param && !s.is_fs && !prng_below(&choice, 4)) {
        s.param = "attributes";
        s.value = "metadata";
    }
    world_begin(s);
    fill_at_random();
    mix = (typeof(mix)){.is_fs = s.is_fs, .pause_ms = 100 + below(1500)};
    if (forgets)
        world_forget_after((uint32_t[]){500, 2000, 8000}[prng_below(&choice, 3)]);
    if (!s.is_fs)
        write_at_random(&mix.writer);
    for (uint32_t i = 0; i < PROGRAMS_MAX / 8; i++) {
        world.programs[i].then = pause_program;
        pause_program(&world.programs[i]);
    }
    for (uint32_t round = 0; round < 4 && !*world.violation; round++) {
        sim_pass(5000 + below(30000));
        if (!below(4))
            world_fail_over();
        if (below(5))
            continue;
        set_outage(THROTTLES + below(IS_SILENT));
        sim_pass(below(60000));
        set_outage(NO_OUTAGE);
    }
    mix.ends = true;
    loop_timer_stop(NULL, &mix.writer);
    world_settle();
    loop_timer_stop(NULL, &world.forgetter);
    expect(!s.is_fs || !world.forgotten, "mode fs has lost names");
    sim_pass(120000);
    const uint64_t requests = bucket.heads + bucket.lists;
    sim_pass(600000);
    expect(bucket.heads + bucket.lists == requests, "an idle attachment sends requests");
    return world_end();
}

static uint64_t number_from(const char *variable, uint64_t usual)
{
    return getenv(variable) ? strtoull(getenv(variable), NULL, 10) : usual;
}

TEST_TIMEOUT(random_programs_get_right_responses, 600)
{
    uint64_t trace = 0;
    for (uint64_t seed = number_from("SEED", 1), left = amount_from("SEEDS", 30); left--; seed++) {
        const char *violation = random_run(seed, false);
        ck_assert_msg(!*violation, "SEED=%" PRIu64 ": %s", seed, violation);
        trace = hash_u64(trace + bucket.trace);
    }
    printf("a hash of all requests, which a reshaping must keep: %016" PRIx64 "\n", trace);
}

TEST_TIMEOUT(random_programs_get_right_responses_while_names_are_forgotten, 600)
{
    uint64_t forgotten = 0;
    for (uint64_t seed = number_from("SEED", 1), left = amount_from("SEEDS", 20); left--; seed++) {
        const char *violation = random_run(seed, true);
        ck_assert_msg(!*violation, "SEED=%" PRIu64 ": %s", seed, violation);
        forgotten += world.forgotten;
    }
    printf("%" PRIu64 " names were forgotten\n", forgotten);
    ck_assert(forgotten || getenv("SEED"));
}

/* The listing lacks one known name, and has another that a look-up removes meanwhile. So the counts are equal. */
TEST_TIMEOUT(a_listing_removes_a_deleted_name_while_a_look_up_removes_another, 60)
{
    ck_assert_str_eq(random_run(346, true), "");
}

/* ---- mutants ---- */

static const char *some_seeds(void)
{
    for (uint64_t seed = 1; seed < 60; seed++)
        if (*random_run(seed, false))
            break;
    return world.violation;
}

TEST_TIMEOUT(every_mutant_is_caught, 120)
{
    static const char *(*const catchers[MUTANTS])(void) = {
        [slow_is_down] = long_listing,      [never_down] = throttling,
        [stale_not_counted] = throttling,   [retry_has_new_start] = long_listing,
        [progress_not_told] = long_listing, [waiter_not_awaited] = throttling,
        [twice_as_old] = some_seeds,        [fixed_margin] = early_renewal,
        [nothing_swept] = some_seeds,       [forgets_during_listing] = listing_beside_forgetting,
    };
    for (mutant = NONE + 1; mutant < MUTANTS; mutant++)
        ck_assert_msg(*catchers[mutant](), "mutant %d survives", mutant);
}
