/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a mount read-only while its top directory lies in a read-only attachment. The kernel serves access(2) and the
 * flags of statvfs(2) without a request to us, so only its own read-only flag gives programs the truth.
 *
 * Only root can change that flag. Another user's mount stays writable, because it could not follow `cv mount update
 * --rw`.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

struct cvfs;
struct rec_notice;

enum cvfs_access {
    CVFS_ACCESS_UNKNOWN, /* an earlier daemon may have set the read-only flag */
    CVFS_ACCESS_WRITABLE,
    CVFS_ACCESS_READ_ONLY,
    CVFS_ACCESS_FIXED, /* we may not change the mount's read-only flag, so it does not follow the attachment */
};

/* Returns whether this NOTICE_ALL may mean that the mount's attachment has become read-only or writable. Any thread. */
bool cvfs_access_is_in_doubt(const struct cvfs *fs, const struct rec_notice *n);
/* Queries the leader whether the top directory is writable, and sets the read-only flag. It blocks. One thread at a
 * time. */
void cvfs_access_follow(struct cvfs *fs);
