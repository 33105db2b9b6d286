/* SPDX-License-Identifier: Apache-2.0 */
/* A job that saves checkpoints in the world of writeback_world.h, and a line that carries its requests in ticks. */
#pragma once

#include <fnmatch.h>

#include "tests/unit/meta/writeback_world.h"

#define TICK_MS 250

static const char *slow; /* steps on keys that match this pattern do not end */

static inline bool has(struct world *w, const char *key)
{
    return find(w->bucket, key);
}

static inline void rm(struct world *w, const char *key)
{
    EXPECT(w, find(w->names, key) && user_remove(w, find(w->names, key)) == 0, "cannot remove '%s'", key);
}

static inline void mv(struct world *w, const char *from, const char *to)
{
    EXPECT(w, user_rename(w, from, to, false) == 0, "cannot rename '%s'", from);
}

/* As with O_TRUNC. */
static inline struct thing *begin_echo(struct world *w, const char *key)
{
    struct thing *t = user_open(w, key);
    if (!t->blocks[0])
        return t;
    user_close(w, t);
    while (is_again(ASK(w, open, .inode = t->inode, .flags = O_RDWR | O_TRUNC)))
        pass_time(w, TICK_MS);
    t->handle = ANSWER(w, open).handle;
    t->blocks[0] = 0;
    return t;
}

static inline void end_echo(struct world *w, struct thing *t, uint32_t number)
{
    user_write_inline(w, t, number);
    user_close(w, t);
}

static inline void echo(struct world *w, const char *key, uint32_t number)
{
    end_echo(w, begin_echo(w, key), number);
}

/* --- what must hold after each request to the bucket ------------------------------------------------------------- */

/* How the job commits a checkpoint N, which has the shards N/a and N/b. */
static enum style {
    IN_PLACE,  /* it overwrites "latest": DeepSpeed */
    RENAMED,   /* it renames a file over "latest" */
    RECREATED, /* it removes "latest" first: Iceberg's version hint */
    INSIDE,    /* it renames a file to N/.metadata: PyTorch */
    DIRECTORY, /* it renames the directory, and renames the old one before it empties that: Orbax */
    ONE_FILE,  /* it has only one file, and renames the next over it */
    STYLES
} style;
static uint32_t resumable; /* the newest checkpoint that the bucket has had */

static inline const char *key_in(char out[KEY], uint32_t step, const char *rest)
{
    snprintf(out, KEY, "%u%s", step, rest);
    return out;
}
#define AT(step, rest) key_in((char[KEY]){}, step, rest)

static inline void check_resumable(struct world *w)
{
    const struct thing *latest = find(w->bucket, style == ONE_FILE ? "model" : "latest");
    uint32_t step = latest ? latest->blocks[0] : 0;
    each_of (o, w->bucket) {
        char *rest;
        const uint32_t n = o->key[0] ? (uint32_t)strtoul(o->key, &rest, 10) : 0;
        if (n > step && strcmp(rest, "/.metadata") == 0)
            step = n;
    }
    EXPECT(w, step >= resumable, "the bucket has lost its marker");
    EXPECT(w, !step || style == ONE_FILE || (has(w, AT(step, "/a")) && has(w, AT(step, "/b"))),
           "the checkpoint is not whole");
    resumable = step;
}

/* --- the line ---------------------------------------------------------------------------------------------------- */

static inline void renew(struct world *w, struct task *t)
{
    struct msg_writeback_report m = t->report;
    m.outcome = WRITEBACK_RUNNING;
    t->lease_ns = w->rig.wall_ns + FENCE_NS;
    if (ask(w, MSG_writeback_report, &m) < 0)
        t->phase = FREE;
    else if (ANSWER(w, writeback_report).changed)
        task_answered(t, WRITEBACK_NOT_DONE, 0);
}

/* A large upload ends with a chance of one in `odds`. */
static inline void tick(struct world *w, uint32_t odds)
{
    for (int n = 0; n < 3 && (!n || w->rig.q.changed); n++)
        worker_take(w, TASKS);
    for (uint32_t n = 0, from = roll(w, 8); n < TASKS; n++) {
        struct task *t = &w->tasks[(from + n) % TASKS];
        const bool uploads = t->phase == GIVEN && t->report.step == WRITEBACK_UPLOAD && !(t->flags & WRITEBACK_CHECK);
        if (uploads)
            renew(w, t);
        if (t->phase == GIVEN &&
            ((slow && fnmatch(slow, t->object.key, 0) == 0) || (uploads && t->object.blocks[1] && roll(w, odds))))
            continue;
        if (t->phase == FREE)
            continue;
        while (t->phase != FREE)
            task_advance(w, t);
        check_resumable(w);
    }
    pass_time(w, TICK_MS);
}

static inline void run_for(struct world *w, uint32_t seconds)
{
    for (uint32_t n = 0; n < seconds * 1000 / TICK_MS; n++)
        tick(w, 1);
}

static inline void change_leader(struct world *w)
{
    TRACE("failover");
    SEND(&w->rig, writeback_take, .worker = 1, .attachment = w->attachment, .slots = 8, .slots_large = 8);
    if (roll(w, 2))
        rig_commit(&w->rig);
    rig_crash(&w->rig, w->rig.committed);
    each_of (t, w->names)
        if (t->handle)
            meta_reassert(w->rig.m, w->rig.head.session, t->inode, t->handle, open_flags(t));
    DO(w, reassert, .done = true);
    meta_allow_purge(w->rig.m);
}

static inline void drain(struct world *w)
{
    slow = NULL;
    w->refuses = NULL;
    for (int n = 0; tally(w).queued || is_pending(w); n++) {
        EXPECT(w, n < 2000, "the queue does not drain");
        tick(w, 1);
    }
    check_equal(w);
    check_no_rows(w);
}

static inline void forget_job(void)
{
    slow = NULL;
    resumable = 0;
}

static inline const char *play_anew(void (*story)(struct world *), uint64_t seed)
{
    world_reset = forget_job;
    return play(story, seed, ATTACHMENT_FS);
}
