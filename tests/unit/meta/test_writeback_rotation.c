/* SPDX-License-Identifier: Apache-2.0 */
/* A seeded job rotates its checkpoints faster than the line carries them. WRITEBACK_SEEDS=n runs more seeds, from
 * WRITEBACK_SEED on. */
#include "base/bound.h"
#include "tests/unit/amount.h"
#include "tests/unit/meta/writeback_job.h"
#include "tests/unit/meta/writeback_overwrites.h"

static void meanwhile(struct world *w)
{
    const uint32_t what = roll(w, 200);
    if (what == 0)
        change_leader(w);
    else if (what == 1 && w->tasks[0].phase == GIVEN) /* its worker dies */
        w->tasks[0].phase = FREE;
    else if (what < 10)
        rig_flush(&w->rig);
    else if (what < 70)
        tick(w, 40);
    meta_trash_tick(w->rig.m, w->rig.wall_ns, what < 20 ? UINT32_MAX : 0);
}

/* In some lives its upload begins before the close. */
static void job_saves_shard(struct world *w, const char *key)
{
    struct thing *t = user_open(w, key);
    for (uint32_t b = 0; b < 2; b++) {
        user_write(w, t, b);
        for (int n = 0; n < 6 && bound(writeback_early_bytes) == BLOCK; n++)
            meanwhile(w);
    }
    user_close(w, t);
}

static void job_saves(struct world *w, uint32_t step)
{
    const bool aside = style == DIRECTORY;
    user_mkdir(w, AT(step, aside ? ".tmp/" : "/"));
    job_saves_shard(w, AT(step, aside ? ".tmp/a" : "/a"));
    meanwhile(w);
    user_save(w, AT(step, aside ? ".tmp/b" : "/b"), 1 + roll(w, 2));
    meanwhile(w);
    if (style == RECREATED && step > 1) {
        rm(w, "latest");
        meanwhile(w);
    }
    struct thing *t = begin_echo(w, aside                                 ? AT(step, ".tmp/.metadata")
                                    : style == RENAMED || style == INSIDE ? "tmp"
                                                                          : "latest");
    meanwhile(w);
    end_echo(w, t, step);
    meanwhile(w);
    if (aside)
        mv(w, AT(step, ".tmp/"), AT(step, "/"));
    else if (style == RENAMED || style == INSIDE)
        mv(w, "tmp", style == INSIDE ? AT(step, "/.metadata") : "latest");
}

static void job_removes(struct world *w, uint32_t step)
{
    const char *const names[] = {"a", "b", ".metadata"};
    char dir[KEY], key[2 * KEY];
    key_in(dir, step, style == DIRECTORY ? ".old/" : "/");
    if (style == DIRECTORY)
        mv(w, AT(step, "/"), dir);
    for (uint32_t n = 0, from = roll(w, 3); n < 3; n++) {
        meanwhile(w);
        snprintf(key, sizeof(key), "%s%s", dir, names[(from + n) % 3]);
        if (find(w->names, key))
            rm(w, key);
    }
    rm(w, dir);
}

static void begin_rotation(struct world *w)
{
    w->renames = attachment_has_directories(text_of(world_uri));
    w->rig.evict_chance = 8;
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = roll(w, 2) * 5000ull);
}

static void end_rotation(struct world *w)
{
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = 0);
    for (int n = 0; n < 2; n++) {
        meta_trash_tick(w->rig.m, w->rig.wall_ns, 0);
        pass_time(w, 1);
    }
    drain(w);
}

static void rotation(struct world *w)
{
    begin_rotation(w);
    for (uint32_t step = 1, advances = 0; advances < 3; step++) {
        const uint32_t before = resumable;
        EXPECT(w, step < 300, "the bucket does not advance");
        if (style == ONE_FILE) {
            user_save(w, "tmp", 2);
            meanwhile(w);
            mv(w, "tmp", "model");
        } else {
            job_saves(w, step);
        }
        if (style != ONE_FILE && step > 1)
            job_removes(w, step - 1);
        for (int n = 0; n < 12; n++)
            meanwhile(w);
        advances += resumable > before;
        EXPECT(w, tally(w).pending_bytes < 13 * BLOCK,
               "more is unsaved than the two checkpoints of a cut and the newest");
    }
    end_rotation(w);
}

/* The seed also chooses the style, the store and the size of pages. */
TEST_TIMEOUT(the_bucket_always_has_a_whole_checkpoint_and_advances_behind_a_job_that_outruns_the_line, 120)
{
    const uint64_t first = strtoull(getenv("WRITEBACK_SEED") ?: "1", NULL, 10),
                   count = amount_from("WRITEBACK_SEEDS", 12);
    for (uint64_t seed = first; seed < first + count; seed++) {
        style = seed % STYLES;
        world_uri = seed / STYLES % 2 ? "file:///b" : "s3://b";
        bounds_lower(seed % 5 ? "writeback_page=256" : "writeback_page=8");
        const char *why = play_anew(rotation, seed);
        if (!*why && seed / STYLES % 2 == 0) {
            bounds_lower("writeback_early_bytes=2097152");
            why = play_anew(rotation, seed);
            bounds_lower("writeback_early_bytes=67108864");
        }
        ck_assert_msg(!*why, "WRITEBACK_SEED=%" PRIu64 ": %s", seed, why);
    }
}

static void job_publishes(struct world *w, struct thing *draft, const char *key)
{
    meanwhile(w);
    label_objects(w);
    user_publishes(w, draft, key, roll(w, 4) == 0);
    if (roll(w, 2))
        meanwhile(w);
    close_all(w);
    meanwhile(w);
}

/* The job overwrites its marker, and a file that it takes along from each checkpoint to the next. */
static void job_overwrites(struct world *w, uint32_t step)
{
    if (style == ONE_FILE)
        return job_publishes(w, draft_with(w, LARGE + roll(w, 2)), "model");
    const bool aside = style == DIRECTORY;
    const char *state = AT(step, aside ? ".tmp/state" : "/state");
    user_mkdir(w, AT(step, aside ? ".tmp/" : "/"));
    if (step > 1)
        mv(w, AT(step - 1, "/state"), state);
    for (uint32_t n = step > 1 ? roll(w, 3) : 1; n; n--)
        job_publishes(w, draft_with(w, roll(w, CONTENTS)), state);
    job_saves_shard(w, AT(step, aside ? ".tmp/a" : "/a"));
    user_save(w, AT(step, aside ? ".tmp/b" : "/b"), 1);
    struct thing *marker = draft_new(w);
    user_write_inline(w, marker, step);
    job_publishes(w, marker, style == IN_PLACE ? "latest" : AT(step, aside ? ".tmp/.metadata" : "/.metadata"));
    if (aside)
        mv(w, AT(step, ".tmp/"), AT(step, "/"));
    if (step > 1)
        job_removes(w, step - 1);
}

static void rotation_with_overwrites(struct world *w)
{
    begin_rotation(w);
    job_overwrites(w, 1);
    drain(w);
    label_objects(w);
    for (uint32_t step = 2, advances = 0; advances < 3; step++) {
        const uint32_t before = resumable;
        EXPECT(w, step < 300, "the bucket does not advance");
        job_overwrites(w, step);
        for (int n = 0; n < 12; n++)
            meanwhile(w);
        advances += resumable > before;
        EXPECT(w, tally(w).pending_bytes < 25 * BLOCK, "overwritten files pile up");
        check_fsck(w);
    }
    end_rotation(w);
    check_fsck(w);
}

static const char *live_with_overwrites(uint64_t seed)
{
    world_uri = seed & 1 ? "s3://b" : "file:///b";
    style = (const enum style[]){IN_PLACE, INSIDE, DIRECTORY, ONE_FILE}[seed / 2 % 4];
    bounds_lower(seed % 5 ? "writeback_page=256" : "writeback_page=8");
    bounds_lower(seed % 3 ? "writeback_early_bytes=67108864" : "writeback_early_bytes=2097152");
    return play_anew(rotation_with_overwrites, seed);
}

TEST_TIMEOUT(overwrites_keep_the_lineage, 600)
{
    play_overwrites(live_with_overwrites, 8);
}
