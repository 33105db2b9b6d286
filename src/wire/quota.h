/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader and its clients must compute alike for quotas: messages_quota.def. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* quota_set.flags */
enum quota_flag {
    QUOTA_BYTES = 1, /* bytes_limit is meant */
    QUOTA_FILES = 2,
    QUOTA_REMOVE = 4,
    QUOTA_RECOUNT = 8, /* forget what is used, and count the tree anew */
};

#define QUOTA_LIMIT_MAX (1ull << 62)

/* A client takes this part of what is free without asking. So it bounds what each of several writers can add beyond a limit. */
#define QUOTA_SHARE 16

/* What is free in a quota and in all above it. */
struct quota_headroom {
    uint64_t bytes, files;
};
#define QUOTA_ENDLESS UINT64_MAX

/* Quotas in which one mount has own directories. Each takes three u64 in changes_response.rooms: its id and its room. */
#define DELEGATION_QUOTAS_MAX     256u
#define DELEGATION_HEADROOM_BYTES 24u

/* layout.size_limit of a file that counts with so many bytes. */
static inline uint64_t quota_size_limit(uint64_t bytes, uint64_t headroom)
{
    return headroom == QUOTA_ENDLESS ? 0 : bytes + headroom / QUOTA_SHARE + 1;
}
