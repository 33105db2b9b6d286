/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Jobs against the real ledger, in the seeded world of ledger_world.h. Each of the ledger's deliberate bugs must be caught.
 * WRITEBACK_SEEDS=n plays more seeds, from WRITEBACK_SEED on. WRITEBACK_TRACE=1 and WRITEBACK_SHOW=1 explain a failure.
 */
#include "tests/unit/meta/ledger_mutants.h"

#include <sys/wait.h>

#include "tests/unit/meta/ledger_world.h"

/* --- a job that keeps one checkpoint -------------------------------------------------------------------------------- */

enum style { LATEST = 1, SUCCESS = 2, RENAMED = 4, ASIDE = 8, LARGE_MARKER = 16, RECYCLED = 32, ONE_FILE = 64 };
static const unsigned styles[] = {LATEST,
                                  SUCCESS,
                                  RENAMED | SUCCESS,
                                  RENAMED | SUCCESS | LATEST,
                                  ASIDE | SUCCESS,
                                  ASIDE | LATEST,
                                  LARGE_MARKER | LATEST,
                                  RECYCLED | LATEST,
                                  0,
                                  ONE_FILE};

struct checkpoint {
    char directory[32], keys[NAMED_MAX][KEY];
    uint32_t count;
};

static void checkpoint_moves(struct world *w, struct checkpoint *c, const char *to)
{
    static const char *const names[NAMED_MAX] = {"a", "b", "_SUCCESS", ""};
    renames(w, c->directory, to);
    for (uint32_t n = 0; n < NAMED_MAX; n++)
        strcpy(stpcpy(c->keys[n], to), names[n]);
    strcpy(c->directory, to);
}

static void checkpoint_write(struct world *w, struct checkpoint *c, unsigned style, uint32_t step, bool reuses)
{
    char final[32];
    snprintf(final, sizeof(final), "run/%u/", step);
    snprintf(c->directory, sizeof(c->directory), style & RENAMED ? "run/tmp%u/" : "run/%u/", step);
    if (style & ONE_FILE || (style & RENAMED && reuses))
        strcpy(c->directory, style & ONE_FILE ? "run/new/" : "run/tmp/");
    makes(w, c->directory);
    for (c->count = 0; c->count < (style & ONE_FILE ? 1u : 2u); c->count++) {
        char *shard = c->keys[c->count];
        strcpy(stpcpy(shard, c->directory), c->count ? "b" : "a");
        if (style & RECYCLED && !c->count)
            renames(w, "run/spare", shard);
        fills(w, shard, 1 + roll(w, 2));
        closes(w, shard, roll(w, 2) ? HELD : CLOSES);
    }
    if (style & SUCCESS) {
        strcpy(stpcpy(c->keys[2], c->directory), "_SUCCESS");
        commits(w, c->keys[c->count++], roll(w, 3), c->keys, 2);
    }
    if (!(style & LATEST))
        note_checkpoint(w, c->keys, c->count);
    operation_ends(w);
    if (style & RENAMED)
        checkpoint_moves(w, c, final);
    if (style & ONE_FILE) {
        snprintf(c->keys[0], KEY, "run/best/%u", step);
        renames(w, "run/new/a", c->keys[0]);
    }
    if (style & LATEST) {
        commits(w, strcpy(c->keys[c->count], "run/latest"), style & LARGE_MARKER ? 2 : 0, c->keys, c->count);
        note_checkpoint(w, c->keys, c->count + 1);
        operation_ends(w);
    }
}

static void checkpoint_remove(struct world *w, struct checkpoint *c, unsigned style, uint32_t step, bool reuses)
{
    char aside[32];
    snprintf(aside, sizeof(aside), "run/old%u/", step);
    if (style & ASIDE)
        checkpoint_moves(w, c, reuses ? "run/old/" : aside);
    if (style & RECYCLED)
        renames(w, c->keys[0], "run/spare");
    promised.removing = true;
    for (uint32_t n = 0, first = roll(w, 3); n < c->count; n++)
        removes(w, c->keys[(first + n) % c->count], roll(w, 4) == 0);
    promised.removing = false;
    if (!(style & ONE_FILE))
        removes(w, c->directory, false);
}

/* The bucket has the first checkpoint when `trouble` begins. */
static void rotate(struct world *w, unsigned style, uint32_t steps, void (*trouble)(struct world *))
{
    const uint32_t faults = promised.faults;
    const bool reuses = roll(w, 2);
    struct checkpoint old, new;
    promised.meanwhile = nothing_happens;
    stored(w, "x/"), stored(w, "x/d/"), stored(w, "x/d/f");
    makes(w, "run/"), makes(w, "run/best/"), makes(w, "run/new/");
    checkpoint_write(w, &old, style, 0, reuses);
    close_all(w);
    saves(w, "run/log", 1);
    promised.checkpoint_count = 0;
    run_for(w, 60);
    promised.checkpoint_count = 1;
    promised.faults = faults;
    promised.meanwhile = random_events;
    trouble(w);
    for (uint32_t step = 1; step < steps; step++, old = new) {
        checkpoint_write(w, &new, style, step, reuses);
        if (roll(w, 4) == 0)
            flushes(w);
        if (style & LATEST && step == 2) {
            writes(w, "run/log", APPENDS);
            closes(w, "run/log", roll(w, 2) ? FAILS : CLOSES);
        }
        checkpoint_remove(w, &old, style, step, reuses);
        if (step % 2)
            readers_leave(w);
        if (style & ONE_FILE)
            renames(w, new.keys[0], "run/new/b"), flushes(w), renames(w, "run/new/b", new.keys[0]);
    }
}

static void rotation(struct world *w)
{
    life_begins(w);
    rotate(w, styles[roll(w, array_size(styles))], 5, nothing_happens);
    life_ends(w);
}

/* --- beside a file in trouble --------------------------------------------------------------------------------------- */

static void saves_sparse(struct world *w, const char *key)
{
    writes(w, key, REWRITES);
    const struct thing *t = find(w->names, key);
    DO(w, setattr, .inode = t->inode, .handle = t->handle, .valid = SETATTR_SIZE, .size = 2ull << 30);
    closes(w, key, CLOSES);
}

static void neighbour_has_trouble(struct world *w)
{
    switch (roll(w, 4)) {
    case 0: return saves(w, strcpy(promised.refused, "x/f"), 2);
    case 1: return saves_sparse(w, strcpy(promised.endless, "x/f"));
    case 2: return renames(w, w->unlistable = "x/d/", "x/e/");
    default: return;
    }
}

/* A failed write may be the next checkpoint, so it holds back deletions. */
static void check_job_has_arrived(struct world *w)
{
    each_of (t, w->names) {
        const struct thing *o = begins(t->key, "run/") && !t->is_broken ? find(w->bucket, t->key) : t;
        EXPECT(w, o && content_of(o->blocks) == content_of(t->blocks), "trouble elsewhere holds back '%.96s'", t->key);
    }
    each_of (o, w->bucket)
        EXPECT(w, promised.refused[0] || !begins(o->key, "run/") || find(w->names, o->key),
               "trouble elsewhere keeps '%.96s'", o->key);
}

static void beside(struct world *w)
{
    life_begins(w);
    rotate(w, styles[roll(w, 4)], 4, neighbour_has_trouble);
    flushes(w);
    run_for(w, 100);
    check_job_has_arrived(w);
    life_ends(w);
}

/* The line finishes one upload for every twelve operations, the oldest first. All else is at once. */
static void slow_line(struct world *w)
{
    struct task *oldest = NULL;
    for (int n = 0; n < 3; n++) {
        worker_take(w, 16);
        each_of (t, w->tasks) {
            const bool takes_time = t->phase == GIVEN && t->report.step == WRITEBACK_UPLOAD &&
                                    S_ISREG(t->object.mode) && !(t->flags & (WRITEBACK_INLINE | WRITEBACK_CHECK)) &&
                                    begins(t->object.key, "run/");
            if (!takes_time)
                task_runs(w, t);
            else if (!oldest || t->report.ticket < oldest->report.ticket)
                oldest = t;
        }
    }
    if (++promised.events % 12 == 0 && oldest)
        task_runs(w, oldest);
    time_passes(w, promised.removing ? 5 : 900);
    check_promises(w);
    EXPECT(w, promised.checkpoint_count - newest_checkpoint(w) < 16, "the bucket gets no newer checkpoint");
    EXPECT(w, w->rig.m->now.orphans < 32, "the cache holds more than one earlier state");
    uint32_t objects = 0;
    each_of (o, w->bucket)
        objects += o->key[0] != '\0';
    EXPECT(w, objects < 48, "the bucket grows without bound");
}

static void line_is_slow(struct world *w)
{
    promised.meanwhile = slow_line;
    promised.faults = 0;
    neighbour_has_trouble(w);
}

static void outrun(struct world *w)
{
    life_begins(w);
    rotate(w, styles[roll(w, 4)], 20, line_is_slow);
    life_ends(w);
}

/* --- commits and successors that cannot arrive ---------------------------------------------------------------------- */

static void ending(struct world *w)
{
    char shard[1][KEY] = {"run/s"};
    life_begins(w);
    rotate(w, ONE_FILE, 1, nothing_happens);
    promised.faults = 0;
    switch (roll(w, 5)) {
    case 0: saves(w, "run/s", 2), commits(w, "run/DONE", 0, shard, 1); break;
    case 1: writes(w, "run/s", APPENDS), closes(w, "run/s", FAILS), commits(w, "run/latest", 0, shard, 1); break;
    case 2: saves(w, strcpy(promised.refused, "run/best/1"), 1), removes(w, "run/best/0", false); break;
    case 3: saves_sparse(w, strcpy(promised.endless, "run/best/1")), removes(w, "run/best/0", false); break;
    default: renames(w, "run/best/0", strcpy(promised.refused, "run/new/b"));
    }
    operation_ends(w);
    run_for(w, 50);
    promised.marker_count = promised.checkpoint_count = 0;
    life_ends(w);
}

/* --- few names, so that they meet ----------------------------------------------------------------------------------- */

static void does_anything(struct world *w)
{
    static const char *const files[] = {"a", "b", "c", "d", "a/x", "d/x", "d/y", "e/x", "d/s/x", "d/latest"};
    static const char *const directories[] = {"a/", "d/", "e/", "d/s/", "e/s/"};
    const uint32_t among = roll(w, 2) ? 3 : array_size(files);
    const char *f = files[roll(w, among)], *g = files[roll(w, among)];
    const char *d = directories[roll(w, 5)], *e = directories[roll(w, 5)];
    char key[KEY];
    switch (roll(w, 20)) {
    case 0: return saves(w, f, roll(w, 3));
    case 1:
    case 2: return publishes(w, f);
    case 3: return makes(w, d);
    case 4: return flushes(w);
    case 5: return renames(w, f, g);
    case 6: return renames(w, f, g), renames(w, g, f);
    case 7: return renames(w, d, e);
    case 8: return saves(w, "t", roll(w, 3)), renames(w, "t", f);
    case 9: return renames(w, f, "t"), renames(w, g, f), renames(w, "t", g);
    case 10: return removes(w, "a", true), makes(w, "a/");
    case 11: return renames(w, "d/", "e/"), makes(w, "d/"), saves(w, "d/x", 1);
    case 12: return removes(w, f, roll(w, 2));
    case 13: return removes(w, strcat(strcpy(key, d), "x"), false), removes(w, d, false);
    case 14: return writes(w, f, roll(w, 2));
    case 15: return saves(w, f, 1), writes(w, f, APPENDS), spills(w, f);
    case 16: return writes(w, f, roll(w, 2)), closes(w, f, roll(w, 4));
    case 17: return closes(w, f, roll(w, 4));
    case 18: return readers_leave(w);
    default: strcpy(promised.refused, f);
    }
}

static void anything(struct world *w)
{
    static const char *const old[] = {"a", "b", "d/", "d/x", "d/s/", "d/s/x"};
    life_begins(w);
    each_of (key, old)
        stored(w, *key);
    for (uint32_t n = 4 + roll(w, 26); n; n--)
        does_anything(w);
    life_ends(w);
}

/* A removed file comes back at any stage of its way to a staging key, also when another file has its name. */
static void from_trash(struct world *w)
{
    static const char *const names[] = {"a", "b", "c"};
    life_begins(w);
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = 3600000);
    stored(w, "a");
    for (uint32_t n = 2 + roll(w, 4); n; n--) {
        const char *f = names[roll(w, 2)], *g = names[roll(w, 3)];
        if (!find(w->names, f) || roll(w, 3) == 0)
            saves(w, f, roll(w, 3));
        const uint64_t inode = find(w->names, f)->inode = inode_at(w, text_of(f));
        removes(w, f, false);
        if (roll(w, 2))
            saves(w, f, roll(w, 3));
        if (roll(w, 3) == 0)
            flushes(w);
        restores(w, inode, g);
    }
    life_ends(w);
}

/* Another program replaces an object, whose file is then written, renamed or removed. */
static void direct_writer(struct world *w)
{
    life_begins(w);
    stored(w, "a"), stored(w, "b");
    inode_at(w, TEXT("a"));
    struct thing *o = find(w->bucket, "a");
    promised.finished[o->blocks[0] = o->blocks[1] = ++w->next_block] = true;
    promised.foreign = *o;
    switch (roll(w, 4)) {
    case 0: saves(w, "a", 1); break;
    case 1: renames(w, "b", "a"); break;
    case 2: renames(w, "a", "c"), saves(w, "a", 0); break;
    default: removes(w, "a", true);
    }
    run_for(w, 20);
    removes(w, "a", false), removes(w, "c", false), readers_leave(w);
    run_for(w, 100);
    o->key[0] = promised.foreign.key[0] = '\0';
    life_ends(w);
}

/* --- all of them ---------------------------------------------------------------------------------------------------- */

static const char *live(void (*job)(struct world *), uint64_t seed)
{
    world_level = world_level ?: META_LEVEL_LEDGER;
    world_dirty_age = "10h";
    world_uri = hash_u64(seed) % 5 < 2 ? "file:///b" : "s3://b";
    bounds_lower(seed % 4 == 3 && job != outrun ? "writeback_page=2" : "writeback_page=128");
    bounds_lower(seed % 3 == 2 ? "writeback_early_bytes=2097152" : "writeback_early_bytes=67108864");
    return play(job, seed, ATTACHMENT_FS);
}

static void live_seeds(void (*job)(struct world *), const char *seeds)
{
    const uint64_t first = strtoull(getenv("WRITEBACK_SEED") ?: "1", NULL, 10),
                   count = strtoull(getenv("WRITEBACK_SEEDS") ?: seeds, NULL, 10);
    uint32_t failed = 0;
    for (uint64_t seed = first; seed < first + count && failed < 8; seed++) {
        TRACE("seed %" PRIu64, seed);
        const char *why = live(job, seed);
        if (*why)
            fprintf(stderr, "WRITEBACK_SEED=%" PRIu64 " in %s: %s\n", seed, world_uri, why);
        failed += *why != '\0';
    }
    ck_assert_uint_eq(failed, 0);
}

TEST_TIMEOUT(the_bucket_always_has_a_whole_checkpoint, 600)
{
    live_seeds(rotation, "20");
}

TEST_TIMEOUT(a_file_in_trouble_stops_no_other_job, 600)
{
    live_seeds(beside, "6");
}

TEST_TIMEOUT(the_bucket_advances_behind_a_job_that_outruns_the_line, 600)
{
    live_seeds(outrun, "3");
}

TEST_TIMEOUT(nothing_overtakes_data_that_cannot_arrive, 600)
{
    live_seeds(ending, "10");
}

TEST_TIMEOUT(swaps_clashes_overwrites_spills_and_crashes_end_in_an_equal_bucket, 600)
{
    live_seeds(anything, "30");
}

TEST_TIMEOUT(files_return_from_the_trash_under_any_name, 600)
{
    live_seeds(from_trash, "10");
}

TEST_TIMEOUT(the_object_of_a_direct_writer_stays, 600)
{
    live_seeds(direct_writer, "12");
}

/* --- schedules ------------------------------------------------------------------------------------------------------ */

static bool has(struct world *w, const char *key)
{
    return find(w->bucket, key);
}

/* Nothing fails, and the workers run only when the story says so. */
#define SCHEDULE(name)                                                                                                 \
    static void name##_story(struct world *w);                                                                         \
    static void name##_job(struct world *w)                                                                            \
    {                                                                                                                  \
        life_begins(w);                                                                                                \
        DO(w, trash_keep, .attachment = w->attachment);                                                                \
        promised.faults = 0;                                                                                           \
        promised.meanwhile = nothing_happens;                                                                          \
        name##_story(w);                                                                                               \
        life_ends(w);                                                                                                  \
    }                                                                                                                  \
    TEST(name)                                                                                                         \
    {                                                                                                                  \
        live_seeds(name##_job, "4");                                                                                   \
    }                                                                                                                  \
    static void name##_story(struct world *w)

static void works_without_time(struct world *w)
{
    for (int n = 0; n < 12; n++) {
        worker_take(w, 16);
        each_of (t, w->tasks)
            task_runs(w, t);
    }
}

static void expect_reason(struct world *w, const char *key, enum writeback_reason reason, const char *awaited)
{
    for (uint64_t from = 1; from; from = ANSWER(w, writeback_list).next) {
        DO(w, writeback_list, .attachment = w->attachment, .from = from, .reasons = true);
        rec_for_each (writeback_entry, e, &ANSWER(w, writeback_list).entries)
            if (text_equal(e.key, text_of(key)) && e.reason == reason && text_equal(e.awaited_key, text_of(awaited)))
                return;
    }
    EXPECT(w, false, "the status does not say why '%s' waits", key);
}

SCHEDULE(new_data_leaves_at_once_and_a_temporary_file_costs_nothing)
{
    saves(w, "new", 2), saves(w, "x.tmp", 1);
    works_without_time(w);
    EXPECT(w, has(w, "new"), "new data waits");
    removes(w, "x.tmp", false);
    saves(w, "scratch", 1); /* after that removal, it may be temporary, too */
    works_without_time(w);
    removes(w, "scratch", false);
    run_for(w, 10);
    EXPECT(w, tally(w).uploaded == 1 && !tally(w).deleted, "a temporary file has cost a request");
}

SCHEDULE(an_append_waits_by_the_size_of_its_log_unless_a_flush_asks)
{
    saves(w, "log", 1), saves(w, "flushed", 1);
    run_for(w, 10);
    writes(w, "flushed", APPENDS), closes(w, "flushed", CLOSES), flushes(w);
    writes(w, "log", APPENDS), closes(w, "log", CLOSES);
    run_for(w, 3);
    EXPECT(w, tally(w).uploaded == 3 && !promised.flush_ns, "%" PRIu64 " uploads", tally(w).uploaded);
    expect_reason(w, "log", REASON_DELAY, "");
    run_for(w, 2);
    EXPECT(w, tally(w).uploaded == 4, "2 MiB wait longer than 4 s");
}

SCHEDULE(an_append_does_not_cancel_an_upload_and_an_overwrite_does)
{
    saves(w, strcpy(promised.endless, "f"), 1);
    works_without_time(w);
    const uint64_t inode = find(w->names, "f")->inode, ticket = row_of(w, inode).ticket;
    writes(w, "f", APPENDS), closes(w, "f", CLOSES);
    works_without_time(w);
    EXPECT(w, ticket && row_of(w, inode).ticket == ticket, "the append has cancelled it");
    writes(w, "f", REWRITES);
    works_without_time(w);
    EXPECT(w, !row_of(w, inode).step, "it goes on");
}

SCHEDULE(a_sealed_file_that_is_still_open_goes_when_a_marker_needs_it)
{
    writes(w, "shard", APPENDS), closes(w, "shard", HELD), writes(w, "log", APPENDS);
    run_for(w, 5);
    EXPECT(w, !has(w, "shard"), "a duplicate may still write");
    commits(w, "latest", 0, (char[][KEY]){"shard"}, 1);
    run_for(w, 3);
    EXPECT(w, has(w, "latest") && !has(w, "log"), "the marker waits for a release");
}

SCHEDULE(a_sealed_version_arrives_although_its_file_has_grown_and_spilled)
{
    saves(w, "f", 1), writes(w, "f", APPENDS);
    promised.meanwhile = works_without_time;
    spills(w, "f");
    flushes(w);
    run_for(w, 3);
    EXPECT(w, has(w, "f") && !find(w->bucket, "f")->blocks[1], "the bucket lacks the sealed version");
    check_readable(w, find(w->names, "f"));
}

SCHEDULE(a_crash_keeps_the_old_object_and_holds_nobody_back)
{
    stored(w, "f"), stored(w, "old");
    writes(w, "f", REWRITES), closes(w, "f", CRASHES);
    saves(w, "latest", 0), removes(w, "old", false);
    run_for(w, 10);
    struct thing *f = find(w->names, "f");
    EXPECT(w, has(w, "latest") && !has(w, "old") && row_of(w, f->inode).error == CV_WRITE_FAILED, "it is not reported");
    note_seal(f);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RETRY_OVERWRITE, .inode = f->inode);
}

SCHEDULE(a_reopened_database_holds_back_no_deletion)
{
    stored(w, "old");
    saves(w, "db", 1);
    user_write(w, user_open(w, "db"), 0);
    find(w->names, "db")->goes_open = true;
    removes(w, "old", false);
    run_for(w, 6);
    EXPECT(w, has(w, "db") && !has(w, "old"), "the deletion waits for the writer");
}

SCHEDULE(a_small_file_waits_for_large_ones_below_its_directory_and_a_renamed_one_for_all)
{
    makes(w, "x/"), makes(w, "x/y/"), makes(w, "z/");
    saves(w, strcpy(promised.endless, "x/shard"), 2);
    saves(w, "above", 1), saves(w, "x/y/below", 1), saves(w, "z/beside", 1);
    saves(w, "z/t", 1), renames(w, "z/t", "z/renamed");
    run_for(w, 5);
    EXPECT(w, has(w, "x/y/below") && has(w, "z/beside"), "a file waits without need");
    expect_reason(w, "above", REASON_ENTRY, "x/shard");
    expect_reason(w, "z/renamed", REASON_ENTRY, "x/shard");
    strcpy(promised.refused, promised.endless);
    promised.endless[0] = '\0';
    run_for(w, 30);
    EXPECT(w, has(w, "above") && has(w, "z/renamed"), "they wait for a stalled upload");
}

SCHEDULE(the_commits_of_a_table_arrive_after_its_data_and_in_their_order)
{
    makes(w, "t/"), makes(w, "t/_delta_log/"), makes(w, "t/day/");
    saves(w, strcpy(promised.endless, "t/day/part"), 1);
    saves(w, "t/_delta_log/1.json", 0), saves(w, "t/_delta_log/2.json", 0), saves(w, "t/_delta_log/3.json", 0);
    DO(w, setattr, .inode = find(w->names, "t/_delta_log/1.json")->inode, .valid = SETATTR_MODE, .mode = 0644);
    run_for(w, 3);
    expect_reason(w, "t/_delta_log/1.json", REASON_ENTRY, "t/day/part");
    strcpy(promised.endless, "t/_delta_log/2.json");
    run_for(w, 3);
    EXPECT(w, has(w, "t/_delta_log/1.json"), "the first one waits");
    expect_reason(w, "t/_delta_log/3.json", REASON_ENTRY, "t/_delta_log/2.json");
}

SCHEDULE(the_marker_of_a_half_removed_checkpoint_waits_for_the_next_one)
{
    makes(w, "1/"), makes(w, "2/");
    saves(w, strcpy(promised.endless, "1/a"), 1), saves(w, "1/_SUCCESS", 0);
    works_without_time(w);
    saves(w, strcpy(promised.refused, "2/a"), 1), saves(w, "2/_SUCCESS", 0), removes(w, "1/a", false);
    run_for(w, 5);
    EXPECT(w, !has(w, "1/_SUCCESS"), "it is the newest");
}

SCHEDULE(the_old_key_of_a_sparse_file_waits_for_its_new_one)
{
    stored(w, "x/"), stored(w, "x/f"), makes(w, "y/");
    renames(w, "x/f", "y/f"), saves_sparse(w, strcpy(promised.endless, "y/f"));
    EXPECT(w, tally(w).pending_bytes == BLOCK, "holes count as data");
    run_for(w, 5);
    expect_reason(w, "x/f", REASON_ENTRY, "y/f");
}

SCHEDULE(a_directory_that_cannot_be_listed_is_reported_and_can_be_renamed_back)
{
    stored(w, "x/"), stored(w, "x/private/"), stored(w, "x/private/f"), stored(w, "x/g");
    w->unlistable = "x/private/";
    renames(w, "x/", "y/");
    run_for(w, 15);
    EXPECT(w, has(w, "y/g") && tally(w).entries_blocked == 1, "it is not reported");
    renames(w, "y/", "x/");
    run_for(w, 60);
    check_equal(w);
}

SCHEDULE(a_whiteout_is_reported)
{
    DO(w, mknod, .parent = w->root, .name = TEXT("pipe"), .mode = S_IFIFO);
    DO(w, mknod, .parent = w->root, .name = TEXT("hidden"), .mode = S_IFCHR);
    saves(w, "latest", 0);
    run_for(w, 5);
    EXPECT(w, has(w, "latest") && tally(w).pending == 1 && tally(w).blocked == 1, "it is not reported");
    DO(w, unlink, .parent = w->root, .name = TEXT("hidden"));
}

SCHEDULE(an_opaque_directory_is_reported_and_holds_nothing_back)
{
    stored(w, "old"), makes(w, "d/");
    DO(w, setxattr, .inode = inode_at(w, TEXT("d")), .name = TEXT("trusted.overlay.opaque"), .value = TEXT("y"));
    run_for(w, 100);
    renames(w, "d/", "e/"), saves(w, "e/f", 1), saves(w, "latest", 0), removes(w, "old", false);
    run_for(w, 5);
    EXPECT(w, has(w, "latest") && !has(w, "old") && !has(w, "d/") && tally(w).blocked == 1, "it is not reported");
    DO(w, removexattr, .inode = inode_at(w, TEXT("e")), .name = TEXT("trusted.overlay.opaque"));
}

static void mount_sends(struct world *w, struct msg_changes m)
{
    const struct rec_op_head head = w->rig.head;
    m.session = head.session;
    w->rig.head = (struct rec_op_head){0};
    ck_ok(ask(w, MSG_changes, &m));
    w->rig.head = head;
}

SCHEDULE(markers_and_deletions_wait_for_own_directories)
{
    uint8_t body_bytes[256], log_bytes[512];
    struct buf body = {body_bytes, 0, sizeof(body_bytes)}, log = {log_bytes, 0, sizeof(log_bytes)};
    stored(w, "old"), makes(w, "own/"), makes(w, "x/");
    run_for(w, 5);
    const uint64_t own = inode_at(w, TEXT("own"));
    mount_sends(w, (struct msg_changes){.claim = own});
    saves(w, "x/data", 1), saves(w, "x/_SUCCESS", 0), removes(w, "old", false);
    run_for(w, 10);
    EXPECT(w, has(w, "x/data") && has(w, "old") && !has(w, "x/_SUCCESS"), "the mount may have older files");
    expect_reason(w, "x/_SUCCESS", REASON_QUIET, "");
    ck_ok(msg_give_back_encode(&(struct msg_give_back){.inode = own}, &body));
    ck_ok(rec_change_append(&log, &(struct rec_change){1, MSG_give_back, key_of(body.p, (uint32_t)body.n)}));
    mount_sends(w, (struct msg_changes){.changes = wire_list_of(&log, 1)});
}

/* A file is cut under one name, and gets the next one before its write has begun. */
SCHEDULE(the_writes_of_one_file_and_of_keys_that_clash_keep_their_order)
{
    makes(w, "x/"), makes(w, "y/");
    saves(w, strcpy(promised.endless, "x/shard"), 2), saves(w, "x/a", 1);
    run_for(w, 3);
    renames(w, "x/a", "y/b"), saves(w, "y/b", 2), makes(w, "x/a/");
    run_for(w, 3);
    EXPECT(w, !has(w, "y/b") && !has(w, "x/a/"), "a later write has overtaken");
}

SCHEDULE(a_marker_does_not_arrive_in_the_middle_of_its_removal)
{
    makes(w, "1/"), saves(w, "1/a", 1), commits(w, "1/_SUCCESS", 0, (char[][KEY]){"1/a"}, 1);
    pass_time(w, 2000);
    removes(w, "1/a", false);
    works_without_time(w);
    removes(w, "1/_SUCCESS", false);
}

SCHEDULE(a_shard_that_is_used_again_does_not_reach_its_old_key)
{
    makes(w, "1/"), saves(w, strcpy(promised.endless, "1/large"), 2), saves(w, "1/a", 1);
    commits(w, "1/_SUCCESS", 0, (char[][KEY]){"1/a"}, 1);
    run_for(w, 3);
    removes(w, "1/_SUCCESS", false), renames(w, "1/a", "next"), saves(w, "next", 1);
}

SCHEDULE(a_flush_waits_for_what_replaces_an_entry_that_has_failed)
{
    stored(w, "a"), stored(w, "b");
    saves(w, strcpy(promised.refused, "a"), 1), removes(w, "b", false), flushes(w);
    run_for(w, 3);
    saves(w, strcpy(promised.endless, "b"), 1);
    run_for(w, 40);
    promised.refused[0] = '\0';
    run_for(w, 70);
}

/* The file enters the inbox before the one that it replaces, and a page ends between them. */
SCHEDULE(a_write_waits_until_older_changes_are_recorded)
{
    stored(w, "a"), stored(w, "b");
    saves(w, "t", 1), makes(w, "x/"), makes(w, "y/"), renames(w, "t", "a");
    pass_time(w, 2000);
    run_for(w, 5);
    makes(w, "z/"), publishes(w, "b");
    for (int n = 0; n < 10; n++) {
        pass_time(w, 2000);
        worker_take(w, 16);
        each_of (t, w->tasks)
            task_runs(w, t);
        EXPECT(w, has(w, "b"), "a key is missing between two versions");
    }
}

SCHEDULE(a_detach_waits_for_the_fence)
{
    stored(w, "a"), removes(w, "a", false);
    strcpy(promised.endless, "a");
    run_for(w, 2);
    promised.endless[0] = '\0';
    w->tasks->report.in_doubt = true;
    works_without_time(w);
    EXPECT(w, ASK(w, attachment_remove, .attachment = w->attachment) == -CV_STORE_WORKS, "a DELETE may still land");
}

SCHEDULE(a_refused_shard_holds_back_its_marker_and_later_deletions_but_no_other_write)
{
    stored(w, "c/"), stored(w, "c/1"), stored(w, "o/"), stored(w, "o/old");
    saves(w, strcpy(promised.refused, "c/2"), 2), saves(w, "c/latest", 0), removes(w, "c/1", false);
    saves(w, "o/f", 0), removes(w, "o/old", false);
    run_for(w, 60);
    EXPECT(w, has(w, "c/1") && !has(w, "c/latest") && has(w, "o/f") && has(w, "o/old"), "the store has other keys");
}

SCHEDULE(a_removed_directory_makes_way_only_when_the_file_of_its_name_can_go)
{
    stored(w, "d/"), stored(w, "d/1"), makes(w, "big/");
    saves(w, strcpy(promised.endless, "big/f"), 2);
    removes(w, "d/1", false), removes(w, "d/", false), saves(w, "d", 0);
    run_for(w, 20);
    EXPECT(w, has(w, "d/1") && !has(w, "d"), "the store has other keys");
}

SCHEDULE(a_failed_rename_holds_back_only_the_deletions_near_it)
{
    stored(w, "x/"), stored(w, "x/old/"), stored(w, "x/old/f"), stored(w, "x/g"), stored(w, "j/"), stored(w, "j/1");
    w->unlistable = "x/old/";
    renames(w, "x/old/", "x/new/"), saves(w, "j/2", 1), removes(w, "j/1", false), removes(w, "x/g", false);
    run_for(w, 60);
    EXPECT(w, has(w, "x/old/f") && has(w, "x/g") && has(w, "j/2") && !has(w, "j/1"), "the store has other keys");
}

SCHEDULE(a_sparse_file_holds_back_only_the_deletions_near_it)
{
    stored(w, "db/"), stored(w, "db/old"), stored(w, "l/"), stored(w, "l/old");
    saves_sparse(w, strcpy(promised.endless, "db/data")), saves(w, "db/small", 0);
    removes(w, "db/old", false), removes(w, "l/old", false);
    run_for(w, 20);
    EXPECT(w, has(w, "db/small") && has(w, "db/old") && !has(w, "l/old"), "the store has other keys");
}

SCHEDULE(a_flush_waits_for_the_file_that_replaces_an_unsent_one)
{
    saves(w, strcpy(promised.endless, "large"), 2), saves(w, "recorded", 0);
    worker_take(w, 16);
    saves(w, "new", 0), flushes(w);
    publishes(w, "recorded"), publishes(w, "new");
    works_without_time(w);
    uint32_t awaited = has(w, "recorded") + has(w, "new"); /* a large one does not wait */
    for (uint64_t from = 1; from; from = ANSWER(w, writeback_list).next) {
        DO(w, writeback_list, .attachment = w->attachment, .from = from);
        rec_for_each (writeback_entry, e, &ANSWER(w, writeback_list).entries)
            awaited += e.key.n && !e.removed && e.since_ns <= promised.flush_ns;
    }
    EXPECT(w, awaited == 3, "the flush waits for %u files", awaited);
}

SCHEDULE(a_name_that_looks_like_a_staging_key_keeps_the_order_of_its_entries)
{
    saves(w, strcpy(promised.endless, "large"), 2), saves(w, WRITEBACK_STAGING "x", 0);
    run_for(w, 3);
    renames(w, WRITEBACK_STAGING "x", "b"), saves(w, "c", 0);
    run_for(w, 4);
    saves(w, "b", 0);
    run_for(w, 3);
}

/* The files of the store, in any order. */
static void expect_files(struct world *w, const char *keys)
{
    char all[256], word[KEY + 2];
    int missing = 1;
    snprintf(all, sizeof(all), " %s ", keys);
    for (const char *c = keys; *c; c++)
        missing += *c == ' ';
    each_of (o, w->bucket) {
        if (!is_visible(o) || S_ISDIR(o->mode))
            continue;
        snprintf(word, sizeof(word), " %.95s ", o->key);
        EXPECT(w, strstr(all, word), "the store has '%.96s' beside '%.96s'", o->key, keys);
        missing--;
    }
    EXPECT(w, !missing, "the store lacks some of '%.96s'", keys);
}

static uint32_t content_in(struct thing *all, const char *key)
{
    return content_of(find(all, key)->blocks);
}

static void replaces_checkpoint(struct world *w, const char *old, char shard[][KEY], uint32_t blocks)
{
    saves(w, *shard, blocks), commits(w, "latest", 0, shard, 1), removes(w, old, false);
}

SCHEDULE(a_checkpoint_that_was_cut_arrives_although_the_job_has_removed_it)
{
    stored(w, "1"), stored(w, "latest");
    strcpy(promised.endless, "2");
    replaces_checkpoint(w, "1", (char[][KEY]){"2"}, 2);
    const uint32_t second = content_in(w->names, "latest");
    run_for(w, 5);
    replaces_checkpoint(w, "2", (char[][KEY]){"3"}, 1);
    run_for(w, 10);
    expect_files(w, "1 latest");
    strcpy(promised.endless, "3");
    run_for(w, 10);
    expect_files(w, "2 latest");
    EXPECT(w, content_in(w->bucket, "latest") == second, "the store has another marker");
}

SCHEDULE(a_checkpoint_that_the_store_refuses_is_skipped_with_its_marker)
{
    stored(w, "1"), stored(w, "latest");
    strcpy(promised.refused, "2");
    replaces_checkpoint(w, "1", (char[][KEY]){"2"}, 2);
    run_for(w, 60);
    replaces_checkpoint(w, "2", (char[][KEY]){"3"}, 1);
    run_for(w, 30);
    expect_files(w, "3 latest");
    EXPECT(w, tally(w).uploaded == 2, "the marker of the refused checkpoint has arrived");
}

SCHEDULE(a_deletion_waits_for_later_writes_only_until_the_cut)
{
    stored(w, "old"), stored(w, "p/"), stored(w, "q/");
    removes(w, "old", false);
    works_without_time(w);
    pass_time(w, 100);
    saves(w, strcpy(promised.endless, "p/f"), 2);
    run_for(w, 5);
    expect_files(w, "old");
    saves(w, strcpy(promised.endless, "q/f"), 2);
    run_for(w, 5);
    expect_files(w, "p/f");
}

SCHEDULE(a_crash_that_destroys_an_unsent_version_holds_back_its_marker)
{
    stored(w, "old"), stored(w, "x/");
    saves(w, strcpy(promised.endless, "f"), 1);
    works_without_time(w);
    writes(w, "f", REWRITES);
    works_without_time(w);
    closes(w, "f", CRASHES);
    promised.endless[0] = '\0';
    saves(w, "latest", 0), saves(w, "x/_SUCCESS", 0), removes(w, "old", false);
    run_for(w, 30);
    expect_files(w, "old x/_SUCCESS");
    EXPECT(w, row_of(w, find(w->names, "f")->inode).error == CV_WRITE_FAILED, "it is not reported");
}

SCHEDULE(a_renamed_directory_does_not_wait_for_large_files_elsewhere)
{
    stored(w, "big/"), stored(w, "z/");
    saves(w, strcpy(promised.endless, "big/f"), 2);
    makes(w, "z/t/"), saves(w, "z/t/a", 1), saves(w, "z/t/_SUCCESS", 0), renames(w, "z/t/", "z/d/");
    saves(w, "z/plain", 1), saves(w, "z/x", 1), renames(w, "z/x", "z/renamed");
    run_for(w, 10);
    expect_files(w, "z/d/a z/d/_SUCCESS z/plain");
}

SCHEDULE(a_store_moves_a_renamed_tree_at_once_unless_it_has_a_marker)
{
    stored(w, "big/"), stored(w, "d/"), stored(w, "d/x"), stored(w, "d/_SUCCESS"), stored(w, "e/"), stored(w, "e/y");
    saves(w, strcpy(promised.endless, "big/f"), 2);
    renames(w, "d/", "d2/"), renames(w, "e/", "e2/");
    run_for(w, 10);
    expect_files(w, w->renames ? "d/x d/_SUCCESS d2/x d2/_SUCCESS e2/y" : "d/x d/_SUCCESS d2/x d2/_SUCCESS e/y e2/y");
}

SCHEDULE(a_fence_holds_back_the_next_write_of_its_key_and_so_the_deletions)
{
    stored(w, "a"), stored(w, "b");
    removes(w, strcpy(promised.endless, "a"), false);
    run_for(w, 2);
    promised.endless[0] = '\0';
    w->tasks->report.in_doubt = true;
    works_without_time(w);
    saves(w, "a", 1), saves(w, "n", 1), removes(w, "b", false);
    for (int n = 0; n < 6; n++)
        pass_time(w, 300), works_without_time(w);
    expect_files(w, "b n");
    run_for(w, 3);
    expect_files(w, "a n");
}

SCHEDULE(a_marker_gets_the_sealed_start_of_a_log_and_waits_for_a_file_that_was_emptied)
{
    stored(w, "a/"), stored(w, "b/");
    saves(w, "a/log", 1), saves(w, "b/f", 1);
    writes(w, "a/log", APPENDS), writes(w, "b/f", REWRITES);
    saves(w, "a/latest", 0), saves(w, "b/latest", 0);
    run_for(w, 10);
    expect_files(w, "a/log a/latest");
    EXPECT(w, !find(w->bucket, "a/log")->blocks[1], "the store has unsealed bytes");
}

SCHEDULE(a_clash_is_deleted_although_a_refused_file_holds_back_other_deletions)
{
    stored(w, "d/"), stored(w, "d/1"), stored(w, "d/latest"), stored(w, "o/"), stored(w, "z");
    saves(w, strcpy(promised.refused, "o/f"), 1);
    removes(w, "d/1", false), removes(w, "d/latest", false), removes(w, "d/", false), saves(w, "d", 0);
    removes(w, "z", false);
    run_for(w, 60);
    expect_files(w, "d z");
}

static bool refuses_staging(struct world *w, const struct task *t)
{
    return begins(t->object.key, WRITEBACK_STAGING);
}

SCHEDULE(a_reader_whose_object_cannot_be_staged_keeps_its_key_until_it_closes)
{
    stored(w, "a"), stored(w, "z");
    const uint32_t read = content_in(w->bucket, "a");
    w->refuses = refuses_staging;
    removes(w, "a", true), saves(w, "a", 1), saves(w, "n", 1), removes(w, "z", false);
    run_for(w, 40);
    expect_files(w, "a n z");
    EXPECT(w, content_in(w->bucket, "a") == read, "the reader has lost its object");
    readers_leave(w);
    run_for(w, 80);
    check_equal(w);
}

/* --- directories that are not listed -------------------------------------------------------------------------------- */

#define ASKS_FOR(w, wanted, name_, ...)                                                                                \
    EXPECT(w,                                                                                                          \
           SEND(&(w)->rig, name_, __VA_ARGS__) == -CV_NOT_LISTED &&                                                    \
               text_equal((w)->rig.q.unlisted.name, TEXT(wanted)),                                                     \
           #name_ " asks the store for something else")

/* A listing that began before the deletion would bring the name back. */
SCHEDULE(a_name_is_looked_up_alone_and_its_directory_is_listed_before_a_change)
{
    char etag[24];
    struct meta_request q;
    stored(w, "a"), stored(w, "b");
    ASKS_FOR(w, "a", lookup, .parent = w->root, .name = TEXT("a"));
    struct meta_import_name a = {TEXT("a"), .etag = text_of(etag_of(w->bucket, etag)), .size = size_of(w->bucket)};
    meta_request_init(&q);
    meta_request_import(&q, &(struct meta_import){w->root, w->rig.wall_ns, &a, .count = 1});
    ck_ok(rig_run(&w->rig, &q));
    meta_request_fini(&q);
    ck_ok(SEND(&w->rig, lookup, .parent = w->root, .name = TEXT("a")));
    ASKS_FOR(w, "b", walk, .start = w->root, .path = TEXT("b"));
    ASKS_FOR(w, "", unlink, .parent = w->root, .name = TEXT("a"));
    ASKS_FOR(w, "", rename, .parent = w->root, .name = TEXT("a"), .new_parent = w->root, .new_name = TEXT("a"));
    ASKS_FOR(w, "", mkdir, .parent = w->root, .name = TEXT("c"), .mode = 0755);
    removes(w, "a", false);
}

/* --- mutants -------------------------------------------------------------------------------------------------------- */

static const struct catcher {
    void (*job)(struct world *);
    uint64_t seed; /* the search begins there */
} catchers[MUTANTS] = {
    [adopts_always] = {a_sealed_version_arrives_although_its_file_has_grown_and_spilled_job},
    [always_moves] = {rotation, 12},
    [before_data] = {ending, 2},
    [before_marker] = {rotation},
    [before_rename] = {the_old_key_of_a_sparse_file_waits_for_its_new_one_job},
    [before_stalled] = {ending, 4},
    [crash_seals] = {a_crash_keeps_the_old_object_and_holds_nobody_back_job},
    [cut_always] = {outrun},
    [cut_during_rename] = {rotation, 37},
    [cut_skips_own] = {markers_and_deletions_wait_for_own_directories_job},
    [drops_failed] = {a_checkpoint_that_the_store_refuses_is_skipped_with_its_marker_job},
    [failed_append_blocks] = {beside, 5},
    [failed_close_ignored] = {ending},
    [failed_seals] = {ending},
    [flush_forgets] = {a_flush_waits_for_what_replaces_an_entry_that_has_failed_job},
    [heir_forgotten] = {anything, 31},
    [inbox_ignored] = {rotation, 23},
    [marker_first] = {rotation},
    [marker_waits_for_all] = {beside},
    [never_cut] = {outrun},
    [never_doubtful] = {the_marker_of_a_half_removed_checkpoint_waits_for_the_next_one_job},
    [newest_marker] = {rotation, 12},
    [no_clash_order] = {the_writes_of_one_file_and_of_keys_that_clash_keep_their_order_job},
    [no_clearing] = {anything},
    [no_fence] = {anything, 6},
    [no_inode_lock] = {anything, 2},
    [no_inode_order] = {the_writes_of_one_file_and_of_keys_that_clash_keep_their_order_job},
    [no_key_order] = {anything, 2},
    [no_look] = {anything, 6},
    [no_parent_wait] = {rotation, 2},
    [no_pause] = {a_marker_does_not_arrive_in_the_middle_of_its_removal_job},
    [no_reopen] = {anything, 5},
    [no_staging] = {anything, 2},
    [no_sweep] = {anything, 2},
    [not_called_in] = {markers_and_deletions_wait_for_own_directories_job},
    [one_generation] = {outrun, 4},
    [only_release_seals] = {a_sealed_file_that_is_still_open_goes_when_a_marker_needs_it_job},
    [outer_marker_first] = {rotation, 24},
    [recycled_file] = {a_shard_that_is_used_again_does_not_reach_its_old_key_job},
    [rename_holds_all] = {beside},
    [rename_holds_nothing] = {anything, 4},
    [retry_hidden] = {anything, 17},
    [rmdir_first] = {rotation, 2},
    [runs_ahead] = {a_write_waits_until_older_changes_are_recorded_job, 7},
    [sends_unsealed] = {anything, 2},
    [small_first] = {ending, 6},
    [stalled_holds_all] = {beside},
    [sweeps_any] = {a_name_that_looks_like_a_staging_key_keeps_the_order_of_its_entries_job},
    [times_not_passed] = {a_flush_waits_for_the_file_that_replaces_an_unsent_one_job},
    [unconditional] = {direct_writer},
    [unmark_last] = {rotation},
};

/* Some end in an assertion, so each lives in a process of its own. */
static bool is_caught(enum mutant m, uint64_t seed)
{
    int status;
    const pid_t child = fork();
    if (child == 0) {
        mutant = m;
        close(STDERR_FILENO);
        _exit(*live(catchers[m].job, seed) != '\0');
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    return status != 0;
}

TEST_TIMEOUT(each_deliberate_bug_is_caught, 600)
{
    uint32_t living = 0;
    for (enum mutant m = NONE + 1; m < MUTANTS; m++) {
        const uint64_t first = catchers[m].seed ?: 1, end = first + (catchers[m].job == outrun ? 10 : 60);
        uint64_t seed = first;
        while (seed < end && !is_caught(m, seed))
            seed++;
        if (seed > first)
            fprintf(stderr, "mutant %d %s seed %" PRIu64 "\n", m, seed < end ? "needs" : "lives up to", seed);
        living += seed == end;
    }
    ck_assert_uint_eq(living, 0);
}
