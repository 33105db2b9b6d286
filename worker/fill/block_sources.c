/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the workers from which a clean block can be fetched. An owner that lacks a block queries the next
 * BLOCK_PEERS_QUERIED workers that the hash ranks for it. If more new workers rank before the old owner, the block
 * comes from the store again. A worker learns of a new one with its next heartbeat. Until then both may fetch the same
 * data.
 */
#include "worker/fill/block_sources.h"

#include "base/data/bits.h"
#include "base/clock.h"
#include "base/error.h"

#define HOLDER_MS 1000
/* The timeout of a query to the owner, and to any worker once the store has failed. It is longer than HOLDER_MS,
 * because giving up then costs another request to the store. */
#define OWNER_MS 3000

static void query_sources(struct block_sources *s);
static void search_next_workers(struct block_sources *s);

static bool is_listed(const struct block_sources *s, struct block_source source)
{
    for (unsigned i = 0; i < s->count; i++)
        if (block_source_equal(s->list[i], source))
            return true;
    return false;
}

static uint64_t all_chunks(const struct block_sources *s)
{
    return bits_touched(0, s->block->base_length, BLOCK_CHUNK_BYTES);
}

static void query_source(struct block_sources *s, struct block_source source, uint16_t type, const void *message,
                         void (*done)(struct peer_call *, int, const struct rpc_frame *))
{
    s->questions = s->questions ?: calloc(SOURCES_MAX, sizeof(*s->questions));
    if (!s->questions || (source.worker == s->core->worker && !source.twin.inode) || is_listed(s, source))
        return;
    assert(s->count < SOURCES_MAX);
    struct source_question *q = &s->questions[s->count];
    uint64_t deadline_ns =
        clock_ns() + (source.kind == SOURCE_OWNER || s->store_failed ? OWNER_MS : HOLDER_MS) * NS_PER_MS;
    *q = (struct source_question){{.done = done, .prompt = true}, s};
    if (fill_peers_call(s->core->peers, source.worker, &q->call, type, message, deadline_ns) < 0)
        return;
    s->list[s->count++] = source;
    s->open++;
}

static void end_when_all_responded(struct block_sources *s)
{
    if (s->open)
        return;
    free(take(s->questions));
    s->state = SOURCES_FOUND;
}

static void notify_when_found(struct block_sources *s)
{
    if (s->state == SOURCES_FOUND)
        s->found(s);
}

/* ---- workers that hold the block ---- */

static void on_holder_response(struct peer_call *call, int result, const struct rpc_frame *f)
{
    const struct source_question *q = container_of(call, struct source_question, call);
    struct block_sources *s = q->all;
    struct msg_block_verify_response a;
    if (result == 0 && msg_block_verify_response_decode(f->body, f->header.body_len, &a) == 0)
        s->list[q - s->questions].chunks = all_chunks(s) & ~a.missing;
    else
        s->is_unsure |= s->search == SEARCH_RUNS;
    if (!--s->open && s->search == SEARCH_RUNS)
        search_next_workers(s);
    end_when_all_responded(s);
    notify_when_found(s);
}

static unsigned holders_of(struct block_sources *s, const struct rec_block *b, unsigned max, uint64_t *ret)
{
    const bool skips = !s->store_failed && fill_peers_are_skipped(s->core->peers, b);
    s->has_skipped |= skips;
    return fill_peers_order(s->core->peers, b->inode, b->index, skips ? PEERS_HOLDING : PEERS_ALL, max, ret);
}

static void query_holders(struct block_sources *s)
{
    const struct rec_block *b = s->block;
    const struct block_key key = {.inode = b->inode, .index = b->index, .version = b->version};
    const struct msg_block_verify m = {.block = *b, .count = b->block_bytes / BLOCK_CHUNK_BYTES};
    uint64_t holders[REPLICAS_MAX], order[BLOCK_PEERS_QUERIED + 1];
    unsigned held = saved_blocks_holders(s->core->saved, &key, holders);
    unsigned n = holders_of(s, b, array_size(order), order);
    for (unsigned i = 0; i < n && s->count < BLOCK_PEERS_QUERIED; i++)
        query_source(s, (struct block_source){SOURCE_HOLDER, order[i]}, MSG_block_verify, &m, on_holder_response);
    for (unsigned i = 0; i < held; i++)
        query_source(s, (struct block_source){SOURCE_HOLDER, holders[i]}, MSG_block_verify, &m, on_holder_response);
}

struct rec_block block_source_block(const struct block_source *source, const struct rec_block *b)
{
    struct rec_block requested = *b;
    if (source->kind == SOURCE_OWNER) /* the holder of a written block sends its replica */
        requested.copy_version = requested.holder = 0;
    if (source->twin.inode) {
        requested.inode = source->twin.inode;
        requested.version = requested.base_version = source->twin.version;
        requested.attachment = source->twin.attachment;
    }
    return requested;
}

void block_sources_find_twins(struct block_sources *s, const struct rec_twin *twins, uint32_t count)
{
    assert(s->state == SOURCES_FOUND && count <= TWINS_MAX);
    if (!count || s->queried_twins || s->block->epoch || block_sources_may_wait(s))
        return;
    s->queried_twins = true;
    s->state = SOURCES_FINDING;
    for (const struct rec_twin *t = twins; t < twins + count; t++) {
        struct block_source source = {SOURCE_HOLDER, .twin = *t};
        const struct msg_block_verify m = {.block = block_source_block(&source, s->block),
                                           .count = s->block->block_bytes / BLOCK_CHUNK_BYTES};
        uint64_t order[TWIN_HOLDERS];
        unsigned n = holders_of(s, &m.block, TWIN_HOLDERS, order);
        for (unsigned i = 0; i < n; i++) {
            source.worker = order[i];
            query_source(s, source, MSG_block_verify, &m, on_holder_response);
        }
    }
    end_when_all_responded(s);
}

/* Continue the search of all workers. Drop the listed workers that add no chunk, and query the next workers of the map
 * in their places. */
static void search_next_workers(struct block_sources *s)
{
    const struct msg_block_verify m = {.block = *s->block, .count = s->block->block_bytes / BLOCK_CHUNK_BYTES};
    uint64_t found = 0, worker;
    unsigned kept = 0;
    for (unsigned i = 0; i < s->count; i++)
        if (s->list[i].chunks & ~found) {
            found |= s->list[i].chunks;
            s->list[kept++] = s->list[i];
        }
    s->count = kept;
    while (found != all_chunks(s) && s->count < SOURCES_MAX && (worker = fill_peers_at(s->core->peers, s->searched))) {
        const struct block_source source = {SOURCE_HOLDER, worker};
        s->searched++;
        query_source(s, source, MSG_block_verify, &m, on_holder_response);
        s->is_unsure |= worker != s->core->worker && !is_listed(s, source);
    }
    s->search = s->open ? SEARCH_RUNS : SEARCH_DONE;
}

void block_sources_search(struct block_sources *s)
{
    assert(s->state == SOURCES_FOUND);
    if (s->search != SEARCH_WANTED && !(s->has_skipped && s->store_failed))
        return;
    s->state = SOURCES_FINDING;
    s->has_skipped = false;
    if (s->search == SEARCH_WANTED) {
        s->is_unsure = !fill_peers_are_up(s->core->peers);
        search_next_workers(s);
    } else {
        s->count = 0;
        s->queried_twins = false;
        query_holders(s);
    }
    end_when_all_responded(s);
}

/* ---- the tree ---- */

static void give_up_owner(struct block_sources *s, uint64_t owner)
{
    assert(s->failed_count < OWNERS_TRIED);
    s->failed_owners[s->failed_count++] = owner;
    s->count = 0;
}

static void on_owner_response(struct peer_call *call, int result, const struct rpc_frame *f)
{
    struct block_sources *s = container_of(call, struct source_question, call)->all;
    struct msg_block_feed_response a = {};
    const struct block_source owner = {SOURCE_OWNER, s->list[0].worker, all_chunks(s)};
    s->open = s->count = 0;
    if (result == 0)
        result = msg_block_feed_response_decode(f->body, f->header.body_len, &a);
    if (result < 0) {
        give_up_owner(s, owner.worker);
        query_sources(s);
    } else {
        if (a.parent && a.parent != s->core->worker)
            s->list[s->count++] = (struct block_source){SOURCE_PARENT, a.parent, owner.chunks};
        s->list[s->count++] = owner;
        end_when_all_responded(s);
    }
    notify_when_found(s);
}

/* Ask the block's owner from which worker to copy it. If the owner has failed, ask the next worker in the hash order,
 * as clients do. */
static void query_owner(struct block_sources *s)
{
    const struct msg_block_feed m = {*s->block, s->core->worker};
    uint64_t order[OWNERS_TRIED];
    order[0] = s->written.holder;
    unsigned n =
        order[0] ? 1
                 : fill_peers_order(s->core->peers, m.block.inode, m.block.index, PEERS_OWNING, OWNERS_TRIED, order);
    unsigned at = n && s->failed_count && order[0] == s->failed_owners[0];
    if (at < n)
        query_source(s, (struct block_source){SOURCE_OWNER, order[at]}, MSG_block_feed, &m, on_owner_response);
}

/* ---- finding ---- */

static void query_sources(struct block_sources *s)
{
    if (s->host_copy && s->failed_count < OWNERS_TRIED)
        query_owner(s);
    if (!s->open && !s->written.epoch)
        query_holders(s);
    end_when_all_responded(s);
}

static void on_map(struct peers_wait *w)
{
    struct block_sources *s = container_of(w, struct block_sources, map_wait);
    query_sources(s);
    notify_when_found(s);
}

void block_sources_find(struct block_sources *s)
{
    assert(s->state == SOURCES_UNKNOWN && !s->count);
    s->state = s->block->epoch ? SOURCES_FOUND : SOURCES_FINDING;
    s->map_wait.done = on_map;
    if (s->state == SOURCES_FINDING && !fill_peers_wait(s->core->peers, &s->map_wait))
        query_sources(s);
}

struct block_source block_sources_of(const struct block_sources *s, uint32_t chunk)
{
    for (unsigned i = 0; s->state == SOURCES_FOUND && i < s->count; i++)
        if (s->list[i].chunks >> chunk & 1)
            return s->list[i];
    return (struct block_source){SOURCE_STORE};
}

uint64_t block_sources_chunks(const struct block_sources *s)
{
    uint64_t chunks = 0;
    for (unsigned i = 0; s->state == SOURCES_FOUND && i < s->count; i++)
        chunks |= s->list[i].chunks;
    return chunks;
}

bool block_sources_may_wait(const struct block_sources *s)
{
    return s->count && s->list[0].kind != SOURCE_HOLDER;
}

void block_sources_drop(struct block_sources *s, const struct block_source *source)
{
    for (unsigned i = 0; s->state == SOURCES_FOUND && i < s->count; i++) {
        if (!block_source_equal(s->list[i], *source) || s->list[i].kind != source->kind)
            continue;
        s->list[i].chunks = 0;
        if (source->kind == SOURCE_OWNER) {
            give_up_owner(s, source->worker);
            s->state = SOURCES_UNKNOWN;
        }
    }
}
