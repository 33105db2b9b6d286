/* SPDX-License-Identifier: Apache-2.0 */
/* cv why shows where a read from this host gets its data, and why it uses no faster source. It assigns each block of a
 * file to one of the sources in enum way, and sums the bytes by worker. For a directory, it examines the first
 * files. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "attachment/tier.h"
#include "base/os/boot_id.h"
#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/os/kernel.h"
#include "base/printable.h"
#include "cli/cluster/health.h"
#include "cli/fs/block_states.h"
#include "cli/fs/block_story.h"
#include "cli/rpc/cluster_view.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/lost.h"
#include "cli/rpc/records.h"
#include "cli/rpc/repair.h"
#include "client/client_open_file.h"
#include "client/rpc/client_query.h"
#include "client/tree/tree_walk.h"
#include "wire/catalog.h"
#include "wire/data_flags.h"
#include "wire/freeze.h"
#include "wire/meta_flags.h"

#define PATH_SIZE    4400
#define ENTRIES_MAX  1000u /* the most files and directories that are examined below a directory */
#define BLOCKS_SHOWN 8u    /* blocks of a file that are shown without --blocks */

/* The ways by which a block can reach a reader, from the fastest to the slowest. */
enum way {
    WAY_ZEROS,
    WAY_MASTER,
    WAY_LOCAL,
    WAY_SOCKET,
    WAY_NETWORK,
    WAY_PEER,
    WAY_STORE,
    WAY_INSTEAD,
    WAY_SILENT,
    WAY_DOWN,
    WAY_SAVED,
    WAY_LOST,
    WAY_CHANGED,
    WAY_DAMAGED,
    WAY_NOBODY,
    WAYS
};

static const struct {
    const char *from; /* where the bytes are read from, as printed; scripts compare this word, so it must not change */
    const char *text;
} ways[WAYS] = {
    [WAY_ZEROS] = {"zeros", "never written, so nothing is read"},
    [WAY_MASTER] = {"master", "small, so the master sends it when the file is opened"},
    [WAY_LOCAL] = {"local", "cached on this host; programs read the worker's file directly"},
    [WAY_SOCKET] = {"network", "cached on this host, but its worker's socket cannot be opened from here"},
    [WAY_NETWORK] = {"network", "cached on another host"},
    [WAY_PEER] = {"network", "cached on this worker; the block's owner copies it from there when it is read"},
    [WAY_STORE] = {"store", "not cached: this worker fetches it when it is read"},
    [WAY_INSTEAD] = {"store", "not cached: this worker fetches it in place of one that does not answer or is avoided"},
    [WAY_SILENT] = {"nowhere", "only this worker has it, and it does not answer"},
    [WAY_DOWN] = {"nowhere", "only this worker has it, and it is down"},
    [WAY_SAVED] = {"nowhere", "no worker gives it, but the store has all of the file"},
    [WAY_LOST] = {"nowhere", "only this worker had it, and it is lost"},
    [WAY_CHANGED] = {"nowhere", "frozen and not cached, and the store has another object by now"},
    [WAY_DAMAGED] = {"nowhere", "only this worker has it, and it is damaged"},
    [WAY_NOBODY] = {"nowhere", "no worker answers that could fetch it"},
};

struct sum {
    uint64_t bytes, blocks;
};

#define RDMA_TRIAL_NS (4 * NS_PER_S)

struct why {
    struct cli *cli;
    struct curvine *cv;
    struct cluster_map map;
    struct block_states states; /* the block states of the file that is being examined */
    char boot[UUID_STRING];     /* the boot id of this host */
    struct sum (*sums)[WAYS];   /* indexed by worker, in the map's order; the last row is for blocks without a worker */
    uint64_t seen;              /* the bytes of the file's blocks that were examined */
    uint64_t files, bytes, cached, entries;
    uint32_t attachment; /* the id of the file's attachment; 0: not known */
    struct out *blocks;  /* the table of one file's blocks; NULL: the path is a directory */
    uint64_t block_count;
    bool all_blocks, has_written;
    enum health_code trouble; /* a problem of the cluster that affects these reads; HEALTH_CODES: none */
    char trouble_text[700];
    struct buf lost_body;
    struct wire_list lost; /* the records of lost files */
};

/* ---- blocks ----------------------------------------------------------------------------------------------------- */

static void count(struct why *y, unsigned worker, enum way way, uint64_t bytes)
{
    y->sums[worker][way].bytes += bytes;
    y->sums[worker][way].blocks++;
}

static bool is_here(const struct why *y, const struct rec_worker *w)
{
    return w->boot.n && text_equal(w->boot, text_of(y->boot));
}

/* Returns the transport by which this host reads from worker w. */
static enum way way_from(const struct why *y, unsigned w)
{
    char socket[256];
    const struct rec_worker *worker = &y->map.workers[w];
    if (!is_here(y, worker))
        return WAY_NETWORK;
    snprintf(socket, sizeof(socket), TEXT_FMT, TEXT_ARG(worker->socket));
    return access(strncmp(socket, "unix:", 5) ? socket : socket + 5, R_OK | W_OK) == 0 ? WAY_LOCAL : WAY_SOCKET;
}

/* Returns the index of a worker that is up and has a replica of the block, or y->map.count if there is none. Like a
 * reader, it prefers the worker that the master advises against least (`avoid`), and then this host's. */
static unsigned replica_of(const struct why *y, const struct block_place *b)
{
    unsigned found = y->map.count;
    for (unsigned w = 0; w < y->map.count; w++) {
        const struct rec_worker *worker = &y->map.workers[w];
        if (worker->up && cluster_has_replica(b, worker->worker) &&
            (found == y->map.count || worker->avoid < y->map.workers[found].avoid ||
             (worker->avoid == y->map.workers[found].avoid && is_here(y, worker))))
            found = w;
    }
    return found;
}

static unsigned rank_of(const void *map, unsigned w)
{
    const struct rec_worker *worker = &((const struct cluster_map *)map)->workers[w];
    return worker->up ? worker->avoid : UINT8_MAX + 1;
}

/* Returns the index of the worker that a reader would use for a block, or y->map.count if there is none. It prefers a
 * worker that is up and has a replica. Otherwise a written block gets b->worker, even if that is down. Any other block
 * gets the first worker of its placement order that is up; avoided workers come last. */
static unsigned worker_of(const struct why *y, const struct block_place *b)
{
    uint64_t wanted = b->worker;
    if (replica_of(y, b) < y->map.count)
        return replica_of(y, b);
    if (!b->written &&
        !place_order_ranked(y->map.members, y->map.count, b->block.inode, b->block.index, rank_of, &y->map, 1, &wanted))
        return y->map.count;
    for (unsigned w = 0; w < y->map.count; w++)
        if (y->map.workers[w].worker == wanted && (b->written || y->map.workers[w].up))
            return w;
    return y->map.count;
}

/* Gets a block's state at worker w. A written block that is shorter than the master's length is marked as damaged. A
 * power cut shortens a block to what was synced, and only the master knows how long it was. */
static int state_at(struct why *y, const struct block_place *b, unsigned w, struct rec_block_state *ret)
{
    const int r = block_states_find(&y->states, w, b->block.index, ret);
    if (r == 0 && b->written && b->block.valid_length > max(b->block.base_length, ret->length))
        ret->flags |= BLOCK_DAMAGED;
    return r;
}

/* Gets the block's state from the worker that a reader would use. A worker that does not respond is marked as down in
 * y->map.workers, and is not queried again. If a store has the block, the next worker is then tried, as a reader would
 * do. y->map.members[].up keeps what the master has reported. */
static int query_block_state(struct why *y, const struct block_place *b, unsigned *ret_worker,
                             struct rec_block_state *ret)
{
    for (;;) {
        unsigned w = *ret_worker = worker_of(y, b);
        if (w == y->map.count)
            return -CV_NO_WORKER;
        int r = state_at(y, b, w, ret);
        if (r == 0 || r == -ENOENT || !y->map.workers[w].up)
            return r;
        y->map.workers[w].up = false;
    }
}

/* If the first replica has failed (r), or is lost or damaged, looks for an intact one, as a reader would. If it finds
 * one, it sets *worker and *state and returns 0. Otherwise it returns r. */
static int query_other_replicas(struct why *y, const struct block_place *b, int r, unsigned *worker,
                                struct rec_block_state *state)
{
    const uint32_t bad = BLOCK_LOST | BLOCK_DAMAGED;
    for (unsigned w = 0; (r < 0 || state->flags & bad) && w < y->map.count; w++) {
        struct rec_block_state s;
        if (!y->map.workers[w].up || !cluster_has_replica(b, y->map.workers[w].worker) || state_at(y, b, w, &s) < 0 ||
            s.flags & bad)
            continue;
        *worker = w;
        *state = s;
        r = 0;
    }
    return r;
}

static enum way way_of_written(const struct why *y, unsigned w, int r, const struct rec_block_state *s)
{
    if (w == y->map.count || r == -ENOENT)
        return WAY_LOST;
    if (r < 0)
        return y->map.members[w].up ? WAY_SILENT : WAY_DOWN;
    return s->flags & BLOCK_LOST ? WAY_LOST : s->flags & BLOCK_DAMAGED ? WAY_DAMAGED : way_from(y, w);
}

static struct out *blocks_table(void)
{
    static const struct out_column columns[] = {
        {"block", OUT_NUMBER}, {"cached", OUT_SIZE}, {"from", OUT_TEXT},    {"worker", OUT_TEXT, .wide = true},
        {"address", OUT_TEXT}, {"tier", OUT_TEXT},   {"history", OUT_TEXT},
    };
    return out_table(columns, array_size(columns));
}

static void list_block(struct why *y, const struct block_place *b, unsigned w, enum way way,
                       const struct rec_block_state *s, uint64_t held)
{
    const struct rec_worker *worker = &y->map.workers[w]; /* w == map.count gives an all-zero entry */
    char story[BLOCK_STORY_MAX] = "", tier[TIER_SET_TEXT];
    if (!y->blocks || (y->block_count++ >= BLOCKS_SHOWN && !y->all_blocks))
        return;
    if (b->written)
        snprintf(story, sizeof(story), b->replicas.n > 8 ? "written by a client; %u replicas" : "written by a client",
                 b->replicas.n / 8);
    else if (worker->worker)
        block_story(y->cv, worker->worker, &b->block, held ? s : NULL, story);
    out_number(y->blocks, b->block.index);
    out_number(y->blocks, held);
    out_text(y->blocks, ways[way].from);
    out_id(y->blocks, worker->worker);
    out_text_of(y->blocks, worker->address);
    out_text(y->blocks, held && s->tiers ? tier_set_format(s->tiers, tier) : NULL);
    out_text_of(y->blocks, text_of(story));
}

/* Returns how many bytes of a clean block worker w has. */
static uint64_t held_by(struct why *y, const struct block_place *b, unsigned w, struct rec_block_state *ret)
{
    bool has = w < y->map.count && block_states_find(&y->states, w, b->block.index, ret) == 0 &&
               ret->version == b->block.version;
    return has ? ret->cached_bytes : 0;
}

static unsigned place_in_map(const struct why *y, uint64_t worker)
{
    unsigned w = 0;
    while (w < y->map.count && y->map.workers[w].worker != worker)
        w++;
    return w;
}

/* If another host's worker owns the block, returns the index of a local worker that has all of it. Otherwise, or if
 * there is none, returns y->map.count. */
static unsigned host_copy_of(struct why *y, const struct block_place *b, unsigned owner, uint64_t length,
                             struct rec_block_state *ret)
{
    for (unsigned w = 0; owner < y->map.count && !is_here(y, &y->map.workers[owner]) && w < y->map.count; w++)
        if (y->map.workers[w].in && way_from(y, w) == WAY_LOCAL && held_by(y, b, w, ret) >= length)
            return w;
    return y->map.count;
}

/* Returns the index of the worker from which the block's owner would copy the whole block instead of reading the store,
 * or y->map.count if there is none. */
static unsigned peer_of(struct why *y, const struct block_place *b, unsigned owner, uint64_t length,
                        struct rec_block_state *ret)
{
    uint64_t order[BLOCK_PEERS_QUERIED + 2];
    if (owner == y->map.count || y->map.count == 1)
        return y->map.count;
    unsigned n =
        place_order(y->map.members, y->map.count, b->block.inode, b->block.index, BLOCK_PEERS_QUERIED + 1, order);
    if (b->block.base_version > 1) /* the file was uploaded, so try the worker that kept the block */
        order[n++] = block_story_holder(y->cv, y->map.workers[owner].worker, &b->block);
    for (unsigned i = 0; i < n; i++)
        if (held_by(y, b, place_in_map(y, order[i]), ret) >= length)
            return place_in_map(y, order[i]);
    return y->map.count;
}

static bool is_known_lost(const struct why *y, uint64_t inode)
{
    rec_for_each (record, r, &y->lost)
        if (r.key.n == sizeof(inode) && get_be64(r.key.p) == inode)
            return true;
    return false;
}

static int add_block(const struct block_place *b, void *arg)
{
    struct why *y = arg;
    struct rec_block_state s = {};
    uint64_t start = (uint64_t)b->block.index * b->block.block_bytes;
    uint64_t length = b->written ? max(b->block.valid_length, b->block.base_length) : b->block.base_length;
    length = min(length, b->block.file_bytes - min(start, b->block.file_bytes));
    y->attachment = b->block.attachment;
    if (!length) /* the block was granted to a writer in advance, and is empty */
        return 0;
    unsigned w;
    int r = query_block_state(y, b, &w, &s);
    y->seen += length;
    if (b->written) {
        y->has_written = true;
        r = query_other_replicas(y, b, r, &w, &s);
        enum way way = way_of_written(y, w, r, &s);
        way = way >= WAY_DOWN && cli_is_saved(y->cv, b->block.inode) ? WAY_SAVED : way;
        count(y, w, way, length);
        list_block(y, b, w, way, &s, way < WAY_STORE ? length : 0);
        y->cached += way < WAY_STORE ? length : 0;
        return 0;
    }
    uint64_t held = r == 0 && s.version == b->block.version ? min(s.cached_bytes, length) : 0;
    struct rec_block_state other;
    unsigned copy = host_copy_of(y, b, w, length, &other);
    unsigned from = copy < y->map.count || held == length ? copy : peer_of(y, b, w, length, &other);
    if (from < y->map.count) {
        count(y, from, from == copy ? WAY_LOCAL : WAY_PEER, length);
        list_block(y, b, from, from == copy ? WAY_LOCAL : WAY_PEER, &other, length);
        y->cached += length;
        return 0;
    }
    if (held)
        count(y, w, way_from(y, w), held);
    enum way rest = w == y->map.count ? WAY_NOBODY : y->map.workers[w].worker == b->worker ? WAY_STORE : WAY_INSTEAD;
    rest = held < length && is_known_lost(y, b->block.inode) ? WAY_CHANGED : rest;
    if (held < length)
        count(y, w, rest, length - held);
    list_block(y, b, w, held < length ? rest : way_from(y, w), &s, held);
    y->cached += held;
    return 0;
}

static int add_file(struct why *y, const struct curvine_attr *attr)
{
    y->seen = 0;
    y->files++;
    y->bytes += attr->size;
    int r = block_states_init(&y->states, y->cv, &y->map, attr->inode);
    if (r == 0)
        r = cluster_each_block(y->cv, &y->map, attr->inode, add_block, y);
    block_states_fini(&y->states);
    if (r == 0 && y->seen < attr->size)
        count(y, y->map.count, !y->seen && attr->blocks && attr->size <= INLINE_MAX ? WAY_MASTER : WAY_ZEROS,
              attr->size - y->seen);
    return r;
}

static int add_entry(const struct tree_entry *e, void *arg)
{
    struct why *y = arg;
    if (++y->entries > ENTRIES_MAX)
        return -ECANCELED;
    return S_ISREG(e->attr.mode) ? add_file(y, &e->attr) : 0;
}

/* ---- the verdict and the advice --------------------------------------------------------------------------------- */

static uint64_t bytes_of(const struct why *y, enum way first, enum way last)
{
    uint64_t sum = 0;
    for (unsigned w = 0; w <= y->map.count; w++)
        for (enum way i = first; i <= last; i++)
            sum += y->sums[w][i].bytes;
    return sum;
}

static enum way slowest_of(const struct why *y)
{
    enum way slowest = WAYS - 1;
    while (slowest > WAY_ZEROS && !bytes_of(y, slowest, slowest))
        slowest--;
    return slowest;
}

static bool is_store(enum way w)
{
    return w == WAY_STORE || w == WAY_INSTEAD;
}

static bool is_on_the_way(const struct why *y, const struct rec_node_info *problem, enum health_code code)
{
    const unsigned w = place_in_map(y, problem->node);
    if (code == HEALTH_BUCKET_READS_FAIL)
        return problem->node == y->attachment && bytes_of(y, WAY_STORE, WAY_INSTEAD);
    if (code != HEALTH_WORKER_FAILING && code != HEALTH_WORKER_SLOW && code != HEALTH_LINK_TROUBLE &&
        code != HEALTH_WORKER_NO_BUCKET)
        return false;
    for (enum way i = code == HEALTH_WORKER_NO_BUCKET ? WAY_STORE : WAY_LOCAL; w < y->map.count && i <= WAY_INSTEAD;
         i++)
        if (y->sums[w][i].bytes)
            return true;
    return false;
}

/* Finds the worst problem that affects these reads, among those that clients and workers have reported to the
 * leader. */
static void find_trouble(struct why *y)
{
    struct cluster_view v cleanup(cluster_view_fini) = {};
    y->trouble = HEALTH_CODES;
    if (!bytes_of(y, WAY_LOCAL, WAY_INSTEAD) || cluster_view_glance(y->cli, &v) != CLI_OK || !v.leader)
        return;
    rec_for_each (node_info, n, &v.leader->response.nodes) {
        const enum health_code code = text_equal(n.role, TEXT("problem")) ? health_find(n.state) : HEALTH_CODES;
        if (code >= y->trouble || !is_on_the_way(y, &n, code))
            continue;
        y->trouble = code;
        snprintf(y->trouble_text, sizeof(y->trouble_text), "%s: " TEXT_FMT ": " TEXT_FMT, health_rows[code].summary,
                 TEXT_ARG(n.address), TEXT_ARG(n.detail));
    }
}

static bool is_sample(const struct why *y)
{
    return y->entries > ENTRIES_MAX;
}

/* Writes the verdict as one sentence. If only a directory's first files were examined, they can show that it is slow,
 * but not that it is fast. */
static void explain(const struct why *y, enum way slowest, const struct rec_attachment *m, char *out, size_t size)
{
    char part[24], all[24];
    uint64_t bytes = slowest >= WAY_SILENT   ? bytes_of(y, WAY_SILENT, WAYS - 1)
                     : is_store(slowest)     ? bytes_of(y, WAY_STORE, WAY_INSTEAD)
                     : slowest >= WAY_SOCKET ? bytes_of(y, min(slowest, (enum way)WAY_NETWORK), slowest)
                                             : 0;
    format_size(bytes, part, sizeof(part));
    format_size(y->bytes, all, sizeof(all));
    const char *doubt = slowest < WAY_STORE ? "not known for the whole directory; " : "";
    const int n = is_sample(y) ? snprintf(out, size, "%sin the first %u names: ", doubt, ENTRIES_MAX) : 0;
    out += n;
    size -= (size_t)n;
    if (!y->bytes)
        snprintf(out, size, "there is nothing to read");
    else if (slowest >= WAY_SILENT)
        snprintf(out, size, "%s of %s cannot be read now", part, all);
    else if (is_store(slowest) && m && m->failed.n)
        snprintf(out, size, "%s of %s are not cached, and the store does not answer: " TEXT_FMT, part, all,
                 TEXT_ARG(m->failed));
    else if (y->trouble != HEALTH_CODES)
        snprintf(out, size, "%s", y->trouble_text);
    else if (is_store(slowest) && m && m->freeze.state == FREEZE_FROZEN && !m->freeze.versions)
        snprintf(out, size, "%s of %s are frozen and not cached: they can be read only while the store is unchanged",
                 part, all);
    else if (is_store(slowest))
        snprintf(out, size, "slow the first time: %s of %s are not cached and come from the store", part, all);
    else if (slowest >= WAY_NETWORK)
        snprintf(out, size, "as fast as the network: %s of %s are cached on other hosts", part, all);
    else if (slowest == WAY_SOCKET)
        snprintf(out, size, "slower than it could be: the socket of this host's worker cannot be opened from here");
    else
        snprintf(out, size, "fast: %s", ways[slowest].text);
}

/* Writes the advice for faster reads, or "" if nothing helps or nothing is needed. */
static void advise(const struct why *y, enum way slowest, const struct rec_attachment *m, const char *path,
                   bool directory, char *out, size_t size)
{
    const struct rec_worker *here = NULL;
    for (unsigned w = 0; w < y->map.count; w++)
        here = is_here(y, &y->map.workers[w]) ? &y->map.workers[w] : here;
    out[0] = '\0';
    if (slowest == WAY_DAMAGED || slowest == WAY_LOST)
        snprintf(out, size, "write it again from a copy; which blocks: cv fs blocks :%s", SHELL(path));
    else if (slowest == WAY_SAVED)
        snprintf(out, size, "do not delete it; close it, and if write-back is paused: cv sync resume");
    else if (slowest == WAY_CHANGED && m)
        snprintf(out, size, "cv freeze --check :%s", SHELL_TEXT(m->path));
    else if (slowest >= WAY_SILENT)
        snprintf(out, size, "%s", cli_hint(y->cli, -CV_NO_WORKER));
    else if (is_store(slowest) && m && m->failed.n)
        snprintf(out, size, "cv health explain %s", health_rows[HEALTH_BUCKET_SILENT].code);
    else if (y->trouble != HEALTH_CODES)
        snprintf(out, size, "cv health explain %s", health_rows[y->trouble].code);
    else if (is_store(slowest) && m && m->freeze.state == FREEZE_FROZEN && !m->freeze.versions)
        snprintf(out, size, "cv pin %s:%s", directory ? "-r " : "", SHELL(path));
    else if (is_store(slowest))
        snprintf(out, size, "cv load %s:%s", directory ? "-r " : "", SHELL(path));
    else if (is_sample(y) && m && m->uri.n)
        snprintf(out, size, "cv load -r --check :%s", SHELL(path));
    else if (slowest >= WAY_NETWORK && !here)
        snprintf(out, size,
                 "run a worker on this host, too (docs/operating/install.md): it gets a share of the blocks, and all "
                 "that is written here");
    else if (slowest >= WAY_NETWORK && !here->up)
        snprintf(out, size, "%s", cli_hint(y->cli, -CV_NO_WORKER));
    else if (slowest >= WAY_NETWORK && m && m->uri.n)
        snprintf(out, size, "cv load --everywhere %s:%s", directory ? "-r " : "", SHELL(path));
    else if (slowest == WAY_SOCKET)
        snprintf(out, size, "let this user open " TEXT_FMT, TEXT_ARG(here->socket));
}

static bool crosses_network(const struct why *y, unsigned w, enum way way)
{
    return w < y->map.count && y->sums[w][way].bytes && way >= WAY_SOCKET && way <= WAY_INSTEAD &&
           way_from(y, w) != WAY_LOCAL;
}

/* Tests RDMA with each worker of the map. Returns the results, or NULL if memory runs out. */
static struct rdma_trial *try_rdma(const struct why *y)
{
    struct rdma_trial *trials = calloc(y->map.count + 1, sizeof(*trials));
    unsigned count = 0;
    for (unsigned w = 0; trials && w < y->map.count; w++)
        for (enum way i = 0; i < WAYS; i++)
            if (crosses_network(y, w, i)) {
                snprintf(trials[w].address, sizeof(trials->address), TEXT_FMT, TEXT_ARG(y->map.workers[w].address));
                count = w + 1;
            }
    query_client_try_rdma(trials, count, clock_ns() + RDMA_TRIAL_NS);
    return trials;
}

static void add_reason(struct out *o, enum way way, const struct rdma_trial *t)
{
    char text[128 + RDMA_REASON_MAX];
    snprintf(text, sizeof(text), "%s%s%s", ways[way].text,
             !t               ? ""
             : t->result == 1 ? "; by RDMA"
             : *t->reason     ? "; by TCP: "
                              : "",
             t ? t->reason : "");
    out_text_of(o, text_of(text));
}

static struct out *reads_table(const struct why *y)
{
    static const struct out_column columns[] = {
        {"from", OUT_TEXT},   {"bytes", OUT_SIZE}, {"blocks", OUT_NUMBER},
        {"worker", OUT_TEXT}, {"host", OUT_TEXT},  {"why", OUT_TEXT},
    };
    struct out *o = out_table(columns, array_size(columns));
    struct rdma_trial *trials cleanup(freep) = try_rdma(y);
    for (enum way i = WAYS; i-- > 0;)
        for (unsigned w = 0; w <= y->map.count; w++) {
            const struct sum *s = &y->sums[w][i];
            if (!s->bytes)
                continue;
            out_text(o, ways[i].from);
            out_colour(o, i >= WAY_SILENT ? OUT_BAD : i >= WAY_STORE ? OUT_WARN : OUT_GOOD);
            out_number(o, s->bytes);
            out_number(o, s->blocks);
            out_id(o, w < y->map.count ? y->map.workers[w].worker : 0);
            out_text_of(o, w < y->map.count ? y->map.workers[w].host : TEXT(""));
            add_reason(o, i, trials && crosses_network(y, w, i) ? &trials[w] : NULL);
        }
    return o;
}

/* ---- the file's attachment and object --------------------------------------------------------------------------- */

/* Finds the attachment with this id, or with id 0 the innermost one that contains the path. */
static bool find_attachment(const struct msg_attachment_list_response *list, uint32_t id, const char *path,
                            struct rec_attachment *ret)
{
    uint32_t longest = 0;
    bool found = false;
    rec_for_each (attachment, m, &list->attachments) {
        uint32_t n = m.path.n > 1 ? m.path.n : 0; /* for the root "/", the prefix is empty, so that any path matches */
        bool below = strncmp(path, m.path.p, n) == 0 && (path[n] == '/' || !path[n]);
        if (id ? m.attachment != id : !below || n < longest)
            continue;
        *ret = m;
        longest = n;
        found = true;
    }
    return found;
}

/* Adds the columns mount, store, object, etag and compared_ago. r is the result of the request for the object. */
static void add_object(struct out *o, const struct rec_attachment *m, int r, const struct msg_object_response *a)
{
    char uri[2 * PATH_SIZE];
    struct text path = m ? m->path : TEXT("");
    snprintf(uri, sizeof(uri), ":" TEXT_FMT, TEXT_ARG(path));
    out_text(o, m ? uri : NULL);
    out_text_of(o, m ? m->uri : TEXT(""));
    if (r < 0 || !m) {
        out_json(o,
                 r == -ENOENT || r == -ENODATA ? "none: it is in no store"
                 : r == -EACCES                ? "you may not read it"
                                               : "not known",
                 json_null());
        out_text(o, NULL);
        out_text(o, NULL);
        return;
    }
    uint32_t n = m->uri.n - (m->uri.n && m->uri.p[m->uri.n - 1] == '/');
    snprintf(uri, sizeof(uri), "%.*s/" TEXT_FMT, (int)n, m->uri.p, TEXT_ARG(a->key));
    out_json(o, uri, json_string(uri));
    out_text_of(o, a->etag);
    out_number_if(o, a->compared_ms != UINT64_MAX, a->compared_ms);
}

/* Returns, in words, whether the kernel would read the file by FUSE passthrough in a mount of this host. NULL: the
 * path is a directory. */
static const char *passthrough_of(const struct why *y, const struct curvine_attr *attr)
{
    if (S_ISDIR(attr->mode))
        return NULL;
    if (!(attr->flags & CURVINE_READ_ONLY))
        return "no: its attachment is not read-only";
    if (attr->size < CLIENT_WHOLE_BYTES_MIN)
        return "no: it has less than 16 MiB";
    if (bytes_of(y, WAY_LOCAL, WAY_LOCAL) != attr->size)
        return "no: not all of it is cached on this host";
    if (!kernel_is_at_least(6, 9))
        return "no: it needs Linux 6.9";
    return "possible, in a mount by root, while all of it is in memory";
}

/* Returns, in words, whether readers of many files open this one from their catalog, without the master. NULL: the
 * path is a directory, or the master does not report that. */
static const char *catalog_of(const struct why *y, const struct curvine_attr *attr)
{
    static const char *const texts[CATALOG_LEFT_OUT_COUNT] = {
        [CATALOG_HAS_IT] = "yes: readers of many files open it without the master",
        [CATALOG_NO_STORE] = "no: it is in no store, so each open asks the master",
        [CATALOG_UNSAVED] = "no: it has unsaved changes (cv sync flush)",
        [CATALOG_IN_USE] = "no: it is open for writing, or a mount is still filling its directory",
        [CATALOG_NOT_OBJECT] = "no: its content is not a finished object of the store",
        [CATALOG_OTHER_NAME] = "no: it has several names, or a name that differs from its key in the store",
        [CATALOG_UNREADABLE] = "no: you may not list its directory",
        [CATALOG_RECALLED] = "not now: it or a neighbour has changed in the last 30 s",
        [CATALOG_NOT_LISTED] =
            "not now: its directory was not listed within max_staleness, so each lookup asks the master",
    };
    const struct msg_catalog_page request = {.head = cli_head(), .inode = attr->inode, .flags = CATALOG_EXPLAIN};
    struct buf body cleanup(buf_fini) = {};
    struct msg_catalog_page_response a;
    if (S_ISDIR(attr->mode) || client_query(y->cv, MSG_catalog_page, msg_catalog_page_desc(), &request, 0, &body) < 0 ||
        msg_catalog_page_response_decode(body.p, body.n, &a) < 0 || a.left_out >= array_size(texts))
        return NULL;
    if (a.left_out == CATALOG_HAS_IT && attr->size > bound(client_sample_bytes))
        return "yes: readers of many files open it without the master. It is too large to bypass their control thread";
    return texts[a.left_out];
}

static int show(struct why *y, const char *path, const struct curvine_attr *attr)
{
    bool directory = S_ISDIR(attr->mode);
    const struct out_column columns[] = {
        {"path", OUT_TEXT},
        {"why", OUT_TEXT},
        {"action", OUT_TEXT},
        {"slowest", OUT_TEXT, .wide = true},
        {"files", OUT_NUMBER, .wide = !directory},
        {"more", OUT_BOOL, .wide = !directory},
        {"size", OUT_SIZE},
        {"cached", OUT_SIZE},
        {"mount", OUT_TEXT, .heading = "attachment"},
        {"store", OUT_TEXT},
        {"object", OUT_JSON},
        {"etag", OUT_TEXT},
        {"compared_ago", OUT_DURATION},
        {"object_size", OUT_SIZE, .wide = directory},
        {"object_modified", OUT_TIME, .wide = directory},
        {"passthrough", OUT_TEXT, .wide = directory || !(attr->flags & CURVINE_READ_ONLY)},
        {"catalog", OUT_TEXT, .wide = directory},
    };
    struct buf attachments cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    struct msg_object request = {.head = cli_head(), .inode = attr->inode};
    struct msg_object_response object = {};
    struct rec_attachment attachment, *m = NULL;
    char text[PATH_SIZE + 100];
    find_trouble(y);
    int r = client_query(y->cv, MSG_object, msg_object_desc(), &request, 0, &body);
    if (r == 0)
        r = msg_object_response_decode(body.p, body.n, &object);
    uint32_t id = r == 0 ? object.attachment : directory ? 0 : y->attachment;
    if (cli_attachment_list(y->cv, &attachments, &list) == 0 && find_attachment(&list, id, path, &attachment))
        m = &attachment;
    enum way slowest = slowest_of(y);
    struct out *o = out_record(columns, array_size(columns));
    snprintf(text, sizeof(text), ":%s", path);
    out_text(o, text);
    explain(y, slowest, m, text, sizeof(text));
    out_text(o, text);
    out_colour(o, slowest >= WAY_SILENT ? OUT_BAD : slowest >= WAY_STORE || is_sample(y) ? OUT_WARN : OUT_GOOD);
    advise(y, slowest, m, path, directory, text, sizeof(text));
    out_text(o, text[0] ? cli_typed(y->cli, text) : NULL);
    out_text(o, y->bytes ? ways[slowest].from : NULL);
    out_number(o, y->files);
    out_number(o, is_sample(y));
    out_number(o, y->bytes);
    out_number(o, y->cached);
    add_object(o, m, r, &object);
    out_number_if(o, r == 0 && !directory, object.size);
    out_number_if(o, r == 0 && !directory, object.mtime_ns);
    out_text(o, passthrough_of(y, attr));
    out_text(o, catalog_of(y, attr));
    out_nest(o, "reads", reads_table(y));
    if (y->block_count || y->cli->form == OUT_AS_JSON)
        out_nest(o, "blocks", y->blocks ? take(y->blocks) : blocks_table());
    int status = cli_print(y->cli, o);
    if (y->block_count > BLOCKS_SHOWN && !y->all_blocks)
        cli_say(y->cli, "the other %llu blocks: add --blocks\n", (unsigned long long)y->block_count - BLOCKS_SHOWN);
    if (y->has_written && !directory && y->cli->form < OUT_AS_JSON)
        cli_say_short_of(y->cli, y->cv, attr->inode);
    return status == CLI_OK && slowest >= WAY_SILENT ? CLI_DEGRADED : status;
}

/* Reports a failed lookup. A name that is new in a store may not be visible yet. */
static int fail_find(struct why *y, int r, const char *path)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    struct rec_attachment m;
    char hint[PATH_SIZE + 100];
    bool stored =
        r == -ENOENT && cli_attachment_list(y->cv, &body, &list) == 0 && find_attachment(&list, 0, path, &m) && m.uri.n;
    if (stored)
        snprintf(hint, sizeof(hint), "cv refresh :%s if it is new in " TEXT_FMT, SHELL_TEXT(m.path), TEXT_ARG(m.uri));
    return cli_fail(y->cli, r, stored ? hint : NULL, "find :%s", path);
}

static int examine_path(struct why *y, const char *path)
{
    struct curvine_attr attr;
    char where[PATH_SIZE];
    int r = curvine_stat(y->cv, path, CURVINE_FOLLOW, &attr);
    if (r == 0 && !S_ISREG(attr.mode) && !S_ISDIR(attr.mode))
        return cli_fail(y->cli, -EINVAL, "it is a device, a pipe or a socket: this host's kernel has its content",
                        "read :%s", path);
    if (r < 0)
        return fail_find(y, r, path);
    r = cluster_map_get(y->cv, &y->map);
    if (r < 0)
        return cli_fail(y->cli, r, NULL, "get the list of workers");
    if (attr.flags & CURVINE_READ_ONLY) /* only administrators may list lost files, so ignore a failure */
        (void)cli_record_list(y->cv, RECORD_LOST, &y->lost_body, &y->lost);
    y->blocks = S_ISDIR(attr.mode) ? NULL : blocks_table();
    y->sums = calloc(y->map.count + 1, sizeof(*y->sums));
    r = !y->sums             ? -ENOMEM
        : S_ISDIR(attr.mode) ? tree_walk(y->cv, path, TREE_BEFORE, UINT32_MAX, add_entry, y, where, sizeof(where))
                             : add_file(y, &attr);
    if (r < 0 && r != -ECANCELED)
        return cli_fail_path(y->cli, r, "look at", S_ISDIR(attr.mode) && y->sums ? where : path);
    return show(y, path, &attr);
}

int cmd_why(struct cli *cli, int argc, char **argv)
{
    struct why y = {.cli = cli, .all_blocks = cli_flag(cli, "blocks")};
    char path[PATH_SIZE];
    if (argc != 1)
        return cli_usage(cli, "expected one path");
    int status = cli_any_path(cli, argv[0], path, sizeof(path));
    if (status == CLI_OK)
        status = cli_connect(cli, &y.cv);
    if (status != CLI_OK)
        return status;
    boot_id_text(y.boot);
    status = examine_path(&y, path);
    out_free(y.blocks);
    free(y.sums);
    buf_fini(&y.lost_body);
    cluster_map_fini(&y.map);
    curvine_close(y.cv);
    return status;
}
