/* SPDX-License-Identifier: Apache-2.0 */
/* Adapts the limit of requests in flight to a store, and estimates its delays (ufs_line.h). */
#include "ufs/ufs_line.h"

#include "base/cleanup.h"
#include "base/clock.h"

#define LIMIT_FIRST       32u
#define LIMIT_MOST        256u
#define LIMIT_LEAST       4u /* the lowest limit after SlowDown, so that one stalled request cannot stop all others */
#define RECOVER_RESPONSES 8u /* after SlowDown, the limit grows by one for so many responses */
#define REST_ROUNDS       16u
/* After the limit of connections was doubled, small requests get this many rounds of measurement to show more
 * throughput. Their rounds are short, so opening connections, or one delay, can spoil one. */
#define BRIEF_ROUNDS  4u
#define GAIN_LEAST    1.25
#define REQUEST_BYTES (256u << 10) /* added to each request's bytes, so that small ones count as throughput */
/* If requests take longer than this, the limit of connections is lowered instead of doubled, because they could miss
 * their deadlines. */
#define SLOW_NS (2 * NS_PER_S)

#define MIB        (UINT64_C(1) << 20)
#define PART_LEAST (MIB / 8)

#define RESEND_PRICE 20u
#define CREDIT_MAX   (16 * RESEND_PRICE)
#define LATE_NS      (100 * NS_PER_MS) /* no response counts as late before this time */
#define NEAR_NS      (10 * NS_PER_MS)
#define NEAR_LATE_NS                                                                                                   \
    (3 * NS_PER_S) /* Hedge late for a near store: it waits for its disks, and a second request would wait too. */

void ufs_line_init(struct ufs_line *l, unsigned connections)
{
    *l = (struct ufs_line){
        .first = connections ?: LIMIT_FIRST, .most = connections ?: LIMIT_MOST, .least_delay_ns = UINT64_MAX};
    l->limit = l->first;
    l->credit = 1; /* stands for the late request itself, so that one in 20 can be hedged */
}

/* ---- the limit ---- */

static void begin_round(struct ufs_line *l, uint64_t now)
{
    l->round = (typeof(l->round)){.began_ns = now};
}

static void adapt_limit(struct ufs_line *l, bool crowded)
{
    const double rate = (double)l->limit * (double)l->round.bytes / (double)(l->round.spent_ns + 1);
    const unsigned before = l->before;
    const bool fails = before && rate < l->rate_before * GAIN_LEAST;
    if (fails && l->round.bytes / l->round.responses / 2 < REQUEST_BYTES &&
        l->round.spent_ns / l->round.responses <= SLOW_NS && ++l->failed_rounds < BRIEF_ROUNDS)
        return;
    l->before = l->failed_rounds = 0;
    if (fails) {
        l->limit = before;
        l->rest = REST_ROUNDS;
    } else if (l->round.spent_ns / l->round.responses > SLOW_NS) {
        l->limit = max(l->limit / 2, l->first);
    } else if (l->rest) {
        l->rest--;
    } else if (crowded && l->limit < l->most) {
        l->before = l->limit;
        l->rate_before = rate;
        l->limit = min(2 * l->limit, l->most);
    }
}

void ufs_line_done(struct ufs_line *l, uint64_t began_ns, uint64_t bytes, bool crowded, uint64_t now)
{
    const bool recovers = l->limit < l->first;
    if (began_ns < l->round.began_ns || !(crowded || recovers || l->before))
        return;
    l->round.responses++;
    l->round.bytes += bytes + REQUEST_BYTES;
    l->round.spent_ns += now - began_ns;
    if (recovers && l->round.responses == RECOVER_RESPONSES) {
        l->limit++;
        begin_round(l, l->round.began_ns);
    } else if (!recovers && l->round.responses >= l->limit / 2) {
        adapt_limit(l, crowded);
        begin_round(l, now);
    }
}

void ufs_line_slow_down(struct ufs_line *l, uint64_t began_ns, unsigned in_flight, uint64_t now)
{
    l->credit = 0;
    if (began_ns < l->reduced_ns)
        return;
    l->limit = max(min(l->limit, in_flight) / 2, min(LIMIT_LEAST, l->most));
    l->before = 0;
    l->rest = REST_ROUNDS;
    l->reduced_ns = now;
    begin_round(l, now);
}

/* ---- late responses: the estimate of RFC 6298 ---- */

void ufs_line_note_response(struct ufs_line *l, enum line_kind kind, uint64_t delay_ns)
{
    struct line_delay *d = &l->delays[kind];
    if (kind == LINE_ONCE)
        return;
    l->credit = min(l->credit + 1, CREDIT_MAX);
    l->least_delay_ns = min(l->least_delay_ns, delay_ns);
    if (!d->mean_ns)
        *d = (struct line_delay){delay_ns, delay_ns / 2};
    d->deviation_ns = (3 * d->deviation_ns + max(d->mean_ns, delay_ns) - min(d->mean_ns, delay_ns)) / 4;
    d->mean_ns = (7 * d->mean_ns + delay_ns) / 8;
}

uint64_t ufs_line_late_ns(const struct ufs_line *l, enum line_kind kind)
{
    const struct line_delay *d = &l->delays[kind];
    const uint64_t least_ns = l->least_delay_ns < NEAR_NS ? NEAR_LATE_NS : LATE_NS;
    return d->mean_ns ? max(3 * d->mean_ns + 4 * d->deviation_ns, least_ns) : 0;
}

bool ufs_line_take_resend(struct ufs_line *l)
{
    if (l->credit < RESEND_PRICE)
        return false;
    l->credit -= RESEND_PRICE;
    return true;
}

bool ufs_line_is_distant(const struct ufs_line *l)
{
    return l->least_delay_ns >= NEAR_NS && l->least_delay_ns != UINT64_MAX;
}

/* ---- the rate of one connection ---- */

void ufs_line_received(struct ufs_line *l, uint64_t bytes, uint64_t spent_ns)
{
    if (bytes < MIB)
        return;
    const uint64_t mib_ns = spent_ns * 1024 / (bytes / 1024);
    l->mib_ns = l->mib_ns ? (7 * l->mib_ns + mib_ns) / 8 : mib_ns;
}

uint32_t ufs_line_part_bytes(const struct ufs_line *l)
{
    if (!l->mib_ns || !ufs_line_is_distant(l))
        return UINT32_MAX;
    return (uint32_t)min(max(l->least_delay_ns / 4 * MIB / l->mib_ns, PART_LEAST), (uint64_t)UINT32_MAX);
}
