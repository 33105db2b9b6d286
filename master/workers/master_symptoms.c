/* SPDX-License-Identifier: Apache-2.0 */
/* Detects problems in a worker's heartbeats, such as a wrong clock, damaged data or a cloned worker. */
#include "master/workers/master_symptoms.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/clock.h"
#include "wire/clock_skew.h"

#define FULL_PERCENT 85
/* A cloned worker is reported for this long after its last attempt; it retries every second. */
#define CLONE_FOR_NS  (3 * NS_PER_S)
#define ERRORS_FOR_NS (3600 * NS_PER_S)

void master_symptoms_receive(struct master_symptoms *s, const struct msg_worker_heartbeat *m, uint64_t now_ns,
                             uint64_t wall_ns)
{
    uint64_t errors = m->damaged_chunks + m->lost_blocks;
    if (errors != s->errors)
        s->error_ns = now_ns;
    s->errors = errors;
    s->misplaced_bytes = m->misplaced_bytes;
    s->ahead_ms[s->beats++ % SYMPTOM_CLOCK_SAMPLES] =
        m->wall_ns ? (int64_t)(m->wall_ns - wall_ns) / (int64_t)NS_PER_MS : 0;
}

/* Returns how far the worker's clock is ahead. A heartbeat that was delayed looks like a slow clock, so the smallest
 * difference counts. */
static int64_t clock_ahead_ms(const struct master_symptoms *s)
{
    int64_t least = s->ahead_ms[0];
    for (unsigned i = 1; i < SYMPTOM_CLOCK_SAMPLES; i++)
        if (llabs(s->ahead_ms[i]) < llabs(least))
            least = s->ahead_ms[i];
    return least;
}

bool master_symptoms_clock_is_ahead(const struct master_symptoms *s)
{
    for (unsigned i = 0; i < SYMPTOM_CLOCK_SAMPLES; i++)
        if (s->ahead_ms[i] > CLOCK_SKEW_MAX_MS)
            return true;
    return false;
}

void master_symptoms_count(const struct master_symptoms *s, const struct rec_node_info *worker, bool up,
                           uint64_t now_ns, struct master_symptom_counts *counts)
{
    counts->cloned += s->rival.refused_ns && now_ns < s->rival.refused_ns + CLONE_FOR_NS;
    if (!up) {
        counts->unreachable_bytes += worker->dirty;
        return;
    }
    counts->misplaced_bytes += s->misplaced_bytes;
    counts->trouble += worker->detail.n > 0;
    counts->disk_errors += s->errors && now_ns < s->error_ns + ERRORS_FOR_NS;
    counts->nearly_full += worker->capacity && worker->dirty > worker->capacity / 100 * FULL_PERCENT;
    counts->clock_skewed += llabs(clock_ahead_ms(s)) > CLOCK_SKEW_MAX_MS;
    counts->other_version += worker->version.n && !text_equal(worker->version, TEXT(CV_VERSION));
}

static __attribute__((format(printf, 4, 5))) uint32_t add(struct buf *list, const struct rec_node_info *worker,
                                                          const char *code, const char *format, ...)
{
    char detail[512];
    va_list args;
    va_start(args, format);
    vsnprintf(detail, sizeof(detail), format, args);
    va_end(args);
    const struct rec_node_info problem = {.node = worker->node,
                                          .role = TEXT("problem"),
                                          .state = text_of(code),
                                          .address = worker->address,
                                          .detail = text_of(detail)};
    return rec_node_info_append(list, &problem) == 0;
}

/* Leaves out disk trouble and versions, because cv finds those in the worker's own node. */
uint32_t master_symptoms_list(const struct master_symptoms *s, const struct rec_node_info *worker, bool up,
                              uint64_t now_ns, struct buf *list)
{
    struct master_symptom_counts has = {};
    char dirty[24], capacity[24], misplaced[24], advice[CLOCK_ADVICE_SIZE];
    uint32_t n = 0;
    master_symptoms_count(s, worker, up, now_ns, &has);
    format_size(worker->dirty, dirty, sizeof(dirty));
    format_size(worker->capacity, capacity, sizeof(capacity));
    if (has.unreachable_bytes)
        n += add(list, worker, "DATA_UNREACHABLE", "start it: it has the only copy of %s; which files: cv fsck --quick",
                 dirty);
    if (has.misplaced_bytes)
        n += add(list, worker, "DATA_IN_MEMORY",
                 "do not reboot its host: %s need a disk with room in worker.dirs; which files: cv fsck --quick",
                 format_size(has.misplaced_bytes, misplaced, sizeof(misplaced)));
    if (has.cloned)
        n += add(list, worker, "WORKER_CLONED",
                 "the one at %s is refused; %s, there: systemctl stop cv-worker; runuser -u curvine -- cv-worker %s; "
                 "systemctl start cv-worker",
                 s->rival.address,
                 up ? "if that is the copy"
                    : "if it is a copy, start the original; if the host was renamed or its disks were moved",
                 up ? "rejoin" : "adopt");
    if (has.disk_errors)
        n += add(list, worker, "DISK_ERRORS",
                 "look at the disk (errors: %" PRIu64
                 "): dmesg, smartctl; then: cv fsck; this ends after an hour, or there: systemctl restart cv-worker",
                 s->errors);
    if (has.nearly_full)
        n += add(list, worker, "WORKER_NEARLY_FULL",
                 "%s of %s cannot be evicted: delete files, make room on its disk, or add a worker", dirty, capacity);
    if (has.clock_skewed)
        n += add(list, worker, "CLOCK_SKEW", "%s", clock_skew_advice(clock_ahead_ms(s), advice));
    return n;
}
