/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the blocks that move between a worker's volumes. Hot blocks go up while the faster tier has space. Cold ones
 * go down to make that space, and when a volume is above VOLUME_HIGH_LEVEL. Pinned blocks stay in their tier. A leaving
 * volume gives away all that it can. Written data leaves memory, unless its scratch space names that tier. Only
 * list_blocks() and flush() wait for disks, and both give up on one that hangs.
 */
#include <errno.h>
#include <stddef.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "worker/volume/volume.h"

#define PAGE        64
#define STEP_PAGES  64              /* pages that one step checks */
#define STEP_BYTES  (256ull << 20)  /* moved in one step */
#define BATCH_BYTES (32ull << 20)   /* the moves of one batch share their syncs, and their writers wait together */
#define COOL_NS     (60 * NS_PER_S) /* a warm block that was not read for about twice this gives way to a hot one */

struct batch {
    struct volume *from;
    struct volume_move moves[VOLUME_MOVES_MAX];
    unsigned count;
    uint64_t bytes;
    uint64_t planned; /* bytes of all batches so far */
    bool moved;       /* some block has moved */
    int error;        /* the last error that will not go away by itself */
};

struct seen {
    struct block_info info;
    struct block_usage use;
    bool has_use; /* `use` was looked up, and found */
    bool left;    /* the block has moved to another volume */
};

struct page {
    struct block_cursor after;
    int max;
    bool written_too; /* look up the use of written blocks too */
    /* The caller moves blocks off this volume. The listing then marks the blocks that have moved already. It looks up
     * the usage of all others, except for the clean blocks of an abandoned volume. */
    bool leaving;
    struct seen blocks[PAGE];
};

static int list_work(struct volume *vol, void *arg)
{
    struct page *p = arg;
    struct block_info list[PAGE];
    struct block_found found;
    int n = block_store_list(vol->store, &p->after, list, p->max);
    for (int i = 0; i < n; i++) {
        const struct block_info *b = &list[i];
        struct seen *s = &p->blocks[i];
        bool wanted =
            p->leaving ? b->dirty || !vol->abandoned : !b->pinned && !b->lost && (!b->dirty || p->written_too);
        *s = (struct seen){*b};
        s->left =
            p->leaving && block_move_find(vol->store, b->inode, b->index, &found) == 0 && found.role == BLOCK_LEFT;
        s->has_use = wanted && !s->left && block_store_usage(vol->store, b->inode, b->index, &s->use) == 0;
    }
    return n;
}

/* List up to max blocks of the volume after the cursor, with their use. Returns their number. */
static int list_blocks(struct volume *vol, struct block_cursor after, int max, struct page *p)
{
    p->after = after;
    p->max = max;
    return volume_work(vol, list_work, p, offsetof(struct page, blocks) + (size_t)max * sizeof(p->blocks[0]));
}

/* Move a batch of blocks. The work takes its own references to the volumes, since it may still run after the caller has
 * dropped its own. */
static int move_work(struct worker_volumes *v, void *arg)
{
    struct batch *b = arg;
    unsigned count = 0;
    if (!volume_hold(b->from))
        return 0;
    while (count < b->count && volume_hold(b->moves[count].to))
        count++;
    volume_move(b->from, b->moves, count);
    while (count)
        volume_unhold(b->moves[--count].to);
    volume_unhold(b->from);
    return 0;
}

static void flush(struct batch *b)
{
    if (b->count)
        (void)worker_volumes_work(b->from->all, move_work, b, sizeof(*b));
    for (unsigned i = 0; i < b->count; i++) {
        int r = b->moves[i].result;
        b->moved |= r == 0;
        if (r < 0 && r != -CV_BUSY && r != -ENODATA && b->moves[i].urgent)
            b->error = r;
        volume_unhold(b->moves[i].to);
    }
    b->count = 0;
    b->bytes = 0;
}

/* Add a move to the batch, which takes over the caller's reference to `to`. */
static void add(struct batch *b, uint64_t inode, uint32_t index, uint64_t bytes, struct volume *to, bool urgent)
{
    b->moves[b->count++] = (struct volume_move){inode, index, to, urgent, .result = -CV_BUSY};
    b->bytes += bytes;
    b->planned += bytes;
    if (b->count == VOLUME_MOVES_MAX || b->bytes >= BATCH_BYTES)
        flush(b);
}

static struct volume_wish wish_for(struct volume *vol, const struct block_info *b, uint64_t bytes)
{
    struct volume_wish w = {.inode = b->inode, .index = b->index, .written = b->dirty, .bytes = bytes, .except = vol};
    volume_policy_of(vol->all, b->attachment, &w.policy);
    return w;
}

/* ---- down ---- */

static unsigned slower_tiers(const struct volume *vol)
{
    return vol->all->tiers & TIER_SET_ALL << (vol->tier + 1);
}

/* Returns whether unevictable data nearly fills the volume. Only then does written data move to a slower tier, because
 * moving clean data cannot make the space. */
static bool is_full_of_written(struct volume *vol)
{
    return volume_free_space(vol) < volume_capacity(vol) / 100 * (100 - VOLUME_FILL_LEVEL);
}

static void consider_down(struct batch *batch, const struct seen *seen)
{
    struct volume *vol = batch->from;
    const struct block_info *b = &seen->info;
    const struct block_usage use = seen->use;
    if (!seen->has_use || use.exported || use.writing)
        return;
    if (use.warm && vol->cools)
        block_store_set_heat(vol->store, b->inode, b->index, BLOCK_HEAT_COOLER);
    if (use.warm)
        return;
    const struct volume_wish w = wish_for(vol, b, use.bytes + batch->bytes);
    unsigned tiers = slower_tiers(vol) & (w.policy.cache.tiers && !b->dirty ? w.policy.cache.tiers : TIER_SET_ALL);
    struct volume *to = volume_choose(vol->all, &w, tiers);
    if (to)
        add(batch, b->inode, b->index, use.bytes, to, false);
}

/* Move cold blocks to a slower tier until `space` is free below the low level. pressed: the volume is too full, so if
 * no block is cold, warm ones are aged without delay. Returns whether anything has moved. */
static bool demote(struct volume *vol, uint64_t space, bool pressed)
{
    struct batch batch = {.from = vol};
    struct page page = {.written_too = is_full_of_written(vol)};
    pthread_mutex_lock(&vol->down_lock);
    const uint64_t bytes =
        (uint64_t)min(max((int64_t)space - volume_below(vol, VOLUME_LOW_LEVEL), (int64_t)0), (int64_t)STEP_BYTES);
    for (int pages = 0; pages < STEP_PAGES && batch.planned < bytes && clock_ns() >= vol->down.not_before_ns; pages++) {
        int n = list_blocks(vol, vol->down.cursor, PAGE, &page);
        for (int i = 0; i < n && batch.planned < bytes; i++) {
            consider_down(&batch, &page.blocks[i]);
            vol->down.cursor = (struct block_cursor){page.blocks[i].info.inode, page.blocks[i].info.index, true};
        }
        if (n > 0)
            continue;
        vol->cools = !vol->demoted && !batch.planned && (pressed || clock_ns() >= vol->cooled_ns + COOL_NS);
        vol->cooled_ns = vol->cools ? clock_ns() : vol->cooled_ns;
        vol->down =
            (struct volume_walk){.not_before_ns = vol->demoted || batch.planned ? 0 : clock_ns() + NS_PER_S / 2};
        vol->demoted = false;
        if (batch.planned) /* the next walk must not find a block that is still in the batch */
            break;
    }
    vol->demoted |= batch.planned && vol->down.cursor.started;
    flush(&batch);
    pthread_mutex_unlock(&vol->down_lock);
    return batch.moved;
}

/* ---- up ---- */

static bool make_space_above(struct volume *to, uint64_t bytes)
{
    int64_t space = volume_below(to, VOLUME_HIGH_LEVEL);
    if (space < (int64_t)bytes)
        demote(to, bytes, false);
    return space >= (int64_t)bytes || volume_below(to, VOLUME_HIGH_LEVEL) >= (int64_t)bytes;
}

static void consider_up(struct batch *batch, const struct block_key *key)
{
    struct volume *vol = batch->from;
    struct page page = {};
    int n = list_blocks(vol, (struct block_cursor){key->inode, key->index, .one_file = true}, 1, &page);
    const struct block_info b = page.blocks[0].info;
    const struct block_usage use = page.blocks[0].use;
    if (n != 1 || b.index != key->index || !page.blocks[0].has_use)
        return;
    const struct volume_wish w = wish_for(vol, &b, use.bytes);
    for (enum tier t = TIER_MEM; t < vol->tier; t++) {
        struct volume *to = volume_choose(vol->all, &w, (w.policy.cache.tiers ?: TIER_SET_ALL) & 1u << t);
        if (to && make_space_above(to, use.bytes + batch->bytes))
            return add(batch, b.inode, b.index, use.bytes, to, false);
        volume_unholdp(&to);
    }
}

static bool promote(struct volume *vol)
{
    struct batch batch = {.from = vol};
    struct block_key hot;
    int taken = 0;
    while (taken < STEP_PAGES * PAGE && batch.planned < STEP_BYTES && vol->all->running &&
           block_store_take_hot(vol->store, &hot, 1) == 1) {
        consider_up(&batch, &hot);
        taken++;
    }
    flush(&batch);
    return batch.moved;
}

/* ---- written data from memory to a disk ---- */

static void consider_rescue(struct batch *batch, const struct seen *seen)
{
    struct volume *vol = batch->from;
    const struct block_info *b = &seen->info;
    if (!b->dirty || b->lost || seen->left || !volume_misplaces(vol, b->attachment))
        return;
    vol->rescue_bytes += b->length;
    const struct volume_wish w = wish_for(vol, b, seen->use.bytes + batch->bytes);
    struct volume *to = volume_choose(vol->all, &w, TIER_SET_DISKS);
    if (to)
        add(batch, b->inode, b->index, seen->use.bytes, to, true);
}

/* Move misplaced written data from memory to a disk. Written data is misplaced if the worker had no disk, or if its
 * scratch attachment no longer asks for the tier MEM. Returns whether any has moved. */
static bool rescue(struct volume *vol)
{
    struct batch batch = {.from = vol};
    struct page page = {.leaving = true};
    int n = vol->tier == TIER_MEM && vol->dirty_bytes;
    for (int pages = 0; n > 0 && pages < STEP_PAGES && batch.planned < STEP_BYTES; pages++) {
        n = list_blocks(vol, vol->rescue.cursor, PAGE, &page);
        for (int i = 0; i < n && batch.planned < STEP_BYTES; i++) {
            consider_rescue(&batch, &page.blocks[i]);
            vol->rescue.cursor = (struct block_cursor){page.blocks[i].info.inode, page.blocks[i].info.index, true};
        }
    }
    if (n == 0 || vol->rescue_bytes > vol->misplaced_bytes)
        vol->misplaced_bytes = vol->rescue_bytes;
    if (n == 0) {
        vol->rescue = (struct volume_walk){};
        vol->rescue_bytes = 0;
    }
    flush(&batch);
    return batch.moved;
}

bool volume_balance(struct volume *vol)
{
    bool moved = rescue(vol);
    if (slower_tiers(vol) && volume_below(vol, VOLUME_HIGH_LEVEL) < 0)
        moved |= demote(vol, 0, true);
    if (vol->all->tiers & ((1u << vol->tier) - 1))
        moved |= promote(vol);
    return moved;
}

/* ---- emptying a leaving volume ---- */

/* Decide whether a block of a leaving volume moves. Clean data moves too, if another volume has free space for it. */
static void consider_out(struct batch *batch, const struct seen *seen)
{
    struct volume *vol = batch->from;
    const struct block_info *b = &seen->info;
    const struct block_usage use = seen->use;
    if (seen->left)
        return;
    bool must = b->dirty || (b->pinned && !vol->abandoned);
    vol->left_over += must;
    if (!must && vol->abandoned)
        return;
    struct volume_wish w = wish_for(vol, b, use.bytes + batch->bytes);
    struct volume *to =
        must ? volume_choose(vol->all, &w, 1u << vol->tier) ?: volume_choose(vol->all, &w, TIER_SET_DISKS)
             : volume_place(vol->all, &w);
    if (to && (must || volume_below(to, VOLUME_HIGH_LEVEL) > (int64_t)w.bytes))
        return add(batch, b->inode, b->index, use.bytes, to, must);
    volume_unholdp(&to);
    if (must)
        batch->error = -CV_NO_SPACE;
}

/* Record why a leaving volume cannot be emptied. A volume that has failed meanwhile keeps the reason of its failure. */
static void say_why_it_stays(struct volume *vol)
{
    const char *why = vol->leave_error == -CV_NO_SPACE       ? "the others have no room for its written or pinned data"
                      : vol->leave_error == -CV_DATA_DAMAGED ? "it has damaged files (cv fsck names them)"
                                                             : cv_error_text(vol->leave_error);
    pthread_mutex_lock(&vol->all->lock);
    if (vol->state == VOLUME_LEAVING && vol->leave_error)
        snprintf(vol->reason, sizeof(vol->reason), "it cannot leave: %s", why);
    else if (vol->state == VOLUME_LEAVING)
        vol->reason[0] = '\0';
    pthread_mutex_unlock(&vol->all->lock);
}

/* Finish one walk over a leaving volume. Once a walk finds nothing that must move, the volume's clean data is
 * abandoned, so that requests stop using it. The volume is empty when two walks in a row find nothing and end without a
 * request using it. */
static enum volume_leaving end_walk(struct volume *vol)
{
    bool nothing = !vol->left_over && !vol->leave_error, was_unused = vol->unused;
    say_why_it_stays(vol);
    vol->out = (struct volume_walk){};
    vol->left_over = 0;
    vol->leave_error = 0;
    if (nothing && !vol->abandoned) {
        vol->abandoned = true;
        vol->all->generation++;
    }
    vol->unused = nothing && !vol->routes;
    return vol->unused && was_unused ? VOLUME_EMPTY : VOLUME_WAITS;
}

enum volume_leaving volume_empty(struct volume *vol)
{
    struct batch batch = {.from = vol};
    struct page page = {.leaving = true};
    int n = 1;
    for (int pages = 0; n > 0 && pages < STEP_PAGES && batch.planned < STEP_BYTES; pages++) {
        n = list_blocks(vol, vol->out.cursor, PAGE, &page);
        for (int i = 0; i < n && batch.planned < STEP_BYTES; i++) {
            consider_out(&batch, &page.blocks[i]);
            vol->out.cursor = (struct block_cursor){page.blocks[i].info.inode, page.blocks[i].info.index, true};
        }
    }
    flush(&batch);
    vol->leave_error = n < 0 ? n : batch.error ?: vol->leave_error;
    return n > 0 ? VOLUME_BUSY : end_walk(vol);
}
