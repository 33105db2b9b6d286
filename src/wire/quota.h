/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of quotas that the leader and its clients must compute alike (messages_quota.def). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* The bits of quota_set.flags. */
enum quota_flag {
    QUOTA_BYTES = 1, /* set bytes_limit */
    QUOTA_FILES = 2,
    QUOTA_REMOVE = 4,
    QUOTA_RECOUNT = 8, /* discard the usage, and count the tree again */
};

#define QUOTA_LIMIT_MAX (1ull << 62)

/* A client may use one part in this many of a quota's free space without asking the leader. That bounds how far each of
 * several writers can exceed a limit. */
#define QUOTA_SHARE 16

/* How many more bytes and files fit under a quota and under all quotas of the directories above it. */
struct quota_headroom {
    uint64_t bytes, files;
};
#define QUOTA_ENDLESS UINT64_MAX

/* The most quotas under which one mount may have delegations. Each takes three u64 in changes_response.headrooms: its
 * id and its headroom. */
#define DELEGATION_QUOTAS_MAX     256u
#define DELEGATION_HEADROOM_BYTES 24u

/* Returns layout.size_limit for a file of which the quota has counted `bytes`. */
static inline uint64_t quota_size_limit(uint64_t bytes, uint64_t headroom)
{
    return headroom == QUOTA_ENDLESS ? 0 : bytes + headroom / QUOTA_SHARE + 1;
}
