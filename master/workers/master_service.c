/* SPDX-License-Identifier: Apache-2.0 */
/* Rates how well one worker serves its users, from the reports of clients and workers. */
#include "master/workers/master_service.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"

#define SCORE_BAD    2
#define SCORE_STANDS 6
#define SCORE_MAX    8
#define STANDS_NS    (4 * NS_PER_S) /* bad reports must last this long to count: longer than a restart */
/* The lifetime of a client's complaint about a worker. A client retests an avoided worker more often than this. */
#define WITNESS_NS (12 * NS_PER_S)
#define PEER_NS    (120 * NS_PER_S) /* the lifetime of a worker's complaint about a peer, which it does not retest */
#define STORE_NS   (20 * NS_PER_S)
/* After this time, readers use a worker with a slow store again, since nothing else would test its path to
 * the store. */
#define AVOID_SLOW_NS (10 * NS_PER_S)
#define TOGETHER_NS   (2 * NS_PER_S) /* reports about one moment arrive within this */
#define DISK_SLOW_MS  2000

static bool is_bad(const struct outcomes *o)
{
    return 2 * (o->failed + o->slow) > o->count;
}

/* Finds the key's complaint, or with `make` takes a free slot for it. Returns NULL if neither works. */
static struct complaint *find(struct complaint *all, size_t count, uint64_t key, bool make)
{
    struct complaint *spare = NULL;
    for (struct complaint *c = all; c < all + count; c++) {
        if (c->score && c->key == key)
            return c;
        if (!c->score)
            spare = c;
    }
    if (!make || !spare)
        return NULL;
    *spare = (struct complaint){.key = key};
    return spare;
}

/* Applies one report to a complaint's score. A good report weighs less than a bad one, so that an intermittent fault
 * keeps its complaint. */
static void apply_report(struct master_service *s, struct complaint *c, const struct outcomes *o, uint64_t now_ns)
{
    if (!is_bad(o)) {
        c->score -= c->score > 0;
        c->stands &= c->score > 0;
        return;
    }
    c->first_ns = c->score ? c->first_ns : now_ns;
    c->last_ns = s->bad_ns = now_ns;
    c->score = (uint8_t)min(c->score + SCORE_BAD, SCORE_MAX);
    c->stands |= c->score >= SCORE_STANDS && now_ns >= c->first_ns + STANDS_NS;
    c->error = o->failed >= o->slow ? o->error ?: -CV_UNREACHABLE : 0;
}

/* Returns the slot with this key, or else the oldest. */
static struct success *slot_of(struct success *all, size_t count, uint64_t key)
{
    struct success *slot = all;
    for (size_t i = 0; i < count && slot->key != key; i++)
        if (all[i].key == key || all[i].at_ns < slot->at_ns)
            slot = &all[i];
    return slot;
}

void master_service_witness(struct master_service *s, struct text name, bool is_worker, const struct outcomes *o,
                            uint64_t now_ns)
{
    const uint64_t key = hash_bytes(0, name.p, name.n);
    struct complaint *c = is_bad(o) || s->bad_ns ? find(s->witnesses, SERVICE_WITNESSES, key, is_bad(o)) : NULL;
    struct success *slot = slot_of(s->content, SERVICE_WITNESSES, key);
    if (c) {
        apply_report(s, c, o, now_ns);
        c->of_worker = is_worker;
        snprintf(c->name, sizeof(c->name), TEXT_FMT, TEXT_ARG(name));
    }
    if (!is_bad(o) && !(c && c->stands))
        *slot = (struct success){key, now_ns};
    else if (slot->key == key)
        slot->at_ns = 0;
}

void master_service_store(struct master_service *s, struct store_successes *successes, uint64_t attachment,
                          const struct outcomes *o, uint64_t now_ns)
{
    struct complaint *c = find(s->stores, SERVICE_STORES, attachment, is_bad(o));
    if (c)
        apply_report(s, c, o, now_ns);
    if (!is_bad(o) && !(c && c->score))
        *slot_of(successes->all, array_size(successes->all), attachment) = (struct success){attachment, now_ns};
}

void master_service_disk(struct master_service *s, uint64_t wait_ms, uint64_t now_ns)
{
    const struct outcomes probe = {.count = 1, .slow = wait_ms >= DISK_SLOW_MS};
    apply_report(s, &s->disk, &probe, now_ns);
    if (probe.slow)
        s->disk_wait_ms = wait_ms;
}

static void age(struct complaint *all, size_t count, uint64_t life_ns, uint64_t now_ns)
{
    for (struct complaint *c = all; c < all + count; c++)
        if (c->score && now_ns >= c->last_ns + life_ns)
            *c = (struct complaint){};
}

/* Expires the complaints about a worker. Other workers cannot renew their complaints, because they avoid a blamed peer.
 * So those complaints last longer while a client's complaint stands. Otherwise the worker would count as healthy again
 * every few seconds, and readers would wait for copies from it until it really recovers. */
static void age_witnesses(struct master_service *s, uint64_t now_ns)
{
    bool backed = false;
    for (const struct complaint *c = s->witnesses; c < s->witnesses + SERVICE_WITNESSES; c++)
        backed |= c->stands && !c->of_worker;
    for (struct complaint *c = s->witnesses; c < s->witnesses + SERVICE_WITNESSES; c++)
        age(c, 1, backed && c->of_worker && c->stands ? PEER_NS : WITNESS_NS, now_ns);
}

void master_service_age(struct master_service *s, uint64_t now_ns)
{
    if (!s->bad_ns)
        return;
    age_witnesses(s, now_ns);
    age(&s->disk, 1, WITNESS_NS, now_ns);
    age(s->stores, SERVICE_STORES, STORE_NS, now_ns);
    if (now_ns >= s->bad_ns + STORE_NS)
        s->bad_ns = 0;
}

/* Returns the first complaint that justifies rating the worker's service as bad. Another worker's complaint of slowness
 * alone does not, because that worker has no baseline for the speed. */
static const struct complaint *first_reason(const struct master_service *s)
{
    for (const struct complaint *c = s->witnesses; c < s->witnesses + SERVICE_WITNESSES; c++)
        if (c->stands && (c->error || !c->of_worker))
            return c;
    return NULL;
}

enum service_verdict master_service_verdict(const struct master_service *s, uint64_t now_ns)
{
    unsigned complaints = 0, failures = 0, content = 0;
    if (!s->bad_ns)
        return SERVICE_GOOD;
    if (s->disk.stands)
        return SERVICE_SLOW;
    if (!first_reason(s))
        return SERVICE_GOOD;
    for (unsigned i = 0; i < SERVICE_WITNESSES; i++) {
        complaints += s->witnesses[i].stands;
        failures += s->witnesses[i].stands && s->witnesses[i].error;
        content += s->content[i].at_ns && now_ns < s->content[i].at_ns + STANDS_NS;
    }
    if (complaints < 2 || complaints <= content)
        return SERVICE_BAD_LINK;
    return 2 * failures >= complaints ? SERVICE_FAILING : SERVICE_SLOW;
}

bool master_service_is_alone(const struct complaint *store, const struct store_successes *successes)
{
    for (size_t i = 0; store->stands && i < array_size(successes->all); i++) {
        const uint64_t at_ns = successes->all[i].at_ns;
        if (successes->all[i].key == store->key)
            return at_ns > store->first_ns + TOGETHER_NS && at_ns + STORE_NS / 2 > store->last_ns;
    }
    return false;
}

/* Returns whether the complaint about a store delays readers. A store's refusal costs a reader little, and the worker's
 * cache is still useful. */
static bool delays_readers(const struct complaint *store, uint64_t now_ns)
{
    return store->stands && !store->error && now_ns < store->last_ns + AVOID_SLOW_NS;
}

uint64_t master_service_slow_store(const struct master_service *s, uint64_t now_ns)
{
    for (const struct complaint *c = s->stores; s->bad_ns && c < s->stores + SERVICE_STORES; c++)
        if (delays_readers(c, now_ns))
            return c->key;
    return 0;
}

bool master_service_complains_of(struct master_service *s, uint64_t attachment)
{
    return find(s->stores, SERVICE_STORES, attachment, false);
}

bool master_service_is_sick(const struct master_service *s, const struct store_successes *successes, uint64_t now_ns)
{
    bool sick = master_service_verdict(s, now_ns) >= SERVICE_SLOW;
    for (const struct complaint *c = s->stores; s->bad_ns && c < s->stores + SERVICE_STORES; c++)
        sick |= delays_readers(c, now_ns) && master_service_is_alone(c, successes);
    return sick;
}

void master_service_explain(const struct master_service *s, enum service_verdict verdict, char *out, size_t size)
{
    const struct complaint *first = first_reason(s);
    char more[32] = "";
    unsigned count = 0;
    for (const struct complaint *c = s->witnesses; c < s->witnesses + SERVICE_WITNESSES; c++)
        count += c->stands;
    if (s->disk.stands || !first) {
        snprintf(out, size, "a disk has needed %" PRIu64 " s for one page; there: dmesg, iostat -x 1, cv doctor disks",
                 s->disk_wait_ms / 1000);
        return;
    }
    if (count > 1)
        snprintf(more, sizeof(more), " and %u more", count - 1);
    snprintf(out, size, "for %s%s it %s%s%s; %s", first->name, more,
             first->error ? "fails (" : "is ten times slower than the other workers",
             first->error ? cv_error_text(first->error) : "", first->error ? ")" : "",
             verdict == SERVICE_BAD_LINK ? "look at the network between the two, and on that host: cv doctor network"
             : first->error              ? "look at its port, firewall and log: cv doctor network"
                                         : "look at its network and disks: cv top workers, and there: cv doctor");
}
