/* SPDX-License-Identifier: Apache-2.0 */
/* The worker's periodic tasks: finding ended sessions, and sweeping the stored blocks for orphans. */
#include "worker/worker_periodic.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "wire/data_flags.h"
#include "wire/replica.h"
#include "wire/sweep.h"
#include "worker/block/store/block_lineage.h"
#include "worker/core/worker_exports.h"

#define SESSIONS_EVERY 4   /* heartbeats between checks for ended sessions */
#define SWEEP_EVERY    200 /* heartbeats between the ends and beginnings of sweeps */
/* After a change of leader, sweep within this many heartbeats: the new leader lacks the removals that the former one
 * had not delivered. */
#define FAILOVER_REST  60
#define SESSIONS_MAX   1024
#define SHORT_BYTES    (128ull << 20) /* below this free space, or 1/SHORT_SHARE of the cache, writers may wait */
#define SHORT_SHARE    16
#define SPACE_REST     4 /* after a sweep to free space, pause for this multiple of its duration */
#define PAGE           SWEEP_PAGE_BLOCKS
#define REQUEST_BLOCKS 32 /* a request counts as at least this many blocks of the leader's budget */
#define NEVER          UINT32_MAX
#define REQUEST_MS     10000

static_assert(PAGE <= REPLICAS_FOUND_MAX, "replica_found takes a page");

struct sweep {
    struct block_cursor cursor;
    bool running;
};

struct worker_periodic {
    struct loop *loop;
    struct worker_core *core;
    struct worker_master *master;
    struct worker_metrics *metrics;
    uint32_t beats, rest; /* rest: heartbeats until the next sweep of all blocks */

    struct worker_call sessions_call;
    struct io_op sessions_op;
    uint64_t sessions[SESSIONS_MAX], after;
    uint32_t session_count;
    bool requesting_sessions;

    struct worker_call blocks_call;
    struct io_op blocks_op;
    /* The two sweeps. A sweep of all blocks can take hours, so a sweep of only the written blocks interrupts it. That
     * one finds the blocks that are uploaded, moved or deleted. */
    struct sweep all, written;
    struct sweep *current;          /* the sweep that the page belongs to */
    struct block_cursor page_start; /* the sweep's cursor before the page */
    struct block_info page[PAGE];
    struct rec_lineage lineages[PAGE];
    uint8_t verdicts[PAGE];
    int found;
    uint32_t dropped, given_up;
    bool requesting_blocks;
    bool paced;            /* the leader sets the pace of sweeps; false before its first response */
    int64_t credit;        /* blocks that the leader still lets this worker check */
    uint64_t requested_ns; /* when blocks_check was sent */
    uint32_t check_us;     /* the duration of the last check, for the next heartbeat */
    uint32_t sweeping_in;  /* the incarnation in which the sweep of all blocks began */
    /* The masters' incarnation when this page of blocks began. Masters of a later incarnation would judge the page
     * without knowing which blocks were only repaired (block_lineage.h). */
    uint32_t page_in;
    bool hurries;          /* the sweep of all blocks searches for missed removals */
    bool missed;           /* the next sweep of all blocks will search for missed removals */
    uint32_t began_beat;   /* the heartbeat at which the sweep of written blocks began */
    uint32_t written_beat; /* the heartbeat at which the next sweep of written blocks is due, or NEVER */
    uint32_t space_beat;   /* no sweep for lack of space begins before this heartbeat */
    bool unfinished;       /* the sweep could not carry out one of the leader's decisions */
    bool swept;            /* all written blocks were swept once since the start */

    void (*stopped)(void *arg);
    void *stopped_arg;
};

static void stopped_when_quiet(struct worker_periodic *c)
{
    if (!c->stopped || c->requesting_sessions || c->requesting_blocks)
        return;
    void (*stopped)(void *) = take(c->stopped);
    stopped(c->stopped_arg);
}

/* ---- sessions --------------------------------------------------------------------------------------------------- */

static int release_work(void *arg)
{
    struct worker_periodic *c = arg;
    int r = 0;
    for (uint32_t i = 0; r == 0 && i < c->session_count; i++)
        r = worker_exports_session_ended(c->core->exports, c->sessions[i]);
    return r;
}

static void sessions_over(struct worker_periodic *c)
{
    c->requesting_sessions = false;
    stopped_when_quiet(c);
}

static void released(struct io_op *op, int result)
{
    struct worker_periodic *c = container_of(op, struct worker_periodic, sessions_op);
    if (result < 0)
        log_warn(result, "release the files of ended sessions");
    sessions_over(c);
}

static void on_sessions_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct worker_periodic *c = container_of(call, struct worker_periodic, sessions_call);
    struct msg_sessions_check_response a;
    if (result == 0)
        result = msg_sessions_check_response_decode(f->body, f->header.body_len, &a);
    c->session_count = result == 0 ? min(a.ended.n / 8, (uint32_t)SESSIONS_MAX) : 0;
    if (!c->session_count || c->stopped) {
        sessions_over(c);
        return;
    }
    for (uint32_t i = 0; i < c->session_count; i++)
        c->sessions[i] = get_le64(a.ended.p + 8 * (size_t)i);
    WORKER_COUNT(c->metrics, sessions_ended, c->session_count);
    io_work(c->loop, &c->sessions_op, release_work, c, released);
}

static void query_sessions(struct worker_periodic *c)
{
    uint8_t ids[8 * SESSIONS_MAX];
    uint32_t n = worker_exports_sessions(c->core->exports, c->after, c->sessions, SESSIONS_MAX);
    c->after = n == SESSIONS_MAX ? c->sessions[n - 1] : 0;
    if (n == 0)
        return;
    for (uint32_t i = 0; i < n; i++)
        put_le64(ids + 8 * (size_t)i, c->sessions[i]);
    struct msg_sessions_check q = {.sessions = {(const char *)ids, 8 * n}};
    c->requesting_sessions = true;
    c->sessions_call.done = on_sessions_response;
    worker_master_call(c->master, &c->sessions_call, MSG_sessions_check, msg_sessions_check_desc(), &q,
                       clock_ns() + REQUEST_MS * NS_PER_MS);
}

static int left_work(void *arg)
{
    return worker_exports_sweep(((struct worker_periodic *)arg)->core->exports);
}

static void free_left_files(struct worker_periodic *c)
{
    struct block_store_status status;
    worker_volumes_status(c->core->volumes, &status);
    if (!status.left_bytes)
        return;
    c->requesting_sessions = true;
    io_work(c->loop, &c->sessions_op, left_work, c, released);
}

/* ---- orphans ---------------------------------------------------------------------------------------------------- */

static void next_page(struct worker_periodic *c);

/* Returns whether the masters were recovered (a new incarnation) since all blocks were last checked. Blocks from the
 * discarded part of the log must be found before anybody writes to them. The master holds back new write grants until
 * then, so the sweep does not pause. */
static bool is_urgent(const struct worker_periodic *c)
{
    return c->core->incarnation > 1 && c->core->checked < c->core->incarnation;
}

static void begin_sweep(struct worker_periodic *c)
{
    c->all = (struct sweep){.running = true};
    c->hurries = c->missed;
    c->unfinished = c->missed = false;
    c->sweeping_in = c->core->incarnation;
}

/* Returns whether the worker is nearly full, and so must sweep its written blocks for obsolete ones. Those exist
 * because only the uploading worker learns at once that a file is saved, no worker learns that its replica has moved,
 * and a failover loses removals. */
static bool is_short_of_space(const struct worker_periodic *c)
{
    struct block_store_status status;
    uint64_t dirty_bytes;
    worker_volumes_status(c->core->volumes, &status);
    (void)worker_volumes_dirty(c->core->volumes, &dirty_bytes);
    uint64_t little = max(status.capacity_bytes / SHORT_SHARE, (uint64_t)SHORT_BYTES);
    return dirty_bytes && worker_volumes_free_space(c->core->volumes) < little;
}

static void begin_written_sweep(struct worker_periodic *c)
{
    uint64_t dirty_bytes;
    const bool counted = worker_volumes_dirty(c->core->volumes, &dirty_bytes);
    c->written = (struct sweep){.running = dirty_bytes || !counted};
    c->began_beat = c->beats;
    c->written_beat = NEVER;
}

static bool is_written_next(const struct worker_periodic *c)
{
    return c->written.running && !(c->all.running && is_urgent(c));
}

/* Returns whether the sweep may check its next page of blocks. Clients wait for the sweep after a recovery, so that one
 * needs no budget from the leader. */
static bool may_check(const struct worker_periodic *c)
{
    return (c->all.running || c->written.running) && (!c->paced || c->credit > 0 || is_urgent(c));
}

/* Finish the check of one page of blocks. has_more: the sweep that the page belongs to is not finished. */
static void page_over(struct worker_periodic *c, bool has_more)
{
    const bool written = c->current == &c->written;
    c->requesting_blocks = false;
    c->current->running = has_more;
    if (!has_more)
        c->credit = min(c->credit, (int64_t)PAGE);
    if (!has_more && written)
        c->space_beat = c->beats + SPACE_REST * (c->beats - c->began_beat);
    else if (!has_more)
        c->rest = SWEEP_EVERY;
    if (c->stopped)
        stopped_when_quiet(c);
    else if (may_check(c) && (written || c->hurries || is_urgent(c)))
        next_page(c);
}

/* Rewind the sweep, so that the next heartbeat repeats only this page. A long sweep would never end if each slow
 * response restarted it. */
static void repeat_page(struct worker_periodic *c)
{
    c->current->cursor = c->page_start;
    c->requesting_blocks = false;
    stopped_when_quiet(c);
}

/* Finish a sweep that has no more pages. */
static void sweep_over(struct worker_periodic *c)
{
    c->swept = true;
    if (c->current == &c->all && !c->unfinished && c->core->checked < c->sweeping_in) {
        c->core->checked = c->sweeping_in;
        if (c->sweeping_in > 1)
            log_info("all blocks here were asked about in incarnation %" PRIu32, c->sweeping_in);
    }
    page_over(c, false);
}

static int take_route(struct worker_volumes *v, const struct block_info *b, struct worker_route **ret)
{
    const struct rec_block block = {.inode = b->inode, .index = b->index};
    return worker_route_take(v, &block, ROUTE_LOOKUP, true, ret);
}

static int outdate(struct worker_volumes *v, const struct block_info *b)
{
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    int r = take_route(v, b, &route);
    return r < 0 ? r : block_write_outdate(worker_route_store(route), b->inode, b->index, b->version + 1);
}

static int inspect_file(struct worker_volumes *v, void *arg)
{
    const struct block_info *b = arg;
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    int r = take_route(v, b, &route);
    return r < 0 ? r : block_inspect_file(worker_route_store(route), b->inode, b->index);
}

struct judged {
    struct block_info block;
    enum block_verdict verdict;
};

static int carry_out(struct worker_volumes *v, void *arg)
{
    const struct judged *j = arg;
    const struct block_info *b = &j->block;
    struct block_key key = {.inode = b->inode, .index = b->index, .version = b->version};
    if (j->verdict == BLOCK_DROP)
        return worker_volumes_forget(v, &key, b->epoch);
    if (j->verdict == BLOCK_SAVED)
        return b->dirty ? outdate(v, b) : 0;
    if (j->verdict != BLOCK_GIVEN_UP || b->lost)
        return -CV_BUSY; /* the verdict cannot be carried out now, or nothing is left to do */
    int r = worker_volumes_give_up(v, &key, b->epoch);
    if (r == 0)
        log_warn(0,
                 "block %" PRIu32 " of inode %" PRIu64
                 " was written under a grant that was given up with a part of the "
                 "journal (epoch %" PRIu64 "): reading it gives an error until the file is removed or replaced",
                 b->index, b->inode, b->epoch);
    return r;
}

/* Report a written block that is lost or given up. Data files may disappear while a worker is stopped, so the first
 * sweep also checks that each exists. */
static void search_for_loss(struct worker_periodic *c, struct block_info *b, enum block_verdict verdict)
{
    bool checks = verdict == BLOCK_KEEP && b->dirty && !c->swept;
    if (b->lost || verdict == BLOCK_GIVEN_UP ||
        (checks && worker_volumes_work(c->core->volumes, inspect_file, b, sizeof(*b)) == -CV_DATA_DAMAGED))
        worker_lost_note(&c->core->lost, (struct rec_lost_block){b->inode, b->index, b->version});
}

static int drop_work(void *arg)
{
    struct worker_periodic *c = arg;
    c->dropped = c->given_up = 0;
    for (int i = 0; i < c->found; i++) {
        enum block_verdict verdict = c->verdicts[i];
        search_for_loss(c, &c->page[i], verdict);
        if (verdict == BLOCK_KEEP || (c->current == &c->written && verdict == BLOCK_GIVEN_UP))
            continue;
        struct judged j = {c->page[i], verdict};
        int r = worker_volumes_work(c->core->volumes, carry_out, &j, sizeof(j));
        if (r < 0 && r != -ESTALE && r != -CV_BUSY)
            return r;
        c->unfinished |= r == -CV_BUSY && verdict == BLOCK_GIVEN_UP && !c->page[i].lost;
        c->dropped += r == 0 && verdict == BLOCK_DROP;
        c->given_up += r == 0 && verdict == BLOCK_GIVEN_UP;
    }
    return 0;
}

static void drop_done(struct io_op *op, int result)
{
    struct worker_periodic *c = container_of(op, struct worker_periodic, blocks_op);
    WORKER_COUNT(c->metrics, orphans, c->dropped);
    WORKER_COUNT(c->metrics, given_up, c->given_up);
    if (c->dropped)
        log_debug("dropped %u blocks that nothing refers to", c->dropped);
    page_over(c, result == 0);
}

static void on_blocks_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct worker_periodic *c = container_of(call, struct worker_periodic, blocks_call);
    struct msg_blocks_check_response a;
    c->check_us = (uint32_t)min((clock_ns() - c->requested_ns) / NS_PER_US + 1, (uint64_t)UINT32_MAX);
    if (result == -CV_DEADLINE || result == -CV_BUSY)
        return repeat_page(c);
    if (result == 0)
        result = msg_blocks_check_response_decode(f->body, f->header.body_len, &a);
    if (result < 0 || a.verdicts.n != (uint32_t)c->found || c->stopped || c->page_in != c->core->incarnation) {
        page_over(c, false);
        return;
    }
    memcpy(c->verdicts, a.verdicts.p, a.verdicts.n);
    io_work(c->loop, &c->blocks_op, drop_work, c, drop_done);
}

struct traced {
    struct block_info block;
    struct rec_lineage lineage;
};

static int read_lineage(struct worker_volumes *v, void *arg)
{
    struct traced *t = arg;
    const struct block_key key = {.inode = t->block.inode, .index = t->block.index, .version = t->block.version};
    struct worker_route *route cleanup(worker_route_release_p) = NULL;
    int r = take_route(v, &t->block, &route);
    return r < 0 ? r : block_lineage_get(worker_route_store(route), &key, &t->lineage);
}

static int list_page(struct worker_periodic *c)
{
    for (;;) {
        int n = worker_volumes_walk(c->core->volumes, &c->current->cursor, c->page, PAGE), written = 0;
        if (n <= 0 || c->current == &c->all)
            return n;
        for (int i = 0; i < n; i++)
            if (c->page[i].dirty)
                c->page[written++] = c->page[i];
        if (written)
            return written;
    }
}

static int page_work(void *arg)
{
    struct worker_periodic *c = arg;
    int n = list_page(c);
    for (int i = 0; i < n; i++) {
        struct traced t = {c->page[i]};
        bool earlier = t.block.dirty && !t.block.lost && t.block.version / INCARNATION_STEP + 1 < c->page_in;
        int r = earlier ? worker_volumes_work(c->core->volumes, read_lineage, &t, sizeof(t)) : 0;
        if (r < 0 && r != -CV_DATA_DAMAGED)
            return r;
        c->lineages[i] = t.lineage;
    }
    return n;
}

static void request_verdicts(struct worker_periodic *c)
{
    struct msg_blocks_check q = {.worker = c->core->worker};
    struct buf list = {};
    uint32_t n = 0;
    for (int i = 0; i < c->found; i++) {
        const struct block_info *b = &c->page[i];
        struct rec_held_block one = {.inode = b->inode, .index = b->index, .version = b->version, .epoch = b->epoch};
        n += rec_held_block_append(&list, &one) == 0;
    }
    q.blocks = wire_list_of(&list, n);
    if (c->credit > 0)
        c->credit -= max(c->found, REQUEST_BLOCKS);
    c->requested_ns = clock_ns();
    c->blocks_call.done = on_blocks_response;
    worker_master_call(c->master, &c->blocks_call, MSG_blocks_check, msg_blocks_check_desc(), &q,
                       clock_ns() + REQUEST_MS * NS_PER_MS);
    buf_fini(&list);
}

static void on_offer_response(struct worker_call *call, int result, const struct rpc_frame *f)
{
    struct worker_periodic *c = container_of(call, struct worker_periodic, blocks_call);
    if (c->stopped || result < 0)
        page_over(c, false);
    else
        request_verdicts(c);
}

/* Before asking the leader about the page's blocks, tell it which ones a repair gave a new version without changing
 * their content. Masters that were restored from a backup would otherwise discard those blocks. */
static void offer_repaired(struct worker_periodic *c)
{
    struct buf list cleanup(buf_fini) = {};
    uint32_t n = 0;
    for (int i = 0; i < c->found; i++) {
        const struct block_info *b = &c->page[i];
        const struct rec_found_replica one = {b->inode, b->index, b->version, b->epoch, b->length, c->lineages[i]};
        if (!one.lineage.since)
            continue;
        if (rec_found_replica_append(&list, &one) < 0)
            return page_over(c, false);
        n++;
    }
    if (!n)
        return request_verdicts(c);
    const struct msg_replica_found q = {c->core->worker, wire_list_of(&list, n)};
    c->blocks_call.done = on_offer_response;
    worker_master_call(c->master, &c->blocks_call, MSG_replica_found, msg_replica_found_desc(), &q,
                       clock_ns() + REQUEST_MS * NS_PER_MS);
}

static void page_done(struct io_op *op, int result)
{
    struct worker_periodic *c = container_of(op, struct worker_periodic, blocks_op);
    c->found = result;
    if (result < 0 || c->stopped)
        page_over(c, false);
    else if (result == 0)
        sweep_over(c);
    else
        offer_repaired(c);
}

static void next_page(struct worker_periodic *c)
{
    c->current = is_written_next(c) ? &c->written : &c->all;
    c->page_start = c->current->cursor;
    c->page_in = c->core->incarnation;
    c->requesting_blocks = true;
    io_work(c->loop, &c->blocks_op, page_work, c, page_done);
}

/* ---- heartbeats ---- */

void worker_periodic_describe(struct worker_periodic *c, struct msg_worker_heartbeat *h)
{
    h->check_us = c->check_us;
    c->check_us = 0;
    if (c->credit > 0 || is_urgent(c))
        h->sweep_request = SWEEP_NONE;
    else if (c->written.running)
        h->sweep_request = SWEEP_WRITTEN;
    else if (c->all.running)
        h->sweep_request = c->hurries ? SWEEP_CATCH_UP : SWEEP_ROUTINE;
}

static void begin_due_sweeps(struct worker_periodic *c)
{
    if (atomic_exchange(&c->core->drops_missed, false)) {
        c->missed = c->hurries = true;
        c->written_beat = c->beats;
    }
    if (!c->all.running && (c->rest == 0 || --c->rest == 0 || is_urgent(c) || c->missed))
        begin_sweep(c);
    if (!c->written.running && (c->beats >= c->written_beat || (c->beats >= c->space_beat && is_short_of_space(c))))
        begin_written_sweep(c);
}

void worker_periodic_beat(struct worker_periodic *c, const struct msg_worker_heartbeat_response *a)
{
    if (c->stopped)
        return;
    if (c->beats++ % SESSIONS_EVERY == 0 && !c->requesting_sessions)
        query_sessions(c);
    else if (c->beats % SESSIONS_EVERY == 0 && !c->requesting_sessions)
        free_left_files(c);
    c->paced = a->paces_sweeps;
    c->credit += (int64_t)a->sweep_pages * PAGE;
    begin_due_sweeps(c);
    if (may_check(c) && !c->requesting_blocks)
        next_page(c);
}

void worker_periodic_registered(struct worker_periodic *c)
{
    c->rest = min(c->rest, (uint32_t)FAILOVER_REST);
    c->written_beat = min(c->written_beat, c->beats + FAILOVER_REST);
    if (c->stopped || c->all.running || !is_urgent(c))
        return;
    begin_sweep(c);
    if (!c->requesting_blocks)
        next_page(c);
}

int worker_periodic_new(struct loop *loop, struct worker_core *core, struct worker_master *master,
                        struct worker_metrics *metrics, struct worker_periodic **ret)
{
    struct worker_periodic *c = calloc(1, sizeof(*c));
    if (!c)
        return -ENOMEM;
    c->loop = loop;
    c->core = core;
    c->master = master;
    c->metrics = metrics;
    *ret = c;
    return 0;
}

void worker_periodic_stop(struct worker_periodic *c, void (*stopped)(void *arg), void *arg)
{
    c->stopped = stopped;
    c->stopped_arg = arg;
    stopped_when_quiet(c);
}

struct worker_periodic *worker_periodic_free(struct worker_periodic *c)
{
    free(c);
    return NULL;
}
