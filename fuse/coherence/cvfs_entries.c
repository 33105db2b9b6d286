/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks when the kernel's directory entries expire: see cvfs_entries.h. */
#include "fuse/coherence/cvfs_entries.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/cleanup.h"

#define SLOW_CALLER_NS NS_PER_S /* a margin, since the kernel counts a timeout from when the caller runs again */
/* Expiry times are rounded up, so threads rarely write the time of a directory. */
#define ROUND_UP_NS           ((1ull << 24) - 1)
#define SAME_TIME_NS          NS_PER_S
#define LONG_WAIT_NS          (250 * NS_PER_MS)
#define UNCACHED_DIRECTORY_NS (10 * NS_PER_S)
#define UNCACHED_MOUNT_NS     (30 * NS_PER_S)

static void advance(_Atomic uint64_t *time_ns, uint64_t to_ns)
{
    for (uint64_t was_ns = *time_ns; was_ns < to_ns && !atomic_compare_exchange_weak(time_ns, &was_ns, to_ns);)
        ;
}

static struct cvfs_entry_directory *directory_of(struct cvfs_entries *t, uint64_t directory)
{
    return &t->directories[hash_u64(directory ^ t->seed) % CVFS_ENTRY_DIRECTORIES];
}

static _Atomic uint64_t *expiry_of(struct cvfs_entries *t, uint64_t directory, struct text name)
{
    return &t->expires_ns[hash_bytes(directory ^ t->seed, name.p, name.n) % CVFS_ENTRIES];
}

static void prolong(struct cvfs_entries *t, struct cvfs_name n, uint64_t until_ns)
{
    advance(expiry_of(t, n.directory, n.name), until_ns);
    advance(expiry_of(t, n.directory, TEXT("")), until_ns);
    advance(&t->all_expire_ns, until_ns);
}

static uint64_t end_of(uint64_t timeout_ms, uint64_t now_ns)
{
    return timeout_ms ? (now_ns + timeout_ms * NS_PER_MS + SLOW_CALLER_NS) | ROUND_UP_NS : 0;
}

void cvfs_entries_inherit(struct cvfs_entries *t, uint64_t timeout_ms, uint64_t now_ns)
{
    t->missed_expire_ns = t->inherited_until_ns = end_of(timeout_ms, now_ns);
}

/* Records a directory entry that the kernel gets. We note the entry before we check for changes, and a change does the
 * reverse. So one of us sees the other. */
uint64_t cvfs_entries_give(struct cvfs_entries *t, struct cvfs_name n, bool is_writable, uint64_t timeout_ms,
                           uint64_t requested_ns, uint64_t now_ns)
{
    const struct cvfs_entry_directory *d = directory_of(t, n.directory);
    if (now_ns < d->uncached_until_ns || (is_writable && now_ns < t->uncached_until_ns))
        return 0;
    prolong(t, n, end_of(timeout_ms, now_ns));
    return d->moves || requested_ns <= d->outdated_ns || requested_ns <= t->missed_ns ? 0 : timeout_ms;
}

uint64_t cvfs_entries_expire_ns(struct cvfs_entries *t, struct cvfs_name n)
{
    const uint64_t name_ns = *expiry_of(t, n.directory, n.name), all_ns = *expiry_of(t, n.directory, TEXT(""));
    return max(min(name_ns, all_ns), t->inherited_until_ns);
}

uint64_t cvfs_entries_missed(struct cvfs_entries *t, uint64_t now_ns)
{
    t->missed_ns = now_ns;
    advance(&t->missed_expire_ns, t->all_expire_ns);
    return t->missed_expire_ns;
}

uint64_t cvfs_entries_doubtful_until_ns(struct cvfs_entries *t, struct cvfs_name n)
{
    return min((uint64_t)t->missed_expire_ns, cvfs_entries_expire_ns(t, n));
}

void cvfs_entries_own_change(struct cvfs_entries *t, uint64_t directory, uint64_t now_ns)
{
    struct cvfs_entry_directory *d = directory_of(t, directory);
    d->locked_ns = now_ns;
    if (now_ns < d->notified_ns + SAME_TIME_NS)
        d->uncached_until_ns = now_ns + UNCACHED_DIRECTORY_NS;
}

void cvfs_entries_other_change(struct cvfs_entries *t, uint64_t directory, uint64_t now_ns)
{
    struct cvfs_entry_directory *d = directory_of(t, directory);
    advance(&d->outdated_ns, now_ns);
    d->notified_ns = now_ns;
    if (now_ns < d->locked_ns + SAME_TIME_NS)
        d->uncached_until_ns = now_ns + UNCACHED_DIRECTORY_NS;
}

void cvfs_entries_dropped(struct cvfs_entries *t, uint64_t directory, uint64_t notified_ns, uint64_t now_ns)
{
    if (now_ns > notified_ns + LONG_WAIT_NS && notified_ns < directory_of(t, directory)->locked_ns + SAME_TIME_NS)
        t->uncached_until_ns = now_ns + UNCACHED_MOUNT_NS;
}

/* Notes that a rename begins, and gives the new name the old one's expiry. Until it ends, the directory's entries
 * get no timeout: the kernel renews an entry without the directory's lock, and that must not extend the entry that
 * moves. */
void cvfs_entries_move_begin(struct cvfs_entries *t, struct cvfs_name from, struct cvfs_name to)
{
    directory_of(t, from.directory)->moves++;
    prolong(t, to, cvfs_entries_expire_ns(t, from));
}

void cvfs_entries_move_end(struct cvfs_entries *t, uint64_t from_directory, uint64_t now_ns)
{
    struct cvfs_entry_directory *d = directory_of(t, from_directory);
    advance(&d->outdated_ns, now_ns);
    d->moves--;
}
