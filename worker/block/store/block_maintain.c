/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The block store's maintenance, which runs each second: checksum idle blocks, sync data, free garbage, compact
 * segments, and evict down to the low watermark.
 */
#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "worker/block/space/block_clear.h"
#include "worker/block/space/block_hand.h"
#include "worker/block/space/block_sweep.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/store/block_curve.h"
#include "worker/block/write/block_durable.h"
#include "worker/block/write/block_interrupted.h"
#include "worker/block/write/block_sync.h"

/* The most that one round evicts for a resize: writers wait during an eviction. */
#define SHRINK_STEP       (1ull << 30)
#define COMPACT_AT_A_TIME 8
#define CALM_AT_A_TIME    65536
#define UNLOADED_NS       (NS_PER_S / 4) /* time per round for checksumming blocks that were unloaded */

/* Check a few segments, and compact the first of which at least half is dead. */
static int compact(struct block_store *s)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_DEAD), key;
    struct block_row_key from = block_key_u64(BLOCK_ROW_DEAD, s->compact_next);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    uint64_t found = 0;
    int n = 0, r = block_iter_new(s->index, &prefix, &from, &i);
    for (; r >= 0 && n < COMPACT_AT_A_TIME && !found && (r = block_iter_next(i, &key)) == 1; n++) {
        struct block_row_key segment = key;
        struct block_row_segment row;
        uint64_t dead = 0;
        segment.p[0] = BLOCK_ROW_SEGMENT;
        s->compact_next = get_be64(key.p + 1) + 1;
        r = block_index_get_sum(s->index, &key, &dead);
        if (r == 0)
            r = block_index_get(s->index, &segment, false, &row, sizeof(row));
        if (r == 0 && row.closed && dead >= row.bytes / 2)
            found = get_be64(key.p + 1);
        if (r == -ENOENT)
            r = 0;
    }
    if (r == 0 && !found && n < COMPACT_AT_A_TIME)
        s->compact_next = 0; /* the next search for a segment to compact begins at the first one */
    if (r < 0 || !found)
        return r < 0 ? r : 0;
    struct block_freed freed = {};
    r = block_clear_segment(s, found, BLOCK_SEGMENT_COMPACT, &freed);
    return r == -CV_BUSY ? 0 : r;
}

/* Returns a new reference to a block whose open chunks were not written for a while. NULL: there is none among the next
 * `*left` blocks. */
static struct block *next_calm(struct block_store *s, uint32_t calm_max, uint32_t *left, struct block_key *ret_key)
{
    struct block *found = NULL;
    pthread_mutex_lock(&s->lock);
    for (; *left && !found && !list_empty(&s->opened); --*left) {
        struct block *b = list_entry(list_pop_front(&s->opened), struct block, of_opened);
        if (!b->open && !b->watched)
            continue;
        list_push_back(&s->opened, &b->of_opened);
        if (++b->calm < calm_max || b->writers || b->busy || b->lost)
            continue;
        if (block_interrupted_has(s, b->inode)) /* a checksum would erase the record of the power cut */
            continue;
        b->calm = 0;
        b->refs++;
        *ret_key = (struct block_key){.inode = b->inode, .index = b->index, .version = b->version};
        found = b;
    }
    pthread_mutex_unlock(&s->lock);
    return found;
}

static int checksum_block(struct block_store *s, const struct block_key *key)
{
    int r = block_write_checksum(s, key, 0);
    /* These errors are harmless: the block has changed meanwhile, or a reader will find its damage. */
    return r == -CV_STALE_EPOCH || r == -CV_BUSY || r == -ENODATA || r == -CV_DATA_DAMAGED ? 0 : r;
}

static int checksum_idle_blocks(struct block_store *s, uint32_t calm_max)
{
    uint32_t left = 0;
    struct block *b;
    struct block_key key;
    int r = 0;
    pthread_mutex_lock(&s->lock);
    list_for_each (e, &s->opened)
        if (++left == CALM_AT_A_TIME)
            break;
    s->opened_count = left;
    pthread_mutex_unlock(&s->lock);
    while (r == 0 && (b = next_calm(s, calm_max, &left, &key))) {
        r = checksum_block(s, &key);
        block_unhold(s, b);
    }
    return r;
}

/* Checksum a block that was unloaded with open chunks. Errors: -CV_BUSY try again later. */
static int checksum_if_unloaded(struct block_store *s, uint64_t inode, uint32_t index,
                                const struct block_row_writing *row)
{
    pthread_mutex_lock(&s->lock);
    struct block *b = block_find(s, inode, index);
    bool resident = b && !b->loading;
    pthread_mutex_unlock(&s->lock);
    if (resident)
        return 0;
    int r = clock_ns() < s->unloaded.pass_until_ns ? block_hold(s, inode, index, &b) : -CV_BUSY;
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    const struct block_key key = {.inode = inode, .index = index, .version = b->version};
    pthread_mutex_unlock(&s->lock);
    r = checksum_block(s, &key);
    block_unhold(s, b);
    return r;
}

/* Checksum the blocks that were unloaded with open chunks. The index marks them as being written, which is how they are
 * found. They were not used lately, so they count as idle. */
static int checksum_unloaded(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    if (!s->unloaded.pass.started)
        s->unloaded.open_at_pass = s->unloaded.open;
    bool due = s->unloaded.open_at_pass != s->unloaded.open_checksummed;
    pthread_mutex_unlock(&s->lock);
    if (!due)
        return 0;
    s->unloaded.pass_until_ns = clock_ns() + UNLOADED_NS;
    int r = block_durable_each_writing(s, true, &s->unloaded.pass, checksum_if_unloaded);
    if (r < 0)
        return r == -CV_BUSY ? 0 : block_store_index_error(s, r);
    pthread_mutex_lock(&s->lock);
    s->unloaded.open_checksummed = s->unloaded.open_at_pass;
    s->unloaded.pass = (struct block_cursor){};
    pthread_mutex_unlock(&s->lock);
    return 0;
}

static void feed_curve(struct block_store *s)
{
    struct block_sample *next = s->options.curve ? malloc(bound(block_samples) * sizeof(*next)) : NULL;
    if (!next)
        return;
    const uint64_t mask = block_curve_mask(s->options.curve);
    pthread_mutex_lock(&s->lock);
    const struct block_samples samples = s->samples;
    s->samples = (struct block_samples){next, .mask = mask};
    pthread_mutex_unlock(&s->lock);
    block_curve_feed(s->options.curve, &samples);
    free(samples.taken);
}

int block_store_maintain(struct block_store *s)
{
    feed_curve(s);
    if (block_index_is_full(s->index)) {
        block_space_refresh(s);
        return 0;
    }
    int r = checksum_idle_blocks(s, s->options.calm_max ?: (uint32_t)bound(block_calm));
    if (r == 0)
        r = block_store_sync_most(s);
    if (r == 0) {
        block_sync_inherited(s);
        r = checksum_unloaded(s);
    }
    block_files_bury(s);
    block_space_refresh(s);
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->evict_lock);
    r = block_sweep(s); /* free garbage before evicting, or it would displace cached data */
    if (r == 0)
        r = compact(s);
    pthread_mutex_unlock(&s->evict_lock);
    if (r < 0)
        return block_store_index_error(s, r);
    pthread_mutex_lock(&s->lock);
    s->policy.now_s = (uint32_t)(clock_wall_ns() / NS_PER_S);
    s->policy.capacity = min(s->capacity, max(s->usable, s->used));
    uint64_t aim = s->capacity - min(s->capacity - min(s->size, s->capacity), SHRINK_STEP);
    const uint64_t high = block_policy_high_water(&s->policy, aim), low = block_policy_low_water(&s->policy, aim);
    uint64_t taken = s->used + s->reserved + s->options.segment_bytes;
    uint64_t left = (uint64_t)max(s->left, (int64_t)0);
    pthread_mutex_unlock(&s->lock);
    uint64_t freed, want = taken > high ? taken - low : 0;
    want = max(want, min(block_space_in_reserve(s, 0), (uint64_t)SHRINK_STEP));
    if (want && left < taken)
        /* Spare the files that clients have open: their space would be free only later. */
        r = block_hand_evict(s, want, false, &freed);
    return r == -CV_NO_SPACE ? 0 : r;
}
