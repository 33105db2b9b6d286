/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out the repairs of cv fsck --repair. Each repair is one atomic request, so Ctrl-C leaves none half done. */
#include <errno.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "cli/fsck/fsck.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_query.h"

#define DROPS_MS 10000 /* workers learn of deleted files with their next heartbeat */
#define POLL_MS  100

/* Returns whether --repair leaves this finding alone. A stale replica needs --accept-stale, and a lost file needs
 * --delete-lost. A lost file that has an object in a bucket is never deleted: that may be an intact older version, so
 * the user must decide. */
static bool is_left_alone(const struct fsck *k, const struct fsck_finding *f)
{
    if (f->row.damage == DAMAGE_REPLICA_STALE)
        return !k->accept_stale;
    return fsck_kinds[f->row.damage].severity == FSCK_LOST && (!k->delete_lost || f->row.inode.flags & FSCK_IN_STORE);
}

const char *fsck_plan_of(const struct fsck *k, const struct fsck_finding *f)
{
    if (!is_left_alone(k, f))
        return fsck_kinds[f->row.damage].repair;
    /* A corrupt file that --repair does not delete still gets a repair, which makes reads of the corrupt part fail.
     * Otherwise a worker that verified the chunk before the damage would go on serving it. */
    return f->row.damage == DAMAGE_DATA_CORRUPT && !k->rounds ? "make reads of that part fail" : NULL;
}

static int repair_one(struct fsck *k, const struct fsck_finding *f)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_block_inspect_response inspected;
    struct msg_fsck_repair request = {.head = cli_head(), .row = f->row};
    const struct msg_replica_accept accept = {request.head, f->block.inode, f->block.index, f->block.epoch, f->worker};
    if (f->row.damage == DAMAGE_REPLICA_STALE)
        return client_query(k->cv, MSG_replica_accept, msg_replica_accept_desc(), &accept, 0, &body);
    if (f->block.inode && (fsck_kinds[f->row.damage].severity != FSCK_LOST || is_left_alone(k, f)))
        return fsck_inspect(k, f, k->inspect | INSPECT_REPAIR, &inspected);
    return client_query(k->cv, MSG_fsck_repair, msg_fsck_repair_desc(), &request, 0, &body);
}

/* Waits until the worker has deleted the blocks of a removed file. Otherwise the next pass would report them again. */
static void wait_for_drop(struct fsck *k, const struct fsck_finding *f, uint64_t deadline_ns)
{
    struct buf body cleanup(buf_fini) = {};
    struct text held;
    while (clock_ns() < deadline_ns && !fsck_stopped(k) &&
           fsck_held(k, f->worker, f->row.inode.inode, &body, &held) == 0 && held.n &&
           get_le64(held.p) == f->row.inode.inode)
        usleep(POLL_MS * 1000);
}

/* Waits until a damaged replica is repaired. The worker has reported the damage to the leader, which schedules the
 * repair. */
static void wait_for_mending(struct fsck *k, const struct fsck_finding *f, uint64_t deadline_ns)
{
    struct msg_block_inspect_response a;
    while (clock_ns() < deadline_ns && !fsck_stopped(k) && fsck_inspect(k, f, 0, &a) == 0 && a.damage)
        usleep(POLL_MS * 1000);
}

int fsck_repair(struct fsck *k)
{
    size_t before = k->repaired.count;
    for (size_t i = 0; i < k->pass.found.count && !fsck_stopped(k); i++) {
        struct fsck_finding *f = &k->pass.found.list[i];
        if (!fsck_plan_of(k, f))
            continue;
        f->result = repair_one(k, f);
        if (f->result == -CV_DEADLINE)
            return f->result;
        if (f->result == 0 && !is_left_alone(k, f) && fsck_findings_add(&k->repaired, *f) < 0)
            return -ENOMEM;
    }
    k->rounds++;
    uint64_t deadline_ns = clock_ns() + DROPS_MS * NS_PER_MS;
    for (size_t i = before; i < k->repaired.count; i++)
        if (k->repaired.list[i].row.damage == DAMAGE_BLOCKS_STRAY)
            wait_for_drop(k, &k->repaired.list[i], deadline_ns);
        else if (k->repaired.list[i].row.damage == DAMAGE_REPLICA_DAMAGED)
            wait_for_mending(k, &k->repaired.list[i], deadline_ns);
    return (int)(k->repaired.count - before);
}
