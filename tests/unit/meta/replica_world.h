/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The world of test_replica_sim.c: the real namespace, one file of tiny blocks, workers that are models of the block
 * store, and what each byte may be.
 *
 * A power cut takes what was not synced. If that worker becomes the only replica, nobody has promised more than the
 * last fsync:
 * the block is forfeit, and may give errors and older bytes from then on.
 */
#pragma once

#include <fcntl.h>

#include "meta/table/meta_leases.h"
#include "tests/unit/meta/meta_rig.h"
#include "mutated/worker/request/worker_compare.h"

#define WORKERS 4
#define BLOCKS  2
#define BYTES   4

struct image {
    uint64_t version; /* 0: there is no such block */
    uint32_t length;
    uint8_t bytes[BYTES];
    bool torn; /* it knows that it has lost bytes */
};

struct write {
    struct rec_block block;
    uint32_t at;
    uint8_t value;
};

struct worker {
    struct image now[BLOCKS], disk[BLOCKS];
    bool interrupted[BLOCKS], missing[BLOCKS]; /* to be reported */
    bool behind[BLOCKS];                       /* it has lost acknowledged writes, and no copy has mended that */
    bool down, drains;
    uint64_t boot;
    struct write late;
};

struct granted {
    struct rec_block block;
    uint64_t replicas[META_REPLICAS_MAX], min_epoch, unsynced;
    uint32_t count, length;
    bool dirty, failed;
};

struct writer {
    uint64_t handle, boots[WORKERS + 1];
    uint64_t late[BLOCKS][WORKERS + 1]; /* the version under which that worker has not answered a write */
    bool has_turn;
    bool outlived_leader; /* which knew its grants */
    struct granted blocks[BLOCKS];
};

struct world {
    struct rig rig;
    struct leases leases;
    struct prng prng;
    struct worker workers[WORKERS];
    struct writer writer;
    uint64_t inode;
    uint32_t wanted, values, copying;
    bool may_be[BLOCKS][BYTES][256]; /* the last value that was acknowledged, and all that have failed since */
    bool forfeit[BLOCKS], noted, unreported, calm;
    uint64_t fenced_from, fenced_to; /* the last fence that the workers got */
    bool wide;                       /* WIDE_SEEDS */
    const char *broken;
};

static uint64_t copies_done;
static bool tracing;

static void require(struct world *w, bool holds, const char *what)
{
    if (!holds && !w->broken)
        w->broken = what;
}

static uint32_t pick(struct world *w, uint32_t n)
{
    return (uint32_t)prng_below(&w->prng, n);
}

static struct worker *worker_of(struct world *w, uint64_t id)
{
    return &w->workers[id - 1];
}

static bool is_lost(struct world *w)
{
    return !w->calm && !pick(w, 12);
}

static bool reaches(struct world *w, uint64_t id)
{
    return !worker_of(w, id)->down && !is_lost(w);
}

/* ---- the leader ---- */

static uint32_t on_wanted(void *arg)
{
    return ((struct world *)arg)->wanted;
}

static unsigned on_state(void *arg, uint64_t id)
{
    const struct worker *k = worker_of(arg, id);
    return META_WORKER_IN | (k->down ? 0 : META_WORKER_UP | META_WORKER_REPAIRS) | (k->drains ? META_WORKER_DRAINS : 0);
}

static void offer(struct world *w, struct meta_spread *s, uint64_t id)
{
    if (s->count < s->wanted && !worker_of(w, id)->down && !worker_of(w, id)->drains &&
        !workers_have(s->workers, s->count, id) && !workers_have(s->avoid, s->avoid_count, id))
        s->workers[s->count++] = id;
}

static void on_spread(void *arg, struct meta_spread *s)
{
    for (uint32_t i = 0; i < s->preferred_count; i++)
        offer(arg, s, s->preferred[i]);
    for (uint64_t i = 0; i < WORKERS; i++)
        offer(arg, s, 1 + (i + s->block) % WORKERS);
}

static uint32_t on_place(void *arg, uint64_t inode, uint32_t block, uint64_t near, uint32_t most, uint64_t *ret)
{
    struct meta_spread s = {.block = block, .wanted = 1};
    on_spread(arg, &s);
    ret[0] = s.workers[0];
    return s.count;
}

static void on_noted(void *arg, uint64_t inode)
{
    ((struct world *)arg)->noted = true;
}

static struct leases *leases_lock(void *arg, uint64_t *ret_now_ns)
{
    *ret_now_ns = 1;
    return arg;
}

static void leases_unlock(void *arg)
{
}

static void leases_due(struct lease_holder *h, bool urgent)
{
}

static void on_effect(void *arg, const struct meta_effect *e)
{
    struct world *w = arg;
    if (e->kind != META_EFFECT_FENCED || REPLICA_MUTANT(fence_not_told))
        return;
    w->fenced_from = e->a;
    w->fenced_to = e->epoch;
}

static void lead(struct world *w)
{
    leases_reset(&w->leases, 1);
    meta_on_leases(w->rig.m, &(struct meta_lease_lock){leases_lock, leases_unlock, &w->leases});
    meta_on_effect(w->rig.m, on_effect, w);
    meta_on_place(w->rig.m, on_place, w);
    meta_on_replicas(w->rig.m, &(struct meta_replicas){on_wanted, NULL, on_state, on_spread, on_noted, w});
    w->noted = true; /* it scans */
}

static void failover(struct world *w)
{
    rig_commit(&w->rig);
    rig_crash(&w->rig, w->rig.log_count);
    lead(w);
    w->unreported = w->writer.outlived_leader = true;
}

static void world_init(struct world *w, uint64_t seed)
{
    *w = (struct world){.prng = {seed}, .wanted = 2 + (uint32_t)(seed % 3 == 0)};
    for (uint64_t id = 1; id <= WORKERS; id++)
        worker_of(w, id)->boot = 1;
    rig_init(&w->rig, &(struct meta_options){.fresh_slots = 64}); /* for buckets; each failover clears them */
    ck_ok(leases_init(&w->leases, 1000, leases_due));
    lead(w);
    leases_renew(&w->leases, w->rig.head.session, LISTENS_FILES, w, 1);
    w->inode = make_file(&w->rig, META_ROOT, "f");
}

static void world_fini(struct world *w)
{
    rig_fini(&w->rig);
    leases_fini(&w->leases);
}

/* As a layout shows it. */
static struct meta_extent row_of(struct world *w, uint32_t k)
{
    struct meta_extent row = {};
    ck_ok(SEND(&w->rig, layout, .inode = w->inode));
    rec_for_each (extent, e, &w->rig.q.response.layout.layout.extents) {
        if (e.block != k)
            continue;
        row = (struct meta_extent){.version = e.version,
                                   .epoch = e.epoch,
                                   .valid_length = e.valid_length,
                                   .min_epoch = e.min_epoch,
                                   .flags = e.unsettled ? EXTENT_UNSETTLED : 0};
        row.replica_count = workers_unpack(e.replicas, row.replicas);
    }
    return row;
}

static struct rec_block block_of(const struct world *w, uint32_t k, const struct meta_extent *row)
{
    return (struct rec_block){.inode = w->inode,
                              .index = k,
                              .version = row->version,
                              .epoch = row->epoch,
                              .valid_length = row->valid_length,
                              .min_epoch = row->min_epoch,
                              .unsettled = row->flags != 0};
}

/* ---- workers ---- */

static bool is_interrupted(const struct worker *k, const struct rec_block *b)
{
    return b->unsettled && (k->interrupted[0] || k->interrupted[1]) && !REPLICA_MUTANT(interrupted_served);
}

/* What a reader with this row gets. */
static int worker_read(const struct worker *k, const struct rec_block *b)
{
    const struct image *i = &k->now[b->index];
    const struct worker_held held = {i->version, i->version, i->length, i->version != 0};
    if (is_interrupted(k, b))
        return -CV_NOT_OWNER;
    const enum worker_verdict verdict = worker_compare(&held, b, b->valid_length);
    return verdict == HELD_NEWER ? -CV_STALE_EPOCH : verdict == HELD_LESS || i->torn ? -CV_DATA_DAMAGED : 0;
}

/* A new version cuts off what the request does not count. */
static int contact(const struct worker *k, const struct rec_block *b, struct image *i)
{
    if (is_interrupted(k, b))
        return -CV_NOT_OWNER;
    if (b->version < i->version)
        return -CV_STALE_EPOCH;
    if (b->valid_length && (!i->version || i->version < b->min_epoch))
        return -CV_DATA_DAMAGED;
    if (b->version > i->version) {
        i->torn = b->valid_length && (i->torn || i->length < b->valid_length);
        i->length = b->valid_length;
        i->version = b->version;
    }
    return 0;
}

/* The cut is durable. */
static int touch(struct worker *k, const struct rec_block *b)
{
    struct image *i = &k->now[b->index], *disk = &k->disk[b->index];
    uint64_t before = i->version;
    int r = contact(k, b, i);
    if (i->version != before)
        disk->length = min(disk->length, b->valid_length);
    return r;
}

static int worker_write(struct world *w, uint64_t id, const struct write *m)
{
    struct worker *k = worker_of(w, id);
    struct image *i = &k->now[m->block.index];
    if (w->fenced_from <= m->block.epoch && m->block.epoch <= w->fenced_to)
        return -CV_STALE_EPOCH;
    int r = touch(k, &m->block);
    if (r < 0 || i->torn || m->at > i->length) /* the model has no holes */
        return r < 0 ? r : -CV_DATA_DAMAGED;
    i->bytes[m->at] = m->value;
    i->length = max(i->length, m->at + 1);
    return 0;
}

static int worker_sync(struct world *w, uint64_t id, uint64_t boot, bool replicated)
{
    struct worker *k = worker_of(w, id);
    if (replicated && (k->interrupted[0] || k->interrupted[1]))
        return -CV_NOT_OWNER;
    memcpy(k->disk, k->now, sizeof(k->disk));
    return boot && boot != k->boot && !REPLICA_MUTANT(sync_ignores_boot) ? -CV_WRITES_LOST : 0;
}

static int answer_sums(struct world *w, uint64_t id, const struct msg_block_sums *m, struct buf *answer)
{
    struct image *i = &worker_of(w, id)->now[m->block.index];
    uint8_t sum[8];
    const uint64_t version = i->version;
    int r = m->target && !i->version ? -CV_DATA_DAMAGED : touch(worker_of(w, id), &m->block);
    i->version = REPLICA_MUTANT(sums_keep_epoch) ? version : i->version;
    if (r < 0 && r != -CV_DATA_DAMAGED)
        return r;
    worker_sync(w, id, 0, false);
    put_le64(sum, i->torn || i->length < m->block.valid_length ? SUM_DAMAGED
                                                               : hash_bytes(0, i->bytes, m->block.valid_length));
    return msg_block_sums_response_encode(&(struct msg_block_sums_response){{(char *)sum, r ? 0 : 8}, r < 0}, answer);
}

/* What a copy asks. Its reads and writes cover the whole block. */
static int worker_answer(struct world *w, uint64_t id, uint16_t type, const void *message, const void *data, uint32_t n,
                         struct buf *answer)
{
    struct worker *k = worker_of(w, id);
    if (type == MSG_block_sync)
        return worker_sync(w, id, ((const struct msg_block_sync *)message)->boot, false);
    if (type == MSG_block_sums)
        return answer_sums(w, id, message, answer);
    const struct rec_block *b = message; /* both begin with it */
    struct image *i = &k->now[b->index];
    if (type == MSG_block_read)
        return worker_read(k, b) ?: buf_append(answer, i->bytes, b->valid_length);
    int r = touch(k, b);
    if (r < 0)
        return r;
    ck_assert_uint_eq(type, MSG_block_write);
    *i = (struct image){.version = i->version, .length = max(i->length, n)};
    memcpy(i->bytes, data, n);
    return msg_block_write_response_encode(&(struct msg_block_write_response){.boot = k->boot}, answer);
}

static void report(struct world *w, uint64_t id, uint32_t block, enum replica_cause cause)
{
    struct buf list cleanup(buf_fini) = {};
    ck_ok(rec_lost_block_append(&list, &(struct rec_lost_block){w->inode, block, row_of(w, block).version}));
    const struct msg_replica_report m = {.worker = id, .cause = cause, .blocks = wire_list_of(&list, 1)};
    w->rig.body.n = 0;
    ck_ok(msg_replica_report_encode(&m, &w->rig.body));
    meta_request_reset(&w->rig.q);
    ck_ok(meta_request_decode(&w->rig.q, MSG_replica_report, w->rig.body.p, w->rig.body.n));
    ck_ok(rig_run(&w->rig, &w->rig.q));
}

static bool has_witness(struct world *w, uint32_t block, uint64_t but, bool that_answers)
{
    const struct meta_extent row = row_of(w, block);
    for (uint32_t i = 0; i < row.replica_count; i++) {
        const struct worker *k = worker_of(w, row.replicas[i]);
        if (row.replicas[i] != but && !k->behind[block] && !(that_answers && k->down))
            return true;
    }
    return !row.version;
}

static void worker_step(struct world *w, uint64_t id)
{
    struct worker *k = worker_of(w, id);
    w->noted |= k->down;
    k->down = false;
    if (k->late.block.version)
        worker_write(w, id, &k->late);
    k->late = (struct write){};
    for (uint32_t b = 0; b < BLOCKS; b++) {
        w->forfeit[b] |= k->interrupted[b] && !has_witness(w, b, id, true);
        if (k->interrupted[b] || k->missing[b])
            report(w, id, b, k->interrupted[b] ? REPLICA_INTERRUPTED : REPLICA_MISSING);
        k->interrupted[b] = k->missing[b] = false;
    }
}

/* Its audit finds what it lacks. */
static void worker_recover(struct world *w, uint64_t id)
{
    worker_of(w, id)->drains = false;
    w->noted = true;
    worker_step(w, id);
}

static void cut_power(struct world *w, struct worker *k)
{
    for (uint32_t b = 0; b < BLOCKS; b++) {
        bool unsynced = k->now[b].length != k->disk[b].length || k->now[b].version != k->disk[b].version ||
                        memcmp(k->now[b].bytes, k->disk[b].bytes, BYTES) != 0;
        k->interrupted[b] |= unsynced;
        k->behind[b] |= unsynced;
        k->disk[b].version = k->now[b].version; /* the index got there, the data did not */
        k->disk[b].torn |= k->now[b].torn || k->disk[b].length < k->now[b].length;
        k->disk[b].length = k->now[b].length;
        k->now[b] = k->disk[b];
    }
    k->boot++;
}

static void lose_block(struct worker *k, uint32_t b)
{
    k->now[b] = k->disk[b] = (struct image){};
    k->missing[b] = k->behind[b] = true;
}

static void trouble(struct world *w, uint64_t id)
{
    struct worker *k = worker_of(w, id);
    uint32_t what = pick(w, 8), b = pick(w, BLOCKS);
    if (what < 2) {
        k->down = true;
    } else if (what < 4) {
        cut_power(w, k);
    } else if (what == 4) {
        k->drains = !k->drains;
    } else if (what == 5 && k->now[b].version && has_witness(w, b, id, false)) {
        lose_block(k, b);
    }
    w->noted |= what < 2 || what == 4;
}

/* ---- what must hold ---- */

/* appended: whatever an earlier writer left there is cut off. */
static void byte_tried(struct world *w, uint32_t k, uint32_t at, uint8_t value, bool appended)
{
    if (appended)
        memset(w->may_be[k][at], 0, 256);
    w->may_be[k][at][value] = true;
}

/* An earlier request that has failed may still arrive, and must not undo this one. */
static void byte_acknowledged(struct world *w, uint32_t k, uint32_t at, uint8_t value)
{
    memset(w->may_be[k][at], 0, 256);
    w->may_be[k][at][value] = true;
}

static void check_image(struct world *w, uint32_t k, const struct image *i, uint32_t length, const char *what)
{
    for (uint32_t at = 0; at < length && !w->forfeit[k]; at++)
        require(w, w->may_be[k][at][i->bytes[at]], what);
}

/* A reader asks each replica. */
static void check_reads(struct world *w)
{
    for (uint32_t k = 0; k < BLOCKS; k++) {
        const struct meta_extent row = row_of(w, k);
        const struct rec_block b = block_of(w, k, &row);
        require(w, !row.version || row.replica_count, "a block has a replica");
        w->forfeit[k] |= !has_witness(w, k, 0, false);
        for (uint32_t n = 0; n < row.replica_count && row.valid_length; n++) {
            struct worker *worker = worker_of(w, row.replicas[n]);
            if (REPLICA_MUTANT(read_makes_contact))
                touch(worker, &b);
            int r = worker_read(worker, &b);
            require(w, r != -CV_DATA_DAMAGED || worker->behind[k] || w->forfeit[k],
                    "a replica that has not failed can be read");
            if (r == 0)
                check_image(w, k, &worker->now[k], row.valid_length,
                            "a read shows the last write that was acknowledged");
        }
    }
}

/* After fsync, a power cut may give errors where bytes were appended, but no old bytes. */
static void check_synced(struct world *w, uint32_t k)
{
    const struct meta_extent row = row_of(w, k);
    for (uint32_t n = 0; n < row.replica_count; n++) {
        const struct worker *worker = worker_of(w, row.replicas[n]);
        if (!worker->behind[k] && worker->disk[k].version && !worker->disk[k].torn && row.flags)
            check_image(w, k, &worker->disk[k], min(row.valid_length, worker->disk[k].length),
                        "fsync reaches each replica in sync");
    }
}

static void check_copied(struct world *w, uint32_t k)
{
    const struct meta_extent row = row_of(w, k);
    const struct image *first = NULL;
    for (uint32_t n = 0; n < row.replica_count && row.valid_length; n++) {
        struct worker *worker = worker_of(w, row.replicas[n]);
        const struct image *i = &worker->disk[k];
        if (worker->missing[k] || !i->version)
            continue;
        first = first ? first : i;
        worker->behind[k] = false;
        require(w, !i->torn && i->length >= row.valid_length && memcmp(i->bytes, first->bytes, row.valid_length) == 0,
                "after a copy the disks are equal");
    }
}

static void check_all_there(struct world *w)
{
    for (uint32_t k = 0; k < BLOCKS; k++) {
        const struct meta_extent row = row_of(w, k);
        const struct rec_block b = block_of(w, k, &row);
        for (uint32_t n = 0; n < row.replica_count && row.valid_length && !w->forfeit[k]; n++)
            require(w, worker_read(worker_of(w, row.replicas[n]), &b) == 0, "in the end each replica can be read");
    }
}

/* A line for each block: its row, then each worker's version, bytes and troubles. */
static void trace(struct world *w, uint32_t step)
{
    for (uint32_t k = 0; k < BLOCKS; k++) {
        const struct meta_extent row = row_of(w, k);
        printf("%2u/%u block %u v%u n%u%s%s", step, w->copying, k, (unsigned)row.version, row.valid_length,
               row.flags ? " unsettled" : "", w->forfeit[k] ? " forfeit" : "");
        for (uint64_t id = 1; id <= WORKERS; id++) {
            const struct worker *worker = worker_of(w, id);
            const struct image *i = &worker->now[k];
            printf(" | %sv%u n%u %08x%s%s%s%s", extent_held_by(&row, id) ? "*" : "", (unsigned)i->version, i->length,
                   get_be32(i->bytes), i->torn ? " torn" : "", worker->down ? " down" : "",
                   worker->interrupted[k] ? " cut" : "", worker->behind[k] ? " behind" : "");
        }
        putchar('\n');
    }
    fflush(stdout);
}
