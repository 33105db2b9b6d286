/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Evicts cached data with the clock algorithm. The clock's position, its *hand*, goes round all backing files in order
 * of inode and block, then all segments, and again. It reads the order from the index, so it needs nothing in memory
 * and continues where it was after a restart. The policy is in block_evict.h. Only one thread evicts at a time
 * (evict_lock). It never waits for a claimed block, because a thread that evicts to make space has claims of its own.
 */
#include "worker/block/space/block_hand.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "worker/block/space/block_clear.h"
#include "worker/block/space/block_drop.h"
#include "worker/block/space/block_retire.h"
#include "worker/block/space/block_sweep.h"
#include "worker/block/state/block_commit.h"
#include "worker/block/state/block_space.h"
#include "worker/block/state/block_state.h"
#include "worker/block/state/block_use.h"

#define BATCH_FILES 32 /* whole files that share one synced batch */
#define BATCH_STEPS 64 /* commit the batch after this many steps of the clock, because users of its files are waiting */
#define POLL_MS     2  /* while another thread evicts, check at this interval whether there is enough space */
#define POLL_MAX_MS 64 /* the polling interval grows up to this limit */

struct pass {
    struct block_freed freed;
    uint64_t counted;  /* the part of freed.now and `waiting` that the policy has counted */
    uint64_t waiting;  /* bytes of the files in the batch */
    uint32_t held_for; /* steps since the first file joined the batch */
    uint32_t rounds;   /* rounds of the clock since something was last freed */
    bool hard;         /* last resort: also evict files that clients have open, and clean chunks of written blocks */
    bool kept;         /* in this round of the eviction clock, the plan has kept data that a wider one may take */
    bool in_use;       /* in this round of the eviction clock, some clean data has stayed */
    bool over;         /* another round of the clock would free nothing */
    struct block_batch *batch;
    struct block_retire files[BATCH_FILES];
    int count;
};

/* ---- whole files ---- */

static int flush(struct block_store *s, struct pass *p)
{
    int r = p->count ? block_store_commit(s, p->batch, true) : 0;
    for (int i = 0; i < p->count; i++) {
        uint64_t *sum = block_file_out(s, p->files[i].file) ? &p->freed.later : &p->freed.now;
        uint64_t bytes = p->files[i].bytes;
        if (r < 0) {
            block_retire_abort(s, &p->files[i]);
            continue;
        }
        r = block_retire_finish(s, &p->files[i]);
        if (r == 0)
            *sum += bytes;
    }
    p->count = 0;
    p->waiting = p->held_for = 0;
    block_batch_clear(p->batch);
    return r;
}

/* Add the whole file to the batch of evictions if the plan evicts all its data, and that is unused. Returns 1 if it was
 * added, 0 if it stays, or an error. */
static int retire_victim(struct block_store *s, struct pass *p, struct block_file *f)
{
    int r = block_retire_prepare(s, f, NULL, true, p->batch, &p->files[p->count]);
    if (r == -CV_BUSY || r == -ENOENT)
        return 0;
    if (r < 0)
        return r;
    p->waiting += p->files[p->count++].bytes;
    if (p->count == BATCH_FILES)
        r = flush(s, p);
    return r < 0 ? r : 1;
}

/* ---- single blocks of large files ---- */

static int drop_victims(struct block_store *s, struct pass *p, uint64_t inode, uint32_t index)
{
    struct block *b;
    int r = block_hold(s, inode, index, &b);
    if (r < 0)
        return r == -CV_BUSY ? 0 : r;
    pthread_mutex_lock(&s->lock);
    const uint64_t clean = !block_dirty(b) || p->hard ? block_clean_chunks(b) : 0;
    const uint64_t victims = clean & block_use_victims(s, b), bytes = block_charge(b, victims);
    const bool mine = victims && !b->readers && !b->writers && block_try_claim(s, b);
    const struct block_heat heat = b->heat; /* the drop resets it */
    p->kept |= victims != clean;
    p->in_use |= clean != (mine ? victims : 0);
    pthread_mutex_unlock(&s->lock);
    if (mine) {
        r = block_drop(s, b, victims);
        if (r == 0) {
            p->freed.now += bytes;
            pthread_mutex_lock(&s->lock);
            s->stats.evicted_bytes += bytes;
            block_use_evicted(s, b, &heat, victims);
            pthread_mutex_unlock(&s->lock);
        }
    }
    pthread_mutex_lock(&s->lock);
    if (mine)
        block_unclaim(s, b);
    block_unhold_locked(s, b);
    pthread_mutex_unlock(&s->lock);
    return r == -CV_BUSY ? 0 : r;
}

/* ---- the round ---- */

/* Find the file's next two blocks from `index` on. *ret_count: how many there are; ret_index: their indexes;
 * *ret_first: the row of the first. */
static int next_blocks(struct block_store *s, uint64_t inode, uint32_t index, uint32_t ret_index[2], int *ret_count,
                       struct block_row_block *ret_first)
{
    struct block_row_key prefix = block_key_u64(BLOCK_ROW_BLOCK, inode), key;
    struct block_row_key from = block_key_block(BLOCK_ROW_BLOCK, inode, index);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    *ret_count = 0;
    int r = block_iter_new(s->index, &prefix, &from, &i);
    while (r >= 0 && *ret_count < 2 && (r = block_iter_next(i, &key)) == 1) {
        if (!*ret_count)
            r = block_iter_row(i, ret_first, sizeof(*ret_first));
        ret_index[(*ret_count)++] = get_be32(key.p + 9);
    }
    return r < 0 ? r : 0;
}

/* Returns whether the plan spares all clean data of a block. That needs no load of the block or its file. */
static bool keeps_block(struct block_store *s, struct pass *p, uint64_t inode, uint32_t index,
                        const struct block_row_block *row)
{
    const bool evictable = row->file_id && row->block_version == row->base_version && !(row->flags & BLOCK_FLAG_PINNED);
    pthread_mutex_lock(&s->lock);
    const struct block *b = block_find(s, inode, index);
    const bool kept = evictable && (b ? !b->loading && b->present && !block_use_victims(s, b)
                                      : !block_use_evicts_unloaded(s, row->file_id));
    pthread_mutex_unlock(&s->lock);
    p->kept |= kept;
    p->in_use |= kept;
    return kept;
}

/* Record in p that the eviction clock has passed a file or segment without evicting it. */
static void pass_file(struct block_store *s, struct pass *p, struct block_file *f)
{
    pthread_mutex_lock(&s->lock);
    list_for_each (e, &f->blocks) {
        const struct block *b = list_entry(e, struct block, of_file);
        p->in_use |= block_clean_chunks(b) != 0;
        p->kept |= (block_clean_chunks(b) & ~block_use_victims(s, b)) != 0;
    }
    p->kept |= f->type == BLOCK_FILE_SEGMENT && !block_use_evicts_unloaded(s, f->key);
    pthread_mutex_unlock(&s->lock);
}

/* Evict the victims in block `index` of a file, or the whole file. *ret_more: the clock must visit its other blocks. A
 * file that clients have open is evicted whole or not at all. Such files go last, since their space is free only after
 * the descriptors are closed. */
static int visit_block(struct block_store *s, struct pass *p, uint64_t inode, uint32_t index, int count, bool *ret_more)
{
    struct block_file *f;
    int r = block_file_hold(s, BLOCK_FILE_BACKING, inode, &f);
    if (r < 0)
        return r;
    /* These flags may change after the unlock. That is safe: they only choose the method, and each method checks them
     * again. */
    pthread_mutex_lock(&s->lock);
    const bool exported = block_file_exported(s, f), out = block_file_out(s, f);
    pthread_mutex_unlock(&s->lock);
    *ret_more = false;
    if (f->exists && exported) {
        r = p->hard || !out ? retire_victim(s, p, f) : 0;
        if (r == 0)
            pass_file(s, p, f);
    } else if (f->exists && s->hand_index == 0 && count == 1) {
        r = retire_victim(s, p, f);
        if (r == 0)
            r = drop_victims(s, p, inode, index);
    } else if (f->exists && count > 0) {
        r = drop_victims(s, p, inode, index);
        *ret_more = true;
    }
    block_file_unhold(s, f);
    return min(r, 0);
}

/* Visit the inode's next block from s->hand_index on, and advance the clock. */
static int visit_file(struct block_store *s, struct pass *p, uint64_t inode)
{
    struct block_row_block row = {};
    uint32_t index[2] = {};
    int count, r = next_blocks(s, inode, s->hand_index, index, &count, &row);
    bool more = count > 1;
    if (r == 0 && !(count && keeps_block(s, p, inode, index[0], &row)))
        r = visit_block(s, p, inode, index[0], count, &more);
    s->hand_inode = more ? inode : inode + 1;
    s->hand_index = more ? index[0] + 1 : 0;
    return r;
}

/* Move the eviction clock one step through the backing files. Returns 1, or 0 if no file is left in this round. */
static int step_files(struct block_store *s, struct pass *p)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_FILE), key;
    struct block_row_key from = block_key_file(s->hand_inode, 0);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, &from, &i);
    if (r == 0)
        r = block_iter_next(i, &key);
    if (r <= 0)
        return r;
    uint64_t inode = get_be64(key.p + 1);
    if (inode != s->hand_inode) {
        s->hand_inode = inode;
        s->hand_index = 0;
    }
    r = visit_file(s, p, inode);
    return r < 0 ? r : 1;
}

static int pass_segment(struct block_store *s, struct pass *p, uint64_t id)
{
    struct block_file *f;
    int r = block_file_hold(s, BLOCK_FILE_SEGMENT, id, &f);
    if (r < 0)
        return r;
    pass_file(s, p, f);
    block_file_unhold(s, f);
    return 0;
}

static int step_segments(struct block_store *s, struct pass *p)
{
    struct block_row_key prefix = block_key_plain(BLOCK_ROW_SEGMENT), key;
    struct block_row_key from = block_key_u64(BLOCK_ROW_SEGMENT, s->hand_segment);
    struct block_iter *i cleanup(block_iter_free_p) = NULL;
    int r = block_iter_new(s->index, &prefix, &from, &i);
    if (r == 0)
        r = block_iter_next(i, &key);
    if (r <= 0)
        return r;
    uint64_t id = get_be64(key.p + 1);
    s->hand_segment = id + 1;
    r = block_clear_segment(s, id, p->hard ? BLOCK_SEGMENT_ANY : BLOCK_SEGMENT_NOT_OUT, &p->freed);
    if (r == -CV_BUSY)
        r = pass_segment(s, p, id);
    return r < 0 ? r : 1;
}

/* Tell the policy what was freed, and renew its plan if that is due. */
static void update_plan(struct block_store *s, struct pass *p, bool ends_round)
{
    const uint64_t freed = max(p->counted, p->freed.now + p->waiting);
    pthread_mutex_lock(&s->lock);
    block_policy_freed(&s->policy, freed - p->counted);
    p->counted = freed;
    if (ends_round)
        block_use_round(s);
    block_use_plan(s);
    pthread_mutex_unlock(&s->lock);
}

/* Start a new round of the eviction clock. */
static void begin_round(struct pass *p)
{
    p->rounds++;
    /* Give up after a round in which the plan has kept no data. The first round is exempt, because it was
     * partial. */
    p->over = (p->rounds > 1 && !p->kept) || p->rounds == BLOCK_ROUNDS_MAX;
    if (!p->over)
        p->kept = p->in_use = false;
}

static int step(struct block_store *s, struct pass *p)
{
    update_plan(s, p, false);
    int r = s->hand_segment == 0 ? step_files(s, p) : 0;
    if (r != 0)
        return r;
    r = step_segments(s, p);
    if (r != 0)
        return r;
    s->hand_inode = s->hand_segment = s->hand_index = 0;
    r = flush(s, p); /* the eviction clock must not reach a file that is in the batch */
    update_plan(s, p, true);
    begin_round(p);
    return r;
}

/* Returns the freed bytes plus `more`. Bytes that become free only when clients close their files count only in an
 * eviction of last resort (p->hard). */
static uint64_t freed_with(const struct pass *p, uint64_t more)
{
    return p->freed.now + more + (p->hard ? p->freed.later : 0);
}

/* Run the eviction clock until at least `bytes` are freed, or further rounds would free nothing. With `hard`, it
 * continues in the second case, with the last resorts of pass.hard, and also counts space that is free only when
 * clients close their files. p->in_use says whether clean data stayed. evict_lock held. */
static int run_hand(struct block_store *s, uint64_t bytes, bool hard, struct pass *p)
{
    struct block_batch *batch cleanup(block_batch_free_p) = block_batch_new();
    if (!batch)
        return -ENOMEM;
    p->batch = batch;
    int r = 0;
    while (r >= 0 && !p->over && freed_with(p, 0) < bytes) {
        uint64_t before = p->freed.now;
        p->held_for += p->count > 0;
        r = freed_with(p, p->waiting) >= bytes || p->held_for > BATCH_STEPS ? flush(s, p) : step(s, p);
        if (p->freed.now > before || (p->over && hard && !p->hard)) {
            p->hard |= p->over && hard;
            p->rounds = 0;
            p->over = false;
        }
    }
    int last = flush(s, p);
    pthread_mutex_lock(&s->lock);
    block_policy_freed(&s->policy, p->freed.now - min(p->freed.now, p->counted));
    block_policy_rest(&s->policy);
    s->row.hand_inode = s->hand_inode;
    s->row.hand_segment = s->hand_segment;
    pthread_mutex_unlock(&s->lock);
    return r < 0 ? r : last;
}

/* Choose the error after a round of eviction that freed nothing: -CV_BUSY if space may become free soon, else
 * -CV_NO_SPACE. */
static int error_after_vain_round(struct block_store *s, const struct pass *p)
{
    pthread_mutex_lock(&s->lock);
    bool soon = p->in_use || s->filling || block_space_leaving(s);
    pthread_mutex_unlock(&s->lock);
    return soon ? -CV_BUSY : -CV_NO_SPACE;
}

/* Returns whether another eviction would fail like the last one, because nothing has changed since. A result of
 * -CV_BUSY expires, because data in use can become evictable without notice. evict_lock held. */
static bool is_still_vain(struct block_store *s, uint64_t need, uint64_t clean_news)
{
    return s->vain && need >= s->vain_bytes && clean_news == s->vain_news &&
           (s->vain == -CV_NO_SPACE || clock_ns() < s->vain_until_ns);
}

/* Returns how much more than needed an eviction frees, so that not every fill has to evict. The margin is smaller
 * during repeated scans of more data than fits, because unused space then lowers the hit rate. */
static uint64_t margin_of(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    const unsigned part = block_policy_loops(&s->policy) ? 256 : 64;
    pthread_mutex_unlock(&s->lock);
    return min(s->options.dirs[0].capacity_bytes / part, 64ull << 20);
}

int block_hand_make_space(struct block_store *s, uint64_t bytes)
{
    struct pass *p cleanup(freep) = block_io_alloc(sizeof(*p));
    if (!p)
        return -ENOMEM;
    const uint64_t margin = margin_of(s);
    for (int ms = POLL_MS; !thread_mutex_lock(&s->evict_lock, clock_ns() + ms * NS_PER_MS);
         ms = min(2 * ms, POLL_MAX_MS))
        if (!block_space_missing(s, bytes + margin))
            return 0;
    int r = block_sweep(s);
    pthread_mutex_lock(&s->lock);
    uint64_t news = s->clean_news;
    p->freed.later = block_space_leaving(s);
    pthread_mutex_unlock(&s->lock);
    uint64_t need = r < 0 ? 0 : block_space_missing(s, bytes), start = clock_ns();
    if (need && is_still_vain(s, need, news)) {
        r = s->vain;
    } else if (need) {
        r = run_hand(s, need + margin, true, p);
        bool vain = r == 0 && p->freed.now < need && block_space_missing(s, bytes);
        if (vain)
            r = error_after_vain_round(s, p);
        s->vain = vain ? r : 0;
        s->vain_bytes = need;
        s->vain_news = news;
        /* Repeat a -CV_BUSY without evicting for four times the duration of this attempt. So futile evictions take at
         * most a fifth of the time. */
        s->vain_until_ns = clock_ns() + 4 * (clock_ns() - start);
    }
    pthread_mutex_unlock(&s->evict_lock);
    return block_store_index_error(s, r);
}

int block_hand_evict(struct block_store *s, uint64_t bytes, bool hard, uint64_t *ret_freed)
{
    struct pass *p cleanup(freep) = block_io_alloc(sizeof(*p));
    if (!p)
        return -ENOMEM;
    pthread_mutex_lock(&s->evict_lock);
    int r = run_hand(s, bytes, hard, p);
    pthread_mutex_unlock(&s->evict_lock);
    *ret_freed = p->freed.now;
    return r < 0 ? block_store_index_error(s, r) : p->freed.now >= bytes ? 0 : -CV_NO_SPACE;
}

int block_store_evict(struct block_store *s, uint64_t bytes, uint64_t *ret_freed)
{
    return block_hand_evict(s, bytes, true, ret_freed);
}
