/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Watches the file system of the metadata database. When less than the reserve is free, another master should lead, and
 * does if one can; committed rows are still written. When much less is free, the master writes nothing, because a
 * database that fails in the middle of a write has to be opened again. Committed rows then stay in memory
 * (APPLIER_DELTA_STALL bounds them) and in the journal, which has them on disk.
 *
 *      fine --< reserve--> low: hands over, refuses nothing --the journal finds no successor--> refuses new data
 *       ^                   |
 *       '-- an eighth more -'--< a quarter of it, 64 MiB at most--> held: writes nothing
 *
 * If a write still fails with ENOSPC, master_supervisor.h reopens the database once there is free space.
 *
 * A disk that is slow or hangs holds up every request for metadata that is not in memory. Then another master should
 * lead, too.
 *
 * Another member has 3 s to take the lead from a full disk. A client gets the error of an unreadable row only if nobody
 * takes over in 5 s.
 */
#include <sys/statvfs.h>

#include "master/apply/master_applier_internal.h"

enum { HELD_BYTES = 64 << 20 };

/* The disk space to allow for each name. An imported name takes a quarter of it. The rest is for the journal, for
 * compaction, and for a snapshot's second database. */
enum { DISK_BYTES_A_NAME = 400 };

/* Returns the most names that the disk can hold. If other programs fill the disk, it returns 0, so that the leader
 * forgets all the names that it can. That begins before the leader has to refuse new names. */
static uint64_t names_max_of(const struct master_applier *s, const struct statvfs *fs)
{
    if (s->core->disks_low || s->core->disk_free / 2 < s->options->disk_reserve_bytes)
        return 0;
    return s->options->names_max ?: (uint64_t)fs->f_blocks * fs->f_frsize / DISK_BYTES_A_NAME;
}

/* Checks the disk's latency. A follower calls its disk slow at half the leader's threshold. So when all disks become
 * slow, no successor seems better than the leader. */
static void check_speed(struct master_applier *s)
{
    const uint64_t wait_ms = master_probe_wait_ms(&s->probe);
    const uint64_t slow_ms = s->role == LINK_LEADER ? MASTER_DISK_SLOW_MS : MASTER_DISK_SLOW_MS / 2;
    const enum link_unfit speed = wait_ms >= MASTER_DISK_HUNG_MS ? LINK_UNFIT_HUNG
                                  : wait_ms >= slow_ms           ? LINK_UNFIT_SLOW
                                                                 : LINK_FIT;
    if (speed != LINK_FIT && s->disk_speed == LINK_FIT)
        log_warn(0, "the disk of the metadata database in %s is slow or hangs: another master should lead",
                 s->options->dir);
    s->disk_unreported |= speed != s->disk_speed;
    s->disk_speed = speed;
}

void applier_check_disk(struct master_applier *s)
{
    struct master_core *c = s->core;
    uint64_t reserve = s->options->disk_reserve_bytes;
    struct statvfs fs;
    check_speed(s);
    if (statvfs(s->options->dir, &fs) < 0)
        return;
    bool was = c->disks_low & MASTER_DISK_OWN, held = c->disk_held;
    s->disk_unreported |= c->damaged_ns && !s->damage_reported;
    s->damage_reported = c->damaged_ns;
    c->disk_free = (uint64_t)fs.f_bavail * fs.f_frsize;
    bool low = c->disk_free < reserve + (was ? reserve / 8 : 0);
    c->disk_held = c->disk_free < min(reserve / 4, (uint64_t)HELD_BYTES);
    master_core_note_disk(c, MASTER_DISK_OWN, low);
    c->names_max = names_max_of(s, &fs);
    if (c->disk_held && !held)
        log_warn(-ENOSPC, "the file system of this master is full: its database is not written until there is room");
    s->disk_unreported |= low != was;
}

bool applier_may_write(const struct master_applier *s)
{
    return !s->broken && !s->core->disk_held;
}

enum link_unfit applier_unfit(const struct master_applier *s)
{
    return s->stopping || s->broken               ? LINK_UNFIT_STOPS
           : s->core->damaged_ns                  ? LINK_UNFIT_DAMAGE
           : s->core->disks_low & MASTER_DISK_OWN ? LINK_UNFIT_DISK
                                                  : s->disk_speed;
}
