/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the eviction policy on the blocks of a store (block_use.h). */
#include "worker/block/state/block_use.h"

#include <sched.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/hash.h"

#define HOT_CHECKS       4096         /* blocks that one block_store_take_hot() checks */
#define GROWTH_MAX       (128u << 20) /* of block_file.growth */
#define VISITS_AT_A_TIME 2048u        /* blocks that a walk over all of them visits before it releases the lock */
#define IN_USE_S         86400u

/* ---- reads ---- */

/* Add a read to the sample from which block_curve.h estimates hit rates. While the sample's buffer is full, reads are
 * not counted at all, so the ratio of misses stays right. */
static void sample(struct block_store *s, struct block *b, uint64_t chunks)
{
    struct block_samples *all = &s->samples;
    for (uint64_t left = all->taken && !block_dirty(b) ? chunks : 0; left && all->count < bound(block_samples);
         left &= left - 1) {
        const uint32_t chunk = (uint32_t)__builtin_ctzll(left), start = chunk * BLOCK_CHUNK_BYTES;
        const struct block_sample one = {b->inode, b->index, chunk, b->fetched >> chunk & 1,
                                         min(b->length - min(b->length, start), BLOCK_CHUNK_BYTES)};
        all->read_bytes += one.bytes;
        if (!(block_sample_hash(&one) & all->mask))
            all->taken[all->count++] = one;
    }
    b->fetched &= ~chunks;
}

static void count_read(struct block_store *s, struct block *b, uint64_t chunks)
{
    if (chunks & b->present)
        block_policy_read(&s->policy, &b->heat, chunks & b->present, block_bytes_of(b, chunks & b->present));
    block_count_heat(s, b);
    sample(s, b, chunks & b->present);
    b->recent = true;
    if (block_heat_hot(&b->heat) & chunks && list_empty(&b->of_hot))
        list_push_back(&s->hot, &b->of_hot);
}

/* Returns whether this read begins a new pass through the chunk. All reads of one pass count as a single use, even if
 * they come out of order. A pass ends when a 64 KiB unit is read again. */
static bool begins_pass(struct block *b, uint32_t chunk, uint32_t from, uint32_t to, bool goes_on)
{
    typeof(b->passes[0]) *pass = &b->passes[chunk % array_size(b->passes)];
    uint16_t units = (uint16_t)bits_touched(from, to - from, BLOCK_UNIT_BYTES);
    bool begins = pass->chunk != chunk || !pass->units || pass->units & units;
    begins &= !goes_on;
    pass->units = begins || pass->chunk != chunk ? units : pass->units | units;
    pass->chunk = (uint8_t)chunk;
    return begins;
}

void block_use_read(struct block_store *s, struct block *b, uint32_t offset, uint32_t length)
{
    uint64_t chunks = 0;
    const bool after_open =
        !offset && length > 1 && b->next_offset == 1; /* a mount reads the first byte at each open */
    for (uint32_t at = offset, end = offset + length, to; at < end; at = to) {
        uint32_t chunk = at / BLOCK_CHUNK_BYTES, start = chunk * BLOCK_CHUNK_BYTES;
        to = min(end, start + BLOCK_CHUNK_BYTES);
        const bool goes_on = at ? at > start && at == b->next_offset : after_open;
        chunks |= (uint64_t)begins_pass(b, chunk, at - start, to - start, goes_on) << chunk;
    }
    b->next_offset = offset + length;
    if (b->file)
        b->file->growth -= min(b->file->growth, block_bytes_of(b, chunks));
    count_read(s, b, chunks);
}

void block_store_opened(struct block_store *s, uint64_t inode, uint32_t index, bool again)
{
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, inode, index);
    if (b && !b->loading && again) {
        sample(s, b, b->present & b->fetched);
        b->heat.awaited = false;
    } else if (b && !b->loading) {
        if (b->was_opened) /* count the first opener's reads of the chunks that were fetched after its open */
            block_heat_add_first_read(&b->heat, b->present);
        b->was_opened = true;
        count_read(s, b, b->present);
    }
    pthread_mutex_unlock(&s->lock);
}

void block_store_expect(struct block_store *s, uint64_t inode, uint32_t index)
{
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, inode, index);
    if (b && !b->loading) {
        block_policy_touch(&s->policy, &b->heat);
        b->heat.awaited = true;
    }
    pthread_mutex_unlock(&s->lock);
}

/* ---- what was evicted ---- */

static struct block_ghost *ghost_of(const struct block_store *s, const struct block *b, uint32_t *ret_tag)
{
    uint64_t hash = hash_u64(hash_u64(b->inode) + b->index);
    *ret_tag = (uint32_t)(hash >> 32);
    return &s->ghosts[hash & s->block_mask];
}

/* Returns how many blocks of its size b represents in the sample of evictions; 0: b is not sampled. The rate is chosen
 * so that the table of evicted blocks (ghosts) covers eight times the capacity. */
static uint64_t sample_weight(const struct block_store *s, const struct block *b)
{
    if (s->stats.evicted_bytes >= s->overflow_until)
        return 1;
    const uint64_t bytes_per_ghost = 8 * s->capacity / (s->block_mask + 1ull);
    const uint64_t weight = max(bytes_per_ghost / max(b->length, BLOCK_PAGE), UINT64_C(1));
    uint32_t tag;
    (void)ghost_of(s, b, &tag);
    return tag % weight ? 0 : weight;
}

void block_use_evicted(struct block_store *s, const struct block *b, const struct block_heat *h, uint64_t chunks)
{
    if (!sample_weight(s, b))
        return;
    uint32_t tag;
    struct block_ghost *g = ghost_of(s, b, &tag);
    *g = (struct block_ghost){(g->tag == tag ? block_policy_remembers(&s->policy, g) : 0) | chunks, h->used, tag,
                              (h->high & chunks) != 0};
}

void block_use_filled(struct block_store *s, struct block *b, uint64_t chunks, bool ahead)
{
    const uint64_t bytes = block_bytes_of(b, chunks);
    uint32_t tag;
    const struct block_ghost *g = ghost_of(s, b, &tag);
    block_policy_fetch(&s->policy, &b->heat, chunks, bytes, g->tag == tag ? g : NULL, sample_weight(s, b));
    if (b->file)
        b->file->growth = (uint32_t)min(b->file->growth + 2 * bytes, (uint64_t)GROWTH_MAX);
    b->heat.awaited |= ahead;
    b->fetched |= chunks;
    b->was_opened &= (b->present & ~chunks) != 0;
    memset(b->passes, 0, sizeof(b->passes));
}

/* ---- the histogram ---- */

/* Visit the blocks in memory. Some may be missed or visited twice, because others go on while the lock is released. */
static void visit_blocks(struct block_store *s, void (*visit)(struct block_store *, const struct block *, void *),
                         void *arg)
{
    struct list *e = s->lru.next;
    for (uint64_t left = s->block_count; left && e != &s->lru; left--) {
        struct block *b = list_entry(e, struct block, lru);
        const bool pauses = left % VISITS_AT_A_TIME == 0 && !b->loading;
        if (pauses) {
            b->refs++;
            pthread_mutex_unlock(&s->lock);
            sched_yield();
            pthread_mutex_lock(&s->lock);
        }
        if (!b->loading)
            visit(s, b, arg);
        e = e->next;
        if (pauses)
            block_unhold_locked(s, b);
    }
}

/* Only the last resort evicts the files that clients have open. */
static void add_to_histogram(struct block_store *s, const struct block *b, void *arg)
{
    struct block_histogram *c = arg;
    if (b->file && block_file_out(s, b->file))
        c->held += block_evictable_bytes(b, b->present);
    else
        block_histogram_add(c, &s->policy, &b->heat, block_evictable_bytes(b, ~b->heat.high),
                            block_evictable_bytes(b, b->heat.high));
}

void block_use_plan(struct block_store *s)
{
    if (!block_policy_wants_plan(&s->policy))
        return;
    struct block_histogram histogram = {s->policy.now};
    visit_blocks(s, add_to_histogram, &histogram);
    for (const struct block_cohort *k = s->cohorts.all; k < s->cohorts.all + s->cohorts.count; k++) {
        const struct block_heat heat = block_cohort_heat(k, 1);
        block_histogram_add(&histogram, &s->policy, &heat, k->bytes, 0);
    }
    block_policy_plan(&s->policy, &histogram);
}

bool block_use_evicts_unloaded(struct block_store *s, uint64_t id)
{
    const struct block_cohort *k = block_cohorts_find(&s->cohorts, id);
    const struct block_heat heat = block_cohort_heat(k, 1);
    return !k->bytes || block_policy_victims(&s->policy, &heat, 1);
}

/* If a round finds nothing in the first cohort, the rest of its bytes are written or pinned. */
void block_use_round(struct block_store *s)
{
    const bool first_goes = block_use_evicts_unloaded(s, 0);
    if (block_policy_end_round(&s->policy) && first_goes)
        s->cohorts.all[0].bytes = 0;
}

static void add_if_in_use(struct block_store *s, const struct block *b, void *sum)
{
    *(uint64_t *)sum += b->heat.used_s + IN_USE_S > s->policy.now_s ? block_evictable_bytes(b, b->present) : 0;
}

uint64_t block_store_bytes_in_use(struct block_store *s)
{
    uint64_t sum = 0;
    pthread_mutex_lock(&s->lock);
    visit_blocks(s, add_if_in_use, &sum);
    for (const struct block_cohort *k = s->cohorts.all; k < s->cohorts.all + s->cohorts.count; k++)
        sum += k->used_s + IN_USE_S > s->policy.now_s ? k->bytes : 0;
    pthread_mutex_unlock(&s->lock);
    return sum;
}

/* ---- for moves between stores ---- */

int block_store_take_hot(struct block_store *s, struct block_key *out, int max)
{
    struct list exported = LIST_INIT(exported);
    int n = 0;
    pthread_mutex_lock(&s->lock);
    for (int i = 0; i < HOT_CHECKS && n < max && !list_empty(&s->hot); i++) {
        struct block *b = list_entry(list_pop_front(&s->hot), struct block, of_hot);
        int hot = __builtin_popcountll(block_heat_hot(&b->heat) & b->present);
        if (!hot || 4 * hot < __builtin_popcountll(b->present) || block_dirty(b))
            continue;
        if (!b->packed && block_file_out(s, b->file))
            list_push_back(&exported, &b->of_hot);
        else
            out[n++] = (struct block_key){.inode = b->inode, .index = b->index, .version = b->version};
    }
    list_append_all(&s->hot, &exported);
    pthread_mutex_unlock(&s->lock);
    return n;
}

void block_store_set_heat(struct block_store *s, uint64_t inode, uint32_t index, enum block_heat_change how)
{
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, inode, index);
    if (b && !b->loading && how == BLOCK_HEAT_COOLER)
        block_heat_cool(&b->heat, b->present);
    else if (b && !b->loading)
        b->heat.low = b->heat.high = b->present;
    if (b && !b->loading)
        block_count_heat(s, b);
    pthread_mutex_unlock(&s->lock);
}

int block_store_usage(struct block_store *s, uint64_t inode, uint32_t index, struct block_usage *ret)
{
    struct block *b;
    char name[BLOCK_NAME_MAX] = "";
    struct stat st;
    int r = block_hold(s, inode, index, &b);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    if (b->file && b->exists) {
        *ret = (struct block_usage){
            .bytes = b->packed ? (uint64_t)block_packed_bytes(b->length) : block_charge(b, b->present),
            .used_s = b->heat.used_s,
            .warm = (b->heat.high & b->present) != 0,
            .exported = !b->packed && (b->pinned || block_dirty(b) ? block_file_exported : block_file_out)(s, b->file),
            .writing = b->open || b->watched,
        };
        block_dir_name((enum block_file_type)b->file->type, b->file->id, name);
    }
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    if (name[0] && !ret->used_s && fstatat(s->dir.fd, name, &st, 0) == 0)
        ret->used_s = (uint32_t)st.st_mtime;
    return name[0] ? 0 : -ENODATA;
}
