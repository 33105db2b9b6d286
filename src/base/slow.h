/* SPDX-License-Identifier: Apache-2.0 */
/* Logs a process's slow operations, with the time that each has spent in each stage (*hop*), such as the master or the
 * disk. A request carries a struct hops, and records the time whenever a stage ends. That costs one addition, with a
 * timestamp that the caller has anyway. A request that took log.slow_ms or longer is logged, and is queued here until
 * it is reported to the leader (cv log slow). Any thread may call these functions. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* The stages in which an operation can spend time. docs/operating/monitoring.md says what each covers. */
#define HOPS_(HOP) HOP(self) HOP(master) HOP(data) HOP(disk) HOP(bucket) HOP(queue) HOP(journal) HOP(leases)
enum hop {
#define HOP(name) HOP_##name,
    HOPS_(HOP)
#undef HOP
        HOP_COUNT
};
extern const char *const hop_names[HOP_COUNT];

struct hops {
    uint64_t last_ns; /* the time of the last hops_note(); the caller first sets it to the start of the request */
    uint64_t ns[HOP_COUNT];
};

/* Adds the time since the last call to this stage. It adds nothing if now_ns is older than that call. This can happen,
 * because an event loop reads the clock only once an iteration. */
static inline void hops_note(struct hops *h, enum hop hop, uint64_t now_ns)
{
    if (now_ns <= h->last_ns)
        return;
    h->ns[hop] += now_ns - h->last_ns;
    h->last_ns = now_ns;
}

#define SLOW_ABOUT_SIZE 192
#define SLOW_PER_SECOND 10 /* slow operations that are logged in a second; further ones are only counted */

#define SLOW_PROGRAM_SIZE 32

/* The caller and the target of an operation. Zero and empty mean "unknown". */
struct slow_subject {
    uint64_t inode;
    char name[256]; /* the name of the operation's target in the directory `inode` */
    char program[SLOW_PROGRAM_SIZE];
    uint64_t user; /* the caller's uid plus 1, so that 0 means unknown */
    uint64_t worker;
    bool queried_store;
};

struct slow_op {
    uint64_t wall_ns, skipped;
    const char *op; /* the operation's name, a static string */
    int error;
    struct hops hops;
    struct slow_subject subject;
    char about[SLOW_ABOUT_SIZE];
};

void slow_set_limit(uint64_t ms); /* sets the threshold; 0: no operation counts as slow */
bool slow_is(uint64_t took_ns);

/* Logs a slow operation that has just ended. The time since its last hops_note() counts as HOP_self. `format` describes
 * the operation. */
void slow_log(const char *op, int error, const struct hops *hops, const struct slow_subject *subject,
              const char *format, ...) __attribute__((format(printf, 5, 6)));

/* Takes the oldest queued operation. Returns false if there is none. */
bool slow_take(struct slow_op *ret);
