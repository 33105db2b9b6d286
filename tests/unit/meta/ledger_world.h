/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The world of writeback_world.h with programs that seal, and with the promises of docs/internals/ledger.md as checks.
 * Between two operations of a program, requests fail, land late and repeat, and workers and leaders die. The checks run
 * after each of these events.
 */
#pragma once

#define THINGS 96
#define KEY    96
#include "base/bound.h"
#include "tests/unit/meta/writeback_acts.h"
#include "tests/unit/meta/writeback_overwrites.h"

#define CONTENTS_MAX 4096
#define NAMED_MAX    4
#define SLOW_KEY     "slow"

static bool has_neighbours; /* a growing log, a `>` log and a second job act between the operations of a job */

/* Each block has a number of its own, so the last one names a content. */
static uint32_t content_of(const uint32_t blocks[2])
{
    const uint32_t content = (blocks[1] ?: blocks[0]) & ~INLINED;
    assert(content < CONTENTS_MAX);
    return content;
}

struct version {
    char key[KEY];
    uint32_t content;
};

static struct promises {
    bool finished[CONTENTS_MAX];
    struct marker {
        uint32_t content;
        struct version named[NAMED_MAX]; /* relative to its directory */
    } markers[128];
    uint32_t checkpoints[64][NAMED_MAX];
    uint32_t marker_count, checkpoint_count;

    uint64_t flush_ns;           /* 0: no flush runs */
    struct version allowed[512]; /* what the mount has had since then */
    struct version kept[THINGS]; /* the keys that it has had all the time */
    uint32_t allowed_count;

    char refused[KEY], endless[KEY];
    uint64_t slow_until_ns; /* the upload of SLOW_KEY lasts so long */
    bool neighbours_act;
    struct thing foreign;          /* a direct writer's object */
    uint32_t events, faults, pace; /* between two operations; in a hundred; milliseconds */
    uint32_t generation;
    bool removing; /* the next removal follows at once */
    void (*meanwhile)(struct world *w);
} promised;

/* --- the checks -------------------------------------------------------------------------------------------------- */

static bool is_visible(const struct thing *o)
{
    return o->key[0] && !begins(o->key, WRITEBACK_STAGING);
}

static bool has_named(struct thing *all, const struct thing *marker, const struct marker *m)
{
    char key[2 * KEY];
    each_of (n, m->named) {
        snprintf(key, sizeof(key), "%.*s%.95s", (int)(last_name(marker->key).p - marker->key), marker->key, n->key);
        if (n->content && (!find(all, key) || content_of(find(all, key)->blocks) != n->content))
            return false;
    }
    return true;
}

static struct marker *marker_of(const struct thing *t)
{
    for (struct marker *m = promised.markers; m < promised.markers + promised.marker_count; m++)
        if (t->key[0] && m->content && m->content == content_of(t->blocks))
            return m;
    return NULL;
}

/* The number of the newest one that the bucket has whole, from 1 on; 0: none. */
static uint32_t newest_checkpoint(struct world *w)
{
    bool has[CONTENTS_MAX] = {true};
    each_of (o, w->bucket)
        has[content_of(o->blocks)] |= is_visible(o);
    for (uint32_t n = promised.checkpoint_count; n; n--) {
        bool whole = true;
        each_of (content, promised.checkpoints[n - 1])
            whole &= has[*content];
        if (whole)
            return n;
    }
    return 0;
}

static bool is_allowed(const char *key, uint32_t content)
{
    for (const struct version *v = promised.allowed; v < promised.allowed + promised.allowed_count; v++)
        if (v->content == content && strcmp(v->key, key) == 0)
            return true;
    return false;
}

static void allow(const char *key, uint32_t content)
{
    if (is_allowed(key, content))
        return;
    assert(promised.allowed_count < array_size(promised.allowed));
    strcpy(promised.allowed[promised.allowed_count].key, key);
    promised.allowed[promised.allowed_count++].content = content;
}

static bool has_version(const struct thing *t)
{
    return t && t->key[0] && (t->is_sealed || S_ISDIR(t->mode));
}

static void note_mount(struct world *w)
{
    each_of (t, w->names) {
        promised.finished[content_of(t->blocks)] |= t->goes_open;
        if (promised.flush_ns && has_version(t))
            allow(t->key, content_of(t->finalized));
    }
    each_of (v, promised.kept)
        if (v->key[0] && !has_version(find(w->names, v->key)))
            v->key[0] = '\0';
}

/* As cv sync flush does. It leaves open files out. */
static void check_flush(struct world *w)
{
    for (uint64_t from = 1; from; from = ANSWER(w, writeback_list).next) {
        DO(w, writeback_list, .attachment = w->attachment, .from = from);
        rec_for_each (writeback_entry, e, &ANSWER(w, writeback_list).entries)
            if (e.since_ns <= promised.flush_ns && e.state != WRITEBACK_OPEN)
                return;
    }
    promised.flush_ns = 0;
    each_of (o, w->bucket) {
        const struct thing *t = is_visible(o) ? find(w->names, o->key) : NULL;
        bool is_excused = (t && (t->handle || t->goes_open)) || begins(promised.foreign.key, o->key) ||
                          strstr(o->key, WRITEBACK_TEMP_PREFIX);
        EXPECT(w, !is_visible(o) || is_excused || is_allowed(o->key, content_of(o->blocks)),
               "a flush ended before '%.96s' was replaced", o->key);
    }
    each_of (v, promised.kept)
        EXPECT(w, !v->key[0] || find(w->bucket, v->key) || find(w->names, v->key)->handle,
               "a flush ended before '%.96s' arrived", v->key);
}

/* A reader takes all files beside _SUCCESS. */
static bool has_surplus(struct world *w, const struct thing *marker)
{
    const size_t n = (size_t)(last_name(marker->key).p - marker->key);
    each_of (o, w->bucket) {
        bool is_named = o == marker || !is_visible(o) || S_ISDIR(o->mode) || strncmp(o->key, marker->key, n) != 0;
        each_of (named, marker_of(marker)->named)
            is_named |= named->content && named->content == content_of(o->blocks);
        if (!is_named)
            return true;
    }
    return false;
}

static void check_promises(struct world *w)
{
    const bool is_forced_cut = promised.removing && tally(w).generation != promised.generation;
    promised.generation = tally(w).generation;
    each_of (t, w->names)
        if (is_forced_cut && marker_of(t) && !has_named(w->names, t, marker_of(t)))
            marker_of(t)->content = 0;
    each_of (o, w->bucket) {
        if (!is_visible(o) || S_ISDIR(o->mode))
            continue;
        EXPECT(w, promised.finished[content_of(o->blocks)], "the bucket shows half of '%.96s'", o->key);
        EXPECT(w, !marker_of(o) || has_named(w->bucket, o, marker_of(o)), "'%.96s' lacks data", o->key);
        EXPECT(w, !marker_of(o) || !strstr(o->key, "_SUCCESS") || !has_surplus(w, o), "'%.96s' stands beside a mixture",
               o->key);
    }
    EXPECT(w, !promised.checkpoint_count || newest_checkpoint(w), "no checkpoint is whole");
    const struct thing *foreign = promised.foreign.key[0] ? find(w->bucket, promised.foreign.key) : &promised.foreign;
    EXPECT(w, foreign && foreign->blocks[0] == promised.foreign.blocks[0], "a direct writer's object is destroyed");
    const struct thing *t = &w->names[roll(w, 12)];
    if (t->inode && (t->key[0] || t->handle) && !promised.foreign.key[0])
        check_readable(w, t);
    if (promised.flush_ns)
        check_flush(w);
}

/* --- the store and its workers ----------------------------------------------------------------------------------- */

static bool keys_clash(const char *a, const char *b)
{
    return *a && *b && ((begins(b, a) && b[strlen(a)] == '/') || (begins(a, b) && a[strlen(b)] == '/'));
}

static uint32_t store_objects(struct world *w, const struct task *t)
{
    const char *key = t->object.key;
    char parent[KEY];
    const bool deletes = t->report.step == WRITEBACK_DELETE;
    each_of (o, w->bucket) {
        if (deletes && w->renames && S_ISDIR(t->object.mode) && begins(o->key, key) && strcmp(o->key, key) != 0)
            return ENOTEMPTY;
        EXPECT(w, deletes || !keys_clash(key, o->key), "'%.96s' clashes with '%.96s'", key, o->key);
    }
    string(parent, (struct text){key, (uint32_t)(last_name(key).p - key)});
    EXPECT(w, deletes || !w->renames || !*parent || find(w->bucket, parent), "'%.96s' comes before its directory", key);
    return 0;
}

static bool store_refuses(struct world *w, const struct task *t)
{
    return strcmp(t->object.key, promised.refused) == 0 || roll(w, 100) < promised.faults;
}

static bool is_endless(const struct world *w, const struct task *t)
{
    const bool is_slow = strcmp(t->object.key, SLOW_KEY) == 0 && w->rig.wall_ns < promised.slow_until_ns;
    return t->phase == GIVEN && !(t->flags & WRITEBACK_CHECK) &&
           (is_slow || strcmp(t->object.key, promised.endless) == 0);
}

/* The worker gives up an upload that the leader has cancelled. */
static void task_renews(struct world *w, struct task *t)
{
    t->report.outcome = WRITEBACK_RUNNING;
    task_report(w, t);
    t->lease_ns = w->rig.wall_ns + FENCE_NS;
    if (w->rig.q.error)
        t->phase = FREE;
    else if (ANSWER(w, writeback_report).changed && !(t->flags & WRITEBACK_CHECK))
        task_answered(t, WRITEBACK_FAILED, 0);
}

/* Its request is on the way. The worker dies, gives up, or tries again and gets an answer. */
static void task_fails(struct world *w, struct task *t)
{
    struct task *twin = &w->tasks[TASKS - 1 - roll(w, 8)];
    const uint32_t how = roll(w, 4);
    if (twin->phase != FREE)
        return;
    TRACE("%" PRIu64 " fails in way %u", t->report.inode, how);
    *twin = *t;
    twin->orphaned = true;
    t->report.in_doubt = true;
    twin->lease_ns = how ? min(t->lease_ns, w->rig.wall_ns) : t->lease_ns;
    how > 1 ? task_arrive(w, t) : task_answered(t, WRITEBACK_IN_DOUBT, ETIMEDOUT);
    if (how)
        task_report(w, t);
    t->phase = FREE;
}

static void task_runs(struct world *w, struct task *t)
{
    if (t->phase == FREE || t->orphaned)
        return;
    if (is_endless(w, t))
        return task_renews(w, t);
    while (t->phase != FREE)
        t->phase == SENT &&roll(w, 100) < promised.faults ? task_fails(w, t) : task_advance(w, t);
    EXPECT(w, t->report.error != CV_SYNC_CONFLICT || promised.foreign.key[0] || t->report.in_doubt,
           "it takes its own '%.96s' for another program's", t->object.key);
    check_promises(w);
}

static void leader_changes(struct world *w)
{
    SEND(&w->rig, writeback_take, .worker = 1, .attachment = w->attachment, .slots = 8, .slots_large = 8);
    if (roll(w, 2)) /* the requests are committed, and their answer is lost */
        rig_commit(&w->rig);
    TRACE("failover");
    rig_crash(&w->rig, w->rig.committed);
    each_of (t, w->names)
        if (t->handle)
            meta_reassert(w->rig.m, w->rig.head.session, t->inode, t->handle, open_flags(t));
    meta_allow_purge(w->rig.m);
}

static void time_passes(struct world *w, uint32_t ms)
{
    each_of (t, w->tasks)
        if (t->phase == GIVEN)
            task_renews(w, t);
    pass_time(w, ms);
    meta_trash_tick(w->rig.m, w->rig.wall_ns, 0);
}

static void random_event(struct world *w)
{
    const uint32_t what = roll(w, 100);
    if (what < 35) {
        worker_take(w, 1 + roll(w, 8));
    } else if (what < 70) {
        each_of (t, w->tasks)
            if (t->orphaned && t->phase == SENT && roll(w, 8) == 0)
                task_arrive(w, t);
            else if (t->phase && roll(w, 2))
                task_runs(w, t);
    } else if (what < 97) {
        time_passes(w, promised.removing ? 5 : roll(w, promised.pace));
    } else if (what < 99 || !promised.faults) {
        rig_flush(&w->rig);
    } else {
        leader_changes(w);
    }
    check_promises(w);
}

static void random_events(struct world *w)
{
    for (uint32_t n = roll(w, promised.events); n; n--)
        random_event(w);
}

static void nothing_happens(struct world *w)
{
}

/* Without new faults. It ends early if nothing is left. */
static void run_for(struct world *w, uint32_t seconds)
{
    promised.faults = 0;
    for (uint32_t ms = 0; ms < 1000 * seconds && (is_pending(w) || tally(w).queued); ms += 400) {
        for (int n = 0; n < 3 && (worker_take(w, 16), n == 0 || w->rig.q.changed); n++)
            for (uint32_t k = 0, first = roll(w, TASKS); k < TASKS; k++)
                task_runs(w, &w->tasks[(first + TASKS - k) % TASKS]);
        time_passes(w, 400);
        check_promises(w);
    }
}

/* --- programs. An operation that the mount would refuse does nothing --------------------------------------------- */

static void neighbours_act(struct world *w);

static void operation_ends(struct world *w)
{
    note_mount(w);
    if (promised.neighbours_act)
        return;
    if (has_neighbours && promised.meanwhile != nothing_happens && !promised.removing)
        neighbours_act(w);
    promised.meanwhile(w);
}

static bool is_free(struct world *w, const char *key)
{
    each_of (t, w->names)
        if (keys_clash(key, t->key) || strcmp(key, t->key) == 0)
            return false;
    return has_parent(w, key);
}

static void note_seal(struct thing *t)
{
    memcpy(t->finalized, t->blocks, sizeof(t->finalized));
    promised.finished[content_of(t->blocks)] = t->is_sealed = true;
}

static inline void stored(struct world *w, const char *key)
{
    preload(w, key);
    if (S_ISREG(find(w->names, key)->mode))
        note_seal(find(w->names, key));
}

static inline void makes(struct world *w, const char *directory)
{
    if (is_free(w, directory))
        user_mkdir(w, directory);
    operation_ends(w);
}

enum writing { APPENDS, REWRITES, REWRITES_TINY };

static void writes(struct world *w, const char *key, enum writing how)
{
    struct thing *t = find(w->names, key);
    if (!t && !is_free(w, key))
        return;
    const uint32_t first = t ? t->blocks[0] : 0;
    if (t) /* user_open() would empty an inline file without a handle */
        t->blocks[0] &= ~INLINED;
    t = user_open(w, key);
    t->blocks[0] = first;
    if (first && (how != APPENDS || first & INLINED || t->blocks[1])) {
        while (is_again(ASK(w, setattr, .inode = t->inode, .handle = t->handle, .valid = SETATTR_SIZE)))
            pass_time(w, 1000);
        EXPECT(w, !w->rig.q.error, "setattr: %s", cv_error_name(w->rig.q.error));
        t->blocks[0] = t->blocks[1] = 0;
        t->is_broken = false;
    }
    how == REWRITES_TINY ? user_write_inline(w, t, INLINED | ++w->next_block) : user_write(w, t, t->blocks[0] != 0);
    operation_ends(w);
}

/* HELD: a child or a mapping keeps the handle. */
enum closing { CLOSES, HELD, FAILS, CRASHES };

static void finishes(struct world *w, const char *key, enum closing how)
{
    struct thing *t = find(w->names, key);
    if (!t || !t->handle)
        return;
    TRACE("finish %" PRIu64 " in way %d", t->inode, how);
    t->is_broken |= how == FAILS;
    if (how != CRASHES)
        DO(w, write_commit, .inode = t->inode, .handle = t->handle, .finalize = COMMIT_FINALIZES, .size = size_of(t),
           .valid = how == FAILS ? COMMIT_SIZE : 0, .failure = how == FAILS ? COMMIT_FAILED : 0);
    if (how != CRASHES && !t->is_broken)
        note_seal(t);
    if (how != HELD)
        user_releases(w, t);
}

static void closes(struct world *w, const char *key, enum closing how)
{
    finishes(w, key, how);
    operation_ends(w);
}

/* blocks 0: a few bytes. */
static void fills(struct world *w, const char *key, uint32_t blocks)
{
    writes(w, key, blocks ? REWRITES : REWRITES_TINY);
    if (blocks == 2)
        writes(w, key, APPENDS);
}

static void saves(struct world *w, const char *key, uint32_t blocks)
{
    fills(w, key, blocks);
    closes(w, key, CLOSES);
}

/* The caller ends the operation. */
static inline void commits(struct world *w, const char *key, uint32_t blocks, char named[][KEY], uint32_t count)
{
    fills(w, key, blocks);
    struct marker *m = &promised.markers[promised.marker_count++];
    m->content = content_of(find(w->names, key)->blocks);
    for (uint32_t n = 0; n < count; n++) {
        strcpy(m->named[n].key, named[n] + (last_name(key).p - key));
        m->named[n].content = content_of(find(w->names, named[n])->blocks);
    }
    finishes(w, key, CLOSES);
}

static inline void note_checkpoint(struct world *w, char keys[][KEY], uint32_t count)
{
    for (uint32_t n = 0; n < count; n++)
        promised.checkpoints[promised.checkpoint_count][n] = content_of(find(w->names, keys[n])->blocks);
    promised.checkpoint_count++;
}

static inline void publishes(struct world *w, const char *key)
{
    if (!find(w->names, key))
        return;
    label_objects(w);
    each_of (t, w->names)
        t->keeps_key = false;
    struct thing *t = user_publishes(w, draft_with(w, TINY + roll(w, 3)), key, roll(w, 4) == 0);
    note_seal(t);
    user_close(w, t);
    operation_ends(w);
}

/* is_read: a program keeps it open. */
static void removes(struct world *w, const char *key, bool is_read)
{
    struct thing *t = find(w->names, key);
    if (!t)
        return;
    if (t->handle)
        user_close(w, t);
    if (is_read && S_ISREG(t->mode)) {
        DO(w, open, .inode = t->inode = inode_at(w, text_of(key)), .flags = O_RDONLY);
        t->handle = ANSWER(w, open).handle;
        t->only_reads = true;
    }
    user_remove(w, t);
    operation_ends(w);
}

static inline void restores(struct world *w, uint64_t inode, const char *key)
{
    uint64_t removed_ns = 0;
    struct thing *t = w->removed;
    if (!is_free(w, key))
        return;
    while (t->inode != inode)
        t++;
    DO(w, trash_list, .attachment = w->attachment);
    rec_for_each (trash_entry, e, &ANSWER(w, trash_list).entries)
        removed_ns = e.attr.inode == inode ? e.removed_ns : removed_ns;
    DO(w, trash_restore, .attachment = w->attachment, .removed_ns = removed_ns, .parent = parent_of(w, key),
       .name = last_name(key));
    each_of (old, w->names)
        old->inode = old->inode == inode ? 0 : old->inode;
    strcpy(t->key, key);
    t->keeps_key = false;
    t->was_trashed = true;
    add(w->names, t);
    t->inode = 0;
    operation_ends(w);
}

static void readers_leave(struct world *w)
{
    each_of (t, w->names)
        if (t->handle && !t->key[0])
            user_close(w, t);
}

/* The leader may seal a reopened file that others wait for under its new name. */
static inline void renames(struct world *w, const char *from, const char *to)
{
    if (!find(w->names, from) || !has_parent(w, to) || strcmp(from, to) == 0 || user_rename(w, from, to, false) < 0)
        return;
    each_of (t, w->names)
        t->goes_open |= t->handle && t->is_sealed && is_at_or_below(t->key, to) &&
                        content_of(t->blocks) != content_of(t->finalized);
    operation_ends(w);
}

static inline void spills(struct world *w, const char *key)
{
    const struct thing *t = find(w->names, key);
    for (int n = 0; t && t->handle && n < 8; n++) {
        DO(w, writeback_room, .inode = t->inode, .handle = t->handle, .requester = REQUESTER_IDLE);
        if (ANSWER(w, writeback_room).outlook != OUTLOOK_THIS_FILE)
            break;
        random_event(w);
        operation_ends(w);
    }
}

static void flushes(struct world *w)
{
    if (promised.flush_ns)
        return;
    TRACE("flush");
    promised.flush_ns = w->rig.m->time_ns;
    promised.allowed_count = 0;
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_FLUSH);
    for (size_t n = 0; n < THINGS; n++)
        strcpy(promised.kept[n].key, w->names[n].key);
    operation_ends(w);
}

/* The logs lie beside the job's markers, and have no names that would give them away. */
static void neighbours_act(struct world *w)
{
    const bool in_run = find(w->names, "run/");
    const char *grows = in_run ? "run/events" : "events", *redirected = in_run ? "run/output" : "output";
    promised.neighbours_act = true;
    switch (roll(w, 12)) {
    case 0:
    case 1:
        if (find(w->names, grows) && find(w->names, grows)->blocks[1]) /* a file here cannot grow further */
            removes(w, grows, false);
        writes(w, grows, APPENDS), closes(w, grows, CLOSES);
        break;
    case 2: closes(w, redirected, CLOSES), writes(w, redirected, REWRITES); break;
    case 3:
        if (w->rig.wall_ns < promised.slow_until_ns + 10000 * WRITEBACK_MS)
            break;
        promised.slow_until_ns = w->rig.wall_ns + 8000 * WRITEBACK_MS;
        saves(w, SLOW_KEY, 2);
    }
    promised.neighbours_act = false;
}

/* --- a life ------------------------------------------------------------------------------------------------------ */

static void life_begins(struct world *w)
{
    static const uint32_t events[] = {2, 5, 12, 30}, faults[] = {0, 5, 25}, paces[] = {100, 600, 1500};
    promised = (struct promises){.meanwhile = random_events};
    promised.events = events[roll(w, array_size(events))];
    promised.faults = faults[roll(w, array_size(faults))];
    promised.pace = paces[roll(w, array_size(paces))];
    w->renames = attachment_has_directories(text_of(world_uri));
    w->refuses = store_refuses;
    w->clash = store_objects;
    w->rig.evict_chance = 16;
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = roll(w, 3) ? 0 : 5000);
}

/* All trouble ends, and the user removes what only a person can decide about. */
static void life_ends(struct world *w)
{
    char key[KEY];
    promised.refused[0] = promised.endless[0] = '\0';
    promised.meanwhile = nothing_happens;
    w->unlistable = NULL;
    readers_leave(w);
    each_of (t, w->names)
        if (*strcpy(key, t->key) && S_ISREG(t->mode)) {
            closes(w, key, CLOSES);
            if (t->is_broken || content_of(t->blocks) != content_of(t->finalized))
                removes(w, key, false);
        }
    flushes(w);
    run_for(w, 300);
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = 0);
    for (int n = 0; n < 3; n++)
        time_passes(w, 0);
    run_for(w, 100);
    check_equal(w);
    check_fsck(w);
    check_no_rows(w);
}
