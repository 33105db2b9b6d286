/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv fsck: checks the data at the workers. A written block is checked at the workers that its extent names, and a
 * cached one at every worker that has part of the file. Workers read their own disks, so no data reaches cv.
 */
#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "base/data/bits.h"
#include "base/bytes.h"
#include "base/error.h"
#include "cli/fs/block_states.h"
#include "cli/fsck/fsck.h"
#include "cli/rpc/connect.h"
#include "client/rpc/client_questions.h"
#include "client/tree/tree_walk.h"
#include "wire/data_flags.h"

#define BLOCK_MS    120000 /* enough to check 64 MiB on a busy disk, and to compare it with a bucket */
#define LIST_MS     15000
#define CHUNK_BYTES (1ull << 20)

#define REPLICAS_SEEN 8u

/* The check of one block, at one worker or at all its replicas. */
struct task {
    struct fsck *k;
    struct fsck_finding at;
    unsigned worker;        /* the worker's index in the map, or the map's count if it is unknown */
    bool has_spare;         /* another replica may be intact where this one is damaged */
    uint32_t replica_count; /* 0: the block has at most one replica */
    uint64_t replicas[REPLICAS_SEEN];
    struct thread_task task;
    char path[];
};

struct file {
    struct fsck *k;
    const struct rec_fsck_row *row;
    const char *path;
    const bool *holders; /* which workers have a part of the file, in the map's order */
    struct block_states states;
};

static void give_up_worker(struct fsck *k, unsigned w, int error)
{
    const struct rec_worker *worker = &k->pass.map.workers[w];
    if (atomic_exchange(&k->pass.worker_errors[w], error) == 0)
        fsck_found(k, (struct fsck_finding){.worker = worker->worker}, "worker " TEXT_FMT ": %s",
                   TEXT_ARG(worker->address),
                   worker->awaited ? "it has not registered with the leader" : cv_error_text(error));
}

/* Returns whether worker w can be queried. The worker must have registered with the leader, because a new leader lists
 * every stored worker as up. After a restore, a worker that has not registered may respond, but still serve the old
 * cluster. */
static bool can_query(struct fsck *k, unsigned w)
{
    const struct rec_worker *worker = &k->pass.map.workers[w];
    const bool registered = worker->up && worker->in && !worker->awaited;
    if (!registered && worker->in)
        give_up_worker(k, w, -CV_UNREACHABLE);
    return registered && !k->pass.worker_errors[w];
}

/* ---- on the thread pool ----------------------------------------------------------------------------------------- */

int fsck_inspect(struct fsck *k, const struct fsck_finding *f, uint32_t flags, struct msg_block_inspect_response *ret)
{
    struct buf body cleanup(buf_fini) = {};
    const struct msg_block_inspect request = {.block = f->block, .flags = flags};
    int r = client_query_worker(k->cv, f->worker, MSG_block_inspect, msg_block_inspect_desc(), &request, NULL, 0,
                                BLOCK_MS, &body);
    return r < 0 ? r : msg_block_inspect_response_decode(body.p, body.n, ret);
}

/* Returns whether the file has changed since the scan. A truncated, moved or deleted file may lack blocks without
 * being damaged. */
static bool has_changed(struct fsck *k, const struct rec_fsck_inode *i)
{
    struct rec_fsck_row now;
    int r = fsck_get(k, i->inode, &now);
    if (r < 0)
        k->pass.error = r;
    return r < 0 || now.inode.stamp != i->stamp;
}

/* Returns whether the file's layout still has the same data for this block at this worker. The inode's change counter
 * (`stamp`) cannot show that, because each attempt to repair a lost block changes it. */
static bool is_same_block(const struct task *t)
{
    const struct rec_block *b = &t->at.block;
    const struct msg_layout request = {.head = cli_head(), .inode = b->inode, .first_block = b->index, .count = 1};
    struct buf body cleanup(buf_fini) = {};
    struct msg_layout_response a;
    struct rec_extent e;
    if (!b->min_epoch || client_query(t->k->cv, MSG_layout, msg_layout_desc(), &request, 0, &body) < 0 ||
        msg_layout_response_decode(body.p, body.n, &a) < 0 || !a.attr.nlink ||
        !wire_list_next(rec_extent_desc(), &a.layout.extents, &e))
        return false;
    bool named = false;
    for (uint32_t at = 0; at + 8 <= e.replicas.n; at += 8)
        named |= get_le64(e.replicas.p + at) == t->at.worker;
    return named && e.replicas.n / 8 <= max(t->replica_count, 1u) && e.block == b->index &&
           e.min_epoch == b->min_epoch && e.valid_length == b->valid_length;
}

static void found_damage(struct task *t, const struct msg_block_inspect_response *a, struct text address)
{
    const struct rec_block *b = &t->at.block;
    if (a->damage == DAMAGE_DATA_MISSING && has_changed(t->k, &t->at.row.inode) && !is_same_block(t))
        return;
    t->at.row.damage = t->has_spare ? DAMAGE_REPLICA_DAMAGED : a->damage;
    fsck_found(t->k, t->at, "%d MiB from byte %" PRIu64 ", worker " TEXT_FMT, __builtin_popcountll(a->chunks),
               (uint64_t)((uint64_t)b->index * b->block_bytes + (unsigned)__builtin_ctzll(a->chunks) * CHUNK_BYTES),
               TEXT_ARG(address));
}

/* Returns whether the task's worker has left the cluster. The pass's map lacks the worker, but it may have joined since
 * the pass began, so this fetches a new map. */
static bool has_left(const struct task *t)
{
    struct cluster_map now cleanup(cluster_map_fini) = {};
    bool gone = cluster_map_get(t->k->cv, &now) == 0;
    for (unsigned w = 0; w < now.count; w++)
        gone &= now.workers[w].worker != t->at.worker;
    return gone;
}

static void found_no_worker(struct task *t)
{
    bool gone = has_left(t);
    t->at.row.damage = gone ? DAMAGE_DATA_MISSING : DAMAGE_NONE;
    if (!has_changed(t->k, &t->at.row.inode))
        fsck_found(t->k, t->at, "block %" PRIu32 ", whose worker %s", t->at.block.index,
                   gone ? "has left the cluster" : "is new");
}

/* Has the worker check the task's block. Errors: -CV_UNREACHABLE if the pass no longer queries this worker. Other
 * errors are also added to the findings. */
static int inspect(struct task *t, struct msg_block_inspect_response *a)
{
    struct fsck *k = t->k;
    int r = can_query(k, t->worker) ? fsck_inspect(k, &t->at, k->inspect, a) : -CV_UNREACHABLE;
    if (r == -CV_UNREACHABLE || r == -CV_NO_WORKER || r == -CV_DEADLINE || r == -CV_DAEMON_TOO_OLD) {
        give_up_worker(k, t->worker, r);
        return -CV_UNREACHABLE;
    }
    if (r < 0 && !has_changed(k, &t->at.row.inode))
        fsck_found(k, t->at, "worker " TEXT_FMT ": %s", TEXT_ARG(k->pass.map.workers[t->worker].address),
                   cv_error_text(r));
    if (r == 0 && a->misplaced) {
        struct fsck_finding f = t->at;
        f.row.damage = DAMAGE_REPLICA_IN_MEMORY;
        fsck_found(k, f, "worker " TEXT_FMT " needs a disk with room in worker.dirs",
                   TEXT_ARG(k->pass.map.workers[t->worker].address));
    }
    k->pass.checked_bytes += a->checked;
    k->pass.compared_bytes += a->compared;
    progress_add(&k->pass.progress, 0, a->checked);
    return r;
}

static unsigned index_of(const struct cluster_map *map, uint64_t worker)
{
    unsigned w = 0;
    while (w < map->count && map->workers[w].worker != worker)
        w++;
    return w;
}

/* Points the task at another replica. Returns whether the cluster has that replica's worker. */
static bool switch_to(struct task *t, uint32_t replica)
{
    t->at.worker = t->replicas[replica];
    t->worker = index_of(&t->k->pass.map, t->at.worker);
    return t->worker < t->k->pass.map.count;
}

/* Returns whether this worker has written data of the block. */
static bool has_written(struct task *t, uint64_t worker, struct rec_block_state *ret)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_block_list_response a;
    const struct msg_block_list request = {.inode = t->at.block.inode, .first = t->at.block.index};
    unsigned w = index_of(&t->k->pass.map, worker);
    return w < t->k->pass.map.count && can_query(t->k, w) &&
           client_query_worker(t->k->cv, worker, MSG_block_list, msg_block_list_desc(), &request, NULL, 0, LIST_MS,
                               &body) == 0 &&
           msg_block_list_response_decode(body.p, body.n, &a) == 0 &&
           wire_list_next(rec_block_state_desc(), &a.blocks, ret) && ret->index == request.first &&
           (ret->flags & (BLOCK_DIRTY | BLOCK_LOST)) == BLOCK_DIRTY && ret->length;
}

/* Reports a stale replica that --accept-stale could restore, for a block of which no current replica has any data. It
 * prefers the replica that became stale last, which has missed the fewest writes. */
static void offer_stale(struct task *t)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_replica_accept_response a;
    struct rec_block_state s;
    struct fsck_finding f = t->at;
    const struct msg_replica_accept request = {.head = cli_head(), .inode = f.block.inode, .index = f.block.index};
    if (!f.block.epoch ||
        client_query(t->k->cv, MSG_replica_accept, msg_replica_accept_desc(), &request, 0, &body) < 0 ||
        msg_replica_accept_response_decode(body.p, body.n, &a) < 0)
        return;
    f.row.damage = DAMAGE_REPLICA_STALE;
    for (size_t n = a.stale.n / 8; n-- > 0;) {
        f.worker = get_le64(a.stale.p + 8 * n);
        if (has_written(t, f.worker, &s))
            return fsck_found(t->k, f,
                              "block %" PRIu32 ", %" PRIu32 " of %" PRIu32
                              " bytes; if the others are gone for good: --repair --accept-stale",
                              f.block.index, min(s.length, f.block.valid_length), f.block.valid_length);
    }
}

/* Returns whether a replica has none of the block. r and a are the results of inspect(). A worker that the leader lists
 * as up is assumed to have its data, even if it does not respond to us. */
static bool gives_nothing(const struct task *t, int r, const struct msg_block_inspect_response *a)
{
    if (r == -CV_UNREACHABLE)
        return !t->k->pass.map.workers[t->worker].up;
    return a->damage == DAMAGE_DATA_MISSING && a->chunks == bits_touched(0, t->at.block.valid_length, CHUNK_BYTES);
}

/* Checks a block at all its replicas. Data is lost only where every replica reports damage. A replica on a worker that
 * has left the cluster is skipped, because the cluster's own repair replaces it. */
static void inspect_replicas(struct task *t)
{
    struct msg_block_inspect_response responses[REPLICAS_SEEN] = {};
    uint64_t everywhere = UINT64_MAX;
    uint32_t known = 0, reached = 0, useful = 0;
    for (uint32_t i = 0; i < t->replica_count; i++) {
        if (!switch_to(t, i)) {
            useful += !useful && !has_left(t);
            continue;
        }
        int r = inspect(t, &responses[i]);
        known++;
        reached += r != -CV_UNREACHABLE;
        useful += !gives_nothing(t, r, &responses[i]);
        everywhere &= r == 0 && responses[i].damage >= DAMAGE_DATA_CORRUPT ? responses[i].chunks : 0;
    }
    if (!useful)
        offer_stale(t);
    if (!known)
        return found_no_worker(t);
    if (!reached)
        fsck_found(t->k, t->at, "none of its %u replicas answers", t->replica_count);
    for (uint32_t i = 0; i < t->replica_count; i++) {
        t->has_spare = !everywhere && responses[i].damage >= DAMAGE_DATA_CORRUPT;
        if (responses[i].damage && responses[i].chunks && switch_to(t, i))
            found_damage(t, &responses[i], t->k->pass.map.workers[t->worker].address);
    }
}

static void task_run(struct thread_task *task)
{
    struct task *t cleanup(freep) = container_of(task, struct task, task);
    struct fsck *k = t->k;
    struct msg_block_inspect_response a = {};
    if (fsck_stopped(k))
        return;
    if (t->replica_count)
        return inspect_replicas(t);
    if (t->worker == k->pass.map.count) {
        if (has_left(t))
            offer_stale(t);
        return found_no_worker(t);
    }
    struct text address = k->pass.map.workers[t->worker].address;
    int r = inspect(t, &a);
    if (gives_nothing(t, r, &a))
        offer_stale(t);
    if (r == -CV_UNREACHABLE && t->at.block.epoch)
        fsck_found(k, t->at, "its only copy is on worker " TEXT_FMT, TEXT_ARG(address));
    else if (r == 0 && a.damage && a.chunks)
        found_damage(t, &a, address);
}

/* ---- queueing the blocks ---------------------------------------------------------------------------------------- */

static int push(const struct file *f, const struct block_place *b, unsigned w, uint64_t worker)
{
    size_t n = strlen(f->path);
    struct task *t = malloc(sizeof(*t) + n + 1);
    if (!t)
        return -ENOMEM;
    *t = (struct task){.k = f->k, .at = {.row = *f->row, .worker = worker, .block = b->block}, .worker = w};
    for (size_t at = 0; b->replicas.n > 8 && at + 8 <= b->replicas.n && t->replica_count < REPLICAS_SEEN; at += 8)
        t->replicas[t->replica_count++] = get_le64(b->replicas.p + at);
    t->at.path = memcpy(t->path, f->path, n + 1);
    t->at.row.name = text_of(strrchr(t->path, '/') + 1);
    thread_pool_push(&f->k->pass.pool, &t->task, task_run);
    return fsck_stopped(f->k);
}

/* Returns whether worker w may have this block. A worker may have only a few blocks of a huge object, so its list of
 * blocks is consulted. If that query fails, the result is true, and the block's check reports the error. */
static bool may_hold(struct file *f, unsigned w, const struct rec_block *b)
{
    struct rec_block_state state;
    return f->holders[w] &&
           (b->file_bytes <= b->block_bytes || block_states_find(&f->states, w, b->index, &state) != -ENOENT);
}

static int take_block(const struct block_place *b, void *arg)
{
    struct file *f = arg;
    const struct cluster_map *map = &f->k->pass.map;
    int r = 0;
    if (b->written)
        return b->block.valid_length ? push(f, b, index_of(map, b->worker), b->worker) : 0;
    for (unsigned w = 0; r == 0 && w < map->count; w++)
        r = may_hold(f, w, &b->block) ? push(f, b, w, map->workers[w].worker) : 0;
    return r;
}

static bool may_be_cached(const struct fsck *k, const struct rec_fsck_row *row)
{
    return k->inspect && row->inode.flags & FSCK_FETCHED;
}

/* Finds the workers that have blocks of these inodes, with one request to each worker, in parallel. Sets holders[i *
 * workers + w] if worker w has a part of the i-th inode. */
static int find_holders(struct fsck *k, const struct buf *inodes, bool *holders)
{
    const struct cluster_map *map = &k->pass.map;
    const struct msg_presence request = {.inodes = {(const char *)inodes->p, (uint32_t)inodes->n}};
    struct client_question *questions cleanup(freep) = calloc(map->count + 1, sizeof(*questions));
    unsigned count = 0;
    if (!questions)
        return -ENOMEM;
    for (unsigned w = 0; inodes->n && w < map->count; w++)
        if (can_query(k, w))
            questions[count++] = (struct client_question){map->workers[w].worker, &request};
    const int r = count ? client_query_workers(k->cv, MSG_presence, questions, count, LIST_MS) : 0;
    for (struct client_question *q = questions; r == 0 && q < questions + count; q++) {
        const unsigned w = index_of(map, q->worker);
        struct msg_presence_response a = {};
        size_t i = 0;
        const int error = q->result ?: msg_presence_response_decode(q->response.p, q->response.n, &a);
        if (error < 0)
            give_up_worker(k, w, error);
        rec_for_each (presence, p, &a.inodes)
            if (i < inodes->n / sizeof(uint64_t))
                holders[i++ * map->count + w] = p.blocks > 0;
        buf_fini(&q->response);
    }
    return r;
}

static int check_file(struct fsck *k, const char *directory, struct rec_fsck_row row, const bool *holders)
{
    if (!row.damage)
        fsck_lost_meet(k, row.inode.inode);
    if (row.damage || !S_ISREG(row.inode.mode) ||
        !(row.inode.flags & FSCK_WRITTEN || memchr(holders, true, k->pass.map.count)))
        return 0;
    char *path cleanup(freep) = fsck_join(directory, row.name);
    struct file f = {k, &row, path, holders};
    int r = path ? block_states_init(&f.states, k->cv, &k->pass.map, row.inode.inode) : -ENOMEM;
    r = r ?: cluster_each_block(k->cv, &k->pass.map, row.inode.inode, take_block, &f);
    block_states_fini(&f.states);
    if (r != -CV_BAD_FORMAT && r != -CV_FORMAT_TOO_NEW)
        return tree_is_gone(r) ? 0 : r;
    row.damage = DAMAGE_DATA_MISSING;
    fsck_found(k, (struct fsck_finding){.row = row, .path = path}, "its extents: %s", cv_error_text(r));
    return 0;
}

int fsck_data_check(struct fsck *k, const char *directory, const struct wire_list *rows)
{
    struct buf inodes cleanup(buf_fini) = {};
    size_t workers = k->pass.map.count, i = 0;
    /* `holders` has a row for each file, which says which workers have blocks of it. One extra row stays all false, and
     * is shared by the files that cannot be cached. */
    bool *holders cleanup(freep) = calloc((rows->count + 1ul) * workers + 1, sizeof(bool));
    int r = holders ? 0 : -ENOMEM;
    rec_for_each (fsck_row, row, rows) {
        uint8_t id[8];
        put_le64(id, row.inode.inode);
        if (r == 0 && may_be_cached(k, &row))
            r = buf_append(&inodes, id, sizeof(id));
    }
    if (r < 0 || (r = find_holders(k, &inodes, holders)) < 0)
        return r;
    rec_for_each (fsck_row, row, rows)
        r = r < 0 ? r : check_file(k, directory, row, holders + (may_be_cached(k, &row) ? i++ : rows->count) * workers);
    return r;
}

/* ---- blocks of files that are gone ------------------------------------------------------------------------------ */

int fsck_held(struct fsck *k, uint64_t worker, uint64_t first, struct buf *body, struct text *ret)
{
    const struct msg_held_inodes request = {.first = first};
    struct msg_held_inodes_response a;
    body->n = 0;
    int r =
        client_query_worker(k->cv, worker, MSG_held_inodes, msg_held_inodes_desc(), &request, NULL, 0, LIST_MS, body);
    if (r < 0 || (r = msg_held_inodes_response_decode(body->p, body->n, &a)) < 0)
        return r;
    *ret = a.inodes;
    return a.inodes.n % sizeof(uint64_t) ? -CV_BAD_MESSAGE : 0;
}

static int check_held(struct fsck *k, const struct rec_worker *worker, uint64_t inode)
{
    struct fsck_finding f = {.worker = worker->worker};
    if (id_counts_get(&k->pass.seen, inode))
        return fsck_stopped(k);
    int r = fsck_get(k, inode, &f.row);
    if (r < 0 || f.row.damage || f.row.inode.mode)
        return r;
    f.row.damage = DAMAGE_BLOCKS_STRAY;
    fsck_found(k, f, TEXT_FMT, TEXT_ARG(worker->address));
    return 0;
}

int fsck_leftover_blocks(struct fsck *k)
{
    struct buf body cleanup(buf_fini) = {};
    int r = 0;
    for (unsigned w = 0; k->pass.whole && w < k->pass.map.count; w++) {
        const struct rec_worker *worker = &k->pass.map.workers[w];
        for (uint64_t last = 0; r == 0 && can_query(k, w);) {
            struct text inodes;
            int error = fsck_held(k, worker->worker, last + 1, &body, &inodes);
            if (error < 0)
                give_up_worker(k, w, error);
            if (error < 0 || !inodes.n)
                break;
            for (uint32_t at = 0; r == 0 && at < inodes.n; at += sizeof(last)) {
                last = get_le64(inodes.p + at);
                r = check_held(k, worker, last);
            }
        }
    }
    return r;
}
