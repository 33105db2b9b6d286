/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the worker that is much slower than the others. Only reads of data that the worker had cached count, so a
 * distant store makes no worker slow. A read's time is divided among all bytes that the worker delivered meanwhile, so
 * a long queue of our own reads makes none slow either. When all workers are slow, none is.
 *
 * A slow or failed read is two strikes, and a fast one takes one back. The worker is avoided when the strikes add up
 * and persist, until client_retest.c finds that it has recovered.
 *
 * A worker is slow if its cached data takes ten times as long as that of the others, and at least 20 ms. The client
 * then repeats one read every 2 s. client_worker_map_choose() ranks sound workers first, then those in maintenance,
 * slow ones, and those that are down. Second requests, after a store's refusal or a slow response, have a budget.
 */
#include <errno.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "client/transport/client_transport.h"

#define RESPONSE_BYTES (64u << 10) /* a round trip counts as this many bytes */
#define SLOW_FACTOR    10u
#define SLOW_MIN_NS    (20 * NS_PER_MS) /* a faster read is never slow: it may be a seek, or a wait for a processor */
#define OTHERS_MAX     15u              /* a worker is compared with the median of up to this many others */
#define STRIKES_AVOID  6u
#define STRIKES_MAX    12u
#define SLOW_FOR_NS    (500 * NS_PER_MS)
/* Reads must keep failing for this long before that gets their worker avoided. It is longer than a restart, and a
 * refused connection costs a reader little. */
#define FAILING_FOR_NS (3 * NS_PER_S)
#define AVOID_MIN_NS   NS_PER_S /* the shortest time for which a worker is avoided; it doubles with each relapse */
#define RELAPSES_MAX   5u
#define REPORT_BYTES   2048 /* enough for about 80 workers; kept small, since a thousand clients report each second */
#define RELAPSE_NS     (60 * NS_PER_S)

struct client_pace_mark client_pace_mark(const struct client_worker *w)
{
    return (struct client_pace_mark){clock_ns(), w->pace.delivered};
}

static uint32_t cost_of(uint64_t ns, uint64_t bytes)
{
    return (uint32_t)min(ns / (bytes >> 10) + 1, (uint64_t)UINT32_MAX);
}

/* Returns the median read time of the other remote workers, in ns per KiB; 0: not known. */
static uint32_t cost_of_others(const struct client_worker *w)
{
    struct client_worker_map *m = client_worker_map_get(w->cv->content);
    uint32_t costs[OTHERS_MAX];
    unsigned n = 0;
    for (unsigned i = 0; m && i < m->count && n < OTHERS_MAX; i++) {
        const struct client_map_entry *e = &m->entries[i];
        const uint32_t cost = e->worker->pace.cost;
        if (e->worker == w || e->local || !m->members[i].up || !cost || e->worker->pace.avoided)
            continue;
        unsigned at = n++;
        for (; at > 0 && costs[at - 1] > cost; at--)
            costs[at] = costs[at - 1];
        costs[at] = cost;
    }
    client_worker_map_unref(m);
    return n ? costs[n / 2] : 0;
}

static bool is_slow(const struct client_worker *w, uint64_t ns, uint32_t cost)
{
    const uint64_t usual = ns >= SLOW_MIN_NS ? cost_of_others(w) : 0;
    return usual && cost > usual * SLOW_FACTOR;
}

bool client_pace_is_overdue(struct client_worker *w, struct client_pace_mark mark, uint32_t bytes)
{
    const uint64_t ns = clock_ns() - mark.sent_ns, delivered = w->pace.delivered - mark.delivered;
    const uint32_t cost = cost_of(ns, delivered + bytes + RESPONSE_BYTES);
    /* If the worker has delivered nothing for long, the read is overdue even if we know no other worker's speed to
     * compare with. */
    return is_slow(w, ns, cost) || (!delivered && ns >= FAILING_FOR_NS);
}

static enum client_outcome outcome_of_read(struct client_worker *w, struct client_pace_mark mark, uint64_t ns,
                                           const struct msg_block_read_response *a)
{
    const uint64_t delivered = (w->pace.delivered += a->length + RESPONSE_BYTES) - mark.delivered;
    if (!(a->flags & BLOCK_AT_HAND))
        return OUTCOME_RESPONDED;
    const uint64_t cost = cost_of(ns, delivered), before = w->pace.cost;
    w->pace.cost = (uint32_t)(before ? (3 * before + cost) / 4 : cost);
    return is_slow(w, ns, (uint32_t)cost) ? OUTCOME_SLOW : OUTCOME_FAST;
}

static enum client_outcome outcome_of_error(const struct msg_block_read *read, int error)
{
    const bool needs_no_store = read && (!read->block.base_length || read->flags & BLOCK_NO_FILL);
    switch (error) {
    case -CV_UNREACHABLE:
    case -CV_CLOSED:
    case -CV_UNKNOWN_OUTCOME:
    case -CV_TLS_FAILED: return OUTCOME_FAILED;
    case -EIO: return needs_no_store ? OUTCOME_FAILED : OUTCOME_UNKNOWN;
    case -CV_DEADLINE: return needs_no_store ? OUTCOME_SLOW : OUTCOME_UNKNOWN;
    case -CV_BUSY:
    case -CV_CANCELLED: return OUTCOME_UNKNOWN;
    default: return OUTCOME_RESPONDED;
    }
}

/* Marks the worker as avoided. Call under pace.lock. */
static void avoid(struct client_worker *w, uint64_t now, enum client_outcome outcome)
{
    struct client_pace *p = &w->pace;
    if (p->avoided)
        return;
    p->relapses = p->changed_ns && now < p->changed_ns + RELAPSE_NS ? min(p->relapses + 1, RELAPSES_MAX) : 0;
    p->changed_ns = now;
    p->avoided = true;
    log_info("worker %016llx %s: reading from other workers where they can serve", (unsigned long long)w->id,
             outcome == OUTCOME_SLOW ? "is much slower than the others" : "does not answer");
}

static void count(struct client_pace *p, enum client_outcome outcome, uint64_t ns, int error)
{
    outcomes_add(&p->outcomes, outcome == OUTCOME_FAILED ? error : 0, outcome == OUTCOME_SLOW, ns);
}

enum client_outcome client_pace_note(struct client_worker *w, struct client_pace_mark mark,
                                     const struct msg_block_read *read, int result,
                                     const struct msg_block_read_response *response)
{
    struct client_pace *p = &w->pace;
    const uint64_t now = clock_ns(), ns = now - mark.sent_ns;
    const enum client_outcome outcome =
        read && result == 0 ? outcome_of_read(w, mark, ns, response) : outcome_of_error(read, result);
    client_report_waited(w->cv, read ? read->block.inode : 0, w->id, ns,
                         read && result == 0 && read->block.base_length && !(response->flags & BLOCK_AT_HAND));
    if (outcome == OUTCOME_UNKNOWN)
        return outcome;
    pthread_mutex_lock(&p->lock);
    count(p, outcome, ns, result);
    if (read && (outcome == OUTCOME_SLOW || outcome == OUTCOME_FAILED)) {
        p->bad_since_ns = p->strikes ? p->bad_since_ns : now;
        p->strikes = min(p->strikes + 2, STRIKES_MAX);
        p->sample = *read;
        const bool goes_on = outcome == OUTCOME_SLOW
                                 ? now >= p->bad_since_ns + SLOW_FOR_NS
                                 : mark.sent_ns >= p->bad_since_ns && now >= p->bad_since_ns + FAILING_FOR_NS;
        if (p->strikes >= STRIKES_AVOID && goes_on)
            avoid(w, now, outcome);
    } else if (outcome == OUTCOME_FAST && p->strikes) {
        p->strikes--;
    }
    pthread_mutex_unlock(&p->lock);
    return outcome;
}

void client_pace_give_up(struct client_worker *w, const struct msg_block_read *read, enum client_outcome outcome)
{
    pthread_mutex_lock(&w->pace.lock);
    count(&w->pace, outcome, 0, -CV_UNREACHABLE);
    if (read) {
        w->pace.sample = *read;
        avoid(w, clock_ns(), outcome);
    }
    pthread_mutex_unlock(&w->pace.lock);
}

void client_pace_recovered(struct client_worker *w)
{
    struct client_pace *p = &w->pace;
    const uint64_t now = clock_ns();
    pthread_mutex_lock(&p->lock);
    if (p->avoided && now >= p->changed_ns + (AVOID_MIN_NS << p->relapses)) {
        p->avoided = false;
        p->changed_ns = now;
        p->cost = 0;
        p->strikes = 0;
        log_info("worker %016llx has recovered", (unsigned long long)w->id);
    }
    pthread_mutex_unlock(&p->lock);
}

void client_pace_report(struct curvine *cv, struct rows *rows)
{
    const struct client_content *c = cv->content;
    for (unsigned all = 0; all < 2; all++) /* slow and failing workers first */
        for (unsigned i = 0; i < c->worker_count && rows_bytes(rows).n < REPORT_BYTES; i++) {
            struct client_pace *p = &c->workers[i]->pace;
            pthread_mutex_lock(&p->lock);
            if (all || p->outcomes.failed || p->outcomes.slow)
                outcomes_pack(&p->outcomes, ROW_FROM_WORKER, c->workers[i]->id, rows);
            pthread_mutex_unlock(&p->lock);
        }
}
