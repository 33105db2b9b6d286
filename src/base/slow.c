/* SPDX-License-Identifier: Apache-2.0 */
/* Logs slow operations, and queues them for the report to the leader (slow.h). */
#include "base/slow.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/text.h"

#define RING_SIZE 64u

const char *const hop_names[HOP_COUNT] = {
#define HOP(name) #name,
    HOPS_(HOP)
#undef HOP
};

static _Atomic uint64_t limit_ns = NS_PER_S; /* programs that get no settings keep the default of log.slow_ms */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects the variables below */
static struct slow_op ring[RING_SIZE];
static uint32_t first, count;
static uint64_t second_began_ns, in_this_second, skipped;

void slow_set_limit(uint64_t ms)
{
    limit_ns = ms ? ms * NS_PER_MS : UINT64_MAX;
}

bool slow_is(uint64_t took_ns)
{
    return took_ns >= atomic_load_explicit(&limit_ns, memory_order_relaxed);
}

/* Queues the operation. Returns false if it exceeds SLOW_PER_SECOND. */
static bool enqueue_slow_op(struct slow_op *s)
{
    pthread_mutex_lock(&lock);
    if (s->hops.last_ns >= second_began_ns + NS_PER_S) {
        second_began_ns = s->hops.last_ns;
        in_this_second = 0;
    }
    bool admitted = ++in_this_second <= SLOW_PER_SECOND;
    s->skipped = skipped;
    skipped = admitted ? 0 : skipped + 1;
    if (admitted && count >= min(bound(slow_waiting), RING_SIZE)) {
        first++;
        count--;
    }
    if (admitted)
        ring[(first + count++) % RING_SIZE] = *s;
    pthread_mutex_unlock(&lock);
    return admitted;
}

static void write_line(const struct slow_op *s)
{
    struct buf hops cleanup(buf_fini) = {};
    uint64_t total_ns = 0;
    for (int i = 0; i < HOP_COUNT; i++) {
        total_ns += s->hops.ns[i];
        if (s->hops.ns[i])
            (void)buf_printf(&hops, "%s%s %.1f", hops.n ? ", " : "", hop_names[i], (double)s->hops.ns[i] / NS_PER_MS);
    }
    if (s->skipped)
        log_info("slow: %" PRIu64 " more operations were not logged", s->skipped);
    (void)log_at(LOG_LEVEL_INFO, s->error, "slow: %s took %.1f ms (%.*s), %s", s->op, (double)total_ns / NS_PER_MS,
                 (int)hops.n, hops.n ? (const char *)hops.p : "", s->about);
}

void slow_log(const char *op, int error, const struct hops *hops, const struct slow_subject *subject,
              const char *format, ...)
{
    struct slow_op s = {
        .wall_ns = clock_wall_ns(), .op = op, .error = min(error, 0), .hops = *hops, .subject = *subject};
    va_list args;
    va_start(args, format);
    vsnprintf(s.about, sizeof(s.about), format, args);
    va_end(args);
    for (char *p = s.about; *p; p++) /* replace control characters, which file names may contain */
        if ((unsigned char)*p < ' ' || *p == '\x7f')
            *p = '?';
    hops_note(&s.hops, HOP_self, clock_ns());
    if (enqueue_slow_op(&s))
        write_line(&s);
}

bool slow_take(struct slow_op *ret)
{
    pthread_mutex_lock(&lock);
    bool any = count > 0;
    if (any) {
        *ret = ring[first++ % RING_SIZE];
        count--;
    }
    pthread_mutex_unlock(&lock);
    return any;
}
