/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that reports this worker's interrupted, damaged and missing replicas to the leader. */
#include "worker/repair/worker_audit.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "wire/replica.h"
#include "worker/block/write/block_interrupted.h"

struct worker_audit {
    struct copy_thread thread;
    struct worker_core *core;
    _Atomic bool requested;
    bool running;
    struct rec_block_id at;
    /* losses: the counts of lost blocks and of changes of the volumes when the audit began, packed into one value.
     * missing: how many missing blocks the audit has found. */
    uint64_t losses, missing;
};

static int report(struct worker_audit *a, enum replica_cause cause, const struct rec_lost_block *blocks, uint32_t count)
{
    struct buf list cleanup(buf_fini) = {};
    int r = 0;
    for (uint32_t i = 0; r == 0 && i < count; i++)
        r = rec_lost_block_append(&list, &blocks[i]);
    const struct msg_replica_report m = {a->core->worker, cause, wire_list_of(&list, count)};
    if (r == 0 && count)
        r = copy_thread_call(&a->thread, MSG_replica_report, &m, NULL);
    return r;
}

/* ---- power cuts and damage -------------------------------------------------------------------------------------- */

struct interrupted {
    struct block_key keys[REPLICA_BATCH_MAX];
    uint32_t count;
};

static int find_interrupted(struct block_store *s, void *arg)
{
    struct interrupted *i = arg;
    i->count = block_interrupted_list(s, i->keys, REPLICA_BATCH_MAX);
    return i->count > 0;
}

static int end_interrupted(struct block_store *s, void *arg)
{
    const struct interrupted *i = arg;
    return block_interrupted_end(s, i->keys, i->count);
}

static int report_interrupted(struct worker_audit *a)
{
    struct rec_lost_block blocks[REPLICA_BATCH_MAX];
    struct interrupted i;
    int r;
    while ((r = worker_volumes_each(a->core->volumes, find_interrupted, &i)) > 0) {
        for (uint32_t k = 0; k < i.count; k++)
            blocks[k] = (struct rec_lost_block){i.keys[k].inode, i.keys[k].index};
        r = report(a, REPLICA_INTERRUPTED, blocks, i.count);
        if (r < 0 || (r = worker_volumes_each(a->core->volumes, end_interrupted, &i)) < 0)
            break;
    }
    return r;
}

static int report_damaged(struct worker_audit *a)
{
    struct rec_lost_block blocks[REPLICA_BATCH_MAX];
    int r = 0;
    for (uint32_t n; r == 0 && (n = worker_lost_take_suspects(&a->core->lost, blocks, REPLICA_BATCH_MAX));) {
        r = report(a, REPLICA_DAMAGED, blocks, n);
        for (uint32_t i = 0; r < 0 && i < n; i++)
            worker_lost_suspect(&a->core->lost, blocks[i]);
    }
    return r;
}

/* ---- the audit -------------------------------------------------------------------------------------------------- */

/* Returns 1 if this worker lacks a replica that the leader lists for it, else 0. A block that was granted but never
 * written need not be here. */
static int is_missing(struct worker_audit *a, const struct rec_block *b)
{
    struct block_info info;
    if (b->valid_length <= b->base_length && !b->min_epoch)
        return 0;
    int r =
        worker_volumes_walk(a->core->volumes, &(struct block_cursor){b->inode, b->index, .one_file = true}, &info, 1);
    if (r <= 0 || info.index != b->index)
        return r < 0 ? r : 1;
    return info.lost || (info.dirty ? info.version < b->min_epoch : info.version < b->version);
}

static int audit_page(struct worker_audit *a)
{
    struct buf response cleanup(buf_fini) = {};
    struct rec_lost_block missing[REPLICA_BATCH_MAX];
    struct msg_replica_list_response page;
    uint32_t n = 0;
    int r = copy_thread_call(&a->thread, MSG_replica_list,
                             &(struct msg_replica_list){a->core->worker, a->at.inode, a->at.index}, &response);
    if (r < 0 || (r = msg_replica_list_response_decode(response.p, response.n, &page)) < 0)
        return r;
    rec_for_each (block, b, &page.blocks) {
        const bool awaited = worker_volumes_await_disk(a->core->volumes); /* the disk may return during the check */
        if (r < 0 || (r = is_missing(a, &b)) <= 0)
            continue;
        missing[n] = (struct rec_lost_block){b.inode, b.index, b.version};
        if (!awaited && !worker_volumes_await_disk(a->core->volumes))
            worker_lost_report(&a->core->lost, missing[n]); /* report the block, in case this was its only replica */
        n++;
        a->missing++;
        r = n == REPLICA_BATCH_MAX ? report(a, REPLICA_MISSING, missing, n) : 0;
        n %= REPLICA_BATCH_MAX;
    }
    if (r < 0 || (r = report(a, REPLICA_MISSING, missing, n)) < 0)
        return r;
    a->at = (struct rec_block_id){page.inode, page.index};
    a->running = page.inode != 0;
    if (!a->running && a->missing)
        log_warn(0, "%llu written blocks should be here and are not: the repair copies those that have another replica",
                 (unsigned long long)a->missing);
    return 0;
}

static uint64_t losses_of(const struct worker_audit *a)
{
    struct block_store_status s;
    worker_volumes_status(a->core->volumes, &s);
    return s.lost_blocks + (worker_volumes_changes(a->core->volumes) << 32);
}

/* The audit's thread. A step that fails is tried again after the next heartbeat. */
static void *run(void *arg)
{
    struct worker_audit *a = arg;
    for (uint64_t until_ns = UINT64_MAX; thread_rest(&a->thread.base, until_ns);) {
        uint64_t began_ns = clock_ns(), losses = losses_of(a);
        if (atomic_exchange(&a->requested, false) || losses != a->losses) {
            a->running = true;
            a->at = (struct rec_block_id){};
            a->losses = losses;
            a->missing = 0;
        }
        int r = report_interrupted(a);
        if (r == 0)
            r = report_damaged(a);
        if (r == 0 && a->running)
            r = audit_page(a);
        uint64_t now = clock_ns();
        until_ns = r == 0 && a->running ? now + 2 * (now - began_ns) : UINT64_MAX;
    }
    return NULL;
}

int worker_audit_new(struct loop *background, struct worker_master *master, struct worker_core *core,
                     struct worker_audit **ret)
{
    struct worker_audit *a = calloc(1, sizeof(*a));
    if (!a)
        return -ENOMEM;
    a->thread = (struct copy_thread){.loop = background, .master = master};
    a->core = core;
    a->requested = true;
    *ret = a;
    return 0;
}

int worker_audit_start(struct worker_audit *a)
{
    return thread_start(&a->thread.base, "audit", run, a);
}

struct copy_thread *worker_audit_thread(struct worker_audit *a)
{
    return &a->thread;
}

void worker_audit_request(struct worker_audit *a)
{
    a->requested = true;
    thread_wake(&a->thread.base);
}

struct worker_audit *worker_audit_free(struct worker_audit *a)
{
    free(a);
    return NULL;
}
