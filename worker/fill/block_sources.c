/* SPDX-License-Identifier: Apache-2.0 */
#include "worker/fill/block_sources.h"

#include "base/bits.h"
#include "base/clock.h"
#include "base/error.h"

#define HOLDER_MS 1000
#define OWNER_MS  3000 /* giving up on it costs a second fetch */

static void go(struct block_sources *s);

static bool is_listed(const struct block_sources *s, uint64_t worker)
{
    for (unsigned i = 0; i < s->count; i++)
        if (s->list[i].worker == worker)
            return true;
    return false;
}

static uint64_t all_chunks(const struct block_sources *s)
{
    return bits_touched(0, s->block->base_length, BLOCK_CHUNK_BYTES);
}

static void ask(struct block_sources *s, enum source_kind kind, uint64_t worker, uint16_t type, const void *message,
                void (*done)(struct peer_call *, int, const struct rpc_frame *))
{
    s->questions = s->questions ?: calloc(SOURCES_MAX, sizeof(*s->questions));
    if (!s->questions || worker == s->core->worker || is_listed(s, worker))
        return;
    assert(s->count < SOURCES_MAX);
    struct source_question *q = &s->questions[s->count];
    uint64_t deadline_ns = clock_ns() + (kind == SOURCE_OWNER ? OWNER_MS : HOLDER_MS) * NS_PER_MS;
    *q = (struct source_question){{.done = done, .prompt = true}, s};
    if (fill_peers_call(s->core->peers, worker, &q->call, type, message, deadline_ns) < 0)
        return;
    s->list[s->count++] = (struct block_source){kind, worker};
    s->open++;
}

static void end_when_answered(struct block_sources *s)
{
    if (s->open)
        return;
    free(take(s->questions));
    s->state = SOURCES_FOUND;
}

static void tell_when_found(struct block_sources *s)
{
    if (s->state == SOURCES_FOUND)
        s->found(s);
}

/* ---- who has it ---- */

static void holder_answered(struct peer_call *call, int result, const struct rpc_frame *f)
{
    const struct source_question *q = container_of(call, struct source_question, call);
    struct block_sources *s = q->all;
    struct msg_block_verify_answer a;
    if (result == 0 && msg_block_verify_answer_decode(f->body, f->header.body_len, &a) == 0)
        s->list[q - s->questions].chunks = all_chunks(s) & ~a.missing;
    s->open--;
    end_when_answered(s);
    tell_when_found(s);
}

static void ask_holders(struct block_sources *s)
{
    const struct rec_block *b = s->block;
    const struct block_key key = {.inode = b->inode, .index = b->index, .version = b->version};
    const struct msg_block_verify m = {.block = *b, .count = b->block_bytes / BLOCK_CHUNK_BYTES};
    uint64_t holders[REPLICAS_MAX], order[BLOCK_PEERS_ASKED + 1];
    unsigned held = saved_blocks_holders(s->core->saved, &key, holders);
    unsigned n = fill_peers_order(s->core->peers, b->inode, b->index, PEERS_HOLDING, array_size(order), order);
    for (unsigned i = 0; i < n && s->count < BLOCK_PEERS_ASKED; i++)
        ask(s, SOURCE_HOLDER, order[i], MSG_block_verify, &m, holder_answered);
    for (unsigned i = 0; i < held; i++)
        ask(s, SOURCE_HOLDER, holders[i], MSG_block_verify, &m, holder_answered);
}

/* ---- the tree ---- */

static void give_up_owner(struct block_sources *s, uint64_t owner)
{
    assert(s->failed_count < OWNERS_TRIED);
    s->failed_owners[s->failed_count++] = owner;
    s->count = 0;
}

static void owner_answered(struct peer_call *call, int result, const struct rpc_frame *f)
{
    struct block_sources *s = container_of(call, struct source_question, call)->all;
    struct msg_block_feed_answer a = {0};
    const struct block_source owner = {SOURCE_OWNER, s->list[0].worker, all_chunks(s)};
    s->open = s->count = 0;
    if (result == 0)
        result = msg_block_feed_answer_decode(f->body, f->header.body_len, &a);
    if (result < 0 && result != -CV_UNKNOWN_MESSAGE) { /* an older owner feeds everybody itself */
        give_up_owner(s, owner.worker);
        go(s);
    } else {
        if (a.parent && a.parent != s->core->worker)
            s->list[s->count++] = (struct block_source){SOURCE_PARENT, a.parent, owner.chunks};
        s->list[s->count++] = owner;
        end_when_answered(s);
    }
    tell_when_found(s);
}

/* The next in the order stands in for an owner that has failed, as it does for clients. */
static void ask_owner(struct block_sources *s)
{
    const struct msg_block_feed m = {*s->block, s->core->worker};
    uint64_t order[OWNERS_TRIED];
    unsigned n = fill_peers_order(s->core->peers, m.block.inode, m.block.index, PEERS_OWNING, OWNERS_TRIED, order);
    unsigned at = n && s->failed_count && order[0] == s->failed_owners[0];
    if (at < n)
        ask(s, SOURCE_OWNER, order[at], MSG_block_feed, &m, owner_answered);
}

/* ---- both ---- */

static void go(struct block_sources *s)
{
    if (s->host_copy && s->failed_count < OWNERS_TRIED)
        ask_owner(s);
    if (!s->open)
        ask_holders(s);
    end_when_answered(s);
}

static void map_came(struct peers_wait *w)
{
    struct block_sources *s = container_of(w, struct block_sources, map_wait);
    go(s);
    tell_when_found(s);
}

void block_sources_find(struct block_sources *s)
{
    assert(s->state == SOURCES_UNKNOWN && !s->count);
    s->state = s->block->epoch ? SOURCES_FOUND : SOURCES_FINDING;
    s->map_wait.done = map_came;
    if (s->state == SOURCES_FINDING && !fill_peers_wait(s->core->peers, &s->map_wait))
        go(s);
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
        if (s->list[i].worker != source->worker || s->list[i].kind != source->kind)
            continue;
        s->list[i].chunks = 0;
        if (source->kind == SOURCE_OWNER) {
            give_up_owner(s, source->worker);
            s->state = SOURCES_UNKNOWN;
        }
    }
}
