/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replicas in a seeded simulation (replica_world.h): writers overwrite, append, sync, yield and die; readers follow
 * each step; requests get lost or come late;
 * workers go down, drain, lose their power or a block; the leader changes; and a copy runs through all of that. This
 * file compiles the leader's rules and the worker's copy with their mutants, and each mutant must be caught.
 * REPLICA_SEEDS=n runs more seeds; REPLICA_TRACE=seed prints the state after each step.
 */
static enum mutant {
    SOUND,
    last_goes_stale,
    rows_not_noted,
    fsync_leaves_earlier,
    power_cut_ignored,
    new_leader_copies,
    copy_keeps_version,
    copy_ignores_writers,
    copy_keeps_grants,
    end_ignores_epoch,
    end_ignores_marks,
    min_epoch_of_grant,
    copy_not_synced,
    copy_empties_replica,
    renewal_keeps_epoch,
    overwrite_not_said, /* these are the writer's */
    answer_before_mark,
    renewal_before_commit,
    fsync_without_mark,
    yield_keeps_grants,
    interrupted_served, /* these are the worker's */
    sync_ignores_boot,
    sums_keep_epoch,
    grants_end_with_handle, /* these need WIDE_SEEDS */
    fence_not_told,
    sync_names_nothing,
    read_makes_contact,
    read_ignores_version,
    read_ignores_length,
    MUTANTS
} mutant;
#define REPLICA_MUTANT(name) (mutant == (name))
// NOLINTBEGIN(bugprone-suspicious-include)
#include "mutated/meta/meta_replica.c"
#include "mutated/meta/table/meta_session.c"
#include "mutated/meta/op/meta_op_content.c"
#include "mutated/meta/op/meta_op_copy.c"
#include "mutated/meta/op/meta_op_replica.c"
#include "mutated/worker/repair/copy_block.c"
// NOLINTEND(bugprone-suspicious-include)

#include "master/core/master_ack.h"
#include "tests/unit/amount.h"
#include "tests/unit/meta/replica_world.h"

#define STEPS 300
#define SEEDS 400
/* From here on, writers also change descriptors, ask ahead and outlive their session, and replicas shrink. That makes
 * the races of a copy too rare, so the lower seeds do without. */
#define WIDE_SEEDS 1000000

/* ---- the writer, as client/write does it ---- */

static void writer_open(struct world *w)
{
    ck_ok(SEND(&w->rig, open, .inode = w->inode, .flags = O_RDWR));
    w->writer = (struct writer){.handle = w->rig.q.response.open.handle, .has_turn = true};
}

/* A new leader refuses the handle until it has heard of it. */
static void writer_reassert(struct world *w)
{
    struct buf list cleanup(buf_fini) = {};
    if (!w->unreported)
        return;
    if (w->writer.handle)
        ck_ok(rec_held_handle_append(&list, &(struct rec_held_handle){w->writer.handle, w->inode, O_RDWR}));
    ck_ok(SEND(&w->rig, reassert, .handles = wire_list_of(&list, w->writer.handle != 0), .done = 1));
    leases_renew(&w->leases, w->rig.head.session, LISTENS_FILES, w, 1);
    if (w->writer.handle && !w->writer.has_turn)
        ck_ok(SEND(&w->rig, write_turn, .inode = w->inode));
    w->unreported = false;
}

static void writer_commit(struct world *w)
{
    for (uint32_t k = 0; k < BLOCKS; k++) {
        struct granted *g = &w->writer.blocks[k];
        struct buf list cleanup(buf_fini) = {};
        if (!g->dirty)
            continue;
        const struct rec_written_length length = {k, g->block.version, g->block.epoch, g->length,
                                                  0, g->min_epoch,     g->failed};
        ck_ok(rec_written_length_append(&list, &length));
        int r = SEND(&w->rig, write_commit, .inode = w->inode, .handle = w->writer.handle, .valid = COMMIT_LENGTHS,
                     .lengths = wire_list_of(&list, 1));
        require(w, r == 0, "what was acknowledged can be committed");
        g->dirty = g->failed = false;
    }
}

static bool is_late(const struct writer *writer, uint32_t k)
{
    const struct granted *g = &writer->blocks[k];
    bool late = false;
    for (uint32_t i = 0; i < g->count; i++)
        late |= writer->late[k][g->replicas[i]] == g->block.version;
    return late;
}

static bool writer_grant(struct world *w, uint32_t k, bool overwrites)
{
    struct granted *g = &w->writer.blocks[k];
    const bool renews = is_late(&w->writer, k);
    if (renews && mutant != renewal_before_commit)
        writer_commit(w);
    if (SEND(&w->rig, write_grant, .inode = w->inode, .handle = w->writer.handle, .first_block = k, .count = 1,
             .flags = (overwrites && mutant != overwrite_not_said ? GRANT_OVERWRITE : 0) | (renews ? GRANT_RENEW : 0)) <
        0)
        return false;
    bool carries = false;
    rec_for_each (extent, e, &w->rig.q.response.write_grant.layout.extents)
        carries |= e.block == k && e.before && e.before == g->block.epoch;
    const struct meta_extent row = row_of(w, k);
    if (carries && g->unsynced == g->block.version)
        g->unsynced = row.version;
    if (renews) /* it carries its writes over. They bring the committed length to the workers, as readers do with workers of 0.3 */
        memset(w->writer.late[k], 0, sizeof(w->writer.late[k]));
    else if (g->block.version != row.version && !carries)
        *g = (struct granted){.length = row.valid_length, .unsynced = g->unsynced};
    g->block = block_of(w, k, &row);
    if (!renews) {
        g->block.valid_length = g->length;
        g->block.min_epoch = max(row.min_epoch, g->min_epoch);
    }
    g->count = row.replica_count;
    memcpy(g->replicas, row.replicas, sizeof(g->replicas));
    return true;
}

/* failed: a bit for each worker. Returns whether the master has agreed. */
static bool mark(struct world *w, unsigned failed, const uint64_t named[BLOCKS], uint8_t flags)
{
    struct buf blocks cleanup(buf_fini) = {};
    uint64_t ids[WORKERS];
    uint8_t packed[8 * META_REPLICAS_MAX];
    uint32_t n = 0, count = 0;
    for (uint64_t id = 1; id <= WORKERS; id++)
        if (failed >> id & 1)
            ids[n++] = id;
    for (uint32_t k = 0; k < BLOCKS; k++)
        count += named[k] && rec_stale_block_append(&blocks, &(struct rec_stale_block){k, named[k]}) == 0;
    ck_ok(SEND(&w->rig, replica_stale, .inode = w->inode, .workers = workers_pack(ids, n, packed),
               .blocks = wire_list_of(&blocks, count), .flags = flags));
    bool refused = w->rig.q.response.replica_stale.refused;
    for (uint32_t k = 0; !refused && k < BLOCKS; k++)
        for (uint32_t i = 0; named[k] && i < n; i++)
            workers_remove(w->writer.blocks[k].replicas, &w->writer.blocks[k].count, ids[i]);
    return !refused;
}

/* dies: before it has seen the answers. */
static void writer_write(struct world *w, bool dies)
{
    uint32_t k = pick(w, BLOCKS);
    struct granted *g = &w->writer.blocks[k];
    uint32_t length = g->block.version ? g->length : row_of(w, k).valid_length;
    uint32_t at = length < BYTES && (!length || pick(w, 2)) ? length : pick(w, length);
    if (g->failed && !is_late(&w->writer, k)) /* a byte of unknown fate is not written again before the master knows */
        writer_commit(w);
    if ((!g->block.version || (at < length && !g->block.unsettled)) && !writer_grant(w, k, at < length))
        return;
    if (is_late(&w->writer, k) && !writer_grant(w, k, at < length))
        return;
    struct write m = {g->block, at, (uint8_t)(++w->values)};
    unsigned failed = 0, done = 0;
    byte_tried(w, k, at, m.value, at == length);
    for (uint32_t i = 0; i < g->count; i++) {
        uint64_t id = g->replicas[i];
        bool ok = reaches(w, id) && worker_write(w, id, &m) == 0 && !is_lost(w);
        if (!ok && !pick(w, 3))
            worker_of(w, id)->late = m;
        if (ok && !w->writer.boots[id])
            w->writer.boots[id] = worker_of(w, id)->boot;
        if (!ok)
            w->writer.late[k][id] = g->block.version;
        done += ok;
        failed |= (unsigned)!ok << id;
    }
    if (dies)
        return;
    uint64_t named[BLOCKS] = {};
    named[k] = g->block.version;
    g->dirty = true;
    if (!done || (failed && mutant != answer_before_mark && !mark(w, failed, named, 0))) {
        g->failed = true;
        return;
    }
    g->length = max(g->length, at + 1);
    g->min_epoch = g->block.version;
    g->unsynced = g->unsynced ? g->unsynced : g->block.version;
    byte_acknowledged(w, k, at, m.value);
}

/* A replica silently loses its last byte, or falls back to an older version. Returns its worker; 0: none did. */
static uint64_t spoil_replica(struct world *w, uint32_t k)
{
    const struct granted *g = &w->writer.blocks[k];
    const uint64_t id = g->unsynced && g->min_epoch > 1 ? g->replicas[pick(w, g->count)] : 0;
    if (!id || !has_witness(w, k, id, false))
        return 0;
    struct worker *worker = worker_of(w, id);
    struct image *i = &worker->now[k];
    i->bytes[g->length - 1] = 0;
    if (pick(w, 2))
        i->length = min(i->length, g->length - 1);
    else
        i->version = min(i->version, g->min_epoch - 1);
    worker->behind[k] = true;
    check_reads(w);
    return id;
}

static int sync_named(struct world *w, uint64_t id)
{
    int r = worker_sync(w, id, w->writer.boots[id], true);
    for (uint32_t k = 0; r == 0 && k < BLOCKS && mutant != sync_names_nothing; k++) {
        const struct granted *g = &w->writer.blocks[k];
        const struct image *i = &worker_of(w, id)->now[k];
        if (g->unsynced && workers_have(g->replicas, g->count, id) &&
            (i->version < g->min_epoch || i->length < g->length))
            r = -CV_WRITES_LOST;
    }
    return r;
}

static void writer_sync(struct world *w)
{
    uint64_t named[BLOCKS];
    unsigned asked = 0, failed = 0;
    uint8_t flags = STALE_UNSYNCED;
    writer_commit(w);
    const uint64_t spoiled = !w->wide || pick(w, 4) ? 0 : spoil_replica(w, 0);
    for (uint32_t k = 0; k < BLOCKS; k++) {
        const struct meta_extent row = row_of(w, k);
        named[k] = w->writer.blocks[k].unsynced;
        for (uint32_t i = 0; i < row.replica_count; i++)
            asked |= 1u << row.replicas[i];
    }
    for (uint64_t id = 1; id <= WORKERS; id++) {
        int r = !(asked >> id & 1) ? 0 : reaches(w, id) ? sync_named(w, id) : -CV_UNREACHABLE;
        failed |= (unsigned)(r < 0) << id;
        flags |= r == -CV_WRITES_LOST ? STALE_REBOOTED : 0;
    }
    if (spoiled) {
        require(w, (failed | ~asked) >> spoiled & 1, "a replica that has less refuses the sync");
        lose_block(worker_of(w, spoiled), 0);
    }
    if (failed && mutant != fsync_without_mark && !mark(w, failed, named, flags))
        return;
    memset(w->writer.boots, 0, sizeof(w->writer.boots));
    for (uint32_t k = 0; k < BLOCKS; k++) {
        w->writer.blocks[k].unsynced = 0;
        check_synced(w, k);
    }
}

static void writer_yield(struct world *w)
{
    writer_commit(w);
    ck_ok(SEND(&w->rig, write_turn, .inode = w->inode));
    w->writer.has_turn = false;
    for (uint32_t k = 0; k < BLOCKS && mutant != yield_keeps_grants; k++)
        w->writer.blocks[k] = (struct granted){.unsynced = w->writer.blocks[k].unsynced};
}

static void writer_close(struct world *w)
{
    ck_ok(SEND(&w->rig, close, .inode = w->inode, .handle = w->writer.handle));
    w->writer = (struct writer){};
}

static void writer_change_descriptor(struct world *w)
{
    const uint64_t first = w->writer.handle;
    ck_ok(SEND(&w->rig, open, .inode = w->inode, .flags = O_RDWR));
    w->writer.handle = w->rig.q.response.open.handle;
    ck_ok(SEND(&w->rig, close, .inode = w->inode, .handle = first));
}

/* It is stopped until its session has ended, and then overwrites a byte. No reader may see that. */
static void writer_outlive_session(struct world *w)
{
    const struct granted g = w->writer.blocks[pick(w, BLOCKS)];
    ck_ok(rig_inner(&w->rig, META_OP_end_session, w->rig.head.session));
    rig_commit(&w->rig);
    for (meta_request_reset(&w->rig.q); meta_next_inner(w->rig.m, &w->rig.q); meta_request_reset(&w->rig.q))
        ck_ok(rig_run(&w->rig, &w->rig.q));
    for (uint32_t i = 0; i < g.count; i++)
        worker_write(w, g.replicas[i], &(struct write){g.block, 0, (uint8_t)++w->values});
    rig_open_session(&w->rig, 0);
    leases_renew(&w->leases, w->rig.head.session, LISTENS_FILES, w, 1);
    w->writer = (struct writer){};
}

static void writer_step(struct world *w)
{
    uint32_t what = pick(w, w->wide ? 19 : 16);
    writer_reassert(w);
    if (!w->writer.handle)
        return writer_open(w);
    if (what == 0) {
        writer_commit(w);
        writer_close(w);
    } else if (!w->writer.has_turn) {
        ck_ok(SEND(&w->rig, write_turn, .inode = w->inode, .want = 1));
        w->writer.has_turn = w->rig.q.response.write_turn.granted;
    } else if (what == 1) {
        writer_write(w, true);
        writer_close(w);
    } else if (what < 5) {
        writer_yield(w);
    } else if (what < 7) {
        writer_sync(w);
    } else if (what < 9) {
        writer_commit(w);
    } else if (what == 16) {
        writer_change_descriptor(w);
    } else if (what == 17) {
        writer_grant(w, pick(w, BLOCKS), false); /* as for a write that is still to come */
    } else if (what == 18 && !w->writer.outlived_leader && !pick(w, 2)) {
        writer_outlive_session(w);
    } else {
        writer_write(w, false);
    }
}

/* ---- the copy ---- */

static void step(struct world *w);

static int ask_worker(void *arg, uint64_t id, uint16_t type, const void *message, const void *data, uint32_t n,
                      struct buf *answer)
{
    struct world *w = arg;
    while (!w->calm && pick(w, 2))
        step(w);
    return reaches(w, id) ? worker_answer(w, id, type, message, data, n, answer) : -CV_UNREACHABLE;
}

/* Returns the blocks that need repair, a bit each. */
static unsigned scan(struct world *w)
{
    unsigned needy = 0;
    ck_ok(SEND(&w->rig, repair_scan, .inode = w->inode, .one_file = 1));
    rec_for_each (repair_row, row, &w->rig.q.response.repair_scan.rows)
        needy |= (unsigned)(row.state != REPAIR_UNREACHABLE) << row.index;
    return needy;
}

static void copy_one(struct world *w, uint32_t k)
{
    struct buf list cleanup(buf_fini) = {}, plans cleanup(buf_fini) = {};
    struct rec_copy_plan plan;
    struct copy_outcome o;
    const uint32_t replicas = row_of(w, k).replica_count;
    ck_ok(rec_block_id_append(&list, &(struct rec_block_id){w->inode, k}));
    ck_ok(SEND(&w->rig, copy_begin, .blocks = wire_list_of(&list, 1)));
    struct wire_list answer = w->rig.q.response.copy_begin.plans;
    if (!answer.count)
        return;
    ck_ok(buf_append(&plans, answer.p, answer.bytes));
    answer = wire_list_of(&plans, 1);
    ck_assert(wire_list_next(rec_copy_plan_desc(), &answer, &plan));
    require(w, row_of(w, k).replica_count == replicas, "only the end of a copy takes a replica away");
    copy_block_sync(copy_block_write(&(struct copy_peers){ask_worker, w}, &plan, &o));
    while (!w->calm && pick(w, 3))
        step(w);
    const struct rec_copy_result result = {
        w->inode, k, plan.block.version, plan.replicas, {(char *)o.equal, o.equal_bytes}};
    list.n = 0;
    ck_ok(rec_copy_result_append(&list, &result));
    ck_ok(SEND(&w->rig, copy_end, .results = wire_list_of(&list, 1)));
    if (w->rig.q.response.copy_end.done) {
        copies_done++;
        check_copied(w, k);
    }
}

static void repair_step(struct world *w)
{
    unsigned needy = scan(w);
    require(w, !needy || w->noted, "the leader knows of each row that needs repair");
    w->noted = needy != 0;
    if (!needy || w->copying == 2) /* a second one takes over from a runner that seems dead */
        return;
    w->copying++;
    copy_one(w, needy == 3 ? pick(w, BLOCKS) : needy >> 1);
    w->copying--;
}

/* ---- a history ---- */

static void step(struct world *w)
{
    uint32_t what = pick(w, 20);
    if (w->broken)
        return;
    if (what < 10)
        writer_step(w);
    else if (what < 13)
        repair_step(w);
    else if (what < 15)
        worker_step(w, 1 + pick(w, WORKERS));
    else if (what < 17)
        w->rig.wall_ns += pick(w, 2) ? PAUSE_NS : REST_NS;
    else if (what < 19)
        trouble(w, 1 + pick(w, WORKERS));
    else if (!pick(w, 4))
        failover(w);
    check_reads(w);
    if (tracing)
        trace(w, what);
}

static const char *simulate(uint64_t seed)
{
    struct world world, *w = &world;
    world_init(w, seed);
    w->wide = seed >= WIDE_SEEDS;
    tracing = !mutant && getenv("REPLICA_TRACE") && strtoull(getenv("REPLICA_TRACE"), NULL, 10) == seed;
    for (int i = 0; i < STEPS && !w->broken; i++)
        step(w);
    w->calm = true;
    writer_reassert(w);
    writer_commit(w);
    if (w->writer.handle)
        writer_close(w);
    for (uint64_t id = 1; id <= WORKERS; id++)
        worker_recover(w, id);
    for (int i = 0; i < 20 && !w->broken; i++)
        repair_step(w);
    unsigned needy = w->broken ? 0 : scan(w);
    for (uint32_t k = 0; k < BLOCKS; k++)
        require(w, !(needy >> k & 1) || w->forfeit[k], "in the end all is repaired");
    check_reads(w);
    check_all_there(w);
    world_fini(w);
    return w->broken;
}

TEST_TIMEOUT(no_replica_shows_old_bytes_and_all_is_repaired, 300)
{
    uint64_t seeds = amount_from("REPLICA_SEEDS", SEEDS);
    for (uint64_t n = 1; n <= seeds + seeds / 2; n++) {
        const uint64_t seed = n <= seeds ? n : WIDE_SEEDS + n - seeds;
        const char *broken = simulate(seed);
        ck_assert_msg(!broken, "seed %llu: %s", (unsigned long long)seed, broken);
    }
    ck_assert_uint_gt(copies_done, seeds * 3);
}

TEST(a_reader_does_not_give_up_a_replica_for_one_that_is_down)
{
    struct world world, *w = &world;
    mutant = SOUND;
    world_init(w, 1);
    w->calm = true;
    writer_open(w);
    ck_assert(writer_grant(w, 0, true));
    writer_write(w, false);
    writer_commit(w);
    const struct meta_extent row = row_of(w, 0);
    const uint64_t named[BLOCKS] = {row.version};
    ck_assert_uint_eq(row.replica_count, 2);
    worker_of(w, row.replicas[1])->down = true;
    ck_assert(!mark(w, 1u << row.replicas[0], named, STALE_READ));
    ck_assert_uint_eq(row_of(w, 0).replica_count, 2);
    worker_of(w, row.replicas[1])->down = false;
    ck_assert(mark(w, 1u << row.replicas[0], named, STALE_READ));
    ck_assert_uint_eq(row_of(w, 0).replicas[0], row.replicas[1]);
    world_fini(w);
}

static struct meta_extent written_row(struct world *w, bool unsettled)
{
    mutant = SOUND;
    world_init(w, 1);
    w->calm = true;
    writer_open(w);
    ck_assert(writer_grant(w, 0, unsettled));
    writer_write(w, false);
    writer_commit(w);
    const struct meta_extent row = row_of(w, 0);
    ck_assert_uint_eq(row.replica_count, 2);
    ck_assert_uint_eq(!!(row.flags & EXTENT_UNSETTLED), unsettled);
    return row;
}

static void mark_with_read_only_key(struct world *w, uint64_t worker, uint8_t flags)
{
    struct buf blocks cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    uint8_t packed[8 * META_REPLICAS_MAX];
    ck_ok(rec_stale_block_append(&blocks, &(struct rec_stale_block){}));
    const struct msg_replica_stale m = {w->rig.head, w->inode, workers_pack(&worker, 1, packed),
                                        wire_list_of(&blocks, 1), flags};
    ck_ok(msg_replica_stale_encode(&m, &body));
    meta_request_reset(&w->rig.q);
    ck_ok(meta_request_decode(&w->rig.q, MSG_replica_stale, body.p, body.n));
    w->rig.q.rights.read_only = true;
    ck_ok(rig_run(&w->rig, &w->rig.q));
}

TEST(a_key_that_cannot_write_only_leaves_the_first_replica_of_an_unsettled_row)
{
    for (unsigned i = 0; i < 8; i++) {
        const bool unsettled = i & 1, first = i & 2, reads = i & 4;
        struct world world, *w = &world;
        const struct meta_extent row = written_row(w, unsettled);
        mark_with_read_only_key(w, row.replicas[!first], reads ? STALE_READ : 0);
        ck_assert_uint_eq(row_of(w, 0).replica_count, unsettled && first && reads ? 1 : 2);
        world_fini(w);
    }
}

TEST(another_first_replica_of_an_unsettled_row_is_a_change_of_the_file)
{
    for (unsigned i = 0; i < 4; i++) {
        const bool unsettled = i & 1, first = i & 2;
        struct world world, *w = &world;
        const struct meta_extent row = written_row(w, unsettled);
        const uint64_t named[BLOCKS] = {row.version}, version = w->rig.q.response.layout.attr.version;
        ck_assert(mark(w, 1u << row.replicas[!first], named, 0));
        ck_assert_uint_eq(row_of(w, 0).replica_count, 1);
        ck_assert_uint_eq(w->rig.q.response.layout.attr.version, version + (unsettled && first));
        world_fini(w);
    }
}

TEST(a_commit_that_reports_a_failed_write_unsettles_the_row)
{
    struct world world, *w = &world;
    written_row(w, false);
    w->writer.blocks[0].dirty = w->writer.blocks[0].failed = true;
    writer_commit(w);
    ck_assert_uint_eq(row_of(w, 0).flags, EXTENT_UNSETTLED);
    world_fini(w);
}

TEST(a_flag_and_a_mark_wait_for_a_majority_in_every_mode_and_for_who_has_the_file_open)
{
    for (int marks = 0; marks < 2; marks++) {
        struct world world, *w = &world;
        const struct meta_extent row = written_row(w, false);
        const uint64_t named[BLOCKS] = {row.version};
        const struct rec_op_head writer = w->rig.head;
        rig_open_session(&w->rig, 0);
        leases_renew(&w->leases, w->rig.head.session, LISTENS_FILES, w, 1);
        ck_ok(SEND(&w->rig, open, .inode = w->inode, .flags = O_RDONLY));
        w->rig.head = writer;
        w->rig.sequence = 1000;
        if (marks)
            ck_assert(mark(w, 1u << row.replicas[1], named, 0));
        else
            ck_ok(SEND(&w->rig, write_grant, .inode = w->inode, .handle = w->writer.handle, .count = 1,
                       .flags = GRANT_OVERWRITE));
        ck_assert_int_eq(master_ack_mode(&w->rig.q, ACK_APPLIED, true), ACK_QUORUM);
        ck_assert(!leases_settled(&w->leases, &w->rig.q.barrier, 1));
        ck_assert_uint_eq(row_of(w, 0).epoch, row.epoch);
        world_fini(w);
    }
}

static uint8_t verdict(struct world *w, uint64_t worker, uint64_t epoch)
{
    struct buf list cleanup(buf_fini) = {};
    ck_ok(rec_held_block_append(&list, &(struct rec_held_block){w->inode, 0, epoch, epoch}));
    ck_ok(SEND(&w->rig, blocks_check, .worker = worker, .blocks = wire_list_of(&list, 1)));
    return (uint8_t)w->rig.q.response.blocks_check.verdicts.p[0];
}

TEST(a_sweep_keeps_a_stale_replica_and_the_target_of_a_copy)
{
    struct world world, *w = &world;
    struct buf list cleanup(buf_fini) = {};
    const struct meta_extent row = written_row(w, false);
    const uint64_t named[BLOCKS] = {row.version};
    ck_assert(mark(w, 1u << row.replicas[1], named, 0));
    writer_close(w);
    ck_ok(rec_block_id_append(&list, &(struct rec_block_id){w->inode, 0}));
    ck_ok(SEND(&w->rig, copy_begin, .blocks = wire_list_of(&list, 1)));
    ck_assert_uint_eq(verdict(w, row.replicas[1], row.epoch), BLOCK_KEEP);
    ck_assert_uint_eq(verdict(w, WORKERS, row_of(w, 0).epoch), BLOCK_KEEP);
    ck_assert_uint_eq(verdict(w, WORKERS, row.epoch), BLOCK_DROP);
    world_fini(w);
}

TEST_TIMEOUT(each_mutant_is_caught, 300)
{
    for (enum mutant m = SOUND + 1; m < MUTANTS; m++) {
        const char *broken;
        uint64_t seed = m < grants_end_with_handle ? 1 : WIDE_SEEDS;
        if (m == end_ignores_marks) /* no earlier seed catches it; UNIT_VERBOSE=1 prints the seeds */
            seed = 2541;
        for (mutant = m; !(broken = simulate(seed)); seed++)
            ck_assert_msg(seed % WIDE_SEEDS < 5000, "mutant %d lives", m);
        if (getenv("UNIT_VERBOSE"))
            fprintf(stderr, "mutant %d, seed %llu: %s\n", m, (unsigned long long)seed, broken);
        mutant = SOUND;
        ck_assert_msg(!simulate(seed), "seed %llu fails without a mutant", (unsigned long long)seed);
    }
}
