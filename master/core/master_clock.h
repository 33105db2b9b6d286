/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the cluster's time on the leader. Any host's clock may be wrong, the leader's too. So there are two times,
 * and both advance with the elapsed time (clock_ns()):
 *
 *      wall     The date, for the times of files and for what people see. It is the leader's clock, unless most hosts
 *               agree on another time. It goes back at once. It jumps forward when two hosts confirm that, or else
 *               after a minute.
 *      steady   For waits and for the order of changes: meta_execute() gets it. It never goes back, not under another
 *               leader either. It is the wall time, unless a clock was once ahead. Then it runs a sixteenth slower,
 *               until the wall time has caught up.
 *
 * A jump forward is *in doubt*: either the new time is wrong, or the old one has dated files back. Nothing is deleted
 * for its age because of such a jump. The time since the last change of an earlier leader is such a jump, until a
 * second host confirms it. The leader stores the jumps in a record, so they stay in doubt under later leaders.
 *
 * The apply thread calls _lead() and _tick(); any thread may call the rest. now_ns is clock_ns(). An offset is a time
 * minus now_ns.
 */
#pragma once

#include <pthread.h>

#include "base/clock.h"
#include "master/core/clock_jumps.h"
#include "meta/meta.h"

#define CLOCK_RECORD_KEY TEXT("jumps") /* the key of the record of kind RECORD_CLOCK */

/* The clock of one daemon. */
struct clock_reading {
    uint64_t host; /* a hash of the host's name */
    int64_t offset_ns;
};

struct master_clock {
    _Atomic int64_t wall_ns, steady_ns; /* the offsets of both times from clock_ns() */
    _Atomic bool leads;
    _Atomic uint64_t save_ns; /* when the clock's record must next be stored */
    pthread_mutex_t lock;     /* guards all below */
    int64_t majority_ns;      /* the majority's time, as an offset from clock_ns() */
    uint32_t hosts;           /* the hosts that agree on majority_ns; 0: there is no majority */
    uint64_t led_ns, ticked_ns;
    uint64_t held_ns;   /* since when a forward jump awaits confirmation; 0: none does */
    uint64_t jumped_ns; /* when either time last jumped */
    uint64_t before_ns; /* the steady time just after the last unconfirmed jump */
    struct clock_jumps doubted;
    uint64_t pause_ns; /* the part of the newest jump that a second host can confirm */
};

/* Starts the cluster's clock in a new leadership. stored_ns is the time of the last change, and own_ns is this host's
 * clock. saved is an earlier leader's record, or NULL. */
void master_clock_lead(struct master_clock *c, uint64_t stored_ns, const struct rec_record *saved, uint64_t own_ns,
                       uint64_t now_ns);
void master_clock_tick(struct master_clock *c, uint64_t own_ns, uint64_t now_ns);
/* Finds the time that most hosts agree on. It sorts the readings, which include this host's. */
void master_clock_vote(struct master_clock *c, struct clock_reading *readings, size_t count);

/* Encodes the clock's record, and forgets the jumps that are older than any TTL. Returns the length of the record. */
uint32_t master_clock_save(struct master_clock *c, uint64_t longest_ttl_ns, uint64_t now_ns,
                           uint8_t out[CLOCK_JUMPS_BYTES]);

struct meta_clock master_clock_state(struct master_clock *c, uint64_t now_ns);
struct rec_cluster_time master_clock_report(struct master_clock *c, uint64_t now_ns);

/* The date for monthly sums. It counts as unconfirmed (on trial) until the hosts' clocks have been compared, and for an
 * hour if it differs by days from the last confirmed time. */
struct clock_date {
    uint64_t wall_ns;
    bool on_trial;
};
struct clock_date master_clock_date(struct master_clock *c, uint64_t now_ns);

/* Returns the cluster's date. A follower uses its host's clock. */
static inline uint64_t master_clock_wall_ns(const struct master_clock *c)
{
    return c->leads ? clock_ns() + (uint64_t)c->wall_ns : clock_wall_ns();
}

static inline uint64_t master_clock_steady_ns(const struct master_clock *c)
{
    return c->leads ? clock_ns() + (uint64_t)c->steady_ns : clock_wall_ns();
}

/* Returns how far this host's clock is ahead of the cluster's wall time. */
static inline int64_t master_clock_own_error_ms(const struct master_clock *c)
{
    return (int64_t)(clock_wall_ns() - master_clock_wall_ns(c)) / (int64_t)NS_PER_MS;
}
