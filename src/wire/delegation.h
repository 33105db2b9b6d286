/* SPDX-License-Identifier: Apache-2.0 */
/* The rules that the leader and a mount must compute alike in delegated directories (messages_delegation.def). */
#pragma once

#include "base/cleanup.h"
#include "wire/message.h"

#define CHANGES_MAX 512u

/* The kernel caches a mount's responses about a delegated directory for this long at most. */
#define DELEGATION_SHOWN_MS 1000u

/* The number of handle ids for a file that a mount has created in a delegated directory. The mount assigns them itself,
 * from 0. The create returns number 0. */
#define DELEGATION_HANDLES 64u

static inline uint64_t delegation_handle(uint64_t inode, unsigned number)
{
    return 1ull << 63 | (inode * DELEGATION_HANDLES + number);
}

static inline bool is_delegation_handle(uint64_t handle, uint64_t inode)
{
    return handle - delegation_handle(inode, 0) < DELEGATION_HANDLES;
}

struct inode_times {
    int64_t atime_ns, mtime_ns, ctime_ns;
};

/* Returns a file's times after a commit: the writer's, unless another client has set them since the writer's last
 * write. */
static inline struct inode_times times_after_commit(struct inode_times before, const struct msg_write_commit *m,
                                                    int64_t now_ns)
{
    int64_t mtime = (int64_t)m->mtime_ns, known = (int64_t)m->known_mtime_ns;
    bool set_since = known && known != before.mtime_ns;
    return (struct inode_times){
        .atime_ns = m->atime_ns ? (int64_t)m->atime_ns : before.atime_ns,
        .mtime_ns = set_since && (mtime == known || mtime < before.ctime_ns) ? before.mtime_ns : mtime,
        .ctime_ns = m->ctime_ns ? max(before.ctime_ns, min((int64_t)m->ctime_ns, now_ns)) : now_ns,
    };
}

/* Returns whether a read updates atime, by Linux's relatime rule: many reads in one day update it once. A read before
 * ctime does not update it, since atime may have been set explicitly. */
static inline bool read_moves_atime(struct inode_times t, int64_t read_ns, bool strict)
{
    const int64_t day_ns = 24ll * 3600 * 1000000000;
    return read_ns > t.atime_ns && read_ns >= t.ctime_ns &&
           (strict || t.atime_ns <= t.mtime_ns || t.atime_ns <= t.ctime_ns || read_ns - t.atime_ns >= day_ns);
}
