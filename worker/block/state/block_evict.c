/* SPDX-License-Identifier: Apache-2.0 */
/* The eviction policy (block_evict.h). */
#include "worker/block/state/block_evict.h"

#include <string.h>

#define AGE_PARTS 4096u /* ages are told apart down to this part of the capacity */
/* A read is part of the last one if the block's age is below this part of the capacity. Such reads do not advance the
 * time, so a few hot files do not make all other data seem old. */
#define AT_ONCE_PART 64u
/* Traffic counts as recent for this part of the capacity, but for at least so many chunks. Data that was seen before
 * ages it less than new data does, so the sums are steady in a loop, and react quickly to a new data set. */
#define RECENT_PART   64u
#define RECENT_CHUNKS 48u
#define SEEN_PART     4u
/* Old data is idle if it is read less, byte for byte, than new data would be. That is the rate of arrival times
 * IDLE_SHARE, less as far as new data has been wasted, but at least all traffic times IDLE_LEAST. */
#define IDLE_SHARE  0.9
#define IDLE_LEAST  0.2
#define WASTED_SPAN 2.0 /* capacities */
/* The share of the cache in which due data stays although it seems idle: at first, and at most. */
#define DUE_FIRST         0.65
#define DUE_MOST          0.9
#define DUE_SLACK         0.45 /* it falls only after a lean of this much, since readers of one pass cause some returns too */
#define COLD_WEIGHT       2    /* a cold chunk that returns lowers that share so much more than a warm one raises it */
#define DUE_S             600u /* warm data is due for at least this long */
#define RETURN_CAPACITIES 8u   /* a chunk that comes back at a higher age counts as new */
#define REACH_CAPACITIES  2u   /* one that returns at a lower age could have stayed */
#define PLAN_PART                                                                                                      \
    16u /* a plan marks this part of the cache, and step 2 spares half as much; in a loop, a third of both */
#define READ_CREDIT 2 /* what a chunk adds to block_heat.balance, and takes from it */
#define FETCH_DEBIT 3
#define BALANCE_MAX (64 * FETCH_DEBIT)
#define WIDTH_MAX   6u
#define WIDTH_REST  2u

/* ---- ages ---- */

static uint64_t age_unit(const struct block_policy *p)
{
    return p->capacity / AGE_PARTS + 1;
}

static unsigned class_of(const struct block_policy *p, uint64_t used, uint64_t at)
{
    const uint64_t age = (at - min(at, used)) / age_unit(p);
    const unsigned shift = 59 - (unsigned)__builtin_clzll(age | 16);
    return (unsigned)min(UINT64_C(16) * shift + (age >> shift), (uint64_t)BLOCK_AGES - 1);
}

/* Returns the least age of a class. */
static uint64_t age_of(const struct block_policy *p, unsigned class)
{
    return (class < 16 ? class : (UINT64_C(16) + class % 16) << (class / 16 - 1)) * age_unit(p);
}

/* ---- uses ---- */

static double part_of(const struct block_policy *p, uint64_t bytes)
{
    return (double)bytes / (double)(p->capacity + 1);
}

/* Move an average towards `value`. It covers about `span` times the capacity, of which the new term is `part`. */
static void average(double *mean, double value, double part, double span)
{
    *mean += (value - *mean) * part / (part + span);
}

static void add_to_balance(struct block_heat *h, uint64_t chunks, int each)
{
    h->balance = (int16_t)max(min(h->balance + each * __builtin_popcountll(chunks), BALANCE_MAX), -BALANCE_MAX);
}

/* One pass does not make a block due, although it reads those chunks twice in which its pieces meet, and fetches those
 * again that were evicted in between. */
static enum block_kind_of_use kind_of(const struct block_policy *p, const struct block_heat *h, bool is_warm)
{
    if (is_warm && p->now_s < h->due_s && h->balance > 0)
        return BLOCK_DUE;
    return h->awaited ? BLOCK_AWAITED : is_warm ? BLOCK_WARM : BLOCK_COLD;
}

/* Count bytes that are read for the second time. */
static void count_reuse(struct block_policy *p, uint64_t bytes)
{
    p->wasted = max(p->wasted - part_of(p, bytes) / WASTED_SPAN, 0.0);
}

static void count_reread(struct block_policy *p, unsigned age, uint64_t bytes, bool is_warm)
{
    p->reread[age] += (float)bytes;
    p->reread_warm[age] += is_warm ? (float)bytes : 0;
}

static float faded(float bytes, float factor)
{
    return bytes < 1 ? 0 : bytes * factor;
}

/* Age the recent traffic by `count` chunks of `bytes` in all. */
static void fade(struct block_policy *p, uint64_t bytes, unsigned count, bool is_new)
{
    const float part = min((float)bytes * RECENT_PART / (float)(p->capacity + 1), (float)count / RECENT_CHUNKS);
    p->chunk += ((float)bytes / (float)count - p->chunk) / RECENT_CHUNKS;
    p->fading += is_new ? part : part / SEEN_PART;
    if (p->fading < 0.25f)
        return;
    const float factor = 1 / (1 + p->fading);
    for (unsigned i = 0; i < BLOCK_AGES; i++) {
        p->reread[i] = faded(p->reread[i], factor);
        p->reread_warm[i] = faded(p->reread_warm[i], factor);
    }
    p->arrived = faded(p->arrived, factor);
    p->fading = 0;
}

void block_policy_touch(const struct block_policy *p, struct block_heat *h)
{
    h->used = p->now;
    h->used_s = p->now_s;
}

void block_heat_add_first_read(struct block_heat *h, uint64_t chunks)
{
    add_to_balance(h, chunks & ~h->low, READ_CREDIT);
    h->low |= chunks & ~h->high;
}

/* A block has one time of use for all its chunks. So when a reader goes through it, only the first chunk shows how long
 * the pause was, and `pause` keeps that for the others. */
void block_policy_read(struct block_policy *p, struct block_heat *h, uint64_t chunks, uint64_t bytes)
{
    const uint64_t again = chunks & (h->low | h->high), up = chunks & ~block_heat_hot(h);
    const bool is_second = again & ~h->high, was_warm = kind_of(p, h, chunks & h->high) == BLOCK_WARM;
    const bool begins = chunks & h->visited, at_once = p->now - h->used < p->capacity / AT_ONCE_PART;
    h->pause = (uint16_t)max(class_of(p, h->used, p->now), begins ? 0u : h->pause);
    h->visited = begins ? chunks : h->visited | chunks;
    h->high ^= h->low & up;
    h->low ^= up;
    h->awaited = false;
    add_to_balance(h, chunks, READ_CREDIT);
    if (again) {
        const uint32_t paused_s = h->used_s ? p->now_s - min(p->now_s, h->used_s) : 0;
        h->due_s = max(h->due_s, p->now_s + DUE_S + paused_s + paused_s / 8);
    }
    if (again && !(begins && at_once)) {
        count_reuse(p, is_second ? bytes : 0);
        count_reread(p, h->pause, bytes, was_warm);
        fade(p, bytes, (unsigned)__builtin_popcountll(chunks), false);
    }
    p->now += at_once && (begins || !again) ? 0 : bytes;
    block_policy_touch(p, h);
}

uint64_t block_policy_remembers(const struct block_policy *p, const struct block_ghost *g)
{
    return p->now - g->used <= RETURN_CAPACITIES * p->capacity ? g->chunks : 0;
}

/* Learn from a chunk that was evicted too soon. */
static void count_return(struct block_policy *p, const struct block_ghost *g, uint64_t bytes)
{
    const double part = part_of(p, bytes);
    if (block_policy_loops(p))
        count_reread(p, class_of(p, g->used, p->now), bytes, true);
    average(&p->early, p->now - g->used < p->capacity, part, 1.0 / 4);
    if (g->was_warm) {
        p->lean = min(p->lean + part, DUE_MOST - DUE_FIRST);
    } else if (p->now - g->used < REACH_CAPACITIES * p->capacity) {
        count_reuse(p, bytes);
        p->lean = max(p->lean - COLD_WEIGHT * (1 - p->wasted) * part, -DUE_FIRST - DUE_SLACK);
    }
}

void block_policy_fetch(struct block_policy *p, struct block_heat *h, uint64_t chunks, uint64_t bytes,
                        const struct block_ghost *g, uint64_t weight)
{
    const uint64_t returns = g ? chunks & block_policy_remembers(p, g) : 0;
    average(&p->returning, returns != 0, part_of(p, bytes * weight), 1.0 / 32);
    block_heat_reset(h, chunks);
    h->visited &= ~chunks;
    h->balance = h->low | h->high ? h->balance : 0;
    add_to_balance(h, chunks, -FETCH_DEBIT);
    if (returns) {
        /* In a loop, each chunk that stays displaces one that is needed as soon, unless it has returned very early. */
        const uint64_t soon =
            block_policy_loops(p) ? p->plan.oldest / 8 : max(p->plan.oldest, REACH_CAPACITIES * p->capacity);
        h->high |= p->now - g->used < soon ? returns : 0;
        count_return(p, g, bytes * weight);
    } else {
        average(&p->wasted, 1, part_of(p, bytes * weight), WASTED_SPAN);
    }
    p->arrived += (float)bytes;
    fade(p, bytes, (unsigned)__builtin_popcountll(chunks), !returns && !block_policy_loops(p));
    p->now += bytes;
    block_policy_touch(p, h);
}

void block_policy_write(struct block_policy *p, struct block_heat *h, uint64_t bytes)
{
    p->now += bytes;
    block_policy_touch(p, h);
}

/* ---- plans ---- */

void block_histogram_add(struct block_histogram *c, const struct block_policy *p, const struct block_heat *h,
                         uint64_t cold_bytes, uint64_t warm_bytes)
{
    const unsigned age = class_of(p, h->used, c->at);
    c->bytes[kind_of(p, h, false)][age] += cold_bytes;
    c->bytes[kind_of(p, h, true)][age] += warm_bytes;
    c->total += cold_bytes + warm_bytes;
}

static uint64_t bytes_at(const struct block_histogram *c, unsigned age)
{
    return c->bytes[BLOCK_COLD][age] + c->bytes[BLOCK_WARM][age] + c->bytes[BLOCK_DUE][age] +
           c->bytes[BLOCK_AWAITED][age];
}

/* Returns the class from which on all data, or that of BLOCK_WARM, is idle; or BLOCK_AGES. A gain of less than two
 * chunks may be chance. */
static unsigned idle_from(const struct block_policy *p, const struct block_histogram *c, bool only_warm)
{
    const double share = IDLE_SHARE * (1 - p->wasted) * (1 - p->wasted);
    float traffic = p->arrived;
    for (unsigned age = 0; age < BLOCK_AGES; age++)
        traffic += p->reread[age];
    const float worth = (float)max(share * p->arrived, IDLE_LEAST * traffic) / (float)(c->total + 1);
    float gain = 0, best = 2 * p->chunk;
    unsigned from = BLOCK_AGES;
    for (unsigned age = BLOCK_AGES; age--;) {
        gain += worth * (float)(only_warm ? c->bytes[BLOCK_WARM][age] : bytes_at(c, age));
        gain -= only_warm ? p->reread_warm[age] : p->reread[age];
        from = gain > best ? age : from;
        best = max(best, gain);
    }
    return from;
}

/* Returns the first class beyond the newest `bytes` of a kind. */
static unsigned beyond_newest(const struct block_histogram *c, enum block_kind_of_use kind, uint64_t bytes)
{
    unsigned age = 0;
    for (uint64_t sum = 0; age < BLOCK_AGES && sum < bytes; age++)
        sum += c->bytes[kind][age];
    return age;
}

/* Add a sum of the histogram to the plan. Returns the bytes that this adds. */
static uint64_t mark(struct block_policy *p, const struct block_histogram *c, enum block_kind_of_use kind, unsigned age)
{
    const uint64_t bytes = p->plan.goes[kind][age] ? 0 : c->bytes[kind][age];
    p->plan.goes[kind][age] = true;
    return bytes;
}

/* Step 1. Where due data must stay, newer data that is awaited stays too. */
static uint64_t mark_idle(struct block_policy *p, const struct block_histogram *c, unsigned idle, uint64_t want)
{
    const double share = DUE_FIRST + (p->lean > 0 ? p->lean : min(p->lean + DUE_SLACK, 0.0));
    const uint64_t most = (uint64_t)((double)(c->total + c->held) * max(share, 0.0));
    const unsigned kept = beyond_newest(c, BLOCK_DUE, most), idle_warm = idle_from(p, c, true);
    uint64_t sum = 0;
    bool stays = false;
    for (unsigned age = BLOCK_AGES; age-- && sum < want;) {
        sum += age >= idle_warm ? mark(p, c, BLOCK_WARM, age) : 0;
        if (age < idle)
            continue;
        stays |= age < kept && c->bytes[BLOCK_DUE][age];
        sum += mark(p, c, BLOCK_COLD, age) + (stays ? 0 : mark(p, c, BLOCK_DUE, age) + mark(p, c, BLOCK_AWAITED, age));
    }
    return sum;
}

/* Step 2. The classes below `young` stay, since their readers may still be busy with them. */
static uint64_t mark_cold(struct block_policy *p, const struct block_histogram *c, unsigned young, uint64_t want)
{
    uint64_t sum = 0;
    for (unsigned i = 0; young + i < BLOCK_AGES && sum < want; i++)
        sum += mark(p, c, BLOCK_COLD, block_policy_loops(p) ? young + i : BLOCK_AGES - 1 - i);
    return sum;
}

/* Step 3. */
static void mark_oldest(struct block_policy *p, const struct block_histogram *c, uint64_t want)
{
    uint64_t sum = 0;
    for (unsigned age = BLOCK_AGES; age-- && sum < want;)
        for (enum block_kind_of_use kind = 0; kind < BLOCK_KINDS_OF_USE; kind++)
            sum += mark(p, c, kind, age);
}

bool block_policy_wants_plan(const struct block_policy *p)
{
    return !p->plan.is_valid || p->freed_by_plan >= p->plan.step || p->now - p->plan.at > p->capacity / PLAN_PART;
}

void block_policy_plan(struct block_policy *p, const struct block_histogram *c)
{
    p->width -= p->width && p->plan.is_valid && p->freed_by_plan >= p->plan.step;
    const uint64_t usual = c->total / PLAN_PART / (block_policy_loops(p) ? 3 : 1) + 1, want = usual << p->width;
    const unsigned idle = idle_from(p, c, false);
    unsigned oldest = idle - (idle > 0);
    while (oldest && !bytes_at(c, oldest))
        oldest--;
    p->plan = (typeof(p->plan)){.is_valid = true, .at = c->at, .step = usual / 2 + 1, .oldest = age_of(p, oldest)};
    p->freed_by_plan = 0;
    if (p->width == WIDTH_MAX) {
        memset(p->plan.goes, true, sizeof(p->plan.goes));
        return;
    }
    /* A step that finds half of what is wanted is enough, because the clock would take the next one's data as soon. */
    const unsigned young = beyond_newest(c, BLOCK_COLD, usual / 2);
    uint64_t sum = mark_idle(p, c, idle, want);
    if (sum < want / 2)
        sum += mark_cold(p, c, young, want - sum);
    if (sum < want / 2)
        mark_oldest(p, c, want / 2 - sum);
}

uint64_t block_policy_victims(const struct block_policy *p, const struct block_heat *h, uint64_t chunks)
{
    const unsigned age = class_of(p, h->used, p->plan.at);
    return (p->plan.goes[kind_of(p, h, false)][age] ? chunks & ~h->high : 0) |
           (p->plan.goes[kind_of(p, h, true)][age] ? chunks & h->high : 0);
}

void block_policy_freed(struct block_policy *p, uint64_t bytes)
{
    p->freed_by_plan += bytes;
    p->freed_in_round += bytes;
}

bool block_policy_end_round(struct block_policy *p)
{
    const bool is_short = p->freed_in_round <= p->plan.step / 4;
    p->width += is_short && p->width < WIDTH_MAX;
    p->plan.is_valid = false;
    p->freed_in_round = 0;
    return is_short;
}

void block_policy_rest(struct block_policy *p)
{
    p->plan.is_valid &= p->width <= WIDTH_REST;
    p->width = min(p->width, WIDTH_REST);
}
