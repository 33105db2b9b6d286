/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Times the writes of the log. A node whose disk stalls still responds to heartbeats, so each node times its own
 * writes. A node that was slow lately says so in its responses, and a leader does not hand over to it for being faster
 * once. That keeps leadership in place when all disks are slow.
 */
#include "raft/raft_state.h"

enum {
    FAST_WRITES = 8,  /* after this many fast writes in a row, the disk is no longer slow */
    SLOW_STALLS = 20, /* a disk is no longer slow after this many times stall_ms without a slow write */
    WORST_MS = 15000,
};

/* Record how long a write has waited for the disk, if that was at least half of stall_ms. Returns whether it was. */
static bool note_wait(const struct raft *r, struct raft_waits *w, uint64_t waited_ms)
{
    const bool slow = waited_ms >= r->options.stall_ms / 2;
    if (slow)
        *w = (struct raft_waits){r->now_ms, max(raft_disk_wait_ms(r, w), waited_ms)};
    return slow;
}

static void time_writes(struct raft *r)
{
    struct raft_disk *d = &r->disk;
    const bool slow = note_wait(r, &d->waits, d->timed_seq ? r->now_ms - d->timed_ms : 0);
    if (slow)
        d->fast_writes = 0;
    if (d->timed_seq && r->log.written_seq >= d->timed_seq) {
        d->timed_seq = 0;
        d->fast_writes = min(d->fast_writes + !slow, (uint32_t)FAST_WRITES);
    }
    if (!d->timed_seq && r->log.queued_seq > r->log.written_seq) {
        d->timed_seq = r->log.queued_seq;
        d->timed_ms = r->now_ms;
    }
}

void raft_disk_watch(struct raft *r)
{
    struct raft_disk *d = &r->disk;
    time_writes(r);
    if (r->role != RAFT_LEADER || r->log.durable >= d->behind_index)
        d->behind_index = 0;
    if (r->role == RAFT_LEADER && !d->behind_index && r->commit > r->log.durable) {
        d->behind_index = r->commit;
        d->behind_ms = r->now_ms;
    }
}

void raft_disk_watch_peer(const struct raft *r, struct raft_peer *p, uint64_t accepted, uint64_t match)
{
    if (match < p->timed_index && p->timed_index <= accepted) {
        (void)note_wait(r, &p->waits, r->now_ms - p->timed_ms);
        return;
    }
    p->timed_index = accepted;
    p->timed_ms = r->now_ms;
}

bool raft_disk_is_slow(const struct raft *r)
{
    const struct raft_disk *d = &r->disk;
    return d->waits.slow_ms && d->fast_writes < FAST_WRITES &&
           r->now_ms - d->waits.slow_ms < (uint64_t)SLOW_STALLS * r->options.stall_ms;
}

uint64_t raft_disk_wait_ms(const struct raft *r, const struct raft_waits *w)
{
    return r->now_ms - w->slow_ms < WORST_MS ? w->worst_ms : 0;
}

uint64_t raft_disk_behind_ms(const struct raft *r)
{
    return r->disk.behind_index ? r->now_ms - r->disk.behind_ms : 0;
}
