/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Uploads beside writers (writeback_hold.c): stories, and a seeded simulation. Two clients change one file of two
 * blocks. They write to the workers' disks under their grants without telling the master, and the upload reads those
 * disks block by block. Each mutant must be caught.
 */
static enum mutant {
    NONE,
    ignores_writers,
    ignores_silent,
    never_holds,
    change_does_not_wait,
    drop_is_forgotten,
    waits_for_ever,
    old_grant_passes,
    uploads_emptied,
    any_close_saves,
    truncation_overtakes,
} mutant;
#define HOLD_MUTANT(name) (mutant == (name))
#include "mutated/meta/writeback/writeback_hold.c" // NOLINT(bugprone-suspicious-include)

#include "meta/table/meta_leases.h"
#include "tests/unit/amount.h"
#include "tests/unit/meta/writeback_world.h"
#include "wire/replica.h"

#define MAX_DIRTY_AGE_MS 8000

struct client {
    uint64_t session, handle;
    struct rec_written_length grants[2]; /* epoch 0: none */
    bool dirty[2], yielded, silent;
    uint64_t emptied_ns; /* it is inside a cp */
};

static struct scene {
    struct leases leases;
    struct client clients[2];
    const char *name;
    uint64_t inode;
    uint32_t disk[2];
    uint32_t arrived, spoiled, copies;
    bool no_space;
    struct upload {
        uint32_t state[2], cow[2], next;
        bool copied[2];
    } upload;
} scene;
static struct client *const one = &scene.clients[0], *const two = &scene.clients[1];

/* --- the leader -------------------------------------------------------------------------------------------------- */

static struct leases *leases_lock(void *arg, uint64_t *ret_now_ns)
{
    *ret_now_ns = ((struct world *)arg)->rig.wall_ns;
    return &scene.leases;
}

static void leases_unlock(void *arg)
{
}

static void leases_due(struct lease_holder *h, bool urgent)
{
}

static void tick(struct world *w, uint32_t ms)
{
    pass_time(w, ms);
    each_of (c, scene.clients)
        if (!c->silent)
            leases_renew(&scene.leases, c->session, LISTENS_FILES, w, w->rig.wall_ns);
}

static void lead(struct world *w)
{
    leases_reset(&scene.leases, w->rig.wall_ns);
    meta_on_leases(w->rig.m, &(struct meta_lease_lock){leases_lock, leases_unlock, w});
    tick(w, 1);
}

static void reassert(struct world *w, const struct client *c)
{
    if (c->handle && !c->silent)
        ck_ok(meta_reassert(w->rig.m, c->session, scene.inode, c->handle, O_RDWR));
}

static void fail_over(struct world *w)
{
    rig_crash(&w->rig, w->rig.committed);
    each_of (c, scene.clients)
        reassert(w, c);
    meta_allow_purge(w->rig.m);
    lead(w);
}

/* --- clients: each call asks once, and returns false if it has to wait ------------------------------------------- */

#define AS(w, c, ...) ((w)->rig.head.session = (c)->session, ASK(w, __VA_ARGS__))

static bool went(struct world *w, int r)
{
    EXPECT(w, r == 0 || r == -CV_STORE_WORKS, "a client got %s", cv_error_name(r));
    return r == 0;
}

static void commits(struct world *w, struct client *c)
{
    uint8_t bytes[256];
    struct buf lengths = {bytes, 0, sizeof(bytes)};
    uint32_t count = 0;
    for (int b = 0; b < 2; b++)
        count += c->dirty[b] && rec_written_length_append(&lengths, &c->grants[b]) == 0;
    if (count)
        went(w, AS(w, c, write_commit, .inode = scene.inode, .handle = c->handle, .valid = COMMIT_SIZE | COMMIT_LENGTHS,
                   .size = c->dirty[1] ? 2 * BLOCK : BLOCK, .lengths = wire_list_of(&lengths, count)));
    c->dirty[0] = c->dirty[1] = false;
}

static bool asks_for_turn(struct world *w, struct client *c, bool want)
{
    commits(w, c);
    went(w, AS(w, c, write_turn, .inode = scene.inode, .want = want));
    c->yielded = !ANSWER(w, write_turn).granted;
    memset(c->grants, 0, sizeof(c->grants));
    return !c->yielded;
}

static void hears(struct world *w, struct client *c)
{
    struct lease_holder *h = leases_holder(&scene.leases, c->session);
    if (c->silent)
        return;
    const struct wire_list notices = wire_list_of(&h->queue, h->queued);
    bool called = false;
    rec_for_each (notice, n, &notices)
        called |= n.kind == NOTICE_WRITE_LEASE;
    h->queue.n = h->queued = 0;
    if (called)
        asks_for_turn(w, c, false);
}

static int asks_to_open(struct world *w, const struct client *c, uint32_t flags)
{
    return AS(w, c, create, .parent = w->root, .name = text_of(scene.name), .mode = 0644, .flags = O_RDWR | flags);
}

/* Its grants outlast a close, as they do while a reader keeps the file open. */
static bool opens(struct world *w, struct client *c, uint32_t flags)
{
    int r = asks_to_open(w, c, flags);
    if ((r == -CV_BUSY || r == -CV_STORE_FIRST) && flags & O_TRUNC) { /* the other has the turn */
        hears(w, c == one ? two : one);
        r = asks_to_open(w, c, flags);
    }
    if (!went(w, r))
        return false;
    const struct msg_create_response *a = &ANSWER(w, create);
    scene.inode = a->attr.inode;
    c->handle = a->handle;
    c->yielded = a->layout.flags & LAYOUT_SHARED;
    uint64_t epochs[2] = {};
    rec_for_each (extent, e, &a->layout.extents)
        epochs[e.block] = e.epoch;
    for (int b = 0; b < 2; b++)
        c->grants[b].epoch = c->grants[b].epoch == epochs[b] ? epochs[b] : 0;
    if (flags & O_TRUNC) {
        scene.disk[0] = scene.disk[1] = 0;
        c->emptied_ns = w->rig.wall_ns;
    }
    return true;
}

static bool writes(struct world *w, struct client *c, uint32_t block)
{
    if (c->yielded && !asks_for_turn(w, c, true))
        return false;
    if (!c->grants[block].epoch) {
        if (!went(w, AS(w, c, write_grant, .inode = scene.inode, .handle = c->handle, .first_block = block, .count = 1,
                        .flags = scene.disk[block] ? GRANT_IN_PLACE : 0)))
            return false;
        rec_for_each (extent, e, &ANSWER(w, write_grant).layout.extents)
            c->grants[block] = (struct rec_written_length){block, e.version, e.epoch, BLOCK};
    }
    scene.disk[block] = ++w->next_block;
    c->dirty[block] = true;
    return true;
}

static void finalizes(struct world *w, struct client *c)
{
    commits(w, c);
    went(w, AS(w, c, write_commit, .inode = scene.inode, .handle = c->handle, .finalize = COMMIT_FINALIZES));
}

static void closes(struct world *w, struct client *c)
{
    finalizes(w, c);
    went(w, AS(w, c, close, .inode = scene.inode, .handle = c->handle));
    c->handle = c->emptied_ns = 0;
}

/* As a close with --rw does, before it gives its handle back. */
static uint64_t hurries(struct world *w, struct client *c)
{
    finalizes(w, c);
    c->emptied_ns = 0;
    went(w, AS(w, c, writeback_wait, .inode = scene.inode, .flags = WRITEBACK_HURRY, .handle = c->handle));
    return ANSWER(w, writeback_wait).hurried_ns;
}

static bool is_saved(struct world *w, const struct client *c, uint64_t hurried_ns)
{
    went(w, AS(w, c, writeback_wait, .inode = scene.inode, .hurried_ns = hurried_ns));
    return ANSWER(w, writeback_wait).done;
}

/* --- the worker -------------------------------------------------------------------------------------------------- */

static bool uploading(const struct world *w)
{
    return w->tasks[0].phase == GIVEN;
}

static void task_finish(struct world *w)
{
    while (w->tasks[0].phase != FREE)
        task_advance(w, &w->tasks[0]);
}

static void takes(struct world *w)
{
    if (uploading(w))
        return;
    worker_take(w, 1);
    if (!uploading(w) || w->tasks[0].flags & WRITEBACK_CHECK || w->tasks[0].report.step != WRITEBACK_UPLOAD)
        return task_finish(w);
    scene.upload = (struct upload){};
    rec_for_each (writeback_task, t, &ANSWER(w, writeback_take).tasks)
        memcpy(scene.upload.state, scene.disk, t.size / BLOCK * sizeof(scene.disk[0]));
    const bool was_sealed_empty = tally(w).generation && !scene.upload.state[0] &&
                                  row_of(w, w->tasks[0].report.inode).step_version_ns < w->tasks[0].report.task_id;
    each_of (c, scene.clients)
        EXPECT(w,
               was_sealed_empty || !c->emptied_ns ||
                   w->rig.wall_ns + WRITEBACK_MS >= c->emptied_ns + MAX_DIRTY_AGE_MS * WRITEBACK_MS,
               "an upload began inside a cp");
}

/* Returns whether the upload goes on. */
static bool reports(struct world *w)
{
    struct task *t = w->tasks;
    t->report.outcome = WRITEBACK_RUNNING;
    t->lease_ns = w->rig.wall_ns + FENCE_NS;
    went(w, ask(w, MSG_writeback_report, &t->report));
    if (!ANSWER(w, writeback_report).changed)
        return true;
    scene.spoiled++;
    task_answered(t, WRITEBACK_NOT_DONE, 0);
    task_finish(w);
    return false;
}

static void copies(struct world *w)
{
    const struct msg_writeback_report_response *a = &ANSWER(w, writeback_report);
    if (!uploading(w) || !reports(w) || scene.no_space)
        return;
    for (uint64_t b = a->wanted_first; b < a->wanted_end; b++) {
        scene.copies += !scene.upload.copied[b];
        scene.upload.cow[b] = scene.upload.copied[b] ? scene.upload.cow[b] : scene.disk[b];
        scene.upload.copied[b] = true;
    }
    w->tasks[0].report.copied_first = a->wanted_first;
    w->tasks[0].report.copied_end = a->wanted_end;
}

static void sends_a_block(struct world *w)
{
    struct upload *up = &scene.upload;
    uint32_t *object = w->tasks[0].object.blocks;
    if (!uploading(w))
        return;
    const uint32_t b = up->next++;
    object[b] = !up->state[b] ? 0 : up->copied[b] ? up->cow[b] : scene.disk[b];
    w->tasks[0].report.read_bytes += BLOCK;
    if (!reports(w) || up->next < 2)
        return;
    EXPECT(w, memcmp(object, up->state, sizeof(up->state)) == 0, "the object mixes two states");
    scene.arrived++;
    task_finish(w);
}

static void sends_all(struct world *w)
{
    while (uploading(w))
        sends_a_block(w);
}

/* All goes on for 100 ms, but the line to the bucket stands still. */
static void moment(struct world *w)
{
    tick(w, 100);
    takes(w);
    each_of (c, scene.clients)
        hears(w, c);
    copies(w);
}

#define UNTIL(w, condition)                                                                                            \
    for (int moments = 0; !(condition); moments++, moment(w))                                                          \
    EXPECT(w, moments < 150, "waits for ever")

/* --- stories ----------------------------------------------------------------------------------------------------- */

static void writes_all(struct world *w, struct client *c)
{
    UNTIL(w, writes(w, c, 0));
    UNTIL(w, writes(w, c, 1));
}

static void (*plot)(struct world *w);

/* Client one has written the file, and has it open. In the end, the bucket has what the disks have. */
static void framed(struct world *w)
{
    one->session = w->rig.head.session;
    DO(w, session_open, .host = TEXT("two"), .program = TEXT("test"));
    two->session = ANSWER(w, session_open).session;
    lead(w);
    opens(w, one, 0);
    writes_all(w, one);
    commits(w, one);
    plot(w);
    each_of (c, scene.clients)
        if (c->handle)
            closes(w, c);
    UNTIL(w, (sends_all(w), !tally(w).queued));
    const struct thing *o = find(w->bucket, scene.name);
    EXPECT(w, o && memcmp(o->blocks, scene.disk, sizeof(scene.disk)) == 0, "the last state has not arrived");
    check_no_rows(w);
}

static void scene_reset(void)
{
    leases_fini(&scene.leases);
    scene = (struct scene){.name = scene.name};
    ck_ok(leases_init(&scene.leases, 1000, leases_due));
}

static const char *run(void (*story)(struct world *), uint8_t mode, enum mutant m, uint64_t seed)
{
    scene = (struct scene){.name = seed % 2 ? "model" : "latest"};
    ck_ok(leases_init(&scene.leases, 1000, leases_due));
    world_reset = scene_reset;
    plot = story;
    mutant = m;
    const char *why = play(framed, seed, mode);
    leases_fini(&scene.leases);
    return why;
}

/* It passes for a plain file and for a marker, and the mutant fails it in this way. */
#define RULE(name, mode, bug, failure)                                                                                 \
    static void name##_story(struct world *w);                                                                         \
    TEST(name)                                                                                                         \
    {                                                                                                                  \
        ck_assert_str_eq(run(name##_story, mode, NONE, 1), "");                                                        \
        ck_assert_str_eq(run(name##_story, mode, NONE, 2), "");                                                        \
        ck_assert_str_eq(run(name##_story, mode, bug, 1), failure);                                                    \
    }                                                                                                                  \
    static void name##_story(struct world *w)

#define MIXES "the object mixes two states"
#define LOST  "the held state has not arrived"

static void arrives(struct world *w)
{
    sends_all(w);
    EXPECT(w, scene.arrived && !scene.spoiled, LOST);
}

static void is_given_up(struct world *w)
{
    sends_all(w);
    EXPECT(w, !scene.arrived && scene.spoiled, "the upload went on");
}

RULE(an_upload_waits_until_writers_have_yielded, ATTACHMENT_FS, ignores_writers, MIXES)
{
    UNTIL(w, uploading(w));
    UNTIL(w, writes(w, one, 1));
    arrives(w);
    EXPECT(w, scene.copies == 1, "a block was copied that nobody changed");
}

RULE(a_hold_outlives_the_leader, ATTACHMENT_FS, never_holds, LOST)
{
    UNTIL(w, uploading(w));
    UNTIL(w, writes(w, one, 0));
    fail_over(w);
    UNTIL(w, writes(w, one, 1));
    arrives(w);
}

RULE(an_upload_waits_for_a_silent_writer, ATTACHMENT_FS, ignores_silent, MIXES)
{
    one->silent = true;
    for (int n = 0; n < 120; n++)
        moment(w);
    one->silent = false;
    writes_all(w, one);
    UNTIL(w, uploading(w));
    arrives(w);
}

RULE(a_writer_that_the_new_leader_did_not_know_ends_the_upload, ATTACHMENT_CACHE, old_grant_passes, MIXES)
{
    finalizes(w, one);
    one->silent = true;
    fail_over(w);
    UNTIL(w, uploading(w));
    one->silent = false;
    reassert(w, one);
    writes_all(w, one);
    commits(w, one);
    is_given_up(w);
}

static void cp_without_a_pause(struct world *w)
{
    for (int n = 0; n < 100; n++) {
        closes(w, one);
        UNTIL(w, opens(w, one, O_TRUNC));
        if (n == 50)
            fail_over(w);
        for (uint32_t b = 0; b < 2; b++) {
            moment(w);
            UNTIL(w, writes(w, one, b));
            commits(w, one);
            moment(w);
        }
        sends_a_block(w);
    }
    const bool is_large_marker =
        tally(w).generation && strcmp(scene.name, "latest") == 0; /* it goes exactly or not at all */
    EXPECT(w, scene.arrived >= 3 || is_large_marker, "versions do not keep arriving");
}

RULE(no_upload_begins_inside_a_cp, ATTACHMENT_FS, uploads_emptied, "an upload began inside a cp")
{
    cp_without_a_pause(w);
}

RULE(versions_keep_arriving_from_a_loop_of_cp, ATTACHMENT_FS, truncation_overtakes, "versions do not keep arriving")
{
    cp_without_a_pause(w);
}

RULE(an_emptied_file_that_stays_open_arrives_after_max_dirty_age, ATTACHMENT_FS, uploads_emptied,
     "an upload began inside a cp")
{
    tick(w, 5000);
    closes(w, one);
    opens(w, one, O_TRUNC);
    UNTIL(w, (writes(w, one, 0), commits(w, one), uploading(w)));
    arrives(w);
}

RULE(a_close_saves_its_own_state_while_the_next_cp_runs, ATTACHMENT_CACHE, change_does_not_wait, MIXES)
{
    const uint64_t hurried_ns = hurries(w, one);
    const uint32_t own = scene.disk[1];
    UNTIL(w, opens(w, two, O_TRUNC));
    writes_all(w, two);
    arrives(w);
    EXPECT(w, is_saved(w, one, hurried_ns) && find(w->bucket, scene.name)->blocks[1] == own, "the close still waits");
}

RULE(a_close_whose_state_is_gone_waits_for_the_next_closed_one, ATTACHMENT_CACHE, any_close_saves,
     "an upload began inside a cp")
{
    opens(w, two, O_TRUNC);
    const uint64_t hurried_ns = hurries(w, one);
    moment(w);
    writes_all(w, two);
    EXPECT(w, !is_saved(w, one, hurried_ns), "it did not wait");
    hurries(w, two);
    UNTIL(w, (sends_all(w), is_saved(w, one, hurried_ns)));
}

RULE(a_close_does_not_upload_the_half_that_another_program_has_rewritten, ATTACHMENT_CACHE, any_close_saves,
     "an upload began inside a cp")
{
    opens(w, two, O_TRUNC);
    UNTIL(w, writes(w, two, 0));
    commits(w, two);
    const uint64_t hurried_ns = hurries(w, one);
    for (int n = 0; n < 10; n++)
        moment(w);
    writes_all(w, two);
    hurries(w, two);
    UNTIL(w, (sends_all(w), is_saved(w, one, hurried_ns)));
}

static void one_slot(struct world *w)
{
    tick(w, MAX_DIRTY_AGE_MS);
    DO(w, mknod, .parent = w->root, .name = TEXT("other"), .mode = S_IFREG | 0644);
    tick(w, 1500);
    worker_take(w, 1);
    EXPECT(w, !uploading(w), "a younger file took the slot while the writer yielded");
    UNTIL(w, uploading(w));
    arrives(w);
    work(w);
}

TEST(a_busy_file_keeps_its_slot_while_its_writer_yields)
{
    ck_assert_str_eq(run(one_slot, ATTACHMENT_CACHE, NONE, 1), "");
}

static void emptier_rests(struct world *w)
{
    opens(w, two, O_TRUNC);
    two->emptied_ns = 0;
    const uint64_t hurried_ns = hurries(w, one);
    UNTIL(w, (sends_all(w), is_saved(w, one, hurried_ns)));
    EXPECT(w, w->rig.wall_ns < hurried_ns + (MAX_DIRTY_AGE_MS - 1000) * WRITEBACK_MS, "it waited for max_dirty_age");
}

TEST(a_close_does_not_wait_for_a_program_that_has_emptied_the_file_and_rests)
{
    ck_assert_str_eq(run(emptier_rests, ATTACHMENT_CACHE, NONE, 1), "");
}

static void returns_to_a_backlog(struct world *w)
{
    const struct rec_attr attr = ANSWER(w, write_commit).attr;
    const struct rec_write_base base = {attr.version + 1, attr.ctime_ns};
    closes(w, one);
    struct registry_row *attachment = registry_find(&w->rig.m->attachments, w->attachment);
    attachment->writeback.max_dirty_bytes = 1;
    attachment->hint_ns = w->rig.wall_ns; /* uploads make progress */
    EXPECT(w, AS(w, one, open, .inode = scene.inode, .flags = O_RDWR) == -CV_TOO_MUCH_UNSAVED, "nothing is delayed");
    EXPECT(w, AS(w, one, open, .inode = scene.inode, .flags = O_RDWR, .base = base) == 0, "its writes have no handle");
    one->handle = ANSWER(w, open).handle;
}

TEST(too_much_unsaved_data_delays_no_open_that_replaces_the_handle_of_uncommitted_writes)
{
    ck_assert_str_eq(run(returns_to_a_backlog, ATTACHMENT_FS, NONE, 1), "");
}

RULE(without_room_a_writer_waits_while_the_upload_makes_progress, ATTACHMENT_FS, never_holds, "it did not wait")
{
    scene.no_space = true;
    UNTIL(w, uploading(w));
    for (int n = 0; n < 300; n++, moment(w)) {
        w->tasks[0].report.read_bytes += n % 50 == 0;
        EXPECT(w, !writes(w, one, 0), "it did not wait");
    }
    arrives(w);
    EXPECT(w, writes(w, one, 0), "it still waits");
}

RULE(a_writer_does_not_wait_for_an_upload_that_is_stuck, ATTACHMENT_FS, waits_for_ever, "waits for ever")
{
    scene.no_space = true;
    UNTIL(w, uploading(w));
    UNTIL(w, writes(w, one, 0));
    is_given_up(w);
}

RULE(a_truncation_ends_the_upload_while_uploads_are_paused, ATTACHMENT_FS, drop_is_forgotten, MIXES)
{
    scene.no_space = true;
    UNTIL(w, uploading(w));
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_PAUSE);
    EXPECT(w, opens(w, two, O_TRUNC), "it waits");
    is_given_up(w);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RESUME);
}

/* --- the simulation ---------------------------------------------------------------------------------------------- */

/* Programs do not empty or save a file under each other's hands: no state of it would be whole. */
static void client_acts(struct world *w, struct client *c, const struct client *other)
{
    const uint32_t what = prng_below(&w->prng, 12);
    if (!c->handle)
        opens(w, c, what < 6 && !other->handle ? O_TRUNC : 0);
    else if (what < 3)
        closes(w, c);
    else if (what == 3)
        commits(w, c);
    else if (what == 4 && !other->emptied_ns)
        hurries(w, c);
    else
        writes(w, c, scene.disk[0] ? what % 2 : 0);
}

static void anything(struct world *w)
{
    for (int step = 0; step < 1000; step++) {
        const uint32_t what = prng_below(&w->prng, 200), who = prng_below(&w->prng, 2);
        if (what < 80)
            client_acts(w, &scene.clients[who], &scene.clients[!who]);
        else if (what < 110)
            hears(w, &scene.clients[who]);
        else if (what < 130)
            takes(w);
        else if (what < 160)
            copies(w);
        else if (what < 166)
            sends_a_block(w);
        else if (what < 197)
            tick(w, prng_below(&w->prng, 700));
        else if (what == 197)
            scene.no_space = who;
        else if (what == 198)
            fail_over(w);
        else
            w->tasks[0].phase = FREE; /* its worker dies */
    }
}

static uint8_t mode_of(uint64_t seed)
{
    return seed % 4 < 2 ? ATTACHMENT_FS : ATTACHMENT_CACHE;
}

TEST(every_object_is_one_state_whatever_writers_do)
{
    const uint64_t seeds = amount_from("WRITEBACK_SEEDS", 30);
    uint64_t arrived = 0, copied = 0;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        const char *why = run(anything, mode_of(seed), NONE, seed);
        ck_assert_msg(!*why, "seed %" PRIu64 ": %s", seed, why);
        arrived += scene.arrived;
        copied += scene.copies;
    }
    ck_assert_uint_gt(arrived, 2 * seeds);
    ck_assert_uint_gt(copied, seeds);
}

TEST(the_simulation_catches_mutants)
{
    static const enum mutant all[] = {ignores_writers, change_does_not_wait, drop_is_forgotten, uploads_emptied};
    each_of (m, all)
        for (uint64_t seed = 1; !*run(anything, mode_of(seed), *m, seed); seed++)
            ck_assert_msg(seed < 300, "mutant %d survives", *m);
}
