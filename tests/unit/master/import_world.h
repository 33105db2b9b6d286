/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The real namespace, import and S3 client around a simulated bucket. Only the apply thread, the network loop and the
 * client's retries are stand-ins. Each answer is judged by the invariants of docs/internals/listings.md.
 */
#pragma once

#include <stdarg.h>

#include "base/log.h"
#include "master/attachments/master_attachments.h"
#include "master/core/master_request.h"
#include "master/import/master_import_core.h"
#include "master/import/master_import_internal.h"
#include "tests/unit/master/import_bucket.h"
#include "tests/unit/meta/meta_forgetter.h"
#include "ufs/web/ufs_web.h"
#include "wire/objects.h"
#include "wire/prefix_page.h"
#include "base/bytes.h"

#define PROGRAMS_MAX 32
#define RECOVERY_NS  (45 * NS_PER_S) /* after an outage: a silent request, a pause, and a probe */

static enum mutant {
    NONE,
    slow_is_down,
    never_down,
    stale_not_counted,
    retry_has_new_start,
    progress_not_told,
    waiter_not_awaited,
    twice_as_old,
    fixed_margin,
    nothing_swept,
    forgets_during_listing,
    MUTANTS
} mutant;

enum act {
    STAT,
    OPEN,
    SCAN,
    GLOB,
    MAKE,
    REMOVE
}; /* GLOB scans the names that differ from its key only in the last byte */

/* A program makes one call by path after the other, as a mount does: a look-up of the directory, and then what it wants
 * there. */
struct program {
    struct meta_request q;
    struct master_import_wait wait;
    struct loop_timer timer;
    struct buf body;
    bool busy, stale, waited;
    enum act act;
    struct key *key;
    uint64_t directory; /* 0: not found yet */
    uint64_t act_ns, call_ns, deadline_ns, sequence;
    uint32_t job_names;
    char after[24];
    uint32_t next; /* of a scan: the first key that it has not passed */
    int result;
    void (*then)(struct program *p);
};

static struct {
    struct rig rig;
    struct master_core core;
    struct master_ufs *ufs;
    char held[256][sizeof(uint64_t)]; /* the directories in the mount's kernel, as le64 */
    struct master_import_core *sink;
    struct master_import *import;
    struct program programs[PROGRAMS_MAX];
    uint64_t top, staleness_ns, timeout_ns, job_ns;
    uint64_t outage_ns, outage_end_ns; /* the last one; its end is UINT64_MAX while it lasts */
    uint64_t stale_responses, waits, errors;
    struct loop_timer forgetter;
    uint64_t forget_after_ns, forgotten;
    char violation[300];
} world;

__attribute__((format(printf, 2, 3))) static void expect(bool holds, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (!holds && !*world.violation)
        vsnprintf(world.violation, sizeof(world.violation), format, args);
    va_end(args);
}

/* ---- mutants ---- */

/* NOLINTBEGIN(bugprone-reserved-identifier) */
WRAPS(master_ufs_is_down);
WRAPS(master_ufs_count_stale);
WRAPS(web_back_off);
WRAPS(fresh_judge);
WRAPS(import_seen_has);
WRAPS(master_applier_add_home);
WRAPS(master_applier_push);
/* NOLINTEND(bugprone-reserved-identifier) */

bool WRAP(master_ufs_is_down)(struct master_ufs *u, uint32_t attachment)
{
    for (const struct program *p = world.programs; mutant == slow_is_down && p < world.programs + PROGRAMS_MAX; p++)
        if (p->busy && sim.now > p->call_ns + 5 * NS_PER_S)
            return true;
    return REAL(master_ufs_is_down)(u, attachment) && mutant != never_down;
}

void WRAP(master_ufs_count_stale)(struct master_ufs *u, uint32_t attachment)
{
    if (mutant != stale_not_counted)
        REAL(master_ufs_count_stale)(u, attachment);
}

bool WRAP(web_back_off)(struct ufs_op *op, unsigned *attempts, uint32_t least_ms, struct loop_timer *timer)
{
    op->watch = mutant == waiter_not_awaited ? NULL : op->watch;
    return REAL(web_back_off)(op, attempts, least_ms, timer);
}

struct fresh_verdict WRAP(fresh_judge)(struct fresh_facts f)
{
    f.allowed_ns *= mutant == twice_as_old ? 2 : 1;
    f.took_ns = mutant == fixed_margin ? 0 : f.took_ns;
    return REAL(fresh_judge)(f);
}

bool WRAP(import_seen_has)(const struct import_seen *s, struct text name)
{
    return mutant == nothing_swept || REAL(import_seen_has)(s, name);
}

/* ---- the apply thread ---- */

struct entry {
    struct loop_timer timer;
    struct master_request *q;
};

static void write_entry(struct loop_timer *timer)
{
    struct entry *e cleanup(freep) = container_of(timer, struct entry, timer);
    struct master_request *q = e->q;
    world.rig.wall_ns = clock_wall_ns();
    if (!world.core.leading)
        q->meta.error = -CV_NOT_LEADER;
    else
        ck_assert_int_eq(rig_run(&world.rig, &q->meta), q->meta.error);
    rig_commit(&world.rig);
    q->job.run = q->home->take_back;
    loop_post(NULL, &q->job);
}

int WRAP(master_applier_add_home)(struct master_applier *s, struct master_home *home)
{
    return 0;
}

int WRAP(master_applier_push)(struct master_applier *s, struct master_chain *chain)
{
    for (struct master_request *q = chain->first; q; q = take(q->next)) {
        struct entry *e = calloc(1, sizeof(*e));
        e->q = q;
        sim_after(&e->timer, 2, write_entry);
    }
    return 0;
}

/* ---- judging ---- */

static struct text directory_of(const struct key *k)
{
    return (struct text){k->text, (uint32_t)strcspn(k->text, "/")};
}

static const char *name_of(const struct key *k)
{
    return strchr(k->text, '/') + 1;
}

static uint64_t since_ns(const struct program *p)
{
    return p->stale ? 0 : p->act_ns - min(world.staleness_ns, p->act_ns);
}

static bool met_outage(const struct program *p)
{
    return world.outage_ns && (world.outage_end_ns == UINT64_MAX || p->act_ns < world.outage_end_ns + RECOVERY_NS);
}

static void end_act(struct program *p, int result)
{
    const bool is_error = result < 0 && result != -ENOENT && result != -EEXIST;
    const bool was_denied = bucket.denied || (met_outage(p) && result == -CV_UFS_FAILED && bucket.outage == DENIES);
    const bool used_its_time = sim.now + 3 * NS_PER_S >= p->call_ns + world.timeout_ns;
    expect(!is_error || was_denied || (met_outage(p) && used_its_time),
           "%s: %s after %llu ms, and the store was not away for so long", p->key->text, cv_error_name(result),
           (sim.now - p->act_ns) / NS_PER_MS);
    expect(!p->stale || met_outage(p), "%s: an old answer, while the store responds", p->key->text);
    world.errors += is_error;
    world.waits += p->waited;
    p->result = result;
    p->busy = false;
    if (p->then)
        p->then(p);
}

static bool is_scanned(const struct program *p, const struct key *k)
{
    return p->act == GLOB ? strncmp(k->text, p->key->text, strlen(p->key->text) - 1) == 0
                          : text_equal(directory_of(k), directory_of(p->key));
}

/* The scan has passed the keys before `name`. NULL: all of its directory. */
static void pass_keys(struct program *p, const struct text *name)
{
    for (; p->next < bucket.count && is_scanned(p, &bucket.keys[p->next]); p->next++) {
        const struct key *k = &bucket.keys[p->next];
        if (name && text_equal(text_of(name_of(k)), *name)) {
            p->next++;
            return expect(key_had(k, UINT32_MAX, since_ns(p)), "a scan has %s, which was gone", k->text);
        }
        expect(key_had(k, 0, since_ns(p)), "a scan lacks %s", k->text);
    }
    expect(!name, "a scan has a name twice, or one that never was");
}

static void hold(uint64_t directory)
{
    unsigned i = 0;
    while (get_le64(world.held[i]) && get_le64(world.held[i]) != directory)
        i++;
    assert(i + 1 < array_size(world.held));
    put_le64(world.held[i], directory);
}

static void begin_call(struct program *p);

static void take_answer(struct program *p, int r)
{
    const union meta_response *a = &p->q.response;
    if (r == 0 && !p->directory) {
        p->directory = a->lookup.attr.inode;
        hold(p->directory);
        return begin_call(p);
    }
    if (!p->directory || p->act == SCAN || p->act == GLOB)
        expect(r != -ENOENT, "%s: its directory is missing", p->key->text);
    if (r == 0 && (p->act == SCAN || p->act == GLOB)) {
        rec_for_each (dir_entry, e, &a->readdir.entries) {
            pass_keys(p, &e.name);
            snprintf(p->after, sizeof(p->after), TEXT_FMT, TEXT_ARG(e.name));
        }
        if (!a->readdir.end)
            return begin_call(p);
        pass_keys(p, NULL);
    } else if (p->act == MAKE || p->act == REMOVE) {
        const bool was_there = p->act == MAKE ? r == -EEXIST : r == 0;
        if (r == 0 || r == -EEXIST || r == -ENOENT)
            expect(was_there == (version_of(p->key) != 0), "%s: a change here was undone", p->key->text);
        if (r == 0)
            p->key->changes[p->key->count++] = (struct change){sim.now, p->act == MAKE ? UINT32_MAX : 0};
    } else if (r == 0 || r == -ENOENT) {
        const uint32_t version = r < 0 ? 0 : (uint32_t)a->lookup.attr.size ?: UINT32_MAX;
        expect(key_had(p->key, version, since_ns(p)), "%s: version %u is too old", p->key->text, version);
    }
    end_act(p, r);
}

/* ---- the network loop and the client ---- */

static void send_call(struct loop_timer *timer);
static void wait_ended(struct loop_job *job);

static void run_request(struct program *p, uint64_t received_ns)
{
    world.rig.wall_ns = clock_wall_ns();
    const int r = rig_run(&world.rig, &p->q);
    rig_commit(&world.rig);
    if (r == -CV_BUSY)
        return sim_after(&p->timer, 20, send_call);
    if (r != -CV_NOT_LISTED) {
        if (p->q.expiring.directory)
            master_import_used(world.import, &p->q.expiring, world.core.leading);
        return take_answer(p, r);
    }
    p->waited = true;
    p->wait = master_import_wait_of(&p->q, received_ns);
    p->wait.term = world.core.leading;
    p->wait.deadline_ns = p->deadline_ns;
    p->wait.job.run = wait_ended;
    p->timer.at_ns = received_ns;
    master_import_want(world.import, &p->wait);
}

static void wait_ended(struct loop_job *job)
{
    struct program *p = container_of(job, struct program, wait.job);
    const int r = world.core.leading ? master_import_outcome(world.import, &p->wait, &p->q) : -CV_NOT_LEADER;
    if (r == -CV_STORE_WORKS && mutant != progress_not_told)
        p->deadline_ns = sim.now + world.timeout_ns;
    const bool of_prefix = p->wait.result == -EINPROGRESS || p->wait.result == -ERANGE;
    if (r == 0 && p->wait.result < 0 && p->wait.result != -ENOENT && !of_prefix) {
        p->stale = true;
        world.stale_responses++;
    }
    if (r == 0)
        run_request(p, p->timer.at_ns);
    else if (r == -CV_STORE_WORKS || r == -CV_BUSY || r == -CV_NOT_LEADER || r == -CV_STOPPING)
        sim_after(&p->timer, 3, send_call);
    else
        end_act(p, r);
}

static void send_call(struct loop_timer *timer)
{
    struct program *p = container_of(timer, struct program, timer);
    if (sim.now >= p->deadline_ns)
        return end_act(p, -CV_DEADLINE);
    if (!world.core.leading)
        return sim_after(timer, 20, send_call);
    struct rec_op_head head = {.session = world.rig.head.session,
                               .flags = OP_PATIENT,
                               .age_ns = mutant == retry_has_new_start ? 1 : sim.now - p->call_ns + 1};
    const struct text name = p->directory ? text_of(name_of(p->key)) : directory_of(p->key);
    const uint64_t parent = p->directory ?: world.top;
    const enum act act = p->directory ? p->act : STAT;
    head.flags |= act == OPEN ? OP_WANTS_FILE : 0;
    if (world.job_ns) {
        head.flags |= OP_FRESH | 1 << OP_AGE_SHIFT;
        head.job_ms = (uint32_t)((p->call_ns - world.job_ns) / NS_PER_MS);
        head.job_names = p->job_names;
    }
    if (act >= MAKE) {
        head.slot = (uint32_t)(p - world.programs) + 1;
        head.sequence = p->sequence;
    }
    const uint32_t flags = strchr(p->after, 0xff) ? READDIR_ATTR | READDIR_PREFIX : 0;
    const bool lists = act == SCAN || act == GLOB;
    const uint16_t type = lists ? MSG_readdir : act == MAKE ? MSG_mknod : act == REMOVE ? MSG_unlink : MSG_lookup;
    const union meta_message m =
        lists           ? (union meta_message){.readdir = {head, parent, text_of(p->after), 500, .flags = flags}}
        : act == MAKE   ? (union meta_message){.mknod = {head, parent, name, S_IFREG | 0644}}
        : act == REMOVE ? (union meta_message){.unlink = {head, parent, name}}
                        : (union meta_message){.lookup = {head, parent, name}};
    p->body.n = 0;
    ck_ok(wire_encode(message_desc(type), &m, &p->body));
    meta_request_reset(&p->q);
    ck_ok(meta_request_decode(&p->q, type, p->body.p, p->body.n));
    p->q.as_of_ns = sim.now;
    p->q.quorum = true;
    run_request(p, sim.now);
}

static void begin_call(struct program *p)
{
    p->call_ns = sim.now;
    p->deadline_ns = sim.now + world.timeout_ns;
    p->sequence += p->directory && p->act >= MAKE;
    sim_after(&p->timer, 0, send_call);
}

static void begin_act(struct program *p, enum act act, struct key *key)
{
    char first[24];
    ck_assert(key && !p->busy);
    snprintf(first, sizeof(first), TEXT_FMT "/", TEXT_ARG(directory_of(key)));
    p->after[0] = '\0';
    if (act == GLOB) {
        const int n = (int)strlen(name_of(key)) - 2;
        snprintf(first, sizeof(first), "%.*s", (int)strlen(key->text) - 1, key->text);
        snprintf(p->after, sizeof(p->after), "%.*s%c\xff", n, name_of(key), name_of(key)[n] - 1);
    }
    p->act = act;
    p->key = key;
    p->next = key_seek(first);
    p->act_ns = sim.now;
    p->directory = 0;
    p->busy = true;
    p->stale = p->waited = false;
    begin_call(p);
}

/* Until no program has a call. */
static void world_settle(void)
{
    const uint64_t until_ns = sim.now + 1800 * NS_PER_S;
    for (struct program *p = world.programs; p < world.programs + PROGRAMS_MAX; p++)
        while (p->busy && !*world.violation)
            expect(sim_step(until_ns), "%s: the call does not end", p->key->text);
}

/* ---- the bound on names: it is 0, so all that may go does ---- */

/* The mount's kernel keeps each directory that it has looked up, and no file. */
static void respond_as_mount(void)
{
    ck_ok(SEND(&world.rig, held_directories));
    const uint64_t stamp = world.rig.q.response.held_directories.stamp;
    ck_ok(SEND(&world.rig, held_directories, .stamp = stamp, .held = {world.held[0], sizeof(world.held)}));
}

static void forget_names(struct loop_timer *timer)
{
    if (world.core.leading) {
        world.rig.wall_ns = clock_wall_ns();
        meta_allow_purge(world.rig.m);
        respond_as_mount();
        meta_forget_tick(world.rig.m, sim.now, 0, world.forget_after_ns);
        const _Atomic uint16_t *listings = master_import_listings(world.import);
        world.forgotten += forgetter_pass(&world.rig, mutant == forgets_during_listing ? NULL : listings).forgotten;
    }
    sim_after(timer, (uint32_t)(world.forget_after_ns / NS_PER_MS / 2), forget_names);
}

/* Programs keep the inode of their directory between calls, so their session has to be a mount's. */
static void world_forget_after(uint32_t ms)
{
    meta_forget_tick(world.rig.m, sim.now, 0, 0);
    ck_ok(SEND(&world.rig, session_open, .mount_point = TEXT("/mnt")));
    world.rig.head.session = world.rig.q.response.session_open.session;
    rig_commit(&world.rig);
    world.forget_after_ns = ms * NS_PER_MS;
    forget_names(&world.forgetter);
}

/* ---- life ---- */

static void begin_import(void)
{
    const struct master_import_sink sink = master_import_core_sink(world.sink);
    world.core.meta = world.rig.m;
    world.core.leading = world.rig.epoch;
    ck_ok(master_import_new(world.ufs, &sink, &world.import));
}

static void end_import(void)
{
    world.core.leading = 0;
    master_import_stop(world.import);
    while (world.import->active || world.import->waiting || sim.first)
        ck_assert(sim_step(UINT64_MAX));
    sim_pass(5); /* bookmarks leave the apply thread */
    world.import = master_import_free(world.import);
}

/* The next leader has the rows, and nothing else. */
static void world_fail_over(void)
{
    end_import();
    rig_flush(&world.rig);
    rig_crash(&world.rig, world.rig.log_count);
    begin_import();
}

static void set_outage(enum outage outage)
{
    world.outage_ns = outage ? sim.now : world.outage_ns;
    world.outage_end_ns = outage ? UINT64_MAX : sim.now;
    bucket.outage = outage;
}

struct setting {
    uint64_t seed;
    uint32_t staleness_s, timeout_s; /* timeout 0: 30 */
    uint32_t fresh_slots;
    bool is_fs;
    const char *param, *value; /* one more; may be NULL */
};

static void world_begin(struct setting s)
{
    char staleness[20];
    struct buf params cleanup(buf_fini) = {};
    sim_begin(s.seed);
    log_set_level(LOG_LEVEL_ERROR);
    bucket = (typeof(bucket)){.page_keys = 1000, .page_ms = 150, .head_ms = 20};
    list_init(&bucket.exchanges);
    memset(&world, 0, sizeof(world));
    world.staleness_ns = s.is_fs ? 0 : s.staleness_s * NS_PER_S;
    world.timeout_ns = (s.timeout_s ?: 30) * NS_PER_S;
    rig_init(&world.rig, &(struct meta_options){.fresh_slots = s.fresh_slots});
    snprintf(staleness, sizeof(staleness), "%us", s.staleness_s);
    const char *const pairs[][2] = {{"endpoint", "http://bucket.invalid"},
                                    {"region", "r"},
                                    {"access_key", "a"},
                                    {"secret_key", "s"},
                                    {s.is_fs ? "attributes" : "max_staleness", s.is_fs ? "none" : staleness},
                                    {s.param, s.value}};
    uint32_t count = 0;
    for (; count < array_size(pairs) && pairs[count][0]; count++)
        ck_ok(rec_attachment_param_append(
            &params, &(struct rec_attachment_param){text_of(pairs[count][0]), text_of(pairs[count][1])}));
    ck_ok(SEND(&world.rig, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .path = TEXT("/m"),
               .uri = TEXT("s3://data"), .mode = s.is_fs ? ATTACHMENT_FS : ATTACHMENT_CACHE,
               .flags = s.is_fs ? ATTACHMENT_WRITEBACK : 0, .params = wire_list_of(&params, count)));
    world.top = world.rig.q.response.attachment_add.attr.inode;
    rig_commit(&world.rig);
    world.core.base = world.rig.base;
    pthread_rwlock_init(&world.core.lock, NULL);
    ck_ok(master_ufs_new(LOOP_EPOLL, &world.ufs));
    master_ufs_set_describe(world.ufs, master_attachments_describe, &world.core);
    ck_ok(master_ufs_start(world.ufs));
    ck_ok(master_import_core_new(&world.core, NULL, master_ufs_loop(world.ufs), &world.sink));
    begin_import();
    for (struct program *p = world.programs; p < world.programs + PROGRAMS_MAX; p++)
        meta_request_init(&p->q);
}

/* Returns the first violation, or "". */
static const char *world_end(void)
{
    struct master_ufs_stats stats;
    master_ufs_get_stats(world.ufs, &stats);
    expect(stats.stale_responses == world.stale_responses, "old answers were not counted");
    for (struct program *p = world.programs; p < world.programs + PROGRAMS_MAX; p++)
        p->then = NULL;
    loop_timer_stop(NULL, &world.forgetter);
    end_import();
    master_ufs_stop(world.ufs);
    master_ufs_free(world.ufs);
    master_import_core_free(world.sink);
    for (struct program *p = world.programs; p < world.programs + PROGRAMS_MAX; p++) {
        meta_request_fini(&p->q);
        buf_fini(&p->body);
    }
    rig_fini(&world.rig);
    free(bucket.keys);
    sim.now = 0;
    return world.violation;
}
