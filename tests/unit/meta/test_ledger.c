/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Jobs against the real ledger, in the seeded world of ledger_world.h. Each of the ledger's deliberate bugs must be
 * caught.
 */
#include "tests/unit/meta/ledger_lives.h"

/* --- a job that keeps one checkpoint ----------------------------------------------------------------------------- */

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

/* --- beside a file in trouble ------------------------------------------------------------------------------------ */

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
        const struct thing *o =
            begins(t->key, "run/") && !t->is_broken && !strstr(t->key, "output") ? find(w->bucket, t->key) : t;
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

static bool is_neighbours_log(const char *key)
{
    return strcmp(key, "run/events") == 0 || strcmp(key, "run/output") == 0;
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
                                    begins(t->object.key, "run/") && !is_neighbours_log(t->object.key);
            if (!takes_time)
                task_runs(w, t);
            else if (!oldest || t->report.task_id < oldest->report.task_id)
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
    EXPECT(w, objects < 48 || promised.refused[0], "the bucket grows without bound"); /* W5 */
}

static void line_is_slow(struct world *w)
{
    promised.meanwhile = slow_line;
    promised.faults = 0;
    neighbour_has_trouble(w);
}

static void outrun(struct world *w)
{
    bounds_lower("writeback_page=128");
    life_begins(w);
    rotate(w, styles[roll(w, 4)], 20, line_is_slow);
    life_ends(w);
}

/* --- a job that reuses its names --------------------------------------------------------------------------------- */

enum reuse { SWAPS, REMOVES_FIRST, MOVES_ASIDE, OVERWRITES_TABLE, REUSES };

static void directory_write(struct world *w, struct checkpoint *c, const char *directory, const char *marker,
                            uint32_t names)
{
    makes(w, strcpy(c->directory, directory));
    for (c->count = 0; c->count < 2; c->count++) {
        snprintf(c->keys[c->count], KEY, "%s%c%u", directory, 'a' + c->count, names);
        saves(w, c->keys[c->count], 1 + roll(w, 2));
    }
    strcpy(stpcpy(c->keys[c->count++], directory), marker);
    commits(w, c->keys[2], 0, c->keys, 2);
}

static void directory_moves(struct world *w, struct checkpoint *c, const char *to)
{
    char name[KEY];
    renames(w, c->directory, to);
    for (uint32_t n = 0; n < c->count; n++)
        strcpy(stpcpy(c->keys[n], to), strcpy(name, c->keys[n] + strlen(c->directory)));
    strcpy(c->directory, to);
}

static void reuse_names(struct world *w, enum reuse how, uint32_t steps, void (*meanwhile)(struct world *), bool points)
{
    const char *marker = how == OVERWRITES_TABLE || roll(w, 2) ? "_SUCCESS" : ".metadata";
    const uint32_t faults = promised.faults;
    struct checkpoint old, new;
    promised.meanwhile = nothing_happens;
    makes(w, "run/");
    directory_write(w, &old, "run/last/", marker, 0);
    run_for(w, 60);
    if (how != OVERWRITES_TABLE)
        note_checkpoint(w, old.keys, old.count);
    promised.faults = faults;
    promised.meanwhile = meanwhile;
    for (uint32_t step = 1; step < steps; step++, old = new) {
        if (how == MOVES_ASIDE)
            directory_moves(w, &old, "run/old/");
        if (how == OVERWRITES_TABLE)
            checkpoint_remove(w, &old, 0, step, false);
        directory_write(w, &new, how < MOVES_ASIDE ? "run/new/" : "run/last/", marker,
                        how == OVERWRITES_TABLE ? step : 0);
        if (how != OVERWRITES_TABLE)
            note_checkpoint(w, new.keys, new.count);
        operation_ends(w);
        struct marker *pointer = points && step > 1 ? marker_of(find(w->names, "run/latest")) : NULL;
        if (pointer) /* the job itself takes the data of that marker away */
            pointer->content = 0;
        if (how == SWAPS)
            directory_moves(w, &old, "run/old/");
        if (how == REMOVES_FIRST)
            checkpoint_remove(w, &old, 0, step, false);
        if (how < MOVES_ASIDE)
            directory_moves(w, &new, "run/last/");
        if (points)
            commits(w, "run/latest", 0, new.keys, new.count), operation_ends(w);
        if (how == SWAPS || how == MOVES_ASIDE)
            checkpoint_remove(w, &old, 0, step, false);
        readers_leave(w);
        if (roll(w, 4) == 0)
            flushes(w);
    }
}

static void reusing(struct world *w)
{
    life_begins(w);
    reuse_names(w, roll(w, REUSES), 5, random_events, false);
    life_ends(w);
}

static void outrun_reusing(struct world *w)
{
    bounds_lower("writeback_page=128");
    life_begins(w);
    promised.faults = 0;
    reuse_names(w, roll(w, MOVES_ASIDE), 24, slow_line, false);
    life_ends(w);
}

static void pointing(struct world *w)
{
    life_begins(w);
    reuse_names(w, roll(w, MOVES_ASIDE), 5, random_events, true);
    life_ends(w);
}

static void outrun_pointing(struct world *w)
{
    bounds_lower("writeback_page=128");
    life_begins(w);
    promised.faults = 0;
    reuse_names(w, roll(w, MOVES_ASIDE), 24, slow_line, true);
    EXPECT(w, find(w->bucket, "run/latest"), "the marker above the directory never arrives");
    life_ends(w);
}

/* --- commits and successors that cannot arrive ------------------------------------------------------------------- */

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

/* --- few names, so that they meet -------------------------------------------------------------------------------- */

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

/* --- all of them ------------------------------------------------------------------------------------------------- */

static void alone_and_with_neighbours(void (*job)(struct world *), const char *seeds)
{
    live_seeds(job, seeds);
    has_neighbours = true;
    live_seeds(job, seeds);
    has_neighbours = false;
}

TEST_TIMEOUT(a_job_that_reuses_its_names_leaves_a_whole_checkpoint_and_no_mixture, 600)
{
    static const uint64_t found[] = {64, 136, 137, 150};
    alone_and_with_neighbours(reusing, "12");
    each_of (seed, found)
        ck_assert_str_eq(live(reusing, *seed), "");
}

TEST_TIMEOUT(the_bucket_advances_behind_a_job_that_swaps_faster_than_the_line, 600)
{
    alone_and_with_neighbours(outrun_reusing, "2");
}

TEST_TIMEOUT(a_marker_above_the_swapped_directory_costs_no_checkpoint, 600)
{
    alone_and_with_neighbours(pointing, "6");
    ck_assert_str_eq(live(pointing, 35), ""); /* a renamed file is recorded before the removal of the file at its key */
}

TEST_TIMEOUT(a_marker_above_the_swapped_directory_arrives_although_the_job_swaps_faster_than_the_line, 600)
{
    alone_and_with_neighbours(outrun_pointing, "1");
}

TEST_TIMEOUT(the_bucket_always_has_a_whole_checkpoint, 600)
{
    alone_and_with_neighbours(rotation, "20");
}

TEST_TIMEOUT(a_file_in_trouble_stops_no_other_job, 600)
{
    alone_and_with_neighbours(beside, "6");
}

TEST_TIMEOUT(the_bucket_advances_behind_a_job_that_outruns_the_line, 600)
{
    alone_and_with_neighbours(outrun, "3");
}

TEST_TIMEOUT(nothing_overtakes_data_that_cannot_arrive, 600)
{
    alone_and_with_neighbours(ending, "10");
}

TEST_TIMEOUT(swaps_clashes_overwrites_spills_and_crashes_end_in_an_equal_bucket, 600)
{
    alone_and_with_neighbours(anything, "30");
    has_neighbours = true;
    ck_assert_str_eq(live(anything, 152), ""); /* a name leaves a renamed directory before the ledger has listed that */
    has_neighbours = false;
}

TEST_TIMEOUT(files_return_from_the_trash_under_any_name, 600)
{
    alone_and_with_neighbours(from_trash, "10");
}

TEST_TIMEOUT(the_object_of_a_direct_writer_stays, 600)
{
    alone_and_with_neighbours(direct_writer, "12");
}

/* --- mutants ----------------------------------------------------------------------------------------------------- */

static const struct catcher catchers[OF_ORDER] = {
    [always_moves] = {rotation, 12},
    [before_data] = {ending, 2},
    [before_marker] = {rotation, 12},
    [before_stalled] = {ending, 4},
    [cut_always] = {outrun},
    [cut_during_rename] = {rotation, 37},
    [endless_detours] = {outrun_pointing},
    [failed_append_blocks] = {beside, 5},
    [failed_close_ignored] = {ending},
    [failed_seals] = {ending},
    [heir_forgotten] = {anything, 31},
    [marker_first] = {rotation},
    [marker_waits_for_all] = {beside},
    [never_cut] = {outrun},
    [newest_marker] = {rotation, 12},
    [no_clearing] = {anything},
    [no_fence] = {anything, 6},
    [no_inode_lock] = {anything, 8},
    [no_key_order] = {anything, 2},
    [no_look] = {anything, 6},
    [no_parent_wait] = {rotation, 2},
    [no_reopen] = {anything, 5},
    [no_staging] = {anything, 2},
    [no_sweep] = {anything, 2},
    [one_generation] = {outrun, 4},
    [outer_marker_first] = {rotation, 24},
    [rename_holds_all] = {beside, 3},
    [rename_holds_nothing] = {anything, 4},
    [retry_hidden] = {anything, 17},
    [rmdir_first] = {rotation, 2},
    [sends_unsealed] = {anything, 5},
    [small_first] = {ending, 6},
    [stalled_holds_all] = {beside, 3},
    [unconditional] = {direct_writer},
    [unmark_last] = {rotation},
};

TEST_TIMEOUT(each_deliberate_bug_is_caught, 600)
{
    catch_mutants(catchers, NONE + 1, OF_ORDER);
}
