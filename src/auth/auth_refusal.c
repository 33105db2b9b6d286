/* SPDX-License-Identifier: Apache-2.0 */
/* Queues refused connections and requests for the audit log, and drops repeated ones (auth_refusal.h). */
#include "auth/auth_refusal.h"

#include <pthread.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/log.h"

#define RECENT    256
#define RECENT_MS 10000
#define WORD_MAX  128u

static struct {
    pthread_mutex_t lock;
    struct buf waiting;
    uint32_t count;
    uint64_t skipped;
    struct {
        uint64_t hash, ms;
    } recent[RECENT];
} all = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Truncates a text and replaces its unprintable bytes, because unauthenticated clients choose it. */
static struct text sanitize(struct text word, char out[WORD_MAX])
{
    uint32_t n = min(word.n, WORD_MAX);
    for (uint32_t i = 0; i < n; i++)
        out[i] = (char)(word.p[i] >= ' ' && word.p[i] < 0x7f ? word.p[i] : '?');
    return (struct text){out, n};
}

static bool repeats(const struct rec_refusal *r)
{
    const struct text parts[] = {r->op, r->about, r->host, r->key};
    uint64_t hash = (uint64_t)r->error << 32 | r->pid, now = clock_ms();
    for (size_t i = 0; i < array_size(parts); i++)
        hash = hash_bytes(hash, parts[i].p, parts[i].n);
    if (all.recent[hash % RECENT].hash == hash && now - all.recent[hash % RECENT].ms < RECENT_MS)
        return true;
    all.recent[hash % RECENT].hash = hash;
    all.recent[hash % RECENT].ms = now;
    return false;
}

void auth_refusal_note(const struct rec_refusal *refusal)
{
    char about[WORD_MAX], host[WORD_MAX], key[WORD_MAX];
    struct rec_refusal r = *refusal;
    r.about = sanitize(r.about, about);
    r.host = sanitize(r.host, host);
    r.key = sanitize(r.key, key);
    pthread_mutex_lock(&all.lock);
    bool fresh = !repeats(&r);
    r.skipped = all.skipped;
    bool kept = fresh && all.count < bound(auth_refusals) && rec_refusal_append(&all.waiting, &r) == 0;
    all.count += kept;
    all.skipped = kept ? 0 : all.skipped + fresh;
    pthread_mutex_unlock(&all.lock);
    if (kept || (fresh && (r.skipped & (r.skipped - 1)) == 0)) /* while the queue is full, log only at powers of two */
        log_warn(-(int)r.error, "refused " TEXT_FMT " (" TEXT_FMT ") of " TEXT_FMT " on " TEXT_FMT, TEXT_ARG(r.op),
                 TEXT_ARG(r.about), TEXT_ARG(r.address), TEXT_ARG(r.host));
}

uint32_t auth_refusals_take(struct buf *ret)
{
    pthread_mutex_lock(&all.lock);
    uint32_t count = all.count;
    buf_fini(ret);
    *ret = all.waiting;
    all.waiting = (struct buf){};
    all.count = 0;
    pthread_mutex_unlock(&all.lock);
    return count;
}
