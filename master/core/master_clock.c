/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the cluster's time on the leader: takes a majority vote of the hosts' clocks, and handles clock jumps. */
#include "master/core/master_clock.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "wire/check.h"

#define NEAR_NS   ((int64_t)(CLOCK_SKEW_MAX_MS * NS_PER_MS))
#define HOLD_NS   (60 * NS_PER_S)
#define VOTING_NS (5 * NS_PER_S) /* within this time, a new leader has received the other hosts' clocks */
#define TRIAL_NS  (3600 * NS_PER_S)
#define FAR_NS    (72 * TRIAL_NS) /* a single host may be off for a weekend */
#define SAVE_NS   (600 * NS_PER_S)
#define SLEW      16

/* ---- the vote ---- */

static int by_offset(const void *a, const void *b)
{
    const struct clock_reading *x = a, *y = b;
    return (x->offset_ns > y->offset_ns) - (x->offset_ns < y->offset_ns);
}

static int by_host(const void *a, const void *b)
{
    const struct clock_reading *x = a, *y = b;
    return (x->host > y->host) - (x->host < y->host);
}

/* A group of clocks that show nearly the same time. */
struct clock_group {
    int64_t offset_ns;
    size_t hosts, daemons;
};

static struct clock_group clock_group_of(struct clock_reading *readings, size_t count)
{
    struct clock_group p = {.offset_ns = readings[count / 2].offset_ns, .daemons = count};
    qsort(readings, count, sizeof(*readings), by_host);
    for (size_t i = 0; i < count; i++)
        p.hosts += !i || readings[i].host != readings[i - 1].host;
    return p;
}

/* Finds the majority's time. Each host has one vote. The daemons of one host can differ only while its clock is being
 * set, and then most of them decide. */
void master_clock_vote(struct master_clock *c, struct clock_reading *readings, size_t count)
{
    struct clock_group best = {};
    size_t votes = 0;
    qsort(readings, count, sizeof(*readings), by_offset);
    for (size_t first = 0, end; first < count; first = end) {
        for (end = first;
             end < count && (uint64_t)readings[end].offset_ns - (uint64_t)readings[first].offset_ns <= NEAR_NS;)
            end++;
        const struct clock_group p = clock_group_of(readings + first, end - first);
        votes += p.hosts;
        if (p.hosts > best.hosts || (p.hosts == best.hosts && p.daemons > best.daemons))
            best = p;
    }
    bool one_host = true;
    for (size_t i = 1; i < count; i++)
        one_host &= readings[i].host == readings[0].host;
    const bool wins = one_host ? 2 * best.daemons > count : 2 * best.hosts > votes;
    pthread_mutex_lock(&c->lock);
    c->majority_ns = best.offset_ns;
    c->hosts = wins ? (uint32_t)best.hosts : 0;
    pthread_mutex_unlock(&c->lock);
}

/* ---- the two times ---- */

static void move_steady(struct master_clock *c, uint64_t now_ns)
{
    clock_jumps_pass(&c->doubted, now_ns - c->ticked_ns);
    c->steady_ns += max(c->wall_ns - c->steady_ns, -(int64_t)((now_ns - c->ticked_ns) / SLEW));
    c->ticked_ns = now_ns;
}

/* Records a jump of the cluster's clock. The caller has already adjusted the wall time and the steady time. */
static void note_step(struct master_clock *c, int64_t step_ns, uint64_t now_ns)
{
    if (llabs(step_ns) <= NEAR_NS)
        return;
    c->jumped_ns = now_ns;
    c->save_ns = now_ns;
    c->pause_ns = 0;
    if (step_ns < 0)
        return;
    clock_jumps_add(&c->doubted, (uint64_t)step_ns);
    c->before_ns = now_ns + (uint64_t)c->steady_ns;
}

/* Loads the unconfirmed clock jumps from an earlier leader's record, and returns the date of the namespace's last
 * change. If that change is dated long after the record, the leader died before it could store a jump. */
static uint64_t inherit_jumps(struct master_clock *c, uint64_t stored_ns, const struct rec_record *saved)
{
    uint64_t date_ns;
    c->doubted.count = 0;
    if (!saved || !clock_jumps_decode(saved->value, &c->doubted, &date_ns))
        return stored_ns;
    const uint64_t ran_ns = min(stored_ns - min(stored_ns, saved->revision), (uint64_t)SAVE_NS);
    clock_jumps_pass(&c->doubted, ran_ns);
    return date_ns + ran_ns;
}

void master_clock_lead(struct master_clock *c, uint64_t stored_ns, const struct rec_record *saved, uint64_t own_ns,
                       uint64_t now_ns)
{
    pthread_mutex_lock(&c->lock);
    c->before_ns = max(stored_ns, own_ns);
    c->wall_ns = (int64_t)(own_ns - now_ns);
    c->steady_ns = (int64_t)(c->before_ns - now_ns);
    c->led_ns = c->ticked_ns = c->jumped_ns = now_ns;
    c->held_ns = c->hosts = 0;
    c->save_ns = now_ns + SAVE_NS;
    const int64_t step_ns = (int64_t)(own_ns - inherit_jumps(c, stored_ns ?: own_ns, saved));
    note_step(c, step_ns, now_ns);
    c->pause_ns = step_ns > NEAR_NS ? min((uint64_t)step_ns, own_ns - min(own_ns, stored_ns)) : 0;
    if (c->steady_ns - c->wall_ns > NEAR_NS)
        log_warn(0, "the last change is dated %" PRId64 " s ahead of this host's clock: one of the clocks was wrong",
                 (c->steady_ns - c->wall_ns) / (int64_t)NS_PER_S);
    c->leads = true;
    pthread_mutex_unlock(&c->lock);
}

void master_clock_tick(struct master_clock *c, uint64_t own_ns, uint64_t now_ns)
{
    pthread_mutex_lock(&c->lock);
    const int64_t own = (int64_t)(own_ns - now_ns), was = c->wall_ns;
    const int64_t wanted = c->hosts && llabs(c->majority_ns - own) > NEAR_NS ? c->majority_ns : own;
    const bool confirmed = c->hosts > 1;
    c->held_ns = wanted - c->wall_ns > NEAR_NS && !confirmed ? c->held_ns ?: now_ns : 0;
    if (!c->held_ns || now_ns >= c->held_ns + HOLD_NS) {
        if (llabs(wanted - c->wall_ns) > NEAR_NS)
            log_warn(0, "the cluster's time changes by %" PRId64 " s, to that of %s",
                     (wanted - c->wall_ns) / (int64_t)NS_PER_S, wanted == own ? "this host" : "most other daemons");
        c->wall_ns = wanted;
    }
    move_steady(c, now_ns);
    note_step(c, c->wall_ns - was, now_ns);
    if (confirmed && c->pause_ns) {
        clock_jumps_confirm(&c->doubted, c->pause_ns + NEAR_NS);
        c->pause_ns = 0;
        c->save_ns = now_ns;
    }
    pthread_mutex_unlock(&c->lock);
}

uint32_t master_clock_save(struct master_clock *c, uint64_t longest_ttl_ns, uint64_t now_ns,
                           uint8_t out[CLOCK_JUMPS_BYTES])
{
    pthread_mutex_lock(&c->lock);
    clock_jumps_forget(&c->doubted, longest_ttl_ns);
    const uint32_t n = clock_jumps_encode(&c->doubted, now_ns + (uint64_t)c->wall_ns, out);
    c->save_ns = now_ns + SAVE_NS;
    pthread_mutex_unlock(&c->lock);
    return n;
}

/* Returns how much of the elapsed time is unconfirmed. Until the hosts' clocks have been compared, all of it is,
 * because a wrong clock may have dated the last change. */
static uint64_t doubt_of(const struct master_clock *c, uint64_t now_ns)
{
    return c->ticked_ns < c->led_ns + VOTING_NS ? now_ns + (uint64_t)c->steady_ns : clock_jumps_sum(&c->doubted);
}

struct meta_clock master_clock_state(struct master_clock *c, uint64_t now_ns)
{
    pthread_mutex_lock(&c->lock);
    const int64_t ahead_ns = c->steady_ns - c->wall_ns;
    const struct meta_clock state = {ahead_ns > NEAR_NS ? (uint64_t)ahead_ns : 0, doubt_of(c, now_ns), c->before_ns};
    pthread_mutex_unlock(&c->lock);
    return state;
}

struct rec_cluster_time master_clock_report(struct master_clock *c, uint64_t now_ns)
{
    pthread_mutex_lock(&c->lock);
    const uint64_t doubt_ns = doubt_of(c, now_ns);
    const struct rec_cluster_time time = {now_ns + (uint64_t)c->wall_ns, doubt_ns, now_ns - min(now_ns, c->jumped_ns)};
    pthread_mutex_unlock(&c->lock);
    return time;
}

struct clock_date master_clock_date(struct master_clock *c, uint64_t now_ns)
{
    pthread_mutex_lock(&c->lock);
    const bool is_far = doubt_of(c, now_ns) > FAR_NS || c->steady_ns - c->wall_ns > (int64_t)FAR_NS;
    const struct clock_date date = {now_ns + (uint64_t)c->wall_ns, is_far && now_ns < c->jumped_ns + TRIAL_NS};
    pthread_mutex_unlock(&c->lock);
    return date;
}
