/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers which workers hold recently uploaded blocks, and turns those replicas into cached data. */
#include "worker/fill/saved_blocks.h"

#include <errno.h>
#include <pthread.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "worker/fill/recent_blocks.h"

#define REPORT_NS (60 * NS_PER_S)

struct saved {
    struct recent_block block;
    uint64_t version, epoch, holders[REPLICAS_MAX];
    uint32_t length;
    uint8_t holder_count;
    bool to_adopt;
};

struct saved_blocks {
    const struct worker_core *core;
    pthread_mutex_t lock; /* guards all below */
    struct recent_blocks blocks;
};

static struct block_key clean_key(const struct rec_saved_block *b)
{
    return (struct block_key){.inode = b->inode, .index = b->index, .version = b->base_version};
}

static unsigned holders_of(const struct rec_saved_block *b, uint64_t ret[REPLICAS_MAX])
{
    unsigned n = min(b->holders.n / 8, REPLICAS_MAX);
    for (unsigned i = 0; i < n; i++)
        ret[i] = get_le64(b->holders.p + 8ul * i);
    return n;
}

static bool is_among(const uint64_t *workers, unsigned count, uint64_t worker)
{
    while (count && workers[count - 1] != worker)
        count--;
    return count > 0;
}

bool saved_blocks_note(struct saved_blocks *s, const struct rec_saved_block *b)
{
    const struct block_key key = clean_key(b);
    if (!b->holders.n)
        return false;
    pthread_mutex_lock(&s->lock);
    struct saved *saved = recent_blocks_get(&s->blocks, &key, sizeof(*saved), bound(worker_holders));
    if (saved) {
        saved->version = b->version;
        saved->epoch = b->epoch;
        saved->length = b->held_length;
        saved->holder_count = (uint8_t)holders_of(b, saved->holders);
        saved->to_adopt = is_among(saved->holders, saved->holder_count, s->core->worker);
    }
    bool held = saved && saved->to_adopt;
    pthread_mutex_unlock(&s->lock);
    return held;
}

static struct saved look_up(struct saved_blocks *s, const struct block_key *key)
{
    pthread_mutex_lock(&s->lock);
    const struct saved *found = recent_blocks_find(&s->blocks, key);
    const struct saved saved = found ? *found : (struct saved){};
    pthread_mutex_unlock(&s->lock);
    return saved;
}

unsigned saved_blocks_holders(struct saved_blocks *s, const struct block_key *key, uint64_t ret[REPLICAS_MAX])
{
    const struct saved saved = look_up(s, key);
    memcpy(ret, saved.holders, sizeof(saved.holders));
    return saved.holder_count;
}

/* ---- from written to cached ---- */

/* Errors are ignored: the block is then just not cached. */
void saved_blocks_rebase(struct saved_blocks *s, struct block_store *store, const struct rec_saved_block *b)
{
    const struct block_key written = {.inode = b->inode, .index = b->index, .version = b->version}, key = clean_key(b);
    (void)block_write_rebase(store, &written, b->epoch, b->length, b->base_version);
    pthread_mutex_lock(&s->lock);
    struct saved *saved = recent_blocks_find(&s->blocks, &key);
    if (saved)
        saved->to_adopt = false;
    pthread_mutex_unlock(&s->lock);
}

void saved_blocks_adopt(struct saved_blocks *s, struct block_store *store, const struct block_key *key)
{
    const struct saved saved = look_up(s, key);
    const struct rec_saved_block b = {key->inode, key->index, saved.version, saved.epoch, saved.length, key->version};
    if (saved.to_adopt)
        saved_blocks_rebase(s, store, &b);
}

/* ---- notifying other workers ---- */

struct announcement {
    struct peer_call call;
    struct list link;
    uint64_t worker;
    struct buf blocks;
    uint32_t count;
};

static void on_announced(struct peer_call *call, int result, const struct rpc_frame *f)
{
    free(container_of(call, struct announcement, call));
}

static void add_to_announcement(struct list *announcements, uint64_t worker, const struct rec_saved_block *b)
{
    struct announcement *l = NULL;
    list_for_each (e, announcements)
        if (list_entry(e, struct announcement, link)->worker == worker)
            l = list_entry(e, struct announcement, link);
    if (!l && (l = calloc(1, sizeof(*l)))) {
        l->worker = worker;
        list_push_back(announcements, &l->link);
    }
    if (l)
        l->count += rec_saved_block_append(&l->blocks, b) == 0;
}

void saved_blocks_announce(struct saved_blocks *s, struct fill_peers *peers, const struct wire_list *blocks)
{
    struct list announcements = LIST_INIT(announcements);
    rec_for_each (saved_block, b, blocks) {
        uint64_t to[REPLICAS_MAX + 1], owner;
        unsigned n = holders_of(&b, to);
        if (n && fill_peers_order(peers, b.inode, b.index, PEERS_OWNING, 1, &owner) && !is_among(to, n, owner))
            to[n++] = owner;
        for (unsigned i = 0; i < n; i++)
            if (to[i] != s->core->worker)
                add_to_announcement(&announcements, to[i], &b);
    }
    for (struct list *e; (e = list_pop_front(&announcements));) {
        struct announcement *l = list_entry(e, struct announcement, link);
        const struct msg_blocks_saved m = {wire_list_of(&l->blocks, l->count)};
        l->call.done = on_announced;
        int r = fill_peers_call(peers, l->worker, &l->call, MSG_blocks_saved, &m, clock_ns() + REPORT_NS);
        buf_fini(&l->blocks);
        if (r < 0)
            free(l);
    }
}

/* ---- lifetime ---- */

int saved_blocks_new(const struct worker_core *core, struct saved_blocks **ret)
{
    struct saved_blocks *s = calloc(1, sizeof(*s));
    if (!s || recent_blocks_init(&s->blocks) < 0) {
        free(s);
        return -ENOMEM;
    }
    s->core = core;
    pthread_mutex_init(&s->lock, NULL);
    *ret = s;
    return 0;
}

struct saved_blocks *saved_blocks_free(struct saved_blocks *s)
{
    if (!s)
        return NULL;
    recent_blocks_fini(&s->blocks);
    pthread_mutex_destroy(&s->lock);
    free(s);
    return NULL;
}
