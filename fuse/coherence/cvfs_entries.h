/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which directory entries the kernel may have cached, and when they expire. Any thread. Hash collisions only
 * cost time.
 *
 * Another host's change of a name returns when our kernel has dropped the entry, or when the entry has expired. The
 * kernel drops it only under the directory's lock (fuse_reverse_inval_entry), which each of our own changes holds until
 * it returns. So two hosts that change one directory can wait for each other until an entry expires. Two rules make
 * that rare:
 *
 *   - The kernel caches no entries of a directory that we and another host change at about the same time.
 *   - After such a wait, it caches no writable entries at all for a while. The hosts may be walking through the same
 *     tree.
 *
 * FUSE_NOTIFY_INC_EPOCH needs no lock, but it invalidates every entry, and so detaches whatever is mounted below our
 * mount point.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include "base/text.h"

#define CVFS_ENTRIES           262144u
#define CVFS_ENTRY_DIRECTORIES 16384u

struct cvfs_name {
    uint64_t directory;
    struct text name;
};

/* All zero is a valid table. */
struct cvfs_entries {
    uint64_t seed;               /* a hash seed, so that hosts do not share their collisions */
    uint64_t inherited_until_ns; /* until this time, the kernel may have any entry that the previous daemon gave it */
    _Atomic uint64_t uncached_until_ns;
    _Atomic uint64_t missed_ns; /* when notices were last missed: any name that was requested before may be outdated */
    /* When the last directory entry in the kernel expires. The second time covers only the entries that the kernel got
     * before we last missed notices (missed_ns). */
    _Atomic uint64_t all_expire_ns, missed_expire_ns;
    /* When entries expire, by hash of directory and name. The empty name stands for all entries of its directory. */
    _Atomic uint64_t expires_ns[CVFS_ENTRIES];
    struct cvfs_entry_directory {
        _Atomic uint64_t locked_ns;   /* when our last change of the directory began */
        _Atomic uint64_t notified_ns; /* when we received another host's last change of the directory */
        _Atomic uint64_t outdated_ns; /* names that were requested until this time may be outdated */
        _Atomic uint64_t uncached_until_ns;
        _Atomic uint32_t moves; /* our renames in progress */
    } directories[CVFS_ENTRY_DIRECTORIES];
};

/* Notes that a predecessor has given the kernel entries with up to this timeout. Call before other threads use the
 * table. */
void cvfs_entries_inherit(struct cvfs_entries *t, uint64_t timeout_ms, uint64_t now_ns);

/* Records that the kernel is about to get a name that was current at requested_ns. Returns the timeout to give it:
 * timeout_ms, or 0 if it must not be cached. */
uint64_t cvfs_entries_give(struct cvfs_entries *t, struct cvfs_name n, bool is_writable, uint64_t timeout_ms,
                           uint64_t requested_ns, uint64_t now_ns);
/* Returns when the kernel's entry of this name expires. From then on it sends us a lookup before it uses the name. */
uint64_t cvfs_entries_expire_ns(struct cvfs_entries *t, struct cvfs_name n);
/* Notes that we may have missed changes of any name. Returns the time by which all earlier entries have expired. */
uint64_t cvfs_entries_missed(struct cvfs_entries *t, uint64_t now_ns);
/* Returns the time until which this entry may be outdated by a change that we have missed. */
uint64_t cvfs_entries_doubtful_until_ns(struct cvfs_entries *t, struct cvfs_name n);

/* Notes that we begin to change a name in this directory. */
void cvfs_entries_own_change(struct cvfs_entries *t, uint64_t directory, uint64_t now_ns);
/* Notes that another host has changed a name in this directory. Call it before cvfs_entries_expire_ns(). */
void cvfs_entries_other_change(struct cvfs_entries *t, uint64_t directory, uint64_t now_ns);
/* Notes that the kernel has dropped an entry that another host changed at notified_ns. If that took long, and we
 * changed the directory at about the same time, the two hosts have probably waited for each other. The kernel then
 * caches no entries of writable directories for a while. */
void cvfs_entries_dropped(struct cvfs_entries *t, uint64_t directory, uint64_t notified_ns, uint64_t now_ns);

/* Call these before and after a rename of ours, after which the kernel moves the entry with its timeout. */
void cvfs_entries_move_begin(struct cvfs_entries *t, struct cvfs_name from, struct cvfs_name to);
void cvfs_entries_move_end(struct cvfs_entries *t, uint64_t from_directory, uint64_t now_ns);
