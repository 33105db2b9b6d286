/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects a master whose state differs from the leader's, by comparing digests. Each master keeps the hash of the rows
 * it applied (meta_digest) for the last entries. The leader periodically proposes one of its digests as a log entry. A
 * master with another value for the same index has another state, and must stop.
 *
 * Owner: the apply thread.
 *
 *      payload, 24 bytes, little-endian: u32 version (1), u32 0, u64 log index, u64 digest of the state there
 */
#pragma once

#include <stdint.h>

#include "base/text.h"

#define MASTER_DIGEST_SIZE 24
/* How many digests of the state are kept. The log entry that carries a digest follows it by at most this many entries,
 * since more are never in flight. */
#define MASTER_DIGESTS 4096

struct master_digests {
    struct {
        uint64_t index, digest;
    } ring[MASTER_DIGESTS]; /* the slot is chosen by log index; index 0: empty */
};

/* Records the digest of the state at index. */
void master_digests_note(struct master_digests *d, uint64_t index, uint64_t digest);

void master_digest_encode(uint64_t index, uint64_t digest, uint8_t out[MASTER_DIGEST_SIZE]);

/* Compares a digest from the log with ours. Also returns 0 if ours is unknown because this master started later.
 * Errors: -CV_LOG_DIVERGED, with both digests in ret; -CV_BAD_FORMAT; -CV_FORMAT_TOO_NEW. */
struct master_digest_pair {
    uint64_t index, ours, theirs;
};
int master_digests_check(const struct master_digests *d, struct text payload, struct master_digest_pair *ret);
